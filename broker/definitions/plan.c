/* plan.c: find the entries of the file, compare them with the cluster, and order the
 * changes. Nothing here knows a particular kind of object. */
#include "broker/definitions/definitions.h"
#include "raftlog/rules/keeping.h"
#include "broker/json/json_fields.h"

#include <stdlib.h>
#include <string.h>

/* ---- the structure of the file ---- */

static bool is_listed(const char *list, const char *name)
{
    for (const char *at = list; *at != '\0'; at += strspn(at, ", ")) {
        size_t len = strcspn(at, ",");

        if (len == strlen(name) && memcmp(at, name, len) == 0) {
            return true;
        }
        at += len;
    }
    return false;
}

void definitions_check_fields(struct definitions *d, json_t *object, const char *what,
                              const char *fields)
{
    const char *name;
    json_t *value;

    json_object_foreach(object, name, value)
    {
        if (!is_listed(fields, name)) {
            definitions_problem(d, object, name,
                                arena_print(&d->arena,
                                            "unknown field \"%.64s\": a %s has %s",
                                            name, what, fields));
        }
    }
}

static bool has_name(struct definitions *d, const struct kind *kind, json_t *entry)
{
    for (unsigned i = 0; i < 2 && kind->keys[i] != NULL; i++) {
        const char *key = kind->keys[i];
        size_t len = strlen(definitions_text(entry, key));

        if (len == 0 || len != json_string_length(json_object_get(entry, key))) {
            definitions_problem(
                d, entry, key,
                arena_print(&d->arena, "a %s needs \"%s\", a string", kind->name, key));
            return false;
        }
    }
    return true;
}

static void index_entry(struct definitions *d, enum kind_number k, const char *parent,
                        json_t *entry)
{
    const struct kind *kind = kinds[k];
    struct object o = {.kind = kind, .entry = entry};
    json_t *first;

    definitions_check_fields(d, entry, kind->name, kind->fields);
    if (!has_name(d, kind, entry)) {
        return;
    }
    o.id = object_id(d, kind, parent, entry);
    first = json_object_get(d->entries[k], o.id);
    if (first == NULL) {
        json_object_set(d->entries[k], o.id, entry);
    } else {
        object_problem(d, &o, kind->keys[0], "it is defined twice, first on line %u",
                       source_line(&d->source, first, kind->keys[0]));
    }
}

static void index_section(struct definitions *d, enum kind_number k, const char *parent,
                          json_t *holder)
{
    const char *section = kinds[k]->section;
    json_t *list = json_object_get(holder, section);
    bool sound = list == NULL || json_is_null(list) || json_is_array(list);
    json_t *entry;
    size_t i;

    json_array_foreach(list, i, entry)
    {
        if (json_is_object(entry)) {
            index_entry(d, k, parent, entry);
        } else {
            sound = false;
        }
    }
    if (!sound) {
        definitions_problem(
            d, holder, section,
            arena_print(&d->arena,
                        "\"%s\" must be an array of objects, as in [{\"%s\": ...}]",
                        section, kinds[k]->keys[0]));
    }
}

static void check_header(struct definitions *d, json_t *root)
{
    const char *fields = DEFINITIONS_FORMAT_KEY ", prefix";
    json_t *format = json_object_get(root, DEFINITIONS_FORMAT_KEY);
    json_t *prefix = json_object_get(root, "prefix");

    for (unsigned k = 0; k < KINDS; k++) {
        if (kinds[k]->parent == NULL) {
            fields = arena_print(&d->arena, "%s, %s", fields, kinds[k]->section);
        }
    }
    definitions_check_fields(d, root, "file of definitions", fields);
    if (format != NULL && json_number_value(format) != DEFINITIONS_FORMAT) {
        definitions_problem(d, root, DEFINITIONS_FORMAT_KEY,
                            "this release reads only \"" DEFINITIONS_FORMAT_KEY
                            "\": 1");
    }
    d->prefix = definitions_text(root, "prefix");
    if (prefix != NULL &&
        (!json_is_string(prefix) ||
         (d->prefix[0] != '\0' && !op_queue_name_valid(slice_text(d->prefix))))) {
        definitions_problem(d, root, "prefix",
                            "\"prefix\" must be a name prefix such as \"shop/\"");
    }
}

