/* test_schedules.c: schedule control with real processes: changes that race with the
 * due time, rules that fire through failovers, a new leader over a large schedule. */
#include "tests/lib/cases.h"

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

/* ---- cancelling at the due time ---- */

#define WAVES  40u
#define WAVE   250u
#define ROUNDS (WAVES * WAVE)

/* A wave is due over this time, some while after it was sent. */
#define WAVE_SPREAD_MS 40
#define WAVE_AFTER_MS  80

struct race {
    int64_t send_ms; /* how long the last wave took to send */
    uint16_t port; /* of the leader */
    uint64_t ids[ROUNDS];
    bool cancelled[ROUNDS];
    _Atomic uint32_t received[ROUNDS];
    uint64_t first_id;
    _Atomic uint32_t total;
    _Atomic bool stop;
    _Atomic int failed; /* a status of the consumer that should not be */
};

static struct race race;

/* Bodies are the numbers of the rounds. */
static void see_received(const struct op_message *m)
{
    char body[16] = "";
    unsigned n;

    memcpy(body, m->body.data, m->body.len < 15 ? m->body.len : 15);
    if (sscanf(body, "%u", &n) == 1 && n < ROUNDS) {
        race.received[n]++;
        race.total++;
    }
}

static void *consume(void *ctx)
{
    struct cluster *c = ctx;
    struct caller k;

    cluster_caller(c, &k, "race-consumer");
    while (!race.stop && race.failed == HF_OK) {
        struct answer a = {0};
        int rc = queue_receive(&k, "race", 64, 100, 30000, &a);

        for (uint32_t i = 0; rc == HF_OK && i < a.reply.receive.count; i++) {
            see_received(&a.reply.receive.messages[i]);
        }
        if (rc == HF_OK && a.reply.receive.count > 0) {
            rc = queue_ack_all(&k, "race", &a);
        }
        if (rc != HF_OK) {
            race.failed = rc;
        }
        answer_done(&a);
    }
    caller_done(&k);
    return NULL;
}

static uint64_t post_cancel(struct wire *w, uint64_t id)
{
    struct op_request r = {.op = OP_MODIFY,
                           .modify = {.queue = slice_text("race"),
                                      .kind = MODIFY_CANCEL,
                                      .has_id = true,
                                      .id = {0, id}}};

    return wire_post(w, &r);
}

static void send_wave(struct wire *w, uint32_t wave, int64_t due_ms)
{
    static char bodies[WAVE][8];
    static struct op_send_entry entries[WAVE];
    struct op_request r = {.op = OP_SEND,
                           .send = {.queue = slice_text("race"), .entries = entries}};
    struct answer a = {0};

    memset(entries, 0, sizeof entries);
    for (uint32_t i = 0; i < WAVE; i++) {
        int n = snprintf(bodies[i], sizeof bodies[i], "%u", wave * WAVE + i);

        entries[i].body = slice_of(bodies[i], (uint32_t)n);
        entries[i].deliver_at =
            (struct optional_ms){true, due_ms + i * WAVE_SPREAD_MS / WAVE};
    }
    r.send.count = WAVE;
    assert_status(wire_call(w, &r, PATIENCE_MS, &a), HF_OK);
    assert_int_equal(a.reply.send.count, WAVE);
    race.send_ms = a.got_ms - a.asked_ms;
    for (uint32_t i = 0; i < WAVE; i++) {
        assert_status(a.reply.send.results[i].error.status, HF_OK);
        race.ids[wave * WAVE + i] = a.reply.send.results[i].id.low;
    }
    answer_done(&a);
}

/* Cluster time now; *ahead_ms: how far our monotonic clock is before it. */
static int64_t cluster_now(struct wire *w, int64_t *ahead_ms)
{
    struct op_request r = {.op = OP_PING};
    struct answer a = {0};
    int64_t now;

    assert_status(wire_call(w, &r, PATIENCE_MS, &a), HF_OK);
    now = a.reply.stamp.cluster_ms;
    *ahead_ms = a.got_ms - now;
    answer_done(&a);
    return now;
}

