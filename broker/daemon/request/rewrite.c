/* rewrite.c: requests that are logged differently from how they came. Any other command carries
 * the raw field map of its request. */
#include "broker/daemon/request/dispatch_inside.h"
#include "broker/base/zoneinfo.h"
#include "broker/daemon/request/access.h"
#include "broker/daemon/request/broadcast.h"
#include "raftlog/machine/admission/room.h"

static int encode_in_scratch(struct dispatch *d, const struct op_request *request,
                             int64_t shift_ms, struct slice *fields)
{
    d->scratch.len = 0;
    if (op_encode_fields_shifted(request, shift_ms, &d->scratch) != HF_OK) {
        op_buffer_done(&d->scratch);
        return HF_E_MEMORY_LOW;
    }
    *fields = slice_of(d->scratch.data, d->scratch.len);
    return HF_OK;
}

int dispatch_encode(struct dispatch *d, const struct op_request *request,
                    struct slice *fields)
{
    return encode_in_scratch(d, request, 0, fields);
}

/* Replace `fields` by those of a changed request, with `shift_ms` added to its times. They live as
 * long as the current request. */
static int encode_shifted(struct dispatch *d, const struct op_request *request,
                          int64_t shift_ms, struct slice *fields)
{
    int rc = encode_in_scratch(d, request, shift_ms, fields);

    if (rc == HF_OK) {
        fields->data = arena_copy(&d->arena, fields->data, fields->len);
        rc = fields->data != NULL ? HF_OK : HF_E_MEMORY_LOW;
    }
    return rc;
}

static int encode_again(struct dispatch *d, const struct op_request *request,
                        struct slice *fields)
{
    return encode_shifted(d, request, 0, fields);
}

/* A rule with a time zone is logged with this node's data for that zone, whatever the client
 * sent. */
static int add_zone(struct dispatch *d, struct op_recur_set *rule,
                    struct op_error *error)
{
    enum { WHY_BYTES = 256 };
    uint8_t *zone;
    char *why;
    size_t len = 0;
    int rc;

    rule->zone_data = (struct slice){0};
    if (rule->zone.data == NULL) {
        return HF_OK;
    }
    zone = arena_get(&d->arena, ZONE_BYTES_MAX);
    why = arena_get(&d->arena, WHY_BYTES);
    if (zone == NULL || why == NULL) {
        return HF_E_MEMORY_LOW;
    }
    rc = zoneinfo_read(rule->zone, zone, &len, why, WHY_BYTES);
    rule->zone_data = slice_of(zone, (uint32_t)len);
    if (rc != HF_OK) {
        error->element = slice_text("zone");
        error->message = slice_text(why);
    }
    return rc;
}

static bool may_receive(void *auth, struct machine *m, struct slice queue)
{
    return (auth_rights(auth, m, queue, false) & RIGHT_RECEIVE) != 0;
}

/* Only a queue's consumers may overfill it. A publisher cannot know the subscribers, so it is not
 * denied, but gets their ordinary limits. Returns whether the request has changed. */
static bool limit_overfill(struct machine *m, struct auth *auth, struct slice topic,
                           bool *overfill)
{
    if (!*overfill || !auth->known || auth->root ||
        room_may_overfill_topic(m, topic, may_receive, auth)) {
        return false;
    }
    *overfill = false;
    return true;
}

/* Add what only the leader knows about the caller and the state. True: the request changed. */
static bool add_context(struct dispatch *d, struct dispatch_session *s,
                        struct op_request *request)
{
    struct machine *m = raftlog_machine(d->log);

