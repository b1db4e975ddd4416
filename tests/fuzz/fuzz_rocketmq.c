/* fuzz_rocketmq.c: the RocketMQ door answers any message exactly once, with messages that
 * can be read, whatever the cluster says.
 *
 * Input: one byte that chooses the call, one that chooses what the cluster answers, then the
 * message. What the door stands on is played here: the gRPC port and the calls to the
 * cluster. Each input runs again with too little memory, and must then end with that
 * error. */
#include "broker/gateway/doors/rocketmq/checks.h"
#include "broker/gateway/doors/rocketmq/dispatch.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/net/deferred.h"
#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/pack.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/fake_cluster.h"

#include <rocketmq.pb-c.h>
#include <stdio.h>
#include <stdlib.h>

#define ARENA_BYTES (16u << 20)
#define RESULTS     256u

static const struct {
    const char *name;
    const ProtobufCMessageDescriptor *answer;
} calls[] = {{"SendMessage", &rmq__send_answer__descriptor},
             {"ReceiveMessage", &rmq__receive_answer__descriptor},
             {"AckMessage", &rmq__ack_answer__descriptor},
             {"ChangeInvisibleDuration", &rmq__invisible_answer__descriptor},
             {"ForwardMessageToDeadLetterQueue", &rmq__answer__descriptor},
             {"RecallMessage", &rmq__recall_answer__descriptor},
             {"QueryRoute", &rmq__route_answer__descriptor},
             {"QueryAssignment", &rmq__assignment_answer__descriptor},
             {"Heartbeat", &rmq__answer__descriptor},
             {"Telemetry", &rmq__command__descriptor},
             {"NotifyClientTermination", &rmq__answer__descriptor},
             {"EndTransaction", &rmq__answer__descriptor},
             {"Nothing", &rmq__answer__descriptor}};

#define CALLS (sizeof calls / sizeof calls[0])

static struct scene {
    size_t call;
    uint8_t says; /* what the cluster answers */
    struct slice body;
    unsigned asked;
    unsigned ended;
    const struct arena *arena;
    struct {
        uint8_t *data;
        size_t len;
    } answers[RESULTS + 2];
    size_t answer_count;
} scene;

/* ---- the gRPC port ---- */

void grpc_warm(const struct grpc_call *call)
{
    (void)call;
}

bool grpc_wait(struct grpc_call *call)
{
    (void)call;
    return scene.says % 16 != 15;
}

uint8_t *grpc_add(struct grpc_call *call, size_t len)
{
    uint8_t *room = malloc(len > 0 ? len : 1); /* so that a write beyond it is seen */

    CHECK(!call->gone && scene.ended == 0 && room != NULL);
    CHECK(scene.answer_count < sizeof scene.answers / sizeof scene.answers[0]);
    scene.answers[scene.answer_count].data = room;
    scene.answers[scene.answer_count++].len = len;
    return room;
}

uint8_t *grpc_push(struct grpc_call *call, size_t len)
{
    CHECK(call->kept != NULL);
    return grpc_add(call, len);
}

size_t grpc_unsent_bytes(const struct grpc_call *call)
{
    (void)call;
    return scene.answer_count > 8 ? SIZE_MAX : 0;
}

void grpc_watch(struct grpc_call *call, const uint8_t note[GRPC_NOTE_BYTES])
{
    (void)call;
    (void)note; /* every answer arrives here */
}

void grpc_next(struct grpc_call *call)
{
    (void)call;
    CHECK(++scene.ended == 1);
    CHECK(strcmp(calls[scene.call].name, "Telemetry") == 0);
}

void grpc_end(struct grpc_call *call, enum grpc_status status, const char *why)
{
    (void)call;
    (void)why;
    CHECK(++scene.ended == 1);
    CHECK(status == GRPC_OK || scene.answer_count == 0);
}

/* ---- the cluster ---- */

/* What a reply to each operation may hold: attributes are a map of texts, or the bytes of
 * the message as they are; its receipt and keys, too. */
