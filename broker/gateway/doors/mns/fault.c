/* fault.c: see fault.h. */
#include "broker/gateway/doors/mns/fault.h"

#include "broker/gateway/codec/xml.h"

#include <stdarg.h>
#include <stdio.h>

static const struct {
    const char *code;
    unsigned http;
} faults[] = {{"", 200},
#define X(name, code, http) {code, http},
              MNS_FAULTS(X)
#undef X
};

const char *mns_fault_code(enum mns_fault fault)
{
    return faults[fault].code;
}

unsigned mns_fault_http(enum mns_fault fault)
{
    return faults[fault].http;
}

bool mns_fault_set(struct mns_refusal *refusal, enum mns_fault fault,
                   const char *format, ...)
{
    va_list args;

    refusal->fault = fault;
    va_start(args, format);
    (void)vsnprintf(refusal->message, sizeof refusal->message, format, args);
    va_end(args);
    xml_mend(refusal->message);
    return false;
}

static enum mns_fault fault_of(const struct op_error *error)
{
    switch (error->status) {
    case HF_E_QUEUE_NOT_FOUND:
        return MNS_FAULT_QUEUE_MISSING;
    case HF_E_NOT_FOUND:
        return slice_equal(error->element, slice_text("topic"))
                   ? MNS_FAULT_TOPIC_MISSING
                   : MNS_FAULT_SUBSCRIPTION_MISSING;
    case HF_E_QUEUE_EXISTS:
        return MNS_FAULT_QUEUE_EXISTS;
    case HF_E_RECEIPT_MALFORMED:
        return MNS_FAULT_RECEIPT;
    case HF_E_STALE_RECEIPT:
    case HF_E_MESSAGE_NOT_FOUND:
        return MNS_FAULT_MESSAGE_MISSING;
    case HF_E_QUEUE_FULL:
    case HF_E_TOO_MANY_WAITERS:
    case HF_E_RATE_LIMITED:
    case HF_E_PAUSED:
        return MNS_FAULT_THROTTLED;
    case HF_E_AUTH_FAILED:
        return MNS_FAULT_KEY;
    case HF_E_ACCESS_DENIED:
        return MNS_FAULT_ACCESS;
    default:
        switch (status_class(error->status)) {
        case STATUS_CLASS_CLIENT:
            return MNS_FAULT_ARGUMENT;
        case STATUS_CLASS_FATAL:
            return error->status == HF_E_CLOSED ? MNS_FAULT_UNAVAILABLE
                                                : MNS_FAULT_INTERNAL;
        default:
            return MNS_FAULT_UNAVAILABLE;
        }
    }
}

bool mns_fault_from(struct mns_refusal *refusal, const struct op_error *error)
{
    struct slice message = error->message;

    if (message.len == 0) {
        message = slice_text(status_text(error->status));
    }
    return mns_fault_set(refusal, fault_of(error), "%.*s", (int)message.len,
                         (const char *)message.data);
}
