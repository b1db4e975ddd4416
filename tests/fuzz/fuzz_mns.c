/* fuzz_mns.c: the MNS door answers any request exactly once, with sound XML, whatever the
 * cluster says.
 *
 * Input: one byte that chooses method and place, one that chooses what the cluster answers,
 * a line with the value of every parameter, then the body. What the door stands on is played
 * here: the HTTP port and the call to the cluster. Each input runs again with too little
 * memory, and must then end with that error. */
#include "broker/gateway/doors/mns/mns.h"
#include "broker/gateway/codec/xml.h"
#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/pack.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/fake_cluster.h"
#include "tests/lib/fake_http.h"

#include <stdio.h>
#include <stdlib.h>

#define ARENA_BYTES (4u << 20)
#define MESSAGES    16

static const struct {
    const char *method, *path;
} places[] = {{"PUT", "/queues/mail"},
              {"GET", "/queues/mail"},
              {"DELETE", "/queues/mail"},
              {"GET", "/queues"},
              {"POST", "/queues/mail/messages"},
              {"GET", "/queues/mail/messages"},
              {"PUT", "/queues/mail/messages"},
              {"DELETE", "/queues/mail/messages"},
              {"PUT", "/topics/news"},
              {"GET", "/topics/news"},
              {"DELETE", "/topics/news"},
              {"GET", "/topics"},
              {"POST", "/topics/news/messages"},
              {"PUT", "/topics/news/subscriptions/s"},
              {"GET", "/topics/news/subscriptions/s"},
              {"DELETE", "/topics/news/subscriptions/s"},
              {"GET", "/topics/news/subscriptions"},
              {"GET", "/"},
              {"PUT", "/topics/news/subscriptions/new"},
              {"DELETE", "/topics/news/subscriptions/new"}};

static struct scene {
    struct slice body;
    uint8_t says;
    unsigned calls;
    unsigned answers;
    size_t used_bytes; /* of the arena, at the answer */
} scene;

/* ---- the HTTP port ---- */

const char *http_header(const struct http_request *request, const char *name)
{
    (void)request;
    if (strcmp(name, "Authorization") == 0 && (scene.says & 64) != 0) {
        return (scene.says & 32) != 0
                   ? "MNS a@b:00"
                   : "MNS4-HMAC-SHA256 Credential=a@b/20261224/x/mns/aliyun_v4_request,"
                     "Signature=00";
    }
    return strncmp(name, "x-mns-", 6) == 0 ? fake_parameter : NULL;
}

void http_query(const struct http_request *request, http_form_fn visit, void *ctx)
{
    static const char *const names[] = {"ReceiptHandle", "visibilityTimeout",
                                        "waitseconds", "numOfMessages"};

    (void)request;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        visit(ctx, names[i], fake_parameter, strlen(fake_parameter));
    }
    visit(ctx, "metaoverride", "true", (scene.says & 8) != 0 ? 4 : 0);
    visit(ctx, "peekonly", "true", (scene.says & 16) != 0 ? 4 : 0);
}

void http_answer(struct http_request *request, unsigned code, const char *type,
                 struct op_buffer *body)
{
    CHECK(type != NULL && ++scene.answers == 1);
    CHECK(code >= 200 && code < 600);
    CHECK(!request->arena.failed || code == 503);
    scene.used_bytes = request->arena.used_bytes;
    request->arena.max_bytes = ARENA_BYTES; /* for the check below */
    if (!body->failed && body->len > 0) {
        CHECK(xml_read(slice_of(body->data, body->len), &request->arena) != NULL);
    }
    op_buffer_done(body);
}

/* ---- the cluster ---- */

