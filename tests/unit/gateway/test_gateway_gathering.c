/* test_gateway_gathering.c: for whom commands of beanstalkd wait, and how long. */
#include "broker/gateway/doors/beanstalk/gathering.h"
#include "tests/lib/test.h"

/* Both are answered, and the first sends a command 10 us later. Returns its wait. */
static int64_t first_returns(struct gathering *g, struct pace p[2], int64_t now_us)
{
    beanstalk_gathering_answer(g, &p[0], now_us);
    beanstalk_gathering_answer(g, &p[1], now_us);
    assert_int_equal(beanstalk_gathering_wait_us(g, now_us), 0);
    beanstalk_gathering_command(g, &p[0], now_us + 10);
    return beanstalk_gathering_wait_us(g, now_us + 10);
}

static void a_command_waits_until_the_prompt_connections_are_back(void **state)
{
    struct gathering g = {0};
    struct pace p[2] = {0};

    (void)state;
    assert_int_equal(first_returns(&g, p, 1000), 0);
    beanstalk_gathering_command(&g, &p[1], 1020);
    assert_int_equal(beanstalk_gathering_wait_us(&g, 1020), 0);
    assert_int_equal(first_returns(&g, p, 2000), GATHERING_US - 10);
    beanstalk_gathering_command(&g, &p[1], 2020);
    assert_int_equal(beanstalk_gathering_wait_us(&g, 2020), 0);
}

static void a_connection_that_was_late_is_not_expected(void **state)
{
    struct gathering g = {0};
    struct pace p[2] = {{.prompt = true}, {.prompt = true}};

    (void)state;
    assert_true(first_returns(&g, p, 1000) > 0);
    beanstalk_gathering_command(&g, &p[1], 1000 + GATHERING_US);
    assert_int_equal(beanstalk_gathering_wait_us(&g, 1000 + GATHERING_US), 0);
    assert_int_equal(first_returns(&g, p, 2000), 0);
}

static void further_answers_do_not_prolong_the_wait(void **state)
{
    struct gathering g = {0};
    struct pace p[3] = {{.prompt = true}, {.prompt = true}, {.prompt = true}};

    (void)state;
    assert_true(first_returns(&g, p, 1000) > 0);
    beanstalk_gathering_answer(&g, &p[2], 999 + GATHERING_US);
    assert_int_equal(beanstalk_gathering_wait_us(&g, 999 + GATHERING_US), 1);
    assert_int_equal(beanstalk_gathering_wait_us(&g, 1001 + GATHERING_US), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_command_waits_until_the_prompt_connections_are_back),
        cmocka_unit_test(a_connection_that_was_late_is_not_expected),
        cmocka_unit_test(further_answers_do_not_prolong_the_wait),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
