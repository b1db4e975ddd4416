/* kind_policy.c: policies in a file of definitions. */
#include "broker/definitions/settings.h"
#include "raftlog/rules/pattern.h"

#include <string.h>

/* As in a request, these stay as they are if an entry omits them, and 0 removes one. */
static const char *const kept_fields[] = {"limit", "max_total_bytes", "priority"};

#define KEPT_FIELDS (sizeof kept_fields / sizeof kept_fields[0])

/* Gives the canonical form of `given`, whose attributes have the values in `config`. A null
 * stays, because it means that the policy sets the default. */
static json_t *canonical(json_t *given, const struct queue_config *config)
{
    json_t *attributes = json_object_get(given, "attributes");
    json_t *sorted = definitions_sorted(attributes);
    json_int_t limit = (json_int_t)json_number_value(json_object_get(given, "limit"));
    json_int_t budget = json_integer_value(json_object_get(given, "max_total_bytes"));
    json_int_t priority =
        (json_int_t)json_number_value(json_object_get(given, "priority"));

    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        const char *name = queue_attribute_info(a)->name;
        json_t *value = json_object_get(attributes, name);

        if (value != NULL && !json_is_null(value)) {
            json_object_set_new(sorted, name, settings_value(config, a));
        }
    }
    return json_pack("{s:O, s:o*, s:o*, s:o*, s:o*, s:o}", "pattern",
                     json_object_get(given, "pattern"), "override",
                     json_is_true(json_object_get(given, "override")) ? json_true()
                                                                      : NULL,
                     "priority", priority != 0 ? json_integer(priority) : NULL, "limit",
                     limit != 0 ? json_integer(limit) : NULL, "max_total_bytes",
                     budget != 0 ? json_integer(budget) : NULL, "attributes",
                     sorted != NULL ? sorted : json_object());
}

/* `queue`: only its policies; NULL: all. */
static bool fetch_some(struct definitions *d, const char *queue)
{
    json_t *reply = remote_call(d, OP_POLICY_LIST, json_pack("{s:s*}", "queue", queue));
    json_t *item;
    size_t i;

    if (reply == NULL) {
        d->policies_hidden = d->error.status == HF_E_ACCESS_DENIED;
        return d->policies_hidden;
    }
    json_array_foreach(json_object_get(reply, "policies"), i, item)
    {
        struct queue_config config;

        settings_load(d, json_object_get(item, "attributes"), &config);
        definitions_have(d, KIND_POLICY, NULL, canonical(item, &config));
    }
    json_decref(reply);
    return true;
}

static bool fetch_for_queue(struct definitions *d, json_t *queue, void *ctx)
{
    const char *name = definitions_text(queue, "name");

    (void)ctx;
    return d->policies_hidden || !op_queue_name_valid(slice_text(name)) ||
           !remote_may(d, RIGHT_MANAGE, name) || fetch_some(d, name);
}

/* A tenant can list only the policies of its own queues. */
static bool fetch_for_tenant(struct definitions *d)
{
    const char *id;
    json_t *entry;

    if (d->source.root == NULL) {
        return remote_each_managed(d, false, fetch_for_queue);
    }
    json_object_foreach(d->entries[KIND_QUEUE], id, entry)
    {
        if (!fetch_for_queue(d, entry, NULL)) {
            return false;
        }
    }
    return true;
}

static bool fetch_policies(struct definitions *d)
{
    bool ok =
        remote_may(d, RIGHT_CLUSTER, "*") ? fetch_some(d, NULL) : fetch_for_tenant(d);

    d->before = policies_compile(d, d->have[KIND_POLICY]);
    return ok;
}

static json_t *with_kept_fields(struct definitions *d, const struct object *o)
{
    json_t *old = json_object_get(d->have[KIND_POLICY], o->id);
    json_t *entry = definitions_keep(d, json_copy(o->entry));

    for (size_t i = 0; i < KEPT_FIELDS; i++) {
        if (json_object_get(entry, kept_fields[i]) == NULL) {
            json_object_set(entry, kept_fields[i],
                            json_object_get(old, kept_fields[i]));
        }
    }
    return entry;
}

