/* repeat.c: see repeat.h. */
#include "raftlog/machine/bundle/repeat.h"

#include "proto/bytes.h"
#include "proto/secret.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/expendable.h"

#define KEY_HEAD_BYTES (BUNDLE_KEY_BYTES + 5U)

_Static_assert(BUNDLE_SCOPE_BYTES == SECRET_HASH_BYTES, "a hash fills the scope");
_Static_assert(BUNDLE_REPEAT_KEY_BYTES < STORE_KEY_MAX,
               "the store takes the longest key");

struct slice repeat_key(uint8_t at[BUNDLE_REPEAT_KEY_BYTES], const struct bundle *b,
                        const struct queue *q, const struct op_send_entry *e)
{
    const uint32_t group_len =
        q->config.value[QUEUE_dedup_scope] != 0 ? e->group.len : 0;
    const uint32_t scope_len =
        group_len < BUNDLE_SCOPE_BYTES ? group_len : BUNDLE_SCOPE_BYTES;

    if (!b->remembers_parts || e->dedup_id.len == 0 ||
        e->dedup_id.len > LIMIT_DEDUP_ID || group_len > LIMIT_GROUP) {
        return (struct slice){0};
    }
    (void)bundle_key(at, b->queue->number, BUNDLE_KEY_REPEAT, b->number);
    bytes_put_u32(at + BUNDLE_KEY_BYTES, q->number);
    at[KEY_HEAD_BYTES - 1] = (uint8_t)group_len;
    if (group_len > scope_len) {
        secret_hash(e->group, at + KEY_HEAD_BYTES);
    } else if (group_len > 0) {
        memcpy(at + KEY_HEAD_BYTES, e->group.data, group_len);
    }
    memcpy(at + KEY_HEAD_BYTES + scope_len, e->dedup_id.data, e->dedup_id.len);
    return slice_of(at, KEY_HEAD_BYTES + scope_len + e->dedup_id.len);
}

uint64_t repeat_charge(struct slice key)
{
    return CHARGE_RECORD_BYTES - KEY_HEAD_BYTES + (uint64_t)key.len;
}

bool repeat_find(struct machine *m, struct slice key, struct op_send_result *result)
{
    struct slice value;

    if (!store_get(m->store, TREE_BUNDLE, key, &value)) {
        return false;
    }
    if (value.len != BUNDLE_REPEAT_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    result->id =
        (struct message_id){bytes_get_u64(value.data), bytes_get_u64(value.data + 8)};
    result->due_ms = bytes_get_i64(value.data + 16);
    result->state = (enum message_state)value.data[24];
    result->duplicate = true;
    return true;
}

void repeat_remember(struct machine *m, struct bundle *b, struct slice key,
                     const struct op_send_result *result)
{
    uint8_t value[BUNDLE_REPEAT_BYTES];

    bytes_put_u64(value, result->id.high);
    bytes_put_u64(value + 8, result->id.low);
    bytes_put_i64(value + 16, result->due_ms);
    value[24] = (uint8_t)result->state;
    store_put(m->store, TREE_BUNDLE, key, slice_of(value, sizeof value));
    b->repeat_bytes += repeat_charge(key);
    b->queue->bundle_bytes += repeat_charge(key);
    queue_changed(&m->queues, b->queue);
}

bool repeat_forget_one(struct machine *m, struct bundle *b)
{
    uint8_t from[BUNDLE_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_BUNDLE,
                    bundle_key(from, b->queue->number, BUNDLE_KEY_REPEAT, b->number),
                    &key, &value) ||
        key.len <= sizeof from || memcmp(key.data, from, sizeof from) != 0 ||
        repeat_charge(key) > b->repeat_bytes) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    b->repeat_bytes -= repeat_charge(key);
    b->queue->bundle_bytes -= repeat_charge(key);
    expendable_subtract(&b->queue->ended_bundle_bytes, repeat_charge(key));
    queue_changed(&m->queues, b->queue);
    store_drop(m->store, TREE_BUNDLE);
    return true;
}
