/* test_error_text.c: what is kept of a long error, and which line names it. */
#include "proto/encoding.h"
#include "proto/error_name.h"
#include "proto/error_search.h"
#include "proto/error_text.h"
#include "proto/limits.h"
#include "tests/lib/test.h"

static bool is_utf8(struct slice text)
{
    while (text.len > 0) {
        uint32_t code;
        unsigned len = encoding_utf8_next(text, &code);

        if (len == 0) {
            return false;
        }
        text = slice_of(text.data + len, text.len - len);
    }
    return true;
}

/* Both cuts fall on every byte of a character of four bytes. */
static void both_ends_are_kept_whole(void **state)
{
    static const uint8_t rabbit[] = {0xf0, 0x9f, 0x90, 0xb0};
    uint8_t text[3 * LIMIT_ERROR];
    uint8_t room[LIMIT_ERROR];

    (void)state;
    for (size_t start = 1; start <= 4; start++) {
        for (size_t end = 1; end <= 4; end++) {
            size_t len = start;
            struct slice kept;

            memset(text, 'a', sizeof text);
            for (; len < 2 * (size_t)LIMIT_ERROR; len += sizeof rabbit) {
                memcpy(text + len, rabbit, sizeof rabbit);
            }
            len += end;
            kept = error_text_shorten(slice_of(text, len), sizeof room, room);
            assert_in_range(kept.len, LIMIT_ERROR - 7, LIMIT_ERROR);
            assert_true(is_utf8(kept));
            assert_memory_equal(kept.data, text, 1000);
            assert_memory_equal(kept.data + kept.len - 1000, text + len - 1000, 1000);
            assert_non_null(
                memmem(kept.data, kept.len, ERROR_TEXT_MARK, strlen(ERROR_TEXT_MARK)));
        }
    }
    assert_ptr_equal(
        error_text_shorten(slice_of(text, LIMIT_ERROR), sizeof room, room).data, text);
    memset(text, 0x80, sizeof text);
    assert_in_range(
        error_text_shorten(slice_of(text, sizeof text), sizeof room, room).len,
        LIMIT_ERROR - 7, LIMIT_ERROR);
}

static void the_line_names_the_exception(void **state)
{
    static const char *const rows[][2] = {
        {"", ""},
        {"timeout", "timeout"},
        {"  indented\n", "  indented"},
        {"12:00 starting\r\ncurl: (7) refused\r\n\r\n", "curl: (7) refused"},
        {"Traceback (most recent call last):\n  File \"a.py\"\n    f()\nKeyError: "
         "'x'\n",
         "KeyError: 'x'"},
        {"java.io.IOException: x\n\tat A.b(A.java:1)\nCaused by: y\n\tat C.d",
         "java.io.IOException: x"},
        {"/a.js:1\nthrow e\n^\n\nError: x\n    at f (/a.js:1:1)\n\nNode.js v18",
         "Error: x"},
        {"panic: x\n\ngoroutine 7 [running]:\nmain.f(0xc000)\n\t/a.go:1", "panic: x"},
        {"Error: long" ERROR_TEXT_MARK "ong", "Error: long"},
        {"start" ERROR_TEXT_MARK "rt\nend", "end"},
        {"Traceback (most recent call last):\n  File" ERROR_TEXT_MARK "ong", "ong"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct slice line = error_text_line(slice_text(rows[i][0]));

        assert_int_equal(line.len, strlen(rows[i][1]));
        assert_memory_equal(line.data, rows[i][1], line.len);
    }
}

static void what_varies_is_masked(void **state)
{
    static const char *const rows[][2] = {
        {"", ""},
        {"disk full", "disk full"},
        {"550 mailbox user17 unavailable", "550 mailbox * unavailable"},
        {"550 mailbox <ann.lee+x@example.org> unavailable.",
         "550 mailbox <*> unavailable."},
        {"send failed: 451 try again in 3.5 s", "send failed: 451 try again in * s"},
        {"order 404 not found", "order * not found"},
        {"no such order: 404", "no such order: *"},
        {"17 items are missing", "* items are missing"},
        {"HTTP 503 from https://a.example/x?y=z after 30ms", "HTTP 503 from * after *"},
        {"exit status 2", "exit status 2"},
        {"code=404 id=404", "code=404 id=*"},
        {"error 1724442618 at 2024-01-02T03:04:05Z", "error * at *"},
        {"dial tcp 10.0.0.7:5432: refused", "dial tcp *: refused"},
        {"job deadbeef-face-4bad-abcd-feedfacecafe failed", "job * failed"},
        {"/tmp/upload_17/a.png is missing", "/tmp/*/a.png is missing"},
        {"psycopg2.errors.UniqueViolation: key (7)",
         "psycopg2.errors.UniqueViolation: key (*)"},
        {"raised S3UploadError in part 3", "raised S3UploadError in part *"},
        {"E1234", "E1234"},
        {"ORA-00942: no table t17", "ORA-00942: no table *"},
        {"order17: failed", "*: failed"},
    };
    uint8_t room[128];

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct slice masked = error_text_mask(slice_text(rows[i][0]), room);

        room[masked.len] = 0;
        assert_string_equal((const char *)room, rows[i][1]);
    }
}

