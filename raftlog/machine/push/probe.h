/* probe.h: which message tests a failing endpoint (level 5).
 *
 * The messages may be at fault instead of the endpoint, and bad ones come in clusters. So the
 * probes are spread over the line, and go to the messages with the fewest deliveries:
 *
 * - The candidates are the next PROBE_SCAN messages after the previous probe, in a ring. The
 *   search among them begins three eighths of the way in, so that successive probes divide the
 *   line about evenly.
 * - The last message of the line is usually the newest. If it was never delivered, it is taken
 *   for every second probe, and whenever all candidates were delivered before. */
#ifndef HF_RAFTLOG_PUSH_PROBE_H
#define HF_RAFTLOG_PUSH_PROBE_H

#include "raftlog/machine/push/target.h"
#include "raftlog/machine/cost/steps.h"

struct probe {
    struct spot spot;
    uint32_t deliveries;
    /* Entries of the line that probe_choose read, even if it chose none. */
    uint32_t scanned;
};

/* False: there is no candidate, apart from purged and expired messages. */
bool probe_choose(struct machine *m, const struct queue *q, const struct target *t,
                  struct probe *out);

#endif
