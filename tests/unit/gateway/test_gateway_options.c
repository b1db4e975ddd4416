/* test_gateway_options.c: the options of holdfast-gateway, and their table in the docs. */
#include "broker/gateway/options.h"

#include "tests/lib/folder.h"
#include "tests/lib/page.h"
#include "tests/lib/test.h"

#define ARGS_MAX 16

static struct gateway_options options;

/* Words are separated by blanks. */
static enum options_result read(const char *line)
{
    static char words[512];
    char *argv[ARGS_MAX] = {"holdfast-gateway"};
    char *save = NULL;
    int argc = 1;

    (void)snprintf(words, sizeof words, "%s", line);
    for (char *w = strtok_r(words, " ", &save); w != NULL;
         w = strtok_r(NULL, " ", &save)) {
        assert_true(argc < ARGS_MAX - 1);
        argv[argc++] = w;
    }
    return options_read(&options, argc, argv);
}

static void what_is_not_given_has_its_default(void **state)
{
    (void)state;
    assert_int_equal(unsetenv("HOLDFAST_CLUSTER"), 0);
    assert_int_equal(read("--token-file /dev/null"), OPTIONS_WRONG);
    assert_int_equal(read(""), OPTIONS_RUN);
    assert_string_equal(options.cluster, "127.0.0.1:7400");
    assert_string_equal(options.http_listen, "127.0.0.1:7480");
    assert_string_equal(options.beanstalk_listen, "off");
    assert_null(options.tls_cert);
    assert_false(options.auth);
    assert_int_equal(setenv("HOLDFAST_CLUSTER", "a:1", 1), 0);
    assert_int_equal(read("--http-listen [::1]:9"), OPTIONS_RUN);
    assert_string_equal(options.cluster, "a:1");
    assert_string_equal(options.http_listen, "[::1]:9");
}

static void origins_are_checked(void **state)
{
    (void)state;
    assert_int_equal(read("--allow-origin https://a.example/,http://[::1]:3000"),
                     OPTIONS_RUN);
    assert_int_equal(read("--allow-origin * --auth"), OPTIONS_RUN);
    assert_int_equal(read("--allow-origin *"), OPTIONS_WRONG);
    assert_int_equal(read("--allow-origin https://a.example,* --auth"), OPTIONS_WRONG);
    assert_int_equal(read("--allow-origin https://*.example"), OPTIONS_WRONG);
    assert_int_equal(read("--allow-origin https://a.example/app"), OPTIONS_WRONG);
    assert_int_equal(read("--allow-origin a.example"), OPTIONS_WRONG);
    assert_int_equal(read("--allow-origin null"), OPTIONS_WRONG);
    assert_int_equal(read("--allow-origin https://"), OPTIONS_WRONG);
    assert_int_equal(read("--allow-origin ,"), OPTIONS_WRONG);
}

static void each_advertised_address_is_valid_and_named_once(void **state)
{
    (void)state;
    assert_int_equal(read("--remoting-advertise a:1,a:2;b:1,[::1]:1,"), OPTIONS_RUN);
    assert_int_equal(read("--remoting-advertise a:1,a:1"), OPTIONS_WRONG);
    assert_int_equal(read("--remoting-advertise b:1,a:1,c:1;A:01"), OPTIONS_WRONG);
    assert_int_equal(read("--remoting-advertise a:1,b"), OPTIONS_WRONG);
    assert_int_equal(read("--remoting-advertise ,"), OPTIONS_WRONG);
}

static void the_public_url_is_checked_and_normalized(void **state)
{
    static const char *const wrong[] = {"example.org",        "ftp://a",
                                        "https://",           "https://u@a",
                                        "https://a:x",        "https://a:70000",
                                        "https://:1",         "https://a/b?c",
                                        "https://a/b#c",      "https://a//b",
                                        "https://a/../b",     "https://a/v1",
                                        "https://a/queues/b", "https://a/000000000000"};
    char line[64];

    (void)state;
    assert_int_equal(read("--public-url HTTPS://a.example:443/b/mq/"), OPTIONS_RUN);
    assert_true(options.proxy.secure);
    assert_string_equal(options.proxy.host, "a.example");
    assert_string_equal(options.proxy.path, "/b/mq");
    assert_int_equal(read("--public-url http://[::1]:443/"), OPTIONS_RUN);
    assert_string_equal(options.proxy.host, "[::1]:443");
    assert_string_equal(options.proxy.path, "");
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        (void)snprintf(line, sizeof line, "--public-url %s", wrong[i]);
        assert_int_equal(read(line), OPTIONS_WRONG);
    }
}

