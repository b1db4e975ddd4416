/* kind_topic.c: topics and their subscriptions in a file of definitions. */
#include "raftlog/rules/filter_doubt.h"
#include "broker/base/invisible.h"
#include "broker/base/units.h"
#include "broker/definitions/labels.h"
#include "broker/definitions/settings.h"
#include "raftlog/rules/filter.h"
#include "raftlog/rules/keeping.h"

#include <string.h>

static json_t *access_word(json_int_t access)
{
    return json_string(access == TOPIC_ACCESS_PUBLISHER ? "publisher" : "shared");
}

static json_t *duration(json_int_t ms)
{
    return definitions_duration(ms);
}

static const struct setting {
    const char *name;
    json_int_t usual;
    json_t *(*to_json)(json_int_t value);
} settings[] = {{"check_after", LIMIT_CHECK_AFTER_DEFAULT_MS, duration},
                {"check_interval", LIMIT_CHECK_INTERVAL_DEFAULT_MS, duration},
                {"check_max", LIMIT_CHECKS_DEFAULT, json_integer},
                {"max_held", 0, json_integer},
                {"access", 0, access_word},
                {"dedup_window", LIMIT_DEDUP_WINDOW_DEFAULT_MS, duration}};

#define SETTINGS (sizeof settings / sizeof settings[0])
/* Unlike the others, this setting is absent from a reply while it has its usual value. */
#define SETTING_DEDUP_WINDOW 5

/* Gives the canonical form without labels. `values` are in the order of `settings`. */
static json_t *canonical_topic(const char *name, const json_int_t values[SETTINGS])
{
    json_t *topic = json_pack("{s:s}", "name", name);

    for (size_t i = 0; i < SETTINGS; i++) {
        if (values[i] != settings[i].usual) {
            json_object_set_new(topic, settings[i].name,
                                settings[i].to_json(values[i]));
        }
    }
    return topic;
}

/* The same from TOPIC_SHOW. A zero is absent. */
static json_t *topic_of_reply(const char *name, const json_t *shown)
{
    json_int_t values[SETTINGS];

    for (size_t i = 0; i < SETTINGS; i++) {
        values[i] = json_integer_value(json_object_get(shown, settings[i].name));
    }
    if (values[SETTING_DEDUP_WINDOW] == 0) {
        values[SETTING_DEDUP_WINDOW] = LIMIT_DEDUP_WINDOW_DEFAULT_MS;
    }
    return canonical_topic(name, values);
}

static bool is_skippable(json_t *subscription)
{
    return json_is_true(json_object_get(subscription, "skippable"));
}

/* Gives the canonical form without labels. */
static json_t *canonical_subscription(json_t *given)
{
    json_t *filter = json_object_get(given, "filter");
    json_t *where = json_object_get(given, "where");
    bool open = filter_is_open(slice_text(definitions_text(given, "filter")));

    return json_pack("{s:s, s:O*, s:O*, s:o*, s:o*}", "queue",
                     definitions_text(given, "queue"), "filter", open ? NULL : filter,
                     "where", json_is_string(where) ? where : NULL, "fallback",
                     json_is_true(json_object_get(given, "fallback")) ? json_true()
                                                                      : NULL,
                     "skippable", is_skippable(given) ? json_true() : NULL);
}

static void set_history(json_t *topic, json_int_t keep_ms, json_int_t absent_after_ms)
{
    json_object_set_new(topic, "keep", duration(keep_ms));
    json_object_set_new(topic, "absent_after", duration(absent_after_ms));
}

/* A topic can have more resting groups than TOPIC_SHOW lists. They have no filters or labels. */
static void add_groups_that_may_rest(struct definitions *d, const char *topic)
{
    json_t *groups = json_object_get(d->may_rest, topic);
    const char *queue;
    json_t *value;

    json_object_foreach(groups, queue, value)
    {
        definitions_have(d, KIND_SUBSCRIPTION, topic,
                         json_pack("{s:s}", "queue", queue));
    }
}

