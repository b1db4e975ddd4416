/* notes.c: see notes.h. */
#include "raftlog/machine/history/notes.h"

#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/history/outcome.h"

static bool get_stored(struct machine *m, const struct queue *q, uint64_t id,
                       struct slice *value)
{
    uint8_t key[HISTORY_KEY_BYTES];

    return q->history.notes > 0 &&
           store_get(m->store, TREE_HISTORY,
                     history_key(key, q->number, HISTORY_NOTES, id), value);
}

struct slice notes_attempts_of(const struct history_job *job,
                               uint8_t room[HISTORY_ATTEMPTS_BYTES])
{
    const struct op_job_attempt last = {.outcome =
                                            outcome_words(job->kind)->last_attempt,
                                        .started_at = job->started_ms,
                                        .ended_at = job->ended_ms,
                                        .consumer = job->consumer};

    if (job->was_running) {
        return history_attempts_add(job->attempts, &last, room);
    }
    if (job->attempts.len > 0) {
        memcpy(room, job->attempts.data, job->attempts.len);
    }
    return slice_of(room, job->attempts.len);
}

void notes_load(struct machine *m, const struct queue *q, uint64_t id,
                const struct slot *slot, struct notes *notes)
{
    /* A move sets the arrival, and a replay changes the version. */
    const bool may_have_come_back = slot->arrival != 0 || slot->version != 0;
    struct history_job earlier;
    struct slice value;

    notes->content = (struct history_notes){0};
    notes->stored_bytes = 0;
    if (!get_stored(m, q, id, &value)) {
        if (may_have_come_back && history_find(m, q, id, &earlier)) {
            notes->content.attempts = notes_attempts_of(&earlier, notes->copy);
        }
        return;
    }
    if (value.len > sizeof notes->copy ||
        !history_notes_decode(
            slice_of(memcpy(notes->copy, value.data, value.len), value.len),
            &notes->content)) {
        notes->content = (struct history_notes){0};
        store_fail(m->store, HF_E_CORRUPT);
        return;
    }
    notes->stored_bytes = value.len;
}

static void store_notes(struct machine *m, struct queue *q, uint64_t id,
                        const struct notes *notes, bool is_optional)
{
    uint8_t key[HISTORY_KEY_BYTES];
    uint8_t room[HISTORY_NOTES_BYTES];
    const struct slice value = history_notes_encode(&notes->content, room);

    if (is_optional && value.len > notes->stored_bytes && budget_is_overdrawn(m, q)) {
        return;
    }
    store_put(m->store, TREE_HISTORY, history_key(key, q->number, HISTORY_NOTES, id),
              value);
    if (notes->stored_bytes == 0) {
        q->history.notes++;
    } else {
        q->history.bytes -= history_record_bytes(sizeof key, notes->stored_bytes);
    }
    q->history.bytes += history_record_bytes(sizeof key, value.len);
    queue_changed(&m->queues, q);
}

void notes_add_attempt(struct machine *m, struct queue *q, uint64_t id,
                       const struct slot *slot, enum attempt_outcome outcome,
                       struct slice error)
{
    const struct op_job_attempt attempt = {
        .outcome = outcome,
        .started_at = slot->since_ms,
        .ended_at = m->now_ms,
        .consumer = slice_of(slot->consumer, slot->consumer_len),
        .last_error = error};
    uint8_t room[HISTORY_ATTEMPTS_BYTES];
    struct notes notes;

    if (history_keep_ms(m, q) == 0) {
        return;
    }
    notes_load(m, q, id, slot, &notes);
    notes.content.attempts =
        history_attempts_add(notes.content.attempts, &attempt, room);
    store_notes(m, q, id, &notes, true);
}

void notes_set_progress(struct machine *m, struct queue *q, uint64_t id,
                        const struct slot *slot, struct slice progress)
{
    struct notes notes;

    notes_load(m, q, id, slot, &notes);
    notes.content.progress = progress;
    notes.content.progress_epoch = slot->epoch;
    store_notes(m, q, id, &notes, true);
}

struct slice notes_checkpoint(struct machine *m, const struct queue *q, uint64_t id)
{
    struct history_notes notes = {0};
    struct slice value;

    if (get_stored(m, q, id, &value) && !history_notes_decode(value, &notes)) {
        store_fail(m->store, HF_E_CORRUPT);
        return (struct slice){0};
    }
    return notes.checkpoint;
}

bool notes_set_checkpoint(struct machine *m, struct queue *q, uint64_t id,
                          const struct slot *slot, struct slice checkpoint)
{
    struct notes notes;

    if (slice_equal(notes_checkpoint(m, q, id), checkpoint)) {
        return false;
    }
    notes_load(m, q, id, slot, &notes);
    notes.content.checkpoint = checkpoint;
    store_notes(m, q, id, &notes, false);
    return true;
}

void notes_remove(struct machine *m, struct queue *q, uint64_t id)
{
    uint8_t key[HISTORY_KEY_BYTES];
    struct slice value;

    if (!get_stored(m, q, id, &value)) {
        return;
    }
    q->history.notes--;
    q->history.bytes -= history_record_bytes(sizeof key, value.len);
    queue_changed(&m->queues, q);
    (void)store_delete(m->store, TREE_HISTORY,
                       history_key(key, q->number, HISTORY_NOTES, id));
}
