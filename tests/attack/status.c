/* status.c: see status.h. */
#include "tests/attack/status.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/limits.h"
#include "tests/attack/actor.h"
#include "tests/attack/queues.h"
#include "tests/lib/probe.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* What the clients know about one message. */
struct facts {
    uint64_t id; /* 0 = no client knows that it was stored. */
    const struct status_job *job;
    bool is_acked, may_be_acked;
    bool is_cancelled, may_be_cancelled;
    bool has_confirmed_result; /* Of the attempt `acked_epoch`. */
    bool has_ack_without_result;
    bool
        result_may_be_stored; /* An ack that may have succeeded carried the job's result. */
    uint32_t acked_epoch;
};

static int by_id(const void *a, const void *b)
{
    const uint64_t left = ((const struct status_job *)a)->id;
    const uint64_t right = ((const struct status_job *)b)->id;

    return (left > right) - (left < right);
}

static const struct status_job *find_job(const struct status_list *list, uint64_t id)
{
    const struct status_job key = {.id = id};

    return list->count == 0 ? NULL
                            : bsearch(&key, list->jobs, list->count, sizeof key, by_id);
}

static void learn(struct facts *f, const struct event *e,
                  const struct status_list *list)
{
    const bool is_sure = e->status == HF_OK;

    if (!is_sure && e->status != HF_E_UNKNOWN_OUTCOME) {
        return;
    }
    if (is_sure && (e->kind == EVENT_SEND || e->kind == EVENT_DELIVERY) && f->id == 0) {
        f->id = e->id;
        f->job = find_job(list, e->id);
    } else if (e->kind == EVENT_CANCEL) {
        f->may_be_cancelled = true;
        f->is_cancelled |= is_sure;
    } else if (e->kind == EVENT_ACK) {
        const bool has_result = (e->flags & EVENT_RESULT) != 0;

        f->may_be_acked = true;
        f->has_ack_without_result |= !has_result;
        f->result_may_be_stored |=
            has_result && f->job != NULL && f->job->result_epoch == e->epoch;
        if (is_sure) {
            f->is_acked = true;
            f->acked_epoch = e->epoch;
            f->has_confirmed_result |= has_result;
        }
    }
}

static bool state_is_possible(const struct facts *f, unsigned rules)
{
    const enum job_state state = f->job->state;

    if (f->is_acked || state == JOB_DONE) {
        return state == JOB_DONE && f->may_be_acked;
    }
    if (f->is_cancelled || state == JOB_CANCELLED) {
        return state == JOB_CANCELLED && f->may_be_cancelled;
    }
    if (state == JOB_DEAD) {
        return (rules & RULE_LETTERS) != 0;
    }
    return (state == JOB_EXPIRED || state == JOB_REMOVED) && (rules & RULE_LOOSE) != 0;
}

/* Returns what is wrong, or NULL. */
static const char *fault_of(const struct facts *f, const struct status_list *list)
{
    if (f->job == NULL) {
        return list->may_be_incomplete ? NULL : "is missing";
    }
    if (!state_is_possible(f, list->rules)) {
        return "has a state that contradicts its acks and cancels";
    }
    if (f->job->result_epoch == 0) {
        /* An ack without a result may have come first, so that the other one was a repeat. */
        return f->has_confirmed_result && !f->has_ack_without_result
                   ? "has lost its result"
                   : NULL;
    }
    if (!f->result_may_be_stored ||
        (f->is_acked && f->job->result_epoch != f->acked_epoch)) {
        return "has the result of another attempt";
    }
    return NULL;
}

void status_judge(const struct history *h, const uint32_t *counts, uint32_t senders,
                  struct status_list *list, struct verdict *v)
{
    size_t *first = calloc(senders + 1, sizeof *first);
    struct facts *facts;

