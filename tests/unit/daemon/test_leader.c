/* test_leader.c: when the leader claims, answers and sweeps, on the fakes of fake_raftlog.h. */
#include "broker/daemon/leader/leader_inside.h"
#include "tests/unit/daemon/fake_client.h"

/* Waiting receives are logged behind the send, the oldest first, one for each message. */
static void a_send_and_its_claims_share_a_round(void **state)
{
    (void)state;
    fake.queues[0].prompt = true;
    for (int i = 1; i <= 3; i++) {
        receive(&clients[i], "a", 10, 5000, 2);
    }
    send_messages(&clients[0], "a", 2, 2);
    assert_int_equal(fake_finish(HF_OK), 3);
    leader_applied(leader);
    assert_int_equal(fake.count, 0);
    assert_int_equal(clients[1].count, 1);
    assert_int_equal(clients[2].count, 1);
    assert_int_equal(clients[3].answers, 0);
}

/* A queue that delays or is paused would give such a claim nothing. */
static void no_claim_follows_a_send_that_must_wait(void **state)
{
    (void)state;
    receive(&clients[1], "a", 1, 5000, 2);
    send_messages(&clients[0], "a", 1, 2);
    assert_int_equal(fake.count, 1);
}

/* A receive with a filter is not overtaken by a younger receive without one. */
static void a_filter_keeps_its_turn(void **state)
{
    struct slice queue = slice_text("a");
    struct op_request r = {.op = OP_RECEIVE};

    (void)state;
    r.receive = (struct op_receive){.queues = &queue,
                                    .queue_count = 1,
                                    .max = 1,
                                    .wait_ms = 5000,
                                    .filter = slice_text("x")};
    fake.queues[0].prompt = true;
    fake.filters_match_nothing = true;
    ask(&clients[1], &r, 2);
    receive(&clients[2], "a", 1, 5000, 2);
    send_messages(&clients[0], "a", 1, 2);
    assert_int_equal(fake.count, 1);
    fake.filters_match_nothing = false;
    settle();
    assert_int_equal(clients[1].count, 1);
    assert_int_equal(clients[2].answers, 0);
}

/* The send stored nothing, for instance as a repeat: the receive waits on in its place. */
static void a_claim_in_vain_keeps_its_turn(void **state)
{
    (void)state;
    fake.queues[0].prompt = true;
    receive(&clients[1], "a", 1, 5000, 2);
    receive(&clients[2], "a", 1, 5000, 2);
    leader_expect(leader, 1, 1);
    settle();
    assert_int_equal(metrics.claims_empty, 1);
    assert_int_equal(clients[1].answers, 0);
    send_messages(&clients[0], "a", 1, 2);
    settle();
    assert_int_equal(clients[1].count, 1);
    assert_int_equal(clients[2].answers, 0);
}

static void make_due(struct fake_queue *q)
{
    q->next_due_ms = fake.now_ms;
    q->touched = true;
    leader_applied(leader);
    assert_int_equal(fake.count, 1);
}

/* A message does not leave in the millisecond of its release, also where it has moved to another
 * queue as a dead letter. Senders do not wait. */
static void a_released_message_waits_for_the_next_millisecond(void **state)
{
    (void)state;
    receive(&clients[1], "a", 1, 5000, 2);
    receive(&clients[2], "b", 1, 5000, 2);
    make_due(&fake.queues[0]);
    fake.queues[0].next_due_ms = INT64_MAX;
    fake.queues[0].ready = 1;
    send_messages(&clients[0], "b", 1, 2);
    settle();
    assert_int_equal(clients[1].count + clients[2].count, 2);
    assert_true(dispatch_session_pauses(dispatch, &clients[1].session));
    assert_true(dispatch_session_pauses(dispatch, &clients[2].session));
    assert_false(dispatch_session_pauses(dispatch, &clients[0].session));
    (void)uv_run(&loop, UV_RUN_NOWAIT);
    assert_in_range(uv_backend_timeout(&loop), 0, 1);
    fake.now_ms++;
    assert_false(dispatch_session_pauses(dispatch, &clients[1].session));
}

static uint32_t proposed_after_a_round(void)
{
    fake_finish(HF_OK);
    leader_applied(leader);
    return fake.count;
}

