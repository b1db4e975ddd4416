/* record.c: see record.h. */
#include "broker/gateway/doors/rocketmq/remoting/record.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/remoting/inflate.h"
#include "broker/message/notes.h"
#include "broker/message/text.h"
#include "proto/bytes.h"
#include "proto/clock.h"
#include "proto/limits.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <zlib.h>

#define END_OF_NAME  '\x01'
#define END_OF_VALUE '\x02'

#define START_TIME "__STARTDELIVERTIME" /* of Alibaba's client */

#define RECORD_MARKER 0xdaa320a7u
/* Their length is a signed 16-bit number. The rest is for OMITTED. */
#define PROPERTIES_BYTES (INT16_MAX - 32u)
#define OMITTED          "Holdfast.Omitted"

enum { FLAG_COMPRESSED = 1, FLAG_BORN_HOST_V6 = 0x10, FLAG_STORE_HOST_V6 = 0x20 };

int64_t record_level_ms(const struct rocketmq_call *c, int64_t level)
{
    const struct delay_levels *levels = &c->door->config.delay_levels;

    return levels->ms[(level < levels->count ? level : levels->count) - 1];
}

/* ---- from a producer ---- */

static size_t count_of(const char *text, char c)
{
    size_t count = 0;

    while ((text = strchr(text, c)) != NULL) {
        text++;
        count++;
    }
    return count;
}

static void read_keys(struct rocketmq_call *c, Rmq__Properties *p, char *text)
{
    char *rest = NULL;

    p->n_keys = 0;
    p->keys = arena_get(c->call.arena, (count_of(text, ' ') + 1) * sizeof *p->keys);
    for (char *key = strtok_r(text, " ", &rest); key != NULL && p->keys != NULL;
         key = strtok_r(NULL, " ", &rest)) {
        p->keys[p->n_keys++] = key;
    }
}

/* False: it is not a whole number. RocketMQ ignores a number below 1. */
static bool read_delay(struct rocketmq_call *c, Rmq__Properties *p, const char *name,
                       const char *value)
{
    const int64_t now_ms = clock_wall_ms() + 1; /* rounded up */
    int64_t n;

    if (!signed_read(slice_text(value), &n)) {
        return false;
    }
    if (n < 1) {
        return true;
    }
    n = n < LIMIT_TIME_MAX_MS ? n : LIMIT_TIME_MAX_MS;
    if (strcmp(name, "DELAY") == 0) {
        p->delay_level = n < INT32_MAX ? (int32_t)n : INT32_MAX;
        p->deliver_at = rocketmq_time(c, now_ms + record_level_ms(c, n));
    } else if (p->delay_level == 0) {
        p->deliver_at =
            rocketmq_time(c, strcmp(name, "TIMER_DELAY_SEC") == 0  ? now_ms + 1000 * n
                             : strcmp(name, "TIMER_DELAY_MS") == 0 ? now_ms + n
                                                                   : n);
    }
    return true;
}

static void add_user_property(struct rocketmq_call *c, Rmq__Message *m, char *name,
                              char *value)
{
    size_t at = 0;

    /* Beyond the limit the message is rejected, so the search stays short. */
    while (at < m->n_user && at <= NOTE_ROCKETMQ_PROPERTIES &&
           strcmp(m->user[at]->key, name) != 0) {
        at++;
    }
    if (at == m->n_user) {
        m->user[at] = arena_get(c->call.arena, sizeof *m->user[at]);
        if (m->user[at] == NULL) {
            return;
        }
        rmq__message__user_entry__init(m->user[m->n_user++]);
    }
    m->user[at]->key = name;
    m->user[at]->value = value;
}

/* A message that a program received and sends again has properties of its delivery. Those
 * are dropped. False: the call was refused. */
