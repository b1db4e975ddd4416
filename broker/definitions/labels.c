/* labels.c: see labels.h. */
#include "broker/definitions/labels.h"

#include "broker/base/creator.h"
#include "broker/base/mns_queue.h"
#include "raftlog/rules/labels.h"

#include <string.h>

static bool is_of_protocol(const char *name)
{
    static const char *const prefixes[] = {"aws:", "mns.", "rocketmq.", CREATOR_LABEL};

    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* These record how far a RocketMQ group has taken over held messages, and that an MNS
 * subscribe is incomplete. They are state, so they are neither exported nor applied. */
static json_t *without_progress(json_t *labels)
{
    json_object_del(labels, "rocketmq.held");
    json_object_del(labels, "rocketmq.moving");
    json_object_del(labels, "mns.pending");
    return definitions_sorted(labels);
}

json_t *labels_of_reply(json_t *item)
{
    return without_progress(json_object_get(item, "labels"));
}

static bool check(struct definitions *d, const struct object *o, json_t *labels,
                  uint32_t bytes_max)
{
    struct op_error error = {0};
    struct op_request request;
    struct slice stored;

    if (!object_check(d, o, OP_TOPIC_LABEL,
                      json_pack("{s:s, s:O}", "topic", "t", "labels", labels),
                      &request)) {
        return false;
    }
    if (labels_change((struct slice){0}, request.topic_label.labels, bytes_max,
                      &d->arena, &stored, &error) != HF_OK) {
        object_rejected(d, o, &error);
        return false;
    }
    return true;
}

json_t *labels_read(struct definitions *d, const struct object *o, uint32_t bytes_max,
                    json_t *value)
{
    json_t *given = json_object_get(o->entry, "labels");
    json_t *old = json_object_get(d->have[kind_number(o->kind)], o->id);
    json_t *labels = definitions_keep(d, json_object());
    const char *name;
    json_t *text;

    if (given != NULL && !json_is_object(given) && !json_is_null(given)) {
        return object_problem(d, o, "labels", "labels must be an object of strings");
    }
    if (!push_check_url_is_whole(
            d, o, MNS_ENDPOINT_LABEL, definitions_text(given, MNS_ENDPOINT_LABEL),
            definitions_text(json_object_get(old, "labels"), MNS_ENDPOINT_LABEL))) {
        return NULL;
    }
    json_object_foreach(given, name, text)
    {
        if (json_is_string(text)) {
            json_object_set(labels, name, text);
        } else if (!json_is_null(text)) {
            definitions_problem(
                d, given, name,
                arena_print(&d->arena,
                            "%s %s: label %s must be a string: put it in quotes",
                            o->kind->name, o->id, name));
        }
    }
    json_object_foreach(json_object_get(old, "labels"), name, text)
    {
        if (json_object_get(given, name) != NULL ||
            (d->prune && !is_of_protocol(name))) {
            continue;
        }
        json_object_set_nocheck(labels, name, text);
        if (!is_of_protocol(name)) {
            json_array_append_new(
                d->unlisted,
                json_pack("{s:s, s:o}", "kind", "label", "name",
                          json_string_nocheck(arena_print(
                              &d->arena, "%s of %s %s", name, o->kind->name, o->id))));
        }
    }
    json_object_set_new(value, "labels", without_progress(labels));
    return check(d, o, labels, bytes_max) ? value : NULL;
}

json_t *labels_difference(const struct change *c)
{
    json_t *before = json_object_get(c->before, "labels");
    json_t *after = json_object_get(c->after, "labels");
    json_t *changed = json_object();
    const char *name;
    json_t *text;

    json_object_foreach(before, name, text)
    {
        if (json_object_get(after, name) == NULL) {
            json_object_set_nocheck(changed, name, json_null());
        }
    }
    json_object_foreach(after, name, text)
    {
        if (!json_equal(text, json_object_get(before, name))) {
            json_object_set_nocheck(changed, name, text);
        }
    }
    if (json_object_size(changed) == 0) {
        json_decref(changed);
        return NULL;
    }
    return changed;
}
