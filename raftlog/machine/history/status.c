/* status.c: see status.h. */
#include "raftlog/machine/history/status.h"

#include "proto/bytes.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/history/notes.h"
#include "raftlog/machine/history/outcome.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/standing.h"

/* A cursor is the number of the last job that was visited. */
#define CURSOR_BYTES 8U
#define PAGE_BYTES   (1U << 20)

/* One read of one queue. */
struct reading {
    struct machine *m;
    struct queue *q;
    struct arena *arena;
    bool out_of_memory;
};

/* Copy into the response. An empty text stays absent. */
static struct slice keep(struct reading *r, struct slice text)
{
    const uint8_t *copy;

    if (text.len == 0) {
        return (struct slice){0};
    }
    copy = arena_copy(r->arena, text.data, text.len);
    r->out_of_memory = r->out_of_memory || copy == NULL;
    return slice_of(copy, copy != NULL ? text.len : 0);
}

static void *reserve(struct reading *r, size_t bytes)
{
    void *memory = arena_get(r->arena, bytes);

    r->out_of_memory = r->out_of_memory || memory == NULL;
    return memory;
}

static void show_attempts(struct reading *r, struct slice attempts, struct op_job *out)
{
    attempts = keep(r, attempts);
    if (attempts.len == 0) {
        return;
    }
    out->attempts = reserve(r, LIMIT_JOB_ATTEMPTS * sizeof *out->attempts);
    while (out->attempts != NULL && out->attempt_count < LIMIT_JOB_ATTEMPTS &&
           history_attempts_next(&attempts, &out->attempts[out->attempt_count])) {
        out->attempt_count++;
    }
}

/* ---- a job that has ended ---- */

static void show_ended(struct reading *r, const struct history_job *job,
                       struct op_job *out)
{
    const struct outcome_words *words = outcome_words(job->kind);
    const char *reason = job->kind == ENDING_DEAD
                             ? dead_reason_name((enum dead_reason)job->dead_reason)
                             : words->reason;
    uint8_t room[HISTORY_ATTEMPTS_BYTES];

    *out = (struct op_job){.id = machine_message_id(r->m, job->sent_ms, job->id),
                           .state = words->state,
                           .moved_to = keep(r, job->moved_to),
                           .keys = keep(r, job->keys),
                           .sent_at = job->sent_ms,
                           .started_at = job->started_ms,
                           .ended_at = job->ended_ms,
                           .kept_until = job->ended_ms + history_keep_ms(r->m, r->q),
                           .consumer = keep(r, job->consumer),
                           .deliveries = job->deliveries,
                           .failures =
                               job->failures + (job->kind == ENDING_FAILED ? 1 : 0),
                           .last_error = keep(r, job->error),
                           .result = keep(r, job->result)};
    if (job->result.data != NULL && job->result.len == 0) {
        out->result = slice_text("");
    }
    if (reason != NULL) {
        out->reason = slice_text(reason);
    }
    show_attempts(r, notes_attempts_of(job, room), out);
}

/* ---- a job whose message is stored ---- */

static void show_message(struct reading *r, uint64_t id, const struct message *message,
                         struct op_job *out)
{
    uint8_t keys[MESSAGE_KEYS_MAX];

    out->id = machine_message_id(r->m, message->sent_ms, id);
    out->sent_at = message->sent_ms;
    out->keys = keep(r, keys_of(r->m, id, keys));
}

static void show_live(struct reading *r, uint64_t id, const struct lookup *found,
                      struct op_job *out)
{
    const struct slot *slot = &found->slot;
    struct notes notes;

