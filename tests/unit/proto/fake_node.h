/* fake_node.h: scripted nodes for tests of the client. They speak the real protocol over socket
 * pairs, and run whenever the client polls. The clock is virtual: a poll that finds nothing moves
 * it to its timeout. To be included by one source file, which is linked with malloc, calloc,
 * realloc, connect, poll and clock_gettime wrapped. */
#ifndef HF_TESTS_FAKE_NODE_H
#define HF_TESTS_FAKE_NODE_H

#include "proto/client/client.h"
#include "proto/clock.h"
#include "proto/frame.h"
#include "tests/lib/test.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define FAKE_NODES 8
#define FAKE_CONNS 16
#define SEEN_MAX   4096

/* ---- allocations that fail: the linker leads the program's own here ---- */

void *__real_malloc(size_t bytes);
void *__real_calloc(size_t count, size_t bytes);
void *__real_realloc(void *p, size_t bytes);
void *__wrap_malloc(size_t bytes);
void *__wrap_calloc(size_t count, size_t bytes);
void *__wrap_realloc(void *p, size_t bytes);

static unsigned fail_at; /* the allocation of the client that fails, 0 = none */
static unsigned allocations;

static bool allocation_fails(void)
{
    return fail_at != 0 && ++allocations == fail_at;
}

void *__wrap_malloc(size_t bytes)
{
    return allocation_fails() ? NULL : __real_malloc(bytes);
}

void *__wrap_calloc(size_t count, size_t bytes)
{
    return allocation_fails() ? NULL : __real_calloc(count, bytes);
}

void *__wrap_realloc(void *p, size_t bytes)
{
    return allocation_fails() ? NULL : __real_realloc(p, bytes);
}

/* ---- the clock ---- */

#define WALL_S  1700000000
#define POLL_US 10 /* Time passes even for a client that never waits. */

static int64_t clock_us = 1000000000;
static int64_t next_poll_delay_us; /* as if the process were preempted there */

int __wrap_clock_gettime(clockid_t clock, struct timespec *out);

int __wrap_clock_gettime(clockid_t clock, struct timespec *out)
{
    out->tv_sec = clock_us / 1000000 + (clock == CLOCK_REALTIME ? WALL_S : 0);
    out->tv_nsec = clock_us % 1000000 * 1000;
    return 0;
}

static int64_t now_ms(void)
{
    return clock_system()->mono_ms(clock_system()->ctx);
}

/* ---- a fake node ---- */

enum act { ACT_REPLY, ACT_SILENT, ACT_CLOSE, ACT_GARBAGE, ACT_HOLD };

struct fake;
/* Decide what to do with a request that is not HELLO, PING or NODE_STATUS; fill the
 * reply. */
typedef enum act (*fake_fn)(struct fake *f, const struct op_request *request,
                            struct op_reply *reply);

struct seen {
    enum op_code op;
    uint64_t sequence;
    uint32_t epoch;
    uint8_t session[16];
    uint8_t attempt[16];
    int64_t wait_ms;
    uint32_t credit;
    enum settle_kind kind;
    uint8_t receipt; /* the first byte of the first one */
    struct optional_ms delay; /* of the first one */
};

struct fake_conn {
    int fd;
    struct frame_reader in;
    struct op_buffer out; /* what the socket has not taken yet */
};

struct fake {
    uint16_t port;
    char address[32];
    bool frozen; /* reads nothing: like a stopped process */
    bool wants_login;
    bool holds; /* who asks for a leader of a later term is answered by fake_elect */
    unsigned asked; /* so often that was asked */
    uint64_t question;
    struct fake_conn *asker;
    uint64_t node;
    uint64_t leader_id;
    char leader[32];
    uint64_t term;
    struct op_member members[4];
    uint32_t member_count;
    struct fake_conn conns[FAKE_CONNS];
    fake_fn on_request;
    int step;                   /* for scripts */
    struct fake *next;          /* whom a script makes the leader */
    struct seen seen[SEEN_MAX]; /* the requests handed to on_request */
    unsigned seen_count;
    struct op_request held[8]; /* ACT_HOLD: answered later, last first */
    unsigned held_count;
    unsigned accepted;
    struct fake_conn *conn; /* whose request a script sees */
};

static struct fake *fakes[FAKE_NODES]; /* those that run */

static void flush_conn(struct fake_conn *c)
{
    ssize_t n = c->out.len > 0 ? send(c->fd, c->out.data, c->out.len, MSG_NOSIGNAL) : 0;

    if (n > 0) {
        c->out.len -= (size_t)n;
        memmove(c->out.data, c->out.data + n, c->out.len);
    }
}

