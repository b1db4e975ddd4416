/* settings.c: Telemetry: clients say what they are, and take over what the answer says, the
 * zeros in it, too. So it has everything that they look at; the rest goes back as it
 * came. */
#include "broker/gateway/codec/pairs.h"
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/base/units.h"
#include "proto/limits.h"

#include <stdio.h>

enum { PUSH_CONSUMER = 2 };

/* As RocketMQ's own settings. */
#define SEND_ATTEMPTS 3
#define SEND_FIRST_MS 10
#define SEND_LAST_MS  1000
#define PUSH_BATCH    32
#define PUSH_WAIT_MS  20000

static void answer(struct rocketmq_call *c)
{
    Rmq__Command *command = (Rmq__Command *)c->input;

    command->status = rocketmq_status(c, CODE_OK, slice_text("OK"));
    command->check = NULL;
    rocketmq_answer(c, &command->base);
}

static Rmq__Retry *exponential(struct rocketmq_call *c, int32_t attempts,
                               int64_t first_ms, int64_t last_ms, int64_t multiplier)
{
    struct {
        Rmq__Retry retry;
        Rmq__Exponential steps;
    } *made = arena_get(c->call.arena, sizeof *made);

    if (made == NULL) {
        return NULL;
    }
    rmq__retry__init(&made->retry);
    rmq__exponential__init(&made->steps);
    made->steps.initial = rocketmq_time(c, first_ms);
    made->steps.max = rocketmq_time(c, last_ms);
    made->steps.multiplier = (float)multiplier;
    made->retry.attempts = attempts;
    made->retry.strategy_case = RMQ__RETRY__STRATEGY_EXPONENTIAL;
    made->retry.exponential = &made->steps;
    return &made->retry;
}

/* "10s 30s 1m": the list of a queue with retry = steps. */
static Rmq__Retry *steps(struct rocketmq_call *c, int32_t attempts, struct slice list)
{
    struct {
        Rmq__Retry retry;
        Rmq__Steps steps;
        Rmq__Time *next[LIMIT_RETRY_STEPS];
    } *made = arena_get(c->call.arena, sizeof *made);
    const char *at = rocketmq_text(c, list);

    if (made == NULL) {
        return NULL;
    }
    rmq__retry__init(&made->retry);
    rmq__steps__init(&made->steps);
    made->steps.next = made->next;
    while (made->steps.n_next < LIMIT_RETRY_STEPS) {
        char one[32];
        size_t len;
        int64_t ms;

        at += strspn(at, " ,");
        len = strcspn(at, " ,");
        if (len == 0 || len >= sizeof one) {
            break;
        }
        memcpy(one, at, len);
        one[len] = '\0';
        at += len;
        if (unit_read_duration(one, &ms)) {
            made->next[made->steps.n_next++] = rocketmq_time(c, ms);
        }
    }
    made->retry.attempts = attempts;
    made->retry.strategy_case = RMQ__RETRY__STRATEGY_STEPS;
    made->retry.steps = &made->steps;
    return &made->retry;
}

/* A push consumer puts back what its listener failed, for as long as this says. */
static Rmq__Retry *retry_of(struct rocketmq_call *c, struct slice attributes)
{
    int64_t failures = pairs_find_number(attributes, "max_failures");
    int32_t attempts =
        failures > 0 && failures < INT32_MAX ? (int32_t)failures : INT32_MAX;
    int64_t first_ms = pairs_find_number(attributes, "retry_initial");
    struct pack_scalar kind = {0}, list = {0};

    (void)pairs_find(attributes, "retry", &kind);
    if (slice_equal(kind.bytes, slice_text("steps")) &&
        pairs_find(attributes, "retry_steps", &list) && list.bytes.len > 0) {
        return steps(c, attempts, list.bytes);
    }
    return exponential(c, attempts, first_ms,
                       pairs_find_number(attributes, "retry_max"),
                       slice_equal(kind.bytes, slice_text("fixed"))
                           ? 1
                           : pairs_find_number(attributes, "retry_multiplier"));
}

/* ---- consumers ---- */

struct subscribing {
    size_t next; /* of the topics that the group subscribes to */
    struct {
        struct names names;
        struct rocketmq_filter filter;
    } topics[];
};

