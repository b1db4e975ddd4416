/* driver.c: see driver.h.
 *
 * Every public call does two things: it feeds one event to the core, whose consequences
 * come back at once through core_events below (vote to disk, entries to the log,
 * messages out); then it settles (driver_settle.c). driver_receive.c takes messages,
 * driver_member.c changes who belongs to the cluster, driver_snapshot.c cuts the log
 * and replaces it by a whole state. */
#include "raftlog/consensus/driver_state.h"

#include "proto/check.h"
#include "proto/planted.h"
#include "proto/last_copy.h"
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

static const struct core_events driver_core_events;

/* ---- small things ---- */

int64_t driver_now_ms(const struct driver *d)
{
    return d->config.callbacks->mono_ms(d->config.ctx);
}

/* Planted faults that are also there for the simulator, by their control. */
static uint32_t planted_controls(void)
{
    return (PLANTED(answer_before_commit) ? 1u << CONTROL_COMMIT_EARLY : 0) |
           (PLANTED(answer_before_sync) ? 1u << CONTROL_ANSWER_EARLY : 0) |
           (PLANTED(vote_not_synced) ? 1u << CONTROL_VOTE_UNSYNCED : 0) |
           (PLANTED(apply_again) ? 1u << CONTROL_APPLY_AGAIN : 0);
}

bool driver_control(const struct driver *d, unsigned bit)
{
    return (d->config.disabled_guards & 1u << bit) != 0;
}

void driver_fail(struct driver *d, const char *what, const char *why,
                 const char *remedy)
{
    if (!d->failed) {
        d->failed = true;
        d->config.callbacks->fatal(d->config.ctx, what, why, remedy);
    }
}

void driver_fail_write(struct driver *d, const char *what, int rc)
{
    driver_fail(d, what, disk_status_text(rc),
                "check the disk, then restart the node");
}

bool driver_stepped(struct driver *d, int rc)
{
    if (rc == HF_E_MEMORY_LOW) {
        driver_fail(d, "cannot append to the log", "out of memory",
                    "give the node more memory and restart it");
    } else if (rc == HF_E_CORRUPT) {
        driver_fail(d, "the log contradicts the leader's",
                    "a committed entry differs from the leader's entry",
                    "compare the nodes' digests; remove the data directory and let "
                    "the node rejoin" LAST_COPY_WARNING);
    }
    return !d->failed;
}

void driver_enter(struct driver *d)
{
    CHECK(!d->busy);
    d->busy = true;
}

void driver_leave(struct driver *d)
{
    d->busy = false;
}

/* ---- what the core asks for ---- */

static int on_vote(void *ctx, uint64_t term, uint64_t voted_for)
{
    struct driver *d = ctx;
    int rc;

    if (driver_control(d, CONTROL_VOTE_UNSYNCED)) {
        return HF_OK;
    }
    d->writer.term = term;
    d->writer.voted_for = voted_for;
    /* The first vote makes an empty disk a member's, which its identity says next (N3). */
    if (!d->writer.blocking && d->journal.vote.generation > 0) {
        return HF_OK;
    }
    rc = journal_vote(&d->journal, term, voted_for);
    if (rc != HF_OK) {
        driver_fail_write(d, "term and vote cannot be written", rc);
    }
    return rc;
}

static bool is_sealed(const struct driver *d, const struct core_entry *e)
{
    return e->type != RECORD_COMMAND || e->len == 0 ||
           d->config.callbacks->sealed == NULL ||
           d->config.callbacks->sealed(d->config.ctx, slice_of(e->payload, e->len));
}

static int on_entries(void *ctx, uint64_t index, struct core_entry *entries,
                      uint32_t count)
{
    struct driver *d = ctx;
    bool sealed = true;

    for (uint32_t i = 0; i < count; i++) {
        d->membership_changed |= entries[i].type == RECORD_CHANGE;
        sealed = sealed && is_sealed(d, &entries[i]);
    }
    if (!sealed) {
        for (uint32_t i = 0; i < count; i++) {
            free(entries[i].payload);
        }
        driver_fail(d, "an entry of the log was not written",
                    "its checksum is wrong: the memory of this node or of the leader "
                    "is corrupting data",
                    "check the memory of both, then restart this node");
        return HF_E_IO;
    }
    return journal_append(&d->journal, index, entries, count);
}

