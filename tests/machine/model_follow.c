/* model_follow.c: what a consumer group does by itself. See model_history.h. */
#include "raftlog/machine/place.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/topic_history.h"
#include "tests/machine/model_history.h"
#include "tests/machine/model_inside.h"

#include <sys/param.h>

/* A group that has waited for room looks again after this time. */
#define RETRY_MS 1000
/* An old copy is certain to be found only among this many messages of its position. */
#define NEIGHBOURS 4U

static struct queue *real_queue(const struct model *m, uint32_t number)
{
    return queue_find_number(&(*m->machine)->queues, number);
}

uint64_t model_follow_history_count(const struct model *m, const struct model_topic *t)
{
    return real_queue(m, t->history)->acked;
}

/* ---- copies ---- */

static bool is_in_machine(const struct model *m, const struct model_message *msg)
{
    struct place place;
    struct slot slot;

    return place_find(*m->machine, real_queue(m, m->queues[msg->queue].number), msg->id,
                      &slot, &place);
}

/* Whether the old copy waits exactly where the new one will. */
static bool must_be_replaced(const struct model *m, const struct model_message *old,
                             const struct model_kept *kept)
{
    const struct model_queue *q = &m->queues[old->queue];
    uint32_t earlier = 0;

    for (const struct model_message *msg = m->messages; msg < m->messages + m->count;
         msg++) {
        if (msg->queue == old->queue && msg->id < old->id &&
            (msg->position_ms == old->position_ms || msg->due_ms == old->position_ms)) {
            earlier++;
        }
    }
    return !old->retry && earlier < NEIGHBOURS && q->floor_id == 0 &&
           old->position_ms == model_backfill_position_ms(m, old->queue, kept) &&
           old->priority ==
               (kept->has_rank ? kept->rank : (uint32_t)q->config.priority);
}

/* A subscriber's new copy replaces one that still waits. */
static bool remove_old_copy(struct model *m, int queue, const struct model_kept *kept,
                            bool *has_replaced)
{
    const struct model_message *missed = NULL;

    for (struct model_message *msg = m->messages; msg < m->messages + m->count; msg++) {
        if (msg->queue != queue || msg->publish_id != kept->publish.low ||
            (msg->state != MESSAGE_READY && msg->state != MESSAGE_SCHEDULED)) {
            continue;
        }
        /* A purge that spares the new copy for its time may itself remove an earlier one. */
        if (m->command == OP_QUEUE_PURGE &&
            model_first_position(msg) < model_backfill_position_ms(m, queue, kept)) {
            continue;
        }
        if (!is_in_machine(m, msg)) {
            model_meet(m, ACT_REPLACE_COPY, msg);
            model_remember(m, msg->id, GONE_PURGED, 0);
            model_take_away(m, msg);
            m->queues[queue].purged++;
            *has_replaced = true;
            return true;
        }
        missed = must_be_replaced(m, msg, kept) ? msg : missed;
    }
    return missed == NULL || model_differ(m, "the waiting message %llu is copied again",
                                          (unsigned long long)missed->id);
}

bool model_follow_copy(struct model *m, int queue, const struct model_kept *kept)
{
    const struct model_topic *t = model_backfill_topic(m, queue);
    struct model_backfill *b = &m->queues[queue].backfill;
    bool has_replaced = false;

    if (b->state == BACKFILL_SUBSCRIBED &&
        !model_subscription_wants(t, queue, kept->sent)) {
        return true;
    }
    if (b->state == BACKFILL_SUBSCRIBED &&
        !remove_old_copy(m, queue, kept, &has_replaced)) {
        return false;
    }
    model_reach(m, b->was_reset ? ACT_RESET : ACT_BACKFILL, MESSAGE_ACKED, kept->sent);
    (void)model_backfill_store(m, queue, kept,
                               model_backfill_position_ms(m, queue, kept));
    b->copied += has_replaced ? 0 : 1;
    return true;
}

static bool has_passed(const struct queue *real, const struct model_kept *kept)
{
    const struct queue_backfill *b = &real->backfill;

    return !group_state_has_gap(real) || kept->routed_ms < b->next_ms ||
           (kept->routed_ms == b->next_ms && kept->id < b->next_id);
}

