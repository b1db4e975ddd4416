/* compare.c: whether this node's state is that of the others.
 *
 * The digest is one number over all records of the state at one log index. It is made
 * on request, and whenever cluster time passes a multiple of compare_ms: that is at the
 * same entry on every node, without a word between them. It goes out with the reports
 * (report.c). When a majority of the voters has one value at an index and this node
 * another, its disk or memory gave back other bytes than were written (LMDB has no
 * checksums), or it decided differently. So it serves nobody and elects nobody from
 * then on, and is filled anew when a leader does without it.
 *
 * A node that doubts its state does not wait for that. Its reports name a cluster time in the near
 * future, and all nodes take a digest at the entry that passes it, or without one if they are idle.
 *
 * Nodes of different versions are compared too: what a state holds depends on the level of
 * the cluster and never on the program (level.h). A damaged message needs no majority, because it has
 * a checksum (repair.h). Indexes have none, so if two nodes of three have damaged ones, no node
 * is outvoted; `holdfast cluster digest` shows three digests then. */
#include "raftlog/node/node.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "raftlog/image/digest.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define COMPARE_FLUSH_MS 5000 /* before a comparison, the write buffer is drained */
#define VERIFY_PAUSE_MS  60000 /* after a digest that has failed */
#define CALL_NOTICE_MS   1000  /* from a call for a comparison to its time, and on to the digest of an idle node */
#define DOUBT_PAUSE_MS   5000

uint32_t compare_program(void)
{
    /* How digests are made. Release 0.1.0 took its own number for that. */
    static const char version[] = "0.1.0";

    return crc32c(0, version, sizeof version);
}

/* A halted node is refilled in any case if the others get past its failure. */
void compare_damaged(struct raftlog *r, const char *how)
{
    if (r->life.trust != NODE_SOUND) {
        return;
    }
    node_set_trust(r, NODE_DIVERGED);
    node_note(
        r, RAFTLOG_ERROR,
        "the state in %s is damaged: %s: check the disk and memory; this node serves "
        "no clients until %s",
        r->config.dir, how,
        r->config.auto_rejoin ? "it has resynced from the others"
                              : "you stop it, remove its data directory and add it again");
    report_all(r);
}

void compare_judge(struct raftlog *r)
{
    const struct membership *m;
    uint32_t voters = 0;
    uint32_t others = 0;
    uint64_t value = 0;
    uint32_t i;

    if (r->driver == NULL || r->compare.index == 0 || node_is_damaged(r)) {
        return;
    }
    m = driver_membership(r->driver);
    for (i = 0; i < m->count; i++) {
        const struct peer_report *p = report_of(r, m->members[i].raft_id);

        if (m->members[i].role != MEMBER_VOTER) {
            continue;
        }
        voters++;
        if (p != NULL && p->digest_index == r->compare.index && p->digest == r->compare.value &&
            r->compare.called_ms != 0) {
            r->compare.doubt_pause_ms = r->compare.called_ms = 0;
        }
        if (m->members[i].raft_id == r->raft_id || p == NULL ||
            p->digest_index != r->compare.index || p->digest == r->compare.value ||
            (others > 0 && p->digest != value)) {
            continue;
        }
        value = p->digest;
        others++;
    }
    /* A damaged message explains a different digest, and a repair keeps the node serving. If such
     * nodes stopped instead, one damaged message on each would stop the cluster for good. */
    if (r->compare.saw_damage) {
        return;
    }
    if (others > voters / 2) {
        char how[128];

        (void)snprintf(how, sizeof how,
                       "at entry %" PRIu64 " it differs from the state of a majority "
                       "of the nodes",
                       r->compare.index);
        compare_damaged(r, how);
    }
}

/* ---- the digest ---- */

static void digest_work(uv_work_t *work)
{
    struct raftlog *r = work->data;

    r->compare.status = digest_run(r->compare.digest, &r->compare.run_index, &r->compare.run_value,
                                  &r->compare.stop);
}

static void digest_after(uv_work_t *work, int status)
{
    struct raftlog *r = work->data;
    const bool saw_damage = repair_end_check(r, &r->compare.check);

    CHECK(status == 0);
    machine_digest_end(r->machine, r->compare.digest);
    r->compare.digest = NULL;
    if (r->compare.status == HF_OK) {
        r->compare.index = r->compare.run_index;
        r->compare.value = r->compare.run_value;
        r->compare.saw_damage = saw_damage;
        r->compare.verified_ms = saw_damage ? 0 : r->compare.begun_ms;
        report_all(r);
        compare_judge(r);
    } else if (r->compare.status == HF_E_CORRUPT) {
        compare_damaged(r, "it cannot be read completely");
    } else if (r->compare.stop && !node_is_stopping(r)) {
        r->compare.status = HF_E_DISK_LOW;
        node_note(r, RAFTLOG_WARN, "a digest was cancelled because space is short");
    }
    if (r->compare.done != NULL) {
        r->compare.done(r->compare.ctx, r->compare.status, r->compare.run_index,
                       r->compare.run_value);
    }
}

static int digest_begin(struct raftlog *r)
{
    int rc = machine_digest_begin(r->machine, &r->compare.digest);

    if (rc == HF_OK) {
        repair_begin_check(r, &r->compare.check);
        digest_use_check(r->compare.digest, &r->compare.check);
        r->compare.begun_ms = node_mono(r);
        r->compare.stop = false;
        r->compare.work.data = r;
        CHECK(uv_queue_work(r->loop, &r->compare.work, digest_work, digest_after) == 0);
    }
    return rc;
}

