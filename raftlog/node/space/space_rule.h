/* space_rule.h: the one budget for a node's disk and map. No I/O and no clock.
 *
 * A node needs space even to remove messages, because every write copies pages and goes through
 * the log. So it must stop growing well before its disk or its map is full. This rule turns the
 * measurements into a verdict, and space.c acts on it.
 *
 * The reserve is the space between disk_stop_bytes and disk_refuse_bytes. The room is the free
 * space, plus the free pages of the data file, less what is about to be written there.
 *
 * There are two scales, and each step includes those before it. Fullness lasts until somebody
 * removes messages. Pressure comes from held pages and ends by itself, so it rejects no send and
 * moves no leader. */
#ifndef HF_RAFTLOG_SPACE_RULE_H
#define HF_RAFTLOG_SPACE_RULE_H

#include "raftlog/space_use.h"
#include "raftlog/store/store.h"

/* The log cannot use free pages, so a step is reached by the room or by the free space alone. The
 * figures are MiB, with the default options.
 *                   room  free */
enum fullness {
    SPACE_AMPLE,
    SPACE_SHORT, /* 512       Pages are repacked, and expendable acked messages removed. */
    SPACE_FULL, /* 256  160  Sends are rejected. Backups and holds of the log end. */
    SPACE_CRITICAL, /* 160  112  Topic timers, rules and redrives wait. Little log is kept. */
    SPACE_EXHAUSTED, /* 112   64  No message fails or becomes a dead letter. A shrink ends. */
    SPACE_NONE       /*  64       Even without its old log. The node stops. */
};

/* The pressure depends on the freed pages that cannot be reused yet, as a fraction of what may
 * still be written. */
enum pressure {
    PRESSURE_NONE,
    PRESSURE_CHECKPOINT, /* 1/2  Checkpoints come early. */
    PRESSURE_READERS,    /* 3/4  Readers end, if they are what holds the pages. */
    PRESSURE_STALL       /* 1    Entries wait. */
};

struct space_facts {
    uint64_t refuse_bytes, stop_bytes;
    uint64_t quota_bytes; /* 0 = none */
    uint64_t free_bytes;
    /* What the data file takes on disk, without its holes. */
    uint64_t file_disk_bytes;
    /* The part of the log that is applied, and so could be deleted. */
    uint64_t old_log_bytes;
    struct store_sizes store;
    bool may_checkpoint; /* The state has changed since the last checkpoint. */
    bool may_punch;
    /* This node's own disk, quota or map has no room for sends. Otherwise they are rejected only
     * for the sake of other nodes. */
    bool is_low;
    /* The smallest size of the state since a majority last had room for sends. */
    uint64_t accepted_bytes;
    /* The smallest size of the state since SPACE_FOR_FAILURE was denied. */
    uint64_t exhausted_bytes;
};

struct space_verdict {
    enum fullness fullness;
    enum pressure pressure;
    bool punch;              /* Give reusable pages back to the file system. */
    bool map_is_limit;       /* The map is tighter than the disk. */
    uint64_t writable_bytes; /* What the store may still write. */
    uint64_t left_bytes;     /* By how much the state can grow before the node stops. */
    uint64_t lacking_bytes;  /* How much room is lacking to reach SPACE_AMPLE. */
};

struct space_verdict space_rule(const struct space_facts *f);
/* While sends are rejected: must this use be given up too? */
bool space_rule_denies(const struct space_facts *f, const struct space_verdict *v,
                       enum space_use use);
/* stop_bytes plus this many quarters of the reserve. */
uint64_t space_floor_bytes(const struct space_facts *f, unsigned quarters);

static inline uint64_t bytes_above(uint64_t bytes, uint64_t floor_bytes)
{
    return bytes > floor_bytes ? bytes - floor_bytes : 0;
}

#endif
