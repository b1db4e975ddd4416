/* call.c: see call.h. */
#include "broker/gateway/doors/rocketmq/call.h"

#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "broker/message/text.h"

#include <stdarg.h>
#include <stdio.h>

#define SECOND_MAX 253402300799ll /* the end of the year 9999 */

/* ---- answers ---- */

void rocketmq_add(struct rocketmq_call *c, const ProtobufCMessage *message)
{
    uint8_t *room = grpc_add(c->grpc, protobuf_c_message_get_packed_size(message));

    if (room != NULL) {
        (void)protobuf_c_message_pack(message, room); /* exactly these bytes */
    }
}

void rocketmq_end(struct rocketmq_call *c)
{
    struct grpc_call *grpc = c->grpc;

    call_close(&c->call);
    rocketmq_answered(c);
    if (c->stream) {
        grpc_next(grpc);
    } else {
        grpc_end(grpc, GRPC_OK, NULL);
    }
}

static void respond(struct rocketmq_call *c, const ProtobufCMessage *answer)
{
    if (c->respond != NULL) {
        c->respond(c, answer);
    } else {
        rocketmq_add(c, answer);
        rocketmq_end(c);
    }
}

void rocketmq_answer(struct rocketmq_call *c, const ProtobufCMessage *answer)
{
    if (c->call.arena->failed) { /* a text in it may be missing */
        call_refuse_memory(&c->call);
        return;
    }
    respond(c, answer);
}

static void refuse(struct rocketmq_call *c, enum code code, char *message)
{
    Rmq__Status status = RMQ__STATUS__INIT;
    Rmq__InvisibleAnswer answer =
        RMQ__INVISIBLE_ANSWER__INIT; /* all responses begin with a status */

    if (c->call.arena->failed) { /* the request may only seem to be wrong */
        code = CODE_TOO_MANY_REQUESTS;
        message = "the gateway is out of memory";
    }
    status.code = (int32_t)code;
    status.message = message;
    answer.status = &status;
    /* A client takes its new handle from the response, even from an error. */
    if (c->input != NULL &&
        c->input->descriptor == &rmq__invisible_request__descriptor) {
        answer.receipt = ((const Rmq__InvisibleRequest *)c->input)->receipt;
    }
    if (c->log_topic != NULL && c->log_group != NULL) {
        rocketmq_warn(c->door, "rejected a consumer", message,
                      slice_text(c->log_topic->name), slice_text(c->log_group->name));
    }
    c->code = code;
    respond(c, &answer.base);
}

void rocketmq_refuse(struct rocketmq_call *c, enum code code, const char *format, ...)
{
    char message[256];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(message, sizeof message, format, args);
    va_end(args);
    text_mend(TEXT_NO_NUL, message, (uint32_t)strlen(message), '?');
    refuse(c, code, message);
}

void rocketmq_refuse_error(void *ctx, const struct op_error *error)
{
    refuse(ctx, rocketmq_code_of(error), rocketmq_text(ctx, error_message(error)));
}

Rmq__Status *rocketmq_status(struct rocketmq_call *c, enum code code,
                             struct slice message)
{
    static const Rmq__Status no_memory = {
        PROTOBUF_C_MESSAGE_INIT(&rmq__status__descriptor), CODE_TOO_MANY_REQUESTS, ""};
    Rmq__Status *status = arena_get(c->call.arena, sizeof *status);

    if (status == NULL) {
        return (Rmq__Status *)&no_memory; /* protobuf-c only reads it */
    }
    rmq__status__init(status);
    status->code = (int32_t)code;
    status->message = rocketmq_text(c, message);
    return status;
}

Rmq__Status *rocketmq_status_of(struct rocketmq_call *c, const struct op_error *error)
{
    static const Rmq__Status ok = {PROTOBUF_C_MESSAGE_INIT(&rmq__status__descriptor),
                                   CODE_OK, "OK"};

    return error->status == HF_OK
               ? (Rmq__Status *)&ok
               : rocketmq_status(c, rocketmq_code_of(error), error_message(error));
}

/* ---- calls to the cluster ---- */

void rocketmq_set_labels(struct rocketmq_call *c, struct slice queue,
                         struct pairs *labels, call_done_fn done, void *ctx)
{
    struct op_request request = {
        .op = OP_QUEUE_SET, .queue_set = {.queue = queue, .attributes = PAIRS_NONE}};

    if (call_keep_pairs(&c->call, labels, &request.queue_set.labels)) {
        call_try(&c->call, &request, done, ctx);
    }
}

/* ---- memory ---- */

char *rocketmq_text(struct rocketmq_call *c, struct slice s)
{
    char *text = arena_get(c->call.arena, (size_t)s.len + 1);

    if (text == NULL) {
        return "";
    }
    if (s.len > 0) {
        memcpy(text, s.data, s.len);
    }
    text_mend(TEXT_NO_NUL, text, s.len, '?'); /* clients reject invalid strings */
    return text;
}

/* ---- times ---- */

int64_t rocketmq_ms(const Rmq__Time *time)
{
    int64_t seconds;

    if (time == NULL) {
        return 0;
    }
    seconds = time->seconds > SECOND_MAX    ? SECOND_MAX
              : time->seconds < -SECOND_MAX ? -SECOND_MAX
                                            : time->seconds;
    return seconds * 1000 + ((int64_t)time->nanos + 999999) / 1000000;
}

Rmq__Time *rocketmq_time(struct rocketmq_call *c, int64_t ms)
{
    Rmq__Time *time = arena_get(c->call.arena, sizeof *time);

    if (time != NULL) {
        rmq__time__init(time);
        time->seconds = ms / 1000;
        time->nanos = (int32_t)(ms % 1000 * 1000000);
    }
    return time;
}
