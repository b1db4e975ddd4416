/* writers.c: see writers.h. */
#include "raftlog/log/writers.h"

#include "proto/check.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define SECOND_NS 1000000000U
/* A sync is divided into fewer parts than there are threads, so a late sync leaves one free. */
#define WRITES_PER_SYNC (DISK_WRITES_MAX - 1)

struct writer {
    struct writers *owner;
    uv_thread_t thread;
    uv_cond_t wakes;
    /* The write of this thread, from its submission until it is reported, or NULL. */
    struct disk_write *write;
    bool ended;
};

struct writers {
    const struct writers_callbacks *callbacks;
    void *ctx;
    /* The timers of libuv count milliseconds, which is too coarse for the distance of two writes. */
    int timer_fd;
    uv_poll_t timer;

    /* Only the loop uses these. `busy` has the threads with a write, oldest first. */
    struct writer *busy[DISK_WRITES_MAX];
    unsigned busy_count;
    unsigned started;

    /* The mutex guards everything below. */
    uv_mutex_t mutex;
    struct writer threads[DISK_WRITES_MAX];
    bool stop;
    /* The newest write has been written, and only its sync is left. */
    bool written;
    /* writers_may_overlap has said no since the newest write, so the timer must fire. */
    bool awaited;
    /* When the next overlapping write may begin, or 0 if syncs are too short for that. */
    uint64_t overlap_ns;
    /* The durations of the last two syncs. */
    uint64_t sync_ns[2];
    /* The first error among the writes in flight. */
    int status;
};

/* The timer is relative, because libfaketime shifts an absolute one with the wall clock.
 * For a time in the past it waits for 1 ns, because 0 would disarm it. */
static void start_timer(const struct writers *ws)
{
    const uint64_t now_ns = uv_hrtime();
    const uint64_t wait_ns = ws->overlap_ns > now_ns ? ws->overlap_ns - now_ns : 1;
    const struct itimerspec wait = {
        .it_value = {.tv_sec = (time_t)(wait_ns / SECOND_NS),
                     .tv_nsec = (long)(wait_ns % SECOND_NS)}};

    CHECK(timerfd_settime(ws->timer_fd, 0, &wait, NULL) == 0);
}

/* ---- the threads ---- */

static void allow_next_write(struct writers *ws)
{
    uv_mutex_lock(&ws->mutex);
    ws->written = true;
    if (ws->awaited) {
        start_timer(ws);
    }
    uv_mutex_unlock(&ws->mutex);
}

static void write_and_sync(struct writer *self)
{
    struct writers *ws = self->owner;
    /* The loop may free the original as soon as it is marked as ended. */
    const struct disk_write write = *self->write;
    const uint64_t began_ns = uv_hrtime();
    const unsigned thread = (unsigned)(self - ws->threads);
    bool needs_sync = false;
    int rc = ws->callbacks->write(ws->ctx, thread, &write, &needs_sync);
    const uint64_t written_ns = uv_hrtime();
    uint64_t ended_ns = written_ns;

    if (rc == HF_OK && needs_sync) {
        allow_next_write(ws);
        rc = ws->callbacks->sync(ws->ctx, thread);
        ended_ns = uv_hrtime();
    }
    uv_mutex_lock(&ws->mutex);
    if (needs_sync) {
        ws->sync_ns[1] = ws->sync_ns[0];
        ws->sync_ns[0] = ended_ns - written_ns;
    }
    if (ws->status == HF_OK) {
        ws->status = rc;
    }
    self->ended = true;
    uv_mutex_unlock(&ws->mutex);
    ws->callbacks->ended(ws->ctx, &write, ended_ns - began_ns);
}

/* Returns false if the thread should end. */
static bool await_write(struct writer *self)
{
    struct writers *ws = self->owner;
    bool stop;

    uv_mutex_lock(&ws->mutex);
    while ((self->write == NULL || self->ended) && !ws->stop) {
        uv_cond_wait(&self->wakes, &ws->mutex);
    }
    stop = ws->stop;
    uv_mutex_unlock(&ws->mutex);
    return !stop;
}

static void run(void *self)
{
    while (await_write(self)) {
        write_and_sync(self);
    }
}

/* ---- the loop's side ---- */

static bool start_thread(struct writers *ws)
{
    struct writer *t = &ws->threads[ws->started];

    t->owner = ws;
    CHECK(uv_cond_init(&t->wakes) == 0);
    if (uv_thread_create(&t->thread, run, t) != 0) {
        uv_cond_destroy(&t->wakes);
        return false;
    }
    ws->started++;
    return true;
}

/* The shorter of the last two syncs counts, so that one slow sync changes nothing. */
static uint64_t next_overlap_ns(const struct writers *ws)
{
    const uint64_t sync_ns = MIN(ws->sync_ns[0], ws->sync_ns[1]);

    if (sync_ns <= WRITERS_DISTANCE_MIN_NS) {
        return 0;
    }
    return uv_hrtime() + MAX(sync_ns / WRITES_PER_SYNC, WRITERS_DISTANCE_MIN_NS);
}

