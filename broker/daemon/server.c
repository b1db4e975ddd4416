/* server.c: see server.h.
 *
 * A start binds all ports first: a port that is taken shall not be noticed after
 * minutes of loading. Then the log and the state are opened, and only then clients are
 * accepted.
 *
 * A turn of the loop: what raftlog has for us comes from its own prepare and check
 * handles; our prepare runs after raftlog's (libuv runs the handle that was started
 * last first, so ours is started before) and sends what was answered, one write per
 * connection.
 *
 * A stop: no new clients; raftlog hands over and checkpoints (on the way the term ends,
 * so that waiting receives and unfinished requests are answered); the last answers are
 * flushed; everything is closed; the loop ends. */
#include "broker/daemon/server.h"
#include "broker/base/address.h"
#include "broker/daemon/admin.h"
#include "broker/base/certificates.h"
#include "broker/daemon/request/conn.h"
#include "broker/daemon/dev_gateway.h"
#include "broker/daemon/dev_ports.h"
#include "broker/daemon/file_system.h"
#include "broker/daemon/request/dispatch.h"
#include "broker/daemon/leader/leader.h"
#include "broker/base/heap.h"
#include "broker/base/directory.h"
#include "broker/base/log.h"
#include "broker/base/service_manager.h"
#include "proto/check.h"
#include "proto/encoding.h"
#include "proto/secret.h"
#include "raftlog/machine/frozen/frozen.h"
#include "broker/daemon/watchdog.h"
#include "raftlog/machine/monitored.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define SERVER_BACKLOG       1024
#define SERVER_SWEEP_MS      1000
#define SERVER_REPORT_MS     5 /* between two checks whether --dev is ready */
#define SERVER_ALARM_NS      60000000000u
#define SERVER_EXPIRY_NS     3600000000000u /* between two looks at certificates */
#define SERVER_EXPIRY_S      (14 * 86400)   /* how long before it is warned of */
#define SERVER_DELETIONS     16 /* queues a second that are warned of */
#define SERVER_PATIENCE_NS   60000000000u /* of the service manager, with others missing */
#define SERVER_METRIC_TOPICS 200u
#define SERVER_ARENA_BYTES   (4u << 20)
/* Open files that are not clients: up to 208 of peers, 64 of HTTP, log, state, transfers.
 * A node that finds none left for its log has to stop. */
#define SERVER_FILES         320u

struct server {
    uv_loop_t loop;
    struct config *config;
    int argc;
    char **argv;
    struct metrics metrics;
    struct raftlog *log;
    struct leader *leader;
    struct dispatch *dispatch;
    struct admin *admin;
    const char *http_hosts[4]; /* for admin_open */
    struct conn_set conns;
    struct heap heap;
    uint32_t conns_most; /* that leave it enough open files */
    struct certificates certificates;
    uint64_t expiry_told_ns;
    pid_t gateway; /* of --dev; 0 = there is none */
    struct arena arena; /* of one answer over HTTP */
    uint64_t parked_told; /* dead letters without a place that were told of */
    uint64_t parked_told_ns;
    uv_tcp_t listeners[NAMES_ADDRESSES_MAX];
    unsigned listener_count;
    uv_prepare_t prepare;
    uv_idle_t idle;
    uv_timer_t sweep;
    uv_timer_t sample;
    uv_timer_t report;
    uv_timer_t stop_timer;
    uv_signal_t signals[3];
    uint64_t began_ns;
    /* At the end of the last turn; 0 = there was none yet. */
    uint64_t turn_ns;
    uint64_t turn_idle_ns;
    uint64_t turn_cpu_ns;
    bool manager_told; /* that this node is ready */
    bool manager_told_halted;
    bool was_ready;
    bool stopping;
    int exit_code;
};

/* ---- what raftlog tells ---- */

static void server_on_serving(void *ctx, bool serving, uint64_t term, int64_t outage_ms)
{
    struct server *s = ctx;
    uint64_t begin_ns = uv_hrtime();

    if (!serving) {
        leader_end(s->leader);
        log_line(LOG_INFO, "server", "no longer leader term=%" PRIu64, term);
        return;
    }
    s->metrics.terms_served++;
    leader_begin(s->leader, s->log, outage_ms);
    log_line(LOG_INFO, "server",
             "serving as leader term=%" PRIu64 " outage_ms=%" PRId64
             " timers=%zu load_us=%" PRIu64,
             term, outage_ms == INT64_MAX ? -1 : outage_ms, leader_armed(s->leader),
             (uv_hrtime() - begin_ns) / 1000);
}

static void server_on_applied(void *ctx)
{
    struct server *s = ctx;
    struct machine *m = raftlog_machine(s->log);
    uint64_t unrouted = m != NULL ? machine_take_unrouted(m) : 0;
    uint64_t skipped = m != NULL ? machine_take_skipped(m) : 0;

    /* Every node routes held messages, but the sum over the nodes must count each once. */
    s->metrics.unrouted += leader_active(s->leader) ? unrouted : 0;
    s->metrics.copies_skipped += leader_active(s->leader) ? skipped : 0;
    dispatch_begin_round(s->dispatch);
    leader_applied(s->leader);
    dispatch_end_round(s->dispatch);
}

static void server_on_leader(void *ctx)
{
    struct server *s = ctx;
    uint64_t id;
    const char *address = raftlog_leader_address(s->log, &id);

    if (id == 0) {
        log_line(LOG_INFO, "server", "no leader is known");
    } else {
        log_line(LOG_INFO, "server", "the leader is node %" PRIu64 " address=%s", id,
                 address);
    }
}

static void server_on_fatal(void *ctx, const char *what, const char *why,
                            const char *remedy)
{
    (void)ctx;
    log_fatal(what, why, remedy);
    fflush(NULL);
    _exit(1); /* nothing may touch the state any more, no destructor either */
}

