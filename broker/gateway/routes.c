/* routes.c: see routes.h. */
#include "broker/gateway/routes.h"

#include "broker/base/host_header.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/doors/api/api.h"
#include "broker/gateway/doors/api/everyday.h"
#include "broker/gateway/doors/console/console.h"
#include "broker/gateway/doors/mns/mns.h"
#include "broker/gateway/doors/sqs/sqs.h"
#include "broker/gateway/health.h"
#include "broker/gateway/net/http_cors.h"
#include "broker/gateway/net/http_forgery.h"
#include "broker/gateway/push/mns_key.h"
#include "broker/gateway/push/pusher.h"

#include <string.h>
#include <strings.h>

/* From `Authorization: Bearer TOKEN`. NULL: there is none. */
static const char *bearer_token_of(const struct http_request *request)
{
    const char *header = http_header(request, "Authorization");

    return header != NULL && strncasecmp(header, "Bearer ", 7) == 0 ? header + 7 : NULL;
}

/* The same, or else that of a console session. */
static const char *token_of(const struct gateway *g, struct http_request *request)
{
    const char *token = bearer_token_of(request);

    return token != NULL ? token : console_login(g->console, request);
}

/* With auth, a page under a foreign name gains nothing, because it has no login. */
static bool is_for_known_host(const struct gateway *g,
                              const struct http_request *request)
{
    const struct gateway_options *o = &g->options;
    const char *const names[] = {o->http_listen, o->proxy.host, o->allow_host, NULL};

    return o->auth || (host_header_is_known(http_header(request, "Host"), names) &&
                       host_header_is_known(request->public_host, names));
}

static bool is_allowed_origin(const struct gateway *g,
                              const struct http_request *request)
{
    return http_cors_allows(g->options.allow_origin, request);
}

/* SQS and MNS act on forms and on GET, which any web page can make a browser send. Such a
 * request cannot carry a signature, which their clients always send. Returns whether the
 * request was rejected. */
static bool reject_forged(const struct gateway *g, struct http_request *request)
{
    if (g->options.auth || !http_may_be_forged(request) ||
        is_allowed_origin(g, request)) {
        return false;
    }
    http_answer_text(request, 403,
                     "a cross-site request must have a token or a signature");
    return true;
}

static bool permits_endpoint(void *pusher, struct slice queue, const char *url,
                             char *why, size_t size)
{
    return pusher_permits_mns(pusher, queue, url, why, size);
}

static void handle_mns(struct gateway *g, struct http_request *request)
{
    const struct mns_endpoints endpoints = {permits_endpoint, g->pusher,
                                            &g->mns_changes};

    if (!reject_forged(g, request)) {
        mns_handle(g->logins, g->options.key_secret, token_of(g, request), &endpoints,
                   request);
    }
}

static void handle_health(struct gateway *g, struct http_request *request)
{
    health_handle(g, bearer_token_of(request), request);
}

static bool claims_certificate(const struct http_request *request)
{
    return strncmp(request->path, MNS_KEY_PATH, strlen(MNS_KEY_PATH)) == 0;
}

/* It is public: the endpoints of MNS subscriptions have no login. */
static void handle_certificate(struct gateway *g, struct http_request *request)
{
    const struct slice pem = mns_key_certificate(g->mns_key, request->path);
    struct op_buffer body = {0};

    if (strcmp(request->method, "GET") != 0 && strcmp(request->method, "HEAD") != 0) {
        http_add_header(request, "Allow", "GET, HEAD");
        http_answer_text(request, 405, "a certificate can only be read");
    } else if (pem.len == 0) {
        http_answer_text(
            request, 404,
            "this is not the gateway's mns-signing-cert, which must be the "
            "same on all gateways");
    } else {
        op_buffer_append(&body, pem.data, pem.len);
        http_answer(request, 200, "application/x-pem-file", &body);
    }
}

static void handle_console(struct gateway *g, struct http_request *request)
{
    if (request->lacks_slash) { /* the page's URLs are relative */
        http_add_header(request, "Location",
                        arena_print(&request->arena, "%s/", request->public_path));
        http_answer_text(request, 302, "the console's URL ends with a slash");
    } else {
        console_handle(g->console, request);
    }
}

static void handle_sqs(struct gateway *g, struct http_request *request)
{
    if (strcmp(request->method, "HEAD") == 0 ||
        strcmp(request->method, "OPTIONS") == 0) {
        http_add_header(request, "Allow", "GET, POST");
        http_answer_text(request, 405, "SQS accepts only GET and POST");
    } else if (!reject_forged(g, request)) {
        const struct sqs_config config = {g->logins, g->options.key_secret,
                                          g->options.encrypted_disks};

        sqs_handle(&config, token_of(g, request), request);
    }
}

static bool claims_api(const struct http_request *request)
{
    return strncmp(request->path, "/v1/", 4) == 0;
}

static void handle_api(struct gateway *g, struct http_request *request)
{
    static const struct hf_error forged = {
        .status = HF_E_ACCESS_DENIED,
        .sentence = "a cross-site request must have a token or Content-Type: "
                    "application/json"};
    struct hf_error error;
    struct hf_client *client;

    if (console_is_forged(request) && !is_allowed_origin(g, request)) {
        api_refuse(request, &forged);
        return;
    }
    client = logins_find(g->logins, token_of(g, request), &error);
    if (client == NULL) {
        api_refuse(request, &error);
        return;
    }
    if (strcmp(request->path, API_PUSH_SECRET_PATH) == 0) {
        api_push_secret(client, request, pusher_key_secret(g->pusher));
    } else {
        api_handle(client, request);
    }
}

