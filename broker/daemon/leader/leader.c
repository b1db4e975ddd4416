/* leader.c: see leader.h. Here are the term, its table of queues and its timer.
 *
 * SWEEPS. Nobody waits for the messages of a deleted queue to go, or of a purged one that is
 * still empty. While other queues are in use, and the disk has room, it is fired only every
 * LEADER_SWEEP_MS, and in quarter steps.
 *
 * Running out of memory for a queue's record would lose its deadline; then the whole
 * table is loaded again a little later (LEADER_RETRY_MS), until it is complete. */
#include "broker/daemon/leader/leader_inside.h"
#include "proto/check.h"
#include "proto/planted.h"

#include <stdlib.h>

#define LEADER_RETRY_MS     100
#define LEADER_SWEEP_MS     5
#define LEADER_TOUCHED      64u
#define LEADER_GRACE_MIN_MS 50 /* a shorter outage cost nobody a renewal */
#define LEADER_TABLE_FIRST  256u
#define LEADER_STEP_MS      1000 /* by more than this cluster time steps, or not at all */

static void leader_on_timer(uv_timer_t *timer);
static void leader_on_queue_turn(struct turn_waiter *w);
static void leader_on_timeouts_turn(struct turn_waiter *w);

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
    wheel_init(&l->looks, 0);
    wheel_init(&l->rate_wakes, 0);
    for (uint32_t i = 0; i < LEADER_FIRES; i++) {
        l->fires[i].leader = l;
    }
    CHECK(uv_timer_init(loop, &l->timer) == 0);
    *out = l;
    return HF_OK;
}

void leader_attach(struct leader *l, struct turn *turn)
{
    l->turn = turn;
    l->timeouts_turn.go_on = leader_on_timeouts_turn;
}

/* ---- the table of queues ---- */

static struct leader_queue **leader_bucket(const struct leader *l, uint32_t number)
{
    return &l->table[(number * 2654435761u) & (l->table_size - 1)];
}

struct leader_queue *leader_find(const struct leader *l, uint32_t number)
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

struct leader_queue *leader_get(struct leader *l, uint32_t number)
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
    q->leader = l;
    q->turn.go_on = leader_on_queue_turn;
    q->number = number;
    q->next_due_ms = q->next_ttl_ms = INT64_MAX;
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
    turn_cancel(l->turn, &q->turn);
    wheel_disarm(&l->due, &q->due);
    wheel_disarm(&l->looks, &q->look);
    wheel_disarm(&l->rate_wakes, &q->rate_wake);
    free(q);
}

void leader_look_later(struct leader *l, struct leader_queue *q)
{
    if (!q->pending) {
        q->pending = true;
        q->pending_next = l->pending;
        l->pending = q;
    }
}

/* ---- the timer ---- */

/* Let it run when the first item of either wheel is due. Never with 0 from its own
 * callback: libuv 1.44 would run it again in the same turn. */