static void on_append(void *ctx, uint64_t to, uint64_t previous, uint32_t count)
{
    struct driver *d = ctx;
    struct follower *f = followers_get(&d->followers, to, d);

    if (f != NULL) {
        outflow_request(&f->out, previous, count, driver_now_ms(d));
    }
}

static void on_send(void *ctx, uint64_t to, struct rpc *m)
{
    struct driver *d = ctx;

    if (m->type == RPC_VOTE && m->vote.pre_vote && driver_yields(d)) {
        return;
    }
    if (m->type == RPC_APPEND_RESULT && to == d->leader_id &&
        m->term == d->leader_term) {
        m->append_result.echo = d->leader_clock;
        d->answered_ms = driver_now_ms(d);
        if (m->append_result.rejected == 0) {
            d->work.confirmation = *m;
        }
    }
    if (m->type == RPC_TIMEOUT_NOW) {
        d->handed_term = m->term;
    }
    driver_send(d, to, m);
}

static void on_need_state(void *ctx, uint64_t to)
{
    struct driver *d = ctx;
    struct follower *p = followers_get(&d->followers, to, d);

    if (p != NULL) {
        p->needs_state = p->needed_state = p->awaits_state = true;
        p->out.active = false;
    }
}

static const struct core_events driver_core_events = {
    .vote = on_vote,
    .entries = on_entries,
    .append = on_append,
    .send = on_send,
    .need_state = on_need_state,
};

/* ---- life ---- */

static struct journal_config journal_config_of(const struct driver_config *config,
                                               void *ctx)
{
    return (struct journal_config){
        .disk = config->disk,
        .log_id = config->log_id,
        .cache_bytes = config->cache_bytes,
        .segment_bytes = config->segment_bytes,
        .raft_id = config->raft_id,
        .events = {.stored = driver_on_stored,
                   .overlap_due = driver_on_overlap_due,
                   .fatal = driver_on_fatal},
        .ctx = ctx,
    };
}

int driver_found(const struct driver_config *config, const struct membership *m)
{
    struct journal_config journal = journal_config_of(config, NULL);

    return journal_found(&journal, m);
}

int driver_seed(const struct driver_config *config, const struct snapshot_mark *mark, uint64_t term)
{
    struct journal_config journal = journal_config_of(config, NULL);

    CHECK(term >= mark->term);
    return journal_seed(&journal, mark, term);
}

static int start_core(struct driver *d, char *why, size_t size)
{
    struct core_state state = {
        .term = d->journal.vote.term,
        .voted_for = d->journal.vote.voted_for,
        .mark = d->journal.mark.mark.index > 0 ? &d->journal.mark.mark : NULL,
        .first = wal_first(d->journal.wal),
        .count = wal_last(d->journal.wal) + 1 - wal_first(d->journal.wal),
    };
    struct core_entry *entries = calloc(state.count + 1, sizeof *entries);
    struct slice payload;
    int rc;

    if (entries == NULL) {
        (void)snprintf(why, size, "out of memory");
        return HF_E_MEMORY_LOW;
    }
    for (uint64_t i = 0; i < state.count; i++) {
        entries[i].term = wal_term(d->journal.wal, state.first + i);
        entries[i].type = (uint8_t)wal_type(d->journal.wal, state.first + i);
        if (entries[i].type == RECORD_CHANGE &&
            wal_payload(d->journal.wal, state.first + i, &payload)) {
            entries[i].payload = (uint8_t *)payload.data;
            entries[i].len = payload.len;
        }
    }
    state.entries = entries;
    d->writer.term = state.term;
    d->writer.voted_for = state.voted_for;
    d->writer.blocking = true;
    rc = core_start(d->core, driver_core_ms(d), &state);
    d->writer.blocking = false;
    free(entries);
    if (rc != HF_OK) {
        (void)snprintf(why, size, "the log cannot be started: %s", status_text(rc));
    }
    return rc;
}

/* The core takes the newest membership entry for uncommitted; when the state holds it,
 * it is not. */
static int start_membership(struct driver *d, char *why, size_t size)
{
    uint64_t index = core_uncommitted(d->core);
    struct membership m;
    int rc = HF_OK;

    if (index != 0 && index <= d->applied) {
        journal_change(&d->journal, index, &m);
        rc = core_committed(d->core, driver_core_ms(d), index, &m);
    }
    if (rc != HF_OK) {
        (void)snprintf(why, size, "out of memory");
    }
    return rc;
}

