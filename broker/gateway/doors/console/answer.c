/* answer.c: see answer.h. */
#include "broker/gateway/doors/console/answer.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/json_write.h"
#include "proto/status.h"

#include <strings.h>

void console_answer(struct call *call, unsigned code, json_t *json)
{
    struct op_buffer body = {0};

    call_close(call);
    json_write(&body, call_json_is_whole(call) ? json : NULL);
    json_decref(json);
    http_answer(call->http, code, "application/json", &body);
}

void console_refuse(struct call *call, int status, struct slice message)
{
    enum error_kind kind = error_kind_of(status);
    unsigned code = kind == ERROR_UNAUTHENTICATED ? 401
                    : kind == ERROR_FORBIDDEN     ? 403
                    : kind == ERROR_THROTTLED     ? 429
                    : error_is_client(kind)       ? 400
                                                  : 503;

    console_answer(call, code,
                   json_pack("{s:s, s:o*}", "status", status_name(status), "message",
                             console_text(message)));
}

void console_refuse_error(void *ctx, const struct op_error *error)
{
    console_refuse(ctx, error->status, error->message);
}

uint64_t console_number(const char *parameter)
{
    uint64_t number;

    return parameter != NULL && unsigned_read(slice_text(parameter), &number) ? number
                                                                              : 0;
}

json_t *console_text(struct slice text)
{
    return json_stringn_nocheck(text.len > 0 ? (const char *)text.data : "", text.len);
}

bool console_is_json(const struct http_request *http)
{
    const char *type = http_header(http, "Content-Type");

    return type != NULL && strncasecmp(type, "application/json", 16) == 0;
}
