/* produce.c: sends and transactions, as the gRPC side's SendMessage and EndTransaction.
 *
 * A send names no message group, only a queue id, which becomes its partition. On a topic with
 * TOPIC_LABEL_ORDERED it is also the group, for consumers of other protocols.
 * While a send looks at its topic, the later requests of its connection wait,
 * so that they do not overtake it.
 *
 * A few hundred bytes can decompress to 4 MiB, and only the cluster knows a login's permissions.
 * So unless the connection's last send has succeeded, a compressed send first looks at its topic.
 * A login without permissions on the topic gets nothing decompressed, and any other whose sends
 * are rejected gets one body for each round trip to the cluster.
 *
 * Large sends take turns, and are decompressed only then. That bounds their memory, and the time
 * that a small send spends behind them on the way to the cluster.
 *
 * The end of a transaction names no topic, so the transaction id is ID@TOPIC. */
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/handle.h"
#include "broker/gateway/doors/rocketmq/remoting/inflate.h"
#include "broker/gateway/doors/rocketmq/remoting/lane.h"
#include "broker/gateway/doors/rocketmq/remoting/record.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/bytes.h"

#include <inttypes.h>
#include <stdio.h>
#include <utlist.h>

#define BATCH_MAX   16384u
#define LARGE_BYTES (16u << 20) /* of all large sends that have begun */
#define ID_TEXT     33u

enum { REQUEST_SEND_BATCH = 320 };
enum { FLAG_COMPRESSED = 1, FLAG_COMMIT = 8, FLAG_ROLLBACK = 12 };

/* ---- reading a send ---- */

/* Request 10 has long names for its fields, and the later ones have letters. */
static const char *name_of(const struct remoting_request *r, const char *name,
                           const char *letter)
{
    return frame_find(&r->frame, letter) != NULL ? letter : name;
}

static const char *text_of(const struct remoting_request *r, const char *name,
                           const char *letter)
{
    return frame_text(&r->frame, name_of(r, name, letter));
}

static int64_t number_of(const struct remoting_request *r, const char *name,
                         const char *letter)
{
    return frame_number(&r->frame, name_of(r, name, letter), 0);
}

/* False: the request was rejected. */
static bool add_message(struct remoting_request *r, Rmq__SendRequest *send,
                        struct slice properties, struct slice body, int64_t flag)
{
    const int64_t born_ms = number_of(r, "bornTimestamp", "g");
    Rmq__Message *m = record_read(&r->c, properties, body);

    if (m == NULL) {
        return false;
    }
    m->topic = &r->topic;
    m->properties->flag = (int32_t)flag;
    m->properties->queue_id = (int32_t)number_of(r, "queueId", "e");
    m->properties->born = born_ms > 0 ? rocketmq_time(&r->c, born_ms) : NULL;
    if (m->properties->born_host[0] == '\0') {
        m->properties->born_host = r->c.visitor.host;
    }
    send->messages[send->n_messages++] = m;
    return true;
}

/* The next message of a batch: u32 size, magic, checksum and flag, u32 length and body, u16
 * length and properties. False: there is none, or `in` has failed. */
static bool next_in_batch(struct bytes_reader *in, uint32_t *flag, struct slice *body,
                          struct slice *properties)
{
    if (in->at == in->len) {
        return false;
    }
    (void)bytes_take(in, 12);
    *flag = bytes_read_u32(in);
    body->len = bytes_read_u32(in);
    body->data = bytes_take(in, body->len);
    properties->len = (uint32_t)bytes_read_u8(in) << 8;
    properties->len |= bytes_read_u8(in);
    properties->data = bytes_take(in, properties->len);
    return !in->failed;
}

static bool read_batch(struct remoting_request *r, Rmq__SendRequest *send,
                       struct slice batch)
{
    struct bytes_reader in = {.data = batch.data, .len = batch.len};
    struct slice body, properties;
    uint32_t count = 0, flag;

