/* report.c: what nodes tell each other each second and as a link opens: room on the
 * disk, cluster time, the newest digest of the state (compare.c), and how far the disk
 * is. The last is held against what it told before (witness.h).
 *
 * REPORT (big-endian):
 *
 *      0  u8   version = 1
 *      1  u8   flags: 1 the disk is nearly full; of the receiver: 2 its disk forgot
 *              what it told, 4 another process has a copy of it, 8 it may discard its
 *              state (discard.h); 16 the sender's state is damaged; 32 cluster time
 *              stands where most clocks are; 64 the sender shrinks its data file;
 *              128 flag 1 is about its disk and not its quota
 *      2  u64  cluster time, 0 = the sender does not know it
 *     10  u64  the receiver's run that flags 2 and 4 are about: it has been judged
 *     18       the sender's standing: u64 run, start_term, start_last, term, held
 *     58       its newest digest: u32 program, u64 index, u64 value
 *     78  u64  the sender's clock
 *     86  u64  the newest clock of the receiver's that had reached the sender, 0 = none
 *     94  u64  the sender's wall clock
 *    102  u16  lowest, u16 highest level of a cluster that the sender knows (level.h);
 *              zeros from a node that is no member yet
 *    106       where nodes and where clients reach the sender: twice u8 length, text; "" =
 *              it does not know
 *      .  u64  the index of the state that the sender is receiving (replica.h), 0 = none.
 *      .  u8   its condition (pace.h)
 *      .  u32  ms since the clock at 86 reached the sender
 *      .  i32  its worst recent wait in ms, for each of enum pace_wait
 *      .  u8   1 if it is making room by repacking
 *      .  u8   1 if it has repacked lately
 *      .  u8   its security settings (enum health_security)
 *      .  u64  its term, u64 its commit index, u64 the latest SKIP that it knows, u8 flags (1 it asks
 *              for the leadership of a halted cluster, 2 its failing entry was once applied, 4 it
 *              consents to an automatic recovery), and its
 *              failure (failure.h) if it is halted, else a zero
 *      .  u8   1 if it has repaired messages and wants a refill (repair.h)
 *      .  u64  the cluster time at which it calls for a comparison (compare.c), 0 = none
 *      .  u64  the cluster time of leases that it has lost (lost_leases.c), 0 = none
 *      .  u8   1 if it has no room for more leases (space.h)
 *      .  u8   its fullness, u64 by how much its state can grow (space_rule.h)
 *      .  u8   1 if it has no room to catch up, u64 the largest state that its emptied disk could
 *              take (outgrown.h)
 *      .       its disputed mark, and its answer to the receiver (chain.h)
 *      .  u8   1 if its disk is rolled back
 *      .  u64  with flag 8, the last entry that a majority keeps without the receiver (discard_rule.h)
 *      .       zeros up to REPORT_PADDED_BYTES. A link that drops full-sized packets cannot carry
 *              entries, so it shall carry no reports either, even in an idle cluster
 *
 * A report may grow at its end: what is behind the known bytes is not looked at.
 *
 * A member that starts takes part in no election until every other voter has judged its
 * run, or NODE_DOUBT_MS have passed: one that forgot an entry could otherwise elect a
 * leader without it before anybody can say so. One that forgot is mute from then on.
 * It discards its state when a leader permits that. If the only node that could tell is down
 * or late, nobody knows: waiting for it would turn each failure of one node into an outage. */
#include "raftlog/node/node.h"

#include "proto/bytes.h"
#include "proto/planted.h"

#include <inttypes.h>
#include <stdio.h>

#define REPORT_VERSION    1u
#define REPORT_BYTES      106u
#define REPORT_PADDED_BYTES 1500u
#define REPORT_DISK_LOW   1u
#define REPORT_FORGOT     2u
#define REPORT_TWICE      4u
#define REPORT_MAY_DISCARD 8u
#define REPORT_DAMAGED    16u
#define REPORT_SETTLED    32u
#define REPORT_SHRINKS    64u
#define REPORT_DISK_FULL  128u

