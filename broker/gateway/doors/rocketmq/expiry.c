/* expiry.c: see expiry.h. The attributes are not part of the queue's creation, where they would
 * take precedence over the operator's policies. */
#include "broker/gateway/doors/rocketmq/expiry.h"

#include "broker/base/consumer_group.h"
#include "broker/gateway/codec/pairs.h"
#include "broker/gateway/doors/rocketmq/warning.h"

struct expiry {
    struct rocketmq_call *call;
    const struct names *names;
    struct slice queue;
    bool is_own_queue;
    void (*done)(struct rocketmq_call *c);
};

static void finish(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    const struct expiry *e = ctx;

    if (reply == NULL) {
        rocketmq_warn(e->call->door,
                      "a group of a crowded topic will stay after it has ended",
                      rocketmq_text(e->call, error_message(error)), e->names->topic,
                      e->names->group);
    }
    e->done(e->call);
}

/* Returns 0 if the queue should be left as it is. */
static int64_t period_ms(const struct expiry *e, struct slice attributes)
{
    if (pairs_find_number(attributes, "delete_unused_after") != 0) {
        return 0;
    }
    if (!e->is_own_queue) {
        return GROUP_RETENTION_MS;
    }
    /* With this setting, the operator wants no message to be deleted for its age. */
    if (pairs_has_text(attributes, "on_expire", "dead_letter")) {
        return 0;
    }
    const int64_t retention_ms = pairs_find_number(attributes, "retention");

    /* A short retention could end between two renewals. */
    return retention_ms == 0 || retention_ms > GROUP_RETENTION_MS ? retention_ms
                                                                  : GROUP_RETENTION_MS;
}

static void on_shown(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct expiry *e = ctx;
    struct call *call = &e->call->call;
    const int64_t after_ms =
        reply != NULL ? period_ms(e, reply->queue_list.queues[0].attributes) : 0;
    struct op_request request = {.op = OP_QUEUE_SET, .queue_set.queue = e->queue};
    struct pairs attributes = {0};
    struct pairs labels = {0};

    if (after_ms == 0) {
        finish(e, error, reply);
        return;
    }
    pairs_number(&attributes, "delete_unused_after", after_ms);
    pairs_text(&attributes, "delete_unused",
               slice_text(e->is_own_queue ? "with_messages" : "if_empty"));
    if (!call_keep_pairs(call, &attributes, &request.queue_set.attributes)) {
        return;
    }
    pairs_text(&labels, GROUP_LABEL_EXPIRES, slice_text("yes"));
    if (call_keep_pairs(call, &labels, &request.queue_set.labels)) {
        call_try(call, &request, finish, e);
    }
}

void rocketmq_expiry_begin(struct rocketmq_call *c, const struct names *names,
                           bool is_own_queue, void (*done)(struct rocketmq_call *c))
{
    const struct slice queue = is_own_queue ? names->queue : names->dead;
    const struct op_request request = {.op = OP_QUEUE_SHOW, .queue_show.queue = queue};
    struct expiry *e = call_alloc(&c->call, sizeof *e);

    if (e != NULL) {
        *e = (struct expiry){c, names, queue, is_own_queue, done};
        call_try(&c->call, &request, on_shown, e);
    }
}
