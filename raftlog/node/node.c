/* node.c: the middle of a node: what the driver calls, the tick, the turn of the loop,
 * proposing. See raftlog.h for what a node promises and node.h for its other parts.
 *
 * A turn of the loop ends in node_turn: events for the owner first, because they make
 * proposals, then one flush of what was proposed in the whole turn. */
#include "raftlog/node/node.h"

#include "proto/check.h"
#include "raftlog/node/members/member_mark.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

int64_t node_mono(const struct raftlog *r)
{
    return r->config.clock->mono_ms(r->config.clock->ctx);
}

int64_t node_wall(const struct raftlog *r)
{
    return r->config.clock->wall_ms(r->config.clock->ctx);
}

void node_note(struct raftlog *r, enum raftlog_level level, const char *format, ...)
{
    char text[1024];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    r->events->note(r->ctx, level, text);
}

void node_fatal(struct raftlog *r, const char *what, const char *why,
                const char *remedy)
{
    char text[1024];

    if (node_is_failed(r)) {
        return;
    }
    node_set_phase(r, NODE_FAILED);
    if (!remedy_for_full_disk(r, text, sizeof text) &&
        !remedy_for_few_files(text, sizeof text)) {
        (void)snprintf(text, sizeof text, "%s", remedy);
    }
    r->events->fatal(r->ctx, what, why, text);
}

bool node_leads(const struct raftlog *r)
{
    return r->driver != NULL && driver_role(r->driver) == DRIVER_LEADER;
}

bool node_alive(void *raftlog, uint64_t raft_id)
{
    struct raftlog *r = raftlog;
    const struct peer_report *report = report_of(r, raft_id);
    bool linked = peer_net_find(r->net, PURPOSE_RAFT, raft_id) != NULL;

    if (raft_id == r->raft_id) {
        return true;
    }
    return report != NULL && node_mono(r) - report->heard_ms <=
                                 (linked ? NODE_ALIVE_MS : NODE_UNLINKED_MS);
}

/* ---- what the driver calls ---- */

static void node_on_send(void *ctx, uint64_t raft_id, uint8_t *frame, size_t len)
{
    welcome_send(ctx, raft_id, frame, len);
}

static bool node_on_sealed(void *ctx, struct slice data)
{
    struct entry_reader entry;
    const int rc = entry_open(data, &entry);

    if (rc == HF_OK) {
        clock_watch_note_stamp(ctx, entry.stamp_ms);
    }
    return rc != HF_E_CORRUPT;
}

static bool node_on_apply(void *ctx, uint64_t index, uint64_t term, struct slice data)
{
    return applier_apply(ctx, index, term, data);
}

static bool node_on_enough(void *ctx)
{
    struct raftlog *r = ctx;
    uint64_t now_ns = uv_hrtime();

    if (r->apply_until_ns == 0) {
        r->apply_until_ns = now_ns + NODE_APPLY_NS;
    }
    return now_ns > r->apply_until_ns;
}

static bool node_on_admits(void *ctx, uint64_t index, struct slice data)
{
    struct raftlog *r = ctx;

    /* After a failure nothing is preloaded, because the entry may hold a command that is skipped. */
    return halt_admits(r, index) && applier_admits(r) &&
           (halt_is_wary(&r->halt) || preloader_admits(r, index, data));
}

static void node_on_role(void *ctx)
{
    struct raftlog *r = ctx;

    r->due.role = true;
}

static void node_on_membership(void *ctx, const struct membership *m)
{
    struct raftlog *r = ctx;

    (void)m; /* read from the driver at the end of the turn */
    r->due.membership = true;
}

static void node_on_need_transfer(void *ctx, uint64_t raft_id)
{
    replica_needed(ctx, raft_id);
}

static void node_on_fatal(void *ctx, const char *what, const char *why,
                          const char *remedy)
{
    node_fatal(ctx, what, why, remedy);
}

static int64_t node_on_mono(void *ctx)
{
    return node_mono(ctx);
}

