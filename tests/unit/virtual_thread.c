/* virtual_thread.c: libuv's threads as tasks on virtual time, so that raftlog/log/disk_posix.c
 * runs unchanged under virtual_loop.c. A task runs until it waits, so a mutex has nothing to do. */
#include "proto/check.h"
#include "tests/whole/uv_inside.h"

#include <poll.h>

#define WAKE_US   300 /* The time from a signal until its thread runs. */
#define POLLS_MAX 16

/* ---- descriptors through which threads wake the loop ---- */

static struct handle *polls[POLLS_MAX];

int real_poll(struct pollfd *fds, nfds_t count, int timeout_ms) __asm__("__real_poll");

int uv_poll_init(uv_loop_t *loop, uv_poll_t *handle, int fd)
{
    size_t i = 0;

    while (polls[i] != NULL && !polls[i]->closing) {
        i++;
        CHECK(i < POLLS_MAX);
    }
    polls[i] = handle_begin(loop, handle, UV_POLL);
    handle->io_watcher.fd = fd;
    return 0;
}

int uv_poll_start(uv_poll_t *handle, int events, uv_poll_cb cb)
{
    CHECK(events == UV_READABLE);
    handle->poll_cb = cb;
    handle_of(handle)->active = true;
    return 0;
}

static void on_readable(void *ctx)
{
    struct handle *h = ctx;
    uv_poll_t *handle = (uv_poll_t *)h->uv;

    h->posted = false;
    if (h->active) {
        handle->poll_cb(handle, 0, UV_READABLE);
    }
}

/* Tell the loop what this thread has written, and let the others run. */
static void thread_wait(int64_t until_us)
{
    for (size_t i = 0; i < POLLS_MAX; i++) {
        struct handle *h = polls[i];

        if (h != NULL && h->active && !h->posted) {
            struct pollfd p = {.fd = ((uv_poll_t *)h->uv)->io_watcher.fd,
                               .events = POLLIN};

            if (real_poll(&p, 1, 0) == 1) {
                h->posted = true;
                loop_post(h->uv->loop, on_readable, h);
            }
        }
    }
    task_wait(until_us);
}

/* ---- threads ---- */

int uv_thread_create(uv_thread_t *tid, uv_thread_cb entry, void *arg)
{
    *tid = (uv_thread_t)(uintptr_t)task_start(entry, arg);
    return 0;
}

int uv_thread_join(uv_thread_t *tid)
{
    task_finish((struct task *)(uintptr_t)*tid);
    return 0;
}

int virtual_nanosleep(const struct timespec *pause,
                      struct timespec *left) __asm__("__wrap_nanosleep");

int virtual_nanosleep(const struct timespec *pause, struct timespec *left)
{
    (void)left;
    thread_wait(clockwork_us() + pause->tv_sec * 1000000 + pause->tv_nsec / 1000);
    return 0;
}

int uv_mutex_init(uv_mutex_t *handle)
{
    (void)handle;
    return 0;
}

void uv_mutex_destroy(uv_mutex_t *handle)
{
    (void)handle;
}

void uv_mutex_lock(uv_mutex_t *handle)
{
    (void)handle;
}

void uv_mutex_unlock(uv_mutex_t *handle)
{
    (void)handle;
}

/* ---- condition variables, with at most one waiter each ---- */

static struct task **cond_waiter(uv_cond_t *cond)
{
    return (struct task **)cond;
}

int uv_cond_init(uv_cond_t *cond)
{
    *cond_waiter(cond) = NULL;
    return 0;
}

void uv_cond_destroy(uv_cond_t *cond)
{
    CHECK(*cond_waiter(cond) == NULL);
}

static void on_signal(void *task)
{
    task_wake(task);
}

void uv_cond_signal(uv_cond_t *cond)
{
    if (*cond_waiter(cond) != NULL) {
        clockwork_after_us(WAKE_US, on_signal, *cond_waiter(cond));
        *cond_waiter(cond) = NULL;
    }
}

void uv_cond_wait(uv_cond_t *cond, uv_mutex_t *mutex)
{
    (void)mutex;
    CHECK(*cond_waiter(cond) == NULL);
    *cond_waiter(cond) = task_current();
    thread_wait(INT64_MAX);
    *cond_waiter(cond) = NULL;
}
