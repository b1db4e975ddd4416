/* set.c: the commands PUSH_SET and PUSH_REMOVE. */
#include "proto/bytes.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/policy.h"
#include "raftlog/machine/push/breaker.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/rules/labels.h"
#include "raftlog/rules/refuse.h"

#define ROTATION_MS 86400000

struct change {
    struct queue *queue;
    bool existed;
    /* The target before the change, or zeros if there is none. */
    struct target target;
    struct push_settings before, after;
};

static int check_settings(struct machine *m, const struct op_push_set *op,
                          struct change *c, struct op_error *error)
{
    const int64_t longest_ms = c->queue->config.value[QUEUE_max_lease_total];
    const char *element;
    const char *problem = push_settings_change(&c->after, op->attributes, &element);

    if (problem != NULL) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, element, "%s", problem);
    }
    /* The default timeout is accepted even if it exceeds max_lease_total, because the gateway
     * aborts a request when its lease ends. */
    if (c->after.timeout_ms > longest_ms &&
        c->after.timeout_ms != c->before.timeout_ms &&
        c->after.timeout_ms != PUSH_TIMEOUT_MS) {
        return refuse_spans(&m->arena, error, HF_E_INVALID_ARGUMENT, "timeout", 1,
                            longest_ms, ", the queue's max_lease_total");
    }
    return HF_OK;
}

static int prepare(struct machine *m, const struct op_push_set *op, struct change *c,
                   struct op_error *error)
{
    memset(c, 0, sizeof *c);
    c->queue = queue_find(&m->queues, op->queue);
    if (c->queue == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->topic.data != NULL && op->unique_label.data != NULL &&
        labels_get(topic_subscription_labels(m, c->queue->number, op->topic),
                   op->unique_label)
                .data != NULL) {
        return refuse(&m->arena, error, HF_E_IN_USE, "unique_label",
                      "the queue already subscribes with this label");
    }
    c->existed = target_get(m, c->queue, &c->target);
    if (c->existed) {
        target_settings(&c->target, &c->before);
    } else if (op->rotate && op->attributes.len <= 1) {
        return breaker_refuse_missing(m, error);
    } else if (STEP_REACHED(MOST_PUSH_TARGETS, target_set_get(m).count)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "queue",
                      "the limit of %u push targets is reached: remove some",
                      STEP(MOST_PUSH_TARGETS));
    } else if (budget_check_definition(
                   m, op->queue,
                   (struct charge){.bytes = CHARGE_PUSH_TARGET_BYTES,
                                   .push_targets = 1},
                   error) != HF_OK) {
        return error->status;
    } else {
        push_settings_init(&c->before);
    }
    c->after = c->before;
    return check_settings(m, op, c, error);
}

int check_push_set(struct machine *m, const struct op_push_set *op,
                   struct op_error *error)
{
    struct change c;

    return prepare(m, op, &c, error);
}

/* Copy the new settings into the target. Returns false if they equal the present ones. */
static bool store_settings(struct machine *m, struct change *c)
{
    struct target *t = &c->target;
    struct op_buffer packed = {0};
    bool differs;

    push_settings_pack(&c->after, &packed);
    differs = !packed.failed && !slice_equal(slice_of(packed.data, packed.len),
                                             slice_of(t->settings, t->settings_len));
    if (packed.failed) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    } else if (differs) {
        t->settings_len = (uint16_t)packed.len;
        memcpy(t->settings, packed.data, packed.len);
    }
    op_buffer_done(&packed);
    return differs;
}

/* Give the target a new salt for its signing key, and keep the previous one valid for a day. A
 * salt need not be secret, but must differ from all others. */
static void draw_salt(struct machine *m, struct change *c, uint64_t random)
{
    struct target *t = &c->target;

    if (c->existed) {
        memcpy(t->previous_salt, t->salt, PUSH_SALT_BYTES);
        t->previous_until_ms = m->now_ms + ROTATION_MS;
    }
    bytes_put_u64(t->salt, random);
    bytes_put_u64(t->salt + 8, t->version);
}

/* Without a limit, gateways would open a request for each message of a backlog. */
static void limit_leases(struct machine *m, struct queue *q)
{
    struct queue_config config = q->config;
    struct op_error overridden = {0};

    if (config.value[QUEUE_max_inflight] != 0) {
        return;
    }
    config.value[QUEUE_max_inflight] = PUSH_MAX_INFLIGHT;
    config.level = m->level;
    config.changed_ms = m->now_ms;
    if (policy_check_change(m, q, &config, &overridden) == HF_OK) {
        admin_configure(m, q, &config);
    }
}

/* What is known about the previous endpoint does not hold for the new one. */
static void change_endpoint(struct target *t, struct slice user)
{
    t->error_ms = 0;
    t->error_len = 0;
    t->gateway_len = 0;
    t->user_len = (uint8_t)(user.len <= sizeof t->user ? user.len : 0);
    if (t->user_len > 0) {
        memcpy(t->user, user.data, t->user_len);
    }
    breaker_reset(t);
}

static void apply_change(struct machine *m, const struct apply *a, struct change *c)
{
    struct target *t = &c->target;

    limit_leases(m, c->queue);
    t->version = target_set_advance(m);
    t->changed_ms = m->now_ms;
    if (!c->existed || a->request->push_set.rotate) {
        draw_salt(m, c, a->command->random);
    }
    if (!c->existed) {
        t->created_ms = m->now_ms;
    }
    if (strcmp(c->before.url, c->after.url) != 0) {
        change_endpoint(t, a->request->push_set.user);
    } else if (!c->after.breaker) {
        breaker_reset(t);
    }
    target_put(m, c->queue, t);
}

void apply_push_set(struct machine *m, const struct apply *a)
{
    struct op_push_set_reply *reply = &a->reply->push_set;
    struct change c;
    uint8_t *salt;

    if (prepare(m, &a->request->push_set, &c, &a->reply->error) != HF_OK) {
        return;
    }
    reply->existed = c.existed;
    reply->changed = store_settings(m, &c) || a->request->push_set.rotate;
    if (reply->changed) {
        apply_change(m, a, &c);
    }
    reply->version = c.target.version;
    salt = apply_array(m, 1, PUSH_SALT_BYTES);
    if (salt != NULL) {
        reply->salt =
            slice_of(memcpy(salt, c.target.salt, PUSH_SALT_BYTES), PUSH_SALT_BYTES);
    }
}

void apply_push_remove(struct machine *m, const struct apply *a)
{
    const struct op_push_remove *op = &a->request->push_remove;
    struct queue *q = queue_find(&m->queues, op->queue);

    if (check_push_remove(m, op, &a->reply->error) == HF_OK) {
        a->reply->existed.existed = q->push_version != 0;
        target_forget(m, q);
    }
}
