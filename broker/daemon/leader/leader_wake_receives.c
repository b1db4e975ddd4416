/* leader_wake_receives.c: offer messages to waiting receives and subscriptions.
 *
 * LAST LOOK. A claim on its way reserves as many messages as it could take, and may take
 * fewer: one run of a group, what passes its filter, 1 MiB. So a waiter without time left
 * is not told yet that there is nothing when all ready messages are reserved. It stays in
 * its lines, and in one more (last_look), until it is served or nothing is ready that it
 * has not looked at. That is soon: it stands before all who come later.
 *
 * PASSES. A pass through a long line can take several turns of the loop (turn.h). Filters that
 * match nothing are tried again after each change of the queue. If that restarted the pass, a
 * busy queue would never reach the end of its line, so changes count only when it is over.
 *
 * SINGLE_ACTIVE_CONSUMER. The state machine gives nothing of such a queue to others while its
 * active consumer has a lease; between its leases it is offered what comes as long as it is
 * here: in line, or aside. Else the next in line may take over. One claim at a time: it
 * decides who is active. A hung consumer is here too, as its kernel keeps the connection
 * alive. So a stalled one is offered nothing while another waits, which takes over when the
 * remaining leases have ended.
 *
 * RATE LIMIT. Only messages that the rate allows count as ready, so no claim is proposed while
 * the queue waits. A timer serves the line again when the rate allows one more.
 *
 * FULL DISKS. Without SPACE_FOR_LEASE, each ack allows two more deliveries, as in TCP's slow
 * start. A queue without acks delivers one message every PROBE_MS, so that a drain can begin. A
 * limit on the number of leases would not do: one consumer could hold them all for hours, and a
 * message stays larger after its lease. */
#include "broker/daemon/leader/leader_inside.h"
#include "broker/base/log.h"
#include "proto/check.h"
#include "proto/planted.h"

#include <sys/param.h>

#define STEP_LOOK_MS  100
#define PROBE_MS      10000
#define ALLOWANCE_MAX 1024

void leader_update_allowance(struct leader_queue *q, const struct machine_queue *seen)
{
    /* `received` falls when a delivery is taken back. */
    const int64_t deliveries =
        (int64_t)q->allowance.deliveries +
        2 * ((int64_t)seen->acked - (int64_t)q->allowance.acked) -
        ((int64_t)seen->received - (int64_t)q->allowance.received);

    q->allowance.deliveries = (uint64_t)MIN(MAX(deliveries, 0), ALLOWANCE_MAX);
    q->allowance.received = seen->received;
    q->allowance.acked = seen->acked;
}

/* True: the line waits for acks or for space. It is served again soon. */
static bool leader_awaits_acks(struct leader *l, struct leader_queue *q)
{
    int64_t now_ms;

    if (q->allowance.deliveries > q->claimed ||
        !raftlog_lacks_space(l->log, SPACE_FOR_LEASE)) {
        return false;
    }
    now_ms = raftlog_now_ms(l->log);
    if (q->claimed == 0 && now_ms >= q->allowance.probe_ms) {
        q->allowance.probe_ms = now_ms + PROBE_MS;
        q->allowance.deliveries = 1;
        return false;
    }
    if (now_ms >= l->leases_warn_ms) {
        l->leases_warn_ms = now_ms + LEADER_WARN_MS;
        log_line(LOG_WARN, "queue",
                 "deliveries wait because there is no space for more leases: ack or "
                 "purge messages, or add space");
    }
    wheel_arm(&l->rate_wakes, &q->rate_wake, now_ms + LEADER_NO_SPACE_MS);
    leader_set_timer(l);
    return true;
}

/* After a sleep, cluster time lags until it steps. A ttl that the step will end has really ended
 * already, so a waiter for such a queue is offered nothing. True: the line of `q` is served again soon. */
