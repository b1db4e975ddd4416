/* test_moving.c: nodes that come back at another address are reached, filled, and told to
 * clients, whatever `peers` says on the others. */
#include "tests/lib/nodes.h"
#include "tests/lib/probe.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static int setup(void **state)
{
    struct nodes *n = calloc(1, sizeof *n);

    assert_non_null(n);
    nodes_init(n, 3, 3);
    *state = n;
    return 0;
}

static int teardown(void **state)
{
    nodes_done(*state);
    free(*state);
    return 0;
}

/* From its next start on a node listens elsewhere. Those that run have their own copy of the
 * list of peers, with the former address. */
static void move(struct nodes *n, uint64_t number)
{
    struct node *x = &n->node[number];

    (void)snprintf(x->peer_address, sizeof x->peer_address, "127.0.0.1:%d",
                   probe_port());
    (void)snprintf(x->client_address, sizeof x->client_address, "127.0.0.1:%u",
                   (unsigned)(8400 + number));
}

/* What `at` would tell a client about a member. */
static bool tells(struct nodes *n, uint64_t at, uint64_t number)
{
    struct raftlog_status s;

    raftlog_status(n->node[at].r, &s);
    for (uint32_t i = 0; i < s.member_count; i++) {
        if (s.members[i].node == number) {
            return slice_equal(s.members[i].client_address,
                               slice_text(n->node[number].client_address)) &&
                   slice_equal(s.members[i].peer_address,
                               slice_text(n->node[number].peer_address));
        }
    }
    return false;
}

/* A machine is replaced by one with another address and an empty disk: it is taken in,
 * filled, and votes. */
static void a_replaced_node_at_another_address_is_filled(void **state)
{
    struct nodes *n = *state;
    uint64_t leader;
    uint64_t follower;

    nodes_start_all(n, 3);
    leader = nodes_leader(n);
    follower = nodes_follower(n, leader);
    nodes_propose_all(n, 100, 100);
    nodes_stop(n, follower);
    nodes_wipe(n, follower);
    move(n, follower);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, nodes_role(n, follower, follower) == NODE_VOTER);
    nodes_propose_all(n, 10, 100);
    assert_true(nodes_agree(n) != 0);
    nodes_wait(n, tells(n, leader, follower));
}

/* A node keeps its disk and changes its address: every member tells clients the new one,
 * also when that node leads. */
static void a_moved_node_is_told_to_clients(void **state)
{
    struct nodes *n = *state;
    struct nodes_change c;
    uint64_t leader;
    uint64_t follower;
    uint64_t third;
    uint64_t told = 0;

    nodes_start_all(n, 3);
    leader = nodes_leader(n);
    follower = nodes_follower(n, leader);
    third = 6 - leader - follower;
    nodes_stop(n, follower);
    move(n, follower);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, tells(n, leader, follower) && tells(n, third, follower));
    nodes_wait(n, nodes_change(n, nodes_leader(n), follower, &c, raftlog_transfer) ==
                          HF_OK &&
                      nodes_leader(n) == follower);
    nodes_wait(n, strcmp(raftlog_leader_address(n->node[third].r, &told),
                         n->node[follower].client_address) == 0);
    assert_int_equal(told, follower);
}

/* All nodes move at once, and `peers` with them: the membership knows none of the new
 * addresses, and they find each other all the same. */
static void a_cluster_that_moves_as_a_whole_finds_itself(void **state)
{
    struct nodes *n = *state;

    nodes_start_all(n, 3);
    (void)nodes_leader(n);
    for (uint64_t i = 1; i <= 3; i++) {
        nodes_stop(n, i);
        move(n, i);
    }
    nodes_start_all(n, 3);
    for (uint64_t i = 1; i <= 3; i++) {
        nodes_wait(n, tells(n, nodes_leader(n), i));
    }
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_replaced_node_at_another_address_is_filled),
        TEST(a_moved_node_is_told_to_clients),
        TEST(a_cluster_that_moves_as_a_whole_finds_itself),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
