/* test_gateway_push.c: the parts of push delivery that do no I/O: addresses, the allow-list, the
 * table of responses, the breaker and signatures. Nothing here connects or resolves a name. */
#include "broker/gateway/push/address.h"
#include "broker/gateway/push/allow.h"
#include "broker/gateway/push/breaker.h"
#include "broker/gateway/push/sign.h"
#include "tests/lib/test.h"

#include <errno.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* ---- addresses ---- */

static struct push_address address(const char *text, uint16_t port)
{
    struct push_address a;

    assert_true(push_address_parse(text, port, &a));
    return a;
}

static void expect(const char *addresses, const char *allowed,
                   enum push_verdict verdict)
{
    static const struct push_own_ports none = {0};
    char text[64];

    for (int len; sscanf(addresses, "%63s%n", text, &len) == 1; addresses += len) {
        const struct push_address a = address(text, 80);

        if (push_address_judge(&a, allowed, &none) != verdict) {
            fail_msg("%s with addresses=%s is not judged %d", text, allowed, verdict);
        }
    }
}

static void public_addresses_pass(void **state)
{
    (void)state;
    expect(
        "1.0.0.0 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 126.255.255.255 "
        "128.0.0.0 169.253.255.255 169.255.0.0 172.15.255.255 172.32.0.0 192.169.0.0 "
        "223.255.255.255 2600::1 2a00::1 ::ffff:11.0.0.1 64:ff9b::11.0.0.1 "
        "2002:b00:1::",
        "", PUSH_ADDRESS_OK);
}

static void private_addresses_need_their_range(void **state)
{
    static const char private[] =
        "10.0.0.0 10.255.255.255 100.64.0.0 127.0.0.1 127.255.255.255 172.16.0.0 "
        "172.31.255.255 192.168.0.1 192.0.0.1 198.18.0.1 224.0.0.1 255.255.255.255 ::1 "
        "fc00::1 fd12::1 fec0::1 ff02::1 2001::1 2001:db8::1 64:ff9b:1::1";
    static const char wrapped[] =
        "::ffff:10.2.0.1 ::10.2.0.1 ::ffff:0:10.2.0.1 64:ff9b::10.2.0.1 2002:a02:1::1";

    (void)state;
    expect(private, "", PUSH_ADDRESS_PRIVATE);
    expect(private, "0.0.0.0/0,::/0", PUSH_ADDRESS_OK);
    expect(wrapped, "10.3.0.0/16", PUSH_ADDRESS_PRIVATE);
    expect(wrapped, "10.2.0.0/16", PUSH_ADDRESS_OK);
}

static void metadata_addresses_must_be_named_singly(void **state)
{
    (void)state;
    expect(
        "169.254.169.254 169.254.0.0 169.254.255.255 fe80::1 febf::1 100.100.100.200 "
        "168.63.129.16 192.0.0.192 fd00:ec2::254 fd20:ce::254 0.0.0.0 :: "
        "::ffff:169.254.169.254 64:ff9b::169.254.169.254 2002:a9fe:a9fe::",
        "0.0.0.0/0,::/0,169.254.0.0/16,169.254.169.254/31,fe80::/10",
        PUSH_ADDRESS_RESERVED);
    expect("169.254.7.7 ::ffff:169.254.7.7 fe80::7", "169.254.7.7,fe80::7/128",
           PUSH_ADDRESS_OK);
    expect("169.254.7.8", "169.254.7.7", PUSH_ADDRESS_RESERVED);
}

static void own_ports_are_refused_on_every_address_of_their_machine(void **state)
{
    const struct push_address ports[] = {address("0.0.0.0", 443),
                                         address("10.0.0.2", 7400)};
    const struct push_address interfaces[] = {address("10.0.0.1", 0)};
    const struct push_own_ports own = {ports, COUNT(ports), interfaces,
                                       COUNT(interfaces)};
    static const struct {
        const char *ip;
        uint16_t port;
        bool own;
    } rows[] = {{"10.0.0.1", 443, true},  {"127.0.0.9", 443, true},
                {"::1", 443, true},       {"64:ff9b::10.0.0.2", 7400, true},
                {"10.0.0.2", 443, false}, {"10.0.0.1", 7400, false},
                {"11.0.0.1", 443, false}};

    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        const struct push_address a = address(rows[i].ip, rows[i].port);

        assert_int_equal(push_address_judge(&a, "::/0", &own),
                         rows[i].own ? PUSH_ADDRESS_OWN_PORT : PUSH_ADDRESS_OK);
    }
}

/* ---- the allow-list ---- */

static struct config_error error;

static FILE *open_text(const char *text)
{
    return fmemopen((void *)text, strlen(text), "r");
}

