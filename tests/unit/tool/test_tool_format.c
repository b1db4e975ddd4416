/* test_tool_format.c: what people type, at the edges, and what is printed for it. */
#include "raftlog/rules/attribute.h" /* before holdfast.h: both have the statuses */

#include "broker/tool/tool_format.h"
#include "broker/base/units.h"
#include "tests/lib/test.h"

static void expect_duration(const char *text, int64_t ms)
{
    int64_t got = -1;

    if (!unit_read_duration(text, &got) || got != ms) {
        fail_msg("%s: expected %lld, got %lld", text, (long long)ms, (long long)got);
    }
}

static void durations_are_read(void **state)
{
    (void)state;
    expect_duration("0", 0);
    expect_duration("0s", 0);
    expect_duration("500ms", 500);
    expect_duration("10s", 10000);
    expect_duration("1.5s", 1500);
    expect_duration("0.001s", 1);
    expect_duration("5m", 300000);
    expect_duration("2h", 7200000);
    expect_duration("7d", 604800000);
    expect_duration("3650d", 315360000000);
    expect_duration("5 m", 300000);
    expect_duration("5MIN", 300000);
    expect_duration("1H 5MS", 3600005);
}

static void a_capital_m_is_rejected_as_ambiguous(void **state)
{
    static const char *const months[] = {"6M", "1.5 M", "1H2M", "1M 2s"};
    int64_t ms;

    (void)state;
    for (size_t i = 0; i < sizeof months / sizeof *months; i++) {
        assert_false(unit_read_long_duration(months[i], &ms));
        assert_non_null(strstr(unit_duration_problem(months[i]), "30d for a month"));
    }
}

static void sums_of_units_are_read_and_rounded_up(void **state)
{
    (void)state;
    expect_duration("1h30m", 5400000);
    expect_duration("30m0s", 1800000);
    expect_duration("1h0m0.5s", 3600500);
    expect_duration("1d 2h 3m 4s 5ms", 93784005);
    expect_duration("2 h 5 min", 7500000);
    expect_duration("87600h0m0s", 315360000000);
    expect_duration("1.2345s", 1235);
    expect_duration("59.999999999s", 60000);
    expect_duration("1.000000000s", 1000);
    expect_duration("1.5ms", 2);
    expect_duration("250\xc2\xb5s", 1);
    expect_duration("2000us", 2);
    expect_duration("1000001ns", 2);
}

static void a_duration_out_of_range_names_the_bound(void **state)
{
    static const char *const long_ones[] = {"3651d", "3650d1ms", "2562047h47m16.854775807s",
                                            "99999999999999999999999d1h",
                                            "99999999999999999999999ns"};
    int64_t ms;

    (void)state;
    for (size_t i = 0; i < sizeof long_ones / sizeof *long_ones; i++) {
        assert_false(unit_read_duration(long_ones[i], &ms));
        assert_non_null(strstr(unit_duration_problem(long_ones[i]), "3650d"));
    }
    assert_non_null(strstr(unit_duration_problem("-1m30s"), "negative"));
    assert_non_null(strstr(unit_duration_problem("1h30"), "not a duration"));
}

static void settings_take_sums_of_units(void **state)
{
    static const char simple[] = "1500ms, 90s 120s 0 1h soon";
    char why[FORMAT_WHY];
    struct hf_attribute a;

    (void)state;
    assert_true(format_read_setting("lease=1m30s", &a, why));
    assert_int_equal(a.integer, 90000);
    assert_true(format_read_setting("retry_steps=1.5s, 1m30s 120s 0 1h0m0s soon", &a, why));
    assert_int_equal(a.bytes.len, strlen(simple));
    assert_memory_equal(a.bytes.data, simple, a.bytes.len);
}

static void no_durations_are_refused(void **state)
{
    static const char *const wrong[] = {
        "",    "10",  "s",       "-1s",  "1 s 2",   "1s ",   "1sec",           "1.s",
        ".5s", "1.5", "1m1h", "1e3s", "0x10s", "3651d", "9999999999999s", "1s1s"};
    int64_t ms = 77;

    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        if (unit_read_duration(wrong[i], &ms)) {
            fail_msg("'%s' was taken for a duration", wrong[i]);
        }
    }
    assert_int_equal(ms, 77);
}

