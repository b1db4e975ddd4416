/* options.c: see options.h. */
#include "broker/gateway/options.h"

#include "broker/base/address.h"
#include "broker/base/log.h"
#include "broker/base/roff.h"
#include "broker/base/text_input.h"
#include "broker/base/units.h"
#include "proto/host_port.h"
#include "proto/limits.h"

#include <errno.h>
#include <getopt.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

/* Without a value it is a flag. */
static const struct {
    const char *name, *value, *fallback, *help;
    size_t offset;
} table[] = {
#define VALUE(member, name, value, fallback, help)                                     \
    {name, value, fallback, help, offsetof(struct gateway_options, member)},
#define FLAG(member, name, help)                                                       \
    {name, NULL, NULL, help, offsetof(struct gateway_options, member)},
    GATEWAY_OPTIONS(VALUE, FLAG)
#undef VALUE
#undef FLAG
};

#define OPTIONS ((int)(sizeof table / sizeof table[0]))

/* What is no option but something to do. */
enum { DO_HELP = 1000, DO_MAN, DO_VERSION };

static const char about[] =
    "An HTTP port in front of a Holdfast cluster. Every operation of the cluster is "
    "POST /v1/OPERATION with a JSON object; GET /v1/openapi.json describes them. The "
    "gateway holds no state: run one beside each node, or any number elsewhere.";

static void show_help(void)
{
    printf("usage: holdfast-gateway [--OPTION VALUE]...\n\n%s\n\n", about);
    for (int i = 0; i < OPTIONS; i++) {
        char flag[48];

        (void)snprintf(flag, sizeof flag, "--%s %s", table[i].name,
                       table[i].value != NULL ? table[i].value : "");
        printf("  %-28s %s", flag, table[i].help);
        printf(table[i].fallback != NULL ? " (default %s)\n" : "\n", table[i].fallback);
    }
    printf("  --help, --man, --version\n\nSIGHUP reads tls-cert and tls-key again, "
           "SIGTERM ends it in order.\n");
}

static void show_man(void)
{
    roff_title(stdout, "holdfast-gateway", "1", HOLDFAST_VERSION);
    roff_section(stdout, "NAME");
    roff_text(stdout, "holdfast-gateway - Holdfast for programs that speak HTTP");
    roff_section(stdout, "SYNOPSIS");
    roff_example(stdout, "holdfast-gateway --cluster HOST:PORT,... [--name value]...");
    roff_section(stdout, "DESCRIPTION");
    roff_text(stdout, about);
    roff_section(stdout, "OPTIONS");
    for (int i = 0; i < OPTIONS; i++) {
        char flag[48];
        char text[512];

        (void)snprintf(flag, sizeof flag, "--%s", table[i].name);
        (void)snprintf(text, sizeof text, "%s%s%s%s", table[i].help,
                       table[i].fallback != NULL ? " (default " : "",
                       table[i].fallback != NULL ? table[i].fallback : "",
                       table[i].fallback != NULL ? ")" : "");
        roff_item(stdout, flag, table[i].value, text);
    }
    roff_item(stdout, "--help, --version", NULL, "explain, and end");
    roff_section(stdout, "SIGNALS");
    roff_item(stdout, "SIGTERM", NULL, "give the answers that are owed, and end");
    roff_item(stdout, "SIGHUP", NULL, "read tls-cert and tls-key again");
    roff_section(stdout, "EXIT STATUS");
    roff_item(stdout, "0", NULL, "ended in order");
    roff_item(stdout, "1", NULL, "it cannot listen; the last line of its log says why");
    roff_item(stdout, "2", NULL, "wrong usage");
    roff_section(stdout, "SEE ALSO");
    roff_text(stdout, "holdfastd(1), holdfast(1)");
}

void options_rows(FILE *out)
{
    for (int i = 0; i < OPTIONS; i++) {
        (void)fprintf(out, "| `%s` | %s%s%s | %s |\n", table[i].name,
                      table[i].fallback != NULL ? "`" : "",
                      table[i].fallback != NULL ? table[i].fallback
                      : table[i].value != NULL  ? "none"
                                                : "no",
                      table[i].fallback != NULL ? "`" : "", table[i].help);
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
        log_fatal(what, strerror(errno), "name a file whose first line is the secret");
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
        log_line(LOG_WARN, "gateway", "%s: %s, which counts as a part of the secret",
                 what, doubt);
    }
    return true;
}