static FILE *open_known(const char *path)
{
    static const char *const files[][2] = {
        {"/etc/h/good", "\xef\xbb\xbf# a\r\nAuthorization: Bearer a b \r\n\r\nX-B:1"},
        {"/etc/h/bare", "\nhunter2\n"},
        {"/etc/h/ours", "holdfast-delivery: 0\n"},
        {"/c.pem", "-----BEGIN CERTIFICATE-----\n"}};

    for (size_t i = 0; i < COUNT(files); i++) {
        if (strcmp(path, files[i][0]) == 0) {
            return open_text(files[i][1]);
        }
    }
    errno = ENOENT;
    return NULL;
}

static struct allow_list *read_list(const char *text)
{
    FILE *in = open_text(text);
    struct allow_list *list = allow_list_read(in, "/etc/h/allow", open_known, &error);

    assert_int_equal(fclose(in), 0);
    return list;
}

static const struct allow_line *find(const struct allow_list *list, const char *queue,
                                     const char *text)
{
    const struct allow_line *line;
    struct parsed_url url;

    assert_null(parsed_url_init(&url, text, false));
    line = allow_list_find(list, slice_text(queue), &url);
    parsed_url_done(&url);
    return line;
}

static void a_line_permits_only_its_queues_and_destination(void **state)
{
    static const struct {
        const char *queue, *url;
        bool permitted;
    } rows[] = {{"mail", "https://app.example.org/jobs/", true},
                {"mail", "HTTPS://App.Example.org:443/jobs/a/b?c=/../d", true},
                {"mail", "https://app.example.org/jobs", true},
                {"mail", "https://app.example.org/jobs2", false},
                {"mail", "https://app.example.org/Jobs/", false},
                {"mail", "https://app.example.org/?/jobs/", false},
                {"mail", "https://app.example.org:444/jobs/", false},
                {"mail", "http://app.example.org:443/jobs/", false},
                {"mail", "https://app.example.org.example.net/jobs/", false},
                {"mail2", "https://app.example.org/jobs/", false},
                {"sub/a", "http://a.b.example.org:8080/x", true},
                {"sub/a", "http://example.org:8080/", false},
                {"sub/a", "http://badexample.org:8080/", false},
                {"any", "https://example.net/x", true},
                {"any", "https://example.net:8443/x", false},
                {"local", "http://[::1]:9/", true},
                {"local", "http://[::2]:9/", false}};
    struct allow_list *list =
        read_list("\xef\xbb\xbf# queues destination\r\n\r\n"
                  "  mail\thttps://app.example.org/jobs/  \t # ours\r\n"
                  "sub/*\xc2\xa0http://*.example.org:8080 addresses=10.2.0.0/16,::1 "
                  "headers=good\r\n"
                  "any https://* ca=/c.pem\nlocal http://[::1]:*");
    static const char headers[] = "Authorization: Bearer a b\0X-B:1";
    const struct allow_line *line;

    (void)state;
    assert_non_null(list);
    for (size_t i = 0; i < COUNT(rows); i++) {
        if ((find(list, rows[i].queue, rows[i].url) != NULL) != rows[i].permitted) {
            fail_msg("%s %s", rows[i].queue, rows[i].url);
        }
    }
    line = find(list, "sub/a", "http://a.example.org:8080");
    assert_string_equal(line->addresses, "10.2.0.0/16,::1");
    assert_true(slice_equal(line->headers, slice_of(headers, sizeof headers)));
    allow_list_release(list);
}

static void a_url_that_servers_read_differently_is_refused(void **state)
{
    static const char *const urls[] = {"http://name@h/",
                                       "http://@h/",
                                       "http://h/#",
                                       "http://h/a/../b",
                                       "http://h/a/.",
                                       "http://h/a/%2e%2E/b",
                                       "http://h/a/..%2fb",
                                       "http://h/a/..\\b",
                                       "http://h/a/..;x/b",
                                       "http://h/a/%252e%252e",
                                       "http://h/a/%25%32%65",
                                       "http://h/a b",
                                       "http://h/\r\nX: y",
                                       "ftp://h/",
                                       "file:///etc/passwd",
                                       "h/a",
                                       "http://h:0/",
                                       "http://[fe80::1%25lo]/",
                                       "http://\xc3\xa9.example/"};
    struct parsed_url url;

    (void)state;
    for (size_t i = 0; i < COUNT(urls); i++) {
        if (parsed_url_init(&url, urls[i], false) == NULL) {
            fail_msg("%s was accepted", urls[i]);
        }
        parsed_url_done(&url);
    }
    assert_null(parsed_url_init(&url, "http://0x7f.1/.well-known/a..b/...", false));
    assert_string_equal(url.host, "127.0.0.1");
    parsed_url_done(&url);
}

