/* test_failover.c: the leader dies, freezes or is asked to go. */
#include "tests/lib/cases.h"
#include "tests/lib/load.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>

/* A message leased before the leader died is nobody else's until its deadline, and
 * is afterwards, counted. */
static void lease_survives_failover(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "lease");
    struct taken t, next;
    int64_t lease = cluster_long() ? 20000 : 6000;
    int leader;

    assert_status(queue_create(k, "lease", ""), HF_OK);
    assert_status(queue_text(k, "lease", "M").status, HF_OK);
    t = queue_take(k, "lease", 1000, lease);
    assert_true(t.any);
    leader = cluster_leader(c, PATIENCE_MS);
    node_kill(c, leader);
    do {
        next = queue_take(k, "lease", 20000, 60000);
    } while (next.status == HF_E_UNKNOWN_OUTCOME);
    assert_true(next.any);
    assert_int_equal(next.id.low, t.id.low);
    assert_int_equal(next.deliveries, 2);
    assert_true(next.cluster_ms >= t.next_visible_at);
    /* No later than the deadline, or the grace that a new leader gives, whichever is
     * later. */
    assert_true(next.cluster_ms <= t.next_visible_at + LIMIT_GRACE_MS + LATE_MS);
    assert_status(queue_ack(k, "lease", next.receipt).status, HF_OK);
    node_start(c, leader);
    cluster_agree(c);
}

/* A lease whose deadline falls into the outage could not be renewed: the new leader
 * leaves the holder time for it, and nothing is counted against the message. The outage
 * lasts until then because only one node runs. */
static void lease_that_ends_in_an_outage_can_be_renewed(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "grace");
    struct taken t;
    struct settled s;
    int leader = cluster_leader(c, PATIENCE_MS);
    int other = leader % 3 + 1;

    assert_status(queue_create(k, "grace", ""), HF_OK);
    assert_status(queue_text(k, "grace", "M").status, HF_OK);
    t = queue_take(k, "grace", 1000, 4000);
    assert_true(t.any);
    node_pause(c, other);
    node_kill(c, leader);
    while (probe_wall_ms() < t.next_visible_at + 100) {
        probe_pause(10);
    }
    node_resume(c, other);
    s = queue_settle(k, "grace", SETTLE_EXTEND, t.receipt, 30000);
    assert_status(s.status, HF_OK);
    assert_true(s.late);
    assert_int_equal(queue_stats(k, "grace", NULL).failed, 0);
    assert_status(queue_ack(k, "grace", t.receipt).status, HF_OK);
    node_start(c, leader);
    cluster_agree(c);
}

/* An ack with the receipt of before works at the new leader. */
static void receipts_survive_failover(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "receipt");
    struct taken t;
    struct settled s;
    int leader = cluster_leader(c, PATIENCE_MS);

    assert_status(queue_create(k, "receipt", ""), HF_OK);
    queue_text(k, "receipt", "M");
    t = queue_take(k, "receipt", 1000, 60000);
    assert_true(t.any);
    node_kill(c, leader);
    s = queue_settle(k, "receipt", SETTLE_EXTEND, t.receipt, 30000);
    assert_status(s.status, HF_OK);
    assert_false(s.late);
    assert_status(queue_ack(k, "receipt", t.receipt).status, HF_OK);
    assert_true(queue_ack(k, "receipt", t.receipt).already);
    node_start(c, leader);
    cluster_agree(c);
}

/* F-06: a lease does not begin again with each leader: four changes, and it still
 * ends when it was to end. */
static void f06_leases_do_not_start_over(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "f06");
    struct taken t, next;
    struct answer a = {0};
    int64_t lease = 8000;
    int i;

    assert_status(queue_create(k, "f06", ""), HF_OK);
    queue_text(k, "f06", "M");
    t = queue_take(k, "f06", 1000, lease);
    assert_true(t.any);
    for (i = 0; i < 4; i++) {
        int leader = cluster_leader(c, PATIENCE_MS);

        if (i % 2 == 0) {
            node_kill(c, leader);
            cluster_leader(c, PATIENCE_MS);
            node_start(c, leader);
        } else {
            cluster_transfer(c, leader % 3 + 1);
        }
        assert_status(queue_peek(k, "f06", MESSAGE_LEASED, 1, &a), HF_OK);
        if (a.reply.receive.count == 1) {
            assert_int_equal(a.reply.receive.messages[0].next_visible_at, t.next_visible_at);
        } else {
            assert_true(a.reply.stamp.cluster_ms >= t.next_visible_at);
        }
        answer_done(&a);
    }
    do {
        next = queue_take(k, "f06", 20000, 60000);
    } while (next.status == HF_E_UNKNOWN_OUTCOME);
    assert_true(next.any);
    assert_int_equal(next.deliveries, 2);
    assert_true(next.cluster_ms >= t.next_visible_at);
    assert_true(next.cluster_ms <= t.next_visible_at + 2000 + LATE_MS);
    assert_status(queue_ack(k, "f06", next.receipt).status, HF_OK);
    cluster_agree(c);
}

