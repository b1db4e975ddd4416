/* group.c: see group.h.
 *
 * Several clients may make the same group at once. So after each change it is looked at again,
 * until nothing is missing:
 *
 *     topic --> queue there? --no--> make it --.
 *      ^            |                          v
 *      |            `--yes--> subscribes? --no--> subscribe --.
 *      |                          |                           |
 *      `--------------------------+---------------------------'
 *                                 `--yes--> does a queue hold? take it over */
#include "broker/gateway/doors/rocketmq/group.h"

#include "broker/base/creator.h"
#include "broker/base/log.h"
#include "broker/gateway/codec/pairs.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/move.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/clock.h"

#include <stdio.h>

#define ROUNDS_MAX 8u
#define KNOWN_MS   60000

struct finding {
    struct group group;
    group_fn done;
    int64_t until_ms;
    unsigned rounds;
    uint64_t history_messages; /* of its topic */
    bool asked_for_first; /* This call has asked the cluster for the whole history. */
    bool subscribed;
    /* It is no broadcasting consumer that begins with the next message. */
    bool wants_earlier;
    bool renewed; /* This call has told the cluster that the group is in use. */
    bool holds;   /* a queue holds for the first group, which this one can become */
    bool first;   /* its subscription has GROUP_LABEL_FIRST */
    bool copies;  /* otherwise: with copies of the first messages of a new topic */
};

/* ---- what was found ---- */

static struct known_group *place_of(const struct rocketmq_call *c,
                                    const struct names *names)
{
    return &c->door->groups[rocketmq_names_hash(names->queue) % DOOR_SLOTS];
}

static void remember(const struct rocketmq_call *c, const struct group *group)
{
    struct known_group *k = place_of(c, &group->names);

    (void)snprintf(k->queue, sizeof k->queue, "%.*s", (int)group->names.queue.len,
                   (const char *)group->names.queue.data);
    k->fifo = group->fifo;
    k->held = group->held;
    k->keeps = group->keeps;
    k->single = group->single;
    k->lacks_earlier = group->lacks_earlier;
    k->created_ms = group->created_ms;
    k->group = rocketmq_names_hash(group->names.group);
    k->until_ms = clock_wall_ms() + KNOWN_MS;
}

void rocketmq_group_forget(const struct rocketmq_call *c, const struct names *names)
{
    place_of(c, names)->until_ms = 0;
}

void rocketmq_group_recall(struct rocketmq_call *c, const struct names *names,
                           int64_t until_ms, group_fn done)
{
    const struct known_group *k = place_of(c, names);
    struct group group = {.names = *names,
                          .fifo = k->fifo,
                          .held = k->held,
                          .keeps = k->keeps,
                          .single = k->single,
                          .lacks_earlier = k->lacks_earlier,
                          .created_ms = k->created_ms};

    if (k->until_ms > clock_wall_ms() && !(k->lacks_earlier && names->from_first) &&
        k->group == rocketmq_names_hash(names->group) &&
        slice_equal(slice_text(k->queue), names->queue)) {
        done(c, &group);
    } else {
        rocketmq_group_find(c, names, until_ms, done);
    }
}

/* ---- find and make ---- */

static void look(struct rocketmq_call *c);
static void look_at_queue(struct rocketmq_call *c);

static void finish(struct rocketmq_call *c)
{
    const struct finding *f = c->group;

    if (!f->group.moving) {
        remember(c, &f->group);
    }
    f->done(c, &f->group);
}

static void on_moved(struct rocketmq_call *c, bool moving)
{
    ((struct finding *)c->group)->group.moving = moving;
    finish(c);
}

static void add_settings(struct pairs *attributes, enum group_part part)
{
    for (const struct group_setting *s = group_settings; s->name != NULL; s++) {
        if (s->part == part && s->text != NULL) {
            pairs_text(attributes, s->name, slice_text(s->text));
        } else if (s->part == part) {
            pairs_number(attributes, s->name, s->number);
        }
    }
}

/* Create a queue that takes every message of RocketMQ, unless it exists. Takes both maps. */
static void create_queue(struct rocketmq_call *c, struct slice queue,
                         struct pairs *attributes, struct pairs *labels,
                         call_done_fn done)
{
    add_settings(attributes, GROUP_ANY_QUEUE);
    call_ensure_queue(&c->call, queue, CREATOR_ROCKETMQ, attributes, labels, done, c);
}