/* A deleted queue is swept without pause only while nobody else works, or room is scarce. */
static void a_sweep_gives_way(void **state)
{
    (void)state;
    fake.queues[0].deleted = true;
    make_due(&fake.queues[0]);
    assert_int_equal(proposed_after_a_round(), 1);
    send_messages(&clients[0], "b", 1, 2);
    assert_int_equal(proposed_after_a_round(), 0);
    fake.now_ms += 5;
    assert_int_equal(proposed_after_a_round(), 1);
    assert_int_equal(leader->fires[0].limit, 64);
    fake.disk_low = true;
    assert_int_equal(proposed_after_a_round(), 1);
    assert_int_equal(leader->fires[0].limit, 256);
}

/* New messages may stand behind the purged ones, so they end the pauses. */
static void the_sweep_of_a_purge_gives_way_while_the_queue_is_empty(void **state)
{
    (void)state;
    fake.queues[0].purged = true;
    make_due(&fake.queues[0]);
    assert_int_equal(proposed_after_a_round(), 1);
    send_messages(&clients[0], "b", 1, 2);
    assert_int_equal(proposed_after_a_round(), 0);
    fake.queues[0].purged = false;
    send_messages(&clients[0], "a", 1, 3);
    assert_int_equal(proposed_after_a_round(), 1);
}

/* How many messages the FIRE moves that follows the present round, a millisecond later. */
static uint32_t next_step(void)
{
    fake.now_ms++;
    assert_int_equal(proposed_after_a_round(), 1);
    assert_true(leader->fires[0].in_flight);
    return leader->fires[0].limit;
}

/* A release takes half steps only when it has lasted a second, and another queue is in use. */
static void a_long_release_gives_way(void **state)
{
    uint32_t whole;

    (void)state;
    make_due(&fake.queues[0]);
    whole = next_step();
    send_messages(&clients[0], "b", 1, 2);
    for (int ms = 0; ms < 1100; ms++) {
        assert_int_equal(next_step(), whole);
    }
    send_messages(&clients[0], "b", 1, 2);
    assert_int_equal(next_step(), whole / 2);
    for (int ms = 0; ms < LEADER_IDLE_MS; ms++) {
        (void)next_step();
    }
    assert_int_equal(next_step(), whole);
}

/* Let time pass until the leader proposes a deletion, at most `ms`. Returns the time. */
static int64_t lives(int64_t ms)
{
    int64_t passed = 0;

    for (; passed < ms && fake.count == 0; passed += 100) {
        fake.now_ms += 100;
        fake.clock_ms += 100;
        leader_delete_unused(leader, fake.now_ms);
    }
    assert_true(fake.count == 0 || fake.commands[0].type == OP_QUEUE_DELETE);
    fake_finish(HF_E_UNAVAILABLE);
    return passed;
}

static void each_use_gives_an_unused_queue_its_whole_span(void **state)
{
    struct waiter idle = {.wants = {{.queue = 1}}, .want_count = 1};
    struct fake_queue *q = &fake.queues[0];

    (void)state;
    q->unused_after_ms = 8000;
    q->touched = true;
    leader_applied(leader);
    assert_int_equal(lives(30000), 30000); /* the state keeps it */
    q->use_mark = 1;
    assert_in_range(lives(30000), 8000, 10000);
    receive(&clients[1], "a", 1, 0, 2);
    assert_int_equal(q->empty_receives, 1);
    assert_in_range(lives(30000), 8000, 10000);
    assert_int_equal(leader_stand_aside(leader, &idle), HF_OK);
    assert_int_equal(lives(30900), 30900);
    leader_forget(leader, &idle);
    assert_in_range(lives(30000), 8000, 10000);
    q->use_mark = 3;
    assert_int_equal(lives(2000), 2000);
    fake.now_ms += 3600000; /* cluster time steps */
    assert_in_range(lives(30000), 6000, 8000);
    receive(&clients[1], "a", 1, 60000, 3);
    assert_int_equal(lives(30000), 30000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_send_and_its_claims_share_a_round),
        TEST(no_claim_follows_a_send_that_must_wait),
        TEST(a_filter_keeps_its_turn),
        TEST(a_claim_in_vain_keeps_its_turn),
        TEST(a_released_message_waits_for_the_next_millisecond),
        TEST(a_sweep_gives_way),
        TEST(the_sweep_of_a_purge_gives_way_while_the_queue_is_empty),
        TEST(a_long_release_gives_way),
        TEST(each_use_gives_an_unused_queue_its_whole_span),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
