/* tags.c: the index of tags. */
#include "raftlog/machine/routing/tags.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "raftlog/rules/filter.h"

#define SPOT_BYTES 20u

struct slice tags_key(uint8_t key[TAGS_KEY_MAX], uint32_t queue, struct slice tag,
                      uint32_t priority, int64_t at, uint64_t id)
{
    uint8_t *end = key + 5 + tag.len;

    bytes_put_u32(key, queue);
    key[4] = (uint8_t)tag.len;
    memcpy(key + 5, tag.data, tag.len);
    bytes_put_u32(end, priority);
    bytes_put_i64(end + 4, at);
    bytes_put_u64(end + 12, id);
    return slice_of(key, 5 + tag.len + SPOT_BYTES);
}

/* The key of a message, by the tag in its record. False: it has none. */
static bool key_of(struct machine *m, uint8_t key[TAGS_KEY_MAX], uint32_t queue, uint64_t id,
                   uint32_t priority, int64_t at, struct slice *out)
{
    uint8_t copy[LIMIT_TAG];
    struct slice tag;

    if (message_field(m->store, id, FIELD_TAG, copy, sizeof copy, &tag) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    if (tag.data == NULL) {
        return false;
    }
    *out = tags_key(key, queue, tag, priority, at, id);
    return true;
}

bool tags_match(struct machine *m, uint64_t id, const struct slot *slot, struct slice tag)
{
    uint8_t copy[LIMIT_TAG];
    struct slice own = {0};

    if (tag.len > 0 && (slot->flags & SLOT_TAGGED) != 0) {
        store_expect(m->store,
                     message_field(m->store, id, FIELD_TAG, copy, sizeof copy, &own) == HF_OK);
    }
    return tag.len == 0 || slice_equal(own, tag);
}

void tags_put(struct machine *m, uint32_t queue, uint64_t id, uint32_t priority,
              int64_t position_ms)
{
    static const uint8_t nothing[1];
    uint8_t key[TAGS_KEY_MAX];
    struct slice k;

    if (key_of(m, key, queue, id, priority, position_ms, &k)) {
        store_put(m->store, TREE_TAGGED, k, slice_of(nothing, 1));
    }
}

void tags_remove(struct machine *m, uint32_t queue, uint64_t id, uint32_t priority,
                 int64_t position_ms)
{
    uint8_t key[TAGS_KEY_MAX];
    struct slice k;

    if (key_of(m, key, queue, id, priority, position_ms, &k)) {
        (void)store_delete(m->store, TREE_TAGGED, k);
    }
}

void tags_put_head(struct machine *m, const struct queue *q, const struct group *g)
{
    uint8_t key[TAGS_KEY_MAX];
    uint8_t floor[8];
    struct slice k;

    bytes_put_u64(floor, q->floor_id);
    if (key_of(m, key, q->number | GROUPED_BIT, g->head_id, g->head_priority,
               g->head_at, &k)) {
        store_put(m->store, TREE_TAGGED, k, slice_of(floor, sizeof floor));
    }
}

void tags_remove_head(struct machine *m, const struct queue *q, const struct group *g)
{
    tags_remove(m, q->number | GROUPED_BIT, g->head_id, g->head_priority, g->head_at);
}

void tags_drop_head(struct machine *m, const struct queue *q, struct slice tag,
                    const struct spot *head)
{
    uint8_t key[TAGS_KEY_MAX];

    (void)store_delete(
        m->store, TREE_TAGGED,
        tags_key(key, q->number | GROUPED_BIT, tag, head->priority, head->at, head->id));
}

struct spot tags_seek(struct machine *m, enum store_tree tree, uint32_t queue, struct slice tag,
                      const struct spot *start)
{
    struct spot one = {.is_head = (queue & GROUPED_BIT) != 0};
    uint8_t from[TAGS_KEY_MAX];
    uint8_t last[TAGS_KEY_MAX];
    struct slice wanted = tags_key(from, queue, tag, start->priority, start->at, start->id);
    struct slice key;
    struct slice value;

    memcpy(last, from, wanted.len - SPOT_BYTES);
    memset(last + wanted.len - SPOT_BYTES, 0xff, SPOT_BYTES);
    if (store_seek_until(m->store, tree, wanted, slice_of(last, wanted.len), &key, &value) &&
        key.len == wanted.len) {
        const uint8_t *at = key.data + key.len - SPOT_BYTES;

        one.found = true;
        one.priority = bytes_get_u32(at);
        one.at = bytes_get_i64(at + 4);
        one.id = bytes_get_u64(at + 12);
    }
    return one;
}

static bool is_before(const struct spot *a, const struct spot *b)
{
    if (a->priority != b->priority) {
        return a->priority < b->priority;
    }
    return a->at != b->at ? a->at < b->at : a->id < b->id;
}

struct spot tags_seek_filter(struct machine *m, uint32_t queue, struct slice filter,
                             const struct spot *start)
{
    struct spot first = {0};
    struct slice tag;

    while (filter_next(&filter, &tag)) {
        const struct spot one = tags_seek(m, TREE_TAGGED, queue, tag, start);

        if (one.found && (!first.found || is_before(&one, &first))) {
            first = one;
        }
    }
    return first;
}

struct spot tags_first(struct machine *m, uint32_t queue, struct slice tag, bool heads,
                       uint32_t priority)
{
    return tags_seek(m, TREE_TAGGED, heads ? queue | GROUPED_BIT : queue, tag,
                     &(struct spot){.priority = priority});
}

bool tags_next(struct machine *m, enum store_tree tree, struct slice prefix,
               uint8_t copy[LIMIT_TAG], struct slice *tag)
{
    uint8_t from[TAGS_KEY_MAX + 2];
    struct slice key;
    struct slice value;

    CHECK(prefix.len <= 5 && tag->len <= LIMIT_TAG);
    memset(from, 0xff, sizeof from); /* This sorts after all keys with that tag. */
    memcpy(from, prefix.data, prefix.len);
    from[prefix.len] = (uint8_t)tag->len;
    if (tag->len > 0) {
        memcpy(from + prefix.len + 1, tag->data, tag->len);
    }
    if (!store_seek(m->store, tree, slice_of(from, prefix.len + 1 + tag->len + SPOT_BYTES), &key,
                    &value) ||
        key.len <= prefix.len || memcmp(key.data, prefix.data, prefix.len) != 0) {
        return false;
    }
    const uint32_t len = key.data[prefix.len];

    if (len > LIMIT_TAG || key.len < prefix.len + 1 + len) {
        return false;
    }
    *tag = slice_of(memcpy(copy, key.data + prefix.len + 1, len), len);
    return true;
}

bool tags_any(struct machine *m, uint32_t queue, struct slice filter)
{
    struct slice rest = filter;
    struct slice tag;

    while (filter_next(&rest, &tag)) {
        if (tags_first(m, queue, tag, false, 0).found ||
            tags_first(m, queue, tag, true, 0).found) {
            return true;
        }
    }
    return false;
}
