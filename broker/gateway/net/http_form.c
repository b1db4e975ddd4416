/* http_form.c: the parameters of a request, from its query and a form-encoded body. */
#include "broker/gateway/net/http_inside.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define URLENCODED      "application/x-www-form-urlencoded"
#define HTTP_FORM_BYTES 4096u /* a form's names, and pieces of its values */

/* A value of a multipart form comes in pieces. */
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

/* Decode in place, and return the new length. */
static size_t decode(char *text, size_t len)
{
    size_t out = 0;

    for (size_t i = 0; i < len; i++) {
        if (text[i] == '%' && len - i > 2 && isxdigit((unsigned char)text[i + 1]) &&
            isxdigit((unsigned char)text[i + 2])) {
            text[out++] =
                (char)strtoul((char[]){text[i + 1], text[i + 2], '\0'}, NULL, 16);
            i += 2;
        } else {
            text[out++] = (char)(text[i] == '+' ? ' ' : text[i]);
        }
    }
    text[out] = '\0';
    return out;
}

/* libmicrohttpd's reader rejects a "=" in a value and a name without one, which forms allow. */
static bool read_urlencoded(struct http_request *request, http_form_fn visit, void *ctx)
{
    const struct slice body = request->body;
    char *copy = malloc((size_t)body.len + 1);
    bool valid = true;
    char *end;

    if (copy == NULL) {
        request->arena.failed = true;
        return false;
    }
    end = mempcpy(copy, body.data, body.len);
    while (end > copy && (end[-1] == '\n' || end[-1] == '\r')) {
        end--; /* the end of a file's last line */
    }
    for (char *name = copy, *next; valid && name < end; name = next + 1) {
        char *equals;
        size_t name_len;

        next = memchr(name, '&', (size_t)(end - name));
        next = next != NULL ? next : end;
        equals = memchr(name, '=', (size_t)(next - name));
        name_len = decode(name, (size_t)((equals != NULL ? equals : next) - name));
        valid = strlen(name) == name_len;
        if (valid && equals != NULL) {
            visit(ctx, name, equals + 1,
                  decode(equals + 1, (size_t)(next - equals) - 1));
        } else if (valid && name_len > 0) {
            visit(ctx, name, "", 0);
        }
    }
    free(copy);
    return valid;
}

bool http_form(const struct http_request *request, http_form_fn visit, void *ctx)
{
    struct form f = {.visit = visit, .ctx = ctx};
    struct MHD_Connection *connection = exchange_of(request)->connection;
    const char *type = http_header(request, "Content-Type");
    struct MHD_PostProcessor *reader;
    bool read;

    if (request->body.len == 0) {
        return true;
    }
    if (type != NULL && strncasecmp(type, URLENCODED, strlen(URLENCODED)) == 0) {
        return read_urlencoded(&exchange_of(request)->request, visit, ctx);
    }
    reader = MHD_create_post_processor(connection, HTTP_FORM_BYTES, on_form, &f);
    read = reader != NULL && MHD_post_process(reader, (const char *)request->body.data,
                                              request->body.len) == MHD_YES;
    /* The last value ends with the reader. */
    read = reader != NULL && MHD_destroy_post_processor(reader) == MHD_YES && read;
    form_flush(&f);
    exchange_of(request)->request.arena.failed |= f.value.failed;
    read = read && !f.value.failed;
    op_buffer_done(&f.value);
    return read;
}
