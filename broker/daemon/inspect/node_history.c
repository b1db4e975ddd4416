/* node_history.c: see node_history.h. */
#include "broker/daemon/inspect/node_history.h"

void node_history_note(struct node_history *h, const struct op_node_sample *sample)
{
    if (h->hour.noted % HISTORY_DAY_STEPS == 0) {
        h->day.samples[h->day.noted++ % HISTORY_ROUNDS] = *sample;
    }
    h->hour.samples[h->hour.noted++ % HISTORY_ROUNDS] = *sample;
}

uint32_t node_history_read(const struct node_history *h, enum history_range range,
                           struct op_node_sample out[HISTORY_ROUNDS])
{
    const struct node_ring *ring = range == HISTORY_DAY ? &h->day : &h->hour;
    uint32_t count =
        ring->noted < HISTORY_ROUNDS ? (uint32_t)ring->noted : HISTORY_ROUNDS;

    for (uint32_t i = 0; i < count; i++) {
        out[i] = ring->samples[(ring->noted - count + i) % HISTORY_ROUNDS];
    }
    return count;
}
