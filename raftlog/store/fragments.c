/* fragments.c: see fragments.h. */
#include "raftlog/store/fragments.h"

#include "proto/check.h"
#include "raftlog/store/leaf.h"
#include "raftlog/store/store_inside.h"

#include <sys/param.h>

/* Less room than this at the end of a leaf stays unused. */
#define GAP_BYTES (STORE_PAGE / FRAGMENT_WASTE_PART)
/* The most that a fragment takes of a leaf. Larger ones would leave large gaps when a repack or a
 * compaction moves them together, after their neighbours were deleted. */
#define NODE_BYTES_MAX (LEAF_BYTES / 4)
#define OVERHEAD_BYTES (NODE_HEAD_BYTES + FRAGMENT_KEY_BYTES)
/* Few long rests share a leaf, so deleting them out of order copies a page for each. A value with
 * such a rest therefore stays whole if that wastes up to one byte in this many. */
#define LONG_REST_WASTE_PART 6U

_Static_assert(GAP_BYTES - OVERHEAD_BYTES >= STORE_START_BYTES, "F2 in fragments.h");

void store_allow_fragments(struct store *s)
{
    struct young *y = &s->trees[TREE_MSG].young;

    s->young_bytes -= y->bytes;
    young_allow_fragments(y);
    s->young_bytes += y->bytes;
}

/* ---- writing ---- */

/* Whether a value that is too long for a leaf wastes little enough of its own pages. */
static bool fills_its_pages(size_t len)
{
    const size_t rest_bytes = (PAGE_HEAD_BYTES + len) % STORE_PAGE;
    const size_t part =
        rest_bytes > NODE_BYTES_MAX ? LONG_REST_WASTE_PART : FRAGMENT_WASTE_PART;

    return rest_bytes == 0 || STORE_PAGE - rest_bytes <= len / part;
}

uint64_t fragments_room(uint64_t len)
{
    const uint64_t whole = young_room(len);

    if (whole >= STORE_PAGE && fills_its_pages(len - MESSAGE_KEY_BYTES)) {
        return whole;
    }
    return MIN(whole, len + len / FRAGMENT_WASTE_PART + 2 * (uint64_t)OVERHEAD_BYTES);
}

static bool stays_whole(size_t len, size_t left_bytes)
{
    if (len > leaf_value_max(MESSAGE_KEY_BYTES)) {
        return fills_its_pages(len);
    }
    return left_bytes < GAP_BYTES ||
           leaf_node_bytes(MESSAGE_KEY_BYTES, len) <= left_bytes;
}

static size_t next_fragment_bytes(size_t rest_bytes, size_t left_bytes)
{
    const size_t pages = (PAGE_HEAD_BYTES + rest_bytes) / STORE_PAGE;
    const size_t room_bytes = left_bytes < GAP_BYTES ? LEAF_BYTES : left_bytes;

    if (pages > 0) {
        return pages * STORE_PAGE - PAGE_HEAD_BYTES;
    }
    return MIN(rest_bytes, MIN(room_bytes, NODE_BYTES_MAX) - OVERHEAD_BYTES);
}

static void put_one(struct store *s, struct slice key, struct slice value, bool append,
                    size_t *left_bytes)
{
    uint8_t *room;

    records_note_change(s, TREE_MSG, key, value.len);
    room = filed_put(s, TREE_MSG, key, value.len, append);
    if (room != NULL) {
        memcpy(room, value.data, value.len);
    }
    (void)leaf_add(left_bytes, key.len, value.len);
}

static void put_split(struct store *s, struct slice key, struct slice rest, bool append,
                      size_t *left_bytes)
{
    uint8_t fragment_key[FRAGMENT_KEY_BYTES];
    uint32_t count = 0;

    CHECK(rest.len <= FRAGMENTED_BYTES_MAX);
    memcpy(fragment_key, key.data, MESSAGE_KEY_BYTES);
    for (; rest.len > 0; count++) {
        const size_t len = next_fragment_bytes(rest.len, *left_bytes);

        bytes_put_u32(fragment_key + MESSAGE_KEY_BYTES, ~rest.len);
        put_one(s, slice_of(fragment_key, sizeof fragment_key),
                slice_of(rest.data, len), append, left_bytes);
        rest = slice_of(rest.data + len, rest.len - len);
    }
    CHECK(count >= 2 && count <= FRAGMENTS_MAX);
    s->fragments.surplus += count - 1;
}

