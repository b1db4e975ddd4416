/* test_records.c: a store answers alike wherever its records are, in memory or in LMDB. */
#include "proto/bytes.h"
#include "raftlog/store/compact.h"
#include "raftlog/store/store.h"
#include "raftlog/store/undo.h"
#include "tests/lib/probe.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define KEYS  (4 * STORE_YOUNG_RECORDS)
#define RUNS  1500
#define TREE  TREE_READY
#define VALUE 3000u /* longest: more than half a page */

struct shelf {
    char *dir;
    struct store *store;
    uint64_t random;
    uint32_t model[KEYS]; /* the version of each record; 0 = none */
};

static int setup(void **state)
{
    static struct shelf s;
    char why[256];

    s = (struct shelf){.dir = probe_dir("records"), .random = probe_seed()};
    *state = &s;
    return store_create(s.dir, 1u << 30, &s.store, why, sizeof why);
}

static int teardown(void **state)
{
    struct shelf *s = *state;

    store_close(s->store);
    probe_dir_remove(s->dir);
    free(s->dir);
    return 0;
}

static uint32_t draw(struct shelf *s, uint32_t below)
{
    return (uint32_t)(probe_random(&s->random) % below);
}

/* Keys rise with n. Among eight neighbours some begin with others, and some differ only in
 * the last byte. */
static struct slice key_of(uint32_t n)
{
    static const uint8_t lengths[8] = {4, 5, 8, 9, 21, 21, 21, STORE_KEY_MAX};
    static uint8_t key[STORE_KEY_MAX];

    bytes_put_u32(key, n / 8 + 1);
    key[20] = (uint8_t)(n % 8);
    return slice_of(key, lengths[n % 8]);
}

static struct slice value_of(uint32_t version)
{
    static uint8_t value[VALUE];

    bytes_put_u32(value, version);
    return slice_of(value, version % 97 == 0 ? VALUE : version % 60);
}

static void put(struct shelf *s, uint32_t n)
{
    s->model[n] = 1 + draw(s, 1000000);
    store_put(s->store, TREE, key_of(n), value_of(s->model[n]));
}

static void get(struct shelf *s, uint32_t n)
{
    struct slice value;

    assert_int_equal(store_get(s->store, TREE, key_of(n), &value), s->model[n] != 0);
    assert_true(s->model[n] == 0 || slice_equal(value, value_of(s->model[n])));
}

static void erase(struct shelf *s, uint32_t n)
{
    assert_int_equal(store_delete(s->store, TREE, key_of(n)), s->model[n] != 0);
    s->model[n] = 0;
}

/* Walk from n on. Of eight records `drops` are dropped, while their neighbours change. */
static void walk(struct shelf *s, uint32_t n, uint32_t count, uint32_t drops)
{
    struct slice key;
    struct slice value;
    bool more = store_seek(s->store, TREE, key_of(n), &key, &value);

    for (; n < KEYS && count > 0; n++) {
        if (s->model[n] == 0) {
            continue;
        }
        assert_true(more);
        assert_true(slice_equal(key, key_of(n)));
        assert_true(slice_equal(value, value_of(s->model[n])));
        if (draw(s, 4) == 0) {
            get(s, draw(s, KEYS));
            assert_true(store_here(s->store, TREE, &key, &value));
            assert_true(slice_equal(key, key_of(n)));
        }
        if (draw(s, 8) < drops) {
            store_drop(s->store, TREE);
            s->model[n] = 0;
        }
        if (drops > 0 && draw(s, 8) == 0) {
            (draw(s, 2) == 0 ? put : erase)(s, (n + draw(s, 5) - 2) % KEYS);
        }
        more = store_next(s->store, TREE, &key, &value);
        count--;
    }
    assert_true(count == 0 || !more);
}

