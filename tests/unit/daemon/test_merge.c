/* test_merge.c: which requests share a command, in which order they are logged, and that each gets
 * its own response. tests/machine/episode_merged.c checks what the state machine makes of them. */
#include "tests/unit/daemon/fake_client.h"

#include "proto/bytes.h"

#define RESPONSES_MAX 128U

static struct response {
    uint64_t id;
    int status;
    uint64_t message;
} responses[RESPONSES_MAX];
static uint32_t response_count;
static uint64_t next_id;

static void keep_response(void *ctx, const struct op_reply *reply)
{
    on_reply(ctx, reply);
    assert_in_range(response_count, 0, RESPONSES_MAX - 1);
    responses[response_count++] = (struct response){
        .id = reply->id,
        .status = reply->error.status,
        .message = reply->op == OP_RECEIVE ? ((struct client *)ctx)->first_message : 0};
}

static int setup_round(void **state)
{
    const int rc = setup(state);

    clients[0].session.reply = clients[1].session.reply = keep_response;
    response_count = 0;
    next_id = 1;
    dispatch_begin_round(dispatch);
    return rc;
}

/* Sequence 0 is a send without a session. */
static void send_one(struct client *c, const char *queue, const char *body,
                     uint64_t sequence)
{
    struct op_send_entry entry = {.body = slice_text(body)};
    struct op_request r = {.op = OP_SEND};

    r.send =
        (struct op_send){.queue = slice_text(queue), .entries = &entry, .count = 1};
    if (sequence != 0) {
        r.send.session = slice_text("sixteen bytes...");
        r.send.epoch = 1;
        r.send.sequence = sequence;
    }
    assert_int_equal(ask(c, &r, next_id++), HF_OK);
}

static void settle_one(struct client *c, enum settle_kind kind)
{
    uint8_t receipt[RECEIPT_BYTES];
    struct op_settle_entry entry = {.receipt = fake_receipt(receipt, next_id)};
    struct op_request r = {.op = OP_SETTLE};

    r.settle = (struct op_settle){
        .queue = slice_text("a"), .kind = kind, .entries = &entry, .count = 1};
    assert_int_equal(ask(c, &r, next_id++), HF_OK);
}

static void receive_one(struct client *c, int64_t wait_ms)
{
    uint8_t attempt[16] = {0};
    struct slice queue = slice_text("a");
    struct op_request r = {.op = OP_RECEIVE};

    bytes_put_u64(attempt + 8, next_id);
    r.receive = (struct op_receive){.queues = &queue,
                                    .queue_count = 1,
                                    .max = 1,
                                    .wait_ms = wait_ms,
                                    .attempt = slice_of(attempt, sizeof attempt)};
    assert_int_equal(ask(c, &r, next_id++), HF_OK);
}

/* It is valid until the next call. */
static const struct op_request *logged(uint32_t position)
{
    static struct op_request request;
    static struct arena arena = {.max_bytes = 1U << 20};
    const struct fake_command *c = &fake.commands[position];
    struct op_error error = {0};

    assert_in_range(position, 0, fake.count - 1);
    arena_reset(&arena);
    assert_int_equal(op_decode_logged(slice_of(c->body, c->body_len), c->type,
                                      machine_level(NULL), &arena, &request, &error),
                     HF_OK);
    return &request;
}

static void assert_logged(uint32_t position, enum op_code op, uint32_t requests)
{
    assert_int_equal(logged(position)->op, op);
    assert_int_equal(merged_count(logged(position)), requests);
    assert_int_equal(fake.commands[position].records,
                     requests * (op == OP_RECEIVE ? MERGED_RECEIVE_RECORDS : 1));
}

static void assert_responses_in_order(uint32_t count, int status)
{
    assert_int_equal(response_count, count);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(responses[i].id, i + 1);
        assert_int_equal(responses[i].status, status);
    }
}

static void adjacent_sends_share_a_command(void **state)
{
    (void)state;
    send_one(&clients[0], "a", "first", 127);
    send_one(&clients[0], "a", "second", 128);
    send_one(&clients[0], "a", "third", 129);
    dispatch_end_round(dispatch);
    assert_int_equal(fake.count, 1);
    assert_logged(0, OP_SEND, 3);
    assert_int_equal(logged(0)->send.sequence, 127);
    assert_true(slice_equal(logged(0)->send.entries[0].body, slice_text("first")));
    assert_true(slice_equal(logged(0)->send.entries[2].body, slice_text("third")));
    settle();
    assert_responses_in_order(3, HF_OK);
}