static const struct driver_callbacks node_driver_callbacks = {
    .send = node_on_send,
    .sealed = node_on_sealed,
    .apply = node_on_apply,
    .enough = node_on_enough,
    .admits = node_on_admits,
    .role = node_on_role,
    .membership = node_on_membership,
    .need_transfer = node_on_need_transfer,
    .fatal = node_on_fatal,
    .mono_ms = node_on_mono,
};

static struct driver_config node_driver_config(struct raftlog *r)
{
    return (struct driver_config){
        .raft_id = r->raft_id,
        .address = r->advertised,
        .election_ms = r->config.election_ms,
        .heartbeat_ms = r->config.heartbeat_ms,
        .seed = r->identity.disk_id ^ uv_hrtime(),
        .cache_bytes = r->config.cache_bytes,
        .log_id = r->identity.disk_id,
        .disk = disk_posix_disk(r->disk),
        .callbacks = &node_driver_callbacks,
        .ctx = r,
    };
}

int node_open_driver(struct raftlog *r, char *why, size_t size)
{
    struct driver_config config = node_driver_config(r);

    int rc;

    CHECK(r->driver == NULL);

    config.begun_index = machine_stamp(r->machine).index;
    config.begun_term = machine_stamp(r->machine).term;
    rc = driver_open(&config, machine_applied(r->machine), &r->driver, why, size);
    if (rc == HF_OK) {
        r->due.membership = true;
        /* A disk that has just founded or joined a cluster has nothing to forget. */
        node_set_membership(r, r->life.phase == NODE_STARTING ? NODE_UNCHECKED : NODE_MEMBER);
        pace_begin(r);
        chain_open(r);
        report_begin(r);
    }
    return rc;
}

int node_found(struct raftlog *r, const struct membership *m)
{
    struct driver_config config = node_driver_config(r);
    struct disk disk = disk_posix_disk(r->disk);
    char why[512] = "the disk cannot be written";
    int rc = driver_found(&config, m);

    if (rc == HF_OK) {
        rc = identity_set_founded(&disk, &r->identity, m);
    }
    if (rc == HF_OK) {
        peer_net_set_cluster(r->net, r->identity.cluster_id);
        rc = node_open_driver(r, why, sizeof why);
    }
    if (rc != HF_OK) {
        node_fatal(r, "the cluster cannot be bootstrapped", why,
                   "check the disk, then restart the node");
        return rc;
    }
    node_remember(r);
    return HF_OK;
}

int node_seed(struct raftlog *r, const struct seed *seed, char *why, size_t size)
{
    struct driver_config config = node_driver_config(r);
    struct disk disk = disk_posix_disk(r->disk);
    struct snapshot_mark mark = {
        .index = seed->index, .term = seed->term, .membership_index = seed->index};
    struct roster_entry self = {.raft_id = r->raft_id,
                                .node = r->config.node,
                                .disk_id = r->identity.disk_id,
                                .generation = 1,
                                .role = MEMBER_VOTER};
    int rc;

    (void)snprintf(self.peer_address, sizeof self.peer_address, "%s", r->advertised);
    (void)snprintf(self.client_address, sizeof self.client_address, "%s",
                   r->config.client_address);
    /* The age of a backup must be a gap (machine/seen_time.h), which takes a recent level. A rescue
     * keeps its level, so that the other machines can join with the programs that they have. */
    rc = machine_prepare_seed(r->machine, node_wall(r),
                              seed->kind == SEED_RESTORED ? LEVEL_HIGHEST : LEVEL_LOWEST);
    if (rc == HF_OK) {
        rc = roster_pack(&self, &mark.membership.members[0]);
    }
    if (rc == HF_OK) {
        mark.membership.count = 1;
        rc = driver_seed(&config, &mark, seed_first_term(seed, node_wall(r)));
    }
    if (rc == HF_OK) {
        rc = identity_set_founded(&disk, &r->identity, &mark.membership);
    }
    if (rc != HF_OK) {
        (void)snprintf(why, size, "cannot bootstrap a cluster from the state in %s: "
                                  "%s",
                       r->config.dir, status_text(rc));
    }
    return rc;
}

