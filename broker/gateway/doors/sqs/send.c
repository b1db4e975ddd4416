/* send.c: SendMessage and SendMessageBatch.
 *
 *     read --FIFO, an id is missing--> ask the queue: does the body make it? --.
 *      `--------------------------------------------------------------------> send */
#include "broker/gateway/doors/sqs/batch.h"
#include "broker/gateway/doors/sqs/contents.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/settings.h"
#include "broker/gateway/codec/xml.h"
#include "proto/secret.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define BYTES_MAX 1048576u /* of a message, and of all of a batch */
#define DELAY_MAX 900
#define TOKEN_MAX 128u /* characters of a group id and of a dedup id */

#define NOT_OF_THIS_QUEUE                                                              \
    "The request include parameter that is not valid for this queue type."

struct sending {
    struct batch *batch;
    struct contents contents[BATCH_MAX];
    struct op_send_entry entries[BATCH_MAX]; /* those that are not refused, in order */
    uint32_t count;
};

/* ---- what the program sent ---- */

/* Letters, digits and punctuation of ASCII. No data: it is missing. */
static bool read_token(const json_t *entry, const char *name, struct slice *out,
                       struct sqs_refusal *refusal)
{
    const json_t *value = sqs_member(entry, name);
    struct slice text = sqs_slice(value);
    bool sound = text.len > 0 && text.len <= TOKEN_MAX;
    char reason[128];

    for (uint32_t i = 0; i < text.len && sound; i++) {
        sound = text.data[i] > ' ' && text.data[i] < 0x7f;
    }
    *out = text;
    if (value == NULL || sound) {
        return true;
    }
    (void)snprintf(reason, sizeof reason,
                   "%s can only include alphanumeric and punctuation characters. 1 to "
                   "128 in length.",
                   name);
    return sqs_fault_value(refusal, text, name, reason);
}

static bool read_delay(const struct sqs_call *c, const json_t *entry,
                       struct op_send_entry *out, struct sqs_refusal *refusal)
{
    int64_t seconds = -1;

    if (!sqs_number(entry, "DelaySeconds", 0, DELAY_MAX, &seconds, refusal)) {
        return false;
    }
    if (c->fifo && seconds > 0) {
        char text[24];

        (void)snprintf(text, sizeof text, "%" PRId64, seconds);
        return sqs_fault_value(refusal, slice_text(text), "DelaySeconds",
                               NOT_OF_THIS_QUEUE);
    }
    if (seconds >= 0 && !c->fifo) {
        out->delay = (struct optional_ms){true, seconds * 1000};
    }
    return true;
}

static bool refuse_size(const struct sqs_call *c, int64_t most,
                        struct sqs_refusal *refusal)
{
    bool single = c->operation->run == sqs_send_message;

    return sqs_fault_set(refusal, FAULT_VALUE,
                         "One or more parameters %s. Reason: Message must be "
                         "shorter than %" PRId64 " bytes.",
                         single ? "are invalid" : "cannot be validated", most);
}

/* What refuses an entry, but not the others of its batch. */
static bool read_entry(struct sqs_call *c, const json_t *entry,
                       struct op_send_entry *out, struct contents *contents,
                       struct sqs_refusal *refusal)
{
    struct slice group, dedup_id;
    struct slice none = {0};

    out->body = sqs_text(entry, "MessageBody");
    if (!xml_holds(out->body)) {
        return sqs_fault_set(
            refusal, FAULT_CONTENTS,
            "Invalid binary character was found in the message body, the "
            "set of allowed characters is " CONTENTS_CHARACTERS);
    }
    if (!read_token(entry, "MessageGroupId", &group, refusal) ||
        !read_token(entry, "MessageDeduplicationId", &dedup_id, refusal)) {
        return false;
    }
    if (!c->fifo && dedup_id.len > 0) {
        return sqs_fault_value(refusal, dedup_id, "MessageDeduplicationId",
                               NOT_OF_THIS_QUEUE);
    }
    if (!read_delay(c, entry, out, refusal) ||
        !sqs_contents_write(c, entry, c->fifo ? dedup_id : none, c->fifo ? none : group,
                            contents, refusal)) {
        return false;
    }
    if (c->fifo) {
        out->group = group;
        out->dedup_id = dedup_id;
    }
    out->attributes = contents->attributes;
    return out->body.len + contents->bytes <= BYTES_MAX ||
           refuse_size(c, BYTES_MAX, refusal);
}

