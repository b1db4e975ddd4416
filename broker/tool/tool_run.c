/* tool_run.c: one run of the tool: parsing, and how refusals are told. */
#include "proto/client/embed.h" /* It must precede holdfast.h. */

#include "broker/tool/tool_command.h"
#include "broker/base/invisible.h"
#include "broker/base/text_input.h"
#include "broker/tool/tool_login.h"
#include "broker/tool/tool_near.h"
#include "broker/tool/tool_spawn.h"
#include "broker/base/units.h"
#include "broker/tool/tool_json.h"
#include "proto/fnv.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define DEFAULT_TIMEOUT_MS 10000
#define TIMEOUT_MAX_MS     3600000
#define SESSIONS_SHARED    1000u
#define HOST_BYTES         40u /* of the name that this tool goes by */

/* ---- complaints ---- */

/* One line on stderr. What came from files, the command line or a node may hold
 * characters that nobody sees, and then the wrong text would look right. */
static void tell(const char *format, ...) __attribute__((format(printf, 1, 2)));

static void tell(const char *format, ...)
{
    char *text = NULL;
    va_list args;

    va_start(args, format);
    if (vasprintf(&text, format, args) >= 0) {
        invisible_print(stderr, text);
        free(text);
    }
    va_end(args);
}

int tool_usage(const struct tool *t, const char *format, ...)
{
    const char *name = t->command != NULL ? t->command->name : "";
    char *text = NULL;
    va_list args;

    va_start(args, format);
    if (vasprintf(&text, format, args) < 0) {
        text = NULL;
    }
    va_end(args);
    progress_clear(t->progress);
    tell("holdfast: %s%s%s: see 'holdfast%s%s --help'", name,
         name[0] != '\0' ? ": " : "", text != NULL ? text : "out of memory",
         name[0] != '\0' ? " " : "", name);
    fputc('\n', stderr);
    free(text);
    return TOOL_USAGE;
}

/* What a person can do about a status. */
static const char *remedy(int status)
{
    switch (status) {
    case HF_E_QUEUE_NOT_FOUND:
        return "create it with 'holdfast queue create'";
    case HF_E_QUEUE_EXISTS:
        return "inspect it with 'holdfast queue show', or change it with 'holdfast "
               "queue set'";
    case HF_E_MESSAGE_NOT_FOUND:
        return "check the queue name and the message ID or key";
    case HF_E_STALE_RECEIPT:
        return "receive the message again and use the new receipt";
    case HF_E_RECEIPT_MALFORMED:
        return "use the receipt exactly as 'holdfast receive' printed it, and with "
               "the same queue";

    case HF_E_TOO_LARGE:
        return "send a smaller message, or raise the queue's max_message_bytes (up "
               "to 4 MiB)";
    case HF_E_QUEUE_FULL:
        return "wait until messages are acked, or raise the queue's limit";
    case HF_E_DISK_LOW:
        return "drain or purge queues, or give the nodes more disk space";
    case HF_E_PAUSED:
        return "resume the queue, or wait";
    case HF_E_NO_LEADER:
    case HF_E_NOT_LEADER:
    case HF_E_UNAVAILABLE:
        return "check --cluster, and that a majority of the nodes is running";
    case HF_E_AUTH_FAILED:
        return "check --user and --password-file, or --token-file";
    case HF_E_ACCESS_DENIED:
        return "ask a user with the cluster permission to grant access";
    case HF_E_UNKNOWN_OUTCOME:
        return "check whether it took effect before you retry";
    case HF_E_QUEUE_NOT_EMPTY:
        return "purge it, or delete it with --force";
    case HF_E_NOT_FOUND:
        return "check the name with the corresponding list command";
    case HF_E_IN_USE:
        return "remove whatever depends on it first, or use --force";
    case HF_E_IN_FLIGHT:
        return "wait until its consumer has finished";
    case HF_E_VERSION_MISMATCH:
        return "read the current version and try again";
    case HF_E_LEASE_CAP_REACHED:
        return "ack or release the message";
    case HF_E_UNSUPPORTED:
    case HF_E_VERSION_UNSUPPORTED:
    case HF_E_PROTOCOL:
        return "use the same version of the CLI and the nodes";
    case HF_E_INTERNAL:
        return "check the node's log";
    default:
        return "try again later";
    }
}

/* Secrets are sent as they stand. When one is refused, what an editor or a shell may have
 * left at its edges is the likely cause. */
