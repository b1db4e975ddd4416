/* bench_sqs.c: the load of lives.h at an SQS endpoint, ours or another one that speaks the
 * JSON protocol (goaws does from 0.5 on).
 *
 * usage: bench_sqs HOST:PORT [CONNECTIONS] [SECONDS] [BYTES] */
#include "proto/check.h"
#include "tests/bench/http_line.h"
#include "tests/bench/lives.h"

#include <stdlib.h>
#include <string.h>

struct connection {
    struct http_line line;
    const char *body;
    char url[512];
};

static const char *call(struct http_line *l, const char *operation)
{
    char headers[512];

    (void)snprintf(headers, sizeof headers,
                   "Content-Type: application/x-amz-json-1.0\r\n"
                   "X-Amz-Target: AmazonSQS.%s\r\nAuthorization: AWS4-HMAC-SHA256 "
                   "Credential=any/20260101/us-east-1/sqs/aws4_request, "
                   "SignedHeaders=host, Signature=0\r\n",
                   operation);
    /* Only a failed entry of a batch has a SenderFault. */
    if (http_line_call(l, "POST /", headers) != 200 ||
        strstr(l->answer, "SenderFault") != NULL) {
        lives_fail(operation, l->answer);
    }
    return l->answer;
}

/* Where the text of the next member with this quoted name begins; NULL: there is none. */
static const char *find_text(const char *at, const char *name)
{
    at = strstr(at, name);
    at = at != NULL ? strchr(at + strlen(name), '"') : NULL;
    return at != NULL ? at + 1 : NULL;
}

static void *open_connection(const char *address, const char *body)
{
    struct connection *c = calloc(1, sizeof *c);
    const char *url;

    CHECK(c != NULL);
    c->line.address = address;
    c->body = body;
    http_line_add(&c->line, "{\"QueueName\":\"bench\"}");
    url = find_text(call(&c->line, "CreateQueue"), "\"QueueUrl\"");
    if (url == NULL) {
        lives_fail("CreateQueue", c->line.answer);
    }
    (void)snprintf(c->url, sizeof c->url, "%.*s", (int)strcspn(url, "\""), url);
    return c;
}

static unsigned one_round(void *connection)
{
    struct connection *c = connection;
    struct http_line *l = &c->line;
    unsigned count = 0;
    const char *at;

    http_line_add(l, "{\"QueueUrl\":\"%s\",\"Entries\":", c->url);
    for (unsigned i = 0; i < LIVES_BATCH; i++) {
        http_line_add(l, "%c{\"Id\":\"%u\",\"MessageBody\":\"%s\"}", i > 0 ? ',' : '[',
                      i, c->body);
    }
    http_line_add(l, "]}");
    (void)call(l, "SendMessageBatch");
    http_line_add(l, "{\"QueueUrl\":\"%s\",\"MaxNumberOfMessages\":%u}", c->url,
                  LIVES_BATCH);
    at = call(l, "ReceiveMessage");
    for (; (at = find_text(at, "\"ReceiptHandle\"")) != NULL; count++) {
        http_line_add(l, "%s{\"Id\":\"%u\",\"ReceiptHandle\":\"%.*s\"}",
                      count > 0 ? "," : "{\"Entries\":[", count, (int)strcspn(at, "\""),
                      at);
    }
    if (count > 0) {
        http_line_add(l, "],\"QueueUrl\":\"%s\"}", c->url);
        (void)call(l, "DeleteMessageBatch");
    }
    return count;
}

int main(int argc, char **argv)
{
    return lives_main(argc, argv, &(struct lives_protocol){open_connection, one_round});
}
