/* connection.c: beanstalkd connections: cut their input into commands, run these in order,
 * and send the responses. See beanstalk.h and connection.h. */
#include "broker/gateway/call/release.h"
#include "broker/gateway/doors/beanstalk/commands.h"
#include "broker/gateway/doors/beanstalk/gathering.h"
#include "broker/base/log.h"
#include "broker/gateway/net/deferred.h"
#include "broker/gateway/net/stream.h"
#include "proto/clock.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define ARENA_BYTES (16u << 20)
#define WAITED_US   1000000 /* a call that fails sooner has not waited for the cluster */
/* Reading pauses while this much input waits. */
#define UNREAD_BYTES (BEANSTALK_JOB_BYTES + 2u * BEANSTALK_LINE_BYTES)

struct beanstalk {
    struct beanstalk_config config;
    bool draining;
    struct wanted wanted;
    struct connection *connections;
    int64_t told_ms; /* when the reason of an error was last logged */
    struct statistics statistics;
    struct gathering gathering;
};

/* A connection with its stream and input. */
struct link {
    struct connection connection; /* first: commands have its address */
    struct net_stream *stream;    /* NULL: the client reads no more */
    struct op_buffer in;
    size_t in_taken;
    uint64_t skip; /* bytes of a body that is too large, or of a line */
    bool skip_line;
    bool turning; /* take_commands runs */
    bool quitting;
    struct deferred later; /* takes the next commands, or frees the link */
    int64_t since_us;
    struct pace pace;
};

static struct link *link_of(const struct connection *c)
{
    return (struct link *)(uintptr_t)c;
}

static void mark_gone(struct connection *c)
{
    if (!c->gone) {
        c->gone = true;
        gone_hook_run(&c->on_gone);
        beanstalk_wanted_remove(&c->port->wanted, c->used);
        for (unsigned i = 0; i < c->watched_count; i++) {
            beanstalk_wanted_remove(&c->port->wanted, c->watched[i]);
        }
    }
}

static void link_free(void *ctx)
{
    struct link *l = ctx;

    mark_gone(&l->connection);
    DL_DELETE(l->connection.port->connections, &l->connection);
    net_stream_finish(l->stream);
    op_buffer_done(&l->in);
    arena_done(&l->connection.arena);
    free(l->connection.watched);
    free(l->connection.held);
    free(l);
}

/* ---- leaving: reserved jobs go back to their tubes ---- */

static void leave(struct link *l);

static void close_stream(struct link *l)
{
    net_stream_finish(l->stream);
    l->stream = NULL;
    l->connection.visitor.socket = NULL;
}

/* A release that waited in vain, as for a majority, is tried again until the job's time is
 * over. After any other failure that time runs out by itself. */
static void on_released(void *ctx, int status)
{
    struct connection *c = ctx;

    if (status != HF_OK && !error_is_client(error_kind_of(status)) &&
        !beanstalk_is_stopping(c) &&
        clock_mono_us() - link_of(c)->since_us >= WAITED_US &&
        c->held[c->held_count].until_ms > clock_mono_ms()) {
        c->held_count++;
    }
    c->busy = false;
    leave(link_of(c));
}

static void leave(struct link *l)
{
    struct connection *c = &l->connection;
    const struct held *held;
    struct release *release;

    close_stream(l);
    mark_gone(c);
    if (c->busy) {
        return; /* its command ends first */
    }
    if (c->held_count == 0) {
        deferred_add(&l->later, link_free, l);
        return;
    }
    held = &c->held[--c->held_count];
    release = release_open(c->call.cluster);
    release_add(release, slice_text(held->queue),
                slice_of(held->receipt, held->receipt_len), RELEASE_SEEN);
    c->busy = true;
    l->since_us = clock_mono_us();
    release_close(release, on_released, c);
}

static void reply(const struct link *l, const void *data, size_t len)
{
    if (l->stream != NULL) {
        net_stream_add(l->stream, data, len);
    }
}

/* ---- commands ---- */

