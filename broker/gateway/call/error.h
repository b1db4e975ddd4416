/* error.h: sort the statuses of the cluster into the kinds that protocols tell apart.
 *
 * This is the only switch over statuses. Each door has a table from kind to its own codes,
 * so a new status needs no change in any door. */
#ifndef HF_BROKER_GATEWAY_CALL_ERROR_H
#define HF_BROKER_GATEWAY_CALL_ERROR_H

#include "proto/op.h"

struct hf_error;

enum error_kind {
    ERROR_NONE,
    /* The client must change its request. */
    ERROR_INVALID,
    ERROR_TOO_LARGE,
    ERROR_UNSUPPORTED,
    ERROR_UNAUTHENTICATED,
    ERROR_FORBIDDEN,
    ERROR_NO_QUEUE,
    ERROR_NO_MESSAGE,
    ERROR_NOT_FOUND, /* a topic, subscription, user or other named thing */
    ERROR_QUEUE_EXISTS,
    ERROR_BAD_RECEIPT,
    ERROR_STALE_RECEIPT,
    ERROR_LEASE_LIMIT,
    ERROR_CONFLICT, /* the current state does not allow the request */
    /* The same request may succeed later. */
    ERROR_THROTTLED,   /* a limit of a queue or a user */
    ERROR_OVERLOADED,  /* a node or the gateway is short of disk or memory */
    ERROR_UNAVAILABLE, /* no leader, or a node or the gateway is stopping */
    ERROR_TIMEOUT,     /* the request may have taken effect */
    ERROR_INTERNAL,
    ERROR_KINDS
};

enum error_kind error_kind_of(int status);

/* True if the client must change its request. */
static inline bool error_is_client(enum error_kind kind)
{
    return kind >= ERROR_INVALID && kind < ERROR_THROTTLED;
}

/* The error's message, or the description of its status if it has none. */
struct slice error_message(const struct op_error *error);

/* Convert an error of the client library. The result borrows its strings. */
struct op_error error_from_client(const struct hf_error *error);

#endif
