/* bench_jobs.c: what the history of jobs and bundles cost, on a running cluster of three local nodes.
 *
 * usage: bench_jobs PORT PORT PORT rates BATCH | final | lookup COUNT
 *
 *   rates    Each of 64 connections sends, receives and acks BATCH messages of 100 bytes at a time. The
 *            kinds of queue take turns for 7 rounds of 2 s. It prints the median rate of each kind,
 *            and the median of its ratios to its control in the same round.
 *   final    The time from before the ack of a bundle's last part until a waiting receive has the
 *            final job.
 *   lookup   Finishes COUNT jobs with random keys, and then looks up random ones of them. */
#include "proto/check.h"
#include "proto/limits.h"
#include "tests/lib/probe.h"
#include "tests/lib/wire.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NODES       3
#define CONNECTIONS 64
#define ROUNDS      7
#define ROUND_MS    2000
#define SAMPLES     1001
#define KEY_BYTES   20 /* "order-" and 14 digits. */

struct kind {
    const char *name;
    const char *attributes;
    bool has_keys;
    bool is_part;
    int control; /* The kind that it is compared with. */
};

static const struct kind kinds[] = {
    {"plain", "", false, false, 0},
    {"history", "keep_finished=86400000", false, false, 0},
    {"parts", "", false, true, 0},
    {"keys", "", true, false, 0},
    {"keys-history", "keep_finished=86400000", true, false, 3},
};

#define KINDS (sizeof kinds / sizeof kinds[0])

struct load {
    const struct kind *kind;
    const char *queue;
    uint32_t batch;
    int64_t end_ms;
    uint64_t end_number;
    atomic_ullong acked;
};

static uint16_t ports[NODES];
static atomic_ullong next_number;

