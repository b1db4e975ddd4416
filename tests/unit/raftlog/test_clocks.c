/* test_clocks.c: three to five nodes on simulated time, one of which has a wall clock that
 * is wrong by any amount, drifts and jumps. Leaders change, nodes end and come back, all
 * of them start anew, reports come late or never. What the leader stamps must go on as
 * the true time does: what ends later than it should by a tenth of a percent, or earlier
 * at all, is a fault.
 *
 * HOLDFAST_SEED=N runs that seed alone; HOLDFAST_LONG=1 many more, and for longer. */
#include "raftlog/node/propose/cluster_time.h"

#include "tests/lib/op_random.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define NODES_MAX  5u
#define FLYING_MAX 256u
#define STEP_MS    50
#define BEGIN_MS   1700000000000
#define YEAR_MS    31536000000
/* Clocks of good machines differ by a millisecond, reports travel for a few, and in the
 * minutes in which only two clocks are known the leader's quartz is all there is. */
#define NOISE_MS 25

struct said {
    int64_t due_ms;
    unsigned from, to;
    uint64_t run, to_run;                 /* a connection ends with either process */
    int64_t mono_ms, wall_ms, cluster_ms; /* cluster time: 0 = not known */
    bool settled, leads;
};

struct node {
    bool runs;
    uint64_t run;
    int64_t start_ms;
    int64_t back_ms; /* when it starts again */
    int64_t boot_ms; /* what its monotonic clock counts from */
    int64_t ppm;     /* how fast that is */
    int64_t wrong_ms, wrong_ppm, wrong_from_ms; /* of the wall clock */
    int64_t report_ms;
    struct cluster_time time;
    struct travel travel[NODES_MAX];
    int64_t wall_ms[NODES_MAX], heard_ms[NODES_MAX];
};

static struct world {
    struct dice dice;
    uint64_t seed;
    int64_t now_ms; /* the truth */
    unsigned count;
    unsigned liar;
    struct node node[NODES_MAX];
    unsigned leader; /* count = none */
    int64_t elect_ms;
    int64_t stamp_ms; /* the last one in the log */
    int64_t change_ms;
    int64_t lie_ms;
    int64_t least_ms, most_ms; /* cluster time minus the truth, over the whole run */
    struct said flying[FLYING_MAX];
    unsigned flying_count;
} w;

static int64_t below(int64_t bound)
{
    return (int64_t)dice_below(&w.dice, (uint64_t)bound);
}

static int64_t mono_of(const struct node *n)
{
    int64_t passed_ms = w.now_ms - BEGIN_MS;

    return n->boot_ms + passed_ms + passed_ms * n->ppm / 1000000;
}

static int64_t wall_of(const struct node *n)
{
    return w.now_ms + n->wrong_ms +
           (w.now_ms - n->wrong_from_ms) * n->wrong_ppm / 1000000;
}

/* ---- what nodes tell each other: as raftlog/node/health/report.c ---- */

static void look(struct node *n)
{
    int64_t clocks_ms[NODES_MAX];
    uint32_t known = 0;
    struct clock_range range;

    for (unsigned i = 0; i < w.count; i++) {
        if (n == &w.node[i]) {
            clocks_ms[known++] = wall_of(n) - mono_of(n);
        } else if (n->heard_ms[i] != 0 &&
                   mono_of(n) - n->heard_ms[i] <= VOTER_CLOCKS_FRESH_MS) {
            clocks_ms[known++] = n->wall_ms[i];
        }
    }
    range = clock_range_of(clocks_ms, known, w.count);
    cluster_time_clocks(&n->time, &range);
}

static void report(unsigned from)
{
    struct node *n = &w.node[from];
    int64_t now_ms = cluster_time_now(&n->time, wall_of(n), mono_of(n));

    for (unsigned to = 0; to < w.count; to++) {
        /* Nothing is queued on a new connection. */
        bool is_new =
            w.now_ms - w.node[to].start_ms < 3000 || w.now_ms - n->start_ms < 3000;
        bool late = below(50) == 0 && !is_new;

        if (to == from || below(50) == 0 || w.flying_count == FLYING_MAX) {
            continue;
        }
        w.flying[w.flying_count++] =
            (struct said){.due_ms = w.now_ms + 1 + below(late ? 6000 : 4),
                          .from = from,
                          .to = to,
                          .run = n->run,
                          .to_run = w.node[to].run,
                          .mono_ms = mono_of(n),
                          .wall_ms = wall_of(n),
                          .cluster_ms = n->time.known ? now_ms : 0,
                          .settled = cluster_time_is_settled(&n->time),
                          .leads = from == w.leader};
    }
}

