/* retrying.c: see retrying.h. */
#include "raftlog/machine/lease/retrying.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/standing.h"

static struct slice retrying_key(uint8_t key[RETRYING_KEY_BYTES], uint32_t queue,
                                 int64_t due_ms, uint64_t id)
{
    bytes_put_u32(key, queue);
    bytes_put_i64(key + 4, due_ms);
    bytes_put_u64(key + 12, id);
    return slice_of(key, RETRYING_KEY_BYTES);
}

void retrying_enter(struct machine *m, struct queue *q, uint64_t id,
                    const struct slot *slot, int64_t due_ms)
{
    uint8_t key[RETRYING_KEY_BYTES];
    uint8_t floor[8];

    if (standing_rules(m->level, MESSAGE_SCHEDULED, slot).counts_as_retrying) {
        bytes_put_u64(floor, q->floor_id);
        store_put(m->store, TREE_RETRYING, retrying_key(key, q->number, due_ms, id),
                  slice_of(floor, sizeof floor));
        q->retrying++;
    }
}

void retrying_leave(struct machine *m, struct queue *q, uint64_t id, int64_t due_ms)
{
    uint8_t key[RETRYING_KEY_BYTES];

    if (q->retrying > 0 && store_delete(m->store, TREE_RETRYING,
                                        retrying_key(key, q->number, due_ms, id))) {
        q->retrying--;
    }
}

struct slice retrying_key_of_due(uint8_t key[RETRYING_KEY_BYTES], struct slice due)
{
    CHECK(due.len == DUE_KEY_BYTES);
    return retrying_key(key, bytes_get_u32(due.data), bytes_get_i64(due.data + 5),
                        bytes_get_u64(due.data + 13));
}

bool retrying_seek(struct machine *m, const struct queue *q, struct slice from,
                   struct slice *key, struct slice *value)
{
    uint8_t start[RETRYING_KEY_BYTES];
    uint8_t due[DUE_KEY_BYTES];
    struct slice found;
    struct slice floor;

    (void)retrying_key_of_due(start, from);
    bytes_put_u32(start, q->number); /* `from` may be a client's cursor. */
    return q->retrying > 0 &&
           store_seek(m->store, TREE_RETRYING, slice_of(start, sizeof start), &found,
                      &floor) &&
           bytes_get_u32(found.data) == q->number &&
           store_seek(m->store, TREE_DUE,
                      due_key(due, q->number, LANE_SCHEDULED,
                              bytes_get_i64(found.data + 4),
                              bytes_get_u64(found.data + 12)),
                      key, value);
}
