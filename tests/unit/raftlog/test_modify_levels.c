/* test_modify_levels.c: what MODIFY accepts at older levels. */
#include "tests/unit/raftlog/queue_rig.h"

static void a_cursor_that_remembers_a_change_is_rejected_below_level_7(void **state)
{
    static const uint8_t cursor[9] = {[8] = 1};
    struct rig *r = *state;
    const struct op_request cancel = {
        .op = OP_MODIFY,
        .modify = {.queue = slice_text("q"),
                   .kind = MODIFY_CANCEL,
                   .key = slice_text("k"),
                   .cursor = slice_of(cursor, sizeof cursor)}};
    /* The keys are a msgpack array with the one string "k". */
    const struct op_send_entry entry = {.body = slice_text("x"),
                                        .keys = slice_text("\x91\xa1k"),
                                        .delay = {true, 1000}};

    (void)send_one(r, "q", entry);
    assert_int_equal(rig_apply(r, &cancel)->error.status, HF_E_INVALID_ARGUMENT);
    expect_state(r, "q", 0, 0, 1, 0);
    rig_cross(r, 7);
    assert_int_equal(rig_apply(r, &cancel)->error.status, HF_OK);
    expect_state(r, "q", 0, 0, 0, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(6, a_cursor_that_remembers_a_change_is_rejected_below_level_7,
                      setup_q, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