/* One answer; the cancel either has the message, or says truthfully who has it. */
static void judge_cancel(uint32_t round, const struct answer *a)
{
    const struct op_error *error = &a->reply.error;

    switch (error->status) {
    case HF_OK:
        assert_int_equal(a->reply.modify.state_before, MESSAGE_SCHEDULED);
        race.cancelled[round] = true;
        break;
    case HF_E_INVALID_ARGUMENT:
        assert_int_equal(error->state, MESSAGE_READY);
        break;
    case HF_E_IN_FLIGHT:
        assert_int_equal(error->state, MESSAGE_LEASED);
        break;
    case HF_E_MESSAGE_NOT_FOUND:
        assert_int_equal(error->gone, GONE_ACKED);
        break;
    default:
        assert_status(error->status, HF_OK);
    }
}

static void run_wave(struct wire *w, uint32_t wave, uint64_t *random)
{
    uint64_t posted[WAVE];
    int64_t ahead;
    int64_t due = cluster_now(w, &ahead) + WAVE_AFTER_MS + race.send_ms;

    send_wave(w, wave, due);
    for (uint32_t i = 0; i < WAVE; i++) {
        int64_t at = due + ahead + i * WAVE_SPREAD_MS / WAVE +
                     (int64_t)(probe_random(random) % 9);

        while (probe_mono_ms() < at - 6) {
            probe_pause(1);
        }
        posted[i] = post_cancel(w, race.ids[wave * WAVE + i]);
        assert_true(posted[i] != 0);
    }
    for (uint32_t i = 0; i < WAVE; i++) {
        struct answer a = {0};

        assert_int_equal(wire_take(w, posted[i], OP_MODIFY, PATIENCE_MS, &a), HF_OK);
        judge_cancel(wave * WAVE + i, &a);
        answer_done(&a);
    }
}

/* 10,000 messages are cancelled around the moment they fall due, while a consumer waits
 * for them: each is cancelled and never received, or received once, as the answer
 * said. */
static void firing_or_cancel_wins_never_both(void **state)
{
    struct cluster *c = *state;
    struct caller k;
    struct wire *w;
    pthread_t consumer;
    uint64_t random = probe_seed();
    uint32_t cancelled = 0;

    memset(&race, 0, sizeof race);
    cluster_caller(c, &k, "race");
    assert_status(queue_create(&k, "race", ""), HF_OK);
    w = wire_open(c->node[cluster_leader(c, PATIENCE_MS)].client_port, "race");
    assert_non_null(w);
    assert_int_equal(pthread_create(&consumer, NULL, consume, c), 0);
    for (uint32_t wave = 0; wave < WAVES; wave++) {
        run_wave(w, wave, &random);
    }
    for (uint32_t i = 0; i < ROUNDS; i++) {
        cancelled += race.cancelled[i];
    }
    assert_true(queue_until(&k, "race", PATIENCE_MS, queue_empty, 0));
    race.stop = true;
    assert_int_equal(pthread_join(consumer, NULL), 0);
    assert_status(race.failed, HF_OK);
    print_message("cancelled %u, fired %u of %u\n", cancelled, (unsigned)race.total,
                  ROUNDS);
    for (uint32_t i = 0; i < ROUNDS; i++) {
        if (race.received[i] != (race.cancelled[i] ? 0u : 1u)) {
            fail_msg("round %u: cancelled %d, received %u times", i, race.cancelled[i],
                     (unsigned)race.received[i]);
        }
    }
    assert_int_equal(cancelled + race.total, ROUNDS);
    /* It was a race: both have won. */
    assert_true(cancelled > ROUNDS / 200);
    assert_true(race.total > ROUNDS / 200);
    wire_close(w);
    caller_done(&k);
    cluster_agree(c);
}

/* ---- rules ---- */

