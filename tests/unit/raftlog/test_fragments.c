/* test_fragments.c: messages fill their pages at every size, and fragments change no result. */
#include "raftlog/level.h"
#include "raftlog/machine/message.h"
#include "raftlog/machine/state.h"
#include "raftlog/store/compact.h"
#include "raftlog/store/repack.h"
#include "raftlog/store/store_inside.h"
#include "tests/lib/probe.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define KEYS        4000U
#define VALUE_MAX   70000U
#define MAP_BYTES   (1U << 30)
#define MIXED_SIZES 0U

/* Every value and body is a part of this. */
static uint8_t noise[2 * VALUE_MAX];

/* ---- the store against an array ---- */

struct fixture {
    char *dir;
    char state[4200]; /* The directory that the store is in now. */
    struct store *store;
    uint64_t random;
    struct slice model[KEYS];
    uint32_t end;  /* No key from this one on was ever written. */
    uint32_t seen; /* The last key that a view has shown. */
};

static int setup(void **state)
{
    static struct fixture f;
    char why[256];

    f = (struct fixture){
        .dir = probe_dir("fragments"), .random = probe_seed(), .end = 1};
    *state = &f;
    (void)snprintf(f.state, sizeof f.state, "%s", f.dir);
    return store_create(f.dir, MAP_BYTES, &f.store, why, sizeof why);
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

/* A zero byte follows the key. */
static struct slice key_at(uint32_t n)
{
    static uint8_t key[MESSAGE_KEY_BYTES + 1];

    bytes_put_u64(key, n);
    return slice_of(key, MESSAGE_KEY_BYTES);
}

static void put(struct fixture *f, uint32_t n)
{
    const uint32_t len = 1 + draw(f, draw(f, 30) == 0 ? VALUE_MAX : 5000);

    f->model[n] = slice_of(noise + draw(f, VALUE_MAX), len);
    store_put(f->store, TREE_MSG, key_at(n), f->model[n]);
}

static void erase(struct fixture *f, uint32_t n)
{
    assert_int_equal(store_delete(f->store, TREE_MSG, key_at(n)), f->model[n].len > 0);
    f->model[n].len = 0;
}

static void get(struct fixture *f, uint32_t n)
{
    struct slice value;

    assert_int_equal(store_get(f->store, TREE_MSG, key_at(n), &value),
                     f->model[n].len > 0);
    assert_true(f->model[n].len == 0 || slice_equal(value, f->model[n]));
}

static void get_part(struct fixture *f, uint32_t n)
{
    static uint8_t copy[VALUE_MAX];
    const struct slice expected = f->model[n];
    const uint32_t offset = draw(f, expected.len + 1);
    const uint32_t count = draw(f, expected.len - offset + 1);
    struct slice start;
    uint32_t len;

    if (!store_get_start(f->store, TREE_MSG, key_at(n), &start, &len)) {
        assert_int_equal(expected.len, 0);
        return;
    }
    assert_int_equal(len, expected.len);
    assert_true(start.len == len || start.len >= STORE_START_BYTES);
    assert_true(store_copy(f->store, TREE_MSG, key_at(n), offset, count, copy));
    assert_memory_equal(copy, expected.data + offset, count);
    assert_false(store_copy(f->store, TREE_MSG, key_at(n), 1, len, copy));
    assert_memory_equal(start.data, expected.data, start.len);
}

/* Walk from a key, or from just behind it, and drop some of the records. */
static void walk(struct fixture *f, uint32_t first)
{
    const uint32_t behind = draw(f, 2);
    const struct slice from = slice_of(key_at(first).data, MESSAGE_KEY_BYTES + behind);
    struct slice key;
    struct slice value;
    bool more = store_seek(f->store, TREE_MSG, from, &key, &value);

    for (uint32_t n = first + behind; n < first + 10 && n < f->end; n++) {
        if (f->model[n].len == 0) {
            continue;
        }
        assert_true(more);
        if (draw(f, 4) == 0) {
            get(f, 1 + draw(f, f->end - 1));
            assert_true(store_here(f->store, TREE_MSG, &key, &value));
        }
        assert_true(slice_equal(key, key_at(n)) && slice_equal(value, f->model[n]));
        if (draw(f, 4) == 0) {
            store_drop(f->store, TREE_MSG);
            f->model[n].len = 0;
        }
        more = store_next(f->store, TREE_MSG, &key, &value);
    }
}

static void work(struct fixture *f, uint32_t steps)
{
    static void (*const actions[])(struct fixture *, uint32_t) = {erase, get, get_part,
                                                                  walk, put};
    static struct slice before[KEYS];

    for (; steps > 0; steps--) {
        const bool take_back = draw(f, 10) == 0;
        /* In most steps no old key is put, so that the new records are appended. */
        const uint32_t kinds = draw(f, 4) == 0 ? 5 : 4;

        if (take_back) {
            memcpy(before, f->model, sizeof before);
            undo_begin(f->store);
        }
        for (uint32_t left = draw(f, 30); left > 0 && f->end < KEYS; left--) {
            put(f, f->end++);
            actions[draw(f, kinds)](f, 1 + draw(f, f->end - 1));
        }
        if (take_back) {
            undo_end(f->store, false);
            memcpy(f->model, before, sizeof before);
        }
        if (draw(f, 2) == 0) {
            records_file_batch(f->store, TREE_MSG);
        } else {
            assert_int_equal(store_commit(f->store), HF_OK);
        }
    }
}

static int see_record(void *ctx, struct slice key, struct slice value)
{
    struct fixture *f = ctx;

    do {
        assert_true(++f->seen < KEYS);
    } while (f->model[f->seen].len == 0);
    assert_true(slice_equal(key, key_at(f->seen)));
    assert_true(slice_equal(value, f->model[f->seen]));
    return HF_OK;
}

static void compare_with_a_view(struct fixture *f)
{
    struct store_view *view;
    uint64_t count;

    assert_int_equal(store_commit(f->store), HF_OK);
    assert_int_equal(store_view_open(f->store, &view), HF_OK);
    f->seen = 0;
    assert_int_equal(store_view_each(view, TREE_MSG, see_record, f), HF_OK);
    assert_int_equal(store_view_count(view, TREE_MSG, &count), HF_OK);
    store_view_close(view);
    for (uint32_t n = 1; n < KEYS; n++) {
        if (f->model[n].len > 0) {
            assert_true(n <= f->seen);
            count--;
        }
    }
    assert_int_equal(count, 0);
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
        store_open(f->state, MAP_BYTES, &f->store, &ignored, &ignored, why, sizeof why),
        HF_OK);
    store_allow_fragments(f->store);
}

