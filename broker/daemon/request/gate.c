/* gate.c: who may pass: logins, rights, and the line in the log about what an
 * administrator did. */
#include "broker/daemon/request/access.h"
#include "broker/daemon/request/audit.h"
#include "broker/daemon/request/dispatch_inside.h"
#include "broker/base/log.h"
#include "broker/base/networks.h"
#include "broker/base/proxy_key.h"
#include "proto/host_port.h"
#include "raftlog/machine/access/namesake.h"

#include <stdio.h>
#include <string.h>

/* ---- audit ---- */

void dispatch_trust_gateways(struct dispatch *d, const char *networks)
{
    d->trusted_gateways = networks;
}

/* A gateway logs in with its client's credential, so only its address tells it apart from
 * that client. */
static bool is_trusted_gateway(const struct dispatch *d, const struct dispatch_session *s)
{
    char host[sizeof s->peer];
    uint16_t port;

    return d->trusted_gateways != NULL &&
           host_port_split(s->peer, 0, host, sizeof host, &port) &&
           networks_contain(d->trusted_gateways, host);
}

static struct audit_event client_of(const struct dispatch *d,
                                    const struct dispatch_session *s,
                                    const struct op_request *request)
{
    const struct slice peer = slice_text(s->peer);
    struct slice address;
    const struct slice person = proxy_key_person(request->origin, &address);

    if (address.len > 0 && is_trusted_gateway(d, s)) {
        return (struct audit_event){.from = address, .via = peer, .person = person};
    }
    return (struct audit_event){.from = peer, .claimed = address, .person = person};
}

void gate_audit(struct dispatch *d, const struct dispatch_session *s,
                const struct op_request *request)
{
    struct audit_event who;

    if (!audit_covers(request)) {
        return;
    }
    who = client_of(d, s, request);
    if (s->auth.known) {
        who.user = slice_text(s->auth.user);
        who.credential = slice_text(s->auth.credential);
    }
    d->audit = audit_begin(&who, request, dispatch_date_offset_ms(d));
}

static void audit_failed_login(const struct dispatch *d, const struct dispatch_session *s,
                               const struct op_request *request, int status)
{
    struct audit_event event = client_of(d, s, request);

    event.user = slice_text(s->auth.user);
    event.credential = slice_text(s->auth.credential);
    event.op = slice_text("LOGIN");
    audit_line(&event, status_name(status));
}

/* ---- logins ---- */

static int refuse_login(struct dispatch_session *s, struct op_reply *reply,
                        const char *element, const char *why)
{
    s->auth.known = false;
    reply->auth = (struct op_auth_reply){.done = false};
    reply->error.status = HF_E_RATE_LIMITED;
    reply->error.element = slice_text(element);
    reply->error.message = slice_text(why);
    return HF_E_RATE_LIMITED;
}

static bool has_place(struct dispatch_session *s, struct machine *m)
{
    enum dispatch_rank rank = RANK_USER;

    if (s->auth.root) {
        rank = RANK_ROOT;
    } else if ((auth_rights(&s->auth, m, slice_text(""), true) & RIGHT_CLUSTER) != 0) {
        rank = RANK_ADMINISTRATOR;
    }
    return s->has_place == NULL || s->has_place(s->ctx, rank);
}

/* One more connection of the user it is now. */
static int count_user(struct dispatch *d, struct dispatch_session *s,
                      struct op_reply *reply)
{
    struct machine_user user;
    uint32_t own_max =
        machine_find_user(raftlog_machine(d->log), slice_text(s->auth.user), &user)
            ? user.connections_max
            : 0;

    quota_leave(&d->users, s->of_user);
    s->of_user = s->auth.root ? NULL : quota_enter_within(&d->users, s->auth.user, own_max);
    if (s->auth.root || s->of_user != NULL) {
        return HF_OK;
    }
    return refuse_login(
        s, reply, "user",
        own_max != 0
            ? "the user has reached its connection limit: close some connections"
            : "the user has reached max-connections-per-user: close some connections");
}

