/* tool_dependents.c: see tool_dependents.h. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_dependents.h"

#include <inttypes.h>

struct dependent {
    enum dependent_kind kind;
    char source[LIMIT_QUEUE_NAME + 1];
    char target[LIMIT_QUEUE_NAME + 1];
    uint64_t redrive;
};

static int ask(struct tool *t, struct client_answer **answer, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_GRANT_DEPENDENTS);

    if (call == NULL) {
        (void)client_out_of_memory(error);
        return HF_E_MEMORY_LOW;
    }
    call->request.grant_dependents.user = slice_text(t->words[0]);
    call->request.grant_dependents.scope = slice_text(t->words[1]);
    call->read = true;
    return client_ask(tool_client(t), call, NULL, answer, error);
}

static int remove_one(struct hf_client *client, const struct dependent *d,
                      struct hf_error *error)
{
    const struct hf_attribute none = {.name = client_bytes(slice_text("dead_letter")),
                                      .type = HF_NIL};
    struct hf_redrives *redrives;
    int rc;

    if (d->kind == DEPENDENT_SUBSCRIPTION) {
        return hf_topic_unsubscribe(client, d->source, d->target, error);
    }
    if (d->kind == DEPENDENT_DEAD_LETTER) {
        return hf_queue_set(client, d->source, &none, 1, error);
    }
    if (d->kind == DEPENDENT_PUSH_TARGET) {
        return hf_push_remove(client, d->source, NULL, error);
    }
    rc = hf_redrive_cancel(client, d->redrive, &redrives, error);
    if (rc == HF_OK) {
        hf_redrives_free(redrives);
    }
    return rc;
}

static void show(const struct tool *t, const struct dependent *d, bool removed,
                 json_t *list)
{
    const char *state = removed ? "removed" : "still active";
    const char *kind = d->kind == DEPENDENT_SUBSCRIPTION  ? "subscription"
                       : d->kind == DEPENDENT_DEAD_LETTER ? "dead_letter"
                       : d->kind == DEPENDENT_PUSH_TARGET ? "push_target"
                                                          : "redrive";

    if (t->json) {
        (void)json_array_append_new(
            list,
            json_pack("{s:s, s:s, s:s, s:o*, s:b}", "kind", kind, "source", d->source,
                      "target", d->target, "redrive",
                      d->redrive != 0 ? json_integer((json_int_t)d->redrive) : NULL,
                      "removed", removed));
    } else if (d->kind == DEPENDENT_SUBSCRIPTION) {
        printf("  %s: subscription of queue %s to topic %s\n", state, d->target,
               d->source);
    } else if (d->kind == DEPENDENT_DEAD_LETTER) {
        printf("  %s: dead-letter target %s of queue %s\n", state, d->target,
               d->source);
    } else if (d->kind == DEPENDENT_PUSH_TARGET) {
        printf("  %s: push target %s of queue %s\n", state, d->target, d->source);
    } else {
        printf("  %s: redrive %" PRIu64 " from %s to %s\n", state, d->redrive,
               d->source, d->target);
    }
}

/* One that cannot be removed does not stop the others. */
static int handle_page(struct tool *t, const struct op_grant_dependents_reply *page,
                       bool removes, json_t *list)
{
    int rc = TOOL_DONE;

    for (uint32_t i = 0; i < page->count; i++) {
        const struct op_dependent *from = &page->dependents[i];
        struct dependent d = {.kind = from->kind, .redrive = from->redrive};
        struct hf_error error;
        bool removed = removes;

        (void)snprintf(d.source, sizeof d.source, "%.*s", (int)from->source.len,
                       (const char *)from->source.data);
        (void)snprintf(d.target, sizeof d.target, "%.*s", (int)from->target.len,
                       (const char *)from->target.data);
        if (removes && remove_one(tool_client(t), &d, &error) != HF_OK) {
            rc = tool_refused(t, d.source, &error);
            removed = false;
        }
        show(t, &d, removed, list);
    }
    return rc;
}

static int handle_all(struct tool *t, json_t *list)
{
    const bool removes = tool_flag(t, "remove-dependents") != NULL;
    bool again = true;
    int rc = TOOL_DONE;

    while (again && rc == TOOL_DONE) {
        const struct op_grant_dependents_reply *page;
        struct client_answer *answer = NULL;
        struct hf_error error;

        if (ask(t, &answer, &error) != HF_OK) {
            return tool_refused(t, t->words[0], &error);
        }
        page = &answer->reply.grant_dependents;
        rc = handle_page(t, page, removes, list);
        again = removes && page->more;
        if (!removes && page->count > 0 && !t->json) {
            printf("to remove these%s, repeat the command with --remove-dependents\n",
                   page->more ? " and any others" : "");
        }
        client_answer_free(answer);
    }
    return rc;
}

int tool_dependents(struct tool *t, const char *what)
{
    json_t *list = json_array();
    int rc;

    if (!t->json) {
        printf("%s %s\n", t->words[0], what);
    }
    rc = handle_all(t, list);
    if (t->json) {
        tool_print(json_pack("{s:s, s:s, s:O*}", "user", t->words[0], "done", what,
                             "dependents", json_array_size(list) > 0 ? list : NULL));
    }
    json_decref(list);
    return rc;
}
