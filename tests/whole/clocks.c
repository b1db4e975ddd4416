/* clocks.c: see clocks.h. */
#include "tests/whole/clocks.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/disk.h"
#include "tests/whole/host.h"
#include "tests/whole/posix.h"

#include "proto/check.h"
#include "proto/limits.h"
#include "proto/status.h"
#include "tests/lib/probe.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define HOUR_MS     3600000
#define LASTS_MS    1800000 /* so long spans are begun */
#define PAUSE_MS    90000   /* between two things that happen, at most */
#define NOISE_MS    5       /* between the clocks of good machines */
#define KEPT_MIN_MS 60000   /* the shortest retention */
#define ANSWER_MS   3000    /* what is received again is received by then */
#define STALL_MS    3000
#define DOWN_MS     20000
#define QUEUE       "clocks"

static struct scene {
    struct cluster *cluster;
    struct verdict *verdict;
    struct caller caller;
    struct chance chance;
    int64_t late_ms;
    int64_t end_ms;
    int64_t lost_ms;   /* for so long, in all, nobody led */
    int64_t killed_ms; /* since then nobody leads; 0 = somebody does */
} scene;

static int64_t below(int64_t bound)
{
    return chance_below(&scene.chance, bound);
}

static void expect(bool holds, const char *what, int64_t ms)
{
    if (!holds) {
        violation(scene.verdict, "%s (%" PRId64 " ms)", what, ms);
    }
}

/* Its sends may be repeated when an answer is lost. */
static void begin_caller(struct caller *k, const char *name)
{
    cluster_caller(scene.cluster, k, name);
    while (caller_session(k) != HF_OK) {
    }
}

/* Wait for the next message, however long it takes. */
static struct taken next(struct caller *k, const char *queue, int64_t lease_ms)
{
    struct taken t;

    do {
        t = queue_take(k, queue, LIMIT_WAIT_MS, lease_ms);
    } while (t.status != HF_OK || !t.any);
    return t;
}

static void ack(struct caller *k, const char *queue, const struct taken *t)
{
    while (queue_ack(k, queue, t->receipt).status == HF_E_TIMEOUT) {
    }
}

/* ---- spans: leases, delays, times to live, retentions ---- */

struct span {
    struct caller caller;
    const struct kind *kind;
    int64_t lasts_ms;
    int64_t asked_ms, got_ms; /* it began between these two moments */
    char body[24];
};

struct kind {
    const char *text;
    const char *queue;
    const char *attributes;
    const char *ends_in; /* the message comes out of this queue when it is over */
    void (*begin)(struct span *s);
};

/* What a lost answer left of an earlier span does not count. */
static struct taken next_of(struct span *s, const char *queue, int64_t lease_ms)
{
    struct taken t = next(&s->caller, queue, lease_ms);

    while (strcmp(t.body, s->body) != 0) {
        ack(&s->caller, queue, &t);
        t = next(&s->caller, queue, lease_ms);
    }
    return t;
}

static void begin_send(struct span *s, const struct op_send_entry *fields)
{
    int status;

    s->asked_ms = clockwork_now();
    status =
        queue_send(&s->caller, s->kind->queue, s->body, strlen(s->body), fields).status;
    s->got_ms = clockwork_now();
    expect(status == HF_OK, "a send was refused", status);
}

static void begin_lease(struct span *s)
{
    struct taken t;

    begin_send(s, NULL);
    t = next_of(s, s->kind->queue, s->lasts_ms);
    s->asked_ms = t.asked_ms;
    s->got_ms = t.got_ms;
}

static void begin_delay(struct span *s)
{
    begin_send(s, &(struct op_send_entry){.delay = {true, s->lasts_ms}});
}

static void begin_ttl(struct span *s)
{
    begin_send(s, &(struct op_send_entry){.ttl = {true, s->lasts_ms}});
}

static void begin_retention(struct span *s)
{
    char attributes[64];

    s->lasts_ms += KEPT_MIN_MS;
    (void)snprintf(attributes, sizeof attributes, "retention=%" PRId64, s->lasts_ms);
    while (queue_set(&s->caller, s->kind->queue, attributes) != HF_OK) {
    }
    begin_send(s, NULL);
}

static const struct kind kinds[] = {
    {"a lease", "lease", "", "lease", begin_lease},
    {"a delay", "delay", "", "delay", begin_delay},
    {"a ttl", "ttl", "on_expire=dead_letter dead_letter=ttl-over", "ttl-over",
     begin_ttl},
    {"a retention", "kept", "on_expire=dead_letter dead_letter=kept-over", "kept-over",
     begin_retention},
};

#define KINDS (sizeof kinds / sizeof kinds[0])

