/* test_repack.c: making room in place, by merging pages and by punching holes. */
#include "proto/bytes.h"
#include "raftlog/store/repack.h"
#include "tests/lib/folder.h"
#include "tests/lib/test.h"

#define TREE_BYTES (3U << 20)

static char dir[FOLDER_BYTES];
static char why[512];
static struct store *store;
static size_t value_bytes; /* 0: mixed sizes, some with pages of their own. */
static uint64_t count;
static uint64_t empty_bytes; /* Each tree of a new store has a page. */

static struct slice key_for(uint64_t n)
{
    static uint8_t key[8];

    bytes_put_u64(key, n);
    return slice_of(key, sizeof key);
}

static struct slice value_for(uint64_t n)
{
    static uint8_t value[5000];
    const size_t mixed = n % 41 == 0 ? sizeof value : 8 + n * 7919 % 900;
    const size_t len = value_bytes != 0 ? value_bytes : mixed;

    memset(value, (int)(n % 255 + 1), len);
    bytes_put_u64(value, n);
    return slice_of(value, len);
}

static void checkpoint(void)
{
    struct store_pin *pin;

    assert_int_equal(store_commit(store), HF_OK);
    store_put(store, TREE_META, slice_text("m"), slice_text("as machine_commit does"));
    assert_int_equal(store_commit(store), HF_OK);
    assert_int_equal(store_pin(store, &pin), HF_OK);
    assert_int_equal(store_checkpoint(pin, 1, 1), HF_OK);
    store_pin_keep(store, pin);
}

static void fill(size_t bytes)
{
    value_bytes = bytes;
    folder_make(dir);
    assert_int_equal(store_create(dir, 64U << 20, &store, why, sizeof why), HF_OK);
    empty_bytes = store_used_bytes(store);
    for (count = 1; store_used_bytes(store) < TREE_BYTES; count++) {
        store_put(store, TREE_MSG, key_for(count), value_for(count));
    }
    checkpoint();
}

static int finish(void **state)
{
    (void)state;
    store_close(store);
    store = NULL;
    folder_remove(dir);
    return 0;
}

static void remove_odd(void)
{
    for (uint64_t n = 1; n < count; n += 2) {
        assert_true(store_delete(store, TREE_MSG, key_for(n)));
    }
}

static void expect_every(uint64_t step)
{
    for (uint64_t n = 1; n < count; n++) {
        struct slice value;

        assert_int_equal(store_get(store, TREE_MSG, key_for(n), &value), n % step == 0);
        assert_true(n % step != 0 || slice_equal(value, value_for(n)));
    }
}

static unsigned repack_all(void)
{
    struct repack pass = {0};
    unsigned rewritten = 0;

    while (repack_begin(store, &pass)) {
        repack_search(&pass);
        rewritten += repack_end(store, &pass);
    }
    return rewritten;
}

static void punch_all(void)
{
    while (store_punch_holes(store)) {
    }
}

static void crash(void)
{
    uint64_t index, term;

    store_close(store);
    store = NULL;
    assert_int_equal(store_open(dir, 64U << 20, &store, &index, &term, why, sizeof why),
                     HF_OK);
}

static void removing_every_other_record_frees_half_of_the_pages(void **state)
{
    static const size_t sizes[] = {60, 301, 1048, 1500, 2022, 0};

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        uint64_t before;

        fill(sizes[i]);
        before = store_used_bytes(store) - empty_bytes;
        assert_int_equal(repack_all(), 0);
        remove_odd();
        assert_true(repack_all() > 0);
        assert_in_range(store_used_bytes(store) - empty_bytes, before * 45 / 100,
                        before * 58 / 100);
        expect_every(2);
        (void)finish(state);
    }
}

static void what_an_earlier_process_removed_is_repacked_too(void **state)
{
    (void)state;
    fill(1048);
    remove_odd();
    checkpoint();
    crash();
    assert_true(repack_all() > 0);
    expect_every(2);
}

static void holes_spare_the_checkpoint(void **state)
{
    (void)state;
    fill(1048);
    remove_odd();
    (void)repack_all();
    punch_all();
    crash();
    assert_true(store_disk_bytes(store) > 2 * store_used_bytes(store));
    punch_all();
    assert_true(store_disk_bytes(store) < store_used_bytes(store) + (100U << 10));
    expect_every(1);
}

static int check_record(void *seen, struct slice key, struct slice value)
{
    assert_true(slice_equal(key, key_for(++*(uint64_t *)seen)));
    assert_true(slice_equal(value, value_for(*(uint64_t *)seen)));
    return HF_OK;
}

static void holes_spare_a_view_until_it_is_closed(void **state)
{
    struct store_view *view;
    uint64_t seen = 0;

    (void)state;
    fill(0);
    assert_int_equal(store_view_open(store, &view), HF_OK);
    remove_odd();
    checkpoint();
    punch_all();
    assert_int_equal(store_view_each(view, TREE_MSG, check_record, &seen), HF_OK);
    assert_int_equal(seen, count - 1);
    store_view_close(view);
    punch_all();
    assert_true(store_disk_bytes(store) < store_used_bytes(store) + (100U << 10));
    crash();
    expect_every(2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(removing_every_other_record_frees_half_of_the_pages),
        cmocka_unit_test_teardown(what_an_earlier_process_removed_is_repacked_too,
                                  finish),
        cmocka_unit_test_teardown(holes_spare_the_checkpoint, finish),
        cmocka_unit_test_teardown(holes_spare_a_view_until_it_is_closed, finish),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