static void repack(struct fixture *f)
{
    struct repack pass = {0};

    while (repack_begin(f->store, &pass)) {
        repack_search(&pass);
        (void)repack_end(f->store, &pass);
    }
}

static void compact(struct fixture *f, int number)
{
    struct compaction *c;

    (void)snprintf(f->state, sizeof f->state, "%s/%d", f->dir, number);
    assert_int_equal(compaction_open(f->store, f->state, 0, &c), HF_OK);
    for (int round = 0; round < 2; round++) {
        assert_int_equal(compaction_round_begin(c), HF_OK);
        work(f, 10);
        repack(f);
        assert_int_equal(compaction_round_run(c, NULL), HF_OK);
        compaction_round_end(c);
    }
    assert_int_equal(compaction_exchange(c), HF_OK);
    compaction_close(c);
}

static void whole_and_fragmented_records_agree_with_the_model(void **state)
{
    struct fixture *f = *state;

    work(f, 20);
    assert_int_equal(f->store->fragments.surplus, 0);
    put(f, f->end++); /* This one is young when the layout changes. */
    store_allow_fragments(f->store);
    for (int i = 0; i < 3; i++) {
        work(f, 50);
        compact(f, i);
        compare_with_a_view(f);
        if (i == 1) {
            assert_in_range(f->store->fragments.surplus, 100, FRAGMENTS_MAX * KEYS);
            reopen(f);
        }
    }
    for (uint32_t n = 1; n < f->end; n++) {
        erase(f, n);
    }
    assert_int_equal(filed_count(f->store, TREE_MSG), 0);
}

