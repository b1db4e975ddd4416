/* tool_scrape.c: see tool_scrape.h. */
#include "broker/tool/bench/tool_scrape.h"
#include "broker/base/address.h"
#include "proto/host_port.h"
#include "proto/limits.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define PAGE_BYTES    (4u << 20)
#define PATIENCE_S    5
#define ADDRESS_BYTES 256u

static int connect_to(const char *address)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct timeval patience = {.tv_sec = PATIENCE_S};
    struct addrinfo *found = NULL;
    char host[ADDRESS_BYTES];
    char service[8];
    uint16_t port;
    int fd = -1;

    if (!host_port_split(address, 0, host, sizeof host, &port)) {
        return -1;
    }
    snprintf(service, sizeof service, "%u", port);
    if (getaddrinfo(host, service, &hints, &found) != 0) {
        return -1;
    }
    for (struct addrinfo *a = found; a != NULL && fd < 0; a = a->ai_next) {
        fd = socket(a->ai_family, a->ai_socktype | SOCK_CLOEXEC, a->ai_protocol);
        if (fd < 0) {
            continue;
        }
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
        if (connect(fd, a->ai_addr, a->ai_addrlen) != 0) {
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(found);
    return fd;
}

/* The answer with its head, zero-terminated; NULL: there was none. */
static char *get(const char *address, const char *token)
{
    char request[LIMIT_TOKEN + 128];
    /* The port has no TLS, and the benchmark's token can do more than read metrics. */
    const int request_len = snprintf(request, sizeof request,
                                     "GET /metrics HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n"
                                     "Authorization: Bearer %.*s\r\n\r\n",
                                     address_is_loopback(address) ? (int)LIMIT_TOKEN : 0, token);
    int fd = connect_to(address);
    char *page = malloc(PAGE_BYTES);
    size_t len = 0;
    ssize_t got = -1;

    if (page != NULL && fd >= 0 &&
        send(fd, request, (size_t)request_len, MSG_NOSIGNAL) == request_len) {
        while (len < PAGE_BYTES - 1 &&
               (got = recv(fd, page + len, PAGE_BYTES - 1 - len, 0)) > 0) {
            len += (size_t)got;
        }
    }
    if (fd >= 0) {
        close(fd);
    }
    if (page == NULL || got != 0 || len == 0) {
        free(page);
        return NULL;
    }
    page[len] = '\0';
    return page;
}

static bool read_histogram(const char *page, const char *name,
                           struct scrape_histogram *h)
{
    char begin[80];
    const char *at = page;
    int len = snprintf(begin, sizeof begin, "\nholdfast_%s_bucket{le=\"", name);

    h->count = 0;
    while ((at = strstr(at, begin)) != NULL && h->count < SCRAPE_BOUNDS) {
        char *end;

        at += len;
        h->bounds_seconds[h->count] = strtod(at, &end); /* +Inf too */
        if (strncmp(end, "\"} ", 3) != 0) {
            return false;
        }
        h->at_most[h->count++] = strtoull(end + 3, NULL, 10);
    }
    return h->count > 0;
}

static bool read_counter(const char *page, const char *name, uint64_t *out)
{
    char begin[80];
    int len = snprintf(begin, sizeof begin, "\nholdfast_%s_total ", name);
    const char *at = strstr(page, begin);

    if (at != NULL) {
        *out = strtoull(at + len, NULL, 10);
    }
    return at != NULL;
}

bool scrape_read(const char *address, const char *token, struct scrape *out, char *why,
                 size_t size)
{
    char *page = get(address, token);
    bool fine;

    if (page == NULL) {
        snprintf(why, size, "%s does not respond to GET /metrics", address);
        return false;
    }
    fine = read_counter(page, "cpu_microseconds", &out->cpu_us) &&
           read_counter(page, "disk_written_bytes", &out->written_bytes) &&
           read_counter(page, "log_writes", &out->log_writes) &&
           read_counter(page, "terms_served", &out->terms_served) &&
           read_histogram(page, "loop_turn_seconds", &out->turn) &&
           read_histogram(page, "loop_turn_cpu_seconds", &out->turn_cpu);
    if (!fine) {
        snprintf(why, size,
                 strncmp(page, "HTTP/1.1 40", 11) == 0
                     ? "%s rejects GET /metrics; with logins, that needs a token and a loopback address"
                     : "the response from %s does not contain a node's metrics",
                 address);
    }
    free(page);
    return fine;
}

/* The first bound that `wanted` of the values in between are not above. */
static double bound_at(const struct scrape_histogram *before,
                       const struct scrape_histogram *after, uint64_t wanted)
{
    for (unsigned i = 0; i + 1 < after->count; i++) {
        if (after->at_most[i] - before->at_most[i] >= wanted) {
            return after->bounds_seconds[i];
        }
    }
    return -1;
}

static uint64_t count_between(const struct scrape_histogram *before,
                              const struct scrape_histogram *after)
{
    return after->at_most[after->count - 1] - before->at_most[before->count - 1];
}

static json_t *bound_json(double seconds)
{
    return seconds < 0 ? json_null() : json_real(seconds * 1000);
}

json_t *scrape_between(const struct scrape_histogram *before,
                       const struct scrape_histogram *after)
{
    uint64_t count = count_between(before, after);

    return json_pack("{s:I, s:o, s:o}", "count", (json_int_t)count, "p99_below_ms",
                     bound_json(bound_at(before, after, count - count / 100)),
                     "max_below_ms", bound_json(bound_at(before, after, count)));
}
