/* call.c: see call.h. */
#include "broker/gateway/call/call.h"

#include "broker/base/audit_line.h"
#include "broker/base/creator.h"
#include "broker/base/proxy_key.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/call/release.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/net/http.h"
#include "proto/check.h"
#include "proto/client/embed.h"

/* One request to the cluster. It has either `done` or `on_reply`. */
struct step {
    struct call *call;
    call_done_fn done;
    void *ctx;
    call_reply_fn on_reply;
    int expected;     /* a status that is no error for the door; HF_OK: none */
    bool waits;       /* a receive that waits for messages */
    const char *user; /* in the cluster client, which fills it in at login */
    struct client_ticket ticket;
};

static const char no_memory_text[] = "the gateway is out of memory";
static const struct op_error no_memory = {
    .status = HF_E_MEMORY_LOW,
    .message = {(const uint8_t *)no_memory_text, sizeof no_memory_text - 1}};

bool call_json_is_whole(const struct call *call)
{
    return call->json_failures == json_memory_failures();
}

void *call_open_http(struct http_request *http, size_t bytes, call_refuse_fn refuse)
{
    struct call *call = arena_get(&http->arena, bytes);

    CHECK(bytes >= sizeof *call);
    if (call == NULL) {
        http_answer(http, 503, "text/plain", &(struct op_buffer){.failed = true});
        return NULL;
    }
    *call = (struct call){.refuse = refuse,
                          .arena = &http->arena,
                          .json_failures = json_memory_failures(),
                          .http = http,
                          .visitor = &http->visitor,
                          .gone = &http->gone,
                          .on_gone = &http->on_gone,
                          .stopping = http_stops(http)};
    return call;
}

void call_close(struct call *call)
{
    CHECK(!call->ended);
    CHECK(call->pending == 0);
    call->ended = true;
}

void call_refuse(struct call *call, const struct op_error *error)
{
    CHECK(!call->ended);
    CHECK(error->status != HF_OK);
    call->refuse(call, error);
}

void call_refuse_memory(struct call *call)
{
    call_refuse(call, &no_memory);
}

#define KEY_IGNORED                                                                    \
    "the access key was ignored, because the gateway runs without --key-secret-file"

static void explain_ignored_key(const struct call *call, struct op_error *error)
{
    struct slice cause = error_message(error);

    if (call->key_ignored && call->cluster == NULL) {
        error->message = slice_text(KEY_IGNORED);
    } else if (call->key_ignored && (error->status == HF_E_AUTH_FAILED ||
                                     error->status == HF_E_ACCESS_DENIED)) {
        error->message =
            slice_text(arena_print(call->arena, KEY_IGNORED ": %.*s", (int)cause.len,
                                   (const char *)cause.data));
    }
}

bool call_sign_in(struct call *call, struct logins *logins, const char *key,
                  const char *token)
{
    const char *login = key[0] != '\0' ? key : token;
    struct hf_error failure;
    struct op_error error;

    call->cluster = logins_find(logins, login, &failure);
    if (call->cluster != NULL) {
        return true;
    }
    error = error_from_client(&failure);
    if (login == NULL) {
        error.element = slice_text(CALL_NO_CREDENTIALS);
        explain_ignored_key(call, &error);
    }
    call_refuse(call, &error);
    return false;
}

/* ---- requests to the cluster ---- */

/* Hand the outcome to the door, which may end the call. */
static void finish(const struct step *step, const struct op_error *error,
                   const struct op_reply *reply)
{
    struct call *call = step->call;

    CHECK(!call->ended);
    CHECK(call->pending > 0);
    call->pending--;
    if (step->done != NULL && reply == NULL && error->status == step->expected) {
        step->done(step->ctx, NULL, &(struct op_reply){0});
    } else if (step->done != NULL) {
        step->done(step->ctx, error, reply);
    } else if (reply != NULL || error->status == step->expected) {
        step->on_reply(call, reply);
    } else {
        call_refuse(call, error);
    }
}

/* Only a client that has closed just its sending side reads this error. */
static void on_released(void *ctx, int status)
{
    const struct op_error error = {
        .status = HF_E_INVALID_ARGUMENT,
        .message = slice_text("the client closed its side of the connection before the "
                              "response, so it gets no messages")};

    (void)status; /* after a failure the leases expire */
    finish(ctx, &error, NULL);
}

/* The call ends only after the release, so a gateway that stops waits for it. */
static void release_received(struct step *step, const struct op_receive_reply *received)
{
    struct release *r = release_open(step->call->cluster);

    for (uint32_t i = 0; i < received->count; i++) {
        release_add(r, received->messages[i].queue, received->messages[i].receipt,
                    RELEASE_UNSEEN);
    }
    release_close(r, on_released, step);
}

/* The node's line for a failed login has only the gateway's address. The console, whose
 * visitors have no door, logs its sign-ins itself. */
