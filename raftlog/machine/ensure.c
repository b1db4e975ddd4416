/* ensure.c: see ensure.h. */
#include "raftlog/machine/ensure.h"

#include "raftlog/machine/admission/policy.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/loss.h"
#include "raftlog/rules/refuse.h"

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

static int check_change(struct machine *m, const struct queue *q,
                        const struct op_queue_create *op,
                        const struct queue_config *config, struct op_error *error)
{
    const struct slice name = op->queue;

    if (!op->force && loss_check(m, q, config, NULL, error) != HF_OK) {
        return error->status;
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
    return check_change(m, q, op, config, error);
}