static const char *login_remedy(const struct tool *t)
{
    const char *secret = t->token[0] != '\0' ? t->token : t->password;
    const char *doubt = text_secret_doubt(secret);
    static char text[200];

    if (doubt == NULL) {
        return remedy(HF_E_AUTH_FAILED);
    }
    (void)snprintf(text, sizeof text, "check the %s: %s, which counts as part of it",
                   secret == t->token ? "token" : "password", doubt);
    return text;
}

/* The bounds, unless the sentence has them; for a moment, the latest as a date. */
static void tell_bounds(const struct hf_error *e)
{
    char bounds[64];
    char latest[FORMAT_TIME];

    if (!e->has_bounds || e->element[0] == '\0') {
        return;
    }
    snprintf(bounds, sizeof bounds, "%lld to %lld", (long long)e->low,
             (long long)e->high);
    if (strcmp(e->element, "deliver_at") == 0) {
        format_time(e->high, latest);
        tell(" (the queue's max_delay allows no later than %s)", latest);
    } else if (strstr(e->sentence, bounds) == NULL) {
        tell(" (%s: %s)", e->element, bounds);
    }
}

/* A node speaks of the fields of a request; here "with force" is a flag. */
static void tell_sentence(const char *sentence)
{
    static const char field[] = " with force";
    const char *at = strstr(sentence, field);

    if (at == NULL) {
        tell("%s", sentence);
    } else {
        tell("%.*s with --force%s", (int)(at - sentence), sentence, at + strlen(field));
    }
}

int tool_refused(const struct tool *t, const char *subject, const struct hf_error *e)
{
    char near[NEAR_NAME];

    progress_clear(t->progress);
    tell("holdfast: %s%s%s: %s, ", t->command->name, subject != NULL ? " " : "",
         subject != NULL ? subject : "", hf_status_name(e->status));
    if (e->status == HF_E_QUEUE_NOT_FOUND && tool_near_queue(t, e->sentence, near)) {
        tell("%.*s: did you mean %s?", (int)strcspn(e->sentence, ":"), e->sentence, near);
        fputc('\n', stderr);
        return TOOL_REFUSED;
    }
    tell_sentence(e->sentence);
    tell_bounds(e);
    if (e->status == HF_E_MESSAGE_NOT_FOUND && e->gone != HF_GONE_UNKNOWN &&
        strstr(e->sentence, format_gone(e->gone)) == NULL) {
        tell(" (%s)", format_gone(e->gone));
    }
    if (e->unreachable || strstr(e->sentence, ": ") == NULL) {
        if (e->status == HF_E_INVALID_ARGUMENT) {
            tell(": see 'holdfast %s --help'", t->command->name);
        } else {
            tell(": %s", e->status == HF_E_AUTH_FAILED ? login_remedy(t) : remedy(e->status));
        }
    } /* else the node has said what to do */
    fputc('\n', stderr);
    if (client_status_excuses_job(e->status) && spawn_job_queue() != NULL) {
        fputs(SPAWN_EXCUSE_LINE "\n", stderr);
    }
    return e->unreachable || e->status == HF_E_UNKNOWN_OUTCOME ? TOOL_UNREACHABLE
                                                               : TOOL_REFUSED;
}

int tool_failed(const struct tool *t, const char *why, const char *what_to_do)
{
    progress_clear(t->progress);
    tell("holdfast: %s: %s: %s", t->command->name, why, what_to_do);
    fputc('\n', stderr);
    return TOOL_REFUSED;
}

/* ---- flags ---- */

unsigned tool_change_flags(const struct tool *t)
{
    return (tool_flag(t, "force") != NULL ? HF_FORCE : 0U) |
           (tool_flag(t, "dry-run") != NULL ? HF_DRY_RUN : 0U);
}

const char *tool_flag_at(const struct tool *t, const char *name, unsigned n)
{
    for (unsigned i = 0; i < t->given_count; i++) {
        if (strcmp(t->given[i].flag->name, name) == 0 && n-- == 0) {
            return t->given[i].value;
        }
    }
    return NULL;
}

const char *tool_flag(const struct tool *t, const char *name)
{
    return tool_flag_at(t, name, 0);
}

