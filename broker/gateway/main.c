/* main.c: holdfast-gateway: Holdfast for programs that speak something else.
 *
 * One thread: HTTP requests come in whole (http.c), a door makes calls to the cluster of
 * them (api/), the client library moves these on (logins.c). It holds no state: any number
 * may run, and one that is killed loses nothing that it confirmed. */
#include "broker/base/address.h"
#include "broker/gateway/doors/api/api.h"
#include "broker/gateway/doors/beanstalk/beanstalk.h"
#include "broker/gateway/doors/console/console.h"
#include "broker/gateway/call/door_metrics.h"
#include "broker/gateway/health.h"
#include "broker/gateway/net/http.h"
#include "broker/gateway/net/http_tls.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/doors/mns/mns.h"
#include "broker/gateway/options.h"
#include "broker/gateway/net/grpc.h"
#include "broker/gateway/doors/rocketmq/rocketmq.h"
#include "broker/gateway/doors/sqs/sqs.h"
#include "broker/base/log.h"
#include "broker/base/service_manager.h"
#include "broker/base/streams.h"
#include "proto/status.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define DRAIN_MS 10000 /* so long a stop waits for answers that are owed */

struct gateway {
    struct gateway_options options;
    struct http *http;
    struct rocketmq *rocketmq;   /* NULL: that door is off */
    struct beanstalk *beanstalk; /* the same */
    struct logins *logins;
    struct console *console;
    struct visitors visitors;
    struct gateway_metrics metrics;
    int signals;
    int64_t gather_us; /* above 0: calls to the cluster are not written yet */
    bool stopping;
    int64_t until_ms; /* when it stops without those answers */
};

/* `Authorization: Bearer TOKEN`, or who is signed in to the console. NULL: nobody. */
static const char *token_of(const struct gateway *g, const struct http_request *request)
{
    const char *header = http_header(request, "Authorization");

    return header != NULL && strncasecmp(header, "Bearer ", 7) == 0
               ? header + 7
               : console_login(g->console, request);
}

static void answer_metrics(const struct gateway *g, struct http_request *request)
{
    const struct gateway_gauges gauges = {
        .connections = (int64_t)http_connections(g->http),
        .grpc_connections = g->rocketmq != NULL
                                ? (int64_t)grpc_connections(rocketmq_port(g->rocketmq))
                                : 0,
        .beanstalk_connections =
            g->beanstalk != NULL ? (int64_t)beanstalk_connections(g->beanstalk) : 0,
        .pending = (int64_t)http_pending(g->http) - 1, /* this one */
        .waiting = (int64_t)http_waiting(g->http),
        .parked = (int64_t)http_parked(g->http),
        .streams = (int64_t)http_streams(g->http),
        .logins = (int64_t)logins_count(g->logins),
        .certificate_expires_s = http_tls_expires()};
    struct op_buffer body = {0};

    gateway_metrics_text(&g->metrics, &gauges, &body);
    http_answer(request, 200, "text/plain; version=0.0.4", &body);
}

/* What supervisors, load balancers and Prometheus ask for. False: it is none of these. */
static bool answer_watcher(struct gateway *g, struct http_request *request)
{
    if (strcmp(request->path, "/healthz") == 0) {
        http_answer_text(request, 200, "alive");
    } else if (strcmp(request->path, "/readyz") == 0 && g->stopping) {
        http_answer_text(request, 503, "stopping");
    } else if (strcmp(request->path, "/readyz") == 0) {
        health_answer(logins_own(g->logins), request);
    } else if (strcmp(request->path, "/metrics") == 0) {
        answer_metrics(g, request);
    } else {
        return false;
    }
    return true;
}

/* SQS and MNS act on forms and on GET, which any page can make a browser send; but not with
 * Authorization, which their clients always send. False: the request may go on. */
static bool refuse_forged(const struct gateway *g, struct http_request *request)
{
    if (g->options.auth || http_header(request, "Authorization") != NULL ||
        !http_is_from_other_site(request)) {
        return false;
    }
    http_answer_text(request, 403,
                     "a page of another site must send the header Authorization");
    return true;
}

static void enter(struct gateway *g, struct http_request *request,
                  enum gateway_door door, const char *name)
{
    request->door = door;
    visitor_init(&request->visitor, &g->visitors, name, http_client(request),
                 http_header(request, "User-Agent"));
}

