/* model_fire.c: time passes: leases end, messages are given up, chores. */
#include "tests/machine/model_inside.h"
#include "raftlog/rules/retry.h"

#include <stdio.h>

bool model_is_expired(const struct model *m, const struct model_message *msg)
{
    int64_t retention = m->queues[msg->queue].config.retention;

    return (msg->expires_ms != 0 && msg->expires_ms <= m->now_ms) || model_awaits_deletion(msg) ||
           (retention != 0 && model_age_ms(m, model_first_position(msg)) >= retention);
}

bool model_is_given_up(const struct model_config *c, const struct model_message *msg)
{
    uint32_t n = c->by_deliveries ? msg->deliveries : msg->failures;

    return c->max_failures != 0 && n >= c->max_failures;
}

bool model_has_crashed_too_often(const struct model_config *c, const struct model_message *msg)
{
    return c->max_crashes != 0 && msg->crashes >= c->max_crashes;
}

void model_clear_suspicion(struct model_message *msg)
{
    msg->expiries = 0;
    msg->excused = false;
    msg->alone = false;
    msg->crashes = 0;
}

void model_dead_letter(struct model *m, struct model_message *msg, int to,
                       enum model_cause cause)
{
    static const char *const reasons[] = {[MODEL_USED_UP] = "max_failures",
                                          [MODEL_OUT_OF_TRIES] = "max_failures",
                                          [MODEL_CRASHED] = "max_crashes",
                                          [MODEL_REJECTED] = "rejected",
                                          [MODEL_EXPIRED] = "expired",
                                          [MODEL_DISPLACED] = "displaced"};
    const struct model_queue *q = &m->queues[msg->queue];
    struct model_letter *letter = &msg->letters[0];

    memmove(msg->letters + 1, msg->letters, sizeof msg->letters - sizeof *msg->letters);
    *letter = (struct model_letter){
        .queue = q->number,
        .queue_name = q->name,
        .reason = cause == MODEL_USED_UP && q->config.by_deliveries ? "max_deliveries"
                                                                    : reasons[cause],
        .deliveries = msg->deliveries,
        .failures = msg->failures,
        .crashes = msg->crashes,
        .at_ms = m->now_ms,
        .failed_ms = m->level >= 11           ? model_failed_ms(msg, msg->stranded)
                     : cause >= MODEL_EXPIRED ? 0
                                              : m->now_ms,
        .first_received_ms = m->level >= 8 ? msg->first_received_ms : 0,
        .was_held = msg->was_held,
        .used_up = cause == MODEL_USED_UP || cause == MODEL_OUT_OF_TRIES};
    memcpy(letter->last_error, msg->error, sizeof msg->error);
    (void)snprintf(letter->error, sizeof letter->error, "%s",
                   cause >= MODEL_EXPIRED ? reasons[cause] : msg->error);
    model_arrive(m, msg, to);
    msg->is_dead_letter = true;
    model_meet(m, ACT_DEAD_LETTER, msg);
}

bool model_give_up(struct model *m, struct model_message *msg, enum model_cause cause)
{
    struct model_queue *q = &m->queues[msg->queue];
    int to = model_dead_letter_queue(m, msg->queue);
    bool blocks =
        msg->group != 0 && q->config.on_group_dead != 0 && cause != MODEL_EXPIRED;

    q->dead_lettered++;
    msg->due_ms = 0;
    if (cause < MODEL_EXPIRED) {
        model_set_failed_ms(m, msg, m->now_ms);
    }
    if (to < 0 || model_is_full(m, to, msg->bytes) || blocks) {
        msg->stranded = msg->stranded || (m->level >= 4 && to < 0 && !blocks &&
                                          q->config.dead_letter[0] != '\0');
        model_enter(m, msg, MESSAGE_PARKED);
        return false;
    }
    model_dead_letter(m, msg, to, cause);
    return true;
}

void model_arrive(struct model *m, struct model_message *msg, int queue)
{
    model_arrive_at(m, msg, queue, m->now_ms);
}

void model_arrive_at(struct model *m, struct model_message *msg, int queue, int64_t position_ms)
{
    model_remember(m, msg->id, GONE_DEAD_LETTERED, m->queues[queue].number);
    msg->arrival = m->next_id++; /* arrivals are numbered with the messages */
    msg->moved = true;
    msg->due_ms = 0;
    msg->queue = queue;
    model_set_position(msg, position_ms);
    msg->first_received_ms = 0;
    msg->expires_ms = 0;
    msg->deliveries = 0;
    msg->failures = 0;
    model_clear_suspicion(msg);
    model_forget_attempt(m, msg);
    msg->retry = false;
    msg->lapsed = false;
    msg->repeated = false;
    model_enter(m, msg, MESSAGE_READY);
}

/* When a message is ready again whose lease ended at its due time. No answer shows the jitter,
 * so the draw is taken from the state machine's function. */
