/* dispatch.c: see dispatch.h.
 *
 *     a logged request   rewrite.c, propose.c
 *     a read             read.c
 *     what waits         receive.c, subscription.c, backup.c */
#include "broker/daemon/request/dispatch_inside.h"
#include "broker/daemon/request/access.h"
#include "proto/check.h"
#include "raftlog/machine/frozen/activity.h"
#include "raftlog/machine/frozen/quarantine.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static void on_gone(void *ctx, struct waiter *w, int status);

static void on_offer(void *ctx, struct waiter *w, uint32_t max)
{
    struct machine *m = raftlog_machine(((struct dispatch *)ctx)->log);
    const struct activity_scope scope =
        activity_begin_offer(m, WAITING_OF(w)->request.op, w->wants[0].queue);

    if (!gate_may_deliver(ctx, &WAITING_OF(w)->request)) {
        /* The client asks again, and then learns which login or permission it has lost. */
        leader_unclaimed(((struct dispatch *)ctx)->leader, w);
        on_gone(ctx, w, HF_E_UNAVAILABLE);
    } else if (WAITING_OF(w)->request.op == OP_SUBSCRIBE) {
        subscription_on_offer(ctx, w, max);
    } else {
        receive_on_offer(ctx, w, max);
    }
    activity_end(m, &scope);
}

static void on_timeout(void *ctx, struct waiter *w)
{
    if (WAITING_OF(w)->request.op == OP_SUBSCRIBE) {
        subscription_on_timeout(ctx, w);
    } else {
        receive_on_timeout(ctx, w);
    }
}

static void on_gone(void *ctx, struct waiter *w, int status)
{
    if (WAITING_OF(w)->request.op == OP_SUBSCRIBE) {
        subscription_on_gone(ctx, w, status);
    } else {
        receive_on_gone(ctx, w, status);
    }
}

const struct leader_callbacks dispatch_leader_callbacks = {
    .offer = on_offer,
    .timeout = on_timeout,
    .gone = on_gone,
};

static int64_t monotonic_us(void)
{
    return (int64_t)(uv_hrtime() / 1000) + 1;
}

static void check_watches(struct turn_waiter *w);

int dispatch_open(const struct dispatch_config *config, struct metrics *metrics,
                  struct dispatch **out)
{
    struct dispatch *d = calloc(1, sizeof *d);

    if (d == NULL) {
        return HF_E_MEMORY_LOW;
    }
    if (random_init(&d->random) != HF_OK ||
        auth_rules_init(&d->rules, &config->auth) != HF_OK) {
        free(d);
        return HF_E_IO;
    }
    if (inspect_open(&d->inspect) != HF_OK) {
        free(d);
        return HF_E_MEMORY_LOW;
    }
    d->config = *config;
    d->metrics = metrics;
    d->in_doubt_end = &d->in_doubt;
    d->cold_reads_end = &d->cold_reads;
    d->watches_turn.go_on = check_watches;
    share_init(&d->share, monotonic_us);
    merge_init(&d->merge);
    turn_init(&d->turn, uv_hrtime);
    d->guesses.is_lenient = true;
    arena_init(&d->arena, DISPATCH_ARENA_BYTES);
    *out = d;
    return HF_OK;
}

void dispatch_close(struct dispatch *d)
{
    if (d == NULL) {
        return;
    }
    lockout_forget(d);
    read_forget(d);
    handover_forget(d);
    inspect_close(&d->inspect);
    merge_done(&d->merge);
    rejections_done(&d->rejections);
    arena_done(&d->arena);
    op_buffer_done(&d->scratch);
    free(d);
}

void dispatch_attach(struct dispatch *d, struct raftlog *log, struct leader *leader)
{
    d->log = log;
    d->leader = leader;
    leader_attach(leader, &d->turn);
}

void dispatch_rejection_metrics(const struct dispatch *d, struct op_buffer *out)
{
    rejections_text(&d->rejections, out);
}

void dispatch_stop(struct dispatch *d)
{
    d->stopping = true;
}

uint64_t dispatch_in_flight(const struct dispatch *d)
{
    return d->in_flight;
}

/* ---- the share ---- */

