/* schema_values.c: the parts that schemas are made of: descriptions, durations, times, and
 * the maps of settings, labels and attributes. */
#include "broker/gateway/doors/api/schema.h"

#include "broker/base/units.h"
#include "broker/json/json_fields.h"
#include "broker/json/numbers.h"
#include "proto/pack.h"
#include "proto/push_settings.h"
#include "proto/queue_attributes.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define DECIMAL     "[0-9]+(\\.[0-9]+)?"
#define TERM(unit)  "(" DECIMAL unit ")?"
#define DURATION    "^(0|" TERM("d") TERM("h") TERM("m") TERM("s") TERM("ms") ")$"
#define UNIX_MS_MIN 100000000000ll /* smaller times are taken for seconds */

/* ---- descriptions ---- */

void api_lower_name(const char *name, char joiner, char *out, size_t size)
{
    size_t len = 0;

    for (; name[len] != '\0' && len + 1 < size; len++) {
        out[len] = name[len] == '_' ? joiner : (char)tolower(name[len]);
    }
    out[len] = '\0';
}

void api_camel_case(const char *name, const char *more, char out[SCHEMA_NAME_BYTES])
{
    char whole[SCHEMA_NAME_BYTES];
    size_t len = 0;

    (void)snprintf(whole, sizeof whole, "%s_%s", name, more);
    for (const char *at = whole; *at != '\0'; at++) {
        if (*at != '_') {
            out[len++] = at == whole || at[-1] == '_' ? (char)toupper(*at) : *at;
        }
    }
    out[len] = '\0';
}

static const char *operation_named(const char *word, size_t len)
{
    for (unsigned op = 1; op < OP_NUMBERS; op++) {
        const char *name = op_name(op);

        if (name != NULL && strlen(name) == len && memcmp(name, word, len) == 0) {
            return name;
        }
    }
    return NULL;
}

