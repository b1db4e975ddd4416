/* text_input.c: see text_input.h. */
#include "broker/base/text_input.h"
#include "broker/base/invisible.h"
#include "proto/byte_order_mark.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define MARK_MAX   4u    /* bytes that tell the encoding */
#define SECRET_MAX 1024u /* longer ones are not looked at */

static const struct mark {
    const char *bytes;
    size_t len;
    const char *why;
} marks[] = {
    {BYTE_ORDER_MARK_UTF32_LE, 4, "the text is UTF-32"},
    {BYTE_ORDER_MARK_UTF32_BE, 4, "the text is UTF-32"},
    {BYTE_ORDER_MARK_UTF16_LE, 2, "the text is UTF-16"},
    {BYTE_ORDER_MARK_UTF16_BE, 2, "the text is UTF-16"},
};

#define MARKS (sizeof marks / sizeof marks[0])

/* Could it become a mark, or the zero bytes between letters, with the bytes to come? */
static bool may_grow(const char *data, size_t len)
{
    if (len == 0 || data[0] == '\0' || (len > 1 && data[1] == '\0')) {
        return true;
    }
    for (size_t i = 0; i < MARKS; i++) {
        if (len < marks[i].len && memcmp(data, marks[i].bytes, len) == 0) {
            return true;
        }
    }
    return false;
}

/* Two letters of ASCII with a zero byte behind or before each. */
static bool is_unmarked_utf16(const char *data, size_t len)
{
    if (len < 4) {
        return false;
    }
    return (data[0] != '\0' && data[1] == '\0' && data[2] != '\0' && data[3] == '\0') ||
           (data[0] == '\0' && data[1] != '\0' && data[2] == '\0' && data[3] != '\0');
}

static const char *other_encoding(const char *data, size_t len)
{
    for (size_t i = 0; i < MARKS; i++) {
        if (len >= marks[i].len && memcmp(data, marks[i].bytes, marks[i].len) == 0) {
            return marks[i].why;
        }
    }
    return is_unmarked_utf16(data, len) ? "the text is UTF-16" : NULL;
}

/* Does the text, which has no LF, use CR instead? One at its very end may be half of a
 * CR LF that was cut. */
static bool has_old_ends(const char *data, size_t len)
{
    return len > 1 && memchr(data, '\n', len) == NULL &&
           memchr(data, '\r', len - 1) != NULL;
}

static enum text_next cut(struct text_input *t, const char *data, size_t len,
                          bool at_end, struct text_line *line)
{
    const char *end = memchr(data, t->cr_ends ? '\r' : '\n', len);

    if (end == NULL && !at_end) {
        return TEXT_MORE;
    }
    line->at = data;
    line->len = end != NULL ? (size_t)(end - data) : len;
    line->taken = line->len + (end != NULL);
    while (!t->exact && line->len > 0 && data[line->len - 1] == '\r') {
        line->len--; /* some are converted twice, and end with CR CR LF */
    }
    while (!t->exact && !t->mark_is_text &&
           byte_order_mark_utf8_len(line->at, line->len) > 0) {
        line->at += 3;
        line->len -= 3;
    }
    if (end == NULL && line->at + line->len == data + len && line->len == 0) {
        return TEXT_END; /* also of a text that has only a mark */
    }
    t->number++;
    return TEXT_LINE;
}

/* Is it text at all, and how do its lines end? */
static bool look_at_beginning(struct text_input *t, const char *data, size_t len,
                              bool at_end)
{
    t->why = other_encoding(data, len);
    t->remedy = "save it as UTF-8";
    if (t->why == NULL && at_end && has_old_ends(data, len)) {
        t->cr_ends = !t->cr_is_text;
        t->why =
            t->cr_is_text ? "its lines end with CR only (classic Mac OS format)" : NULL;
        t->remedy = "save it with Unix or Windows line endings";
    }
    return t->why == NULL;
}

enum text_next text_input_next(struct text_input *t, const char *data, size_t len,
                               bool at_end, struct text_line *line)
{
    if (t->number == 0 && !t->exact) {
        if (!at_end && len < MARK_MAX && may_grow(data, len)) {
            return TEXT_MORE;
        }
        if (!look_at_beginning(t, data, len, at_end)) {
            return TEXT_REFUSED;
        }
    }
    return cut(t, data, len, at_end, line);
}

bool text_secret_read(FILE *in, char *secret, size_t size, struct text_input *t)
{
    struct text_line line = {.len = 0};
    enum text_next next;
    char *bytes = NULL;
    size_t capacity = 0;
    ssize_t len = getline(&bytes, &capacity, in);

    *t = (struct text_input){.cr_is_text = true, .mark_is_text = true};
    next = text_input_next(t, bytes, len > 0 ? (size_t)len : 0, true, &line);
    if (next != TEXT_REFUSED && (next != TEXT_LINE || line.len == 0)) {
        t->why = "its first line is empty, or it cannot be read";
    } else if (next != TEXT_REFUSED && memchr(line.at, '\0', line.len) != NULL) {
        t->why = "it contains a NUL byte, so it is not a text file";
    } else if (next != TEXT_REFUSED && line.len >= size) {
        t->why = "its first line is too long";
    }
    if (t->why == NULL) {
        memcpy(secret, line.at, line.len);
        secret[line.len] = '\0';
    } else if (next != TEXT_REFUSED) {
        t->remedy = "the file must contain one line of text";
    }
    free(bytes);
    return t->why == NULL;
}

const char *text_secret_doubt(const char *secret)
{
    size_t len = strlen(secret);
    char copy[SECRET_MAX];

    if (byte_order_mark_utf8_len(secret, len) > 0) {
        return "it begins with a byte order mark";
    }
    if (len >= 2 && (secret[0] == '"' || secret[0] == '\'') &&
        secret[len - 1] == secret[0]) {
        return "it is in quotes";
    }
    if (strstr(secret, " # ") != NULL || strstr(secret, "\n#") != NULL) {
        return "it has a comment";
    }
    (void)snprintf(copy, sizeof copy, "%s", secret);
    return len < sizeof copy && strlen(invisible_trim(copy)) != len
               ? "it has a space or an invisible character at its beginning or end"
               : NULL;
}

/* ---- a whole file ---- */

bool text_file_read(struct text_file *f, FILE *in, size_t limit)
{
    size_t capacity = 4096;

    memset(f, 0, sizeof *f);
    errno = 0;
    for (;;) {
        char *data =
            realloc(f->data, capacity + 1); /* and a zero behind the last line */

        if (data == NULL) {
            f->input.why = "out of memory";
            f->input.remedy = "free some memory and try again";
            return false;
        }
        f->data = data;
        f->len += fread(f->data + f->len, 1, capacity - f->len, in);
        if (ferror(in)) {
            f->input.why = strerror(errno);
            f->input.remedy = "check the path and its permissions";
            return false;
        }
        if (f->len > limit) {
            f->input.why = "it is too long";
            f->input.remedy = "use a smaller file";
            return false;
        }
        if (f->len < capacity) {
            return true;
        }
        capacity *= 2;
    }
}

char *text_file_line(struct text_file *f, size_t *len)
{
    struct text_line line;
    char *at;

    if (text_input_next(&f->input, f->data + f->taken, f->len - f->taken, true,
                        &line) != TEXT_LINE) {
        return NULL;
    }
    at = f->data + (line.at - f->data);
    at[line.len] = '\0';
    f->taken += line.taken;
    *len = line.len;
    return at;
}

void text_file_done(struct text_file *f)
{
    free(f->data);
    f->data = NULL;
}
