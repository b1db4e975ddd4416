/* json_fields.c: see json_fields.h.
 *
 * Both ways go through the wire form. A JSON object is written as the field map of a
 * request and read by op_decode_request, which knows every bound; a reply is encoded, and
 * its map is written as JSON. So there is one place that judges a value. */
#include "broker/json/json_fields.h"

#include "broker/json/numbers.h"
#include "broker/base/units.h"
#include "broker/message/json_memory.h"
#include "broker/message/view_json.h"
#include "proto/check.h"
#include "proto/encoding.h"
#include "proto/field.h"
#include "proto/limits.h"
#include "proto/pack.h"
#include "proto/push_settings.h"
#include "proto/queue_attributes.h"
#include "proto/receipt.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define BASE64 "_base64"

bool api_is_content(const struct field *f)
{
    return f->number == FIELD_BODY || f->number == FIELD_DATA ||
           f->number == FIELD_RESULT || f->number == FIELD_PAYLOAD ||
           f->number == FIELD_CHECKPOINT || f->number == FIELD_TAG ||
           (f->number == FIELD_GROUP && f->kind == KIND_TEXT);
}

bool api_is_message_attributes(const struct field *f)
{
    return f->number == FIELD_ATTRIBUTES && (f->types & 1u << PACK_BYTES) != 0;
}

bool api_is_wide(const struct field *f)
{
    return f->number == FIELD_DIGEST || f->number == FIELD_CLUSTER_ID;
}

bool api_takes_uuid(const struct field *f)
{
    return f->kind == KIND_BYTES && f->low == 16 && f->high == 16;
}

/* ---- JSON to fields ---- */

struct writer {
    struct op_buffer out;
    struct arena *arena;
    struct op_error *error;
};

__attribute__((format(printf, 3, 4))) static int
refuse(struct writer *w, const char *element, const char *format, ...)
{
    char text[768];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    w->error->status = HF_E_INVALID_ARGUMENT;
    w->error->message = slice_text(arena_print(w->arena, "%s", text));
    w->error->element = slice_text(arena_print(w->arena, "%s", element));
    return HF_E_INVALID_ARGUMENT;
}

static struct slice text_of(const json_t *string)
{
    return slice_of(json_string_value(string), json_string_length(string));
}

/* A whole number, also one that a program of another language writes as 3.0. With
 * `round_up`, for milliseconds, a positive number may have any fraction. */
static bool read_whole(const json_t *value, bool round_up, int64_t *out)
{
    double real = json_real_value(value);

    if (json_is_integer(value)) {
        *out = json_integer_value(value);
        return true;
    }
    if (!json_is_real(value) || real < (double)INT64_MIN ||
        real >= -(double)INT64_MIN) {
        return false;
    }
    *out = (int64_t)real;
    if (round_up && real > (double)*out) {
        (*out)++;
        return true;
    }
    return real == (double)*out;
}

/* Bytes in hexadecimal. A client's own 16 random bytes may be written as a UUID. */
static bool read_hex(struct writer *w, const struct field *f, const json_t *value,
                     struct slice *out)
{
    struct slice text = text_of(value);
    uint8_t digits[32];
    size_t count = 0;

    if (api_takes_uuid(f) && text.len == 36) {
        for (size_t i = 0; i < text.len; i++) {
            if (i != 8 && i != 13 && i != 18 && i != 23) {
                digits[count++] = text.data[i];
            } else if (text.data[i] != '-') {
                return false;
            }
        }
        text = slice_of(digits, count);
    }
    return json_is_string(value) && hex_read(text, w->arena, out) &&
           (!api_takes_uuid(f) || out->len == f->high);
}

/* ---- numbers that people write as words ---- */

int64_t api_value_of_word(const struct field *f, const char *word)
{
    size_t len = strlen(word);
    const char *at = f->words;

    for (unsigned i = 0; len > 0; i++) {
        size_t n = strcspn(at, "|");

        if (n == len && memcmp(at, word, len) == 0) {
            return (f->flags & FIELD_SUM) == 0 ? f->low + i
                                               : (f->low > 0 ? f->low : 1) << i;
        }
        if (at[n] == '\0') {
            break;
        }
        at += n + 1;
    }
    return -1;
}

