/* records.c: read and write the records of a store, wherever they are.
 *
 * A record is young (in memory, young.h) or filed (in LMDB), never both. A new record is
 * young. It is filed by the next commit, or when too many records are young. A filed record
 * is changed and deleted in LMDB. So a message that comes and goes between two checkpoints
 * costs LMDB nothing, and no marks of deleted records pile up at the head of a queue. A filed
 * record that is changed twice in a row, as that of a busy producer is, becomes young again.
 *
 * No result depends on where a record is: nodes file at different moments. */
#include "proto/check.h"
#include "raftlog/store/key_order.h"
#include "raftlog/store/store_inside.h"

#include <stdlib.h>

#define TRIM_RECORDS 512u /* filed in one run, so that they share pages */
#define TRIM_BYTES   (256u << 10)

static struct slice key_of(const struct key_copy *copy)
{
    return slice_of(copy->data, copy->len);
}

static void key_keep(struct key_copy *copy, struct slice key)
{
    CHECK(key.len <= sizeof copy->data);
    memmove(copy->data, key.data, key.len);
    copy->len = key.len;
}

static bool same_prefix(struct slice a, struct slice b)
{
    return a.len >= STORE_PREFIX_BYTES && b.len >= STORE_PREFIX_BYTES &&
           memcmp(a.data, b.data, STORE_PREFIX_BYTES) == 0;
}

/* Does the key begin with the number of a queue? Only for these is prefixes.h worth its cost. */
static bool has_queue_prefix(enum store_tree tree, struct slice key)
{
    static const bool by_queue[STORE_TREES] = {
#define X(upper, lower, bytes, is_by_queue) [TREE_##upper] = (is_by_queue),
        STORE_TREE_MAP(X)
#undef X
    };

    return by_queue[tree] && key.len >= STORE_PREFIX_BYTES;
}

/* ---- filed records ---- */

/* LMDB's cursor has moved. A key out of order is damage: a walk might never end. */
static void take_answer(struct store *s, struct filed_answer *a, bool found)
{
    a->known = true;
    a->found = found;
    if (found &&
        (a->key.len > STORE_KEY_MAX || key_order(a->key, key_of(&a->from)) < 0)) {
        a->found = false;
        store_fail(s, HF_E_CORRUPT);
    }
}

/* Move the answer from its record to the next filed record. */
static void pass_filed(struct store *s, enum store_tree tree)
{
    struct filed_answer *a = &s->trees[tree].filed;

    key_keep(&a->from, a->key);
    a->from.data[a->from.len++] = 0;
    take_answer(s, a, filed_next(s, tree, &a->key, &a->value));
}

/* Make the tree's answer that for `from`. True: the record that it names has this very key. */
static bool ask_filed(struct store *s, enum store_tree tree, struct slice from)
{
    struct filed_answer *a = &s->trees[tree].filed;

    if (a->known) {
        int order = a->found ? key_order(from, a->key) : -1;

        if (order >
            0) { /* mostly the next one is wanted, and a step is cheaper than a seek */
            pass_filed(s, tree);
            order = a->found ? key_order(from, a->key) : -1;
        }
        if (order == 0 || (order < 0 && key_order(from, key_of(&a->from)) >= 0)) {
            return order == 0;
        }
    }
    /* A longer key than any record has sorts like its beginning. */
    from.len = from.len < sizeof a->from.data ? from.len : sizeof a->from.data;
    key_keep(&a->from, from);
    take_answer(s, a, filed_seek(s, tree, from, &a->key, &a->value));
    return a->found && key_order(from, a->key) == 0;
}

/* Apart from is_vacant, so that its usual way stays short. */
__attribute__((noinline)) static bool ask_vacant(struct store *s, enum store_tree tree,
                                                 struct slice key)
{
    struct tree_records *t = &s->trees[tree];
    bool vacant;

    (void)ask_filed(s, tree, slice_of(key.data, STORE_PREFIX_BYTES));
    vacant = !t->filed.found || !same_prefix(t->filed.key, key);
    prefixes_set(&t->prefixes, bytes_get_u32(key.data),
                 vacant ? PREFIX_VACANT : PREFIX_OCCUPIED);
    return vacant;
}

