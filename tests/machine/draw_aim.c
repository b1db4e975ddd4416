/* draw_aim.c: requests that aim at the combinations of model_reach.h.
 *
 * Chance seldom picks a message with many fields in a rare state. So some requests look for an action
 * that has not met the fields of some message in this episode, and apply it to that message. Other
 * requests only prepare such an action, by moving a message towards the state that it needs. */
#include "proto/check.h"
#include "raftlog/command.h"
#include "raftlog/level.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

#define MISSES_MAX    3U
#define LONG_RETRY_MS 50000

enum among { LIVE, ACKED, TIMERS, PREPARED, RULES };

/* A message of the model. Only the pointer for its kind is set. */
struct target {
    const struct model_message *msg; /* also of an acked one */
    const struct model_held *held;
    const struct model_recur *rule;
    int topic;
    int64_t acked_ms;
    struct model_config *config; /* gets the attributes that a QUEUE_SET asks for */
};

struct goal {
    unsigned command;
    enum act act;
    /* Make the request. Returns false if there is none for this message. */
    bool (*aim)(struct episode *e, const struct goal *goal, const struct target *t,
                struct op_request *q);
    enum among among;
    /* Unless it is 0, the request only prepares the action, which needs this state. */
    enum message_state later;
};

static void *allocate(struct episode *e, size_t bytes)
{
    void *memory = arena_get(&e->rig.arena, bytes);

    CHECK(memory != NULL);
    return memory;
}

static struct slice queue_of(const struct episode *e, const struct model_message *msg)
{
    return slice_text(e->model.queues[msg->queue].name);
}

static const struct receipt_seen *last_receipt(struct episode *e,
                                               const struct model_message *msg)
{
    for (uint64_t age = 0; msg->was_held && age < RECEIPTS && age < e->receipt_count;
         age++) {
        const struct receipt_seen *r =
            &e->receipts[(e->receipt_count - 1 - age) % RECEIPTS];

        if (model_receipt_id(r->bytes) == msg->id) {
            return r;
        }
    }
    return NULL;
}

static bool aim_settle(struct episode *e, const struct goal *goal,
                       const struct target *t, struct op_request *q)
{
    const struct model_message *msg = t->msg;
    const struct receipt_seen *r = last_receipt(e, msg);
    const bool has_moved = goal->act == ACT_SETTLE_DEAD_LETTER;
    const enum settle_kind kind = (enum settle_kind)(
        SETTLE_ACK + (has_moved ? below(e, 2) : goal->act - ACT_ACK));
    struct op_settle_entry *entry;

    if (r == NULL || (r->queue != msg->queue) != has_moved ||
        (has_moved ? !msg->letters[0].used_up
                   : msg->state != MESSAGE_LEASED && !msg->lapsed)) {
        return false;
    }
    entry = allocate(e, sizeof *entry);
    entry->receipt = slice_of(r->bytes, RECEIPT_BYTES);
    if (kind == SETTLE_EXTEND || (kind == SETTLE_FAIL && one_in(e, 2))) {
        entry->delay = (struct optional_ms){true, (int64_t)below(e, 8000)};
    }
    q->settle = (struct op_settle){.queue = slice_text(e->model.queues[r->queue].name),
                                   .kind = kind,
                                   .entries = entry,
                                   .count = 1,
                                   .any_delivery = has_moved};
    if (goal->command == OP_TX) {
        struct op_tx_item *item = allocate(e, sizeof *item);

        *item = (struct op_tx_item){
            .queue = q->settle.queue, .kind = (enum tx_kind)kind, .settle = entry};
        q->tx = (struct op_tx){.items = item, .count = 1};
    }
    return true;
}

static bool aim_heartbeat(struct episode *e, const struct goal *goal,
                          const struct target *t, struct op_request *q)
{
    const struct model_message *msg = t->msg;

    (void)goal;
    for (uint32_t i = 0; msg->lapsed && i < e->model.lent_count; i++) {
        const struct model_lent *lent = &e->model.lent[i];

        if (lent->id == msg->id && lent->epoch == msg->epoch && !lent->told) {
            uint8_t *id = allocate(e, 16);

            model_consumer_id(lent->session, id);
            q->heartbeat = (struct op_heartbeat){.session = slice_of(id, 16)};
            return true;
        }
    }
    return false;
}

