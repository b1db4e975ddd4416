/* model_message.c: what a message was sent with, and how every response must show it.
 *
 * A shown message is compared through the table of its record in proto/spec. So a field that is
 * added there must be absent until the model describes it. */
#include "proto/check.h"
#include "proto/field.h"
#include "proto/pack.h"
#include "tests/machine/model_inside.h"

const struct record *model_inner_record(const struct record *outer, unsigned field)
{
    const struct field *f = outer->fields;

    while (f->number != field) {
        CHECK(++f < outer->fields + outer->count);
    }
    return f->record;
}

/* ---- what was sent ---- */

static struct slice keep_bytes(struct model *m, struct slice bytes)
{
    uint8_t *copy;

    if (bytes.data == NULL) {
        return bytes;
    }
    copy = arena_reserve(&m->arena, bytes.len + 1);
    CHECK(copy != NULL);
    return slice_of(memcpy(copy, bytes.data, bytes.len), bytes.len);
}

static struct slice keep_buffer(struct model *m, struct op_buffer *buffer)
{
    const struct slice kept = keep_bytes(m, slice_of(buffer->data, buffer->len));

    op_buffer_done(buffer);
    return kept;
}

struct op_send_entry *model_keep_entry(struct model *m, const struct op_send_entry *e)
{
    struct op_send_entry *kept = arena_copy(&m->arena, e, sizeof *e);

    CHECK(kept != NULL);
    struct slice *const parts[] = {
        &kept->body,      &kept->attributes, &kept->tag,         &kept->keys,
        &kept->group,     &kept->retry,      &kept->dedup_id,    &kept->bundle,
        &kept->publisher, &kept->checker,    &kept->bundle_queue};

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if (!arena_holds(&m->arena, parts[i]->data)) {
            *parts[i] = keep_bytes(m, *parts[i]);
        }
    }
    return kept;
}

struct slice model_keys_with(struct model *m, struct slice keys, struct slice key)
{
    struct op_buffer list = {0};
    struct pack_reader r;
    struct slice own;
    uint32_t count = 0;

    pack_reader_init(&r, keys);
    CHECK(keys.data == NULL || pack_read_array(&r, &count) == HF_OK);
    for (uint32_t i = 0; i < count; i++) {
        CHECK(pack_read_bytes(&r, &own) == HF_OK);
        if (slice_equal(own, key)) {
            return keys;
        }
    }
    pack_array(&list, count + 1);
    pack_text(&list, key);
    if (count > 0) { /* The header of so short a list is one byte. */
        op_buffer_append(&list, keys.data + 1, keys.len - 1);
    }
    return keep_buffer(m, &list);
}

struct slice model_notice(struct model *m, const struct model_topic *t, int queue)
{
    struct op_buffer map = {0};

    if (t->filter[queue] == 0 || !t->has_notice[queue]) {
        return (struct slice){0};
    }
    pack_map(&map, 3);
    pack_text(&map, slice_text("format"));
    pack_text(&map, slice_text("JSON"));
    pack_text(&map, slice_text("topic"));
    pack_text(&map, slice_text(model_topic_names[t - m->topics]));
    pack_text(&map, slice_text("name"));
    pack_text(&map, slice_text(m->queues[queue].name));
    return keep_buffer(m, &map);
}

/* ---- what must be shown ---- */

static struct slice text_or_absent(const char *text)
{
    return text[0] != '\0' ? slice_text(text) : (struct slice){0};
}

static struct slice consumer_if(bool was_held)
{
    return text_or_absent(was_held ? MODEL_ACTOR : "");
}

struct message_id model_id(int64_t sent_ms, uint64_t id)
{
    return (struct message_id){id != 0 ? (uint64_t)sent_ms << 16 : 0, id};
}

struct op_message model_describe_sent(const struct op_send_entry *sent, int64_t sent_ms,
                                      uint64_t id, uint32_t rank)
{
    const uint32_t priority = rank < 1                ? 1
                              : rank > LIMIT_PRIORITY ? LIMIT_PRIORITY
                                                      : rank;

    return (struct op_message){.id = model_id(sent_ms, id),
                               .body = sent->body,
                               .attributes = sent->attributes,
                               .tag = sent->tag,
                               .keys = sent->keys,
                               .group = sent->group,
                               .priority = priority,
                               .has_rank = rank != priority,
                               .rank = rank != priority ? rank : 0,
                               .sent_at = sent_ms};
}

static void describe_letters(const struct model_message *msg, struct model_shown *shown)
{
    uint32_t count = 0;

    while (count < LIMIT_DEAD_LETTERS && msg->letters[count].queue != 0) {
        count++;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct model_letter *letter = &msg->letters[count - 1 - i];

        shown->letters[i] =
            (struct op_dead_letter){.queue = slice_text(letter->queue_name),
                                    .reason = slice_text(letter->reason),
                                    .failures = letter->failures,
                                    .deliveries = letter->deliveries,
                                    .crashes = letter->crashes,
                                    .dead_lettered_at = letter->at_ms,
                                    .first_received_at = letter->first_received_ms,
                                    .consumer = consumer_if(letter->was_held),
                                    .last_error = text_or_absent(letter->last_error)};
    }
    shown->message.dead_letters = shown->letters;
    shown->message.dead_letter_count = count;
}

void model_describe(const struct model *m, const struct model_message *msg,
                    struct model_shown *shown)
{
    struct op_message *out = &shown->message;

