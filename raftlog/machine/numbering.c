/* numbering.c: see numbering.h. */
#include "raftlog/machine/numbering.h"

#include "proto/check.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/schedule/recur.h"
#include "raftlog/rules/refuse.h"

#define TRIES 16U
/* Deleted queues get tombstones only once this many queues were created. Numbers are reused a
 * billion queues later, and no tombstone lasts that long. */
#define TOMBSTONES_FROM (1U << 30)

/* The id of a queue number's tombstone. The top bit keeps it apart from the ids of messages. */
static uint64_t tombstone_of(uint32_t number)
{
    return (1ULL << 63) | number;
}

static bool is_free(struct machine *m, uint32_t number)
{
    uint32_t ignored;

    if (queue_find_number(&m->queues, number) != NULL ||
        gone_find(m, tombstone_of(number), &ignored) != GONE_UNKNOWN) {
        return false;
    }
    /* The rules of a queue that was deleted below level 7 stay until they are due. They would
     * send their messages to the new queue. */
    return m->level < 8 || !recur_any(m, number);
}

/* The number of the queue that is created as the `count`th; 0 if no try finds a free one. `taken`
 * is about to be used. The time makes a repeated request try other numbers. */
static uint32_t number_for(struct machine *m, uint32_t count, uint32_t taken)
{
    uint64_t hash = machine_mix((uint64_t)m->now_ms, (uint64_t)count << 32);

    if (count < COUNTER_UPPER_HALF || m->level < 7 ||
        PLANTED(queue_numbers_unbounded)) {
        return count;
    }
    for (uint32_t i = 0; i < TRIES; i++) {
        uint32_t number;

        hash = machine_mix(hash, i + 1);
        number = 1 + (uint32_t)(hash % STEP(REUSED_NUMBERS));
        if (number != taken && is_free(m, number)) {
            return number;
        }
    }
    return 0;
}

int numbering_check(struct machine *m, struct op_error *error)
{
    uint32_t count = m->next_queue;
    uint32_t first;

    if (m->level < 7) {
        return HF_OK;
    }
    first = number_for(m, count, 0);
    counter_renew(m, &count);
    if (STEP_HIT(REUSED_NUMBERS, first == 0 || number_for(m, count, first) == 0)) {
        return refuse(&m->arena, error, HF_E_RATE_LIMITED, "queue",
                      "no free number was found for a new queue: try again");
    }
    return HF_OK;
}

uint32_t numbering_take(struct machine *m)
{
    const uint32_t number = number_for(m, m->next_queue, 0);

    CHECK(number != 0 || m->level < 7);
    counter_renew(m, &m->next_queue);
    return number;
}

void numbering_release(struct machine *m, struct queue *q)
{
    if (m->level >= 7 && m->next_queue >= TOMBSTONES_FROM) {
        gone_put(m, tombstone_of(q->number), GONE_QUEUE_DELETED);
    }
    budget_remove_queue(m, q);
    queue_remove(&m->queues, m->store, q);
}

struct queue *numbering_find(const struct machine *m, uint32_t number, int64_t at_ms)
{
    struct queue *q = queue_find_number(&m->queues, number);

    if (q == NULL || queue_is_holding(q) || q->config.created_ms > at_ms) {
        return NULL;
    }
    return q;
}

uint32_t numbering_first_queue(const struct machine *m, const struct message *message)
{
    const struct queue *q = queue_find_number(&m->queues, message->queue);
    /* A copy keeps the time of its publish, which can be before its queue was created. So the
     * times are compared only in a cluster that has begun to reuse numbers. */
    const bool reuses_numbers = m->level >= 8 && m->next_queue >= COUNTER_UPPER_HALF;

    if (reuses_numbers && q != NULL && q->config.created_ms > message->sent_ms) {
        return 0;
    }
    return message->queue;
}
