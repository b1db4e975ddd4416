/* test_peer.c: connections between nodes over real loopback sockets, in plain text and
 * with TLS, and their abuse. */
#include "proto/crc32c.h"
#include "proto/tls.h"
#include "proto/bytes.h"
#include "raftlog/peer/link.h"
#include "tests/lib/certificates.h"
#include "tests/lib/folder.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

/* The peers' clock advances only with the ticks of the loop, so a stalled process misses no
 * timeout. It runs up to TICK_MS times as fast as real time. */
#define TICK_MS 5

static uint64_t clock_ms = 1000000;

uint64_t __wrap_uv_now(const uv_loop_t *loop);

uint64_t __wrap_uv_now(const uv_loop_t *loop)
{
    (void)loop;
    return clock_ms;
}

/* ---- names ---- */

/* The name server of this test: "dual" has an address where nobody listens, and then that of
 * this machine; "slow" is answered when `answered` has a byte. */
static int answered[2];
static int asked;

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **out)
{
    static const char *const hosts[] = {"::1", "127.0.0.1"};
    struct addrinfo *list = NULL;
    char byte;
    bool numeric = strcmp(host, hosts[1]) == 0;

    (void)port;
    if (!numeric && (hints->ai_flags & AI_NUMERICHOST) != 0) {
        return EAI_NONAME;
    }
    __atomic_add_fetch(&asked, 1, __ATOMIC_SEQ_CST);
    if (strcmp(host, "slow") == 0) {
        (void)!read(answered[0], &byte, 1);
        return EAI_FAIL;
    }
    for (int i = 1; i >= numeric; i--) {
        struct addrinfo *a = calloc(1, sizeof *a + sizeof(struct sockaddr_in6));

        if (a == NULL) {
            return EAI_MEMORY;
        }
        a->ai_addr = (struct sockaddr *)(a + 1);
        a->ai_family = i == 0 ? AF_INET6 : AF_INET;
        a->ai_socktype = SOCK_STREAM;
        a->ai_addrlen = i == 0 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
        if (i == 0) {
            (void)uv_ip6_addr(hosts[0], 0, (struct sockaddr_in6 *)a->ai_addr);
        } else {
            (void)uv_ip4_addr(hosts[1], 0, (struct sockaddr_in *)a->ai_addr);
        }
        a->ai_next = list;
        list = a;
    }
    *out = list;
    return 0;
}

void freeaddrinfo(struct addrinfo *info)
{
    while (info != NULL) {
        struct addrinfo *next = info->ai_next;

        free(info);
        info = next;
    }
}

/* One end: a net and what happened to it. */
struct end {
    struct peer_net *net;
    char listen[32];
    char secret[16];
    struct peer_link *link; /* the newest that opened */
    uint64_t peer_disk;     /* of it */
    int opened;
    int closed;
    int frames;
    int refused;
    int notes;
    char note[512]; /* the last one */
    int drained;
    uint64_t absent; /* the node that nobody listens for */
    enum handshake_status status;
    bool proven;
    uint32_t type;
    size_t len;
    uint8_t first;
    int frame_status; /* what the frame callback answers */
    bool pause_each;
    enum handshake_status admit;
};

struct fixture {
    uv_loop_t loop;
    uv_timer_t timer;
    struct end a; /* node 1, disk 1001 */
    struct end b; /* node 2, disk 1002 */
};

static enum handshake_status on_admit(void *ctx, const struct handshake_peer *peer)
{
    struct end *e = ctx;

    (void)peer;
    return e->admit;
}

static void on_opened(void *ctx, struct peer_link *link)
{
    struct end *e = ctx;

    e->opened++;
    e->link = link;
    e->peer_disk = peer_link_peer(link)->disk_id;
}

static int on_frame(void *ctx, struct peer_link *link, uint32_t type,
                    struct slice payload)
{
    struct end *e = ctx;

    e->frames++;
    e->type = type;
    e->len = payload.len;
    e->first = payload.len > 0 ? payload.data[0] : 0;
    if (e->pause_each) {
        peer_link_pause(link);
    }
    return e->frame_status;
}

static void on_drained(void *ctx, struct peer_link *link)
{
    struct end *e = ctx;

    (void)link;
    e->drained++;
}

static void on_closed(void *ctx, struct peer_link *link)
{
    struct end *e = ctx;

    e->closed++;
    if (e->link == link) {
        e->link = NULL;
    }
}

