/* request.c: which requests there are, who may make them, and their responses.
 *
 * A signature is base64 of HMAC-SHA1 over the values of all other fields, sorted by name, and
 * the body. RocketMQ's clients sign neither a time nor the request's code, so only TLS keeps an
 * eavesdropper from repeating a request. */
#include "broker/gateway/call/http_sign.h"
#include "broker/gateway/codec/json_write.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/remoting/port.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "broker/message/json_memory.h"
#include "broker/message/text.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <stdlib.h>

/* Pulls up to this size are limited by their lanes, and may wait without holding up others. */
#define PULL_BYTES 8192u

#define NO_REPLIES "request and reply are not supported"

static const struct operation {
    int32_t code;
    bool settles; /* it is served while the gateway stops */
    void (*run)(struct remoting_request *r);
    const char *rejection; /* if there is no `run` */
} operations[] = {
    {310, false, remoting_send, NULL},
    {11, true, remoting_pull, NULL},
    {10, false, remoting_send, NULL},
    {320, false, remoting_send, NULL},
    {14, false, remoting_query_offset, NULL},
    {15, true, remoting_update_offset, NULL},
    {17, false, remoting_create_topic, NULL},
    {34, false, remoting_heartbeat, NULL},
    {35, true, remoting_unregister, NULL},
    {36, true, remoting_send_back, NULL},
    {37, true, remoting_end_transaction, NULL},
    {38, false, remoting_list_consumers, NULL},
    {41, false, remoting_lock, NULL},
    {42, true, remoting_unlock, NULL},
    {46, false, remoting_check_filter, NULL},
    {105, false, remoting_route, NULL},
    {202, false, remoting_topic_statistics, NULL},
    {361, true, remoting_pull, NULL},
    {28, false, remoting_broker_statistics, NULL},
    {29, false, remoting_search_offset, NULL},
    {30, true, remoting_max_offset, NULL},
    {31, true, remoting_min_offset, NULL},
    {100, false, remoting_put_setting, NULL},
    {106, false, remoting_cluster, NULL},
    {200, false, remoting_update_group, NULL},
    {206, false, remoting_list_topics, NULL},
    {351, false, remoting_topic_configuration, NULL},
    {12, false, remoting_query_message, NULL},
    {33, false, remoting_view_message, NULL},
    {324, false, NULL, NO_REPLIES},
    {325, false, NULL, NO_REPLIES},
    {400, false, NULL, "POP is not supported: remove setClientRebalance(false)"},
};

static const struct operation *find_operation(int32_t code)
{
    static const struct operation unknown = {
        .rejection = "this request is not supported: use the holdfast command to "
                     "administer topics and groups"};

    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        if (operations[i].code == code) {
            return &operations[i];
        }
    }
    return &unknown;
}

/* ---- responses ---- */

static enum remoting_code code_of(enum code code)
{
    switch (code) {
    case CODE_TOPIC_NOT_FOUND:
        return REMOTING_NO_TOPIC;
    case CODE_GROUP_NOT_FOUND:
        return REMOTING_NO_GROUP;
    case CODE_UNAUTHORIZED:
    case CODE_FORBIDDEN:
        return REMOTING_NO_PERMISSION;
    case CODE_TOO_MANY_REQUESTS:
        return REMOTING_BUSY;
    case CODE_TIMEOUT:
        return REMOTING_UNAVAILABLE;
    case CODE_NOT_IMPLEMENTED:
        return REMOTING_UNSUPPORTED;
    case CODE_ILLEGAL_FILTER:
        return REMOTING_ILLEGAL_FILTER;
    case CODE_ILLEGAL_TAG:
    case CODE_ILLEGAL_KEY:
    case CODE_ILLEGAL_MESSAGE_GROUP:
    case CODE_ILLEGAL_PROPERTY:
    case CODE_ILLEGAL_MESSAGE_ID:
    case CODE_ILLEGAL_DELIVERY_TIME:
    case CODE_PROPERTY_CONFLICTS_WITH_TYPE:
    case CODE_BODY_TOO_LARGE:
    case CODE_BODY_EMPTY:
    case CODE_PROPERTIES_TOO_LARGE:
        return REMOTING_ILLEGAL_MESSAGE;
    default:
        return REMOTING_ERROR;
    }
}

