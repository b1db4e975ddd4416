/* host.c: see host.h. The order of everything is that of server.c. */
#include "tests/whole/host.h"
#include "tests/whole/discards.h"
#include "tests/whole/disk.h"
#include "tests/whole/files.h"
#include "tests/whole/loop.h"
#include "tests/whole/mechanism.h"
#include "tests/whole/net.h"
#include "tests/whole/posix.h"
#include "tests/whole/volume.h"

#include "broker/daemon/request/conn.h"
#include "broker/daemon/server.h"
#include "proto/check.h"
#include "raftlog/machine/state.h"
#include "raftlog/node/node.h"
#include "tests/lib/folder.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#define SWEEP_MS 1000
#define RESTART_MS 2000

/* One life of a node. */
struct process {
    unsigned number;
    uv_loop_t *loop;
    struct metrics metrics;
    struct raftlog *log;
    struct leader *leader;
    struct dispatch *dispatch;
    struct conn_set conns;
    uv_tcp_t listener;
    uv_prepare_t prepare;
    uv_idle_t idle;
    uv_timer_t sweep;
    uv_timer_t drain;
    bool stopping;
};

struct host {
    struct process *process; /* NULL: none runs */
    struct clock_source clock;
    int64_t ahead_ms;
    int64_t drift_ppm;
    int64_t drift_from_ms;
    uint64_t look_ns;
    uint64_t starts;
    bool again; /* to be started when the one that ends has ended */
    bool may_discard;
    unsigned holds;
    bool is_spoiled;
    int64_t slept_ms; /* With the present sleep, which ends at wakes_ms. */
    int64_t wakes_ms;
};

static struct {
    struct host_options options;
    struct host hosts[HOSTS_MAX + 1];
    char peers[HOSTS_MAX][32];
    struct chance chance;
    bool supervised;
    unsigned restarts;
    int64_t skipped_ms;
    bool next_load_fails;
} hosts;

char *host_dir(unsigned host, char dir[256])
{
    snprintf(dir, 256, "%s/node-%u", hosts.options.dir, host);
    return dir;
}

/* ---- clocks ---- */

int64_t host_real_ms(void)
{
    return clockwork_now() + POSIX_WALL_MS + hosts.skipped_ms;
}

static int64_t on_wall(void *ctx)
{
    const struct host *h = ctx;
    int64_t now = clockwork_now();

    return host_real_ms() + h->ahead_ms + (now - h->drift_from_ms) * h->drift_ppm / 1000000;
}

static int64_t on_mono(void *ctx)
{
    const struct host *h = ctx;

    return MAX(clockwork_now(), h->wakes_ms) - h->slept_ms + (h - hosts.hosts) * 100000;
}

void host_sleep(unsigned host, int64_t ms)
{
    struct host *h = &hosts.hosts[host];

    if (h->process != NULL && clockwork_now() >= h->wakes_ms) {
        h->slept_ms += ms;
        h->wakes_ms = clockwork_now() + ms;
        loop_freeze(h->process->loop, ms);
    }
}

/* A machine that is started again no longer sleeps. */
static void wake(struct host *h)
{
    if (clockwork_now() < h->wakes_ms) {
        h->slept_ms -= h->wakes_ms - clockwork_now();
        h->wakes_ms = clockwork_now();
    }
}

void host_skip_time(int64_t ms)
{
    hosts.skipped_ms += ms;
}

void host_skew(unsigned host, int64_t ahead_ms, int64_t drift_ppm)
{
    struct host *h = &hosts.hosts[host];

    h->ahead_ms = ahead_ms;
    h->drift_ppm = drift_ppm;
    h->drift_from_ms = clockwork_now();
}

void host_pace(unsigned host, uint64_t look_ns)
{
    hosts.hosts[host].look_ns = look_ns;
    if (hosts.hosts[host].process != NULL) {
        loop_pace(hosts.hosts[host].process->loop, look_ns);
    }
}

void host_delay_jobs(unsigned host, int64_t ms)
{
    if (hosts.hosts[host].process != NULL) {
        loop_delay_jobs(hosts.hosts[host].process->loop, ms);
    }
}

/* ---- options ---- */

