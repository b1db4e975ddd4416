/* history.c: see history.h. */
#include "raftlog/machine/history/history.h"

#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/admission/expendable.h"
#include "raftlog/machine/history/notes.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/cost/steps.h"

/* Deleting this many bytes of a result is one unit of a step's budget. */
#define RESULT_BYTES_PER_UNIT 16384U

/* ---- recording ---- */

static void put_indexes(struct machine *m, struct queue *q,
                        const struct history_job *job, uint64_t number)
{
    static const uint8_t nothing[1];
    uint8_t at[HISTORY_KEY_BYTES_MAX];
    struct slice keys[LIMIT_KEYS];
    const uint32_t count = keys_distinct(job->keys, keys);
    struct slice key = history_key(at, q->number, HISTORY_BY_ID, job->id);
    uint8_t word[8];

    bytes_put_u64(word, number);
    store_put(m->store, TREE_HISTORY, key, slice_of(word, sizeof word));
    for (uint32_t i = 0; i < count; i++) {
        key = history_key_by_key(at, q->number, keys[i], number);
        store_insert(m->store, TREE_HISTORY, key, slice_of(nothing, sizeof nothing));
    }
    q->deadlines += count / KEYS_PER_UNIT;
}

uint64_t history_charge(const struct history_job *job)
{
    struct slice keys[LIMIT_KEYS];
    const uint32_t count = keys_distinct(job->keys, keys);
    uint64_t bytes = history_record_bytes(HISTORY_KEY_BYTES, history_job_bytes(job)) +
                     history_record_bytes(HISTORY_KEY_BYTES, 8);

    for (uint32_t i = 0; i < count; i++) {
        bytes += history_record_bytes(HISTORY_KEY_BYTES + 1 + keys[i].len, 1);
    }
    return bytes;
}

bool history_exceeds_bytes(const struct queue *q, const struct queue_config *config)
{
    const uint64_t limit = (uint64_t)config->value[QUEUE_retain_acked_bytes];

    return config->value[QUEUE_keep_finished] == 0 && limit != 0 &&
           q->history.bytes > limit;
}

/* When the queue's chore should forget a job that ended at this time. */
static int64_t forget_at(struct machine *m, const struct queue *q, int64_t ended_ms)
{
    const int64_t keep_ms = history_keep_ms(m, q);
    const bool minds_budget = m->level < LEVEL_EXPENDABLE;
    const struct time_gaps *gaps = MACHINE_GAPS(m, gap_ends_status);

    if (minds_budget && budget_is_overdrawn(m, q)) {
        return ended_ms;
    }
    if (keep_ms > HISTORY_SHORT_MS && (history_exceeds_bytes(q, &q->config) ||
                                       (minds_budget && budget_is_nearly_used(m, q)))) {
        return seen_time_end_of(gaps, ended_ms, HISTORY_SHORT_MS);
    }
    return seen_time_end_of(gaps, ended_ms, keep_ms);
}

static void put_job(struct machine *m, struct queue *q, const struct history_job *job)
{
    const uint64_t number = q->history.next++;
    const uint64_t bytes = history_charge(job);
    uint8_t key[HISTORY_KEY_BYTES];
    uint8_t *value = store_put_space(m->store, TREE_HISTORY,
                                     history_key(key, q->number, HISTORY_JOB, number),
                                     history_job_bytes(job), false);

    if (value == NULL) {
        return;
    }
    history_job_encode(job, value);
    put_indexes(m, q, job, number);
    q->history.bytes += bytes;
    expendable_add(m, &q->finished_job_bytes, bytes);
    queue_changed(&m->queues, q);
    queue_expect(&m->queues, q, LANE_CHORE, forget_at(m, q, m->now_ms));
}

/* Write the record, with what the message and its notes say. */
static void record_job(struct machine *m, struct queue *q, uint64_t id,
                       const struct slot *slot, const struct ending *ending)
{
    struct history_job job = {.kind = ending->kind,
                              .dead_reason = ending->dead_reason,
                              .was_running = ending->was_running,
                              .id = id,
                              .started_ms = slot->deliveries > 0 ? slot->since_ms : 0,
                              .ended_ms = m->now_ms,
                              .deliveries = slot->deliveries,
                              .failures = slot->failures,
                              .consumer = slice_of(slot->consumer, slot->consumer_len),
                              .error = slice_of(slot->error, slot->error_len),
                              .result = ending->result};
    uint8_t keys[MESSAGE_KEYS_MAX];
    struct message message;
    struct notes notes;

    if (!message_peek(m->store, id, &message)) {
        store_fail(m->store, HF_E_CORRUPT);
        return;
    }
    job.sent_ms = message.sent_ms;
    if ((slot->flags & SLOT_KEYED) != 0) {
        job.keys = keys_of(m, id, keys);
    }
    if (ending->to != NULL) {
        job.moved_to = slice_of(ending->to->name, ending->to->name_len);
    }
    notes_load(m, q, id, slot, &notes);
    job.attempts = notes.content.attempts;
    put_job(m, q, &job);
}

void history_record(struct machine *m, struct queue *q, uint64_t id,
                    const struct slot *slot, const struct ending *ending)
{
    if (history_keep_ms(m, q) != 0 && (q->flags & QUEUE_DELETED) == 0 &&
        !(PLANTED(expiry_has_no_status) && ending->kind == ENDING_EXPIRED)) {
        record_job(m, q, id, slot, ending);
    }
    notes_remove(m, q, id);
}