static void on_request(void *ctx, struct http_request *request)
{
    struct gateway *g = ctx;
    struct hf_error error;
    struct hf_client *client;

    if (answer_watcher(g, request)) {
        return;
    }
    if (mns_claims(request)) {
        enter(g, request, DOOR_mns, "mns");
        if (!refuse_forged(g, request)) {
            mns_handle(g->logins, g->options.key_secret, token_of(g, request), request);
        }
        return;
    }
    if (console_claims(request)) {
        console_handle(g->console, request);
        return;
    }
    if (sqs_claims(request)) {
        enter(g, request, DOOR_sqs, "sqs");
        if (!refuse_forged(g, request)) {
            sqs_handle(g->logins, g->options.key_secret, token_of(g, request), request);
        }
        return;
    }
    if (strncmp(request->path, "/v1/", 4) != 0) {
        http_answer_text(
            request, 404,
            "there is nothing here: the API is at /v1/, described by "
            "/v1/openapi.json; programs of Amazon SQS call / itself, those "
            "of MNS /queues and /topics");
        return;
    }
    enter(g, request, DOOR_api, "api");
    if (console_is_forged(request)) {
        http_answer_text(request, 403,
                         "a page of another site must send a token, or "
                         "Content-Type: application/json");
        return;
    }
    client = logins_find(g->logins, token_of(g, request), &error);
    if (client == NULL) {
        api_refuse(request, &error);
        return;
    }
    api_handle(client, request);
}

static void on_answered(void *ctx, const struct http_request *request, unsigned code,
                        uint64_t us)
{
    struct gateway *g = ctx;

    if (request->door != DOOR_NONE) {
        gateway_metrics_request(&g->metrics, request->door, code, request->waits,
                                request->gone, us);
    }
}

static void on_grpc_answered(void *ctx, unsigned code, bool waited, bool gone,
                             uint64_t us)
{
    struct gateway *g = ctx;

    gateway_metrics_request(&g->metrics, DOOR_rocketmq, code, waited, gone, us);
}

/* Where nobody asked for it, it may stay closed: a second gateway of a machine finds the
 * usual port taken. */
static int open_rocketmq(struct gateway *g)
{
    const struct gateway_options *o = &g->options;
    const struct rocketmq_config config = {
        .listen = o->grpc_listen,
        .plain = address_is_loopback(o->grpc_listen) || o->allow_insecure,
        .cert = o->tls_cert,
        .key = o->tls_key,
        .logins = g->logins,
        .visitors = &g->visitors,
        .key_secret = o->key_secret,
        .answered = on_grpc_answered,
        .ctx = g};
    struct config_error error;

    if (strcmp(o->grpc_listen, "off") == 0 ||
        rocketmq_open(&config, &g->rocketmq, &error) == HF_OK) {
        return HF_OK;
    }
    if (strcmp(o->grpc_listen, GRPC_LISTEN_USUAL) == 0) {
        log_line(LOG_WARN, "gateway", "there is no door for RocketMQ: %s", error.why);
        return HF_OK;
    }
    log_fatal(error.what, error.why, error.remedy);
    return HF_E_IO;
}

static void on_beanstalk_answered(void *ctx, unsigned code, bool waited, bool gone,
                                  uint64_t us)
{
    struct gateway *g = ctx;

    gateway_metrics_request(&g->metrics, DOOR_beanstalk, code, waited, gone, us);
}

/* As for RocketMQ. */
static int open_beanstalk(struct gateway *g)
{
    const char *address = g->options.beanstalk_listen;
    struct beanstalk_config config = {.cluster = logins_own(g->logins),
                                      .visitors = &g->visitors,
                                      .answered = on_beanstalk_answered,
                                      .ctx = g};
    char why[256] = "the system refuses";

    if (strcmp(address, "off") == 0 ||
        (address_bind(address, &config.listen_fd, why, sizeof why) == HF_OK &&
         listen(config.listen_fd, 1024) == 0 &&
         beanstalk_open(&config, &g->beanstalk) == HF_OK)) {
        return HF_OK;
    }
    if (strcmp(address, BEANSTALK_LISTEN_USUAL) == 0) {
        log_line(LOG_WARN, "gateway", "there is no door for beanstalkd: %s", why);
        return HF_OK;
    }
    log_fatal("the gateway cannot listen", why, "choose another --beanstalk-listen");
    return HF_E_IO;
}

static int open_port(struct gateway *g)
{
    struct http_config config = {.handle = on_request,
                                 .answered = on_answered,
                                 .ctx = g,
                                 .tls = g->options.tls_cert != NULL};
    char why[256];

    if (address_bind(g->options.http_listen, &config.listen_fd, why, sizeof why) !=
        HF_OK) {
        log_fatal("the gateway cannot listen", why, "choose another --http-listen");
        return HF_E_IO;
    }
    if (listen(config.listen_fd, 1024) != 0 || http_open(&config, &g->http) != HF_OK) {
        log_fatal("the gateway cannot listen", "the system refuses",
                  "look at the limits of this machine");
        return HF_E_IO;
    }
    return HF_OK;
}

