/* charge.c: see charge.h. */
#include "raftlog/machine/admission/charge.h"

#include "proto/bytes.h"
#include "proto/pack.h"
#include "raftlog/machine/admission/expendable.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/schedule/recur.h"

#include <stdio.h>
#include <stdlib.h>

/* A field is stored in its message, and in up to two indexes. */
#define FIELD_COPIES 3U

uint64_t queue_purgeable_bytes(const struct queue *q)
{
    return (queue_messages(q) + q->acked) * CHARGE_MESSAGE_BYTES + q->bytes +
           q->acked_bytes + q->side_bytes;
}

uint64_t queue_retained_bytes(const struct queue *q)
{
    if (q->acked == 0) {
        return 0;
    }
    return q->acked * CHARGE_MESSAGE_BYTES + q->acked_bytes + q->side_bytes -
           q->side_bytes / (queue_messages(q) + q->acked) * queue_messages(q);
}

uint64_t queue_backlog_bytes(const struct queue *q)
{
    return queue_purgeable_bytes(q) - queue_retained_bytes(q);
}

uint64_t queue_charged_bytes(const struct queue *q)
{
    return CHARGE_QUEUE_BYTES + q->config.labels.len + queue_purgeable_bytes(q) +
           q->record_bytes + q->definition_bytes + q->history.bytes + q->bundle_bytes +
           (q->push_version != 0 ? CHARGE_PUSH_TARGET_BYTES : 0);
}

struct charge charge_of_queue(const struct queue *q)
{
    if ((q->flags & QUEUE_DELETED) != 0) {
        return (struct charge){.unswept_bytes =
                                   q->unswept_bytes + queue_charged_bytes(q)};
    }
    return (struct charge){.bytes = queue_charged_bytes(q),
                           .expendable_bytes = expendable_bytes(q),
                           .backlog_bytes = queue_backlog_bytes(q),
                           .unswept_bytes = q->unswept_bytes,
                           .queues = 1,
                           .rules = q->rules,
                           .push_targets = q->push_version != 0};
}

struct charge charge_of_topic(uint32_t labels_bytes)
{
    return (struct charge){.bytes = CHARGE_TOPIC_BYTES + labels_bytes, .topics = 1};
}

struct charge charge_of_growth(uint64_t before, uint64_t after)
{
    return (struct charge){.bytes = after > before ? after - before : 0};
}

/* ---- messages ---- */

uint32_t charge_of_field(struct slice field)
{
    return field.len > 0 ? CHARGE_FIELD_BYTES + FIELD_COPIES * field.len : 0;
}

static uint32_t charge_of_keys(struct slice keys)
{
    struct pack_reader r;
    struct slice key;
    uint32_t count = 0;
    uint32_t sum = 0;

    pack_reader_init(&r, keys);
    if (keys.len == 0 || pack_read_array(&r, &count) != HF_OK) {
        return 0;
    }
    while (count-- > 0 && pack_read_bytes(&r, &key) == HF_OK) {
        sum += charge_of_field(key);
    }
    return sum;
}

uint32_t charge_of_fields(const struct op_send_entry *e)
{
    return charge_of_keys(e->keys) + charge_of_field(e->tag) +
           charge_of_field(e->group) + charge_of_field(e->dedup_id) +
           charge_of_field(e->retry) + charge_of_field(e->publisher) +
           charge_of_field(e->checker) +
           (e->bundle.data != NULL ? 2 * CHARGE_FIELD_BYTES : 0) +
           (e->ttl.set ? CHARGE_FIELD_BYTES : 0);
}

uint64_t charge_of_entry(const struct op_send_entry *e)
{
    return (uint64_t)CHARGE_MESSAGE_BYTES + e->body.len + e->attributes.len +
           charge_of_fields(e);
}

uint64_t charge_of_message(const struct slot *slot)
{
    return (uint64_t)CHARGE_MESSAGE_BYTES + slot->bytes + charge_of_slot(slot);
}

void charge_change_slot(const struct machine *m, struct slot *slot, int64_t bytes)
{
    const int64_t sum = slot->side_bytes + bytes;

    if (m->level >= 7) {
        slot->side_bytes = sum < 0 ? 0 : sum > UINT16_MAX ? UINT16_MAX : (uint16_t)sum;
    }
}

