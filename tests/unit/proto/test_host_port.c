/* test_host_port.c: what is an address, and what its two parts are. */
#include "proto/host_port.h"
#include "tests/lib/test.h"

static void addresses_come_apart(void **state)
{
    static const struct {
        const char *address;
        const char *host;
        uint16_t port;
    } cases[] = {
        {"a:1", "a", 1},
        {"10.0.0.1:65535", "10.0.0.1", 65535},
        {"[::1]:7401", "::1", 7401},
        {"[a]:1", "a", 1},
        {"a", "a", 7400},
        {"[::1]", "::1", 7400},
    };
    char host[16];
    uint16_t port;

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_true(host_port_split(cases[i].address, 7400, host, sizeof host, &port));
        assert_string_equal(host, cases[i].host);
        assert_int_equal(port, cases[i].port);
    }
}

static void other_texts_are_refused(void **state)
{
    static const char *const bad[] = {
        "",     ":1",   "a:",     "a:0",   "a:65536",  "a:99999999999999999999",
        "a:1x", "a: 1", "a:+1",   "::1",   "::1:7400", "[::1",
        "[]:1", "[a]1", "[a]b:1", "a:1:2",
    };
    char host[16];
    uint16_t port = 5;

    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(host_port_split(bad[i], 7400, host, sizeof host, &port));
    }
    assert_int_equal(port, 5);
}

static void an_address_may_have_to_name_its_port(void **state)
{
    char host[16];
    uint16_t port;

    (void)state;
    assert_false(host_port_split("a", 0, host, sizeof host, &port));
    assert_false(host_port_split("[::1]", 0, host, sizeof host, &port));
    assert_true(host_port_split("a:1", 0, host, sizeof host, &port));
}

static void a_host_must_fit(void **state)
{
    char host[4];
    uint16_t port;

    (void)state;
    assert_true(host_port_split("abc:1", 0, host, sizeof host, &port));
    assert_false(host_port_split("abcd:1", 0, host, sizeof host, &port));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses_come_apart),
        cmocka_unit_test(other_texts_are_refused),
        cmocka_unit_test(an_address_may_have_to_name_its_port),
        cmocka_unit_test(a_host_must_fit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
