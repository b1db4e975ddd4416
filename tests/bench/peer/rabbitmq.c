/* rabbitmq.c: the load on quorum queues, with confirms and manual acks.
 *
 * The node through which a queue is declared leads it. AMQP does not answer an ack,
 * so an ack counts when it is written; the prefetch bounds how many are under way. */
#include "tests/bench/peer/load.h"

#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_tcp_socket.h>
#endif
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>

#define CHANNEL       1
#define UNACKED_BYTES (1u << 20) /* a consumer acks after reading this much */
#define TAGS_MAX      (1u << 16) /* how far a confirm may overtake another */

struct link {
    amqp_connection_state_t amqp;
    int port;
    uint64_t confirmed;   /* every send up to this tag is confirmed */
    bool ahead[TAGS_MAX]; /* a ring of the later tags that are confirmed too */
};

static void must(int status, const char *what)
{
    if (status != AMQP_STATUS_OK) {
        load_fail(what, amqp_error_string2(status));
    }
}

static void must_reply(amqp_rpc_reply_t reply, const char *what)
{
    if (reply.reply_type != AMQP_RESPONSE_NORMAL) {
        must(reply.library_error, what);
        load_fail(what, "refused by the server");
    }
}

static struct link *connect_to(int port)
{
    struct link *link = load_allocate(sizeof *link);

    link->port = port;
    link->amqp = amqp_new_connection();
    must(amqp_socket_open(amqp_tcp_socket_new(link->amqp), LOAD_HOST, port), "connect");
    must_reply(amqp_login(link->amqp, "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0,
                          AMQP_SASL_METHOD_PLAIN, "guest", "guest"),
               "log in");
    amqp_channel_open(link->amqp, CHANNEL);
    must_reply(amqp_get_rpc_reply(link->amqp), "open a channel");
    return link;
}

/* The library writes each frame alone. While the socket is corked they share packets. */
static void cork(struct link *link, int on)
{
    setsockopt(amqp_get_sockfd(link->amqp), IPPROTO_TCP, TCP_CORK, &on, sizeof on);
}

static bool buffered(struct link *link)
{
    return amqp_frames_enqueued(link->amqp) || amqp_data_in_buffer(link->amqp);
}

/* The library's own timeouts count whole milliseconds: too coarse for even spacing. */
static bool readable(struct link *link, int64_t wait_us)
{
    struct pollfd fd = {.fd = amqp_get_sockfd(link->amqp), .events = POLLIN};
    struct timespec wait = {.tv_sec = wait_us / 1000000,
                            .tv_nsec = wait_us % 1000000 * 1000};

    return buffered(link) || ppoll(&fd, 1, &wait, NULL) > 0;
}

static amqp_frame_t next_frame(struct link *link, uint8_t type)
{
    amqp_frame_t frame;

    must(amqp_simple_wait_frame(link->amqp, &frame), "read");
    if (frame.frame_type != type) {
        load_fail("read", "unexpected type of frame");
    }
    return frame;
}

/* Borrows the method's fields until the buffers are released. */
static const void *next_method(struct link *link, amqp_method_number_t id)
{
    amqp_method_t method = next_frame(link, AMQP_FRAME_METHOD).payload.method;

    if (method.id != id) {
        load_fail("unexpected method", amqp_method_name(method.id));
    }
    return method.decoded;
}

struct link *peer_create_queues(int port, unsigned count, bool light)
{
    struct link *admin = connect_to(port);
    amqp_table_entry_t type = {
        .key = amqp_cstring_bytes("x-queue-type"),
        .value.kind = AMQP_FIELD_KIND_UTF8,
        .value.value.bytes = amqp_cstring_bytes("quorum"),
    };
    amqp_table_t arguments = {.num_entries = 1, .entries = &type};

    (void)light; /* this client never holds a request back */
    for (unsigned i = 0; i < count; i++) {
        amqp_queue_declare(admin->amqp, CHANNEL, amqp_cstring_bytes(load_queue_name(i)),
                           0, 1, 0, 0, arguments);
        must_reply(amqp_get_rpc_reply(admin->amqp), "declare a queue");
    }
    return admin;
}

void peer_purge(struct link *admin, const char *queue)
{
    amqp_queue_purge(admin->amqp, CHANNEL, amqp_cstring_bytes(queue));
    must_reply(amqp_get_rpc_reply(admin->amqp), "purge a queue");
}

