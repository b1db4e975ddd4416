/* openapi.h: the HTTP API described for programs (OpenAPI 3.0), made of the field table. */
#ifndef HF_BROKER_GATEWAY_DOORS_API_OPENAPI_H
#define HF_BROKER_GATEWAY_DOORS_API_OPENAPI_H

#include <jansson.h>

/* The whole document. NULL: out of memory. */
json_t *api_openapi_document(void);

#endif
