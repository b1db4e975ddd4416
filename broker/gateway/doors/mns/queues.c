/* queues.c: make, change, show, delete and list queues.
 *
 *     create --there, with other attributes--> show: equal in what was asked for? */
#include "broker/base/mns_queue.h"
#include "broker/gateway/doors/mns/listing.h"
#include "broker/gateway/doors/mns/operations.h"
#include "broker/gateway/codec/pairs.h"
#include "proto/limits.h"
#include "raftlog/rules/undecided.h"

#include <stdio.h>
#include <string.h>

struct setting {
    const char *name;
    const char *native;
    int64_t low, high;
    int64_t scale; /* native units in one of theirs */
    int64_t otherwise;
};

static const struct setting settings[] = {
    {"DelaySeconds", "delay", 0, 604800, 1000, 0},
    {"MaximumMessageSize", "max_message_bytes", 1024, LIMIT_MESSAGE_BYTES, 1, 65536},
    {"MessageRetentionPeriod", "retention", 60, 31536000, 1000, 345600},
    {"VisibilityTimeout", "lease", 1, 43200, 1000, 30},
    {"PollingWaitSeconds", "wait", 0, 30, 1000, 0},
};

#define SETTINGS (sizeof settings / sizeof settings[0])

/* What was asked for; of a new queue also the defaults of MNS. */
static bool write_settings(const struct mns_call *c, bool create, struct pairs *out,
                           struct mns_refusal *refusal)
{
    for (size_t i = 0; i < SETTINGS; i++) {
        const struct setting *s = &settings[i];
        struct slice text = xml_find_text(c->input, s->name);
        int64_t value = s->otherwise;

        if (!mns_number(text, s->name, s->low, s->high, &value, refusal)) {
            return false;
        }
        if (text.len > 0 || create) {
            pairs_number(out, s->native, value * s->scale);
        }
    }
    return true;
}

static int64_t value_of(const struct setting *s, const struct op_queue_info *queue)
{
    int64_t value = pairs_find_number(queue->attributes, s->native) / s->scale;

    /* Without a retention messages stay: that is the longest there is to say. */
    return value == 0 && s->low > 0 ? s->high : value;
}

static void created(struct mns_call *c, unsigned code)
{
    http_add_header(c->call.http, "Location", mns_url(c, "queues", c->name));
    mns_done(c, code);
}

static void compare(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_queue_info *queue = &reply->queue_list.queues[0];
    struct mns_refusal refusal;

    for (size_t i = 0; i < SETTINGS; i++) {
        const struct setting *s = &settings[i];
        int64_t there = value_of(s, queue);
        int64_t wanted = there;

        if (!mns_number(xml_find_text(c->input, s->name), s->name, s->low, s->high,
                        &wanted, &refusal) ||
            wanted != there) {
            mns_refuse_with(c, MNS_FAULT_QUEUE_EXISTS,
                            "a queue with this name already exists with a different "
                            "%s",
                            s->name);
            return;
        }
    }
    created(c, 204);
}

static void on_created(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->name};

    if (reply != NULL) {
        created(c, reply->queue_create.existed ? 204 : 201);
    } else {
        call_send(&c->call, &show, compare);
    }
}

/* The attributes of the request; no data: the call was refused. */
static struct slice read_settings(struct mns_call *c, bool create)
{
    struct pairs attributes = {0};
    struct mns_refusal refusal;
    struct slice map;

    if (!write_settings(c, create, &attributes, &refusal)) {
        pairs_drop(&attributes);
        mns_refuse(c, &refusal);
        return (struct slice){0};
    }
    if (!call_keep_pairs(&c->call, &attributes, &map)) {
        return (struct slice){0};
    }
    return map.len > 0 ? map : PAIRS_NONE;
}

/* Both are given on purpose: a long delay beside the default retention is no transaction. */
static bool is_for_transactions(const struct mns_call *c, struct slice attributes)
{
    return xml_find_text(c->input, "MessageRetentionPeriod").len > 0 &&
           pairs_find_number(attributes, "delay") >
               pairs_find_number(attributes, "retention");
}

void mns_queue_create(struct mns_call *c)
{
    struct op_request request = {
        .op = OP_QUEUE_CREATE,
        .queue_create = {.queue = c->name, .attributes = read_settings(c, true)}};
    struct pairs labels = {0};

    if (request.queue_create.attributes.data == NULL) {
        return;
    }
    if (is_for_transactions(c, request.queue_create.attributes)) {
        pairs_text(&labels, UNDECIDED_LABEL, slice_text("yes"));
    }
    if (call_keep_pairs(&c->call, &labels, &request.queue_create.labels)) {
        call_expect(&c->call, &request, HF_E_QUEUE_EXISTS, on_created);
    }
}