static int set_rule(struct caller *k, const char *queue, const char *key,
                    int64_t every_ms, const char *cron, const char *zone,
                    struct answer *a)
{
    struct op_send_entry entry = {.body = slice_text("tick")};
    struct op_request r = {.op = OP_RECUR_SET};

    r.recur_set = (struct op_recur_set){.queue = slice_text(queue),
                                        .key = slice_text(key),
                                        .template = &entry,
                                        .every_ms = every_ms,
                                        .catch_up = CATCH_UP_ALL,
                                        .overlap = OVERLAP_ALLOW};
    if (cron != NULL) {
        r.recur_set.cron = slice_text(cron);
        r.recur_set.zone = slice_text(zone);
    }
    return caller_call(k, &r, true, a);
}

static struct op_recur_info rule_of(struct caller *k, const char *queue)
{
    struct op_request r = {.op = OP_RECUR_LIST};
    struct op_recur_info info;
    struct answer a = {0};

    r.recur_list.queue = slice_text(queue);
    r.recur_list.limit = 10;
    assert_status(caller_call(k, &r, true, &a), HF_OK);
    assert_int_equal(a.reply.recur_list.count, 1);
    info = a.reply.recur_list.recurs[0];
    answer_done(&a);
    return info; /* its slices are gone */
}

struct ticks {
    uint64_t count;
    int64_t last_ms;
    uint64_t early; /* sent before its time, or two in one interval on time */
};

static void see_tick(void *ctx, const struct op_message *m, int64_t cluster_ms)
{
    struct ticks *t = ctx;

    (void)cluster_ms;
    t->count++;
    t->early += m->sent_at < t->last_ms;
    t->last_ms = m->sent_at;
}

static bool ready_at_least(const struct op_queue_info *q, uint64_t n)
{
    return q->ready >= n;
}

/* Leaders die between firings and at them: at the end as many messages were sent as
 * intervals have passed, no more and no less. */
static void rules_fire_once_through_failovers(void **state)
{
    struct cluster *c = *state;
    struct ticks ticks = {.count = 0};
    struct answer a = {0};
    struct caller k;
    struct op_recur_info info;
    int64_t first;
    int64_t removed_ms;
    int kills = cluster_long() ? 8 : 3;

    cluster_caller(c, &k, "recur");
    assert_status(queue_create(&k, "recur", ""), HF_OK);
    assert_status(set_rule(&k, "recur", "tick", 1000, NULL, NULL, &a), HF_OK);
    first = a.reply.recur_set.due_ms;
    answer_done(&a);
    for (int i = 0; i < kills; i++) {
        int leader = cluster_leader(c, PATIENCE_MS);
        uint64_t fired = rule_of(&k, "recur").fired;

        /* After at least one more firing, at another moment of the interval each time.
         */
        assert_true(queue_until(&k, "recur", PATIENCE_MS, ready_at_least, fired + 1));
        probe_pause(i * 300 % 1000);
        node_kill(c, leader);
        cluster_leader(c, PATIENCE_MS);
        node_start(c, leader);
    }
    info = rule_of(&k, "recur");
    assert_true(queue_until(&k, "recur", PATIENCE_MS, ready_at_least, info.fired + 1));
    {
        struct op_request r = {.op = OP_RECUR_REMOVE};
        struct answer removed = {0};

        r.recur_remove.queue = slice_text("recur");
        r.recur_remove.key = slice_text("tick");
        info = rule_of(&k, "recur");
        assert_status(caller_call(&k, &r, true, &removed), HF_OK);
        removed_ms = removed.reply.stamp.cluster_ms;
        answer_done(&removed);
    }
    /* It may have fired again between the look and the removal. */
    assert_int_equal(info.skipped, 0);
    assert_int_equal(info.fired, (info.due_ms - first) / 1000);
    queue_drain(&k, "recur", UINT64_MAX, 1500, see_tick, &ticks);
    assert_in_range(ticks.count, info.fired, (uint64_t)(removed_ms - first) / 1000 + 1);
    assert_int_equal(ticks.early, 0);
    caller_done(&k);
    cluster_agree(c);
}

