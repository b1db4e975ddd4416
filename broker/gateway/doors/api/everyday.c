/* everyday.c: see everyday.h. Values are only given their JSON type here; json_fields.c
 * and the protocol's decoder check them. */
#include "broker/gateway/doors/api/everyday.h"

#include "broker/gateway/codec/encode.h"
#include "broker/json/json_fields.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define FORM_TYPE   "application/x-www-form-urlencoded"
#define FIRST_ENTRY "entries[0]."

/* clang-format off */
#define PARAMETERS(...) (const struct route_parameter[]){__VA_ARGS__, {0}}
#define PLAIN(text) {.name = text}
#define RECEIPT {"receipt", NULL, true, "The receipt of the received message."}
#define MESSAGE                                                                        \
    PLAIN("delay"), PLAIN("deliver_at"), PLAIN("ttl"), PLAIN("priority"), PLAIN("rank"), \
    {"key", "keys", false, NULL}, PLAIN("group"), PLAIN("tag"),                        \
    {"attribute", "attributes", false, "A string attribute of the message, as NAME=VALUE."}

const struct api_route api_routes[] = {
    {"queues", "messages", OP_SEND, NULL,
     PARAMETERS(MESSAGE, PLAIN("dedup_id"), PLAIN("bundle"), PLAIN("bundle_queue")),
     "send_message", "Send the request body as one message"},
    {"queues", "receive", OP_RECEIVE, NULL,
     PARAMETERS(PLAIN("wait"), PLAIN("lease"), PLAIN("filter"), PLAIN("consumer"),
                PLAIN("session"), PLAIN("attempt")),
     "receive_message", "Receive one message"},
    {"queues", "ack", OP_SETTLE, "ack", PARAMETERS(RECEIPT, PLAIN("result")),
     "ack_message", "Acknowledge a message: its work is done"},
    {"queues", "fail", OP_SETTLE, "fail",
     PARAMETERS(RECEIPT, PLAIN("reason"),
                {"delay", NULL, false, "When to retry. Default: by the retry policy."},
                PLAIN("max_failures")),
     "fail_message", "Count a failure, and retry the message later"},
    {"queues", "extend", OP_SETTLE, "extend",
     PARAMETERS(RECEIPT, {"lease", "delay", true, "The new lease from now, up to 12 hours."},
                PLAIN("progress"), PLAIN("checkpoint")),
     "extend_lease", "Extend the lease of a message"},
    {"queues", "release", OP_SETTLE, "release",
     PARAMETERS(RECEIPT, {"delay", NULL, false, "When it is ready again. Default: at once."},
                PLAIN("pause_group")),
     "release_message", "Return a message without counting a failure"},
    {"queues", "reject", OP_SETTLE, "reject", PARAMETERS(RECEIPT, PLAIN("reason")),
     "reject_message", "Dead-letter a message without further retries"},
    {"queues", "cancel", OP_MODIFY, "cancel",
     PARAMETERS(PLAIN("id"), PLAIN("key"), PLAIN("include_ready"), PLAIN("revoke"),
                PLAIN("include_returned"), PLAIN("if_version"), PLAIN("cursor")),
     "cancel_message", "Cancel a scheduled message by its id or key"},
    {"queues", "reschedule", OP_MODIFY, "reschedule",
     PARAMETERS(PLAIN("id"), PLAIN("key"), PLAIN("delay"), PLAIN("deliver_at"),
                PLAIN("if_version"), PLAIN("cursor")),
     "reschedule_message", "Move a scheduled message to another time"},
    {"topics", "messages", OP_PUBLISH, NULL,
     PARAMETERS(MESSAGE, PLAIN("route_when_due"),
                {"dedup_id", NULL, false,
                 "A repeat within the topic's `dedup_window` stores nothing."}),
     "publish_message", "Publish the request body as one message"},
    {0}};
/* clang-format on */

/* ---- the table ---- */

const struct api_route *api_route_of(const char *path, struct slice *name)
{
    const char *collection = path + strlen("/v1/");
    const char *first = strchr(collection, '/');
    const char *last = strrchr(collection, '/');

    for (const struct api_route *r = api_routes; first != last && r->collection != NULL;
         r++) {
        if (slice_equal(slice_of(collection, (size_t)(first - collection)),
                        slice_text(r->collection)) &&
            strcmp(last + 1, r->action) == 0) {
            *name = slice_of(first + 1, (size_t)(last - first - 1));
            return r;
        }
    }
    return NULL;
}

