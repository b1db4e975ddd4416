/* disaster.c: see disaster.h. */
#include "tests/whole/disaster.h"
#include "tests/whole/ambush.h"
#include "tests/whole/damage.h"
#include "tests/whole/exact.h"
#include "tests/whole/guards.h"
#include "tests/whole/ledger.h"
#include "tests/whole/truth.h"

#include "proto/check.h"
#include "raftlog/node/node.h"
#include "tests/lib/probe.h"

#define ROUNDS     3
#define FAULTS_MAX 8U
#define WHOLE_MS   150000
/* Up to 2 s of a clock's error are left to slewing. */
#define DATE_TOLERANCE_MS 2500

static const struct kind kinds[] = {
    {"a kill", fault_kill, 800, false},
    {"an outage of all nodes", fault_stop_all, 400, false},
    {"a frozen process", fault_freeze, 300, false},
    {"a partition", fault_partition, 500, true},
    {"a slow disk", fault_slow_disk, 300, true},
    {"a change of the leader", fault_change_leader, 400, true},
    {"an error of clocks", fault_wrong_clocks, 350, false},
    {"a sleep of all machines", fault_sleep_all, 150, false},
    {"a sleep of one machine", fault_sleep_one, 150, false},
    {"a changed bit in a body", fault_damage_bodies, 600, true},
    {"a changed bit in an index", fault_damage_index, 250, true},
    {"a lost disk", fault_lose_disk, 200, true},
    {"an older copy of a directory", fault_roll_back, 500, true},
    {"a damaged state", fault_break_state, 200, true},
    {"a failure to load", fault_fail_to_load, 200, true},
    {"a restore", fault_restore, 150, false},
    {"damage beside an absent node", ambush_beside_absence, 250, true},
    {"a delayed permission", ambush_delay_permission, 300, true},
};

/* Other faults often spoil the moment of an ambush, so these have the last round to themselves. */
static const struct kind last_kinds[] = {
    {"damage beside slow disks", ambush_beside_slow_disks, 0, true},
    {"damage beside hidden damage", ambush_hide_damage, 0, true},
    {"an older copy that the leader cannot notice", ambush_roll_back_unseen, 0, true},
    {"a sleep before a permission", ambush_sleep_before_permission, 0, true},
    {"damage beside an absent node", ambush_beside_absence, 0, true},
    {"a delayed permission", ambush_delay_permission, 0, true},
};

static const struct kind last_kind_of_one = {"an outage that outlasts wrong clocks",
                                             ambush_outlast_wrong_clocks, 0, false};

#define KINDS (sizeof kinds / sizeof *kinds)

/* The only fault of a run with --guards. */
static const struct kind *guard;

static void inflict_faults(const struct kind *const *used, size_t used_count,
                           bool is_alone)
{
    static const int lengths_ms[] = {1000, 8000, 20000};
    static const int gaps_ms[] = {500, 3000, 8000};
    static const int pauses_ms[] = {0, 0, 15, 200, 1000};
    struct chance *c = &scene.chance;
    const int64_t count =
        is_alone ? 1 : 1 + chance_below(c, chance_is(c, 300) ? 2 : FAULTS_MAX);
    const int gap_ms = PICK(c, gaps_ms);
    struct task *tasks[FAULTS_MAX];

    ledger_pace(guard != NULL ? 0 : PICK(c, pauses_ms));
    for (int64_t i = 0; i < count; i++) {
        struct fault *f = clockwork_alloc(sizeof *f);

        f->chance = chance_of(chance_draw(c), 'f');
        f->kind = used[chance_below(c, (int64_t)used_count)];
        f->host = 1 + (unsigned)chance_below(c, scene.nodes);
        f->lasts_ms = 100 + (int)chance_below(c, PICK(c, lengths_ms));
        probe_pause((int)chance_below(c, gap_ms));
        tasks[i] = fault_start(f);
    }
    for (int64_t i = 0; i < count; i++) {
        fault_await(tasks[i]);
    }
}

/* The two nodes that contradict each other refill nobody, and the third cannot catch up from the log. */
static bool third_node_cannot_judge(void)
{
    const struct raftlog *leader = host_leader() != 0 ? host_log(host_leader()) : NULL;

    if (leader == NULL || !chain_is_undecided(leader)) {
        return false;
    }
    for (unsigned host = 1; host <= scene.nodes; host++) {
        const struct raftlog *r = host_log(host);

        if (r != NULL && r->driver != NULL &&
            driver_last_index(r->driver) < driver_first_index(leader->driver)) {
            return true;
        }
    }
    return false;
}