static void on_refused(void *ctx, const struct handshake_peer *wanted,
                       enum handshake_status status, bool proven)
{
    struct end *e = ctx;

    (void)wanted;
    e->refused++;
    e->status = status;
    e->proven = proven;
}

static void on_absent(void *ctx, const struct handshake_peer *wanted)
{
    struct end *e = ctx;

    e->absent = wanted->node;
}

static void on_note(void *ctx, enum raftlog_level level, const char *text)
{
    struct end *e = ctx;

    (void)level;
    (void)snprintf(e->note, sizeof e->note, "%s", text);
    e->notes++;
}

static const struct peer_callbacks callbacks = {
    .admit = on_admit,
    .opened = on_opened,
    .frame = on_frame,
    .drained = on_drained,
    .closed = on_closed,
    .absent = on_absent,
    .refused = on_refused,
    .note = on_note,
};

static void on_timer(uv_timer_t *timer)
{
    struct fixture *f = timer->data;

    clock_ms += TICK_MS;
    if (f->a.net != NULL) {
        peer_net_tick(f->a.net);
    }
    if (f->b.net != NULL) {
        peer_net_tick(f->b.net);
    }
}

/* Of both nets in the second half; NULL: plain text. */
static struct tls_context *tls;
static struct authority *authority;
static struct authority *strangers;
static char folder[FOLDER_BYTES];

static void end_open(struct fixture *f, struct end *e, uint64_t node)
{
    struct peer_config config = {
        .loop = &f->loop,
        .self = {"cluster", e->secret, node, 1000 + node},
        .listen = e->listen,
        .tls = tls,
        .user_timeout_ms = (unsigned)PATIENCE_MS,
        .callbacks = &callbacks,
        .ctx = e,
    };
    char why[256];

    assert_int_equal(peer_net_open(&config, &e->net, why, sizeof why), HF_OK);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    assert_int_equal(uv_loop_init(&f->loop), 0);
    assert_int_equal(uv_timer_init(&f->loop, &f->timer), 0);
    f->timer.data = f;
    assert_int_equal(uv_timer_start(&f->timer, on_timer, 1, 1), 0);
    (void)snprintf(f->a.listen, sizeof f->a.listen, "127.0.0.1:%d", probe_port());
    (void)snprintf(f->b.listen, sizeof f->b.listen, "127.0.0.1:%d", probe_port());
    (void)snprintf(f->a.secret, sizeof f->a.secret, "secret");
    (void)snprintf(f->b.secret, sizeof f->b.secret, "secret");
    end_open(f, &f->a, 1);
    end_open(f, &f->b, 2);
    *state = f;
    return 0;
}

static void on_gone(void *ctx)
{
    struct end *e = ctx;

    e->net = NULL;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    if (f->a.net != NULL) {
        peer_net_close(f->a.net, on_gone, &f->a);
    }
    if (f->b.net != NULL) {
        peer_net_close(f->b.net, on_gone, &f->b);
    }
    uv_close((uv_handle_t *)&f->timer, NULL);
    assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&f->loop), 0);
    assert_null(f->a.net);
    free(f);
    return 0;
}

/* Run the loop until the condition holds; fails the test after PATIENCE_MS. */
#define wait_for(f, condition)                                                         \
    do {                                                                               \
        int64_t until_ = probe_deadline();                                             \
        while (!(condition)) {                                                         \
            assert_true(probe_mono_ms() < until_);                                     \
            (void)uv_run(&(f)->loop, UV_RUN_ONCE);                                     \
        }                                                                              \
    } while (0)

static struct peer_target *dial(struct end *from, const struct end *to,
                                enum handshake_purpose purpose, uint64_t node,
                                uint64_t disk_id)
{
    struct handshake_peer wanted = {.purpose = purpose, .node = node, .disk_id = disk_id};
    struct peer_target *t = peer_target_add(from->net, &wanted, to->listen);

    assert_non_null(t);
    return t;
}

static void send_filled(struct peer_link *l, uint32_t type, int byte, size_t len)
{
    uint8_t *data = malloc(len + 1);

    memset(data, byte, len + 1);
    assert_int_equal(peer_link_send(l, type, data, len), HF_OK);
}

