/* kind_queue.c: queues in a file of definitions.
 *
 * The canonical form lists the attributes that differ from the defaults. An entry of the
 * file means what `queue create` would make of it: the defaults, then the ordinary
 * policies, then the entry, then the overriding policies. */
#include "broker/definitions/labels.h"
#include "broker/definitions/settings.h"
#include "proto/push_settings.h"
#include "raftlog/rules/keeping.h"
#include "raftlog/rules/pattern.h"
#include "raftlog/rules/policy_order.h"

#include <string.h>

static json_t *attributes_of(const json_t *queue)
{
    return json_object_get(queue, "attributes");
}

static const char *target_of(const json_t *queue)
{
    return definitions_text(attributes_of(queue), "dead_letter");
}

static json_t *existing(const struct definitions *d, const char *name)
{
    return json_object_get(d->have[KIND_QUEUE], name);
}

static json_t *planned(struct definitions *d, const char *name)
{
    if (json_object_get(d->want[KIND_QUEUE], name) != NULL ||
        json_object_get(d->entries[KIND_QUEUE], name) != NULL) {
        return json_object_get(d->want[KIND_QUEUE], name);
    }
    return definitions_will_have(d, KIND_QUEUE, name) ? existing(d, name) : NULL;
}

static json_int_t count_of(const json_t *counts, const char *name)
{
    return json_integer_value(json_object_get(counts, name));
}

/* Gives the canonical form without labels. */
static json_t *canonical(struct definitions *d, const char *name,
                         const struct queue_config *config)
{
    struct queue_config defaults;

    queue_config_defaults(&defaults, d->level);
    return json_pack("{s:s, s:o*}", "name", name, "attributes",
                     settings_difference(config, &defaults));
}

/* ---- the cluster ---- */

/* The queue of a consumer group is named TOPIC:GROUP. */
static void note_may_rest(struct definitions *d, const char *queue)
{
    const char *colon = strrchr(queue, ':');
    char topic[LIMIT_QUEUE_NAME + 1];

    (void)snprintf(topic, sizeof topic, "%.*s",
                   colon != NULL ? (int)(colon - queue) : 0, queue);
    if (json_object_get(d->may_rest, topic) == NULL) {
        json_object_set_new(d->may_rest, topic, json_object());
    }
    json_object_set(json_object_get(d->may_rest, topic), queue, json_true());
}

static bool add_queue(struct definitions *d, json_t *item, void *ctx)
{
    const char *name = definitions_text(item, "name");
    struct queue_config config;
    json_t *queue;

    (void)ctx;
    settings_load(d, attributes_of(item), &config);
    queue = canonical(d, name, &config);
    json_object_set_new(queue, "labels", labels_of_reply(item));
    definitions_have(d, KIND_QUEUE, NULL, queue);
    if (json_is_true(json_object_get(item, "may_rest"))) {
        note_may_rest(d, name);
    }
    json_object_set_new(d->counts, name,
                        json_pack("{s:I, s:I, s:I}", "all",
                                  count_of(item, "ready") + count_of(item, "leased") +
                                      count_of(item, "scheduled") +
                                      count_of(item, "parked") +
                                      count_of(item, "acked"),
                                  "finished", count_of(item, "finished"), "recurring",
                                  count_of(item, "recurring")));
    return true;
}

static bool fetch_queues(struct definitions *d)
{
    return remote_each_managed(d, false, add_queue);
}

/* ---- what the gateway creates ---- */

static bool exists(void *d, const char *name)
{
    return existing(d, name) != NULL;
}

static const char *creator_of(struct definitions *d, const char *name)
{
    json_t *queue = existing(d, name);
    const char *label =
        definitions_text(json_object_get(queue, "labels"), CREATOR_LABEL);
    struct queue_config config;

    /* The other tubes are temporary, and become ordinary queues when somebody changes them. */
    if (label[0] != '\0' &&
        (strcmp(label, CREATOR_BEANSTALK) != 0 || strcmp(name, "default") == 0)) {
        return label;
    }
    settings_load(d, attributes_of(queue), &config);
    return creator_guess(name, &config, exists, d);
}