static bool aim_modify(struct episode *e, const struct goal *goal,
                       const struct target *t, struct op_request *q)
{
    const struct model_message *msg = t->msg;
    struct op_modify *op = &q->modify;

    *op = (struct op_modify){
        .queue = queue_of(e, msg),
        .kind = (enum modify_kind)(MODIFY_CANCEL + goal->act - ACT_CANCEL),
        .has_id = true,
        .id.low = msg->id};
    op->include_ready = op->revoke = op->kind == MODIFY_CANCEL;
    if (op->kind == MODIFY_RESCHEDULE) {
        op->delay = (struct optional_ms){true, (int64_t)below(e, 20000)};
    } else if (op->kind == MODIFY_SET_PRIORITY) {
        op->priority = 1 + (uint32_t)below(e, LIMIT_PRIORITY);
    } else if (op->kind == MODIFY_TAKE) {
        op->lease = (struct optional_ms){true, (int64_t)below(e, 20000)};
    }
    return true;
}

static bool aim_tx_cancel(struct episode *e, const struct goal *goal,
                          const struct target *t, struct op_request *q)
{
    const struct model_message *msg = t->msg;
    struct op_tx_item *item = allocate(e, sizeof *item);

    (void)goal;
    *item = (struct op_tx_item){.queue = queue_of(e, msg),
                                .kind = TX_CANCEL,
                                .cancel = allocate(e, sizeof *item->cancel)};
    item->cancel->has_id = item->cancel->include_ready = item->cancel->revoke = true;
    item->cancel->id.low = msg->id;
    q->tx = (struct op_tx){.items = item, .count = 1};
    return true;
}

static bool aim_by_id(struct episode *e, const struct goal *goal,
                      const struct target *t, struct op_request *q)
{
    const struct model_message *msg = t->msg;
    const struct slice queue = queue_of(e, msg);

    if (goal->command == OP_KICK) {
        q->kick = (struct op_kick){.queue = queue, .has_id = true, .id.low = msg->id};
    } else {
        q->reclaim =
            (struct op_reclaim){.queue = queue, .has_id = true, .id.low = msg->id};
    }
    return true;
}

static struct op_failed_entry *name_message(struct episode *e,
                                            const struct model_message *msg)
{
    struct op_failed_entry *entry = allocate(e, sizeof *entry);

    *entry = (struct op_failed_entry){true, {0, msg->id}};
    return entry;
}

static bool aim_dead(struct episode *e, const struct goal *goal, const struct target *t,
                     struct op_request *q)
{
    const struct model_message *msg = t->msg;
    const bool has_moved =
        msg->letters[0].queue != 0 && (msg->state != MESSAGE_PARKED || one_in(e, 2));
    const struct slice queue =
        has_moved ? slice_text(msg->letters[0].queue_name) : queue_of(e, msg);

    /* Most ready dead letters are left for the other goals. */
    if ((!has_moved && msg->state != MESSAGE_PARKED) ||
        (msg->state == MESSAGE_READY && !one_in(e, 8))) {
        return false;
    }
    if (goal->command == OP_FAILED_RETRY) {
        q->failed_retry = (struct op_failed_retry){
            .queue = queue, .entries = name_message(e, msg), .count = 1};
    } else {
        q->failed_delete = (struct op_failed_delete){
            .queue = queue, .entries = name_message(e, msg), .count = 1};
    }
    return true;
}

