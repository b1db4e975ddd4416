/* topic_history.c: see topic_history.h. */
#include "raftlog/machine/routing/topic_history.h"

#include "proto/planted.h"
#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/loss.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/history_filter.h"
#include "raftlog/machine/routing/holding.h"
#include "raftlog/machine/routing/timers.h"
#include "raftlog/rules/refuse.h"

#include <sys/param.h>

#define NO_CLAIM UINT64_MAX
/* A review visits every queue in memory, so changes of claims are gathered for this long. */
#define REVIEW_MS 100
/* This many queues are visited for one unit of a FIRE's budget. */
#define QUEUES_PER_UNIT 256U
/* Claims are named as a cause of a lack of room if they take at least this part of it. */
#define BLAMED_DIVISOR 8U

struct queue *topic_history_find(const struct machine *m, struct slice topic)
{
    return queue_find_holding(&m->queues, topic, QUEUE_ROUTED);
}

/* holding_check must have passed. Returns NULL if the store has failed. */
static struct queue *create(struct machine *m, const struct apply *a,
                            struct slice topic)
{
    struct queue *history = holding_open(m, topic, QUEUE_ROUTED, a->command->random);

    if (history == NULL) {
        return NULL;
    }
    struct queue_config config = history->config;

    history->backfill = (struct queue_backfill){
        .history = history->number, .number = NO_CLAIM, .due_ms = INT64_MAX};
    config.value[QUEUE_retention] = LIMIT_HISTORY_KEEP_DEFAULT_MS;
    config.value[QUEUE_delay] = LIMIT_ABSENT_AFTER_DEFAULT_MS;
    config.value[QUEUE_retain_acked] = TOPIC_HISTORY_GROUP_MS;
    config.value[QUEUE_on_delay_overflow] = OVERFLOW_DELIVER_NOW;
    admin_configure(m, history, &config);
    timers_wake(m);
    if (topic_next_subscriber(m, topic, NULL) != NULL) {
        topic_history_end_protection(m, history);
    }
    return history;
}

bool topic_history_begin(struct machine *m, const struct apply *a, struct slice topic)
{
    struct op_error error = {0};

    if (topic_history_find(m, topic) != NULL) {
        return true;
    }
    if (holding_check(m, topic, QUEUE_ROUTED, &error) == HF_OK) {
        return create(m, a, topic) != NULL;
    }
    if (topic_next_subscriber(m, topic, NULL) != NULL) {
        return true;
    }
    a->reply->error = error;
    return false;
}

void topic_history_end_protection(struct machine *m, struct queue *history)
{
    if (topic_history_protects(history)) {
        struct queue_config config = history->config;

        config.value[QUEUE_retain_acked] = config.value[QUEUE_retention];
        config.value[QUEUE_retain_acked_low_disk] = 1;
        admin_configure(m, history, &config);
    }
}

/* ---- claims ---- */

uint64_t topic_history_expendable(const struct queue *history)
{
    const uint64_t claimed =
        PLANTED(claimed_history_gives_way)
            ? 0
            : history->sent - MIN(history->backfill.number, history->sent);

    return topic_history_protects(history)
               ? 0
               : history->acked - MIN(claimed, history->acked);
}

/* A queue that drops its oldest messages, such as that of a guest, must not hold up producers. */
static void add_claim(const struct machine *m, struct queue *history,
                      const struct queue *q)
{
    struct queue_backfill *claims = &history->backfill;
    const int64_t end_ms =
        seen_time_end_of(MACHINE_GAPS(m, gap_ends_claim), q->backfill.seen_ms,
                         history->config.value[QUEUE_retention]);

    if (q->backfill.history == history->number &&
        (group_state_lacks_subscription(q) || group_state_has(q, GROUP_CLAIMS)) &&
        q->config.value[QUEUE_on_full] != FULL_DELETES && end_ms > m->now_ms) {
        const uint64_t first = backfill_gap_is_open(q) ? q->backfill.until_number : 0;
        const uint64_t number = MAX(q->backfill.number, first);

        /* The order of the queues in memory differs between nodes, so it must not decide a tie. */
        if (m->level >= LEVEL_CLAIMANT &&
            (number < claims->number ||
             (number == claims->number && q->number < claims->claimant))) {
            claims->claimant = q->number;
        }
        claims->number = MIN(claims->number, number);
        claims->due_ms = MIN(claims->due_ms, end_ms);
    }
}