static bool add_topic(struct definitions *d, json_t *item, void *ctx)
{
    const char *name = definitions_text(item, "name");
    json_t *reply = remote_call(
        d, OP_TOPIC_SHOW,
        json_pack("{s:s, s:i}", "topic", name, "limit", (int)LIMIT_SUBSCRIBERS));
    json_t *topic = json_array_get(json_object_get(reply, "topics"), 0);
    json_t *one;
    size_t i;

    (void)ctx;
    if (reply == NULL) {
        return d->error.status == HF_E_NOT_FOUND; /* deleted meanwhile */
    }
    one = topic_of_reply(name, topic);
    json_object_set_new(one, "labels", labels_of_reply(topic));
    if (json_object_get(topic, "keep") != NULL) {
        set_history(one, json_integer_value(json_object_get(topic, "keep")),
                    json_integer_value(json_object_get(topic, "absent_after")));
        json_object_set(d->gateway_topics, name, json_true());
    }
    definitions_have(d, KIND_TOPIC, NULL, one);
    json_object_set_new(
        d->held, name,
        json_integer(json_integer_value(json_object_get(topic, "scheduled")) +
                     json_integer_value(json_object_get(topic, "undecided"))));
    add_groups_that_may_rest(d, name);
    json_array_foreach(json_object_get(topic, "subscriptions"), i, one)
    {
        json_t *subscription = canonical_subscription(one);

        json_object_set_new(subscription, "labels", labels_of_reply(one));
        definitions_have(d, KIND_SUBSCRIPTION, name, subscription);
        if (queue_is_of_gateway(d, definitions_text(one, "queue"))) {
            json_object_set(d->gateway_topics, name, json_true());
        }
    }
    json_decref(reply);
    return true;
}

/* Each topic takes a call, so those that neither the file nor the export covers are skipped. A file with
 * subscriptions needs all, because each counts towards the limit of its queues. */
static bool add_topic_if_covered(struct definitions *d, json_t *item, void *ctx)
{
    const char *name = definitions_text(item, "name");
    const bool is_covered =
        json_object_get(d->entries[KIND_TOPIC], name) != NULL ||
        json_object_size(d->entries[KIND_SUBSCRIPTION]) > 0 ||
        (definitions_covers_section(d, &kind_topic) && definitions_in_prefix(d, name));

    return !is_covered || add_topic(d, item, ctx);
}

static bool fetch_topics(struct definitions *d)
{
    return remote_each_managed(d, true, add_topic_if_covered);
}

/* ---- topics ---- */

/* Gives the fields of TOPIC_SET that turn `before` (may be NULL) into `after`. */
static json_t *set_fields(const char *name, json_t *before, json_t *after)
{
    json_t *fields = json_pack("{s:s}", "topic", name);

    for (size_t i = 0; i < SETTINGS; i++) {
        json_t *old = json_object_get(before, settings[i].name);
        json_t *value = json_object_get(after, settings[i].name);

        if (value != NULL ? !json_equal(old, value) : old != NULL) {
            json_object_set_new(fields, settings[i].name,
                                value != NULL ? json_incref(value)
                                              : settings[i].to_json(settings[i].usual));
        }
    }
    return fields;
}

static json_t *canonical_of_set(const char *name, const struct op_topic_set *set)
{
    const json_int_t values[SETTINGS] = {
        set->check_after.set ? set->check_after.value : LIMIT_CHECK_AFTER_DEFAULT_MS,
        set->check_interval_ms != 0 ? set->check_interval_ms
                                    : LIMIT_CHECK_INTERVAL_DEFAULT_MS,
        set->check_max != 0 ? set->check_max : LIMIT_CHECKS_DEFAULT,
        (json_int_t)set->max_held,
        set->access == TOPIC_ACCESS_PUBLISHER ? TOPIC_ACCESS_PUBLISHER : 0,
        set->dedup_window_ms != 0 ? set->dedup_window_ms
                                  : LIMIT_DEDUP_WINDOW_DEFAULT_MS};

    return canonical_topic(name, values);
}

