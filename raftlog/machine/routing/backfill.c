/* backfill.c: see backfill.h. backfill_copy.c copies the messages. */
#include "raftlog/machine/routing/backfill.h"

#include "proto/tag_filter.h"
#include "proto/check.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/oldest.h"
#include "raftlog/machine/routing/backfill_copy.h"
#include "raftlog/machine/routing/holding.h"
#include "raftlog/machine/routing/topic_history.h"
#include "raftlog/rules/refuse.h"

#include <sys/param.h>

/* A group that waits for room looks again after this time, or after a sign of life. */
#define RETRY_MS 1000
/* A resting group whose one message has expired gets the next no sooner than this. */
#define REMINDER_MS 3600000
/* This many subscribers are searched for one unit of a FIRE's budget. */
#define SEARCHED_PER_UNIT 16U
/* Below level 8, gateways keep the messages for a topic's first group in T:.held. */
#define HELD_NAME ".held"

/* ---- names ---- */

static struct slice name_of(const struct queue *q)
{
    return slice_of(q->name, q->name_len);
}

/* The part of the queue's name before its last colon. It is empty if there is none. */
static struct slice topic_of(const struct queue *q)
{
    uint32_t len = q->name_len > 0 ? q->name_len - 1U : 0;

    while (len > 0 && q->name[len] != ':') {
        len--;
    }
    return slice_of(q->name, len);
}

/* NAME, if the queue is TOPIC:NAME. Otherwise it is empty. */
static struct slice name_within(struct slice topic, const struct queue *q)
{
    return slice_equal(topic_of(q), topic)
               ? slice_of(q->name + topic.len + 1, q->name_len - topic.len - 1)
               : slice_text("");
}

/* Names that begin with a dot are those of the gateway's own queues. */
static bool is_group(struct slice topic, const struct queue *q)
{
    const struct slice name = name_within(topic, q);

    return name.len > 0 && name.data[0] != '.';
}

static bool follows(struct slice topic, const struct queue *q)
{
    return q->backfill.history != 0 && !queue_is_holding(q) &&
           slice_equal(topic_of(q), topic);
}

static struct queue *history_of(const struct machine *m, const struct queue *q)
{
    struct queue *history = queue_find_number(&m->queues, q->backfill.history);

    CHECK(history != NULL); /* I37 */
    return history;
}

static void changed(struct machine *m, struct queue *q)
{
    topic_history_note_claim(m, history_of(m, q), q);
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
}

/* ---- resting ---- */

/* With some settings, an operator asks for more than the history promises. */
static bool may_rest(const struct queue *q, const struct queue *history)
{
    const int64_t retention_ms = q->config.value[QUEUE_retention];

    return group_state_has(q, GROUP_MAY_REST) &&
           !group_state_has(q, GROUP_CATCHES_UP) &&
           history->config.value[QUEUE_delay] != 0 && retention_ms != 0 &&
           retention_ms <=
               MAX(TOPIC_HISTORY_GROUP_MS, history->config.value[QUEUE_retention]) &&
           q->config.value[QUEUE_on_expire] == EXPIRE_DELETES &&
           q->paused == PAUSE_NONE && q->push_version == 0 && !queue_is_frozen(q);
}

static int64_t absent_from_ms(const struct machine *m, const struct queue *q,
                              const struct queue *history)
{
    return seen_time_end_of(MACHINE_GAPS(m, gap_detaches_group), q->backfill.seen_ms,
                            history->config.value[QUEUE_delay]);
}

static void move_to_end(const struct machine *m, struct queue *q,
                        const struct queue *history)
{
    q->backfill.next_ms = m->now_ms;
    q->backfill.next_id = m->next_id;
    q->backfill.number = history->sent;
    q->backfill.whole_from_id = 0;
    group_state_unmark(q, GROUP_BY_TIME | GROUP_STUCK);
}

