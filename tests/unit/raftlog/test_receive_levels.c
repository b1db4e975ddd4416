/* test_receive_levels.c: what a receive accepts at older levels. */
#include "tests/unit/raftlog/queue_rig.h"

static void a_long_filter_is_rejected_below_level_11(void **state)
{
    struct rig *r = *state;
    struct slice queue = slice_text("q");
    struct op_error error;
    char filter[LIMIT_FILTER + 1];
    const struct op_request receive = {
        .op = OP_RECEIVE,
        .receive = {.queues = &queue,
                    .queue_count = 1,
                    .max = 1,
                    .filter = slice_of(filter, sizeof filter)}};

    /* The filter is the tag "a", followed by spaces. */
    memset(filter, ' ', sizeof filter);
    filter[0] = 'a';
    /* The decoder would reject the request first, so it goes to the check directly. */
    assert_int_equal(machine_check(r->machine, &receive, &error),
                     HF_E_INVALID_ARGUMENT);
    rig_cross(r, 11);
    assert_int_equal(machine_check(r->machine, &receive, &error), HF_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(10, a_long_filter_is_rejected_below_level_11, setup_q,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
