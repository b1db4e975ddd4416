/* requeue.c: see requeue.h. */
#include "raftlog/machine/lease/requeue.h"

#include "proto/bytes.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/standing.h"
#include "raftlog/rules/labels.h"

#include <sys/param.h>

/* Gateways before 0.10.0 gave a temporary tube no label. Its size limit alone would not tell, because
 * a queue of SQS has the same, but such a queue is never temporary. */
static bool is_tube(const struct queue *q)
{
    return slice_equal(labels_get(q->config.labels, slice_text(CREATOR_LABEL)),
                       slice_text(CREATOR_BEANSTALK)) ||
           (q->config.value[QUEUE_temporary] != 0 &&
            q->config.value[QUEUE_max_message_bytes] == TUBE_MESSAGE_BYTES);
}

/* Whether consumers rely on the order of this message. */
static bool keeps_position(const struct queue *q, const struct slot *slot)
{
    return ((slot->flags & SLOT_GROUPED) != 0 && group_keeps_order(q)) ||
           q->config.value[QUEUE_single_active_consumer] != 0 || is_tube(q) ||
           queue_is_holding(q);
}

void requeue_retry(const struct machine *m, const struct queue *q, struct slot *slot,
                   int64_t ready_ms)
{
    if (m->level >= LEVEL_REQUEUE && ready_ms > slot->position_ms &&
        !keeps_position(q, slot)) {
        slot->first_position_ms = slot_first_position_ms(slot);
        slot->position_ms = ready_ms;
    }
}

void requeue_end_wait(const struct machine *m, const struct queue *q, struct slot *slot,
                      int64_t ready_ms)
{
    if (standing_of(m->level, MESSAGE_SCHEDULED, slot) == STANDING_RETRYING) {
        requeue_retry(m, q, slot, ready_ms);
    }
    standing_end_wait(slot);
}

struct slice requeue_key(uint8_t key[AGE_KEY_BYTES], uint32_t queue,
                         int64_t first_position_ms, uint64_t id)
{
    return age_key(key, queue | GROUPED_BIT, first_position_ms, id);
}

void requeue_put(struct machine *m, const struct queue *q, uint64_t id,
                 const struct slot *slot)
{
    static const uint8_t zero[4];
    uint8_t key[AGE_KEY_BYTES];

    store_put(m->store, TREE_AGE,
              requeue_key(key, q->number, slot->first_position_ms, id),
              slice_of(zero, sizeof zero));
}

void requeue_remove(struct machine *m, const struct queue *q, uint64_t id,
                    const struct slot *slot)
{
    uint8_t key[AGE_KEY_BYTES];

    /* A sweep also calls this for messages that were not ready, and so have no record. */
    (void)store_delete(m->store, TREE_AGE,
                       requeue_key(key, q->number, slot->first_position_ms, id));
}

bool requeue_first(struct machine *m, const struct queue *q, int64_t from_ms,
                   uint64_t from_id, int64_t *position_ms, uint64_t *id)
{
    uint8_t from[AGE_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (m->level < LEVEL_REQUEUE ||
        !store_seek(m->store, TREE_AGE, requeue_key(from, q->number, from_ms, from_id),
                    &key, &value) ||
        key.len != AGE_KEY_BYTES || memcmp(key.data, from, 4) != 0) {
        return false;
    }
    *position_ms = bytes_get_i64(key.data + 4);
    *id = bytes_get_u64(key.data + 12);
    return true;
}

int64_t requeue_oldest_ms(struct machine *m, const struct queue *q)
{
    int64_t position_ms;
    uint64_t id;

    return requeue_first(m, q, 0, 0, &position_ms, &id) ? position_ms : INT64_MAX;
}

void requeue_expire(struct machine *m, struct queue *q, uint32_t *budget)
{
    int64_t position_ms;
    uint64_t id;

    while (*budget > 0 && requeue_first(m, q, 0, 0, &position_ms, &id) &&
           place_retention_end(m, q, position_ms) <= m->now_ms) {
        uint32_t cost = 1;
        struct place place;
        struct slot slot;

        if (!place_find(m, q, id, &slot, &place)) {
            /* It is purged, and the sweep removes the rest. */
            slot.first_position_ms = position_ms;
            requeue_remove(m, q, id, &slot);
        } else if (place.state == MESSAGE_READY &&
                   slot.first_position_ms == position_ms) {
            place_drop(m, q, MESSAGE_READY);
            cost += place_expire(m, q, id, &slot) / 16;
        } else {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        *budget -= MIN(cost, *budget);
    }
}
