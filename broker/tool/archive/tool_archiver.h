/* tool_archiver.h: a running archiver, for the files that make it up. */
#ifndef HF_BROKER_TOOL_ARCHIVER_H
#define HF_BROKER_TOOL_ARCHIVER_H

#include "proto/client/client.h" /* before holdfast.h, which then takes its statuses */

#include "broker/archive/writer.h"
#include "broker/tool/tool_command.h"

#include <sys/types.h>

#define ARCHIVER_ROUND_MS                                                              \
    500 /* Each round asks the leader, reads up to its position, and syncs. */
#define ARCHIVER_FILE_BYTES   (64u << 20)
#define ARCHIVER_PARTIAL_BASE "base.partial"

/* What the leader has said about its cluster. */
struct archiver_view {
    struct op_stamp position;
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
    int64_t pause_ms; /* After its last failure; 0 if it succeeded. */
};

struct archiver {
    struct tool *tool;
    const char *dir;
    const char *on_close; /* may be NULL */
    int64_t keep_ms;
    int64_t base_every_ms;
    int64_t close_after_ms;

    struct archiver_view view;
    unsigned source; /* The place in view.nodes that is read from. */
    unsigned
        idle_rounds; /* In which that node had nothing, although the leader is ahead. */
    struct op_stamp
        awaited; /* The oldest position of the leader that is not reached yet; index 0 = none. */
    uint64_t earlier_index; /* The end of the archive a round ago. */

    struct archive_writer
        writer;         /* Its cluster id is 0 until a cluster has answered. */
    int64_t filling_ms; /* When the open file got its first entry; 0 = it has none. */
    struct archive_file
        base; /* The newest sound one; its index is 0 if there is none. */
    uint64_t bytes_since_base;

    struct archiver_child base_child;
    struct archiver_child upkeep_child;
    bool upkeep_due;
    int trouble; /* The status that was logged last; HF_OK = none. */
    struct archive_error error;
};

/* Can the end of the log be restored? */
static inline bool archiver_has_base(const struct archiver *a)
{
    return a->base.first != 0 && a->base.first + 1 >= a->writer.chain_first;
}

/* ---- tool_archive_follow.c ---- */

/* Fill a->view. It stays as it is after a failure. */
int archiver_ask_leader(struct archiver *a, struct hf_error *error);
/* One round: append what the leader had, for about a round's time at most, and sync. `fresh`: the
 * leader has just answered. An error of the cluster goes to `trouble`; the one returned ends the run. */
int archiver_follow(struct archiver *a, bool fresh, struct hf_error *trouble);

/* ---- what the children do; true on success, and they log their failures ---- */

bool archiver_take_base(struct archiver *a);
bool archiver_upkeep(struct archiver *a);

#endif
