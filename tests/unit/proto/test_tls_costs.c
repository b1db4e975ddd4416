/* test_tls_costs.c: the work that TLS adds to plain text, counted and not timed. */
#include "proto/client/link.h"
#include "proto/limits.h"
#include "proto/tls.h"
#include "tests/lib/test.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <poll.h>

#define RESPONSE_BYTES (128u << 10)
#define RESPONSES      8u

static uint8_t room[1u << 20];

/* ---- OpenSSL's record buffers, recognized by their size ---- */

struct block {
    _Alignas(max_align_t) size_t bytes;
};

static unsigned buffers_made;
static int buffers_held;

static void *counted_realloc(void *old, size_t bytes, const char *file, int line)
{
    struct block *b = old != NULL ? (struct block *)old - 1 : NULL;

    (void)file;
    (void)line;
    buffers_held -= b != NULL && b->bytes >= TLS_RECORD_BYTES;
    if (bytes == 0) {
        free(b);
        return NULL;
    }
    b = realloc(b, sizeof *b + bytes);
    assert_non_null(b);
    b->bytes = bytes;
    buffers_made += bytes >= TLS_RECORD_BYTES;
    buffers_held += bytes >= TLS_RECORD_BYTES;
    return b + 1;
}

static void *counted_malloc(size_t bytes, const char *file, int line)
{
    return counted_realloc(NULL, bytes, file, line);
}

static void counted_free(void *old, const char *file, int line)
{
    (void)counted_realloc(old, 0, file, line);
}

/* ---- the client's socket: it holds what the test puts into `incoming` ---- */

static struct slice incoming;

ssize_t recv(int fd, void *data, size_t capacity, int flags)
{
    size_t n = capacity < incoming.len ? capacity : incoming.len;

    (void)fd;
    (void)flags;
    if (n == 0) {
        errno = EAGAIN;
        return -1;
    }
    memcpy(data, incoming.data, n);
    incoming = slice_of(incoming.data + n, incoming.len - n);
    return (ssize_t)n;
}

/* ---- two ends after their handshake ---- */

struct pair {
    struct tls *client;
    struct tls *server;
    struct link link;
};

static void feed(struct tls *from, struct tls *to)
{
    tls_feed(to, tls_out(from)->data, tls_out(from)->len);
    tls_out(from)->len = 0;
}

static struct tls *open_end(const struct tls_options *options, enum tls_end end)
{
    struct tls_context *context;
    char why[TLS_WHY];
    struct tls *t;

    assert_int_equal(tls_context_open(options, &context, why, sizeof why), HF_OK);
    t = tls_open(context, end, NULL);
    assert_non_null(t);
    tls_context_close(context);
    return t;
}

static int setup(void **state)
{
    struct pair *p = calloc(1, sizeof *p);
    size_t n;

    p->client = open_end(&(struct tls_options){.insecure = true}, TLS_CONNECT);
    p->server = open_end(&(struct tls_options){.own = true}, TLS_ACCEPT);
    for (int turn = 0; turn < 3; turn++) {
        feed(p->client, p->server);
        assert_int_equal(tls_read(p->server, room, sizeof room, &n), HF_OK);
        feed(p->server, p->client);
        assert_int_equal(tls_read(p->client, room, sizeof room, &n), HF_OK);
    }
    assert_true(tls_established(p->client) && tls_established(p->server));
    p->link = (struct link){.state = LINK_OPEN, .fd = -1, .tls = p->client};
    frame_reader_init(&p->link.in, LIMIT_FRAME_BYTES);
    *state = p;
    return 0;
}

static int teardown(void **state)
{
    struct pair *p = *state;

    frame_reader_done(&p->link.in);
    tls_close(p->client);
    tls_close(p->server);
    free(p);
    return 0;
}

/* ---- records ---- */

/* The call that finds no more input allocates nothing, and an idle connection holds no buffer. */
static void a_small_record_takes_one_buffer_at_each_end(void **state)
{
    struct pair *p = *state;
    int held = buffers_held; /* OpenSSL may have global tables of this size */
    size_t n;

    buffers_made = 0;
    assert_int_equal(tls_write(p->client, "request", 7), HF_OK);
    feed(p->client, p->server);
    assert_int_equal(tls_read(p->server, room, sizeof room, &n), HF_OK);
    assert_int_equal(n, 7);
    assert_int_equal(tls_read(p->server, room, sizeof room, &n), HF_OK);
    assert_int_equal(n, 0);
    assert_in_range(buffers_made, 1, 2);
    assert_int_equal(buffers_held, held);
    tls_close(p->client);
    tls_close(p->server);
    p->client = p->server = NULL;
    assert_int_equal(buffers_held, held);
}