static bool read_property(struct rocketmq_call *c, Rmq__Message *m, char *name,
                          char *value)
{
    Rmq__Properties *p = m->properties;
    int64_t seconds;

    if (strcmp(name, "TAGS") == 0) {
        p->tag = value;
    } else if (strcmp(name, "KEYS") == 0) {
        read_keys(c, p, value);
    } else if (strcmp(name, "UNIQ_KEY") == 0) {
        p->message_id = value;
    } else if (strcmp(name, "__BORNHOST") == 0) {
        p->born_host = value;
    } else if (strcmp(name, "TRAN_MSG") == 0) {
        p->type = strcmp(value, "true") == 0 ? MESSAGE_TYPE_TRANSACTION : 0;
    } else if (strcmp(name, "DELAY") == 0 || strcmp(name, "TIMER_DELAY_SEC") == 0 ||
               strcmp(name, "TIMER_DELAY_MS") == 0 ||
               strcmp(name, "TIMER_DELIVER_MS") == 0 || strcmp(name, START_TIME) == 0) {
        if (!read_delay(c, p, name, value)) {
            rocketmq_refuse(c, CODE_ILLEGAL_DELIVERY_TIME,
                            "the property %s must be a whole number", name);
            return false;
        }
        if (strcmp(name, START_TIME) == 0) { /* its consumers read it too */
            add_user_property(c, m, name, value);
        }
    } else if (strcmp(name, "REPLY_TO_CLIENT") == 0 ||
               strcmp(name, "TIMER_DEL_UNIQKEY") == 0) {
        rocketmq_refuse(c, CODE_NOT_IMPLEMENTED, "%s",
                        name[0] == 'R' ? "request and reply are not supported"
                                       : "TIMER_DEL_UNIQKEY is not supported");
        return false;
    } else if (!rocketmq_message_is_system_name(name) &&
               strcmp(name, MESSAGE_TRANSACTION_ID) != 0 &&
               strcmp(name, MESSAGE_CHECK_TIMES) != 0 &&
               strcmp(name, RECORD_PARK) != 0) {
        if (strcmp(name, "CHECK_IMMUNITY_TIME_IN_SECONDS") == 0 &&
            signed_read(slice_text(value), &seconds) && seconds > 0) {
            p->check_after =
                rocketmq_time(c, 1000 * (seconds < INT32_MAX ? seconds : INT32_MAX));
        } else if (strcmp(name, MESSAGE_SHARDING_KEY) == 0) {
            p->group = value;
        }
        add_user_property(c, m, name, value);
    }
    return true;
}

Rmq__Message *record_read(struct rocketmq_call *c, struct slice properties,
                          struct slice body)
{
    static const char separator[] = {END_OF_VALUE, '\0'};
    char *text = rocketmq_text(c, properties), *rest = NULL;
    struct {
        Rmq__Message message;
        Rmq__Properties properties;
        Rmq__Message__UserEntry *user[];
    } * made;

    if (properties.len > INT16_MAX) {
        rocketmq_refuse(c, CODE_PROPERTIES_TOO_LARGE,
                        "the properties of a message can have at most %d bytes",
                        INT16_MAX);
        return NULL;
    }
    if (!text_fits(TEXT_NO_NUL, properties)) {
        rocketmq_refuse(c, CODE_ILLEGAL_PROPERTY,
                        "properties must be valid UTF-8 without a NUL character");
        return NULL;
    }
    made = call_alloc(&c->call, sizeof *made +
                                    count_of(text, END_OF_NAME) * sizeof made->user[0]);
    if (made == NULL) {
        return NULL;
    }
    rmq__message__init(&made->message);
    rmq__properties__init(&made->properties);
    made->message.properties = &made->properties;
    made->message.user = made->user;
    made->message.body =
        (ProtobufCBinaryData){body.len, (uint8_t *)(uintptr_t)body.data};
    made->properties.encoding = MESSAGE_IDENTITY;
    for (char *name = strtok_r(text, separator, &rest); name != NULL;
         name = strtok_r(NULL, separator, &rest)) {
        char *end = strchr(name, END_OF_NAME);

        if (end == NULL) {
            rocketmq_refuse(
                c, CODE_ILLEGAL_PROPERTY,
                "a property must not contain the characters U+0001 and U+0002");
            return NULL;
        }
        *end = '\0';
        if (!read_property(c, &made->message, name, end + 1)) {
            return NULL;
        }
    }
    return &made->message;
}

/* ---- to a consumer ---- */

static void put_u32(struct op_buffer *out, uint32_t value)
{
    uint8_t bytes[4];

    bytes_put_u32(bytes, value);
    op_buffer_append(out, bytes, sizeof bytes);
}

static void put_i64(struct op_buffer *out, int64_t value)
{
    uint8_t bytes[8];

    bytes_put_i64(bytes, value);
    op_buffer_append(out, bytes, sizeof bytes);
}

struct properties {
    struct op_buffer *out;
    size_t start;
    uint32_t omitted;
};

/* Other protocols allow larger properties, and any character in them. */
static void put_property(struct properties *p, const char *name, const char *value)
{
    static const char ends[] = {END_OF_NAME, END_OF_VALUE, '\0'};
    const size_t name_len = strlen(name), value_len = strlen(value);

    if (p->out->len - p->start + name_len + value_len + 2 > PROPERTIES_BYTES ||
        strpbrk(name, ends) != NULL || strpbrk(value, ends) != NULL) {
        p->omitted++;
    } else if (value_len > 0) {
        op_buffer_append(p->out, name, name_len);
        op_buffer_append(p->out, &ends[0], 1);
        op_buffer_append(p->out, value, value_len);
        op_buffer_append(p->out, &ends[1], 1);
    }
}

static const char *join_keys(struct arena *arena, const Rmq__Properties *p)
{
    size_t len = 0;
    char *text, *at;

    for (size_t i = 0; i < p->n_keys; i++) {
        len += strlen(p->keys[i]) + 1;
    }
    if (len == 0 || (at = text = arena_get(arena, len)) == NULL) {
        return "";
    }
    for (size_t i = 0; i < p->n_keys; i++) {
        at = stpcpy(at, p->keys[i]);
        *at++ = i + 1 < p->n_keys ? ' ' : '\0';
    }
    return text;
}

