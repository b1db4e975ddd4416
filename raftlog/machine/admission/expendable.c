/* expendable.c: see expendable.h. */
#include "raftlog/machine/admission/expendable.h"

#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/bundle/bundle.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/oldest.h"
#include "raftlog/machine/purge.h"
#include "raftlog/rules/labels.h"
#include "raftlog/machine/routing/topic_history.h"

#include <sys/param.h>

#define PURGE_BYTES_MAX (8U << 20)
/* A purge takes at least this part of its stock, so that a full budget does not need one for each
 * send. */
#define LEAST_PART 64U
/* It may take this part although that makes another stock the largest. */
#define TURN_PART 8U

_Static_assert(sizeof((struct expendable *)0)->cursor >= PURGE_CURSOR_BYTES,
               "a cursor must fit");

/* ---- the stocks ---- */

static bool is_guest(const struct queue *q)
{
    return q->config.value[QUEUE_on_full] == FULL_DELETES &&
           labels_get(q->config.labels, slice_text(ROOM_GUEST_LABEL)).data != NULL;
}

static inline uint64_t stock_bytes(const struct queue *q, enum expendable_kind kind)
{
    switch (kind) {
    case EXPENDABLE_JOBS:
        if (history_count(q) == 0) {
            return 0;
        }
        /* Without the counter, the notes of live jobs cannot be told from the rest. */
        return q->history.notes == 0 || q->finished_job_bytes == 0
                   ? q->history.bytes
                   : MIN(q->finished_job_bytes, q->history.bytes);
    case EXPENDABLE_BUNDLES:
        return q->bundles == 0 ? q->bundle_bytes
                               : MIN(q->ended_bundle_bytes, q->bundle_bytes);
    case EXPENDABLE_ACKED:
        if ((q->flags & QUEUE_ROUTED) != 0 && topic_history_expendable(q) < q->acked) {
            return queue_retained_bytes(q) / q->acked * topic_history_expendable(q);
        }
        return q->config.value[QUEUE_retain_acked_low_disk] != 0
                   ? queue_retained_bytes(q)
                   : 0;
    default:
        return is_guest(q) && q->ready > 0
                   ? queue_backlog_bytes(q) / queue_messages(q) * q->ready
                   : 0;
    }
}

uint64_t expendable_bytes(const struct queue *q)
{
    if (!queue_is_in_service(q)) {
        return 0;
    }
    return stock_bytes(q, EXPENDABLE_JOBS) + stock_bytes(q, EXPENDABLE_BUNDLES) +
           stock_bytes(q, EXPENDABLE_ACKED) + stock_bytes(q, EXPENDABLE_GUEST);
}

void expendable_on_level(struct machine *m, uint32_t level)
{
    if (m->level >= LEVEL_EXPENDABLE || level < LEVEL_EXPENDABLE) {
        return;
    }
    for (uint32_t i = 0; i < m->queues.count; i++) {
        struct queue *q = m->queues.all[i];

        if (history_count(q) > 0 || q->bundle_bytes > 0) {
            q->finished_job_bytes = q->history.bytes;
            expendable_subtract(&q->finished_job_bytes,
                                q->history.notes * CHARGE_RECORD_BYTES);
            q->ended_bundle_bytes = q->bundle_bytes;
            expendable_subtract(&q->ended_bundle_bytes,
                                q->bundles *
                                    (2 * CHARGE_BUNDLE_BYTES + BUNDLE_FINAL_BYTES));
            queue_changed(&m->queues, q);
        }
    }
}

/* ---- ended bundles ---- */

/* Load the bundle with the next chore, and move the position behind it. */
static bool next_bundle(struct machine *m, struct queue *q, int64_t *due_ms,
                        uint64_t *number, struct bundle *b)
{
    uint8_t from[BUNDLE_DUE_KEY_BYTES];
    struct slice key = bundle_due_key(from, q->number, *due_ms, *number);
    struct slice value;

    if (!store_seek(m->store, TREE_BUNDLE, key, &key, &value) ||
        key.len != sizeof from || memcmp(key.data, from, BUNDLE_PREFIX_BYTES) != 0) {
        return false;
    }
    *due_ms = bytes_get_i64(key.data + BUNDLE_PREFIX_BYTES);
    *number = bytes_get_u64(key.data + BUNDLE_KEY_BYTES) + 1;
    return bundle_load(m, q, *number - 1, b);
}