/* What a newcomer can do with this port, line by line. */
static void print_hints(const struct gateway *g)
{
    const struct gateway_options *o = &g->options;
    char url[192];

    (void)snprintf(url, sizeof url, "http%s://%s", o->tls_cert != NULL ? "s" : "",
                   o->http_listen);
    printf("# console, to see and change the cluster: %s/\n", url);
    printf("curl -sS %s/v1/queue-create -d '{\"queue\": \"mail\"}'\n", url);
    printf("curl -sS %s/v1/send -d '{\"queue\": \"mail\", \"entries\": [{\"body\": "
           "\"hello\"}]}'\n",
           url);
    printf("message=$(curl -sS %s/v1/receive -d '{\"queues\": [\"mail\"]}'); "
           "printf '%%s\\n' \"$message\"\n",
           url);
    printf("receipt=$(printf %%s \"$message\" | "
           "sed -n 's/.*\"receipt\":\"\\([0-9a-f]*\\)\".*/\\1/p')\n");
    printf("curl -sS %s/v1/settle -d '{\"queue\": \"mail\", \"kind\": \"ack\", "
           "\"entries\": [{\"receipt\": \"'$receipt'\"}]}'\n",
           url);
    printf("export AWS_ENDPOINT_URL_SQS=%s\n", url);
    printf("export AWS_DEFAULT_REGION=eu-central-1 AWS_ACCESS_KEY_ID=any "
           "AWS_SECRET_ACCESS_KEY=any\n");
    if (g->rocketmq != NULL) {
        printf("# RocketMQ 5: endpoints %s\n", o->grpc_listen);
    }
    if (g->beanstalk != NULL) {
        printf("# beanstalkd: %s\n", o->beanstalk_listen);
    }
    (void)fflush(stdout); /* nobody may read it */
}

static void reload(const struct gateway *g)
{
    struct config_error error;

    if (g->options.tls_cert == NULL) {
        log_line(LOG_INFO, "gateway", "there is no certificate to read again");
    } else if (http_tls_load(g->options.tls_cert, g->options.tls_key, &error) !=
                   HF_OK ||
               (g->rocketmq != NULL && rocketmq_reload(g->rocketmq, &error) != HF_OK)) {
        log_line(LOG_ERROR, "gateway", "the certificate in use stays: %s: %s: %s",
                 error.what, error.why, error.remedy);
    } else {
        log_line(LOG_INFO, "gateway", "certificate read again days=%lld",
                 (long long)(http_tls_expires() - time(NULL)) / 86400);
    }
}

static void on_signal(struct gateway *g)
{
    struct signalfd_siginfo info;

    if (read(g->signals, &info, sizeof info) != (ssize_t)sizeof info) {
        return;
    }
    if (info.ssi_signo == SIGHUP) {
        reload(g);
    } else if (g->stopping) {
        g->until_ms = 0; /* asked twice: at once */
    } else {
        g->stopping = true;
        service_manager_tell("STOPPING=1");
        g->until_ms = clock_mono_ms() + DRAIN_MS;
        http_stop(g->http);
        if (g->rocketmq != NULL) {
            grpc_stop(rocketmq_port(g->rocketmq));
        }
        if (g->beanstalk != NULL) {
            beanstalk_stop(g->beanstalk);
        }
        logins_stop_waiting(g->logins);
        log_line(LOG_INFO, "gateway", "stopping pending=%zu", http_pending(g->http));
    }
}

static bool is_owed(const struct gateway *g)
{
    return http_owed(g->http) > 0 ||
           (g->rocketmq != NULL && grpc_owed(rocketmq_port(g->rocketmq)) > 0) ||
           (g->beanstalk != NULL && beanstalk_connections(g->beanstalk) > 0);
}

/* Of two waits, where -1 is for ever. */
static int sooner(int a_ms, int b_ms)
{
    return a_ms < 0 || (b_ms >= 0 && b_ms < a_ms) ? b_ms : a_ms;
}

/* Places in the array for poll(2). */
enum {
    FD_SIGNALS,
    FD_GRPC,
    FD_BEANSTALK,
    FD_HTTP,
    FD_LOGINS = FD_HTTP + HTTP_DESCRIPTORS
};

