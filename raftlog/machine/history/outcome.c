/* outcome.c: see outcome.h. */
#include "raftlog/machine/history/outcome.h"

#include "raftlog/machine/acked.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/numbering.h"

static const struct outcome_words words[ENDING_KINDS] = {
    [ENDING_UNKNOWN] = {NULL, "is unknown", JOB_UNKNOWN, EXPLAIN_UNKNOWN,
                        JOB_ATTEMPT_INTERRUPTED},
    [ENDING_DONE] = {NULL, "was delivered and acked", JOB_DONE, EXPLAIN_ACKED,
                     JOB_ATTEMPT_DONE},
    [ENDING_CANCELLED] = {NULL, "was cancelled", JOB_CANCELLED, EXPLAIN_CANCELLED,
                          JOB_ATTEMPT_INTERRUPTED},
    [ENDING_EXPIRED] =
        {NULL, "expired because of its ttl or the queue's retention, and was deleted",
         JOB_EXPIRED, EXPLAIN_EXPIRED, JOB_ATTEMPT_INTERRUPTED},
    [ENDING_PURGED] = {"purged", "was purged", JOB_REMOVED, EXPLAIN_PURGED,
                       JOB_ATTEMPT_INTERRUPTED},
    [ENDING_DISPLACED] = {"displaced", "was displaced from its full queue", JOB_REMOVED,
                          EXPLAIN_PURGED, JOB_ATTEMPT_INTERRUPTED},
    [ENDING_DELETED] = {"deleted", "was deleted as a dead letter", JOB_REMOVED,
                        EXPLAIN_CANCELLED, JOB_ATTEMPT_INTERRUPTED},
    [ENDING_MOVED] = {"moved", "was moved", JOB_REMOVED, EXPLAIN_MOVED,
                      JOB_ATTEMPT_INTERRUPTED},
    [ENDING_DEAD] = {NULL, "was dead-lettered", JOB_DEAD, EXPLAIN_DEAD_LETTERED,
                     JOB_ATTEMPT_INTERRUPTED},
    [ENDING_FAILED] = {"failed", "failed, and was discarded by its worker", JOB_DEAD,
                       EXPLAIN_FAILED, JOB_ATTEMPT_FAILED},
    [ENDING_SKIPPED] = {"skipped", "was cancelled by its worker", JOB_CANCELLED,
                        EXPLAIN_CANCELLED, JOB_ATTEMPT_INTERRUPTED},
    [ENDING_CONTINUED] =
        {"continued",
         "was sent again by its worker, as a new message with the same key",
         JOB_REMOVED, EXPLAIN_CONTINUED, JOB_ATTEMPT_RELEASED},
    [ENDING_UNREPORTED] =
        {"unreported",
         "has an unknown outcome, because its worker acked it without reporting one",
         JOB_UNKNOWN, EXPLAIN_UNREPORTED, JOB_ATTEMPT_RELEASED},
};

const struct outcome_words *outcome_words(enum ending_kind kind)
{
    return &words[kind];
}

bool outcome_id_matches(const struct machine *m, struct message_id id, int64_t sent_ms)
{
    return id.high == 0 || id.high == machine_message_id(m, sent_ms, id.low).high;
}

/* A message that still stands in the queue, but is neither live nor kept after its ack. */
static bool awaits_sweep(struct machine *m, const struct queue *q, uint64_t id)
{
    return (q->flags & QUEUE_SWEEPING) != 0 && place_queue(m, id) == q &&
           !acked_has_record(m, q, id);
}

/* The message is stored in another queue, and may remember how it came there. */
static void read_move(struct machine *m, const struct queue *q, struct queue *holder,
                      const struct message *message, struct outcome *out)
{
    struct history_job *job = &out->job;
    struct dead_letter letter;

    if ((job->kind == ENDING_UNKNOWN || job->kind == ENDING_DEAD) &&
        dead_letter_from(m, job->id, q, &letter)) {
        job->kind = ENDING_DEAD;
        job->dead_reason = (uint8_t)letter.reason;
        job->ended_ms = letter.at_ms;
        job->consumer = letter.consumer;
        job->deliveries = letter.deliveries;
        job->failures = letter.failures;
        job->error = letter.error;
    } else if (job->kind == ENDING_UNKNOWN &&
               numbering_first_queue(m, message) == q->number) {
        job->kind = ENDING_MOVED;
    }
    job->moved_to = slice_of(holder->name, holder->name_len);
}

/* A tombstone has no time of the send, so it can reject only an id that no message could have. */
static bool is_possible_id(const struct machine *m, struct message_id id)
{
    const int64_t sent_ms = (int64_t)(id.high >> 16);

    return sent_ms <= m->now_ms && outcome_id_matches(m, id, sent_ms);
}

bool outcome_find(struct machine *m, struct queue *q, struct message_id id,
                  struct outcome *out)
{
    /* This comes first, because it may write a cached row, which ends what is borrowed. */
    int64_t minute_ms;
    const struct ending recalled = ending_recall(m, q, id.low, &minute_ms);
    struct message message;
    const bool is_stored = message_peek(m->store, id.low, &message);
    struct queue *holder = is_stored ? place_queue(m, id.low) : NULL;
    struct history_job recorded;
    struct place place;
    struct slot slot;

    *out = (struct outcome){.job = {.kind = recalled.kind,
                                    .dead_reason = recalled.dead_reason,
                                    .id = id.low,
                                    .sent_ms = is_stored ? message.sent_ms : 0},
                            .minute_ms = minute_ms};
    if (!is_possible_id(m, id) || (is_stored && message.is_original)) {
        return false;
    }
    if (holder != NULL && holder != q && place_find(m, holder, id.low, &slot, &place)) {
        out->holder = holder;
    }
    if (is_stored && awaits_sweep(m, q, id.low)) {
        out->job.kind = ENDING_PURGED;
        out->minute_ms = 0;
    } else if (history_find(m, q, id.low, &recorded) &&
               (recalled.kind == ENDING_UNKNOWN || recalled.kind == recorded.kind)) {
        /* If they differ, the job has ended again since the history was turned off. */
        out->job = recorded;
        out->is_in_history = true;
    } else if (is_stored && acked_has_succeeded(m, q, id.low, &out->job.ended_ms)) {
        out->job.kind = ENDING_DONE;
    } else if (holder != NULL && holder != q) {
        read_move(m, q, holder, &message, out);
    }
    return out->job.kind != ENDING_UNKNOWN &&
           (out->job.sent_ms == 0 || outcome_id_matches(m, id, out->job.sent_ms));
}
