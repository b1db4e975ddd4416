/* ending.c: see ending.h. */
#include "raftlog/machine/history/ending.h"

#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/history/levels.h"
#include "raftlog/machine/place.h"

/* A tombstone has the kind in its low bits, and the reason of a dead letter above. */
#define KIND_BITS 4U

_Static_assert(ENDING_KINDS <= 1U << KIND_BITS && ENDING_DONE == GONE_HOW_ACKED,
               "an ending fits a tombstone");

void machine_observe_endings(struct machine *m, machine_ending_fn on_ending, void *ctx)
{
    m->on_ending = on_ending;
    m->on_ending_ctx = ctx;
}

bool machine_was_cancelled(struct machine *m, uint64_t id)
{
    uint32_t word;

    return gone_find(m, id, &word) == GONE_CANCELLED;
}

void ending_announce(struct machine *m, const struct queue *q, uint64_t id)
{
    if (m->on_ending != NULL) {
        m->on_ending(m->on_ending_ctx, q->number, (struct message_id){.low = id},
                     (struct slice){0});
    }
}

/* Every node reads the message, so that the cost of the command does not depend on who leads. */
static void announce_interruption(struct machine *m, const struct queue *q, uint64_t id,
                                  const struct slot *slot)
{
    struct message message;

    if (message_peek(m->store, id, &message) && m->on_ending != NULL) {
        m->on_ending(m->on_ending_ctx, q->number,
                     machine_message_id(m, message.sent_ms, id),
                     slice_of(slot->consumer, slot->consumer_len));
    }
}

enum part_state ending_note(struct machine *m, struct queue *q, uint64_t id,
                            const struct slot *slot, const struct ending *ending)
{
    history_record(m, q, id, slot, ending);
    if (m->level >= LEVEL_ENDINGS_BY_QUEUE && (q->flags & QUEUE_DELETED) == 0) {
        gone_put_ending(
            m, id, q->number,
            (uint8_t)(ending->kind | (unsigned)ending->dead_reason << KIND_BITS),
            ending->kind == ENDING_DONE && slot->epoch == 1 && slot->arrival == 0);
    }
    if (ending->kind == ENDING_CANCELLED && ending->was_running) {
        announce_interruption(m, q, id, slot);
    } else {
        ending_announce(m, q, id);
    }
    return slot->part != PART_NONE ? part_leaves(m, id, slot, ending->kind) : PART_NONE;
}

void ending_note_ack(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
                     const struct op_settle_entry *ack)
{
    static const enum ending_kind kinds[] = {[0] = ENDING_DONE,
                                             [ACK_MEANS_FAILED] = ENDING_FAILED,
                                             [ACK_MEANS_SKIPPED] = ENDING_SKIPPED,
                                             [ACK_MEANS_CONTINUED] = ENDING_CONTINUED,
                                             [ACK_MEANS_UNREPORTED] =
                                                 ENDING_UNREPORTED};
    const struct ending ending = {
        .kind = kinds[ack->means], .was_running = true, .result = ack->result};

    slot->flags &= (uint16_t)~SLOT_NO_SUCCESS;
    slot->flags |= ending.kind != ENDING_DONE ? SLOT_NO_SUCCESS : 0;
    if (ending.kind != ENDING_DONE && ack->last_error.data != NULL) {
        slot_set_error(slot, ack->last_error);
        budget_shorten_error(m, q, slot);
    }
    slot->part = (uint8_t)ending_note(m, q, id, slot, &ending);
}

/* These tombstones do not name a queue, so the queue's totals rule out what they can. */
static enum ending_kind recall_in_any_queue(struct machine *m, const struct queue *q,
                                            uint64_t id, int64_t *minute_ms)
{
    uint32_t word;

    switch (gone_find_when(m, id, &word, minute_ms)) {
    case GONE_ACKED:
        return q->acked_total > 0 ? ENDING_DONE : ENDING_UNKNOWN;
    case GONE_EXPIRED:
        return q->expired > 0 ? ENDING_EXPIRED : ENDING_UNKNOWN;
    case GONE_CANCELLED:
        return ENDING_CANCELLED;
    case GONE_PURGED:
        return ENDING_PURGED;
    default:
        return ENDING_UNKNOWN;
    }
}

struct ending ending_recall(struct machine *m, const struct queue *q, uint64_t id,
                            int64_t *minute_ms)
{
    struct ending ending = {.kind = ENDING_UNKNOWN};

    *minute_ms = 0;
    if (m->level >= LEVEL_ENDINGS_BY_QUEUE) {
        const unsigned how = gone_find_ending(m, id, q->number, minute_ms);
        const unsigned kind = how % (1U << KIND_BITS);

        ending.kind = kind < ENDING_KINDS ? (enum ending_kind)kind : ENDING_UNKNOWN;
        ending.dead_reason = (uint8_t)(how >> KIND_BITS);
    } else if (history_keep_ms(m, q) == 0 && history_count(q) == 0 &&
               place_queue(m, id) == NULL) {
        ending.kind = recall_in_any_queue(m, q, id, minute_ms);
    }
    return ending;
}

static enum gone_reason tombstone_of(enum ending_kind kind)
{
    switch (kind) {
    case ENDING_CANCELLED:
    case ENDING_DELETED:
        return GONE_CANCELLED;
    case ENDING_EXPIRED:
        return GONE_EXPIRED;
    default:
        return GONE_PURGED;
    }
}

uint32_t ending_remove(struct machine *m, struct queue *q, uint64_t id,
                       const struct slot *slot, const struct ending *ending)
{
    (void)ending_note(m, q, id, slot, ending);
    gone_put(m, id, tombstone_of(ending->kind));
    return place_forget(m, q, id, slot);
}
