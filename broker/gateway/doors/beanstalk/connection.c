/* connection.c: the port of beanstalkd's protocol: its connections, their lines and the order
 * of their answers. See beanstalk.h and connection.h. */
#include "broker/gateway/doors/beanstalk/commands.h"
#include "broker/gateway/doors/beanstalk/gathering.h"
#include "broker/base/log.h"
#include "proto/clock.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define CONNECTIONS_MAX 8192u
#define ARENA_BYTES     (16u << 20)
#define READ_BYTES      (64u << 10)
#define EVENTS_AT_ONCE  64
#define WAITED_US       1000000 /* a call that fails sooner has not waited for the cluster */
/* No more is read while so much waits in each direction. */
#define UNSENT_BYTES (1u << 20)
#define UNREAD_BYTES (BEANSTALK_JOB_BYTES + 2u * BEANSTALK_LINE_BYTES)

struct beanstalk {
    struct beanstalk_config config;
    int epoll_fd;
    bool stopping;
    bool any_over; /* a link is to be freed */
    struct link *links;
    size_t count;
    int64_t told_ms; /* when the reason of an error was last logged */
    struct statistics statistics;
    struct gathering gathering;
};

/* A connection with its socket. */
struct link {
    struct connection connection; /* first: commands have its address */
    int fd;                       /* -1: closed */
    struct op_buffer in, out;
    size_t in_taken, out_taken;
    size_t skip; /* bytes of a body that is too large, or of a line */
    bool skip_line;
    bool turning; /* take_commands runs */
    bool quitting;
    bool over; /* to be freed by the next turn */
    int64_t since_us;
    struct pace pace;
    uint32_t watched_events;
};

static struct link *link_of(const struct connection *c)
{
    return (struct link *)(uintptr_t)c;
}