/* ---- finding ---- */

bool history_get(struct machine *m, const struct queue *q, uint64_t number,
                 struct history_job *job)
{
    uint8_t key[HISTORY_KEY_BYTES];
    struct slice value;

    if (!store_get(m->store, TREE_HISTORY,
                   history_key(key, q->number, HISTORY_JOB, number), &value) ||
        !history_job_decode(value, job)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

static bool latest_number(struct machine *m, const struct queue *q, uint64_t id,
                          uint64_t *number)
{
    uint8_t key[HISTORY_KEY_BYTES];
    struct slice value;

    if (history_count(q) == 0 ||
        !store_get(m->store, TREE_HISTORY,
                   history_key(key, q->number, HISTORY_BY_ID, id), &value)) {
        return false;
    }
    store_expect(m->store, value.len == 8);
    *number = value.len == 8 ? bytes_get_u64(value.data) : 0;
    return value.len == 8;
}

bool history_find(struct machine *m, const struct queue *q, uint64_t id,
                  struct history_job *job)
{
    uint64_t number;

    return latest_number(m, q, id, &number) && history_get(m, q, number, job);
}

bool history_previous_with_key(struct machine *m, const struct queue *q,
                               struct slice key, uint64_t *number)
{
    uint8_t at[HISTORY_KEY_BYTES_MAX];
    uint8_t oldest[HISTORY_KEY_BYTES_MAX];
    struct slice from;
    struct slice found;
    struct slice value;

    if (*number <= q->history.first) {
        return false;
    }
    from = history_key_by_key(at, q->number, key, *number - 1);
    if (!store_seek_until(m->store, TREE_HISTORY, from,
                          history_key_by_key(oldest, q->number, key, q->history.first),
                          &found, &value) ||
        found.len != from.len) {
        return false;
    }
    *number = ~bytes_get_u64(found.data + found.len - 8);
    return true;
}

uint64_t history_number_at(struct machine *m, const struct queue *q, int64_t time_ms)
{
    uint64_t low = q->history.first;
    uint64_t high = q->history.next;
    struct history_job job;

    while (low < high) {
        const uint64_t middle = low + (high - low) / 2;

        if (!history_get(m, q, middle, &job)) {
            break;
        }
        if (job.ended_ms < time_ms) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* ---- forgetting ---- */

/* Returns what it has cost in a step's budget. */
static uint32_t forget_oldest(struct machine *m, struct queue *q,
                              const struct history_job *job)
{
    const uint64_t number = q->history.first;
    const uint64_t bytes = history_charge(job);
    const uint32_t result_cost = job->result.len / RESULT_BYTES_PER_UNIT;
    uint8_t at[HISTORY_KEY_BYTES_MAX];
    uint8_t copy[MESSAGE_KEYS_MAX];
    struct slice keys[LIMIT_KEYS];
    uint32_t count = 0;

    if (job->keys.len > 0) { /* The first deletion invalidates the job's slices. */
        memcpy(copy, job->keys.data, job->keys.len);
        count = keys_distinct(slice_of(copy, job->keys.len), keys);
    }
    for (uint32_t i = 0; i < count; i++) {
        store_forget_oldest(m->store, TREE_HISTORY,
                            history_key_by_key(at, q->number, keys[i], number), number);
    }
    /* The entry of the id stays if it leads to a later record of the same message. */
    store_forget_oldest(m->store, TREE_HISTORY,
                        history_key(at, q->number, HISTORY_BY_ID, job->id), number);
    (void)store_delete(m->store, TREE_HISTORY,
                       history_key(at, q->number, HISTORY_JOB, number));
    store_expect(m->store, q->history.bytes >= bytes);
    q->history.bytes -= bytes;
    q->history.first++;
    expendable_subtract(&q->finished_job_bytes,
                        history_count(q) > 0 ? bytes : UINT64_MAX);
    queue_changed(&m->queues, q);
    return 1 + count / KEYS_PER_UNIT + result_cost;
}

static bool find_oldest(struct machine *m, const struct queue *q,
                        struct history_job *job)
{
    return history_count(q) > 0 && history_get(m, q, q->history.first, job);
}

static void spend(uint32_t *budget, uint32_t cost)
{
    *budget -= cost < *budget ? cost : *budget;
}

uint64_t history_forget(struct machine *m, struct queue *q, int64_t before_ms,
                        uint32_t *budget)
{
    struct history_job job;
    uint64_t count = 0;

    for (; *budget > 0 && find_oldest(m, q, &job) && job.ended_ms < before_ms;
         count++) {
        spend(budget, forget_oldest(m, q, &job));
    }
    return count;
}

void history_sweep(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct history_job job;

    while (
        *budget > 0 && find_oldest(m, q, &job) &&
        (forget_at(m, q, job.ended_ms) <= m->now_ms || PLANTED(job_forgotten_early))) {
        spend(budget, forget_oldest(m, q, &job));
    }
}

void history_expect(struct machine *m, struct queue *q)
{
    struct history_job job;

    if (find_oldest(m, q, &job)) {
        queue_expect(&m->queues, q, LANE_CHORE, forget_at(m, q, job.ended_ms));
    }
}
