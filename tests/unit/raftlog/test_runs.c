/* test_runs.c: a tree with runs answers as one without, and scattered keys cost few pages. */
#include "proto/bytes.h"
#include "raftlog/level.h"
#include "raftlog/machine/state.h"
#include "raftlog/store/compact.h"
#include "raftlog/store/store_inside.h"
#include "raftlog/store/undo.h"
#include "tests/lib/probe.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define KEYS        6000U
#define RUN_RECORDS 4U
#define DAY_MS      86400000LL

/* ---- the store against an array ---- */

struct fixture {
    char *dir;
    char state[4200]; /* the directory that the store is in now */
    struct store *store;
    enum store_tree tree;
    uint64_t random;
    uint64_t model[KEYS]; /* the value of each key; 0 = absent */
    uint32_t most_runs;
    bool had_filters;
    bool had_tombstones;
    bool had_floors;
    bool has_id_layout;
    bool has_floors;
    uint64_t clock; /* In a tree with floors, the values are stamps, and mostly rise. */
    uint32_t seen;  /* the keys before this one have been compared with a view */
};

static int setup(void **state)
{
    static struct fixture f;
    char why[256];
    int rc;

    f = (struct fixture){
        .dir = probe_dir("runs"), .random = probe_seed(), .tree = TREE_DUE};
    *state = &f;
    (void)snprintf(f.state, sizeof f.state, "%s", f.dir);
    rc = store_create(f.dir, 1U << 30, &f.store, why, sizeof why);
    if (rc == HF_OK) {
        store_set_runs(f.store, RUN_RECORDS);
    }
    return rc;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    store_close(f->store);
    probe_dir_remove(f->dir);
    free(f->dir);
    return 0;
}

static uint32_t draw(struct fixture *f, uint32_t below)
{
    return (uint32_t)(probe_random(&f->random) % below);
}

static enum store_tree shaped_tree;

/* Keys rise with n, over the queues 0 to 5, and the classes 1 to 4 if the tree has such. Where an id
 * is not the whole key, most have two records, and some have 50. */
static struct slice key_at(uint32_t n)
{
    static uint8_t key[16];
    const bool counts_first = shaped_tree == TREE_KEY || shaped_tree == TREE_TAGGED;

    bytes_put_u32(key, n / 1000);
    key[4] = (uint8_t)(counts_first ? 7 : 1 + n % 1000 / 250);
    key[5] = 6;
    bytes_put_u32(key + 8, n - n % (n % 250 < 50 ? 50 : 2));
    bytes_put_u32(key + 12, n);
    return slice_of(key, sizeof key);
}

/* The value ends with the model's number, where a tree with floors has its stamp. */
static struct slice value_at(const struct fixture *f, uint32_t n)
{
    static uint8_t value[36];
    const uint32_t len = f->tree == TREE_ONCE ? sizeof value : 8;

    memset(value, 0, sizeof value);
    bytes_put_u64(value + len - 8, f->model[n]);
    return slice_of(value, len);
}

/* A few stamps are below their floor. */
static uint64_t draw_value(struct fixture *f, uint32_t most)
{
    return tree_has_floors(f->tree) && draw(f, 2000) != 0 ? 1 + f->clock++ / 16
                                                          : 1 + draw(f, most);
}

static void put(struct fixture *f, uint32_t n)
{
    f->model[n] = draw_value(f, 3);
    store_put(f->store, f->tree, key_at(n), value_at(f, n));
}

/* The write that needs no search. */
static void add(struct fixture *f, uint32_t n)
{
    if (f->tree == TREE_PLAN) {
        const int64_t amount = f->model[n] > 0 && draw(f, 3) == 0 ? -1 : 1;

        f->model[n] += (uint64_t)amount;
        store_add(f->store, f->tree, key_at(n), amount);
    } else if (f->model[n] == 0) {
        f->model[n] = draw_value(f, 1000);
        store_insert(f->store, f->tree, key_at(n), value_at(f, n));
    }
}

