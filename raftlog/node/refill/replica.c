/* replica.c: the links of transfers in both directions, and the tick; see replica.h. */
#include "raftlog/node/node.h"

void replica_opened(struct raftlog *r, struct peer_link *l)
{
    if (peer_link_target(l) == NULL) {
        replica_in_opened(r, l);
    } else if (r->replica.out.transfer != NULL &&
               transfer_out_target(r->replica.out.transfer) == peer_link_target(l)) {
        transfer_out_opened(r->replica.out.transfer, l);
    } else {
        peer_link_close(l);
    }
}

int replica_frame(struct raftlog *r, struct peer_link *l, uint32_t type,
                  struct slice payload)
{
    if (peer_link_data(l) == NULL) {
        return HF_OK; /* an end that was given up; the link closes by itself */
    }
    if (type > TRANSFER_LAST) {
        return HF_OK; /* only a later version knows it */
    }
    if (peer_link_data(l) == r->replica.in.transfer) {
        return transfer_in_frame(r->replica.in.transfer, type, payload);
    }
    return transfer_out_frame(r->replica.out.transfer, type, payload);
}

void replica_drained(struct raftlog *r, struct peer_link *l)
{
    if (r->replica.out.transfer != NULL &&
        peer_link_data(l) == r->replica.out.transfer) {
        transfer_out_drained(r->replica.out.transfer);
    }
}

void replica_closed(struct raftlog *r, struct peer_link *l)
{
    if (peer_link_data(l) == NULL) {
        return;
    }
    if (peer_link_data(l) == r->replica.in.transfer) {
        transfer_in_closed(r->replica.in.transfer);
    } else if (peer_link_data(l) == r->replica.out.transfer) {
        transfer_out_closed(r->replica.out.transfer);
    }
}

void replica_tick(struct raftlog *r)
{
    if (!node_may(r, MAY_USE_LOG)) {
        return;
    }
    replica_out_tick(r);
    replica_hold_tick(r);
    replica_in_tick(r);
}

void replica_cancel(struct raftlog *r)
{
    if (r->replica.in.transfer != NULL) {
        transfer_in_cancel(r->replica.in.transfer, HF_E_CLOSED, "the node is stopping");
    }
}

bool replica_busy(const struct raftlog *r)
{
    return r->replica.out.transfer != NULL || r->replica.in.transfer != NULL ||
           r->replica.in.garbage_busy;
}

void replica_status(const struct raftlog *r, struct raftlog_status *out)
{
    struct transfer_progress p;

    out->refill_sent_bytes = r->replica.out.sent_bytes;
    if (replica_receiving(r) == 0) {
        return;
    }
    p = transfer_in_progress(r->replica.in.transfer);
    out->refill_bytes = p.bytes;
    out->refill_total = p.total;
    out->refill_rate = p.rate;
    out->refill_seconds = p.rate == 0 ? 0 : (p.total - p.bytes) / p.rate + 1;
}

void raftlog_set_refill_rate(struct raftlog *r, uint64_t bytes_per_second)
{
    r->config.refill_rate = bytes_per_second;
}
