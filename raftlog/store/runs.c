/* runs.c: read the runs of a tree as one sequence, and delete from them. See runs.h. */
#include "proto/check.h"
#include "raftlog/store/store_inside.h"

/* ---- heads ---- */

static const struct run_head *heads_lowest(const struct run_heads *heads)
{
    return heads->count > 0 ? &heads->items[heads->count - 1] : NULL;
}

static bool heads_begin_with(const struct run_heads *heads, struct slice key)
{
    return heads->count > 0 && key_order(heads_lowest(heads)->key, key) == 0;
}

/* The largest runs have the next key most often, so a head seldom moves far. */
void run_heads_insert(struct run_heads *heads, const struct run_head *head)
{
    unsigned at = heads->count++;

    CHECK(at <= RUNS_MAX);
    for (; at > 0 && key_order(heads->items[at - 1].key, head->key) < 0; at--) {
        heads->items[at] = heads->items[at - 1];
    }
    heads->items[at] = *head;
}

/* Add a run's record to the heads. A key before `from` means damage, and could make a walk
 * endless. */
static void take_head(struct store *s, struct run_heads *heads,
                      const struct run_head *head, struct slice from)
{
    if (head->key.len > STORE_KEY_MAX || key_order(head->key, from) < 0) {
        store_fail(s, HF_E_CORRUPT);
    } else {
        run_heads_insert(heads, head);
    }
}

void run_heads_seek(struct store *s, enum store_tree tree, uint64_t mask,
                    struct slice from, struct run_heads *heads)
{
    heads->count = 0;
    for (; mask != 0; mask &= mask - 1) {
        struct run_head head = {.run = first_run(mask)};

        if (filed_seek(s, run_table(tree, head.run), from, &head.key, &head.value)) {
            take_head(s, heads, &head, from);
        }
    }
}

/* Delete the record under the cursor of a run. False: no record follows it. */
static bool drop_head(struct store *s, enum store_tree tree, struct slice key,
                      struct run_head *head)
{
    const unsigned table = run_table(tree, head->run);

    records_note_change(s, table, key, 0);
    filed_drop(s, table);
    if (filed_next(s, table, &head->key, &head->value)) {
        return true;
    }
    if (filed_count(s, table) == 0) {
        store_runs(s, tree)->used &= ~(1ULL << head->run);
    }
    return false;
}

void run_heads_drop(struct store *s, enum store_tree tree, struct slice key,
                    struct run_heads *heads)
{
    for (bool first = true; heads_begin_with(heads, key); first = false) {
        struct run_head head = heads->items[--heads->count];

        /* Only a count may have its key in several places (R1 in runs.h). */
        store_expect(s, first || tree_has_counts(tree));
        if (drop_head(s, tree, key, &head)) {
            take_head(s, heads, &head, key);
        }
    }
}

uint64_t count_part(struct store *s, struct slice value)
{
    store_expect(s, value.len == COUNT_BYTES);
    return value.len == COUNT_BYTES ? bytes_get_u64(value.data) : 0;
}

uint64_t run_heads_sum(struct store *s, const struct run_heads *heads, struct slice key)
{
    uint64_t sum = 0;

    for (unsigned at = heads->count;
         at > 0 && key_order(heads->items[at - 1].key, key) == 0; at--) {
        sum += count_part(s, heads->items[at - 1].value);
    }
    return sum;
}

/* ---- in the write transaction ---- */

const struct run_head *runs_seek(struct store *s, enum store_tree tree,
                                 struct slice from, bool behind)
{
    struct runs *r = store_runs(s, tree);
    struct key_copy next;

    /* A longer key than any record has sorts like its beginning. */
    from.len = from.len < sizeof next.data ? from.len : sizeof next.data;
    if (behind) {
        key_keep(&next, from);
        CHECK(next.len < sizeof next.data);
        next.data[next.len++] = 0;
        from = key_of(&next);
    }
    if (!r->known || key_order(from, key_of(&r->from)) < 0) {
        key_keep(&r->from, from);
        run_heads_seek(s, tree, r->used, key_of(&r->from), &r->heads);
        r->known = true;
    }
    while (r->heads.count > 0 && key_order(heads_lowest(&r->heads)->key, from) < 0) {
        struct run_head head = r->heads.items[--r->heads.count];
        const unsigned table = run_table(tree, head.run);

        key_keep(&r->from, from);
        /* Mostly the next record is wanted, and a step is cheaper than a seek. */
        if (filed_next(s, table, &head.key, &head.value) &&
            (key_order(head.key, from) >= 0 ||
             filed_seek(s, table, from, &head.key, &head.value))) {
            take_head(s, &r->heads, &head, from);
        }
    }
    return s->status == HF_OK ? heads_lowest(&r->heads) : NULL;
}

bool runs_seek_some(struct store *s, enum store_tree tree, uint64_t mask,
                    struct slice from, struct run_head *out)
{
    struct runs *r = store_runs(s, tree);
    const struct run_head *lowest = NULL;

    mask &= r->used;
    if (mask != 0 && mask == r->used && (mask & (mask - 1)) != 0) {
        lowest = runs_seek(s, tree, from, false); /* A walk can keep its heads. */
    } else if (mask != 0) {
        r->known = false;
        run_heads_seek(s, tree, mask, from, &r->heads);
        lowest = heads_lowest(&r->heads);
    }
    if (lowest != NULL) {
        *out = *lowest;
    }
    return lowest != NULL;
}

bool runs_find(struct store *s, enum store_tree tree, uint64_t mask, struct slice key,
               struct slice *value)
{
    struct runs *r = store_runs(s, tree);
    const struct run_head *lowest = heads_lowest(&r->heads);

    if (r->known && key_order(key, key_of(&r->from)) >= 0 &&
        (lowest == NULL || key_order(key, lowest->key) <= 0)) {
        if (!heads_begin_with(&r->heads, key)) {
            return false;
        }
        *value = lowest->value;
        return true;
    }
    mask &= r->used;
    if (mask == 0) {
        return false;
    }
    /* Records that were written together are often deleted together: begin at the last hit. */
    r->known = false;
    for (unsigned i = 0; i < RUNS_MAX; i++) {
        const unsigned run = (r->hit + i) % RUNS_MAX;
        struct run_head head;

        if ((mask & run_bit(run)) != 0 &&
            filed_seek(s, run_table(tree, run), key, &head.key, &head.value) &&
            slice_equal(head.key, key)) {
            *value = head.value;
            r->hit = run;
            r->hit_key = head.key;
            return true;
        }
    }
    return false;
}

bool runs_sum(struct store *s, enum store_tree tree, struct slice key, uint64_t *sum)
{
    const struct run_heads *heads = &store_runs(s, tree)->heads;

    if (runs_seek(s, tree, key, false) == NULL || !heads_begin_with(heads, key)) {
        return false;
    }
    *sum += run_heads_sum(s, heads, key);
    return true;
}

struct slice runs_found_key(struct store *s, enum store_tree tree)
{
    const struct runs *r = store_runs(s, tree);

    return r->known ? r->heads.items[r->heads.count - 1].key : r->hit_key;
}

void runs_drop(struct store *s, enum store_tree tree, struct slice key)
{
    struct runs *r = store_runs(s, tree);
    struct run_head head = {.run = r->hit};

    if (r->known) {
        run_heads_drop(s, tree, key, &r->heads);
    } else {
        /* The cached heads are not valid now, so the next record is not needed. */
        (void)drop_head(s, tree, key, &head);
    }
}