static void get(struct fixture *f, uint32_t n)
{
    struct slice value;

    assert_int_equal(store_get(f->store, f->tree, key_at(n), &value), f->model[n] != 0);
    assert_true(f->model[n] == 0 || slice_equal(value, value_at(f, n)));
}

static void erase(struct fixture *f, uint32_t n)
{
    assert_int_equal(store_delete(f->store, f->tree, key_at(n)), f->model[n] != 0);
    f->model[n] = 0;
}

static void forget(struct fixture *f, uint32_t n)
{
    store_forget(f->store, f->tree, key_at(n));
    f->model[n] = 0;
}

static const uint64_t *sorted_model;

static int compare_ages(const void *a, const void *b)
{
    const uint32_t x = *(const uint32_t *)a;
    const uint32_t y = *(const uint32_t *)b;

    return sorted_model[x] != sorted_model[y]
               ? (sorted_model[x] < sorted_model[y] ? -1 : 1)
               : (x > y) - (x < y);
}

/* Forget a queue's records with a stamp below `end`, oldest first. Among dedup ids with one stamp, the
 * lower key is the older, so that it may stop anywhere. */
static void expire(struct fixture *f, uint32_t queue, uint64_t end)
{
    uint32_t old[1000];
    uint32_t count = 0;

    for (uint32_t n = queue * 1000; n < (queue + 1) * 1000; n++) {
        if (f->model[n] != 0 && f->model[n] < end &&
            scatter_stamp_is_in_value(f->tree, key_at(n))) {
            old[count++] = n;
        }
    }
    sorted_model = f->model;
    qsort(old, count, sizeof *old, compare_ages);
    if (f->tree == TREE_ONCE && end != UINT64_MAX) {
        count = draw(f, count + 1);
    }
    for (uint32_t i = 0; i < count; i++) {
        store_forget_oldest(f->store, f->tree, key_at(old[i]), f->model[old[i]]);
        f->model[old[i]] = 0;
    }
}

static uint64_t count_floors(struct fixture *f)
{
    return f->store->trees[TREE_FLOOR].young.count +
           (f->store->dbi[TREE_FLOOR] != 0 ? filed_count(f->store, TREE_FLOOR) : 0);
}

/* The range often lies within one id. */
static void look_up(struct fixture *f, uint32_t n)
{
    const uint32_t end = n + draw(f, 1 + (KEYS - 1 - n) % 5);
    struct key_copy last;
    struct slice key;
    struct slice value;
    bool found;

    if (tree_has_counts(f->tree)) {
        return;
    }
    key_keep(&last, key_at(end));
    found = store_seek_until(f->store, f->tree, key_at(n), key_of(&last), &key, &value);
    while (n <= end && f->model[n] == 0) {
        n++;
    }
    assert_int_equal(found, n <= end);
    assert_true(!found ||
                (slice_equal(key, key_at(n)) && slice_equal(value, value_at(f, n))));
}

static void change(struct fixture *f, uint32_t n)
{
    static void (*const actions[])(struct fixture *, uint32_t) = {
        add, add, add, add, add, put, get, erase, forget};

    actions[draw(f, 9)](f, n);
}

/* Of eight records `drops` are dropped, while their neighbours change. */
static void walk(struct fixture *f, uint32_t n, uint32_t count, uint32_t drops)
{
    struct slice key;
    struct slice value;
    bool more = store_seek(f->store, f->tree, key_at(n), &key, &value);

    for (; n < KEYS && count > 0; n++) {
        if (f->model[n] == 0) {
            continue;
        }
        assert_true(more);
        assert_true(slice_equal(key, key_at(n)) && slice_equal(value, value_at(f, n)));
        if (draw(f, 8) == 0) {
            get(f, draw(f, KEYS));
            assert_true(store_here(f->store, f->tree, &key, &value));
            assert_true(slice_equal(key, key_at(n)));
            assert_true(slice_equal(value, value_at(f, n)));
        }
        if (draw(f, 8) < drops) {
            store_drop(f->store, f->tree);
            f->model[n] = 0;
        }
        if (drops > 0 && draw(f, 8) == 0) {
            change(f, (n + draw(f, 5) + KEYS - 2) % KEYS);
        }
        more = store_next(f->store, f->tree, &key, &value);
        count--;
    }
    assert_true(count == 0 || !more);
}