bool api_route_takes_body(const struct api_route *route)
{
    return route->op == OP_SEND || route->op == OP_PUBLISH;
}

static const struct field *find_field(const struct record *record, const char *name)
{
    bool base64;

    return api_field_of(record, name, &base64);
}

static const struct field *entries_of(const struct api_route *route)
{
    return find_field(record_of_request(route->op), "entries");
}

const struct field *api_route_field(const struct api_route *route,
                                    const struct route_parameter *parameter)
{
    const char *name = parameter->field != NULL ? parameter->field : parameter->name;
    const struct field *entries = entries_of(route);
    const struct field *f = entries != NULL ? find_field(entries->record, name) : NULL;

    return f != NULL ? f : find_field(record_of_request(route->op), name);
}

/* The list in the reply whose only element is the result. NULL: the reply is the result. */
static const struct field *list_of(const struct api_route *route)
{
    return find_field(record_of_reply(route->op),
                      route->op == OP_RECEIVE ? "messages" : "results");
}

const struct record *api_route_record(const struct api_route *route)
{
    const struct field *list = list_of(route);

    return list != NULL ? list->record : record_of_reply(route->op);
}

/* ---- the request ---- */

struct reading {
    const struct api_route *route;
    struct arena *arena;
    json_t *fields; /* the entry, or the request if it has no entries */
    struct op_error *error;
};

/* Only the first error is kept. */
__attribute__((format(printf, 3, 4))) static void
reject(struct reading *r, const char *element, const char *format, ...)
{
    char text[512];
    va_list args;

    if (r->error->status != HF_OK) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    *r->error = (struct op_error){
        .status = HF_E_INVALID_ARGUMENT,
        .message = slice_text(arena_print(r->arena, "%s", text)),
        .element = slice_text(arena_print(r->arena, "%.64s", element))};
}

/* Takes the result of a jansson function that adds a value. */
static void check_added(struct reading *r, int rc)
{
    if (rc != 0 && r->error->status == HF_OK) {
        r->error->status = HF_E_MEMORY_LOW;
    }
}

static bool is_utf8(struct slice text)
{
    uint32_t code;
    unsigned len;

    while ((len = encoding_utf8_next(text, &code)) > 0) {
        text = slice_of(text.data + len, text.len - len);
    }
    return text.len == 0;
}

/* A string with U+FFFD for each byte that is not UTF-8. */
static json_t *repaired_string(struct slice text)
{
    struct op_buffer out = {0};
    json_t *json;

    while (text.len > 0) {
        uint32_t code;
        unsigned len = encoding_utf8_next(text, &code);

        op_buffer_append(&out, len > 0 ? (const char *)text.data : "\xef\xbf\xbd",
                         len > 0 ? len : 3);
        len += len == 0;
        text = slice_of(text.data + len, text.len - len);
    }
    json =
        out.failed ? NULL : json_stringn(out.len > 0 ? (char *)out.data : "", out.len);
    op_buffer_done(&out);
    return json;
}

/* An unescaped + in a query means a space, as in 2031-01-01T07:00:00+01:00. */
static json_t *time_string(const char *text)
{
    const char *space = strrchr(text, ' ');

    if (space == NULL || memchr(text, ':', (size_t)(space - text)) == NULL ||
        space[1] < '0' || space[1] > '9') {
        return json_string(text);
    }
    return json_sprintf("%.*s+%s", (int)(space - text), text, space + 1);
}

/* A value that does not fit the field's type stays a string, and is rejected later. */
static json_t *value_of(const struct field *f, const char *text, size_t len)
{
    const char *type = field_type(f->number);
    bool is_number = strcmp(type, "int") == 0 || strcmp(type, "uint") == 0;
    int64_t whole;
    char *end;

    if (strlen(text) != len) {
        return json_stringn(text, len);
    }
    if (f->kind == KIND_BOOL) {
        if (len == 0 || strcasecmp(text, "true") == 0 || strcmp(text, "1") == 0) {
            return json_true();
        }
        if (strcasecmp(text, "false") == 0 || strcmp(text, "0") == 0) {
            return json_false();
        }
    }
    if (is_number && signed_read(slice_of(text, len), &whole)) {
        return json_integer(whole);
    }
    if (is_number && len > 0 && len < 32 && strspn(text, "0123456789.eE+-") == len) {
        double real = strtod(text, &end);

        if (*end == '\0' && isfinite(real)) {
            return json_real(real);
        }
    }
    return field_is_time(f) ? time_string(text) : json_string(text);
}

