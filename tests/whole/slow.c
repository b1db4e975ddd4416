/* slow.c: see slow.h. */
#include "tests/whole/slow.h"
#include "tests/whole/disk.h"
#include "tests/whole/host.h"
#include "tests/whole/loop.h"
#include "tests/whole/net.h"

#include "broker/tool/tool_format.h"
#include "broker/tool/tool_health.h"
#include "proto/check.h"
#include "raftlog/node/node.h"
#include "tests/lib/probe.h"

#include <inttypes.h>

#define SENDERS       2
#define LATENCIES_MAX 4096U
#define NOTICE_MS     15000 /* After this, the check must be true. */
#define CURE_MS       10000 /* After this, a slow node must cost nothing. */
#define SERVICE_MS    25000
#define SMALL_BYTES   100U
#define LARGE_BYTES   2000U /* More than a packet. */
#define BODY_BYTES    40000U

enum ailment {
    SYNCS,
    READS,
    CPU,
    LINKS,
    STALLS,
    SYNCS_HANG,
    READS_HANG,
    PACKETS,
    AILMENTS
};

static struct {
    struct cluster *cluster;
    struct verdict *verdict;
    struct chance chance;
    const char *story;
    bool verbose;
    unsigned nodes;
    size_t load_bytes; /* Of each message; 0 while the clients rest. */
    bool ails[HOSTS_MAX + 1][AILMENTS];
    int64_t changed_ms;
    int64_t latencies_ms[LATENCIES_MAX];
    size_t count;
} scene;

static const uint8_t body[BODY_BYTES];

static void expect(bool holds, const char *what, int64_t figure)
{
    if (scene.verbose) {
        printf("*** %s: %s (%" PRId64 ")\n", scene.story, what, figure);
    }
    if (!holds) {
        violation(scene.verdict, "%s: not true: %s (%" PRId64 ")", scene.story, what,
                  figure);
    }
}

/* ---- clients ---- */

static void send_always(void *ctx)
{
    struct caller k;

    (void)ctx;
    cluster_caller(scene.cluster, &k, "sender");
    for (;;) {
        int64_t began_ms = clockwork_now();

        if (scene.load_bytes > 0 &&
            queue_send(&k, "q", body, scene.load_bytes, NULL).status == HF_OK &&
            scene.count < LATENCIES_MAX) {
            scene.latencies_ms[scene.count++] = clockwork_now() - began_ms;
        }
        probe_pause(20 + (int)chance_below(&scene.chance, 40));
    }
}

static void receive_always(void *ctx)
{
    struct answer a = {0};
    struct caller k;

    (void)ctx;
    cluster_caller(scene.cluster, &k, "worker");
    for (;;) {
        if (scene.load_bytes > 0 &&
            queue_receive(&k, "q", 10, 0, NO_LEASE, &a) == HF_OK &&
            a.reply.receive.count > 0) {
            (void)queue_ack_all(&k, "q", &a);
        }
        probe_pause(100);
    }
}

/* The time until a new client has a send confirmed; more than SERVICE_MS if it has none. */
static int64_t time_to_send(void)
{
    int64_t began_ms = clockwork_now();
    struct caller k;

    cluster_caller(scene.cluster, &k, "probe");
    k.attempt_ms = 6000;
    while (clockwork_now() - began_ms <= SERVICE_MS &&
           queue_send(&k, "q", body, LARGE_BYTES, NULL).status != HF_OK) {
        probe_pause(10);
    }
    caller_done(&k);
    return clockwork_now() - began_ms;
}

static void expect_send(int64_t within_ms, const char *what)
{
    int64_t took_ms = time_to_send();

    expect(took_ms <= within_ms, what, took_ms);
}

static int64_t p99_ms(int span_ms)
{
    scene.count = 0;
    probe_pause(span_ms);
    return scene.count > 0 ? probe_percentile(scene.latencies_ms, scene.count, 99)
                           : INT32_MAX;
}

/* ---- what an operator sees ---- */

/* tool_health.c needs it only for printing. */
const char *format_role(int role)
{
    (void)role;
    return "";
}

static struct raftlog_status status_of(unsigned host)
{
    struct raftlog_status status = {0};

    if (host_log(host) != NULL) {
        raftlog_status(host_log(host), &status);
    }
    return status;
}

