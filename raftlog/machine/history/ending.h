/* ending.h: the one place that learns how a message has left its queue.
 *
 * A message can leave in many ways: by an ack, a cancel, its ttl, a purge, a full queue, or a move
 * to another queue. Several features must see all of them. So each of those paths calls
 * ending_note, which records the job in the queue's history (history.h), counts it in its bundle
 * (bundle/part.h), and tells the leader, where callers may wait for it. A path that forgets the call
 * leaves a job without a status, which the model finds.
 *
 * A purge of a whole queue only raises its floor. Its messages end here later, one by one, when the
 * sweep removes them. A replacement under a dedup id is no ending, because the job keeps its id. */
#ifndef HF_RAFTLOG_ENDING_H
#define HF_RAFTLOG_ENDING_H

#include "raftlog/machine/state.h"

/* The numbers are stored in the history, and in four bits of a tombstone. */
enum ending_kind {
    ENDING_UNKNOWN = 0,
    ENDING_DONE = 1,
    ENDING_CANCELLED = 2,
    ENDING_EXPIRED = 3,
    ENDING_PURGED = 4,
    ENDING_DISPLACED = 5,
    ENDING_DELETED = 6, /* It was a dead letter, and FAILED_DELETE removed it. */
    ENDING_MOVED = 7,   /* A redrive or a retry took it to another queue. */
    ENDING_DEAD = 8,    /* It moved to the dead-letter queue. */
    /* These are acks that say that they are no success: see enum ack_meaning. */
    ENDING_FAILED = 9,
    ENDING_SKIPPED = 10,
    ENDING_CONTINUED = 11,
    ENDING_UNREPORTED = 12,
    ENDING_KINDS
};

struct ending {
    enum ending_kind kind;
    bool was_running;       /* Its last attempt ends with it. */
    uint8_t dead_reason;    /* For ENDING_DEAD: an enum dead_reason. */
    const struct queue *to; /* For ENDING_MOVED and ENDING_DEAD. */
    struct slice result;    /* For ENDING_DONE; it may be absent. */
};

/* The message has left its place in `q`, and still has its record. If the caller stores the slot
 * again, it must set its `part` to the result. */
enum part_state ending_note(struct machine *m, struct queue *q, uint64_t id,
                            const struct slot *slot, const struct ending *ending);

/* The same for a message that is deleted without an ack. This also leaves its tombstone and
 * removes its records. Returns how many there were. */
uint32_t ending_remove(struct machine *m, struct queue *q, uint64_t id,
                       const struct slot *slot, const struct ending *ending);

/* The same for an ack. This also stores the ack's error in the slot, and sets its `part`. */
void ending_note_ack(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
                     const struct op_settle_entry *ack);

/* What the tombstones say of a message that left `q` within the last minutes. Only `kind` and
 * `dead_reason` are filled. outcome.h consults all other sources too. */
struct ending ending_recall(struct machine *m, const struct queue *q, uint64_t id,
                            int64_t *minute_ms);

/* Tell only the leader that a message is parked, that the bundle with this number has ended, or with
 * id 0 that the whole queue was purged or frozen. */
void ending_announce(struct machine *m, const struct queue *q, uint64_t id);

#endif
