/* bench_cost.c: the costliest log entry that we can build for each operation and timer.
 *
 * usage: bench_cost [--level N] [--at-limits | --burst] [WORD]...
 *
 * Each scenario (cost/) stores the data that makes its command costly, and fills one entry as
 * the leader would. The data is committed, and the entry is then applied as on a leader that
 * has just been elected: with outcomes, and without compiled filter expressions. A WORD selects
 * the scenarios whose operation or name contains it. The scenarios in which one command uses a
 * documented limit in full have higher bounds of their own, and --at-limits selects only those.
 * With --burst, all scenarios run on a real cluster instead (cost/burst.h).
 *
 * It prints the CPU time of the entry and of its longest step, the growth of the process's own
 * memory, and the counts of the costliest command beside its declared worst case.
 *
 * Only counts decide the exit code. It is 1 if a command exceeds its worst case, if an entry
 * exceeds the bounds below, or if an operation has no scenario.
 * Below level 7 nothing is bounded, so the figures only show the old behaviour. */
#include "proto/check.h"
#include "raftlog/level.h"
#include "raftlog/machine/cost/cost.h"
#include "raftlog/machine/merged.h"
#include "raftlog/machine/state.h"
#include "tests/bench/cost/burst.h"

#include <fcntl.h>
#include <inttypes.h>
#include <malloc.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define MIB (1024.0 * 1024.0)

/* The bounds of an entry stand for 100 ms and 64 MiB. The first is in reads. A scattered write takes
 * about as long as eight of them, and so do 32 units of work on filters. */
#define ENTRY_READS_MAX      500000U
#define READS_PER_WRITE      8U
#define FILTER_WORK_PER_READ 4U
#define ENTRY_BYTES_MAX      (UINT64_C(64) << 20) /* Read and written. */
#define COMMAND_MEMORY_MAX   (UINT64_C(64) << 20)

#define SAMPLE_INTERVAL_US 500

static const struct scenario *const subjects[] = {
    queue_scenarios,  send_scenarios,  lease_scenarios,
    change_scenarios, topic_scenarios, timer_scenarios,
    access_scenarios, job_scenarios,   merged_scenarios};

#define SUBJECTS (sizeof subjects / sizeof subjects[0])

struct measurement {
    double entry_ms;
    double longest_step_ms;
    uint64_t memory_growth_bytes;
    uint64_t filter_work;
    struct cost entry;
    struct cost command; /* The highest of each count among the commands. */
    struct cost before;  /* The machine's total before the current command. */
    int first_status;
    bool exceeded;
};

/* ---- time and memory ---- */

static double thread_cpu_ms(void)
{
    struct timespec now;

    CHECK(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) == 0);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

/* Resident memory without the mapped pages of files, which the kernel can take back. */
static uint64_t own_memory_bytes(void)
{
    const int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    char text[128] = "";
    char *at = text;
    uint64_t resident;
    uint64_t shared;

    CHECK(fd >= 0 && read(fd, text, sizeof text - 1) > 0);
    (void)close(fd);
    (void)strtoull(at, &at, 10);
    resident = strtoull(at, &at, 10);
    shared = strtoull(at, NULL, 10);
    return (resident - shared) * (uint64_t)getpagesize();
}

struct sampler {
    pthread_t thread;
    atomic_bool stop;
    uint64_t peak_bytes;
};

static void *sample_memory(void *ctx)
{
    struct sampler *s = ctx;

    for (bool is_last = false; !is_last; (void)usleep(SAMPLE_INTERVAL_US)) {
        uint64_t bytes;

        is_last = atomic_load(&s->stop);
        bytes = own_memory_bytes();
        s->peak_bytes = bytes > s->peak_bytes ? bytes : s->peak_bytes;
    }
    return NULL;
}

/* ---- one scenario ---- */

static struct cost spent_since(const struct cost *before)
{
    const struct cost now = cost_total(scene.rig.machine);

    return (struct cost){.reads = now.reads - before->reads,
                         .writes = now.writes - before->writes,
                         .read_bytes = now.read_bytes - before->read_bytes,
                         .written_bytes = now.written_bytes - before->written_bytes,
                         .memory_bytes = now.memory_bytes - before->memory_bytes};
}

static void raise_to(uint64_t *most, uint64_t value)
{
    *most = value > *most ? value : *most;
}

