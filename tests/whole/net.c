/* net.c: see net.h.
 *
 * Each direction of a connection is a line of pieces; the first of them is on its way,
 * with an event that carries it. A piece that meets a cut is tried again, later and
 * later, as TCP does; when it is too old its connection is over for the sender. */
#include "tests/whole/net.h"

#include "proto/check.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define WINDOW_BYTES    (256u << 10)
#define AGAIN_MS        200 /* first retransmission */
#define AGAIN_MAX_MS    1600
#define SYN_AGAIN_MS    1000
#define PEER_PATIENCE   2000 /* TCP_USER_TIMEOUT between nodes */
#define CLIENT_PATIENCE 30000
#define SLOW_MS         2000
#define KEEPALIVE_MS    1000 /* a machine without power is noticed after it */

struct piece {
    struct piece *next;
    int64_t sent_ms;
    int64_t due_us;
    int64_t again_ms;
    bool last; /* the end of the stream */
    size_t len;
    uint8_t data[];
};

enum end_state { END_LISTENING, END_CONNECTING, END_OPEN };

struct end {
    struct end *all; /* every end there ever was */
    enum end_state state;
    unsigned host;
    unsigned port;     /* listening, or asked for */
    struct end *peer;  /* NULL before it is connected */
    struct end *queue; /* listener: waiting to be accepted, by `next` */
    struct end *next;
    void (*notify)(void *ctx);
    void *ctx;
    bool told; /* an event is on its way to call notify */
    int error;
    bool closed;   /* by its owner */
    bool finished; /* nothing more is sent */
    bool ended;    /* the other side has finished, and all of it is here */
    struct piece *out;
    struct piece **out_end;
    int64_t busy_us; /* A link with a limited rate is sending until then. */
    size_t flying; /* sent, and not read by the other side's owner */
    uint8_t *in;
    size_t in_at, in_len, in_capacity;
};

static struct {
    struct chance chance;
    struct net_weather weather;
    struct end *ends;
    struct end *listeners; /* by `next` */
    bool cut[NET_HOSTS][NET_HOSTS];
    struct net_limits limits[NET_HOSTS];
    bool dark[NET_HOSTS]; /* without power */
} net;

void net_init(uint64_t seed)
{
    net.chance = chance_of(seed, 'n');
}

void net_weather(const struct net_weather *w)
{
    net.weather = *w;
}

void net_cut(unsigned from, unsigned to, bool cut)
{
    net.cut[from][to] = cut;
}

void net_limit(unsigned host, struct net_limits limits)
{
    net.limits[host] = limits;
}

static struct net_limits limits_of(const struct end *e)
{
    const struct net_limits *own = &net.limits[e->host];

    if (e->host == NET_CLIENTS || e->peer->host == NET_CLIENTS) {
        return (struct net_limits){0};
    }
    return own->delay_ms > 0 || own->bytes_per_second > 0 || own->packet_bytes > 0
               ? *own
               : net.limits[e->peer->host];
}

/* When a piece that is sent now has passed the limits. */
static int64_t passed_us(struct end *e, size_t len)
{
    const struct net_limits limits = limits_of(e);

    if (limits.bytes_per_second == 0 || e->busy_us < clockwork_us()) {
        e->busy_us = clockwork_us();
    }
    if (limits.bytes_per_second > 0) {
        e->busy_us += (int64_t)len * 1000000 / limits.bytes_per_second;
    }
    return e->busy_us + limits.delay_ms * 1000;
}

void net_heal(void)
{
    memset(net.limits, 0, sizeof net.limits);
    memset(net.cut, 0, sizeof net.cut);
}

static unsigned host_of(unsigned port)
{
    return port % 100;
}

static bool passes(unsigned from, unsigned to)
{
    return !net.cut[from][to] && !net.dark[from] && !net.dark[to];
}

static int64_t travel_us(void)
{
    int64_t us = chance_below(&net.chance, net.weather.travel_us);

    if (chance_is(&net.chance, net.weather.loss)) {
        us += AGAIN_MS * 1000;
    }
    if (chance_is(&net.chance, net.weather.slow)) {
        us += chance_below(&net.chance, SLOW_MS * 1000);
    }
    return us;
}

/* ---- telling the owner ---- */

static void on_tell(void *ctx)
{
    struct end *e = ctx;

    e->told = false;
    if (!e->closed) {
        e->notify(e->ctx);
    }
}

static void tell(struct end *e)
{
    if (!e->told && !e->closed) {
        e->told = true;
        clockwork_after(0, on_tell, e);
    }
}

