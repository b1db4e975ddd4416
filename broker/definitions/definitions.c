/* definitions.c: the table of kinds, the ids of objects, and messages about them. */
#include "broker/definitions/definitions.h"

#include "broker/base/units.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

/* Each problem costs a scan of the file for its line. */
#define PROBLEMS_MAX 50u

const struct kind *const kinds[KINDS] = {
    [KIND_POLICY] = &kind_policy, [KIND_QUEUE] = &kind_queue,
    [KIND_TOPIC] = &kind_topic,   [KIND_SUBSCRIPTION] = &kind_subscription,
    [KIND_RULE] = &kind_rule,     [KIND_USER] = &kind_user,
    [KIND_GRANT] = &kind_grant,   [KIND_PUSH] = &kind_push,
};

void definitions_init(struct definitions *d, definitions_ask_fn ask, void *ctx)
{
    *d = (struct definitions){
        .ask = ask, .ctx = ctx, .kept = json_array(), .prefix = ""};
    arena_init(&d->arena, SIZE_MAX / 2);
    d->counts = definitions_keep(d, json_object());
    d->held = definitions_keep(d, json_object());
    d->gateway_topics = definitions_keep(d, json_object());
    d->may_rest = definitions_keep(d, json_object());
    d->problems = definitions_keep(d, json_array());
    d->warnings = definitions_keep(d, json_array());
    d->unlisted = definitions_keep(d, json_array());
    for (unsigned k = 0; k < KINDS; k++) {
        d->have[k] = definitions_keep(d, json_object());
        d->entries[k] = definitions_keep(d, json_object());
        d->want[k] = definitions_keep(d, json_object());
    }
}

void definitions_done(struct definitions *d)
{
    json_decref(d->kept);
    source_done(&d->source);
    arena_done(&d->arena);
}

/* ---- values ---- */

json_t *definitions_keep(struct definitions *d, json_t *value)
{
    return json_array_append_new(d->kept, value) == 0 ? value : NULL;
}

const char *definitions_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text != NULL ? text : "";
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

json_t *definitions_sorted(json_t *object)
{
    json_malloc_t allocate; /* the program watches it for failures */
    json_free_t release;
    const char **names;
    const char *name;
    json_t *sorted;
    json_t *value;
    size_t count = 0;

    json_get_alloc_funcs(&allocate, &release);
    names = json_object_size(object) > 0
                ? allocate(json_object_size(object) * sizeof *names)
                : NULL;
    if (names == NULL) {
        return NULL;
    }
    json_object_foreach(object, name, value)
    {
        names[count++] = name;
    }
    qsort(names, count, sizeof *names, by_text);
    sorted = json_object();
    for (size_t i = 0; i < count; i++) {
        json_object_set_nocheck(sorted, names[i], json_object_get(object, names[i]));
    }
    release(names);
    return sorted;
}

static json_t *in_units(int64_t value, const struct unit *unit)
{
    return json_sprintf("%" PRId64 "%s", value / unit->factor, unit->name);
}

json_t *definitions_duration(int64_t ms)
{
    return ms > 0 ? in_units(ms, unit_for(ms, unit_durations)) : json_integer(ms);
}

json_t *definitions_size(int64_t bytes)
{
    const struct unit *unit = unit_for(bytes, unit_sizes);

    return bytes > 0 && unit->factor > 1 ? in_units(bytes, unit) : json_integer(bytes);
}

/* ---- objects ---- */

enum kind_number kind_number(const struct kind *kind)
{
    unsigned k = 0;

    while (kinds[k] != kind) {
        k++;
    }
    return (enum kind_number)k;
}

const char *object_id(struct definitions *d, const struct kind *kind,
                      const char *parent, const json_t *value)
{
    const char *id = definitions_text(value, kind->keys[0]);

    if (parent != NULL) {
        id = arena_print(&d->arena, "%s %s", parent, id);
    }
    if (kind->keys[1] != NULL) {
        id =
            arena_print(&d->arena, "%s %s", id, definitions_text(value, kind->keys[1]));
    }
    if (kind->flag != NULL && json_is_true(json_object_get(value, kind->flag))) {
        id = arena_print(&d->arena, "%s (%s)", id, kind->flag);
    }
    return id;
}

struct object object_of(struct definitions *d, enum kind_number k, const char *id)
{
    return (struct object){
        .kind = kinds[k],
        .id = id,
        .parent = kinds[k]->parent != NULL
                      ? arena_print(&d->arena, "%.*s", (int)strcspn(id, " "), id)
                      : NULL,
        .entry = json_object_get(d->entries[k], id)};
}

void definitions_have(struct definitions *d, enum kind_number k, const char *parent,
                      json_t *value)
{
    json_object_set_new_nocheck(d->have[k], object_id(d, kinds[k], parent, value),
                                value);
}

bool definitions_in_prefix(const struct definitions *d, const char *name)
{
    return strncmp(name, d->prefix, strlen(d->prefix)) == 0;
}

/* ---- messages ---- */

void definitions_problem(struct definitions *d, const json_t *container,
                         const char *key, const char *text)
{
    size_t at = json_array_size(d->problems);
    unsigned line;

    if (at == PROBLEMS_MAX) {
        return;
    }
    line = container != NULL ? source_line(&d->source, container, key) : 0;
    while (at > 0 && json_integer_value(json_array_get(
                         json_array_get(d->problems, at - 1), 0)) > line) {
        at--;
    }
    json_array_insert_new(d->problems, at,
                          json_pack("[i, o]", (int)line, json_string_nocheck(text)));
}

/* The entry, or the object in it that has this field. */
static json_t *holder_of(json_t *entry, const char *field)
{
    const char *name;
    json_t *inner;

    if (field != NULL && json_object_get(entry, field) == NULL) {
        json_object_foreach(entry, name, inner)
        {
            if (json_object_get(inner, field) != NULL && strcmp(name, "labels") != 0) {
                return inner;
            }
        }
    }
    return entry;
}

json_t *object_problem(struct definitions *d, const struct object *o, const char *field,
                       const char *format, ...)
{
    char text[1024];
    va_list args;
    int len = snprintf(text, sizeof text, "%s %.260s: ", o->kind->name, o->id);

    va_start(args, format);
    (void)vsnprintf(text + len, sizeof text - (size_t)len, format, args);
    va_end(args);
    if (field == NULL || json_object_get(holder_of(o->entry, field), field) == NULL) {
        field = o->kind->keys[0];
    }
    definitions_problem(d, holder_of(o->entry, field), field, text);
    return NULL;
}

json_t *object_rejected(struct definitions *d, const struct object *o,
                        const struct op_error *error)
{
    const char *field =
        arena_print(&d->arena, "%.*s", (int)error->element.len,
                    error->element.len > 0 ? (const char *)error->element.data : "");
    const char *dot = strrchr(field, '.');

    if (dot != NULL && json_object_get(holder_of(o->entry, field), field) == NULL) {
        field = dot + 1; /* as in template.ttl */
    }
    if (error->message.len == 0) {
        return object_problem(d, o, field, "%s", hf_status_name(error->status));
    }
    return object_problem(d, o, field, "%.*s", (int)error->message.len,
                          (const char *)error->message.data);
}

void definitions_warn(struct definitions *d, const char *format, ...)
{
    json_t *last = json_array_get(d->warnings, json_array_size(d->warnings) - 1);
    json_t *text;
    va_list args;

    va_start(args, format);
    text = definitions_keep(d, json_vsprintf(format, args));
    va_end(args);
    if (!json_equal(text, last)) {
        json_array_append(d->warnings, text);
    }
}