static bool is_address(const char *option, const char *text)
{
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    if (host_port_split(text, 0, host, sizeof host, &port)) {
        return true;
    }
    log_fatal(option, "it is no address HOST:PORT",
              "give one like 127.0.0.1:7480 or [::1]:7480");
    return false;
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
                  ? "without TLS everybody on the way reads tokens and messages"
                  : "other machines could reach this port and nobody has to log in",
              "set tls-cert, tls-key and auth, listen on 127.0.0.1, or say "
              "--allow-insecure");
    return false;
}

static bool take(struct gateway_options *o, int option, const char *value)
{
    char *member = (char *)o + table[option].offset;

    if (table[option].value == NULL) {
        *(bool *)member = true;
    } else if (value[0] == '\0') {
        log_fatal(table[option].name, "its value is empty",
                  "leave it out, or name one");
        return false;
    } else {
        *(const char **)(void *)member = value;
    }
    return true;
}

static void set_defaults(struct gateway_options *o)
{
    const char *cluster = getenv("HOLDFAST_CLUSTER");

    *o = (struct gateway_options){0};
    for (int i = 0; i < OPTIONS; i++) {
        if (table[i].fallback != NULL) {
            (void)take(o, i, table[i].fallback);
        }
    }
    if (cluster != NULL && cluster[0] != '\0') {
        o->cluster = cluster;
    }
}

/* Neither TLS nor logins are in that protocol. */
static bool is_beanstalk_safe(const struct gateway_options *o)
{
    if (strcmp(o->beanstalk_listen, "off") == 0) {
        return true;
    }
    if (!is_address("option beanstalk-listen", o->beanstalk_listen)) {
        return false;
    }
    if (address_is_loopback(o->beanstalk_listen) || o->allow_insecure) {
        return true;
    }
    log_fatal("option beanstalk-listen",
              "programs of beanstalkd speak plain text and do not log in, so whoever "
              "reaches this port may do what the gateway may",
              "listen on 127.0.0.1, or say --allow-insecure");
    return false;
}

static bool read_client_timeout(struct gateway_options *o)
{
    if (unit_read_duration(o->client_timeout, &o->client_timeout_ms) &&
        o->client_timeout_ms >= 5000 && o->client_timeout_ms <= 3600000) {
        return true;
    }
    log_fatal("option client-timeout", "it is not a duration from 5s to 1h",
              "give one like 60s or 5m");
    return false;
}

enum options_result options_read(struct gateway_options *o, int argc, char **argv)
{
    struct option flags[OPTIONS + 4] = {0};
    int option;

    set_defaults(o);
    for (int i = 0; i < OPTIONS; i++) {
        flags[i] = (struct option){table[i].name, table[i].value != NULL, NULL, i + 1};
    }
    flags[OPTIONS] = (struct option){"help", 0, NULL, DO_HELP};
    flags[OPTIONS + 1] = (struct option){"man", 0, NULL, DO_MAN};
    flags[OPTIONS + 2] = (struct option){"version", 0, NULL, DO_VERSION};
    while ((option = getopt_long(argc, argv, "", flags, NULL)) != -1) {
        switch (option) {
        case DO_HELP:
            show_help();
            return OPTIONS_SHOWN;
        case DO_MAN:
            show_man();
            return OPTIONS_SHOWN;
        case DO_VERSION:
            printf("holdfast-gateway %s\n", HOLDFAST_VERSION);
            return OPTIONS_SHOWN;
        default:
            if (option == '?' || !take(o, option - 1, optarg)) {
                return OPTIONS_WRONG; /* getopt has named it */
            }
        }
    }
    if (optind < argc) {
        log_fatal("unknown argument", argv[optind], "see --help");
        return OPTIONS_WRONG;
    }
    if ((o->tls_cert == NULL) != (o->tls_key == NULL)) {
        log_fatal("options tls-cert and tls-key", "one of them is missing",
                  "a certificate needs its key, and the other way");
        return OPTIONS_WRONG;
    }
    return is_address("option http-listen", o->http_listen) &&
                   (strcmp(o->grpc_listen, "off") == 0 ||
                    is_address("option grpc-listen", o->grpc_listen)) &&
                   read_secret("token-file", o->token_file, o->token) &&
                   read_secret("key-secret-file", o->key_secret_file, o->key_secret) &&
                   is_safe(o, o->http_listen) && is_safe(o, o->grpc_listen) &&
                   is_beanstalk_safe(o) && read_client_timeout(o)
               ? OPTIONS_RUN
               : OPTIONS_WRONG;
}