static bool aim_retrying(struct episode *e, const struct goal *goal,
                         const struct target *t, struct op_request *q)
{
    const struct model_message *msg = t->msg;
    const enum model_standing standing = model_standing(&e->model, msg);

    if (standing != MODEL_RETRYING &&
        (standing != MODEL_DUE_FOR_RETRY ||
         (goal->act != ACT_PARK && e->model.level < 11))) {
        return false;
    }
    q->retrying_change = (struct op_retrying_change){
        .queue = queue_of(e, msg),
        .entries = name_message(e, msg),
        .count = 1,
        .include_ready = msg->state == MESSAGE_READY && e->model.level < 11,
        .kind = goal->act == ACT_PARK       ? RETRYING_PARK
                : goal->act == ACT_FIRE_NOW ? RETRYING_RETRY
                                            : RETRYING_DELETE};
    return true;
}

static bool aim_attempt(struct episode *e, const struct goal *goal,
                        const struct target *t, struct op_request *q)
{
    const struct model_message *msg = t->msg;

    for (const struct model_attempt *a = e->model.attempts;
         a < e->model.attempts + e->model.attempt_count; a++) {
        if (a->entries[0].id == msg->id && a->entries[0].epoch == msg->epoch) {
            struct slice *queue = allocate(e, sizeof *queue);
            uint8_t *id = allocate(e, 16);

            *queue = queue_of(e, msg);
            model_attempt_id(a->id, id);
            if (goal->command == OP_RECEIVE) {
                q->receive = (struct op_receive){.queues = queue,
                                                 .queue_count = 1,
                                                 .max = a->count,
                                                 .attempt = slice_of(id, 16)};
            } else {
                q->receive_cancel = (struct op_receive_cancel){
                    .queue = *queue, .attempt = slice_of(id, 16)};
            }
            return true;
        }
    }
    return false;
}

static bool aim_replace(struct episode *e, const struct goal *goal,
                        const struct target *t, struct op_request *q)
{
    struct op_send_entry *entry = allocate(e, sizeof *entry);

    (void)goal;
    *entry = (struct op_send_entry){.body = slice_text("r"),
                                    .dedup_id = t->msg->sent->dedup_id,
                                    .group = t->msg->sent->group};
    q->send =
        (struct op_send){.queue = queue_of(e, t->msg), .entries = entry, .count = 1};
    return entry->dedup_id.data != NULL &&
           model_standing(&e->model, t->msg) != MODEL_DEAD &&
           e->model.queues[t->msg->queue].config.dedup_mode == 2 /* replace */;
}

static bool aim_replay(struct episode *e, const struct goal *goal,
                       const struct target *t, struct op_request *q)
{
    q->replay.queue = queue_of(e, t->msg);
    if (goal->act == ACT_REPLAY_ONE) {
        q->replay.has_id = true;
        q->replay.id.low = t->msg->id;
    } else {
        q->replay.from = (struct optional_ms){true, t->acked_ms};
    }
    return !model_is_full(&e->model, t->msg->queue, t->msg->bytes);
}

static bool aim_purge_group(struct episode *e, const struct goal *goal,
                            const struct target *t, struct op_request *q)
{
    (void)goal;
    q->queue_purge_group.queue = queue_of(e, t->msg);
    q->queue_purge_group.group = slice_text(model_groups[t->msg->group]);
    return model_is_ordered(t->msg) && one_in(e, 8);
}

/* These remove many other messages too, so they are rare. */
static bool aim_purge(struct episode *e, const struct goal *goal,
                      const struct target *t, struct op_request *q)
{
    const enum message_state state =
        goal->among == ACKED ? MESSAGE_ACKED : t->msg->state;

    if (goal->command == OP_QUEUE_DELETE) {
        q->queue_delete =
            (struct op_queue_delete){.queue = queue_of(e, t->msg), .force = true};
    } else {
        q->queue_purge.queue = queue_of(e, t->msg);
        q->queue_purge.states = goal->act == ACT_PURGE_SOME ? 1U << state : 0;
    }
    return state != MESSAGE_READY && t->msg->sent->bundle.data != NULL &&
           one_in(e, goal->act == ACT_PURGE_SOME ? 30 : 100);
}

static bool aim_move(struct episode *e, const struct goal *goal, const struct target *t,
                     struct op_request *q)
{
    const struct model *m = &e->model;

