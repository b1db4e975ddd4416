/* model_acked.c: messages that are kept after their ack, in a list in the order of
 * their acks. */
#include "proto/bytes.h"
#include "tests/machine/model_inside.h"

#include <stdlib.h>

static struct model_acked *oldest_due(struct model *m, int queue, int64_t from_ms,
                                      int64_t due_ms)
{
    struct model_acked *best = NULL;

    for (uint32_t i = 0; i < m->acked_count; i++) {
        struct model_acked *a = &m->acked[i];

        if (a->message.queue == queue && a->acked_ms >= from_ms &&
            a->message.first_due_ms >= due_ms && !a->skipped &&
            (best == NULL || a->acked_ms < best->acked_ms ||
             (a->acked_ms == best->acked_ms && a->message.id < best->message.id))) {
            best = a;
        }
    }
    return best;
}

struct model_acked *model_acked_oldest(struct model *m, int queue, int64_t from_ms)
{
    return oldest_due(m, queue, from_ms, 0);
}

static void take_away(struct model *m, struct model_acked *a, enum act act)
{
    model_reach(m, act, MESSAGE_ACKED, a->message.sent);
    *a = m->acked[--m->acked_count];
}

uint64_t model_count_acked(const struct model *m, int queue, uint64_t *bytes)
{
    uint64_t n = 0;

    *bytes = 0;
    for (uint32_t i = 0; i < m->acked_count; i++) {
        if (m->acked[i].message.queue == queue) {
            *bytes += m->acked[i].message.bytes;
            n++;
        }
    }
    return n;
}

static bool is_over_space(const struct model *m, int queue)
{
    const struct model_config *c = &m->queues[queue].config;
    uint64_t bytes;

    (void)model_count_acked(m, queue, &bytes);
    return c->retain_acked_bytes != 0 && bytes > (uint64_t)c->retain_acked_bytes;
}

void model_acked(struct model *m, const struct model_message *msg)
{
    int queue = msg->queue;

    if (m->queues[queue].config.retain_acked == 0) {
        return;
    }
    if (m->acked_count == m->acked_capacity) {
        m->acked_capacity = m->acked_capacity != 0 ? 2 * m->acked_capacity : 64;
        m->acked = realloc(m->acked, m->acked_capacity * sizeof *m->acked);
    }
    m->acked[m->acked_count].message = *msg;
    m->acked[m->acked_count].skipped = false;
    m->acked[m->acked_count++].acked_ms = m->now_ms;
    for (int i = 0; i < 4 && is_over_space(m, queue); i++) { /* the rest at FIRE */
        take_away(m, model_acked_oldest(m, queue, 0), ACT_FORGET_ACKED);
    }
}

void model_acked_fire(struct model *m, int queue)
{
    int64_t past = model_younger_from(m, m->queues[queue].config.retain_acked) - 1;
    struct model_acked *a;

    while ((a = model_acked_oldest(m, queue, 0)) != NULL &&
           (a->acked_ms <= past || is_over_space(m, queue))) {
        take_away(m, a, ACT_FORGET_ACKED);
    }
}

uint64_t model_acked_purge(struct model *m, int queue, int64_t before_ms, enum act act)
{
    uint64_t n = 0;
    struct model_acked *a;

    while ((a = model_acked_oldest(m, queue, 0)) != NULL && a->acked_ms < before_ms) {
        take_away(m, a, act);
        n++;
    }
    return n;
}

/* As if it had just come. */
static void come_back(struct model *m, struct model_acked *a, enum act act)
{
    struct model_message *msg = model_make_message(m);

    *msg = a->message;
    take_away(m, a, act);
    msg->due_ms = 0;
    model_set_position(msg, m->now_ms);
    msg->first_received_ms = 0;
    msg->since_ms = 0;
    msg->expires_ms = 0;
    msg->deliveries = 0;
    msg->failures = 0;
    model_clear_suspicion(msg);
    model_forget_attempt(m, msg);
    msg->epoch++;
    msg->version++;
    msg->retry = false;
    msg->lapsed = false;
    msg->repeated = false;
    model_enter(m, msg, MESSAGE_READY);
    model_once_take(m, msg);
}