static void times_are_read(void **state)
{
    int64_t ms;

    (void)state;
    assert_true(unit_read_time("1970-01-01T00:00:00Z", &ms));
    assert_int_equal(ms, 0);
    assert_true(unit_read_time("2031-01-01T00:00:00Z", &ms));
    assert_int_equal(ms, 1924992000000);
    assert_true(unit_read_time("2031-01-01T02:30:00.250+02:30", &ms));
    assert_int_equal(ms, 1924992000250);
    assert_true(unit_read_time("2030-12-31 19:00:00-05:00", &ms));
    assert_int_equal(ms, 1924992000000);
    assert_true(unit_read_time("2028-02-29T00:00:00Z", &ms));
    assert_true(unit_read_time("1924992000123", &ms));
    assert_int_equal(ms, 1924992000123);
    /* date +%FT%T%z, date -Iminutes, date -Ins, git */
    assert_true(unit_read_time("2031-01-01T01:00:00+0100", &ms));
    assert_int_equal(ms, 1924992000000);
    assert_true(unit_read_time("2031-01-01T01:00+01:00", &ms));
    assert_int_equal(ms, 1924992000000);
    assert_true(unit_read_time("2031-01-01T00:00:00,250000000+00:00", &ms));
    assert_int_equal(ms, 1924992000250);
    assert_true(unit_read_time("2030-12-31 19:00:00 -0500", &ms));
    assert_int_equal(ms, 1924992000000);
    assert_true(unit_read_time("2031-01-01T01:00:00+01", &ms));
    assert_int_equal(ms, 1924992000000);
    assert_true(unit_read_time("100000000000", &ms));
    assert_true(unit_read_time("0", &ms));
}

static void no_times_are_refused(void **state)
{
    static const char *const wrong[] = {"",
                                        "tomorrow",
                                        "2031-01-01",
                                        "2031-01-01T00:00:00",
                                        "2031-13-01T00:00:00Z",
                                        "2031-02-29T00:00:00Z",
                                        "2031-04-31T00:00:00Z",
                                        "2031-01-01T24:00:00Z",
                                        "2031-01-01T00:00:00Zx",
                                        "2031-01-01T00:00:00+2:00",
                                        "-5",
                                        "1797577200", /* seconds */
                                        "99999999999",
                                        "99999999999999999999"};
    int64_t ms;

    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        if (unit_read_time(wrong[i], &ms)) {
            fail_msg("'%s' was taken for a time", wrong[i]);
        }
    }
}

static void what_a_time_lacks_is_told(void **state)
{
    (void)state;
    assert_non_null(strstr(unit_time_doubt("2026-12-24 08:00"), "it has no time zone"));
    assert_non_null(strstr(unit_time_doubt("2026-12-24T08:00:00"), "it has no time zone"));
    assert_non_null(
        strstr(unit_time_doubt("2026-12-24 08:00 Europe/Berlin"), "must be Z for UTC"));
    assert_non_null(strstr(unit_time_doubt("2031-02-29T00:00:00Z"), "date does not exist"));
    assert_null(unit_time_doubt("tomorrow"));
}

static void what_was_pasted_is_cut_out(void **state)
{
    struct hf_id id;
    char room[FORMAT_PASTED];

    (void)state;
    assert_string_equal(format_pasted("\xc2\xa0 5m\r\n", room), "5m");
    assert_string_equal(format_pasted("\"5m\"", room), "5m");
    assert_string_equal(format_pasted("\xe2\x80\x8b'5m'", room), "5m");
    assert_string_equal(format_pasted("5 m", room), "5 m");
    assert_string_equal(format_pasted("\"", room), "\"");
    assert_true(format_read_id(" 00000000000000000000000000000007\r", &id));
    assert_int_equal(id.low, 7);
    assert_false(format_read_id("0000 0007", &id));
}

/* A printed time is read back as the same. */
static void times_survive_printing(void **state)
{
    char text[FORMAT_TIME];
    int64_t ms;

    (void)state;
    for (int64_t t = 0; t < 4000000000000ll; t += 123456789123ll) {
        format_time(t, text);
        assert_true(unit_read_time(text, &ms));
        assert_int_equal(ms, t);
    }
}

static void numbers_have_bounds(void **state)
{
    int64_t n = 5;

    (void)state;
    assert_true(unit_read_number("1", 1, 256, &n));
    assert_true(unit_read_number("256", 1, 256, &n));
    assert_false(unit_read_number("0", 1, 256, &n));
    assert_false(unit_read_number("257", 1, 256, &n));
    assert_false(unit_read_number("1x", 1, 256, &n));
    assert_false(unit_read_number("", 0, 256, &n));
    assert_false(unit_read_number("-", -5, 256, &n));
    assert_true(unit_read_number("-5", -5, 256, &n));
    assert_false(unit_read_number("9223372036854775808", 0, INT64_MAX, &n));
    assert_int_equal(n, -5);
}

