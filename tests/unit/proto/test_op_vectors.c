/* test_op_vectors.c: the messages that release 0.2.0 wrote (proto/spec/vectors.jsonl) still
 * decode to the same values and encode to the same bytes.
 *
 * The test decodes the bytes of a line, prints the line anew from the decoded struct, and
 * compares the two lines. proto/spec/README.md describes the format. */
#include "proto/field.h"
#include "tests/lib/test.h"

#include <inttypes.h>
#include <jansson.h>

#define VECTORS       HOLDFAST_SOURCE "/proto/spec/vectors.jsonl"
#define VECTORS_LEVEL 3u /* the highest level of the release that wrote them */

static void print_hex(FILE *out, struct slice bytes)
{
    (void)fputc('"', out);
    for (uint32_t i = 0; i < bytes.len; i++) {
        (void)fprintf(out, "%02x", bytes.data[i]);
    }
    (void)fputc('"', out);
}

/* Return whether the encoder writes this field. */
static bool is_present(const struct field *f, const uint8_t *base)
{
    const void *at = base + f->offset;
    const void *more = base + f->offset_more;
    const struct message_id *id = at;

    switch ((f->flags & FIELD_ALWAYS) != 0 ? -1 : f->kind) {
    case -1:
        return true;
    case KIND_U32:
    case KIND_STATUS:
        return *(const uint32_t *)at != (uint32_t)f->absent;
    case KIND_U64:
    case KIND_I64:
        return *(const int64_t *)at != f->absent;
    case KIND_BOOL:
        return *(const bool *)at;
    case KIND_OPTIONAL_MS:
        return ((const struct optional_ms *)at)->set;
    case KIND_BOUND:
    case KIND_OPTIONAL_ID:
        return *(const bool *)more;
    case KIND_ID:
        return id->high != 0 || id->low != 0;
    case KIND_TEXTS:
    case KIND_RECORDS:
        return *(const uint32_t *)more > 0;
    case KIND_RECORD:
        return *(const void *const *)at != NULL;
    default:
        return ((const struct slice *)at)->data != NULL;
    }
}

static void print_record(FILE *out, const struct record *record, const void *value);

static void print_list(FILE *out, const struct field *f, const void *items, uint32_t n)
{
    (void)fputc('[', out);
    for (size_t i = 0; i < n; i++) {
        (void)fputs(i > 0 ? "," : "", out);
        if (f->kind == KIND_TEXTS) {
            print_hex(out, ((const struct slice *)items)[i]);
        } else {
            print_record(out, f->record, (const uint8_t *)items + i * f->record->bytes);
        }
    }
    (void)fputc(']', out);
}

static void print_value(FILE *out, const struct field *f, const uint8_t *base)
{
    const void *at = base + f->offset;
    const void *more = base + f->offset_more;
    const struct message_id *id = at;

    switch (f->kind) {
    case KIND_U32:
        (void)fprintf(out, "%" PRIu32, *(const uint32_t *)at);
        break;
    case KIND_U64:
        (void)fprintf(out, "%" PRIu64, *(const uint64_t *)at);
        break;
    case KIND_I64:
    case KIND_BOUND:
        (void)fprintf(out, "%" PRId64, *(const int64_t *)at);
        break;
    case KIND_OPTIONAL_MS:
        (void)fprintf(out, "%" PRId64, ((const struct optional_ms *)at)->value);
        break;
    case KIND_STATUS:
        (void)fprintf(out, "%d", -*(const int *)at);
        break;
    case KIND_BOOL:
        (void)fputs(*(const bool *)at ? "true" : "false", out);
        break;
    case KIND_ID:
    case KIND_OPTIONAL_ID:
        (void)fprintf(out, "\"%016" PRIx64 "%016" PRIx64 "\"", id->high, id->low);
        break;
    case KIND_TEXTS:
    case KIND_RECORDS:
        print_list(out, f, *(const void *const *)at, *(const uint32_t *)more);
        break;
    case KIND_RECORD:
        print_record(out, f->record, *(const void *const *)at);
        break;
    default:
        print_hex(out, *(const struct slice *)at);
        break;
    }
}

static void print_record(FILE *out, const struct record *record, const void *value)
{
    const char *comma = "";

    (void)fputc('{', out);
    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];

        if (is_present(f, value)) {
            (void)fprintf(out, "%s\"%s\":", comma, field_name(f->number));
            print_value(out, f, value);
            comma = ",";
        }
    }
    (void)fputc('}', out);
}

static void print_request(FILE *out, bool logged, enum op_code op, struct slice bytes,
                          struct arena *arena, struct op_buffer *again)
{
    struct op_request request;
    struct op_error error;

    if (logged) {
        assert_int_equal(op_decode_fields(bytes, op, arena, &request, &error), HF_OK);
        assert_int_equal(op_encode_fields(&request, again), HF_OK);
    } else {
        assert_int_equal(op_decode_request(bytes, arena, &request, NULL, &error),
                         HF_OK);
        assert_int_equal(op_encode_request(&request, again), HF_OK);
        assert_int_equal(request.op, op);
        (void)fprintf(out, "\"id\":%" PRIu64 ",", request.id);
    }
    (void)fputs("\"fields\":", out);
    print_record(out, record_of_request(op), &request.hello);
}

