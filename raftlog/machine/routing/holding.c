/* holding.c: see holding.h. */
#include "raftlog/machine/routing/holding.h"

#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/loss.h"
#include "raftlog/machine/numbering.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/routing/topic_history.h"

static const uint32_t kinds[] = {QUEUE_TIMERS, QUEUE_PREPARED, QUEUE_ROUTED};

#define KINDS (sizeof kinds / sizeof kinds[0])

static int check_budget(struct machine *m, struct slice topic, uint32_t queues,
                        struct op_error *error)
{
    const struct charge more = {.bytes = (uint64_t)queues * CHARGE_QUEUE_BYTES,
                                .queues = queues};

    return budget_check_definition(m, topic, more, error);
}

int holding_check(struct machine *m, struct slice topic, uint32_t kind,
                  struct op_error *error)
{
    struct topic found;

    if (queue_find_holding(&m->queues, topic, kind) != NULL) {
        return HF_OK;
    }
    if (!topic_find(m, topic, &found)) {
        return topic_refuse(m, topic, error);
    }
    if (STEP_REACHED(MOST_QUEUES, m->queues.count)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "topic",
                      "a topic that holds messages counts as a queue, and there are %u "
                      "queues already: delete some",
                      m->queues.count);
    }
    return check_budget(m, topic, 1, error) == HF_OK ? numbering_check(m, error)
                                                     : error->status;
}

struct queue *holding_open(struct machine *m, struct slice topic, uint32_t kind,
                           uint64_t salt)
{
    struct queue *q = queue_find_holding(&m->queues, topic, kind);
    struct queue_config config;

    if (q != NULL) {
        return q;
    }
    queue_config_defaults(&config, m->level);
    config.value[QUEUE_max_delay] = LIMIT_DELAY_HARD_MS;
    config.value[QUEUE_max_message_bytes] = LIMIT_MESSAGE_BYTES;
    if (kind == QUEUE_PREPARED) {
        config.value[QUEUE_delay] = LIMIT_CHECK_AFTER_DEFAULT_MS;
        config.value[QUEUE_lease] = LIMIT_CHECK_INTERVAL_DEFAULT_MS;
        config.value[QUEUE_max_failures] = LIMIT_CHECKS_DEFAULT;
    }
    q = queue_add_holding(&m->queues, m->store, numbering_take(m), topic, kind, &config,
                          salt);
    if (q == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return NULL;
    }
    q->flags |= QUEUE_AGE_INDEXED;
    budget_add_queue(m, q);
    m->chain = machine_mix(m->chain, q->number);
    return q;
}

uint64_t holding_count(const struct machine *m, struct slice topic)
{
    uint64_t count = 0;

    for (size_t i = 0; i < KINDS; i++) {
        const struct queue *q = queue_find_holding(&m->queues, topic, kinds[i]);

        count += q != NULL ? queue_messages(q) : 0;
    }
    return count;
}

void holding_delete(struct machine *m, struct slice topic)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct queue *q = queue_find_holding(&m->queues, topic, kinds[i]);

        if (q != NULL) {
            /* The response does not say how many messages were deleted. */
            (void)admin_delete(m, q);
        }
    }
}

void holding_describe(const struct machine *m, struct op_topic_info *info)
{
    const struct queue *timers =
        queue_find_holding(&m->queues, info->name, QUEUE_TIMERS);
    const struct queue *q = queue_find_holding(&m->queues, info->name, QUEUE_PREPARED);

    info->check_after_ms = LIMIT_CHECK_AFTER_DEFAULT_MS;
    info->check_interval_ms = LIMIT_CHECK_INTERVAL_DEFAULT_MS;
    info->check_max = LIMIT_CHECKS_DEFAULT;
    topic_history_describe(m, info);
    if (timers != NULL) {
        info->scheduled = timers->scheduled;
        info->bytes = timers->bytes;
        if (timers->config.value[QUEUE_dedup_window] != LIMIT_DEDUP_WINDOW_DEFAULT_MS) {
            info->dedup_window_ms = timers->config.value[QUEUE_dedup_window];
        }
    }
    if (q != NULL) {
        info->undecided = queue_messages(q);
        info->parked = q->parked;
        info->bytes += q->bytes;
        info->check_after_ms = q->config.value[QUEUE_delay];
        info->check_interval_ms = q->config.value[QUEUE_lease];
        info->check_max = (uint32_t)q->config.value[QUEUE_max_failures];
        info->max_held = q->config.value[QUEUE_max_messages];
        info->access =
            (q->flags & QUEUE_PUBLISHER_ONLY) != 0 ? TOPIC_ACCESS_PUBLISHER : 0;
    }
}