bool tool_flag_number(struct tool *t, const char *name, int64_t low, int64_t high,
                      bool *has, int64_t *value)
{
    const char *text = tool_flag(t, name);
    char room[FORMAT_PASTED];

    *has = text != NULL;
    if (text == NULL || unit_read_number(format_pasted(text, room), low, high, value)) {
        return true;
    }
    (void)tool_usage(t, "--%s %s is not a number from %lld to %lld", name, text,
                     (long long)low, (long long)high);
    return false;
}

bool tool_flag_bytes(struct tool *t, const char *name, int64_t high, int64_t *bytes)
{
    const char *text = tool_flag(t, name);
    char room[FORMAT_PASTED];
    const char *clean = text != NULL ? format_pasted(text, room) : NULL;

    if (text == NULL || unit_read_number(clean, 0, high, bytes) ||
        unit_read(clean, unit_sizes, high, bytes)) {
        return true;
    }
    (void)tool_usage(t, "--%s %s is not a size from 0 to %lld bytes, such as 100 or 64KiB",
                     name, text, (long long)high);
    return false;
}

bool tool_flag_duration(struct tool *t, const char *name, bool *has, int64_t *ms)
{
    const char *text = tool_flag(t, name);
    char room[FORMAT_PASTED];
    const char *clean;

    *has = text != NULL;
    if (text == NULL) {
        return true;
    }
    clean = format_pasted(text, room);
    if (!unit_read_duration(clean, ms)) {
        (void)tool_usage(t, "--%s %s %s", name, text, unit_duration_problem(clean));
        return false;
    }
    return true;
}

bool tool_flag_time(struct tool *t, const char *name, bool *has, int64_t *ms)
{
    const char *given = tool_flag(t, name);
    char room[FORMAT_PASTED];
    const char *text;
    const char *doubt;
    int64_t number;

    *has = given != NULL;
    if (given == NULL) {
        return true;
    }
    text = format_pasted(given, room);
    if (unit_read_time(text, ms)) {
        return true;
    }
    if (unit_read_number(text, 1, INT64_MAX, &number) && unit_is_seconds(number)) {
        (void)tool_usage(t, "--%s " UNIT_SECONDS_FORMAT, name, number, number);
        return false;
    }
    doubt = unit_time_doubt(text);
    if (doubt != NULL) {
        (void)tool_usage(t, "--%s %s: %s", name, text, doubt);
        return false;
    }
    (void)tool_usage(t, "--%s %s is not a time like 2031-01-01T00:00:00Z or a number "
                        "of Unix milliseconds",
                     name, text);
    return false;
}

bool tool_flag_filter(struct tool *t, const char *name, const char **filter)
{
    const char *warning;

    *filter = tool_flag(t, name);
    warning = *filter != NULL ? filter_doubt(*filter) : NULL;
    if (warning == NULL) {
        return true;
    }
    if (!filter_has_wrong_operator(*filter)) {
        format_print(stderr, "warning: --%s '%s': %s\n", name, *filter, warning);
        return true;
    }
    (void)tool_usage(t, "--%s '%s' would match no message: to match any of several "
                        "tags, write 'a || b'", name, *filter);
    return false;
}

/* ---- parsing ---- */

static const struct tool_flag *find_flag(const struct tool_flag *flags,
                                         const char *name, size_t len)
{
    for (; flags != NULL && flags->name != NULL; flags++) {
        if (strlen(flags->name) == len && memcmp(flags->name, name, len) == 0) {
            return flags;
        }
    }
    return NULL;
}

/* "send" is one word, "queue create" two: take them off the words. */
static bool find_command(struct tool *t)
{
    const struct tool_command *c;

    for (c = tool_commands; c->name != NULL; c++) {
        size_t first = strcspn(c->name, " ");
        const char *second = c->name[first] != '\0' ? c->name + first + 1 : NULL;
        unsigned takes = second != NULL ? 2 : 1;

        if (t->word_count < takes || strlen(t->words[0]) != first ||
            memcmp(t->words[0], c->name, first) != 0 ||
            (second != NULL && strcmp(t->words[1], second) != 0)) {
            continue;
        }
        t->command = c;
        t->words += takes;
        t->word_count -= takes;
        return true;
    }
    return false;
}

/* A name can be a switch of one command and take a value in another. The command decides
 * if it is known by now, and otherwise the first in the table that has the flag. */
