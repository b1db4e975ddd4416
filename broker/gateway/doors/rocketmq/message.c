/* message.c: see message.h. */
#include "broker/gateway/doors/rocketmq/message.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/pairs.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/doors/rocketmq/strings.h"
#include "broker/message/view.h"
#include "proto/crc32c.h"
#include "proto/encoding.h"
#include "proto/limits.h"
#include "proto/receipt.h"
#include "raftlog/rules/rocketmq_note.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

/* RocketMQ's limit for the tag, keys and properties of a message together. */
#define PROPERTIES_BYTES (16u << 10)

enum { MD5 = 2 };

static bool refuse(struct message_refusal *refusal, enum code code, const char *why)
{
    *refusal = (struct message_refusal){code, why};
    return false;
}

/* ---- to the cluster ---- */

/* U+0000 to U+001F and U+007F to U+009F, in valid UTF-8. */
static bool has_control(const char *text)
{
    for (const uint8_t *at = (const uint8_t *)text; *at != 0; at++) {
        if (*at < ' ' || *at == 0x7f || (*at == 0xc2 && at[1] < 0xa0)) {
            return true;
        }
    }
    return false;
}

bool rocketmq_message_is_system_name(const char *name)
{
    static const char *const names[] = {"1ST_POP_TIME",
                                        "ARRIVE_TIME",
                                        "BORN_TIMESTAMP",
                                        "BUYER_ID",
                                        "CLUSTER",
                                        "CONSUME_START_TIME",
                                        "CORRECTION_FLAG",
                                        "CORRELATION_ID",
                                        "DELAY",
                                        "DLQ_ORIGIN_MESSAGE_ID",
                                        "DLQ_ORIGIN_TOPIC",
                                        "DUP_INFO",
                                        "EXTEND_UNIQ_INFO",
                                        "INNER_MULTI_QUEUE_OFFSET",
                                        "INSTANCE_ID",
                                        "KEYS",
                                        "MAX_OFFSET",
                                        "MAX_RECONSUME_TIMES",
                                        "MIN_OFFSET",
                                        "MQ2_FLAG",
                                        "MSG_REGION",
                                        "MSG_TYPE",
                                        "ORIGIN_MESSAGE_ID",
                                        "PGROUP",
                                        "POP_CK",
                                        "POP_CK_OFFSET",
                                        "PUSH_REPLY_TIME",
                                        "REAL_QID",
                                        "REAL_TOPIC",
                                        "RECONSUME_TIME",
                                        "REPLY_TO_CLIENT",
                                        "RETRY_TOPIC",
                                        "TAGS",
                                        "TIMER_DELAY_LEVEL",
                                        "TIMER_DELAY_MS",
                                        "TIMER_DELAY_SEC",
                                        "TIMER_DELIVER_MS",
                                        "TIMER_DEL_UNIQKEY",
                                        "TIMER_DEQUEUE_MS",
                                        "TIMER_ENQUEUE_MS",
                                        "TIMER_OUT_MS",
                                        "TIMER_ROLL_TIMES",
                                        "TRACE_ON",
                                        "TRANSFER_FLAG",
                                        "TRAN_MSG",
                                        "TRAN_PREPARED_QUEUE_OFFSET",
                                        "TTL",
                                        "UNIQ_KEY",
                                        "WAIT",
                                        "__BORNHOST",
                                        "__CRC32#"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (name[0] == names[i][0] && strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool check_user(struct rocketmq_call *c, const Rmq__Message *m,
                       struct message_refusal *refusal)
{
    if (m->n_user > NOTE_ROCKETMQ_PROPERTIES) {
        return refuse(refusal, CODE_PROPERTIES_TOO_LARGE,
                      "a message can have at most 128 properties");
    }
    for (size_t i = 0; i < m->n_user; i++) {
        const char *name = m->user[i]->key;

        if (name[0] == '\0') {
            return refuse(refusal, CODE_ILLEGAL_PROPERTY, "a property needs a name");
        }
        if (rocketmq_message_is_system_name(name)) {
            return refuse(refusal, CODE_ILLEGAL_PROPERTY,
                          arena_print(c->call.arena,
                                      "the property name %s is reserved by RocketMQ",
                                      name));
        }
    }
    return true;
}

static bool check_keys(const Rmq__Properties *p, struct message_refusal *refusal)
{
    for (size_t i = 0; i < p->n_keys; i++) {
        if (has_control(p->keys[i])) {
            return refuse(refusal, CODE_ILLEGAL_KEY,
                          "a key must not contain control characters");
        }
        if (strlen(p->keys[i]) > PROPERTIES_BYTES) {
            return refuse(refusal, CODE_PROPERTIES_TOO_LARGE,
                          "a key can have at most 16 KiB");
        }
    }
    return true;
}

static bool check(const Rmq__Message *m, const Rmq__Properties *p,
                  struct message_refusal *refusal)
{
    if (m->body.len == 0) {
        return refuse(refusal, CODE_BODY_EMPTY, "the message has no body");
    }
    if (strchr(p->tag, '|') != NULL || has_control(p->tag)) {
        return refuse(refusal, CODE_ILLEGAL_TAG,
                      "a tag must not contain | or control characters");
    }
    if (strlen(p->group) > LIMIT_GROUP) {
        return refuse(refusal, CODE_ILLEGAL_MESSAGE_GROUP,
                      "a message group can have at most 128 bytes");
    }
    if (strlen(p->message_id) > LIMIT_KEY) {
        return refuse(refusal, CODE_ILLEGAL_MESSAGE_ID,
                      "a message id can have at most 128 bytes");
    }
    if (p->deliver_at != NULL && rocketmq_ms(p->deliver_at) < 0) {
        return refuse(refusal, CODE_ILLEGAL_DELIVERY_TIME,
                      "the delivery timestamp is before 1970");
    }
    if (p->type > MESSAGE_TYPE_TRANSACTION) {
        return refuse(refusal, CODE_NOT_IMPLEMENTED,
                      "unsupported message type: lite topics and priorities are not "
                      "supported");
    }
    return true;
}

/* RocketMQ's limit. It applies only to a message with a long tag or of more than 4 MiB. */
static bool check_properties_size(const Rmq__Message *m, const Rmq__Properties *p,
                                  struct message_refusal *refusal)
{
    size_t bytes = strlen(p->tag);

    for (size_t i = 0; i < p->n_keys; i++) {
        bytes += strlen(p->keys[i]);
    }
    for (size_t i = 0; i < m->n_user; i++) {
        bytes += strlen(m->user[i]->key) + strlen(m->user[i]->value);
    }
    return bytes <= PROPERTIES_BYTES ||
           refuse(refusal, CODE_PROPERTIES_TOO_LARGE,
                  "the tag, keys and properties can have 16 KiB together if the tag "
                  "has more "
                  "than 64 bytes or the message more than 4 MiB");
}

/* Those that the cluster finds messages by, 8 at most. A scheduled one can be recalled by
 * its id. Timers are searched only by these keys, so one more says that the note has others.
 * It never displaces a key, by which a program may cancel the timer. */
static struct slice read_keys(struct rocketmq_call *c, const Rmq__Properties *p)
{
    struct op_buffer b = {0};
    struct slice keys[LIMIT_KEYS], packed = {0};
    uint32_t count = 0;
    bool has_more = false;

    if (p->deliver_at != NULL && p->message_id[0] != '\0') {
        keys[count++] = slice_text(p->message_id);
    }
    for (size_t i = 0; i < p->n_keys; i++) {
        size_t len = strlen(p->keys[i]);
        bool known = len == 0;

        for (uint32_t k = 0; k < count && !known; k++) {
            known = slice_equal(keys[k], slice_text(p->keys[i]));
        }
        if (!known && (len > LIMIT_KEY || count == LIMIT_KEYS)) {
            has_more = true;
        } else if (!known) {
            keys[count++] = slice_text(p->keys[i]);
        }
    }
    if (has_more && p->deliver_at != NULL && count < LIMIT_KEYS) {
        keys[count++] = slice_text(ROCKETMQ_MORE_KEYS);
    }
    if (count > 0) {
        pack_array(&b, count);
        for (uint32_t i = 0; i < count; i++) {
            pack_text(&b, keys[i]);
        }
        packed = slice_of(arena_copy(c->call.arena, b.data, b.len), b.len);
        c->call.arena->failed |= b.failed; /* the send must not go without its keys */
    }
    op_buffer_done(&b);
    return packed;
}

/* The note leaves out what the message itself or its delivery says. No data: out of
 * memory. */
static struct slice pack_note(struct rocketmq_call *c, Rmq__Properties note)
{
    uint8_t *room;

    note.base.n_unknown_fields = 0;
    note.tag = NULL;
    note.group = NULL;
    note.digest = NULL;
    note.receipt = NULL;
    note.stored = NULL;
    note.store_host = NULL;
    note.invisible = NULL;
    note.dead_letter = NULL;
    note.check_after = NULL;
    note.sender = note.type == MESSAGE_TYPE_TRANSACTION ? rocketmq_producer_id(c) : 0;
    room = arena_get(c->call.arena, protobuf_c_message_get_packed_size(&note.base) + 1);
    return slice_of(room, room != NULL ? protobuf_c_message_pack(&note.base, room) : 0);
}

/* A property that cannot be an attribute goes into the note. No data: out of memory. */
static struct slice read_attributes(struct rocketmq_call *c, const Rmq__Message *m,
                                    const Rmq__Properties *p)
{
    Rmq__Properties__MoreEntry entries[NOTE_ROCKETMQ_PROPERTIES];
    Rmq__Properties__MoreEntry *more[NOTE_ROCKETMQ_PROPERTIES];
    Rmq__Properties note = *p;
    struct pairs map = {0};
    struct slice packed;
    bool failed = false;

    note.more = more;
    note.n_more = 0;
    if (strlen(p->tag) > LIMIT_TAG) {
        pairs_text(&map, NOTE_ROCKETMQ_TAG, slice_text(p->tag));
    }
    for (size_t i = 0; i < m->n_user; i++) {
        const Rmq__Message__UserEntry *user = m->user[i];

        if (map.count + 1 < LIMIT_ATTRIBUTES &&
            strlen(user->key) <= LIMIT_ATTRIBUTE_NAME &&
            strcmp(user->key, NOTE_ROCKETMQ) != 0 &&
            strcmp(user->key, NOTE_ROCKETMQ_TAG) != 0) {
            pairs_text(&map, user->key, slice_text(user->value));
        } else {
            rmq__properties__more_entry__init(&entries[i]);
            entries[i].key = user->key;
            entries[i].value = user->value;
            more[note.n_more++] = &entries[i];
        }
    }
    packed = pack_note(c, note);
    if (packed.data == NULL) {
        pairs_drop(&map);
        return packed;
    }
    pack_text(&map.bytes, slice_text(NOTE_ROCKETMQ));
    pack_bytes(&map.bytes, packed);
    map.count++;
    return pairs_close(&map, c->call.arena, &failed);
}

bool rocketmq_message_read(struct rocketmq_call *c, const Rmq__Message *m,
                           struct op_send_entry *out, struct message_refusal *refusal)
{
    static const Rmq__Properties none = RMQ__PROPERTIES__INIT;
    const Rmq__Properties *p = m->properties != NULL ? m->properties : &none;

    if (!check(m, p, refusal) || !check_keys(p, refusal) ||
        !check_user(c, m, refusal)) {
        return false;
    }
    *out = (struct op_send_entry){.body = slice_of(m->body.data, m->body.len),
                                  .keys = read_keys(c, p)};
    if (p->tag[0] != '\0' && strlen(p->tag) <= LIMIT_TAG) {
        out->tag = slice_text(p->tag);
    }
    if (c->grpc == NULL) {
        out->partition = (uint16_t)p->queue_id;
    }
    if (p->group[0] != '\0') {
        out->group = slice_text(p->group);
    }
    if (p->deliver_at != NULL) {
        int64_t at_ms = rocketmq_ms(p->deliver_at);

        out->deliver_at = (struct optional_ms){
            true, at_ms < LIMIT_TIME_MAX_MS ? at_ms : LIMIT_TIME_MAX_MS};
    }
    out->attributes = read_attributes(c, m, p);
    if (out->attributes.data == NULL) {
        return refuse(refusal, CODE_TOO_MANY_REQUESTS, "the gateway is out of memory");
    }
    /* RocketMQ counts only the body. That matters only for a message above the limit. */
    if (m->body.len + out->attributes.len > LIMIT_MESSAGE_BYTES) {
        out->counted_bytes = out->body.len;
    }
    return (out->counted_bytes == 0 && strlen(p->tag) <= LIMIT_TAG) ||
           check_properties_size(m, p, refusal);
}

static uint32_t add_to_sum(uint32_t sum, const char *text)
{
    return crc32c(sum, text, strlen(text) + 1);
}

/* Clients derive ids from the MAC address, the process id and the second, which containers on
 * different hosts can share. So a message with other content is no repeat.
 *
 * Remoting clients keep the id when a program sends a message again, for example to retry it
 * later. Their id therefore identifies no send. */
struct slice rocketmq_message_dedup_id(struct rocketmq_call *c, const Rmq__Message *m)
{
    const Rmq__Properties *p = m->properties;
    uint32_t sum = crc32c(0, m->body.data, m->body.len);
    uint64_t number[2];

    if (p->message_id[0] == '\0' || c->grpc == NULL) {
        unique_number(number);
        return slice_text(arena_print(c->call.arena, "%016" PRIx64 "%016" PRIx64,
                                      number[0], number[1]));
    }
    sum = add_to_sum(add_to_sum(sum, p->message_id), p->tag);
    for (size_t i = 0; i < p->n_keys; i++) {
        sum = add_to_sum(sum, p->keys[i]);
    }
    for (size_t i = 0; i < m->n_user; i++) { /* in any order */
        sum += add_to_sum(add_to_sum(0, m->user[i]->key), m->user[i]->value);
    }
    return slice_text(
        strlen(p->message_id) <= LIMIT_DEDUP_ID - 9
            ? arena_print(c->call.arena, "%s/%08" PRIx32, p->message_id, sum)
            : arena_print(c->call.arena, "%08" PRIx32 "/%08" PRIx32,
                          add_to_sum(0, p->message_id), sum));
}

/* ---- to a client ---- */

char *rocketmq_transaction_id(struct rocketmq_call *c, struct message_id id)
{
    char text[MESSAGE_ID_TEXT];

    message_id_format(id, text);
    return rocketmq_text(c, slice_text(text));
}

char *rocketmq_message_id_text(struct rocketmq_call *c, struct message_id id)
{
    char text[33];

    (void)snprintf(text, sizeof text, "%016" PRIX64 "%016" PRIX64, id.high, id.low);
    return rocketmq_text(c, slice_of(text, sizeof text - 1));
}

static bool add_property(struct rocketmq_call *c, Rmq__Message *out, struct slice name,
                         struct slice value)
{
    Rmq__Message__UserEntry *entry = arena_get(c->call.arena, sizeof *entry);

    if (entry == NULL) {
        return false;
    }
    rmq__message__user_entry__init(entry);
    entry->key = rocketmq_text(c, name);
    entry->value = rocketmq_text(c, value);
    out->user[out->n_user++] = entry;
    return entry->key[0] != '\0' && (value.len == 0 || entry->value[0] != '\0');
}

bool rocketmq_message_add_property(struct rocketmq_call *c, Rmq__Message *out,
                                   const char *name, const char *value)
{
    Rmq__Message__UserEntry **user =
        arena_get(c->call.arena, (out->n_user + 1) * sizeof *user);

    if (user == NULL) {
        return false;
    }
    memcpy(user, out->user, out->n_user * sizeof *user);
    out->user = user;
    return add_property(c, out, slice_text(name), slice_text(value));
}

static bool show_properties(struct rocketmq_call *c, const struct message_view *view,
                            Rmq__Message *out)
{
    bool add_group = view->group.len > 0;

    out->user = arena_get(c->call.arena, (view->count + 1) * sizeof *out->user);
    if (out->user == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct view_attribute *a = &view->attributes[i];

        if (!add_property(c, out, a->name, a->text)) {
            return false;
        }
        add_group =
            add_group && !slice_equal(a->name, slice_text(MESSAGE_SHARDING_KEY));
    }
    return !add_group ||
           add_property(c, out, slice_text(MESSAGE_SHARDING_KEY), view->group);
}

/* For a message that no RocketMQ producer has sent. NULL: out of memory. */
static Rmq__Properties *make_up(struct rocketmq_call *c,
                                const struct message_view *view)
{
    Rmq__Properties *p = arena_get(c->call.arena, sizeof *p);
    char **keys = arena_get(c->call.arena, LIMIT_KEYS * sizeof *keys);

    if (p == NULL || keys == NULL) {
        return NULL;
    }
    rmq__properties__init(p);
    for (p->keys = keys; p->n_keys < view->key_count; p->n_keys++) {
        keys[p->n_keys] = rocketmq_text(c, view->keys[p->n_keys]);
    }
    p->type = view->group.len > 0 ? MESSAGE_TYPE_FIFO : MESSAGE_TYPE_NORMAL;
    p->encoding = view->gzip ? MESSAGE_GZIP : MESSAGE_IDENTITY;
    return p;
}

static void *arena_alloc(void *arena, size_t bytes)
{
    return arena_get(arena, bytes);
}

static void arena_free(void *arena, void *memory)
{
    (void)arena;
    (void)memory; /* goes with the arena */
}

/* Clients throw on a timestamp outside the years 1 to 9999. */
static bool is_timestamp(const Rmq__Time *time)
{
    return time != NULL && time->seconds >= -62135596800 &&
           time->seconds <= 253402300799 && time->nanos >= 0 &&
           time->nanos < 1000000000;
}

/* NULL: the message has no note that a client could read. Any producer can write one. */
static Rmq__Properties *read_note(struct rocketmq_call *c, const struct op_message *m)
{
    ProtobufCAllocator allocator = {arena_alloc, arena_free, c->call.arena};
    struct pack_scalar note;
    Rmq__Properties *p;

    if (!pairs_find(m->attributes, NOTE_ROCKETMQ, &note) || note.type != PACK_BYTES ||
        !rocketmq_strings_valid(&rmq__properties__descriptor, note.bytes)) {
        return NULL;
    }
    p = rmq__properties__unpack(&allocator, note.bytes.len, note.bytes.data);
    if (p != NULL) {
        p->base.n_unknown_fields = 0;
        p->n_more = 0;
        p->invisible = NULL;
        p->check_after = NULL;
        p->born = is_timestamp(p->born) ? p->born : NULL;
        p->deliver_at = is_timestamp(p->deliver_at) ? p->deliver_at : NULL;
    }
    return p;
}

uint32_t rocketmq_message_sender(struct rocketmq_call *c, const struct op_message *m)
{
    const Rmq__Properties *p = read_note(c, m);

    return p != NULL ? (uint32_t)p->sender : 0;
}

static Rmq__Digest *digest_of(struct rocketmq_call *c, struct slice body)
{
    Rmq__Digest *digest = arena_get(c->call.arena, sizeof *digest);
    char text[MD5_TEXT_BYTES];

    md5_write(body, text);
    if (digest == NULL || text[0] == '\0') {
        return NULL;
    }
    for (char *at = text; *at != '\0'; at++) {
        *at = (char)toupper((unsigned char)*at);
    }
    rmq__digest__init(digest);
    digest->type = MD5;
    digest->checksum = rocketmq_text(c, slice_text(text));
    return digest;
}

/* A dead letter names the topic that it was sent to: its queue was NAMESPACE/TOPIC:GROUP. */
static Rmq__DeadLetter *origin_of(struct rocketmq_call *c, const struct op_message *m,
                                  char *message_id)
{
    Rmq__DeadLetter *origin = arena_get(c->call.arena, sizeof *origin);
    char *topic = rocketmq_text(c, m->dead_letters[m->dead_letter_count - 1].queue);
    char *slash;

    if (origin == NULL || topic[0] == '\0') { /* an empty text may be read-only */
        return NULL;
    }
    topic[strcspn(topic, ":")] = '\0';
    slash = strrchr(topic, '/');
    rmq__dead_letter__init(origin);
    origin->topic = slash != NULL ? slash + 1 : topic;
    origin->message_id = message_id;
    return origin;
}

/* RocketMQ stores a scheduled message again when it is due, and queries go by that time. Only the copy
 * in a history knows exactly when it was routed. */
static int64_t stored_ms_of(const struct op_message *m, const Rmq__Properties *p)
{
    const int64_t due_ms = p->deliver_at != NULL ? rocketmq_ms(p->deliver_at) : 0;

    if (m->acked_at != 0) {
        return m->acked_at;
    }
    return due_ms > m->sent_at && due_ms <= m->first_received_at ? due_ms : m->sent_at;
}

Rmq__Message *rocketmq_message_show(struct rocketmq_call *c, const struct op_message *m,
                                    Rmq__Resource *topic)
{
    Rmq__Message *out = arena_get(c->call.arena, sizeof *out);
    Rmq__Properties *p = read_note(c, m);
    const struct view_request request = {.protocol = PROTOCOL_ROCKETMQ,
                                         .with_notes = p == NULL};
    struct op_message shown = *m;
    struct message_view view;

    if (p != NULL) {
        shown.keys = (struct slice){0}; /* the note has all of them */
    }
    if (out == NULL || !message_view(&shown, &request, c->call.arena, &view)) {
        return NULL;
    }
    rmq__message__init(out);
    p = p != NULL ? p : make_up(c, &view);
    if (p == NULL || !show_properties(c, &view, out)) {
        return NULL;
    }
    if (p->message_id[0] == '\0') {
        p->message_id = rocketmq_message_id_text(
            c, m->topic_message_id.high != 0 ? m->topic_message_id : m->id);
    }
    p->sender = 0;
    p->encoding = p->encoding != 0 ? p->encoding : MESSAGE_IDENTITY;
    p->tag = rocketmq_text(c, view.tag);
    p->group = rocketmq_text(c, view.group);
    p->digest = c->respond == NULL ? digest_of(c, m->body) : NULL;
    p->stored = rocketmq_time(c, stored_ms_of(m, p));
    p->born = p->born != NULL ? p->born : rocketmq_time(c, m->sent_at);
    p->attempt = (int32_t)m->deliveries;
    p->offset = (int64_t)(m->id.low & INT64_MAX);
    p->dead_letter = m->dead_letter_count > 0 ? origin_of(c, m, p->message_id) : NULL;
    out->topic = topic;
    out->properties = p;
    out->body = (ProtobufCBinaryData){m->body.len, (uint8_t *)(uintptr_t)m->body.data};
    return out;
}
