/* results.c: see results.h. */
#include "raftlog/machine/preload/results.h"

#include "proto/bytes.h"
#include "raftlog/machine/cancel_attempt.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/session.h"

#include <sys/param.h>

/* A range has room for this many times more records, because the result of a batch can take half a leaf. */
#define BATCH_RANGE_FACTOR 12U
/* A producer's old results are read this many requests early, so that it seldom waits for them. */
#define SEQUENCES_AHEAD 4U

static struct walk walk_for(struct reads *r, uint32_t needed_records)
{
    return (struct walk){
        .reads = r, .needed_messages = needed_records, .needed_bytes = 1, .window = 1};
}

/* ---- producer sessions ---- */

static void load_sent(struct walk *w, uint64_t number, uint64_t first, uint64_t last)
{
    uint8_t from[SENT_KEY_BYTES];
    uint8_t until[SENT_KEY_BYTES];

    (void)walk_load(w,
                    &(struct preload_range){.tree = TREE_SENT,
                                            .from = sent_key(from, number, first),
                                            .until = sent_key(until, number, last),
                                            .records = 2 * LIMIT_SESSION_WINDOW *
                                                       BATCH_RANGE_FACTOR,
                                            .depth = PRELOAD_HEADS},
                    0);
}

/* A fast producer's results leave the window while they are still in memory. Without this, it would
 * wait for a preload at each trim. */
static void skip_new_results(struct reads *r, uint64_t number, uint64_t first)
{
    uint8_t from[SENT_KEY_BYTES];

    requests_skip(r->requests,
                  &(struct preload_range){.tree = TREE_SENT,
                                          .from = sent_key(from, number, first),
                                          .depth = PRELOAD_HEADS});
}

void results_of_sequence(struct reads *r, struct slice id, uint64_t sequence)
{
    const uint64_t ahead = (0 - sequence) % SESSION_TRIM_STEP;
    struct walk w = walk_for(r, ahead == 0 ? 1 : 0);
    struct session session;

    if ((ahead != 0 && ahead != SEQUENCES_AHEAD) || id.len != SESSION_ID_BYTES ||
        !session_load(r->m, id, &session)) {
        return;
    }
    if (ahead != 0) {
        /* Keep the leaf in memory to which the new results will be filed. */
        load_sent(&w, session.number, UINT64_MAX, UINT64_MAX);
    } else {
        skip_new_results(r, session.number, sequence);
    }
    if (sequence > STEP(SESSION_WINDOW)) {
        const uint64_t last = sequence + ahead - STEP(SESSION_WINDOW);

        load_sent(&w, session.number, last - MIN(last, SESSION_TRIM_STEP),
                  last + SESSION_TRIM_STEP);
    }
}

void results_of_close(struct reads *r, struct slice id)
{
    struct walk w = walk_for(r, 1);
    struct session session;

    if (id.len == SESSION_ID_BYTES && walk_key(&w, TREE_SESSION, id, PRELOAD_KEYS) &&
        session_load(r->m, id, &session)) {
        load_sent(&w, session.number, 0, UINT64_MAX);
    }
}

static bool visit_session(struct walk *w, struct slice key, struct slice id)
{
    struct session session;
    uint64_t number;
    bool is_current;

    if (key.len != DUE_KEY_BYTES || id.len != SESSION_ID_BYTES ||
        bytes_get_i64(key.data + 5) > w->reads->now_ms) {
        return false;
    }
    if (!walk_key(w, TREE_SESSION, id, PRELOAD_KEYS)) {
        return true;
    }
    number = bytes_get_u64(key.data + 13);
    is_current = session_load(w->reads->m, id, &session) && session.number == number;
    if (!is_current || session.used_ms + LIMIT_SESSION_IDLE_MS <= w->reads->now_ms) {
        load_sent(w, number, 0, UINT64_MAX);
        /* It is not known how many results a closed session has left. */
        w->messages +=
            is_current ? MIN(session.highest, STEP(SESSION_WINDOW)) : SESSION_TRIM_STEP;
    }
    return true;
}

/* ---- cancels ---- */

static void load_gone(void *walk, struct slice key)
{
    (void)walk_key(walk, TREE_GONE, key, PRELOAD_KEYS);
}

/* Without runs, the tree is small or is written at its end, which is in memory. */
static bool gone_is_scattered(const struct walk *w)
{
    return w->reads->reads_disk && store_run_count(w->reads->m->store, TREE_GONE) > 0;
}

void results_of_cancel(struct walk *w, const struct op_modify *op)
{
    if (gone_is_scattered(w)) {
        cancel_attempt_keys(w->reads->m, w->queue, op, load_gone, w);
    }
}

void results_of_removal(struct walk *w, uint64_t id)
{
    if (gone_is_scattered(w)) {
        gone_keys_of_ending(w->reads->m, id, load_gone, w);
    }
}

/* ---- trees in the order of time ---- */

/* The first range finds the oldest record. The second begins there, so each step requests a new one. */
static void load_oldest(struct walk *w, enum store_tree tree, uint32_t records)
{
    static const uint8_t lowest[1];
    struct preload_range range = {
        .tree = tree, .from = slice_of(lowest, sizeof lowest), .records = 2};
    struct slice value;

    if (walk_load(w, &range, 0) &&
        store_seek(w->reads->m->store, tree, range.from, &range.from, &value)) {
        range.records = records;
        range.depth = PRELOAD_HEADS;
        (void)walk_load(w, &range, 0);
    }
}

void results_of_fire(struct reads *r, uint32_t limit)
{
    const struct machine *m = r->m;
    struct walk w = walk_for(r, limit);
    uint8_t from[DUE_KEY_BYTES];

    if (m->gone_due_ms <= r->now_ms &&
        !frozen_stops_timer(m, FROZEN_TIMER_TOMBSTONES)) {
        load_oldest(&w, TREE_GONE, 2 * limit);
    }
    if (m->attempt_due_ms <= r->now_ms &&
        !frozen_stops_timer(m, FROZEN_TIMER_ATTEMPTS)) {
        load_oldest(&w, TREE_ATTEMPT, BATCH_RANGE_FACTOR * limit);
    }
    if (m->session_due_ms <= r->now_ms &&
        !frozen_stops_timer(m, FROZEN_TIMER_PRODUCER_SESSIONS)) {
        w.visit = visit_session;
        walk_index(&w, TREE_DUE, due_key(from, 0, LANE_CHORE, m->session_due_ms, 0), 5,
                   UINT64_MAX);
    }
}