static void server_on_note(void *ctx, enum raftlog_level level, const char *text)
{
    static const enum log_level levels[] = {
        [RAFTLOG_DEBUG] = LOG_DEBUG,
        [RAFTLOG_INFO] = LOG_INFO,
        [RAFTLOG_WARN] = LOG_WARN,
        [RAFTLOG_ERROR] = LOG_ERROR,
    };

    (void)ctx;
    log_line(levels[level], "raftlog", "%s", text);
}

/* ---- stop ---- */

static void server_on_stop_time(uv_timer_t *timer)
{
    (void)timer;
    log_fatal(
        "the node did not stop in time", "a component did not finish within 10 s",
        "no confirmed data is lost; report this as a bug, with the log");
    _exit(1);
}

static void server_on_drain_time(uv_timer_t *timer)
{
    struct server *s = timer->data;

    log_line(LOG_INFO, "server",
             "closing clients that are not reading their responses count=%u", s->conns.count);
    conn_set_abort(&s->conns);
}

static void server_on_drained(void *ctx)
{
    struct server *s = ctx;

    s->conns.empty = NULL;
    uv_close((uv_handle_t *)&s->stop_timer, NULL);
    uv_close((uv_handle_t *)&s->sweep, NULL);
    uv_close((uv_handle_t *)&s->sample, NULL);
    uv_close((uv_handle_t *)&s->report, NULL);
    uv_close((uv_handle_t *)&s->prepare, NULL);
    uv_close((uv_handle_t *)&s->idle, NULL);
    for (size_t i = 0; i < 3; i++) {
        uv_close((uv_handle_t *)&s->signals[i], NULL);
    }
    leader_close(s->leader);
    s->leader = NULL;
    admin_close(s->admin);
    s->admin = NULL;
}

static void server_on_stopped(void *ctx)
{
    struct server *s = ctx;

    CHECK(uv_timer_start(&s->stop_timer, server_on_drain_time, SERVER_DRAIN_MS, 0) ==
          0);
    conn_set_finish(&s->conns, server_on_drained, s);
}

static const struct raftlog_events server_events = {
    .serving = server_on_serving,
    .applied = server_on_applied,
    .leader = server_on_leader,
    .stopped = server_on_stopped,
    .fatal = server_on_fatal,
    .note = server_on_note,
};

static void server_stop(struct server *s)
{
    if (s->stopping) {
        return;
    }
    s->stopping = true;
    service_manager_tell("STOPPING=1");
    log_line(LOG_INFO, "server", "stopping connections=%u", s->conns.count);
    conn_set_stop_accepting(&s->conns);
    for (unsigned i = 0; i < s->listener_count; i++) {
        uv_close((uv_handle_t *)&s->listeners[i], NULL);
    }
    dev_gateway_stop(s->gateway);
    CHECK(uv_timer_start(&s->stop_timer, server_on_stop_time,
                         SERVER_STOP_MS - SERVER_DRAIN_MS, 0) == 0);
    dispatch_stop(s->dispatch);
    raftlog_stop(s->log);
}

/* ---- reload ---- */

static void server_apply_log_level(const struct config *config)
{
    enum log_level level;

    CHECK(log_level_parse(config->log_level, &level));
    log_set_level(level);
}

/* What may change while it runs. */
static void server_apply_options(struct server *s)
{
    server_apply_log_level(s->config);
    s->conns.max = (uint32_t)s->config->max_connections;
    if (s->conns.max > s->conns_most) {
        s->conns.max = s->conns_most;
        log_line(LOG_WARN, "server",
                 "the open file limit is too low for max-connections: count=%u",
                 s->conns.max);
    }
    s->conns.spare = s->conns_most - s->conns.max;
    if (s->conns.spare > CONN_SPARE_MAX) {
        s->conns.spare = CONN_SPARE_MAX;
    }
    s->conns.unsent_max = (uint64_t)s->config->unsent_bytes;
    dispatch_trust_gateways(s->dispatch, s->config->trusted_gateways);
    dispatch_set_limits(
        s->dispatch,
        &(struct dispatch_limits){
            .connections_per_address = (uint32_t)s->config->connections_per_address,
            .connections_per_user = (uint32_t)s->config->connections_per_user,
            .requests_per_second = (uint32_t)s->config->requests_per_second});
}

/* A certificate that is about to expire, or has. */
static void server_tell_expiry(struct server *s)
{
    int64_t left_s = certificates_expire(&s->certificates) - (int64_t)time(NULL);

    s->expiry_told_ns = uv_hrtime();
    if (certificates_expire(&s->certificates) != 0 && left_s < SERVER_EXPIRY_S) {
        log_line(LOG_WARN, "server",
                 "a certificate of this node %s hours=%" PRId64
                 ": renew it, or its CA if that ends first",
                 left_s > 0 ? "expires soon" : "has expired",
                 (left_s > 0 ? left_s : -left_s) / 3600);
    }
}

/* Lets `cluster status` compare the nodes. Open links outlive an expired peer certificate. */
static void server_report_security(struct server *s)
{
    const struct config *c = s->config;
    const struct certificates *tls = &s->certificates;
    const bool expired = tls->peer != NULL && tls->of_peer.expires <= time(NULL);
    unsigned security = SECURITY_REPORTED;

    if (c->auth) {
        security |= SECURITY_LOGINS;
    }
    if (tls->client != NULL) {
        security |= SECURITY_TLS;
    }
    if (strcmp(c->tls_client_auth, "require") == 0) {
        security |= SECURITY_CLIENT_CERTIFICATES;
    }
    if (!config_identifies_clients(c) && !s->conns.local_only) {
        security |= SECURITY_OPEN;
    }
    if (tls->rejected || expired) {
        security |= SECURITY_BAD_CERTIFICATE;
    }
    raftlog_set_security(s->log, (uint8_t)security);
}