struct share *dispatch_share(struct dispatch *d)
{
    return &d->share;
}

static bool leads_to_commands(enum op_code op)
{
    return op_is_logged(op) || op == OP_SUBSCRIBE || op == OP_CREDIT || op == OP_TOPIC_RECALL;
}

/* A request that will be rejected weighs nothing. Nor does a receive, which is weighed when it
 * claims messages. `growth` may be NULL, and is set only for a valid logged request. */
static uint32_t weigh(struct dispatch *d, struct slice message, enum share_growth *growth)
{
    struct machine *m = raftlog_machine(d->log);
    struct op_error error = {0};
    struct op_request request;
    struct slice fields;
    struct activity_scope scope;
    uint32_t records;

    arena_reset(&d->arena);
    if (op_decode_request(message, &d->arena, &request, &fields, &error) != HF_OK) {
        return 0;
    }
    if (request.op == OP_TOPIC_RECALL) {
        return share_weight(LIMIT_BATCH, fields.len);
    }
    if (!op_is_logged(request.op) || op_polls(request.op) || op_is_dry_run(&request)) {
        return 0;
    }
    if (machine_check(m, &request, &error) != HF_OK) {
        return 0;
    }
    scope = activity_begin(m, &request);
    records = machine_records(m, &request);
    activity_end(m, &scope);
    if (growth != NULL) {
        *growth = propose_growth(&request, records);
    }
    return share_weight(records, fields.len);
}

/* The cheap tests come first, so that a request is decoded twice only to pass a full window. */
static bool may_propose(struct dispatch *d, const struct dispatch_session *s, struct slice message)
{
    const struct share_account *a = &s->account;

    if (share_has_turn(&d->share, a) || a->overdue || !dispatch_leads(d) ||
        !leads_to_commands(op_of_request(message))) {
        return true;
    }
    return share_is_light(&d->share, a, share_weight(1, message.len)) &&
           (!dispatch_session_is_in(d, s) ||
            share_is_light(&d->share, a, weigh(d, message, NULL)));
}

bool dispatch_admits(struct dispatch *d, struct dispatch_session *s, uint32_t frame_bytes,
                     struct slice arrived)
{
    if (arrived.len < frame_bytes) {
        return share_may_read(&d->share, &s->account, frame_bytes);
    }
    if (may_propose(d, s, arrived)) {
        share_frame_done(&d->share, &s->account);
        return true;
    }
    share_wait(&d->share, &s->account, frame_bytes);
    return false;
}

bool dispatch_multiplies(struct dispatch *d, const struct dispatch_session *s,
                         struct slice message)
{
    enum share_growth growth = SHARE_ADDS_NOTHING;

    if (dispatch_leads(d) && dispatch_session_is_in(d, s)) {
        (void)weigh(d, message, &growth);
    }
    return growth == SHARE_MULTIPLIES_DATA;
}

/* ---- turns of the loop ---- */

struct turn *dispatch_turn(struct dispatch *d)
{
    return &d->turn;
}

enum turn_lane dispatch_lane(enum op_code op)
{
    switch (op) {
    case OP_QUEUE_HISTORY:
    case OP_QUEUE_SEARCH:
    case OP_CONNECTION_LIST:
    case OP_TOPIC_RECALL: /* It searches every subscriber. */
        return TURN_READS;
    default:
        return op_is_read(op) ? TURN_READS : TURN_REQUESTS;
    }
}

/* An operation is costly unless it is listed here. The filter of a receive is counted where the
 * leader offers it messages. */
size_t dispatch_step_bytes(enum op_code op, size_t bytes)
{
    switch (op) {
    case OP_SEND:
    case OP_RECEIVE:
    case OP_SETTLE:
    case OP_CREDIT:
    case OP_PING:
        return bytes;
    default:
        return TURN_COSTLY;
    }
}

static void check_watches(struct turn_waiter *w)
{
    struct dispatch *d = TURN_OWNER(w, struct dispatch, watches_turn);

    while (d->watches.to_check != NULL && dispatch_leads(d) &&
           turn_take(&d->turn, TURN_WAKEUPS, w)) {
        turn_count(&d->turn, lease_watches_check(&d->watches, raftlog_machine(d->log)));
    }
}