static void describe(unsigned host, struct hf_node *n)
{
    const struct raftlog_status s = status_of(host);

    *n = (struct hf_node){.node = host,
                          .term = s.term,
                          .applied = s.applied,
                          .level = (unsigned char)s.level,
                          .level_highest = (unsigned char)s.level_highest,
                          .member_count = s.member_count};
    if (s.state == NULL) {
        n->error.status = HF_E_CLOSED;
        return;
    }
    (void)snprintf(n->state, sizeof n->state, "%s", s.state);
    (void)raftlog_leader_address(host_log(host), &n->leader_id);
    for (uint32_t i = 0; i < s.member_count; i++) {
        n->members[i] = (struct hf_member){.node = s.members[i].node,
                                           .role = (int)s.members[i].role,
                                           .reachable = s.members[i].reachable,
                                           .condition = (int)s.members[i].condition};
    }
}

static const struct tool_health *ask_cluster(void)
{
    static struct hf_node nodes[HOSTS_MAX];
    static struct tool_health health;

    for (unsigned i = 0; i < scene.nodes; i++) {
        describe(i + 1, &nodes[i]);
    }
    tool_health_judge(nodes, scene.nodes, &health);
    return &health;
}

static bool check_passes(void)
{
    const struct tool_health *h = ask_cluster();

    return h->serves && h->well;
}

static void expect_named(unsigned host, const char *cause)
{
    expect(strcmp(tool_health_condition(ask_cluster(), host)->cause, cause) == 0,
           "the status names the node and the cause", status_of(host).condition);
}

static uint64_t term(void)
{
    return ask_cluster()->term;
}

/* ---- faults ---- */

static unsigned any_node(void)
{
    return 1 + (unsigned)chance_below(&scene.chance, scene.nodes);
}

/* The one whose turn comes first in an election. */
static unsigned first_follower(void)
{
    return host_leader() == 1 ? 2 : 1;
}

/* Every 200 ms. A throttled process runs for 10 ms of them; a disk stalls for 0.8 s of 3. */
static void pulse(void *ctx)
{
    static unsigned beat;

    beat++;
    for (unsigned i = 1; i <= scene.nodes; i++) {
        if (scene.ails[i][CPU]) {
            host_freeze(i, 190);
        }
        if (scene.ails[i][STALLS]) {
            disk_delay(i, beat % 15 < 4 ? DISK_HANGS : 0, 0);
        }
    }
    clockwork_after(200, pulse, ctx);
}

/* Only messages that have left the write buffer are read from disk. */
static void store_backlog(unsigned host)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    struct answer a = {0};
    struct caller k;
    uint64_t index;

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i].body = slice_text("m");
    }
    cluster_caller(scene.cluster, &k, "backlog");
    for (int i = 0; i < 16; i++) {
        CHECK(queue_send_batch(&k, "q", entries, LIMIT_BATCH, &a) == HF_OK);
    }
    index = a.reply.stamp.index;
    while (machine_durable(raftlog_machine(host_log(host))) < index) {
        probe_pause(100);
    }
    answer_done(&a);
    caller_done(&k);
}

static void afflict(unsigned host, enum ailment what)
{
    int64_t ms = 30 << chance_below(&scene.chance, 6);

    if (scene.verbose) {
        printf("*** node %u gets ailment %d, %" PRId64 " ms\n", host, (int)what, ms);
    }
    scene.ails[host][what] = true;
    scene.changed_ms = clockwork_now();
    if (what == SYNCS || what == SYNCS_HANG) {
        disk_delay(host, what == SYNCS ? ms : DISK_HANGS, 0);
    } else if (what == READS || what == READS_HANG) {
        disk_delay(host, 0, what == READS ? 100 + ms : DISK_HANGS);
    } else if (what == LINKS) {
        net_limit(host, (struct net_limits){.delay_ms = 20 + ms / 16});
    } else if (what == PACKETS) {
        net_limit(host, (struct net_limits){.packet_bytes = 1400});
    }
}

static void delay_all_syncs(int64_t ms)
{
    for (unsigned i = 1; i <= scene.nodes; i++) {
        disk_delay(i, ms, 0);
    }
    scene.changed_ms = clockwork_now();
}

/* ---- stories ---- */

static void leader_dies(int sync_ms)
{
    unsigned leader = host_leader();
    bool silently = sync_ms > 0 && chance_is(&scene.chance, 500);

    delay_all_syncs(sync_ms);
    probe_pause(2000 + (int)chance_below(&scene.chance, 1000));
    for (unsigned i = 1; i <= scene.nodes; i++) {
        net_cut(leader, i, silently);
    }
    host_kill(leader, false);
    expect_send(sync_ms > 0 ? 24 * sync_ms : 250,
                "a send follows the leader's death in time");
}