    while (next_in_batch(&in, &flag, &body, &properties)) {
        count++;
    }
    if (in.failed || count == 0 || count > BATCH_MAX) {
        rocketmq_refuse(&r->c, CODE_BODY_TOO_LARGE,
                        "a batch must consist of 1 to %u whole messages", BATCH_MAX);
        return false;
    }
    send->messages = arena_get(&r->arena, count * sizeof *send->messages);
    if (send->messages == NULL) {
        call_refuse_memory(&r->c.call);
        return false;
    }
    in.at = 0;
    while (next_in_batch(&in, &flag, &body, &properties)) {
        if (!add_message(r, send, properties, body, flag)) {
            return false;
        }
    }
    return true;
}

static bool is_compressed(const struct remoting_request *r)
{
    return !r->decompressed && (number_of(r, "sysFlag", "f") & FLAG_COMPRESSED) != 0;
}

/* Consumers of other protocols could not read a compressed body. */
static enum inflate_result inflate_up_to(struct remoting_request *r, size_t max_bytes)
{
    const int64_t flags = number_of(r, "sysFlag", "f");
    const enum inflate_method method = (enum inflate_method)((uint64_t)flags >> 8 & 7);
    enum inflate_result result = INFLATE_OK;

    if (is_compressed(r)) {
        result = inflate_body(method != 0 ? method : INFLATE_ZLIB, &r->frame.body,
                              max_bytes, &r->arena);
    }
    r->decompressed = result == INFLATE_OK;
    return result;
}

static bool decompress(struct remoting_request *r)
{
    const enum inflate_result result = inflate_up_to(r, LIMIT_MESSAGE_BYTES);

    if (result != INFLATE_OK) {
        rocketmq_refuse(
            &r->c, CODE_BODY_TOO_LARGE, "%s",
            result == INFLATE_TOO_LARGE
                ? "a body can have at most 4 MiB after decompression"
                : "the body cannot be decompressed with the method of its flag");
    }
    return result == INFLATE_OK;
}

/* NULL: the request was rejected. */
static Rmq__SendRequest *read_send(struct remoting_request *r)
{
    struct {
        Rmq__SendRequest send;
        Rmq__Message *one;
    } *made = call_alloc(&r->c.call, sizeof *made);

    if (made == NULL || !decompress(r)) {
        return NULL;
    }
    rmq__send_request__init(&made->send);
    made->send.messages = &made->one;
    if (r->frame.code == REQUEST_SEND_BATCH ||
                strcmp(text_of(r, "batch", "m"), "true") == 0
            ? !read_batch(r, &made->send, r->frame.body)
            : !add_message(r, &made->send, slice_text(text_of(r, "properties", "i")),
                           r->frame.body, number_of(r, "flag", "h"))) {
        return NULL;
    }
    r->c.input = &made->send.base;
    remoting_count_memory(r);
    return &made->send;
}

/* ---- sending ---- */

/* Clients parse each id as an IPv4 address, a port and an offset. */
static const char *join_ids(struct remoting_request *r, Rmq__Sent *const *sent,
                            size_t count)
{
    const struct net_address own = remoting_own_address(r, text_of(r, "bname", "n"));
    char *ids = arena_get(&r->arena, count * ID_TEXT + 1);

    for (size_t i = 0; ids != NULL && i < count; i++) {
        (void)snprintf(ids + i * ID_TEXT, ID_TEXT + 1,
                       "%08" PRIX32 "%08X%016" PRIX64 "%s", bytes_get_u32(own.ip),
                       own.port, (uint64_t)sent[i]->offset, i + 1 < count ? "," : "");
    }
    return ids != NULL ? ids : "";
}

static void answer_sent(struct remoting_request *r, Rmq__Sent *const *sent,
                        size_t count, const char *transaction)
{
    struct frame_field fields[] = {
        remoting_field("msgId", join_ids(r, sent, count)),
        remoting_number(r, "queueId", number_of(r, "queueId", "e")),
        remoting_number(r, "queueOffset", sent[0]->offset),
        remoting_field("TRACE_ON", "false"),
        remoting_field("transactionId", transaction)};
    const uint32_t all = sizeof fields / sizeof fields[0];

    remoting_respond(r, &(struct frame){.fields = fields,
                                        .field_count = all - (transaction[0] == '\0')});
}

