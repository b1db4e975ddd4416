/* config.c: parse values by their kind, and say precisely what is wrong with them. */
#include "broker/daemon/config.h"
#include "broker/base/address.h"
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

static const struct config_option options[] = {
#define X(field, name, kind, initial, low, high, reload, help)                         \
    {name,   CONFIG_##kind, offsetof(struct config, field), initial, low, high,        \
     reload, help},
    CONFIG_OPTIONS(X)
#undef X
};

#define OPTION_COUNT (sizeof options / sizeof options[0])

_Static_assert(OPTION_COUNT <= 64, "config.given has a bit for each option");

const struct config_option *config_options(size_t *count)
{
    *count = OPTION_COUNT;
    return options;
}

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

static const struct config_option *option_find(const char *name)
{
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        if (strcmp(options[i].name, name) == 0) {
            return &options[i];
        }
    }
    return NULL;
}

static bool option_given(const struct config *c, const char *name)
{
    const struct config_option *option = option_find(name);

    CHECK(option != NULL);
    return (c->given >> (option - options) & 1) != 0;
}

static size_t text_capacity(enum config_kind kind)
{
    switch (kind) {
    case CONFIG_PATH:
        return CONFIG_PATH_BYTES;
    case CONFIG_ADDRESS:
        return LIMIT_ADDRESS + 1;
    case CONFIG_PEERS:
        return CONFIG_LIST_BYTES;
    default:
        return CONFIG_TEXT_BYTES;
    }
}

/* ---- values ---- */

/* Digits, or a number with a unit of that kind. */
static bool parse_number(const char *text, enum config_kind kind, int64_t *value)
{
    const struct unit *units = kind == CONFIG_MS ? unit_durations : unit_sizes;

    return unit_read_number(text, 0, INT64_MAX, value) ||
           (kind != CONFIG_NUMBER && unit_read(text, units, INT64_MAX, value));
}

static bool parse_flag(const char *text, bool *value)
{
    static const char *const words[2][3] = {{"no", "false", "off"},
                                            {"yes", "true", "on"}};

    for (int v = 0; v < 2; v++) {
        for (int i = 0; i < 3; i++) {
            if (strcmp(text, words[v][i]) == 0) {
                *value = v == 1;
                return true;
            }
        }
    }
    return false;
}

static const char *kind_words(enum config_kind kind)
{
    switch (kind) {
    case CONFIG_NUMBER:
        return "a number";
    case CONFIG_MS:
        return "a time like 300ms, 5s or 2m";
    case CONFIG_BYTES:
        return "a size like 65536, 64MiB or 1GiB";
    case CONFIG_FLAG:
        return "yes or no";
    case CONFIG_ADDRESS:
        return "an address HOST:PORT with a port in 1..65535";
    case CONFIG_PEERS:
        return "a list ID@HOST:PORT,ID@HOST:PORT,...";
    default:
        return "a text";
    }
}

/* A number of bytes or ms as people write it. */
static void format_value(const struct config_option *o, int64_t value, char *out,
                         size_t size)
{
    if (o->kind == CONFIG_BYTES) {
        static const struct unit steps[] = {{"TiB", CONFIG_TIB},
                                            {"GiB", CONFIG_GIB},
                                            {"MiB", CONFIG_MIB},
                                            {"KiB", CONFIG_KIB}};

        for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
            if (value >= steps[i].factor && value % steps[i].factor == 0) {
                say(out, size, "%" PRId64 "%s", value / steps[i].factor, steps[i].name);
                return;
            }
        }
    }
    say(out, size, "%" PRId64 "%s", value, o->kind == CONFIG_MS ? "ms" : "");
}

/* Of a CHOICE, ended by NULL. */
static const char *const *choice_words(const struct config_option *o)
{
    static const char *const profiles[] = {"default", "calm", NULL};
    static const char *const levels[] = {"debug", "info", "warn", "error", NULL};
    static const char *const demands[] = {"none", "request", "require", NULL};

    return strcmp(o->name, "profile") == 0     ? profiles
           : strcmp(o->name, "log-level") == 0 ? levels
                                               : demands;
}

static void format_words(const char *const *words, char *out, size_t size)
{
    size_t len = 0;

    for (size_t i = 0; words[i] != NULL && len < size; i++) {
        say(out + len, size - len, "%s%s", i > 0 ? ", " : "", words[i]);
        len = strlen(out);
    }
}

