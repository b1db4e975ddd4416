/* openapi.c: see openapi.h. Each record of the field table becomes a schema of the
 * document, and each operation a path. */
#include "broker/gateway/doors/api/openapi.h"

#include "broker/gateway/doors/api/api.h"
#include "broker/gateway/doors/api/batch.h"
#include "proto/field.h"

#include <stdio.h>

static json_t *reference(const struct record *record)
{
    return json_pack("{s:s+}", "$ref", "#/components/schemas/", record->name);
}

/* Names instead of numbers, as an array if it is a sum. */
static json_t *schema_of_words(const struct field *f)
{
    json_t *names = json_array();
    json_t *schema = json_pack("{s:s, s:O}", "type", "string", "enum", names);

    for (const char *at = f->words; *at != '\0'; at += *at == '|') {
        size_t len = strcspn(at, "|");

        (void)json_array_append_new(names, json_stringn(at, len));
        at += len;
    }
    json_decref(names);
    return (f->flags & FIELD_SUM) == 0
               ? schema
               : json_pack("{s:s, s:o}", "type", "array", "items", schema);
}

/* Requests may say it otherwise than by its number. */
static json_t *schema_of_either(const struct field *f, json_t *number)
{
    json_t *other =
        f->words != NULL ? schema_of_words(f)
        : field_is_time(f)
            ? json_pack("{s:s, s:s}", "type", "string", "format", "date-time")
            : json_pack("{s:s, s:s}", "type", "string", "example", "30s");

    return json_pack("{s:[o, o]}", "anyOf", number, other);
}

static json_t *schema_of_field(const struct field *f, bool request)
{
    json_t *schema;

    switch ((enum field_kind)f->kind) {
    case KIND_U32:
    case KIND_U64:
    case KIND_I64:
    case KIND_BOUND:
    case KIND_OPTIONAL_MS:
        schema = json_pack("{s:s}", "type",
                           f->number == FIELD_DIGEST || f->number == FIELD_CLUSTER_ID
                               ? "string"
                               : "integer");
        if ((f->flags & FIELD_ANY) == 0 && f->low > INT64_MIN && f->high < INT64_MAX) {
            (void)json_object_set_new(schema, "minimum", json_integer(f->low));
            (void)json_object_set_new(schema, "maximum", json_integer(f->high));
        }
        if (request && (f->words != NULL || field_is_time(f) || field_is_duration(f))) {
            schema = schema_of_either(f, schema);
        }
        break;
    case KIND_BOOL:
        schema = json_pack("{s:s}", "type", "boolean");
        break;
    case KIND_MAP:
        schema = json_pack("{s:s, s:{}}", "type", "object", "additionalProperties");
        break;
    case KIND_TEXTS_RAW:
    case KIND_TEXTS:
        schema =
            json_pack("{s:s, s:{s:s}}", "type", "array", "items", "type", "string");
        break;
    case KIND_RECORDS:
        return json_pack("{s:s, s:o, s:s}", "type", "array", "items",
                         reference(f->record), "description", f->meaning);
    case KIND_RECORD:
        return reference(f->record);
    default:
        schema = json_pack("{s:s}", "type", "string");
        break;
    }
    (void)json_object_set_new(schema, "description", json_string(f->meaning));
    return schema;
}

/* Recursion follows the tables. */
static void add_schema(json_t *schemas, const struct record *record, bool request)
{
    json_t *properties = json_object();
    json_t *required = json_array();
    json_t *schema;

    if (json_object_get(schemas, record->name) != NULL) {
        json_decref(properties);
        json_decref(required);
        return;
    }
    schema = json_pack("{s:s, s:o}", "type", "object", "properties", properties);
    (void)json_object_set_new(schemas, record->name, schema);
    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];

        if ((f->flags & FIELD_LOG_ONLY) != 0) {
            continue;
        }
        (void)json_object_set_new(properties, field_name(f->number),
                                  schema_of_field(f, request));
        if ((f->flags & FIELD_REQUIRED) != 0) {
            (void)json_array_append_new(required, json_string(field_name(f->number)));
        }
        if (f->record != NULL) {
            add_schema(schemas, f->record, request);
        }
    }
    if (json_array_size(required) > 0) {
        (void)json_object_set(schema, "required", required);
    }
    json_decref(required);
}

static json_t *content(const char *type, const struct record *record)
{
    return json_pack("{s:{s:o}}", type, "schema", reference(record));
}

/* Of a subscription each line is a message. */
static json_t *answer(unsigned op)
{
    const struct record *record = record_of_reply(op);

    for (uint32_t i = 0; op == OP_SUBSCRIBE && i < record->count; i++) {
        if (record->fields[i].number == FIELD_MESSAGES) {
            return content("application/x-ndjson", record->fields[i].record);
        }
    }
    return content("application/json", record);
}

/* The error of a batch can have the fields of its reply, too. */
static json_t *rejection(unsigned op)
{
    if (!api_batch_has_statuses((enum op_code)op)) {
        return content("application/json", record_of_error());
    }
    return json_pack("{s:{s:{s:[o, o]}}}", "application/json", "schema", "allOf",
                     reference(record_of_error()), reference(record_of_reply(op)));
}

/* Describe a field that the HTTP API adds to a record of the protocol. */
static void add_property(json_t *schemas, const struct record *record, const char *name,
                         const char *type, const char *description)
{
    (void)json_object_set_new(
        json_object_get(json_object_get(schemas, record->name), "properties"), name,
        json_pack("{s:s, s:s}", "type", type, "description", description));
}

static json_t *operation(unsigned op)
{
    const char *done = api_batch_has_statuses((enum op_code)op)
                           ? "at least one entry succeeded; check `failed`"
                           : "done";

    return json_pack("{s:{s:s, s:{s:o}, s:{s:{s:s, s:o}, s:{s:s, s:o}}}}", "post",
                     "operationId", op_name(op), "requestBody", "content",
                     content("application/json", record_of_request(op)), "responses",
                     "200", "description", done, "content", answer(op), "default",
                     "description", "refused; `status` says why", "content",
                     rejection(op));
}

json_t *api_openapi_document(void)
{
    json_t *paths = json_object();
    json_t *schemas = json_object();

    for (unsigned op = 1; op < OP_NUMBERS; op++) {
        char path[64];

        if (op_name(op) == NULL || !api_has((enum op_code)op)) {
            continue;
        }
        (void)snprintf(path, sizeof path, "/v1/%s", op_name(op));
        (void)json_object_set_new(paths, path, operation(op));
        add_schema(schemas, record_of_request(op), true);
        add_schema(schemas, record_of_reply(op), false);
        if (api_batch_has_statuses((enum op_code)op)) {
            add_property(schemas, record_of_reply(op), "failed", "integer",
                         "how many entries failed; absent = none");
        }
    }
    add_schema(schemas, record_of_error(), false);
    add_property(schemas, record_of_error(), "status", "string",
                 "the name of the error, such as QueueFull");
    return json_pack("{s:s, s:{s:s, s:s}, s:o, s:{s:o}}", "openapi", "3.0.3", "info",
                     "title", "Holdfast", "version", HOLDFAST_VERSION, "paths", paths,
                     "components", "schemas", schemas);
}
