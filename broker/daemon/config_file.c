/* config_file.c: the lines of a configuration file, as people write them.
 *
 * A value may stand in quotes, and a comment behind it begins with #, ; or // after a
 * space. Release 0.1.0 knew only #, and took the rest for a part of the value. Mostly that
 * was refused; three options take any text, so there a node may have lived with it:
 *
 *   data             the directory with the odd name is used as long as it is there
 *   cluster          the odd name is used if the data directory has it (raftlog_config)
 *   secret           a node that has data keeps the text as it was, because the others have
 *                    it too; a new one is refused (config_finish) */
#include "broker/daemon/config_inside.h"
#include "broker/base/invisible.h"
#include "broker/base/text_input.h"
#include "proto/status.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define FILE_MAX (1u << 20)

struct line {
    struct config *config;
    const char *origin; /* FILE:LINE */
    const char *name;
    char *value;  /* The value without quotes and comment. */
    char *before; /* the value as release 0.1.0 read it */
};

/* ---- release 0.1.0 ---- */

static void cut_comment_before(char *line)
{
    for (char *p = line; *p != '\0'; p++) {
        if (*p == '#' && (p == line || isspace((unsigned char)p[-1]))) {
            *p = '\0';
            return;
        }
    }
}

static char *trim_before(char *text)
{
    char *end;

    while (isspace((unsigned char)*text)) {
        text++;
    }
    end = text + strlen(text);
    while (end > text && isspace((unsigned char)end[-1])) {
        end--;
    }
    *end = '\0';
    return text;
}

/* ---- values ---- */

static bool begins_comment(const char *at)
{
    return *at == '#' || *at == ';' || strncmp(at, "//", 2) == 0;
}

/* Whether the text begins with a typographic quote, as web pages and word processors produce. */
static bool begins_foreign_quote(const char *text)
{
    return strncmp(text, "\u2018", 3) == 0 || strncmp(text, "\u201c", 3) == 0 ||
           strncmp(text, "\u201e", 3) == 0;
}

static bool begins_quote(const char *text)
{
    return *text == '"' || *text == '\'' || begins_foreign_quote(text);
}

/* Whether the rest of a line is empty or a comment. */
static bool is_rest(char *text)
{
    text = invisible_trim(text);
    return *text == '\0' || begins_comment(text);
}

/* Returns the text between quotes if the whole value is quoted. Otherwise it returns the text up
 * to a comment that follows a space. */
static char *read_value(char *text)
{
    char *value = invisible_trim(text);
    char *end = *value == '"' || *value == '\'' ? strchr(value + 1, *value) : NULL;
    char *rest = end != NULL ? strdup(end + 1) : NULL;
    bool quoted = rest != NULL && is_rest(rest);

    free(rest);
    if (quoted) {
        *end = '\0';
        return invisible_trim(value + 1);
    }
    for (char *at = value; *at != '\0'; at++) {
        bool begins = at == value ? *at != '/' : isspace((unsigned char)at[-1]);

        /* At the start of the value, two slashes begin a path and not a comment. */
        if (begins && begins_comment(at)) {
            *at = '\0';
            break;
        }
    }
    return invisible_trim(value);
}

static int refuse_line(const struct line *l, const char *text, const char *why,
                       const char *remedy, struct config_error *error)
{
    (void)snprintf(error->what, sizeof error->what, "%.300s: '%.100s'", l->origin,
                   text);
    (void)snprintf(error->why, sizeof error->why, "%s", why);
    (void)snprintf(error->remedy, sizeof error->remedy, "%s", remedy);
    return HF_E_INVALID_ARGUMENT;
}

/* ---- data, cluster and secret, which accept any text ---- */

/* Keep using the directory that release 0.1.0 derived from this line, if it exists. Otherwise,
 * reject a name with quotes or invisible characters. */
static int choose_data(struct line *l, struct config_error *error)
{
    bool odd = invisible_inside(l->value) || begins_quote(l->value);
    struct stat st;

    if (!odd && strcmp(l->value, l->before) == 0) {
        return HF_OK;
    }
    if (stat(l->before, &st) == 0 && S_ISDIR(st.st_mode)) {
        config_note(l->config,
                    "%s: data: using the existing directory '%s': rename it while "
                    "the node is stopped, and set data to its new name",
                    l->origin, l->before);
        l->value = l->before;
        return HF_OK;
    }
    return odd ? refuse_line(l, l->value,
                             "the directory name contains a quote, an invisible "
                             "character or invalid UTF-8",
                             "type the line again, and save the file as UTF-8", error)
               : HF_OK;
}

static void doubt(struct line *l)
{
    struct config_error *d = config_doubt(l->config, l->name);

    (void)snprintf(d->what, sizeof d->what, "%.300s: option %s", l->origin, l->name);
    (void)snprintf(d->why, sizeof d->why,
                   "the value is taken literally, so quotes, a comment or an "
                   "invisible character would become part of it");
    (void)snprintf(
        d->remedy, sizeof d->remedy,
        "remove them; if the other nodes have them too, pass the same text with the "
        "flag --%s",
        l->name);
}