static struct peer_report *report_place(struct raftlog *r, uint64_t raft_id)
{
    struct peer_report *best = &r->reports[0];
    uint32_t i;

    for (i = 0; i < MEMBERS_MAX; i++) {
        struct peer_report *p = &r->reports[i];

        if (p->raft_id == raft_id) {
            return p;
        }
        if (best->raft_id != 0 && (p->raft_id == 0 || p->heard_ms < best->heard_ms)) {
            best = p;
        }
    }
    *best = (struct peer_report){.raft_id = raft_id};
    return best;
}

const struct peer_report *report_of(const struct raftlog *r, uint64_t raft_id)
{
    uint32_t i;

    for (i = 0; i < MEMBERS_MAX; i++) {
        if (r->reports[i].raft_id == raft_id) {
            return &r->reports[i];
        }
    }
    return NULL;
}

const struct peer_report *report_fresh(const struct raftlog *r, uint64_t raft_id)
{
    const struct peer_report *p = report_of(r, raft_id);

    return p != NULL && node_mono(r) - p->heard_ms <= NODE_REPORT_MS ? p : NULL;
}

void report_heard(struct raftlog *r, uint64_t raft_id)
{
    report_place(r, raft_id)->heard_ms = node_mono(r);
}

void report_opened(struct raftlog *r, uint64_t raft_id)
{
    struct peer_report *p = report_place(r, raft_id);

    p->heard_ms = node_mono(r);
    p->hears_ms = p->heard_ms; /* both have proved who they are */
    /* It may have moved since: its first report says where it is. */
    p->peer_address[0] = '\0';
    p->client_address[0] = '\0';
}

/* ---- telling ---- */

enum witness_verdict report_verdict_of(const struct peer_link *l)
{
    const enum witness_verdict *verdict = peer_link_data(l);

    return verdict == NULL ? WITNESS_SOUND : *verdict;
}

static uint8_t flags_for(struct raftlog *r, const struct peer_link *l)
{
    return (uint8_t)((r->space.facts.is_low ? REPORT_DISK_LOW : 0) |
                     (r->space.disk_is_full ? REPORT_DISK_FULL : 0) |
                     (r->shrink.phase != SHRINK_IDLE ? REPORT_SHRINKS : 0) |
                     (node_is_damaged(r) ? REPORT_DAMAGED : 0) |
                     (cluster_time_is_settled(&r->time) ? REPORT_SETTLED : 0) |
                     (report_verdict_of(l) == WITNESS_FORGOT ? REPORT_FORGOT : 0) |
                     (report_verdict_of(l) == WITNESS_TWICE ? REPORT_TWICE : 0));
}

/* Only the list of peers tells where others reach this node: peer-listen may be a wildcard,
 * or behind address translation. */
static const char *own_peer_address(const struct raftlog *r)
{
    for (uint32_t i = 0; i < r->config.peer_count; i++) {
        if (r->config.peers[i].node == r->config.node) {
            return r->config.peers[i].address;
        }
    }
    return "";
}

