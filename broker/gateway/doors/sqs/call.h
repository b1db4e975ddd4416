/* call.h: one SQS request: its input, its response, and the names of queues.
 *
 * `input` holds the members as the JSON protocol names them, also for a form-encoded request. */
#ifndef HF_BROKER_GATEWAY_DOORS_SQS_CALL_H
#define HF_BROKER_GATEWAY_DOORS_SQS_CALL_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/sqs/fault.h"
#include "broker/gateway/net/http.h"

#include <jansson.h>

#define SQS_ACCOUNT    "000000000000"
#define SQS_FIFO       ".fifo"
#define ARN_PREFIX_MAX 128u /* bytes before the name of the queue */

struct sqs_operation;

struct sqs_call {
    struct call call;
    const struct sqs_operation *operation;
    json_t *input;           /* with its strings, valid until the response */
    struct slice queue;      /* absent if the operation has no queue */
    char region[32];         /* for ARNs */
    struct slice arn_prefix; /* if present, the response repeats this one in its ARNs */
    bool form;               /* form-encoded request, XML response */
    bool fifo;               /* the queue name ends with .fifo */
    bool encrypted_disks;    /* see sqs_config */
    void *state;             /* owned by the operation */
};

/* Each of these ends the call. sqs_answer takes `output`; NULL means out of memory. */
void sqs_answer(struct sqs_call *c, json_t *output);
void sqs_refuse(struct sqs_call *c, const struct sqs_refusal *refusal);
void sqs_refuse_with(struct sqs_call *c, enum sqs_fault fault, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void sqs_refuse_missing(struct sqs_call *c, const char *member);
/* Callbacks for call/call.h: respond with a cluster error, or with an empty object. */
void sqs_refuse_error(void *ctx, const struct op_error *error);
void sqs_answer_empty(void *ctx, const struct op_reply *reply);

/* ---- members ---- */

/* NULL when the member is missing, null, or an empty list or object. */
json_t *sqs_member(const json_t *object, const char *name);
struct slice sqs_slice(const json_t *text);
/* A string member; absent if it is missing or has another type. */
struct slice sqs_text(const json_t *object, const char *name);
/* Read an integer, or a string that holds one. */
bool sqs_whole(const json_t *value, int64_t *out);
/* Read an integer member within these bounds. If it is missing, *out is unchanged. */
bool sqs_number(const json_t *object, const char *name, int64_t low, int64_t high,
                int64_t *out, struct sqs_refusal *refusal);

/* Add a member to a response. Takes both values and gives the object. NULL, as an argument
 * or as the result, means out of memory. */
json_t *sqs_with(json_t *object, const char *name, json_t *value);
json_t *sqs_with_ascii(json_t *object, const char *name, const char *text);

/* ---- names ---- */

/* The URL of a queue, on the host that the client called. Gives a string, or NULL. */
json_t *sqs_url(const struct sqs_call *c, struct slice queue);
json_t *sqs_arn(const struct sqs_call *c, struct slice queue);
/* The AWS partition of the caller's region, such as "aws" or "aws-cn". */
const char *sqs_partition(const struct sqs_call *c);
/* The queue in a URL, or a bare name. */
struct slice sqs_queue_of_url(struct slice url);
/* Absent if this is not a queue ARN. */
struct slice sqs_queue_of_arn(struct slice arn);
bool sqs_is_fifo(struct slice queue);

/* The SequenceNumber of a FIFO message: 20 digits that survive a conversion to a number. */
#define SEQUENCE_BYTES 24u
void sqs_sequence(uint64_t id, char out[SEQUENCE_BYTES]);

/* Format an id as a UUID, which SQS clients expect. */
#define UUID_BYTES 37u
void sqs_uuid(uint64_t high, uint64_t low, char out[UUID_BYTES]);

#endif
