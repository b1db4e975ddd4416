/* recall.c: find the copies that a TOPIC_RECALL cancels. Nothing here changes a record.
 *
 * The caller has a permission on the topic only, and a message does not record its topic. In a
 * queue with one subscription every copy is of that topic. In a queue with several, a copy
 * counts only if the same publish was found in a queue of the first kind. If the copies need
 * several requests, those of the first kind therefore go last. */
#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/routing/publisher.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/topic_history.h"

#include <sys/param.h>

/* The leader serves nobody while it searches, so it rejects a recall that would have to examine
 * more messages than this. */
#define EXAMINED_MAX 65536U

struct recall {
    struct machine *m;
    struct slice key;
    struct slice limit; /* publisher.h */
    /* Copies that are due by this time stay, because the history's copy can no longer be recalled. */
    int64_t due_by_ms;
    struct op_tx *tx;
    struct op_cancel *cancels;
    /* The publishes of the first copies in queues with one subscription. */
    uint64_t publishes[LIMIT_BATCH];
    uint32_t publish_count;
    /* How many of their cancels have given way to cancels in shared queues. */
    uint32_t replaced;
    uint32_t examined;
};

/* The id of the publish that made a copy that can be recalled, and the copy's own; else 0. */
static uint64_t publish_of(const struct recall *r, struct queue *q, uint64_t id,
                           struct message_id *full_id)
{
    struct machine *m = r->m;
    struct arena arena;
    struct op_error missing = {0};
    struct lookup found;
    struct message message;
    uint64_t publish = 0;

    arena_init(&arena, LIMIT_BATCH_BYTES); /* for the text of `missing` */
    if (lookup_message(m, q, (struct message_id){0, id}, &arena, &found, &missing) ==
            HF_OK &&
        found.place.state == MESSAGE_SCHEDULED && found.slot.deliveries == 0 &&
        found.slot.arrival == 0 && found.slot.position_ms > r->due_by_ms &&
        message_peek(m->store, id, &message)) {
        *full_id = machine_message_id(m, message.sent_ms, id);
        publish =
            message.since_publish != 0 ? id - message.since_publish : message.original;
    }
    arena_done(&arena);
    return publish;
}

static bool was_found(const struct recall *r, uint64_t publish)
{
    for (uint32_t i = 0; i < r->publish_count; i++) {
        if (r->publishes[i] == publish) {
            return true;
        }
    }
    return false;
}

/* Whether the transaction has room for a cancel. One in a shared queue may replace one of the others. */
static bool has_room(const struct recall *r, bool shared)
{
    return r->tx->count < LIMIT_BATCH || (shared && r->replaced < r->publish_count);
}

static void add_copies(struct recall *r, struct queue *q, bool shared)
{
    uint64_t id = 0;

    while (has_room(r, shared) && keys_next(r->m, q->number, r->key, &id) &&
           ++r->examined <= EXAMINED_MAX) {
        struct op_cancel cancel = {.has_id = true};
        const uint64_t publish = publish_of(r, q, id, &cancel.id);
        uint32_t place;

        if (publish == 0 || (shared && !was_found(r, publish)) ||
            !publisher_admits(r->m, r->limit, id)) {
            continue;
        }
        if (!shared) {
            r->publishes[r->publish_count++] = publish;
        }
        place = r->tx->count < LIMIT_BATCH ? r->tx->count++ : r->replaced++;
        r->cancels[place] = cancel;
        r->tx->items[place] =
            (struct op_tx_item){.queue = slice_of(q->name, q->name_len),
                                .kind = TX_CANCEL,
                                .cancel = &r->cancels[place]};
    }
}

/* A detached group (backfill.h) has no subscription to this topic, but keeps its scheduled copies. */
static int add_detached_copies(struct recall *r, struct slice topic, bool shared,
                               struct arena *arena, struct op_error *error)
{
    struct machine *m = r->m;
    const uint32_t count = topic_history_find(m, topic) != NULL ? m->queues.count : 0;

