/* error.c: see error.h. */
#include "broker/gateway/call/error.h"

#include "proto/holdfast.h"

enum error_kind error_kind_of(int status)
{
    static const enum error_kind of_class[] = {
        [STATUS_CLASS_OK] = ERROR_NONE,
        [STATUS_CLASS_RETRIABLE] = ERROR_UNAVAILABLE,
        [STATUS_CLASS_REDIRECT] = ERROR_UNAVAILABLE,
        [STATUS_CLASS_CLIENT] = ERROR_CONFLICT,
        [STATUS_CLASS_UNKNOWN] = ERROR_TIMEOUT,
        [STATUS_CLASS_FATAL] = ERROR_INTERNAL};

    switch (status) {
    case HF_E_INVALID_ARGUMENT:
        return ERROR_INVALID;
    case HF_E_TOO_LARGE:
        return ERROR_TOO_LARGE;
    case HF_E_UNSUPPORTED:
        return ERROR_UNSUPPORTED;
    case HF_E_AUTH_FAILED:
        return ERROR_UNAUTHENTICATED;
    case HF_E_ACCESS_DENIED:
        return ERROR_FORBIDDEN;
    case HF_E_QUEUE_NOT_FOUND:
        return ERROR_NO_QUEUE;
    case HF_E_MESSAGE_NOT_FOUND:
        return ERROR_NO_MESSAGE;
    case HF_E_NOT_FOUND:
        return ERROR_NOT_FOUND;
    case HF_E_QUEUE_EXISTS:
        return ERROR_QUEUE_EXISTS;
    case HF_E_RECEIPT_MALFORMED:
        return ERROR_BAD_RECEIPT;
    case HF_E_STALE_RECEIPT:
        return ERROR_STALE_RECEIPT;
    case HF_E_LEASE_CAP_REACHED:
        return ERROR_LEASE_LIMIT;
    case HF_E_QUEUE_FULL:
    case HF_E_PAUSED:
    case HF_E_FROZEN: /* Not "unavailable": proxies and clients would avoid the whole gateway. */
    case HF_E_RATE_LIMITED:
    case HF_E_TOO_MANY_WAITERS:
        return ERROR_THROTTLED;
    case HF_E_DISK_LOW:
    case HF_E_MEMORY_LOW:
        return ERROR_OVERLOADED;
    case HF_E_CLOSED: /* fatal for one connection; another gateway can serve */
        return ERROR_UNAVAILABLE;
    case HF_E_TIMEOUT:
        return ERROR_TIMEOUT;
    default:
        return of_class[status_class(status)];
    }
}

struct slice error_message(const struct op_error *error)
{
    return error->message.len > 0 ? error->message
                                  : slice_text(status_text(error->status));
}

struct op_error error_from_client(const struct hf_error *e)
{
    return (struct op_error){.status = e->status,
                             .message = slice_text(e->sentence),
                             .element = slice_text(e->element),
                             .has_bounds = e->has_bounds != 0,
                             .low = e->low,
                             .high = e->high,
                             .retry_after_ms = e->retry_after_ms,
                             .state = (enum message_state)e->message_state,
                             .gone = (enum gone_reason)e->gone,
                             .has_item = e->has_item != 0,
                             .item = (int64_t)e->item};
}
