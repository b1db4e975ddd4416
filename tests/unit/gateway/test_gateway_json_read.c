/* test_gateway_json_read.c: the gateway reads and refuses JSON exactly as jansson does. */
#include "broker/gateway/codec/json_read.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

static void expect_same(const char *text, size_t len)
{
    for (size_t flags = 0; flags <= JSON_REJECT_DUPLICATES; flags++) {
        json_error_t error, expected_error;
        json_t *expected =
            json_loadb(text, len, flags | JSON_ALLOW_NUL, &expected_error);
        json_t *value = json_read(slice_of(text, len), flags, &error);

        if (expected == NULL
                ? value != NULL || strcmp(error.text, expected_error.text) != 0
                : !json_equal(value, expected)) {
            fail_msg("jansson reads this in another way: %.*s", (int)len, text);
        }
        json_decref(expected);
        json_decref(value);
    }
}

/* One byte away are: a key twice, a zero in a key, half of a surrogate pair, overlong UTF-8,
 * numbers that are too large, and text behind the end. */
static void each_byte_at_each_place_is_read_alike(void **state)
{
    static const char *const samples[] = {
        "{\"a\": [true,false,null,{},[]],\"b\":{\"\":\"\"}}\n",
        "{\"\\u0001\\n\":\"\\uc83d\\u0000\\u00fc\\/\"}",
        "{\"a\":\"\\ud83d\\ude00\"}",
        "{\"\xc3\xbc\":\"\xe0\xa0\x80\"}",
        "{\"a\":[9223372036854775807,-0,1.5e308]}",
        "[1]",
        "\"a\""};

    (void)state;
    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
        size_t len = strlen(samples[i]);
        char text[64];

        for (size_t at = 0; at < len; at++) {
            memcpy(text, samples[i], len + 1);
            expect_same(text, at);
            for (int byte = 0; byte < 256; byte++) {
                text[at] = (char)byte;
                expect_same(text, len);
            }
        }
    }
}

static void long_keys_and_deep_values_are_read_alike(void **state)
{
    char text[640];

    (void)state;
    for (size_t n = 1; n < 300; n++) {
        expect_same(text,
                    (size_t)snprintf(text, sizeof text, "{\"%*s\":1}", (int)n, ""));
        (void)snprintf(text, sizeof text, "{\"\":%*s}", 2 * (int)n, "");
        memset(text + 4, '[', n);
        memset(text + 4 + n, ']', n);
        expect_same(text, strlen(text));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_byte_at_each_place_is_read_alike),
        cmocka_unit_test(long_keys_and_deep_values_are_read_alike),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
