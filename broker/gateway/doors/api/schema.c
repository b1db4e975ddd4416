/* schema.c: the schemas of records and their fields. It mirrors how json_fields.c reads and
 * writes them. */
#include "broker/gateway/doors/api/schema.h"

#include "broker/json/json_fields.h"
#include "broker/json/numbers.h"
#include "broker/gateway/doors/api/subscribe.h"
#include "broker/message/view_json.h"
#include "proto/limits.h"

#include <stdio.h>
#include <string.h>

#define HEX  "[0-9a-fA-F]"
#define NAME "[A-Za-z0-9_][A-Za-z0-9_.:/-]*"
#define GLOB "([A-Za-z0-9_.:/*?-]|\\[[A-Za-z0-9_.:/-]+\\])+"

/* ---- names ---- */

static const char *short_name(const struct record *record)
{
    return record->name + (strncmp(record->name, "op_", 3) == 0 ? 3 : 0);
}

static bool is_whole_request(const struct record *record)
{
    for (unsigned op = 1; op < OP_NUMBERS; op++) {
        if (record_of_request(op) == record) {
            return true;
        }
    }
    return false;
}

/* A view other than a request or response applies only to the records listed here. */
static void name_record(const struct record *record, enum schema_view *view,
                        char out[SCHEMA_NAME_BYTES])
{
    static const struct {
        const char *record;
        enum schema_view view;
        const char *name;
    } special[] = {
        {"error", VIEW_RESPONSE, "ApiError"},
        {"nothing", VIEW_RESPONSE, "EmptyResponse"},
        {"send_entry", VIEW_RESPONSE, "MessageTemplate"},
        {"receive_reply", VIEW_RESPONSE, "MessageListResponse"},
        {"lost", VIEW_RESPONSE, "LostLease"},
        {"cancel", VIEW_REQUEST, "CancelEntry"},
        {"receive_reply", VIEW_DELIVERY, "ReceiveResponse"},
        {"message", VIEW_DELIVERY, "ReceivedMessage"},
        {"queue_list_reply", VIEW_SEARCH, "QueueSearchResponse"},
        {"queue_info", VIEW_SEARCH, "FoundQueue"},
        {"send_result", VIEW_RESULT, "SentMessage"},
        {"publish_result", VIEW_RESULT, "PublishedMessage"},
        {"settle_result", VIEW_RESULT, "SettledMessage"},
    };
    const char *name = short_name(record);
    const char *reply = strstr(name, "_reply");
    char stem[SCHEMA_NAME_BYTES];

    for (size_t i = 0; i < sizeof special / sizeof special[0]; i++) {
        if (special[i].view == *view && strcmp(special[i].record, name) == 0) {
            (void)snprintf(out, SCHEMA_NAME_BYTES, "%s", special[i].name);
            return;
        }
    }
    if (*view != VIEW_REQUEST && *view != VIEW_RESPONSE) {
        *view = VIEW_RESPONSE;
        name_record(record, view, out);
        return;
    }
    (void)snprintf(stem, sizeof stem, "%.*s",
                   (int)(reply != NULL ? (size_t)(reply - name) : strlen(name)), name);
    api_camel_case(stem,
                   reply != NULL              ? "response"
                   : is_whole_request(record) ? "request"
                                              : "",
                   out);
}

/* ---- values ---- */

static json_t *of_type(const char *type)
{
    return json_pack("{s:s}", "type", type);
}

static json_t *matching(const char *pattern)
{
    return json_pack("{s:s, s:s}", "type", "string", "pattern", pattern);
}

/* Takes `schema`. */
static json_t *bounded(json_t *schema, const char *what, int64_t low, int64_t high)
{
    char key[16];

    if (low > 0) {
        (void)snprintf(key, sizeof key, "min%s", what);
        (void)json_object_set_new(schema, key, json_integer(low));
    }
    (void)snprintf(key, sizeof key, "max%s", what);
    (void)json_object_set_new(schema, key, json_integer(high));
    return schema;
}

