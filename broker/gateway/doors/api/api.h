/* api.h: the HTTP API: POST /v1/OPERATION with a JSON object, the fields of the request;
 * the answer is an object with those of the reply. Every operation that does not belong to
 * a connection of the native protocol is there, by the tables of proto/. */
#ifndef HF_BROKER_GATEWAY_DOORS_API_API_H
#define HF_BROKER_GATEWAY_DOORS_API_API_H

#include "broker/gateway/net/http.h"
#include "proto/op.h"
#include "proto/holdfast.h"

#include <jansson.h>

/* The path begins with /v1/. Answers now or later. */
void api_handle(struct hf_client *cluster, struct http_request *request);

/* Is it here? Not what belongs to a connection: logins, credit, backups. */
bool api_has(enum op_code op);

/* The HTTP status for a status of the cluster. */
unsigned api_http_code(int status);

/* Answer with a refusal that the client library tells of; what is in such an answer, NULL:
 * out of memory. */
void api_refuse(struct http_request *request, const struct hf_error *error);
json_t *api_refusal(const struct hf_error *error);

#endif
