/* replica_in.c: receive a state, and put it in the place of the present one.
 *
 * At most one state is received. When it is staged, jobs on workers that use the present machine
 * end first. Then the driver decides, and the machine is exchanged in its `swap`. */
#include "raftlog/node/node.h"

#include "proto/check.h"
#include "proto/planted.h"

#include <inttypes.h>

static uint64_t sender_node(const struct raftlog *r)
{
    return identity_node_of(transfer_in_progress(r->replica.in.transfer).sender);
}

/* ---- state directories that are not needed any more ---- */

static void garbage_add(struct raftlog *r, uint64_t number)
{
    if (r->replica.in.garbage_count < REPLICA_REMOVED_DIRS) {
        /* A directory that is not removed now is removed at the next start. */
        r->replica.in.garbage[r->replica.in.garbage_count++] = number;
    }
}

static void garbage_work(uv_work_t *work)
{
    struct raftlog *r = work->data;

    /* A directory that is not removed now is removed at the next start. */
    (void)statedir_remove(r->config.dir, r->replica.in.garbage_number);
}

static void garbage_after(uv_work_t *work, int status)
{
    struct raftlog *r = work->data;

    CHECK(status == 0);
    r->replica.in.garbage_busy = false;
}

static void garbage_tick(struct raftlog *r)
{
    if (r->replica.in.garbage_busy || r->replica.in.garbage_count == 0) {
        return;
    }
    r->replica.in.garbage_number = r->replica.in.garbage[--r->replica.in.garbage_count];
    r->replica.in.garbage_busy = true;
    r->replica.in.garbage_work.data = r;
    CHECK(uv_queue_work(r->loop, &r->replica.in.garbage_work, garbage_work,
                        garbage_after) == 0);
}

/* ---- receiving ---- */

static void in_staged(void *ctx, uint64_t term, const struct snapshot_mark *mark)
{
    struct raftlog *r = ctx;

    r->replica.in.staged = true;
    r->replica.in.staged_term = term;
    r->replica.in.staged_mark = *mark;
}

static void in_interrupted(void *ctx, uint64_t kept_bytes)
{
    node_note(ctx, RAFTLOG_INFO,
              "the snapshot transfer was interrupted: keeping %" PRIu64
              " MiB for the next sender",
              kept_bytes >> 20);
}

static void in_finished(void *ctx, int status, const char *why)
{
    struct raftlog *r = ctx;
    struct replica_in *in = &r->replica.in;

    if (why[0] != '\0') {
        node_note(r, RAFTLOG_WARN,
                  "the snapshot from node %" PRIu64 " was not installed: %s: %s",
                  sender_node(r), status_text(status), why);
    }
    if (status == HF_E_DISK_LOW && r->driver != NULL) {
        outgrown_note_failed_refill(r);
    }
    in->transfer = NULL;
    in->staged = false;
    if (in->number != 0) {
        garbage_add(r, in->number);
        in->number = 0;
    }
}

static int in_start(struct raftlog *r)
{
    struct replica_in *in = &r->replica.in;
    char path[STATEDIR_PATH_BYTES];
    struct transfer_in_config config = {
        .loop = r->loop,
        .state_dir = path,
        .staged = in_staged,
        .interrupted = in_interrupted,
        .finished = in_finished,
        .ctx = r,
    };
    uint64_t number = r->state_number + 1;
    int rc;

    for (uint32_t i = 0; i < in->garbage_count; i++) {
        if (in->garbage[i] >= number) {
            number = in->garbage[i] + 1;
        }
    }
    statedir_path(r->config.dir, number, path);
    rc = transfer_in_start(&config, &in->transfer);
    if (rc == HF_OK) {
        in->number = number;
        in->progress = 0;
    }
    return rc;
}

bool replica_admits(const struct raftlog *r, uint64_t raft_id)
{
    const struct replica_in *in = &r->replica.in;

    if (!node_may(r, MAY_RECEIVE_SNAPSHOT)) {
        return false;
    }
    return in->transfer != NULL ? transfer_in_admits(in->transfer, raft_id)
                                : !in->garbage_busy && r->shrink.phase == SHRINK_IDLE;
}

void replica_in_opened(struct raftlog *r, struct peer_link *l)
{
    struct replica_in *in = &r->replica.in;

    if (!replica_admits(r, peer_link_raft_id(l)) ||
        (in->transfer == NULL && in_start(r) != HF_OK)) {
        peer_link_close(l);
        return;
    }
    transfer_in_opened(in->transfer, l, space_refill_bytes(r));
}

