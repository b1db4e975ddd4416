/* test_protocol_doc.c: docs/protocol.md says what the program does: operations,
 * records, fields, bounds, statuses, and an example that is encoded here byte by byte.
 *
 * A table of a record stands behind the line "<!-- record: NAME -->". An operation's
 * section holds that line, or
 * "<!-- see: NAME -->", for its request and for its answer. */
#include "proto/field.h"
#include "proto/frame.h"
#include "proto/limits.h"
#include "tests/lib/op_random.h"
#include "tests/lib/page.h"
#include "tests/lib/test.h"

#include <inttypes.h>

static struct page page;
static char *flat; /* the page with white space as one space, for running text */

static int load_page(void **state)
{
    size_t to = 0;

    (void)state;
    page_open(&page, HOLDFAST_SOURCE, "docs/protocol.md");
    flat = calloc(1, strlen(page.text) + 1);
    assert_non_null(flat);
    for (const char *from = page.text; *from != '\0'; from++) {
        char c = *from == '\n' ? ' ' : *from;

        if (c != ' ' || to == 0 || flat[to - 1] != ' ') {
            flat[to++] = c;
        }
    }
    return 0;
}

static int drop_page(void **state)
{
    (void)state;
    page_close(&page);
    free(flat);
    return 0;
}

/* Rows of a table, in memory until checked. */
struct rows {
    FILE *file;
    char *text;
    size_t len;
};

static void rows_begin(struct rows *r)
{
    r->file = open_memstream(&r->text, &r->len);
    assert_non_null(r->file);
}

static void rows_check(struct rows *r, const char *line, const char *source)
{
    assert_int_equal(fclose(r->file), 0);
    page_table(&page, line, r->text, source);
    free(r->text);
}

/* Leaves `out` as it is if the type says it all. */
static void print_bounds(const struct field *f, char *out, size_t size)
{
    switch ((enum field_kind)f->kind) {
    case KIND_BOOL:
    case KIND_STATUS:
    case KIND_ID:
    case KIND_OPTIONAL_ID:
    case KIND_RECORD:
        return;
    case KIND_MAP:
        snprintf(out, size, "0 to %" PRId64 " pairs", f->high);
        return;
    case KIND_TEXTS_RAW:
        snprintf(out, size, "0 to %" PRId64 ", each 1 to %u bytes", f->high,
                 f->item_bytes_max);
        return;
    case KIND_TEXT:
    case KIND_BYTES:
        if (f->low == f->high) {
            snprintf(out, size, "%" PRId64 " bytes", f->high);
        } else if (f->high != LIMIT_FRAME_BYTES) {
            snprintf(out, size, "%" PRId64 " to %" PRId64 " bytes", f->low, f->high);
        }
        return;
    default:
        if ((f->flags & FIELD_ANY) == 0 && f->low != INT64_MIN &&
            (f->low != 0 || f->high != UINT32_MAX)) {
            snprintf(out, size, "%" PRId64 " to %" PRId64, f->low, f->high);
        }
        return;
    }
}

static void print_row(const struct record *record, const struct field *f, FILE *out)
{
    char needed[32] = "";
    char bounds[64] = "";

    if (f->meaning == NULL) {
        fail_msg("proto/spec: the row of %s in %s does not say what it means",
                 field_name(f->number), record->name);
    }
    if ((f->flags & FIELD_REQUIRED) != 0) {
        snprintf(needed, sizeof needed, "required");
    } else if (f->absent != 0) {
        snprintf(needed, sizeof needed, "default %" PRId64, f->absent);
    }
    print_bounds(f, bounds, sizeof bounds);
    fprintf(out, "| %s | %u | %s | %s%s%s | %s |\n", field_name(f->number), f->number,
            field_type(f->number), needed,
            needed[0] != '\0' && bounds[0] != '\0' ? "; " : "", bounds, f->meaning);
}

/* The number of rows in the table of a record. The result of an entry ends with its
 * status and the fields of an error, which have their own table. */
