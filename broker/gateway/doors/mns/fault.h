/* fault.h: the errors of the MNS protocol. Clients compare the code. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_FAULT_H
#define HF_BROKER_GATEWAY_DOORS_MNS_FAULT_H

#include "proto/op.h"

/* X(name, code, HTTP status) */
#define MNS_FAULTS(X)                                                                  \
    X(MESSAGE_MISSING, "MessageNotExist", 404)                                         \
    X(RECEIPT, "ReceiptHandleError", 400)                                              \
    X(QUEUE_MISSING, "QueueNotExist", 404)                                             \
    X(TOPIC_MISSING, "TopicNotExist", 404)                                             \
    X(SUBSCRIPTION_MISSING, "SubscriptionNotExist", 404)                               \
    X(QUEUE_EXISTS, "QueueAlreadyExist", 409)                                          \
    X(TOPIC_EXISTS, "TopicAlreadyExist", 409)                                          \
    X(SUBSCRIPTION_EXISTS, "SubscriptionAlreadyExist", 409)                            \
    X(QUEUE_NAME, "InvalidQueueName", 400)                                             \
    X(QUEUE_NAME_LENGTH, "QueueNameLengthError", 400)                                  \
    X(TOPIC_NAME, "TopicNameInvalid", 400)                                             \
    X(TOPIC_NAME_LENGTH, "TopicNameLengthError", 400)                                  \
    X(SUBSCRIPTION_NAME, "SubscriptionNameInvalid", 400)                               \
    X(ENDPOINT, "EndpointInvalid", 400)                                                \
    X(ARGUMENT, "InvalidArgument", 400)                                                \
    X(XML, "MalformedXML", 400)                                                        \
    X(URL, "InvalidRequestURL", 400)                                                   \
    X(QUERY, "InvalidQueryString", 400)                                                \
    X(DIGEST, "InvalidDegist", 400)                                                    \
    X(NO_RECEIPT, "MissingReceiptHandle", 400)                                         \
    X(NO_VISIBILITY, "MissingVisibilityTimeout", 400)                                  \
    X(NO_AUTHORIZATION, "MissingAuthorizationHeader", 400)                             \
    X(AUTHORIZATION, "InvalidAuthorizationHeader", 400)                                \
    X(NO_DATE, "MissingDateHeader", 400)                                               \
    X(DATE, "InvalidDateHeader", 400)                                                  \
    X(SIGNATURE, "SignatureDoesNotMatch", 403)                                         \
    X(KEY, "InvalidAccessKeyId", 403)                                                  \
    X(ACCESS, "AccessDenied", 403)                                                     \
    X(TIME, "TimeExpired", 408)                                                        \
    X(THROTTLED, "QpsLimitExceeded", 400)                                              \
    X(INTERNAL, "InternalError", 500)                                                  \
    X(UNAVAILABLE, "InternalError", 503)

enum mns_fault {
    MNS_FAULT_NONE,
#define X(name, code, http) MNS_FAULT_##name,
    MNS_FAULTS(X)
#undef X
};

struct mns_refusal {
    enum mns_fault fault;
    char message[512];
};

const char *mns_fault_code(enum mns_fault fault);
unsigned mns_fault_http(enum mns_fault fault);

/* Fill *refusal and return false, so that a validator can return the result. */
bool mns_fault_set(struct mns_refusal *refusal, enum mns_fault fault,
                   const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Map a cluster error to an MNS error. Returns false. */
bool mns_fault_from(struct mns_refusal *refusal, const struct op_error *error);

#endif