#define TRACEBACK                                                                      \
    "Traceback (most recent call last):\n  File \"a.py\", line 3\n    f()\n"

static void an_error_is_named_after_its_exception(void **state)
{
    static const char *const rows[][2] = {
        {"", ""},
        {"  indented\n", "  indented"},
        {"IOError: retrying\ncurl: (7) refused\n", "curl: (*) refused"},
        {TRACEBACK "httpx.E: Client error '404 Not Found'\nFor more: x",
         "httpx.E: Client error '404 Not Found'"},
        {"a.E: first\n" TRACEBACK "a.E: first\nsecond", "a.E: first"},
        {"INFO: start\n" TRACEBACK "KeyError: 'x'", "KeyError: 'x'"},
        {TRACEBACK "KeyError: 'x'\n\nDuring handling:\n\n" TRACEBACK
                   "Declined: no\nfunds",
         "Declined: no"},
        {"A: outer\ncaused by B: middle\ncaused by C: order 17\n" TRACEBACK "A: outer",
         "A: outer; caused by C: order *"},
        {"A: (C) full\ncaused by C: full\n" TRACEBACK "A: (C) full", "A: (C) full"},
        {"A: long\n" TRACEBACK "B: cause" ERROR_TEXT_MARK "ng\nSELECT\n(Background)",
         "A: long"},
        {TRACEBACK "B: cause" ERROR_TEXT_MARK "ne 3\n    g()\nKeyError: 'x'\nnote",
         "KeyError: 'x'"},
        {"  + Exception Group Traceback (most recent call last):\n  |   File \"a.py\"\n"
         "  | ExceptionGroup: 1 sub-exception\n  +-+--- 1 ---\n"
         "    | Traceback (most recent call last):\n    |   File \"a.py\"\n"
         "    | ValueError: bad\n    +-------",
         "ValueError: bad"},
        {"ZodError: [\n  {}\n]\n    at parse (a.js:1:1)", "ZodError: ["},
        {"PrismaError:\nInvalid call:\n\nUnique constraint failed\n    at f (a.js:1:1)",
         "PrismaError: Unique constraint failed"},
        {"TypeError: fetch failed\ncaused by: Error: refused\n    at f (a.js:1:1)",
         "TypeError: fetch failed; caused by Error: refused"},
        {"Error: handled\n/a.js:1\nthrow e\n^\n\nTypeError: x\n    at f (/a.js:1:1)",
         "TypeError: x"},
        {"a.Failed: sync\nsecond line\n\tat A.b(A.java:1)\nCaused by: b.M: m\n\tat "
         "C.d\n"
         "Caused by: c.Root: HTTP 503\n\t... 3 more",
         "a.Failed: sync; caused by c.Root: HTTP 503"},
        {"a.Failed: sync\nCaused by: c.Root: r\n\na.Failed: sync\n\tat A.b\nCaused by: "
         "b.M: m",
         "a.Failed: sync; caused by c.Root: r"},
        {"starting\npanic: x\n\ngoroutine 7 [running]:\nmain.f(0xc000)", "panic: x"},
    };
    uint8_t room[ERROR_NAME_BYTES + 1];

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct error_name name = error_name_of(slice_text(rows[i][0]));

        room[error_name_write(&name, true, room).len] = 0;
        assert_string_equal((const char *)room, rows[i][1]);
    }
}

/* In each text, an earlier line looks like the reason for the failure, but may not be. */
static void the_end_of_a_commands_output_is_part_of_the_name(void **state)
{
    static const char *const rows[][3] = {
        {"ERROR:root:cache miss\n" TRACEBACK "KeyError: 'x'\nmail server is down",
         "KeyError: 'x' ... mail server is down", "mail server is down"},
        {"INFO: start\n" TRACEBACK "httpx.E: Client error '404 Not Found'\nFor more: x",
         "httpx.E: Client error '404 Not Found' ... For more: x", "For more: x"},
        {"INFO: start\n" TRACEBACK "KeyError: 'x'" ERROR_TEXT_MARK "ing\nno order 17",
         "no order *", "no order 17"},
        {"Error: cache is cold\npanic: nil map\n\ngoroutine 1 [running]:\nmain.main()",
         "panic: nil map", "panic: nil map"},
        {"Error: Command failed: convert a\nversion 6\nDisk full\n\n    at f "
         "(a.js:1:1)",
         "Error: Command failed: convert a ... Disk full", "Disk full"},
    };
    uint8_t room[ERROR_NAME_BYTES + 1];

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct slice text = slice_text(rows[i][0]);
        const struct error_name name = error_name_of(text);

        room[error_name_write(&name, true, room).len] = 0;
        assert_string_equal((const char *)room, rows[i][1]);
        assert_true(slice_equal(error_text_summary(text), slice_text(rows[i][2])));
    }
}

