/* node_history.h: the figures of this node's process over the last hour and the last day, in
 * memory of a fixed size. Pure data. */
#ifndef HF_BROKER_DAEMON_INSPECT_NODE_HISTORY_H
#define HF_BROKER_DAEMON_INSPECT_NODE_HISTORY_H

#include "broker/daemon/inspect/queue_history.h"

/* Zero-initialise. */
struct node_history {
    struct node_ring {
        struct op_node_sample samples[HISTORY_ROUNDS];
        uint64_t noted;
    } hour, day;
};

/* Call this every HISTORY_STEP_MS. The day's ring keeps one sample in HISTORY_DAY_STEPS. */
void node_history_note(struct node_history *h, const struct op_node_sample *sample);
/* Copy the samples of a range to `out`, oldest first, and return their number. */
uint32_t node_history_read(const struct node_history *h, enum history_range range,
                           struct op_node_sample out[HISTORY_ROUNDS]);

#endif