void writers_submit(struct writers *ws, struct disk_write *w)
{
    struct writer *t = ws->threads;

    CHECK(ws->busy_count < ws->started);
    uv_mutex_lock(&ws->mutex);
    if (ws->busy_count == 0) {
        ws->status = HF_OK;
    } else {
        CHECK(ws->written && w->kind == DISK_WRITE_SEGMENT);
        CHECK(w->segment == ws->busy[0]->write->segment);
    }
    while (t->write != NULL) {
        t++;
    }
    t->write = w;
    t->ended = false;
    ws->written = ws->awaited = false;
    ws->overlap_ns = next_overlap_ns(ws);
    uv_mutex_unlock(&ws->mutex);
    ws->busy[ws->busy_count++] = t;
    /* With the mutex still held, the thread would wake only to wait for it. */
    uv_cond_signal(&t->wakes);
}

bool writers_may_overlap(struct writers *ws)
{
    bool may;

    /* Only the loop changes overlap_ns, so it can read it without the mutex. */
    if (ws->overlap_ns == 0 || ws->busy_count == DISK_WRITES_MAX) {
        return false;
    }
    uv_mutex_lock(&ws->mutex);
    may = ws->written && ws->status == HF_OK && uv_hrtime() >= ws->overlap_ns;
    if (!may && !ws->awaited) {
        ws->awaited = true;
        if (ws->written) {
            start_timer(ws);
        }
    }
    uv_mutex_unlock(&ws->mutex);
    return may && (ws->busy_count < ws->started || start_thread(ws));
}

/* Take the oldest write from its thread. Returns NULL if it has not ended. */
static struct disk_write *take_ended(struct writers *ws, int *status)
{
    struct disk_write *w = NULL;

    uv_mutex_lock(&ws->mutex);
    if (ws->busy_count > 0 && ws->busy[0]->ended) {
        w = ws->busy[0]->write;
        ws->busy[0]->write = NULL;
        ws->busy_count--;
        for (unsigned i = 0; i < ws->busy_count; i++) {
            ws->busy[i] = ws->busy[i + 1];
        }
        *status = ws->status;
    }
    uv_mutex_unlock(&ws->mutex);
    return w;
}

void writers_report(struct writers *ws)
{
    /* A callback may submit a write. That one is left to the next turn, however soon it ends. */
    for (unsigned left = ws->busy_count; left > 0; left--) {
        int status = HF_OK;
        struct disk_write *w = take_ended(ws, &status);

        if (w == NULL) {
            return;
        }
        w->done(w, status);
    }
}

static void on_timer(uv_poll_t *handle, int status, int events)
{
    struct writers *ws = handle->data;
    struct disk_write *oldest = ws->busy_count > 0 ? ws->busy[0]->write : NULL;
    uint64_t count;

    (void)status;
    (void)events;
    /* The read fails if the timer has been started again, and it then fires later. */
    if (read(ws->timer_fd, &count, sizeof count) > 0 && oldest != NULL &&
        oldest->overlap_due != NULL) {
        oldest->overlap_due(oldest);
    }
}

/* ---- life ---- */

struct writers *writers_open(uv_loop_t *loop, const struct writers_callbacks *callbacks,
                             void *ctx)
{
    struct writers *ws = calloc(1, sizeof *ws);

    if (ws == NULL) {
        return NULL;
    }
    ws->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (ws->timer_fd < 0) {
        free(ws);
        return NULL;
    }
    ws->callbacks = callbacks;
    ws->ctx = ctx;
    ws->timer.data = ws;
    CHECK(uv_poll_init(loop, &ws->timer, ws->timer_fd) == 0);
    CHECK(uv_poll_start(&ws->timer, UV_READABLE, on_timer) == 0);
    CHECK(uv_mutex_init(&ws->mutex) == 0);
    CHECK(start_thread(ws));
    return ws;
}

static void on_closed(uv_handle_t *handle)
{
    struct writers *ws = handle->data;

    (void)close(ws->timer_fd);
    uv_mutex_destroy(&ws->mutex);
    free(ws);
}

void writers_close(struct writers *ws)
{
    uv_mutex_lock(&ws->mutex);
    ws->stop = true;
    uv_mutex_unlock(&ws->mutex);
    for (unsigned i = 0; i < ws->started; i++) {
        uv_cond_signal(&ws->threads[i].wakes);
        CHECK(uv_thread_join(&ws->threads[i].thread) == 0);
        uv_cond_destroy(&ws->threads[i].wakes);
    }
    ws->busy_count = 0;
    uv_close((uv_handle_t *)&ws->timer, on_closed);
}
