/* test_loss_levels.c: changes that delete data without `force` at older levels. */
#include "tests/unit/raftlog/queue_rig.h"

static int set_budget(struct rig *r, uint64_t bytes)
{
    const struct op_request request = {.op = OP_POLICY_SET,
                                       .policy_set = {.pattern = slice_text("q"),
                                                      .attributes = slice_text("\x80"),
                                                      .max_total_bytes = bytes}};

    return rig_apply(r, &request)->error.status;
}

static void keep_a_result(struct rig *r)
{
    assert_int_equal(set_budget(r, 1 << 20), HF_OK);
    (void)rig_send(r, "q", "x");
    assert_int_equal(
        rig_settle(r, "q", SETTLE_ACK, take_next(r, "q"), -1)->error.status, HF_OK);
}

static void a_budget_that_deletes_results_needs_no_force_below_level_11(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "keep_finished", 3600000), HF_OK);
    keep_a_result(r);
    assert_int_equal(set_budget(r, 1), HF_OK);
    keep_a_result(r);
    rig_cross(r, 11);
    assert_int_equal(set_budget(r, 1), HF_E_FORCE_REQUIRED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(10, a_budget_that_deletes_results_needs_no_force_below_level_11,
                      setup_q, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
