/* replica_out.c: who sends the state to a node that needs it, and when.
 *
 * The leader queues such nodes, and serves one at a time. For a large state it first asks a
 * follower, which spares its own disk and event loop; if that comes to nothing, it sends the state
 * itself. While the node reports that it is receiving, the leader only waits.
 *
 * A sender without room for a copy of the state (spool.h) can only stream it, and gives up if that
 * holds too many pages. */
#include "raftlog/node/node.h"

#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/image/stream.h"
#include "raftlog/store/store.h"

#include <inttypes.h>

/* The pause after an attempt for which a disk had no room. */
#define ROOM_MS 10000
/* How long the leader waits for a follower to begin sending. */
#define DELEGATE_MS 5000
/* After asking a follower, the leader sends any further attempt for that node itself for this
 * long. */
#define DELEGATE_ONCE_MS 60000
#define GROWTH_BYTES_MIN SCALED(64ull << 20)

static bool is_receiving(const struct raftlog *r, uint64_t raft_id)
{
    const struct peer_report *p = report_fresh(r, raft_id);

    return p != NULL && p->refill_index != 0;
}

/* This node's state is fit to be sent, and is not about to be replaced. */
static bool may_send(const struct raftlog *r)
{
    return node_may(r, MAY_SEND_SNAPSHOT) && !repair_is_pending(r) &&
           (!chain_is_contested(r) || PLANTED(contested_state_sent)) &&
           replica_receiving(r) == 0;
}

/* ---- this node sends ---- */

static void on_finished(void *ctx, int status, uint64_t bytes, int64_t took_ms)
{
    struct raftlog *r = ctx;
    struct replica_out *out = &r->replica.out;
    uint64_t node = identity_node_of(out->to);

    out->transfer = NULL;
    (void)repair_end_check(r, &out->check);
    if (status == HF_OK) {
        node_note(r, RAFTLOG_INFO,
                  "node %" PRIu64 " has received the snapshot: %" PRIu64 " MiB in "
                  "%" PRId64 " ms",
                  node, bytes >> 20, took_ms);
    } else {
        node_note(r, RAFTLOG_WARN,
                  "the snapshot transfer to node %" PRIu64 " ended early: %s", node,
                  status_text(status));
        replica_hold_end(r, out->to);
    }
    out->exact = status == HF_E_DISK_LOW;
    if (status == HF_E_DISK_LOW) {
        out->retry_ms = node_mono(r) + ROOM_MS;
    }
    if (node_may(r, MAY_USE_LOG)) {
        driver_transfer_done(r->driver, out->to);
    }
}

/* Estimate the stream's size by the pages in use, which is an upper bound. Returns 0 if the state
 * must be exported before it is sent, so that the exact size is known. A nearly full map needs
 * that too, because it cannot afford a long read transaction. */
static uint64_t estimate_bytes(struct raftlog *r)
{
    const struct store *store = machine_store(r->machine);
    uint64_t live_bytes = store_used_bytes(store);

    return !(r->replica.out.exact && space_has_room(r, live_bytes)) &&
                   !r->apply_stalled &&
                   store_room_bytes(store) > live_bytes + 2 * GROWTH_BYTES_MIN
               ? live_bytes
               : 0;
}

/* No page that is freed during a read transaction is reused, so the data file grows. Up to a
 * quarter of the state, that is cheaper than writing the export to disk. */
static uint64_t spill_bytes(struct raftlog *r, uint64_t state_bytes)
{
    return store_file_bytes(machine_store(r->machine)) +
           (state_bytes / 4 > GROWTH_BYTES_MIN ? state_bytes / 4 : GROWTH_BYTES_MIN);
}

