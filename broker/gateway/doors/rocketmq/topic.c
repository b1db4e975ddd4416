/* topic.c: see topic.h. Every step can be repeated. */
#include "broker/gateway/doors/rocketmq/topic.h"

#include "broker/base/log.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/hold.h"
#include "broker/gateway/doors/rocketmq/warning.h"

#include <strings.h>

/* How long later groups get a topic's earlier messages. An operator may create a topic long before
 * its consumers start, so that period is RocketMQ's retention. */
#define FIRST_USE_MS 600000
#define REQUESTED_MS (3 * 86400000LL)
#define NEW_MESSAGES 10000
#define NEW_BYTES    (16 << 20)
#define SYSTEM_PREFIX                                                                  \
    "rmq_sys_" /* clients send their traces to such a topic if it has a route */

struct creation {
    const struct names *names;
    void (*done)(struct rocketmq_call *c);
    int64_t new_ms;
    void *caller; /* its c->group */
    bool keeps;   /* the queue for the first messages exists */
};

bool rocketmq_topic_may_create(struct rocketmq_call *c, const struct names *names)
{
    const char *topic = rocketmq_text(c, names->topic);
    const bool enabled = c->door->config.auto_create_topics;
    const char *why;

    if (enabled && !names->must_exist &&
        strncasecmp(topic, SYSTEM_PREFIX, strlen(SYSTEM_PREFIX)) != 0) {
        return true;
    }
    why = arena_print(
        c->call.arena,
        "there is no such topic: create it with 'holdfast topic create %s'%s", topic,
        enabled ? "" : ", or start the gateway with --auto-create-topics");
    if (c->log_topic == NULL) { /* clients report only "No route info of this topic" */
        rocketmq_warn(c->door, "rejected a client", why, names->topic,
                      (struct slice){0});
    }
    rocketmq_refuse(c, CODE_TOPIC_NOT_FOUND, "%s", why);
    return false;
}

static void finish(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct creation *t = c->group;

    (void)reply;
    c->group = t->caller;
    t->done(c);
}

static void log_creation(struct rocketmq_call *c, const struct op_reply *reply)
{
    const struct creation *t = c->group;

    if (!reply->existed.existed) {
        log_line(LOG_INFO, "rocketmq", "created a topic: topic=%s",
                 rocketmq_text(c, t->names->topic));
    }
}

/* ---- below cluster level 8 ----
 *
 * The queues come first, because other clients use the topic as soon as it exists. */

static void on_topic(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct creation *t = c->group;
    const struct op_request request = {
        .op = OP_TOPIC_SUBSCRIBE,
        .topic_subscribe = {.topic = t->names->topic,
                            .queue = rocketmq_names_new(c, t->names)}};

    log_creation(c, reply);
    if (t->keeps) {
        call_send(&c->call, &request, finish);
    } else {
        rocketmq_warn(c->door,
                      "only the first group gets the earlier messages of a new topic",
                      "later groups need cluster level 6, room for two queues, and a "
                      "creator with the manage permission on TOPIC:*",
                      t->names->topic, (struct slice){0});
        finish(c, NULL);
    }
}

/* A topic works without these queues, so it is also created if a permission or a policy forbids
 * them. */
static void create_topic(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct creation *t = c->group;

    t->keeps = reply != NULL;
    if (error != NULL && !error_is_client(error_kind_of(error->status))) {
        call_refuse(&c->call, error);
    } else {
        call_send(&c->call,
                  &(struct op_request){.op = OP_TOPIC_CREATE,
                                       .topic_create.topic = t->names->topic},
                  on_topic);
    }
}

static void on_held_queue(void *ctx, const struct op_error *error,
                          const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct creation *t = c->group;

    if (reply == NULL) {
        create_topic(c, error, NULL);
    } else {
        rocketmq_group_create_transient(c, rocketmq_names_new(c, t->names),
                                        NEW_MESSAGES, NEW_BYTES, t->new_ms,
                                        &(struct pairs){0}, create_topic);
    }
}

/* ---- creating ---- */

static void begin_history(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct creation *t = c->group;
    const struct op_request request = {.op = OP_TOPIC_HISTORY,
                                       .topic_history.topic = t->names->topic};

    log_creation(c, reply);
    /* If a budget has no room for it now, the first send asks again. */
    call_expect(&c->call, &request, HF_E_INVALID_ARGUMENT, finish);
}

static void begin(struct rocketmq_call *c)
{
    const struct creation *t = c->group;

    if (rocketmq_has_history(c)) {
        call_send(&c->call,
                  &(struct op_request){.op = OP_TOPIC_CREATE,
                                       .topic_create.topic = t->names->topic},
                  begin_history);
    } else if (rocketmq_has_level_6(c)) {
        rocketmq_hold_create_queue(c, t->names, false, on_held_queue);
    } else {
        create_topic(c, NULL, NULL);
    }
}

static void create(struct rocketmq_call *c, const struct names *names, int64_t new_ms,
                   void (*done)(struct rocketmq_call *c))
{
    struct creation *t = call_alloc(&c->call, sizeof *t);

    if (t != NULL) {
        *t = (struct creation){
            .names = names, .done = done, .new_ms = new_ms, .caller = c->group};
        c->group = t;
        rocketmq_learn_level(c, begin);
    }
}

void rocketmq_topic_create(struct rocketmq_call *c, const struct names *names,
                           void (*done)(struct rocketmq_call *c))
{
    if (rocketmq_topic_may_create(c, names)) {
        create(c, names, FIRST_USE_MS, done);
    }
}

void rocketmq_topic_create_requested(struct rocketmq_call *c, const struct names *names,
                                     void (*done)(struct rocketmq_call *c))
{
    create(c, names, REQUESTED_MS, done);
}