bool queue_is_of_gateway(struct definitions *d, const char *name)
{
    const char *creator = creator_of(d, name);

    return creator != NULL && strcmp(creator, CREATOR_BEANSTALK) != 0;
}

static bool is_temporary(const json_t *queue)
{
    return json_is_true(json_object_get(attributes_of(queue), "temporary"));
}

static bool covers_queue(struct definitions *d, const char *id, json_t *value)
{
    return definitions_in_prefix(d, id) && !is_temporary(value) &&
           creator_of(d, id) == NULL;
}

/* Does another object or a `dead_letter` name it? Then an export needs it. */
static bool is_referenced(struct definitions *d, const char *name)
{
    const char *id;
    json_t *value;

    if (d->referenced == NULL) {
        d->referenced = definitions_keep(d, json_object());
        for (enum kind_number k = 0; k < KINDS; k++) {
            json_object_foreach(d->have[k], id, value)
            {
                json_object_set(d->referenced, target_of(value), json_true());
                json_object_set(d->referenced, definitions_text(value, "queue"),
                                json_true());
            }
        }
    }
    return json_object_get(d->referenced, name) != NULL;
}

/* An attribute is left out if the queue would get it anyway: here, and in a cluster that
 * has only the exported policies. */
static json_t *write_queue(struct definitions *d, const char *id, json_t *value)
{
    struct queue_config config, here, there;
    json_t *attributes;

    if (!definitions_in_prefix(d, id) || creator_is_held_queue(id) ||
        (is_temporary(value) && !is_referenced(d, id))) {
        return NULL;
    }
    if (d->after == NULL) {
        d->after = policies_compile(d, d->want[KIND_POLICY]);
    }
    settings_load(d, attributes_of(value), &config);
    policies_baseline(d, d->before, id, &here);
    policies_baseline(d, d->after, id, &there);
    attributes = definitions_keep(d, json_object());
    json_object_update_new(attributes, settings_difference(&config, &here));
    json_object_update_new(attributes, settings_difference(&config, &there));
    if (config.value[QUEUE_max_inflight] == 0 &&
        json_object_get(d->have[KIND_PUSH], id) != NULL) {
        json_object_set_new(attributes, "max_inflight", json_integer(0));
    }
    return definitions_keep(d, json_pack("{s:s, s:o*, s:O*}", "name", id, "attributes",
                                         definitions_sorted(attributes), "labels",
                                         json_object_get(value, "labels")));
}

/* ---- the file ---- */

/* Can it be named as a dead-letter queue? The nodes judge one that the caller cannot see. */
static bool may_exist(struct definitions *d, const char *name)
{
    json_t *shown;

    if (definitions_will_have(d, KIND_QUEUE, name)) {
        return true;
    }
    if (remote_may(d, RIGHT_MANAGE, name) || !op_queue_name_valid(slice_text(name))) {
        return false;
    }
    shown = remote_call(d, OP_QUEUE_SHOW, json_pack("{s:s}", "queue", name));
    json_decref(shown);
    return shown != NULL || d->error.status != HF_E_QUEUE_NOT_FOUND;
}

bool queue_check_reference(struct definitions *d, const struct object *o,
                           const char *field, const char *name)
{
    if (may_exist(d, name)) {
        return true;
    }
    object_problem(
        d, o, field,
        existing(d, name) != NULL
            ? "queue %s is not in the file, so --prune would delete it: add it"
            : "there is no queue %s in the file or in the cluster",
        name);
    return false;
}

bool queue_planned(struct definitions *d, const char *name, struct queue_config *config)
{
    json_t *queue = planned(d, name);

    settings_load(d, attributes_of(queue), config);
    return queue != NULL;
}

static const char *target_in(struct definitions *d, const struct queue_config *config)
{
    const struct slice name = queue_config_text(config, QUEUE_dead_letter);

    return arena_print(&d->arena, "%.*s", (int)name.len, (const char *)name.data);
}