uint64_t expendable_expire_bundles(struct machine *m, struct queue *q,
                                   int64_t before_ms, int64_t *due_ms, uint64_t *number,
                                   uint32_t *budget)
{
    uint64_t count = 0;
    struct bundle b;

    for (; *budget > 0 && next_bundle(m, q, due_ms, number, &b); --*budget) {
        if (bundle_has_ended(&b) && b.ended_ms < before_ms &&
            bundle_deadline_ms(m, &b) > m->now_ms) {
            /* No gap can prolong a period of zero. */
            b.deadline_ms = m->level >= LEVEL_SEEN_TIME ? b.ended_ms : m->now_ms;
            b.postponed_ms = 0;
            bundle_store(m, &b);
            count++;
        }
    }
    bundle_expect(m, q);
    return count;
}

/* ---- the oldest records of a stock ---- */

struct selection {
    struct machine *m;
    struct queue *q;
    uint64_t wanted_bytes;
    int64_t latest_ms; /* Younger records stay. */
    uint32_t count;
    struct expendable *out;
};

/* Returns whether more records are wanted. */
static bool select_record(struct selection *s, int64_t ended_ms, uint64_t bytes)
{
    if (ended_ms > s->latest_ms) {
        return false;
    }
    s->count++;
    s->out->bytes += bytes;
    s->out->purge.before.value = MAX(s->out->purge.before.value, ended_ms + 1);
    return !STEP_REACHED(EXPENDABLE_RECORDS, s->count) &&
           s->out->bytes < s->wanted_bytes;
}

static void select_jobs(struct selection *s)
{
    uint64_t number = s->q->history.first;
    struct history_job job;

    s->out->purge.history = true;
    s->out->purge.cursor = purge_history_cursor(s->m, PURGE_JOBS, 0, 0, s->out->cursor);
    while (number < s->q->history.next && history_get(s->m, s->q, number, &job) &&
           select_record(s, job.ended_ms, history_charge(&job))) {
        number++;
    }
}

/* The cursor spares the purge the open bundles that come first. */
static void select_bundles(struct selection *s)
{
    int64_t due_ms = 0;
    uint64_t number = 0;
    struct bundle b;

    s->out->purge.history = true;
    while (next_bundle(s->m, s->q, &due_ms, &number, &b)) {
        if (!bundle_has_ended(&b)) {
            continue;
        }
        if (s->count == 0) {
            s->out->purge.cursor = purge_history_cursor(s->m, PURGE_BUNDLES, due_ms,
                                                        b.number, s->out->cursor);
        }
        if (!select_record(s, b.ended_ms, bundle_charge(&b))) {
            return;
        }
    }
}

static void select_acked(struct selection *s)
{
    int64_t acked_ms = 0;
    uint64_t id = 0;
    struct slot slot;

    s->out->purge.states = 1U << MESSAGE_ACKED;
    s->latest_ms = INT64_MAX; /* Nobody waits for an acked message. */
    while (acked_oldest(s->m, s->q, acked_ms, id, &acked_ms, &id, &slot) &&
           select_record(s, acked_ms, charge_of_message(&slot))) {
        id++;
    }
}

/* Ready messages have no single order by age, so assume that they have arrived evenly. */
static void select_guest(struct selection *s)
{
    const uint64_t parts =
        MAX(stock_bytes(s->q, EXPENDABLE_GUEST) / s->wanted_bytes, 1);
    int64_t oldest_ms = 0;

    s->out->purge.states = 1U << MESSAGE_READY;
    if (oldest_ready(s->m, s->q, &oldest_ms) && oldest_ms <= s->latest_ms) {
        /* NOLINTNEXTLINE(clang-analyzer-core.DivideZero): `parts` is at least 1. */
        (void)select_record(s, oldest_ms + (s->latest_ms - oldest_ms) / (int64_t)parts,
                            s->wanted_bytes);
    }
}