/* Walk from n on among the eight keys that share its prefix, and drop some. */
static void walk_within(struct shelf *s, uint32_t n)
{
    const uint32_t end = n / 8 * 8 + 8;
    struct slice key;
    struct slice value;
    bool more = store_seek_within(s->store, TREE, key_of(n), &key, &value);

    for (; n < end; n++) {
        if (s->model[n] == 0) {
            continue;
        }
        assert_true(more);
        assert_true(slice_equal(key, key_of(n)));
        assert_true(slice_equal(value, value_of(s->model[n])));
        if (draw(s, 2) == 0) {
            store_drop(s->store, TREE);
            s->model[n] = 0;
        }
        more = store_next_within(s->store, TREE, &key, &value);
    }
    assert_false(more);
}

static void run(struct shelf *s)
{
    static void (*const actions[])(struct shelf *, uint32_t) = {
        put, put, put, put, get, erase, walk_within};
    static const uint32_t strides[] = {1, 1, KEYS - 1, 7919, 0};
    uint32_t action = draw(s, 9);
    uint32_t stride = strides[draw(s, 5)];
    uint32_t n = draw(s, 10) == 0 ? KEYS - 1 - draw(s, 200) : draw(s, KEYS);
    uint32_t count = draw(s, 800);

    if (action >= 7) {
        walk(s, n, count, draw(s, 3) * 4);
        return;
    }
    count = stride == 0 ? count % 8 : count;
    for (; count > 0; count--, n = (n + stride) % KEYS) {
        actions[action](s, n);
    }
}

static void run_and_take_back(struct shelf *s)
{
    static uint32_t before[KEYS];

    memcpy(before, s->model, sizeof before);
    undo_begin(s->store);
    run(s);
    undo_end(s->store, false);
    memcpy(s->model, before, sizeof before);
}

/* Random reads, writes, walks and undos between trims and commits agree with an array. */
static void every_answer_is_the_models(void **state)
{
    struct shelf *s = *state;
    uint64_t trimmed = 0;

    for (int i = 1; i <= RUNS; i++) {
        (draw(s, 10) == 0 ? run_and_take_back : run)(s);
        trimmed -= store_filed_writes_total(s->store);
        assert_int_equal(store_trim(s->store), HF_OK);
        trimmed += store_filed_writes_total(s->store);
        if (i % 500 == 0) {
            assert_int_equal(store_commit(s->store), HF_OK);
            walk(s, 0, KEYS, 0);
        }
    }
    assert_true(trimmed > 0);
}

static void run_some(struct shelf *s, uint32_t runs)
{
    for (; runs > 0; runs--) {
        (draw(s, 10) == 0 ? run_and_take_back : run)(s);
        assert_int_equal(
            draw(s, 8) == 0 ? store_commit(s->store) : store_trim(s->store), HF_OK);
    }
}

static struct compaction *compaction_of(struct shelf *s, int number)
{
    struct compaction *c;
    char dir[4200];

    (void)snprintf(dir, sizeof dir, "%s/%d", s->dir, number);
    assert_int_equal(compaction_open(s->store, dir, 0, &c), HF_OK);
    return c;
}

/* The store is written before, during and after each round, and moves to a new file again and
 * again. Every answer stays that of the model. */
static void a_compaction_changes_no_answer(void **state)
{
    struct shelf *s = *state;

    run_some(s, 200);
    for (int i = 1; i <= 6; i++) {
        struct compaction *c = compaction_of(s, i);

        for (int round = 0; round <= i % 3; round++) {
            run_some(s, 10);
            assert_int_equal(compaction_round_begin(c), HF_OK);
            run_some(s, 20);
            assert_int_equal(compaction_round_run(c, NULL), HF_OK);
            compaction_round_end(c);
        }
        run_some(s, 10);
        assert_int_equal(compaction_exchange(c), HF_OK);
        compaction_close(c);
        walk(s, 0, KEYS, 0);
    }
}

