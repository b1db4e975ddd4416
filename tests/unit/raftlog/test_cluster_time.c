/* test_cluster_time.c: the time that entries are stamped with. */
#include "raftlog/node/propose/cluster_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define HOUR_MS 3600000

/* A node that is a cluster by itself: its own clock is all there is. */
static int64_t alone_now(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms)
{
    int64_t own_ms = wall_ms - mono_ms;
    struct clock_range range = clock_range_of(&own_ms, 1, 1);

    cluster_time_clocks(t, &range);
    return cluster_time_now(t, wall_ms, mono_ms);
}

static void alone_begin(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                        int64_t mono_ms)
{
    cluster_time_start(t, 0, wall_ms, mono_ms);
    cluster_time_begin(t, applied_ms, wall_ms, mono_ms);
}

/* All three voters' clocks are known, and the own one is so much ahead of the others. */
static void clocks_of_three(struct cluster_time *t, int64_t others_ms, int64_t ahead_ms)
{
    int64_t clocks_ms[] = {others_ms, others_ms + ahead_ms, others_ms};
    struct clock_range range = clock_range_of(clocks_ms, 3, 3);

    cluster_time_clocks(t, &range);
}

/* At the start of a term it is the later one of the last stamp and the wall clock. */
static void a_term_begins_at_the_later_of_both(void **state)
{
    struct cluster_time t = {0};

    (void)state;
    alone_begin(&t, 5000, 4000, 10);
    assert_int_equal(alone_now(&t, 4000, 10), 5000);
    t = (struct cluster_time){0};
    alone_begin(&t, 4000, 5000, 10);
    assert_int_equal(alone_now(&t, 5000, 10), 5000);
}

/* Slow links make the other clocks look 50 ms behind, and cluster time follows them. When
 * it catches up, no duration is shorter than docs/semantics.md says. */
static void catching_up_shortens_a_duration_only_a_little(void **state)
{
    const int64_t wall_ms = 1000000;
    struct cluster_time t = {0};
    int64_t lowest = INT64_MAX; /* of the thousandths of a millisecond gained so far */
    int64_t mono_ms = 0;

    (void)state;
    alone_begin(&t, 0, wall_ms, 0);
    clocks_of_three(&t, wall_ms - 50, 50);
    for (; mono_ms < 10000; mono_ms++) {
        (void)cluster_time_now(&t, wall_ms + mono_ms, mono_ms);
    }
    assert_true(cluster_time_now(&t, wall_ms + mono_ms, mono_ms) <
                wall_ms + mono_ms - 40);
    clocks_of_three(&t, wall_ms, 0);
    for (; mono_ms < 80000; mono_ms++) {
        int64_t now_ms = cluster_time_now(&t, wall_ms + mono_ms, mono_ms);
        int64_t gained = (now_ms - mono_ms) * 1000 - mono_ms; /* beyond 0.1% */

        lowest = gained < lowest ? gained : lowest;
        assert_true(gained - lowest <= 4000);
        assert_true(now_ms <= wall_ms + mono_ms);
    }
    assert_int_equal(cluster_time_now(&t, wall_ms + mono_ms, mono_ms),
                     wall_ms + mono_ms);
}

/* With a good wall clock it is the wall clock. */
static void it_follows_a_steady_wall_clock(void **state)
{
    struct cluster_time t = {0};

    (void)state;
    alone_begin(&t, 0, 1000000, 50);
    for (int64_t i = 1; i <= 100000; i += 7) {
        assert_int_equal(alone_now(&t, 1000000 + i, 50 + i), 1000000 + i);
    }
}

/* The only wall clock there is jumps an hour ahead: that moves it by one thousandth of
 * what passes, and never by a step. */
static void c02_a_jump_ahead_is_slewed(void **state)
{
    struct cluster_time t = {0};

    (void)state;
    alone_begin(&t, 0, 1000000, 0);
    assert_int_equal(alone_now(&t, 1000000 + HOUR_MS + 10000, 10000),
                     1000000 + 10000 + 10);
    /* A clock that stays there is believed, as after a sleep. */
    for (int64_t i = 11000; i <= 11000 + CLUSTER_TIME_AGREE_MS; i += 1000) {
        (void)alone_now(&t, 1000000 + HOUR_MS + i, i);
        assert_int_equal(cluster_time_owes(&t, 1000000 + HOUR_MS + i, i),
                         i < 11000 + CLUSTER_TIME_AGREE_MS ? 0 : HOUR_MS - i / 1000);
    }
}

