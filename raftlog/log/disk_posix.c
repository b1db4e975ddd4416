/* disk_posix.c: see disk_posix.h.
 *
 * What is done to files is in disk_files.c; here is the work of the threads that wait for it,
 * and the way from the loop to them and back. */
#include "raftlog/log/disk_posix.h"

#include "proto/check.h"
#include "raftlog/log/disk_files.h"
#include "raftlog/log/writers.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINK_CHECK_NS 1000000000u

/* What the reading thread does, besides reads. */
struct disk_chore {
    uint64_t prepare_bytes; /* 0 = nothing to prepare */
    bool give_back;
    uint32_t drop_before; /* 0 = nothing to drop */
};

struct disk_posix {
    struct disk_files files;
    uv_loop_t *loop;
    int wake_fd; /* tells the loop that something is done */
    uv_poll_t wake;
    struct writers *writers;
    uv_thread_t reader;
    void (*closed)(void *ctx);
    void *closed_ctx;

    /* Only the thread that is writing at the moment. */
    struct appender appender;
    uint32_t segment;
    uint64_t asked_bytes; /* of the file that the next segment takes over */
    uint64_t writes;      /* to this segment */
    uint64_t written_bytes;
    uint64_t link_checked_ns;
    /* Each thread syncs the segment through its own descriptor, or has -1. The kernel reports a failed
     * write-back once to each descriptor, so with a shared one the wrong sync could get the error. */
    int sync_fds[DISK_WRITES_MAX];

    atomic_uint dropped_before; /* The log has given up the segments below this one. */
    atomic_ullong syncs;
    atomic_ullong sync_ns;
    atomic_ullong last_write_ns;

    uv_mutex_t mutex; /* everything below */
    uv_cond_t reader_wakes;
    bool stop;
    struct disk_job *reads; /* wait for the reader, oldest first */
    struct disk_job **reads_end;
    struct disk_job *reads_done; /* wait for the loop, oldest first */
    struct disk_job **reads_done_end;
    struct disk_chore chore;
};

struct disk_job {
    struct disk_job *next;
    struct disk_read *read;
    int status;
};

/* ---- the writing threads ---- */

/* No sync may be running. */
static void close_sync_fds(struct disk_posix *d)
{
    for (unsigned i = 0; i < DISK_WRITES_MAX; i++) {
        if (d->sync_fds[i] >= 0) {
            (void)close(d->sync_fds[i]); /* Nothing was written through it. */
            d->sync_fds[i] = -1;
        }
    }
}

/* Have the segment open. */
static int disk_select(struct disk_posix *d, uint32_t segment)
{
    int fd;
    int rc;

    if (d->segment == segment) {
        return HF_OK;
    }
    d->segment = 0;
    close_sync_fds(d);
    if (d->appender.fd >= 0) {
        rc = disk_files_end_segment(&d->appender);
        if (!appender_close_file(&d->appender) && rc == HF_OK) {
            rc = HF_E_IO;
        }
        if (rc != HF_OK) {
            return rc;
        }
    }
    rc = disk_files_open_segment(&d->files, segment, &fd);
    if (rc != HF_OK) {
        return rc;
    }
    d->segment = segment;
    d->asked_bytes = d->writes = d->written_bytes = 0;
    appender_reopen(&d->appender, fd);
    return HF_OK;
}

/* The next file is filled twice as fast as the log grows, and is ready when three quarters
 * of this segment are full. It is not begun at once: many a node never fills a segment.
 * Large writes do without: zeros would take half of the disk's rate when the log needs it, and
 * such a log soon has dropped segments to use again. */
static void disk_prepare_next(struct disk_posix *d)
{
    const uint64_t from = DISK_SEGMENT_BYTES / 4;
    uint64_t bytes = d->appender.end > from ? 2 * (d->appender.end - from) : 0;

    bytes -= bytes % SPARE_STEP_BYTES;
    if (bytes <= d->asked_bytes || d->asked_bytes >= DISK_SEGMENT_BYTES ||
        d->written_bytes >= d->writes * APPENDER_LARGE_BYTES) {
        return;
    }
    d->asked_bytes = bytes;
    uv_mutex_lock(&d->mutex);
    d->chore.prepare_bytes = bytes;
    uv_cond_signal(&d->reader_wakes);
    uv_mutex_unlock(&d->mutex);
}

static int disk_sync(void *ctx, unsigned thread)
{
    const struct disk_posix *d = ctx;

    return disk_files_sync(d->sync_fds[thread]);
}