static int64_t now_us(void)
{
    struct timespec t = {0};

    (void)clock_gettime(CLOCK_MONOTONIC, &t); /* it is always there */
    return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

static void link_free(struct link *l)
{
    struct beanstalk *b = l->connection.port;

    if (l->connection.prev != NULL) {
        l->connection.prev->next = l->connection.next;
    } else {
        b->links = (struct link *)l->connection.next;
    }
    if (l->connection.next != NULL) {
        l->connection.next->prev = l->connection.prev;
    }
    b->count--;
    op_buffer_done(&l->in);
    op_buffer_done(&l->out);
    arena_done(&l->connection.arena);
    free(l->connection.watched);
    free(l->connection.held);
    free(l);
}

/* ---- leaving: reserved jobs go back to their tubes ---- */

static void leave(struct link *l);

static void close_socket(struct link *l)
{
    if (l->fd >= 0) {
        visitor_socket_done(&l->connection.socket);
        l->connection.visitor.socket = NULL;
        (void)close(l->fd);
        l->fd = -1;
    }
}

/* A release that waited in vain, as for a majority, is tried again until the job's time is
 * over. After any other failure that time runs out by itself. */
static void on_released(struct connection *c, const struct op_error *error,
                        const struct op_reply *reply)
{
    (void)reply;
    if (error != NULL && status_class(error->status) != STATUS_CLASS_CLIENT &&
        !c->port->stopping && now_us() - link_of(c)->since_us >= WAITED_US &&
        c->held[c->held_count].until_ms > clock_mono_ms()) {
        c->held_count++;
    }
    c->busy = false;
    leave(link_of(c));
}

static void leave(struct link *l)
{
    struct connection *c = &l->connection;
    struct op_request request = {.op = OP_SETTLE};
    struct op_settle_entry *entry;

    close_socket(l);
    c->gone = true;
    if (c->busy) {
        return; /* its command ends first */
    }
    arena_reset(&c->arena);
    entry = arena_get(&c->arena, sizeof *entry);
    if (c->held_count == 0 || entry == NULL) {
        l->over = true;
        c->port->any_over = true;
        return;
    }
    c->held_count--;
    entry->receipt =
        slice_of(arena_copy(&c->arena, c->held[c->held_count].receipt, LIMIT_RECEIPT),
                 c->held[c->held_count].receipt_len);
    request.settle = (struct op_settle){
        .queue = slice_of(
            arena_copy(&c->arena, c->held[c->held_count].queue, LIMIT_QUEUE_NAME + 1),
            strlen(c->held[c->held_count].queue)),
        .kind = SETTLE_RELEASE,
        .entries = entry,
        .count = 1};
    c->busy = true;
    l->since_us = now_us();
    beanstalk_ask(c, &request, on_released);
}

/* The client reads no more. The jobs that a producer has sent are stored all the same. */
static void lose_reader(struct link *l)
{
    if (l->connection.worker || l->quitting) {
        leave(l);
        return;
    }
    close_socket(l);
    l->connection.ended = true;
}

/* ---- writing ---- */

static void watch(struct link *l)
{
    struct epoll_event event = {.data.ptr = l};
    size_t unsent = l->out.len - l->out_taken;

    if (l->fd < 0) {
        return;
    }
    /* Without either, a client that goes away is still heard of. */
    event.events = unsent > 0 ? EPOLLOUT : 0;
    if (!l->connection.ended) {
        event.events |= EPOLLRDHUP;
        event.events |= l->in.len - l->in_taken < UNREAD_BYTES && unsent < UNSENT_BYTES
                            ? EPOLLIN
                            : 0;
    }
    if (event.events != l->watched_events) {
        (void)epoll_ctl(l->connection.port->epoll_fd, EPOLL_CTL_MOD, l->fd, &event);
        l->watched_events = event.events;
    }
}

static void flush(struct link *l)
{
    while (l->fd >= 0 && l->out_taken < l->out.len) {
        ssize_t n = send(l->fd, l->out.data + l->out_taken, l->out.len - l->out_taken,
                         MSG_NOSIGNAL);

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n > 0) {
            l->out_taken += (size_t)n;
        } else if (errno == EAGAIN || errno == EWOULDBLOCK) {
            return;
        } else {
            lose_reader(l);
        }
    }
    l->out.len = 0;
    l->out_taken = 0;
    if (l->quitting && !l->connection.gone) {
        leave(l);
    }
}

/* ---- commands ---- */

/* The end of a line, or of as much as a line may have. False: it has not come yet. */
static bool find_line(struct link *l, struct slice *line, size_t *len)
{
    const uint8_t *from = l->in.data + l->in_taken;
    size_t there = l->in.len - l->in_taken;
    const uint8_t *end =
        there > 0
            ? memmem(from, there < BEANSTALK_LINE_BYTES ? there : BEANSTALK_LINE_BYTES,
                     "\r\n", 2)
            : NULL;

    if (end == NULL) {
        if (there >= BEANSTALK_LINE_BYTES) {
            l->skip_line = true;
        }
        return false;
    }
    *line = slice_of(from, (size_t)(end - from));
    *len = line->len + 2;
    return true;
}

/* What is left of a line that is too long, or of a body that nobody wants. False: there is
 * more to come. */
static bool skip(struct link *l)
{
    size_t there = l->in.len - l->in_taken;
    const uint8_t *from = l->in.data + l->in_taken;

    if (l->skip_line) {
        const uint8_t *end = there > 0 ? memchr(from, '\n', there) : NULL;

        l->in_taken += end != NULL ? (size_t)(end - from) + 1 : there;
        l->skip_line = end == NULL;
        if (end != NULL) {
            l->connection.busy = true;
            beanstalk_answer(&l->connection, "BAD_FORMAT");
        }
        return end != NULL;
    }
    if (l->skip > 0) {
        size_t n = l->skip < there ? l->skip : there;

        l->in_taken += n;
        l->skip -= n;
        if (l->skip == 0) {
            l->connection.busy = true;
            beanstalk_answer(&l->connection, "JOB_TOO_BIG");
        }
        return l->skip == 0;
    }
    return true;
}