/* Both ends open; frames go both ways over one connection. */
static void frames_go_both_ways(void **state)
{
    struct fixture *f = *state;

    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
    assert_int_equal(f->a.peer_disk, 1002);
    assert_int_equal(f->b.peer_disk, 1001);
    send_filled(f->a.link, 7, 'x', 100);
    send_filled(f->b.link, 8, 'y', 0);
    wait_for(f, f->a.frames == 1 && f->b.frames == 1);
    assert_int_equal(f->b.type, 7);
    assert_int_equal(f->b.len, 100);
    assert_int_equal(f->b.first, 'x');
    assert_int_equal(f->a.type, 8);
    assert_int_equal(f->a.len, 0);
}

static struct peer_target *dial_name(struct end *from, const char *name, const char *listen)
{
    struct handshake_peer wanted = {.purpose = PURPOSE_RAFT, .node = 2, .disk_id = 1002};
    char address[64];
    struct peer_target *t;

    (void)snprintf(address, sizeof address, "%s%s", name, strrchr(listen, ':'));
    t = peer_target_add(from->net, &wanted, address);
    assert_non_null(t);
    return t;
}

/* A name with an address for IPv6 and one for IPv4, and only the second leads to the peer. */
static void every_address_of_a_name_is_tried(void **state)
{
    struct fixture *f = *state;

    (void)dial_name(&f->a, "dual", f->b.listen);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
}

/* The same while the peer may be at a second place as well, and is not. */
static void both_places_and_every_address_are_tried(void **state)
{
    struct fixture *f = *state;
    char elsewhere[64];

    (void)snprintf(elsewhere, sizeof elsewhere, "127.0.0.1:%d", probe_port());
    peer_target_also(dial_name(&f->a, "dual", f->b.listen), elsewhere);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
}

/* A net is gone although a name server has not answered; its answer is for nobody. */
static void the_end_does_not_wait_for_a_name_server(void **state)
{
    struct fixture *f = *state;
    int before = __atomic_load_n(&asked, __ATOMIC_SEQ_CST);

    assert_int_equal(pipe(answered), 0);
    (void)dial_name(&f->a, "slow", f->b.listen);
    wait_for(f, __atomic_load_n(&asked, __ATOMIC_SEQ_CST) > before);
    peer_net_close(f->a.net, on_gone, &f->a);
    wait_for(f, f->a.net == NULL);
    assert_int_equal(write(answered[1], "x", 1), 1);
}

/* A frame of the largest length passes whole, and many in a row stay in order. */
static void the_largest_frame_passes(void **state)
{
    struct fixture *f = *state;
    int i;

    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
    send_filled(f->a.link, 1, 'z', LIMIT_PEER_FRAME_BYTES);
    assert_true(peer_link_unsent(f->a.link) > 0);
    wait_for(f, f->b.frames == 1);
    assert_int_equal(f->b.len, LIMIT_PEER_FRAME_BYTES);
    assert_int_equal(f->b.first, 'z');
    wait_for(f, f->a.drained == 1);
    for (i = 0; i < 1000; i++) {
        send_filled(f->a.link, (uint32_t)i, i & 0xff, (size_t)i);
    }
    wait_for(f, f->b.frames == 1001);
    assert_int_equal(f->b.type, 999);
    assert_int_equal(f->b.len, 999);
}

/* A paused link delivers nothing; resumed, it delivers what waited. */
static void a_paused_link_waits(void **state)
{
    struct fixture *f = *state;
    int i;

    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
    f->b.pause_each = true;
    for (i = 0; i < 5; i++) {
        send_filled(f->a.link, (uint32_t)i, 0, 10);
    }
    for (i = 1; i <= 5; i++) {
        wait_for(f, f->b.frames == i);
        (void)uv_run(&f->loop, UV_RUN_ONCE);
        (void)uv_run(&f->loop, UV_RUN_ONCE);
        assert_int_equal(f->b.frames, i);
        peer_link_resume(f->b.link);
    }
}

static int64_t kernel_timeout_ms(struct peer_link *l)
{
    unsigned value = 0;
    socklen_t len = sizeof value;
    uv_os_fd_t fd;

    assert_int_equal(uv_fileno((uv_handle_t *)&l->tcp, &fd), 0);
    assert_int_equal(getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &value, &len), 0);
    return value;
}

