/* record.h: the keys and values of the tree `history`, from level 7 on.
 *
 * Every key begins with the queue, u32, and a kind, u8:
 *
 *   HISTORY_JOB     number u64                         a job that has ended, see below
 *   HISTORY_BY_ID   message id u64                     u64, the number of its latest record
 *   HISTORY_BY_KEY  length u8, key, ~number u64        one zero byte; the newest comes first
 *   HISTORY_NOTES   message id u64                     the notes of a live job, see below
 *
 * The store reads the number in the two indexes to tell an entry's age (store/scatter.c).
 *
 * A job:
 *     0  u8 version = 1    1  u8 enum ending_kind    2  u8 enum dead_reason, or 0
 *     3  u8 flags: 1 = it has a result, 2 = its last attempt ended with it
 *     4  u64 message id   12  i64 sent   20  i64 start of its last attempt   28  i64 ended
 *    36  u32 deliveries   40  u32 failures
 *    44  five texts: its consumer, its last error, its keys in msgpack, the queue that it moved
 *        to, and its earlier attempts. The rest of the value is the result.
 *
 * Notes:
 *     0  u8 version = 1    1  u32 the epoch of the delivery that reported the progress
 *     5  two texts: the progress, and the attempts
 *        From level 11 on, a third text follows if the job has a checkpoint.
 *
 * Attempts follow each other, oldest first:
 *     0  u8 enum attempt_outcome    1  i64 started    9  i64 ended
 *    17  two texts: the consumer, and the error
 *
 * A text is its length, u16, and its bytes. */
#ifndef HF_RAFTLOG_HISTORY_RECORD_H
#define HF_RAFTLOG_HISTORY_RECORD_H

#include "raftlog/machine/history/ending.h"

enum history_kind {
    HISTORY_JOB = 1,
    HISTORY_BY_ID = 2,
    HISTORY_BY_KEY = 3,
    HISTORY_NOTES = 4
};

#define HISTORY_KEY_BYTES     13U
#define HISTORY_KEY_BYTES_MAX (HISTORY_KEY_BYTES + 1U + LIMIT_KEY)
/* An attempt keeps this much of its error. The job's last error is kept whole. */
#define HISTORY_ERROR_BYTES    512U
#define HISTORY_ATTEMPT_BYTES  (17U + 2U + LIMIT_ACTOR + 2U + HISTORY_ERROR_BYTES)
#define HISTORY_ATTEMPTS_BYTES ((size_t)LIMIT_JOB_ATTEMPTS * HISTORY_ATTEMPT_BYTES)
#define HISTORY_NOTES_BYTES                                                            \
    (5U + 2U + LIMIT_PROGRESS + 2U + HISTORY_ATTEMPTS_BYTES + 2U + LIMIT_CHECKPOINT)

/* The slices of these structs borrow from the value that they were decoded from. */

struct history_job {
    enum ending_kind kind;
    uint8_t dead_reason;
    bool was_running;
    uint64_t id;
    int64_t sent_ms;
    int64_t started_ms;
    int64_t ended_ms;
    uint32_t deliveries;
    uint32_t failures;
    struct slice consumer;
    struct slice error;
    struct slice keys;
    struct slice moved_to;
    struct slice attempts;
    struct slice result; /* It is absent if the job has none. */
};

struct history_notes {
    uint32_t progress_epoch;
    struct slice progress;
    struct slice attempts;
    struct slice checkpoint;
};

/* For every kind but HISTORY_BY_KEY. */
struct slice history_key(uint8_t at[HISTORY_KEY_BYTES], uint32_t queue,
                         enum history_kind kind, uint64_t number);
struct slice history_key_by_key(uint8_t at[HISTORY_KEY_BYTES_MAX], uint32_t queue,
                                struct slice key, uint64_t number);
/* What a record adds to the bytes of its queue's history. */
uint64_t history_record_bytes(size_t key_bytes, size_t value_bytes);

size_t history_job_bytes(const struct history_job *job);
void history_job_encode(const struct history_job *job, uint8_t *at);
bool history_job_decode(struct slice value, struct history_job *job);

struct slice history_notes_encode(const struct history_notes *notes,
                                  uint8_t at[HISTORY_NOTES_BYTES]);
bool history_notes_decode(struct slice value, struct history_notes *notes);

/* Write `attempts` with one more at their end, and without the oldest if there are too many. */
struct slice history_attempts_add(struct slice attempts,
                                  const struct op_job_attempt *attempt,
                                  uint8_t at[HISTORY_ATTEMPTS_BYTES]);
/* Take the first one off `attempts`. Returns false at their end, or if they are damaged. */
bool history_attempts_next(struct slice *attempts, struct op_job_attempt *attempt);

bool history_is_sound(struct slice key, struct slice value);

#endif
