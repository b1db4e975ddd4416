/* timers.c: route the timers of a topic that are due; cancel, reschedule and fire them. */
#include "raftlog/machine/routing/timers.h"

#include "raftlog/machine/keys.h"
#include "raftlog/machine/modify.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/match.h"
#include "raftlog/machine/routing/publish.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/routing/publisher.h"

/* How often timers that wait for a subscriber's budget are tried again. Each try is a log entry. */
#define BUDGET_RETRY_MS 1000

static bool first_due(struct machine *m, const struct queue *q, uint64_t *id,
                      struct slot *slot)
{
    struct slice value;
    int64_t due_ms;

    return due_first(m, q->number, LANE_SCHEDULED, 0, 0, &due_ms, id, &value) &&
           due_ms <= m->now_ms && place_slot(m, value, slot);
}

static uint32_t route_due(struct machine *m, struct queue *q, uint32_t *budget)
{
    const struct slice name = slice_of(q->name, q->name_len);
    struct audience audience;
    struct topic topic;
    struct slot slot;
    uint32_t cost;
    uint64_t id;

    if (!topic_find(m, name, &topic)) {
        store_fail(m->store, HF_E_CORRUPT); /* I26 */
        return 0;
    }
    if (!publish_audience(m, name, &audience)) {
        return 0;
    }
    cost = 1 + audience.count / 4;
    for (uint32_t i = 0; m->level >= 7 && i < audience.count; i++) {
        cost += match_compile_records(&audience.subs[i]);
    }
    q->waits_for_audience = publish_frozen_subscriber(&audience) != NULL ||
                            publish_check_audience(m, &audience, NULL) != HF_OK;
    if (q->waits_for_audience) {
        m->timers_wait = true;
        return cost;
    }
    do {
        const uint64_t work_before = m->match_ahead.work;

        if (!first_due(m, q, &id, &slot)) {
            break;
        }
        if (publish_overdrawn_subscriber(m, &audience) != NULL) {
            q->timers_retry_ms = m->now_ms + BUDGET_RETRY_MS;
            break;
        }
        place_drop(m, q, MESSAGE_SCHEDULED);
        gone_put(m, id, GONE_ROUTED);
        (void)publish_held(m, q, &audience, &topic, id, &slot, &cost);
        if (m->level >= 7) {
            cost +=
                (uint32_t)((m->match_ahead.work - work_before) / MATCH_WORK_PER_RECORD);
        }
    } while (cost < *budget);
    topic_store(m, name, &topic);
    *budget -= cost < *budget ? cost : *budget;
    return 0;
}

uint32_t timers_fire(struct machine *m, struct queue *q, uint32_t *budget)
{
    const uint32_t unspent = *budget > 0 ? route_due(m, q, budget) : 0;

    due_settle_bound(m, q, LANE_SCHEDULED);
    return unspent;
}

void timers_wake(struct machine *m)
{
    for (uint32_t i = 0; m->timers_wait && i < m->queues.count; i++) {
        struct queue *q = m->queues.all[i];

        if (q->waits_for_audience) {
            q->waits_for_audience = false;
            queue_touch(&m->queues, q);
        }
    }
    m->timers_wait = false;
}

int check_topic_modify(struct machine *m, const struct op_topic_modify *op,
                       struct op_error *error)
{
    struct topic topic;

    if (!topic_find(m, op->topic, &topic)) {
        return topic_refuse(m, op->topic, error);
    }
    if (!modify_cursor_is_valid(m, op->cursor)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                      "the cursor is not valid for this request");
    }
    if (queue_find_holding(&m->queues, op->topic, QUEUE_TIMERS) == NULL) {
        return refuse(&m->arena, error, HF_E_MESSAGE_NOT_FOUND,
                      op->has_id ? "id" : "key",
                      "there is no such message in this topic");
    }
    return HF_OK;
}

void apply_topic_modify(struct machine *m, const struct apply *a)
{
    const struct op_topic_modify *op = &a->request->topic_modify;
    struct op_modify change = op_as_modify(op);
    struct op_modify_reply *reply = &a->reply->modify;
    uint32_t budget = STEP(TIMERS_AT_ONCE);
    struct queue *q;

    if (check_topic_modify(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    q = queue_find_holding(&m->queues, op->topic, QUEUE_TIMERS);
    change.publisher = publisher_limit(m, op->topic, op->user);
    if (modify_do(m, q, &change, a->command->actor, reply, &a->reply->error) == HF_OK &&
        reply->state == MESSAGE_SCHEDULED && reply->due_ms <= m->now_ms) {
        (void)timers_fire(m, q, &budget);
        (void)STEP_HIT(TIMERS_AT_ONCE, budget == 0);
    }
}

bool machine_holds_timer(struct machine *m, struct slice topic, struct slice key,
                         struct slice user)
{
    const struct queue *q = queue_find_holding(&m->queues, topic, QUEUE_TIMERS);
    uint64_t id = 0;

    for (uint32_t seen = 0;
         q != NULL && seen < LIMIT_BATCH && keys_next(m, q->number, key, &id); seen++) {
        if (publisher_admits(m, publisher_limit(m, topic, user), id)) {
            return true;
        }
    }
    return false;
}