    switch (request->op) {
    case OP_QUEUE_CREATE:
        /* An `ensure` that finds nothing to do needs neither disk space nor `manage`. So it
         * must not create or change the queue if another request overtakes it. */
        request->queue_create.existed = access_only_ensures(m, request);
        return request->queue_create.existed;
    case OP_TOKEN_CREATE:
        /* A token that another token of the same user creates ends with that one. Tokens that
         * an administrator issues to other users do not: replacing the administrator's token
         * would stop every service, and a stolen one can change any user's grants anyway. */
        if (s->auth.known && s->auth.by_token && !s->auth.root &&
            slice_equal(request->token_create.user, slice_text(s->auth.user))) {
            request->token_create.parent =
                slice_of(s->auth.token_hash, sizeof s->auth.token_hash);
        }
        return true;
    case OP_REDRIVE_START: /* A dry run that needs a task counts from the beginning. */
        request->redrive_start.in_steps = false;
        request->redrive_start.cursor = (struct slice){0};
        return request->redrive_start.dry_run;
    case OP_SESSION_OPEN:
        request->session_open.user = gate_session_owner(d, s, (struct slice){0});
        return request->session_open.user.data != NULL;
    case OP_PUSH_SET:
        if (s->auth.known && !s->auth.root) {
            request->push_set.user = slice_text(s->auth.user);
        }
        return true;
    /* Requests about the messages of a topic name their caller: see routing/publisher.h. */
    case OP_PUBLISH:
        request->publish.user =
            request->publish.route_when_due ||
                    machine_topic_is_restricted(m, request->publish.topic)
                ? gate_viewer(d, s)
                : (struct slice){0};
        return limit_overfill(m, &s->auth, request->publish.topic,
                              &request->publish.overfill) ||
               request->publish.user.data != NULL;
    case OP_TOPIC_PREPARE:
        request->topic_prepare.user = gate_viewer(d, s);
        return limit_overfill(m, &s->auth, request->topic_prepare.topic,
                              &request->topic_prepare.overfill) ||
               request->topic_prepare.user.data != NULL;
    case OP_TOPIC_CHECK:
        request->topic_check.user = gate_producer(d, s, request->topic_check.topic);
        return request->topic_check.user.data != NULL;
    case OP_TOPIC_DECIDE:
        request->topic_decide.user = gate_producer(d, s, request->topic_decide.topic);
        return request->topic_decide.user.data != NULL;
    case OP_TOPIC_MODIFY:
        request->topic_modify.user = gate_producer(d, s, request->topic_modify.topic);
        return request->topic_modify.user.data != NULL;
    default:
        return false;
    }
}

/* The log has one flag for both "never started" and "never delivered". The credit for a
 * subscription concerns only the leader, so it is removed from `fields` but stays in the request. */
static int rewrite_settle(struct dispatch *d, struct op_request *request,
                          struct slice *fields)
{
    struct op_settle *op = &request->settle;
    struct op_request logged;

    if (!op->untouched && op->stream.data == NULL && op->credit == 0) {
        return HF_OK;
    }
    op->undelivered = op->untouched;
    op->untouched = false;
    logged = *request;
    logged.settle.stream = (struct slice){0};
    logged.settle.credit = 0;
    return encode_again(d, &logged, fields);
}

int rewrite_for_log(struct dispatch *d, struct dispatch_session *s,
                    struct op_request *request, struct slice *fields,
                    struct op_error *error)
{
    struct op_request own;

    if (request->op == OP_SETTLE) {
        return rewrite_settle(d, request, fields);
    }
    if (request->op == OP_RECUR_SET) {
        int rc = add_zone(d, &request->recur_set, error);

        return rc == HF_OK ? encode_again(d, request, fields) : rc;
    }
    if (request->op == OP_RECEIVE && request->receive.session.data != NULL) {
        request->receive.user = gate_session_owner(d, s, request->receive.session);
    }
    if (request->op == OP_QUEUE_CREATE &&
        broadcast_needs_reader(&s->auth, request->queue_create.queue)) {
        int rc = broadcast_add_reader(&s->auth, raftlog_machine(d->log),
                                      &request->queue_create, &d->arena, error);

        (void)add_context(d, s, request);
        return rc == HF_OK ? encode_again(d, request, fields) : rc;
    }
    /* A consumer's name is logged as the actor of its command. So the name is removed from
     * `fields`, but stays in the request. */
    if (request->op == OP_RECEIVE && (request->receive.consumer.data != NULL ||
                                      request->receive.user.data != NULL)) {
        own = *request;
        own.receive.consumer = (struct slice){0};
        return encode_again(d, &own, fields);
    }
    if (request->op == OP_MODIFY && request->modify.consumer.data != NULL) {
        own = *request;
        own.modify.consumer = (struct slice){0};
        return encode_again(d, &own, fields);
    }
    return add_context(d, s, request) ? encode_again(d, request, fields) : HF_OK;
}

int rewrite_on_arrival(struct dispatch *d, struct op_request *request,
                       struct slice *fields, struct op_error *error)
{
    const int64_t offset_ms = request->has_times ? raftlog_date_offset_ms(d->log) : 0;
    uint64_t id = request->id;
    enum op_code op = request->op;
    struct slice origin = request->origin;
    int rc;

    if (offset_ms == 0 && (!request->skipped || !op_is_logged(op))) {
        return HF_OK;
    }
    rc = encode_shifted(d, request, offset_ms, fields);
    if (rc == HF_OK) {
        rc = op_decode_fields(*fields, op, &d->arena, request, error);
    }
    request->id = id;
    request->op = op;
    request->origin = origin;
    return rc;
}
