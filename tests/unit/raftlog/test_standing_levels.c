/* test_standing_levels.c: the state that older levels show for a job. */
#include "tests/unit/raftlog/queue_rig.h"

static enum job_state state_of(struct rig *r, uint64_t id)
{
    const struct op_request request = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = slice_text("q"), .has_id = true, .id.low = id}};
    struct op_reply reply = {.op = request.op};

    machine_read(r->machine, &request, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return reply.job.job->state;
}

static void a_delayed_replacement_of_a_retry_is_retrying_below_level_11(void **state)
{
    struct rig *r = *state;
    struct op_send_entry job = {.body = slice_text("x"), .dedup_id = slice_text("d")};

    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "replace"), HF_OK);
    const uint64_t id = send_one(r, "q", job);

    assert_int_equal(
        rig_settle(r, "q", SETTLE_FAIL, take_next(r, "q"), 1000)->error.status, HF_OK);
    job.delay = (struct optional_ms){true, 5000};
    assert_int_equal(send_one(r, "q", job), id);
    assert_int_equal(state_of(r, id), JOB_RETRYING);
    rig_cross(r, 11);
    assert_int_equal(state_of(r, id), JOB_WAITING);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(10, a_delayed_replacement_of_a_retry_is_retrying_below_level_11,
                      setup_q, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