static void the_full_name_has_every_line_of_the_exception(void **state)
{
    static const char *const rows[][2] = {
        {"", ""},
        {"log\ncurl: (7) refused\n", "curl: (*) refused"},
        {"log\n" TRACEBACK "KeyError: 'x'", "KeyError: 'x'"},
        {"p.Invalid: 2 errors\n" TRACEBACK
         "p.Invalid: 2 errors\nemail\n  missing in {'a': 'b'}\namount\n  bad",
         "p.Invalid: * errors ... email ... amount"},
        {TRACEBACK "KeyError: 'x'\nmail server is down",
         "KeyError: 'x' ... mail server is down"},
        {TRACEBACK "KeyError: 'x'\n\nDuring handling:\n\n" TRACEBACK
                   "Declined: no\nfunds",
         "Declined: no ... funds"},
        {TRACEBACK "s.Error: full\n[SQL: INSERT INTO a]\n[parameters: ('ann',)]",
         "s.Error: full ... [SQL: INSERT INTO a]"},
        {"A: long\n" TRACEBACK "B: cause" ERROR_TEXT_MARK "ng\nSELECT",
         "A: long ... SELECT"},
        {"ZodError: [\n  {\"path\": [\"amount\"]}\n]\n    at parse (a.js:1:1)",
         "ZodError: [ {\"path\": [\"amount\"]} ]"},
        {"a.Failed: sync\nCaused by: c.Root: r\n\na.Failed: sync\nof orders\n\tat A.b\n"
         "Caused by: c.Root: r\n\tat C.d",
         "a.Failed: sync; caused by c.Root: r ... of orders"},
        {"starting\npanic: x\n\ngoroutine 7 [running]:\nmain.f(0xc000)", "panic: x"},
    };
    uint8_t room[ERROR_NAME_BYTES + 1];

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct error_name name = error_name_of(slice_text(rows[i][0]));

        room[error_name_write_full(&name, true, room).len] = 0;
        assert_string_equal((const char *)room, rows[i][1]);
    }
}

static void the_last_of_very_many_lines_is_in_the_full_name(void **state)
{
    char text[LIMIT_ERROR] = TRACEBACK "KeyError: 'x'";
    uint8_t room[ERROR_NAME_BYTES];
    size_t len = strlen(text);

    (void)state;
    while (len < sizeof text - 16) {
        len += (size_t)snprintf(text + len, sizeof text - len, "\nx");
    }
    (void)snprintf(text + len, sizeof text - len, "\nthe end");
    const struct error_name name = error_name_of(slice_text(text));
    const struct slice full = error_name_write_full(&name, true, room);

    assert_memory_equal(full.data + full.len - 7, "the end", 7);
}

static void a_search_leaves_out_the_trace(void **state)
{
    static const char *const without_429[] = {
        "Traceback (most recent call last):\n  File \"a.py\", line 429\n"
        "    if status in (404, 429):\n    ^^^\nE: 404\n  hint",
        "  | Traceback:\n  |   File \"a.py\"\n  |     f(429)\n  | E: 404\n  hint",
        TRACEBACK ERROR_TEXT_MARK "(429)\n    g(429)\nE: 404\n  hint",
        "E: 404\n  hint\n    at f (a.js:429:1)",
        "E: 1\n\tat A.b(A.java:429)\nCaused by: E: 404\n  hint\n\tat C.d(C.java:429)",
        "panic: 404\n  hint\n\ngoroutine 429 [running]:\nmain.f(0x429)\n\t/a.go:429",
    };

    (void)state;
    for (size_t i = 0; i < sizeof without_429 / sizeof without_429[0]; i++) {
        const struct slice text = slice_text(without_429[i]);

        assert_false(error_search_finds(text, slice_text("429")));
        assert_false(error_search_finds(text, slice_text("")));
        assert_true(error_search_finds(text, slice_text("404\n  hint")));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_ends_are_kept_whole),
        cmocka_unit_test(the_line_names_the_exception),
        cmocka_unit_test(what_varies_is_masked),
        cmocka_unit_test(an_error_is_named_after_its_exception),
        cmocka_unit_test(the_end_of_a_commands_output_is_part_of_the_name),
        cmocka_unit_test(the_full_name_has_every_line_of_the_exception),
        cmocka_unit_test(the_last_of_very_many_lines_is_in_the_full_name),
        cmocka_unit_test(a_search_leaves_out_the_trace),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
