/* test_turn.c: the rule that bounds a turn of the event loop, on a clock that only work moves. */
#include "broker/base/turn.h"
#include "tests/lib/test.h"

#include <string.h>

#define MS      UINT64_C(1000000)
#define WORKERS 1000U

struct worker {
    struct turn_waiter waiter;
    enum turn_lane lane;
    uint64_t step_ns;
    size_t step_bytes;
    uint32_t left;
    uint32_t done;
};

static struct turn turn;
static struct worker workers[WORKERS];
static uint64_t now_ns;
static uint64_t readings;

static uint64_t clock_ns(void)
{
    readings++;
    return now_ns;
}

static void work(struct turn_waiter *waiter)
{
    struct worker *w = TURN_OWNER(waiter, struct worker, waiter);
    const enum turn_lane previous = turn_switch(&turn, w->lane);

    while (w->left > 0 && turn_take(&turn, w->lane, waiter)) {
        now_ns += w->step_ns;
        w->left--;
        w->done++;
        turn_count(&turn, w->step_bytes);
    }
    (void)turn_switch(&turn, previous);
}

/* Steps of a millisecond or more are declared costly. */
static struct worker *start(uint32_t number, enum turn_lane lane, uint32_t steps,
                            uint64_t step_ns)
{
    struct worker *w = &workers[number];

    *w = (struct worker){.waiter.go_on = work,
                         .lane = lane,
                         .step_ns = step_ns,
                         .step_bytes = step_ns >= MS ? TURN_COSTLY : 0,
                         .left = steps};
    work(&w->waiter);
    return w;
}

/* Returns how long it took. */
static uint64_t next_turn(bool backlog)
{
    const uint64_t begin_ns = now_ns;

    turn_begin(&turn, backlog);
    turn_serve(&turn);
    return now_ns - begin_ns;
}

static int setup(void **state)
{
    (void)state;
    now_ns = 1000 * MS;
    readings = 0;
    turn_init(&turn, clock_ns);
    turn.lane_ns = 4 * MS;
    return 0;
}

static void one_burst_is_spread_over_turns(void **state)
{
    const struct worker *w = start(0, TURN_READS, 1000, MS);

    (void)state;
    for (uint32_t done = 4; done < 1000; done += 4) {
        assert_int_equal(w->done, done);
        assert_int_equal(next_turn(false), 4 * MS);
    }
    assert_int_equal(w->left, 0);
    assert_int_equal(turn.waiting, 0);
    assert_int_equal(turn.postponed, 249);
}

static void the_bound_holds_for_all_connections_together(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < WORKERS; i++) {
        (void)start(i, TURN_READS, 1, 3 * MS);
    }
    for (uint32_t i = 2; i < WORKERS; i += 2) {
        assert_int_equal(workers[i - 1].done, 1);
        assert_int_equal(workers[i].done, 0);
        assert_int_equal(next_turn(false), 6 * MS);
    }
    assert_int_equal(turn.waiting, 0);
}

static void those_who_wait_share_the_time(void **state)
{
    const struct worker *costly = start(0, TURN_REQUESTS, 1000, MS);
    const struct worker *cheap = start(1, TURN_REQUESTS, 1000000, 1000);

    (void)state;
    for (int i = 0; i < 100; i++) {
        assert_in_range(next_turn(false), 4 * MS, 5 * MS);
    }
    assert_in_range(costly->done, 150, 320);
    assert_in_range(cheap->done, 100000, 250000);
}

static void a_newcomer_does_not_pass_those_who_wait(void **state)
{
    const struct worker *first = start(0, TURN_READS, 2, 50 * MS);
    const struct worker *second;

    (void)state;
    turn_begin(&turn, false);
    second = start(1, TURN_READS, 1, 50 * MS);
    turn_serve(&turn);
    assert_int_equal(first->done, 2);
    assert_int_equal(second->done, 0);
    (void)next_turn(false);
    assert_int_equal(second->done, 1);
}

static void a_send_does_not_wait_behind_reads(void **state)
{
    (void)state;
    for (uint32_t i = 1; i < WORKERS; i++) {
        (void)start(i, TURN_READS, 10, 50 * MS);
    }
    assert_int_equal(start(0, TURN_REQUESTS, 100, 1000)->left, 0);
}

static void a_line_moves_although_others_used_the_time(void **state)
{
    const struct worker *w = start(0, TURN_READS, 2, 50 * MS);

    (void)state;
    turn_begin(&turn, false);
    (void)turn_switch(&turn, TURN_READS);
    turn_prepay(&turn, 10 * MS);
    (void)turn_switch(&turn, TURN_NO_LANE);
    turn_serve(&turn);
    assert_int_equal(w->done, 2);
}

static void reads_rest_during_a_backlog_for_as_long_as_they_ran(void **state)
{
    (void)state;
    (void)start(0, TURN_READS, 10, 50 * MS);
    for (int i = 0; i < 5; i++) {
        assert_int_equal(next_turn(true), 0);
        now_ns += 10 * MS; /* The log is applied. */
    }
    assert_int_equal(next_turn(true), 50 * MS);
    assert_int_equal(next_turn(true), 0);
    assert_int_equal(next_turn(false), 50 * MS);
}

static void cheap_steps_share_a_reading_of_the_clock(void **state)
{
    (void)state;
    assert_int_equal(start(0, TURN_REQUESTS, 800, 1000)->left, 0);
    assert_int_equal(readings, 2 + 800 / 8);
}

static void no_lane_pays_for_sleep_or_for_the_log(void **state)
{
    (void)state;
    (void)start(0, TURN_REQUESTS, 1, 1000);
    now_ns += 1000 * MS;
    assert_int_equal(start(0, TURN_REQUESTS, 100, 1000)->left, 0);
}

static void who_leaves_the_line_is_not_called(void **state)
{
    struct worker *w = start(0, TURN_READS, 2, 50 * MS);

    (void)state;
    turn_cancel(&turn, &w->waiter);
    assert_int_equal(next_turn(false), 0);
    assert_int_equal(turn.waiting, 0);
}

#define TEST(name) cmocka_unit_test_setup(name, setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_burst_is_spread_over_turns),
        TEST(the_bound_holds_for_all_connections_together),
        TEST(those_who_wait_share_the_time),
        TEST(a_newcomer_does_not_pass_those_who_wait),
        TEST(a_send_does_not_wait_behind_reads),
        TEST(a_line_moves_although_others_used_the_time),
        TEST(reads_rest_during_a_backlog_for_as_long_as_they_ran),
        TEST(cheap_steps_share_a_reading_of_the_clock),
        TEST(no_lane_pays_for_sleep_or_for_the_log),
        TEST(who_leaves_the_line_is_not_called),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
