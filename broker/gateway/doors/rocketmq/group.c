/* group.c: see group.h.
 *
 * Several clients may make the same group at once, and a producer the queue that holds. So
 * after each change it is looked at again, until nothing is missing:
 *
 *     topic --> queue there? --no--> make it --.
 *      ^            |                          v
 *      |            `--yes--> subscribes? --no--> subscribe --.
 *      |                          |                           |
 *      `--------------------------+---------------------------'
 *                                 `--yes--> does a queue hold? take it over */
#include "broker/gateway/doors/rocketmq/group.h"

#include "broker/gateway/codec/pairs.h"
#include "broker/gateway/doors/rocketmq/move.h"
#include "proto/clock.h"
#include "proto/limits.h"

#include <stdio.h>

#define ROUNDS_MAX 8u
#define KNOWN      1024u
#define KNOWN_MS   60000

/* What no consumer's filter takes stays in the queue. */
#define RETENTION_MS (7 * 86400000ll)

struct finding {
    struct group group;
    group_fn done;
    int64_t until_ms;
    unsigned rounds;
    bool subscribed;
    bool holds; /* a queue holds for the first group */
};

/* ---- what was found ---- */

static struct known {
    char queue[LIMIT_QUEUE_NAME + 1];
    bool fifo, held;
    int64_t until_ms;
} known[KNOWN];

static struct known *place_of(const struct names *names)
{
    uint32_t hash = 2166136261u;

    for (uint32_t i = 0; i < names->queue.len; i++) {
        hash = (hash ^ names->queue.data[i]) * 16777619u;
    }
    return &known[hash % KNOWN];
}

static void remember(const struct group *group)
{
    struct known *k = place_of(&group->names);

    (void)snprintf(k->queue, sizeof k->queue, "%.*s", (int)group->names.queue.len,
                   (const char *)group->names.queue.data);
    k->fifo = group->fifo;
    k->held = group->held;
    k->until_ms = clock_wall_ms() + KNOWN_MS;
}

void rocketmq_group_forget(const struct names *names)
{
    place_of(names)->until_ms = 0;
}

void rocketmq_group_recall(struct rocketmq_call *c, const struct names *names,
                           int64_t until_ms, group_fn done)
{
    const struct known *k = place_of(names);
    struct group group = {.names = *names, .fifo = k->fifo, .held = k->held};

    if (k->until_ms > clock_wall_ms() &&
        slice_equal(slice_text(k->queue), names->queue)) {
        done(c, &group);
    } else {
        rocketmq_group_find(c, names, until_ms, done);
    }
}

/* ---- find and make ---- */

static void look(struct rocketmq_call *c);

static void finish(struct rocketmq_call *c)
{
    const struct finding *f = c->group;

    if (!f->group.moving) {
        remember(&f->group);
    }
    f->done(c, &f->group);
}

static void on_moved(struct rocketmq_call *c, bool moving)
{
    ((struct finding *)c->group)->group.moving = moving;
    finish(c);
}

static void look_again(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    look(ctx);
}

static void on_made(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;

    if (reply == NULL) {
        call_refuse(&c->call, error);
    } else {
        look(c);
    }
}

static void add_text(struct pairs *p, const char *name, const char *text)
{
    pairs_text(p, name, slice_text(text));
}

/* What a queue with consumers has. */
static void add_retries(struct pairs *attributes, struct slice dead)
{
    pairs_number(attributes, "retention", RETENTION_MS);
    pairs_number(attributes, "max_failures", GROUP_ATTEMPTS);
    add_text(attributes, "retry", "steps");
    add_text(attributes, "retry_steps", GROUP_RETRIES);
    pairs_number(attributes, "retry_jitter", 0);
    pairs_text(attributes, "dead_letter", dead);
}

static void make(struct rocketmq_call *c, struct slice queue, struct pairs *attributes,
                 struct pairs *labels, call_done_fn done)
{
    pairs_number(attributes, "max_message_bytes", LIMIT_MESSAGE_BYTES);
    add_text(attributes, "on_delay_overflow", "deliver_now");
    call_ensure_queue(&c->call, queue, attributes, labels, done, c);
}

