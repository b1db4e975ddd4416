/* tool_definitions.c: `holdfast apply` and `holdfast export`: their flags and what they print.
 * broker/definitions/ does the work. */
#include "broker/definitions/definitions.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_lockout.h"
#include "proto/check.h"
#include "proto/client/client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define UNLISTED_SHOWN 10u

enum action { CREATE, UPDATE, DELETE };

static enum action action_of(const struct change *c)
{
    return c->before == NULL ? CREATE : c->after != NULL ? UPDATE : DELETE;
}

/* ---- the cluster ---- */

static bool ask(struct definitions *d, const struct op_request *request,
                struct op_buffer *reply)
{
    struct hf_client *client = tool_client(d->ctx);
    struct client_call *call = client_call_new(request->op);
    struct client_answer *answer = NULL;

    if (call == NULL) {
        (void)client_out_of_memory(&d->error);
        return false;
    }
    call->request = *request;
    call->read = !op_is_logged(request->op);
    (void)client_ask(client, call, NULL, &answer,
                     &d->error); /* no answer after a failure */
    (void)snprintf(d->login, sizeof d->login, "%s",
                   client->login.user != NULL ? client->login.user
                                              : client->login.token_user);
    if (answer == NULL) {
        return false;
    }
    (void)op_encode_reply(&answer->reply, reply); /* after a failure it is empty */
    client_answer_free(answer);
    return true;
}

static void on_outcome(struct client_call *call, const struct hf_error *error,
                       const struct op_reply *reply, struct client_answer *kept)
{
    (void)reply;
    (void)kept;
    *(struct hf_error *)call->ctx = *error;
}

static void ask_all(struct definitions *d, const struct op_request *requests,
                    struct hf_error *outcomes, size_t count)
{
    struct hf_client *client = tool_client(d->ctx);

    for (size_t i = 0; i < count; i++) {
        struct client_call *call = client_call_new(requests[i].op);

        if (call == NULL) {
            (void)client_out_of_memory(&outcomes[i]);
            continue;
        }
        call->request = requests[i];
        call->done = on_outcome;
        call->ctx = &outcomes[i];
        client_begin(client, call);
    }
    while (hf_pending(client) > 0) {
        CHECK(hf_poll(client, NULL, 0, -1) == HF_OK);
    }
}

static void *allocate_or_exit(size_t bytes)
{
    void *memory = malloc(bytes);

    if (memory == NULL) {
        (void)fputs("holdfast: out of memory\n", stderr);
        exit(TOOL_REFUSED);
    }
    return memory;
}