/* From the signal to the next confirmed send, with the tool's own client at its
 * default settings. */
static int64_t outage_of(struct cluster *c, int signal_number)
{
    int leader = cluster_leader(c, PATIENCE_MS);
    char addresses[256], label[32];
    const char *argv[] = {cluster_program("holdfast"),
                          "--cluster",
                          addresses,
                          "send",
                          "outage",
                          label,
                          NULL};
    struct run r;
    int64_t start, took;

    snprintf(addresses, sizeof addresses, "%s", cluster_addresses(c));
    snprintf(label, sizeof label, "after %d", signal_number);
    start = probe_mono_ms();
    if (signal_number == SIGKILL) {
        node_kill(c, leader);
    } else {
        node_pause(c, leader);
    }
    run_program(argv, "", 0, PATIENCE_MS, &r);
    took = probe_mono_ms() - start;
    if (r.exit_code != 0) {
        print_error("holdfast send ended with %d: %s\n", r.exit_code, r.err);
    }
    assert_int_equal(r.exit_code, 0);
    run_done(&r);
    if (signal_number == SIGKILL) {
        node_start(c, leader);
    } else {
        node_resume(c, leader);
    }
    return took;
}

static void outages(struct cluster *c, int signal_number, const char *name)
{
    enum { TRIALS = 5, TRIALS_LONG = 10 };
    int64_t took[TRIALS_LONG], median;
    size_t trials = cluster_long() ? TRIALS_LONG : TRIALS, i;

    for (i = 0; i < trials; i++) {
        took[i] = outage_of(c, signal_number);
        cluster_agree(c);
    }
    print_message("%s of the leader to the next confirmed send (tool, default "
                  "settings), %zu trials: ",
                  name, trials);
    for (i = 0; i < trials; i++) {
        print_message("%lld ", (long long)took[i]);
    }
    median = probe_percentile(took, trials, 50); /* sorts */
    print_message("ms; median %lld, max %lld ms\n", (long long)median,
                  (long long)took[trials - 1]);
    assert_timely(took[trials - 1] < 10000);
    /* The followers notice a crash at once, and a frozen leader only by their election timeout. */
    assert_timely(median < (signal_number == SIGKILL ? 300 : 1000));
}

static void kill_to_next_confirmed_send(void **state)
{
    struct cluster *c = *state;
    struct caller k;

    cluster_caller(c, &k, "outage");
    assert_status(queue_create(&k, "outage", ""), HF_OK);
    caller_done(&k);
    outages(c, SIGKILL, "kill -9");
    cluster_agree(c);
}

static void freeze_to_next_confirmed_send(void **state)
{
    struct cluster *c = *state;
    struct caller k;

    cluster_caller(c, &k, "outage");
    assert_status(queue_create(&k, "outage", ""), HF_OK);
    caller_done(&k);
    outages(c, SIGSTOP, "SIGSTOP");
    cluster_agree(c);
}

/* C-04: a frozen leader, resumed after others took over, confirms nothing and hands
 * out nothing from before. */
static void c04_frozen_leader_serves_nothing_stale(void **state)
{
    struct cluster *c = *state;
    struct caller k;
    struct answer a = {0};
    struct slice name = slice_text("c04");
    struct op_send_entry entry = {.body = slice_text("from before")};
    struct op_request receive = {
        .op = OP_RECEIVE, .receive = {.queues = &name, .queue_count = 1, .max = 10}};
    struct op_request send = {.op = OP_SEND,
                              .send = {.queue = name, .entries = &entry, .count = 1}};
    struct wire *w;
    uint64_t receive_id, send_id;
    int frozen = cluster_leader(c, PATIENCE_MS);
    struct taken t;
    int rc, i;

    cluster_caller(c, &k, "c04");
    assert_status(queue_create(&k, "c04", "lease=2000"), HF_OK);
    queue_text(&k, "c04", "held");
    t = queue_take(&k, "c04", 1000, NO_LEASE);
    assert_true(t.any);
    queue_later(&k, "c04", "due meanwhile", 1500);
    w = wire_open(c->node[frozen].client_port, "c04");
    assert_non_null(w);
    node_pause(c, frozen);
    send_id = wire_post(w, &send); /* waits in the kernel until it wakes */
    receive_id = wire_post(w, &receive);
    caller_done(&k);
    k.node = cluster_leader_but(c, frozen, PATIENCE_MS);
    if (cluster_long()) {
        probe_pause(25000);
    }
    /* The others hand out both, once each. */
    for (i = 0; i < 2; i++) {
        t = queue_take(&k, "c04", 15000, 60000);
        assert_true(t.any);
        assert_status(queue_ack(&k, "c04", t.receipt).status, HF_OK);
    }
    node_resume(c, frozen);
    rc = wire_take(w, send_id, OP_SEND, PATIENCE_MS, &a);
    assert_true(rc == HF_E_CLOSED || (rc == HF_OK && a.reply.error.status != HF_OK));
    if (rc == HF_OK) {
        rc = wire_take(w, receive_id, OP_RECEIVE, PATIENCE_MS, &a);
        assert_true(rc == HF_E_CLOSED ||
                    (rc == HF_OK && a.reply.error.status != HF_OK));
    }
    wire_close(w);
    assert_false(queue_take(&k, "c04", 500, NO_LEASE).any);
    answer_done(&a);
    caller_done(&k);
    cluster_agree(c);
}