static int disk_append(struct disk_posix *d, unsigned thread, const struct disk_write *w,
                       bool *needs_sync)
{
    int rc = disk_select(d, w->segment);

    if (rc != HF_OK) {
        return rc;
    }
    /* A descriptor can miss the errors from before it was opened, so this precedes the write. */
    if (d->sync_fds[thread] < 0) {
        d->sync_fds[thread] = disk_files_open_for_sync(&d->files, w->segment);
    }
    rc = disk_files_write(&d->appender, w->data, w->len, w->offset);
    d->writes++;
    d->written_bytes += w->len;
    disk_prepare_next(d);
    /* A thread that got no descriptor syncs here, where no other uses that of the appender. */
    *needs_sync = d->sync_fds[thread] >= 0;
    return rc == HF_OK && !*needs_sync ? disk_files_sync(d->appender.fd) : rc;
}

/* The sync of an unchanged file may never reach the device, so its times are changed first. */
static int disk_probe(const struct disk_posix *d)
{
    int fd = d->appender.fd >= 0 ? d->appender.fd : d->files.log_fd;

    (void)futimens(fd, NULL);
    return fsync(fd) == 0 || errno == ENOSPC || errno == EDQUOT ? HF_OK : HF_E_IO;
}

/* Writes and syncs of a deleted file succeed, but nothing of it outlives the process. */
static bool segment_is_deleted(struct disk_posix *d)
{
    const uint64_t now_ns = uv_hrtime();
    struct stat file;

    if (d->appender.fd < 0 || now_ns - d->link_checked_ns < LINK_CHECK_NS) {
        return false;
    }
    d->link_checked_ns = now_ns;
    return fstat(d->appender.fd, &file) == 0 && file.st_nlink == 0 &&
           d->segment >= atomic_load(&d->dropped_before);
}

static int disk_do_write(void *ctx, unsigned thread, const struct disk_write *w,
                         bool *needs_sync)
{
    struct disk_posix *d = ctx;

    if (segment_is_deleted(d)) {
        return DISK_E_DELETED;
    }
    switch (w->kind) {
    case DISK_WRITE_SEGMENT:
        return disk_append(d, thread, w, needs_sync);
    case DISK_WRITE_PROBE:
        return disk_probe(d);
    default:
        return disk_files_slot_write(&d->files, w->slot, w->copy, w->data, w->len);
    }
}

/* Not uv_async_send: in libuv 1.44 a loop that is woken by it before the sender has
 * left the call spins, and on a busy machine for as long as the sender is not
 * scheduled. */
static void disk_wake(struct disk_posix *d)
{
    const uint64_t one = 1;

    /* Fails only when 2^64 - 2 of them wait. */
    CHECK(write(d->wake_fd, &one, sizeof one) == (ssize_t)sizeof one);
}

static void disk_write_ended(void *ctx, const struct disk_write *w, uint64_t took_ns)
{
    struct disk_posix *d = ctx;

    atomic_store(&d->last_write_ns, took_ns);
    if (w->kind == DISK_WRITE_SEGMENT) {
        atomic_fetch_add(&d->syncs, 1);
        atomic_fetch_add(&d->sync_ns, took_ns);
    }
    disk_wake(d);
}

static const struct writers_callbacks disk_writers_callbacks = {
    .write = disk_do_write,
    .sync = disk_sync,
    .ended = disk_write_ended,
};

/* ---- the reading thread ---- */

static void disk_reader(void *arg)
{
    struct disk_posix *d = arg;

    uv_mutex_lock(&d->mutex);
    while (!d->stop) {
        struct disk_job *job = d->reads;
        struct disk_chore chore = d->chore;

        if (job != NULL) {
            d->reads = job->next;
            if (d->reads == NULL) {
                d->reads_end = &d->reads;
            }
            uv_mutex_unlock(&d->mutex);
            job->status = disk_files_read(&d->files, job->read);
            uv_mutex_lock(&d->mutex);
            job->next = NULL;
            *d->reads_done_end = job;
            d->reads_done_end = &job->next;
            uv_mutex_unlock(&d->mutex);
            disk_wake(d);
            uv_mutex_lock(&d->mutex);
        } else if (chore.prepare_bytes != 0 || chore.give_back || chore.drop_before != 0) {
            bool more;

            d->chore = (struct disk_chore){0};
            uv_mutex_unlock(&d->mutex);
            if (chore.drop_before != 0) {
                disk_files_drop(&d->files, chore.drop_before);
            }
            if (chore.give_back) {
                disk_files_give_back(&d->files);
            }
            more = disk_files_prepare(&d->files, chore.prepare_bytes);
            uv_mutex_lock(&d->mutex);
            if (more && chore.prepare_bytes > d->chore.prepare_bytes) {
                d->chore.prepare_bytes = chore.prepare_bytes;
            }
        } else {
            uv_cond_wait(&d->reader_wakes, &d->mutex);
        }
    }
    uv_mutex_unlock(&d->mutex);
}

