/* halt.h: what a node does after its state machine has failed.
 *
 * The process ends at once, so that nobody is answered from a half-changed state. It first records the
 * failure (failure_file.h). The next process cannot tell whether the cause was this machine or a bug
 * that every node has, so it *halts*: it applies the log up to the failing entry and no further. It
 * still stores entries, votes, and can be the Raft leader, but it serves no client. Nodes report their
 * failures to each other, and the halt ends in one of three ways:
 *
 *   - Another voter has applied the entry. Then this node is *overtaken*, and is refilled as any
 *     damaged node is (report.c).
 *   - All voters have halted, which means a bug. The Raft leader logs a SKIP, by itself or at an
 *     operator's request (recover.c, machine/frozen/skip.h). Each node goes on when it finds that entry
 *     committed.
 *   - Another program is started, which tries the entry again.
 *
 * A failure in work that only this node did needs no halt (avoid.h). That is known from the record, so
 * a node with peers does not try a command twice: each further restart would lengthen the outage.
 *
 * The SKIP lies later in the log than the entry that it changes. So a node that has failed scans the
 * committed log ahead of its state, and applies no entry at which it once failed before it has scanned
 * all that its log held at the start. A node that was down or empty meanwhile learns from the reports
 * of the others where the latest SKIP is, and scans up to there before it applies anything. If it comes
 * to the entry without such a report, it either fails there too and then finds the SKIP, or gets past
 * and fails at the SKIP. No node ever skips a command without a committed SKIP, so the nodes cannot
 * diverge unnoticed. */
#ifndef HF_RAFTLOG_HALT_H
#define HF_RAFTLOG_HALT_H

#include "raftlog/machine/frozen/skip.h"
#include "raftlog/node/halt/avoid.h"
#include "raftlog/node/halt/failure_file.h"
#include "raftlog/raftlog.h"

/* What a node tells its peers (report.c). */
struct halt_report {
    uint64_t term;
    uint64_t commit;    /* A halted node counts only the entries that it has scanned. */
    bool wants_to_lead; /* It has an operator's request to recover. */
    bool was_applied_before; /* As in struct halt. */
    bool consents;           /* It knows no obstacle to an automatic recovery. */
    uint64_t
        decision_index;   /* The latest committed SKIP that the node knows; 0 = none. */
    int64_t unexcused_ms; /* Its lost_leases_unexcused. */
    struct failure failure; /* Its kind is FAILURE_NONE unless the node is halted. */
};

struct halt {
    struct failure_file file;
    struct avoid avoid;
    struct failure failure;  /* The latest one, until a checkpoint lies beyond it. */
    bool was_new;            /* As in the record of that failure. */
    uint64_t resolved_index; /* A checkpoint at this entry makes the file useless. */

    uint64_t guarded_index; /* The first entry that may be replaced; 0 = none. */
    uint64_t start_index;   /* The end of the log when the process started. */
    uint64_t scanned_index;
    uint64_t
        announced_index; /* A peer has reported a SKIP there, ahead of this state; 0 = none. */
    uint64_t found_index; /* The latest SKIP that the scan has found. */
    bool is_scanning;     /* A read of the log is under way. */
    struct skip_list skips;
    int64_t failing_stamp_ms; /* The timestamp of the failing entry. */
    /* Whether the log or a peer has shown that some process applied the failing entry. */
    bool was_applied_before;

    /* A voter is past the failure. Unless the log has a SKIP up to this entry, it did not need one. */
    uint64_t overtaken_commit;
    bool has_overtaken; /* This node has applied an entry at which a peer has halted. */
    int64_t
        transfer_ms; /* The earliest time of the next attempt to hand over leadership. */
    int64_t wants_to_lead_until_ms;
    int64_t advice_ms;   /* The earliest time of the next advice in the node's log. */
    uint32_t advice_crc; /* Of the last one. */
    bool is_excusing;    /* An EXCUSE is on its way through the log. */

    /* The recovery whose SKIP is not committed yet (recover.c). */
    struct {
        raftlog_recover_fn done; /* NULL = there is none. */
        void *ctx;
        uint64_t index;
        uint64_t term;
        struct raftlog_failure result;
    } recovery;
};

/* ---- halt.c ---- */

/* At a start, after the driver was opened, if there is one. */
void halt_open(struct raftlog *r);
void halt_done(struct halt *h);
void halt_tick(struct raftlog *r, int64_t now);
/* Whether entries ahead of the state may hold a command that fails, or that is replaced. */
bool halt_is_wary(const struct halt *h);
/* Returns false if this entry must wait. halt_tick resumes applying. */
bool halt_admits(const struct raftlog *r, uint64_t index);
/* The node has installed a snapshot, so its own state no longer matters. */
void halt_refilled(struct raftlog *r);

void halt_write_report(const struct raftlog *r, struct bytes_writer *out);
void halt_read_report(struct raftlog *r, struct halt_report *report,
                      struct bytes_reader *in);
/* The failure of this node or of a peer that reported lately; NULL unless that node is halted. */
const struct failure *halt_failure_of(const struct raftlog *r, uint64_t raft_id);
/* A sound voter that has applied what this node could not; 0 = none. */
uint64_t halt_overtaker(const struct raftlog *r);

/* ---- lost_leases.c ---- */

/* The time of a failed response of this node that still needs its EXCUSE; 0 = none. */
int64_t lost_leases_unexcused(const struct raftlog *r);
/* On the leader: log an EXCUSE if any node needs one. */
void lost_leases_excuse(struct raftlog *r);

/* ---- advice.c ---- */

/* End the process because the store has failed with HF_E_CORRUPT. */
void advice_fail_inconsistent(struct raftlog *r, const char *description);
/* Fill in everything except the advice. */
void advice_describe(const struct failure *f, struct raftlog_failure *out);
/* What the operator should know and do while this node is halted. */
void advice_for_halt(const struct raftlog *r, char text[RAFTLOG_ADVICE_BYTES]);

/* ---- recover.c ---- */

/* The failure that a recovery would get past: the latest one among the voters. */
const struct failure *recover_target(const struct raftlog *r);
/* Whether a node that has halted at `target` knows that some process has applied that entry. */
bool recover_may_lose(const struct raftlog *r, const struct failure *target);
/* Why this halted node leaves the recovery to an operator, as a part of a sentence; NULL if it
 * knows no reason so far. */
const char *recover_obstacle(const struct raftlog *r);
/* Begin an automatic recovery when it is safe, and report the outcome of any recovery. */
void recover_tick(struct raftlog *r);
/* Log the committed SKIP that ends this halt. Each node does, because its proposer may be gone. */
void recover_announce(struct raftlog *r, const struct skip *skip, uint64_t index);
/* End an operator's pending request to recover, if there is one, with an unknown outcome. */
void recover_abandon(struct raftlog *r);

#endif
