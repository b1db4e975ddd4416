/* planted_bug.c: goes into holdfastd_buggy, a node whose state machine fails where a test wants it to.
 *
 *     HOLDFAST_BUG="HOW COMMAND FUNCTION VICTIM STEP[;...]"
 *
 * The bug lies in FUNCTION, one of those that the linker wraps below, while a command of the type
 * COMMAND is applied, or with NONE outside any command. It depends on VICTIM:
 *
 *   - If the function takes a queue, that queue must have this name. "-" is a deleted queue.
 *   - The function "command" is the whole command, whose bytes must contain the name.
 *   - A chore, such as session_sweep, has no victim. Its bug begins with its first write.
 *
 * Each access to the store within the function has two steps, one before it and one after it. The
 * failure comes at STEP, or at the end of a function that has fewer steps. Step 0 is its beginning.
 * HOW is error, assertion, crash, loop, or walk, which is a loop that reads records.
 * With slow, nothing fails, but each step takes 2 ms of CPU time.
 *
 * A bug is active while a queue named "armed" exists. So it depends only on the log, as a real one
 * does, and all nodes that have it fail in the same command. Nothing here reads the machine's own
 * account of what it is doing, because that is what the tests check. HOLDFAST_ARMED_BY names another
 * queue for that, such as one of a stored log.
 *
 * HOLDFAST_WATCHDOG_TICK_MS shortens the ticks of the watchdog, so that a loop costs little CPU time.
 * HOLDFAST_CHECKPOINT_MS replaces the period of checkpoints, so that a restart replays the log.
 * Three more settings lead to moments that a test could hardly reach. HOLDFAST_CLOCK_BEHIND_S sets the
 * wall clock back by that many seconds. If the file `stop-in-skip` exists in the current folder, the
 * next node that submits a SKIP removes it, and gets SIGSTOP after as many microseconds as it says.
 * With HOLDFAST_KILL_AT_LEVEL, a node gets SIGKILL while it applies the raise to that level. */
#include "proto/check.h"
#include "raftlog/consensus/driver.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/bundle/bundle.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/preload/reads.h"
#include "raftlog/raftlog.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#define BUGS_MAX 8

struct bug {
    char how[16];
    char command[32];
    char function[32];
    char victim[64];
    long step;
};

static struct bug bugs[BUGS_MAX];
static int bug_count;
static long clock_behind_s;
static long watchdog_tick_ms;
static long fatal_level;
static const char *arming_queue;
static bool needs_preloads;

/* The machine that is applying a command, and the type of that command. */
static _Thread_local struct machine *machine;
static _Thread_local const char *command;
/* The last command that was applied, whose outcome is reported next. */
static _Thread_local struct machine *last_machine;
static _Thread_local struct command last_command;

/* The call that has a bug, while it runs. */
static _Thread_local struct {
    const struct bug *bug;
    long steps;
    bool waits_for_write;
} call;

__attribute__((constructor)) static void read_environment(void)
{
    const char *behind = getenv("HOLDFAST_CLOCK_BEHIND_S");
    const char *tick = getenv("HOLDFAST_WATCHDOG_TICK_MS");
    const char *level = getenv("HOLDFAST_KILL_AT_LEVEL");
    const char *armed_by = getenv("HOLDFAST_ARMED_BY");

    fatal_level = level != NULL ? strtol(level, NULL, 10) : 0;
    arming_queue = armed_by != NULL ? armed_by : "armed";
    watchdog_tick_ms = tick != NULL ? strtol(tick, NULL, 10) : 0;
    clock_behind_s = behind != NULL ? strtol(behind, NULL, 10) : 0;
    for (char *text = getenv("HOLDFAST_BUG"); text != NULL && *text != '\0';) {
        struct bug *bug = &bugs[bug_count++];
        int len = 0;

        CHECK(bug_count <= BUGS_MAX);
        CHECK(sscanf(text, "%15s %31s %31s %63s %n", bug->how, bug->command,
                     bug->function, bug->victim, &len) == 4);
        bug->step = strtol(text + len, &text, 10);
        text += *text == ';';
        needs_preloads |= strcmp(bug->function, "reads_of_receives") == 0 ||
                          strcmp(bug->function, "preload_run") == 0;
    }
}

/* ---- failing ---- */

static int64_t cpu_time_us(void)
{
    struct timespec now;

    CHECK(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) == 0);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* The tests find these four lines by their comments. */
