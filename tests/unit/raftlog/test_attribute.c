/* test_attribute.c: what can be set on a queue, and that docs/semantics.md says so. */
#include "proto/pack.h"
#include "raftlog/level.h"
#include "raftlog/rules/attribute.h"
#include "tests/lib/page.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

static int parse(struct rig *r, struct slice attributes, struct queue_config *c,
                 struct op_error *error)
{
    struct queue_config unset;

    memset(error, 0, sizeof *error);
    queue_config_defaults(&unset, LEVEL_HIGHEST);
    *c = unset;
    return queue_config_parse(attributes, &unset, &r->arena, c, error);
}

static struct op_error rejection(struct rig *r, struct slice attributes)
{
    struct queue_config c;
    struct op_error error;

    assert_int_equal(parse(r, attributes, &c, &error), HF_E_INVALID_ARGUMENT);
    return error;
}

/* Each number at its lowest and highest is taken, one beyond is refused with the
 * bounds. */
static void every_attribute_is_bounded(void **state)
{
    struct rig *r = *state;

    for (unsigned a = 0; a < QUEUE_ATTRIBUTES; a++) {
        const struct queue_attribute_info *info =
            queue_attribute_info((enum queue_attribute)a);
        struct queue_config c;
        struct op_error error;

        assert_true(info->low <= info->fallback);
        assert_true(info->fallback <= info->high);
        if (info->type == ATTRIBUTE_BOOL || info->type == ATTRIBUTE_ENUM ||
            info->type == ATTRIBUTE_TEXT) {
            continue;
        }
        assert_int_equal(parse(r, rig_attribute(r, info->name, info->low), &c, &error),
                         HF_OK);
        assert_int_equal(c.value[a], info->low);
        assert_int_equal(parse(r, rig_attribute(r, info->name, info->high), &c, &error),
                         HF_OK);
        assert_int_equal(c.value[a], info->high);
        error = rejection(r, rig_attribute(r, info->name, info->low - 1));
        assert_true(error.has_bounds);
        assert_int_equal(error.low, info->low);
        assert_true(slice_equal(error.element, slice_text(info->name)));
        if (info->high < INT64_MAX) {
            (void)rejection(r, rig_attribute(r, info->name, info->high + 1));
        }
        (void)rejection(r, rig_attribute_text(r, info->name, "5"));
        (void)rejection(r, rig_attribute_bool(r, info->name, true));
    }
}

/* The numbers that overflow elsewhere are refused, not wrapped. */
static void numbers_beyond_64_bits_do_not_wrap(void **state)
{
    struct rig *r = *state;
    struct op_buffer b = {0};
    struct queue_config c;
    struct op_error error;

    pack_map(&b, 1);
    pack_text(&b, slice_text("max_bytes"));
    pack_uint(&b, UINT64_MAX);
    assert_int_equal(parse(r, slice_of(b.data, b.len), &c, &error),
                     HF_E_INVALID_ARGUMENT);
    op_buffer_done(&b);
}

static void choices_and_switches_are_words(void **state)
{
    struct rig *r = *state;
    struct queue_config c;
    struct op_error error;

    assert_int_equal(
        parse(r, rig_attribute_text(r, "on_delay_overflow", "clamp"), &c, &error),
        HF_OK);
    assert_int_equal(c.value[QUEUE_on_delay_overflow], OVERFLOW_CLAMP);
    (void)rejection(r, rig_attribute_text(r, "on_delay_overflow", "clam"));
    (void)rejection(r, rig_attribute(r, "on_delay_overflow", 1));
    assert_int_equal(
        parse(r, rig_attribute_bool(r, "strict_receipts", true), &c, &error), HF_OK);
    assert_int_equal(c.value[QUEUE_strict_receipts], 1);
    (void)rejection(r, rig_attribute(r, "strict_receipts", 1));
}