/* New files count for connections to come. */
static void server_reload_certificates(struct server *s)
{
    struct config_error error;

    if (certificates_expire(&s->certificates) == 0) {
        return; /* there are none */
    }
    if (certificates_reload(config_certificates(s->config), &s->certificates, &error) !=
        HF_OK) {
        log_line(LOG_ERROR, "server", "keeping the current certificates: %s: %s: %s",
                 error.what, error.why, error.remedy);
        return;
    }
    s->conns.tls = s->certificates.client;
    raftlog_set_peer_tls(s->log, s->certificates.peer);
    log_line(LOG_INFO, "server", "certificates reloaded days=%" PRId64,
             (certificates_expire(&s->certificates) - (int64_t)time(NULL)) / 86400);
    certificates_warn(&s->certificates);
    server_tell_expiry(s);
}

static void server_tell_notes(const struct config *c)
{
    for (const char *at = c->notes; *at != '\0';) {
        size_t len = strcspn(at, "\n");

        log_line(LOG_WARN, "config", "%.*s", (int)len, at);
        at += len + (at[len] == '\n');
    }
}

static void server_reload(struct server *s)
{
    struct config *fresh = malloc(sizeof *fresh);
    struct config_error error;
    enum config_action action;
    char waiting[512];
    int rc;

    if (fresh == NULL) {
        log_line(LOG_WARN, "config", "not reloaded: out of memory");
        return;
    }
    config_init(fresh);
    rc = config_args(fresh, s->argc, s->argv, &action, &error);
    if (rc == HF_OK && s->config->temporary_data) {
        memcpy(fresh->data, s->config->data, sizeof fresh->data);
    }
    if (rc == HF_OK) {
        dev_ports_keep(fresh, s->config);
        rc = config_finish(fresh, &error);
    }
    if (rc != HF_OK) {
        log_line(LOG_ERROR, "config", "not reloaded, nothing changed: %s: %s: %s",
                 error.what, error.why, error.remedy);
    } else if (config_reload(s->config, fresh, waiting, sizeof waiting) > 0) {
        log_line(LOG_WARN, "config", "reloaded; these need a restart: %s", waiting);
    } else {
        log_line(LOG_INFO, "config", "configuration reloaded");
    }
    server_tell_notes(fresh);
    server_apply_options(s);
    raftlog_set_refill_rate(s->log, (uint64_t)s->config->refill_rate);
    server_reload_certificates(s);
    free(fresh);
}

static void server_on_signal(uv_signal_t *signal_handle, int number)
{
    struct server *s = signal_handle->data;

    if (number == SIGHUP) {
        server_reload(s);
    } else {
        server_stop(s);
    }
}

/* ---- the turn of the loop ---- */

static void server_on_idle(uv_idle_t *idle)
{
    (void)idle; /* it only keeps the loop from sleeping */
}

static uint64_t server_cpu_ns(void)
{
    struct timespec t = {0};

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t); /* without it there are zeros */
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* A turn goes from the end of one to the end of the next, less what the loop slept in
 * between: callbacks of sockets run within libuv's poll, so that its check handles come
 * too late to begin with. */
static void server_count_turn(struct server *s)
{
    uint64_t now_ns = uv_hrtime();
    uint64_t idle_ns = uv_metrics_idle_time(&s->loop);
    uint64_t cpu_ns = server_cpu_ns();

    if (s->turn_ns != 0) {
        histogram_add(&s->metrics.loop,
                      (now_ns - s->turn_ns - (idle_ns - s->turn_idle_ns)) / 1000);
        histogram_add(&s->metrics.loop_cpu, (cpu_ns - s->turn_cpu_ns) / 1000);
    }
    s->turn_ns = now_ns;
    s->turn_idle_ns = idle_ns;
    s->turn_cpu_ns = cpu_ns;
}

static void server_on_prepare(uv_prepare_t *prepare)
{
    struct server *s = prepare->data;

    if (conn_set_flush(&s->conns)) {
        CHECK(uv_idle_start(&s->idle, server_on_idle) == 0);
    } else {
        CHECK(uv_idle_stop(&s->idle) == 0);
    }
    server_count_turn(s);
    watchdog_feed();
}

static uint64_t server_firings_skipped(const struct server *s)
{
    const struct machine *m = raftlog_machine(s->log);

    return m != NULL ? machine_firings_skipped(m) : 0;
}

static uint64_t server_letters_parked(const struct server *s, char *queue, size_t size)
{
    struct machine *m = raftlog_machine(s->log);

    *queue = '\0';
    return m != NULL ? machine_letters_parked(m, queue, size) : 0;
}

static int64_t server_frozen_count(const struct server *s, enum frozen_kind kind)
{
    const struct machine *m = raftlog_machine(s->log);

    return m != NULL ? frozen_count(m, kind) : 0;
}

/* The alarm of a dead-letter queue that takes nothing: whoever leads tells, once a
 * minute at most. What comes out of the log of old is not news. */
static void server_tell_parked(struct server *s)
{
    char queue[LIMIT_QUEUE_NAME + 1];
    uint64_t parked = server_letters_parked(s, queue, sizeof queue);
    uint64_t now_ns = uv_hrtime();

    if (!leader_active(s->leader)) {
        s->parked_told = parked;
        return;
    }
    if (parked <= s->parked_told ||
        (s->parked_told_ns != 0 && now_ns - s->parked_told_ns < SERVER_ALARM_NS)) {
        return;
    }
    log_line(
        LOG_WARN, "server",
        "%" PRIu64 " dead letters are parked in their own queues, most recently in "
        "queue %s: its dead-letter queue is full or deleted: make room in it or "
        "create it, then run 'holdfast failed retry'",
        parked - s->parked_told, queue);
    s->parked_told = parked;
    s->parked_told_ns = now_ns;
}

