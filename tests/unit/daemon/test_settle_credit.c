/* test_settle_credit.c: settles that carry credit, and several claims of one subscription in flight. */
#include "broker/daemon/request/dispatch_inside.h"
#include "tests/unit/daemon/fake_client.h"

#define STREAM       "a stream"
#define SUBSCRIPTION 5

static struct client *const worker = &clients[0];

/* Afterwards the worker holds `slots` messages, and `backlog` more are ready. */
static void start_worker(uint32_t slots, uint32_t backlog)
{
    static const uint8_t attempt[16] = STREAM;
    struct op_request r = {.op = OP_SUBSCRIBE};

    fake.queues[0].ready = slots + backlog;
    r.subscribe = (struct op_subscribe){.queue = slice_text("a"),
                                        .credit = slots,
                                        .attempt = slice_of(attempt, sizeof attempt)};
    assert_int_equal(ask(worker, &r, SUBSCRIPTION), HF_OK);
    settle();
    assert_int_equal(worker->pushed, slots);
    worker->pushed = 0;
}

static void ack_for(struct client *c, const char *queue, const char *stream)
{
    static const uint8_t receipt[RECEIPT_BYTES] = {1};
    struct op_settle_entry entry = {.receipt = slice_of(receipt, sizeof receipt)};
    struct op_request r = {.op = OP_SETTLE};

    r.settle = (struct op_settle){.queue = slice_text(queue),
                                  .kind = SETTLE_ACK,
                                  .entries = &entry,
                                  .count = 1,
                                  .stream = slice_text(stream),
                                  .credit = 1};
    assert_int_equal(ask(c, &r, 100 + fake.total), HF_OK);
}

static void finish_jobs(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        ack_for(worker, "a", STREAM);
    }
}

static void one_commit_settles_and_then_delivers(void **state)
{
    (void)state;
    start_worker(1, 5);
    finish_jobs(1);
    assert_int_equal(fake_finish(HF_OK), 2);
    assert_int_equal(worker->credited, 1);
    assert_int_equal(worker->pushed, 1);
    assert_int_equal(worker->id,
                     SUBSCRIPTION); /* The delivery was the later response. */
    assert_int_equal(fake.last_settle.credit, 0);
    assert_int_equal(fake.count, 0);
}

static void slots_do_not_wait_for_each_others_claims(void **state)
{
    (void)state;
    start_worker(20, 100);
    finish_jobs(20);
    fake_finish(HF_OK);
    assert_int_equal(worker->pushed, LIMIT_ENTRIES_IN_FLIGHT);
    assert_int_equal(fake.last_attempt, LIMIT_ENTRIES_IN_FLIGHT);
    settle();
    assert_int_equal(worker->pushed, 20);
    assert_int_equal(worker->credited, 20);
}

static void an_empty_claim_leaves_no_gap_in_the_attempts(void **state)
{
    (void)state;
    start_worker(3, 10);
    fake.sweeps = 1;
    finish_jobs(3);
    settle();
    assert_int_equal(worker->pushed, 3);
    assert_int_equal(fake.last_attempt, 1);
    assert_false(fake.attempt_took[2]);
}

/* The state machine still knows an attempt whose messages were released. */
static void messages_behind_a_gap_are_released(void **state)
{
    (void)state;
    start_worker(2, 10);
    fake.attempt_took[1] = true;
    fake.sweeps = 1;
    finish_jobs(2);
    fake_finish(HF_OK);
    assert_int_equal(worker->pushed, 0);
    settle();
    assert_true(fake.last_settle.undelivered);
    assert_int_equal(worker->pushed, 2);
    assert_int_equal(fake.queues[0].leased, 2);
}

static void a_claim_that_overtakes_another_loses_nothing(void **state)
{
    struct fake_command first_claim;

    (void)state;
    start_worker(2, 10);
    finish_jobs(2);
    first_claim = fake.commands[1];
    memmove(&fake.commands[1], &fake.commands[2], 2 * sizeof first_claim);
    fake.commands[3] = first_claim;
    settle();
    assert_int_equal(worker->pushed, 2);
    assert_int_equal(fake.queues[0].leased, 2);
}

static void a_rejected_settle_adds_no_credit(void **state)
{
    (void)state;
    start_worker(2, 10);
    fake.check_status = HF_E_DISK_LOW;
    finish_jobs(1);
    assert_int_equal(fake.count, 0);
    fake.check_status = HF_OK;
    fake.settle_status = HF_E_FROZEN;
    finish_jobs(2);
    settle();
    assert_int_equal(worker->credited, 1);
    assert_int_equal(worker->pushed, 1);
    assert_int_equal(fake.queues[0].leased, 2);
}

