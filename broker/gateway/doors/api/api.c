/* api.c: see api.h. */
#include "broker/gateway/doors/api/api.h"

#include "proto/ensure_compare.h"
#include "proto/client/embed.h"
#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/api/batch.h"
#include "broker/gateway/doors/api/everyday.h"
#include "broker/json/json_fields.h"
#include "broker/json/numbers.h"
#include "broker/gateway/doors/api/openapi.h"
#include "broker/gateway/doors/api/request_body.h"
#include "broker/gateway/doors/api/subscribe.h"
#include "broker/gateway/codec/json_write.h"
#include "broker/message/json_memory.h"
#include "proto/check.h"
#include "proto/field.h"
#include "proto/push_secret.h"
#include "proto/secret.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define PREFIX_BYTES 4u /* "/v1/" */

/* ---- answers ---- */

unsigned api_http_code(int status)
{
    static const unsigned of_kind[ERROR_KINDS] = {
        [ERROR_NONE] = 200,
        [ERROR_INVALID] = 400,
        [ERROR_TOO_LARGE] = 413,
        [ERROR_UNSUPPORTED] = 501,
        [ERROR_UNAUTHENTICATED] = 401,
        [ERROR_FORBIDDEN] = 403,
        [ERROR_NO_QUEUE] = 404,
        [ERROR_NO_MESSAGE] = 404,
        [ERROR_NOT_FOUND] = 404,
        [ERROR_QUEUE_EXISTS] = 409,
        [ERROR_BAD_RECEIPT] = 400,
        [ERROR_STALE_RECEIPT] = 409,
        [ERROR_LEASE_LIMIT] = 409,
        [ERROR_CONFLICT] = 409,
        [ERROR_THROTTLED] = 429,
        [ERROR_OVERLOADED] = 503,
        [ERROR_UNAVAILABLE] = 503,
        [ERROR_TIMEOUT] = 504,
        [ERROR_INTERNAL] = 500,
    };

    return of_kind[error_kind_of(status)];
}

/* Takes json; NULL: out of memory. */
static void answer_json(struct http_request *http, unsigned code, json_t *json)
{
    struct op_buffer body = {0};

    json_write(&body, json);
    op_buffer_append(&body, "\n", 1);
    json_decref(json);
    http_answer(http, code, "application/json", &body);
}

/* Respond with the HTTP status of `error`. Takes json. A 429 always has Retry-After: one
 * second if the cluster gave no advice. */
static void answer_error(struct http_request *http, const struct op_error *error,
                         json_t *json)
{
    unsigned code = api_http_code(error->status);
    int64_t wait_ms = error->retry_after_ms > 0 ? error->retry_after_ms
                      : code == 429             ? 1000
                                                : 0;
    char seconds[24];

    if (wait_ms > 0) {
        (void)snprintf(seconds, sizeof seconds, "%lld",
                       (long long)(wait_ms + 999) / 1000);
        http_add_header(http, "Retry-After", seconds);
    }
    answer_json(http, code, json);
}

static void answer_refusal(struct http_request *http, const struct op_error *error)
{
    answer_error(http, error, api_json_of_error(error));
}

static void refuse(struct http_request *http, int status, const char *message)
{
    struct op_error error = {.status = status, .message = slice_text(message)};

    answer_refusal(http, &error);
}

void api_refuse(struct http_request *request, const struct hf_error *error)
{
    struct op_error refusal = error_from_client(error);

    answer_refusal(request, &refusal);
}

json_t *api_refusal(const struct hf_error *error)
{
    struct op_error refusal = error_from_client(error);

    return api_json_of_error(&refusal);
}

/* A batch that has failed keeps its `results`. One that is partly stored has its own HTTP status,
 * because clients and proxies repeat a whole request after a 429 or a 503. */
static void answer_reply(struct http_request *http, const struct op_reply *reply)
{
    struct batch_outcome outcome = api_batch_outcome_of(reply);
    json_t *json = api_json_of_reply(reply);

    if (outcome.failed > 0 &&
        json_object_set_new(json, "failed", json_integer(outcome.failed)) != 0) {
        json_decref(json);
        json = NULL;
    }
    if (outcome.error == NULL) {
        answer_json(http, 200, json);
        return;
    }
    if (json_object_update_new(json, api_json_of_error(outcome.error)) != 0) {
        json_decref(json);
        json = NULL;
    }
    if (outcome.is_partial) {
        answer_json(http, 422, json);
    } else {
        answer_error(http, outcome.error, json);
    }
}

