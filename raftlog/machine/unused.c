/* unused.c: see unused.h. */
#include "raftlog/machine/unused.h"

#include "proto/planted.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/schedule/recur.h"
#include "raftlog/rules/labels.h"
#include "raftlog/machine/routing/topic_history.h"
#include "raftlog/machine/routing/backfill.h"

/* Below level 4 the gateway cannot mark a tube's queue as temporary. Such a queue is known
 * by its attributes, and by never having been changed. */
static bool is_unmarked_tube(const struct queue *q)
{
    struct queue_config tube;

    if (q->config.value[QUEUE_max_message_bytes] != TUBE_MESSAGE_BYTES ||
        q->config.level >= 4 || q->config.created_ms == 0 ||
        q->config.changed_ms != 0 || q->config.labels.len > 0 ||
        slice_equal(slice_of(q->name, q->name_len), slice_text("default"))) {
        return false;
    }
    queue_config_defaults(&tube, 3);
    tube.value[QUEUE_max_message_bytes] = TUBE_MESSAGE_BYTES;
    return queue_config_differs(&q->config, &tube) == QUEUE_ATTRIBUTES;
}

bool unused_is_temporary(const struct machine *m, const struct queue *q)
{
    return m->level >= 4 &&
           (q->config.value[QUEUE_temporary] != 0 || is_unmarked_tube(q));
}

bool unused_is_watched(const struct queue *q)
{
    return q->config.value[QUEUE_delete_unused_after] != 0 ||
           q->config.value[QUEUE_temporary] != 0 || is_unmarked_tube(q) ||
           group_state_has(q, GROUP_MAY_REST);
}

/* A temporary queue stays while a topic feeds it, or its dead letters may be redriven. */
static bool may_be_deleted(struct machine *m, const struct queue *q)
{
    return q->config.value[QUEUE_delete_unused_after] != 0 ||
           (unused_is_temporary(m, q) && topic_count_of_queue(m, q->number) == 0 &&
            (q->config.value[QUEUE_dead_letter] == 0 || q->dead_lettered == 0));
}

static bool is_empty(struct machine *m, const struct queue *q)
{
    uint8_t rule[LIMIT_KEY];
    uint8_t len;

    return backfill_messages_with_lag(m, q) == 0 && q->acked == 0 && q->bundles == 0 &&
           !recur_after(m, q, slice_text(""), rule, &len);
}

static bool must_stay(struct machine *m, const struct queue *q)
{
    bool with_messages = q->config.value[QUEUE_delete_unused_after] != 0 &&
                         q->config.value[QUEUE_delete_unused] == UNUSED_WITH_MESSAGES;

    return queue_is_frozen(q) || !may_be_deleted(m, q) || q->leased > 0 ||
           q->paused != PAUSE_NONE || q->push_version != 0 ||
           (!with_messages && !is_empty(m, q) &&
            !PLANTED(unused_deleted_with_messages)) ||
           queue_find_source(&m->queues, slice_of(q->name, q->name_len)) != NULL;
}

uint64_t unused_mark(struct machine *m, const struct queue *q)
{
    uint64_t mark = machine_mix((uint64_t)q->number << 32, q->config_version);

    mark = machine_mix(machine_mix(mark, q->received), q->acked_total);
    return must_stay(m, q) ? 0 : mark >> 1 | 1;
}

void unused_renew(struct machine *m, struct queue *q)
{
    if (q->config.value[QUEUE_delete_unused_after] != 0 || unused_is_temporary(m, q)) {
        q->config_version++;
        queue_changed(&m->queues, q);
    }
}

/* Gateways of release 0.6.0 gave some RocketMQ groups this label, and their retention as the period.
 * The period follows a retention that was raised later. */
static int64_t period_ms(const struct queue *q)
{
    const int64_t after_ms = q->config.value[QUEUE_delete_unused_after];
    const int64_t retention_ms = q->config.value[QUEUE_retention];

    if (after_ms >= TOPIC_HISTORY_GROUP_MS &&
        q->config.value[QUEUE_delete_unused] == UNUSED_WITH_MESSAGES &&
        labels_get(q->config.labels, slice_text("rocketmq.expires")).data != NULL &&
        (retention_ms == 0 || retention_ms > after_ms)) {
        return retention_ms != 0 ? retention_ms : INT64_MAX;
    }
    return after_ms != 0 ? after_ms : LIMIT_TEMPORARY_MS;
}

bool machine_queue_use(struct machine *m, uint32_t queue, struct machine_use *out)
{
    const struct queue *q = queue_find_number(&m->queues, queue);

    if (q == NULL || (q->flags & QUEUE_DELETED) != 0 || !unused_is_watched(q)) {
        return false;
    }
    out->name = slice_of(q->name, q->name_len);
    out->after_ms = period_ms(q);
    out->renew_from_ms = backfill_renew_from_ms(m, q);
    out->mark = unused_mark(m, q);
    out->unused_ms = out->mark == q->unused_mark || out->mark == 0 ? q->unused_ms : 0;
    out->is_recorded = m->level >= LEVEL_UNUSED_RECORDED && !queue_is_frozen(q) &&
                       q->config.value[QUEUE_delete_unused_after] != 0;
    return true;
}
