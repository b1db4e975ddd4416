/* tool_ineffective.c: see tool_ineffective.h. */
#include "broker/tool/tool_ineffective.h"

#include "broker/tool/tool_setting.h"

#include <string.h>

#define NEEDS_MAX 3u

/* An attribute needs one of its `needs`: NAME=VALUE, or a NAME that is not 0. */
static const struct rule {
    const char *name;
    const char *needs[NEEDS_MAX];
} rules[] = {
    {"retry_steps", {"retry=steps"}},
    {"retry_multiplier", {"retry=exponential"}},
    {"retry_initial", {"retry=exponential", "retry=linear", "retry=fixed"}},
    {"retry_max", {"retry=exponential", "retry=linear", "retry=fixed"}},
    {"rate_burst", {"rate", "group_rate"}},
    {"rate_period", {"rate", "group_rate"}},
    {"max_failures_by", {"max_failures"}},
    {"on_full", {"max_messages", "max_bytes"}},
    {"retain_acked_bytes", {"retain_acked"}},
    {"retain_acked_low_disk", {"retain_acked"}},
    {"dedup_window", {"dedup_mode=window"}},
    {"max_push_back", {"dedup_mode=replace"}},
    {"delete_unused", {"delete_unused_after"}},
};

static bool equals(struct hf_bytes bytes, const char *text, size_t len)
{
    return bytes.len == len && memcmp(bytes.data, text, len) == 0;
}

/* `name` ends at a '=', if it has one. */
static const struct hf_attribute *find(const struct hf_attribute *list, size_t count,
                                       const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (equals(list[i].name, name, strcspn(name, "="))) {
            return &list[i];
        }
    }
    return NULL;
}

static bool is_default(const struct hf_attribute *a)
{
    struct tool_setting s;
    char text[sizeof s.fallback + 1] = "";
    FILE *out = fmemopen(text, sizeof text - 1, "w");

    if (out == NULL) {
        return false;
    }
    format_setting(out, a);
    (void)fclose(out); /* a value that is too long is not a default */
    for (unsigned n = 0; tool_setting_at(n, &s); n++) {
        if (equals(a->name, s.name, strlen(s.name))) {
            return strcmp(text, s.fallback) == 0;
        }
    }
    return false;
}

static bool is_met(const struct rule *r, const struct hf_queue *q)
{
    for (size_t i = 0; i < NEEDS_MAX && r->needs[i] != NULL; i++) {
        const struct hf_attribute *a =
            find(q->attributes, q->attribute_count, r->needs[i]);
        const char *value = strchr(r->needs[i], '=');

        if (a != NULL && (value != NULL ? equals(a->bytes, value + 1, strlen(value + 1))
                                        : a->integer != 0)) {
            return true;
        }
    }
    return false;
}

static void warn(FILE *out, const struct rule *r)
{
    (void)fprintf(out, "warning: %s has no effect without %s", r->name, r->needs[0]);
    for (size_t i = 1; i < NEEDS_MAX && r->needs[i] != NULL; i++) {
        (void)fprintf(out, " or %s", r->needs[i]);
    }
    (void)fputc('\n', out);
}

void ineffective_warn(FILE *out, struct hf_client *client, const char *queue,
                      const struct hf_attribute *given, size_t count)
{
    struct hf_queues *shown = NULL;
    struct hf_error ignored;

    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        const struct hf_attribute *a = find(given, count, rules[i].name);

        if (a == NULL || a->type == HF_NIL || is_default(a)) {
            continue;
        }
        if (shown == NULL && hf_queue_show(client, queue, &shown, &ignored) != HF_OK) {
            return;
        }
        if (shown->count == 1 && !is_met(&rules[i], &shown->items[0])) {
            warn(out, &rules[i]);
        }
    }
    hf_queues_free(shown);
}
