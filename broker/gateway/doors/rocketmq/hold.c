/* hold.c: see hold.h.
 *
 *     show the topic --no group--> create the queue --> subscribe --> show the topic
 *                                             a group came meanwhile: unsubscribe <--' */
#include "broker/gateway/doors/rocketmq/hold.h"

#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/clock.h"
#include "proto/limits.h"

#define FRESH_MS 1000

struct holding {
    const struct names *names;
    void (*done)(struct rocketmq_call *c);
    bool subscribed; /* by this call */
    bool others;     /* queues that are not groups subscribe */
    bool denied;     /* it goes on without holding */
    bool ordered;
    bool fallback; /* one of them gets only what no ordinary subscription takes */
};

/* ---- topics that need nothing ---- */

static struct settled_topic *slot_of(const struct rocketmq_call *c,
                                     const struct names *names)
{
    return &c->door->settled[rocketmq_names_hash(names->topic) % DOOR_SLOTS];
}

bool rocketmq_hold_is_settled(const struct rocketmq_call *c, const struct names *names)
{
    const struct settled_topic *s = slot_of(c, names);

    return slice_equal(slice_of(s->topic, s->len), names->topic);
}

bool rocketmq_hold_is_fresh(const struct rocketmq_call *c, const struct names *names)
{
    return rocketmq_hold_is_settled(c, names) &&
           clock_mono_ms() - slot_of(c, names)->seen_ms < FRESH_MS;
}

bool rocketmq_hold_is_ordered(const struct rocketmq_call *c, const struct names *names)
{
    return rocketmq_hold_is_settled(c, names) && slot_of(c, names)->ordered;
}

static void settle(const struct rocketmq_call *c, const struct names *names,
                   bool denied, bool ordered)
{
    struct settled_topic *s = slot_of(c, names);

    memcpy(s->topic, names->topic.data, names->topic.len);
    s->len = names->topic.len;
    s->denied = denied;
    s->ordered = ordered;
    s->seen_ms = clock_mono_ms();
}

struct subscribers {
    bool group, held, fallback;
    bool others; /* any but T:.new, which nobody reads */
};

static struct subscribers subscribers_of(const struct names *names,
                                         const struct op_topic_info *topic)
{
    struct subscribers found = {0};

    for (uint32_t i = 0; topic != NULL && i < topic->subscription_count; i++) {
        const struct op_subscription *s = &topic->subscriptions[i];

        found.held = found.held || slice_equal(s->queue, names->held);
        found.group = found.group || rocketmq_names_is_group(names, s->queue);
        found.others = found.others || !rocketmq_names_is_new(names, s->queue);
        found.fallback = found.fallback || s->fallback;
    }
    return found;
}

void rocketmq_hold_note(const struct rocketmq_call *c, const struct names *names,
                        const struct op_topic_info *topic)
{
    struct subscribers found = subscribers_of(names, topic);

    if (topic != NULL && (rocketmq_has_history(c) || found.group || found.held)) {
        settle(c, names, false,
               pairs_has_text(topic->labels, HOLD_LABEL_ORDERED, "yes"));
    } else if (rocketmq_hold_is_settled(c, names)) {
        slot_of(c, names)->len = 0;
    }
}

/* ---- begin to hold ---- */

static void look(struct rocketmq_call *c);

static void finish(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct holding *h = c->group;

    (void)reply;
    settle(c, h->names, h->denied, h->ordered);
    h->done(c);
}

/* A producer that only feeds other queues needs no permission to create one, and no level
 * of the cluster that has labels. */
static void on_error(struct rocketmq_call *c, const struct op_error *error)
{
    struct holding *h = c->group;

    if (h->others && error_is_client(error_kind_of(error->status))) {
        rocketmq_warn(c->door, "messages are not held for the first consumer group",
                      rocketmq_text(c, error_message(error)), h->names->topic,
                      (struct slice){0});
        h->denied = true;
        finish(c, NULL);
    } else {
        call_refuse(&c->call, error);
    }
}

static void on_subscribed(void *ctx, const struct op_error *error,
                          const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct holding *h = c->group;

    if (reply == NULL) {
        on_error(c, error);
    } else {
        h->subscribed = true;
        look(c);
    }
}

static void on_created(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct holding *h = c->group;
    /* An ordinary subscription would take every message away from a fallback. */
    const struct op_request request = {.op = OP_TOPIC_SUBSCRIBE,
                                       .topic_subscribe = {.topic = h->names->topic,
                                                           .queue = h->names->held,
                                                           .fallback = h->fallback}};

    if (reply == NULL) {
        on_error(c, error);
    } else {
        call_try(&c->call, &request, on_subscribed, c);
    }
}

void rocketmq_hold_create_queue(struct rocketmq_call *c, const struct names *names,
                                bool shared, call_done_fn done)
{
    struct pairs attributes = {0}, labels = {0};

    pairs_text(&labels, "rocketmq.topic", names->topic);
    pairs_number(&attributes, "retention", GROUP_RETENTION_MS);
    if (shared) { /* a group may never come, and a full queue stops the topic */
        pairs_text(&attributes, "on_full", slice_text("delete_oldest"));
    }
    rocketmq_group_create_queue(c, names->held, &attributes, &labels, done);
}

static void on_topic(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct holding *h = c->group;
    const struct op_topic_info *topic =
        reply != NULL ? &reply->topic_list.topics[0] : NULL;
    const struct subscribers found = subscribers_of(h->names, topic);
    const struct op_request request = {
        .op = OP_TOPIC_UNSUBSCRIBE,
        .topic_unsubscribe = {h->names->topic, h->names->held}};

    if (topic == NULL) {
        rocketmq_topic_create(c, h->names, look);
        return;
    }
    h->ordered = pairs_has_text(topic->labels, HOLD_LABEL_ORDERED, "yes");
    /* Each commit looks at the topic, and must not repeat a rejected request. */
    h->denied = found.others && rocketmq_hold_is_settled(c, h->names) &&
                slot_of(c, h->names)->denied;
    if (!rocketmq_has_history(c) && !found.group && !found.held && !h->subscribed &&
        !h->denied) {
        h->others = found.others;
        h->fallback = found.fallback;
        rocketmq_hold_create_queue(c, h->names, h->others, on_created);
    } else if (found.group && found.held && h->subscribed) {
        call_expect(&c->call, &request, HF_E_NOT_FOUND, finish);
    } else {
        finish(c, NULL);
    }
}

static void look(struct rocketmq_call *c)
{
    const struct holding *h = c->group;
    /* With a history, the subscriptions do not matter, and resting groups make their list long. */
    const struct op_request request = {
        .op = OP_TOPIC_SHOW,
        .topic_show = {.topic = h->names->topic,
                       .limit = rocketmq_has_history(c) && !h->subscribed ? 1 : 0}};

    call_expect(&c->call, &request, HF_E_NOT_FOUND, on_topic);
}

void rocketmq_hold(struct rocketmq_call *c, const struct names *names,
                   void (*done)(struct rocketmq_call *c))
{
    struct holding *h = call_alloc(&c->call, sizeof *h);

    if (h != NULL) {
        *h = (struct holding){.names = names, .done = done};
        c->group = h;
        if (rocketmq_hold_is_settled(c,
                                     names)) { /* other sends need not look as well */
            slot_of(c, names)->seen_ms = clock_mono_ms();
        }
        rocketmq_learn_level(c, look);
    }
}
