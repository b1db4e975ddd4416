/* reserve.c: see reserve.h. */
#include "raftlog/machine/admission/reserve.h"

#include "raftlog/machine/state.h"

static bool has_overfill(const struct op_request *request)
{
    return (request->op == OP_SEND && request->send.overfill) ||
           (request->op == OP_PUBLISH && request->publish.overfill);
}

static bool fits(uint64_t use, uint64_t limit, uint64_t least_reserve)
{
    return limit == 0 || use <= limit + (limit > least_reserve ? limit : least_reserve);
}

bool reserve_overfills(const struct machine *m, const struct queue *q, uint64_t bytes)
{
    if (m->activity.request == NULL || !has_overfill(m->activity.request) ||
        queue_is_holding(q) || q->config.value[QUEUE_on_full] != FULL_REFUSES) {
        return false;
    }
    return fits(queue_messages(q) + 1, (uint64_t)q->config.value[QUEUE_max_messages],
                RESERVE_MESSAGES) &&
           fits(q->bytes + bytes, (uint64_t)q->config.value[QUEUE_max_bytes],
                RESERVE_BYTES);
}