static void audit_failed_login(const struct step *step)
{
    const struct visitor *v = step->call->visitor;
    char from[VISITOR_ADDRESS];

    if (v != NULL && v->door != NULL) {
        audit_line(&(struct audit_event){.user = slice_text(step->user),
                                         .from = visitor_address(v, from),
                                         .credential = slice_text("token"),
                                         .op = slice_text("LOGIN"),
                                         .target = slice_text(v->door)},
                   status_name(HF_E_AUTH_FAILED));
    }
}

static void on_error(const struct step *step, const struct client_call *sent,
                     const struct hf_error *failure)
{
    struct op_error error = error_from_client(failure);

    if (error.status == HF_E_AUTH_FAILED) {
        audit_failed_login(step);
    }
    /* A shutdown ends waiting receives. They return no messages, and the client asks
     * another gateway next. A wait for a job has no such response, so it gets the error. */
    if (step->waits && op_polls(sent->request.op) && *step->call->stopping &&
        (error.status == HF_E_CLOSED || error.status == HF_E_UNKNOWN_OUTCOME)) {
        finish(step, NULL, &(struct op_reply){.op = sent->request.op});
    } else {
        /* The door can go on from this state, whichever attempt brought it about. */
        if (step->expected != HF_OK && sent->retry_status == step->expected) {
            error.status = step->expected;
        }
        error.moved_to = sent->moved_to;
        explain_ignored_key(step->call, &error);
        finish(step, &error, NULL);
    }
}

/* A retry finds its own first attempt, but the client has asked only once. */
static void hide_retry(const struct client_call *sent, const struct op_reply *reply)
{
    const struct op_request *request = &sent->request;

    for (uint32_t i = 0; reply->op == OP_SETTLE && i < reply->settle.count; i++) {
        reply->settle.results[i].already = false;
    }
    if (!sent->numbered) {
        return; /* the client numbers its sends, and may have repeated this one */
    }
    for (uint32_t i = 0; reply->op == OP_PUBLISH && i < reply->publish.count; i++) {
        reply->publish.results[i].duplicate &=
            i < request->publish.count && request->publish.entries[i].dedup_id.len > 0;
    }
    for (uint32_t i = 0;
         reply->op == OP_SEND && i < reply->send.count && i < request->send.count;
         i++) {
        reply->send.results[i].duplicate &= request->send.entries[i].dedup_id.len > 0;
    }
    for (uint32_t i = 0;
         reply->op == OP_TX && i < reply->tx.count && i < request->tx.count; i++) {
        const struct op_send_entry *send = request->tx.items[i].send;

        reply->tx.results[i].duplicate &= send != NULL && send->dedup_id.len > 0;
    }
}

static void unhook(const struct step *step)
{
    struct gone_hook *hook = step->call->on_gone;

    if (hook != NULL && hook->ctx == step) {
        *hook = (struct gone_hook){0};
    }
}

static void on_done(struct client_call *sent, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    struct step *step = sent->ctx;
    struct call *call = step->call;
    const struct op_receive_reply *received;

    (void)kept;
    unhook(step);
    call->retried = sent->doubt;
    if (reply == NULL) {
        on_error(step, sent, error);
        return;
    }
    received = reply->op == OP_RECEIVE ? &reply->receive : NULL;
    if (!*call->gone) {
        visitor_note(call->visitor, step->user, &sent->request, received);
    } else if (received != NULL && !call->door_releases &&
               (received->count > 0 || (step->waits && call->http != NULL))) {
        release_received(step, received);
        return;
    }
    if (sent->doubt) {
        hide_retry(sent, reply);
    }
    finish(step, NULL, reply);
}

static void withdraw(void *ctx)
{
    const struct step *step = ctx;

    client_withdraw(step->ticket);
}

static void begin_wait(struct step *step)
{
    const struct call *call = step->call;

    /* If the gateway's own login only ever waits, it logs in on its lanes alone. */
    if (client_has_token(call->cluster) && *step->user == '\0') {
        step->user = client_user(client_lane(call->cluster));
    }
    if (call->http != NULL) {
        http_wait(call->http);
    }
    if (!*call->gone) {
        visitor_waits(call->visitor, step->user);
    }
}

/* The connection to the cluster is shared, so each request that takes a lease names its worker.
 * False: out of memory. */
static bool name_consumer(const struct call *call, struct op_request *request)
{
    struct slice *consumer = NULL;
    char *room;

    if (request->op == OP_RECEIVE) {
        consumer = &request->receive.consumer;
    } else if (request->op == OP_MODIFY && request->modify.kind == MODIFY_TAKE) {
        consumer = &request->modify.consumer;
    }
    if (consumer == NULL || consumer->len > 0 || call->visitor == NULL ||
        call->visitor->door == NULL) {
        return true;
    }
    room = arena_get(call->arena, LIMIT_ACTOR + 1);
    if (room != NULL) {
        *consumer = visitor_consumer(call->visitor, room);
    }
    return room != NULL;
}

/* The node's audit line needs the client's address. A proxy's person is named in every request,
 * because the node may have to reject that person. False: out of memory. */