/* The leader tells before work is deleted that nobody fetched. */
static void server_tell_deletions(struct server *s)
{
    struct machine *m = raftlog_machine(s->log);
    int64_t now_ms = raftlog_now_ms(s->log);
    struct machine_deletion d;

    for (int i = 0; i < SERVER_DELETIONS && leader_active(s->leader) && m != NULL &&
                    machine_deletes_soon(m, now_ms, &d);
         i++) {
        log_line(LOG_WARN, "server",
                 "queue %s deletes its oldest messages %s%" PRId64 " s, because nobody "
                 "received them and its retention is %" PRId64 " s: receive them, or "
                 "keep them with 'holdfast queue set %s retention=0'",
                 d.queue, d.deletes_ms > now_ms ? "in " : "and has done so for ",
                 (d.deletes_ms > now_ms ? d.deletes_ms - now_ms : now_ms - d.deletes_ms) /
                     1000,
                 d.retention_ms / 1000, d.queue);
    }
}

static bool server_ready(void *ctx, char *why, size_t size);

/* An upgrade goes on with the next node when this one is ready. A node that waits for others
 * counts as started all the same: for those that found a cluster with it at once, for a
 * leader only after a while. */
static void server_tell_manager(struct server *s)
{
    struct raftlog_status status;
    char why[256];

    if (s->manager_told || s->stopping) {
        return;
    }
    raftlog_status(s->log, &status);
    if (server_ready(s, why, sizeof why) || strcmp(status.state, "blank") == 0 ||
        uv_hrtime() - s->began_ns > SERVER_PATIENCE_NS) {
        service_manager_tell("READY=1");
        s->manager_told = true;
    }
}

/* The process of a halted node runs, so `systemctl status` would show nothing wrong. */
static void server_tell_halt(struct server *s)
{
    const bool halted = raftlog_is_halted(s->log);

    if (halted != s->manager_told_halted) {
        s->manager_told_halted = halted;
        service_manager_tell(halted ? "STATUS=Halted after a failure, and not serving: run "
                                      "'holdfast cluster status'"
                                    : "STATUS=");
    }
}

static void server_on_report(uv_timer_t *timer)
{
    struct server *s = timer->data;
    char why[256];

    if (server_ready(s, why, sizeof why) && dev_ports_report(s->config, s->gateway)) {
        CHECK(uv_timer_stop(timer) == 0);
    }
}

static void server_on_sweep(uv_timer_t *timer)
{
    struct server *s = timer->data;

    server_tell_manager(s);
    server_tell_halt(s);
    conn_set_sweep(&s->conns);
    heap_sweep(&s->heap);
    if (certificates_changed(&s->certificates)) {
        server_reload_certificates(s);
    }
    server_report_security(s);
    if (uv_hrtime() - s->expiry_told_ns > SERVER_EXPIRY_NS) {
        server_tell_expiry(s);
    }
    server_tell_parked(s);
    server_tell_deletions(s);
    leader_free_space(s->leader);
}

static size_t server_buffer_bytes(void *conns)
{
    return conn_set_bytes(conns);
}

static void server_on_sample(uv_timer_t *timer)
{
    struct server *s = timer->data;

    CHECK(uv_timer_start(timer, server_on_sample, dispatch_sample(s->dispatch), 0) == 0);
}

static void server_on_connection(uv_stream_t *listener, int status)
{
    struct server *s = listener->data;

    if (status < 0) {
        log_line(LOG_WARN, "server", "cannot accept a client: %s",
                 uv_strerror(status));
        return;
    }
    conn_accept(&s->conns, listener);
}

/* ---- HTTP ---- */

/* The leader stays in office then, because stuck nodes still answer its heartbeats. */
static bool server_majority_is_stuck(const struct raftlog_status *status)
{
    bool stuck = false;

    for (uint32_t i = 0; i < status->member_count; i++) {
        stuck |= health_condition(status->members[i].condition)->grade == HEALTH_STUCK;
    }
    return stuck && !health_serves(&status->voters);
}

static bool server_ready(void *ctx, char *why, size_t size)
{
    struct server *s = ctx;
    struct raftlog_failure failure;
    struct raftlog_status status;
    uint64_t leader;

    raftlog_status(s->log, &status);
    (void)raftlog_leader_address(s->log, &leader);
    if (s->stopping) {
        snprintf(why, size, "stopping");
    } else if (raftlog_is_halted(s->log) && s->config->auth) {
        /* The failure's description names a queue, and /readyz needs no login. */
        snprintf(why, size, "this node is %s: run 'holdfast cluster status'", status.state);
    } else if (raftlog_is_halted(s->log) && raftlog_failure(s->log, &failure)) {
        snprintf(why, size, "this node is %s: %s. %s", status.state, failure.description,
                 failure.advice);
    } else if (strcmp(status.state, "leader") != 0 &&
               strcmp(status.state, "follower") != 0) {
        snprintf(why, size, "this node is %s", status.state);
    } else if (health_condition(status.condition)->grade > HEALTH_SLOW) {
        snprintf(why, size, "this node is %s", health_condition(status.condition)->text);
    } else if (leader == 0) {
        snprintf(why, size, "no leader is known: is a majority of the nodes running?");
    } else if (strcmp(status.state, "leader") == 0 && !leader_active(s->leader)) {
        snprintf(why, size, "elected, but not serving yet");
    } else if (server_majority_is_stuck(&status)) {
        snprintf(why, size, "too many nodes are stuck: see 'holdfast cluster status'");
    } else if (!s->was_ready && uv_hrtime() - s->began_ns < SERVER_PATIENCE_NS &&
               raftlog_not_found_by(s->log) != 0) {
        /* The next node of a rollout would not find it either. This holds only while it starts,
         * because a firewall may allow connections in one direction for good. */
        snprintf(why, size, "node %" PRIu64 " has not connected to this node yet: is DNS out of date?",
                 raftlog_not_found_by(s->log));
    } else {
        /* Ready all the same: receives and acks go on, and bring the space back. */
        snprintf(why, size, "%s", status.disk_why);
        s->was_ready = true;
        return true;
    }
    return false;
}

