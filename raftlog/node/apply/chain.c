/* chain.c: see chain.h. */
#include "raftlog/node/node.h"

#include "proto/planted.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* A node that the majority has confirmed ignores differences for this long, because the frames of
 * the diverged peer keep coming until that one is refilled. */
#define QUIET_MS     500
#define UNDECIDED_MS 3000

/* ---- this node's chain ---- */

static bool knows(const struct chain *c, uint64_t index)
{
    return index != 0 && index >= c->first && index <= c->last;
}

/* The index of the result is 0 if the chain there is not known. */
static struct chain_mark own_mark(const struct chain *c, uint64_t index)
{
    return knows(c, index) ? (struct chain_mark){index, c->values[index % CHAIN_KEPT]}
                           : (struct chain_mark){0};
}

static void dispute(struct raftlog *r, uint64_t index)
{
    struct chain *c = &r->chain;

    c->dispute = own_mark(c, index);
    c->is_announced = false;
    c->is_due = true;
}

static void compare(struct raftlog *r, struct chain_mark mark)
{
    struct chain *c = &r->chain;

    if (mark.index > c->last) {
        if (c->awaited.index == 0 || mark.index < c->awaited.index) {
            c->awaited = mark;
        }
    } else if (!knows(c, mark.index)) {
        return;
    } else if (own_mark(c, mark.index).value == mark.value ||
               PLANTED(chains_not_compared)) {
        c->agreed_index = MAX(c->agreed_index, mark.index);
    } else if (c->dispute.index == 0 && !node_is_damaged(r) &&
               node_mono(r) >= c->quiet_until_ms) {
        c->dispute_ms = node_mono(r);
        dispute(r, mark.index);
    }
}

void chain_open(struct raftlog *r)
{
    r->chain = (struct chain){0};
    if (!machine_is_in_entry(r->machine)) {
        chain_applied(r);
    }
}

void chain_applied(struct raftlog *r)
{
    struct chain *c = &r->chain;
    const uint64_t index = machine_applied(r->machine);

    if (index != c->last + 1 && index != c->last) {
        c->first = index;
    } else if (index - c->first >= CHAIN_KEPT) {
        c->first++;
    }
    c->last = index;
    c->values[index % CHAIN_KEPT] = machine_chain(r->machine);
    if (c->awaited.index != 0 && c->awaited.index <= index) {
        const struct chain_mark mark = c->awaited;

        c->awaited.index = 0;
        compare(r, mark);
    }
}

/* ---- frames and reports ---- */

void chain_write_mark(const struct raftlog *r, uint8_t at[CHAIN_MARK_BYTES])
{
    /* A node that knows that it is wrong would only start disputes. */
    const struct chain_mark mark =
        own_mark(&r->chain, node_is_damaged(r) ? 0 : r->chain.last);

    bytes_put_u64(at, mark.index);
    bytes_put_u64(at + 8, mark.value);
}

void chain_hear_mark(struct raftlog *r, const uint8_t at[CHAIN_MARK_BYTES])
{
    compare(r, (struct chain_mark){bytes_get_u64(at), bytes_get_u64(at + 8)});
}

static struct chain_mark answer_for(const struct chain *c, const struct peer_report *p)
{
    const uint64_t asked = p != NULL ? p->chain.dispute.index : 0;

    return own_mark(c, asked != 0 ? MAX(asked, c->first) : 0);
}

static void write_mark(struct bytes_writer *out, struct chain_mark mark)
{
    bytes_write_u64(out, mark.index);
    bytes_write_u64(out, mark.value);
}

static struct chain_mark read_mark(struct bytes_reader *in)
{
    const uint64_t index = bytes_read_u64(in);

    return (struct chain_mark){index, bytes_read_u64(in)};
}

void chain_write_report(const struct raftlog *r, const struct peer_report *p,
                        struct bytes_writer *out)
{
    write_mark(out, r->chain.dispute);
    write_mark(out, answer_for(&r->chain, p));
}

void chain_read_report(struct raftlog *r, struct peer_report *p,
                       struct bytes_reader *in)
{
    p->chain.dispute = read_mark(in);
    p->chain.answer = read_mark(in);
    compare(r, p->chain.dispute);
    r->chain.is_due = true;
}

/* ---- disputes ---- */

/* What a voter has said about the disputed entry or a later one; index 0 = nothing. Peers that
 * have noticed the difference at the same entry have answered before they were asked. */
static struct chain_mark testimony(const struct raftlog *r, const struct member *member)
{
    const struct peer_report *p = report_of(r, member->raft_id);
    const struct chain_mark own = r->chain.dispute;

