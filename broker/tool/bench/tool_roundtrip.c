/* tool_roundtrip.c: the scenario for many queues and many connections.
 *
 * A fixed number of messages is in flight. Each is sent to a random queue, received from
 * that queue and acked, and then the next one is sent. Creating the queues and connecting
 * are not measured. A run may own thousands of queues, so SIGINT and SIGTERM take effect
 * only after they have been deleted. */
#include "broker/tool/bench/tool_bench.h"
#include "broker/tool/bench/tool_queue_set.h"

#include <inttypes.h>
#include <signal.h>
#include <sys/resource.h>

#define CONNECTIONS_DEFAULT 4
#define QUEUES_MAX          100000

int roundtrip_read_flags(struct bench *b)
{
    struct tool *t = b->t;
    int64_t step;
    bool has;

    b->connections = CONNECTIONS_DEFAULT;
    b->queues = 1;
    if (!tool_flag_number(t, "connections", 1, LOAD_THREADS_MAX, &has,
                          &b->connections) ||
        !tool_flag_number(t, "queues", 1, QUEUES_MAX, &has, &b->queues)) {
        return TOOL_USAGE;
    }
    if (tool_flag(t, "producers") != NULL || tool_flag(t, "consumers") != NULL) {
        return tool_usage(
            t, "roundtrip uses --connections instead of --producers and --consumers");
    }
    if (b->load.rate > 0) {
        return tool_usage(
            t, "roundtrip does not accept --rate: each ack starts the next send");
    }
    if (b->window > 0 && tool_flag(t, "inflight") != NULL) {
        return tool_usage(t, "roundtrip accepts either --window or --inflight");
    }
    step = b->connections * b->batch;
    if (b->window % step != 0 || b->window > step * LOAD_INFLIGHT_MAX) {
        return tool_usage(t,
                          "--window must be a multiple of %" PRId64
                          " (--connections times --batch), at most %" PRId64,
                          step, step * LOAD_INFLIGHT_MAX);
    }
    b->inflight = b->window > 0 ? b->window / step : b->inflight;
    b->window = step * b->inflight;
    return TOOL_DONE;
}

/* A client may connect to every node, and the usual soft limit is 1,024 files. If the limit
 * stays too low, the errors of the connections say so. */
static void raise_file_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

/* Blocks the signals that end a program, unless they are ignored. Threads inherit the mask. */
static void defer_signals(sigset_t *deferred, sigset_t *before)
{
    static const int numbers[] = {SIGINT, SIGTERM};

    sigemptyset(deferred);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        struct sigaction action;

        if (sigaction(numbers[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN) {
            sigaddset(deferred, numbers[i]);
        }
    }
    (void)pthread_sigmask(SIG_BLOCK, deferred, before); /* the arguments are valid */
}

/* Returns the signal that ended the wait early, or 0. */
static int wait_until(int64_t end_us, const sigset_t *signals)
{
    for (int64_t left_us = end_us - load_now_us(); left_us > 0;
         left_us = end_us - load_now_us()) {
        struct timespec left = {.tv_sec = left_us / 1000000,
                                .tv_nsec = left_us % 1000000 * 1000};
        int number = sigtimedwait(signals, NULL, &left);

        if (number > 0) {
            return number;
        }
    }
    return 0;
}

/* Returns the exit code. *caught is the signal that shortened the run, or 0. */
static int measure(struct bench *b, const sigset_t *signals, int *caught)
{
    struct load *load = &b->load;
    char span[FORMAT_SPAN];
    int64_t began_us;

    /* Read the nodes' counters again, so that the setup is not charged to the messages. */
    if (!load_connect_round_trips(load, (unsigned)b->connections) ||
        !bench_look_at_nodes(b, b->nodes)) {
        atomic_store(&load->stop_sending, true);
        load_begin_round_trips(load);
        load_join(load);
        return TOOL_REFUSED;
    }
    format_span(b->duration_ms, span);
    fprintf(stderr, "holdfast: bench: setup is complete, measuring for %s\n", span);
    began_us = load_now_us();
    load_begin_round_trips(load);
    *caught = wait_until(began_us + b->duration_ms * 1000, signals);
    return bench_finish_lifecycle(b, began_us);
}

int roundtrip_run(struct bench *b)
{
    struct load *load = &b->load;
    struct hf_client *client = tool_client(b->t);
    struct hf_error error;
    sigset_t signals;
    sigset_t before;
    unsigned tried = 0;
    int caught = 0;
    int deleted;
    int code;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_ping(client, &error) != HF_OK) {
        return tool_refused(b->t, NULL, &error);
    }
    bench_name_queue(load->queue, sizeof load->queue, "");
    load->queues = (unsigned)b->queues;
    raise_file_limit();
    defer_signals(&signals, &before);
    code = queue_set_create(b->t, load->queue, load->queues, (size_t)b->size, &tried);
    if (code == TOOL_DONE) {
        code = measure(b, &signals, &caught);
    }
    (void)fflush(stdout); /* a failed write shows in ferror at the end */
    deleted = queue_set_delete(b->t, load->queue, tried);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL); /* the arguments are valid */
    if (caught != 0) {
        (void)raise(caught); /* it ends the program */
    }
    if (deleted == TOOL_DONE) {
        bench_await_sweep(client, tried); /* a millisecond for each queue */
    }
    return code != TOOL_DONE ? code : deleted;
}
