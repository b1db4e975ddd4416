/* applier.c: the state machine's housekeeping: apply, checkpoint.
 *
 * Apply changes the store, which bounds its memory by itself. The log is the write-ahead
 * log, so no answer waits for the store's file. A checkpoint makes the state durable
 * without stopping; the log is cut when it is longer than checkpoint_bytes or space is
 * scarce, and never above the newest checkpoint. */
#include "raftlog/node/node.h"

#include "proto/check.h"
#include "proto/later_version.h"
#include "raftlog/machine/cost/cost.h"
#include "raftlog/node/apply/checkpoint_rule.h"
#include "raftlog/store/progress.h"
#include "raftlog/store/store.h"
#include "proto/last_copy.h"

#include <stdio.h>
#include <sys/param.h>

#define STALL_WARN_MS 60000
#define COST_WARN_MS  60000

static const char *applier_remedy(int rc)
{
    switch (rc) {
    case HF_E_NO_SPACE:
        return "free disk space or raise map-bytes, then restart the node";
    case HF_E_MEMORY_LOW:
        return "free some memory, then restart the node: nothing is lost";
    case HF_E_VERSION_UNSUPPORTED:
        return LATER_VERSION_REMEDY;
    default:
        return "check the disk, then restart the node; if this happens again, "
               "remove the data directory, and the node will resync from the others" LAST_COPY_WARNING;
    }
}

static void applier_fatal(struct raftlog *r, const char *what, int rc)
{
    node_fatal(r, what,
               rc == HF_E_VERSION_UNSUPPORTED
                   ? "the next log entry was " LATER_VERSION_WHY
                   : status_text(rc),
               applier_remedy(rc));
}

/* From within whatever looked at the state: a command, a read, a login. */
static void applier_on_failed(void *ctx, int status)
{
    struct raftlog *r = ctx;
    char description[FAILURE_TEXT_BYTES];

    failure_describe(machine_failure(r->machine), description);
    if (status == HF_E_CORRUPT) {
        advice_fail_inconsistent(r, description);
    } else if (status == HF_E_VERSION_UNSUPPORTED) {
        applier_fatal(r, "the state cannot be read or written", status);
    } else {
        node_fatal(r, "the state cannot be read or written", description, applier_remedy(status));
    }
}

static void applier_record_failure(void *ctx, const struct failure *f)
{
    struct raftlog *r = ctx;

    failure_file_write(&r->halt.file, f);
}

static void applier_on_cost_exceeded(void *ctx, const char *text)
{
    struct raftlog *r = ctx;

    if (node_mono(r) >= r->cost_warn_ms) {
        r->cost_warn_ms = node_mono(r) + COST_WARN_MS;
        node_note(r, RAFTLOG_WARN, "%s; nothing is lost, but please report this as a bug",
                  text);
    }
}

struct machine_config applier_machine_config(struct raftlog *r, const char *dir)
{
    return (struct machine_config){
        .dir = dir,
        .map_bytes = r->config.map_bytes,
        .quota_bytes = r->config.quota_bytes,
        .step_size = SCALED(COST_STEP_SIZE),
        .quarantine = &r->halt.avoid.quarantine,
        .failed = applier_on_failed,
        .record_failure = applier_record_failure,
        .cost_exceeded = applier_on_cost_exceeded,
        .message_damaged = repair_hear_damage,
        .lease_withheld = withheld_settle,
        .ctx = r,
    };
}

static void applier_on_progress(void *ctx)
{
    struct raftlog *r = ctx;

    if (r->driver != NULL && node_may(r, MAY_TICK_RAFT)) {
        driver_on_work(r->driver);
    }
}

/* A refill or a shrink opens another store, and workers open some that must not report. So the
 * store in use is told at each tick. */
static void watch_progress(struct raftlog *r)
{
    *store_progress(machine_store(r->machine)) =
        (struct store_progress){.report = applier_on_progress, .ctx = r};
}