static void fail(void)
{
    static int *volatile nowhere;
    const char *how = call.bug->how;

    if (strcmp(how, "slow") == 0) {
        for (const int64_t end_us = cpu_time_us() + 2000; cpu_time_us() < end_us;) {
        }
        return;
    }
    call.bug = NULL;
    if (strcmp(how, "error") == 0) {
        store_fail(machine->store, HF_E_CORRUPT); /* The error. */
        return;
    }
    if (strcmp(how, "loop") == 0) {
        while (nowhere == NULL) { /* The loop. */
        }
    }
    while (strcmp(how, "walk") == 0) {
        (void)store_get(machine->store, TREE_META, slice_text("?"), &(struct slice){0});
    }
    CHECK(strcmp(how, "assertion") != 0); /* The assertion. */
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): this is the planted bug. */
    *nowhere = 1; /* The crash. */
}

static void step(bool writes)
{
    if (call.bug == NULL || (call.waits_for_write && !writes)) {
        return;
    }
    call.waits_for_write = false;
    if (++call.steps >= call.bug->step) {
        fail();
    }
}

/* What a call works on. A chore has neither a queue nor a command. */
struct work {
    const struct queue *queue;
    const struct command *command;
};

static bool is_victim(const char *victim, struct work work)
{
    const struct queue *q = work.queue;

    if (work.command != NULL) {
        return memmem(work.command->body.data, work.command->body.len, victim,
                      strlen(victim)) != NULL;
    }
    if (q == NULL) {
        return true;
    }
    return (q->flags & QUEUE_DELETED) != 0
               ? strcmp(victim, "-") == 0
               : slice_equal(slice_text(victim), slice_of(q->name, q->name_len));
}

/* Returns whether this call has a bug. Pass the result to leave. */
static bool enter(const char *function, struct work work)
{
    if (machine == NULL || call.bug != NULL ||
        queue_find(&machine->queues, slice_text(arming_queue)) == NULL) {
        return false;
    }
    for (const struct bug *bug = bugs; bug < bugs + bug_count; bug++) {
        if (strcmp(bug->command, command) == 0 &&
            strcmp(bug->function, function) == 0 && is_victim(bug->victim, work)) {
            call.bug = bug;
            call.steps = 0;
            call.waits_for_write = work.queue == NULL && work.command == NULL;
            if (bug->step == 0 && !call.waits_for_write) {
                fail();
            }
            return true;
        }
    }
    return false;
}

static void leave(bool has_bug)
{
    if (has_bug && call.bug != NULL && !call.waits_for_write) {
        fail();
    }
    if (has_bug) {
        call.bug = NULL;
    }
}

struct visit {
    bool is_outside;
    bool has_bug;
};

static struct visit arrive(struct machine *m, const char *function, struct work work)
{
    const bool is_outside = machine == NULL;

    if (is_outside) {
        machine = m;
        command = "NONE";
    }
    return (struct visit){is_outside, (work.queue != NULL || work.command != NULL) &&
                                          enter(function, work)};
}

static void depart(struct visit visit)
{
    leave(visit.has_bug);
    if (visit.is_outside) {
        machine = NULL;
    }
}

/* ---- the wrappers: CMakeLists.txt finds their names in this file ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier,bugprone-macro-parentheses): the linker prescribes
 * these names, and parameter lists cannot stand in further parentheses. */
#define DECLARE(type, function, parameters)                                            \
    type __real_##function parameters;                                                 \
    type __wrap_##function parameters;                                                 \
    type __wrap_##function parameters

#define AROUND(function, type, parameters, arguments, before, after)                   \
    DECLARE(type, function, parameters)                                                \
    {                                                                                  \
        before;                                                                        \
        type result = __real_##function arguments;                                     \
        after;                                                                         \
        return result;                                                                 \
    }

#define AROUND_VOID(function, parameters, arguments, before, after)                    \
    DECLARE(void, function, parameters)                                                \
    {                                                                                  \
        before;                                                                        \
        __real_##function arguments;                                                   \
        after;                                                                         \
    }

#define WRAP_STORE(function, type, writes, parameters, arguments)                      \
    AROUND(function, type, parameters, arguments, step(writes), step(writes))
#define WRAP_STORE_VOID(function, parameters, arguments)                               \
    AROUND_VOID(function, parameters, arguments, step(true), step(true))