/* True: no filed record has the prefix of this key. It may move the tree's answer. */
static inline bool is_vacant(struct store *s, enum store_tree tree, struct slice key)
{
    enum prefix_state state;

    if (!has_queue_prefix(tree, key)) {
        return false;
    }
    state = prefixes_get(&s->trees[tree].prefixes, bytes_get_u32(key.data));
    return state == PREFIX_UNKNOWN ? ask_vacant(s, tree, key) : state == PREFIX_VACANT;
}

static void note_change(struct store *s, enum store_tree tree, struct slice key,
                        size_t value_bytes)
{
    const uint8_t head[2] = {(uint8_t)tree, (uint8_t)key.len};
    struct changed_keys *c = s->changed;

    if (c == NULL) {
        return;
    }
    c->keys.failed |= c->keys.len > CHANGED_KEYS_BYTES;
    op_buffer_append(&c->keys, head, sizeof head);
    op_buffer_append(&c->keys, key.data, key.len);
    c->count++;
    c->value_bytes += value_bytes;
}

/* Delete the record of the answer. The gap before it grows. */
static void drop_filed(struct store *s, enum store_tree tree)
{
    struct filed_answer *a = &s->trees[tree].filed;
    struct read_ahead *ahead = &s->trees[tree].ahead;
    void *place = read_ahead_wants_place(ahead, a->key.len + a->value.len)
                      ? filed_place(s, tree, a->key)
                      : NULL;
    bool by_queue = has_queue_prefix(tree, a->key);
    uint32_t prefix = by_queue ? bytes_get_u32(a->key.data) : 0;

    if (place != NULL) {
        read_ahead_from(ahead, place);
    }
    note_change(s, tree, a->key, 0);
    filed_drop(s, tree);
    take_answer(s, a, filed_next(s, tree, &a->key, &a->value));
    if (by_queue && !(a->found && has_queue_prefix(tree, a->key) &&
                      bytes_get_u32(a->key.data) == prefix)) {
        prefixes_set(&s->trees[tree].prefixes, prefix,
                     PREFIX_UNKNOWN); /* it may be vacant */
    }
}

/* A value without data is room that the caller fills. */
static uint8_t *fill(uint8_t *room, struct slice value)
{
    if (room != NULL && value.data != NULL) {
        memmove(room, value.data, value.len);
    }
    return room;
}

static uint8_t *put_filed(struct store *s, enum store_tree tree, struct slice key,
                          struct slice value, bool append)
{
    s->trees[tree].filed.known = false;
    gaps_forget(&s->trees[tree].gaps);
    if (has_queue_prefix(tree, key)) {
        prefixes_set(&s->trees[tree].prefixes, bytes_get_u32(key.data),
                     PREFIX_OCCUPIED);
    }
    note_change(s, tree, key, value.len);
    return fill(filed_put(s, tree, key, value.len, append), value);
}

/* ---- young records ---- */

/* At the position of the table. The value may be a part of the record that it replaces.
 * NULL: no memory, and nothing has changed. */
static uint8_t *put_young(struct store *s, struct young *y, struct slice key,
                          struct slice value, bool replace)
{
    struct young_record *r = young_here(y);
    uint8_t *room;

    if (replace && r->value_len == value.len) {
        return fill(r->bytes + key.len, value);
    }
    r = young_record_new(y, key, value.len);
    if (r == NULL) {
        return NULL;
    }
    room = fill(r->bytes + key.len, value);
    s->young_bytes -= y->bytes;
    if (replace) {
        young_replace(y, r);
    } else if (!young_insert(y, r)) {
        free(r);
        room = NULL;
    }
    s->young_bytes += y->bytes;
    s->buffer.added_bytes += value.len;
    return room;
}

static void drop_young(struct store *s, struct young *y)
{
    s->young_bytes -= y->bytes;
    young_remove(y);
    s->young_bytes += y->bytes;
}

/* ---- by key ---- */

enum where { NOWHERE, YOUNG, FILED };