static int begin_transfer(struct raftlog *r, uint64_t raft_id)
{
    const struct member *m = roster_find(driver_membership(r->driver), raft_id);
    struct replica_out *out = &r->replica.out;
    struct transfer_out_config config = {
        .loop = r->loop,
        .net = r->net,
        .dir = r->config.dir,
        .term = driver_term(r->driver),
        .machine = r->machine,
        .rate = &r->config.refill_rate,
        .sent_bytes = &out->sent_bytes,
        .finished = on_finished,
        .ctx = r,
    };
    struct roster_entry e;
    int rc;

    if (m == NULL || roster_parse(m, &e) != HF_OK) {
        return HF_E_INVALID_ARGUMENT;
    }
    config.to = (struct handshake_peer){
        .purpose = PURPOSE_TRANSFER, .node = e.node, .disk_id = e.disk_id};
    config.address = e.peer_address;
    config.other = welcome_address(r, &e);
    if (!space_fits_export(r) &&
        (estimate_bytes(r) == 0 || r->space.verdict.fullness >= SPACE_EXHAUSTED)) {
        out->retry_ms = node_mono(r) + ROOM_MS;
        return HF_E_DISK_LOW;
    }
    rc = machine_export_begin(r->machine, &config.export);
    if (rc != HF_OK) {
        return rc;
    }
    repair_begin_check(r, &out->check);
    export_use_check(config.export, &out->check);
    config.estimate = estimate_bytes(r);
    rc = driver_mark(r->driver, export_index(config.export), &config.mark);
    if (rc == HF_OK) {
        rc = transfer_out_start(&config, &out->transfer);
    }
    if (rc != HF_OK) {
        body_check_done(&out->check);
        machine_export_end(r->machine, config.export);
        return rc;
    }
    out->to = raft_id;
    out->index = config.mark.index;
    out->spills = config.estimate == 0;
    out->spill_bytes = spill_bytes(r, config.estimate);
    replica_hold(r, raft_id, out->index);
    node_note(r, RAFTLOG_INFO,
              "node %" PRIu64 " is too far behind to catch up from the log: sending it "
              "a snapshot at index %" PRIu64,
              e.node, out->index);
    return HF_OK;
}

static bool send_state(struct raftlog *r, uint64_t raft_id)
{
    int rc = begin_transfer(r, raft_id);

    if (rc != HF_OK) {
        node_note(r, RAFTLOG_WARN, "cannot send a snapshot to node %" PRIu64 ": %s",
                  identity_node_of(raft_id), status_text(rc));
    }
    return rc == HF_OK;
}

/* Let the rest of the export go to a file, so that its read transaction can end. Returns false if
 * the disk has no room for that. */
static bool spill(struct raftlog *r)
{
    struct replica_out *out = &r->replica.out;

    if (!out->spills && transfer_out_reads(out->transfer)) {
        if (!space_has_room(r, machine_store_bytes(r->machine))) {
            return false;
        }
        out->spills = true;
        transfer_out_spill(out->transfer);
    }
    return true;
}

void replica_out_yield(struct raftlog *r, enum yield_reason why)
{
    struct replica_out *out = &r->replica.out;

    if (out->transfer != NULL && why == YIELD_STOP) {
        transfer_out_cancel(out->transfer, HF_E_CLOSED);
    } else if (out->transfer != NULL && (why == YIELD_DISK ? out->spills : !spill(r))) {
        transfer_out_cancel(out->transfer, HF_E_DISK_LOW);
    }
}

static void watch_transfer(struct raftlog *r)
{
    struct replica_out *out = &r->replica.out;

    if (!may_send(r) || roster_find(driver_membership(r->driver), out->to) == NULL) {
        transfer_out_cancel(out->transfer, HF_E_CLOSED);
    } else if (transfer_out_waits(out->transfer) && is_receiving(r, out->to)) {
        /* The node is already receiving a state from another sender. */
        transfer_out_cancel(out->transfer, HF_E_CONFLICT);
    } else if (store_file_bytes(machine_store(r->machine)) > out->spill_bytes) {
        (void)spill(r);
    }
    transfer_out_tick(out->transfer);
}

/* ---- a follower sends ---- */

/* A healthy voter whose state is recent enough for this node's log to follow it; NULL: none. */
static struct peer_link *find_sender(struct raftlog *r, uint64_t receiver)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const struct member *member = &m->members[i];
        const struct peer_report *p = report_fresh(r, member->raft_id);

        if (member->role == MEMBER_VOTER && member->raft_id != receiver && p != NULL &&
            !p->disk_low && p->applied >= driver_first_index(r->driver) &&
            member_works(r, member) && pace_grade(r, member->raft_id) == HEALTH_OK) {
            return peer_net_find(r->net, PURPOSE_RAFT, member->raft_id);
        }
    }
    return NULL;
}