/* Gives the fields of TOPIC_HISTORY. */
static json_t *history_fields(const char *name, json_t *topic)
{
    return json_pack("{s:s, s:O*, s:O*}", "topic", name, "keep",
                     json_object_get(topic, "keep"), "absent_after",
                     json_object_get(topic, "absent_after"));
}

/* Gateways begin histories, and none can be removed. So a setting that the file omits stays. */
static bool read_history(struct definitions *d, const struct object *o, json_t *topic)
{
    json_t *old = json_object_get(d->have[KIND_TOPIC], o->id);
    json_t *fields = definitions_keep(d, history_fields(o->id, old));
    struct op_request after;

    json_object_update_new(fields, history_fields(o->id, o->entry));
    if (json_object_size(fields) == 1) {
        return true;
    }
    if (!object_check(d, o, OP_TOPIC_HISTORY, json_incref(fields), &after)) {
        return false;
    }
    const struct op_topic_history *wanted = &after.topic_history;
    const int64_t keep_ms =
        wanted->keep_ms != 0 ? wanted->keep_ms : LIMIT_HISTORY_KEEP_DEFAULT_MS;

    set_history(topic, keep_ms,
                wanted->absent_after.set ? wanted->absent_after.value
                                         : LIMIT_ABSENT_AFTER_DEFAULT_MS);
    return true;
}

static json_t *read_topic(struct definitions *d, const struct object *o)
{
    struct op_request request;

    if (!object_check(d, o, OP_TOPIC_CREATE, json_pack("{s:s}", "topic", o->id),
                      &request) ||
        !object_check(d, o, OP_TOPIC_SET, set_fields(o->id, NULL, o->entry),
                      &request)) {
        return NULL;
    }
    json_t *topic = definitions_keep(d, canonical_of_set(o->id, &request.topic_set));

    return read_history(d, o, topic)
               ? labels_read(d, o, LIMIT_TOPIC_LABELS_BYTES, topic)
               : NULL;
}

/* `queue`: of the subscription, or NULL for the topic itself. */
static void plan_labels(struct definitions *d, struct change *c, const char *topic,
                        const char *queue)
{
    json_t *labels = labels_difference(c);

    if (labels != NULL) {
        change_add(d, c, OP_TOPIC_LABEL,
                   json_pack("{s:s, s:s*, s:o}", "topic", topic, "queue", queue,
                             "labels", labels));
    }
}

/* Its subscriptions are removed first, so held messages would then be routed to nobody. */
static void plan_delete(struct definitions *d, struct change *c)
{
    const char *name = c->object.id;
    json_int_t held = json_integer_value(json_object_get(d->held, name));

    c->step = STEP_DELETE;
    if (held > 0 && !d->force) {
        object_problem(d, &c->object, NULL,
                       "it is not in the file and holds %lld message%s: add it to the "
                       "file, cancel or decide them, or add --force to delete them too",
                       (long long)held, held == 1 ? "" : "s");
    }
    change_add(d, c, OP_TOPIC_DELETE,
               json_pack("{s:s, s:b}", "topic", name, "force", d->force));
}

static int64_t duration_ms(const json_t *topic, const char *setting)
{
    int64_t ms = 0;

    return unit_read_duration(definitions_text(topic, setting), &ms) ? ms : 0;
}

static void plan_history(struct definitions *d, struct change *c, const char *name)
{
    json_t *set = definitions_keep(d, history_fields(name, c->after));
    json_t *old = definitions_keep(d, history_fields(name, c->before));
    json_t *old_keep = json_object_get(old, "keep");

    if (json_equal(set, old)) {
        return;
    }
    if (old_keep == NULL) {
        old_keep = definitions_keep(d, duration(LIMIT_HISTORY_KEEP_DEFAULT_MS));
    }
    /* Any `keep` also replaces the longer period of a topic that awaits its first subscriber. */
    if (json_equal(json_object_get(set, "keep"), old_keep)) {
        json_object_del(set, "keep");
    }
    if (c->before != NULL && json_object_get(set, "keep") != NULL) {
        change_check_loss(d, c, OP_TOPIC_HISTORY, json_incref(set), "keep",
                          duration_ms(set, "keep") < duration_ms(c->before, "keep"));
    }
    change_add(d, c, OP_TOPIC_HISTORY, json_incref(set));
}

