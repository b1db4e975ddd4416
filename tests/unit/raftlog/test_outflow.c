/* test_outflow.c: when entries that were sent are sent again. */
#include "raftlog/consensus/outflow_catch_up.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* Entries 6 to 8 were sent at the time 1000. */
static struct outflow sent(void)
{
    struct outflow o = {0};

    outflow_request(&o, 5, 3, 1000);
    assert_int_equal(o.next, 6);
    o.next = 9;
    o.heartbeat = false;
    return o;
}

static void a_repeated_request_sends_only_a_heartbeat(void **state)
{
    struct outflow o = sent();

    (void)state;
    outflow_request(&o, 5, 3, 3600000);
    assert_int_equal(o.next, 9);
    assert_true(o.heartbeat);
}

/* A rejection sends them again at once. */
static void a_rejection_sends_again_at_once(void **state)
{
    struct outflow o = sent();

    (void)state;
    outflow_refused(&o, 8, 5, 1001);
    outflow_request(&o, 5, 3, 1010);
    assert_int_equal(o.next, 6);
    assert_int_equal(o.end, 8);
}

static void a_rejection_that_shows_no_new_loss_sends_nothing(void **state)
{
    struct outflow o = sent();

    (void)state;
    outflow_refused(&o, 8, 5, 1000);          /* The frame may be from before the restart. */
    outflow_refused(&o, 6, 6, 1001);          /* The follower has confirmed that entry. */
    outflow_refused(&o, UINT64_MAX, 5, 1001); /* It answers a frame of an older term. */
    outflow_request(&o, 5, 3, 1010);
    assert_int_equal(o.next, 9);
}

/* What follows what was asked for before is added to it. */
static void a_request_that_goes_on_is_added(void **state)
{
    struct outflow o = {0};

    (void)state;
    outflow_request(&o, 5, 3, 1000);
    outflow_request(&o, 8, 2, 1001);
    assert_int_equal(o.next, 6);
    assert_int_equal(o.end, 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_repeated_request_sends_only_a_heartbeat),
        cmocka_unit_test(a_rejection_sends_again_at_once),
        cmocka_unit_test(a_rejection_that_shows_no_new_loss_sends_nothing),
        cmocka_unit_test(a_request_that_goes_on_is_added),
    };

    return cmocka_run_group_tests_name("outflow", tests, NULL, NULL);
}
