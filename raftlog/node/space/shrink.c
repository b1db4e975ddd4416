/* shrink.c: give the free pages of the data file back to the disk, while the node goes on
 * voting, applying and serving. shrink_rule.h says when, store/compact.h how.
 *
 *   phase      the store works in   CURRENT names   a crash comes back to
 *   COPYING    state-N              state-N         the checkpoint of state-N
 *   EXCHANGED  state-N+1            state-N         the same; the log has everything since
 *   REMOVING   state-N+1            state-N+1       the checkpoint of state-N+1
 *
 * The next checkpoint ends EXCHANGED: it switches CURRENT as its last step (shrink_seal), and
 * the log is not cut before that. A failure during COPYING only removes the copy. */
#include "raftlog/node/node.h"

#include "proto/check.h"
#include "raftlog/store/compact.h"
#include "raftlog/store/roots.h"

#include <inttypes.h>

/* The shrink is abandoned if this many rounds in a row leave too many changes for the final step
 * on the loop. */
#define SHRINK_ROUNDS 500u

static void run_job(struct raftlog *r, uv_work_cb run, uv_after_work_cb after)
{
    r->shrink.busy = true;
    r->shrink.work.data = r;
    CHECK(uv_queue_work(r->loop, &r->shrink.work, run, after) == 0);
}

/* ---- the end: remove the directory that is not used ---- */

static void remove_work(uv_work_t *work)
{
    struct raftlog *r = work->data;

    compaction_close(r->shrink.compaction);
    /* If this fails, the next start removes the directory. */
    (void)statedir_remove(r->config.dir, r->shrink.other_number);
}

static void remove_after(uv_work_t *work, int status)
{
    struct raftlog *r = work->data;

    CHECK(status == 0);
    r->shrink.busy = false;
    r->shrink.compaction = NULL;
    r->shrink.phase = SHRINK_IDLE;
}

static void remove_other(struct raftlog *r)
{
    compaction_detach(r->shrink.compaction);
    r->shrink.phase = SHRINK_REMOVING;
    run_job(r, remove_work, remove_after);
}

static void note_failure(struct raftlog *r, const char *why)
{
    node_note(r, node_is_stopping(r) ? RAFTLOG_INFO : RAFTLOG_WARN,
              "the data file was not shrunk: %s; the node will try again later", why);
    shrink_has_ended(&r->shrink.rule, node_mono(r), 0);
}

static void shrink_cancel(struct raftlog *r, const char *why)
{
    if (r->shrink.phase == SHRINK_COPYING && !r->shrink.stop) {
        r->shrink.stop = true;
        note_failure(r, why);
    }
}

bool shrink_busy(const struct raftlog *r)
{
    return r->shrink.phase == SHRINK_COPYING && r->shrink.busy;
}

void shrink_yield(struct raftlog *r, enum yield_reason why)
{
    if (why != YIELD_PAGES || shrink_busy(r)) {
        shrink_cancel(r, why == YIELD_STOP ? "the node is stopping" : "space is short");
    }
}

/* ---- copying ---- */

static void round_work(uv_work_t *work)
{
    struct raftlog *r = work->data;

    r->shrink.status = compaction_round_run(r->shrink.compaction, &r->shrink.stop);
}

static void round_after(uv_work_t *work, int status)
{
    struct raftlog *r = work->data;

    CHECK(status == 0);
    r->shrink.busy = false;
    compaction_round_end(r->shrink.compaction);
    if (r->shrink.status != HF_OK) {
        shrink_cancel(r, status_text(r->shrink.status));
    }
}

static void begin_round(struct raftlog *r)
{
    int rc = ++r->shrink.rounds > SHRINK_ROUNDS
                 ? HF_E_MEMORY_LOW
                 : compaction_round_begin(r->shrink.compaction);

    if (rc == HF_OK) {
        run_job(r, round_work, round_after);
    } else {
        shrink_cancel(r, rc == HF_E_MEMORY_LOW
                             ? "the state changes faster than it can be copied"
                             : status_text(rc));
    }
}