static bool follow_copies(struct model *m, int queue, const struct queue *real)
{
    const struct model_topic *t = model_backfill_topic(m, queue);

    for (struct model_kept *kept = t->kept; kept < t->kept + t->kept_count; kept++) {
        if (kept->debts[queue] == DEBT_UNDECIDED) {
            const struct slot slot = {.position_ms = kept->due_ms};

            kept->debts[queue] =
                backfill_will_copy(real, kept->id, &slot, kept->routed_ms) ? DEBT_EXTRA
                                                                           : DEBT_NONE;
        }
        if (kept->debts[queue] != DEBT_NONE && has_passed(real, kept)) {
            kept->debts[queue] = DEBT_NONE;
            if (!kept->is_recalled && !model_follow_copy(m, queue, kept)) {
                return false;
            }
        }
    }
    return true;
}

/* Messages that have left the history count as expired, at the latest with the next copy. */
static bool follow_losses(struct model *m, int queue, const struct queue *real,
                          bool has_copied)
{
    struct model_queue *q = &m->queues[queue];
    struct model_backfill *b = &q->backfill;
    const uint64_t counted = real->expired - q->expired;
    const bool is_due = counted > 0 || has_copied || !group_state_has_gap(real);

    if (counted > b->missed || (is_due && !b->is_rough && counted < b->missed)) {
        return model_differ(m, "%s has counted %llu missed messages, should be %llu",
                            q->name, (unsigned long long)counted,
                            (unsigned long long)b->missed);
    }
    q->expired += counted;
    b->missed = is_due ? 0 : b->missed;
    return true;
}

/* ---- states ---- */

static bool may_detach(struct model *m, const struct model_topic *t, int queue)
{
    const struct model_queue *q = &m->queues[queue];
    const int64_t longest_ms = MAX(TOPIC_HISTORY_GROUP_MS, model_history_keep_ms(t));

    return q->backfill.may_rest && !q->backfill.has_gap && t->absent_after_ms != 0 &&
           model_age_ms(m, q->backfill.seen_ms) >= t->absent_after_ms &&
           q->config.retention != 0 && q->config.retention <= longest_ms &&
           q->config.on_expire == 0 && q->paused == PAUSE_NONE &&
           q->push.version == 0 && model_count_state(m, queue, MESSAGE_LEASED) == 0 &&
           model_backfill_has_peer(m, t, queue);
}

static bool follow_state(struct model *m, int queue, const struct queue *real)
{
    struct model_topic *t = model_backfill_topic(m, queue);
    struct model_backfill *b = &m->queues[queue].backfill;
    const enum backfill_state state =
        group_state_of(real) == GROUP_OUTSIDE  ? BACKFILL_OUTSIDE
        : group_state_leaves(real)             ? BACKFILL_LEAVING
        : group_state_lacks_subscription(real) ? BACKFILL_DETACHED
                                               : BACKFILL_SUBSCRIBED;

    if (b->state == BACKFILL_LEAVING && state == BACKFILL_OUTSIDE) {
        model_backfill_forget(m, t, queue);
    } else if (b->state == BACKFILL_DETACHED &&
               group_state_of(real) == GROUP_SUBSCRIBED) {
        model_backfill_attach(m, t, queue);
    } else if (b->state == BACKFILL_SUBSCRIBED && state == BACKFILL_DETACHED &&
               may_detach(m, t, queue)) {
        t->filter[queue] = 0;
        b->state = BACKFILL_DETACHED;
        b->has_gap = true;
        b->is_replaying = false;
        b->may_lack_claim = false;
    }
    if (group_state_of(real) == GROUP_SUBSCRIBED) {
        t->is_protected = false;
        b->has_gap = false;
        b->is_rough = false;
    }
    return (b->state == state && b->has_gap == group_state_has_gap(real)) ||
           model_differ(m, "the group %s must not be in state %d",
                        m->queues[queue].name, (int)group_state_of(real));
}

