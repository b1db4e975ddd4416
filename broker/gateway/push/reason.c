/* reason.c: see reason.h. Everything that the endpoint has sent is untrusted. */
#include "broker/gateway/push/reason.h"

#include "broker/base/invisible.h"
#include "proto/encoding.h"
#include "proto/push_url.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define SECRET_PATH_MIN 12U /* A shorter path, such as /hook, holds no secret. */
#define BLANKS          " \t\r\n\f"

struct line {
    char *text;
    size_t len;
    bool gap; /* white space precedes the next character */
    bool full;
};

static void add_text(struct line *l, struct slice rest)
{
    while (rest.len > 0 && !l->full) {
        uint32_t code;
        unsigned taken = encoding_utf8_next(rest, &code);
        const bool shown = taken > 0 && !invisible_is_control(code);
        const struct slice piece = shown ? slice_of(rest.data, taken) : slice_text("?");
        const size_t space = l->gap && l->len > 0;

        if (strchr(BLANKS, rest.data[0]) != NULL) {
            l->gap = true;
        } else if (l->len + space + piece.len >= PUSH_REASON_BYTES) {
            l->full = true;
        } else {
            memset(l->text + l->len, ' ', space);
            memcpy(l->text + l->len + space, piece.data, piece.len);
            l->len += space + piece.len;
            l->gap = false;
        }
        taken = taken > 0 ? taken : 1;
        rest = slice_of(rest.data + taken, rest.len - taken);
    }
}

static bool begins_with(const char *text, const char *start)
{
    return strncasecmp(text, start, strlen(start)) == 0;
}

static bool is_html(const char *text)
{
    return text[strspn(text, BLANKS)] == '<' &&
           (strcasestr(text, "<!doctype html") != NULL ||
            strcasestr(text, "<html") != NULL || strcasestr(text, "<title") != NULL);
}

/* What follows the tag, comment, style or script that begins here. */
static const char *skip_markup(const char *at)
{
    const char *end = begins_with(at, "<style")    ? "</style>"
                      : begins_with(at, "<script") ? "</script>"
                      : begins_with(at, "<!--")    ? "-->"
                                                   : ">";
    const char *found = strcasestr(at, end);

    return found != NULL ? found + strlen(end) : "";
}

static void add_html(struct line *l, const char *at)
{
    while (*at != '\0' && !l->full) {
        const size_t len = strcspn(at, "<");

        add_text(l, slice_of(at, len));
        l->gap = true;
        at = skip_markup(at + len);
    }
}

/* Replace each occurrence of the URL's path in the text by a shorter mark. */
static void hide_path(char *text, struct slice url)
{
    static const char mark[] = "/...";
    const size_t start = push_url_origin_len(url);
    const size_t end = push_url_public_len(url);
    char *found;

    while (end >= start + SECRET_PATH_MIN &&
           (found = memmem(text, strlen(text), url.data + start, end - start)) !=
               NULL) {
        const char *rest = found + (end - start);

        text = mempcpy(found, mark, strlen(mark));
        memmove(text, rest, strlen(rest) + 1);
    }
}

static void write_line(const struct push_answer *answer, char out[PUSH_REASON_BYTES])
{
    const struct slice location = slice_text(answer->location);
    struct line l = {.text = out, .gap = true};

    if (answer->status != 0) {
        l.len = (size_t)snprintf(out, PUSH_REASON_BYTES, "%u", answer->status);
    }
    if (answer->status / 100 == 3 && location.len > 0) {
        add_text(&l, slice_text("redirect to "));
        /* The query may repeat a secret of the target's URL. */
        add_text(&l, slice_of(location.data, push_url_public_len(location)));
    } else if (is_html(answer->text)) {
        add_html(&l, answer->text);
    } else {
        add_text(&l, slice_text(answer->text));
    }
    out[l.len] = '\0';
}

void push_reason_write(const struct push_answer *answer, const char *url,
                       char out[PUSH_REASON_BYTES])
{
    struct push_answer shown = *answer;

    hide_path(shown.location, slice_text(url));
    hide_path(shown.text, slice_text(url));
    write_line(&shown, out);
}
