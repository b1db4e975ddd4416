/* test_gateway_json_read.c: the gateway reads and refuses JSON as jansson does, up to a
 * limit on the number of values. */
#include "broker/gateway/codec/json_read.h"
#include "proto/field.h"
#include "proto/limits.h"
#include "tests/lib/test.h"

static void expect_same(const char *text, size_t len)
{
    static const size_t flags[] = {0, JSON_ALLOW_NUL,
                                   JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES};

    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        json_error_t error, expected_error;
        json_t *expected = json_loadb(text, len, flags[i], &expected_error);
        json_t *value = json_read(slice_of(text, len), flags[i], &error);

        if (expected == NULL
                ? value != NULL || strcmp(error.text, expected_error.text) != 0 ||
                      error.position != expected_error.position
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

/* Each sample ends a long string, and each of its bytes is changed in turn. */
static void each_byte_in_a_long_string_is_read_alike(void **state)
{
    static const char *const samples[] = {
        "\\n\\\\\\\"a\\\\\"}", "\\u0001\\u07ff\"}", "\\ud83d\\ude00\"}",
        "\xc3\xbc\xed\x9f\xbf\xf4\x8f\xbf\xbf\"}", "\",\"b\":1}"};

    (void)state;
    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
        char text[320];
        size_t len =
            (size_t)snprintf(text, sizeof text, "{\"a\":\"%256s%s", "", samples[i]);

        for (size_t at = len - strlen(samples[i]); at < len; at++) {
            char original = text[at];

            expect_same(text, at);
            for (int byte = 0; byte < 256; byte++) {
                text[at] = (char)byte;
                expect_same(text, len);
            }
            text[at] = original;
        }
    }
}

/* Strings of each length are keys, elements and the values of a repeated key. They consist of
 * digits, as a placeholder does. */
static void long_strings_keep_their_places(void **state)
{
    char text[2048];

    (void)state;
    for (int n = 1; n < 200; n++) {
        int len =
            snprintf(text, sizeof text,
                     "{\"%0*d\" : [\"%0*d\",{\"a\":\"%0*d\\t\"}],\"b\":\"%0300d\","
                     "\"c\":\"%0*d\",\"%c\":\"%0*d\"}",
                     n, 1, n, 2, n, 3, 4, n, 5, n % 2 == 0 ? 'b' : 'd', n, 6);

        expect_same(text, (size_t)len);
    }
}

static size_t allocated_bytes;

static void *counted_allocation(size_t bytes)
{
    allocated_bytes += bytes;
    return malloc(bytes);
}

/* jansson's lexer would collect the string in a buffer of its own, and so allocate its size
 * several times. The escapes are those at the edges of each length of UTF-8. */
static void a_long_string_bypasses_the_lexer(void **state)
{
    enum { PADDING = 100000 };
    static char text[PADDING + 200];
    size_t len = (size_t)snprintf(
        text, sizeof text,
        "[\"%*s\\\"\\\\\\/\\b\\f\\n\\r\\t\xc3\xbc\\u0000\\u007f\\u0080\\u07FF\\u0800"
        "\\ud7ff\\ue000\\uffff\\ud800\\udc00\\udbff\\udfff\"]",
        PADDING, "");

    (void)state;
    expect_same(text, len);
    json_set_alloc_funcs(counted_allocation, free);
    json_decref(json_read(slice_of(text, len), JSON_ALLOW_NUL, NULL));
    json_set_alloc_funcs(malloc, free);
    assert_in_range(allocated_bytes, PADDING, 2 * PADDING);
}

/* Parse an array that holds `count` copies of `element`. */
static bool reads_array(const char *element, size_t count, json_error_t *error)
{
    struct op_buffer text = {0};
    json_t *value;

    for (size_t i = 0; i < count; i++) {
        op_buffer_append(&text, i == 0 ? "[" : ",", 1);
        op_buffer_append(&text, element, strlen(element));
    }
    op_buffer_append(&text, "]", 1);
    assert_false(text.failed);
    value = json_read(slice_of(text.data, text.len), 0, error);
    op_buffer_done(&text);
    json_decref(value);
    return value != NULL;
}

/* Empty containers, keys, and punctuation inside strings do not change the count. */
static void the_limit_counts_values_exactly(void **state)
{
    static const struct {
        const char *text;
        size_t values;
    } elements[] = {{"1", 1},
                    {"{ }", 1},
                    {"[\n]", 1},
                    {"\",[{\\\",\"", 1},
                    {"\"\\\\\"", 1},
                    {"[[1]]", 3},
                    {"{\"a,\":{},\"b\":[1, \"]\"]}", 5}};
    json_error_t error;

    (void)state;
    for (size_t i = 0; i < sizeof elements / sizeof elements[0]; i++) {
        size_t most = (JSON_VALUES_MAX - 1) / elements[i].values;

        assert_true(reads_array(elements[i].text, most, &error));
        assert_false(reads_array(elements[i].text, most + 1, &error));
        assert_int_equal(error.line, -1);
        assert_string_equal(error.text, "it has more than 65536 values");
    }
}

static void *no_allocation(size_t bytes)
{
    fail_msg("jansson allocated %zu bytes", bytes);
    return NULL;
}

static void too_many_values_build_no_tree(void **state)
{
    (void)state;
    json_set_alloc_funcs(no_allocation, free);
    assert_false(reads_array("{}", 2500000, NULL));
    json_set_alloc_funcs(malloc, free);
}

/* The number of JSON values in a record whose lists and maps are all full. */
static size_t values_of(const struct record *record)
{
    size_t count = 1;

    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];

        if (f->kind == KIND_RECORD) {
            count += values_of(f->record);
        } else if (f->kind == KIND_RECORDS) {
            count += 1 + (size_t)f->high * values_of(f->record);
        } else if (f->kind == KIND_MAP || f->kind == KIND_TEXTS ||
                   f->kind == KIND_TEXTS_RAW) {
            count += 1 + (size_t)f->high;
        } else {
            count++;
        }
    }
    return count;
}

static void the_largest_request_of_each_operation_is_within_the_limit(void **state)
{
    (void)state;
    assert_true(values_of(record_of_request(OP_TX)) >
                (size_t)LIMIT_BATCH * LIMIT_ATTRIBUTES);
    for (unsigned op = 1; op < OP_NUMBERS; op++) {
        if (record_of_request(op) != NULL) {
            assert_in_range(values_of(record_of_request(op)), 1, JSON_VALUES_MAX);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_byte_at_each_place_is_read_alike),
        cmocka_unit_test(long_keys_and_deep_values_are_read_alike),
        cmocka_unit_test(each_byte_in_a_long_string_is_read_alike),
        cmocka_unit_test(long_strings_keep_their_places),
        cmocka_unit_test(a_long_string_bypasses_the_lexer),
        cmocka_unit_test(the_limit_counts_values_exactly),
        cmocka_unit_test(too_many_values_build_no_tree),
        cmocka_unit_test(the_largest_request_of_each_operation_is_within_the_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