static json_t *array_of(json_t *items)
{
    return json_pack("{s:s, s:o}", "type", "array", "items", items);
}

static json_t *of_status(json_t *schemas)
{
    json_t *names = json_array();

#define X(code, number, name, class, text)                                             \
    (void)(code == HF_OK || json_array_append_new(names, json_string(name)));
    STATUS_MAP(X)
#undef X
    return api_schema_named(schemas, "Status",
                            json_pack("{s:s, s:o}", "type", "string", "enum", names));
}

/* A purge takes every state but `leased`, so neither do its numbers form a range. */
static json_t *of_purge_states(json_t *schemas, const struct field *f)
{
    json_t *name = api_schema_named(
        schemas, "PurgeState", api_schema_of_names("ready|scheduled|parked|acked"));
    json_t *sums = json_array();

    for (int64_t sum = f->low; sum <= f->high; sum++) {
        if ((sum & ~(int64_t)PURGE_STATES) == 0) {
            (void)json_array_append_new(sums, json_integer(sum));
        }
    }
    return json_pack("{s:[{s:s, s:O, s:i}, o, {s:s, s:o}]}", "anyOf", "type", "array",
                     "items", name, "minItems", 1, name, "type", "integer", "enum",
                     sums);
}

static json_t *of_permission(json_t *schemas, const struct field *f)
{
    return api_schema_named(schemas, "Permission", api_schema_of_names(f->words));
}

static json_t *of_number_argument(json_t *schemas, const struct record *record,
                                  const struct field *f)
{
    char name[SCHEMA_NAME_BYTES];

    if (field_is_time(f)) {
        return api_schema_of_time(schemas);
    }
    if (field_is_duration(f)) {
        return api_schema_of_duration(schemas, field_name(f->number), f->low, f->high);
    }
    if (f->words == NULL) {
        return api_schema_of_integer(f->low,
                                     (f->flags & FIELD_ANY) != 0 ? INT64_MAX : f->high);
    }
    if (f->number == FIELD_STATES) {
        return of_purge_states(schemas, f);
    }
    if ((f->flags & FIELD_SUM) != 0) {
        return json_pack("{s:[o, o, o]}", "anyOf", array_of(of_permission(schemas, f)),
                         of_permission(schemas, f),
                         api_schema_of_integer(f->low, f->high));
    }
    api_camel_case(short_name(record), field_name(f->number), name);
    return json_pack("{s:[o, o]}", "anyOf",
                     api_schema_named(schemas, name, api_schema_of_names(f->words)),
                     api_schema_of_integer(f->low, f->high));
}

/* NULL: any text. */
static const char *pattern_of(const struct field *f)
{
    if ((f->flags & FIELD_QUEUE_NAME) != 0) {
        return "^" NAME "$";
    }
    if (f->number == FIELD_SCOPE) {
        return "^(\\*|" NAME "\\*?)$";
    }
    /* At least one part of a policy's pattern includes queues. */
    return f->number == FIELD_PATTERN ? "^(!" GLOB ",)*" GLOB "(,!?" GLOB ")*$" : NULL;
}

static json_t *of_text_argument(const struct field *f)
{
    json_t *schema =
        pattern_of(f) != NULL ? matching(pattern_of(f)) : of_type("string");

    return (f->flags & FIELD_CUT) != 0 ? schema
                                       : bounded(schema, "Length", f->low, f->high);
}

static json_t *of_bytes_argument(const struct record *record, const struct field *f)
{
    json_t *schema =
        api_takes_uuid(f)
            ? matching("^(" HEX "{32}|" HEX "{8}(-" HEX "{4}){3}-" HEX "{12})$")
            : bounded(matching("^(" HEX "{2})*$"), "Length", 2 * f->low, 2 * f->high);

    if (f->number == FIELD_SESSION || f->number == FIELD_HASH ||
        record == record_of_request(OP_HEARTBEAT)) {
        (void)json_object_set_new(schema, "not", matching("^[0-]*$"));
    }
    return schema;
}

