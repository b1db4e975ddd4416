/* reserve.c: see reserve.h. */
#include "raftlog/machine/admission/reserve.h"

#include "raftlog/machine/state.h"

#include <sys/param.h>

static bool has_overfill(const struct op_request *request)
{
    return (request->op == OP_SEND && request->send.overfill) ||
           (request->op == OP_PUBLISH && request->publish.overfill);
}

bool reserve_overfills(const struct machine *m, const struct queue *q, uint64_t bytes)
{
    const struct queue_excess excess = queue_excess(q, 1, bytes);
    const int64_t *limits = q->config.value;

    if (m->activity.request == NULL || !has_overfill(m->activity.request) ||
        queue_is_holding(q) || q->config.value[QUEUE_on_full] != FULL_REFUSES) {
        return false;
    }
    return excess.messages <=
               MAX((uint64_t)limits[QUEUE_max_messages], RESERVE_MESSAGES) &&
           excess.bytes <= MAX((uint64_t)limits[QUEUE_max_bytes], RESERVE_BYTES);
}
