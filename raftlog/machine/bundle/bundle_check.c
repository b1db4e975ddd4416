/* bundle_check.c: see bundle_check.h. */
#include "raftlog/machine/bundle/bundle_check.h"

#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/bundle/repeat.h"
#include "raftlog/machine/place.h"

#include <stdlib.h>

/* What the records of one queue add up to. */
struct tally {
    uint64_t active;
    uint64_t bytes;
    uint64_t stuck;
    uint64_t repeat_bytes; /* What its bundles state, less the records that were met. */
};

struct walk {
    struct machine *m;
    struct tally *tallies; /* By the position of the queue. */
    /* The records that bundles should have beside their own, less those that were met. */
    int64_t unmatched;
    const char *fault;
};

static uint64_t count_parts(struct machine *m, const struct bundle *b, bool is_dead)
{
    uint64_t count = 0;

    for (uint64_t id = 0; bundle_next_part(m, b, is_dead, &id); id++) {
        count++;
    }
    return count;
}

static const char *see_bundle(struct walk *w, const struct bundle *b)
{
    struct machine *m = w->m;
    const uint32_t queue = b->queue->number;
    uint8_t key[BUNDLE_NAME_KEY_BYTES];
    struct slice value;

    w->tallies[b->queue->position].active += bundle_has_ended(b) ? 0 : 1;
    w->tallies[b->queue->position].bytes += bundle_charge(b);
    w->tallies[b->queue->position].stuck += b->is_filed_as_stuck ? 1 : 0;
    w->tallies[b->queue->position].repeat_bytes += b->repeat_bytes;
    w->unmatched += b->is_filed_as_stuck ? 1 : 0;
    w->unmatched += 1 + (int64_t)(b->pending + b->dead);
    w->unmatched += (b->filed_ms != 0 ? 1 : 0) + (b->final_bytes != 0 ? 1 : 0);
    if (!store_get(m->store, TREE_BUNDLE,
                   bundle_name_key(key, queue, BUNDLE_KEY_NAME, bundle_name(b)),
                   &value) ||
        bytes_get_u64(value.data) != b->number) {
        return "a bundle is not found by its name";
    }
    if (b->is_filed_as_stuck &&
        (!bundle_is_stuck(b) ||
         !store_get(m->store, TREE_BUNDLE,
                    bundle_name_key(key, queue, BUNDLE_KEY_STUCK, bundle_name(b)),
                    &value))) {
        return "the index of stuck bundles is wrong";
    }
    if (b->filed_ms != 0 &&
        (!store_get(m->store, TREE_BUNDLE,
                    bundle_due_key(key, queue, b->filed_ms, b->number), &value) ||
         b->queue->earliest_ms[LANE_CHORE] > b->filed_ms)) {
        return "the chore of a bundle would be missed";
    }
    if (b->final_bytes != 0 &&
        (!store_get(m->store, TREE_BUNDLE,
                    bundle_key(key, queue, BUNDLE_KEY_FINAL, b->number), &value) ||
         value.len != b->final_bytes)) {
        return "a bundle lacks its final job";
    }
    if (count_parts(m, b, true) != b->dead || count_parts(m, b, false) != b->pending) {
        return "a bundle miscounts its parts";
    }
    return NULL;
}

/* A part that is counted but gone would hold its final job back for ever. */
static const char *see_part(struct machine *m, struct slice key)
{
    const uint64_t id = bytes_get_u64(key.data + BUNDLE_KEY_BYTES + 1);
    const struct queue *q;
    struct slice record;
    struct bundle b;

    if (!store_get(m->store, TREE_MSG, slice_of(key.data + BUNDLE_KEY_BYTES + 1, 8),
                   &record)) {
        return "a bundle counts a part that is gone";
    }
    q = place_queue(m, id);
    if (q != NULL && (acked_has_record(m, q, id) || !part_bundle(m, id, &b) ||
                      b.number != bytes_get_u64(key.data + BUNDLE_PREFIX_BYTES))) {
        return "a bundle counts a message that is not its part";
    }
    return NULL;
}

static int visit(void *ctx, struct slice key, struct slice value)
{
    struct walk *w = ctx;
    struct queue *q = queue_find_number(&w->m->queues, bytes_get_u32(key.data));
    struct bundle b;

    (void)value;
    if (q == NULL) {
        w->fault = "the queue of a bundle does not exist";
    } else if (key.data[4] == BUNDLE_KEY_CANCEL) {
        w->fault =
            (q->flags & QUEUE_CANCELLING) == 0 ? "a late cancel would be missed" : NULL;
    } else if ((q->flags & QUEUE_DELETED) != 0 || bundle_counts_lag(w->m, q)) {
        return HF_OK; /* Its records are being dropped one by one, or are not current. */
    } else if (key.data[4] == BUNDLE_KEY_REPEAT) {
        w->tallies[q->position].repeat_bytes -= repeat_charge(key);
    } else if (key.data[4] == BUNDLE_KEY_TOTALS) {
        w->fault =
            q->bundle_bytes == 0 ? "a queue without bundles has stuck ones" : NULL;
    } else if (key.data[4] != BUNDLE_KEY_RECORD) {
        w->unmatched--;
        w->fault = key.data[4] == BUNDLE_KEY_PART ? see_part(w->m, key) : NULL;
    } else if (bundle_load(w->m, q, bytes_get_u64(key.data + BUNDLE_PREFIX_BYTES),
                           &b)) {
        w->fault = see_bundle(w, &b);
    } else {
        w->fault = "a queue does not count its bundles";
    }
    return w->fault == NULL ? HF_OK : HF_E_CORRUPT;
}

static const char *compare(const struct walk *w)
{
    for (uint32_t i = 0; i < w->m->queues.count; i++) {
        const struct queue *q = w->m->queues.all[i];

        if ((q->flags & QUEUE_DELETED) == 0 && !bundle_counts_lag(w->m, q) &&
            (q->bundles != w->tallies[i].active || w->tallies[i].repeat_bytes != 0 ||
             bundle_count_stuck(w->m, q) != w->tallies[i].stuck ||
             q->bundle_bytes != w->tallies[i].bytes)) {
            return "a queue miscounts its bundles";
        }
    }
    return w->unmatched != 0 ? "there are records of a bundle that is gone" : NULL;
}

const char *bundle_check(struct machine *m, struct store_view *view)
{
    struct walk w = {.m = m,
                     .tallies = calloc((size_t)m->queues.count + 1, sizeof *w.tallies)};
    const char *fault;

    if (w.tallies != NULL && store_view_each(view, TREE_BUNDLE, visit, &w) == HF_OK) {
        fault = compare(&w);
    } else {
        fault = w.fault != NULL ? w.fault : "the bundles cannot be read";
    }
    free(w.tallies);
    return fault;
}

bool bundle_check_part(struct machine *m, uint64_t id, const struct slot *slot)
{
    uint8_t key[BUNDLE_PART_KEY_BYTES];
    struct slice value;
    struct bundle b;

    /* A bundle that is being forgotten has let some of its parts go. */
    if (slot->part == PART_NONE || !part_bundle(m, id, &b) ||
        bundle_counts_lag(m, b.queue) ||
        (bundle_has_ended(&b) && bundle_deadline_ms(m, &b) <= m->now_ms)) {
        return true;
    }
    return store_get(m->store, TREE_BUNDLE,
                     bundle_part_key(key, &b, slot->part != PART_PENDING, id), &value);
}