/* Leaves the young table at the key; and the filed answer too, if the record is filed. */
static enum where find(struct store *s, enum store_tree tree, struct slice key,
                       struct slice *value)
{
    struct tree_records *t = &s->trees[tree];
    const struct young_record *r;
    bool exact;

    if (s->status != HF_OK) {
        return NOWHERE;
    }
    r = young_seek(&t->young, key, &exact);
    if (exact) {
        *value = young_value(r);
        return YOUNG;
    }
    if (is_vacant(s, tree, key) || gaps_have(&t->gaps, key)) {
        return NOWHERE;
    }
    if (ask_filed(s, tree, key)) {
        *value = t->filed.value;
        return FILED;
    }
    gaps_add(&t->gaps, key_of(&t->filed.from),
             t->filed.found ? t->filed.key : slice_of(NULL, 0));
    return NOWHERE;
}

/* Find a record that is about to change, and note for undo.h what it was. */
static enum where find_to_change(struct store *s, enum store_tree tree,
                                 struct slice key)
{
    struct slice value = {NULL, 0};
    enum where where = find(s, tree, key, &value);

    if (s->undo.on && s->status == HF_OK && !undo_note(&s->undo, tree, key, value)) {
        store_fail(s, HF_E_MEMORY_LOW);
    }
    return where;
}

bool store_get(struct store *s, enum store_tree tree, struct slice key,
               struct slice *value)
{
    return find(s, tree, key, value) != NOWHERE;
}

/* Was this filed record the last one of its tree that was changed? From now on it is. */
static bool changes_again(struct tree_records *t, struct slice key)
{
    bool again = slice_equal(key, key_of(&t->last_changed));

    key_keep(&t->last_changed, key);
    return again;
}

static uint8_t *put(struct store *s, enum store_tree tree, struct slice key,
                    struct slice value, bool append)
{
    struct tree_records *t = &s->trees[tree];
    enum where where = find_to_change(s, tree, key);
    uint8_t *room = NULL;

    if (append && s->status == HF_OK &&
        (young_here(&t->young) != NULL || ask_filed(s, tree, key) || t->filed.found ||
         bytes_are_zero(key.data, key.len))) {
        store_fail(s, HF_E_CORRUPT);
    }
    if (s->status != HF_OK) {
        return NULL;
    }
    CHECK(key.len > 0);
    CHECK(key.len <= STORE_KEY_MAX);
    s->writes_total++;
    if (where == YOUNG ||
        (write_buffer_has_room(s) && (where == NOWHERE || changes_again(t, key)))) {
        room = put_young(s, &t->young, key, value, where == YOUNG);
    }
    if (room == NULL) {
        room = put_filed(s, tree, key, value, append);
        if (where == YOUNG) {
            drop_young(s, &t->young);
        }
    } else if (where == FILED) {
        drop_filed(s, tree);
    }
    return room;
}

void store_put(struct store *s, enum store_tree tree, struct slice key,
               struct slice value)
{
    (void)put(s, tree, key, value, false); /* the status tells */
}

uint8_t *store_put_space(struct store *s, enum store_tree tree, struct slice key,
                         size_t len, bool append)
{
    return put(s, tree, key, slice_of(NULL, len), append);
}

bool store_delete(struct store *s, enum store_tree tree, struct slice key)
{
    enum where where = find_to_change(s, tree, key);

    if (where == NOWHERE || s->status != HF_OK) {
        return false;
    }
    s->writes_total++;
    if (where == YOUNG) {
        drop_young(s, &s->trees[tree].young);
    } else {
        drop_filed(s, tree);
    }
    return s->status == HF_OK;
}

/* ---- by cursor ---- */

enum move {
    MOVE_BEHIND = 1, /* not to a record at `from` */
    MOVE_WITHIN = 2  /* only to a record with the prefix of `from` */
};

/* Must LMDB be asked, if `r` is the first young record that the move could go to? */
static bool may_be_filed(struct store *s, enum store_tree tree, struct slice from,
                         unsigned move, const struct young_record *r)
{
    bool stays =
        (move & MOVE_WITHIN) != 0 || (r != NULL && same_prefix(young_key(r), from));

    return !stays || !is_vacant(s, tree, from);
}

