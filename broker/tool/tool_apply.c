/* tool_apply.c: `holdfast apply`: check the file, make its changes, and report them.
 *
 * The changes are separate commands, so a failure can come halfway. Nothing is rolled back:
 * each change leaves a valid cluster, and the next run plans only what is left. */
#include "broker/base/units.h"
#include "broker/definitions/definitions.h"
#include "broker/tool/tool_commands.h"

#include <stdlib.h>
#include <string.h>

#define UNLISTED_SHOWN 10u

enum action { CREATE, UPDATE, DELETE };

static enum action action_of(const struct change *c)
{
    return c->before == NULL ? CREATE : c->after != NULL ? UPDATE : DELETE;
}

/* ---- the fields that differ ---- */

/* Gives the fields without those of the name, with nested ones as "template.body". */
static json_t *flatten(struct definitions *d, const struct kind *kind, json_t *value)
{
    json_t *flat = json_object();
    const char *name, *inner;
    json_t *field, *item;

    json_object_foreach(value, name, field)
    {
        if (!json_is_object(field)) {
            json_object_set(flat, name, field);
        }
        json_object_foreach(field, inner, item)
        {
            json_object_set_nocheck(flat, arena_print(&d->arena, "%s.%s", name, inner),
                                    item);
        }
    }
    json_object_del(flat, kind->keys[0]);
    json_object_del(flat, kind->keys[1]);
    json_object_del(flat, kind->flag);
    return flat;
}

/* Gives {field: {"before": ..., "after": ...}}; a side that lacks the field is left out. */
static json_t *differences(struct definitions *d, const struct change *c)
{
    json_t *before = flatten(d, c->object.kind, c->before);
    json_t *after = flatten(d, c->object.kind, c->after);
    json_t *both = json_copy(after);
    json_t *fields = json_object();
    const char *name;
    json_t *value;

    json_object_update(both, before);
    json_object_foreach(both, name, value)
    {
        json_t *from = json_object_get(before, name);
        json_t *to = json_object_get(after, name);

        if (!json_equal(from, to)) {
            json_object_set_new_nocheck(
                fields, name, json_pack("{s:O*, s:O*}", "before", from, "after", to));
        }
    }
    json_decref(before);
    json_decref(after);
    json_decref(both);
    return fields;
}

/* ---- the report ---- */

static void print_value(const json_t *value)
{
    char *text = json_dumps(value, JSON_ENCODE_ANY);

    format_json_text(stdout, text != NULL ? text : "(none)");
    free(text);
}

static void print_change(struct definitions *d, const struct change *c)
{
    json_t *fields = action_of(c) != DELETE ? differences(d, c) : NULL;
    const char *name;
    json_t *field;

    format_print(stdout, "%c %s %s%s\n", "+~-"[action_of(c)], c -> object.kind->name,
                 c->object.id,
                 json_array_size(c->requests) == 0 ? " (by a policy)" : "");
    json_object_foreach(fields, name, field)
    {
        format_print(stdout, "    %s: ", name);
        if (action_of(c) == UPDATE) {
            print_value(json_object_get(field, "before"));
            (void)fputs(" -> ", stdout);
        }
        print_value(json_object_get(field, "after"));
        putchar('\n');
    }
    json_decref(fields);
}

static void print_summary(const struct definitions *d, size_t done, bool dry_run)
{
    size_t unlisted = json_array_size(d->unlisted);
    size_t counts[3] = {0};

    if (unlisted > 0) {
        puts("Not in the file, and kept without --prune:");
    }
    for (size_t i = 0; i < unlisted && i < UNLISTED_SHOWN; i++) {
        json_t *one = json_array_get(d->unlisted, i);

        format_print(stdout, "    %s %s\n", definitions_text(one, "kind"),
                     definitions_text(one, "name"));
    }
    if (unlisted > UNLISTED_SHOWN) {
        printf("    and %zu more\n", unlisted - UNLISTED_SHOWN);
    }
    for (size_t i = 0; i < done; i++) {
        counts[action_of(&d->changes[i])]++;
    }
    if (d->change_count == 0) {
        puts("No changes.");
    } else if (dry_run) {
        printf("Dry run: %zu to create, %zu to update, %zu to delete.\n",
               counts[CREATE], counts[UPDATE], counts[DELETE]);
    } else {
        printf("%zu created, %zu updated, %zu deleted.\n", counts[CREATE],
               counts[UPDATE], counts[DELETE]);
    }
}

static void print_json(struct definitions *d, size_t applied, bool dry_run)
{
    static const char *const actions[] = {"create", "update", "delete"};
    json_t *changes = json_array();

    for (size_t i = 0; i < d->change_count; i++) {
        const struct change *c = &d->changes[i];

        json_array_append_new(
            changes,
            json_pack("{s:s, s:s, s:s?, s:o, s:b}", "action", actions[action_of(c)],
                      "kind", c->object.kind->name, "name", c->object.id, "fields",
                      differences(d, c), "applied", i < applied));
    }
    tool_print(json_pack("{s:b, s:o, s:O, s:O}", "dry_run", dry_run, "changes", changes,
                         "unlisted", d->unlisted, "warnings", d->warnings));
}