void report_send(struct raftlog *r, struct peer_link *l)
{
    const struct witness_disk *d = witness_find(&r->witness, peer_link_raft_id(l));
    const struct peer_report *p = report_of(r, peer_link_raft_id(l));
    const uint64_t kept_index = discard_permit(r, l);
    uint8_t payload[REPORT_PADDED_BYTES] = {REPORT_VERSION};
    struct bytes_writer tail = {.data = payload + REPORT_BYTES,
                                .capacity = sizeof payload - REPORT_BYTES};

    payload[1] = (uint8_t)(flags_for(r, l) | (kept_index != 0 ? REPORT_MAY_DISCARD : 0));
    bytes_put_u64(payload + 2,
                  cluster_time_may_tell(&r->time) ? (uint64_t)raftlog_now_ms(r) : 0);
    if (d != NULL) {
        bytes_put_u64(payload + 10,
                      report_verdict_of(l) == WITNESS_SOUND ? d->run : d->refused_run);
    }
    if (r->driver != NULL) {
        bytes_put_u64(payload + 18, r->standing.run);
        bytes_put_u64(payload + 26, r->standing.start_term);
        bytes_put_u64(payload + 34, r->standing.start_last);
        bytes_put_u64(payload + 42, driver_durable_term(r->driver));
        bytes_put_u64(payload + 50, driver_applied(r->driver));
        bytes_put_u32(payload + 58, compare_program());
        bytes_put_u64(payload + 62, r->compare.saw_damage ? 0 : r->compare.index);
        bytes_put_u64(payload + 70, r->compare.value);
        bytes_put_u64(payload + 78, (uint64_t)node_mono(r));
        bytes_put_u64(payload + 86, p != NULL ? p->clock : 0);
        bytes_put_u64(payload + 94, (uint64_t)node_wall(r));
        bytes_put_u16(payload + 102, LEVEL_LOWEST);
        bytes_put_u16(payload + 104, LEVEL_HIGHEST);
    }
    bytes_write_text(&tail, own_peer_address(r));
    bytes_write_text(&tail, r->config.client_address);
    bytes_write_u64(&tail, replica_receiving(r));
    pace_write(r, p, &tail);
    bytes_write_u8(&tail, repacker_makes_room(r));
    bytes_write_u8(&tail, repacker_ran_lately(r));
    bytes_write_u8(&tail, r->security);
    halt_write_report(r, &tail);
    bytes_write_u8(&tail, repair_wants_refill(r));
    bytes_write_u64(&tail, (uint64_t)r->compare.called_ms);
    bytes_write_u64(&tail, (uint64_t)lost_leases_unexcused(r));
    bytes_write_u8(&tail, space_denies(r, SPACE_FOR_LEASE));
    bytes_write_u8(&tail, (uint8_t)r->space.verdict.fullness);
    bytes_write_u64(&tail, r->space.verdict.left_bytes);
    outgrown_write_report(r, &tail);
    chain_write_report(r, p, &tail);
    bytes_write_u8(&tail, node_is_rolled_back(r));
    bytes_write_u64(&tail, kept_index);
    welcome_send_copy(l, FRAME_REPORT, payload,
                      PLANTED(reports_unpadded) ? REPORT_BYTES + tail.len : sizeof payload);
}

static void report_over(void *ctx, struct peer_link *l)
{
    report_send(ctx, l);
}

/* Over the links of others too: a node that lags knows an old membership and reaches
 * nobody by itself, and a leader brings only those further whom it hears. */
void report_all(struct raftlog *r)
{
    if (r->net != NULL) {
        peer_net_each(r->net, PURPOSE_RAFT, report_over, r);
    }
}

void raftlog_set_security(struct raftlog *r, uint8_t security)
{
    r->security = security;
}

void report_begin(struct raftlog *r)
{
    r->standing.start_term = driver_term(r->driver);
    r->standing.start_last = driver_last_index(r->driver);
    r->begun_ms = node_mono(r);
    report_all(r); /* on every link before the first answer to a leader */
}

/* ---- hearing of others ---- */

static void note_refused(struct raftlog *r, uint64_t raft_id,
                         enum witness_verdict verdict)
{
    uint64_t node = identity_node_of(raft_id);

    if (verdict == WITNESS_FORGOT) {
        node_note(r, RAFTLOG_WARN,
                  "node %" PRIu64 "'s disk is older than what it reported earlier: "
                  "ignoring the node and treating its disk as lost",
                  node);
    } else if (verdict == WITNESS_TWICE) {
        node_note(r, RAFTLOG_WARN,
                  "two processes use copies of node %" PRIu64 "'s disk: ignoring the "
                  "one that connected later",
                  node);
    }
}

/* seen_ms: the newest word of this process that the other had heard when it said this,
 * 0 = none. */
