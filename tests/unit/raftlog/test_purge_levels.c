/* test_purge_levels.c: the purge of a group at older levels. */
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/purge.h"
#include "tests/unit/raftlog/queue_rig.h"

/* The phase that visits the ready messages that have left their groups. */
#define LEFT_GROUP_PHASE 12

static struct op_reply *purge_group(struct rig *r, struct slice cursor)
{
    const struct op_request request = {.op = OP_QUEUE_PURGE_GROUP,
                                       .queue_purge_group = {.queue = slice_text("q"),
                                                             .group = slice_text("g"),
                                                             .cursor = cursor}};

    return rig_apply(r, &request);
}

static void a_cursor_after_the_last_pass_is_rejected_below_level_11(void **state)
{
    static const uint8_t bytes[PURGE_CURSOR_BYTES] = {LEFT_GROUP_PHASE};
    const struct slice cursor = slice_of(bytes, sizeof bytes);
    struct rig *r = *state;

    assert_int_equal(purge_group(r, cursor)->error.status, HF_E_INVALID_ARGUMENT);
    rig_cross(r, 11);
    assert_int_equal(purge_group(r, cursor)->error.status, HF_OK);
}

static void a_purge_visits_no_ready_message_without_a_group_below_level_11(void **state)
{
    struct rig *r = *state;
    const struct op_reply *reply;

    for (uint32_t i = 0; i < PURGE_RECORDS; i++) {
        (void)rig_send(r, "q", "x");
    }
    (void)send_one(
        r, "q",
        (struct op_send_entry){.body = slice_text("x"), .group = slice_text("g")});
    reply = purge_group(r, (struct slice){0});
    assert_int_equal(reply->error.status, HF_OK);
    assert_int_equal(reply->count.count, 1);
    assert_false(reply->count.more);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(10, a_cursor_after_the_last_pass_is_rejected_below_level_11,
                      setup_q, rig_teardown_sound),
        rig_test_at(10, a_purge_visits_no_ready_message_without_a_group_below_level_11,
                    setup_q, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
