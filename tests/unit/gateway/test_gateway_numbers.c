/* test_gateway_numbers.c: the doors' parser of whole numbers. */
#include "broker/gateway/codec/encode.h"
#include "tests/lib/test.h"

static void numbers_are_read_up_to_the_limits_of_their_type(void **state)
{
    uint64_t u;
    int64_t s;

    (void)state;
    assert_true(unsigned_read(slice_text("18446744073709551615"), &u));
    assert_true(u == UINT64_MAX);
    assert_false(unsigned_read(slice_text("18446744073709551616"), &u));
    assert_false(unsigned_read(slice_text("-1"), &u));
    assert_true(signed_read(slice_text("009223372036854775807"), &s));
    assert_true(s == INT64_MAX);
    assert_true(signed_read(slice_text("-9223372036854775808"), &s));
    assert_true(s == INT64_MIN);
    assert_false(signed_read(slice_text("9223372036854775808"), &s));
    assert_false(signed_read(slice_text("-9223372036854775809"), &s));
}

static void other_text_is_rejected_and_leaves_the_result_alone(void **state)
{
    static const char *const texts[] = {"",   "-",   "--1", "+1", " 1",
                                        "1 ", "1.0", "0x1", "/",  ":"};
    int64_t s = 7;

    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_false(signed_read(slice_text(texts[i]), &s));
    }
    assert_false(signed_read((struct slice){0}, &s));
    assert_false(signed_read(slice_of("1\0", 2), &s));
    assert_int_equal(s, 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_are_read_up_to_the_limits_of_their_type),
        cmocka_unit_test(other_text_is_rejected_and_leaves_the_result_alone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