static void plan_topic(struct definitions *d, struct change *c)
{
    const char *name = c->object.id;
    json_t *set;

    object_needs(d, &c->object, RIGHT_MANAGE, name);
    if (c->after == NULL) {
        plan_delete(d, c);
        return;
    }
    c->step = STEP_TOPIC;
    if (c->before == NULL) {
        change_add(d, c, OP_TOPIC_CREATE, json_pack("{s:s}", "topic", name));
    }
    set = definitions_keep(d, set_fields(name, c->before, c->after));
    if (c->before != NULL && json_object_get(set, "dedup_window") != NULL) {
        change_check_loss(d, c, OP_TOPIC_SET, json_incref(set), "dedup_window", false);
    }
    if (json_object_size(set) > 1) {
        change_add(d, c, OP_TOPIC_SET, json_incref(set));
    }
    plan_history(d, c, name);
    plan_labels(d, c, name, NULL);
}

static json_t *write_topic(struct definitions *d, const char *id, json_t *value)
{
    return definitions_in_prefix(d, id) ? value : NULL;
}

static bool covers_topic(struct definitions *d, const char *id, json_t *value)
{
    (void)value;
    return definitions_in_prefix(d, id) &&
           json_object_get(d->gateway_topics, id) == NULL;
}

const struct kind kind_topic = {
    .name = "topic",
    .section = "topics",
    .keys = {"name"},
    .fields = "name, check_after, check_interval, check_max, max_held, access, "
              "dedup_window, keep, absent_after, subscriptions, labels",
    .fetch = fetch_topics,
    .read = read_topic,
    .plan = plan_topic,
    .write = write_topic,
    .covers = covers_topic,
};

/* ---- subscriptions ---- */

/* Gives the fields of TOPIC_SUBSCRIBE. */
static json_t *subscribe_fields(const char *topic, json_t *subscription)
{
    json_t *fields = json_copy(subscription);

    json_object_del(fields, "labels");
    json_object_del(fields, "skippable");
    json_object_set_new(fields, "topic", json_string(topic));
    return fields;
}

static json_t *read_subscription(struct definitions *d, const struct object *o)
{
    struct op_error error = {0};
    json_t *skippable = json_object_get(o->entry, "skippable");
    struct op_request request;

    if (skippable != NULL && !json_is_boolean(skippable)) {
        return object_problem(d, o, "skippable", "skippable must be true or false");
    }
    if (!object_check(d, o, OP_TOPIC_SUBSCRIBE, subscribe_fields(o->parent, o->entry),
                      &request) ||
        !queue_check_reference(d, o, "queue", definitions_text(o->entry, "queue"))) {
        return NULL;
    }
    if (filter_check(&d->arena, request.topic_subscribe.filter, &error) != HF_OK ||
        filter_check_where(&d->arena, request.topic_subscribe.where, &error) != HF_OK) {
        return object_rejected(d, o, &error);
    }
    return labels_read(d, o, LIMIT_TOPIC_LABELS_BYTES,
                       definitions_keep(d, canonical_subscription(o->entry)));
}

static json_int_t count_up(json_t *counts, const char *name)
{
    json_int_t count = json_integer_value(json_object_get(counts, name)) + 1;

    json_object_set_new(counts, name, json_integer(count));
    return count;
}

/* New subscriptions are added before old ones are pruned, so both count. */
static void finish_subscriptions(struct definitions *d)
{
    json_t *all = definitions_keep(d, json_copy(d->have[KIND_SUBSCRIPTION]));
    json_t *by_topic = definitions_keep(d, json_object());
    json_t *by_queue = definitions_keep(d, json_object());
    const char *id;
    json_t *value;

    json_object_update(all, d->want[KIND_SUBSCRIPTION]);
    json_object_foreach(all, id, value)
    {
        struct object o = object_of(d, KIND_SUBSCRIPTION, id);
        const char *queue = definitions_text(value, "queue");
        bool needs_place =
            json_object_get(json_object_get(d->may_rest, o.parent), queue) == NULL;
        json_int_t of_topic = needs_place ? count_up(by_topic, o.parent) : 0;
        json_int_t of_queue = count_up(by_queue, queue);

        if (of_topic == LIMIT_SUBSCRIBERS + 1 || of_queue == LIMIT_SUBSCRIPTIONS + 1) {
            object_problem(d, &o, NULL,
                           "a topic can have at most %u subscriptions, and a queue %u",
                           LIMIT_SUBSCRIBERS, LIMIT_SUBSCRIPTIONS);
        }
    }
}

