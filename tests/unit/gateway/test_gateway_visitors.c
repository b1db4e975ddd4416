/* test_gateway_visitors.c: the programs behind a gateway are told apart, in bounded memory. */
#include "broker/gateway/net/visitors.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <netinet/in.h>
#include <unistd.h>

static void the_longest_silent_visitor_makes_room(void **state)
{
    const struct op_request send = {.op = OP_SEND,
                                    .send = {.queue = slice_text("q"), .count = 2}};
    const struct visitor_figures *v;
    struct op_connection_use uses[USAGE_PLACES];
    struct visitors all = {0};
    struct visitor one;
    unsigned count = 0;
    char user[16];

    (void)state;
    visitor_init(&one, &all, "sqs", NULL, "a\xff\nb");
    for (unsigned i = 0; i < 3000; i++) {
        (void)snprintf(user, sizeof user, "u%u", i);
        visitor_note(&one, "steady", &send, NULL);
        visitor_note(&one, user, &send, NULL);
    }
    v = visitors_next(&all, NULL);
    assert_string_equal(v->user, "steady");
    assert_string_equal(v->who.program, "a??b");
    assert_int_equal(usage_list(&v->usage, uses), 1);
    assert_int_equal(uses[0].sent, 6000);
    for (; v != NULL; v = visitors_next(&all, v)) {
        count++;
    }
    assert_int_equal(count, VISITORS_MAX);
    visitors_done(&all);
}

static void connect_pair(int *near, int *far)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int port = socket(AF_INET, SOCK_STREAM, 0);

    at.sin_port = htons(probe_port());
    assert_int_equal(setsockopt(port, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)),
                     0);
    assert_int_equal(bind(port, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(listen(port, 1), 0);
    *far = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(*far, (struct sockaddr *)&at, sizeof at), 0);
    *near = accept(port, NULL, NULL);
    close(port);
}

static void pass(int from, int to, size_t bytes)
{
    char text[16] = "";

    assert_int_equal(write(from, text, bytes), bytes);
    assert_int_equal(recv(to, text, bytes, MSG_WAITALL), bytes);
}

static void a_socket_and_its_bytes_belong_to_its_last_user(void **state)
{
    const struct op_request send = {.op = OP_SEND};
    const struct visitor_figures *ann;
    const struct visitor_figures *bob;
    struct visitor_socket first;
    struct visitors all = {0};
    struct visitor one;
    int near;
    int far;

    (void)state;
    connect_pair(&near, &far);
    pass(far, near, 5);
    visitor_socket_init(&first, near);
    visitor_init(&one, &all, "api", &first, NULL);
    visitor_note(&one, "ann", &send, NULL);
    pass(near, far, 7);
    visitor_note(&one, "bob", &send, NULL);
    pass(near, far, 1);
    pass(near, far, 2);
    ann = visitors_next(&all, NULL);
    bob = visitors_next(&all, ann);
    assert_int_equal(visitor_traffic(ann).bytes_in, 5);
    assert_int_equal(visitor_traffic(ann).bytes_out, 7);
    assert_int_equal(visitor_traffic(bob).bytes_out, 3);
    assert_int_equal(visitor_disconnect(ann), 0);
    assert_int_equal(visitor_disconnect(bob), 1);
    assert_int_equal(read(far, &(char){0}, 1), 0);
    visitor_waits(&one, "ann");
    assert_int_equal(visitor_traffic(ann).sockets, 1);
    visitors_done(&all);
    visitor_socket_done(&first); /* it may outlive its visitor */
    close(near);
    close(far);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_longest_silent_visitor_makes_room),
        cmocka_unit_test(a_socket_and_its_bytes_belong_to_its_last_user)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