/* Run the next command, if all of it is there. */
static bool take_command(struct link *l)
{
    struct connection *c = &l->connection;
    const struct command *command;
    struct slice line;
    const char *refusal;
    size_t len;

    if (l->skip_line || l->skip > 0) {
        return skip(l);
    }
    if (!find_line(l, &line, &len)) {
        return l->skip_line;
    }
    arena_reset(&c->arena);
    c->words = (struct words){0};
    command = beanstalk_command_read(line, &c->words, &refusal);
    if (command != NULL && command->has_body) {
        uint64_t bytes = c->words.numbers[3];

        if (bytes > BEANSTALK_JOB_BYTES) {
            l->in_taken += len;
            l->skip = bytes + 2;
            return true;
        }
        if (l->in.len - l->in_taken < len + bytes + 2) {
            return false;
        }
        c->words.body = slice_of(l->in.data + l->in_taken + len, bytes);
        len += bytes + 2;
        if (memcmp(l->in.data + l->in_taken + len - 2, "\r\n", 2) != 0) {
            command = NULL;
            refusal = "EXPECTED_CRLF";
        } else {
            /* The buffer moves before the cluster has answered. */
            c->words.body =
                slice_of(arena_copy(&c->arena, c->words.body.data, bytes), bytes);
        }
    }
    l->in_taken += len;
    l->since_us = now_us();
    gathering_command(&c->port->gathering, &l->pace, l->since_us);
    c->busy = true;
    c->waited = false;
    if (command == NULL) {
        beanstalk_answer(c, "%s", refusal);
    } else if (command->run == NULL || /* quit, or it has no use without a reader */
               (l->fd < 0 && command->run != beanstalk_put &&
                command->run != beanstalk_use)) {
        c->busy = false;
        l->quitting = true;
        flush(l);
    } else {
        if (command->counted < COUNTED) {
            c->port->statistics.commands[command->counted]++;
        }
        command->run(c);
    }
    return true;
}

static void take_commands(struct link *l)
{
    bool open = l->fd >= 0;

    if (l->turning) {
        return; /* an answer that came at once */
    }
    l->turning = true;
    while (!l->connection.busy && !l->connection.gone && !l->quitting &&
           l->out.len - l->out_taken < UNSENT_BYTES && take_command(l)) {
    }
    l->turning = false;
    l->quitting = l->quitting || (l->connection.ended && !l->connection.busy);
    if (l->in_taken > 0) {
        memmove(l->in.data, l->in.data + l->in_taken, l->in.len - l->in_taken);
        l->in.len -= l->in_taken;
        l->in_taken = 0;
    }
    flush(l);
    watch(l);
    if (open && l->fd < 0 && !l->connection.gone) {
        take_commands(l); /* no event will come any more */
    }
}

/* ---- answers ---- */

static void end(struct connection *c, bool failed)
{
    struct link *l = link_of(c);
    const struct beanstalk_config *config = &c->port->config;

    c->busy = false;
    c->waiting = false;
    config->answered(config->ctx, failed ? 500 : 200, c->waited, c->gone,
                     (uint64_t)(now_us() - l->since_us));
    if (c->gone) {
        leave(l);
    } else if (l->out.failed) {
        leave(l);
    } else {
        if (!l->turning) { /* else the cluster was not asked */
            gathering_answer(&c->port->gathering, &l->pace, now_us());
        }
        take_commands(l);
    }
}

static void add_line(struct connection *c, const char *format, va_list args)
{
    struct link *l = link_of(c);
    char line[512];
    int len = vsnprintf(line, sizeof line, format, args);

    op_buffer_append(&l->out, line, (size_t)len);
    op_buffer_append(&l->out, "\r\n", 2);
}

void beanstalk_answer(struct connection *c, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add_line(c, format, args);
    va_end(args);
    end(c, false);
}

void beanstalk_answer_data(struct connection *c, struct slice data, const char *format,
                           ...)
{
    struct link *l = link_of(c);
    va_list args;

    va_start(args, format);
    add_line(c, format, args);
    va_end(args);
    op_buffer_append(&l->out, data.data, data.len);
    op_buffer_append(&l->out, "\r\n", 2);
    end(c, false);
}