/* Like the nodes, ignore a policy's dead-letter queue that has been deleted. */
static void lay_policies(struct definitions *d, bool override, const char *name,
                         struct queue_config *config)
{
    const struct queue_config own = *config;

    policies_lay(d, d->after, override, name, config);
    if (!settings_equal(&own, config, QUEUE_dead_letter)) {
        const char *target = target_in(d, config);

        if (target[0] != '\0' && existing(d, target) == NULL && !may_exist(d, target) &&
            strcmp(target, target_of(existing(d, name))) != 0) {
            settings_copy(&own, QUEUE_dead_letter, config);
        }
    }
}

/* An overriding policy changes an existing queue only when the policy itself is set. */
static void override(struct definitions *d, const char *name,
                     struct queue_config *config)
{
    struct queue_config old;

    lay_policies(d, true, name, config);
    if (existing(d, name) == NULL) {
        return;
    }
    settings_load(d, attributes_of(existing(d, name)), &old);
    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        if (policies_override(d->after, false, name, a) &&
            !policies_override(d->after, true, name, a)) {
            settings_copy(&old, a, config);
        }
    }
}

/* The attributes of a queue whose entry has none. */
static void start_from(struct definitions *d, const struct object *o,
                       struct queue_config *config)
{
    queue_config_defaults(config, d->level);
    if (d->policies_hidden && existing(d, o->id) != NULL) {
        settings_load(d, attributes_of(existing(d, o->id)), config);
        definitions_warn(
            d,
            "user %s cannot read the policies, so attributes that the file "
            "leaves out keep their values",
            d->user);
        return;
    }
    lay_policies(d, false, o->id, config);
}

static json_t *read_queue(struct definitions *d, const struct object *o)
{
    struct queue_config config, own;
    struct op_request request;

    if (!object_check(d, o, OP_QUEUE_SHOW, json_pack("{s:s}", "queue", o->id),
                      &request)) {
        return NULL;
    }
    start_from(d, o, &config);
    if (!settings_read(d, o, attributes_of(o->entry), &config)) {
        return NULL;
    }
    if (config.value[QUEUE_max_inflight] == 0 &&
        definitions_will_have(d, KIND_PUSH, o->id) &&
        json_object_get(attributes_of(o->entry), "max_inflight") == NULL) {
        config.value[QUEUE_max_inflight] = PUSH_MAX_INFLIGHT; /* as `push set` does */
    }
    own = config;
    override(d, o->id, &config);
    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        const char *name = queue_attribute_info(a)->name;

        if (json_object_get(attributes_of(o->entry), name) != NULL &&
            !settings_equal(&own, &config, a)) {
            definitions_warn(d, "queue %s: a policy overrides its %s", o->id, name);
        }
    }
    return labels_read(d, o, LIMIT_LABELS_BYTES,
                       definitions_keep(d, canonical(d, o->id, &config)));
}

static void check_limit(struct definitions *d, const struct op_policy_info *policy)
{
    uint32_t count = 0;
    const char *name;
    json_t *queue;

    json_object_foreach(d->have[KIND_QUEUE], name, queue)
    {
        count += pattern_fits(policy->pattern, slice_text(name));
    }
    json_object_foreach(d->want[KIND_QUEUE], name, queue)
    {
        if (existing(d, name) == NULL &&
            pattern_fits(policy->pattern, slice_text(name)) &&
            count++ >= policy->queues_max &&
            policy_is_for(policy->pattern, policy->attributes, slice_text(name))) {
            struct object o = object_of(d, KIND_QUEUE, name);

            object_problem(d, &o, "name", "the policy for %.*s allows only %u queues",
                           (int)policy->pattern.len, (const char *)policy->pattern.data,
                           policy->queues_max);
            return;
        }
    }
}

/* A policy that is new is set after the queues are created, so it does not limit them. */
static void check_limits(struct definitions *d)
{
    for (size_t i = 0; i < d->after->count; i++) {
        const struct op_policy_info *p = &d->after->items[i].info;

        for (size_t k = 0; p->queues_max > 0 && k < d->before->count; k++) {
            const struct op_policy_info *old = &d->before->items[k].info;

            if (old->override == p->override && slice_equal(old->pattern, p->pattern)) {
                check_limit(d, p);
            }
        }
    }
}

