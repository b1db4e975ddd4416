/* run_filing.c: which records go to a run, and how runs are merged. See runs.h.
 *
 * The write buffer is filed in key order, so each pass over it appends one run. The runs of a
 * tier differ in size by less than a factor of RUNS_MERGED. A record is written once more for each
 * tier that it passes, which is twice for 50 million records. Merges are paid for by the
 * records that arrive, a few moves for each, so their cost is spread evenly. */
#include "proto/check.h"
#include "raftlog/store/store_inside.h"

/* The base takes new records if at most this many of its own are rewritten for each. */
#define BASE_REWRITES 2U

/* A checkpoint files many records at once. The moves that they pay for are spread over the entries
 * that follow: this many for each entry, and for each new record in it. A step waits until it may
 * move as many records as a small run has, because it rewrites a few pages of each source. */
#define ALLOWED_PER_TRIM 32U
#define ALLOWED_PER_NEW  6U
#define STEP_MOVES_MOST  8192U

/* A new record pays for this many moves, and for one more for every RUNS_PER_MOVE runs. */
#define MOVES_LEAST   1U
#define RUNS_PER_MOVE 12U

static uint64_t bit_of(unsigned run)
{
    return run < RUNS_MAX ? 1ULL << run : 0;
}

static unsigned count_bits(uint64_t mask)
{
    return (unsigned)__builtin_popcountll(mask);
}

/* The runs that are being written or merged. They may be empty. */
static uint64_t busy_runs(const struct runs *r)
{
    uint64_t busy = r->last.len > 0 ? bit_of(r->open) : 0;

    for (unsigned tier = 0; tier < RUN_TIERS; tier++) {
        if (r->merges[tier].sources != 0) {
            busy |= r->merges[tier].sources | bit_of(r->merges[tier].target);
        }
    }
    return busy;
}

static uint64_t free_runs(const struct runs *r)
{
    return ~(r->used | busy_runs(r)) & ((1ULL << RUNS_MAX) - 1);
}

static void put_in_run(struct store *s, enum store_tree tree, unsigned run,
                       struct slice key, struct slice value, bool append)
{
    struct runs *r = store_runs(s, tree);

    /* Runs may hold only certain keys (R3 in runs.h). */
    CHECK(runs_may_hold(tree, key));
    r->known = false;
    r->used |= bit_of(run);
    records_file(s, run_table(tree, run), key, value, append);
}

/* ---- new records ---- */

void store_set_runs(struct store *s, uint32_t least_records)
{
    s->run_records = least_records;
}

uint32_t store_run_count(const struct store *s, enum store_tree tree)
{
    const unsigned index = run_tree_index(tree);

    return index < RUN_TREES ? count_bits(s->runs[index].used) : 0;
}

/* Are too many records of the base among those that are about to be filed? */
static bool base_is_crowded(struct store *s, enum store_tree tree, uint32_t most)
{
    struct young *y = &s->trees[tree].young;
    const struct young_record *r = young_here(y);
    /* A few records of the base are always tolerated: about two pages of them. */
    uint64_t allowed = s->run_records / 32;
    struct slice key;
    struct slice value;
    bool more = filed_seek(s, tree, young_key(r), &key, &value);

    s->trees[tree].filed.known = false;
    for (; more && r != NULL && most > 0; r = young_next(y), most--) {
        allowed += BASE_REWRITES;
        for (; more && key_order(key, young_key(r)) <= 0; allowed--) {
            if (allowed == 0) {
                return true;
            }
            more = filed_next(s, tree, &key, &value);
        }
    }
    return false;
}

bool runs_are_cheaper(struct store *s, enum store_tree tree, uint32_t most)
{
    struct young *y = &s->trees[tree].young;
    const struct young_record *first = young_here(y);
    bool crowded;
    bool exact;

    if (s->run_records == 0 || run_tree_index(tree) == RUN_TREES || first == NULL ||
        filed_count(s, tree) < s->run_records) {
        return false;
    }
    crowded = s->run_records == 1 || base_is_crowded(s, tree, most);
    CHECK(young_seek(y, young_key(first), &exact) == first);
    return crowded;
}

bool runs_put(struct store *s, enum store_tree tree, struct slice key,
              struct slice value)
{
    struct runs *r = store_runs(s, tree);
    bool append = r->last.len > 0 && key_order(key, key_of(&r->last)) > 0;

