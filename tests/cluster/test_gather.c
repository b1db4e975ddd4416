/* test_gather.c: gathered sends share requests, and each still has an outcome of its own. */
#include "tests/lib/cases.h"

#include "proto/holdfast.h"

#define SENDS 300u

struct outcome {
    unsigned endings;
    int status;
    uint64_t id;
};

static struct outcome outcomes[SENDS];

static void on_sent(void *ctx, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    struct outcome *o = ctx;

    assert_int_equal(count, results != NULL);
    assert_true(results != NULL ? results->error.status == error->status
                                : error->status != HF_OK);
    o->endings++;
    o->status = error->status;
    o->id = results != NULL ? results->id.low : 0;
}

static struct hf_client *open_with_queue(struct cluster *c, const char *queue,
                                         const char *attributes)
{
    struct hf_client *client;
    struct caller k;

    cluster_caller(c, &k, "gather");
    assert_status(queue_create(&k, queue, attributes), HF_OK);
    caller_done(&k);
    assert_status(hf_client_open(cluster_addresses(c), NULL, &client, NULL), HF_OK);
    hf_client_set_timeout(client, PATIENCE_MS);
    hf_client_gather_sends(client, 1);
    memset(outcomes, 0, sizeof outcomes);
    return client;
}

/* The body is the number of the send. */
static void begin(struct hf_client *client, const char *queue, unsigned n,
                  struct hf_send_entry entry)
{
    entry.body = hf_data(&n, sizeof n);
    assert_status(hf_send_begin(client, queue, &entry, 1, on_sent, &outcomes[n], NULL),
                  HF_OK);
}

static void begin_plain(struct hf_client *client, const char *queue, unsigned count)
{
    for (unsigned n = 0; n < count; n++) {
        begin(client, queue, n, (struct hf_send_entry){0});
    }
}

static void wait_until_pending(struct hf_client *client, size_t count)
{
    while (hf_pending(client) > count) {
        assert_status(hf_poll(client, NULL, 0, -1), HF_OK);
    }
}

/* The queue has each confirmed send once, in order and with its id, and nothing else. */
static void expect_stored(struct hf_client *client, const char *queue, unsigned count)
{
    struct hf_receive receive = {.queues = &queue, .queue_count = 1, .max = 1};
    struct hf_messages *got;

    for (unsigned n = 0; n < count; n++) {
        assert_int_equal(outcomes[n].endings, 1);
        if (outcomes[n].status == HF_OK) {
            assert_status(hf_receive(client, &receive, &got, NULL), HF_OK);
            assert_int_equal(got->count, 1);
            assert_memory_equal(got->items[0].body.data, &n, sizeof n);
            assert_int_equal(got->items[0].id.low, outcomes[n].id);
            hf_messages_free(got);
        }
    }
    assert_status(hf_receive(client, &receive, &got, NULL), HF_OK);
    assert_int_equal(got->count, 0);
    hf_messages_free(got);
}

static unsigned count_with(int status)
{
    unsigned count = 0;

    for (unsigned n = 0; n < SENDS; n++) {
        count += outcomes[n].endings == 1 && outcomes[n].status == status;
    }
    return count;
}

static double commands_of(struct cluster *c, int node)
{
    static char page[1 << 18];

    assert_int_equal(probe_http(c->node[node].http_port, "/metrics", page, sizeof page),
                     200);
    return probe_metric(page, "holdfast_log_commands_total", "");
}

