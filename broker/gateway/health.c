/* health.c: see health.h. */
#include "broker/gateway/health.h"

#include "broker/base/metrics_access.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/net/server_tls.h"
#include "broker/gateway/push/pusher.h"
#include "proto/client/embed.h"
#include "proto/clock.h"
#include "proto/health.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define READY_TIMEOUT_MS 1500

/* A health check of gRPC: its request names a service in field 1, or none for the whole server.
 * Its response has the status in field 1. */
#define GRPC_SERVICE "apache.rocketmq.v2.MessagingService"
enum { TAG_SERVICE = 0x0a, TAG_STATUS = 0x08, SERVING = 1, NOT_SERVING = 2 };

typedef void (*answer_fn)(void *ctx, bool ready, const char *text);

struct probe {
    struct logins *logins;
    struct hf_client *client;
    int64_t deadline_ms;
    bool has_token;
    bool lacks_login;
    answer_fn answer;
    void *ctx;
};

/* The gateway needs no login or permission of its own, because requests bring theirs. But if it has
 * a token, some of its work depends on that. */
static bool wants_login(int status)
{
    return status == HF_E_AUTH_FAILED || status == HF_E_ACCESS_DENIED;
}

static void end_probe(struct probe *p, bool ready, const char *text)
{
    p->answer(p->ctx, ready, text);
    free(p);
}

static void ask(struct probe *p, enum op_code op);

static void on_reply(struct client_call *call, const struct hf_error *error,
                     const struct op_reply *reply, struct client_answer *kept)
{
    struct probe *p = call->ctx;

    (void)kept;
    if (error->status == HF_E_AUTH_FAILED && p->has_token && !p->lacks_login) {
        char text[sizeof error->sentence + 64];

        (void)snprintf(text, sizeof text, "the gateway cannot log in: %s",
                       error->sentence);
        end_probe(p, false, text);
    } else if (wants_login(error->status) && !p->lacks_login) {
        p->lacks_login = true;
        p->client = logins_anonymous(p->logins);
        ask(p, OP_NODE_STATUS);
    } else if (p->lacks_login && error->status == HF_OK) {
        end_probe(p, true, "ready: the cluster requires a login");
    } else if (error->status != HF_OK) {
        end_probe(p, false, error->sentence);
    } else if (call->request.op == OP_QUEUE_LIST) {
        end_probe(p, true, "ready");
    } else if (health_sends_are_stuck(&reply->node_status)) {
        end_probe(p, false, HEALTH_SENDS_STUCK);
    } else {
        /* A leader that has lost its majority still reports its status, but serves no read. */
        ask(p, OP_QUEUE_LIST);
    }
}

static void ask(struct probe *p, enum op_code op)
{
    struct client_call *call = client_call_new(op);

    if (call == NULL) {
        end_probe(p, false, "out of memory");
        return;
    }
    if (op == OP_QUEUE_LIST) {
        call->request.queue_list.limit = 1;
    } else {
        call->request.node_status.want_ready = p->lacks_login;
    }
    call->read = true;
    call->deadline_ms = p->deadline_ms;
    call->done = on_reply;
    call->ctx = p;
    client_begin(p->client, call);
}

/* Calls `answer` exactly once, perhaps before it returns. */
static void probe(struct gateway *g, answer_fn answer, void *ctx)
{
    const bool has_token = g->options.token[0] != '\0';
    struct probe *p = g->net.draining ? NULL : malloc(sizeof *p);

    g->probed_ms = clock_mono_ms();
    if (p == NULL) {
        answer(ctx, false, g->net.draining ? "stopping" : "out of memory");
        return;
    }
    *p = (struct probe){.logins = g->logins,
                        .has_token = has_token,
                        .lacks_login = !has_token && logins_has_anonymous(g->logins),
                        .deadline_ms = client_now_ms() + READY_TIMEOUT_MS,
                        .answer = answer,
                        .ctx = ctx};
    /* A client that was denied pauses before it connects again, so it would only time out. */
    p->client = p->lacks_login ? logins_anonymous(g->logins) : logins_prober(g->logins);
    ask(p, OP_NODE_STATUS);
}

static void answer_http(void *request, bool ready, const char *text)
{
    http_answer_text(request, ready ? 200 : 503, text);
}

static void answer_grpc(void *call, bool ready, const char *text)
{
    uint8_t *message = grpc_add(call, 2);

    (void)text;
    if (message != NULL) {
        message[0] = TAG_STATUS;
        message[1] = ready ? SERVING : NOT_SERVING;
    }
    grpc_end(call, GRPC_OK, NULL);
}

