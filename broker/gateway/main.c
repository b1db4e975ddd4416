/* main.c: start and end of holdfast-gateway, which serves other protocols in front of a
 * cluster.
 *
 * It has one thread, apart from hashing, RSA signing, name lookups and workers. A port receives
 * a request (ports.c), a door turns it into calls to the cluster (doors/), and the client
 * library carries them out (call/). The gateway stores nothing:
 * any number may run, and one that is killed loses nothing that it confirmed. */
#include "broker/base/address.h"
#include "broker/base/log.h"
#include "broker/base/service_manager.h"
#include "broker/base/streams.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/console/console.h"
#include "broker/gateway/doors/console/proxy_login.h"
#include "broker/gateway/loop.h"
#include "broker/gateway/net/http.h"
#include "broker/gateway/net/server_tls.h"
#include "broker/gateway/ports.h"
#include "broker/gateway/push/mns_key.h"
#include "broker/gateway/push/pusher.h"
#include "proto/host_port.h"

#include <stdlib.h>
#include <stdio.h>
#include <string.h>

enum { EXIT_CANNOT_START = 1, EXIT_WRONG_OPTIONS = 2 };

#define PUSH_REQUESTS_MAX 4096u
#define PUSH_FILES_SHARE  4u /* at most a quarter of the descriptors for connections */

/* Commands for a newcomer to copy. */
static void print_hints(const struct gateway *g)
{
    const struct gateway_options *o = &g->options;
    char url[192];

    (void)snprintf(url, sizeof url, "http%s://%s", o->tls_cert != NULL ? "s" : "",
                   o->http_listen);
    printf("# console, to see and change the cluster: %s/\n", url);
    printf("curl -sS %s/v1/queue-create -d '{\"queue\": \"mail\"}'\n", url);
    printf("curl -sS %s/v1/queues/mail/messages -d hello\n", url);
    printf("curl -sS -X POST %s/v1/queues/mail/receive\n", url);
    printf("# then ack it: curl -sS -X POST '%s/v1/queues/mail/ack?receipt=RECEIPT'\n",
           url);
    printf("export AWS_ENDPOINT_URL_SQS=%s\n", url);
    printf("export AWS_DEFAULT_REGION=eu-central-1 AWS_ACCESS_KEY_ID=any "
           "AWS_SECRET_ACCESS_KEY=any\n");
    if (g->ports[PORT_GRPC].server != NULL) {
        printf("# RocketMQ 5: endpoints %s\n", o->grpc_listen);
    }
    if (g->ports[PORT_REMOTING].server != NULL) {
        printf("# RocketMQ remoting: name server %s\n", o->remoting_listen);
    }
    if (g->ports[PORT_BEANSTALK].server != NULL) {
        printf("# beanstalkd: %s\n", o->beanstalk_listen);
    }
    (void)fflush(stdout); /* nobody may read it */
}

static bool is_cluster_on_loopback(const char *cluster)
{
    char node[LIMIT_ADDRESS + 1];

    for (const char *at = cluster; *at != '\0'; at += strspn(at, ", ")) {
        const size_t len = strcspn(at, ", ");
        char host[LIMIT_ADDRESS + 1];
        uint16_t port;

        (void)snprintf(node, sizeof node, "%.*s", (int)len, at);
        if (!host_port_split(node, 0, host, sizeof host, &port) ||
            !address_is_loopback(node)) {
            return false;
        }
        at += len;
    }
    return true;
}

/* Endpoints fetch the certificate from the public URL, or else from the HTTP port. */
static bool open_mns_key(struct gateway *g, struct config_error *error)
{
    const struct gateway_options *o = &g->options;
    const struct mns_key_config config = {.cert_path = o->mns_signing_cert,
                                          .key_path = o->mns_signing_key,
                                          .create = o->mns_signing_create};
    const bool proxied = o->proxy.host[0] != '\0';
    char url[3 * PROXY_NAME_BYTES];

    if (config.key_path == NULL) {
        return true;
    }
    if (!proxied && (strncmp(o->http_listen, "0.0.0.0:", 8) == 0 ||
                     strncmp(o->http_listen, "[::]:", 5) == 0)) {
        *error = (struct config_error){
            .what = "option mns-signing-cert",
            .why = "endpoints cannot fetch it from the wildcard address of http-listen",
            .remedy = "set public-url"};
        return false;
    }
    (void)snprintf(url, sizeof url, "http%s://%.255s%s",
                   (proxied ? o->proxy.secure : o->tls_cert != NULL) ? "s" : "",
                   proxied ? o->proxy.host : o->http_listen, o->proxy.path);
    g->mns_key = mns_key_open(&config, url, error);
    return g->mns_key != NULL;
}

/* Push takes its share of the file descriptors from the ports. */
static struct pusher *open_pusher(struct gateway *g, struct config_error *error)
{
    const struct gateway_options *o = &g->options;
    const size_t share = g->net.connections_max / PUSH_FILES_SHARE;
    struct pusher_config config = {
        .loop = &g->loop,
        .logins = g->logins,
        .allow_path = o->push_allow,
        .key_secret = o->push_secret_file != NULL ? o->push_secret : o->key_secret,
        .mns_key = g->mns_key,
        .has_no_login = o->auth && o->token[0] == '\0',
        .listen = {o->http_listen, o->grpc_listen, o->beanstalk_listen,
                   o->remoting_listen},
        .requests_max = share < PUSH_REQUESTS_MAX ? share : PUSH_REQUESTS_MAX};