void definitions_index(struct definitions *d)
{
    json_t *root = d->source.root;
    const char *id;
    json_t *entry;

    if (!json_is_object(root)) {
        definitions_problem(d, root, NULL,
                            "the file must hold an object, as in {\"queues\": [...]}");
        return;
    }
    check_header(d, root);
    for (enum kind_number k = 0; k < KINDS; k++) {
        if (kinds[k]->parent == NULL) {
            index_section(d, k, NULL, root);
            continue;
        }
        json_object_foreach(d->entries[kind_number(kinds[k]->parent)], id, entry)
        {
            index_section(d, k, id, entry);
        }
    }
}

/* ---- what the file covers ---- */

bool definitions_covers_section(const struct definitions *d, const struct kind *kind)
{
    return d->source.root == NULL ||
           (!d->keep_existing &&
            json_object_get(d->source.root, kind->section) != NULL);
}

bool definitions_lacks(struct definitions *d, enum kind_number k, const char *id)
{
    const struct kind *kind = kinds[k];
    json_t *value = json_object_get(d->have[k], id);

    if (value == NULL || json_object_get(d->entries[k], id) != NULL) {
        return false;
    }
    if (kind->parent != NULL) {
        enum kind_number above = kind_number(kind->parent);
        const char *parent = object_of(d, k, id).parent;

        if (json_object_get(d->entries[above], parent) == NULL &&
            !definitions_lacks(d, above, parent)) {
            return false;
        }
    } else if (!json_is_array(json_object_get(d->source.root, kind->section))) {
        return false;
    }
    return kind->covers == NULL || kind->covers(d, id, value);
}

bool definitions_will_have(struct definitions *d, enum kind_number k, const char *id)
{
    return json_object_get(d->entries[k], id) != NULL ||
           (json_object_get(d->have[k], id) != NULL &&
            !(d->prune && definitions_lacks(d, k, id)));
}

/* ---- checks ---- */

bool object_check(struct definitions *d, const struct object *o, enum op_code op,
                  json_t *fields, struct op_request *out)
{
    struct op_error error;
    int rc = api_read_request(fields, op, &d->arena, out, &error);

    json_decref(fields);
    if (rc != HF_OK) {
        error.status = rc;
        object_rejected(d, o, &error);
    }
    return rc == HF_OK;
}

void change_add(struct definitions *d, struct change *c, enum op_code op,
                json_t *fields)
{
    struct op_request request;

    json_array_append_new(c->requests, json_pack("[i, O]", (int)op, fields));
    if (object_check(d, &c->object, op, fields, &request) && request.level > d->level) {
        object_problem(
            d, &c->object, NULL,
            "this needs cluster level %u, and the cluster has %u: upgrade all "
            "nodes, then run 'holdfast cluster upgrade'",
            request.level, d->level);
    }
}

void change_check_loss(struct definitions *d, const struct change *c, enum op_code op,
                       json_t *fields, const char *setting, bool has_data)
{
    static const char advice[] = "use 'holdfast apply --force' to accept that";
    json_t *trial = definitions_keep(d, json_copy(fields));

    json_decref(fields);
    if (d->force) {
        return;
    }
    if (d->level < LEVEL_FORCE) {
        if (has_data) {
            object_problem(d, &c->object, setting, "this %s can delete stored data: %s",
                           setting, advice);
        }
        return;
    }
    /* Any other error may end with an earlier change, and otherwise stops the real request. */
    json_object_set_new(trial, "dry_run", json_true());
    if (definitions_keep(d, remote_call(d, op, json_incref(trial))) == NULL &&
        d->error.status == HF_E_FORCE_REQUIRED) {
        const char *sentence = d->error.sentence;
        const char *end = strstr(sentence, ": "); /* The node's own advice follows. */

        object_problem(d, &c->object, d->error.element, "%.*s: %s",
                       (int)(end != NULL ? (size_t)(end - sentence) : strlen(sentence)),
                       sentence, advice);
    }
}

