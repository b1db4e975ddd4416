/* witness.h: what the disks of other nodes have told this one, and whether they still
 * know it.
 *
 * A disk that went back in time (a copy of the data directory was restored, a virtual
 * machine returned to a snapshot, a drive lost writes that it had called done) looks
 * sound to itself. But it has forgotten votes and entries that others counted on: with
 * it a majority could elect a leader that lacks confirmed entries, or two leaders in
 * one term. Only the others can know. So each node says, in its reports (welcome.c),
 * how far its disk is, and at which place it began when its process started:
 *
 *     run          random, drawn at each start of a process
 *     start_term   term and last entry on the disk at that start
 *     start_last
 *     term         the term now, synced
 *     held         entries up to here are committed and synced on its disk
 *
 * Term and committed entries never go back on a disk that keeps its word. So:
 *
 *     a new run that began below what this disk once told       it forgot
 *     an older run has heard this node after the newer one      two processes use
 *     began to speak                                            copies of one disk
 *
 * (Last words of a process that has ended can be long on their way, so that it speaks
 * is no proof that it is alive.)
 *
 * A disk that forgot counts as lost: nobody takes votes or entries of it, and it comes
 * back under a new id (identity.h). Pure data and bytes: no sockets, no clock.
 *
 * Two slots on disk (DISK_SLOT_WITNESS), rewritten with the checkpoints, big-endian:
 *      0  u32  magic "HFW1"; its last byte is the version (slot_version.h)
 *      4  u32  CRC-32C over everything behind it
 *      8  u64  log id of the disk it belongs to
 *     16  u64  generation: the larger one is the newer copy
 *     24  u64  count, then for each disk
 *              u64 raft id, u64 run, u64 term, u64 held
 * It is a memory and no promise: without it, or with an older one, less is noticed. */
#ifndef HF_RAFTLOG_WITNESS_H
#define HF_RAFTLOG_WITNESS_H

#include "raftlog/log/disk.h"
#include "raftlog/log/membership.h"
#include "raftlog/log/slot_version.h"

#define WITNESS_BYTES_MAX (32u + 32u * MEMBERS_MAX)

enum witness_verdict {
    WITNESS_SOUND,
    WITNESS_FORGOT, /* it is older than what it told */
    WITNESS_TWICE   /* the process that had this disk before is still there */
};

/* What a node says of its own disk. */
struct standing {
    uint64_t run; /* 0 = it has nothing to say */
    uint64_t start_term;
    uint64_t start_last;
    uint64_t term;
    uint64_t held;
};

struct witness_disk {
    uint64_t raft_id; /* 0 = free place */
    uint64_t run;     /* the newest one that was believed */
    uint64_t term;    /* the highest that was ever told */
    uint64_t held;
    /* Not on disk. */
    uint64_t former_run;
    uint64_t refused_run;
    enum witness_verdict refused;
    int64_t run_ms; /* when `run`, and `refused_run`, were first heard */
    int64_t refused_ms;
    int64_t heard_ms;
};

/* Zero-initialise, then load. */
struct witness {
    struct witness_disk disks[MEMBERS_MAX];
    uint64_t generation;
    bool changed; /* since it was encoded last */
};

/* This disk has acknowledged entries up to `held`, which are committed: a leader knows
 * that sooner than any report says it. */
void witness_acknowledged(struct witness *w, uint64_t raft_id, uint64_t held);
/* A disk says where it stands; by this node's clock its process was alive at seen_ms.
 * When all places are taken the one that was silent longest goes. */
enum witness_verdict witness_hear(struct witness *w, uint64_t raft_id,
                                  const struct standing *s, int64_t seen_ms,
                                  int64_t now_ms);
/* NULL: it has said nothing. */
const struct witness_disk *witness_find(const struct witness *w, uint64_t raft_id);

/* The next generation as bytes; the length. */
size_t witness_encode(struct witness *w, uint64_t log_id,
                      uint8_t out[WITNESS_BYTES_MAX]);
/* Write them, durably; any thread. HF_E_IO, HF_E_NO_SPACE. */
int witness_write(struct disk disk, const uint8_t *data, size_t len);
/* Of one copy. */
enum slot_version witness_version(const uint8_t *data, size_t len);
/* The newest copy that is whole and of this disk; none is no error. HF_E_IO. */
int witness_load(struct witness *w, struct disk disk, uint64_t log_id);

#endif
