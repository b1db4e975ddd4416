/* delivery.c: from slot and record to an answer. */
#include "raftlog/machine/delivery.h"

#include "raftlog/machine/bundle/part.h"
#include "proto/error_text.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/partition.h"
#include "raftlog/machine/routing/notice.h"
#include "raftlog/machine/standing.h"

/* Of the errors of a message's earlier moves: a full batch must fit into a frame. */
#define EARLIER_ERROR_BYTES 512u

static struct slice copy_bytes(struct arena *arena, const uint8_t *data, uint32_t len,
                               int *status)
{
    const void *copy;

    if (len == 0) {
        return (struct slice){NULL, 0};
    }
    copy = arena_copy(arena, data, len);
    if (copy == NULL) {
        *status = HF_E_MEMORY_LOW;
        return (struct slice){NULL, 0};
    }
    return slice_of(copy, len);
}

/* Only of one that has moved: the others have no history to look for. */
static void describe_letters(struct machine *m, uint64_t id, struct arena *arena,
                             struct op_message *out, int *status)
{
    struct dead_letter letters[LIMIT_DEAD_LETTERS];
    uint32_t count = dead_letter_list(m, id, letters);

    if (count == 0) {
        return;
    }
    out->dead_letters = arena_get(arena, count * sizeof *out->dead_letters);
    if (out->dead_letters == NULL) {
        *status = HF_E_MEMORY_LOW;
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct dead_letter *from = &letters[i];
        uint8_t room[EARLIER_ERROR_BYTES];
        struct slice error =
            i + 1 < count ? error_text_shorten(from->error, sizeof room, room) : from->error;

        out->dead_letters[i] = (struct op_dead_letter){
            .queue = copy_bytes(arena, from->name.data, from->name.len, status),
            .reason = slice_text(dead_reason_name(from->reason)),
            .failures = from->failures,
            .deliveries = from->deliveries,
            .crashes = from->crashes,
            .dead_lettered_at = from->at_ms,
            .first_received_at = from->first_received_ms,
            .consumer =
                copy_bytes(arena, from->consumer.data, from->consumer.len, status),
            .last_error = copy_bytes(arena, error.data, error.len, status),
        };
    }
    out->dead_letter_count = count;
}

static void describe_bundle(struct machine *m, uint64_t id, struct arena *arena,
                            struct op_message *out, int *rc)
{
    struct bundle b;

    if (part_bundle(m, id, &b)) {
        out->bundle = copy_bytes(arena, b.name, b.name_len, rc);
        out->bundle_queue = copy_bytes(arena, b.queue->name, b.queue->name_len, rc);
    }
}

int delivery_describe(struct machine *m, const struct queue *q, uint64_t id,
                      const struct slot *slot, struct place place, struct arena *arena,
                      struct op_message *out)
{
    struct message message;
    int rc = message_read(m->store, id, arena, &message);

    if (rc != HF_OK) {
        /* An index entry without its message is damage too. */
        return rc == HF_E_CORRUPT || rc == HF_E_MESSAGE_NOT_FOUND ? damage_report(m, &message) : rc;
    }
    out->id = machine_message_id(m, message.sent_ms, id);
    if (message.original != 0 || message.since_publish != 0) {
        out->topic_message_id = machine_message_id(
            m, message.sent_ms,
            message.original != 0 ? message.original : id - message.since_publish);
        rc = notice_of_message(m, &message, arena, &out->notice);
    }
    if (queue_is_holding(q)) {
        out->topic_message_id = out->id;
    }
    out->queue = slice_of(q->name, q->name_len);
    out->body = message.body;
    out->attributes = message.field[FIELD_ATTRIBUTES];
    out->tag = message.field[FIELD_TAG];
    out->keys = message.field[FIELD_KEYS];
    out->group = message.field[FIELD_GROUP];
    if (out->group.data == NULL && (slot->flags & SLOT_GROUPED) != 0) {
        uint8_t name[LIMIT_GROUP];

        out->group = copy_bytes(arena, name, partition_name(message.partition, name).len, &rc);
    }
    out->priority = rank_priority(slot->priority);
    out->has_rank = out->priority != slot->priority;
    out->rank = out->has_rank ? slot->priority : 0;
    out->deliveries = slot->deliveries;
    out->failures = slot->failures;
    out->crashes = slot->crashes;
    out->state = place.state;
    out->retry = standing_is_between_attempts(slot);
    out->sent_at = message.sent_ms;
    out->redriven_at = slot->redriven_ms;
    out->first_received_at = slot->first_received_ms;
    out->next_visible_at = place.due_ms;
    out->leased_since = place.state == MESSAGE_LEASED ? slot->since_ms : 0;
    out->consumer = copy_bytes(arena, slot->consumer, slot->consumer_len, &rc);
    out->last_error = copy_bytes(arena, slot->error, slot->error_len, &rc);
    if (slot->part != PART_NONE) {
        describe_bundle(m, id, arena, out, &rc);
    }
    if (slot->arrival != 0) {
        describe_letters(m, id, arena, out, &rc);
    }
    return rc;
}

const uint8_t *delivery_receipt(struct machine *m, const struct queue *q, uint64_t id,
                                uint32_t epoch, int64_t deadline_ms,
                                struct arena *arena)
{
    struct receipt receipt = {.shard = m->shard,
                              .queue = q->number,
                              .message = id,
                              .epoch = epoch,
                              .deadline_ms = deadline_ms};
    uint8_t bytes[RECEIPT_BYTES];

    receipt_pack(&receipt, q->salt, bytes);
    return arena_copy(arena, bytes, sizeof bytes);
}