static void slow_voter_is_needed(int sync_ms)
{
    unsigned leader = host_leader();

    for (unsigned i = 1; i <= scene.nodes / 2; i++) {
        disk_delay(1 + (leader + i - 1) % scene.nodes, sync_ms, 0);
    }
    probe_pause((int)chance_below(&scene.chance, 6000));
    host_kill(leader, false);
    expect_send(24 * (int64_t)sync_ms, "a send follows the leader's death in time");
}

static void node_slows_down(unsigned host, enum ailment what)
{
    static const char *const causes[] = {[SYNCS] = "sync",
                                         [READS] = "apply",
                                         [CPU] = "cpu",
                                         [LINKS] = "link",
                                         [STALLS] = "sync"};
    int64_t healthy_ms = p99_ms(4000);
    uint64_t terms = term() + (host == host_leader());
    int64_t after_ms;

    if (what == READS) {
        store_backlog(host);
    }
    afflict(host, what);
    probe_pause(CURE_MS);
    expect_named(host, causes[what]);
    after_ms = p99_ms(5000);
    expect(after_ms <= 2 * healthy_ms, "p99 is within twice the healthy value",
           after_ms);
    expect(term() == terms, "only a slow leader is replaced, once", (int64_t)term());
}

static void leader_slows_down(int what)
{
    node_slows_down(host_leader(), (enum ailment)what);
}

static void follower_slows_down(int what)
{
    unsigned slow = first_follower();

    node_slows_down(slow, (enum ailment)what);
    scene.load_bytes = 0; /* With equal logs, any node could win. */
    probe_pause(1000);
    for (int i = 0; i < 3; i++) {
        host_hand_over(host_leader(), i == 0 ? slow : 0);
        probe_pause(400);
        expect(host_leader() != 0 && host_leader() != slow,
               "no transfer goes to the slow node", i);
    }
    host_kill(host_leader(), false);
    while (ask_cluster()->leader_id == 0 &&
           clockwork_now() - scene.changed_ms < 60000) {
        probe_pause(10);
    }
    expect(ask_cluster()->leader_id != slow, "the slow node is not elected", slow);
}

static void all_disks_are_slow(int sync_ms)
{
    const unsigned blocking_calls = loop_blocking_calls();
    uint64_t before = term();

    scene.load_bytes = LARGE_BYTES;
    for (unsigned i = 1; i <= scene.nodes; i++) {
        host_log(i)->config.checkpoint_bytes =
            20000; /* The log is cut several times. */
    }
    delay_all_syncs(sync_ms);
    for (int i = 0; i < 10; i++) {
        expect(p99_ms(6000) < SERVICE_MS, "sends are confirmed", i);
        expect(ask_cluster()->count == 0, "the status names nobody", i);
    }
    expect(term() == before, "the leader stays", (int64_t)(term() - before));
    expect(loop_blocking_calls() == blocking_calls, "no event loop waits for a sync",
           loop_blocking_calls() - blocking_calls);
    host_hand_over(host_leader(), 0);
    expect_send(12 * (int64_t)sync_ms, "a send follows a transfer in time");
    expect(term() == before + 1, "the transfer takes one term",
           (int64_t)(term() - before));
}

/* The load itself slows down whichever node leads, as under a CPU quota. */
static void every_leader_is_slow(int what)
{
    uint64_t before = term();

    for (int step = 0; step < 300; step++) {
        for (unsigned i = 1; i <= scene.nodes; i++) {
            scene.ails[i][what] = i == host_leader();
        }
        probe_pause(200);
    }
    expect(term() <= before + 1, "the leader changes at most once",
           (int64_t)(term() - before));
}

static void all_disks_crawl(int least_ms)
{
    delay_all_syncs(least_ms + (int64_t)chance_below(&scene.chance, 5000));
    probe_pause(NOTICE_MS);
    for (int i = 0; i < 20; i++) {
        expect(!check_passes(), "the check fails", i);
        probe_pause(1000);
    }
    expect_named(any_node(), "sync");
}

