/* record.c: see record.h. */
#include "raftlog/machine/history/record.h"

#include "proto/bytes.h"
#include "proto/error_text.h"

#define VERSION            1U
#define JOB_HEAD_BYTES     44U
#define JOB_TEXTS          5U
#define NOTES_HEAD_BYTES   5U
#define ATTEMPT_HEAD_BYTES 17U
#define LENGTH_BYTES       2U
#define FLAG_RESULT        1U
#define FLAG_RUNNING       2U
/* What LMDB takes for a record beside its key and value. */
#define OVERHEAD_BYTES 12U

/* ---- keys ---- */

struct slice history_key(uint8_t at[HISTORY_KEY_BYTES], uint32_t queue,
                         enum history_kind kind, uint64_t number)
{
    bytes_put_u32(at, queue);
    at[4] = (uint8_t)kind;
    bytes_put_u64(at + 5, number);
    return slice_of(at, HISTORY_KEY_BYTES);
}

struct slice history_key_by_key(uint8_t at[HISTORY_KEY_BYTES_MAX], uint32_t queue,
                                struct slice key, uint64_t number)
{
    bytes_put_u32(at, queue);
    at[4] = HISTORY_BY_KEY;
    at[5] = (uint8_t)key.len;
    memcpy(at + 6, key.data, key.len);
    bytes_put_u64(at + 6 + key.len, ~number);
    return slice_of(at, HISTORY_KEY_BYTES + 1 + key.len);
}

uint64_t history_record_bytes(size_t key_bytes, size_t value_bytes)
{
    return OVERHEAD_BYTES + key_bytes + value_bytes;
}

/* ---- texts ---- */

static uint8_t *put_bytes(uint8_t *at, struct slice bytes)
{
    if (bytes.len > 0) {
        memcpy(at, bytes.data, bytes.len);
    }
    return at + bytes.len;
}

static uint8_t *put_text(uint8_t *at, struct slice text)
{
    bytes_put_u16(at, (uint16_t)text.len);
    return put_bytes(at + LENGTH_BYTES, text);
}

static struct slice after(struct slice bytes, uint32_t count)
{
    return slice_of(bytes.data + count, bytes.len - count);
}

/* An empty text is returned as absent. */
static bool take_text(struct slice *rest, size_t most, struct slice *text)
{
    const uint32_t len = rest->len >= LENGTH_BYTES ? bytes_get_u16(rest->data) : 0;

    if (rest->len < LENGTH_BYTES + len || len > most) {
        return false;
    }
    *text = len > 0 ? slice_of(rest->data + LENGTH_BYTES, len) : (struct slice){0};
    *rest = after(*rest, LENGTH_BYTES + len);
    return true;
}

/* ---- attempts ---- */

bool history_attempts_next(struct slice *attempts, struct op_job_attempt *attempt)
{
    const uint8_t *at = attempts->data;
    struct slice rest;

    if (attempts->len < ATTEMPT_HEAD_BYTES || at[0] < JOB_ATTEMPT_DONE ||
        at[0] > JOB_ATTEMPT_INTERRUPTED) {
        return false;
    }
    rest = after(*attempts, ATTEMPT_HEAD_BYTES);
    attempt->outcome = (enum attempt_outcome)at[0];
    attempt->started_at = bytes_get_i64(at + 1);
    attempt->ended_at = bytes_get_i64(at + 9);
    if (!take_text(&rest, LIMIT_ACTOR, &attempt->consumer) ||
        !take_text(&rest, HISTORY_ERROR_BYTES, &attempt->last_error)) {
        return false;
    }
    *attempts = rest;
    return true;
}

/* Returns UINT32_MAX if they are damaged. */
static uint32_t count_attempts(struct slice attempts)
{
    struct op_job_attempt attempt;
    uint32_t count = 0;

    while (history_attempts_next(&attempts, &attempt)) {
        count++;
    }
    return attempts.len == 0 ? count : UINT32_MAX;
}

static bool take_attempts(struct slice *rest, struct slice *attempts)
{
    return take_text(rest, HISTORY_ATTEMPTS_BYTES, attempts) &&
           count_attempts(*attempts) <= LIMIT_JOB_ATTEMPTS;
}

struct slice history_attempts_add(struct slice attempts,
                                  const struct op_job_attempt *attempt,
                                  uint8_t at[HISTORY_ATTEMPTS_BYTES])
{
    uint8_t room[HISTORY_ERROR_BYTES];
    struct op_job_attempt oldest;
    uint8_t *end;

    if (count_attempts(attempts) == LIMIT_JOB_ATTEMPTS) {
        (void)history_attempts_next(&attempts, &oldest);
    }
    end = put_bytes(at, attempts);
    end[0] = (uint8_t)attempt->outcome;
    bytes_put_i64(end + 1, attempt->started_at);
    bytes_put_i64(end + 9, attempt->ended_at);
    end = put_text(end + ATTEMPT_HEAD_BYTES, attempt->consumer);
    end = put_text(end, error_text_shorten(attempt->last_error, sizeof room, room));
    return slice_of(at, (size_t)(end - at));
}

