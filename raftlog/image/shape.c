/* shape.c: see shape.h. */
#include "raftlog/image/shape.h"

#include "raftlog/machine/frozen/skip.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/lease/attempt.h"
#include "raftlog/machine/routing/history_filter.h"
#include "proto/bytes.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/machine/message.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/admission/policy.h"
#include "raftlog/machine/schedule/plan.h"
#include "raftlog/machine/queue.h"
#include "raftlog/machine/push/target.h"
#include "raftlog/machine/schedule/recur.h"
#include "raftlog/machine/session.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/access/sign_in.h"
#include "raftlog/machine/undo/recovery.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/lease/retrying.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/history/record.h"
#include "raftlog/machine/bundle/bundle.h"
#include "raftlog/machine/frozen/owner.h"

#define ANY UINT32_MAX

/* Bytes of key and value, from and to. */
static const struct {
    uint32_t key_min, key_max, value_min, value_max;
} lengths[STORE_TREES] = {
    [TREE_META] = {1, 2 + LIMIT_PATTERN, 4, ANY},
    [TREE_QUEUE] = {4, 4, QUEUE_HOT_BYTES, QUEUE_HOT_BYTES_MAX},
    [TREE_QCONF] = {4, 4, 2, ANY},
    [TREE_QNAME] = {1, LIMIT_QUEUE_NAME, 4, 4},
    [TREE_MSG] = {8, 8, 48, ANY},
    [TREE_BLOB] = {10, 10, 1, ANY},
    [TREE_READY] = {READY_KEY_BYTES, GROUPED_KEY_BYTES, 20, SLOT_BYTES_MAX},
    [TREE_DUE] = {DUE_KEY_BYTES, DUE_KEY_BYTES, 1, SLOT_BYTES_MAX},
    [TREE_PARKED] = {PARKED_KEY_BYTES, PARKED_KEY_BYTES, 20, SLOT_BYTES_MAX},
    [TREE_MOVED] = {8, 8, 28, 28},
    [TREE_SESSION] = {SESSION_ID_BYTES, SESSION_ID_BYTES, SESSION_BYTES, SESSION_OWNED_BYTES},
    [TREE_SENT] = {16, 16, 10, ANY},
    [TREE_ATTEMPT] = {ATTEMPT_KEY_BYTES, ATTEMPT_NUMBERED_KEY_BYTES, 10, ANY},
    [TREE_GONE] = {13, GONE_CANCEL_KEY_BYTES, 5, GONE_VALUE_BYTES_MAX},
    [TREE_DEAD] = {12, 12, 28, ANY},
    [TREE_KEY] = {4 + 1 + 8, 4 + 1 + LIMIT_KEY + 8, 1, 1},
    [TREE_PLAN] = {17, 17, 8, 8},
    [TREE_ONCE] = {ONCE_KEY_BYTES, ONCE_KEY_BYTES, 36, ANY},
    [TREE_ONCE_LOOK] = {ONCE_LOOK_KEY_BYTES, ONCE_LOOK_KEY_BYTES, 1, ONCE_LOOK_BYTES},
    [TREE_RECUR] = {4 + 1, 4 + LIMIT_KEY, 64, 64},
    [TREE_RULE] = {8, 8, 1, ANY},
    [TREE_TOPIC] = {1, LIMIT_QUEUE_NAME, TOPIC_RECORD_BYTES,
                    TOPIC_LABELS_AT + LIMIT_TOPIC_LABELS_BYTES},
    [TREE_TOPICSUB] = {1 + 1 + 4, LIMIT_QUEUE_NAME + 1 + 4, 1, ANY},
    [TREE_QUEUESUB] = {4 + 1, 4 + LIMIT_QUEUE_NAME, 1, 1 + LIMIT_TOPIC_LABELS_BYTES},
    [TREE_SHARED] = {8, 8, 4, 4},
    [TREE_GROUP] = {4 + 1, 4 + LIMIT_GROUP, GROUP_RECORD_BYTES, GROUP_RECORD_BYTES_MAX},
    [TREE_HEAD] = {4 + 1, CANDIDATE_KEY_MAX, 8, CANDIDATE_VALUE_MAX},
    [TREE_HELD] = {HELD_KEY_BYTES, HELD_KEY_BYTES, 16, 16},
    [TREE_TAGGED] = {4 + 1 + 20, 4 + 1 + LIMIT_TAG + 20, 1, 8},
    [TREE_REDRIVE] = {8, 8, 126, ANY},
    [TREE_CONSUMER] = {CONSUMER_ID_BYTES, CONSUMER_ID_BYTES, CONSUMER_BYTES, CONSUMER_OWNED_BYTES},
    [TREE_LENT] = {LENT_KEY_BYTES, LENT_KEY_BYTES, 13, 13},
    [TREE_HOLDER] = {8, 8, 8, 8},
    [TREE_PAUSE] = {4, 4, 12, 12 + LIMIT_REASON},
    [TREE_ACKED] = {ACKED_KEY_BYTES, ACKED_KEY_BYTES, 20, SLOT_BYTES_MAX},
    [TREE_ACKED_AT] = {12, 12, 8, HISTORY_FILTER_BYTES_MAX},
    [TREE_USER] = {1, LIMIT_USER, USER_RECORD_BYTES, USER_RECORD_BYTES + LIMIT_SALT},
    [TREE_TOKEN] = {1 + 1 + 1, LIMIT_USER + 1 + LIMIT_USER, TOKEN_RECORD_BYTES,
                    TOKEN_RECORD_BYTES},
    [TREE_THASH] = {USER_HASH_BYTES, USER_HASH_BYTES, 1 + 1 + 1,
                    LIMIT_USER + 1 + LIMIT_USER},
    [TREE_GRANT] = {1 + 1 + 1, LIMIT_USER + 1 + LIMIT_QUEUE_NAME, 4, 4},
    [TREE_GROUP_RATE] = {5 + 1, GROUP_RATE_TIMER_BYTES + LIMIT_GROUP, 1,
                         GROUP_RATE_RECORD_BYTES_MAX},
    [TREE_PUSH] = {1, LIMIT_QUEUE_NAME, TARGET_HEAD_BYTES, TARGET_BYTES_MAX},
    [TREE_RETRYING] = {RETRYING_KEY_BYTES, RETURNED_KEY_MAX, 8, 8},
    [TREE_CHECKS] = {4 + 1 + 1 + 20, 4 + 1 + LIMIT_USER + 20, 1, 1},
    [TREE_BUNDLE] = {BUNDLE_PREFIX_BYTES + 1, BUNDLE_REPEAT_KEY_BYTES, 1, BUNDLE_FINAL_BYTES},
    [TREE_DEFERRED] = {1, ANY, 1, ANY},
    [TREE_HISTORY] = {HISTORY_KEY_BYTES, HISTORY_KEY_BYTES_MAX, 1, ANY},
    [TREE_SKIPPING] = {1 + 1 + 4, LIMIT_QUEUE_NAME + 1 + 4, 8, 8},
    [TREE_SESSION_SHARE] = {8, 8, SESSION_SHARE_RECORD_BYTES, SESSION_SHARE_RECORD_BYTES},
    [TREE_AGE] = {AGE_KEY_BYTES, AGE_KEY_BYTES, 4, 4},
    [TREE_SIGN_IN] = {1 + 1 + USER_HASH_BYTES, LIMIT_USER + 1 + USER_HASH_BYTES,
                      SIGN_IN_RECORD_BYTES, SIGN_IN_RECORD_BYTES},
};