bool applier_apply(struct raftlog *r, uint64_t index, uint64_t term, struct slice data)
{
    struct propose_batch *batch = propose_find(&r->propose, index, term);
    bool finished;

    /* The other nodes may decide these commands differently, and their outcomes count. */
    if (batch != NULL && node_is_damaged(r)) {
        propose_abandon(batch);
        batch = NULL;
    }
    if (skip_list_rewrite(&r->halt.skips, index, &data) != HF_OK) {
        applier_fatal(r, "the recovery cannot be applied", HF_E_MEMORY_LOW);
    }
    if (!machine_is_in_entry(r->machine)) {
        r->before_entry_ms = machine_cluster_ms(r->machine);
    }
    if (!node_may(r, MAY_APPLY) ||
        machine_apply_step(r->machine, index, term, data,
                           batch == NULL ? NULL : propose_outcome, batch) != HF_OK) {
        return true; /* applier_on_failed has told */
    }
    finished = machine_applied(r->machine) >= index;
    cluster_time_seen(&r->time, machine_cluster_ms(r->machine));
    r->due.applied = true;
    if (!machine_is_in_entry(r->machine)) {
        chain_applied(r);
        compare_applied(r, r->before_entry_ms);
    }
    if (finished) {
        r->checkpoint_pace.log_bytes += data.len;
    }
    space_applied(r, finished ? data.len : 0);
    return finished;
}

/* ---- between two entries ---- */

/* Under load, one entry may follow the other so closely that no tick falls between them. */
static bool awaits_entry_end(struct raftlog *r)
{
    if (!machine_is_in_entry(r->machine)) {
        return false;
    }
    r->entry_end_awaited = true;
    return true;
}

static bool is_held_for_tick(const struct raftlog *r)
{
    return r->entry_end_awaited && !machine_is_in_entry(r->machine);
}

bool applier_prepare_view(struct raftlog *r)
{
    return applier_flush(r) || awaits_entry_end(r);
}

/* ---- write stalls ---- */

/* Every write copies pages, and the old ones can be reused only after a checkpoint, and after any
 * view that reads them. So acks and deletes alone could fill the disk or the map. */
static bool must_stall(const struct raftlog *r)
{
    return r->space.verdict.pressure == PRESSURE_STALL;
}

bool applier_admits(struct raftlog *r)
{
    r->space.stalls += !r->apply_stalled && must_stall(r);
    r->apply_stalled = node_may(r, MAY_RUN) && must_stall(r);
    if (r->apply_stalled && node_mono(r) >= r->stall_warn_ms) {
        r->stall_warn_ms = node_mono(r) + STALL_WARN_MS;
        node_note(r, RAFTLOG_WARN,
                  "writes wait until freed pages can be reused, because the %s",
                  r->space.verdict.map_is_limit ? "map is nearly full: raise map-bytes"
                                                : "disk is nearly full");
    }
    return !r->apply_stalled && !is_held_for_tick(r);
}

static void stall_tick(struct raftlog *r)
{
    if (!r->apply_stalled || !node_may(r, MAY_USE_LOG)) {
        return;
    }
    if (must_stall(r)) {
        driver_trim_waiting(r->driver); /* A follower keeps receiving entries. */
    } else {
        r->apply_stalled = false;
        driver_go_on(r->driver);
    }
}

/* ---- the write buffer ---- */

bool applier_flush(struct raftlog *r)
{
    return store_buffered_bytes(machine_store(r->machine)) > STORE_YOUNG_BYTES &&
           machine_prepare_commit(r->machine);
}

/* A large buffer needs disk space for its contents and for a longer log. */
static bool may_buffer(const struct raftlog *r)
{
    const struct raftlog_config *c = &r->config;

    return !space_is_scarce(r) &&
           space_has_room(r, c->write_buffer_bytes +
                                 CHECKPOINT_LOG_FACTOR * c->checkpoint_bytes);
}

static void size_buffer(struct raftlog *r)
{
    if (may_buffer(r)) {
        store_set_buffer(machine_store(r->machine), r->config.write_buffer_bytes);
    } else if (!applier_flush(r)) {
        store_set_buffer(machine_store(r->machine), 0);
    }
}

/* ---- checkpoint ---- */

/* What other disks have told goes to disk with the state: see witness.h. */
static void witness_begin(struct raftlog *r)
{
    r->witness_len =
        r->witness.changed
            ? witness_encode(&r->witness, r->identity.disk_id, r->witness_bytes)
            : 0;
}

static int witness_end(struct raftlog *r)
{
    return r->witness_len == 0 ? HF_OK
                               : witness_write(disk_posix_disk(r->disk),
                                               r->witness_bytes, r->witness_len);
}