static void exchange(struct raftlog *r)
{
    uint64_t former = r->state_number;
    int rc = compaction_exchange(r->shrink.compaction);

    if (rc != HF_OK) {
        shrink_cancel(r, status_text(rc));
        return;
    }
    r->state_number = r->shrink.other_number;
    r->shrink.other_number = former;
    r->shrink.phase = SHRINK_EXCHANGED;
}

void shrink_tick(struct raftlog *r)
{
    if (r->shrink.phase != SHRINK_COPYING || r->shrink.busy || !node_may(r, MAY_RUN)) {
        return;
    }
    if (r->shrink.stop) {
        remove_other(r);
    } else if (!compaction_is_ready(r->shrink.compaction)) {
        begin_round(r);
    } else if (readers_busy(r)) {
        /* The copy has caught up, and only waits for the jobs that read the old file. */
        r->shrink.rounds = 0;
    } else {
        exchange(r);
    }
}

/* ---- the checkpoint after the exchange ---- */

int shrink_seal(const struct raftlog *r)
{
    char path[STATEDIR_PATH_BYTES];
    int rc;

    statedir_path(r->config.dir, r->state_number, path);
    rc = roots_sync_parent(path);
    return rc == HF_OK ? statedir_switch(r->config.dir, r->state_number) : rc;
}

void shrink_sealed(struct raftlog *r)
{
    uint64_t file_bytes = store_file_bytes(machine_store(r->machine));

    CHECK(r->shrink.phase == SHRINK_EXCHANGED);
    node_note(r, RAFTLOG_INFO,
              "the data file was shrunk from %" PRIu64 " MiB to %" PRIu64
              " MiB in %" PRId64 " ms",
              r->shrink.former_bytes >> 20, file_bytes >> 20,
              node_mono(r) - r->shrink.begun_ms);
    r->shrink.count++;
    shrink_has_ended(&r->shrink.rule, node_mono(r), file_bytes);
    remove_other(r);
}

/* ---- the beginning ---- */

static void look_at_members(const struct raftlog *r, struct shrink_facts *facts)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_fresh(r, m->members[i].raft_id);

        facts->other_shrinks |= p != NULL && p->shrinks;
        facts->rank += identity_node_of(m->members[i].raft_id) < r->config.node;
    }
}

static void begin(struct raftlog *r, const struct shrink_facts *facts)
{
    struct shrink *s = &r->shrink;
    char path[STATEDIR_PATH_BYTES];
    int rc;

    s->other_number = r->state_number + 1;
    statedir_path(r->config.dir, s->other_number, path);
    rc = compaction_open(machine_store(r->machine), path,
                         facts->file_bytes + r->space.facts.free_bytes, &s->compaction);
    if (rc != HF_OK) {
        note_failure(r, status_text(rc));
        return;
    }
    s->phase = SHRINK_COPYING;
    s->stop = false;
    s->rounds = 0;
    s->begun_ms = node_mono(r);
    s->former_bytes = facts->file_bytes;
    node_note(r, RAFTLOG_INFO,
              "shrinking the data file: %" PRIu64 " of its %" PRIu64 " MiB are in use",
              facts->live_bytes >> 20, facts->file_bytes >> 20);
}

void shrink_consider(struct raftlog *r, int64_t now)
{
    struct shrink_facts facts = {
        .now_ms = now,
        .file_bytes = store_file_bytes(machine_store(r->machine)),
        .live_bytes = machine_store_bytes(r->machine),
        .spare_bytes = bytes_above(r->space.facts.free_bytes,
                                   space_floor_bytes(&r->space.facts, 0)),
        .scarce = space_is_scarce(r),
    };

    if (r->shrink.phase != SHRINK_IDLE || !node_may(r, MAY_COMPACT) ||
        replica_uses_directories(r)) {
        return;
    }
    look_at_members(r, &facts);
    if (shrink_is_due(&r->shrink.rule, &facts)) {
        begin(r, &facts);
    }
}