void topic_history_note_claim(struct machine *m, struct queue *history,
                              const struct queue *q)
{
    add_claim(m, history, q);
    history->backfill.due_ms = MIN(history->backfill.due_ms, m->now_ms + REVIEW_MS);
    queue_changed(&m->queues, history);
    queue_touch(&m->queues, history);
}

void topic_history_review_claims(struct machine *m, struct queue *history,
                                 uint32_t *budget)
{
    history->backfill.number = NO_CLAIM;
    history->backfill.claimant = 0;
    history->backfill.due_ms = INT64_MAX;
    for (uint32_t i = 0; i < m->queues.count; i++) {
        add_claim(m, history, m->queues.all[i]);
    }
    *budget -= MIN(*budget, 1 + m->queues.count / QUEUES_PER_UNIT);
}

const struct queue *topic_history_claimant(const struct machine *m,
                                           const struct queue *history,
                                           uint64_t room_bytes)
{
    if (history == NULL || (history->flags & QUEUE_ROUTED) == 0) {
        return NULL;
    }
    const struct charge charge = charge_of_queue(history);
    const struct queue *q =
        queue_find_number(&m->queues, (uint32_t)history->backfill.claimant);

    return q != NULL && q->backfill.history == history->number &&
                   charge.bytes - charge.expendable_bytes >= room_bytes / BLAMED_DIVISOR
               ? q
               : NULL;
}

/* ---- messages ---- */

int topic_history_check(struct machine *m, struct queue *history,
                        const struct op_send_entry *e, struct op_error *error)
{
    int64_t due_ms;

    return topic_history_protects(history) || history->backfill.number != NO_CLAIM
               ? send_check_copy(m, history, e, &due_ms, error)
               : send_check(m, history, e, error);
}

void topic_history_add(struct machine *m, struct queue *history,
                       struct history_draft *draft, const struct op_send_entry *e,
                       int64_t sent_ms, uint64_t original)
{
    BLAME(m, history->number);
    const uint64_t id = m->next_id++;
    struct slot slot;

    slot_init(&slot);
    slot.flags = SLOT_COPY;
    slot.bytes = e->body.len + e->attributes.len;
    slot.priority = e->has_rank ? MAX((uint32_t)e->rank, 1) : e->priority;
    if (e->has_rank && e->rank == 0 && m->level >= LEVEL_RANK_ZERO) {
        slot.priority = 0;
        slot.flags |= SLOT_INDEPENDENT; /* See topic_history_has_priority. */
    }
    slot.position_ms = m->now_ms;
    if (e->delay.set || e->deliver_at.set) {
        (void)send_decide_due(m, history, e, &slot.position_ms, &(struct op_error){0});
    }
    if (slot.position_ms > m->now_ms && keys_any(e->keys)) {
        slot.flags |= SLOT_KEYED;
        keys_put(m, history->number, id, e->keys);
    }
    history->backfill.longest_delay_ms =
        MAX(history->backfill.longest_delay_ms, slot.position_ms - m->now_ms);
    charge_change_slot(m, &slot, charge_of_fields(e));
    message_put_copy(m->store, id, history->number, sent_ms, slot.position_ms,
                     slot.priority, original, (struct slice){0}, e);
    history->sent++;
    history->bytes += slot.bytes; /* acked_keep expects a message that was live. */
    history_filter_add(m, history, draft, id, original, e);
    acked_keep(m, history, id, &slot);
    if (history->is_awaited) {
        backfill_wake_all(m, history);
    }
}