/* A node reads zones from its own database, and every node reckons by what it read. */
static void zones_come_from_the_database(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};
    struct caller k;

    cluster_caller(c, &k, "zones");
    assert_status(queue_create(&k, "zones", ""), HF_OK);
    assert_status(set_rule(&k, "zones", "a", 0, "0 30 2 * * *", "Europe/Berlin", &a),
                  HF_OK);
    /* Half past two there is half past one or half past midnight in UTC, or the moment
     * of the change. */
    assert_true(a.reply.recur_set.due_ms % 86400000 == 5400000 ||
                a.reply.recur_set.due_ms % 86400000 == 1800000 ||
                a.reply.recur_set.due_ms % 86400000 == 3600000);
    assert_status(set_rule(&k, "zones", "b", 0, "0 30 2 * * *", "Europe/Nowhere", &a),
                  HF_E_INVALID_ARGUMENT);
    assert_true(slice_equal(a.reply.error.element, slice_text("zone")));
    assert_status(set_rule(&k, "zones", "b", 0, "0 30 2 * * *", "../../etc/passwd", &a),
                  HF_E_INVALID_ARGUMENT);
    assert_status(set_rule(&k, "zones", "b", 0, "0 61 2 * * *", "UTC", &a),
                  HF_E_INVALID_ARGUMENT);
    assert_true(slice_equal(a.reply.error.element, slice_text("cron")));
    answer_done(&a);
    assert_status(queue_delete(&k, "zones", false), HF_E_QUEUE_NOT_EMPTY); /* It has a rule. */
    assert_status(queue_delete(&k, "zones", true), HF_OK);
    caller_done(&k);
    cluster_agree(c);
}

/* ---- a large schedule ---- */

/* How many messages are scheduled before the leader dies; 5,000,000 is what the product
 * promises, the default is what a short run can fill. */
static uint32_t scheduled_count(void)
{
    const char *text = getenv("HOLDFAST_SCHEDULED");

    return text != NULL ? (uint32_t)strtoul(text, NULL, 0)
                        : (cluster_long() ? 1000000u : 100000u);
}

#define FILL_IN_FLIGHT 8u

static uint64_t post_later(struct wire *w, const char *queue, uint32_t count,
                           uint64_t *random)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    struct op_request r = {
        .op = OP_SEND,
        .send = {.queue = slice_text(queue), .entries = entries, .count = count}};

    for (uint32_t i = 0; i < count; i++) {
        entries[i].body = slice_text("later");
        entries[i].delay = (struct optional_ms){
            true, 3600000 + (int64_t)(probe_random(random) % 31000000000)};
    }
    return wire_post(w, &r);
}

/* Over a year, in no order; to the leader that the caller found. False: it led no
 * longer, and some are missing. */
static bool post_schedule(struct caller *k, const char *queue, uint32_t count)
{
    const uint32_t batches = (count + LIMIT_BATCH - 1) / LIMIT_BATCH;
    uint64_t ids[FILL_IN_FLIGHT];
    uint64_t random = count;

    for (uint32_t i = 0; i < batches + FILL_IN_FLIGHT; i++) {
        uint64_t *id = &ids[i % FILL_IN_FLIGHT];

        if (i >= FILL_IN_FLIGHT && i - FILL_IN_FLIGHT < batches) {
            struct answer a = {0};
            int rc = wire_take(k->wire, *id, OP_SEND, k->timeout_ms, &a);

            rc = rc == HF_OK ? a.reply.error.status : rc;
            answer_done(&a);
            if (rc != HF_OK) {
                return false;
            }
        }
        if (i < batches) {
            uint32_t left = count - i * LIMIT_BATCH;

            *id = post_later(k->wire, queue, left < LIMIT_BATCH ? left : LIMIT_BATCH,
                             &random);
            if (*id == 0) {
                return false;
            }
        }
    }
    return true;
}

