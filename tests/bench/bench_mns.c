/* bench_mns.c: the load of lives.h at an MNS endpoint that wants no signature.
 *
 * usage: bench_mns HOST:PORT [CONNECTIONS] [SECONDS] [BYTES] */
#include "proto/check.h"
#include "tests/bench/http_line.h"
#include "tests/bench/lives.h"

#include <stdlib.h>
#include <string.h>

#define QUEUE   "/queues/bench-mns"
#define HEADERS "Content-Type: text/xml\r\nx-mns-version: 2015-06-06\r\n"
#define RECEIPT "<ReceiptHandle>"

struct connection {
    struct http_line line;
    const char *body;
};

/* An empty queue is an error of this protocol, but none of the bench. */
static void call(struct http_line *l, const char *what)
{
    if (http_line_call(l, what, HEADERS) >= 300 &&
        strstr(l->answer, "<Code>MessageNotExist") == NULL) {
        lives_fail(what, l->answer);
    }
}

static void *open_connection(const char *address, const char *body)
{
    struct connection *c = calloc(1, sizeof *c);

    CHECK(c != NULL);
    c->line.address = address;
    c->body = body;
    http_line_add(&c->line, "<Queue/>");
    call(&c->line, "PUT " QUEUE);
    return c;
}

static unsigned one_round(void *connection)
{
    struct connection *c = connection;
    struct http_line *l = &c->line;
    unsigned count = 0;

    http_line_add(l, "<Messages>");
    for (unsigned i = 0; i < LIVES_BATCH; i++) {
        http_line_add(l, "<Message><MessageBody>%s</MessageBody></Message>", c->body);
    }
    http_line_add(l, "</Messages>");
    call(l, "POST " QUEUE "/messages");
    call(l, "GET " QUEUE "/messages?numOfMessages=10");
    for (const char *at = l->answer; (at = strstr(at, RECEIPT)) != NULL; count++) {
        at += strlen(RECEIPT);
        http_line_add(l, "%s" RECEIPT "%.*s</ReceiptHandle>",
                      count > 0 ? "" : "<ReceiptHandles>", (int)strcspn(at, "<"), at);
    }
    if (count > 0) {
        http_line_add(l, "</ReceiptHandles>");
        call(l, "DELETE " QUEUE "/messages");
    }
    return count;
}

int main(int argc, char **argv)
{
    return lives_main(argc, argv, &(struct lives_protocol){open_connection, one_round});
}