static void on_sent(struct remoting_request *r, const ProtobufCMessage *answer)
{
    const Rmq__SendAnswer *out = (const Rmq__SendAnswer *)answer;
    const Rmq__Properties *p =
        ((const Rmq__SendRequest *)r->c.input)->messages[0]->properties;
    const char *transaction = "";

    if (p->type == MESSAGE_TYPE_TRANSACTION) {
        remoting_note_producer(r, p->producer_group, r->names.topic);
        transaction = arena_print(&r->arena, "%s@%s", out->entries[0]->transaction,
                                  remoting_topic_text(&r->arena, &r->topic));
    }
    answer_sent(r, out->entries, out->n_entries, transaction);
}

/* Of a message that is not transactional. */
static int32_t type_of(const Rmq__Properties *p)
{
    return p->deliver_at != NULL ? MESSAGE_TYPE_DELAY
           : p->group[0] != '\0' ? MESSAGE_TYPE_FIFO
                                 : MESSAGE_TYPE_NORMAL;
}

static void publish(struct rocketmq_call *c)
{
    struct remoting_request *r = (struct remoting_request *)c;
    const Rmq__SendRequest *send = (const Rmq__SendRequest *)c->input;
    const bool ordered = rocketmq_topic_is_ordered(c, &r->names);

    remoting_set_barrier(r, send->n_messages > 1 &&
                                ordered); /* it may take several steps */
    for (size_t i = 0; i < send->n_messages; i++) {
        Rmq__Properties *p = send->messages[i]->properties;

        if (p->type == MESSAGE_TYPE_TRANSACTION) {
            p->group = "";
            p->producer_group =
                rocketmq_text(c, slice_text(text_of(r, "producerGroup", "a")));
            continue;
        }
        if (ordered) {
            p->group = (char *)(uintptr_t)arena_print(&r->arena, "queue-%" PRId32,
                                                      p->queue_id);
        }
        p->type = type_of(p);
    }
    r->succeeded = on_sent;
    rocketmq_send_message(c);
}

static void on_retry_sent(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const struct op_send_result *result = &reply->send.results[0];
    Rmq__Sent sent = {.offset = (int64_t)(result->id.low & INT64_MAX)}, *one = &sent;

    if (result->error.status != HF_OK) {
        call_refuse(&r->c.call, &result->error);
    } else {
        answer_sent(r, &one, 1, "");
    }
}

/* The topic that the group's consumers on this gateway read. Only those with the sender's login
 * count, because any client can claim a group. NULL: there is none, or there are several. */
static const char *only_topic_of(const struct remoting_request *r, const char *group)
{
    const char *topic = NULL;

    for (const struct remoting_connection *c = r->connection->server->connections;
         c != NULL; c = c->next) {
        for (const struct lane *lane = c->lanes; lane != NULL; lane = lane->next) {
            if (strcmp(lane->group, group) != 0 || lane->kind == LANE_BROADCAST ||
                remoting_is_retry_topic(lane->topic) || !lane_has_login(lane, r)) {
                continue;
            }
            if (topic != NULL && strcmp(topic, lane->topic) != 0) {
                return NULL;
            }
            topic = lane->topic;
        }
    }
    return topic;
}

/* The value of a property of the send, in the arena. NULL: it has none. */
static const char *find_property(struct remoting_request *r, const char *name)
{
    const char *start = arena_print(&r->arena, "\x02%s\x01", name);
    const char *value =
        strstr(arena_print(&r->arena, "\x02%s", text_of(r, "properties", "i")), start);

    if (value == NULL) {
        return NULL;
    }
    value += strlen(start);
    return rocketmq_text(&r->c, slice_of(value, strcspn(value, "\x02")));
}

static const char *retry_group_of(const struct remoting_request *r)
{
    return text_of(r, "topic", "b") + strlen(REMOTING_RETRY_TOPIC);
}

/* Set r->names to the group's queue: that of the topic in the property RETRY_TOPIC, or else of its
 * only topic. False: the request was rejected. */
