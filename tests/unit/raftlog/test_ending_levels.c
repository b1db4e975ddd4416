/* test_ending_levels.c: what older levels remember about a message that is gone. */
#include "tests/unit/raftlog/frozen_rig.h"

#define HOUR_MS 3600000LL

/* Send a message to "q", and ack it. Returns its delivery. */
static const struct op_message *finish_job(struct rig *r)
{
    (void)rig_send(r, "q", "job");
    const struct op_message *job = only_message(rig_receive(r, "q", 1));

    assert_int_equal(rig_settle(r, "q", SETTLE_ACK, job->receipt, -1)->error.status,
                     HF_OK);
    return job;
}

static enum job_state state_of(struct rig *r, struct message_id id)
{
    const struct op_reply *reply =
        read_reply(r, REQUEST(JOB_STATUS, job_status, .queue = slice_text("q"),
                              .has_id = true, .id = id));

    assert_int_equal(reply->error.status, HF_OK);
    return reply->job.job->state;
}

/* Level 7 stores no record of an ending, so the answer must come from the tombstone of the ack. */
static void an_acked_job_is_done_without_a_history_below_level_8(void **state)
{
    struct rig *r = *state;

    assert_int_equal(state_of(r, finish_job(r)->id), JOB_DONE);
    rig_level(r, 8);
    assert_int_equal(state_of(r, finish_job(r)->id), JOB_DONE);
}

/* Within one minute, a job is acked, replayed, moved to "p" and purged there. Then its first ack is
 * repeated. */
static const struct op_settle_result *repeat_ack_after_move(struct rig *r)
{
    const struct op_message *job = finish_job(r);

    MUST(r, REPLAY, replay, .queue = slice_text("q"), .has_id = true, .id = job->id);
    assert_int_equal(
        rig_settle(r, "q", SETTLE_REJECT, take_next(r, "q"), -1)->error.status, HF_OK);
    expect_state(r, "p", 1, 0, 0, 0);
    MUST(r, QUEUE_PURGE, queue_purge, .queue = slice_text("p"));
    return rig_settle(r, "q", SETTLE_ACK, job->receipt, -1);
}

static void an_ack_outlasts_a_move_in_the_same_minute_below_level_11(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "retain_acked", HOUR_MS), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "p"), HF_OK);
    assert_true(repeat_ack_after_move(r)->already);
    rig_level(r, 11);
    assert_false(repeat_ack_after_move(r)->already);
}

#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q_and_p, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(7, an_acked_job_is_done_without_a_history_below_level_8),
        AT_LEVEL(10, an_ack_outlasts_a_move_in_the_same_minute_below_level_11),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