/* ---- the answer ---- */

static json_t *output_of(const struct sqs_call *c, const struct batch_entry *e,
                         const struct contents *contents,
                         const struct op_send_result *r)
{
    char id[UUID_BYTES], body[MD5_TEXT_BYTES], sequence[SEQUENCE_BYTES];
    json_t *output;

    sqs_uuid(r->id.high, r->id.low, id);
    md5_write(sqs_text(e->input, "MessageBody"), body);
    output = sqs_with_ascii(json_object(), "MessageId", id);
    output = sqs_with_ascii(output, "MD5OfMessageBody", body);
    if (contents->digest[0] != '\0') {
        (void)json_object_set_new(output, "MD5OfMessageAttributes",
                                  json_string(contents->digest));
    }
    if (contents->system_digest[0] != '\0') {
        (void)json_object_set_new(output, "MD5OfMessageSystemAttributes",
                                  json_string(contents->system_digest));
    }
    if (c->fifo) {
        sqs_sequence(r->id.low, sequence);
        (void)json_object_set_new(output, "SequenceNumber", json_string(sequence));
    }
    return output;
}

static void on_sent(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct sending *s = c->state;

    for (uint32_t i = 0; i < s->batch->count; i++) {
        struct batch_entry *e = &s->batch->entries[i];
        const struct op_send_result *r = &reply->send.results[e->place];

        if (!e->sent) {
            continue;
        }
        if (r->error.status == HF_E_TOO_LARGE) {
            (void)refuse_size(c, r->error.high - (c->fifo ? SETTINGS_FIFO_BYTES : 0),
                              &e->refusal);
        } else if (r->error.status != HF_OK) {
            (void)sqs_fault_from(&e->refusal, &r->error);
        } else {
            e->output = output_of(c, e, &s->contents[i], r);
        }
    }
    sqs_batch_answer(c, s->batch);
}

static bool exceeds_batch(const struct sending *s)
{
    size_t stored = 0;

    for (uint32_t i = 0; i < s->count; i++) {
        stored += (size_t)s->entries[i].body.len + s->entries[i].attributes.len;
    }
    return stored > LIMIT_BATCH_BYTES;
}

/* MaximumMessageSize counts names, types and values as they were sent, not as they are
 * stored. The cluster is told that size wherever the difference could matter. */
static void count_bytes(const struct sqs_call *c, struct sending *s)
{
    const bool is_large_batch = exceeds_batch(s);

    for (uint32_t i = 0; i < s->batch->count; i++) {
        const struct batch_entry *e = &s->batch->entries[i];
        struct op_send_entry *entry = &s->entries[e->place];
        size_t stored, counted;

        if (!e->sent) {
            continue;
        }
        stored = (size_t)entry->body.len + entry->attributes.len;
        counted = entry->body.len + s->contents[i].bytes +
                  (c->fifo ? SETTINGS_FIFO_BYTES : 0u);
        const bool could_matter = counted != stored && (counted > SETTINGS_SIZE_MIN ||
                                                        stored > SETTINGS_SIZE_MIN);

        entry->counted_bytes = could_matter || is_large_batch ? (uint32_t)counted : 0;
    }
}

static void send_now(struct sqs_call *c)
{
    struct sending *s = c->state;
    struct op_request send = {.op = OP_SEND,
                              .send = {.queue = c->queue,
                                       .entries = s->entries,
                                       .count = s->count,
                                       .in_order = c->fifo}};

    count_bytes(c, s);
    if (s->count == 0) {
        sqs_batch_fail(c, s->batch);
    } else {
        call_send(&c->call, &send, on_sent);
    }
}

/* ---- FIFO queues ---- */

static bool lacks_dedup_id(const struct sending *s)
{
    for (uint32_t i = 0; i < s->count; i++) {
        if (s->entries[i].dedup_id.len == 0) {
            return true;
        }
    }
    return false;
}