static int read_words(struct writer *w, const struct field *f, const char *name,
                      const json_t *value, int64_t *out)
{
    size_t count = json_is_array(value) ? json_array_size(value) : 1;

    *out = 0;
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_is_array(value) ? json_array_get(value, i) : value;
        int64_t one =
            json_is_string(item) ? api_value_of_word(f, json_string_value(item)) : -1;

        if (one < 0) {
            return refuse(w, name, "%s must be a number, or %s%s", name,
                          (f->flags & FIELD_SUM) != 0 ? "an array of " : "one of ",
                          f->words);
        }
        *out |= one; /* of a sum; else there is one */
    }
    return HF_OK;
}

/* True if a time is given in Unix seconds: as a number, with or without a fraction, or as
 * a string of digits. Read as milliseconds it would lie in 1970, and so mean "now". */
static bool is_seconds(const json_t *value, int64_t *seconds)
{
    double number = json_number_value(value);

    if (json_is_string(value)) {
        return unit_read_number(json_string_value(value), 1, INT64_MAX, seconds) &&
               unit_is_seconds(*seconds);
    }
    *seconds = number > 0 && number < (double)LIMIT_TIME_MAX_MS ? (int64_t)number : 0;
    return unit_is_seconds(*seconds);
}

static bool lacks_unit(const char *setting, const json_t *value)
{
    return unit_is_required(setting) && json_number_value(value) > 0;
}

static int refuse_bare_number(struct writer *w, const char *setting,
                              const json_t *value)
{
    return refuse(w, setting,
                  "%s needs a unit: write \"%.15gs\" for seconds, or \"%.15gms\"",
                  setting, json_number_value(value), json_number_value(value));
}

/* A number, or a text that stands for one. */
static int read_number(struct writer *w, const struct field *f, const char *name,
                       const json_t *value, int64_t *out)
{
    const char *text = json_string_value(value);
    int64_t seconds;

    if (text != NULL && strlen(text) != json_string_length(value)) {
        return refuse(w, name, "%s contains a zero byte", name);
    }
    if (field_is_time(f) && is_seconds(value, &seconds)) {
        return refuse(w, name, "%s " UNIT_SECONDS_FORMAT, name, seconds, seconds);
    }
    if (field_is_duration(f) && lacks_unit(field_name(f->number), value)) {
        return refuse_bare_number(w, field_name(f->number), value);
    }
    if (read_whole(value, field_is_time(f) || field_is_duration(f), out)) {
        return HF_OK;
    }
    if (json_is_real(value) && (field_is_time(f) || field_is_duration(f))) {
        return refuse(w, name, "%s must be from %" PRId64 " to %" PRId64 " ms", name,
                      f->low, f->high);
    }
    if (f->words != NULL &&
        (text != NULL || (json_is_array(value) && (f->flags & FIELD_SUM) != 0))) {
        return read_words(w, f, name, value, out);
    }
    if (field_is_time(f)) {
        const char *doubt = text != NULL ? unit_time_doubt(text) : NULL;

        return text != NULL && unit_read_time(text, out) ? HF_OK
               : doubt != NULL
                   ? refuse(w, name, "%s: %s", name, doubt)
                   : refuse(w, name,
                            "%s must be a time such as 2031-01-01T00:00:00Z, or Unix "
                            "milliseconds",
                            name);
    }
    if (field_is_duration(f)) {
        return text != NULL && unit_read_duration(text, out)
                   ? HF_OK
                   : refuse(w, name, "%s %s", name, unit_duration_problem(text));
    }
    return refuse(w, name, "%s must be a whole number", name);
}

/* The attributes of a message are whatever users like. */
static bool is_message_attribute(const struct field *f)
{
    return f->number != FIELD_RETRY_POLICY && (f->types & 1u << PACK_BYTES) != 0;
}

/* Settings of a queue, and the retry policy of a message, which has the same without
 * "retry_". There a duration is a number of ms, and a size one of bytes. */
static enum unit_kind kind_of(const struct field *f, const char *key)
{
    const char *prefix = f->number == FIELD_RETRY_POLICY ? "retry_" : "";
    char name[LIMIT_ATTRIBUTE_NAME];
    enum unit_kind kind;

    if (is_message_attribute(f)) {
        return UNIT_TEXT;
    }
    (void)snprintf(name, sizeof name, "%s%s", prefix, key);
    kind = unit_kind_of(name, strlen(name));
    if (kind == UNIT_ANY && push_setting_find(slice_text(name)) < PUSH_SETTINGS) {
        kind = push_setting_find(slice_text(name)) == PUSH_SETTING_timeout ? UNIT_MS
                                                                           : UNIT_TEXT;
    }
    return kind;
}

