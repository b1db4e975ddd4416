/* notice.c: see notice.h. */
#include "raftlog/machine/routing/notice.h"

#include "proto/pack.h"
#include "raftlog/machine/numbering.h"

#define TOPIC_ATTRIBUTE "MNS.Topic"
/* The longest subscription name that MNS allows. A longer one is truncated. */
#define NAME_BYTES 256u
#define PLAIN                                                                          \
    slice_text("\x81\xa6"                                                              \
               "format\xaa"                                                            \
               "SIMPLIFIED")

struct found {
    struct slice text;
    /* The encoded pairs before and after the one that was found. */
    struct slice before, after;
    uint32_t pairs; /* The number of pairs in the whole map. */
};

static bool find_text(struct slice map, const char *name, struct found *out)
{
    struct pack_reader r;
    const uint8_t *first;
    uint32_t pairs;

    pack_reader_init(&r, map);
    if (map.len == 0 || pack_read_map(&r, &pairs) != HF_OK) {
        return false;
    }
    first = r.at;
    for (uint32_t i = 0; i < pairs; i++) {
        const uint8_t *begin = r.at;
        struct pack_scalar value;
        struct slice key;

        if (pack_read_bytes(&r, &key) != HF_OK ||
            pack_read_scalar(&r, &value) != HF_OK) {
            return false;
        }
        if (value.type == PACK_TEXT && slice_equal(key, slice_text(name))) {
            *out = (struct found){value.bytes, slice_of(first, (size_t)(begin - first)),
                                  slice_of(r.at, (size_t)(r.end - r.at)), pairs};
            return true;
        }
    }
    return false;
}

/* Copy `map` to the arena, and free it. */
static int keep(struct op_buffer *map, struct arena *arena, struct slice *out)
{
    const void *copy = map->failed ? NULL : arena_copy(arena, map->data, map->len);

    if (copy != NULL) {
        *out = slice_of(copy, map->len);
    }
    op_buffer_done(map);
    return copy != NULL ? HF_OK : HF_E_MEMORY_LOW;
}

int notice_find(struct machine *m, struct slice topic, uint32_t queue,
                struct arena *arena, struct slice *out)
{
    struct slice labels = topic_subscription_labels(m, queue, topic);
    struct op_buffer map = {0};
    struct found format, name, pushed;

    *out = (struct slice){0};
    if (!find_text(labels, "mns.format", &format) ||
        (!slice_equal(format.text, slice_text("XML")) &&
         !slice_equal(format.text, slice_text("JSON")) &&
         !find_text(labels, "mns.pushed", &pushed))) {
        return HF_OK;
    }
    if (!find_text(labels, "mns.name", &name)) {
        const struct queue *q = queue_find_number(&m->queues, queue);

        name.text = q != NULL ? slice_of(q->name, q->name_len) : slice_text("");
    }
    /* Truncate the name at the boundary of a UTF-8 character. */
    for (uint32_t len = NAME_BYTES; name.text.len > NAME_BYTES; len--) {
        if (len == 0 || (name.text.data[len] & 0xc0) != 0x80) {
            name.text.len = len;
        }
    }
    pack_map(&map, 3);
    pack_text(&map, slice_text("format"));
    pack_text(&map, format.text);
    pack_text(&map, slice_text("topic"));
    pack_text(&map, topic);
    pack_text(&map, slice_text("name"));
    pack_text(&map, name.text);
    return keep(&map, arena, out);
}

struct slice notice_plain(struct slice attributes)
{
    struct found topic;

    return find_text(attributes, TOPIC_ATTRIBUTE, &topic) ? PLAIN : (struct slice){0};
}

int notice_of_message(struct machine *m, const struct message *message,
                      struct arena *arena, struct slice *out)
{
    struct found topic;
    int rc = HF_OK;

    *out = message->notice;
    if (out->len > 0 ||
        !find_text(message->field[FIELD_ATTRIBUTES], TOPIC_ATTRIBUTE, &topic)) {
        return HF_OK;
    }
    if (op_queue_name_valid(topic.text)) {
        /* The queue that got the copy decides, even if the message has moved since. */
        rc = notice_find(m, topic.text, numbering_first_queue(m, message), arena, out);
    }
    if (out->len == 0) {
        *out = PLAIN;
    }
    return rc;
}

bool notice_drop_topic(struct machine *m, struct slice topic, struct slice *attributes)
{
    struct op_buffer map = {0};
    struct found named;

    if (!find_text(*attributes, TOPIC_ATTRIBUTE, &named) ||
        !slice_equal(named.text, topic)) {
        return false;
    }
    if (named.pairs == 1) {
        *attributes = (struct slice){0};
        return true;
    }
    pack_map(&map, named.pairs - 1);
    op_buffer_append(&map, named.before.data, named.before.len);
    op_buffer_append(&map, named.after.data, named.after.len);
    if (keep(&map, &m->arena, attributes) != HF_OK) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return false;
    }
    return true;
}