static void format_bounds(const struct config_option *o, char *out, size_t size)
{
    char low[32];
    char high[32];

    switch (o->kind) {
    case CONFIG_NUMBER:
    case CONFIG_MS:
    case CONFIG_BYTES:
        format_value(o, o->low, low, sizeof low);
        format_value(o, o->high, high, sizeof high);
        say(out, size, "%s..%s", low, high);
        break;
    case CONFIG_TEXT:
    case CONFIG_PATH:
        say(out, size, "%" PRId64 "..%" PRId64 " bytes of text", o->low, o->high);
        break;
    case CONFIG_CHOICE:
        format_words(choice_words(o), out, size);
        break;
    default:
        say(out, size, "%s", kind_words(o->kind));
        break;
    }
}

static bool choice_known(const struct config_option *o, const char *value)
{
    const char *const *words = choice_words(o);

    for (; *words != NULL; words++) {
        if (strcmp(*words, value) == 0) {
            return true;
        }
    }
    return false;
}

static int refuse_value(const struct config_option *o, const char *value,
                        const char *origin, const char *why, struct config_error *error)
{
    char bounds[128];

    format_bounds(o, bounds, sizeof bounds);
    SAY(error->what, "%s: option %s = '%.100s'", origin, o->name, value);
    SAY(error->why, "%s", why);
    SAY(error->remedy, "give %s (%s)%s%s; docs/options/%s.md explains it",
        kind_words(o->kind), bounds,
        o->initial[0] != '\0' ? ", or leave it out for the default " : "", o->initial,
        o->name);
    return HF_E_INVALID_ARGUMENT;
}

static int set_number(struct config *c, const struct config_option *o,
                      const char *value, const char *origin, struct config_error *error)
{
    char bounds[128];
    char why[192];
    int64_t number;

    if (!parse_number(value, o->kind, &number)) {
        SAY(why, "it is not %s", kind_words(o->kind));
        return refuse_value(o, value, origin, why, error);
    }
    if (number < o->low || number > o->high) {
        format_bounds(o, bounds, sizeof bounds);
        SAY(why, "it is not within %s", bounds);
        return refuse_value(o, value, origin, why, error);
    }
    *(int64_t *)((char *)c + o->offset) = number;
    return HF_OK;
}

static int set_text(struct config *c, const struct config_option *o, const char *value,
                    const char *origin, struct config_error *error)
{
    char *field = (char *)c + o->offset;
    size_t len = strlen(value);
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    if (len >= text_capacity(o->kind) || (o->high > 0 && len > (size_t)o->high)) {
        return refuse_value(o, value, origin, "it is too long", error);
    }
    if (len < (size_t)o->low) {
        return refuse_value(o, value, origin, "it is too short", error);
    }
    if (o->kind == CONFIG_CHOICE && !choice_known(o, value)) {
        return refuse_value(o, value, origin, "it is none of the words", error);
    }
    if (o->kind == CONFIG_ADDRESS) {
        bool off = strcmp(value, "off") == 0 && (strcmp(o->name, "http-listen") == 0 ||
                                                 strcmp(o->name, "gateway-listen") == 0);

        if (!off && !host_port_split(value, 0, host, sizeof host, &port)) {
            return refuse_value(o, value, origin, "it is not an address", error);
        }
    }
    memcpy(field, value, len + 1);
    return HF_OK;
}

/* The option that is meant by log_level, LogLevel or "log level"; NULL: none. */
static const char *option_near(const char *name)
{
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        const char *a = options[i].name;
        const char *b = name;

        while (*a != '\0' || *b != '\0') {
            a += *a == '-';
            b += *b == '-' || *b == '_' || *b == ' ';
            if (tolower((unsigned char)*a) != tolower((unsigned char)*b)) {
                break;
            }
            a += *a != '\0';
            b += *b != '\0';
        }
        if (*a == '\0' && *b == '\0') {
            return options[i].name;
        }
    }
    return NULL;
}

static int config_unknown(const char *name, const char *origin,
                          struct config_error *error)
{
    const char *near = option_near(name);

    SAY(error->what, "%s: option %.100s", origin, name);
    SAY(error->why, "there is no such option");
    if (near != NULL) {
        SAY(error->remedy, "write %s", near);
    } else {
        SAY(error->remedy, "see holdfastd --help for all of them");
    }
    return HF_E_INVALID_ARGUMENT;
}

