/* test_where.c: filter expressions give the results in where_vectors.txt, and stay within
 * their limits. */
#include "broker/message/text.h"
#include "proto/limits.h"
#include "raftlog/rules/suffix_array.h"
#include "raftlog/rules/where_cache.h"
#include "tests/lib/test.h"

#include <math.h>

#define VECTORS HOLDFAST_SOURCE "/tests/unit/raftlog/where_vectors.txt"

static struct where_message message;

static enum where_result evaluate(struct slice text)
{
    struct where_error error;
    size_t bytes = where_check(text, &error);
    enum where_result result;
    void *memory;

    if (bytes == 0) {
        fail_msg("%.*s: %s", (int)text.len, text.data, error.text);
        return WHERE_ERROR;
    }
    memory = malloc(bytes);
    result = where_evaluate(where_compile(text, memory), &message);
    free(memory);
    return result;
}

static void add_text(const char *name, struct slice text)
{
    where_message_add(&message, slice_text(name),
                      &(struct pack_scalar){.type = PACK_TEXT, .bytes = text});
}

/* ---- vectors ---- */

/* Take the next column off a line, and replace its escapes. The result ends with a NUL. */
static struct slice next_column(char **line)
{
    char *start = *line, *out = start, *end = strstr(start, " | ");

    *line = end != NULL ? end + 3 : NULL;
    end = end != NULL ? end : start + strlen(start);
    for (const char *at = start; at < end; at++) {
        if (*at != '\\') {
            *out++ = *at;
        } else if (*++at == 'x') {
            *out++ = (char)strtol((char[]){at[1], at[2], 0}, NULL, 16);
            at += 2;
        } else {
            *out++ = *at == 'n' ? '\n' : '\t';
        }
    }
    *out = '\0';
    return slice_of(start, (size_t)(out - start));
}

static void add_attribute(const char *column)
{
    size_t name_len = strcspn(column, ":=");
    const char *type = column + name_len, *value = strchr(column, '=') + 1;
    struct pack_scalar s = {.type = PACK_TEXT, .bytes = slice_text(value)};

    if (strncmp(type, ":int", 4) == 0) {
        s = (struct pack_scalar){.type = PACK_INT,
                                 .number = {*value == '-', strtoull(value, NULL, 10)}};
    } else if (strncmp(type, ":double", 7) == 0) {
        s = (struct pack_scalar){.type = PACK_DOUBLE, .real = strtod(value, NULL)};
    } else if (strncmp(type, ":bool", 5) == 0) {
        s = (struct pack_scalar){.type = PACK_BOOL, .boolean = *value == 't'};
    } else if (*type == ':') {
        s.type = type[1] == 'n' ? PACK_NIL : PACK_BYTES;
    }
    where_message_add(&message, slice_of(column, name_len), &s);
}

static void read_message(char *line)
{
    struct slice tag = {0}, keys = {0};
    const char *columns[8];
    size_t count = 0;

    while (line != NULL && count < 8) {
        const char *column = (const char *)next_column(&line).data;

        if (column[0] == '@') {
            *(column[1] == 't' ? &tag : &keys) = slice_text(strchr(column, '=') + 1);
        } else {
            columns[count++] = column;
        }
    }
    where_message_init(&message, tag, keys);
    for (size_t i = 0; i < count; i++) {
        add_attribute(columns[i]);
    }
}

static bool holds(char *line, unsigned number)
{
    static const char *const names[] = {"false", "unknown", "true", "error"};
    const char *wanted = (const char *)next_column(&line).data;
    struct slice text = line != NULL ? next_column(&line) : slice_text("");
    struct where_error error = {0, "accepted"};
    const char *got;

    if (strncmp(wanted, "rejected ", 9) == 0) {
        got = error.text;
        if (where_check(text, &error) == 0 && line != NULL &&
            error.position == strtoul(wanted + 9, NULL, 10) &&
            strstr(got, line) != NULL) {
            return true;
        }
    } else {
        read_message(line);
        got = names[evaluate(text)];
        if (strcmp(got, wanted) == 0) {
            return true;
        }
    }
    print_error("line %u: %s: %s, should be %s\n", number, text.data, got, wanted);
    return false;
}

static void every_vector_holds(void **state)
{
    FILE *file = fopen(VECTORS, "r");
    unsigned count = 0, wrong = 0;
    char line[512];

    (void)state;
    assert_non_null(file);
    for (unsigned number = 1; fgets(line, sizeof line, file) != NULL; number++) {
        line[strcspn(line, "\n")] = '\0';
        if (line[0] != '\0' && line[0] != '#') {
            wrong += !holds(line, number);
            count++;
        }
    }
    (void)fclose(file);
    assert_int_equal(wrong, 0);
    assert_true(count > 200);
}

/* ---- limits ---- */

static struct slice repeat(const char *part, size_t times, const char *end)
{
    static char text[2 * LIMIT_WHERE];
    char *at = text;