static struct world {
    struct op_subscription subscriptions[2];
    struct op_topic_info topic;
    struct op_redrive_info redrive;
    struct op_queue_info queue;
    struct op_message messages[2];
    struct op_dead_letter move;
    struct op_publish_result published[RESULTS];
    struct op_settle_result settled[RESULTS];
} world;

static void fill_world(const struct op_buffer *map, const struct op_request *request)
{
    struct slice pairs =
        (scene.says & 32) != 0 ? scene.body : slice_of(map->data, map->len);

    world.subscriptions[0].queue = slice_text("orders:readers");
    world.subscriptions[1].queue = slice_text("orders:.held");
    world.topic = (struct op_topic_info){.subscriptions = world.subscriptions,
                                         .undecided = 1,
                                         .subscription_count = scene.says % 3};
    world.queue = (struct op_queue_info){.attributes = pairs, .labels = pairs};
    world.move.queue =
        slice_text("a-namespace-with-a-long-name/orders-of-a-shop:readers");
    for (int i = 0; i < 2; i++) {
        world.messages[i] = (struct op_message){
            .queue = request->op == OP_RECEIVE ? request->receive.queues[0]
                                               : slice_text("orders:readers"),
            .receipt = slice_text("receipt"),
            .state = MESSAGE_SCHEDULED,
            .follows = i > 0,
            .dead_letters = &world.move,
            .dead_letter_count = i == 0,
            .body = scene.body,
            .tag = scene.body,
            .keys = scene.body,
            .attributes = pairs};
    }
    for (unsigned i = 0; i < RESULTS; i++) {
        int status = (scene.says & 16) != 0 && i % 2 == 1 ? HF_E_STALE_RECEIPT : HF_OK;

        world.published[i] = (struct op_publish_result){.error.status = status,
                                                        .queues = scene.says % 3};
        world.settled[i] = (struct op_settle_result){.error.status = status};
    }
}

static void fill(struct op_reply *reply)
{
    switch (reply->op) {
    case OP_TOPIC_SHOW:
        reply->topic_list = (struct op_topic_list_reply){&world.topic, 1, false};
        break;
    case OP_QUEUE_SHOW:
        reply->queue_list = (struct op_queue_list_reply){&world.queue, 1, false};
        break;
    case OP_PUBLISH:
        reply->publish = (struct op_publish_reply){world.published, RESULTS};
        break;
    case OP_SETTLE:
        reply->settle =
            (struct op_settle_reply){.results = world.settled, .count = RESULTS};
        break;
    case OP_RECEIVE:
    case OP_GET:
    case OP_TOPIC_CHECK:
        /* A receive passes over unmatched messages for as long as they come. */
        reply->receive = (struct op_receive_reply){
            .messages = world.messages, .count = scene.asked < 40 ? scene.says % 3 : 0};
        break;
    case OP_REDRIVE_START:
    case OP_REDRIVE_LIST:
        world.redrive = (struct op_redrive_info){
            .redrive = 1, .state = scene.asked < 12 ? REDRIVE_RUNNING : REDRIVE_DONE};
        reply->redrive_list =
            (struct op_redrive_list_reply){.redrives = &world.redrive, .count = 1};
        break;
    case OP_HEARTBEAT:
        reply->heartbeat.more = scene.asked < 3;
        break;
    default:
        break;
    }
}