void host_default_options(struct host_options *o)
{
    static struct config c;

    config_init(&c);
    o->checkpoint_bytes = SCALED((uint64_t)c.checkpoint_bytes);
    o->trailing_bytes = SCALED((uint64_t)c.trailing_bytes);
    o->cache_bytes = SCALED((uint64_t)c.cache_bytes);
    o->write_buffer_bytes = SCALED((uint64_t)c.write_buffer_bytes);
    o->map_bytes = SCALED((uint64_t)c.map_bytes);
    o->quota_bytes = SCALED((uint64_t)c.quota_bytes);
    o->disk_refuse_bytes = SCALED((uint64_t)c.disk_refuse_bytes);
    o->disk_stop_bytes = SCALED((uint64_t)c.disk_stop_bytes);
    o->refill_rate = SCALED((uint64_t)c.refill_rate);
    o->refill_delegate_bytes = SCALED(SERVER_DELEGATE_BYTES);
    o->compare_ms = (uint64_t)c.compare_ms;
    o->checkpoint_ms = SERVER_CHECKPOINT_MS;
    o->election_ms = 300;
    o->run_records = SCALED(STORE_RUN_RECORDS);
    o->disk_bytes = SCALED(100ull << 30);
}

void __real_store_set_runs(struct store *s, uint32_t least_records);
void __wrap_store_set_runs(struct store *s, uint32_t least_records);

void __wrap_store_set_runs(struct store *s, uint32_t least_records)
{
    __real_store_set_runs(s, least_records != 0 ? hosts.options.run_records : 0);
}

int __real_machine_open(const struct machine_config *config, struct machine **out,
                        char *why, size_t size);
int __wrap_machine_open(const struct machine_config *config, struct machine **out,
                        char *why, size_t size);

int __wrap_machine_open(const struct machine_config *config, struct machine **out,
                        char *why, size_t size)
{
    struct machine_config changed = *config;

    if (hosts.next_load_fails) {
        hosts.next_load_fails = false;
        snprintf(why, size, "the simulator has spoiled it");
        return HF_E_CORRUPT;
    }
    if (hosts.options.step_size != 0) {
        changed.step_size = hosts.options.step_size;
    }
    return __real_machine_open(&changed, out, why, size);
}

void host_init(const struct host_options *o)
{
    hosts.options = *o;
    hosts.chance = chance_of(o->seed, 'p');
    for (unsigned i = 1; i <= o->count; i++) {
        hosts.hosts[i].look_ns = o->look_ns;
        hosts.hosts[i].clock = (struct clock_source){on_wall, on_mono, &hosts.hosts[i]};
        snprintf(hosts.peers[i - 1], sizeof hosts.peers[0], "127.0.0.1:%u",
                 NET_PEER_PORT + i);
    }
}

/* ---- what raftlog tells ---- */

static void on_serving(void *ctx, bool serving, uint64_t term, int64_t outage_ms)
{
    struct process *p = ctx;

    if (hosts.options.verbose) {
        printf("%8" PRId64 " node %u %s term %" PRIu64 " outage %" PRId64 "\n",
               clockwork_now() - CLOCKWORK_BEGIN_MS, p->number,
               serving ? "serves" : "serves no more", term, outage_ms);
    }
    if (serving) {
        hosts.options.serving(p->number, term, outage_ms);
        leader_begin(p->leader, p->log, outage_ms);
    } else {
        leader_end(p->leader);
    }
}

static void on_applied(void *ctx)
{
    struct process *p = ctx;

    dispatch_begin_round(p->dispatch);
    leader_applied(p->leader);
    dispatch_end_round(p->dispatch);
}

static void on_leader(void *ctx)
{
    (void)ctx;
}

/* The process is gone when this returns, as far as anybody can tell. */
static void bury(void *ctx)
{
    struct process *p = ctx;
    struct host *h = &hosts.hosts[p->number];
    bool again = h->again;

    if (h->process == p) {
        host_kill(p->number, false);
        if (again) {
            host_start(p->number);
        }
    }
}

static void restart(void *ctx)
{
    host_start((unsigned)((struct host *)ctx - hosts.hosts));
}

void host_supervise(void)
{
    hosts.supervised = true;
}

void host_allow_discard(unsigned host)
{
    hosts.hosts[host].may_discard = true;
}

