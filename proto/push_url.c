/* push_url.c: see push_url.h. */
#include "proto/push_url.h"

#include "proto/encoding.h"
#include "proto/limits.h"

#include <arpa/inet.h>
#include <string.h>

static bool is_one_of(uint8_t c, const char *set)
{
    return c != 0 && strchr(set, c) != NULL;
}

static uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c - 'A' + 'a') : c;
}

/* Remove and return the start of `rest`, up to the first byte of `ends`. */
static struct slice take_until(struct slice *rest, const char *ends)
{
    struct slice part = slice_of(rest->data, 0);

    while (part.len < rest->len && !is_one_of(rest->data[part.len], ends)) {
        part.len++;
    }
    *rest = slice_of(rest->data + part.len, rest->len - part.len);
    return part;
}

/* Remove `prefix`, which is lower case, if `rest` starts with it in either case. */
static bool skip(struct slice *rest, const char *prefix)
{
    uint32_t len = 0;

    while (prefix[len] != '\0' && len < rest->len &&
           lower(rest->data[len]) == (uint8_t)prefix[len]) {
        len++;
    }
    if (prefix[len] != '\0') {
        return false;
    }
    *rest = slice_of(rest->data + len, rest->len - len);
    return true;
}

static const char *characters_problem(struct slice url)
{
    for (uint32_t i = 0; i < url.len; i++) {
        uint8_t c = url.data[i];
        uint8_t decoded;

        if (c <= ' ' || c == 0x7f) {
            return "the URL has a space or a control character: remove it, or "
                   "percent-encode it (a space is %20)";
        }
        if (c > 0x7f) {
            return "the URL has a character outside ASCII: percent-encode it, or use "
                   "the "
                   "xn-- form of the host name";
        }
        if (c == '#') {
            return "the URL has a fragment (#), which is never sent: remove it, or "
                   "write %23";
        }
        if (c == '\\') {
            return "the URL has a backslash: write / or %5C";
        }
        if (c == '%' && (url.len - i < 3 ||
                         !encoding_from_hex(slice_of(url.data + i + 1, 2), &decoded))) {
            return "the URL has a % without two hexadecimal digits: write %25";
        }
    }
    return NULL;
}

static bool is_ipv6(struct slice host)
{
    char text[INET6_ADDRSTRLEN] = "";
    struct in6_addr address;

    if (host.len >= sizeof text) {
        return false;
    }
    memcpy(text, host.data, host.len);
    return inet_pton(AF_INET6, text, &address) == 1;
}

static bool is_host_name(struct slice host)
{
    for (uint32_t i = 0; i < host.len; i++) {
        uint8_t c = lower(host.data[i]);

        if (c == '.' ? i == 0 || host.data[i - 1] == '.'
                     : !is_one_of(c, "abcdefghijklmnopqrstuvwxyz0123456789-_")) {
            return false;
        }
    }
    return host.len <= 254;
}

static bool is_port(struct slice digits)
{
    uint32_t port = 0;

    for (uint32_t i = 0; i < digits.len && port <= UINT16_MAX; i++) {
        if (!is_one_of(digits.data[i], "0123456789")) {
            return false;
        }
        port = port * 10 + (uint32_t)(digits.data[i] - '0');
    }
    return port >= 1 && port <= UINT16_MAX;
}

static const char *authority_problem(struct slice rest)
{
    if (rest.len == 0 || rest.data[0] == ':') {
        return "the URL has no host";
    }
    if (memchr(rest.data, '@', rest.len) != NULL) {
        return "the URL has a user name or password: put credentials into a headers= "
               "file in the gateway's allow-list";
    }
    if (skip(&rest, "[")) {
        if (!is_ipv6(take_until(&rest, "]")) || !skip(&rest, "]")) {
            return "the URL's host is in brackets, but is not an IPv6 address";
        }
    } else if (!is_host_name(take_until(&rest, ":"))) {
        return "the URL's host is not a host name or an IP address";
    }
    if (rest.len > 0 && !(skip(&rest, ":") && is_port(rest))) {
        return "the URL's port must be a number from 1 to 65535";
    }
    return NULL;
}

/* Some servers decode a slash or backslash before they resolve dot segments. */
static bool skip_separator(struct slice *rest)
{
    return skip(rest, "/") || skip(rest, "%2f") || skip(rest, "%5c");
}

static bool has_dot_segment(struct slice path)
{
    while (path.len > 0) {
        unsigned dots = 0;
        struct slice after;

        if (!skip_separator(&path)) {
            path = slice_of(path.data + 1, path.len - 1);
            continue;
        }
        while (skip(&path, ".") || skip(&path, "%2e")) {
            dots++;
        }
        after = path;
        if ((dots == 1 || dots == 2) &&
            (path.len == 0 || skip_separator(&after) || skip(&after, ";"))) {
            return true;
        }
    }
    return false;
}

const char *push_url_problem(struct slice url)
{
    struct slice rest = url;
    const char *problem = characters_problem(url);

    _Static_assert(LIMIT_PUSH_URL == 2048, "the text below names the limit");
    if (url.len > LIMIT_PUSH_URL) {
        return "the URL is longer than 2048 bytes";
    }
    if (problem != NULL) {
        return problem;
    }
    if (!skip(&rest, "http://") && !skip(&rest, "https://")) {
        return "the URL must start with http:// or https://";
    }
    problem = authority_problem(take_until(&rest, "/?"));
    if (problem == NULL && has_dot_segment(take_until(&rest, "?"))) {
        return "the URL's path has a . or .. segment: write the path without it";
    }
    return problem;
}

size_t push_url_public_len(struct slice url)
{
    return url.len > 0 ? take_until(&url, "?").len : 0;
}

size_t push_url_origin_len(struct slice text)
{
    struct slice rest = text;

    while (rest.len > 0 && !skip(&rest, "://")) {
        rest = slice_of(rest.data + 1, rest.len - 1);
    }
    if (rest.len > 0) {
        (void)take_until(&rest, "/? ");
    }
    return text.len - rest.len;
}
