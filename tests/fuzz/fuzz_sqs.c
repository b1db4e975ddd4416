/* fuzz_sqs.c: the SQS door answers any request exactly once, with JSON or XML, whatever the
 * cluster says.
 *
 * Input: one byte that chooses operation and protocol, one that chooses what the cluster
 * answers, then the body. What the door stands on is played here: the HTTP port and the
 * call to the cluster. */
#include "broker/gateway/doors/sqs/sqs.h"
#include "proto/check.h"
#include "proto/pack.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/fake_cluster.h"
#include "tests/lib/fake_http.h"

#include <jansson.h>
#include <stdlib.h>

#define ARENA_BYTES (4u << 20)
#define FORM        0x80u /* of the first byte: the form-encoded protocol */

static const char *const operations[] = {"SendMessage",
                                         "SendMessageBatch",
                                         "ReceiveMessage",
                                         "DeleteMessage",
                                         "DeleteMessageBatch",
                                         "ChangeMessageVisibility",
                                         "CreateQueue",
                                         "GetQueueUrl",
                                         "ListQueues",
                                         "DeleteQueue",
                                         "PurgeQueue",
                                         "GetQueueAttributes",
                                         "SetQueueAttributes",
                                         "TagQueue",
                                         "UntagQueue",
                                         "ListQueueTags",
                                         "AddPermission",
                                         "RemovePermission",
                                         "ListMessageMoveTasks",
                                         "StartMessageMoveTask",
                                         "CancelMessageMoveTask",
                                         "ListDeadLetterSourceQueues",
                                         "ChangeMessageVisibilityBatch"};

static struct scene {
    bool form;
    char target[64];
    struct slice body;
    uint8_t says; /* what the cluster answers */
    unsigned calls;
    unsigned answers;
} scene;

/* ---- the HTTP port ---- */

const char *http_header(const struct http_request *request, const char *name)
{
    (void)request;
    if (strcmp(name, "X-Amz-Target") == 0 && !scene.form) {
        return scene.target;
    }
    if (strcmp(name, "Authorization") == 0 && (scene.says & 64) != 0) {
        return "AWS4-HMAC-SHA256 Credential=a@b/20261224/x/sqs/aws4_request, "
               "SignedHeaders=host;x, Signature=00";
    }
    return NULL;
}

void http_query(const struct http_request *request, http_form_fn visit, void *ctx)
{
    (void)request;
    visit(ctx, "Action", scene.target + strlen("AmazonSQS."),
          strlen(scene.target + strlen("AmazonSQS.")));
}

/* a=b&c=d, as it stands: decoding is the library's. */
bool http_form(const struct http_request *request, http_form_fn visit, void *ctx)
{
    const char *at = (const char *)request->body.data;
    size_t left = request->body.len;

    while (left > 0) {
        const char *end = memchr(at, '&', left);
        size_t len = end != NULL ? (size_t)(end - at) : left;
        const char *equal = memchr(at, '=', len);
        size_t name_len = equal != NULL ? (size_t)(equal - at) : len;
        char *name =
            calloc(1, name_len + 1); /* strndup reads on under a strict check */

        CHECK(name != NULL);
        memcpy(name, at, name_len);
        visit(ctx, name, equal != NULL ? equal + 1 : "",
              equal != NULL ? len - name_len - 1 : 0);
        free(name);
        left -= len + (end != NULL);
        at += len + 1;
    }
    return true;
}

void http_answer(struct http_request *request, unsigned code, const char *type,
                 struct op_buffer *body)
{
    (void)request;
    CHECK(++scene.answers == 1);
    CHECK(code >= 200 && code < 600);
    if (!body->failed && strstr(type, "json") != NULL) {
        json_t *answer =
            json_loadb((char *)body->data, body->len, JSON_ALLOW_NUL, NULL);

        CHECK(json_is_object(answer));
        json_decref(answer);
    } else if (!body->failed) {
        CHECK(body->len > 0 && body->data[0] == '<');
    }
    op_buffer_done(body);
}

/* ---- the cluster ---- */

/* Attributes and labels are maps of texts here, made of the body; the message has its bytes
 * as they are. */
static void fill(struct op_reply *reply, struct op_buffer *map,
                 struct op_queue_info *queue, struct op_message *message,
                 struct op_settle_result *settled, struct op_send_result *sent,
                 struct op_redrive_info *redrive)
{
    struct slice half = slice_of(scene.body.data, scene.body.len / 2);