void host_hold(unsigned host, bool held)
{
    hosts.hosts[host].holds += held ? 1 : -1u;
    if (!held) {
        host_start(host);
    }
}

void host_spoil_state(unsigned host, bool spoiled)
{
    hosts.hosts[host].is_spoiled = spoiled;
}

unsigned host_restarts(void)
{
    return hosts.restarts;
}

static void on_fatal(void *ctx, const char *what, const char *why, const char *remedy)
{
    struct process *p = ctx;
    const struct raftlog *r = p->log;
    const bool discards = r != NULL && r->raft_id != identity_raft_id(p->number, r->identity.disk_id);
    const bool is_expected = discards || strcmp(what, "the disk is full") == 0 ||
                             (r != NULL && unloadable_waits(r));

    if (hosts.options.verbose) {
        printf("%8" PRId64 " node %u ends: %s: %s\n", clockwork_now() - CLOCKWORK_BEGIN_MS,
               p->number, what, why);
    }
    loop_kill(p->loop);
    if (discards) {
        discards_judge(p->number, r);
        host_spoil_state(p->number, false);
    }
    if ((hosts.supervised && is_expected) || (discards && hosts.hosts[p->number].may_discard)) {
        hosts.restarts++;
        clockwork_after(RESTART_MS, restart, &hosts.hosts[p->number]);
    } else if (!disk_failed(p->number)) {
        char text[1024];

        snprintf(text, sizeof text, "node %u ended: %s: %s: %s", p->number, what, why,
                 remedy);
        hosts.options.broke(p->number, text);
    }
    clockwork_after(0, bury, p);
}

static void on_note(void *ctx, enum raftlog_level level, const char *text)
{
    const struct process *p = ctx;

    (void)level;
    mechanism_note(text);
    if (strstr(text, "cost more than its worst case") != NULL) {
        hosts.options.broke(p->number, text);
    }
    if (hosts.options.verbose) {
        printf("%8" PRId64 " node %u %s\n", clockwork_now() - CLOCKWORK_BEGIN_MS,
               p->number, text);
    }
}

/* ---- an orderly stop ---- */

static void on_drained(void *ctx)
{
    struct process *p = ctx;

    uv_close((uv_handle_t *)&p->drain, NULL);
    uv_close((uv_handle_t *)&p->sweep, NULL);
    uv_close((uv_handle_t *)&p->prepare, NULL);
    uv_close((uv_handle_t *)&p->idle, NULL);
    leader_close(p->leader);
    clockwork_after(0, bury, p);
}

static void on_drain_time(uv_timer_t *timer)
{
    struct process *p = timer->data;

    conn_set_abort(&p->conns);
}

static void on_stopped(void *ctx)
{
    struct process *p = ctx;

    CHECK(uv_timer_start(&p->drain, on_drain_time, SERVER_DRAIN_MS, 0) == 0);
    conn_set_finish(&p->conns, on_drained, p);
}

static const struct raftlog_events events = {
    .serving = on_serving,
    .applied = on_applied,
    .leader = on_leader,
    .stopped = on_stopped,
    .fatal = on_fatal,
    .note = on_note,
};

static void on_stop_time(void *ctx)
{
    const struct process *p = ctx;

    if (hosts.hosts[p->number].process == p) {
        char text[64];

        snprintf(text, sizeof text, "node %u did not stop in time", p->number);
        hosts.options.broke(p->number, text);
    }
}

void host_term(unsigned host)
{
    struct process *p = hosts.hosts[host].process;

    if (p == NULL || p->stopping) {
        return;
    }
    p->stopping = true;
    loop_enter(p->loop);
    conn_set_stop_accepting(&p->conns);
    uv_close((uv_handle_t *)&p->listener, NULL);
    dispatch_stop(p->dispatch);
    raftlog_stop(p->log);
    loop_leave(p->loop);
    clockwork_after(SERVER_STOP_MS, on_stop_time, p);
}

/* ---- the turn of the loop ---- */

static void on_idle(uv_idle_t *idle)
{
    (void)idle;
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct process *p = prepare->data;

    if (conn_set_flush(&p->conns)) {
        CHECK(uv_idle_start(&p->idle, on_idle) == 0);
    } else {
        CHECK(uv_idle_stop(&p->idle) == 0);
    }
}

