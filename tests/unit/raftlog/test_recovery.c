/* test_recovery.c: what the model does not reach of RECOVER: the bound of its records. */
#include "proto/bytes.h"
#include "raftlog/machine/undo/recovery.h"
#include "tests/unit/raftlog/queue_rig.h"

/* Returns the recorded epoch. */
static uint32_t recover(struct rig *r, const char *queue, uint32_t number,
                        uint32_t epoch)
{
    uint8_t hash[32] = {0};
    const struct op_request request = {.op = OP_RECOVER,
                                       .recover = {.queue = slice_text(queue),
                                                   .hash = slice_of(hash, sizeof hash),
                                                   .epoch = epoch}};

    bytes_put_u32(hash, number);
    rig_fresh(r);
    return rig_apply(r, &request)->recover.epoch;
}

static void the_undo_that_changed_longest_ago_is_forgotten(void **state)
{
    struct rig *r = *state;

    for (uint32_t i = 0; i < RECOVERIES_MAX; i++) {
        assert_int_equal(recover(r, "q", i, 1), 1);
    }
    assert_int_equal(recover(r, "q", 0, 2), 2);
    assert_int_equal(recover(r, "other", 0, 0), 0);
    assert_int_equal(recover(r, "q", 1, 0), 1);
    assert_int_equal(recover(r, "other", 0, 1), 1);
    assert_int_equal(recover(r, "q", 0, 0), 2);
    assert_int_equal(recover(r, "q", 1, 0), 0);
    assert_int_equal(recover(r, "q", 2, 0), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_undo_that_changed_longest_ago_is_forgotten,
                                        rig_setup, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
