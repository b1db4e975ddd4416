/* run.c: see run.h.
 *
 * The clients are those of tests/attack, and so is the judge. */
#include "tests/whole/run.h"
#include "tests/whole/clocks.h"
#include "tests/whole/disaster.h"
#include "tests/whole/discards.h"
#include "tests/whole/disk.h"
#include "tests/whole/exact.h"
#include "tests/whole/host.h"
#include "tests/whole/ledger.h"
#include "tests/whole/net.h"
#include "tests/whole/operator.h"
#include "tests/whole/posix.h"
#include "tests/whole/rates.h"
#include "tests/whole/sequence.h"
#include "tests/whole/slow.h"
#include "tests/whole/space.h"
#include "tests/whole/volume.h"

#include "broker/base/log.h"
#include "proto/check.h"
#include "tests/attack/queues.h"
#include "tests/lib/probe.h"

#include <inttypes.h>
#include <stdlib.h>

#define WELL_MS     30000
#define SETTLE_MS   2000 /* what was late, or is sent again, has arrived */
#define CALM_MS     500
#define HISTORY_MAX 400000u

static struct scene {
    struct run_options options;
    struct cluster cluster;
    struct verdict *verdict;
    struct history *history;
    struct workload *workload;
    const struct speed *speed;
} run;

/* ---- what the clients ask of the cluster (tests/lib/cluster.h) ---- */

void cluster_caller(struct cluster *c, struct caller *k, const char *actor)
{
    caller_init(k, c->ports, c->count, actor);
}

const char *cluster_addresses(struct cluster *c)
{
    static char text[CLUSTER_NODES * 32];
    size_t len = 0;

    for (int i = 0; i < c->count; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len, "%s127.0.0.1:%u",
                                i > 0 ? "," : "", c->ports[i]);
    }
    return text;
}

/* ---- a run ---- */

static void on_broke(unsigned host, const char *text)
{
    (void)host;
    violation(run.verdict, "%s", text);
}

static bool wait_well(void)
{
    int64_t end = clockwork_now() + WELL_MS;

    while (!host_all_well()) {
        if (clockwork_now() > end) {
            violation(run.verdict, "the cluster is not well after %d s without faults",
                      WELL_MS / 1000);
            host_describe(run.options.out);
            return false;
        }
        host_restore_members();
        probe_pause(50);
    }
    return true;
}

static void judge_run(int64_t calm_from_ms)
{
    struct judge_counts counts[JUDGE_QUEUES];
    struct judge_options o = {.start_ms = CLOCKWORK_BEGIN_MS,
                              .calm_from_ms = calm_from_ms,
                              .window_ms = WORKLOAD_WINDOW_MS,
                              .skewed = trouble_skewed()};
    uint32_t sent[WORKLOAD_ACTORS];

    for (int i = 0; i < WORKLOAD_QUEUES; i++) {
        o.rules[i] = workload_queues[i].rules;
        o.group_leases[i] = workload_queues[i].group_leases;
        o.limits[i] = queues_limits(run.workload, i);
    }
    workload_counts(run.workload, sent);
    judge(run.history, &o, sent, WORKLOAD_ACTORS, run.verdict, counts);
    exact_judge(run.history, trouble_skewed());
    workload_counters(run.workload, counts);
}

static void start_trouble(void)
{
    struct trouble_options o = {.seed = run.options.seed,
                                .nodes = run.options.nodes,
                                .begin_ms = clockwork_now() + 200,
                                .end_ms = clockwork_now() + run.options.trouble_ms,
                                .count = run.options.faults,
                                .without = run.options.without_faults,
                                .speed = run.speed,
                                .history = run.history,
                                .verbose = run.options.verbose};

    trouble_start(&o);
}

/* False: it makes no sense to go on. */
static bool work_in_trouble(void)
{
    struct workload_options o = {
        .seed = run.options.seed, .round = 1, .rate = run.speed->sends};

    run.workload = workload_start(&run.cluster, run.history, run.verdict, &o);
    if (run.workload == NULL) {
        return false;
    }
    if (run.options.seed % 3 == 1) {
        operator_start(1000);
    }
    start_trouble();
    probe_pause((int)run.options.trouble_ms);
    trouble_heal();
    return wait_well();
}

/* A leader that the last fault cut off can step down just after the cluster looked well.
 * The backlog of that one election gets its own time to clear. */
static bool settle(void)
{
    size_t terms = exact_terms();

    probe_pause(SETTLE_MS);
    if (host_leader() == 0 || exact_terms() != terms) {
        if (!wait_well()) {
            return false;
        }
        probe_pause(SETTLE_MS);
    }
    return true;
}

static void work_in_peace(void)
{
    int64_t calm_from_ms;

    trouble_over();
    workload_calm(run.workload);
    if (!settle()) {
        return;
    }
    calm_from_ms = clockwork_now();
    exact_calm(calm_from_ms);
    probe_pause(CALM_MS);
    if (workload_drain(run.workload)) {
        if (exact_time_lost() == 0) {
            judge_run(calm_from_ms);
        }
        exact_compare(run.options.nodes, "at rest");
        operator_finish();
    }
}

static void fair_weather(void)
{
    net_weather(&(struct net_weather){.travel_us = run.speed->travel_us});
    disk_weather(&(struct disk_weather){.write_us = run.speed->write_us});
}

/* The judge of tests/attack orders events by the times that the cluster returns, and dates go back
 * with most clocks. So the clients of that workload see cluster time, which never does. */