/* In a URL, delay=900 is as likely to mean seconds as milliseconds. */
static bool lacks_unit(const struct field *f, const char *text, size_t len)
{
    return field_is_duration(f) && strcmp(text, "0") != 0 &&
           strspn(text, "0123456789.eE+- ") == len;
}

/* The container of a parameter that may be repeated. */
static json_t *container(struct reading *r, const char *name, json_t *(*create)(void))
{
    if (json_object_get(r->fields, name) == NULL) {
        check_added(r, json_object_set_new(r->fields, name, create()));
    }
    return json_object_get(r->fields, name);
}

static void add_attribute(struct reading *r, const char *text, size_t len)
{
    json_t *attributes = container(r, "attributes", json_object);
    const char *equals = strchr(text, '=');
    size_t name_len = equals != NULL ? (size_t)(equals - text) : 0;

    if (name_len == 0) {
        reject(r, "attribute", "attribute must be written as attribute=NAME=VALUE");
    } else if (json_object_getn(attributes, text, name_len) != NULL) {
        reject(r, "attribute", "the attribute %.*s is given twice", (int)name_len,
               text);
    } else {
        check_added(r,
                    json_object_setn_new(attributes, text, name_len,
                                         json_stringn(equals + 1, len - name_len - 1)));
    }
}

static void reject_unknown(struct reading *r, const char *name)
{
    const char *shown = is_utf8(slice_text(name)) ? name : "(not UTF-8)";
    char known[256];
    size_t len = 0;

    for (const struct route_parameter *p = r->route->parameters;
         p->name != NULL && len < sizeof known; p++) {
        if (api_route_field(r->route, p) != NULL) {
            len += (size_t)snprintf(known + len, sizeof known - len, "%s%s",
                                    len > 0 ? ", " : "", p->name);
        }
    }
    reject(r, shown, "unknown query parameter %.64s; this route takes: %s", shown,
           known);
}

static void on_parameter(void *ctx, const char *name, const char *text, size_t len)
{
    struct reading *r = ctx;
    const struct route_parameter *p = r->route->parameters;
    const struct field *f;
    const char *field;

    if (*name == '\0' && len == 0) {
        return; /* as in "?&delay=1s" */
    }
    while (p->name != NULL && strcmp(p->name, name) != 0) {
        p++;
    }
    f = p->name != NULL ? api_route_field(r->route, p) : NULL;
    if (f == NULL) {
        reject_unknown(r, name);
        return;
    }
    field = field_name(f->number);
    if (f->kind != KIND_MAP && f->kind != KIND_TEXTS_RAW &&
        json_object_get(r->fields, field) != NULL) {
        reject(r, name, "%s is given twice", name);
    } else if ((f->flags & FIELD_CUT) != 0) {
        /* A failure must be counted even if its reason was cut inside a character. */
        check_added(r, json_object_set_new(r->fields, field,
                                           repaired_string(slice_of(text, len))));
    } else if (!is_utf8(slice_of(text, len))) {
        reject(r, name, "%s is not UTF-8", name);
    } else if (lacks_unit(f, text, len)) {
        reject(r, name, "%s needs a unit, as in 500ms, 30s, 15m, 2h or 3d", name);
    } else if (f->kind == KIND_MAP) {
        add_attribute(r, text, len);
    } else if (f->kind == KIND_TEXTS_RAW) {
        check_added(r, json_array_append_new(container(r, field, json_array),
                                             json_stringn(text, len)));
    } else {
        check_added(r, json_object_set_new(r->fields, field, value_of(f, text, len)));
    }
}

/* An attribute in the query overrides the header. */
static void keep_header(struct reading *r, const char *name, const char *value)
{
    if (value == NULL || *value == '\0' ||
        json_object_get(json_object_get(r->fields, "attributes"), name) != NULL) {
        return;
    }
    if (!is_utf8(slice_text(value))) {
        reject(r, name, "the header %s is not UTF-8", name);
        return;
    }
    check_added(r, json_object_set_new(container(r, "attributes", json_object), name,
                                       json_string(value)));
}

static void read_body(struct reading *r, const struct http_request *http)
{
    const char *type = http_header(http, "Content-Type");
    struct slice body = http->body.len > 0 ? http->body : slice_text("");

    if (!api_route_takes_body(r->route)) {
        /* Many clients send an empty object with every POST. */
        if (body.len > 0 && !slice_equal(body, slice_text("{}"))) {
            reject(r, "body",
                   "%s takes no request body: put its arguments in the query",
                   r->route->action);
        }
        return;
    }
    if (type != NULL && strcasecmp(type, FORM_TYPE) != 0) {
        keep_header(r, "content-type", type);
    }
    keep_header(r, "content-encoding", http_header(http, "Content-Encoding"));
    /* This string is never written as JSON, so it may hold any bytes. */
    check_added(r, json_object_set_new(
                       r->fields, "body",
                       json_stringn_nocheck((const char *)body.data, body.len)));
}

