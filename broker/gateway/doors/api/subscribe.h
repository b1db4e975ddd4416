/* subscribe.h: POST /v1/subscribe: messages as they become ready, one JSON object a line.
 *
 * A push subscription of the native protocol, for as long as the client reads. It costs no
 * thread; under the next leader it goes on. What was handed out on it and not settled is
 * given back when the client leaves. */
#ifndef HF_BROKER_GATEWAY_DOORS_API_SUBSCRIBE_H
#define HF_BROKER_GATEWAY_DOORS_API_SUBSCRIBE_H

#include "broker/gateway/net/http.h"
#include "proto/client/embed.h"

/* The limit of unsettled messages, if the client names none. */
#define SUBSCRIBE_CREDIT 100

/* The request's slices live as long as `http`. */
void api_subscribe(struct hf_client *cluster, struct http_request *http,
                   const struct op_subscribe *request);

#endif
