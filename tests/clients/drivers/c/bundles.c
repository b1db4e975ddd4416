/* bundles.c: the command bundle, and the bundles of messages. */
#include "tests/clients/drivers/c/driver.h"

#include <string.h>

/* By the numbers of enum hf_bundle_state. */
static enum hf_on_dead on_dead_in(const json_t *command)
{
    const char *word = text_in(command, "on_dead");

    if (word == NULL) {
        return 0;
    }
    return strcmp(word, "continue") == 0 ? HF_ON_DEAD_CONTINUE
                                         : HF_ON_DEAD_REQUIRE_SUCCESS;
}

static const char *const states[] = {"",         "open",      "closed",
                                     "finished", "cancelled", "abandoned"};

static json_t *bundle_json(const struct hf_bundle *b)
{
    return json_pack("{ss%sss[iiiii]}", "name", b->name.data, b->name.len, "state",
                     states[b->state], "counts", (int)b->total, (int)b->pending,
                     (int)b->succeeded, (int)b->dead, (int)b->removed);
}

static json_t *result_json(const char *action, const struct hf_bundles *got)
{
    json_t *list;

    if (strcmp(action, "open") == 0) {
        return json_pack("{sb}", "created", got->existed == 0);
    }
    if (strcmp(action, "status") == 0) {
        return bundle_json(got->items);
    }
    list = json_array();
    if (strcmp(action, "list") == 0) {
        for (size_t i = 0; i < got->count; i++) {
            json_array_append_new(list, bundle_json(&got->items[i]));
        }
        return json_pack("{so}", "bundles", list);
    }
    for (size_t i = 0; i < got->part_count; i++) {
        const struct hf_bundle_part *p = &got->parts[i];

        json_array_append_new(list, json_pack("[os%b]", id_json(p->id), p->queue.data,
                                              p->queue.len, p->is_dead));
    }
    return json_pack("{so}", "parts", list);
}

json_t *bundles_run(struct hf_client *client, const json_t *command,
                    const struct hf_send_entry *final_job, struct hf_error *error)
{
    const char *action = text_in(command, "action");
    const char *queue = text_in(command, "queue");
    const char *name = text_in(command, "name");
    unsigned limit = (unsigned)number_in(command, "limit");
    struct hf_bundles *got = NULL;
    json_t *result;

    if (strcmp(action, "open") == 0) {
        const struct hf_bundle_options options = {
            .on_dead = on_dead_in(command),
            .close_within_ms = number_in(command, "close_within_ms")};

        (void)hf_bundle_open(client, queue, name, &options, &got, error);
    } else if (strcmp(action, "close") == 0) {
        (void)hf_bundle_close(client, queue, name,
                              final_job->body.data != NULL ? final_job : NULL, NULL,
                              error);
    } else if (strcmp(action, "cancel") == 0) {
        (void)hf_bundle_cancel(client, queue, name, NULL, error);
    } else if (strcmp(action, "release") == 0) {
        (void)hf_bundle_release(client, queue, name, error);
    } else if (strcmp(action, "list") == 0) {
        (void)hf_bundle_list(client, queue, name, limit, &got, error);
    } else {
        (void)hf_bundle_show(client, queue, name, limit, &got, error);
    }
    result = got != NULL ? result_json(action, got) : NULL;
    hf_bundles_free(got);
    return result;
}

json_t *bundles_add_part_of(json_t *message, struct hf_part_of of)
{
    if (of.bundle.data != NULL) {
        json_object_set_new(message, "bundle",
                            json_pack("[s%s%]", of.bundle_queue.data,
                                      of.bundle_queue.len, of.bundle.data,
                                      of.bundle.len));
    }
    return message;
}