static bool names_service(struct slice request, const char *name)
{
    return request.len == 2 + strlen(name) && request.data[0] == TAG_SERVICE &&
           memcmp(request.data + 2, name, strlen(name)) == 0;
}

void health_handle_grpc(struct gateway *g, struct grpc_call *call)
{
    if (call->message.len > 0 && !names_service(call->message, "") &&
        !names_service(call->message, GRPC_SERVICE)) {
        grpc_end(call, GRPC_NOT_FOUND, "the only service is " GRPC_SERVICE);
    } else {
        probe(g, answer_grpc, call);
    }
}

static void answer_metrics(const struct gateway *g, struct http_request *request,
                           bool with_names)
{
    const struct http_counts http = http_counts(g->ports[PORT_HTTP].server);
    const struct gateway_gauges gauges = {
        .connections = (int64_t)g->ports[PORT_HTTP].listener.connections,
        .grpc_connections = (int64_t)g->ports[PORT_GRPC].listener.connections,
        .remoting_connections = (int64_t)g->ports[PORT_REMOTING].listener.connections,
        .beanstalk_connections = (int64_t)g->ports[PORT_BEANSTALK].listener.connections,
        .pending = (int64_t)http.pending - 1, /* without this request */
        .waiting = (int64_t)http.waiting,
        .streams = (int64_t)http.streams,
        .logins = (int64_t)logins_count(g->logins),
        .certificate_expires_s = server_tls_expires(),
        .certificate_rejected = server_tls_rejected()};
    struct op_buffer body = {0};

    gateway_metrics_text(&g->metrics, &gauges, &body);
    if (with_names) {
        pusher_metrics(g->pusher, &body);
    }
    http_answer(request, 200, "text/plain; version=0.0.4", &body);
}

struct scrape {
    const struct gateway *gateway;
    struct http_request *request;
    struct hf_client *client;
};

static void ask_for_token(struct http_request *request)
{
    http_add_header(request, "WWW-Authenticate", "Bearer");
    http_answer_text(request, 401, METRICS_NEED_TOKEN);
}

/* If the cluster cannot check the token, Prometheus must still see that this gateway runs. It then
 * gets only the metrics that name nothing. */
static void on_scrape_checked(struct client_call *call, const struct hf_error *error,
                              const struct op_reply *reply, struct client_answer *kept)
{
    const struct scrape *s = call->ctx;
    const bool allowed =
        error->status == HF_OK || error->status == HF_E_QUEUE_NOT_FOUND;

    (void)reply;
    (void)kept;
    if (error->status == HF_E_ACCESS_DENIED) {
        http_answer_text(s->request, 403, METRICS_NEED_PERMISSION);
    } else if (error->status == HF_E_AUTH_FAILED ||
               (!allowed && client_was_rejected(s->client))) {
        ask_for_token(s->request);
    } else {
        answer_metrics(s->gateway, s->request, allowed);
    }
}

/* The cluster checks the permission, by a request that needs it and changes nothing. */
static void check_scrape(struct gateway *g, const char *token,
                         struct http_request *request)
{
    struct hf_error error;
    struct hf_client *client = logins_find(g->logins, token, &error);
    const struct scrape wanted = {g, request, client};
    struct scrape *s = arena_copy(&request->arena, &wanted, sizeof wanted);
    struct client_call *call =
        client != NULL && s != NULL ? client_call_new(OP_PEEK) : NULL;

    if (client == NULL && error.status == HF_E_AUTH_FAILED) {
        ask_for_token(request);
        return;
    }
    if (call == NULL) {
        answer_metrics(g, request, false);
        return;
    }
    call->request.peek = (struct op_peek){
        .queue = slice_text(METRICS_SCOPE), .state = MESSAGE_READY, .limit = 1};
    call->read = true;
    call->deadline_ms = client_now_ms() + READY_TIMEOUT_MS;
    call->done = on_scrape_checked;
    call->ctx = s;
    client_begin(client, call);
}

bool health_claims(const struct http_request *request)
{
    return strcmp(request->path, "/healthz") == 0 ||
           strcmp(request->path, "/readyz") == 0 ||
           strcmp(request->path, "/metrics") == 0;
}

void health_handle(struct gateway *g, const char *token, struct http_request *request)
{
    if (strcmp(request->path, "/healthz") == 0) {
        http_answer_text(request, 200, "alive");
    } else if (strcmp(request->path, "/readyz") == 0) {
        probe(g, answer_http, request);
    } else if (g->options.auth) {
        check_scrape(g, token, request);
    } else {
        answer_metrics(g, request, true);
    }
}
