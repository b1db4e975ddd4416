/* admit.c: see admit.h. */
#include "raftlog/machine/admission/admit.h"

#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/displace.h"
#include "raftlog/machine/admission/reserve.h"
#include "raftlog/machine/pause.h"
#include "raftlog/rules/refuse.h"

/* The ways into a full queue, which are tried in this order. */
#define OVERFILLS 1U /* If the request may use the reserve for workers. */
#define DISPLACES 2U /* If the queue's `on_full` says so. */
#define EXCEEDS   4U

/* A source ignores the obstacles that its row does not list. The first one that applies is
 * reported, and may be stored, so even a change of their order needs a level.
 *
 * The size of a new message is checked with its fields, before its dedup id. Most sources never
 * reach a frozen queue (frozen.h). */
static const struct rule {
    uint8_t when_full;
    uint8_t obstacles[6]; /* The list ends with ADMIT_YES, which is 0. */
} rules[] = {
    [SOURCE_SEND] = {OVERFILLS | DISPLACES,
                     {ADMIT_PAUSED, ADMIT_OVER_BUDGET, ADMIT_FULL}},
    [SOURCE_PREVIEW] = {OVERFILLS, {ADMIT_PAUSED, ADMIT_OVER_BUDGET, ADMIT_FULL}},
    [SOURCE_REPLACEMENT] = {OVERFILLS, {ADMIT_PAUSED, ADMIT_OVER_BUDGET, ADMIT_FULL}},
    [SOURCE_HELD_COPY] = {DISPLACES | EXCEEDS, {ADMIT_FULL}},
    [SOURCE_UNDO] = {0, {ADMIT_FULL}},
    [SOURCE_DEAD_LETTER] = {0, {ADMIT_FULL, ADMIT_OVER_BUDGET}},
    [SOURCE_RETRY] = {0,
                      {ADMIT_PAUSED, ADMIT_TOO_LARGE, ADMIT_FULL, ADMIT_OVER_BUDGET}},
    [SOURCE_REDRIVE] = {0,
                        {ADMIT_TOO_LARGE, ADMIT_FROZEN, ADMIT_PAUSED, ADMIT_FULL,
                         ADMIT_OVER_BUDGET}},
    /* Scripts may pause a queue, replay its messages, and then resume it. */
    [SOURCE_REPLAY] = {0, {ADMIT_FULL}},
    [SOURCE_LATE_EXTEND] = {0, {ADMIT_FULL}},
};

static bool is_full(const struct queue *q, const struct arrival *a)
{
    if (a->source == SOURCE_REPLACEMENT) {
        return a->bytes > a->replaced_bytes &&
               queue_excess(q, 0, a->bytes - a->replaced_bytes).bytes > 0;
    }
    return !queue_has_room(q, a->messages, a->bytes);
}

/* A stored message does not tell which of its attributes its sender has counted. So it fits if
 * it would fit with the least that a sender can count. */
static bool is_too_large(struct machine *m, const struct queue *q,
                         const struct arrival *a)
{
    const uint64_t limit = queue_size_limit(q);
    struct message message;

    if (a->bytes <= limit) {
        return false;
    }
    return m->level < LEVEL_UNCOUNTED_MOVES || a->bytes > limit + UNCOUNTED_BYTES_MAX ||
           !message_peek(m->store, a->id, &message) || message.body_bytes > limit;
}

static enum admission enter_full(struct machine *m, struct queue *q,
                                 const struct arrival *a)
{
    const unsigned ways = rules[a->source].when_full;

    if ((ways & OVERFILLS) != 0 && reserve_overfills(m, q, a->bytes)) {
        return ADMIT_YES;
    }
    if ((ways & DISPLACES) != 0 && displace_is_possible(m, q, a->bytes)) {
        return ADMIT_DISPLACING;
    }
    return (ways & EXCEEDS) != 0 ? ADMIT_YES : ADMIT_FULL;
}

static bool applies(struct machine *m, const struct queue *q, const struct arrival *a,
                    enum admission obstacle)
{
    switch (obstacle) {
    case ADMIT_FROZEN:
        return queue_is_frozen(q);
    case ADMIT_PAUSED:
        return q->paused != PAUSE_NONE && pause_holds(m, q, PAUSE_SEND);
    case ADMIT_TOO_LARGE:
        return is_too_large(m, q, a);
    case ADMIT_FULL:
        return is_full(q, a);
    default:
        return q->has_budget && !budget_admits(m, a->from, q, a->charge);
    }
}

enum admission admit(struct machine *m, struct queue *q, const struct arrival *a)
{
    for (const uint8_t *at = rules[a->source].obstacles; *at != ADMIT_YES; at++) {
        if (applies(m, q, a, *at)) {
            /* A row with a way into a full queue lists that obstacle last. */
            return *at == ADMIT_FULL ? enter_full(m, q, a) : *at;
        }
    }
    return ADMIT_YES;
}

enum admission admit_stored(struct machine *m, struct queue *q, enum source source,
                            const struct queue *from, uint64_t id,
                            const struct slot *slot)
{
    const struct arrival a = {.source = source,
                              .id = id,
                              .messages = 1,
                              .bytes = slot->bytes,
                              .charge = charge_of_message(slot),
                              .from = from};

    return admit(m, q, &a);
}

static int refuse_full(struct machine *m, const struct queue *q, struct op_error *error)
{
    const struct queue_amount use = queue_limit_use(q);

    if (queue_is_holding(q)) {
        return refuse(&m->arena, error, HF_E_QUEUE_FULL, "topic",
                      "the topic holds %llu %s: wait, or raise its max_held",
                      (unsigned long long)use.messages,
                      (q->flags & QUEUE_TIMERS) != 0 ? "timers" : "undecided messages");
    }
    return refuse(&m->arena, error, HF_E_QUEUE_FULL, "queue",
                  "the queue holds %llu messages and %llu bytes: consume messages, "
                  "or raise max_messages and max_bytes",
                  (unsigned long long)use.messages, (unsigned long long)use.bytes);
}

int admit_status(struct machine *m, struct queue *q, const struct arrival *a,
                 enum admission answer, struct op_error *error)
{
    switch (answer) {
    case ADMIT_FROZEN:
        return frozen_refuse_queue(m, q, &m->arena, error);
    case ADMIT_PAUSED:
        return pause_check_send(m, q, error);
    case ADMIT_TOO_LARGE:
        return refuse_bounds(&m->arena, error, HF_E_TOO_LARGE, "message", 0,
                             queue_largest(q));
    case ADMIT_FULL:
        return refuse_full(m, q, error);
    case ADMIT_OVER_BUDGET:
        return budget_check_message(m, q, a->charge, error);
    default:
        return HF_OK;
    }
}
