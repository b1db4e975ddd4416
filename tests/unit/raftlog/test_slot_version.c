/* test_slot_version.c: a copy of a slot that a later version wrote is told from a
 * damaged one. */
#include "raftlog/log/identity.h"
#include "raftlog/log/snapmark.h"
#include "raftlog/log/vote.h"
#include "raftlog/node/members/witness.h"
#include "tests/lib/raise.h"
#include "tests/lib/simdisk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define LOG_ID 79

struct slot_case {
    enum disk_slot slot;
    enum slot_version (*version)(const uint8_t *data, size_t len);
    void (*raise)(uint8_t *data, size_t len);
    bool magic_summed; /* the checksum of version 1 covers the magic */
};

static const struct slot_case cases[] = {
    {DISK_SLOT_VOTE, vote_version, raise_magic, false},
    {DISK_SLOT_WITNESS, witness_version, raise_magic, false},
    {DISK_SLOT_SNAPSHOT, snapmark_version, raise_magic, true},
    {DISK_SLOT_SNAPSHOT, snapmark_version, raise_membership, true},
    {DISK_SLOT_IDENTITY, identity_version, raise_identity, true},
};

#define CASES (sizeof cases / sizeof cases[0])

/* One copy of each, as this version writes it. */
static void write_slots(struct simdisk *d)
{
    struct disk disk = simdisk_disk(d);
    struct snapshot_mark mark = {.index = 5, .term = 2, .membership_index = 1};
    struct witness witness = {.generation = 1};
    struct snapmark snapmark = {0};
    struct identity identity;
    struct vote vote;
    uint8_t data[WITNESS_BYTES_MAX];
    char why[256];

    simdisk_init(d, 1);
    assert_int_equal(vote_open(&vote, disk, LOG_ID, why, sizeof why), HF_OK);
    assert_int_equal(vote_write(&vote, 2, 1, true), HF_OK);
    assert_int_equal(membership_add(&mark.membership, 1, "n1", MEMBER_VOTER), HF_OK);
    assert_int_equal(snapmark_open(&snapmark, disk, LOG_ID, 5, why, sizeof why), HF_OK);
    assert_int_equal(snapmark_write(&snapmark, &mark, 1, false), HF_OK);
    witness_acknowledged(&witness, 7, 3);
    assert_int_equal(witness_write(disk, data, witness_encode(&witness, LOG_ID, data)),
                     HF_OK);
    assert_int_equal(identity_open(&disk, "c", 1, &identity, why, sizeof why), HF_OK);
}

static void a_raised_copy_is_of_a_later_version(void **state)
{
    (void)state;
    for (size_t i = 0; i < CASES; i++) {
        const struct slot_case *c = &cases[i];
        struct simdisk d;
        struct simdisk_slot *slot;

        write_slots(&d);
        slot = &d.slots[c->slot][0];
        assert_int_equal(c->version(slot->data, slot->len), SLOT_NOT_LATER);
        c->raise(slot->data, slot->len);
        assert_int_equal(c->version(slot->data, slot->len), SLOT_LATER);
        /* Whatever follows the checksum, and however much. */
        memset(slot->data + slot->len, 0xee, 2000);
        if (c->raise == raise_magic) {
            slot->len += 2000;
            slot->data[3]--;
            raise_magic(slot->data, slot->len);
            assert_int_equal(c->version(slot->data, slot->len), SLOT_LATER);
        }
        simdisk_done(&d);
    }
}

/* One flipped bit never makes a later version of a copy: of a magic that is not summed
 * up it may look so, which counts only in both copies. */
static void a_flipped_bit_is_no_later_version(void **state)
{
    (void)state;
    for (size_t i = 0; i < CASES; i++) {
        const struct slot_case *c = &cases[i];
        struct simdisk d;
        struct simdisk_slot *slot;

        write_slots(&d);
        slot = &d.slots[c->slot][0];
        for (size_t bit = 0; bit < 8 * slot->len; bit++) {
            bool in_version = !c->magic_summed && bit / 8 == 3;

            slot->data[bit / 8] ^= (uint8_t)(1u << bit % 8);
            assert_int_equal(c->version(slot->data, slot->len),
                             in_version ? SLOT_PERHAPS_LATER : SLOT_NOT_LATER);
            slot->data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        }
        for (size_t len = 0; len < slot->len; len++) {
            assert_int_equal(c->version(slot->data, len), SLOT_NOT_LATER);
        }
        simdisk_done(&d);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_raised_copy_is_of_a_later_version),
        cmocka_unit_test(a_flipped_bit_is_no_later_version),
    };

    return cmocka_run_group_tests_name("slot_version", tests, NULL, NULL);
}