    /* A small run takes keys in any order, so that a slow writer does not create many. */
    if (!append && (r->last.len == 0 ||
                    filed_count(s, run_table(tree, r->open)) >= s->run_records)) {
        r->last.len = 0;
        if (count_bits(free_runs(r)) <= RUN_TIERS) {
            r->owed_moves += RUNS_MERGED;
            /* The remaining free runs are reserved as the targets of merges. */
            return false;
        }
        r->open = (unsigned)__builtin_ctzll(free_runs(r));
        append = true;
    }
    if (append) {
        key_keep(&r->last, key);
    }
    put_in_run(s, tree, r->open, key, value, append);
    r->owed_moves += MOVES_LEAST + count_bits(r->used) / RUNS_PER_MOVE;
    return true;
}

/* ---- merges ---- */

static unsigned tier_of(const struct store *s, uint64_t records)
{
    unsigned tier = 0;

    for (records /= s->run_records; records >= RUNS_MERGED && tier < RUN_TIERS - 1;
         records /= RUNS_MERGED) {
        tier++;
    }
    return tier;
}

/* Begin a merge in each tier that has enough runs and no merge yet. */
static void begin_merges(struct store *s, enum store_tree tree)
{
    struct runs *r = store_runs(s, tree);
    uint64_t idle[RUN_TIERS] = {0};
    uint64_t records[RUN_TIERS] = {0};

    for (uint64_t mask = r->used & ~busy_runs(r); mask != 0; mask &= mask - 1) {
        const unsigned run = (unsigned)__builtin_ctzll(mask);
        const uint64_t count = filed_count(s, run_table(tree, run));

        idle[tier_of(s, count)] |= bit_of(run);
        records[tier_of(s, count)] += count;
    }
    for (unsigned tier = 0; tier < RUN_TIERS; tier++) {
        if (r->merges[tier].sources == 0 && count_bits(idle[tier]) >= RUNS_MERGED &&
            free_runs(r) != 0) {
            /* A reader must add up all parts of a count, so they join the base if that is cheap. */
            const bool to_base = tree_has_counts(tree) &&
                                 filed_count(s, tree) <= BASE_REWRITES * records[tier];

            r->merges[tier].target =
                to_base ? RUNS_MAX : (unsigned)__builtin_ctzll(free_runs(r));
            r->merges[tier].sources = idle[tier];
        }
    }
}

/* Move the lowest keys of the sources to the target. Returns how many. */
static uint64_t merge_step(struct store *s, enum store_tree tree,
                           struct run_merge *merge, uint64_t most)
{
    static const uint8_t lowest[1];
    struct run_heads heads;
    uint64_t moved = 0;

    store_runs(s, tree)->known = false;
    run_heads_seek(s, tree, merge->sources, slice_of(lowest, sizeof lowest), &heads);
    for (; moved < most && heads.count > 0 && s->status == HF_OK; moved++) {
        struct slice value = heads.items[heads.count - 1].value;
        uint8_t sum[COUNT_BYTES];
        struct key_copy key;

        key_keep(&key, heads.items[heads.count - 1].key);
        if (!runs_may_hold(tree, key_of(&key))) {
            /* Runs may hold only certain keys (R3 in runs.h). */
            store_fail(s, HF_E_CORRUPT);
            break;
        }
        if (tree_has_counts(tree)) {
            bytes_put_u64(sum, run_heads_sum(s, &heads, key_of(&key)));
            value = slice_of(sum, sizeof sum);
        }
        if (merge->target == RUNS_MAX) {
            records_file(s, tree, key_of(&key), value, false);
        } else {
            put_in_run(s, tree, merge->target, key_of(&key), value, true);
        }
        run_heads_drop(s, tree, key_of(&key), &heads);
    }
    if (heads.count == 0) {
        merge->sources = 0;
    }
    return moved;
}

/* The lowest tier goes first, because its merge removes the most runs for each move. */
static void merge_tree(struct store *s, enum store_tree tree, uint64_t most)
{
    struct runs *r = store_runs(s, tree);

    most = most < r->owed_moves ? most : r->owed_moves;
    begin_merges(s, tree);
    for (unsigned tier = 0; tier < RUN_TIERS; tier++) {
        if (r->merges[tier].sources != 0) {
            r->owed_moves -= merge_step(s, tree, &r->merges[tier], most);
            return;
        }
    }
    r->owed_moves = 0;
}

void runs_merge(struct store *s)
{
    for (unsigned index = 0; index < RUN_TREES; index++) {
        struct runs *r = &s->runs[index];

        if (s->run_records > 0 && r->owed_moves >= s->run_records) {
            r->allowance += ALLOWED_PER_TRIM + r->new_records * ALLOWED_PER_NEW;
            if (r->allowance >= s->run_records) {
                merge_tree(s, run_trees[index],
                           r->allowance < STEP_MOVES_MOST ? r->allowance
                                                          : STEP_MOVES_MOST);
                r->allowance = 0;
            }
        }
        r->new_records = 0;
    }
}
