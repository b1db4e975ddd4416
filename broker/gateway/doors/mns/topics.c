/* topics.c: make, change, show, delete and list topics.
 *
 * A topic has one setting of its own in MNS, the largest message; queues decide that here,
 * so it is kept as a label, and told again. */
#include "broker/gateway/doors/mns/endpoint.h"
#include "broker/gateway/doors/mns/listing.h"
#include "broker/gateway/doors/mns/operations.h"
#include "broker/gateway/codec/pairs.h"

#include <stdio.h>

#define SIZE_LABEL "mns.size"
#define SIZE_NAME  "MaximumMessageSize"
#define SIZE       65536
#define RETENTION  86400 /* what the service says of its topics */

/* The size that was asked for; `otherwise` if none was. */
static bool read_size(const struct mns_call *c, int64_t otherwise, int64_t *out,
                      struct mns_refusal *refusal)
{
    *out = otherwise;
    return mns_number(xml_find_text(c->input, SIZE_NAME), SIZE_NAME, 1024, SIZE, out,
                      refusal);
}

static int64_t size_of(const struct op_topic_info *topic)
{
    struct pack_scalar value;
    int64_t size = SIZE;
    struct mns_refusal ignored;

    if (pairs_find(topic->labels, SIZE_LABEL, &value)) {
        (void)mns_number(value.bytes, SIZE_NAME, 0, INT32_MAX, &size, &ignored);
    }
    return size;
}

static void topic_created(struct mns_call *c, unsigned code)
{
    http_add_header(c->call.http, "Location", mns_url(c, "topics", c->name));
    mns_done(c, code);
}

static void label_set(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    topic_created(ctx, 201);
}

static void set_size(struct mns_call *c, int64_t size, call_reply_fn done)
{
    struct op_request request = {.op = OP_TOPIC_LABEL, .topic_label.topic = c->name};
    struct pairs labels = {0};

    pairs_text(&labels, SIZE_LABEL,
               slice_text(arena_print(c->call.arena, "%lld", (long long)size)));
    if (call_keep_pairs(&c->call, &labels, &request.topic_label.labels)) {
        call_send(&c->call, &request, done);
    }
}

/* ---- create ---- */

/* The time limits of a create and a show. */
#define RETRY_WINDOW_MS 20000

static void existing_shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    int64_t there = size_of(&reply->topic_list.topics[0]);
    struct mns_refusal refusal;
    int64_t size;

    if (read_size(c, there, &size, &refusal) && size == there) {
        topic_created(c, 204);
        return;
    }
    mns_refuse_with(
        c, MNS_FAULT_TOPIC_EXISTS,
        "a topic with this name already exists with a different " SIZE_NAME);
}

/* The create was retried, so the topic that it found may be its own. */
static void retried_shown(void *ctx, const struct op_reply *reply)
{
    const struct op_topic_info *topic = &reply->topic_list.topics[0];
    struct mns_call *c = ctx;
    struct mns_refusal ignored;
    int64_t size;

    (void)read_size(c, SIZE, &size, &ignored); /* it was sound before */
    if (size != SIZE && size_of(topic) == SIZE &&
        reply->stamp.cluster_ms - topic->created_at <= RETRY_WINDOW_MS) {
        set_size(c, size, label_set);
    } else {
        existing_shown(c, reply);
    }
}

static void on_created(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct op_request show = {.op = OP_TOPIC_SHOW, .topic_show.topic = c->name};
    struct mns_refusal ignored;
    int64_t size;

    (void)read_size(c, SIZE, &size, &ignored); /* it was sound before */
    if (reply->existed.existed) {
        call_send(&c->call, &show, c->call.retried ? retried_shown : existing_shown);
    } else if (size == SIZE) {
        topic_created(c, 201);
    } else {
        set_size(c, size, label_set);
    }
}

void mns_topic_create(struct mns_call *c)
{
    struct op_request request = {.op = OP_TOPIC_CREATE, .topic_create.topic = c->name};
    struct mns_refusal refusal;
    int64_t size;

    if (!read_size(c, SIZE, &size, &refusal)) {
        mns_refuse(c, &refusal);
    } else {
        call_send(&c->call, &request, on_created);
    }
}

void mns_topic_change(struct mns_call *c)
{
    struct op_request show = {.op = OP_TOPIC_SHOW, .topic_show.topic = c->name};
    struct mns_refusal refusal;
    int64_t size;

    if (!read_size(c, 0, &size, &refusal)) {
        mns_refuse(c, &refusal);
    } else if (size == 0) {
        call_send(&c->call, &show,
                  mns_answer_empty); /* nothing changes, but it must be there */
    } else {
        set_size(c, size, mns_answer_empty);
    }
}

/* ---- delete, show, list ---- */

/* Also if it was gone already: the first attempt may have been interrupted. */
static void deleted(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    endpoint_delete_all(ctx);
}

void mns_topic_delete(struct mns_call *c)
{
    struct op_request request = {.op = OP_TOPIC_DELETE,
                                 .topic_delete = {.topic = c->name, .force = true}};

    call_expect(&c->call, &request, HF_E_NOT_FOUND, deleted);
}

static void write_topic(const struct op_topic_info *topic, struct op_buffer *body)
{
    xml_text(body, "TopicName", topic->name);
    xml_number(body, "CreateTime", topic->created_at / 1000);
    xml_number(body, "LastModifyTime", topic->created_at / 1000);
    xml_number(body, SIZE_NAME, size_of(topic));
    xml_number(body, "MessageRetentionPeriod", RETENTION);
    xml_number(body, "MessageCount", (int64_t)topic->published);
    xml_text(body, "LoggingEnabled", slice_text("False"));
}

static void shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct op_buffer body = {0};

    mns_open(&body, "Topic");
    write_topic(&reply->topic_list.topics[0], &body);
    xml_close(&body, "Topic");
    mns_answer(c, 200, &body);
}

void mns_topic_show(struct mns_call *c)
{
    struct op_request request = {.op = OP_TOPIC_SHOW, .topic_show.topic = c->name};

    call_send(&c->call, &request, shown);
}

static void listed(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_topic_list_reply *list = &reply->topic_list;
    const struct listing *l = c->state;
    struct op_buffer body = {0};

    mns_open(&body, "Topics");
    for (uint32_t i = 0; i < list->count; i++) {
        xml_open(&body, "Topic");
        xml_text(&body, "TopicURL",
                 slice_text(mns_url(c, "topics", list->topics[i].name)));
        if (l->whole) {
            write_topic(&list->topics[i], &body);
        }
        xml_close(&body, "Topic");
    }
    if (list->more) {
        xml_text(&body, "NextMarker", list->topics[list->count - 1].name);
    }
    xml_close(&body, "Topics");
    mns_answer(c, 200, &body);
}

void mns_topic_list(struct mns_call *c)
{
    struct op_request request = {.op = OP_TOPIC_LIST};
    struct listing *l = call_alloc(&c->call, sizeof *l);

    if (l == NULL || !mns_listing_read(c, l)) {
        return;
    }
    c->state = l;
    request.topic_list = (struct op_topic_list){
        .prefix = l->prefix, .after = l->after, .limit = (uint32_t)l->limit};
    call_send(&c->call, &request, listed);
}
