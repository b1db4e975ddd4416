/* counters.c: moves the counters of the state close to where 31 or 32 bits end.
 *
 * Commands would need days or months to get there, so a jump changes the state directly. It is not
 * in the log: the leader, its replay and the follower each do it before the same entry. Older
 * levels keep their faults, so counters jump only at the highest level.
 *
 * The other narrow counters cannot get there. The numbers of sessions, rules, tokens, grants and
 * subscriptions, and the copies of a body, have limits. The holds of a breaker stop at their
 * maximum, and of its probes only the last bit matters. The bucket of remembered receives grows by
 * one in five minutes or 16 MiB, which takes 64 PiB of writes. */
#include "tests/machine/steps/run.h"

#include "raftlog/level.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/place.h"

#include <stdio.h>

enum counter {
    COUNTER_QUEUE_NUMBER,
    COUNTER_IDS, /* They have 64 bits, and must not be cut to 32 anywhere. */
    COUNTER_OF_QUEUE,
    COUNTER_OF_MESSAGE,
    COUNTERS
};

void counters_plan(struct run *run)
{
    struct episode *e = &run->episode;
    const struct model_message *message;

    if (run->jump_count == JUMPS_MAX || e->model.level < LEVEL_HIGHEST ||
        e->model.count == 0) {
        return;
    }
    message = &e->model.messages[below(e, e->model.count)];
    run->jumps[run->jump_count++] =
        (struct jump){.index = e->rig.index + 1,
                      .seed = draw(e),
                      .queue = slice_text(e->model.queues[message->queue].name),
                      .message = message->id};
    if (run->jumps[run->jump_count - 1].seed % COUNTERS == COUNTER_QUEUE_NUMBER) {
        /* Creating the skipped queues would have taken much longer. */
        e->rig.now_ms += 2LL * LIMIT_ACK_MEMORY_MS;
    }
    if (e->verbose) {
        printf("      counter %u jumps\n",
               (unsigned)(run->jumps[run->jump_count - 1].seed % COUNTERS));
    }
}

static void raise_to(uint64_t *counter, uint64_t value)
{
    if (*counter < value) {
        *counter = value;
    }
}

static void jump_queue(struct machine *m, struct queue *q, uint32_t value)
{
    q->config_version = value;
    /* The buckets of groups have the generation in their keys. */
    if (q->rate.group_due_ms == 0) {
        q->rate.group_generation = value;
    }
    queue_changed(&m->queues, q);
}

/* A leased message is left alone, because its receipt and its session know its epoch. */
static void jump_message(struct machine *m, struct queue *q, const struct jump *jump,
                         uint32_t value)
{
    struct place place;
    struct slot slot;

    if (!place_find(m, q, jump->message, &slot, &place) ||
        place.state == MESSAGE_LEASED) {
        return;
    }
    place_drop(m, q, place.state);
    if ((jump->seed >> 16) % 3 == 0) {
        slot.version = value;
    } else if (slot.deliveries > 0) {
        slot.epoch = slot.deliveries = value;
        slot.failures = (jump->seed >> 24) % 2 == 0 ? value : slot.failures;
    }
    place_put(m, q, jump->message, &slot, place);
}

static void do_jump(struct machine *m, const struct jump *jump)
{
    const uint32_t distance = (uint32_t)(jump->seed >> 8) % 3;
    struct queue *q = queue_find(&m->queues, jump->queue);

    switch ((enum counter)(jump->seed % COUNTERS)) {
    case COUNTER_QUEUE_NUMBER:
        if (m->next_queue < INT32_MAX - distance) {
            m->next_queue = INT32_MAX - distance;
        } else if ((jump->seed >> 16) % 8 == 0 &&
                   m->next_queue < COUNTER_LAST - distance &&
                   m->next_queue >= COUNTER_UPPER_HALF) {
            m->next_queue = COUNTER_LAST - distance;
        }
        break;
    case COUNTER_IDS:
        raise_to(&m->next_id, UINT32_MAX - distance);
        raise_to(&m->next_session, UINT32_MAX - distance);
        raise_to(&m->next_group, UINT32_MAX - distance);
        raise_to(&m->next_recur, UINT32_MAX - distance);
        break;
    case COUNTER_OF_QUEUE:
        if (q != NULL) {
            jump_queue(m, q, COUNTER_LAST - distance);
        }
        break;
    default:
        if (q != NULL && !queue_is_frozen(q)) {
            jump_message(m, q, jump, COUNTER_LAST - distance);
        }
    }
}

void counters_jump(const struct run *run, struct rig *rig)
{
    for (uint32_t i = 0; i < run->jump_count; i++) {
        if (run->jumps[i].index == rig->index + 1) {
            do_jump(rig->machine, &run->jumps[i]);
        }
    }
}
