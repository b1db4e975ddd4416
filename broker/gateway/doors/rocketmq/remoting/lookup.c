/* lookup.c: queryMessage and viewMessage, as searches of the topic's history or of the dead letters.
 *
 * The Java client reports every failure of a query as "no message". So a query searches for as long as
 * its client waits, and each failure is logged. A made-up message would be no cure, because a program
 * would conclude that its send has arrived. Nor would the matches that were found until the time was over,
 * because a response cannot say that it is incomplete.
 *
 * As in RocketMQ, a limit keeps the newest matches, and the response has them oldest first. */
#include "broker/gateway/doors/rocketmq/remoting/port.h"
#include "broker/gateway/doors/rocketmq/remoting/record.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/bytes.h"
#include "proto/clock.h"

#include <inttypes.h>

/* The Java client waits for 18 s. */
#define SEARCH_MS 17000
/* As in RocketMQ. */
#define MOST_MESSAGES 64
/* Java accepts 16 MiB, and one more message may follow. */
#define RESPONSE_BYTES (8U << 20)

enum { REQUEST_VIEW = 33 };

struct lookup {
    struct op_request request;
    struct op_buffer records;
    const char *topic; /* The name as the client writes it. */
    const char
        *unique_id; /* The client drops messages with another id. It may be NULL. */
    uint32_t count;
    uint32_t most;
    int64_t until_ms;
};

static void on_rejected(struct remoting_request *r, const Rmq__Status *status)
{
    struct lookup *l = r->state;

    op_buffer_done(&l->records);
    rocketmq_warn(r->c.door,
                  "a lookup has failed, which Java reports as \"no message\"",
                  status->message, slice_text(l->topic), (struct slice){0});
    r->rejected = NULL;
    rocketmq_refuse(&r->c, (enum code)status->code, "%s", status->message);
}

/* A record begins with its length. */
static uint32_t record_bytes(const struct op_buffer *records, size_t at)
{
    return bytes_get_u32(records->data + at);
}

static void reverse_bytes(uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len / 2; i++) {
        const uint8_t first = bytes[i];

        bytes[i] = bytes[len - 1 - i];
        bytes[len - 1 - i] = first;
    }
}

/* Reversing each record, and then all bytes, needs no second buffer. */
static void reverse_records(struct op_buffer *records)
{
    for (size_t at = 0; at < records->len;) {
        const uint32_t len = record_bytes(records, at);

        reverse_bytes(records->data + at, len);
        at += len;
    }
    reverse_bytes(records->data, records->len);
}

static void drop_first_record(struct lookup *l)
{
    const uint32_t len = record_bytes(&l->records, 0);

    l->records.len -= len;
    memmove(l->records.data, l->records.data + len, l->records.len);
    l->count--;
}

static void warn_of_size(struct remoting_request *r)
{
    const struct lookup *l = r->state;

    rocketmq_warn(r->c.door, "a query has returned only its newest matches",
                  "they fill the response: use 'holdfast topic search'",
                  slice_text(l->topic), (struct slice){0});
}

static void answer(struct remoting_request *r)
{
    struct lookup *l = r->state;
    struct op_buffer records = l->records;
    struct frame_field fields[] = {
        remoting_number(r, "indexLastUpdateTimestamp", clock_wall_ms()),
        remoting_field("indexLastUpdatePhyoffset", "0")};
    struct frame response = {.fields = fields,
                             .field_count = sizeof fields / sizeof fields[0],
                             .body = slice_of(records.data, records.len)};

    if (l->count == 0) {
        response.code =
            r->frame.code == REQUEST_VIEW ? REMOTING_ERROR : REMOTING_NO_OFFSET;
        response.remark = "the topic keeps no such message";
    }
    r->arena.failed |= records.failed;
    l->records = (struct op_buffer){0};
    remoting_respond(r, &response);
    op_buffer_done(&records);
}

