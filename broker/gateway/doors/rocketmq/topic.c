/* topic.c: see topic.h. Every step can be repeated. */
#include "broker/gateway/doors/rocketmq/topic.h"

#include "broker/base/log.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/clock.h"

#include <strings.h>

#define FRESH_MS 1000
#define SYSTEM_PREFIX                                                                  \
    "rmq_sys_" /* clients send their traces to such a topic if it has a route */

struct creation {
    const struct names *names;
    void (*done)(struct rocketmq_call *c);
    void *caller; /* its c->group */
};

/* ---- topics that were seen ---- */

static struct known_topic *slot_of(const struct rocketmq_call *c,
                                   const struct names *names)
{
    return &c->door->topics[rocketmq_names_hash(names->topic) % DOOR_SLOTS];
}

bool rocketmq_topic_is_known(const struct rocketmq_call *c, const struct names *names)
{
    const struct known_topic *k = slot_of(c, names);

    return slice_equal(slice_of(k->topic, k->len), names->topic);
}

bool rocketmq_topic_is_fresh(const struct rocketmq_call *c, const struct names *names)
{
    return rocketmq_topic_is_known(c, names) &&
           clock_mono_ms() - slot_of(c, names)->seen_ms < FRESH_MS;
}

bool rocketmq_topic_is_ordered(const struct rocketmq_call *c, const struct names *names)
{
    return rocketmq_topic_is_known(c, names) && slot_of(c, names)->ordered;
}

void rocketmq_topic_note(const struct rocketmq_call *c, const struct names *names,
                         const struct op_topic_info *topic)
{
    struct known_topic *k = slot_of(c, names);

    if (topic != NULL) {
        memcpy(k->topic, names->topic.data, names->topic.len);
        k->len = names->topic.len;
        k->ordered = pairs_has_text(topic->labels, TOPIC_LABEL_ORDERED, "yes");
        k->seen_ms = clock_mono_ms();
    } else if (rocketmq_topic_is_known(c, names)) {
        k->len = 0;
    }
}

/* ---- creating ---- */

bool rocketmq_topic_may_create(struct rocketmq_call *c, const struct names *names)
{
    const char *topic = rocketmq_text(c, names->topic);
    const bool enabled = c->door->config.auto_create_topics;
    const char *why;

    if (enabled && strncasecmp(topic, SYSTEM_PREFIX, strlen(SYSTEM_PREFIX)) != 0) {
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

static void begin_history(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct creation *t = c->group;
    const struct op_request request = {.op = OP_TOPIC_HISTORY,
                                       .topic_history.topic = t->names->topic};

    if (!reply->existed.existed) {
        log_line(LOG_INFO, "rocketmq", "created a topic: topic=%s",
                 rocketmq_text(c, t->names->topic));
    }
    /* If a budget has no room for it now, the first send asks again. */
    call_expect(&c->call, &request, HF_E_INVALID_ARGUMENT, finish);
}

/* False: the call was refused. */
static bool begin(struct rocketmq_call *c, const struct names *names,
                  void (*done)(struct rocketmq_call *c))
{
    struct creation *t = call_alloc(&c->call, sizeof *t);

    if (t != NULL) {
        *t = (struct creation){.names = names, .done = done, .caller = c->group};
        c->group = t;
    }
    return t != NULL;
}

void rocketmq_topic_create(struct rocketmq_call *c, const struct names *names,
                           void (*done)(struct rocketmq_call *c))
{
    const struct op_request request = {.op = OP_TOPIC_CREATE,
                                       .topic_create.topic = names->topic};

    if (begin(c, names, done)) {
        call_send(&c->call, &request, begin_history);
    }
}

/* ---- finding ---- */

static void look(struct rocketmq_call *c);

static void on_topic(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct creation *t = c->group;

    if (reply != NULL) {
        rocketmq_topic_note(c, t->names, &reply->topic_list.topics[0]);
        finish(c, NULL);
    } else if (rocketmq_topic_may_create(c, t->names)) {
        rocketmq_topic_create(c, t->names, look);
    }
}

static void look(struct rocketmq_call *c)
{
    const struct creation *t = c->group;
    /* The subscriptions do not matter, and resting groups make their list long. */
    const struct op_request request = {
        .op = OP_TOPIC_SHOW, .topic_show = {.topic = t->names->topic, .limit = 1}};

    call_expect(&c->call, &request, HF_E_NOT_FOUND, on_topic);
}

void rocketmq_topic_ensure(struct rocketmq_call *c, const struct names *names,
                           void (*done)(struct rocketmq_call *c))
{
    if (rocketmq_topic_is_known(c, names)) { /* Other sends need not look as well. */
        slot_of(c, names)->seen_ms = clock_mono_ms();
    }
    if (begin(c, names, done)) {
        look(c);
    }
}