static void a_missing_fragment_is_damage(void **state)
{
    struct fixture *f = *state;
    struct store_view *view;
    struct slice key;
    struct slice value;

    store_allow_fragments(f->store);
    store_put(f->store, TREE_MSG, key_at(1), slice_of(noise, 3000));
    assert_int_equal(store_commit(f->store), HF_OK);
    assert_true(filed_seek(f->store, TREE_MSG, key_at(1), &key, &value));
    assert_true(filed_next(f->store, TREE_MSG, &key, &value));
    filed_drop(f->store, TREE_MSG);
    assert_int_equal(store_commit(f->store), HF_OK);
    assert_int_equal(store_view_open(f->store, &view), HF_OK);
    assert_int_equal(store_view_each(view, TREE_MSG, see_record, f), HF_E_CORRUPT);
    store_view_close(view);
    assert_false(store_get(f->store, TREE_MSG, key_at(1), &value));
    assert_int_equal(store_status(f->store), HF_E_CORRUPT);
}

/* ---- a backlog ---- */

#define BACKLOG_BYTES (2U << 20)

static struct slice body_at(uint32_t size, uint32_t n)
{
    const uint32_t octave = 1024U << n % 6;

    return slice_of(noise + n % VALUE_MAX,
                    size != MIXED_SIZES ? size : octave + n * 7919 % octave);
}

static void open_queue(struct rig *r, uint32_t level)
{
    rig_open_at(r, level);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    rig_checkpoint(r);
}

/* In percent of the bodies. */
struct usage {
    uint64_t estimated, stored, written;
};

/* Without a checkpoint no page is reused, so the file grows by all that is written to it. */
static struct usage send_backlog(struct rig *r, uint32_t size)
{
    const struct store *s = machine_store(r->machine);
    const uint64_t used_before = store_used_bytes(s);
    const uint64_t file_before = store_file_bytes(s);
    uint64_t bytes = 0;
    struct usage usage;

    for (uint32_t n = 0; bytes < BACKLOG_BYTES; n++) {
        struct op_send_entry entry = {.body = body_at(size, n)};
        const struct op_request send = {
            .op = OP_SEND,
            .send = {.queue = slice_text("q"), .entries = &entry, .count = 1}};

        assert_int_equal(rig_apply(r, &send)->send.results[0].error.status, HF_OK);
        rig_fresh(r);
        bytes += entry.body.len;
    }
    usage.estimated = (store_used_bytes(s) - used_before) * 100 / bytes;
    assert_int_equal(machine_commit(r->machine), HF_OK);
    usage.stored = (store_used_bytes(s) - used_before) * 100 / bytes;
    usage.written = (store_file_bytes(s) - file_before) * 100 / bytes;
    return usage;
}

static void expect_full_pages(uint32_t size)
{
    struct usage usage;
    struct rig r;

    open_queue(&r, LEVEL_HIGHEST);
    usage = send_backlog(&r, size);
    rig_done(&r);
    print_message("bodies of %u bytes: %u %% estimated, %u %% stored, %u %% written\n",
                  size, (unsigned)usage.estimated, (unsigned)usage.stored,
                  (unsigned)usage.written);
    assert_in_range(usage.stored, 100, 124);
    assert_in_range(usage.written, 100, 129);
    /* The space budget relies on the estimate while the messages are in memory. */
    assert_in_range(usage.estimated, usage.stored - 3, usage.stored + 10);
}

