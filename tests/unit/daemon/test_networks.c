/* test_networks.c: lists of addresses and networks. */
#include "broker/base/networks.h"
#include "tests/lib/test.h"

static void a_network_ends_at_its_prefix_length(void **state)
{
    const char *list = " 192.0.2.7,10.16.0.0/12, \tfd00::/8,";

    (void)state;
    assert_int_equal(networks_first_invalid(list).len, 0);
    assert_true(networks_contain(list, "192.0.2.7"));
    assert_false(networks_contain(list, "192.0.2.70"));
    assert_true(networks_contain(list, "10.31.255.255"));
    assert_false(networks_contain(list, "10.32.0.0"));
    assert_true(networks_contain(list, "::ffff:10.16.0.1"));
    assert_true(networks_contain(list, "fd12::1"));
    assert_false(networks_contain(list, "fe00::1"));
    assert_false(networks_contain(list, ""));
    assert_false(networks_contain("", "192.0.2.7"));
    assert_true(networks_contain("0.0.0.0/0", "192.0.2.7"));
    assert_false(networks_contain("0.0.0.0/0", "fd12::1"));
}

static void the_invalid_entry_is_named(void **state)
{
    static const char *const invalid[] = {"gateway",     "10.0.0.1:80", "10.0.0.0/33",
                                          "::/129",      "10.0.0.0/",   "10.0.0.0/-1",
                                          "10.0.0.0/8x", "10.0.0"};

    (void)state;
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        assert_int_equal(networks_first_invalid(invalid[i]).len, strlen(invalid[i]));
    }
    assert_true(slice_equal(networks_first_invalid("::1, x, y"), slice_text("x")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_network_ends_at_its_prefix_length),
        cmocka_unit_test(the_invalid_entry_is_named),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