/* The name of a user that does not exist may be a mistyped password, so it is left out. */
static void count_failed_login(struct dispatch *d, const struct auth *a)
{
    const bool exists = a->user[0] != '\0' &&
                        machine_find_user(raftlog_machine(d->log), slice_text(a->user),
                                          &(struct machine_user){0});

    d->metrics->logins_failed++;
    if (a->cause != NULL) {
        rejections_add_login(&d->rejections, exists ? a->user : "", a->credential, a->cause);
    }
}

/* Check a password, unless its address has guessed too often. Tokens are too long to be guessed, and
 * a trusted gateway slows down each of its clients by itself. */
static int check_password(struct dispatch *d, struct dispatch_session *s,
                          const struct op_auth_continue *op, int64_t now_ms,
                          struct op_reply *reply)
{
    struct machine *m = raftlog_machine(d->log);
    char host[sizeof s->peer];
    struct throttle_key key;
    uint16_t port;
    int64_t wait_ms;
    int rc;

    if (s->auth.exchange == NULL || is_trusted_gateway(d, s) ||
        !host_port_split(s->peer, 0, host, sizeof host, &port)) {
        return auth_continue(&s->auth, m, op, &d->arena, reply);
    }
    key = throttle_key(host, s->auth.exchange->user);
    wait_ms = throttle_wait_ms(&d->guesses, key, now_ms);
    if (wait_ms > 0) {
        memcpy(s->auth.user, s->auth.exchange->user, sizeof s->auth.user); /* for the audit log */
        reply->error.retry_after_ms = wait_ms;
        return refuse_login(s, reply, "password",
                            "too many wrong passwords from your address: try again in a few seconds");
    }
    rc = auth_continue(&s->auth, m, op, &d->arena, reply);
    if (rc == HF_E_AUTH_FAILED) {
        throttle_add(&d->guesses, key, 1, now_ms);
    }
    return rc;
}

static int login(struct dispatch *d, struct dispatch_session *s,
                 const struct op_request *request, uint64_t start_ns)
{
    struct machine *m = raftlog_machine(d->log);
    struct op_reply reply = reply_begin(d, request->id, request->op);
    bool before = s->auth.known;
    bool full = false;
    int rc;

    if (m == NULL) {
        session_refuse(d, s, request, HF_E_UNAVAILABLE, NULL, start_ns);
        return HF_OK;
    }
    s->auth.known = false; /* until it has proved it anew */
    switch (request->op) {
    case OP_AUTH_START:
        rc = auth_start(&d->rules, &s->auth, m, &request->auth_start, &d->arena, &reply);
        break;
    case OP_AUTH_CONTINUE:
        rc = check_password(d, s, &request->auth_continue, (int64_t)(start_ns / 1000000), &reply);
        break;
    default:
        rc = auth_token(&d->rules, &s->auth, m, &request->auth_token, s->private,
                        raftlog_now_ms(d->log), &reply);
        break;
    }
    if (rc == HF_E_AUTH_FAILED) {
        count_failed_login(d, &s->auth);
        log_line(LOG_WARN, "auth", "refused from=%s actor=%.*s: %.*s",
                 s->peer[0] != '\0' ? s->peer : "-", (int)s->actor_len, s->actor,
                 (int)reply.error.message.len, (const char *)reply.error.message.data);
    } else if (s->auth.known && !has_place(s, m)) {
        full = true;
        d->metrics->connections_refused++;
        rc = refuse_login(s, &reply, "connections", DISPATCH_NODE_IS_FULL);
    } else if (s->auth.known) {
        d->metrics->logins += !before;
        rc = count_user(d, s, &reply);
    }
    if (rc != HF_OK) {
        audit_failed_login(d, s, request, rc);
        reply_refuse(d, &reply, rc);
    }
    (void)session_send(d, s, &reply, start_ns);
    return full || s->auth.failures >= AUTH_TRIES ? HF_E_AUTH_FAILED : HF_OK;
}

