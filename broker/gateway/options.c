/* options.c: see options.h. */
#include "broker/gateway/options.h"

#include "broker/base/address.h"
#include "broker/base/host_header.h"
#include "broker/base/log.h"
#include "broker/base/option.h"
#include "broker/base/text_input.h"
#include "broker/base/units.h"
#include "broker/gateway/doors/rocketmq/remoting/remoting.h"
#include "broker/gateway/net/http_cors.h"
#include "proto/host_port.h"
#include "proto/limits.h"
#include "proto/op.h"
#include "proto/status.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#define HEADER_NAME_CHARACTERS                                                         \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define PROXY_LOGIN_SECRET_MIN 32U

static const struct option_row rows[] = {
#define X(type, member, name, kind, text, ...)                                         \
    {name, OPTION_##kind, offsetof(struct gateway_options, member), .help = (text),    \
     __VA_ARGS__},
    GATEWAY_OPTIONS(X)
#undef X
};

enum { COMMAND_HELP, COMMAND_MAN, COMMAND_VERSION };

static const struct option_command commands[] = {
    {"help", COMMAND_HELP, NULL, "print this help, and exit"},
    {"version", COMMAND_VERSION, NULL, "print the version, and exit"},
    {"man", COMMAND_MAN, NULL, NULL},
    {0},
};

static const char *const usages[] = {
    "holdfast-gateway --cluster HOST:PORT,... [--name value]...", NULL};

static const struct option_item signals[] = {
    {"SIGTERM", "drain if there is a load balancer, finish pending requests, and exit"},
    {"SIGINT", "finish pending requests, and exit"},
    {"SIGHUP", "reload tls-cert, tls-key and push-allow"},
    {"SIGUSR1", "reject beanstalkd's put with DRAINING until a restart"},
    {0},
};

static const struct option_item exit_codes[] = {
    {"0", "clean shutdown"},
    {"1", "the gateway cannot listen; the last line of its log says why"},
    {"2", "invalid usage"},
    {0},
};

static const struct option_table table = {
    .program = "holdfast-gateway",
    .rows = rows,
    .count = sizeof rows / sizeof rows[0],
    .commands = commands,
    .summary = "gateway to Holdfast for HTTP, SQS, MNS, RocketMQ and beanstalkd "
               "clients",
    .usages = usages,
    .description =
        "Serves the HTTP API, the console and the protocols of other brokers for a "
        "Holdfast cluster. Every operation is POST /v1/OPERATION with a JSON object; "
        "GET /v1/openapi.json describes them. The gateway is stateless: run one next "
        "to each node, or any number elsewhere.",
    .signals = signals,
    .exit_codes = exit_codes,
    .see_also = "holdfastd(1), holdfast(1)",
};

void options_rows(FILE *out)
{
    for (size_t i = 0; i < table.count; i++) {
        const struct option_row *row = &rows[i];
        const char *quote = row->kind != OPTION_FLAG && row->initial != NULL ? "`" : "";

        (void)fprintf(out, "| `%s` | %s%s%s | %s |\n", row->name, quote,
                      row->initial != NULL ? row->initial : "none", quote, row->help);
    }
}

/* `path` may be NULL: then there is none to read. */
static bool read_secret(const char *option, const char *path,
                        char text[OPTION_SECRET_BYTES])
{
    FILE *file = path != NULL ? fopen(path, "re") : NULL;
    struct text_input input = {.why = NULL};
    const char *doubt;
    char what[64];

    if (path == NULL) {
        return true;
    }
    (void)snprintf(what, sizeof what, "the file of --%s", option);
    if (file == NULL) {
        log_fatal(what, strerror(errno),
                  "specify a file whose first line is the "
                  "secret");
        return false;
    }
    (void)text_secret_read(file, text, OPTION_SECRET_BYTES, &input);
    (void)fclose(file); /* read only */
    if (input.why != NULL) {
        log_fatal(what, input.why, input.remedy);
        return false;
    }
    doubt = text_secret_doubt(text);
    if (doubt != NULL) {
        log_line(LOG_WARN, "gateway", "%s: %s, which counts as part of the secret",
                 what, doubt);
    }
    return true;
}

/* As holdfastd, which listens beyond loopback only for clients that log in. Here their
 * tokens are in each request, so that nobody may listen either. */
