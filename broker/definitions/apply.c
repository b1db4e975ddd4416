/* apply.c: check a file, and make its changes.
 *
 * The changes are separate commands, so a failure can come halfway. Nothing is rolled back:
 * each change leaves a valid cluster, and the next run plans only what is left. */
#include "broker/base/units.h"
#include "broker/definitions/definitions.h"

#include <string.h>

/* The console of releases 0.2.0 and 0.3.0 left out an attribute only if it had its default,
 * even where a policy would give another value. Such a file has no marker, so it is known by
 * its form: four sections, no rules, and `attributes` without units for every queue. */
static bool is_from_console(const struct definitions *d)
{
    static const char *const needed[] = {DEFINITIONS_FORMAT_KEY, "queues", "topics",
                                         "users", "policies"};
    bool fits = json_object_get(d->source.root, kind_rule.section) == NULL;
    const char *id, *name;
    json_t *entry, *value;

    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++) {
        fits = fits && json_object_get(d->source.root, needed[i]) != NULL;
    }
    json_object_foreach(d->entries[KIND_QUEUE], id, entry)
    {
        fits = fits && json_object_get(entry, "attributes") != NULL;
        json_object_foreach(json_object_get(entry, "attributes"), name, value)
        {
            enum unit_kind kind = unit_kind_of(name, strlen(name));

            fits = fits &&
                   !(json_is_string(value) && (kind == UNIT_MS || kind == UNIT_BYTES));
        }
    }
    return fits;
}

bool definitions_prepare(struct definitions *d, FILE *in)
{
    if (!source_read(&d->source, in)) {
        json_array_append_new(d->problems,
                              json_pack("[i, o]", (int)d->source.error_line,
                                        json_string_nocheck(d->source.error)));
        return false;
    }
    definitions_index(d);
    if (json_array_size(d->problems) > 0) {
        return false;
    }
    d->from_console = is_from_console(d);
    if (!remote_fetch(d)) {
        return false;
    }
    definitions_plan(d);
    return json_array_size(d->problems) == 0;
}

/* A response with `after` asks for the same request again, from there on. */
static bool send_request(struct definitions *d, const struct change *c, json_t *request)
{
    enum op_code op = (enum op_code)json_integer_value(json_array_get(request, 0));
    json_t *fields = definitions_keep(d, json_copy(json_array_get(request, 1)));

    for (;;) {
        json_t *reply = definitions_keep(d, remote_call(d, op, json_incref(fields)));

        if (json_integer_value(json_object_get(reply, "skipped")) > 0) {
            definitions_warn(d,
                             "%s %s: it was not applied to some queues, whose "
                             "attributes would be invalid",
                             c->object.kind->name, c->object.id);
        }
        if (json_object_get(reply, "after") == NULL) {
            return reply != NULL;
        }
        json_object_set(fields, "after", json_object_get(reply, "after"));
    }
}

bool change_make(struct definitions *d, const struct change *c)
{
    json_t *request;
    size_t i;

    json_array_foreach(c->requests, i, request)
    {
        if (!send_request(d, c, request)) {
            return false;
        }
    }
    return true;
}