/* A name that is nearly right is answered with the right one. */
static void unknown_attribute_lists_near_names(void **state)
{
    static const struct {
        const char *name;
        long long value;
        const char *advice;
    } rows[] = {
        {"retentoin", 1, "did you mean retention?"},
        {"inflight", 1, "max_inflight"},
        {"on_expiry", 1, "did you mean on_expire?"},
        {"visibility_timeout", 1, "in Holdfast it is called lease"},
        {"maxReceiveCount", 1, "in Holdfast it is called max_failures"},
        {"lease", 30, "from 1s to 12h, an integer from 1000 to 43200000 ms"},
        {"retention", 59999,
         "from 1m to 365d, an integer from 60000 to 31536000000 ms, or 0 = no limit"}};
    struct rig *r = *state;

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_true(says(rejection(r, rig_attribute(r, rows[i].name, rows[i].value)).message,
                         rows[i].advice));
    }
    assert_false(says(rejection(r, rig_attribute(r, "zzzzzzzzzzzz", 1)).message, "did you mean"));
}

/* A list that is not a map, or a value that holds others, is refused as a whole. */
static void malformed_attributes_change_nothing(void **state)
{
    static const uint8_t bad[][6] = {{0x93, 1, 2, 3},
                                     {0x81, 0x01, 0x02},
                                     {0x81, 0xa1, 'x', 0x90},
                                     {0xc0},
                                     {0xdf, 0xff, 0xff, 0xff, 0xff}};
    struct rig *r = *state;

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct queue_config c;
        struct queue_config defaults;
        struct op_error error;

        queue_config_defaults(&defaults, LEVEL_HIGHEST);
        assert_int_equal(parse(r, slice_of(bad[i], sizeof bad[i]), &c, &error),
                         HF_E_INVALID_ARGUMENT);
        assert_memory_equal(&c, &defaults, sizeof c);
        assert_true(error.message.len > 0);
    }
}

/* nil is what the queue would have without it; what is packed is parsed to the same. */
static void packed_attributes_are_parsed_to_the_same(void **state)
{
    struct rig *r = *state;
    struct op_buffer b = {0};
    struct queue_config c;
    struct queue_config back;
    struct op_error error;

    queue_config_defaults(&c, LEVEL_HIGHEST);
    for (unsigned a = 0; a < QUEUE_ATTRIBUTES; a++) {
        const struct queue_attribute_info *info =
            queue_attribute_info((enum queue_attribute)a);

        if (info->type == ATTRIBUTE_TEXT) {
            assert_true(queue_config_set_text(
                &c, (enum queue_attribute)a,
                slice_text(a == QUEUE_retry_steps ? "1s 2m" : "d-q")));
        } else {
            c.value[a] = info->high;
        }
    }
    queue_config_pack(&c, &b);
    assert_int_equal(parse(r, slice_of(b.data, b.len), &back, &error), HF_OK);
    assert_int_equal(queue_config_differs(&c, &back), QUEUE_ATTRIBUTES);
    assert_memory_equal(&c, &back, sizeof c);

    b.len = 0;
    pack_map(&b, 1);
    pack_text(&b, slice_text("lease"));
    pack_nil(&b);
    assert_int_equal(
        queue_config_parse(slice_of(b.data, b.len), &c, &r->arena, &back, &error), HF_OK);
    assert_int_equal(back.value[QUEUE_lease], c.value[QUEUE_lease]);
    op_buffer_done(&b);
}

