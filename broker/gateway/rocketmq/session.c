/* session.c: see session.h. */
#include "broker/gateway/rocketmq/session.h"

#include "broker/gateway/encode.h"
#include "broker/gateway/rocketmq/operations.h"
#include "proto/bytes.h"
#include "proto/secret.h"

#define SESSION_BYTES GRPC_NOTE_BYTES /* 8 of the client's hash, and its salt */
#define SALTS         4096u

/* The first two bytes of a session choose its salt; 0: none is drawn. WEAK: clients that
 * share a salt lose their sessions together, so long work of theirs may be done twice. */
static uint64_t *salt_of(const uint8_t *session)
{
    static uint64_t salts[SALTS];

    return &salts[bytes_get_u16(session) % SALTS];
}

struct slice session_of(struct rocketmq_call *c, const Rmq__Resource *group)
{
    const char *client = c->grpc->headers[GRPC_CLIENT_ID];
    uint8_t hash[SECRET_HASH_BYTES];
    uint64_t *salt, number[2];

    if (client == NULL || client[0] == '\0' || group == NULL) {
        return (struct slice){0};
    }
    secret_hmac(slice_text(client), slice_text(group->name), hash);
    salt = salt_of(hash);
    if (*salt == 0) {
        unique_number(number);
        *salt = number[0] ^ number[1];
    }
    bytes_put_u64(hash + 8, *salt);
    return slice_of(arena_copy(c->asker.arena, hash, SESSION_BYTES), SESSION_BYTES);
}

void session_abandon(struct slice session)
{
    if (session.data != NULL && session.len == SESSION_BYTES &&
        *salt_of(session.data) == bytes_get_u64(session.data + 8)) {
        *salt_of(session.data) = 0;
    }
}

static void answer_ok(struct rocketmq_call *c)
{
    Rmq__Answer answer = RMQ__ANSWER__INIT;

    answer.status = rocketmq_status(c, CODE_OK, slice_text("OK"));
    rocketmq_answer(c, &answer.base);
}

static void beat(struct rocketmq_call *c);

static void on_extended(struct rocketmq_call *c, const struct op_reply *reply)
{
    if (reply->heartbeat.more) {
        beat(c);
    } else {
        answer_ok(c);
    }
}

static void beat(struct rocketmq_call *c)
{
    const Rmq__HeartbeatRequest *in = (const Rmq__HeartbeatRequest *)c->input;
    struct op_request request = {
        .op = OP_HEARTBEAT,
        .heartbeat = {.session = session_of(c, in->group),
                      .lease = {.set = true, .value = SESSION_LEASE_MS}}};

    rocketmq_forward(c, &request, on_extended);
}

void rocketmq_heartbeat(struct rocketmq_call *c)
{
    const Rmq__HeartbeatRequest *in = (const Rmq__HeartbeatRequest *)c->input;

    if (in->client == 2 && session_of(c, in->group).data != NULL) {
        beat(c);
    } else {
        answer_ok(c); /* it holds nothing, or for a time of its own */
    }
}

void rocketmq_client_termination(struct rocketmq_call *c)
{
    answer_ok(c); /* what it holds comes back at the end of the leases */
}
