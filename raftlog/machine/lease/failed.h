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
    struct queue *holder; /* the queue itself, or its dead-letter queue */
    uint64_t id;
    struct slot slot;
    struct place place;
    struct slice
        error; /* borrowed from the store or from `slot`, until the next write */
    int64_t at_ms;
};

/* Which of them a request wants. */
struct failed_filter {
    bool any;
    uint64_t error_id; /* the hash of an error, or of its line (error_text.h) */
};

struct failed_walk {
    struct machine *m;
    struct queue *q;
    struct queue *dead_letter_queue; /* may be NULL */
    struct failed_filter filter;
    uint32_t budget; /* entries that this step may still visit; large ones count more */
    uint64_t floor_id;
    uint8_t phase;
    uint8_t key_len;
    uint8_t key[GROUPED_KEY_BYTES];
};

/* The fields of a request; with neither, every dead letter passes. */
struct failed_filter failed_filter_of(struct slice error_id, struct slice error);

/* `cursor` may be absent. HF_E_INVALID_ARGUMENT: it is not from a walk of this queue. */
int failed_walk_open(struct failed_walk *w, struct machine *m, struct queue *q,
                     struct slice cursor, struct arena *arena, struct op_error *error);
/* The next dead letter, with the cursor of its place's tree on it. It is returned again until
 * failed_walk_pass is called. False: the walk has ended, or its budget is spent. */
bool failed_walk_next(struct failed_walk *w, struct failed *out);
void failed_walk_pass(struct failed_walk *w);
/* Where the next step continues; absent at the end. False: the arena is full. */
bool failed_walk_cursor(const struct failed_walk *w, struct arena *arena,
                        struct slice *out);

/* Where a walk from this cursor will look. */
void failed_ranges(struct machine *m, struct queue *q, struct slice cursor,
                   struct place_ranges *out);

/* One dead letter of q, with the cursor on it. */
bool failed_find(struct machine *m, struct queue *q, struct message_id id,
                 struct failed *out);

/* The first message with this key that left q as a dead letter, also if it has moved on to a
 * further dead-letter queue. Returns the queue that holds it, or NULL. */
struct queue *failed_find_key(struct machine *m, const struct queue *q,
                              struct slice key, uint64_t *id);

#endif
