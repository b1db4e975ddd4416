/* test_gateway_deferred.c: the list of work that waits for the end of a turn. */
#include "broker/gateway/net/deferred.h"
#include "tests/lib/test.h"

static struct deferred one, other;
static char trace[8];

static void record(void *ctx)
{
    trace[strlen(trace)] = *(const char *)ctx;
}

static void record_and_repeat(void *ctx)
{
    record(ctx);
    deferred_add(&other, record, "c");
}

static void work_runs_once_and_in_order(void **state)
{
    (void)state;
    deferred_add(&one, record, "x");
    deferred_add(&other, record_and_repeat, "b");
    deferred_add(&one, record, "a");
    assert_string_equal(trace, "");
    assert_true(deferred_run());
    assert_false(deferred_is_pending(&other));
    assert_false(deferred_run());
    assert_string_equal(trace, "abc");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(work_runs_once_and_in_order)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
