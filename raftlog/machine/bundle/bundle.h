/* bundle.h: the records of a bundle, from level 7 on. The README describes its life.
 *
 * Every key of the tree `bundle` begins with the bundle's queue, u32, and a kind, u8:
 *
 *   BUNDLE_KEY_RECORD  number u64                    see below
 *   BUNDLE_KEY_NAME    name                          number u64
 *   BUNDLE_KEY_FINAL   number u64                    the fields of its BUNDLE_CLOSE, until it ends
 *   BUNDLE_KEY_PART    number u64, 0 = dead or 1 = pending, message id u64      one zero byte
 *   BUNDLE_KEY_DUE     time i64, number u64          one zero byte: when its next chore is due
 *   BUNDLE_KEY_REPEAT  see repeat.h                  the dedup id of a part
 *   BUNDLE_KEY_STUCK   name                          number u64: it needs a person
 *   BUNDLE_KEY_TOTALS  0 u64                         u64: how many are stuck, unless that is 0
 *   BUNDLE_KEY_LATE    number u64, message id u64    u8: how that part is yet to be counted (part.h)
 *   BUNDLE_KEY_CANCEL  message id u64                number u64. The queue is the part's (cancel.h).
 *
 * The record:
 *     0  u8 version = 1    1  u8 enum bundle_state    2  u8 enum bundle_on_dead
 *     3  u8 flags: 1 = its parts are being cancelled, 2 = it has a BUNDLE_KEY_STUCK,
 *        4 = it is postponed
 *     4  u32 bytes of its BUNDLE_KEY_FINAL
 *     8  i64 opened   16  i64 closed   24  i64 ended
 *    32  i64 deadline: when it is abandoned if it is open, and forgotten if it has ended
 *    40  u64 pending   48  u64 dead   56  u64 succeeded   64  u64 removed
 *    72  u64 id of the final job   80  u64 the next part to cancel   88  the name
 * A bundle that is opened from level 8 on has version 2, and remembers the dedup ids of its parts:
 *    88  u64 the charge of those ids   96  u64 duplicates   104  the name
 * From level 11 on, a gap (seen_time.h) postpones the chore of a deadline. The time of that chore then
 * precedes the name, as an i64.
 *
 * The number is drawn from the message ids, so it is never used again. A part's message holds the
 * queue and the number (FIELD_PART_OF), and a part whose bundle is gone is an ordinary message.
 *
 * While their queue is frozen, bundles do not change (part.h). At level 7, their counts still did, and
 * only the final job and the chores waited.
 *
 * I36: a bundle is found by its name and by the time of its next chore. Its pending and dead parts
 *      are counted exactly, and each is a stored message whose slot says the same. This
 *      need not hold while bundle_counts_lag. */
#ifndef HF_RAFTLOG_BUNDLE_H
#define HF_RAFTLOG_BUNDLE_H

#include "raftlog/machine/state.h"

/* Parts are remembered, success can be required, stuck bundles are indexed, and a cancel also ends
 * dead parts. */
#define LEVEL_SAFE_BUNDLES 8u
/* The bundles of a frozen queue are frozen with it, and its parts get late cancels. */
#define LEVEL_FROZEN_BUNDLES 8u

/* How a part is counted. These numbers are stored. */
enum part_count {
    COUNT_PENDING = 0,
    COUNT_DEAD = 1,
    COUNT_SUCCEEDED = 2,
    COUNT_REMOVED = 3
};

enum bundle_key_kind {
    BUNDLE_KEY_RECORD = 1,
    BUNDLE_KEY_NAME = 2,
    BUNDLE_KEY_FINAL = 3,
    BUNDLE_KEY_PART = 4,
    BUNDLE_KEY_DUE = 5,
    BUNDLE_KEY_REPEAT = 6,
    BUNDLE_KEY_STUCK = 7,
    BUNDLE_KEY_TOTALS = 8,
    BUNDLE_KEY_LATE = 9,
    BUNDLE_KEY_CANCEL = 10
};

#define BUNDLE_PREFIX_BYTES   5U
#define BUNDLE_KEY_BYTES      13U
#define BUNDLE_PART_KEY_BYTES 22U
#define BUNDLE_DUE_KEY_BYTES  21U
#define BUNDLE_LATE_KEY_BYTES 21U
#define BUNDLE_NAME_KEY_BYTES (BUNDLE_PREFIX_BYTES + LIMIT_KEY)
#define BUNDLE_SCOPE_BYTES    32U
#define BUNDLE_REPEAT_KEY_BYTES                                                        \
    (BUNDLE_KEY_BYTES + 5U + BUNDLE_SCOPE_BYTES + LIMIT_DEDUP_ID)
#define BUNDLE_REPEAT_BYTES 25U
/* The longest BUNDLE_CLOSE that is stored. */
#define BUNDLE_FINAL_BYTES (LIMIT_TEMPLATE_BYTES + 8192U)