/* A wall clock that jumps back makes it slower, and it never goes back. */
static void a_jump_back_is_slewed(void **state)
{
    struct cluster_time t = {0};
    int64_t before = 1000000;

    (void)state;
    alone_begin(&t, 0, before, 0);
    for (int64_t i = 1; i <= 20000; i++) {
        int64_t now = alone_now(&t, 1000000 - HOUR_MS + i, i);

        assert_true(now >= before);
        before = now;
    }
    assert_int_equal(before, 1000000 + 20000 - 200);
}

/* A small gap is closed and then kept closed. */
static void a_gap_of_a_second_is_closed(void **state)
{
    struct cluster_time t = {0};
    int64_t i;

    (void)state;
    alone_begin(&t, 0, 1000000, 0);
    for (i = 1; i <= 1000000; i++) {
        (void)alone_now(&t, 1001000 + i, i);
    }
    assert_int_equal(alone_now(&t, 1001000 + i, i), 1001000 + i);
}

/* It does not answer less than a stamp that was applied. */
static void an_applied_stamp_is_a_floor(void **state)
{
    struct cluster_time t = {0};

    (void)state;
    alone_begin(&t, 0, 1000, 0);
    cluster_time_seen(&t, 9000);
    assert_int_equal(alone_now(&t, 1001, 1), 9000);
    cluster_time_begin(&t, 0, 2000, 1);
    assert_int_equal(alone_now(&t, 2001, 2), 9000);
}

/* A follower whose wall clock is an hour ahead begins its term where the leader before
 * it was, not where its own clock is: after a second, and after a day, in which a slow
 * pull would have become minutes. */
static void a_wrong_wall_clock_does_not_lead(void **state)
{
    static const int64_t follows_ms[] = {1000, 24 * HOUR_MS};

    (void)state;
    for (int i = 0; i < 2; i++) {
        struct cluster_time t = {0};
        int64_t end = follows_ms[i];

        cluster_time_start(&t, 0, 1000000 + HOUR_MS, 0);
        for (int64_t at = 0; at <= end; at += 1000) {
            clocks_of_three(&t, 1000000, HOUR_MS);
            cluster_time_told(&t, 1000000 + at, true, at);
            assert_int_equal(
                cluster_time_now(&t, 1000000 + HOUR_MS + at + 999, at + 999),
                1000000 + at + 999);
        }
        end += 1000;
        cluster_time_begin(&t, 1000000 + end, 1000000 + HOUR_MS + end, end);
        assert_int_equal(cluster_time_now(&t, 1000000 + HOUR_MS + end, end),
                         1000000 + end);
    }
}

/* While it leads, its own wall clock is one of three, and nothing is drawn to it: a delay
 * of a day ends after a day. */
static void the_wall_clock_of_a_leader_is_one_of_three(void **state)
{
    static const int64_t ahead_ms[] = {HOUR_MS, -HOUR_MS};

    (void)state;
    for (int i = 0; i < 2; i++) {
        struct cluster_time t = {0};
        int64_t at;

        cluster_time_start(&t, 0, 1000000, 0);
        clocks_of_three(&t, 1000000, 0);
        cluster_time_begin(&t, 0, 1000000, 0);
        clocks_of_three(&t, 1000000, ahead_ms[i]);
        for (at = 0; at < 24 * HOUR_MS; at += 500) {
            (void)cluster_time_now(&t, 1000000 + ahead_ms[i] + at, at);
        }
        assert_int_equal(cluster_time_now(&t, 1000000 + ahead_ms[i] + at, at),
                         1000000 + at);
    }
}

/* Who led before it heard of any other leader, and leads again after its wall clock has
 * jumped, goes on with the time of its last term. */
