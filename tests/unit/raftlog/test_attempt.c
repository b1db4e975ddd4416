/* test_attempt.c: how long a receive is remembered under its attempt id, and in how
 * much room. */
#include "tests/lib/rig.h"

#include "proto/bytes.h"
#include "raftlog/machine/lease/attempt.h"
#include "tests/lib/test.h"

#define BATCH LIMIT_BATCH
/* As attempt.h says: key, head, and one entry per message. */
#define RECORD_BYTES (24u + 10u + 24u * BATCH)
#define PER_BUCKET   (LIMIT_ATTEMPT_BYTES / RECORD_BYTES)

static struct op_receive receive_as(uint32_t number)
{
    static struct slice name;
    static uint8_t id[ATTEMPT_ID_BYTES];

    name = slice_text("q");
    memset(id, 0, sizeof id);
    memcpy(id, &number, sizeof number);
    return (struct op_receive){.queues = &name,
                               .queue_count = 1,
                               .max = BATCH,
                               .attempt = slice_of(id, sizeof id)};
}

static bool is_known(struct rig *r, uint32_t number)
{
    struct op_receive receive = receive_as(number);

    return machine_knows_attempt(r->machine, &receive);
}

static struct op_receive_reply *take_all(struct rig *r, uint32_t number)
{
    struct op_request request = {.op = OP_RECEIVE, .receive = receive_as(number)};
    struct op_receive_reply *got = &rig_apply(r, &request)->receive;

    assert_int_equal(got->count, BATCH);
    return got;
}

static void give_back(struct rig *r, const struct op_receive_reply *got)
{
    struct op_settle_entry entries[BATCH];
    struct op_request request = {.op = OP_SETTLE};

    memset(entries, 0, sizeof entries);
    for (uint32_t i = 0; i < got->count; i++) {
        entries[i].receipt = got->messages[i].receipt;
    }
    request.settle = (struct op_settle){.queue = slice_text("q"),
                                        .kind = SETTLE_RELEASE,
                                        .entries = entries,
                                        .count = got->count};
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

/* Receives number `from` up to `to`, each given back at once: the hot loop. */
static void spin(struct rig *r, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        give_back(r, take_all(r, i));
        rig_fresh(r);
    }
}

static uint32_t remembered_as(struct rig *r, uint32_t key_bytes)
{
    static const uint8_t lowest[24] = {0, 0, 0, 0, 0, 0, 0, 1};
    struct store *store = r->machine->store;
    struct slice key;
    struct slice value;
    uint32_t count = 0;
    bool more =
        store_seek(store, TREE_ATTEMPT, slice_of(lowest, sizeof lowest), &key, &value);

    while (more) {
        count += key.len == key_bytes;
        more = store_next(store, TREE_ATTEMPT, &key, &value);
    }
    return count;
}

static uint32_t remembered(struct rig *r)
{
    return remembered_as(r, ATTEMPT_KEY_BYTES) + remembered_as(r, ATTEMPT_NUMBERED_KEY_BYTES);
}

static void create_and_fill(struct rig *r)
{
    assert_int_equal(rig_create(r, "q"), HF_OK);
    for (uint32_t i = 0; i < BATCH; i++) {
        (void)rig_send(r, "q", "x");
    }
}

/* in the time of one bucket three are filled. The last one and what is in the
 * present one are known, the rest is forgotten at once and swept; what is held is given
 * again, and a restart changes nothing. */
static void x02_a_hot_loop_shortens_the_memory(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    create_and_fill(r);
    spin(r, 0, PER_BUCKET);
    assert_true(is_known(r, 0));
    spin(r, PER_BUCKET, 2 * PER_BUCKET);
    assert_true(is_known(r, 0));
    spin(r, 2 * PER_BUCKET, 2 * PER_BUCKET + 1);
    assert_false(is_known(r, PER_BUCKET - 1));
    assert_true(is_known(r, PER_BUCKET));
    (void)rig_fire_due(r);
    assert_int_equal(remembered(r), PER_BUCKET + 1);
    got = take_all(r, 7000000);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_true(is_known(r, PER_BUCKET));
    assert_true(slice_equal(take_all(r, 7000000)->messages[0].receipt,
                            got->messages[0].receipt));
    /* And in time as ever, counted from the bucket that began early. */
    r->now_ms += 2 * LIMIT_ACK_MEMORY_MS;
    (void)rig_fire_due(r);
    assert_false(is_known(r, 7000000));
    assert_int_equal(remembered(r), 0);
    rig_verify(r);
}

