/* test_message_view.c: values that only the C library can send. tests/doors/messages has the
 * rest of the model. */
#include "broker/message/text.h"
#include "broker/message/view.h"
#include "broker/message/view_json.h"
#include "tests/lib/test.h"

#include <math.h>

static void expect_text(struct slice text, const char *expected)
{
    assert_int_equal(text.len, strlen(expected));
    assert_memory_equal(text.data, expected, text.len);
}

/* {nan, low: -infinity, big: 2^64 - 1, "a\0b": nil} */
static struct slice pack_unusual(struct op_buffer *b)
{
    pack_map(b, 4);
    pack_text(b, slice_text("nan"));
    pack_double(b, NAN);
    pack_text(b, slice_text("low"));
    pack_double(b, -INFINITY);
    pack_text(b, slice_text("big"));
    pack_uint(b, UINT64_MAX);
    pack_text(b, slice_of("a\0b", 3));
    pack_nil(b);
    return slice_of(b->data, b->len);
}

static void json_marks_numbers_that_it_cannot_hold(void **state)
{
    struct op_buffer b = {0};
    json_t *message = json_object();
    char *text;

    (void)state;
    assert_true(view_json_add(message, pack_unusual(&b), (struct slice){0}));
    text = json_dumps(message, JSON_COMPACT);
    assert_string_equal(
        text, "{\"attributes\":{\"nan\":\"NaN\",\"low\":\"-Infinity\","
              "\"big\":\"18446744073709551615\",\"a_b\":null},"
              "\"encoded\":{\"values\":{\"nan\":\"number\",\"low\":\"number\","
              "\"big\":\"number\"},\"names\":{\"a_b\":\"YQBi\"}}}");
    free(text);
    json_decref(message);
    op_buffer_done(&b);
}

static void other_protocols_mark_them_too(void **state)
{
    struct op_buffer b = {0};
    const struct op_message m = {.attributes = pack_unusual(&b)};

    (void)state;
    for (enum message_protocol p = PROTOCOL_SQS; p <= PROTOCOL_ROCKETMQ; p++) {
        struct message_view view;
        struct arena arena;

        arena_init(&arena, 1u << 20);
        assert_true(
            message_view(&m, &(struct view_request){.protocol = p}, &arena, &view));
        assert_int_equal(view.count, 5);
        assert_int_equal(view.attributes[0].type, VIEW_TEXT);
        expect_text(view.attributes[0].text, "NaN");
        assert_int_equal(view.attributes[2].type, VIEW_NUMBER);
        expect_text(view.attributes[2].text, "18446744073709551615");
        expect_text(view.attributes[4].name, VIEW_MARKER);
        expect_text(
            view.attributes[4].text,
            "{\"values\":{\"nan\":\"number\",\"low\":\"number\",\"a_b\":\"null\"},"
            "\"names\":{\"a_b\":\"YQBi\"}}");
        arena_done(&arena);
    }
    op_buffer_done(&b);
}

/* A view without its marker would change values unnoticed. */
static void a_view_is_whole_or_fails_when_memory_is_short(void **state)
{
    const struct view_request request = {.protocol = PROTOCOL_SQS};
    struct op_buffer b = {0};
    const struct op_message m = {.attributes = pack_unusual(&b),
                                 .body = slice_text("caf\xe9"),
                                 .tag = slice_text("\x01")};
    struct message_view view;
    struct arena arena;
    size_t bytes = 1;

    (void)state;
    for (arena_init(&arena, bytes); !message_view(&m, &request, &arena, &view);
         arena_init(&arena, ++bytes)) {
        arena_done(&arena);
    }
    assert_true(bytes > 1);
    assert_int_equal(view.count, 6);
    expect_text(view.body, "Y2Fm6Q==");
    assert_non_null(memmem(view.marker.data, view.marker.len, "\"body\"", 6));
    arena_done(&arena);
    op_buffer_done(&b);
}

static void reals_have_their_shortest_form(void **state)
{
    static const char *const texts[] = {"19.99",  "100",
                                        "-0",     "0.30000000000000004",
                                        "5e-324", "1.7976931348623157e+308"};
    char text[TEXT_NUMBER_BYTES];

    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        text_of_real(strtod(texts[i], NULL), text);
        assert_string_equal(text, texts[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json_marks_numbers_that_it_cannot_hold),
        cmocka_unit_test(other_protocols_mark_them_too),
        cmocka_unit_test(a_view_is_whole_or_fails_when_memory_is_short),
        cmocka_unit_test(reals_have_their_shortest_form),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