static void driver_free(struct driver *d)
{
    core_close(d->core);
    journal_done(&d->journal);
    pending_done(&d->pending);
    followers_done(&d->followers);
    free(d);
}

static int open_journal(struct driver *d, uint64_t applied, char *why, size_t size)
{
    struct journal_config config = journal_config_of(&d->config, d);
    bool behind = false;
    int rc = journal_open(&d->journal, &config, applied, &behind, why, size);

    d->applied = applied;
    if (rc == HF_OK && behind) {
        d->quiet_until = applied;
    }
    if (rc == HF_OK && driver_control(d, CONTROL_APPLY_AGAIN)) {
        d->applied = wal_first(d->journal.wal) - 1;
    }
    return rc;
}

static int open_core(struct driver *d, char *why, size_t size)
{
    struct core_config config = {
        .raft_id = d->config.raft_id,
        .address = d->address,
        .election_ms = d->config.election_ms,
        .heartbeat_ms = d->config.heartbeat_ms,
        .seed = d->config.seed,
        .disabled_guards = d->config.disabled_guards,
        .events = &driver_core_events,
        .ctx = d,
    };
    int rc = core_open(&config, &d->core);

    if (rc != HF_OK) {
        (void)snprintf(why, size, "out of memory");
        return rc;
    }
    rc = start_core(d, why, size);
    return rc != HF_OK ? rc : start_membership(d, why, size);
}

int driver_open(const struct driver_config *config, uint64_t applied,
                struct driver **out, char *why, size_t size)
{
    struct driver *d = calloc(1, sizeof *d);
    int rc;

    CHECK(config->raft_id != 0);
    CHECK(strlen(config->address) < DRIVER_ADDRESS_BYTES);
    if (d == NULL) {
        (void)snprintf(why, size, "out of memory");
        return HF_E_MEMORY_LOW;
    }
    d->config = *config;
    d->config.disabled_guards |= planted_controls();
    (void)snprintf(d->address, sizeof d->address, "%s", config->address);
    d->config.address = d->address;
    d->leader_ms = d->campaign_ms = -1;
    d->opened_ms = driver_now_ms(d);
    rc = open_journal(d, applied, why, size);
    if (rc == HF_OK) {
        rc = open_core(d, why, size);
    }
    if (rc != HF_OK) {
        driver_free(d);
        return rc;
    }
    core_membership(d->core, &d->membership);
    d->membership_changed = true;
    *out = d;
    return HF_OK;
}

void driver_close(struct driver *d)
{
    if (d == NULL) {
        return;
    }
    CHECK(driver_idle(d));
    driver_enter(d);
    pending_abandon(&d->pending);
    driver_leave(d);
    driver_free(d);
}

bool driver_idle(const struct driver *d)
{
    return !d->writer.busy && wal_idle(d->journal.wal);
}

void driver_abstain(struct driver *d, bool abstain)
{
    d->abstains = abstain;
}

void driver_set_pace(struct driver *d, bool stands_last, int64_t sync_ms)
{
    d->stands_last = stands_last;
    d->sync_ms = sync_ms;
}

/* ---- propose ---- */

/* This node leads, has begun its term, and is not handing leadership over. */
static bool takes_entries(const struct driver *d)
{
    return !d->failed && core_role(d->core) == CORE_LEADER &&
           d->barrier_term == core_term(d->core) && d->transferee == 0 &&
           core_transferee(d->core) == 0;
}

static int submit(struct driver *d, bool permitted, struct slice data,
                  void (*done)(void *ctx, int status), void *ctx)
{
    uint8_t *payload = NULL;
    int rc;

    if (d->failed) {
        return HF_E_IO;
    }
    if (data.len > RECORD_PAYLOAD_MAX) {
        return HF_E_TOO_LARGE;
    }
    if (!permitted) {
        return HF_E_NOT_LEADER;
    }
    rc = pending_reserve(&d->pending);
    if (rc != HF_OK) {
        return rc;
    }
    if (data.len > 0) {
        payload = malloc(data.len);
        if (payload == NULL) {
            return HF_E_MEMORY_LOW;
        }
        memcpy(payload, data.data, data.len);
    }
    driver_enter(d);
    rc = core_submit(d->core, driver_core_ms(d), RECORD_COMMAND, payload, data.len);
    if (driver_stepped(d, rc) && rc == HF_OK) {
        pending_add(&d->pending, wal_last(d->journal.wal), core_term(d->core), done,
                    ctx);
    }
    driver_settle(d);
    driver_leave(d);
    return d->failed ? HF_E_IO : rc;
}

