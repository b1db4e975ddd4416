/* test_large_costs.c: what a MiB of large bodies costs a node, counted and not timed.
 *
 * A round sends a few full batches, and then receives and acks them. The cheapest round counts:
 * in the first ones the heap grows, and others meet a checkpoint or a new log file. */
#include "tests/lib/cases.h"

#include "proto/holdfast.h"

#include <math.h>

#define MIB           (1u << 20)
#define BODY_BYTES    (64u << 10)
#define BATCH         (MIB / BODY_BYTES)
#define ROUND_BATCHES 6u /* they fit into the smallest write buffer */
#define ROUNDS        8u

#define CALLS_A_SECOND 50    /* that write, of a follower that is idle */
#define BYTES_A_SECOND 60000 /* of the same */

/* A sanitizer has an allocator of its own. */
#if defined(__GLIBC__) && !defined(__SANITIZE_ADDRESS__) &&                            \
    !defined(__SANITIZE_THREAD__)
#define HAS_USUAL_HEAP true
#else
#define HAS_USUAL_HEAP false
#endif

struct costs {
    double faults; /* minor page faults */
    double bytes;  /* written to files and sockets */
    double writes; /* system calls */
};

static void read_proc(pid_t pid, const char *name, char *text, size_t size)
{
    FILE *f;

    (void)snprintf(text, size, "/proc/%d/%s", (int)pid, name);
    f = fopen(text, "re");
    assert_non_null(f);
    text[fread(text, 1, size - 1, f)] = '\0';
    (void)fclose(f);
}

static struct costs costs_so_far(pid_t pid)
{
    struct costs c;
    char text[1024];

    read_proc(pid, "stat", text, sizeof text);
    assert_int_equal(
        sscanf(strrchr(text, ')'), ") %*s %*s %*s %*s %*s %*s %*s %lf", &c.faults), 1);
    read_proc(pid, "io", text, sizeof text);
    assert_int_equal(sscanf(text, "rchar: %*s wchar: %lf syscr: %*s syscw: %lf",
                            &c.bytes, &c.writes),
                     2);
    return c;
}

static void receive_and_ack(struct hf_client *client, const char *queue)
{
    struct hf_receive receive = {.queues = &queue, .queue_count = 1, .max = BATCH};
    struct hf_settle_entry acks[BATCH] = {0};
    struct hf_settle_result acked[BATCH];
    struct hf_messages *messages;

    assert_status(hf_receive(client, &receive, &messages, NULL), HF_OK);
    assert_int_equal(messages->count, BATCH);
    for (unsigned i = 0; i < BATCH; i++) {
        assert_int_equal(messages->items[i].body.len, BODY_BYTES);
        acks[i].receipt = messages->items[i].receipt;
    }
    assert_status(hf_settle(client, queue, HF_ACK, acks, BATCH, acked, NULL), HF_OK);
    hf_messages_free(messages);
}

static void send_round(struct hf_client *client, const char *queue)
{
    static const char body[BODY_BYTES];
    struct hf_send_entry sends[BATCH] = {0};
    struct hf_send_result sent[BATCH];

    for (unsigned i = 0; i < BATCH; i++) {
        sends[i].body = hf_data(body, sizeof body);
    }
    for (unsigned i = 0; i < ROUND_BATCHES; i++) {
        assert_status(hf_send_batch(client, queue, sends, BATCH, sent, NULL), HF_OK);
    }
}

static void run_round(struct hf_client *client, const char *queue)
{
    send_round(client, queue);
    for (unsigned i = 0; i < ROUND_BATCHES; i++) {
        receive_and_ack(client, queue);
    }
}

static double lesser(double a, double b)
{
    return a < b ? a : b;
}

/* Run a round, and lower `least` of each node to what a MiB cost it, less its idle costs. */
static void count_round(struct cluster *c, struct hf_client *client,
                        struct costs *least)
{
    int64_t began_ms = probe_mono_ms();
    struct costs before[CLUSTER_NODES + 1];
    struct hf_stamp stamp;