/* The SHA-256 of the body, in hexadecimal. It is shown on receives, so it is kept with the
 * message like one that was given. On error: refuses the call and returns false. */
static bool make_dedup_id(struct sqs_call *c, const struct batch_entry *e,
                          struct op_send_entry *entry, struct contents *contents)
{
    uint8_t hash[SECRET_HASH_BYTES];
    char text[HEX_BYTES(SECRET_HASH_BYTES)];
    struct sqs_refusal refusal;

    secret_hash(entry->body, hash);
    entry->dedup_id =
        slice_of(text, encoding_to_hex(slice_of(hash, sizeof hash), text));
    if (!call_keep(&c->call, &entry->dedup_id)) {
        return false;
    }
    if (!sqs_contents_write(c, e->input, entry->dedup_id, (struct slice){0}, contents,
                            &refusal)) {
        call_refuse_memory(&c->call); /* the entry was valid before */
        return false;
    }
    entry->attributes = contents->attributes;
    return true;
}

static void on_fifo_shown(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct sending *s = c->state;
    struct sqs_refusal refusal;
    struct pack_scalar by_content;

    if (!pairs_find(reply->queue_list.queues[0].labels,
                    SETTINGS_LABEL "ContentBasedDeduplication", &by_content) ||
        !slice_equal(by_content.bytes, slice_text("true"))) {
        (void)sqs_fault_set(
            &refusal, FAULT_VALUE,
            "The queue should either have ContentBasedDeduplication enabled "
            "or MessageDeduplicationId provided explicitly");
        sqs_batch_refuse(c, s->batch, &refusal);
        return;
    }
    for (uint32_t i = 0; i < s->batch->count; i++) {
        const struct batch_entry *e = &s->batch->entries[i];

        if (e->sent && s->entries[e->place].dedup_id.len == 0 &&
            !make_dedup_id(c, e, &s->entries[e->place], &s->contents[i])) {
            return;
        }
    }
    send_now(c);
}

/* ---- operations ---- */

static bool check_groups(const struct sqs_call *c, const struct batch *b,
                         struct sqs_refusal *refusal)
{
    for (uint32_t i = 0; c->fifo && i < b->count; i++) {
        if (sqs_member(b->entries[i].input, "MessageGroupId") == NULL) {
            (void)sqs_fault_missing(refusal, "MessageGroupId");
            refusal->fault = b->entries[i].id == NULL ? FAULT_MISSING : FAULT_VALUE;
            return false;
        }
    }
    return true;
}

static void send_begin(struct sqs_call *c, bool single)
{
    struct batch *b = sqs_batch_open(c, single, "MessageBody");
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->queue};
    struct sending *s;
    size_t bytes = 0;

    if (b == NULL || (s = call_alloc(&c->call, sizeof *s)) == NULL) {
        return;
    }
    c->state = s;
    s->batch = b;
    for (uint32_t i = 0; i < b->count; i++) {
        struct batch_entry *e = &b->entries[i];

        e->sent = read_entry(c, e->input, &s->entries[s->count], &s->contents[i],
                             &e->refusal);
        e->place = s->count;
        bytes += sqs_text(e->input, "MessageBody").len + s->contents[i].bytes;
        if (e->sent) {
            s->count++;
        } else {
            s->entries[s->count] = (struct op_send_entry){0};
        }
    }
    if (!single && bytes > BYTES_MAX) {
        (void)sqs_fault_set(
            &b->refusal, FAULT_BATCH_BYTES,
            "Batch requests cannot be longer than %u bytes. You have sent "
            "%zu bytes.",
            BYTES_MAX, bytes);
        sqs_batch_fail(c, b);
    } else if (!check_groups(c, b, &b->refusal)) {
        sqs_batch_fail(c, b);
    } else if (c->fifo && lacks_dedup_id(s)) {
        call_send(&c->call, &show, on_fifo_shown);
    } else {
        send_now(c);
    }
}

void sqs_send_message(struct sqs_call *c)
{
    send_begin(c, true);
}

void sqs_send_message_batch(struct sqs_call *c)
{
    send_begin(c, false);
}