static bool is_amount(const struct field *f, const char *key, const json_t *value,
                      int64_t *out)
{
    const enum unit_kind kind = kind_of(f, key);

    if (is_message_attribute(f)) {
        return false;
    }
    return json_is_string(value) ? unit_read_amount(json_string_value(value), kind, out)
                                 : read_whole(value, kind == UNIT_MS, out);
}

static bool is_waits(const struct field *f, const char *key)
{
    return f->number == FIELD_RETRY_POLICY
               ? strcmp(key, "steps") == 0
               : (f->types & 1u << PACK_BYTES) == 0 && strcmp(key, "retry_steps") == 0;
}

/* {"base64": "AAH+/w=="} is a binary value. */
static bool read_binary(struct writer *w, const json_t *value, struct slice *out)
{
    const json_t *text = json_object_get(value, "base64");

    return json_object_size(value) == 1 && json_is_string(text) &&
           base64_read(text_of(text), w->arena, out);
}

/* {"unsigned": "DIGITS"}, for the integers from 2^63 on, which the JSON parser rejects. */
static bool read_unsigned(const json_t *value, uint64_t *out)
{
    const char *text = json_string_value(json_object_get(value, "unsigned"));

    if (json_object_size(value) != 1 || text == NULL || text[0] == '\0' ||
        text[strspn(text, "0123456789")] != '\0') {
        return false;
    }
    errno = 0;
    *out = strtoull(text, NULL, 10);
    return errno == 0;
}

static int write_map(struct writer *w, const struct field *f, const char *name,
                     const json_t *object)
{
    char waits[LIMIT_RETRY_STEPS_TEXT + 1];
    struct slice bytes;
    uint64_t large;
    int64_t amount;
    const char *key;
    size_t key_len;
    json_t *value;

    if (!json_is_object(object)) {
        return refuse(w, name, "%s must be an object of names and values", name);
    }
    pack_map(&w->out, (uint32_t)json_object_size(object));
    json_object_keylen_foreach((json_t *)(uintptr_t)object, key, key_len, value)
    {
        if (f->number == FIELD_ATTRIBUTES && !api_is_message_attributes(f) &&
            lacks_unit(key, value)) {
            return refuse_bare_number(w, key, value);
        }
        pack_text(&w->out, slice_of(key, key_len));
        switch (json_typeof(value)) {
        case JSON_STRING:
            if (is_amount(f, key, value, &amount)) {
                pack_int(&w->out, amount);
            } else if (kind_of(f, key) == UNIT_MS &&
                       unit_is_ambiguous(json_string_value(value))) {
                return refuse(w, name, "%s.%.64s %s", name, key,
                              unit_duration_problem(json_string_value(value)));
            } else if (is_waits(f, key) && unit_simplify_waits(json_string_value(value),
                                                               waits, sizeof waits)) {
                pack_text(&w->out, slice_text(waits));
            } else {
                pack_text(&w->out, text_of(value));
            }
            break;
        case JSON_INTEGER:
            pack_int(&w->out, json_integer_value(value));
            break;
        case JSON_REAL:
            if (is_amount(f, key, value, &amount)) {
                pack_int(&w->out, amount);
            } else {
                pack_double(&w->out, json_real_value(value));
            }
            break;
        case JSON_TRUE:
        case JSON_FALSE:
            pack_bool(&w->out, json_is_true(value));
            break;
        case JSON_NULL:
            pack_nil(&w->out);
            break;
        case JSON_OBJECT:
        case JSON_ARRAY:
            if (api_is_message_attributes(f) && read_unsigned(value, &large)) {
                pack_uint(&w->out, large);
                break;
            }
            if (!api_is_message_attributes(f) || !read_binary(w, value, &bytes)) {
                return refuse(w, name,
                              "%s.%.64s must be a string, a number, a boolean or "
                              "null%s",
                              name, key,
                              api_is_message_attributes(f)
                                  ? ", or {\"base64\": \"...\"} for bytes"
                                  : "");
            }
            pack_bytes(&w->out, bytes);
            break;
        }
    }
    return HF_OK;
}

static int write_record(struct writer *w, const struct record *record,
                        const json_t *object, const char *name);

