/* config_file.c: the lines of a configuration file, as people write them.
 *
 * A value may stand in quotes, and a comment behind it begins with #, ; or // after a
 * space. Options that accept any text are checked for mistakes here, because a wrong `data`,
 * `cluster` or `secret` would silently give the node another directory or other peers. */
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
    char *value;   /* The value without quotes and comment. */
    char *literal; /* The text up to a # comment, with any quotes and other comments. */
};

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

/* Returns the text up to a # comment, without the spaces around it. */
static char *read_literal(char *text)
{
    char *end = text;

    for (char *at = text; *at != '\0'; at++) {
        if (*at == '#' && at > text && isspace((unsigned char)at[-1])) {
            break;
        }
        end = isspace((unsigned char)*at) ? end : at + 1;
    }
    *end = '\0';
    return text + strspn(text, " \t\v\f\r");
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

/* ---- mistakes ---- */

static int check_name(const struct line *l, const char *why, struct config_error *error)
{
    return invisible_inside(l->value) || begins_quote(l->value)
               ? refuse_line(l, l->value, why,
                             "type the line again, and save the file as UTF-8", error)
               : HF_OK;
}

/* Release 0.1.0 took quotes and most comments for a part of the name. A node whose data is in such
 * a directory must not begin anew in an empty one. For `cluster`, the directory's identity does
 * this check. */
static int check_data(const struct line *l, struct config_error *error)
{
    struct stat st;

    if (strcmp(l->value, l->literal) != 0 && stat(l->literal, &st) == 0 &&
        S_ISDIR(st.st_mode)) {
        return refuse_line(l, l->literal,
                           "a directory has this name including its quotes, comment or "
                           "invisible characters, and may hold the node's data",
                           "rename that directory, and set data to its new name",
                           error);
    }
    return check_name(l,
                      "the directory name contains a quote, an invisible character or "
                      "invalid UTF-8",
                      error);
}

/* The error must not show the secret. */
static int check_secret(const struct line *l, struct config_error *error)
{
    if (strcmp(l->value, l->literal) == 0 && !invisible_inside(l->value) &&
        !begins_foreign_quote(l->value)) {
        return HF_OK;
    }
    return refuse_line(
        l, "secret",
        "the value is taken literally, so quotes, a comment or an "
        "invisible character would become part of it",
        "remove them; if the other nodes have them too, put the same text "
        "into a secret-file",
        error);
}

static size_t count_nodes(const char *peers)
{
    size_t count = 0;

    for (; *peers != '\0'; peers++) {
        count += *peers == '@';
    }
    return count;
}

static int check_line(const struct line *l, struct config_error *error)
{
    if (strcmp(l->name, "data") == 0) {
        return check_data(l, error);
    }
    if (strcmp(l->name, "cluster") == 0) {
        return check_name(
            l,
            "the cluster name contains a quote, an invisible character or "
            "invalid UTF-8",
            error);
    }
    if (strcmp(l->name, "secret") == 0) {
        return check_secret(l, error);
    }
    if (strcmp(l->name, "peers") == 0 &&
        count_nodes(l->value) < count_nodes(l->literal)) {
        return refuse_line(l, l->literal,
                           "the text after the ; would be treated as a "
                           "comment",
                           "separate the nodes with commas, or begin the comment "
                           "with #",
                           error);
    }
    if (begins_foreign_quote(l->value)) {
        return refuse_line(l, l->value, "the value has typographic quotes",
                           "use \" or no quotes", error);
    }
    return HF_OK;
}

/* ---- lines ---- */

/* `copy` is a copy of `text`. Both are changed. */
static int read_line(struct line *l, char *text, char *copy, struct config_error *error)
{
    char *equals = strchr(text, '=');
    char *name = invisible_trim(text);
    int rc;

    if (*name == '\0' || *name == '#') {
        return HF_OK;
    }
    if (strchr(read_literal(copy), '=') == NULL) {
        return refuse_line(l, name, "the line is not of the form name = value",
                           "write `name = value`, or begin a comment with #", error);
    }
    *equals = '\0';
    l->name = invisible_trim(name);
    l->value = read_value(equals + 1);
    l->literal = read_literal(strchr(copy, '=') + 1);
    rc = check_line(l, error);
    return rc == HF_OK ? config_set(l->config, l->name, l->value, l->origin, error)
                       : rc;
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
        char *copy = strdup(text);

        (void)snprintf(origin, sizeof origin, "%s:%u", path, number);
        if (copy == NULL) {
            return refuse_line(&l, "", "out of memory", "free some memory", error);
        }
        rc = strlen(text) == len
                 ? read_line(&l, text, copy, error)
                 : refuse_line(&l, text, "not a text file (it contains a zero byte)",
                               "save the file as UTF-8", error);
        note_again(&l, number, lines);
        free(copy);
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
