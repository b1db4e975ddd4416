/* weight.c: the weight by which the leader fills an entry with commands.
 *
 * The unit is a command's work on one message. An operation's weight is its `records` in
 * proto/spec. Where the rest of the request or the state can multiply the work, this file adds to
 * it, so that the usual, cheap case keeps its large batches.
 *
 * The state can change before the command is applied, so a weight is an estimate. It decides no
 * result, and it may change without a level. tests/bench/bench_cost.c shows whether it is right. */
#include "raftlog/machine/routing/match.h"
#include "raftlog/machine/state.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/filter.h"

/* This many records can be searched in the time that the work on one message may take. */
#define SEARCHED_PER_RECORD 128U
/* This many messages can be read and compared in the time of one unit of weight. */
#define COMPARED_PER_RECORD 16U
/* A receive searches up to 32 lines for each tag of its filter, and a tag takes 3 bytes or more. */
#define FILTER_BYTES_PER_RECORD 16U
/* This many bytes of a body can be read and written again in the time of one unit of weight. */
#define BODY_BYTES_PER_RECORD 16384U

static uint32_t at_most(uint64_t value, uint32_t most)
{
    return value < most ? (uint32_t)value : most;
}

/* The weight of routing one message: its original, and the filters and the copy of each
 * subscription. */
static uint32_t routing_records(struct machine *m, struct slice topic)
{
    const bool has_history =
        queue_find_holding(&m->queues, topic, QUEUE_ROUTED) != NULL;

    return (has_history ? 2U : 1U) + topic_sum_subscriptions(m, topic, match_records);
}

static uint32_t create_records(struct machine *m, const struct op_queue_create *op)
{
    const bool exists = queue_find(&m->queues, op->queue) != NULL;

    if (exists && op->update) { /* A change reviews the groups, as in a QUEUE_SET. */
        return (op->existed ? 1 : STEP(REVIEW_GROUPS)) + m->policies.count;
    }
    if (exists) {
        return op->ensure ? 1 : 1 + m->policies.count;
    }
    /* Every queue whose dead letters go to this name is visited. */
    return queue_find_source(&m->queues, op->queue) != NULL ? LIMIT_ENTRY_RECORDS
                                                            : 1 + m->policies.count;
}

/* With `in_order`, each message is compared with the scheduled ones, at three reads for each. */
static uint32_t send_records(struct machine *m, const struct op_send *op)
{
    const struct queue *q = op->in_order ? queue_find(&m->queues, op->queue) : NULL;
    const bool searches = q != NULL && (q->old_delay_until_ms > m->now_ms ||
                                        q->earliest_ms[LANE_SCHEDULED] <= m->now_ms);
    const uint32_t reads = searches ? 3 * at_most(q->scheduled, ORDER_SEARCHED) : 0;

    return op->count * (1 + reads / SEARCHED_PER_RECORD);
}

/* Any settle other than an ack or an extend can move the message to its dead-letter queue, with
 * all its keys. */
static uint32_t settle_records(enum settle_kind kind)
{
    return kind == SETTLE_ACK || kind == SETTLE_EXTEND ? 1 : 3;
}

static uint32_t tx_records(const struct op_tx *op)
{
    uint32_t records = 0;

    for (uint32_t i = 0; i < op->count; i++) {
        const struct op_cancel *cancel = op->items[i].cancel;

        if (cancel == NULL) {
            records += op->items[i].send != NULL
                           ? 1
                           : settle_records((enum settle_kind)op->items[i].kind);
        } else if (cancel->has_id) {
            records += cancel->revoke ? LOOKUP_LEASES / SEARCHED_PER_RECORD : 1;
        } else {
            records += MODIFY_KEYED;
        }
    }
    return records;
}

/* The weight of reading the bodies of up to `count` messages in one command, estimated from the
 * queue's average size. */
static uint32_t body_records(const struct queue *q, uint32_t count)
{
    uint64_t average;

    if (q == NULL || queue_messages(q) == 0) {
        return 0;
    }
    average = q->bytes / queue_messages(q);
    if (average > RECEIVE_BYTES) {
        return (uint32_t)(average / BODY_BYTES_PER_RECORD);
    }
    return at_most(average * count, RECEIVE_BYTES) / BODY_BYTES_PER_RECORD;
}

uint32_t machine_search_records(struct machine *m, uint32_t queue, uint32_t max,
                                struct slice filter, const struct op_topic_check *check)
{
    const bool compares =
        check != NULL && (check->checker.data != NULL || check->user.data != NULL);
    const struct queue *q = queue_find_number(&m->queues, queue);
    uint32_t records =
        filter_cost_bytes(filter) / FILTER_BYTES_PER_RECORD + body_records(q, max);

    if (compares && q != NULL) {
        records += at_most(q->ready, CHECKS_SKIPPED) / COMPARED_PER_RECORD;
    }
    return records;
}

static uint32_t receive_records(struct machine *m, const struct op_receive *op)
{
    /* A repeat looks at every message of the first attempt, whatever its own `max` is. */
    uint32_t records =
        op->partial && machine_knows_attempt(m, op) ? LIMIT_BATCH : op->max;

    for (uint32_t i = 0; i < op->queue_count; i++) {
        const struct queue *q = queue_find(&m->queues, op->queues[i]);

        records += q != NULL
                       ? machine_search_records(m, q->number, op->max, op->filter, NULL)
                       : 0;
    }
    return records;
}

static uint32_t check_records(struct machine *m, const struct op_topic_check *op)
{
    const struct queue *q = queue_find_holding(&m->queues, op->topic, QUEUE_PREPARED);

    return op->max +
           (q != NULL ? machine_search_records(m, q->number, op->max, op->filter, op)
                      : 0);
}

static uint32_t decide_records(struct machine *m, const struct op_topic_decide *op)
{
    return routing_records(m, op->topic) +
           body_records(queue_find_holding(&m->queues, op->topic, QUEUE_PREPARED), 1);
}

/* The first request of an undo searches the records of all others. */
static uint32_t recover_records(struct machine *m, const struct op_recover *op)
{
    return RECOVERIES_MAX / SEARCHED_PER_RECORD +
           op->count * (op->route_when_due ? routing_records(m, op->queue) : 1);
}

uint32_t machine_records(struct machine *m, const struct op_request *request)
{
    const uint32_t records = command_records(request);

    switch (request->op) {
    case OP_QUEUE_CREATE:
        return create_records(m, &request->queue_create);
    case OP_SEND:
        return send_records(m, &request->send);
    case OP_RECEIVE:
        return receive_records(m, &request->receive);
    case OP_SETTLE:
        return records * settle_records(request->settle.kind);
    case OP_KICK:
        return request->kick.has_id ? 1 : records;
    case OP_TX:
        return tx_records(&request->tx);
    case OP_PUBLISH:
        return records * routing_records(m, request->publish.topic);
    case OP_TOPIC_SUBSCRIBE:
        if (request->topic_subscribe.history &&
            request->topic_subscribe.copy_from.data == NULL) {
            return LIMIT_FIRE; /* Its first step may read the largest message. */
        }
        return request->topic_subscribe.copy_from.data != NULL ? BACKLOG_MESSAGES
                                                               : records;
    case OP_TOPIC_PREPARE:
        return routing_records(m, request->topic_prepare.topic);
    case OP_TOPIC_DECIDE:
        return decide_records(m, &request->topic_decide);
    case OP_TOPIC_CHECK:
        return check_records(m, &request->topic_check);
    case OP_RECOVER:
        return recover_records(m, &request->recover);
    default:
        return records;
    }
}
