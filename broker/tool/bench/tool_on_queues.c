/* tool_on_queues.c: run a scenario on a set of queues.
 *
 * A run may own thousands of queues, so SIGINT and SIGTERM take effect only after they have been
 * deleted. */
#include "broker/tool/bench/tool_bench.h"
#include "broker/tool/bench/tool_queue_set.h"

#include <sys/resource.h>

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

int bench_wait_until(int64_t end_us, const sigset_t *signals)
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

int bench_on_queues(struct bench *b, bench_measure_fn measure)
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
