/* test_push_settings.c: the URL, the settings and the secret of a push target. */
#include "proto/pack.h"
#include "proto/push_secret.h"
#include "proto/push_settings.h"
#include "proto/push_url.h"
#include "tests/lib/test.h"

static void plain_urls_are_valid(void **state)
{
    static const char *const urls[] = {
        "http://a", "HTTPS://App.Example.org./jobs/", "http://my_service:65535?x=/../@",
        "http://[::1]:8080/a..b/.../.well-known", "http://127.0.0.1/%41//b;c@d"};

    (void)state;
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        assert_null(push_url_problem(slice_text(urls[i])));
    }
    assert_int_equal(push_url_public_len(slice_text("http://a/b?c?d")), 10);
    assert_int_equal(push_url_public_len(slice_text("http://a/b")), 10);
}

static void a_wrong_url_is_rejected_with_its_cause(void **state)
{
    static const char *const cases[][2] = {
        {"", "http://"},
        {"localhost:8080/a", "http://"},
        {"file:///etc/hosts", "http://"},
        {"http:/a", "http://"},
        {"http:///a", "no host"},
        {"http://:80", "no host"},
        {"http://ann:pw@a/", "user name"},
        {"http://a/#b", "fragment"},
        {"http://a/b c", "space"},
        {"http://a/\r\nX: y", "control"},
        {"http://b\xc3\xbc.de/", "ASCII"},
        {"http://a\\b/", "backslash"},
        {"http://a/%4", "%25"},
        {"http://a/%zz", "%25"},
        {"http://a..b/", "host name"},
        {"http://*.a/", "host name"},
        {"http://%61/", "host name"},
        {"http://[::1/", "IPv6"},
        {"http://[a]/", "IPv6"},
        {"http://[::1]80/", "port"},
        {"http://a:/", "port"},
        {"http://a:0", "port"},
        {"http://a:65536", "port"},
        {"http://a:4294967376", "port"},
        {"http://a/b/..", "segment"},
        {"http://a/./b", "segment"},
        {"http://a/%2E%2e/b", "segment"},
        {"http://a/b%2F..%5cc", "segment"},
        {"http://a/..;/b", "segment"},
        {"http://a/..?b", "segment"},
    };
    char longest[LIMIT_PUSH_URL + 1];

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *problem = push_url_problem(slice_text(cases[i][0]));

        if (problem == NULL || strstr(problem, cases[i][1]) == NULL) {
            fail_msg("%s: %s", cases[i][0], problem != NULL ? problem : "accepted");
        }
    }
    memset(longest, 'a', sizeof longest);
    memcpy(longest, "http://a/", 9);
    assert_null(push_url_problem(slice_of(longest, LIMIT_PUSH_URL)));
    assert_non_null(push_url_problem(slice_of(longest, LIMIT_PUSH_URL + 1)));
}

/* `text` NULL is nil. */
static bool change(struct push_settings *s, const char *name, const char *text)
{
    struct op_buffer b = {0};
    const char *element;
    const char *problem;

    pack_map(&b, 1);
    pack_text(&b, slice_text(name));
    if (text != NULL) {
        pack_text(&b, slice_text(text));
    } else {
        pack_nil(&b);
    }
    problem = push_settings_change(s, slice_of(b.data, b.len), &element);
    op_buffer_done(&b);
    return problem == NULL;
}

static void settings_are_checked_and_merged(void **state)
{
    static const char *const wrong[][2] = {{"url", NULL},
                                           {"URL", "http://a"},
                                           {"timeout", "5"},
                                           {"breaker", "false"},
                                           {"format", "xml"},
                                           {"content_type", "json"},
                                           {"content_type", "text/plain x"},
                                           {"content_type", "a/b;\r\nX: y"},
                                           {"reject_on", "200"},
                                           {"reject_on", "4000"},
                                           {"reject_on", "404-400"},
                                           {"reject_on", "400-"},
                                           {"reject_on", "400 422"}};
    struct push_settings s;

    (void)state;
    push_settings_init(&s);
    assert_false(change(&s, "format", "raw"));
    assert_true(change(&s, "url", "http://a"));
    assert_true(change(&s, "format", "mns_json"));
    assert_true(change(&s, "content_type", "text/plain; charset=utf-8"));
    assert_true(change(&s, "reject_on", "400-402, 422"));
    assert_int_equal(s.format, PUSH_FORMAT_MNS_JSON);
    for (unsigned status = 0; status < 1000; status++) {
        assert_int_equal(push_settings_rejects(&s, status),
                         (status >= 400 && status <= 402) || status == 422);
    }
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct push_settings copy = s;

        assert_false(change(&copy, wrong[i][0], wrong[i][1]));
    }
    assert_true(change(&s, "format", NULL));
    assert_int_equal(s.format, PUSH_FORMAT_RAW);
    assert_string_equal(s.url, "http://a");
}

static void the_largest_settings_fit_and_read_back(void **state)
{
    struct push_settings s = {.timeout_ms = LIMIT_LEASE_MAX_MS,
                              .format = PUSH_FORMAT_MNS_SIMPLIFIED,
                              .is_unsigned = true};
    struct push_settings read;
    struct op_buffer b = {0};

    (void)state;
    memcpy(memset(s.url, 'a', LIMIT_PUSH_URL), "http://a/", 9);
    memcpy(memset(s.content_type, 'a', LIMIT_PUSH_TEXT), "a/", 2);
    memcpy(memset(s.reject_on, ' ', LIMIT_PUSH_TEXT), "400", 3);
    push_settings_pack(&s, &b);
    assert_in_range(b.len, LIMIT_PUSH_URL, PUSH_SETTINGS_BYTES);
    assert_true(push_settings_read(slice_of(b.data, b.len), &read));
    assert_string_equal(read.url, s.url);
    assert_true(read.is_unsigned && !read.breaker && read.format == s.format &&
                read.timeout_ms == s.timeout_ms);
    op_buffer_done(&b);
}

/* Receivers keep the secret, so its derivation must never change. The value is from Python's
 * hmac. */
static void the_secret_is_derived_as_documented(void **state)
{
    char text[PUSH_SECRET_TEXT_BYTES];

    (void)state;
    push_secret_text("key secret", slice_text("mail"), slice_text("0123456789abcdef"),
                     text);
    assert_string_equal(text, "whsec_ynt2LKv2x/rOPKchzaysklQPpejYx/FrzxuwKUyRtsc=");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plain_urls_are_valid),
        cmocka_unit_test(a_wrong_url_is_rejected_with_its_cause),
        cmocka_unit_test(settings_are_checked_and_merged),
        cmocka_unit_test(the_largest_settings_fit_and_read_back),
        cmocka_unit_test(the_secret_is_derived_as_documented),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