json_t *api_plain_text(const char *doc)
{
    struct op_buffer out = {0};
    json_t *text;

    while (*doc != '\0') {
        size_t len = strspn(doc, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_");
        const char *operation = len > 1 ? operation_named(doc, len) : NULL;
        const char *close = *doc == '[' ? strchr(doc, ']') : NULL;
        char name[64];

        if (operation != NULL) {
            api_lower_name(operation, '-', name, sizeof name);
            op_buffer_append(&out, "`", 1);
            op_buffer_append(&out, name, len);
            op_buffer_append(&out, "`", 1);
        } else if (close != NULL && close[1] == '(') {
            len = 1; /* a link: its text follows */
        } else if (doc[0] == ']' && doc[1] == '(' && strchr(doc, ')') != NULL) {
            len = (size_t)(strchr(doc, ')') - doc) + 1;
        } else {
            len += len == 0;
            op_buffer_append(&out, doc, len);
        }
        doc += len;
    }
    while (out.len > 0 && out.data[out.len - 1] == '\n') {
        out.len--;
    }
    text =
        out.failed ? NULL : json_stringn(out.len > 0 ? (char *)out.data : "", out.len);
    op_buffer_done(&out);
    return text;
}

/* ---- references ---- */

json_t *api_schema_named(json_t *schemas, const char *name, json_t *schema)
{
    return json_object_set_new(schemas, name, schema) != 0
               ? NULL
               : json_pack("{s:s+}", "$ref", "#/components/schemas/", name);
}

/* OpenAPI 3.0 ignores whatever stands beside a reference. */
static json_t *extensible(json_t *schema)
{
    return json_object_get(schema, "$ref") != NULL
               ? json_pack("{s:[o]}", "allOf", schema)
               : schema;
}

json_t *api_schema_nullable(json_t *schema)
{
    json_t *typed = schema = extensible(schema);
    json_t *choice;
    size_t i;

    /* `nullable` counts only beside a `type`, and an `enum` must list null as well. */
    json_array_foreach(json_object_get(schema, "anyOf"), i, choice)
    {
        typed =
            typed == schema && json_object_get(choice, "type") != NULL ? choice : typed;
    }
    (void)json_object_set_new(typed, "nullable", json_true());
    (void)json_array_append_new(json_object_get(typed, "enum"), json_null());
    return schema;
}

json_t *api_schema_described(json_t *schema, const char *doc)
{
    schema = extensible(schema);
    (void)json_object_set_new(schema, "description", api_plain_text(doc));
    return schema;
}

/* ---- numbers ---- */

json_t *api_schema_of_integer(int64_t low, int64_t high)
{
    json_t *schema = json_pack("{s:s, s:s, s:I}", "type", "integer", "format", "int64",
                               "minimum", (json_int_t)low);

    /* The format has that bound, and readers that use doubles would round it up. */
    if (high < INT64_MAX) {
        (void)json_object_set_new(schema, "maximum", json_integer(high));
    }
    return schema;
}

json_t *api_schema_of_names(const char *names)
{
    return json_pack("{s:s, s:o}", "type", "string", "enum", api_split_names(names));
}

static json_t *of_milliseconds(int64_t low, int64_t high)
{
    json_t *schema = json_pack("{s:s, s:s, s:I, s:I}", "type", "number", "format",
                               "double", "minimum", (json_int_t)(low > 0 ? low - 1 : 0),
                               "maximum", (json_int_t)high);

    if (low > 0) { /* a fraction is rounded up */
        (void)json_object_set_new(schema, "exclusiveMinimum", json_true());
    }
    return schema;
}

static json_t *named_string(json_t *schemas, const char *name, const char *pattern,
                            const char *doc)
{
    return api_schema_named(schemas, name,
                            json_pack("{s:s, s:i, s:s, s:s}", "type", "string",
                                      "minLength", 1, "pattern", pattern, "description",
                                      doc));
}

json_t *api_schema_of_duration(json_t *schemas, const char *name, int64_t low,
                               int64_t high)
{
    if (unit_is_required(name)) {
        json_t *text = api_schema_of_query_duration(low, high);

        return low > 0 ? text
                       : json_pack("{s:[o, o]}", "anyOf", of_milliseconds(0, 0), text);
    }
    return json_pack(
        "{s:[o, o]}", "anyOf", of_milliseconds(low, high),
        named_string(schemas, "Duration", DURATION,
                     "A duration such as 500ms, 30s, 1.5h or 1h30m. It has the same "
                     "bounds as the number of milliseconds."));
}

json_t *api_schema_of_query_duration(int64_t low, int64_t high)
{
    return json_pack("{s:s, s:i, s:s, s:o}", "type", "string", "minLength", 1,
                     "pattern", DURATION, "description",
                     json_sprintf("A duration with a unit, such as 30s or 1h30m, from "
                                  "%lldms to %lldms.",
                                  (long long)low, (long long)high));
}

json_t *api_schema_of_time(json_t *schemas)
{
    json_t *number = of_milliseconds(0, LIMIT_TIME_MAX_MS);

    (void)json_object_set_new(
        number, "not",
        json_pack("{s:s, s:i, s:I, s:b}", "type", "number", "minimum", 1, "maximum",
                  (json_int_t)UNIX_MS_MIN, "exclusiveMaximum", true));
    return json_pack("{s:[o, {s:s, s:s, s:s}, o]}", "anyOf", number, "type", "string",
                     "format", "date-time", "pattern", "^(19[7-9]|[2-9])",
                     named_string(schemas, "UnixMilliseconds",
                                  "^(0+|[1-9][0-9]{11,13})$",
                                  "A time in Unix milliseconds, as a string."));
}

/* ---- maps ---- */

enum setting_type { MS, BYTES, PERCENT, COUNT, BOOL, ENUM, TEXT };

static const struct setting {
    const char *name;
    enum setting_type type;
    int64_t low;
    int64_t high;
    const char *choices;
    const char *help;
} settings[] = {
#define X(name, number, type, fallback, low, high, choices, level, help)               \
    {#name, type, low, high, choices, help},
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
};

static json_t *of_amount(json_t *schemas, const struct setting *s)
{
    json_t *number = api_schema_of_integer(s->low, s->high);

    if (s->type == COUNT) {
        return number;
    }
    return json_pack(
        "{s:[o, o]}", "anyOf", number,
        s->type == PERCENT
            ? named_string(schemas, "Percentage", "^(100|[0-9]{1,2})%$", "Such as 20%.")
            : named_string(schemas, "Size",
                           "^[0-9]{1,12}(\\.[0-9]{1,3})? ?(B|[KMGT]i?B|[kmgt])$",
                           "A size such as 64KiB or 1MB. It has the same bounds as the "
                           "number of bytes."));
}

static json_t *of_setting(json_t *schemas, const struct setting *s, bool request)
{
    json_t *schema;

    if (s->type == BOOL) {
        return json_pack("{s:s}", "type", "boolean");
    }
    if (s->type == ENUM) {
        char name[SCHEMA_NAME_BYTES];

        api_camel_case(s->name, "setting", name);
        return api_schema_named(schemas, name, api_schema_of_names(s->choices));
    }
    if (s->type == TEXT) {
        schema =
            json_pack("{s:s, s:I}", "type", "string", "maxLength", (json_int_t)s->high);
        /* A single wait may be a number. */
        return strcmp(s->name, "retry_steps") != 0
                   ? schema
                   : json_pack("{s:[o, o]}", "anyOf", schema,
                               api_schema_of_integer(0, LIMIT_DELAY_HARD_MS));
    }
    if (!request) {
        return json_pack("{s:s, s:s}", "type", "integer", "format", "int64");
    }
    return s->type == MS ? api_schema_of_duration(schemas, s->name, s->low, s->high)
                         : of_amount(schemas, s);
}

/* A message's retry policy has the settings retry and retry_NAME as policy and NAME. */
static const char *name_in_policy(const char *name)
{
    return strcmp(name, "retry") == 0        ? "policy"
           : strncmp(name, "retry_", 6) == 0 ? name + 6
                                             : NULL;
}

static json_t *of_settings(json_t *schemas, bool request, bool is_policy)
{
    json_t *properties = json_object();

    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        const struct setting *s = &settings[i];
        const char *name = is_policy ? name_in_policy(s->name) : s->name;
        json_t *schema;

        if (name == NULL) {
            continue;
        }
        schema = of_setting(schemas, s, request);
        if (is_policy && s->type == TEXT) {
            json_t *either = schema;

            schema = json_incref(json_array_get(json_object_get(either, "anyOf"), 0));
            json_decref(either);
        }
        /* null restores the default, and a policy of queues shows it as it was set. */
        schema = is_policy ? schema : api_schema_nullable(schema);
        (void)json_object_set_new(properties, name,
                                  api_schema_described(schema, s->help));
    }
    return json_pack("{s:s, s:o, s:b}", "type", "object", "properties", properties,
                     "additionalProperties", !request);
}

static json_t *of_push_settings(json_t *schemas, bool request)
{
    static const struct setting rows[] = {
        {"url", TEXT, 0, LIMIT_PUSH_URL, "",
         "the http or https URL that messages are posted to"},
        {"timeout", MS, 1, LIMIT_LEASE_MAX_MS, "", "how long to wait for a response"},
        {"format", ENUM, 0, 0, "raw|cloudevents|mns_xml|mns_json|mns_simplified",
         "the form of the request"},
        {"content_type", TEXT, 0, LIMIT_PUSH_TEXT, "", "for messages without one"},
        {"reject_on", TEXT, 0, LIMIT_PUSH_TEXT, "", "statuses that reject a message"},
        {"breaker", BOOL, 0, 0, "", "hold the target while its endpoint fails"},
        {"unsigned", BOOL, 0, 0, "", "send no signature"}};
    json_t *properties = json_object();

    _Static_assert(sizeof rows / sizeof rows[0] == PUSH_SETTINGS,
                   "a row for each setting");
    for (size_t i = 0; i < PUSH_SETTINGS; i++) {
        json_t *schema = of_setting(schemas, &rows[i], request);

        if (request && i == PUSH_SETTING_reject_on) {
            schema = json_pack("{s:[o, o]}", "anyOf", schema,
                               api_schema_of_integer(300, 599));
        }
        (void)json_object_set_new(
            properties, rows[i].name,
            api_schema_described(request ? api_schema_nullable(schema) : schema,
                                 rows[i].help));
    }
    return json_pack("{s:s, s:o, s:b}", "type", "object", "properties", properties,
                     "additionalProperties", !request);
}

/* Is the field in this record, or in one that is nested in it? */
static bool is_in_record(const struct field *f, const struct record *record)
{
    for (uint32_t i = 0; record != NULL && i < record->count; i++) {
        if (f == &record->fields[i] || is_in_record(f, record->fields[i].record)) {
            return true;
        }
    }
    return false;
}

/* A map whose names the user chooses. Takes `value`. */
static json_t *of_pairs(const struct field *f, json_t *value, const char *doc)
{
    return json_pack("{s:s, s:s, s:o, s:I, s:{s:s, s:[s]}}", "type", "object",
                     "description", doc, "additionalProperties", value, "maxProperties",
                     (json_int_t)f->high, "not", "type", "object", "required", "");
}

static json_t *of_attribute(json_t *schemas, bool request)
{
    json_t *types =
        json_pack("[{s:s, s:b}, {s:s}, {s:s, s:s}, {s:s, s:s}]", "type", "string",
                  "nullable", true, "type", "boolean", "type", "integer", "format",
                  "int64", "type", "number", "format", "double");

    if (request) {
        (void)json_array_append_new(
            types,
            api_schema_named(schemas, "BinaryValue",
                             json_pack("{s:s, s:{s:{s:s, s:s}}, s:[s], s:b}", "type",
                                       "object", "properties", "base64", "type",
                                       "string", "pattern", SCHEMA_BASE64, "required",
                                       "base64", "additionalProperties", false)));
        (void)json_array_append_new(
            types,
            api_schema_named(schemas, "UnsignedValue",
                             json_pack("{s:s, s:{s:{s:s, s:s}}, s:[s], s:b}", "type",
                                       "object", "properties", "unsigned", "type",
                                       "string", "pattern", "^[0-9]{1,20}$", "required",
                                       "unsigned", "additionalProperties", false)));
    }
    return json_pack("{s:o}", "anyOf", types);
}

static json_t *of_strings(json_t *schemas, const char *name, const char *doc)
{
    return api_schema_named(schemas, name,
                            json_pack("{s:s, s:s, s:{s:s}}", "type", "object",
                                      "description", doc, "additionalProperties",
                                      "type", "string"));
}

/* The marker of broker/message/view.h, as far as JSON needs it. */
json_t *api_schema_of_encodings(json_t *schemas)
{
    return api_schema_named(
        schemas, "Encodings",
        json_pack(
            "{s:s, s:s, s:{s:{s:s, s:s}, s:{s:s, s:{s:s}, s:s}, s:o, s:o}}", "type",
            "object", "description",
            "The parts of a message that JSON cannot carry as they are.", "properties",
            "compression", "type", "string", "description",
            "`gzip` if the body is compressed.", "keys", "type", "array", "items",
            "type", "integer", "description",
            "The positions of the keys that are in base64.", "values",
            of_strings(schemas, "EncodedValues",
                       "For each attribute whose value is encoded, how: `base64`, or "
                       "`number` for a string that stands for one."),
            "names",
            of_strings(schemas, "EncodedNames",
                       "For each renamed attribute, its original name in base64.")));
}

json_t *api_schema_of_map(json_t *schemas, const struct field *f, bool request)
{
    if (f->number == FIELD_RETRY_POLICY) {
        return api_schema_named(schemas, request ? "RetryPolicy" : "StoredRetryPolicy",
                                of_settings(schemas, request, true));
    }
    if (is_in_record(f, request ? record_of_request(OP_PUSH_SET)
                                : record_of_reply(OP_PUSH_LIST))) {
        return api_schema_named(schemas,
                                request ? "PushSettings" : "StoredPushSettings",
                                of_push_settings(schemas, request));
    }
    if (f->number == FIELD_ATTRIBUTES && !api_is_message_attributes(f)) {
        return api_schema_named(schemas,
                                request ? "QueueAttributes" : "StoredQueueAttributes",
                                of_settings(schemas, request, false));
    }
    if (f->number == FIELD_LABELS || f->number == FIELD_IF_LABELS) {
        return api_schema_named(
            schemas, "Labels",
            of_pairs(f, json_pack("{s:s, s:b}", "type", "string", "nullable", true),
                     "A label that is not UTF-8 is returned as NAME_base64."));
    }
    return api_schema_named(schemas,
                            request ? "MessageAttributes" : "StoredMessageAttributes",
                            of_pairs(f, of_attribute(schemas, request),
                                     request ? "Names have 1 to 128 bytes."
                                             : "A value that is not text is returned "
                                               "as NAME_base64; see `encoded`."));
}