static void drop_out(struct end *e)
{
    while (e->out != NULL) {
        struct piece *p = e->out;

        e->out = p->next;
        free(p);
    }
    e->out_end = &e->out;
}

static void fail(struct end *e, int error)
{
    if (e->error == 0) {
        e->error = error;
        drop_out(e);
        tell(e);
    }
}

static struct end *make(enum end_state state, unsigned host, unsigned port,
                        void (*notify)(void *ctx), void *ctx)
{
    struct end *e = calloc(1, sizeof *e);

    CHECK(e != NULL);
    *e = (struct end){.all = net.ends,
                      .state = state,
                      .host = host,
                      .port = port,
                      .notify = notify,
                      .ctx = ctx};
    e->out_end = &e->out;
    net.ends = e;
    return e;
}

/* ---- data ---- */

static void put_in(struct end *e, const uint8_t *data, size_t len)
{
    if (e->in_at == e->in_len) {
        e->in_at = e->in_len = 0;
    }
    if (e->in_len + len > e->in_capacity) {
        e->in_capacity = 2 * (e->in_len + len);
        e->in = realloc(e->in, e->in_capacity);
        CHECK(e->in != NULL);
    }
    memcpy(e->in + e->in_len, data, len);
    e->in_len += len;
}

static void carry(void *ctx);

static void carry_next(struct end *e)
{
    if (e->out != NULL) {
        clockwork_after_us(e->out->due_us - clockwork_us(), carry, e);
    }
}

static int64_t patience_ms(const struct end *e)
{
    return e->host == NET_CLIENTS || e->peer->host == NET_CLIENTS ? CLIENT_PATIENCE
                                                                  : PEER_PATIENCE;
}

static void arrive(struct end *e, struct piece *p)
{
    struct end *to = e->peer;

    e->out = p->next;
    if (e->out == NULL) {
        e->out_end = &e->out;
    }
    if (p->last) {
        to->ended = true;
    } else {
        put_in(to, p->data, p->len);
    }
    free(p);
    tell(to);
    carry_next(e);
}

/* The first piece is due. Without an acknowledgement it is sent again, so both ways
 * must be open. */
static void carry(void *ctx)
{
    struct end *e = ctx;
    struct piece *p = e->out;

    if (p == NULL || e->error != 0) {
        return;
    }
    if (!passes(e->host, e->peer->host) || !passes(e->peer->host, e->host) ||
        (limits_of(e).packet_bytes > 0 && p->len > limits_of(e).packet_bytes)) {
        if (clockwork_now() - p->sent_ms > patience_ms(e)) {
            fail(e, ETIMEDOUT);
            return;
        }
        p->due_us = clockwork_us() + p->again_ms * 1000;
        p->again_ms = p->again_ms < AGAIN_MAX_MS ? 2 * p->again_ms : AGAIN_MAX_MS;
        carry_next(e);
        return;
    }
    if (e->peer->closed || e->peer->error != 0) {
        if (!p->last) {
            fail(e, ECONNRESET);
        } else {
            drop_out(e);
        }
        return;
    }
    arrive(e, p);
}

static void push(struct end *e, const void *data, size_t len, bool last)
{
    struct piece *p = malloc(sizeof *p + len);
    bool first = e->out == NULL;

    CHECK(p != NULL);
    *p = (struct piece){.sent_ms = clockwork_now(),
                        .due_us = passed_us(e, len) + travel_us(),
                        .again_ms = AGAIN_MS,
                        .last = last,
                        .len = len};
    if (len > 0) {
        memcpy(p->data, data, len);
    }
    *e->out_end = p;
    e->out_end = &p->next;
    if (first) {
        carry_next(e);
    }
}

bool net_writable(const struct end *e)
{
    return e->error != 0 || (e->state == END_OPEN && e->flying < WINDOW_BYTES);
}

ssize_t net_send(struct end *e, const void *data, size_t len)
{
    if (e->error != 0 || e->finished) {
        return e->error != 0 ? -e->error : -EPIPE;
    }
    if (!net_writable(e)) {
        return 0;
    }
    if (len > WINDOW_BYTES - e->flying) {
        len = WINDOW_BYTES - e->flying;
    }
    push(e, data, len, false);
    e->flying += len;
    return (ssize_t)len;
}

bool net_readable(const struct end *e)
{
    if (e->state == END_LISTENING) {
        return e->queue != NULL;
    }
    return e->in_at < e->in_len || e->ended || e->error != 0;
}