static void hear_standing(struct raftlog *r, struct peer_link *l, const uint8_t *p,
                          int64_t seen_ms)
{
    static enum witness_verdict refused[] = {WITNESS_SOUND, WITNESS_FORGOT,
                                             WITNESS_TWICE};
    uint64_t raft_id = peer_link_raft_id(l);
    struct standing s = {
        .run = bytes_get_u64(p),
        .start_term = bytes_get_u64(p + 8),
        .start_last = bytes_get_u64(p + 16),
        .term = bytes_get_u64(p + 24),
        .held = bytes_get_u64(p + 32),
    };
    const struct witness_disk *d = witness_find(&r->witness, raft_id);
    bool judged = d != NULL && (d->run == s.run || d->refused_run == s.run);
    enum witness_verdict verdict;

    if (s.run == 0) {
        return;
    }
    verdict = witness_hear(&r->witness, raft_id, &s, seen_ms, node_mono(r));
    peer_link_set_data(l, verdict == WITNESS_SOUND ? NULL : &refused[verdict]);
    if (!judged) {
        note_refused(r, raft_id, verdict);
        report_send(r, l); /* it waits for that */
    }
}

/* ---- hearing of this disk ---- */

static void told_forgot(struct raftlog *r, uint64_t from)
{
    if (!node_is_rolled_back(r)) {
        node_set_membership(r, node_is_removed(r) ? NODE_ROLLED_BACK_AND_REMOVED
                                                  : NODE_ROLLED_BACK);
        node_note(
            r, RAFTLOG_ERROR,
            "the data directory %s is older than what this node reported to node "
            "%" PRIu64 ": it was restored from a copy, or the disk lost synced writes; "
            "it is treated as lost: this node stays inactive until %s",
            r->config.dir, identity_node_of(from),
            r->config.auto_rejoin
                ? "the other nodes have a leader from which it can resync"
                : "you stop it, remove its data directory and add it again");
        report_all(r); /* The leader may not remember the newer disk. */
    }
}

static void hear_judgement(struct raftlog *r, uint64_t from, uint8_t flags,
                           const struct discard_permission *permission)
{
    if ((flags & REPORT_TWICE) != 0) {
        node_fatal(r, "another process uses a copy of this data directory",
                   "it has the same node id, and connected first",
                   "remove this copy; a separate node needs an empty data directory "
                   "and its own node id");
        return;
    }
    if ((flags & REPORT_FORGOT) != 0) {
        told_forgot(r, from);
    }
    if ((flags & REPORT_MAY_DISCARD) != 0) {
        discard_hear_permission(r, permission);
    }
}

static void hear_digest(struct raftlog *r, struct peer_report *p, const uint8_t *data)
{
    bool comparable = bytes_get_u32(data) == compare_program();

    p->digest_index = comparable ? bytes_get_u64(data + 4) : 0;
    p->digest = bytes_get_u64(data + 12);
    compare_judge(r);
}

/* What a report says of time, unless it was too long on its way. */
static void hear_time(struct raftlog *r, struct peer_report *p, struct slice payload)
{
    int64_t cluster_ms = (int64_t)bytes_get_u64(payload.data + 2);
    bool has_clocks = bytes_get_u64(payload.data + 78) != 0;
    int64_t now = node_mono(r);
    int64_t late_ms = 0;

    if (has_clocks) {
        if (!travel_hear(&p->travel, bytes_get_u64(payload.data + 18),
                         (int64_t)bytes_get_u64(payload.data + 78), now, &late_ms)) {
            return;
        }
        p->wall_ms = travel_correct((int64_t)bytes_get_u64(payload.data + 94) - now,
                                    late_ms, p->wall_ms);
        p->wall_heard_ms = now;
        report_clocks(r);
    }
    /* The leader's word counts; whoever has just started takes anybody's. */
    if (cluster_ms > 0 && (p->raft_id == r->leader_id || !r->time.known)) {
        const int64_t own_ms = cluster_time_now(&r->time, node_wall(r), now);

        cluster_time_told(&r->time, travel_correct(cluster_ms, late_ms, own_ms),
                          (payload.data[1] & REPORT_SETTLED) != 0, now);
    }
}

static void hear_addresses(struct raftlog *r, struct peer_report *p,
                           struct bytes_reader *in)
{
    char peer_address[LIMIT_ADDRESS + 1];
    char client_address[LIMIT_ADDRESS + 1];

