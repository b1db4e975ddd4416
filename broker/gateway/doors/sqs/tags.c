/* tags.c: see tags.h; and the operations on tags. */
#include "broker/gateway/doors/sqs/tags.h"

#include "broker/base/creator.h"
#include "broker/gateway/doors/sqs/operations.h"

#include <string.h>
#include <strings.h>

#define TAGS        50u
#define TAG_BYTES   512u /* 128 characters */
#define VALUE_BYTES 1024u

static bool is_reserved(struct slice label)
{
    size_t len = strlen(SETTINGS_LABEL);

    return slice_equal(label, slice_text(CREATOR_LABEL)) ||
           (label.len >= len &&
            strncasecmp((const char *)label.data, SETTINGS_LABEL, len) == 0);
}

bool sqs_tags_write(const json_t *tags, struct pairs *labels,
                    struct sqs_refusal *refusal)
{
    const char *key;
    json_t *value;

    json_object_foreach((json_t *)(uintptr_t)tags, key, value)
    {
        if (*key == '\0' || strlen(key) > TAG_BYTES || !json_is_string(value) ||
            json_string_length(value) > VALUE_BYTES || is_reserved(slice_text(key))) {
            return sqs_fault_set(
                refusal, FAULT_VALUE,
                "a tag needs a key of 1 to 128 characters that does not begin with "
                "aws: and is not " CREATOR_LABEL ", and a value of at most 256: %.64s",
                key);
        }
        pairs_text(labels, key, sqs_slice(value));
    }
    return json_object_size(tags) <= TAGS ||
           sqs_fault_set(refusal, FAULT_VALUE, "a queue can have at most %u tags",
                         TAGS);
}

json_t *sqs_tags_show(const struct op_queue_info *queue)
{
    json_t *tags = json_object();
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, queue->labels);
    if (queue->labels.len > 0 && pack_read_map(&r, &count) != HF_OK) {
        count = 0;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct slice key, value;
        char name[TAG_BYTES + 1];

        if (pack_read_bytes(&r, &key) != HF_OK ||
            pack_read_bytes(&r, &value) != HF_OK) {
            break;
        }
        if (!is_reserved(key) && key.len <= TAG_BYTES) {
            memcpy(name, key.data, key.len);
            name[key.len] = '\0';
            /* The writers replace bytes that their format cannot hold. */
            (void)json_object_set_new_nocheck(
                tags, name, json_stringn_nocheck((const char *)value.data, value.len));
        }
    }
    return tags;
}

/* ---- operations ---- */

static void set_labels(struct sqs_call *c, struct pairs *labels)
{
    struct op_request set = {
        .op = OP_QUEUE_SET, .queue_set = {.queue = c->queue, .attributes = PAIRS_NONE}};

    if (call_keep_pairs(&c->call, labels, &set.queue_set.labels)) {
        call_send(&c->call, &set, sqs_answer_empty);
    }
}

static void tag_shown(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const json_t *tags = sqs_member(c->input, "Tags");
    json_t *present = sqs_tags_show(&reply->queue_list.queues[0]);
    struct pairs labels = {0};
    struct sqs_refusal refusal;

    (void)json_object_update(present, (json_t *)(uintptr_t)tags);
    if (json_object_size(present) > TAGS) {
        sqs_refuse_with(c, FAULT_VALUE, "a queue can have at most %u tags", TAGS);
    } else if (!sqs_tags_write(tags, &labels, &refusal)) {
        pairs_drop(&labels);
        sqs_refuse(c, &refusal);
    } else {
        set_labels(c, &labels);
    }
    json_decref(present);
}

void sqs_tag_queue(struct sqs_call *c)
{
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->queue};

    if (sqs_member(c->input, "Tags") == NULL) {
        sqs_refuse_missing(c, "Tags");
    } else {
        call_send(&c->call, &show, tag_shown);
    }
}

void sqs_untag_queue(struct sqs_call *c)
{
    const json_t *keys = sqs_member(c->input, "TagKeys");
    struct pairs labels = {0};
    const json_t *key;
    size_t i;

    json_array_foreach(keys, i, key)
    {
        const char *name = json_string_value(key);

        if (name == NULL || is_reserved(slice_text(name)) || i >= TAGS) {
            pairs_drop(&labels);
            sqs_refuse_with(c, FAULT_VALUE, "TagKeys must be a list of tag keys");
            return;
        }
        pairs_nil(&labels, name);
    }
    if (keys == NULL) {
        sqs_refuse_missing(c, "TagKeys");
        return;
    }
    set_labels(c, &labels);
}

static void tags_shown(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    json_t *tags = sqs_tags_show(&reply->queue_list.queues[0]);

    if (json_object_size(tags) > 0) {
        sqs_answer(c, json_pack("{s:o}", "Tags", tags));
    } else {
        json_decref(tags);
        sqs_answer(c, json_object());
    }
}

void sqs_list_queue_tags(struct sqs_call *c)
{
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = c->queue};

    call_send(&c->call, &show, tags_shown);
}