struct model_acked *model_acked_find(struct model *m, int queue, uint64_t id)
{
    for (uint32_t i = 0; i < m->acked_count; i++) {
        if (m->acked[i].message.queue == queue && m->acked[i].message.id == id) {
            return &m->acked[i];
        }
    }
    return NULL;
}

static int full(const struct model *m, const struct model_acked *a)
{
    return model_is_too_large(m, a->message.queue, a->message.bytes) ? HF_E_TOO_LARGE
                                                                     : HF_E_QUEUE_FULL;
}

static bool replay_one(struct model *m, int queue, uint64_t id,
                       const struct op_reply *reply)
{
    struct model_acked *a = model_acked_find(m, queue, id);

    if (a == NULL) {
        return model_same_status(m, reply->error.status, HF_E_MESSAGE_NOT_FOUND);
    }
    if (model_is_full(m, queue, a->message.bytes)) {
        return model_same_status(m, reply->error.status, full(m, a));
    }
    if (model_once_taken(m, queue, &a->message)) {
        return model_same_status(m, reply->error.status, HF_E_IN_USE);
    }
    come_back(m, a, ACT_REPLAY_ONE);
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->count.count == 1 || model_differ(m, "one message is not one"));
}

bool model_replay(struct model *m, const struct op_replay *op,
                  const struct op_reply *reply)
{
    int queue = model_queue_of(m, op->queue);
    int64_t from_ms = op->cursor.len > 0 ? bytes_get_i64(op->cursor.data) : op->from.value;
    int64_t to_ms = op->to.set ? op->to.value : INT64_MAX;
    struct model_acked *a;
    uint64_t bytes;
    uint64_t n = 0;
    uint64_t skipped = 0;
    int status = HF_OK;

    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (model_backfill_takes_replay(m, queue, op)) {
        return model_backfill_replay(m, queue, op, reply);
    }
    if (m->queues[queue].config.retain_acked == 0 &&
        model_count_acked(m, queue, &bytes) == 0) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (op->has_id) {
        return replay_one(m, queue, op->id.low, reply);
    }
    while ((a = oldest_due(m, queue, from_ms, op->due_from.value)) != NULL &&
           a->acked_ms < to_ms) {
        if (model_once_taken(m, queue, &a->message)) {
            a->skipped = true;
            skipped++;
        } else if (model_is_full(m, queue, a->message.bytes)) {
            status = n == 0 ? full(m, a) : HF_OK;
            break;
        } else {
            come_back(m, a, ACT_REPLAY_RANGE);
            n++;
        }
    }
    for (uint32_t i = 0; i < m->acked_count; i++) {
        m->acked[i].skipped = false;
    }
    /* An error response has no counts. */
    return model_same_status(m, reply->error.status, status) &&
           (status != HF_OK || (reply->count.count == n && reply->count.skipped == skipped) ||
            model_differ(m, "%llu replayed, should be %llu",
                         (unsigned long long)reply->count.count,
                         (unsigned long long)n));
}

/* A peek of everything that is kept. */
bool model_check_acked(struct model *m, int queue, const struct op_receive_reply *page)
{
    const struct model_acked *last = NULL;
    uint64_t bytes;

    for (uint32_t n = 0; n < page->count; n++) {
        const struct model_acked *next = NULL;
        struct model_shown shown;

        for (uint32_t i = 0; i < m->acked_count; i++) {
            const struct model_acked *a = &m->acked[i];

            if (a->message.queue == queue &&
                (last == NULL || a->acked_ms > last->acked_ms ||
                 (a->acked_ms == last->acked_ms && a->message.id > last->message.id)) &&
                (next == NULL || a->acked_ms < next->acked_ms ||
                 (a->acked_ms == next->acked_ms && a->message.id < next->message.id))) {
                next = a;
            }
        }
        if (next == NULL) {
            return model_differ(m, "message %llu is not kept",
                                (unsigned long long)page->messages[n].id.low);
        }
        model_describe(m, &next->message, &shown);
        shown.message.state = MESSAGE_ACKED;
        shown.message.next_visible_at = shown.message.leased_since = 0;
        shown.message.acked_at = next->acked_ms;
        if (!model_same_message(m, &shown.message, &page->messages[n])) {
            return false;
        }
        last = next;
    }
    return page->count == model_count_acked(m, queue, &bytes) ||
           model_differ(m, "a peek shows only %u acked messages", page->count);
}
