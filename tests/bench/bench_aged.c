/* bench_aged.c: the load of tests/bench/aged. It prints one line of JSON.
 *
 * usage: bench_aged USES FIRST COUNT SECONDS RATE BATCH CANCEL_AMONG PORT...
 *
 * It sends the jobs from the number FIRST on to the queue "aged", until it has sent COUNT or SECONDS
 * have passed. USES is a sum of enum aged_use, and RATE is in jobs a second, or 0 for no limit. Jobs are
 * received and acked at once, except timeouts and jobs in groups. Unless CANCEL_AMONG is 0, each send is
 * followed by the cancel of a job below that number. Meanwhile the queue "other" gets a send every 20 ms. */
#include "proto/check.h"
#include "proto/limits.h"
#include "tests/lib/aged.h"
#include "tests/lib/probe.h"
#include "tests/lib/wire.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SINGLE_CONNECTIONS 64
#define BATCH_CONNECTIONS  4 /* With batches of 250, they have 1,000 jobs in flight. */
#define PROBE_PAUSE_MS     20
#define LONGEST_MS         10000

static struct {
    unsigned uses;
    uint64_t first, count, rate, cancel_among;
    uint32_t batch;
    int64_t began_ms, end_ms;
    uint16_t ports[5];
    int nodes;
    atomic_ullong taken, done;
    atomic_int running;
} load;

static void must(int status, const char *what)
{
    if (status != HF_OK) {
        fprintf(stderr, "bench_aged: %s: %s\n", what, status_text(status));
        _Exit(1);
    }
}

static void connect_caller(struct caller *k)
{
    caller_init(k, load.ports, load.nodes, "bench-aged");
    k->attempt_ms = k->timeout_ms;
    must(caller_session(k), "session");
}

static void cancel_older(struct caller *k, uint64_t number, struct answer *a)
{
    const uint64_t turn = number - load.cancel_among;
    struct aged_id attempt;
    struct aged_id id;
    struct op_request request = {
        .op = OP_MODIFY,
        .modify = {.queue = slice_text("aged"),
                   .kind = MODIFY_CANCEL,
                   .attempt = slice_of(aged_id(&attempt, number).data, 16),
                   .key = aged_id(&id, turn - turn % load.cancel_among +
                                           aged_pick(turn, load.cancel_among))}};

    must(caller_call(k, &request, true, a), "cancel");
    CHECK(a->reply.modify.count == 1);
}

static void run_batch(struct caller *k, uint64_t first, struct answer *a)
{
    struct op_send_entry entries[LIMIT_BATCH];
    struct aged_id ids[LIMIT_BATCH];

    for (uint32_t i = 0; i < load.batch; i++) {
        entries[i] = aged_job(&ids[i], first + i, load.uses);
    }
    must(queue_send_batch(k, "aged", entries, load.batch, a), "send");
    must(a->reply.send.results[0].error.status, "send");
    for (uint32_t i = 0; load.cancel_among > 0 && i < load.batch; i++) {
        cancel_older(k, first + i, a);
    }
    if ((load.uses & (AGED_TIMEOUT | AGED_GROUP)) == 0) {
        must(queue_receive(k, "aged", load.batch, 0, NO_LEASE, a), "receive");
        must(a->reply.receive.count > 0 ? queue_ack_all(k, "aged", a) : HF_OK, "ack");
    }
}

static void *run_connection(void *unused)
{
    struct answer a = {0};
    struct caller k;
    uint64_t n;

    connect_caller(&k);
    while (probe_mono_ms() < load.end_ms &&
           (n = atomic_fetch_add(&load.taken, load.batch)) < load.count) {
        const int64_t early_ms =
            load.rate > 0
                ? load.began_ms + (int64_t)(n * 1000 / load.rate) - probe_mono_ms()
                : 0;

        if (early_ms > 0) {
            probe_pause((int)early_ms);
        }
        run_batch(&k, load.first + n, &a);
        load.done += load.batch;
    }
    answer_done(&a);
    caller_done(&k);
    load.running--;
    return unused;
}

/* Returns the 99th percentile of the sends' durations in ms. */
static int probe_other_queue(void)
{
    static uint64_t counts[LONGEST_MS + 1];
    uint64_t sends = 0;
    struct caller k;
    int ms = LONGEST_MS;

    connect_caller(&k);
    for (; load.running > 0; sends++) {
        const struct sent sent = queue_text(&k, "other", "probe");

        must(sent.status, "send to the other queue");
        counts[sent.took_ms < LONGEST_MS ? sent.took_ms : LONGEST_MS]++;
        probe_pause(PROBE_PAUSE_MS);
    }
    caller_done(&k);
    for (uint64_t slower = counts[ms]; ms > 0 && slower <= sends / 100;) {
        slower += counts[--ms];
    }
    return ms;
}

int main(int argc, char **argv)
{
    pthread_t threads[SINGLE_CONNECTIONS];
    int connections;
    int p99_ms;

    if (argc < 9 || argc > 13) {
        fprintf(stderr, "usage: bench_aged USES FIRST COUNT SECONDS RATE BATCH "
                        "CANCEL_AMONG PORT...\n");
        return 2;
    }
    load.uses = (unsigned)strtoul(argv[1], NULL, 10);
    load.first = strtoull(argv[2], NULL, 10);
    load.count = strtoull(argv[3], NULL, 10);
    load.began_ms = probe_mono_ms();
    load.end_ms = load.began_ms + 1000 * strtoll(argv[4], NULL, 10);
    load.rate = strtoull(argv[5], NULL, 10);
    load.batch = (uint32_t)strtoul(argv[6], NULL, 10);
    load.cancel_among = strtoull(argv[7], NULL, 10);
    CHECK(load.batch > 0 && load.batch <= LIMIT_BATCH);
    for (int i = 8; i < argc; i++) {
        load.ports[load.nodes++] = (uint16_t)strtoul(argv[i], NULL, 10);
    }
    load.running = connections =
        load.batch > 1 ? BATCH_CONNECTIONS : SINGLE_CONNECTIONS;
    for (int i = 0; i < connections; i++) {
        CHECK(pthread_create(&threads[i], NULL, run_connection, NULL) == 0);
    }
    p99_ms = probe_other_queue();
    for (int i = 0; i < connections; i++) {
        CHECK(pthread_join(threads[i], NULL) == 0);
    }
    printf("{\"jobs\": %llu, \"ms\": %" PRId64 ", \"other_p99_ms\": %d}\n",
           (unsigned long long)load.done, probe_mono_ms() - load.began_ms, p99_ms);
    return 0;
}