    for (int n = 1; n <= c->count; n++) {
        before[n] = costs_so_far(c->node[n].pid);
    }
    run_round(client, "large");
    hf_last_stamp(client, &stamp);
    /* One more command tells the followers that the round is committed. Otherwise the wait below
     * polls until the next heartbeat, and every answer counts as a write. */
    assert_status(hf_queue_create(client, "large", NULL, 0, NULL, NULL), HF_OK);
    for (int n = 1; n <= c->count; n++) {
        struct costs all;
        double seconds;

        node_wait_applied(c, n, stamp.index, PATIENCE_MS);
        all = costs_so_far(c->node[n].pid);
        seconds = (double)(probe_mono_ms() - began_ms) / 1000;
        all.faults -= before[n].faults;
        all.bytes -= before[n].bytes + BYTES_A_SECOND * seconds;
        all.writes -= before[n].writes + CALLS_A_SECOND * seconds;
        least[n].faults = lesser(least[n].faults, all.faults / ROUND_BATCHES);
        least[n].bytes = lesser(least[n].bytes, all.bytes / ROUND_BATCHES);
        least[n].writes = lesser(least[n].writes, all.writes / ROUND_BATCHES);
    }
}

/* A busy node takes no new pages from the kernel: a MiB has 256. A follower, which sends only
 * short answers, writes each body once. */
static void a_busy_node_keeps_its_memory_and_writes_once(void **state)
{
    struct cluster *c = *state;
    int leader = cluster_leader(c, PATIENCE_MS);
    struct costs least[CLUSTER_NODES + 1];
    struct hf_client *client;

    assert_status(hf_client_open(cluster_addresses(c), NULL, &client, NULL), HF_OK);
    assert_status(hf_queue_create(client, "large", NULL, 0, NULL, NULL), HF_OK);
    for (int n = 1; n <= c->count; n++) {
        least[n] = (struct costs){INFINITY, INFINITY, INFINITY};
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        count_round(c, client, least);
    }
    hf_client_close(client);
    for (int n = 1; n <= c->count; n++) {
        print_message("node %d, for a MiB: %.1f page faults, %.3f MiB in %.1f writes\n",
                      n, least[n].faults, least[n].bytes / MIB, least[n].writes);
        assert_true(!HAS_USUAL_HEAP || least[n].faults <= 8);
        assert_true(n == leader || least[n].bytes <= 1.05 * MIB);
        assert_true(n == leader || least[n].writes <= 16);
    }
    cluster_agree(c);
}

/* A node that has become quiet returns the memory of the bodies that it held. */
static void a_quiet_node_returns_its_memory(void **state)
{
    struct cluster *c = *state;
    pid_t pid = c->node[cluster_leader(c, PATIENCE_MS)].pid;
    struct hf_client *client;
    int64_t until_ms;
    uint64_t busy_bytes;

    assert_status(hf_client_open(cluster_addresses(c), NULL, &client, NULL), HF_OK);
    assert_status(hf_queue_create(client, "quiet", NULL, 0, NULL, NULL), HF_OK);
    send_round(client, "quiet");
    /* On a busy machine, the node counts as quiet and returns its memory before the last ack. */
    busy_bytes = probe_memory(pid).anonymous_bytes;
    for (unsigned i = 0; i < ROUND_BATCHES; i++) {
        uint64_t bytes;

        receive_and_ack(client, "quiet");
        bytes = probe_memory(pid).anonymous_bytes;
        busy_bytes = bytes > busy_bytes ? bytes : busy_bytes;
    }
    hf_client_close(client);
    until_ms = probe_deadline();
    while (HAS_USUAL_HEAP && probe_memory(pid).anonymous_bytes > busy_bytes - 4 * MIB) {
        assert_true(probe_mono_ms() < until_ms);
        probe_pause(50);
    }
    cluster_agree(c);
}

/* One round fills the log's cache, and its length causes no checkpoint. */
static int setup(void **state)
{
    static const char *const flags[] = {"--cache-bytes", "2MiB", "--checkpoint-bytes",
                                        "4GiB", NULL};

    *state = cluster_start(&(struct cluster_options){.flags = flags});
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(a_busy_node_keeps_its_memory_and_writes_once),
        cluster_unit_test(a_quiet_node_returns_its_memory),
    };

    cluster_use_long_election_timeout();
    return cmocka_run_group_tests(tests, setup, cluster_group_teardown);
}