static void detach(struct machine *m, struct queue *q)
{
    topic_detach(m, topic_of(q), q);
    move_to_end(m, q, history_of(m, q));
    group_state_enter(q, GROUP_DETACHED);
    group_state_unmark(q, GROUP_ANY_SIGN);
    q->backfill.due_ms = m->now_ms;
    changed(m, q);
}

/* Adds the subscribers that it has looked at to *searched. */
static bool has_other_group(struct machine *m, const struct queue *q,
                            uint32_t *searched)
{
    const struct slice topic = topic_of(q);
    const struct queue *other = NULL;

    do {
        other = topic_next_subscriber(m, topic, other);
        ++*searched;
    } while (other != NULL && (other == q || !is_group(topic, other)));
    return other != NULL;
}

/* The last group stays, so that a topic with a single group keeps that group's retention. */
static void try_to_rest(struct machine *m, struct queue *q, uint32_t *budget)
{
    uint32_t searched = 0;

    if (q->leased == 0 && has_other_group(m, q, &searched)) {
        detach(m, q);
    } else {
        q->backfill.due_ms =
            m->now_ms + MAX(history_of(m, q)->config.value[QUEUE_delay], RETRY_MS);
    }
    *budget -= MIN(*budget, 2 + searched / SEARCHED_PER_UNIT);
}

static void wake(struct queue *q)
{
    if (group_state_rests(q)) {
        group_state_enter(q, group_state_leaves(q) ? GROUP_LEAVING : GROUP_DETACHED);
    }
}

void backfill_note_life(struct machine *m, struct queue *q, enum group_sign sign)
{
    if (q->backfill.history == 0) {
        return;
    }
    q->backfill.seen_ms = m->now_ms;
    queue_changed(&m->queues, q);
    if (group_state_has_gap(q)) {
        wake(q);
        group_state_mark(q, sign);
        if (sign == GROUP_DELIVERED) {
            group_state_unmark(q, GROUP_STUCK);
        }
        q->backfill.due_ms = m->now_ms;
        queue_touch(&m->queues, q);
    }
}

int64_t backfill_renew_from_ms(const struct machine *m, const struct queue *q)
{
    return group_state_has(q, GROUP_MAY_REST) && may_rest(q, history_of(m, q))
               ? q->backfill.seen_ms + history_of(m, q)->config.value[QUEUE_delay] / 2
               : 0;
}

void backfill_catch_up(struct machine *m, struct queue *q)
{
    group_state_mark(q, GROUP_CATCHES_UP);
    q->backfill.due_ms = m->now_ms;
    changed(m, q);
}

bool backfill_is_catching_up(const struct machine *m, const struct queue *q)
{
    return group_state_has(q, GROUP_CATCHES_UP) && backfill_lag(m, q) > 0;
}

bool backfill_is_held_up(const struct machine *m, const struct queue *q)
{
    return q->backfill.due_ms > m->now_ms || queue_is_frozen(history_of(m, q));
}

/* If the last group among the subscribers leaves, the one that was seen last takes its place. */
static void wake_successor(struct machine *m, struct slice topic, const struct queue *q)
{
    const struct queue *history =
        is_group(topic, q) ? topic_history_find(m, topic) : NULL;
    struct queue *found = NULL;
    uint32_t searched = 0;

    if (history == NULL ||
        (!queue_is_frozen(history) && has_other_group(m, q, &searched))) {
        return;
    }
    for (uint32_t i = 0; i < m->queues.count; i++) {
        struct queue *other = m->queues.all[i];

        if (follows(topic, other) && backfill_gap_is_open(other) &&
            is_group(topic, other) &&
            (found == NULL || other->backfill.seen_ms > found->backfill.seen_ms)) {
            found = other;
        }
    }
    if (found != NULL) {
        backfill_catch_up(m, found);
    }
}

/* ---- places among the subscribers ---- */

static bool is_full(struct machine *m, struct slice name)
{
    struct topic topic;

    return !topic_find(m, name, &topic) || topic.subscriptions >= STEP_MOST_SUBSCRIBERS;
}