static void a_peer_that_does_not_read_gets_more_time(void **state)
{
    struct fixture *f = *state;
    const int frames = 16;

    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
    assert_int_equal(kernel_timeout_ms(f->a.link), PATIENCE_MS);
    peer_link_pause(f->b.link);
    for (int i = 0; i < frames; i++) {
        send_filled(f->a.link, 7, 'x', 1u << 20);
    }
    wait_for(f, kernel_timeout_ms(f->a.link) == PEER_SLOW_TIMEOUTS * (int64_t)PATIENCE_MS);
    peer_link_resume(f->b.link);
    wait_for(f, f->b.frames == frames && kernel_timeout_ms(f->a.link) == PATIENCE_MS);
}

/* A dialled link is better than an accepted one, but its frames could overtake. */
static void frames_in_order_stay_on_their_link(void **state)
{
    struct fixture *f = *state;
    struct peer_link *accepted;
    struct peer_link *dialled;
    uint64_t id;

    (void)dial(&f->b, &f->a, PURPOSE_RAFT, 1, 1001);
    wait_for(f, f->a.opened == 1);
    accepted = f->a.link;
    id = peer_link_raft_id(accepted);
    assert_ptr_equal(peer_net_choose(f->a.net, id, true), accepted);
    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 2);
    dialled = f->a.link;
    assert_ptr_equal(peer_net_choose(f->a.net, id, true), accepted);
    assert_ptr_equal(peer_net_choose(f->a.net, id, false), dialled);
    assert_ptr_equal(peer_net_choose(f->a.net, id, true), dialled);
    assert_ptr_equal(peer_net_find_clear(f->a.net, id), dialled);
    while (peer_link_unsent(dialled) == 0) {
        send_filled(dialled, 7, 'x', 1u << 20);
    }
    assert_ptr_equal(peer_net_find_clear(f->a.net, id), accepted);
    assert_ptr_equal(peer_net_choose(f->a.net, id, true), dialled);
    peer_link_close(dialled);
    assert_ptr_equal(peer_net_choose(f->a.net, id, true), accepted);
}

/* A node with another secret is refused; the answer proves nothing to it. */
static void another_secret_is_refused(void **state)
{
    struct fixture *f = *state;

    (void)snprintf(f->a.secret, sizeof f->a.secret, "guess");
    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.refused > 0);
    assert_int_equal(f->a.status, HANDSHAKE_WRONG_SECRET);
    assert_false(f->a.proven);
    assert_int_equal(f->b.opened, 0);
    assert_int_equal(f->b.notes, 1);
}

/* A disk that is not there, and an owner that says no, are proven refusals. */
static void refusals_are_proven(void **state)
{
    struct fixture *f = *state;
    struct peer_target *t = dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1003);

    wait_for(f, f->a.refused > 0);
    assert_int_equal(f->a.status, HANDSHAKE_OTHER_DISK);
    assert_true(f->a.proven);
    peer_target_drop(t);
    f->a.refused = 0;
    f->b.admit = HANDSHAKE_REMOVED;
    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.refused > 0);
    assert_int_equal(f->a.status, HANDSHAKE_REMOVED);
    assert_true(f->a.proven);
    assert_int_equal(f->b.opened, 0);
}

/* A target is dialled again when its link breaks, until it is dropped. */
static void a_target_is_dialled_again(void **state)
{
    struct fixture *f = *state;
    struct peer_target *t = dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);

    wait_for(f, f->b.opened == 1);
    peer_link_close(f->b.link);
    wait_for(f, f->b.opened == 2 && f->a.opened == 2);
    assert_int_equal(f->a.closed, 1);
    assert_ptr_equal(peer_target_link(t), f->a.link);
    peer_target_drop(t);
    wait_for(f, f->a.closed == 2 && f->b.closed == 2);
}

/* A peer that comes up later is found. */
static void a_late_peer_is_found(void **state)
{
    struct fixture *f = *state;

    peer_net_close(f->b.net, on_gone, &f->b);
    wait_for(f, f->b.net == NULL);
    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.absent == 2);
    end_open(f, &f->b, 2);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
}

/* A frame that its owner does not want closes the link. */
static void an_unwanted_frame_closes_the_link(void **state)
{
    struct fixture *f = *state;

    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
    f->b.frame_status = HF_E_PROTOCOL;
    send_filled(f->a.link, 7, 'x', 100);
    wait_for(f, f->b.closed == 1 && f->a.closed == 1);
}