static void put_reply(struct fake_conn *c, const struct op_reply *reply)
{
    size_t begin = frame_begin(&c->out);

    assert_true(c->fd >= 0);
    assert_int_equal(op_encode_reply(reply, &c->out), HF_OK);
    assert_int_equal(frame_end(&c->out, begin), HF_OK);
    flush_conn(c);
}

static void drop_conn(struct fake_conn *c)
{
    close(c->fd);
    frame_reader_done(&c->in);
    op_buffer_done(&c->out);
    *c = (struct fake_conn){.fd = -1};
}

#define LEVEL_OF_FAKE 255u /* Every request passes the client's check. */

static void own_question(struct fake *f, const struct op_request *request,
                         struct op_reply *reply)
{
    if (request->op == OP_HELLO) {
        reply->hello.version = 1;
        reply->hello.server = slice_text("fake");
        reply->hello.node = f->node;
        reply->hello.leader_id = f->leader_id;
        reply->hello.leader = slice_text(f->leader);
        reply->hello.term = f->term;
        reply->hello.level = reply->hello.level_highest = LEVEL_OF_FAKE;
        reply->hello.frame_bytes_max = LIMIT_FRAME_BYTES;
        if (f->wants_login) {
            reply->hello.auth = slice_text("password");
        }
    } else if (request->op == OP_NODE_STATUS) {
        reply->node_status.node = f->node;
        reply->node_status.cluster = slice_text("test");
        reply->node_status.version = slice_text("0");
        reply->node_status.state =
            slice_text(f->leader_id == f->node ? "leader" : "follower");
        reply->node_status.level = reply->node_status.level_highest = LEVEL_OF_FAKE;
        reply->node_status.term = f->term;
        reply->node_status.leader_id = f->leader_id;
        reply->node_status.leader = slice_text(f->leader);
        reply->node_status.members = f->members;
        reply->node_status.member_count = f->member_count;
    }
}

static void note_seen(struct fake *f, const struct op_request *r)
{
    struct seen *s = &f->seen[f->seen_count % SEEN_MAX];

    memset(s, 0, sizeof *s);
    s->op = r->op;
    if (r->op == OP_SEND) {
        s->sequence = r->send.sequence;
        s->epoch = r->send.epoch;
        if (r->send.session.len == 16) {
            memcpy(s->session, r->send.session.data, 16);
        }
    } else if (r->op == OP_TX) {
        s->sequence = r->tx.sequence;
        s->epoch = r->tx.epoch;
        if (r->tx.session.len == 16) {
            memcpy(s->session, r->tx.session.data, 16);
        }
    } else if (r->op == OP_HEARTBEAT && r->heartbeat.attempt.len == 16) {
        memcpy(s->attempt, r->heartbeat.attempt.data, 16);
        memcpy(s->session, r->heartbeat.session.data, 16);
    } else if (r->op == OP_SUBSCRIBE) {
        s->credit = r->subscribe.credit;
        memcpy(s->attempt, r->subscribe.attempt.data, 16);
    } else if (r->op == OP_CREDIT) {
        s->credit = r->credit.credit;
    } else if (r->op == OP_SETTLE) {
        s->kind = r->settle.kind;
        s->receipt = r->settle.entries[0].receipt.data[0];
        s->delay = r->settle.entries[0].delay;
    } else if (r->op == OP_RECEIVE) {
        s->wait_ms = r->receive.wait_ms;
        if (r->receive.attempt.len == 16) {
            memcpy(s->attempt, r->receive.attempt.data, 16);
        }
    }
    f->seen_count++;
}

static void reply_held(struct fake *f, struct fake_conn *c)
{
    while (f->held_count > 0) {
        struct op_request *r = &f->held[--f->held_count];
        struct op_send_result result = {.id = {1, r->send.sequence},
                                        .state = MESSAGE_READY};
        struct op_reply reply = {.id = r->id, .op = r->op};

        reply.send.results = &result;
        reply.send.count = 1;
        put_reply(c, &reply);
    }
}

static void serve(struct fake *f, struct fake_conn *c, struct slice message,
                  struct arena *arena)
{
    struct op_request request;
    struct op_error error;
    struct op_reply reply;
    enum act act = ACT_REPLY;