bool compare_busy(const struct raftlog *r)
{
    return r->compare.digest != NULL;
}

void compare_yield(struct raftlog *r, enum yield_reason why)
{
    (void)why;
    r->compare.stop = true;
}

static int digest_admit(const struct raftlog *r)
{
    if (!node_may(r, MAY_BEGIN_WORK) || r->machine == NULL) {
        return HF_E_UNAVAILABLE;
    }
    if (node_is_halted(r) && machine_is_in_entry(r->machine)) {
        return HF_E_UNAVAILABLE; /* A digest would wait for the end of an entry that does not end. */
    }
    return r->compare.digest != NULL || replica_staged(r) ? HF_E_CONFLICT : HF_OK;
}

int raftlog_digest(struct raftlog *r,
                   void (*done)(void *ctx, int status, uint64_t index, uint64_t digest),
                   void *ctx)
{
    int rc = r->compare.waits ? HF_E_CONFLICT : digest_admit(r);

    if (rc != HF_OK) {
        return rc;
    }
    r->compare.done = done;
    r->compare.ctx = ctx;
    r->compare.waits = applier_prepare_view(r);
    return r->compare.waits ? HF_OK : digest_begin(r);
}

void compare_verify(struct raftlog *r)
{
    if (!compare_busy(r) &&
        (r->compare.status == HF_OK || node_mono(r) - r->compare.begun_ms > VERIFY_PAUSE_MS)) {
        (void)raftlog_digest(r, NULL, NULL); /* The caller asks again. */
    }
}

static bool compares(const struct raftlog *r)
{
    return r->config.compare_ms > 0 && r->driver != NULL &&
           driver_membership(r->driver)->count > 1;
}

/* The periodic digest cannot wait, because all nodes take it at the same entry. */
static bool comparison_is_near(const struct raftlog *r)
{
    int64_t period = (int64_t)r->config.compare_ms;

    return compares(r) && node_may(r, MAY_BEGIN_WORK) &&
           period - machine_cluster_ms(r->machine) % period <= COMPARE_FLUSH_MS;
}

/* ---- comparisons that a node calls for ---- */

void compare_doubt(struct raftlog *r)
{
    r->compare.doubt_pause_ms = DOUBT_PAUSE_MS;
}

void compare_call(struct raftlog *r)
{
    r->compare.called_ms = raftlog_now_ms(r) + CALL_NOTICE_MS;
    compare_hear_call(r, r->compare.called_ms);
    report_all(r);
}

/* A call comes to nothing if the others are down or busy, so it is repeated, ever more rarely. */
static void call_if_due(struct raftlog *r)
{
    struct compare *c = &r->compare;

    if (c->doubt_pause_ms == 0 || r->leader_id == 0 || !r->pace.caught_up || compare_busy(r) ||
        !node_may(r, MAY_SERVE) || driver_membership(r->driver)->count < 2 ||
        raftlog_now_ms(r) < c->called_ms + c->doubt_pause_ms) {
        return;
    }
    c->doubt_pause_ms *= c->called_ms != 0 ? 2 : 1;
    compare_call(r);
}

/* The time of the latest call, unless this node has answered it; else 0. */
static int64_t open_call_ms(const struct raftlog *r)
{
    return r->compare.latest_call_ms > r->compare.answered_ms ? r->compare.latest_call_ms : 0;
}

void compare_hear_call(struct raftlog *r, int64_t called_ms)
{
    r->compare.latest_call_ms = MAX(r->compare.latest_call_ms, called_ms);
}

/* An entry that is not applied yet may be the one at which the others have taken their digests. */
static void answer_call_if_idle(struct raftlog *r)
{
    if (open_call_ms(r) != 0 && raftlog_now_ms(r) - CALL_NOTICE_MS > open_call_ms(r) &&
        r->driver != NULL && driver_readable(r->driver) == driver_last_index(r->driver)) {
        r->compare.answered_ms = open_call_ms(r);
        compare_verify(r);
    }
}

/* ---- the right moment ---- */

void compare_tick(struct raftlog *r)
{
    int rc;

    call_if_due(r);
    answer_call_if_idle(r);
    if (!r->compare.waits) {
        if (comparison_is_near(r) || (open_call_ms(r) != 0 && digest_admit(r) == HF_OK)) {
            (void)applier_flush(r);
        }
        return;
    }
    rc = digest_admit(r);
    if (rc == HF_OK && applier_prepare_view(r)) {
        return;
    }
    r->compare.waits = false;
    rc = rc == HF_OK ? digest_begin(r) : rc;
    if (rc != HF_OK && r->compare.done != NULL) {
        r->compare.done(r->compare.ctx, rc, 0, 0);
    }
}

void compare_applied(struct raftlog *r, int64_t before_ms)
{
    int64_t period = (int64_t)r->config.compare_ms;
    const int64_t now_ms = machine_cluster_ms(r->machine);
    const bool is_called = open_call_ms(r) != 0 && now_ms >= open_call_ms(r);
    const bool is_periodic =
        period > 0 && before_ms > 0 && before_ms / period != now_ms / period && compares(r);

    if (is_called) {
        r->compare.answered_ms = open_call_ms(r);
    }
    /* What cannot be now is in the next period. */
    if ((is_called || is_periodic) && !r->compare.waits && digest_admit(r) == HF_OK) {
        r->compare.done = NULL;
        (void)digest_begin(r);
    }
}