/* ---- strangers ---- */

static int stranger(const struct end *to)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    assert_true(fd >= 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons((uint16_t)atoi(strchr(to->listen, ':') + 1));
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

/* What a read finds: 1 = bytes, 0 = the end, -1 = nothing yet. */
static int stranger_read(int fd, void *out, size_t len)
{
    ssize_t n = recv(fd, out, len, 0);

    if (n > 0) {
        return 1;
    }
    return n < 0 && errno == EAGAIN ? -1 : 0;
}

static void wait_end(struct fixture *f, int fd)
{
    uint8_t bytes[256];
    int rc = 1;

    wait_for(f, (rc = stranger_read(fd, bytes, sizeof bytes)) == 0);
    (void)close(fd);
}

/* A stranger who knows the secret: handshake up to the open link. */
static int insider(struct fixture *f, struct end *to)
{
    struct handshake_self self = {"cluster", "secret", 9, 1009, 0};
    struct handshake_peer wanted = {.purpose = PURPOSE_RAFT, .node = 2, .disk_id = 1002};
    uint8_t challenge[HANDSHAKE_CHALLENGE_BYTES];
    uint8_t proof[HANDSHAKE_PROOF_BYTES];
    int opened = to->opened;
    int fd = stranger(to);

    wait_for(f, recv(fd, challenge, sizeof challenge, MSG_PEEK) ==
                    (ssize_t)sizeof challenge);
    assert_int_equal(stranger_read(fd, challenge, sizeof challenge), 1);
    assert_int_equal(handshake_prove(&self, &wanted, challenge, proof), HF_OK);
    assert_int_equal(send(fd, proof, sizeof proof, 0), sizeof proof);
    wait_for(f, to->opened == opened + 1);
    return fd;
}

/* Random bytes before the handshake end the connection and nothing else. */
static void random_bytes_end_the_connection(void **state)
{
    struct fixture *f = *state;
    uint8_t bytes[4096];
    size_t i;
    int round;

    srandom(11);
    for (round = 0; round < 20; round++) {
        int fd = stranger(&f->b);

        for (i = 0; i < sizeof bytes; i++) {
            bytes[i] = (uint8_t)random();
        }
        (void)send(fd, bytes, sizeof bytes, MSG_NOSIGNAL);
        wait_end(f, fd);
    }
    assert_int_equal(f->b.opened, 0);
    assert_int_equal(f->b.notes, 1); /* told once, not twenty times */
    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->b.opened == 1);
}

static void frame_header(uint8_t header[12], uint32_t len, uint32_t type, uint32_t crc)
{
    bytes_put_u32(header, len);
    bytes_put_u32(header + 4, type);
    bytes_put_u32(header + 8, crc);
}

/* After a good handshake: too long, wrong checksum, random bytes. */
static void garbage_after_the_handshake_ends_the_connection(void **state)
{
    struct fixture *f = *state;
    uint8_t bytes[4096];
    size_t i;
    int fd = insider(f, &f->b);

    frame_header(bytes, LIMIT_PEER_FRAME_BYTES + 1, 1, 0);
    assert_int_equal(send(fd, bytes, 12, 0), 12);
    wait_end(f, fd);

    fd = insider(f, &f->b);
    frame_header(bytes, 0xffffffffu, 1, 0);
    assert_int_equal(send(fd, bytes, 12, 0), 12);
    wait_end(f, fd);

    fd = insider(f, &f->b);
    memset(bytes, 'x', sizeof bytes);
    frame_header(bytes, 100, 1, crc32c(0, bytes + 12, 100) ^ 1);
    assert_int_equal(send(fd, bytes, 112, 0), 112);
    wait_end(f, fd);

    srandom(12);
    fd = insider(f, &f->b);
    for (i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)random();
    }
    bytes[0] = 0xff; /* or it might announce a frame that is only not complete */
    assert_int_equal(send(fd, bytes, sizeof bytes, MSG_NOSIGNAL), sizeof bytes);
    wait_end(f, fd);
    assert_int_equal(f->b.frames, 0);
    assert_int_equal(f->b.closed, 4);
}

