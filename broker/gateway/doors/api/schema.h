/* schema.h: the JSON schemas of the OpenAPI document, in the dialect of OpenAPI 3.0.
 *
 * `schemas` is the document's components.schemas. Every function that returns JSON gives
 * it, or returns NULL when memory is short; jansson passes such a NULL on. */
#ifndef HF_BROKER_GATEWAY_DOORS_API_SCHEMA_H
#define HF_BROKER_GATEWAY_DOORS_API_SCHEMA_H

#include "proto/field.h"

#include <jansson.h>

/* A record has another schema in each place where it differs. */
enum schema_view {
    VIEW_REQUEST,
    VIEW_RESPONSE,
    VIEW_DELIVERY, /* a response whose messages have receipts */
    VIEW_SEARCH,   /* a response whose queues may lack their counters */
    VIEW_RESULT    /* an entry's result on its own, which is never an error */
};

/* ---- schema.c ---- */

/* A reference to the record's schema, which is added to `schemas` if it is missing. */
json_t *api_schema_of_record(json_t *schemas, const struct record *record,
                             enum schema_view view);
/* The schema of a field's value in a request, without null and without a description. */
json_t *api_schema_of_argument(json_t *schemas, const struct record *record,
                               const struct field *f);

/* ---- schema_values.c ---- */

#define SCHEMA_BASE64 "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$"

/* Add a schema under a name, and return a reference to it. Takes `schema`. */
json_t *api_schema_named(json_t *schemas, const char *name, json_t *schema);
/* Allow null too. Takes `schema`. */
json_t *api_schema_nullable(json_t *schema);
/* Add a description. Takes `schema`. */
json_t *api_schema_described(json_t *schema, const char *doc);
/* A text of proto/spec for readers of the HTTP API: without links into the manual, and with
 * operations spelled as in their paths. */
json_t *api_plain_text(const char *doc);
/* "QUEUE_CREATE" as "queue-create" or "queue_create". */
void api_lower_name(const char *name, char joiner, char *out, size_t size);
/* "send_entry" and "kind" as "SendEntryKind". */
#define SCHEMA_NAME_BYTES 96u
void api_camel_case(const char *name, const char *more, char out[SCHEMA_NAME_BYTES]);

json_t *api_schema_of_integer(int64_t low, int64_t high);
json_t *api_schema_of_names(const char *names);
/* In requests: milliseconds, or a string. */
json_t *api_schema_of_duration(json_t *schemas, const char *name, int64_t low,
                               int64_t high);
json_t *api_schema_of_time(json_t *schemas);
/* In a query: only the string. */
json_t *api_schema_of_query_duration(int64_t low, int64_t high);
/* References to the schemas of a message's `encoded`, and of a field of KIND_MAP. */
json_t *api_schema_of_encodings(json_t *schemas);
json_t *api_schema_of_map(json_t *schemas, const struct field *f, bool request);

/* ---- schema_rules.c ---- */

/* Add to a request record's schema the combinations of fields that are rejected. */
void api_schema_add_rules(json_t *schema, const struct record *record);
/* Whether one of those combinations is the request without any field. */
bool api_schema_rejects_empty(const struct record *record);

#endif