void charge_slot_stored(struct machine *m, struct queue *q, struct slot *slot)
{
    budget_shorten_error(m, q, slot);
    if (slot->error_len > 0 && slot->side_bytes == 0) {
        /* charge_of_slot ignores the error of a slot without side bytes, as those of older levels are. */
        charge_change_slot(m, slot, CHARGE_FIELD_BYTES);
    }
    q->side_bytes += charge_of_slot(slot);
}

/* ---- counting what is stored ---- */

/* What the records of one queue add up to. */
struct tally {
    uint64_t record_bytes;
    uint64_t definition_bytes;
    uint32_t rules;
};

struct count {
    struct machine *m;
    enum store_tree tree;
    /* By the position of the queue. NULL: count in the queues themselves. */
    struct tally *tallies;
};

static struct tally tally_of_record(struct machine *m, enum store_tree tree,
                                    struct slice key, struct slice value)
{
    switch (tree) {
    case TREE_RECUR:
        return (struct tally){.definition_bytes = recur_charge_of_record(m, value),
                              .rules = 1};
    case TREE_QUEUESUB:
        return (struct tally){
            .definition_bytes = topic_subscription_charge(
                m, bytes_get_u32(key.data), slice_of(key.data + 4, key.len - 4))};
    case TREE_ONCE:
        return (struct tally){.record_bytes = once_charge_of_record(value)};
    default:
        return (struct tally){.record_bytes = group_rate_charge_of_record(key, value)};
    }
}

static int count_record(void *ctx, struct slice key, struct slice value)
{
    const struct count *c = ctx;
    struct queue *q =
        key.len > 4 ? queue_find_number(&c->m->queues, bytes_get_u32(key.data)) : NULL;
    struct tally one;

    if (q == NULL) {
        return HF_OK; /* Below level 7, a rule could outlive its queue. */
    }
    one = tally_of_record(c->m, c->tree, key, value);
    if (c->tallies == NULL) {
        q->definition_bytes += one.definition_bytes;
        q->rules += one.rules;
    } else {
        c->tallies[q->position].record_bytes += one.record_bytes;
        c->tallies[q->position].definition_bytes += one.definition_bytes;
        c->tallies[q->position].rules += one.rules;
    }
    return HF_OK;
}

static int count_definitions(struct count *c, struct store_view *view)
{
    int rc;

    c->tree = TREE_RECUR;
    rc = store_view_each(view, c->tree, count_record, c);
    c->tree = TREE_QUEUESUB;
    return rc == HF_OK ? store_view_each(view, c->tree, count_record, c) : rc;
}

void charge_load(struct machine *m)
{
    struct store_view *view;
    int rc = store_view_open(m->store, &view);

    if (rc == HF_OK) {
        rc = count_definitions(&(struct count){.m = m}, view);
        store_view_close(view);
    }
    if (rc != HF_OK) {
        store_fail(m->store, rc);
    }
}

static bool counts_match(const struct queue *q, const struct tally *t)
{
    /* The sweep of a deleted queue drops its dedup ids without reading them. */
    return queue_is_frozen(q) ||
           (q->definition_bytes == t->definition_bytes && q->rules == t->rules &&
            (q->record_bytes == t->record_bytes || (q->flags & QUEUE_DELETED) != 0) &&
            (q->unswept_bytes == 0 || (q->flags & QUEUE_SWEEPING) != 0));
}

int charge_verify(struct machine *m, struct store_view *view, char *why, size_t size)
{
    static const enum store_tree marked[] = {TREE_ONCE, TREE_GROUP_RATE};
    struct count c = {
        .m = m, .tallies = calloc((size_t)m->queues.count + 1, sizeof *c.tallies)};
    int rc = c.tallies != NULL ? count_definitions(&c, view) : HF_E_MEMORY_LOW;

    for (size_t i = 0; i < sizeof marked / sizeof marked[0] && rc == HF_OK; i++) {
        c.tree = marked[i];
        rc = store_view_each(view, c.tree, count_record, &c);
    }
    for (uint32_t i = 0; i < m->queues.count && rc == HF_OK; i++) {
        if (!counts_match(m->queues.all[i], &c.tallies[i])) {
            (void)snprintf(why, size, "the charge of queue %u differs from its records",
                           m->queues.all[i]->number);
            rc = HF_E_CORRUPT;
        }
    }
    if (rc == HF_OK && !budget_sums_hold(m)) {
        (void)snprintf(why, size, "the sums of a budget differ from its charges");
        rc = HF_E_CORRUPT;
    }
    free(c.tallies);
    return rc;
}