/* Texts that users wrote are made of the body; names have their rules. */
static void answer(const struct op_request *request, call_done_fn done, void *ctx)
{
    struct slice half = slice_of(scene.body.data, scene.body.len / 2);
    struct op_settle_result settled[MESSAGES] = {0};
    struct op_send_result sent[MESSAGES] = {0};
    struct op_publish_result published = {.queues = 1};
    struct op_reply reply = {.op = request->op};
    struct op_buffer map = {0};
    struct op_subscription subscription = {.queue = slice_text("mail"),
                                           .filter = slice_text("*")};
    struct op_topic_info topic = {.name = slice_text("news"),
                                  .subscriptions = &subscription,
                                  .subscription_count = 1};
    struct op_queue_info queue = {.name = slice_text("mail")};
    struct op_message message = {.queue = slice_text("mail"),
                                 .receipt = slice_text("receipt"),
                                 .topic_message_id = {1, 1},
                                 .body = scene.body,
                                 .tag = slice_text("tag")};

    pack_map(&map, 6);
    pack_text(&map, slice_text("format"));
    pack_text(&map, slice_text((scene.says & 16) != 0 ? "JSON" : "XML"));
    pack_text(&map, slice_text("mns.name"));
    pack_text(&map, slice_text("s"));
    pack_text(&map, slice_text("mns.format"));
    pack_text(&map, slice_text((scene.says & 16) != 0 ? "JSON" : "XML"));
    pack_text(&map, slice_text("MNS.Topic"));
    pack_text(&map, slice_text("news"));
    pack_text(&map, slice_text("MNS.System.a"));
    pack_text(&map, half);
    pack_text(&map, half);
    pack_bytes(&map, half);
    CHECK(!map.failed);
    queue.attributes = slice_of(map.data, map.len);
    topic.labels = queue.attributes;
    subscription.labels = queue.attributes;
    message.attributes = (scene.says & 8) != 0 ? scene.body : queue.attributes;
    message.notice = message.attributes;
    switch (request->op) {
    case OP_QUEUE_SHOW:
    case OP_QUEUE_LIST:
        reply.queue_list =
            (struct op_queue_list_reply){&queue, scene.calls < 4, scene.calls < 4};
        break;
    case OP_TOPIC_SHOW:
    case OP_TOPIC_LIST:
        reply.topic_list = (struct op_topic_list_reply){&topic, 1, true};
        break;
    case OP_SEND:
        reply.send = (struct op_send_reply){sent, request->send.count};
        break;
    case OP_PUBLISH:
        reply.publish = (struct op_publish_reply){&published, 1};
        break;
    case OP_SETTLE:
        reply.settle = (struct op_settle_reply){.results = settled,
                                                .count = request->settle.count};
        break;
    case OP_RECEIVE:
    case OP_PEEK:
        reply.receive = (struct op_receive_reply){.messages = &message, .count = 1};
        break;
    default:
        break;
    }
    done(ctx, NULL, &reply);
    op_buffer_done(&map);
}

static void fake_cluster(const struct op_request *request, call_done_fn done, void *ctx)
{
    static const int refusals[] = {HF_E_QUEUE_NOT_FOUND, HF_E_QUEUE_EXISTS,
                                   HF_E_NOT_FOUND, HF_E_STALE_RECEIPT};
    const struct op_error error = {.status = refusals[scene.says & 3]};
    struct op_buffer wire = {0};

    CHECK(op_encode_request(request, &wire) != HF_E_PROTOCOL);
    op_buffer_done(&wire);
    CHECK(++scene.calls < 8); /* no operation needs more */
    if ((scene.says & 4) != 0) {
        done(ctx, &error, NULL);
    } else {
        answer(request, done, ctx);
    }
}

static bool permits(void *ctx, struct slice queue, const char *url, char *why,
                    size_t size)
{
    (void)ctx;
    CHECK(queue.len <= LIMIT_QUEUE_NAME);
    (void)snprintf(why, size, "%s", url);
    return (scene.says & 128) == 0;
}

static void run(const uint8_t *data, size_t size, size_t arena_bytes)
{
    struct http_request request = {.target = "/queues/mail?x=y"};
    const uint8_t *end = size > 2 ? memchr(data + 2, '\n', size - 2) : NULL;
    char *parameter, *body;
    size_t len;

    if (end == NULL) {
        return;
    }
    /* strndup reads on under a strict check */
    parameter = calloc(1, (size_t)(end - data) - 1);
    len = (size_t)(data + size - end) - 1;
    body = malloc(len + 1); /* of its own, so that a read beyond it is seen */
    CHECK(parameter != NULL && body != NULL);
    memcpy(parameter, data + 2, (size_t)(end - data) - 2);
    memcpy(body, end + 1, len);
    scene = (struct scene){.body = slice_of(body, len), .says = data[1]};
    fake_parameter = parameter;
    request.method = places[data[0] % (sizeof places / sizeof places[0])].method;
    request.path = places[data[0] % (sizeof places / sizeof places[0])].path;
    arena_init(&request.arena, arena_bytes);
    request.body = scene.body;
    mns_handle((struct logins *)(uintptr_t)&scene,
               (scene.says & 64) != 0 ? "secret" : "", NULL,
               &(struct mns_endpoints){permits, NULL, &(struct mns_call *){NULL}},
               &request);
    CHECK(scene.answers == 1);
    arena_done(&request.arena);
    free(parameter);
    free(body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    scene.used_bytes = 0;
    run(data, size, ARENA_BYTES);
    if (scene.used_bytes > 0) {
        run(data, size, crc32c(0, data, size) % scene.used_bytes);
    }
    return 0;
}