bool topic_history_can_recall(struct machine *m, const struct queue *history,
                              uint64_t id, int64_t now_ms, struct slot *kept)
{
    return acked_find(m, history, id, kept) && kept->position_ms > now_ms &&
           !topic_history_is_recalled(kept);
}

/* Returns whether any of these messages could still be recalled. */
static bool recall(struct machine *m, const struct queue *history,
                   const struct op_topic_history *op)
{
    const struct slice ids = op->recalled;
    /* With `force`, the subscribers' copies are cancelled, so it is not too late. */
    const int64_t now_ms = op->force ? INT64_MIN : m->now_ms;
    bool any = false;

    for (uint32_t at = 0; at + 8 <= ids.len; at += 8) {
        const uint64_t id = bytes_get_u64(ids.data + at);
        uint8_t key[ACKED_KEY_BYTES];
        uint8_t value[SLOT_BYTES_MAX];
        struct slot kept;
        int64_t routed_ms;

        if (acked_when(m, history, id, &routed_ms) &&
            topic_history_can_recall(m, history, id, now_ms, &kept)) {
            kept.flags |= SLOT_NO_SUCCESS;
            store_put(m->store, TREE_ACKED,
                      acked_key(key, history->number, routed_ms, id),
                      slice_of(value, slot_encode(&kept, value)));
            m->chain = machine_mix(m->chain, id);
            any = true;
        }
    }
    return any;
}

/* ---- settings ---- */

void topic_history_describe(const struct machine *m, struct op_topic_info *info)
{
    const struct queue *history = topic_history_find(m, info->name);

    if (history != NULL) {
        info->history_messages = history->acked;
        info->history_bytes = history->acked_bytes;
        info->keep_ms = history->config.value[QUEUE_retention];
        info->absent_after_ms = history->config.value[QUEUE_delay];
    }
}

static struct queue_config changed_config(const struct queue *history,
                                          const struct op_topic_history *op)
{
    struct queue_config config = history->config;

    if (op->keep_ms != 0) {
        config.value[QUEUE_retention] = config.value[QUEUE_retain_acked] = op->keep_ms;
    }
    if (op->absent_after.set) {
        config.value[QUEUE_delay] = op->absent_after.value;
    }
    return config;
}

int check_topic_history(struct machine *m, const struct op_topic_history *op,
                        struct op_error *error)
{
    const struct queue *history = topic_history_find(m, op->topic);

    if (history == NULL || op->force || op->recalled.data != NULL) {
        return holding_check(m, op->topic, QUEUE_ROUTED, error);
    }
    const struct queue_config config = changed_config(history, op);

    return loss_check(m, history, &config, NULL, error);
}

static void configure(struct machine *m, struct queue *history,
                      const struct op_topic_history *op)
{
    const struct queue_config config = changed_config(history, op);

    if (queue_config_differs(&history->config, &config) != QUEUE_ATTRIBUTES) {
        admin_configure(m, history, &config);
        history->backfill.due_ms = m->now_ms;
        backfill_wake_all(m, history);
    }
}

void apply_topic_history(struct machine *m, const struct apply *a)
{
    const struct op_topic_history *op = &a->request->topic_history;
    struct queue *history = topic_history_find(m, op->topic);

    if (check_topic_history(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    if (op->recalled.data != NULL) {
        if (history == NULL || !recall(m, history, op)) {
            (void)refuse(&m->arena, &a->reply->error, HF_E_MESSAGE_NOT_FOUND,
                         "recalled", "the messages are due or recalled already");
        }
        return;
    }
    if (history == NULL && !op->before.set) {
        history = create(m, a, op->topic);
    }
    if (history == NULL) {
        return;
    }
    configure(m, history, op);
    for (uint32_t i = 0; op->before.set && i < STEP(PURGE_RECORDS) &&
                         topic_history_expendable(history) > 0 &&
                         acked_drop_oldest(m, history, op->before.value);
         i++) {
        history->purged++;
    }
    m->chain = machine_mix(m->chain, history->acked);
}