static void finish(struct remoting_request *r, struct frame *response)
{
    const struct remoting_config *config = &r->connection->server->config;

    call_close(&r->c.call);
    if (find_operation(r->frame.code)->run == remoting_send) {
        /* A last send can succeed without any permission. */
        r->connection->last_send_succeeded =
            r->c.code == CODE_OK && !remoting_is_last_send(r);
    }
    response->opaque = r->frame.opaque;
    response->flags = FRAME_RESPONSE;
    if ((r->frame.flags & FRAME_ONE_WAY) == 0) {
        remoting_write(r->connection, response);
    }
    config->answered(config->ctx, rocketmq_code_http(r->c.code), r->c.waits,
                     r->connection->stream == NULL,
                     (uint64_t)(clock_mono_us() - r->c.begun_us));
    remoting_end(r);
}

void remoting_respond(struct remoting_request *r, struct frame *response)
{
    if (r->arena.failed) {
        r->rejected = NULL;
        call_refuse_memory(&r->c.call);
    } else {
        r->c.code = CODE_OK;
        finish(r, response);
    }
}

void remoting_ok(struct remoting_request *r)
{
    remoting_respond(r, &(struct frame){.code = REMOTING_OK});
}

void remoting_respond_json(struct remoting_request *r, json_t *body)
{
    struct op_buffer text = {0};

    json_write(&text, call_json_is_whole(&r->c.call) ? body : NULL);
    json_decref(body);
    r->arena.failed |= text.failed;
    remoting_respond(r, &(struct frame){.body = slice_of(text.data, text.len)});
    op_buffer_done(&text);
}

struct frame_field remoting_field(const char *name, const char *value)
{
    return (struct frame_field){slice_text(name), slice_text(value)};
}

struct frame_field remoting_number(struct remoting_request *r, const char *name,
                                   int64_t value)
{
    return remoting_field(name, arena_print(&r->arena, "%" PRId64, value));
}

/* Clients hide these rejections, or report only "No route info of this topic". */
static bool needs_log_line(const struct remoting_request *r, enum code code)
{
    return r->c.log_topic == NULL &&
           ((r->frame.flags & FRAME_ONE_WAY) != 0 || code == CODE_NOT_IMPLEMENTED ||
            code_of(code) == REMOTING_NO_PERMISSION);
}

/* Every response of the gRPC side begins with its status. */
static void on_answer(struct rocketmq_call *c, const ProtobufCMessage *answer)
{
    struct remoting_request *r = (struct remoting_request *)c;
    const Rmq__Status *status = ((const Rmq__Answer *)answer)->status;

    if (status->code == CODE_MULTIPLE_RESULTS) { /* a part of a batch was rejected */
        Rmq__Sent *const *sent = ((const Rmq__SendAnswer *)answer)->entries;

        while ((*sent)->status->code == CODE_OK) {
            sent++;
        }
        status = (*sent)->status;
    }
    c->code = (enum code)status->code;
    if (c->code == CODE_OK) {
        r->succeeded(r, answer);
    } else if (r->rejected != NULL) {
        r->rejected(r, status);
    } else {
        if (find_operation(r->frame.code)->run == remoting_send_back) {
            remoting_send_back_rejected(r);
        }
        if (find_operation(r->frame.code)->run == remoting_send &&
            remoting_is_last_send(r)) {
            remoting_last_send_rejected(r, status);
        } else if (needs_log_line(r, c->code)) {
            const char *topic = frame_text(&r->frame, "topic");

            rocketmq_warn(c->door,
                          arena_print(&r->arena, "rejected remoting request %" PRId32,
                                      r->frame.code),
                          status->message,
                          slice_text(r->topic.name != NULL ? r->topic.name : topic),
                          (struct slice){0});
        }
        finish(r, &(struct frame){.code = (int32_t)code_of(c->code),
                                  .remark = status->message});
    }
}

