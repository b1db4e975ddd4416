/* health.h: /healthz, /readyz and /metrics, for supervisors, load balancers and Prometheus.
 * With auth, only /metrics needs a login. */
#ifndef HF_BROKER_GATEWAY_HEALTH_H
#define HF_BROKER_GATEWAY_HEALTH_H

#include "broker/gateway/gateway.h"
#include "broker/gateway/net/grpc.h"
#include "broker/gateway/net/http.h"

bool health_claims(const struct http_request *request);
/* `token` is the request's bearer token, or NULL. */
void health_handle(struct gateway *g, const char *token, struct http_request *request);
/* grpc.health.v1.Health/Check, with the result of /readyz. */
void health_handle_grpc(struct gateway *g, struct grpc_call *call);

#endif
