/* due.c: the records of what waits for a time. */
#include "raftlog/machine/schedule/due.h"

#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/routing/backfill.h"

#include <sys/param.h>

_Static_assert(STORE_SCATTERED_LANES == (1U << LANE_SCHEDULED | 1U << LANE_EXPIRE),
               "the store keeps the lanes with distant deadlines in runs");

struct slice due_key(uint8_t key[DUE_KEY_BYTES], uint32_t queue, enum lane lane,
                     int64_t due_ms, uint64_t id)
{
    CHECK(due_ms >= 0);
    bytes_put_u32(key, queue);
    key[4] = (uint8_t)lane;
    bytes_put_i64(key + 5, due_ms);
    bytes_put_u64(key + 13, id);
    return slice_of(key, DUE_KEY_BYTES);
}

void due_put(struct machine *m, struct queue *q, enum lane lane, int64_t due_ms,
             uint64_t id, struct slice value)
{
    uint8_t key[DUE_KEY_BYTES];

    store_insert(m->store, TREE_DUE, due_key(key, q->number, lane, due_ms, id), value);
    queue_expect(&m->queues, q, lane, due_ms);
}

bool due_find(struct machine *m, uint32_t queue, enum lane lane, int64_t due_ms,
              uint64_t id, struct slice *value)
{
    uint8_t wanted[DUE_KEY_BYTES];

    return due_ms >= 0 &&
           store_find(m->store, TREE_DUE, due_key(wanted, queue, lane, due_ms, id), value);
}

bool due_first(struct machine *m, uint32_t queue, enum lane lane, int64_t due_ms,
               uint64_t id, int64_t *found_ms, uint64_t *found_id, struct slice *value)
{
    uint8_t from[DUE_KEY_BYTES];
    struct slice key;

    if (!store_seek(m->store, TREE_DUE, due_key(from, queue, lane, due_ms, id), &key,
                    value)) {
        return false;
    }
    if (key.len != DUE_KEY_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    if (memcmp(key.data, from, 5) != 0) {
        return false;
    }
    *found_ms = bytes_get_i64(key.data + 5);
    *found_id = bytes_get_u64(key.data + 13);
    return true;
}

void due_settle_bound(struct machine *m, struct queue *q, enum lane lane)
{
    int64_t due_ms = INT64_MAX;
    uint64_t id;
    struct slice value;

    if (!due_first(m, q->number, lane, 0, 0, &due_ms, &id, &value)) {
        store_expect(m->store, (lane != LANE_LEASE || q->leased == 0) &&
                                   (lane != LANE_SCHEDULED || q->scheduled == 0)); /* I1 */
    }
    if (q->earliest_ms[lane] != due_ms) {
        q->earliest_ms[lane] = due_ms;
        queue_changed(&m->queues, q);
    }
    queue_touch(&m->queues, q);
}

int64_t due_next_ms(const struct machine *m, const struct queue *q)
{
    if (frozen_stops_queue(m, q)) {
        return INT64_MAX;
    }
    return MIN(MAX(q->earliest_ms[LANE_LEASE], m->grace_ms), due_next_saving_ms(m, q));
}

int64_t due_next_saving_ms(const struct machine *m, const struct queue *q)
{
    int64_t next = INT64_MAX;

    if (frozen_stops_queue(m, q)) {
        return INT64_MAX;
    }
    if (!q->waits_for_audience) {
        next = MAX(q->earliest_ms[LANE_SCHEDULED], q->timers_retry_ms);
    }
    for (int lane = LANE_EXPIRE; lane < LANES; lane++) {
        next = q->earliest_ms[lane] < next ? q->earliest_ms[lane] : next;
    }
    if (q->rate.group_due_ms != 0 && q->rate.group_due_ms < next) {
        next = q->rate.group_due_ms;
    }
    if (q->paused != PAUSE_NONE && q->paused_until != 0 && q->paused_until < next) {
        next = q->paused_until;
    }
    if (q->push_due_ms != 0 && q->push_due_ms < next) {
        next = q->push_due_ms;
    }
    if (q->backfill.history != 0) {
        const int64_t step_ms = backfill_due_ms(m, q);

        next = MIN(next, step_ms);
    }
    if ((q->flags & QUEUE_CANCELLING) != 0) {
        next = MIN(next, m->now_ms);
    }
    return age_is_due(m, q) || returned_needs_sweep(m, q) ? MIN(next, m->now_ms) : next;
}

static int64_t unless_frozen(const struct machine *m, enum frozen_timer timer, int64_t due_ms)
{
    return frozen_stops_timer(m, timer) ? INT64_MAX : due_ms;
}

int64_t due_next_chore_ms(const struct machine *m)
{
    int64_t next = due_next_saving_chore_ms(m);

    next = MIN(next, unless_frozen(m, FROZEN_TIMER_REDRIVE, m->redrive_due_ms));
    return MIN(next, unless_frozen(m, FROZEN_TIMER_RECURRING, m->recur_due_ms));
}

int64_t due_next_saving_chore_ms(const struct machine *m)
{
    int64_t next =
        unless_frozen(m, FROZEN_TIMER_DEFERRED, m->has_deferred ? m->now_ms : INT64_MAX);

    next = MIN(next, unless_frozen(m, FROZEN_TIMER_CONSUMER_SESSIONS, consumer_next_ms(m)));
    next = MIN(next, unless_frozen(m, FROZEN_TIMER_PRODUCER_SESSIONS, m->session_due_ms));
    next = MIN(next, unless_frozen(m, FROZEN_TIMER_ATTEMPTS, m->attempt_due_ms));
    return MIN(next, unless_frozen(m, FROZEN_TIMER_TOMBSTONES, m->gone_due_ms));
}
