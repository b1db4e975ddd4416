/* oldest.c: the first entry of each index by time: messages without a group by priority
 * or in `age` (age.h), those with one in the lane CHORE (group.h), parked ones. Entries that a purge has left
 * are passed over, OLDEST_PURGED of them at most: the sweep removes them within moments.
 *
 * Warnings look at OLDEST_QUEUES queues a call: most have nothing to warn of, and that is
 * told by their bound in memory. */
#include "raftlog/machine/oldest.h"

#include "proto/bytes.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/frozen/quarantine.h"
#include "raftlog/machine/lease/requeue.h"

#include <stdio.h>

#define DAY_MS         86400000ll
#define WARNED_AGAIN   DAY_MS
#define WARNING_MS_MAX DAY_MS

/* The first entry of the queue from this key on that no purge has taken; *key is borrowed
 * until the tree's cursor moves. Before the id stands the position. */
static bool first_kept(struct machine *m, const struct queue *q, enum store_tree tree,
                       struct slice from, struct slice *key)
{
    struct slice value;
    struct slot slot;
    bool more = store_seek(m->store, tree, from, key, &value);

    for (uint32_t seen = 0;
         more && !STEP_REACHED(OLDEST_PURGED, seen) && key->len == from.len &&
         bytes_get_u32(key->data) == q->number;
         seen++) {
        if (!place_slot(m, value, &slot)) {
            return false;
        }
        if (!place_is_purged(q, bytes_get_u64(key->data + key->len - 8), &slot)) {
            return true;
        }
        more = store_next(m->store, tree, key, &value);
    }
    return false;
}

/* One look per rank in use. `front` is set if there is only one. */
static bool search_plain(struct machine *m, const struct queue *q, int64_t *position_ms,
                         struct queue_front *front)
{
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    uint64_t next = 0;
    uint32_t ranks = 0;
    bool found = false;

    while (q->ready > q->grouped && age_needs_search(q, next, ranks++) &&
           first_kept(m, q, TREE_READY,
                      ready_key(from, q->number, (uint32_t)next, 0, 0), &key)) {
        const uint32_t rank = bytes_get_u32(key.data + 4);
        int64_t at = bytes_get_i64(key.data + 8);

        *position_ms = !found || at < *position_ms ? at : *position_ms;
        *front = (struct queue_front){at, found || rank > LIMIT_PRIORITY ? 0 : rank};
        next = (uint64_t)rank + 1;
        found = true;
    }
    return found;
}

static bool oldest_plain(struct machine *m, const struct queue *q, int64_t *position_ms)
{
    struct queue_front front = {0};
    bool found;

    if (q->front.priority != 0 && q->ready > q->grouped) {
        *position_ms = q->front.position_ms;
        return true;
    }
    found = search_plain(m, q, position_ms, &front);
    if ((q->flags & QUEUE_SWEEPING) == 0) { /* else the search may have given up */
        queue_find_number(&m->queues, q->number)->front = front;
    }
    return found;
}

int oldest_verify(struct machine *m, char *why, size_t size)
{
    for (size_t i = 0; i < m->queues.count; i++) {
        const struct queue *q = m->queues.all[i];
        struct queue_front front = {0};
        int64_t ignored = 0;

        if (q->front.priority != 0 && queue_is_in_service(q) &&
            (q->flags & QUEUE_SWEEPING) == 0 && search_plain(m, q, &ignored, &front) &&
            (front.priority != q->front.priority ||
             front.position_ms != q->front.position_ms)) {
            (void)snprintf(why, size, "I29: queue %u remembers a wrong first message",
                           q->number);
            return HF_E_CORRUPT;
        }
    }
    return HF_OK;
}

static bool oldest_ranked(struct machine *m, const struct queue *q,
                          int64_t *position_ms)
{
    struct age_entry entry = {0};
    struct slot slot;

    for (uint32_t seen = 0;
         q->ready > q->grouped && !STEP_REACHED(OLDEST_PURGED, seen) &&
         age_first(m, q, entry.position_ms, entry.id + 1, &entry) &&
         age_find_ready(m, q, &entry, &slot);
         seen++) {
        if (!place_is_purged(q, entry.id, &slot)) {
            *position_ms = entry.position_ms;
            return true;
        }
    }
    return false;
}