/* The group's counts include what it is owed, and it delivers nothing that is later. */
static bool check_gap(struct model *m, int queue)
{
    const struct model_topic *t = model_backfill_topic(m, queue);
    const struct model_queue *q = &m->queues[queue];
    const struct model_backfill *b = &q->backfill;
    int64_t first_ms = INT64_MAX;
    uint64_t owed = 0;

    for (const struct model_kept *kept = t->kept; kept < t->kept + t->kept_count;
         kept++) {
        owed += kept->debts[queue] == DEBT_OWED ? 1 : 0;
        if (kept->debts[queue] != DEBT_NONE) {
            first_ms = MIN(first_ms,
                           kept->routed_ms + MIN(q->config.delay, q->config.max_delay));
        }
    }
    if (b->is_rough ? b->lag < owed : b->lag != owed || b->ready != owed) {
        return model_differ(m, "%s has a lag of %llu, should be %llu", q->name,
                            (unsigned long long)b->lag, (unsigned long long)owed);
    }
    return (b->state == BACKFILL_SUBSCRIBED && b->has_gap
                ? b->barrier_ms <= first_ms
                : b->barrier_ms == INT64_MAX) ||
           model_differ(m, "%s has its barrier in the wrong place", q->name);
}

static void observe(struct model *m, int queue, const struct queue *real)
{
    struct model_queue *q = &m->queues[queue];
    struct model_backfill *b = &q->backfill;

    b->lag = backfill_lag(*m->machine, real);
    b->ready = backfill_ready(*m->machine, real);
    b->cursor_id = real->backfill.next_id;
    b->cursor_ms = real->backfill.next_ms;
    b->barrier_ms = backfill_barrier_ms(*m->machine, real);
    b->is_filling = group_state_of(real) == GROUP_FILLING;
    b->may_lack_claim = b->may_lack_claim || q->config.on_full == DELETES;
    if (q->config.max_messages != 0 || q->config.max_bytes != 0 || q->frozen ||
        model_backfill_topic(m, queue)->frozen || model_timer_is_frozen(m, "timers") ||
        group_state_rests(real) || m->saves_space || m->level < 9 || b->lag == 0) {
        b->roomy_since_ms = INT64_MAX;
    } else {
        b->roomy_since_ms = MIN(b->roomy_since_ms, m->now_ms);
    }
}

static bool follow_group(struct model *m, int queue)
{
    const struct queue *real = real_queue(m, m->queues[queue].number);
    const uint64_t next_id = m->next_id;

    if (m->queues[queue].backfill.has_gap &&
        (!follow_copies(m, queue, real) ||
         !follow_losses(m, queue, real, m->next_id != next_id))) {
        return false;
    }
    if (!follow_state(m, queue, real)) {
        return false;
    }
    observe(m, queue, real);
    return check_gap(m, queue);
}

bool model_follow_groups(struct model *m)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].exists && model_backfill_topic(m, i) != NULL &&
            !follow_group(m, i)) {
            return false;
        }
    }
    return true;
}

bool model_follow_is_timely(struct model *m, int queue)
{
    const struct model_queue *q = &m->queues[queue];

    return q->backfill.lag == 0 || q->backfill.roomy_since_ms > m->now_ms - RETRY_MS ||
           model_differ(m, "%s has room, but does not catch up", q->name);
}

bool model_follow_is_catching_up(const struct model *m, int queue, bool *is_held_up)
{
    const struct queue *real = real_queue(m, m->queues[queue].number);
    const bool is_behind = backfill_is_catching_up(*m->machine, real);

    *is_held_up = is_behind && backfill_is_held_up(*m->machine, real);
    return is_behind;
}

bool model_follow_redrive_runs(const struct model *m, uint64_t number)
{
    struct op_reply reply = {.op = OP_REDRIVE_LIST};
    struct arena arena;
    bool runs;

    arena_init(&arena, SIZE_MAX);
    machine_redrive_list(*m->machine, &(struct op_redrive_list){.redrive = number},
                         &arena, &reply);
    runs = reply.redrive_list.count == 1 &&
           reply.redrive_list.redrives[0].state == REDRIVE_RUNNING;
    arena_done(&arena);
    return runs;
}