static bool leader_awaits_step(struct leader *l, struct leader_queue *q,
                               const struct waiter *w)
{
    const int64_t lag_ms = raftlog_time_lag_ms(l->log);

    for (uint32_t i = 0; lag_ms > 0 && !PLANTED(ttl_ignores_lag) && i < w->want_count;
         i++) {
        const struct leader_queue *wanted = leader_find(l, w->wants[i].queue);
        const int64_t now_ms = raftlog_now_ms(l->log);

        if (wanted != NULL && wanted->next_ttl_ms <= now_ms + lag_ms) {
            q->awaits_step = true;
            wheel_arm(&l->rate_wakes, &q->rate_wake, now_ms + STEP_LOOK_MS);
            leader_set_timer(l);
            return true;
        }
    }
    return false;
}

static uint64_t leader_ready(const struct leader *l, const struct leader_queue *q)
{
    uint64_t room = q->rate.step_ns == 0
                        ? UINT64_MAX
                        : bucket_room(q->bucket, q->rate, raftlog_now_ms(l->log));

    if (raftlog_lacks_space(l->log, SPACE_FOR_LEASE)) {
        room = MIN(room, q->allowance.deliveries);
    }
    return q->ready < room ? q->ready : room;
}

/* The ready messages that no claim has reserved. */
static uint64_t leader_free(const struct leader *l, const struct leader_queue *q)
{
    uint64_t ready = leader_ready(l, q);

    return ready > q->claimed ? ready - q->claimed : 0;
}

static void leader_reserve(struct leader *l, struct leader_queue *q, struct waiter *w,
                           uint64_t wanted)
{
    w->term = l->generation;
    for (uint32_t i = 0; i < w->want_count; i++) {
        struct waiter_want *want = &w->wants[i];

        if (want->queue == q->number) {
            want->reserved += (uint32_t)wanted;
            q->claimed += wanted;
            return;
        }
    }
}

/* Note what each line looks like now, and set aside from the other queues of the waiter
 * what fits, if nobody else waits for it. */
static uint32_t leader_reserve_more(struct leader *l, struct waiter *w, uint32_t share)
{
    bool contested = raftlog_lacks_space(l->log, SPACE_FOR_LEASE);

    for (uint32_t i = 0; i < w->want_count; i++) {
        struct leader_queue *q = leader_find(l, w->wants[i].queue);
        uint64_t free_count;

        if (q == NULL) {
            continue;
        }
        w->wants[i].version = q->line.version;
        if (q->line.count > 0 || q->single) {
            contested = true;
            continue;
        }
        free_count = leader_free(l, q);
        if (free_count > w->max - share) {
            free_count = w->max - share;
        }
        leader_reserve(l, q, w, free_count);
        share += (uint32_t)free_count;
    }
    return contested ? share
                     : w->max; /* alone, it may have what comes until then, too */
}

static bool leader_is_active(const struct leader_queue *q, const struct waiter *w)
{
    return q->active != 0 && q->active == w->consumer;
}

static bool leader_has_active(const struct leader_queue *q,
                              const struct waiter_line *line)
{
    const struct waiter_place *place = line->first;

    while (place != NULL && !leader_is_active(q, place->waiter)) {
        place = place->next;
    }
    return place != NULL;
}

/* Does another consumer wait for messages that it has not looked at? */
static bool leader_has_standby(const struct leader_queue *q)
{
    const struct waiter_place *place = q->line.first;

    while (place != NULL && (leader_is_active(q, place->waiter) ||
                             place->seen_version == q->line.version)) {
        place = place->next;
    }
    return place != NULL;
}

static bool leader_admits(const struct leader_queue *q, const struct waiter *w)
{
    return leader_is_active(q, w) ? !q->yields : !q->held && !q->kept;
}