/* The last frame of the largest length is taken, and no memory for more than it. */
static void a_frame_that_never_ends_holds_one_buffer(void **state)
{
    struct fixture *f = *state;
    uint8_t bytes[12];
    int fd = insider(f, &f->b);
    struct rusage before;
    struct rusage after;

    assert_int_equal(getrusage(RUSAGE_SELF, &before), 0);
    frame_header(bytes, LIMIT_PEER_FRAME_BYTES, 1, 0);
    assert_int_equal(send(fd, bytes, 12, 0), 12);
    (void)uv_run(&f->loop, UV_RUN_ONCE);
    (void)uv_run(&f->loop, UV_RUN_ONCE);
    assert_int_equal(getrusage(RUSAGE_SELF, &after), 0);
    assert_true(after.ru_maxrss - before.ru_maxrss < 20 * 1024);
    (void)close(fd);
    wait_for(f, f->b.closed == 1);
}

/* A thousand connections that say nothing do not keep a real peer out, and end. */
static void idle_strangers_lock_nobody_out(void **state)
{
    struct fixture *f = *state;
    struct rlimit limit;
    int fds[1000];
    uint64_t until;
    int i;

    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = limit.rlim_max < 4096 ? limit.rlim_max : 4096;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    for (i = 0; i < 1000; i++) {
        fds[i] = stranger(&f->b);
        (void)uv_run(&f->loop, UV_RUN_NOWAIT);
    }
    until = clock_ms + 1000;
    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->b.opened == 1);
    assert_true(clock_ms < until);
    for (i = 0; i < 1000; i++) {
        wait_end(f, fds[i]);
    }
    send_filled(f->a.link, 1, 'x', 1);
    wait_for(f, f->b.frames == 1);
}

/* An address that is taken, or is none, is refused with a sentence. */
static void a_bad_listen_address_is_refused(void **state)
{
    struct fixture *f = *state;
    struct peer_net *net;
    char why[256];
    struct peer_config config = {
        .loop = &f->loop,
        .self = {"cluster", "secret", 3, 1003},
        .listen = f->a.listen,
        .callbacks = &callbacks,
        .ctx = &f->a,
    };

    assert_int_equal(peer_net_open(&config, &net, why, sizeof why), HF_E_IO);
    assert_non_null(strstr(why, f->a.listen));
    config.listen = "nonsense";
    assert_int_equal(peer_net_open(&config, &net, why, sizeof why),
                     HF_E_INVALID_ARGUMENT);
}

/* ---- TLS ---- */

static struct tls_context *context_of(struct authority *own, const char *name)
{
    struct certificate_files files = authority_issue(own, name, NULL);
    const struct tls_options o = {.cert = files.cert,
                                  .key = files.key,
                                  .ca = authority_file(authority),
                                  .demand = TLS_DEMAND_ALWAYS};
    struct tls_context *c = NULL;
    char why[TLS_WHY];

    assert_int_equal(tls_context_open(&o, &c, why, sizeof why), HF_OK);
    return c;
}

static int begin_tls(void **state)
{
    (void)state;
    folder_make(folder);
    authority = authority_make(folder, "authority");
    strangers = authority_make(folder, "strangers");
    tls = context_of(authority, "node");
    return 0;
}

static int end_tls(void **state)
{
    (void)state;
    tls_context_close(tls);
    tls = NULL;
    authority_free(authority);
    authority_free(strangers);
    folder_remove(folder);
    return 0;
}

/* A certificate of another authority keeps a node out, and both ends say why. */
static void another_authority_is_refused(void **state)
{
    struct fixture *f = *state;
    struct tls_context *odd = context_of(strangers, "odd");
    struct peer_target *t;

    peer_net_set_tls(f->a.net, odd);
    t = dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.notes > 0 && f->b.notes > 0);
    assert_non_null(strstr(f->b.note, "peer connection from 127.0.0.1:"));
    assert_non_null(strstr(f->b.note, "the peer's certificate (CN=odd) was issued by an untrusted CA (CN=strangers)"));
    assert_non_null(strstr(f->a.note, "does not trust the CA"));
    assert_int_equal(f->a.opened + f->b.opened, 0);
    peer_target_drop(t);
    peer_net_set_tls(f->a.net, tls);
    tls_context_close(odd);
}