/* Would more reads delay the applying of the log, or pile up responses? */
static bool has_backlog(struct dispatch *d)
{
    struct raftlog_status status;

    raftlog_status(d->log, &status);
    return status.applied < status.commit || !turn_has_time(&d->turn, TURN_RESPONSES);
}

bool dispatch_go_on(struct dispatch *d)
{
    /* The loop also turns when the log could not be opened. */
    bool again = d->log != NULL && !d->stopping && raftlog_may_show(d->log) &&
                 machine_count_dead_letters(raftlog_machine(d->log), LIMIT_FIRE);

    turn_begin(&d->turn, !turn_has_time(&d->turn, TURN_READS) && has_backlog(d));
    if (d->log != NULL) {
        share_set_space(&d->share, raftlog_space_left_bytes(d->log));
    }
    handover_go_on(d);
    again = read_go_on(d) || again;
    job_wait_go_on(d);
    if (d->watches.to_check != NULL && !turn_waits(&d->watches_turn)) {
        turn_wait(&d->turn, TURN_WAKEUPS, &d->watches_turn);
    }
    dispatch_begin_round(d);
    turn_serve(&d->turn);
    dispatch_end_round(d);
    return again || d->turn.waiting > 0;
}

/* ---- what any node answers ---- */

static int hello(struct dispatch *d, struct dispatch_session *s,
                 const struct op_request *request, uint64_t start_ns)
{
    const struct op_hello *op = &request->hello;
    struct op_reply reply = reply_begin(d, request->id, OP_HELLO);
    struct raftlog_status status;
    char server[64];
    int rc = HF_OK;

    if (op->version_low > PROTOCOL_VERSION || op->version_high < PROTOCOL_VERSION) {
        reply.error.has_bounds = true;
        reply.error.low = PROTOCOL_VERSION;
        reply.error.high = PROTOCOL_VERSION;
        reply.error.message = slice_text(
            op->version_low > PROTOCOL_VERSION
                ? "the client is newer than this node: upgrade the node, or use a "
                  "client of the same version"
                : "the client is too old for this node: upgrade the client");
        reply_refuse(d, &reply, HF_E_VERSION_UNSUPPORTED);
        rc = HF_E_VERSION_UNSUPPORTED;
    } else {
        s->actor_len = op->actor.len < LIMIT_ACTOR ? op->actor.len : LIMIT_ACTOR;
        if (s->actor_len > 0) {
            memcpy(s->actor, op->actor.data, s->actor_len);
        }
        s->release_on_close = op->release_on_close;
        s->stale_reads = op->stale_reads;
        s->queue_wait = op->queue_wait;
        s->greeted = true;
        snprintf(server, sizeof server, "holdfastd %s", d->config.version);
        raftlog_status(d->log, &status);
        reply.hello.cluster_id = status.cluster_id;
        reply.hello.level = status.level;
        reply.hello.level_highest = status.level_highest;
        reply.hello.version = PROTOCOL_VERSION;
        reply.hello.server = slice_text(server);
        reply.hello.node = d->config.node;
        reply.hello.leader =
            slice_text(raftlog_leader_address(d->log, &reply.hello.leader_id));
        if (reply.hello.leader_id == d->config.node && !raftlog_serving(d->log)) {
            reply.hello.leader_id = 0; /* not yet */
            reply.hello.leader = slice_text("");
        }
        reply.hello.term = reply.stamp.term;
        reply.hello.frame_bytes_max = LIMIT_FRAME_BYTES;
        s->guest = d->rules.config.required && gate_knows_no_users(d);
        if (d->rules.config.required && !s->guest) {
            reply.hello.auth = slice_text(AUTH_MECHANISMS);
        }
    }
    session_send(d, s, &reply, start_ns);
    return rc;
}