/* Whose turn it is in a queue that serves one consumer at a time; NULL: nobody's now. */
static struct waiter *leader_next_single(struct leader_queue *q, uint64_t ready,
                                         uint32_t *share)
{
    const struct waiter_place *place = q->line.first;

    if (q->claimed > 0) {
        return NULL;
    }
    q->yields = q->stalled && leader_has_standby(q);
    q->kept = !q->yields &&
              (leader_has_active(q, &q->line) || leader_has_active(q, &q->aside));
    while (place != NULL && (place->seen_version == q->line.version ||
                             !leader_admits(q, place->waiter))) {
        place = place->next;
    }
    if (place == NULL) {
        return NULL;
    }
    *share = ready < place->waiter->max ? (uint32_t)ready : place->waiter->max;
    return place->waiter;
}

static void leader_offer(struct leader *l, struct leader_queue *q, struct waiter *w,
                         uint32_t share)
{
    waiter_leave(w);
    wheel_disarm(&l->timeouts, &w->timeout);
    leader_reserve(l, q, w, share);
    share = leader_reserve_more(l, w, share);
    if (w == l->newcomer) {
        l->newcomer = NULL;
    }
    l->callbacks->offer(l->ctx, w, share);
}

void leader_note_change(struct leader_queue *q)
{
    if (q->pass_left > 0) {
        q->changed = true;
    } else {
        q->line.version++;
    }
}

/* True: the queue has changed during the pass, so another one is due. */
static bool leader_end_pass(struct leader_queue *q)
{
    const bool changed = q->changed;

    q->pass_left = 0;
    q->changed = false;
    q->line.version += changed;
    return changed;
}

/* Who is offered messages next, and how many; NULL: nobody, for now. */
static struct waiter *leader_next(struct leader *l, struct leader_queue *q,
                                  uint32_t *share)
{
    uint64_t free_count;

    if (q->line.count == 0 || q->ready <= q->claimed || leader_awaits_acks(l, q)) {
        return NULL;
    }
    free_count = leader_free(l, q);
    if (free_count == 0) {
        /* Wake when the rate limit allows one delivery beyond those that are reserved for receives
         * in flight. That never happens if they exceed the burst size. The waiters are then served
         * when leader_claimed releases a reservation. */
        wheel_arm(&l->rate_wakes, &q->rate_wake,
                  bucket_allows_ms(q->bucket, q->rate, q->claimed + 1));
        leader_set_timer(l);
        return NULL;
    }
    return q->single ? leader_next_single(q, free_count, share)
                     : waiter_next(&q->line, free_count, share);
}

/* The offer to a newcomer is part of its request, which has had its turn. */
static void leader_offer_all(struct leader *l, struct leader_queue *q)
{
    for (;;) {
        uint32_t share;
        struct waiter *w = leader_next(l, q, &share);
        size_t step_bytes;

        if (w == NULL || leader_awaits_step(l, q, w)) {
            if (leader_end_pass(q)) {
                continue;
            }
            return;
        }
        if (w != l->newcomer) {
            (void)turn_switch(l->turn, TURN_WAKEUPS); /* leader_serve switches back */
            if (!turn_take(l->turn, TURN_WAKEUPS, &q->turn)) {
                q->pass_left = q->pass_left > 0 ? q->pass_left : q->line.count;
                return;
            }
        }
        step_bytes = w->filters ? TURN_COSTLY : 0;
        leader_offer(l, q, w, share);
        turn_count(l->turn, step_bytes);
        if (q->pass_left > 0 && --q->pass_left == 0) {
            (void)leader_end_pass(q);
        }
    }
}

void leader_serve(struct leader *l, struct leader_queue *q)
{
    const enum turn_lane previous = l->turn->current;

    if (turn_waits(&q->turn)) {
        return;
    }
    while ((q->deleted || q->frozen) && q->line.count + q->aside.count > 0) {
        (void)turn_switch(l->turn, TURN_WAKEUPS);
        if (!turn_take(l->turn, TURN_WAKEUPS, &q->turn)) {
            break;
        }
        (void)leader_dismiss(l, q, q->deleted ? HF_E_QUEUE_NOT_FOUND : HF_E_FROZEN);
        turn_count(l->turn, 0);
    }
    leader_offer_all(l, q);
    (void)turn_switch(l->turn, previous);
}