static void fake_cluster(const struct op_request *request, call_done_fn done, void *ctx)
{
    static const int refusals[] = {HF_E_QUEUE_NOT_FOUND,   HF_E_QUEUE_EXISTS,
                                   HF_E_NOT_FOUND,         HF_E_NO_LEADER,
                                   HF_E_UNSUPPORTED,       HF_E_ALREADY_DECIDED,
                                   HF_E_MESSAGE_NOT_FOUND, HF_E_ACCESS_DENIED};
    struct op_error error = {.status =
                                 refusals[(scene.says & 3) | (scene.says & 16) >> 2]};
    struct op_reply reply = {.op = request->op};
    struct op_buffer map = {0}, wire = {0};
    const struct world outer =
        world; /* a reply stays whole while its callback asks more */

    CHECK(scene.ended == 0);
    CHECK(op_encode_request(request, &wire) != HF_E_PROTOCOL);
    op_buffer_done(&wire);
    CHECK(++scene.asked < 4000);
    /* Sometimes, so that what comes after a refusal is seen, too. */
    if ((scene.says & 4) != 0 && scene.asked % 2 == 0) {
        done(ctx, &error, NULL);
        return;
    }
    pack_map(&map, 3);
    pack_text(&map, slice_text("retry"));
    pack_text(&map, slice_text("steps"));
    pack_text(&map, slice_text("retry_steps"));
    pack_text(&map, scene.body);
    pack_text(&map, slice_text("rocketmq"));
    pack_bytes(&map, scene.body);
    fill_world(&map, request);
    fill(&reply);
    done(ctx, NULL, &reply);
    world = outer;
    op_buffer_done(&map);
}

/* ---- one message ---- */

static void on_answered(void *ctx, unsigned code, bool waited, bool gone, uint64_t us)
{
    (void)ctx;
    (void)waited;
    (void)gone;
    (void)us;
    CHECK(code >= 200 && code < 600);
    CHECK(!scene.arena->failed || code == 429);
}

static void check_answers(void)
{
    for (size_t i = 0; i < scene.answer_count; i++) {
        ProtobufCMessage *message =
            protobuf_c_message_unpack(calls[scene.call].answer, NULL,
                                      scene.answers[i].len, scene.answers[i].data);

        CHECK(message != NULL);
        protobuf_c_message_free_unpacked(message, NULL);
        free(scene.answers[i].data);
    }
}

/* Returns the bytes of the arena that were used. */
static size_t run(const uint8_t *data, size_t size, size_t arena_bytes)
{
    static const bool no = false;
    static struct rocketmq door = {.config = {.listen = "127.0.0.1:8081",
                                              .logins = (struct logins *)(void *)&scene,
                                              .answered = on_answered}};
    struct grpc_call call = {.stopping = &no};
    char path[96];
    size_t used_bytes;
    uint8_t *body;

    if (size < 2) {
        return 0;
    }
    body = malloc(size - 2 > 0 ? size - 2 : 1); /* so that a read beyond it is seen */
    CHECK(body != NULL);
    memcpy(body, data + 2, size - 2);
    scene = (struct scene){
        .call = data[0] % CALLS, .says = data[1], .body = slice_of(body, size - 2)};
    door.config.key_secret = (scene.says & 128) != 0 ? "secret" : "";
    (void)snprintf(path, sizeof path, "/apache.rocketmq.v2.MessagingService/%s",
                   calls[scene.call].name);
    call.headers[GRPC_PATH] = path;
    if ((scene.says & 8) != 0) {
        call.headers[GRPC_CLIENT_ID] = "client";
    }
    if ((scene.says & 64) != 0) {
        call.headers[GRPC_AUTHORIZATION] =
            "MQv2-HMAC-SHA1 Credential=a@b, SignedHeaders=x, Signature=00";
    }
    call.message = scene.body;
    arena_init(&call.arena, arena_bytes);
    scene.arena = &call.arena;
    rocketmq_dispatch(&door, &call);
    rocketmq_send_gathered(&door);
    CHECK(scene.ended == 1);
    if (call.kept != NULL) { /* a producer's stream stays open for checks */
        scene.ended = 0;
        rocketmq_checks_turn(&door);
        (void)deferred_run();
        rocketmq_producers_closed(call.kept);
    }
    check_answers();
    used_bytes = call.arena.used_bytes;
    arena_done(&call.arena);
    free(body);
    return used_bytes;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t used_bytes = run(data, size, ARENA_BYTES);

    if (used_bytes > 0) {
        (void)run(data, size, crc32c(0, data, size) % used_bytes);
    }
    return 0;
}