static bool any_with_flag(const struct tool *t, const char *name, size_t len,
                          const struct tool_flag **out)
{
    struct tool so_far = {.words = t->words, .word_count = t->word_count};
    const struct tool_command *c;

    *out = find_flag(tool_global_flags, name, len);
    if (*out == NULL && find_command(&so_far)) {
        *out = find_flag(so_far.command->flags, name, len);
    }
    for (c = tool_commands; c->name != NULL && *out == NULL; c++) {
        *out = find_flag(c->flags, name, len);
    }
    return *out != NULL;
}

/* Sort the arguments into words and flags. Which flags the command has is checked when
 * the command is known. */
static int split_arguments(struct tool *t, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        const char *arg = argv[i];
        const char *name = arg + 2;
        size_t len = strcspn(name, "=");
        const struct tool_flag *flag;
        const char *value = "";

        if (strcmp(arg, "--") == 0) {
            while (++i < argc) {
                t->words[t->word_count++] = argv[i];
            }
            break;
        }
        if (strcmp(arg, "-h") == 0) {
            arg = "--help";
            name = arg + 2;
            len = 4;
        }
        if (strncmp(arg, "--", 2) != 0) {
            if (arg[0] == '-' && arg[1] != '\0') {
                return tool_usage(t,
                                  "unknown flag %s (put -- before arguments that "
                                  "start with -)",
                                  arg);
            }
            t->words[t->word_count++] = argv[i];
            continue;
        }
        if (!any_with_flag(t, name, len, &flag)) {
            char hint[NEAR_HINT];

            (void)find_command(t); /* whose help is of use */
            tool_near_flag(t->command, name, hint);
            return tool_usage(t, "unknown flag %s%s", arg, hint);
        }
        if (flag->value == NULL && name[len] == '=') {
            return tool_usage(t, "--%s does not take a value", flag->name);
        }
        if (flag->value != NULL && name[len] == '=') {
            value = name + len + 1;
        } else if (flag->value != NULL) {
            if (++i >= argc) {
                return tool_usage(t, "--%s requires a value (%s)", flag->name, flag->value);
            }
            value = argv[i];
        }
        t->given[t->given_count++] = (struct tool_given){flag, value};
    }
    return TOOL_DONE;
}

/* The flags that were given belong to the command, and stand at most as often as they
 * may. */
static int check_flags(struct tool *t)
{
    for (unsigned i = 0; i < t->given_count; i++) {
        const char *name = t->given[i].flag->name;
        const struct tool_flag *flag = find_flag(tool_global_flags, name, strlen(name));

        if (flag == NULL) {
            flag = find_flag(t->command->flags, name, strlen(name));
        }
        if (flag == NULL) {
            char hint[NEAR_HINT];

            tool_near_flag(t->command, name, hint);
            return tool_usage(t, "this command has no flag --%s%s", name, hint);
        }
        if ((flag->value == NULL) != (t->given[i].flag->value == NULL)) {
            return tool_usage(t, "put --%s after the command's name", name);
        }
        t->given[i].flag = flag;
        if (!flag->many && tool_flag_at(t, name, 1) != NULL) {
            return tool_usage(t, "--%s is given more than once", name);
        }
    }
    return TOOL_DONE;
}

static int read_globals(struct tool *t)
{
    const char *cluster = tool_flag(t, "cluster");
    bool has;

    t->cluster = cluster != NULL ? cluster : getenv("HOLDFAST_CLUSTER");
    if (t->cluster == NULL || t->cluster[0] == '\0') {
        t->cluster = TOOL_DEFAULT_CLUSTER;
    }
    t->json = tool_flag(t, "json") != NULL;
    t->timeout_ms = DEFAULT_TIMEOUT_MS;
    if (!tool_flag_duration(t, "timeout", &has, &t->timeout_ms)) {
        return TOOL_USAGE;
    }
    if (t->timeout_ms < 1 || t->timeout_ms > TIMEOUT_MAX_MS) {
        return tool_usage(t, "--timeout must be from 1ms to 1h");
    }
    return tool_read_login(t);
}

/* What was printed is true as of this place in the log; there may be later ones. */
static void tell_stale(const struct tool *t)
{
    struct hf_stamp stamp;

    if (t->client == NULL || tool_flag(t, "stale") == NULL) {
        return;
    }
    hf_last_stamp(t->client, &stamp);
    fprintf(stderr, "holdfast: %s: as of log index %llu\n", t->command->name,
            (unsigned long long)stamp.index);
}

