/* tool_level.c: see tool_level.h. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_level.h"

bool tool_level_is_below(struct hf_client *client, unsigned level)
{
    struct client_call *call = client_call_new(OP_NODE_STATUS);
    struct client_answer *answer = NULL;
    struct hf_error error;
    bool below;

    if (call == NULL || client_ask(client, call, NULL, &answer, &error) != HF_OK) {
        return false;
    }
    below = answer->reply.node_status.level < level;
    client_answer_free(answer);
    return below;
}