static void checkpoint_work(uv_work_t *work)
{
    struct raftlog *r = work->data;

    r->checkpoint_status = checkpoint_write_out(r->checkpoint, &r->checkpoint_pace);
    if (r->checkpoint_status == HF_OK) {
        r->checkpoint_status = checkpoint_run(r->checkpoint);
    }
    if (r->checkpoint_status == HF_OK && r->checkpoint_seals) {
        r->checkpoint_status = shrink_seal(r);
    }
    if (r->checkpoint_status == HF_OK) {
        r->checkpoint_status = witness_end(r);
    }
}

static void checkpoint_after(uv_work_t *work, int status)
{
    struct raftlog *r = work->data;
    bool ok = r->checkpoint_status == HF_OK;

    CHECK(status == 0);
    machine_checkpoint_end(r->machine, r->checkpoint, ok);
    r->checkpoint = NULL;
    if (!ok) {
        applier_fatal(r, "the state cannot be synced", r->checkpoint_status);
        return;
    }
    if (r->checkpoint_seals) {
        shrink_sealed(r);
    }
    space_cut_log(r);
}

/* A checkpoint may hold up stalled entries, a received state, or the truncation of the log.
 * And writing a large state piece by piece must not make a healthy node count as stuck. */
static void hurry_when_awaited(struct raftlog *r)
{
    if (r->checkpoint != NULL && r->driver != NULL &&
        (r->space.verdict.pressure >= PRESSURE_READERS || replica_staged(r) ||
         r->pace.facts.checkpoint_age_ms >= PACE_STUCK_CHECKPOINT_MS / 2 ||
         driver_log_bytes(r->driver) > r->checkpoint_hurry_bytes)) {
        r->checkpoint_pace.hurry = true;
    }
}

/* It is to be cut, or a restart would have much of it to apply again. */
static bool log_is_long(const struct raftlog *r)
{
    return driver_log_bytes(r->driver) > r->config.checkpoint_bytes ||
           driver_bytes_above(r->driver, machine_durable(r->machine)) >
               r->config.checkpoint_bytes / 4;
}

static bool space_needs_checkpoint(const struct raftlog *r)
{
    return machine_durable(r->machine) < r->space.removal_index ||
           r->space.verdict.pressure >= PRESSURE_CHECKPOINT;
}

bool applier_has_changes(const struct raftlog *r)
{
    return machine_applied(r->machine) > machine_durable(r->machine) ||
           !store_is_checkpointed(machine_store(r->machine));
}

static bool checkpoint_is_due(const struct raftlog *r, int64_t now)
{
    const bool clients_wait = r->apply_stalled && r->propose.in_flight > 0;

    if (r->shrink.phase == SHRINK_EXCHANGED) {
        return true; /* a stop waits for it too */
    }
    if (replica_staged(r) || (!node_may(r, MAY_CHECKPOINT) && !clients_wait) ||
        !applier_has_changes(r)) {
        return false;
    }
    return r->apply_stalled ||
           now - r->checkpoint_ms >= (int64_t)r->config.checkpoint_ms ||
           ((log_is_long(r) || space_needs_checkpoint(r)) &&
            now - r->checkpoint_ms >= NODE_SECOND_MS / 4);
}

static struct checkpoint_facts gather_facts(const struct raftlog *r, int64_t now)
{
    const struct store *store = machine_store(r->machine);
    const uint64_t state_bytes = store_used_bytes(store);

    return (struct checkpoint_facts){
        .buffered_bytes = store_buffered_bytes(store),
        .spilled_bytes = store_spilled_bytes(store),
        .log_bytes = driver_bytes_above(r->driver, machine_durable(r->machine)),
        .grown_bytes = state_bytes - MIN(state_bytes, r->checkpoint_state_bytes),
        .was_backlog = r->checkpoint_saw_backlog,
        .waited_ms = now - r->checkpoint_due_ms,
        .checkpoint_bytes = r->config.checkpoint_bytes,
        .checkpoint_ms = r->config.checkpoint_ms,
    };
}

static bool may_take_time(const struct raftlog *r)
{
    return r->shrink.phase != SHRINK_EXCHANGED && !space_needs_checkpoint(r) && may_buffer(r);
}