static void requests_that_differ_keep_their_commands_and_order(void **state)
{
    (void)state;
    send_one(&clients[0], "a", "x", 1);
    send_one(&clients[0], "a", "x", 3); /* a gap */
    send_one(&clients[0], "a", "x", 3); /* a repeat */
    send_one(&clients[0], "b", "x", 4);
    send_one(&clients[1], "b", "x", 5);
    send_one(&clients[1], "b", "x", 0);
    settle_one(&clients[1], SETTLE_ACK);
    settle_one(&clients[1], SETTLE_RELEASE);
    send_one(&clients[1], "b", "x", 0);
    send_messages(&clients[1], "b", 2, next_id++);
    send_one(&clients[1], "b", "x", 0);
    dispatch_end_round(dispatch);
    assert_int_equal(fake.count, 11);
    settle();
    assert_responses_in_order(11, HF_OK);
}

static void a_merged_command_is_bounded(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < MERGED_REQUESTS_MAX + 2; i++) {
        send_one(&clients[0], "a", "x", 0);
    }
    dispatch_end_round(dispatch);
    assert_logged(0, OP_SEND, MERGED_REQUESTS_MAX);
    assert_logged(1, OP_SEND, 2);
    settle();
    assert_responses_in_order(MERGED_REQUESTS_MAX + 2, HF_OK);
}

static void acks_and_receives_in_turn_become_two_commands(void **state)
{
    (void)state;
    fake.queues[0].ready = 4;
    for (int i = 0; i < 4; i++) {
        settle_one(&clients[0], SETTLE_ACK);
        receive_one(&clients[0], 0);
    }
    dispatch_end_round(dispatch);
    assert_int_equal(fake.count, 2);
    assert_logged(0, OP_SETTLE, 4);
    assert_logged(1, OP_RECEIVE, 4);
    assert_int_equal(logged(1)->receive.merged_attempts.data[63], 8);
    settle();
    assert_int_equal(response_count, 8);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(responses[4 + i].id, 2 * i + 2);
        assert_int_equal(responses[4 + i].message, i + 1);
    }
}

static void an_entry_has_no_more_merged_receives_than_commands(void **state)
{
    (void)state;
    fake.queues[0].ready = 3;
    for (int i = 0; i < 3; i++) {
        receive_one(&clients[0], 0);
    }
    dispatch_end_round(dispatch);
    assert_logged(0, OP_RECEIVE, 3);
    assert_int_equal(fake.commands[0].records,
                     3 * LIMIT_ENTRY_RECORDS / LIMIT_ENTRY_COMMANDS);
    settle();
}

static void a_receive_stays_behind_the_send_that_it_counts_on(void **state)
{
    (void)state;
    fake.queues[0].prompt = true;
    receive_one(&clients[0], 10000);
    receive_one(&clients[1], 10000);
    send_one(&clients[2], "a", "x", 0);
    send_one(&clients[2], "a", "x", 0);
    dispatch_end_round(dispatch);
    assert_int_equal(fake.count, 3);
    assert_logged(0, OP_SEND, 2);
    settle();
    assert_int_equal(metrics.messages_delivered, 2);
    assert_int_equal(metrics.claims_empty, 0);
}

static void one_failure_leaves_the_other_requests_alone(void **state)
{
    (void)state;
    settle_one(&clients[0], SETTLE_ACK);
    settle_one(&clients[0], SETTLE_ACK);
    dispatch_end_round(dispatch);
    assert_logged(0, OP_SETTLE, 2);
    fake.settle_status = HF_E_FROZEN;
    settle();
    assert_int_equal(response_count, 2);
    assert_int_equal(responses[0].status, HF_E_FROZEN);
    assert_int_equal(responses[1].status, HF_OK);
}

static void a_failover_reaches_each_request(void **state)
{
    (void)state;
    send_one(&clients[0], "a", "x", 1);
    send_one(&clients[0], "a", "x", 2);
    dispatch_end_round(dispatch);
    fake_finish(HF_E_UNKNOWN_OUTCOME);
    assert_responses_in_order(2, HF_E_UNKNOWN_OUTCOME);
}