/* Put the cursor on the first record at `from` or behind it. */
static bool move_cursor(struct store *s, enum store_tree tree, struct slice from,
                        unsigned move, struct slice *key, struct slice *value)
{
    struct tree_records *t = &s->trees[tree];
    const struct young_record *r;
    bool filed = false;
    bool exact;

    if (s->status != HF_OK) {
        return false;
    }
    r = young_seek(&t->young, from, &exact);
    if (exact && (move & MOVE_BEHIND) != 0) {
        r = young_next(&t->young);
        exact = false;
    }
    if (!exact && may_be_filed(s, tree, from, move, r)) {
        if (ask_filed(s, tree, from) && (move & MOVE_BEHIND) != 0) {
            pass_filed(s, tree);
        }
        filed =
            t->filed.found && (r == NULL || key_order(t->filed.key, young_key(r)) < 0);
    }
    if (s->status != HF_OK || (r == NULL && !filed) ||
        ((move & MOVE_WITHIN) != 0 &&
         !same_prefix(filed ? t->filed.key : young_key(r), from))) {
        t->cursor.len = 0;
        return false;
    }
    *key = filed ? t->filed.key : young_key(r);
    *value = filed ? t->filed.value : young_value(r);
    key_keep(&t->cursor, *key);
    return true;
}

bool store_seek(struct store *s, enum store_tree tree, struct slice from,
                struct slice *key, struct slice *value)
{
    return move_cursor(s, tree, from, 0, key, value);
}

bool store_next(struct store *s, enum store_tree tree, struct slice *key,
                struct slice *value)
{
    struct slice from = key_of(&s->trees[tree].cursor);

    return from.len > 0 && move_cursor(s, tree, from, MOVE_BEHIND, key, value);
}

bool store_seek_within(struct store *s, enum store_tree tree, struct slice from,
                       struct slice *key, struct slice *value)
{
    return move_cursor(s, tree, from, MOVE_WITHIN, key, value);
}

bool store_next_within(struct store *s, enum store_tree tree, struct slice *key,
                       struct slice *value)
{
    struct slice from = key_of(&s->trees[tree].cursor);

    return from.len > 0 &&
           move_cursor(s, tree, from, MOVE_BEHIND | MOVE_WITHIN, key, value);
}

bool store_here(struct store *s, enum store_tree tree, struct slice *key,
                struct slice *value)
{
    struct tree_records *t = &s->trees[tree];
    enum where where =
        t->cursor.len > 0 ? find(s, tree, key_of(&t->cursor), value) : NOWHERE;

    if (where != NOWHERE) {
        *key = where == YOUNG ? young_key(young_here(&t->young)) : t->filed.key;
    }
    return where != NOWHERE;
}

void store_drop(struct store *s, enum store_tree tree)
{
    struct slice key = key_of(&s->trees[tree].cursor);

    store_expect(s, key.len > 0 && store_delete(s, tree, key));
}

/* ---- filing ---- */

/* File a run of neighbours. Runs go round the tree, so that every record has its turn. */
void records_file_run(struct store *s, enum store_tree tree)
{
    struct tree_records *t = &s->trees[tree];
    uint64_t bytes_before = t->young.bytes;
    bool exact;
    const struct young_record *r =
        young_seek(&t->young, key_of(&t->next_filed), &exact);
    bool append = r != NULL && !ask_filed(s, tree, young_key(r)) && !t->filed.found;

    for (uint32_t n = 0;
         r != NULL && n < TRIM_RECORDS && bytes_before - t->young.bytes < TRIM_BYTES;
         n++) {
        if (put_filed(s, tree, young_key(r), young_value(r), append) == NULL) {
            return;
        }
        drop_young(s, &t->young);
        r = young_here(&t->young);
    }
    key_keep(&t->next_filed, r != NULL ? young_key(r) : slice_text(""));
}

int records_commit_filed(struct store *s)
{
    for (enum store_tree tree = 0; tree < STORE_TREES; tree++) {
        s->trees[tree].filed.known = false;
        s->trees[tree].last_changed.len = 0;
    }
    return filed_commit(s);
}