static int write_list(struct writer *w, const struct field *f, const char *name,
                      const json_t *list)
{
    size_t i;
    json_t *item;

    if (!json_is_array(list)) {
        return refuse(w, name, "%s must be an array", name);
    }
    if (json_array_size(list) > LIMIT_ITEMS) {
        return refuse(w, name, "%s has more than %u elements", name, LIMIT_ITEMS);
    }
    pack_array(&w->out, (uint32_t)json_array_size(list));
    json_array_foreach(list, i, item)
    {
        if (f->kind == KIND_RECORDS) {
            int rc = write_record(w, f->record, item, name);

            if (rc != HF_OK) {
                return rc;
            }
        } else if (json_is_string(item)) {
            pack_text(&w->out, text_of(item));
        } else {
            return refuse(w, name, "%s must be an array of strings", name);
        }
    }
    return HF_OK;
}

static int write_id(struct writer *w, const char *name, const json_t *value)
{
    uint8_t id[MESSAGE_ID_BYTES];

    if (!json_is_string(value) || !message_id_read(text_of(value), id)) {
        return refuse(w, name, "%s must be an id of %u hexadecimal digits", name,
                      2 * MESSAGE_ID_BYTES);
    }
    pack_bytes(&w->out, slice_of(id, sizeof id));
    return HF_OK;
}

static int write_value(struct writer *w, const struct field *f, const char *name,
                       const json_t *value)
{
    struct slice bytes;
    int64_t number = 0;
    int rc;

    switch ((enum field_kind)f->kind) {
    case KIND_U32:
    case KIND_U64:
    case KIND_I64:
    case KIND_BOUND:
    case KIND_OPTIONAL_MS:
    case KIND_STATUS:
        rc = read_number(w, f, name, value, &number);
        pack_int(&w->out, number);
        return rc;
    case KIND_BOOL:
        if (!json_is_boolean(value)) {
            return refuse(w, name, "%s must be true or false", name);
        }
        pack_bool(&w->out, json_is_true(value));
        return HF_OK;
    case KIND_TEXT:
    case KIND_BYTES:
        if (f->kind == KIND_BYTES && !api_is_content(f)) {
            if (!read_hex(w, f, value, &bytes)) {
                return refuse(w, name, "%s must be %s", name,
                              api_takes_uuid(f) ? "a UUID or 32 hexadecimal digits"
                                                : "a hexadecimal string");
            }
            pack_bytes(&w->out, bytes);
            return HF_OK;
        }
        if (!json_is_string(value)) {
            return refuse(w, name, "%s must be a string", name);
        }
        (f->kind == KIND_TEXT ? pack_text : pack_bytes)(&w->out, text_of(value));
        return HF_OK;
    case KIND_ID:
    case KIND_OPTIONAL_ID:
        return write_id(w, name, value);
    case KIND_MAP:
        return write_map(w, f, name, value);
    case KIND_TEXTS_RAW:
    case KIND_TEXTS:
    case KIND_RECORDS:
        return write_list(w, f, name, value);
    case KIND_RECORD:
        return write_record(w, f->record, value, name);
    }
    return HF_E_INTERNAL;
}

const struct field *api_field_of(const struct record *record, const char *key,
                                 bool *base64)
{
    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];
        const char *name = field_name(f->number);
        size_t len = strlen(name);

        *base64 = api_is_content(f) && strncmp(key, name, len) == 0 &&
                  strcmp(key + len, BASE64) == 0;
        if ((*base64 || strcmp(key, name) == 0) && (f->flags & FIELD_NOT_JSON) == 0) {
            return f;
        }
    }
    return NULL;
}

/* Refuse a member that the record lacks, and name the members that it has. */
static int refuse_unknown(struct writer *w, const struct record *record,
                          const char *name, const char *key)
{
    char known[512] = "none";
    size_t len = 0;

    for (uint32_t i = 0; i < record->count && len < sizeof known; i++) {
        if ((record->fields[i].flags & FIELD_NOT_JSON) == 0) {
            len += (size_t)snprintf(known + len, sizeof known - len, "%s%s",
                                    len > 0 ? ", " : "",
                                    field_name(record->fields[i].number));
        }
    }
    return refuse(w, name, "unknown field %.64s in %s, which takes: %s", key, name,
                  known);
}