/* ---- jobs ---- */

size_t history_job_bytes(const struct history_job *job)
{
    return (size_t)JOB_HEAD_BYTES + (size_t)JOB_TEXTS * LENGTH_BYTES +
           job->consumer.len + job->error.len + job->keys.len + job->moved_to.len +
           job->attempts.len + job->result.len;
}

void history_job_encode(const struct history_job *job, uint8_t *at)
{
    at[0] = VERSION;
    at[1] = (uint8_t)job->kind;
    at[2] = job->dead_reason;
    at[3] = (uint8_t)((job->result.data != NULL ? FLAG_RESULT : 0) |
                      (job->was_running ? FLAG_RUNNING : 0));
    bytes_put_u64(at + 4, job->id);
    bytes_put_i64(at + 12, job->sent_ms);
    bytes_put_i64(at + 20, job->started_ms);
    bytes_put_i64(at + 28, job->ended_ms);
    bytes_put_u32(at + 36, job->deliveries);
    bytes_put_u32(at + 40, job->failures);
    at = put_text(at + JOB_HEAD_BYTES, job->consumer);
    at = put_text(at, job->error);
    at = put_text(at, job->keys);
    at = put_text(at, job->moved_to);
    at = put_text(at, job->attempts);
    (void)put_bytes(at, job->result);
}

bool history_job_decode(struct slice value, struct history_job *job)
{
    const uint8_t *at = value.data;
    struct slice rest;

    if (value.len < JOB_HEAD_BYTES || at[0] != VERSION || at[1] < ENDING_DONE ||
        at[1] >= ENDING_KINDS) {
        return false;
    }
    *job = (struct history_job){.kind = (enum ending_kind)at[1],
                                .dead_reason = at[2],
                                .was_running = (at[3] & FLAG_RUNNING) != 0,
                                .id = bytes_get_u64(at + 4),
                                .sent_ms = bytes_get_i64(at + 12),
                                .started_ms = bytes_get_i64(at + 20),
                                .ended_ms = bytes_get_i64(at + 28),
                                .deliveries = bytes_get_u32(at + 36),
                                .failures = bytes_get_u32(at + 40)};
    rest = after(value, JOB_HEAD_BYTES);
    if (job->ended_ms < 0 || job->ended_ms > INT64_MAX - LIMIT_RETENTION_MAX_MS ||
        !take_text(&rest, LIMIT_ACTOR, &job->consumer) ||
        !take_text(&rest, LIMIT_ERROR, &job->error) ||
        !take_text(&rest, MESSAGE_KEYS_MAX, &job->keys) ||
        !take_text(&rest, LIMIT_QUEUE_NAME, &job->moved_to) ||
        !take_attempts(&rest, &job->attempts)) {
        return false;
    }
    if ((at[3] & FLAG_RESULT) == 0) {
        return rest.len == 0;
    }
    job->result = rest;
    return rest.len <= LIMIT_RESULT;
}

/* ---- notes ---- */

struct slice history_notes_encode(const struct history_notes *notes,
                                  uint8_t at[HISTORY_NOTES_BYTES])
{
    uint8_t *end;

    at[0] = VERSION;
    bytes_put_u32(at + 1, notes->progress_epoch);
    end = put_text(at + NOTES_HEAD_BYTES, notes->progress);
    end = put_text(end, notes->attempts);
    if (notes->checkpoint.len > 0) {
        end = put_text(end, notes->checkpoint);
    }
    return slice_of(at, (size_t)(end - at));
}

bool history_notes_decode(struct slice value, struct history_notes *notes)
{
    struct slice rest;

    if (value.len < NOTES_HEAD_BYTES || value.data[0] != VERSION) {
        return false;
    }
    notes->progress_epoch = bytes_get_u32(value.data + 1);
    notes->checkpoint = (struct slice){0};
    rest = after(value, NOTES_HEAD_BYTES);
    return take_text(&rest, LIMIT_PROGRESS, &notes->progress) &&
           take_attempts(&rest, &notes->attempts) &&
           (rest.len == 0 || take_text(&rest, LIMIT_CHECKPOINT, &notes->checkpoint)) &&
           rest.len == 0;
}

bool history_is_sound(struct slice key, struct slice value)
{
    struct history_notes notes;
    struct history_job job;

    switch (key.data[4]) {
    case HISTORY_JOB:
        return key.len == HISTORY_KEY_BYTES && history_job_decode(value, &job);
    case HISTORY_BY_ID:
        return key.len == HISTORY_KEY_BYTES && value.len == 8;
    case HISTORY_BY_KEY:
        return key.data[5] > 0 && key.len == HISTORY_KEY_BYTES + 1 + key.data[5] &&
               value.len == 1;
    case HISTORY_NOTES:
        return key.len == HISTORY_KEY_BYTES && history_notes_decode(value, &notes);
    default:
        return false;
    }
}
