/* test_shrink_rule.c: when a data file is shrunk, second by second. */
#include "raftlog/node/space/shrink_rule.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MIB   (1ull << 20)
#define NEVER (-1)

static const struct shrink_facts drained = {.now_ms = 1000,
                                            .file_bytes = 1000 * MIB,
                                            .live_bytes = MIB,
                                            .spare_bytes = 500 * MIB};

/* How long it takes until a shrink is due, within an hour. */
static int64_t wait_ms(struct shrink_rule *rule, struct shrink_facts *facts)
{
    for (int64_t ms = 0; ms < 3600000; ms += 1000, facts->now_ms += 1000) {
        if (shrink_is_due(rule, facts)) {
            return ms;
        }
    }
    return NEVER;
}

static void a_file_shrinks_when_it_is_worthwhile_and_fits(void **state)
{
    static const struct {
        uint64_t file, live, spare;
        bool scarce, due;
    } cases[] = {
        {1000, 250, 500, false, true}, {1000, 251, 500, false, false},
        {33, 1, 500, false, true},     {32, 1, 500, false, false},
        {1000, 500, 800, true, true},  {1000, 501, 800, true, false},
        {5, 1, 500, true, true},       {4, 1, 500, true, false},
        {1000, 100, 154, true, true},  {1000, 100, 153, true, false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct shrink_rule rule = {0};
        struct shrink_facts facts = {.file_bytes = cases[i].file * MIB,
                                     .live_bytes = cases[i].live * MIB,
                                     .spare_bytes = cases[i].spare * MIB,
                                     .scarce = cases[i].scarce};

        assert_int_equal(wait_ms(&rule, &facts),
                         cases[i].due ? SHRINK_SETTLE_MS : NEVER);
    }
}

static void a_drain_is_waited_for(void **state)
{
    struct shrink_rule rule = {0};
    struct shrink_facts facts = drained;

    (void)state;
    for (uint64_t live = 240; live > 0; live -= 20, facts.now_ms += 1000) {
        facts.live_bytes = live * MIB;
        assert_false(shrink_is_due(&rule, &facts));
    }
    assert_in_range(wait_ms(&rule, &facts), 1, SHRINK_SETTLE_MS);
}

static void nodes_take_turns_unless_space_is_scarce(void **state)
{
    struct shrink_rule rule = {0};
    struct shrink_facts facts = drained;

    (void)state;
    facts.rank = 2;
    facts.other_shrinks = true;
    assert_int_equal(wait_ms(&rule, &facts), NEVER);
    facts.other_shrinks = false;
    assert_int_equal(wait_ms(&rule, &facts), 2 * SHRINK_TURN_MS - 1000);
    facts.other_shrinks = facts.scarce = true;
    assert_int_equal(wait_ms(&rule, &facts), 0);
}

static void a_pause_follows_growth_and_failure(void **state)
{
    struct shrink_rule rule = {0};
    struct shrink_facts facts = drained;

    (void)state;
    shrink_has_ended(&rule, facts.now_ms, facts.file_bytes); /* the drain went on */
    assert_int_equal(wait_ms(&rule, &facts), SHRINK_SETTLE_MS);
    shrink_has_ended(&rule, facts.now_ms, MIB);
    assert_int_equal(wait_ms(&rule, &facts), SHRINK_PAUSE_MS);
    facts.scarce = true;
    shrink_has_ended(&rule, facts.now_ms, 0);
    assert_int_equal(wait_ms(&rule, &facts), SHRINK_SCARCE_PAUSE_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_shrinks_when_it_is_worthwhile_and_fits),
        cmocka_unit_test(a_drain_is_waited_for),
        cmocka_unit_test(nodes_take_turns_unless_space_is_scarce),
        cmocka_unit_test(a_pause_follows_growth_and_failure),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