/* The first row that claims a request gets it. */
static const struct route {
    const char *name;
    enum gateway_door door; /* DOOR_NONE: not counted in the metrics */
    bool (*claims)(const struct http_request *request);
    void (*handle)(struct gateway *g, struct http_request *request);
    /* Renders a rejection by the port itself. NULL: as the HTTP API does. */
    void (*reject)(struct http_request *request, const struct op_error *error);
} routes[] = {{"health", DOOR_NONE, health_claims, handle_health, NULL},
              {"certificate", DOOR_NONE, claims_certificate, handle_certificate, NULL},
              {"mns", DOOR_mns, mns_claims, handle_mns, mns_reject},
              {"console", DOOR_NONE, console_claims, handle_console, NULL},
              {"sqs", DOOR_sqs, sqs_claims, handle_sqs, sqs_reject},
              {"api", DOOR_api, claims_api, handle_api, NULL}};

/* Find the request's route, or NULL, and note it for the metrics. */
static const struct route *admit(struct gateway *g, struct http_request *request)
{
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (!routes[i].claims(request)) {
            continue;
        }
        request->door = routes[i].door;
        if (request->door != DOOR_NONE) {
            visitor_init(&request->visitor, &g->visitors, routes[i].name,
                         http_client(request), http_header(request, "User-Agent"));
            if (is_allowed_origin(g, request)) {
                http_cors_share(request);
            }
        } else { /* not counted, but the audit log needs the address */
            visitor_init(&request->visitor, NULL, NULL, http_client(request), NULL);
        }
        return &routes[i];
    }
    return NULL;
}

/* Reject a request before its route sees it. `route` may be NULL. `why` must need no escaping
 * in JSON. SQS and MNS choose their own HTTP status instead of `code`. */
static void reject(const struct route *route, struct http_request *request,
                   unsigned code, int status, const char *why)
{
    const struct op_error error = {.status = status, .message = slice_text(why)};
    struct op_buffer body = {0};
    const char *text;

    if (route != NULL && route->reject != NULL) {
        route->reject(request, &error);
        return;
    }
    text = arena_print(&request->arena, "{\"status\":\"%s\",\"message\":\"%s\"}\n",
                       status_name(status), why);
    op_buffer_append(&body, text, strlen(text));
    http_answer(request, code, "application/json", &body);
}

/* A preflight lacks the headers by which SQS and MNS claim their requests, so it is granted for
 * every path that is not the console's or a health check. */
static void answer_preflight(const struct gateway *g, struct http_request *request)
{
    if (console_claims(request) || health_claims(request)) {
        http_answer_text(request, 403, "pages of other origins cannot call this path");
    } else if (!is_allowed_origin(g, request)) {
        http_answer_text(request, 403,
                         "this origin is not in the gateway's option allow-origin");
    } else {
        http_cors_answer_preflight(request);
    }
}

/* The gateway unpacks no body. A route that stores its body as a message takes it compressed,
 * and keeps the header as an attribute. Returns whether the request was rejected. */
static bool reject_compressed(const struct route *route, struct http_request *request)
{
    const char *compression = request->body.len > 0 ? http_compression(request) : NULL;
    const struct api_route *api;
    struct slice name;

    if (compression == NULL) {
        return false;
    }
    api = request->door == DOOR_api ? api_route_of(request->path, &name) : NULL;
    if (api != NULL && api_route_takes_body(api)) {
        return false;
    }
    http_add_header(request, "Accept-Encoding", "identity");
    reject(
        route, request, 415, HF_E_UNSUPPORTED,
        arena_print(&request->arena,
                    "Content-Encoding %s is not supported: send the body uncompressed",
                    compression));
    return true;
}

void routes_handle(void *ctx, struct http_request *request)
{
    struct gateway *g = ctx;
    const struct route *route;

    if (!is_for_known_host(g, request)) {
        reject(admit(g, request), request, 403, HF_E_ACCESS_DENIED,
               HOST_HEADER_UNKNOWN);
        return;
    }
    if (http_cors_is_preflight(request)) {
        answer_preflight(g, request);
        return;
    }
    route = admit(g, request);
    if (http_header(request, "Holdfast-Delivery") != NULL) {
        /* Otherwise the body of a pushed message would be a call of the API. */
        reject(route, request, 403, HF_E_ACCESS_DENIED,
               "a gateway accepts no pushed message: the request has the header "
               "Holdfast-Delivery");
    } else if (route == NULL) {
        http_answer_text(
            request, 404,
            "not found: the API is at /v1/ and described by /v1/openapi.json; Amazon "
            "SQS clients use /, and MNS clients /queues and /topics");
    } else if (!reject_compressed(route, request)) {
        route->handle(g, request);
    }
}

void routes_reject(void *ctx, struct http_request *request, unsigned code,
                   const char *why)
{
    const int status = code == 429   ? HF_E_RATE_LIMITED
                       : code == 400 ? HF_E_INVALID_ARGUMENT
                                     : HF_E_TOO_LARGE;

    reject(admit(ctx, request), request, code, status, why);
}

void routes_answered(void *ctx, const struct http_request *request, unsigned code,
                     uint64_t us)
{
    struct gateway *g = ctx;

    if (request->door != DOOR_NONE) {
        gateway_metrics_request(&g->metrics, request->door, code, request->waits,
                                request->gone, us);
    }
}