static void an_error_names_the_line_and_the_cause(void **state)
{
    static const char *const rows[][2] = {
        {"mail", "needs queues and a destination"},
        {"https://h/", "needs queues and a destination"},
        {"ma[il https://h/", "not a pattern"},
        {"mail h.example.org", "must begin with http"},
        {"mail https://h/?a=b", "has a query"},
        {"mail https://h/jobs/*", "a * can stand only"},
        {"mail https://a*.example.org/", "a * can stand only"},
        {"mail https://h/ addresses=10.0.0.0/33", "'10.0.0.0/33' is not an address"},
        {"mail https://h/ addresses = ::1", "addresses has no value"},
        {"mail https://h/ addresses=::1 addresses=::2", "given twice"},
        {"mail https://h/ insecure=yes", "'insecure' is not an option"},
        {"mail https://h/ ca=gone", "/etc/h/gone: No such file"},
        {"mail https://h/ ca=good", "has no line with CERTIFICATE"},
        {"mail https://h/ cert=/c.pem", "belong together"},
        {"mail https://h/ proxy=socks5://p:1", "proxy's URL is invalid"},
        {"mail https://h/ proxy=http://p", "it has no port"},
        {"mail https://h/ headers=bare", "line 2 of bare is not a header"},
        {"mail https://h/ headers=ours", "which the gateway sets"}};
    char text[256];

    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        (void)snprintf(text, sizeof text, "a http://h\r\n\r\n%s\r\nb http://h",
                       rows[i][0]);
        assert_null(read_list(text));
        assert_string_equal(error.what, "push-allow file /etc/h/allow, line 3");
        if (strstr(error.why, rows[i][1]) == NULL) {
            fail_msg("%s: %s", rows[i][0], error.why);
        }
    }
}

/* ---- responses and the breaker ---- */

static struct push_ruling ruling_of(unsigned status, const char *retry_after)
{
    struct push_answer answer = {.left = status != 1,
                                 .status = status == 1 ? 0 : status};
    struct push_settings settings;
    struct push_ruling ruling;

    push_settings_init(&settings);
    (void)snprintf(answer.retry_after, sizeof answer.retry_after, "%s", retry_after);
    push_answer_judge(&answer, &settings, 784111777000,
                      &ruling); /* 1994-11-06 08:49:37 */
    return ruling;
}

static void only_some_statuses_count_for_the_breaker(void **state)
{
    char text[8];

    (void)state;
    assert_true(ruling_of(0, "").counts);
    for (unsigned status = 200; status < 1000; status++) {
        (void)snprintf(text, sizeof text, "%u", status);
        assert_int_equal(ruling_of(status, "").counts,
                         text[0] == '3' || strstr("401 403 404 405 410 429 502 503 504",
                                                  text) != NULL);
    }
}

static void retry_after_is_seconds_or_a_date(void **state)
{
    static const struct {
        const char *text;
        int64_t seconds;
    } rows[] = {{"7", 7},
                {"0", 1},
                {"99999999999999999999999", 3600},
                {"Sun, 06 Nov 1994 08:50:37 GMT", 60},
                {"Sunday, 06-Nov-94 08:50:37 GMT", 60},
                {"Sun Nov  6 08:50:37 1994", 60},
                {"Sun, 06 Nov 1994 07:00:00 GMT", 1},
                {"-5", 0},
                {"5s", 0},
                {"", 0}};

    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_int_equal(ruling_of(503, rows[i].text).retry_after_ms,
                         rows[i].seconds * 1000);
    }
}

static void a_reason_does_not_repeat_the_path_of_the_url(void **state)
{
    const struct push_settings settings = {.url = "http://h/hooks/a-secret?key=b"};
    const struct push_answer missing = {
        .left = true, .status = 404, .text = "no /hooks/a-secret, no /hooks/a-secret"};
    const struct push_answer moved = {
        .left = true, .status = 301, .location = "https://h/hooks/a-secret/?key=b"};
    struct push_ruling ruling;

    (void)state;
    push_answer_judge(&missing, &settings, 0, &ruling);
    assert_string_equal(ruling.reason, "404 no /..., no /...");
    push_answer_judge(&moved, &settings, 0, &ruling);
    assert_string_equal(ruling.reason, "301 redirect to https://h/.../");
}

/* Status 1: the request did not leave. */
static enum breaker_action note(struct breaker *b, unsigned status, bool first,
                                bool probe)
{
    const struct push_ruling ruling = ruling_of(status, "");
    const struct breaker_event event = {&ruling, status,        first,
                                        probe,   b->steps_back, b->good};

    return breaker_note(b, &event, 0);
}