static bool read_retry_queue(struct remoting_request *r)
{
    const char *group = retry_group_of(r);
    const char *topic = find_property(r, "RETRY_TOPIC");

    if (topic == NULL) {
        topic = only_topic_of(r, group);
    }
    if (topic == NULL) {
        rocketmq_refuse(
            &r->c, CODE_NOT_IMPLEMENTED,
            "a send to a retry topic needs the property RETRY_TOPIC, unless "
            "the group consumes exactly one topic on this gateway");
        return false;
    }
    return remoting_read_retry_names(r, topic, group);
}

/* Store the message in r->names.queue. The forwarder of docs/moving.md asks to park RocketMQ's dead
 * letters: in the dead-letter queue they would not know the queue that a retry returns them to. */
static void send_to_queue(struct remoting_request *r, bool is_copy)
{
    const char *park = is_copy ? NULL : find_property(r, RECORD_PARK);
    struct op_request request = {.op = OP_SEND, .send.count = 1};
    struct message_refusal refusal;
    const Rmq__SendRequest *send;
    Rmq__Properties *p;

    request.send.queue = r->names.queue;
    request.send.entries = call_alloc(&r->c.call, sizeof *request.send.entries);
    if (request.send.entries == NULL || (send = read_send(r)) == NULL) {
        return;
    }
    p = send->messages[0]->properties;
    if (!is_copy && p->type == MESSAGE_TYPE_TRANSACTION) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED,
                        "a retry topic takes no transaction");
        return;
    }
    if (is_copy) {
        p->deliver_at = NULL;
        p->delay_level = 0;
    }
    if (is_copy || p->deliver_at != NULL) {
        p->group = "";
    }
    p->type = type_of(p);
    if (send->n_messages > 1) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED, "a retry topic takes no batch");
    } else if (!rocketmq_message_read(&r->c, send->messages[0], request.send.entries,
                                      &refusal)) {
        rocketmq_refuse(&r->c, refusal.code, "%s", refusal.why);
    } else {
        request.send.park = park != NULL && strcmp(park, "true") == 0;
        if (request.send.park) { /* The cluster parks no message that is delayed. */
            request.send.entries->deliver_at.set = false;
        }
        call_send(&r->c.call, &request, on_retry_sent);
    }
}

/* A consumer names its limit of retries, and a program's own send does not. */
static bool is_from_consumer(const struct remoting_request *r)
{
    return frame_find(&r->frame, name_of(r, "maxReconsumeTimes", "l")) != NULL;
}

bool remoting_is_last_send(const struct remoting_request *r)
{
    return remoting_is_retry_topic(text_of(r, "topic", "b")) && is_from_consumer(r) &&
           number_of(r, "reconsumeTimes", "j") >=
               number_of(r, "maxReconsumeTimes", "l");
}

/* An orderly Java consumer sends a copy here after its last retry, through any gateway, and then
 * commits the original. Others do so if request 36 has failed. After an error, both retry the
 * message themselves and do not commit it. That error is better than a copy whose retries would be
 * counted from zero. A program's own send goes to the group. */
static void send_to_retry_topic(struct remoting_request *r)
{
    if (remoting_is_last_send(r)) {
        send_to_queue(r, true);
    } else if (is_from_consumer(r)) {
        rocketmq_refuse(
            &r->c, CODE_NOT_IMPLEMENTED,
            "a retry topic takes a failed message only after its last retry");
    } else if (read_retry_queue(r)) {
        send_to_queue(r, false);
    }
}

static void begin_send(struct remoting_request *r)
{
    if (remoting_is_retry_topic(text_of(r, "topic", "b"))) {
        send_to_retry_topic(r);
    } else if (read_send(r) == NULL) {
        return;
    } else if (r->names.topic.data == NULL) {
        rocketmq_send_message(&r->c); /* it rejects a dead-letter topic */
    } else if (rocketmq_topic_is_fresh(&r->c, &r->names)) {
        publish(&r->c);
    } else {
        remoting_set_barrier(r, true);
        rocketmq_topic_ensure(&r->c, &r->names, publish);
    }
}