static const char *file_name(const struct definitions *d)
{
    return strcmp(d->tool->words[0], "-") == 0 ? "stdin" : d->tool->words[0];
}

/* "FILE:LINE", as editors and CI systems read it. */
static const char *place_of(struct definitions *d, unsigned line)
{
    return line > 0 ? arena_print(&d->arena, "%s:%u", file_name(d), line)
                    : file_name(d);
}

static unsigned line_of(const json_t *problem)
{
    return (unsigned)json_integer_value(json_array_get(problem, 0));
}

static int print_problems(struct definitions *d)
{
    while (json_array_size(d->problems) > 0) {
        size_t first = 0;
        json_t *problem;
        size_t i;

        json_array_foreach(d->problems, i, problem)
        {
            first = line_of(problem) < line_of(json_array_get(d->problems, first))
                        ? i
                        : first;
        }
        problem = json_array_get(d->problems, first);
        format_print(stderr, "%s: %s\n", place_of(d, line_of(problem)),
                     json_string_value(json_array_get(problem, 1)));
        json_array_remove(d->problems, first);
    }
    return tool_failed(d->tool, "the file cannot be applied", "nothing was changed");
}

/* ---- applying ---- */

/* A response with `after` asks for the same request again, from there on. */
static bool send_request(struct definitions *d, const struct change *c, json_t *request)
{
    enum op_code op = (enum op_code)json_integer_value(json_array_get(request, 0));
    json_t *fields = definitions_keep(d, json_copy(json_array_get(request, 1)));

    for (;;) {
        json_t *reply = definitions_keep(d, remote_call(d, op, json_incref(fields)));

        if (json_integer_value(json_object_get(reply, "skipped")) > 0) {
            format_print(stderr,
                         "warning: %s %s: it was not applied to some queues, whose "
                         "attributes would be invalid\n",
                         c->object.kind->name, c->object.id);
        }
        if (json_object_get(reply, "after") == NULL) {
            return reply != NULL;
        }
        json_object_set(fields, "after", json_object_get(reply, "after"));
    }
}

static bool make_change(struct definitions *d, const struct change *c)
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

static int report_failure(struct definitions *d, size_t done)
{
    const struct object *o = &d->changes[done].object;
    unsigned line = o->entry != NULL ? source_line(&d->source, o->entry, NULL) : 0;
    int rc;

    (void)fflush(stdout); /* keeps the order on a terminal */
    rc = tool_refused(
        d->tool,
        arena_print(&d->arena, "%s (%s %s)", place_of(d, line), o->kind->name, o->id),
        &d->error);
    format_print(stderr,
                 "holdfast: apply: stopped after %zu of %zu changes: fix the error "
                 "and apply the file again\n",
                 done, d->change_count);
    return rc;
}

static int carry_out(struct definitions *d)
{
    bool check = tool_flag(d->tool, "check") != NULL;
    bool dry_run = check || tool_flag(d->tool, "dry-run") != NULL;
    size_t done = 0;

    for (size_t i = 0; i < json_array_size(d->warnings); i++) {
        format_print(stderr, "warning: %s\n",
                     json_string_value(json_array_get(d->warnings, i)));
    }
    while (done < d->change_count && (dry_run || make_change(d, &d->changes[done]))) {
        if (!d->tool->json) {
            print_change(d, &d->changes[done]);
        }
        done++;
    }
    if (d->tool->json) {
        print_json(d, dry_run ? 0 : done, dry_run);
    } else if (done == d->change_count) {
        print_summary(d, done, dry_run);
    }
    if (done < d->change_count) {
        return report_failure(d, done);
    }
    return check && done > 0 ? TOOL_REFUSED : TOOL_DONE;
}

/* The console's export leaves out an attribute only if it has its default, even where a
 * policy would give another value. Such a file has no marker, so it is known by its form:
 * four sections, no rules, and `attributes` without units for every queue. The same test is
 * in the console's definitions_file.js. */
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

static int apply(struct definitions *d)
{
    if (!source_read(&d->source, d->tool->words[0])) {
        format_print(stderr, "%s: %s\n", place_of(d, d->source.error_line),
                     d->source.error);
        return print_problems(d);
    }
    definitions_index(d);
    if (json_array_size(d->problems) > 0) {
        return print_problems(d);
    }
    d->from_console = is_from_console(d);
    if (!remote_fetch(d)) {
        return tool_refused(d->tool, NULL, &d->error);
    }
    definitions_plan(d);
    return json_array_size(d->problems) > 0 ? print_problems(d) : carry_out(d);
}

int tool_apply(struct tool *t)
{
    struct definitions d;
    int rc;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    definitions_init(&d, t);
    d.prune = tool_flag(t, "prune") != NULL;
    d.force = tool_flag(t, "force") != NULL;
    rc = apply(&d);
    definitions_done(&d);
    return rc;
}
