/* test_recur_levels.c: what a recurring rule costs at older levels.
 *
 * The cost decides how many rules one FIRE fires, so all nodes must agree on it. */
#include "tests/unit/raftlog/queue_rig.h"

#define EVERY_MS 1000

static void a_large_firing_costs_one_record_below_level_7(void **state)
{
    static const uint8_t body[32768];
    struct rig *r = *state;
    struct op_send_entry job = {.body = slice_of(body, sizeof body)};
    const struct op_request rule = {.op = OP_RECUR_SET,
                                    .recur_set = {.queue = slice_text("q"),
                                                  .key = slice_text("large"),
                                                  .template = &job,
                                                  .every_ms = EVERY_MS,
                                                  .catch_up = CATCH_UP_ONE,
                                                  .overlap = OVERLAP_ALLOW}};

    assert_int_equal(rig_apply(r, &rule)->error.status, HF_OK);
    r->now_ms += EVERY_MS;
    assert_int_equal(rig_fire(r, 0), 1);
    rig_cross(r, 7);
    r->now_ms += EVERY_MS;
    assert_true(rig_fire(r, 0) > 1);
    expect_state(r, "q", 2, 0, 0, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(6, a_large_firing_costs_one_record_below_level_7, setup_q,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
