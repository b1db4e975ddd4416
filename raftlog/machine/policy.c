/* policy.c: see policy.h. */
#include "raftlog/machine/policy.h"

#include "proto/bytes.h"
#include "proto/pack.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/steps.h"
#include "raftlog/rules/pattern.h"
#include "raftlog/rules/policy_order.h"
#include "raftlog/rules/refuse.h"

#include <stdlib.h>

#define HEAD_BYTES 6u

_Static_assert(2 + LIMIT_PATTERN <= STORE_KEY_MAX, "a pattern is part of a key");

/* The weakest first. They borrow from the store, until the next write. */
struct policies {
    struct op_policy_info items[LIMIT_POLICIES];
    uint32_t count;
};

bool policy_is_sound(struct slice key, struct slice value)
{
    return value.len > HEAD_BYTES && value.data[0] == 1 && key.len > 2 &&
           key.data[1] <= 1 && pattern_is_valid(slice_of(key.data + 2, key.len - 2));
}

/* The first policy when `p` is zeroed, else the next one. Borrows from the store. */
static bool next_policy(struct machine *m, struct op_policy_info *p)
{
    const uint8_t tag = POLICY_TAG;
    struct slice key;
    struct slice value;
    bool more = p->pattern.data == NULL
                    ? store_seek(m->store, TREE_META, slice_of(&tag, 1), &key, &value)
                    : store_next(m->store, TREE_META, &key, &value);

    if (!more || key.data[0] != tag) {
        return false;
    }
    if (!policy_is_sound(key, value)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    p->override = key.data[1] != 0;
    p->pattern = slice_of(key.data + 2, key.len - 2);
    p->priority = value.data[5];
    p->queues_max = bytes_get_u32(value.data + 1);
    p->attributes = slice_of(value.data + HEAD_BYTES, value.len - HEAD_BYTES);
    return true;
}

/* The policies for a queue; all, when `name` is absent. */
static void gather(struct machine *m, struct slice name, struct policies *out)
{
    out->count = 0;
    for (struct op_policy_info p = {0};
         out->count < LIMIT_POLICIES && next_policy(m, &p);) {
        if (name.data == NULL || policy_is_for(p.pattern, p.attributes, name)) {
            out->items[out->count++] = p;
        }
    }
    qsort(out->items, out->count, sizeof out->items[0], policy_by_strength);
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

/* WEAK: a pattern that begins with a wildcard reads every name, once the cluster has more
 * queues than its limit. That takes milliseconds, and only when a queue is made. */
static bool is_full(struct machine *m, const struct op_policy_info *p)
{
    struct slice stem = pattern_stem(p->pattern);
    struct slice name;
    struct slice value;
    uint32_t count = 0;
    bool more = p->queues_max > 0 && p->queues_max <= m->queues.count &&
                seek_name(m, stem, &name);

    while (more && slice_starts_with(name, stem)) {
        if (pattern_fits(p->pattern, name) && ++count == p->queues_max) {
            return true;
        }
        more = store_next(m->store, TREE_QNAME, &name, &value);
    }
    return false;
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
        if (found->items[i].override == override &&
            queue_config_parse(found->items[i].attributes, &unset, &m->arena, config,
                               error) != HF_OK) {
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
        const struct op_policy_info *p = &found.items[i];

        if (is_full(m, p)) {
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
        if (found.items[i].override) {
            queue_config_copy_named(found.items[i].attributes, &q->config, config);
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

/* The attributes that the policy names, as all policies for the queue have them together.
 * False: they do not go with its other attributes. */
static bool changed_config(struct machine *m, const struct op_policy_set *op,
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
    gather(m, name, &found);
    if (lay(m, &found, false, &laid, &error) != HF_OK ||
        lay(m, &found, true, &laid, &error) != HF_OK) {
        return false;
    }
    queue_config_copy_named(op->attributes, &laid, config);
    return (config->value[QUEUE_retry] != RETRY_STEPS ||
            config->value[QUEUE_retry_steps] > 0) &&
           (slice_equal(queue_config_text(&q->config, QUEUE_dead_letter),
                        queue_config_text(config, QUEUE_dead_letter)) ||
            dead_letter_check(m, name, config, &error) == HF_OK);
}

static void change_queue(struct machine *m, const struct op_policy_set *op,
                         struct queue *q, struct op_policy_set_reply *reply)
{
    struct queue_config config;

    if (!changed_config(m, op, q, &config)) {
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

static void change_queues(struct machine *m, const struct op_policy_set *op,
                          struct op_policy_set_reply *reply)
{
    struct slice stem = pattern_stem(op->pattern);
    struct slice name = op->after;

    for (uint64_t cost = 0; !STEP_REACHED(POLICY_QUEUES, cost); cost++) {
        struct queue *q = next_queue(m, stem, name);

        if (q == NULL) {
            return;
        }
        name = slice_of(q->name, q->name_len);
        if (policy_is_for(op->pattern, op->attributes, name)) {
            change_queue(m, op, q, reply);
            cost += q->groups / 8; /* they may have been reviewed */
        }
    }
    reply->after = name;
}

/* ---- set and list ---- */

static bool removes(const struct op_policy_set *op)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, op->attributes);
    return op->queues_max == 0 && pack_read_map(&r, &count) == HF_OK && count == 0;
}

int check_policy_set(struct machine *m, const struct op_policy_set *op,
                     struct op_error *error)
{
    struct queue_config config;
    uint32_t others = 0;

    if (!pattern_is_valid(op->pattern)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "pattern",
                      "a pattern can contain the characters of queue names, * ? and "
                      "[a-z]; a comma separates patterns and ! excludes one, as in "
                      "mail/*,!*-dead");
    }
    for (struct op_policy_info p = {0}; next_policy(m, &p);) {
        others += p.override != op->override || !slice_equal(p.pattern, op->pattern);
    }
    if (STEP_REACHED(MOST_POLICIES, others) && !removes(op)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "pattern",
                      "the limit of %u policies is reached: remove some", others);
    }
    queue_config_defaults(&config, m->level);
    if (queue_config_parse(op->attributes, &config, &m->arena, &config, error) !=
        HF_OK) {
        return error->status;
    }
    if (config.value[QUEUE_delay] > config.value[QUEUE_max_delay]) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "delay",
                      "delay is longer than max_delay: shorten it, or raise max_delay "
                      "in this policy");
    }
    return dead_letter_check(m, slice_text("*"), &config, error);
}

void apply_policy_set(struct machine *m, const struct apply *a)
{
    const struct op_policy_set *op = &a->request->policy_set;
    uint8_t room[2 + LIMIT_PATTERN] = {POLICY_TAG, op->override};
    struct slice key = slice_of(room, 2 + op->pattern.len);
    uint8_t *value;

    if (check_policy_set(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    memcpy(room + 2, op->pattern.data, op->pattern.len);
    if (removes(op)) {
        (void)store_delete(m->store, TREE_META, key); /* a repeat finds none */
        return;
    }
    value = arena_get(&m->arena, HEAD_BYTES + op->attributes.len);
    if (value == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return;
    }
    value[0] = 1;
    bytes_put_u32(value + 1, op->queues_max);
    value[5] = (uint8_t)op->priority;
    memcpy(value + HEAD_BYTES, op->attributes.data, op->attributes.len);
    store_put(m->store, TREE_META, key,
              slice_of(value, HEAD_BYTES + op->attributes.len));
    if (op->existing || op->override) {
        change_queues(m, op, &a->reply->policy_set);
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
        const struct op_policy_info p = found.items[list->count];
        struct op_policy_info *own = &list->policies[list->count++];

        *own = p;
        own->pattern.data = arena_copy(arena, p.pattern.data, p.pattern.len);
        own->attributes.data = arena_copy(arena, p.attributes.data, p.attributes.len);
        fits = own->pattern.data != NULL && own->attributes.data != NULL;
    }
    if (!fits) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