static bool is_within(uint32_t value, uint32_t min, uint32_t max)
{
    return value >= min && value <= max;
}

static bool is_slot(struct slice value)
{
    struct slot slot;

    return slot_decode(value, &slot) == HF_OK;
}

/* Times are not negative: keys would not stand in their order. */
static bool is_time(const uint8_t *at)
{
    return bytes_get_i64(at) >= 0;
}

static bool due_is_sound(struct slice key, struct slice value)
{
    const bool chore = bytes_get_u32(key.data) == 0;

    if (!is_time(key.data + 5)) {
        return false;
    }
    switch (key.data[4]) {
    case LANE_LEASE:
        return is_slot(value);
    case LANE_SCHEDULED:
        return chore ? is_within(value.len, 4 + 1, 4 + LIMIT_KEY) : is_slot(value);
    case LANE_EXPIRE:
        return value.len == (chore ? CONSUMER_ID_BYTES : 1);
    case LANE_CHORE:
        return value.len == (chore ? SESSION_ID_BYTES : 8);
    default:
        return false;
    }
}

/* `len` bytes behind a prefix of 5, whose last byte says how many; then `rest`. */
static bool is_prefixed(struct slice key, uint32_t rest)
{
    return key.len == 5 + (uint32_t)key.data[4] + rest;
}

/* One zero byte between two parts that hold none. */
static bool is_pair(struct slice key, uint32_t tail)
{
    const uint8_t *zero = memchr(key.data, 0, key.len);

    return zero != NULL && zero != key.data &&
           (tail != 0 ? zero + 1 + tail == key.data + key.len
                      : zero + 1 < key.data + key.len);
}

static bool attempt_key_is_sound(struct slice key)
{
    uint32_t word = bytes_get_u32(key.data + 4);

    return word < ATTEMPT_NUMBERED
               ? key.len == ATTEMPT_KEY_BYTES
               : key.len == ATTEMPT_NUMBERED_KEY_BYTES && word > ATTEMPT_NUMBERED &&
                     word <= ATTEMPT_NUMBERED + ATTEMPT_SERIAL_MAX;
}