void leader_expect(struct leader *l, uint32_t queue, uint32_t count)
{
    struct leader_queue *q = leader_find(l, queue);

    while (q != NULL && count > 0 && q->line.count > 0) {
        uint32_t share;
        struct waiter *w = waiter_next(&q->line, count, &share);

        /* The oldest waiter keeps its turn: if it may refuse these messages, all wait. */
        if (w == NULL || w != q->line.first->waiter || w->filters ||
            leader_awaits_step(l, q, w)) {
            return;
        }
        count -= share;
        leader_offer(l, q, w, share);
    }
}

/* Is anything ready in its queues that it has not looked at? Then another waiter has
 * reserved it. */
static bool leader_may_find(const struct leader *l, const struct waiter *w)
{
    for (uint32_t i = 0; i < w->place_count; i++) {
        const struct waiter_place *place = &w->places[i];
        const struct leader_queue *q;

        if (place->line == &l->last_look ||
            (place->seen_version == place->line->version &&
             !OWNER(place->line, struct leader_queue, line)->changed)) {
            continue;
        }
        q = OWNER(place->line, struct leader_queue, line);
        if (leader_ready(l, q) > 0 && !q->awaits_step &&
            (!q->single || leader_admits(q, w))) {
            return true;
        }
    }
    return false;
}

/* It has left all lines for good, or for a while: of a queue that serves one consumer at a
 * time the next may take over. */
static void leader_left(struct leader *l, const struct waiter *w)
{
    bool look = false;

    for (uint32_t i = 0; i < w->want_count; i++) {
        struct leader_queue *q = leader_find(l, w->wants[i].queue);

        if (q != NULL && q->single) {
            leader_look_later(l, q);
            look = true;
        }
    }
    if (look) {
        leader_set_timer(l);
    }
}

/* Its time is over. True: it stays, for a last look. */
bool leader_time_over(struct leader *l, struct waiter *w)
{
    if (leader_may_find(l, w)) {
        waiter_join(w, &l->last_look, &l->tickets);
        return true;
    }
    waiter_leave(w);
    leader_left(l, w);
    l->callbacks->timeout(l->ctx, w);
    return false;
}

void leader_end_last_looks(struct leader *l)
{
    struct waiter_place *place = l->last_look.first;

    while (place != NULL) {
        struct waiter_place *next = place->next;

        (void)leader_time_over(l, place->waiter);
        place = next;
    }
}

bool leader_dismiss(struct leader *l, struct leader_queue *q, int status)
{
    const struct waiter_place *place =
        q->line.first != NULL ? q->line.first : q->aside.first;
    struct waiter *w;

    if (place == NULL) {
        return false;
    }
    w = place->waiter;
    waiter_leave(w);
    wheel_disarm(&l->timeouts, &w->timeout);
    l->callbacks->gone(l->ctx, w, status);
    return true;
}

/* Join the lines of all its queues; one that returns only those that are still there.
 */
static int leader_join(struct leader *l, struct waiter *w, bool returning)
{
    int refusal = HF_E_QUEUE_NOT_FOUND;

    for (uint32_t i = 0; i < w->want_count; i++) {
        struct waiter_want *want = &w->wants[i];
        struct leader_queue *q = leader_find(l, want->queue);

        if (q == NULL && !returning) {
            q = leader_get(l, want->queue);
            if (q == NULL) {
                waiter_leave(w);
                return HF_E_MEMORY_LOW;
            }
        }
        if (q == NULL || q->deleted) {
            continue;
        }
        if (q->frozen) {
            refusal = HF_E_FROZEN;
            continue;
        }
        waiter_join(w, &q->line, &l->tickets);
        if (returning) {
            waiter_saw_nothing(w, &q->line, want->version);
        }
    }
    return w->place_count > 0 ? HF_OK : refusal;
}