/* Report the objects that stay but name a dead-letter queue that is pruned. */
static void check_pruned_targets(struct definitions *d, enum kind_number k)
{
    json_t *table = definitions_keep(d, json_copy(d->have[k]));
    const char *id;
    json_t *value;

    json_object_update(table, d->want[k]);
    json_object_foreach(table, id, value)
    {
        const char *target = target_of(value);

        /* A target that changes is checked with its change. */
        if (definitions_will_have(d, k, id) && existing(d, target) != NULL &&
            strcmp(target, target_of(json_object_get(d->have[k], id))) == 0) {
            struct object o = object_of(d, k, id);

            (void)queue_check_reference(d, &o, "dead_letter", target); /* it reports */
        }
    }
}

/* An overriding policy also changes queues that are not in the file. */
static void want_other_queues(struct definitions *d)
{
    const char *name;
    json_t *queue;

    json_object_foreach(d->have[KIND_QUEUE], name, queue)
    {
        struct queue_config config;
        json_t *after;

        if (json_object_get(d->entries[KIND_QUEUE], name) != NULL ||
            !definitions_will_have(d, KIND_QUEUE, name)) {
            continue;
        }
        settings_load(d, attributes_of(queue), &config);
        override(d, name, &config);
        after = canonical(d, name, &config);
        json_object_set(after, "labels", json_object_get(queue, "labels"));
        json_object_set_new(d->want[KIND_QUEUE], name, after);
    }
}

static void finish_queues(struct definitions *d)
{
    check_limits(d);
    want_other_queues(d);
    check_pruned_targets(d, KIND_QUEUE);
    check_pruned_targets(d, KIND_POLICY);
}

/* ---- changes ---- */

/* How many dead-letter queues follow this one. More than LIMIT_DEAD_LETTER_CHAIN: too many,
 * or a cycle. */
static int chain_length(struct definitions *d, json_t *queue, bool is_planned)
{
    int length = 0;

    while (target_of(queue)[0] != '\0' && length <= (int)LIMIT_DEAD_LETTER_CHAIN) {
        queue =
            is_planned ? planned(d, target_of(queue)) : existing(d, target_of(queue));
        length++;
    }
    return length;
}

static void check_target(struct definitions *d, const struct change *c)
{
    const char *target = target_of(c->after);

    if (target[0] == '\0' || strcmp(target, target_of(c->before)) == 0 ||
        !queue_check_reference(d, &c->object, "dead_letter", target)) {
        return;
    }
    if (c->rank > (int)LIMIT_DEAD_LETTER_CHAIN) {
        object_problem(
            d, &c->object, "dead_letter",
            "its dead-letter queues form a cycle, or a chain of more than %u",
            LIMIT_DEAD_LETTER_CHAIN);
    }
}

/* This also covers what a policy changes, so it asks about all differences. */
static void check_losses(struct definitions *d, const struct change *c,
                         const struct queue_config *before,
                         const struct queue_config *after)
{
    const enum queue_attribute reduced = keeping_first_reduced(before, after);
    const json_t *counts = json_object_get(d->counts, c->object.id);

    if (reduced != QUEUE_ATTRIBUTES) {
        change_check_loss(d, c, OP_QUEUE_SET,
                          json_pack("{s:s, s:o}", "queue", c->object.id, "attributes",
                                    settings_difference(after, before)),
                          queue_attribute_info(reduced)->name,
                          count_of(counts, "all") + count_of(counts, "finished") > 0);
    }
}

/* Gives the attributes to send. Policies may change before or after a queue is created, so
 * a new queue gets every value on which they disagree. */
