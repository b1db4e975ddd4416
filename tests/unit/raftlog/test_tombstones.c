/* test_tombstones.c: the removal of tombstones keeps up with expiry, also if none of its pages is cached.
 *
 * The page cache is simulated, so that the disk's speed decides nothing. An old page is cached from the
 * entry after its request on, and a new one at once. */
#include "proto/bytes.h"
#include "proto/limits.h"
#include "raftlog/machine/once.h"
#include "raftlog/store/page_set.h"
#include "raftlog/store/store.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <stdlib.h>

#define FILE_PAGES 65536U
#define IDS        400000U

static uint32_t entry;
static uint32_t requested_in[FILE_PAGES];
static uint64_t old_pages;
static uint64_t misses;
static uintptr_t map;

void __real_page_set_find_missing(struct page_set *s, const struct page_file *f,
                                  struct page_set *missing);
void __wrap_page_set_find_missing(struct page_set *s, const struct page_file *f,
                                  struct page_set *missing);
int __wrap_mincore(void *address, size_t len, unsigned char *cached);

void __wrap_page_set_find_missing(struct page_set *s, const struct page_file *f,
                                  struct page_set *missing)
{
    map = (uintptr_t)f->map;
    __real_page_set_find_missing(s, f, missing);
}

/* The store requests each page that it finds missing. */
int __wrap_mincore(void *address, size_t len, unsigned char *cached)
{
    for (size_t i = 0; i < len / STORE_PAGE; i++) {
        const size_t page = (((uintptr_t)address - map) / STORE_PAGE + i) % FILE_PAGES;

        if (page < old_pages && requested_in[page] == 0) {
            requested_in[page] = entry;
        }
        cached[i] = requested_in[page] < entry;
        misses += !cached[i];
    }
    return 0;
}

static struct slice next_key(uint8_t key[ONCE_KEY_BYTES], uint64_t *random)
{
    bytes_put_u32(key, 1);
    bytes_put_u64(key + 4, probe_random(random));
    bytes_put_u32(key + 12, 0);
    return slice_of(key, ONCE_KEY_BYTES);
}

static void the_removal_keeps_up_on_a_cold_state(void **state)
{
    char *dir = probe_dir("tombstones");
    uint64_t added = probe_seed();
    uint64_t forgotten = added;
    uint8_t key[ONCE_KEY_BYTES];
    struct store *s;
    char why[256];

    (void)state;
    assert_int_equal(
        store_create(dir, (uint64_t)FILE_PAGES * STORE_PAGE, &s, why, sizeof why),
        HF_OK);
    store_set_runs(s, STORE_RUN_RECORDS);
    store_allow_id_layout(s);
    for (uint32_t i = 0; i < IDS; i++) {
        store_put(s, TREE_ONCE, next_key(key, &added), slice_text("value"));
    }
    assert_int_equal(store_commit(s), HF_OK);
    old_pages = store_used_bytes(s) / STORE_PAGE;
    /* A quarter of the ids expire, with one full FIRE in each entry. */
    for (entry = 1; entry <= IDS / 4 / LIMIT_FIRE; entry++) {
        for (uint32_t i = 0; i < LIMIT_FIRE; i++) {
            store_forget(s, TREE_ONCE, next_key(key, &forgotten));
        }
        assert_int_equal(store_trim(s), HF_OK);
    }
    assert_true(misses > 0);
    assert_in_range(store_tombstone_count(s), 1, IDS / 6);
    store_close(s);
    probe_dir_remove(dir);
    free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_removal_keeps_up_on_a_cold_state),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
