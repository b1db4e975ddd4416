/* connection.c: the remoting port and its connections.
 *
 * Input is buffered, and each whole frame becomes a request with an arena of its own. Responses
 * go out in any order. A connection at one of its limits begins nothing new and is not read.
 *
 * A frame's signature can be checked only when it is whole. So while the gateway's memory budget
 * is used up, a large frame that is incomplete is rejected and skipped.
 *
 * A client that leaves may have written one-way sends and its last commit just before. So its
 * buffered input is still carried out, and only remoting_turn frees a connection, once its last
 * request is freed and its lanes are gone (resume.h). */
#include "broker/base/log.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/remoting/progress.h"
#include "broker/gateway/doors/rocketmq/remoting/resume.h"
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/secret.h"

#include <stdlib.h>
#include <utlist.h>

#define WORKING_MAX   1024u
#define WORKING_BYTES (16u << 20)
#define ARENA_BYTES   (64u << 20)
#define SMALL_BYTES   (16u << 10) /* there is always room for a frame of this size */
#define STOP_MS       2000 /* a stop waits this long for the commits of consumers */
#define TICK_MS       1000

static struct net *net_of(const struct remoting_connection *c)
{
    return c->server->config.listener->net;
}

static void make_due(struct remoting_connection *c)
{
    if (c->due_prev == NULL) {
        DL_APPEND2(c->server->due, c, due_prev, due_next);
    }
}

/* ---- requests ---- */

void remoting_write(struct remoting_connection *c, const struct frame *f)
{
    struct op_buffer header = {0};

    if (c->stream == NULL) {
        return;
    }
    frame_write_header(&header, f);
    if (header.failed) {
        net_stream_abort(c->stream);
    } else {
        net_stream_add(c->stream, header.data, header.len);
        net_stream_add(c->stream, f->body.data, f->body.len);
    }
    op_buffer_done(&header);
}

void remoting_count_memory(struct remoting_request *r)
{
    r->connection->working += !r->counted;
    r->connection->working_bytes += r->arena.used_bytes - r->counted_bytes;
    net_of(r->connection)->buffered_bytes += r->arena.used_bytes - r->counted_bytes;
    r->counted = true;
    r->counted_bytes = r->arena.used_bytes;
}

void remoting_set_barrier(struct remoting_request *r, bool set)
{
    if (set) {
        r->connection->barrier = r;
    } else if (r->connection->barrier == r) {
        r->connection->barrier = NULL;
        make_due(r->connection);
    }
}

void remoting_abandon(struct remoting_request *r)
{
    r->gone = true;
    remoting_count_memory(r); /* no lane limits it any more */
    r->connection->server->paused_until_ms = 0;
    gone_hook_run(&r->on_gone);
}

static void request_free(void *ctx)
{
    struct remoting_request *r = ctx;
    struct remoting_connection *c = r->connection;

    c->working -= r->counted;
    c->working_bytes -= r->counted_bytes;
    net_of(c)->buffered_bytes -= r->counted_bytes;
    c->server->large_bytes -= r->large_bytes;
    if (c->input.len > 0 || c->stream == NULL || c->close_at_ms != 0) {
        make_due(c);
    }
    arena_done(&r->arena);
    secret_wipe(r->token, sizeof r->token);
    free(r);
}

void remoting_end(struct remoting_request *r)
{
    if (r->lane != NULL) {
        r->lane->pull = NULL;
    }
    remoting_set_barrier(r, false);
    remoting_count_memory(r); /* this limits what one turn can leave to be freed */
    DL_DELETE(r->connection->requests, r);
    deferred_add(&r->release, request_free, r);
}

/* ---- input ---- */

static void leave(struct remoting_connection *c)
{
    net_stream_finish(c->stream);
    c->stream = NULL;
    c->visitor.socket = NULL;
    for (struct remoting_request *r = c->requests; r != NULL; r = r->next) {
        remoting_abandon(r);
    }
    make_due(c);
}

/* False: the header cannot be read. */
static bool begin_request(struct remoting_connection *c, const uint8_t *data,
                          struct frame_sizes sizes, enum remoting_body body)
{
    struct remoting_request *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return false;
    }
    arena_init(&r->arena, ARENA_BYTES);
    r->connection = c;
    r->gone = c->stream == NULL;
    DL_APPEND(c->requests, r);
    if (!frame_read_header(data, &r->arena, &r->frame)) {
        remoting_end(r);
        return false;
    }
    if ((r->frame.flags & FRAME_RESPONSE) !=
        0) { /* all other requests of the gateway are one-way */
        progress_read(c, slice_of(data + FRAME_PREFIX_BYTES + sizes.header,
                                  body == REMOTING_BODY_READ ? sizes.body : 0));
        remoting_end(r);
        return true;
    }
    if (body == REMOTING_BODY_READ && sizes.body > 0) {
        r->frame.body.data =
            arena_copy(&r->arena, data + FRAME_PREFIX_BYTES + sizes.header, sizes.body);
        r->frame.body.len = r->frame.body.data != NULL ? sizes.body : 0;
    }
    remoting_dispatch(r, body);
    return true;
}

