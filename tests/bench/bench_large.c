/* bench_large.c: what nodes with a large state need: memory, and time for a restart.
 *
 *     bench_large [MESSAGES [QUEUES]]
 *
 * Three real nodes with default options are filled with messages of 100 bytes, spread evenly
 * over the queues. Then all are killed at once and started again. */
#include "tests/lib/cases.h"

#include "proto/holdfast.h"

#define BATCH      200
#define IN_FLIGHT  16
#define TIMEOUT_MS 120000

static long messages = 10000000;
static long queues = 50000;

static const char *name_of(long n)
{
    static char name[32];

    (void)snprintf(name, sizeof name, "large-%ld", n % queues);
    return name;
}

/* The most that a node has of its own, or `so_far`: the mapped state does not count. */
static double most_mib(const struct cluster *c, double so_far)
{
    for (int n = 1; n <= c->count; n++) {
        double mib = (double)probe_memory(c->node[n].pid).anonymous_bytes / (1 << 20);

        so_far = mib > so_far ? mib : so_far;
    }
    return so_far;
}

static void on_sent(void *ctx, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    (void)ctx;
    assert_status(error->status, HF_OK);
    for (size_t i = 0; i < count; i++) {
        assert_status(results[i].error.status, HF_OK);
    }
}

static void wait_for_room(struct hf_client *client, size_t pending)
{
    while (hf_pending(client) > pending) {
        (void)hf_poll(client, NULL, 0, -1); /* on_sent hears of failures */
    }
}

/* Returns the most memory that a node had meanwhile. */
static double fill(const struct cluster *c, struct hf_client *client)
{
    static const char body[100];
    static struct hf_send_entry entries[BATCH];
    double mib = 0;

    for (int i = 0; i < BATCH; i++) {
        entries[i].body = hf_data(body, sizeof body);
    }
    for (long n = 0; n < queues; n++) {
        assert_status(hf_queue_create(client, name_of(n), NULL, 0, NULL, NULL), HF_OK);
    }
    for (long n = 0; n < messages / BATCH; n++) {
        wait_for_room(client, IN_FLIGHT);
        assert_status(
            hf_send_begin(client, name_of(n), entries, BATCH, on_sent, NULL, NULL),
            HF_OK);
        mib = n % 100 == 0 ? most_mib(c, mib) : mib;
    }
    wait_for_room(client, 0);
    return most_mib(c, mib);
}

static void measure(void **state)
{
    struct cluster *c = cluster_start(NULL);
    struct hf_client *client;
    int64_t began_ms;
    double filled_mib;

    (void)state;
    assert_status(hf_client_open(cluster_addresses(c), NULL, &client, NULL), HF_OK);
    hf_client_set_timeout(client, TIMEOUT_MS);
    filled_mib = fill(c, client);
    for (int n = 1; n <= c->count; n++) {
        node_kill(c, n);
    }
    began_ms = probe_mono_ms();
    for (int n = 1; n <= c->count; n++) {
        node_start(c, n);
    }
    assert_status(hf_send(client, name_of(0), "x", 1, NULL, NULL), HF_OK);
    printf("{\"messages\": %ld, \"queues\": %ld, \"filled_mib\": %.0f, \"restart_ms\": "
           "%ld, "
           "\"restarted_mib\": %.0f}\n",
           messages / BATCH * BATCH, queues, filled_mib,
           (long)(probe_mono_ms() - began_ms), most_mib(c, 0));
    hf_client_close(client);
    cluster_stop(c);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(measure)};

    cluster_use_default_election_timeout();
    messages = argc > 1 ? atol(argv[1]) : messages;
    queues = argc > 2 ? atol(argv[2]) : queues;
    if (messages < BATCH || queues < 1) {
        fprintf(stderr, "usage: %s [MESSAGES [QUEUES]]\n", argv[0]);
        return 2;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
