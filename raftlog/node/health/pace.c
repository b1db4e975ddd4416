/* pace.c: see pace.h. */
#include "raftlog/node/node.h"

#include "proto/planted.h"
#include "raftlog/store/store.h"

#include <sys/param.h>
#include <sys/resource.h>

#define PROBE_MS 3000 /* A disk that was idle this long is probed. */
/* One tick adds at most this to the age of unfinished work. After a pause of the process, work
 * may have finished without the loop having seen it yet. */
#define STEP_MS_MAX 250
/* How long the figures of a slow leader count as normal, at first and at most. */
#define INHERITED_MS     60000
#define INHERITED_MS_MAX 960000
/* A node that was cut off has been idle, and would make the others look slow. It reports no figures
 * until it has shared their load for this many samples. */
#define LOADED_SECONDS 2U
/* In a second with this much CPU time, an unfinished entry is being computed, and not waiting. */
#define COMPUTING_MS 150
/* Reading one page counts as slow if it takes more than a quarter of the election timeout. A disk
 * that is healthy but busy can take nearly that long. */
#define SLOW_PAGE_DIVISOR 4
/* The longest sync that a transfer of leadership allows for. */
#define SLACK_MS_MAX 2000
/* After this long without a commit, the leader calls the lagging voters stuck. It is longer than
 * PACE_STUCK_MS, so that a follower that knows the cause reports it first. */
#define UNCOMMITTED_MS (PACE_STUCK_MS + 2000)

/* ---- measuring ---- */

