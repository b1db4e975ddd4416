/* test_core_contract.c: the libraft that this is built with keeps the contract, and one
 * that does not is found before it does harm.
 *
 * The linker puts __wrap_raft_step in front of the library. With `copies` it behaves like
 * libraft's main branch: the entries to write are a copy of those that came. */
#include "proto/status.h"
#include "raftlog/consensus/core_contract.h"
#include "tests/lib/nodes.h"

#include <raft.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static bool copies;
static int steps;
static void *batch; /* of the copied entries: the core leaves it to the library */

int __real_raft_step(struct raft *r, struct raft_event *event,
                     struct raft_update *update);
int __wrap_raft_step(struct raft *r, struct raft_event *event,
                     struct raft_update *update);

int __wrap_raft_step(struct raft *r, struct raft_event *event,
                     struct raft_update *update)
{
    static struct raft_entry copy[16];
    int rv = __real_raft_step(r, event, update);

    steps++;
    if (copies && rv == 0 && (update->flags & (RAFT_UPDATE_ENTRIES)) != 0) {
        assert_true(update->entries.n <= sizeof copy / sizeof *copy);
        memcpy(copy, update->entries.batch, update->entries.n * sizeof *copy);
        update->entries.batch = copy;
        raft_free(batch);
        batch = copy[0].batch;
    }
    return rv;
}

static void this_libraft_keeps_the_contract(void **state)
{
    char why[512] = "";

    (void)state;
    copies = false;
    steps = 0;
    assert_int_equal(core_contract_check(why, sizeof why), HF_OK);
    assert_string_equal(why, "");
    assert_true(steps > 0); /* the library was asked */
}

static void one_that_copies_entries_is_found(void **state)
{
    char why[512] = "";

    (void)state;
    copies = true;
    assert_int_equal(core_contract_check(why, sizeof why), HF_E_INTERNAL);
    assert_non_null(strstr(why, "rebuild it with the released libraft 0.22.1"));
}

/* The node is refused before it looks at its data directory. */
static void a_node_does_not_start_with_it(void **state)
{
    struct nodes *n = calloc(1, sizeof *n);

    (void)state;
    assert_non_null(n);
    nodes_init(n, 1, 1);
    copies = true;
    assert_int_equal(nodes_start(n, 1), HF_E_INTERNAL);
    assert_non_null(strstr(n->node[1].why, "would lose confirmed messages"));
    copies = false;
    assert_int_equal(nodes_start(n, 1), HF_OK);
    nodes_done(n);
    free(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(this_libraft_keeps_the_contract),
        cmocka_unit_test(one_that_copies_entries_is_found),
        cmocka_unit_test(a_node_does_not_start_with_it),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    raft_free(batch);
    return failed;
}