/* Callers parse and resize their buffers after each read, so a read must not stop early. */
static void one_read_decrypts_all_records(void **state)
{
    struct pair *p = *state;
    size_t n;

    for (int i = 0; i < 10; i++) {
        assert_int_equal(tls_write(p->client, room, 20000), HF_OK);
    }
    feed(p->client, p->server);
    assert_int_equal(tls_read(p->server, room, sizeof room, &n), HF_OK);
    assert_int_equal(n, 200000);
}

/* The error queue belongs to the thread, which the application shares with the client. */
static void an_error_of_the_application_does_not_end_the_connection(void **state)
{
    struct pair *p = *state;
    size_t n;

    assert_int_equal(tls_write(p->server, "response", 8), HF_OK);
    tls_out(p->server)->len--; /* the record is incomplete */
    feed(p->server, p->client);
    ERR_raise(ERR_LIB_USER, 1);
    assert_int_equal(tls_read(p->client, room, sizeof room, &n), HF_OK);
}

/* ---- the client's link ---- */

static void append_responses(struct op_buffer *out, unsigned count, size_t bytes)
{
    for (unsigned i = 0; i < count; i++) {
        size_t begin = frame_begin(out);

        memset(room, (int)i, bytes);
        op_buffer_append(out, room, bytes);
        assert_int_equal(frame_end(out, begin), HF_OK);
    }
}

/* Takes the complete responses, checks them, and returns the new total. */
static unsigned take_responses(struct link *l, unsigned count, size_t bytes)
{
    struct slice message;

    while (link_next(l, &message) == HF_OK && message.data != NULL) {
        memset(room, (int)count++, bytes);
        assert_int_equal(message.len, bytes);
        assert_int_equal(memcmp(message.data, room, bytes), 0);
    }
    return count;
}

/* Polls that the link needs for 20 bursts of large responses. */
static unsigned polls_for_bursts(struct link *l, struct tls *server)
{
    struct op_buffer burst = {0};
    unsigned polls = 0;
    char why[TLS_WHY];

    append_responses(&burst, RESPONSES, RESPONSE_BYTES);
    for (int i = 0; i < 20; i++) {
        unsigned count = 0;

        incoming = slice_of(burst.data, burst.len);
        if (l->tls != NULL) {
            tls_out(server)->len = 0;
            assert_int_equal(tls_write(server, burst.data, burst.len), HF_OK);
            incoming = slice_of(tls_out(server)->data, tls_out(server)->len);
        }
        for (; incoming.len > 0; polls++) {
            assert_int_equal(link_on_poll(l, POLLIN, 0, why, sizeof why), HF_OK);
            count = take_responses(l, count, RESPONSE_BYTES);
        }
        assert_int_equal(count, RESPONSES);
    }
    op_buffer_done(&burst);
    return polls;
}

/* The application acks what one poll brought, so smaller polls mean smaller batches. */
static void a_poll_brings_as_much_as_in_plain_text(void **state)
{
    struct pair *p = *state;
    struct link plain = {.state = LINK_OPEN, .fd = -1};
    unsigned with_tls = polls_for_bursts(&p->link, p->server);
    unsigned without;

    frame_reader_init(&plain.in, LIMIT_FRAME_BYTES);
    without = polls_for_bursts(&plain, NULL);
    frame_reader_done(&plain.in);
    print_message("polls: %u with TLS, %u without\n", with_tls, without);
    assert_true(with_tls <= without + without / 4);
}

/* Responses and the end of the stream arrive in one read: neither is lost. */
static void responses_before_the_end_arrive(void **state)
{
    struct pair *p = *state;
    struct op_buffer *records = tls_out(p->server);
    struct op_buffer responses = {0};
    char why[TLS_WHY] = "";

    append_responses(&responses, 3, 3000);
    assert_int_equal(tls_write(p->server, responses.data, responses.len), HF_OK);
    op_buffer_done(&responses);
    tls_end(p->server);
    incoming = slice_of(records->data, records->len);
    assert_int_equal(link_on_poll(&p->link, POLLIN, 0, why, sizeof why), HF_E_CLOSED);
    assert_int_equal(take_responses(&p->link, 0, 3000), 3);
    assert_true(why[0] != '\0');
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_small_record_takes_one_buffer_at_each_end,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(one_read_decrypts_all_records, setup, teardown),
        cmocka_unit_test_setup_teardown(
            an_error_of_the_application_does_not_end_the_connection, setup, teardown),
        cmocka_unit_test_setup_teardown(a_poll_brings_as_much_as_in_plain_text, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(responses_before_the_end_arrive, setup,
                                        teardown),
    };

    if (CRYPTO_set_mem_functions(counted_malloc, counted_realloc, counted_free) != 1) {
        return 1;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