    bytes_read_text(in, peer_address, sizeof peer_address);
    bytes_read_text(in, client_address, sizeof client_address);
    if (in->failed || (strcmp(p->peer_address, peer_address) == 0 &&
                       strcmp(p->client_address, client_address) == 0)) {
        return;
    }
    memcpy(p->peer_address, peer_address, sizeof p->peer_address);
    memcpy(p->client_address, client_address, sizeof p->client_address);
    r->leader_seen = 0; /* if it leads, clients are sent there from now on */
}

void report_addresses(void *raftlog, struct roster_entry *e)
{
    const struct raftlog *r = raftlog;
    const struct peer_report *p = report_of(r, e->raft_id);
    bool self = e->raft_id == r->raft_id;
    const char *peer_address = self ? own_peer_address(r) : p != NULL ? p->peer_address : "";
    const char *client_address = self        ? r->config.client_address
                                 : p != NULL ? p->client_address
                                             : "";

    if (roster_address_valid(peer_address)) {
        (void)snprintf(e->peer_address, sizeof e->peer_address, "%s", peer_address);
    }
    if (roster_address_valid(client_address)) {
        (void)snprintf(e->client_address, sizeof e->client_address, "%s", client_address);
    }
}

/* The part of a report that follows its fixed fields. Returns the index for a permission to discard. */
static uint64_t hear_tail(struct raftlog *r, struct peer_report *p, int64_t reached_ms,
                          struct bytes_reader *tail)
{
    hear_addresses(r, p, tail);
    p->refill_index = bytes_read_u64(tail);
    pace_read(r, p, reached_ms, tail);
    p->repacks = bytes_read_u8(tail) != 0;
    p->repacked = bytes_read_u8(tail) != 0;
    p->security = bytes_read_u8(tail);
    halt_read_report(r, &p->halt, tail);
    if (bytes_read_u8(tail) == 0) {
        p->wants_refill_ms = 0;
    } else if (p->wants_refill_ms == 0) {
        p->wants_refill_ms = node_mono(r);
    }
    compare_hear_call(r, (int64_t)bytes_read_u64(tail));
    p->halt.unexcused_ms = (int64_t)bytes_read_u64(tail);
    p->denies_leases = bytes_read_u8(tail) != 0;
    p->room.fullness = (enum fullness)bytes_read_u8(tail);
    p->room.left_bytes = bytes_read_u64(tail);
    outgrown_read_report(&p->outgrown, tail);
    chain_read_report(r, p, tail);
    p->rolled_back = bytes_read_u8(tail) != 0;
    return bytes_read_u64(tail);
}

int report_hear(struct raftlog *r, struct peer_link *l, struct slice payload)
{
    uint64_t raft_id = peer_link_raft_id(l);
    struct peer_report *p = report_place(r, raft_id);
    int64_t reached_ms; /* the newest of this node's clocks that it has */
    struct discard_permission permission = {0};
    struct bytes_reader tail;

    if (payload.len > 0 && payload.data[0] > REPORT_VERSION) {
        return HF_E_VERSION_UNSUPPORTED;
    }
    if (payload.len < REPORT_BYTES || payload.data[0] < REPORT_VERSION) {
        return HF_E_PROTOCOL;
    }
    p->level_highest = bytes_get_u16(payload.data + 104);
    if (p->level_highest != 0 && p->level_highest < LEVEL_SERVED) {
        /* The handshake shows only the dialer's levels, so this completes it for the node that was
         * dialled. The log gets the reason when that node dials in turn. */
        peer_link_close(l);
        return HF_OK;
    }
    p->disk_low = (payload.data[1] & REPORT_DISK_LOW) != 0;
    p->shrinks = (payload.data[1] & REPORT_SHRINKS) != 0;
    if (p->disk_full != ((payload.data[1] & REPORT_DISK_FULL) != 0)) {
        p->disk_full = !p->disk_full;
        space_judge(r);
    }
    hear_time(r, p, payload);
    p->reported_ms = node_mono(r);
    p->applied = bytes_get_u64(payload.data + 50);
    p->judged_run = bytes_get_u64(payload.data + 10);
    p->clock = bytes_get_u64(payload.data + 78);
    reached_ms = p->judged_run == r->standing.run
                     ? (int64_t)bytes_get_u64(payload.data + 86)
                     : 0;
    tail = (struct bytes_reader){.data = payload.data + REPORT_BYTES,
                                 .len = payload.len - REPORT_BYTES};
    permission.kept_index = hear_tail(r, p, reached_ms, &tail);
    if (p->disk_full && (p->room.fullness > r->space.needed.fullness ||
                         (p->repacks && !raftlog_lacks_space(r, SPACE_FOR_SEND)))) {
        space_judge(r);
    }
    p->damaged = (payload.data[1] & REPORT_DAMAGED) != 0;
    if (p->damaged && p->halt.failure.kind == FAILURE_NONE && r->driver != NULL) {
        driver_died(r->driver, raft_id); /* A leader that has diverged sends no more heartbeats. */
    }
    p->hears_ms = reached_ms != 0 ? reached_ms : node_mono(r); /* not told: not doubted */
    hear_standing(r, l, payload.data + 18, reached_ms);
    hear_digest(r, p, payload.data + 58);
    if (!node_is_blank(r) && p->judged_run == r->standing.run) {
        permission.age_ms = node_mono(r) - reached_ms;
        permission.term = bytes_get_u64(payload.data + 42);
        hear_judgement(r, raft_id, payload.data[1], &permission);
    }
    return HF_OK;
}