/* ---- the loop's side ---- */

static int disk_slot_read(void *ctx, enum disk_slot slot, int copy, void *data,
                          size_t *len)
{
    struct disk_posix *d = ctx;

    return disk_files_slot_read(&d->files, slot, copy, data, len);
}

static int disk_slot_write(void *ctx, enum disk_slot slot, int copy, const void *data,
                           size_t len)
{
    struct disk_posix *d = ctx;

    return disk_files_slot_write(&d->files, slot, copy, data, len);
}

static int disk_segments(void *ctx, uint32_t *first, uint32_t *last)
{
    struct disk_posix *d = ctx;

    return disk_files_segments(&d->files, first, last);
}

static int disk_segment_load(void *ctx, uint32_t segment, uint8_t **data, size_t *len)
{
    struct disk_posix *d = ctx;

    return disk_files_load(&d->files, segment, data, len);
}

static int disk_segment_truncate(void *ctx, uint32_t segment, uint64_t len)
{
    struct disk_posix *d = ctx;

    return disk_files_truncate(&d->files, segment, len);
}

static int disk_segment_begin(void *ctx, uint32_t segment, const void *data, size_t len)
{
    struct disk_posix *d = ctx;

    return disk_files_begin(&d->files, segment, data, len);
}

static int disk_write_submit(void *ctx, struct disk_write *w)
{
    struct disk_posix *d = ctx;

    writers_submit(d->writers, w);
    return HF_OK;
}

static bool disk_may_overlap(void *ctx)
{
    struct disk_posix *d = ctx;

    return writers_may_overlap(d->writers);
}

static int disk_read_submit(void *ctx, struct disk_read *r)
{
    struct disk_posix *d = ctx;
    struct disk_job *job = calloc(1, sizeof *job);

    if (job == NULL) {
        return HF_E_MEMORY_LOW;
    }
    job->read = r;
    uv_mutex_lock(&d->mutex);
    *d->reads_end = job;
    d->reads_end = &job->next;
    uv_cond_signal(&d->reader_wakes);
    uv_mutex_unlock(&d->mutex);
    return HF_OK;
}

static void disk_segments_drop(void *ctx, uint32_t before)
{
    struct disk_posix *d = ctx;

    uv_mutex_lock(&d->mutex);
    if (before > d->chore.drop_before) {
        atomic_store(&d->dropped_before, before);
        d->chore.drop_before = before;
        uv_cond_signal(&d->reader_wakes);
    }
    uv_mutex_unlock(&d->mutex);
}

static void disk_on_wake(uv_poll_t *handle, int poll_status, int events)
{
    struct disk_posix *d = handle->data;
    struct disk_job *reads;
    uint64_t count;

    (void)poll_status;
    (void)events;
    /* Nothing there: a call too many, which finds nothing done. */
    (void)!read(d->wake_fd, &count, sizeof count);

    uv_mutex_lock(&d->mutex);
    reads = d->reads_done;
    d->reads_done = NULL;
    d->reads_done_end = &d->reads_done;
    uv_mutex_unlock(&d->mutex);

    writers_report(d->writers);
    while (reads != NULL) {
        struct disk_job *job = reads;

        reads = job->next;
        job->read->done(job->read, job->status);
        free(job);
    }
}

static const struct disk_ops disk_posix_ops = {
    .slot_read = disk_slot_read,
    .slot_write = disk_slot_write,
    .segments = disk_segments,
    .segment_load = disk_segment_load,
    .segment_truncate = disk_segment_truncate,
    .segment_begin = disk_segment_begin,
    .write = disk_write_submit,
    .may_overlap = disk_may_overlap,
    .read = disk_read_submit,
    .segments_drop = disk_segments_drop,
};

struct disk disk_posix_disk(struct disk_posix *d)
{
    return (struct disk){.ops = &disk_posix_ops, .ctx = d};
}

/* ---- life ---- */