int leader_wait(struct leader *l, struct waiter *w, int64_t deadline_ms, bool *parked)
{
    uint32_t queues[LIMIT_RECEIVE_QUEUES];
    uint32_t count = w->want_count;
    int rc;

    CHECK(l->log != NULL);
    CHECK(count > 0);
    CHECK(w->max > 0);
    rc = leader_join(l, w, false);
    if (rc != HF_OK) {
        return rc;
    }
    w->timeout.deadline_ms = deadline_ms;
    for (uint32_t i = 0; i < count; i++) {
        queues[i] = w->wants[i].queue;
    }
    /* An offer that fails is answered at once: then w is gone, so it must not be looked
     * at. */
    l->newcomer = w;
    for (uint32_t i = 0; i < count && l->newcomer == w; i++) {
        struct leader_queue *q = leader_find(l, queues[i]);

        if (q != NULL) {
            leader_serve(l, q);
        }
    }
    *parked = l->newcomer == w;
    l->newcomer = NULL;
    if (*parked && deadline_ms == 0) {
        *parked = leader_time_over(l, w);
    } else if (*parked) {
        wheel_arm(&l->timeouts, &w->timeout, deadline_ms);
        leader_set_timer(l);
    }
    return HF_OK;
}

int leader_stand_aside(struct leader *l, struct waiter *w)
{
    CHECK(l->log != NULL);
    CHECK(!waiter_parked(w));
    for (uint32_t i = 0; i < w->want_count; i++) {
        struct leader_queue *q = leader_get(l, w->wants[i].queue);

        if (q == NULL || q->deleted || q->frozen) {
            waiter_leave(w);
            return q == NULL    ? HF_E_MEMORY_LOW
                   : q->deleted ? HF_E_QUEUE_NOT_FOUND
                                : HF_E_FROZEN;
        }
        waiter_join(w, &q->aside, &l->tickets);
    }
    return HF_OK;
}

void leader_claimed(struct leader *l, struct waiter *w)
{
    for (uint32_t i = 0; i < w->want_count; i++) {
        struct waiter_want *want = &w->wants[i];
        struct leader_queue *q;

        if (want->reserved == 0) {
            continue;
        }
        q = w->term == l->generation ? leader_find(l, want->queue) : NULL;
        if (q != NULL) {
            CHECK(q->claimed >= want->reserved);
            q->claimed -= want->reserved;
            leader_look_later(l, q);
        }
        want->reserved = 0;
    }
}

void leader_unclaimed(struct leader *l, struct waiter *w)
{
    leader_claimed(l, w);
    leader_set_timer(l);
}

void leader_return(struct leader *l, struct waiter *w, bool applied)
{
    int status = HF_E_NOT_LEADER;
    bool over = false;

    if (l->log != NULL) {
        over = w->timeout.deadline_ms <= raftlog_now_ms(l->log);
        if (over && !applied) {
            l->callbacks->timeout(l->ctx, w);
            return;
        }
        status = leader_join(l, w, true);
    }
    if (status != HF_OK) {
        l->callbacks->gone(l->ctx, w, status);
        return;
    }
    for (uint32_t i = 0; i < w->place_count; i++) {
        leader_look_later(l, OWNER(w->places[i].line, struct leader_queue, line));
    }
    if (over) {
        waiter_join(w, &l->last_look, &l->tickets);
    } else {
        wheel_arm(&l->timeouts, &w->timeout, w->timeout.deadline_ms);
    }
    leader_set_timer(l);
}

void leader_forget(struct leader *l, struct waiter *w)
{
    waiter_leave(w);
    wheel_disarm(&l->timeouts, &w->timeout);
    leader_left(l, w);
}
