/* prepared.c: transactions on a topic: prepare a message, check back, commit or roll back.
 *
 * A prepared message stands in the topic's QUEUE_PREPARED (holding.h). A check is a receive from
 * that queue whose lease nobody settles. A decision takes the message from any state and leaves a
 * tombstone, which tells a repeat from a conflict. */
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/holding.h"
#include "raftlog/machine/routing/publish.h"
#include "raftlog/machine/session.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/routing/publisher.h"
#include "raftlog/machine/routing/topic_history.h"

int check_topic_prepare(struct machine *m, const struct op_topic_prepare *op,
                        struct op_error *error)
{
    const struct session_number number = {op->session, op->epoch, op->sequence};
    int rc = session_check(m, &number, error);

    return rc != HF_OK || session_knows(m, &number)
               ? rc
               : holding_check(m, op->topic, QUEUE_PREPARED, error);
}

static void prepare(struct machine *m, const struct apply *a,
                    struct op_send_result *result)
{
    const struct op_topic_prepare *op = &a->request->topic_prepare;
    struct op_send_entry e = *op->send;
    struct audience audience;
    struct queue *q;

    /* The first check passes any repeat, also one whose results are forgotten by now. */
    if (holding_check(m, op->topic, QUEUE_PREPARED, &result->error) != HF_OK) {
        return;
    }
    q = holding_open(m, op->topic, QUEUE_PREPARED, a->command->random);
    if (op->history && !topic_history_begin(m, a, op->topic)) {
        result->error = a->reply->error;
        return;
    }
    if (q != NULL && publish_audience(m, op->topic, &audience)) {
        e.delay = op->check_after;
        e.publisher = op->user;
        e.checker = op->checker;
        publish_hold(m, q, &audience, &e, result);
    }
}

void apply_topic_prepare(struct machine *m, const struct apply *a)
{
    const struct op_topic_prepare *op = &a->request->topic_prepare;
    const struct session_number number = {op->session, op->epoch, op->sequence};
    struct op_send_result result = {0};
    struct op_send_reply sent = {.results = &result, .count = 1};
    struct session_results known = {.count = 0};
    struct session session;

    if (check_topic_prepare(m, op, &a->reply->error) != HF_OK ||
        (op->session.data != NULL &&
         session_begin(m, &number, SESSION_PREPARE, &session, &known,
                       &a->reply->error) != HF_OK)) {
        return;
    }
    if (known.items.data != NULL) {
        session_read_sent(m, &known, &sent);
    } else {
        prepare(m, a, &result);
        if (op->session.data != NULL) {
            session_keep_sent(m, &session, op->sequence, SESSION_PREPARE, &sent);
        }
    }
    if (store_status(m->store) == HF_OK) {
        a->reply->error = sent.results->error;
        a->reply->topic_prepare.id = sent.results->id;
        a->reply->topic_prepare.duplicate = sent.results->duplicate;
        m->chain = machine_mix(m->chain, sent.results->id.low);
    }
}

/* ---- checks ---- */

int check_topic_check(struct machine *m, const struct op_topic_check *op,
                      struct op_error *error)
{
    int rc = holding_check(m, op->topic, QUEUE_PREPARED, error);

    return rc == HF_OK ? filter_check(&m->arena, op->filter, error) : rc;
}

