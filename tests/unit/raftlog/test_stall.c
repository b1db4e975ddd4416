/* test_stall.c: which stalls of a leader give leases a grace period, and how long it is. */
#include "raftlog/node/propose/stall.h"

#include "proto/limits.h"
#include "tests/lib/test.h"

#define TURN_MS 10

static struct stall stall;
static uint64_t submitted;
static int64_t now_ms;

static int begin(void **state)
{
    (void)state;
    stall_begin(&stall, now_ms);
    return 0;
}

/* The loop turns for this long. Returns the grace period that is needed at the end. */
static int64_t pass(int64_t ms, uint32_t in_flight)
{
    for (const int64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms += TURN_MS) {
        (void)stall_watch(&stall, submitted, in_flight, now_ms);
    }
    return stall_watch(&stall, submitted, in_flight, now_ms);
}

static int64_t entry_takes(int64_t ms)
{
    submitted++;
    (void)pass(ms, 1);
    return pass(0, 0);
}

static void idle_and_busy_leaders_grant_nothing(void **state)
{
    (void)state;
    assert_int_equal(pass(60000, 0), 0);
    for (submitted = 4; submitted < 100; submitted++) {
        assert_int_equal(pass(STALL_MIN_MS - TURN_MS, 4), 0);
    }
}

static void grace_is_as_long_as_the_stall_up_to_its_limit(void **state)
{
    (void)state;
    assert_int_equal(entry_takes(2000), 2000);
    assert_int_equal(pass(1500, 0), 500);
    assert_int_equal(pass(600, 0), 0);
    now_ms += 100000; /* The loop does not turn. */
    assert_int_equal(pass(0, 0), LIMIT_GRACE_MS);
}

static void grace_is_extended_only_near_its_end(void **state)
{
    (void)state;
    submitted++;
    assert_int_equal(pass(2000, 1), 2000);
    stall_granted(&stall);
    assert_int_equal(pass(1000, 1), 0);
    assert_int_equal(pass(900, 1), 3900);
    stall_granted(&stall);
    assert_int_equal(pass(3800, 0), 0);
}

static void leases_expire_in_a_cluster_that_stays_slow(void **state)
{
    (void)state;
    for (int64_t ms = 0; ms < 600000; ms += 2000) {
        assert_int_equal(entry_takes(2000), ms < STALL_SERIES_MS ? 2000 : 0);
    }
    (void)pass(STALL_CALM_MS, 0);
    assert_int_equal(entry_takes(2000), 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(idle_and_busy_leaders_grant_nothing, begin),
        cmocka_unit_test_setup(grace_is_as_long_as_the_stall_up_to_its_limit, begin),
        cmocka_unit_test_setup(grace_is_extended_only_near_its_end, begin),
        cmocka_unit_test_setup(leases_expire_in_a_cluster_that_stays_slow, begin),
    };

    return cmocka_run_group_tests_name("stall", tests, NULL, NULL);
}