    for (size_t i = 0; i < times; i++) {
        at = stpcpy(at, part);
    }
    return slice_of(text, (size_t)(stpcpy(at, end) - text));
}

static void length_and_nesting_are_limited(void **state)
{
    struct where_error error;

    (void)state;
    where_message_init(&message, (struct slice){0}, (struct slice){0});
    assert_int_equal(evaluate(repeat("a=1 OR  ", 511, "TRUE    ")), WHERE_TRUE);
    assert_int_equal(where_check(repeat("a=1 OR  ", 511, "TRUE     "), &error), 0);
    assert_int_equal(error.position, LIMIT_WHERE + 1);
    assert_int_equal(evaluate(repeat("NOT ", 256, "TRUE")), WHERE_TRUE);
    assert_int_equal(where_check(repeat("NOT ", 257, "TRUE"), &error), 0);
    assert_int_equal(evaluate(repeat("1=1=NOT ", 127, "1 BETWEEN 2 AND 3")),
                     WHERE_TRUE);
    assert_int_equal(where_check(repeat("(", 4000, "a"), &error), 0);
}

static void the_work_on_large_attributes_is_limited(void **state)
{
    static char large[LIMIT_WHERE_SEARCHED / 2];

    (void)state;
    memset(large, '1', sizeof large);
    where_message_init(&message, (struct slice){0}, (struct slice){0});
    add_text("a", slice_of(large, sizeof large));
    assert_int_equal(evaluate(repeat("a CONTAINS 'x' OR ", 2, "TRUE")), WHERE_TRUE);
    assert_int_equal(evaluate(repeat("a CONTAINS 'x' OR ", 3, "TRUE")), WHERE_ERROR);
    assert_int_equal(evaluate(repeat("a > a OR ", 3, "TRUE")), WHERE_ERROR);
    assert_int_equal(evaluate(repeat("a < 1 OR a ENDSWITH 'x' OR ", 100, "TRUE")),
                     WHERE_TRUE);
}

static void every_attribute_of_a_full_message_is_found(void **state)
{
    static char names[WHERE_ATTRIBUTES + 1][8];
    char text[32];

    (void)state;
    where_message_init(&message, (struct slice){0}, (struct slice){0});
    for (unsigned i = 0; i <= WHERE_ATTRIBUTES; i++) {
        (void)snprintf(names[i], sizeof names[i], "p%u", i);
        add_text(names[i], slice_text(names[i]));
    }
    for (unsigned i = 0; i <= WHERE_ATTRIBUTES; i++) {
        (void)snprintf(text, sizeof text, "p%u = 'p%u'", i, i);
        assert_int_equal(evaluate(slice_text(text)),
                         i < WHERE_ATTRIBUTES ? WHERE_TRUE : WHERE_UNKNOWN);
    }
}

/* The budget of timers depends on these numbers, so they are part of the stored format. */
static void a_list_of_numbers_counts_the_work_of_its_ors(void **state)
{
    (void)state;
    where_message_init(&message, (struct slice){0}, (struct slice){0});
    assert_int_equal(evaluate(slice_text("n IN (1, 2, 3)")), WHERE_UNKNOWN);
    assert_int_equal(message.work, 7 + 4);
}

static void the_densest_expression_compiles(void **state)
{
    (void)state;
    where_message_init(&message, (struct slice){0}, (struct slice){0});
    assert_int_equal(evaluate(repeat("n=", LIMIT_WHERE / 2 - 1, "n")), WHERE_UNKNOWN);
}

/* ---- searches ---- */

static uint32_t draw(uint32_t below)
{
    static uint64_t random = 1;

    random = random * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(random >> 33) % below;
}

/* A random period, which repeats with a few changes. */
static struct slice draw_text(uint32_t len)
{
    static uint8_t text[SUFFIX_ARRAY_TEXT_BYTES];
    const uint32_t letters = 1U << draw(draw(2) == 0 ? 3 : 9);
    const uint32_t period = 1 + draw(draw(2) == 0 ? 12 : len);

    for (uint32_t i = 0; i < len; i++) {
        text[i] = i < period || draw(100) == 0 ? (uint8_t)(255 + draw(letters))
                                               : text[i - period];
    }
    return slice_of(text, len);
}

static void suffixes_are_sorted(void **state)
{
    static uint16_t suffixes[SUFFIX_ARRAY_TEXT_BYTES];

    (void)state;
    for (uint32_t round = 0; round < 3000; round++) {
        const struct slice text =
            draw_text(round < 4 ? SUFFIX_ARRAY_TEXT_BYTES : 1 + draw(300));

        assert_true(suffix_array_build(text, suffixes));
        for (uint32_t i = 1; i < text.len; i++) {
            const uint32_t a = suffixes[i - 1], b = suffixes[i];
            const int order =
                memcmp(text.data + a, text.data + b, text.len - (a > b ? a : b));

            assert_true(order < 0 || (order == 0 && a > b));
        }
    }
}