static void on_dead_made(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;
    struct pairs attributes = {0}, labels = {0};

    if (reply == NULL) {
        call_refuse(&c->call, error);
        return;
    }
    add_retries(&attributes, f->group.names.dead);
    make(c, f->group.names.queue, &attributes, &labels, on_made);
}

static void subscribe(struct rocketmq_call *c, struct slice topic, struct slice queue)
{
    const struct op_request request = {
        .op = OP_TOPIC_SUBSCRIBE, .topic_subscribe = {.topic = topic, .queue = queue}};

    call_send(&c->call, &request, look_again);
}

/* ---- the queue that held messages before ---- */

/* Another client of the group may have been faster. */
static void on_let_go(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct finding *f = c->group;

    (void)reply;
    f->group.held = true;
    rocketmq_move_go_on(c, &f->group.names, slice_text(MOVE_WANTED), f->until_ms,
                        on_moved);
}

/* Where a policy overrides an attribute, the queue keeps those that it has. */
static void let_go(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;
    const struct op_request request = {
        .op = OP_TOPIC_UNSUBSCRIBE,
        .topic_unsubscribe = {f->group.names.topic, f->group.names.held}};

    (void)reply;
    call_expect(&c->call, &request, HF_E_NOT_FOUND, on_let_go);
}

/* What fails there is treated as in the group's own queue. Who may not manage queues comes
 * without what was held. */
static void on_noted(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;
    const struct op_request request = {
        .op = OP_QUEUE_SET,
        .queue_set = {.queue = f->group.names.held, .attributes = f->group.attributes}};

    if (reply != NULL) {
        call_expect(&c->call, &request, HF_E_INVALID_ARGUMENT, let_go);
    } else if (error->status == HF_E_ACCESS_DENIED) {
        finish(c);
    } else {
        call_refuse(&c->call, error);
    }
}

/* First it is written down who receives from it, then it gets nothing more, then its
 * messages move. */
static void take_over(struct rocketmq_call *c)
{
    const struct finding *f = c->group;
    struct pairs labels = {0};

    pairs_text(&labels, GROUP_LABEL_HELD, f->group.names.held);
    pairs_text(&labels, MOVE_LABEL, slice_text(MOVE_WANTED));
    rocketmq_set_labels(c, f->group.names.queue, &labels, on_noted, c);
}

/* ---- one round ---- */

static void on_queue(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct finding *f = c->group;
    struct pairs attributes = {0}, labels = {0};
    struct pack_scalar value;

    if (reply == NULL && f->group.names.topic.data == NULL) {
        rocketmq_refuse(c, CODE_TOPIC_NOT_FOUND, "there are no dead letters of it");
    } else if (reply == NULL) {
        make(c, f->group.names.dead, &attributes, &labels, on_dead_made);
    } else if (f->group.names.topic.data != NULL && !f->subscribed) {
        subscribe(c, f->group.names.topic, f->group.names.queue);
    } else {
        const struct op_queue_info *queue = &reply->queue_list.queues[0];

        f->group.attributes = queue->attributes;
        if (!call_keep(&c->call, &f->group.attributes)) {
            return;
        }
        f->group.held = pairs_find(queue->labels, GROUP_LABEL_HELD, &value);
        f->group.fifo = pairs_find(queue->labels, GROUP_LABEL_FIFO, &value) &&
                        slice_equal(value.bytes, slice_text("yes"));
        if (f->holds) {
            take_over(c);
        } else if (f->group.names.topic.data != NULL &&
                   pairs_find(queue->labels, MOVE_LABEL, &value) &&
                   value.type == PACK_TEXT) {
            rocketmq_move_go_on(c, &f->group.names, value.bytes, f->until_ms, on_moved);
        } else {
            finish(c);
        }
    }
}

