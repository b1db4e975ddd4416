/* threads.h: start threads that take no signals.
 *
 * The main thread blocks all signals while it stops, and no other thread may take them then. A
 * thread inherits the mask of its creator. The first uv_queue_work creates libuv's threads. */
#ifndef HF_BROKER_GATEWAY_CALL_THREADS_H
#define HF_BROKER_GATEWAY_CALL_THREADS_H

#include "proto/check.h"

#include <signal.h>
#include <stdbool.h>
#include <uv.h>

/* Returns the previous mask. */
static inline sigset_t threads_block_signals(void)
{
    sigset_t all;
    sigset_t before;

    CHECK(sigfillset(&all) == 0);
    CHECK(pthread_sigmask(SIG_BLOCK, &all, &before) == 0);
    return before;
}

static inline bool threads_create(pthread_t *thread, void *(*run)(void *ctx), void *ctx)
{
    const sigset_t before = threads_block_signals();
    const int rc = pthread_create(thread, NULL, run, ctx);

    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
    return rc == 0;
}

static inline void threads_queue_work(uv_loop_t *loop, uv_work_t *work, uv_work_cb run,
                                      uv_after_work_cb done)
{
    const sigset_t before = threads_block_signals();

    CHECK(uv_queue_work(loop, work, run, done) == 0);
    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
}

#endif
