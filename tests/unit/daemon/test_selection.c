/* test_selection.c: which idle steps of a selection are logged. */
#include "tests/unit/daemon/fake_client.h"

#define SECOND_NS UINT64_C(1000000000)

/* Whether this step, which is read in this second, is proposed. */
static bool is_logged(struct op_request step, uint64_t second)
{
    const uint32_t before = fake.count;
    struct op_buffer b = {0};

    step.id = second;
    assert_int_equal(op_encode_request(&step, &b), HF_OK);
    assert_int_equal(dispatch_request(dispatch, &clients[0].session,
                                      slice_of(b.data, b.len), second * SECOND_NS),
                     HF_OK);
    op_buffer_done(&b);
    return fake.count > before;
}

static void a_deletion_logs_its_last_step_and_one_every_few_seconds(void **state)
{
    const struct op_request step = {
        .op = OP_QUEUE_PURGE_GROUP,
        .queue_purge_group = {.queue = slice_text("a"),
                              .group = slice_text("g"),
                              .cursor = slice_text("next")}};

    (void)state;
    fake.idle_steps = 6;
    assert_false(is_logged(step, 1));
    assert_false(is_logged(step, 3));
    assert_true(is_logged(step, 4));
    assert_false(is_logged(step, 5));
    assert_false(is_logged(step, 6));
    assert_true(is_logged(step, 7));
    fake_finish(HF_E_UNKNOWN_OUTCOME);
}

static void another_selection_logs_no_idle_step(void **state)
{
    const struct op_request step = {.op = OP_FAILED_RETRY,
                                    .failed_retry = {.queue = slice_text("a"),
                                                     .tag = slice_text("t"),
                                                     .cursor = slice_text("next")}};

    (void)state;
    fake.idle_steps = 3;
    for (uint64_t second = 1; fake.idle_steps > 0; second += 60) {
        assert_false(is_logged(step, second));
        assert_int_equal(clients[0].status, HF_OK);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_deletion_logs_its_last_step_and_one_every_few_seconds),
        TEST(another_selection_logs_no_idle_step),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