static uint32_t rows_of(const struct record *record)
{
    const struct record *error = record_of_error();

    for (uint32_t i = 0; i < record->count; i++) {
        if (record->fields[i].kind == KIND_STATUS &&
            record->count == i + 1 + error->count) {
            for (uint32_t e = 0; e < error->count; e++) {
                assert_int_equal(record->fields[i + 1 + e].number,
                                 error->fields[e].number);
            }
            return i + 1;
        }
    }
    return record->count;
}

/* Whether the table of the common fields has exactly this field's row. */
static bool is_common(const struct record *record, const struct field *f)
{
    const char *table = page_behind(&page, "### Common fields");
    struct rows row;
    const char *found;

    rows_begin(&row);
    print_row(record, f, row.file);
    assert_int_equal(fclose(row.file), 0);
    found = strstr(table, row.text);
    free(row.text);
    return found != NULL && found < strstr(table, "<!-- END common fields -->");
}

static void assert_record_documented(const struct record *record)
{
    char line[128];
    char common[256] = "";
    const char *before = "[Common fields](#common-fields): ";
    const char *named;
    bool has_table = false;
    struct rows rows;

    rows_begin(&rows);
    for (uint32_t i = 0; i < rows_of(record); i++) {
        const struct field *f = &record->fields[i];
        size_t used = strlen(common);

        if ((f->flags & FIELD_LOG_ONLY) != 0) {
            continue;
        }
        if (is_common(record, f)) {
            snprintf(common + used, sizeof common - used, "%s`%s`", before,
                     field_name(f->number));
            before = ", ";
        } else {
            print_row(record, f, rows.file);
            has_table = true;
        }
    }
    snprintf(line, sizeof line, "<!-- record: %s -->", record->name);
    named = page_behind(&page, line);
    if (strcspn(named, ".\n") != strlen(common) ||
        strncmp(named, common, strlen(common)) != 0) {
        fail_msg("docs/protocol.md: the line behind %s must be: %s", line, common);
    }
    if (has_table) {
        rows_check(&rows, line, "proto/spec");
    } else {
        assert_int_equal(fclose(rows.file), 0);
        free(rows.text);
    }
    for (uint32_t i = 0; i < record->count; i++) {
        if (record->fields[i].record != NULL) {
            assert_record_documented(record->fields[i].record);
        }
    }
}

/* Every field that a client can send or get stands in its table, or in that of the
 * common fields, with number, type and bounds. No other field does. */
static void every_record_is_documented(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < op_all_count; i++) {
        if (record_of_request(op_all[i])->count > 0) {
            assert_record_documented(record_of_request(op_all[i]));
        }
        if (record_of_reply(op_all[i])->count > 0) {
            assert_record_documented(record_of_reply(op_all[i]));
        }
    }
    assert_record_documented(record_of_error());
}

static void assert_section_names(const char *section, const char *end, const char *op,
                                 const struct record *record)
{
    char line[128];
    const char *at;

    snprintf(line, sizeof line, "<!-- %s: %s -->\n", "record", record->name);
    at = strstr(section, line);
    if (at == NULL || at > end) {
        snprintf(line, sizeof line, "<!-- %s: %s -->\n", "see", record->name);
        at = strstr(section, line);
    }
    if (at == NULL || at > end) {
        fail_msg("docs/protocol.md: the section of %s does not show %s", op,
                 record->name);
    }
}

/* Every operation has a section with its name and number, which shows its request and
 * its answer; there is no section of an operation that does not exist. */
static void every_operation_is_documented(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < op_all_count; i++) {
        char line[128];
        const char *section;
        const char *end;

        snprintf(line, sizeof line, "### %s (%u)", op_name(op_all[i]), op_all[i]);
        section = page_behind(&page, line);
        end = strstr(section, "\n##");
        assert_non_null(end);
        assert_section_names(section, end, op_name(op_all[i]),
                             record_of_request(op_all[i]));
        assert_section_names(section, end, op_name(op_all[i]),
                             record_of_reply(op_all[i]));
    }
    for (const char *at = strstr(page.text, "\n### "); at != NULL;
         at = strstr(at + 1, "\n### ")) {
        char name[64];
        unsigned op;

        if (sscanf(at, " ### %63[A-Z_] (%u)", name, &op) == 2 &&
            (record_of_request(op) == NULL || strcmp(name, op_name(op)) != 0)) {
            fail_msg(
                "docs/protocol.md describes %s (%u), which proto/spec does not know",
                name, op);
        }
    }
}

