/* tool_archiver.h: a running archiver, for the files that make it up. */
#ifndef HF_BROKER_TOOL_ARCHIVER_H
#define HF_BROKER_TOOL_ARCHIVER_H

#include "proto/client/client.h" /* before holdfast.h, which then takes its statuses */

#include "broker/archive/folders.h"
#include "broker/archive/retention.h"
#include "broker/archive/writer.h"
#include "broker/tool/tool_command.h"
#include "proto/bytes.h"

#include <sys/types.h>

#define ARCHIVER_ROUND_MS                                                              \
    500 /* Each round asks the leader, reads up to its position, and syncs. */
#define ARCHIVER_FILE_BYTES   (64u << 20)
#define ARCHIVER_COPY_MS      10000 /* The least time that the command of --on-close gets. */
#define ARCHIVER_PARTIAL_BASE "base.partial"

/* What the leader has said about its cluster. */
struct archiver_view {
    struct op_stamp position;
    int64_t seen_ms; /* See archive_horizon. */
    uint64_t cluster_id;
    struct archive_origin origin;
    int nodes
        [HF_MEMBERS_MAX]; /* As the client numbers them: followers that work, then the leader. */
    unsigned node_count;
};

/* A child process, and when the next may start. */
struct archiver_child {
    pid_t pid; /* 0 = none runs */
    int64_t next_ms;
    int64_t started_ms;
    bool killed;      /* The last one ended by a signal. */
    int64_t pause_ms; /* After its last failure; 0 if it succeeded. */
};

struct archiver {
    struct tool *tool;
    const char *dir;
    const char *on_close; /* may be NULL */
    uint64_t command_sum; /* Of on_close. */
    uint64_t run_id;
    int64_t keep_ms;
    int64_t base_every_ms;
    int64_t close_after_ms;

    struct archiver_view view;
    unsigned source; /* The place in view.nodes that is read from. */
    unsigned
        idle_rounds; /* In which that node had nothing, although the leader is ahead. */
    struct op_stamp
        awaited; /* The oldest position of the leader that is not reached yet; index 0 = none. */
    /* For each node, when the connection was opened on which it has shown the archive's history. */
    int64_t proved_ms[FINDER_NODES_MAX];
    bool proved; /* The leader of this round has done so. */
    uint64_t state[STATE_NUMBERS];

    struct archive_writer
        writer;         /* Its cluster id is 0 until a cluster has answered. */
    int64_t filling_ms; /* When the open file got its first entry; 0 = it has none. */
    struct archive_file
        base; /* The newest sound one; its index is 0 if there is none. */
    uint64_t bytes_since_base;
    bool base_wanted;
    bool base_downloaded; /* It waits for archiver_adopt_base. */
    uint64_t
        base_limit; /* The end of the log at the first new connection since the download began. */

    struct archiver_child base_child;
    struct archiver_child upkeep_child;
    bool upkeep_due;
    unsigned copy_timeouts; /* Each doubles the time limit of a copy. */
    int trouble;            /* The status that was logged last; HF_OK = none. */
    struct archive_error error;
};

/* Can the end of the log be restored? */
static inline bool archiver_has_base(const struct archiver *a)
{
    return a->base.first != 0 && a->base.first + 1 >= a->writer.chain_first;
}

static inline struct archive_horizon archiver_horizon(const struct archiver *a)
{
    return (struct archive_horizon){.date_ms = a->view.position.cluster_ms - a->keep_ms,
                                    .seen_ms = a->view.seen_ms - a->keep_ms};
}

/* For the name of a folder; never 0. */
static inline uint64_t archiver_new_tag(void)
{
    uint8_t random[CLIENT_SESSION_BYTES];

    client_random(random);
    return bytes_get_u32(random) | 1u;
}

/* ---- tool_archive_follow.c ---- */

/* Fill a->view. It stays as it is after a failure. */
int archiver_ask_leader(struct archiver *a, struct hf_error *error);
/* One round: append what the leader had, for about a round's time at most, and sync. `fresh`: the
 * leader has just answered. An error of the cluster goes to `trouble`; the one returned ends the run.
 * It sets STATE_ENDING if the folder must not be continued. */
int archiver_follow(struct archiver *a, bool fresh, struct hf_error *trouble);

/* Begin the log of a new folder, or behind a gap, at the leader's position. */
int archiver_begin_chain(struct archiver *a);

/* ---- tool_archive_base.c ---- */

/* Name or discard the downloaded base, and clear base_downloaded, once the log has reached it. */
int archiver_adopt_base(struct archiver *a);

/* ---- tool_archive_upkeep.c ---- */

/* Before the first round: close the files of earlier runs, and begin new copies where needed. */
void archiver_prepare_copies(struct archiver *a);

/* ---- what the children do; true on success, and they log their failures ---- */

bool archiver_take_base(struct archiver *a);
bool archiver_upkeep(struct archiver *a);

#endif
