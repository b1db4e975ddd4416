/* client_policy.c: the calls of holdfast.h about policies. */
#include "proto/client/client.h"

int hf_policy_set(struct hf_client *c, const char *prefix,
                  const struct hf_attribute *attributes, size_t count,
                  unsigned queues_max, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_POLICY_SET);
    struct op_reply reply;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    if (prefix != NULL && *prefix != '\0') {
        call->request.policy_set.prefix = slice_text(prefix);
    }
    call->request.policy_set.queues_max = queues_max;
    call->request.policy_set.attributes =
        client_pack_attributes(&call->bytes, attributes, count);
    if (call->bytes.failed) {
        client_call_free(call);
        return client_out_of_memory(error);
    }
    call->safe = true;
    return client_ask_numbers(c, call, &reply, error);
}

static int convert(struct client_answer *kept)
{
    const struct op_policy_list_reply *reply = &kept->reply.policy_list;
    struct hf_policy *items =
        arena_get(&kept->arena, (reply->count + 1) * sizeof *items);
    int rc = items != NULL ? HF_OK : HF_E_MEMORY_LOW;

    for (uint32_t i = 0; rc == HF_OK && i < reply->count; i++) {
        items[i].prefix = client_bytes(reply->policies[i].prefix);
        items[i].queues_max = reply->policies[i].queues_max;
        rc = client_read_attributes(reply->policies[i].attributes, &kept->arena,
                                    &items[i].attributes, &items[i].attribute_count);
    }
    kept->policies = (struct hf_policies){items, reply->count};
    return rc;
}

int hf_policy_list(struct hf_client *c, struct hf_policies **out,
                   struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_POLICY_LIST);
    struct client_answer *answer;
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->safe = true;
    call->read = true;
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->policies;
    }
    return rc;
}

void hf_policies_free(struct hf_policies *policies)
{
    client_answer_free((struct client_answer *)policies);
}
