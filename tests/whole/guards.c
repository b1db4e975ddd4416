/* guards.c: see guards.h. */
#include "tests/whole/guards.h"
#include "tests/whole/ambush.h"
#include "tests/whole/damage.h"
#include "tests/whole/discards.h"
#include "tests/whole/disk.h"
#include "tests/whole/ledger.h"
#include "tests/whole/net.h"
#include "tests/whole/truth.h"

#include "raftlog/node/node.h"
#include "tests/lib/probe.h"

#define BUSY_PAUSE_MS 15
/* Long enough for a node to catch up, and for the one that it outvotes to discard its state. */
#define VERDICT_MS 20000
#define ALL_HOSTS  (~0U)
/* The values of `checkpoint_bytes` with which an ambush does, or does not, cut the log. */
#define SHORT_LOG_BYTES 20000U
#define LONG_LOG_BYTES  (64U << 20)

/* Wait for a step of an ambush. If it does not come, the run fails and the ambush returns. */
#define AWAIT(condition)                                                               \
    do {                                                                               \
        const int64_t end_ms = clockwork_now() + PATIENCE_OF_FAULT_MS;                 \
        while (!(condition)) {                                                         \
            if (clockwork_now() > end_ms) {                                            \
                violation(scene.verdict, "the ambush waits in vain for: %s",           \
                          #condition);                                                 \
                return;                                                                \
            }                                                                          \
            probe_pause(1);                                                            \
        }                                                                              \
    } while (0)

/* The roles of the three hosts. */
struct cast {
    unsigned leader; /* As the ambush begins. */
    unsigned victim; /* A follower. It is the one that must not discard its state. */
    unsigned third;
};

static struct cast cast_of(const struct fault *f)
{
    struct cast c = {.leader = host_leader()};

    c.victim = ambush_other_follower(f->host);
    c.third = ambush_other_follower(c.victim);
    return c;
}

/* ---- what the nodes know ---- */

static uint64_t match_of(unsigned leader, unsigned follower)
{
    return driver_match(host_log(leader)->driver, discards_log_of(follower).raft_id);
}

static uint64_t commit_of(unsigned host)
{
    return driver_commit(host_log(host)->driver);
}

static bool is_elected(unsigned host)
{
    const struct raftlog *r = host_log(host);

    return r != NULL && r->driver != NULL && node_leads(r);
}

static const struct peer_report *report_at(unsigned host, unsigned sender)
{
    static const struct peer_report none;
    const struct peer_report *p =
        report_of(host_log(host), discards_log_of(sender).raft_id);

    return p != NULL ? p : &none;
}

static bool has_verified_for(unsigned leader, unsigned follower)
{
    const int64_t asked_ms = report_at(leader, follower)->wants_refill_ms;

    return asked_ms != 0 && host_log(leader)->compare.verified_ms >= asked_ms;
}

/* ---- steps ---- */

static void take_down(unsigned host, bool loses_power)
{
    host_hold(host, true);
    host_kill(host, loses_power);
}

static void cut_links(unsigned host, unsigned others, bool begins)
{
    fault_cut_links(host, others, others, begins);
}

/* The cluster is idle afterwards. */
static void send_for(int ms)
{
    ledger_pace(BUSY_PAUSE_MS);
    probe_pause(ms);
    ledger_pace(0);
    probe_pause(100);
}

static void send_large_messages(unsigned count)
{
    static const char body[60000];
    struct caller caller;

    cluster_caller(scene.cluster, &caller, "filler");
    for (unsigned i = 0; i < count; i++) {
        (void)queue_send(&caller, "repeats", body, sizeof body, NULL);
    }
    caller_done(&caller);
}

static void expect_no_discard_for(int ms, const char *situation)
{
    const uint64_t before = discards_count();

    probe_pause(ms);
    if (discards_count() != before) {
        violation(scene.verdict, "a node discards its state %s", situation);
    }
}

/* ---- two nodes contradict each other: chain_is_contested ---- */

/* With the damaged leader's snapshot, the third node would outvote the sound one. */
static void return_behind_the_log(struct fault *f)
{
    const struct cast c = cast_of(f);

    take_down(c.third, false);
    ledger_pace(BUSY_PAUSE_MS);
    AWAIT(driver_first_index(host_log(c.leader)->driver) >
          discards_log_of(c.third).index + 1);
    ledger_pace(0);
    f->host = c.leader;
    fault_damage_index(f);
    AWAIT(chain_is_undecided(host_log(c.leader)));
    host_hold(c.third, false);
    expect_no_discard_for(VERDICT_MS,
                          "although no third node can say which state is damaged");
}

/* The third node can judge only if it gets the entries, so the others must have kept them. */
static void return_after_a_long_dispute(struct fault *f)
{
    const struct cast c = cast_of(f);

    take_down(c.third, false);
    f->host = chance_is(&f->chance, 500) ? c.leader : c.victim;
    fault_damage_index(f);
    AWAIT(chain_is_undecided(host_log(c.leader)));
    send_large_messages(2);
    send_for(3000);
    host_hold(c.third, false);
    probe_pause(VERDICT_MS);
    if (discards_count() == 0) {
        violation(scene.verdict,
                  "the third node has not decided which state is damaged");
    }
}

/* ---- damage that nothing has read: agreement_allows_promotion ---- */

static void damage_index_unnoticed(unsigned host)
{
    const struct op_send_entry fields = {.dedup_id = slice_text("never repeated")};
    struct caller caller;
    struct sent sent;

    cluster_caller(scene.cluster, &caller, "filler");
    sent = queue_send(&caller, "repeats", "", 0, &fields);
    caller_done(&caller);
    scene.harms[host] = HARM_INDEX;
    AWAIT(sent.status == HF_OK && damage_index(host, sent.id.low));
}

static bool votes(unsigned host)
{
    const struct member *m =
        host_leader() == 0
            ? NULL
            : roster_newest(driver_membership(host_log(host_leader())->driver), host);

    return m != NULL && m->role == MEMBER_VOTER;
}

static void replace_disk(unsigned host)
{
    host_hold(host, true);
    host_wipe(host);
    host_hold(host, false);
}

/* One node has such damage when another loses its disk. The operator then removes the first. */
static void lose_a_disk_beside_unnoticed_damage(struct fault *f)
{
    const struct cast c = cast_of(f);
    const unsigned damaged = chance_is(&f->chance, 500) ? c.leader : c.victim;

    ledger_pace(chance_is(&f->chance, 500) ? BUSY_PAUSE_MS : 0);
    damage_index_unnoticed(damaged);
    scene.harms[c.third] = HARM_LOST;
    replace_disk(c.third);
    probe_pause(VERDICT_MS);
    if (votes(c.third)) {
        violation(scene.verdict,
                  "a new member votes, although the other two have different states");
        return;
    }
    AWAIT(host_leader() != 0 && raftlog_problem(host_log(host_leader())) != NULL);
    for (int i = 0; i < 10 && (votes(damaged) || host_leader() == 0); i++) {
        host_remove_member(damaged);
        probe_pause(1000);
    }
    AWAIT(votes(c.third));
    replace_disk(damaged);
    for (int i = 0; i < 30 && !votes(damaged); i++) {
        host_restore_members();
        probe_pause(1000);
    }
}

/* ---- the leader counts on a voter that cannot help ---- */

/* SETTLE_MS: the third node has stopped in the same moment, and its link still seems open. */
static void fail_to_load_beside_a_power_loss(struct fault *f)
{
    const struct cast c = cast_of(f);

    scene.harms[c.victim] = HARM_LOST;
    take_down(c.third, true);
    host_spoil_state(c.victim, true);
    host_kill(c.victim, false);
    host_start(c.victim);
    AWAIT(unloadable_waits(host_log(c.victim)));
    expect_no_discard_for(10000, "although only the leader runs beside it");
    host_hold(c.third, false);
}

/* REFUSAL_MS: only the victim has confirmed an entry when it returns with an older disk. The
 * leader's own write then commits that entry, before the victim reads its permission. */
static void roll_back_with_an_open_entry(struct fault *f)
{
    const struct cast c = cast_of(f);

    scene.harms[c.victim] = HARM_LOST;
    damage_take_copy(c.victim);
    send_for(1500);
    disk_delay(c.leader, 600, 0);
    disk_delay(c.third, 2000, 0);
    ledger_pace(BUSY_PAUSE_MS);
    AWAIT(match_of(c.leader, c.victim) > commit_of(c.leader));
    ledger_pace(0);
    f->lasts_ms = 1000;
    ambush_watch_permission(f, ambush_freeze_host);
    host_kill(c.victim, false);
    damage_put_copy_back(c.victim);
    host_start(c.victim);
    AWAIT(discards_count() > 0);
    disk_delay(c.leader, 0, 0);
    disk_delay(c.third, 0, 0);
}

/* is_followed: a restarted leader does not know what is committed until it serves. The third node
 * is still catching up, so the victim's disk has the only other copy of the last entries. */
static void fail_to_load_before_the_leader_serves(struct fault *f)
{
    const struct cast c = cast_of(f);

    scene.harms[c.victim] = HARM_LOST;
    take_down(c.third, false);
    send_large_messages(80);
    take_down(c.victim, false);
    host_spoil_state(c.victim, true);
    host_kill(c.leader, false);
    host_start(c.leader);
    net_limit(c.third, (struct net_limits){.bytes_per_second = 700000});
    host_hold(c.third, false);
    AWAIT(is_elected(c.leader) && match_of(c.leader, c.third) > commit_of(c.leader));
    host_hold(c.victim, false);
    probe_pause(2000);
    AWAIT(!raftlog_serving(host_log(c.leader)));
    AWAIT(raftlog_serving(host_log(c.leader)));
    net_limit(c.third, (struct net_limits){0});
}

/* `rolled_back` in confirms_entries: the third node follows a leader that never knew its newer
 * disk, until the other follower tells it. That follower then asks to be refilled. */
static void ask_beside_a_late_rollback(struct fault *f)
{
    const struct cast first = cast_of(f);
    const struct cast c = {
        .leader = first.victim, .victim = first.leader, .third = first.third};

    scene.harms[c.third] = HARM_LOST;
    cut_links(c.third, 1U << c.leader, true);
    damage_take_copy(c.third);
    send_for(1500);
    take_down(c.third, false);
    net_reset(c.leader, c.third); /* Its last reports are not delivered late. */
    cut_links(c.third, 1U << c.leader, false);
    host_hand_over(first.leader, c.leader);
    AWAIT(host_leader() == c.leader);
    probe_pause(DISCARD_TURN_MS);

    cut_links(c.third, 1U << c.victim, true);
    damage_put_copy_back(c.third);
    host_hold(c.third, false);
    AWAIT(match_of(c.leader, c.third) >= commit_of(c.leader));
    cut_links(c.third, 1U << c.victim, false);
    AWAIT(report_at(c.leader, c.third)->rolled_back);

    host_freeze(c.third,
                DISCARD_VALID_MS); /* It does not read its own permission yet. */
    ambush_damage_follower(c.victim);
    AWAIT(report_at(c.leader, c.victim)->wants_refill_ms != 0);
    damage_verify(c.leader);
    AWAIT(has_verified_for(c.leader, c.victim) || discards_count() > 0);
    AWAIT(node_alive(host_log(c.leader), discards_log_of(c.third).raft_id));
}

/* ---- things change after the leader has looked ---- */

/* lacks_message: a new leader has verified its messages, and finds damage in the last moment of
 * its wait. The victim has the only sound copies, and is too slow to send them all. */
static void find_damage_after_the_verification(struct fault *f)
{
    enum { DAMAGED = 8 };
    const struct cast first = cast_of(f);
    const struct cast c = {
        .leader = first.third, .victim = first.victim, .third = first.leader};
    const uint64_t old_index = commit_of(first.leader);
    int64_t permits_ms;

    /* A log that still had the messages would bring them back. */
    send_large_messages(2);
    for (unsigned host = 1; host <= scene.nodes; host++) {
        AWAIT(driver_first_index(host_log(host)->driver) > old_index);
    }
    host_hand_over(first.leader, c.leader);
    AWAIT(host_leader() == c.leader);
    permits_ms = clockwork_now() + DISCARD_TURN_MS;
    ambush_damage_follower(c.victim);
    AWAIT(has_verified_for(c.leader, c.victim));
    probe_pause((int)(permits_ms - 200 - clockwork_now()));
    host_freeze(c.victim, 200 + NODE_SECOND_MS + 100);
    for (int i = 0; i < DAMAGED; i++) {
        const uint64_t id = ledger_old_message(scene.next_message++);

        AWAIT(damage_body(c.leader, id) && damage_body(c.third, id));
    }
    ledger_read_old_messages();
    AWAIT(id_set_count(&host_log(c.leader)->repair.wanted) == DAMAGED);
}

static void isolate_leader(struct fault *f)
{
    (void)f;
    cut_links(host_leader(), ALL_HOSTS, true);
}

/* The check for a later term: the permission is held up in a partition. Meanwhile the victim and
 * the third node elect a leader, and commit entries that only they have. */
static void elect_before_the_permission_arrives(struct fault *f)
{
    /* A packet that meets a cut is sent again after 200, 600 and 1400 ms (net.c). */
    enum { RESENT_MS = 1400 };
    const struct cast c = cast_of(f);
    const uint64_t term = driver_term(host_log(c.leader)->driver);
    int64_t cut_ms;

    ambush_watch_permission(f, isolate_leader);
    ambush_damage_follower(c.victim);
    AWAIT(scene.cuts[c.leader][c.victim] > 0);
    cut_ms = clockwork_now();
    disk_delay(c.leader, 1000, 0);
    AWAIT(host_leader() != c.leader && host_leader() != 0 &&
          driver_term(host_log(c.victim)->driver) > term &&
          clockwork_now() < cut_ms + RESENT_MS - 10);
    probe_pause((int)(cut_ms + RESENT_MS - 10 - clockwork_now()));
    cut_links(c.leader, ALL_HOSTS, false);
    probe_pause(1000);
    disk_delay(c.leader, 0, 0);
}

static const struct {
    struct kind kind;
    uint32_t election_ms;
    uint64_t checkpoint_bytes;
} ambushes[] = {
    {{.text = "a return behind the log of a dispute", .run = return_behind_the_log},
     300,
     SHORT_LOG_BYTES},
    {{.text = "a return after a long dispute", .run = return_after_a_long_dispute},
     300,
     SHORT_LOG_BYTES},
    {{.text = "a failure to load beside a power loss",
      .run = fail_to_load_beside_a_power_loss},
     1000,
     LONG_LOG_BYTES},
    {{.text = "an older copy with an open entry", .run = roll_back_with_an_open_entry},
     5000,
     LONG_LOG_BYTES},
    {{.text = "a failure to load before the leader serves",
      .run = fail_to_load_before_the_leader_serves},
     5000,
     LONG_LOG_BYTES},
    {{.text = "damage beside a late rollback", .run = ask_beside_a_late_rollback},
     5000,
     LONG_LOG_BYTES},
    {{.text = "damage after the verification",
      .run = find_damage_after_the_verification},
     5000,
     SHORT_LOG_BYTES},
    {{.text = "an election before the permission arrives",
      .run = elect_before_the_permission_arrives},
     300,
     LONG_LOG_BYTES},
    {{.text = "a lost disk beside unnoticed damage",
      .run = lose_a_disk_beside_unnoticed_damage},
     300,
     SHORT_LOG_BYTES},
};

const struct kind *guards_draw(struct host_options *o)
{
    const size_t i = (o->seed - 1) % (sizeof ambushes / sizeof *ambushes);

    o->election_ms = ambushes[i].election_ms;
    o->checkpoint_bytes = ambushes[i].checkpoint_bytes;
    o->trailing_bytes = 0;
    o->checkpoint_ms = 500;
    o->compare_ms = DAY_MS; /* A digest would find the damage before its time. */
    return &ambushes[i].kind;
}