void dispatch_node_status(struct dispatch *d, struct raftlog_status *status,
                          struct op_node_status_reply *reply)
{
    raftlog_status(d->log, status);
    *reply = (struct op_node_status_reply){
        .node = d->config.node,
        .cluster = slice_text(d->config.cluster),
        .cluster_id = status->cluster_id,
        .version = slice_text(d->config.version),
        .level = status->level,
        .level_highest = status->level_highest,
        .state = slice_text(status->state),
        .term = status->term,
        .applied = status->applied,
        .commit = status->commit,
        .last_index = status->last_index,
        .first_index = status->first_index,
        .digest_index = status->digest_index,
        .digest = status->digest,
        .cluster_ms = raftlog_now_ms(d->log),
        .disk_free = status->disk_free_bytes,
        .disk_low = slice_text(status->disk_why),
        .state_bytes = status->store_bytes,
        .refill_bytes = status->refill_bytes,
        .refill_total = status->refill_total,
        .refill_rate = status->refill_rate,
        .refill_seconds = status->refill_seconds,
        .archived_at = d->archived_ms,
        .seen_time = status->seen_ms,
        .problem = slice_text(raftlog_problem(d->log)),
        .members = status->members,
        .member_count = status->member_count,
    };
    reply->leader = slice_text(raftlog_leader_address(d->log, &reply->leader_id));
}

static void status_on_digest(void *ctx, int status, uint64_t index, uint64_t digest)
{
    struct request *r = ctx;
    struct op_reply reply = reply_begin(r->dispatch, r->id, r->op);
    struct raftlog_failure failure;
    struct raftlog_status now;

    if (status != HF_OK) {
        reply_refuse(r->dispatch, &reply, status);
    } else {
        dispatch_node_status(r->dispatch, &now, &reply.node_status);
        halted_add_status(r->dispatch, r->session, &failure, &reply.node_status);
        reply.node_status.digest_index = index;
        reply.node_status.digest = digest;
    }
    request_answer(r, &reply);
}

static void members_on_done(void *ctx, int status, const char *why)
{
    struct request *r = ctx;
    struct op_reply reply = reply_begin(r->dispatch, r->id, r->op);

    if (status != HF_OK) {
        if (why != NULL && why[0] != '\0') {
            reply.error.message = slice_text(why);
        }
        reply_refuse_proposal(r->dispatch, &reply, status);
    }
    request_answer(r, &reply);
}

static void node_status(struct dispatch *d, struct dispatch_session *s,
                        const struct op_request *request, uint64_t start_ns)
{
    struct raftlog_failure failure;
    struct raftlog_status status;
    struct op_reply reply;
    struct request *r;
    int rc;

    if (!request->node_status.digest && request->node_status.after_term == 0) {
        reply = reply_begin(d, request->id, OP_NODE_STATUS);
        dispatch_node_status(d, &status, &reply.node_status);
        halted_add_status(d, s, &failure, &reply.node_status);
        if (request->node_status.process) {
            process_status_add(d, request->node_status.range, &reply.node_status);
        }
        session_send(d, s, &reply, start_ns);
        return;
    }
    r = request_new(d, s, request, start_ns);
    if (r == NULL) {
        return;
    }
    if (!request->node_status.digest) {
        handover_seek(r, request->node_status.after_term);
        return;
    }
    rc = raftlog_digest(d->log, status_on_digest, r);
    if (rc != HF_OK) {
        request_refuse(r, rc);
    }
}

static void change_members(struct dispatch *d, struct dispatch_session *s,
                           const struct op_request *request, uint64_t start_ns)
{
    struct request *r = request_new(d, s, request, start_ns);

    if (r == NULL) {
        return;
    }
    switch (request->op) {
    case OP_MEMBER_ADD:
        raftlog_member_add(d->log, request->member_add.node, members_on_done, r);
        break;
    case OP_MEMBER_REMOVE:
        raftlog_member_remove(d->log, request->member_remove.node, members_on_done, r);
        break;
    case OP_MEMBER_PROMOTE:
        raftlog_member_promote(d->log, request->member_promote.node, members_on_done,
                               r);
        break;
    case OP_CLUSTER_UPGRADE:
        raftlog_raise_level(d->log, members_on_done, r);
        break;
    default:
        raftlog_transfer(d->log, request->transfer.node, members_on_done, r);
        break;
    }
}

/* ---- one request ---- */

