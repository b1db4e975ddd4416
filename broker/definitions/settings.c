/* settings.c: see settings.h. */
#include "broker/definitions/settings.h"

#include "broker/base/ineffective.h"
#include "broker/base/units.h"
#include "broker/json/json_fields.h"
#include "raftlog/rules/policy_order.h"

#include <stdlib.h>
#include <string.h>

static int parse_packed(struct definitions *d, struct slice attributes,
                        struct arena *arena, struct queue_config *config,
                        struct op_error *error)
{
    struct queue_config defaults;

    queue_config_defaults(&defaults, d->level);
    return queue_config_parse(attributes, &defaults, arena, config, error);
}

static int parse(struct definitions *d, json_t *attributes, struct arena *arena,
                 struct queue_config *config, struct op_error *error)
{
    json_t *fields = json_pack("{s:s, s:O}", "queue", "q", "attributes", attributes);
    struct op_request request;
    int rc = api_read_request(fields, OP_QUEUE_SET, arena, &request, error);

    json_decref(fields);
    return rc == HF_OK
               ? parse_packed(d, request.queue_set.attributes, arena, config, error)
               : rc;
}

/* The nodes ask for an integer, but the file may have a string with a unit. */
static void report(struct definitions *d, const struct object *o, json_t *attributes,
                   const struct op_error *error)
{
    json_t *value =
        error->element.len == 0
            ? NULL
            : json_object_getn(attributes, (const char *)error->element.data,
                               error->element.len);
    const char *name = (const char *)error->element.data;
    int len = (int)error->element.len;
    const char *text = json_string_value(value);
    enum unit_kind kind = text != NULL ? unit_kind_of(name, (size_t)len) : UNIT_NONE;
    int64_t amount;

    if ((kind != UNIT_MS && kind != UNIT_BYTES) ||
        unit_read_amount(text, kind, &amount)) {
        object_rejected(d, o, error);
        return;
    }
    object_problem(d, o, arena_print(&d->arena, "%.*s", len, name), "%.*s \"%.64s\" %s",
                   len, name, text,
                   kind == UNIT_MS ? unit_duration_problem(text)
                                   : "is not a size like 65536, \"64KiB\" or \"1MB\"");
}

/* Most other brokers count in seconds. The settings that delete data are rejected without a unit. */
static void doubt_seconds(struct definitions *d, const struct object *o,
                          json_t *attributes)
{
    const char *name;
    json_t *value;

    json_object_foreach(attributes, name, value)
    {
        long long ms = (long long)json_number_value(value);

        if (ms % 1000 != 0 && unit_kind_of(name, strlen(name)) == UNIT_MS) {
            definitions_warn(
                d, "%s %s: %s is %lld milliseconds; for seconds, write \"%llds\"",
                o->kind->name, o->id, name, ms, ms);
        }
    }
}

bool settings_read(struct definitions *d, const struct object *o, json_t *attributes,
                   struct queue_config *config)
{
    struct op_error error = {0};
    json_t *rest;
    bool ok = true;

    if (attributes == NULL || json_is_null(attributes)) {
        return true;
    }
    doubt_seconds(d, o, attributes);
    /* A check stops at its first error. Go on without that attribute. */
    rest = definitions_keep(d, json_copy(attributes));
    while (parse(d, rest, &d->arena, config, &error) != HF_OK) {
        ok = false;
        report(d, o, rest, &error);
        if (error.element.len == 0 ||
            json_object_deln(rest, (const char *)error.element.data,
                             error.element.len) != 0 ||
            slice_equal(error.element, slice_text("retry_steps"))) {
            break;
        }
    }
    return ok;
}

void settings_load(struct definitions *d, json_t *attributes,
                   struct queue_config *config)
{
    json_t *known = json_object();
    struct op_error error;
    struct arena arena;

    queue_config_defaults(config, d->level);
    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        const struct queue_attribute_info *info = queue_attribute_info(a);
        json_t *value = json_object_get(attributes, info->name);

        /* A response has plain milliseconds, where a request may need a unit. */
        if (info->level <= d->level) {
            json_object_set_new(known, info->name,
                                info->type == ATTRIBUTE_MS && json_is_integer(value)
                                    ? definitions_duration(json_integer_value(value))
                                    : json_incref(value));
        }
    }
    arena_init(&arena, LIMIT_BATCH_BYTES);
    if (parse(d, known, &arena, config, &error) != HF_OK) {
        definitions_problem(d, NULL, NULL,
                            "the cluster has attributes that this release cannot read: "
                            "upgrade the CLI and the gateway");
    }
    arena_done(&arena);
    json_decref(known);
}

void settings_warn_ineffective(struct definitions *d, const struct change *c)
{
    json_t *given = json_object_get(c->object.entry, "attributes");
    struct queue_config config;

    settings_load(d, json_object_get(c->after, "attributes"), &config);
    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        const char *name = queue_attribute_info(a)->name;

        if (json_object_get(given, name) != NULL && ineffective_in(&config, a)) {
            definitions_warn(
                d, "%s %s: " INEFFECTIVE_FORMAT, c->object.kind->name, c->object.id,
                name, c->object.kind == &kind_policy ? INEFFECTIVE_IN_POLICY : "",
                ineffective_needs(a));
        }
    }
}

