/* model_frozen.c: see model_frozen.h. */
#include "tests/machine/model_frozen.h"

#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

const char *const model_features[MODEL_FEATURES] = {
    "timers",    "deferred-work", "tombstones", "attempts", "producer-sessions",
    "recurring", "redrive",       "sweep",      "RECEIVE",  "consumer-sessions",
    "TX"};

/* Queues, topics and features are numbered in one row. */
#define FIRST_TOPIC   MODEL_QUEUES
#define FIRST_FEATURE (FIRST_TOPIC + MODEL_TOPICS)
#define SUBJECTS      (FIRST_FEATURE + MODEL_FEATURES)

static bool *flag_of(struct model *m, int subject)
{
    if (subject < FIRST_TOPIC) {
        return &m->queues[subject].frozen;
    }
    return subject < FIRST_FEATURE ? &m->topics[subject - FIRST_TOPIC].frozen
                                   : &m->frozen_features[subject - FIRST_FEATURE];
}

static struct op_thaw names_of(const struct model *m, int subject)
{
    if (subject < FIRST_TOPIC) {
        return (struct op_thaw){.queue = slice_text(m->queues[subject].name)};
    }
    if (subject < FIRST_FEATURE) {
        return (struct op_thaw){
            .topic = slice_text(model_topic_names[subject - FIRST_TOPIC])};
    }
    return (struct op_thaw){.feature =
                                slice_text(model_features[subject - FIRST_FEATURE])};
}

/* Returns -1 if the model does not know the name. */
static int subject_of(const struct model *m, struct op_thaw names)
{
    for (int subject = 0; subject < SUBJECTS; subject++) {
        const struct op_thaw own = names_of(m, subject);

        if (slice_equal(own.queue, names.queue) &&
            slice_equal(own.topic, names.topic) &&
            slice_equal(own.feature, names.feature)) {
            return subject;
        }
    }
    return -1;
}

static bool is_frozen(struct model *m, struct op_thaw names)
{
    const int subject = subject_of(m, names);

    return subject >= 0 && *flag_of(m, subject);
}

#define IS_FROZEN(m, kind, name) is_frozen(m, (struct op_thaw){.kind = (name)})

/* ---- drawing ---- */

static void draw_end(struct episode *e, int subject, struct op_request *q)
{
    const struct op_thaw names = names_of(&e->model, subject);

    if (subject >= FIRST_FEATURE || !one_in(e, 5)) {
        *q = (struct op_request){.op = OP_THAW, .thaw = names};
    } else if (subject < FIRST_TOPIC) {
        *q = (struct op_request){.op = OP_QUEUE_DELETE,
                                 .queue_delete = {names.queue, true, 0}};
    } else {
        *q = (struct op_request){.op = OP_TOPIC_DELETE,
                                 .topic_delete = {names.topic, true}};
    }
}

/* Most freezes end within some dozen requests, so that they take little from other draws. */
bool draw_frozen(struct episode *e, struct op_request *q)
{
    const int any = (int)below(e, SUBJECTS);
    struct op_thaw names = names_of(&e->model, any);

    if (*flag_of(&e->model, any) || one_in(e, 1000)) {
        draw_end(e, any, q);
        return true;
    }
    if (!one_in(e, 100)) {
        return false;
    }
    if (one_in(e, 2)) {
        names = (struct op_thaw){.queue = draw_queue_name(e)};
    }
    *q = (struct op_request){
        .op = OP_FREEZE,
        .freeze = {names.queue, names.topic, names.feature,
                   one_in(e, 2) ? slice_text("why") : (struct slice){0}}};
    return true;
}

/* ---- what is rejected ---- */

static bool is_remembered(struct model *m, struct slice session, uint32_t epoch,
                          uint64_t sequence)
{
    struct model_session *s;
    struct model_result *known = NULL;

    if (session.data != NULL) {
        (void)model_number(m, session, epoch, sequence, MODEL_SEND, &s, &known);
    }
    return known != NULL;
}

#define IS_REMEMBERED(m, op) is_remembered(m, (op).session, (op).epoch, (op).sequence)