static void subscribe_next(struct rocketmq_call *c);

static void on_group(struct rocketmq_call *c, const struct group *group)
{
    Rmq__Settings *settings = ((Rmq__Command *)c->input)->settings;
    struct subscribing *s = c->state;

    if (group->keeps && !rocketmq_filter_fits_cluster(c, &s->topics[s->next].filter)) {
        return;
    }
    if (s->next == 0) {
        settings->retry = retry_of(c, group->attributes);
    }
    settings->subscription->fifo = settings->subscription->fifo || group->fifo;
    s->next++;
    subscribe_next(c);
}

static void log_rejection_of(struct rocketmq_call *c, size_t entry)
{
    static const Rmq__Resource unnamed = RMQ__RESOURCE__INIT;
    const Rmq__Subscription *subscription =
        ((Rmq__Command *)c->input)->settings->subscription;
    const Rmq__Resource *topic = subscription->entries[entry]->topic;

    c->log_topic = topic != NULL ? topic : &unnamed;
    c->log_group = subscription->group != NULL ? subscription->group : &unnamed;
}

static void subscribe_next(struct rocketmq_call *c)
{
    const Rmq__Settings *settings = ((Rmq__Command *)c->input)->settings;
    const Rmq__Subscription *subscription = settings->subscription;
    const struct subscribing *s = c->state;

    if (s->next < subscription->n_entries) {
        log_rejection_of(c, s->next);
        rocketmq_group_find(c, &s->topics[s->next].names, 0, on_group);
        return;
    }
    if (subscription->group != NULL) { /* it may have dropped a topic */
        rocketmq_consumers_forget(c, slice_text(subscription->group->name));
    }
    for (size_t i = 0; i < subscription->n_entries; i++) {
        rocketmq_consumers_note(c, &s->topics[i].names, &s->topics[i].filter, 0,
                                rocketmq_ms(settings->timeout));
    }
    answer(c);
}

/* All are checked before any queue is created. False: the call was refused. */
static bool read_topics(struct rocketmq_call *c, const Rmq__Subscription *subscription,
                        struct subscribing *s)
{
    for (size_t i = 0; i < subscription->n_entries; i++) {
        const Rmq__Entry *entry = subscription->entries[i];

        log_rejection_of(c, i);
        if (!rocketmq_names_read(c, entry->topic, c->log_group, &s->topics[i].names) ||
            !rocketmq_filter_read(c, entry->filter, &s->topics[i].filter)) {
            return false;
        }
    }
    return true;
}

static void set_up_consumer(struct rocketmq_call *c, Rmq__Settings *settings)
{
    Rmq__Subscription *subscription = settings->subscription;
    struct subscribing *s =
        call_alloc(&c->call, sizeof *s + subscription->n_entries * sizeof s->topics[0]);

    if (s == NULL || !read_topics(c, subscription, s)) {
        return;
    }
    c->state = s;
    subscription->fifo = false;
    if (settings->client == PUSH_CONSUMER) {
        subscription->max = PUSH_BATCH;
        subscription->wait = rocketmq_time(c, PUSH_WAIT_MS);
        /* It does not start without a backoff, even before it has a topic. */
        settings->retry = steps(c, GROUP_ATTEMPTS, slice_text(GROUP_RETRIES));
    }
    subscribe_next(c);
}

void rocketmq_telemetry(struct rocketmq_call *c)
{
    Rmq__Settings *settings = ((Rmq__Command *)c->input)->settings;

    if (settings == NULL) {
        rocketmq_end(c); /* an answer to something that was never asked */
    } else if (settings->kind_case == RMQ__SETTINGS__KIND_SUBSCRIPTION) {
        set_up_consumer(c, settings);
    } else {
        if (settings->kind_case == RMQ__SETTINGS__KIND_PUBLISHING) {
            settings->publishing->max_body = (int32_t)LIMIT_MESSAGE_BYTES;
            settings->publishing->check_type = true;
            settings->retry =
                exponential(c, SEND_ATTEMPTS, SEND_FIRST_MS, SEND_LAST_MS, 2);
            rocketmq_producers_add(c, settings->publishing);
        }
        answer(c);
    }
}