static void a_backlog_takes_at_most_a_quarter_more_than_its_bodies(void **state)
{
    static const uint32_t sizes[] = {1024, 1220,  1400,  1860,  2100,
                                     3000, 3450,  4096,  4200,  6200,
                                     8192, 16384, 32768, 65536, MIXED_SIZES};
    uint64_t random = probe_seed();

    (void)state;
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        expect_full_pages(sizes[i]);
    }
    for (uint32_t octave = 1024; octave < 65536; octave *= 2) {
        expect_full_pages(octave + (uint32_t)(probe_random(&random) % octave));
    }
}

/* Replace the rig's state by a copy that a stream has filled. */
static void refill(struct rig *r)
{
    FILE *stream = tmpfile();
    struct export *e;
    uint64_t ignored;
    char why[256];

    assert_non_null(stream);
    assert_int_equal(machine_export_begin(r->machine, &e), HF_OK);
    assert_int_equal(export_run(e, fileno(stream), NULL), HF_OK);
    machine_export_end(r->machine, e);
    rig_close(r);
    assert_int_equal(roots_remove(r->state), HF_OK);
    assert_int_equal(lseek(fileno(stream), 0, SEEK_SET), 0);
    assert_int_equal(
        machine_import(fileno(stream), r->state, &ignored, &ignored, why, sizeof why),
        HF_OK);
    assert_int_equal(fclose(stream), 0);
    rig_reopen(r);
}

/* Release 0.5.0 can open the file until the level rises, also after a refill. */
static void a_backlog_crosses_level_7_without_a_migration(void **state)
{
    const uint32_t each = BACKLOG_BYTES / 4096;
    uint64_t digest;
    struct rig r;

    (void)state;
    open_queue(&r, 6);
    assert_true(send_backlog(&r, 4096).stored >= 200);
    refill(&r);
    assert_int_equal(filed_count(machine_store(r.machine), TREE_MSG), each);
    rig_level(&r, 7);
    assert_true(send_backlog(&r, 4096).stored < 125);
    rig_verify(&r);
    digest = rig_digest(&r);
    refill(&r);
    assert_int_equal(rig_digest(&r), digest);
    assert_true(store_used_bytes(machine_store(r.machine)) < 2 * BACKLOG_BYTES * 5 / 4);
    for (uint32_t n = 0; n < 2 * each; rig_fresh(&r)) {
        const struct op_receive_reply *page = rig_receive(&r, "q", 64);

        assert_int_equal(page->count, 64);
        for (uint32_t i = 0; i < page->count; i++, n++) {
            assert_true(slice_equal(page->messages[i].body, body_at(4096, n % each)));
        }
    }
    rig_done(&r);
}

/* The attributes are stored first, so the tag falls into different fragments, and across two. */
static void a_field_is_found_behind_the_first_fragment(void **state)
{
    struct fixture *f = *state;
    const struct slice tag = slice_of(noise, 100);

    store_allow_fragments(f->store);
    for (uint32_t id = 1; id <= 100; id++) {
        const struct op_send_entry entry = {
            .attributes = slice_of(noise, (size_t)id * 61), .tag = tag, .body = tag};

        (void)message_put(f->store, id, 1, 0, 0, 1, &entry);
    }
    assert_int_equal(store_commit(f->store), HF_OK);
    for (uint32_t id = 1; id <= 100; id++) {
        uint8_t copy[100];
        struct slice found;

        assert_int_equal(
            message_field(f->store, id, FIELD_TAG, copy, sizeof copy, &found), HF_OK);
        assert_true(slice_equal(found, tag));
    }
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(whole_and_fragmented_records_agree_with_the_model),
        T(a_missing_fragment_is_damage),
        T(a_field_is_found_behind_the_first_fragment),
        cmocka_unit_test(a_backlog_takes_at_most_a_quarter_more_than_its_bodies),
        cmocka_unit_test(a_backlog_crosses_level_7_without_a_migration),
    };
    uint64_t random = 1;

    for (size_t i = 0; i < sizeof noise; i++) {
        noise[i] = (uint8_t)probe_random(&random);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