int config_set(struct config *c, const char *name, const char *value,
               const char *origin, struct config_error *error)
{
    const struct config_option *o = option_find(name);
    int rc;

    if (o == NULL) {
        return config_unknown(name, origin, error);
    }
    switch (o->kind) {
    case CONFIG_NUMBER:
    case CONFIG_MS:
    case CONFIG_BYTES:
        rc = set_number(c, o, value, origin, error);
        break;
    case CONFIG_FLAG:
        rc = parse_flag(value, (bool *)((char *)c + o->offset))
                 ? HF_OK
                 : refuse_value(o, value, origin, "it is neither yes nor no", error);
        break;
    default:
        rc = set_text(c, o, value, origin, error);
        break;
    }
    if (rc == HF_OK) {
        c->given |= 1ull << (o - options);
        if (strcmp(name, "cluster") == 0 || strcmp(name, "secret") == 0) {
            config_doubt(c, name)->what[0] = '\0'; /* it was about the former value */
        }
    }
    return rc;
}

void config_init(struct config *c)
{
    struct config_error error;

    memset(c, 0, sizeof *c);
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        if (options[i].initial[0] != '\0') {
            CHECK(config_set(c, options[i].name, options[i].initial, "default",
                             &error) == HF_OK);
        }
    }
    c->given = 0;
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

struct config_error *config_doubt(struct config *c, const char *name)
{
    return &c->doubts[strcmp(name, "cluster") == 0 ? 0 : 1];
}

/* ---- command line ---- */

static int refuse_args(struct config_error *error, const char *arg, const char *why)
{
    SAY(error->what, "argument %.100s", arg);
    SAY(error->why, "%s", why);
    SAY(error->remedy, "see holdfastd --help");
    return HF_E_INVALID_ARGUMENT;
}

/* Options that are no settings. True when `name` was one. */
static bool config_verb(struct config *c, const char *name, enum config_action *action)
{
    if (strcmp(name, "help") == 0) {
        *action = CONFIG_HELP;
    } else if (strcmp(name, "man") == 0) {
        *action = CONFIG_MAN;
    } else if (strcmp(name, "man-config") == 0) {
        *action = CONFIG_MAN_FILE;
    } else if (strcmp(name, "version") == 0) {
        *action = CONFIG_VERSION;
    } else if (strcmp(name, "check-config") == 0) {
        *action = CONFIG_CHECK;
    } else if (strcmp(name, "dev") == 0) {
        c->dev = true;
    } else if (strcmp(name, "rescue") == 0) {
        *action = CONFIG_RESCUE;
    } else if (strcmp(name, "confirm") == 0) {
        c->confirm = true;
    } else if (strcmp(name, "without-log") == 0) {
        c->without_log = true;
    } else if (strcmp(name, "json") == 0) {
        c->json = true;
    } else {
        return false;
    }
    return true;
}

/* Where the value of an option that is no setting goes; NULL: `name` is none. */
static char *config_path(struct config *c, const char *name, enum config_action *action)
{
    if (strcmp(name, "config") == 0) {
        return c->file;
    }
    if (strcmp(name, "restore") == 0) {
        *action = CONFIG_RESTORE;
        return c->restore;
    }
    if (strcmp(name, "check-backup") == 0) {
        *action = CONFIG_CHECK_BACKUP;
        return c->restore;
    }
    return NULL;
}

/* One flag. *used: how many of the arguments after it belong to it. */
static int config_flag(struct config *c, const char *arg, const char *next,
                       bool file_pass, enum config_action *action, int *used,
                       struct config_error *error)
{
    char name[64];
    const char *equals = strchr(arg, '=');
    size_t len = equals != NULL ? (size_t)(equals - arg) : strlen(arg);
    const char *value = equals != NULL ? equals + 1 : NULL;
    const struct config_option *o;
    char *path;
    bool flag;