    out->state = standing_rules(r->m->level, found->place.state, slot).shown;
    if (!found->exact) {
        /* The bounded search among the leases has not found it, so only its state is known. */
        out->deliveries = 1;
        return;
    }
    out->due = found->place.state == MESSAGE_SCHEDULED ? found->place.due_ms : 0;
    out->started_at = slot->deliveries > 0 ? slot->since_ms : 0;
    out->consumer = keep(r, slice_of(slot->consumer, slot->consumer_len));
    out->deliveries = slot->deliveries;
    out->failures = slot->failures;
    out->last_error = keep(r, slice_of(slot->error, slot->error_len));
    notes_load(r->m, r->q, id, slot, &notes);
    show_attempts(r, notes.content.attempts, out);
    if (notes.content.progress_epoch == slot->epoch) {
        out->progress = keep(r, notes.content.progress);
    }
    out->checkpoint = keep(r, notes.content.checkpoint);
    if (out->state == JOB_DEAD) {
        out->reason = slice_text("parked");
        out->ended_at =
            out->attempt_count > 0 ? out->attempts[out->attempt_count - 1].ended_at : 0;
    }
}

static bool find_live(struct reading *r, uint64_t id, struct lookup *found)
{
    found->exact = place_find(r->m, r->q, id, &found->slot, &found->place);
    if (!found->exact && found->place.state == MESSAGE_LEASED) {
        lookup_lease(r->m, r->q, id, found);
    }
    return found->place.state != MESSAGE_DELETED;
}

static void show_message_by_id(struct reading *r, struct message_id id,
                               struct op_job *out)
{
    struct outcome outcome;
    struct message message;
    struct lookup found;
    const bool is_stored = id.low != 0 && message_peek(r->m->store, id.low, &message) &&
                           !message.is_original &&
                           outcome_id_matches(r->m, id, message.sent_ms);

    *out = (struct op_job){.id = id};
    if (is_stored && find_live(r, id.low, &found)) {
        show_live(r, id.low, &found, out);
    } else if (id.low != 0 && outcome_find(r->m, r->q, id, &outcome)) {
        show_ended(r, &outcome.job, out);
        if (outcome.is_in_history) {
            return;
        }
        out->id = id;
        out->kept_until = 0;
    }
    if (is_stored && out->state != JOB_UNKNOWN) {
        show_message(r, id.low, &message, out);
    }
}

/* ---- the final job of a bundle ---- */

/* A bundle that was closed without a final job ends as its parts did. Dead ones may run again. */
static enum job_state state_of_parts(const struct bundle *b)
{
    if (b->pending > 0) {
        return JOB_WAITING;
    }
    if (b->dead > 0) {
        return JOB_DEAD;
    }
    return b->removed > 0 ? JOB_REMOVED : JOB_DONE;
}

enum job_state status_of_bundle(struct machine *m, const struct bundle *b)
{
    struct outcome outcome;
    struct lookup found;

    if (b->final_id == 0) {
        const enum job_state states[] = {[BUNDLE_OPEN] = JOB_WAITING,
                                         [BUNDLE_CLOSED] = JOB_WAITING,
                                         [BUNDLE_FINISHED] = state_of_parts(b),
                                         [BUNDLE_CANCELLED] = JOB_CANCELLED,
                                         [BUNDLE_ABANDONED] = JOB_EXPIRED};

        return states[b->state];
    }
    if (place_find(m, b->queue, b->final_id, &found.slot, &found.place) ||
        found.place.state == MESSAGE_LEASED) {
        return standing_rules(m->level, found.place.state, &found.slot).shown;
    }
    return outcome_find(m, b->queue, (struct message_id){.low = b->final_id}, &outcome)
               ? outcome_words(outcome.job.kind)->state
               : JOB_UNKNOWN;
}

/* Until the job is sent, the bundle's number serves as its id, so that a caller can wait for it. */
static void show_final_job(struct reading *r, const struct bundle *b,
                           struct op_job *out)
{
    if (b->final_id != 0) {
        show_message_by_id(r, machine_message_id(r->m, b->ended_ms, b->final_id), out);
        return;
    }
    *out = (struct op_job){.id = machine_message_id(r->m, b->opened_ms, b->number),
                           .state = status_of_bundle(r->m, b),
                           .reason = slice_text("bundle"),
                           .ended_at = b->ended_ms};
}

/* ---- by key ---- */

/* Find the oldest message with this key that has not ended. Otherwise *ended becomes the newest one
 * that is parked or waits for the sweep of a purge, or 0. */
