/* test_gateway_http.c: the HTTP server never sends a response that lacks one of its headers. */
#include "broker/gateway/net/http.h"

#include "broker/gateway/net/proxy.h"
#include "broker/gateway/net/stream.h"
#include "proto/status.h"
#include "tests/lib/test.h"

#include <unistd.h>

static void handle(void *ctx, struct http_request *request)
{
    const char *value = strcmp(request->path, "/invalid") == 0 ? "a\nb" : "here";

    (void)ctx;
    if (strcmp(request->path, "/no-memory") == 0) {
        request->arena.max_bytes = request->arena.used_bytes;
    }
    http_add_header(request, "Location", value);
    http_answer_text(request, 201, "created");
}

static void on_answered(void *ctx, const struct http_request *request, unsigned code,
                        uint64_t us)
{
    (void)ctx;
    (void)request;
    (void)code;
    (void)us;
}

/* Serve one request, and return the response. */
static const char *ask(const char *path)
{
    static char response[1024];
    static const struct proxy_config no_proxy;
    struct listener listener = {.name = "HTTP", .connections_max = 1};
    const struct http_config config = {.listener = &listener,
                                       .proxy = &no_proxy,
                                       .handle = handle,
                                       .answered = on_answered};
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int server = socket(AF_INET, SOCK_STREAM, 0);
    int client = socket(AF_INET, SOCK_STREAM, 0);
    socklen_t len = sizeof address;
    struct http *http;
    struct net net;
    uv_loop_t loop;
    char text[64];
    ssize_t n;

    /* The bound socket reserves a port, which the listener may share. */
    assert_int_equal(
        setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    assert_int_equal(bind(server, (struct sockaddr *)&address, len), 0);
    assert_int_equal(getsockname(server, (struct sockaddr *)&address, &len), 0);
    (void)snprintf(text, sizeof text, "127.0.0.1:%u", ntohs(address.sin_port));
    assert_int_equal(uv_loop_init(&loop), 0);
    net_init(&net, &loop, 60000);
    assert_int_equal(listener_open(&listener, &net, text, response, sizeof response),
                     HF_OK);
    http = http_open(&config);
    assert_non_null(http);

    assert_int_equal(connect(client, (struct sockaddr *)&address, len), 0);
    assert_true(dprintf(client, "GET %s HTTP/1.0\r\n\r\n", path) > 0);
    while ((n = recv(client, response, sizeof response - 1, MSG_DONTWAIT)) < 0) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        (void)http_turn(http);
    }
    response[n] = '\0';

    http_abort(http);
    http_close(http);
    net_done(&net);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    assert_int_equal(close(client), 0);
    assert_int_equal(close(server), 0);
    return response;
}

static void a_header_without_memory_fails_the_response(void **state)
{
    (void)state;
    assert_non_null(strstr(ask("/"), "\r\nLocation: here\r\n"));
    assert_non_null(strstr(ask("/no-memory"), " 503 "));
}

static void a_header_that_the_library_rejects_closes_the_connection(void **state)
{
    (void)state;
    assert_string_equal(ask("/invalid"), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_header_without_memory_fails_the_response),
        cmocka_unit_test(a_header_that_the_library_rejects_closes_the_connection),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
