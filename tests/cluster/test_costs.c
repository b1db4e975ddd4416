/* test_costs.c: what the life of a message costs a node, counted and not timed.
 *
 * One client waits for each answer, so the entries are the same on a slow machine. The bounds
 * leave room for what time adds: heartbeats and checkpoints. */
#include "tests/lib/cases.h"

#include "proto/holdfast.h"
#include "raftlog/level.h"

#include <jansson.h>

#define BODY_BYTES     100
#define CALLS_A_SECOND 400   /* of a leader that is idle */
#define BYTES_A_SECOND 60000 /* of the same, with its checkpoints */

struct costs {
    double tree_writes;
    double file_writes; /* of records, in LMDB */
    double syncs;
    double bytes; /* written to files and sockets */
    double calls; /* that read or write */
};

static double process_count(pid_t pid, const char *name)
{
    char line[80];
    double value = -1;
    FILE *f;

    (void)snprintf(line, sizeof line, "/proc/%d/io", (int)pid);
    f = fopen(line, "re");
    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, name, strlen(name)) == 0) {
            value = strtod(line + strlen(name), NULL);
        }
    }
    (void)fclose(f);
    assert_true(value >= 0);
    return value;
}

static struct costs costs_so_far(const struct cluster_node *n)
{
    static char page[1 << 18];

    assert_int_equal(probe_http(n->http_port, "/metrics", page, sizeof page), 200);
    return (struct costs){
        .tree_writes = probe_metric(page, "holdfast_store_writes_total", ""),
        .file_writes = probe_metric(page, "holdfast_store_file_writes_total", ""),
        .syncs = probe_metric(page, "holdfast_log_writes_total", ""),
        .bytes = process_count(n->pid, "wchar:"),
        .calls = process_count(n->pid, "syscr:") + process_count(n->pid, "syscw:"),
    };
}

static void live(struct hf_client *client, const char *queue, unsigned count)
{
    static const char body[BODY_BYTES];
    static struct hf_send_entry sends[HF_BATCH_MAX];
    static struct hf_send_result sent[HF_BATCH_MAX];
    static struct hf_settle_entry acks[HF_BATCH_MAX];
    static struct hf_settle_result acked[HF_BATCH_MAX];
    struct hf_receive receive = {.queues = &queue, .queue_count = 1, .max = count};
    struct hf_messages *messages;

    for (unsigned i = 0; i < count; i++) {
        sends[i].body = hf_data(body, sizeof body);
    }
    assert_status(hf_send_batch(client, queue, sends, count, sent, NULL), HF_OK);
    assert_status(hf_receive(client, &receive, &messages, NULL), HF_OK);
    assert_int_equal(messages->count, count);
    for (unsigned i = 0; i < count; i++) {
        acks[i].receipt = messages->items[i].receipt;
    }
    assert_status(hf_settle(client, queue, HF_ACK, acks, count, acked, NULL), HF_OK);
    hf_messages_free(messages);
}

static void expect_cost(const char *what, double all, double lives, double bound)
{
    print_message("%s for a life: %.3f, at most %.3f\n", what, all / lives, bound);
    assert_true(all > 0);
    assert_true(all / lives <= bound);
}

/* What the leader pays for each life, with the commit that a comparison of digests makes. */
static void expect_costs(struct cluster *c, const char *queue, unsigned rounds,
                         unsigned batch, struct costs most)
{
    const struct cluster_node *leader = &c->node[cluster_leader(c, PATIENCE_MS)];
    int64_t began_ms = probe_mono_ms();
    struct costs before = costs_so_far(leader);
    double lives = rounds * batch;
    struct hf_client *client;
    struct costs after;
    double seconds; /* for each life */

    assert_status(hf_client_open(cluster_addresses(c), NULL, &client, NULL), HF_OK);
    assert_status(hf_queue_create(client, queue, NULL, 0, NULL, NULL), HF_OK);
    for (unsigned i = 0; i < rounds; i++) {
        live(client, queue, batch);
    }
    hf_client_close(client);
    cluster_agree(c);
    after = costs_so_far(leader);
    seconds = (double)(probe_mono_ms() - began_ms) / 1000 / lives;
    expect_cost("tree writes", after.tree_writes - before.tree_writes, lives,
                most.tree_writes);
    /* Even the shortest run can meet a periodic checkpoint. That costs four writes for each
     * message of the batch that is under way. */
    expect_cost("writes in LMDB", after.file_writes - before.file_writes, lives,
                most.file_writes + 4 * batch / lives + batch * seconds);
    expect_cost("syncs", after.syncs - before.syncs, lives, most.syncs);
    expect_cost("bytes", after.bytes - before.bytes, lives,
                most.bytes + BYTES_A_SECOND * seconds);
    expect_cost("calls", after.calls - before.calls, lives,
                most.calls + CALLS_A_SECOND * seconds);
}

/* The first answer of a new cluster's leader is given at the highest level. */
static void a_new_cluster_begins_at_the_highest_level(void **state)
{
    struct cluster *c = *state;
    struct answer a = {0};

    assert_status(node_status(c, cluster_leader(c, PATIENCE_MS), false, &a), HF_OK);
    assert_int_equal(a.reply.node_status.level, LEVEL_HIGHEST);
    answer_done(&a);
    cluster_agree(c);
}

/* In batches no message reaches LMDB: only the answers that are kept for repeats do. */
static void lives_in_batches(void **state)
{
    expect_costs(*state, "batches", 100, 100,
                 (struct costs){.tree_writes = 6.1,
                                .file_writes = 0.05,
                                .syncs = 0.032,
                                .bytes = 1150,
                                .calls = 0.35});
}

/* Alone, a life is three syncs of one block each, and no page of the state.
 * One tree write removes the result of the send, when the client closes its session. */
static void lives_one_by_one(void **state)
{
    expect_costs(*state, "single", 200, 1,
                 (struct costs){.tree_writes = 10.3,
                                .file_writes = 3.3,
                                .syncs = 3.1,
                                .bytes = 17500,
                                .calls = 33});
}

/* The bench sends no more than its rate, and tells what a message cost. */
static void the_bench_keeps_its_rate_and_tells_costs(void **state)
{
    struct cluster *c = *state;
    json_int_t sent;
    double cpu_us;
    double syncs;
    json_t *result;
    char line[256];
    struct run r;

    (void)snprintf(line, sizeof line,
                   "--cluster %s bench --duration 500ms --batch 1 --rate 20 "
                   "--http 127.0.0.1:%u",
                   cluster_addresses(c), c->node[1].http_port);
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &r);
    assert_int_equal(r.exit_code, 0);
    result = json_loads(r.out, 0, NULL);
    assert_int_equal(json_unpack(result, "{s:I, s:{s:F, s:F}}", "sent", &sent,
                                 "per_message", "cpu_us", &cpu_us, "log_syncs", &syncs),
                     0);
    assert_in_range((uint64_t)sent, 1, 1 + (uint64_t)r.took_ms * 20 / 1000);
    assert_true(cpu_us > 0);
    assert_true(syncs > 0);
    json_decref(result);
    run_done(&r);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(a_new_cluster_begins_at_the_highest_level),
        cluster_unit_test(lives_in_batches),
        cluster_unit_test(lives_one_by_one),
        cluster_unit_test(the_bench_keeps_its_rate_and_tells_costs),
    };

    cluster_use_long_election_timeout();
    return cmocka_run_group_tests(tests, cluster_group_setup, cluster_group_teardown);
}