/* ---- installing ---- */

/* The driver has accepted the received state, so switch to it. The old machine is closed first,
 * because the map and the locks are designed for one LMDB environment at a time. */
static int in_swap(void *ctx)
{
    struct raftlog *r = ctx;
    char path[STATEDIR_PATH_BYTES];
    struct machine_config config;
    char why[512] = "";
    int rc;

    machine_close(r->machine);
    r->machine = NULL;
    rc = statedir_switch(r->config.dir, r->replica.in.number);
    if (rc == HF_OK) {
        garbage_add(r, r->state_number);
        r->state_number = r->replica.in.number;
        r->replica.in.number = 0;
        statedir_path(r->config.dir, r->state_number, path);
        config = applier_machine_config(r, path);
        rc = machine_open(&config, &r->machine, why, sizeof why);
    }
    if (rc != HF_OK) {
        node_fatal(r, "the received snapshot cannot be installed",
                   why[0] == '\0' ? status_text(rc) : why,
                   "check the disk, then restart the node");
        return rc;
    }
    space_open(r);
    halt_refilled(r);
    chain_open(r);
    repair_done(&r->repair);
    r->due.applied = true;
    return HF_OK;
}

static void in_install(struct raftlog *r)
{
    struct replica_in *in = &r->replica.in;
    int rc;

    if (!in->staged || readers_busy(r)) {
        return;
    }
    rc = driver_adopt(r->driver, in->staged_term, &in->staged_mark, in_swap, r);
    if (rc == HF_E_NO_LEADER || !node_may(r, MAY_RUN)) {
        return;
    }
    in->staged = false;
    if (rc == HF_OK) {
        node_note(r, RAFTLOG_INFO,
                  "installed the snapshot at index %" PRIu64 " from node %" PRIu64,
                  in->staged_mark.index, sender_node(r));
    }
    transfer_in_answer(in->transfer, rc);
}

/* Whether the transfer has made no progress for too long. It must then end, because the other
 * nodes keep their logs for as long as this one reports it. A complete state that waits for a
 * leader or a backup is not stuck. Data that was kept from an earlier sender is read again, for
 * which 1 MB/s is allowed. */
static bool is_stuck(struct raftlog *r, const struct transfer_progress *p)
{
    struct replica_in *in = &r->replica.in;

    if (!p->active || p->index + p->bytes != in->progress ||
        (in->staged && !applier_busy(r))) {
        in->progress = p->index + p->bytes;
        in->progress_ms = node_mono(r);
    }
    return node_mono(r) - in->progress_ms >
           REPLICA_STUCK_MS + (int64_t)(p->kept / 1000);
}

static void in_watch(struct raftlog *r)
{
    struct replica_in *in = &r->replica.in;
    struct transfer_progress p = transfer_in_progress(in->transfer);

    if (space_refill_bytes(r) == 0 && !in->staged) {
        transfer_in_cancel(in->transfer, HF_E_DISK_LOW, "the disk is nearly full");
    } else if (!p.active && p.index != 0 && p.index <= driver_applied(r->driver)) {
        transfer_in_cancel(in->transfer, HF_E_CONFLICT,
                           "this node has caught up from the log instead");
    } else if (is_stuck(r, &p) && !PLANTED(stuck_refill_goes_on)) {
        transfer_in_cancel(in->transfer, HF_E_TIMEOUT,
                           "it has made no progress for a minute");
    }
    transfer_in_tick(in->transfer);
}

void replica_in_tick(struct raftlog *r)
{
    struct replica_in *in = &r->replica.in;

    in_install(r);
    if (!node_may(r, MAY_RUN)) {
        return;
    }
    if (in->transfer != NULL) {
        in_watch(r);
    }
    if (in->told_index != replica_receiving(r)) {
        in->told_index = replica_receiving(r);
        report_all(r);
    }
    garbage_tick(r);
}

uint64_t replica_receiving(const struct raftlog *r)
{
    const struct transfer_in *t = r->replica.in.transfer;

    return t != NULL && transfer_in_progress(t).active ? transfer_in_progress(t).index
                                                       : 0;
}

bool replica_staged(const struct raftlog *r)
{
    /* Without a leader, a received state may wait for long, and must not block
     * backups meanwhile. */
    return r->replica.in.staged && driver_leader(r->driver) != 0;
}

bool replica_uses_directories(const struct raftlog *r)
{
    const struct replica_in *in = &r->replica.in;

    return in->transfer != NULL || in->garbage_busy || in->garbage_count > 0;
}