static bool is_text(enum queue_attribute a)
{
    return queue_attribute_info(a)->type == ATTRIBUTE_TEXT;
}

bool settings_equal(const struct queue_config *a, const struct queue_config *b,
                    enum queue_attribute attribute)
{
    return is_text(attribute) ? slice_equal(queue_config_text(a, attribute),
                                            queue_config_text(b, attribute))
                              : a->value[attribute] == b->value[attribute];
}

void settings_copy(const struct queue_config *from, enum queue_attribute attribute,
                   struct queue_config *to)
{
    if (is_text(attribute)) {
        (void)queue_config_set_text(to, attribute, queue_config_text(from, attribute));
    } else {
        to->value[attribute] = from->value[attribute];
    }
}

json_t *settings_value(const struct queue_config *config,
                       enum queue_attribute attribute)
{
    const struct queue_attribute_info *info = queue_attribute_info(attribute);
    int64_t value = config->value[attribute];
    const char *choice = info->choices;
    struct slice text;

    switch (info->type) {
    case ATTRIBUTE_MS:
        return definitions_duration(value);
    case ATTRIBUTE_BYTES:
        return definitions_size(value);
    case ATTRIBUTE_BOOL:
        return json_boolean(value != 0);
    case ATTRIBUTE_TEXT:
        text = queue_config_text(config, attribute);
        return json_stringn_nocheck((const char *)text.data, text.len);
    case ATTRIBUTE_ENUM:
        while (value-- > 0) {
            choice += strcspn(choice, "|") + 1;
        }
        return json_stringn(choice, strcspn(choice, "|"));
    default:
        return json_integer(value);
    }
}

json_t *settings_difference(const struct queue_config *config,
                            const struct queue_config *base)
{
    json_t *values = json_object();
    json_t *sorted;

    for (enum queue_attribute a = 0; a < QUEUE_ATTRIBUTES; a++) {
        if (!settings_equal(config, base, a)) {
            json_object_set_new(values, queue_attribute_info(a)->name,
                                settings_value(config, a));
        }
    }
    sorted = definitions_sorted(values);
    json_decref(values);
    return sorted;
}

/* ---- policies ---- */

const struct policies *policies_compile(struct definitions *d, json_t *table)
{
    static const struct policies none;
    struct policies *all = arena_get(&d->arena, sizeof *all + json_object_size(table) *
                                                                  sizeof all->items[0]);
    const char *id;
    json_t *value;

    if (all == NULL) {
        return &none; /* the failed arena ends the run */
    }
    json_object_foreach(table, id, value)
    {
        struct object o = object_of(d, KIND_POLICY, id);
        struct op_request request;
        const struct op_policy_set *set = &request.policy_set;

        if (object_check(d, &o, OP_POLICY_SET, json_incref(value), &request)) {
            all->items[all->count++] =
                (struct policy){.info = {.pattern = set->pattern,
                                         .attributes = set->attributes,
                                         .queues_max = set->queues_max,
                                         .priority = set->priority,
                                         .override = set->override},
                                .attributes = json_object_get(value, "attributes"),
                                .changed = !json_equal(
                                    value, json_object_get(d->have[KIND_POLICY], id))};
        }
    }
    qsort(all->items, all->count, sizeof all->items[0], policy_by_strength);
    return all;
}

static bool applies(const struct policy *p, bool override, const char *queue)
{
    return p->info.override == override &&
           policy_is_for(p->info.pattern, p->info.attributes, slice_text(queue));
}

void policies_lay(struct definitions *d, const struct policies *policies, bool override,
                  const char *queue, struct queue_config *config)
{
    struct op_error error;

    for (size_t i = 0; i < policies->count; i++) {
        if (applies(&policies->items[i], override, queue)) {
            /* As on the nodes, a policy that does not fit leaves the config as it is. */
            (void)parse_packed(d, policies->items[i].info.attributes, &d->arena, config,
                               &error);
        }
    }
}

void policies_baseline(struct definitions *d, const struct policies *policies,
                       const char *queue, struct queue_config *config)
{
    queue_config_defaults(config, d->level);
    policies_lay(d, policies, false, queue, config);
    policies_lay(d, policies, true, queue, config);
}

bool policies_override(const struct policies *policies, bool changed_only,
                       const char *queue, enum queue_attribute attribute)
{
    const char *name = queue_attribute_info(attribute)->name;

    for (size_t i = 0; i < policies->count; i++) {
        const struct policy *p = &policies->items[i];

        if ((p->changed || !changed_only) &&
            json_object_get(p->attributes, name) != NULL && applies(p, true, queue)) {
            return true;
        }
    }
    return false;
}