void machine_each_holding(struct machine *m,
                          void (*each)(void *ctx, const struct op_topic_info *topic),
                          void *ctx)
{
    for (uint32_t i = 0; i < m->queues.count; i++) {
        const struct queue *q = m->queues.all[i];
        struct op_topic_info info = {.name = slice_of(q->name, q->name_len)};

        if (!queue_is_holding(q) || (q->flags & (QUEUE_DELETED | QUEUE_ROUTED)) != 0 ||
            ((q->flags & QUEUE_TIMERS) != 0 &&
             queue_find_holding(&m->queues, info.name, QUEUE_PREPARED) != NULL)) {
            continue;
        }
        holding_describe(m, &info);
        each(ctx, &info);
    }
}

/* ---- settings ---- */

static bool sets_timers(const struct op_topic_set *op)
{
    return op->has_max_held || op->dedup_window_ms != 0;
}

static int check_dedup_window(struct machine *m, const struct op_topic_set *op,
                              struct op_error *error)
{
    const struct queue *q = queue_find_holding(&m->queues, op->topic, QUEUE_TIMERS);

    if (q == NULL || op->dedup_window_ms == 0 || op->force) {
        return HF_OK;
    }
    struct queue_config config = q->config;

    config.value[QUEUE_dedup_window] = op->dedup_window_ms;
    return loss_check(m, q, &config, NULL, error);
}

int check_topic_set(struct machine *m, const struct op_topic_set *op,
                    struct op_error *error)
{
    int rc = holding_check(m, op->topic, QUEUE_PREPARED, error);

    if (rc == HF_OK) {
        rc = check_dedup_window(m, op, error);
    }
    if (rc == HF_OK && sets_timers(op) &&
        queue_find_holding(&m->queues, op->topic, QUEUE_PREPARED) == NULL &&
        queue_find_holding(&m->queues, op->topic, QUEUE_TIMERS) == NULL) {
        rc = check_budget(m, op->topic, 2, error);
    }
    return rc == HF_OK && sets_timers(op)
               ? holding_check(m, op->topic, QUEUE_TIMERS, error)
               : rc;
}

static void configure(struct machine *m, const struct apply *a, uint32_t kind)
{
    const struct op_topic_set *op = &a->request->topic_set;
    struct queue *q = holding_open(m, op->topic, kind, a->command->random);
    struct queue_config config;

    if (q == NULL) {
        return;
    }
    config = q->config;
    if (op->has_max_held) {
        config.value[QUEUE_max_messages] = op->max_held;
    }
    /* A rollback frees a dedup id only while the rollback is remembered, so prepared messages keep
     * the default window. */
    if (kind == QUEUE_TIMERS && op->dedup_window_ms != 0) {
        config.value[QUEUE_dedup_window] = op->dedup_window_ms;
    }
    if (kind == QUEUE_PREPARED && op->check_after.set) {
        config.value[QUEUE_delay] = op->check_after.value;
    }
    if (kind == QUEUE_PREPARED && op->check_interval_ms != 0) {
        config.value[QUEUE_lease] = op->check_interval_ms;
    }
    if (kind == QUEUE_PREPARED && op->check_max != 0) {
        config.value[QUEUE_max_failures] = op->check_max;
    }
    if (kind == QUEUE_PREPARED && op->access != 0) {
        q->flags &= ~QUEUE_PUBLISHER_ONLY;
        q->flags |= op->access == TOPIC_ACCESS_PUBLISHER ? QUEUE_PUBLISHER_ONLY : 0;
        queue_changed(&m->queues, q);
        /* With the new access, a waiting TOPIC_CHECK may be allowed to see further messages. */
        queue_touch(&m->queues, q);
    }
    admin_configure(m, q, &config);
}

void apply_topic_set(struct machine *m, const struct apply *a)
{
    if (check_topic_set(m, &a->request->topic_set, &a->reply->error) != HF_OK) {
        return;
    }
    configure(m, a, QUEUE_PREPARED);
    if (sets_timers(&a->request->topic_set)) {
        configure(m, a, QUEUE_TIMERS);
    }
}
