/* loop.c: see loop.h.
 *
 * A turn: libuv reads the clients' sockets, and the doors begin their calls. Before the loop
 * sleeps again, on_turn reads the cluster's replies and writes everything. In this order a
 * client that has left is noticed before it is handed a message, and both a request and a
 * reply cross the gateway in the turn in which they arrived. */
#include "broker/gateway/loop.h"

#include "broker/base/log.h"
#include "broker/base/service_manager.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/doors/beanstalk/beanstalk.h"
#include "broker/gateway/doors/rocketmq/remoting/remoting.h"
#include "broker/gateway/doors/rocketmq/rocketmq.h"
#include "broker/gateway/net/deferred.h"
#include "broker/gateway/net/http.h"
#include "broker/gateway/net/server_tls.h"
#include "broker/gateway/net/stream.h"
#include "broker/gateway/ports.h"
#include "broker/gateway/push/pusher.h"
#include "proto/check.h"
#include "proto/clock.h"

#include <sys/timerfd.h>
#include <unistd.h>

#define STOP_MS     10000 /* how long a stop waits for open requests */
#define HOLD_OFF_MS 50    /* the end of a drain, for TCP handshakes in progress */
#define PROBED_MS                                                                      \
    60000 /* a readiness check this recent means that a load balancer watches */

/* ---- stopping ---- */

static bool wants_drain(const struct gateway *g)
{
    const struct gateway_options *o = &g->options;

    return o->drain_time_ms > 0 &&
           (o->drain_time_given || o->public_url != NULL ||
            o->trusted_proxies != NULL ||
            (g->probed_ms != 0 && clock_mono_ms() - g->probed_ms < PROBED_MS));
}

static void enter(struct loop *l, enum loop_phase phase, int64_t for_ms)
{
    l->phase = phase;
    l->phase_until_ms = clock_mono_ms() + for_ms;
}

static void begin_drain(struct loop *l)
{
    struct gateway *g = l->gateway;

    enter(l, LOOP_DRAINING, g->options.drain_time_ms);
    net_drain(&g->net);
    log_line(LOG_INFO, "gateway", "draining ms=%lld",
             (long long)g->options.drain_time_ms);
}

static void begin_stop(struct loop *l)
{
    struct gateway *g = l->gateway;

    enter(l, LOOP_STOPPING, STOP_MS);
    net_stop(&g->net);
    logins_stop(g->logins);
    log_line(LOG_INFO, "gateway", "stopping pending=%zu",
             http_counts(g->ports[PORT_HTTP].server).pending);
}

static void advance_drain(struct loop *l)
{
    if (l->phase == LOOP_DRAINING && clock_mono_ms() >= l->phase_until_ms) {
        enter(l, LOOP_HOLDING_OFF, HOLD_OFF_MS);
        net_hold_off(&l->gateway->net);
    } else if (l->phase == LOOP_HOLDING_OFF && clock_mono_ms() >= l->phase_until_ms) {
        begin_stop(l);
    }
}

/* ---- signals ---- */

static void reload(const struct gateway_options *o)
{
    struct config_error error;

    if (o->tls_cert == NULL) {
        if (o->push_allow == NULL) {
            log_line(LOG_INFO, "gateway", "there is no certificate to reload");
        }
    } else if (server_tls_load(o->tls_cert, o->tls_key, &error) != HF_OK) {
        log_line(LOG_ERROR, "gateway", "keeping the current certificate: %s: %s: %s",
                 error.what, error.why, error.remedy);
    } else {
        log_line(LOG_INFO, "gateway", "certificate reloaded days=%lld",
                 (long long)(server_tls_expires() - clock_wall_ms() / 1000) / 86400);
    }
}

static void on_renewal(uv_timer_t *timer)
{
    if (server_tls_changed()) {
        reload(timer->data);
    }
}

static void drain_beanstalk(struct beanstalk *b)
{
    if (b != NULL) {
        beanstalk_drain(b);
        log_line(LOG_INFO, "beanstalk", "draining: put is rejected until a restart");
    }
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct loop *l = handle->data;
    struct gateway *g = l->gateway;

    if (number == SIGHUP) {
        reload(&g->options);
        pusher_reload(g->pusher);
    } else if (number == SIGUSR1) {
        drain_beanstalk(g->ports[PORT_BEANSTALK].server);
    } else if (l->phase == LOOP_STOPPING) {
        l->phase_until_ms = 0;
    } else if (l->phase != LOOP_SERVING) {
        begin_stop(l);
    } else {
        service_manager_tell("STOPPING=1");
        pusher_stop(g->pusher);
        if (number == SIGTERM && wants_drain(g)) {
            begin_drain(l);
        } else {
            begin_stop(l);
        }
    }
}

/* ---- turns ---- */

/* Both timers only have to cause a turn. */
static void on_wake(uv_timer_t *timer)
{
    (void)timer;
}

/* Setting the timer also clears an expiry that was not read. 0 disarms it. */
static void hold_until(struct loop *l, int64_t until_us)
{
    const struct itimerspec at = {.it_value = {.tv_sec = until_us / 1000000,
                                               .tv_nsec = until_us % 1000000 * 1000}};

    if (until_us != l->hold_until_us) {
        l->hold_until_us = until_us;
        CHECK(timerfd_settime(l->hold_fd, TFD_TIMER_ABSTIME, &at, NULL) == 0);
    }
}

