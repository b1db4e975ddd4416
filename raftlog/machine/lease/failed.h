/* failed.h: the dead letters of a queue: its parked messages, and the messages in its
 * dead-letter queue that came from it.
 *
 * No index leads to them. A walk visits the places of the two queues in steps, in the order in
 * which messages mostly move, so that one which becomes ready meanwhile is still met.
 *
 * Cursor: u8 phase, u32 number of the dead-letter queue (0 = none), u64 the next message id
 * when the walk began, then the key of the next entry. */
#ifndef HF_RAFTLOG_FAILED_H
#define HF_RAFTLOG_FAILED_H

#include "raftlog/machine/lease/group.h"

struct failed {
    /* The queue in which the message is now: the queue itself, or its dead-letter queue. */
    struct queue *holder;
    uint64_t id;
    struct slot slot;
    struct place place;
    /* The last error. It is borrowed from the store or from `slot` until the next write. */
    struct slice error;
    int64_t at_ms;
};

/* Selects dead letters by their last error. */
struct failed_filter {
    bool any;
    uint64_t error_id; /* the hash of an error, or of its line (error_text.h) */
};

struct failed_walk {
    struct machine *m;
    struct queue *q;
    struct queue *dead_letter_queue; /* NULL if the queue has none. */
    struct failed_filter filter;
    /* How many index entries this step may still visit. A large entry counts as several. */
    uint32_t budget;
    uint64_t floor_id;
    uint8_t phase;
    uint8_t key_len;
    uint8_t key[GROUPED_KEY_BYTES];
};

/* Build a filter from a request's fields. If both are absent, every dead letter passes. */
struct failed_filter failed_filter_of(struct slice error_id, struct slice error);

/* Begin a walk, or continue one at `cursor`. Returns HF_E_INVALID_ARGUMENT if the cursor is not
 * from a walk of this queue. */
int failed_walk_open(struct failed_walk *w, struct machine *m, struct queue *q,
                     struct slice cursor, struct arena *arena, struct op_error *error);
/* The next dead letter, with the cursor of its place's tree on it. It is returned again until
 * failed_walk_pass is called. False: the walk has ended, or its budget is spent. */
bool failed_walk_next(struct failed_walk *w, struct failed *out);
void failed_walk_pass(struct failed_walk *w);
/* Where the next step continues; absent at the end. False: the arena is full. */
bool failed_walk_cursor(const struct failed_walk *w, struct arena *arena,
                        struct slice *out);

/* List the index ranges that a walk from this cursor will read, so that they can be preloaded. */
void failed_ranges(struct machine *m, struct queue *q, struct slice cursor,
                   struct place_ranges *out);

/* Find a dead letter of q by its id, and leave the cursor of its index on it. */
bool failed_find(struct machine *m, struct queue *q, struct message_id id,
                 struct failed *out);

/* The first message with this key that left q as a dead letter, also if it has moved on to a
 * further dead-letter queue. Returns the queue that holds it, or NULL. */
struct queue *failed_find_key(struct machine *m, const struct queue *q,
                              struct slice key, uint64_t *id);

#endif