struct bundle {
    struct queue *queue;
    uint64_t number;
    enum bundle_state state;
    enum bundle_on_dead on_dead;
    bool is_cancelling;
    bool is_filed_as_stuck;
    bool remembers_parts;
    uint32_t final_bytes;
    int64_t opened_ms;
    int64_t closed_ms;
    int64_t ended_ms;
    int64_t deadline_ms;  /* Without the gaps: see bundle_deadline_ms. */
    int64_t postponed_ms; /* The time to which a gap has moved its chore, or 0. */
    uint64_t pending;
    uint64_t dead;
    uint64_t succeeded;
    uint64_t removed;
    uint64_t duplicates;   /* Those of `removed` that their queue has dropped. */
    uint64_t repeat_bytes; /* The charge of its BUNDLE_KEY_REPEAT records. */
    uint64_t final_id;
    uint64_t next_to_cancel;
    int64_t filed_ms; /* The time under which its chore is stored; 0 = it has none. */
    uint32_t name_len;
    uint8_t name[LIMIT_KEY];
};

static inline struct slice bundle_name(const struct bundle *b)
{
    return slice_of(b->name, b->name_len);
}

static inline bool bundle_has_ended(const struct bundle *b)
{
    return b->state >= BUNDLE_FINISHED;
}

static inline bool bundle_owner_is_frozen(const struct machine *m,
                                          const struct queue *q)
{
    return queue_is_frozen(q) && m->level >= LEVEL_FROZEN_BUNDLES;
}

/* Whether the queue may have parts that are yet to be counted. No final job may be sent then. */
static inline bool bundle_counts_lag(const struct machine *m, const struct queue *q)
{
    return bundle_owner_is_frozen(m, q) || (q->flags & QUEUE_RECOUNTING) != 0;
}

/* It is closed, and no part holds its final job back. */
bool bundle_is_complete(const struct bundle *b);
/* Its final job will not be sent unless a person acts: it is abandoned, or parts that did not
 * succeed hold it back. */
bool bundle_is_stuck(const struct bundle *b);
uint64_t bundle_count_stuck(struct machine *m, const struct queue *q);
/* When it is abandoned if it is open, and forgotten if it has ended. */
int64_t bundle_deadline_ms(const struct machine *m, const struct bundle *b);
/* When its next chore is due; 0 = it has none, because it waits for its parts. */
int64_t bundle_due_ms(const struct bundle *b);
/* What it adds to the charge of its queue. */
uint64_t bundle_charge(const struct bundle *b);

struct slice bundle_key(uint8_t at[BUNDLE_KEY_BYTES], uint32_t queue,
                        enum bundle_key_kind kind, uint64_t number);
struct slice bundle_name_key(uint8_t at[BUNDLE_NAME_KEY_BYTES], uint32_t queue,
                             enum bundle_key_kind kind, struct slice name);
struct slice bundle_part_key(uint8_t at[BUNDLE_PART_KEY_BYTES], const struct bundle *b,
                             bool is_dead, uint64_t id);
struct slice bundle_due_key(uint8_t at[BUNDLE_DUE_KEY_BYTES], uint32_t queue,
                            int64_t due_ms, uint64_t number);

bool bundle_load(struct machine *m, struct queue *q, uint64_t number, struct bundle *b);
/* The same, but a damaged record counts as missing. */
bool bundle_peek(struct machine *m, struct queue *q, uint64_t number, struct bundle *b);
bool bundle_find(struct machine *m, struct queue *q, struct slice name,
                 struct bundle *b);
/* By the provisional id of its final job. */
bool bundle_find_by_id(struct machine *m, struct queue *q, struct message_id id,
                       struct bundle *b);
/* By its name, with an error: HF_E_NOT_FOUND, also if `q` is NULL. */
int bundle_require(struct machine *m, struct queue *q, struct slice name,
                   struct arena *arena, struct bundle *b, struct op_error *error);
/* Returns HF_E_BUNDLE_ENDED, with a message that says how it has ended. */
int bundle_refuse_ended(const struct bundle *b, struct arena *arena,
                        struct op_error *error);
/* The first part from this id on. The cursor of the tree is on it. */
bool bundle_next_part(struct machine *m, const struct bundle *b, bool is_dead,
                      uint64_t *id);

/* Store the record and file its chore. This changes nothing in memory, so a transaction can take it
 * back. If the chore may have become earlier, bundle_expect must follow. */
void bundle_store(struct machine *m, struct bundle *b);
/* Keep the bound of the queue's LANE_CHORE below its first chore. */
void bundle_expect(struct machine *m, struct queue *q);
/* The first chore of the queue. */
bool bundle_first_due(struct machine *m, const struct queue *q, int64_t *due_ms,
                      uint64_t *number);

/* Store a new bundle, whose name is free. */
void bundle_create(struct machine *m, struct bundle *b);
/* Give it one of the three last states, drop its template, and store it. */
void bundle_end(struct machine *m, struct bundle *b, enum bundle_state state);
/* Cancel a bundle that has not finished. Its chore then cancels its parts. */
void bundle_cancel(struct machine *m, struct bundle *b);
/* Remove a bundle that has ended, and has no records of parts. */
void bundle_remove(struct machine *m, struct bundle *b);

bool bundle_is_sound(struct slice key, struct slice value);

#endif
