/* policy.c: see policy.h. */
#include "raftlog/machine/admission/policy.h"

#include "proto/pack.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/loss.h"
#include "raftlog/rules/pattern.h"
#include "raftlog/rules/policy_order.h"
#include "raftlog/rules/refuse.h"

/* Applying this many policies to a queue takes about as long as changing it. */
#define POLICIES_PER_VISIT 4U
/* So does visiting this many records to see what the change deletes. */
#define RECORDS_PER_VISIT 64U

/* From this level on, a limit or priority that a request omits stays as it is. */
#define LEVEL_LIMITS_KEPT 11U

/* The weakest first. They borrow from the table, until a policy changes. */
struct policies {
    const struct policy *items[LIMIT_POLICIES];
    uint32_t count;
};

static bool applies(const struct policy *p, struct slice name)
{
    return pattern_run(&p->automaton, name) && !policy_spares(p->info.attributes, name);
}

/* The policies for a queue; all, when `name` is absent. */
static void gather(const struct machine *m, struct slice name, struct policies *out)
{
    out->count = 0;
    for (uint32_t i = 0; i < m->policies.count; i++) {
        if (name.data == NULL || applies(m->policies.items[i], name)) {
            out->items[out->count++] = m->policies.items[i];
        }
    }
}

/* The first name of a queue that is not less than `from`. */
static bool seek_name(struct machine *m, struct slice from, struct slice *name)
{
    struct slice value;

    /* The sentinel is 0. */
    return store_seek(m->store, TREE_QNAME, from.len > 0 ? from : slice_text("\1"),
                      name, &value);
}

/* ---- making and changing a queue ---- */

bool policy_covers(struct machine *m, struct slice name)
{
    struct policies found;

    gather(m, name, &found);
    return found.count > 0;
}

/* A deleted dead-letter queue must not keep programs from making queues: their messages are
 * parked. But below level 4 expired ones would be deleted. */
static bool goes_without_dead_letters(struct machine *m,
                                      const struct queue_config *config)
{
    return config->value[QUEUE_dead_letter] > 0 &&
           queue_find(&m->queues, queue_config_text(config, QUEUE_dead_letter)) ==
               NULL &&
           (m->level >= 4 || config->value[QUEUE_on_expire] != EXPIRE_DEAD_LETTERS);
}

static int lay(struct machine *m, const struct policies *found, bool override,
               struct queue_config *config, struct op_error *error)
{
    const struct queue_config before = *config;
    struct queue_config unset;

    queue_config_defaults(&unset, m->level);
    for (uint32_t i = 0; i < found->count; i++) {
        if (found->items[i]->info.override == override &&
            queue_config_parse(found->items[i]->info.attributes, &unset, &m->arena,
                               config, error) != HF_OK) {
            return error->status;
        }
    }
    if (goes_without_dead_letters(m, config)) {
        /* It fitted before. */
        (void)queue_config_set_text(config, QUEUE_dead_letter,
                                    queue_config_text(&before, QUEUE_dead_letter));
    }
    return HF_OK;
}

int policy_admit(struct machine *m, struct slice name, struct queue_config *config,
                 struct op_error *error)
{
    struct policies found;

    gather(m, name, &found);
    for (uint32_t i = 0; i < found.count; i++) {
        const struct op_policy_info *p = &found.items[i]->info;

        /* A budget counts queues together with topics, and checks the limit itself. */
        if (p->max_total_bytes == 0 && p->queues_max > 0 &&
            found.items[i]->queues >= p->queues_max) {
            return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "queue",
                          "the policy for %.*s allows %u queues: delete some",
                          (int)p->pattern.len, (const char *)p->pattern.data,
                          p->queues_max);
        }
    }
    return lay(m, &found, false, config, error);
}

int policy_override(struct machine *m, struct slice name, struct queue_config *config,
                    struct op_error *error)
{
    struct policies found;

    gather(m, name, &found);
    return lay(m, &found, true, config, error);
}