/* Recursion follows the tables, never the input. */
static int write_record(struct writer *w, const struct record *record,
                        const json_t *object, const char *name)
{
    uint32_t count = 0;
    const char *key;
    json_t *value;

    if (!json_is_object(object)) {
        return refuse(w, name, "%s must be an object", name);
    }
    json_object_foreach((json_t *)(uintptr_t)object, key, value)
    {
        count += !json_is_null(value);
    }
    pack_map(&w->out, count);
    json_object_foreach((json_t *)(uintptr_t)object, key, value)
    {
        struct slice bytes;
        bool base64;
        const struct field *f = api_field_of(record, key, &base64);
        int rc;

        if (f == NULL) {
            return refuse_unknown(w, record, name, key);
        }
        if (json_is_null(value)) {
            continue;
        }
        pack_uint(&w->out, f->number);
        if (base64) {
            if (!json_is_string(value) ||
                !base64_read(text_of(value), w->arena, &bytes)) {
                return refuse(w, key, "%s must be base64 with padding", key);
            }
            pack_bytes(&w->out, bytes);
            continue;
        }
        rc = write_value(w, f, key, value);
        if (rc != HF_OK) {
            return rc;
        }
    }
    return HF_OK;
}

int api_read_request(const json_t *object, enum op_code op, struct arena *arena,
                     struct op_request *out, struct op_error *error)
{
    struct writer w = {.arena = arena, .error = error};
    const struct record *record = record_of_request(op);
    const void *copy;
    int rc;

    CHECK(record != NULL);
    *error = (struct op_error){0};
    pack_array(&w.out, 3);
    pack_uint(&w.out, 0);
    pack_uint(&w.out, op);
    rc = write_record(&w, record, object, "the request");
    if (rc == HF_OK) {
        copy = w.out.failed ? NULL : arena_copy(arena, w.out.data, w.out.len);
        rc = copy == NULL ? HF_E_MEMORY_LOW
                          : op_decode_request(slice_of(copy, w.out.len), arena, out,
                                              NULL, error);
    }
    /* A request that exceeds its arena's limit does not mean that memory is short. */
    if (rc == HF_E_MEMORY_LOW && w.out.len <= arena->max_bytes - arena->used_bytes) {
        json_memory_count_failure();
    }
    op_buffer_done(&w.out);
    return rc;
}

/* ---- fields to JSON ---- */

static json_t *json_of_hex(struct slice bytes)
{
    char *text = malloc(HEX_BYTES(bytes.len));
    json_t *json;

    if (text == NULL) {
        json_memory_count_failure();
        return NULL;
    }
    json = json_stringn_nocheck(text, encoding_to_hex(bytes, text));
    free(text);
    return json;
}

static json_t *json_of_scalar(const struct pack_scalar *s)
{
    switch (s->type) {
    case PACK_BOOL:
        return json_boolean(s->boolean);
    case PACK_INT:
        return json_integer((json_int_t)s->number.value);
    case PACK_DOUBLE:
        return json_real(s->real);
    default:
        return json_null();
    }
}

/* Settings or labels. */
static json_t *json_of_map(struct pack_reader *r)
{
    json_t *object = json_object();
    uint32_t count;

    if (pack_read_map(r, &count) != HF_OK) {
        return object;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct pack_scalar scalar;
        struct slice key;
        char name[LIMIT_ATTRIBUTE_NAME + 1];

        if (pack_read_bytes(r, &key) != HF_OK || key.len >= sizeof name) {
            break;
        }
        (void)snprintf(name, sizeof name, "%.*s", (int)key.len, (const char *)key.data);
        if (pack_read_scalar(r, &scalar) != HF_OK) {
            (void)pack_skip(r); /* a list of waits: nothing that an API shows */
            continue;
        }
        if (scalar.type == PACK_TEXT || scalar.type == PACK_BYTES) {
            (void)view_json_add_bytes(object, name, scalar.bytes);
        } else {
            (void)json_object_set_new(object, name, json_of_scalar(&scalar));
        }
    }
    pack_leave(r);
    return object;
}

static json_t *json_of_record(struct pack_reader *r, const struct record *record);

static json_t *json_of_list(struct pack_reader *r, const struct field *f)
{
    json_t *list = json_array();
    uint32_t count;

    if (pack_read_array(r, &count) != HF_OK) {
        return list;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct slice text;

        if (f->kind == KIND_RECORDS) {
            (void)json_array_append_new(list, json_of_record(r, f->record));
        } else if (pack_read_bytes(r, &text) == HF_OK) {
            (void)json_array_append_new(list, view_json_text(text));
        }
    }
    pack_leave(r);
    return list;
}