/* True: a follower was asked to send the state. */
static bool delegate(struct raftlog *r, uint64_t raft_id)
{
    struct replica_out *out = &r->replica.out;
    struct peer_link *l;

    if (r->config.refill_delegate_bytes == 0 ||
        machine_store_bytes(r->machine) < r->config.refill_delegate_bytes ||
        (out->delegated_for == raft_id &&
         node_mono(r) - out->delegated_ms < DELEGATE_ONCE_MS)) {
        return false;
    }
    l = find_sender(r, raft_id);
    if (l == NULL) {
        return false;
    }
    out->delegated_for = raft_id;
    out->delegated_ms = node_mono(r);
    replica_hold(r, raft_id, driver_first_index(r->driver));
    transfer_send_number(l, FRAME_REFILL, raft_id);
    node_note(r, RAFTLOG_INFO,
              "node %" PRIu64
              " is too far behind to catch up from the log: asking node "
              "%" PRIu64 " to send it a snapshot",
              identity_node_of(raft_id), identity_node_of(peer_link_raft_id(l)));
    return true;
}

int replica_requested(struct raftlog *r, uint64_t from, struct slice payload)
{
    if (payload.len < 8) {
        return HF_E_PROTOCOL;
    }
    if (r->driver != NULL && from == driver_leader(r->driver) && !replica_sends(r) &&
        bytes_get_u64(payload.data) != r->raft_id) {
        r->replica.out.requested = bytes_get_u64(payload.data);
    }
    return HF_OK;
}

static void serve_request(struct raftlog *r)
{
    struct replica_out *out = &r->replica.out;
    bool wanted = may_send(r) && !is_receiving(r, out->requested);

    if (wanted && applier_prepare_view(r)) {
        return;
    }
    if (wanted) {
        /* If this fails, the leader sends the state itself. */
        (void)send_state(r, out->requested);
    }
    out->requested = 0;
}

/* ---- the leader's list of nodes that wait for a refill ---- */

static bool is_queued(const struct replica_out *out, uint64_t raft_id)
{
    for (uint32_t i = 0; i < out->count; i++) {
        if (out->queue[i] == raft_id) {
            return true;
        }
    }
    return false;
}

void replica_needed(struct raftlog *r, uint64_t raft_id)
{
    struct replica_out *out = &r->replica.out;

    if (!is_queued(out, raft_id) && out->count < REPLICA_QUEUE) {
        out->queue[out->count++] = raft_id;
    }
}

/* Whether another node is sending the state to `raft_id`, or was just asked to. */
static bool is_served(struct raftlog *r, uint64_t raft_id)
{
    const struct replica_out *out = &r->replica.out;

    return is_receiving(r, raft_id) || (out->delegated_for == raft_id &&
                                        node_mono(r) - out->delegated_ms < DELEGATE_MS);
}

/* Serve the first node in the queue. It leaves the queue even if this node sends it nothing,
 * because the driver asks again for as long as the state is needed. */
static void serve_queue(struct raftlog *r)
{
    struct replica_out *out = &r->replica.out;
    uint64_t raft_id = out->queue[0];
    bool sends =
        node_leads(r) && may_send(r) && !is_served(r, raft_id) && !delegate(r, raft_id);

    if (sends && applier_prepare_view(r)) {
        return;
    }
    out->count--;
    memmove(&out->queue[0], &out->queue[1], out->count * sizeof out->queue[0]);
    if (!sends || !send_state(r, raft_id)) {
        driver_transfer_done(r->driver, raft_id);
    }
}

void replica_out_tick(struct raftlog *r)
{
    struct replica_out *out = &r->replica.out;

    if (out->transfer != NULL) {
        watch_transfer(r);
    } else if (!node_may(r, MAY_BEGIN_WORK)) {
        return;
    } else if (out->requested != 0) {
        serve_request(r);
    } else if (out->count > 0 && node_mono(r) >= out->retry_ms) {
        serve_queue(r);
    }
}

bool replica_fills(const struct raftlog *r, uint64_t raft_id)
{
    const struct replica_out *out = &r->replica.out;

    return is_queued(out, raft_id) || (out->transfer != NULL && out->to == raft_id) ||
           is_receiving(r, raft_id) || driver_lacks_state(r->driver, raft_id);
}

bool replica_sends(const struct raftlog *r)
{
    return r->replica.out.transfer != NULL;
}