static void put_properties(struct arena *arena, const Rmq__Message *m,
                           const char *receipt, struct op_buffer *out)
{
    const Rmq__Properties *p = m->properties;
    struct properties all = {.out = out, .start = out->len + 2};

    op_buffer_append(out, "\0", 2);
    put_property(&all, "TAGS", p->tag);
    put_property(&all, "UNIQ_KEY", p->message_id);
    put_property(&all, "TRACE_ON", "false");
    put_property(&all, RECORD_RECEIPT, receipt != NULL ? receipt : "");
    put_property(&all, "PGROUP", p->producer_group);
    put_property(&all, "TRAN_MSG", p->type == MESSAGE_TYPE_TRANSACTION ? "true" : "");
    if (p->delay_level > 0) {
        put_property(&all, "DELAY", arena_print(arena, "%" PRId32, p->delay_level));
    } else if (p->deliver_at != NULL) {
        put_property(&all, "TIMER_DELIVER_MS",
                     arena_print(arena, "%" PRId64, rocketmq_ms(p->deliver_at)));
    }
    if (p->dead_letter != NULL) {
        put_property(&all, "RETRY_TOPIC", p->dead_letter->topic);
        put_property(&all, "ORIGIN_MESSAGE_ID", p->dead_letter->message_id);
    }
    put_property(&all, "KEYS", join_keys(arena, p));
    for (size_t i = 0; i < m->n_user; i++) {
        /* A client would act on these, for example drop a message with another tag. */
        if (rocketmq_message_is_system_name(m->user[i]->key)) {
            all.omitted++;
        } else {
            put_property(&all, m->user[i]->key, m->user[i]->value);
        }
    }
    if (all.omitted > 0) {
        const char *text = arena_print(arena, OMITTED "%c%" PRIu32 "%c", END_OF_NAME,
                                       all.omitted, END_OF_VALUE);

        op_buffer_append(out, text, strlen(text));
    }
    if (!out->failed) {
        bytes_put_u16(out->data + all.start - 2, (uint16_t)(out->len - all.start));
    }
}

/* Adds to *flags. */
static struct slice body_of(struct arena *arena, const Rmq__Message *m, uint32_t *flags)
{
    static const uint8_t nothing_in_zlib[] = {0x78, 0x9c, 3, 0, 0, 0, 0, 1};
    struct slice body = slice_of(m->body.data, m->body.len);

    if (m->properties->encoding ==
        MESSAGE_GZIP) { /* if that fails, it stays as it is */
        (void)inflate_body(INFLATE_ZLIB, &body, LIMIT_MESSAGE_BYTES, arena);
    }
    if (body.len > 0) {
        return body;
    }
    /* The Java client reads no bytes as null, and its consumer then stops. */
    *flags |= FLAG_COMPRESSED;
    return slice_of(nothing_in_zlib, sizeof nothing_in_zlib);
}

void record_write(struct rocketmq_call *c, const Rmq__Message *m,
                  const struct record_delivery *d, struct op_buffer *out)
{
    const Rmq__Properties *p = m->properties;
    const size_t start = out->len;
    const uint8_t topic_len = (uint8_t)strnlen(d->topic, INT8_MAX);
    uint32_t flags = d->gateway->ip_len == 16 ? FLAG_STORE_HOST_V6 : 0;
    const struct slice body = body_of(c->call.arena, m, &flags);
    uint8_t born_host[16] = {0};

    if (inet_pton(AF_INET, p->born_host, born_host) != 1 &&
        inet_pton(AF_INET6, p->born_host, born_host) == 1) {
        flags |= FLAG_BORN_HOST_V6;
    }
    put_u32(out, 0); /* the size of the record */
    put_u32(out, RECORD_MARKER);
    put_u32(out, (uint32_t)crc32(0, body.data, body.len) & INT32_MAX);
    put_u32(out, (uint32_t)p->queue_id);
    put_u32(out, (uint32_t)p->flag);
    put_i64(out, d->offset);
    put_i64(out, d->physical_offset);
    put_u32(out, flags);
    put_i64(out, rocketmq_ms(p->born));
    op_buffer_append(out, born_host, (flags & FLAG_BORN_HOST_V6) != 0 ? 16 : 4);
    put_u32(out, 0); /* its port */
    put_i64(out, rocketmq_ms(p->stored));
    op_buffer_append(out, d->gateway->ip, d->gateway->ip_len);
    put_u32(out, d->gateway->port);
    put_u32(out, d->failures);
    put_i64(out, 0); /* the offset of a prepared message */
    put_u32(out, body.len);
    op_buffer_append(out, body.data, body.len);
    op_buffer_append(out, &topic_len, 1);
    op_buffer_append(out, d->topic, topic_len);
    put_properties(c->call.arena, m, d->receipt, out);
    if (!out->failed) {
        bytes_put_u32(out->data + start, (uint32_t)(out->len - start));
    }
}