static const char *class_name(enum status_class class)
{
    switch (class) {
    case STATUS_CLASS_OK:
        return "done";
    case STATUS_CLASS_RETRIABLE:
        return "retriable";
    case STATUS_CLASS_REDIRECT:
        return "redirect";
    case STATUS_CLASS_CLIENT:
        return "client";
    case STATUS_CLASS_UNKNOWN:
        return "unknown";
    case STATUS_CLASS_FATAL:
        return "fatal";
    }
    return "";
}

/* The table of statuses is the list of the program, with classes and sentences. */
static void the_statuses_are_documented(void **state)
{
    struct rows rows;

    (void)state;
    rows_begin(&rows);
#define X(code, wire, name, class, text)                                               \
    fprintf(rows.file, "| %d | %s | %s | %s |\n", -code, status_name(code),            \
            class_name(status_class(code)), status_text(code));
    STATUS_MAP(X)
#undef X
    rows_check(&rows, "| number | name | class | meaning |", "proto/spec");
}

/* The limits named in running text are those of limits.h. */
static void the_limits_are_documented(void **state)
{
    static const struct {
        const char *format;
        long long value;
    } limits[] = {
        {"| message of a frame | %lld bytes |", LIMIT_FRAME_BYTES},
        {"bytes of the message, 1 to %lld ", LIMIT_FRAME_BYTES},
        {"messages of one RECEIVE | %lld |", LIMIT_BATCH},
        {"of several entries | %lld bytes |", LIMIT_BATCH_BYTES},
        {"body and attributes of one message | %lld bytes", LIMIT_MESSAGE_BYTES},
        {"| delay | %lld ms", LIMIT_DELAY_HARD_MS},
        {"| deliver_at | %lld ", LIMIT_TIME_MAX_MS},
        {"| credit of one subscription | %lld |", LIMIT_CREDIT},
        {"total credit is capped at %lld.", LIMIT_CREDIT},
        {"and at most %lld messages;", LIMIT_BATCH},
        {"at most %lld subscriptions and waiting", LIMIT_WAITERS_PER_CONNECTION},
        {"| items of one TX, entries of one PUBLISH | %lld |", LIMIT_BATCH},
        {"| subscriptions of one topic | %lld |", LIMIT_SUBSCRIBERS},
        {"A topic has at most %lld subscriptions", LIMIT_SUBSCRIBERS},
        {"redrives. The last %lld are kept", LIMIT_REDRIVES},
        {"Each of `dead_letters`, at most %lld:", LIMIT_DEAD_LETTERS},
        {"in flight on one connection | %lld |", LIMIT_REQUESTS_IN_FLIGHT},
        {"wait and subscriptions on one connection | %lld |",
         LIMIT_WAITERS_PER_CONNECTION},
        {"nested at most %lld deep", LIMIT_NESTING},
        {"hold at most %lld elements", LIMIT_ITEMS},
        {"| answers not read | %lld,", LIMIT_OUT_SOFT_BYTES},
        {"cut off at %lld.", LIMIT_OUT_HARD_BYTES},
        {"required, at most %lld)", LIMIT_LEASE_MAX_MS},
        {"the last %lld numbers", LIMIT_SESSION_WINDOW},
    };

    (void)state;
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        char text[128];

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(text, sizeof text, limits[i].format, limits[i].value);
#pragma GCC diagnostic pop
        if (strstr(flat, text) == NULL) {
            fail_msg("docs/protocol.md does not say: %s", text);
        }
    }
}