static void a_second_term_goes_on_from_the_first(void **state)
{
    struct cluster_time t = {0};

    (void)state;
    cluster_time_start(&t, 0, 900000, 0);
    cluster_time_begin(&t, 0, 1000000, 0); /* the clock was set meanwhile */
    assert_int_equal(alone_now(&t, 1000000, 0), 1000000);
    cluster_time_end(&t, 1000000, 0);
    cluster_time_begin(&t, 1005000, 1006000 + HOUR_MS, 6000);
    assert_in_range(alone_now(&t, 1006000 + HOUR_MS, 6000), 1006000, 1006010);
}

/* When everybody has just started, one wrong clock of three begins no time, nor does one
 * of two that is ahead. */
static void the_first_term_begins_with_most_clocks(void **state)
{
    int64_t two_ms[] = {1000000 + HOUR_MS, 1000000};
    struct clock_range range = clock_range_of(two_ms, 2, 3);
    struct cluster_time t = {0};

    (void)state;
    cluster_time_start(&t, 0, 1000000 + HOUR_MS, 0);
    clocks_of_three(&t, 1000000, HOUR_MS);
    cluster_time_begin(&t, 0, 1000000 + HOUR_MS, 0);
    assert_int_equal(cluster_time_now(&t, 1000000 + HOUR_MS, 0), 1000000);
    t = (struct cluster_time){0};
    cluster_time_start(&t, 0, 1000000 + HOUR_MS, 0);
    cluster_time_clocks(&t, &range);
    cluster_time_begin(&t, 0, 1000000 + HOUR_MS, 0);
    assert_int_equal(cluster_time_now(&t, 1000000 + HOUR_MS, 0), 1000000);
}

/* A report that was late on its way does not set a follower back: the monotonic clock of
 * its sender tells by how much. One that is very late says nothing. */
static void a_late_report_does_not_set_back(void **state)
{
    struct travel travel = {0};
    int64_t late_ms = -1;

    (void)state;
    assert_true(travel_hear(&travel, 7, 500000, 1000, &late_ms));
    assert_int_equal(late_ms, 0);
    assert_true(travel_hear(&travel, 7, 501100, 3000, &late_ms));
    assert_in_range(late_ms, 898, 900);
    assert_false(travel_hear(&travel, 7, 502000, 6000, &late_ms));
    assert_true(travel_hear(&travel, 7, 506000, 7000, &late_ms));
    assert_int_equal(late_ms, 0);
    /* Another process may have another monotonic clock. */
    assert_true(travel_hear(&travel, 8, 20, 8000, &late_ms));
    assert_int_equal(late_ms, 0);
    /* The machine of the other one slept for an hour: it is believed after a while. */
    for (int64_t at = 9000; at < 18000; at += 1000) {
        assert_int_equal(travel_hear(&travel, 8, at - 8000 - HOUR_MS, at, &late_ms),
                         at >= 17000);
    }
    assert_int_equal(late_ms, 0);
}

static void a_short_sleep_of_the_sender_sets_nothing_forward(void **state)
{
    (void)state;
    assert_int_equal(travel_correct(5000, 1500, 5000), 5000); /* It has slept. */
    assert_int_equal(travel_correct(5000, 1500, 6500), 6500); /* The report was late. */
    assert_int_equal(travel_correct(5000, 1500, 9000), 6500);
    assert_int_equal(travel_correct(5000, 1500, 1000), 5000);
}

/* One wrong clock of three or more does not count; of two nobody knows which it is, so
 * both count. */
