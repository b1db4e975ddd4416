/* oldest.h: how old the oldest message of a queue is, and when the first one is deleted
 * for its age. Reads only: nothing here changes what is stored.
 *
 * Statistics ask this of every queue, and the index of a large backlog may be on disk. So a queue
 * remembers its front for as long as only sends and receives change it.
 *
 * I29: a front that is known is the first entry of the queue in `ready` that no purge has taken,
 *      and all such entries have its priority, except those in the index by age. */
#ifndef HF_RAFTLOG_OLDEST_H
#define HF_RAFTLOG_OLDEST_H

#include "raftlog/machine/place.h"

/* Since when the oldest READY message is ready, also one that waits behind others of its
 * group. False: there is none, or a purge has left so many records that it is not found. */
bool oldest_ready(struct machine *m, const struct queue *q, int64_t *position_ms);

/* Call this before a message without a group is counted as READY. It updates the queue's cached
 * front, or marks it unknown if priorities are mixed. */
static inline void oldest_note_ready(struct queue *q, const struct slot *slot)
{
    struct queue_front *f = &q->front;

    if (q->ready == q->grouped) {
        f->priority = slot->priority <= LIMIT_PRIORITY ? slot->priority : 0;
        f->position_ms = slot->position_ms;
    } else if (slot->priority != f->priority) {
        f->priority = 0;
    } else if (slot->position_ms < f->position_ms) {
        f->position_ms = slot->position_ms;
    }
}

/* Checks I29 for every queue. HF_E_CORRUPT with `why`. */
int oldest_verify(struct machine *m, char *why, size_t size);

/* When the retention will delete the first ready or parked message. Returns INT64_MAX if it
 * deletes none, which includes the case that they move to the dead-letter queue. */
int64_t oldest_deletion_ms(struct machine *m, const struct queue *q);

#endif
