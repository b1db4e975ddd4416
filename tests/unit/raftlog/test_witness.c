/* test_witness.c: a disk that went back in time is told from one that only started
 * again. */
#include "raftlog/node/members/witness.h"
#include "tests/lib/simdisk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define DISK   77
#define LOG_ID 5

static enum witness_verdict hear(struct witness *w, uint64_t run, uint64_t start_term,
                                 uint64_t start_last, uint64_t term, uint64_t held,
                                 int64_t now_ms)
{
    struct standing s = {.run = run,
                         .start_term = start_term,
                         .start_last = start_last,
                         .term = term,
                         .held = held};

    return witness_hear(w, DISK, &s, now_ms, now_ms);
}

/* A process that starts again on its disk knows at least what it told; so it may do as
 * often as it likes. */
static void a_restart_is_sound(void **state)
{
    struct witness w = {.generation = 0};
    uint64_t run;

    (void)state;
    for (run = 1; run < 20; run++) {
        assert_int_equal(hear(&w, run, run, 10 * run, run, 10 * run, 0), WITNESS_SOUND);
        assert_int_equal(hear(&w, run, run, 10 * run, run + 1, 10 * run + 10, 0),
                         WITNESS_SOUND);
    }
}

/* One entry less, or one term less, than it told: it forgot, and stays refused however
 * far it comes. */
static void a_disk_that_went_back_is_refused(void **state)
{
    struct witness w = {.generation = 0};

    (void)state;
    assert_int_equal(hear(&w, 1, 3, 90, 4, 100, 0), WITNESS_SOUND);
    assert_int_equal(hear(&w, 2, 4, 99, 4, 99, 10), WITNESS_FORGOT);
    assert_int_equal(hear(&w, 2, 4, 99, 9, 999, 20), WITNESS_FORGOT);
    assert_int_equal(hear(&w, 3, 3, 100, 3, 100, 30), WITNESS_FORGOT);
    assert_int_equal(hear(&w, 4, 4, 100, 4, 100, 40), WITNESS_SOUND);
}

/* What a leader saw acknowledged counts before the disk says it itself. */
static void acknowledged_entries_count(void **state)
{
    struct witness w = {.generation = 0};

    (void)state;
    assert_int_equal(hear(&w, 1, 1, 0, 1, 10, 0), WITNESS_SOUND);
    witness_acknowledged(&w, DISK, 20);
    witness_acknowledged(&w, DISK, 15);
    assert_int_equal(hear(&w, 2, 1, 19, 1, 10, 0), WITNESS_FORGOT);
    assert_int_equal(hear(&w, 3, 1, 20, 1, 10, 0), WITNESS_SOUND);
}

/* A copy that is as new as the original, in a second process: the first one goes on
 * hearing and speaking, and the copy is refused. Last words of a process that ended are
 * no such thing, however late they come. */
static void a_second_process_is_refused(void **state)
{
    struct witness w = {.generation = 0};
    const struct standing old = {
        .run = 1, .start_term = 1, .start_last = 10, .term = 1, .held = 10};

    (void)state;
    assert_int_equal(hear(&w, 1, 1, 10, 1, 10, 0), WITNESS_SOUND);
    assert_int_equal(hear(&w, 2, 1, 10, 1, 10, 1000), WITNESS_SOUND);
    assert_int_equal(witness_hear(&w, DISK, &old, 1000, 90000), WITNESS_SOUND);
    assert_int_equal(hear(&w, 2, 1, 10, 1, 10, 90001), WITNESS_SOUND);
    assert_int_equal(witness_hear(&w, DISK, &old, 1001, 90002), WITNESS_SOUND);
    assert_int_equal(hear(&w, 2, 1, 10, 1, 10, 90003), WITNESS_TWICE);
    assert_int_equal(hear(&w, 1, 1, 10, 1, 11, 90004), WITNESS_SOUND);
}

static void save(struct witness *w, struct simdisk *d, uint64_t log_id)
{
    uint8_t bytes[WITNESS_BYTES_MAX];
    size_t len = witness_encode(w, log_id, bytes);

    assert_int_equal(witness_write(simdisk_disk(d), bytes, len), HF_OK);
}

/* The memory survives a restart; with one damaged copy it is an older one, and a memory
 * of another disk is none. */
static void it_is_there_after_a_restart(void **state)
{
    struct witness w = {.generation = 0};
    struct simdisk d;

    (void)state;
    simdisk_init(&d, 1);
    assert_int_equal(witness_load(&w, simdisk_disk(&d), LOG_ID), HF_OK);
    assert_int_equal(hear(&w, 1, 1, 0, 1, 10, 0), WITNESS_SOUND);
    save(&w, &d, LOG_ID);
    assert_false(w.changed);
    witness_acknowledged(&w, DISK, 20);
    assert_true(w.changed);
    save(&w, &d, LOG_ID);
    assert_int_equal(witness_load(&w, simdisk_disk(&d), LOG_ID), HF_OK);
    assert_int_equal(witness_find(&w, DISK)->held, 20);
    assert_int_equal(hear(&w, 1, 1, 0, 1, 21, 0), WITNESS_SOUND);
    assert_int_equal(hear(&w, 2, 1, 20, 1, 20, 0), WITNESS_FORGOT);

    d.slots[DISK_SLOT_WITNESS][0].data[40] ^= 1;
    assert_int_equal(witness_load(&w, simdisk_disk(&d), LOG_ID), HF_OK);
    assert_int_equal(witness_find(&w, DISK)->held, 10);
    assert_int_equal(witness_load(&w, simdisk_disk(&d), LOG_ID + 1), HF_OK);
    assert_null(witness_find(&w, DISK));
    simdisk_done(&d);
}

/* More disks than there are places: the one that was silent longest is forgotten. */
static void the_silent_go_first(void **state)
{
    struct witness w = {.generation = 0};
    struct standing s = {.run = 1, .held = 5};
    uint64_t id;

    (void)state;
    for (id = 1; id <= MEMBERS_MAX + 1; id++) {
        assert_int_equal(witness_hear(&w, id, &s, 0, (int64_t)id), WITNESS_SOUND);
    }
    assert_null(witness_find(&w, 1));
    for (id = 2; id <= MEMBERS_MAX + 1; id++) {
        assert_non_null(witness_find(&w, id));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restart_is_sound),
        cmocka_unit_test(a_disk_that_went_back_is_refused),
        cmocka_unit_test(acknowledged_entries_count),
        cmocka_unit_test(a_second_process_is_refused),
        cmocka_unit_test(it_is_there_after_a_restart),
        cmocka_unit_test(the_silent_go_first),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