static void a_full_log_rejects_each_request_when_the_round_ends(void **state)
{
    (void)state;
    fake.propose_status = HF_E_RATE_LIMITED;
    fake.queues[0].ready = 1;
    send_one(&clients[0], "a", "x", 1);
    send_one(&clients[0], "a", "x", 2);
    send_one(&clients[0], "b", "x", 3);
    receive_one(&clients[0], 0);
    assert_int_equal(response_count, 0);
    dispatch_end_round(dispatch);
    assert_responses_in_order(4, HF_E_RATE_LIMITED);
    assert_int_equal(clients[0].session.account.load, 0);

    fake.propose_status = HF_OK;
    receive_one(&clients[1], 0);
    settle();
    assert_int_equal(clients[1].count, 1);
}

static void messages_of_a_closed_connection_are_given_back(void **state)
{
    (void)state;
    fake.queues[0].ready = 2;
    receive_one(&clients[0], 0);
    receive_one(&clients[0], 0);
    dispatch_session_close(dispatch, &clients[0].session);
    dispatch_end_round(dispatch);
    assert_logged(0, OP_RECEIVE, 2);
    settle();
    assert_int_equal(response_count, 0);
    assert_int_equal(fake.queues[0].ready, 2);
}

static void a_rejected_ack_leaves_its_lease_to_be_released(void **state)
{
    struct client *c = &clients[5]; /* It has asked for release_on_close. */

    (void)state;
    fake.queues[0].ready = 1;
    receive_one(c, 0);
    dispatch_end_round(dispatch);
    settle();
    next_id = c->first_message;
    fake.propose_status = HF_E_RATE_LIMITED;
    dispatch_begin_round(dispatch);
    settle_one(c, SETTLE_ACK);
    dispatch_end_round(dispatch);
    assert_int_equal(c->status, HF_E_RATE_LIMITED);
    assert_int_equal(c->session.held.count, 1);

    next_id = 1;
    fake.propose_status = HF_OK;
    dispatch_begin_round(dispatch);
    settle_one(c, SETTLE_ACK);
    dispatch_end_round(dispatch);
    settle();
    assert_int_equal(c->session.held.count, 0);
}

static bool may_send[3];

static void note_whether_it_may_be_sent(void *ctx, const struct op_reply *reply)
{
    (void)ctx;
    may_send[reply->id - 1] = dispatch_may_send(dispatch);
}

static void no_response_leaves_while_its_command_is_partly_applied(void **state)
{
    (void)state;
    clients[0].session.reply = note_whether_it_may_be_sent;
    for (int i = 0; i < 3; i++) {
        send_one(&clients[0], "a", "x", 0);
    }
    dispatch_end_round(dispatch);
    settle();
    assert_true(may_send[0]); /* Only responses to earlier commands can wait by then. */
    assert_false(may_send[1]);
    assert_true(may_send[2]);
}

static void nothing_is_merged_for_nodes_of_an_older_release(void **state)
{
    (void)state;
    fake.level = 10;
    send_one(&clients[0], "a", "x", 1);
    send_one(&clients[0], "a", "x", 2);
    dispatch_end_round(dispatch);
    assert_int_equal(fake.count, 2);
}

#define ROUND_TEST(name) cmocka_unit_test_setup_teardown(name, setup_round, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ROUND_TEST(adjacent_sends_share_a_command),
        ROUND_TEST(requests_that_differ_keep_their_commands_and_order),
        ROUND_TEST(a_merged_command_is_bounded),
        ROUND_TEST(acks_and_receives_in_turn_become_two_commands),
        ROUND_TEST(an_entry_has_no_more_merged_receives_than_commands),
        ROUND_TEST(a_receive_stays_behind_the_send_that_it_counts_on),
        ROUND_TEST(one_failure_leaves_the_other_requests_alone),
        ROUND_TEST(a_failover_reaches_each_request),
        ROUND_TEST(a_full_log_rejects_each_request_when_the_round_ends),
        ROUND_TEST(messages_of_a_closed_connection_are_given_back),
        ROUND_TEST(a_rejected_ack_leaves_its_lease_to_be_released),
        ROUND_TEST(no_response_leaves_while_its_command_is_partly_applied),
        ROUND_TEST(nothing_is_merged_for_nodes_of_an_older_release),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