void policy_keep_overridden(struct machine *m, const struct queue *q,
                            struct queue_config *config)
{
    struct policies found;

    gather(m, slice_of(q->name, q->name_len), &found);
    for (uint32_t i = 0; i < found.count; i++) {
        if (found.items[i]->info.override) {
            queue_config_copy_named(found.items[i]->info.attributes, &q->config,
                                    config);
        }
    }
}

int policy_check_change(struct machine *m, const struct queue *q,
                        const struct queue_config *config, struct op_error *error)
{
    struct queue_config allowed = *config;
    enum queue_attribute a;

    policy_keep_overridden(m, q, &allowed);
    a = queue_config_differs(&allowed, config);
    if (a == QUEUE_ATTRIBUTES) {
        return HF_OK;
    }
    return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT,
                  queue_attribute_info(a)->name,
                  "a policy overrides %s of this queue: change that policy",
                  queue_attribute_info(a)->name);
}

/* ---- queues that exist ---- */

/* The policies for a queue once `changed`, which applies to it, is in the table. */
static void gather_with(const struct machine *m, struct slice name,
                        const struct policy *changed, struct policies *out)
{
    const struct policy *old =
        policy_table_find(&m->policies, changed->info.pattern, changed->info.override);
    struct policies stored;
    bool is_placed = false;

    gather(m, name, &stored);
    out->count = 0;
    for (uint32_t i = 0; i < stored.count; i++) {
        if (!is_placed &&
            policy_by_strength(&changed->info, &stored.items[i]->info) < 0) {
            out->items[out->count++] = changed;
            is_placed = true;
        }
        if (stored.items[i] != old) {
            out->items[out->count++] = stored.items[i];
        }
    }
    if (!is_placed) {
        out->items[out->count++] = changed;
    }
}

/* The attributes that the policy names, as all policies for the queue have them together.
 * False: they do not go with its other attributes. */
static bool changed_config(struct machine *m, const struct policy *policy,
                           const struct queue *q, struct queue_config *config)
{
    struct slice name = slice_of(q->name, q->name_len);
    struct op_error error = {0};
    struct queue_config laid;
    struct policies found;

    *config = q->config;
    config->level = m->level;
    config->changed_ms = m->now_ms;
    laid = *config;
    gather_with(m, name, policy, &found);
    if (lay(m, &found, false, &laid, &error) != HF_OK ||
        lay(m, &found, true, &laid, &error) != HF_OK) {
        return false;
    }
    queue_config_copy_named(policy->info.attributes, &laid, config);
    return (config->value[QUEUE_retry] != RETRY_STEPS ||
            config->value[QUEUE_retry_steps] > 0) &&
           queue_config_check_order(name, config, &m->arena, &error) == HF_OK &&
           (slice_equal(queue_config_text(&q->config, QUEUE_dead_letter),
                        queue_config_text(config, QUEUE_dead_letter)) ||
            dead_letter_check(m, name, config, &error) == HF_OK);
}

static void change_queue(struct machine *m, const struct policy *policy,
                         struct queue *q, struct op_policy_set_reply *reply)
{
    BLAME(m, q->number);
    struct queue_config config;

    if (queue_is_frozen(q) || !changed_config(m, policy, q, &config)) {
        reply->skipped++;
    } else if (queue_config_differs(&q->config, &config) != QUEUE_ATTRIBUTES) {
        q->flags |= QUEUE_OF_POLICY;
        admin_configure(m, q, &config);
        reply->changed++;
    }
}

/* The first queue behind `after` (may be absent) whose name has this stem, or NULL. */
static struct queue *next_queue(struct machine *m, struct slice stem,
                                struct slice after)
{
    struct slice name;
    struct slice value;
    bool more = seek_name(m, after.len > 0 ? after : stem, &name);

    if (more && slice_equal(name, after)) {
        more = store_next(m->store, TREE_QNAME, &name, &value);
    }
    return more && slice_starts_with(name, stem) ? queue_find(&m->queues, name) : NULL;
}