static void successor_slows_down(int what)
{
    const unsigned first = host_leader();
    unsigned second;

    afflict(first, (enum ailment)what);
    while ((host_leader() == first || host_leader() == 0) &&
           clockwork_now() < scene.changed_ms + CURE_MS) {
        probe_pause(100);
    }
    second = host_leader();
    expect(second != first && second != 0, "the slow leader is replaced", second);
    scene.ails[first][what] = false;
    afflict(second, (enum ailment)what);
    probe_pause(60000 + CURE_MS);
    expect(host_leader() != second, "its slow successor is replaced after a minute",
           second);
}

/* A disk is slow only while it has the load. */
static void idle_follower_returns(int sync_ms)
{
    const unsigned idle = first_follower();
    const uint64_t before = term();

    for (unsigned i = 1; i <= scene.nodes; i++) {
        net_cut(idle, i, true);
        net_cut(i, idle, true);
    }
    probe_pause(4000);
    delay_all_syncs(sync_ms);
    disk_delay(idle, 0, 0);
    probe_pause(CURE_MS + (int)chance_below(&scene.chance, 1000));
    delay_all_syncs(sync_ms);
    net_heal();
    probe_pause(CURE_MS);
    expect(term() == before, "the leader stays", (int64_t)(term() - before));
}

static void leader_hangs(int what)
{
    unsigned leader = host_leader();

    store_backlog(leader);
    afflict(leader, (enum ailment)what);
    expect_send(5000, "another node takes over");
    probe_pause(NOTICE_MS);
    expect_named(leader, what == SYNCS_HANG ? "sync" : "apply");
}

static void idle_follower_fails(int what)
{
    scene.load_bytes = 0;
    probe_pause(1000 + (int)chance_below(&scene.chance, 3000));
    afflict(first_follower(), (enum ailment)what);
    probe_pause(NOTICE_MS);
    for (int i = 0; i < 10; i++) {
        expect(!check_passes(), "the check fails", i);
        probe_pause(300);
    }
}

static void all_disks_hang(int load_bytes)
{
    scene.load_bytes = (size_t)load_bytes;
    delay_all_syncs(DISK_HANGS);
    probe_pause(NOTICE_MS);
    expect_named(any_node(), "sync");
}

static void follower_cannot_apply(int what)
{
    unsigned host = first_follower();

    store_backlog(host);
    afflict(host, (enum ailment)what);
    probe_pause(NOTICE_MS);
    expect_named(host, "apply");
    scene.load_bytes = BODY_BYTES;
    scene.count = 0;
    while (scene.count * BODY_BYTES < 3 * host_log(host)->config.cache_bytes) {
        probe_pause(100);
    }
    expect(status_of(host).log_memory < 2 * host_log(host)->config.cache_bytes,
           "waiting entries stay within the cache",
           (int64_t)status_of(host).log_memory);
}

static void follower_returns_on_a_narrow_link(int bytes_per_second)
{
    unsigned host = first_follower();
    uint64_t commit;

    for (unsigned i = 1; i <= scene.nodes; i++) {
        host_log(i)->config.trailing_bytes =
            1U << 30; /* It shall get entries, not the state. */
    }
    host_kill(host, false);
    scene.load_bytes = LARGE_BYTES;
    probe_pause(3000);
    scene.load_bytes = 0;
    commit = status_of(host_leader()).commit;
    net_limit(host, (struct net_limits){.bytes_per_second = bytes_per_second});
    host_start(host);
    for (int i = 0; i < 3000 && !check_passes(); i++) {
        probe_pause(10);
    }
    expect(check_passes() && status_of(host).applied >= commit,
           "the check passes once the node has caught up",
           (int64_t)status_of(host).applied);
    host_kill(host, false);
    host_start(host);
    expect(!check_passes(), "the check fails right after a quick restart", host);
}

static void random_faults(int count)
{
    bool hangs[HOSTS_MAX + 1] = {false};
    unsigned hung = 0;

    scene.load_bytes = chance_is(&scene.chance, 300) ? 0 : SMALL_BYTES;
    for (int i = 0; i < count; i++) {
        enum ailment what = (enum ailment)chance_below(&scene.chance, AILMENTS);
        unsigned host = any_node();

        if (what == READS_HANG) {
            scene.load_bytes = SMALL_BYTES; /* Only a read can show it. */
        }
        hung += what >= SYNCS_HANG && !hangs[host];
        hangs[host] |= what >= SYNCS_HANG;
        afflict(host, what);
        probe_pause((int)chance_below(&scene.chance, 4000));
    }
    if (hung <= scene.nodes / 2) {
        expect_send(SERVICE_MS, "a majority that can work confirms a send");
    }
}

