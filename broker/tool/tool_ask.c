/* tool_ask.c: see tool_ask.h. */
#include "broker/tool/tool_ask.h"

#include "broker/tool/tool_command.h"

#include <inttypes.h>

int tool_try(struct hf_client *client, const struct op_request *request,
             client_convert_fn convert, struct client_answer **answer,
             struct hf_error *error)
{
    struct client_call *call = client_call_new(request->op);

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->request = *request;
    call->read = op_is_read(request->op);
    return client_ask(client, call, convert, answer, error);
}

int tool_ask(struct tool *t, const struct op_request *request,
             client_convert_fn convert, struct client_answer **answer)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    return tool_try(client, request, convert, answer, &error) == HF_OK
               ? TOOL_DONE
               : tool_refused(t, t->word_count > 0 ? t->words[0] : NULL, &error);
}

bool tool_turn_page(struct tool_cursor *cursor, struct slice next)
{
    *cursor = (struct tool_cursor){0};
    if (next.len == 0 || next.len > LIMIT_CURSOR) {
        return false;
    }
    cursor->position = slice_of(memcpy(cursor->text, next.data, next.len), next.len);
    return true;
}

const struct op_queue_info *tool_queue_info(const struct hf_queues *queues,
                                            size_t which)
{
    return &((const struct client_answer *)queues)->reply.queue_list.queues[which];
}

int tool_report_skipped(struct tool *t, enum op_code op, uint64_t skipped)
{
    if (skipped == 0) {
        return TOOL_DONE;
    }
    (void)fflush(stdout); /* a failed write shows in ferror at the end */
    format_print(stderr,
                 "holdfast: %s: %" PRIu64
                 " skipped because another message in the queue has "
                 "the same dedup id%s\n",
                 t->command->name, skipped,
                 op == OP_KICK ? ", or because the ttl has ended" : "");
    return TOOL_REFUSED;
}

uint32_t tool_known_level(const struct hf_client *client)
{
    const struct finder *f = &client->finder;

    return f->leader >= 0 ? f->nodes[f->leader].link.level : 0;
}
