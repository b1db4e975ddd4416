/* process_status.c: what NODE_STATUS tells of the process, when it is asked to. */
#include "broker/daemon/request/dispatch_inside.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>

#define BLOCK_BYTES 512u /* The unit in which getrusage counts disk I/O. */

/* Read a figure from /proc/self/status, or return 0 if it is unknown. "RssAnon:" excludes the
 * mapped data file, whose pages the kernel can reclaim. */
static uint64_t memory_bytes(const char *kind)
{
    FILE *file = fopen("/proc/self/status", "re");
    uint64_t kib = 0;
    char line[128];

    if (file == NULL) {
        return 0;
    }
    while (kib == 0 && fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, kind, strlen(kind)) == 0) {
            kib = strtoull(line + strlen(kind), NULL, 10);
        }
    }
    (void)fclose(file); /* Nothing was written, so an error is harmless. */
    return kib * 1024;
}

/* Returns the number of open files, or 0 if it is unknown. Before Linux 6.2 they must be counted
 * one by one, which is too slow for the periodic samples. */
static uint64_t open_files(void)
{
    struct stat about;
    uint64_t count = 0;
    DIR *folder;

    if (stat("/proc/self/fd", &about) == 0 && about.st_size > 0) {
        return (uint64_t)about.st_size;
    }
    folder = opendir("/proc/self/fd");
    if (folder == NULL) {
        return 0;
    }
    while (readdir(folder) != NULL) {
        count++;
    }
    (void)closedir(folder); /* Nothing was written, so an error is harmless. */
    /* Leave out ".", ".." and the descriptor of this directory. */
    return count > 3 ? count - 3 : 0;
}

static uint64_t ms_of(struct timeval time)
{
    return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_usec / 1000;
}

void dispatch_watch_buffers(struct dispatch *d, size_t (*bytes)(void *ctx), void *ctx)
{
    d->inspect.buffer_bytes = bytes;
    d->inspect.buffer_ctx = ctx;
}

void process_status_sample(struct dispatch *d)
{
    const struct machine *m = raftlog_machine(d->log);
    struct raftlog_status status;
    struct op_node_sample sample;
    struct rusage used;

    if (uv_hrtime() < d->inspect.process_due_ns || m == NULL ||
        getrusage(RUSAGE_SELF, &used) != 0) {
        return;
    }
    /* The next sample is due slightly early, so that a timer that fires a little too soon does
     * not skip it. */
    d->inspect.process_due_ns =
        uv_hrtime() + (HISTORY_STEP_MS - DISPATCH_SAMPLE_RETRY_MS / 2) * 1000000ull;
    raftlog_status(d->log, &status);
    sample = (struct op_node_sample){
        .cluster_ms = raftlog_now_ms(d->log),
        .memory_bytes = memory_bytes("RssAnon:"),
        .disk_free = status.disk_free_bytes,
        .connections = d->inspect.listed_count,
        .opened = d->inspect.connections,
        .bytes_in = d->metrics->bytes_received,
        .bytes_out = d->metrics->bytes_sent,
        .disk_read = (uint64_t)used.ru_inblock * BLOCK_BYTES,
        .disk_written = (uint64_t)used.ru_oublock * BLOCK_BYTES,
        .syncs = status.log_writes,
        .sync_us = status.log_write_us,
        .peer_in = status.peer_in,
        .peer_out = status.peer_out,
        .unrouted = d->metrics->unrouted,
        .memory_log = status.log_memory,
        .memory_queues = status.queue_memory + queue_history_bytes(d->inspect.history) +
                         queue_history_bytes(d->inspect.day_history),
        .memory_buffers = d->inspect.buffer_bytes != NULL
                              ? d->inspect.buffer_bytes(d->inspect.buffer_ctx)
                              : 0,
        .memory_mapped = memory_bytes("RssFile:"),
        .cpu_ms = ms_of(used.ru_utime) + ms_of(used.ru_stime),
    };
    machine_queue_churn(m, &sample.queues_made, &sample.queues_deleted);
    node_history_note(&d->inspect.process, &sample);
}

void process_status_add(struct dispatch *d, enum history_range range,
                        struct op_node_status_reply *status)
{
    struct rlimit files;

    status->started_at =
        status->cluster_ms - (int64_t)((uv_hrtime() - d->inspect.opened_ns) / 1000000);
    status->memory_bytes = memory_bytes("RssAnon:");
    status->connections = d->inspect.listed_count;
    if (range == HISTORY_NONE) {
        return;
    }
    status->files = open_files();
    status->files_max = getrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : 0;
    status->samples = arena_get(&d->arena, HISTORY_ROUNDS * sizeof *status->samples);
    if (status->samples != NULL) {
        status->sample_count =
            node_history_read(&d->inspect.process, range, status->samples);
    }
}