static void print_reply(FILE *out, enum op_code op, struct slice bytes,
                        struct arena *arena, struct op_buffer *again)
{
    struct op_reply r;

    assert_int_equal(op_decode_reply(bytes, op, arena, &r), HF_OK);
    assert_int_equal(op_encode_reply(&r, again), HF_OK);
    (void)fprintf(out, "\"id\":%" PRIu64 ",\"status\":\"%s\",", r.id,
                  status_name(r.error.status));
    (void)fprintf(out, "\"stamp\":[%" PRIu64 ",%" PRIu64 ",%" PRId64 "],\"fields\":",
                  r.stamp.term, r.stamp.index, r.stamp.cluster_ms);
    if (r.error.status == HF_OK) {
        print_record(out, record_of_reply(op), &r.hello);
    } else {
        print_record(out, record_of_error(), &r.error);
    }
}

/* Return the line of the file for these bytes. The caller frees it. */
static char *line_of(const char *kind, enum op_code op, struct slice bytes)
{
    struct op_buffer again = {0};
    struct arena arena;
    char *line;
    size_t len;
    FILE *out = open_memstream(&line, &len);

    assert_non_null(out);
    arena_init(&arena, 1u << 20);
    (void)fprintf(out, "{\"kind\":\"%s\",\"op\":\"%s\",\"bytes\":", kind, op_name(op));
    print_hex(out, bytes);
    (void)fputc(',', out);
    if (strcmp(kind, "reply") == 0) {
        print_reply(out, op, bytes, &arena, &again);
    } else {
        print_request(out, strcmp(kind, "command") == 0, op, bytes, &arena, &again);
    }
    if (!slice_equal(bytes, slice_of(again.data, again.len))) {
        (void)fputs(",\"encoded\":", out);
        print_hex(out, slice_of(again.data, again.len));
    }
    (void)fputs("}\n", out);
    assert_int_equal(fclose(out), 0);
    op_buffer_done(&again);
    arena_done(&arena);
    return line;
}

static enum op_code op_named(const char *name)
{
    unsigned op = 1;

    while (op < OP_NUMBERS && (op_name(op) == NULL || strcmp(op_name(op), name) != 0)) {
        op++;
    }
    assert_in_range(op, 1, OP_NUMBERS - 1);
    return (enum op_code)op;
}

static enum op_code check_line(const char *line)
{
    json_t *json = json_loads(line, JSON_DECODE_INT_AS_REAL, NULL);
    struct op_buffer bytes = {0};
    const char *kind, *name, *hex;
    enum op_code op;
    char *ours;

    assert_int_equal(
        json_unpack(json, "{ssssss}", "kind", &kind, "op", &name, "bytes", &hex), 0);
    for (; hex[0] != '\0'; hex += 2) {
        const char pair[] = {hex[0], hex[1], '\0'};
        uint8_t byte = (uint8_t)strtoul(pair, NULL, 16);

        op_buffer_append(&bytes, &byte, 1);
    }
    op = op_named(name);
    ours = line_of(kind, op, slice_of(bytes.data, bytes.len));
    assert_string_equal(ours, line);
    free(ours);
    op_buffer_done(&bytes);
    json_decref(json);
    return op;
}

/* A request needs the level of its required fields, and at least the lowest one of any field. */
static uint32_t level_of(enum op_code op)
{
    const struct record *record = record_of_request(op);
    uint32_t lowest = record->count > 0 ? UINT32_MAX : 1;
    uint32_t level = 1;

    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];

        if ((f->flags & FIELD_REQUIRED) != 0 && FIELD_LEVEL(f) > level) {
            level = FIELD_LEVEL(f);
        }
        if (FIELD_LEVEL(f) < lowest) {
            lowest = FIELD_LEVEL(f);
        }
    }
    return lowest > level ? lowest : level;
}

/* Every vector holds. A logged operation without a vector is newer than the release, so it
 * must wait for a level that the release does not know. */
static void the_released_bytes_still_hold(void **state)
{
    FILE *file = fopen(VECTORS, "r");
    bool released[OP_NUMBERS] = {false};
    char *line = NULL;
    size_t capacity = 0;

    (void)state;
    assert_non_null(file);
    while (getline(&line, &capacity, file) > 0) {
        released[check_line(line)] = true;
    }
    free(line);
    assert_int_equal(fclose(file), 0);
    for (enum op_code op = OP_HELLO; op < OP_NUMBERS; op++) {
        if (op_is_logged(op) && !released[op] && level_of(op) <= VECTORS_LEVEL) {
            fail_msg("%s is new, so its level in proto/spec must be above %u",
                     op_name(op), VECTORS_LEVEL);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_released_bytes_still_hold),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
