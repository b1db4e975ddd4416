/* once.h: dedup ids: a message that was sent before is not stored again.
 *
 * What an id does is decided by the queue's attributes as they are now:
 *   window      a repeat within dedup_window of the first send is a duplicate, whatever
 *               became of that message; only the rollback of a prepared message frees its id
 *   until_done  a repeat is a duplicate as long as the message stands in the queue
 *   replace     a repeat becomes the content of the message, as long as that is READY
 *               or SCHEDULED
 * Nobody has to tell when a message leaves: whether it is still there is asked when the
 * id comes again, so each way of leaving frees it.
 *
 * A message can also enter a queue without a send: by a retry of a dead letter, a kick, a redrive, a
 * replay, or a late extend. From level 7 on, each of these asks once_is_taken first, leaves the
 * message where it is if so, and otherwise calls once_take. So until_done holds for them too.
 * From level 11 on, a stranded dead letter that becomes ready does the same.
 *
 * `once`, key: queue u32, hash of scope and id u64, ordinal u32 (among equal hashes):
 *     0  u8 version = 1, or from level 7 on 2: it is charged (charge.h)    1  u8 state when it was sent
 *     2  u8 length of the scope    3  u8 length of the id
 *     4  u64 message id    12  i64 sent    20  i64 due
 *    28  i64 look: when to look whether it can be forgotten
 *    36  scope (a group, or nothing), id
 * The store reads the key and the look to tell a record's age (store/scatter.c).
 * `once_look`, key: queue u32, look i64, hash u64, ordinal u32; value: one zero byte. From level 8 on
 * it repeats u64 message id, i64 sent and u16 charged bytes, so that an id is forgotten without reading
 * its record, which lies on a random page.
 *
 * The earliest look is in the bound of LANE_CHORE. Looks are due at whole LOOK_STEP_MS, so that a
 * chore finds many at a time. From level 8 on, the stored time is not rounded, so that new looks are
 * appended instead of being scattered by their hashes. A message of until_done or replace that is
 * still there is looked at again when it is twice as old.
 *
 * A look that is further ahead than the queue's window is *outdated*: the window was longer when it
 * was stored. From level 9 on it is due at once, so that a shorter window frees the ids.
 *
 * I12: each `once` record has one `once_look` record, and the other way round. */
#ifndef HF_RAFTLOG_ONCE_H
#define HF_RAFTLOG_ONCE_H

#include "raftlog/machine/place.h"

#define ONCE_KEY_BYTES      16u
#define ONCE_ID_BYTES       12u /* queue and hash */
#define ONCE_LOOK_KEY_BYTES 24u
#define ONCE_LOOK_BYTES     18u
#define LEVEL_LONG_LOOKS    8u
#define LEVEL_SHORTER_WINDOW 9u

enum once_kind {
    ONCE_NEW,       /* store it; then once_put, if the queue remembers ids */
    ONCE_DUPLICATE, /* id, sent_ms, state and due_ms are those of the first send */
    ONCE_REPLACE    /* the same; slot and place are valid and the cursor is on it */
};

struct once {
    enum once_kind kind;
    bool known; /* there is a record, maybe of a message that counts no more */
    uint8_t key[ONCE_KEY_BYTES];
    int64_t look_ms;
    uint32_t charged_bytes; /* What the stored id counts towards a budget. */
    uint64_t id;
    int64_t sent_ms;
    enum message_state state;
    int64_t due_ms;
    struct place place;
    struct slot slot; /* last, for once_init */
};

/* ONCE_NEW, and nothing known. */
static inline void once_init(struct once *once)
{
    memset(once, 0, offsetof(struct once, slot));
    slot_init(&once->slot);
}

void once_find(struct machine *m, struct queue *q, const struct op_send_entry *e,
               struct once *once);

/* The result of the send that `once` describes. */
void once_answer(struct machine *m, const struct once *once, struct op_send_result *result);

/* Remember the message that was stored, or replaced, for this id. */
void once_put(struct machine *m, struct queue *q, const struct op_send_entry *e,
              struct once *once);

/* Whether another message holds the dedup id that this stored message would need in q. If the
 * message has a place, the cursor of that place is on it afterwards. */
bool once_is_taken(struct machine *m, struct queue *q, uint64_t id);
/* Give a message that has entered q its dedup id there. */
void once_take(struct machine *m, struct queue *q, uint64_t id);
/* The error for a request that names one message, for which once_is_taken was true. */
int once_refuse_taken(struct machine *m, struct op_error *error);

/* Keep the bound of LANE_CHORE below the earliest look. */
void once_expect(struct machine *m, struct queue *q);
/* Forget what may be forgotten. */
void once_sweep(struct machine *m, struct queue *q, uint32_t *budget);
bool once_any(struct machine *m, const struct queue *q);
/* Everything of a queue that is deleted. False: the budget ended first. */
bool once_drop(struct machine *m, struct queue *q, uint32_t *budget);

/* What this value of `once` adds to its queue's `record_bytes`. */
uint32_t once_charge_of_record(struct slice value);

/* I12, by scans. HF_E_CORRUPT with what is wrong in `why`. */
int once_verify(struct machine *m, struct store_view *view, char *why, size_t size);

/* ---- for preload/ ---- */

/* The lowest key that the record for this entry's dedup id can have. */
struct slice once_first_key(uint8_t key[ONCE_KEY_BYTES], const struct queue *q,
                            const struct op_send_entry *e);
struct slice once_look_key(uint8_t key[ONCE_LOOK_KEY_BYTES], const uint8_t once[ONCE_KEY_BYTES],
                           int64_t look_ms);
/* The lowest key of an outdated look. Returns false if the queue can have none. */
bool once_outdated_key(const struct machine *m, const struct queue *q, int64_t now_ms,
                       uint8_t key[ONCE_LOOK_KEY_BYTES]);
/* When a look with this stored time is due. */
int64_t once_due_ms(int64_t look_ms);
/* As once_find, but it only reads the record, and decides nothing. */
void once_peek(struct machine *m, const struct queue *q, const struct op_send_entry *e,
               struct once *once);
/* Set `key` and `look_ms`. `known` tells whether `id`, `sent_ms` and `charged_bytes` are set too. */
void once_decode_look(struct slice key, struct slice value, struct once *once);

/* For tests: what ids are told apart by before they are compared. */
uint64_t once_hash(const struct queue *q, struct slice scope, struct slice id);

#endif