/* A disk that is throttled after some GB of writes may cost a leader its lead. */
static void fill_schedule(struct caller *k, const char *queue, uint32_t count)
{
    uint64_t before = 0;
    uint64_t now;

    while ((now = queue_stats(k, queue, NULL).scheduled) < count) {
        assert_true(before == 0 || now > before);
        before = now;
        if (!post_schedule(k, queue, count - (uint32_t)now)) {
            caller_done(k); /* what the old connection still holds is of no interest */
        }
    }
}

/* A digest reads every message, and the sweep of a deleted queue takes its time, too. */
static int schedule_wait_ms(void)
{
    return PATIENCE_MS + (int)(scheduled_count() / 10);
}

/* The wall clock of the newest line of a node's log that contains `text`; 0: none. */
static int64_t log_time_of(struct cluster *c, int node, const char *text)
{
    FILE *f = fopen(c->node[node].log, "r");
    char line[1024];
    int64_t found = 0;

    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL) {
        struct tm tm = {0};
        int ms;

        if (strstr(line, text) != NULL &&
            sscanf(line, "%d-%d-%dT%d:%d:%d.%3d", &tm.tm_year, &tm.tm_mon, &tm.tm_mday,
                   &tm.tm_hour, &tm.tm_min, &tm.tm_sec, &ms) == 7) {
            tm.tm_year -= 1900;
            tm.tm_mon -= 1;
            found = (int64_t)timegm(&tm) * 1000 + ms;
        }
    }
    fclose(f);
    return found;
}

/* The number of timers that a node armed when it last became leader; -1: it never did. */
static long timers_armed(struct cluster *c, int node)
{
    FILE *f = fopen(c->node[node].log, "r");
    char line[1024];
    long found = -1;

    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL) {
        const char *at = strstr(line, " timers=");

        found = at != NULL ? strtol(at + strlen(" timers="), NULL, 10) : found;
    }
    fclose(f);
    return found;
}

/* However much is scheduled, a new leader serves at once: it loads no messages.
 * Counting by days, and a span of months, does not look at them either. */
static void new_leader_serves_at_once(void **state)
{
    struct cluster *c = *state;
    uint32_t count = scheduled_count();
    struct op_request r = {.op = OP_SCHEDULE_COUNT};
    struct answer a = {0};
    struct caller k;
    char text[64];
    int64_t elected;
    int64_t served;
    int64_t began = probe_mono_ms();
    int leader;
    int old;

    cluster_caller(c, &k, "large");
    assert_status(caller_session(&k), HF_OK);
    assert_status(queue_create(&k, "large", ""), HF_OK);
    fill_schedule(&k, "large", count);
    count = (uint32_t)queue_stats(&k, "large", NULL).scheduled;
    print_message("%u scheduled in %lld ms\n", count,
                  (long long)(probe_mono_ms() - began));
    old = cluster_leader(c, PATIENCE_MS);
    node_kill(c, old);
    k.attempt_ms = TIMELY_MS(200);
    for (;;) {
        struct sent s = queue_later(&k, "large", "first", 3600000);

        if (s.status == HF_OK) {
            break;
        }
    }
    served = probe_wall_ms();
    leader = cluster_leader(c, PATIENCE_MS);
    snprintf(text, sizeof text, "the leader is node %d ", leader);
    elected = log_time_of(c, leader, text);
    assert_true(elected > 0);
    print_message("%u scheduled: served %lld ms after the election\n", count,
                  (long long)(served - elected));
    assert_in_range(timers_armed(c, leader), 0, 100); /* by queue, not by message */
    assert_timely(served - elected < 200);

    r.schedule_count.queue = slice_text("large");
    r.schedule_count.bucket_ms = 86400000;
    assert_status(caller_call(&k, &r, true, &a), HF_OK);
    print_message("counted by days in %lld ms\n", (long long)(a.got_ms - a.asked_ms));
    assert_int_equal(a.reply.schedule_count.total, count + 1);
    assert_false(a.reply.schedule_count.more);
    assert_timely(a.got_ms - a.asked_ms < 200);
    node_start(c, old);
    node_wait_applied(c, old, a.reply.stamp.index, schedule_wait_ms());
    answer_done(&a);
    caller_done(&k);
    cluster_agree_running(c, schedule_wait_ms());
}

