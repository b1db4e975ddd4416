/* test_tunnel.c: the credit of tunnels between a follower and its leader. The connection between
 * them and what they know of each other are fakes. */
#include "raftlog/node/node.h"
#include "raftlog/tunnel.h"
#include "tests/lib/test.h"

#include <stdlib.h>
#include <string.h>

#define TUNNELS 200U
#define PLENTY  (1U << 20)

enum { FOLLOWER, LEADER };

struct peer_link {
    int to;
};

struct frame {
    STAILQ_ENTRY(frame) next;
    int to;
    uint8_t *payload;
    size_t len;
};

struct stream {
    struct tunnel *ends[2];
    size_t arrived;
};

static struct raftlog nodes[2];
static struct peer_link links[2] = {{LEADER}, {FOLLOWER}};
static STAILQ_HEAD(, frame) wire = STAILQ_HEAD_INITIALIZER(wire);
static struct stream streams[TUNNELS];
static uint32_t opened;
static int64_t now_ms;

int peer_link_send(struct peer_link *l, uint32_t type, uint8_t *payload, size_t len)
{
    struct frame *f = malloc(sizeof *f);

    assert_int_equal(type, FRAME_TUNNEL);
    assert_non_null(f);
    *f = (struct frame){.to = l->to, .len = len};
    f->payload = payload;
    STAILQ_INSERT_TAIL(&wire, f, next);
    return HF_OK;
}

void peer_link_close(struct peer_link *l)
{
    fail_msg("the connection to node %d was closed", l->to);
}

size_t peer_link_unsent(const struct peer_link *l)
{
    (void)l;
    return 0;
}

uint64_t peer_link_raft_id(const struct peer_link *l)
{
    return (uint64_t)l->to;
}

bool peer_link_describe(const struct peer_link *l, struct sockaddr_storage *peer)
{
    (void)l;
    (void)peer;
    return false;
}

struct peer_link *peer_net_find(struct peer_net *n, enum handshake_purpose purpose,
                                uint64_t raft_id)
{
    (void)n;
    (void)purpose;
    (void)raft_id;
    return &links[FOLLOWER];
}

bool report_refuses(const struct raftlog *r, const struct peer_link *l)
{
    (void)r;
    (void)l;
    return false;
}

bool node_leads(const struct raftlog *r)
{
    return r == &nodes[LEADER];
}

bool node_alive(void *raftlog, uint64_t raft_id)
{
    (void)raftlog;
    (void)raft_id;
    return true;
}

static void deliver(void)
{
    while (!STAILQ_EMPTY(&wire)) {
        struct frame *f = STAILQ_FIRST(&wire);

        STAILQ_REMOVE_HEAD(&wire, next);
        assert_int_equal(
            tunnel_on_frame(&nodes[f->to], &links[f->to], slice_of(f->payload, f->len)),
            HF_OK);
        free(f->payload);
        free(f);
    }
}

static void on_opened(void *ctx, struct tunnel *t, struct slice greeting)
{
    (void)ctx;
    (void)greeting;
    streams[opened].ends[LEADER] = t;
    tunnel_set_owner(t, &streams[opened++]);
}

static void on_data(void *owner, struct slice data)
{
    ((struct stream *)owner)->arrived += data.len;
}

static void on_writable(void *owner)
{
    (void)owner;
}

static void on_closed(void *owner)
{
    memset(owner, 0, sizeof(struct stream));
}

static struct stream *open_stream(void)
{
    struct stream *s = &streams[opened];

    s->ends[FOLLOWER] = tunnel_open(&nodes[FOLLOWER], slice_text(""), s);
    deliver();
    assert_non_null(s->ends[LEADER]);
    return s;
}

/* Write as much as the credit allows. Returns how much arrived. */
static size_t flood(struct stream *s, int from)
{
    static const uint8_t bytes[PLENTY];

    s->arrived = 0;
    (void)tunnel_write(s->ends[from], bytes, sizeof bytes);
    deliver();
    return s->arrived;
}

static void consume(struct stream *s, int at, size_t reserved)
{
    tunnel_consumed(s->ends[at], reserved);
    deliver();
}