/* The value of an attribute is what it looks like. */
static void attributes_are_read_by_shape(void **state)
{
    struct hf_attribute a;
    char why[FORMAT_WHY];

    (void)state;
    assert_true(format_read_setting("lease=30s", &a, why));
    assert_int_equal(a.type, HF_INT);
    assert_int_equal(a.integer, 30000);
    assert_memory_equal(a.name.data, "lease", a.name.len);
    assert_true(format_read_setting("max_bytes=64KiB", &a, why));
    assert_int_equal(a.integer, 65536);
    assert_true(format_read_setting("max_bytes=1.5MB", &a, why));
    assert_int_equal(a.integer, 1500000);
    assert_true(format_read_setting("max_failures=3", &a, why));
    assert_int_equal(a.integer, 3);
    assert_true(format_read_setting("strict_receipts=true", &a, why));
    assert_int_equal(a.type, HF_BOOL);
    assert_int_equal(a.integer, 1);
    assert_true(format_read_setting("retry=linear", &a, why));
    assert_int_equal(a.type, HF_TEXT);
    assert_int_equal(a.bytes.len, 6);
    assert_true(format_read_setting("lease=", &a, why));
    assert_int_equal(a.type, HF_NIL);
    assert_true(format_read_setting("dead_letter=123", &a, why)); /* a queue's name */
    assert_int_equal(a.type, HF_TEXT);
    assert_int_equal(a.bytes.len, 3);
    assert_true(format_read_setting("dead_letter=", &a, why));
    assert_int_equal(a.type, HF_NIL);
    assert_false(format_read_setting("lease", &a, why));
    assert_string_equal(why, "'lease' is not NAME=VALUE");
    assert_false(format_read_setting("=5", &a, why));
}

static void expect_no_unit(const char *pair, const char *part)
{
    struct hf_attribute a;
    char why[FORMAT_WHY] = "";

    if (format_read_setting(pair, &a, why) || strstr(why, part) == NULL) {
        fail_msg("'%s' was taken, or refused for: %s", pair, why);
    }
}