    *used = 0;
    if (len < 3 || strncmp(arg, "--", 2) != 0 || len - 2 >= sizeof name) {
        return refuse_args(error, arg, "it is not an option");
    }
    memcpy(name, arg + 2, len - 2);
    name[len - 2] = '\0';
    if (value == NULL && config_verb(c, name, action)) {
        return HF_OK;
    }
    o = option_find(name);
    path = config_path(c, name, action);
    if (o == NULL && path == NULL) {
        return config_unknown(name, "the command line", error);
    }
    if (value == NULL && o != NULL && o->kind == CONFIG_FLAG) {
        *used = next != NULL && parse_flag(next, &flag) ? 1 : 0;
        value = *used == 1 ? next : "yes";
    } else if (value == NULL) {
        if (next == NULL) {
            return refuse_args(error, arg, "it needs a value");
        }
        *used = 1;
        value = next;
    }
    if (o == NULL) {
        if (value[0] == '\0' || strlen(value) >= CONFIG_PATH_BYTES) {
            return refuse_args(error, arg, "the path is empty or too long");
        }
        memcpy(path, value, strlen(value) + 1);
        return HF_OK;
    }
    return file_pass ? HF_OK : config_set(c, name, value, "the command line", error);
}

int config_args(struct config *c, int argc, char **argv, enum config_action *action,
                struct config_error *error)
{
    *action = CONFIG_RUN;
    /* First look only for --config, because flags win over the file wherever they
     * stand. */
    for (int pass = 0; pass < 2; pass++) {
        for (int i = 1; i < argc; i++) {
            int used;
            int rc = config_flag(c, argv[i], i + 1 < argc ? argv[i + 1] : NULL,
                                 pass == 0, action, &used, error);

            if (rc != HF_OK) {
                return rc;
            }
            i += used;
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
    return HF_OK;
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

        SAY(c->data, "%s/holdfast-dev-XXXXXX",
            tmp != NULL && tmp[0] != '\0' ? tmp : "/tmp");
        if (mkdtemp(c->data) == NULL) {
            return refuse(error, "a temporary directory for --dev", strerror(errno),
                          "name a directory with --data");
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
        SAY(error->remedy, "name a file that this user can read");
        return HF_E_INVALID_ARGUMENT;
    }
    if (fstat(fileno(file), &st) == 0 && S_ISREG(st.st_mode) &&
        (st.st_mode & S_IROTH) != 0) {
        fclose(file);
        SAY(error->why, "everybody on this machine can read it");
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
        SAY(error->why, "it holds more than 255 bytes, or a zero byte");
        SAY(error->remedy, "write one line of text into it");
        return HF_E_INVALID_ARGUMENT;
    }
    while (len > 0 && (text[len - 1] == '\n' || text[len - 1] == '\r')) {
        text[--len] = '\0';
    }
    if (len == 0) {
        SAY(error->why, "it is empty");
        SAY(error->remedy,
            "write one line of text into it, for instance from `openssl rand -hex 32`");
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

/* What a secret or the cluster's name may have by mistake. A node that is or was a member goes
 * on with it, as the others do; a new one would only be refused by them. */
static int finish_doubt(struct config *c, const struct config_error *doubt,
                        struct config_error *error)
{
    if (config_has_data(c) ||
        (c->member_file[0] != '\0' && access(c->member_file, F_OK) == 0)) {
        config_note(c, "%s: %s: %s", doubt->what, doubt->why, doubt->remedy);
        return HF_OK;
    }
    *error = *doubt;
    return HF_E_INVALID_ARGUMENT;
}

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
    SAY(doubt.why, "%s, which would count as a part of it", why);
    SAY(doubt.remedy, "write one line of text into it, and nothing else%s",
        strcmp(option, "secret-file") == 0
            ? "; if the other nodes have the same file, see docs/options/secret-file.md"
            : "");
    return finish_doubt(c, &doubt, error);
}

static int finish_secret(struct config *c, struct config_error *error)
{
    int rc = HF_OK;

    if (c->secret_file[0] != '\0') {
        if (c->secret[0] != '\0') {
            return refuse(error, "secret and secret-file", "both are given",
                          "leave one of them out");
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
        SAY(error->why, "its line has not 16 to 128 characters");
        SAY(error->remedy, "make one with `openssl rand -hex 32`");
        return HF_E_INVALID_ARGUMENT;
    }
    return rc;
}

static int refuse_peers(const struct config *c, struct config_error *error,
                        const char *why)
{
    SAY(error->what, "option peers = '%.200s'", c->peers);
    SAY(error->why, "%s", why);
    SAY(error->remedy, "give every founding node once, this one included: "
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
                                "an element has no @ between its node id and address");
        }
        *at = '\0';
        if (!parse_number(item, CONFIG_NUMBER, &node) || node < 1 ||
            node > CONFIG_NODE_MAX) {
            return refuse_peers(c, error, "a node id is not a number in 1..65535");
        }
        if (strlen(at + 1) > LIMIT_ADDRESS ||
            !host_port_split(at + 1, 0, host, sizeof host, &port)) {
            return refuse_peers(c, error, "an address is not HOST:PORT");
        }
        if (c->peer_count == CONFIG_PEERS_MAX) {
            return refuse_peers(c, error, "there are more than 16");
        }
        for (uint32_t i = 0; i < c->peer_count; i++) {
            if (c->peer_list[i].node == (uint64_t)node) {
                return refuse_peers(c, error, "a node id stands there twice");
            }
            if (strcmp(c->peer_list[i].address, at + 1) == 0) {
                return refuse_peers(c, error, "an address stands there twice");
            }
        }
        c->peer_list[c->peer_count].node = (uint64_t)node;
        SAY(c->peer_list[c->peer_count].address, "%s", at + 1);
        c->peer_count++;
        self = self || node == c->node_id;
    }
    if (!self) {
        return refuse_peers(c, error, "this node's own id is not among them");
    }
    return HF_OK;
}

static int finish_addresses(struct config *c, struct config_error *error)
{
    const char *const open[] = {c->peer_listen, c->http_listen};

    if (strcmp(c->listen, c->peer_listen) == 0 ||
        strcmp(c->listen, c->http_listen) == 0 ||
        strcmp(c->peer_listen, c->http_listen) == 0) {
        return refuse(error, "options listen, peer-listen and http-listen",
                      "two of them are the same address", "give each its own port");
    }
    if (c->advertise[0] == '\0') {
        if (host_is_wildcard(c->listen)) {
            return refuse(error, "option advertise",
                          "listen names no address that a client could be told",
                          "set advertise = HOST:PORT as clients reach this node");
        }
        memcpy(c->advertise, c->listen, sizeof c->advertise);
    }
    if (!address_is_loopback(c->listen) && !c->auth && !c->allow_insecure &&
        strcmp(c->tls_client_auth, "require") != 0) {
        SAY(error->what, "listening on %s", c->listen);
        SAY(error->why, "other machines could reach this node and nobody has to log in");
        SAY(error->remedy,
            "set auth = yes and root-token-file, or tls-client-auth = require, listen on "
            "127.0.0.1, or set allow-insecure = yes");
        return HF_E_INVALID_ARGUMENT;
    }
    for (size_t i = 0; i < sizeof open / sizeof open[0]; i++) {
        if (!address_is_loopback(open[i]) && c->secret[0] == '\0' && !c->allow_insecure) {
            SAY(error->what, "listening on %s", open[i]);
            SAY(error->why,
                "other machines could reach this node and there is no secret");
            SAY(error->remedy,
                "set secret-file (the same secret on all nodes), listen on "
                "127.0.0.1, or set allow-insecure = yes");
            return HF_E_INVALID_ARGUMENT;
        }
    }
    return HF_OK;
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
            "keep election-ms at 3 times heartbeat-ms or more; 10 times is usual");
        return HF_E_INVALID_ARGUMENT;
    }
    if (c->disk_stop_bytes > c->disk_refuse_bytes) {
        return refuse(error, "options disk-stop-bytes and disk-refuse-bytes",
                      "the node would stop before it refuses sends",
                      "make disk-refuse-bytes the larger one");
    }
    return HF_OK;
}