#define NEAR_COUNT    100u
#define NEAR_DELAY_MS 1000

/* Some messages that are due soon, among all the others: none early, and how late the
 * last one was. */
static int64_t near_ones(struct caller *k, const char *queue)
{
    int64_t latest = 0;
    uint32_t seen = 0;

    for (uint32_t i = 0; i < NEAR_COUNT; i++) {
        assert_status(queue_later(k, queue, "near", NEAR_DELAY_MS).status, HF_OK);
    }
    while (seen < NEAR_COUNT) {
        struct answer a = {0};

        assert_status(queue_receive(k, queue, 16, 20000, 30000, &a), HF_OK);
        assert_true(a.reply.receive.count > 0);
        for (uint32_t i = 0; i < a.reply.receive.count; i++) {
            const struct op_message *m = &a.reply.receive.messages[i];
            int64_t late = a.reply.stamp.cluster_ms - m->sent_at - NEAR_DELAY_MS;

            assert_true(slice_equal(m->body, slice_text("near")));
            assert_true(late >= 0);
            latest = late > latest ? late : latest;
        }
        seen += a.reply.receive.count;
        assert_status(queue_ack_all(k, queue, &a), HF_OK);
        answer_done(&a);
    }
    return latest;
}

/* What a node holds in memory does not grow with what is scheduled: the wheel knows
 * queues, not messages. */
#define SCHEDULE_MEMORY (128u << 20)

/* With the schedule of the test before: little memory, near ones on time, a start in
 * seconds; and after that the same again. */
static void x12_a_large_schedule_costs_little(void **state)
{
    struct cluster *c = *state;
    struct caller k;
    uint64_t scheduled;

    cluster_caller(c, &k, "near");
    assert_status(caller_session(&k), HF_OK);
    scheduled = queue_stats(&k, "large", NULL).scheduled;
    assert_true(scheduled >= scheduled_count());
    for (int round = 0; round < 2; round++) {
        int64_t began;

        print_message("near ones late by at most %lld ms\n",
                      (long long)near_ones(&k, "large"));
        for (int i = 1; i <= c->count; i++) {
            uint64_t held = probe_memory(c->node[i].pid).anonymous_bytes;

            print_message("node %d holds %llu KiB\n", i,
                          (unsigned long long)(held >> 10));
            assert_true(held < SCHEDULE_MEMORY);
        }
        if (round > 0) {
            break;
        }
        for (int i = 1; i <= c->count; i++) {
            node_kill(c, i);
        }
        began = probe_mono_ms();
        for (int i = 1; i <= c->count; i++) {
            node_start(c, i);
        }
        (void)cluster_leader(c, PATIENCE_MS);
        print_message("a leader serves %lld ms after the start of all\n",
                      (long long)(probe_mono_ms() - began));
    }
    assert_true(queue_stats(&k, "large", NULL).scheduled == scheduled);
    assert_status(queue_delete(&k, "large", true), HF_OK);
    caller_done(&k);
    cluster_agree_running(c, schedule_wait_ms());
}

/* ---- a scattered schedule that falls due ---- */

#define SPREAD_MS 4000

struct scattered {
    int64_t first_ms;           /* the earliest due time */
    uint32_t due_at[SPREAD_MS]; /* how many are due in each millisecond after it */
    uint64_t last;              /* the due time and number of the last that was received */
};

