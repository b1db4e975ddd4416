/* dispatch.c: see dispatch.h. */
#include "broker/gateway/doors/rocketmq/dispatch.h"

#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/signature.h"
#include "broker/gateway/doors/rocketmq/strings.h"
#include "proto/clock.h"

#define SERVICE "/apache.rocketmq.v2.MessagingService/"

static const struct {
    const char *name;
    const ProtobufCMessageDescriptor *input;
    void (*run)(struct rocketmq_call *c);
    bool stream;
} operations[] = {
    {"SendMessage", &rmq__send_request__descriptor, rocketmq_send_message, false},
    {"ReceiveMessage", &rmq__receive_request__descriptor, rocketmq_receive_message,
     false},
    {"AckMessage", &rmq__ack_request__descriptor, rocketmq_ack_message, false},
    {"ChangeInvisibleDuration", &rmq__invisible_request__descriptor,
     rocketmq_change_invisible_duration, false},
    {"ForwardMessageToDeadLetterQueue", &rmq__dead_letter_request__descriptor,
     rocketmq_forward_to_dead_letters, false},
    {"RecallMessage", &rmq__recall_request__descriptor, rocketmq_recall_message, false},
    {"QueryRoute", &rmq__route_request__descriptor, rocketmq_query_route, false},
    {"QueryAssignment", &rmq__assignment_request__descriptor, rocketmq_query_assignment,
     false},
    {"Heartbeat", &rmq__heartbeat_request__descriptor, rocketmq_heartbeat, false},
    {"Telemetry", &rmq__command__descriptor, rocketmq_telemetry, true},
    {"NotifyClientTermination", &rmq__heartbeat_request__descriptor,
     rocketmq_client_termination, false},
    {"EndTransaction", &rmq__end_request__descriptor, rocketmq_end_transaction, false},
};

#define OPERATIONS (sizeof operations / sizeof operations[0])

void rocketmq_answered(const struct rocketmq_call *c)
{
    const struct rocketmq_config *config = &c->door->config;

    config->answered(config->ctx, rocketmq_code_http(c->code), c->waits, c->grpc->gone,
                     (uint64_t)(clock_mono_us() - c->begun_us));
}

/* ---- calls ---- */

static void *arena_alloc(void *arena, size_t bytes)
{
    return arena_get(arena, bytes);
}

static void arena_free(void *arena, void *memory)
{
    (void)arena;
    (void)memory; /* goes with the arena */
}

static bool sign_in(struct rocketmq_call *c)
{
    const struct rocketmq_config *config = &c->door->config;
    char token[ACCESS_KEY_SECRET_BYTES];
    const char *why = rocketmq_signature_check(c, config->key_secret, token);

    if (why != NULL) {
        rocketmq_refuse(c, CODE_UNAUTHORIZED, "%s", why);
        return false;
    }
    c->login = rocketmq_names_hash(slice_text(token));
    return call_sign_in(&c->call, config->logins, token, NULL);
}

void rocketmq_dispatch(void *ctx, struct grpc_call *grpc)
{
    const char *path = grpc->headers[GRPC_PATH];
    const char *name = path != NULL && strncmp(path, SERVICE, strlen(SERVICE)) == 0
                           ? path + strlen(SERVICE)
                           : "";
    ProtobufCAllocator allocator = {arena_alloc, arena_free, &grpc->arena};
    struct rocketmq_call *c;
    size_t i = 0;

    while (i < OPERATIONS && strcmp(operations[i].name, name) != 0) {
        i++;
    }
    if (i == OPERATIONS && path != NULL && strcmp(path, GRPC_HEALTH_CHECK) == 0) {
        const struct rocketmq_config *config = &((struct rocketmq *)ctx)->config;

        config->check_health(config->ctx, grpc);
        return;
    }
    if (i == OPERATIONS) {
        grpc_end(grpc, GRPC_UNIMPLEMENTED, "this method is not supported");
        return;
    }
    c = arena_get(&grpc->arena, sizeof *c);
    if (c == NULL) {
        grpc_end(grpc, GRPC_UNAVAILABLE, "out of memory");
        return;
    }
    *c = (struct rocketmq_call){
        .call = {.refuse = rocketmq_refuse_error,
                 .arena = &grpc->arena,
                 .visitor = &c->visitor,
                 .gone = &grpc->gone,
                 .on_gone = &grpc->on_gone,
                 .stopping = grpc->stopping},
        .grpc = grpc,
        .client = grpc->headers[GRPC_CLIENT_ID],
        .space = grpc->headers[GRPC_NAMESPACE],
        .door = ctx,
        .stream = operations[i].stream,
        .code = CODE_OK,
        .begun_us = clock_mono_us(),
        .input = protobuf_c_message_unpack(operations[i].input, &allocator,
                                           grpc->message.len, grpc->message.data)};
    visitor_init(&c->visitor, c->door->config.visitors, "rocketmq", grpc->socket,
                 grpc->headers[GRPC_CLIENT_ID]);
    if (c->input == NULL) {
        rocketmq_refuse(c, CODE_BAD_REQUEST, "the request cannot be decoded");
    } else if (rocketmq_strings_check(c) && sign_in(c)) {
        operations[i].run(c);
    }
}