static bool rejects_tx(struct model *m, const struct op_tx *op)
{
    for (uint32_t i = 0; i < op->count; i++) {
        if (IS_FROZEN(m, queue, op->items[i].queue)) {
            return !IS_REMEMBERED(m, *op);
        }
    }
    return false;
}

static bool rejects_receive(struct model *m, const struct op_receive *op)
{
    for (uint32_t i = 0; i < op->queue_count; i++) {
        if (!IS_FROZEN(m, queue, op->queues[i])) {
            return false;
        }
    }
    return true;
}

bool model_frozen_rejects(struct model *m, const struct op_request *q)
{
    if (m->level < 7) {
        return false;
    }
    if (IS_FROZEN(m, feature, slice_text(op_name(q->op)))) {
        return true;
    }
    switch (q->op) {
#define BY_NAME(code, member, kind)                                                    \
    case OP_##code:                                                                    \
        return IS_FROZEN(m, kind, q->member.kind)
        BY_NAME(QUEUE_SET, queue_set, queue);
        BY_NAME(QUEUE_PURGE, queue_purge, queue);
        BY_NAME(QUEUE_PURGE_GROUP, queue_purge_group, queue);
        BY_NAME(QUEUE_RESUME_GROUP, queue_resume_group, queue);
        BY_NAME(PAUSE, pause, queue);
        BY_NAME(SETTLE, settle, queue);
        BY_NAME(KICK, kick, queue);
        BY_NAME(MODIFY, modify, queue);
        BY_NAME(REPLAY, replay, queue);
        BY_NAME(RECLAIM, reclaim, queue);
        BY_NAME(RECUR_SET, recur_set, queue);
        BY_NAME(RECUR_REMOVE, recur_remove, queue);
        BY_NAME(RECEIVE_CANCEL, receive_cancel, queue);
        BY_NAME(PUSH_REMOVE, push_remove, queue);
        BY_NAME(PUSH_CONTROL, push_control, queue);
        BY_NAME(RECUR_RUN, recur_run, queue);
        BY_NAME(RETRYING_CHANGE, retrying_change, queue);
        BY_NAME(BUNDLE_OPEN, bundle_open, queue);
        BY_NAME(BUNDLE_CLOSE, bundle_close, queue);
        BY_NAME(BUNDLE_CANCEL, bundle_cancel, queue);
        BY_NAME(BUNDLE_RELEASE, bundle_release, queue);
        BY_NAME(FAILED_RETRY, failed_retry, queue);
        BY_NAME(FAILED_DELETE, failed_delete, queue);
        BY_NAME(TOPIC_UNSUBSCRIBE, topic_unsubscribe, topic);
        BY_NAME(TOPIC_SKIP, topic_skip, topic);
        BY_NAME(TOPIC_DECIDE, topic_decide, topic);
        BY_NAME(TOPIC_CHECK, topic_check, topic);
        BY_NAME(TOPIC_MODIFY, topic_modify, topic);
        BY_NAME(TOPIC_SET, topic_set, topic);
        BY_NAME(TOPIC_HISTORY, topic_history, topic);
#undef BY_NAME
    case OP_SEND:
        return IS_FROZEN(m, queue, q->send.queue) && !IS_REMEMBERED(m, q->send);
    case OP_PUBLISH:
        return IS_FROZEN(m, topic, q->publish.topic) && !IS_REMEMBERED(m, q->publish);
    case OP_TOPIC_PREPARE:
        return IS_FROZEN(m, topic, q->topic_prepare.topic) &&
               !IS_REMEMBERED(m, q->topic_prepare);
    case OP_TX:
        return rejects_tx(m, &q->tx);
    case OP_RECEIVE:
        return rejects_receive(m, &q->receive);
    case OP_QUEUE_DELETE:
        return IS_FROZEN(m, queue, q->queue_delete.queue) &&
               (!q->queue_delete.force || q->queue_delete.if_use != 0);
    case OP_TOPIC_DELETE:
        return IS_FROZEN(m, topic, q->topic_delete.topic) && !q->topic_delete.force;
    case OP_TOPIC_SUBSCRIBE:
        return IS_FROZEN(m, topic, q->topic_subscribe.topic) ||
               IS_FROZEN(m, queue, q->topic_subscribe.queue) ||
               IS_FROZEN(m, queue, q->topic_subscribe.copy_from);
    case OP_TOPIC_LABEL:
        return IS_FROZEN(m, topic, q->topic_label.topic) ||
               IS_FROZEN(m, queue, q->topic_label.queue);
    case OP_PUSH_SET:
        return IS_FROZEN(m, topic, q->push_set.topic) ||
               IS_FROZEN(m, queue, q->push_set.queue);
    case OP_REDRIVE_START:
        return IS_FROZEN(m, queue, q->redrive_start.queue) ||
               IS_FROZEN(m, queue, q->redrive_start.target);
    case OP_RECOVER:
        return q->recover.route_when_due ? IS_FROZEN(m, topic, q->recover.queue)
                                         : IS_FROZEN(m, queue, q->recover.queue);
    default:
        return false;
    }
}