static void on_hold_over(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    hold_until(poll->data, 0);
}

static void wake_at(struct loop *l, int64_t at_ms)
{
    int64_t in_ms = at_ms - clock_mono_ms();

    CHECK(uv_timer_start(&l->wake, on_wake, in_ms > 0 ? (uint64_t)in_ms : 0, 0) == 0);
}

static bool is_stop_overdue(const struct loop *l)
{
    return l->phase == LOOP_STOPPING && clock_mono_ms() >= l->phase_until_ms;
}

static void on_turn(uv_prepare_t *handle)
{
    struct loop *l = handle->data;
    struct gateway *g = l->gateway;
    int64_t hold_until_us;
    int64_t cluster_ms;
    int64_t push_ms;
    int64_t checks_ms;
    int64_t pulls_ms;
    int64_t wake_ms;

    advance_drain(l);
    net_flush(&g->net); /* broken connections are reported first */
    logins_read(g->logins);
    (void)deferred_run(); /* pipelined commands join this turn's write to the cluster */
    if (is_stop_overdue(l)) {
        pusher_abort(g->pusher);
    }
    push_ms = pusher_turn(g->pusher);
    hold_until_us = ports_turn(g);
    if (hold_until_us == 0) {
        logins_write(g->logins);
    }
    do {
        net_flush(&g->net);
    } while (deferred_run());

    hold_until(l, hold_until_us);
    cluster_ms = logins_watch(g->logins);
    wake_ms = http_wake_ms(g->ports[PORT_HTTP].server);
    wake_ms = push_ms < wake_ms ? push_ms : wake_ms;
    checks_ms = rocketmq_wake_ms(g->rocketmq);
    wake_ms = checks_ms < wake_ms ? checks_ms : wake_ms;
    pulls_ms = remoting_wake_ms(g->ports[PORT_REMOTING].server);
    wake_ms = pulls_ms < wake_ms ? pulls_ms : wake_ms;
    if (l->phase != LOOP_SERVING && l->phase_until_ms < wake_ms) {
        wake_ms = l->phase_until_ms;
    }
    wake_at(l, hold_until_us == 0 && cluster_ms < wake_ms ? cluster_ms : wake_ms);
    if (g->net.stopping && !pusher_is_busy(g->pusher) &&
        (is_stop_overdue(l) || (!ports_are_busy(g) && !logins_are_busy(g->logins) &&
                                !net_is_busy(&g->net)))) {
        uv_stop(&g->loop);
    }
}

/* ---- start and end ---- */

int loop_init(struct loop *l, struct gateway *g)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1};
    sigset_t set;

    *l = (struct loop){.gateway = g};
    l->hold_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (l->hold_fd < 0 || uv_loop_init(&g->loop) != 0 ||
        uv_poll_init(&g->loop, &l->hold, l->hold_fd) != 0) {
        return HF_E_IO;
    }
    CHECK(uv_timer_init(&g->loop, &l->wake) == 0);
    CHECK(uv_prepare_init(&g->loop, &l->turn) == 0);
    CHECK(uv_timer_init(&g->loop, &l->renewal) == 0);
    l->renewal.data = &g->options;
    l->turn.data = l;
    l->hold.data = l;
    CHECK(sigemptyset(&set) == 0);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        CHECK(uv_signal_init(&g->loop, &l->signals[i]) == 0);
        l->signals[i].data = l;
        CHECK(uv_signal_start(&l->signals[i], on_signal, numbers[i]) == 0);
        CHECK(sigaddset(&set, numbers[i]) == 0);
    }
    CHECK(sigprocmask(SIG_UNBLOCK, &set, NULL) == 0); /* the mask is inherited */
    CHECK(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
    return HF_OK;
}

void loop_run(struct loop *l)
{
    CHECK(uv_prepare_start(&l->turn, on_turn) == 0);
    CHECK(uv_poll_start(&l->hold, UV_READABLE, on_hold_over) == 0);
    if (l->gateway->options.tls_cert != NULL) {
        CHECK(uv_timer_start(&l->renewal, on_renewal, 1000, 1000) == 0);
    }
    (void)uv_run(&l->gateway->loop, UV_RUN_DEFAULT); /* it ends only by uv_stop */
}

void loop_done(struct loop *l)
{
    sigset_t all;

    /* Closing the handles restores the default actions. A late signal must not turn an
     * orderly stop into a kill. */
    CHECK(sigfillset(&all) == 0);
    CHECK(sigprocmask(SIG_BLOCK, &all, NULL) == 0);
    for (size_t i = 0; i < sizeof l->signals / sizeof l->signals[0]; i++) {
        uv_close((uv_handle_t *)&l->signals[i], NULL);
    }
    uv_close((uv_handle_t *)&l->turn, NULL);
    uv_close((uv_handle_t *)&l->wake, NULL);
    uv_close((uv_handle_t *)&l->renewal, NULL);
    uv_close((uv_handle_t *)&l->hold, NULL);
    (void)close(l->hold_fd); /* nothing was written to it */
    CHECK(uv_run(&l->gateway->loop, UV_RUN_DEFAULT) == 0);
    CHECK(uv_loop_close(&l->gateway->loop) == 0);
}