/* The subscriber that may be detached and has been silent for longest, or NULL. */
static struct queue *find_most_silent(struct machine *m, struct slice topic)
{
    const struct queue *history = topic_history_find(m, topic);
    const struct queue *found = NULL;

    for (const struct queue *q = NULL;
         history != NULL && (q = topic_next_subscriber(m, topic, q)) != NULL;) {
        if (follows(topic, q) && may_rest(q, history) && !group_state_has_gap(q) &&
            (found == NULL || q->backfill.seen_ms < found->backfill.seen_ms)) {
            found = q;
        }
    }
    return found != NULL ? queue_find_number(&m->queues, found->number) : NULL;
}

static bool may_add_topic(struct machine *m, const struct queue *q)
{
    return topic_count_of_queue(m, q->number) < STEP(MOST_SUBSCRIPTIONS);
}

bool backfill_has_place(struct machine *m, struct slice topic, const struct queue *q)
{
    return may_add_topic(m, q) &&
           (!is_full(m, topic) || find_most_silent(m, topic) != NULL);
}

void backfill_make_place(struct machine *m, struct slice topic)
{
    struct queue *q = is_full(m, topic) ? find_most_silent(m, topic) : NULL;

    if (q != NULL) {
        detach(m, q);
    }
}

/* ---- the barrier ---- */

int64_t backfill_barrier_ms(struct machine *m, const struct queue *q)
{
    return group_state_has_gap(q) && !group_state_lacks_subscription(q)
               ? backfill_copy_next_position_ms(m, q, history_of(m, q))
               : INT64_MAX;
}

void backfill_note_barred(struct machine *m, struct queue *q)
{
    const bool is_idle =
        q->leased == 0 && queue_between_attempts(q) == 0 && q->rate.groups_waiting == 0;

    if (is_idle && group_state_of(q) == GROUP_WAITING &&
        !group_state_has(q, GROUP_STUCK)) {
        group_state_mark(q, GROUP_STUCK);
        q->backfill.due_ms = m->now_ms;
        changed(m, q);
    }
}

/* ---- steps ---- */

/* Without a place, a group stays detached and goes on reading the history. */
static bool try_to_attach(struct machine *m, struct queue *q, uint32_t *budget)
{
    const struct slice topic = topic_of(q);

    if (group_state_rests(q) || !may_add_topic(m, q)) {
        return false;
    }
    if (group_state_has(q, GROUP_ANY_SIGN) && is_full(m, topic)) {
        backfill_make_place(m, topic);
        *budget -= MIN(*budget, STEP_MOST_SUBSCRIBERS / SEARCHED_PER_UNIT);
    }
    if (is_full(m, topic)) {
        return false;
    }
    topic_attach(m, topic, q);
    return true;
}

static void end_gap(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct queue *history = history_of(m, q);

    if (group_state_leaves(q)) {
        group_state_enter(q, GROUP_LEFT);
        return;
    }
    move_to_end(m, q, history);
    group_state_unmark(q, GROUP_CLAIMS | GROUP_CATCHES_UP);
    if (!group_state_lacks_subscription(q) || try_to_attach(m, q, budget)) {
        group_state_enter(q, GROUP_SUBSCRIBED);
        topic_history_end_protection(m, history);
    }
}

static void take_step(struct machine *m, struct queue *q, bool saves_space,
                      uint32_t *budget)
{
    struct queue *history = history_of(m, q);
    struct queue_backfill *b = &q->backfill;
    const bool is_detached = group_state_lacks_subscription(q);
    const bool rests = is_detached && may_rest(q, history) &&
                       !group_state_has(q, GROUP_ANY_SIGN) &&
                       absent_from_ms(m, q, history) <= m->now_ms;

    if (rests) {
        group_state_enter(q, GROUP_RESTING);
    } else {
        wake(q);
    }
    if (!may_rest(q, history)) {
        group_state_mark(q, GROUP_DELIVERED); /* It must not wait for its consumers. */
    }
    const enum backfill_end end = backfill_copy(m, q, history, saves_space, budget);

    b->due_ms = m->now_ms + (end == BACKFILL_GOES_ON ? 0 : RETRY_MS);
    if (rests && q->ready > 0) {
        b->due_ms = m->now_ms + REMINDER_MS;
    }
    if (end == BACKFILL_COMPLETE) {
        end_gap(m, q, budget);
    } else if (!is_detached) {
        group_state_enter(q, end == BACKFILL_GOES_ON ? GROUP_FILLING : GROUP_WAITING);
    }
    group_state_unmark(q, GROUP_ANY_SIGN);
}

