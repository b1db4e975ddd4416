/* identity.c: GetCallerIdentity, the one operation of AWS STS that is served.
 *
 * Terraform and other tools ask it to check their credentials and to learn the account. */
#include "broker/gateway/doors/sqs/operations.h"

#include "proto/limits.h"

#include <string.h>

#define CREDENTIAL "Credential="

/* The id of an access key begins with its user and '@' (proto/access_key.h). */
static struct slice user_of(const struct http_request *http)
{
    const char *header = http_header(http, "Authorization");
    const char *id = header != NULL ? strstr(header, CREDENTIAL) : NULL;
    size_t len = 0;

    id =
        id != NULL ? id + strlen(CREDENTIAL) : http_parameter(http, "X-Amz-Credential");
    while (id != NULL && id[len] > ' ' && id[len] < 0x7f && id[len] != '@' &&
           len < LIMIT_USER) {
        len++;
    }
    return len > 0 && id[len] == '@' ? slice_of(id, len) : slice_text("anonymous");
}

static void on_signed_in(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct slice user = user_of(c->call.http);

    (void)reply;
    sqs_answer(c, json_pack("{s:o, s:s%, s:s}", "Arn",
                            json_sprintf("arn:%s:iam::" SQS_ACCOUNT ":user/%.*s",
                                         sqs_partition(c), (int)user.len,
                                         (const char *)user.data),
                            "UserId", (const char *)user.data, (size_t)user.len,
                            "Account", SQS_ACCOUNT));
}

void sqs_get_caller_identity(struct sqs_call *c)
{
    /* Any request will do: the cluster rejects a revoked key before the permissions. */
    struct op_request list = {.op = OP_QUEUE_LIST, .queue_list.limit = 1};

    call_expect(&c->call, &list, HF_E_ACCESS_DENIED, on_signed_in);
}
