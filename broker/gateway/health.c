/* health.c: see health.h. */
#include "broker/gateway/health.h"

#include "broker/gateway/call/logins.h"
#include "broker/gateway/net/server_tls.h"
#include "proto/client/client.h"

#include <string.h>

#define READY_TIMEOUT_MS 1500

static void on_read(struct client_call *call, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    struct http_request *request = call->ctx;

    (void)reply;
    (void)kept;
    switch (error->status) {
    case HF_OK:
        http_answer_text(request, 200, "ready");
        break;
    case HF_E_AUTH_FAILED: /* it was reached; requests bring logins of their own */
    case HF_E_ACCESS_DENIED:
        http_answer_text(request, 200, "ready: the cluster wants a login");
        break;
    default:
        http_answer_text(request, 503, error->sentence);
        break;
    }
}

/* A leader that has lost its majority would still answer a PING, but not a read. */
static void answer_ready(struct hf_client *own, struct http_request *request)
{
    struct client_call *call = client_call_new(OP_QUEUE_LIST);

    if (call == NULL) {
        http_answer_text(request, 503, "out of memory");
        return;
    }
    call->request.queue_list.limit = 1;
    call->read = true;
    call->deadline_ms = client_now_ms() + READY_TIMEOUT_MS;
    call->done = on_read;
    call->ctx = request;
    client_begin(own, call);
}

static void answer_metrics(const struct gateway *g, struct http_request *request)
{
    const struct http_counts http = http_counts(g->ports[PORT_HTTP].server);
    const struct gateway_gauges gauges = {
        .connections = (int64_t)g->ports[PORT_HTTP].listener.connections,
        .grpc_connections = (int64_t)g->ports[PORT_GRPC].listener.connections,
        .beanstalk_connections = (int64_t)g->ports[PORT_BEANSTALK].listener.connections,
        .pending = (int64_t)http.pending - 1, /* without this request */
        .waiting = (int64_t)http.waiting,
        .streams = (int64_t)http.streams,
        .logins = (int64_t)logins_count(g->logins),
        .certificate_expires_s = server_tls_expires()};
    struct op_buffer body = {0};

    gateway_metrics_text(&g->metrics, &gauges, &body);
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
    } else if (g->net.stopping) {
        http_answer_text(request, 503, "stopping");
    } else {
        answer_ready(logins_own(g->logins), request);
    }
}