/* ---- how much ---- */

void dispatch_set_limits(struct dispatch *d, const struct dispatch_limits *limits)
{
    d->addresses.connections_max = limits->connections_per_address;
    d->users.connections_max = limits->connections_per_user;
    d->addresses.rate = limits->requests_per_second;
    d->users.rate = limits->requests_per_second;
}

bool dispatch_session_from(struct dispatch *d, struct dispatch_session *s,
                           const char *address)
{
    s->of_address = quota_enter(&d->addresses, address);
    if (s->of_address == NULL) {
        return false;
    }
    connections_join(d, s);
    return true;
}

/* Requests a second: of its user, else of its address. */
static bool within_rate(struct dispatch *d, struct dispatch_session *s,
                        const struct op_request *request, uint64_t start_ns)
{
    struct op_error error = {
        .element = slice_text("requests"),
        .message = slice_text("max-requests-per-second exceeded: send fewer "
                              "requests, or use batches")};

    if (s->auth.known && s->auth.root) {
        return true;
    }
    if (s->of_user != NULL) {
        error.retry_after_ms = quota_take(&d->users, s->of_user, start_ns);
    } else if (s->of_address != NULL) {
        error.retry_after_ms = quota_take(&d->addresses, s->of_address, start_ns);
    }
    if (error.retry_after_ms == 0) {
        return true;
    }
    d->metrics->rate_limited++;
    session_refuse(d, s, request, HF_E_RATE_LIMITED, &error, start_ns);
    return false;
}

/* ---- rights ---- */

static bool is_login(enum op_code op)
{
    return op == OP_AUTH_START || op == OP_AUTH_CONTINUE || op == OP_AUTH_TOKEN;
}

static void refuse_with(struct dispatch *d, struct dispatch_session *s,
                        const struct op_request *request, int status, const char *why,
                        uint64_t start_ns)
{
    struct op_error error = {.message = slice_text(why)};

    session_refuse(d, s, request, status, &error, start_ns);
}

struct slice gate_viewer(const struct dispatch *d, const struct dispatch_session *s)
{
    if (!d->rules.config.required || (s->auth.known && s->auth.root)) {
        return (struct slice){0};
    }
    return slice_text(s->auth.known ? s->auth.user : "");
}

struct slice gate_session_owner(const struct dispatch *d, const struct dispatch_session *s,
                                struct slice consumer_session)
{
    const struct slice user = gate_viewer(d, s);
    struct machine *m = raftlog_machine(d->log);

    return user.len > 0 && !machine_knows_consumer(m, consumer_session) ? user
                                                                        : (struct slice){0};
}

struct slice gate_producer(const struct dispatch *d, struct dispatch_session *s, struct slice topic)
{
    struct slice user = gate_viewer(d, s);

    return user.data != NULL &&
                   (auth_rights(&s->auth, raftlog_machine(d->log), topic, false) & RIGHT_MANAGE) == 0
               ? user
               : (struct slice){0};
}

bool gate_knows_no_users(const struct dispatch *d)
{
    struct raftlog_status status;

    raftlog_status(d->log, &status);
    return strcmp(status.state, "blank") == 0;
}

/* A node with an empty disk tells everybody that it is one: in an emergency there may be no
 * other. Once it is a member its guests have to log in, on a new connection. They get
 * Unavailable, because clients take AuthFailed as final. */
static int guest_pass(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns,
                      bool *answered)
{
    if (!gate_knows_no_users(d)) {
        refuse_with(d, s, request, HF_E_UNAVAILABLE,
                    "this node is now a member of a cluster that requires a login: "
                    "reconnect and log in", start_ns);
        return HF_E_AUTH_FAILED;
    }
    *answered = false;
    if (request->op == OP_NODE_STATUS
            ? request->node_status.digest || request->node_status.range != HISTORY_NONE
            : !dispatch_is_for_leader(d, s, request->op)) {
        *answered = true;
        session_refuse(d, s, request, HF_E_UNAVAILABLE, NULL, start_ns);
    }
    return HF_OK;
}