static int see_record(void *ctx, struct slice key, struct slice value)
{
    struct fixture *f = ctx;

    while (f->seen < KEYS && f->model[f->seen] == 0) {
        f->seen++;
    }
    assert_true(f->seen < KEYS);
    assert_true(slice_equal(key, key_at(f->seen)));
    assert_true(slice_equal(value, value_at(f, f->seen++)));
    return HF_OK;
}

static void compare_all(struct fixture *f)
{
    struct store_view *view;
    uint64_t count;

    walk(f, 0, KEYS, 0);
    assert_int_equal(store_commit(f->store), HF_OK);
    assert_int_equal(store_view_open(f->store, &view), HF_OK);
    f->seen = 0;
    assert_int_equal(store_view_each(view, f->tree, see_record, f), HF_OK);
    assert_int_equal(store_view_count(view, f->tree, &count), HF_OK);
    assert_int_equal(store_view_has(view, f->tree),
                     count > 0 || (int)f->tree < STORE_TREES_FIRST);
    store_view_close(view);
    for (uint32_t n = 0; n < KEYS; n++) {
        assert_true(n < f->seen || f->model[n] == 0);
        count -= f->model[n] != 0;
        get(f, n);
    }
    assert_int_equal(count, 0);
}

static void work(struct fixture *f, uint32_t steps)
{
    static uint64_t before[KEYS];

    for (; steps > 0; steps--) {
        const bool take_back = draw(f, 10) == 0;

        if (take_back) {
            memcpy(before, f->model, sizeof before);
            undo_begin(f->store);
        }
        if (draw(f, 4) == 0) {
            walk(f, draw(f, KEYS), draw(f, 100), draw(f, 3) * 4);
        }
        for (uint32_t left = draw(f, 100); left > 0; left--) {
            change(f, draw(f, KEYS));
            look_up(f, draw(f, KEYS));
        }
        if (take_back) {
            undo_end(f->store, false);
            memcpy(f->model, before, sizeof before);
        }
        if (tree_has_floors(f->tree) && draw(f, 3) == 0) {
            expire(f, draw(f, KEYS / 1000), f->clock / 16 * draw(f, 8) / 8);
        }
        assert_int_equal((draw(f, 3) == 0 ? store_commit : store_trim)(f->store),
                         HF_OK);
        f->had_filters |= store_filter_bytes(f->store) > 0;
        f->had_floors |= count_floors(f) > 0;
        f->had_tombstones |= store_tombstone_count(f->store) > 0;
        if (store_run_count(f->store, f->tree) > f->most_runs) {
            f->most_runs = store_run_count(f->store, f->tree);
        }
    }
}

static void reopen(struct fixture *f)
{
    struct store_pin *pin;
    uint64_t ignored;
    char why[256];

    assert_int_equal(store_commit(f->store), HF_OK);
    assert_int_equal(store_pin(f->store, &pin), HF_OK);
    assert_int_equal(store_checkpoint(pin, 1, 1), HF_OK);
    store_pin_drop(pin);
    store_close(f->store);
    assert_int_equal(
        store_open(f->state, 1U << 30, &f->store, &ignored, &ignored, why, sizeof why),
        HF_OK);
    store_set_runs(f->store, RUN_RECORDS);
    if (f->has_id_layout) {
        store_allow_id_layout(f->store);
    }
    if (f->has_floors) {
        store_allow_floors(f->store);
    }
}

static void compact(struct fixture *f, int number)
{
    struct compaction *c;

    (void)snprintf(f->state, sizeof f->state, "%s/%d", f->dir, number);
    assert_int_equal(compaction_open(f->store, f->state, 0, &c), HF_OK);
    for (int round = 0; round < 2; round++) {
        assert_int_equal(compaction_round_begin(c), HF_OK);
        work(f, 15);
        assert_int_equal(compaction_round_run(c, NULL), HF_OK);
        compaction_round_end(c);
    }
    work(f, 5);
    assert_int_equal(compaction_exchange(c), HF_OK);
    compaction_close(c);
}

