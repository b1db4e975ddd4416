/* kind_push.c: push targets in a file of definitions.
 *
 * The canonical form has the queue and the settings that differ from the defaults. The secret
 * and the state of the circuit breaker are not definitions. */
#include "broker/base/mns_queue.h"
#include "broker/definitions/settings.h"
#include "proto/push_settings.h"
#include "proto/push_url.h"

#include <string.h>

static json_t *text_or_absent(const char *text)
{
    return text[0] != '\0' ? json_string(text) : NULL;
}

/* Gives the canonical form. */
static json_t *canonical(const char *queue, const struct push_settings *s)
{
    return json_pack(
        "{s:s, s:s, s:o*, s:s*, s:o*, s:o*, s:o*, s:o*}", "queue", queue, "url", s->url,
        "timeout",
        s->timeout_ms != PUSH_TIMEOUT_MS ? definitions_duration(s->timeout_ms) : NULL,
        "format", s->format != PUSH_FORMAT_RAW ? push_format_name(s->format) : NULL,
        "content_type", text_or_absent(s->content_type), "reject_on",
        text_or_absent(s->reject_on), "breaker", s->breaker ? NULL : json_false(),
        "unsigned", s->is_unsigned ? json_true() : NULL);
}

/* Gives the fields of PUSH_SET. Every setting is named, so those left out are reset. */
static json_t *set_fields(const char *queue, json_t *given)
{
    json_t *attributes = json_object();

    for (enum push_setting setting = 0; setting < PUSH_SETTINGS; setting++) {
        const char *name = push_setting_info(setting)->name;
        json_t *value = json_object_get(given, name);

        json_object_set(attributes, name, value != NULL ? value : json_null());
    }
    return json_pack("{s:s, s:o}", "queue", queue, "attributes", attributes);
}

/* False: a problem is reported. */
static bool read_settings(struct definitions *d, const struct object *o, json_t *given,
                          struct push_settings *out)
{
    struct op_request request;
    const char *element;
    const char *problem;

    if (!object_check(d, o, OP_PUSH_SET, set_fields(o->id, given), &request)) {
        return false;
    }
    push_settings_init(out);
    problem = push_settings_change(out, request.push_set.attributes, &element);
    if (problem != NULL) {
        object_problem(d, o, element, "%s", problem);
    }
    return problem == NULL;
}

static bool add_target(struct definitions *d, json_t *item, void *ctx)
{
    const struct object o = {.kind = &kind_push, .id = definitions_text(item, "queue")};
    struct push_settings settings;

    (void)ctx;
    if (json_object_get(d->have[KIND_QUEUE], o.id) != NULL &&
        read_settings(d, &o, json_object_get(item, "attributes"), &settings)) {
        definitions_have(d, KIND_PUSH, NULL, canonical(o.id, &settings));
    }
    return true;
}

static bool fetch_targets(struct definitions *d)
{
    return json_object_size(d->have[KIND_QUEUE]) == 0 ||
           remote_each(d, OP_PUSH_LIST, json_object(), "targets", "queue", add_target,
                       NULL);
}

bool push_check_url_is_whole(struct definitions *d, const struct object *o,
                             const char *field, const char *url, const char *stored)
{
    const char *path = url + push_url_origin_len(slice_text(url));
    const char *query = url + push_url_public_len(slice_text(url));

    if ((strcmp(path, "/...") != 0 && strcmp(query, "?...") != 0) ||
        strcmp(url, stored) == 0) {
        return true;
    }
    object_problem(d, o, field,
                   "%s has \"...\" in place of a hidden path or query: write the whole "
                   "URL, which an export by a user with manage has",
                   field);
    return false;
}

static json_t *read_target(struct definitions *d, const struct object *o)
{
    const json_t *stored = json_object_get(d->have[KIND_PUSH], o->id);
    struct push_settings settings;

    return read_settings(d, o, o->entry, &settings) &&
                   push_check_url_is_whole(d, o, "url", settings.url,
                                           definitions_text(stored, "url")) &&
                   queue_check_reference(d, o, "queue", o->id)
               ? definitions_keep(d, canonical(o->id, &settings))
               : NULL;
}

/* A copy for the report, which often ends up in the log of a CI system. */
static json_t *hide_query(struct definitions *d, json_t *target, const char *instead)
{
    const char *url = definitions_text(target, "url");
    const size_t len = push_url_public_len(slice_text(url));
    json_t *copy;

    if (url[len] == '\0') {
        return target;
    }
    copy = definitions_keep(d, json_copy(target));
    json_object_set_new(copy, "url", json_sprintf("%.*s?%s", (int)len, url, instead));
    return copy;
}

static void plan_set(struct definitions *d, struct change *c)
{
    const char *name = c->object.id;
    json_t *own =
        json_object_get(json_object_get(d->entries[KIND_QUEUE], name), "attributes");
    struct push_settings settings;
    struct queue_config queue;

    change_add(d, c, OP_PUSH_SET, set_fields(name, c->after));
    if (!queue_planned(d, name, &queue) ||
        !read_settings(d, &c->object, c->after, &settings)) {
        return;
    }
    if (settings.timeout_ms > queue.value[QUEUE_max_lease_total] &&
        settings.timeout_ms != PUSH_TIMEOUT_MS) {
        object_problem(d, &c->object, "timeout",
                       "timeout must not exceed the queue's max_lease_total");
    }
    /* PUSH_SET replaces a max_inflight of 0. An existing queue that is kept gets it back
     * only if the file asks for it. */
    if (queue.value[QUEUE_max_inflight] == 0 &&
        (!d->keep_existing || json_object_get(own, "max_inflight") != NULL)) {
        change_add(d, c, OP_QUEUE_SET,
                   json_pack("{s:s, s:{s:i}}", "queue", name, "attributes",
                             "max_inflight", 0));
    }
}

static void plan_target(struct definitions *d, struct change *c)
{
    const bool moves =
        c->before != NULL && strcmp(definitions_text(c->before, "url"),
                                    definitions_text(c->after, "url")) != 0;

    object_needs(d, &c->object, RIGHT_MANAGE, c->object.id);
    c->step = c->after != NULL ? STEP_PUSH : STEP_DETACH;
    if (c->after != NULL) {
        plan_set(d, c);
    } else {
        change_add(d, c, OP_PUSH_REMOVE, json_pack("{s:s}", "queue", c->object.id));
    }
    c->before = hide_query(d, c->before, "...");
    c->after = hide_query(d, c->after, moves ? "(new)" : "...");
}

static json_t *write_target(struct definitions *d, const char *id, json_t *value)
{
    return json_object_get(d->want[KIND_QUEUE], id) != NULL ? value : NULL;
}

static bool covers_target(struct definitions *d, const char *id, json_t *value)
{
    (void)value;
    return definitions_in_prefix(d, id) && mns_queue_prefix_len(slice_text(id)) == 0;
}

const struct kind kind_push = {
    .name = "push target",
    .section = "push",
    .keys = {"queue"},
    .fields = "queue, url, timeout, format, content_type, reject_on, breaker, unsigned",
    .fetch = fetch_targets,
    .read = read_target,
    .plan = plan_target,
    .write = write_target,
    .covers = covers_target,
};
