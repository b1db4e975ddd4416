/* tool_ineffective.c: see tool_ineffective.h. */
#include "proto/client/client.h" /* before holdfast.h, which then takes its statuses */

#include "broker/base/ineffective.h"
#include "broker/tool/tool_ineffective.h"

/* QUEUE_ATTRIBUTES: it is a label, or an attribute of a newer release. */
static enum queue_attribute attribute_of(const struct hf_attribute *given)
{
    enum queue_attribute a = 0;

    while (a < QUEUE_ATTRIBUTES &&
           !slice_equal(slice_of(given->name.data, given->name.len),
                        slice_text(queue_attribute_info(a)->name))) {
        a++;
    }
    return a;
}

/* The defaults with these attributes. False: they are not valid on their own. */
static bool load(const struct hf_attribute *all, size_t count,
                 struct queue_config *config)
{
    struct hf_attribute known[QUEUE_ATTRIBUTES];
    struct op_buffer bytes = {0};
    struct queue_config defaults;
    struct op_error error;
    struct arena arena;
    size_t n = 0;
    bool ok;

    for (size_t i = 0; i < count && n < QUEUE_ATTRIBUTES; i++) {
        if (attribute_of(&all[i]) < QUEUE_ATTRIBUTES) {
            known[n++] = all[i];
        }
    }
    queue_config_defaults(&defaults, UINT32_MAX); /* a level that has every attribute */
    *config = defaults;
    arena_init(&arena, LIMIT_BATCH_BYTES);
    ok = queue_config_parse(client_pack_attributes(&bytes, known, n), &defaults, &arena,
                            config, &error) == HF_OK;
    arena_done(&arena);
    op_buffer_done(&bytes);
    return ok;
}

void ineffective_warn(FILE *out, struct hf_client *client, const char *queue,
                      const struct hf_attribute *given, size_t count)
{
    struct hf_queues *shown = NULL;
    struct queue_config config;
    struct hf_error ignored;
    bool loaded = false;

    for (size_t i = 0; i < count; i++) {
        const enum queue_attribute a = attribute_of(&given[i]);

        if (a == QUEUE_ATTRIBUTES || ineffective_needs(a) == NULL) {
            continue;
        }
        if (!loaded) {
            loaded = queue == NULL
                         ? load(given, count, &config)
                         : hf_queue_show(client, queue, &shown, &ignored) == HF_OK &&
                               shown->count == 1 &&
                               load(shown->items->attributes,
                                    shown->items->attribute_count, &config);
        }
        if (!loaded) {
            break;
        }
        if (ineffective_in(&config, a)) {
            (void)fprintf(
                out, "warning: " INEFFECTIVE_FORMAT "\n", queue_attribute_info(a)->name,
                queue == NULL ? INEFFECTIVE_IN_POLICY : "", ineffective_needs(a));
        }
    }
    hf_queues_free(shown);
}