/* Restarts and compactions come in the middle of merges. The first two rounds write a file as older
 * releases do. */
static void agree_with_the_model(struct fixture *f, enum store_tree tree)
{
    f->tree = shaped_tree = tree;
    for (int i = 0; i < 4; i++) {
        compact(f, i);
        work(f, 100);
        compare_all(f);
        if (!f->has_id_layout) {
            assert_false(f->had_filters || f->had_tombstones);
            assert_int_equal(f->most_runs > 0, tree_had_runs_first(tree));
            f->has_id_layout = true;
        }
        if (i == 1) {
            assert_false(f->had_floors);
            f->has_floors = true;
            store_allow_floors(f->store);
        }
        if (i % 2 == 0) {
            reopen(f);
        }
    }
    assert_int_equal(f->had_floors, tree_has_floors(tree));
    assert_int_equal(f->had_filters, !tree_has_counts(tree));
    assert_int_equal(f->had_tombstones, tree_has_tombstones(tree));
    /* Each of four tiers can collect RUNS_MERGED runs, and new ones arrive during a merge. */
    assert_in_range(f->most_runs, RUNS_MERGED, 5 * RUNS_MERGED);
    walk(f, 0, KEYS / 8, 8);
    for (uint32_t queue = 0; queue < KEYS / 1000; queue++) {
        expire(f, queue, UINT64_MAX);
    }
    for (uint32_t n = 0; n < KEYS; n++) {
        if (f->model[n] != 0 || !tree_has_floors(tree)) {
            forget(f, n);
        }
    }
    compare_all(f);
    for (int i = 0; i < 4000; i++) {
        assert_int_equal(store_trim(f->store), HF_OK);
    }
    compare_all(f);
    assert_int_equal(store_run_count(f->store, tree), 0);
    assert_int_equal(store_tombstone_count(f->store), 0);
    assert_int_equal(store_filter_bytes(f->store), 0);
    assert_int_equal(count_floors(f), 0);
    shaped_tree = TREE_DUE;
}

static void deadlines_agree_with_the_model(void **state)
{
    agree_with_the_model(*state, TREE_DUE);
}

static void keys_agree_with_the_model(void **state)
{
    agree_with_the_model(*state, TREE_KEY);
}

static void dedup_ids_agree_with_the_model(void **state)
{
    agree_with_the_model(*state, TREE_ONCE);
}

static void finished_jobs_agree_with_the_model(void **state)
{
    agree_with_the_model(*state, TREE_HISTORY);
}

static void groups_agree_with_the_model(void **state)
{
    agree_with_the_model(*state, TREE_GROUP);
}

static void counts_agree_with_the_model(void **state)
{
    agree_with_the_model(*state, TREE_PLAN);
}

/* Only a trim merges, and here there is none. */
static void the_base_takes_records_when_no_run_is_free(void **state)
{
    struct fixture *f = *state;

    for (uint32_t i = 0; i < 4 * RUNS_MAX; i++) {
        for (int left = 20; left > 0; left--) {
            add(f, draw(f, KEYS));
        }
        assert_int_equal(store_commit(f->store), HF_OK);
    }
    assert_int_equal(store_run_count(f->store, f->tree), RUNS_MAX - RUN_TIERS);
    compare_all(f);
    work(f, 40);
    assert_in_range(store_run_count(f->store, f->tree), 1, 3 * RUNS_MERGED);
    compare_all(f);
}

static void a_lease_is_not_searched_in_the_runs(void **state)
{
    struct fixture *f = *state;
    uint64_t seeks;

    while (store_run_count(f->store, f->tree) < RUNS_MERGED) {
        work(f, 1);
    }
    seeks = store_filed_seeks_total(f->store);
    for (uint32_t queue = 5; queue > 0; queue--) {
        get(f, queue * 1000);
        put(f, queue * 1000);
        erase(f, queue * 1000);
    }
    assert_in_range(store_filed_seeks_total(f->store) - seeks, 0, 5 * 3);
}

