/* code.c: see code.h. */
#include "broker/gateway/doors/rocketmq/code.h"

#include "proto/op.h"

static enum code code_of_argument(struct slice element)
{
    static const struct {
        const char *end; /* of the element's name */
        enum code code;
    } elements[] = {{"tag", CODE_ILLEGAL_TAG},
                    {"keys", CODE_ILLEGAL_KEY},
                    {"group", CODE_ILLEGAL_MESSAGE_GROUP},
                    {"attributes", CODE_ILLEGAL_PROPERTY},
                    {"filter", CODE_ILLEGAL_FILTER},
                    {"lease", CODE_ILLEGAL_INVISIBLE_TIME},
                    {"deliver_at", CODE_ILLEGAL_DELIVERY_TIME},
                    {"delay", CODE_ILLEGAL_DELIVERY_TIME},
                    {"receipt", CODE_INVALID_RECEIPT}};

    for (size_t i = 0; i < sizeof elements / sizeof elements[0]; i++) {
        size_t len = strlen(elements[i].end);

        if (element.len >= len &&
            memcmp(element.data + element.len - len, elements[i].end, len) == 0) {
            return elements[i].code;
        }
    }
    return CODE_BAD_REQUEST;
}

enum code rocketmq_code_of(const struct op_error *error)
{
    switch (error->status) {
    case HF_OK:
        return CODE_OK;
    case HF_E_NOT_FOUND:
        return CODE_TOPIC_NOT_FOUND;
    case HF_E_QUEUE_NOT_FOUND:
        return CODE_GROUP_NOT_FOUND;
    case HF_E_MESSAGE_NOT_FOUND:
    case HF_E_STALE_RECEIPT:
    case HF_E_RECEIPT_MALFORMED:
        return CODE_INVALID_RECEIPT;
    case HF_E_LEASE_CAP_REACHED:
        return CODE_ILLEGAL_INVISIBLE_TIME;
    case HF_E_TOO_LARGE:
        return CODE_BODY_TOO_LARGE;
    case HF_E_QUEUE_FULL:
    case HF_E_RATE_LIMITED:
    case HF_E_TOO_MANY_WAITERS:
    case HF_E_PAUSED:
    case HF_E_DISK_LOW:
    case HF_E_MEMORY_LOW:
        return CODE_TOO_MANY_REQUESTS;
    case HF_E_AUTH_FAILED:
        return CODE_UNAUTHORIZED;
    case HF_E_ACCESS_DENIED:
        return CODE_FORBIDDEN;
    case HF_E_UNSUPPORTED:
        return CODE_NOT_IMPLEMENTED;
    default:
        break;
    }
    switch (status_class(error->status)) {
    case STATUS_CLASS_CLIENT:
        return code_of_argument(error->element);
    case STATUS_CLASS_FATAL:
        return error->status == HF_E_CLOSED ? CODE_TIMEOUT : CODE_SERVER_ERROR;
    default:
        return CODE_TIMEOUT; /* no leader was found in time */
    }
}

unsigned rocketmq_code_http(enum code code)
{
    return code == CODE_MESSAGE_NOT_FOUND ? 200 : (unsigned)code / 100;
}
