/* test_discard_rule.c: when a node may discard its state. tests/whole/disaster.c searches the
 * orders of events; this checks each row of the rule, and what a mixed cluster relies on. */
#include "raftlog/node/refill/discard_rule.h"
#include "tests/lib/test.h"

#define NOW_MS 100000
#define COMMIT 50U
#define ALL    (~0U << DISCARD_ROLLED_BACK & ~(~0U << DISCARD_CAUSES))

#define BIT(cause) (1U << DISCARD_##cause)

/* Node 1 leads, node 3 asks, and nothing else is wrong. */
static struct discard_view good_view(void)
{
    return (struct discard_view){
        .raft_id = 3,
        .now_ms = NOW_MS,
        .is_verified = true,
        .state_fits = true,
        .is_followed = true,
        .led_ms = DISCARD_TURN_MS + 1,
        .commit = COMMIT,
        .earlier_commit = COMMIT - 10,
        .voter_count = 3,
        .voters = {{1, true, true, COMMIT},
                   {2, true, true, COMMIT},
                   {3, true, true, COMMIT}},
    };
}

static unsigned permitted_causes(struct discard_view v)
{
    unsigned causes = 0;

    for (v.cause = DISCARD_NONE; v.cause < DISCARD_CAUSES; v.cause++) {
        causes |= discard_is_permitted(&v) ? 1U << v.cause : 0;
    }
    return causes;
}

#define EXPECT_WITH(change, causes)                                                    \
    do {                                                                               \
        struct discard_view v = good_view();                                           \
                                                                                       \
        change;                                                                        \
        assert_int_equal(permitted_causes(v), causes);                                 \
    } while (0)

static void every_cause_needs_a_majority_and_its_turn(void **state)
{
    (void)state;
    assert_int_equal(permitted_causes(good_view()), ALL);
    EXPECT_WITH(v.is_followed = false, 0);
    EXPECT_WITH(v.voters[1].confirms = false, 0);
    EXPECT_WITH(v.voters[1].stored = COMMIT - 11, 0);
    EXPECT_WITH(v.refused_ms = NOW_MS - 1000, 0);
    EXPECT_WITH((v.permitted_id = 2, v.permitted_ms = NOW_MS - DISCARD_TURN_MS), 0);
    EXPECT_WITH((v.permitted_id = 2, v.permitted_ms = NOW_MS - DISCARD_TURN_MS - 1),
                ALL);
    EXPECT_WITH((v.permitted_id = 3, v.permitted_ms = NOW_MS), ALL);
}

static void each_cause_has_its_own_needs(void **state)
{
    (void)state;
    EXPECT_WITH(v.led_ms = DISCARD_TURN_MS, BIT(ROLLED_BACK) | BIT(UNLOADABLE));
    EXPECT_WITH(v.voters[1].stored = COMMIT - 1,
                BIT(OVERTAKEN) | BIT(DIVERGED) | BIT(REPAIRED));
    EXPECT_WITH(v.woke_ms = v.now_ms - DISCARD_TURN_MS, 0);
    EXPECT_WITH(v.woke_ms = v.now_ms - DISCARD_TURN_MS - 1, ALL);
    EXPECT_WITH(v.is_verified = false, ALL & ~BIT(REPAIRED));
    EXPECT_WITH(v.lacks_message = true, ALL & ~(BIT(REPAIRED) | BIT(OUTGROWN)));
    EXPECT_WITH(v.state_fits = false, ALL & ~BIT(OUTGROWN));
    EXPECT_WITH(v.voters[1].is_healthy = false, ALL & ~BIT(OUTGROWN));
}

static void the_kept_index_is_that_of_a_majority_without_the_node(void **state)
{
    struct discard_view v = good_view();

    (void)state;
    v.cause = DISCARD_DIVERGED;
    v.voter_count = 5;
    v.voters[1].stored = 45;
    v.voters[3] = (struct discard_voter){4, true, true, 42};
    v.voters[4] = (struct discard_voter){5, true, true, 48};
    assert_int_equal(discard_kept_index(&v), 45);
    v.voters[4].confirms = false;
    assert_int_equal(discard_kept_index(&v), 42);
    v.voters[3].confirms = false;
    assert_int_equal(discard_kept_index(&v), 0);
}

static enum discard_action action(enum discard_cause cause,
                                  struct discard_permission permission, uint64_t term,
                                  uint64_t last_index)
{
    return discard_action_for(cause, &permission,
                              (struct discard_log){term, last_index});
}

static void a_node_discards_only_what_its_permission_covers(void **state)
{
    const struct discard_permission fresh = {DISCARD_VALID_MS, false, 7, COMMIT};
    const struct discard_permission expired = {DISCARD_VALID_MS + 1, false, 7, COMMIT};
    const struct discard_permission before_sleep = {0, true, 7, COMMIT};
    const struct discard_permission of_older_release = {0, false, 7, 0};

    (void)state;
    assert_int_equal(action(DISCARD_DIVERGED, fresh, 7, COMMIT), DISCARD_NOW);
    assert_int_equal(action(DISCARD_DIVERGED, fresh, 7, COMMIT + 1), DISCARD_PAUSE);
    assert_int_equal(action(DISCARD_DIVERGED, fresh, 8, COMMIT), DISCARD_IGNORE);
    assert_int_equal(action(DISCARD_OUTGROWN, fresh, 6, COMMIT + 1), DISCARD_NOW);
    assert_int_equal(action(DISCARD_ROLLED_BACK, fresh, 8, COMMIT + 1), DISCARD_NOW);
    assert_int_equal(action(DISCARD_DIVERGED, of_older_release, 7, COMMIT),
                     DISCARD_NOW);
    assert_int_equal(action(DISCARD_NONE, fresh, 7, COMMIT), DISCARD_IGNORE);
    for (enum discard_cause cause = DISCARD_ROLLED_BACK; cause < DISCARD_CAUSES;
         cause++) {
        assert_int_equal(action(cause, expired, 7, COMMIT), DISCARD_IGNORE);
        assert_int_equal(action(cause, before_sleep, 7, COMMIT), DISCARD_IGNORE);
        assert_non_null(discard_texts_of(cause)->remedy);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_cause_needs_a_majority_and_its_turn),
        cmocka_unit_test(each_cause_has_its_own_needs),
        cmocka_unit_test(the_kept_index_is_that_of_a_majority_without_the_node),
        cmocka_unit_test(a_node_discards_only_what_its_permission_covers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