static void wait_for_work(struct gateway *g, struct pollfd *fds)
{
    int timeout_ms = sooner(http_watch(g->http, fds + FD_HTTP), g->stopping ? 100 : -1);
    size_t count = FD_LOGINS + logins_watch(g->logins, fds + FD_LOGINS, &timeout_ms);

    fds[FD_SIGNALS] = (struct pollfd){.fd = g->signals, .events = POLLIN};
    fds[FD_GRPC] = (struct pollfd){.fd = -1, .events = POLLIN};
    fds[FD_BEANSTALK] = (struct pollfd){.fd = -1, .events = POLLIN};
    if (g->rocketmq != NULL) {
        fds[FD_GRPC].fd = grpc_descriptor(rocketmq_port(g->rocketmq));
        timeout_ms = sooner(timeout_ms, grpc_timeout_ms(rocketmq_port(g->rocketmq)));
    }
    if (g->beanstalk != NULL) {
        fds[FD_BEANSTALK].fd = beanstalk_descriptor(g->beanstalk);
    }
    /* Cut short by a signal is fine. */
    if (g->gather_us > 0) {
        (void)ppoll(fds, count,
                    &(struct timespec){.tv_nsec = (long)g->gather_us * 1000}, NULL);
    } else {
        (void)poll(fds, count, timeout_ms);
    }
}

/* In this order a client that left is noticed before a message is handed to it, and both a
 * request and an answer cross the gateway in the turn in which they came. */
static void turn(struct gateway *g, const struct pollfd *fds)
{
    if (fds[FD_SIGNALS].revents != 0) {
        on_signal(g);
    }
    http_notice(g->http, fds + FD_HTTP);
    if (g->rocketmq != NULL) {
        rocketmq_turn(g->rocketmq, fds[FD_GRPC].revents != 0);
    }
    if (g->beanstalk != NULL) {
        beanstalk_turn(g->beanstalk, fds[FD_BEANSTALK].revents != 0);
    }
    logins_read(g->logins);
    http_turn(g->http, fds + FD_HTTP);
    g->gather_us = g->beanstalk != NULL ? beanstalk_wait_us(g->beanstalk) : 0;
    /* Requests of the other doors wait for no gathering. */
    if (g->gather_us == 0 || fds[FD_HTTP].revents != 0 || fds[FD_GRPC].revents != 0) {
        g->gather_us = 0;
        logins_write(g->logins);
    }
    if (g->rocketmq != NULL) {
        grpc_flush(rocketmq_port(g->rocketmq));
    }
}

static void run(struct gateway *g)
{
    static struct pollfd fds[FD_LOGINS + LOGINS_POLL_MAX];

    while (!g->stopping || (is_owed(g) && clock_mono_ms() < g->until_ms)) {
        wait_for_work(g, fds);
        turn(g, fds);
    }
    /* What is still owed ends with its client, and is answered before the port closes. */
    http_drop_streams(g->http);
    logins_close(g->logins);
    http_turn(g->http, fds + FD_HTTP);
}

int main(int argc, char **argv)
{
    struct gateway g = {0};
    struct hf_options login;
    struct config_error unfit;
    struct hf_error error;
    sigset_t set;
    int rc;

    streams_occupy();
    rc = options_read(&g.options, argc, argv);
    if (rc != OPTIONS_RUN) {
        return rc == OPTIONS_SHOWN ? 0 : 2;
    }
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGHUP);
    (void)sigprocmask(SIG_BLOCK, &set, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    g.signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    hf_options_init(&login);
    login.name = USAGE_GATEWAY;
    login.inflight_max = 512;
    login.token = g.options.token[0] != '\0' ? g.options.token : NULL;
    login.tls = g.options.cluster_tls;
    login.tls_ca = g.options.cluster_tls_ca;
    if (logins_open(g.options.cluster, &login, g.options.auth, &g.logins, &error) !=
        HF_OK) {
        log_fatal("the gateway cannot start", error.sentence, "correct --cluster");
        return 2;
    }
    if (g.options.tls_cert != NULL &&
        http_tls_load(g.options.tls_cert, g.options.tls_key, &unfit) != HF_OK) {
        log_fatal(unfit.what, unfit.why, unfit.remedy);
        return 2;
    }
    g.console = console_open(g.logins, &g.visitors, g.options.key_secret);
    if (g.console == NULL) {
        log_fatal("the gateway cannot start", "out of memory", "free some");
        return 1;
    }
    if (open_port(&g) != HF_OK || open_rocketmq(&g) != HF_OK ||
        open_beanstalk(&g) != HF_OK) {
        return 1;
    }
    log_line(LOG_INFO, "gateway", "ready http=%s%s grpc=%s beanstalk=%s cluster=%s",
             g.options.http_listen, g.options.tls_cert != NULL ? " (TLS)" : "",
             g.rocketmq != NULL ? g.options.grpc_listen : "off",
             g.beanstalk != NULL ? g.options.beanstalk_listen : "off",
             g.options.cluster);
    if (g.options.hints) {
        print_hints(&g);
    }
    service_manager_tell("READY=1");
    run(&g);
    rocketmq_close(g.rocketmq);
    beanstalk_close(g.beanstalk);
    http_close(g.http);
    http_tls_unload();
    console_close(g.console);
    visitors_done(&g.visitors);
    log_line(LOG_INFO, "gateway", "stopped");
    return 0;
}
