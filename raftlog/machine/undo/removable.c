/* removable.c: see removable.h. */
#include "raftlog/machine/undo/removable.h"

#include "raftlog/machine/undo/inventory.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/modify.h"
#include "raftlog/machine/cost/steps.h"

struct reporter {
    struct machine *machine;
    machine_purged_fn report;
    void *ctx;
};

/* A timer without a priority gets that of each subscriber. */
static void pass_on(void *reporter, const struct machine_purged *message)
{
    const struct reporter *r = reporter;
    struct machine_purged copy = *message;
    struct message stored;

    if (message_peek(r->machine->store, copy.id, &stored) && stored.unranked) {
        copy.content.priority = 0;
    }
    r->report(r->ctx, &copy);
}

/* Dead letters are reported as parked, which makes them dead letters of their queue again. */
static void report_one(struct machine *m, enum failed_set set, const struct failed *f)
{
    const struct place parked = {.state = MESSAGE_PARKED};

    inventory_report(m, f->id, &f->slot, set == FAILED_DEAD ? parked : f->place);
}

static void report_failed(struct machine *m, struct queue *q, enum failed_set set,
                          const struct op_failed_delete *op)
{
    struct op_error ignored;
    struct failed_walk w;
    struct failed f;

    for (uint32_t i = 0; i < op->count; i++) {
        if (failed_find(m, q, set, op->entries[i].id, &f)) {
            report_one(m, set, &f);
        }
    }
    if (op->count == 0 && failed_walk_open(&w, m, q, set, FAILED_FILTER_OF(op),
                                           op->cursor, &m->arena, &ignored) == HF_OK) {
        for (w.budget = STEP(FAILED_CHANGES); failed_walk_next(&w, &f);
             failed_walk_pass(&w)) {
            report_one(m, set, &f);
        }
    }
}

static void report_retrying(struct machine *m, struct queue *q,
                            const struct op_retrying_change *op)
{
    const struct op_failed_delete same = {.entries = op->entries,
                                          .count = op->count,
                                          .error_id = op->error_id,
                                          .last_error = op->last_error,
                                          .cursor = op->cursor,
                                          .partial = op->partial,
                                          .tag = op->tag,
                                          .key = op->key,
                                          .group = op->group,
                                          .since = op->since};

    report_failed(m, q, failed_retrying_set(m, false), &same);
}

static void report_keyed(struct machine *m, struct queue *q, struct op_modify op)
{
    uint64_t id = modify_cursor_id(op.cursor);
    struct op_error ignored;
    struct lookup found;

    for (uint32_t i = 0; i < STEP(MODIFY_KEYED) && keys_next(m, q->number, op.key, &id);
         i++) {
        if (lookup_message(m, q, (struct message_id){0, id}, &m->arena, &found,
                           &ignored) == HF_OK) {
            inventory_report(m, id, &found.slot, found.place);
        }
    }
}

static struct queue *queue_of(struct machine *m, const struct op_request *r)
{
    if (r->op == OP_TOPIC_DELETE || r->op == OP_TOPIC_MODIFY) {
        return queue_find_holding(&m->queues,
                                  r->op == OP_TOPIC_DELETE ? r->topic_delete.topic
                                                           : r->topic_modify.topic,
                                  QUEUE_TIMERS);
    }
    if (r->op == OP_RETRYING_CHANGE) {
        return queue_find(&m->queues, r->retrying_change.queue);
    }
    return queue_find(&m->queues, r->op == OP_MODIFY          ? r->modify.queue
                                  : r->op == OP_FAILED_DELETE ? r->failed_delete.queue
                                                              : r->queue_delete.queue);
}

void machine_report_removable(struct machine *m, const struct op_request *request,
                              machine_purged_fn report, void *ctx)
{
    struct reporter reporter = {m, report, ctx};
    struct queue *q = queue_of(m, request);

    if (q != NULL && queue_is_frozen(q)) {
        return;
    }
    machine_observe_purges(m, pass_on, &reporter);
    if (q != NULL && request->op == OP_FAILED_DELETE) {
        report_failed(m, q, FAILED_DEAD, &request->failed_delete);
    } else if (q != NULL && request->op == OP_RETRYING_CHANGE) {
        report_retrying(m, q, &request->retrying_change);
    } else if (q != NULL &&
               (request->op == OP_MODIFY || request->op == OP_TOPIC_MODIFY)) {
        report_keyed(m, q,
                     request->op == OP_MODIFY ? request->modify
                                              : op_as_modify(&request->topic_modify));
    } else if (q != NULL) {
        inventory_report_all(m, q);
    }
    machine_observe_purges(m, NULL, NULL);
}

bool machine_has_message(struct machine *m, uint64_t id)
{
    struct message message;

    return message_peek(m->store, id, &message);
}