static int run_command(struct tool *t)
{
    int rc = check_flags(t);

    if (rc == TOOL_DONE) {
        rc = read_globals(t);
    }
    if (rc != TOOL_DONE) {
        return rc;
    }
    if (t->word_count < t->command->words_min ||
        t->word_count > t->command->words_max) {
        return tool_usage(t, "expected %s",
                          t->command->words[0] != '\0' ? t->command->words
                                                       : "no arguments");
    }
    rc = t->command->run(t);
    if (rc == TOOL_DONE) {
        tell_stale(t);
    }
    hf_client_close(t->client);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        return tool_failed(t, "cannot write to stdout", "check the file or pipe that it is "
                                                        "redirected to");
    }
    return rc;
}

static bool is_group(const char *word)
{
    const struct tool_command *c;
    size_t len = strlen(word);

    for (c = tool_commands; c->name != NULL; c++) {
        if (strncmp(c->name, word, len) == 0 && c->name[len] == ' ') {
            return true;
        }
    }
    return false;
}

static int no_command(struct tool *t, bool help)
{
    const struct tool_command *c;
    char hint[NEAR_HINT];

    if (t->word_count == 0) {
        tool_help_short(help ? stdout : stderr);
        return help ? TOOL_DONE : TOOL_USAGE;
    }
    if (help && is_group(t->words[0])) {
        for (c = tool_commands; c->name != NULL; c++) {
            if (strncmp(c->name, t->words[0], strlen(t->words[0])) == 0) {
                printf("  holdfast %s %s\n      %s\n", c->name, c->words, c->summary);
            }
        }
        return TOOL_DONE;
    }
    if (t->word_count == 1 && is_group(t->words[0])) {
        fprintf(stderr,
                "holdfast: %s: a subcommand is required: see 'holdfast %s --help'\n",
                t->words[0], t->words[0]);
        return TOOL_USAGE;
    }
    tool_near_command(t->words[0], t->word_count > 1 ? t->words[1] : NULL, hint);
    return tool_usage(t, "%s%s%s: unknown command%s", t->words[0],
                      t->word_count > 1 && is_group(t->words[0]) ? " " : "",
                      t->word_count > 1 && is_group(t->words[0]) ? t->words[1] : "", hint);
}

/* help, help COMMAND, help all, help man, help markdown. */
static int help_command(struct tool *t)
{
    t->words++;
    t->word_count--;
    if (t->word_count == 1 && strcmp(t->words[0], "markdown") == 0) {
        tool_write_markdown(stdout);
    } else if (t->word_count == 1 && strcmp(t->words[0], "all") == 0) {
        tool_help_all(stdout);
    } else if (t->word_count == 1 && strcmp(t->words[0], "man") == 0) {
        tool_write_man(stdout);
    } else if (!find_command(t)) {
        return no_command(t, true);
    } else {
        tool_help_command(stdout, t->command);
    }
    return TOOL_DONE;
}

int tool_main(int argc, char **argv)
{
    struct progress progress = {.out = NULL};
    struct tool t = {.progress = &progress};
    char **words = calloc((size_t)argc + 1, sizeof *words);
    struct tool_given *given = calloc((size_t)argc + 1, sizeof *given);
    bool help;
    int rc;

    t.words = words;
    t.given = given;
    if (words == NULL || given == NULL) {
        fputs("holdfast: out of memory\n", stderr);
        rc = TOOL_REFUSED;
        goto done;
    }
    rc = split_arguments(&t, argc, argv);
    if (rc != TOOL_DONE) {
        goto done;
    }
    help = tool_flag(&t, "help") != NULL;
    if (tool_flag(&t, "version") != NULL) {
        printf("holdfast %s\n", HOLDFAST_VERSION);
    } else if (t.word_count > 0 && strcmp(t.words[0], "help") == 0) {
        rc = help_command(&t);
    } else if (!find_command(&t)) {
        rc = no_command(&t, help);
    } else if (help) {
        tool_help_command(stdout, t.command);
    } else {
        rc = run_command(&t);
    }
done:
    free(words);
    free(given);
    return rc;
}

/* ---- for commands ---- */