static bool oldest_grouped(struct machine *m, const struct queue *q,
                           int64_t *position_ms)
{
    int64_t at = 0;
    uint64_t id = 0;
    struct slice value;

    for (uint32_t seen = 0; q->grouped != 0 && !STEP_REACHED(OLDEST_PURGED, seen) &&
                            due_first(m, q->number, LANE_CHORE, at,
                                      seen != 0 ? id + 1 : 0, &at, &id, &value);
         seen++) {
        if (value.len != 8 || bytes_get_u64(value.data) >= q->floor_id) {
            *position_ms = at;
            return true;
        }
    }
    return false;
}

bool oldest_ready(struct machine *m, const struct queue *q, int64_t *position_ms)
{
    int64_t plain = INT64_MAX;
    int64_t ranked = INT64_MAX;
    int64_t grouped = INT64_MAX;
    bool found = oldest_plain(m, q, &plain);

    found = oldest_ranked(m, q, &ranked) || found;
    found = oldest_grouped(m, q, &grouped) || found;
    if (found) {
        plain = ranked < plain ? ranked : plain;
        *position_ms = plain < grouped ? plain : grouped;
    }
    return found;
}

int64_t oldest_deletion_ms(struct machine *m, const struct queue *q)
{
    uint8_t from[PARKED_KEY_BYTES];
    int64_t oldest = INT64_MAX;
    int64_t requeued_ms;
    struct slice key;

    if (q->config.value[QUEUE_retention] == 0 || !queue_is_in_service(q) ||
        place_keeps_expired(m, q)) {
        return INT64_MAX;
    }
    (void)oldest_ready(m, q, &oldest); /* none: INT64_MAX stays */
    requeued_ms = requeue_oldest_ms(m, q);
    oldest = requeued_ms < oldest ? requeued_ms : oldest;
    if (q->parked != 0 &&
        first_kept(m, q, TREE_PARKED, parked_key(from, q->number, 0, 0), &key) &&
        bytes_get_i64(key.data + 4) < oldest) {
        oldest = bytes_get_i64(key.data + 4);
    }
    return oldest != INT64_MAX ? place_retention_end(m, q, oldest) : INT64_MAX;
}

/* How long before the first deletion: a quarter of the retention, a day at most. */
static int64_t warning_ms(const struct queue *q)
{
    int64_t quarter = q->config.value[QUEUE_retention] / 4;

    return quarter < WARNING_MS_MAX ? quarter : WARNING_MS_MAX;
}

bool machine_deletes_soon(struct machine *m, int64_t now_ms,
                          struct machine_deletion *out)
{
    for (uint32_t seen = 0;
         seen < m->queues.count && !STEP_REACHED(OLDEST_QUEUES, seen); seen++) {
        struct queue *q = m->queues.all[m->warned_queue++ % m->queues.count];
        struct activity_scope scope;
        int64_t until_ms;

        if (q->config.value[QUEUE_retention] == 0 ||
            q->earliest_ms[LANE_CHORE] > now_ms + warning_ms(q) ||
            (q->warned_ms != 0 && now_ms - q->warned_ms < WARNED_AGAIN) ||
            quarantine_stops(m, ACTIVITY_STATISTICS, q)) {
            continue;
        }
        scope = activity_begin_side_work(m, ACTIVITY_STATISTICS, q->number);
        until_ms = oldest_deletion_ms(m, q);
        activity_end(m, &scope);
        if (until_ms > now_ms + warning_ms(q)) {
            continue;
        }
        q->warned_ms = now_ms;
        memcpy(out->queue, q->name, q->name_len);
        out->queue[q->name_len] = '\0';
        out->deletes_ms = until_ms;
        out->retention_ms = q->config.value[QUEUE_retention];
        return true;
    }
    return false;
}