/* The document is built once, because that takes thousands of allocations. Returns its text
 * without the closing brace; absent: out of memory. */
static struct slice openapi_text(void)
{
    static struct op_buffer text;

    if (text.len == 0) {
        const uint64_t failures = json_memory_failures();
        json_t *document = api_openapi_document();

        json_write(&text, document);
        json_decref(document);
        if (text.failed || json_memory_failures() != failures) {
            op_buffer_done(&text);
            return (struct slice){0};
        }
    }
    return slice_of(text.data, text.len - 1);
}

static void answer_openapi(struct http_request *http)
{
    const struct slice text = openapi_text();
    struct op_buffer body = {.failed = text.data == NULL};

    op_buffer_append(&body, text.data, text.len);
    /* Without `servers`, the document's paths begin at the root of the host. */
    if (http->public_path != NULL) {
        static const char key[] = ",\"servers\":";
        json_t *servers = json_pack("[{ss}]", "url", http_base(http));

        op_buffer_append(&body, key, sizeof key - 1);
        json_write(&body, servers);
        json_decref(servers);
    }
    op_buffer_append(&body, "}\n", 2);
    http_answer(http, 200, "application/json", &body);
}

/* ---- one call ---- */

struct api_call {
    struct call call;
    const struct api_route *route; /* NULL: /v1/OPERATION */
    struct op_request request;
};

static void answer_route_error(struct http_request *http, const struct api_route *route,
                               const struct op_error *error)
{
    struct op_error named =
        route != NULL ? api_route_error(route, &http->arena, error) : *error;

    if (route != NULL && api_route_is_conflict(route, error)) {
        answer_json(http, 409, api_json_of_error(&named));
    } else {
        answer_refusal(http, &named);
    }
}

/* The one result of an everyday route, without the list around it. */
static void answer_result(struct http_request *http, const struct api_route *route,
                          const struct op_reply *reply)
{
    const struct op_error *error = api_batch_outcome_of(reply).error;
    const uint64_t failures = json_memory_failures();
    json_t *json;
    json_t *result;
    bool created;

    if (error != NULL) {
        answer_route_error(http, route, error);
        return;
    }
    if (reply->op == OP_RECEIVE && reply->receive.count == 0) {
        http_answer(http, 204, "application/json", &(struct op_buffer){0});
        return;
    }
    json = api_json_of_reply(reply);
    result = json_incref(api_route_result(route, json));
    json_decref(json);
    api_complete_numbers(result, api_route_record(route), true);
    http->arena.failed |= json_memory_failures() != failures;
    created = api_route_takes_body(route) &&
              !json_is_true(json_object_get(result, "duplicate"));
    answer_json(http, created ? 201 : 200, result);
}

static void on_error(void *ctx, const struct op_error *error)
{
    struct api_call *c = ctx;

    call_close(&c->call);
    answer_route_error(c->call.http, c->route, error);
}

static void on_reply(void *ctx, const struct op_reply *reply)
{
    struct api_call *c = ctx;

    call_close(&c->call);
    if (c->route != NULL) {
        answer_result(c->call.http, c->route, reply);
    } else {
        answer_reply(c->call.http, reply);
    }
}

/* ---- ensure ----
 *
 * The caller has named its attributes, so they are set. At level 10 they can only be compared. */

static void on_ensured_queue_shown(void *ctx, const struct op_reply *reply)
{
    struct api_call *c = ctx;
    const struct op_queue_list_reply *list = &reply->queue_list;
    const struct slice name = ensure_first_difference(
        c->request.queue_create.attributes,
        list->count > 0 ? list->queues->attributes : (struct slice){0});
    char message[256];

    if (name.data == NULL) {
        on_reply(
            c, &(struct op_reply){.op = OP_QUEUE_CREATE, .queue_create.existed = true});
        return;
    }
    (void)snprintf(message, sizeof message, ENSURE_DIFFERS_FORMAT, (int)name.len,
                   (const char *)name.data);
    on_error(c, &(struct op_error){.status = HF_E_QUEUE_EXISTS,
                                   .element = name,
                                   .message = slice_text(message)});
}