    (void)goal;
    q->redrive_start.queue = queue_of(e, t->msg);
    q->redrive_start.target = draw_queue_name(e);
    q->redrive_start.whole = true;
    return (m->redrive_count == 0 || m->redrives[m->redrive_count - 1].ended_ms != 0) &&
           one_in(e, 8);
}

static bool aim_cancel_bundle(struct episode *e, const struct goal *goal,
                              const struct target *t, struct op_request *q)
{
    struct op_message shown = {0};

    (void)goal;
    model_bundle_describe(&e->model, t->msg, &shown);
    q->bundle_cancel = (struct op_bundle_cancel){shown.bundle_queue, shown.bundle};
    return shown.bundle.data != NULL && one_in(e, 8);
}

static bool aim_run(struct episode *e, const struct goal *goal, const struct target *t,
                    struct op_request *q)
{
    static const char *const keys[MODEL_KEYS] = {"k0", "k1", "k2", "k3", "k4", "k5"};

    (void)goal;
    q->recur_run =
        (struct op_recur_run){slice_text(e->model.queues[t->rule->queue].name),
                              slice_text(keys[t->rule->key])};
    return one_in(e, 4);
}

/* ---- messages that a topic holds ---- */

static bool aim_held(struct episode *e, const struct goal *goal, const struct target *t,
                     struct op_request *q)
{
    const struct slice topic = slice_text(model_topic_names[t->topic]);
    const struct message_id id = model_id(t->held->sent_ms, t->held->id);

    if (goal->command == OP_TOPIC_DELETE) {
        q->topic_delete = (struct op_topic_delete){.topic = topic, .force = true};
        if (t->held->state == MESSAGE_READY || goal->among == TIMERS) {
            return one_in(e, 50); /* Chance reaches these. */
        }
        return one_in(e, t->held->state == MESSAGE_PARKED ? 2 : 6);
    }
    if (goal->command == OP_TOPIC_DECIDE) {
        q->topic_decide = (struct op_topic_decide){
            .topic = topic,
            .has_id = true,
            .id = id,
            .kind = goal->act == ACT_ROUTE ? DECISION_COMMIT : DECISION_ROLLBACK};
        return t->held->state == MESSAGE_PARKED || one_in(e, 4);
    }
    q->topic_modify =
        (struct op_topic_modify){.topic = topic,
                                 .has_id = true,
                                 .id = id,
                                 .kind = goal->act == ACT_ROUTE    ? MODIFY_FIRE_NOW
                                         : goal->act == ACT_CANCEL ? MODIFY_CANCEL
                                                                   : MODIFY_RESCHEDULE,
                                 .delay = {goal->act == ACT_RESCHEDULE,
                                           goal->act == ACT_RESCHEDULE ? 20000 : 0}};
    return true;
}

/* ---- preparations ---- */

/* Begin a QUEUE_SET of the message's queue. */
static struct model_config *configure(const struct episode *e, const struct target *t,
                                      struct op_request *q)
{
    *q = (struct op_request){.op = OP_QUEUE_SET,
                             .queue_set = {.queue = queue_of(e, t->msg)}};
    *t->config = e->model.queues[t->msg->queue].config;
    t->config->temporary = 0;
    return t->config;
}

static bool prepare_check(struct episode *e, const struct goal *goal,
                          const struct target *t, struct op_request *q)
{
    const struct slice topic = slice_text(model_topic_names[t->topic]);

    if (goal->later == MESSAGE_PARKED && e->model.topics[t->topic].check_max != 1) {
        q->op = OP_TOPIC_SET;
        q->topic_set = (struct op_topic_set){
            .topic = topic, .check_max = 1, .check_interval_ms = 1000};
        return one_in(e, 4);
    }
    q->op = OP_TOPIC_CHECK;
    q->topic_check = (struct op_topic_check){.topic = topic, .max = 4};
    return t->held->state == MESSAGE_READY;
}

