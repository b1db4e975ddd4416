/* call.h: one call of the SQS protocol, from its members to its answer.
 *
 * `input` has the members as the JSON protocol names them, whichever protocol the call
 * came in. An operation reads them, makes one or more calls to the cluster, and answers
 * exactly once. */
#ifndef HF_BROKER_GATEWAY_DOORS_SQS_CALL_H
#define HF_BROKER_GATEWAY_DOORS_SQS_CALL_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/sqs/fault.h"
#include "broker/gateway/net/http.h"

#include <jansson.h>

#define SQS_ACCOUNT "000000000000"
#define SQS_FIFO    ".fifo"

struct sqs_operation;

struct sqs_call {
    struct call call;
    const struct sqs_operation *operation;
    json_t *input;      /* lives until the answer, and so do slices of its texts */
    struct slice queue; /* the queue's name, of operations that have one */
    char region[32];    /* for ARNs */
    bool form;          /* the form-encoded protocol: the answer is XML */
    bool fifo;          /* by the name of the queue */
    void *state;        /* of the operation */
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
/* The text of a member; NULL data: it is missing or no text. */
struct slice sqs_text(const json_t *object, const char *name);
/* A whole number, also as text. False: it is neither. */
bool sqs_whole(const json_t *value, int64_t *out);
/* A member between these bounds. Missing: *out stays as it is. */
bool sqs_number(const json_t *object, const char *name, int64_t low, int64_t high,
                int64_t *out, struct sqs_refusal *refusal);

/* Add a member to an answer. Takes both values, and gives the object; NULL stands for a lack
 * of memory, in and out. */
json_t *sqs_with(json_t *object, const char *name, json_t *value);
json_t *sqs_with_ascii(json_t *object, const char *name, const char *text);

/* ---- names ---- */

/* The URL of a queue, on the host that the client called. Gives a text, or NULL. */
json_t *sqs_url(const struct sqs_call *c, struct slice queue);
json_t *sqs_arn(const struct sqs_call *c, struct slice queue);
/* The queue in a URL, or a bare name. */
struct slice sqs_queue_of_url(struct slice url);
/* No data: it is no ARN of a queue. */
struct slice sqs_queue_of_arn(struct slice arn);
bool sqs_is_fifo(struct slice queue);

/* "0189abcd-...": a message id, as programs expect ids to look. */
#define UUID_BYTES 37u
void sqs_uuid(uint64_t high, uint64_t low, char out[UUID_BYTES]);

#endif