int64_t backfill_due_ms(const struct machine *m, const struct queue *q)
{
    const struct queue_backfill *b = &q->backfill;
    struct queue *history = history_of(m, q);

    if (q == history) {
        return b->due_ms;
    }
    if (queue_is_frozen(history)) {
        return INT64_MAX;
    }
    if (!group_state_has_gap(q)) {
        return may_rest(q, history) ? MAX(absent_from_ms(m, q, history), b->due_ms)
                                    : INT64_MAX;
    }
    if (group_state_rests(q) && !may_rest(q, history)) {
        return m->now_ms;
    }
    if (group_state_rests(q) && q->ready > 0) {
        return INT64_MAX;
    }
    if (backfill_gap_is_open(q) && !group_state_has(q, GROUP_ANY_SIGN) &&
        b->number == history->sent) {
        history->is_awaited = true;
        return INT64_MAX;
    }
    /* A gap is filled only when no further message can enter it. */
    return group_state_lacks_subscription(q) ? b->due_ms : MAX(b->due_ms, b->until_ms);
}

void backfill_wake_all(struct machine *m, struct queue *history)
{
    history->is_awaited = false;
    for (uint32_t i = 0; i < m->queues.count; i++) {
        if (m->queues.all[i]->backfill.history == history->number) {
            queue_touch(&m->queues, m->queues.all[i]);
        }
    }
}

void backfill_fire(struct machine *m, struct queue *q, bool saves_space,
                   uint32_t *budget)
{
    if (q->backfill.history == 0 || *budget == 0 || backfill_due_ms(m, q) > m->now_ms) {
        return;
    }
    if (queue_is_holding(q)) {
        topic_history_review_claims(m, q, budget);
        queue_changed(&m->queues, q);
        return;
    }
    if (group_state_has_gap(q)) {
        take_step(m, q, saves_space, budget);
    } else {
        try_to_rest(m, q, budget);
    }
    changed(m, q);
    if (group_state_of(q) == GROUP_LEFT) {
        backfill_forget(m, topic_of(q), q);
        *budget = 0; /* That may have searched all subscribers. */
    }
}

uint64_t backfill_lag(const struct machine *m, const struct queue *q)
{
    if (!group_state_has_gap(q)) {
        return 0;
    }
    const struct queue *history = history_of(m, q);
    const uint64_t first = MAX(q->backfill.number, history->sent - history->acked);
    const uint64_t end =
        backfill_gap_is_open(q) ? history->sent : q->backfill.until_number;

    return end - MIN(first, end);
}

uint64_t backfill_ready(const struct machine *m, const struct queue *q)
{
    return group_state_has(q, GROUP_BY_TIME) ? 0 : backfill_lag(m, q);
}

/* ---- new groups ---- */

/* RocketMQ starts a group at the end of a topic that has lost messages by age, unless its consumer
 * asks for the first one. Here the only group of a topic always gets everything. */
static bool starts_at_first(struct machine *m, const struct queue *q,
                            const struct queue *history)
{
    struct topic topic;
    uint32_t searched = 0;

    return topic_find(m, name_of(history), &topic) &&
           (topic.published == history->acked ||
            seen_time_end_of(&m->gaps, topic.created_ms,
                             history->config.value[QUEUE_retention]) > m->now_ms ||
            !has_other_group(m, q, &searched));
}

