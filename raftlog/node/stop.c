/* stop.c: an orderly stop.
 *
 *   RUNNING -> FINISHING -> HANDING_OVER -> DRAINING -> FLUSHING -> CLOSING -> STOPPED
 *
 * Nothing new is taken; what is in flight ends; somebody else leads; workers and writes
 * end; the last checkpoint; handles close. Each step has its bound, so that a node
 * without a majority stops, too. */
#include "raftlog/node/node.h"

#include "proto/check.h"

#include <stdlib.h>

static void stop_maybe_done(struct raftlog *r)
{
    if (r->handles == 0 && r->net == NULL && r->disk == NULL) {
        node_set_phase(r, NODE_STOPPED);
        r->events->stopped(r->ctx);
    }
}

static void stop_on_handle(uv_handle_t *handle)
{
    struct raftlog *r = handle->data;

    r->handles--;
    stop_maybe_done(r);
}

static void stop_on_net(void *ctx)
{
    struct raftlog *r = ctx;

    r->net = NULL;
    stop_maybe_done(r);
}

static void stop_on_disk(void *ctx)
{
    struct raftlog *r = ctx;

    r->disk = NULL;
    stop_maybe_done(r);
}

static void stop_begin_drain(struct raftlog *r, int64_t now)
{
    node_set_phase(r, NODE_DRAINING);
    r->stop_step_ms = now;
}

static void stop_close(struct raftlog *r)
{
    if (r->driver != NULL) {
        driver_close(r->driver); /* what is in flight becomes "unknown outcome" */
        r->driver = NULL;
    }
    propose_refuse(&r->propose, HF_E_UNAVAILABLE);
    applier_final_checkpoint(r);
    machine_close(r->machine);
    r->machine = NULL;
    peer_net_close(r->net, stop_on_net, r);
    disk_posix_close(r->disk, stop_on_disk, r);
    uv_close((uv_handle_t *)&r->tick, stop_on_handle);
    uv_close((uv_handle_t *)&r->linger_end, stop_on_handle);
    uv_close((uv_handle_t *)&r->prepare, stop_on_handle);
    uv_close((uv_handle_t *)&r->check, stop_on_handle);
    uv_close((uv_handle_t *)&r->idle, stop_on_handle);
}

static void stop_drain(struct raftlog *r, int64_t now)
{
    bool late = now - r->stop_step_ms > NODE_DRAIN_MS;
    bool in_flight = node_leads(r) && r->propose.in_flight > 0;

    if (in_flight && !late) {
        return;
    }
    /* The clients that waited here are told who leads next: for a second at most. */
    if (raftlog_hands_over(r)) {
        return;
    }
    /* Workers are told to stop and do. */
    if (preloader_busy(&r->preloader) || readers_busy(r) || replica_busy(r) ||
        r->shrink.phase != SHRINK_IDLE) {
        return;
    }
    /* A write under way ends by itself; but under load, on a disk that is not fast, the
     * next one always waits behind it, as long as others are listened to. */
    if (r->life.phase == NODE_DRAINING) {
        node_set_phase(r, NODE_FLUSHING);
    }
    if (r->driver != NULL && !driver_idle(r->driver)) {
        return;
    }
    node_set_phase(r, NODE_CLOSING);
    stop_close(r);
}

/* What is in flight ends first, so that a planned stop leaves no outcome unknown; then
 * somebody else leads, then this node drains. */
static void stop_hand_over(struct raftlog *r, int64_t now)
{
    int64_t since = now - r->stop_step_ms;

    if (!node_leads(r) || since > NODE_HANDOVER_MS) {
        stop_begin_drain(r, now);
        return;
    }
    if (r->life.phase == NODE_FINISHING &&
        (r->propose.in_flight == 0 || since > NODE_HANDOVER_MS / 3)) {
        int rc = driver_transfer(r->driver, watch_heir(r));

        node_set_phase(r, NODE_HANDING_OVER);
        if (rc != HF_OK) {
            /* Nobody can take over, unless somebody does already. */
            r->handing_over = rc == HF_E_CONFLICT;
            stop_begin_drain(r, now);
        }
    }
}

void stop_tick(struct raftlog *r, int64_t now)
{
    switch (r->life.phase) {
    case NODE_FINISHING:
    case NODE_HANDING_OVER:
        stop_hand_over(r, now);
        break;
    case NODE_DRAINING:
    case NODE_FLUSHING:
        stop_drain(r, now);
        break;
    case NODE_STARTING:
    case NODE_RUNNING:
    case NODE_CLOSING:
    case NODE_STOPPED:
    case NODE_FAILED:
    case NODE_PHASES:
        break;
    }
}

void raftlog_stop(struct raftlog *r)
{
    if (node_is_stopping(r)) {
        return;
    }
    member_end(r, HF_E_UNAVAILABLE, "the node is stopping");
    recover_abandon(r);
    replica_cancel(r);
    node_set_phase(r, NODE_FINISHING);
    r->stop_step_ms = node_mono(r);
    readers_yield(r, YIELD_STOP);
    propose_refuse(&r->propose, HF_E_UNAVAILABLE);
}

void raftlog_close(struct raftlog *r)
{
    if (r == NULL) {
        return;
    }
    CHECK(r->life.phase == NODE_STOPPED);
    node_free(r);
}