    if (o->push_allow != NULL) {
        config.shows_secrets = config.key_secret[0] != '\0' && o->token[0] == '\0' &&
                               is_cluster_on_loopback(o->cluster);
        g->net.connections_max -= config.requests_max;
        if (share < PUSH_REQUESTS_MAX) {
            log_line(LOG_INFO, "push",
                     "the limit of open files allows %zu open requests", share);
        }
    }
    return pusher_open(&config, error);
}

/* `login` is filled in here, and must outlive g->logins. Returns an exit code, or 0. */
static int start(struct gateway *g, struct hf_options *login)
{
    const struct gateway_options *o = &g->options;
    struct config_error unusable;
    struct hf_error error;

    hf_options_init(login);
    login->name = USAGE_GATEWAY;
    login->inflight_max = 512;
    login->token = o->token[0] != '\0' ? o->token : NULL;
    login->tls = o->cluster_tls;
    login->tls_ca = o->cluster_tls_ca;
    if (logins_open(&g->loop, o->cluster, login, o->token_file, o->auth,
                    (size_t)o->max_logins, &g->logins, &error) != HF_OK) {
        log_fatal("the gateway cannot start", error.sentence, "correct --cluster");
        return EXIT_WRONG_OPTIONS;
    }
    if ((o->tls_cert != NULL || strcmp(o->grpc_listen, "off") != 0 ||
         strcmp(o->remoting_listen, "off") != 0) &&
        server_tls_load(o->tls_cert, o->tls_key, &unusable) != HF_OK) {
        log_fatal(unusable.what, unusable.why, unusable.remedy);
        return EXIT_WRONG_OPTIONS;
    }
    g->pusher = open_mns_key(g, &unusable) ? open_pusher(g, &unusable) : NULL;
    if (g->pusher == NULL) {
        log_fatal(unusable.what, unusable.why, unusable.remedy);
        return EXIT_WRONG_OPTIONS;
    }
    g->workers = (struct workers){.loop = &g->loop, .logins = g->logins};
    g->console = console_open(
        g->logins, &g->workers, &g->visitors, g->pusher, o->key_secret,
        &(struct proxy_login_config){.header = o->proxy_login_header,
                                     .secret = o->proxy_login_secret,
                                     .key_secret = o->key_secret,
                                     .default_user = o->proxy_login_default_user});
    if (g->console == NULL) {
        log_fatal("the gateway cannot start", "out of memory", "free some memory");
        return EXIT_CANNOT_START;
    }
    return ports_open(g) == HF_OK ? 0 : EXIT_CANNOT_START;
}

static void announce(const struct gateway *g)
{
    const struct gateway_options *o = &g->options;

    log_line(LOG_INFO, "gateway",
             "ready http=%s%s grpc=%s beanstalk=%s cluster=%s remoting=%s",
             o->http_listen, o->tls_cert != NULL ? " (TLS)" : "",
             g->ports[PORT_GRPC].server != NULL ? o->grpc_listen : "off",
             g->ports[PORT_BEANSTALK].server != NULL ? o->beanstalk_listen : "off",
             o->cluster,
             g->ports[PORT_REMOTING].server != NULL ? o->remoting_listen : "off");
    if (o->hints) {
        print_hints(g);
    }
    service_manager_tell("READY=1");
}

/* Closing the cluster clients ends the calls that are still open, and so answers their
 * requests. No port may hand a new request to a door from then on. */
static void shut_down(struct gateway *g)
{
    if (g->ports[PORT_HTTP].server != NULL) {
        http_abort(g->ports[PORT_HTTP].server);
    }
    pusher_abort(g->pusher);
    logins_close(g->logins);
    workers_stop(&g->workers);
    pusher_close(g->pusher);
    mns_key_close(g->mns_key);
    ports_close(g);
    net_done(&g->net);
    server_tls_unload();
    console_close(g->console);
    visitors_done(&g->visitors);
}

int main(int argc, char **argv)
{
    struct gateway g = {0};
    struct hf_options login;
    struct loop loop;
    int rc;

    streams_occupy();
    json_memory_watch(malloc);
    rc = (int)options_read(&g.options, argc, argv);
    if (rc != OPTIONS_RUN) {
        return rc == OPTIONS_SHOWN ? 0 : EXIT_WRONG_OPTIONS;
    }
    if (loop_init(&loop, &g) != HF_OK) {
        log_fatal("the gateway cannot start", "out of file descriptors",
                  "raise the open file limit");
        return EXIT_CANNOT_START;
    }
    net_init(&g.net, &g.loop, g.options.client_timeout_ms);
    rc = start(&g, &login);
    if (rc == 0) {
        announce(&g);
        loop_run(&loop);
    }
    shut_down(&g);
    loop_done(&loop);
    if (rc == 0) {
        log_line(LOG_INFO, "gateway", "stopped");
    }
    return rc;
}
