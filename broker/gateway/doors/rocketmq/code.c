/* code.c: see code.h. */
#include "broker/gateway/doors/rocketmq/code.h"

#include "broker/gateway/call/error.h"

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
    static const enum code of_kind[ERROR_KINDS] = {
        [ERROR_NONE] = CODE_OK,
        [ERROR_INVALID] = CODE_BAD_REQUEST,
        [ERROR_TOO_LARGE] = CODE_BODY_TOO_LARGE,
        [ERROR_UNSUPPORTED] = CODE_NOT_IMPLEMENTED,
        [ERROR_UNAUTHENTICATED] = CODE_UNAUTHORIZED,
        [ERROR_FORBIDDEN] = CODE_FORBIDDEN,
        [ERROR_NO_QUEUE] = CODE_GROUP_NOT_FOUND,
        [ERROR_NO_MESSAGE] = CODE_INVALID_RECEIPT,
        [ERROR_NOT_FOUND] = CODE_TOPIC_NOT_FOUND,
        [ERROR_QUEUE_EXISTS] = CODE_BAD_REQUEST,
        [ERROR_BAD_RECEIPT] = CODE_INVALID_RECEIPT,
        [ERROR_STALE_RECEIPT] = CODE_INVALID_RECEIPT,
        [ERROR_LEASE_LIMIT] = CODE_ILLEGAL_INVISIBLE_TIME,
        [ERROR_CONFLICT] = CODE_BAD_REQUEST,
        [ERROR_THROTTLED] = CODE_TOO_MANY_REQUESTS,
        [ERROR_OVERLOADED] = CODE_TOO_MANY_REQUESTS,
        [ERROR_UNAVAILABLE] = CODE_TIMEOUT,
        [ERROR_TIMEOUT] = CODE_TIMEOUT,
        [ERROR_INTERNAL] = CODE_SERVER_ERROR,
    };
    enum code code = of_kind[error_kind_of(error->status)];

    return code == CODE_BAD_REQUEST ? code_of_argument(error->element) : code;
}

unsigned rocketmq_code_http(enum code code)
{
    return code == CODE_MESSAGE_NOT_FOUND ? 200 : (unsigned)code / 100;
}