bool dispatch_is_for_leader(const struct dispatch *d, const struct dispatch_session *s,
                            enum op_code op)
{
    switch (op) {
    case OP_PING:
    case OP_NODE_STATUS:
    case OP_BACKUP:
    case OP_BACKUP_READ:
    case OP_LOG_READ:
    case OP_CONNECTION_LIST:
    case OP_CONNECTION_CLOSE:
    case OP_CLUSTER_RECOVER:
        return false;
    case OP_EXPLAIN: /* only the leader knows the consumers */
    case OP_JOB_WAIT:
        return true;
    default:
        return !(op_is_read(op) && s->stale_reads && raftlog_may_show(d->log));
    }
}

bool dispatch_leads(const struct dispatch *d)
{
    return raftlog_serving(d->log) && leader_active(d->leader);
}

static void route(struct dispatch *d, struct dispatch_session *s,
                  struct op_request *request, struct slice fields, uint64_t start_ns)
{
    struct op_error error = {0};
    struct op_reply reply;
    int rc;

    if (dispatch_is_for_leader(d, s, request->op) && !dispatch_leads(d)) {
        session_refuse(d, s, request, d->stopping ? HF_E_UNAVAILABLE : HF_E_NOT_LEADER,
                       NULL, start_ns);
        return;
    }
    s->used_ns = start_ns;
    usage_request(&s->usage, request);
    if (request->op == OP_RECEIVE || request->op == OP_SUBSCRIBE) {
        usage_ask(&s->usage, request, raftlog_now_ms(d->log));
    }
    rc = no_effect_check(d, request, &error);
    if (rc != HF_OK) {
        session_refuse(d, s, request, rc, &error, start_ns);
        return;
    }
    if (op_is_read(request->op) || op_is_dry_run(request) || selection_may_be_idle(request)) {
        read_answer(d, s, request, fields, start_ns);
        return;
    }
    rc = rewrite_for_log(d, s, request, &fields, &error);
    if (rc != HF_OK) {
        session_refuse(d, s, request, rc, &error, start_ns);
        return;
    }
    switch (request->op) {
    case OP_PING:
        reply = reply_begin(d, request->id, OP_PING);
        session_send(d, s, &reply, start_ns);
        break;
    case OP_NODE_STATUS:
        node_status(d, s, request, start_ns);
        break;
    case OP_BACKUP:
        backup_begin(d, s, request, start_ns);
        break;
    case OP_BACKUP_READ:
        backup_read(d, s, request, start_ns);
        break;
    case OP_LOG_READ:
        log_read(d, s, request, start_ns);
        break;
    case OP_QUEUE_HISTORY:
    case OP_QUEUE_SEARCH:
        sampling_answer(d, s, request, start_ns);
        break;
    case OP_CONNECTION_LIST:
        connections_list(d, s, request, start_ns);
        break;
    case OP_CONNECTION_CLOSE:
        connections_close(d, s, request, start_ns);
        break;
    case OP_MEMBER_ADD:
    case OP_MEMBER_REMOVE:
    case OP_MEMBER_PROMOTE:
    case OP_TRANSFER:
    case OP_CLUSTER_UPGRADE:
        change_members(d, s, request, start_ns);
        break;
    case OP_CLUSTER_RECOVER:
        halted_recover(d, s, request, start_ns);
        break;
    case OP_RECEIVE:
        receive_begin(d, s, request, fields, start_ns);
        break;
    case OP_TOPIC_CHECK:
        receive_begin_check(d, s, request, fields, start_ns);
        break;
    case OP_RECEIVE_WITHDRAW:
        receive_withdraw(d, s, request, start_ns);
        break;
    case OP_SUBSCRIBE:
        subscription_begin(d, s, request, start_ns);
        break;
    case OP_CREDIT:
        subscription_credit(d, s, request, start_ns);
        break;
    case OP_UNSUBSCRIBE:
        subscription_end(d, s, request, start_ns);
        break;
    case OP_TOPIC_RECALL:
        recall_begin(d, s, request, start_ns);
        break;
    case OP_PUSH_REPORT:
        push_reports_answer(d, s, request, start_ns);
        break;
    default:
        if (op_is_logged(request->op)) {
            propose_request(d, s, request, fields, start_ns);
            break;
        }
        reply = reply_begin(d, request->id, request->op);
        reply_refuse(d, &reply, HF_E_UNSUPPORTED);
        session_send(d, s, &reply, start_ns);
        break;
    }
}