    if (member->role != MEMBER_VOTER) {
        return (struct chain_mark){0};
    }
    if (member->raft_id == r->raft_id) {
        return own;
    }
    if (p != NULL && p->chain.dispute.index == own.index) {
        return p->chain.dispute;
    }
    return p != NULL && p->chain.answer.index >= own.index ? p->chain.answer
                                                           : (struct chain_mark){0};
}

static uint32_t count_voters_with(const struct raftlog *r, struct chain_mark mark)
{
    const struct membership *m = driver_membership(r->driver);
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct chain_mark said = testimony(r, &m->members[i]);

        count += said.index == mark.index && said.value == mark.value;
    }
    return count;
}

static void end_dispute(struct raftlog *r)
{
    struct chain *c = &r->chain;

    c->dispute.index = 0;
    c->is_logged = false;
    c->quiet_until_ms = node_mono(r) + QUIET_MS;
}

static void diverge(struct raftlog *r)
{
    char how[128];

    (void)snprintf(how, sizeof how,
                   "at entry %" PRIu64
                   " or before, it has led to another outcome than on a "
                   "majority of the nodes",
                   r->chain.dispute.index);
    end_dispute(r);
    compare_damaged(r, how);
    if (r->serving) {
        node_note(
            r, RAFTLOG_ERROR,
            "this node was the leader, so its responses to the requests in the entries "
            "%" PRIu64 " to %" PRIu64 " may have been wrong",
            MAX(r->chain.agreed_index + 1, r->chain.first), r->chain.last);
    }
}

static void judge(struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    const uint32_t majority = membership_voters(m) / 2 + 1;
    struct chain *c = &r->chain;
    uint64_t later_index = 0;

    if (count_voters_with(r, c->dispute) >= majority) {
        end_dispute(r);
        return;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const struct chain_mark said = testimony(r, &m->members[i]);

        if (said.index == c->dispute.index && count_voters_with(r, said) >= majority) {
            diverge(r);
            return;
        }
        if (said.index > c->dispute.index) {
            later_index = MAX(later_index, said.index);
        }
    }
    /* A voter no longer knows the disputed entry. A later one shows the same difference. */
    if (later_index != 0 && later_index <= c->last) {
        dispute(r, c->last);
    }
}

static void answer_peers(struct raftlog *r)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct peer_report *p = &r->reports[i];
        struct peer_link *l;

        if (p->chain.dispute.index == p->chain.answered_index ||
            answer_for(&r->chain, p).index == 0) {
            continue;
        }
        l = peer_net_find(r->net, PURPOSE_RAFT, p->raft_id);
        if (l != NULL) {
            p->chain.answered_index = p->chain.dispute.index;
            report_send(r, l);
        }
    }
}

void chain_turn(struct raftlog *r)
{
    struct chain *c = &r->chain;

    c->is_due = false;
    if (r->driver == NULL || !node_may(r, MAY_HEAR_PEERS)) {
        return;
    }
    if (c->dispute.index != 0) {
        judge(r);
    }
    if (c->dispute.index != 0 && !c->is_announced) {
        c->is_announced = true;
        report_all(r);
    }
    answer_peers(r);
}

bool chain_is_undecided(const struct raftlog *r)
{
    return r->chain.dispute.index != 0 &&
           node_mono(r) - r->chain.dispute_ms > UNDECIDED_MS;
}

bool chain_is_contested(const struct raftlog *r)
{
    const struct chain_mark own = r->chain.dispute;
    const struct membership *m = own.index != 0 ? driver_membership(r->driver) : NULL;

    for (uint32_t i = 0; m != NULL && i < m->count; i++) {
        const struct chain_mark said = testimony(r, &m->members[i]);

        if (said.index == own.index && said.value != own.value &&
            report_fresh(r, m->members[i].raft_id) != NULL) {
            return true;
        }
    }
    return false;
}

void chain_tick(struct raftlog *r)
{
    struct chain *c = &r->chain;

    /* This node may have reached a peer's disputed entry, or the voters may have changed. */
    c->is_due = true;
    if (chain_is_undecided(r) && !c->is_logged) {
        c->is_logged = true;
        node_note(r, RAFTLOG_ERROR,
                  "at entry %" PRIu64 " or before, this node and another one have come "
                  "to different outcomes, and no majority shows which state is "
                  "damaged: start or upgrade all voters, and wipe none; if all of them "
                  "run this version, keep their data directories and report this as a "
                  "bug",
                  c->dispute.index);
    }
}