static void the_clock_in_the_middle_counts(void **state)
{
    static const struct {
        int64_t clocks_ms[5];
        uint32_t known, voters;
        int64_t low_ms, high_ms;
        bool agreed;
    } cases[] = {
        {{0, 86400000, -5}, 3, 3, 0, 0, true},
        {{0, 9000, 9001, -3600000}, 4, 4, 0, 9000, false},
        {{0, 5000}, 2, 2, 0, 5000, false},
        {{0, 1500}, 2, 3, 0, 1500, true},
        {{0, 5000}, 2, 3, 0, 5000, false},
        {{7}, 1, 1, 7, 7, true},
        {{7}, 1, 3, INT64_MIN, INT64_MAX, false},
        {{0, 1, 2, 3}, 4, 5, 1, 2, true},
        {{5, 5, 5, 1000000, 1000000}, 5, 5, 5, 5, true},
        {{5, 2000000, 3000000}, 3, 3, 2000000, 2000000, false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int64_t clocks_ms[5];
        struct clock_range r;

        for (int k = 0; k < 5; k++) {
            clocks_ms[k] = cases[i].clocks_ms[k];
        }
        r = clock_range_of(clocks_ms, cases[i].known, cases[i].voters);
        assert_int_equal(r.low_ms, cases[i].low_ms);
        assert_int_equal(r.high_ms, cases[i].high_ms);
        assert_int_equal(r.agreed, cases[i].agreed);
    }
}

/* All clocks of a cluster were two hours behind at its start, and are put right: after
 * 30 s in which most agree it steps forward. One clock alone, or two that do not agree,
 * never cause it. */
static void it_steps_when_most_clocks_agree(void **state)
{
    static const struct {
        int64_t ahead_ms[3];
        int64_t owes_ms;
    } cases[] = {
        {{2 * HOUR_MS, 2 * HOUR_MS, 2 * HOUR_MS}, 2 * HOUR_MS},
        {{0, 2 * HOUR_MS, 2 * HOUR_MS + 1000}, 2 * HOUR_MS},
        {{0, 2 * HOUR_MS, 0}, 0},
        {{0, 2 * HOUR_MS, HOUR_MS}, 0},
        {{-HOUR_MS, -HOUR_MS, -HOUR_MS}, 0},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cluster_time t = {0};
        int64_t owes_ms = 0;
        int64_t at;

        cluster_time_start(&t, 0, 1000000, 0);
        clocks_of_three(&t, 1000000, 0);
        cluster_time_begin(&t, 0, 1000000, 0);
        for (at = 1000; at <= 120000 && owes_ms == 0; at += 1000) {
            int64_t clocks_ms[3];
            struct clock_range range;

            for (int k = 0; k < 3; k++) {
                clocks_ms[k] = 1000000 + cases[i].ahead_ms[k];
            }
            range = clock_range_of(clocks_ms, 3, 3);
            cluster_time_clocks(&t, &range);
            owes_ms = cluster_time_owes(&t, 1000000 + cases[i].ahead_ms[0] + at, at);
        }
        assert_in_range(owes_ms + 100, cases[i].owes_ms, cases[i].owes_ms + 100);
        if (owes_ms > 0) {
            assert_int_equal(at, 32000);
            cluster_time_step(&t, owes_ms);
            assert_int_equal(cluster_time_now(&t, 0, at - 1000),
                             1000000 + 2 * HOUR_MS + at - 1000);
        }
    }
}

/* A step counts when the entry that holds the leases is committed. Until then nobody is
 * told of it, and a term that ends before takes it back. */
static void a_step_that_is_not_committed_is_none(void **state)
{
    struct cluster_time t = {0};

    (void)state;
    alone_begin(&t, 0, 1000000, 0);
    for (int committed = 0; committed < 2; committed++) {
        int64_t before_ms = alone_now(&t, 1000000, 0);

        assert_true(cluster_time_may_tell(&t));
        cluster_time_step(&t, HOUR_MS);
        assert_int_equal(alone_now(&t, 1000000, 0), before_ms + HOUR_MS);
        assert_false(cluster_time_may_tell(&t));
        cluster_time_stepped(&t, committed != 0);
        assert_true(cluster_time_may_tell(&t));
        assert_int_equal(alone_now(&t, 1000000, 0), before_ms + committed * HOUR_MS);
    }
    /* The next leader speaks before the outcome is known. */
    cluster_time_step(&t, HOUR_MS);
    cluster_time_told(&t, 1000500, true, 500);
    cluster_time_stepped(&t, false);
    assert_int_equal(cluster_time_now(&t, 1000500, 500), 1000500);
}

/* The offset takes up a gap of hours at once, and is not slewed away. It is used up before cluster
 * time steps. */
static void the_offset_follows_most_clocks(void **state)
{
    const int64_t wall_ms = 1000 * (int64_t)HOUR_MS;
    const int64_t ahead_ms = wall_ms + 8 * HOUR_MS;
    struct cluster_time t = {0};

    (void)state;
    alone_begin(&t, ahead_ms, wall_ms, 0);
    assert_int_equal(cluster_time_adjust_offset(&t, wall_ms, 0),
                     0); /* no clock is known */
    clocks_of_three(&t, ahead_ms, -8 * HOUR_MS);
    assert_int_equal(cluster_time_adjust_offset(&t, wall_ms, 0),
                     0); /* one is not enough */
    clocks_of_three(&t, wall_ms, 0);
    assert_int_equal(cluster_time_adjust_offset(&t, wall_ms, 0), 8 * HOUR_MS);
    assert_int_equal(cluster_time_now(&t, wall_ms + HOUR_MS, HOUR_MS),
                     ahead_ms + HOUR_MS);
    assert_true(cluster_time_is_settled(&t));
    assert_int_equal(cluster_time_far_ahead(&t, 0, wall_ms + HOUR_MS, HOUR_MS),
                     8 * HOUR_MS);

    clocks_of_three(&t, wall_ms + 9 * HOUR_MS, 0);
    assert_int_equal(cluster_time_adjust_offset(&t, wall_ms, HOUR_MS), -8 * HOUR_MS);
    assert_int_equal(cluster_time_far_ahead(&t, 0, wall_ms, HOUR_MS), -HOUR_MS);

    /* A clock before 1970 would give an offset that no entry can carry. */
    clocks_of_three(&t, -2 * HOUR_MS, 0);
    assert_int_equal(cluster_time_adjust_offset(&t, -HOUR_MS, HOUR_MS), 0);
}

/* The hour since the last entry may have been a correction of the clock. */
static void a_restart_uses_up_the_offset(void **state)
{
    const int64_t wall_ms = 1000 * (int64_t)HOUR_MS;
    struct cluster_time t = {.offset_ms = 8 * HOUR_MS};

    (void)state;
    alone_begin(&t, wall_ms - HOUR_MS, wall_ms, 0);
    assert_int_equal(alone_now(&t, wall_ms, 0), wall_ms);
    assert_int_equal(t.offset_ms, 0);

    t = (struct cluster_time){.offset_ms = 8 * HOUR_MS};
    alone_begin(&t, wall_ms + 7 * HOUR_MS, wall_ms, 0);
    assert_int_equal(alone_now(&t, wall_ms, 0), wall_ms + 7 * HOUR_MS);
    assert_int_equal(t.offset_ms, 7 * HOUR_MS);
    assert_int_equal(cluster_time_adjust_offset(&t, wall_ms, 0), 0);
    (void)alone_now(&t, wall_ms - HOUR_MS, 0);
    assert_int_equal(cluster_time_adjust_offset(&t, wall_ms - HOUR_MS, 0), HOUR_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_term_begins_at_the_later_of_both),
        cmocka_unit_test(it_follows_a_steady_wall_clock),
        cmocka_unit_test(c02_a_jump_ahead_is_slewed),
        cmocka_unit_test(a_jump_back_is_slewed),
        cmocka_unit_test(catching_up_shortens_a_duration_only_a_little),
        cmocka_unit_test(a_gap_of_a_second_is_closed),
        cmocka_unit_test(an_applied_stamp_is_a_floor),
        cmocka_unit_test(a_wrong_wall_clock_does_not_lead),
        cmocka_unit_test(the_wall_clock_of_a_leader_is_one_of_three),
        cmocka_unit_test(a_second_term_goes_on_from_the_first),
        cmocka_unit_test(the_first_term_begins_with_most_clocks),
        cmocka_unit_test(a_late_report_does_not_set_back),
        cmocka_unit_test(a_short_sleep_of_the_sender_sets_nothing_forward),
        cmocka_unit_test(the_clock_in_the_middle_counts),
        cmocka_unit_test(it_steps_when_most_clocks_agree),
        cmocka_unit_test(a_step_that_is_not_committed_is_none),
        cmocka_unit_test(the_offset_follows_most_clocks),
        cmocka_unit_test(a_restart_uses_up_the_offset),
    };

    return cmocka_run_group_tests_name("cluster_time", tests, NULL, NULL);
}
