/* test_policy_levels.c: how older levels apply a policy to existing queues. */
#include "tests/unit/raftlog/frozen_rig.h"

#define QUEUES   32U
#define POLICIES 64U
#define HOUR_MS  3600000LL

static struct op_reply *set_existing(struct rig *r, const char *attribute,
                                     long long value)
{
    return rig_apply(r, REQUEST(POLICY_SET, policy_set, .pattern = slice_text("q*"),
                                .attributes = rig_attribute(r, attribute, value),
                                .existing = true));
}

static void other_policies_do_not_shorten_a_step_below_level_7(void **state)
{
    struct rig *r = *state;
    const struct op_policy_set_reply *step;
    char name[16];

    for (uint32_t i = 0; i < QUEUES; i++) {
        (void)snprintf(name, sizeof name, "q%u", i);
        assert_int_equal(rig_create(r, name), HF_OK);
    }
    for (uint32_t i = 0; i < POLICIES; i++) {
        (void)snprintf(name, sizeof name, "other%u", i);
        MUST(r, POLICY_SET, policy_set, .pattern = slice_text(name),
             .attributes = rig_attribute(r, "lease", 1000));
    }
    step = &set_existing(r, "lease", 2000)->policy_set;
    assert_int_equal(step->changed, QUEUES);
    assert_null(step->after.data);

    rig_level(r, 7);
    step = &set_existing(r, "lease", 3000)->policy_set;
    assert_in_range(step->changed, 1, QUEUES - 1);
    assert_non_null(step->after.data);
}

static void a_policy_deletes_messages_without_force_below_level_11(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    (void)rig_send(r, "q", "old");
    r->now_ms += 2 * HOUR_MS;
    (void)rig_send(r, "q", "young");
    r->now_ms += 2 * HOUR_MS;
    assert_int_equal(set_existing(r, "retention", 3 * HOUR_MS)->error.status, HF_OK);
    (void)rig_fire_due(r);
    expect_state(r, "q", 1, 0, 0, 0);

    rig_level(r, 11);
    assert_int_equal(set_existing(r, "retention", HOUR_MS)->error.status,
                     HF_E_FORCE_REQUIRED);
}

#define AT_LEVEL(level, f) rig_test_at(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(6, other_policies_do_not_shorten_a_step_below_level_7),
        AT_LEVEL(10, a_policy_deletes_messages_without_force_below_level_11),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