static void look_at_queue(struct rocketmq_call *c)
{
    const struct finding *f = c->group;
    const struct op_request request = {.op = OP_QUEUE_SHOW,
                                       .queue_show.queue = f->group.names.queue};

    call_expect(&c->call, &request, HF_E_QUEUE_NOT_FOUND, on_queue);
}

static bool subscribes(const struct op_topic_info *topic, struct slice queue)
{
    for (uint32_t i = 0; i < topic->subscription_count; i++) {
        if (slice_equal(topic->subscriptions[i].queue, queue)) {
            return true;
        }
    }
    return false;
}

static void on_topic(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct finding *f = c->group;

    f->subscribed = subscribes(&reply->topic_list.topics[0], f->group.names.queue);
    f->holds = subscribes(&reply->topic_list.topics[0], f->group.names.held);
    look_at_queue(c);
}

static void look(struct rocketmq_call *c)
{
    struct finding *f = c->group;
    const struct op_request request = {.op = OP_TOPIC_SHOW,
                                       .topic_show.topic = f->group.names.topic};

    if (f->rounds++ == ROUNDS_MAX) {
        rocketmq_refuse(c, CODE_TIMEOUT, "somebody else changes this group: try again");
    } else if (f->group.names.topic.data == NULL) {
        look_at_queue(c);
    } else {
        call_send(&c->call, &request, on_topic);
    }
}

void rocketmq_group_find(struct rocketmq_call *c, const struct names *names,
                         int64_t until_ms, group_fn done)
{
    struct finding *f = call_alloc(&c->call, sizeof *f);

    if (f != NULL) {
        f->group.names = *names;
        f->done = done;
        f->until_ms = until_ms;
        c->group = f;
        look(c);
    }
}

/* ---- hold ----
 *
 *     topic --nobody subscribes--> make the queue --> subscribe --> topic
 *      `-- others do: end the subscription, if both do */

struct holding {
    struct names names;
    void (*done)(struct rocketmq_call *c);
    bool made;
};

static void hold_look(struct rocketmq_call *c);

static void on_held(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct holding *h = c->group;

    (void)reply;
    h->done(c);
}

static void hold_look_again(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    hold_look(ctx);
}

static void on_hold_made(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct holding *h = c->group;
    const struct op_request request = {
        .op = OP_TOPIC_SUBSCRIBE,
        .topic_subscribe = {h->names.topic, h->names.held, {0}}};

    if (reply == NULL) {
        call_refuse(&c->call, error);
        return;
    }
    h->made = true;
    call_send(&c->call, &request, hold_look_again);
}

static void on_hold_topic(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct holding *h = c->group;
    const struct op_topic_info *topic = &reply->topic_list.topics[0];
    const struct op_request request = {
        .op = OP_TOPIC_UNSUBSCRIBE,
        .topic_unsubscribe = {h->names.topic, h->names.held}};
    struct pairs attributes = {0}, labels = {0};

    if (topic->subscription_count == 0 && !h->made) {
        pairs_text(&labels, "rocketmq.topic", h->names.topic);
        pairs_number(&attributes, "retention", RETENTION_MS);
        make(c, h->names.held, &attributes, &labels, on_hold_made);
    } else if (topic->subscription_count > 1 && h->made &&
               subscribes(topic, h->names.held)) {
        call_expect(&c->call, &request, HF_E_NOT_FOUND, on_held);
    } else {
        h->done(c);
    }
}

static void hold_look(struct rocketmq_call *c)
{
    const struct holding *h = c->group;
    const struct op_request request = {.op = OP_TOPIC_SHOW,
                                       .topic_show.topic = h->names.topic};

    call_send(&c->call, &request, on_hold_topic);
}

void rocketmq_group_hold(struct rocketmq_call *c, const struct names *names,
                         void (*done)(struct rocketmq_call *c))
{
    struct holding *h = call_alloc(&c->call, sizeof *h);

    if (h != NULL) {
        *h = (struct holding){.names = *names, .done = done};
        c->group = h;
        hold_look(c);
    }
}