void beanstalk_answer_error(struct connection *c, const struct op_error *error)
{
    struct link *l = link_of(c);
    /* Programs of beanstalkd try again later when it is out of memory. */
    bool client = status_class(error->status) == STATUS_CLASS_CLIENT;
    const char *word = client ? "INTERNAL_ERROR" : "OUT_OF_MEMORY";

    /* The protocol has no place for a reason. */
    if (!c->gone && clock_mono_ms() - c->port->told_ms >= 1000) {
        c->port->told_ms = clock_mono_ms();
        log_line(LOG_WARN, "beanstalk", "%s: %s: %.*s", word,
                 status_name(error->status), (int)error->message.len,
                 error->message.len > 0 ? (const char *)error->message.data : "");
    }
    op_buffer_append(&l->out, word, strlen(word));
    op_buffer_append(&l->out, "\r\n", 2);
    end(c, true);
}

/* ---- calls to the cluster ---- */

struct asked {
    struct connection *connection;
    asked_fn done;
};

static void on_done(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    const struct asked *a = ctx;

    a->done(a->connection, error, reply);
}

void beanstalk_ask_with(struct connection *c, const struct op_request *request,
                        forward_done_fn done, void *ctx)
{
    forward_for(&c->asker, c->port->config.cluster, request, done, ctx);
}

void beanstalk_ask(struct connection *c, const struct op_request *request,
                   asked_fn done)
{
    struct asked *a = arena_get(&c->arena, sizeof *a);
    const struct op_error no_memory = {.status = HF_E_MEMORY_LOW};

    if (a == NULL) {
        done(c, &no_memory, NULL);
        return;
    }
    *a = (struct asked){c, done};
    beanstalk_ask_with(c, request, on_done, a);
}

struct statistics *beanstalk_statistics_of(const struct connection *c)
{
    return &c->port->statistics;
}

bool beanstalk_is_draining(const struct connection *c)
{
    return c->port->stopping;
}

void beanstalk_each_connection(const struct connection *c,
                               void (*visit)(void *ctx, const struct connection *other),
                               void *ctx)
{
    for (const struct link *l = c->port->links; l != NULL;
         l = (const struct link *)l->connection.next) {
        if (!l->connection.gone) {
            visit(ctx, &l->connection);
        }
    }
}

/* ---- reading ---- */

/* A short read has emptied the socket; only its end may follow, if the client hung up. */
static void read_all(struct link *l, bool hung_up)
{
    while (l->fd >= 0 && !l->connection.ended &&
           l->in.len - l->in_taken < UNREAD_BYTES) {
        uint8_t *room = op_buffer_reserve(&l->in, READ_BYTES);
        ssize_t n = room != NULL ? recv(l->fd, room, READ_BYTES, 0) : 0;

        if (n > 0) {
            l->in.len += (size_t)n;
            if ((size_t)n < READ_BYTES && !hung_up) {
                return;
            }
        } else if (n < 0 && errno == EINTR) {
            continue;
        } else {
            if (n == 0 && !l->connection.waiting) {
                l->connection.ended = true; /* what it sent before is done yet */
            } else if (n == 0) { /* it may still read: beanstalkd ends the wait so */
                op_buffer_append(&l->out, "TIMED_OUT\r\n", strlen("TIMED_OUT\r\n"));
                flush(l);
                leave(l);
            } else if (errno != EAGAIN && errno != EWOULDBLOCK) {
                lose_reader(l);
            }
            return;
        }
    }
}