/* For so long nobody led until now; leases are held for as long again. */
static int64_t lost_ms(void)
{
    return scene.lost_ms +
           (scene.killed_ms != 0 ? clockwork_now() - scene.killed_ms : 0);
}

/* Never less than it should be, and not a thousandth more. */
static void judge_span(const struct span *s, const struct taken *end, int64_t outage_ms)
{
    int64_t most_ms = end->got_ms - s->asked_ms;
    int64_t least_ms = end->got_ms - s->got_ms;
    int64_t late_ms = s->lasts_ms / 1000 + scene.late_ms;

    if (outage_ms > 0) { /* the first answer that told it may have been lost */
        late_ms += 2 * outage_ms + ANSWER_MS;
    }
    if (most_ms < s->lasts_ms - NOISE_MS) {
        violation(scene.verdict, "%s of %" PRId64 " ms ended after %" PRId64 " ms",
                  s->kind->text, s->lasts_ms, most_ms);
    }
    if (least_ms > s->lasts_ms + late_ms) {
        violation(scene.verdict,
                  "%s of %" PRId64 " ms took %" PRId64 " ms, and nobody led for "
                  "%" PRId64 " ms of it",
                  s->kind->text, s->lasts_ms, least_ms, outage_ms);
    }
}

/* One after the other, as a client of its own. */
static void measure(void *ctx)
{
    static const int64_t lengths_ms[] = {2000, 60000, 1200000};
    struct span s = {.kind = ctx};
    int number = 0;

    begin_caller(&s.caller, s.kind->queue);
    while (clockwork_now() < scene.end_ms) {
        int64_t before_ms = lost_ms();
        struct taken t;

        (void)snprintf(s.body, sizeof s.body, "%d", ++number);
        s.lasts_ms = 500 + below(lengths_ms[below(3)]);
        s.kind->begin(&s);
        t = next_of(&s, s.kind->ends_in, ANSWER_MS);
        judge_span(&s, &t, lost_ms() - before_ms);
        ack(&s.caller, s.kind->ends_in, &t);
    }
    caller_done(&s.caller);
}

/* ---- what happens meanwhile ---- */

/* By any amount, and it drifts. */
static void set_wrong(unsigned host)
{
    static const int64_t by_ms[] = {100, 2000, 60000, 2 * HOUR_MS, 87600ll * HOUR_MS};
    int64_t bound_ms = by_ms[below(5)];

    host_skew(host, below(2 * bound_ms + 1) - bound_ms, below(20001) - 10000);
}

static void wait_for_leader(void)
{
    while (host_leader() == 0) {
        probe_pause(10);
    }
}

static void kill_one(void)
{
    unsigned host = 1 + (unsigned)below(scene.cluster->count);
    bool led = host_leader() == host;

    scene.killed_ms = led ? clockwork_now() : 0;
    host_kill(host, false);
    wait_for_leader();
    scene.lost_ms = lost_ms();
    scene.killed_ms = 0;
    probe_pause((int)below(PAUSE_MS));
    host_start(host);
    while (!host_all_well()) {
        probe_pause(100);
    }
}

static bool have_ended(struct task *const tasks[KINDS])
{
    for (size_t i = 0; i < KINDS; i++) {
        if (!task_ended(tasks[i])) {
            return false;
        }
    }
    return true;
}

/* One clock is wrong, now in this way, now in that. Its node leads half of the time. */
static void one_wrong_clock(void)
{
    unsigned liar = 1 + (unsigned)below(scene.cluster->count);
    struct task *tasks[KINDS];

    scene.end_ms = clockwork_now() + LASTS_MS;
    set_wrong(liar);
    for (size_t i = 0; i < KINDS; i++) {
        (void)queue_create(&scene.caller, kinds[i].ends_in, "");
        (void)queue_create(&scene.caller, kinds[i].queue, kinds[i].attributes);
        tasks[i] = task_start(measure, (void *)(uintptr_t)&kinds[i]);
    }
    while (!have_ended(tasks)) {
        int64_t what = below(8);

        probe_pause((int)below(PAUSE_MS));
        if (what == 0) {
            kill_one();
        } else if (what < 3) {
            set_wrong(liar);
        } else {
            host_hand_over(host_leader(),
                           what < 6 ? liar : 1 + (unsigned)below(scene.cluster->count));
            wait_for_leader();
        }
    }
    host_skew(liar, 0, 0);
}

/* ---- all clocks at once ---- */

