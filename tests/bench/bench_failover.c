/* bench_failover.c: how long clients wait when the leader has gone.
 *
 *     bench_failover [kill | stop | transfer] [TRIALS]
 *
 * Three real nodes with default options. In each trial the leader gets SIGKILL or SIGSTOP,
 * or hands over. Measured is the time from then until a client that knew the old leader has
 * its next send confirmed. */
#include "tests/lib/cases.h"

#include "proto/holdfast.h"

#include <inttypes.h>
#include <signal.h>
#include <time.h>

#define TRIALS      20
#define HANDOVER_US 500000 /* so long sends are timed around a hand-over */
#define QUIET_MS    1500 /* between trials: links that have just come up do not count */

static const char *how = "kill";
static int trials = TRIALS;

static int64_t now_us(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

static void pause_ms(int64_t ms)
{
    const struct timespec t = {ms / 1000, ms % 1000 * 1000000};

    (void)nanosleep(&t, NULL);
}

static int compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

static void send_one(struct hf_client *client)
{
    struct hf_error error;

    if (hf_send(client, "failover", "x", 1, NULL, &error) != HF_OK) {
        fail_msg("a send is refused: %s", error.sentence);
    }
}

static int64_t timed_send(struct hf_client *client)
{
    int64_t begin_us = now_us();

    send_one(client);
    return now_us() - begin_us;
}

/* Whether a send comes before the hand-over cannot be told: the longest one counts. */
static int64_t hand_over(struct cluster *c, struct hf_client *client)
{
    struct op_request transfer = {.op = OP_TRANSFER};
    struct wire *admin =
        wire_open(c->node[cluster_leader(c, 10000)].client_port, "admin");
    int64_t end_us;
    int64_t longest_us = 0;

    send_one(client);
    assert_true(wire_post(admin, &transfer) != 0);
    end_us = now_us() + HANDOVER_US;
    while (now_us() < end_us) {
        int64_t us = timed_send(client);

        longest_us = us > longest_us ? us : longest_us;
    }
    wire_close(admin);
    return longest_us;
}

static int64_t trial(struct cluster *c, struct hf_client *client)
{
    bool stop = strcmp(how, "stop") == 0;
    int leader = cluster_leader(c, 10000);
    int64_t us;

    if (strcmp(how, "transfer") == 0) {
        return hand_over(c, client);
    }
    send_one(client);
    pause_ms(rand() % 60);
    kill(c->node[leader].pid, stop ? SIGSTOP : SIGKILL);
    us = timed_send(client);
    if (stop) {
        kill(c->node[leader].pid, SIGCONT);
    } else {
        node_reap(c, leader, 10000);
        node_start(c, leader);
    }
    return us;
}

static void measure(void **state)
{
    struct cluster *c = cluster_start(NULL);
    int64_t *waited = calloc((size_t)trials, sizeof *waited);
    const int64_t *median;
    struct hf_client *client;
    struct hf_error error;

    (void)state;
    assert_non_null(waited);
    assert_int_equal(hf_client_open(cluster_addresses(c), NULL, &client, &error),
                     HF_OK);
    assert_int_equal(hf_queue_create(client, "failover", NULL, 0, NULL, &error), HF_OK);
    pause_ms(QUIET_MS);
    for (int i = 0; i < trials; i++) {
        waited[i] = trial(c, client);
        pause_ms(QUIET_MS);
        printf("{\"trial\": %d, \"ms\": %.1f}\n", i + 1, (double)waited[i] / 1000);
    }
    qsort(waited, (size_t)trials, sizeof *waited, compare);
    median = waited + trials / 2;
    printf("{\"scenario\": \"%s\", \"trials\": %d, \"median_ms\": %.1f, "
           "\"longest_ms\": %.1f}\n",
           how, trials, (double)*median / 1000, (double)waited[trials - 1] / 1000);
    hf_client_close(client);
    free(waited);
    cluster_stop(c);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(measure)};

    cluster_use_default_election_timeout();
    how = argc > 1 ? argv[1] : how;
    trials = argc > 2 ? atoi(argv[2]) : trials;
    if ((strcmp(how, "kill") != 0 && strcmp(how, "stop") != 0 &&
         strcmp(how, "transfer") != 0) ||
        trials < 1) {
        fprintf(stderr, "usage: %s [kill | stop | transfer] [TRIALS]\n", argv[0]);
        return 2;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
