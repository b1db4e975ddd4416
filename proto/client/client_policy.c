/* client_policy.c: the calls of holdfast.h about policies. */
#include "proto/client/client.h"

/* One step, behind the answer in *last, which it replaces. */
static int step(struct hf_client *c, const struct hf_policy *p,
                uint64_t max_total_bytes, unsigned flags, struct client_answer **last,
                struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_POLICY_SET);
    struct client_answer *before = *last;
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->request.policy_set = (struct op_policy_set){
        .pattern = slice_text(p->pattern != NULL ? p->pattern : ""),
        .attributes =
            client_pack_attributes(&call->bytes, p->attributes, p->attribute_count),
        .queues_max = p->queues_max,
        .max_total_bytes = max_total_bytes,
        .priority = p->priority,
        .override = p->override != 0,
        .has_queues_max = (flags & HF_SETS_QUEUES_MAX) != 0,
        .has_priority = (flags & HF_SETS_PRIORITY) != 0,
        .has_max_total_bytes = (flags & HF_SETS_BUDGET) != 0,
        .existing = (flags & HF_EXISTING) != 0,
        .force = (flags & HF_FORCE) != 0,
        .after = before != NULL ? before->reply.policy_set.after : (struct slice){0},
    };
    if (call->bytes.failed) {
        client_call_free(call);
        return client_out_of_memory(error);
    }
    rc = client_ask(c, call, NULL, last, error);
    if (rc == HF_OK) {
        client_answer_free(before);
    }
    return rc;
}

int hf_policy_set(struct hf_client *c, const struct hf_policy *policy, int existing,
                  uint64_t *changed, uint64_t *skipped, struct hf_error *error)
{
    return hf_policy_set_with(c, policy, 0, existing ? HF_EXISTING : 0, changed,
                              skipped, error);
}

int hf_policy_set_budget(struct hf_client *c, const struct hf_policy *policy,
                         uint64_t max_total_bytes, int existing, uint64_t *changed,
                         uint64_t *skipped, struct hf_error *error)
{
    const bool may_remove = policy->attribute_count == 0 && policy->queues_max == 0;
    const unsigned flags =
        (existing ? HF_EXISTING : 0U) | (may_remove ? 0U : HF_SETS_BUDGET);

    return hf_policy_set_with(c, policy, max_total_bytes, flags, changed, skipped,
                              error);
}

int hf_policy_set_with(struct hf_client *c, const struct hf_policy *policy,
                       uint64_t max_total_bytes, unsigned flags, uint64_t *changed,
                       uint64_t *skipped, struct hf_error *error)
{
    struct op_policy_set_reply all = {0};
    struct client_answer *last = NULL;
    int rc;

    if ((flags & HF_DRY_RUN) != 0) {
        return client_error(error, HF_E_INVALID_ARGUMENT, "a policy has no dry run");
    }
    while ((rc = step(c, policy, max_total_bytes, flags, &last, error)) == HF_OK &&
           last != NULL) {
        all.changed += last->reply.policy_set.changed;
        all.skipped += last->reply.policy_set.skipped;
        if (last->reply.policy_set.after.len == 0) {
            break;
        }
    }
    client_answer_free(last);
    if (changed != NULL) {
        *changed = all.changed;
    }
    if (skipped != NULL) {
        *skipped = all.skipped;
    }
    return rc;
}

static int convert(struct client_answer *kept)
{
    const struct op_policy_list_reply *reply = &kept->reply.policy_list;
    struct hf_policy *items =
        arena_get(&kept->arena, (reply->count + 1) * sizeof *items);
    int rc = items != NULL ? HF_OK : HF_E_MEMORY_LOW;

    for (uint32_t i = 0; rc == HF_OK && i < reply->count; i++) {
        struct slice pattern = reply->policies[i].pattern;

        items[i].pattern = arena_print(&kept->arena, "%.*s", (int)pattern.len,
                                       (const char *)pattern.data);
        if (items[i].pattern == NULL) {
            return HF_E_MEMORY_LOW;
        }
        items[i].priority = reply->policies[i].priority;
        items[i].override = reply->policies[i].override;
        items[i].queues_max = reply->policies[i].queues_max;
        rc = client_read_attributes(reply->policies[i].attributes, &kept->arena,
                                    &items[i].attributes, &items[i].attribute_count);
    }
    kept->policies = (struct hf_policies){items, reply->count};
    return rc;
}

int hf_policy_list(struct hf_client *c, const char *queue, struct hf_policies **out,
                   struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_POLICY_LIST);
    struct client_answer *answer;
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->read = true;
    if (queue != NULL) {
        call->request.policy_list.queue = slice_text(queue);
    }
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->policies;
    }
    return rc;
}

static struct op_policy_info info_of(const struct hf_policies *policies, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)policies;

    return which < policies->count ? kept->reply.policy_list.policies[which]
                                   : (struct op_policy_info){0};
}

uint64_t hf_policy_max_total_bytes(const struct hf_policies *policies, size_t which)
{
    return info_of(policies, which).max_total_bytes;
}

uint64_t hf_policy_total_bytes(const struct hf_policies *policies, size_t which)
{
    return info_of(policies, which).total_bytes;
}

uint64_t hf_policy_expendable_bytes(const struct hf_policies *policies, size_t which)
{
    return info_of(policies, which).expendable_bytes;
}

uint64_t hf_policy_total_queues(const struct hf_policies *policies, size_t which)
{
    return info_of(policies, which).total_queues;
}

void hf_policies_free(struct hf_policies *policies)
{
    client_answer_free((struct client_answer *)policies);
}