int node_join(struct raftlog *r, uint64_t cluster_id)
{
    struct disk disk = disk_posix_disk(r->disk);
    char why[512] = "the disk cannot be written";
    int rc = identity_set_joining(&disk, &r->identity, cluster_id);

    if (rc == HF_OK) {
        peer_net_set_cluster(r->net, cluster_id);
        rc = node_open_driver(r, why, sizeof why);
    }
    if (rc != HF_OK) {
        node_fatal(r, "the node cannot join its cluster", why,
                   "check the disk, then restart the node");
    }
    return rc;
}

void node_joined(struct raftlog *r)
{
    struct disk disk = disk_posix_disk(r->disk);
    int rc;

    if (r->identity.state != IDENTITY_JOINING ||
        (driver_term(r->driver) == 0 && driver_last_index(r->driver) == 0)) {
        return;
    }
    rc = identity_set_state(&disk, &r->identity, IDENTITY_MEMBER);
    if (rc != HF_OK) {
        node_fatal(r, "the disk's identity cannot be written", status_text(rc),
                   "check the disk, then restart the node");
        return;
    }
    node_remember(r);
}

void node_remember(struct raftlog *r)
{
    if (r->config.member_file[0] == '\0' ||
        member_mark_write(r->config.member_file, &r->identity) == HF_OK ||
        !r->config.bootstrap) {
        return;
    }
    node_note(r, RAFTLOG_WARN,
              "%s cannot be written: %s: if all nodes ever start without their data "
              "disks, they may bootstrap a second, empty cluster: set member-file to "
              "a writable path, or remove bootstrap from the configuration",
              r->config.member_file, strerror(errno));
}

/* ---- the turn of the loop ---- */

/* Where a whole cluster has started there is no leader whose time goes on, and the clocks
 * of most nodes count: one that is wrong must not end everybody's retention. Returns how
 * long nobody led. */
static int64_t begin_time(struct raftlog *r, int64_t now)
{
    int64_t applied_ms = machine_cluster_ms(r->machine);
    int64_t wall = node_wall(r);
    bool known = r->time.known;
    int64_t begin;
    int64_t gap_ms;

    report_clocks(r);
    r->time.offset_ms = date_offset_ms(r->machine);
    cluster_time_begin(&r->time, applied_ms, wall, now);
    clock_watch_adjust_offset(r, now);
    begin = cluster_time_now(&r->time, wall, now);
    gap_ms = wall - (begin - r->time.offset_ms);
    if (!known && begin > applied_ms &&
        (gap_ms > CLUSTER_TIME_GAP_MS || -gap_ms > CLUSTER_TIME_GAP_MS)) {
        node_note(r, RAFTLOG_WARN,
                  "this node's wall clock differs by %" PRId64 " ms from that of most "
                  "nodes: cluster time starts from theirs; check its time service",
                  gap_ms);
    }
    if (r->leader_alive_ms != INT64_MIN) {
        return now - r->leader_alive_ms;
    }
    /* No leader since this process started. Nothing was stamped after the last one was
     * gone, so the outage was at most this long. */
    return applied_ms > 0 ? begin - applied_ms : INT64_MAX;
}

static void turn_serving(struct raftlog *r)
{
    bool serving = node_may_propose(r);
    uint64_t term = r->driver == NULL ? 0 : driver_term(r->driver);
    int64_t now = node_mono(r);

    if (r->serving && (!serving || term != r->serving_term)) {
        r->serving = false;
        r->handing_over = r->life.phase == NODE_FINISHING ||
                          r->life.phase == NODE_HANDING_OVER ||
                          (r->driver != NULL &&
                           driver_transfer_age_ms(r->driver) <
                               2 * NODE_HANDOVER_MS + driver_transfer_slack_ms(r->driver));
        r->resigned_ms = now;
        cluster_time_end(&r->time, node_wall(r), now);
        if (!r->opening) {
            r->events->serving(r->ctx, false, r->serving_term, 0);
        }
        r->opening = false;
    }
    if (!r->serving && serving) {
        r->outage_ms = begin_time(r, now);
        stall_begin(&r->stall, now);
        r->opening = true;
        r->may_owe_gap = true;
        r->opening_ms = now;
        r->serving = true;
        r->serving_term = term;
        report_all(r); /* of the time, too: whoever leads next shall know it */
    }
    if (r->opening && !clock_watch_gap_comes_first(r, now) && !level_comes_first(r, now)) {
        r->opening = false;
        lost_leases_excuse(r); /* before a timer can end those leases */
        r->events->serving(r->ctx, true, term, r->outage_ms);
    }
    if (!r->serving && r->propose.waiting != NULL) {
        propose_refuse(&r->propose,
                       node_is_stopping(r) ? HF_E_UNAVAILABLE : HF_E_NOT_LEADER);
    }
}