static void check_required(struct reading *r)
{
    for (const struct route_parameter *p = r->route->parameters; p->name != NULL; p++) {
        if (p->required &&
            json_object_get(r->fields, p->field != NULL ? p->field : p->name) == NULL) {
            reject(r, p->name, "the query parameter %s is missing", p->name);
        }
    }
}

/* Move the parameters that are not fields of the entry to the request. */
static void lift_parameters(struct reading *r, json_t *request)
{
    const struct field *entries = entries_of(r->route);

    for (const struct route_parameter *p = r->route->parameters;
         entries != NULL && p->name != NULL; p++) {
        const char *name = p->field != NULL ? p->field : p->name;
        json_t *value = json_object_get(r->fields, name);

        if (value != NULL && find_field(entries->record, name) == NULL) {
            check_added(r, json_object_set(request, name, value));
            (void)json_object_del(r->fields, name); /* it is there */
        }
    }
}

/* Gives the request around r->fields. */
static json_t *request_of(struct reading *r, struct slice name)
{
    const struct api_route *route = r->route;
    json_t *request = entries_of(route) != NULL
                          ? json_pack("{s:[O]}", "entries", r->fields)
                          : json_incref(r->fields);
    json_t *target = json_stringn_nocheck((const char *)name.data, name.len);

    lift_parameters(r, request);
    if (route->op == OP_RECEIVE) {
        check_added(r,
                    json_object_set_new(request, "queues", json_pack("[o]", target)));
    } else {
        check_added(r, json_object_set_new(request,
                                           route->op == OP_PUBLISH ? "topic" : "queue",
                                           target));
    }
    if (route->kind != NULL) {
        check_added(r, json_object_set_new(request, "kind", json_string(route->kind)));
    }
    return request;
}

json_t *api_route_request(const struct api_route *route, struct slice name,
                          struct http_request *http, struct op_error *error)
{
    struct reading r = {route, &http->arena, json_object(), error};
    const char *zero = strstr(http->target, "%00");
    json_t *request;

    *error = (struct op_error){0};
    /* The decoded path ends at a zero byte, and could so look like another route. */
    if (zero != NULL && zero < http->target + strcspn(http->target, "?")) {
        reject(&r, "path", "the path contains a zero byte");
    }
    http_query(http, on_parameter, &r);
    read_body(&r, http);
    check_required(&r);
    request = request_of(&r, name);
    json_decref(r.fields);
    if (error->status != HF_OK) {
        json_decref(request);
        return NULL;
    }
    return request;
}

/* ---- the response ---- */

json_t *api_route_result(const struct api_route *route, json_t *reply)
{
    const struct field *list = list_of(route);

    return list == NULL
               ? reply
               : json_array_get(json_object_get(reply, field_name(list->number)), 0);
}

static bool skip_prefix(struct slice *text, struct slice prefix)
{
    if (prefix.len == 0 || text->len < prefix.len ||
        memcmp(text->data, prefix.data, prefix.len) != 0) {
        return false;
    }
    *text = slice_of(text->data + prefix.len, text->len - prefix.len);
    return true;
}

bool api_route_is_conflict(const struct api_route *route, const struct op_error *error)
{
    return route->op == OP_MODIFY && error->status == HF_E_INVALID_ARGUMENT &&
           error->state != 0;
}

struct op_error api_route_error(const struct api_route *route, struct arena *arena,
                                const struct op_error *error)
{
    struct op_error out = *error;
    const char *name = NULL;

    (void)skip_prefix(&out.element, slice_text(FIRST_ENTRY));
    (void)skip_prefix(&out.message, slice_text(FIRST_ENTRY));
    for (const struct route_parameter *p = route->parameters; p->name != NULL; p++) {
        if (p->field != NULL && slice_equal(out.element, slice_text(p->field))) {
            name = p->name;
        }
    }
    if (slice_equal(out.element, slice_text("queues"))) {
        name = "queue";
    }
    if (name != NULL) {
        if (skip_prefix(&out.message, out.element)) {
            out.message =
                slice_text(arena_print(arena, "%s%.*s", name, (int)out.message.len,
                                       (const char *)out.message.data));
        }
        out.element = slice_text(name);
    }
    return out;
}