/* It tells no more than HELLO and /readyz, which need no login either. */
static void answer_readiness(struct dispatch *d, struct dispatch_session *s,
                             const struct op_request *request, uint64_t start_ns)
{
    struct op_reply reply = reply_begin(d, request->id, request->op);
    struct op_node_status_reply node;
    struct raftlog_status status;

    dispatch_node_status(d, &status, &node);
    if (!dispatch_leads(d)) {
        reply_refuse(d, &reply, HF_E_NOT_LEADER);
    } else if (health_sends_are_stuck(&node)) {
        reply.error.message = slice_text(HEALTH_SENDS_STUCK);
        reply_refuse(d, &reply, HF_E_UNAVAILABLE);
    } else {
        reply.node_status = (struct op_node_status_reply){.node = node.node,
                                                          .leader_id = node.leader_id,
                                                          .leader = node.leader,
                                                          .term = node.term,
                                                          .cluster_id = node.cluster_id};
    }
    (void)session_send(d, s, &reply, start_ns);
}

/* The users that belong to a person whom a proxy has signed in. */
struct person {
    const char *acts_as;
    bool acts_as_own;
    bool is_disabled;
    char user[LIMIT_USER + 1]; /* One of them, and a disabled one if there is any; may be "". */
};

static void note_own_user(void *ctx, struct slice name, bool disabled)
{
    struct person *p = ctx;

    p->acts_as_own = p->acts_as_own || slice_equal(name, slice_text(p->acts_as));
    if (!p->is_disabled) {
        p->is_disabled = disabled;
        (void)snprintf(p->user, sizeof p->user, "%.*s", (int)name.len, (const char *)name.data);
    }
}

/* A person who has a user never gets the proxy login's default user, which may have more
 * permissions. This only ever rejects, so the gateway that names the person need not be trusted. The
 * status is not AuthFailed, because other persons share the connection. */
static int check_person(struct dispatch *d, const struct auth *a,
                        const struct op_request *request, struct op_error *error)
{
    struct slice address;
    const struct slice person = proxy_key_person(request->origin, &address);
    char name[LIMIT_USER + 1];
    struct person p;

    if (person.len == 0 || strcmp(a->credential, "token:" PROXY_KEY_NAME) != 0 ||
        !proxy_key_own_user(person, name)) {
        return HF_OK;
    }
    p = (struct person){.acts_as = a->user};
    namesake_each(raftlog_machine(d->log), slice_text(name), note_own_user, &p);
    if (p.user[0] == '\0' || (p.acts_as_own && !p.is_disabled)) {
        return HF_OK;
    }
    error->status = HF_E_ACCESS_DENIED;
    error->message = slice_text(arena_print(
        &d->arena, "your user %s %s: ask an administrator", p.user,
        p.is_disabled ? "is disabled" : "may not sign in through the proxy under this name"));
    return HF_E_ACCESS_DENIED;
}