static void on_sweep(uv_timer_t *timer)
{
    struct process *p = timer->data;

    conn_set_sweep(&p->conns);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct process *p = listener->data;

    CHECK(status == 0);
    conn_accept(&p->conns, listener);
}

/* ---- start ---- */

static void open_parts(struct process *p)
{
    struct dispatch_config config = {.node = p->number,
                                     .cluster = "whole",
                                     .version = HOLDFAST_VERSION,
                                     .retry_ms = 300};

    CHECK(dispatch_open(&config, &p->metrics, &p->dispatch) == HF_OK);
    CHECK(leader_open(p->loop, &p->metrics, &dispatch_leader_callbacks, p->dispatch,
                      &p->leader) == HF_OK);
    conn_set_init(&p->conns, p->loop, p->dispatch, &p->metrics, 1000);
}

static void start_handles(struct process *p)
{
    CHECK(uv_prepare_init(p->loop, &p->prepare) == 0);
    CHECK(uv_idle_init(p->loop, &p->idle) == 0);
    CHECK(uv_timer_init(p->loop, &p->sweep) == 0);
    CHECK(uv_timer_init(p->loop, &p->drain) == 0);
    CHECK(uv_tcp_init(p->loop, &p->listener) == 0);
    p->prepare.data = p->sweep.data = p->drain.data = p->listener.data = p;
    CHECK(uv_prepare_start(&p->prepare, on_prepare) == 0);
    CHECK(uv_timer_start(&p->sweep, on_sweep, SWEEP_MS, SWEEP_MS) == 0);
}

static int open_log(struct process *p, char *why, size_t size)
{
    const struct host_options *o = &hosts.options;
    char dir[256];
    char address[32];
    struct raftlog_config config = {
        .node = p->number,
        .dir = dir,
        .cluster = "whole",
        .secret = "",
        .peer_listen = hosts.peers[p->number - 1],
        .client_address = address,
        .peer_count = o->count,
        .bootstrap = true,
        .auto_rejoin = true,
        .election_ms = o->election_ms,
        .heartbeat_ms = o->election_ms / 10,
        .checkpoint_bytes = o->checkpoint_bytes,
        .checkpoint_ms = o->checkpoint_ms,
        .trailing_bytes = o->trailing_bytes,
        .refill_rate = o->refill_rate,
        .refill_delegate_bytes = o->refill_delegate_bytes,
        .cache_bytes = o->cache_bytes,
        .write_buffer_bytes = o->write_buffer_bytes,
        .map_bytes = o->map_bytes,
        .quota_bytes = o->quota_bytes,
        .disk_refuse_bytes = o->disk_refuse_bytes,
        .disk_stop_bytes = o->disk_stop_bytes,
        .compare_ms = o->compare_ms,
        .clock = &hosts.hosts[p->number].clock,
    };

    (void)mkdir(host_dir(p->number, dir), 0700); /* it may be there */
    snprintf(address, sizeof address, "127.0.0.1:%u", NET_CLIENT_PORT + p->number);
    for (unsigned i = 0; i < o->count; i++) {
        config.peers[i] = (struct raftlog_peer){i + 1, hosts.peers[i]};
    }
    return raftlog_open(p->loop, &config, &events, p, &p->log, why, size);
}

static void listen_for_clients(struct process *p)
{
    struct sockaddr_in at;

    CHECK(uv_ip4_addr("127.0.0.1", (int)(NET_CLIENT_PORT + p->number), &at) == 0);
    CHECK(uv_tcp_bind(&p->listener, (const struct sockaddr *)&at, 0) == 0);
    CHECK(uv_listen((uv_stream_t *)&p->listener, 100, on_connection) == 0);
}

/* An empty disk has no state that could be spoiled. */
static bool is_member(unsigned host)
{
    const struct disk disk = simdisk_disk(disk_of_host(host));
    struct identity identity;

    return identity_load(&disk, &identity) == HF_OK && identity.state == IDENTITY_MEMBER;
}