/* A queue that has had messages may have had these, under an earlier subscription. */
static void begin(struct machine *m, struct queue *q, const struct queue *history,
                  bool from_first)
{
    group_state_begin(q, history);
    group_state_enter(q, GROUP_DETACHED);
    q->backfill.number = history->sent - history->acked;
    q->backfill.until_number = history->sent;
    if (!topic_history_protects(history) &&
        (q->sent > 0 || !(from_first || starts_at_first(m, q, history)))) {
        move_to_end(m, q, history);
    }
    backfill_note_life(m, q, GROUP_RENEWED);
}

/* The queue subscribes from now on. Its gap includes the rest of this millisecond, because the
 * messages of one position must get their ids in order. */
static void close_gap(struct machine *m, struct queue *q, struct queue *history)
{
    struct queue_backfill *b = &q->backfill;

    b->until_ms = m->now_ms + 1;
    b->until_number = history->sent;
    b->seen_ms = b->due_ms = m->now_ms;
    if (b->number < history->sent) {
        group_state_enter(q, GROUP_FILLING);
    } else {
        group_state_enter(q, GROUP_SUBSCRIBED);
        topic_history_end_protection(m, history);
    }
    changed(m, q);
}

static void attach_with_gap(struct machine *m, struct queue *q)
{
    if (group_state_lacks_subscription(q)) {
        backfill_make_place(m, topic_of(q));
        topic_attach(m, topic_of(q), q);
        group_state_mark(q, GROUP_CLAIMS);
    }
    close_gap(m, q, history_of(m, q));
}

bool backfill_takes(struct machine *m, const struct op_topic_subscribe *op,
                    const struct queue *q)
{
    const bool is_plain = op->filter.data == NULL && op->where.data == NULL &&
                          !op->fallback && op->labels.data == NULL &&
                          op->replaces.data == NULL && op->copy_from.data == NULL;

    return op->history && is_plain && name_within(op->topic, q).len > 0 &&
           holding_check(m, op->topic, QUEUE_ROUTED, &(struct op_error){0}) == HF_OK;
}

void backfill_join(struct machine *m, const struct apply *a, struct queue *q)
{
    const struct op_topic_subscribe *op = &a->request->topic_subscribe;
    uint32_t budget = LIMIT_BATCH;

    if (follows(op->topic, q) && group_state_leaves(q)) {
        group_state_enter(q, group_state_rests(q) ? GROUP_RESTING : GROUP_DETACHED);
        group_state_mark(q, GROUP_MAY_REST);
        q->backfill.until_number = 0; /* It keeps the claim on its whole gap. */
        changed(m, q);
    }
    a->reply->existed.existed = follows(op->topic, q) ||
                                topic_subscription_charge(m, q->number, op->topic) != 0;
    if (!a->reply->existed.existed && topic_history_begin(m, a, op->topic)) {
        begin(m, q, topic_history_find(m, op->topic), op->from_first);
        group_state_mark(q, GROUP_MAY_REST);
        backfill_fire(m, q, true,
                      &budget); /* Its first receive should not find it empty. */
        q->backfill.due_ms = m->now_ms;
    }
}

/* The first group is about to get the messages of T:.held, so its gap ends where they begin. */
static void leave_out_held(struct machine *m, struct slice topic, struct queue *q)
{
    const struct queue *held = NULL;
    int64_t oldest_ms;

    do {
        held = topic_next_subscriber(m, topic, held);
    } while (held != NULL &&
             !slice_equal(name_within(topic, held), slice_text(HELD_NAME)));
    if (held != NULL && !queue_is_frozen(held) && (held->flags & QUEUE_SWEEPING) == 0 &&
        oldest_ready(m, held, &oldest_ms)) {
        q->backfill.until_ms = oldest_ms;
    }
}

bool backfill_on_subscribe(struct machine *m, struct slice topic, struct queue *q,
                           const struct queue *source)
{
    struct queue *history = topic_history_find(m, topic);

    if (history == NULL || slice_equal(name_within(topic, q), slice_text(HELD_NAME))) {
        return false;
    }
    /* Both have the latest messages of the topic, so the longer one has those of the other. */
    if (!is_group(topic, q) || (source != NULL && source->ready > history->acked)) {
        topic_history_end_protection(m, history);
        return false;
    }
    begin(m, q, history, source != NULL);
    close_gap(m, q, history);
    leave_out_held(m, topic, q);
    return true;
}