static void begin(struct definitions *d, struct tool *t)
{
    json_set_alloc_funcs(allocate_or_exit, free);
    definitions_init(d, ask, t);
    d->ask_all = ask_all;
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

    format_print(
        stdout, "%c %s %s%s\n", "+~-"[action_of(c)], c -> object.kind->name,
        c->object.id,
        json_array_size(c->requests) == 0 && c->after != NULL ? " (by a policy)" : "");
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

static void print_json(struct definitions *d, bool dry_run)
{
    static const char *const actions[] = {"create", "update", "delete"};
    json_t *changes = json_array();

    for (size_t i = 0; i < d->change_count; i++) {
        const struct change *c = &d->changes[i];

        json_array_append_new(
            changes,
            json_pack("{s:s, s:s, s:s?, s:o, s:b}", "action", actions[action_of(c)],
                      "kind", c->object.kind->name, "name", c->object.id, "fields",
                      differences(d, c), "applied", c->is_made));
    }
    tool_print(json_pack("{s:b, s:o, s:O, s:O}", "dry_run", dry_run, "changes", changes,
                         "unlisted", d->unlisted, "warnings", d->warnings));
}

/* "FILE:LINE", as editors and CI systems read it. */
static const char *place_of(struct definitions *d, json_int_t line)
{
    const struct tool *t = d->ctx;
    const char *file = strcmp(t->words[0], "-") == 0 ? "stdin" : t->words[0];

    return line > 0 ? arena_print(&d->arena, "%s:%u", file, (unsigned)line) : file;
}

static void list_problems(struct definitions *d)
{
    json_t *problem;
    size_t i;

    json_array_foreach(d->problems, i, problem)
    {
        format_print(stderr, "%s: %s\n",
                     place_of(d, json_integer_value(json_array_get(problem, 0))),
                     json_string_value(json_array_get(problem, 1)));
    }
}

static int print_problems(struct definitions *d)
{
    list_problems(d);
    return tool_failed(d->ctx, "the file cannot be applied", "nothing was changed");
}

static void print_warnings(const struct definitions *d, size_t *printed)
{
    while (*printed < json_array_size(d->warnings)) {
        format_print(stderr, "warning: %s\n",
                     json_string_value(json_array_get(d->warnings, (*printed)++)));
    }
}

/* ---- applying ---- */

static const struct object *first_left(const struct definitions *d)
{
    const struct change *c = d->changes;

    while (c->is_made) {
        c++;
    }
    return &c->object;
}

static int report_failure(struct definitions *d, size_t done)
{
    const struct object *o = first_left(d);
    unsigned line = o->entry != NULL ? source_line(&d->source, o->entry, NULL) : 0;
    int rc;

    (void)fflush(stdout); /* keeps the order on a terminal */
    rc = tool_refused(
        d->ctx,
        arena_print(&d->arena, "%s (%s %s)", place_of(d, line), o->kind->name, o->id),
        &d->error);
    format_print(stderr,
                 "holdfast: apply: stopped after %zu of %zu changes: fix the error "
                 "and apply the file again\n",
                 done, d->change_count);
    return rc;
}

static int report_dependents(struct definitions *d, size_t done)
{
    (void)fflush(stdout); /* keeps the order on a terminal */
    list_problems(d);
    return tool_failed(
        d->ctx,
        arena_print(&d->arena, "made %zu of %zu changes, but a user keeps access", done,
                    d->change_count),
        "apply the file again with --remove-dependents or --keep-dependents");
}

static int carry_out(struct tool *t, struct definitions *d)
{
    bool check = tool_flag(t, "check") != NULL;
    bool dry_run = check || tool_flag(t, "dry-run") != NULL;
    size_t warnings = 0;
    size_t done = 0;
    bool goes_on = true;

    print_warnings(d, &warnings);
    for (size_t next = 0; goes_on && next < d->change_count;) {
        const struct change *c = &d->changes[next];

        if (dry_run) {
            next++;
        } else {
            goes_on = changes_make(d, &next);
        }
        print_warnings(d, &warnings);
        for (; c < d->changes + next; c++) {
            done += dry_run || c->is_made;
            if (!t->json && (dry_run || c->is_made)) {
                print_change(d, c);
            }
        }
    }
    if (t->json) {
        print_json(d, dry_run);
    } else if (done == d->change_count) {
        print_summary(d, done, dry_run);
    }
    if (done < d->change_count && d->error.status != HF_E_HAS_DEPENDENTS) {
        list_problems(d);
        return report_failure(d, done);
    }
    if (json_array_size(d->problems) > 0) {
        return report_dependents(d, done);
    }
    return check && done > 0 ? TOOL_REFUSED : TOOL_DONE;
}

int tool_apply(struct tool *t)
{
    struct definitions d;
    unsigned on_dependents;
    FILE *in;
    int rc;

    if (!tool_flag_on_dependents(t, &on_dependents) || tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    begin(&d, t);
    d.on_dependents = on_dependents;
    d.prune = tool_flag(t, "prune") != NULL;
    d.force = tool_flag(t, "force") != NULL;
    in = strcmp(t->words[0], "-") == 0 ? stdin : fopen(t->words[0], "rb");
    if (in == NULL) {
        definitions_problem(&d, NULL, NULL, strerror(errno));
    }
    rc = in != NULL && definitions_prepare(&d, in) ? carry_out(t, &d)
         : json_array_size(d.problems) > 0         ? print_problems(&d)
                                                   : tool_refused(t, NULL, &d.error);
    if (in != NULL && in != stdin) {
        (void)fclose(in); /* it was only read */
    }
    definitions_done(&d);
    return rc;
}

/* ---- exporting ---- */

static int export(struct tool *t, struct definitions *d)
{
    char *text = definitions_export(d, t->json ? JSON_COMPACT : JSON_INDENT(2));
    json_t *problem = json_array_get(json_array_get(d->problems, 0), 1);

    if (text == NULL) {
        return problem != NULL ? tool_failed(t, "the cluster cannot be exported",
                                             json_string_value(problem))
                               : tool_refused(t, NULL, &d->error);
    }
    for (char *line = strtok(text, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        format_json_text(stdout, line);
        putchar('\n');
    }
    free(text);
    return TOOL_DONE;
}

int tool_export(struct tool *t)
{
    const char *prefix = t->word_count > 0 ? t->words[0] : "";
    struct definitions d;
    int rc;

    if (prefix[0] != '\0' && !op_queue_name_valid(slice_text(prefix))) {
        return tool_usage(t, "%s is not a name prefix such as shop/", prefix);
    }
    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    begin(&d, t);
    d.prefix = prefix;
    d.with_users = prefix[0] == '\0'; /* users have no prefix */
    rc = export(t, &d);
    definitions_done(&d);
    return rc;
}
