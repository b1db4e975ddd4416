/* tool_retention.c: see tool_retention.h. */
#include "broker/tool/tool_retention.h"
#include "broker/tool/tool_format.h"

#include <inttypes.h>
#include <string.h>

static bool is_text(struct hf_bytes bytes, const char *text)
{
    return bytes.len == strlen(text) && memcmp(bytes.data, text, bytes.len) == 0;
}

static const struct hf_attribute *find(const struct hf_attribute *attributes,
                                       size_t count, const char *name)
{
    while (count-- > 0) {
        if (is_text(attributes[count].name, name)) {
            return &attributes[count];
        }
    }
    return NULL;
}

int64_t retention_ms_of(const struct hf_attribute *attributes, size_t count)
{
    const struct hf_attribute *a = find(attributes, count, "retention");

    return a != NULL && a->type == HF_INT && a->integer > 0 ? a->integer : 0;
}

static const char *fate(const struct hf_queue *queue,
                        const struct hf_attribute *changes, size_t count)
{
    const struct hf_attribute *a = find(changes, count, "on_expire");

    if (a == NULL) {
        a = find(queue->attributes, queue->attribute_count, "on_expire");
    }
    return a != NULL && a->type == HF_TEXT && is_text(a->bytes, "dead_letter")
               ? "moved to the dead-letter queue"
               : "deleted";
}

void retention_warn(FILE *out, const struct hf_queue *queue,
                    const struct hf_attribute *changes, size_t count)
{
    int64_t before_ms = retention_ms_of(queue->attributes, queue->attribute_count);
    int64_t after_ms = retention_ms_of(changes, count);
    char span[FORMAT_SPAN];

    if (after_ms == 0 || (before_ms != 0 && before_ms <= after_ms) ||
        queue->ready + queue->parked == 0) {
        return;
    }
    format_span(after_ms, span);
    fprintf(out,
            "holdfast: %.*s has %" PRIu64 " ready and %" PRIu64
            " parked messages: with "
            "this retention, messages older than %s are %s",
            (int)queue->name.len, (const char *)queue->name.data, queue->ready,
            queue->parked, span, fate(queue, changes, count));
    if (queue->oldest_ready_ms >= after_ms) {
        format_span(queue->oldest_ready_ms, span);
        fprintf(out, " IMMEDIATELY, and the oldest is %s old", span);
    } else if (queue->ready > 0) {
        format_span(after_ms - queue->oldest_ready_ms, span);
        fprintf(out, ", starting in %s", span);
    }
    fputs(": set retention=0 to remove the limit\n", out);
}