static void all_start_anew(void)
{
    int64_t killed_ms;
    int64_t outage_ms;
    struct taken t;

    (void)queue_text(&scene.caller, QUEUE, "short");
    (void)next(&scene.caller, QUEUE, 500);
    killed_ms = clockwork_now();
    for (int i = 1; i <= scene.cluster->count; i++) {
        host_kill((unsigned)i, false);
    }
    probe_pause(1500);
    for (int i = 1; i <= scene.cluster->count; i++) {
        host_start((unsigned)i);
    }
    while (host_leader() == 0) {
        probe_pause(10);
    }
    outage_ms = clockwork_now() - killed_ms;
    t = next(&scene.caller, QUEUE, NO_LEASE);
    expect(t.got_ms - killed_ms <= 2 * outage_ms + scene.late_ms,
           "after a start of all nodes a lease had more grace than the outage took",
           t.got_ms - killed_ms - outage_ms);
    expect(t.got_ms - killed_ms >= 2 * outage_ms - scene.late_ms,
           "after a start of all nodes a lease had less grace than the outage took",
           t.got_ms - killed_ms - outage_ms);
    (void)queue_ack(&scene.caller, QUEUE, t.receipt);
}

static void free_disks(void *ctx)
{
    (void)ctx;
    for (int i = 1; i <= scene.cluster->count; i++) {
        disk_delay((unsigned)i, 0, 0);
    }
}

static void stall_disks(void)
{
    for (int i = 1; i <= scene.cluster->count; i++) {
        disk_delay((unsigned)i, DISK_HANGS, 0);
    }
    clockwork_after(STALL_MS, free_disks, NULL);
    (void)queue_create(&scene.caller, "stalled", "");
}

static void stall_processes(void)
{
    for (int i = 1; i <= scene.cluster->count; i++) {
        host_freeze((unsigned)i, STALL_MS);
    }
    probe_pause(STALL_MS);
}

/* The deadline of a lease passes while nobody can renew it, although no node is lost. */
static void all_stall(void (*stall)(void))
{
    int64_t grace_ms;
    int64_t ended_ms;
    struct taken t;

    probe_pause(PAUSE_MS);
    (void)queue_text(&scene.caller, QUEUE, "short");
    (void)next(&scene.caller, QUEUE, STALL_MS - 1000);
    ended_ms = clockwork_now() + STALL_MS;
    stall();
    t = next(&scene.caller, QUEUE, NO_LEASE);
    grace_ms = t.got_ms - ended_ms;
    expect(grace_ms >= STALL_MS - scene.late_ms,
           "after a stall a lease had too little grace", grace_ms);
    expect(grace_ms <= 2 * LIMIT_GRACE_MS, "after a stall a lease had too much grace",
           grace_ms);
    (void)queue_ack(&scene.caller, QUEUE, t.receipt);
}

/* All clocks were two hours behind. What was meant for a time of day comes then, and a
 * lease that is held across the step is kept. */
static void all_put_right(void)
{
    int64_t day_ms = clockwork_now() + POSIX_WALL_MS + 2 * HOUR_MS;
    struct op_send_entry at = {.deliver_at = {true, day_ms + 70000}};
    struct taken held;
    struct taken t;
    struct settled s;

    (void)queue_text(&scene.caller, QUEUE, "held");
    for (int i = 1; i <= scene.cluster->count; i++) {
        host_skew((unsigned)i, 2 * HOUR_MS, 0);
    }
    probe_pause(20000);
    held = next(&scene.caller, QUEUE, 30000);
    (void)queue_send(&scene.caller, QUEUE, "at", 2, &at);
    probe_pause(29000);
    t = queue_take(&scene.caller, QUEUE, 0, NO_LEASE);
    expect(t.status == HF_OK && !t.any, "a step of time ended a lease", t.status);
    s = queue_ack(&scene.caller, QUEUE, held.receipt);
    expect(s.status == HF_OK, "a lease was lost in a step of time", s.status);
    t = next(&scene.caller, QUEUE, NO_LEASE);
    day_ms = t.got_ms + POSIX_WALL_MS + 2 * HOUR_MS - at.deliver_at.value;
    expect(day_ms >= -NOISE_MS && day_ms <= scene.late_ms,
           "a message did not come at its time of day", day_ms);
    (void)queue_ack(&scene.caller, QUEUE, t.receipt);
}

/* ---- all clocks are set back ---- */

#define RIGHT_MS (2 * HOUR_MS) /* The skew of a right clock, since all_put_right. */

static void set_all(int64_t wrong_ms)
{
    for (int i = 1; i <= scene.cluster->count; i++) {
        host_skew((unsigned)i, RIGHT_MS + wrong_ms, 0);
    }
}

/* It lasts long enough for cluster time to step. */
static void all_wrong_for_a_while(int64_t wrong_ms)
{
    set_all(wrong_ms);
    probe_pause(35000);
    set_all(0);
    probe_pause(100 + (int)scene.late_ms);
}

static void all_ahead(void)
{
    all_wrong_for_a_while(8 * HOUR_MS);
}

