/* values.c: see driver.h. */
#include "tests/clients/drivers/c/driver.h"

#include "proto/check.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static const char digits[] = "0123456789abcdef";
static const char *const types[] = {
    [HF_NIL] = "nil",    [HF_BOOL] = "bool", [HF_INT] = "int",   [HF_UINT] = "uint",
    [HF_REAL] = "float", [HF_TEXT] = "text", [HF_DATA] = "bytes"};

const char *text_in(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

int64_t number_in(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

struct hf_bytes bytes_of_hex(const char *hex)
{
    char *out = (char *)hex;
    size_t len = strlen(hex) / 2;

    for (size_t i = 0; i < len; i++) {
        out[i] = (char)((strchr(digits, hex[2 * i]) - digits) * 16 +
                        (strchr(digits, hex[2 * i + 1]) - digits));
    }
    return hf_data(out, len);
}

json_t *hex_of_bytes(struct hf_bytes bytes)
{
    const unsigned char *data = bytes.data;
    char *hex = calloc(2 * bytes.len + 1, 1);
    json_t *value;

    CHECK(hex != NULL);
    for (size_t i = 0; i < bytes.len; i++) {
        hex[2 * i] = digits[data[i] >> 4];
        hex[2 * i + 1] = digits[data[i] & 15];
    }
    value = json_string(hex);
    free(hex);
    return value;
}

static struct hf_bytes optional_text(const json_t *object, const char *name)
{
    return text_in(object, name) != NULL ? hf_text(text_in(object, name))
                                         : (struct hf_bytes){0};
}

static struct hf_attribute attribute_read(const json_t *triple)
{
    const char *value = json_string_value(json_array_get(triple, 2));
    struct hf_attribute a = {
        .name = hf_text(json_string_value(json_array_get(triple, 0))),
        .integer = strcmp(value, "true") == 0 ? 1 : strtoll(value, NULL, 10),
        .real = strtod(value, NULL)};

    while (a.type < HF_DATA &&
           strcmp(types[a.type], json_string_value(json_array_get(triple, 1))) != 0) {
        a.type++;
    }
    if (a.type >= HF_TEXT) {
        a.bytes = bytes_of_hex(value);
    }
    return a;
}

void outgoing_read(const json_t *message, struct outgoing *out)
{
    const json_t *bundle = json_object_get(message, "bundle");
    const json_t *attributes = json_object_get(message, "attributes");

    out->key = optional_text(message, "key");
    out->retry[0] = (struct hf_attribute){
        .name = hf_text("policy"), .type = HF_TEXT, .bytes = hf_text("fixed")};
    out->retry[1] = (struct hf_attribute){.name = hf_text("initial"),
                                          .type = HF_INT,
                                          .integer = number_in(message, "retry_ms")};
    out->entry = (struct hf_send_entry){
        .retry = out->retry,
        .retry_count = out->retry[1].integer != 0 ? 2 : 0,
        .body = bytes_of_hex(text_in(message, "body")),
        .attributes = out->attributes,
        .attribute_count = json_array_size(attributes),
        .keys = &out->key,
        .key_count = out->key.data != NULL,
        .tag = optional_text(message, "tag"),
        .group = optional_text(message, "group"),
        .dedup_id = optional_text(message, "dedup_id"),
        .priority = (unsigned)number_in(message, "priority"),
        .has_delay = json_object_get(message, "delay_ms") != NULL,
        .delay_ms = number_in(message, "delay_ms")};
    out->part_of = (struct hf_part_of){
        .bundle_queue = hf_text(json_string_value(json_array_get(bundle, 0))),
        .bundle = hf_text(json_string_value(json_array_get(bundle, 1)))};
    for (size_t i = 0; i < json_array_size(attributes); i++) {
        out->attributes[i] = attribute_read(json_array_get(attributes, i));
    }
}

static json_t *attribute_json(const struct hf_attribute *a)
{
    json_t *value = a->type >= HF_TEXT   ? hex_of_bytes(a->bytes)
                    : a->type == HF_REAL ? json_sprintf("%.15g", a->real)
                    : a->type == HF_BOOL
                        ? json_string(a->integer != 0 ? "true" : "false")
                    : a->type == HF_NIL ? json_string("")
                                        : json_sprintf("%" PRId64, a->integer);

    return json_pack("[o?so]", json_stringn(a->name.data, a->name.len), types[a->type],
                     value);
}

json_t *id_json(struct hf_id id)
{
    char text[HF_ID_TEXT];

    hf_id_format(id, text);
    return json_string(text);
}

json_t *message_json(const struct hf_message *m)
{
    json_t *attributes = json_array();

    for (size_t i = 0; i < m->attribute_count; i++) {
        json_array_append_new(attributes, attribute_json(&m->attributes[i]));
    }
    return json_pack("{sosososo sisi}", "id", id_json(m->id), "receipt",
                     hex_of_bytes(m->receipt), "body", hex_of_bytes(m->body),
                     "attributes", attributes, "deliveries", (int)m->deliveries,
                     "failures", (int)m->failures);
}

json_t *error_json(const struct hf_error *error)
{
    return json_pack("{ssssss}", "status", hf_status_name(error->status), "message",
                     error->sentence, "element", error->element);
}

void emit(json_t *line)
{
    CHECK(json_dumpf(line, stdout, JSON_COMPACT) == 0);
    CHECK(putchar('\n') != EOF && fflush(stdout) == 0);
    json_decref(line);
}

void answer(int64_t id, const struct hf_error *error, json_t *result)
{
    if (error != NULL && error->status != HF_OK) {
        json_decref(result);
        emit(json_pack("{sIso}", "id", (json_int_t)id, "error", error_json(error)));
    } else {
        emit(json_pack("{sIso?}", "id", (json_int_t)id, "result", result));
    }
}