static bool may_begin(const struct remoting_connection *c)
{
    return c->barrier == NULL && c->working < WORKING_MAX &&
           c->working_bytes < WORKING_BYTES;
}

/* Free the buffer's memory with the bytes, so that an idle connection has none. */
static void drop_input(struct remoting_connection *c, size_t bytes)
{
    struct op_buffer rest = {0};

    if (bytes < c->input.len) {
        op_buffer_append(&rest, c->input.data + bytes, c->input.len - bytes);
    }
    net_of(c)->buffered_bytes += rest.capacity - c->input.capacity;
    op_buffer_done(&c->input);
    c->input = rest;
}

static bool has_room(const struct remoting_connection *c, size_t bytes, size_t buffered)
{
    return bytes <= buffered || bytes <= SMALL_BYTES || net_has_room(net_of(c), bytes);
}

static void close_for(struct remoting_connection *c, const char *why)
{
    log_line(LOG_WARN, "rocketmq", "closed a connection: %s from=%s", why, c->name);
    leave(c);
}

/* Returns the bytes that were used; 0: more are needed. */
static size_t take_frame(struct remoting_connection *c, const uint8_t *data, size_t len)
{
    struct frame_sizes sizes;

    if (c->skip_bytes > 0) {
        len = len < c->skip_bytes ? len : c->skip_bytes;
        c->skip_bytes -= (uint32_t)len;
        return len;
    }
    if (len < FRAME_PREFIX_BYTES) {
        return 0;
    }
    if (frame_measure(data, &sizes)) {
        const size_t head = FRAME_PREFIX_BYTES + sizes.header;
        const enum remoting_body body =
            sizes.body > LIMIT_FRAME_BYTES         ? REMOTING_BODY_TOO_LARGE
            : !has_room(c, head + sizes.body, len) ? REMOTING_BODY_NO_ROOM
                                                   : REMOTING_BODY_READ;
        const size_t bytes = head + (body == REMOTING_BODY_READ ? sizes.body : 0);

        if (!has_room(c, head, len)) { /* a response needs the header */
            close_for(c, "the gateway has too much data buffered");
            return len;
        }
        if (len < bytes) {
            return 0;
        }
        c->active_ms = clock_mono_ms();
        c->skip_bytes = body == REMOTING_BODY_READ ? 0 : sizes.body;
        if (begin_request(c, data, sizes, body)) {
            return bytes;
        }
    }
    close_for(c, "its input is not a frame of the remoting protocol, or its header "
                 "exceeds 256 KiB or 64 fields");
    return len;
}

static void take_input(struct remoting_connection *c)
{
    const struct op_buffer *in = &c->input;
    size_t at = 0, used = 1;

    while (at < in->len && used > 0 && may_begin(c)) {
        used = take_frame(c, in->data + at, in->len - at);
        at += used;
    }
    if (at > 0) {
        drop_input(c, at);
    }
    if (in->failed) { /* the rest was lost */
        drop_input(c, 0);
        leave(c);
    }
    if (c->stream != NULL) {
        net_stream_pause(c->stream, in->len > 0 && !may_begin(c));
    }
}

/* ---- events of the stream ---- */

static bool on_read(void *ctx, const uint8_t *data, size_t len)
{
    struct remoting_connection *c = ctx;

    net_of(c)->buffered_bytes -= c->input.capacity;
    op_buffer_append(&c->input, data, len);
    net_of(c)->buffered_bytes += c->input.capacity;
    if (c->input.failed) {
        drop_input(c, c->input.len);
        leave(c);
    }
    take_input(c);
    return may_begin(c);
}

static void on_gone(void *ctx)
{
    leave(ctx);
}

static void on_stop(void *ctx)
{
    struct remoting_connection *c = ctx;

    c->close_at_ms = clock_mono_ms() + STOP_MS;
    for (struct lane *lane = c->lanes; lane != NULL; lane = lane->next) {
        lane_end_pull(lane);
    }
    make_due(c);
}

static void on_tick(void *ctx, int64_t now_ms)
{
    struct remoting_connection *c = ctx;

    lanes_tick(c, now_ms);
    for (struct lane *lane = c->lanes; lane != NULL; lane = lane->next) {
        if (lane->kind == LANE_BROADCAST && lane_count(lane) > 0) {
            progress_ask(lane, now_ms);
        }
    }
    if (c->rebalance_at_ms != 0 && now_ms >= c->rebalance_at_ms) {
        c->rebalance_at_ms = 0;
        remoting_ask_for_rebalance(c);
    }
    if (c->requests != NULL) {
        c->active_ms = now_ms;
    } else if (now_ms - c->active_ms > net_of(c)->idle_ms) {
        leave(c);
    }
    if (c->close_at_ms != 0) {
        make_due(c);
    }
}