int64_t __real_raftlog_date_offset_ms(const struct raftlog *r);
int64_t __wrap_raftlog_date_offset_ms(const struct raftlog *r);

int64_t __wrap_raftlog_date_offset_ms(const struct raftlog *r)
{
    return run.workload != NULL ? 0 : __real_raftlog_date_offset_ms(r);
}

static void conduct(void *ctx)
{
    (void)ctx;
    for (unsigned i = 1; i <= run.options.nodes; i++) {
        host_start(i);
    }
    if (run.options.clocks) {
        if (wait_well()) {
            clocks_conduct(&run.cluster, run.verdict, run.speed->late_ms,
                           run.options.seed);
        }
    } else if (run.options.slow) {
        if (wait_well()) {
            slow_conduct(&run.cluster, run.verdict, run.options.seed, run.options.verbose);
        }
    } else if (run.options.rates) {
        if (wait_well()) {
            rates_conduct(&run.cluster, run.verdict, run.speed->late_ms);
        }
    } else if (run.options.disasters) {
        fair_weather();
        if (wait_well()) {
            disaster_conduct(&run.options, &run.cluster, run.verdict);
        }
    } else if (run.options.sequences) {
        fair_weather();
        if (wait_well()) {
            sequence_conduct(&run.options, &run.cluster, run.verdict);
        }
    } else if (run.options.space) {
        fair_weather();
        if (wait_well()) {
            space_conduct(&run.options, &run.cluster, run.verdict);
        }
    } else if (wait_well() && work_in_trouble()) {
        work_in_peace();
    }
    clockwork_stop();
}

/* Most seeds cut the log so early that whoever was away is sent the whole state. */
static void draw_log(struct host_options *o, const struct speed *speed)
{
    static const uint64_t checkpoint_bytes[] = {20000, 50000, 1u << 20};
    struct chance c = chance_of(o->seed, 'l');

    o->checkpoint_bytes = checkpoint_bytes[chance_below(&c, 3)];
    o->trailing_bytes = chance_is(&c, 500) ? 0 : 20000;
    o->checkpoint_ms = 300 + (uint32_t)chance_below(&c, 3000);
    o->work_us = 1 + chance_below(&c, speed->work_us);
    o->look_ns = speed->look_ns;
    /* So slowly that faults meet it. */
    o->refill_rate = chance_is(&c, 250) ? 0 : 30000 + (uint64_t)chance_below(&c, 200000);
    o->refill_delegate_bytes = chance_is(&c, 500) ? 0 : 1;
    o->compare_ms = chance_is(&c, 300) ? 2000 + (uint64_t)chance_below(&c, 8000) : o->compare_ms;
    o->run_records = chance_is(&c, 300) ? 1 : o->run_records;
    o->step_size = chance_is(&c, 400) ? 1 : 0;
}

static void begin(const struct run_options *o)
{
    struct host_options hosts = {.count = o->nodes,
                                 .seed = o->seed,
                                 .dir = o->dir,
                                 .verbose = o->verbose,
                                 .broke = on_broke,
                                 .serving = exact_serving};

    run.options = *o;
    run.speed = speed_of(o->speed, o->seed);
    clockwork_init();
    net_init(o->seed);
    disk_init(o->seed);
    posix_init(o->seed, o->without_clients);
    srandom((unsigned)o->seed);
    log_set_level(LOG_ERROR);
    host_default_options(&hosts);
    if (o->space) {
        hosts.work_us = run.speed->work_us;
        hosts.look_ns = run.speed->look_ns;
        space_draw(&hosts);
    } else {
        draw_log(&hosts, run.speed);
    }
    if (o->disasters) {
        disaster_draw(&hosts, o->guards);
    } else if (o->sequences) {
        hosts.election_ms = 1000;
        hosts.refill_rate = 0;
    }
    host_init(&hosts);
    run.verdict = verdict_open(o->out);
    discards_init(o->nodes, run.verdict);
    operator_init(o, run.verdict);
    volume_init(hosts.disk_bytes, run.verdict);
    exact_init(run.verdict, run.speed->late_ms);
    run.history = history_open(o->dir, HISTORY_MAX);
    run.cluster.count = run.cluster.total = (int)o->nodes;
    for (unsigned i = 0; i < o->nodes; i++) {
        run.cluster.ports[i] = (uint16_t)(NET_CLIENT_PORT + i + 1);
    }
}

uint64_t run_seed(const struct run_options *o, struct run_figures *figures)
{
    begin(o);
    mechanism_watch(figures->mechanisms, o->nodes, run.verdict);
    wire_expect_frozen_nodes();
    (void)task_start(conduct, NULL);
    clockwork_run();
    figures->events = clockwork_events();
    figures->terms = exact_terms();
    figures->time_lost = exact_time_lost() > 0;
    figures->fast = run.speed == &speeds[SPEED_FAST];
    figures->slow = run.speed == &speeds[SPEED_SLOW];
    figures->virtual_s = (uint64_t)(clockwork_now() - CLOCKWORK_BEGIN_MS) / 1000;
    if (run.workload != NULL) {
        struct workload_figures f = workload_figures(run.workload);

        figures->sends = f.confirmed + f.unknown + f.refused;
        figures->unknown = f.unknown;
        figures->deliveries = f.deliveries;
        figures->acked = f.acked;
    }
    figures->sends += ledger_confirmed();
    figures->discards = discards_count();
    figures->begun = trouble_begun();
    memcpy(figures->faults, trouble_counts(), sizeof figures->faults);
    return verdict_count(run.verdict);
}