static bool is_safe(const struct gateway_options *o, const char *listen)
{
    char what[192];

    if (address_is_loopback(listen) || o->allow_insecure ||
        (o->tls_cert != NULL && o->auth)) {
        return true;
    }
    (void)snprintf(what, sizeof what, "listening on %.128s", listen);
    log_fatal(what,
              o->tls_cert == NULL
                  ? "without TLS, tokens and messages can be read on the network"
                  : "other machines could connect to this port without logging in",
              "set tls-cert, tls-key and auth, listen on 127.0.0.1, or set "
              "--allow-insecure");
    return false;
}

static void show(int command)
{
    if (command == COMMAND_HELP) {
        option_help(&table, stdout);
    } else if (command == COMMAND_MAN) {
        option_man(&table, stdout);
    } else {
        printf("holdfast-gateway %s\n", HOLDFAST_VERSION);
    }
}

/* Store the defaults, then the environment, then the flags. */
static enum options_result read_flags(struct gateway_options *o, int argc, char **argv)
{
    const char *cluster = getenv("HOLDFAST_CLUSTER");
    struct config_error error;
    struct option_arg arg;

    *o = (struct gateway_options){0};
    option_set_defaults(&table, o);
    if (cluster != NULL && cluster[0] != '\0') {
        o->cluster = cluster;
    }
    for (int at = 1; at < argc;) {
        int rc = option_read_arg(&table, argc, argv, &at, &arg, &error);

        if (rc == HF_OK && arg.command != NULL) {
            show(arg.command->id);
            return OPTIONS_SHOWN;
        }
        if (rc != HF_OK || option_set(&table, arg.row, o, arg.value, "the command line",
                                      &error) != HF_OK) {
            log_fatal(error.what, error.why, error.remedy);
            return OPTIONS_WRONG;
        }
        o->drain_time_given |= strcmp(arg.row->name, "drain-time") == 0;
        o->grpc_listen_given |= strcmp(arg.row->name, "grpc-listen") == 0;
    }
    return OPTIONS_RUN;
}

/* Neither TLS nor logins are in that protocol. */
static bool is_beanstalk_safe(const struct gateway_options *o)
{
    if (strcmp(o->beanstalk_listen, "off") == 0) {
        return true;
    }
    if (address_is_loopback(o->beanstalk_listen) || o->allow_insecure) {
        return true;
    }
    log_fatal("option beanstalk-listen",
              "beanstalkd clients use plain text and do not log in, so anyone who "
              "can reach this port gets the gateway's permissions",
              "listen on 127.0.0.1, or set --allow-insecure");
    return false;
}

static bool are_origins_safe(const struct gateway_options *o)
{
    if (o->allow_origin == NULL) {
        return true;
    }
    if (!http_cors_is_valid(o->allow_origin)) {
        log_fatal("option allow-origin",
                  "an origin is a scheme, a host and an optional port",
                  "write https://app.example.org,http://localhost:3000, or * alone");
        return false;
    }
    if (strcmp(o->allow_origin, "*") == 0 && !o->auth) {
        log_fatal("option allow-origin",
                  "with *, every web site could use the cluster without a login",
                  "list the origins, or set auth");
        return false;
    }
    return true;
}

static bool are_hosts_valid(const struct gateway_options *o)
{
    if (o->allow_host == NULL || host_header_list_is_valid(o->allow_host)) {
        return true;
    }
    log_fatal("option allow-host", "an entry is not a host name",
              HOST_HEADER_LIST_REMEDY);
    return false;
}

static bool is_advertise_valid(const struct gateway_options *o)
{
    const char *why = o->remoting_advertise != NULL
                          ? remoting_advertise_error(o->remoting_advertise)
                          : NULL;

    if (why == NULL) {
        return true;
    }
    log_fatal("option remoting-advertise", why,
              "use the form 10.0.0.1:9876,10.0.0.2:9876");
    return false;
}

static bool read_vip_port(struct gateway_options *o)
{
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    if (!o->remoting_vip_channel) {
        return true;
    }
    if (!host_port_split(o->remoting_listen, 0, host, sizeof host, &port) ||
        port <= REMOTING_VIP_DISTANCE) {
        log_fatal("option remoting-vip-channel",
                  "there is no port 2 below remoting-listen",
                  "set remoting-listen, for example to 127.0.0.1:9876");
        return false;
    }
    o->vip_port = (uint16_t)(port - REMOTING_VIP_DISTANCE);
    return true;
}