/* Prometheus compares times with its own clock, so metrics give dates. 0 stays "none". */
static int64_t server_date_ms(const struct server *s, int64_t cluster_ms)
{
    return cluster_ms == 0 ? 0 : cluster_ms - raftlog_date_offset_ms(s->log);
}

static void server_gauges(struct server *s, const struct raftlog_status *status,
                          struct metrics_gauges *g)
{
    const struct clock_source *clock = clock_system();
    char queue[LIMIT_QUEUE_NAME + 1];
    uint64_t leader;
    struct rusage used;

    CHECK(getrusage(RUSAGE_SELF, &used) == 0);
    (void)raftlog_leader_address(s->log, &leader);
    *g = (struct metrics_gauges){
        .up_seconds = (int64_t)((uv_hrtime() - s->began_ns) / 1000000000u),
        .is_leader = leader_active(s->leader),
        .leader_id = (int64_t)leader,
        .halted = raftlog_is_halted(s->log),
        .quarantined = status->quarantined,
        .problem = raftlog_problem(s->log)[0] != '\0',
        .foreign_peers = status->foreign_peers,
        .term = (int64_t)status->term,
        .applied = (int64_t)status->applied,
        .commit = (int64_t)status->commit,
        .last_index = (int64_t)status->last_index,
        .first_index = (int64_t)status->first_index,
        .digest_index = (int64_t)status->digest_index,
        .log_bytes = (int64_t)status->log_bytes,
        .store_bytes = (int64_t)status->store_bytes,
        .file_bytes = (int64_t)status->file_bytes,
        .shrinks = (int64_t)status->shrinks,
        .held_bytes = (int64_t)status->held_bytes,
        .stalls = (int64_t)status->stalls,
        .refill_bytes = (int64_t)status->refill_bytes,
        .refill_total = (int64_t)status->refill_total,
        .refill_rate = (int64_t)status->refill_rate,
        .refill_seconds = (int64_t)status->refill_seconds,
        .refill_sent_bytes = (int64_t)status->refill_sent_bytes,
        .disk_free_bytes = (int64_t)status->disk_free_bytes,
        .disk_low = raftlog_lacks_space(s->log, SPACE_FOR_SEND),
        .letters_parked = (int64_t)server_letters_parked(s, queue, sizeof queue),
        .firings_skipped = (int64_t)server_firings_skipped(s),
        .frozen_queues = server_frozen_count(s, FROZEN_QUEUE),
        .frozen_topics = server_frozen_count(s, FROZEN_TOPIC),
        .frozen_features = server_frozen_count(s, FROZEN_FEATURE),
        .entries = (int64_t)status->entries,
        .commands = (int64_t)status->commands,
        .log_writes = (int64_t)status->log_writes,
        .log_write_us = (int64_t)status->log_write_us,
        .peer_in = (int64_t)status->peer_in,
        .peer_out = (int64_t)status->peer_out,
        .store_writes = (int64_t)status->store_writes,
        .filed_writes = (int64_t)status->filed_writes,
        .cpu_us = (used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1000000 +
                  used.ru_utime.tv_usec + used.ru_stime.tv_usec,
        .written_bytes = used.ru_oublock * 512,
        .in_flight = status->in_flight,
        .quorum_age_ms =
            status->quorum_age_ms == INT64_MAX ? -1 : status->quorum_age_ms,
        .members_silent = status->silent,
        .may_fail = health_may_fail(&status->voters),
        .sync_wait_ms = status->sync_wait_ms,
        .apply_wait_ms = status->apply_wait_ms,
        .cpu_wait_ms = status->cpu_wait_ms,
        .link_wait_ms = status->link_wait_ms,
        .clock_gap_ms = clock->wall_ms(clock->ctx) + raftlog_date_offset_ms(s->log) -
                        raftlog_now_ms(s->log),
        .connections = s->conns.count,
        .waiters = (int64_t)leader_waiters(s->leader),
        .requests_in_flight = (int64_t)dispatch_in_flight(s->dispatch),
        .armed = (int64_t)leader_armed(s->leader),
        .overdue_ms = leader_overdue_ms(s->leader),
        .share_waiting = dispatch_share(s->dispatch)->waiting,
        .share_window = dispatch_share(s->dispatch)->window,
        .turn_postponed = (int64_t)dispatch_turn(s->dispatch)->postponed,
        .turn_waiting = dispatch_turn(s->dispatch)->waiting,
        .buffer_bytes = (int64_t)conn_set_bytes(&s->conns),
        .archived_s = server_date_ms(s, dispatch_archived_ms(s->dispatch)) / 1000,
        .backed_up_s = server_date_ms(s, dispatch_backed_up_ms(s->dispatch)) / 1000,
        .certificate_expires_s = certificates_expire(&s->certificates),
        .certificate_faults = certificates_faults(&s->certificates),
        .certificate_rejected = s->certificates.rejected,
    };
}

static void server_queues(void *ctx, const struct op_stats *op, struct arena *arena,
                          struct op_reply *reply, bool *stale)
{
    struct server *s = ctx;
    struct machine *m = raftlog_machine(s->log);