void peer_delete_queues(struct link *admin, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        amqp_queue_delete(admin->amqp, CHANNEL, amqp_cstring_bytes(load_queue_name(i)),
                          0, 0);
        must_reply(amqp_get_rpc_reply(admin->amqp), "delete a queue");
    }
}

struct link *peer_open_producer(const struct link *admin)
{
    struct link *link = connect_to(admin->port);

    amqp_confirm_select(link->amqp, CHANNEL);
    must_reply(amqp_get_rpc_reply(link->amqp), "ask for confirms");
    return link;
}

struct link *peer_open_consumer(const struct link *admin, struct share share,
                                unsigned window)
{
    struct link *link = connect_to(admin->port);

    amqp_basic_qos(link->amqp, CHANNEL, 0, (uint16_t)window, 0);
    must_reply(amqp_get_rpc_reply(link->amqp), "set the prefetch");
    for (unsigned i = 0; i < share.count; i++) {
        amqp_basic_consume(link->amqp, CHANNEL,
                           amqp_cstring_bytes(load_queue_name(share.first + i)),
                           amqp_empty_bytes, 0, 0, 0, amqp_empty_table);
        must_reply(amqp_get_rpc_reply(link->amqp), "consume");
    }
    return link;
}

void peer_send(struct link *link, struct runner *runner, unsigned count)
{
    const amqp_basic_properties_t properties = {
        ._flags = AMQP_BASIC_DELIVERY_MODE_FLAG,
        .delivery_mode = AMQP_DELIVERY_PERSISTENT,
    };

    cork(link, 1);
    for (unsigned i = 0; i < count; i++) {
        struct message message = load_next_message(runner);
        amqp_bytes_t body = {.len = message.len, .bytes = (void *)message.body};

        must(amqp_basic_publish(link->amqp, CHANNEL, amqp_empty_bytes,
                                amqp_cstring_bytes(message.queue), 0, 0, &properties,
                                body),
             "publish");
    }
    cork(link, 0);
}

/* Different queues confirm out of order. Returns how many sends are newly confirmed. */
static unsigned confirm(struct link *link, const amqp_basic_ack_t *ack)
{
    uint64_t first = ack->multiple ? link->confirmed + 1 : ack->delivery_tag;
    unsigned count = 0;

    if (ack->delivery_tag - link->confirmed >= TAGS_MAX) {
        load_fail("confirm", "the tag is out of range");
    }
    for (uint64_t tag = first; tag <= ack->delivery_tag; tag++) {
        count += !link->ahead[tag % TAGS_MAX];
        link->ahead[tag % TAGS_MAX] = true;
    }
    while (link->ahead[(link->confirmed + 1) % TAGS_MAX]) {
        link->ahead[++link->confirmed % TAGS_MAX] = false;
    }
    return count;
}

unsigned peer_confirmed(struct link *link, int64_t wait_us)
{
    unsigned count = 0;

    for (bool more = readable(link, wait_us); more; more = buffered(link)) {
        count += confirm(link, next_method(link, AMQP_BASIC_ACK_METHOD));
    }
    amqp_maybe_release_buffers(link->amqp);
    return count;
}

unsigned peer_consume(struct link *link, struct runner *runner)
{
    uint64_t tags[LOAD_WINDOW_MAX];
    unsigned count = 0;
    size_t bytes = 0;

    if (!readable(link, LOAD_WAIT_MS * INT64_C(1000))) {
        return 0;
    }
    do {
        const amqp_basic_deliver_t *next = next_method(link, AMQP_BASIC_DELIVER_METHOD);

        tags[count++] = next->delivery_tag;
        size_t len = next_frame(link, AMQP_FRAME_HEADER).payload.properties.body_size;
        amqp_bytes_t start = next_frame(link, AMQP_FRAME_BODY).payload.body_fragment;

        for (size_t got = start.len; got < len;) {
            got += next_frame(link, AMQP_FRAME_BODY).payload.body_fragment.len;
        }
        load_received(runner, start.bytes, len);
        bytes += len;
    } while (count < LOAD_WINDOW_MAX && bytes < UNACKED_BYTES && buffered(link));
    cork(link, 1);
    for (unsigned i = 0; i < count; i++) {
        must(amqp_basic_ack(link->amqp, CHANNEL, tags[i], 0), "ack");
    }
    cork(link, 0);
    amqp_maybe_release_buffers(link->amqp);
    return count;
}