void host_start(unsigned host)
{
    struct host *h = &hosts.hosts[host];
    struct process *p;
    char why[1024] = "";
    int rc;

    if (h->process != NULL) {
        /* A process whose disk has just failed may not have noticed yet. */
        h->again = h->process->stopping || loop_killed(h->process->loop) || disk_failed(host);
        return;
    }
    if (h->holds > 0) {
        return;
    }
    wake(h);
    hosts.next_load_fails = h->is_spoiled && is_member(host);
    p = calloc(1, sizeof *p);
    CHECK(p != NULL);
    p->number = host;
    p->loop = loop_new(host, hosts.options.seed + h->starts++, hosts.options.work_us);
    loop_pace(p->loop, h->look_ns);
    net_power(host, true);
    h->process = p;
    loop_enter(p->loop);
    open_parts(p);
    start_handles(p);
    rc = open_log(p, why, sizeof why);
    if (rc == HF_OK) {
        dispatch_attach(p->dispatch, p->log, p->leader);
        conn_set_relay(&p->conns, p->log);
        listen_for_clients(p);
    } else if (!disk_failed(host)) {
        char text[1200];

        snprintf(text, sizeof text, "node %u cannot start: %s", host, why);
        hosts.options.broke(host, text);
    }
    loop_leave(p->loop);
    if (rc != HF_OK) {
        loop_kill(p->loop);
        clockwork_after(0, bury, p);
    }
}

/* ---- the end ---- */

/* The state's files stay as they are; what was not committed is lost with the process.
 */
static void drop_machine(struct raftlog *log)
{
    struct machine *m = log != NULL ? raftlog_machine(log) : NULL;

    if (m != NULL) {
        store_watch(m->store, NULL, NULL);
        store_fail(m->store, HF_E_CLOSED);
        machine_close(m);
    }
}

void host_kill(unsigned host, bool power)
{
    struct process *p = hosts.hosts[host].process;

    if (p == NULL) {
        return;
    }
    discards_note_end(host);
    loop_kill(p->loop);
    drop_machine(p->log);
    if (power) {
        char dir[256];

        net_power(host, false);
        files_lose_power(host_dir(host, dir), &hosts.chance);
    } else {
        net_process_ended(host);
    }
    volume_process_ended(host);
    disk_crash(host);
    hosts.hosts[host].again = false;
    hosts.hosts[host].process = NULL; /* its memory is left: a run is a process */
}

void host_wipe(unsigned host)
{
    char dir[256];

    host_kill(host, false);
    folder_remove(host_dir(host, dir));
    simdisk_done(disk_of_host(host));
    simdisk_init(disk_of_host(host), hosts.options.seed);
    disk_of_host(host)->recycles = true;
    discards_note_disk(host, (struct disk_log){0});
}

void host_call(unsigned host, void (*call)(struct raftlog *r))
{
    struct process *p = hosts.hosts[host].process;

    if (host_log(host) != NULL) {
        loop_enter(p->loop);
        call(p->log);
        loop_leave(p->loop);
    }
}

static void on_member(void *ctx, int status, const char *why)
{
    (void)ctx;
    (void)status;
    (void)why; /* whether it succeeds is left open */
}

/* Ask a node that leads. */
static void ask(unsigned host,
                void (*what)(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                             void *ctx),
                uint64_t node)
{
    struct process *p = hosts.hosts[host].process;

    if (host_log(host) != NULL) {
        loop_enter(p->loop);
        what(p->log, node, on_member, NULL);
        loop_leave(p->loop);
    }
}

void host_hand_over(unsigned host, unsigned heir)
{
    ask(host, raftlog_transfer, heir);
}

void host_remove_member(unsigned host)
{
    if (host_leader() != 0) {
        ask(host_leader(), raftlog_member_remove, host);
    }
}

void host_restore_members(void)
{
    unsigned leader = host_leader();
    struct raftlog_status status;

    if (leader == 0) {
        return;
    }
    raftlog_status(host_log(leader), &status);
    for (unsigned i = 1; i <= hosts.options.count; i++) {
        enum node_role role = NODE_BLANK;

        for (uint32_t m = 0; m < status.member_count; m++) {
            role = status.members[m].node == i ? status.members[m].role : role;
        }
        if (role != NODE_VOTER) {
            ask(leader,
                role == NODE_BLANK ? raftlog_member_add : raftlog_member_promote, i);
            return;
        }
    }
}