static void hear(const struct said *s)
{
    struct node *n = &w.node[s->to];
    int64_t now = mono_of(n);
    int64_t late_ms;

    if (!n->runs || w.node[s->from].run != s->run || n->run != s->to_run ||
        !travel_hear(&n->travel[s->from], s->run, s->mono_ms, now, &late_ms)) {
        return;
    }
    n->wall_ms[s->from] =
        travel_correct(s->wall_ms - now, late_ms, n->wall_ms[s->from]);
    n->heard_ms[s->from] = now;
    look(n);
    if (s->to != w.leader && s->cluster_ms != 0 &&
        ((s->leads && s->from == w.leader) || !n->time.known)) {
        const int64_t own_ms = cluster_time_now(&n->time, wall_of(n), now);

        cluster_time_told(&n->time, travel_correct(s->cluster_ms, late_ms, own_ms),
                          s->settled, now);
    }
}

static void deliver(void)
{
    for (unsigned i = 0; i < w.flying_count;) {
        if (w.flying[i].due_ms <= w.now_ms) {
            struct said s = w.flying[i];

            w.flying[i] = w.flying[--w.flying_count];
            hear(&s);
        } else {
            i++;
        }
    }
}

/* When something is delivered, or a while later. */
static int64_t next_ms(void)
{
    int64_t next = w.now_ms + 1 + below(STEP_MS);

    for (unsigned i = 0; i < w.flying_count; i++) {
        next = w.flying[i].due_ms < next ? w.flying[i].due_ms : next;
    }
    return next;
}

/* ---- what happens ---- */

static void start(unsigned i)
{
    struct node *n = &w.node[i];

    n->runs = true;
    n->run = dice_next(&w.dice) | 1;
    n->report_ms = n->start_ms = w.now_ms;
    memset(&n->time, 0, sizeof n->time);
    memset(n->travel, 0, sizeof n->travel);
    memset(n->heard_ms, 0, sizeof n->heard_ms);
    cluster_time_start(&n->time, w.stamp_ms, wall_of(n), mono_of(n));
}

static void stop(unsigned i, int64_t for_ms)
{
    w.node[i].runs = false;
    w.node[i].back_ms = w.now_ms + for_ms;
    if (w.leader == i) {
        w.leader = w.count;
        w.elect_ms = w.now_ms + 300 + below(2000);
    }
}

static unsigned running(void)
{
    unsigned running = 0;

    for (unsigned i = 0; i < w.count; i++) {
        running += w.node[i].runs;
    }
    return running;
}

/* The wrong clock is wrong in another way from now on. */
static void lie(void)
{
    struct node *n = &w.node[w.liar];
    static const int64_t by_ms[] = {20, 1900, 60000, 7200000, 10 * YEAR_MS};
    int64_t bound = by_ms[below(5)];

    n->wrong_ms = below(2 * bound + 1) - bound;
    n->wrong_ppm = below(2001) - 1000;
    n->wrong_from_ms = w.now_ms;
    w.lie_ms = w.now_ms + below(600000);
}

static void change(void)
{
    unsigned any = (unsigned)below(w.count);

    w.change_ms = w.now_ms + below(below(4) == 0 ? 2000 : 120000);
    if (below(20) == 0) { /* all of them; the last stamp is on their disks */
        for (unsigned i = 0; i < w.count; i++) {
            stop(i, 500 + below(300));
        }
        w.elect_ms = w.now_ms + 5000;
        w.change_ms =
            w.elect_ms + 1000; /* of two clocks alone the earlier one counts */
    } else if (below(2) == 0) {
        if (w.node[any].runs && running() > w.count / 2 + 1) {
            stop(any, below(240000));
        }
    } else if (w.leader < w.count) { /* handed over */
        struct node *n = &w.node[w.leader];

        cluster_time_end(&n->time, wall_of(n), mono_of(n));
        w.leader = w.count;
        w.elect_ms = w.now_ms + below(300);
    }
}

