/* health.h: GET /readyz: can this gateway reach the cluster? */
#ifndef HF_BROKER_GATEWAY_HEALTH_H
#define HF_BROKER_GATEWAY_HEALTH_H

#include "broker/gateway/net/http.h"
#include "proto/client/client.h"

/* 200 when a leader that has a majority answers within HEALTH_MS, else 503 with the
 * reason. */
#define HEALTH_MS 1500
void health_answer(struct hf_client *own, struct http_request *request);

#endif