/* ---- changes by operators ---- */

bool backfill_is_detached(struct slice topic, const struct queue *q)
{
    return follows(topic, q) && group_state_lacks_subscription(q);
}

uint32_t backfill_count_detached(const struct machine *m, struct slice topic)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->queues.count; i++) {
        count += backfill_is_detached(topic, m->queues.all[i]);
    }
    return count;
}

void backfill_list_detached(struct machine *m, struct slice topic,
                            struct topic_subscription *subs, uint32_t *count,
                            uint32_t most)
{
    uint8_t start[LIMIT_QUEUE_NAME + 1] = {0};
    uint8_t name[LIMIT_QUEUE_NAME];
    const struct slice prefix = slice_of(start, topic.len + 1);
    struct slice after = prefix;
    uint32_t len;
    uint32_t number;

    if (topic.len >= LIMIT_QUEUE_NAME || topic_history_find(m, topic) == NULL) {
        return;
    }
    memcpy(start, topic.data, topic.len);
    start[topic.len] = ':';
    for (uint32_t seen = 0; *count < most && seen < 2 * LIMIT_SUBSCRIBERS &&
                            queue_next_name(m->store, after, name, &len, &number) &&
                            slice_starts_with(slice_of(name, len), prefix);
         seen++) {
        struct queue *q = queue_find_number(&m->queues, number);

        if (q == NULL) {
            return;
        }
        if (follows(topic, q) && backfill_gap_is_open(q)) {
            subs[(*count)++] = (struct topic_subscription){.queue = q};
        }
        after = name_of(q);
    }
}

void backfill_make_lasting(struct machine *m, struct slice topic, struct queue *q)
{
    if (backfill_is_detached(topic, q)) {
        attach_with_gap(m, q);
    }
    if (follows(topic, q)) {
        group_state_unmark(q, GROUP_MAY_REST);
        changed(m, q);
    }
}

static void forget(struct machine *m, struct slice topic, struct queue *q)
{
    if (follows(topic, q)) {
        changed(m, q);
        group_state_enter(q, GROUP_OUTSIDE);
    }
}

void backfill_forget(struct machine *m, struct slice topic, struct queue *q)
{
    forget(m, topic, q);
    wake_successor(m, topic, q);
}

void backfill_unsubscribe(struct machine *m, struct slice topic, struct queue *q)
{
    if (!backfill_is_detached(topic, q) || backfill_lag(m, q) == 0) {
        backfill_forget(m, topic, q);
    } else {
        group_state_enter(q, group_state_rests(q) ? GROUP_DISMISSED : GROUP_LEAVING);
        q->backfill.until_ms = m->now_ms + 1;
        q->backfill.until_number = history_of(m, q)->sent;
        backfill_catch_up(m, q);
    }
}

void backfill_forget_queue(struct machine *m, struct queue *q)
{
    backfill_forget(m, topic_of(q), q);
    group_state_enter(q, GROUP_OUTSIDE); /* It may be a history. */
}

void backfill_forget_all(struct machine *m, struct slice topic)
{
    const uint32_t count = topic_history_find(m, topic) != NULL ? m->queues.count : 0;

    for (uint32_t i = 0; i < count; i++) {
        forget(m, topic, m->queues.all[i]);
    }
}

uint64_t backfill_purge_all(struct machine *m, struct queue *q)
{
    const uint64_t count = backfill_ready(m, q);

    if (group_state_has_gap(q)) {
        move_to_end(m, q, history_of(m, q));
        q->purged += count;
        q->backfill.due_ms = m->now_ms;
        changed(m, q);
    }
    return count;
}