/* A leader's read lease ends a quarter of an election timeout after it last heard a majority. It
 * steps down only later, and must answer no read in between. */
static void a_leader_without_a_majority_answers_no_read(void **state)
{
    struct cluster *c = *state;
    struct op_request list = {.op = OP_QUEUE_LIST, .queue_list = {.limit = 1}};
    const int leader = cluster_leader(c, PATIENCE_MS);
    const int first = leader % 3 + 1;
    const int second = first % 3 + 1;
    struct wire *w = wire_open(c->node[leader].client_port, "alone");
    struct answer a = {0};
    int rc;

    assert_non_null(w);
    node_pause(c, first);
    node_pause(c, second);
    probe_pause(300); /* Only time ends the lease. */
    rc = wire_call(w, &list, PATIENCE_MS, &a);
    node_resume(c, first);
    node_resume(c, second);
    assert_true(rc == HF_E_NO_LEADER || rc == HF_E_NOT_LEADER);
    answer_done(&a);
    wire_close(w);
    cluster_agree(c);
}

/* F-14: SIGTERM to the leader under load, again and again: exit code 0 within 10 s,
 * a short gap, nothing lost. */
static void f14_planned_hand_over_loses_nothing(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "f14");
    struct load *l;
    struct load_options o = {
        .queue = "f14", .senders = 2, .consumers = 2, .pause_ms = 4, .body_bytes = 100};
    int rounds = cluster_long() ? 30 : 6, i;
    int64_t longest = 0;

    assert_status(queue_create(k, "f14", "lease=30000"), HF_OK);
    l = load_start(c, &o);
    for (i = 0; i < rounds; i++) {
        int leader = cluster_leader(c, PATIENCE_MS);
        int64_t start = probe_mono_ms();

        assert_true(load_wait_confirmed(l, load_confirmed(l) + 100, PATIENCE_MS));
        assert_int_equal(node_term(c, leader), 0);
        longest = probe_mono_ms() - start > longest ? probe_mono_ms() - start : longest;
        assert_timely(probe_mono_ms() - start < 10000);
        cluster_leader(c, PATIENCE_MS);
        node_start(c, leader);
    }
    assert_true(load_wait_confirmed(l, load_confirmed(l) + 100, PATIENCE_MS));
    load_stop(l);
    print_message("f14: %d hand-overs by SIGTERM, slowest exit %lld ms, longest gap of "
                  "a sender %lld ms\n",
                  rounds, (long long)longest, (long long)load_longest_gap_ms(l));
    assert_timely(load_longest_gap_ms(l) < 3000);
    load_check(l);
    cluster_agree(c);
}

/* The same with kill -9: nothing confirmed is lost, nothing acked comes again,
 * nothing is stored twice. */
static void kills_under_load_lose_nothing(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "kills");
    struct load *l;
    struct load_options o = {
        .queue = "kills", .senders = 2, .consumers = 2, .batch = 10, .pause_ms = 2,
        .body_bytes = 100};
    int i;

    assert_status(queue_create(k, "kills", "lease=4000"), HF_OK);
    l = load_start(c, &o);
    for (i = 0; i < 4; i++) {
        int leader = cluster_leader(c, PATIENCE_MS);

        assert_true(load_wait_confirmed(l, load_confirmed(l) + 1000, PATIENCE_MS));
        node_kill(c, leader);
        cluster_leader(c, PATIENCE_MS);
        assert_true(load_wait_confirmed(l, load_confirmed(l) + 100, PATIENCE_MS));
        node_start(c, leader);
        node_wait_applied(c, leader, 1, PATIENCE_MS);
    }
    load_stop(l);
    load_check(l);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(kill_to_next_confirmed_send),
        cluster_unit_test(freeze_to_next_confirmed_send),
        cluster_unit_test(lease_survives_failover),
        cluster_unit_test(lease_that_ends_in_an_outage_can_be_renewed),
        cluster_unit_test(receipts_survive_failover),
        cluster_unit_test(f06_leases_do_not_start_over),
        cluster_unit_test(c04_frozen_leader_serves_nothing_stale),
        cluster_unit_test(a_leader_without_a_majority_answers_no_read),
        cluster_unit_test(f14_planned_hand_over_loses_nothing),
        cluster_unit_test(kills_under_load_lose_nothing),
    };

    if (probe_timing()) {
        cluster_use_default_election_timeout();
    }
    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown);
}
