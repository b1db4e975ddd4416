/* hidden_urls.c: see hidden_urls.h. */
#include "broker/daemon/request/hidden_urls.h"

#include "broker/base/mns_queue.h"
#include "proto/pack.h"
#include "proto/push_url.h"

/* Cut a text after the host of its URL. Returns HF_OK or HF_E_MEMORY_LOW. */
static int shorten(struct slice *text, struct arena *arena)
{
    const size_t len = push_url_origin_len(*text);

    if (text->len > len + strlen("/")) {
        *text = slice_text(
            arena_print(arena, "%.*s/...", (int)len, (const char *)text->data));
        return text->len > 0 ? HF_OK : HF_E_MEMORY_LOW;
    }
    return HF_OK;
}

/* Replace the map by one whose entry `name` is shortened. */
static int shorten_entry(struct slice *map, const char *name, struct arena *arena)
{
    struct pack_reader r;
    struct slice key;
    struct pack_scalar value;
    uint32_t count;

    if (map->len == 0) {
        return HF_OK;
    }
    pack_reader_init(&r, *map);
    if (pack_read_map(&r, &count) != HF_OK) {
        return HF_OK;
    }
    for (uint32_t i = 0; i < count && pack_read_bytes(&r, &key) == HF_OK; i++) {
        const uint8_t *value_at = r.at;

        if (pack_read_scalar(&r, &value) == HF_OK && value.type == PACK_TEXT &&
            slice_equal(key, slice_text(name))) {
            struct op_buffer out = {0};

            if (shorten(&value.bytes, arena) != HF_OK) {
                return HF_E_MEMORY_LOW;
            }
            op_buffer_append(&out, map->data, (size_t)(value_at - map->data));
            pack_text(&out, value.bytes);
            op_buffer_append(&out, r.at, (size_t)(r.end - r.at));
            *map = slice_of(out.failed ? NULL : arena_copy(arena, out.data, out.len),
                            out.len);
            op_buffer_done(&out);
            return map->data != NULL ? HF_OK : HF_E_MEMORY_LOW;
        }
    }
    return HF_OK;
}

static bool may_see_url(const struct auth *a, struct machine *m, struct slice name)
{
    const uint32_t rights = machine_rights(m, slice_text(a->user), name, false);

    return a->root || (machine_rights_implied(rights) & RIGHT_RECEIVE) != 0;
}

/* An MNS subscription repeats the URL of its push target in a label. */
static int shorten_in_topic(const struct auth *a, struct machine *m,
                            struct op_topic_info *topic, struct arena *arena)
{
    int rc = HF_OK;

    for (uint32_t i = 0; rc == HF_OK && i < topic->subscription_count; i++) {
        struct op_subscription *s = &topic->subscriptions[i];

        if (!may_see_url(a, m, topic->name) && !may_see_url(a, m, s->queue)) {
            rc = shorten_entry(&s->labels, MNS_ENDPOINT_LABEL, arena);
        }
    }
    return rc;
}

/* A gateway's reason may suggest a line for its allow-list, which has the path. */
static int shorten_in_target(struct op_push_target *target, struct arena *arena)
{
    int rc = shorten_entry(&target->attributes, "url", arena);

    for (uint32_t i = 0; rc == HF_OK && i < target->gateway_count; i++) {
        rc = shorten(&target->gateways[i].reason, arena);
    }
    return rc;
}

int hidden_urls_shorten(const struct auth *a, struct machine *m, enum op_code op,
                        struct arena *arena, struct op_reply *reply)
{
    int rc = HF_OK;

    if (op == OP_TOPIC_SHOW && reply->topic_list.count > 0) {
        return shorten_in_topic(a, m, reply->topic_list.topics, arena);
    }
    for (uint32_t i = 0;
         op == OP_PUSH_LIST && rc == HF_OK && i < reply->push_list.count; i++) {
        struct op_push_target *target = &reply->push_list.targets[i];

        if (!may_see_url(a, m, target->queue)) {
            rc = shorten_in_target(target, arena);
        }
    }
    return rc;
}