ssize_t net_receive(struct end *e, void *data, size_t len)
{
    size_t there = e->in_len - e->in_at;

    if (there == 0) {
        return e->error != 0 ? -e->error : e->ended ? 0 : -EAGAIN;
    }
    len = len < there ? len : there;
    memcpy(data, e->in + e->in_at, len);
    e->in_at += len;
    if (e->peer->flying >= WINDOW_BYTES) {
        tell(e->peer);
    }
    e->peer->flying -= len;
    return (ssize_t)len;
}

void net_finish(struct end *e)
{
    if (!e->finished && e->state == END_OPEN && e->error == 0) {
        push(e, NULL, 0, true);
    }
    e->finished = true;
}

void net_close(struct end *e)
{
    if (!e->closed) {
        net_finish(e);
        e->closed = true;
        free(e->in);
        e->in = NULL;
        e->in_at = e->in_len = e->in_capacity = 0;
    }
}

bool net_connecting(const struct end *e)
{
    return e->state == END_CONNECTING && e->error == 0;
}

int net_error(const struct end *e)
{
    return e->error;
}

/* ---- connections ---- */

struct end *net_listen(unsigned port, void (*notify)(void *ctx), void *ctx)
{
    struct end *e = make(END_LISTENING, host_of(port), port, notify, ctx);

    e->next = net.listeners;
    net.listeners = e;
    return e;
}

static struct end *find_listener(unsigned port)
{
    for (struct end *e = net.listeners; e != NULL; e = e->next) {
        if (!e->closed && e->port == port) {
            return e;
        }
    }
    return NULL;
}

static void nobody(void *ctx)
{
    (void)ctx; /* what happens before it is accepted is seen afterwards */
}

static void on_connected(void *ctx)
{
    struct end *e = ctx;

    if (!e->closed && e->state == END_CONNECTING) {
        e->state = END_OPEN;
        tell(e);
    }
}

static void try_connect(void *ctx)
{
    struct end *e = ctx;
    unsigned to = host_of(e->port);
    struct end *listener = find_listener(e->port);
    struct end **at;
    struct end *other;

    if (e->closed) {
        return;
    }
    if (!passes(e->host, to) || !passes(to, e->host)) {
        clockwork_after(SYN_AGAIN_MS, try_connect, e);
        return;
    }
    if (listener == NULL) {
        fail(e, ECONNREFUSED);
        return;
    }
    other = make(END_OPEN, to, 0, nobody, NULL);
    other->peer = e;
    e->peer = other;
    at = &listener->queue;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = other;
    tell(listener);
    clockwork_after_us(travel_us(), on_connected, e);
}

struct end *net_connect(unsigned host, unsigned port, void (*notify)(void *ctx),
                        void *ctx)
{
    struct end *e = make(END_CONNECTING, host, port, notify, ctx);

    clockwork_after_us(travel_us(), try_connect, e);
    return e;
}

struct end *net_accept(struct end *listener, void (*notify)(void *ctx), void *ctx)
{
    struct end *e = listener->queue;

    if (e == NULL) {
        return NULL;
    }
    listener->queue = e->next;
    e->next = NULL;
    e->notify = notify;
    e->ctx = ctx;
    tell(e);
    return e;
}

/* ---- what happens to machines ---- */

void net_process_ended(unsigned host)
{
    for (struct end *e = net.ends; e != NULL; e = e->all) {
        if (e->host == host && !e->closed) {
            for (struct end *q = e->queue; q != NULL; q = q->next) {
                net_close(q);
            }
            net_close(e);
        }
    }
}

void net_reset(unsigned a, unsigned b)
{
    for (struct end *e = net.ends; e != NULL; e = e->all) {
        if (e->host == a && !e->closed && e->peer != NULL && e->peer->host == b) {
            struct end *peer = e->peer;

            fail(e, ECONNRESET);
            fail(peer, ECONNRESET);
        }
    }
}

static void on_silence(void *ctx)
{
    fail(ctx, ETIMEDOUT);
}

void net_power(unsigned host, bool on)
{
    net.dark[host] = !on;
    for (struct end *e = net.ends; !on && e != NULL; e = e->all) {
        if (e->host == host && !e->closed) {
            drop_out(e); /* it was in this machine's memory */
            e->finished = true;
            net_close(e);
            if (e->peer != NULL && !e->peer->closed) {
                clockwork_after(KEEPALIVE_MS, on_silence, e->peer);
            }
        }
    }
}
