/* client_connection.c: who is connected to a node, and the end of a connection. */
#include "proto/client/client.h"

static int convert(struct client_answer *kept)
{
    const struct op_connection_list_reply *reply = &kept->reply.connection_list;
    struct hf_connection *items =
        arena_get(&kept->arena, (reply->count + 1) * sizeof *items);

    if (items == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < reply->count; i++) {
        const struct op_connection_info *from = &reply->connections[i];
        struct hf_connection_use *uses =
            arena_get(&kept->arena, (from->use_count + 1) * sizeof *uses);

        if (uses == NULL) {
            return HF_E_MEMORY_LOW;
        }
        for (uint32_t k = 0; k < from->use_count; k++) {
            uses[k] =
                (struct hf_connection_use){.queue = client_bytes(from->uses[k].queue),
                                           .topic = client_bytes(from->uses[k].topic),
                                           .sent = from->uses[k].sent,
                                           .received = from->uses[k].received,
                                           .held = from->uses[k].held};
        }
        items[i] = (struct hf_connection){.number = from->connection,
                                          .name = client_bytes(from->actor),
                                          .user = client_bytes(from->user),
                                          .address = client_bytes(from->address),
                                          .since_ms = from->created_at,
                                          .used_ms = from->used_at,
                                          .uses = uses,
                                          .use_count = from->use_count};
    }
    kept->connections.items = items;
    kept->connections.count = reply->count;
    kept->connections.more = reply->more;
    return HF_OK;
}

void hf_connections_free(struct hf_connections *connections)
{
    client_answer_free((struct client_answer *)connections);
}

const struct op_connection_info *
client_connection_info(const struct hf_connections *connections, size_t which)
{
    const struct client_answer *kept =
        (const struct client_answer *)(const void *)connections;

    return &kept->reply.connection_list.connections[which];
}

/* A call for the node at this address, whoever leads. */
static int begin(struct hf_client *c, enum op_code op, const char *address,
                 struct client_call **out, struct hf_error *error)
{
    int index = finder_add(&c->finder, slice_text(address), false);

    *out = NULL;
    if (index < 0) {
        return client_error(error, HF_E_INVALID_ARGUMENT, "'%.80s' is not HOST:PORT",
                            address);
    }
    *out = client_call_new(op);
    if (*out == NULL) {
        return client_out_of_memory(error);
    }
    (*out)->node = index;
    return HF_OK;
}

int hf_connection_list(struct hf_client *c, const char *address, uint64_t after,
                       unsigned limit, struct hf_connections **out,
                       struct hf_error *error)
{
    struct client_answer *answer;
    struct client_call *call;
    int rc = begin(c, OP_CONNECTION_LIST, address, &call, error);

    if (call == NULL) {
        return rc;
    }
    call->request.connection_list.after = after;
    call->request.connection_list.limit = limit;
    call->read = true;
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->connections;
    }
    return rc;
}

int hf_connection_close(struct hf_client *c, const char *address, uint64_t number,
                        struct hf_error *error)
{
    struct client_call *call;
    int rc = begin(c, OP_CONNECTION_CLOSE, address, &call, error);

    if (call == NULL) {
        return rc;
    }
    call->request.connection_close.connection = number;
    return client_ask_numbers(c, call, NULL, error);
}
