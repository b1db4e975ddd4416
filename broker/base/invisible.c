/* invisible.c: see invisible.h. */
#include "broker/base/invisible.h"

#include "proto/encoding.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

struct range {
    uint32_t first, last;
};

/* Those that look like a space, or like nothing at the end of a text. */
static const struct range spaces[] = {
    {0x09, 0x0d},     {0x20, 0x20},     {0x85, 0x85},     {0xa0, 0xa0},
    {0x1680, 0x1680}, {0x180e, 0x180e}, {0x2000, 0x200f}, {0x2028, 0x202f},
    {0x205f, 0x2064}, {0x3000, 0x3000}, {0xfeff, 0xfeff}, {0, 0},
};

/* Further ones that cannot be seen. */
static const struct range hidden[] = {
    {0x01, 0x1f},     {0x7f, 0x9f},       {0xad, 0xad},
    {0x34f, 0x34f},   {0x61c, 0x61c},     {0x2065, 0x206f},
    {0xfff9, 0xfffb}, {0xe0000, 0xe007f}, {0, 0},
};

static bool is_in(const struct range *ranges, uint32_t c)
{
    for (; ranges->last != 0; ranges++) {
        if (c >= ranges->first && c <= ranges->last) {
            return true;
        }
    }
    return false;
}

/* Decode the character at `text` and return its length. An invalid byte has the length 1
 * and the code UINT32_MAX. */
static size_t character(const char *text, uint32_t *c)
{
    size_t len = encoding_utf8_next(slice_of(text, strnlen(text, 4)), c);

    if (len == 0) {
        *c = UINT32_MAX;
    }
    return len > 0 ? len : 1;
}

char *invisible_trim(char *text)
{
    char *end;
    uint32_t c;

    while (*text != '\0') {
        size_t len = character(text, &c);

        if (!is_in(spaces, c)) {
            break;
        }
        text += len;
    }
    end = text;
    for (char *at = text; *at != '\0';) {
        at += character(at, &c);
        end = is_in(spaces, c) ? end : at;
    }
    *end = '\0';
    return text;
}

char *invisible_to_spaces(char *text)
{
    char *to = text;
    uint32_t c;

    for (const char *at = text; *at != '\0';) {
        size_t len = character(at, &c);

        if (is_in(spaces, c)) {
            *to++ = ' ';
        } else {
            memmove(to, at, len);
            to += len;
        }
        at += len;
    }
    *to = '\0';
    return invisible_trim(text);
}

bool invisible_includes(uint32_t c)
{
    return c != ' ' && (is_in(spaces, c) || is_in(hidden, c));
}

bool invisible_is_control(uint32_t c)
{
    static const struct range controls[] = {
        {0x00, 0x1f}, {0x7f, 0x9f}, {0x2028, 0x202e}, {0x2066, 0x2069}, {0, 0}};

    return is_in(controls, c);
}

bool invisible_inside(const char *text)
{
    uint32_t c;

    while (*text != '\0') {
        text += character(text, &c);
        if (c == UINT32_MAX || invisible_includes(c)) {
            return true;
        }
    }
    return false;
}

static void print_escape(FILE *out, uint32_t c)
{
    static const char *const names[] = {['\t'] = "\\t", ['\n'] = "\\n", ['\r'] = "\\r"};

    if (c < sizeof names / sizeof names[0] && names[c] != NULL) {
        fputs(names[c], out);
    } else {
        fprintf(out, c < 0x80 ? "\\x%02x" : "\\u%04x", (unsigned)c);
    }
}

static void escape(FILE *out, const char *text)
{
    while (*text != '\0') {
        uint32_t c;
        size_t len = character(text, &c);

        if (c == UINT32_MAX) {
            fprintf(out, "\\x%02x", (unsigned char)*text);
        } else if (invisible_includes(c)) {
            print_escape(out, c);
        } else {
            fwrite(text, 1, len, out);
        }
        text += len;
    }
}

/* In one piece: stderr has no buffer, and others write to it too. */
void invisible_print(FILE *out, const char *text)
{
    char *shown = NULL;
    size_t len = 0;
    FILE *memory = open_memstream(&shown, &len);

    if (memory == NULL) {
        escape(out, text);
        return;
    }
    escape(memory, text);
    if (fclose(memory) == 0) {
        fputs(shown, out);
    }
    free(shown);
}
