/* test_pace_rule.c: the limits of the rule for slow and stuck nodes. */
#include "raftlog/node/health/pace_rule.h"

#include "tests/lib/test.h"

static enum condition with_syncs(int64_t own_ms, int64_t others_ms,
                                 enum condition before)
{
    return pace_rule(&(struct pace_facts){.before = before,
                                          .election_ms = 300,
                                          .usual_ms[PACE_SYNC] = own_ms,
                                          .latest_ms[PACE_SYNC] = own_ms,
                                          .baseline_ms[PACE_SYNC] = others_ms});
}

static void slow_is_above_a_floor_and_relative(void **state)
{
    (void)state;
    assert_int_equal(with_syncs(15, 0, CONDITION_OK), CONDITION_OK);
    assert_int_equal(with_syncs(16, 0, CONDITION_OK), CONDITION_SLOW_SYNC);
    assert_int_equal(with_syncs(400, 100, CONDITION_OK), CONDITION_OK);
    assert_int_equal(with_syncs(401, 100, CONDITION_OK), CONDITION_SLOW_SYNC);
    assert_int_equal(with_syncs(5000, PACE_UNKNOWN, CONDITION_OK), CONDITION_OK);
}

static void a_slow_node_recovers_at_half_of_the_limit(void **state)
{
    (void)state;
    assert_int_equal(with_syncs(201, 100, CONDITION_SLOW_SYNC), CONDITION_SLOW_SYNC);
    assert_int_equal(with_syncs(200, 100, CONDITION_SLOW_SYNC), CONDITION_OK);
}

static void long_waits_that_have_ended_make_no_node_slow(void **state)
{
    struct pace_facts f = {
        .before = CONDITION_OK, .election_ms = 300, .baseline_ms[PACE_SYNC] = 50};
    struct pace_meter m = {0};

    (void)state;
    for (unsigned i = 1; i <= PACE_SAMPLES; i++) {
        pace_meter_end_second(&m, i < PACE_SAMPLES ? 400 : 50);
    }
    f.usual_ms[PACE_SYNC] = pace_meter_usual(&m, PACE_SYNC);
    f.latest_ms[PACE_SYNC] = pace_meter_latest(&m);
    assert_int_equal(pace_rule(&f), CONDITION_OK);
    f.before = CONDITION_SLOW_SYNC;
    assert_int_equal(pace_rule(&f), CONDITION_SLOW_SYNC);
}

static void two_bad_seconds_count_only_for_the_others(void **state)
{
    struct pace_meter m = {0};

    (void)state;
    pace_meter_end_second(&m, 900);
    pace_meter_end_second(&m, 1900);
    pace_meter_end_second(&m, 0); /* An idle second is no sample. */
    assert_int_equal(pace_meter_worst(&m, PACE_SYNC), PACE_UNKNOWN);
    for (int i = 0; i < 95; i++) {
        pace_meter_add(&m, i == 0 ? 50 : 1);
    }
    pace_meter_end_second(&m, 0);
    assert_int_equal(pace_meter_usual(&m, PACE_SYNC), 3);
    assert_int_equal(pace_meter_worst(&m, PACE_SYNC), 1900);
    assert_int_equal(pace_meter_worst(&m, PACE_LINK), PACE_UNKNOWN);
}

static void the_baseline_is_what_half_of_the_others_achieve(void **state)
{
    const int64_t figures_ms[] = {70, 5, 900, 1};

    (void)state;
    assert_int_equal(pace_baseline(figures_ms, 0), PACE_UNKNOWN);
    assert_int_equal(pace_baseline(figures_ms, 1), 70);
    assert_int_equal(pace_baseline(figures_ms, 2), 5);
    assert_int_equal(pace_baseline(figures_ms, 4), 5);
}

static void stuck_names_the_earliest_cause(void **state)
{
    struct pace_facts f = {
        .applied = 5, .stored = 5, .overdue = 6, .catching_up = true};

    (void)state;
    assert_int_equal(pace_rule(&f), CONDITION_CATCHING_UP);
    f.catching_up = false;
    assert_int_equal(pace_rule(&f), CONDITION_STUCK_BEHIND);
    f.stored = 6;
    assert_int_equal(pace_rule(&f), CONDITION_STUCK_APPLY);
    f.checkpoint_age_ms = PACE_STUCK_CHECKPOINT_MS;
    assert_int_equal(pace_rule(&f), CONDITION_STUCK_CHECKPOINT);
    f.sync_age_ms = PACE_STUCK_MS;
    assert_int_equal(pace_rule(&f), CONDITION_STUCK_SYNC);
}

static void raising_a_second_never_lowers_it(void **state)
{
    struct pace_meter m = {0};

    (void)state;
    pace_meter_add(&m, 14);
    pace_meter_raise(&m, 130);
    pace_meter_end_second(&m, 0);
    assert_int_equal(pace_meter_latest(&m), 130);
    pace_meter_add(&m, 14);
    pace_meter_raise(&m, 1);
    pace_meter_end_second(&m, 0);
    assert_int_equal(pace_meter_latest(&m), 14);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(slow_is_above_a_floor_and_relative),
        cmocka_unit_test(a_slow_node_recovers_at_half_of_the_limit),
        cmocka_unit_test(long_waits_that_have_ended_make_no_node_slow),
        cmocka_unit_test(two_bad_seconds_count_only_for_the_others),
        cmocka_unit_test(the_baseline_is_what_half_of_the_others_achieve),
        cmocka_unit_test(stuck_names_the_earliest_cause),
        cmocka_unit_test(raising_a_second_never_lowers_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