/* In a queue with `lease_backoff`, the message waits for a retry when this short lease has ended. */
static bool prepare_lapse(struct episode *e, const struct goal *goal,
                          const struct target *t, struct op_request *q)
{
    struct slice *queue = allocate(e, sizeof *queue);
    uint8_t *session = allocate(e, 16);
    const struct model_config *c = &e->model.queues[t->msg->queue].config;

    (void)goal;
    if (!c->lease_backoff) {
        configure(e, t, q)->lease_backoff = true;
        q->queue_set.attributes = rig_attribute_bool(&e->rig, "lease_backoff", true);
        return one_in(e, 30);
    }
    if (c->retry_initial < LONG_RETRY_MS) {
        configure(e, t, q)->retry_initial = LONG_RETRY_MS;
        q->queue_set.attributes =
            rig_attribute(&e->rig, "retry_initial", LONG_RETRY_MS);
        return one_in(e, 4);
    }
    *queue = queue_of(e, t->msg);
    model_consumer_id((int)below(e, MODEL_CONSUMERS), session);
    q->op = OP_RECEIVE;
    q->receive = (struct op_receive){.queues = queue,
                                     .queue_count = 1,
                                     .max = 8,
                                     .lease = {true, (int64_t)below(e, 3000)},
                                     .session = slice_of(session, 16),
                                     .independent = one_in(e, 2)};
    return t->msg->state == MESSAGE_READY &&
           model_retries[t->msg->retry_policy].initial < 0;
}

/* Take the message, or end its lease in this way. */
static bool prepare_settle(struct episode *e, const struct target *t, enum act act,
                           int64_t delay_ms, struct op_request *q)
{
    if (t->msg->state == MESSAGE_READY) {
        q->op = OP_MODIFY;
        return aim_modify(e, &(struct goal){.act = ACT_TAKE}, t, q);
    }
    q->op = OP_SETTLE;
    if (t->msg->state != MESSAGE_LEASED ||
        !aim_settle(e, &(struct goal){.command = OP_SETTLE, .act = act}, t, q)) {
        return false;
    }
    q->settle.entries->delay = (struct optional_ms){delay_ms != 0, delay_ms};
    return true;
}

static bool prepare_dead_retry(struct episode *e, const struct goal *goal,
                               const struct target *t, struct op_request *q)
{
    (void)goal;
    if (t->msg->is_dead_letter) {
        return prepare_settle(e, t, ACT_RELEASE, 60000, q);
    }
    if (model_dead_letter_queue(&e->model, t->msg->queue) < 0) {
        const struct slice name = draw_queue_name(e);
        struct model_config *c = configure(e, t, q);

        memset(c->dead_letter, 0, sizeof c->dead_letter);
        memcpy(c->dead_letter, name.data, name.len);
        q->queue_set.attributes =
            rig_attribute_text(&e->rig, "dead_letter", c->dead_letter);
        return one_in(e, 50);
    }
    return (t->msg->state == MESSAGE_LEASED || one_in(e, 4)) &&
           prepare_settle(e, t, ACT_REJECT, 0, q);
}

/* The message waits for a retry until long after its ttl. */
static bool prepare_expiry(struct episode *e, const struct goal *goal,
                           const struct target *t, struct op_request *q)
{
    (void)goal;
    return t->msg->expires_ms != 0 && t->msg->expires_ms < e->model.now_ms + 60000 &&
           prepare_settle(e, t, ACT_RELEASE, 36000000, q);
}

/* The message is rejected while its dead-letter queue is frozen, which ends soon. */
static bool prepare_stranding(struct episode *e, const struct goal *goal,
                              const struct target *t, struct op_request *q)
{
    const struct slice name =
        slice_text(e->model.queues[t->msg->queue].config.dead_letter);

    (void)goal;
    if (name.len > 0 && model_dead_letter_queue(&e->model, t->msg->queue) >= 0) {
        *q = (struct op_request){.op = OP_FREEZE, .freeze = {.queue = name}};
        return one_in(e, 40);
    }
    return name.len > 0 && prepare_settle(e, t, ACT_REJECT, 0, q);
}