void rocketmq_group_ensure_dead_letters(struct rocketmq_call *c, struct slice queue,
                                        call_done_fn done)
{
    struct op_request request = {.op = OP_QUEUE_CREATE,
                                 .queue_create = {.queue = queue, .ensure = true}};
    struct pairs attributes = {0};
    struct pairs labels = {0};

    add_settings(&attributes, GROUP_ANY_QUEUE);
    if (!call_keep_pairs(&c->call, &attributes, &request.queue_create.attributes)) {
        return;
    }
    pairs_text(&labels, CREATOR_LABEL, slice_text(CREATOR_ROCKETMQ));
    if (call_keep_pairs(&c->call, &labels, &request.queue_create.labels)) {
        call_try(&c->call, &request, done, c);
    }
}

/* For a queue that existed with other attributes, the reply is empty. */
static bool was_created(const struct op_reply *reply)
{
    return reply->op == OP_QUEUE_CREATE && !reply->existed.existed;
}

static void on_made(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;
    const struct names *names = &f->group.names;

    if (reply != NULL) {
        if (was_created(reply)) {
            log_line(LOG_INFO, "rocketmq",
                     "created a consumer group: topic=%.*s group=%.*s",
                     (int)names->topic.len, (const char *)names->topic.data,
                     (int)names->group.len, (const char *)names->group.data);
        }
        look(c);
    } else {
        call_refuse(&c->call, error);
    }
}

static void add_own_settings(struct pairs *attributes, const struct names *names)
{
    add_settings(attributes, GROUP_RETRYING);
    pairs_text(attributes, "dead_letter", names->dead);
}

static void on_dead_made(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;
    struct pairs attributes = {0}, labels = {0};

    if (reply == NULL) {
        call_refuse(&c->call, error);
    } else {
        add_own_settings(&attributes, &f->group.names);
        create_queue(c, f->group.names.queue, &attributes, &labels, on_made);
    }
}

/* A consumer that is connected keeps its group, also while it does not receive. */
static bool needs_renewal(const struct op_queue_info *queue)
{
    return queue->may_rest || queue->lag > 0 ||
           pairs_find_number(queue->attributes, "delete_unused_after") != 0;
}

/* A renewal that fails must not stop the consumer. The next lookup tries again. */
static void on_renewed(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    (void)error;
    if (reply != NULL && was_created(reply)) {
        look(ctx);
    } else {
        look_at_queue(ctx);
    }
}

/* An `ensure` counts as a use of the queue, and needs only the permission `receive`. The settings
 * matter only if the queue has just been deleted. */
static void renew(struct rocketmq_call *c, bool from_first)
{
    struct finding *f = c->group;
    struct op_request request = {.op = OP_QUEUE_CREATE,
                                 .queue_create = {.queue = f->group.names.queue,
                                                  .ensure = true,
                                                  .from_first = from_first}};
    struct pairs attributes = {0};

    f->renewed = true;
    f->asked_for_first |= from_first;
    add_settings(&attributes, GROUP_ANY_QUEUE);
    if (f->group.names.broadcasts) {
        add_settings(&attributes, GROUP_BROADCAST);
    } else {
        add_own_settings(&attributes, &f->group.names);
    }
    if (call_keep_pairs(&c->call, &attributes, &request.queue_create.attributes)) {
        call_try(&c->call, &request, on_renewed, c);
    }
}

static void refuse_unknown(struct rocketmq_call *c, const struct names *names)
{
    rocketmq_refuse(c, CODE_GROUP_NOT_FOUND,
                    "the consumer group does not exist: create it with "
                    "'holdfast group create %.*s %.*s'",
                    (int)names->topic.len, (const char *)names->topic.data,
                    (int)names->group.len, (const char *)names->group.data);
}

static void subscribe(struct rocketmq_call *c);

static void on_subscribed(void *ctx, const struct op_error *error,
                          const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct finding *f = c->group;

    if (reply != NULL || error->status == HF_E_IN_USE) { /* another group was first */
        look(c);
    } else if (f->copies && !f->holds && error->status == HF_E_ACCESS_DENIED) {
        rocketmq_warn(c->door, "a group does not get the first messages of a new topic",
                      rocketmq_text(c, error_message(error)), f->group.names.topic,
                      f->group.names.group);
        f->copies = false;
        subscribe(c);
    } else {
        call_refuse(&c->call, error);
    }
}

/* The same step ends the holding or makes the copies. So no message is missed
 * or comes twice, and only one group can be the first. */