static bool read_delay_levels(struct gateway_options *o)
{
    struct delay_levels *levels = &o->delay_levels;
    const char *rest = o->remoting_delay_levels;
    char word[32];
    int used;

    while (levels->count < DELAY_LEVELS_MAX &&
           sscanf(rest, " %31s %n", word, &used) == 1 &&
           unit_read_duration(word, &levels->ms[levels->count])) {
        levels->count++;
        rest += used;
    }
    if (rest[0] != '\0') {
        log_fatal("option remoting-delay-levels",
                  "it is not a list of 1 to 64 durations",
                  "use the form '1s 30s 5m 2h'");
    }
    return rest[0] == '\0';
}

static bool read_proxy(struct gateway_options *o)
{
    const char *why =
        o->public_url != NULL ? proxy_read_url(&o->proxy, o->public_url) : NULL;

    if (why != NULL) {
        log_fatal("option public-url", why, "use the form https://example.org/mq");
        return false;
    }
    why = o->trusted_proxies != NULL ? proxy_read_trusted(&o->proxy, o->trusted_proxies)
                                     : NULL;
    if (why != NULL) {
        log_fatal("option trusted-proxies", why,
                  "use the form 10.0.0.5,10.1.0.0/16,::1");
    }
    return why == NULL;
}

static bool reject_proxy_login(const char *why, const char *remedy)
{
    log_fatal("option proxy-login-header", why, remedy);
    return false;
}

static bool read_proxy_login(struct gateway_options *o)
{
    const char *header = o->proxy_login_header;
    const char *user = o->proxy_login_default_user;

    if (header == NULL) {
        return (o->proxy_login_secret_file == NULL && user == NULL) ||
               reject_proxy_login("it is missing, so the other proxy-login options "
                                  "would have no effect",
                                  "name the header, such as X-Forwarded-Email");
    }
    if (header[strspn(header, HEADER_NAME_CHARACTERS)] != '\0') {
        return reject_proxy_login("it is not the name of a header",
                                  "use the form X-Forwarded-Email");
    }
    if (!o->auth || o->trusted_proxies == NULL || o->key_secret_file == NULL ||
        o->proxy_login_secret_file == NULL) {
        return reject_proxy_login("an option that it needs is missing",
                                  "set auth, trusted-proxies, key-secret-file and "
                                  "proxy-login-secret-file");
    }
    if (!read_secret("proxy-login-secret-file", o->proxy_login_secret_file,
                     o->proxy_login_secret)) {
        return false;
    }
    if (strlen(o->proxy_login_secret) < PROXY_LOGIN_SECRET_MIN ||
        strcmp(o->proxy_login_secret, o->key_secret) == 0) {
        log_fatal("the file of --proxy-login-secret-file",
                  "the secret must have at least 32 characters, and differ from the "
                  "key secret",
                  "create it with 'openssl rand -hex 32'");
        return false;
    }
    if (user != NULL && !op_queue_name_valid(slice_text(user))) {
        log_fatal("option proxy-login-default-user", "no user can have this name",
                  "name a user of the cluster");
        return false;
    }
    /* The nodes rely on this when a person's user is removed. */
    if (user != NULL && strchr(user, ':') != NULL) {
        log_fatal("option proxy-login-default-user",
                  "a name with a colon belongs to the person who has that address",
                  "name a user such as staff");
        return false;
    }
    return true;
}

enum options_result options_read(struct gateway_options *o, int argc, char **argv)
{
    enum options_result result = read_flags(o, argc, argv);

    if (result != OPTIONS_RUN) {
        return result;
    }
    if ((o->tls_cert == NULL) != (o->tls_key == NULL)) {
        log_fatal("options tls-cert and tls-key", "one of them is missing",
                  "set the certificate and its key together");
        return OPTIONS_WRONG;
    }
    if ((o->mns_signing_cert == NULL) != (o->mns_signing_key == NULL) ||
        (o->mns_signing_create && o->mns_signing_key == NULL)) {
        log_fatal("options mns-signing-cert and mns-signing-key",
                  "one of them is missing", "set both");
        return OPTIONS_WRONG;
    }
    return read_secret("token-file", o->token_file, o->token) &&
                   read_secret("key-secret-file", o->key_secret_file, o->key_secret) &&
                   read_secret("push-secret-file", o->push_secret_file,
                               o->push_secret) &&
                   is_safe(o, o->http_listen) && is_safe(o, o->grpc_listen) &&
                   is_safe(o, o->remoting_listen) && is_advertise_valid(o) &&
                   read_vip_port(o) && read_delay_levels(o) && is_beanstalk_safe(o) &&
                   are_origins_safe(o) && are_hosts_valid(o) && read_proxy(o) &&
                   read_proxy_login(o)
               ? OPTIONS_RUN
               : OPTIONS_WRONG;
}