    arena_reset(arena);
    memset(&reply, 0, sizeof reply);
    assert_int_equal(op_decode_request(message, arena, &request, NULL, &error), HF_OK);
    reply.id = request.id;
    reply.op = request.op;
    reply.stamp.term = f->term;
    if (f->holds && request.op == OP_NODE_STATUS &&
        request.node_status.after_term >= f->term) {
        f->asked++;
        f->question = request.id;
        f->asker = c;
        act = ACT_SILENT;
    } else if (request.op == OP_HELLO || request.op == OP_NODE_STATUS ||
               request.op == OP_PING) {
        own_question(f, &request, &reply);
    } else {
        note_seen(f, &request);
        f->conn = c;
        act = f->on_request(f, &request, &reply);
    }
    if (act == ACT_REPLY) {
        put_reply(c, &reply);
    } else if (act == ACT_CLOSE) {
        drop_conn(c);
    } else if (act == ACT_GARBAGE) {
        (void)!send(c->fd, "\0\0\0\3\xc1\xc1\xc1", 7, MSG_NOSIGNAL);
    } else if (act == ACT_HOLD) {
        f->held[f->held_count++] = request;
        if (f->held_count == 3) {
            reply_held(f, c);
        }
    }
}

/* False if nothing had arrived. */
static bool read_conn(struct fake *f, struct fake_conn *c, struct arena *arena)
{
    struct slice message;
    uint8_t *room;
    size_t capacity;
    ssize_t n;

    assert_int_equal(frame_reader_reserve(&c->in, &room, &capacity), HF_OK);
    n = recv(c->fd, room, capacity, MSG_DONTWAIT);
    if (n <= 0) {
        if (n == 0 || errno != EAGAIN) {
            drop_conn(c);
        }
        return false;
    }
    frame_reader_commit(&c->in, (size_t)n);
    while (c->fd >= 0 && frame_reader_next(&c->in, &message) == HF_OK &&
           message.data != NULL) {
        serve(f, c, message, arena);
    }
    return true;
}

/* Every node handles all that has arrived. */
static void fakes_run(void)
{
    unsigned client_fail_at = fail_at;
    struct arena arena;

    fail_at = 0;
    arena_init(&arena, 8u << 20);
    for (int n = 0; n < FAKE_NODES; n++) {
        struct fake *f = fakes[n];

        for (int i = 0; f != NULL && !f->frozen && i < FAKE_CONNS; i++) {
            while (f->conns[i].fd >= 0 && read_conn(f, &f->conns[i], &arena)) {
            }
            flush_conn(&f->conns[i]);
        }
    }
    arena_done(&arena);
    fail_at = client_fail_at;
}

/* Replaces the client's socket by one end of a pair, which delivers without any delay. */
static void accept_conn(struct fake *f, int client_fd)
{
    int pair[2];
    int i = 0;

    while (f->conns[i].fd >= 0) {
        assert_true(++i < FAKE_CONNS); /* more connections than any test should make */
    }
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    assert_int_equal(dup2(pair[0], client_fd), client_fd);
    close(pair[0]);
    f->conns[i].fd = pair[1];
    frame_reader_init(&f->conns[i].in, LIMIT_FRAME_BYTES);
    f->accepted++;
}

int __wrap_connect(int fd, const struct sockaddr_in *address, socklen_t len);
int __real_poll(struct pollfd *fds, nfds_t count, int timeout_ms);
int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms);

int __wrap_connect(int fd, const struct sockaddr_in *address, socklen_t len)
{
    (void)len;
    for (int n = 0; n < FAKE_NODES; n++) {
        if (fakes[n] != NULL && fakes[n]->port == ntohs(address->sin_port)) {
            accept_conn(fakes[n], fd);
            return 0;
        }
    }
    errno = ECONNREFUSED;
    return -1;
}

int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    int ready;

    clock_us += POLL_US + next_poll_delay_us;
    next_poll_delay_us = 0;
    fakes_run();
    ready = __real_poll(fds, count, 0);
    if (ready == 0) {
        assert_true(timeout_ms >= 0); /* or the client would wait for ever */
        clock_us += timeout_ms * 1000ll;
    }
    return ready;
}

static enum act answer_ok(struct fake *f, const struct op_request *request,
                          struct op_reply *reply);

/* Node number `node`, that follows nobody yet and answers everything with success. */
static struct fake *fake_start(uint64_t node)
{
    struct fake *f = calloc(1, sizeof *f);

    assert_non_null(f);
    f->node = node;
    f->term = 1;
    f->on_request = answer_ok;
    for (int i = 0; i < FAKE_CONNS; i++) {
        f->conns[i].fd = -1;
    }
    f->port = (uint16_t)(10000 + node);
    snprintf(f->address, sizeof f->address, "127.0.0.1:%u", f->port);
    assert_true(node < FAKE_NODES);
    fakes[node] = f;
    return f;
}

