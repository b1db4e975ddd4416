/* test_encoding.c: hexadecimal, base64 and UTF-8, at the edges of what is valid. */
#include "proto/encoding.h"
#include "tests/lib/test.h"

static void bytes_of_each_length_survive_both_encodings(void **state)
{
    uint8_t bytes[256], back[258];
    char text[HEX_BYTES(sizeof bytes)];

    (void)state;
    for (size_t n = 0; n < sizeof bytes; n++) {
        uint32_t len;

        assert_int_equal(encoding_to_hex(slice_of(bytes, n), text), HEX_BYTES(n) - 1);
        assert_true(encoding_from_hex(slice_text(text), back));
        assert_memory_equal(back, bytes, n);
        assert_int_equal(encoding_to_base64(slice_of(bytes, n), text),
                         BASE64_BYTES(n) - 1);
        assert_true(encoding_from_base64(slice_text(text), back, &len));
        assert_int_equal(len, n);
        assert_memory_equal(back, bytes, n);
        bytes[n] = (uint8_t)(255 - n);
    }
}

static void only_pairs_of_hexadecimal_digits_are_decoded(void **state)
{
    uint8_t out[2];

    (void)state;
    for (int c = 0; c < 256; c++) {
        const uint8_t text[] = {'0', (uint8_t)c};

        assert_int_equal(encoding_from_hex(slice_of(text, 2), out),
                         c != 0 && strchr("0123456789abcdefABCDEF", c) != NULL);
    }
    assert_false(encoding_from_hex(slice_text("abc"), out));
}

static void base64_needs_its_padding_and_alphabet(void **state)
{
    uint8_t out[6];
    uint32_t len;

    (void)state;
    assert_false(encoding_from_base64(slice_text("YQ"), out, &len));
    assert_false(encoding_from_base64(slice_text("YQ!="), out, &len));
}

static void utf8_is_decoded_strictly(void **state)
{
    static const struct {
        const char *text;
        uint32_t code;
    } valid[] = {{"\x7f", 0x7f},
                 {"\xc2\x80", 0x80},
                 {"\xe0\xa0\x80", 0x800},
                 {"\xed\x9f\xbf", 0xd7ff},
                 {"\xee\x80\x80", 0xe000},
                 {"\xf0\x90\x80\x80", 0x10000},
                 {"\xf4\x8f\xbf\xbf", 0x10ffff}};
    static const char *const invalid[] = {"\x80",
                                          "\xc1\xbf",
                                          "\xc2 ",
                                          "\xe0\x9f\xbf",
                                          "\xed\xa0\x80",
                                          "\xed\xbf\xbf",
                                          "\xf0\x8f\xbf\xbf",
                                          "\xf4\x90\x80\x80",
                                          "\xf8\x88\x80\x80\x80"};
    uint32_t code;

    (void)state;
    for (size_t i = 0; i < sizeof valid / sizeof valid[0]; i++) {
        struct slice text = slice_text(valid[i].text);

        assert_int_equal(encoding_utf8_next(text, &code), text.len);
        assert_int_equal(code, valid[i].code);
        assert_int_equal(encoding_utf8_count(text), 1);
        assert_int_equal(encoding_utf8_next(slice_of(text.data, text.len - 1), &code),
                         0);
    }
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        assert_int_equal(encoding_utf8_next(slice_text(invalid[i]), &code), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bytes_of_each_length_survive_both_encodings),
        cmocka_unit_test(only_pairs_of_hexadecimal_digits_are_decoded),
        cmocka_unit_test(base64_needs_its_padding_and_alphabet),
        cmocka_unit_test(utf8_is_decoded_strictly),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
