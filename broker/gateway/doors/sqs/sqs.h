/* sqs.h: the door for programs that were written for Amazon SQS.
 *
 * Both of its protocols are spoken: JSON, and the older one of forms and XML. docs/sqs.md
 * tells what is as there, and what is not. */
#ifndef HF_BROKER_GATEWAY_DOORS_SQS_SQS_H
#define HF_BROKER_GATEWAY_DOORS_SQS_SQS_H

#include "broker/gateway/net/http.h"

struct logins;
struct op_error;

struct sqs_config {
    struct logins *logins;
    const char *key_secret; /* If it is empty, signatures are not checked. */
    bool
        encrypted_disks; /* The operator has declared that the nodes' disks are encrypted. */
};

/* Is this a request of the SQS protocol? */
bool sqs_claims(const struct http_request *http);
/* Make a call to the cluster of it; the answer is given later. A request without a signature
 * acts with `token`, which may be NULL. */
void sqs_handle(const struct sqs_config *config, const char *token,
                struct http_request *http);
/* Respond with the error of SQS for a request whose body was not accepted. */
void sqs_reject(struct http_request *http, const struct op_error *error);

#endif