/* Like kill -9. What it saw can still be read. */
static void fake_kill(struct fake *f)
{
    fakes[f->node] = NULL;
    for (int i = 0; i < FAKE_CONNS; i++) {
        if (f->conns[i].fd >= 0) {
            drop_conn(&f->conns[i]);
        }
    }
}

static void fake_free(struct fake *f)
{
    fake_kill(f);
    free(f);
}

static void fake_freeze(struct fake *f)
{
    f->frozen = true;
}

/* `of` may lead itself. */
static void fake_lead(struct fake *f, const struct fake *of, uint64_t term)
{
    f->leader_id = of->node;
    snprintf(f->leader, sizeof f->leader, "%s", of->address);
    f->term = term;
}

/* It leads now, and tells who has asked. */
__attribute__((unused)) static void fake_elect(struct fake *f)
{
    const struct op_request request = {.op = OP_NODE_STATUS};
    struct op_reply reply = {.op = OP_NODE_STATUS};

    fake_lead(f, f, f->term + 1);
    reply.id = f->question;
    own_question(f, &request, &reply);
    put_reply(f->asker, &reply);
}

static void fake_script(struct fake *f, fake_fn fn)
{
    f->on_request = fn;
}

/* ---- scripts ---- */

static struct op_send_result many[LIMIT_BATCH];
static struct op_settle_result settled[LIMIT_BATCH];
static struct op_bucket bucket[] = {{1000, 3}, {5000, 4}};

static enum act answer_ok(struct fake *f, const struct op_request *request,
                          struct op_reply *reply)
{
    (void)f;
    switch (request->op) {
    case OP_SESSION_OPEN:
        reply->session_open.epoch = 7;
        reply->session_open.next_sequence = 1;
        break;
    case OP_SEND:
        for (uint32_t i = 0; i < request->send.count; i++) {
            many[i] = (struct op_send_result){.id = {1, request->send.sequence},
                                              .state = MESSAGE_READY};
        }
        reply->send.results = many;
        reply->send.count = request->send.count;
        break;
    case OP_SETTLE:
        reply->settle.results = settled;
        reply->settle.count = request->settle.count;
        break;
    case OP_KICK:
        reply->count.count = 3;
        break;
    case OP_MODIFY:
        reply->modify.state_before = MESSAGE_SCHEDULED;
        reply->modify.count = 1;
        break;
    case OP_SCHEDULE_COUNT:
        reply->schedule_count.buckets = bucket;
        reply->schedule_count.bucket_count = 2;
        reply->schedule_count.bucket_ms = request->schedule_count.bucket_ms;
        reply->schedule_count.total = request->schedule_count.from.set ? 7 : 9;
        reply->schedule_count.more = true;
        break;
    default:
        break;
    }
    return ACT_REPLY;
}

static enum act answer_not_leader(struct fake *f, const struct op_request *request,
                                  struct op_reply *reply)
{
    (void)request;
    reply->error.status = HF_E_NOT_LEADER;
    reply->error.leader = slice_text(f->leader);
    reply->error.leader_id = f->leader_id;
    return ACT_REPLY;
}

/* ---- two or three nodes and a client ---- */

struct bed {
    struct fake *a, *b;
    struct hf_client *client;
    struct hf_error error;
};

static void open_client(struct bed *bed, const char *cluster, int64_t timeout_ms)
{
    struct hf_options options;

    hf_options_init(&options);
    options.timeout_ms = timeout_ms;
    options.name = "tester";
    assert_int_equal(hf_client_open(cluster, &options, &bed->client, &bed->error),
                     HF_OK);
}

/* a leads in term 1, b follows it; the client knows both. */
static void bed_open(struct bed *bed, int64_t timeout_ms)
{
    char cluster[80];

    memset(bed, 0, sizeof *bed);
    bed->a = fake_start(1);
    bed->b = fake_start(2);
    fake_lead(bed->a, bed->a, 1);
    fake_lead(bed->b, bed->a, 1);
    fake_script(bed->b, answer_ok);
    bed->a->next = bed->b;
    snprintf(cluster, sizeof cluster, "%s,%s", bed->a->address, bed->b->address);
    open_client(bed, cluster, timeout_ms);
}

static void bed_close(struct bed *bed)
{
    hf_client_close(bed->client);
    fake_free(bed->a);
    fake_free(bed->b);
}

static int bed_teardown(void **state)
{
    bed_close(*state);
    return 0;
}

#endif