static void on_outcome(void *ctx, uint32_t command, const struct op_reply *reply)
{
    struct measurement *out = ctx;
    const struct cost cost = spent_since(&out->before);

    if (command == 0 && out->first_status == HF_OK) {
        out->first_status = reply->error.status;
    }
    out->before = cost_total(scene.rig.machine);
    raise_to(&out->command.reads, cost.reads);
    raise_to(&out->command.writes, cost.writes);
    raise_to(&out->command.read_bytes, cost.read_bytes);
    raise_to(&out->command.written_bytes, cost.written_bytes);
    raise_to(&out->command.memory_bytes, cost.memory_bytes);
}

static void on_exceeded(void *ctx, const char *text)
{
    struct measurement *out = ctx;

    if (!out->exceeded) {
        (void)fprintf(stderr, "%s\n", text);
    }
    out->exceeded = true;
}

static void apply_in_steps(struct measurement *out)
{
    struct machine *m = scene.rig.machine;
    const struct slice entry =
        slice_of(scene.entry.buffer.data, scene.entry.buffer.len);

    do {
        const double begin_ms = thread_cpu_ms();
        double step_ms;

        CHECK(machine_apply_step(m, scene.rig.index + 1, scene.rig.term, entry,
                                 on_outcome, out) == HF_OK);
        step_ms = thread_cpu_ms() - begin_ms;
        out->entry_ms += step_ms;
        out->longest_step_ms =
            step_ms > out->longest_step_ms ? step_ms : out->longest_step_ms;
    } while (machine_is_in_entry(m));
}

static void measure(struct measurement *out)
{
    struct machine *m = scene.rig.machine;
    const struct cost before = cost_total(m);
    const uint64_t filter_work_before = m->match_ahead.work;
    struct sampler sampler = {0};
    uint64_t memory_before;

    entry_seal(&scene.entry, scene.rig.now_ms);
    CHECK(machine_commit(m) == HF_OK);
    where_cache_done(&m->wheres);
    m->cost_exceeded = on_exceeded;
    m->cost_exceeded_ctx = out;
    out->before = before;
    rig_fresh(&scene.rig);
    (void)malloc_trim(0);
    sampler.peak_bytes = memory_before = own_memory_bytes();
    CHECK(pthread_create(&sampler.thread, NULL, sample_memory, &sampler) == 0);
    apply_in_steps(out);
    atomic_store(&sampler.stop, true);
    CHECK(pthread_join(sampler.thread, NULL) == 0);
    out->memory_growth_bytes = sampler.peak_bytes - memory_before;
    out->filter_work = m->match_ahead.work - filter_work_before;
    out->entry = spent_since(&before);
}

static void print_heading(void)
{
    printf("%-64s %8s %8s %7s %7s | %-17s %-15s %-13s %-13s %-13s\n", "", "commands",
           "entry ms", "step ms", "MiB", "reads/worst", "writes/worst", "MiB read",
           "MiB written", "MiB memory");
}

static void print_row(const struct scenario *s, const struct measurement *got)
{
    const struct cost *c = &got->command;
    const struct cost *worst = &scene.worst;

    printf("%-17s %-46s %8u %8.1f %7.1f %7.1f | %8" PRIu64 "/%-8" PRIu64 " %7" PRIu64
           "/%-7" PRIu64 " %6.1f/%-6.1f %6.1f/%-6.1f %6.1f/%-6.1f\n",
           command_name(s->type), s->name, scene.entry.count, got->entry_ms,
           got->longest_step_ms, (double)got->memory_growth_bytes / MIB, c->reads,
           worst->reads, c->writes, worst->writes, (double)c->read_bytes / MIB,
           (double)worst->read_bytes / MIB, (double)c->written_bytes / MIB,
           (double)worst->written_bytes / MIB, (double)c->memory_bytes / MIB,
           (double)worst->memory_bytes / MIB);
}

static bool is_within_bounds(const struct scenario *s, const struct measurement *got)
{
    const uint64_t entries = s->entries > 0 ? s->entries : 1;
    const uint64_t reads = got->entry.reads + got->entry.writes * READS_PER_WRITE +
                           got->filter_work / FILTER_WORK_PER_READ;

    return reads <= entries * ENTRY_READS_MAX &&
           got->entry.read_bytes + got->entry.written_bytes <=
               entries * ENTRY_BYTES_MAX &&
           got->command.memory_bytes <= COMMAND_MEMORY_MAX;
}

