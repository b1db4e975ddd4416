/* tool_explain.c: `explain`. The leader writes the explanation. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/base/progress.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "raftlog/rules/rocketmq_note.h"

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

static void put_unserved(json_t *object, const struct op_explain_reply *r)
{
    json_t *list = r->unserved_count > 0 ? json_array() : NULL;

    for (uint32_t i = 0; i < r->unserved_count; i++) {
        json_t *kind = json_object();

        format_json_bytes(kind, "tag", client_bytes(r->unserved[i].tag));
        (void)json_array_append_new(list, kind);
    }
    if (list != NULL) {
        (void)json_object_set_new(object, "unserved", list);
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
    put_unserved(object, r);
    tool_print(object);
}

/* The leader may have to search, which takes a request for each step. */
static int explain(struct tool *t, struct op_explain op)
{
    struct op_request request = {.op = OP_EXPLAIN, .explain = op};
    struct client_answer *answer = NULL;
    uint64_t searched = 0;

    progress_start(t->progress, stderr, "search", PROGRESS_MESSAGES);
    do {
        struct client_answer *next = NULL;
        const int rc = tool_ask(t, &request, NULL, &next);

        client_answer_free(answer); /* The cursor was borrowed from it. */
        if (rc != TOOL_DONE) {
            return rc;
        }
        answer = next;
        request.explain.cursor = answer->reply.explain.cursor;
        searched += answer->reply.explain.searched;
        if (request.explain.cursor.len > 0) {
            progress_report(t->progress, searched, 0);
        }
    } while (request.explain.cursor.len > 0);
    progress_clear(t->progress);
    show(t, &answer->reply.explain);
    client_answer_free(answer);
    return TOOL_DONE;
}

int tool_explain(struct tool *t)
{
    const char *key = tool_flag(t, "key");
    struct op_explain op = {.queue = slice_text(t->words[0])};
    char pasted[FORMAT_PASTED];
    struct hf_id id = {0, 0};

    if (key != NULL && t->word_count == 2) {
        return tool_usage(t, "give a message ID or --key, not both");
    }
    if (key != NULL) {
        op.key = slice_text(key);
    } else if (t->word_count == 2 && format_read_id(t->words[1], &id)) {
        op.has_id = true;
        op.id = (struct message_id){id.high, id.low};
    } else if (t->word_count == 2) {
        /* Some ids of RocketMQ are longer than the field `id`. */
        op.key = slice_text(format_pasted(t->words[1], pasted));
        if (!rocketmq_note_is_id(op.key)) {
            return tool_usage(t, "'%s' is not a message ID; for a key, use --key",
                              t->words[1]);
        }
    }
    return explain(t, op);
}