void fragments_put(struct store *s, struct slice key, struct slice value, bool append)
{
    const uint64_t txn_bytes = s->txn_bytes;
    /* Nothing is known of a leaf in the middle of the tree. */
    size_t unknown_bytes = 0;
    size_t *left_bytes = append ? &s->fragments.left_bytes : &unknown_bytes;

    CHECK(key.len == MESSAGE_KEY_BYTES);
    if (stays_whole(value.len, *left_bytes)) {
        put_one(s, key, value, append, left_bytes);
    } else {
        put_split(s, key, value, append, left_bytes);
    }
    /* Until the commit, the record counts as much as it did in memory. */
    s->txn_bytes = txn_bytes + fragments_room(key.len + value.len);
}

/* ---- reading and deleting ---- */

/* What the key of a record's next fragment must say. */
struct sequel {
    uint64_t id;
    uint32_t rest_bytes; /* 0 after the last fragment. */
};

static struct sequel sequel_at(struct slice key)
{
    return (struct sequel){bytes_get_u64(key.data), fragment_rest_bytes(key)};
}

/* Returns false if this is not the expected fragment. Otherwise the next one is expected. */
static bool sequel_take(struct sequel *next, struct slice key, struct slice value)
{
    if (!fragment_is_key(TREE_MSG, key) || bytes_get_u64(key.data) != next->id ||
        fragment_rest_bytes(key) != next->rest_bytes ||
        next->rest_bytes > FRAGMENTED_BYTES_MAX || value.len == 0 ||
        value.len > next->rest_bytes) {
        return false;
    }
    next->rest_bytes -= value.len;
    return true;
}

static struct sequel sequel_after(struct store *s, struct slice key, struct slice value)
{
    struct sequel next = sequel_at(key);

    store_expect(s, sequel_take(&next, key, value));
    return next;
}

/* Move the cursor to the next fragment. Returns false after the last one, or after a failure. */
static bool advance(struct store *s, struct sequel *next, struct slice *key,
                    struct slice *value)
{
    if (next->rest_bytes == 0) {
        return false;
    }
    store_expect(s, filed_next(s, TREE_MSG, key, value) &&
                        sequel_take(next, *key, *value));
    return s->status == HF_OK;
}

void fragments_skip(struct store *s, struct slice key, struct slice value)
{
    struct sequel next = sequel_after(s, key, value);

    while (advance(s, &next, &key, &value)) {
    }
}

void fragments_drop(struct store *s, struct slice key, struct slice value)
{
    struct sequel next = sequel_after(s, key, value);

    records_drop(s, TREE_MSG, key, value);
    while (advance(s, &next, &key, &value)) {
        records_drop(s, TREE_MSG, key, value);
        s->fragments.surplus--;
    }
}

void fragments_copy(struct store *s, struct slice key, struct slice value,
                    uint32_t offset, uint32_t len, uint8_t *out)
{
    struct sequel next = sequel_after(s, key, value);
    uint32_t visited = 0;

    do {
        const uint32_t skipped = MIN(offset, value.len);
        const uint32_t copied = MIN(len, value.len - skipped);

        memcpy(out, value.data + skipped, copied);
        out += copied;
        len -= copied;
        offset -= skipped;
        visited++;
    } while (len > 0 && advance(s, &next, &key, &value));
    for (; visited > 1; visited--) {
        filed_back(s, TREE_MSG);
    }
}

/* ---- views ---- */

struct view_join {
    int (*each)(void *ctx, struct slice key, struct slice value);
    void *ctx;
    struct sequel next;
    uint8_t *joined;
    uint32_t len;
};

static int view_see(void *ctx, struct slice key, struct slice value)
{
    struct view_join *j = ctx;

    if (j->next.rest_bytes == 0) {
        if (!fragment_is_key(TREE_MSG, key)) {
            return j->each(j->ctx, key, value);
        }
        j->next = sequel_at(key);
        j->len = 0;
    }
    if (!sequel_take(&j->next, key, value)) {
        return HF_E_CORRUPT;
    }
    memcpy(j->joined + j->len, value.data, value.len);
    j->len += value.len;
    if (j->next.rest_bytes > 0) {
        return HF_OK;
    }
    return j->each(j->ctx, slice_of(key.data, MESSAGE_KEY_BYTES),
                   slice_of(j->joined, j->len));
}

int fragments_view_each(struct store_view *v,
                        int (*each)(void *ctx, struct slice key, struct slice value),
                        void *ctx)
{
    uint8_t joined[FRAGMENTED_BYTES_MAX];
    struct view_join j = {.each = each, .ctx = ctx, .joined = joined};
    const int rc = filed_view_each(v, TREE_MSG, view_see, &j);

    return rc == HF_OK && j.next.rest_bytes > 0 ? HF_E_CORRUPT : rc;
}
