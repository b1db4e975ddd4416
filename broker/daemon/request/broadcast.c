/* broadcast.c: see broadcast.h. */
#include "broker/daemon/request/broadcast.h"

#include "broker/base/consumer_group.h"
#include "proto/pack.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/rules/labels.h"

#include <string.h>

#define READER_LABEL "holdfast.reader"
#define HASH_DIGITS  16U

/* Returns an absent slice unless it is the name of a broadcasting consumer's queue. */
static struct slice topic_of(struct slice queue)
{
    const struct slice infix = slice_text(GROUP_BROADCAST_INFIX);
    const uint32_t tail = infix.len + HASH_DIGITS;

    if (queue.len <= tail ||
        memcmp(queue.data + queue.len - tail, infix.data, infix.len) != 0) {
        return (struct slice){0};
    }
    return slice_of(queue.data, queue.len - tail);
}

static bool reads_topic_of(struct auth *a, struct machine *m, struct slice queue)
{
    const struct slice topic = topic_of(queue);

    return topic.data != NULL && (auth_rights(a, m, topic, false) & RIGHT_RECEIVE) != 0;
}

static bool is_own(const struct auth *a, struct machine *m, struct slice queue)
{
    const struct slice reader = machine_queue_label(m, queue, slice_text(READER_LABEL));

    return reader.data != NULL && slice_equal(reader, slice_text(a->user));
}

bool broadcast_may_receive(struct auth *a, struct machine *m, struct slice queue)
{
    struct machine_queue found;

    return reads_topic_of(a, m, queue) &&
           (is_own(a, m, queue) || machine_find_queue(m, queue, &found) != HF_OK);
}

static bool has_setting(struct pack_reader pairs, uint32_t count,
                        const struct group_setting *wanted)
{
    struct pack_scalar value;
    struct slice name;

    while (count-- > 0 && pack_read_bytes(&pairs, &name) == HF_OK &&
           pack_read_scalar(&pairs, &value) == HF_OK) {
        if (!slice_equal(name, slice_text(wanted->name))) {
            continue;
        }
        if (wanted->text != NULL) {
            return value.type == PACK_TEXT &&
                   slice_equal(value.bytes, slice_text(wanted->text));
        }
        return value.type == PACK_INT && value.number.value == (uint64_t)wanted->number;
    }
    return false;
}

static bool has_exact_settings(struct slice attributes)
{
    struct pack_reader pairs;
    uint32_t count;
    uint32_t expected = 0;

    pack_reader_init(&pairs, attributes);
    if (attributes.data == NULL || pack_read_map(&pairs, &count) != HF_OK) {
        return false;
    }
    for (const struct group_setting *s = group_settings; s->name != NULL; s++) {
        if (s->part == GROUP_ANY_QUEUE || s->part == GROUP_BROADCAST) {
            if (!has_setting(pairs, count, s)) {
                return false;
            }
            expected++;
        }
    }
    return count == expected;
}

/* The topic must exist, and its readers can create only LIMIT_SUBSCRIPTIONS queues, so that they
 * do not use up the places of its team. */
static bool may_create(struct auth *a, struct machine *m,
                       const struct op_queue_create *op, struct arena *arena)
{
    const struct op_topic_show show = {.topic = topic_of(op->queue)};
    struct op_reply reply = {.op = OP_TOPIC_SHOW};

    if (op->update || !broadcast_may_receive(a, m, op->queue) ||
        !has_exact_settings(op->attributes)) {
        return false;
    }
    machine_topic_show(m, &show, arena, &reply);
    return reply.error.status == HF_OK &&
           machine_count_queues(m,
                                slice_of(op->queue.data, op->queue.len - HASH_DIGITS),
                                LIMIT_SUBSCRIPTIONS) < LIMIT_SUBSCRIPTIONS;
}

static bool is_first_messages_of(struct slice topic, struct slice queue)
{
    return queue.len > topic.len && memcmp(queue.data, topic.data, topic.len) == 0 &&
           slice_equal(slice_of(queue.data + topic.len, queue.len - topic.len),
                       slice_text(GROUP_NEW_SUFFIX));
}

/* The request is compared as a whole, so that a field of a later release is not allowed by
 * oversight. */
static bool may_subscribe(struct auth *a, struct machine *m, const struct op_request *r)
{
    const struct op_topic_subscribe *op = &r->topic_subscribe;
    struct op_request plain = *r;
    struct op_buffer asked = {0};
    struct op_buffer allowed = {0};
    bool same;

    if (!reads_topic_of(a, m, op->queue) || !is_own(a, m, op->queue)) {
        return false;
    }
    plain.topic_subscribe =
        (struct op_topic_subscribe){.topic = topic_of(op->queue), .queue = op->queue};
    plain.topic_subscribe.history = op->history;
    plain.topic_subscribe.from_first = op->from_first;
    if (is_first_messages_of(op->topic, op->copy_from)) {
        plain.topic_subscribe.copy_from = op->copy_from;
    }
    same = op_encode_fields(r, &asked) == HF_OK &&
           op_encode_fields(&plain, &allowed) == HF_OK &&
           slice_equal(slice_of(asked.data, asked.len),
                       slice_of(allowed.data, allowed.len));
    op_buffer_done(&asked);
    op_buffer_done(&allowed);
    return same;
}

bool broadcast_allows(struct auth *a, struct machine *m, const struct op_request *r,
                      struct arena *arena)
{
    return (r->op == OP_QUEUE_CREATE && may_create(a, m, &r->queue_create, arena)) ||
           (r->op == OP_TOPIC_SUBSCRIBE && may_subscribe(a, m, r));
}

bool broadcast_needs_reader(const struct auth *a, struct slice queue)
{
    return a->known && !a->root && topic_of(queue).data != NULL;
}

int broadcast_add_reader(struct auth *a, struct machine *m, struct op_queue_create *op,
                         struct arena *arena, struct op_error *error)
{
    const bool is_guest =
        (auth_rights(a, m, topic_of(op->queue), false) & RIGHT_MANAGE) == 0;
    struct op_buffer label = {0};
    int rc = HF_E_MEMORY_LOW;

    pack_map(&label, is_guest ? 2 : 1);
    if (is_guest) {
        pack_text(&label, slice_text(ROOM_GUEST_LABEL));
        pack_text(&label, slice_text("yes"));
    }
    pack_text(&label, slice_text(READER_LABEL));
    pack_text(&label, slice_text(a->user));
    if (!label.failed) {
        rc = labels_change(op->labels, slice_of(label.data, label.len),
                           LIMIT_LABELS_BYTES, arena, &op->labels, error);
    }
    op_buffer_done(&label);
    return rc;
}