/* A text is text of its length; the length alone does not make two equal. */
static void texts_are_bounded_and_compared(void **state)
{
    struct rig *r = *state;
    struct queue_config c;
    struct queue_config other;
    struct op_error error;
    char longest[LIMIT_QUEUE_NAME + 2] = "";

    memset(longest, 'x', LIMIT_QUEUE_NAME);
    assert_int_equal(
        parse(r, rig_attribute_text(r, "dead_letter", longest), &c, &error), HF_OK);
    assert_true(
        slice_equal(queue_config_text(&c, QUEUE_dead_letter), slice_text(longest)));
    longest[LIMIT_QUEUE_NAME] = 'x';
    error = rejection(r, rig_attribute_text(r, "dead_letter", longest));
    assert_int_equal(error.high, LIMIT_QUEUE_NAME);
    (void)rejection(r, rig_attribute(r, "dead_letter", 1));
    assert_int_equal(parse(r, rig_attribute_text(r, "dead_letter", "d1"), &c, &error),
                     HF_OK);
    assert_int_equal(
        parse(r, rig_attribute_text(r, "dead_letter", "d2"), &other, &error), HF_OK);
    assert_int_equal(queue_config_differs(&c, &other), QUEUE_dead_letter);
    assert_string_equal(queue_attribute_format(&c, QUEUE_dead_letter, &r->arena), "d1");
    assert_int_equal(parse(r, rig_attribute_text(r, "dead_letter", ""), &c, &error),
                     HF_OK);
    queue_config_defaults(&other, LEVEL_HIGHEST);
    assert_memory_equal(&c, &other, sizeof c);
    assert_string_equal(queue_attribute_format(&c, QUEUE_dead_letter, &r->arena),
                        "nothing");
}

static void describe_other_names(const struct queue_attribute_info *info, FILE *out)
{
    static const char *const words[][2] = {
#define X(word, attribute) {word, #attribute},
        QUEUE_ATTRIBUTE_WORDS(X)
#undef X
    };
    const char *before = ". In other brokers: ";

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcmp(words[i][1], info->name) == 0) {
            fprintf(out, "%s%s", before, words[i][0]);
            before = ", ";
        }
    }
}

static void describe(const struct queue_attribute_info *info, FILE *out)
{
    static const char *const types[] = {
        "ms", "bytes", "count", "percent", "true or false", "choice", "text"};

    fprintf(out, "| `%s` | %s | ", info->name, types[info->type]);
    switch (info->type) {
    case ATTRIBUTE_BOOL:
        fprintf(out, "%s | | | %s", info->fallback != 0 ? "true" : "false",
                info->help);
        break;
    case ATTRIBUTE_ENUM:
        /* The first choice is the default of every one of them. */
        assert_int_equal(info->fallback, 0);
        fprintf(out, "%.*s | | | %s: `", (int)strcspn(info->choices, "|"),
                info->choices, info->help);
        for (const char *c = info->choices; *c != '\0'; c++) {
            *c == '|' ? fputs("`, `", out) : fputc(*c, out);
        }
        fputc('`', out);
        break;
    case ATTRIBUTE_TEXT:
        fprintf(out, "empty | %lld | %lld bytes | %s", (long long)info->low,
                (long long)info->high, info->help);
        break;
    default:
        fprintf(out, "%lld | %lld | %lld | %s", (long long)info->fallback,
                (long long)info->low, (long long)info->high, info->help);
        break;
    }
    describe_other_names(info, out);
    fputs(" |\n", out);
}

/* The page has a row for each attribute, with its default and bounds, and no other
 * rows. */
static void page_describes_every_attribute(void **state)
{
    struct page page;
    char *rows;
    size_t len;
    FILE *out = open_memstream(&rows, &len);

    (void)state;
    assert_non_null(out);
    for (unsigned a = 0; a < QUEUE_ATTRIBUTES; a++) {
        describe(queue_attribute_info((enum queue_attribute)a), out);
    }
    assert_int_equal(fclose(out), 0);
    page_open(&page, HOLDFAST_SOURCE, "docs/attributes.md");
    page_table(&page, "| attribute | type | default | from | to | meaning |", rows,
               "proto/queue_attributes.h");
    page_close(&page);
    free(rows);
}

#define T(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(every_attribute_is_bounded),
        T(numbers_beyond_64_bits_do_not_wrap),
        T(choices_and_switches_are_words),
        T(unknown_attribute_lists_near_names),
        T(malformed_attributes_change_nothing),
        T(packed_attributes_are_parsed_to_the_same),
        T(texts_are_bounded_and_compared),
        cmocka_unit_test(page_describes_every_attribute),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
