/* test_bundle_levels.c: bundles at level 7. They are in the queue "q", and their parts in "p". */
#include "raftlog/machine/bundle/bundle.h"
#include "tests/unit/raftlog/frozen_rig.h"

#define HOUR_MS 3600000LL

static int open_bundle(struct rig *r, const char *name, enum bundle_on_dead on_dead)
{
    return STATUS_OF(r, BUNDLE_OPEN, bundle_open, .queue = slice_text("q"),
                     .bundle = slice_text(name), .on_dead = on_dead,
                     .close_within_ms = HOUR_MS);
}

static void open_with_parts(struct rig *r, const char *name, uint32_t count)
{
    const struct op_send_entry part = {.body = slice_text("part"),
                                       .bundle = slice_text(name),
                                       .bundle_queue = slice_text("q")};

    assert_int_equal(open_bundle(r, name, ON_DEAD_WAIT), HF_OK);
    for (uint32_t i = 0; i < count; i++) {
        (void)send_one(r, "p", part);
    }
}

static void reject_part(struct rig *r)
{
    assert_int_equal(
        rig_settle(r, "p", SETTLE_REJECT, take_next(r, "p"), -1)->error.status, HF_OK);
}

static void cancel(struct rig *r, const char *name)
{
    MUST(r, BUNDLE_CANCEL, bundle_cancel, .queue = slice_text("q"),
         .bundle = slice_text(name));
}

static struct bundle stored(struct rig *r, const char *name)
{
    struct queue *q = queue_find(&r->machine->queues, slice_text("q"));
    struct bundle b;

    assert_true(bundle_find(r->machine, q, slice_text(name), &b));
    return b;
}

static void success_cannot_be_required_below_level_8(void **state)
{
    struct rig *r = *state;

    assert_int_equal(open_bundle(r, "b", ON_DEAD_REQUIRE_SUCCESS), HF_E_UNSUPPORTED);
    rig_level(r, 8);
    assert_int_equal(open_bundle(r, "b", ON_DEAD_REQUIRE_SUCCESS), HF_OK);
}

static void a_cancel_leaves_dead_parts_below_level_8(void **state)
{
    struct rig *r = *state;

    open_with_parts(r, "old", 2);
    reject_part(r);
    cancel(r, "old");
    (void)rig_fire_due(r);
    expect_state(r, "p", 0, 0, 0, 1);

    rig_level(r, 8);
    open_with_parts(r, "new", 2);
    reject_part(r);
    cancel(r, "new");
    (void)rig_fire_due(r);
    expect_state(r, "p", 0, 0, 0, 1);
    assert_int_equal(stored(r, "new").removed, 2);
}

/* A chore that ran after the raise would remove the dead part. */
static void a_cancel_with_only_dead_parts_starts_no_chore_below_level_8(void **state)
{
    struct rig *r = *state;

    open_with_parts(r, "b", 1);
    reject_part(r);
    cancel(r, "b");
    assert_false(stored(r, "b").is_cancelling);
    rig_level(r, 8);
    (void)rig_fire_due(r);
    expect_state(r, "p", 0, 0, 0, 1);
}

static void cancel_while_part_is_frozen(struct rig *r, const char *name)
{
    open_with_parts(r, name, 1);
    FREEZE(r, queue, "p");
    cancel(r, name);
    (void)rig_fire_due(r);
    THAW(r, queue, "p");
    (void)rig_fire_due(r);
}

static void a_cancel_misses_the_parts_in_a_frozen_queue_below_level_8(void **state)
{
    struct rig *r = *state;

    cancel_while_part_is_frozen(r, "old");
    expect_state(r, "p", 1, 0, 0, 0);
    rig_level(r, 8);
    cancel_while_part_is_frozen(r, "new");
    expect_state(r, "p", 1, 0, 0, 0);
    assert_int_equal(stored(r, "new").removed, 1);
}

/* Apply a FIRE that has the budget for one record. */
static void fire_one(struct rig *r)
{
    const uint32_t queue = queue_of(r, "q").number;
    uint8_t body[COMMAND_FIRE_BYTES(1)];
    const struct command fire = {
        .type = COMMAND_FIRE,
        .body = slice_of(body, command_pack_fire(1, &queue, 1, body, sizeof body))};

    entry_reset(&r->entry);
    assert_int_equal(entry_add(&r->entry, &fire), HF_OK);
    entry_seal(&r->entry, r->now_ms);
    assert_int_equal(
        rig_apply_entry(r, slice_of(r->entry.buffer.data, r->entry.buffer.len)), HF_OK);
}

static void forgotten_parts_do_not_count_as_removed_below_level_8(void **state)
{
    struct rig *r = *state;

    open_with_parts(r, "b", 3);
    r->now_ms += HOUR_MS;
    (void)rig_fire_due(r);
    assert_int_equal(stored(r, "b").state, BUNDLE_ABANDONED);
    r->now_ms = stored(r, "b").deadline_ms;
    fire_one(r);
    assert_int_equal(stored(r, "b").pending, 2);
    assert_int_equal(stored(r, "b").removed, 0);

    rig_level(r, 8);
    fire_one(r);
    assert_int_equal(stored(r, "b").pending, 1);
    assert_int_equal(stored(r, "b").removed, 1);
}

#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q_and_p, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(7, success_cannot_be_required_below_level_8),
        AT_LEVEL(7, a_cancel_leaves_dead_parts_below_level_8),
        AT_LEVEL(7, a_cancel_with_only_dead_parts_starts_no_chore_below_level_8),
        AT_LEVEL(7, a_cancel_misses_the_parts_in_a_frozen_queue_below_level_8),
        AT_LEVEL(7, forgotten_parts_do_not_count_as_removed_below_level_8),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
