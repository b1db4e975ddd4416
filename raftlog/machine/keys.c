/* keys.c: the index from keys to messages.
 *
 * The keys themselves are fields of the message record: they are read back from there
 * when the message goes or moves. Keys that are named twice are written twice, and
 * removed once. */
#include "raftlog/machine/keys.h"

#include "proto/pack.h"
#include "proto/bytes.h"

#define PREFIX_BYTES    5u

struct slice keys_index_key(uint8_t at[KEYED_BYTES_MAX], uint32_t queue,
                            struct slice key, uint64_t id)
{
    bytes_put_u32(at, queue);
    at[4] = (uint8_t)key.len;
    memcpy(at + PREFIX_BYTES, key.data, key.len);
    bytes_put_u64(at + PREFIX_BYTES + key.len, id);
    return slice_of(at, PREFIX_BYTES + key.len + 8);
}

/* The next key of a list; false at its end, or when it is not one. */
static bool next_key(struct pack_reader *r, struct slice *key)
{
    return !pack_at_end(r) && pack_read_bytes(r, key) == HF_OK && key->len > 0 &&
           key->len <= LIMIT_KEY;
}

static bool open_keys(struct pack_reader *r, struct slice keys)
{
    uint32_t count;

    if (keys.data == NULL) {
        return false;
    }
    pack_reader_init(r, keys);
    return pack_read_array(r, &count) == HF_OK && count > 0;
}

bool keys_any(struct slice keys)
{
    struct pack_reader r;

    return open_keys(&r, keys);
}

void keys_put(struct machine *m, uint32_t queue, uint64_t id, struct slice keys)
{
    static const uint8_t nothing[1];
    uint8_t at[KEYED_BYTES_MAX];
    struct pack_reader r;
    struct slice key;

    if (!open_keys(&r, keys)) {
        return;
    }
    while (next_key(&r, &key)) {
        store_insert(m->store, TREE_KEY, keys_index_key(at, queue, key, id),
                     slice_of(nothing, 1));
    }
}

uint32_t keys_distinct(struct slice keys, struct slice out[LIMIT_KEYS])
{
    struct pack_reader r;
    uint32_t count = 0;

    if (!open_keys(&r, keys)) {
        return 0;
    }
    while (count < LIMIT_KEYS && next_key(&r, &out[count])) {
        uint32_t same = 0;

        while (!slice_equal(out[same], out[count])) {
            same++;
        }
        if (same == count) {
            count++;
        }
    }
    return count;
}

bool keys_include(struct slice keys, struct slice key, uint32_t *count)
{
    struct pack_reader r;
    struct slice one;
    bool found = false;

    *count = 0;
    if (keys.data == NULL) {
        return false;
    }
    pack_reader_init(&r, keys);
    if (pack_read_array(&r, count) != HF_OK) {
        return false;
    }
    for (uint32_t i = 0; i < *count && pack_read_bytes(&r, &one) == HF_OK; i++) {
        found = found || slice_equal(one, key);
    }
    return found;
}

struct slice keys_with(struct slice keys, struct slice key, struct arena *arena)
{
    struct op_buffer list = {0};
    struct pack_reader r;
    struct slice merged = {NULL, 0};
    struct slice one;
    uint32_t count;

    if (keys_include(keys, key, &count)) {
        return keys;
    }
    pack_array(&list, count + 1);
    pack_text(&list, key);
    if (open_keys(&r, keys)) {
        while (pack_read_bytes(&r, &one) == HF_OK) {
            pack_text(&list, one);
        }
    }
    if (!list.failed) {
        merged = slice_of(arena_copy(arena, list.data, list.len), list.len);
    }
    op_buffer_done(&list);
    return merged;
}

struct slice keys_of(struct machine *m, uint64_t id, uint8_t copy[MESSAGE_KEYS_MAX])
{
    struct slice keys = {NULL, 0};

    if (message_field(m->store, id, FIELD_KEYS, copy, MESSAGE_KEYS_MAX, &keys) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
    }
    return keys;
}

static void remove_keys(struct machine *m, uint32_t queue, uint64_t id,
                        struct slice keys)
{
    uint8_t at[KEYED_BYTES_MAX];
    struct slice distinct[LIMIT_KEYS];
    const uint32_t count = keys_distinct(keys, distinct);

    for (uint32_t i = 0; i < count; i++) {
        store_forget(m->store, TREE_KEY, keys_index_key(at, queue, distinct[i], id));
    }
}

void keys_forget(struct machine *m, uint32_t queue, uint64_t id)
{
    uint8_t copy[MESSAGE_KEYS_MAX];

    remove_keys(m, queue, id, keys_of(m, id, copy));
}

uint32_t keys_cost(struct machine *m, uint64_t id, const struct slot *slot)
{
    uint8_t copy[MESSAGE_KEYS_MAX];
    struct pack_reader r;
    uint32_t count = 0;

    if (m->level < 7 || (slot->flags & SLOT_KEYED) == 0) {
        return 0;
    }
    pack_reader_init(&r, keys_of(m, id, copy));
    return pack_read_array(&r, &count) == HF_OK ? count / KEYS_PER_UNIT : 0;
}

void keys_move(struct machine *m, uint32_t from, uint32_t to, uint64_t id)
{
    uint8_t copy[MESSAGE_KEYS_MAX];
    struct slice keys = keys_of(m, id, copy);

    remove_keys(m, from, id, keys);
    keys_put(m, to, id, keys);
}

bool keys_next(struct machine *m, uint32_t queue, struct slice key, uint64_t *id)
{
    uint8_t at[KEYED_BYTES_MAX];
    uint8_t last[KEYED_BYTES_MAX];
    struct slice from;
    struct slice found;
    struct slice value;

    if (key.len == 0 || key.len > LIMIT_KEY || *id == UINT64_MAX) {
        return false;
    }
    from = keys_index_key(at, queue, key, *id + 1);
    if (!store_seek_until(m->store, TREE_KEY, from, keys_index_key(last, queue, key, UINT64_MAX),
                          &found, &value) ||
        found.len != from.len) {
        return false;
    }
    *id = bytes_get_u64(found.data + found.len - 8);
    return true;
}
