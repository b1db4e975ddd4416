/* deferred.h: work that a command has left for later, because its entry had no allowance for it.
 *
 * The command stores a record that says what is left (allowance.h), and succeeds. While there is
 * such a record, queue 0 is due, and each FIRE of queue 0 does a part of the work. Like any other
 * timer, this continues after a change of leader. The work is usually done within milliseconds.
 *
 * The tree `deferred` has records only from level 7 on. A key begins with its kind, and the file
 * that owns the kind describes the rest:
 *
 *   DEFERRED_RUN        lease/run_return.h   the rest of a group's run returns to the queue
 *   DEFERRED_DISPLACE   displace.h           a full queue gives up its oldest messages
 *   DEFERRED_PARTS      removal.h            the parts of a large message are deleted
 *   DEFERRED_RECORD     removal.h            a message is deleted if its transaction succeeds
 *
 * The records of a frozen queue wait for its thaw, and do not make queue 0 due.
 *
 * I30: whatever waits for deferred work has a record here. */
#ifndef HF_RAFTLOG_DEFERRED_H
#define HF_RAFTLOG_DEFERRED_H

#include "proto/op.h"

struct machine;

enum deferred_kind {
    DEFERRED_RUN = 1,
    DEFERRED_DISPLACE = 2,
    DEFERRED_PARTS = 3,
    DEFERRED_RECORD = 4
};

/* A FIRE gives its whole limit to each of this many kinds, so that none can starve another. */
#define DEFERRED_FIRED_KINDS 3U

/* Store a record, and make queue 0 due. */
void deferred_put(struct machine *m, struct slice key, struct slice value);
/* The first record of a kind, which is borrowed until the next write. False: there is none. */
bool deferred_first(struct machine *m, enum deferred_kind kind, struct slice *key,
                    struct slice *value);
/* Find out whether any record is left. Call this after a start, and after deleting records. */
void deferred_review(struct machine *m);
/* Do up to `limit` units of work of each kind. Returns how many were done. */
uint32_t deferred_fire(struct machine *m, uint32_t limit);

/* Whether a record that came from outside has the right form (image/shape.c). */
bool deferred_is_sound(struct slice key, struct slice value);

#endif
