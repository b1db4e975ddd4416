/* test_life.c: the invariants of the table in raftlog/node/life.c, and its copy in the manual. */
#include "raftlog/node/node.h"
#include "tests/lib/page.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <stdlib.h>

#define LIVES (NODE_PHASES * NODE_TRUSTS * NODE_MEMBERSHIPS)

struct fact {
    const char *name;
    const struct life_row *rows;
    unsigned count;
};

enum { PHASE, TRUST, MEMBERSHIP, FACTS };

static const struct fact facts[FACTS] = {
    [PHASE] = {"phase", life_table.phase, NODE_PHASES},
    [TRUST] = {"trust", life_table.trust, NODE_TRUSTS},
    [MEMBERSHIP] = {"membership", life_table.membership, NODE_MEMBERSHIPS},
};

static const char *const action_texts[NODE_ACTIONS] = {
    [MAY_RUN] = "go on with work that has begun",
    [MAY_BEGIN_WORK] =
        "begin work, such as a digest, a preload or a change of membership",
    [MAY_USE_LOG] = "look after its log",
    [MAY_ADMIT_PEERS] = "accept connections from peers",
    [MAY_HEAR_PEERS] = "process what peers send",
    [MAY_REPLICATE] = "exchange Raft messages and forward clients",
    [MAY_TICK_RAFT] = "tick its Raft driver",
    [MAY_VOTE] = "vote, campaign and send heartbeats",
    [MAY_APPLY] = "apply entries",
    [MAY_PASS_FAILURE] = "apply the entry at which it failed, and later ones",
    [MAY_RECOVER] = "log an operator's decision to skip a failing command",
    [MAY_SERVE] = "propose commands and answer reads as the leader",
    [MAY_READ_STALE] = "answer stale reads",
    [MAY_EXPORT] = "give out a backup or its log",
    [MAY_CHECKPOINT] = "begin a periodic checkpoint, and cut its log",
    [MAY_COMPACT] = "repack or shrink its data file",
    [MAY_SEND_SNAPSHOT] = "send a snapshot",
    [MAY_RECEIVE_SNAPSHOT] = "receive a snapshot",
    [MAY_WATCH_MEMBERS] = "log which members do not work",
};

static struct raftlog node;

/* Makes `node` the combination with this number, which is below LIVES. */
static void become(unsigned number)
{
    node.life.phase = (enum node_phase)(number % NODE_PHASES);
    node.life.trust = (enum node_trust)(number / NODE_PHASES % NODE_TRUSTS);
    node.life.membership = (enum node_membership)(number / NODE_PHASES / NODE_TRUSTS);
}

/* The values to which some sequence of moves leads, including `from` itself. */
static uint32_t reachable(const struct fact *fact, unsigned from)
{
    uint32_t reached = LIFE_BIT(from);

    for (unsigned round = 0; round < fact->count; round++) {
        for (unsigned value = 0; value < fact->count; value++) {
            if ((reached & LIFE_BIT(value)) != 0) {
                reached |= fact->rows[value].next;
            }
        }
    }
    return reached;
}

static void every_value_has_a_row_and_can_be_reached(void **state)
{
    (void)state;
    for (const struct fact *fact = facts; fact < facts + FACTS; fact++) {
        assert_int_equal(reachable(fact, 0), LIFE_BIT(fact->count) - 1);
        for (unsigned value = 0; value < fact->count; value++) {
            assert_non_null(fact->rows[value].name);
        }
    }
}

static void a_stop_only_moves_forward_and_only_takes_permissions_away(void **state)
{
    (void)state;
    for (unsigned phase = NODE_RUNNING; phase < NODE_STOPPED; phase++) {
        const struct life_row *row = &life_table.phase[phase];

        assert_true((row->next & LIFE_BIT(phase + 1)) != 0);
        assert_true((row->next & LIFE_BIT(NODE_FAILED)) != 0);
        assert_int_equal(row->next & (LIFE_BIT(phase + 1) - 1), 0);
        assert_int_equal(life_table.phase[phase + 1].permits & ~row->permits, 0);
    }
}

static void a_failed_node_does_nothing_and_stays_failed(void **state)
{
    (void)state;
    node.life = (struct life){.phase = NODE_RUNNING, .membership = NODE_MEMBER};
    node_set_phase(&node, NODE_FAILED);
    node_set_phase(&node, NODE_DRAINING);
    assert_true(node_is_failed(&node));
    for (unsigned action = 0; action < NODE_ACTIONS; action++) {
        assert_false(node_may(&node, (enum node_action)action));
    }
}

