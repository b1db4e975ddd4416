/* leader.c: see leader.h.
 *
 * FIRE. The wheel says which queues have something due; the state machine decides what.
 * A queue with a million messages due in one millisecond is fired again and again, and
 * between two of its FIREs the commands of clients go in. These wait while a FIRE is
 * applied, on each node; so it moves the more messages, the longer ago the one before
 * was: few where rounds are short, many where the disks or the network are what takes
 * long. The queue that stood first in a FIRE stands last in the next, so that one full
 * queue cannot keep the others from being fired.
 *
 * LAST LOOK. A claim on its way reserves as many messages as it could take, and may take
 * fewer: one run of a group, what passes its filter, 1 MiB. So a waiter without time left
 * is not told yet that there is nothing when all ready messages are reserved. It stays in
 * its lines, and in one more (last_look), until it is served or nothing is ready that it
 * has not looked at. That is soon: it stands before all who come later.
 *
 * SINGLE_ACTIVE_CONSUMER. The state machine gives nothing of such a queue to others while its
 * active consumer has a lease; between its leases it is offered what comes as long as it is
 * here: in line, or aside. Else the next in line may take over. One claim at a time: it
 * decides who is active.
 *
 * SWEEPS. Nobody waits for the messages of a deleted queue to go. While other queues are in
 * use, and the disk has room, it is fired only every LEADER_SWEEP_MS.
 *
 * Running out of memory for a queue's record would lose its deadline; then the whole
 * table is loaded again a little later (LEADER_RETRY_MS), until it is complete. */
#include "broker/leader.h"
#include "proto/check.h"
#include "proto/planted.h"

#include <stdlib.h>

#define LEADER_FIRES        4u
#define LEADER_RETRY_MS     100
#define LEADER_BUSY_MS      10 /* the log takes nothing at the moment: fire again after */
#define LEADER_FIRE_PER_MS  50  /* messages of a full FIRE, for a round of 1 ms */
#define LEADER_FIRE_MIN     256 /* but this many at least, and LIMIT_FIRE at most */
#define LEADER_SWEEP_MS     5
#define LEADER_IDLE_MS      100 /* no queue was used for so long: sweeps do not pause */
#define LEADER_TOUCHED      64u
#define LEADER_GRACE_MIN_MS 50 /* a shorter outage cost nobody a renewal */
#define LEADER_TABLE_FIRST  256u
#define LEADER_STEP_MS      1000 /* by more than this cluster time steps, or not at all */

struct leader_queue {
    uint32_t number;
    bool deleted;
    bool firing;  /* in a FIRE that is not applied yet */
    bool pending; /* in the list of queues to look at after the next apply */
    bool single;  /* single, held and active: see machine_queue */
    bool held;
    bool kept; /* the active consumer is here: in line, or aside */
    uint64_t active;
    uint64_t ready;
    uint64_t claimed;
    int64_t next_due_ms;
    int64_t fired_ms; /* when it was put into a FIRE last */
    int64_t released_ms; /* the stamp of its last FIRE that was applied */
    struct waiter_line line;
    struct waiter_line aside; /* they want nothing now */
    struct wheel_item due;
    struct leader_queue *hash_next;
    struct leader_queue *pending_next;
};

struct leader_fire {
    struct leader *leader;
    uint64_t generation;
    bool in_flight;
    uint32_t limit; /* of the messages it moves */
    uint32_t count;
    uint32_t records;
    uint32_t queues[LIMIT_FIRE];
    int64_t due_ms[LIMIT_FIRE];
};

struct leader {
    uv_timer_t timer;
    struct raftlog *log; /* NULL between terms */
    struct metrics *metrics;
    const struct leader_callbacks *callbacks;
    void *ctx;
    struct random random;
    uint64_t generation; /* of terms: what an older one proposed is ignored */
    uint64_t tickets;
    struct leader_queue **table;
    size_t table_size; /* a power of two */
    size_t queue_count;
    struct leader_queue *pending;
    struct waiter_line last_look; /* their time is over: see the top */
    bool incomplete;               /* a record could not be made */
    const struct waiter *newcomer; /* whom leader_wait is about; NULL once it has been
                                      offered something */
    int64_t timer_ms;      /* cluster time for which the timer is set */
    int64_t timer_wake_ms; /* when it runs, by the monotonic clock */
    int64_t wake_ms;       /* cluster time at which paused answers may leave */
    int64_t used_ms;       /* when a queue that is not deleted was touched last */
    struct wheel due;
    struct wheel timeouts;
    struct leader_fire fires[LEADER_FIRES];
};

