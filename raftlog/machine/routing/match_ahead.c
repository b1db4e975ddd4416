/* match_ahead.c: see match_ahead.h. */
#include "raftlog/machine/routing/match_ahead.h"

#include "raftlog/machine/routing/match.h"
#include "raftlog/machine/routing/notice.h"
#include "raftlog/machine/routing/publish.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/store/progress.h"

#include <stdlib.h>

/* The messages that a request routes. */
struct batch {
    struct slice topic;
    const struct op_send_entry *entries;
    uint32_t count;
    bool may_drop_topic;
};

static struct batch batch_of(const struct op_request *request)
{
    const struct op_publish *publish = &request->publish;
    const struct op_recover *recover = &request->recover;

    if (request->op == OP_PUBLISH) {
        return (struct batch){publish->topic, publish->entries, publish->count,
                              !publish->route_when_due};
    }
    if (request->op == OP_RECOVER && recover->route_when_due) {
        return (struct batch){recover->queue, recover->entries, recover->count, false};
    }
    return (struct batch){0};
}

static uint32_t filter_records(const struct topic_subscription *sub)
{
    return match_records(sub) - 1;
}

static bool is_costly(struct machine *m, const struct batch *b)
{
    return b->count > 1 &&
           STEP_REACHED(MATCH_INLINE, b->count * topic_sum_subscriptions(
                                                     m, b->topic, filter_records));
}

static void evaluate(struct machine *m, const struct audience *audience,
                     const struct op_send_entry *e, struct match_row *row)
{
    struct match match;

    *row = (struct match_row){0};
    match_init(&match, e);
    for (uint32_t i = 0; i < audience->count; i++) {
        row->wanted[i / 64] |= (uint64_t)match_ahead_wants(m, &match, audience->subs, i)
                               << i % 64;
    }
}

void match_ahead_init(struct match_ahead *a)
{
    *a = (struct match_ahead){0};
    arena_init(&a->indexes, 2 * (size_t)LIMIT_FRAME_BYTES);
}

bool match_ahead_step(struct machine *m, const struct op_request *request)
{
    const struct batch b = batch_of(request);
    struct match_ahead *a = &m->match_ahead;
    const uint64_t work_before = a->work;
    struct audience audience;

    if (a->count == b.count || (a->count == 0 && !is_costly(m, &b))) {
        return true;
    }
    if (a->rows == NULL) {
        a->rows = calloc(2 * (size_t)LIMIT_BATCH, sizeof *a->rows);
    }
    if (a->rows == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return false;
    }
    if (!publish_audience(m, b.topic, &audience)) {
        return false;
    }
    while (a->count < b.count) {
        struct match_row *rows = &a->rows[2 * (size_t)a->count];
        struct op_send_entry e = b.entries[a->count++];

        evaluate(m, &audience, &e, &rows[0]);
        if (b.may_drop_topic && notice_drop_topic(m, b.topic, &e.attributes)) {
            evaluate(m, &audience, &e, &rows[1]);
        }
        if (STEP_REACHED(MATCH_STEP, a->work - work_before)) {
            return false;
        }
    }
    return true;
}

void match_ahead_forget(struct match_ahead *a)
{
    a->count = 0;
    a->selected = NULL;
}

void match_ahead_done(struct match_ahead *a)
{
    free(a->rows);
    arena_done(&a->indexes);
    *a = (struct match_ahead){0};
}

void match_ahead_select(struct match_ahead *a, uint32_t message)
{
    a->selected = message < a->count ? &a->rows[2 * (size_t)message] : NULL;
}

void match_ahead_select_smaller(struct match_ahead *a)
{
    if (a->selected != NULL) {
        a->selected++;
    }
}

bool match_ahead_wants(struct machine *m, struct match *match,
                       const struct topic_subscription *subs, uint32_t number)
{
    struct match_ahead *a = &m->match_ahead;

    if (a->selected != NULL) {
        return (a->selected->wanted[number / 64] >> number % 64 & 1) != 0;
    }
    if (subs[number].compiled != NULL) {
        store_progress_count(store_progress(m->store));
    }
    match->indexes = &a->indexes;
    return match_wants(match, &subs[number], &a->work);
}