static void only_trusted_proxies_name_the_client(void **state)
{
    static const char *const cases[][2] = {
        {"192.0.2.1", "192.0.2.1"},
        {"198.51.100.6, 192.0.2.1,10.0.15.255", "192.0.2.1"},
        {"192.0.2.1, 10.0.16.0", "10.0.16.0"},
        {"10.0.0.1, 10.0.0.2", "10.0.0.1"},
        {"user=admin, 192.0.2.1:4711", "192.0.2.1"},
        {"192.0.2.1, unknown", ""},
        {"[2001:DB8:0::1]:4711, ::1", "2001:db8::1"},
        {"::ffff:192.0.2.1", "192.0.2.1"}};

    (void)state;
    assert_int_equal(read("--trusted-proxies proxy.example"), OPTIONS_WRONG);
    assert_int_equal(read("--trusted-proxies 10.0.0.0/33"), OPTIONS_WRONG);
    assert_int_equal(read("--trusted-proxies 10.0.0.0/"), OPTIONS_WRONG);
    assert_int_equal(read("--trusted-proxies ,"), OPTIONS_WRONG);
    assert_int_equal(read("--trusted-proxies 10.0.0.0/20,::1"), OPTIONS_RUN);
    assert_true(proxy_is_trusted(&options.proxy, "::ffff:10.0.0.7"));
    assert_false(proxy_is_trusted(&options.proxy, "127.0.0.1"));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char client[INET6_ADDRSTRLEN] = "";

        proxy_find_client(&options.proxy, cases[i][0], client);
        assert_string_equal(client, cases[i][1]);
    }
}

/* As holdfastd, and tokens must not be read on the way either. */
static void beyond_loopback_it_wants_tls_and_logins(void **state)
{
    (void)state;
    assert_int_equal(read("--http-listen 192.0.2.1:80"), OPTIONS_WRONG);
    assert_int_equal(read("--http-listen 192.0.2.1:80 --auth"), OPTIONS_WRONG);
    assert_int_equal(read("--http-listen 192.0.2.1:80 --tls-cert a --tls-key b"),
                     OPTIONS_WRONG);
    assert_int_equal(read("--http-listen 192.0.2.1:80 --tls-cert a --tls-key b --auth"),
                     OPTIONS_RUN);
    assert_int_equal(read("--http-listen 192.0.2.1:80 --allow-insecure"), OPTIONS_RUN);
    assert_int_equal(read("--grpc-listen 192.0.2.1:80"), OPTIONS_WRONG);
    assert_int_equal(read("--grpc-listen off"), OPTIONS_RUN);
}

static void what_cannot_work_is_refused(void **state)
{
    static const char *const wrong[] = {"--http-listen 7480",
                                        "--grpc-listen 8081",
                                        "--tls-cert a",
                                        "--tls-key b",
                                        "--unknown",
                                        "word",
                                        "--cluster",
                                        "--allow-host *.example.org",
                                        "--allow-host http://mq.example.org"};

    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        if (read(wrong[i]) != OPTIONS_WRONG) {
            fail_msg("'%s' is taken", wrong[i]);
        }
    }
}

static void a_flag_has_several_forms(void **state)
{
    (void)state;
    assert_int_equal(read("--cluster=a:1 --auth --hints no --cluster-tls"),
                     OPTIONS_RUN);
    assert_string_equal(options.cluster, "a:1");
    assert_true(options.auth && !options.hints && options.cluster_tls);
    assert_int_equal(read("--grpc-listen off"), OPTIONS_RUN);
    assert_string_equal(options.grpc_listen, "off");
    assert_int_equal(read("--grpc off"), OPTIONS_WRONG); /* A name must be whole. */
    assert_int_equal(read("--cluster="), OPTIONS_WRONG);
    assert_int_equal(read("--auth=perhaps"), OPTIONS_WRONG);
    assert_int_equal(read("--help=1"), OPTIONS_WRONG);
}

/* The first line of the file `name` of a new folder, as a token. */
static enum options_result read_token(const char *text, size_t len)
{
    char folder[FOLDER_BYTES];
    char line[FOLDER_BYTES + 40];
    enum options_result result;
    FILE *file;

    folder_make(folder);
    (void)snprintf(line, sizeof line, "%s/token", folder);
    file = fopen(line, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(text, 1, len, file), len);
    assert_int_equal(fclose(file), 0);
    (void)snprintf(line, sizeof line, "--token-file %s/token", folder);
    result = read(line);
    folder_remove(folder);
    return result;
}

/* By the reader of the tool and the daemon: a line end of Windows is no part of a secret,
 * UTF-16 is none. */
static void secrets_are_read_as_everywhere(void **state)
{
    (void)state;
    assert_int_equal(read_token("s3cret\r\nmore", 12), OPTIONS_RUN);
    assert_string_equal(options.token, "s3cret");
    assert_int_equal(read_token("s\0003\0\n\0", 6), OPTIONS_WRONG);
    assert_int_equal(read_token("\n", 1), OPTIONS_WRONG);
}

static void the_page_has_each_option(void **state)
{
    struct page page;
    char *rows = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&rows, &size);

    (void)state;
    assert_non_null(out);
    options_rows(out);
    assert_int_equal(fclose(out), 0);
    page_open(&page, HOLDFAST_SOURCE, "docs/gateway-options.md");
    page_table(&page, "| option | default | what it does |", rows,
               "broker/gateway/options.h");
    page_close(&page);
    free(rows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_not_given_has_its_default),
        cmocka_unit_test(origins_are_checked),
        cmocka_unit_test(each_advertised_address_is_valid_and_named_once),
        cmocka_unit_test(the_public_url_is_checked_and_normalized),
        cmocka_unit_test(only_trusted_proxies_name_the_client),
        cmocka_unit_test(beyond_loopback_it_wants_tls_and_logins),
        cmocka_unit_test(what_cannot_work_is_refused),
        cmocka_unit_test(a_flag_has_several_forms),
        cmocka_unit_test(secrets_are_read_as_everywhere),
        cmocka_unit_test(the_page_has_each_option),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