static void answer_ok(struct remoting_request *r, const ProtobufCMessage *answer)
{
    (void)answer;
    remoting_ok(r);
}

/* ---- names ---- */

bool remoting_is_retry_topic(const char *topic)
{
    return strncmp(topic, REMOTING_RETRY_TOPIC, strlen(REMOTING_RETRY_TOPIC)) == 0;
}

const char *remoting_retries_as_dead_letters(struct remoting_request *r,
                                             const char *topic)
{
    return remoting_is_retry_topic(topic)
               ? arena_print(&r->arena, "%s%s", NAMES_DEAD_TOPIC,
                             topic + strlen(REMOTING_RETRY_TOPIC))
               : topic;
}

/* Clients write NAMESPACE%NAME, and %DLQ%NAMESPACE%GROUP for dead letters. */
static Rmq__Resource resource_of(struct remoting_request *r, const char *text)
{
    const size_t dead_len = strlen(NAMES_DEAD_TOPIC);
    const size_t skip = strncmp(text, NAMES_DEAD_TOPIC, dead_len) == 0 ? dead_len : 0;
    const char *mark = strchr(text + skip, '%');
    Rmq__Resource out = RMQ__RESOURCE__INIT;

    if (mark != NULL && mark > text + skip) {
        out.space =
            rocketmq_text(&r->c, slice_of(text + skip, (size_t)(mark - text) - skip));
        text = arena_print(&r->arena, "%.*s%s", (int)skip, text, mark + 1);
    }
    out.name = rocketmq_text(&r->c, slice_text(text));
    return out;
}

const char *remoting_topic_text(struct arena *arena, const Rmq__Resource *topic)
{
    return arena_print(arena, "%s%s%s", topic->space,
                       topic->space[0] != '\0' ? "%" : "", topic->name);
}

static bool read_names(struct remoting_request *r, Rmq__Resource topic,
                       const char *group)
{
    r->topic = topic;
    if (group != NULL) {
        r->group = resource_of(r, group);
        r->c.log_topic = &r->topic;
        r->c.log_group = &r->group;
    }
    if (group != NULL && strcmp(r->topic.space, r->group.space) != 0) {
        rocketmq_refuse(&r->c, CODE_ILLEGAL_GROUP,
                        "a group and its topic must be in the same namespace");
        return false;
    }
    return rocketmq_names_read(&r->c, &r->topic, group != NULL ? &r->group : NULL,
                               &r->names);
}

bool remoting_read_names(struct remoting_request *r, const char *topic,
                         const char *group)
{
    return read_names(r, resource_of(r, topic), group);
}

bool remoting_read_retry_names(struct remoting_request *r, const char *topic,
                               const char *group)
{
    Rmq__Resource resource = resource_of(r, topic);

    if (resource.space[0] == '\0') {
        resource.space = resource_of(r, group).space;
    }
    return read_names(r, resource, group);
}

/* ---- access keys ---- */

static int compare_names(const void *a, const void *b)
{
    return strcmp((const char *)((const struct frame_field *)a)->name.data,
                  (const char *)((const struct frame_field *)b)->name.data);
}

static bool signature_matches(struct remoting_request *r)
{
    struct frame *f = &r->frame;
    struct op_buffer content = {0};
    uint8_t digest[SECRET_SHA1_BYTES];
    char expected[BASE64_BYTES(SECRET_SHA1_BYTES)];

    qsort(f->fields, f->field_count, sizeof *f->fields, compare_names);
    for (uint32_t i = 0; i < f->field_count; i++) {
        if (!slice_equal(f->fields[i].name, slice_text("Signature"))) {
            op_buffer_append(&content, f->fields[i].value.data, f->fields[i].value.len);
        }
    }
    op_buffer_append(&content, f->body.data, f->body.len);
    secret_hmac_sha1(slice_text(r->token), slice_of(content.data, content.len), digest);
    r->arena.failed |= content.failed;
    op_buffer_done(&content);
    (void)encoding_to_base64(slice_of(digest, sizeof digest), expected);
    return !r->arena.failed &&
           http_sign_matches(slice_text(frame_text(f, "Signature")), expected);
}