/* ---- the rule ---- */

struct ranking {
    struct queue *q; /* It has the largest stock. */
    enum expendable_kind kind;
    uint64_t largest_bytes, second_bytes, total_bytes;
};

/* `kinds` has a bit for each kind that may go. */
static struct ranking rank_stocks(struct machine *m, const struct shortage *shortage,
                                  unsigned kinds)
{
    struct ranking r = {0};

    for (uint32_t i = 0; i < m->queues.count; i++) {
        struct queue *q = m->queues.all[i];

        if (!queue_is_in_service(q) || (shortage->pattern.data != NULL &&
                                        !budget_has_queue(q, shortage->budget))) {
            continue;
        }
        for (enum expendable_kind kind = 0; kind < EXPENDABLE_KINDS; kind++) {
            const uint64_t bytes = (kinds & 1U << kind) != 0 ? stock_bytes(q, kind) : 0;

            r.total_bytes += bytes;
            r.second_bytes = MAX(r.second_bytes, MIN(bytes, r.largest_bytes));
            if (bytes > r.largest_bytes) {
                r.q = q;
                r.kind = kind;
                r.largest_bytes = bytes;
            }
        }
    }
    return r;
}

static uint64_t bytes_to_take(const struct ranking *r, const struct shortage *shortage)
{
    const uint64_t turn =
        MAX(r->largest_bytes - r->second_bytes, r->largest_bytes / TURN_PART);
    uint64_t bytes = MIN(shortage->bytes, turn);

    if (r->total_bytes > shortage->spared_bytes) {
        bytes = MIN(bytes, r->total_bytes - shortage->spared_bytes);
    }
    bytes = MAX(bytes, r->largest_bytes / LEAST_PART + 1);
    return MIN(bytes, PURGE_BYTES_MAX);
}

static bool select_largest(struct machine *m, const struct shortage *shortage,
                           unsigned kinds, int64_t now_ms, struct expendable *out)
{
    static void (*const selectors[EXPENDABLE_KINDS])(struct selection *) = {
        [EXPENDABLE_JOBS] = select_jobs,
        [EXPENDABLE_BUNDLES] = select_bundles,
        [EXPENDABLE_ACKED] = select_acked,
        [EXPENDABLE_GUEST] = select_guest};
    const struct ranking r = rank_stocks(m, shortage, kinds);
    const bool spares = r.total_bytes <= shortage->spared_bytes;

    *out = (struct expendable){.kind = r.kind, .purge.before.set = true};
    if (r.q == NULL || (spares && shortage->is_precaution)) {
        return false;
    }
    out->queue = r.q->number;
    out->is_of_topic = queue_is_holding(r.q);
    out->purge.queue = slice_of(r.q->name, r.q->name_len);
    selectors[r.kind](
        &(struct selection){.m = m,
                            .q = r.q,
                            .out = out,
                            .wanted_bytes = bytes_to_take(&r, shortage),
                            .latest_ms = spares ? now_ms - HISTORY_SHORT_MS : now_ms});
    return out->bytes > 0;
}

bool room_find_expendable(struct machine *m, const struct shortage *shortage,
                          int64_t now_ms, struct expendable *out)
{
    const unsigned bundles =
        m->level >= LEVEL_EXPENDABLE ? 1U << EXPENDABLE_BUNDLES : 0;
    const unsigned others =
        1U << EXPENDABLE_JOBS | 1U << EXPENDABLE_ACKED |
        (shortage->pattern.data != NULL ? 1U << EXPENDABLE_GUEST : 0);

    if (select_largest(m, shortage, others | bundles, now_ms, out)) {
        return true;
    }
    /* The estimate may promise ended bundles where there are none. */
    return out->kind == EXPENDABLE_BUNDLES && out->purge.cursor.data == NULL &&
           select_largest(m, shortage, others, now_ms, out);
}
