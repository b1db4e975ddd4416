/* tool_policy.c: policy set, remove, list. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_ineffective.h"
#include "proto/limits.h"

#include <inttypes.h>
#include <string.h>

static bool names(const struct hf_policy *policy, struct hf_bytes name)
{
    for (size_t i = 0; i < policy->attribute_count; i++) {
        struct hf_bytes own = policy->attributes[i].name;

        if (own.len == name.len && memcmp(own.data, name.data, name.len) == 0) {
            return true;
        }
    }
    return false;
}

/* The values of the policy that `policy` replaces which it does not set. Queues keep them. */
static size_t find_left(const struct hf_policies *before,
                        const struct hf_policy *policy,
                        struct hf_attribute left[LIMIT_ATTRIBUTES])
{
    size_t count = 0;

    for (size_t i = 0; before != NULL && i < before->count; i++) {
        const struct hf_policy *p = &before->items[i];
        bool same = strcmp(p->pattern, policy->pattern) == 0 &&
                    !p->override == !policy->override;

        for (size_t k = 0; same && k < p->attribute_count && count < LIMIT_ATTRIBUTES;
             k++) {
            if (p->attributes[k].type != HF_NIL &&
                !names(policy, p->attributes[k].name)) {
                left[count++] = p->attributes[k];
            }
        }
    }
    return count;
}

static void print_settings(const struct hf_attribute *attributes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        putchar(' ');
        format_text(stdout, attributes[i].name);
        putchar('=');
        format_setting(stdout, &attributes[i]);
    }
}

static void print_stored(const struct tool *t, const struct hf_policy *policy,
                         const struct hf_policies *before, const char *outcome,
                         uint64_t changed, uint64_t skipped)
{
    struct hf_attribute left[LIMIT_ATTRIBUTES];
    size_t count = find_left(before, policy, left);

    if (t->json) {
        tool_print(json_pack("{s:s, s:I, s:I, s:o}", "pattern", policy->pattern,
                             "changed", (json_int_t)changed, "skipped",
                             (json_int_t)skipped, "kept",
                             format_json_attributes(left, count)));
        return;
    }
    format_print(stdout, "%s %s; existing queues changed: %" PRIu64 "\n",
                 policy->pattern, outcome, changed);
    if (skipped > 0) {
        printf("not changed: %" PRIu64 ", because they are frozen, or the policy "
               "would create a dead-letter cycle or leave retry_steps empty\n",
               skipped);
    }
    if (count > 0) {
        printf("existing queues keep these values from the previous policy:");
        print_settings(left, count);
        printf("\nto reset a value, set the policy with --existing and NAME=, as in "
               "%.*s=\n",
               (int)left[0].name.len, (const char *)left[0].name.data);
    }
}

/* At level 10 the cluster removes the limits that a request omits, so repeat the stored ones. */
static void repeat_limits(const struct hf_policies *before, unsigned flags,
                          struct hf_policy *policy, uint64_t *max_total_bytes)
{
    for (size_t i = 0; i < before->count; i++) {
        const struct hf_policy *old = &before->items[i];

        if (strcmp(old->pattern, policy->pattern) != 0 ||
            !old->override != !policy->override) {
            continue;
        }
        if ((flags & HF_SETS_QUEUES_MAX) == 0) {
            policy->queues_max = old->queues_max;
        }
        if ((flags & HF_SETS_PRIORITY) == 0) {
            policy->priority = old->priority;
        }
        if ((flags & HF_SETS_BUDGET) == 0) {
            *max_total_bytes = hf_policy_max_total_bytes(before, i);
        }
    }
}

static int store(struct tool *t, struct hf_policy *policy, uint64_t max_total_bytes,
                 unsigned flags, const char *outcome)
{
    struct hf_client *client = tool_client(t);
    struct hf_policies *before = NULL;
    struct hf_error error;
    uint64_t changed = 0;
    uint64_t skipped = 0;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    policy->pattern = t->words[0];
    policy->override = tool_flag(t, "override") != NULL;
    if (hf_policy_list(client, NULL, &before, &error) != HF_OK) {
        return tool_refused(t, NULL, &error);
    }
    if (policy->attribute_count > 0 || flags != 0) { /* Otherwise it is removed. */
        repeat_limits(before, flags, policy, &max_total_bytes);
    }
    if (hf_policy_set_with(client, policy, max_total_bytes, flags, &changed, &skipped,
                           &error) != HF_OK) {
        hf_policies_free(before);
        if (changed > 0) {
            (void)fprintf(stderr, "queues changed before the error: %" PRIu64 "\n",
                          changed);
        }
        return tool_refused(t, NULL, &error);
    }
    ineffective_warn(stderr, client, NULL, policy->attributes, policy->attribute_count);
    print_stored(t, policy, before, outcome, changed, skipped);
    hf_policies_free(before);
    return TOOL_DONE;
}

