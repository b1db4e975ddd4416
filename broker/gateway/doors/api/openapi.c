/* openapi.c: see openapi.h. Each operation and each everyday route becomes a path; the
 * schemas come from schema.c. */
#include "broker/gateway/doors/api/openapi.h"

#include "broker/gateway/doors/api/api.h"
#include "broker/gateway/doors/api/batch.h"
#include "broker/gateway/doors/api/everyday.h"
#include "broker/json/json_fields.h"
#include "broker/gateway/doors/api/schema.h"
#include "proto/limits.h"

#include <stdio.h>
#include <string.h>

#define JSON         "application/json"
#define EVERYDAY_TAG "Single messages"

static const char introduction[] =
    "The HTTP API of the Holdfast message broker. `/v1/queues/{queue}/...` handles one "
    "message at a time. Every other path is an operation that takes a JSON object.\n\n"
    "In requests, a duration is a string such as `30s`, or in JSON also a number of "
    "milliseconds, unless the setting deletes data. "
    "A time is Unix milliseconds or an RFC 3339 string. A field that is null counts as "
    "absent. Length limits count UTF-8 bytes.\n\n"
    "In responses, durations and times are milliseconds. Counts are present even if "
    "they are 0. A boolean that is false, an empty list and a time that does not apply "
    "are left out. Every error has a `status` that names its cause.";

static const struct {
    const char *code;
    const char *name;
    const char *description;
} errors[] = {
    {"400", "BadRequest", "The request is invalid; `element` names the field."},
    {"401", "Unauthorized", "The token is missing or invalid."},
    {"403", "Forbidden", "The user lacks the permission."},
    {"404", "NotFound", "The queue, message or other object does not exist."},
    {"409", "Conflict",
     "The current state does not allow it, as with a stale receipt."},
    {"413", "TooLarge", "The request or a message is too large."},
    {"414", "UriTooLong", "The URL is too long. The body of this error is HTML."},
    {"415", "UnsupportedMediaType", "The request is compressed."},
    {"422", "PartlyStored",
     "Only some messages of a batch are stored. Repeat those whose `results` have a "
     "status."},
    {"429", "TooManyRequests",
     "The queue is full, paused or frozen, or a rate limit applies. Retry later."},
    {"500", "InternalError", "The cluster or the gateway has failed."},
    {"501", "NotImplemented", "The nodes are too old for this request."},
    {"503", "Unavailable",
     "There is no leader, or disk or memory is low. Retry later."},
    {"504", "UnknownOutcome", "The request may or may not have taken effect."},
};

/* ---- responses ---- */

/* Takes `schema`. */
static json_t *response(const char *description, const char *type, json_t *schema)
{
    return json_pack("{s:s, s:{s:{s:o}}}", "description", description, "content", type,
                     "schema", schema);
}

static json_t *error_response(size_t i, json_t *schema)
{
    json_t *json = response(errors[i].description, JSON, schema);

    if (strcmp(errors[i].code, "414") == 0) {
        (void)json_object_del(json, "content"); /* libmicrohttpd answers it. */
    } else if (strcmp(errors[i].code, "429") == 0) {
        (void)json_object_set_new(json, "headers",
                                  json_pack("{s:{s:s, s:{s:s}}}", "Retry-After",
                                            "description", "Seconds to wait.", "schema",
                                            "type", "integer"));
    }
    return json;
}

static json_t *error_schema(json_t *schemas)
{
    return api_schema_of_record(schemas, record_of_error(), VIEW_RESPONSE);
}

static json_t *resolve(json_t *schemas, const json_t *reference)
{
    const char *path = json_string_value(json_object_get(reference, "$ref"));

    return path != NULL ? json_object_get(schemas, strrchr(path, '/') + 1) : NULL;
}

static bool requires_fields(json_t *schemas, const json_t *reference)
{
    return json_object_get(resolve(schemas, reference), "required") != NULL;
}

/* The error of a batch whose entries failed has the fields of its reply too. Other errors
 * do not, so none of these fields is required. */
static json_t *batch_error_schema(json_t *schemas, const char *name, unsigned op)
{
    json_t *reply = api_schema_of_record(schemas, record_of_reply(op), VIEW_RESPONSE);
    char error_name[64];

    if (requires_fields(schemas, reply)) {
        json_t *optional = json_copy(resolve(schemas, reply));

        (void)json_object_del(optional, "required");
        json_decref(reply);
        reply = optional;
    }
    (void)snprintf(error_name, sizeof error_name, "%c%.40sError", op_name(op)[0],
                   name + 1);
    return api_schema_named(
        schemas, error_name,
        json_pack("{s:[o, o]}", "allOf", error_schema(schemas), reply));
}

/* Takes both. `batch_error` is NULL for the ordinary errors. */
static json_t *with_errors(json_t *responses, json_t *batch_error)
{
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        (void)json_object_set_new(
            responses, errors[i].code,
            batch_error != NULL ? error_response(i, json_incref(batch_error))
                                : json_pack("{s:s+}", "$ref", "#/components/responses/",
                                            errors[i].name));
    }
    json_decref(batch_error);
    return responses;
}

