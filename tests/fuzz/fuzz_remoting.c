/* fuzz_remoting.c: any frame of RocketMQ's remoting protocol is rejected or answered exactly once,
 * and whatever a send stores can be written as a record.
 *
 * Input: the frames of one connection. It has no socket, and the cluster has no messages.
 * Each input runs again with too little memory. */
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/remoting/progress.h"
#include "broker/gateway/doors/rocketmq/remoting/record.h"
#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/crc32c.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/fake_cluster.h"

#include <utlist.h>

#define ARENA_BYTES (16u << 20)

static void check_record(const struct op_send_entry *e)
{
    const struct op_message stored = {
        .body = e->body, .attributes = e->attributes, .tag = e->tag, .group = e->group};
    const struct net_address gateway = {.ip_len = 4};
    struct op_buffer record = {0};
    struct arena arena;
    struct rocketmq_call c = {.call.arena = &arena};
    const Rmq__Message *m;

    arena_init(&arena, ARENA_BYTES);
    m = rocketmq_message_show(&c, &stored, NULL);
    CHECK(m != NULL);
    record_write(&c, m, &(struct record_delivery){.topic = "t", .gateway = &gateway},
                 &record);
    CHECK(!record.failed && bytes_get_u32(record.data) == record.len);
    op_buffer_done(&record);
    arena_done(&arena);
}

static void fake_cluster(const struct op_request *request, call_done_fn done, void *ctx)
{
    static struct op_subscription subscription = {.queue = {(const uint8_t *)"t:g", 3}};
    static struct op_topic_info topic = {.subscriptions = &subscription,
                                         .subscription_count = 1};
    static struct op_queue_info queue;
    static struct op_publish_result published[LIMIT_BATCH];
    static struct op_send_result sent;
    struct op_reply reply = {.op = request->op};

    if (request->op == OP_TOPIC_SHOW) {
        reply.topic_list = (struct op_topic_list_reply){&topic, 1, false};
    } else if (request->op == OP_QUEUE_SHOW) {
        reply.queue_list = (struct op_queue_list_reply){&queue, 1, false};
    } else if (request->op == OP_SEND) {
        reply.send = (struct op_send_reply){.results = &sent, .count = 1};
    } else if (request->op == OP_PUBLISH) {
        CHECK(request->publish.count <= LIMIT_BATCH);
        for (uint32_t i = 0; i < request->publish.count; i++) {
            check_record(&request->publish.entries[i]);
            published[i].queues = 1;
        }
        reply.publish = (struct op_publish_reply){published, request->publish.count};
    }
    done(ctx, NULL, &reply);
}

static void on_answered(void *ctx, unsigned code, bool waited, bool gone, uint64_t us)
{
    (void)waited;
    (void)gone;
    (void)us;
    CHECK(code >= 200 && code < 600);
    ++*(unsigned *)ctx;
}

/* What the gateway writes, it can read. */
static void check_round_trip(const struct frame *f)
{
    struct op_buffer written = {0};
    struct frame_sizes sizes;
    struct frame again;
    struct arena arena;

    arena_init(&arena, ARENA_BYTES);
    frame_write_header(&written, f);
    CHECK(!written.failed);
    if (frame_measure(written.data, &sizes)) {
        CHECK(FRAME_PREFIX_BYTES + sizes.header == written.len);
        CHECK(f->field_count > 0 || frame_read_header(written.data, &arena, &again));
        CHECK(f->field_count > 0 ||
              (again.code == f->code && again.opaque == f->opaque));
    }
    arena_done(&arena);
    op_buffer_done(&written);
}

/* Returns whether it became a request. */
static bool take(struct remoting_connection *c, const uint8_t *data,
                 struct frame_sizes sizes, size_t arena_bytes)
{
    const size_t head_bytes = FRAME_PREFIX_BYTES + sizes.header;
    uint8_t *head = malloc(head_bytes); /* so that a read beyond it is seen */
    struct remoting_request *r = calloc(1, sizeof *r);
    bool readable;

    CHECK(head != NULL && r != NULL);
    *r = (struct remoting_request){.connection = c};
    arena_init(&r->arena, arena_bytes);
    DL_APPEND(c->requests, r);
    readable = frame_read_header(memcpy(head, data, head_bytes), &r->arena, &r->frame);
    free(head);
    if (!readable) {
        remoting_end(r);
        return false;
    }
    check_round_trip(&r->frame);
    r->frame.body = slice_of(data + head_bytes, sizes.body);
    progress_read(c, r->frame.body);
    remoting_dispatch(r, REMOTING_BODY_READ);
    remoting_admit(c->server);
    rocketmq_send_gathered(c->server->config.door);
    (void)deferred_run();
    return true;
}

static void run(const uint8_t *data, size_t size, size_t arena_bytes)
{
    static struct net net;
    static struct listener listener = {.net = &net};
    static struct rocketmq door = {
        .config = {.key_secret = "secret", .delay_levels = {1, {1000}}}};
    unsigned asked = 0, answered = 0;
    struct remoting server = {.config = {.listener = &listener,
                                         .door = &door,
                                         .answered = on_answered,
                                         .ctx = &answered},
                              .paused_until_ms = INT64_MAX};
    struct remoting_connection c = {.server = &server, .local.text = "127.0.0.1:9876"};
    struct frame_sizes sizes;

    while (size >= FRAME_PREFIX_BYTES && frame_measure(data, &sizes) &&
           sizes.header <= size - FRAME_PREFIX_BYTES) {
        const size_t rest = size - FRAME_PREFIX_BYTES - sizes.header;

        /* A mutation rarely keeps the lengths right. */
        sizes.body = sizes.body < rest ? sizes.body : (uint32_t)rest;
        asked += take(&c, data, sizes, arena_bytes);
        data += size - (rest - sizes.body);
        size = rest - sizes.body;
    }
    while (c.lanes != NULL) {
        lane_close(c.lanes, true);
    }
    remoting_end_pauses(&server);
    CHECK(answered == asked && c.requests == NULL && c.barrier == NULL);
    CHECK(c.working == 0 && c.working_bytes == 0);
    remoting_forget_producers(&c, NULL);
    rocketmq_consumers_done(&door.consumers);
    arena_done(&c.heartbeat);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    run(data, size, ARENA_BYTES);
    run(data, size, size > 0 ? crc32c(0, data, size) % 4096 : 0);
    return 0;
}