void leader_set_timer(struct leader *l)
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
    if (l->looks.count > 0 && wheel_next_ms(&l->looks) < next_ms) {
        next_ms = wheel_next_ms(&l->looks);
    }
    if (l->rate_wakes.count > 0 && wheel_next_ms(&l->rate_wakes) < next_ms) {
        next_ms = wheel_next_ms(&l->rate_wakes);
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

bool leader_paces_sweep(const struct leader *l, const struct leader_queue *q)
{
    return q->only_sweeps && q->fired_ms - l->used_ms < LEADER_IDLE_MS &&
           !raftlog_lacks_space(l->log, SPACE_FOR_SEND);
}

static void leader_arm(struct leader *l, struct leader_queue *q)
{
    int64_t due_ms = q->next_due_ms;

    if (due_ms < q->fired_ms + LEADER_SWEEP_MS && leader_paces_sweep(l, q)) {
        due_ms = q->fired_ms + LEADER_SWEEP_MS;
    }
    if (!q->firing) {
        wheel_arm(&l->due, &q->due, due_ms);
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
        if (touched && seen->ready == 0 && seen->next_due_ms == INT64_MAX &&
            !seen->ends_unused) {
            return;
        }
        q = leader_get(l, seen->number);
        if (q == NULL) {
            l->incomplete = true;
            return;
        }
    }
    if (seen->ready > 0 && (touched || seen->ready != q->ready)) {
        leader_note_change(q);
    }
    q->ready = q->deleted || seen->deleted ? 0 : seen->ready;
    q->next_due_ms = seen->next_due_ms;
    q->next_ttl_ms = seen->next_ttl_ms;
    q->rate = seen->rate;
    q->bucket = seen->bucket;
    q->deadlines = seen->deadlines;
    q->routes = seen->routes;
    q->backfills = seen->backfills;
    q->single = seen->single;
    q->held = seen->held;
    q->stalled = seen->stalled;
    q->active = seen->active;
    leader_update_allowance(q, seen);
    q->asked = q->asked || !touched;
    if (seen->ends_unused && (!wheel_armed(&q->look) || (q->asked && q->has_unused_time))) {
        wheel_arm(&l->looks, &q->look, raftlog_now_ms(l->log));
    }
    q->deleted = q->deleted || seen->deleted; /* numbers are never used again */
    q->only_sweeps = q->deleted || seen->purged;
    q->frozen = seen->frozen;
    if (q->deleted || q->frozen) {
        leader_serve(l, q);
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
    const enum turn_lane previous = turn_switch(l->turn, TURN_WAKEUPS);
    struct leader_queue *list = l->pending;

    l->pending = NULL;
    while (list != NULL) {
        struct leader_queue *q = list;

        list = q->pending_next;
        q->pending = false;
        if (q->deleted && q->next_due_ms == INT64_MAX && !q->firing &&
            q->claimed == 0 && q->line.count + q->aside.count == 0) {
            leader_drop(l, q);
            continue;
        }
        leader_arm(l, q);
        leader_serve(l, q);
    }
    leader_end_last_looks(l);
    (void)turn_switch(l->turn, previous);
}

/* The look that follows ends last looks, and forgets a deleted queue. */
static void leader_on_queue_turn(struct turn_waiter *w)
{
    struct leader_queue *q = TURN_OWNER(w, struct leader_queue, turn);

    leader_serve(q->leader, q);
    if (q->deleted || q->leader->last_look.count > 0) {
        leader_look_later(q->leader, q);
        leader_set_timer(q->leader);
    }
}

static void leader_end_waits(struct leader *l, int64_t now_ms)
{
    enum turn_lane previous;
    struct wheel_item *item;

    if (wheel_next_ms(&l->timeouts) > now_ms) {
        return;
    }
    previous = turn_switch(l->turn, TURN_WAKEUPS);
    while (turn_take(l->turn, TURN_WAKEUPS, &l->timeouts_turn) &&
           (item = wheel_pop(&l->timeouts, now_ms)) != NULL) {
        (void)leader_time_over(l, OWNER(item, struct waiter, timeout));
        turn_count(l->turn, 0);
    }
    (void)turn_switch(l->turn, previous);
}

static void leader_on_timeouts_turn(struct turn_waiter *w)
{
    struct leader *l = TURN_OWNER(w, struct leader, timeouts_turn);

    leader_end_waits(l, raftlog_now_ms(l->log));
    leader_set_timer(l);
}

static void leader_follow(struct leader *l)
{
    struct machine_queue touched[LEADER_TOUCHED];
    bool used = false;
    bool shared = false;
    size_t count;

    do {
        count = machine_take_touched(raftlog_machine(l->log), touched, LEADER_TOUCHED);
        for (size_t i = 0; i < count; i++) {
            const bool sweeps = touched[i].deleted || touched[i].purged;

            leader_update(l, &touched[i], true);
            used = used || !sweeps;
            if (!sweeps && touched[i].number != 0) {
                shared = shared || touched[i].number != l->used_queue;
                l->used_queue = touched[i].number;
            }
        }
    } while (count == LEADER_TOUCHED);
    if (used) {
        l->used_ms = raftlog_now_ms(l->log);
        l->shared_ms = shared ? l->used_ms : l->shared_ms;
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
    leader_free_space(l);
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
    while ((item = wheel_pop(&l->rate_wakes, raftlog_now_ms(l->log))) != NULL) {
        struct leader_queue *q = OWNER(item, struct leader_queue, rate_wake);

        q->awaits_step = false;
        leader_look_later(l, q);
    }
    leader_follow(l);
    now_ms = raftlog_now_ms(l->log);
    l->wake_ms = l->wake_ms > now_ms ? l->wake_ms : 0;
    leader_end_waits(l, now_ms);
    leader_delete_unused(l, now_ms);
    leader_fire_due(l, now_ms);
    leader_set_timer(l);
}

int leader_propose_request(struct leader *l, const struct op_request *request,
                           void (*done)(void *ctx, int status, const struct op_reply *reply),
                           void *ctx)
{
    struct command command = {.type = (uint8_t)request->op,
                              .random = random_next(&l->random),
                              .actor = slice_text(""),
                              .records = command_records(request)};
    struct op_buffer fields = {0};
    int rc = op_encode_fields(request, &fields);

    if (rc == HF_OK) {
        command.body = slice_of(fields.data, fields.len);
        rc = raftlog_propose(l->log, &command, done, ctx);
    }
    op_buffer_done(&fields);
    return rc;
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
    wheel_init(&l->looks, now_ms);
    wheel_init(&l->rate_wakes, now_ms);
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
    turn_cancel(l->turn, &l->timeouts_turn);
    for (size_t i = 0; i < l->table_size; i++) {
        for (q = l->table[i]; q != NULL; q = q->hash_next) {
            while (leader_dismiss(l, q, HF_E_NOT_LEADER)) {
            }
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

uint32_t leader_consumers(const struct leader *l, uint32_t queue)
{
    const struct leader_queue *q = leader_find(l, queue);

    return q != NULL ? q->line.count + q->aside.count : 0;
}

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