/* Without its checksum, a filter whose bits are lost would hide all records of its range. */
static void a_damaged_filter_is_ignored(void **state)
{
    struct fixture *f = *state;
    struct key_copy next = {.len = 1};
    uint8_t damaged[STORE_PAGE];
    struct slice key;
    struct slice value;

    f->has_id_layout = true;
    reopen(f);
    work(f, 60);
    assert_int_equal(store_commit(f->store), HF_OK);
    assert_true(store_filter_bytes(f->store) > 0);
    while (filed_seek(f->store, TREE_FILTER, key_of(&next), &key, &value)) {
        key_keep(&next, key);
        memcpy(damaged, value.data, value.len);
        memset(damaged + value.len - 64, 0, 64);
        memcpy(filed_put(f->store, TREE_FILTER, key_of(&next), value.len, false),
               damaged, value.len);
        next.data[next.len++] = 0;
    }
    for (int i = 0; i < 2; i++) {
        reopen(f);
        compare_all(f);
        work(f, 30);
    }
}

static void a_count_below_zero_is_damage(void **state)
{
    struct fixture *f = *state;

    store_add(f->store, TREE_PLAN, key_at(1000), 2);
    store_add(f->store, TREE_PLAN, key_at(1000), -3);
    assert_int_equal(store_status(f->store), HF_E_CORRUPT);
}

/* ---- a schedule ---- */

#define BATCH 64U
#define IDS   8192U

static int64_t due_of[IDS]; /* the due times of the latest messages, by id */

struct shape {
    uint32_t queues;
    int64_t spread_ms; /* delays are one day, and up to this much more */
    bool keyed;
};

static const char *queue_name(uint32_t number)
{
    static char name[16];

    (void)snprintf(name, sizeof name, "q%u", number);
    return name;
}

static void open_schedule(struct rig *r, struct shape shape, uint32_t level,
                          uint32_t run_records)
{
    rig_open_at(r, level);
    r->config.run_records = run_records;
    rig_reopen(r);
    for (uint32_t i = 0; i < shape.queues; i++) {
        assert_int_equal(rig_create(r, queue_name(i)), HF_OK);
    }
}

/* Send batches of messages, and commit after every 16. */
static void schedule(struct rig *r, struct shape shape, uint32_t batches)
{
    struct op_send_entry entries[BATCH];
    const struct op_send_result *results;
    uint8_t keys[BATCH][10];

    for (uint32_t batch = 1; batch <= batches; batch++) {
        struct op_request q = {
            .op = OP_SEND,
            .send = {.queue = slice_text(queue_name(
                         (uint32_t)(probe_random(&r->random) % shape.queues))),
                     .entries = entries,
                     .count = BATCH}};

        for (uint32_t i = 0; i < BATCH; i++) {
            const uint64_t dice = probe_random(&r->random);

            keys[i][0] = 0x91; /* msgpack: an array of one text of 8 bytes */
            keys[i][1] = 0xa8;
            bytes_put_u64(keys[i] + 2,
                          (dice & 0x0f0f0f0f0f0f0f0fULL) | 0x4040404040404040ULL);
            entries[i] = (struct op_send_entry){
                .body = slice_text("reminder"),
                .keys = slice_of(shape.keyed ? keys[i] : NULL, shape.keyed ? 10 : 0),
                .delay = {true, DAY_MS + (int64_t)(dice % (uint64_t)shape.spread_ms)}};
        }
        results = rig_apply(r, &q)->send.results;
        for (uint32_t i = 0; i < BATCH; i++) {
            assert_int_equal(results[i].error.status, HF_OK);
            due_of[results[i].id.low % IDS] = results[i].due_ms;
        }
        rig_fresh(r);
        if (batch % 16 == 0) {
            assert_int_equal(machine_commit(r->machine), HF_OK);
        }
    }
}

