/* place.h: where a message stands: the one index entry it is in.
 *
 *   READY      `ready`   queue u32, priority u32, position i64, id u64
 *   LEASED     `due`     lane LEASE, deadline
 *   SCHEDULED  `due`     lane SCHEDULED, due time
 *   PARKED     `parked`  queue u32, position i64, id u64
 * The value is the slot (message.h). Order of delivery is priority, then position,
 * then id; position is max(sent, deliver_at), so a released message keeps its place,
 * scheduled ones stand in due order and then in send order, and a ready or parked
 * key can be derived from the message record. A retry gets a new position (lease/requeue.h).
 *
 * `moved`, key id u64, value u8 state, 3 bytes reserved (0), u32 queue (0 = the one it
 * was sent to), i64 due (LEASED, SCHEDULED), i64 position, u32 priority: only for a
 * place that can be derived neither from a receipt nor from the message record: an
 * extended lease, a retry delay, every place in another queue and of a message that was
 * modified (its version is not 0); and the lease of a message with keys, which is found
 * without a receipt. From level 4 on, also the lease of every delivery but the first,
 * and every lease in a holding queue. From level 7 on, also the lease of a part of a bundle.
 * From level 11 on, also every place of a message with a first position.
 *
 * I4: each live message has exactly one entry, counted in its queue's hot record.
 * I5: a slot carries SLOT_MOVED exactly when there is a `moved` record. */
#ifndef HF_RAFTLOG_PLACE_H
#define HF_RAFTLOG_PLACE_H

#include "raftlog/machine/state.h"

struct place {
    enum message_state state;
    int64_t due_ms; /* LEASED: deadline; SCHEDULED: due time */
    bool extended;  /* LEASED: the deadline is not the one in the receipt */
};

#define READY_KEY_BYTES  24u
#define PARKED_KEY_BYTES 20u

struct slice ready_key(uint8_t key[READY_KEY_BYTES], uint32_t queue, uint32_t priority,
                       int64_t position_ms, uint64_t id);
struct slice parked_key(uint8_t key[PARKED_KEY_BYTES], uint32_t queue,
                        int64_t position_ms, uint64_t id);

/* The parts of indexes that a command is about to walk, in order (for preload/). Each begins at
 * `from`, and ends with its queue or lane. */
struct place_ranges {
    uint32_t count;
    struct place_range {
        const struct queue *queue;
        enum store_tree tree;
        uint32_t len;
        uint8_t from[32];
    } items[6];
};

/* A key that is not of this queue is left out: it may be a client's cursor. */
void place_ranges_add(struct place_ranges *r, const struct queue *q, enum store_tree tree,
                      struct slice from);

/* The tree that entries of a state are in. */
enum store_tree place_tree(enum message_state state);

/* When it came to the queue it is in, as an id: greater than those that came before. */
static inline uint64_t place_came(uint64_t id, const struct slot *slot)
{
    return slot->arrival != 0 ? slot->arrival : id;
}

/* Gone for every reader, because the queue was purged after it came. */
static inline bool place_is_purged(const struct queue *q, uint64_t id,
                                   const struct slot *slot)
{
    return place_came(id, slot) < q->floor_id;
}

/* A lease without a `moved` record is found by its id only among the first LOOKUP_LEASES
 * (lookup.h). From this level on, a queue that nears this many gives every lease such a record. */
#define LEVEL_INDEXED_LEASES   8u
#define LEASES_INDEXED_AT_ONCE 5u
/* Call this for each new lease of such a queue. It gives the record to a few of the older ones,
 * so that all have it before the queue has too many. */
void place_index_leases(struct machine *m, struct queue *q);

/* Enter a place: entry, counters, bounds, `moved`. Changes only flags of the slot. */
void place_put(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
               struct place place);

/* Leave it: the cursor of the place's tree must stand on the entry. */
void place_drop(struct machine *m, struct queue *q, enum message_state state);

/* After leaving its place for good: the message record, `moved`, ttl and bytes go too.
 * Returns the records removed. The end of a job must go through ending.h instead. */
uint32_t place_forget(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot);

/* The same, but its parts stay for a record that is written under its id. Not in a transaction. */
void place_forget_but_parts(struct machine *m, struct queue *q, uint64_t id,
                            const struct slot *slot);

/* As place_forget, for a message below the floor of its queue, which no counter knows any
 * more. */
uint32_t place_sweep(struct machine *m, struct queue *q, uint64_t id,
                     const struct slot *slot);
/* The same for a message that was kept after its ack, and so has ended already. */
uint32_t place_sweep_acked(struct machine *m, struct queue *q, uint64_t id,
                           const struct slot *slot);

/* Drop what `moved` says of a message that is no longer live. */
void place_unmove(struct machine *m, uint64_t id, struct slot *slot);

/* Read the slot of an entry; fails the store and returns false when it is damaged. */
bool place_slot(struct machine *m, struct slice value, struct slot *slot);

/* Find a message by id alone, with the cursor of its tree on it. False: it is not in
 * this queue (then place->state is DELETED), or it is leased under a deadline that only
 * its receipt knows (then place->state is LEASED). */
bool place_find(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
                struct place *place);

/* What place_find would look for, without reading an index: sets the priority, position and
 * SLOT_MOVED of `slot`. The state is DELETED if it would try ready, scheduled and parked. */
struct place place_guess(struct machine *m, uint64_t id, const struct message *message,
                         struct slot *slot);

/* The same, but a damaged `moved` record does not fail the store. */
struct place place_guess_leniently(struct machine *m, uint64_t id, const struct message *message,
                                   struct slot *slot);

/* The only queue in which place_find can find the message; NULL if there is none, if it is frozen,
 * or if a topic holds the message. */
struct queue *place_queue(struct machine *m, uint64_t id);
/* The queue that a message has last moved to, without reading its record; NULL if there is none,
 * or if it is frozen. */
struct queue *place_moved_to(struct machine *m, uint64_t id);

/* Why the message is not in this queue. *epoch is that of an ack, else 0; *moved_to the
 * number of the queue it went to (GONE_DEAD_LETTERED), else 0. */
enum gone_reason place_gone(struct machine *m, struct queue *q, uint64_t id,
                            uint32_t *epoch, uint32_t *moved_to);

/* The message is over its retention or ttl. It must not be delivered, and is passed to place_expire
 * unless it is leased. The retention is counted in seen time, and the ttl in cluster time. */
bool place_is_expired(const struct machine *m, const struct queue *q,
                      const struct slot *slot);
/* The same at a given time, but false while the message awaits a later deletion. */
bool place_has_deadline_by(const struct machine *m, const struct queue *q,
                           const struct slot *slot, int64_t now_ms);

/* Park a message that is over its time, whose entry was dropped, for another retention.
 */
void place_set_aside(struct machine *m, struct queue *q, uint64_t id,
                     struct slot *slot);

/* Expired messages are dead-lettered or parked instead of deleted. */
bool place_keeps_expired(const struct machine *m, const struct queue *q);

/* Remove an expired message whose entry was dropped. If that would delete it although its ttl has ended
 * only through a gap, park it for the rest of that time instead. Returns the records removed. */
uint32_t place_expire(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot);

/* When a message of this position is over the retention; INT64_MAX = never. */
int64_t place_retention_end(const struct machine *m, const struct queue *q, int64_t position_ms);

/* Lower bound of the next retention deadline, made exact by a seek per priority. */
void place_settle_retention(struct machine *m, struct queue *q);

#endif
