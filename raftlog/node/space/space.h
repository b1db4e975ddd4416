/* space.h: a node measures its disk and its store, asks space_rule.h, and acts on the answer. */
#ifndef HF_RAFTLOG_SPACE_H
#define HF_RAFTLOG_SPACE_H

#include "raftlog/node/space/space_rule.h"
#include "raftlog/raftlog.h"
#include "raftlog/store/repack.h"

struct space {
    struct space_facts facts;
    struct space_verdict verdict;
    uint64_t unseen_bytes;  /* Entries applied since the disk was measured. */
    uint64_t removal_index; /* The last removal of acked messages to make room. */
    uint64_t
        accepted_bytes; /* The state when a majority last had room, or less since. */
    uint64_t
        exhausted_bytes; /* The state when space became exhausted, or less since. */
    int64_t punch_ms;    /* The end of the pause after a pass that punched holes. */
    /* The last complete pass, and the next one, began after these checkpoints. */
    uint64_t punched_index, pass_index;
    uint64_t stalls, repacks, punches; /* Since the start. */

    struct repack repack;
    uv_work_t repack_work;
    int64_t repack_until_ms;
    int64_t
        repacked_ms; /* When the pass last rewrote a stretch, or waited for a reader. */
};

/* ---- space.c ---- */

/* A state was opened: make room for the log, before anything is written. */
void space_open(struct raftlog *r);
void space_tick(struct raftlog *r);
/* Each second: measure, and stop the node if the disk is full for good. */
void space_watch(struct raftlog *r);
/* After an entry, or with 0 after another write to the store. */
void space_applied(struct raftlog *r, uint64_t entry_bytes);
void space_status(const struct raftlog *r, struct raftlog_status *out);
/* Decide again whether sends are rejected, and log a change. */
void space_judge(struct raftlog *r);
/* Could this much more be written without leaving less than disk_refuse_bytes free? */
bool space_has_room(const struct raftlog *r, uint64_t bytes);
/* The same for an export of the state, measured now. */
bool space_fits_export(struct raftlog *r);
/* There is no room for a copy of the data file. */
bool space_is_scarce(const struct raftlog *r);
/* What a received state may take. It replaces the present one, so it may use most of the reserve. */
uint64_t space_refill_bytes(const struct raftlog *r);
/* Cut the log at the newest checkpoint, if the log is long or space is scarce. */
void space_cut_log(struct raftlog *r);

/* ---- repacker.c ---- */

void repacker_tick(struct raftlog *r);
bool repacker_busy(const struct raftlog *r);
/* A pass is under way and makes progress. */
bool repacker_makes_room(const struct raftlog *r);
/* This node has repacked lately, so a full node that still does is only slower, and will have room. */
bool repacker_ran_lately(const struct raftlog *r);

/* ---- readers.c: the jobs that read the state on a worker, and so hold its freed pages ---- */

enum yield_reason {
    YIELD_PAGES, /* Close the view soon. */
    YIELD_DISK,  /* Give up the job's own file. */
    YIELD_STOP   /* The node stops. */
};

/* While any reads, the state's file must not be closed or exchanged. */
bool readers_busy(const struct raftlog *r);
void readers_yield(struct raftlog *r, enum yield_reason why);

#endif