void apply_topic_check(struct machine *m, const struct apply *a)
{
    const struct op_topic_check *op = &a->request->topic_check;
    struct queue *q;

    if (check_topic_check(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    q = holding_open(m, op->topic, QUEUE_PREPARED, a->command->random);
    if (q != NULL) {
        receive_checks(m, a, q, publisher_limit(m, op->topic, op->user));
    }
}

/* ---- decisions ---- */

int check_topic_decide(struct machine *m, const struct op_topic_decide *op,
                       struct op_error *error)
{
    struct topic topic;

    return topic_find(m, op->topic, &topic) ? HF_OK : topic_refuse(m, op->topic, error);
}

/* Kept in the tombstone, which is filed under the lower half of the id alone: the id of another
 * topic, or one that was never given out, must not pass for a repeat. */
static uint32_t mark_of(const struct queue *q, struct message_id id)
{
    return (uint32_t)machine_mix(machine_mix(0, q->number), id.high);
}

/* The message is not held. `q` may be NULL. */
static void answer_gone(struct machine *m, const struct queue *q,
                        const struct op_topic_decide *op, struct op_reply *reply)
{
    uint32_t mark;
    enum gone_reason gone = gone_find(m, op->id.low, &mark);

    if (q == NULL || (gone != GONE_ROUTED && gone != GONE_ROLLED_BACK) ||
        mark != mark_of(q, op->id)) {
        (void)refuse(
            &m->arena, &reply->error, HF_E_MESSAGE_NOT_FOUND, "id",
            "the topic has no prepared message with this id: the id is wrong, or "
            "the message was decided more than five minutes ago");
    } else if ((gone == GONE_ROUTED) == (op->kind == DECISION_COMMIT)) {
        reply->topic_decide.already = true;
    } else {
        reply->error.gone = gone;
        (void)refuse(&m->arena, &reply->error, HF_E_ALREADY_DECIDED, "id", "%s",
                     gone == GONE_ROUTED
                         ? "the message was committed: the subscribers have it"
                         : "the message was rolled back: no subscriber gets it");
    }
}

/* Load the subscribers for a commit. Returns false if there is none, if one is frozen or its budget
 * is overdrawn, or if the store has failed. */
static bool may_commit(struct machine *m, struct slice topic, struct audience *audience,
                       struct op_error *error)
{
    const struct queue *frozen;
    struct queue *overdrawn;

    if (!publish_audience(m, topic, audience) ||
        publish_check_audience(m, audience, error) != HF_OK) {
        return false;
    }
    frozen = publish_frozen_subscriber(audience);
    if (frozen != NULL) {
        return frozen_refuse_queue(m, frozen, &m->arena, error) == HF_OK;
    }
    overdrawn = publish_overdrawn_subscriber(m, audience);
    return overdrawn == NULL ||
           budget_check_message(m, overdrawn, CHARGE_MESSAGE_BYTES, error) == HF_OK;
}

static uint32_t commit(struct machine *m, struct queue *q,
                       const struct op_topic_decide *op,
                       const struct audience *audience, const struct slot *slot)
{
    struct topic topic;
    uint32_t cost = 0;
    uint32_t queues;

    if (!topic_find(m, op->topic, &topic)) {
        return 0; /* the store has failed */
    }
    queues = publish_held(m, q, audience, &topic, op->id.low, slot, &cost);
    topic_store(m, op->topic, &topic);
    return queues;
}

void apply_topic_decide(struct machine *m, const struct apply *a)
{
    const struct op_topic_decide *op = &a->request->topic_decide;
    struct queue *q = queue_find_holding(&m->queues, op->topic, QUEUE_PREPARED);
    struct op_error missing = {0};
    struct audience audience;
    struct lookup found;

    if (check_topic_decide(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    if (q == NULL || op->id.high == 0 ||
        lookup_message(m, q, op->id, &m->arena, &found, &missing) != HF_OK) {
        answer_gone(m, q, op, a->reply);
        return;
    }
    if (!found.exact) {
        store_fail(m->store, HF_E_CORRUPT); /* every check has a `moved` record */
        return;
    }
    if (!publisher_admits(m, publisher_limit(m, op->topic, op->user), op->id.low)) {
        (void)publisher_refuse(m, &a->reply->error);
        return;
    }
    if (op->kind == DECISION_COMMIT &&
        !may_commit(m, op->topic, &audience, &a->reply->error)) {
        return;
    }
    place_drop(m, q, found.place.state);
    if (op->kind == DECISION_COMMIT) {
        gone_put_marked(m, op->id.low, GONE_ROUTED, mark_of(q, op->id));
        a->reply->topic_decide.queues = commit(m, q, op, &audience, &found.slot);
    } else {
        gone_put_marked(m, op->id.low, GONE_ROLLED_BACK, mark_of(q, op->id));
        (void)place_forget(m, q, op->id.low, &found.slot);
    }
    m->chain = machine_mix(m->chain, op->id.low ^ ((uint64_t)op->kind << 56));
}
