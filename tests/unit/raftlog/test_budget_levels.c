/* test_budget_levels.c: budgets at level 7, before data could give way to new messages. */
#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/state.h"
#include "tests/unit/raftlog/frozen_rig.h"

#define KIB          1024U
#define BUDGET_BYTES (UINT64_C(64) * KIB)
#define HOUR_MS      3600000LL

static void set_budget(struct rig *r, uint64_t bytes)
{
    MUST(r, POLICY_SET, policy_set, .pattern = slice_text("*"),
         .attributes = slice_text("\x80"), .max_total_bytes = bytes);
}

/* Send a message of 1 KiB, and return its error. */
static struct op_error send_kib(struct rig *r, const char *queue, bool reserve)
{
    static const uint8_t body[KIB];
    struct op_send_entry entry = {.body = slice_of(body, sizeof body)};
    const struct op_reply *reply =
        rig_apply(r, REQUEST(SEND, send, .queue = slice_text(queue), .entries = &entry,
                             .count = 1, .reserve = reserve));

    return reply->error.status != HF_OK ? reply->error : reply->send.results->error;
}

/* Send to "q" until the budget rejects a message. */
static void fill(struct rig *r, bool reserve)
{
    for (uint32_t sent = 0; send_kib(r, "q", reserve).status == HF_OK; sent++) {
        assert_true(sent < 2 * BUDGET_BYTES / KIB);
    }
}

static void a_full_budget_advises_purging_the_history_below_level_8(void **state)
{
    struct rig *r = *state;

    set_budget(r, BUDGET_BYTES);
    fill(r, false);
    assert_true(says(send_kib(r, "q", false).message, "purge the history of jobs"));
    rig_level(r, 8);
    assert_true(says(send_kib(r, "q", false).message, "delete messages, or ask"));
}

static void a_short_queue_gets_no_second_reserve_below_level_8(void **state)
{
    struct rig *r = *state;

    set_budget(r, BUDGET_BYTES);
    fill(r, true);
    assert_int_equal(send_kib(r, "p", true).status, HF_E_QUEUE_FULL);
    rig_level(r, 8);
    assert_int_equal(send_kib(r, "p", true).status, HF_OK);
}

static bool send_skips_budget(struct rig *r)
{
    struct machine *m = r->machine;

    m->activity.type = OP_SEND;
    const bool skips = budget_is_ample(m, queue_find(&m->queues, slice_text("q")));

    m->activity.type = 0;
    return skips;
}

/* Skipping the check changes a result only if one SEND adds more than budget.c estimates. No such
 * send is known, so this case asks for the decision itself. */
static void even_an_ample_budget_is_checked_for_each_message_below_level_8(void **state)
{
    struct rig *r = *state;

    set_budget(r, UINT64_C(1) << 40);
    assert_false(send_skips_budget(r));
    rig_level(r, 8);
    assert_true(send_skips_budget(r));
}

static void an_exceeded_budget_asks_for_no_purge_below_level_8(void **state)
{
    struct rig *r = *state;
    struct shortage shortage;

    assert_int_equal(rig_set(r, "q", "keep_finished", HOUR_MS), HF_OK);
    (void)rig_send(r, "q", "job");
    assert_int_equal(
        rig_settle(r, "q", SETTLE_ACK, take_next(r, "q"), -1)->error.status, HF_OK);
    set_budget(r, 1);
    assert_false(room_find_shortage(r->machine, 0, &shortage));
    rig_level(r, 8);
    assert_true(room_find_shortage(r->machine, 0, &shortage));
}

/* At level 7, a purge of the history leaves bundles alone, so it would free nothing. */
static void ended_bundles_do_not_give_way_below_level_8(void **state)
{
    struct rig *r = *state;
    const struct shortage disk = {.bytes = KIB};
    struct expendable found;

    MUST(r, BUNDLE_OPEN, bundle_open, .queue = slice_text("q"),
         .bundle = slice_text("b"), .on_dead = ON_DEAD_WAIT,
         .close_within_ms = HOUR_MS);
    MUST(r, BUNDLE_CANCEL, bundle_cancel, .queue = slice_text("q"),
         .bundle = slice_text("b"));
    r->now_ms += 1000;
    assert_false(room_find_expendable(r->machine, &disk, r->now_ms, &found));
    rig_level(r, 8);
    assert_true(room_find_expendable(r->machine, &disk, r->now_ms, &found));
    assert_int_equal(found.kind, EXPENDABLE_BUNDLES);
}

#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q_and_p, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(7, a_full_budget_advises_purging_the_history_below_level_8),
        AT_LEVEL(7, a_short_queue_gets_no_second_reserve_below_level_8),
        AT_LEVEL(7, even_an_ample_budget_is_checked_for_each_message_below_level_8),
        AT_LEVEL(7, an_exceeded_budget_asks_for_no_purge_below_level_8),
        AT_LEVEL(7, ended_bundles_do_not_give_way_below_level_8),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
