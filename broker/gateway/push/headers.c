/* headers.c: see headers.h. */
#include "broker/gateway/push/headers.h"

#include "proto/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

static void begin(struct op_buffer *list, const char *name, struct slice value)
{
    op_buffer_append(list, name, strlen(name));
    /* libcurl leaves out "Name:", and sends "Name;" as an empty header. */
    op_buffer_append(list, value.len > 0 ? ": " : ";", value.len > 0 ? 2 : 1);
}

void push_header_add(struct op_buffer *list, const char *name, struct slice value)
{
    static const char digits[] = "0123456789ABCDEF";

    begin(list, name, value);
    for (uint32_t i = 0; i < value.len; i++) {
        const uint8_t c = value.data[i];
        const char escape[] = {'%', digits[c >> 4], digits[c & 15]};

        if (c > ' ' && c < 0x7f && c != '"' && c != '%') {
            op_buffer_append(list, &c, 1);
        } else {
            op_buffer_append(list, escape, sizeof escape);
        }
    }
    op_buffer_append(list, "", 1);
}

void push_header_add_number(struct op_buffer *list, const char *name, int64_t value)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRId64, value);
    push_header_add_plain(list, name, slice_text(text));
}

void push_header_add_plain(struct op_buffer *list, const char *name, struct slice value)
{
    CHECK(push_header_is_printable(value));
    begin(list, name, value);
    op_buffer_append(list, value.data, value.len);
    op_buffer_append(list, "", 1);
}

bool push_headers_have(struct slice list, const char *start)
{
    for (size_t at = 0; at < list.len;) {
        const char *line = (const char *)list.data + at;

        if (strncasecmp(line, start, strlen(start)) == 0) {
            return true;
        }
        at += strlen(line) + 1;
    }
    return false;
}

bool push_header_is_printable(struct slice value)
{
    for (uint32_t i = 0; i < value.len; i++) {
        if ((value.data[i] < ' ' && value.data[i] != '\t') || value.data[i] > '~') {
            return false;
        }
    }
    return true;
}

size_t push_header_token_len(const char *text)
{
    return strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                        "!#$%&'*+-.^_`|~");
}

bool push_header_is_reserved(struct slice name)
{
    /* One that ends with a hyphen is a prefix. */
    static const char *const names[] = {
        "Holdfast-",         "webhook-",   "Content-Type", "Content-Length",
        "Transfer-Encoding", "Connection", "Expect",       "Upgrade"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        size_t len = strlen(names[i]);

        if ((names[i][len - 1] == '-' ? name.len >= len : name.len == len) &&
            strncasecmp((const char *)name.data, names[i], len) == 0) {
            return true;
        }
    }
    return false;
}