/* One with TLS and one without wait for each other: told, and let in by nobody. */
static void plain_text_and_tls_do_not_meet(void **state)
{
    struct fixture *f = *state;
    struct peer_target *t;

    peer_net_set_tls(f->a.net, NULL);
    t = dial(&f->b, &f->a, PURPOSE_RAFT, 1, 1001);
    wait_for(f, strstr(f->b.note, "the peer does not use TLS on this port") != NULL);
    peer_target_drop(t);
    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, strstr(f->a.note, "uses TLS while this node does not") != NULL);
    assert_int_equal(f->a.opened + f->b.opened, 0);
}

/* Links that are up go on with the old certificate, new ones take the new. */
static void a_new_certificate_is_for_new_links(void **state)
{
    struct fixture *f = *state;
    struct tls_context *fresh = context_of(authority, "fresh");

    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
    peer_net_set_tls(f->a.net, fresh);
    send_filled(f->a.link, 7, 'x', 100);
    wait_for(f, f->b.frames == 1);
    assert_int_equal(f->a.closed, 0);
    peer_link_close(f->a.link);
    wait_for(f, f->a.opened == 2 && f->b.opened == 2);
    send_filled(f->b.link, 7, 'x', 100);
    wait_for(f, f->a.frames == 1);
    peer_net_set_tls(f->a.net, tls);
    tls_context_close(fresh);
}

/* Frames around the sizes of a record and of a piece pass their checksum, and use as few
 * records as possible. TLS 1.3 adds 22 bytes to each record. */
static void a_frame_uses_full_records(void **state)
{
    enum { HEADER = 12, RECORD = TLS_RECORD_BYTES, PIECE = TLS_PIECE_BYTES };
    static const size_t totals[] = {HEADER, 4096,      RECORD,    RECORD + 1,
                                    PIECE,  PIECE + 1, 2 * PIECE, 20 * PIECE + 1};
    struct fixture *f = *state;

    (void)dial(&f->a, &f->b, PURPOSE_RAFT, 2, 1002);
    wait_for(f, f->a.opened == 1 && f->b.opened == 1);
    for (int i = 0; i < (int)(sizeof totals / sizeof *totals); i++) {
        size_t len = totals[i] - HEADER;
        uint8_t *data = malloc(len + 1);
        uint64_t in, before, after;

        for (size_t k = 0; k < len; k++) {
            data[k] = (uint8_t)(k % 251);
        }
        peer_net_traffic(f->a.net, &in, &before);
        assert_int_equal(peer_link_send(f->a.link, 7, data, len), HF_OK);
        peer_net_traffic(f->a.net, &in, &after);
        assert_int_equal(after - before, totals[i] + 22 * ((totals[i] + RECORD - 1) / RECORD));
        wait_for(f, f->b.frames == i + 1);
        assert_int_equal(f->b.len, len);
    }
}

#define t(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        t(frames_go_both_ways),
        t(the_largest_frame_passes),
        t(a_paused_link_waits),
        t(a_peer_that_does_not_read_gets_more_time),
        t(frames_in_order_stay_on_their_link),
        t(another_secret_is_refused),
        t(refusals_are_proven),
        t(a_target_is_dialled_again),
        t(a_late_peer_is_found),
        t(every_address_of_a_name_is_tried),
        t(both_places_and_every_address_are_tried),
        t(the_end_does_not_wait_for_a_name_server),
        t(an_unwanted_frame_closes_the_link),
        t(random_bytes_end_the_connection),
        t(garbage_after_the_handshake_ends_the_connection),
        t(a_frame_that_never_ends_holds_one_buffer),
        t(idle_strangers_lock_nobody_out),
        t(a_bad_listen_address_is_refused),
    };

    const struct CMUnitTest tls_tests[] = {
        t(frames_go_both_ways),
        t(the_largest_frame_passes),
        t(a_paused_link_waits),
        t(another_secret_is_refused),
        t(refusals_are_proven),
        t(a_target_is_dialled_again),
        t(a_late_peer_is_found),
        t(an_unwanted_frame_closes_the_link),
        t(random_bytes_end_the_connection),
        t(idle_strangers_lock_nobody_out),
        t(another_authority_is_refused),
        t(plain_text_and_tls_do_not_meet),
        t(a_new_certificate_is_for_new_links),
        t(a_frame_uses_full_records),
    };
    int failed = cmocka_run_group_tests_name("peer", tests, NULL, NULL);

    return failed +
           cmocka_run_group_tests_name("peer with TLS", tls_tests, begin_tls, end_tls);
}