/* A tag may have any characters, so these filters are valid, but match nothing that their author
 * meant. The nodes would reject the second kind only after other changes were made. */
static void check_filter(struct definitions *d, const struct object *o,
                         const char *filter)
{
    const char *doubt = filter_doubt(filter);

    if (invisible_inside(filter) && !d->force) {
        object_problem(
            d, o, "filter",
            "the filter has a no-break space or an invisible character: remove it, "
            "or add --force if it belongs to the tag");
    } else if (doubt != NULL && !d->force) {
        object_problem(d, o, "filter", "%s; if you do mean that tag, add --force",
                       doubt);
    }
}

/* Gives the fields of TOPIC_SUBSCRIBE. From LEVEL_FORCE on, it keeps a filter that it omits. */
static json_t *replacing_fields(struct definitions *d, const struct change *c)
{
    static const char *const filters[] = {"filter", "where"};
    json_t *fields = subscribe_fields(c->object.parent, c->after);
    const char *where = definitions_text(c->after, "where");
    struct op_error error = {0};

    for (size_t i = 0; i < 2 && d->level >= LEVEL_FORCE; i++) {
        if (json_object_get(c->before, filters[i]) != NULL &&
            json_object_get(c->after, filters[i]) == NULL) {
            json_object_set_new(fields, filters[i], json_string("*"));
        }
    }
    if (!d->force && strcmp(where, definitions_text(c->before, "where")) != 0 &&
        filter_check_bare_words(&d->arena, slice_text(where), &error) != HF_OK) {
        object_rejected(d, &c->object, &error);
    }
    return fields;
}

static void plan_subscription(struct definitions *d, struct change *c)
{
    const struct object *o = &c->object;
    const char *queue =
        definitions_text(c->after != NULL ? c->after : c->before, "queue");
    const char *filter = definitions_text(c->after, "filter");

    c->step = c->after != NULL ? STEP_SUBSCRIPTION : STEP_DETACH;
    if (c->after == NULL) {
        change_add(d, c, OP_TOPIC_UNSUBSCRIBE,
                   json_pack("{s:s, s:s}", "topic", o->parent, "queue", queue));
        return;
    }
    if (strcmp(filter, definitions_text(c->before, "filter")) != 0) {
        check_filter(d, o, filter);
    }
    object_needs(d, o, RIGHT_MANAGE, queue);
    change_add(d, c, OP_TOPIC_SUBSCRIBE, replacing_fields(d, c));
    plan_labels(d, c, o->parent, queue);
    if (is_skippable(c->before) != is_skippable(c->after)) {
        change_add(d, c, OP_TOPIC_SKIP,
                   json_pack("{s:s, s:s, s:b}", "topic", o->parent, "queue", queue,
                             "off", !is_skippable(c->after)));
    }
}

static json_t *write_subscription(struct definitions *d, const char *id, json_t *value)
{
    (void)d;
    (void)id;
    return creator_is_held_queue(definitions_text(value, "queue")) ? NULL : value;
}

static bool covers_subscription(struct definitions *d, const char *id, json_t *value)
{
    (void)id;
    return !queue_is_of_gateway(d, definitions_text(value, "queue"));
}

const struct kind kind_subscription = {
    .name = "subscription",
    .section = "subscriptions",
    .parent = &kind_topic,
    .keys = {"queue"},
    .fields = "queue, filter, where, fallback, skippable, labels",
    .read = read_subscription,
    .finish = finish_subscriptions,
    .plan = plan_subscription,
    .write = write_subscription,
    .covers = covers_subscription,
};
