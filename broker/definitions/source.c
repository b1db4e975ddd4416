/* source.c: see source.h.
 *
 * The file is strict JSON, so that jq reads it too. jansson parses it but
 * keeps no positions, and its messages do not name the usual slips. Both come from a scan
 * of the text here. */
#include "broker/definitions/source.h"

#include "broker/base/invisible.h"
#include "broker/base/text_input.h"
#include "broker/message/json_count.h"
#include "broker/message/json_memory.h"
#include "proto/encoding.h"

#include <string.h>

#define FILE_BYTES_MAX (256u << 20)
#define DEPTH_MAX      8u /* of containers whose line can be asked for */
#define SPACE          " \t\r\n"

static const char *text_of(const struct source *s)
{
    return (const char *)s->text.data;
}

static unsigned line_at(const struct source *s, const char *at)
{
    unsigned line = 1;

    for (const char *c = text_of(s); c < at; c++) {
        line += *c == '\n';
    }
    return line;
}

/* `at` is on an opening quote. Returns the position after the closing one. */
static const char *skip_string(const char *at)
{
    for (at++; *at != '\0' && *at != '"'; at++) {
        at += at[0] == '\\' && at[1] != '\0';
    }
    return at + (*at == '"');
}

/* ---- syntax errors ---- */

/* The slip that begins at this position outside a string, or NULL. */
static const char *slip_at(const char *at)
{
    uint32_t c = 0;

    if (*at == ',') {
        char next = at[1 + strspn(at + 1, SPACE)];

        return next == ']' || next == '}' ? "trailing comma: remove it" : NULL;
    }
    if (*at == '#' || (at[0] == '/' && (at[1] == '/' || at[1] == '*'))) {
        return "JSON has no comments: remove it, or keep the note in a label";
    }
    if (strncmp(at, "```", 3) == 0) {
        return "a Markdown code fence: remove this line";
    }
    (void)encoding_utf8_next(slice_of(at, strnlen(at, 4)), &c); /* c stays 0 */
    if (c == '\'') {
        return "single quotes: use double quotes (\")";
    }
    if ((c >= 0x2018 && c <= 0x201f) || c == 0xab || c == 0xbb) {
        return "curly quotes: use straight double quotes (\")";
    }
    if (c > 0x7f && invisible_includes(c)) {
        return "a no-break space or an invisible character: use a plain space";
    }
    return NULL;
}

static const char *advice(const json_error_t *error)
{
    switch (json_error_code(error)) {
    case json_error_invalid_utf8:
        return "save the file as UTF-8";
    case json_error_duplicate_key:
        return "give each field once";
    case json_error_premature_end_of_input:
        return "the file is cut short, or a closing bracket or quote is missing";
    case json_error_end_of_input_expected:
        return "the file must hold one JSON object";
    default:
        return "the file must be JSON; check the commas, quotes and brackets here";
    }
}

static void explain(struct source *s, const json_error_t *error)
{
    const char *text = text_of(s);

    /* The parser stops after the token that it cannot use. */
    for (const char *at = text; *at != '\0' && at < text + error->position;
         at = *at == '"' ? skip_string(at) : at + 1) {
        const char *slip = slip_at(at);

        if (slip != NULL) {
            s->error_line = line_at(s, at);
            (void)snprintf(s->error, sizeof s->error, "%s", slip);
            return;
        }
    }
    s->error_line = error->line > 0 ? (unsigned)error->line : 0;
    (void)snprintf(s->error, sizeof s->error, "%s: %s", error->text, advice(error));
}

/* ---- reading ---- */

static bool read_lines(struct source *s, FILE *in)
{
    struct text_file file;
    const char *line;
    size_t len;
    bool ok = text_file_read(&file, in, FILE_BYTES_MAX);

    while (ok && (line = text_file_line(&file, &len)) != NULL) {
        op_buffer_append(&s->text, "\n", file.input.number > 1);
        op_buffer_append(&s->text, line, len);
    }
    op_buffer_append(&s->text, "", 1);
    ok = file.input.why == NULL && !s->text.failed;
    if (ok) {
        s->text.len--;
    } else if (s->text.failed || strcmp(file.input.why, "out of memory") == 0) {
        json_memory_count_failure();
        (void)snprintf(s->error, sizeof s->error, "out of memory");
    } else {
        (void)snprintf(s->error, sizeof s->error, "%s: %s", file.input.why,
                       file.input.remedy);
    }
    text_file_done(&file);
    return ok;
}

bool source_read(struct source *s, FILE *in, size_t values_max)
{
    json_error_t error;

    *s = (struct source){0};
    if (!read_lines(s, in)) {
        return false;
    }
    if (strspn(text_of(s), SPACE) == s->text.len) {
        (void)snprintf(s->error, sizeof s->error, "the file is empty");
        return false;
    }
    if (values_max != 0 &&
        json_count_exceeds(slice_of(s->text.data, s->text.len), values_max)) {
        (void)snprintf(
            s->error, sizeof s->error,
            "the file has more than %zu values: split it, or use 'holdfast apply'",
            values_max);
        return false;
    }
    s->root = json_memory_load(text_of(s), s->text.len,
                               JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (s->root == NULL) {
        explain(s, &error);
    }
    return s->root != NULL;
}

void source_done(struct source *s)
{
    json_decref(s->root);
    op_buffer_done(&s->text);
}

/* ---- positions ---- */

/* The tree keeps the order of the text, so one walk can follow both. */
struct walk {
    const char *at;
    const json_t *container;
    const char *key;
    const char *found;
};

static void skip_value(struct walk *w)
{
    unsigned open = 0;

    do {
        open += (unsigned)(*w->at == '{' || *w->at == '[');
        open -= (unsigned)(*w->at == '}' || *w->at == ']');
        w->at = *w->at == '"' ? skip_string(w->at) : w->at + 1;
    } while (open > 0);
    w->at += strcspn(w->at, ",]}");
}

static void walk_value(struct walk *w, json_t *value, unsigned depth)
{
    const char *key;
    json_t *child;
    size_t i;

    w->at += strspn(w->at, SPACE ",:");
    if (value == w->container) {
        w->found = w->at;
    }
    if (depth == DEPTH_MAX || !(json_is_object(value) || json_is_array(value))) {
        skip_value(w);
        return;
    }
    w->at++;
    json_array_foreach(value, i, child)
    {
        walk_value(w, child, depth + 1);
    }
    json_object_foreach(value, key, child)
    {
        w->at += strspn(w->at, SPACE ",");
        if (value == w->container && w->key != NULL && strcmp(key, w->key) == 0) {
            w->found = w->at;
        }
        w->at = skip_string(w->at);
        walk_value(w, child, depth + 1);
    }
    w->at += strspn(w->at, SPACE) + 1;
}

unsigned source_line(const struct source *s, const json_t *container, const char *key)
{
    struct walk w = {.at = text_of(s), .container = container, .key = key};

    walk_value(&w, s->root, 0);
    return w.found != NULL ? line_at(s, w.found) : 0;
}