/* What a queue that the policy changes adds to the cost of a step. */
static uint64_t cost_of_change(const struct machine *m, const struct queue *q)
{
    return q->groups / 8 + /* they may have been reviewed */
           (m->level >= 7 ? m->policies.count / POLICIES_PER_VISIT : 0);
}

/* Look for a loss in the queues of one step. *checked is the number of queues that this has passed. */
static int check_queues(struct machine *m, const struct policy *policy,
                        struct slice after, uint32_t *checked, struct op_error *error)
{
    const struct slice stem = pattern_stem(policy->info.pattern);
    struct slice name = after;
    struct op_error later;
    uint32_t visited = 0;
    uint32_t losers = 0;
    bool is_last = false;

    *checked = 0;
    for (uint64_t cost = 0;
         !is_last && !STEP_REACHED(POLICY_QUEUES, cost + visited / RECORDS_PER_VISIT);
         cost++) {
        const struct queue *q = next_queue(m, stem, name);
        struct queue_config config;

        ++*checked;
        is_last = q == NULL;
        name = q != NULL ? slice_of(q->name, q->name_len) : name;
        if (q != NULL &&
            policy_is_for(policy->info.pattern, policy->info.attributes, name)) {
            losers += !queue_is_frozen(q) && changed_config(m, policy, q, &config) &&
                      loss_check(m, q, &config, &visited,
                                 losers == 0 ? error : &later) != HF_OK;
            cost += cost_of_change(m, q);
        }
    }
    if (losers > 1 || (losers == 1 && !is_last)) {
        error->message =
            refuse_text(&m->arena, "%s%u queue%s would lose data; for example, %.*s",
                        is_last ? "" : "at least ", losers, losers == 1 ? "" : "s",
                        (int)error->message.len, (const char *)error->message.data);
    }
    return losers > 0 ? HF_E_FORCE_REQUIRED : HF_OK;
}

/* Change a step of queues, and no more than `most`. */
static void change_queues(struct machine *m, const struct policy *policy,
                          struct slice after, uint32_t most,
                          struct op_policy_set_reply *reply)
{
    const struct slice stem = pattern_stem(policy->info.pattern);
    struct slice name = after;

    for (uint64_t cost = 0; !STEP_REACHED(POLICY_QUEUES, cost) && most > 0;
         cost++, most--) {
        struct queue *q = next_queue(m, stem, name);

        if (q == NULL) {
            return;
        }
        name = slice_of(q->name, q->name_len);
        if (policy_is_for(policy->info.pattern, policy->info.attributes, name)) {
            change_queue(m, policy, q, reply);
            cost += cost_of_change(m, q);
        }
    }
    reply->after = name;
}

/* ---- set and list ---- */

static bool is_empty(const struct op_policy_info *info)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, info->attributes);
    return info->queues_max == 0 && info->max_total_bytes == 0 &&
           pack_read_map(&r, &count) == HF_OK && count == 0;
}

/* The policy as the request leaves it. It is removed if that is empty. */
static struct op_policy_info info_of(const struct machine *m,
                                     const struct op_policy_set *op)
{
    const struct policy *old =
        policy_table_find(&m->policies, op->pattern, op->override);
    struct op_policy_info info = {.pattern = op->pattern,
                                  .attributes = op->attributes,
                                  .queues_max = op->queues_max,
                                  .max_total_bytes = op->max_total_bytes,
                                  .priority = op->priority,
                                  .override = op->override};
    const bool keeps_limit = !op->has_queues_max && op->queues_max == 0;
    const bool keeps_budget = !op->has_max_total_bytes && op->max_total_bytes == 0;
    const bool keeps_priority = !op->has_priority && op->priority == 0;

    if (m->level < LEVEL_LIMITS_KEPT || old == NULL ||
        (is_empty(&info) && keeps_limit && keeps_budget && keeps_priority)) {
        return info;
    }
    info.queues_max = keeps_limit ? old->info.queues_max : info.queues_max;
    info.max_total_bytes =
        keeps_budget ? old->info.max_total_bytes : info.max_total_bytes;
    info.priority = keeps_priority ? old->info.priority : info.priority;
    return info;
}

