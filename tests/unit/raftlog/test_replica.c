/* test_replica.c: followers that lack more than the log holds get the whole state, on
 * whole nodes. */
#include "tests/lib/nodes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define TRANSFER_MS 120000 /* enough under ThreadSanitizer on a busy machine */

static int make(void **state, uint32_t count, uint32_t founders)
{
    struct nodes *n = calloc(1, sizeof *n);

    nodes_init(n, count, founders);
    *state = n;
    return 0;
}

/* For tests that count terms: a machine that is busy with other things is not a reason
 * to elect. */
static int setup_3_calm(void **state)
{
    int rc = make(state, 3, 3);
    struct nodes *n = *state;

    n->config.election_ms = 2000;
    n->config.heartbeat_ms = 100;
    return rc;
}

static int teardown(void **state)
{
    nodes_done(*state);
    free(*state);
    return 0;
}

static struct raftlog_status status_of(struct nodes *n, uint64_t number)
{
    struct raftlog_status status;

    raftlog_status(n->node[number].r, &status);
    return status;
}

/* Afterwards no node can fill an empty one from its log. */
static void fill_and_cut(struct nodes *n, uint64_t bytes)
{
    nodes_fill(n, bytes);
    for (uint64_t number = 1; number <= 3; number++) {
        nodes_wait_ms(n, 60000, status_of(n, number).first_index > 1);
    }
}

/* A follower that lacks more than the log holds gets the state, without an election,
 * and while commands go on. */
static void a_large_state_is_transferred(void **state)
{
    struct nodes *n = *state;
    uint64_t leader;
    uint64_t follower;
    uint64_t term;
    uint64_t begun;

    n->config.checkpoint_bytes = 4u << 20;
    n->config.trailing_bytes = 1u << 20;
    nodes_start_all(n, 3);
    leader = nodes_leader(n);
    follower = nodes_follower(n, leader);
    fill_and_cut(n, 100u << 20);
    nodes_stop(n, follower);
    nodes_wipe(n, follower);
    term = nodes_term(n, leader);
    begun = uv_hrtime();
    assert_int_equal(nodes_start(n, follower), HF_OK);
    while (nodes_role(n, follower, follower) != NODE_VOTER) {
        nodes_propose_all(n, 10, 100);
        if (uv_hrtime() - begun > TRANSFER_MS * 1000000ull) {
            nodes_fail(n, "the follower has the state", __FILE__, __LINE__);
        }
    }
    nodes_propose_all(n, 10, 100);
    assert_true(nodes_agree(n) != 0);
    assert_true(nodes_noted(n, leader, "has received the snapshot"));
    assert_int_equal(nodes_leader(n), leader);
    assert_int_equal(nodes_term(n, leader), term);
    nodes_stop(n, follower); /* and it starts from what it was given */
    assert_int_equal(nodes_start(n, follower), HF_OK);
    assert_true(nodes_agree(n) != 0);
}

/* Start, fill, and bring a follower back with an empty disk. */
static uint64_t come_back_empty(struct nodes *n)
{
    uint64_t follower;

    n->config.checkpoint_bytes = 4u << 20;
    n->config.trailing_bytes = 1u << 20;
    nodes_start_all(n, 3);
    follower = nodes_follower(n, nodes_leader(n));
    fill_and_cut(n, 20u << 20);
    nodes_stop(n, follower);
    nodes_wipe(n, follower);
    return follower;
}

static void set_rates(struct nodes *n, uint64_t bytes_per_second)
{
    for (uint64_t number = 1; number <= 3; number++) {
        raftlog_set_refill_rate(n->node[number].r, bytes_per_second);
    }
}

/* The size is still the estimate, so the export has not ended. A new limit takes effect at once. */
static void the_export_runs_at_the_pace_of_the_transfer(void **state)
{
    struct nodes *n = *state;
    uint64_t follower;
    uint64_t estimate;

    n->config.refill_rate = 10000;
    follower = come_back_empty(n);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, status_of(n, follower).refill_rate > 0);
    estimate = status_of(n, follower).refill_total;
    assert_in_range(estimate, 21u << 20, 25u << 20);
    assert_in_range(status_of(n, follower).refill_rate, 1, 15000);
    assert_true(status_of(n, follower).refill_seconds > estimate / 16000);
    assert_false(nodes_noted(n, nodes_leader(n), "has resynced"));
    set_rates(n, 0);
    nodes_wait_ms(n, TRANSFER_MS, nodes_noted(n, nodes_leader(n), "has received the snapshot"));
    assert_false(nodes_noted(n, nodes_leader(n), "ended early"));
    assert_in_range(status_of(n, nodes_leader(n)).refill_sent_bytes, 20u << 20, 21u << 20);
    assert_int_equal(status_of(n, follower).refill_total, 0);
    assert_true(nodes_agree(n) != 0);
}

/* A read transaction keeps freed pages from being used again. When the data file has grown for
 * that, the export goes on into a file, and the receiver is told the exact size. Meanwhile a
 * follower sends, and the leader keeps far more log than it would otherwise. */