static void elect(void)
{
    unsigned i = (unsigned)below(w.count);
    struct node *n = &w.node[i];

    if (w.leader < w.count || w.now_ms < w.elect_ms || !n->runs ||
        running() <= w.count / 2 || n->time.clocks.low_ms == INT64_MIN) {
        return;
    }
    look(n);
    cluster_time_begin(&n->time, w.stamp_ms, wall_of(n), mono_of(n));
    w.leader = i;
    report(i);
}

static void stamp(void)
{
    struct node *n = &w.node[w.leader];
    int64_t stamp_ms = cluster_time_now(&n->time, wall_of(n), mono_of(n));
    int64_t ahead_ms = stamp_ms - w.now_ms;

    assert_true(stamp_ms >= w.stamp_ms);
    w.stamp_ms = stamp_ms;
    for (unsigned i = 0; i < w.count; i++) {
        cluster_time_seen(&w.node[i].time, stamp_ms);
    }
    w.least_ms = ahead_ms < w.least_ms ? ahead_ms : w.least_ms;
    w.most_ms = ahead_ms > w.most_ms ? ahead_ms : w.most_ms;
    if (w.most_ms - w.least_ms > NOISE_MS) {
        fail_msg("after %" PRId64 " s of seed %" PRIu64 " with %u nodes: cluster time "
                 "was %" PRId64 " to %" PRId64
                 " ms ahead; again: HOLDFAST_SEED=%" PRIu64,
                 (w.now_ms - BEGIN_MS) / 1000, w.seed, w.count, w.least_ms, w.most_ms,
                 w.seed);
    }
}

static void each_node(void)
{
    for (unsigned i = 0; i < w.count; i++) {
        struct node *n = &w.node[i];

        if (!n->runs && w.now_ms >= n->back_ms) {
            start(i);
        }
        if (n->runs && w.now_ms >= n->report_ms) {
            n->report_ms += 1000;
            look(n);
            assert_int_equal(cluster_time_owes(&n->time, wall_of(n), mono_of(n)), 0);
            report(i);
        }
    }
}

static void run(uint64_t seed, int64_t lasts_ms)
{
    memset(&w, 0, sizeof w);
    w.seed = seed;
    w.dice.state = (seed + 1) * 0x9e3779b97f4a7c15ull;
    w.now_ms = BEGIN_MS;
    w.count = 3 + (unsigned)below(3);
    w.liar = (unsigned)below(w.count);
    w.leader = w.count;
    w.elect_ms = w.now_ms + 2000;
    w.change_ms = w.now_ms + 5000;
    w.least_ms = INT64_MAX;
    w.most_ms = INT64_MIN;
    for (unsigned i = 0; i < w.count; i++) {
        w.node[i].boot_ms = 1 + below(YEAR_MS);
        w.node[i].ppm = below(41) - 20;
        w.node[i].wrong_ms = below(3) - 1;
    }
    lie();
    for (unsigned i = 0; i < w.count; i++) {
        start(i);
    }
    while (w.now_ms < BEGIN_MS + lasts_ms) {
        w.now_ms = next_ms();
        deliver();
        each_node();
        elect();
        if (w.leader < w.count) {
            stamp();
        }
        if (w.now_ms >= w.change_ms) {
            change();
        }
        if (w.now_ms >= w.lie_ms) {
            lie();
        }
    }
}

/* No lease, delay, ttl or retention ends early, and none late by more than 0.1 %: over
 * hours, cluster time is never further from the truth than good clocks are apart. */
static void one_wrong_clock_ends_nothing_early(void **state)
{
    const char *asked = getenv("HOLDFAST_SEED");
    bool is_long = getenv("HOLDFAST_LONG") != NULL;
    uint64_t seeds = is_long ? 1000 : 60;
    int64_t lasts_ms = is_long ? 4 * 3600000 : 3600000;

    (void)state;
    if (asked != NULL) {
        run(strtoull(asked, NULL, 10), lasts_ms);
        return;
    }
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        run(seed, lasts_ms);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_wrong_clock_ends_nothing_early),
    };

    return cmocka_run_group_tests_name("clocks", tests, NULL, NULL);
}
