/* test_write_buffer.c: what stays in memory, what reaches LMDB, and when a checkpoint waits. */
#include "proto/bytes.h"
#include "raftlog/node/apply/checkpoint_rule.h"
#include "raftlog/store/store.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define MIB          ((uint64_t)1 << 20)
#define BUFFER_BYTES (40 * MIB)

/* Values that come and go in order. */
struct fifo {
    char dir[256];
    struct store *store;
    enum store_tree tree;
    uint32_t value_bytes;
    uint64_t head;
    uint64_t tail;
};

static int setup(void **state)
{
    static struct fifo f;
    char why[512];

    f = (struct fifo){.tree = TREE_MSG, .value_bytes = 65000, .head = 1, .tail = 1};
    rig_make_dir(f.dir, sizeof f.dir);
    if (store_create(f.dir, 1024 * MIB, &f.store, why, sizeof why) != HF_OK) {
        return -1;
    }
    store_set_buffer(f.store, BUFFER_BYTES);
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    struct fifo *f = *state;

    store_close(f->store);
    rig_remove_dir(f->dir);
    return 0;
}

static void push(struct fifo *f)
{
    uint8_t key[8];
    uint8_t *room;

    bytes_put_u64(key, f->tail);
    room = store_put_space(f->store, f->tree, slice_of(key, 8), f->value_bytes, true);
    assert_non_null(room);
    memset(room, (uint8_t)f->tail++, f->value_bytes);
    assert_int_equal(store_trim(f->store), HF_OK);
}

static void pop(struct fifo *f)
{
    struct slice value;
    uint8_t key[8];

    bytes_put_u64(key, f->head);
    assert_true(store_get(f->store, f->tree, slice_of(key, 8), &value));
    assert_int_equal(value.len, f->value_bytes);
    assert_int_equal(value.data[0], (uint8_t)f->head);
    assert_int_equal(value.data[value.len - 1], (uint8_t)f->head);
    assert_true(store_delete(f->store, f->tree, slice_of(key, 8)));
    f->head++;
    assert_int_equal(store_trim(f->store), HF_OK);
}

static void fill(struct fifo *f, uint64_t count)
{
    while (f->tail - f->head < count) {
        push(f);
    }
}

static void drain(struct fifo *f)
{
    while (f->head < f->tail) {
        pop(f);
    }
}

static void what_fits_never_reaches_lmdb(void **state)
{
    /* 4,072 bytes are one part of a larger body. */
    static const uint32_t shapes[][2] = {
        {150, 20000}, {1100, 20000}, {4072, 10000}, {65000, 600}};
    struct fifo *f = *state;
    uint64_t before = store_filed_writes_total(f->store);

    for (size_t i = 0; i < sizeof shapes / sizeof shapes[0]; i++) {
        f->value_bytes = shapes[i][0];
        fill(f, shapes[i][1]);
        for (uint32_t n = 0; n < shapes[i][1]; n++) {
            pop(f);
            push(f);
        }
        drain(f);
        assert_int_equal(store_filed_writes_total(f->store), before);
    }
}

static void a_backlog_stays_within_the_buffer(void **state)
{
    struct fifo *f = *state;

    for (int i = 0; i < 1000; i++) {
        push(f);
        assert_true(store_buffered_bytes(f->store) <= BUFFER_BYTES);
    }
    assert_int_equal(store_buffered_bytes(f->store) + store_spilled_bytes(f->store),
                     1000 * 65536);
    drain(f);
    assert_int_equal(store_commit(f->store), HF_OK);
    assert_int_equal(store_spilled_bytes(f->store), 0);
}

/* Between two steps, eight times as much arrives as a step writes. */
static void draining_ends_under_load_in_short_steps(void **state)
{
    struct fifo *f = *state;
    uint64_t first;

    fill(f, 600);
    first = f->tail;
    while (store_shed(f->store) > 0) {
        for (int i = 0; i < 64; i++) {
            uint64_t before = store_buffered_bytes(f->store);

            push(f);
            assert_true(store_buffered_bytes(f->store) + MIB / 2 > before);
            pop(f);
        }
        assert_true(f->tail - first < 300);
    }
    assert_true(store_buffered_bytes(f->store) <= STORE_SHED_BYTES);

    assert_int_equal(store_commit(f->store), HF_OK);
    drain(f);
    fill(f, 600);
    assert_int_equal(store_spilled_bytes(f->store), 0);
}

static void a_checkpoint_waits_only_while_that_saves_writes(void **state)
{
    const struct checkpoint_facts busy = {.buffered_bytes = 64 * MIB,
                                          .log_bytes = 100 * MIB,
                                          .checkpoint_bytes = 128 * MIB,
                                          .checkpoint_ms = 5000};
    struct checkpoint_facts f = busy;

    (void)state;
    assert_true(checkpoint_should_wait(&f));
    f.spilled_bytes = 10 * MIB;
    f.waited_ms = 14999;
    assert_true(checkpoint_should_wait(&f));
    f.waited_ms = 15000;
    assert_false(checkpoint_should_wait(&f));

    f = busy;
    f.log_bytes = 512 * MIB;
    assert_false(checkpoint_should_wait(&f));
    f = busy;
    f.buffered_bytes = 10 * MIB;
    assert_false(checkpoint_should_wait(&f));
    f = busy;
    f.spilled_bytes = 36 * MIB;
    assert_false(checkpoint_should_wait(&f));
    f = busy;
    f.buffered_bytes = f.log_bytes = MIB;
    assert_false(checkpoint_should_wait(&f));
}

static void a_backlog_need_not_overflow_the_buffer_again(void **state)
{
    struct checkpoint_facts f = {.buffered_bytes = 32 * MIB,
                                 .log_bytes = 32 * MIB,
                                 .grown_bytes = 32 * MIB,
                                 .checkpoint_bytes = 128 * MIB,
                                 .checkpoint_ms = 5000};

    (void)state;
    assert_true(
        checkpoint_should_wait(&f)); /* This may be a burst that fits the buffer. */
    f.was_backlog = true;
    assert_false(checkpoint_should_wait(&f));
    assert_true(checkpoint_may_follow_log(&f));
    f.grown_bytes = 64 * MIB;
    assert_false(checkpoint_may_follow_log(&f));
    f.grown_bytes = MIB; /* Consumers keep up again. */
    assert_true(checkpoint_should_wait(&f));
    assert_false(checkpoint_sees_backlog(&f));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_fits_never_reaches_lmdb, setup, teardown),
        cmocka_unit_test_setup_teardown(a_backlog_stays_within_the_buffer, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(draining_ends_under_load_in_short_steps, setup,
                                        teardown),
        cmocka_unit_test(a_checkpoint_waits_only_while_that_saves_writes),
        cmocka_unit_test(a_backlog_need_not_overflow_the_buffer_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