static void begin_command(struct connection *c)
{
    c->busy = true;
    c->call.ended = false;
}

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
            begin_command(&l->connection);
            beanstalk_answer(&l->connection, "BAD_FORMAT");
        }
        return end != NULL;
    }
    if (l->skip > 0) {
        size_t n = l->skip < there ? (size_t)l->skip : there;

        l->in_taken += n;
        l->skip -= n;
        if (l->skip == 0) {
            begin_command(&l->connection);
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
        }
    }
    l->in_taken += len;
    l->since_us = clock_mono_us();
    beanstalk_gathering_command(&c->port->gathering, &l->pace, l->since_us);
    begin_command(c);
    c->waited = false;
    if (command == NULL) {
        beanstalk_answer(c, "%s", refusal);
    } else if (command->run == NULL || /* quit, or it has no use without a reader */
               (l->stream == NULL && command->run != beanstalk_put &&
                command->run != beanstalk_use)) {
        c->busy = false;
        l->quitting = true;
    } else {
        if (command->counted < COUNTED) {
            c->port->statistics.commands[command->counted]++;
        }
        command->run(c);
    }
    return true;
}

static void take_commands(void *ctx)
{
    struct link *l = ctx;
    struct connection *c = &l->connection;
    bool starved = false; /* no whole command is left */

    l->turning = true;
    while (!starved && !c->busy && !c->gone && !l->quitting &&
           (l->stream == NULL || net_stream_is_writable(l->stream))) {
        starved = !take_command(l);
    }
    l->turning = false;
    if (l->in_taken > 0) {
        memmove(l->in.data, l->in.data + l->in_taken, l->in.len - l->in_taken);
        l->in.len -= l->in_taken;
        l->in_taken = 0;
    }
    if (l->stream != NULL) {
        net_stream_write(l->stream); /* now: gathering.h measures from here */
        net_stream_pause(l->stream, l->in.len >= UNREAD_BYTES);
    }
    if (!c->busy && !c->gone && (l->quitting || (c->ended && starved))) {
        leave(l);
    }
}

/* ---- answers ---- */

static void end(struct connection *c, bool failed)
{
    struct link *l = link_of(c);
    const struct beanstalk_config *config = &c->port->config;

    call_close(&c->call);
    c->busy = false;
    c->waiting = false;
    config->answered(config->ctx, failed ? 500 : 200, c->waited, c->gone,
                     (uint64_t)(clock_mono_us() - l->since_us));
    if (c->gone || beanstalk_is_stopping(c)) {
        leave(l);
    } else if (!l->turning) { /* else the cluster was not asked */
        beanstalk_gathering_answer(&c->port->gathering, &l->pace, clock_mono_us());
        if (l->stream != NULL) {
            net_stream_write(l->stream); /* now: gathering.h measures from here */
        }
        deferred_add(&l->later, take_commands, l);
    }
}

static void add_line(struct connection *c, const char *format, va_list args)
{
    struct link *l = link_of(c);
    char line[512];
    int len = vsnprintf(line, sizeof line, format, args);

    reply(l, line, (size_t)len);
    reply(l, "\r\n", 2);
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
    reply(l, data.data, data.len);
    reply(l, "\r\n", 2);
    end(c, false);
}

void beanstalk_answer_error(void *ctx, const struct op_error *error)
{
    struct connection *c = ctx;
    struct link *l = link_of(c);
    /* Programs of beanstalkd try again later when it is out of memory. */
    bool client = error_is_client(error_kind_of(error->status));
    const char *word = client ? "INTERNAL_ERROR" : "OUT_OF_MEMORY";

    /* The protocol has no place for a reason. */
    if (!c->gone && clock_mono_ms() - c->port->told_ms >= 1000) {
        c->port->told_ms = clock_mono_ms();
        log_line(LOG_WARN, "beanstalk", "%s: %s: %.*s", word,
                 status_name(error->status), (int)error->message.len,
                 error->message.len > 0 ? (const char *)error->message.data : "");
    }
    reply(l, word, strlen(word));
    reply(l, "\r\n", 2);
    end(c, true);
}

struct statistics *beanstalk_statistics_of(const struct connection *c)
{
    return &c->port->statistics;
}