    for (uint32_t i = 0; i < count; i++) {
        struct queue *q = m->queues.all[i];

        if (q->scheduled == 0 || !backfill_is_detached(topic, q)) {
            continue;
        }
        if (queue_is_frozen(q)) {
            return frozen_refuse_queue(m, q, arena, error);
        }
        if ((topic_count_of_queue(m, q->number) > 0) == shared) {
            add_copies(r, q, shared);
        }
    }
    return HF_OK;
}

static int refuse_search(struct arena *arena, struct op_error *error)
{
    return refuse(arena, error, HF_E_INVALID_ARGUMENT, "key",
                  "the topic's subscribers hold more than %u messages with this key, "
                  "which is too many to search; cancel by key in each queue instead",
                  EXAMINED_MAX);
}

int machine_recall_kept(struct machine *m, const struct op_topic_recall *op,
                        struct slice user, struct arena *arena, struct slice *ids,
                        struct op_error *error)
{
    const struct queue *history = topic_history_find(m, op->topic);
    const struct slice limit = publisher_limit(m, op->topic, user);
    const size_t most_bytes = LIMIT_BATCH * sizeof(uint64_t);
    uint8_t *found = arena_get(arena, most_bytes);
    uint32_t examined = 0;
    struct slot kept;
    int64_t routed_ms;
    uint64_t id;

    *ids = slice_of(found, 0);
    if (found == NULL) {
        error->status = HF_E_MEMORY_LOW;
        return HF_E_MEMORY_LOW;
    }
    /* Whatever was routed before the longest delay is due. */
    if (history == NULL ||
        !acked_oldest(m, history,
                      MAX(m->now_ms - history->backfill.longest_delay_ms, 0), 0,
                      &routed_ms, &id, &kept)) {
        return HF_OK;
    }
    id--;
    while (ids->len < most_bytes && keys_next(m, history->number, op->key, &id)) {
        if (++examined > EXAMINED_MAX) {
            return refuse_search(arena, error);
        }
        if (topic_history_can_recall(m, history, id, m->now_ms, &kept) &&
            publisher_admits(m, limit, id)) {
            bytes_put_u64(found + ids->len, id);
            ids->len += sizeof id;
        }
    }
    return HF_OK;
}

int machine_recall_cancels(struct machine *m, const struct op_topic_recall *op,
                           struct slice user, struct arena *arena, struct op_tx *tx,
                           struct op_error *error)
{
    struct topic_subscription subscriptions[LIMIT_SUBSCRIBERS];
    struct recall r = {
        .m = m, .key = op->key, .limit = publisher_limit(m, op->topic, user), .tx = tx};
    struct topic topic;
    uint32_t count;

    if (frozen_check(m,
                     &(struct op_request){.op = OP_TOPIC_RECALL, .topic_recall = *op},
                     arena, error) != HF_OK) {
        return error->status;
    }
    if (!topic_find(m, op->topic, &topic)) {
        return refuse(arena, error, HF_E_NOT_FOUND, "topic", "there is no topic %.*s",
                      (int)op->topic.len, (const char *)op->topic.data);
    }
    r.due_by_ms = topic_history_find(m, op->topic) != NULL ? m->now_ms : INT64_MIN;
    *tx = (struct op_tx){.items = arena_get(arena, LIMIT_BATCH * sizeof *tx->items)};
    r.cancels = arena_get(arena, LIMIT_BATCH * sizeof *r.cancels);
    if (tx->items == NULL || r.cancels == NULL ||
        topic_subscriptions(m, op->topic, arena, subscriptions, &count) != HF_OK) {
        error->status = HF_E_MEMORY_LOW;
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (queue_is_frozen(subscriptions[i].queue)) {
            return frozen_refuse_queue(m, subscriptions[i].queue, arena, error);
        }
    }
    for (int shared = 0; shared < 2; shared++) {
        for (uint32_t i = 0; i < count; i++) {
            struct queue *q = subscriptions[i].queue;

            if ((topic_count_of_queue(m, q->number) > 1) == shared) {
                add_copies(&r, q, shared);
            }
        }
        if (add_detached_copies(&r, op->topic, shared, arena, error) != HF_OK) {
            return error->status;
        }
    }
    return r.examined > EXAMINED_MAX ? refuse_search(arena, error) : HF_OK;
}