static bool prepare_parked_part(struct episode *e, const struct goal *goal,
                                const struct target *t, struct op_request *q)
{
    (void)goal;
    return t->msg->bundle != 0 && (t->msg->state == MESSAGE_LEASED || one_in(e, 8)) &&
           prepare_settle(e, t, ACT_PARK, 0, q);
}

/* The message fails and is set aside, in a queue in which a duplicate replaces it. */
static bool prepare_set_aside(struct episode *e, const struct goal *goal,
                              const struct target *t, struct op_request *q)
{
    (void)goal;
    if (e->model.level < 11 || t->msg->sent->dedup_id.data == NULL || t->msg->moved ||
        e->model.queues[t->msg->queue].config.dedup_mode != 2 /* replace */) {
        return false;
    }
    q->op = OP_RETRYING_CHANGE;
    return aim_retrying(e, &(struct goal){.act = ACT_PARK}, t, q) ||
           prepare_settle(e, t, ACT_FAIL, 60000, q);
}

static bool prepare_acked(struct episode *e, const struct goal *goal,
                          const struct target *t, struct op_request *q)
{
    (void)goal;
    return e->model.queues[t->msg->queue].config.retain_acked != 0 &&
           prepare_settle(e, t, ACT_ACK, 0, q);
}

/* ---- choosing ---- */