/* Returns what the last round trip carried. */
static size_t keep_busy(struct stream *s, int rounds)
{
    size_t bytes = 0;

    for (int i = 0; i < rounds; i++) {
        bytes = flood(s, FOLLOWER);
        consume(s, LEADER, 0);
    }
    return bytes;
}

static void stay_quiet(void)
{
    for (int i = 0; i < 2; i++) {
        now_ms += 1000;
        tunnel_tick(&nodes[FOLLOWER], now_ms);
        deliver();
    }
}

static int setup(void **state)
{
    static const struct tunnel_events events = {.opened = on_opened,
                                                .data = on_data,
                                                .writable = on_writable,
                                                .closed = on_closed};

    (void)state;
    memset(nodes, 0, sizeof nodes);
    opened = 0;
    for (int i = 0; i < 2; i++) {
        nodes[i].life.phase = NODE_RUNNING;
        nodes[i].leader_id = LEADER;
        tunnel_listen(&nodes[i], &events, NULL);
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < opened; i++) {
        tunnel_close(streams[i].ends[FOLLOWER]);
    }
    deliver();
    assert_int_equal(nodes[LEADER].tunnels.lent, 0);
    return 0;
}

static void a_large_request_comes_when_the_leader_has_memory_for_it(void **state)
{
    struct stream *s = open_stream();

    (void)state;
    assert_int_equal(flood(s, FOLLOWER), TUNNEL_FIRST_BYTES);
    assert_int_equal(flood(s, FOLLOWER), 0);
    consume(s, LEADER, 200000);
    assert_in_range(flood(s, FOLLOWER), 200000, 200000 + 2 * TUNNEL_FIRST_BYTES);
}

static void responses_have_the_full_window(void **state)
{
    struct stream *s = open_stream();

    (void)state;
    assert_int_equal(flood(s, LEADER), TUNNEL_WINDOW_BYTES);
    consume(s, FOLLOWER, 0);
    assert_int_equal(flood(s, LEADER), TUNNEL_WINDOW_BYTES);
}

static void a_busy_tunnel_has_the_full_window_until_it_falls_quiet(void **state)
{
    struct stream *s = open_stream();

    (void)state;
    assert_int_equal(keep_busy(s, 5), TUNNEL_WINDOW_BYTES);
    stay_quiet();
    assert_int_equal(nodes[LEADER].tunnels.lent, 0);
    assert_int_equal(flood(s, FOLLOWER), TUNNEL_FIRST_BYTES);
}

static void credit_that_is_given_back_may_cross_new_credit(void **state)
{
    struct stream *s = open_stream();

    (void)state;
    (void)keep_busy(s, 2);
    tunnel_tick(&nodes[FOLLOWER], now_ms += 1000);
    tunnel_consumed(s->ends[LEADER], 100000);
    stay_quiet();
    assert_in_range(flood(s, FOLLOWER), TUNNEL_FIRST_BYTES, TUNNEL_WINDOW_BYTES);
    assert_int_equal(keep_busy(s, 7), TUNNEL_WINDOW_BYTES);
}

static void many_busy_tunnels_share_the_pool(void **state)
{
    size_t sum = 0;

    (void)state;
    while (opened < TUNNELS) {
        (void)keep_busy(open_stream(), 5);
    }
    for (int round = 0; round < 20; round++) {
        for (uint32_t i = 0; i < TUNNELS; i++) {
            (void)keep_busy(&streams[i], 1);
        }
    }
    for (uint32_t i = 0; i < TUNNELS; i++) {
        const size_t bytes = flood(&streams[i], FOLLOWER);

        assert_in_range(bytes, TUNNEL_FIRST_BYTES + 1, TUNNEL_WINDOW_BYTES / 2);
        sum += bytes;
    }
    assert_true(sum <= TUNNELS * TUNNEL_FIRST_BYTES + TUNNEL_POOL_BYTES);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_large_request_comes_when_the_leader_has_memory_for_it),
        TEST(responses_have_the_full_window),
        TEST(a_busy_tunnel_has_the_full_window_until_it_falls_quiet),
        TEST(credit_that_is_given_back_may_cross_new_credit),
        TEST(many_busy_tunnels_share_the_pool),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
