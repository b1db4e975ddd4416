/* tool_explain.c: `explain`. The leader writes the explanation. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"

static void put_id(json_t *object, const char *name, struct message_id id)
{
    char text[HF_ID_TEXT];

    if (id.low != 0) {
        hf_id_format((struct hf_id){id.high, id.low}, text);
        (void)json_object_set_new(object, name, json_string(text));
    }
}

static void put_number(json_t *object, const char *name, int64_t number)
{
    if (number != 0) {
        (void)json_object_set_new(object, name, json_integer(number));
    }
}

static void show(const struct tool *t, const struct op_explain_reply *r)
{
    json_t *object;

    if (!t->json) {
        format_text(stdout, client_bytes(r->explanation));
        putchar('\n');
        return;
    }
    object = json_object();
    format_json_bytes(object, "reason", client_bytes(r->reason));
    format_json_bytes(object, "explanation", client_bytes(r->explanation));
    put_id(object, "id", r->id);
    put_number(object, "until", r->until);
    put_number(object, "ahead", (int64_t)r->ahead);
    put_number(object, "run_time", r->run_time);
    put_number(object, "earlier_run_time", r->earlier_run_time);
    put_number(object, "backlog_time", r->backlog_time);
    put_id(object, "behind", r->behind);
    format_json_bytes(object, "consumer", client_bytes(r->consumer));
    format_json_bytes(object, "user", client_bytes(r->user));
    format_json_bytes(object, "moved_to", client_bytes(r->moved_to));
    format_json_bytes(object, "last_error", client_bytes(r->last_error));
    tool_print(object);
}

int tool_explain(struct tool *t)
{
    const char *key = tool_flag(t, "key");
    struct client_answer *answer = NULL;
    struct client_call *call;
    struct hf_id id = {0, 0};
    struct hf_error error;

    if (key != NULL && t->word_count == 2) {
        return tool_usage(t, "give a message ID or --key, not both");
    }
    if (t->word_count == 2 && !format_read_id(t->words[1], &id)) {
        return tool_usage(t, "'%s' is not a message ID; for a key, use --key",
                          t->words[1]);
    }
    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    call = client_call_new(OP_EXPLAIN);
    if (call == NULL) {
        return tool_failed(t, "out of memory", "try again");
    }
    call->read = true;
    call->request.explain =
        (struct op_explain){.queue = slice_text(t->words[0]),
                            .has_id = t->word_count == 2,
                            .id = {id.high, id.low},
                            .key = key != NULL ? slice_text(key) : (struct slice){0}};
    if (client_ask(tool_client(t), call, NULL, &answer, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    show(t, &answer->reply.explain);
    client_answer_free(answer);
    return TOOL_DONE;
}
