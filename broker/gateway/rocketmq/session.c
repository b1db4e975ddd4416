/* session.c: see session.h. */
#include "broker/gateway/rocketmq/session.h"

#include "broker/gateway/encode.h"
#include "broker/gateway/rocketmq/operations.h"
#include "proto/secret.h"

#define SESSION_BYTES 16u

struct slice session_of(struct rocketmq_call *c, const Rmq__Resource *group)
{
    static uint64_t gateway[2];
    const char *client = grpc_header(c->grpc, "x-mq-client-id");
    uint8_t member[SECRET_HASH_BYTES], hash[SECRET_HASH_BYTES];

    if (client == NULL || client[0] == '\0' || group == NULL) {
        return (struct slice){0};
    }
    if (gateway[0] == 0 && gateway[1] == 0) {
        unique_number(gateway);
    }
    secret_hmac(slice_text(client), slice_text(group->name), member);
    secret_hmac(slice_of(gateway, sizeof gateway), slice_of(member, sizeof member),
                hash);
    return slice_of(arena_copy(c->asker.arena, hash, SESSION_BYTES), SESSION_BYTES);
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