static void a_follower_sends_while_the_state_grows(void **state)
{
    struct nodes *n = *state;
    uint64_t follower;
    uint64_t leader;
    uint64_t sender;
    uint64_t caught_up;

    n->config.refill_rate = 10000;
    n->config.refill_delegate_bytes = 1u << 20;
    follower = come_back_empty(n);
    leader = nodes_leader(n);
    sender = 6 - leader - follower;
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, status_of(n, follower).refill_bytes > 0);
    assert_true(status_of(n, follower).refill_total > 21u << 20);
    nodes_fill(n, 80u << 20);
    nodes_wait(n, status_of(n, follower).refill_total < 21u << 20);
    set_rates(n, 0);
    nodes_wait_ms(n, TRANSFER_MS, nodes_role(n, follower, follower) == NODE_VOTER);
    assert_true(nodes_agree(n) != 0);
    assert_int_equal(status_of(n, leader).refill_sent_bytes, 0);
    assert_in_range(status_of(n, sender).refill_sent_bytes, 20u << 20, 21u << 20);
    /* Afterwards the log is cut again. */
    caught_up = status_of(n, leader).applied;
    while (status_of(n, leader).first_index <= caught_up) {
        assert_true(status_of(n, leader).store_bytes < 1u << 30);
        nodes_fill(n, 1u << 20);
    }
}

/* A leader does not fill its own disk to help another node. */
static void without_room_no_state_is_sent(void **state)
{
    struct nodes *n = *state;
    uint64_t follower;

    n->node[1].disk_refuse_bytes = n->node[2].disk_refuse_bytes =
        n->node[3].disk_refuse_bytes = 1ull << 60;
    follower = come_back_empty(n);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, nodes_noted(n, nodes_leader(n), "cannot send a snapshot to node"));
    assert_false(nodes_noted(n, nodes_leader(n), "sending it a snapshot"));
    nodes_propose_all(n, 10, 100);
}

/* Nor does a follower fill its own: it says so, and stays. */
static void without_room_no_state_is_taken(void **state)
{
    struct nodes *n = *state;
    uint64_t follower = come_back_empty(n);

    n->node[follower].disk_refuse_bytes = 1ull << 60;
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, nodes_noted(n, follower, "was not installed"));
    nodes_wait(n, nodes_noted(n, nodes_leader(n), "ended early"));
    nodes_propose_all(n, 10, 100);
    assert_string_equal(n->node[follower].fatal, "");
}

/* The leader goes away in the middle of a transfer; the follower goes on with
 * whoever leads then, and no half of a state is left. */
static void m03_a_broken_transfer_goes_on(void **state)
{
    struct nodes *n = *state;
    char path[FOLDER_BYTES + 64];
    uint64_t leader;
    uint64_t follower;
    int states = 0;
    int i;

    n->config.checkpoint_bytes = 4u << 20;
    n->config.trailing_bytes = 1u << 20;
    nodes_start_all(n, 3);
    leader = nodes_leader(n);
    follower = nodes_follower(n, leader);
    fill_and_cut(n, 60u << 20);
    nodes_stop(n, follower);
    nodes_wipe(n, follower);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, nodes_noted(n, leader, "sending it a snapshot"));
    nodes_wait(n, nodes_noted(n, follower, "is adding this node"));
    nodes_wait(n, status_of(n, follower).refill_bytes > 0);
    nodes_stop(n, leader);
    assert_int_equal(nodes_start(n, leader), HF_OK);
    nodes_wait_ms(n, TRANSFER_MS,
                  nodes_role(n, nodes_leader(n), follower) == NODE_VOTER &&
                      nodes_applied(n, follower) > 0);
    nodes_propose_all(n, 10, 100);
    assert_true(nodes_agree(n) != 0);
    nodes_stop(n, follower);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    for (i = 1; i < 20; i++) {
        (void)snprintf(path, sizeof path, "%s/state-%d", n->node[follower].dir, i);
        states += access(path, F_OK) == 0;
    }
    assert_int_equal(states, 1);
    assert_true(nodes_agree(n) != 0);
}

/* A follower stops in the middle of a transfer and starts again. */
static void a_stopped_follower_begins_anew(void **state)
{
    struct nodes *n = *state;
    uint64_t leader;
    uint64_t follower;

    n->config.checkpoint_bytes = 4u << 20;
    n->config.trailing_bytes = 1u << 20;
    nodes_start_all(n, 3);
    leader = nodes_leader(n);
    follower = nodes_follower(n, leader);
    fill_and_cut(n, 60u << 20);
    nodes_stop(n, follower);
    nodes_wipe(n, follower);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait(n, nodes_noted(n, leader, "sending it a snapshot"));
    nodes_wait(n, status_of(n, follower).refill_bytes > 0);
    nodes_stop(n, follower);
    assert_int_equal(nodes_start(n, follower), HF_OK);
    nodes_wait_ms(n, TRANSFER_MS,
                  nodes_role(n, nodes_leader(n), follower) == NODE_VOTER &&
                      nodes_applied(n, follower) > 0);
    nodes_propose_all(n, 10, 100);
    assert_true(nodes_agree(n) != 0);
}

#define t(f, s) cmocka_unit_test_setup_teardown(f, s, teardown)

/* An argument is a pattern: only tests of such names run. */
int main(void)
{
    const struct CMUnitTest tests[] = {
        t(a_large_state_is_transferred, setup_3_calm),
        t(the_export_runs_at_the_pace_of_the_transfer, setup_3_calm),
        t(without_room_no_state_is_sent, setup_3_calm),
        t(without_room_no_state_is_taken, setup_3_calm),
        t(m03_a_broken_transfer_goes_on, setup_3_calm),
        t(a_stopped_follower_begins_anew, setup_3_calm),
    };
    const struct CMUnitTest long_tests[] = {
        t(a_follower_sends_while_the_state_grows, setup_3_calm),
    };

    return getenv("HOLDFAST_LONG") != NULL
               ? cmocka_run_group_tests_name("replica, long", long_tests, NULL, NULL)
               : cmocka_run_group_tests_name("replica", tests, NULL, NULL);
}