/* The lock is given back here: the folder may be opened again at once. */
static void close_files(struct disk_posix *d)
{
    close_sync_fds(d);
    (void)appender_close(&d->appender); /* every write was synced */
    disk_files_close(&d->files);
}

static void disk_free(struct disk_posix *d)
{
    close_files(d);
    if (d->wake_fd >= 0) {
        (void)close(d->wake_fd); /* it holds nothing */
    }
    uv_cond_destroy(&d->reader_wakes);
    uv_mutex_destroy(&d->mutex);
    free(d);
}

static void disk_join(struct disk_posix *d)
{
    uv_mutex_lock(&d->mutex);
    d->stop = true;
    uv_cond_signal(&d->reader_wakes);
    uv_mutex_unlock(&d->mutex);
    writers_close(d->writers);
    (void)uv_thread_join(&d->reader); /* fails only for a thread that is not there */
}

int disk_posix_open(uv_loop_t *loop, const char *dir, struct disk_posix **out,
                    char *why, size_t size)
{
    struct disk_posix *d = calloc(1, sizeof *d);
    int rc;

    if (d == NULL) {
        return HF_E_MEMORY_LOW;
    }
    d->appender.fd = d->wake_fd = -1;
    for (unsigned i = 0; i < DISK_WRITES_MAX; i++) {
        d->sync_fds[i] = -1;
    }
    d->loop = loop;
    d->reads_end = &d->reads;
    d->reads_done_end = &d->reads_done;
    CHECK(uv_mutex_init(&d->mutex) == 0);
    CHECK(uv_cond_init(&d->reader_wakes) == 0);

    rc = disk_files_open(&d->files, dir, why, size);
    if (rc != HF_OK) {
        goto fail_disk;
    }
    d->wake.data = d;
    d->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    d->writers = d->wake_fd >= 0 ? writers_open(loop, &disk_writers_callbacks, d) : NULL;
    if (d->writers == NULL) {
        (void)snprintf(why, size,
                       "out of file descriptors: raise the open file limit");
        rc = HF_E_MEMORY_LOW;
        goto fail_disk;
    }
    CHECK(uv_poll_init(loop, &d->wake, d->wake_fd) == 0);
    CHECK(uv_poll_start(&d->wake, UV_READABLE, disk_on_wake) == 0);
    CHECK(uv_thread_create(&d->reader, disk_reader, d) == 0);
    *out = d;
    return HF_OK;

fail_disk:
    disk_free(d);
    return rc;
}

static void disk_on_closed(uv_handle_t *handle)
{
    struct disk_posix *d = handle->data;
    void (*closed)(void *ctx) = d->closed;
    void *ctx = d->closed_ctx;

    disk_free(d);
    if (closed != NULL) {
        closed(ctx);
    }
}

void disk_posix_close(struct disk_posix *d, void (*closed)(void *ctx), void *ctx)
{
    struct disk_job *lists[2];
    int i;

    disk_join(d);
    close_files(d);
    lists[0] = d->reads;
    lists[1] = d->reads_done;
    for (i = 0; i < 2; i++) {
        while (lists[i] != NULL) {
            struct disk_job *job = lists[i];

            lists[i] = job->next;
            free(job);
        }
    }
    d->closed = closed;
    d->closed_ctx = ctx;
    uv_close((uv_handle_t *)&d->wake, disk_on_closed);
}

int disk_posix_is_empty(struct disk_posix *d, bool *empty)
{
    return disk_files_is_empty(&d->files, empty);
}

int disk_posix_clear(struct disk_posix *d)
{
    return disk_files_clear(&d->files);
}

uint64_t disk_posix_sync_us(const struct disk_posix *d)
{
    return atomic_load(&d->sync_ns) / 1000;
}

int64_t disk_posix_last_write_ms(const struct disk_posix *d)
{
    return (int64_t)(atomic_load(&d->last_write_ns) / 1000000);
}

uint64_t disk_posix_syncs(const struct disk_posix *d)
{
    return atomic_load(&d->syncs);
}

int disk_posix_free_bytes(struct disk_posix *d, uint64_t *out)
{
    int rc = disk_files_free_bytes(&d->files, out);

    if (rc == HF_OK && *out < SPARE_ROOM_BYTES) {
        uv_mutex_lock(&d->mutex);
        d->chore.give_back = true;
        uv_cond_signal(&d->reader_wakes);
        uv_mutex_unlock(&d->mutex);
    }
    return rc;
}