static void turn_leader(struct raftlog *r)
{
    uint64_t id = r->driver == NULL ? 0 : driver_leader(r->driver);
    struct roster_entry e;
    const struct member *m;
    bool same;

    if (id == r->leader_seen && id != 0) {
        return;
    }
    e = (struct roster_entry){0}; /* It is large, and most turns have returned by now. */
    r->leader_seen = id;
    if (id != 0) {
        m = roster_find(driver_membership(r->driver), id);
        /* Clients are not sent to a halted leader, which cannot serve them. */
        if (m == NULL || roster_parse(m, &e) != HF_OK || halt_failure_of(r, id) != NULL) {
            memset(&e, 0, sizeof e);
            id = 0;
        } else {
            report_addresses(r, &e);
        }
    }
    same = id == r->leader_id && strcmp(e.client_address, r->leader.client_address) == 0;
    r->leader_id = id;
    r->leader = e;
    if (same) {
        return;
    }
    r->events->leader(r->ctx);
}

static void node_on_stall_grace(void *ctx, int status, const struct op_reply *reply)
{
    (void)ctx;
    (void)status; /* It fails when the term ends, and the next leader grants its own. */
    (void)reply;
}

static void turn_stall(struct raftlog *r)
{
    struct propose *p = &r->propose;
    const int64_t grace_ms = stall_watch(&r->stall, p->entries, p->in_flight, node_mono(r));
    uint8_t body[8];

    if (grace_ms > 0 && propose_would_fire(p)) {
        struct command command = {.type = COMMAND_GRACE};

        command_pack_grace(raftlog_now_ms(r) + grace_ms, body);
        command.body = slice_of(body, sizeof body);
        if (propose_add_first(p, &command, node_on_stall_grace, NULL) == HF_OK) {
            stall_granted(&r->stall);
            /* An open batch that waited for the GRACE's sync would need another GRACE by then. */
            propose_flush(p);
        }
    }
}

static void node_on_linger_end(uv_timer_t *timer)
{
    (void)timer; /* it only makes the loop turn */
}

static void turn_flush(struct raftlog *r)
{
    struct propose *p = &r->propose;
    uint32_t records = propose_open_records(p);
    bool lingers = records > 0 && records < LINGER_RECORDS &&
                   linger_holds(&r->linger,
                                (struct linger_count){(int64_t)(uv_hrtime() / 1000),
                                                      p->entries, p->commands});

    if (lingers) {
        CHECK(uv_timer_start(&r->linger_end, node_on_linger_end, 1, 0) == 0);
    } else {
        (void)uv_timer_stop(&r->linger_end); /* it cannot fail */
    }
    if (lingers || (records > 0 && records < NODE_EAGER_RECORDS &&
                    driver_writing(r->driver) && !driver_may_write(r->driver))) {
        propose_flush_closed(p);
    } else {
        propose_flush(p);
    }
}

static void node_turn(struct raftlog *r)
{
    if (!node_may(r, MAY_RUN)) {
        return;
    }
    if (r->due.membership) {
        r->due.membership = false;
        r->leader_seen = 0; /* its address may be another one */
        welcome_membership(r);
    }
    if (r->chain.is_due) {
        chain_turn(r);
    }
    turn_leader(r);
    turn_serving(r);
    if (r->due.applied) {
        r->due.applied = false;
        r->events->applied(r->ctx);
    }
    if (r->serving) {
        turn_stall(r);
        turn_flush(r);
    }
}

static void node_on_idle(uv_idle_t *handle)
{
    struct raftlog *r = handle->data;

    r->apply_until_ns = 0;
    if (node_may(r, MAY_USE_LOG)) {
        driver_go_on(r->driver);
    }
}

