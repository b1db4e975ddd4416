/* tool_lockout.c: see tool_lockout.h. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_lockout.h"

#include "broker/base/dependent.h"

bool tool_flag_on_dependents(struct tool *t, unsigned *choice)
{
    const bool keeps = tool_flag(t, "keep-dependents") != NULL;
    const bool removes = tool_flag(t, "remove-dependents") != NULL;

    if (keeps && removes) {
        (void)tool_usage(
            t, "--keep-dependents and --remove-dependents cannot be used together");
        return false;
    }
    *choice = keeps ? HF_KEEP_DEPENDENTS : removes ? HF_REMOVE_DEPENDENTS : 0;
    return true;
}

/* Gives the dependents of the change, or NULL. They are only shown, so a failure must not keep the
 * change from being made. */
static struct client_answer *list_dependents(struct tool *t,
                                             const struct op_request *change)
{
    struct client_call *call = client_call_new(OP_GRANT_DEPENDENTS);
    struct client_answer *answer = NULL;
    struct hf_error ignored;

    if (call == NULL) {
        return NULL;
    }
    call->request.grant_dependents = dependent_query(change);
    call->read = true;
    if (client_ask(tool_client(t), call, NULL, &answer, &ignored) == HF_OK) {
        dependent_narrow(change, &answer->reply.grant_dependents);
    }
    return answer;
}

static json_t *json_of(const struct op_dependent *d, bool removed)
{
    static const char *const kinds[] = {"subscription", "dead_letter", "redrive",
                                        "push_target", "default_user"};
    const bool is_known = d->kind >= 1 && d->kind <= sizeof kinds / sizeof kinds[0];

    return json_pack(
        "{s:s, s:s%, s:s%, s:o*, s:b}", "kind", is_known ? kinds[d->kind - 1] : "other",
        "source", d->source.len > 0 ? (const char *)d->source.data : "",
        (size_t)d->source.len, "target",
        d->target.len > 0 ? (const char *)d->target.data : "", (size_t)d->target.len,
        "redrive", d->redrive != 0 ? json_integer((json_int_t)d->redrive) : NULL,
        "removed", removed);
}

/* `what` is NULL if the change was rejected. */
static void show(const struct tool *t, const char *what,
                 const struct op_grant_dependents_reply *list, bool removed)
{
    const char *state = removed ? "removed" : "still active";
    char text[DEPENDENT_TEXT_BYTES];

    if (t->json) {
        json_t *items = list->count > 0 ? json_array() : NULL;

        for (uint32_t i = 0; i < list->count; i++) {
            (void)json_array_append_new(items, json_of(&list->dependents[i], removed));
        }
        tool_print(json_pack("{s:s, s:s*, s:o*}", "user", t->words[0], "done", what,
                             "dependents", items));
        return;
    }
    if (what != NULL) {
        printf("%s %s\n", t->words[0], what);
    }
    for (uint32_t i = 0; i < list->count; i++) {
        format_print(stdout, "  %s: %s\n", state,
                     dependent_describe(&list->dependents[i], text));
    }
    if (list->more) {
        printf("  %s: further ones, which are not listed\n", state);
    }
}

static int send_change(struct tool *t, const struct op_request *change, unsigned choice,
                       struct hf_error *error)
{
    if (change->op == OP_USER_SET) {
        return hf_user_disable(tool_client(t), t->words[0], choice, error);
    }
    if (change->op == OP_USER_REMOVE) {
        return hf_user_remove_with(tool_client(t), t->words[0], choice, error);
    }
    return hf_grant_set_with(tool_client(t), t->words[0], t->words[1],
                             change->grant_set.rights, choice, error);
}

static int refuse(struct tool *t, const struct op_request *change,
                  const struct hf_error *error)
{
    struct client_answer *left = list_dependents(t, change);
    int rc;

    if (left != NULL) {
        show(t, NULL, &left->reply.grant_dependents, false);
        (void)fflush(stdout); /* keeps the order on a terminal */
    }
    client_answer_free(left);
    rc = tool_refused(t, t->words[0], error);
    (void)fputs(
        "The flags for that choice are --keep-dependents and --remove-dependents.\n",
        stderr);
    return rc;
}

static int run(struct tool *t, const struct op_request *change, const char *what)
{
    static const struct op_grant_dependents_reply none = {0};
    struct client_answer *before = NULL;
    struct hf_error error;
    unsigned choice;
    int rc;

    if (!tool_flag_on_dependents(t, &choice) || tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (choice != 0) {
        before = list_dependents(t, change);
    }
    if (send_change(t, change, choice, &error) == HF_OK) {
        show(t, what, before != NULL ? &before->reply.grant_dependents : &none,
             choice == HF_REMOVE_DEPENDENTS);
        rc = TOOL_DONE;
    } else if (error.status == HF_E_HAS_DEPENDENTS) {
        rc = refuse(t, change, &error);
    } else {
        rc = tool_refused(t, t->words[0], &error);
    }
    client_answer_free(before);
    return rc;
}

int tool_lockout_disable(struct tool *t, const char *what)
{
    return run(t,
               &(struct op_request){.op = OP_USER_SET,
                                    .user_set.user = slice_text(t->words[0])},
               what);
}

int tool_lockout_delete(struct tool *t, const char *what)
{
    return run(t,
               &(struct op_request){.op = OP_USER_REMOVE,
                                    .user_remove.user = slice_text(t->words[0])},
               what);
}

int tool_lockout_grant(struct tool *t, unsigned rights, const char *what)
{
    return run(t,
               &(struct op_request){.op = OP_GRANT_SET,
                                    .grant_set = {.user = slice_text(t->words[0]),
                                                  .scope = slice_text(t->words[1]),
                                                  .rights = rights}},
               what);
}