    pack_map(map, 3);
    pack_text(map, slice_text("dead_letter"));
    pack_text(map, slice_text("mail"));
    pack_text(map, slice_text("aws:Policy"));
    pack_text(map, half);
    pack_text(map, half);
    pack_text(map, half);
    *queue = (struct op_queue_info){.name = slice_text("mail"),
                                    .attributes = slice_of(map->data, map->len),
                                    .labels = slice_of(map->data, map->len)};
    *message = (struct op_message){.queue = slice_text("mail"),
                                   .receipt = slice_text("receipt"),
                                   .body = scene.body,
                                   .attributes = (scene.says & 32) != 0
                                                     ? scene.body
                                                     : slice_of(map->data, map->len)};
    *redrive = (struct op_redrive_info){.redrive = 7, .source = slice_text("mail")};
    redrive->state = 1 + scene.says % 5;
    for (int i = 0; i < 10; i++) {
        settled[i] = (struct op_settle_result){0};
        sent[i] = (struct op_send_result){0};
    }
    switch (reply->op) {
    case OP_QUEUE_SHOW:
    case OP_QUEUE_LIST:
        reply->queue_list = (struct op_queue_list_reply){
            queue, 1, reply->op == OP_QUEUE_LIST && (scene.says & 16) != 0};
        break;
    case OP_SEND:
        reply->send = (struct op_send_reply){sent, 10};
        break;
    case OP_SETTLE:
        reply->settle = (struct op_settle_reply){.results = settled, .count = 10};
        break;
    case OP_RECEIVE:
    case OP_PEEK:
        reply->receive = (struct op_receive_reply){.messages = message, .count = 1};
        break;
    case OP_REDRIVE_START:
    case OP_REDRIVE_CONTROL:
    case OP_REDRIVE_LIST:
        reply->redrive_list =
            (struct op_redrive_list_reply){.redrives = redrive, .count = 1};
        break;
    default:
        break;
    }
}

static void fake_cluster(const struct op_request *request, call_done_fn done, void *ctx)
{
    static const int refusals[] = {HF_E_QUEUE_NOT_FOUND, HF_E_QUEUE_EXISTS,
                                   HF_E_NO_LEADER, HF_E_STALE_RECEIPT};
    struct op_error error = {.status = refusals[scene.says & 3]};
    struct op_reply reply = {.op = request->op};
    struct op_settle_result settled[10];
    struct op_send_result sent[10];
    struct op_redrive_info redrive;
    struct op_queue_info queue;
    struct op_message message;
    struct op_buffer map = {0};
    struct op_buffer wire = {0};

    CHECK(op_encode_request(request, &wire) != HF_E_PROTOCOL);
    op_buffer_done(&wire);
    /* Some operations ask until there is no more. */
    if ((scene.says & 4) != 0 || ++scene.calls > 20) {
        error.status = scene.calls > 20 ? HF_E_INTERNAL : error.status;
        done(ctx, &error, NULL);
        return;
    }
    fill(&reply, &map, &queue, &message, settled, sent, &redrive);
    done(ctx, NULL, &reply);
    op_buffer_done(&map);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct http_request request = {.method = "POST", .path = "/"};
    char *body;

    if (size < 2) {
        return 0;
    }
    body = malloc(size); /* of its own, so that a read beyond it is seen */
    CHECK(body != NULL);
    memcpy(body, data + 2, size - 2);
    scene = (struct scene){.form = (data[0] & FORM) != 0,
                           .body = slice_of(body, size - 2),
                           .says = data[1]};
    (void)snprintf(
        scene.target, sizeof scene.target, "AmazonSQS.%s",
        operations[(data[0] & ~FORM) % (sizeof operations / sizeof operations[0])]);
    arena_init(&request.arena, ARENA_BYTES);
    request.body = scene.body;
    sqs_handle(
        &(struct sqs_config){.logins = (struct logins *)(uintptr_t)&scene,
                             .key_secret = (scene.says & 64) != 0 ? "secret" : "",
                             .encrypted_disks = size % 2 == 0},
        NULL, &request);
    CHECK(scene.answers == 1);
    arena_done(&request.arena);
    free(body);
    return 0;
}