static int check_values(struct machine *m, const struct op_policy_info *info,
                        struct op_error *error)
{
    struct queue_config config;
    const uint32_t others =
        m->policies.count -
        (policy_table_find(&m->policies, info->pattern, info->override) != NULL);

    if (!pattern_is_valid(info->pattern)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "pattern",
                      "a pattern can contain the characters of queue names, * ? and "
                      "[a-z]; a comma separates patterns and ! excludes one, as in "
                      "mail/*,!*-dead");
    }
    if (STEP_REACHED(MOST_POLICIES, others) && !is_empty(info)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "pattern",
                      "the limit of %u policies is reached: remove some", others);
    }
    queue_config_defaults(&config, m->level);
    if (queue_config_parse(info->attributes, &config, &m->arena, &config, error) !=
            HF_OK ||
        queue_config_check_order(slice_text("*"), &config, &m->arena, error) != HF_OK) {
        return error->status;
    }
    if (config.value[QUEUE_delay] > config.value[QUEUE_max_delay]) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "delay",
                      "delay is longer than max_delay: shorten it, or raise max_delay "
                      "in this policy");
    }
    return dead_letter_check(m, slice_text("*"), &config, error);
}

/* *most is the number of existing queues that the request may visit. */
static int check_change(struct machine *m, const struct op_policy_set *op,
                        const struct policy *policy, uint32_t *most,
                        struct op_error *error)
{
    *most = UINT32_MAX;
    if (check_values(m, &policy->info, error) != HF_OK) {
        return error->status;
    }
    if (op->force || m->level < LEVEL_FORCE || /* alike at level 10: no loss is found */
        is_empty(&policy->info)) {
        return HF_OK;
    }
    if (loss_check_budget(m, &policy->info, error) != HF_OK) {
        return error->status;
    }
    return op->existing || op->override
               ? check_queues(m, policy, op->after, most, error)
               : HF_OK;
}

int check_policy_set(struct machine *m, const struct op_policy_set *op,
                     struct op_error *error)
{
    const struct policy policy = {.info = info_of(m, op)};
    uint32_t most;

    return check_change(m, op, &policy, &most, error);
}

void apply_policy_set(struct machine *m, const struct apply *a)
{
    const struct op_policy_set *op = &a->request->policy_set;
    const struct policy policy = {.info = info_of(m, op)};
    uint32_t most;

    if (check_change(m, op, &policy, &most, &a->reply->error) != HF_OK) {
        return;
    }
    budget_follow_policy(m, &policy.info);
    if (is_empty(&policy.info)) {
        policy_table_remove(&m->policies, m->store, op->pattern, op->override);
        return;
    }
    policy_table_put(&m->policies, m->store, &policy.info);
    if (op->existing || op->override) {
        change_queues(m, &policy, op->after, most, &a->reply->policy_set);
    }
}

void machine_policy_list(struct machine *m, const struct op_policy_list *op,
                         struct arena *arena, struct op_reply *reply)
{
    struct op_policy_list_reply *list = &reply->policy_list;
    struct policies found;
    bool fits;

    gather(m, op->queue, &found);
    list->policies = arena_get(arena, LIMIT_POLICIES * sizeof *list->policies);
    fits = list->policies != NULL;
    while (fits && list->count < found.count) {
        const struct op_policy_info p = found.items[list->count]->info;
        struct op_policy_info *own = &list->policies[list->count++];

        *own = p;
        budget_describe(m, own);
        own->pattern.data = arena_copy(arena, p.pattern.data, p.pattern.len);
        own->attributes.data = arena_copy(arena, p.attributes.data, p.attributes.len);
        fits = own->pattern.data != NULL && own->attributes.data != NULL;
    }
    if (!fits) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
