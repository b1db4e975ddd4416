/* test_gateway_xml.c: the XML writer produces a well-formed document from any bytes. */
#include "broker/gateway/codec/xml.h"
#include "tests/lib/test.h"

/* Write the text, parse the document with expat and compare what comes back. */
static void expect_read_back(struct slice text, struct slice expected)
{
    struct op_buffer out = {0};
    const struct xml *root;
    struct arena arena;

    arena_init(&arena, 1u << 16);
    xml_text(&out, "a", text);
    root = xml_read(slice_of(out.data, out.len), &arena);
    assert_non_null(root);
    assert_true(slice_equal(root->text, expected));
    arena_done(&arena);
    op_buffer_done(&out);
}

static void valid_text_is_unchanged(void **state)
{
    struct slice text = slice_text(" <a>&amp;]]>\"\r\n\r\t\x7f\u00fc\ufffd\U0001F600 ");

    (void)state;
    expect_read_back(text, text);
    expect_read_back((struct slice){0}, slice_text(""));
}

static void each_invalid_byte_is_replaced_at_each_place(void **state)
{
    (void)state;
    for (unsigned byte = 0; byte < 256; byte++) {
        if (byte == '\t' || byte == '\n' || byte == '\r' ||
            (byte >= ' ' && byte < 128)) {
            continue;
        }
        for (size_t at = 0; at < 18; at++) {
            char text[] = "------------------", expected[] = "--------------------";

            text[at] = (char)byte;
            expected[at] = '\xef';
            expected[at + 1] = '\xbf';
            expected[at + 2] = '\xbd';
            expect_read_back(slice_of(text, sizeof text - 1), slice_text(expected));
        }
    }
}

static void noncharacters_and_surrogates_are_replaced(void **state)
{
    static const char *const texts[] = {"\xef\xbf\xbe", "\xef\xbf\xbf", "\xed\xa0\x80"};

    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        expect_read_back(slice_text(texts[i]), slice_text("\ufffd\ufffd\ufffd"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(valid_text_is_unchanged),
        cmocka_unit_test(each_invalid_byte_is_replaced_at_each_place),
        cmocka_unit_test(noncharacters_and_surrogates_are_replaced),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