static json_t *read_policy(struct definitions *d, const struct object *o)
{
    json_t *attributes = json_object_get(o->entry, "attributes");
    json_t *entry = with_kept_fields(d, o);
    json_t *fields = json_copy(entry);
    struct queue_config config;
    struct op_request request;

    queue_config_defaults(&config, d->level);
    json_object_set_new(fields, "attributes", json_object());
    if (!object_check(d, o, OP_POLICY_SET, fields, &request) ||
        !settings_read(d, o, attributes, &config)) {
        return NULL;
    }
    if (!pattern_is_valid(request.policy_set.pattern)) {
        return object_problem(
            d, o, "pattern",
            "a pattern has the characters of queue names, * ? and [a-z]; "
            "a comma joins patterns and ! excludes one, as in mail/*,!*-dead");
    }
    if (json_object_size(attributes) == 0 && request.policy_set.queues_max == 0 &&
        request.policy_set.max_total_bytes == 0) {
        return object_problem(
            d, o, NULL,
            "a policy needs \"attributes\" or a \"limit\" or \"max_total_bytes\"");
    }
    if (config.value[QUEUE_delay] > config.value[QUEUE_max_delay]) {
        return object_problem(d, o, "delay", "delay is longer than max_delay");
    }
    json_object_set_new(entry, "max_total_bytes",
                        json_integer((json_int_t)request.policy_set.max_total_bytes));
    return definitions_keep(d, canonical(entry, &config));
}

static void finish_policies(struct definitions *d)
{
    json_t *table = definitions_keep(d, json_object());
    const char *id;
    json_t *value;

    json_object_foreach(d->have[KIND_POLICY], id, value)
    {
        if (definitions_will_have(d, KIND_POLICY, id)) {
            json_object_set(table, id, value);
        }
    }
    json_object_update(table, d->want[KIND_POLICY]);
    d->after = policies_compile(d, table);
    if (d->after->count > LIMIT_POLICIES) {
        definitions_problem(d, d->source.root, "policies",
                            arena_print(&d->arena,
                                        "a cluster can have at most %u policies",
                                        LIMIT_POLICIES));
    }
}

/* The queues that the policy changes are checked as changes of their own. */
static void plan_set(struct definitions *d, struct change *c)
{
    json_t *fields = json_copy(c->after);
    json_t *budget = json_object_get(c->after, "max_total_bytes");

    for (size_t i = 0; i < KEPT_FIELDS; i++) {
        if (json_object_get(c->before, kept_fields[i]) != NULL &&
            json_object_get(fields, kept_fields[i]) == NULL) {
            json_object_set_new(fields, kept_fields[i], json_integer(0));
        }
    }
    if (budget != NULL &&
        !json_equal(budget, json_object_get(c->before, "max_total_bytes"))) {
        json_t *trial = json_copy(fields);

        json_object_set_new(trial, "attributes", json_object());
        change_check_loss(d, c, OP_POLICY_SET, trial, "max_total_bytes", false);
    }
    change_add(d, c, OP_POLICY_SET, fields);
}

static void plan_policy(struct definitions *d, struct change *c)
{
    const char *target =
        definitions_text(json_object_get(c->after, "attributes"), "dead_letter");
    bool waits =
        target[0] != '\0' && json_object_get(d->have[KIND_QUEUE], target) == NULL;

    object_needs(d, &c->object, RIGHT_CLUSTER, "*");
    c->step = c->before == NULL || waits ? STEP_POLICY_LATE : STEP_POLICY_EARLY;
    if (c->after == NULL) {
        c->rank = -1;
        change_add(d, c, OP_POLICY_SET,
                   json_pack("{s:s, s:O*, s:{}}", "pattern",
                             definitions_text(c->before, "pattern"), "override",
                             json_object_get(c->before, "override"), "attributes"));
    } else if (target[0] == '\0' ||
               queue_check_reference(d, &c->object, "dead_letter", target)) {
        if (target[0] != '\0') {
            object_needs(d, &c->object, RIGHT_SEND, target);
        }
        settings_warn_ineffective(d, c);
        plan_set(d, c);
    }
}

static bool covers_policy(struct definitions *d, const char *id, json_t *value)
{
    (void)value;
    return remote_may(d, RIGHT_CLUSTER, "*") && definitions_in_prefix(d, id);
}

static json_t *write_policy(struct definitions *d, const char *id, json_t *value)
{
    return covers_policy(d, id, value) ? value : NULL;
}

const struct kind kind_policy = {
    .name = "policy",
    .section = "policies",
    .keys = {"pattern"},
    .flag = "override",
    .fields = "pattern, attributes, limit, max_total_bytes, priority, override",
    .fetch = fetch_policies,
    .read = read_policy,
    .finish = finish_policies,
    .plan = plan_policy,
    .write = write_policy,
    .covers = covers_policy,
};