static void on_ensured_without_update(void *ctx, const struct op_reply *reply)
{
    struct api_call *c = ctx;
    const struct op_queue_create *op = &c->request.queue_create;

    if (reply->queue_create.existed && op->attributes.len > 0) {
        call_send(
            &c->call,
            &(struct op_request){.op = OP_QUEUE_SHOW, .queue_show.queue = op->queue},
            on_ensured_queue_shown);
    } else {
        on_reply(c, reply);
    }
}

static void on_ensured(void *ctx, const struct op_reply *reply)
{
    struct api_call *c = ctx;

    if (reply != NULL) {
        on_reply(c, reply);
    } else {
        c->request.queue_create.update = false;
        call_send(&c->call, &c->request, on_ensured_without_update);
    }
}

/* ---- from a path to a call ---- */

/* "/v1/queue-create" is QUEUE_CREATE. 0: there is no such operation. */
static enum op_code operation_of(const char *path)
{
    for (unsigned op = 1; op < OP_NUMBERS; op++) {
        const char *name = op_name(op);
        const char *at = path + PREFIX_BYTES;

        while (name != NULL && *name != '\0' &&
               (toupper((unsigned char)*at) == *name || (*at == '-' && *name == '_'))) {
            name++;
            at++;
        }
        if (name != NULL && *name == '\0' && *at == '\0') {
            return (enum op_code)op;
        }
    }
    return (enum op_code)0;
}

bool api_has(enum op_code op)
{
    switch (op) {
    case OP_HELLO:
    case OP_AUTH_START:
    case OP_AUTH_CONTINUE:
    case OP_AUTH_TOKEN:
    case OP_SIGN_IN_SET:
    case OP_PUSH_REPORT:
    case OP_CREDIT:
    case OP_UNSUBSCRIBE:
    case OP_RECEIVE_WITHDRAW:
    case OP_BACKUP:
    case OP_BACKUP_READ:
    case OP_LOG_READ:
    case OP_CLUSTER_RECOVER:
        return false;
    default:
        return record_of_request(op) != NULL;
    }
}

/* Takes `object`, the JSON request. `route` is NULL for /v1/OPERATION. */
static void run_request(struct hf_client *cluster, struct http_request *http,
                        enum op_code op, json_t *object, const struct api_route *route)
{
    struct op_request request;
    struct op_error error;
    struct api_call *c;
    int rc;

    if (op == OP_SUBSCRIBE && json_is_object(object) &&
        (json_object_get(object, "credit") == NULL ||
         json_is_null(json_object_get(object, "credit")))) {
        http->arena.failed |=
            json_object_set_new(object, "credit", json_integer(SUBSCRIBE_CREDIT)) != 0;
    }
    rc = api_read_request(object, op, &http->arena, &request, &error);
    json_decref(object);
    if (rc != HF_OK) {
        error.status = rc;
        answer_route_error(http, route, &error);
    } else if (op == OP_SUBSCRIBE && http->shares_user) {
        /* A stream would go on after its person has been locked out. */
        api_refuse(http, &(struct hf_error){
                             .status = HF_E_ACCESS_DENIED,
                             .sentence = "the default user of the proxy login cannot "
                                         "subscribe: ask for a user of your own"});
    } else if (op == OP_SUBSCRIBE) {
        api_subscribe(cluster, http, &request.subscribe);
    } else if ((c = call_open_http(http, sizeof *c, on_error)) != NULL) {
        c->call.cluster = cluster;
        c->route = route;
        c->request = request;
        if (op == OP_QUEUE_CREATE && request.queue_create.ensure) {
            c->request.queue_create.update = request.queue_create.attributes.len > 0;
            call_expect(&c->call, &c->request, HF_E_UNSUPPORTED, on_ensured);
        } else {
            call_send(&c->call, &c->request, on_reply);
        }
    }
}

/* Gives the JSON request. NULL: it was rejected. */
static json_t *read_body(struct http_request *http)
{
    struct op_error error;
    const uint64_t failures = json_memory_failures();
    json_t *object = api_parse_body(http->body, &http->arena, &error);

    http->arena.failed |= json_memory_failures() != failures;
    if (object == NULL) {
        answer_refusal(http, &error);
    }
    return object;
}

