/* mns.h: the door for programs that were written for Alibaba's Message Service.
 *
 * XML over HTTP: queues, and topics with queues or HTTP endpoints. docs/mns.md tells what is as
 * there, and what is not. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_MNS_H
#define HF_BROKER_GATEWAY_DOORS_MNS_MNS_H

#include "broker/gateway/net/http.h"

struct logins;
struct mns_call;
struct op_error;

/* Decides which HTTP endpoints may subscribe. */
struct mns_endpoints {
    /* False: this gateway would not push the queue to the URL, and `why` has a sentence. */
    bool (*permits)(void *ctx, struct slice queue, const char *url, char *why,
                    size_t size);
    void *ctx;
    struct mns_call **changes; /* The list of changes.h, which begins as NULL. */
};

/* Is this a request of the MNS protocol? */
bool mns_claims(const struct http_request *http);
/* Make a call to the cluster of it; the answer is given later. A signature is checked
 * unless the key secret is empty; a request without one acts with `token`, which may be
 * NULL and must live as long as the request. `endpoints` is copied. */
void mns_handle(struct logins *logins, const char *key_secret, const char *token,
                const struct mns_endpoints *endpoints, struct http_request *http);
/* Respond with the error of MNS for a request whose body was not accepted. */
void mns_reject(struct http_request *http, const struct op_error *error);

#endif
