/* fault.c: see fault.h. */
#include "broker/gateway/doors/mns/fault.h"

#include "broker/gateway/call/error.h"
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

bool mns_fault_from(struct mns_refusal *refusal, const struct op_error *error)
{
    static const enum mns_fault of_kind[ERROR_KINDS] = {
        [ERROR_INVALID] = MNS_FAULT_ARGUMENT,
        [ERROR_TOO_LARGE] = MNS_FAULT_ARGUMENT,
        [ERROR_UNSUPPORTED] = MNS_FAULT_ARGUMENT,
        [ERROR_UNAUTHENTICATED] = MNS_FAULT_KEY,
        [ERROR_FORBIDDEN] = MNS_FAULT_ACCESS,
        [ERROR_NO_QUEUE] = MNS_FAULT_QUEUE_MISSING,
        [ERROR_NO_MESSAGE] = MNS_FAULT_MESSAGE_MISSING,
        [ERROR_NOT_FOUND] = MNS_FAULT_SUBSCRIPTION_MISSING,
        [ERROR_QUEUE_EXISTS] = MNS_FAULT_QUEUE_EXISTS,
        [ERROR_BAD_RECEIPT] = MNS_FAULT_RECEIPT,
        [ERROR_STALE_RECEIPT] = MNS_FAULT_MESSAGE_MISSING,
        [ERROR_LEASE_LIMIT] = MNS_FAULT_ARGUMENT,
        [ERROR_CONFLICT] = MNS_FAULT_ARGUMENT,
        [ERROR_THROTTLED] = MNS_FAULT_THROTTLED,
        [ERROR_OVERLOADED] = MNS_FAULT_UNAVAILABLE,
        [ERROR_UNAVAILABLE] = MNS_FAULT_UNAVAILABLE,
        [ERROR_TIMEOUT] = MNS_FAULT_UNAVAILABLE,
        [ERROR_INTERNAL] = MNS_FAULT_INTERNAL,
    };
    enum error_kind kind = error_kind_of(error->status);
    bool topic =
        kind == ERROR_NOT_FOUND && slice_equal(error->element, slice_text("topic"));
    struct slice message = error_message(error);

    return mns_fault_set(refusal, topic ? MNS_FAULT_TOPIC_MISSING : of_kind[kind],
                         "%.*s", (int)message.len, (const char *)message.data);
}