static void all_behind(void)
{
    all_wrong_for_a_while(-3 * HOUR_MS);
}

static void hand_over(void)
{
    host_hand_over(host_leader(), 1 + host_leader() % (unsigned)scene.cluster->count);
    wait_for_leader();
}

static void all_down(void)
{
    for (int i = 1; i <= scene.cluster->count; i++) {
        host_kill((unsigned)i, false);
    }
    probe_pause(DOWN_MS);
    for (int i = 1; i <= scene.cluster->count; i++) {
        host_start((unsigned)i);
    }
    wait_for_leader();
}

static void expect_on_time(const char *body, int64_t earliest_ms, int64_t latest_ms)
{
    const struct taken t = next(&scene.caller, QUEUE, NO_LEASE);
    const int64_t stamp_ms = t.cluster_ms - POSIX_WALL_MS - RIGHT_MS;

    expect(strcmp(t.body, body) == 0, "a date and a delay changed their order", 0);
    expect(t.got_ms >= earliest_ms - NOISE_MS,
           "after clocks were set back, a message was early", earliest_ms - t.got_ms);
    expect(t.got_ms <= latest_ms + scene.late_ms,
           "after clocks were set back, a message was late", t.got_ms - latest_ms);
    expect(stamp_ms <= t.got_ms + NOISE_MS && stamp_ms >= t.got_ms - scene.late_ms,
           "a response was not stamped with the date", stamp_ms - t.got_ms);
    ack(&scene.caller, QUEUE, &t);
}

/* All clocks were ahead, so cluster time is. Dates and delays hold, whatever happens next. */
static void all_set_back(void)
{
    /* The outage is last, because it shrinks the offset that all_ahead is to fit in. */
    static void (*const events[])(void) = {hand_over, all_ahead, all_behind, all_down};
    const int64_t wait_ms = 45000;
    const int64_t delay_ms = 50000;

    all_ahead();
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        const int64_t asked_ms = clockwork_now();
        const struct op_send_entry date = {
            .deliver_at = {true, asked_ms + POSIX_WALL_MS + RIGHT_MS + wait_ms}};
        const struct op_send_entry delay = {.delay = {true, delay_ms}};
        int64_t sent_ms;
        int64_t down_ms;

        CHECK(queue_send(&scene.caller, QUEUE, "date", 4, &date).status == HF_OK);
        CHECK(queue_send(&scene.caller, QUEUE, "delay", 5, &delay).status == HF_OK);
        sent_ms = clockwork_now();
        events[i]();
        /* This bounds the row outage_after_clocks_were_set_back of tests/known_faults. */
        down_ms = events[i] == all_down ? clockwork_now() - sent_ms : 0;
        expect_on_time("date", asked_ms + wait_ms, asked_ms + wait_ms + down_ms);
        expect_on_time("delay", asked_ms + delay_ms, sent_ms + delay_ms + down_ms);
    }
}

/* ---- nights ---- */

/* An idle cluster sleeps through one night and is down for another. The days between still count. */
static void days_and_nights(void)
{
    const int day_ms =
        300000; /* Two of these outlast the chores of earlier requests. */
    const int64_t retention_ms = 700000;
    int64_t sent_ms;
    int64_t down_ms;
    int64_t lasted_ms;

    CHECK(queue_create(&scene.caller, "days",
                       "retention=700000 on_expire=dead_letter dead_letter=" QUEUE) ==
          HF_OK);
    sent_ms = clockwork_now();
    CHECK(queue_text(&scene.caller, "days", "old").status == HF_OK);
    probe_pause(day_ms);
    host_skip_time(12 * HOUR_MS);
    probe_pause(day_ms);
    down_ms = clockwork_now();
    all_down();
    down_ms = clockwork_now() - down_ms;
    lasted_ms = next(&scene.caller, QUEUE, NO_LEASE).got_ms - sent_ms;
    expect(lasted_ms >= retention_ms + DOWN_MS, "a night counted towards a retention",
           lasted_ms);
    expect(lasted_ms <= retention_ms + down_ms + 60000 + scene.late_ms,
           "idle time did not count towards a retention", lasted_ms);
}

void clocks_conduct(struct cluster *c, struct verdict *v, int64_t late_ms,
                    uint64_t seed)
{
    scene = (struct scene){
        .cluster = c, .verdict = v, .chance = chance_of(seed, 'c'), .late_ms = late_ms};
    begin_caller(&scene.caller, "clocks");
    (void)queue_create(&scene.caller, QUEUE, "");
    one_wrong_clock();
    all_start_anew();
    all_stall(stall_disks);
    all_stall(stall_processes);
    all_put_right();
    all_set_back();
    days_and_nights();
    caller_done(&scene.caller);
}