static void leader_on_timer(uv_timer_t *timer);

#define OWNER(item, type, member)                                                      \
    ((type *)(void *)((char *)(item)-offsetof(type, member)))

int leader_open(uv_loop_t *loop, struct metrics *metrics,
                const struct leader_callbacks *callbacks, void *ctx,
                struct leader **out)
{
    struct leader *l = calloc(1, sizeof *l);

    if (l == NULL) {
        return HF_E_MEMORY_LOW;
    }
    l->table = calloc(LEADER_TABLE_FIRST, sizeof *l->table);
    if (l->table == NULL) {
        free(l);
        return HF_E_MEMORY_LOW;
    }
    if (random_init(&l->random) != HF_OK) {
        free(l->table);
        free(l);
        return HF_E_IO;
    }
    l->table_size = LEADER_TABLE_FIRST;
    l->metrics = metrics;
    l->callbacks = callbacks;
    l->ctx = ctx;
    l->timer_ms = INT64_MAX;
    wheel_init(&l->due, 0);
    wheel_init(&l->timeouts, 0);
    for (uint32_t i = 0; i < LEADER_FIRES; i++) {
        l->fires[i].leader = l;
    }
    CHECK(uv_timer_init(loop, &l->timer) == 0);
    *out = l;
    return HF_OK;
}

/* ---- the table of queues ---- */

static struct leader_queue **leader_bucket(const struct leader *l, uint32_t number)
{
    return &l->table[(number * 2654435761u) & (l->table_size - 1)];
}

static struct leader_queue *leader_find(const struct leader *l, uint32_t number)
{
    struct leader_queue *q = *leader_bucket(l, number);

    while (q != NULL && q->number != number) {
        q = q->hash_next;
    }
    return q;
}

/* Twice the buckets. Without memory the chains just get longer. */
static void leader_grow(struct leader *l)
{
    struct leader_queue **old = l->table;
    size_t old_size = l->table_size;
    struct leader_queue **table = calloc(old_size * 2, sizeof *table);

    if (table == NULL) {
        return;
    }
    l->table = table;
    l->table_size = old_size * 2;
    for (size_t i = 0; i < old_size; i++) {
        while (old[i] != NULL) {
            struct leader_queue *q = old[i];
            struct leader_queue **bucket = leader_bucket(l, q->number);

            old[i] = q->hash_next;
            q->hash_next = *bucket;
            *bucket = q;
        }
    }
    free(old);
}

static struct leader_queue *leader_get(struct leader *l, uint32_t number)
{
    struct leader_queue *q = leader_find(l, number);
    struct leader_queue **bucket;

    if (q != NULL) {
        return q;
    }
    q = calloc(1, sizeof *q);
    if (q == NULL) {
        return NULL;
    }
    if (l->queue_count >= l->table_size) {
        leader_grow(l);
    }
    q->number = number;
    q->next_due_ms = INT64_MAX;
    bucket = leader_bucket(l, number);
    q->hash_next = *bucket;
    *bucket = q;
    l->queue_count++;
    return q;
}

static void leader_drop(struct leader *l, struct leader_queue *q)
{
    struct leader_queue **at = leader_bucket(l, q->number);

    while (*at != q) {
        at = &(*at)->hash_next;
    }
    *at = q->hash_next;
    l->queue_count--;
    wheel_disarm(&l->due, &q->due);
    free(q);
}

static void leader_look_later(struct leader *l, struct leader_queue *q)
{
    if (!q->pending) {
        q->pending = true;
        q->pending_next = l->pending;
        l->pending = q;
    }
}

/* ---- the timer ---- */

static struct leader_fire *leader_idle_fire(struct leader *l)
{
    for (uint32_t i = 0; i < LEADER_FIRES; i++) {
        if (!l->fires[i].in_flight) {
            return &l->fires[i];
        }
    }
    return NULL;
}

/* Let it run when the first item of either wheel is due. Never with 0 from its own
 * callback: libuv 1.44 would run it again in the same turn. */