    *out = model_describe_sent(msg->sent, msg->sent_ms, msg->id, msg->priority);
    out->queue = slice_text(m->queues[msg->queue].name);
    out->group = text_or_absent(
        model_groups[model_is_ordered(msg) ? msg->group : msg->own_group]);
    out->state = msg->state;
    out->deliveries = msg->deliveries;
    out->failures = msg->failures;
    out->crashes = msg->crashes;
    out->retry = msg->retry;
    out->first_received_at = msg->first_received_ms;
    out->next_visible_at = msg->due_ms;
    out->leased_since = msg->state == MESSAGE_LEASED ? msg->since_ms : 0;
    out->expires_at = msg->expires_ms;
    out->redriven_at = msg->redriven_ms;
    out->consumer = consumer_if(msg->was_held);
    out->last_error = text_or_absent(msg->error);
    out->version = msg->version + 1U;
    out->topic_message_id = model_id(msg->sent_ms, msg->publish_id);
    out->notice = msg->notice;
    model_bundle_describe(m, msg, out);
    describe_letters(msg, shown);
}

/* ---- comparing ---- */

struct value {
    int64_t numbers[2];
    struct slice bytes;
};

static struct value value_of(const struct field *f, const uint8_t *base)
{
    const uint8_t *at = base + f->offset;
    struct value value = {0};
    uint32_t narrow = 0;

    switch (f->kind) {
    case KIND_BOOL:
        value.numbers[0] = *at;
        break;
    case KIND_U32:
    case KIND_RECORDS:
        memcpy(&narrow, f->kind == KIND_U32 ? at : base + f->offset_more,
               sizeof narrow);
        value.numbers[0] = narrow;
        break;
    case KIND_BOUND:
        value.numbers[1] = base[f->offset_more];
        memcpy(value.numbers, at, sizeof(int64_t));
        break;
    case KIND_U64:
    case KIND_I64:
        memcpy(value.numbers, at, sizeof(int64_t));
        break;
    case KIND_ID:
        memcpy(value.numbers, at, sizeof value.numbers);
        break;
    default:
        CHECK(f->kind == KIND_TEXT || f->kind == KIND_BYTES || f->kind == KIND_MAP ||
              f->kind == KIND_TEXTS_RAW);
        memcpy(&value.bytes, at, sizeof value.bytes);
    }
    return value;
}

static bool same_fields(struct model *m, uint64_t id, const struct record *record,
                        const void *wanted, const void *got)
{
    for (const struct field *f = record->fields; f < record->fields + record->count;
         f++) {
        const struct value a = value_of(f, got);
        const struct value b = value_of(f, wanted);

        if (memcmp(a.numbers, b.numbers, sizeof a.numbers) != 0) {
            return model_differ(
                m, "message %llu shows %s.%s as %lld (%lld), should be %lld (%lld)",
                (unsigned long long)id, record->name, field_name(f->number),
                (long long)a.numbers[0], (long long)a.numbers[1],
                (long long)b.numbers[0], (long long)b.numbers[1]);
        }
        if (!slice_equal(a.bytes, b.bytes)) {
            return model_differ(
                m, "message %llu shows %s.%s as '%.*s', should be '%.*s'",
                (unsigned long long)id, record->name, field_name(f->number),
                (int)a.bytes.len, a.bytes.len > 0 ? (const char *)a.bytes.data : "",
                (int)b.bytes.len, b.bytes.len > 0 ? (const char *)b.bytes.data : "");
        }
    }
    return true;
}

bool model_same_message(struct model *m, const struct op_message *wanted,
                        const struct op_message *got)
{
    const struct record *record =
        model_inner_record(record_of_reply(OP_PEEK), FIELD_MESSAGES);
    struct op_message allowed = *wanted;

    /* The protocol lets this field be absent while the time is unknown. */
    allowed.expires_at = got->expires_at != 0 ? wanted->expires_at : 0;
    if (got->id.low != wanted->id.low) {
        return model_differ(m, "message %llu is shown instead of %llu",
                            (unsigned long long)got->id.low,
                            (unsigned long long)wanted->id.low);
    }
    if (!same_fields(m, wanted->id.low, record, &allowed, got)) {
        return false;
    }
    for (uint32_t i = 0; i < got->dead_letter_count; i++) {
        if (!same_fields(m, wanted->id.low,
                         model_inner_record(record, FIELD_DEAD_LETTERS),
                         &wanted->dead_letters[i], &got->dead_letters[i])) {
            return false;
        }
    }
    return true;
}

bool model_check_shown(struct model *m, const struct model_message *msg,
                       const struct op_message *got)
{
    struct model_shown wanted;

    model_describe(m, msg, &wanted);
    return model_same_message(m, &wanted.message, got);
}

bool model_check_received(struct model *m, const struct model_message *msg,
                          const struct op_receive *op,
                          const struct op_receive_reply *got, uint32_t position)
{
    const struct model_config *c = &m->queues[msg->queue].config;
    const struct op_message *own = &got->messages[position];
    struct model_message failed = *msg;
    struct model_shown shown;
    struct op_message *wanted = &shown.message;

    if (own->receipt.len != RECEIPT_BYTES ||
        model_find_receipt(m, own->receipt.data) != msg) {
        return model_differ(m, "received %llu, should be %llu with its receipt",
                            (unsigned long long)own->id.low,
                            (unsigned long long)msg->id);
    }
    failed.failures++;
    model_describe(m, msg, &shown);
    wanted->receipt = own->receipt;
    wanted->version = 0;
    wanted->checkpoint = msg->checkpoint;
    wanted->last_try = model_is_given_up(c, &failed);
    if (op->isolate) {
        wanted->suspect = (enum suspicion)(msg->expiries < 2 ? msg->expiries : 2);
    }
    wanted->follows = position > 0 && model_is_ordered(msg) && model_has_runs(c) &&
                      slice_equal(own[-1].queue, wanted->queue) &&
                      slice_equal(own[-1].group, wanted->group);
    return model_same_message(m, wanted, own);
}
