/* test_tenant_levels.c: the tenants of SQS take turns from level 7 on. */
#include "tests/unit/raftlog/queue_rig.h"

/* Send two messages for a noisy tenant, and then one for a quiet one. */
static void send_backlog(struct rig *r)
{
    static const char *const tenants[] = {"noisy", "noisy", "quiet"};

    for (size_t i = 0; i < sizeof tenants / sizeof tenants[0]; i++) {
        (void)send_one(r, "q",
                       (struct op_send_entry){.body = slice_text(tenants[i]),
                                              .attributes = rig_attribute_text(
                                                  r, "AWS.GroupId", tenants[i])});
    }
}

static void a_message_that_is_sent_below_level_7_gets_no_tenant(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    send_backlog(r);
    rig_level(r, 7);
    assert_string_equal(initials(r, rig_receive(r, "q", 3)), "nnq");
    send_backlog(r);
    assert_string_equal(initials(r, rig_receive(r, "q", 3)), "nqn");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_at(6, a_message_that_is_sent_below_level_7_gets_no_tenant, setup_q,
                    rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
