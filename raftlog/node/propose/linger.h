/* linger.h: whether a small entry should wait a millisecond for more commands.
 *
 * Under a steady load of many small entries, waiting saves most syncs and wake-ups; on a disk
 * with a limit of operations it also saves the stalls at that limit. But clients that wait for
 * each answer would only become slower. The leader cannot tell these loads apart, so it tries:
 * it lingers as long as commands come as fast as they did without.
 *
 *     watching --a window of many entries--> lingering --LINGER_WINDOWS--> watching
 *                                                |
 *                                  fewer commands: watching, with a pause that grows
 *
 * Pure data: the time is passed in. A zeroed struct is watching. */
#ifndef HF_RAFTLOG_LINGER_H
#define HF_RAFTLOG_LINGER_H

#include <stdbool.h>
#include <stdint.h>

#define LINGER_US 1000
/* An entry that touches this many records is worth a sync, and does not wait. */
#define LINGER_RECORDS 16u

/* The counters of the log at a moment. */
struct linger_count {
    int64_t at_us;
    uint64_t entries;
    uint64_t commands;
};

struct linger_choice {
    bool on;
    struct linger_count window; /* when the present window began */
    struct linger_count began;  /* The counters when lingering began. */
    /* Commands per microsecond in the last window without lingering. */
    double free_rate;
    /* How long to pause if the next try at lingering fails. */
    int64_t pause_us;
    int64_t next_try_us;
    int64_t open_us; /* Since when the open entry has been waiting. */
    /* The log's count of entries once the open one is added, which identifies that entry. */
    uint64_t open_entries;
};

/* Call this in each turn of the loop in which a small entry is open. It returns true if the entry
 * should wait. */
bool linger_holds(struct linger_choice *l, struct linger_count now);

#endif
