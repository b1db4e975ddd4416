/* history_check.c: see history_check.h. */
#include "raftlog/machine/history/history_check.h"

#include "proto/bytes.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/frozen/owner.h"

/* What the records of one queue add up to. */
struct tally {
    uint64_t jobs;
    uint64_t notes;
    uint64_t bytes;
    uint64_t latest_jobs; /* Jobs that the index by id leads to. */
    uint64_t by_id;
    uint64_t keys; /* Keys in the records of the jobs. */
    uint64_t by_key;
    int64_t ended_ms;
};

static const char *see_job(struct machine *m, const struct queue *q, uint64_t number,
                           struct slice value, struct tally *t)
{
    uint8_t at[HISTORY_KEY_BYTES_MAX];
    struct slice keys[LIMIT_KEYS];
    struct history_job job;
    struct slice found;
    uint32_t count;

    if (!history_job_decode(value, &job) || number != q->history.first + t->jobs ||
        job.ended_ms < t->ended_ms || job.ended_ms > m->now_ms) {
        return "its jobs are not in order";
    }
    if (t->jobs == 0 &&
        seen_time_is_late(
            &m->gaps, q->earliest_ms[LANE_CHORE],
            seen_time_end_of(&m->gaps, job.ended_ms, history_keep_ms(m, q))) &&
        (q->flags & QUEUE_DELETED) == 0) {
        return "its oldest job would be forgotten too late";
    }
    if (!store_get(m->store, TREE_HISTORY,
                   history_key(at, q->number, HISTORY_BY_ID, job.id), &found) ||
        bytes_get_u64(found.data) < number) {
        return "a job is not found by its id";
    }
    t->latest_jobs += bytes_get_u64(found.data) == number ? 1 : 0;
    count = keys_distinct(job.keys, keys);
    for (uint32_t i = 0; i < count; i++) {
        if (!store_get(m->store, TREE_HISTORY,
                       history_key_by_key(at, q->number, keys[i], number), &found)) {
            return "a job is not found by its key";
        }
    }
    t->keys += count;
    t->jobs++;
    t->bytes += history_charge(&job);
    t->ended_ms = job.ended_ms;
    return NULL;
}

static const char *see_notes(struct machine *m, const struct queue *q, struct slice key,
                             struct slice value, struct tally *t)
{
    const struct slice id = slice_of(key.data + 5, 8);
    struct slice record;

    t->notes++;
    t->bytes += history_record_bytes(key.len, value.len);
    return store_get(m->store, TREE_MSG, id, &record) &&
                   owner_of_message(m->store, bytes_get_u64(id.data), record) ==
                       q->number
               ? NULL
               : "it has notes of a message that is not in the queue";
}

static const char *see_record(struct machine *m, const struct queue *q,
                              struct slice key, struct slice value, struct tally *t)
{
    switch (key.data[4]) {
    case HISTORY_JOB:
        return see_job(m, q, bytes_get_u64(key.data + 5), value, t);
    case HISTORY_BY_ID:
        t->by_id++;
        return NULL;
    case HISTORY_BY_KEY:
        t->by_key++;
        return NULL;
    default:
        return see_notes(m, q, key, value, t);
    }
}

/* The walk over the tree, which meets the records of one queue after another. */
struct walk {
    struct machine *m;
    const struct queue *q;
    struct tally tally;
    uint32_t queues; /* How many have records. */
    uint32_t number;
    const char *fault;
};

static const char *compare(const struct queue *q, const struct tally *t)
{
    if (t->by_id != t->latest_jobs || t->by_key != t->keys) {
        return "an index leads to a job that is not there";
    }
    if (t->jobs != history_count(q) || t->notes != q->history.notes ||
        t->bytes != q->history.bytes) {
        return "its counters are wrong";
    }
    return NULL;
}

static void next_queue(struct walk *w, uint32_t number)
{
    w->fault = w->q != NULL ? compare(w->q, &w->tally) : NULL;
    if (w->fault == NULL) {
        w->number = number;
        w->q = queue_find_number(&w->m->queues, number);
        w->tally = (struct tally){0};
        w->queues++;
        w->fault = w->q == NULL ? "the queue does not exist" : NULL;
    }
}

static int visit(void *ctx, struct slice key, struct slice value)
{
    struct walk *w = ctx;

    if (w->q == NULL || bytes_get_u32(key.data) != w->number) {
        next_queue(w, bytes_get_u32(key.data));
    }
    if (w->fault == NULL && w->q != NULL) {
        w->fault = see_record(w->m, w->q, key, value, &w->tally);
    }
    return w->fault == NULL ? HF_OK : HF_E_CORRUPT;
}

const char *history_check(struct machine *m, struct store_view *view, uint32_t *queue)
{
    struct walk w = {.m = m};
    const int rc = owner_each_unfrozen(m, view, TREE_HISTORY, visit, &w);
    uint32_t counted = 0;

    *queue = w.number;
    if (rc != HF_OK) {
        return w.fault != NULL ? w.fault : "it cannot be read";
    }
    for (uint32_t i = 0; i < m->queues.count; i++) {
        const struct queue *q = m->queues.all[i];

        if (!queue_is_frozen(q) && compare(q, &(struct tally){0}) != NULL) {
            counted++;
        }
    }
    if (counted != w.queues) {
        return "this or another queue counts records that it does not have";
    }
    return w.q != NULL ? compare(w.q, &w.tally) : NULL;
}
