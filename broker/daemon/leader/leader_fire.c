/* leader_fire.c: propose FIRE commands for the queues in which something is due.
 *
 * The wheel says which queues have something due, and the state machine decides what. A queue
 * with a million due messages is fired again and again, and the commands of clients are logged
 * between its FIREs.
 *
 * Clients wait while a FIRE is applied, so its size follows the time since the queue's previous
 * FIRE. It moves few messages where log round trips are short, and many where the disks or the
 * network take most of the time anyway. The first queue of one FIRE is the last of the next, so
 * that one full queue cannot starve the others.
 *
 * If a queue has been overdue for more than a second while other queues are in use, its FIREs are
 * halved. It then takes about a quarter longer, and the other clients wait a third less
 * meanwhile.
 *
 * Busy clients can add more dedup ids, finished jobs and other deadlines in one round trip than a
 * FIRE removes. So a queue that is this far behind gets further FIREs, in proportion to what its
 * clients have added since its last one. They then slow down to a rate that can last. */
#include "broker/daemon/leader/leader_inside.h"
#include "broker/base/log.h"
#include "proto/check.h"

#include <sys/param.h>

/* A FIRE may move this many messages for each millisecond since its queue's previous FIRE. */
#define LEADER_FIRE_PER_MS 50
/* The least limit of a FIRE. The greatest is LIMIT_FIRE. */
#define LEADER_FIRE_MIN 256
#define LEADER_LONG_MS  1000
/* A queue that is behind may handle this many old deadlines for each new one, up to the second
 * number in one round trip. */
#define LEADER_CATCH_UP     2u
#define LEADER_CATCH_UP_MAX (64u * LIMIT_FIRE)

struct leader_fire *leader_idle_fire(struct leader *l)
{
    for (uint32_t i = 0; i < LEADER_FIRES; i++) {
        if (!l->fires[i].in_flight) {
            return &l->fires[i];
        }
    }
    return NULL;
}

