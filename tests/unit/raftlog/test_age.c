/* test_age.c: the oldest message is found among any number of ranks. */
#include "tests/unit/raftlog/queue_rig.h"

/* More than one FIRE can index. */
#define RANKS (2 * LIMIT_FIRE)

static uint64_t send_ranked(struct rig *r, uint32_t rank)
{
    struct op_send_entry entry = {
        .body = slice_text("x"), .has_rank = true, .rank = rank};

    return send_one(r, "q", entry);
}

/* The least urgent message is a minute older than the others. Returns its id. */
static uint64_t fill(struct rig *r)
{
    uint64_t oldest;

    assert_int_equal(rig_create(r, "q"), HF_OK);
    oldest = send_ranked(r, UINT32_MAX);
    r->now_ms += 60000;
    for (uint32_t rank = 0; rank < RANKS; rank++) {
        (void)send_ranked(r, rank);
        rig_fresh(r);
    }
    r->now_ms += 1000;
    return oldest;
}

static bool is_there(struct rig *r, uint64_t id)
{
    struct op_request get = {
        .op = OP_MODIFY,
        .modify = {.queue = slice_text("q"),
                   .kind = MODIFY_FIRE_NOW, /* changes nothing that is ready */
                   .has_id = true,
                   .id.low = id}};

    return rig_apply(r, &get)->error.status != HF_E_MESSAGE_NOT_FOUND;
}

static void make_full(struct rig *r)
{
    assert_int_equal(rig_set(r, "q", "max_messages", RANKS + 1), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "on_full", "delete_oldest"), HF_OK);
}

static void a_full_queue_loses_its_oldest_message(void **state)
{
    struct rig *r = *state;
    uint64_t oldest = fill(r);

    make_full(r);
    assert_int_equal(rig_stats(r, "q")->oldest_ready_ms, 61000);
    for (uint64_t id = oldest; id < oldest + 40; id++) {
        assert_true(is_there(r, id));
        (void)send_ranked(r, 5000);
        assert_false(is_there(r, id));
    }
    assert_int_equal(rig_stats(r, "q")->oldest_ready_ms, 1000);
}

static void the_retention_reaches_every_rank(void **state)
{
    struct rig *r = *state;
    uint64_t oldest = fill(r);

    assert_int_equal(rig_set(r, "q", "retention", 100000), HF_OK);
    assert_int_equal(rig_stats(r, "q")->first_deletion_ms, r->now_ms + 39000);
    r->now_ms += 39000;
    (void)rig_fire_due(r);
    assert_false(is_there(r, oldest));
    assert_int_equal(rig_stats(r, "q")->ready, RANKS);
}

static void a_purge_leaves_no_age(void **state)
{
    struct rig *r = *state;
    struct op_request purge = {.op = OP_QUEUE_PURGE,
                               .queue_purge.queue = slice_text("q")};

    (void)fill(r);
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    (void)send_ranked(r, 100);
    r->now_ms += 5;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->oldest_ready_ms, 5);
}

static void a_purge_by_age_looks_at_the_ranks_in_steps(void **state)
{
    struct rig *r = *state;
    uint64_t oldest = fill(r);
    struct op_request purge = {
        .op = OP_QUEUE_PURGE,
        .queue_purge = {.queue = slice_text("q"), .before = {true, r->now_ms - 2000}}};
    uint32_t steps = 0;

    do {
        purge.queue_purge.cursor = rig_apply(r, &purge)->count.cursor;
        steps++;
    } while (purge.queue_purge.cursor.len > 0);
    assert_in_range(steps, 2, 3);
    assert_false(is_there(r, oldest));
    assert_int_equal(rig_stats(r, "q")->ready, RANKS);
}

static void messages_from_before_level_4_are_indexed(void **state)
{
    struct rig *r = *state;
    struct op_buffer log = {0};
    struct rig follower;
    uint64_t oldest;

    r->log = &log;
    oldest = fill(r);
    make_full(r);
    (void)send_ranked(r, 0);
    assert_true(is_there(r, oldest));
    assert_false(is_there(r, oldest + 1));

    rig_cross(r, 4);
    assert_in_range(rig_fire(r, 1), 1, LIMIT_FIRE);
    rig_verify(r);
    /* The index is half built: these messages are found both in it and by their rank. */
    assert_int_equal(rig_set(r, "q", "max_bytes", RANKS + 1), HF_OK);
    {
        struct op_send_entry large = {.body =
                                          slice_text("thirty bytes, so thirty leave.")};

        (void)send_one(r, "q", large);
        assert_int_equal(rig_stats(r, "q")->ready, RANKS + 2 - 30);
    }
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->oldest_ready_ms, 61000);
    (void)send_ranked(r, 0);
    assert_false(is_there(r, oldest));

    rig_open_at(&follower, 3);
    rig_replay(&follower, &log);
    assert_int_equal(rig_digest(&follower), rig_digest(r));
    rig_done(&follower);
    r->log = NULL;
    op_buffer_done(&log);
}

#define T(f)                 cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_full_queue_loses_its_oldest_message),
        T(the_retention_reaches_every_rank),
        T(a_purge_leaves_no_age),
        T(a_purge_by_age_looks_at_the_ranks_in_steps),
        FROM_LEVEL(3, messages_from_before_level_4_are_indexed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