static void subscribe(struct rocketmq_call *c)
{
    struct finding *f = c->group;
    const struct names *names = &f->group.names;
    struct op_topic_subscribe op = {.topic = names->topic, .queue = names->queue};
    struct pairs labels = {0};

    if (f->holds) {
        pairs_text(&labels, GROUP_LABEL_FIRST, slice_text("yes"));
        op.unique_label = slice_text(GROUP_LABEL_FIRST);
        op.replaces = names->held;
    } else if (f->copies) {
        op.copy_from = rocketmq_names_new(c, names);
    } else if (f->wants_earlier) {
        op.history = true;
        op.from_first = names->from_first || names->broadcasts;
    }
    f->renewed = true;
    if (call_keep_pairs(&c->call, &labels, &op.labels)) {
        call_try(&c->call,
                 &(struct op_request){.op = OP_TOPIC_SUBSCRIBE, .topic_subscribe = op},
                 on_subscribed, c);
    }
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

/* The attributes that say how a delivery is retried and dead-lettered. Others, such as the
 * retention, could delete what was held. False: the call was refused. */
static bool delivery_attributes(struct rocketmq_call *c, struct slice all,
                                struct slice *out)
{
    static const char *const names[] = {"lease",
                                        "max_lease_total",
                                        "strict_receipts",
                                        "max_failures",
                                        "max_failures_by",
                                        "dead_letter",
                                        "retry",
                                        "retry_initial",
                                        "retry_multiplier",
                                        "retry_max",
                                        "retry_jitter",
                                        "retry_steps",
                                        "max_inflight",
                                        "max_inflight_per_group",
                                        "on_group_dead",
                                        "single_active_consumer",
                                        "lease_backoff",
                                        "rate",
                                        "rate_period",
                                        "rate_burst",
                                        "group_rate"};
    struct pack_scalar value;
    struct pairs chosen = {0};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (!pairs_find(all, names[i], &value)) {
            pairs_nil(&chosen, names[i]);
        } else if (value.type == PACK_TEXT) {
            pairs_text(&chosen, names[i], value.bytes);
        } else if (value.type == PACK_BOOL) {
            pairs_flag(&chosen, names[i], value.boolean);
        } else {
            pairs_number(&chosen, names[i], (int64_t)value.number.value);
        }
    }
    return call_keep_pairs(&c->call, &chosen, out);
}

/* What fails there is treated as in the group's own queue. A consumer that may not manage
 * queues starts without what was held. */
