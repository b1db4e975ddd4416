/* bench_push.c: push delivery to an endpoint inside this program. push.sh runs it.
 *
 * usage: bench_push CLUSTER MESSAGES TARGETS GATEWAY_PID
 *
 * A gateway of the cluster must allow loopback. It prints one line of JSON for each of:
 *
 *   backlog   MESSAGES of 100 bytes are drained, 64 at a time: by push, and by a native worker
 *   due       the time from a scheduled message's due time to its request
 *   crowd     MESSAGES / 2 are sent round-robin to nine tenths of TARGETS, 64 at a time: before and
 *             while each of the other targets has 16 requests that hang
 *
 * cpu_us is the gateway's processor time for one message. */
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/holdfast.h"

#include <arpa/inet.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define BODY_BYTES   100
#define AT_ONCE      64u
#define DUE_MESSAGES 200u
#define HANGING_EACH 16u
#define STALL_MS     60000
#define EVENTS       256

struct connection {
    int fd;
    bool listens;
    size_t len;
    char in[2048];
};

static struct hf_client *client;
static struct hf_error error;
static int events_fd;
static char body[BODY_BYTES + 1]; /* a due time in ms, or 0 */
static size_t arrived, hanging;
static int64_t first_us, last_us; /* of the arrivals */
static clockid_t gateway_clock;
static double first_cpu_us;
static int64_t late_us[DUE_MESSAGES];

static void must(int status)
{
    if (status != HF_OK) {
        (void)fprintf(stderr, "bench_push: %s\n", error.sentence);
        exit(1);
    }
}

static double gateway_cpu_us(void)
{
    struct timespec used;

    CHECK(clock_gettime(gateway_clock, &used) == 0);
    return (double)used.tv_sec * 1e6 + (double)used.tv_nsec / 1e3;
}

/* ---- the endpoint ---- */

static void watch(int fd, bool listens)
{
    struct connection *c = calloc(1, sizeof *c);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};

    CHECK(fd >= 0);
    CHECK(c != NULL);
    c->fd = fd;
    c->listens = listens;
    CHECK(epoll_ctl(events_fd, EPOLL_CTL_ADD, fd, &event) == 0);
}

static void open_endpoint(const char *path, char url[64])
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    watch(fd, true);
    CHECK(bind(fd, (struct sockaddr *)&at, len) == 0);
    CHECK(listen(fd, 4096) == 0);
    CHECK(getsockname(fd, (struct sockaddr *)&at, &len) == 0);
    (void)snprintf(url, 64, "http://127.0.0.1:%u%s", ntohs(at.sin_port), path);
}

static void note_arrival(int64_t due_ms)
{
    struct timespec now;

    last_us = clock_mono_us();
    if (arrived == 0) {
        first_us = last_us;
        first_cpu_us = gateway_cpu_us();
    }
    if (due_ms != 0 && arrived < DUE_MESSAGES) {
        CHECK(clock_gettime(CLOCK_REALTIME, &now) == 0);
        late_us[arrived] = now.tv_sec * 1000000 + now.tv_nsec / 1000 - due_ms * 1000;
    }
    arrived++;
}

static void serve(struct connection *c)
{
    static const char response[] = "HTTP/1.1 204 No Content\r\n\r\n";
    ssize_t got = read(c->fd, c->in + c->len, sizeof c->in - 1 - c->len);
    const char *end;

    if (got <= 0) {
        (void)close(c->fd);
        free(c);
        return;
    }
    c->len += (size_t)got;
    c->in[c->len] = '\0';
    end = strstr(c->in, "\r\n\r\n");
    if (end == NULL || strlen(end + 4) < BODY_BYTES) {
        return;
    }
    c->len = 0;
    if (strncmp(c->in, "POST /hang", 10) == 0) {
        hanging++;
    } else {
        note_arrival(strtoll(end + 4, NULL, 10));
        CHECK(send(c->fd, response, strlen(response), MSG_NOSIGNAL) > 0);
    }
}

static void turn(void)
{
    struct pollfd ready = {.fd = events_fd, .events = POLLIN};
    struct epoll_event events[EVENTS];
    int count;

    must(hf_poll(client, &ready, 1, 100));
    count = ready.revents != 0 ? epoll_wait(events_fd, events, EVENTS, 0) : 0;
    for (int i = 0; i < count; i++) {
        struct connection *c = events[i].data.ptr;

        if (c->listens) {
            watch(accept(c->fd, NULL, NULL), false);
        } else {
            serve(c);
        }
    }
}

static void wait_for(const size_t *counter, size_t count)
{
    const int64_t end_ms = clock_mono_ms() + STALL_MS + (int64_t)count;

    while (*counter < count) {
        CHECK(clock_mono_ms() < end_ms);
        turn();
    }
}

static double rate(void)
{
    return (double)(arrived - 1) * 1e6 / (double)(last_us - first_us);
}

static double cpu_us(void)
{
    return (gateway_cpu_us() - first_cpu_us) / (double)arrived;
}

/* ---- queues ---- */

static void create(const char *queue, unsigned max_inflight)
{
    const struct hf_attribute limit = {
        .name = hf_text("max_inflight"), .type = HF_INT, .integer = max_inflight};

    must(hf_queue_create(client, queue, &limit, 1, NULL, &error));
}

static void push(const char *queue, const char *url)
{
    const struct hf_attribute settings[] = {
        {.name = hf_text("url"), .type = HF_TEXT, .bytes = hf_text(url)},
        {.name = hf_text("timeout"), .type = HF_INT, .integer = 600000}};

    must(hf_push_set(client, queue, settings, 2, NULL, &error));
}

