/* message.c: see message.h. */
#include "broker/gateway/doors/rocketmq/message.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/pairs.h"
#include "proto/encoding.h"
#include "proto/limits.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

enum { IDENTITY = 1 }; /* the body is as it is */
enum { MD5 = 2 };
enum { NORMAL = 1, FIFO = 2, DELAY = 3 };

static bool refuse(struct message_refusal *refusal, enum code code, const char *why)
{
    *refusal = (struct message_refusal){code, why};
    return false;
}

/* ---- to the cluster ---- */

static bool check(const Rmq__Message *m, const Rmq__Properties *p,
                  struct message_refusal *refusal)
{
    if (m->body.len == 0) {
        return refuse(refusal, CODE_BODY_EMPTY, "the message has no body");
    }
    if (strlen(p->tag) > LIMIT_TAG || strchr(p->tag, '|') != NULL) {
        return refuse(refusal, CODE_ILLEGAL_TAG,
                      "a tag has up to 64 bytes, and no | among them");
    }
    if (strlen(p->group) > LIMIT_GROUP) {
        return refuse(refusal, CODE_ILLEGAL_MESSAGE_GROUP,
                      "a message group has up to 128 bytes");
    }
    if (strlen(p->message_id) > LIMIT_KEY) {
        return refuse(refusal, CODE_ILLEGAL_MESSAGE_ID,
                      "a message id has up to 128 bytes");
    }
    if (m->n_user >= LIMIT_ATTRIBUTES) {
        return refuse(refusal, CODE_PROPERTIES_TOO_LARGE,
                      "a message has up to 63 properties");
    }
    if (p->deliver_at != NULL && rocketmq_ms(p->deliver_at) < 0) {
        return refuse(refusal, CODE_ILLEGAL_DELIVERY_TIME,
                      "the delivery timestamp is before 1970");
    }
    if (p->type > DELAY) {
        return refuse(refusal, CODE_NOT_IMPLEMENTED,
                      "messages of this type are not taken: transactions, lite topics "
                      "and priorities are not there");
    }
    return true;
}

/* Those that the cluster finds messages by, 8 at most. A scheduled one can be recalled by
 * its id. */
static struct slice read_keys(struct rocketmq_call *c, const Rmq__Properties *p)
{
    struct op_buffer b = {0};
    struct slice keys[LIMIT_KEYS], packed = {0};
    uint32_t count = 0;

    if (p->deliver_at != NULL && p->message_id[0] != '\0') {
        keys[count++] = slice_text(p->message_id);
    }
    for (size_t i = 0; i < p->n_keys && count < LIMIT_KEYS; i++) {
        size_t len = strlen(p->keys[i]);
        bool known = len == 0 || len > LIMIT_KEY;

        for (uint32_t k = 0; k < count && !known; k++) {
            known = slice_equal(keys[k], slice_text(p->keys[i]));
        }
        if (!known) {
            keys[count++] = slice_text(p->keys[i]);
        }
    }
    if (count > 0) {
        pack_array(&b, count);
        for (uint32_t i = 0; i < count; i++) {
            pack_text(&b, keys[i]);
        }
        packed = slice_of(arena_copy(c->call.arena, b.data, b.len), b.len);
    }
    op_buffer_done(&b);
    return packed;
}

/* What is told by the message itself, or at its delivery, is left out. */
static struct slice read_system(struct rocketmq_call *c, const Rmq__Properties *p)
{
    Rmq__Properties kept = *p;
    uint8_t *room;

    kept.tag = NULL;
    kept.group = NULL;
    kept.digest = NULL;
    kept.receipt = NULL;
    kept.stored = NULL;
    kept.store_host = NULL;
    kept.invisible = NULL;
    kept.dead_letter = NULL;
    room = arena_get(c->call.arena, protobuf_c_message_get_packed_size(&kept.base));
    return slice_of(room, room != NULL ? protobuf_c_message_pack(&kept.base, room) : 0);
}

/* No data: out of memory. */
static struct slice read_attributes(struct rocketmq_call *c, const Rmq__Message *m,
                                    const Rmq__Properties *p)
{
    struct slice system = read_system(c, p), packed = {0};
    struct op_buffer b = {0};

    pack_map(&b, (uint32_t)m->n_user + 1);
    for (size_t i = 0; i < m->n_user; i++) {
        pack_text(&b, slice_text(m->user[i]->key));
        pack_text(&b, slice_text(m->user[i]->value));
    }
    pack_text(&b, slice_text(MESSAGE_SYSTEM));
    pack_bytes(&b, system);
    if (system.data != NULL && !b.failed) {
        packed = slice_of(arena_copy(c->call.arena, b.data, b.len), b.len);
    }
    op_buffer_done(&b);
    return packed;
}

bool rocketmq_message_read(struct rocketmq_call *c, const Rmq__Message *m,
                           struct op_send_entry *out, struct message_refusal *refusal)
{
    static const Rmq__Properties none = RMQ__PROPERTIES__INIT;
    const Rmq__Properties *p = m->properties != NULL ? m->properties : &none;