    *stale = !raftlog_is_followed(s->log);
    reply->op = OP_STATS;
    if (m == NULL) {
        reply->error.status = HF_E_UNAVAILABLE;
        return;
    }
    machine_stats(m, op, raftlog_now_ms(s->log), arena, reply);
    reply->stamp.index = machine_stamp(m).index;
}

/* Up to SERVER_METRIC_TOPICS topics. Those with parked messages push others out: an alert
 * depends on them. */
struct metric_topics {
    struct op_topic_info *items;
    uint32_t count;
    uint32_t replaced;
};

static void server_note_topic(void *ctx, const struct op_topic_info *topic)
{
    struct metric_topics *list = ctx;

    if (list->count < SERVER_METRIC_TOPICS) {
        list->items[list->count++] = *topic;
        return;
    }
    while (list->replaced < list->count && list->items[list->replaced].parked > 0) {
        list->replaced++;
    }
    if (topic->parked > 0 && list->replaced < list->count) {
        list->items[list->replaced] = *topic;
    }
}

static void server_topic_metrics(struct server *s, struct op_buffer *out)
{
    struct machine *m = raftlog_machine(s->log);
    struct metric_topics list = {
        .items = arena_get(&s->arena, SERVER_METRIC_TOPICS * sizeof *list.items)};

    if (m != NULL && list.items != NULL) {
        machine_each_holding(m, server_note_topic, &list);
        metrics_topics(list.items, list.count, out);
    }
}

static void server_budget_metrics(struct server *s, struct op_buffer *out)
{
    struct machine *m = raftlog_machine(s->log);
    struct op_reply reply = {.op = OP_POLICY_LIST};

    if (m != NULL) {
        machine_policy_list(m, &(struct op_policy_list){0}, &s->arena, &reply);
    }
    if (reply.error.status == HF_OK) {
        metrics_budgets(reply.policy_list.policies, reply.policy_list.count, out);
    }
}

static void server_kind_metrics(struct server *s, const struct op_queue_list_reply *queues,
                                struct op_buffer *out)
{
    struct op_queue_kinds_reply *kinds = arena_get(&s->arena, queues->count * sizeof *kinds);

    for (uint32_t i = 0; kinds != NULL && i < queues->count; i++) {
        const struct op_queue_kinds op = {.queue = queues->queues[i].name};
        struct op_reply reply = {.op = OP_QUEUE_KINDS};

        machine_queue_kinds(raftlog_machine(s->log), &op, &s->arena, &reply);
        kinds[i] = reply.error.status == HF_OK ? reply.queue_kinds
                                               : (struct op_queue_kinds_reply){0};
    }
    if (kinds != NULL) {
        metrics_kinds(queues, kinds, out);
    }
}

struct metric_tokens {
    struct op_buffer *out;
    int64_t date_offset_ms;
    uint32_t count;
};

static void server_note_token(void *ctx, const struct machine_token *token)
{
    struct metric_tokens *list = ctx;

    metrics_token(slice_of(token->user, token->user_len), slice_of(token->name, token->name_len),
                  (token->expires_ms - list->date_offset_ms) / 1000, list->count++ == 0, list->out);
}

static void server_token_metrics(struct server *s, struct op_buffer *out)
{
    struct machine *m = raftlog_machine(s->log);
    struct metric_tokens list = {.out = out, .date_offset_ms = raftlog_date_offset_ms(s->log)};

    if (m != NULL) {
        machine_each_expiring_token(m, raftlog_now_ms(s->log), server_note_token, &list);
    }
}

static enum monitor_access server_access(void *ctx, struct slice token, bool is_local)
{
    const struct server *s = ctx;

    return monitor_access_of(s->dispatch, token, is_local);
}

static void server_metrics(void *ctx, bool with_names, struct op_buffer *out)
{
    struct server *s = ctx;
    struct machine *m = raftlog_machine(s->log);
    struct machine_monitored queues = {0};
    struct raftlog_status status;
    struct metrics_gauges gauges;
    bool listed;

    arena_reset(&s->arena);
    listed = with_names && m != NULL &&
             machine_monitored(m, raftlog_now_ms(s->log), &s->arena, &queues);
    for (uint32_t i = 0; i < queues.list.count; i++) {
        struct op_queue_info *q = &queues.list.queues[i];

        q->first_deletion_ms = server_date_ms(s, q->first_deletion_ms);
    }
    raftlog_status(s->log, &status);
    server_gauges(s, &status, &gauges);
    gauges.queues_omitted = queues.omitted;
    gauges.queues_omitted_waiting = queues.omitted_waiting;
    gauges.kinds_uncounted = m != NULL ? (int64_t)machine_kinds_uncounted(m) : 0;
    metrics_text(&s->metrics, &gauges, (uint64_t)s->config->node_id,
                 listed ? &queues.list : NULL, out);
    for (uint32_t i = 0; i < queues.list.count; i++) {
        const struct slice name = queues.list.queues[i].name;

        metrics_retention(name, monitored_retention_ms(m, name), i == 0, out);
    }
    metrics_members(status.members, status.member_count, out);
    if (!with_names) {
        return;
    }
    dispatch_rejection_metrics(s->dispatch, out);
    dispatch_push_metrics(s->dispatch, out);
    if (listed) {
        dispatch_consumer_metrics(s->dispatch, &queues.list, out);
        server_kind_metrics(s, &queues.list, out);
    }
    server_topic_metrics(s, out);
    server_budget_metrics(s, out);
    server_token_metrics(s, out);
}

static void server_status(void *ctx, struct raftlog_status *status,
                          struct op_node_status_reply *node,
                          struct metrics_gauges *gauges)
{
    struct server *s = ctx;

