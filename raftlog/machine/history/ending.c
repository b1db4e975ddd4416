/* ending.c: see ending.h. */
#include "raftlog/machine/history/ending.h"

#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/place.h"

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
    if (ending->kind == ENDING_CANCELLED && ending->was_running) {
        announce_interruption(m, q, id, slot);
    } else {
        ending_announce(m, q, id);
    }
    return slot->part != PART_NONE ? part_leaves(m, id, slot, ending->kind) : PART_NONE;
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