static int hex_value(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* The bytes of the example `name`: pairs of hex digits at the start of each line of its
 * block. */
static size_t example_bytes(const char *name, uint8_t *bytes, size_t max)
{
    char line[64];
    const char *at;
    size_t len = 0;

    snprintf(line, sizeof line, "<!-- example: %s -->", name);
    at = page_behind(&page, line);
    assert_memory_equal(at, "```\n", 4);
    for (at += 4; strncmp(at, "```", 3) != 0; at = strchr(at, '\n') + 1) {
        for (const char *c = at; hex_value(c[0]) >= 0 && hex_value(c[1]) >= 0; c += 3) {
            assert_true(len < max);
            bytes[len++] = (uint8_t)(hex_value(c[0]) << 4 | hex_value(c[1]));
            if (c[2] != ' ') {
                break;
            }
        }
    }
    return len;
}

static void assert_example(const char *name, struct op_buffer *b, size_t begin)
{
    uint8_t bytes[256];
    size_t len;

    assert_int_equal(frame_end(b, begin), HF_OK);
    len = example_bytes(name, bytes, sizeof bytes);
    if (b->len != len || memcmp(b->data, bytes, len) != 0) {
        char hex[3 * sizeof bytes + 1] = "";

        for (size_t i = 0; i < b->len && i < sizeof bytes; i++) {
            snprintf(hex + 3 * i, 4, "%02x ", b->data[i]);
        }
        fail_msg("docs/protocol.md: the bytes of the example '%s' must be\n%s", name,
                 hex);
    }
    b->len = 0;
}

/* The example of the page is what the program writes, byte for byte. */
static void the_example_is_what_is_sent(void **state)
{
    struct op_send_entry entry = {.body = slice_text("hello"), .delay = {true, 5000}};
    struct op_send_result result = {.id = {1767225600123ull << 16, 42},
                                    .state = MESSAGE_SCHEDULED,
                                    .due_ms = 1767225605123};
    struct op_request request = {.id = 1, .op = OP_HELLO};
    struct op_reply reply = {
        .id = 1, .op = OP_HELLO, .stamp = {5, 1000, 1767225600000}};
    struct op_buffer b = {0};
    char printed[MESSAGE_ID_TEXT];
    size_t begin;

    (void)state;
    request.hello = (struct op_hello){.version_low = PROTOCOL_VERSION,
                                      .version_high = 1,
                                      .actor = slice_text("demo")};
    begin = frame_begin(&b);
    assert_int_equal(op_encode_request(&request, &b), HF_OK);
    assert_example("hello", &b, begin);

    reply.hello = (struct op_hello_reply){
        .version = 1,
        .server = slice_text("holdfastd 0.1.0"),
        .node = 1,
        .leader_id = 1,
        .leader = slice_text("127.0.0.1:7400"),
        .term = 5,
        .frame_bytes_max = LIMIT_FRAME_BYTES,
    };
    begin = frame_begin(&b);
    assert_int_equal(op_encode_reply(&reply, &b), HF_OK);
    assert_example("hello reply", &b, begin);

    request = (struct op_request){.id = 2, .op = OP_SEND};
    request.send =
        (struct op_send){.queue = slice_text("orders"), .entries = &entry, .count = 1};
    begin = frame_begin(&b);
    assert_int_equal(op_encode_request(&request, &b), HF_OK);
    assert_example("send", &b, begin);

    reply =
        (struct op_reply){.id = 2, .op = OP_SEND, .stamp = {5, 1001, 1767225600123}};
    reply.send = (struct op_send_reply){.results = &result, .count = 1};
    begin = frame_begin(&b);
    assert_int_equal(op_encode_reply(&reply, &b), HF_OK);
    assert_example("send reply", &b, begin);

    reply =
        (struct op_reply){.id = 2, .op = OP_SEND, .stamp = {6, 1001, 1767225600123}};
    reply.error.status = HF_E_NOT_LEADER;
    reply.error.leader = slice_text("127.0.0.1:7410");
    reply.error.leader_id = 2;
    begin = frame_begin(&b);
    assert_int_equal(op_encode_reply(&reply, &b), HF_OK);
    assert_example("not leader", &b, begin);

    message_id_format(result.id, printed);
    assert_non_null(strstr(page.text, printed));
    op_buffer_done(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_record_is_documented),
        cmocka_unit_test(every_operation_is_documented),
        cmocka_unit_test(the_statuses_are_documented),
        cmocka_unit_test(the_limits_are_documented),
        cmocka_unit_test(the_example_is_what_is_sent),
    };

    return cmocka_run_group_tests(tests, load_page, drop_page);
}