    dispatch_node_status(s->dispatch, status, node);
    server_gauges(s, status, gauges);
}

static const struct metrics *server_counters(void *ctx)
{
    const struct server *s = ctx;

    return &s->metrics;
}

static const struct admin_calls server_admin_calls = {
    .ready = server_ready,
    .access = server_access,
    .metrics = server_metrics,
    .status = server_status,
    .counters = server_counters,
    .queues = server_queues,
};

/* ---- start ---- */

static void server_fail(const char *what, const char *why, const char *remedy)
{
    log_fatal(what, why, remedy);
}

static int server_bind(struct server *s)
{
    char why[256];
    struct sockets bound;

    if (!s->config->dev && !(address_wait("listen", s->config->listen) &&
                             address_wait("peer-listen", s->config->peer_listen) &&
                             address_wait("http-listen", s->config->http_listen))) {
        return HF_E_IO;
    }
    if (address_bind(s->config->listen, &bound, why, sizeof why) != HF_OK) {
        char what[192];

        snprintf(what, sizeof what, "listening for clients on %s", s->config->listen);
        server_fail(what, why, "free the port, or choose another with listen");
        return HF_E_IO;
    }
    s->listener_count = bound.count;
    for (unsigned i = 0; i < bound.count; i++) {
        CHECK(uv_tcp_init(&s->loop, &s->listeners[i]) == 0);
        s->listeners[i].data = s;
        CHECK(uv_tcp_open(&s->listeners[i], bound.fd[i]) == 0);
    }
    if (strcmp(s->config->http_listen, "off") == 0) {
        return HF_OK;
    }
    s->http_hosts[0] = s->config->http_listen;
    s->http_hosts[1] = s->config->advertise;
    s->http_hosts[2] = s->config->allow_host;
    if (admin_open(s->config->http_listen, s->config->auth ? NULL : s->http_hosts, &s->admin,
                   why, sizeof why) != HF_OK) {
        server_fail("listening for HTTP", why,
                    "free the port, choose another with http-listen, or "
                    "set http-listen = off");
        return HF_E_IO;
    }
    return HF_OK;
}

static int server_open_log(struct server *s)
{
    const struct config *c = s->config;
    struct raftlog_config config = {
        .node = (uint64_t)c->node_id,
        .dir = c->data,
        .cluster = c->cluster,
        .secret = c->secret,
        .peer_listen = c->peer_listen,
        .peer_tls = s->certificates.peer,
        .client_address = c->advertise,
        .peer_count = c->peer_count,
        .bootstrap = c->bootstrap,
        .member_file = c->member_file,
        .auto_rejoin = c->auto_rejoin,
        .auto_recover = c->auto_recover,
        .election_ms = (uint32_t)c->election_ms,
        .heartbeat_ms = (uint32_t)c->heartbeat_ms,
        .checkpoint_bytes = (uint64_t)c->checkpoint_bytes,
        .compare_ms = (uint64_t)c->compare_ms,
        .checkpoint_ms = SERVER_CHECKPOINT_MS,
        .trailing_bytes = (uint64_t)c->trailing_bytes,
        .refill_rate = (uint64_t)c->refill_rate,
        .refill_delegate_bytes = SERVER_DELEGATE_BYTES,
        .cache_bytes = (uint64_t)c->cache_bytes,
        .write_buffer_bytes = (uint64_t)c->write_buffer_bytes,
        .map_bytes = (uint64_t)c->map_bytes,
        .quota_bytes = (uint64_t)c->quota_bytes,
        .disk_refuse_bytes = (uint64_t)c->disk_refuse_bytes,
        .disk_stop_bytes = (uint64_t)c->disk_stop_bytes,
        .clock = clock_system(),
    };
    char why[1024] = "";
    uint8_t random[SECRET_HASH_BYTES];
    char unshared_secret[HEX_BYTES(sizeof random)];

    /* A secret that nobody else knows makes the handshake reject every peer. */
    if (config_accepts_no_peer(c)) {
        if (!secret_random(random, sizeof random)) {
            server_fail("starting", "the kernel provides no random bytes",
                        "restart the node");
            return HF_E_IO;
        }
        (void)encoding_to_hex(slice_of(random, sizeof random), unshared_secret);
        config.secret = unshared_secret;
    }
    for (uint32_t i = 0; i < c->peer_count; i++) {
        config.peers[i] =
            (struct raftlog_peer){c->peer_list[i].node, c->peer_list[i].address};
    }
    if (raftlog_open(&s->loop, &config, &server_events, s, &s->log, why, sizeof why) !=
        HF_OK) {
        fprintf(stderr, "holdfast: node %" PRId64 " cannot start: %s\n", c->node_id,
                why);
        return HF_E_IO;
    }
    if (!c->temporary_data) {
        file_system_warn(c->data);
    }
    return HF_OK;
}

static int server_open_parts(struct server *s)
{
    struct dispatch_config config = {
        .node = (uint64_t)s->config->node_id,
        .cluster = s->config->cluster,
        .version = HOLDFAST_VERSION,
        .retry_ms = s->config->election_ms,
        .auth = {.required = s->config->auth,
                 .has_root = s->config->root_token[0] != '\0'},
    };

    secret_hash(slice_text(s->config->root_token), config.auth.root_hash);

    if (dispatch_open(&config, &s->metrics, &s->dispatch) != HF_OK ||
        leader_open(&s->loop, &s->metrics, &dispatch_leader_callbacks, s->dispatch,
                    &s->leader) != HF_OK) {
        server_fail("starting", "out of memory, or the kernel provides no random "
                                "bytes",
                    "free some memory, then restart the node");
        return HF_E_MEMORY_LOW;
    }
    conn_set_init(&s->conns, &s->loop, s->dispatch, &s->metrics,
                  (uint32_t)s->config->max_connections);
    server_apply_options(s);
    s->conns.tls = s->certificates.client;
    s->conns.local_only = !config_identifies_clients(s->config) && !s->config->allow_insecure &&
                          address_is_loopback(s->config->listen);
    return HF_OK;
}

static const int server_signals[] = {SIGTERM, SIGINT, SIGHUP};

/* SIG_BLOCK: a signal that comes while the node starts waits until it is watched for,
 * and then ends it in order. */
static void server_mask_signals(int how)
{
    sigset_t set;

    sigemptyset(&set);
    for (size_t i = 0; i < 3; i++) {
        sigaddset(&set, server_signals[i]);
    }
    CHECK(sigprocmask(how, &set, NULL) == 0);
}

static void server_start_handles(struct server *s)
{

    CHECK(uv_prepare_init(&s->loop, &s->prepare) == 0);
    CHECK(uv_idle_init(&s->loop, &s->idle) == 0);
    CHECK(uv_timer_init(&s->loop, &s->sweep) == 0);
    CHECK(uv_timer_init(&s->loop, &s->stop_timer) == 0);
    s->prepare.data = s;
    s->sweep.data = s;
    s->stop_timer.data = s;
    CHECK(uv_prepare_start(&s->prepare, server_on_prepare) == 0);
    CHECK(uv_timer_start(&s->sweep, server_on_sweep, SERVER_SWEEP_MS,
                         SERVER_SWEEP_MS) == 0);
    CHECK(uv_timer_init(&s->loop, &s->sample) == 0);
    s->sample.data = s;
    CHECK(uv_timer_init(&s->loop, &s->report) == 0);
    s->report.data = s;
    if (s->config->ports_chosen) {
        CHECK(uv_timer_start(&s->report, server_on_report, 0, SERVER_REPORT_MS) == 0);
    }
    dispatch_watch_buffers(s->dispatch, server_buffer_bytes, &s->conns);
    CHECK(uv_timer_start(&s->sample, server_on_sample, DISPATCH_SAMPLE_RETRY_MS, 0) == 0);
    for (size_t i = 0; i < 3; i++) {
        CHECK(uv_signal_init(&s->loop, &s->signals[i]) == 0);
        s->signals[i].data = s;
        CHECK(uv_signal_start(&s->signals[i], server_on_signal, server_signals[i]) ==
              0);
    }
    server_mask_signals(SIG_UNBLOCK);
}

/* As many descriptors as the system lets us have; how many of them clients may take. */
static void server_raise_limits(struct server *s)
{
    struct rlimit files;
    rlim_t most;

    s->conns_most = LIMIT_CONNECTIONS;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return;
    }
    files.rlim_cur = files.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &files);
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return;
    }
    most = files.rlim_cur > 2 * SERVER_FILES ? files.rlim_cur - SERVER_FILES
                                             : files.rlim_cur / 2;
    if (s->config->auth && most > 2 * CONN_RESERVE) {
        most -= CONN_RESERVE;
    }
    if (most < s->conns_most) {
        s->conns_most = (uint32_t)most;
    }
}