/* A node would refuse the batch of number 70 as a whole, and number 200 alone. */
static void a_wrong_send_harms_no_neighbour(void **state)
{
    struct hf_client *client = open_with_queue(*state, "mixed", "max_delay=1000");
    int leader = cluster_leader(*state, PATIENCE_MS);
    double before = commands_of(*state, leader);

    for (unsigned n = 0; n < SENDS; n++) {
        begin(client, n == 250 ? "nowhere" : "mixed", n,
              (struct hf_send_entry){.has_delay = n == 70 || n == 200,
                                     .delay_ms = 5000,
                                     .has_deliver_at = n == 70});
    }
    wait_until_pending(client, 0);
    assert_true(commands_of(*state, leader) - before < SENDS / 2.0);
    assert_status(outcomes[70].status, HF_E_INVALID_ARGUMENT);
    assert_status(outcomes[200].status, HF_E_INVALID_ARGUMENT);
    assert_status(outcomes[250].status, HF_E_QUEUE_NOT_FOUND);
    assert_int_equal(count_with(HF_OK), SENDS - 3);
    expect_stored(client, "mixed", SENDS);
    hf_client_close(client);
    cluster_agree(*state);
}

/* The sends that fit are confirmed while the others wait for room. */
static void a_full_queue_holds_back_only_the_rest(void **state)
{
    struct hf_client *client = open_with_queue(*state, "full", "max_messages=5");
    const char *queue = "full";
    struct hf_receive receive = {
        .queues = &queue, .queue_count = 1, .max = 1, .wait_ms = 30000};
    struct hf_messages *got;

    begin_plain(client, queue, 9);
    wait_until_pending(client, 4);
    assert_int_equal(count_with(HF_OK), 5);
    for (int i = 0; i < 9; i++) {
        assert_status(hf_receive(client, &receive, &got, NULL), HF_OK);
        assert_int_equal(got->count, 1);
        assert_status(hf_ack(client, queue, got->items[0].receipt, NULL, NULL), HF_OK);
        hf_messages_free(got);
    }
    wait_until_pending(client, 0);
    assert_int_equal(count_with(HF_OK), 9);
    expect_stored(client, queue, 0);
    hf_client_close(client);
    cluster_agree(*state);
}

/* Returns when the leader has logged sends whose answers the client will never get. */
static int send_unanswered(struct cluster *c, struct hf_client *client,
                           const char *queue)
{
    int leader = cluster_leader(c, PATIENCE_MS);
    double before;

    /* This opens the session. */
    assert_status(hf_send(client, "nowhere", "", 0, NULL, NULL), HF_E_QUEUE_NOT_FOUND);
    before = commands_of(c, leader);
    client_link_cut(c, leader, false, true);
    begin_plain(client, queue, SENDS);
    do {
        assert_status(hf_poll(client, NULL, 0, 10), HF_OK);
        assert_int_equal(hf_pending(client), SENDS);
    } while (commands_of(c, leader) == before);
    return leader;
}

static void a_lost_answer_stores_nothing_twice(void **state)
{
    struct hf_client *client = open_with_queue(*state, "lost", "lease=600000");
    int leader = send_unanswered(*state, client, "lost");

    node_kill(*state, leader);
    link_heal_all(*state);
    wait_until_pending(client, 0);
    assert_int_equal(count_with(HF_OK), SENDS);
    expect_stored(client, "lost", SENDS);
    hf_client_close(client);
    node_start(*state, leader);
    cluster_agree(*state);
}

static void a_close_tells_each_send_of_its_doubt(void **state)
{
    struct hf_client *client = open_with_queue(*state, "closed", "");

    (void)send_unanswered(*state, client, "closed");
    hf_client_close(client);
    assert_int_equal(count_with(HF_E_UNKNOWN_OUTCOME), SENDS);
    link_heal_all(*state);
    cluster_agree(*state);
}

static int setup(void **state)
{
    *state = cluster_start(
        &(struct cluster_options){.relayed = true, .client_relayed = true});
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(a_wrong_send_harms_no_neighbour),
        cluster_unit_test(a_full_queue_holds_back_only_the_rest),
        cluster_unit_test(a_lost_answer_stores_nothing_twice),
        cluster_unit_test(a_close_tells_each_send_of_its_doubt),
    };

    return cmocka_run_group_tests(tests, setup, cluster_group_teardown);
}