static void on_sent(void *ctx, const struct hf_error *failure,
                    const struct hf_send_result *results, size_t count)
{
    (void)ctx;
    error = count > 0 && failure->status == HF_OK ? results[0].error : *failure;
    must(error.status);
}

static void send_one(const char *queue, int64_t due_ms)
{
    const struct hf_send_entry entry = {.body = hf_data(body, BODY_BYTES),
                                        .has_deliver_at = due_ms != 0,
                                        .deliver_at_ms = due_ms};

    (void)snprintf(body, sizeof body, "%0*lld", BODY_BYTES, (long long)due_ms);
    must(hf_send_begin(client, queue, &entry, 1, on_sent, NULL, &error));
}

static void fill(const char *queue, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        send_one(queue, 0);
        while (hf_pending(client) >= (i + 1 < count ? 256 : 1)) {
            turn();
        }
    }
}

/* ---- scenarios ---- */

static enum hf_outcome on_message(void *ctx, struct hf_consumer *consumer,
                                  const struct hf_message *message)
{
    (void)ctx;
    (void)consumer;
    (void)message;
    note_arrival(0);
    return HF_OUTCOME_ACK;
}

static void measure_backlog(const char *url, size_t messages)
{
    const struct hf_consumer_options options = {.concurrency = AT_ONCE,
                                                .on_message = on_message};
    struct hf_consumer *worker;
    double native;

    create("backlog", AT_ONCE);
    fill("backlog", messages);
    must(hf_consumer_open(client, "backlog", &options, &worker, &error));
    wait_for(&arrived, messages);
    must(hf_consumer_close(worker, STALL_MS));
    native = rate();

    arrived = 0;
    fill("backlog", messages);
    push("backlog", url);
    wait_for(&arrived, messages);
    printf("{\"scenario\": \"backlog\", \"push_per_s\": %.0f, \"native_per_s\": %.0f, "
           "\"cpu_us\": %.0f}\n",
           rate(), native, cpu_us());
}

static int compare(const void *a, const void *b)
{
    const int64_t *left = a;
    const int64_t *right = b;

    return (*left > *right) - (*left < *right);
}

static void measure_due(void)
{
    const int64_t begin_ms = clock_wall_ms() + 1000;

    arrived = 0;
    for (int64_t i = 0; i < DUE_MESSAGES; i++) {
        send_one("backlog", begin_ms + 11 * i);
    }
    wait_for(&arrived, DUE_MESSAGES);
    qsort(late_us, DUE_MESSAGES, sizeof late_us[0], compare);
    printf("{\"scenario\": \"due\", \"median_us\": %lld, \"p99_us\": %lld}\n",
           (long long)late_us[DUE_MESSAGES / 2],
           (long long)late_us[DUE_MESSAGES * 99 / 100]);
}

static const char *name_of(size_t target)
{
    static char name[32];

    (void)snprintf(name, sizeof name, "crowd/%zu", target);
    return name;
}

static double circle(size_t targets, size_t messages)
{
    arrived = 0;
    for (size_t sent = 0; sent < messages; sent++) {
        if (sent >= AT_ONCE) {
            wait_for(&arrived, sent - AT_ONCE + 1);
        }
        send_one(name_of(sent % targets), 0);
    }
    wait_for(&arrived, messages);
    return rate();
}

static void measure_crowd(const char *url, size_t messages, size_t targets)
{
    const size_t good = targets - targets / 10;
    char hanging_url[64];
    double before, before_cpu_us, meanwhile;

    open_endpoint("/hang", hanging_url);
    for (size_t i = 0; i < targets; i++) {
        create(name_of(i), HANGING_EACH);
        push(name_of(i), i < good ? url : hanging_url);
    }
    (void)circle(good, good); /* the gateway has all targets */
    before = circle(good, messages);
    before_cpu_us = cpu_us();
    for (size_t i = good; i < targets; i++) {
        fill(name_of(i), HANGING_EACH);
    }
    wait_for(&hanging, (targets - good) * HANGING_EACH);
    meanwhile = circle(good, messages);
    printf("{\"scenario\": \"crowd\", \"targets\": %zu, \"hanging_requests\": %zu, "
           "\"before_per_s\": %.0f, \"meanwhile_per_s\": %.0f, "
           "\"before_cpu_us\": %.0f, \"meanwhile_cpu_us\": %.0f}\n",
           targets, hanging, before, meanwhile, before_cpu_us, cpu_us());
}

int main(int argc, char **argv)
{
    const size_t messages = argc == 5 ? strtoul(argv[2], NULL, 10) : 0;
    const size_t targets = argc == 5 ? strtoul(argv[3], NULL, 10) : 0;
    struct rlimit files;
    char url[64];

    if (messages < 100 || targets < 10 ||
        clock_getcpuclockid((pid_t)strtol(argv[4], NULL, 10), &gateway_clock) != 0) {
        (void)fputs(
            "usage: bench_push CLUSTER MESSAGES(100..) TARGETS(10..) GATEWAY_PID\n",
            stderr);
        return 2;
    }
    CHECK(getrlimit(RLIMIT_NOFILE, &files) == 0);
    files.rlim_cur = files.rlim_max;
    CHECK(setrlimit(RLIMIT_NOFILE, &files) == 0);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    events_fd = epoll_create1(0);
    must(hf_client_open(argv[1], NULL, &client, &error));
    open_endpoint("/", url);
    measure_backlog(url, messages);
    measure_due();
    measure_crowd(url, messages / 2, targets);
    hf_client_close(client);
    return 0;
}