struct wanted *beanstalk_wanted_of(const struct connection *c)
{
    return &c->port->wanted;
}

bool beanstalk_is_stopping(const struct connection *c)
{
    return c->port->config.listener->net->stopping;
}

bool beanstalk_is_draining(const struct connection *c)
{
    return c->port->draining || beanstalk_is_stopping(c);
}

void beanstalk_each_connection(const struct connection *c,
                               void (*visit)(void *ctx, const struct connection *other),
                               void *ctx)
{
    for (const struct connection *o = c->port->connections; o != NULL; o = o->next) {
        if (!o->gone) {
            visit(ctx, o);
        }
    }
}

/* ---- events of the stream ---- */

/* Commands run at the flush, after all input is read. A producer may have closed without
 * reading; the first response then resets the connection, and what is unread is lost. */
static bool on_read(void *ctx, const uint8_t *data, size_t len)
{
    struct link *l = ctx;

    op_buffer_append(&l->in, data, len);
    if (l->in.failed) {
        leave(l);
    } else {
        net_stream_pause(l->stream, l->in.len >= UNREAD_BYTES);
    }
    return true;
}

/* Commands that were sent before are still run. */
static void on_ended(void *ctx)
{
    struct link *l = ctx;

    l->connection.ended = true;
    if (l->connection.waiting) { /* beanstalkd ends a waiting reserve this way */
        reply(l, "TIMED_OUT\r\n", strlen("TIMED_OUT\r\n"));
        leave(l);
    }
}

/* The jobs that a producer has already sent are still stored. */
static void on_failed(void *ctx)
{
    struct link *l = ctx;

    if (l->connection.worker || l->quitting) {
        leave(l);
        return;
    }
    close_stream(l);
    l->connection.ended = true;
    take_commands(l);
}

static void on_stop(void *ctx)
{
    struct link *l = ctx;

    l->quitting = true;
    take_commands(l);
}

static bool on_accepted(void *ctx, int fd)
{
    static const struct net_stream_events events = {.read = on_read,
                                                    .flush = take_commands,
                                                    .ended = on_ended,
                                                    .failed = on_failed,
                                                    .stop = on_stop};
    struct beanstalk *b = ctx;
    struct link *l = calloc(1, sizeof *l);
    struct connection *c;

    if (l == NULL) {
        return false;
    }
    l->stream = net_stream_open(b->config.listener, fd, &events, l);
    if (l->stream == NULL) {
        free(l);
        return false;
    }
    c = &l->connection;
    c->port = b;
    c->call = (struct call){.refuse = beanstalk_answer_error,
                            .arena = &c->arena,
                            .cluster = b->config.cluster,
                            .visitor = &c->visitor,
                            .gone = &c->gone,
                            .on_gone = &c->on_gone,
                            .stopping = &b->config.listener->net->stopping};
    visitor_init(&c->visitor, b->config.visitors, "beanstalk",
                 net_stream_client(l->stream), NULL);
    arena_init(&c->arena, ARENA_BYTES);
    DL_PREPEND(b->connections, c);
    b->statistics.connections++;
    if (!beanstalk_commands_begin(c)) {
        leave(l);
    }
    return true;
}

/* ---- the server ---- */

struct beanstalk *beanstalk_open(const struct beanstalk_config *config)
{
    struct beanstalk *b = calloc(1, sizeof *b);

    if (b != NULL) {
        b->config = *config;
        b->statistics.since_ms = clock_mono_ms();
        listener_start(config->listener, on_accepted, b);
    }
    return b;
}

void beanstalk_drain(struct beanstalk *b)
{
    b->draining = true;
}

int64_t beanstalk_turn(void *server)
{
    struct beanstalk *b = server;

    return beanstalk_gathering_wait_us(&b->gathering, clock_mono_us()) > 0
               ? b->gathering.until_us
               : 0;
}

bool beanstalk_is_busy(const void *server)
{
    const struct beanstalk *b = server;

    return b->connections != NULL;
}

void beanstalk_close(void *server)
{
    struct beanstalk *b = server;

    while (b->connections != NULL) {
        link_free(link_of(b->connections));
    }
    free(b);
}
