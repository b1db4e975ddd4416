/* test_gateway_json_write.c: the gateway's JSON text is jansson's, and always valid. */
#include "broker/gateway/codec/json_write.h"
#include "tests/lib/test.h"

/* Takes the value. */
static void expect_same(json_t *value)
{
    char *expected = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    struct op_buffer out = {0};

    assert_non_null(expected);
    json_write(&out, value);
    op_buffer_append(&out, "", 1);
    assert_false(out.failed);
    assert_string_equal((const char *)out.data, expected);
    op_buffer_done(&out);
    free(expected);
    json_decref(value);
}

static void each_sign_is_escaped_at_each_place(void **state)
{
    (void)state;
    for (int sign = 0; sign < 128; sign++) {
        for (size_t at = 2; at < 21; at++) {
            char text[] = "\xc3\xbc-------------------";

            text[at] = (char)sign;
            expect_same(json_stringn(text, sizeof text - 1));
        }
    }
}

static void every_kind_of_value_is_written(void **state)
{
    (void)state;
    expect_same(
        json_loads("{\"a\\n\": [true, false, null, {}, [], \"\"], \"\": {\"b\": "
                   "-9223372036854775808, \"c\": -1.7976931348623157e308}}",
                   0, NULL));
}

/* Takes the value. */
static void expect_text(json_t *value, const char *expected)
{
    struct op_buffer out = {0};

    json_write(&out, value);
    op_buffer_append(&out, "", 1);
    assert_false(out.failed);
    assert_string_equal((const char *)out.data, expected);
    op_buffer_done(&out);
    json_decref(value);
}

static void reals_have_their_shortest_form(void **state)
{
    (void)state;
    expect_text(
        json_pack("[f, f, f, f, f, f]", 19.99, 0.1 + 0.2, 100.0, -0.0, 5e-324, 1e22),
        "[19.99,0.30000000000000004,100.0,-0.0,5e-324,1e22]");
}

static void bytes_that_are_not_utf8_are_replaced(void **state)
{
    json_t *object = json_object();

    (void)state;
    json_object_set_new_nocheck(object, "\xff",
                                json_string_nocheck("caf\xe9\"\xc3\xbc\xc3"));
    expect_text(object, "{\"\ufffd\":\"caf\ufffd\\\"\u00fc\ufffd\"}");
}

static void a_missing_value_fails_the_buffer(void **state)
{
    struct op_buffer out = {0};

    (void)state;
    json_write(&out, NULL);
    assert_true(out.failed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_sign_is_escaped_at_each_place),
        cmocka_unit_test(every_kind_of_value_is_written),
        cmocka_unit_test(reals_have_their_shortest_form),
        cmocka_unit_test(bytes_that_are_not_utf8_are_replaced),
        cmocka_unit_test(a_missing_value_fails_the_buffer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
