/* tool_policy.c: policy set, remove, list. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "proto/limits.h"

#include <string.h>

static int store(struct tool *t, const struct hf_attribute *attributes, size_t count,
                 unsigned queues_max, const char *outcome)
{
    struct hf_client *client = tool_client(t);
    size_t len = strcspn(t->words[0], "*");
    char prefix[LIMIT_QUEUE_NAME + 1] = "";
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (len >= sizeof prefix || strcmp(t->words[0] + len, "*") != 0) {
        return tool_usage(t,
                          "give the beginning of names and a star, as 'mail/*' or '*'");
    }
    memcpy(prefix, t->words[0], len);
    if (hf_policy_set(client, prefix, attributes, count, queues_max, &error) != HF_OK) {
        return tool_refused(t, NULL, &error);
    }
    if (t->json) {
        tool_print(json_pack("{s:s}", "prefix", prefix));
    } else {
        printf("%s* %s; queues that exist stay as they are\n", prefix, outcome);
    }
    return TOOL_DONE;
}

int tool_policy_set(struct tool *t)
{
    struct hf_attribute attributes[LIMIT_ATTRIBUTES];
    char why[FORMAT_WHY];
    int64_t queues_max = 0;
    bool limited;

    if (!tool_flag_number(t, "max-queues", 1, LIMIT_QUEUES, &limited, &queues_max)) {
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
    return store(t, attributes, t->word_count - 1, (unsigned)queues_max,
                 "has its policy");
}

int tool_policy_remove(struct tool *t)
{
    return store(t, NULL, 0, 0, "has no policy");
}

static void print_policy(const struct hf_policy *p)
{
    printf("%.*s*", (int)p->prefix.len, (const char *)p->prefix.data);
    for (size_t i = 0; i < p->attribute_count; i++) {
        const struct hf_attribute *a = &p->attributes[i];

        printf(" %.*s=", (int)a->name.len, (const char *)a->name.data);
        format_setting(stdout, a);
    }
    if (p->queues_max > 0) {
        printf(" --max-queues %u", p->queues_max);
    }
    putchar('\n');
}

int tool_policy_list(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_policies *policies;
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_policy_list(client, &policies, &error) != HF_OK) {
        return tool_refused(t, NULL, &error);
    }
    for (size_t i = 0; i < policies->count; i++) {
        const struct hf_policy *p = &policies->items[i];

        if (t->json) {
            tool_print(json_pack(
                "{s:s%, s:o, s:i}", "prefix", p->prefix.data, p->prefix.len,
                "attributes", format_json_attributes(p->attributes, p->attribute_count),
                "limit", (int)p->queues_max));
        } else {
            print_policy(p);
        }
    }
    hf_policies_free(policies);
    return TOOL_DONE;
}
