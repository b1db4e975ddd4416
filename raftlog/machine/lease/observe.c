/* observe.c: let the leader follow single leases. Nothing here changes the state. */
#include "raftlog/machine/lease/lease.h"

void machine_observe_leases(struct machine *m, machine_lease_fn on_lease, void *ctx)
{
    m->on_lease = on_lease;
    m->on_lease_ctx = ctx;
}

uint64_t machine_leased_message(struct machine *m, uint32_t queue, struct slice receipt)
{
    struct queue *q = queue_reach_number(&m->queues, queue);
    struct receipt read;
    struct hold hold;

    if (q == NULL || receipt_unpack(receipt, q->salt, &read) != HF_OK ||
        read.queue != queue) {
        return 0;
    }
    lease_locate(m, q, &read, &hold);
    return hold.kind == HOLD_CURRENT && hold.place.state == MESSAGE_LEASED
               ? read.message
               : 0;
}
