/* removal.c: see removal.h. */
#include "raftlog/machine/removal.h"

#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/store/undo.h"

/* A transaction copies a payload up to this size, because a mark would cost as much. */
#define COPIED_BYTES_MAX 512U

static struct slice mark_key(uint8_t key[REMOVAL_KEY_BYTES], enum deferred_kind kind,
                             uint64_t id)
{
    key[0] = (uint8_t)kind;
    bytes_put_u64(key + 1, id);
    return slice_of(key, REMOVAL_KEY_BYTES);
}

static void put_mark(struct machine *m, enum deferred_kind kind, uint64_t id,
                     uint32_t first_part)
{
    uint8_t key[REMOVAL_KEY_BYTES];
    uint8_t value[REMOVAL_VALUE_BYTES];

    bytes_put_u16(value, (uint16_t)first_part);
    deferred_put(m, mark_key(key, kind, id), slice_of(value, sizeof value));
}

static void delete_mark(struct machine *m, enum deferred_kind kind, uint64_t id)
{
    uint8_t key[REMOVAL_KEY_BYTES];

    (void)store_delete(m->store, TREE_DEFERRED, mark_key(key, kind, id));
}

static uint32_t units_of(uint32_t parts)
{
    return (parts + REMOVAL_PARTS_PER_UNIT - 1) / REMOVAL_PARTS_PER_UNIT;
}

/* ---- removing ---- */

/* LIMIT_TX_BYTES counts what a transaction removes, so a mark counts the bytes that it names. */
static void mark_in_transaction(struct machine *m, enum deferred_kind kind, uint64_t id,
                                uint64_t bytes)
{
    struct undo *undo = store_undo(m->store);

    put_mark(m, kind, id, 0);
    undo->bytes += bytes;
    undo->has_marks = true;
}

/* Remove a message that holds its own payload. */
static uint32_t remove_own(struct machine *m, uint64_t id, bool cut)
{
    const bool in_transaction = store_undo(m->store)->on && !PLANTED(tx_copies_bodies);
    struct message message;
    uint32_t parts;

    if (!cut && !in_transaction) {
        return message_delete_record(m->store, id);
    }
    if (!message_peek(m->store, id, &message)) {
        return 0;
    }
    if (!message.cut && message.stored_bytes > COPIED_BYTES_MAX && in_transaction) {
        mark_in_transaction(m, DEFERRED_RECORD, id,
                            MESSAGE_HEADER_BYTES + message.stored_bytes);
        return 1;
    }
    parts = message_parts(&message);
    (void)message_delete_record(m->store, id);
    if (parts == 0) {
        return 1;
    }
    if (in_transaction) {
        mark_in_transaction(m, DEFERRED_PARTS, id,
                            (uint64_t)message.fields_bytes + message.body_bytes);
    } else if (PLANTED(tx_copies_bodies) || allowance_take(m, units_of(parts))) {
        (void)message_delete_parts(m->store, id, 0, parts);
    } else {
        put_mark(m, DEFERRED_PARTS, id, 0);
    }
    return 1 + parts;
}

uint32_t removal_remove(struct machine *m, uint64_t id, uint16_t slot_flags)
{
    struct message original;
    uint64_t unused_id;

    if ((slot_flags & SLOT_COPY) == 0) {
        return remove_own(m, id, (slot_flags & SLOT_CUT) != 0);
    }
    if (!message_delete_copy(m->store, id, &unused_id)) {
        return 0;
    }
    if (unused_id == 0) {
        return 1;
    }
    if (!message_peek(m->store, unused_id, &original)) {
        store_fail(m->store, HF_E_CORRUPT);
        return 0;
    }
    return 1 + remove_own(m, unused_id, original.cut);
}

bool removal_hides(struct store *s, uint64_t id)
{
    const struct undo *undo = store_undo(s);
    uint8_t key[REMOVAL_KEY_BYTES];
    struct slice value;

    return undo->on && undo->has_marks &&
           store_get(s, TREE_DEFERRED, mark_key(key, DEFERRED_RECORD, id), &value);
}

/* The number of the first part that waits to be deleted; UINT32_MAX if none does. */
static uint32_t first_marked_part(struct machine *m, uint64_t id)
{
    uint8_t key[REMOVAL_KEY_BYTES];
    struct slice value;

    if (!store_get(m->store, TREE_DEFERRED, mark_key(key, DEFERRED_PARTS, id),
                   &value)) {
        return UINT32_MAX;
    }
    if (value.len != REMOVAL_VALUE_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return UINT32_MAX;
    }
    return bytes_get_u16(value.data);
}

void removal_note_rewrite(struct machine *m, uint64_t id, uint64_t undo_bytes_before)
{
    struct message message;

    if (!m->has_deferred) {
        return;
    }
    delete_mark(m, DEFERRED_RECORD, id);
    if (message_peek(m->store, id, &message) &&
        first_marked_part(m, id) < message_parts(&message)) {
        put_mark(m, DEFERRED_PARTS, id, message_parts(&message));
    }
    store_undo(m->store)->bytes = undo_bytes_before;
}

/* ---- deleting what is marked ---- */

uint32_t removal_step(struct machine *m, uint32_t most)
{
    const uint32_t most_parts = most * REMOVAL_PARTS_PER_UNIT;
    struct slice key;
    struct slice value;
    uint32_t deleted;
    uint64_t id;

    if (!deferred_first(m, DEFERRED_PARTS, &key, &value)) {
        return 0;
    }
    id = bytes_get_u64(key.data + 1);
    deleted = message_delete_parts(m->store, id, bytes_get_u16(value.data), most_parts);
    if (deleted < most_parts) {
        delete_mark(m, DEFERRED_PARTS, id);
    }
    return deleted > 0 ? units_of(deleted) : 1;
}

void removal_finish(struct machine *m)
{
    struct slice key;
    struct slice value;

    if (!store_undo(m->store)->has_marks) {
        return;
    }
    while (deferred_first(m, DEFERRED_RECORD, &key, &value)) {
        const uint64_t id = bytes_get_u64(key.data + 1);

        store_drop(m->store, TREE_DEFERRED);
        (void)message_delete_record(m->store, id);
    }
    /* Below level 7 the allowance has no end, and LIMIT_TX_BYTES bounds this loop. */
    while (deferred_first(m, DEFERRED_PARTS, &key, &value) && allowance_take(m, 1)) {
        (void)removal_step(m, 1);
    }
    deferred_review(m);
}

bool removal_covers_part(struct machine *m, uint64_t id, uint32_t part)
{
    return part >= first_marked_part(m, id);
}