bool report_refuses(const struct raftlog *r, const struct peer_link *l)
{
    return !node_may(r, MAY_REPLICATE) || report_verdict_of(l) != WITNESS_SOUND;
}

void report_clocks(struct raftlog *r)
{
    int64_t clocks_ms[MEMBERS_MAX];
    int64_t now = node_mono(r);
    const struct membership *m;
    struct clock_range range;
    uint32_t voters = 0;
    uint32_t known = 0;

    if (r->driver == NULL) {
        return;
    }
    m = driver_membership(r->driver);
    for (uint32_t i = 0; i < m->count; i++) {
        uint64_t raft_id = m->members[i].raft_id;
        const struct peer_report *p = report_of(r, raft_id);

        if (m->members[i].role != MEMBER_VOTER) {
            continue;
        }
        voters++;
        if (raft_id == r->raft_id) {
            clocks_ms[known++] = node_wall(r) - now;
        } else if (p != NULL && p->wall_heard_ms != 0 &&
                   now - p->wall_heard_ms <= VOTER_CLOCKS_FRESH_MS) {
            clocks_ms[known++] = p->wall_ms;
        }
    }
    range = clock_range_of(clocks_ms, known, voters);
    cluster_time_clocks(&r->time, &range);
}

/* ---- the doubt of a start ---- */

static bool is_judged(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    uint32_t i;

    for (i = 0; i < m->count; i++) {
        const struct peer_report *p = report_of(r, m->members[i].raft_id);

        if (m->members[i].role == MEMBER_VOTER && m->members[i].raft_id != r->raft_id &&
            (p == NULL || p->judged_run != r->standing.run)) {
            return false;
        }
    }
    return true;
}

static void end_doubt_if_due(struct raftlog *r, int64_t now)
{
    if (r->life.membership == NODE_UNCHECKED &&
        (now - r->begun_ms >= NODE_DOUBT_MS || is_judged(r))) {
        node_set_membership(r, NODE_MEMBER);
    }
}

/* A leader knows at once what others have, and not only when they say so. */
static void see_acknowledged(struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    uint64_t commit = driver_commit(r->driver);
    uint32_t i;

    for (i = 0; i < m->count; i++) {
        uint64_t match = driver_match(r->driver, m->members[i].raft_id);

        if (m->members[i].raft_id != r->raft_id) {
            witness_acknowledged(&r->witness, m->members[i].raft_id,
                                 match < commit ? match : commit);
        }
    }
}

void report_tick(struct raftlog *r, int64_t now)
{
    if (node_leads(r)) {
        see_acknowledged(r);
    }
    end_doubt_if_due(r, now);
}

void report_readmitted(struct raftlog *r)
{
    /* The disk may have been removed before the others had judged it. */
    node_set_membership(r, NODE_UNCHECKED);
    end_doubt_if_due(r, node_mono(r));
}