uint64_t backfill_purge_some(struct machine *m, struct queue *q,
                             const struct backfill_purge *purge, uint32_t *budget)
{
    if (backfill_lag(m, q) == 0) {
        return 0;
    }
    const uint64_t count =
        backfill_copy_unpurged(m, q, history_of(m, q), purge, budget);

    q->purged += count;
    q->backfill.due_ms = m->now_ms;
    changed(m, q);
    return count;
}

/* The cursor of a REPLAY only says whether the reset has begun. The real one is in the queue.
 * Among acked messages, a cursor is a time, whose first byte is 0. */
static const uint8_t cursors[2][16] = {{1}, {2}};

/* Clients continue a replay with its cursor, or else with `to`. */
static bool has_begun(const struct queue *q, const struct op_replay *op)
{
    return op->cursor.len > 0 ? op->cursor.data[0] == cursors[1][0]
                              : op->to.set && group_state_has(q, GROUP_REPLAYING);
}

/* Whether the history reaches back to this time, or at least as far as the queue's acked messages. */
static bool history_suffices(struct machine *m, const struct queue *q, int64_t from_ms)
{
    const struct queue *history = history_of(m, q);
    struct message own;
    struct slot slot;
    int64_t routed_ms;
    int64_t acked_ms;
    uint64_t id;

    if (queue_is_frozen(history) ||
        !acked_oldest(m, history, 0, 0, &routed_ms, &id, &slot)) {
        return false;
    }
    return routed_ms < from_ms ||
           !acked_oldest(m, q, from_ms, 0, &acked_ms, &id, &slot) ||
           !message_peek(m->store, id, &own) || own.position_ms >= routed_ms;
}

struct slice backfill_whole_topic(struct machine *m, const struct queue *q)
{
    const struct slice topic = topic_of(q);
    struct topic_subscription subscription = {0};
    uint8_t key[TOPIC_SUB_KEY_MAX];
    struct slice value;

    if (topic.len == 0 || queue_is_holding(q)) {
        return (struct slice){0};
    }
    const bool gets_all =
        store_get(m->store, TREE_TOPICSUB, topic_sub_key(key, topic, q->number), &value)
            ? topic_subscription_decode(value, &subscription) == HF_OK &&
                  filter_is_open(subscription.filter) && subscription.where.len == 0 &&
                  !subscription.fallback
            : follows(topic, q) && backfill_gap_is_open(q);

    return gets_all ? topic : (struct slice){0};
}

bool backfill_can_replay(struct machine *m, const struct queue *q,
                         const struct op_replay *op)
{
    const struct slice topic = topic_of(q);

    if (op->has_id || group_state_leaves(q) || topic_history_find(m, topic) == NULL) {
        return false;
    }
    if (q->config.value[QUEUE_retain_acked] == 0 && q->acked == 0) {
        return follows(topic, q) || topic_subscription_charge(m, q->number, topic) != 0;
    }
    /* Only the queue itself knows the times of its acks. */
    if (!follows(topic, q) || op->due_from.value == 0 ||
        op->due_from.value < op->from.value) {
        return false;
    }
    return op->cursor.len > 0
               ? op->cursor.data[0] != 0
               : has_begun(q, op) ||
                     (!op->to.set && history_suffices(m, q, op->due_from.value));
}

/* Add the messages that are due from this time on to the gap. A delayed one was routed earlier. */
static void widen_gap(struct queue *q, const struct queue *history, int64_t from_ms)
{
    struct queue_backfill *b = &q->backfill;
    const int64_t routed_from_ms = MAX(from_ms - history->backfill.longest_delay_ms, 0);

    if (group_state_of(q) == GROUP_OUTSIDE) {
        group_state_begin(q, history);
    }
    if (!group_state_has_gap(q)) {
        b->whole_from_id = UINT64_MAX;
        b->due_from_ms = from_ms;
    } else if (b->whole_from_id > b->next_id &&
               (b->next_ms < b->due_from_ms || b->next_id == 0)) {
        b->due_from_ms =
            MIN(b->due_from_ms, from_ms); /* An earlier reset still selects. */
    } else {
        b->whole_from_id = b->next_id;
        b->due_from_ms = from_ms;
    }
    if (!group_state_has_gap(q) || routed_from_ms <= b->next_ms) {
        b->next_ms = routed_from_ms;
        b->next_id = 0;
        b->number = history->sent - history->acked;
        group_state_mark(q, GROUP_BY_TIME);
    }
}