    if (!check(m, p, refusal)) {
        return false;
    }
    *out = (struct op_send_entry){.body = slice_of(m->body.data, m->body.len),
                                  .keys = read_keys(c, p)};
    if (p->tag[0] != '\0') {
        out->tag = slice_text(p->tag);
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
    return out->attributes.data != NULL ||
           refuse(refusal, CODE_TOO_MANY_REQUESTS, "the gateway is short of memory");
}

/* ---- to a client ---- */

char *rocketmq_message_id_text(struct rocketmq_call *c, struct message_id id)
{
    char text[33];

    (void)snprintf(text, sizeof text, "%016" PRIX64 "%016" PRIX64, id.high, id.low);
    return rocketmq_text(c, slice_of(text, sizeof text - 1));
}

/* Replace invalid UTF-8 by question marks. Native producers may have sent any bytes, and
 * clients reject a response with an invalid string. */
static char *sound_text(struct rocketmq_call *c, struct slice s)
{
    char *text = rocketmq_text(c, s);
    size_t end = strlen(text);

    for (size_t i = 0; i < end;) {
        uint32_t code;
        unsigned len = encoding_utf8_next(slice_of(text + i, end - i), &code);

        if (len == 0) {
            text[i++] = '?';
        }
        i += len;
    }
    return text;
}

static char *scalar_text(struct rocketmq_call *c, const struct pack_scalar *value)
{
    char text[32];

    switch (value->type) {
    case PACK_TEXT:
    case PACK_BYTES:
        return sound_text(c, value->bytes);
    case PACK_BOOL:
        return rocketmq_text(c, slice_text(value->boolean ? "true" : "false"));
    case PACK_INT:
        (void)snprintf(text, sizeof text,
                       value->number.negative ? "%" PRId64 : "%" PRIu64,
                       value->number.value);
        return rocketmq_text(c, slice_text(text));
    case PACK_DOUBLE:
        (void)snprintf(text, sizeof text, "%.17g", value->real);
        return rocketmq_text(c, slice_text(text));
    default:
        return rocketmq_text(c, slice_text(""));
    }
}

/* The attributes: properties of the user, and the system's. */
static bool show_attributes(struct rocketmq_call *c, struct slice attributes,
                            Rmq__Message *out, struct slice *system)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, attributes);
    if (attributes.len == 0 || pack_read_map(&r, &count) != HF_OK || count == 0) {
        return true;
    }
    out->user = arena_get(c->call.arena, count * sizeof *out->user);
    if (out->user == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        Rmq__Message__UserEntry *entry;
        struct pack_scalar value;
        struct slice name;

        if (pack_read_bytes(&r, &name) != HF_OK ||
            pack_read_scalar(&r, &value) != HF_OK) {
            break; /* the cluster has checked them */
        }
        if (slice_equal(name, slice_text(MESSAGE_SYSTEM)) && value.type == PACK_BYTES) {
            *system = value.bytes;
            continue;
        }
        entry = arena_get(c->call.arena, sizeof *entry);
        if (entry == NULL) {
            return false;
        }
        rmq__message__user_entry__init(entry);
        entry->key = sound_text(c, name);
        entry->value = scalar_text(c, &value);
        out->user[out->n_user++] = entry;
    }
    return true;
}

/* Of a message that no producer of RocketMQ has sent. */
static void make_up(struct rocketmq_call *c, const struct op_message *m,
                    Rmq__Properties *p)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, m->keys);
    if (m->keys.len > 0 && pack_read_array(&r, &count) == HF_OK && count > 0) {
        p->keys = arena_get(c->call.arena, count * sizeof *p->keys);
    }
    for (uint32_t i = 0; p->keys != NULL && i < count; i++) {
        struct slice key;

        if (pack_read_bytes(&r, &key) == HF_OK) {
            p->keys[p->n_keys++] = sound_text(c, key);
        }
    }
    p->type = m->group.len > 0 ? FIFO : NORMAL;
    p->born = rocketmq_time(c, m->sent_at);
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
    char *topic = sound_text(c, m->dead_letters[m->dead_letter_count - 1].queue);
    char *slash;

    if (origin == NULL) {
        return NULL;
    }
    topic[strcspn(topic, ":")] = '\0';
    slash = strrchr(topic, '/');
    rmq__dead_letter__init(origin);
    origin->topic = slash != NULL ? slash + 1 : topic;
    origin->message_id = message_id;
    return origin;
}

Rmq__Message *rocketmq_message_show(struct rocketmq_call *c, const struct op_message *m,
                                    Rmq__Resource *topic)
{
    ProtobufCAllocator allocator = {arena_alloc, arena_free, c->call.arena};
    Rmq__Message *out = arena_get(c->call.arena, sizeof *out);
    struct slice system = {0};
    Rmq__Properties *p = NULL;

    if (out == NULL) {
        return NULL;
    }
    rmq__message__init(out);
    if (!show_attributes(c, m->attributes, out, &system)) {
        return NULL;
    }
    if (system.data != NULL) {
        p = rmq__properties__unpack(&allocator, system.len, system.data);
    }
    if (p == NULL) {
        p = arena_get(c->call.arena, sizeof *p);
        if (p == NULL) {
            return NULL;
        }
        rmq__properties__init(p);
        make_up(c, m, p);
    }
    if (p->message_id[0] == '\0') {
        p->message_id = rocketmq_message_id_text(
            c, m->topic_message_id.high != 0 ? m->topic_message_id : m->id);
    }
    p->encoding = p->encoding != 0 ? p->encoding : IDENTITY;
    p->tag = sound_text(c, m->tag);
    p->group = sound_text(c, m->group);
    p->digest = digest_of(c, m->body);
    p->stored = rocketmq_time(c, m->sent_at);
    p->attempt = (int32_t)m->deliveries;
    p->offset = (int64_t)(m->id.low & INT64_MAX);
    p->dead_letter = m->dead_letter_count > 0 ? origin_of(c, m, p->message_id) : NULL;
    out->topic = topic;
    out->properties = p;
    out->body = (ProtobufCBinaryData){m->body.len, (uint8_t *)(uintptr_t)m->body.data};
    return out;
}
