/* away.c: see away.h. Every step can be repeated, and several clients may take it at once.
 *
 *     show the topic --> create and subscribe T:.away --> list the groups --> mark one
 *                                                                                |
 *                           let its dead-letter queue expire <-- unsubscribe <---' */
#include "broker/gateway/doors/rocketmq/away.h"

#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/limits.h"

/* A group counts as absent if a message has waited this long, and none is leased. */
#define ABSENT_MS 10000

struct room {
    struct rocketmq_call *call;
    const struct names *names;
    void (*done)(struct rocketmq_call *c);
    bool is_away;
    bool collects; /* T:.away subscribes. */
    bool repeated;
    uint32_t subscribers;
    uint32_t candidate_count;
    struct slice candidates[LIMIT_SUBSCRIPTIONS];
    struct slice chosen; /* One of the candidates; no data: none is absent. */
    int64_t waited_ms, created_ms;
    uint64_t received;
};

void rocketmq_away_mark(struct rocketmq_call *c, struct slice queue, bool away,
                        call_done_fn done, void *ctx)
{
    struct op_request request = {.op = OP_QUEUE_SET, .queue_set.queue = queue};
    struct pairs attributes = {0};
    struct pairs labels = {0};

    if (away) {
        pairs_number(&attributes, "delete_unused_after", GROUP_RETENTION_MS);
        pairs_text(&attributes, "delete_unused", slice_text("with_messages"));
    } else {
        pairs_nil(&attributes, "delete_unused_after");
        pairs_nil(&attributes, "delete_unused");
    }
    if (!call_keep_pairs(&c->call, &attributes, &request.queue_set.attributes)) {
        return;
    }
    if (away) {
        pairs_text(&labels, GROUP_LABEL_AWAY, slice_text("yes"));
    } else {
        pairs_nil(&labels, GROUP_LABEL_AWAY);
    }
    if (call_keep_pairs(&c->call, &labels, &request.queue_set.labels)) {
        call_try(&c->call, &request, done, ctx);
    }
}

/* True: a step has failed, and the caller has been told. */
static bool has_failed(const struct room *r, const struct op_error *error)
{
    if (error == NULL) {
        return false;
    }
    if (error_is_client(error_kind_of(error->status))) {
        rocketmq_warn(r->call->door, "cannot set an absent consumer group aside",
                      rocketmq_text(r->call, error_message(error)), r->names->topic,
                      (struct slice){0});
        r->done(r->call);
    } else {
        call_refuse(&r->call->call, error);
    }
    return true;
}

static struct slice group_of(const struct room *r, struct slice queue)
{
    const uint32_t skip = r->names->topic.len + 1;

    return slice_of(queue.data + skip, queue.len - skip);
}

/* ---- setting a group aside ---- */

static void look(struct room *r);

/* If the topic had no place for T:.away, it has one now, and a second group must go. */
static void finish(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    struct room *r = ctx;

    (void)error;
    (void)reply;
    if (r->collects || r->repeated) {
        r->done(r->call);
    } else {
        r->repeated = true;
        look(r);
    }
}

/* The cluster keeps a dead-letter queue while it has messages, or any queue names it. */
static void on_unsubscribed(void *ctx, const struct op_error *error,
                            const struct op_reply *reply)
{
    struct room *r = ctx;
    struct rocketmq_call *c = r->call;
    const struct slice group = group_of(r, r->chosen);
    struct op_request request = {.op = OP_QUEUE_SET};
    struct pairs attributes = {0};

    if (reply == NULL && error->status != HF_E_NOT_FOUND) {
        (void)has_failed(r, error);
        return;
    }
    rocketmq_warn(c->door, "set an absent consumer group aside",
                  "its topic has no room for another subscriber", r->names->topic,
                  group);
    rocketmq_group_forget(c, &(struct names){.queue = r->chosen});
    request.queue_set.queue = slice_text(arena_print(
        c->call.arena, "%.*s%s", (int)(r->names->dead.len - r->names->group.len),
        (const char *)r->names->dead.data, rocketmq_text(c, group)));
    pairs_number(&attributes, "delete_unused_after", GROUP_RETENTION_MS);
    if (call_keep_pairs(&c->call, &attributes, &request.queue_set.attributes)) {
        call_try(&c->call, &request, finish, r);
    }
}

static void on_marked(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct room *r = ctx;
    const struct op_request request = {
        .op = OP_TOPIC_UNSUBSCRIBE, .topic_unsubscribe = {r->names->topic, r->chosen}};

    (void)reply;
    if (!has_failed(r, error)) {
        call_try(&r->call->call, &request, on_unsubscribed, r);
    }
}

static void reject(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    const struct room *r = ctx;

    (void)reply;
    if (!has_failed(r, error)) {
        rocketmq_refuse(r->call, CODE_TOO_MANY_REQUESTS,
                        "the topic has reached the limit of %u subscriptions, and no "
                        "group is known to be absent: see 'holdfast group absent %s'",
                        LIMIT_SUBSCRIPTIONS, rocketmq_text(r->call, r->names->topic));
    }
}

/* ---- choosing the group ---- */

/* An empty queue proves nothing, unless this gateway has seen the group's consumers leave. */
static bool is_absent(const struct room *r, const struct op_queue_info *q)
{
    const struct names names = {.queue = q->name, .group = group_of(r, q->name)};

    return q->leased == 0 && q->paused == PAUSE_NONE && q->frozen_at == 0 &&
           q->rate_limited_until == 0 && !rocketmq_consumers_exist(r->call, &names) &&
           (q->oldest_ready_ms >= ABSENT_MS ||
            rocketmq_group_was_seen(r->call, &names));
}