static void accept_one(struct beanstalk *b, int fd)
{
    struct link *l = b->count < CONNECTIONS_MAX ? calloc(1, sizeof *l) : NULL;
    struct epoll_event event = {.events = EPOLLIN | EPOLLRDHUP, .data.ptr = l};
    struct connection *c;
    int on = 1;

    if (l == NULL || epoll_ctl(b->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        free(l);
        (void)close(fd);
        return;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    c = &l->connection;
    l->fd = fd;
    l->watched_events = event.events;
    c->port = b;
    c->asker = (struct asker){&c->arena, &c->gone, &b->stopping, &c->visitor, false};
    visitor_socket_init(&c->socket, fd);
    visitor_init(&c->visitor, b->config.visitors, "beanstalk", &c->socket, NULL);
    arena_init(&c->arena, ARENA_BYTES);
    c->next = (struct connection *)b->links;
    if (c->next != NULL) {
        c->next->prev = c;
    }
    b->links = l;
    b->count++;
    b->statistics.connections++;
    if (!beanstalk_commands_begin(c)) {
        leave(l);
    }
}

static void accept_all(struct beanstalk *b)
{
    for (int i = 0; i < EVENTS_AT_ONCE && !b->stopping; i++) {
        int fd = accept4(b->config.listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd < 0) {
            return; /* none is there, or no descriptor is left: it waits */
        }
        accept_one(b, fd);
    }
}

static void free_left(struct beanstalk *b)
{
    for (struct link *l = b->links; l != NULL;) {
        struct link *next = (struct link *)l->connection.next;

        if (l->over) {
            link_free(l);
        }
        l = next;
    }
}

void beanstalk_turn(struct beanstalk *b, bool readable)
{
    struct epoll_event events[EVENTS_AT_ONCE];
    int count = readable ? epoll_wait(b->epoll_fd, events, EVENTS_AT_ONCE, 0) : 0;

    for (int i = 0; i < count; i++) {
        struct link *l = events[i].data.ptr;

        if (l == NULL) {
            accept_all(b);
            continue;
        }
        if ((events[i].events & ~(uint32_t)EPOLLOUT) != 0) {
            read_all(l, (events[i].events & EPOLLRDHUP) != 0);
        }
        if (!l->connection.gone) {
            take_commands(l);
        }
    }
    if (b->any_over) {
        b->any_over = false;
        free_left(b);
    }
}

int64_t beanstalk_wait_us(struct beanstalk *b)
{
    return gathering_wait_us(&b->gathering, now_us());
}

/* ---- the port ---- */

int beanstalk_open(const struct beanstalk_config *config, struct beanstalk **out)
{
    struct beanstalk *b = calloc(1, sizeof *b);
    struct epoll_event event = {.events = EPOLLIN};

    if (b == NULL) {
        (void)close(config->listen_fd);
        return HF_E_MEMORY_LOW;
    }
    b->config = *config;
    b->statistics.since_ms = clock_mono_ms();
    b->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (b->epoll_fd < 0 ||
        epoll_ctl(b->epoll_fd, EPOLL_CTL_ADD, config->listen_fd, &event) != 0) {
        beanstalk_close(b);
        return HF_E_IO;
    }
    *out = b;
    return HF_OK;
}

void beanstalk_stop(struct beanstalk *b)
{
    b->stopping = true;
    (void)epoll_ctl(b->epoll_fd, EPOLL_CTL_DEL, b->config.listen_fd, NULL);
    for (struct link *l = b->links; l != NULL; l = (struct link *)l->connection.next) {
        if (!l->connection.busy && !l->connection.gone) {
            leave(l);
        } else {
            l->quitting = true;
        }
    }
}

void beanstalk_close(struct beanstalk *b)
{
    if (b == NULL) {
        return;
    }
    while (b->links != NULL) {
        if (b->links->fd >= 0) {
            visitor_socket_done(&b->links->connection.socket);
            (void)close(b->links->fd);
        }
        link_free(b->links);
    }
    if (b->epoll_fd >= 0) {
        (void)close(b->epoll_fd);
    }
    (void)close(b->config.listen_fd);
    free(b);
}

size_t beanstalk_connections(const struct beanstalk *b)
{
    return b->count;
}

int beanstalk_descriptor(const struct beanstalk *b)
{
    return b->epoll_fd;
}
