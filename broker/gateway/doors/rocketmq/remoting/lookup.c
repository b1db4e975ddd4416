/* lookup.c: queryMessage and viewMessage, as searches of a topic's history, or of a group's retries or
 * dead letters.
 *
 * The Java client reports every failure of a query as "no message". So a query searches for as long as
 * its client waits, and each failure is logged. A made-up message would be no cure, because a program
 * would conclude that its send has arrived. Nor would the matches that were found until the time was over,
 * because a response cannot say that it is incomplete.
 *
 * As in RocketMQ, a limit keeps the newest matches, and the response has them oldest first. */
#include "broker/base/consumer_group.h"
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
/* A search that visits this many messages without a match has met some that have no filters. */
#define UNFILTERED_VISITS 1024U

enum { REQUEST_VIEW = 33 };

/* A topic or a queue that is still to be searched. */
struct source {
    struct slice name;
    struct source *next;
};

struct lookup {
    struct op_request request;
    int expected; /* An error of the request that does not end the lookup, or HF_OK. */
    struct source *sources;
    struct op_buffer records;
    const char *topic; /* The name as the client writes it. */
    const char
        *unique_id; /* The client drops messages with another id. It may be NULL. */
    uint32_t count;
    uint32_t most;
    uint64_t vain_visits; /* Since the last page with a match. */
    bool wants_retries;
    int64_t begin_ms;
    int64_t end_ms;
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
    const struct net_address gateway =
        remoting_own_address(r, frame_text(&r->frame, "bname"));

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
                                           .failures = stored->failures,
                                           .gateway = &gateway},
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

/* Send the lookup's request, with the cursor that the caller has put into it. */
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
        call_expect(&r->c.call, &l->request, l->expected, on_reply);
    }
}

/* ---- several topics or queues ---- */

/* Returns false if the request was rejected. */
static bool add_source(struct remoting_request *r, struct slice name)
{
    struct lookup *l = r->state;
    struct source *source = call_alloc(&r->c.call, sizeof *source);

    if (source == NULL || !call_keep(&r->c.call, &name)) {
        return false;
    }
    *source = (struct source){.name = name, .next = l->sources};
    l->sources = source;
    return true;
}

/* Respond, and return false, if there is no further source or need for one. */
static bool take_source(struct remoting_request *r, struct slice *name)
{
    struct lookup *l = r->state;

    if (l->sources == NULL || (r->frame.code == REQUEST_VIEW && l->count > 0)) {
        answer(r);
        return false;
    }
    *name = l->sources->name;
    l->sources = l->sources->next;
    return true;
}

/* ---- the history ---- */

static void search_next_topic(struct remoting_request *r);

/* Going through millions of messages without filters for another copy could take so long that the client
 * would get none. */
static bool has_enough_copies(const struct lookup *l)
{
    return l->unique_id != NULL && l->count > 0 && l->vain_visits >= UNFILTERED_VISITS;
}

/* A NULL reply means that the caller may not read this one of several topics. */
static void on_page(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct lookup *l = r->state;
    struct op_topic_search *op = &l->request.topic_search;

    if (reply == NULL) {
        search_next_topic(r);
        return;
    }
    const struct op_topic_search_reply *page = &reply->topic_search;
    const bool is_full = add_records(r, page->messages, page->count);

    op->cursor = page->cursor;
    l->vain_visits = page->count > 0 ? 0 : l->vain_visits + page->searched;
    /* The client derives the start from the id, by its own clock and whatever kind of id it is. */
    if (op->cursor.len == 0 && l->count == 0 && l->unique_id != NULL &&
        op->from.value > 0) {
        op->to = op->from;
        op->from = (struct optional_ms){0};
    } else if (is_full || op->cursor.len == 0 || has_enough_copies(l)) {
        if (l->count > 1 && !l->records.failed) {
            reverse_records(&l->records);
        }
        search_next_topic(r);
        return;
    }
    go_on(r, &op->cursor, on_page);
}

static struct op_request search_of(struct slice topic)
{
    return (struct op_request){
        .op = OP_TOPIC_SEARCH,
        .topic_search = {.topic = topic, .limit = 1, .newest_first = true}};
}

/* The physical offset is the number of the publish. */
static struct op_request view_of(struct remoting_request *r, struct slice topic)
{
    struct op_request request = search_of(topic);

    request.topic_search.producer_id = slice_text(
        arena_print(&r->arena, "%" PRId64, frame_number(&r->frame, "offset", 0)));
    return request;
}