static int reset(struct machine *m, struct queue *q, const struct op_replay *op,
                 struct op_error *error)
{
    const struct queue *history = topic_history_find(m, topic_of(q));
    const int64_t from_ms = MAX(op->from.value, op->due_from.value);
    const bool was_behind = group_state_has_gap(q);

    if (queue_is_frozen(history)) {
        return frozen_refuse_queue(m, history, &m->arena, error);
    }
    if (topic_check_place(m, topic_of(q), q, error) != HF_OK) {
        return error->status;
    }
    if (was_behind && op->to.set && op->to.value <= q->backfill.next_ms) {
        return refuse(&m->arena, error, HF_E_IN_USE, "to",
                      "the group is behind its topic: replay without an end, or when a "
                      "consumer has caught up");
    }
    widen_gap(q, history, from_ms);
    group_state_mark(q, GROUP_REPLAYING);
    q->backfill.copied = 0;
    attach_with_gap(m, q);
    if (!was_behind && op->to.set) {
        q->backfill.until_ms = MIN(q->backfill.until_ms, op->to.value);
    }
    return HF_OK;
}

static bool takes_new_messages(struct machine *m, const struct queue *q)
{
    return backfill_gap_is_open(q)
               ? backfill_has_place(m, topic_of(q), q)
               : topic_subscription_charge(m, q->number, topic_of(q)) != 0;
}

void backfill_start_from_first(struct machine *m, struct queue *q)
{
    const struct queue *history = topic_history_find(m, topic_of(q));
    const bool was_reset = q->backfill.due_from_ms != 0;
    /* A new copy replaces only a waiting one, so a message that is in progress would come twice. */
    const bool is_in_progress =
        q->leased > 0 || queue_between_attempts(q) > 0 || q->parked > 0;
    const bool is_unused =
        !was_reset && !is_in_progress && queue_messages(q) == q->sent && q->purged == 0;

    if (history != NULL && !queue_is_frozen(history) && is_unused &&
        backfill_messages_with_lag(m, q) < history->acked &&
        group_state_of(q) != GROUP_FILLING && takes_new_messages(m, q)) {
        widen_gap(q, history, 1);
        attach_with_gap(m, q);
    }
}

static bool is_filling(const struct machine *m, const struct queue *q)
{
    return group_state_of(q) == GROUP_FILLING && !frozen_stops_queue(m, q) &&
           !queue_is_frozen(history_of(m, q));
}

void backfill_replay(struct machine *m, const struct apply *a, struct queue *q)
{
    const struct op_replay *op = &a->request->replay;
    struct op_count_reply *reply = &a->reply->count;

    /* While another gap is half filled, the old copies are not in the order that a reset expects. */
    if (!has_begun(q, op) && is_filling(m, q)) {
        if (op->due_from.set) {
            reply->more = true;
            reply->cursor = slice_of(cursors[0], sizeof cursors[0]);
        } else {
            (void)refuse(&m->arena, &a->reply->error, HF_E_IN_USE, "queue",
                         "the group is still copying its topic's history: try again");
        }
        return;
    }
    if (!has_begun(q, op) && reset(m, q, op, &a->reply->error) != HF_OK) {
        return;
    }
    reply->count = q->backfill.copied;
    reply->more = is_filling(m, q);
    if (reply->more && op->due_from.set) {
        reply->cursor = slice_of(cursors[1], sizeof cursors[1]);
    }
    q->backfill.copied = 0;
    if (!reply->more) {
        group_state_unmark(q, GROUP_REPLAYING);
    }
    queue_changed(&m->queues, q);
}