int driver_submit(struct driver *d, struct slice data,
                  void (*done)(void *ctx, int status), void *ctx)
{
    return submit(d, driver_serving(d), data, done, ctx);
}

int driver_submit_unapplied(struct driver *d, struct slice data,
                            void (*done)(void *ctx, int status), void *ctx)
{
    return submit(d, takes_entries(d), data, done, ctx);
}

uint32_t driver_in_flight(const struct driver *d)
{
    return (uint32_t)d->pending.count;
}

bool driver_writing(const struct driver *d)
{
    return wal_stored(d->journal.wal) < wal_last(d->journal.wal);
}

/* ---- state ---- */

enum driver_role driver_role(const struct driver *d)
{
    switch (core_role(d->core)) {
    case CORE_LEADER:
        return DRIVER_LEADER;
    case CORE_CANDIDATE:
        return DRIVER_CANDIDATE;
    case CORE_FOLLOWER:
        break;
    }
    return DRIVER_FOLLOWER;
}

bool driver_serving(const struct driver *d)
{
    return takes_entries(d) && d->applied >= d->barrier_index;
}

int64_t driver_quorum_age_ms(const struct driver *d)
{
    int64_t now = driver_now_ms(d);
    int64_t followed;

    if (core_role(d->core) != CORE_LEADER || d->barrier_term != core_term(d->core)) {
        return INT64_MAX;
    }
    followed =
        followers_majority_ms(&d->followers, &d->membership, d->config.raft_id, now);
    return followed < 0 ? INT64_MAX : now - followed;
}

bool driver_has_answered(const struct driver *d, uint64_t raft_id)
{
    return followers_answered_within(&d->followers, raft_id, driver_now_ms(d),
                                     d->config.election_ms);
}

bool driver_may_read(const struct driver *d, int64_t since_ms)
{
    int64_t age = driver_quorum_age_ms(d);

    if (!driver_serving(d) || age == INT64_MAX) {
        return false;
    }
    if (driver_now_ms(d) - age > since_ms) {
        return true;
    }
    /* Whoever follows votes for nobody else during the lease, unless he is told that the
     * leader wants it: then only what is heard after the read counts.
     * That message may be on its way for long. */
    return d->handed_term != core_term(d->core) && driver_is_followed(d);
}

bool driver_is_followed(const struct driver *d)
{
    return driver_serving(d) && driver_quorum_age_ms(d) < driver_lease_ms(d);
}

int64_t driver_leader_age_ms(const struct driver *d)
{
    if (core_role(d->core) == CORE_LEADER) {
        return 0;
    }
    return d->leader_ms < 0 ? INT64_MAX : driver_now_ms(d) - d->leader_ms;
}

uint64_t driver_durable_term(const struct driver *d)
{
    return driver_vote_pending(d) ? d->journal.vote.term : core_term(d->core);
}

struct driver_progress driver_progress(const struct driver *d)
{
    return (struct driver_progress){
        .writes = d->writer.finished,
        .stored = wal_stored(d->journal.wal),
        .committed = MAX(d->leader_commit, driver_commit(d)),
        .current = journal_term(&d->journal, d->applied) == core_term(d->core),
    };
}

uint64_t driver_leader(const struct driver *d)
{
    return core_leader(d->core);
}

uint64_t driver_term(const struct driver *d)
{
    return core_term(d->core);
}

uint64_t driver_applied(const struct driver *d)
{
    return d->applied;
}

/* After a start the core learns only from a leader what is committed; what the state
 * holds is. */
uint64_t driver_commit(const struct driver *d)
{
    uint64_t commit = core_commit(d->core);

    return commit > d->applied ? commit : d->applied;
}

uint64_t driver_last_index(const struct driver *d)
{
    return wal_last(d->journal.wal);
}

uint64_t driver_first_index(const struct driver *d)
{
    return wal_first(d->journal.wal);
}

uint64_t driver_match(const struct driver *d, uint64_t raft_id)
{
    return core_match(d->core, raft_id);
}

const struct membership *driver_membership(const struct driver *d)
{
    return &d->membership;
}

uint64_t driver_membership_index(const struct driver *d)
{
    return core_committed_index(d->core);
}