static json_t *to_create(struct definitions *d, const struct change *c,
                         const struct queue_config *config)
{
    json_t *attributes = json_object();
    struct queue_config before, after;

    policies_baseline(d, d->before, c->object.id, &before);
    policies_baseline(d, d->after, c->object.id, &after);
    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        const char *name = queue_attribute_info(a)->name;

        if (!settings_equal(config, &before, a) || !settings_equal(config, &after, a) ||
            (d->policies_hidden &&
             json_object_get(attributes_of(c->object.entry), name))) {
            json_object_set_new(attributes, name, settings_value(config, a));
        }
    }
    return attributes;
}

/* Gives the attributes to send. Overridden ones are changed by their policy. */
static json_t *to_update(struct definitions *d, const struct change *c,
                         const struct queue_config *before,
                         const struct queue_config *after)
{
    json_t *attributes = json_object();

    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        /* A change that does not repeat `temporary` turns it off. */
        if ((!settings_equal(before, after, a) ||
             (a == QUEUE_temporary && after->value[a])) &&
            !policies_override(d->after, false, c->object.id, a)) {
            json_object_set_new(attributes, queue_attribute_info(a)->name,
                                settings_value(after, a));
        }
    }
    return attributes;
}

/* A copy for the report, in which a changed attribute has its value even if it is the
 * default. */
static json_t *spelled_out(struct definitions *d, json_t *queue,
                           const struct queue_config *config,
                           const struct queue_config *other)
{
    json_t *copy = definitions_keep(d, json_copy(queue));

    json_object_del(copy, "attributes");
    json_object_set_new(copy, "attributes", settings_difference(config, other));
    return copy;
}

static void plan_delete(struct definitions *d, struct change *c)
{
    const char *name = c->object.id;
    json_int_t count = count_of(json_object_get(d->counts, name), "all");

    c->step = STEP_DELETE;
    c->rank = -chain_length(d, c->before, false);
    if (count > 0 && !d->force) {
        object_problem(
            d, &c->object, NULL,
            "it is not in the file and holds %lld message%s: add it to the file, "
            "empty it, or add --force to delete the messages too",
            (long long)count, count == 1 ? "" : "s");
    }
    change_add(d, c, OP_QUEUE_DELETE,
               json_pack("{s:s, s:b}", "queue", name, "force", d->force));
}

static void plan_queue(struct definitions *d, struct change *c)
{
    struct queue_config before, after;
    json_t *attributes;

    if (c->after == NULL) {
        plan_delete(d, c);
        return;
    }
    /* A queue follows its dead-letter queue. That also rules out a cycle on the way. */
    c->rank = chain_length(d, c->after, true);
    c->step = c->before == NULL ? STEP_QUEUE_CREATE : STEP_QUEUE_UPDATE;
    check_target(d, c);
    settings_warn_ineffective(d, c);
    settings_load(d, attributes_of(c->after), &after);
    if (c->before == NULL) {
        attributes = definitions_keep(d, to_create(d, c, &after));
    } else {
        settings_load(d, attributes_of(c->before), &before);
        check_losses(d, c, &before, &after);
        attributes = definitions_keep(d, to_update(d, c, &before, &after));
        c->before = spelled_out(d, c->before, &before, &after);
        c->after = spelled_out(d, c->after, &after, &before);
    }
    if (c->object.entry == NULL) {
        return; /* a policy makes this change */
    }
    object_needs(d, &c->object, RIGHT_MANAGE, c->object.id);
    if (definitions_text(attributes, "dead_letter")[0] != '\0') {
        object_needs(d, &c->object, RIGHT_SEND,
                     definitions_text(attributes, "dead_letter"));
    }
    change_add(d, c, c->before == NULL ? OP_QUEUE_CREATE : OP_QUEUE_SET,
               json_pack("{s:s, s:O, s:o*}", "queue", c->object.id, "attributes",
                         attributes, "labels", labels_difference(c)));
}

const struct kind kind_queue = {
    .name = "queue",
    .section = "queues",
    .keys = {"name"},
    .fields = "name, attributes, labels",
    .fetch = fetch_queues,
    .read = read_queue,
    .finish = finish_queues,
    .plan = plan_queue,
    .write = write_queue,
    .covers = covers_queue,
};