/* The operator's step for that case, from "Damaged indexes" in docs/operations/damage.md. That it
 * is needed is the row undecided_dispute_needs_an_operator of tests/known_faults. */
static void stop_suspect_for_a_while(void)
{
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if (scene.harms[host] == HARM_INDEX) {
            host_hold(host, true);
            host_kill(host, false);
            probe_pause(PATIENCE_OF_FAULT_MS + 4 * scene.election_ms);
            host_hold(host, false);
        }
    }
}

static bool await_whole(void)
{
    const int64_t patience_ms = WHOLE_MS + 20LL * scene.election_ms;
    int64_t end = clockwork_now() + patience_ms;
    bool operator_may_act = !scene.options.no_operator;

    while (!host_all_whole() && verdict_count(scene.verdict) == 0) {
        if (clockwork_now() > end && operator_may_act && third_node_cannot_judge()) {
            stop_suspect_for_a_while();
            operator_may_act = false;
            end = clockwork_now() + patience_ms;
        }
        if (clockwork_now() > end) {
            violation(scene.verdict, "the cluster does not become whole by itself");
            host_describe(scene.options.out);
        }
        if (scene.has_restored) {
            host_restore_members(); /* That is a step of every restore. */
        }
        probe_pause(200);
    }
    return verdict_count(scene.verdict) == 0;
}

/* A digest finds the damage that nothing has read yet, or that a restart has forgotten. */
static bool await_repairs(void)
{
    for (int tries = 0; tries < 10 && await_whole(); tries++) {
        for (unsigned host = 1; host <= scene.nodes; host++) {
            damage_verify(host);
        }
        probe_pause(2000);
        if (host_all_whole()) {
            return true;
        }
    }
    if (verdict_count(scene.verdict) == 0) {
        violation(scene.verdict, "the cluster does not stay whole");
    }
    return false;
}

static void judge_round(void)
{
    if (!await_whole()) {
        return;
    }
    ledger_pace(0);
    if (!await_repairs()) {
        return;
    }
    if (scene.has_moved_time) {
        probe_pause(MINUTE_MS);
        truth_settled();
    }
    ledger_send_each_kind();
    ledger_check_deliveries();
    ledger_check_date(DATE_TOLERANCE_MS);
    ledger_check_messages();
    exact_compare(scene.nodes, "after the faults");
}

static void run_round(const struct kind *const *used, size_t used_count, bool is_alone)
{
    memset(scene.harms, 0, sizeof scene.harms);
    scene.has_shared_damage = scene.has_restored = scene.has_moved_time = false;
    inflict_faults(used, used_count, is_alone);
    judge_round();
}

void disaster_draw(struct host_options *o, bool is_guard)
{
    static const uint32_t elections_ms[] = {300, 300, 1000, 1000, 2000, 5000, 10000};
    struct chance c = chance_of(o->seed, 'e');

    o->election_ms = PICK(&c, elections_ms);
    o->refill_rate = 0;
    o->checkpoint_ms = 300 + (uint32_t)chance_below(&c, 10000);
    guard = is_guard ? guards_draw(o) : NULL;
    scene.election_ms = (int)o->election_ms;
}

void disaster_conduct(const struct run_options *o, struct cluster *c, struct verdict *v)
{
    const struct kind *used[KINDS];
    size_t used_count = 0;
    struct caller caller;

    scene.options = *o;
    scene.cluster = c;
    scene.verdict = v;
    scene.nodes = o->nodes;
    scene.chance = chance_of(o->seed, 'D');
    while (used_count < 2) {
        used_count = 0;
        for (size_t i = 0; i < KINDS; i++) {
            /* A single node has fewer kinds, so it uses more of them. */
            if (chance_is(&scene.chance,
                          kinds[i].permille + (scene.nodes == 1 ? 300 : 0)) &&
                (scene.nodes > 2 || !kinds[i].needs_peers)) {
                used[used_count++] = &kinds[i];
            }
        }
    }
    host_supervise();
    truth_init(scene.nodes);
    ledger_start(c, v);
    cluster_caller(c, &caller, "repeater");
    CHECK(queue_create(&caller, "repeats", "") == HF_OK);
    caller_done(&caller);
    probe_pause((int)chance_below(&scene.chance, 10000));
    if (guard != NULL) {
        run_round(&guard, 1, true);
        return;
    }
    for (int round = 0; round < ROUNDS && verdict_count(v) == 0; round++) {
        run_round(used, used_count, false);
    }
    if (verdict_count(v) == 0) {
        used[0] =
            scene.nodes > 2 ? &PICK(&scene.chance, last_kinds) : &last_kind_of_one;
        run_round(used, 1, true);
    }
}
