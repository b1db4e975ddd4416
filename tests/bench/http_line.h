/* http_line.h: one HTTP connection of a bench. Any failure ends the program. */
#ifndef HF_TESTS_BENCH_HTTP_LINE_H
#define HF_TESTS_BENCH_HTTP_LINE_H

#include <stdio.h>

#define HTTP_LINE_BYTES (1u << 20)

/* Zeroed, but for its address. */
struct http_line {
    const char *address;
    FILE *in; /* NULL: the next call connects */
    size_t body_len;
    char body[HTTP_LINE_BYTES];   /* of the next request */
    char answer[HTTP_LINE_BYTES]; /* the body of the last answer, ended by a zero */
};

/* Append to the body of the next request. */
void http_line_add(struct http_line *l, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Send it, and read the answer; its status. `what` is "METHOD PATH", and each line of
 * `headers` has its end. */
int http_line_call(struct http_line *l, const char *what, const char *headers);

#endif