static void a_damaged_state_reaches_nobody(void **state)
{
    (void)state;
    for (unsigned number = 0; number < LIVES; number++) {
        become(number);
        if (node_is_damaged(&node) || node_is_halted(&node)) {
            assert_false(node_may(&node, MAY_SERVE));
            assert_false(node_may(&node, MAY_READ_STALE));
            assert_false(node_may(&node, MAY_EXPORT));
            assert_false(node_may(&node, MAY_SEND_SNAPSHOT));
        }
    }
}

static void
only_a_checked_member_votes_and_a_rolled_back_disk_confirms_nothing(void **state)
{
    (void)state;
    for (unsigned number = 0; number < LIVES; number++) {
        become(number);
        if (node_may(&node, MAY_VOTE)) {
            assert_int_equal(node.life.membership, NODE_MEMBER);
            assert_int_not_equal(node.life.trust, NODE_DIVERGED);
        }
        assert_false(node_is_rolled_back(&node) && node_may(&node, MAY_REPLICATE));
    }
    assert_int_equal(
        reachable(&facts[MEMBERSHIP], NODE_ROLLED_BACK) & LIFE_BIT(NODE_MEMBER), 0);
}

/* The callers of these actions use the driver without testing the pointer. */
static void a_node_without_a_driver_may_do_nothing_that_needs_one(void **state)
{
    static const enum node_action actions[] = {
        MAY_USE_LOG,    MAY_TICK_RAFT,        MAY_SERVE,         MAY_EXPORT,
        MAY_CHECKPOINT, MAY_RECEIVE_SNAPSHOT, MAY_WATCH_MEMBERS, MAY_RECOVER,
    };

    (void)state;
    for (unsigned number = 0; number < LIVES; number++) {
        become(number);
        if (!node_is_blank(&node) && node.life.phase < NODE_CLOSING) {
            continue;
        }
        for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
            assert_false(node_may(&node, actions[i]));
        }
    }
}

/* ---- the manual ---- */

/* Writes the names of `values`, and returns the separator for the next name. */
static const char *write_names(FILE *out, const struct fact *fact, uint32_t values,
                               const char *separator)
{
    for (unsigned value = 0; value < fact->count; value++) {
        if ((values & LIFE_BIT(value)) != 0) {
            (void)fprintf(out, "%s%s", separator, fact->rows[value].name);
            separator = ", ";
        }
    }
    return separator;
}

static void write_moves(FILE *out)
{
    for (const struct fact *fact = facts; fact < facts + FACTS; fact++) {
        for (unsigned value = 0; value < fact->count; value++) {
            (void)fprintf(out, "| %s | %s |", fact->name, fact->rows[value].name);
            (void)write_names(out, fact, fact->rows[value].next, " ");
            (void)fputs(" |\n", out);
        }
    }
}

static uint32_t values_that_permit(const struct fact *fact, unsigned action)
{
    uint32_t values = 0;

    for (unsigned value = 0; value < fact->count; value++) {
        if ((fact->rows[value].permits & LIFE_BIT(action)) != 0) {
            values |= LIFE_BIT(value);
        }
    }
    return values;
}

static void write_actions(FILE *out)
{
    for (unsigned action = 0; action < NODE_ACTIONS; action++) {
        const char *separator = " ";

        assert_non_null(action_texts[action]);
        (void)fprintf(out, "| %s |", action_texts[action]);
        (void)write_names(out, &facts[PHASE], values_that_permit(&facts[PHASE], action),
                          " ");
        (void)fputs(" |", out);
        for (const struct fact *fact = &facts[TRUST]; fact < facts + FACTS; fact++) {
            separator =
                write_names(out, fact, ~values_that_permit(fact, action), separator);
        }
        (void)fputs(" |\n", out);
    }
}

static void check_table(struct page *page, const char *heading,
                        void (*write_rows)(FILE *out))
{
    char *rows = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&rows, &len);

    assert_non_null(out);
    write_rows(out);
    assert_int_equal(fclose(out), 0);
    page_table(page, heading, rows, "raftlog/node/life.c");
    free(rows);
}

static void the_readme_has_the_tables_of_the_code(void **state)
{
    struct page page;

    (void)state;
    page_open(&page, HOLDFAST_SOURCE, "raftlog/node/README.md");
    check_table(&page, "| fact | value | may become |", write_moves);
    check_table(&page, "| a node may | in the phases | unless it is |", write_actions);
    page_close(&page);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_value_has_a_row_and_can_be_reached),
        cmocka_unit_test(a_stop_only_moves_forward_and_only_takes_permissions_away),
        cmocka_unit_test(a_failed_node_does_nothing_and_stays_failed),
        cmocka_unit_test(a_damaged_state_reaches_nobody),
        cmocka_unit_test(
            only_a_checked_member_votes_and_a_rolled_back_disk_confirms_nothing),
        cmocka_unit_test(a_node_without_a_driver_may_do_nothing_that_needs_one),
        cmocka_unit_test(the_readme_has_the_tables_of_the_code),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