/* ---- FREEZE and THAW ---- */

static void thaw(struct model *m, int subject)
{
    bool has_leases = false;

    if (subject < FIRST_TOPIC) {
        has_leases = model_count_state(m, subject, MESSAGE_LEASED) > 0;
        for (int source = 0; source < MODEL_QUEUES; source++) {
            if (m->queues[source].exists &&
                model_dead_letter_queue(m, source) == subject) {
                model_stranded_begin(m, source);
            }
        }
    } else if (subject < FIRST_FEATURE) {
        has_leases = model_held_count(m, m->topics[subject - FIRST_TOPIC].holder[1],
                                      MESSAGE_LEASED) > 0;
    }
    if (has_leases) {
        model_grace(m, m->now_ms + LIMIT_GRACE_MS);
    }
}

bool model_freeze(struct model *m, const struct op_request *q,
                  const struct op_reply *reply)
{
    const int subject = subject_of(
        m, q->op == OP_THAW
               ? q->thaw
               : (struct op_thaw){q->freeze.queue, q->freeze.topic, q->freeze.feature});
    const bool was_frozen = *flag_of(m, subject);

    if (subject < FIRST_TOPIC && !m->queues[subject].exists) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (subject >= FIRST_TOPIC && subject < FIRST_FEATURE &&
        !m->topics[subject - FIRST_TOPIC].exists) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    *flag_of(m, subject) = q->op == OP_FREEZE;
    if (was_frozen && q->op == OP_THAW) {
        thaw(m, subject);
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->existed.existed == was_frozen ||
            model_differ(m, "`existed` is wrong"));
}

void model_skip(struct model *m, struct slice queue, struct slice feature)
{
    const int subject = model_queue_of(m, queue);

    *flag_of(m, subject >= 0 ? subject
                             : subject_of(m, (struct op_thaw){.feature = feature})) =
        true;
}

bool model_next_thaw(struct model *m, struct op_request *q)
{
    for (int subject = 0; subject < SUBJECTS; subject++) {
        if (*flag_of(m, subject)) {
            *q = (struct op_request){.op = OP_THAW, .thaw = names_of(m, subject)};
            return true;
        }
    }
    return false;
}

/* ---- what other parts of the model ask ---- */

bool model_timer_is_frozen(const struct model *m, const char *name)
{
    for (int i = 0; i < MODEL_FEATURES; i++) {
        if (m->frozen_features[i] && (i == 0 || strcmp(model_features[i], name) == 0)) {
            return true;
        }
    }
    return false;
}

bool model_number_is_frozen(const struct model *m, uint32_t queue_number)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].frozen && m->queues[i].number == queue_number) {
            return true;
        }
    }
    return false;
}

bool model_has_frozen_subscriber(const struct model *m, const struct model_topic *t)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (t->filter[i] != 0 && !t->skippable[i] && m->queues[i].frozen) {
            return true;
        }
    }
    return false;
}

bool model_may_be_in_frozen_queue(const struct model *m, enum gone_reason reported)
{
    for (int i = 0; i < MODEL_QUEUES && reported == GONE_DEAD_LETTERED; i++) {
        if (m->queues[i].frozen) {
            return true;
        }
    }
    return false;
}

int model_dead_letter_queue(const struct model *m, int queue)
{
    const int to = model_queue_of(m, slice_text(m->queues[queue].config.dead_letter));

    return to >= 0 && !m->queues[to].frozen ? to : -1;
}