static void search_next_topic(struct remoting_request *r)
{
    struct lookup *l = r->state;
    struct slice topic;

    if (take_source(r, &topic)) {
        char *text = rocketmq_text(&r->c, topic);
        char *slash = strchr(text, '/');

        if (slash != NULL) { /* It ends the namespace. */
            *slash = '%';
        }
        l->topic = text;
        l->request = view_of(r, topic);
        l->expected = HF_E_ACCESS_DENIED;
        go_on(r, &l->request.topic_search.cursor, on_page);
    }
}

/* A stored message does not name its topic, so a view without one asks each topic that has a history. */
static void on_topics(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_topic_list *op = &((struct lookup *)r->state)->request.topic_list;
    const struct op_topic_list_reply *page = &reply->topic_list;

    for (uint32_t i = 0; i < page->count; i++) {
        op->after = page->topics[i].name;
        if (page->topics[i].keep_ms != 0 && !add_source(r, op->after)) {
            return;
        }
    }
    if (page->more) {
        go_on(r, &op->after, on_topics);
    } else {
        search_next_topic(r);
    }
}

/* ---- dead letters and retries, which are in queues ---- */

static void query_next_queue(struct remoting_request *r);

/* Give a message the retries and the store time that RocketMQ's copy of it has. Returns whether the
 * query wants it. A query by id has no period, as in on_page. */
static bool select_failed(const struct lookup *l, struct op_message *m)
{
    if (!l->wants_retries && m->dead_letter_count > 0) {
        const struct op_dead_letter *move = &m->dead_letters[m->dead_letter_count - 1];

        m->failures = move->deliveries;
        m->acked_at = move->dead_lettered_at;
    }
    const int64_t stored_ms = m->acked_at != 0 ? m->acked_at : m->sent_at;

    return (!l->wants_retries || m->failures > 0) &&
           (l->unique_id != NULL ||
            (stored_ms >= l->begin_ms && stored_ms <= l->end_ms));
}

/* GET begins with the oldest, so each message makes room by dropping earlier ones. */
static void add_failed(struct remoting_request *r, const struct op_receive_reply *page)
{
    struct lookup *l = r->state;

    for (uint32_t i = 0; i < page->count && !l->records.failed; i++) {
        struct op_message m = page->messages[i];

        if (!select_failed(l, &m)) {
            continue;
        }
        if (l->count == l->most) {
            drop_first_record(l);
        }
        while (l->records.len > RESPONSE_BYTES) {
            warn_of_size(r);
            drop_first_record(l);
        }
        add_record(r, &m);
    }
}

/* A NULL reply means that there is no such message. */
static void on_failed(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_get *op = &((struct lookup *)r->state)->request.get;

    if (reply != NULL) {
        add_failed(r, &reply->receive);
    }
    if (reply == NULL || reply->receive.cursor.len == 0) {
        query_next_queue(r);
        return;
    }
    op->cursor = reply->receive.cursor;
    go_on(r, &op->cursor, on_failed);
}

static void get_failed(struct remoting_request *r, struct op_get op)
{
    struct lookup *l = r->state;

    op.limit = MOST_MESSAGES;
    l->request = (struct op_request){.op = OP_GET, .get = op};
    l->expected = HF_E_MESSAGE_NOT_FOUND;
    go_on(r, &l->request.get.cursor, on_failed);
}

/* Only EXPLAIN searches a queue for the id of a producer. */
static void on_explained(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_explain *op = &((struct lookup *)r->state)->request.explain;

    op->cursor = reply->explain.cursor;
    if (reply->explain.id.low != 0) {
        get_failed(r, (struct op_get){
                          .queue = op->queue, .has_id = true, .id = reply->explain.id});
    } else if (op->cursor.len > 0) {
        go_on(r, &op->cursor, on_explained);
    } else {
        query_next_queue(r);
    }
}

static void query_next_queue(struct remoting_request *r)
{
    struct lookup *l = r->state;
    const struct slice key = slice_text(frame_text(&r->frame, "key"));
    struct slice queue;

    if (!take_source(r, &queue)) {
        return;
    }
    if (l->unique_id == NULL) {
        get_failed(r, (struct op_get){.queue = queue, .key = key});
        return;
    }
    l->request =
        (struct op_request){.op = OP_EXPLAIN, .explain = {.queue = queue, .key = key}};
    l->expected = HF_OK;
    go_on(r, &l->request.explain.cursor, on_explained);
}

