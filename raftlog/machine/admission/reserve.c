/* reserve.c: see reserve.h. */
#include "raftlog/machine/admission/reserve.h"

#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/state.h"

#include <sys/param.h>

/* A queue is short while its backlog is within this size, and within this part of the reserve. */
#define SHORT_BYTES (1U << 20)
#define SHORT_PART  8U

/* Parked messages do not count, because no worker would remove them. */
static uint64_t backlog_of(const struct queue *q)
{
    const uint64_t count = q != NULL ? queue_messages(q) : 0;

    return count > 0 ? queue_backlog_bytes(q) / count * (count - q->parked) : 0;
}

/* ---- transactions ---- */

/* The charge that the ack of this receipt would free. */
static uint64_t freed_by_ack(struct machine *m, struct queue *q, struct slice packed)
{
    BLAME(m, q->number);
    const bool stays = q->config.value[QUEUE_retain_acked] != 0 &&
                       q->config.value[QUEUE_retain_acked_low_disk] == 0;
    struct receipt receipt;
    struct hold hold;

    if (stays || receipt_unpack(packed, q->salt, &receipt) != HF_OK ||
        receipt.queue != q->number) {
        return 0;
    }
    lease_locate(m, q, &receipt, &hold);
    return hold.kind == HOLD_CURRENT ? charge_of_message(&hold.slot) : 0;
}

void reserve_begin_tx(struct machine *m, const struct op_tx *op)
{
    struct reserve_tx *tx = &m->reserve_tx;
    bool has_sent = false;

    if (m->level < LEVEL_DRAINING || !command_tx_acks(op)) {
        return;
    }
    tx->acks = true;
    budget_mark_tx(m, true);
    for (uint32_t i = 0; i < op->count; i++) {
        const struct op_tx_item *item = &op->items[i];
        struct queue *q =
            item->kind == TX_ACK ? queue_reach(&m->queues, item->queue) : NULL;

        if (item->kind == TX_SEND && m->budgets.end > 0) {
            const uint64_t backlog = backlog_of(queue_find(&m->queues, item->queue));

            tx->backlog_bytes = MAX(tx->backlog_bytes, backlog);
            has_sent = true;
        }
        /* No particular message is meant, so max_bytes counts as reached at its half. */
        if (q != NULL &&
            !queue_has_room(q, 1, (uint64_t)q->config.value[QUEUE_max_bytes] / 2)) {
            tx->full_source = q;
        }
        if (q != NULL && has_sent && budget_is_nearly_used(m, q)) {
            /* The sends before it may count on that, so the order does not matter. */
            budget_credit(m, q, freed_by_ack(m, q, item->settle->receipt));
        }
    }
}

void reserve_end_tx(struct machine *m)
{
    budget_mark_tx(m, false);
    m->reserve_tx = (struct reserve_tx){0};
}

/* ---- disks, quotas and budgets ---- */

bool reserve_is_claimed(const struct machine *m)
{
    const struct op_request *request = m->activity.request;

    return request != NULL &&
           (request->op == OP_TX ? m->reserve_tx.acks : command_uses_reserve(request));
}

bool reserve_feeds_short_queue(const struct machine *m, const struct queue *q,
                               uint64_t reserve_bytes)
{
    const uint64_t backlog =
        m->reserve_tx.acks ? m->reserve_tx.backlog_bytes : backlog_of(q);

    /* A commit fails beyond the reserve, so a prepare must not go there. */
    return m->level >= LEVEL_DRAINING && m->activity.request->op != OP_TOPIC_PREPARE &&
           backlog <= MIN(reserve_bytes / SHORT_PART, SHORT_BYTES);
}

static bool is_short_queue(struct machine *m, struct slice queue)
{
    return backlog_of(queue_find(&m->queues, queue)) <= SHORT_BYTES;
}

static bool is_short_topic(struct machine *m, struct slice topic)
{
    const struct queue *q = NULL;

    while ((q = topic_next_subscriber(m, topic, q)) != NULL) {
        if (backlog_of(q) > SHORT_BYTES) {
            return false;
        }
    }
    return true;
}