#define STORY(run, argument)                                                           \
    {                                                                                  \
#run "(" #argument ")", run, argument                                          \
    }

/* CMakeLists.txt runs as many seeds as there are stories. */
static const struct story {
    const char *name;
    void (*run)(int argument);
    int argument;
} stories[] = {
    STORY(leader_dies, 0),
    STORY(leader_dies, 200),
    STORY(leader_dies, 500),
    STORY(leader_dies, 1000),
    STORY(slow_voter_is_needed, 500),
    STORY(leader_slows_down, SYNCS),
    STORY(leader_slows_down, READS),
    STORY(leader_slows_down, CPU),
    STORY(leader_slows_down, LINKS),
    STORY(leader_slows_down, STALLS),
    STORY(follower_slows_down, SYNCS),
    STORY(follower_slows_down, READS),
    STORY(all_disks_are_slow, 700),
    STORY(every_leader_is_slow, CPU),
    STORY(leader_hangs, SYNCS_HANG),
    STORY(leader_hangs, READS_HANG),
    STORY(idle_follower_fails, SYNCS_HANG),
    STORY(idle_follower_fails, PACKETS),
    STORY(all_disks_hang, SMALL_BYTES),
    STORY(follower_cannot_apply, READS_HANG),
    STORY(follower_returns_on_a_narrow_link, 100000),
    STORY(random_faults, 1),
    STORY(random_faults, 2),
    STORY(random_faults, 3),
    STORY(random_faults, 5),
};

/* Recorded seeds depend on the length of that table. So these take the places of its first stories in
 * every second round. */
static const struct story further_stories[] = {
    STORY(all_disks_crawl, 4900),
    STORY(successor_slows_down, CPU),
    STORY(idle_follower_returns, 100),
};

static const struct story *story_of(uint64_t seed)
{
    const uint64_t count = sizeof stories / sizeof *stories;
    const uint64_t place = (seed - 1) % count;

    return (seed - 1) / count % 2 == 1 &&
                   place < sizeof further_stories / sizeof *further_stories
               ? &further_stories[place]
               : &stories[place];
}

static void passing_check_is_true(void)
{
    while (clockwork_now() < scene.changed_ms + NOTICE_MS && check_passes()) {
        probe_pause(100);
    }
    if (check_passes()) {
        expect_send(SERVICE_MS, "the check passes, and a send is confirmed");
        host_kill(any_node(), false);
        expect_send(SERVICE_MS,
                    "the check passed, and a send is confirmed without one node");
    }
}

static void cluster_recovers(void)
{
    int waited_ms = 0;

    scene.load_bytes = SMALL_BYTES;
    memset(scene.ails, 0, sizeof scene.ails);
    net_heal();
    host_lift_refill_rate();
    for (unsigned i = 1; i <= scene.nodes; i++) {
        disk_heal(i);
        host_start(i);
    }
    for (; waited_ms < SERVICE_MS && ask_cluster()->count > 0; waited_ms += 100) {
        probe_pause(100);
    }
    expect(ask_cluster()->count == 0, "the status is clean after the faults",
           waited_ms);
}

void slow_conduct(struct cluster *c, struct verdict *v, uint64_t seed, bool verbose)
{
    const struct story *story = story_of(seed);
    struct caller k;

    scene.cluster = c;
    scene.verdict = v;
    scene.chance = chance_of(seed, 's');
    scene.story = story->name;
    scene.verbose = verbose;
    scene.nodes = (unsigned)c->count;
    scene.load_bytes = SMALL_BYTES;
    net_weather(&(struct net_weather){.travel_us = 1000});
    disk_weather(&(struct disk_weather){.write_us = 3000});
    host_lift_refill_rate();
    for (unsigned i = 1; i <= scene.nodes; i++) {
        host_log(i)->config.trailing_bytes =
            1U << 20; /* Seconds of this load, as by default. */
    }
    cluster_caller(c, &k, "slow");
    CHECK(queue_create(&k, "q", "") == HF_OK);
    caller_done(&k);
    for (int i = 0; i < SENDERS; i++) {
        (void)task_start(send_always, NULL);
    }
    (void)task_start(receive_always, NULL);
    pulse(NULL);
    probe_pause(1000 + (int)chance_below(&scene.chance, 1000));
    story->run(story->argument);
    passing_check_is_true();
    cluster_recovers();
}
