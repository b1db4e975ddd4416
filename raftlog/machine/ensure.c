/* ensure.c: see ensure.h. */
#include "raftlog/machine/ensure.h"

#include "raftlog/machine/admission/policy.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/rules/refuse.h"

/* For a limit whose 0 means none. */
static bool is_tighter(const int64_t *before, const int64_t *after,
                       enum queue_attribute a)
{
    return after[a] != 0 && (before[a] == 0 || after[a] < before[a]);
}

/* The first attribute whose change could delete what the queue holds, or QUEUE_ATTRIBUTES. This
 * ignores ages and sizes, so that a message cannot be lost just after the check. */
static enum queue_attribute cause_of_loss(const struct machine *m,
                                          const struct queue *q,
                                          const struct queue_config *config)
{
    const int64_t *before = q->config.value;
    const int64_t *after = config->value;
    const bool has_messages = backfill_messages_with_lag(m, q) > 0;
    const bool has_history = history_count(q) > 0;
    const bool has_finished = q->acked > 0 || has_history;
    const bool displaces = has_messages && after[QUEUE_on_full] == FULL_DELETES;
    const bool goes_unused = (has_messages || has_finished) &&
                             after[QUEUE_delete_unused] == UNUSED_WITH_MESSAGES;
    const bool loses[QUEUE_ATTRIBUTES] = {
        [QUEUE_retention] = has_messages && is_tighter(before, after, QUEUE_retention),
        [QUEUE_on_expire] = has_messages && after[QUEUE_on_expire] == EXPIRE_DELETES,
        [QUEUE_on_full] = displaces,
        [QUEUE_max_messages] =
            displaces && is_tighter(before, after, QUEUE_max_messages),
        [QUEUE_max_bytes] = displaces && is_tighter(before, after, QUEUE_max_bytes),
        [QUEUE_delete_unused] = goes_unused,
        [QUEUE_delete_unused_after] =
            goes_unused && is_tighter(before, after, QUEUE_delete_unused_after),
        [QUEUE_retain_acked] =
            has_finished && after[QUEUE_retain_acked] < before[QUEUE_retain_acked],
        [QUEUE_retain_acked_bytes] =
            has_finished && is_tighter(before, after, QUEUE_retain_acked_bytes),
        [QUEUE_retain_acked_low_disk] =
            has_finished && after[QUEUE_retain_acked_low_disk] != 0,
        [QUEUE_keep_finished] =
            has_history && after[QUEUE_keep_finished] < before[QUEUE_keep_finished],
    };
    unsigned a = 0;

    while (a < QUEUE_ATTRIBUTES && !(loses[a] && after[a] != before[a])) {
        a++;
    }
    return (enum queue_attribute)a;
}

/* Lay the named attributes over `config`, except those that a policy overrides. */
static int lay_named(struct machine *m, const struct queue *q,
                     const struct op_queue_create *op, struct queue_config *config,
                     struct op_error *error)
{
    struct queue_config unset;

    queue_config_defaults(&unset, m->level);
    config->level = m->level;
    if (queue_config_parse(op->attributes, &unset, &m->arena, config, error) != HF_OK) {
        return error->status;
    }
    policy_keep_overridden(m, q, config);
    return HF_OK;
}

/* Gives the first named attribute that the queue does not have yet, or QUEUE_ATTRIBUTES. */
static int find_difference(struct machine *m, const struct queue *q,
                           const struct op_queue_create *op,
                           enum queue_attribute *differing, struct op_error *error)
{
    struct queue_config wanted = q->config;
    const int rc = lay_named(m, q, op, &wanted, error);

    *differing =
        rc == HF_OK ? queue_config_differs(&q->config, &wanted) : QUEUE_ATTRIBUTES;
    return rc;
}

const char *machine_ensure_changes(struct machine *m, const struct op_queue_create *op)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    enum queue_attribute differing = QUEUE_ATTRIBUTES;

    if (q != NULL && op->ensure && op->update) {
        /* ensure_check reports invalid attributes. */
        (void)find_difference(m, q, op, &differing, &(struct op_error){0});
    }
    return differing != QUEUE_ATTRIBUTES ? queue_attribute_info(differing)->name : NULL;
}

static int check_change(struct machine *m, const struct queue *q, struct slice name,
                        const struct queue_config *config, struct op_error *error)
{
    const enum queue_attribute cause = cause_of_loss(m, q, config);

    if (cause != QUEUE_ATTRIBUTES) {
        const char *attribute = queue_attribute_info(cause)->name;

        return refuse(
            &m->arena, error, HF_E_QUEUE_EXISTS, attribute,
            "the queue exists with %s = %s, and %s could delete what it holds: "
            "use queue set to change it",
            attribute, queue_attribute_format(&q->config, cause, &m->arena),
            queue_attribute_format(config, cause, &m->arena));
    }
    if (queue_config_check_order(name, config, &m->arena, error) != HF_OK) {
        return error->status;
    }
    /* An unchanged dead_letter may name a queue that was deleted since. */
    return slice_equal(queue_config_text(&q->config, QUEUE_dead_letter),
                       queue_config_text(config, QUEUE_dead_letter))
               ? HF_OK
               : dead_letter_check(m, name, config, error);
}

int ensure_check(struct machine *m, const struct queue *q,
                 const struct op_queue_create *op, struct queue_config *config,
                 struct op_error *error)
{
    enum queue_attribute differing;

    *config = q->config;
    if (!op->update) {
        return HF_OK;
    }
    if (find_difference(m, q, op, &differing, error) != HF_OK) {
        return error->status;
    }
    if (differing == QUEUE_ATTRIBUTES) {
        return HF_OK;
    }
    const char *attribute = queue_attribute_info(differing)->name;

    if (op->existed) {
        return refuse(&m->arena, error, HF_E_CONFLICT, attribute,
                      "another request has just changed %s: try again", attribute);
    }
    if (queue_is_frozen(q)) {
        return refuse(&m->arena, error, HF_E_FROZEN, attribute,
                      "%s cannot be changed while the queue is frozen", attribute);
    }
    config->changed_ms = m->now_ms;
    config->value[QUEUE_temporary] = 0; /* A queue that somebody changes is kept. */
    if (lay_named(m, q, op, config, error) != HF_OK) {
        return error->status;
    }
    return check_change(m, q, op->queue, config, error);
}