static int server_open_certificates(struct server *s)
{
    struct config_error error;
    int rc = certificates_load(config_certificates(s->config), NULL, &s->certificates,
                               &error);

    if (rc != HF_OK) {
        server_fail(error.what, error.why, error.remedy);
        return rc;
    }
    certificates_warn(&s->certificates);
    server_tell_expiry(s);
    return HF_OK;
}

static int server_start(struct server *s)
{
    int rc = server_open_certificates(s);

    if (rc == HF_OK) {
        rc = server_bind(s);
    }
    if (rc != HF_OK) {
        return rc;
    }
    rc = server_open_parts(s);
    if (rc != HF_OK) {
        return rc;
    }
    server_start_handles(s); /* before raftlog's: see the top */
    rc = server_open_log(s);
    if (rc != HF_OK) {
        return rc;
    }
    dispatch_attach(s->dispatch, s->log, s->leader);
    conn_set_relay(&s->conns, s->log);
    server_report_security(s);
    if (s->admin != NULL &&
        admin_attach(s->admin, &s->loop, dispatch_turn(s->dispatch), &server_admin_calls,
                     s) != HF_OK) {
        server_fail("starting HTTP", "cannot poll its file descriptor",
                    "set http-listen = off");
        return HF_E_IO;
    }
    for (unsigned i = 0; i < s->listener_count && rc == 0; i++) {
        rc = uv_listen((uv_stream_t *)&s->listeners[i], SERVER_BACKLOG, server_on_connection);
    }
    if (rc != 0) {
        server_fail("listening for clients", uv_strerror(rc),
                    "choose another port with listen");
        return HF_E_IO;
    }
    log_line(LOG_INFO, "server",
             "listening node=%" PRId64 " clients=%s%s peers=%s%s http=%s data=%s",
             s->config->node_id, s->config->listen,
             s->certificates.client != NULL ? " (TLS)" : "", s->config->peer_listen,
             s->certificates.peer != NULL ? " (TLS)" : "", s->config->http_listen,
             s->config->data);
    s->gateway = dev_gateway_start(s->config);
    return HF_OK;
}

static void server_remove_temporary(const struct config *config)
{
    if (config->temporary_data) {
        (void)directory_remove(config->data); /* as far as it goes */
    }
}

int server_run(struct config *config, int argc, char **argv)
{
    struct server *s = calloc(1, sizeof *s);

    server_mask_signals(SIG_BLOCK);
    if (s == NULL || uv_loop_init(&s->loop) != 0 ||
        uv_loop_configure(&s->loop, UV_METRICS_IDLE_TIME) != 0) {
        log_fatal("starting", "out of memory", "free some memory, then restart the "
                                               "node");
        free(s);
        return 1;
    }
    (void)signal(SIGPIPE, SIG_IGN);
    s->config = config;
    s->argc = argc;
    s->argv = argv;
    s->began_ns = uv_hrtime();
    arena_init(&s->arena, SERVER_ARENA_BYTES);
    server_raise_limits(s);
    server_apply_log_level(config);
    server_tell_notes(config);
    if (server_start(s) != HF_OK) {
        server_remove_temporary(config);
        fflush(NULL);
        _exit(1); /* half-built: nothing of it needs an end */
    }
    if (!watchdog_start()) {
        log_line(LOG_WARN, "server", "the system provides no CPU timer, so an endless loop "
                                     "would not be detected");
    }
    uv_run(&s->loop, UV_RUN_DEFAULT);

    dev_gateway_wait(s->gateway);
    raftlog_close(s->log);
    dispatch_close(s->dispatch);
    certificates_done(&s->certificates);
    arena_done(&s->arena);
    (void)uv_loop_close(&s->loop); /* the process ends anyway */
    server_remove_temporary(config);
    log_line(LOG_INFO, "server", "stopped");
    free(s);
    return 0;
}