static const struct field *field_named(const struct record *record, const char *name)
{
    bool base64;

    return api_field_of(record, name, &base64);
}

static json_t *success(json_t *schemas, unsigned op)
{
    const struct record *record = record_of_reply(op);

    if (op == OP_SUBSCRIBE) {
        return response(
            "One message per line, until the client disconnects. If the stream fails, "
            "its last line is an ApiError.",
            "application/x-ndjson",
            api_schema_of_record(schemas, field_named(record, "messages")->record,
                                 VIEW_DELIVERY));
    }
    return response(api_batch_has_statuses((enum op_code)op) &&
                            !api_batch_needs_all((enum op_code)op)
                        ? "At least one entry succeeded. Check `failed`."
                        : "Success.",
                    JSON,
                    api_schema_of_record(schemas, record,
                                         op == OP_RECEIVE        ? VIEW_DELIVERY
                                         : op == OP_QUEUE_SEARCH ? VIEW_SEARCH
                                                                 : VIEW_RESPONSE));
}

/* ---- /v1/OPERATION ---- */

static void add_operation(json_t *paths, json_t *schemas, unsigned op)
{
    json_t *request =
        api_schema_of_record(schemas, record_of_request(op), VIEW_REQUEST);
    char path[64] = "/v1/";
    char id[64];
    json_t *responses;

    api_lower_name(op_name(op), '-', path + strlen(path), sizeof path - strlen(path));
    api_lower_name(op_name(op), '_', id, sizeof id);
    responses = with_errors(json_pack("{s:o}", "200", success(schemas, op)),
                            api_batch_has_statuses((enum op_code)op)
                                ? batch_error_schema(schemas, id, op)
                                : NULL);
    (void)json_object_set_new(
        paths, path,
        json_pack("{s:{s:s, s:[s], s:o, s:o, s:{s:b, s:{s:{s:o}}}, s:o}}", "post",
                  "operationId", id, "tags", api_texts[op].subject, "summary",
                  api_plain_text(api_texts[op].summary), "description",
                  api_plain_text(api_texts[op].description), "requestBody", "required",
                  requires_fields(schemas, request) ||
                      api_schema_rejects_empty(record_of_request(op)),
                  "content", JSON, "schema", request, "responses", responses));
}

static void add_push_secret(json_t *paths, json_t *schemas)
{
    json_t *request = api_schema_of_record(
        schemas, record_of_request(API_PUSH_SECRET_REQUEST), VIEW_REQUEST);
    json_t *reply =
        json_pack("{s:s, s:[s], s:{s:{s:s, s:s}}}", "type", "object", "required",
                  "secret", "properties", "secret", "type", "string", "description",
                  "The secret for a Standard Webhooks library.");
    json_t *responses =
        with_errors(json_pack("{s:o}", "200", response("Success.", JSON, reply)), NULL);

    (void)json_object_set_new(
        paths, API_PUSH_SECRET_PATH,
        json_pack("{s:{s:s, s:[s], s:s, s:s, s:{s:b, s:{s:{s:o}}}, s:o}}", "post",
                  "operationId", "push_secret", "tags", api_texts[OP_PUSH_SET].subject,
                  "summary", "Get the signing secret of a queue's push target",
                  "description", "This needs the permission `manage` on the queue.",
                  "requestBody", "required", true, "content", JSON, "schema", request,
                  "responses", responses));
}

/* ---- everyday routes ---- */

static json_t *parameter(const char *name, const char *place, bool required,
                         const char *doc, json_t *schema)
{
    return json_pack("{s:s, s:s, s:b, s:o, s:o}", "name", name, "in", place, "required",
                     required, "description", api_plain_text(doc), "schema", schema);
}

static json_t *query_schema(json_t *schemas, const struct api_route *route,
                            const struct route_parameter *p, const struct field *f)
{
    if (f->kind == KIND_MAP) {
        return json_pack("{s:s, s:{s:s, s:s}, s:I}", "type", "array", "items", "type",
                         "string", "pattern", "^[^=\\x00]+=", "maxItems",
                         (json_int_t)f->high);
    }
    if (strcmp(p->name, "lease") == 0) {
        return api_schema_of_query_duration(0, LIMIT_LEASE_MAX_MS);
    }
    if (field_is_duration(f)) {
        return api_schema_of_query_duration(f->low, f->high);
    }
    return api_schema_of_argument(schemas, record_of_request(route->op), f);
}

static json_t *parameters_of(json_t *schemas, const struct api_route *route,
                             const char *target)
{
    const struct record *record = record_of_request(route->op);
    const struct field *name =
        field_named(record_of_request(OP_TOPIC_SUBSCRIBE), target);
    json_t *list =
        json_pack("[o]", parameter(target, "path", true, "Its name.",
                                   api_schema_of_argument(schemas, record, name)));

    for (const struct route_parameter *p = route->parameters; p->name != NULL; p++) {
        const struct field *f = api_route_field(route, p);

        if (f != NULL) {
            (void)json_array_append_new(list,
                                        parameter(p->name, "query", p->required,
                                                  p->doc != NULL ? p->doc : f->meaning,
                                                  query_schema(schemas, route, p, f)));
        }
    }
    return list;
}

