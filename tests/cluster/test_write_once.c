/* test_write_once.c: short-lived bodies stay out of the data file, and those in the write buffer
 * are in every digest, backup and snapshot, and survive a crash. */
#include "tests/lib/cases.h"

#include "proto/bytes.h"
#include "proto/holdfast.h"

#define BODY_BYTES (64U << 10)
#define BATCH      16U
#define WAITING    256U /* messages between send and ack: 16 MiB */

/* A quarter of the defaults. */
static const char *const flags[] = {"--write-buffer-bytes",
                                    "20MiB",
                                    "--checkpoint-bytes",
                                    "32MiB",
                                    "--trailing-bytes",
                                    "1MiB",
                                    NULL};

struct stream {
    struct cluster *cluster;
    struct hf_client *client;
    uint64_t sent;
    uint64_t acked;
};

static void make_body(uint8_t *body, uint64_t number)
{
    for (uint64_t at = 0; at < BODY_BYTES; at += 8) {
        bytes_put_u64(body + at, (number << 32) + at);
    }
}

static void send_more(struct stream *s, unsigned count)
{
    static uint8_t bodies[BATCH][BODY_BYTES];
    struct hf_send_entry entries[BATCH] = {0};
    struct hf_send_result results[BATCH];

    for (unsigned done = 0; done < count; done += BATCH) {
        for (unsigned i = 0; i < BATCH; i++) {
            make_body(bodies[i], s->sent++);
            entries[i].body = hf_data(bodies[i], BODY_BYTES);
        }
        assert_status(hf_send_batch(s->client, "q", entries, BATCH, results, NULL),
                      HF_OK);
    }
}

static void ack_oldest(struct stream *s, unsigned count)
{
    static uint8_t expected[BODY_BYTES];
    const char *queue = "q";
    struct hf_receive receive = {.queues = &queue, .queue_count = 1, .max = BATCH};
    struct hf_settle_entry entries[BATCH] = {0};
    struct hf_settle_result results[BATCH];

    for (unsigned done = 0; done < count; done += BATCH) {
        struct hf_messages *m;

        assert_status(hf_receive(s->client, &receive, &m, NULL), HF_OK);
        assert_int_equal(m->count, BATCH);
        for (unsigned i = 0; i < BATCH; i++) {
            make_body(expected, s->acked++);
            assert_int_equal(m->items[i].body.len, BODY_BYTES);
            assert_true(memcmp(m->items[i].body.data, expected, BODY_BYTES) == 0);
            entries[i].receipt = m->items[i].receipt;
        }
        assert_status(
            hf_settle(s->client, queue, HF_ACK, entries, BATCH, results, NULL), HF_OK);
        hf_messages_free(m);
    }
}

static struct stream begin(int nodes)
{
    const struct cluster_options options = {.nodes = nodes, .flags = flags};
    struct stream s = {.cluster = cluster_start(&options)};

    assert_status(hf_client_open(cluster_addresses(s.cluster), NULL, &s.client, NULL),
                  HF_OK);
    assert_status(hf_queue_create(s.client, "q", NULL, 0, NULL, NULL), HF_OK);
    return s;
}

static void end(struct stream *s)
{
    ack_oldest(s, (unsigned)(s->sent - s->acked));
    hf_client_close(s->client);
    cluster_agree(s->cluster);
    cluster_stop(s->cluster);
}

static double file_writes(const struct cluster_node *n)
{
    static char page[1 << 18];

    assert_int_equal(probe_http(n->http_port, "/metrics", page, sizeof page), 200);
    return probe_metric(page, "holdfast_store_file_writes_total", "");
}

/* A message that reaches LMDB costs it four writes: the body and an index entry, each put and
 * deleted. On a slow machine there is one more checkpoint for every 15 s. */
static void few_short_lived_messages_reach_the_data_file(void **state)
{
    struct stream s = begin(1);
    int64_t began_ms = probe_mono_ms();
    double before = file_writes(&s.cluster->node[1]);
    int64_t slow_checkpoints;
    double filed;

    (void)state;
    send_more(&s, WAITING);
    while (s.sent < (uint64_t)14 * WAITING) {
        send_more(&s, BATCH);
        ack_oldest(&s, BATCH);
    }
    filed = (file_writes(&s.cluster->node[1]) - before) / 4;
    slow_checkpoints = (probe_mono_ms() - began_ms) / 15000;
    print_message("%.0f of %d messages reached the data file\n", filed, (int)s.sent);
    assert_true(filed > WAITING / 2.0); /* the wait for a checkpoint is bounded */
    assert_true(filed <=
                0.2 * (double)s.sent + 2.0 * WAITING * (double)slow_checkpoints);
    end(&s);
}

static int count_bytes(void *ctx, const void *data, size_t len)
{
    (void)data;
    *(uint64_t *)ctx += len;
    return HF_OK;
}

static void buffered_messages_are_in_digests_and_backups(void **state)
{
    struct stream s = begin(3);
    struct answer a = {0};
    struct hf_backup about;
    uint64_t bytes = 0;
    int leader;

    (void)state;
    send_more(&s, WAITING);
    leader = cluster_leader(s.cluster, PATIENCE_MS);
    assert_status(
        hf_backup(s.client, (uint64_t)leader, count_bytes, &bytes, &about, NULL),
        HF_OK);
    assert_true(bytes > (uint64_t)WAITING * BODY_BYTES);
    cluster_agree(s.cluster); /* the followers still have their buffers */
    assert_status(node_status(s.cluster, leader, true, &a), HF_OK);
    assert_true(a.reply.node_status.digest_index >= about.index && about.index > 0);
    assert_true(a.reply.node_status.digest_index > about.index ||
                a.reply.node_status.digest == about.digest);
    answer_done(&a);
    end(&s);
}

static void buffered_messages_survive_crashes_and_reach_snapshots(void **state)
{
    struct stream s = begin(3);
    int follower = cluster_follower(s.cluster);

    (void)state;
    node_kill(s.cluster, follower);
    for (int i = 0; i < 4; i++) {
        send_more(&s, WAITING);
        ack_oldest(&s, WAITING);
    }
    for (int node = 1; node <= 3; node++) {
        if (node != follower) {
            node_wait_log_cut(s.cluster, node, 20);
        }
    }
    send_more(&s, WAITING);
    node_start(s.cluster, follower);
    cluster_agree(s.cluster);
    assert_true(node_log_contains(s.cluster, follower, "installed the snapshot"));

    ack_oldest(&s, WAITING / 2);
    send_more(&s, WAITING);
    for (int node = 1; node <= 3; node++) {
        node_kill(s.cluster, node);
    }
    for (int node = 1; node <= 3; node++) {
        node_start(s.cluster, node);
    }
    cluster_agree(s.cluster);
    end(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(few_short_lived_messages_reach_the_data_file),
        cmocka_unit_test(buffered_messages_are_in_digests_and_backups),
        cmocka_unit_test(buffered_messages_survive_crashes_and_reach_snapshots),
    };

    cluster_use_long_election_timeout();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
