/* test_gateway_lane.c: the pace of a remoting consumer, which sizes its responses. */
#include "broker/gateway/doors/rocketmq/remoting/lane.h"
#include "tests/lib/test.h"

static void the_pace_is_the_better_of_the_last_two_periods(void **state)
{
    struct lane lane = {.acked = 500, .acked_ms = 1000};

    (void)state;
    assert_int_equal(lane_pace(&lane, 1099), 500);
    assert_int_equal(lane_pace(&lane, 1100), 500);
    lane.acked += 40;
    assert_int_equal(lane_pace(&lane, 1199), 500);
    assert_int_equal(lane_pace(&lane, 1200), 40);
    lane.acked += 70;
    assert_int_equal(lane_pace(&lane, 1200), 70);
}

static void a_consumer_that_stops_for_a_period_has_no_pace(void **state)
{
    struct lane lane = {.acked = 500, .acked_before = 600, .acked_ms = 1000};

    (void)state;
    assert_int_equal(lane_pace(&lane, 1200), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_pace_is_the_better_of_the_last_two_periods),
        cmocka_unit_test(a_consumer_that_stops_for_a_period_has_no_pace),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