#define WRAP_QUEUE(function, type, parameters, arguments)                              \
    AROUND(function, type, parameters, arguments,                                      \
           const bool has_bug = enter(#function, (struct work){.queue = q}),           \
           leave(has_bug))
#define WRAP_QUEUE_VOID(function, parameters, arguments)                               \
    AROUND_VOID(function, parameters, arguments,                                       \
                const bool has_bug = enter(#function, (struct work){.queue = q}),      \
                leave(has_bug))
#define WRAP_CHORE(function)                                                           \
    AROUND(function, uint32_t, (struct machine * m, uint32_t budget), (m, budget),     \
           const bool has_bug = enter(#function, (struct work){0}), leave(has_bug))
/* For a function that may run outside a command. */
#define WRAP_ANYWHERE(function, type, parameters, arguments, m, q)                     \
    AROUND(function, type, parameters, arguments,                                      \
           const struct visit visit =                                                  \
               arrive(m, #function, (struct work){.queue = (q)}),                      \
           depart(visit))
#define WRAP_ANYWHERE_VOID(function, parameters, arguments, m, ...)                    \
    AROUND_VOID(function, parameters, arguments,                                       \
                const struct visit visit =                                             \
                    arrive(m, #function, (struct work){__VA_ARGS__}),                  \
                depart(visit))
#define WRAP_OTHER(function, type, parameters) DECLARE(type, function, parameters)

/* clang-format off */
#define TREE  struct store *s, enum store_tree tree
#define QUEUE struct machine *m, struct queue *q

WRAP_STORE(store_get, bool, false, (TREE, struct slice key, struct slice *value),
           (s, tree, key, value))
WRAP_STORE(store_get_start, bool, false,
           (TREE, struct slice key, struct slice *start, uint32_t *len), (s, tree, key, start, len))
WRAP_STORE(store_seek, bool, false,
           (TREE, struct slice from, struct slice *key, struct slice *value),
           (s, tree, from, key, value))
WRAP_STORE(store_seek_within, bool, false,
           (TREE, struct slice from, struct slice *key, struct slice *value),
           (s, tree, from, key, value))
WRAP_STORE(store_next, bool, false, (TREE, struct slice *key, struct slice *value),
           (s, tree, key, value))
WRAP_STORE(store_delete, bool, true, (TREE, struct slice key), (s, tree, key))
WRAP_STORE(store_put_space, uint8_t *, true, (TREE, struct slice key, size_t len, bool append),
           (s, tree, key, len, append))
WRAP_STORE_VOID(store_put, (TREE, struct slice key, struct slice value), (s, tree, key, value))
WRAP_STORE_VOID(store_insert, (TREE, struct slice key, struct slice value), (s, tree, key, value))
WRAP_STORE_VOID(store_add, (TREE, struct slice key, int64_t amount), (s, tree, key, amount))
WRAP_STORE_VOID(store_drop, (TREE), (s, tree))

WRAP_QUEUE_VOID(place_put, (QUEUE, uint64_t id, struct slot *slot, struct place place),
                (m, q, id, slot, place))
WRAP_QUEUE_VOID(place_drop, (QUEUE, enum message_state state), (m, q, state))
WRAP_QUEUE(place_expire, uint32_t, (QUEUE, uint64_t id, const struct slot *slot), (m, q, id, slot))
WRAP_QUEUE(lease_lapse, struct place, (QUEUE, uint64_t id, struct slot *slot), (m, q, id, slot))
WRAP_QUEUE(sweep_step, bool, (QUEUE, uint32_t *budget), (m, q, budget))
WRAP_QUEUE_VOID(timers_fire, (QUEUE, uint32_t *budget), (m, q, budget))
WRAP_QUEUE_VOID(send_message, (QUEUE, const struct op_send_entry *e, struct op_send_result *result),
                (m, q, e, result))
WRAP_QUEUE_VOID(send_copy, (QUEUE, const struct op_send_entry *e, int64_t due_ms,
                            uint64_t original, bool shared, struct slice notice),
                (m, q, e, due_ms, original, shared, notice))

WRAP_ANYWHERE(delivery_describe, int,
              (QUEUE, uint64_t id, const struct slot *slot, struct place place, struct arena *arena,
               struct op_message *out), (m, q, id, slot, place, arena, out), m, q)
WRAP_ANYWHERE(oldest_ready, bool, (QUEUE, int64_t *position_ms), (m, q, position_ms), m, q)
WRAP_ANYWHERE(check_send, int, (struct machine *m, const struct op_send *op, struct op_error *error),
              (m, op, error), m, queue_find(&m->queues, op->queue))
WRAP_ANYWHERE(machine_records, uint32_t, (struct machine *m, const struct op_request *r), (m, r),
              m, r->op == OP_PAUSE ? queue_find(&m->queues, r->pause.queue) : NULL)
WRAP_ANYWHERE(machine_may_receive, bool,
              (struct machine *m, uint32_t queue, struct slice filter, bool whole),
              (m, queue, filter, whole), m, queue_find_number(&m->queues, queue))
WRAP_ANYWHERE(reads_of_receives, uint32_t, (struct reads *r, const struct demand *d, uint32_t window),
              (r, d, window), r->m, d->queue)
WRAP_ANYWHERE_VOID(status_read, (struct machine *m, const struct op_job_status *op, struct arena *arena,
                                 struct op_reply *reply),
                   (m, op, arena, reply), m, .queue = queue_find(&m->queues, op->queue))
WRAP_ANYWHERE_VOID(bundle_store, (struct machine *m, struct bundle *b), (m, b), m, .queue = b->queue)
WRAP_ANYWHERE_VOID(propose_outcome, (void *ctx, uint32_t number, const struct op_reply *reply),
                   (ctx, number, reply), last_machine,
                   .command = reply->op == OP_SEND ? &last_command : NULL)
/* clang-format on */

WRAP_CHORE(gone_sweep)
WRAP_CHORE(attempt_sweep)
WRAP_CHORE(session_sweep)
WRAP_CHORE(consumer_sweep)
WRAP_CHORE(recur_fire)
WRAP_CHORE(redrive_fire)

/* A SKIP calls apply_freeze without a command. */
#define X(name, member, ...)                                                           \
    DECLARE(void, apply_##member, (struct machine * m, const struct apply *a))         \
    {                                                                                  \
        bool has_bug;                                                                  \
                                                                                       \
        machine = m;                                                                   \
        command = #name;                                                               \
        has_bug = a->command != NULL &&                                                \
                  enter("command", (struct work){.command = a->command});              \
        last_machine = m;                                                              \
        last_command = a->command != NULL ? *a->command : last_command;                \
        __real_apply_##member(m, a);                                                   \
        leave(has_bug);                                                                \
        machine = NULL;                                                                \
    }
COMMAND_MAP(X)
#undef X

WRAP_OTHER(apply_fire, uint64_t,
           (struct machine * m, uint32_t limit, const uint32_t *queues, uint32_t count))
{
    uint64_t result;

    machine = m;
    command = "FIRE";
    result = __real_apply_fire(m, limit, queues, count);
    machine = NULL;
    return result;
}

/* This is the last step of a raise. */
WRAP_OTHER(age_touch_queues, void, (struct machine * m))
{
    if (m->level == fatal_level) {
        (void)raise(SIGKILL);
    }
    __real_age_touch_queues(m);
}

WRAP_OTHER(clock_gettime, int, (clockid_t id, struct timespec *now))
{
    const int rc = __real_clock_gettime(id, now);

    now->tv_sec -= id == CLOCK_REALTIME ? clock_behind_s : 0;
    return rc;
}

/* A worker cannot look for the queue "armed", so this bug is always active. */
WRAP_OTHER(preload_run, void, (struct preload * p))
{
    if (bug_count > 0 && strcmp(bugs[0].function, "preload_run") == 0) {
        call.bug = &bugs[0];
        fail();
    }
    __real_preload_run(p);
}

/* A small state is preloaded only after page faults. */
WRAP_OTHER(getrusage, int, (int who, struct rusage *usage))
{
    const int rc = __real_getrusage(who, usage);

    usage->ru_majflt += needs_preloads ? cpu_time_us() : 0;
    return rc;
}

/* Only the watchdog has a timer with an interval. */
WRAP_OTHER(timer_settime, int,
           (timer_t timer, int flags, const struct itimerspec *when,
            struct itimerspec *old))
{
    const struct timespec tick = {.tv_nsec = watchdog_tick_ms * 1000000};
    const struct itimerspec shorter = {tick, tick};

    return __real_timer_settime(
        timer, flags,
        when->it_interval.tv_sec != 0 && watchdog_tick_ms != 0 ? &shorter : when, old);
}

WRAP_OTHER(raftlog_open, int,
           (uv_loop_t * loop, const struct raftlog_config *config,
            const struct raftlog_events *events, void *ctx, struct raftlog **out,
            char *why, size_t size))
{
    const char *period = getenv("HOLDFAST_CHECKPOINT_MS");
    struct raftlog_config changed = *config;

    if (period != NULL) {
        changed.checkpoint_ms = (uint32_t)strtoul(period, NULL, 10);
    }
    return __real_raftlog_open(loop, &changed, events, ctx, out, why, size);
}

/* Only a recovery calls this function. */
WRAP_OTHER(driver_submit_unapplied, int,
           (struct driver * d, struct slice data, void (*done)(void *ctx, int status),
            void *ctx))
{
    FILE *file = fopen("stop-in-skip", "re");

    if (file != NULL) {
        struct sigevent stop = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGSTOP};
        struct itimerspec when = {0};
        char text[16];
        timer_t timer;

        CHECK(fgets(text, sizeof text, file) != NULL);
        CHECK(fclose(file) == 0 && remove("stop-in-skip") == 0);
        when.it_value.tv_nsec = strtol(text, NULL, 10) * 1000;
        CHECK(timer_create(CLOCK_MONOTONIC, &stop, &timer) == 0);
        CHECK(timer_settime(timer, 0, &when, NULL) == 0);
    }
    return __real_driver_submit_unapplied(d, data, done, ctx);
}
/* NOLINTEND(bugprone-reserved-identifier,bugprone-macro-parentheses) */