/* Without a checkpoint no page is reused, so the file grows by all that is written. */
static uint64_t bytes_per_message(struct rig *r, struct shape shape, uint32_t batches)
{
    const uint64_t before = store_file_bytes(machine_store(r->machine));

    schedule(r, shape, batches);
    return (store_file_bytes(machine_store(r->machine)) - before) / batches / BATCH;
}

/* Without runs, the last messages write 3,500 to 5,500 bytes each. */
static void a_large_schedule_writes_little_for_each_message(void **state)
{
    static const struct shape shapes[] = {{1, 29 * DAY_MS, false},
                                          {4, 364 * DAY_MS, true}};
    struct rig r;

    (void)state;
    for (size_t i = 0; i < sizeof shapes / sizeof *shapes; i++) {
        uint64_t bytes;

        open_schedule(&r, shapes[i], LEVEL_HIGHEST, 256);
        schedule(&r, shapes[i], 512);
        bytes = bytes_per_message(&r, shapes[i], 128);
        print_message("%llu bytes per message\n", (unsigned long long)bytes);
        assert_in_range(bytes, 0, shapes[i].keyed ? 1500 : 1000);
        rig_done(&r);
    }
}

static void equal_delays_need_no_runs(void **state)
{
    const struct shape shape = {1, 1, false};
    struct rig r;

    (void)state;
    open_schedule(&r, shape, LEVEL_HIGHEST, 256);
    schedule(&r, shape, 64);
    assert_int_equal(store_run_count(machine_store(r.machine), TREE_DUE), 0);
    rig_done(&r);
}

/* A schedule of level 4 stays where it is, and release 0.3.0 can open its file until the level
 * rises. Then the old and the new messages are delivered in one order. */
static void a_schedule_crosses_level_5_without_a_migration(void **state)
{
    const struct shape shape = {1, 29 * DAY_MS, true};
    uint64_t received = 0;
    int64_t last_ms = 0;
    struct rig r;

    (void)state;
    open_schedule(&r, shape, 4, 16);
    schedule(&r, shape, 64);
    for (unsigned i = 0; i < RUN_TREES; i++) {
        assert_int_equal(store_run_count(machine_store(r.machine), run_trees[i]), 0);
    }
    rig_level(&r, 5);
    schedule(&r, shape, 48);
    rig_checkpoint(&r);
    rig_reopen(&r);
    for (unsigned i = 0; i < RUN_TREES; i++) {
        assert_int_equal(store_run_count(machine_store(r.machine), run_trees[i]) > 0,
                         tree_had_runs_first(run_trees[i]));
    }
    rig_verify(&r);
    for (int day = 1; day <= 30; day++) {
        const struct op_receive_reply *page;

        r.now_ms += DAY_MS;
        (void)rig_fire_due(&r);
        while ((page = rig_receive(&r, "q0", 256))->count > 0) {
            for (uint32_t i = 0; i < page->count; i++, received++) {
                const int64_t due_ms = due_of[page->messages[i].id.low % IDS];

                assert_in_range(due_ms, last_ms, r.now_ms);
                last_ms = due_ms;
                assert_int_equal(
                    rig_settle(&r, "q0", SETTLE_ACK, page->messages[i].receipt, -1)
                        ->error.status,
                    HF_OK);
            }
            rig_fresh(&r);
        }
    }
    assert_int_equal(received, (64 + 48) * BATCH);
    rig_verify(&r);
    rig_done(&r);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(deadlines_agree_with_the_model),
        T(keys_agree_with_the_model),
        T(dedup_ids_agree_with_the_model),
        T(finished_jobs_agree_with_the_model),
        T(groups_agree_with_the_model),
        T(counts_agree_with_the_model),
        T(the_base_takes_records_when_no_run_is_free),
        T(a_lease_is_not_searched_in_the_runs),
        T(a_damaged_filter_is_ignored),
        T(a_count_below_zero_is_damage),
        cmocka_unit_test(a_large_schedule_writes_little_for_each_message),
        cmocka_unit_test(equal_delays_need_no_runs),
        cmocka_unit_test(a_schedule_crosses_level_5_without_a_migration),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
