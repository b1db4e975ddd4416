/* failed.h: the dead letters of a queue: its parked messages, and the messages in its
 * dead-letter queue that came from it.
 *
 * No index leads to them. A walk visits the places of the two queues in steps, in the order in
 * which messages mostly move, so that one which becomes ready meanwhile is still met.
 *
 * The same walk can visit the messages that wait for a retry instead, along their index
 * (retrying.h). They are listed and selected by their errors just as dead letters are. A retry
 * that is due has left that index, and is found through that of returned.h.
 *
 * A walk for one key follows the index of keys (keys.h) in the two queues, in the order of the ids.
 *
 * Cursor: u8 phase, u32 number of the dead-letter queue (0 = none), u64 `began` of the walk, then
 * the key of the next entry, or in a walk for one key the next u64 id. */
#ifndef HF_RAFTLOG_FAILED_H
#define HF_RAFTLOG_FAILED_H

#include "proto/error_name.h"
#include "raftlog/machine/lease/failed_filter.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/standing.h"

/* Errors are grouped by their names (error_name.h), and crashes apart from other expired leases. */
#define LEVEL_ERROR_NAMES 10U
/* A name has all lines of the exception, and a part of an error is not searched in its trace. */
#define LEVEL_FULL_ERROR_NAMES 11U
/* A selection by key follows the index of keys. */
#define LEVEL_FAILED_BY_KEY 11U

/* These bytes follow the phase in a cursor, and no step changes them. */
#define FAILED_ORIGIN_BYTES 12U

struct failed {
    /* The queue in which the message is now: the queue itself, or its dead-letter queue. */
    struct queue *holder;
    uint64_t id;
    struct slot slot;
    struct place place;
    /* The last error. It is borrowed from the store or from `slot` until the next write. */
    struct slice error;
    int64_t
        failed_ms; /* Its last failure; 0 = none, or unknown (standing_failed_ms). */
    /* When it moved to the dead-letter queue. If it has not moved, its last delivery or its position. */
    int64_t at_ms;
    int64_t
        first_ms; /* When it began to fail. Only its last error is known, so this is a guess. */
    bool has_crashed; /* Its error is that of a crash (suspect.h). */
};

/* The time that lists show as its latest failure. */
static inline int64_t failed_shown_ms(const struct failed *f)
{
    return f->failed_ms != 0 ? f->failed_ms : f->at_ms;
}

/* How many messages one request for a list visits at most. */
uint32_t failed_list_visits(struct failed_filter filter);

enum failed_set {
    FAILED_DEAD,
    FAILED_RETRYING,
    FAILED_RETRYING_OR_READY /* Also the ready messages that have failed (level 10). */
};

/* Below level 11, a request had to ask for the retries that are due. */
static inline enum failed_set failed_retrying_set(const struct machine *m,
                                                  bool include_ready)
{
    return include_ready || m->level >= LEVEL_STANDINGS ? FAILED_RETRYING_OR_READY
                                                        : FAILED_RETRYING;
}

struct failed_walk {
    struct machine *m;
    struct queue *q;
    struct queue *dead_letter_queue; /* NULL if the queue has none. */
    struct failed_filter filter;
    /* How many index entries this step may still visit. A large entry counts as several. */
    uint32_t budget;
    enum failed_set set;
    /* What fails after the walk began is left out. For dead letters, this is the next message id
     * at that moment, and for retries the time. */
    uint64_t began;
    uint8_t phase;
    uint8_t key_len;
    uint8_t key[GROUPED_KEY_BYTES];
};

/* The name of a message's error. With `masked`, it is the text that the errors of one group share,
 * whose hash is their id. It may be written to `room`. */
struct slice failed_error_name(const struct machine *m, const struct failed *f,
                               bool masked, uint8_t room[ERROR_NAME_BYTES]);

/* Begin a walk, or continue one at `cursor`. Returns HF_E_INVALID_ARGUMENT if the cursor is not
 * from a walk of this queue. */
int failed_walk_open(struct failed_walk *w, struct machine *m, struct queue *q,
                     enum failed_set set, struct failed_filter filter,
                     struct slice cursor, struct arena *arena, struct op_error *error);
/* The next message, with the cursor of its place's tree on it. It is returned again until
 * failed_walk_pass is called. False: the walk has ended, or its budget is spent. */
bool failed_walk_next(struct failed_walk *w, struct failed *out);
void failed_walk_pass(struct failed_walk *w);
bool failed_walk_has_ended(const struct failed_walk *w);
/* Where the next step continues; absent at the end. False: the arena is full. */
bool failed_walk_cursor(const struct failed_walk *w, struct arena *arena,
                        struct slice *out);

/* Whether this step of a FAILED_RETRY, FAILED_DELETE or RETRYING_CHANGE would select nothing. If so,
 * `reply` gets its cursor. It only reads. */
bool failed_step_is_idle(struct machine *m, const struct op_request *request,
                         struct arena *arena, struct op_failed_reply *reply);

/* The index ranges that a walk will read, so that they can be preloaded. */
struct failed_ranges {
    struct place_ranges places;
    uint32_t keyed_count;
    struct failed_keyed_range {
        const struct queue *queue;
        uint64_t next_id; /* The messages with the filter's key, from this one on. */
    } keyed[2];
};

void failed_ranges(struct machine *m, struct queue *q, enum failed_set set,
                   struct failed_filter filter, struct slice cursor,
                   struct failed_ranges *out);

/* Find a message of this set by its id, and leave the cursor of its index on it. */
bool failed_find(struct machine *m, struct queue *q, enum failed_set set,
                 struct message_id id, struct failed *out);

/* The first message with this key that left q as a dead letter, also if it has moved on to a
 * further dead-letter queue. Returns the queue that holds it, or NULL. */
struct queue *failed_find_key(struct machine *m, const struct queue *q,
                              struct slice key, uint64_t *id);

#endif