static void on_noted(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;
    struct op_request request = {.op = OP_QUEUE_SET,
                                 .queue_set.queue = f->group.names.held};

    if (reply != NULL) {
        if (delivery_attributes(c, f->group.attributes,
                                &request.queue_set.attributes)) {
            call_expect(&c->call, &request, HF_E_INVALID_ARGUMENT, let_go);
        }
    } else if (error->status == HF_E_ACCESS_DENIED) {
        rocketmq_warn(c->door, "a consumer does not get the held messages",
                      "it lacks the manage permission on its group's queue",
                      f->group.names.topic, f->group.names.group);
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

/* ---- the reader of dead letters ---- */

static void refuse_second_reader(struct rocketmq_call *c)
{
    const struct finding *f = c->group;

    rocketmq_refuse(c, CODE_ILLEGAL_GROUP,
                    "another group reads these dead letters, and only one can: see the "
                    "label " GROUP_LABEL_READER " of the queue %.*s",
                    (int)f->group.names.queue.len,
                    (const char *)f->group.names.queue.data);
}

/* If the label cannot be written, only the memory of this gateway tells who reads. */
static void on_reader_noted(void *ctx, const struct op_error *error,
                            const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;
    const struct known_group *k = place_of(c, &f->group.names);

    if (reply != NULL || error->status == HF_E_VERSION_MISMATCH) {
        look(c);
    } else if (error->status != HF_E_ACCESS_DENIED) {
        call_refuse(&c->call, error);
    } else if (slice_equal(slice_text(k->queue), f->group.names.queue) &&
               k->group != rocketmq_names_hash(f->group.names.group) &&
               k->until_ms + KNOWN_MS > clock_wall_ms()) {
        refuse_second_reader(c);
    } else {
        finish(c);
    }
}

/* Of two groups that start at the same moment, only one can write the label. */
static void note_reader(struct rocketmq_call *c)
{
    const struct finding *f = c->group;
    struct op_request request = {
        .op = OP_QUEUE_SET,
        .queue_set = {.queue = f->group.names.queue, .attributes = PAIRS_NONE}};
    struct pairs labels = {0};
    struct pairs absent = {0};

    pairs_nil(&absent, GROUP_LABEL_READER);
    if (!call_keep_pairs(&c->call, &absent, &request.queue_set.if_labels)) {
        return;
    }
    pairs_text(&labels, GROUP_LABEL_READER, f->group.names.group);
    if (call_keep_pairs(&c->call, &labels, &request.queue_set.labels)) {
        call_try(&c->call, &request, on_reader_noted, c);
    }
}

static void check_reader(struct rocketmq_call *c, struct slice queue_labels)
{
    const struct finding *f = c->group;
    struct pack_scalar reader;

    if (!pairs_find(queue_labels, GROUP_LABEL_READER, &reader)) {
        note_reader(c);
    } else if (slice_equal(reader.bytes, f->group.names.group)) {
        finish(c);
    } else {
        refuse_second_reader(c);
    }
}

/* ---- one round ---- */

/* This only spares requests. The cluster decides by a stricter rule. */
static bool lacks_earlier(const struct finding *f, const struct op_queue_info *queue)
{
    return !f->asked_for_first && queue->acked_total == 0 &&
           queue->sent + queue->lag < f->history_messages;
}

static void on_queue(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct finding *f = c->group;
    struct pairs attributes = {0}, labels = {0};
    struct pack_scalar value;

    if (reply == NULL && f->group.names.topic.data == NULL) {
        rocketmq_refuse(c, CODE_TOPIC_NOT_FOUND, "the group has no dead-letter queue");
    } else if (reply == NULL && f->group.names.broadcasts) {
        pairs_text(&labels, "rocketmq.group", f->group.names.group);
        add_settings(&attributes, GROUP_BROADCAST);
        create_queue(c, f->group.names.queue, &attributes, &labels, on_made);
    } else if (reply == NULL && c->door->config.reject_unknown_groups) {
        refuse_unknown(c, &f->group.names);
    } else if (reply == NULL) {
        create_queue(c, f->group.names.dead, &attributes, &labels, on_dead_made);
    } else if (f->group.names.topic.data != NULL && !f->subscribed &&
               !reply->queue_list.queues[0]
                    .may_rest) { /* Such a group subscribes by itself. */
        f->copies = f->copies && reply->queue_list.queues[0].sent == 0;
        subscribe(c);
    } else if (f->group.names.topic.data != NULL && !f->renewed &&
               needs_renewal(reply->queue_list.queues)) {
        renew(c, false);
    } else if (f->group.names.from_first &&
               lacks_earlier(f, reply->queue_list.queues)) {
        renew(c, true);
    } else {
        const struct op_queue_info *queue = &reply->queue_list.queues[0];

        f->group.lacks_earlier = lacks_earlier(f, queue);
        f->group.created_ms = queue->created_at;
        f->group.attributes = queue->attributes;
        if (!call_keep(&c->call, &f->group.attributes)) {
            return;
        }
        f->group.single = pairs_find(queue->attributes, GROUP_SINGLE, &value) &&
                          value.type == PACK_BOOL && value.boolean;
        f->group.held = pairs_find(queue->labels, GROUP_LABEL_HELD, &value);
        f->group.fifo = pairs_has_text(queue->labels, GROUP_LABEL_FIFO, "yes");
        f->group.keeps = pairs_has_text(queue->labels, GROUP_LABEL_UNMATCHED, "keep");
        if (f->group.names.topic.data == NULL) {
            f->group.keeps = true; /* operators can still look at the others */
            check_reader(c, queue->labels);
        } else if (f->holds || (f->first && !f->group.held)) {
            take_over(c);
        } else if (pairs_find(queue->labels, MOVE_LABEL, &value) &&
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

static void read_subscriptions(const struct rocketmq_call *c,
                               const struct op_topic_info *topic)
{
    struct finding *f = c->group;
    const struct names *names = &f->group.names;
    bool may_be_first = !names->broadcasts, is_new = false;

    f->subscribed = f->holds = f->first = false;
    for (uint32_t i = 0; i < topic->subscription_count; i++) {
        const struct op_subscription *s = &topic->subscriptions[i];
        const bool own = slice_equal(s->queue, names->queue);

        if (pairs_has_text(s->labels, GROUP_LABEL_FIRST, "yes")) {
            may_be_first = f->first = own;
        }
        f->subscribed |= own;
        f->holds |= slice_equal(s->queue, names->held);
        is_new |= rocketmq_names_is_new(names, s->queue);
    }
    f->holds &= may_be_first;
    f->history_messages = topic->history_messages;
    f->wants_earlier = names->since_ms <= topic->created_at;
    f->copies = is_new && f->wants_earlier;
}

static void on_topic(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct finding *f = c->group;

    if (reply != NULL) {
        read_subscriptions(c, &reply->topic_list.topics[0]);
        look_at_queue(c);
    } else if (rocketmq_topic_may_create(c, &f->group.names)) {
        rocketmq_topic_create(c, &f->group.names, look);
    }
}

static void look(struct rocketmq_call *c)
{
    struct finding *f = c->group;
    const struct op_request request = {.op = OP_TOPIC_SHOW,
                                       .topic_show.topic = f->group.names.topic};

    if (f->rounds++ == ROUNDS_MAX) {
        rocketmq_refuse(c, CODE_TIMEOUT,
                        "the group is being changed by another "
                        "client: try again");
    } else if (f->group.names.topic.data == NULL) {
        look_at_queue(c);
    } else {
        call_expect(&c->call, &request, HF_E_NOT_FOUND, on_topic);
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