static int64_t backoff_ends_ms(const struct model *m, const struct model_message *msg)
{
    struct queue_config fixed = {.value = {[QUEUE_retry] = RETRY_FIXED}};
    struct model_message failed = *msg;

    failed.failures += msg->failures == 0; /* An excused first attempt waits as a failed one. */
    fixed.value[QUEUE_retry_initial] = fixed.value[QUEUE_retry_max] =
        model_retry_base(m, &failed, &fixed.value[QUEUE_retry_jitter]);
    return msg->due_ms + retry_delay_ms(&fixed, 1, (uint64_t)msg->due_ms, msg->id);
}

static int64_t crash_wait_minutes(uint32_t crashes)
{
    static const int64_t minutes[] = {0, 0, 0, 15, 30, 60, 120, 240, 480, 960};

    return crashes < sizeof minutes / sizeof minutes[0] ? minutes[crashes] : 1440;
}

bool model_is_excused(const struct model *m, int64_t leased_ms)
{
    for (uint32_t i = 0; i < m->excuse_count; i++) {
        if (leased_ms >= m->excuses_ms[i] - 1000 && leased_ms <= m->excuses_ms[i] + 1000) {
            return true;
        }
    }
    return false;
}

static void lapse(struct model *m, struct model_message *msg)
{
    struct model_queue *q = &m->queues[msg->queue];
    bool crashes;
    bool is_fatal;

    model_meet(m, model_is_excused(m, msg->since_ms) ? ACT_LAPSE_EXCUSED : ACT_LAPSE, msg);
    msg->excused = msg->excused || model_is_excused(m, msg->since_ms);
    crashes = msg->alone && (!msg->excused || msg->expiries >= 2);
    msg->crashes += crashes;
    msg->alone = false;
    is_fatal = model_has_crashed_too_often(&q->config, msg);
    model_leave(m, msg);
    msg->failures += !msg->excused;
    q->failed += !msg->excused;
    msg->expiries += m->level >= 5;
    msg->lapsed = true;
    model_end_attempt(m, msg, true);
    (void)snprintf(msg->error, sizeof msg->error, "lease_expired");
    if (!model_over(m, msg, is_fatal || (!msg->excused && model_is_given_up(&q->config, msg)),
                    is_fatal ? MODEL_CRASHED : MODEL_USED_UP)) {
        int64_t due_ms = q->config.lease_backoff ? backoff_ends_ms(m, msg) : 0;
        struct model_message ended;
        const int64_t rested_ms = m->now_ms + 60000 * crash_wait_minutes(msg->crashes);

        due_ms = crashes && rested_ms > due_ms ? rested_ms : due_ms;
        msg->retry = due_ms > m->now_ms;
        msg->due_ms = msg->retry ? due_ms : 0;
        ended = *msg;
        if (!msg->retry) {
            model_wait_turn(m, msg, m->now_ms);
        }
        model_enter(m, msg, msg->retry ? MESSAGE_SCHEDULED : MESSAGE_READY);
        model_return_run(m, &ended, false);
    }
}

/* The first lease of a queue that is over. Their order counts where a dead-letter queue
 * has room for some of them only. Of a run the first message is first. */
static struct model_message *first_lapsed(struct model *m, uint32_t queue_number)
{
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count && m->grace_ms <= m->now_ms && !m->saves_space; i++) {
        struct model_message *msg = &m->messages[i];

        if (m->queues[msg->queue].number == queue_number &&
            msg->state == MESSAGE_LEASED && msg->due_ms <= m->now_ms &&
            (best == NULL || msg->due_ms < best->due_ms ||
             (msg->due_ms == best->due_ms && msg->id < best->id))) {
            best = msg;
        }
    }
    return best != NULL ? model_run_first(m, best) : NULL;
}

static void fire_chores(struct model *m)
{
    for (int i = 0; i < MODEL_SESSIONS; i++) {
        if (m->sessions[i].exists && !model_timer_is_frozen(m, "producer-sessions") &&
            model_age_ms(m, m->sessions[i].used_ms) >= LIMIT_SESSION_IDLE_MS) {
            memset(&m->sessions[i], 0, sizeof m->sessions[i]);
        }
    }
    model_consumer_fire(m);
}

void model_fire(struct model *m, uint32_t queue_number)
{
    if (queue_number == 0) {
        fire_chores(m);
        return;
    }
    if (model_number_is_frozen(m, queue_number) || model_timer_is_frozen(m, "timers")) {
        return;
    }
    model_bundle_cancel_late(m, queue_number);
    for (struct model_message *msg = first_lapsed(m, queue_number); msg != NULL;
         msg = first_lapsed(m, queue_number)) {
        lapse(m, msg);
    }
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].exists && m->queues[i].number == queue_number) {
            model_rate_fire(m, i);
            model_push_fire(m, i);
            model_fire_times(m, i);
            model_once_fire(m, i);
            model_stranded_fire(m, i);
            model_fire_retention(m, i);
            model_pause_fire(m, i);
            model_acked_fire(m, i);
            model_job_fire(m, i);
            model_bundle_fire(m, i);
        }
    }
}

void model_grace(struct model *m, int64_t until_ms)
{
    m->grace_ms = until_ms > m->grace_ms ? until_ms : m->grace_ms;
}