static bool goes_first(const struct room *r, const struct op_queue_info *q)
{
    if (r->chosen.data == NULL || q->oldest_ready_ms != r->waited_ms) {
        return r->chosen.data == NULL || q->oldest_ready_ms > r->waited_ms;
    }
    return q->received != r->received ? q->received < r->received
                                      : q->created_at < r->created_ms;
}

static void consider(struct room *r, const struct op_queue_info *q)
{
    for (uint32_t i = 0; i < r->candidate_count; i++) {
        if (slice_equal(r->candidates[i], q->name) && is_absent(r, q) &&
            goes_first(r, q)) {
            r->chosen = r->candidates[i];
            r->waited_ms = q->oldest_ready_ms;
            r->received = q->received;
            r->created_ms = q->created_at;
        }
    }
}

static void list_groups(struct room *r, struct slice after);

static void on_listed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct room *r = ctx;
    const struct op_queue_list_reply *list;

    if (has_failed(r, error)) {
        return;
    }
    list = &reply->queue_list;
    for (uint32_t i = 0; i < list->count; i++) {
        consider(r, &list->queues[i]);
    }
    if (list->more && list->count > 0) {
        list_groups(r, list->queues[list->count - 1].name);
    } else if (r->chosen.data != NULL) {
        rocketmq_away_mark(r->call, r->chosen, true, on_marked, r);
    } else if (r->names->broadcasts || r->is_away) {
        reject(r, NULL, NULL);
    } else {
        rocketmq_away_mark(r->call, r->names->queue, true, reject, r);
    }
}

static void list_groups(struct room *r, struct slice after)
{
    struct op_request request = {
        .op = OP_QUEUE_LIST,
        .queue_list = {.prefix =
                           slice_of(r->names->queue.data, r->names->topic.len + 1),
                       .after = after,
                       .limit = LIMIT_LIST}};

    if (after.data == NULL || call_keep(&r->call->call, &request.queue_list.after)) {
        call_try(&r->call->call, &request, on_listed, r);
    }
}

/* ---- the queue that collects for them ---- */

static void on_collecting(void *ctx, const struct op_error *error,
                          const struct op_reply *reply)
{
    struct room *r = ctx;

    (void)reply;
    if (!has_failed(r, error)) {
        r->collects = true;
        list_groups(r, (struct slice){0});
    }
}

static void on_created(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct room *r = c->room;
    const struct op_request request = {
        .op = OP_TOPIC_SUBSCRIBE,
        .topic_subscribe = {.topic = r->names->topic,
                            .queue = rocketmq_names_away(c, r->names)}};

    (void)reply;
    if (has_failed(r, error)) {
        return;
    }
    if (r->collects || r->subscribers == LIMIT_SUBSCRIPTIONS) {
        list_groups(r, (struct slice){0});
    } else {
        call_try(&c->call, &request, on_collecting, r);
    }
}

/* A subscription that an operator has changed would come back without that change. */
static bool is_candidate(const struct room *r, const struct op_subscription *s)
{
    return pairs_has_text(s->labels, GROUP_LABEL_AUTOMATIC, "yes") &&
           rocketmq_names_is_group(r->names, s->queue) &&
           (s->filter.len == 0 || slice_equal(s->filter, slice_text("*"))) &&
           s->where.len == 0 && !s->fallback && !s->skippable;
}

static void on_topic(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct room *r = ctx;
    struct rocketmq_call *c = r->call;
    const struct op_topic_info *topic;
    bool subscribed = false;

    if (has_failed(r, error)) {
        return;
    }
    topic = &reply->topic_list.topics[0];
    r->subscribers = topic->subscription_count;
    r->candidate_count = 0;
    r->chosen = (struct slice){0};
    for (uint32_t i = 0; i < topic->subscription_count; i++) {
        const struct op_subscription *s = &topic->subscriptions[i];

        r->collects |= rocketmq_names_is_away(r->names, s->queue);
        subscribed |= slice_equal(s->queue, r->names->queue);
        if (is_candidate(r, s)) {
            r->candidates[r->candidate_count] = s->queue;
            if (!call_keep(&c->call, &r->candidates[r->candidate_count++])) {
                return;
            }
        }
    }
    if (subscribed || r->candidate_count == 0 ||
        r->subscribers + !r->collects < LIMIT_SUBSCRIPTIONS) {
        r->done(c);
    } else { /* A repeated create keeps the queue for another period. */
        rocketmq_group_create_history(c, rocketmq_names_away(c, r->names),
                                      GROUP_RETENTION_MS, on_created);
    }
}

static void look(struct room *r)
{
    const struct op_request request = {.op = OP_TOPIC_SHOW,
                                       .topic_show.topic = r->names->topic};

    call_try(&r->call->call, &request, on_topic, r);
}

void rocketmq_away_make_room(struct rocketmq_call *c, const struct names *names,
                             bool is_away, void (*done)(struct rocketmq_call *c))
{
    struct room *r = call_alloc(&c->call, sizeof *r);

    if (r == NULL) {
        return;
    }
    *r = (struct room){.call = c, .names = names, .done = done, .is_away = is_away};
    c->room = r;
    rocketmq_warn(
        c->door, "a topic is near its limit of subscribers",
        "list and delete the groups that have ended with 'holdfast group absent'",
        names->topic, (struct slice){0});
    look(r);
}
