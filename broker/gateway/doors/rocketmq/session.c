/* session.c: see session.h. */
#include "broker/gateway/doors/rocketmq/session.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "proto/bytes.h"
#include "proto/secret.h"

#define SESSION_BYTES GRPC_NOTE_BYTES /* 8 of the client's hash, and its salt */

/* The first two bytes of a session choose its salt; 0: none is drawn. WEAK: clients that
 * share a salt lose their sessions together, so long work of theirs may be done twice. */
static uint64_t *salt_of(struct rocketmq *door, const uint8_t *session)
{
    return &door->salts[bytes_get_u16(session) % DOOR_SALTS];
}

/* The salt of this client, and its hash. NULL: it does not say who it is. */
static uint64_t *find_salt(const struct rocketmq_call *c, const Rmq__Resource *group,
                           uint8_t hash[SECRET_HASH_BYTES])
{
    const char *client = c->grpc->headers[GRPC_CLIENT_ID];

    if (client == NULL || client[0] == '\0' || group == NULL ||
        group->name[0] == '\0') {
        return NULL;
    }
    secret_hmac(slice_text(client), slice_text(group->name), hash);
    return salt_of(c->door, hash);
}

struct slice rocketmq_session_of(struct rocketmq_call *c, const Rmq__Resource *group)
{
    uint8_t hash[SECRET_HASH_BYTES];
    uint64_t *salt = find_salt(c, group, hash);
    uint64_t number[2];
    const void *copy;

    if (salt == NULL) {
        return (struct slice){0};
    }
    if (*salt == 0) {
        unique_number(number);
        *salt = number[0] ^ number[1];
    }
    bytes_put_u64(hash + 8, *salt);
    copy = arena_copy(c->call.arena, hash, SESSION_BYTES);
    return slice_of(copy, copy != NULL ? SESSION_BYTES : 0);
}

void rocketmq_session_abandon(void *door, struct slice session)
{
    if (session.data != NULL && session.len == SESSION_BYTES &&
        *salt_of(door, session.data) == bytes_get_u64(session.data + 8)) {
        *salt_of(door, session.data) = 0;
    }
}

static void answer_ok(struct rocketmq_call *c)
{
    Rmq__Answer answer = RMQ__ANSWER__INIT;

    answer.status = rocketmq_status(c, CODE_OK, slice_text("OK"));
    rocketmq_answer(c, &answer.base);
}

static void on_extended(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;

    if (reply->heartbeat.more) {
        call_send(&c->call, c->state, on_extended);
    } else {
        answer_ok(c);
    }
}

/* What a client says that it is does not count: the push consumer for Go calls itself a simple
 * one. A client that never asked for a push has no salt, unless it shares one. */
void rocketmq_heartbeat(struct rocketmq_call *c)
{
    const Rmq__HeartbeatRequest *in = (const Rmq__HeartbeatRequest *)c->input;
    uint8_t hash[SECRET_HASH_BYTES];
    const uint64_t *salt = find_salt(c, in->group, hash);
    struct op_request *request;

    if (in->group != NULL) {
        rocketmq_consumers_heard(c, slice_text(in->group->name));
    }
    if (salt == NULL || *salt == 0) {
        answer_ok(c);
        return;
    }
    request = call_alloc(&c->call, sizeof *request);
    if (request != NULL) {
        *request = (struct op_request){
            .op = OP_HEARTBEAT,
            .heartbeat = {.session = rocketmq_session_of(c, in->group),
                          .lease = {true, SESSION_LEASE_MS}}};
        c->state = request;
        call_send(&c->call, request, on_extended);
    }
}

/* What it holds comes back at the end of the leases, and no sooner: clients for Java say this
 * while their listeners still work. */
void rocketmq_client_termination(struct rocketmq_call *c)
{
    const Rmq__HeartbeatRequest *in = (const Rmq__HeartbeatRequest *)c->input;

    if (in->group != NULL) {
        rocketmq_consumers_forget(c, slice_text(in->group->name));
    }
    rocketmq_producers_forget(c);
    answer_ok(c);
}
