/* fault.c: see fault.h. */
#include "broker/gateway/doors/sqs/fault.h"

#include "broker/gateway/codec/xml.h"

#include <stdarg.h>
#include <stdio.h>

#define VALUE_SHOWN 200u /* bytes of a wrong value */

static const struct {
    const char *type, *code;
    unsigned http;
} faults[] = {{"", "", 200},
#define X(name, type, code, http) {type, code, http},
              SQS_FAULTS(X)
#undef X
};

const char *sqs_fault_type(enum sqs_fault fault)
{
    return faults[fault].type;
}

const char *sqs_fault_code(enum sqs_fault fault)
{
    return faults[fault].code;
}

unsigned sqs_fault_http(enum sqs_fault fault)
{
    return faults[fault].http;
}

bool sqs_fault_of_sender(enum sqs_fault fault)
{
    return faults[fault].http < 500;
}

bool sqs_fault_set(struct sqs_refusal *refusal, enum sqs_fault fault,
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

bool sqs_fault_value(struct sqs_refusal *refusal, struct slice value, const char *name,
                     const char *reason)
{
    return sqs_fault_set(refusal, FAULT_VALUE,
                         "Value %.*s for parameter %s is invalid. Reason: %s",
                         value.len > VALUE_SHOWN ? (int)VALUE_SHOWN : (int)value.len,
                         (const char *)value.data, name, reason);
}

bool sqs_fault_missing(struct sqs_refusal *refusal, const char *name)
{
    return sqs_fault_set(refusal, FAULT_MISSING,
                         "The request must contain the parameter %.96s.", name);
}

static enum sqs_fault fault_of_status(int status)
{
    switch (status) {
    case HF_E_QUEUE_NOT_FOUND:
        return FAULT_QUEUE_MISSING;
    case HF_E_QUEUE_EXISTS:
        return FAULT_QUEUE_EXISTS;
    case HF_E_RECEIPT_MALFORMED:
        return FAULT_RECEIPT;
    case HF_E_QUEUE_FULL:
    case HF_E_TOO_MANY_WAITERS:
    case HF_E_RATE_LIMITED:
    case HF_E_PAUSED:
        return FAULT_THROTTLED;
    case HF_E_AUTH_FAILED:
        return FAULT_TOKEN;
    case HF_E_ACCESS_DENIED:
        return FAULT_ACCESS;
    default:
        switch (status_class(status)) {
        case STATUS_CLASS_CLIENT:
            return FAULT_VALUE;
        case STATUS_CLASS_FATAL:
            return status == HF_E_CLOSED ? FAULT_UNAVAILABLE : FAULT_INTERNAL;
        default:
            return FAULT_UNAVAILABLE;
        }
    }
}

bool sqs_fault_from(struct sqs_refusal *refusal, const struct op_error *error)
{
    struct slice message = error->message;

    if (error->status == HF_E_QUEUE_NOT_FOUND) {
        message = slice_text("The specified queue does not exist.");
    }
    if (message.len == 0) {
        message = slice_text(status_text(error->status));
    }
    return sqs_fault_set(refusal, fault_of_status(error->status), "%.*s",
                         (int)message.len, (const char *)message.data);
}