int config_offline(const struct config *c, struct config_error *error)
{
    return c->data[0] != '\0'
               ? HF_OK
               : refuse(error, "option data", "it is not given",
                        "name the data directory: --data DIR");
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

int config_finish(struct config *c, struct config_error *error)
{
    int rc = HF_OK;

    if (!c->dev && !option_given(c, "node-id")) {
        return refuse(error, "option node-id", "it is not given",
                      "set it to a number in 1..65535, or start one node with --dev");
    }
    if (!c->dev && c->data[0] == '\0') {
        return refuse(
            error, "option data", "it is not given",
            "name the directory for log and state, or start one node with --dev");
    }
    finish_member_file(c);
    for (size_t i = 0; i < sizeof c->doubts / sizeof c->doubts[0]; i++) {
        if (rc == HF_OK && c->doubts[i].what[0] != '\0') {
            rc = finish_doubt(c, &c->doubts[i], error);
        }
    }
    if (rc == HF_OK) {
        rc = finish_secret(c, error);
    }
    if (rc == HF_OK) {
        rc = finish_addresses(c, error);
    }
    if (rc == HF_OK) {
        rc = finish_timing(c, error);
    }
    if (rc == HF_OK && c->dev) {
        rc = finish_dev(c, error);
    }
    if (rc == HF_OK && c->peers[0] == '\0') {
        rc = refuse(error, "option peers", "it is not given",
                    "give every founding node, this one included: ID@HOST:PORT,... ; "
                    "or start one node with --dev");
    }
    return rc == HF_OK ? finish_peers(c, error) : rc;
}

/* ---- reload ---- */

static bool option_equal(const struct config_option *o, const struct config *a,
                         const struct config *b)
{
    const char *x = (const char *)a + o->offset;
    const char *y = (const char *)b + o->offset;

    switch (o->kind) {
    case CONFIG_NUMBER:
    case CONFIG_MS:
    case CONFIG_BYTES:
        return *(const int64_t *)(const void *)x == *(const int64_t *)(const void *)y;
    case CONFIG_FLAG:
        return *(const bool *)x == *(const bool *)y;
    default:
        return strcmp(x, y) == 0;
    }
}

static size_t option_bytes(const struct config_option *o)
{
    switch (o->kind) {
    case CONFIG_NUMBER:
    case CONFIG_MS:
    case CONFIG_BYTES:
        return sizeof(int64_t);
    case CONFIG_FLAG:
        return sizeof(bool);
    default:
        return text_capacity(o->kind);
    }
}

unsigned config_reload(struct config *c, const struct config *fresh, char *waiting,
                       size_t size)
{
    unsigned count = 0;
    size_t len = 0;

    waiting[0] = '\0';
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        const struct config_option *o = &options[i];

        if (option_equal(o, c, fresh)) {
            continue;
        }
        if (o->reloadable) {
            memcpy((char *)c + o->offset, (const char *)fresh + o->offset,
                   option_bytes(o));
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
                config_has_data(c) ? "it holds data" : "it is empty: this is a new node");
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

void config_help(FILE *out)
{
    fputs("usage: holdfastd --config FILE [--name value]...\n"
          "       holdfastd --node-id N --data DIR --peers ID@HOST:PORT,... [--name "
          "value]...\n"
          "       holdfastd --dev [--data DIR]\n"
          "       holdfastd --restore FILE --data DIR [--json]\n"
          "       holdfastd --check-backup FILE [--json]\n"
          "       holdfastd --rescue --data DIR [--confirm] [--without-log] [--json]\n"
          "\n"
          "A node of the Holdfast message broker. SIGTERM ends it in order, SIGHUP "
          "reads the\n"
          "configuration file again.\n"
          "\n"
          "  --config FILE       read `name = value` lines; flags win over them\n"
          "  --dev               one node and a gateway, ready at once; without --data its "
          "data is\n"
          "                      temporary\n"
          "  --check-config      check file and flags, and end\n"
          "  --restore FILE      make the data directory from a backup, and end\n"
          "  --check-backup FILE read a backup to its end, say whether it can be restored, "
          "and end\n"
          "  --rescue            a majority is gone for good: make the data directory of "
          "the last\n"
          "                      survivor that of a new cluster, and end; shows first "
          "what may be lost\n"
          "  --confirm           with --rescue: do it\n"
          "  --without-log       with --rescue: of the state alone, because the log is "
          "damaged\n"
          "  --json              print what these three did as one JSON object\n"
          "  --help, --version\n"
          "\n"
          "Options, as flags or in the file (docs/options/NAME.md has a page for "
          "each):\n",
          out);
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        fprintf(out, "  --%s %s\n", options[i].name,
                options[i].kind == CONFIG_FLAG ? "[yes|no]" : "VALUE");
        fprintf(out, "        %s", options[i].help);
        if (options[i].initial[0] != '\0') {
            fprintf(out, " (default %s)", options[i].initial);
        }
        fputc('\n', out);
    }
    fputs("\nEach option is also a variable, as HOLDFASTD_NODE_ID: it wins over the file, "
          "a flag\nwins over it.\n",
          out);
    fputs("\nExit codes: 0 ended in order, 1 the node cannot go on, 2 wrong usage.\n",
          out);
}

void config_page(const struct config_option *o, char *page, size_t size)
{
    char bounds[128];

    format_bounds(o, bounds, sizeof bounds);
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
                                      .peer_ca = config->peer_tls_ca};
}
