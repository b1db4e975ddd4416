/* test_lookup_levels.c: how older levels find a message by its id. */
#include "raftlog/machine/cost/steps.h"
#include "tests/unit/raftlog/queue_rig.h"

/* Lease one message more than a search visits. Returns the first id; the others follow it. */
static uint64_t lease_too_many(struct rig *r)
{
    struct op_send_entry entries[LIMIT_BATCH];
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = entries, .count = LIMIT_BATCH}};
    const uint64_t first = rig_send(r, "q", "x");

    (void)take_next(r, "q");
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("x")};
    }
    for (uint32_t i = 0; i < LOOKUP_LEASES / LIMIT_BATCH; i++) {
        assert_int_equal(rig_apply(r, &send)->error.status, HF_OK);
        assert_int_equal(rig_receive(r, "q", LIMIT_BATCH)->count, LIMIT_BATCH);
        rig_fresh(r);
    }
    return first;
}

static void a_transaction_searches_further_for_its_revokes_from_level_7(void **state)
{
    struct rig *r = *state;
    const uint64_t first = lease_too_many(r);
    struct op_cancel cancels[] = {
        {.has_id = true, .id.low = first + LOOKUP_LEASES, .revoke = true},
        {.has_id = true, .id.low = first, .revoke = true}};
    struct op_tx_item items[] = {
        {.queue = slice_text("q"), .kind = TX_CANCEL, .cancel = &cancels[0]},
        {.queue = slice_text("q"), .kind = TX_CANCEL, .cancel = &cancels[1]}};
    const struct op_request tx = {.op = OP_TX, .tx = {.items = items, .count = 2}};

    assert_int_equal(rig_apply(r, &tx)->error.status, HF_E_IN_FLIGHT);
    expect_state(r, "q", 0, LOOKUP_LEASES + 1, 0, 0);
    rig_cross(r, 7);
    assert_int_equal(rig_apply(r, &tx)->error.status, HF_OK);
    expect_state(r, "q", 0, LOOKUP_LEASES - 1, 0, 0);
}

static void an_error_names_the_queue_of_any_dead_letter_below_level_8(void **state)
{
    struct rig *r = *state;
    const struct op_request cancel = {.op = OP_MODIFY,
                                      .modify = {.queue = slice_text("p"),
                                                 .kind = MODIFY_CANCEL,
                                                 .has_id = true,
                                                 .id.low = rig_send(r, "q", "x")}};
    const struct op_error *error;

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    assert_int_equal(
        rig_settle(r, "q", SETTLE_REJECT, take_next(r, "q"), -1)->error.status, HF_OK);
    error = &rig_apply(r, &cancel)->error;
    assert_int_equal(error->status, HF_E_MESSAGE_NOT_FOUND);
    assert_true(slice_equal(error->moved_to, slice_text("dead")));
    rig_cross(r, 8);
    error = &rig_apply(r, &cancel)->error;
    assert_int_equal(error->status, HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(error->moved_to.len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(6, a_transaction_searches_further_for_its_revokes_from_level_7,
                      setup_q, rig_teardown_sound),
        rig_test_from(7, an_error_names_the_queue_of_any_dead_letter_below_level_8,
                      setup_q_and_p, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