/* Gateways renew each consumer group every minute with an `ensure`, which changes nothing. Nor does a
 * dry run. One that was denied has been logged by now. */
static void spare_audit_of_no_change(struct dispatch *d, const struct op_request *request)
{
    if (d->audit != NULL && dispatch_leads(d) &&
        (propose_only_checks(request) || access_only_ensures(raftlog_machine(d->log), request))) {
        free(d->audit);
        d->audit = NULL;
    }
}

static int pass_and_route(struct dispatch *d, struct dispatch_session *s,
                          struct op_request *request, struct slice fields, uint64_t start_ns)
{
    bool answered;
    const int rc = gate_pass(d, s, request, start_ns, &answered);

    if (!answered) {
        spare_audit_of_no_change(d, request);
        route(d, s, request, fields, start_ns);
    }
    return rc;
}

/* Logins and the commands for the cluster are left out, because an operator must always have them. */
static bool works_on_state(struct dispatch *d, const struct dispatch_session *s, enum op_code op)
{
    return (op_is_logged(op) || op == OP_SUBSCRIBE || dispatch_lane(op) == TURN_READS) &&
           dispatch_session_is_in(d, s) && raftlog_may_show(d->log) &&
           (dispatch_leads(d) || !dispatch_is_for_leader(d, s, op));
}

/* If the process fails in here, the next one rejects such requests (quarantine.h). */
static int serve_watched(struct dispatch *d, struct dispatch_session *s,
                         struct op_request *request, struct slice fields, uint64_t start_ns)
{
    struct machine *m = raftlog_machine(d->log);
    struct op_error error = {0};
    struct activity_scope scope;
    int rc;

    if (quarantine_check(m, request, &d->arena, &error) != HF_OK) {
        gate_audit(d, s, request);
        session_refuse(d, s, request, error.status, &error, start_ns);
        return HF_OK;
    }
    scope = activity_begin(m, request);
    rc = pass_and_route(d, s, request, fields, start_ns);
    activity_end(m, &scope);
    return rc;
}

int dispatch_request(struct dispatch *d, struct dispatch_session *s,
                     struct slice message, uint64_t start_ns)
{
    struct op_request request;
    struct op_error error = {0};
    struct op_reply reply;
    struct slice fields;
    int rc;

    request.id = 0;
    request.op = 0;
    arena_reset(&d->arena);
    rc = op_decode_request(message, &d->arena, &request, &fields, &error);
    if (rc == HF_OK && !s->greeted && request.op != OP_HELLO) {
        error.message = slice_text("the first request of a connection must be a hello");
        rc = HF_E_PROTOCOL;
    }
    if (rc == HF_OK && request.op == OP_HELLO) {
        if (request.hello.relay && !s->greeted && s->relay != NULL &&
            s->relay(s->ctx, message)) {
            connections_leave(d, s); /* the leader lists it */
            return HF_OK;
        }
        return hello(d, s, &request, start_ns);
    }
    if (rc == HF_OK) {
        rc = rewrite_on_arrival(d, &request, &fields, &error);
    }
    if (rc == HF_OK) {
        return works_on_state(d, s, request.op) ? serve_watched(d, s, &request, fields, start_ns)
                                                : pass_and_route(d, s, &request, fields, start_ns);
    }
    if (s->greeted) { /* the fields of an invalid request cannot be relied on */
        gate_audit(d, s, &(struct op_request){.op = request.op, .origin = request.origin});
    }
    rejected_count_invalid(&d->rejections, &request, rc);
    reply = reply_begin(d, request.id, 0);
    reply.error = error;
    reply_refuse(d, &reply, rc);
    session_send(d, s, &reply, start_ns);
    return rc == HF_E_PROTOCOL || !s->greeted ? HF_E_PROTOCOL : HF_OK;
}

void dispatch_refuse_bytes(struct dispatch *d, struct dispatch_session *s,
                           const char *why)
{
    struct op_reply reply = reply_begin(d, 0, 0);

    reply.error.message = slice_text(why);
    reply_refuse(d, &reply, HF_E_PROTOCOL);
    session_send(d, s, &reply, uv_hrtime());
}