static void a_compaction_leaves_the_free_pages_out(void **state)
{
    static const uint8_t large[VALUE];
    struct shelf *s = *state;
    struct compaction *c;

    for (uint32_t n = 0; n < 4000; n++) {
        store_put(s->store, TREE, key_of(n), slice_of(large, sizeof large));
    }
    assert_int_equal(store_commit(s->store), HF_OK);
    assert_true(store_used_bytes(s->store) > 4000 * VALUE);
    for (uint32_t n = 0; n < 4000; n++) {
        put(s, n);
    }
    assert_int_equal(store_commit(s->store), HF_OK);
    assert_true(store_used_bytes(s->store) < 1u << 20);
    assert_true(store_file_bytes(s->store) > 4000 * VALUE);
    c = compaction_of(s, 1);
    assert_int_equal(compaction_round_begin(c), HF_OK);
    assert_int_equal(compaction_round_run(c, NULL), HF_OK);
    compaction_round_end(c);
    assert_true(compaction_is_ready(c));
    assert_int_equal(compaction_exchange(c), HF_OK);
    compaction_close(c);
    assert_true(store_file_bytes(s->store) < 1u << 20);
    walk(s, 0, KEYS, 0);
}

/* Here the directory of the copy cannot be created. */
static void a_failed_compaction_leaves_the_store_alone(void **state)
{
    struct shelf *s = *state;
    struct compaction *c;

    run_some(s, 50);
    assert_int_equal(compaction_open(s->store, s->dir, 0, &c), HF_OK);
    assert_int_equal(compaction_round_begin(c), HF_OK);
    assert_int_equal(compaction_round_run(c, NULL), HF_E_IO);
    compaction_round_end(c);
    assert_false(compaction_is_ready(c));
    compaction_detach(c);
    compaction_close(c);
    run_some(s, 50);
    walk(s, 0, KEYS, 0);
}

/* Records that come and go between two commits never reach LMDB. */
static void only_what_lasts_is_filed(void **state)
{
    struct shelf *s = *state;

    for (uint32_t n = 0; n < KEYS; n++) {
        put(s, n);
        if (n >= 1000) {
            erase(s, n - 1000);
        }
        assert_int_equal(store_trim(s->store), HF_OK);
    }
    assert_int_equal(store_filed_writes_total(s->store), 0);
    assert_int_equal(store_commit(s->store), HF_OK);
    assert_int_equal(store_filed_writes_total(s->store), 1000);
}

/* A filed record that changes all the time costs LMDB one change, one deletion, and one
 * insertion at the commit. */
static void a_busy_record_becomes_young_again(void **state)
{
    struct shelf *s = *state;

    for (uint32_t n = 0; n < 3; n++) {
        put(s, n);
    }
    assert_int_equal(store_commit(s->store), HF_OK);
    for (int i = 0; i < 100; i++) {
        put(s, 1);
        walk(s, 0, KEYS, 0);
    }
    assert_int_equal(store_commit(s->store), HF_OK);
    assert_int_equal(store_filed_writes_total(s->store), 3 + 3);
    walk(s, 0, KEYS, 0);
}

/* Keys that were asked for in vain, at more places than are remembered, are found when they
 * have been filed. */
static void a_gap_ends_when_a_record_is_filed(void **state)
{
    struct shelf *s = *state;

    for (uint32_t round = 0; round < 4; round++) {
        for (uint32_t n = 0; n < 4000; n++) {
            get(s, n % 10 * 100 + n / 10 % 8);
        }
        for (uint32_t place = 0; place < 10; place++) {
            put(s, place * 100 + 7 - 2 * round);
        }
        assert_int_equal(store_commit(s->store), HF_OK);
    }
    walk(s, 0, KEYS, 0);
}