static struct leader_queue *leader_fired_queue(const struct leader_fire *fire,
                                               uint32_t i)
{
    return leader_find(fire->leader, fire->queues[i] & ~FIRE_SAVES_SPACE);
}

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
        struct leader_queue *q = leader_fired_queue(fire, i);
        int64_t late_ms = now_ms - fire->due_ms[i];

        if (q == NULL) {
            continue;
        }
        q->firing = false;
        if (status == HF_OK) {
            l->released_ms = q->deleted ? l->released_ms : reply->stamp.cluster_ms;
            histogram_add(&l->metrics->lateness,
                          late_ms > 0 ? (uint64_t)late_ms * 1000 : 0);
            /* That list is last in, first out, so the first queue of this FIRE is armed last. */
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

static void leader_extra_fire_done(void *ctx, int status, const struct op_reply *reply)
{
    struct leader *l = ctx;

    (void)reply;
    l->metrics->fires += status == HF_OK;
}

static int leader_propose_extra_fire(struct leader *l, uint32_t queue, uint32_t limit)
{
    uint8_t body[COMMAND_FIRE_BYTES(1)];
    const struct command command = {
        .type = COMMAND_FIRE,
        .random = random_next(&l->random),
        .actor = slice_of("", 0),
        .body = slice_of(body, command_pack_fire(limit, &queue, 1, body, sizeof body)),
        .records = limit};

    return raftlog_propose(l->log, &command, leader_extra_fire_done, l);
}

/* Follow a FIRE with those that its queue number `i` needs to keep up. The space is not checked
 * between them, so they need room for sends, and neither copy messages nor end leases. */
static void leader_catch_up(struct leader *l, const struct leader_fire *fire,
                            uint32_t i)
{
    struct leader_queue *q = leader_fired_queue(fire, i);

    CHECK(q != NULL);
    const uint64_t added = q->deadlines - MIN(q->fired_deadlines, q->deadlines);
    const uint32_t needed = (uint32_t)MIN(added * LEADER_CATCH_UP, LEADER_CATCH_UP_MAX);
    const uint32_t queue = q->number | FIRE_SAVES_SPACE;

    q->fired_deadlines = q->deadlines;
    if (q->fired_ms - fire->due_ms[i] <= LEADER_LONG_MS || q->routes || q->backfills ||
        raftlog_lacks_space(l->log, SPACE_FOR_SEND)) {
        return;
    }
    for (uint32_t done = fire->limit / fire->count; done < needed; done += LIMIT_FIRE) {
        if (leader_propose_extra_fire(l, queue, MIN(needed - done, LIMIT_FIRE)) !=
            HF_OK) {
            return; /* The log is full, which holds the clients back too. */
        }
    }
}

static uint32_t leader_fire_limit(int64_t since_ms)
{
    int64_t limit = since_ms * LEADER_FIRE_PER_MS;

    limit = limit > LEADER_FIRE_MIN ? limit : LEADER_FIRE_MIN;
    return limit < LIMIT_FIRE ? (uint32_t)limit : LIMIT_FIRE;
}

static void leader_give_way(const struct leader *l, struct leader_fire *fire,
                            int64_t now_ms)
{
    const struct leader_queue *q = leader_fired_queue(fire, 0);

    if (fire->count > 1) {
        return;
    }
    if (leader_paces_sweep(l, q)) {
        fire->limit /= 4;
    } else if (!q->only_sweeps && now_ms - fire->due_ms[0] > LEADER_LONG_MS &&
               now_ms - l->shared_ms < LEADER_IDLE_MS) {
        fire->limit /= 2;
    }
    fire->records = fire->records < fire->limit ? fire->records : fire->limit;
}

static enum fire_scope leader_fire_scope(const struct leader *l,
                                         const struct leader_queue *q)
{
    if (q->routes) {
        return raftlog_lacks_space(l->log, SPACE_FOR_ROUTING) ? FIRE_NOTHING : FIRE_ALL;
    }
    return raftlog_fire_scope(l->log, q->number);
}

static void leader_defer_timers(struct leader *l, struct leader_queue *q,
                                int64_t now_ms)
{
    if (now_ms >= l->timers_warn_ms) {
        l->timers_warn_ms = now_ms + LEADER_WARN_MS;
        log_line(LOG_WARN, q->routes ? "topic" : "queue",
                 "due timers wait because there is no space for their %s: consume "
                 "messages or add space",
                 q->routes        ? "copies"
                 : q->number == 0 ? "recurring or redriven messages"
                                  : "dead letters");
    }
    wheel_arm(&l->due, &q->due, now_ms + LEADER_NO_SPACE_MS);
}

void leader_fire_due(struct leader *l, int64_t now_ms)
{
    struct leader_fire *fire;

    while ((fire = leader_idle_fire(l)) != NULL) {
        struct wheel_item *item;

        fire->limit = LIMIT_FIRE;
        fire->count = fire->records = 0;
        while (fire->count < fire->limit &&
               (item = wheel_pop(&l->due, now_ms)) != NULL) {
            struct leader_queue *q = OWNER(item, struct leader_queue, due);
            const enum fire_scope scope = leader_fire_scope(l, q);

            if (scope == FIRE_NOTHING) {
                leader_defer_timers(l, q, now_ms);
                continue;
            }
            if (fire->count == 0) {
                fire->limit = leader_fire_limit(now_ms - q->fired_ms);
            }
            /* If the previous FIRE left due messages behind, expect this one to use its whole
             * limit. Otherwise there is nothing to catch up on. */
            if (q->next_due_ms <= q->fired_ms) {
                fire->records = fire->limit;
            } else {
                fire->records++;
                q->fired_deadlines = q->deadlines;
            }
            q->firing = true;
            q->fired_ms = now_ms;
            fire->due_ms[fire->count] = q->next_due_ms;
            fire->queues[fire->count++] =
                q->number | (scope == FIRE_SAVING ? FIRE_SAVES_SPACE : 0);
        }
        if (fire->count == 0) {
            return;
        }
        leader_give_way(l, fire, now_ms);
        if (leader_propose_fire(l, fire) != HF_OK) {
            /* The log is full, or the term is ending. Try these queues again shortly. */
            for (uint32_t i = 0; i < fire->count; i++) {
                struct leader_queue *q = leader_fired_queue(fire, i);

                CHECK(q != NULL);
                q->firing = false;
                wheel_arm(&l->due, &q->due, now_ms + LEADER_BUSY_MS);
            }
            return;
        }
        for (uint32_t i = 0; i < fire->count; i++) {
            leader_catch_up(l, fire, i);
        }
    }
}

int64_t leader_just_fired(struct leader *l)
{
    if (l->released_ms == 0 || l->log == NULL ||
        l->released_ms != raftlog_now_ms(l->log)) {
        l->released_ms = 0;
        return 0;
    }
    l->wake_ms = l->released_ms + 1;
    leader_set_timer(l);
    return l->released_ms;
}