/* Whether the queue is TOPIC:GROUP, in the namespace and for the group of these dead letters. */
static bool is_of_group(struct slice queue, struct slice dead_letters,
                        uint32_t space_len)
{
    const uint32_t suffix_len =
        dead_letters.len - space_len - (uint32_t)strlen(GROUP_DEAD_LETTERS);

    return queue.len > space_len + suffix_len && !slice_equal(queue, dead_letters) &&
           memchr(queue.data + space_len, '/', queue.len - space_len) == NULL &&
           memcmp(queue.data + queue.len - suffix_len,
                  dead_letters.data + dead_letters.len - suffix_len, suffix_len) == 0;
}

/* The retries of a group are in its queues, of which it has one for each topic. */
static void on_queues(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_queue_list *op = &((struct lookup *)r->state)->request.queue_list;
    const struct op_queue_list_reply *page = &reply->queue_list;

    for (uint32_t i = 0; i < page->count; i++) {
        op->after = page->queues[i].name;
        if (is_of_group(op->after, r->names.queue, op->prefix.len) &&
            !add_source(r, op->after)) {
            return;
        }
    }
    if (page->more) {
        go_on(r, &op->after, on_queues);
    } else {
        query_next_queue(r);
    }
}

static void query_retries(struct remoting_request *r)
{
    struct lookup *l = r->state;
    const size_t space_len = strlen(r->topic.space);
    const struct slice prefix =
        slice_of(r->names.queue.data, space_len > 0 ? space_len + 1 : 0);

    l->request = (struct op_request){
        .op = OP_QUEUE_LIST, .queue_list = {.prefix = prefix, .limit = LIMIT_LIST}};
    call_send(&r->c.call, &l->request, on_queues);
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
    return l;
}

static void query_history(struct remoting_request *r, struct slice key)
{
    struct lookup *l = r->state;
    struct op_topic_search *op = &l->request.topic_search;

    l->request = search_of(r->names.topic);
    op->limit = l->most;
    op->from =
        (struct optional_ms){true, remoting_clamp(l->begin_ms, 0, LIMIT_TIME_MAX_MS)};
    if (l->end_ms < LIMIT_TIME_MAX_MS) { /* RocketMQ includes the end. */
        op->to = (struct optional_ms){
            true, remoting_clamp(l->end_ms + 1, op->from.value, LIMIT_TIME_MAX_MS)};
    }
    if (l->unique_id != NULL) {
        op->producer_id = key;
    } else {
        op->key = key;
    }
    call_send(&r->c.call, &l->request, on_page);
}

void remoting_query_message(struct remoting_request *r)
{
    const char *key = frame_text(&r->frame, "key");
    struct lookup *l = open_lookup(r);

    if (l == NULL) {
        return;
    }
    l->begin_ms = frame_number(&r->frame, "beginTimestamp", 0);
    l->end_ms = frame_number(&r->frame, "endTimestamp", INT64_MAX);
    l->most = (uint32_t)remoting_clamp(frame_number(&r->frame, "maxNum", MOST_MESSAGES),
                                       1, MOST_MESSAGES);
    l->wants_retries = remoting_is_retry_topic(l->topic);
    if (strcmp(frame_text(&r->frame, "_UNIQUE_KEY_QUERY"), "true") == 0) {
        l->unique_id = key;
    }
    if (!remoting_read_names(r, remoting_retries_as_dead_letters(r, l->topic), NULL)) {
        return;
    }
    if (r->names.topic.data != NULL) {
        query_history(r, slice_text(key));
    } else if (l->wants_retries) {
        query_retries(r);
    } else if (add_source(r, r->names.queue)) {
        query_next_queue(r);
    }
}

void remoting_view_message(struct remoting_request *r)
{
    const char *topic = frame_text(&r->frame, "topic");

    /* The client goes on with a query. */
    if (remoting_is_retry_topic(topic) ||
        strncmp(topic, NAMES_DEAD_TOPIC, strlen(NAMES_DEAD_TOPIC)) == 0) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "retries and dead letters are found only by a query");
        return;
    }
    struct lookup *l = open_lookup(r);

    if (l != NULL && topic[0] == '\0') { /* Older clients name no topic. */
        l->request =
            (struct op_request){.op = OP_TOPIC_LIST, .topic_list.limit = LIMIT_LIST};
        call_send(&r->c.call, &l->request, on_topics);
    } else if (l != NULL && remoting_read_names(r, topic, NULL)) {
        l->request = view_of(r, r->names.topic);
        call_send(&r->c.call, &l->request, on_page);
    }
}