void mns_queue_change(struct mns_call *c)
{
    struct op_request request = {
        .op = OP_QUEUE_SET,
        /* In MNS, a shorter retention deletes messages without asking. */
        .queue_set = {
            .queue = c->name, .attributes = read_settings(c, false), .force = true}};

    if (request.queue_set.attributes.data != NULL) {
        call_send(&c->call, &request, mns_answer_empty);
    }
}

void mns_queue_delete(struct mns_call *c)
{
    struct op_request request = {.op = OP_QUEUE_DELETE,
                                 .queue_delete = {.queue = c->name, .force = true}};

    call_expect(&c->call, &request, HF_E_QUEUE_NOT_FOUND, mns_answer_empty);
}

/* ---- show and list ---- */

static void write_queue(const struct op_queue_info *queue, struct op_buffer *body)
{
    xml_text(body, "QueueName", queue->name);
    xml_number(body, "CreateTime", queue->created_at / 1000);
    xml_number(body, "LastModifyTime", queue->changed_at / 1000);
    for (size_t i = 0; i < SETTINGS; i++) {
        xml_number(body, settings[i].name, value_of(&settings[i], queue));
    }
    xml_number(body, "ActiveMessages", (int64_t)queue->ready);
    xml_number(body, "InactiveMessages", (int64_t)queue->leased);
    xml_number(body, "DelayMessages", (int64_t)queue->scheduled);
    xml_text(body, "LoggingEnabled", slice_text("False"));
}

static void shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct op_buffer body = {0};

    mns_open(&body, "Queue");
    write_queue(&reply->queue_list.queues[0], &body);
    xml_close(&body, "Queue");
    mns_answer(c, 200, &body);
}

void mns_queue_show(struct mns_call *c)
{
    struct op_request request = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->name};

    call_send(&c->call, &request, shown);
}

/* The queues of HTTP subscriptions are hidden, so a page may take several requests. */
struct page {
    struct listing asked;
    struct op_buffer body;
    int64_t count;
    char shown[LIMIT_QUEUE_NAME + 1]; /* the last queue in the body */
    char seen[LIMIT_QUEUE_NAME + 1];  /* the last one in a reply */
};

/* False: the page is full. */
static bool add_to_page(struct mns_call *c, struct page *p,
                        const struct op_queue_info *queue)
{
    (void)snprintf(p->seen, sizeof p->seen, "%.*s", (int)queue->name.len,
                   (const char *)queue->name.data);
    if (mns_queue_prefix_len(queue->name) > 0) {
        return true;
    }
    if (p->count++ == p->asked.limit) {
        xml_text(&p->body, "NextMarker", slice_text(p->shown));
        return false;
    }
    xml_open(&p->body, "Queue");
    xml_text(&p->body, "QueueURL", slice_text(mns_url(c, "queues", queue->name)));
    if (p->asked.whole) {
        write_queue(queue, &p->body);
    }
    xml_close(&p->body, "Queue");
    memcpy(p->shown, p->seen, sizeof p->shown);
    return true;
}

static void ask_for_queues(struct mns_call *c, struct slice after, int64_t limit);

static void listed(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct page *p = c->state;
    bool has_room = true;

    if (reply == NULL) {
        op_buffer_done(&p->body);
        call_refuse(&c->call, error);
        return;
    }
    for (uint32_t i = 0; i < reply->queue_list.count && has_room; i++) {
        has_room = add_to_page(c, p, &reply->queue_list.queues[i]);
    }
    if (has_room && reply->queue_list.more) {
        ask_for_queues(c, slice_text(p->seen), LIMIT_LIST);
    } else {
        struct op_buffer body = p->body; /* the response frees the page */

        xml_close(&body, "Queues");
        mns_answer(c, 200, &body);
    }
}

static void ask_for_queues(struct mns_call *c, struct slice after, int64_t limit)
{
    const struct page *p = c->state;
    const struct op_request request = {
        .op = OP_QUEUE_LIST,
        .queue_list = {.prefix = p->asked.prefix,
                       .after = after,
                       .limit = limit < LIMIT_LIST ? (uint32_t)limit : LIMIT_LIST}};

    call_try(&c->call, &request, listed, c);
}

void mns_queue_list(struct mns_call *c)
{
    struct page *p = call_alloc(&c->call, sizeof *p);

    if (p != NULL && mns_listing_read(c, &p->asked)) {
        c->state = p;
        mns_open(&p->body, "Queues");
        ask_for_queues(c, p->asked.after, p->asked.limit + 1);
    }
}
