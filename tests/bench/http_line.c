/* http_line.c: see http_line.h. Some servers answer in chunks, and some close the connection
 * after each answer. */
#include "tests/bench/http_line.h"

#include "proto/check.h"
#include "proto/host_port.h"
#include "tests/bench/lives.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define HEAD_BYTES 1024

static void dial(struct http_line *l)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    char host[256], service[8];
    uint16_t port;
    int one = 1;
    int fd;

    if (!host_port_split(l->address, 80, host, sizeof host, &port)) {
        lives_fail("this is not HOST:PORT", l->address);
    }
    (void)snprintf(service, sizeof service, "%u", port);
    if (getaddrinfo(host, service, &hints, &found) != 0) {
        lives_fail("no such host", host);
    }
    fd = socket(found->ai_family, SOCK_STREAM, 0);
    if (fd < 0 || connect(fd, found->ai_addr, found->ai_addrlen) != 0) {
        lives_fail("nobody listens", l->address);
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    freeaddrinfo(found);
    l->in = fdopen(fd, "r");
    CHECK(l->in != NULL);
}

void http_line_add(struct http_line *l, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    l->body_len += (size_t)vsnprintf(l->body + l->body_len,
                                     sizeof l->body - l->body_len, format, args);
    va_end(args);
    CHECK(l->body_len < sizeof l->body);
}

static const char *read_line(struct http_line *l, char line[HEAD_BYTES])
{
    if (fgets(line, HEAD_BYTES, l->in) == NULL) {
        lives_fail("no answer", l->address);
    }
    return line;
}

static void read_body(struct http_line *l, size_t at, size_t len)
{
    if (len >= sizeof l->answer - at || fread(l->answer + at, 1, len, l->in) != len) {
        lives_fail("an answer is cut or too long", l->address);
    }
    l->answer[at + len] = '\0';
}

static int read_answer(struct http_line *l)
{
    char line[HEAD_BYTES] = "";
    int status = atoi(read_line(l, line) + strlen("HTTP/1.1"));
    bool chunked = false, closes = false;
    size_t len = 0;

    while (read_line(l, line)[0] != '\r') {
        chunked = chunked || strcasecmp(line, "transfer-encoding: chunked\r\n") == 0;
        closes = closes || strcasecmp(line, "connection: close\r\n") == 0;
        if (strncasecmp(line, "content-length:", 15) == 0) {
            len = strtoul(line + 15, NULL, 10);
        }
    }
    read_body(l, 0, len);
    for (size_t at = 0; chunked; at += len) {
        len = strtoul(read_line(l, line), NULL, 16);
        read_body(l, at, len);
        (void)read_line(l, line); /* the end of the chunk */
        chunked = len > 0;
    }
    if (closes) {
        (void)fclose(l->in); /* it was only read */
        l->in = NULL;
    }
    return status;
}

int http_line_call(struct http_line *l, const char *what, const char *headers)
{
    char head[HEAD_BYTES];
    size_t len = (size_t)snprintf(
        head, sizeof head, "%s HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %zu\r\n\r\n",
        what, l->address, headers, l->body_len);
    struct iovec parts[] = {{head, len}, {l->body, l->body_len}};
    struct msghdr whole = {.msg_iov = parts, .msg_iovlen = 2};

    CHECK(len < sizeof head);
    if (l->in == NULL) {
        dial(l);
    }
    if (sendmsg(fileno(l->in), &whole, MSG_NOSIGNAL) != (ssize_t)(len + l->body_len)) {
        lives_fail("the connection ended", l->address);
    }
    l->body_len = 0;
    return read_answer(l);
}