/* ---- the export ---- */

/* The export of a consumer group ends with the messages that wait for it in the history. */
static bool check_owed(struct model *m, int queue, const struct op_message *got)
{
    const struct model_topic *t = model_backfill_topic(m, queue);
    const struct model_kept *kept =
        t != NULL ? model_history_find(t, got->id.low) : NULL;
    struct op_message wanted;

    if (kept == NULL || kept->debts[queue] == DEBT_NONE || kept->is_recalled) {
        return model_differ(m, "message %llu is exported",
                            (unsigned long long)got->id.low);
    }
    wanted = model_describe_sent(
        kept->sent, (int64_t)(kept->publish.high >> 16), kept->id,
        kept->has_rank ? kept->rank : (uint32_t)m->queues[queue].config.priority);
    wanted.queue = slice_text(m->queues[queue].name);
    wanted.topic_message_id = kept->publish;
    wanted.state = kept->due_ms > m->now_ms ? MESSAGE_SCHEDULED : MESSAGE_READY;
    wanted.next_visible_at = kept->due_ms > m->now_ms ? kept->due_ms : 0;
    return model_same_message(m, &wanted, got);
}

static uint64_t count_owed(struct model *m, int queue)
{
    const struct model_topic *t = model_backfill_topic(m, queue);
    uint64_t count = 0;

    for (uint32_t i = 0; t != NULL && i < t->kept_count; i++) {
        count +=
            t->kept[i].debts[queue] != DEBT_NONE && !t->kept[i].is_recalled ? 1 : 0;
    }
    return count;
}

/* Returns false if the message is not as in the model. `live` counts those that are not acked. */
static bool check_exported(struct model *m, int queue, const struct op_message *got,
                           uint64_t *live)
{
    const struct model_message *msg = model_find(m, got->id.low);
    struct model_shown shown;
    struct op_message *wanted = &shown.message;

    if (msg == NULL && got->state == MESSAGE_ACKED) {
        return true;
    }
    ++*live;
    if (msg == NULL) {
        return check_owed(m, queue, got);
    }
    model_meet(m, ACT_EXPORT, msg);
    model_describe(m, msg, &shown);
    wanted->version = wanted->dead_letter_count = 0;
    if (got->state == MESSAGE_DELETED) { /* It has not found the message's place. */
        return (msg->queue == queue && slice_equal(got->body, wanted->body) &&
                slice_equal(got->attributes, wanted->attributes) &&
                slice_equal(got->tag, wanted->tag) &&
                slice_equal(got->keys, wanted->keys)) ||
               model_differ(m, "message %llu has another content",
                            (unsigned long long)msg->id);
    }
    return model_same_message(m, wanted, got);
}

bool compare_export(struct episode *e, int queue)
{
    struct op_request request = {
        .op = OP_FROZEN_EXPORT,
        .frozen_export = {.queue = slice_text(e->model.queues[queue].name),
                          .limit = 1 + (uint32_t)below(e, 50)}};
    uint64_t live = 0;
    bool agrees = true;

    do {
        struct op_reply reply = {.op = OP_FROZEN_EXPORT};

        machine_read(e->rig.machine, &request, e->rig.now_ms, &e->rig.arena, &reply);
        agrees = (reply.error.status == HF_OK && reply.frozen_export.skipped == 0) ||
                 model_differ(&e->model, "it has failed, or skipped messages");
        for (uint32_t i = 0; agrees && i < reply.frozen_export.count; i++) {
            agrees = check_exported(&e->model, queue, &reply.frozen_export.messages[i],
                                    &live);
        }
        request.frozen_export.cursor = reply.frozen_export.cursor;
    } while (agrees && request.frozen_export.cursor.data != NULL);
    for (uint32_t i = 0; i < e->model.count; i++) {
        const struct model_message *msg = &e->model.messages[i];

        live +=
            msg->queue == queue && msg->cancelled_in == e->model.queues[queue].number;
    }
    if (agrees &&
        live != model_count_all(&e->model, queue) + count_owed(&e->model, queue)) {
        agrees = model_differ(&e->model, "%s has other messages",
                              e->model.queues[queue].name);
    }
    return agrees || episode_fail(e, "export");
}
