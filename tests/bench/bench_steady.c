/* bench_steady.c: the steady shape of tests/bench/aged in the state machine alone, with simulated time.
 *
 * usage: bench_steady JOBS [PERIODS [QUEUES]]
 *
 * Each period has JOBS jobs with a key and a dedup id, which are kept for one period. The write buffer
 * and the runs shrink with JOBS, so that a small run has about as many runs and merges as one of
 * FULL_JOBS. For each period, a table gives what a job costs in each stage. The store merges its runs
 * and removes forgotten records after entries of every stage. docs/profile.md shows how to count
 * instructions and cache misses with it. */
#include "proto/check.h"
#include "raftlog/level.h"
#include "raftlog/store/store.h"
#include "tests/lib/aged.h"
#include "tests/lib/rig.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#define FULL_JOBS          1200000U
#define FULL_BUFFER_BYTES  (80ULL << 20)
#define PERIOD_MS          60000LL
#define PERIOD_CHECKPOINTS 4U
#define BATCH              250U

enum figure { LOOKUPS, FILTER_TESTS, SEEKS, WRITES, CPU_NS, FIGURES };

static struct rig rig;
static char queue[16];
static uint64_t sent;

static void stage_send(void)
{
    struct op_send_entry entries[BATCH];
    struct aged_id ids[BATCH];
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text(queue), .entries = entries, .count = BATCH}};

    for (uint32_t i = 0; i < BATCH; i++) {
        entries[i] = aged_job(&ids[i], sent++, AGED_DEDUP | AGED_KEY);
    }
    CHECK(rig_apply(&rig, &send)->error.status == HF_OK);
}

static struct op_settle_entry acks[BATCH];

static void stage_receive(void)
{
    const struct op_receive_reply *got = rig_receive(&rig, queue, BATCH);

    CHECK(got->count == BATCH);
    for (uint32_t i = 0; i < BATCH; i++) {
        acks[i].receipt = got->messages[i].receipt;
    }
}

static void stage_ack(void)
{
    const struct op_request settle = {.op = OP_SETTLE,
                                      .settle = {.queue = slice_text(queue),
                                                 .kind = SETTLE_ACK,
                                                 .entries = acks,
                                                 .count = BATCH}};

    CHECK(rig_apply(&rig, &settle)->error.status == HF_OK);
}

static void stage_expiry(void)
{
    (void)rig_fire_due(&rig);
}

static void stage_checkpoint(void)
{
    static int64_t last_ms;

    if (rig.now_ms - last_ms >= PERIOD_MS / PERIOD_CHECKPOINTS) {
        last_ms = rig.now_ms;
        rig_checkpoint(&rig);
    }
}

static const struct {
    const char *name;
    void (*run)(void);
} stages[] = {{"send", stage_send},
              {"receive", stage_receive},
              {"ack", stage_ack},
              {"expiry", stage_expiry},
              {"checkpoint", stage_checkpoint}};

#define STAGES (sizeof stages / sizeof *stages)

static void add_figures(int64_t figures[FIGURES], int sign)
{
    const struct store *s = machine_store(rig.machine);
    struct timespec cpu;

    CHECK(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu) == 0);
    figures[LOOKUPS] += sign * (int64_t)store_id_lookups_total(s);
    figures[FILTER_TESTS] += sign * (int64_t)store_filter_tests_total(s);
    figures[SEEKS] += sign * (int64_t)store_filed_seeks_total(s);
    figures[WRITES] += sign * (int64_t)store_filed_writes_total(s);
    figures[CPU_NS] += sign * (cpu.tv_sec * 1000000000LL + cpu.tv_nsec);
}

static void print_row(const char *name, const int64_t figures[FIGURES], uint64_t jobs)
{
    printf("| %s |", name);
    for (int i = 0; i < FIGURES; i++) {
        printf(" %.2f |", (double)figures[i] / (double)jobs / (i == CPU_NS ? 1000 : 1));
    }
    printf("\n");
}

/* It is not inlined, so that a profiler can tell the periods apart. */
__attribute__((noinline)) static void run_period(uint64_t jobs, unsigned queues)
{
    const int64_t began_ms = rig.now_ms;
    int64_t figures[STAGES + 1][FIGURES] = {0};

    for (uint64_t done = BATCH; done <= jobs; done += BATCH) {
        (void)snprintf(queue, sizeof queue, "q%u", (unsigned)(sent / BATCH % queues));
        for (size_t i = 0; i < STAGES; i++) {
            add_figures(figures[i], -1);
            stages[i].run();
            add_figures(figures[i], 1);
        }
        rig_fresh(&rig);
        rig.now_ms = began_ms + (int64_t)(PERIOD_MS * done / jobs);
    }
    printf(
        "| stage | id lookups | filters tested | LMDB seeks | LMDB writes | CPU, µs |\n"
        "|---|---|---|---|---|---|\n");
    for (size_t i = 0; i < STAGES; i++) {
        print_row(stages[i].name, figures[i], jobs);
        for (int n = 0; n < FIGURES; n++) {
            figures[STAGES][n] += figures[i][n];
        }
    }
    print_row("all", figures[STAGES], jobs);
}

int main(int argc, char **argv)
{
    const uint64_t jobs = argc > 1 ? strtoull(argv[1], NULL, 10) / BATCH * BATCH : 0;
    const unsigned periods = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 3;
    const unsigned queues = argc > 3 ? (unsigned)strtoul(argv[3], NULL, 10) : 1;
    const uint64_t scaled = MIN(jobs, FULL_JOBS);

    if (argc > 4 || jobs == 0 || queues == 0) {
        (void)fputs("usage: bench_steady JOBS [PERIODS [QUEUES]]\n", stderr);
        return 2;
    }
    rig_open_sized(&rig, LEVEL_LOWEST,
                   (64U << 20) + jobs * 4096); /* valgrind cannot map more. */
    rig.config.run_records = (uint32_t)MAX(STORE_RUN_RECORDS * scaled / FULL_JOBS, 256);
    rig_reopen(&rig);
    rig_level(&rig, LEVEL_HIGHEST);
    store_set_buffer(machine_store(rig.machine),
                     FULL_BUFFER_BYTES * scaled / FULL_JOBS);
    for (unsigned i = 0; i < queues; i++) {
        (void)snprintf(queue, sizeof queue, "q%u", i);
        CHECK(rig_create_with(&rig, queue, "dedup_window", PERIOD_MS, "keep_finished",
                              PERIOD_MS, NULL) == HF_OK);
    }
    for (unsigned period = 1; period <= periods; period++) {
        const struct store *s = machine_store(rig.machine);

        printf("Period %u\n\n", period);
        run_period(jobs, queues);
        printf("\nThe state has %.0f bytes for each job of a period, and its file "
               "%.0f.\n\n",
               (double)store_used_bytes(s) / (double)jobs,
               (double)store_file_bytes(s) / (double)jobs);
    }
    rig_done(&rig);
    return 0;
}