static bool find_unfinished(struct reading *r, struct slice key, uint64_t *id,
                            uint64_t *ended)
{
    struct place place;
    struct slot slot;

    *id = 0;
    *ended = 0;
    for (uint32_t n = 0;
         !STEP_REACHED(STATUS_KEYED, n) && keys_next(r->m, r->q->number, key, id);
         n++) {
        if (place_find(r->m, r->q, *id, &slot, &place) &&
            place.state != MESSAGE_PARKED) {
            return true;
        }
        *ended = *id;
    }
    return false;
}

/* A job that was continued may be recorded after its successor, which has a greater id. */
static bool find_last_recorded(struct reading *r, struct slice key,
                               struct history_job *job)
{
    uint64_t number = r->q->history.next;
    struct history_job earlier;

    *job = (struct history_job){.kind = ENDING_CONTINUED};
    for (uint32_t n = 0;
         job->kind == ENDING_CONTINUED && !STEP_REACHED(STATUS_KEYED, n) &&
         history_previous_with_key(r->m, r->q, key, &number) &&
         history_get(r->m, r->q, number, &earlier);
         n++) {
        if (earlier.id > job->id) {
            *job = earlier;
        }
    }
    return job->id != 0;
}

static void show_message_by_key(struct reading *r, struct slice key, struct op_job *out)
{
    struct history_job recorded;
    uint64_t ended;
    uint64_t id;

    if (find_unfinished(r, key, &id, &ended)) {
        show_message_by_id(r, (struct message_id){.low = id}, out);
        return;
    }
    if (ended != 0) {
        show_message_by_id(r, (struct message_id){.low = ended}, out);
    }
    /* A job that has no time of its end was purged just now, or parked without a history. */
    if (find_last_recorded(r, key, &recorded) &&
        (ended == 0 || (out->ended_at != 0 && recorded.ended_ms > out->ended_at))) {
        show_ended(r, &recorded, out);
    } else if (ended == 0 && failed_find_key(r->m, r->q, key, &id) != NULL) {
        show_message_by_id(r, (struct message_id){.low = id}, out);
    }
}

/* The outcome of a part must not pass for that of the whole. Once its message is gone, only its
 * time and the bundle's counts can show that a job was no part. */
static bool may_be_part(struct reading *r, const struct bundle *b,
                        const struct op_job *job)
{
    const uint64_t id = job->id.low;
    struct message message;
    struct bundle own;

    if (id <= b->number ||
        (b->final_id != 0 ? id >= b->final_id : job->sent_at > b->ended_ms)) {
        return false;
    }
    if (job->state == JOB_DONE) {
        return true;
    }
    if (message_peek(r->m->store, id, &message)) {
        return part_bundle(r->m, id, &own) && own.number == b->number;
    }
    return b->dead + b->removed > 0;
}

/* A bundle that has not ended stands for its final job. Afterwards it must not hide later jobs that
 * have its name as a key, so it counts only as one more job that has ended. */
static void show_by_key(struct reading *r, struct slice key, struct op_job *out)
{
    struct bundle b;
    const bool is_bundle = bundle_find(r->m, r->q, key, &b);

    if (!is_bundle || bundle_has_ended(&b)) {
        show_message_by_key(r, key, out);
    }
    if (is_bundle && (out->state == JOB_UNKNOWN || may_be_part(r, &b, out) ||
                      (out->ended_at != 0 && out->ended_at < b.ended_ms))) {
        show_final_job(r, &b, out);
    }
}

/* ---- by id ---- */

/* A job that was continued stands for the later message with its first key, if that is known. */
static void follow_continuation(struct reading *r, struct op_job *out)
{
    struct slice keys[LIMIT_KEYS];
    struct op_job successor = {0};

    if (slice_equal(out->reason, slice_text(outcome_words(ENDING_CONTINUED)->reason)) &&
        keys_distinct(out->keys, keys) > 0) {
        show_message_by_key(r, keys[0], &successor);
    }
    if (successor.id.low > out->id.low) {
        *out = successor;
    }
}