bool remoting_may_admit(const struct remoting *server)
{
    return server->large_sends != NULL && server->large_bytes < LARGE_BYTES;
}

void remoting_admit(struct remoting *server)
{
    while (server->large_sends != NULL &&
           (remoting_may_admit(server) || server->config.listener->net->stopping)) {
        struct remoting_request *r = server->large_sends;

        DL_DELETE2(server->large_sends, r, paused_prev, paused_next);
        remoting_set_barrier(r, false);
        if (*r->c.call.stopping) {
            rocketmq_refuse(&r->c, CODE_TIMEOUT, "the gateway is stopping");
        } else if (call_sign_in(&r->c.call, r->c.door->config.logins, r->token, NULL)) {
            begin_send(r); /* its login may have been closed during the wait */
        }
        r->large_bytes = r->decompressed ? r->arena.used_bytes : LIMIT_MESSAGE_BYTES;
        server->large_bytes += r->large_bytes;
    }
}

static void begin_or_wait(struct remoting_request *r)
{
    if (r->frame.body.len <= NET_SMALL_BYTES &&
        inflate_up_to(r, NET_SMALL_BYTES) == INFLATE_OK) {
        begin_send(r);
    } else {
        remoting_set_barrier(r, true);
        DL_APPEND2(r->connection->server->large_sends, r, paused_prev, paused_next);
    }
}

static void on_topic_found(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    remoting_set_barrier(ctx, false);
    begin_or_wait(ctx);
}

/* ---- a consumer's last send ----
 *
 * While this send is rejected, an orderly consumer repeats its message, and all later ones wait. So the
 * original becomes the dead letter if possible, which needs neither the copy's body nor a permission on
 * the dead-letter queue. Otherwise that queue gets the copy. If it cannot, the send still succeeds
 * unless the client's next commit would then lose the message. r->names is the dead-letter queue. */

static void warn_of_last_send(struct remoting_request *r, const char *what,
                              const Rmq__Status *status)
{
    const char *topic = find_property(r, "RETRY_TOPIC");

    rocketmq_warn(r->c.door, what, status->message,
                  slice_text(topic != NULL ? topic : ""),
                  slice_text(retry_group_of(r)));
}

void remoting_last_send_rejected(struct remoting_request *r, const Rmq__Status *status)
{
    warn_of_last_send(
        r,
        "a consumer cannot give up a failed message, so it repeats it and "
        "later messages may wait",
        status);
}

static void answer_given_up(struct remoting_request *r)
{
    Rmq__Sent sent = {0};
    Rmq__Sent *one = &sent;

    answer_sent(r, &one, 1, "");
}

static void on_needless_copy_rejected(struct remoting_request *r,
                                      const Rmq__Status *status)
{
    r->rejected = NULL;
    if (status->code == CODE_TIMEOUT) { /* This passes, and the client tries again. */
        rocketmq_refuse(&r->c, CODE_TIMEOUT, "%s", status->message);
    } else {
        warn_of_last_send(r, "a consumer has given up a message without a dead letter",
                          status);
        answer_given_up(r);
    }
}

/* A login that may not send there gets nothing decompressed. The send reports any other obstacle. */
static void on_dead_letters_ensured(void *ctx, const struct op_error *error,
                                    const struct op_reply *reply)
{
    struct remoting_request *r = ctx;

    (void)reply;
    if (error != NULL && (error->status == HF_E_ACCESS_DENIED ||
                          !error_is_client(error_kind_of(error->status)))) {
        call_refuse(&r->c.call, error);
    } else {
        begin_or_wait(r);
    }
}

static void store_copy(struct remoting_request *r, bool is_needed)
{
    r->rejected = is_needed ? NULL : on_needless_copy_rejected;
    rocketmq_group_ensure_dead_letters(&r->c, r->names.queue, on_dead_letters_ensured);
}