static void add_record(struct remoting_request *r, const struct op_message *stored)
{
    struct lookup *l = r->state;
    const int64_t offset = (int64_t)(stored->topic_message_id.low & INT64_MAX);
    Rmq__Message *m = rocketmq_message_show(&r->c, stored, &r->topic);

    if (m == NULL) {
        r->arena.failed = true;
        return;
    }
    if (l->unique_id != NULL) {
        m->properties->message_id = rocketmq_text(&r->c, slice_text(l->unique_id));
    }
    record_write(&r->c, m,
                 &(struct record_delivery){.topic = l->topic,
                                           .offset = offset,
                                           .physical_offset = offset,
                                           .gateway = &r->connection->local},
                 &l->records);
    l->count++;
}

/* Returns whether the response is full. */
static bool add_records(struct remoting_request *r, const struct op_message *messages,
                        uint32_t count)
{
    const struct lookup *l = r->state;

    for (uint32_t i = 0; i < count; i++) {
        add_record(r, &messages[i]);
        if (l->count == l->most) {
            return true;
        }
        if (l->records.len > RESPONSE_BYTES) {
            warn_of_size(r);
            return true;
        }
    }
    return false;
}

/* Send the lookup's request again, with the cursor that the caller has put into it. */
static void go_on(struct remoting_request *r, struct slice *cursor,
                  call_reply_fn on_reply)
{
    const struct lookup *l = r->state;
    const bool must_end =
        r->gone || *r->c.call.stopping || clock_mono_ms() > l->until_ms;

    if (must_end) {
        rocketmq_refuse(&r->c, CODE_TIMEOUT,
                        "the search did not end in time: give a shorter period, or use "
                        "'holdfast topic search'");
    } else if (cursor->len == 0 || call_keep(&r->c.call, cursor)) {
        call_expect(&r->c.call, &l->request,
                    l->request.op == OP_GET ? HF_E_MESSAGE_NOT_FOUND : HF_OK, on_reply);
    }
}

/* ---- the history ---- */

static void on_page(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct lookup *l = r->state;
    struct op_topic_search *op = &l->request.topic_search;
    const struct op_topic_search_reply *page = &reply->topic_search;
    const bool is_full = add_records(r, page->messages, page->count);

    op->cursor = page->cursor;
    /* The client derives the start from the id, by its own clock and whatever kind of id it is. */
    if (op->cursor.len == 0 && l->count == 0 && l->unique_id != NULL &&
        op->from.value > 0) {
        op->to = op->from;
        op->from = (struct optional_ms){0};
    } else if (is_full || op->cursor.len == 0) {
        if (l->count > 1 && !l->records.failed) {
            reverse_records(&l->records);
        }
        answer(r);
        return;
    }
    go_on(r, &op->cursor, on_page);
}

/* ---- dead letters, which are in a queue ---- */

/* GET begins with the oldest, so each message makes room by dropping earlier ones. */
static void add_dead_letters(struct remoting_request *r,
                             const struct op_receive_reply *page)
{
    struct lookup *l = r->state;

    for (uint32_t i = page->count > l->most ? page->count - l->most : 0;
         i < page->count && !l->records.failed; i++) {
        if (l->count == l->most) {
            drop_first_record(l);
        }
        while (l->records.len > RESPONSE_BYTES) {
            warn_of_size(r);
            drop_first_record(l);
        }
        add_record(r, &page->messages[i]);
    }
}

/* A NULL reply means that there is no such message. */
static void on_dead_letters(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_get *op = &((struct lookup *)r->state)->request.get;

    if (reply != NULL) {
        add_dead_letters(r, &reply->receive);
    }
    if (reply == NULL || reply->receive.cursor.len == 0) {
        answer(r);
        return;
    }
    op->cursor = reply->receive.cursor;
    go_on(r, &op->cursor, on_dead_letters);
}

static void get_dead_letters(struct remoting_request *r, struct op_get op)
{
    struct lookup *l = r->state;

    op.queue = r->names.queue;
    op.limit = MOST_MESSAGES;
    l->request = (struct op_request){.op = OP_GET, .get = op};
    call_expect(&r->c.call, &l->request, HF_E_MESSAGE_NOT_FOUND, on_dead_letters);
}