static void show_by_id(struct reading *r, struct message_id id, struct op_job *out)
{
    struct bundle b;

    if (bundle_find_by_id(r->m, r->q, id, &b)) {
        show_final_job(r, &b, out);
    } else {
        show_message_by_id(r, id, out);
        follow_continuation(r, out);
    }
}

/* ---- the operations ---- */

static bool begin(struct reading *r, struct machine *m, struct slice queue,
                  struct arena *arena, struct op_reply *reply)
{
    *r = (struct reading){.m = m, .q = queue_find(&m->queues, queue), .arena = arena};
    if (r->q == NULL) {
        (void)refuse_queue(arena, &reply->error, queue);
    }
    return r->q != NULL;
}

static void end(const struct reading *r, struct op_reply *reply)
{
    reply->error.status =
        r->out_of_memory ? HF_E_MEMORY_LOW : store_status(r->m->store);
}

void status_read(struct machine *m, const struct op_job_status *op, struct arena *arena,
                 struct op_reply *reply)
{
    struct reading r;
    struct op_job *job;

    if (!begin(&r, m, op->queue, arena, reply)) {
        return;
    }
    job = reserve(&r, sizeof *job);
    if (job != NULL && op->has_id) {
        show_by_id(&r, op->id, job);
    } else if (job != NULL) {
        show_by_key(&r, op->key, job);
    }
    reply->job.job = job;
    end(&r, reply);
}

void status_read_for_wait(struct machine *m, const struct op_job_wait *op,
                          struct arena *arena, struct op_reply *reply)
{
    const struct op_job_status status = {
        .queue = op->queue, .has_id = op->has_id, .id = op->id, .key = op->key};

    status_read(m, &status, arena, reply);
}

/* The list continues with the jobs before this number. */
static uint64_t list_start(struct reading *r, const struct op_job_list *op)
{
    uint64_t number = r->q->history.next;

    if (op->cursor.data != NULL) {
        const uint64_t given = bytes_get_u64(op->cursor.data);

        number = given < number ? given : number;
    } else if (op->before.set) {
        number = history_number_at(r->m, r->q, op->before.value);
    }
    return number;
}

static bool list_previous(struct reading *r, struct slice key, uint64_t *number)
{
    if (key.data != NULL) {
        return history_previous_with_key(r->m, r->q, key, number);
    }
    if (*number <= r->q->history.first) {
        return false;
    }
    --*number;
    return true;
}

static void list_page(struct reading *r, const struct op_job_list *op,
                      struct op_job_list_reply *page)
{
    uint64_t number = list_start(r, op);
    uint64_t last = number;
    struct history_job job;
    size_t bytes = 0;

    for (uint32_t n = 0;
         list_previous(r, op->key, &number) && history_get(r->m, r->q, number, &job);
         n++) {
        const bool is_wanted =
            op->state == JOB_UNKNOWN || outcome_words(job.kind)->state == op->state;

        bytes += is_wanted ? history_job_bytes(&job) : 0;
        if (page->count == op->limit || bytes > PAGE_BYTES ||
            STEP_REACHED(HISTORY_LISTED, n)) {
            uint8_t cursor[CURSOR_BYTES];

            bytes_put_u64(cursor, last);
            page->cursor = keep(r, slice_of(cursor, sizeof cursor));
            return;
        }
        if (is_wanted) {
            show_ended(r, &job, &page->jobs[page->count++]);
        }
        last = number;
    }
}

void status_list(struct machine *m, const struct op_job_list *op, struct arena *arena,
                 struct op_reply *reply)
{
    struct reading r;

    if (!begin(&r, m, op->queue, arena, reply)) {
        return;
    }
    if (op->cursor.data != NULL && op->cursor.len != CURSOR_BYTES) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not valid for this request");
        return;
    }
    reply->job_list.jobs = reserve(&r, op->limit * sizeof *reply->job_list.jobs);
    if (reply->job_list.jobs != NULL) {
        list_page(&r, op, &reply->job_list);
    }
    end(&r, reply);
}
