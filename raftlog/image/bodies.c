/* bodies.c: see bodies.h. */
#include "raftlog/image/bodies.h"

#include "raftlog/machine/message.h"
#include "raftlog/machine/message_checksum.h"

#define ID_BYTES 8U

_Static_assert(TREE_MSG < TREE_BLOB, "a walk sees a header before its parts");

/* ---- sets of ids ---- */

size_t id_set_count(const struct id_set *set)
{
    return set->ids.len / ID_BYTES;
}

uint64_t id_set_at(const struct id_set *set, size_t index)
{
    return bytes_get_u64(set->ids.data + index * ID_BYTES);
}

static size_t count_below(const struct id_set *set, uint64_t id)
{
    size_t low = 0;
    size_t high = id_set_count(set);

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (id_set_at(set, middle) < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool id_set_has(const struct id_set *set, uint64_t id)
{
    const size_t index = count_below(set, id);

    return index < id_set_count(set) && id_set_at(set, index) == id;
}

bool id_set_add(struct id_set *set, uint64_t id)
{
    const size_t at = count_below(set, id) * ID_BYTES;

    if (id_set_has(set, id)) {
        return true;
    }
    if (op_buffer_reserve(&set->ids, ID_BYTES) == NULL) {
        set->ids.failed = false; /* The set is unchanged. */
        return false;
    }
    memmove(set->ids.data + at + ID_BYTES, set->ids.data + at, set->ids.len - at);
    bytes_put_u64(set->ids.data + at, id);
    set->ids.len += ID_BYTES;
    return true;
}

void id_set_remove(struct id_set *set, uint64_t id)
{
    const size_t at = count_below(set, id) * ID_BYTES;

    if (id_set_has(set, id)) {
        set->ids.len -= ID_BYTES;
        memmove(set->ids.data + at, set->ids.data + at + ID_BYTES, set->ids.len - at);
    }
}

void id_set_done(struct id_set *set)
{
    op_buffer_done(&set->ids);
}

/* ---- the walk ---- */

struct awaited {
    uint64_t id;
    uint32_t stored_checksum;
    uint32_t checksum; /* Of the header and the parts so far. */
    uint32_t next_part;
    uint32_t parts;
};

static void note_damage(struct body_check *c, uint64_t id)
{
    if (!id_set_has(&c->lost, id) && !id_set_add(&c->damaged, id)) {
        c->lacks_memory = true;
    }
}

static void see_message(struct body_check *c, uint64_t id, struct slice value)
{
    const struct slice header = slice_of(value.data, MESSAGE_HEADER_BYTES);
    struct message message;

    if (!message_decode_header(value, &message) ||
        (!message.cut && !message_checksum_holds(header, message.payload))) {
        note_damage(c, id);
    } else if (message.cut) {
        const struct awaited awaited = {.id = id,
                                        .stored_checksum = bytes_get_u32(header.data),
                                        .checksum = message_checksum_begin(header),
                                        .parts = message_parts(&message)};

        op_buffer_append(&c->awaited, &awaited, sizeof awaited);
    }
}

static struct awaited *first_awaited(const struct body_check *c)
{
    struct awaited *all = (void *)c->awaited.data;

    return c->next_awaited < c->awaited.len / sizeof *all ? &all[c->next_awaited]
                                                          : NULL;
}

static void judge_first_awaited(struct body_check *c)
{
    const struct awaited *a = first_awaited(c);

    if (a->next_part != a->parts || a->checksum != a->stored_checksum) {
        note_damage(c, a->id);
    }
    c->next_awaited++;
}

/* Parts that belong to no message wait to be deleted (removal.h), and are ignored. */
static void see_part(struct body_check *c, uint64_t id, uint32_t part,
                     struct slice value)
{
    struct awaited *a;

    while ((a = first_awaited(c)) != NULL && a->id < id) {
        judge_first_awaited(c);
    }
    if (a != NULL && a->id == id && a->next_part == part) {
        a->checksum = crc32c(a->checksum, value.data, value.len);
        if (++a->next_part == a->parts) {
            judge_first_awaited(c);
        }
    }
}

void body_check_record(struct body_check *c, enum store_tree tree, struct slice key,
                       struct slice value)
{
    if (tree == TREE_MSG && key.len == ID_BYTES) {
        see_message(c, bytes_get_u64(key.data), value);
    } else if (tree == TREE_BLOB && key.len == ID_BYTES + 2) {
        see_part(c, bytes_get_u64(key.data), bytes_get_u16(key.data + ID_BYTES), value);
    }
}

int body_check_finish(struct body_check *c)
{
    while (first_awaited(c) != NULL) {
        judge_first_awaited(c);
    }
    return c->lacks_memory || c->awaited.failed ? HF_E_MEMORY_LOW : HF_OK;
}

void body_check_done(struct body_check *c)
{
    id_set_done(&c->lost);
    id_set_done(&c->damaged);
    op_buffer_done(&c->awaited);
    *c = (struct body_check){0};
}