static bool judge(const struct scenario *s, const struct measurement *got,
                  uint32_t level)
{
    if (got->first_status != s->status) {
        printf("  FAIL: the first command ended with %s, so the scenario is wrong\n",
               status_name(got->first_status));
        return false;
    }
    if (level < 7) {
        return true;
    }
    if (got->exceeded) {
        printf("  FAIL: a command cost more than its worst case\n");
        return false;
    }
    if (s->entries > 0 && got->filter_work > 0 &&
        scene.rig.machine->match_ahead.indexes.used_bytes == 0) {
        printf(
            "  FAIL: the filters searched a value again and again, without an index\n");
        return false;
    }
    if (!is_within_bounds(s, got)) {
        printf("  FAIL: the entry is too costly: %" PRIu64 " reads, %" PRIu64
               " writes, %.1f MiB read and written\n",
               got->entry.reads, got->entry.writes,
               (double)(got->entry.read_bytes + got->entry.written_bytes) / MIB);
        return false;
    }
    return true;
}

/* In a process of its own, so that no memory is left from another scenario. */
static bool run(const struct scenario *s, uint32_t level, bool bursts)
{
    pid_t child;
    int status;

    (void)fflush(stdout);
    child = fork();
    CHECK(child >= 0);
    if (child == 0 && bursts) {
        exit(burst_run(s) ? EXIT_SUCCESS : EXIT_FAILURE);
    }
    if (child == 0) {
        struct measurement got = {0};

        scene_open(level);
        s->build();
        measure(&got);
        print_row(s, &got);
        rig_remove_dir(scene.rig.dir);
        exit(judge(s, &got, level) ? EXIT_SUCCESS : EXIT_FAILURE);
    }
    CHECK(waitpid(child, &status, 0) == child);
    if (status != 0) {
        printf("  FAILED: %s %s\n", command_name(s->type), s->name);
    }
    return status == 0;
}

/* ---- all scenarios ---- */

static bool has_scenario(uint8_t type)
{
    for (size_t i = 0; i < SUBJECTS; i++) {
        for (const struct scenario *s = subjects[i]; s->name != NULL; s++) {
            if (s->type == type) {
                return true;
            }
        }
    }
    printf("FAIL: %s has no scenario: add one to tests/bench/cost/\n",
           command_name(type));
    return false;
}

static bool covers_every_command(void)
{
    bool covers = has_scenario(COMMAND_FIRE);

    covers = has_scenario(COMMAND_GRACE) && covers;
    covers = has_scenario(COMMAND_LEVEL) && covers;
#define X(name, ...) covers = has_scenario(OP_##name) && covers;
    COMMAND_MAP(X)
#undef X
    return covers;
}

static bool is_selected(const struct scenario *s, char **words, int count)
{
    char title[128];

    (void)snprintf(title, sizeof title, "%s %s", command_name(s->type), s->name);
    for (int i = 0; i < count; i++) {
        if (strstr(title, words[i]) != NULL) {
            return true;
        }
    }
    return count == 0;
}

int main(int argc, char **argv)
{
    const bool has_level = argc > 2 && strcmp(argv[1], "--level") == 0;
    const uint32_t level =
        has_level ? (uint32_t)strtoul(argv[2], NULL, 10) : LEVEL_HIGHEST;
    const int after_level = has_level ? 3 : 1;
    const bool at_limits =
        argc > after_level && strcmp(argv[after_level], "--at-limits") == 0;
    const bool bursts = argc > after_level && strcmp(argv[after_level], "--burst") == 0;
    const int first_word = after_level + at_limits + bursts;
    bool passed = covers_every_command();

    if (level < 6 || level > LEVEL_HIGHEST ||
        (argc > first_word && argv[first_word][0] == '-')) {
        (void)fprintf(
            stderr,
            "usage: bench_cost [--level 6..%u] [--at-limits | --burst] [WORD]...\n",
            LEVEL_HIGHEST);
        return 2;
    }
    if (!bursts) {
        print_heading();
    } else if (!burst_prepare()) {
        printf("skipped: mounting a file system needs root\n");
        return 77;
    }
    for (size_t i = 0; i < SUBJECTS; i++) {
        for (const struct scenario *s = subjects[i]; s->name != NULL; s++) {
            if ((!at_limits || s->entries > 0) &&
                (subjects[i] != merged_scenarios || level >= MERGED_LEVEL) &&
                is_selected(s, argv + first_word, argc - first_word)) {
                passed = run(s, level, bursts) && passed;
            }
        }
    }
    return passed ? EXIT_SUCCESS : EXIT_FAILURE;
}