/* An empty variable is none. */
static const char *flag_or_variable(const struct tool *t, const char *flag,
                                    const char *variable)
{
    const char *value = tool_flag(t, flag);

    value = value != NULL ? value : getenv(variable);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static bool is_switched_on(const char *value)
{
    static const char *const off[] = {"", "0", "no", "false", "off"};
    size_t len;

    while (isspace((unsigned char)*value)) {
        value++;
    }
    len = strlen(value);
    while (len > 0 && isspace((unsigned char)value[len - 1])) {
        len--;
    }
    for (size_t i = 0; i < sizeof off / sizeof *off; i++) {
        if (len == strlen(off[i]) && strncasecmp(value, off[i], len) == 0) {
            return false;
        }
    }
    return true;
}

static void fill_tls(const struct tool *t, struct hf_options *o)
{
    const char *wanted = flag_or_variable(t, "tls", "HOLDFAST_TLS");

    o->tls = tool_flag(t, "tls") != NULL || (wanted != NULL && is_switched_on(wanted));
    o->tls_ca = flag_or_variable(t, "tls-ca", "HOLDFAST_TLS_CA");
    o->tls_cert = flag_or_variable(t, "tls-cert", "HOLDFAST_TLS_CERT");
    o->tls_key = flag_or_variable(t, "tls-key", "HOLDFAST_TLS_KEY");
    o->tls_server_name =
        flag_or_variable(t, "tls-server-name", "HOLDFAST_TLS_SERVER_NAME");
    o->tls_insecure = tool_flag(t, "tls-insecure") != NULL;
}

int tool_open_client(const struct tool *t, const struct hf_options *options,
                     struct hf_client **out, struct hf_error *error)
{
    const char *token_file = t->token[0] != '\0' ? tool_flag(t, "token-file") : NULL;
    struct hf_options own = *options;
    int rc;

    own.timeout_ms = t->timeout_ms;
    if (t->token[0] != '\0') {
        own.token = t->token;
    } else if (t->user != NULL) {
        own.user = t->user;
        own.password = t->password;
    }
    fill_tls(t, &own);
    rc = hf_client_open(t->cluster, &own, out, error);
    if (rc == HF_OK && token_file != NULL && strcmp(token_file, "-") != 0) {
        /* This fails for a pipe, whose token has been read and stays. */
        (void)hf_client_set_token_file(*out, token_file, NULL);
    }
    return rc;
}

/* A shell loop runs `send` thousands of times; were each a session of its own, the
 * cluster would have to remember them all for an hour. So the runs of one user on one
 * machine share a thousand sessions, by process id: two that run at the same time never
 * have the same one. (FNV-1a; any spread will do.) */
void tool_name_session(struct tool *t)
{
    char who[320] = "";
    size_t len;
    uint64_t hash = FNV_START;

    (void)gethostname(who,
                      256); /* without a name: shared with other nameless machines */
    who[256] = '\0';
    len = strlen(who);
    snprintf(who + len, sizeof who - len, " %lu %lu", (unsigned long)getuid(),
             (unsigned long)getpid() % SESSIONS_SHARED);
    for (unsigned i = 0; i < HF_SESSION_BYTES; i++) {
        hash = fnv_add(hash, who, strlen(who));
        t->session[i] = (unsigned char)(hash >> 32);
    }
    t->session[0] |= 1; /* all zero is no session */
    t->session_named = true;
}

struct hf_client *tool_client(struct tool *t)
{
    char host[HOST_BYTES + 1] = "";
    char name[HOST_BYTES + 16];
    struct hf_options options;
    struct hf_error error;

    if (t->client != NULL) {
        return t->client;
    }
    hf_options_init(&options);
    (void)gethostname(host, HOST_BYTES); /* cut when it is longer */
    snprintf(name, sizeof name, "%s:%lu", host, (unsigned long)getpid());
    options.name = name; /* copied; who holds a message is shown to whoever looks */
    options.stale_reads = tool_flag(t, "stale") != NULL;
    options.session = t->session_named ? t->session : NULL;
    if (tool_open_client(t, &options, &t->client, &error) != HF_OK) {
        (void)tool_usage(t, "cluster %s: %s", t->cluster, error.sentence);
        return NULL;
    }
    if (spawn_job_queue() != NULL) {
        client_work_for(t->client, spawn_job_queue(), spawn_report_pause);
    }
    return t->client;
}

void tool_print(json_t *object)
{
    char *text =
        json_dumps(object, JSON_COMPACT | JSON_PRESERVE_ORDER | tool_json_precision(object));

    if (text == NULL) { /* a script must not take a missing line for "nothing" */
        fputs("holdfast: the result cannot be written as JSON\n", stderr);
        exit(TOOL_REFUSED);
    }
    format_json_text(stdout, text);
    free(text);
    fputc('\n', stdout); /* a failed write shows in ferror at the end */
    json_decref(object);
}