int tool_policy_set(struct tool *t)
{
    struct hf_attribute attributes[LIMIT_ATTRIBUTES];
    char why[FORMAT_WHY];
    int64_t queues_max = 0;
    int64_t max_total_bytes = 0;
    int64_t priority = 0;
    struct hf_policy policy = {.attributes = attributes};
    const bool has_budget = tool_flag(t, "max-total-bytes") != NULL;
    bool limited;
    bool ranked;

    if (!tool_flag_number(t, "max-queues", 0, LIMIT_QUEUES, &limited, &queues_max) ||
        !tool_flag_bytes(t, "max-total-bytes", INT64_MAX, &max_total_bytes) ||
        !tool_flag_number(t, "priority", 0, 255, &ranked, &priority)) {
        return TOOL_USAGE;
    }
    if (t->word_count == 1 && !limited && !has_budget) {
        return tool_usage(t, "specify at least one NAME=VALUE or --max-queues or "
                             "--max-total-bytes");
    }
    for (unsigned i = 1; i < t->word_count; i++) {
        if (!format_read_setting(t->words[i], &attributes[i - 1], why)) {
            return tool_usage(t, "%s", why);
        }
    }
    policy.attribute_count = t->word_count - 1;
    policy.queues_max = (unsigned)queues_max;
    policy.priority = (unsigned)priority;
    return store(
        t, &policy, (uint64_t)max_total_bytes,
        tool_change_flags(t) | (tool_flag(t, "existing") != NULL ? HF_EXISTING : 0U) |
            (limited ? HF_SETS_QUEUES_MAX : 0U) | (ranked ? HF_SETS_PRIORITY : 0U) |
            (has_budget ? HF_SETS_BUDGET : 0U),
        "has its policy");
}

int tool_policy_remove(struct tool *t)
{
    struct hf_policy none = {0};

    return store(t, &none, 0, 0,
                 tool_flag(t, "override") != NULL ? "has no overriding policy"
                                                  : "has no ordinary policy");
}

static void print_use(const struct hf_policies *policies, size_t which)
{
    const uint64_t most = hf_policy_max_total_bytes(policies, which);
    const uint64_t used = hf_policy_total_bytes(policies, which);
    char most_text[FORMAT_SPAN];
    char used_text[FORMAT_SPAN];

    format_bytes(most, most_text);
    format_bytes(used, used_text);
    printf("  uses %s of %s (%.0f%%); queues and topics: %" PRIu64 "\n", used_text,
           most_text, 100.0 * (double)used / (double)most,
           hf_policy_total_queues(policies, which));
    if (hf_policy_expendable_bytes(policies, which) > 0) {
        format_bytes(hf_policy_expendable_bytes(policies, which), used_text);
        printf("  %s of that gives way to new messages\n", used_text);
    }
}

static json_t *json_of(const struct hf_policies *policies, size_t which)
{
    const struct hf_policy *p = &policies->items[which];
    json_t *json = json_pack(
        "{s:s, s:o, s:i, s:i, s:b}", "pattern", p->pattern, "attributes",
        format_json_attributes(p->attributes, p->attribute_count), "limit",
        (int)p->queues_max, "priority", (int)p->priority, "override", p->override);

    if (hf_policy_max_total_bytes(policies, which) > 0) {
        json_object_update_new(
            json,
            json_pack(
                "{s:I, s:I, s:I, s:I}", "max_total_bytes",
                (json_int_t)hf_policy_max_total_bytes(policies, which), "total_bytes",
                (json_int_t)hf_policy_total_bytes(policies, which), "expendable_bytes",
                (json_int_t)hf_policy_expendable_bytes(policies, which), "total_queues",
                (json_int_t)hf_policy_total_queues(policies, which)));
    }
    return json;
}

static void print_policy(const struct hf_policies *policies, size_t which)
{
    const struct hf_policy *p = &policies->items[which];
    const struct hf_attribute budget = {
        .name = hf_text("max_bytes"), /* The name selects the unit. */
        .type = HF_INT,
        .integer = (int64_t)hf_policy_max_total_bytes(policies, which)};

    format_print(stdout, "%s", p->pattern);
    print_settings(p->attributes, p->attribute_count);
    if (p->queues_max > 0) {
        printf(" --max-queues %u", p->queues_max);
    }
    if (budget.integer > 0) {
        printf(" --max-total-bytes ");
        format_setting(stdout, &budget);
    }
    if (p->priority > 0) {
        printf(" --priority %u", p->priority);
    }
    puts(p->override ? " --override" : "");
    if (budget.integer > 0) {
        print_use(policies, which);
    }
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
        if (t->json) {
            tool_print(json_of(policies, i));
        } else {
            print_policy(policies, i);
        }
    }
    hf_policies_free(policies);
    return TOOL_DONE;
}