/* Whether its acks free as much as it sends to queues that have a backlog. */
static bool grows_no_backlog(struct machine *m, const struct op_tx *op)
{
    uint64_t added = 0;
    uint64_t freed = 0;

    for (uint32_t i = 0; i < op->count; i++) {
        const struct op_tx_item *item = &op->items[i];
        struct queue *q = queue_reach(&m->queues, item->queue);

        if (item->kind == TX_SEND && backlog_of(q) > SHORT_BYTES) {
            added += charge_of_entry(item->send);
        } else if (item->kind == TX_ACK && q != NULL) {
            freed += freed_by_ack(m, q, item->settle->receipt);
        }
    }
    return added <= freed;
}

bool room_serves_drain(struct machine *m, const struct op_request *request)
{
    struct topic topic;

    switch (request->op) {
    case OP_SESSION_OPEN:
        return true;
    case OP_QUEUE_CREATE:
        return queue_find(&m->queues, request->queue_create.queue) != NULL;
    case OP_TOPIC_CREATE:
        return topic_find(m, request->topic_create.topic, &topic);
    case OP_SEND:
        return request->send.reserve && !request->send.park &&
               is_short_queue(m, request->send.queue);
    case OP_BUNDLE_OPEN:
        return request->bundle_open.reserve &&
               is_short_queue(m, request->bundle_open.queue);
    case OP_BUNDLE_CLOSE:
        return request->bundle_close.reserve &&
               is_short_queue(m, request->bundle_close.queue);
    case OP_PUBLISH:
        return request->publish.reserve && !request->publish.route_when_due &&
               is_short_topic(m, request->publish.topic);
    case OP_TX:
        return command_tx_acks(&request->tx) && grows_no_backlog(m, &request->tx);
    default:
        return false;
    }
}

/* ---- the limits of a queue ---- */

bool room_may_overfill_topic(struct machine *m, struct slice topic,
                             bool (*may)(void *ctx, struct machine *m,
                                         struct slice queue),
                             void *ctx)
{
    const struct queue *q = NULL;

    while ((q = topic_next_subscriber(m, topic, q)) != NULL) {
        const int64_t *value = q->config.value;

        if ((value[QUEUE_max_messages] != 0 || value[QUEUE_max_bytes] != 0) &&
            value[QUEUE_on_full] == FULL_REFUSES &&
            !may(ctx, m, slice_of(q->name, q->name_len))) {
            return false;
        }
    }
    return true;
}

/* Whether the queue has a budget that `source` is not in. */
static bool is_of_other_team(const struct queue *q, const struct queue *source)
{
    for (uint32_t i = 0; i < QUEUE_BUDGET_WORDS; i++) {
        if ((q->budgets[i] & ~source->budgets[i]) != 0) {
            return true;
        }
    }
    return false;
}

static bool has_overfill(const struct machine *m, const struct queue *q)
{
    const struct op_request *request = m->activity.request;

    if (m->reserve_tx.full_source != NULL) {
        return !is_of_other_team(q, m->reserve_tx.full_source);
    }
    return request != NULL &&
           ((request->op == OP_SEND && request->send.overfill) ||
            (request->op == OP_PUBLISH && request->publish.overfill) ||
            (request->op == OP_TOPIC_PREPARE && request->topic_prepare.overfill));
}

bool reserve_overfills(const struct machine *m, const struct queue *q, uint64_t bytes)
{
    const struct queue_amount excess = queue_excess(q, 1, bytes);
    const int64_t *limits = q->config.value;

    if (!has_overfill(m, q) || queue_is_holding(q) ||
        q->config.value[QUEUE_on_full] != FULL_REFUSES) {
        return false;
    }
    return excess.messages <=
               MAX((uint64_t)limits[QUEUE_max_messages], RESERVE_MESSAGES) &&
           excess.bytes <= MAX((uint64_t)limits[QUEUE_max_bytes], RESERVE_BYTES);
}