static void note_backlog(struct raftlog *r, int64_t now)
{
    const struct checkpoint_facts facts = gather_facts(r, now);

    r->checkpoint_saw_backlog = checkpoint_sees_backlog(&facts);
    r->checkpoint_pace.follows_log = may_take_time(r) && checkpoint_may_follow_log(&facts);
    r->checkpoint_pace.former_file_bytes = r->checkpoint_file_bytes;
    r->checkpoint_file_bytes = store_file_bytes(machine_store(r->machine));
    r->checkpoint_state_bytes = machine_store_bytes(r->machine);
}

static bool checkpoint_waits(struct raftlog *r, int64_t now)
{
    struct checkpoint_facts facts;

    if (!r->checkpoint_due) {
        r->checkpoint_due = true;
        r->checkpoint_due_ms = now;
    }
    facts = gather_facts(r, now);
    return may_take_time(r) && checkpoint_should_wait(&facts);
}

/* The length of the log at which the checkpoint that begins now must hurry. */
static uint64_t hurry_bytes(const struct raftlog *r)
{
    uint64_t usual = r->config.checkpoint_bytes;
    uint64_t now = may_buffer(r) ? driver_log_bytes(r->driver) : 0;

    return usual + (now > usual ? now : usual);
}

/* A checkpoint in the middle of an entry cannot be opened by a release before 0.6.0, to which a node
 * returns if it was upgraded alone. So it is taken only if something else waits for it. */
static bool may_split_entry(const struct raftlog *r)
{
    return r->apply_stalled || r->shrink.phase == SHRINK_EXCHANGED;
}

static void checkpoint_tick(struct raftlog *r)
{
    int64_t now = node_mono(r);
    int rc;

    if (r->checkpoint != NULL || !checkpoint_is_due(r, now) || checkpoint_waits(r, now)) {
        return;
    }
    if (machine_prepare_commit(r->machine)) {
        return; /* clients are served between its steps */
    }
    if (!may_split_entry(r) && awaits_entry_end(r)) {
        return;
    }
    note_backlog(r, now);
    r->checkpoint_ms = now;
    r->checkpoint_due = false;
    r->checkpoint_hurry_bytes = hurry_bytes(r);
    rc = machine_checkpoint_begin(r->machine, &r->checkpoint);
    if (rc != HF_OK) {
        applier_fatal(r, "a checkpoint cannot be started", rc);
        return;
    }
    witness_begin(r);
    r->checkpoint_pace.hurry = node_is_stopping(r);
    r->checkpoint_seals = r->shrink.phase == SHRINK_EXCHANGED;
    r->checkpoint_work.data = r;
    CHECK(uv_queue_work(r->loop, &r->checkpoint_work, checkpoint_work,
                        checkpoint_after) == 0);
}

void applier_tick(struct raftlog *r)
{
    stall_tick(r);
    hurry_when_awaited(r);
    if (!node_may(r, MAY_USE_LOG)) {
        return;
    }
    watch_progress(r);
    size_buffer(r);
    checkpoint_tick(r);
    /* Digests and exports have had their tick before this one. */
    if (is_held_for_tick(r) && node_may(r, MAY_USE_LOG)) {
        r->entry_end_awaited = false;
        driver_go_on(r->driver);
    }
}

void applier_final_checkpoint(struct raftlog *r)
{
    struct checkpoint *c;
    int rc;

    if (node_is_failed(r) || machine_is_in_entry(r->machine) ||
        machine_applied(r->machine) <= machine_durable(r->machine)) {
        return;
    }
    rc = machine_checkpoint_begin(r->machine, &c);
    if (rc == HF_OK) {
        rc = checkpoint_run(c);
        machine_checkpoint_end(r->machine, c, rc == HF_OK);
    }
    if (rc == HF_OK) {
        witness_begin(r);
        rc = witness_end(r);
    }
    if (rc != HF_OK) {
        node_note(
            r, RAFTLOG_ERROR,
            "the last checkpoint failed: %s: the log is replayed at the next start",
            status_text(rc));
    }
}

bool applier_busy(const struct raftlog *r)
{
    return r->checkpoint != NULL;
}

void applier_yield(struct raftlog *r, enum yield_reason why)
{
    (void)why;
    r->checkpoint_pace.hurry = true;
}
