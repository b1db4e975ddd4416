/* test_group_review.c: a receive meets a group that no FIRE has reviewed since the queue got
 * stricter attributes. Group "z" is first in the line, and last in the review. */
#include "tests/unit/raftlog/group_rig.h"

#include <stdio.h>

#define PER_GROUP "max_inflight_per_group"

static struct op_receive_reply *receive(struct rig *r, bool independent)
{
    struct slice queue = slice_text("q");
    struct op_request request = {
        .op = OP_RECEIVE,
        .receive = {
            .queues = &queue, .queue_count = 1, .max = 1, .independent = independent}};
    struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    return &reply->receive;
}

static void add_other_groups(struct rig *r)
{
    char name[16];

    r->now_ms += 2;
    for (unsigned i = 0; i < LIMIT_FIRE; i++) {
        (void)snprintf(name, sizeof name, "a%u", i);
        put(r, name, "a");
    }
}

/* Returns the id of the ready message behind the leased ones. */
static uint64_t lower_limit(struct rig *r, int leased, int limit, bool independent)
{
    uint64_t id;

    assert_int_equal(rig_set(r, "q", PER_GROUP, leased + 1), HF_OK);
    for (int i = 0; i < leased; i++) {
        put(r, "z", "z");
        assert_int_equal(receive(r, independent)->count, 1);
    }
    id = put(r, "z", "z");
    add_other_groups(r);
    assert_int_equal(rig_set(r, "q", PER_GROUP, limit), HF_OK);
    return id;
}

static void a_group_at_the_new_limit_is_skipped(void **state)
{
    lower_limit(*state, 2, 2, false);
    assert_string_equal(take(*state, 1, NULL), "a");
}

static void an_independent_group_is_skipped(void **state)
{
    lower_limit(*state, 1, 1, true);
    assert_string_equal(take(*state, 1, NULL), "a");
}

static void a_group_whose_old_rate_returns_waits_again(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "rate_period", 60000), HF_OK);
    assert_int_equal(rig_set(r, "q", "group_rate", 1), HF_OK);
    put(r, "z", "z");
    put(r, "z", "z");
    put(r, "a", "a");
    settle(r, SETTLE_ACK, receive(r, false)->messages, -1);
    assert_int_equal(rig_set(r, "q", "group_rate", 60), HF_OK);
    assert_int_equal(rig_set(r, "q", "rate_burst", 100), HF_OK);
    r->now_ms += 2000;
    (void)rig_fire_due(r);
    assert_int_equal(rig_set(r, "q", "group_rate", 1), HF_OK);
    assert_string_equal(take(r, 2, NULL), "a");
    r->now_ms += 60000;
    (void)rig_fire_due(r);
    assert_string_equal(take(r, 1, NULL), "z");
}

/* Below level 6, the other cases still deliver from the group. */
static void expect_skipped_from_level_6(struct rig *r)
{
    assert_string_equal(take(r, 1, NULL), machine_level(r->machine) >= 6 ? "a" : "z");
}

static void a_group_above_the_new_limit(void **state)
{
    lower_limit(*state, 3, 2, false);
    expect_skipped_from_level_6(*state);
}

static void a_fair_group(void **state)
{
    assert_int_equal(rig_set_text(*state, "q", "fair", "group"), HF_OK);
    lower_limit(*state, 1, 1, true);
    expect_skipped_from_level_6(*state);
}

static void a_group_that_a_parked_message_now_blocks(void **state)
{
    struct rig *r = *state;

    put(r, "z", "z");
    put(r, "z", "z");
    settle(r, SETTLE_PARK, receive(r, false)->messages, -1);
    add_other_groups(r);
    assert_int_equal(rig_set_text(r, "q", "on_group_dead", "block"), HF_OK);
    expect_skipped_from_level_6(r);
}

static void taking_by_id(void **state)
{
    struct rig *r = *state;
    struct op_request request = {.op = OP_MODIFY,
                                 .modify = {.queue = slice_text("q"),
                                            .kind = MODIFY_TAKE,
                                            .has_id = true,
                                            .id.low = lower_limit(r, 1, 1, false),
                                            .lease = {true, 5000}}};

    assert_int_equal(rig_apply(r, &request)->error.status,
                     machine_level(r->machine) >= 6 ? HF_E_INVALID_ARGUMENT : HF_OK);
}

#define BOTH_LEVELS(name)                                                              \
    rig_test_at(5, name, setup_q, rig_teardown_sound),                                 \
        cmocka_unit_test_setup_teardown(name, setup_q, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOTH_LEVELS(a_group_at_the_new_limit_is_skipped),
        BOTH_LEVELS(an_independent_group_is_skipped),
        BOTH_LEVELS(a_group_whose_old_rate_returns_waits_again),
        BOTH_LEVELS(a_group_above_the_new_limit),
        BOTH_LEVELS(a_fair_group),
        BOTH_LEVELS(a_group_that_a_parked_message_now_blocks),
        BOTH_LEVELS(taking_by_id),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
