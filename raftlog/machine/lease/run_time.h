/* run_time.h: how long the jobs of a queue take.
 *
 * A run is the time from a delivery to its ack or failure, by the cluster's clock. So it includes
 * the network, and any time that the message waited in a worker's buffer. A release is no run, and
 * neither is an expired lease, whose end nobody saw.
 *
 * Every node counts the runs that it applies, in memory only. The counts start at 0 when the state
 * is loaded, so nodes differ in them, and no command may decide by them. */
#ifndef HF_RAFTLOG_RUN_TIME_H
#define HF_RAFTLOG_RUN_TIME_H

#include "raftlog/machine/state.h"
#include "raftlog/machine/standing.h"

/* Count the run that a settle ends. `state` is where the settle found the message. Returns its
 * length in ms, or -1 if it was no run. */
static inline int64_t run_time_add(const struct machine *m, struct queue *q,
                                   const struct slot *slot, enum message_state state)
{
    if (state == MESSAGE_LEASED || standing_has_lapsed(slot)) {
        const int64_t ms = m->now_ms > slot->since_ms ? m->now_ms - slot->since_ms : 0;

        q->run_ms += (uint64_t)ms;
        q->run_buckets[run_bucket_of(ms)]++;
        return ms;
    }
    return -1;
}

#endif
