/* test_later_record.c: a log in which a later version wrote is refused and left as it
 * is; only what has a wrong checksum is torn or damaged. */
#include "proto/bytes.h"
#include "proto/later_version.h"
#include "raftlog/log/scan.h"
#include "raftlog/log/wal.h"
#include "tests/lib/raise.h"
#include "tests/lib/simdisk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define LOG_ID  0x5eed
#define ENTRIES 4u
#define BYTES   64u /* of each entry's payload */

/* What a later version may do to a record that this one never does. */
enum change { NEW_VERSION, NEW_TYPE, NEW_GROUP, CHANGES };

static char why[512];

static void ignore(void *ctx)
{
    (void)ctx;
}

static int open_log(struct simdisk *d, struct wal **out)
{
    struct wal_config config = {.disk = simdisk_disk(d),
                                .log_id = LOG_ID,
                                .cache_bytes = 1 << 20,
                                .may_be_empty = true,
                                .events = {.stored = ignore}};

    why[0] = '\0';
    return wal_open(&config, out, why, sizeof why);
}

static void close_log(struct simdisk *d, struct wal *w)
{
    simdisk_abort(d);
    wal_close(w);
}

/* Entries of one synced write each. */
static void make_log(struct simdisk *d)
{
    struct wal *w;

    simdisk_init(d, 1);
    assert_int_equal(open_log(d, &w), HF_OK);
    for (uint64_t i = 1; i <= ENTRIES; i++) {
        assert_int_equal(wal_append(w, i, 1, RECORD_COMMAND, calloc(1, BYTES), BYTES),
                         HF_OK);
        wal_flush(w);
        simdisk_finish_write(d, HF_OK);
    }
    close_log(d, w);
}

/* Where an entry's record begins; 0 = the record that begins the segment. */
static size_t offset_of(uint64_t entry)
{
    return entry == 0 ? 0 : RECORD_SEGMENT_BYTES + (entry - 1) * record_bytes(BYTES);
}

static void change_record(struct simdisk *d, uint64_t entry, enum change change)
{
    uint8_t *at = simdisk_file(d, 1)->data + offset_of(entry);

    switch (change) {
    case NEW_VERSION:
        at[15]++;
        break;
    case NEW_TYPE:
        at[14] = 4;
        break;
    default:
        at[13] = 1;
        break;
    }
    raise_seal_record(at, LOG_ID, record_position(1, offset_of(entry)));
}

static void assert_refused(struct simdisk *d)
{
    size_t len = simdisk_file(d, 1)->len;
    uint8_t *before = malloc(len);
    struct wal *w;

    assert_non_null(before);
    memcpy(before, simdisk_file(d, 1)->data, len);
    assert_int_equal(open_log(d, &w), HF_E_VERSION_UNSUPPORTED);
    assert_non_null(strstr(why, LATER_VERSION));
    assert_int_equal(simdisk_file(d, 1)->len, len);
    assert_memory_equal(simdisk_file(d, 1)->data, before, len);
    free(before);
}

/* Any record may be the first one of the later version, also the one that begins the
 * segment. The rest is still of this version: a mixed log is possible. */
static void a_later_record_is_refused_and_kept(void **state)
{
    (void)state;
    for (uint64_t entry = 0; entry <= ENTRIES; entry++) {
        for (int change = 0; change < CHANGES; change++) {
            struct simdisk d;

            make_log(&d);
            assert_int_equal(scan_look(simdisk_disk(&d), LOG_ID, why, sizeof why),
                             HF_OK);
            change_record(&d, entry, (enum change)change);
            assert_refused(&d);
            why[0] = '\0';
            assert_int_equal(scan_look(simdisk_disk(&d), LOG_ID, why, sizeof why),
                             HF_E_VERSION_UNSUPPORTED);
            assert_non_null(strstr(why, LATER_VERSION));
            simdisk_done(&d);
        }
    }
}

/* The checksum is wrong: a torn write, whatever its version says. */
static void a_torn_later_record_is_cut(void **state)
{
    struct simdisk d;
    struct wal *w;

    (void)state;
    make_log(&d);
    change_record(&d, ENTRIES, NEW_VERSION);
    simdisk_file(&d, 1)->data[offset_of(ENTRIES) + RECORD_HEADER_BYTES] ^= 1;
    assert_int_equal(scan_look(simdisk_disk(&d), LOG_ID, why, sizeof why), HF_OK);
    assert_int_equal(open_log(&d, &w), HF_OK);
    assert_int_equal(wal_last(w), ENTRIES - 1);
    close_log(&d, w);
    simdisk_done(&d);
}

/* A damaged place with only later records behind it, which say that it had been
 * durable: nothing is cut, and the version that knows them shall judge. */
static void later_records_testify(void **state)
{
    struct simdisk d;

    (void)state;
    make_log(&d);
    change_record(&d, 3, NEW_VERSION);
    change_record(&d, 4, NEW_VERSION);
    simdisk_file(&d, 1)->data[offset_of(2) + RECORD_HEADER_BYTES] ^= 1;
    assert_refused(&d);
    simdisk_done(&d);
}

/* It belongs to another log, whatever its version. */
static void a_foreign_later_log_is_not_cut(void **state)
{
    struct simdisk d;
    struct wal *w;
    uint8_t *at;

    (void)state;
    make_log(&d);
    at = simdisk_file(&d, 1)->data;
    at[15]++;
    bytes_put_u64(at + RECORD_HEADER_BYTES, LOG_ID + 1);
    raise_seal_record(at, LOG_ID + 1, record_position(1, 0));
    assert_int_equal(open_log(&d, &w), HF_E_CORRUPT);
    assert_non_null(strstr(why, "another log"));
    assert_int_equal(simdisk_file(&d, 1)->len, offset_of(ENTRIES + 1));
    simdisk_done(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_later_record_is_refused_and_kept),
        cmocka_unit_test(a_torn_later_record_is_cut),
        cmocka_unit_test(later_records_testify),
        cmocka_unit_test(a_foreign_later_log_is_not_cut),
    };

    return cmocka_run_group_tests_name("later_record", tests, NULL, NULL);
}
