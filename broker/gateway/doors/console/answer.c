/* answer.c: see answer.h. */
#include "broker/gateway/doors/console/answer.h"

#include "proto/status.h"

static int append(const char *data, size_t len, void *ctx)
{
    op_buffer_append(ctx, data, len);
    return 0;
}

void console_answer(struct http_request *http, unsigned code, json_t *json)
{
    struct op_buffer body = {0};

    if (json == NULL || json_dump_callback(json, append, &body, JSON_COMPACT) != 0) {
        op_buffer_done(&body);
        body.failed = true;
    }
    json_decref(json);
    http_answer(http, code, "application/json", &body);
}

void console_refuse(struct http_request *http, int status, struct slice message)
{
    unsigned code = status == HF_E_AUTH_FAILED                    ? 401
                    : status == HF_E_ACCESS_DENIED                ? 403
                    : status_class(status) == STATUS_CLASS_CLIENT ? 400
                                                                  : 503;

    console_answer(http, code,
                   json_pack("{s:s, s:o*}", "status", status_name(status), "message",
                             console_text(message)));
}

json_t *console_text(struct slice text)
{
    return json_stringn(text.len > 0 ? (const char *)text.data : "", text.len);
}
