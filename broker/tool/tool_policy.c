/* tool_policy.c: policy set, remove, list. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_retention.h"
#include "proto/limits.h"

#include <inttypes.h>

static int store(struct tool *t, struct hf_policy *policy, bool existing,
                 const char *outcome)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    uint64_t changed;
    uint64_t skipped;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    policy->pattern = t->words[0];
    policy->override = tool_flag(t, "override") != NULL;
    if (hf_policy_set(client, policy, existing, &changed, &skipped, &error) != HF_OK) {
        return tool_refused(t, NULL, &error);
    }
    if (changed > 0 &&
        retention_ms_of(policy->attributes, policy->attribute_count) != 0) {
        (void)fputs("warning: in the changed queues, messages older than this "
                    "retention expire now\n",
                    stderr);
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:I, s:I}", "pattern", policy->pattern, "changed",
                             (json_int_t)changed, "skipped", (json_int_t)skipped));
        return TOOL_DONE;
    }
    printf("%s %s; existing queues changed: %" PRIu64 "\n", policy->pattern, outcome,
           changed);
    if (skipped > 0) {
        printf("not changed: %" PRIu64 ", whose dead letters would go round in a ring, "
               "or whose retries would have no steps\n",
               skipped);
    }
    return TOOL_DONE;
}

int tool_policy_set(struct tool *t)
{
    struct hf_attribute attributes[LIMIT_ATTRIBUTES];
    char why[FORMAT_WHY];
    int64_t queues_max = 0;
    int64_t priority = 0;
    struct hf_policy policy = {.attributes = attributes};
    bool limited;
    bool ranked;

    if (!tool_flag_number(t, "max-queues", 1, LIMIT_QUEUES, &limited, &queues_max) ||
        !tool_flag_number(t, "priority", 0, 255, &ranked, &priority)) {
        return TOOL_USAGE;
    }
    if (t->word_count == 1 && !limited) {
        return tool_usage(t, "say what to set: k=v, or --max-queues");
    }
    for (unsigned i = 1; i < t->word_count; i++) {
        if (!format_read_setting(t->words[i], &attributes[i - 1], why)) {
            return tool_usage(t, "%s", why);
        }
    }
    policy.attribute_count = t->word_count - 1;
    policy.queues_max = (unsigned)queues_max;
    policy.priority = (unsigned)priority;
    return store(t, &policy, tool_flag(t, "existing") != NULL, "has its policy");
}

int tool_policy_remove(struct tool *t)
{
    struct hf_policy none = {0};

    return store(t, &none, false,
                 tool_flag(t, "override") != NULL ? "has no overriding policy"
                                                  : "has no ordinary policy");
}

static void print_policy(const struct hf_policy *p)
{
    printf("%s", p->pattern);
    for (size_t i = 0; i < p->attribute_count; i++) {
        const struct hf_attribute *a = &p->attributes[i];

        printf(" %.*s=", (int)a->name.len, (const char *)a->name.data);
        format_setting(stdout, a);
    }
    if (p->queues_max > 0) {
        printf(" --max-queues %u", p->queues_max);
    }
    if (p->priority > 0) {
        printf(" --priority %u", p->priority);
    }
    puts(p->override ? " --override" : "");
}

int tool_policy_list(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_policies *policies;
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_policy_list(client, t->word_count > 0 ? t->words[0] : NULL, &policies,
                       &error) != HF_OK) {
        return tool_refused(t, NULL, &error);
    }
    for (size_t i = 0; i < policies->count; i++) {
        const struct hf_policy *p = &policies->items[i];

        if (t->json) {
            tool_print(json_pack(
                "{s:s, s:o, s:i, s:i, s:b}", "pattern", p->pattern, "attributes",
                format_json_attributes(p->attributes, p->attribute_count), "limit",
                (int)p->queues_max, "priority", (int)p->priority, "override",
                p->override));
        } else {
            print_policy(p);
        }
    }
    hf_policies_free(policies);
    return TOOL_DONE;
}
