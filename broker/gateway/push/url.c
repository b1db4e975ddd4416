/* url.c: see url.h. */
#include "broker/gateway/push/url.h"

#include "proto/encoding.h"

#include <ctype.h>
#include <curl/urlapi.h>
#include <stdlib.h>
#include <string.h>

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-._"

static bool has_part(CURLU *handle, CURLUPart part)
{
    char *text = NULL;
    bool has = curl_url_get(handle, part, &text, 0) == CURLUE_OK;

    curl_free(text);
    return has;
}

/* Undo percent-encoding in place, also where it was applied several times. Returns the length. */
static size_t decode_fully(uint8_t *text)
{
    size_t len = 0;
    uint8_t byte;

    for (const uint8_t *at = text; *at != '\0'; at++) {
        text[len++] = *at;
        while (len >= 3 && text[len - 3] == '%' &&
               encoding_from_hex(slice_of(text + len - 2, 2), &byte)) {
            len -= 2;
            text[len - 1] = byte;
        }
    }
    return len;
}

/* Servers differ in what ends a segment: some also take a backslash, a semicolon or a zero. */
static const char *check_segments(const char *path)
{
    char *text = strdup(path);
    size_t len;
    bool dots = false;

    if (text == NULL) {
        return "out of memory";
    }
    len = decode_fully((uint8_t *)text);
    text[len] = '\0';
    for (size_t at = 0; at < len && !dots;) {
        size_t segment = strcspn(text + at, "/\\;");

        dots = (segment == 1 || segment == 2) && strspn(text + at, ".") == segment;
        at += segment + 1;
    }
    free(text);
    return dots ? "its path has a . or .. segment" : NULL;
}

static const char *copy_host(struct parsed_url *u, const char *host)
{
    bool bracketed = host[0] == '[';
    size_t len = strlen(host) - (bracketed ? 2 : 0);

    if (len == 0 || len >= sizeof u->host) {
        return "its host is empty or too long";
    }
    for (size_t i = 0; i < len; i++) {
        u->host[i] = (char)tolower((unsigned char)host[i + bracketed]);
    }
    if (!bracketed && strspn(u->host, HOST_CHARACTERS) != len) {
        return "its host may have only letters, digits, dots, - and _";
    }
    return NULL;
}

static const char *read_parts(struct parsed_url *u)
{
    char *scheme = NULL;
    char *host = NULL;
    char *port = NULL;
    const char *why;

    if (curl_url_get(u->handle, CURLUPART_SCHEME, &scheme, 0) != CURLUE_OK ||
        (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0)) {
        why = "it must begin with http:// or https://";
    } else if (curl_url_get(u->handle, CURLUPART_HOST, &host, 0) != CURLUE_OK ||
               curl_url_get(u->handle, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) !=
                   CURLUE_OK ||
               curl_url_get(u->handle, CURLUPART_PATH, &u->path, 0) != CURLUE_OK) {
        why = "out of memory";
    } else {
        u->secure = strcmp(scheme, "https") == 0;
        u->port = (uint16_t)strtoul(port, NULL, 10);
        u->has_query =
            curl_url_get(u->handle, CURLUPART_QUERY, &u->query, 0) == CURLUE_OK;
        why = u->port == 0 ? "its port is 0" : copy_host(u, host);
    }
    curl_free(scheme);
    curl_free(host);
    curl_free(port);
    return why;
}

const char *parsed_url_init(struct parsed_url *u, const char *text, bool with_user)
{
    CURLUcode code;
    const char *why;

    *u = (struct parsed_url){.handle = curl_url()};
    if (u->handle == NULL) {
        return "out of memory";
    }
    if (strchr(text, '#') != NULL) { /* libcurl does not report an empty one */
        return "it has a fragment";
    }
    if (strstr(text, "://") == NULL) {
        return "it must begin with http:// or https://";
    }
    code = curl_url_set(u->handle, CURLUPART_URL, text,
                        CURLU_PATH_AS_IS | (with_user ? 0 : CURLU_DISALLOW_USER));
    if (code != CURLUE_OK) {
        return code == CURLUE_USER_NOT_ALLOWED ? "it has a user name or password"
                                               : curl_url_strerror(code);
    }
    if (has_part(u->handle, CURLUPART_ZONEID)) {
        return "its address has a zone";
    }
    why = read_parts(u);
    return why != NULL ? why : check_segments(u->path);
}

void parsed_url_done(struct parsed_url *u)
{
    curl_free(u->path);
    curl_free(u->query);
    curl_url_cleanup(u->handle);
    *u = (struct parsed_url){0};
}
