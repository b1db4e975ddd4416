/* health.c: see health.h. */
#include "broker/gateway/health.h"

#include "broker/gateway/call/logins.h"
#include "broker/gateway/net/server_tls.h"
#include "broker/gateway/push/pusher.h"
#include "proto/client/embed.h"
#include "proto/clock.h"

#include <string.h>

#define READY_TIMEOUT_MS 1500

/* A health check of gRPC: its request names a service in field 1, or none for the whole server.
 * Its response has the status in field 1. */
#define GRPC_SERVICE "apache.rocketmq.v2.MessagingService"
enum { TAG_SERVICE = 0x0a, TAG_STATUS = 0x08, SERVING = 1, NOT_SERVING = 2 };

/* A node that wants a login was reached, and requests bring logins of their own. */
static bool is_ready(int status)
{
    return status == HF_OK || status == HF_E_AUTH_FAILED ||
           status == HF_E_ACCESS_DENIED;
}

static void on_read(struct client_call *call, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    (void)reply;
    (void)kept;
    if (!is_ready(error->status)) {
        http_answer_text(call->ctx, 503, error->sentence);
    } else {
        http_answer_text(
            call->ctx, 200,
            error->status == HF_OK ? "ready" : "ready: the cluster requires a login");
    }
}

/* Returns NULL if `done` will be called, and otherwise why the gateway is not ready. A leader
 * that has lost its majority would still answer a PING, but not a read. */
static const char *probe(struct gateway *g, client_done_fn done, void *ctx)
{
    struct client_call *call;

    g->probed_ms = clock_mono_ms();
    if (g->net.draining) {
        return "stopping";
    }
    call = client_call_new(OP_QUEUE_LIST);
    if (call == NULL) {
        return "out of memory";
    }
    call->request.queue_list.limit = 1;
    call->read = true;
    call->deadline_ms = client_now_ms() + READY_TIMEOUT_MS;
    call->done = done;
    call->ctx = ctx;
    client_begin(logins_own(g->logins), call);
    return NULL;
}

static void answer_grpc(struct grpc_call *call, bool ready)
{
    uint8_t *message = grpc_add(call, 2);

    if (message != NULL) {
        message[0] = TAG_STATUS;
        message[1] = ready ? SERVING : NOT_SERVING;
    }
    grpc_end(call, GRPC_OK, NULL);
}

static void on_read_for_grpc(struct client_call *call, const struct hf_error *error,
                             const struct op_reply *reply, struct client_answer *kept)
{
    (void)reply;
    (void)kept;
    answer_grpc(call->ctx, is_ready(error->status));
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
    } else if (probe(g, on_read_for_grpc, call) != NULL) {
        answer_grpc(call, false);
    }
}

static void answer_metrics(const struct gateway *g, struct http_request *request)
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
        .certificate_expires_s = server_tls_expires()};
    struct op_buffer body = {0};

    gateway_metrics_text(&g->metrics, &gauges, &body);
    pusher_metrics(g->pusher, &body);
    http_answer(request, 200, "text/plain; version=0.0.4", &body);
}

bool health_claims(const struct http_request *request)
{
    return strcmp(request->path, "/healthz") == 0 ||
           strcmp(request->path, "/readyz") == 0 ||
           strcmp(request->path, "/metrics") == 0;
}

void health_handle(struct gateway *g, struct http_request *request)
{
    if (strcmp(request->path, "/healthz") == 0) {
        http_answer_text(request, 200, "alive");
    } else if (strcmp(request->path, "/metrics") == 0) {
        answer_metrics(g, request);
    } else {
        const char *why = probe(g, on_read, request);

        if (why != NULL) {
            http_answer_text(request, 503, why);
        }
    }
}
