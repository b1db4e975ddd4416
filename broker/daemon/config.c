/* config.c: collect the options of holdfastd, and check that they fit together. */
#include "broker/daemon/config.h"
#include "broker/base/networks.h"
#include "broker/base/address.h"
#include "broker/base/host_header.h"
#include "broker/daemon/config_inside.h"
#include "broker/base/invisible.h"
#include "broker/base/text_input.h"
#include "broker/base/units.h"
#include "proto/check.h"
#include "proto/host_port.h"
#include "proto/status.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

static void say(char *out, size_t size, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void say(char *out, size_t size, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(out, size, format, args); /* cut when too long: it is for people */
    va_end(args);
}

#define SAY(field, ...) say((field), sizeof(field), __VA_ARGS__)

static uint64_t bit_of(const struct option_row *row)
{
    return 1ull << (row - config_table.rows);
}

static bool option_given(const struct config *c, const char *name)
{
    const struct option_row *row = NULL;
    struct config_error error;

    CHECK(option_find(&config_table, name, "", &row, &error) == HF_OK);
    return (c->given & bit_of(row)) != 0;
}

int config_set(struct config *c, const char *name, const char *value,
               const char *origin, struct config_error *error)
{
    const struct option_row *row = NULL;
    int rc = option_find(&config_table, name, origin, &row, error);

    if (rc == HF_OK) {
        rc = option_set(&config_table, row, c, value, origin, error);
    }
    if (rc == HF_OK) {
        c->given |= bit_of(row);
    }
    return rc;
}

void config_init(struct config *c)
{
    memset(c, 0, sizeof *c);
    option_set_defaults(&config_table, c);
}

/* ---- what may be meant otherwise ---- */

void config_note(struct config *c, const char *format, ...)
{
    size_t len = strlen(c->notes);
    va_list args;

    if (len + 2 >= sizeof c->notes) {
        return;
    }
    if (len > 0) {
        c->notes[len++] = '\n';
    }
    va_start(args, format);
    (void)vsnprintf(c->notes + len, sizeof c->notes - len, format, args);
    va_end(args);
}

/* ---- command line ---- */

static int take_target(struct config *c, const struct option_arg *arg, struct config_error *error)
{
    bool is_time = arg->command->id == CONFIG_COMMAND_UNTIL;

    c->has_until |= is_time;
    if (is_time ? unit_read_time(arg->value, &c->until_ms)
                : unit_read_number(arg->value, 1, INT64_MAX, &c->entry)) {
        return HF_OK;
    }
    SAY(error->what, "argument --%s", arg->command->name);
    SAY(error->why, "it is not %s", is_time ? "a time such as 2031-01-01T00:00:00Z" : "the number of an entry");
    SAY(error->remedy, "see holdfastd --help");
    return HF_E_INVALID_ARGUMENT;
}

/* Act on a flag that is not a setting. */
static int take_command(struct config *c, const struct option_arg *arg,
                        enum config_action *action, struct config_error *error)
{
    int id = arg->command->id;

    if (id == CONFIG_COMMAND_UNTIL || id == CONFIG_COMMAND_ENTRY) {
        return take_target(c, arg, error);
    }
    if (arg->value != NULL) {
        if (arg->value[0] == '\0' || strlen(arg->value) >= CONFIG_PATH_BYTES) {
            SAY(error->what, "argument --%s", arg->command->name);
            SAY(error->why, "the path is empty or too long");
            SAY(error->remedy, "see holdfastd --help");
            return HF_E_INVALID_ARGUMENT;
        }
        memcpy(id == CONFIG_COMMAND_FILE ? c->file : c->restore, arg->value,
               strlen(arg->value) + 1);
    }
    if (id < CONFIG_COMMAND_FILE) {
        *action = (enum config_action)id;
    }
    c->dev |= id == CONFIG_COMMAND_DEV;
    c->confirm |= id == CONFIG_COMMAND_CONFIRM;
    c->without_log |= id == CONFIG_COMMAND_WITHOUT_LOG;
    c->paused |= id == CONFIG_COMMAND_PAUSED;
    c->force |= id == CONFIG_COMMAND_FORCE;
    c->json |= id == CONFIG_COMMAND_JSON;
    return HF_OK;
}

/* Ignoring one of these would give another moment than was asked for, or deliver messages. */
static int check_restore_flags(const struct config *c, enum config_action action, struct config_error *error)
{
    bool has_target = c->has_until || c->entry != 0;

    if (action == CONFIG_RESTORE || (!has_target && (!c->paused || action == CONFIG_RESCUE))) {
        return HF_OK;
    }
    SAY(error->what, "argument --%s", c->has_until ? "until" : has_target ? "entry" : "paused");
    SAY(error->why, "it applies only to --restore%s", has_target ? "" : " and --rescue");
    SAY(error->remedy, "see holdfastd --help");
    return HF_E_INVALID_ARGUMENT;
}

int config_args(struct config *c, int argc, char **argv, enum config_action *action,
                struct config_error *error)
{
    *action = CONFIG_RUN;
    /* First look only for --config, because flags win over the file wherever they
     * stand. */
    for (int pass = 0; pass < 2; pass++) {
        for (int at = 1; at < argc;) {
            struct option_arg arg;
            int rc = option_read_arg(&config_table, argc, argv, &at, &arg, error);

            if (rc == HF_OK && arg.command != NULL) {
                rc = take_command(c, &arg, action, error);
            } else if (rc == HF_OK && pass == 1) {
                rc = config_set(c, arg.row->name, arg.value, "the command line", error);
            }
            if (rc != HF_OK) {
                return rc;
            }
        }
        if (*action == CONFIG_HELP || *action == CONFIG_VERSION) {
            return HF_OK;
        }
        if (pass == 0 && c->file[0] != '\0') {
            int rc = config_load(c, c->file, error);

            if (rc != HF_OK) {
                return rc;
            }
        }
        if (pass == 0 && config_environment(c, error) != HF_OK) {
            return HF_E_INVALID_ARGUMENT;
        }
    }
    return check_restore_flags(c, *action, error);
}

/* ---- what follows from other options ---- */

static int refuse(struct config_error *error, const char *what, const char *why,
                  const char *remedy)
{
    SAY(error->what, "%s", what);
    SAY(error->why, "%s", why);
    SAY(error->remedy, "%s", remedy);
    return HF_E_INVALID_ARGUMENT;
}

static bool host_is_wildcard(const char *address)
{
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    return host_port_split(address, 0, host, sizeof host, &port) &&
           (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0);
}

static int finish_dev(struct config *c, struct config_error *error)
{
    if (!option_given(c, "node-id")) {
        c->node_id = 1;
    }
    c->bootstrap = true;
    if (c->peers[0] == '\0') {
        SAY(c->peers, "%" PRId64 "@%s", c->node_id, c->peer_listen);
    }
    if (c->data[0] == '\0') {
        const char *tmp = getenv("TMPDIR");

        if (tmp == NULL || tmp[0] == '\0') {
            /* A minimal container has no /tmp. */
            tmp = access("/tmp", F_OK) == 0 ? "/tmp" : ".";
        }
        SAY(c->data, "%s/holdfast-dev-XXXXXX", tmp);
        if (mkdtemp(c->data) == NULL) {
            return refuse(error, "a temporary directory for --dev", strerror(errno),
                          "specify a directory with --data");
        }
        c->temporary_data = true;
    }
    return HF_OK;
}

/* One line of a file that nobody else may read into `text` (CONFIG_TEXT_BYTES). */
static int read_secret(const char *option, const char *path, char *text,
                       struct config_error *error)
{
    struct text_input input = {.cr_is_text = true, .mark_is_text = true};
    struct text_line line;
    struct stat st;
    FILE *file = fopen(path, "re");
    size_t len;

    SAY(error->what, "%s %s", option, path);
    if (file == NULL) {
        SAY(error->why, "%s", strerror(errno));
        SAY(error->remedy, "specify a file that this user can read");
        return HF_E_INVALID_ARGUMENT;
    }
    if (fstat(fileno(file), &st) == 0 && S_ISREG(st.st_mode) &&
        (st.st_mode & S_IROTH) != 0) {
        fclose(file);
        SAY(error->why, "the file is readable by all users");
        SAY(error->remedy, "chmod 600 %s", path);
        return HF_E_INVALID_ARGUMENT;
    }
    len = fread(text, 1, CONFIG_TEXT_BYTES - 1, file);
    fclose(file);
    text[len] = '\0';
    if (text_input_next(&input, text, len, true, &line) == TEXT_REFUSED) {
        SAY(error->why, "%s", input.why);
        SAY(error->remedy, "%s", input.remedy);
        return HF_E_INVALID_ARGUMENT;
    }
    if (strlen(text) != len || len == CONFIG_TEXT_BYTES - 1) {
        SAY(error->why, "the file is longer than 255 bytes or contains a zero byte");
        SAY(error->remedy, "write one line of text to it");
        return HF_E_INVALID_ARGUMENT;
    }
    while (len > 0 && (text[len - 1] == '\n' || text[len - 1] == '\r')) {
        text[--len] = '\0';
    }
    if (len == 0) {
        SAY(error->why, "the file is empty");
        SAY(error->remedy,
            "write one line of text to it, for example from `openssl rand -hex 32`");
        return HF_E_INVALID_ARGUMENT;
    }
    return HF_OK;
}

/* Is anything in the data directory but what a new disk has? */
static bool config_has_data(const struct config *c)
{
    DIR *dir = c->data[0] != '\0' ? opendir(c->data) : NULL;
    const struct dirent *entry = NULL;

    while (dir != NULL && (entry = readdir(dir)) != NULL &&
           (entry->d_name[0] == '.' || strcmp(entry->d_name, "lost+found") == 0)) {
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return entry != NULL;
}

/* A secret's file may have characters in it by mistake. A node that is or was a member goes on
 * with them, as the others do; a new one would only be refused by them. */
static int finish_secret_file(struct config *c, const char *option, const char *path,
                              char *text, struct config_error *error)
{
    int rc = read_secret(option, path, text, error);
    const char *why = rc == HF_OK ? text_secret_doubt(text) : NULL;
    struct config_error doubt;

    if (why == NULL) {
        return rc;
    }
    SAY(doubt.what, "%s %.400s", option, path);
    SAY(doubt.why, "%s, which would become part of the secret", why);
    SAY(doubt.remedy, "write one line of text to it, and nothing else%s",
        strcmp(option, "secret-file") == 0
            ? "; if the other nodes have the same file, see docs/options/secret-file.md"
            : "");
    if (config_has_data(c) ||
        (c->member_file[0] != '\0' && access(c->member_file, F_OK) == 0)) {
        config_note(c, "%s: %s: %s", doubt.what, doubt.why, doubt.remedy);
        return HF_OK;
    }
    *error = doubt;
    return HF_E_INVALID_ARGUMENT;
}

static int finish_secret(struct config *c, struct config_error *error)
{
    int rc = HF_OK;

    if (c->secret_file[0] != '\0') {
        if (c->secret[0] != '\0') {
            return refuse(error, "secret and secret-file", "both are set",
                          "remove one of them");
        }
        rc = finish_secret_file(c, "secret-file", c->secret_file, c->secret, error);
    }
    if (rc == HF_OK && c->root_token_file[0] != '\0') {
        rc = finish_secret_file(c, "root-token-file", c->root_token_file, c->root_token,
                                error);
    }
    if (rc == HF_OK && c->root_token[0] != '\0' &&
        (strlen(c->root_token) < LIMIT_TOKEN_MIN || strlen(c->root_token) > LIMIT_TOKEN)) {
        SAY(error->what, "root-token-file %s", c->root_token_file);
        SAY(error->why, "the token must have 16 to 128 characters");
        SAY(error->remedy, "create one with `openssl rand -hex 32`");
        return HF_E_INVALID_ARGUMENT;
    }
    return rc;
}

static int refuse_peers(const struct config *c, struct config_error *error,
                        const char *why)
{
    SAY(error->what, "option peers = '%.200s'", c->peers);
    SAY(error->why, "%s", why);
    SAY(error->remedy, "list every initial node once, including this one: "
                       "1@10.0.0.1:7401,2@10.0.0.2:7401,3@10.0.0.3:7401");
    return HF_E_INVALID_ARGUMENT;
}

static int finish_peers(struct config *c, struct config_error *error)
{
    char list[CONFIG_LIST_BYTES];
    char *save = NULL;
    bool self = false;

    c->peer_count = 0;
    memcpy(list, c->peers, sizeof list);
    for (char *item = strtok_r(list, ",", &save); item != NULL;
         item = strtok_r(NULL, ",", &save)) {
        char host[LIMIT_ADDRESS + 1];
        uint16_t port;
        int64_t node;
        char *at;

        item = invisible_trim(item);
        at = strchr(item, '@');
        if (at == NULL) {
            return refuse_peers(c, error,
                                "an entry has no @ between the node id and the "
                                "address");
        }
        *at = '\0';
        if (!unit_read_number(item, 1, CONFIG_NODE_MAX, &node)) {
            return refuse_peers(c, error, "a node id is not a number from 1 to 65535");
        }
        if (strlen(at + 1) > LIMIT_ADDRESS ||
            !host_port_split(at + 1, 0, host, sizeof host, &port)) {
            return refuse_peers(c, error, "an address is not HOST:PORT");
        }
        if (c->peer_count == CONFIG_PEERS_MAX) {
            return refuse_peers(c, error, "more than 16 nodes are listed");
        }
        for (uint32_t i = 0; i < c->peer_count; i++) {
            if (c->peer_list[i].node == (uint64_t)node) {
                return refuse_peers(c, error, "a node id is listed twice");
            }
            if (strcmp(c->peer_list[i].address, at + 1) == 0) {
                return refuse_peers(c, error, "an address is listed twice");
            }
        }
        c->peer_list[c->peer_count].node = (uint64_t)node;
        SAY(c->peer_list[c->peer_count].address, "%s", at + 1);
        c->peer_count++;
        self = self || node == c->node_id;
    }
    if (!self) {
        return refuse_peers(c, error, "this node's own id is not listed");
    }
    return HF_OK;
}

bool config_identifies_clients(const struct config *c)
{
    return c->auth || strcmp(c->tls_client_auth, "require") == 0;
}

bool config_accepts_no_peer(const struct config *c)
{
    return config_identifies_clients(c) && c->secret[0] == '\0' && !c->allow_insecure;
}

/* `option` names the certificate that enables TLS on the address, and `path` is its value. */
static int check_encrypted(const struct config *c, const char *address, const char *option,
                           const char *path, struct config_error *error)
{
    if (path[0] != '\0' || address_is_loopback(address) || c->allow_insecure) {
        return HF_OK;
    }
    SAY(error->what, "listening on %s", address);
    SAY(error->why, "without TLS, messages can be read and changed on the network");
    SAY(error->remedy, "set %s, listen on 127.0.0.1, or set allow-insecure = yes", option);
    return HF_E_INVALID_ARGUMENT;
}

static int finish_addresses(struct config *c, struct config_error *error)
{
    const char *const open[] = {c->peer_listen, c->http_listen};
    const char *const all[][2] = {{"listen", c->listen},
                                  {"peer-listen", c->peer_listen},
                                  {"http-listen", c->http_listen},
                                  {"gateway-listen", c->gateway_listen}};

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        if (address_has_port_0(all[i][1])) {
            SAY(error->what, "option %s = '%s'", all[i][0], all[i][1]);
            SAY(error->why, "port 0 is allowed only with --dev");
            SAY(error->remedy, "specify a port from 1 to 65535");
            return HF_E_INVALID_ARGUMENT;
        }
    }
    if (strcmp(c->listen, c->peer_listen) == 0 ||
        strcmp(c->listen, c->http_listen) == 0 ||
        strcmp(c->peer_listen, c->http_listen) == 0) {
        return refuse(error, "options listen, peer-listen and http-listen",
                      "two of them have the same address", "give each its own port");
    }
    if (c->advertise[0] == '\0') {
        if (host_is_wildcard(c->listen)) {
            return refuse(error, "option advertise",
                          "listen is a wildcard address, which clients cannot "
                          "connect to",
                          "set advertise to the HOST:PORT at which clients reach "
                          "this node");
        }
        memcpy(c->advertise, c->listen, sizeof c->advertise);
    }
    if (!address_is_loopback(c->listen) && !config_identifies_clients(c) &&
        !c->allow_insecure) {
        SAY(error->what, "listening on %s", c->listen);
        SAY(error->why, "other machines could connect to this node without logging in");
        SAY(error->remedy,
            "set auth = yes and root-token-file, or tls-client-auth = require, listen on "
            "127.0.0.1, or set allow-insecure = yes");
        return HF_E_INVALID_ARGUMENT;
    }
    for (size_t i = 0; i < sizeof open / sizeof open[0]; i++) {
        if (!address_is_loopback(open[i]) && c->secret[0] == '\0' && !c->allow_insecure) {
            SAY(error->what, "listening on %s", open[i]);
            SAY(error->why,
                "other machines could connect to this node, and no secret is set");
            SAY(error->remedy,
                "set secret-file (the same secret on all nodes), listen on "
                "127.0.0.1, or set allow-insecure = yes");
            return HF_E_INVALID_ARGUMENT;
        }
    }
    if (!host_header_list_is_valid(c->allow_host)) {
        return refuse(error, "option allow-host", "an entry is not a host name",
                      HOST_HEADER_LIST_REMEDY);
    }
    if (check_encrypted(c, c->listen, "tls-cert", c->tls_cert, error) != HF_OK) {
        return HF_E_INVALID_ARGUMENT;
    }
    return check_encrypted(c, c->peer_listen, "peer-tls-cert", c->peer_tls_cert, error);
}

static int finish_timing(struct config *c, struct config_error *error)
{
    bool calm = strcmp(c->profile, "calm") == 0;

    if (c->election_ms == 0) {
        c->election_ms = calm ? 1000 : 300;
    }
    if (c->heartbeat_ms == 0) {
        c->heartbeat_ms =
            option_given(c, "election-ms") ? c->election_ms / 10 : (calm ? 100 : 30);
    }
    if (c->heartbeat_ms * 3 > c->election_ms) {
        SAY(error->what,
            "options heartbeat-ms = %" PRId64 " and election-ms = %" PRId64,
            c->heartbeat_ms, c->election_ms);
        SAY(error->why, "one lost heartbeat could cause an election");
        SAY(error->remedy,
            "set election-ms to at least 3 times heartbeat-ms; 10 times is typical");
        return HF_E_INVALID_ARGUMENT;
    }
    if (c->disk_stop_bytes > c->disk_refuse_bytes) {
        return refuse(error, "options disk-stop-bytes and disk-refuse-bytes",
                      "the node would stop before it starts to reject sends",
                      "set disk-refuse-bytes higher than disk-stop-bytes");
    }
    return HF_OK;
}

int config_offline(const struct config *c, struct config_error *error)
{
    return c->data[0] != '\0'
               ? HF_OK
               : refuse(error, "option data", "not set",
                        "specify the data directory with --data DIR");
}

/* Beside the data directory, which may be a disk's mount point. Data that nobody keeps needs
 * no such file. */
static void finish_member_file(struct config *c)
{
    char data[PATH_MAX];
    const char *name;
    size_t len;

    if (c->member_file[0] != '\0' || c->dev) {
        return;
    }
    SAY(data, "%s", c->data);
    len = strlen(data);
    while (len > 1 && data[len - 1] == '/') {
        data[--len] = '\0';
    }
    name = strrchr(data, '/') != NULL ? strrchr(data, '/') + 1 : data;
    if ((strcmp(name, ".") == 0 || strcmp(name, "..") == 0) &&
        realpath(c->data, data) == NULL) {
        return;
    }
    if (strlen(data) + sizeof ".member" <= sizeof c->member_file) {
        SAY(c->member_file, "%s.member", data);
    }
}

static int finish_gateways(const struct config *c, struct config_error *error)
{
    struct slice entry = networks_first_invalid(c->trusted_gateways);
    char why[CONFIG_TEXT_BYTES + 64];

    if (entry.len == 0) {
        return HF_OK;
    }
    (void)snprintf(why, sizeof why, "'%.*s' is not an IP address or network",
                   (int)entry.len, (const char *)entry.data);
    return refuse(error, "option trusted-gateways", why,
                  "specify a list without host names or ports, such as "
                  "127.0.0.1,10.0.4.0/24");
}

int config_finish(struct config *c, struct config_error *error)
{
    int rc = HF_OK;

    if (!c->dev && !option_given(c, "node-id")) {
        return refuse(error, "option node-id", "not set",
                      "set it to a number from 1 to 65535, or start a single node "
                      "with --dev");
    }
    if (!c->dev && c->data[0] == '\0') {
        return refuse(
            error, "option data", "not set",
            "specify the data directory, or start a single node with --dev");
    }
    finish_member_file(c);
    rc = finish_secret(c, error);
    if (rc == HF_OK) {
        rc = finish_addresses(c, error);
    }
    if (rc == HF_OK) {
        rc = finish_gateways(c, error);
    }
    if (rc == HF_OK) {
        rc = finish_timing(c, error);
    }
    if (rc == HF_OK && c->dev) {
        rc = finish_dev(c, error);
    }
    if (rc == HF_OK && c->peers[0] == '\0') {
        rc = refuse(error, "option peers", "not set",
                    "list every initial node, including this one, as "
                    "ID@HOST:PORT,... or start a single node with --dev");
    }
    if (rc == HF_OK) {
        rc = finish_peers(c, error);
    }
    if (rc == HF_OK && c->peer_count > 1 && config_accepts_no_peer(c)) {
        rc = refuse(error, "option secret-file",
                    "not set, so any local account could join as a node without "
                    "logging in",
                    "stop all nodes and give them the same secret-file, or set "
                    "allow-insecure = yes");
    }
    return rc;
}

/* ---- reload ---- */

static bool option_equal(const struct option_row *o, const struct config *a,
                         const struct config *b)
{
    const char *x = (const char *)a + o->offset;
    const char *y = (const char *)b + o->offset;

    switch (o->kind) {
    case OPTION_NUMBER:
    case OPTION_MS:
    case OPTION_BYTES:
        return *(const int64_t *)(const void *)x == *(const int64_t *)(const void *)y;
    case OPTION_FLAG:
        return *(const bool *)x == *(const bool *)y;
    default:
        return strcmp(x, y) == 0;
    }
}

unsigned config_reload(struct config *c, const struct config *fresh, char *waiting,
                       size_t size)
{
    unsigned count = 0;
    size_t len = 0;

    waiting[0] = '\0';
    for (size_t i = 0; i < config_table.count; i++) {
        const struct option_row *o = &config_table.rows[i];

        if (option_equal(o, c, fresh)) {
            continue;
        }
        if (o->reloadable) {
            memcpy((char *)c + o->offset, (const char *)fresh + o->offset,
                   o->size);
            continue;
        }
        count++;
        if (len < size) {
            say(waiting + len, size - len, "%s%s", len > 0 ? " " : "", o->name);
            len = strlen(waiting);
        }
    }
    return count;
}

/* ---- help ---- */

void config_tell(const struct config *c, FILE *out)
{
    const char *at = c->notes;

    if (!c->temporary_data) {
        fprintf(out, "holdfastd: data: %s: %s\n", c->data,
                config_has_data(c) ? "contains data" : "empty, so this is a new node");
    }
    while (*at != '\0') {
        size_t len = strcspn(at, "\n");
        char line[CONFIG_PATH_BYTES];

        SAY(line, "%.*s", (int)len, at);
        fputs("holdfastd: ", out);
        invisible_print(out, line);
        fputc('\n', out);
        at += len + (at[len] == '\n');
    }
}

void config_page(const struct option_row *o, char *page, size_t size)
{
    char bounds[128];

    option_bounds(o, bounds, sizeof bounds);
    say(page, size,
        "# %s\n\n%c%s.\n\n| | |\n|---|---|\n| default | %s%s%s |\n| bounds | %s |\n"
        "| change | %s |\n",
        o->name, toupper((unsigned char)o->help[0]), o->help + 1,
        o->initial[0] != '\0' ? "`" : "", o->initial[0] != '\0' ? o->initial : "none",
        o->initial[0] != '\0' ? "`" : "", bounds, o->reloadable ? "SIGHUP" : "restart");
}

struct certificate_paths config_certificates(const struct config *config)
{
    return (struct certificate_paths){.cert = config->tls_cert,
                                      .key = config->tls_key,
                                      .ca = config->tls_ca,
                                      .client_auth = config->tls_client_auth,
                                      .peer_cert = config->peer_tls_cert,
                                      .peer_key = config->peer_tls_key,
                                      .peer_ca = config->peer_tls_ca,
                                      .advertise = config->advertise};
}