static double now_us(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static int by_value(const void *a, const void *b)
{
    const double left = *(const double *)a, right = *(const double *)b;

    return (left > right) - (left < right);
}

static double percentile(double *values, size_t count, size_t percent)
{
    qsort(values, count, sizeof *values, by_value);
    return values[(count - 1) * percent / 100];
}

static void connect_caller(struct caller *k)
{
    caller_init(k, ports, NODES, "bench-jobs");
    CHECK(caller_session(k) == HF_OK);
}

/* Keys are scattered, as UUIDs are. */
static void key_of(uint64_t number, char key[KEY_BYTES + 1])
{
    const uint64_t mixed = number * UINT64_C(0x9e3779b97f4a7c15);

    (void)snprintf(key, KEY_BYTES + 1, "order-%014" PRIx64, mixed >> 8);
}

static void call(struct caller *k, struct op_request request, struct answer *a)
{
    CHECK(caller_call(k, &request, true, a) == HF_OK);
}

static void open_bundle(struct caller *k, const char *queue, const char *bundle,
                        struct answer *a)
{
    call(k,
         (struct op_request){.op = OP_BUNDLE_OPEN,
                             .bundle_open = {.queue = slice_text(queue),
                                             .bundle = slice_text(bundle),
                                             .on_dead = ON_DEAD_WAIT,
                                             .close_within_ms = 86400000}},
         a);
}

static void *run_connection(void *arg)
{
    static const char body[100] = "a job";
    struct load *load = arg;
    struct op_send_entry entries[LIMIT_BATCH] = {0};
    char keys[LIMIT_BATCH][KEY_BYTES + 3]; /* A msgpack array of one string. */
    struct answer a = {0};
    struct caller k;

    connect_caller(&k);
    while (probe_mono_ms() < load->end_ms) {
        const uint64_t first = atomic_fetch_add(&next_number, load->batch);

        if (first >= load->end_number) {
            break;
        }
        for (uint32_t i = 0; i < load->batch; i++) {
            entries[i].body = slice_of(body, sizeof body);
            entries[i].bundle =
                load->kind->is_part ? slice_text("all") : (struct slice){0};
            if (load->kind->has_keys) {
                keys[i][0] = (char)0x91;
                keys[i][1] = (char)(0xa0 + KEY_BYTES);
                key_of(first + i, &keys[i][2]);
                entries[i].keys = slice_of(keys[i], KEY_BYTES + 2);
            }
        }
        CHECK(queue_send_batch(&k, load->queue, entries, load->batch, &a) == HF_OK);
        CHECK(a.reply.send.results[0].error.status == HF_OK);
        CHECK(queue_receive(&k, load->queue, load->batch, 0, NO_LEASE, &a) == HF_OK);
        if (a.reply.receive.count > 0) {
            CHECK(queue_ack_all(&k, load->queue, &a) == HF_OK);
            atomic_fetch_add(&load->acked, a.reply.receive.count);
        }
    }
    answer_done(&a);
    caller_done(&k);
    return NULL;
}

/* Returns messages per second. */
static double run_load(struct load *load)
{
    const double start_us = now_us();
    pthread_t threads[CONNECTIONS];

    for (int i = 0; i < CONNECTIONS; i++) {
        CHECK(pthread_create(&threads[i], NULL, run_connection, load) == 0);
    }
    for (int i = 0; i < CONNECTIONS; i++) {
        CHECK(pthread_join(threads[i], NULL) == 0);
    }
    return (double)atomic_load(&load->acked) * 1e6 / (now_us() - start_us);
}

static void measure_rates(struct caller *k, uint32_t batch, struct answer *a)
{
    double rates[KINDS][ROUNDS], ratios[KINDS][ROUNDS];

    for (size_t i = 0; i < KINDS; i++) {
        CHECK(queue_create(k, kinds[i].name, kinds[i].attributes) == HF_OK);
    }
    open_bundle(k, "parts", "all", a);
    for (int round = 0; round < ROUNDS; round++) {
        for (size_t i = 0; i < KINDS; i++) {
            struct load load = {.kind = &kinds[i],
                                .queue = kinds[i].name,
                                .batch = batch,
                                .end_ms = probe_mono_ms() + ROUND_MS,
                                .end_number = UINT64_MAX};

            rates[i][round] = run_load(&load);
            ratios[i][round] = rates[i][round] / rates[kinds[i].control][round];
        }
    }
    for (size_t i = 0; i < KINDS; i++) {
        printf("%-13s %7.0f a second, %.2f of %s\n", kinds[i].name,
               percentile(rates[i], ROUNDS, 50), percentile(ratios[i], ROUNDS, 50),
               kinds[kinds[i].control].name);
    }
}

static void measure_final_job(struct caller *k, struct answer *a)
{
    struct op_send_entry job = {.body = slice_text("final")};
    struct slice finals = slice_text("finals");
    double took_us[SAMPLES];
    struct wire *waiter;

    CHECK(queue_create(k, "finals", "") == HF_OK &&
          queue_create(k, "last-parts", "") == HF_OK);
    waiter = wire_open(ports[k->node - 1], "waiter");
    CHECK(waiter != NULL);
    for (int i = 0; i < SAMPLES; i++) {
        struct op_request receive = {
            .op = OP_RECEIVE,
            .receive = {
                .queues = &finals, .queue_count = 1, .max = 1, .wait_ms = 20000}};
        const uint64_t waiting = wire_post(waiter, &receive);
        struct taken part;
        char name[16];

        (void)snprintf(name, sizeof name, "b%d", i);
        open_bundle(k, "finals", name, a);
        CHECK(queue_send(k, "last-parts", "x", 1,
                         &(struct op_send_entry){.bundle = slice_text(name),
                                                 .bundle_queue = finals})
                  .status == HF_OK);
        call(k,
             (struct op_request){.op = OP_BUNDLE_CLOSE,
                                 .bundle_close = {.queue = finals,
                                                  .bundle = slice_text(name),
                                                  .final_job = &job}},
             a);
        part = queue_take(k, "last-parts", 0, NO_LEASE);
        took_us[i] = -now_us();
        CHECK(queue_ack(k, "last-parts", part.receipt).status == HF_OK);
        CHECK(wire_take(waiter, waiting, OP_RECEIVE, 30000, a) == HF_OK &&
              a->reply.receive.count == 1);
        took_us[i] += now_us();
        CHECK(queue_ack_all(k, "finals", a) == HF_OK);
    }
    wire_close(waiter);
    printf("final job: p50 %.0f us, p99 %.0f us\n", percentile(took_us, SAMPLES, 50),
           percentile(took_us, SAMPLES, 99));
}

static void measure_lookups(struct caller *k, uint64_t count, struct answer *a)
{
    struct load load = {.kind = &kinds[KINDS - 1],
                        .queue = "finished",
                        .batch = LIMIT_BATCH,
                        .end_ms = INT64_MAX,
                        .end_number = count};
    double took_us[SAMPLES], rate;
    struct op_queue_info info;
    uint64_t random = 1;

    CHECK(queue_create(k, load.queue, load.kind->attributes) == HF_OK);
    rate = run_load(&load);
    info = queue_stats(k, load.queue, NULL);
    CHECK(info.finished >= count);
    for (int i = 0; i < SAMPLES; i++) {
        char key[KEY_BYTES + 1];

        key_of(probe_random(&random) % count, key);
        took_us[i] = -now_us();
        call(k,
             (struct op_request){.op = OP_JOB_STATUS,
                                 .job_status = {.queue = slice_text(load.queue),
                                                .key = slice_text(key)}},
             a);
        took_us[i] += now_us();
        CHECK(a->reply.job.job->state == JOB_DONE);
    }
    printf("%" PRIu64 " jobs at %.0f a second, %" PRIu64
           " bytes each; lookup: p50 %.0f us, p99 %.0f us\n",
           info.finished, rate, info.history_bytes / info.finished,
           percentile(took_us, SAMPLES, 50), percentile(took_us, SAMPLES, 99));
}

int main(int argc, char **argv)
{
    const char *what = argc > NODES + 1 ? argv[NODES + 1] : "";
    const uint64_t number = argc == NODES + 3 ? strtoull(argv[NODES + 2], NULL, 10) : 0;
    const bool is_lookup = strcmp(what, "lookup") == 0 && number > 0;
    const bool is_rates =
        strcmp(what, "rates") == 0 && number > 0 && number <= LIMIT_BATCH;
    struct answer a = {0};
    struct caller k;

    if (!is_lookup && !is_rates && strcmp(what, "final") != 0) {
        (void)fprintf(
            stderr,
            "usage: bench_jobs PORT PORT PORT rates BATCH | final | lookup COUNT\n");
        return 2;
    }
    for (int i = 0; i < NODES; i++) {
        ports[i] = (uint16_t)strtoul(argv[i + 1], NULL, 10);
    }
    connect_caller(&k);
    if (is_lookup) {
        measure_lookups(&k, number, &a);
    } else if (is_rates) {
        measure_rates(&k, (uint32_t)number, &a);
    } else {
        measure_final_job(&k, &a);
    }
    answer_done(&a);
    caller_done(&k);
    return 0;
}