/* Prefixes that share a place in the store's memory of vacant prefixes are told apart. */
static void a_vacant_prefix_hides_no_other(void **state)
{
    static const uint32_t prefixes[] = {5, 5 + (1U << 17), 5 + (1U << 18),
                                        5 + (1U << 16) + (1U << 31)};
    const uint32_t count = sizeof prefixes / sizeof prefixes[0];
    struct shelf *s = *state;
    uint8_t key[8] = {0};
    struct slice value;

    for (uint32_t filed = 0; filed < count; filed++) {
        bytes_put_u32(key, prefixes[filed]);
        store_put(s->store, TREE, slice_of(key, sizeof key), slice_text("x"));
        assert_int_equal(store_commit(s->store), HF_OK);
        for (uint32_t i = 0; i < 2 * count; i++) {
            bytes_put_u32(key, prefixes[i % count]);
            assert_int_equal(
                store_get(s->store, TREE, slice_of(key, sizeof key), &value),
                i % count <= filed);
        }
    }
}

/* Steps of about STORE_SHED_BYTES leave the commit one such step, and lose nothing. */
static void a_commit_is_prepared_in_steps(void **state)
{
    struct shelf *s = *state;
    uint64_t left = UINT64_MAX;
    uint64_t before;
    int steps = 0;

    for (uint32_t n = 0; n < KEYS; n++) {
        put(s, n);
    }
    for (uint64_t now; (now = store_shed(s->store)) > 0; left = now, steps++) {
        assert_true(now < left);
        assert_true(steps == 0 || left - now < 2 * (uint64_t)STORE_SHED_BYTES);
    }
    assert_true(steps > 1);
    before = store_filed_writes_total(s->store);
    assert_int_equal(store_commit(s->store), HF_OK);
    assert_in_range(store_filed_writes_total(s->store) - before, 0, KEYS / 4);
    walk(s, 0, KEYS, 0);
}

static void expect_bound(struct shelf *s, uint32_t value_bytes, uint64_t records)
{
    static const uint8_t value[VALUE];

    for (uint32_t n = 0; n < 2 * records; n++) {
        store_put(s->store, TREE, key_of(n), slice_of(value, value_bytes));
        assert_int_equal(store_trim(s->store), HF_OK);
        assert_in_range(n + 1 - store_filed_writes_total(s->store), 0, records);
        assert_true(store_used_bytes(s->store) > (uint64_t)n * value_bytes);
    }
}

/* A trim leaves a bounded number of records in memory, and those count as used room. */
static void small_records_are_bounded_by_number(void **state)
{
    expect_bound(*state, 10, STORE_YOUNG_RECORDS);
}

static void large_records_are_bounded_by_bytes(void **state)
{
    expect_bound(*state, VALUE, STORE_YOUNG_BYTES / VALUE);
}

/* A quota can be kept: records count with about the room that they take once they are filed. */
static void room_is_known_before_the_commit(void **state)
{
    static const uint32_t sizes[] = {100, 1000, 1400, 2030, VALUE};
    static const uint8_t value[VALUE];
    struct shelf *s = *state;

    for (uint32_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        uint64_t before = store_used_bytes(s->store);
        uint64_t expected;

        for (uint32_t n = 0; n < 2000; n++) {
            store_put(s->store, TREE, key_of(i * 2000 + n), slice_of(value, sizes[i]));
        }
        expected = store_used_bytes(s->store) - before;
        assert_int_equal(store_commit(s->store), HF_OK);
        assert_in_range(store_used_bytes(s->store) - before, expected * 2 / 3,
                        expected * 5 / 4);
    }
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(every_answer_is_the_models),
        T(room_is_known_before_the_commit),
        T(only_what_lasts_is_filed),
        T(small_records_are_bounded_by_number),
        T(large_records_are_bounded_by_bytes),
        T(a_busy_record_becomes_young_again),
        T(a_commit_is_prepared_in_steps),
        T(a_gap_ends_when_a_record_is_filed),
        T(a_vacant_prefix_hides_no_other),
        T(a_compaction_changes_no_answer),
        T(a_compaction_leaves_the_free_pages_out),
        T(a_failed_compaction_leaves_the_store_alone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