static bool on_accepted(void *ctx, int fd)
{
    static const struct net_stream_events events = {.read = on_read,
                                                    .ended = on_gone,
                                                    .failed = on_gone,
                                                    .stop = on_stop,
                                                    .tick = on_tick};
    struct remoting *server = ctx;
    struct remoting_connection *c = calloc(1, sizeof *c);

    if (c == NULL || (c->stream = net_stream_open(server->config.listener, fd, &events,
                                                  c)) == NULL) {
        free(c);
        return false;
    }
    c->server = server;
    c->active_ms = clock_mono_ms();
    net_stream_local_address(c->stream, &c->local);
    visitor_init(&c->visitor, server->config.door->config.visitors, "rocketmq",
                 net_stream_client(c->stream), NULL);
    (void)visitor_address(&c->visitor, c->name);
    DL_APPEND(server->connections, c);
    return true;
}

/* ---- the port ---- */

static void connection_free(struct remoting_connection *c)
{
    CHECK(c->requests == NULL && c->working == 0);
    net_stream_finish(c->stream);
    remoting_forget_producers(c, NULL);
    if (c->due_prev != NULL) {
        DL_DELETE2(c->server->due, c, due_prev, due_next);
    }
    DL_DELETE(c->server->connections, c);
    c->server->broken -= c->broken_ms != 0;
    drop_input(c, c->input.len);
    arena_done(&c->heartbeat);
    free(c);
}

static bool is_done(const struct remoting_connection *c)
{
    if (c->stream == NULL) {
        return c->requests == NULL && c->working == 0;
    }
    return c->close_at_ms != 0 && c->working == 0 &&
           (!lanes_have_messages(c) || clock_mono_ms() >= c->close_at_ms);
}

static void keep_or_free(struct remoting_connection *c)
{
    const int64_t now_ms = clock_mono_ms();

    if (c->broken_ms == 0) {
        c->broken_ms = now_ms;
        if (c->server->broken++ == 0) {
            c->server->broken_tick_ms = now_ms + TICK_MS;
        }
        drop_input(c, c->input.len);
    }
    resume_expire(c,
                  net_of(c)->stopping || c->server->broken >
                                             c->server->config.listener->connections_max
                      ? INT64_MAX
                      : now_ms);
    if (c->lanes == NULL) {
        connection_free(c);
    }
}

/* They have no stream that would tick. */
static void tick_broken(struct remoting *server)
{
    if (server->broken == 0 || (clock_mono_ms() < server->broken_tick_ms &&
                                !server->config.listener->net->stopping)) {
        return;
    }
    server->broken_tick_ms = clock_mono_ms() + TICK_MS;
    for (struct remoting_connection *c = server->connections; c != NULL; c = c->next) {
        if (c->broken_ms != 0) {
            make_due(c);
        }
    }
}

static void go_on(struct remoting_connection *c)
{
    take_input(c);
    if (c->stream != NULL && is_done(c)) {
        leave(c);
    } else if (is_done(c)) {
        keep_or_free(c);
    }
}

struct remoting *remoting_open(const struct remoting_config *config)
{
    struct remoting *server = calloc(1, sizeof *server);

    if (server == NULL) {
        return NULL;
    }
    server->config = *config;
    server->paused_until_ms = INT64_MAX;
    listener_start(config->listener, on_accepted, server);
    return server;
}

int64_t remoting_turn(void *ctx)
{
    struct remoting *server = ctx;

    remoting_end_pauses(server);
    tick_broken(server);
    while (server->due != NULL) {
        struct remoting_connection *c = server->due;

        DL_DELETE2(server->due, c, due_prev, due_next);
        c->due_prev = NULL;
        go_on(c);
    }
    return rocketmq_turn(server->config.door);
}

int64_t remoting_wake_ms(const struct remoting *server)
{
    if (server == NULL) {
        return INT64_MAX;
    }
    /* A stream that fails at the end of a turn still delivers its last requests. */
    if (server->due != NULL || server->config.door->gathered.count > 0 ||
        remoting_may_admit(server)) {
        return 0;
    }
    return server->broken > 0 && server->broken_tick_ms < server->paused_until_ms
               ? server->broken_tick_ms
               : server->paused_until_ms;
}

bool remoting_is_busy(const void *ctx)
{
    const struct remoting *server = ctx;

    return server->connections != NULL;
}

/* The clients of the cluster are closed, so the leases that are left expire. */
void remoting_close(void *ctx)
{
    struct remoting *server = ctx;

    for (struct remoting_connection *c = server->connections; c != NULL; c = c->next) {
        while (c->lanes != NULL) {
            lane_close(c->lanes, false);
        }
        leave(c);
    }
    remoting_end_pauses(server);
    while (server->connections != NULL) {
        connection_free(server->connections);
    }
    CHECK(server->large_bytes == 0);
    free(server);
}
