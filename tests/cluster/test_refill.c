/* test_refill.c: a refill that is interrupted goes on, and sends little twice. */
#include "tests/lib/cases.h"
#include "tests/lib/load.h"

#include <signal.h>

#define BODY_BYTES  10000u
#define BATCH       100u
#define BATCHES     20u
#define STATE_BYTES ((double)BODY_BYTES * BATCH * BATCHES)

struct refill {
    struct cluster *c;
    struct load *load;
    int node; /* that is refilled */
    char config[512];
};

static double metric(struct cluster *c, int node, const char *name)
{
    static char text[1 << 20];

    assert_int_equal(probe_http(c->node[node].http_port, "/metrics", text, sizeof text),
                     200);
    return probe_metric(text, name, "");
}

static double sent_by(struct cluster *c, int node)
{
    return metric(c, node, "holdfast_refill_sent_bytes_total");
}

static void set_rate(struct refill *r, const char *rate)
{
    FILE *f = fopen(r->config, "w");

    assert_non_null(f);
    assert_true(fprintf(f, "refill-rate = %s\n", rate) > 0);
    assert_int_equal(fclose(f), 0);
    for (int i = 1; i <= 3; i++) {
        if (r->c->node[i].pid != 0) {
            assert_int_equal(kill(r->c->node[i].pid, SIGHUP), 0);
        }
    }
}

static void fill(struct caller *k, const char *queue, uint32_t batches)
{
    static const uint8_t body[BODY_BYTES];
    struct op_send_entry entries[BATCH] = {0};
    struct answer a = {0};

    for (uint32_t i = 0; i < BATCH; i++) {
        entries[i].body = slice_of(body, BODY_BYTES);
    }
    for (uint32_t i = 0; i < batches; i++) {
        assert_status(queue_send_batch(k, queue, entries, BATCH, &a), HF_OK);
    }
    answer_done(&a);
}

/* A backlog, a light load beside it, and a follower that has just come back empty. */
static int setup(void **state)
{
    static struct refill r;
    static const char *const flags[] = {
        "--config", r.config, "--checkpoint-bytes", "1MiB", "--trailing-bytes",
        "0",        NULL};
    static const struct load_options load = {.queue = "load",
                                             .senders = 1,
                                             .consumers = 1,
                                             .body_bytes = 100,
                                             .pause_ms = 20};
    struct caller k;

    r.c = cluster_prepare(&(struct cluster_options){.relayed = true, .flags = flags});
    *state = &r;
    (void)snprintf(r.config, sizeof r.config, "%s/holdfastd.conf", r.c->dir);
    set_rate(&r, "6MiB");
    for (int i = 1; i <= 3; i++) {
        node_start(r.c, i);
    }
    (void)cluster_leader(r.c, PATIENCE_MS);
    cluster_caller(r.c, &k, "refill");
    assert_status(queue_create(&k, "backlog", ""), HF_OK);
    assert_status(queue_create(&k, "load", "lease=2000"), HF_OK);
    fill(&k, "backlog", BATCHES);
    caller_done(&k);
    for (int i = 1; i <= 3; i++) {
        node_wait_log_cut(r.c, i, 1);
    }
    r.load = load_start(r.c, &load);
    r.node = cluster_follower(r.c);
    node_kill(r.c, r.node);
    node_wipe(r.c, r.node);
    node_start(r.c, r.node);
    return 0;
}

static int teardown(void **state)
{
    struct refill *r = *state;
    void *cluster = r->c;

    return cluster_group_teardown(&cluster);
}

/* Until the node has this share of the backlog, from a transfer that `sender` is running. */
static void wait_received(struct refill *r, int sender, double share)
{
    int64_t end = probe_deadline();
    struct answer a = {0};

    while (node_status(r->c, r->node, false, &a) != HF_OK ||
           (double)a.reply.node_status.refill_bytes < share * STATE_BYTES ||
           sent_by(r->c, sender) == 0) {
        assert_true(probe_mono_ms() < end);
        probe_pause(10);
    }
    answer_done(&a);
}

/* Returns the bytes that the running processes have sent. */
static double finish(struct refill *r)
{
    int64_t end = probe_deadline();

    (void)cluster_leader(
        r->c, PATIENCE_MS); /* SIGHUP would end a node that is still starting */
    set_rate(r, "0");
    while (!node_log_contains(r->c, r->node, "installed the snapshot")) {
        assert_true(probe_mono_ms() < end);
        probe_pause(10);
    }
    load_stop(r->load);
    load_check(r->load);
    cluster_agree(r->c);
    return sent_by(r->c, 1) + sent_by(r->c, 2) + sent_by(r->c, 3);
}

/* A state this small is sent by the leader, so each kill ends the sender. The receiver's count
 * includes the log. */
static void two_kills_of_the_sender_cost_less_than_a_third(void **state)
{
    struct refill *r = *state;
    double received;

    for (int round = 1; round <= 2; round++) {
        int leader = cluster_leader(r->c, PATIENCE_MS);

        wait_received(r, leader, round * 0.33);
        node_kill(r->c, leader);
        node_start(r->c, leader);
    }
    assert_true(finish(r) < STATE_BYTES * 0.8);
    received = metric(r->c, r->node, "holdfast_peer_received_bytes_total");
    print_message("received %.2f times the state\n", received / STATE_BYTES);
    assert_true(received >= STATE_BYTES);
    assert_true(received <= 1.3 * STATE_BYTES);
}

static void assert_status_shows_the_rate(struct refill *r)
{
    int64_t end = probe_deadline();
    char line[256];
    struct run run;

    while (metric(r->c, r->node, "holdfast_refill_remaining_seconds") == 0) {
        assert_true(probe_mono_ms() < end);
        probe_pause(20);
    }
    (void)snprintf(line, sizeof line, "--cluster %s cluster status",
                   cluster_addresses(r->c));
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &run);
    assert_non_null(strstr(run.out, "/s, about "));
    run_done(&run);
    (void)snprintf(line, sizeof line, "--json --cluster %s cluster status",
                   cluster_addresses(r->c));
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &run);
    assert_non_null(strstr(run.out, "\"refill_remaining_seconds\""));
    run_done(&run);
}

/* Meanwhile the next leader writes far more log than it would keep otherwise. */
static void one_transfer_outlasts_its_connection_and_its_leader(void **state)
{
    struct refill *r = *state;
    int sender = cluster_leader(r->c, PATIENCE_MS);
    int other = 6 - sender - r->node;
    struct caller k;
    int ended;

    wait_received(r, sender, 0.2);
    /* A follower that lagged during the setup was being sent a snapshot when it was wiped. */
    ended = node_log_count(r->c, sender, "ended early");
    link_cut(r->c, sender, r->node);
    link_heal_all(r->c);
    wait_received(r, sender, 0.4);
    set_rate(r, "10KiB");
    assert_status_shows_the_rate(r);
    cluster_transfer(r->c, other);
    cluster_caller(r->c, &k, "more");
    fill(&k, "backlog", 8);
    caller_done(&k);
    assert_true(finish(r) < 1.15 * STATE_BYTES);
    assert_true(sent_by(r->c, other) == 0);
    assert_int_equal(node_log_count(r->c, sender, "ended early"), ended);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(two_kills_of_the_sender_cost_less_than_a_third,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            one_transfer_outlasts_its_connection_and_its_leader, setup, teardown),
    };

    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