int gate_pass(struct dispatch *d, struct dispatch_session *s,
              const struct op_request *request, uint64_t start_ns, bool *answered)
{
    struct machine *m = raftlog_machine(d->log);
    struct op_error error = {0};
    int rc;

    *answered = true;
    if (is_login(request->op)) {
        return login(d, s, request, start_ns);
    }
    if (request->op == OP_PING) {
        *answered = false;
        return HF_OK;
    }
    if (request->op == OP_NODE_STATUS && request->node_status.want_ready) {
        answer_readiness(d, s, request, start_ns);
        return HF_OK;
    }
    gate_audit(d, s, request); /* before anything can be answered */
    if (!within_rate(d, s, request, start_ns)) {
        return HF_OK;
    }
    if (!d->rules.config.required) {
        *answered = false;
    } else if (!s->auth.known && s->guest) {
        return guest_pass(d, s, request, start_ns, answered);
    } else if (!s->auth.known) {
        refuse_with(d, s, request, HF_E_AUTH_FAILED,
                    "authentication required: log in with AUTH_START or AUTH_TOKEN "
                    "first (holdfast --user, --token-file)",
                    start_ns);
    } else if (dispatch_is_for_leader(d, s, request->op) && !dispatch_leads(d)) {
        *answered = false; /* it goes elsewhere; what is known here of rights may be old */
    } else if (m == NULL) {
        session_refuse(d, s, request, HF_E_UNAVAILABLE, NULL, start_ns);
    } else if (!auth_holds(&s->auth, m, raftlog_now_ms(d->log))) {
        refuse_with(d, s, request, HF_E_AUTH_FAILED,
                    "the user was removed or disabled, or its password or token has "
                    "changed: log in again",
                    start_ns);
        return HF_E_AUTH_FAILED;
    } else {
        rc = check_person(d, &s->auth, request, &error);
        if (rc == HF_OK) {
            rc = access_check(&s->auth, m, request, &d->arena, &error);
        }
        *answered = rc != HF_OK;
    }
    if (*answered && (error.status == HF_E_ACCESS_DENIED || error.status == HF_E_UNAVAILABLE)) {
        d->metrics->access_denied += error.status == HF_E_ACCESS_DENIED;
        session_refuse(d, s, request, error.status, &error, start_ns);
    }
    return HF_OK;
}

/* May it still wait for these messages? Another request may be using the dispatch's arena. */
static bool may_wait(struct dispatch *d, struct dispatch_session *s,
                     const struct request *r)
{
    const struct receive *receive = (const struct receive *)(const void *)r;
    struct op_request request;
    struct op_error error = {0};
    struct arena arena;
    int rc = HF_OK;

    if (r->op != OP_SUBSCRIBE && !op_polls(r->op)) {
        return true;
    }
    arena_init(&arena, DISPATCH_ARENA_BYTES);
    memset(&request, 0, sizeof request);
    if (r->op == OP_SUBSCRIBE) {
        request.subscribe.queue = subscription_queue(r);
    } else {
        rc = op_decode_fields(slice_of(receive->fields, receive->fields_len), r->op, &arena,
                              &request, &error);
    }
    request.op = r->op;
    if (rc == HF_OK) {
        rc = access_check(&s->auth, raftlog_machine(d->log), &request, &arena, &error);
    }
    arena_done(&arena);
    return rc == HF_OK;
}

bool gate_may_deliver(struct dispatch *d, const struct request *r)
{
    struct dispatch_session *s = r->session;

    if (!d->rules.config.required || s == NULL || !s->auth.known) {
        return true;
    }
    return auth_holds(&s->auth, raftlog_machine(d->log), raftlog_now_ms(d->log)) &&
           (s->rights_seen == s->auth.checked || may_wait(d, s, r));
}

bool dispatch_requires_login(const struct dispatch *d)
{
    return d->rules.config.required;
}

bool dispatch_session_is_in(const struct dispatch *d, const struct dispatch_session *s)
{
    return s->greeted && (!d->rules.config.required || s->auth.known);
}

bool dispatch_session_may_stay(struct dispatch *d, struct dispatch_session *s)
{
    struct machine *m = raftlog_machine(d->log);

    if (!d->rules.config.required || !s->auth.known || m == NULL) {
        return true;
    }
    if (!auth_holds(&s->auth, m, raftlog_now_ms(d->log))) {
        return false;
    }
    if (s->rights_seen == s->auth.checked) {
        return true;
    }
    for (const struct request *r = s->requests; r != NULL; r = r->next) {
        if (!may_wait(d, s, r)) {
            return false;
        }
    }
    s->rights_seen = s->auth.checked;
    return true;
}