static void leader_set_timer(struct leader *l)
{
    int64_t next_ms = wheel_next_ms(&l->timeouts);
    int64_t now_ms;
    int64_t delay_ms;
    int64_t wake_ms;

    if (l->log == NULL) {
        return;
    }
    /* While all FIREs are in flight, their end goes on with what is due. */
    if (leader_idle_fire(l) != NULL && wheel_next_ms(&l->due) < next_ms) {
        next_ms = wheel_next_ms(&l->due);
    }
    now_ms = raftlog_now_ms(l->log);
    if (l->incomplete && now_ms + LEADER_RETRY_MS < next_ms) {
        next_ms = now_ms + LEADER_RETRY_MS;
    }
    if (l->pending != NULL && now_ms + LEADER_BUSY_MS < next_ms) {
        next_ms = now_ms + LEADER_BUSY_MS;
    }
    if (l->wake_ms != 0 && l->wake_ms < next_ms) {
        next_ms = l->wake_ms;
    }
    /* Cluster time that is drawn towards the wall clocks runs a little faster than timers:
     * wake early enough, and look again. */
    delay_ms = next_ms > now_ms ? next_ms - now_ms : 1;
    delay_ms -= delay_ms / 100;
    wake_ms = raftlog_clock_ms(l->log) + delay_ms;
    if (next_ms == l->timer_ms &&
        (next_ms == INT64_MAX || l->timer_wake_ms - wake_ms <= LEADER_STEP_MS)) {
        return;
    }
    l->timer_ms = next_ms;
    l->timer_wake_ms = wake_ms;
    if (next_ms == INT64_MAX) {
        uv_timer_stop(&l->timer);
        return;
    }
    CHECK(uv_timer_start(&l->timer, leader_on_timer, (uint64_t)delay_ms, 0) == 0);
}

static void leader_arm(struct leader *l, struct leader_queue *q)
{
    int64_t due_ms = q->next_due_ms;

    if (q->deleted && due_ms < q->fired_ms + LEADER_SWEEP_MS &&
        q->fired_ms - l->used_ms < LEADER_IDLE_MS && !raftlog_disk_low(l->log)) {
        due_ms = q->fired_ms + LEADER_SWEEP_MS;
    }
    if (!q->firing) {
        wheel_arm(&l->due, &q->due, due_ms);
    }
}

/* ---- serving lines ---- */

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
    bool contested = false;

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
        free_count = q->ready > q->claimed ? q->ready - q->claimed : 0;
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

static bool leader_has_active(const struct leader_queue *q, const struct waiter_line *line)
{
    const struct waiter_place *place = line->first;

    while (place != NULL && !leader_is_active(q, place->waiter)) {
        place = place->next;
    }
    return place != NULL;
}

/* Whose turn it is in a queue that serves one consumer at a time; NULL: nobody's now. */
static struct waiter *leader_next_single(struct leader_queue *q, uint32_t *share)
{
    const struct waiter_place *place = q->line.first;

