/* test_grant_levels.c: permissions that wait for a level of the cluster. */
#include "tests/unit/raftlog/frozen_rig.h"

static int grant(struct rig *r, uint32_t rights)
{
    return STATUS_OF(r, GRANT_SET, grant_set, .user = slice_text("ann"),
                     .scope = slice_text("*"), .rights = rights);
}

static void schedule_and_backup_cannot_be_granted_below_level_5(void **state)
{
    struct rig *r = *state;

    MUST(r, USER_SET, user_set, .user = slice_text("ann"));
    assert_int_equal(grant(r, RIGHT_SEND), HF_OK);
    assert_int_equal(grant(r, RIGHT_SCHEDULE), HF_E_UNSUPPORTED);
    assert_int_equal(grant(r, RIGHT_BACKUP), HF_E_UNSUPPORTED);
    rig_level(r, 5);
    assert_int_equal(grant(r, RIGHT_SCHEDULE), HF_OK);
    assert_int_equal(grant(r, RIGHT_BACKUP), HF_OK);
}

#define AT_LEVEL(level, f) rig_test_at(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(4, schedule_and_backup_cannot_be_granted_below_level_5),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