/* Seconds, as most brokers count, are not taken for ms: whatever lasts wants a unit. */
static void durations_of_a_queue_want_a_unit(void **state)
{
    struct hf_attribute a;
    char why[FORMAT_WHY];

    (void)state;
    expect_no_unit("retention=345600", "write 345600s, 4d or 345600ms");
    expect_no_unit("delay=10", "write 10s or 10ms");
    expect_no_unit("retry_steps=10", "a duration without a unit");
    expect_no_unit("retry_steps=1s 60 5m", "a duration without a unit");
    assert_true(format_read_setting("retry_steps=1s 0 5m", &a, why));
    assert_true(format_read_setting("delay=0", &a, why));
    assert_int_equal(a.integer, 0);
#define X(name, number, type, fallback, low, high, choices, since, help)               \
    if (ATTRIBUTE_##type == ATTRIBUTE_MS) {                                            \
        expect_no_unit(#name "=7", "7ms");                                             \
    } else if (ATTRIBUTE_##type != ATTRIBUTE_TEXT) {                                   \
        assert_true(format_read_setting(#name "=7", &a, why));                         \
    }
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
}

static void expect_number(const char *pair, int64_t number)
{
    struct hf_attribute a;
    char why[FORMAT_WHY] = "";

    if (!format_read_setting(pair, &a, why) || a.type != HF_INT || a.integer != number) {
        fail_msg("'%s' is %lld: %s", pair, (long long)a.integer, why);
    }
}

/* What 5m is depends on what is counted: it was 300,000 bytes, and 300,000 failures. */
static void units_are_those_of_what_is_counted(void **state)
{
    struct hf_attribute a;
    char why[FORMAT_WHY];

    (void)state;
    expect_number("lease=5m", 300000);
    expect_number("max_bytes=5m", 5 << 20);
    expect_number("max_message_bytes=64 kib", 65536);
    expect_number("max_message_bytes=64kb", 64000);
    expect_number("retry_jitter=20%", 20);
    expect_number("of_a_newer_node=5m", 300000);
    assert_true(format_read_setting("max_failures=5m", &a, why));
    assert_int_equal(a.type, HF_TEXT); /* which the node refuses */
    expect_no_unit("lease=5MB", "is not a duration like 500ms");
    expect_no_unit("retention=1w", "is not a duration like 500ms");
}

/* Spaces, quotes and line ends that came along with a pair are no part of it. */
static void pairs_may_be_pasted(void **state)
{
    struct hf_attribute a;
    char why[FORMAT_WHY];

    (void)state;
    expect_number("lease = 30s", 30000);
    expect_number("lease=\"30s\"\r", 30000);
    expect_number("max_failures= 5", 5);
    assert_true(format_read_setting("dead_letter = 'mail dead'\xc2\xa0", &a, why));
    assert_int_equal(a.name.len, 11);
    assert_int_equal(a.bytes.len, 9);
    assert_memory_equal(a.bytes.data, "mail dead", 9);
    assert_true(format_read_setting("label.size=5m", &a, why));
    assert_int_equal(a.type, HF_TEXT);
}

/* What a node would take for one odd tag is told from filters. */
static void slips_in_filters_are_seen(void **state)
{
    static const char *const slips[] = {"a, b", "a|b", "a | b", "a && b", "a & b",
                                        "a || b|c"};
    static const char *const filters[] = {"*", "a", "a || b", "a||b||c", "R&D", "1,5"};

    (void)state;
    for (size_t i = 0; i < sizeof slips / sizeof *slips; i++) {
        assert_true(filter_has_wrong_operator(slips[i]));
    }
    for (size_t i = 0; i < sizeof filters / sizeof *filters; i++) {
        assert_false(filter_has_wrong_operator(filters[i]));
    }
}

/* An attribute of a message keeps units as the text they are, and leading zeros too. */
static void message_attributes_have_no_units(void **state)
{
    struct hf_attribute a;

    (void)state;
    assert_true(format_read_attribute("wait=30s", &a));
    assert_int_equal(a.type, HF_TEXT);
    assert_true(format_read_attribute("zip=01234", &a));
    assert_int_equal(a.type, HF_TEXT);
    assert_true(format_read_attribute("name=True", &a)); /* as it stands: it may be a name */
    assert_int_equal(a.type, HF_TEXT);
    assert_true(format_read_attribute("n=-7", &a));
    assert_int_equal(a.type, HF_INT);
    assert_int_equal(a.integer, -7);
    assert_true(format_read_attribute("d=1.5", &a));
    assert_int_equal(a.type, HF_REAL);
    assert_true(a.real > 1.49 && a.real < 1.51);
    assert_true(format_read_attribute("d=-0.25", &a));
    assert_int_equal(a.type, HF_REAL);
    assert_true(format_read_attribute("version=1.50", &a)); /* would not come back */
    assert_int_equal(a.type, HF_TEXT);
    assert_true(format_read_attribute("ip=10.0.0.1", &a));
    assert_int_equal(a.type, HF_TEXT);
    assert_true(format_read_attribute("n=\"7\"", &a));
    assert_int_equal(a.type, HF_TEXT);
    assert_int_equal(a.bytes.len, 1);
    assert_true(format_read_attribute("empty=", &a));
    assert_int_equal(a.type, HF_TEXT);
    assert_int_equal(a.bytes.len, 0);
    assert_true(format_read_attribute("eq=a=b", &a));
    assert_int_equal(a.bytes.len, 3);
}

static void expect_setting(const char *name, int64_t value, const char *text)
{
    struct hf_attribute a = {.name = hf_text(name), .type = HF_INT, .integer = value};
    char got[64] = "";
    FILE *out = fmemopen(got, sizeof got, "w");

    assert_non_null(out);
    format_setting(out, &a);
    fclose(out);
    assert_string_equal(got, text);
}

/* What a queue is set to is shown as it would be set. */
static void settings_are_shown_in_units(void **state)
{
    (void)state;
    expect_setting("lease", 30000, "30s");
    expect_setting("lease", 1500, "1500ms");
    expect_setting("retention", 345600000, "4d");
    expect_setting("retry_max", 60000, "1m");
    expect_setting("delay", 0, "0ms");
    expect_setting("max_message_bytes", 262144, "256KiB");
    expect_setting("max_bytes", 0, "0");
    expect_setting("max_bytes", 1500000, "1500000B");
    expect_setting("max_failures", 3, "3");
}

/* None of the attributes is forgotten: a number has a unit where it stands for one. */
static void every_setting_has_its_unit(void **state)
{
    (void)state;
#define X(name, number, type, fallback, low, high, choices, since, help)               \
    if (ATTRIBUTE_##type < ATTRIBUTE_BOOL) {                                           \
        expect_setting(#name, 3,                                                       \
                       ATTRIBUTE_##type == ATTRIBUTE_MS      ? "3ms"                   \
                       : ATTRIBUTE_##type == ATTRIBUTE_BYTES ? "3B"                    \
                                                             : "3");                   \
    }
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
}

static char *json_of(struct hf_bytes body)
{
    json_t *object = json_object();
    char *text;

    format_json_bytes(object, "body", body);
    text = json_dumps(object, JSON_COMPACT);
    json_decref(object);
    return text;
}

static void expect_json(const char *bytes, size_t len, const char *expected)
{
    char *text = json_of(hf_data(bytes, len));

    assert_string_equal(text, expected);
    free(text);
}

/* A body is text when it is UTF-8, whatever is in it, and base64 otherwise. */
static void bodies_are_text_or_base64(void **state)
{
    (void)state;
    expect_json("", 0, "{\"body\":\"\"}");
    expect_json("gr\xc3\xbc\xc3\x9f", 6, "{\"body\":\"gr\xc3\xbc\xc3\x9f\"}");
    expect_json("a\0b\"\n", 5, "{\"body\":\"a\\u0000b\\\"\\n\"}");
    expect_json("\xff", 1, "{\"body_base64\":\"/w==\"}");
    expect_json("\xff\xfe", 2, "{\"body_base64\":\"//4=\"}");
    expect_json("\xff\xfe\xfd", 3, "{\"body_base64\":\"//79\"}");
    expect_json(NULL, 0, "{}");
}

static void previews_are_one_line(void **state)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);

    (void)state;
    assert_non_null(out);
    format_preview(out, hf_text("a\nb\tc"), 10);
    fputc('|', out);
    format_preview(out, hf_text("0123456789"), 10);
    fputc('|', out);
    format_preview(out, hf_text("0123456789x"), 10);
    fclose(out);
    assert_string_equal(text, "a.b.c|0123456789|0123456...");
    free(text);
}

static void states_have_names(void **state)
{
    (void)state;
    for (int i = HF_MESSAGE_READY; i <= HF_MESSAGE_ACKED; i++) {
        assert_int_equal(format_read_state(format_state(i)), i);
    }
    assert_int_equal(format_read_state("deleted"), -1);
    assert_int_equal(format_read_state("no"), -1);
    assert_string_equal(format_state(99), "unknown");
    assert_string_equal(format_state(-1), "unknown");
    assert_string_equal(format_gone(HF_GONE_PURGED), "purged");
    assert_string_equal(format_gone(99), "unknown");
    assert_string_equal(format_role(HF_ROLE_VOTER), "voter");
}

/* Whoever works on a run of a group has to know its order. */
static void json_says_what_follows(void **state)
{
    struct hf_message m = {.group = hf_text("g"), .follows = 1};
    json_t *object = format_json_message(&m, (struct hf_part_of){0});

    (void)state;
    assert_true(json_is_true(json_object_get(object, "follows")));
    json_decref(object);
    m.follows = 0;
    object = format_json_message(&m, (struct hf_part_of){0});
    assert_null(json_object_get(object, "follows"));
    json_decref(object);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(durations_are_read),
        cmocka_unit_test(a_capital_m_is_rejected_as_ambiguous),
        cmocka_unit_test(sums_of_units_are_read_and_rounded_up),
        cmocka_unit_test(a_duration_out_of_range_names_the_bound),
        cmocka_unit_test(settings_take_sums_of_units),
        cmocka_unit_test(no_durations_are_refused),
        cmocka_unit_test(times_are_read),
        cmocka_unit_test(no_times_are_refused),
        cmocka_unit_test(what_a_time_lacks_is_told),
        cmocka_unit_test(what_was_pasted_is_cut_out),
        cmocka_unit_test(times_survive_printing),
        cmocka_unit_test(numbers_have_bounds),
        cmocka_unit_test(attributes_are_read_by_shape),
        cmocka_unit_test(durations_of_a_queue_want_a_unit),
        cmocka_unit_test(slips_in_filters_are_seen),
        cmocka_unit_test(message_attributes_have_no_units),
        cmocka_unit_test(units_are_those_of_what_is_counted),
        cmocka_unit_test(pairs_may_be_pasted),
        cmocka_unit_test(settings_are_shown_in_units),
        cmocka_unit_test(every_setting_has_its_unit),
        cmocka_unit_test(bodies_are_text_or_base64),
        cmocka_unit_test(previews_are_one_line),
        cmocka_unit_test(states_have_names),
        cmocka_unit_test(json_says_what_follows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