void object_needs(struct definitions *d, const struct object *o, uint32_t right,
                  const char *name)
{
    /* manage includes send. */
    if (!remote_may(d, right == RIGHT_SEND ? right | RIGHT_MANAGE : right, name)) {
        object_problem(d, o, NULL, "user %s lacks the permission %s on %s", d->user,
                       right == RIGHT_CLUSTER  ? "cluster"
                       : right == RIGHT_MANAGE ? "manage"
                                               : "send",
                       name);
    }
}

/* ---- changes ---- */

static void add_change(struct definitions *d, enum kind_number k, const char *id)
{
    size_t n = d->change_count++;

    d->changes[n] = (struct change){.object = object_of(d, k, id),
                                    .before = json_object_get(d->have[k], id),
                                    .after = json_object_get(d->want[k], id),
                                    .number = n,
                                    .requests = definitions_keep(d, json_array())};
    kinds[k]->plan(d, &d->changes[n]);
}

/* Does the cluster have the object, or the one that it is nested in? */
static bool is_existing(const struct definitions *d, const struct object *o)
{
    return o->parent != NULL
               ? json_object_get(d->have[kind_number(o->kind->parent)], o->parent) !=
                     NULL
               : json_object_get(d->have[kind_number(o->kind)], o->id) != NULL;
}

static void read_kind(struct definitions *d, enum kind_number k)
{
    const char *id;
    json_t *entry;

    json_object_foreach(d->entries[k], id, entry)
    {
        struct object o = object_of(d, k, id);

        /* The problem of a parent is not repeated for what it holds. */
        if (o.parent == NULL ||
            json_object_get(d->want[kind_number(o.kind->parent)], o.parent) != NULL) {
            json_t *value = o.kind->read(d, &o);

            json_object_set(d->want[k], id,
                            value != NULL && d->keep_existing && is_existing(d, &o)
                                ? json_object_get(d->have[k], id)
                                : value);
        }
    }
    if (kinds[k]->finish != NULL) {
        kinds[k]->finish(d);
    }
}

static void compare_kind(struct definitions *d, enum kind_number k)
{
    json_t *wanted = definitions_keep(d, definitions_sorted(d->want[k]));
    json_t *existing = definitions_keep(d, definitions_sorted(d->have[k]));
    const char *id;
    json_t *value;

    json_object_foreach(wanted, id, value)
    {
        if (!json_equal(value, json_object_get(existing, id))) {
            add_change(d, k, id);
        }
    }
    json_object_foreach(existing, id, value)
    {
        if (!definitions_lacks(d, k, id)) {
            continue;
        }
        if (d->prune) {
            add_change(d, k, id);
        } else {
            json_array_append_new(d->unlisted,
                                  json_pack("{s:s, s:o}", "kind", kinds[k]->name,
                                            "name", json_string_nocheck(id)));
        }
    }
}

static int by_order(const void *left, const void *right)
{
    const struct change *a = left;
    const struct change *b = right;

    if (a->step != b->step) {
        return (int)a->step - (int)b->step;
    }
    return a->rank != b->rank ? a->rank - b->rank
                              : (a->number > b->number) - (a->number < b->number);
}

void definitions_plan(struct definitions *d)
{
    size_t most = 1;

    for (enum kind_number k = 0; k < KINDS; k++) {
        read_kind(d, k);
        most += json_object_size(d->want[k]) + json_object_size(d->have[k]);
    }
    d->changes = arena_reserve(&d->arena, most * sizeof *d->changes);
    for (enum kind_number k = 0; k < KINDS && d->changes != NULL; k++) {
        compare_kind(d, k);
    }
    if (d->change_count > 0) {
        qsort(d->changes, d->change_count, sizeof *d->changes, by_order);
    }
    if (d->arena.failed) {
        definitions_problem(d, NULL, NULL, "out of memory");
    }
}
