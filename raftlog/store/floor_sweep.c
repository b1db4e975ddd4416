/* floor_sweep.c: remove the records that floors hide, and the floors that hide nothing. See floors.h. */
#include "raftlog/store/floor_sweep.h"

#include "raftlog/store/lookahead.h"
#include "raftlog/store/store_inside.h"

#include <sys/param.h>

/* The sweep decides for a stretch of records at a time, which is about a leaf. LMDB frees a leaf only
 * when three quarters of it are empty, so fewer deletions would write it for nothing. */
#define STRETCH_RECORDS 64U
#define HIDDEN_QUARTERS 3U
#define STEP_RECORDS    2048U
/* After a stretch with too few, it skips a varying number of leaves below this one. */
#define SKIPPED_LEAVES 64U
/* A sample reads a few pages, and is charged like this many records. */
#define SAMPLE_RECORDS 256U

#define ALLOWED_PER_HIDDEN 2U
#define ALLOWED_PER_TRIM   16U /* While it takes samples, a trim allows only one. */
#define ALLOWANCE_MAX      (1U << 20)
#define CHECKS_PER_FLOOR   2U

/* Tests with small runs get small steps. */
static uint32_t scaled(const struct store *s, uint32_t records)
{
    return MIN(records, 4 * s->run_records);
}

static uint64_t tables_of(struct store *s, enum store_tree tree)
{
    return store_runs(s, tree)->used | run_bit(RUN_BASE);
}

static struct slice position_of(const struct floor_sweep *w)
{
    static const uint8_t lowest[1];

    return w->next.len > 0 ? key_of(&w->next) : slice_of(lowest, sizeof lowest);
}

void floor_sweep_pay(struct floor_sweep *w, bool is_new_floor)
{
    w->allowance += ALLOWED_PER_HIDDEN;
    w->rounds_ended = 0;
    w->checks += is_new_floor ? CHECKS_PER_FLOOR : 0;
}

/* ---- records ---- */

/* Delete those records from `from` on whose bits are set. */
static void drop_records(struct store *s, unsigned table, struct slice from,
                         uint64_t bits)
{
    struct slice key;
    struct slice value;

    for (bool more = filed_seek(s, table, from, &key, &value); more && bits != 0;
         more = filed_next(s, table, &key, &value), bits >>= 1) {
        if ((bits & 1) != 0) {
            records_note_change(s, table, key, 0);
            filed_drop(s, table);
        }
    }
}

/* Go through the next stretch. Returns whether it had enough hidden records to remove them. */
static bool sweep_stretch(struct store *s, enum store_tree tree, struct floor_sweep *w)
{
    const unsigned table = run_table(tree, w->run);
    struct key_copy from;
    uint64_t hidden = 0;
    uint32_t count = 0;
    struct slice key;
    struct slice value;
    bool more;

    key_keep(&from, position_of(w));
    for (more = filed_seek(s, table, key_of(&from), &key, &value);
         more && count < scaled(s, STRETCH_RECORDS);
         more = filed_next(s, table, &key, &value)) {
        hidden |= (uint64_t)floors_hide(s, tree, key, value) << count++;
    }
    if (more && (key.len > STORE_KEY_MAX || key_order(key, key_of(&from)) <= 0)) {
        store_fail(s, HF_E_CORRUPT);
        more = false;
    }
    key_keep(&w->next, more ? key : slice_text(""));
    if (hidden == 0 ||
        4 * (unsigned)__builtin_popcountll(hidden) < HIDDEN_QUARTERS * count) {
        return false;
    }
    drop_records(s, table, key_of(&from), hidden);
    return true;
}

/* Move on to the next sample. This reads only branch pages. */
static void skip_ahead(struct lookahead *l, struct floor_sweep *w)
{
    const struct page_tree *table = lookahead_table(l, w->run);
    uint32_t leaves = (++w->samples * 0x9e3779b9U >> 16) %
                      MIN(SKIPPED_LEAVES, 1 + l->store->run_records / SKIPPED_LEAVES);
    struct leaf_cursor c;

    if (!runs_may_hold(l->tree, key_of(&w->next)) && w->next.len > RUNS_CLASS_BYTES &&
        w->next.data[RUNS_CLASS_BYTES - 1] < UINT8_MAX) {
        /* An ordered class has no hidden records. */
        w->next.data[RUNS_CLASS_BYTES - 1]++;
        w->next.len = RUNS_CLASS_BYTES;
    } else if (table != NULL && leaf_seek(&c, table, key_of(&w->next))) {
        for (; leaves > 0 && leaf_next(&c); leaves--) {
            if (c.low.len <= STORE_KEY_MAX && key_order(c.low, key_of(&w->next)) > 0) {
                key_keep(&w->next, c.low);
            }
        }
    }
}

/* Go to the first table from `run` on that has records. The base is the last of a round. */
static void enter_table(struct store *s, enum store_tree tree, struct floor_sweep *w,
                        unsigned run)
{
    if (run > RUN_BASE) {
        run = 0;
        w->checks++;
        w->rounds_ended++;
    }
    w->run = run + first_run(tables_of(s, tree) >> run);
    w->next.len = 0;
}