static bool sign_in(struct remoting_request *r)
{
    const struct rocketmq_config *config = &r->c.door->config;
    const struct slice id = slice_text(frame_text(&r->frame, "AccessKey"));

    if (id.len > 0 && http_sign_is_checked(&r->c.call, config->key_secret)) {
        access_key_secret(config->key_secret, id, r->token);
        if (!signature_matches(r)) {
            http_sign_log_failure(&r->c.call, id);
            rocketmq_refuse(&r->c, CODE_UNAUTHORIZED, HTTP_SIGN_MISMATCH);
            return false;
        }
    }
    r->c.login = rocketmq_names_hash(slice_text(r->token));
    return call_sign_in(&r->c.call, config->logins, r->token, NULL);
}

/* ---- the start of a request ---- */

static bool has_valid_fields(const struct frame *f)
{
    for (uint32_t i = 0; i < f->field_count; i++) {
        if (!text_fits(TEXT_NO_NUL, f->fields[i].value)) {
            return false;
        }
    }
    return true;
}

/* A consumer that uses the VIP channel pulls on one connection and commits on another. A commit does
 * not name its client, so it could ack the messages of another consumer on the same host. */
static bool is_served_at_port(const struct remoting_connection *connection,
                              const struct operation *op)
{
    const uint16_t vip_port = connection->server->config.vip_port;

    return vip_port == 0 || connection->local.port != vip_port ||
           op->run == remoting_send || op->run == remoting_end_transaction ||
           op->run == remoting_create_topic || op->run == remoting_update_group;
}

void remoting_dispatch(struct remoting_request *r, enum remoting_body body)
{
    const struct remoting_config *config = &r->connection->server->config;
    const struct operation *op = find_operation(r->frame.code);
    struct rocketmq_call *c = &r->c;

    *c = (struct rocketmq_call){.call = {.refuse = rocketmq_refuse_error,
                                         .arena = &r->arena,
                                         .visitor = &c->visitor,
                                         .gone = &r->gone,
                                         .on_gone = &r->on_gone,
                                         .stopping = &config->listener->net->stopping,
                                         .json_failures = json_memory_failures()},
                                .respond = on_answer,
                                .client = r->connection->name,
                                .space = frame_text(&r->frame, "ns"),
                                .door = config->door,
                                .visitor = r->connection->visitor,
                                .begun_us = clock_mono_us()};
    r->succeeded = answer_ok;
    if (op->run != remoting_pull || r->arena.used_bytes > PULL_BYTES) {
        remoting_count_memory(r);
    }
    if (r->arena.failed) {
        call_refuse_memory(&c->call);
    } else if (body == REMOTING_BODY_TOO_LARGE) {
        rocketmq_refuse(c, CODE_BODY_TOO_LARGE, "a request can have at most %u MiB",
                        LIMIT_FRAME_BYTES >> 20);
    } else if (body == REMOTING_BODY_NO_ROOM ||
               (op->run == remoting_send && !net_has_room(config->listener->net, 0))) {
        rocketmq_refuse(
            c, CODE_TOO_MANY_REQUESTS,
            "the gateway has too much data buffered: try again in a moment");
    } else if (op->run == NULL) {
        rocketmq_refuse(c, CODE_NOT_IMPLEMENTED, "%s", op->rejection);
    } else if (!is_served_at_port(r->connection, op)) {
        rocketmq_refuse(c, CODE_NOT_IMPLEMENTED,
                        "the VIP channel serves only producers: start this client with "
                        "-Dcom.rocketmq.sendMessageWithVIPChannel=false");
    } else if (!has_valid_fields(&r->frame)) {
        rocketmq_refuse(
            c, CODE_ILLEGAL_PROPERTY,
            "names and properties must be valid UTF-8 without a NUL character");
    } else if (*c->call.stopping && !op->settles) {
        rocketmq_refuse(c, CODE_TIMEOUT, "the gateway is stopping");
    } else if (sign_in(r)) {
        op->run(r);
    }
}