    if (q->claimed > 0) {
        return NULL;
    }
    q->kept = leader_has_active(q, &q->line) || leader_has_active(q, &q->aside);
    while (place != NULL && (place->seen_version == q->line.version ||
                             ((q->held || q->kept) && !leader_is_active(q, place->waiter)))) {
        place = place->next;
    }
    if (place == NULL) {
        return NULL;
    }
    *share = q->ready < place->waiter->max ? (uint32_t)q->ready : place->waiter->max;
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

static void leader_serve(struct leader *l, struct leader_queue *q)
{
    while (q->line.count > 0 && q->ready > q->claimed) {
        uint32_t share;
        struct waiter *w = q->single ? leader_next_single(q, &share)
                                     : waiter_next(&q->line, q->ready - q->claimed, &share);

        if (w == NULL) {
            return;
        }
        leader_offer(l, q, w, share);
    }
}

void leader_expect(struct leader *l, uint32_t queue, uint32_t count)
{
    struct leader_queue *q = leader_find(l, queue);

    while (q != NULL && count > 0 && q->line.count > 0) {
        uint32_t share;
        struct waiter *w = waiter_next(&q->line, count, &share);

        /* The oldest waiter keeps its turn: if it may refuse these messages, all wait. */
        if (w == NULL || w != q->line.first->waiter || w->filters) {
            return;
        }
        count -= share;
        leader_offer(l, q, w, share);
    }
}

int64_t leader_just_fired(struct leader *l, const struct waiter *w)
{
    for (uint32_t i = 0; i < w->want_count; i++) {
        struct leader_queue *q = leader_find(l, w->wants[i].queue);

        if (q == NULL || q->released_ms == 0) {
            continue;
        }
        if (q->released_ms == raftlog_now_ms(l->log)) {
            l->wake_ms = q->released_ms + 1;
            leader_set_timer(l);
            return q->released_ms;
        }
        q->released_ms = 0;
    }
    return 0;
}

/* Is anything ready in its queues that it has not looked at? Then another waiter has
 * reserved it. */
static bool leader_may_find(const struct leader *l, const struct waiter *w)
{
    for (uint32_t i = 0; i < w->place_count; i++) {
        const struct waiter_place *place = &w->places[i];
        const struct leader_queue *q;

        if (place->line == &l->last_look || place->seen_version == place->line->version) {
            continue;
        }
        q = OWNER(place->line, struct leader_queue, line);
        if (q->ready > 0 &&
            (!q->single || !(q->held || q->kept) || leader_is_active(q, w))) {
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
static bool leader_time_over(struct leader *l, struct waiter *w)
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

static void leader_end_last_looks(struct leader *l)
{
    struct waiter_place *place = l->last_look.first;

    while (place != NULL) {
        struct waiter_place *next = place->next;

        (void)leader_time_over(l, place->waiter);
        place = next;
    }
}

static void leader_dismiss_line(struct leader *l, struct waiter_line *line, int status)
{
    while (line->first != NULL) {
        struct waiter *w = line->first->waiter;

        waiter_leave(w);
        wheel_disarm(&l->timeouts, &w->timeout);
        l->callbacks->gone(l->ctx, w, status);
    }
}

static void leader_dismiss(struct leader *l, struct leader_queue *q, int status)
{
    leader_dismiss_line(l, &q->line, status);
    leader_dismiss_line(l, &q->aside, status);
}

/* Join the lines of all its queues; one that returns only those that are still there.
 */
static int leader_join(struct leader *l, struct waiter *w, bool returning)
{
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
        waiter_join(w, &q->line, &l->tickets);
        if (returning) {
            waiter_saw_nothing(w, &q->line, want->version);
        }
    }
    return w->place_count > 0 ? HF_OK : HF_E_QUEUE_NOT_FOUND;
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

        if (q == NULL || q->deleted) {
            waiter_leave(w);
            return q == NULL ? HF_E_MEMORY_LOW : HF_E_QUEUE_NOT_FOUND;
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

/* ---- firing ---- */

static void leader_fire_done(void *ctx, int status, const struct op_reply *reply)
{
    struct leader_fire *fire = ctx;
    struct leader *l = fire->leader;
    int64_t now_ms;

    fire->in_flight = false;
    if (fire->generation != l->generation || l->log == NULL) {
        return;
    }
    now_ms = raftlog_now_ms(l->log);
    if (status == HF_OK) {
        l->metrics->fires++;
    }
    for (uint32_t i = 0; i < fire->count; i++) {
        struct leader_queue *q = leader_find(l, fire->queues[i]);
        int64_t late_ms = now_ms - fire->due_ms[i];

        if (q == NULL) {
            continue;
        }
        q->firing = false;
        if (status == HF_OK) {
            q->released_ms = reply->stamp.cluster_ms;
            histogram_add(&l->metrics->lateness,
                          late_ms > 0 ? (uint64_t)late_ms * 1000 : 0);
            /* The list is last in, first out: the first of the FIRE is armed last. */
            leader_look_later(l, q);
        } else {
            wheel_arm(&l->due, &q->due, now_ms + LEADER_BUSY_MS);
        }
    }
    leader_set_timer(l);
}

static int leader_propose_fire(struct leader *l, struct leader_fire *fire)
{
    uint8_t body[COMMAND_FIRE_BYTES(LIMIT_FIRE)];
    struct command command = {.type = COMMAND_FIRE, .random = random_next(&l->random)};
    int rc;

    command.actor = slice_of("", 0);
    command.body = slice_of(body, command_pack_fire(fire->limit, fire->queues,
                                                    fire->count, body, sizeof body));
    command.records = fire->records;
    fire->generation = l->generation;
    fire->in_flight = true;
    rc = raftlog_propose(l->log, &command, leader_fire_done, fire);
    if (rc != HF_OK) {
        fire->in_flight = false;
    }
    return rc;
}

static uint32_t leader_fire_limit(int64_t since_ms)
{
    int64_t limit = since_ms * LEADER_FIRE_PER_MS;

    limit = limit > LEADER_FIRE_MIN ? limit : LEADER_FIRE_MIN;
    return limit < LIMIT_FIRE ? (uint32_t)limit : LIMIT_FIRE;
}

static void leader_fire_due(struct leader *l, int64_t now_ms)
{
    struct leader_fire *fire;

    while ((fire = leader_idle_fire(l)) != NULL) {
        struct wheel_item *item;

        fire->limit = LIMIT_FIRE;
        fire->count = fire->records = 0;
        while (fire->count < fire->limit &&
               (item = wheel_pop(&l->due, now_ms)) != NULL) {
            struct leader_queue *q = OWNER(item, struct leader_queue, due);

            if (fire->count == 0) {
                fire->limit = leader_fire_limit(now_ms - q->fired_ms);
            }
            /* What was due at its last FIRE and still is has more than that took. */
            fire->records =
                q->next_due_ms <= q->fired_ms ? fire->limit : fire->records + 1;
            q->firing = true;
            q->fired_ms = now_ms;
            fire->due_ms[fire->count] = q->next_due_ms;
            fire->queues[fire->count++] = q->number;
        }
        if (fire->count == 0) {
            return;
        }
        if (leader_propose_fire(l, fire) != HF_OK) {
            /* The log is full, or the term is ending: once more in a moment. */
            for (uint32_t i = 0; i < fire->count; i++) {
                struct leader_queue *q = leader_find(l, fire->queues[i]);

                CHECK(q != NULL);
                q->firing = false;
                wheel_arm(&l->due, &q->due, now_ms + LEADER_BUSY_MS);
            }
            return;
        }
    }
}

/* ---- following the state machine ---- */

/* Take over what the machine says of a queue. Not touched: somebody asks for its
 * messages, and has to find its record when a claim brings nothing. */
static void leader_update(struct leader *l, const struct machine_queue *seen,
                          bool touched)
{
    struct leader_queue *q = leader_find(l, seen->number);

    if (q == NULL) {
        if (touched && seen->ready == 0 && seen->next_due_ms == INT64_MAX) {
            return;
        }
        q = leader_get(l, seen->number);
        if (q == NULL) {
            l->incomplete = true;
            return;
        }
    }
    if (seen->ready > 0 && (touched || seen->ready != q->ready)) {
        q->line.version++;
    }
    q->ready = q->deleted || seen->deleted ? 0 : seen->ready;
    q->next_due_ms = seen->next_due_ms;
    q->single = seen->single;
    q->held = seen->held;
    q->active = seen->active;
    q->deleted = q->deleted || seen->deleted; /* numbers are never used again */
    if (q->deleted) {
        leader_dismiss(l, q, HF_E_QUEUE_NOT_FOUND);
    }
    leader_look_later(l, q);
}

static void leader_update_each(void *ctx, const struct machine_queue *seen)
{
    leader_update(ctx, seen, true);
}

void leader_see(struct leader *l, const struct machine_queue *seen)
{
    leader_update(l, seen, false);
}

static void leader_load(struct leader *l)
{
    l->incomplete = false;
    machine_each_queue(raftlog_machine(l->log), leader_update_each, l);
}

/* Arm and serve what was touched. A deleted queue that has no deadline left is swept:
 * forget it. */
static void leader_look(struct leader *l)
{
    struct leader_queue *list = l->pending;

    l->pending = NULL;
    while (list != NULL) {
        struct leader_queue *q = list;

        list = q->pending_next;
        q->pending = false;
        if (q->deleted && q->next_due_ms == INT64_MAX && !q->firing &&
            q->claimed == 0) {
            leader_drop(l, q);
            continue;
        }
        leader_arm(l, q);
        leader_serve(l, q);
    }
    leader_end_last_looks(l);
}

static void leader_follow(struct leader *l)
{
    struct machine_queue touched[LEADER_TOUCHED];
    bool used = false;
    size_t count;

    do {
        count = machine_take_touched(raftlog_machine(l->log), touched, LEADER_TOUCHED);
        for (size_t i = 0; i < count; i++) {
            leader_update(l, &touched[i], true);
            used = used || !touched[i].deleted;
        }
    } while (count == LEADER_TOUCHED);
    if (used) {
        l->used_ms = raftlog_now_ms(l->log);
    }
    leader_look(l);
}

void leader_applied(struct leader *l)
{
    if (l->log == NULL) {
        return;
    }
    leader_follow(l);
    leader_fire_due(l, raftlog_now_ms(l->log));
    leader_set_timer(l);
}

static void leader_on_timer(uv_timer_t *timer)
{
    struct leader *l = OWNER(timer, struct leader, timer);
    struct wheel_item *item;
    int64_t now_ms;

    l->timer_ms = INT64_MAX;
    if (l->log == NULL) {
        return;
    }
    if (l->incomplete) {
        leader_load(l);
    }
    leader_follow(l);
    now_ms = raftlog_now_ms(l->log);
    l->wake_ms = l->wake_ms > now_ms ? l->wake_ms : 0;
    while ((item = wheel_pop(&l->timeouts, now_ms)) != NULL) {
        (void)leader_time_over(l, OWNER(item, struct waiter, timeout));
    }
    leader_fire_due(l, now_ms);
    leader_set_timer(l);
}

/* ---- terms ---- */

static void leader_grace_done(void *ctx, int status, const struct op_reply *reply)
{
    (void)ctx;
    (void)status; /* lost leadership: the next leader logs its own */
    (void)reply;
}

/* Holders of leases could not renew them during the outage. */
static void leader_propose_grace(struct leader *l, int64_t outage_ms)
{
    int64_t grace_ms = outage_ms < LIMIT_GRACE_MS ? outage_ms : LIMIT_GRACE_MS;
    uint8_t body[8];
    struct command command = {.type = COMMAND_GRACE, .random = random_next(&l->random)};

    if (grace_ms < LEADER_GRACE_MIN_MS || l->queue_count == 0 ||
        PLANTED(grace_skipped)) {
        return;
    }
    command_pack_grace(raftlog_now_ms(l->log) + grace_ms, body);
    command.actor = slice_of("", 0);
    command.body = slice_of(body, sizeof body);
    /* The first command of the term: the queue in front of the log is empty, so only
     * memory can lack. */
    (void)raftlog_propose(l->log, &command, leader_grace_done, l);
}

void leader_begin(struct leader *l, struct raftlog *log, int64_t outage_ms)
{
    int64_t now_ms = raftlog_now_ms(log);

    CHECK(l->log == NULL);
    l->log = log;
    l->generation++;
    l->timer_ms = INT64_MAX;
    wheel_init(&l->due, now_ms);
    wheel_init(&l->timeouts, now_ms);
    if (!PLANTED(wheel_not_loaded)) {
        leader_load(l);
    }
    leader_propose_grace(l, outage_ms);
    leader_applied(l);
}

void leader_end(struct leader *l)
{
    struct leader_queue *q;

    if (l->log == NULL) {
        return;
    }
    l->log = NULL;
    l->generation++;
    uv_timer_stop(&l->timer);
    for (size_t i = 0; i < l->table_size; i++) {
        for (q = l->table[i]; q != NULL; q = q->hash_next) {
            leader_dismiss(l, q, HF_E_NOT_LEADER);
        }
    }
    CHECK(l->last_look.count == 0);
    for (size_t i = 0; i < l->table_size; i++) {
        while ((q = l->table[i]) != NULL) {
            leader_drop(l, q);
        }
    }
    l->pending = NULL;
    l->incomplete = false;
}

bool leader_active(const struct leader *l)
{
    return l->log != NULL;
}

static void leader_on_closed(uv_handle_t *handle)
{
    struct leader *l = OWNER(handle, struct leader, timer);

    free(l->table);
    free(l);
}

void leader_close(struct leader *l)
{
    if (l == NULL) {
        return;
    }
    leader_end(l);
    uv_close((uv_handle_t *)&l->timer, leader_on_closed);
}

/* ---- metrics ---- */

size_t leader_waiters(const struct leader *l)
{
    return wheel_count(&l->timeouts);
}

size_t leader_armed(const struct leader *l)
{
    return wheel_count(&l->due) + wheel_count(&l->timeouts);
}

int64_t leader_overdue_ms(const struct leader *l)
{
    int64_t next_ms = wheel_next_ms(&l->due);
    int64_t now_ms;

    if (l->log == NULL) {
        return 0;
    }
    for (uint32_t f = 0; f < LEADER_FIRES; f++) {
        const struct leader_fire *fire = &l->fires[f];
        bool now = fire->in_flight && fire->generation == l->generation;

        /* Not in the wheel: a queue with much that is due is nearly always here. */
        for (uint32_t i = 0; now && i < fire->count; i++) {
            next_ms = fire->due_ms[i] < next_ms ? fire->due_ms[i] : next_ms;
        }
    }
    now_ms = raftlog_now_ms(l->log);
    return now_ms > next_ms ? now_ms - next_ms : 0;
}