static uint32_t step_records(const struct store *s, const struct floor_sweep *w)
{
    return scaled(s, w->is_sampling ? STRETCH_RECORDS : STEP_RECORDS);
}

static bool step_is_cached(struct lookahead *l, const struct floor_sweep *w)
{
    lookahead_add(l, run_bit(w->run), position_of(w), step_records(l->store, w));
    return lookahead_request(l);
}

/* Returns what it has spent of the allowance. */
static uint32_t sweep_step(struct lookahead *l, struct floor_sweep *w)
{
    struct store *s = l->store;
    const unsigned table = run_table(l->tree, w->run);
    const uint32_t most = step_records(s, w);
    uint32_t spent = 0;

    do {
        w->is_sampling = !sweep_stretch(s, l->tree, w);
        spent += scaled(s, w->is_sampling ? SAMPLE_RECORDS : STRETCH_RECORDS);
    } while (!w->is_sampling && w->next.len > 0 && spent < most);
    w->allowance -= MIN(w->allowance, spent);
    records_cursor_moved(s, table);
    if (w->run != RUN_BASE && filed_count(s, table) == 0) {
        store_runs(s, l->tree)->used &= ~run_bit(w->run);
    }
    if (w->next.len == 0) {
        enter_table(s, l->tree, w, w->run + 1);
    } else if (w->is_sampling) {
        skip_ahead(l, w);
    }
    return spent;
}

static bool affords_step(const struct store *s, const struct floor_sweep *w)
{
    return w->allowance >= scaled(s, w->is_sampling ? SAMPLE_RECORDS : STEP_RECORDS);
}

/* ---- floors ---- */

/* Remove the next floor if its queue has no records (L3). Returns false if it had to wait for pages. */
static bool check_floor(struct lookahead *l, struct floor_sweep *w)
{
    struct store *s = l->store;
    uint8_t room[FLOOR_KEY_BYTES];
    struct slice prefix;
    struct slice key;
    uint32_t queue;

    if (!records_first(s, TREE_FLOOR, floor_key(room, l->tree, w->checked_queue), true,
                       &key) ||
        key.len != FLOOR_KEY_BYTES || key.data[0] != l->tree) {
        w->checks = w->checked_queue != 0 ? w->checks : 0;
        w->checked_queue = 0;
        return true;
    }
    queue = bytes_get_u32(key.data + 1);
    (void)floor_key(room, l->tree, queue);
    prefix = slice_of(room + 1, STORE_PREFIX_BYTES);
    lookahead_add(l, tables_of(s, l->tree), prefix, 0);
    if (patience_waits(&w->patience, lookahead_request(l))) {
        return false;
    }
    if (!records_first(s, l->tree, prefix, false, &key) ||
        !slice_equal(slice_of(key.data, MIN(key.len, prefix.len)), prefix)) {
        floors_remove(s, l->tree, queue);
    }
    w->checked_queue = queue;
    w->checks--;
    return true;
}

static void sweep_tree(struct store *s, enum store_tree tree, struct floor_sweep *w)
{
    struct lookahead l = {.store = s, .tree = tree};

    if ((tables_of(s, tree) & run_bit(w->run)) == 0) {
        enter_table(s, tree, w, w->run);
    }
    if ((w->checks == 0 || check_floor(&l, w)) &&
        !patience_waits(&w->patience, step_is_cached(&l, w))) {
        uint32_t spent = 0;

        /* The last check also requests the pages for the next trim. */
        do {
            spent += sweep_step(&l, w);
        } while (step_is_cached(&l, w) && spent < scaled(s, STEP_RECORDS) &&
                 affords_step(s, w));
    }
    lookahead_done(&l);
}

static bool may_sweep(const struct store *s)
{
    return s->floors.may_exist && s->run_records > 0 && s->status == HF_OK;
}

void floors_upkeep(struct store *s)
{
    for (unsigned index = 0; index < FLOOR_TREES && may_sweep(s); index++) {
        struct floor_sweep *w = &s->floors.sweeps[index];

        w->allowance =
            MIN(w->allowance + (w->is_sampling ? 1 : ALLOWED_PER_TRIM), ALLOWANCE_MAX);
        if (affords_step(s, w) && !patience_pauses(&w->patience)) {
            sweep_tree(s, floor_tree(index), w);
        }
    }
}

bool store_sweep(struct store *s)
{
    bool has_work = false;

    for (unsigned index = 0; index < FLOOR_TREES && may_sweep(s); index++) {
        struct floor_sweep *w = &s->floors.sweeps[index];

        /* The first round may have begun before the floor rose. */
        if (w->rounds_ended < 2) {
            w->allowance = MAX(w->allowance, scaled(s, STEP_RECORDS));
            has_work = true;
        }
    }
    if (has_work) {
        floors_upkeep(s);
        filters_upkeep(s);
        (void)store_commit_filed(s); /* A failure sticks. */
    }
    return has_work;
}