void host_freeze(unsigned host, int64_t ms)
{
    if (hosts.hosts[host].process != NULL && clockwork_now() >= hosts.hosts[host].wakes_ms) {
        loop_freeze(hosts.hosts[host].process->loop, ms);
    }
}

/* ---- how they are ---- */

struct raftlog *host_log(unsigned host)
{
    struct process *p = hosts.hosts[host].process;

    return p != NULL && !loop_killed(p->loop) ? p->log : NULL;
}

unsigned host_leader(void)
{
    uint64_t term = 0;
    unsigned leader = 0;

    for (unsigned i = 1; i <= hosts.options.count; i++) {
        struct raftlog *log = host_log(i);
        struct raftlog_status status;

        if (log == NULL || !raftlog_serving(log)) {
            continue;
        }
        raftlog_status(log, &status);
        if (status.term > term) {
            term = status.term;
            leader = i;
        }
    }
    return leader;
}

/* As far as this node knows. A leader knows it before it is committed: if it lost its
 * disk then, nobody would. */
static bool all_vote(const struct raftlog_status *s)
{
    for (uint32_t i = 0; i < s->member_count; i++) {
        if (s->members[i].role != NODE_VOTER) {
            return false;
        }
    }
    return s->member_count == hosts.options.count;
}

static bool all_reachable(const struct raftlog_status *s)
{
    for (uint32_t i = 0; i < s->member_count; i++) {
        if (!s->members[i].reachable) {
            return false;
        }
    }
    return true;
}

void host_lift_refill_rate(void)
{
    hosts.options.refill_rate = 0;
    for (unsigned i = 1; i <= hosts.options.count; i++) {
        if (host_log(i) != NULL) {
            raftlog_set_refill_rate(host_log(i), 0);
        }
    }
}

unsigned host_refilled(void)
{
    for (unsigned i = 1; i <= hosts.options.count; i++) {
        struct raftlog_status status = {0};

        if (host_log(i) != NULL) {
            raftlog_status(host_log(i), &status);
        }
        if (status.refill_bytes > 0) {
            return i;
        }
    }
    return 0;
}

bool host_all_well(void)
{
    unsigned leader = host_leader();
    struct raftlog_status status;
    uint64_t applied;

    if (leader == 0) {
        return false;
    }
    raftlog_status(host_log(leader), &status);
    applied = status.applied;
    if (!all_reachable(&status)) {
        return false;
    }
    for (unsigned i = 1; i <= hosts.options.count; i++) {
        if (host_log(i) == NULL) {
            return false;
        }
        raftlog_status(host_log(i), &status);
        if (!all_vote(&status) ||
            (status.applied < applied && applied - status.applied > 100)) {
            return false;
        }
    }
    return true;
}

bool host_all_whole(void)
{
    if (!host_all_well()) {
        return false;
    }
    for (unsigned i = 1; i <= hosts.options.count; i++) {
        struct raftlog_status s;

        raftlog_status(host_log(i), &s);
        if ((strcmp(s.state, "leader") != 0 && strcmp(s.state, "follower") != 0) ||
            raftlog_problem(host_log(i))[0] != '\0') {
            return false;
        }
    }
    return true;
}

void host_describe(FILE *out)
{
    for (unsigned i = 1; i <= hosts.options.count; i++) {
        struct raftlog_status s;

        if (host_log(i) == NULL) {
            fprintf(out, "  node %u does not run\n", i);
            continue;
        }
        raftlog_status(host_log(i), &s);
        fprintf(out,
                "  node %u: %s, term %" PRIu64 ", log to %" PRIu64 ", commit %" PRIu64
                ", applied %" PRIu64 "; members",
                i, s.state, s.term, s.last_index, s.commit, s.applied);
        for (uint32_t m = 0; m < s.member_count; m++) {
            fprintf(out, " %" PRIu64 "%s%s", s.members[m].node,
                    s.members[m].role == NODE_VOTER ? "" : " (does not vote)",
                    s.members[m].reachable ? "" : " (not reachable)");
        }
        fprintf(out, " %s\n", raftlog_problem(host_log(i)));
    }
}