static void numbered_records_are_remembered_alike(void **state)
{
    x02_a_hot_loop_shortens_the_memory(state);
}

static void expect_known_below(struct rig *r, uint32_t end)
{
    for (uint32_t i = 0; i < end + 10; i++) {
        assert_int_equal(is_known(r, i), i < end);
    }
}

/* Level 4 numbers new records. The others stay known, in their bucket and the next one, and an id
 * that is used again keeps its one record. A restart changes neither answers nor the state. */
static void attempts_are_known_across_level_4(void **state)
{
    struct rig *r = *state;
    struct op_buffer log = {0};
    uint64_t digest;

    r->log = &log;
    r->now_ms += 2 * LIMIT_ACK_MEMORY_MS - r->now_ms % LIMIT_ACK_MEMORY_MS - 1;
    create_and_fill(r);
    spin(r, 0, 10);
    assert_int_equal(remembered_as(r, ATTEMPT_KEY_BYTES), 10);
    rig_cross(r, 4);
    spin(r, 5, 20);
    rig_checkpoint(r);
    spin(r, 15, 30);
    assert_int_equal(remembered_as(r, ATTEMPT_KEY_BYTES), 10);
    assert_int_equal(remembered_as(r, ATTEMPT_NUMBERED_KEY_BYTES), 20);
    r->now_ms++; /* the next bucket */
    spin(r, 25, 40);
    assert_int_equal(remembered(r), 45);
    expect_known_below(r, 40);
    digest = rig_digest(r);

    r->log = NULL;
    rig_reopen(r);
    rig_replay(r, &log);
    assert_int_equal(rig_digest(r), digest);
    rig_checkpoint(r);
    rig_reopen(r);
    expect_known_below(r, 40);
    op_buffer_done(&log);
}

/* A full index gives every serial number back, and hardly any for an id that it does not have. */
static void a_full_index_finds_every_record(void **state)
{
    struct attempt_index index = {0};
    uint8_t id[ATTEMPT_ID_BYTES] = {0};
    uint32_t wrong = 0;

    (void)state;
    attempt_index_reset(&index, 1, 12345);
    for (uint32_t serial = 1; serial <= ATTEMPT_SERIAL_MAX; serial++) {
        bytes_put_u32(id + 4, serial);
        assert_int_equal(attempt_index_add(&index, 1 + serial % 7, id, serial), HF_OK);
    }
    assert_int_equal(attempt_index_add(&index, 9, id, 1), HF_E_CORRUPT);
    for (uint32_t serial = 1; serial <= 2 * ATTEMPT_SERIAL_MAX; serial++) {
        struct attempt_probe probe;
        uint32_t next;

        bytes_put_u32(id + 4, serial);
        probe = attempt_index_probe(&index, 1 + serial % 7, id);
        while ((next = attempt_index_next(&index, &probe)) != serial && next != 0) {
            wrong++;
        }
        assert_int_equal(next, serial <= ATTEMPT_SERIAL_MAX ? serial : 0);
    }
    assert_in_range(wrong, 0, ATTEMPT_SERIAL_MAX / 1000);
    attempt_index_done(&index);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_at(3, x02_a_hot_loop_shortens_the_memory, rig_setup, rig_teardown),
        cmocka_unit_test_setup_teardown(numbered_records_are_remembered_alike,
                                        rig_setup, rig_teardown),
        rig_test_from(3, attempts_are_known_across_level_4, rig_setup,
                      rig_teardown_sound),
        cmocka_unit_test(a_full_index_finds_every_record),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
