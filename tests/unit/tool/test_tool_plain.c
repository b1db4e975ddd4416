/* test_tool_plain.c: how generated commands read their arguments. */
#include "broker/tool/tool_plain.h"
#include "tests/lib/test.h"

/* Read the command line "jobs --it VALUE", without the flag if `value` is NULL. */
static bool read_flag(struct tool_plain_argument *flag, const char *value)
{
    static const struct tool_flag it = {"it", "V", false, ""};
    struct tool_given given = {&it, value};
    char queue[] = "jobs";
    char *words[] = {queue};
    struct tool t = {.command = &tool_commands[0],
                     .words = words,
                     .word_count = 1,
                     .given = &given,
                     .given_count = value != NULL};
    struct tool_plain_argument in[] = {{.name = "queue"}, *flag, {.name = NULL}};
    bool ok;

    in[1].name = "it";
    in[1].is_flag = true;
    ok = tool_plain_read(&t, in);
    assert_string_equal(in[0].text, "jobs");
    *flag = in[1];
    return ok;
}

static void a_word_becomes_its_number(void **state)
{
    struct tool_plain_argument a = {
        .type = TOOL_PLAIN_WORD, .low = 1, .high = 3, .words = "skip|one|all"};

    (void)state;
    assert_true(read_flag(&a, "skip"));
    assert_int_equal(a.number, 1);
    assert_true(read_flag(&a, "all"));
    assert_int_equal(a.number, 3);
    assert_false(read_flag(&a, "al"));
    assert_false(read_flag(&a, "one|all"));
}

static void a_number_has_bounds_and_a_default(void **state)
{
    struct tool_plain_argument a = {.type = TOOL_PLAIN_NUMBER, .high = 9, .number = 5};

    (void)state;
    assert_true(read_flag(&a, NULL));
    assert_null(a.text);
    assert_int_equal(a.number, 5);
    assert_true(read_flag(&a, "9"));
    assert_int_equal(a.number, 9);
    assert_false(read_flag(&a, "10"));
    a.required = true;
    assert_false(read_flag(&a, NULL));
}

static void durations_and_ids_are_parsed(void **state)
{
    struct tool_plain_argument duration = {.type = TOOL_PLAIN_DURATION};
    struct tool_plain_argument id = {.type = TOOL_PLAIN_ID};

    (void)state;
    assert_true(read_flag(&duration, "2s"));
    assert_int_equal(duration.number, 2000);
    assert_false(read_flag(&duration, "soon"));
    assert_true(read_flag(&id, "42"));
    assert_int_equal(id.id.low, 42);
    assert_false(read_flag(&id, "x"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_word_becomes_its_number),
        cmocka_unit_test(a_number_has_bounds_and_a_default),
        cmocka_unit_test(durations_and_ids_are_parsed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