/* Only EXPLAIN searches a queue for the id of a producer. */
static void on_explained(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_explain *op = &((struct lookup *)r->state)->request.explain;

    op->cursor = reply->explain.cursor;
    if (reply->explain.id.low != 0) {
        get_dead_letters(r, (struct op_get){.has_id = true, .id = reply->explain.id});
    } else if (op->cursor.len > 0) {
        go_on(r, &op->cursor, on_explained);
    } else {
        answer(r);
    }
}

static void query_dead_letters(struct remoting_request *r, struct slice key)
{
    struct lookup *l = r->state;

    if (l->unique_id == NULL) {
        get_dead_letters(r, (struct op_get){.key = key});
        return;
    }
    l->request = (struct op_request){.op = OP_EXPLAIN,
                                     .explain = {.queue = r->names.queue, .key = key}};
    call_send(&r->c.call, &l->request, on_explained);
}

/* ---- the requests ---- */

/* NULL: the request was rejected. */
static struct lookup *open_lookup(struct remoting_request *r)
{
    struct lookup *l = call_alloc(&r->c.call, sizeof *l);

    if (l == NULL) {
        return NULL;
    }
    l->topic = frame_text(&r->frame, "topic");
    l->most = 1;
    l->until_ms = clock_mono_ms() + SEARCH_MS;
    r->state = l;
    r->rejected = on_rejected;
    r->c.waits = true;
    if (!remoting_read_names(r, l->topic, NULL)) {
        return NULL;
    }
    l->request = (struct op_request){
        .op = OP_TOPIC_SEARCH,
        .topic_search = {.topic = r->names.topic, .limit = 1, .newest_first = true}};
    return l;
}

void remoting_query_message(struct remoting_request *r)
{
    const char *key = frame_text(&r->frame, "key");
    const int64_t begin_ms = frame_number(&r->frame, "beginTimestamp", 0);
    const int64_t end_ms = frame_number(&r->frame, "endTimestamp", INT64_MAX);
    struct lookup *l = open_lookup(r);

    if (l == NULL) {
        return;
    }
    struct op_topic_search *op = &l->request.topic_search;

    op->from =
        (struct optional_ms){true, remoting_clamp(begin_ms, 0, LIMIT_TIME_MAX_MS)};
    if (end_ms < LIMIT_TIME_MAX_MS) { /* RocketMQ includes the end. */
        op->to = (struct optional_ms){
            true, remoting_clamp(end_ms + 1, op->from.value, LIMIT_TIME_MAX_MS)};
    }
    if (strcmp(frame_text(&r->frame, "_UNIQUE_KEY_QUERY"), "true") == 0) {
        l->unique_id = key;
        op->producer_id = slice_text(key);
    } else {
        l->most = (uint32_t)remoting_clamp(
            frame_number(&r->frame, "maxNum", MOST_MESSAGES), 1, MOST_MESSAGES);
        op->key = slice_text(key);
        op->limit = l->most;
    }
    if (r->names.topic.data == NULL) {
        query_dead_letters(r, slice_text(key));
    } else {
        call_send(&r->c.call, &l->request, on_page);
    }
}

void remoting_view_message(struct remoting_request *r)
{
    const char *topic = frame_text(&r->frame, "topic");

    /* Older clients name no topic here. If the program gave one, every client goes on with a query. */
    if (topic[0] == '\0' ||
        strncmp(topic, NAMES_DEAD_TOPIC, strlen(NAMES_DEAD_TOPIC)) == 0) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "viewMessage needs the topic: call viewMessage(topic, id)");
        return;
    }
    struct lookup *l = open_lookup(r);

    if (l != NULL) {
        l->request.topic_search.producer_id = slice_text(
            arena_print(&r->arena, "%" PRId64, frame_number(&r->frame, "offset", 0)));
        call_send(&r->c.call, &l->request, on_page);
    }
}