json_t *api_schema_of_argument(json_t *schemas, const struct record *record,
                               const struct field *f)
{
    json_t *list;

    switch ((enum field_kind)f->kind) {
    case KIND_BOOL:
        return of_type("boolean");
    case KIND_TEXT:
        return of_text_argument(f);
    case KIND_BYTES:
        return api_is_content(f) ? of_text_argument(f) : of_bytes_argument(record, f);
    case KIND_ID:
    case KIND_OPTIONAL_ID:
        return matching("^" HEX "{32}$");
    case KIND_MAP:
        return api_schema_of_map(schemas, f, true);
    case KIND_TEXTS_RAW:
        list = array_of(bounded(of_type("string"), "Length", 1, f->item_bytes_max));
        break;
    case KIND_TEXTS:
        list = array_of(bounded(matching("^" NAME "$"), "Length", 1, LIMIT_QUEUE_NAME));
        (void)json_object_set_new(list, "uniqueItems", json_true());
        break;
    case KIND_RECORDS:
        list = array_of(api_schema_of_record(schemas, f->record, VIEW_REQUEST));
        break;
    case KIND_RECORD:
        return api_schema_of_record(schemas, f->record, VIEW_REQUEST);
    default:
        return of_number_argument(schemas, record, f);
    }
    return bounded(list, "Items", f->low, f->high);
}

static json_t *of_result(json_t *schemas, const struct field *f, enum schema_view view)
{
    switch ((enum field_kind)f->kind) {
    case KIND_STATUS:
        return of_status(schemas);
    case KIND_BOOL:
        return of_type("boolean");
    case KIND_TEXT:
    case KIND_BYTES:
    case KIND_ID:
    case KIND_OPTIONAL_ID:
        return of_type("string");
    case KIND_MAP:
        return api_schema_of_map(schemas, f, false);
    case KIND_TEXTS_RAW:
    case KIND_TEXTS:
        return array_of(of_type("string"));
    case KIND_RECORDS:
        return array_of(api_schema_of_record(schemas, f->record, view));
    case KIND_RECORD:
        return api_schema_of_record(schemas, f->record, view);
    default:
        return api_is_wide(f)
                   ? of_type("string")
                   : json_pack("{s:s, s:s}", "type", "integer", "format", "int64");
    }
}

/* ---- records ---- */

/* Takes `value`. */
static void add_property(json_t *schema, const char *name, json_t *value, bool required)
{
    (void)json_object_set_new(json_object_get(schema, "properties"), name, value);
    if (required) {
        (void)json_array_append_new(json_object_get(schema, "required"),
                                    json_string(name));
    }
}

static void add_base64(json_t *schema, const struct field *f, bool request)
{
    const char *name = field_name(f->number);
    json_t *value = of_type("string");
    char companion[SCHEMA_NAME_BYTES];
    char doc[160];

    (void)snprintf(companion, sizeof companion, "%s_base64", name);
    (void)snprintf(doc, sizeof doc, "in place of `%s`: %s in base64", name,
                   request ? "any bytes" : "bytes that are not UTF-8,");
    if (request) {
        (void)json_object_set_new(value, "pattern", json_string(SCHEMA_BASE64));
        value = api_schema_nullable(
            bounded(value, "Length", f->low > 0 ? 4 : 0, (f->high + 2) / 3 * 4));
    }
    add_property(schema, companion, api_schema_described(value, doc), false);
}

static void add_argument(json_t *schemas, json_t *schema, const struct record *record,
                         const struct field *f)
{
    json_t *value = api_schema_of_argument(schemas, record, f);
    bool required = (f->flags & FIELD_REQUIRED) != 0 && !api_is_content(f);

    if (f->number == FIELD_CREDIT) {
        (void)json_object_set_new(value, "default", json_integer(SUBSCRIBE_CREDIT));
        required = false;
    }
    value = required ? value : api_schema_nullable(value);
    add_property(schema, field_name(f->number), api_schema_described(value, f->meaning),
                 required);
}