/* A body is a u64: the milliseconds after first_ms, above the message's number. */
static void send_scattered(struct caller *k, struct scattered *s, uint32_t count)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    static uint64_t bodies[LIMIT_BATCH];
    uint64_t random = probe_seed();
    struct answer a = {0};

    for (uint32_t sent = 0, n; sent < count; sent += n) {
        for (n = 0; n < LIMIT_BATCH && sent + n < count; n++) {
            const uint64_t after_ms = probe_random(&random) % SPREAD_MS;

            s->due_at[after_ms]++;
            bodies[n] = after_ms << 32 | (sent + n + 1);
            entries[n] = (struct op_send_entry){
                .body = slice_of(&bodies[n], sizeof bodies[n]),
                .deliver_at = {true, s->first_ms + (int64_t)after_ms}};
        }
        assert_status(queue_send_batch(k, "scattered", entries, n, &a), HF_OK);
    }
    answer_done(&a);
}

static void see_scattered(void *ctx, const struct op_message *m, int64_t cluster_ms)
{
    struct scattered *s = ctx;
    uint64_t body;

    assert_int_equal(m->body.len, sizeof body);
    memcpy(&body, m->body.data, sizeof body);
    assert_true(body > s->last);
    assert_true(cluster_ms >= s->first_ms + (int64_t)(body >> 32));
    s->last = body;
}

/* Returns how many are ready, which must not be more than are due. */
static uint64_t ready_and_due(struct caller *k, const struct scattered *s)
{
    const uint64_t ready = queue_stats(k, "scattered", NULL).ready;
    const int64_t now_ms = probe_wall_ms();
    uint64_t due = 0;

    for (int64_t ms = 0; ms < SPREAD_MS && s->first_ms + ms <= now_ms + 1; ms++) {
        due += s->due_at[ms];
    }
    assert_in_range(ready, 0, due);
    return ready;
}

/* The leader dies while messages fall due. None is early, lost or out of order. Only the long
 * variant has enough of them for runs (raftlog/store/runs.h), so only it runs this. */
static void a_scattered_schedule_falls_due_across_a_failover(void **state)
{
    static struct scattered s;
    struct cluster *c = *state;
    const uint32_t count = scheduled_count();
    struct caller k;
    int old;

    cluster_caller(c, &k, "scattered");
    assert_status(caller_session(&k), HF_OK);
    for (int64_t ahead_ms = 2000 + count / 5;; ahead_ms *= 2) {
        s = (struct scattered){.first_ms = probe_wall_ms() + ahead_ms};
        assert_status(queue_create(&k, "scattered", ""), HF_OK);
        send_scattered(&k, &s, count);
        if (probe_wall_ms() < s.first_ms) {
            break;
        }
        assert_status(queue_delete(&k, "scattered", true), HF_OK);
    }
    while (ready_and_due(&k, &s) < count / 8) {
        assert_true(probe_wall_ms() < s.first_ms + schedule_wait_ms());
        probe_pause(10);
    }
    old = cluster_leader(c, PATIENCE_MS);
    node_kill(c, old);
    (void)cluster_leader(c, PATIENCE_MS);
    print_message("%llu of %u were ready after the failover\n",
                  (unsigned long long)ready_and_due(&k, &s), count);
    node_start(c, old);
    for (uint64_t left = count, acked; left > 0; left -= acked) {
        acked = queue_drain(&k, "scattered", left, 20000, see_scattered, &s);
        assert_in_range(acked, 1, left);
    }
    assert_status(queue_delete(&k, "scattered", false), HF_OK);
    caller_done(&k);
    cluster_agree_running(c, schedule_wait_ms());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(firing_or_cancel_wins_never_both),
        cluster_unit_test(rules_fire_once_through_failovers),
        cluster_unit_test(zones_come_from_the_database),
        cluster_unit_test(new_leader_serves_at_once),
        cluster_unit_test(x12_a_large_schedule_costs_little),
    };
    const struct CMUnitTest long_tests[] = {
        cluster_unit_test(a_scattered_schedule_falls_due_across_a_failover),
    };

    cluster_limit_quarantine();
    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown) +
           (cluster_long() ? cmocka_run_group_tests(long_tests, cluster_group_setup,
                                                    cluster_group_teardown)
                           : 0);
}