static void run_operation(struct hf_client *cluster, struct http_request *http,
                          enum op_code op)
{
    json_t *object = read_body(http);

    if (object != NULL) {
        run_request(cluster, http, op, object, NULL);
    }
}

static void run_route(struct hf_client *cluster, struct http_request *http,
                      const struct api_route *route, struct slice name)
{
    struct op_error error;
    const uint64_t failures = json_memory_failures();
    json_t *object = api_route_request(route, name, http, &error);

    http->arena.failed |= json_memory_failures() != failures;
    if (object == NULL) {
        answer_refusal(http, &error);
        return;
    }
    run_request(cluster, http, route->op, object, route);
}

static void refuse_method(struct http_request *http)
{
    http_add_header(http, "Allow", "POST");
    answer_json(http, 405,
                json_pack("{s:s, s:s}", "status", "Unsupported", "message",
                          "operations must be called with POST"));
}

void api_handle(struct hf_client *cluster, struct http_request *http)
{
    const struct api_route *route;
    struct slice name;
    enum op_code op;

    CHECK(strncmp(http->path, "/v1/", PREFIX_BYTES) == 0);
    if (strcmp(http->path, "/v1/openapi.json") == 0) {
        answer_openapi(http);
        return;
    }
    route = api_route_of(http->path, &name);
    op = route != NULL ? route->op : operation_of(http->path);
    if (op == 0 || !api_has(op)) {
        refuse(http, HF_E_NOT_FOUND,
               op == 0 ? "there is no such operation: see /v1/openapi.json"
                       : "this operation is available only in the native protocol");
    } else if (strcmp(http->method, "POST") != 0) {
        refuse_method(http);
    } else if (route != NULL) {
        run_route(cluster, http, route, name);
    } else {
        run_operation(cluster, http, op);
    }
}

/* ---- the signing secret of a push target ---- */

struct secret_call {
    struct call call;
    struct slice queue;
    const char *key_secret;
};

static void on_secret_error(void *ctx, const struct op_error *error)
{
    struct secret_call *c = ctx;

    call_close(&c->call);
    if (slice_equal(error->element,
                    slice_text("url"))) { /* Only a new target needs one. */
        refuse(c->call.http, HF_E_NOT_FOUND, "the queue has no push target");
    } else {
        answer_refusal(c->call.http, error);
    }
}

static void on_salt(void *ctx, const struct op_reply *reply)
{
    struct secret_call *c = ctx;
    char secret[PUSH_SECRET_TEXT_BYTES];

    push_secret_text(c->key_secret, c->queue, reply->push_set.salt, secret);
    call_close(&c->call);
    answer_json(c->call.http, 200, json_pack("{s:s}", "secret", secret));
    secret_wipe(secret, sizeof secret);
}

/* A PUSH_SET without settings changes nothing and returns the salt. With it, the cluster checks the
 * permission `manage` and writes the audit log. */
static void ask_for_salt(struct hf_client *cluster, struct http_request *http,
                         struct slice queue, const char *key_secret)
{
    const struct op_request request = {
        .op = OP_PUSH_SET, .push_set = {.queue = queue, .attributes = PAIRS_NONE}};
    struct secret_call *c = call_open_http(http, sizeof *c, on_secret_error);

    if (c != NULL) {
        c->call.cluster = cluster;
        c->queue = queue;
        c->key_secret = key_secret;
        call_send(&c->call, &request, on_salt);
    }
}

void api_push_secret(struct hf_client *cluster, struct http_request *http,
                     const char *key_secret)
{
    struct op_request request;
    struct op_error error;
    json_t *object;

    if (strcmp(http->method, "POST") != 0) {
        refuse_method(http);
        return;
    }
    object = read_body(http);
    if (object == NULL) {
        return;
    }
    error.status = api_read_request(object, API_PUSH_SECRET_REQUEST, &http->arena,
                                    &request, &error);
    json_decref(object);
    if (error.status != HF_OK) {
        answer_refusal(http, &error);
    } else if (key_secret[0] == '\0') {
        refuse(http, HF_E_UNSUPPORTED,
               "this gateway cannot sign requests: start it with --key-secret-file");
    } else {
        ask_for_salt(cluster, http, request.push_remove.queue, key_secret);
    }
}