static const struct goal goals[] = {
    {OP_SEND, ACT_REPLACE, aim_replace, LIVE, 0},
    {OP_SEND, ACT_REPLACE, prepare_set_aside, LIVE, MESSAGE_PARKED},
    {OP_RECEIVE, ACT_DELIVER_AGAIN, aim_attempt, LIVE, 0},
    {OP_RECEIVE_CANCEL, ACT_GIVE_BACK, aim_attempt, LIVE, 0},
    {OP_SETTLE, ACT_ACK, aim_settle, LIVE, 0},
    {OP_SETTLE, ACT_EXTEND, aim_settle, LIVE, 0},
    {OP_SETTLE, ACT_FAIL, aim_settle, LIVE, 0},
    {OP_SETTLE, ACT_REJECT, aim_settle, LIVE, 0},
    {OP_SETTLE, ACT_PARK, aim_settle, LIVE, 0},
    {OP_SETTLE, ACT_SETTLE_DEAD_LETTER, aim_settle, LIVE, 0},
    {OP_HEARTBEAT, ACT_EXTEND, aim_heartbeat, LIVE, 0},
    {OP_HEARTBEAT, ACT_EXTEND, prepare_lapse, LIVE, MESSAGE_SCHEDULED},
    {OP_SETTLE, ACT_EXTEND, prepare_lapse, LIVE, MESSAGE_SCHEDULED},
    {OP_TX, ACT_ACK, aim_settle, LIVE, 0},
    {OP_TX, ACT_EXTEND, aim_settle, LIVE, 0},
    {OP_TX, ACT_EXTEND, prepare_lapse, LIVE, MESSAGE_SCHEDULED},
    {OP_TX, ACT_RELEASE, aim_settle, LIVE, 0},
    {OP_TX, ACT_FAIL, aim_settle, LIVE, 0},
    {OP_TX, ACT_REJECT, aim_settle, LIVE, 0},
    {OP_TX, ACT_PARK, aim_settle, LIVE, 0},
    {OP_TX, ACT_CANCEL, aim_tx_cancel, LIVE, 0},
    {OP_MODIFY, ACT_CANCEL, aim_modify, LIVE, 0},
    {OP_MODIFY, ACT_RESCHEDULE, aim_modify, LIVE, 0},
    {OP_MODIFY, ACT_FIRE_NOW, aim_modify, LIVE, 0},
    {OP_MODIFY, ACT_SET_PRIORITY, aim_modify, LIVE, 0},
    {OP_MODIFY, ACT_TAKE, aim_modify, LIVE, 0},
    {OP_KICK, ACT_RETRY, aim_by_id, LIVE, 0},
    {OP_RECLAIM, ACT_RELEASE, aim_by_id, LIVE, 0},
    {OP_FAILED_RETRY, ACT_RETRY, aim_dead, LIVE, 0},
    {OP_FAILED_DELETE, ACT_DELETE, aim_dead, LIVE, 0},
    {OP_FAILED_DELETE, ACT_DELETE, prepare_dead_retry, LIVE, MESSAGE_SCHEDULED},
    {OP_RETRYING_CHANGE, ACT_FIRE_NOW, aim_retrying, LIVE, 0},
    {OP_RETRYING_CHANGE, ACT_PARK, aim_retrying, LIVE, 0},
    {OP_RETRYING_CHANGE, ACT_CANCEL, aim_retrying, LIVE, 0},
    {OP_FAILED_RETRY, ACT_RETRY, prepare_dead_retry, LIVE, MESSAGE_SCHEDULED},
    {OP_QUEUE_PURGE, ACT_DELETE, aim_purge, LIVE, 0},
    {OP_QUEUE_PURGE, ACT_PURGE_SOME, aim_purge, LIVE, 0},
    {OP_QUEUE_PURGE, ACT_DELETE, aim_purge, ACKED, 0},
    {OP_QUEUE_PURGE, ACT_PURGE_SOME, aim_purge, ACKED, 0},
    {OP_QUEUE_DELETE, ACT_DELETE, aim_purge, LIVE, 0},
    {OP_QUEUE_PURGE_GROUP, ACT_DELETE, aim_purge_group, LIVE, 0},
    {OP_REDRIVE_START, ACT_MOVE, aim_move, LIVE, 0},
    {OP_BUNDLE_CANCEL, ACT_CANCEL_PART, aim_cancel_bundle, LIVE, 0},
    {OP_BUNDLE_CANCEL, ACT_CANCEL_PART, prepare_parked_part, LIVE, MESSAGE_PARKED},
    {OP_REPLAY, ACT_REPLAY_ONE, aim_replay, ACKED, 0},
    {OP_REPLAY, ACT_REPLAY_RANGE, aim_replay, ACKED, 0},
    {OP_REPLAY, ACT_REPLAY_ONE, prepare_acked, LIVE, MESSAGE_ACKED},
    {OP_RECUR_RUN, ACT_STORE, aim_run, RULES, 0},
    {OP_TOPIC_MODIFY, ACT_CANCEL, aim_held, TIMERS, 0},
    {OP_TOPIC_MODIFY, ACT_RESCHEDULE, aim_held, TIMERS, 0},
    {OP_TOPIC_MODIFY, ACT_ROUTE, aim_held, TIMERS, 0},
    {OP_TOPIC_DELETE, ACT_DELETE, aim_held, TIMERS, 0},
    {OP_TOPIC_DELETE, ACT_DROP_HELD, aim_held, PREPARED, 0},
    {OP_TOPIC_DECIDE, ACT_ROUTE, aim_held, PREPARED, 0},
    {OP_TOPIC_DECIDE, ACT_ROLL_BACK, aim_held, PREPARED, 0},
    {OP_TOPIC_DECIDE, ACT_ROUTE, prepare_check, PREPARED, MESSAGE_LEASED},
    {OP_TOPIC_DECIDE, ACT_ROLL_BACK, prepare_check, PREPARED, MESSAGE_PARKED},
    {OP_TOPIC_DELETE, ACT_DROP_HELD, prepare_check, PREPARED, MESSAGE_PARKED},
    {COMMAND_FIRE, ACT_EXPIRE, prepare_expiry, LIVE, MESSAGE_SCHEDULED},
    {COMMAND_FIRE, ACT_UNSTRAND, prepare_stranding, LIVE, MESSAGE_PARKED},
};

#define GOALS (sizeof goals / sizeof goals[0])

/* The best request for one goal so far. */
struct choice {
    const struct goal *goal;
    uint64_t unmet[REACH_STATES];
    int gain;
    const struct model_message *msg;
    struct op_request *q;
    struct model_config *config;
};