bool shape_is_sound_if_frozen(enum store_tree tree, struct slice key)
{
    return owner_key_of(tree) == OWNER_BY_QUEUE &&
           is_within(key.len, lengths[tree].key_min, lengths[tree].key_max);
}

bool shape_is_sound(enum store_tree tree, struct slice key, struct slice value)
{
    if (!is_within(key.len, lengths[tree].key_min, lengths[tree].key_max) ||
        !is_within(value.len, lengths[tree].value_min, lengths[tree].value_max)) {
        return false;
    }
    switch (tree) {
    case TREE_META:
        if (key.data[0] == FROZEN_TAG) {
            return frozen_is_sound(key, value);
        }
        if (key.data[0] == EXCUSE_TAG) {
            return key.len == 1 && value.len == EXCUSE_RECORD_BYTES;
        }
        if (key.data[0] == DATE_OFFSET_TAG) {
            return key.len == 1 && value.len == DATE_OFFSET_BYTES &&
                   bytes_get_i64(value.data) > 0;
        }
        if (key.data[0] == DATE_ORIGIN_TAG) {
            return key.len == 1 && value.len == DATE_OFFSET_BYTES && bytes_get_i64(value.data) > 0;
        }
        if (key.data[0] == SEEN_TIME_TAG) {
            return key.len == 1 && seen_time_decode(value, &(struct time_gaps){0});
        }
        if (key.data[0] == SKIP_TAG) {
            return skip_is_sound(key, value);
        }
        if (key.data[0] == RECOVERY_TAG) {
            return recovery_is_sound(key, value);
        }
        return key.data[0] == POLICY_TAG ? policy_is_sound(key, value) : key.len <= 5;
    case TREE_READY:
        return (key.len == READY_KEY_BYTES || key.len == GROUPED_KEY_BYTES) &&
               (key.len == GROUPED_KEY_BYTES) == ((key.data[0] & 0x80) != 0) &&
               is_time(key.data + key.len - 16) && is_slot(value);
    case TREE_PARKED:
    case TREE_ACKED:
        return is_time(key.data + 4) && is_slot(value);
    case TREE_ACKED_AT:
        return (bytes_get_u32(key.data) & GROUPED_BIT) != 0
                   ? history_filter_decode(key, value, &(struct history_filter){0})
                   : value.len == 8;
    case TREE_QUEUE:
        return queue_is_hot_length(value.len);
    case TREE_HEAD:
        return (bytes_get_u32(key.data) & GROUPED_BIT) != 0
                   ? candidate_is_sound(key, value)
                   : key.len == READY_KEY_BYTES && is_within(value.len, 8 + 1, 8 + LIMIT_GROUP);
    case TREE_GROUP_RATE:
        return group_rate_is_sound(key, value);
    case TREE_DEFERRED:
        return deferred_is_sound(key, value);
    case TREE_BUNDLE:
        return bundle_is_sound(key, value);
    case TREE_HISTORY:
        return history_is_sound(key, value);
    case TREE_AGE:
        return is_time(key.data + 4);
    case TREE_RETRYING:
        return key.len == RETRYING_KEY_BYTES
                   ? (bytes_get_u32(key.data) & GROUPED_BIT) == 0 && is_time(key.data + 4)
                   : returned_is_key(key) && is_time(key.data + key.len - 16);
    case TREE_DUE:
        return due_is_sound(key, value);
    case TREE_ATTEMPT:
        return attempt_key_is_sound(key) &&
               value.len == 10 + 24 * (uint32_t)bytes_get_u16(value.data + 8);
    case TREE_GONE:
        return gone_is_sound(key, value);
    case TREE_KEY:
        return is_prefixed(key, 8);
    case TREE_TAGGED:
    case TREE_CHECKS:
        return is_prefixed(key, 20) && (value.len == 1 || value.len == 8);
    case TREE_PLAN:
        return key.data[12] < PLAN_UNITS;
    case TREE_ONCE:
        return value.len == 36 + (uint32_t)value.data[2] + value.data[3];
    case TREE_SESSION:
        return value.len == SESSION_BYTES || value.len == SESSION_OWNED_BYTES;
    case TREE_CONSUMER:
        return value.len == CONSUMER_BYTES || value.len == CONSUMER_OWNED_BYTES;
    case TREE_SKIPPING:
    case TREE_TOPICSUB:
        return is_pair(key, 4);
    case TREE_QUEUESUB:
        return value.data[0] == (value.len > 1);
    case TREE_TOKEN:
    case TREE_GRANT:
        return is_pair(key, 0);
    case TREE_SIGN_IN:
        return is_pair(key, USER_HASH_BYTES) && is_time(value.data);
    case TREE_PUSH:
        return target_is_sound(value);
    case TREE_THASH:
        return is_pair(value, 0);
    default:
        return true;
    }
}