static int64_t loop_cpu_ms(void)
{
    struct rusage used = {0};

    (void)getrusage(RUSAGE_THREAD, &used);
    return (used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1000 +
           (used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1000;
}

/* Once `done` has reached the goal, returns how long that took and aims at `wanted`. */
static int64_t timer_step(struct pace_timer *t, uint64_t done, uint64_t wanted,
                          int64_t step_ms)
{
    int64_t took_ms = t->age_ms;

    if (done < t->goal) {
        t->age_ms += step_ms;
        return PACE_UNKNOWN;
    }
    *t = (struct pace_timer){.goal = wanted};
    return took_ms;
}

static void measure_disk(struct raftlog *r, uint64_t writes, int64_t step_ms)
{
    struct pace *p = &r->pace;
    /* The others cannot compare themselves with this disk until it has enough samples. */
    const bool has_figure =
        pace_meter_worst(&p->meters[PACE_SYNC], PACE_SYNC) != PACE_UNKNOWN;

    if (writes != p->writes) {
        p->writes = writes;
        p->written_ms = p->tick_ms;
        p->facts.last_sync_ms = disk_posix_last_write_ms(r->disk);
        pace_meter_add(&p->meters[PACE_SYNC], p->facts.last_sync_ms);
    }
    if (p->tick_ms - p->written_ms >= (has_figure ? PROBE_MS : NODE_SECOND_MS / 2) &&
        node_may(r, MAY_BEGIN_WORK) && !PLANTED(idle_disk_trusted)) {
        driver_probe_disk(r->driver);
    }
    (void)timer_step(&p->sync, writes, writes + driver_disk_busy(r->driver), step_ms);
    p->facts.sync_age_ms = p->sync.age_ms;
    p->facts.checkpoint_age_ms =
        r->checkpoint != NULL && r->checkpoint_ms == p->checkpoint_ms
            ? p->facts.checkpoint_age_ms + step_ms
            : 0;
    p->checkpoint_ms = r->checkpoint_ms;
}

static void measure_apply(struct raftlog *r, int64_t waited_ms)
{
    const struct preload_requests *reads = &r->preloader.plan.requests;
    struct pace *p = &r->pace;
    uint64_t ready = p->caught_up ? MIN(driver_commit(r->driver), p->facts.stored) : 0;
    int64_t apply_ms = timer_step(&p->apply, p->facts.applied, ready, waited_ms);
    int64_t read_ms = timer_step(&p->read, reads->loaded, reads->taken, waited_ms);

    if (apply_ms > 0 || read_ms > 0 || (apply_ms == 0 && read_ms == 0)) {
        pace_meter_add(&p->meters[PACE_APPLY], MAX(apply_ms, read_ms));
    }
    if (read_ms != PACE_UNKNOWN && r->preloader.pages_read > p->pages_read) {
        p->reads.took_ms += read_ms;
        p->reads.pages += r->preloader.pages_read - p->pages_read;
        p->pages_read = r->preloader.pages_read;
    }
    p->facts.read_age_ms = p->read.age_ms;
}

/* A few slow reads vanish in the mean of a second. The time per page shows them, and does not
 * mistake a large read from a healthy disk for one. */
static void measure_page_reads(struct raftlog *r)
{
    struct pace *p = &r->pace;
    const int64_t page_ms = p->reads.took_ms / MAX(p->reads.pages, 1);

    if (page_ms > (int64_t)r->config.election_ms / SLOW_PAGE_DIVISOR) {
        pace_meter_raise(&p->meters[PACE_APPLY], page_ms);
    }
    p->reads = (struct pace_reads){0};
}

static void measure_commit(struct raftlog *r, int64_t step_ms)
{
    if (node_leads(r)) {
        (void)timer_step(&r->pace.commit, driver_commit(r->driver),
                         driver_last_index(r->driver), step_ms);
    } else {
        r->pace.commit = (struct pace_timer){0};
    }
}

/* The leader's commit index moves on, so a node chases it in rounds, until one is short or no
 * shorter than the one before. */
static void measure_catch_up(struct raftlog *r, const struct driver_progress *at,
                             int64_t step_ms)
{
    struct pace *p = &r->pace;
    int64_t absent_ms = NODE_ALIVE_MS + (int64_t)r->config.election_ms;

    if (node_leads(r) && !node_is_halted(r)) {
        p->caught_up = true;
    } else if (node_is_halted(r) || driver_leader_age_ms(r->driver) > absent_ms ||
               replica_receiving(r) != 0) {
        p->caught_up = false;
        p->loaded_seconds = 0;
        p->round = (struct pace_timer){0};
        p->last_round_ms = INT64_MAX;
    } else if (!p->caught_up && at->current) {
        bool begun = p->round.goal != 0;
        int64_t took_ms =
            timer_step(&p->round, p->facts.applied, at->committed, step_ms);

        if (begun && took_ms != PACE_UNKNOWN) {
            p->caught_up = took_ms < NODE_SECOND_MS || took_ms >= p->last_round_ms;
            p->last_round_ms = took_ms;
        }
    }
    p->facts.catching_up = !p->caught_up;
}

/* ---- judging ---- */

/* The baseline of the other voters for one wait; with PACE_WAITS, the round trip to a majority. */
static int64_t others_ms(const struct raftlog *r, int wait)
{
    const struct membership *m = driver_membership(r->driver);
    int64_t figures_ms[MEMBERS_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_fresh(r, m->members[i].raft_id);

        if (p != NULL && p->pace.known && m->members[i].role == MEMBER_VOTER) {
            figures_ms[count] =
                wait == PACE_WAITS ? p->pace.round_trip_ms : p->pace.worst_ms[wait];
            count += figures_ms[count] >= 0;
        }
    }
    return pace_baseline(figures_ms, count);
}

static int64_t baseline_ms(struct raftlog *r, int wait, int64_t now)
{
    struct pace *p = &r->pace;
    int64_t others = others_ms(r, wait);
    int64_t since_ms = now - p->inherited_at_ms;

    /* Peers may have no figures, but their disks work if they commit without this one. */
    if (wait == PACE_SYNC) {
        return others == PACE_UNKNOWN && driver_commit(r->driver) > p->facts.stored
                   ? r->config.election_ms
                   : others;
    }
    if (since_ms > p->inherited_for_ms ||
        (since_ms > (int64_t)PACE_SAMPLES * NODE_SECOND_MS &&
         PACE_FACTOR * pace_meter_worst(&p->meters[wait], (enum pace_wait)wait) <
             p->inherited_ms[wait])) {
        p->inherited_ms[wait] = 0;
    }
    return others != PACE_UNKNOWN && node_leads(r) ? MAX(others, p->inherited_ms[wait])
                                                   : others;
}

static bool is_impaired(enum condition condition)
{
    return condition != CONDITION_OK && condition != CONDITION_CATCHING_UP;
}

/* A node that has no leader soon withdraws its figures, because it counts as catching up. A slow
 * election lasts longer than that, and needs them most, so the last known figure stands in. */
static int64_t expected_sync_ms(const struct pace *p)
{
    const int64_t baseline = p->facts.baseline_ms[PACE_SYNC];

    return MIN(baseline != PACE_UNKNOWN ? baseline : p->others_sync_ms, SLACK_MS_MAX);
}

static void judge(struct raftlog *r)
{
    struct pace *p = &r->pace;
    struct pace_facts *f = &p->facts;

    f->before = p->condition;
    f->election_ms = r->config.election_ms;
    p->condition = pace_rule(f);
    driver_set_pace(r->driver, is_impaired(p->condition) && !PLANTED(slow_node_chosen),
                    expected_sync_ms(p));
    if (p->condition == f->before) {
        return;
    }
    if (is_impaired(p->condition) || is_impaired(f->before)) {
        node_note(r, is_impaired(p->condition) ? RAFTLOG_WARN : RAFTLOG_INFO,
                  "this node is %s", health_condition(p->condition)->text);
    }
    report_all(r);
}

void pace_begin(struct raftlog *r)
{
    r->pace = (struct pace){.condition = CONDITION_CATCHING_UP,
                            .facts.catching_up = true,
                            .tick_ms = node_mono(r),
                            .cpu_ms = loop_cpu_ms(),
                            .pages_read = r->preloader.pages_read,
                            .written_ms = node_mono(r),
                            .last_round_ms = INT64_MAX};
}

void pace_tick(struct raftlog *r, int64_t now)
{
    const struct driver_progress at = driver_progress(r->driver);
    struct pace *p = &r->pace;
    int64_t cpu_ms = loop_cpu_ms();
    int64_t step_ms = now - p->tick_ms;
    int64_t waited_ms = MAX(step_ms - (cpu_ms - p->cpu_ms), 0);

    p->tick_ms = now;
    p->cpu_ms = cpu_ms;
    p->turn_ms[0] = MAX(p->turn_ms[0], step_ms - NODE_TICK_MS);
    p->facts.stored = at.stored;
    p->facts.applied = driver_applied(r->driver);
    pace_meter_add(&p->meters[PACE_CPU], waited_ms - NODE_TICK_MS);
    measure_disk(r, at.writes, MIN(step_ms, STEP_MS_MAX));
    measure_commit(r, MIN(step_ms, STEP_MS_MAX));
    measure_catch_up(r, &at, step_ms);
    measure_apply(r, MIN(waited_ms, STEP_MS_MAX));
    judge(r);
}

/* Whether the last second went into the steps of one long entry. Every node has that work, so it
 * makes none of them slow or stuck. */
static bool computes_long_entry(struct raftlog *r)
{
    struct pace *p = &r->pace;
    const struct pace_mark before = p->second;
    const struct store_work work = store_work(machine_store(r->machine));

    p->second =
        (struct pace_mark){p->facts.applied, work.reads + work.writes, p->cpu_ms};
    return machine_is_in_entry(r->machine) && !r->apply_stalled &&
           p->second.applied == before.applied && p->second.records != before.records &&
           p->second.cpu_ms - before.cpu_ms >= COMPUTING_MS;
}

void pace_second(struct raftlog *r, int64_t now)
{
    struct pace *p = &r->pace;
    const bool computes = computes_long_entry(r);
    int64_t round_trip_ms = others_ms(r, PACE_WAITS);
    int64_t sync_ms = others_ms(r, PACE_SYNC);
    int64_t turn_ms = MAX(p->turn_ms[0], p->turn_ms[1]);
    const int64_t unfinished_ms[PACE_WAITS] = {
        [PACE_SYNC] = p->sync.age_ms - turn_ms,
        [PACE_APPLY] = MAX(computes ? 0 : p->apply.age_ms, p->read.age_ms)};

    if (round_trip_ms != PACE_UNKNOWN) {
        pace_meter_add(&p->meters[PACE_LINK], round_trip_ms - turn_ms);
    }
    if (sync_ms != PACE_UNKNOWN) {
        p->others_sync_ms = sync_ms;
    }
    measure_page_reads(r);
    p->turn_ms[1] = p->turn_ms[0];
    p->turn_ms[0] = 0;
    for (int wait = 0; wait < PACE_WAITS; wait++) {
        pace_meter_end_second(&p->meters[wait], unfinished_ms[wait]);
        p->facts.usual_ms[wait] =
            pace_meter_usual(&p->meters[wait], (enum pace_wait)wait);
        p->facts.latest_ms[wait] = pace_meter_latest(&p->meters[wait]);
        p->facts.baseline_ms[wait] = baseline_ms(r, wait, now);
    }
    p->loaded_seconds += p->caught_up;
    if (computes) {
        p->apply.age_ms = 0;
    } else {
        memmove(p->commits, p->commits + 1, sizeof p->commits - sizeof *p->commits);
    }
    /* Entries that wait for an operator are not overdue when a halted node goes on. */
    p->commits[PACE_COMMITS - 1] =
        node_is_halted(r) ? 0 : driver_progress(r->driver).committed;
    p->facts.overdue = p->commits[0];
    judge(r);
}

/* ---- reports ---- */

void pace_write(const struct raftlog *r, const struct peer_report *p,
                struct bytes_writer *out)
{
    bytes_write_u8(
        out, (uint8_t)(r->driver != NULL ? r->pace.condition : CONDITION_CATCHING_UP));
    bytes_write_u32(out, p != NULL ? (uint32_t)(node_mono(r) - p->reported_ms) : 0);
    for (int wait = 0; wait < PACE_WAITS; wait++) {
        const int64_t worst_ms =
            pace_meter_worst(&r->pace.meters[wait], (enum pace_wait)wait);

        bytes_write_u32(out, (uint32_t)(r->pace.loaded_seconds >= LOADED_SECONDS
                                            ? worst_ms
                                            : PACE_UNKNOWN));
    }
}

/* Between two slow leaders that this node sees, it may have led itself, and the other one for twice as
 * long. So a repeat is one within four periods. */
static void inherit(struct pace *p, const struct pace_report *leader, uint64_t term,
                    int64_t now)
{
    if (term != p->inherited_term) {
        const bool is_repeat = now - p->inherited_at_ms < 4 * p->inherited_for_ms;

        p->inherited_for_ms =
            is_repeat ? MIN(2 * p->inherited_for_ms, INHERITED_MS_MAX) : INHERITED_MS;
        p->inherited_term = term;
    }
    memcpy(p->inherited_ms, leader->worst_ms, sizeof leader->worst_ms);
    p->inherited_at_ms = now;
}

void pace_read(struct raftlog *r, struct peer_report *p, int64_t echo_ms,
               struct bytes_reader *in)
{
    struct pace_report *said = &p->pace;
    int64_t now = node_mono(r);
    int64_t kept_ms;

    said->condition = (enum condition)bytes_read_u8(in);
    kept_ms = bytes_read_u32(in);
    said->round_trip_ms = echo_ms > 0 ? MAX(now - echo_ms - kept_ms, 0) : PACE_UNKNOWN;
    for (int wait = 0; wait < PACE_WAITS; wait++) {
        said->worst_ms[wait] = (int32_t)bytes_read_u32(in);
    }
    said->known = !in->failed && said->condition <= CONDITION_STUCK_BEHIND;
    if (said->known && p->raft_id == r->leader_id && is_impaired(said->condition)) {
        inherit(&r->pace, said, driver_term(r->driver), now);
    }
}

/* Whether this voter has kept the leader's entries from committing for too long. A follower
 * compares itself with the commit index, which stands still then, so only the leader can see
 * this. */
static bool blocks_commit(const struct raftlog *r, uint64_t raft_id)
{
    return r->pace.commit.age_ms >= UNCOMMITTED_MS && node_leads(r) &&
           membership_is_voter(driver_membership(r->driver), raft_id) &&
           driver_match(r->driver, raft_id) < r->pace.commit.goal;
}

enum condition pace_condition(const struct raftlog *r, uint64_t raft_id)
{
    const struct peer_report *p = report_fresh(r, raft_id);
    enum condition condition = raft_id == r->raft_id ? r->pace.condition : CONDITION_OK;

    if (p != NULL && p->pace.known) {
        condition = p->pace.condition;
    } else if (p != NULL &&
               membership_is_voter(driver_membership(r->driver), raft_id)) {
        condition = pace_rule(&(struct pace_facts){.applied = p->applied,
                                                   .overdue = r->pace.facts.overdue});
    }
    if (p != NULL && health_condition(condition)->grade <= HEALTH_SLOW &&
        blocks_commit(r, raft_id)) {
        return CONDITION_STUCK_BEHIND;
    }
    /* Without a leader there is nothing to catch up with. */
    return condition == CONDITION_CATCHING_UP &&
                   (r->leader_id == 0 || r->leader_id == raft_id)
               ? CONDITION_OK
               : condition;
}

enum health_grade pace_grade(const struct raftlog *r, uint64_t raft_id)
{
    return health_condition(pace_condition(r, raft_id))->grade;
}