static size_t count_nodes(const char *peers)
{
    size_t count = 0;

    for (; *peers != '\0'; peers++) {
        count += *peers == '@';
    }
    return count;
}

static bool is_plain_name(const char *value)
{
    return value[0] != '\0' && !invisible_inside(value) && !begins_quote(value) &&
           text_secret_doubt(value) == NULL;
}

static int set_line(struct line *l, struct config_error *error)
{
    bool other = strcmp(l->value, l->before) != 0;
    bool cluster = strcmp(l->name, "cluster") == 0;
    bool kept = cluster ? !is_plain_name(l->value) : strcmp(l->name, "secret") == 0;
    int rc = strcmp(l->name, "data") == 0 ? choose_data(l, error) : HF_OK;

    if (strcmp(l->name, "peers") == 0 &&
        count_nodes(l->value) < count_nodes(l->before)) {
        return refuse_line(l, l->before,
                           "the text after the ; would be treated as a "
                           "comment",
                           "separate the nodes with commas, or begin the comment "
                           "with #",
                           error);
    }

    if (rc != HF_OK) {
        return rc;
    }
    if (!kept && l->value != l->before && begins_foreign_quote(l->value)) {
        return refuse_line(l, l->value, "the value has typographic quotes",
                           "use \" or no quotes", error);
    }
    rc = config_set(l->config, l->name, kept ? l->before : l->value, l->origin, error);
    if (rc == HF_OK && cluster && !kept && other) {
        (void)snprintf(l->config->cluster_literal, sizeof l->config->cluster_literal,
                       "%s", l->before);
    }
    if (rc == HF_OK && kept &&
        (other || invisible_inside(l->before) || begins_foreign_quote(l->before) ||
         text_secret_doubt(l->before) != NULL)) {
        doubt(l);
    }
    return rc;
}

/* ---- lines ---- */

/* `before` is a copy of `text`, from which the value is read a second time by the rules of
 * release 0.1.0. */
static int read_line(struct line *l, char *text, char *before,
                     struct config_error *error)
{
    char *equals = strchr(text, '=');
    char *name;

    cut_comment_before(before);
    name = invisible_trim(text);
    if (*name == '\0' || *name == '#') {
        return HF_OK;
    }
    if (equals == NULL || strchr(before, '=') == NULL) {
        return refuse_line(l, name, "the line is not of the form name = value",
                           "write `name = value`, or begin a comment with #", error);
    }
    *equals = '\0';
    l->name = invisible_trim(name);
    l->value = read_value(equals + 1);
    l->before = trim_before(strchr(before, '=') + 1);
    return set_line(l, error);
}

/* Warn if an option is set twice. The last line wins, which helps scripts that append to the
 * file, but is confusing when it happens by mistake. */
static void note_again(const struct line *l, unsigned number, unsigned *lines)
{
    size_t count;
    const struct option_row *options = config_options(&count);

    for (size_t i = 0; l->name != NULL && i < count; i++) {
        if (strcmp(options[i].name, l->name) == 0) {
            if (lines[i] != 0) {
                config_note(l->config, "%s: %s is set again, which overrides line %u",
                            l->origin, l->name, lines[i]);
            }
            lines[i] = number;
        }
    }
}

static int read_lines(struct config *c, const char *path, struct text_file *file,
                      struct config_error *error)
{
    unsigned lines[64] = {0}; /* The line on which each option was last set. */
    int rc = HF_OK;
    char *text;
    size_t len;

    while (rc == HF_OK && (text = text_file_line(file, &len)) != NULL) {
        unsigned number = (unsigned)file->input.number;
        char origin[CONFIG_PATH_BYTES + 16];
        struct line l = {.config = c, .origin = origin};
        char *before = strdup(text);

        (void)snprintf(origin, sizeof origin, "%s:%u", path, number);
        if (before == NULL) {
            return refuse_line(&l, "", "out of memory", "free some memory", error);
        }
        rc = strlen(text) == len
                 ? read_line(&l, text, before, error)
                 : refuse_line(&l, text, "not a text file (it contains a zero byte)",
                               "save the file as UTF-8", error);
        note_again(&l, number, lines);
        free(before);
    }
    return rc;
}

int config_load(struct config *c, const char *path, struct config_error *error)
{
    FILE *in = fopen(path, "re");
    struct text_file file = {.data = NULL};
    int rc = HF_OK;

    if (in == NULL) {
        file.input.why = strerror(errno);
        file.input.remedy = "specify a file that this user can read";
        rc = HF_E_IO;
    } else if (!text_file_read(&file, in, FILE_MAX)) {
        rc = HF_E_IO;
    } else {
        rc = read_lines(c, path, &file, error);
    }
    if (file.input.why != NULL) {
        (void)snprintf(error->what, sizeof error->what, "configuration file %.400s",
                       path);
        (void)snprintf(error->why, sizeof error->why, "%s", file.input.why);
        (void)snprintf(error->remedy, sizeof error->remedy, "%s", file.input.remedy);
        rc = rc == HF_OK ? HF_E_INVALID_ARGUMENT : rc;
    }
    text_file_done(&file);
    if (in != NULL) {
        fclose(in);
    }
    return rc;
}
