/* test_expiry.c: forgetting keeps up with clients that use all of a cluster's time.
 *
 * The verdict rests on counts: each new job earns the removal of two overdue ones, at any speed. There
 * is one node, because an election would end the receives with an unknown outcome. */
#include "tests/lib/cases.h"

#include <pthread.h>
#include <stdatomic.h>

#define CONNECTIONS 64
#define ROUNDS      8
#define JOBS        ((uint64_t)CONNECTIONS * ROUNDS * LIMIT_BATCH)
/* The history's period of a second, and the second after which a queue counts as behind. */
#define OVERDUE_MS 2100

struct load {
    const struct caller *cluster;
    atomic_int failures;
};

static void *run_connection(void *ctx)
{
    struct load *load = ctx;
    struct op_send_entry entries[LIMIT_BATCH];
    struct answer a = {0};
    struct caller k;

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("job")};
    }
    caller_init(&k, load->cluster->ports, load->cluster->count, "expiry");
    k.attempt_ms = k.timeout_ms;
    load->failures += caller_session(&k) != HF_OK;
    for (int round = 0; round < ROUNDS; round++) {
        load->failures +=
            queue_send_batch(&k, "jobs", entries, LIMIT_BATCH, &a) != HF_OK ||
            queue_receive(&k, "jobs", LIMIT_BATCH, 0, NO_LEASE, &a) != HF_OK ||
            queue_ack_all(&k, "jobs", &a) != HF_OK;
    }
    answer_done(&a);
    caller_done(&k);
    return NULL;
}

static void finish_jobs(const struct caller *k)
{
    struct load load = {.cluster = k};
    pthread_t threads[CONNECTIONS];

    for (int i = 0; i < CONNECTIONS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, run_connection, &load), 0);
    }
    for (int i = 0; i < CONNECTIONS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    assert_int_equal(load.failures, 0);
}

/* These clients finish more jobs in one round trip than one FIRE can forget. */
static void overdue_history_does_not_grow_under_full_load(void **state)
{
    struct cluster *c = *state;
    struct caller *k = cluster_test_caller(c, "expiry");

    assert_status(queue_create(k, "jobs", "keep_finished=3600000 lease=3600000"),
                  HF_OK);
    finish_jobs(k);
    assert_int_equal(queue_stats(k, "jobs", NULL).finished, JOBS);
    probe_pause(OVERDUE_MS);
    assert_status(queue_set(k, "jobs", "keep_finished=1000"), HF_OK);
    finish_jobs(k);
    assert_in_range(queue_stats(k, "jobs", NULL).finished, 0, JOBS);
    cluster_agree(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cluster_unit_test(overdue_history_does_not_grow_under_full_load),
    };

    return cmocka_run_group_tests(tests, cluster_group_setup_single,
                                  cluster_group_teardown);
}