static json_t *json_of_number(struct pack_reader *r, const struct field *f)
{
    struct pack_number number = {0};

    (void)pack_read_number(r, &number); /* our own encoding is sound */
    if (f->kind == KIND_STATUS) {
        return json_string(status_name(status_from_wire((unsigned)number.value)));
    }
    if (api_is_wide(f)) {
        char text[17];

        (void)snprintf(text, sizeof text, "%016" PRIx64, number.value);
        return json_string(text);
    }
    return json_integer((json_int_t)number.value);
}

static void add_value(json_t *object, struct pack_reader *r, const struct field *f)
{
    const char *name = field_name(f->number);
    struct slice bytes = {0};
    json_t *json = NULL;
    bool truth = false;

    switch ((enum field_kind)f->kind) {
    case KIND_BOOL:
        (void)pack_read_bool(r, &truth);
        json = json_boolean(truth);
        break;
    case KIND_TEXT:
    case KIND_BYTES:
    case KIND_ID:
    case KIND_OPTIONAL_ID:
        (void)pack_read_bytes(r, &bytes);
        if (api_is_content(f)) {
            (void)view_json_add_bytes(object, name, bytes);
            return;
        }
        json = f->kind == KIND_TEXT ? view_json_text(bytes) : json_of_hex(bytes);
        break;
    case KIND_MAP:
        json = json_of_map(r);
        break;
    case KIND_TEXTS_RAW:
    case KIND_TEXTS:
    case KIND_RECORDS:
        json = json_of_list(r, f);
        break;
    case KIND_RECORD:
        json = json_of_record(r, f->record);
        break;
    default:
        json = json_of_number(r, f);
        break;
    }
    (void)json_object_set_new(object, name, json);
}

static json_t *json_of_record(struct pack_reader *r, const struct record *record)
{
    json_t *object = json_object();
    struct slice attributes = {0}, keys = {0};
    uint32_t count;

    /* Without an object the fields are still read, so that the caller can go on. */
    if (pack_read_map(r, &count) != HF_OK) {
        return object;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct field *f = NULL;
        uint64_t number;

        if (pack_read_u64(r, &number) != HF_OK) {
            break;
        }
        for (uint32_t k = 0; k < record->count && f == NULL; k++) {
            f = record->fields[k].number == number ? &record->fields[k] : NULL;
        }
        CHECK(f != NULL);
        if (api_is_message_attributes(f)) {
            (void)pack_read_raw(r, &attributes); /* our own encoding is valid */
        } else if (f->number == FIELD_KEYS) {
            (void)pack_read_raw(r, &keys);
        } else {
            add_value(object, r, f);
        }
    }
    pack_leave(r);
    if (!view_json_add(object, attributes, keys)) {
        json_decref(object);
        return NULL;
    }
    api_complete_numbers(object, record, false);
    return object;
}

/* The last element of an encoded reply is the map of its fields. */
static json_t *json_of_encoded(const struct op_reply *reply,
                               const struct record *record)
{
    const uint64_t failures = json_memory_failures();
    struct op_buffer bytes = {0};
    struct pack_reader r;
    json_t *json = NULL;
    uint32_t count;

    if (op_encode_reply(reply, &bytes) == HF_OK) {
        pack_reader_init(&r, slice_of(bytes.data, bytes.len));
        (void)pack_read_array(&r, &count); /* four: our own encoding */
        for (int i = 0; i < 3; i++) {
            (void)pack_skip(&r);
        }
        json = json_of_record(&r, record);
    }
    op_buffer_done(&bytes);
    if (json_memory_failures() != failures) {
        json_decref(json);
        return NULL;
    }
    return json;
}

json_t *api_json_of_reply(const struct op_reply *reply)
{
    CHECK(reply->error.status == HF_OK);
    return json_of_encoded(reply, record_of_reply(reply->op));
}

json_t *api_json_of_message(const struct op_message *message)
{
    struct op_message copy = *message;
    const struct op_reply reply = {.op = OP_RECEIVE,
                                   .receive = {.messages = &copy, .count = 1}};
    json_t *whole = api_json_of_reply(&reply);
    json_t *json = json_array_get(json_object_get(whole, "messages"), 0);

    json_incref(json);
    json_decref(whole);
    return json;
}

json_t *api_json_of_error(const struct op_error *error)
{
    struct op_reply reply = {.error = *error};
    json_t *json;

    CHECK(error->status != HF_OK);
    json = json_of_encoded(&reply, record_of_error());
    if (json_object_set_new(json, "status", json_string(status_name(error->status))) !=
        0) {
        json_decref(json);
        return NULL;
    }
    return json;
}