void node_on_prepare(uv_prepare_t *handle)
{
    struct raftlog *r = handle->data;

    node_turn(r);
    r->apply_until_ns = 0;
    if (r->driver != NULL && driver_behind(r->driver)) {
        CHECK(uv_idle_start(&r->idle, node_on_idle) == 0);
    } else {
        CHECK(uv_idle_stop(&r->idle) == 0);
    }
}

void node_on_check(uv_check_t *handle)
{
    node_turn(handle->data);
}

/* ---- the tick ---- */

static void tick_driver(struct raftlog *r, int64_t now)
{
    int64_t age;

    if (!node_may(r, MAY_TICK_RAFT)) {
        return;
    }
    report_tick(r, now);
    driver_tick(r->driver);
    pace_tick(r, now);
    age = driver_leader_age_ms(r->driver);
    /* Nobody could renew a lease while the leader was halted, so that time counts as an outage. */
    if (!r->serving && driver_role(r->driver) != DRIVER_LEADER && age != INT64_MAX &&
        !node_is_halted(r)) {
        r->leader_alive_ms = now - age;
    } else if (r->serving) {
        r->leader_alive_ms = now;
    }
}

void node_on_tick(uv_timer_t *timer)
{
    struct raftlog *r = timer->data;
    int64_t now = node_mono(r);

    if (!node_may(r, MAY_RUN)) {
        return;
    }
    tick_driver(r, now);
    if (!node_may(r, MAY_RUN)) {
        return;
    }
    peer_net_tick(r->net);
    if (node_may(r, MAY_BEGIN_WORK)) {
        welcome_tick(r);
        member_tick(r);
        level_tick(r, now);
    }
    member_watch_tick(r, now);
    tunnel_tick(r, now);
    replica_tick(r);
    copy_tick(r);
    shrink_tick(r);
    repair_tick(r, now);
    compare_tick(r);
    chain_tick(r);
    space_tick(r);
    halt_tick(r, now);
    applier_tick(r);
    preloader_tick(r, now);
    clock_watch_tick(r, now);
    watch_tick(r, now);
    stop_tick(r, now);
}

/* ---- propose ---- */

static int node_submit(void *ctx, struct slice entry, struct propose_batch *batch)
{
    struct raftlog *r = ctx;
    int rc = driver_submit(r->driver, entry, propose_finish, batch);

    if (rc == HF_OK) {
        propose_placed(batch, driver_last_index(r->driver), driver_term(r->driver));
    }
    return rc;
}

static int64_t node_stamp(void *ctx, int64_t *date_offset_ms)
{
    struct raftlog *r = ctx;

    *date_offset_ms = r->time.offset_ms;
    return raftlog_now_ms(r);
}

const struct propose_callbacks node_propose_callbacks = {
    .submit = node_submit,
    .stamp = node_stamp,
};

int node_check_propose(const struct raftlog *r)
{
    if (!node_may(r, MAY_BEGIN_WORK)) {
        return HF_E_UNAVAILABLE;
    }
    if (!node_may_propose(r)) {
        return r->leader_id != 0 && r->leader_id != r->raft_id ? HF_E_NOT_LEADER
                                                               : HF_E_NO_LEADER;
    }
    return HF_OK;
}

int raftlog_propose(struct raftlog *r, const struct command *command,
                    raftlog_done_fn done, void *ctx)
{
    int rc = node_check_propose(r);

    return rc == HF_OK ? preloader_propose(r, command, done, ctx) : rc;
}

uint64_t raftlog_not_found_by(const struct raftlog *r)
{
    return r->net != NULL ? peer_net_not_found_by(r->net) : 0;
}

void raftlog_set_peer_tls(struct raftlog *r, struct tls_context *tls)
{
    r->config.peer_tls = tls;
    if (r->net != NULL) {
        peer_net_set_tls(r->net, tls);
    }
}

void node_free(struct raftlog *r)
{
    propose_done(&r->propose);
    preloader_done(&r->preloader);
    halt_done(&r->halt);
    repair_done(&r->repair);
    free(r->texts);
    free(r);
}
