/* preloader.h: keep the event loop from waiting for the disk when the state exceeds memory.
 *
 * Workers read what a command will need before the loop applies it (machine/preload/plan.h). A
 * command can wait for them in two places:
 *
 * - Before the log. The leader puts a command aside until its records are in memory. Others
 *   overtake it, so they do not wait for the disk (delayed.h).
 * - Before it is applied, on every node. Later entries wait too, but the loop keeps serving
 *   heartbeats, the log and reads. Their records are requested meanwhile.
 *
 * Both waits end after a bounded number of preloads, whether or not everything is in memory. */
#ifndef HF_RAFTLOG_PRELOADER_H
#define HF_RAFTLOG_PRELOADER_H

#include "raftlog/machine/preload/plan.h"
#include "raftlog/node/apply/delayed.h"
#include "raftlog/node/apply/disk_gauge.h"

#include <uv.h>

#define PRELOADER_WORKERS 4U

/* The progress of an entry that waits for preloads. */
struct preload_wait {
    /* The preload that is waited for, or 0 when the wait is over. */
    uint64_t ticket;
    uint32_t rounds;
};

struct preload_worker {
    uv_work_t work;
    struct preload *preload; /* NULL while the worker is idle. */
    struct machine *machine; /* It records a failure of the preload. */
    uint64_t ticket;
    int64_t pages_read; /* What the worker's last preload had to read from the disk. */
};

/* A zeroed struct is ready for use. */
struct preloader {
    struct preload_plan plan;
    struct preload_worker workers[PRELOADER_WORKERS];
    int64_t pages_read; /* The total of all finished preloads. */
    struct delayed delayed;
    uint64_t entry_index; /* The entry that is applied next. */
    struct preload_wait entry_wait;
    uint64_t requested_index; /* The last entry whose records were requested ahead. */
    struct disk_gauge disk_gauge;
};

/* The rest of raftlog_propose, on a node that may propose. */
int preloader_propose(struct raftlog *r, const struct command *command,
                      raftlog_done_fn done, void *ctx);
/* Whether the entry may be applied now. If not, the preloader calls driver_go_on when it may. */
bool preloader_admits(struct raftlog *r, uint64_t index, struct slice entry);

void preloader_tick(struct raftlog *r, int64_t now_ms);
/* A node that is stopping requests nothing new, so this soon becomes false. */
bool preloader_busy(const struct preloader *p);
void preloader_done(struct preloader *p);

#endif
