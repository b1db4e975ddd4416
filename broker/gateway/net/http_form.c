/* http_form.c: the parameters of a request, from its query and a form-encoded body. */
#include "broker/gateway/net/http_inside.h"

#include <stdlib.h>
#include <string.h>

#define HTTP_FORM_BYTES 4096u /* a form's names, and pieces of its values */

/* A value comes in pieces. */
struct form {
    http_form_fn visit;
    void *ctx;
    char *name; /* of the value that is being put together; NULL = none */
    struct op_buffer value;
};

static void form_flush(struct form *f)
{
    if (f->name != NULL) {
        f->visit(f->ctx, f->name, f->value.len == 0 ? "" : (char *)f->value.data,
                 f->value.len);
    }
    free(f->name);
    f->name = NULL;
    f->value.len = 0;
}

static enum MHD_Result on_form(void *ctx, enum MHD_ValueKind kind, const char *name,
                               const char *file, const char *type, const char *encoding,
                               const char *data, uint64_t offset, size_t len)
{
    struct form *f = ctx;

    (void)kind;
    (void)file; /* these three are of the other encoding */
    (void)type;
    (void)encoding;
    if (offset == 0) {
        form_flush(f);
        f->name = strdup(name);
    }
    op_buffer_append(&f->value, data, len);
    return f->name != NULL && !f->value.failed ? MHD_YES : MHD_NO;
}

static enum MHD_Result on_argument(void *ctx, enum MHD_ValueKind kind, const char *name,
                                   size_t name_len, const char *value, size_t value_len)
{
    struct form *f = ctx;

    (void)kind;
    (void)name_len; /* a zero follows */
    f->visit(f->ctx, name, value != NULL ? value : "", value_len);
    return MHD_YES;
}

void http_query(const struct http_request *request, http_form_fn visit, void *ctx)
{
    struct form f = {.visit = visit, .ctx = ctx};

    (void)MHD_get_connection_values_n(exchange_of(request)->connection,
                                      MHD_GET_ARGUMENT_KIND, on_argument, &f);
}

bool http_form(const struct http_request *request, http_form_fn visit, void *ctx)
{
    struct form f = {.visit = visit, .ctx = ctx};
    struct MHD_Connection *connection = exchange_of(request)->connection;
    struct MHD_PostProcessor *reader;
    bool read;

    if (request->body.len == 0) {
        return true;
    }
    reader = MHD_create_post_processor(connection, HTTP_FORM_BYTES, on_form, &f);
    read = reader != NULL && MHD_post_process(reader, (const char *)request->body.data,
                                              request->body.len) == MHD_YES;
    /* The last value ends with the reader. */
    read = reader != NULL && MHD_destroy_post_processor(reader) == MHD_YES && read;
    form_flush(&f);
    read = read && !f.value.failed;
    op_buffer_done(&f.value);
    return read;
}
