/* driver_snapshot.c: when the log may be cut, and how a whole state takes its place. */
#include "raftlog/consensus/driver_state.h"
#include "proto/planted.h"

int driver_snapshot(struct driver *d, uint64_t index, uint64_t trailing_bytes)
{
    struct journal *j = &d->journal;
    struct snapshot_mark mark;
    struct driver_writer *w = &d->writer;

    if (d->failed) {
        return HF_E_IO;
    }
    if (index > d->applied) {
        return HF_E_INVALID_ARGUMENT;
    }
    if (index <= j->mark.mark.index) {
        return HF_OK;
    }
    if (index > core_stored(d->core) || index > wal_stored(j->wal) || w->mark_len > 0) {
        return HF_E_CONFLICT; /* The log is behind the state, or a mark is being written. */
    }
    mark.index = index;
    mark.term = wal_term(j->wal, index);
    journal_membership_at(j, index, &mark.membership_index, &mark.membership);
    w->cut = journal_cut_for(j, index, trailing_bytes, d->hold);
    w->mark = j->mark;
    w->mark_len = snapmark_prepare(&w->mark, &mark, wal_segment_of(j->wal, w->cut + 1), false,
                                   w->mark_data);
    driver_enter(d);
    if (PLANTED(mark_on_loop)) {
        (void)snapmark_write(&j->mark, &mark, w->mark.segment, false);
    }
    if (PLANTED(cut_before_mark) || PLANTED(mark_on_loop)) {
        driver_cut(d);
    }
    driver_settle(d);
    driver_leave(d);
    return d->failed ? HF_E_IO : HF_OK;
}

void driver_cut(struct driver *d)
{
    struct driver_writer *w = &d->writer;

    w->mark_len = 0;
    if (driver_stepped(d, core_snapshot(d->core, driver_core_ms(d), &w->mark.mark,
                                        w->mark.mark.index - w->cut))) {
        journal_cut(&d->journal, w->cut);
    }
}

uint64_t driver_cached_bytes(const struct driver *d)
{
    return wal_cached_bytes(d->journal.wal);
}

uint64_t driver_log_bytes(const struct driver *d)
{
    const struct snapmark *newest = d->writer.mark_len > 0 ? &d->writer.mark : &d->journal.mark;

    return wal_bytes_above(d->journal.wal, newest->mark.index);
}

uint64_t driver_bytes_above(const struct driver *d, uint64_t index)
{
    return wal_bytes_above(d->journal.wal, index);
}

int driver_mark(struct driver *d, uint64_t index, struct snapshot_mark *mark)
{
    if (index > d->applied || index < d->journal.mark.mark.index ||
        journal_term(&d->journal, index) == 0) {
        return HF_E_INVALID_ARGUMENT;
    }
    mark->index = index;
    mark->term = journal_term(&d->journal, index);
    journal_membership_at(&d->journal, index, &mark->membership_index,
                          &mark->membership);
    return HF_OK;
}

void driver_hold(struct driver *d, uint64_t index)
{
    d->hold = index;
}

void driver_transfer_done(struct driver *d, uint64_t raft_id)
{
    struct follower *p = followers_find(&d->followers, raft_id);

    if (p != NULL) {
        p->transferring = false;
    }
}

bool driver_lacks_state(const struct driver *d, uint64_t raft_id)
{
    const struct follower *p = followers_find(&d->followers, raft_id);

    return core_role(d->core) == CORE_LEADER && p != NULL && p->needed_state &&
           driver_match(d, raft_id) + 1 < driver_first_index(d);
}

/* The core has dropped its log for this state: mark, state and log follow. */
static bool install(struct driver *d, const struct snapshot_mark *mark,
                    int (*swap)(void *ctx), void *ctx)
{
    const char *what;
    int rc = journal_install(&d->journal, mark, swap, ctx, &what);

    if (rc != HF_OK) {
        driver_fail_write(d, what, rc);
        return false;
    }
    d->applied = mark->index;
    pending_lose(&d->pending, 0);
    pending_run(&d->pending);
    return driver_stepped(d, core_installed(d->core, driver_core_ms(d), mark));
}

/* A newer state than the own one; or the same, when the log has lost what leads there.
 */
static bool is_wanted(const struct driver *d, uint64_t index)
{
    return index > d->applied ||
           (index == d->applied && wal_last(d->journal.wal) < index);
}

int driver_install(struct driver *d, uint64_t from, uint64_t term,
                   const struct snapshot_mark *mark, int (*swap)(void *ctx), void *ctx)
{
    bool taken = false;
    int rc = HF_E_CONFLICT;

    if (d->failed) {
        return HF_E_IO;
    }
    if (from == 0 || from == d->config.raft_id || mark->index == 0 || mark->term == 0 ||
        mark->term > term || mark->membership.count == 0) {
        return HF_E_INVALID_ARGUMENT;
    }
    if (!is_wanted(d, mark->index) || term < core_term(d->core) ||
        (core_role(d->core) == CORE_LEADER && term == core_term(d->core))) {
        return HF_E_CONFLICT;
    }
    if (d->writer.busy || d->writer.mark_len > 0 || driver_vote_pending(d)) {
        return HF_E_NO_LEADER;
    }
    driver_enter(d);
    d->writer.blocking = true;
    d->leader_ms = driver_now_ms(d);
    if (driver_stepped(
            d, core_install(d->core, driver_core_ms(d), from, term, mark, &taken)) &&
        taken && install(d, mark, swap, ctx)) {
        rc = HF_OK;
    }
    d->writer.blocking = false;
    driver_settle(d);
    driver_leave(d);
    return d->failed ? HF_E_IO : rc;
}

int driver_adopt(struct driver *d, uint64_t sender_term, const struct snapshot_mark *mark,
                 int (*swap)(void *ctx), void *ctx)
{
    uint64_t leader = driver_leader(d);

    if (d->failed) {
        return HF_E_IO;
    }
    if (core_role(d->core) == CORE_LEADER || !is_wanted(d, mark->index)) {
        return HF_E_CONFLICT;
    }
    if (leader == 0 || core_term(d->core) < sender_term) {
        return HF_E_NO_LEADER;
    }
    return driver_install(d, leader, core_term(d->core), mark, swap, ctx);
}
