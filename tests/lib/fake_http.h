/* fake_http.h: the functions of the HTTP port that are the same for every test of a door.
 *
 * Include it in one file of a program, and define http_header, http_answer and whatever else
 * the door calls there. The linker then takes these functions instead of the real ones. */
#ifndef HF_TESTS_LIB_FAKE_HTTP_H
#define HF_TESTS_LIB_FAKE_HTTP_H

#include "broker/gateway/net/http.h"
#include "proto/check.h"

#include <string.h>

/* The value of X-MNS-Version, the only header that is listed, and of every parameter that is
 * asked for by name. NULL: there are none. */
static const char *fake_parameter;

void http_headers(const struct http_request *request,
                  void (*visit)(void *ctx, const char *name, const char *value),
                  void *ctx)
{
    (void)request;
    if (fake_parameter != NULL) {
        visit(ctx, "X-MNS-Version", fake_parameter);
    }
}

const char *http_parameter(const struct http_request *request, const char *name)
{
    (void)request;
    (void)name;
    return fake_parameter;
}

const char *http_base(struct http_request *request)
{
    (void)request;
    return "http://localhost";
}

const bool *http_stops(const struct http_request *request)
{
    static const bool no = false;

    (void)request;
    return &no;
}

void http_wait(struct http_request *request)
{
    request->waits = true;
}

void http_add_header(struct http_request *request, const char *name, const char *value)
{
    (void)request;
    CHECK(name[0] != '\0' && strpbrk(value, "\r\n") == NULL);
}

#endif