static void every_way_to_search_agrees_with_memmem(void **state)
{
    uint32_t indexed = 0;

    (void)state;
    for (uint32_t round = 0; round < 300; round++) {
        const struct slice text = draw_text(1 + draw(300));
        struct substring_searches searches = {0};
        struct arena indexes;

        arena_init(&indexes, round % 10 == 0 ? 0 : 1024);
        for (uint32_t i = 0; i < 200; i++) {
            const uint32_t at = draw(text.len), len = 1 + draw(text.len - at);
            uint8_t pattern[300];

            memcpy(pattern, text.data + at, len);
            pattern[draw(len)] += (uint8_t)draw(2);
            assert_int_equal(
                substring_find(&searches, text, slice_of(pattern, len), &indexes),
                memmem(text.data, text.len, pattern, len) != NULL);
        }
        indexed += searches.suffixes != NULL;
        arena_done(&indexes);
    }
    assert_in_range(indexed, 100, 270);
}

static void a_value_that_is_slow_to_scan_is_scanned_only_a_few_times(void **state)
{
    static char value[1024];
    struct arena indexes;

    (void)state;
    memset(value, 'a', sizeof value);
    arena_init(&indexes, 2 * sizeof value);
    where_message_init(&message, (struct slice){0}, (struct slice){0});
    message.indexes = &indexes;
    add_text("a", slice_of(value, sizeof value));
    assert_int_equal(evaluate(repeat("a CONTAINS 'aaba' OR ", 64, "FALSE")),
                     WHERE_FALSE);
    assert_int_equal(evaluate(repeat("a CONTAINS 'aaba' OR ", 65, "FALSE")),
                     WHERE_ERROR);
    assert_in_range(message.attributes[0].searches.count, 1, 20);
    arena_done(&indexes);
}

/* ---- doubles ---- */

static void check_double(uint64_t bits)
{
    uint8_t room[DECIMAL_TEXT_BYTES];
    struct slice ours = decimal_of_double(bits, room);
    char text[DECIMAL_TEXT_BYTES], printed[TEXT_NUMBER_BYTES];
    double real;

    memcpy(&real, &bits, sizeof real);
    (void)snprintf(text, sizeof text, "%.*s", (int)ours.len, ours.data);
    text_of_real(real, printed);
    /* At a power of two, printf can miss the shortest text. */
    if (bits << 12 != 0 || strcmp(text, printed) == 0) {
        assert_string_equal(text, printed);
    } else {
        assert_true(strtod(text, NULL) == real && strlen(text) <= strlen(printed));
    }
}

static void a_double_has_the_text_that_consumers_see(void **state)
{
    uint64_t random = 1;

    (void)state;
    for (uint64_t power = 0; power < 0x800; power++) {
        check_double(power << 52);
        check_double((power << 52) - 1);
    }
    for (int i = 0; i < 5000; i++) {
        double price;
        uint64_t bits;

        random = random * 6364136223846793005u + 1442695040888963407u;
        check_double(random);
        price = (double)(random >> 40) * pow(10, i % 30 - 12);
        memcpy(&bits, &price, sizeof bits);
        check_double(bits);
    }
}

/* ---- the cache ---- */

static void the_cache_compiles_once_and_stays_bounded(void **state)
{
    struct where_cache cache = {0};
    const struct where *first, *again;
    struct where_error error;
    size_t most = 0;

    (void)state;
    assert_int_equal(where_cache_get(&cache, slice_text("a = 1"), &first, &error),
                     HF_OK);
    where_cache_trim(&cache);
    assert_int_equal(where_cache_get(&cache, slice_text("a = 1"), &again, &error),
                     HF_OK);
    assert_ptr_equal(first, again);
    assert_int_equal(where_cache_get(&cache, slice_text("a = "), &again, &error),
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(cache.compiled, 1);
    for (unsigned i = 0; i < 1000 && cache.bytes >= most; i++) {
        char end[16];

        most = cache.bytes;
        (void)snprintf(end, sizeof end, "b=%u", i);
        assert_int_equal(
            where_cache_get(&cache, repeat("1=1OR ", 680, end), &again, &error), HF_OK);
        where_cache_trim(&cache);
    }
    assert_int_equal(cache.bytes, 0);
    assert_true(cache.compiled > LIMIT_SUBSCRIPTIONS);
    where_cache_done(&cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_vector_holds),
        cmocka_unit_test(length_and_nesting_are_limited),
        cmocka_unit_test(the_work_on_large_attributes_is_limited),
        cmocka_unit_test(every_attribute_of_a_full_message_is_found),
        cmocka_unit_test(a_list_of_numbers_counts_the_work_of_its_ors),
        cmocka_unit_test(the_densest_expression_compiles),
        cmocka_unit_test(suffixes_are_sorted),
        cmocka_unit_test(every_way_to_search_agrees_with_memmem),
        cmocka_unit_test(a_value_that_is_slow_to_scan_is_scanned_only_a_few_times),
        cmocka_unit_test(a_double_has_the_text_that_consumers_see),
        cmocka_unit_test(the_cache_compiles_once_and_stays_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