static bool name_origin(const struct call *call, struct op_request *request)
{
    const char *person = call->http != NULL ? call->http->person : NULL;
    char *room;

    if (call->visitor == NULL || (person == NULL && !audit_covers(request))) {
        return true;
    }
    room = arena_get(call->arena, VISITOR_ADDRESS);
    if (room == NULL) {
        return false;
    }
    request->origin = visitor_address(call->visitor, room);
    if (person != NULL) {
        request->origin = proxy_key_origin(call->arena, request->origin, person);
    }
    return true;
}

/* Otherwise any of the persons who share a user could lock the others out, or keep a token after
 * leaving the company. */
static bool changes_shared_user(const struct call *call,
                                const struct op_request *request)
{
    return call->http != NULL && call->http->shares_user &&
           (request->op == OP_TOKEN_CREATE || request->op == OP_TOKEN_REVOKE ||
            request->op == OP_USER_SET);
}

static void begin(struct step wanted, const struct op_request *request)
{
    struct call *call = wanted.call;
    struct op_request named = *request;
    struct client_ticket ticket = {0};
    struct step *step;
    bool gone;

    CHECK(!call->ended);
    CHECK(call->cluster != NULL);
    call->pending++;
    if (changes_shared_user(call, request)) {
        finish(&wanted,
               &(struct op_error){
                   .status = HF_E_ACCESS_DENIED,
                   .message =
                       slice_text("the default user of the proxy login cannot change "
                                  "users or tokens: ask for a user of your own")},
               NULL);
        return;
    }
    step = arena_copy(call->arena, &wanted, sizeof wanted);
    if (step == NULL || !name_consumer(call, &named) || !name_origin(call, &named) ||
        call->arena->failed || (call->http != NULL && !call_json_is_whole(call))) {
        finish(&wanted, &no_memory, NULL);
        return;
    }
    /* A receive that waits would go on after its person has been locked out. */
    if (call->http != NULL && call->http->shares_user && named.op == OP_RECEIVE) {
        named.receive.wait_ms = 0;
    }
    step->user = client_user(call->cluster);
    step->waits = op_wait_ms(&named) != 0;
    if (step->waits) {
        begin_wait(step);
    }
    gone = step->waits && *call->gone;
    if (step->waits && !gone && call->on_gone != NULL) {
        *call->on_gone = (struct gone_hook){withdraw, step};
    }
    /* Once it is forwarded, the step belongs to on_done, which may free it. */
    if (client_forward(call->cluster, &named, on_done, step,
                       gone ? &ticket : &step->ticket) != HF_OK) {
        unhook(step);
        finish(step, &no_memory, NULL);
    } else if (gone) {
        client_withdraw(ticket);
    }
}

void call_send(struct call *call, const struct op_request *request,
               call_reply_fn on_reply)
{
    call_expect(call, request, HF_OK, on_reply);
}

void call_expect(struct call *call, const struct op_request *request, int expected,
                 call_reply_fn on_reply)
{
    begin((struct step){.call = call, .on_reply = on_reply, .expected = expected},
          request);
}

void call_try(struct call *call, const struct op_request *request, call_done_fn done,
              void *ctx)
{
    begin((struct step){.call = call, .done = done, .ctx = ctx}, request);
}

void call_ensure_queue(struct call *call, struct slice queue, const char *creator,
                       struct pairs *attributes, struct pairs *labels,
                       call_done_fn done, void *ctx)
{
    const struct step step = {call, done, ctx, .expected = HF_E_QUEUE_EXISTS};
    struct op_request create = {.op = OP_QUEUE_CREATE, .queue_create.queue = queue};
    bool failed = false;

    if (creator != NULL) {
        pairs_text(labels, CREATOR_LABEL, slice_text(creator));
    }
    create.queue_create.attributes = pairs_close(attributes, call->arena, &failed);
    create.queue_create.labels = pairs_close(labels, call->arena, &failed);
    if (failed) {
        done(ctx, &no_memory, NULL);
    } else {
        begin(step, &create);
    }
}

/* ---- memory ---- */

static bool enough_memory(struct call *call, bool allocated)
{
    CHECK(!call->ended);
    if (!allocated) {
        call_refuse_memory(call);
    }
    return allocated;
}

void *call_alloc(struct call *call, size_t bytes)
{
    void *memory = arena_get(call->arena, bytes);

    return enough_memory(call, memory != NULL) ? memory : NULL;
}

bool call_keep(struct call *call, struct slice *s)
{
    const uint8_t *copy = arena_copy(call->arena, s->data, s->len);

    if (copy != NULL) {
        s->data = copy;
    }
    return enough_memory(call, copy != NULL);
}

bool call_keep_message(struct call *call, struct op_message *m)
{
    return call_keep(call, &m->queue) && call_keep(call, &m->receipt) &&
           call_keep(call, &m->body) && call_keep(call, &m->attributes) &&
           call_keep(call, &m->group) && call_keep(call, &m->tag);
}

bool call_keep_pairs(struct call *call, struct pairs *pairs, struct slice *out)
{
    bool failed = false;

    *out = pairs_close(pairs, call->arena, &failed);
    return enough_memory(call, !failed);
}