static json_t *route_responses(json_t *schemas, const struct api_route *route)
{
    json_t *result =
        api_schema_of_record(schemas, api_route_record(route),
                             route->op == OP_RECEIVE ? VIEW_DELIVERY : VIEW_RESULT);

    if (api_route_takes_body(route)) {
        json_t *stored = response(route->op == OP_SEND ? "The message is stored."
                                                       : "The message is published.",
                                  JSON, json_incref(result));

        return json_pack("{s:o, s:o}", "200",
                         response("The message is a duplicate.", JSON, result), "201",
                         stored);
    }
    if (route->op == OP_RECEIVE) {
        return json_pack("{s:o, s:{s:s}}", "200",
                         response("The message.", JSON, result), "204", "description",
                         "No message became ready.");
    }
    return json_pack("{s:o}", "200", response("Success.", JSON, result));
}

static void add_route(json_t *paths, json_t *schemas, const struct api_route *route)
{
    const char *target = route->op == OP_PUBLISH ? "topic" : "queue";
    json_t *post = json_pack(
        "{s:s, s:[s], s:s, s:o, s:o}", "operationId", route->id, "tags", EVERYDAY_TAG,
        "summary", route->summary, "parameters", parameters_of(schemas, route, target),
        "responses", with_errors(route_responses(schemas, route), NULL));
    char path[64];

    if (api_route_takes_body(route)) {
        (void)json_object_set_new(
            post, "requestBody",
            json_pack("{s:s, s:{s:{s:{s:s, s:s}}}}", "description",
                      "The message, in any content type. The type is kept in the "
                      "attribute `content-type`, unless it is "
                      "application/x-www-form-urlencoded.",
                      "content", "application/octet-stream", "schema", "type", "string",
                      "format", "binary"));
    }
    (void)snprintf(path, sizeof path, "/v1/%s/{%s}/%s", route->collection, target,
                   route->action);
    (void)json_object_set_new(paths, path, json_pack("{s:o}", "post", post));
}

/* ---- the document ---- */

/* In the order in which a reader needs them. */
static json_t *tags(void)
{
    static const char *const rows[][2] = {
        {EVERYDAY_TAG, "Send, receive and settle one message per request."},
        {"Producing", "Send batches, and run transactions."},
        {"Consuming", "Receive, stream and settle batches."},
        {"Queues", "Create, configure and observe queues."},
        {"Messages", "Inspect and recover messages."},
        {"Jobs", "The status, the result and the history of jobs."},
        {"Bundles", "Run a final job when all its parts have ended."},
        {"Schedules", "Scheduled and recurring messages."},
        {"Topics", "Fan messages out to several queues."},
        {"Held", "Timers and prepared messages: messages that a topic routes later."},
        {"Push", "Deliver a queue to an HTTP endpoint."},
        {"Redrives", "Move messages out of a dead-letter queue."},
        {"Troubleshooting", "Explain a message; list, retry and delete dead letters."},
        {"Policies", "Attributes for all queues that match a pattern."},
        {"Users", "Users, tokens and permissions."},
        {"Frozen", "Freeze, thaw and export queues, topics and features."},
        {"Cluster", "Membership and leadership."},
        {"Connections", "The status of a node, and its clients."},
    };
    json_t *list = json_array();

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        (void)json_array_append_new(list, json_pack("{s:s, s:s}", "name", rows[i][0],
                                                    "description", rows[i][1]));
    }
    return list;
}

json_t *api_openapi_document(void)
{
    json_t *paths = json_object();
    json_t *schemas = json_object();
    json_t *responses = json_object();

    for (const struct api_route *r = api_routes; r->collection != NULL; r++) {
        add_route(paths, schemas, r);
    }
    for (unsigned op = 1; op < OP_NUMBERS; op++) {
        if (op_name(op) != NULL && api_has((enum op_code)op)) {
            add_operation(paths, schemas, op);
        }
    }
    add_push_secret(paths, schemas);
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        (void)json_object_set_new(responses, errors[i].name,
                                  error_response(i, error_schema(schemas)));
    }
    return json_pack("{s:s, s:{s:s, s:s, s:s}, s:o, s:[{s:[]}, {}], s:o, "
                     "s:{s:o, s:o, s:{s:{s:s, s:s, s:s}}}}",
                     "openapi", "3.0.3", "info", "title", "Holdfast", "version",
                     HOLDFAST_VERSION, "description", introduction, "tags", tags(),
                     "security", "token", "paths", paths, "components", "schemas",
                     schemas, "responses", responses, "securitySchemes", "token",
                     "type", "http", "scheme", "bearer", "description",
                     "A user's token. Needed if the cluster requires logins.");
}