    CHECK(first != NULL);
    for (uint32_t s = 0; s < senders; s++) {
        first[s + 1] = first[s] + counts[s];
    }
    facts = calloc(first[senders] + 1, sizeof *facts);
    CHECK(facts != NULL);
    if (list->count > 0) {
        qsort(list->jobs, list->count, sizeof *list->jobs, by_id);
    }
    for (size_t i = 1; i < list->count; i++) {
        if (list->jobs[i].id == list->jobs[i - 1].id) {
            violation(v, "status: job %" PRIx64 " of queue %u has ended twice",
                      list->jobs[i].id, list->queue);
        }
    }
    for (size_t i = 0; i < history_count(h); i++) {
        const struct event *e = history_at(h, i);

        if (e->queue == list->queue && e->sender < senders &&
            e->number < counts[e->sender]) {
            learn(&facts[first[e->sender] + e->number], e, list);
        }
    }
    for (size_t i = 0; i < first[senders]; i++) {
        const struct facts *f = &facts[i];
        const char *fault = f->id != 0 ? fault_of(f, list) : NULL;

        if (fault != NULL) {
            violation(v, "status: job %" PRIx64 " of queue %u %s (state %d)", f->id,
                      list->queue, fault, f->job != NULL ? (int)f->job->state : 0);
        }
    }
    free(facts);
    free(first);
}

static void add_page(struct status_list *list, const struct op_job_list_reply *page)
{
    struct status_job *grown =
        realloc(list->jobs, (list->count + page->count + 1) * sizeof *grown);

    CHECK(grown != NULL);
    list->jobs = grown;
    for (uint32_t i = 0; i < page->count; i++) {
        const struct op_job *job = &page->jobs[i];

        CHECK(job->result.len == 0 || job->result.len == STATUS_RESULT_BYTES);
        list->jobs[list->count++] = (struct status_job){
            .id = job->id.low,
            .state = job->state,
            .result_epoch = job->result.len > 0 ? bytes_get_u32(job->result.data) : 0};
    }
}

static int fetch_list(struct caller *k, const char *queue, struct status_list *list)
{
    struct op_request r = {
        .op = OP_JOB_LIST,
        .job_list = {.queue = slice_text(queue), .limit = LIMIT_LIST}};
    uint8_t cursor[LIMIT_CURSOR];
    struct answer a = {0};
    int rc;

    while ((rc = caller_call(k, &r, true, &a)) == HF_OK) {
        const struct op_job_list_reply *page = &a.reply.job_list;

        add_page(list, page);
        if (page->cursor.len == 0) {
            break;
        }
        memcpy(cursor, page->cursor.data, page->cursor.len);
        r.job_list.cursor = slice_of(cursor, page->cursor.len);
    }
    answer_done(&a);
    return rc;
}

/* A purged message joins the history when it is swept, which can be after the queue looked empty. */
static int wait_for_sweep(struct caller *k, const char *queue, bool may_be_incomplete)
{
    const int64_t end_ms = probe_mono_ms() + PATIENCE_MS;

    for (;;) {
        int rc;
        const struct op_queue_info q = queue_stats(k, queue, &rc);

        if (rc != HF_OK || may_be_incomplete || q.finished >= q.sent ||
            probe_mono_ms() > end_ms) {
            return rc;
        }
        probe_pause(20);
    }
}

uint64_t status_check(struct workload *w, bool may_be_incomplete)
{
    uint32_t counts[WORKLOAD_ACTORS];
    uint64_t jobs = 0;
    struct caller k;

    workload_counts(w, counts);
    cluster_caller(w->c, &k, "attack");
    for (int i = 0; i < WORKLOAD_QUEUES; i++) {
        struct status_list list = {.queue = (uint8_t)i,
                                   .rules = workload_queues[i].rules,
                                   .may_be_incomplete = may_be_incomplete};
        int rc;

        if (!queues_keep_history(w, i)) {
            continue;
        }
        rc = wait_for_sweep(&k, w->queues[i], may_be_incomplete);
        rc = rc != HF_OK ? rc : fetch_list(&k, w->queues[i], &list);
        if (rc == HF_OK) {
            status_judge(w->h, counts, WORKLOAD_ACTORS, &list, w->v);
        } else {
            violation(w->v, "status: the jobs of %s cannot be listed: %s", w->queues[i],
                      status_name(rc));
        }
        jobs += list.count;
        free(list.jobs);
    }
    caller_done(&k);
    return jobs;
}