static void consider(struct episode *e, struct choice *c, struct target t,
                     enum message_state state, const struct op_send_entry *sent)
{
    const uint64_t unmet = c->unmet[c->goal->later != 0 ? c->goal->later : state];
    const int gain =
        unmet != 0 ? __builtin_popcountll(unmet & model_reach_fields(sent)) : 0;

    /* A request that fails would otherwise be drawn until its message has gone. */
    if (gain > c->gain && !(t.msg != NULL && t.msg->misses >= MISSES_MAX)) {
        struct op_request aimed = {.op = (enum op_code)c->goal->command};
        struct model_config config = {0};

        t.config = &config;
        if (c->goal->aim(e, c->goal, &t, &aimed)) {
            c->gain = gain;
            c->msg = t.msg;
            *c->q = aimed;
            *c->config = config;
        }
    }
}

static void consider_held(struct episode *e, struct choice *c, int topic)
{
    const struct model *m = &e->model;
    const uint32_t holder = m->topics[topic].holder[c->goal->among == PREPARED];

    for (const struct model_held *h = m->held; h < m->held + m->held_count; h++) {
        if (h->queue == holder && h->state != MESSAGE_DELETED &&
            !m->topics[topic].frozen) {
            consider(e, c, (struct target){.held = h, .topic = topic}, h->state,
                     &h->entry);
        }
    }
}

static void consider_all(struct episode *e, struct choice *c)
{
    const struct model *m = &e->model;
    const enum among among = c->goal->among;

    for (uint32_t i = 0; among == LIVE && i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        if (!m->queues[msg->queue].frozen) {
            consider(e, c, (struct target){.msg = msg}, msg->state, msg->sent);
        }
    }
    for (uint32_t i = 0; among == ACKED && i < m->acked_count; i++) {
        const struct model_acked *a = &m->acked[i];

        consider(e, c, (struct target){.msg = &a->message, .acked_ms = a->acked_ms},
                 MESSAGE_ACKED, a->message.sent);
    }
    for (uint32_t i = 0; among == RULES && i < m->recur_count; i++) {
        const struct model_recur *r = &m->recurs[i];

        consider(e, c, (struct target){.rule = r},
                 m->queues[r->queue].config.delay != 0 ? MESSAGE_SCHEDULED
                                                       : MESSAGE_READY,
                 r->template);
    }
    for (int i = 0; (among == TIMERS || among == PREPARED) && i < MODEL_TOPICS; i++) {
        consider_held(e, c, i);
    }
}

static bool try_goal(struct episode *e, const struct goal *goal, struct op_request *q,
                     struct model_config *config)
{
    struct choice c = {.goal = goal, .q = q, .config = config};
    struct model_message *msg;

    for (uint32_t state = MESSAGE_READY; state < REACH_STATES; state++) {
        c.unmet[state] = model_reach_unmet(&e->model, goal->command, goal->act,
                                           (enum message_state)state);
    }
    consider_all(e, &c);
    msg = c.msg != NULL ? model_find(&e->model, c.msg->id) : NULL;
    if (msg != NULL) {
        msg->misses++;
    }
    return c.gain > 0;
}

bool draw_aimed(struct episode *e, struct op_request *q, struct model_config *config)
{
    if (e->model.level < LEVEL_SERVED) {
        return false;
    }
    /* A preparation takes several requests, before others undo it. */
    if (e->preparing != 0 && !one_in(e, 4) &&
        try_goal(e, &goals[e->preparing - 1], q, config)) {
        return true;
    }
    e->preparing = 0;
    if (!one_in(e, 4)) {
        return false;
    }
    for (uint64_t i = 0; i < GOALS; i++) {
        const struct goal *goal = &goals[below(e, GOALS)];

        /* A preparation may never succeed, so it must not take all requests. */
        if ((goal->later == 0 || one_in(e, 12)) && try_goal(e, goal, q, config)) {
            e->preparing = goal->later != 0 ? 1 + (uint32_t)(goal - goals) : 0;
            return true;
        }
    }
    return false;
}
