/* http_headers.c: the headers of a request. */
#include "broker/gateway/net/http_inside.h"

#include <string.h>
#include <strings.h>

struct headers {
    void (*visit)(void *ctx, const char *name, const char *value);
    void *ctx;
};

static enum MHD_Result on_header(void *ctx, enum MHD_ValueKind kind, const char *name,
                                 const char *value)
{
    const struct headers *h = ctx;

    (void)kind;
    h->visit(h->ctx, name, value != NULL ? value : "");
    return MHD_YES;
}

void http_headers(const struct http_request *request,
                  void (*visit)(void *ctx, const char *name, const char *value),
                  void *ctx)
{
    struct headers h = {visit, ctx};

    (void)MHD_get_connection_values(exchange_of(request)->connection, MHD_HEADER_KIND,
                                    on_header, &h);
}

#if MHD_VERSION < 0x01000000
/* These versions end a value at a NUL byte without a word, so `ann\0x` would be read as `ann`. They
 * leave the headers in place, so the lost bytes show as a gap before the next line. */
#define LINE_END_BYTES 2U

struct gaps {
    uintptr_t value_end; /* of the previous header; 0: there was none */
    bool found;
};

static void note_line(struct gaps *g, uintptr_t start, unsigned line_ends)
{
    g->found |= g->value_end != 0 &&
                start - g->value_end > (uintptr_t)line_ends * LINE_END_BYTES;
}

static void note_header(void *ctx, const char *name, const char *value)
{
    struct gaps *g = ctx;

    note_line(g, (uintptr_t)name, 1);
    g->value_end = (uintptr_t)value + strlen(value);
}

bool exchange_has_cut_header(const struct exchange *x, const char *method)
{
    const size_t head_bytes =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)
            ->header_size;
    struct gaps g = {0};

    http_headers(&x->request, note_header, &g);
    note_line(&g, (uintptr_t)method + head_bytes,
              2); /* the body follows an empty line */
    return g.found;
}
#else
/* The library rejects such a request itself. */
bool exchange_has_cut_header(const struct exchange *x, const char *method)
{
    (void)x;
    (void)method;
    return false;
}
#endif

/* Some clients put a charset or "amz-1.0" into that header, and send a plain body. */
const char *http_compression(const struct http_request *request)
{
    static const char *const known[] = {"gzip", "x-gzip",   "deflate",   "br",
                                        "zstd", "compress", "x-compress"};
    const char *at = http_header(request, "Content-Encoding");

    while (at != NULL && *at != '\0') {
        size_t len = strcspn(at, ", \t");

        for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
            if (strlen(known[i]) == len && strncasecmp(at, known[i], len) == 0) {
                return known[i];
            }
        }
        at += len + (at[len] != '\0');
    }
    return NULL;
}