/* Could the receipt still ack the original? A late ack counts until the message is delivered again. */
static bool can_be_acked(const struct op_error *error)
{
    return error->status != HF_E_MESSAGE_NOT_FOUND &&
           (error->status != HF_E_STALE_RECEIPT || error->state != MESSAGE_LEASED);
}

static void on_original_rejected(void *ctx, const struct op_error *error,
                                 const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const struct op_settle_result *result =
        reply != NULL ? reply->settle.results : NULL;

    if (result == NULL && !error_is_client(error_kind_of(error->status))) {
        call_refuse(&r->c.call, error); /* The client tries again. */
    } else if (result != NULL && (result->error.status == HF_OK || result->given_back ||
                                  result->error.gone == GONE_DEAD_LETTERED)) {
        answer_given_up(r);
    } else {
        store_copy(r, result == NULL || can_be_acked(&result->error));
    }
}

/* A copy has the properties of its delivery, so any gateway can make the original the dead letter. */
static void give_up(struct remoting_request *r)
{
    const struct names dead_letters = r->names;
    const char *topic = find_property(r, "RETRY_TOPIC");
    const char *receipt = find_property(r, RECORD_RECEIPT);
    const struct remoting_subscription *s =
        remoting_subscription(r->connection, retry_group_of(r), NULL);
    struct op_request request = {.op = OP_SETTLE,
                                 .settle = {.kind = SETTLE_REJECT, .count = 1}};
    struct handle handle;

    if (topic == NULL || receipt == NULL ||
        !rocketmq_handle_read(&r->c, receipt, &handle)) {
        /* Broadcasting promises no dead letters, and needs no permission for them. */
        store_copy(r, s == NULL || !s->broadcasts);
        return;
    }
    request.settle.entries = call_alloc(&r->c.call, sizeof *request.settle.entries);
    if (request.settle.entries != NULL &&
        remoting_read_retry_names(r, topic, retry_group_of(r))) {
        request.settle.queue = handle.held ? r->names.held : r->names.queue;
        request.settle.entries->receipt = handle.receipt;
        r->names = dead_letters;
        r->c.log_topic = NULL; /* Its rejections have log lines of their own. */
        call_try(&r->c.call, &request, on_original_rejected, r);
    }
}

/* ---- the requests ---- */

void remoting_send(struct remoting_request *r)
{
    const char *topic = text_of(r, "topic", "b");
    const size_t group_len = strlen(text_of(r, "producerGroup", "a"));

    topic = remoting_retries_as_dead_letters(r, topic);
    if (group_len == 0 || group_len >= REMOTING_NAME_BYTES) {
        rocketmq_refuse(&r->c, CODE_BAD_REQUEST,
                        "a producer group's name must have 1 to 255 characters");
    } else if (!remoting_read_names(r, topic, NULL)) {
        return;
    } else if (remoting_is_last_send(r)) {
        give_up(r);
    } else if (is_compressed(r) && !r->connection->last_send_succeeded) {
        remoting_set_barrier(r, true);
        rocketmq_find_topic(&r->c, &r->topic, on_topic_found);
    } else {
        begin_or_wait(r);
    }
}

void remoting_end_transaction(struct remoting_request *r)
{
    const int64_t decision = frame_number(&r->frame, "commitOrRollback", 0);
    const char *id = frame_text(&r->frame, "transactionId");
    const size_t id_len = strcspn(id, "@");
    Rmq__EndRequest *end;

    if (decision != FLAG_COMMIT &&
        decision != FLAG_ROLLBACK) { /* a check will follow */
        remoting_ok(r);
        return;
    }
    end = call_alloc(&r->c.call, sizeof *end);
    if (end != NULL &&
        remoting_read_names(r, id + id_len + (id[id_len] != '\0'), NULL)) {
        rmq__end_request__init(end);
        end->topic = &r->topic;
        end->transaction = rocketmq_text(&r->c, slice_of(id, id_len));
        end->resolution =
            decision == FLAG_COMMIT ? RESOLUTION_COMMIT : RESOLUTION_ROLLBACK;
        r->c.input = &end->base;
        rocketmq_end_transaction(&r->c);
    }
}
