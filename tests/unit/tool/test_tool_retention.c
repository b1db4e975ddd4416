/* test_tool_retention.c: the warning of `queue set retention=...`. */
#include "broker/tool/tool_retention.h"
#include "tests/lib/test.h"

#define HOUR_MS INT64_C(3600000)

/* Of a queue whose oldest ready message is three hours old. */
static const char *warning(uint64_t ready, int64_t before_ms, int64_t after_ms)
{
    static char text[512];
    struct hf_attribute before = {
        .name = {"retention", 9}, .type = HF_INT, .integer = before_ms};
    struct hf_attribute after = before;
    struct hf_queue queue = {.name = {"mail", 4},
                             .attributes = &before,
                             .attribute_count = 1,
                             .ready = ready,
                             .oldest_ready_ms = ready > 0 ? 3 * HOUR_MS : 0};
    FILE *out = fmemopen(text, sizeof text, "w");

    assert_non_null(out);
    text[0] = '\0';
    after.integer = after_ms;
    retention_warn(out, &queue, &after, 1);
    assert_int_equal(fclose(out), 0);
    return text;
}

static void older_messages_are_said_to_go_at_once(void **state)
{
    (void)state;
    assert_non_null(
        strstr(warning(7, 0, HOUR_MS), "deleted IMMEDIATELY, and the oldest is 3 h"));
    assert_non_null(strstr(warning(7, 9 * HOUR_MS, 3 * HOUR_MS), "IMMEDIATELY"));
}

static void younger_messages_are_said_to_have_time(void **state)
{
    (void)state;
    assert_non_null(strstr(warning(7, 0, 5 * HOUR_MS), "starting in 2 h"));
}

static void a_harmless_change_gets_no_warning(void **state)
{
    (void)state;
    assert_string_equal(warning(0, 0, HOUR_MS), "");
    assert_string_equal(warning(7, 5 * HOUR_MS, 5 * HOUR_MS), "");
    assert_string_equal(warning(7, 5 * HOUR_MS, 0), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(older_messages_are_said_to_go_at_once),
        cmocka_unit_test(younger_messages_are_said_to_have_time),
        cmocka_unit_test(a_harmless_change_gets_no_warning),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