static void credit_goes_only_to_the_named_subscription(void **state)
{
    (void)state;
    start_worker(3, 10);
    ack_for(worker, "a", "another ");
    ack_for(worker, "b", STREAM);
    ack_for(&clients[1], "a", STREAM);
    settle();
    assert_int_equal(worker->status, HF_OK);
    assert_int_equal(worker->credited + clients[1].credited, 0);
    assert_int_equal(worker->pushed, 0);
}

static void the_next_message_of_a_group_comes_with_the_ack(void **state)
{
    (void)state;
    start_worker(1, 0);
    fake.queues[0].behind_leases = 1;
    finish_jobs(1);
    fake_finish(HF_OK);
    assert_int_equal(worker->pushed, 1);
    finish_jobs(1);
    assert_int_equal(fake_finish(HF_OK), 1); /* An empty queue gets no claim. */
}

static void an_unsubscribe_releases_all_claims_first(void **state)
{
    struct op_request end = {.op = OP_UNSUBSCRIBE,
                             .unsubscribe.subscription = SUBSCRIPTION};

    (void)state;
    start_worker(3, 10);
    finish_jobs(3);
    assert_int_equal(ask(worker, &end, 6), HF_OK);
    fake_finish(HF_OK);
    assert_int_not_equal(worker->id, 6);
    settle();
    assert_int_equal(worker->id, 6);
    assert_int_equal(worker->credited + worker->pushed, 0);
    assert_int_equal(fake.queues[0].ready, 10);
    assert_int_equal(dispatch_in_flight(dispatch), 0);
}

/* The third credit finds no message, so the subscription waits in line with two claims in flight. */
static void a_closed_connection_releases_all_claims(void **state)
{
    (void)state;
    start_worker(3, 2);
    finish_jobs(3);
    dispatch_session_close(dispatch, &worker->session);
    settle();
    assert_int_equal(fake.queues[0].ready, 2);
    assert_int_equal(dispatch_in_flight(dispatch), 0);
    assert_int_equal(leader_waiters(leader), 0);
}

/* The first settle is freed before the second has its outcome, so no link may lead to it. */
static void a_close_detaches_settles_around_a_waiting_receive(void **state)
{
    const struct request *second;

    (void)state;
    start_worker(2, 10);
    finish_jobs(1);
    receive(worker, "b", 1, 10000, 7);
    finish_jobs(1);
    second = worker->session.requests;
    dispatch_session_close(dispatch, &worker->session);
    assert_null(second->next);
    settle();
    assert_int_equal(fake.queues[0].ready, 10);
    assert_int_equal(dispatch_in_flight(dispatch), 0);
}

static void claims_in_flight_outlive_the_term(void **state)
{
    (void)state;
    start_worker(3, 2);
    finish_jobs(3);
    leader_end(leader);
    settle();
    assert_int_equal(worker->pushed, 2);
    assert_int_equal(worker->credited, 2);
    assert_int_equal(worker->session.waiting, 0);
}

static void lost_claims_end_the_subscription(void **state)
{
    (void)state;
    start_worker(3, 10);
    finish_jobs(3);
    fake_finish(HF_E_UNKNOWN_OUTCOME);
    assert_int_equal(worker->id, SUBSCRIPTION);
    assert_int_equal(worker->status, HF_E_UNKNOWN_OUTCOME);
    assert_int_equal(dispatch_in_flight(dispatch), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_commit_settles_and_then_delivers),
        TEST(slots_do_not_wait_for_each_others_claims),
        TEST(an_empty_claim_leaves_no_gap_in_the_attempts),
        TEST(messages_behind_a_gap_are_released),
        TEST(a_claim_that_overtakes_another_loses_nothing),
        TEST(a_rejected_settle_adds_no_credit),
        TEST(credit_goes_only_to_the_named_subscription),
        TEST(the_next_message_of_a_group_comes_with_the_ack),
        TEST(an_unsubscribe_releases_all_claims_first),
        TEST(a_closed_connection_releases_all_claims),
        TEST(a_close_detaches_settles_around_a_waiting_receive),
        TEST(claims_in_flight_outlive_the_term),
        TEST(lost_claims_end_the_subscription),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