static void five_first_deliveries_in_a_row_hold(void **state)
{
    struct breaker b = {0};

    (void)state;
    for (int i = 0; i < 20; i++) {
        assert_int_equal(note(&b, i % 5 == 4 ? 500 : 503, true, false),
                         BREAKER_NOTHING);
        assert_int_equal(note(&b, 503, false, false), BREAKER_NOTHING);
    }
    for (int i = 0; i < 5; i++) {
        assert_int_equal(note(&b, i < 2 ? 503 : 410, true, false),
                         i < 4 ? BREAKER_NOTHING : BREAKER_HOLD);
    }
    assert_int_equal(b.same, 3);
    assert_int_equal(note(&b, 410, false, true), BREAKER_HOLD);
    assert_int_equal(b.same, 1);
    assert_int_equal(note(&b, 500, false, true), BREAKER_RECOVER);
}

static void requests_that_hang_beside_good_ones_do_not_hold(void **state)
{
    const struct push_ruling timeout = ruling_of(0, "");
    const struct breaker_event hung = {.ruling = &timeout, .first_delivery = true};
    struct breaker b = {0};

    (void)state;
    assert_int_equal(note(&b, 204, true, false), BREAKER_NOTHING);
    for (int i = 0; i < 16; i++) {
        assert_int_equal(breaker_note(&b, &hung, 0), BREAKER_NOTHING);
    }
}

static unsigned answers_until_hold(struct breaker *b, unsigned status)
{
    unsigned count = 1;

    while (note(b, status, true, false) != BREAKER_HOLD) {
        count++;
    }
    return count;
}

static void a_long_run_of_bad_messages_causes_few_holds(void **state)
{
    static const unsigned runs[] = {5, 10, 20, 40, 80, 160, 320, 320};
    struct breaker b = {0};

    (void)state;
    for (size_t i = 0; i < COUNT(runs); i++) {
        assert_int_equal(answers_until_hold(&b, 404), runs[i]);
        assert_int_equal(note(&b, 204, true, true), BREAKER_RECOVER);
    }
    assert_int_equal(answers_until_hold(&b, 429), 5);
    b.recovered_ms -= 60000;
    assert_int_equal(answers_until_hold(&b, 404), 5);
}

static void a_gateway_steps_back_for_longer_each_time(void **state)
{
    static const int64_t seconds[] = {1, 2, 4, 8, 16, 32, 60, 60};
    const struct push_ruling unsent = ruling_of(1, "");
    const struct breaker_event earlier = {.ruling = &unsent};
    struct breaker b = {0};

    (void)state;
    for (size_t i = 0; i < COUNT(seconds); i++) {
        assert_int_equal(note(&b, 1, true, false), BREAKER_STEP_BACK);
        assert_int_equal(breaker_note(&b, &earlier, 0), BREAKER_NOTHING);
        assert_int_equal(b.until_ms, seconds[i] * 1000);
    }
    breaker_connected(&b);
    assert_int_equal(note(&b, 1, true, false), BREAKER_STEP_BACK);
    assert_int_equal(b.until_ms, 1000);
}

/* ---- signatures ---- */

static void the_previous_key_signs_until_its_time(void **state)
{
    const struct push_keys keys = {
        .sign = true, .previous = {1}, .previous_until_ms = 5000};

    (void)state;
    for (int64_t now_ms = 4999; now_ms <= 5000; now_ms++) {
        struct op_buffer headers = {0};

        push_sign(&keys, "id", now_ms, slice_text("body"), &headers);
        assert_non_null(memmem(headers.data, headers.len, ": v1,", 5));
        assert_int_equal(memmem(headers.data, headers.len, "= v1,", 5) != NULL,
                         now_ms < 5000);
        op_buffer_done(&headers);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(public_addresses_pass),
        cmocka_unit_test(private_addresses_need_their_range),
        cmocka_unit_test(metadata_addresses_must_be_named_singly),
        cmocka_unit_test(own_ports_are_refused_on_every_address_of_their_machine),
        cmocka_unit_test(a_line_permits_only_its_queues_and_destination),
        cmocka_unit_test(a_url_that_servers_read_differently_is_refused),
        cmocka_unit_test(an_error_names_the_line_and_the_cause),
        cmocka_unit_test(only_some_statuses_count_for_the_breaker),
        cmocka_unit_test(retry_after_is_seconds_or_a_date),
        cmocka_unit_test(five_first_deliveries_in_a_row_hold),
        cmocka_unit_test(requests_that_hang_beside_good_ones_do_not_hold),
        cmocka_unit_test(a_long_run_of_bad_messages_causes_few_holds),
        cmocka_unit_test(a_reason_does_not_repeat_the_path_of_the_url),
        cmocka_unit_test(a_gateway_steps_back_for_longer_each_time),
        cmocka_unit_test(the_previous_key_signs_until_its_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
