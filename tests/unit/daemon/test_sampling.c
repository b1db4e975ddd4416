/* test_sampling.c: which rounds reach which history. The log is that of fake_raftlog.h. */
#include "broker/daemon/inspect/queue_history.h"
#include "tests/unit/daemon/fake_client.h"

static uint32_t samples;

static void on_history(void *ctx, const struct op_reply *reply)
{
    (void)ctx;
    assert_int_equal(reply->error.status, HF_OK);
    samples = reply->queue_history.count;
}

static void the_day_has_one_round_in_24(void **state)
{
    struct op_request request = {.op = OP_QUEUE_HISTORY};

    (void)state;
    fake.leader_id = 7;
    for (int i = 0; i < 49; i++) {
        assert_int_equal(dispatch_sample(dispatch), HISTORY_STEP_MS);
    }
    clients[0].session.reply = on_history;
    assert_int_equal(ask(&clients[0], &request, 2), HF_OK);
    assert_int_equal(samples, 49);
    request.queue_history.range = HISTORY_DAY;
    assert_int_equal(ask(&clients[0], &request, 3), HF_OK);
    assert_int_equal(samples, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(the_day_has_one_round_in_24)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