static void add_result(json_t *schemas, json_t *schema, const struct field *f,
                       enum schema_view view, bool required)
{
    const char *name = field_name(f->number);
    const char *suffix = api_name_suffix(f);
    char companion[SCHEMA_NAME_BYTES];
    char doc[SCHEMA_NAME_BYTES];
    json_t *value;

    add_property(schema, name,
                 api_schema_described(of_result(schemas, f, view), f->meaning),
                 required);
    if (suffix == NULL) {
        return;
    }
    if ((f->flags & FIELD_SUM) != 0) {
        value = array_of(of_permission(schemas, f));
    } else {
        api_camel_case(f->enumeration->name, "name", companion);
        value = api_schema_named(schemas, companion,
                                 api_schema_of_names(f->enumeration->names));
    }
    (void)snprintf(companion, sizeof companion, "%s%s", name, suffix);
    (void)snprintf(doc, sizeof doc, "`%s` by name", name);
    add_property(schema, companion, api_schema_described(value, doc), required);
}

/* The index of `status`, which begins an entry's error; record->count if it has none. */
static uint32_t error_start(const struct record *record)
{
    uint32_t i = 0;

    while (i < record->count && record->fields[i].kind != KIND_STATUS) {
        i++;
    }
    return i;
}

static bool is_always_there(const struct record *record, const struct field *f,
                            enum schema_view view)
{
    if (view == VIEW_SEARCH) {
        return f->number == FIELD_NAME;
    }
    if (view == VIEW_DELIVERY && f->number == FIELD_RECEIPT) {
        return true;
    }
    /* Content that is not UTF-8 stands in a field with the suffix _base64 instead. */
    return (f->flags & FIELD_IN_JSON) != 0 && !api_is_content(f) &&
           (view == VIEW_RESULT || error_start(record) == record->count);
}

/* Recursion follows the tables. */
static json_t *of_record(json_t *schemas, const struct record *record,
                         enum schema_view view)
{
    json_t *schema =
        json_pack("{s:s, s:{}, s:[]}", "type", "object", "properties", "required");
    uint32_t count = view == VIEW_RESULT ? error_start(record) : record->count;

    if (record == record_of_error()) {
        add_property(schema, "status", of_status(schemas), true);
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct field *f = &record->fields[i];

        if ((f->flags & FIELD_NOT_JSON) != 0) {
            continue;
        }
        if (view == VIEW_REQUEST) {
            add_argument(schemas, schema, record, f);
        } else {
            add_result(schemas, schema, f, view, is_always_there(record, f, view));
        }
        if (api_is_content(f)) {
            add_base64(schema, f, view == VIEW_REQUEST);
        }
        if (api_is_message_attributes(f) && view != VIEW_REQUEST) {
            add_property(schema, VIEW_JSON_MARKER, api_schema_of_encodings(schemas),
                         false);
        }
        if (f->kind == KIND_RECORDS && error_start(f->record) < f->record->count) {
            add_property(schema, "failed",
                         api_schema_described(of_type("integer"),
                                              "number of entries that failed, if any"),
                         false);
        }
    }
    if (json_array_size(json_object_get(schema, "required")) == 0) {
        (void)json_object_del(schema, "required");
    }
    /* Responses stay open, because later releases add fields. */
    if (view == VIEW_REQUEST) {
        (void)json_object_set_new(schema, "additionalProperties", json_false());
        api_schema_add_rules(schema, record);
    }
    return schema;
}

json_t *api_schema_of_record(json_t *schemas, const struct record *record,
                             enum schema_view view)
{
    char name[SCHEMA_NAME_BYTES];
    json_t *known;

    name_record(record, &view, name);
    known = json_incref(json_object_get(schemas, name));
    return api_schema_named(schemas, name,
                            known != NULL ? known : of_record(schemas, record, view));
}
