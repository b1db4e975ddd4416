/* test_unused_levels.c: what a leader logs about an unused queue at older levels. */
#include "tests/unit/raftlog/queue_rig.h"

static bool is_recorded(struct rig *r)
{
    struct machine_queue q;
    struct machine_use use;

    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    assert_true(machine_queue_use(r->machine, q.number, &use));
    return use.is_recorded;
}

static void the_unused_time_is_not_logged_below_level_8(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "delete_unused_after", 3600000), HF_OK);
    assert_false(is_recorded(r));
    rig_cross(r, 8);
    assert_true(is_recorded(r));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(7, the_unused_time_is_not_logged_below_level_8, setup_q,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
