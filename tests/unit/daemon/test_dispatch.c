/* test_dispatch.c: one answer per request, and who gets which message. The log and the
 * state machine are the fakes of fake_raftlog.h. */
#include "tests/unit/daemon/fake_client.h"

#include "broker/daemon/request/dispatch_inside.h"
#include "proto/pack.h"

/* ---- hello and refusals ---- */

static void first_request_must_be_a_hello(void **state)
{
    struct client c = {0};
    struct op_request ping = {.op = OP_PING};

    (void)state;
    dispatch_session_open(&c.session, on_reply, NULL, &c);
    assert_int_equal(ask(&c, &ping, 9), HF_E_PROTOCOL);
    assert_int_equal(c.answers, 1);
    assert_int_equal(c.id, 9);
    assert_int_equal(c.status, HF_E_PROTOCOL);
}

static void versions_without_overlap_are_refused(void **state)
{
    struct client c = {0};

    (void)state;
    dispatch_session_open(&c.session, on_reply, NULL, &c);
    assert_int_equal(say_hello(&c, 2, 9, false), HF_E_VERSION_UNSUPPORTED);
    assert_int_equal(c.status, HF_E_VERSION_UNSUPPORTED);
    assert_int_equal(say_hello(&c, 1, 9, false), HF_OK);
}

static void bytes_that_are_no_message_are_answered_and_end_it(void **state)
{
    (void)state;
    assert_int_equal(dispatch_request(dispatch, &clients[0].session,
                                      slice_of("\xdd\xff\xff\xff\xff", 5), uv_hrtime()),
                     HF_E_PROTOCOL);
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_E_PROTOCOL);
}

/* Operation 999 with id 5: refused, and the connection goes on. */
static void unknown_operation_is_answered_with_its_id(void **state)
{
    (void)state;
    assert_int_equal(dispatch_request(dispatch, &clients[0].session,
                                      slice_of("\x93\x05\xcd\x03\xe7\x80", 6),
                                      uv_hrtime()),
                     HF_OK);
    assert_int_equal(clients[0].id, 5);
    assert_int_equal(clients[0].status, HF_E_UNSUPPORTED);
}

/* Fields that this program does not know are not logged: a later one would heed them when
 * it applies the log again. */
static void only_known_fields_are_logged(void **state)
{
    struct op_request settle = {.op = OP_SETTLE};
    struct op_settle_entry entry = {.receipt = slice_text("r")};
    struct op_buffer plain = {0};
    struct op_buffer message = {0};

    (void)state;
    settle.settle = (struct op_settle){.queue = slice_text("a"),
                                       .kind = SETTLE_ACK,
                                       .entries = &entry,
                                       .count = 1};
    assert_int_equal(op_encode_fields(&settle, &plain), HF_OK);
    assert_true((plain.data[0] & 0xf0) == 0x80); /* a map of up to 15 pairs: one more */
    pack_array(&message, 3);
    pack_uint(&message, 5);
    pack_uint(&message, OP_SETTLE);
    pack_map(&message, (plain.data[0] & 0x0fu) + 1);
    pack_uint(&message, 255);
    pack_text(&message, slice_text("of the future"));
    op_buffer_append(&message, plain.data + 1, plain.len - 1);
    assert_int_equal(dispatch_request(dispatch, &clients[0].session,
                                      slice_of(message.data, message.len), uv_hrtime()),
                     HF_OK);
    assert_int_equal(fake.count, 1);
    assert_int_equal(fake.commands[0].body_len, plain.len);
    assert_memory_equal(fake.commands[0].body, plain.data, plain.len);
    (void)fake_finish(HF_OK);
    assert_int_equal(clients[0].id, 5);
    op_buffer_done(&plain);
    op_buffer_done(&message);
}

/* What is scheduled is read from the state, not through the log. */
static void schedule_is_read_from_the_state(void **state)
{
    struct op_request get = {.op = OP_GET};
    struct op_request count = {.op = OP_SCHEDULE_COUNT};

    (void)state;
    get.get = (struct op_get){
        .queue = slice_text("a"), .has_id = true, .id = {0, 3}, .limit = 1};
    count.schedule_count.queue = slice_text("a");
    assert_int_equal(ask(&clients[0], &get, 5), HF_OK);
    assert_int_equal(clients[0].status, HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(ask(&clients[0], &count, 6), HF_OK);
    assert_int_equal(clients[0].id, 6);
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(fake.total, 0);
}

static void follower_names_the_leader(void **state)
{
    (void)state;
    fake.serving = false;
    fake.leader_id = 2;
    fake.leader_address = "10.0.0.2:7400";
    send_messages(&clients[0], "a", 1, 4);
    assert_int_equal(clients[0].status, HF_E_NOT_LEADER);
    assert_int_equal(clients[0].leader_id, 2);
    assert_string_equal(clients[0].leader, "10.0.0.2:7400");
    assert_int_equal(fake.total, 0);
}

/* A node that does not lead may not know yet what was granted a moment ago: it does not
 * look at rights, and names the leader. */
static void who_leads_judges_rights(void **state)
{
    (void)state;
    dispatch->rules.config.required = true;
    clients[0].session.auth.known = true; /* by a record that this node does not have */
    fake.serving = false;
    fake.leader_id = 2;
    fake.leader_address = "10.0.0.2:7400";
    send_messages(&clients[0], "a", 1, 4);
    assert_int_equal(clients[0].status, HF_E_NOT_LEADER);
    dispatch->rules.config.required = false;
}

static void without_a_leader_the_time_to_retry_is_told(void **state)
{
    (void)state;
    fake.serving = false;
    receive(&clients[0], "a", 1, 1000, 4);
    assert_int_equal(clients[0].status, HF_E_NO_LEADER);
    assert_int_equal(clients[0].retry_after_ms, 300);
}

static void any_node_answers_ping_and_status(void **state)
{
    struct op_request ping = {.op = OP_PING};
    struct op_request status = {.op = OP_NODE_STATUS};

    (void)state;
    fake.serving = false;
    ask(&clients[0], &ping, 2);
    assert_int_equal(clients[0].status, HF_OK);
    status.node_status.digest = true;
    ask(&clients[0], &status, 3);
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(clients[0].digest, 0xd16e57);
}

/* A leader that is not sure of its majority holds reads, and "there is nothing", until
 * it is; in the order in which they came. */
static void reads_wait_for_the_majority(void **state)
{
    struct op_request stats = {.op = OP_STATS, .stats = {.limit = 10}};

    (void)state;
    ask(&clients[0], &stats, 2);
    assert_int_equal(clients[0].answers, 1);
    fake.may_read = false;
    ask(&clients[0], &stats, 3);
    receive(&clients[1], "a", 1, 0, 4);
    ask(&clients[0], &stats, 5);
    assert_false(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[1].answers, 0);
    assert_int_equal(dispatch_in_flight(dispatch), 3);
    assert_int_equal(clients[0].session.in_doubt, 2); /* no more are taken from it */
    assert_int_equal(clients[1].session.in_doubt, 0);
    fake.may_read = true;
    assert_false(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].answers, 3);
    assert_int_equal(clients[0].id, 5);
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(clients[1].answers, 1);
    assert_int_equal(clients[1].status, HF_OK);
    assert_int_equal(clients[1].count, 0);
    assert_int_equal(dispatch_in_flight(dispatch), 0);
    assert_int_equal(clients[0].session.in_doubt, 0);
}

/* It steps down instead: they are sent on. */
static void reads_without_a_majority_are_refused(void **state)
{
    struct op_request stats = {.op = OP_STATS, .stats = {.limit = 10}};

    (void)state;
    fake.may_read = false;
    ask(&clients[0], &stats, 3);
    receive(&clients[1], "a", 1, 0, 4);
    fake.serving = false;
    assert_false(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].status, HF_E_NO_LEADER);
    assert_int_equal(clients[1].status, HF_E_NO_LEADER);
}

/* Nobody is there any more when a read could be answered. */
static void held_reads_may_lose_their_session(void **state)
{
    struct op_request stats = {.op = OP_STATS, .stats = {.limit = 10}};

    (void)state;
    fake.may_read = false;
    ask(&clients[0], &stats, 3);
    receive(&clients[0], "a", 1, 0, 4);
    ask(&clients[1], &stats, 5);
    dispatch_session_close(dispatch, &clients[0].session);
    fake.may_read = true;
    assert_false(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].answers, 0);
    assert_int_equal(clients[1].status, HF_OK);
    assert_int_equal(dispatch_in_flight(dispatch), 0);
}

/* Many of them do not stall the loop. */
static void held_reads_are_answered_in_portions(void **state)
{
    struct op_request stats = {.op = OP_STATS, .stats = {.limit = 10}};

    (void)state;
    fake.may_read = false;
    for (uint64_t i = 0; i < 200; i++) {
        ask(&clients[0], &stats, 10 + i);
    }
    fake.may_read = true;
    dispatch_turn(dispatch)->lane_ns = 1; /* one step in a turn */
    for (uint32_t answers = 1; answers <= 200; answers++) {
        assert_int_equal(dispatch_go_on(dispatch), answers < 200);
        assert_int_equal(clients[0].answers, answers);
    }
}

static void reads_that_were_preloaded_are_answered_in_portions(void **state)
{
    struct op_request stats = {.op = OP_STATS, .stats = {.limit = 10}};

    (void)state;
    fake.reads_are_cold = true;
    for (uint64_t i = 0; i < 200; i++) {
        clients[i % 2].session.stale_reads = i % 2 == 1;
        ask(&clients[i % 2], &stats, 10 + i);
    }
    assert_false(dispatch_go_on(dispatch));
    fake.reads_are_cold = false;
    dispatch_turn(dispatch)->lane_ns = 1;
    for (uint32_t turns = 1; dispatch_go_on(dispatch); turns++) {
        assert_true(clients[0].answers + clients[1].answers <= turns);
    }
    assert_int_equal(clients[0].answers + clients[1].answers, 200);
}

static void reads_that_wait_for_a_turn_are_refused_after_a_step_down(void **state)
{
    struct op_request stats = {.op = OP_STATS, .stats = {.limit = 10}};

    (void)state;
    fake.may_read = false;
    ask(&clients[0], &stats, 1);
    ask(&clients[1], &stats, 2);
    fake.may_read = true;
    dispatch_turn(dispatch)->lane_ns = 1;
    assert_true(dispatch_go_on(dispatch));
    fake.serving = false;
    assert_false(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(clients[1].status, HF_E_NO_LEADER);
}

/* The second search is still under way when the leader steps down. */
static void a_search_for_dependents_takes_a_step_in_each_turn(void **state)
{
    struct op_request search = {
        .op = OP_GRANT_DEPENDENTS,
        .grant_dependents = {.user = slice_text("ann"), .scope = slice_text("*")}};

    (void)state;
    dispatch_turn(dispatch)->lane_ns = 1;
    ask(&clients[0], &search, 2);
    assert_true(dispatch_go_on(dispatch));
    assert_true(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].session.in_doubt, 1); /* its next request waits */
    assert_false(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(clients[0].session.in_doubt, 0);
    ask(&clients[0], &search, 3);
    assert_true(dispatch_go_on(dispatch));
    fake.serving = false;
    assert_false(dispatch_go_on(dispatch));
    assert_int_equal(clients[0].status, HF_E_NO_LEADER);
}

#define CROWD 200U

static void wait_in_a_crowd(struct slice filter)
{
    struct slice queue = slice_text("a");
    struct op_request r = {.op = OP_RECEIVE};

    r.receive = (struct op_receive){
        .queues = &queue, .queue_count = 1, .max = 1, .wait_ms = 10000, .filter = filter};
    for (uint32_t i = 0; i < CROWD; i++) {
        ask(&clients[0], &r, 10 + i);
    }
    dispatch_turn(dispatch)->lane_ns = 1;
}

/* Turn the loop until the crowd is answered. A turn takes eight cheap steps at most. */
static void assert_crowd_leaves_in_portions(void)
{
    for (uint32_t turns = 1; clients[0].answers < CROWD; turns++) {
        assert_true(clients[0].answers <= 8 * turns && turns <= CROWD);
        (void)dispatch_go_on(dispatch);
        settle();
    }
}

static void waiting_receives_are_served_in_portions(void **state)
{
    (void)state;
    wait_in_a_crowd((struct slice){0});
    send_messages(&clients[1], "a", CROWD, 2);
    settle();
    assert_crowd_leaves_in_portions();
    assert_int_equal(metrics.messages_delivered, CROWD);
}

static void waiting_receives_time_out_in_portions(void **state)
{
    (void)state;
    wait_in_a_crowd((struct slice){0});
    fake.now_ms += 20000;
    leader_applied(leader);
    while (dispatch_turn(dispatch)->waiting == 0 && clients[0].answers == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    assert_crowd_leaves_in_portions();
    assert_int_equal(metrics.receives_empty, CROWD);
}

static void receives_of_a_deleted_queue_end_in_portions(void **state)
{
    (void)state;
    wait_in_a_crowd((struct slice){0});
    fake.queues[0].deleted = fake.queues[0].touched = true;
    leader_applied(leader);
    assert_crowd_leaves_in_portions();
    assert_int_equal(clients[0].status, HF_E_QUEUE_NOT_FOUND);
}

/* Each send makes the filters worth another try. */
static void filters_that_match_nothing_starve_nobody_behind_them(void **state)
{
    uint32_t turns = 0;

    (void)state;
    fake.filters_match_nothing = true;
    wait_in_a_crowd(slice_text("tag"));
    receive(&clients[2], "a", 1, 10000, 5);
    for (; clients[2].answers == 0 && turns <= 2 * CROWD; turns++) {
        send_messages(&clients[1], "a", 1, 2);
        settle();
        (void)dispatch_go_on(dispatch);
    }
    assert_in_range(turns, CROWD / 2, 2 * CROWD);
}

/* ---- commands ---- */

/* So publishes to a wide topic do not share a log entry, and those to a narrow one do. */
static void a_publish_weighs_as_much_as_its_copies(void **state)
{
    struct op_send_entry entries[64];
    struct op_request publish = {
        .op = OP_PUBLISH,
        .publish = {.topic = slice_text("t"), .entries = entries, .count = 64}};

    (void)state;
    for (size_t i = 0; i < 64; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("x")};
    }
    fake.topic_subscriptions = LIMIT_SUBSCRIPTIONS;
    assert_int_equal(ask(&clients[0], &publish, 5), HF_OK);
    assert_true(fake.commands[0].records >= LIMIT_COPIES);
    (void)fake_finish(HF_E_NOT_LEADER);
    fake.topic_subscriptions = publish.publish.count = 1;
    assert_int_equal(ask(&clients[0], &publish, 6), HF_OK);
    assert_int_equal(fake.commands[0].records, 2);
    (void)fake_finish(HF_E_NOT_LEADER);
}

static void send_is_answered_when_applied(void **state)
{
    (void)state;
    assert_int_equal(send_messages(&clients[0], "a", 3, 77), HF_OK);
    assert_int_equal(clients[0].answers, 0);
    assert_int_equal(fake.count, 1);
    assert_string_equal(fake.commands[0].actor, "tester");
    settle();
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].id, 77);
    assert_int_equal(clients[0].count, 3);
    assert_int_equal(clients[0].stamp.index, 1);
    assert_int_equal(clients[0].stamp.term, 3);
    assert_int_equal(metrics.messages_sent, 3);
}

static void what_the_machine_refuses_is_not_proposed(void **state)
{
    (void)state;
    fake.check_status = HF_E_QUEUE_FULL;
    send_messages(&clients[0], "a", 1, 5);
    assert_int_equal(clients[0].status, HF_E_QUEUE_FULL);
    assert_true(clients[0].retry_after_ms > 0);
    assert_int_equal(fake.total, 0);
}

static void full_disk_refuses_sends_but_not_acks(void **state)
{
    uint8_t receipt[RECEIPT_BYTES];
    struct op_settle_entry entry = {.receipt = fake_receipt(receipt, 1)};
    struct op_request ack = {.op = OP_SETTLE};

    (void)state;
    fake.disk_low = true;
    send_messages(&clients[0], "a", 1, 5);
    assert_int_equal(clients[0].status, HF_E_DISK_LOW);
    assert_string_equal(clients[0].message, "node 1 has no room");
    ack.settle = (struct op_settle){
        .queue = slice_text("a"), .kind = SETTLE_ACK, .entries = &entry, .count = 1};
    ask(&clients[0], &ack, 6);
    settle();
    assert_int_equal(clients[0].status, HF_OK);
}

static int decide(enum decision kind, uint64_t id)
{
    struct op_request request = {
        .op = OP_TOPIC_DECIDE,
        .topic_decide = {.topic = slice_text("t"), .has_id = true, .id = {1, 1}, .kind = kind}};

    ask(&clients[0], &request, id);
    settle();
    return clients[0].status;
}

static void commits_are_rejected_later_than_sends(void **state)
{
    (void)state;
    fake.disk_low = true;
    assert_int_not_equal(decide(DECISION_COMMIT, 5), HF_E_DISK_LOW);
    fake.disk_critical = true;
    assert_int_equal(decide(DECISION_COMMIT, 6), HF_E_DISK_LOW);
    assert_int_not_equal(decide(DECISION_ROLLBACK, 7), HF_E_DISK_LOW);
}

static int create_with_reserve(uint64_t id)
{
    struct op_request request = {.op = OP_TOPIC_CREATE,
                                 .topic_create = {.topic = slice_text("t"), .reserve = true}};

    ask(&clients[0], &request, id);
    settle();
    return clients[0].status;
}

static void the_reserve_has_an_end(void **state)
{
    (void)state;
    fake.disk_low = true;
    assert_int_equal(create_with_reserve(6), HF_OK);
    fake.disk_critical = true;
    assert_int_equal(create_with_reserve(7), HF_E_DISK_LOW);
}

static int close_with_reserve(uint64_t id)
{
    struct op_request request = {
        .op = OP_BUNDLE_CLOSE,
        .bundle_close = {.queue = slice_text("q"), .bundle = slice_text("b"), .reserve = true}};

    ask(&clients[0], &request, id);
    settle();
    return clients[0].status;
}

static void a_bundle_has_the_reserve(void **state)
{
    (void)state;
    fake.disk_low = true;
    assert_int_equal(close_with_reserve(7), HF_OK);
}

static void refused_proposal_is_answered_at_once(void **state)
{
    (void)state;
    fake.propose_status = HF_E_RATE_LIMITED;
    send_messages(&clients[0], "a", 1, 5);
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_E_RATE_LIMITED);
    assert_non_null(strstr(clients[0].message, "write them to its log"));
    assert_int_equal(clients[0].session.in_flight, 0);
}

static void unknown_outcome_is_told_as_such(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 1, 5);
    fake_finish(HF_E_UNKNOWN_OUTCOME);
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_E_UNKNOWN_OUTCOME);
}

static void membership_conflict_carries_its_reason(void **state)
{
    struct op_request add = {.op = OP_MEMBER_ADD, .member_add = {.node = 4}};

    (void)state;
    ask(&clients[0], &add, 5);
    assert_int_equal(clients[0].status, HF_E_CONFLICT);
    assert_true(clients[0].retry_after_ms > 0);
}

/* ---- receives ---- */

/* Nothing there: answered at once, and the log has not seen it. */
static void empty_receive_does_not_enter_the_log(void **state)
{
    (void)state;
    receive(&clients[0], "a", 10, 0, 5);
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(clients[0].count, 0);
    assert_int_equal(fake.total, 0);
}

static void receive_takes_what_is_ready(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 5, 2);
    settle();
    receive(&clients[1], "a", 3, 0, 5);
    settle();
    assert_int_equal(clients[1].count, 3);
    assert_int_equal(fake.queues[0].ready, 2);
}

static void unknown_queue_is_named(void **state)
{
    (void)state;
    receive(&clients[0], "nothing", 1, 1000, 5);
    assert_int_equal(clients[0].status, HF_E_QUEUE_NOT_FOUND);
    assert_int_equal(clients[0].session.in_flight, 0);
}

/* Five wait, two messages come: two claims, for the two that came first. */
static void as_many_wake_as_can_be_served(void **state)
{
    (void)state;
    for (int i = 0; i < 5; i++) {
        receive(&clients[i], "a", 1, 10000, 5);
    }
    assert_int_equal(leader_waiters(leader), 5);
    assert_int_equal(fake.total, 0);
    send_messages(&clients[5], "a", 2, 9);
    fake_finish(HF_OK);
    leader_applied(leader);
    assert_int_equal(fake.count, 2);
    settle();
    for (int i = 0; i < 5; i++) {
        assert_int_equal(clients[i].answers, i < 2 ? 1 : 0);
    }
    assert_int_equal(leader_waiters(leader), 3);
}

/* 10 messages, two who could take them all: five each. */
static void messages_are_spread_over_those_who_wait(void **state)
{
    (void)state;
    receive(&clients[0], "a", 10, 10000, 5);
    receive(&clients[1], "a", 10, 10000, 5);
    send_messages(&clients[2], "a", 10, 9);
    settle();
    assert_int_equal(clients[0].count, 5);
    assert_int_equal(clients[1].count, 5);
}

/* Ready messages that a claim on its way will take are not offered to a second one. */
static void claimed_messages_are_not_offered_twice(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 1, 2);
    settle();
    receive(&clients[1], "a", 1, 0, 5);
    receive(&clients[2], "a", 1, 0, 5);
    assert_int_equal(fake.count, 1);
    settle();
    assert_int_equal(clients[2].answers, 1);
    assert_int_equal(clients[2].count, 0);
    assert_int_equal(clients[1].count, 1);
    assert_int_equal(fake.total, 2);
}

/* Each claim reserves what it could take. What the first leaves is for the second, which
 * has no time to wait and must not be told that there is nothing. */
static void nothing_is_said_only_when_all_claims_are_done(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 10, 2);
    settle();
    fake.take_max = 4;
    for (int i = 1; i < 5; i++) {
        receive(&clients[i], "a", 10, 0, 5);
        assert_int_equal(clients[i].answers, 0);
    }
    assert_int_equal(clients[4].session.waiting, 0); /* it counts as no waiter */
    settle();
    assert_int_equal(clients[1].count + clients[2].count + clients[3].count +
                         clients[4].count,
                     10);
    for (int i = 1; i < 5; i++) {
        assert_int_equal(clients[i].answers, 1);
        assert_int_equal(clients[i].status, HF_OK);
    }
}

/* The same for one whose wait is over while others have reserved what there is. */
static void a_wait_does_not_end_in_the_middle_of_claims(void **state)
{
    (void)state;
    receive(&clients[0], "a", 1, 3, 5);
    fake.queues[0].ready = 10;
    fake.take_max = 4;
    receive(&clients[1], "a", 10, 0, 5); /* the older one is served first */
    receive(&clients[2], "a", 10, 3, 5);
    assert_int_equal(fake.count, 2);
    fake.now_ms += 10;
    uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(clients[2].answers, 0);
    settle();
    assert_int_equal(clients[0].count, 1);
    assert_int_equal(clients[1].count, 4);
    assert_int_equal(clients[2].count, 4);
}

/* A claim may meet nothing but what was purged before, and behind it there is more. */
static void an_empty_claim_is_no_empty_queue(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 1, 2);
    settle();
    fake.sweeps = 3;
    receive(&clients[1], "a", 1, 0, 5);
    settle();
    assert_int_equal(clients[1].count, 1);
    assert_int_equal(metrics.claims_empty, 3);
}

/* Those who may take a last look can be gone before, each in its way. */
static void a_last_look_ends_with_its_queue_or_its_term(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 1, 2);
    send_messages(&clients[0], "b", 1, 3);
    settle();
    receive2(&clients[1], "a", "b", 2, 0, 5);
    for (int i = 2; i < 5; i++) {
        receive(&clients[i], i == 2 ? "a" : "b", 1, 0, 5);
        assert_int_equal(clients[i].answers, 0);
    }
    fake.queues[0].deleted = true;
    fake.queues[0].touched = true;
    leader_applied(leader);
    assert_int_equal(clients[2].status, HF_E_QUEUE_NOT_FOUND);
    dispatch_session_close(dispatch, &clients[3].session);
    leader_end(leader);
    assert_int_equal(clients[3].answers, 0);
    assert_int_equal(clients[4].answers, 1);
    assert_int_not_equal(clients[4].status, HF_OK);
}

/* Somebody else took the message: the waiter keeps its place before younger ones. */
static void who_found_nothing_keeps_the_place_of_its_age(void **state)
{
    (void)state;
    receive(&clients[0], "a", 1, 10000, 5);
    send_messages(&clients[5], "a", 1, 9);
    fake_finish(HF_OK);
    leader_applied(leader);
    assert_int_equal(fake.count, 1); /* the claim of the first */
    fake.queues[0].ready = 0;        /* expired, say */
    receive(&clients[1], "a", 1, 10000, 5);
    settle();
    assert_int_equal(clients[0].answers, 0);
    assert_int_equal(leader_waiters(leader), 2);
    assert_int_equal(metrics.claims_empty, 1);
    send_messages(&clients[5], "a", 1, 10);
    settle();
    assert_int_equal(clients[0].count, 1);
    assert_int_equal(clients[1].answers, 0);
}

/* A claim that never happened leaves its messages to others. */
static void failed_claim_gives_back_what_it_reserved(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 1, 2);
    settle();
    receive(&clients[1], "a", 1, 0, 5);
    fake_finish(HF_E_RATE_LIMITED);
    assert_int_equal(clients[1].status, HF_E_RATE_LIMITED);
    receive(&clients[2], "a", 1, 0, 6);
    settle();
    assert_int_equal(clients[2].count, 1);
}

/* Nothing is applied then that would make the leader look: it looks by itself. */
static void what_a_failed_claim_reserved_is_offered_soon(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 1, 2);
    settle();
    receive(&clients[1], "a", 1, 0, 5);
    receive(&clients[2], "a", 1, 10000, 5);
    fake_finish(HF_E_RATE_LIMITED);
    while (fake.count == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    settle();
    assert_int_equal(clients[2].count, 1);
}

static void waiter_of_two_queues_is_woken_by_either(void **state)
{
    (void)state;
    receive2(&clients[0], "a", "b", 4, 10000, 5);
    send_messages(&clients[1], "b", 1, 9);
    settle();
    assert_int_equal(clients[0].count, 1);
    assert_int_equal(leader_waiters(leader), 0);
}

/* In order of preference, filled up from the second. */
static void two_queues_are_emptied_in_order(void **state)
{
    (void)state;
    send_messages(&clients[1], "b", 5, 8);
    send_messages(&clients[1], "a", 2, 9);
    settle();
    receive2(&clients[0], "a", "b", 4, 0, 5);
    settle();
    assert_int_equal(clients[0].count, 4);
    assert_int_equal(fake.queues[0].ready, 0);
    assert_int_equal(fake.queues[1].ready, 3);
}

static void waiters_per_connection_are_bounded(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < LIMIT_WAITERS_PER_CONNECTION; i++) {
        receive(&clients[0], "a", 1, 10000, 5 + i);
    }
    assert_int_equal(clients[0].answers, 0);
    receive(&clients[0], "a", 1, 10000, 9999);
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_E_TOO_MANY_WAITERS);
    assert_non_null(strstr(clients[0].message, "256 receives"));
    receive(&clients[1], "a", 1, 10000, 5);
    assert_int_equal(clients[1].answers, 0);
}

/* A client gives back what nobody began to work on: for the log it was never delivered. */
static void what_nobody_worked_on_was_not_delivered(void **state)
{
    uint8_t receipt[RECEIPT_BYTES] = {1};
    struct op_settle_entry entry = {.receipt = slice_of(receipt, sizeof receipt)};
    struct op_request r = {.op = OP_SETTLE};

    (void)state;
    for (int i = 0; i < 2; i++) {
        r.settle = (struct op_settle){.queue = slice_text("a"),
                                      .kind = SETTLE_RELEASE,
                                      .entries = &entry,
                                      .count = 1,
                                      .untouched = i == 1};
        assert_int_equal(ask(&clients[0], &r, 5), HF_OK);
        settle();
        assert_int_equal(clients[0].status, HF_OK);
        assert_int_equal(fake.last_settle.undelivered, i == 1);
        assert_false(fake.last_settle.untouched);
    }
}

/* The log keeps its format: the name of a consumer is the command's actor, and no field. */
static void a_consumer_is_logged_as_the_actor(void **state)
{
    struct op_request r = {.op = OP_RECEIVE};
    struct slice queue = slice_text("a");

    (void)state;
    send_messages(&clients[1], "a", 1, 4);
    settle();
    r.receive = (struct op_receive){
        .queues = &queue, .queue_count = 1, .max = 1, .consumer = slice_text("worker-7")};
    assert_int_equal(ask(&clients[0], &r, 5), HF_OK);
    assert_int_equal(fake.count, 1);
    assert_string_equal(fake.commands[0].actor, "worker-7");
    assert_null(memmem(fake.commands[0].body, fake.commands[0].body_len, "worker-7", 8));
    settle();
}

/* The answer comes with the timer of the loop, not before its time. */
static void wait_ends_with_an_empty_answer(void **state)
{
    (void)state;
    receive(&clients[0], "a", 1, 3, 5);
    uv_run(&loop, UV_RUN_ONCE); /* the timer runs, but cluster time has not moved */
    assert_int_equal(clients[0].answers, 0);
    fake.now_ms += 3;
    uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(clients[0].answers, 0);
    fake.now_ms += 1;
    while (clients[0].answers == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(clients[0].count, 0);
    assert_int_equal(fake.total, 0);
}

static void end_of_the_term_answers_those_who_wait(void **state)
{
    (void)state;
    receive(&clients[0], "a", 1, 10000, 5);
    fake.serving = false;
    fake.leader_id = 2;
    fake.leader_address = "10.0.0.2:7400";
    leader_end(leader);
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_E_NOT_LEADER);
    assert_string_equal(clients[0].leader, "10.0.0.2:7400");
}

/* In a planned change everybody who was accepted here is told where to go on, as soon as
 * the next leader serves. Who is gone by then is told nothing. */
static void in_a_planned_change_the_next_leader_is_told(void **state)
{
    struct op_request stats = {.op = OP_STATS, .stats = {.limit = 10}};

    (void)state;
    receive(&clients[0], "a", 1, 10000, 5);
    receive(&clients[1], "a", 1, 10000, 5);
    send_messages(&clients[2], "a", 1, 5);
    fake.may_read = false;
    ask(&clients[3], &stats, 5);
    fake.serving = false;
    fake.hands_over = true;
    leader_end(leader);
    fake_finish(HF_E_NOT_LEADER);
    assert_false(dispatch_go_on(dispatch));
    receive(&clients[4], "a", 1, 10000, 5); /* it comes too late to wait here */
    assert_int_equal(clients[4].status, HF_E_NO_LEADER);
    assert_in_range(clients[4].retry_after_ms, 1, 100);
    dispatch_session_close(dispatch, &clients[1].session);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(clients[i].answers, 0);
    }
    fake.hands_over = false;
    fake.leader_id = 2;
    fake.leader_address = "10.0.0.2:7400";
    assert_false(dispatch_go_on(dispatch));
    for (int i = 0; i < 4; i++) {
        assert_int_equal(clients[i].answers, i == 1 ? 0 : 1);
        assert_int_equal(clients[i].status, i == 1 ? HF_OK : HF_E_NOT_LEADER);
        assert_string_equal(clients[i].leader, i == 1 ? "" : "10.0.0.2:7400");
    }
    assert_int_equal(dispatch_in_flight(dispatch), 0);
}

static void seek(struct client *c, uint64_t after_term)
{
    struct op_request status = {.op = OP_NODE_STATUS,
                                .node_status = {.after_term = after_term}};

    assert_int_equal(ask(c, &status, 9), HF_OK);
}

/* Who has lost the leader of a term is answered when this node knows the next one, or leads;
 * without any it is told so after a second. */
static void who_seeks_the_next_leader_waits_for_it(void **state)
{
    (void)state;
    seek(&clients[0], 3); /* it leads itself */
    assert_int_equal(clients[0].answers, 1);
    fake.serving = false;
    fake.leader_id = 2;
    fake.leader_address = "10.0.0.2:7400";
    seek(&clients[1], 3); /* that is the lost one */
    seek(&clients[2], 2);
    assert_int_equal(clients[1].answers, 0);
    assert_int_equal(clients[2].answers, 1);
    seek(&clients[3], 3);
    dispatch_session_close(dispatch, &clients[3].session);
    fake.leader_id = 0;
    (void)dispatch_go_on(dispatch);
    assert_int_equal(clients[1].answers, 0);
    fake.leader_id = 4;
    fake.term = 4;
    (void)dispatch_go_on(dispatch);
    assert_int_equal(clients[1].answers, 1);
    seek(&clients[1], 4);
    fake.clock_ms += 1000;
    (void)dispatch_go_on(dispatch);
    assert_int_equal(clients[1].answers, 2);
    assert_int_equal(clients[3].answers, 0);
    assert_int_equal(dispatch_in_flight(dispatch), 0);
}

/* A claim from an earlier term must not disturb the accounts of the next one. */
static void claim_of_an_earlier_term_reserves_nothing_in_the_next(void **state)
{
    (void)state;
    send_messages(&clients[0], "a", 2, 2);
    settle();
    receive(&clients[1], "a", 1, 0, 5);
    leader_end(leader);
    leader_begin(leader, (struct raftlog *)&fake, 1000);
    receive(&clients[2], "a", 2, 0, 5);
    fake_finish(HF_OK);
    leader_applied(leader);
    settle();
    assert_int_equal(clients[1].count, 1);
    assert_int_equal(clients[2].answers, 1);
    send_messages(&clients[0], "a", 1, 3);
    settle();
    receive(&clients[3], "a", 5, 0, 6);
    settle();
    assert_int_equal(clients[3].count, fake.next_id > 0 ? 1 : 0);
}

static void deleted_queue_answers_its_waiters(void **state)
{
    (void)state;
    receive(&clients[0], "a", 1, 10000, 5);
    receive2(&clients[1], "a", "b", 1, 10000, 5);
    fake.queues[0].deleted = true;
    fake.queues[0].touched = true;
    leader_applied(leader);
    assert_int_equal(clients[0].status, HF_E_QUEUE_NOT_FOUND);
    assert_int_equal(clients[1].status, HF_E_QUEUE_NOT_FOUND);
}

/* Its record goes at once. Seen by a number that is given out again, which only this test
 * does: a record that was kept would refuse the receive. */
static void the_leader_forgets_a_deleted_queue(void **state)
{
    (void)state;
    receive(&clients[0], "a", 1, 10000, 5);
    fake.queues[0].deleted = true;
    fake.queues[0].touched = true;
    leader_applied(leader);
    assert_int_equal(clients[0].status, HF_E_QUEUE_NOT_FOUND);
    fake.queues[0].deleted = false;
    receive(&clients[1], "a", 1, 10000, 5);
    assert_int_equal(clients[1].answers, 0);
    assert_int_equal(leader_waiters(leader), 1);
}

/* The same attempt again goes through the log although nothing is ready. */
static void known_attempt_is_proposed_on_an_empty_queue(void **state)
{
    struct slice queue = slice_text("a");
    struct op_request r = {.op = OP_RECEIVE};

    (void)state;
    fake.attempts_known = 1;
    fake.filters_match_nothing = true; /* what it took may have been all there was */
    r.receive = (struct op_receive){.queues = &queue,
                                    .queue_count = 1,
                                    .max = 1,
                                    .filter = slice_text("tag"),
                                    .attempt = slice_of("0123456789abcdef", 16)};
    ask(&clients[0], &r, 5);
    assert_int_equal(fake.count, 1);
    settle();
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_OK);
}

/* What the attempt took was acked meanwhile, and the queue is empty and unknown to this
 * leader: the repeat waits as any receive does. */
static void a_known_attempt_may_find_nothing_and_wait(void **state)
{
    struct slice queue = slice_text("a");
    struct op_request r = {.op = OP_RECEIVE};

    (void)state;
    fake.attempts_known = 1;
    r.receive = (struct op_receive){.queues = &queue,
                                    .queue_count = 1,
                                    .max = 1,
                                    .wait_ms = 10000,
                                    .attempt = slice_of("0123456789abcdef", 16)};
    ask(&clients[0], &r, 5);
    assert_int_equal(fake.count, 1);
    fake.attempts_known = 0;
    settle();
    assert_int_equal(clients[0].answers, 0);
    assert_int_equal(leader_waiters(leader), 1);
    send_messages(&clients[1], "a", 1, 2);
    settle();
    assert_int_equal(clients[0].count, 1);
}

/* A client that asks for more than it reads: the node holds nothing for it, and the
 * messages have not been delivered. */
static void messages_for_a_full_session_are_given_back(void **state)
{
    (void)state;
    send_messages(&clients[1], "a", 3, 2);
    settle();
    clients[0].session.full = always_full;
    receive(&clients[0], "a", 3, 0, 5);
    settle();
    assert_int_equal(clients[0].answers, 1);
    assert_int_equal(clients[0].status, HF_E_RATE_LIMITED);
    assert_non_null(strstr(clients[0].message, "unread"));
    assert_true(fake.last_settle.undelivered);
    assert_int_equal(fake.queues[0].ready, 3);
}

/* Receives that are served at once do not count as waiting. */
static void many_receives_may_be_in_flight(void **state)
{
    (void)state;
    send_messages(&clients[1], "a", 200, 2);
    send_messages(&clients[1], "a", 200, 3);
    settle();
    for (uint32_t i = 0; i < 400; i++) {
        receive(&clients[0], "a", 1, 10000, 5 + i);
    }
    assert_int_equal(clients[0].answers, 0);
    assert_int_equal(clients[0].session.waiting, 0);
    settle();
    assert_int_equal(clients[0].answers, 400);
}

/* Create and send without waiting in between: applied in the order they came. */
static void queue_may_be_used_in_one_breath_with_its_creation(void **state)
{
    struct op_request create = {.op = OP_QUEUE_CREATE};

    (void)state;
    create.queue_create.queue = slice_text("a");
    fake.check_status = HF_OK;
    ask(&clients[0], &create, 2);
    fake.check_status = HF_E_QUEUE_NOT_FOUND;
    send_messages(&clients[0], "a", 1, 3);
    assert_int_equal(clients[0].answers, 0);
    send_messages(&clients[1], "a", 1, 3); /* another session has to wait for it */
    assert_int_equal(clients[1].status, HF_E_QUEUE_NOT_FOUND);
    settle();
    assert_int_equal(clients[0].answers, 2);
    send_messages(&clients[0], "a", 1, 4);
    assert_int_equal(clients[0].status, HF_E_QUEUE_NOT_FOUND);
}

/* ---- connections that end ---- */

static void waiter_whose_connection_ended_takes_nothing(void **state)
{
    (void)state;
    receive(&clients[0], "a", 1, 10000, 5);
    dispatch_session_close(dispatch, &clients[0].session);
    assert_int_equal(leader_waiters(leader), 0);
    send_messages(&clients[1], "a", 1, 9);
    settle();
    assert_int_equal(fake.total, 1);
    assert_int_equal(fake.queues[0].ready, 1);
    assert_int_equal(clients[0].answers, 0);
}

/* Gone while the claim was on its way: given back, uncounted, and the next one gets it.
 */
static void messages_of_a_gone_receiver_are_given_back(void **state)
{
    (void)state;
    send_messages(&clients[1], "a", 3, 2);
    settle();
    receive(&clients[0], "a", 3, 0, 5);
    dispatch_session_close(dispatch, &clients[0].session);
    receive(&clients[2], "a", 3, 10000, 6);
    settle();
    assert_int_equal(clients[0].answers, 0);
    assert_int_equal(fake.last_settle.kind, SETTLE_RELEASE);
    assert_true(fake.last_settle.undelivered);
    assert_int_equal(fake.last_settle_count, 3);
    assert_int_equal(metrics.undelivered, 3);
    assert_int_equal(clients[2].count, 3);
}

/* Client 5 asked for it: what it holds and has not settled is released, counted. */
static void leases_are_released_on_close_when_asked_for(void **state)
{
    uint8_t receipt[RECEIPT_BYTES];
    struct op_settle_entry entry = {0};
    struct op_request ack = {.op = OP_SETTLE};

    (void)state;
    send_messages(&clients[1], "a", 3, 2);
    settle();
    receive(&clients[5], "a", 3, 0, 5);
    settle();
    assert_int_equal(clients[5].count, 3);
    entry.receipt = fake_receipt(receipt, clients[5].first_message);
    ack.settle = (struct op_settle){
        .queue = slice_text("a"), .kind = SETTLE_ACK, .entries = &entry, .count = 1};
    ask(&clients[5], &ack, 6);
    settle();
    fake.last_settle_count = 0;
    dispatch_session_close(dispatch, &clients[5].session);
    settle();
    assert_int_equal(fake.last_settle_count, 2);
    assert_int_equal(fake.last_settle.kind, SETTLE_RELEASE);
    assert_false(fake.last_settle.undelivered);
    assert_true(fake.last_settle.closed);
}

static void leases_stay_on_close_otherwise(void **state)
{
    (void)state;
    send_messages(&clients[1], "a", 3, 2);
    settle();
    receive(&clients[0], "a", 3, 0, 5);
    settle();
    dispatch_session_close(dispatch, &clients[0].session);
    assert_int_equal(fake.count, 0);
}

/* ---- firing ---- */

/* Due: one FIRE. Not a second one while it is on its way; again when it is still due.
 */
static void due_queue_is_fired_once_at_a_time(void **state)
{
    (void)state;
    fake.queues[0].next_due_ms = fake.now_ms + 5;
    fake.queues[0].touched = true;
    leader_applied(leader);
    assert_int_equal(fake.count, 0);
    assert_int_equal(leader_armed(leader), 1);
    fake.now_ms += 4;
    leader_applied(leader);
    assert_int_equal(fake.count, 0); /* never early */
    fake.now_ms += 1;
    leader_applied(leader);
    assert_int_equal(fake.count, 1);
    assert_int_equal(fake.commands[0].records, 1);
    leader_applied(leader);
    assert_int_equal(fake.count, 1);
    fake_finish(HF_OK);
    leader_applied(leader);
    assert_int_equal(fake.count, 1); /* next_due_ms is still in the past */
    assert_int_equal(fake.commands[0].records, 256); /* so it is a full one */
    fake.queues[0].next_due_ms = INT64_MAX;
    fake_finish(HF_OK);
    leader_applied(leader);
    assert_int_equal(fake.count, 0);
    assert_int_equal(fake.fired[1], 2);
}

/* The longer a round takes, the less it matters to others what a FIRE moves in it. */
static void fires_are_as_large_as_rounds_are_long(void **state)
{
    static const struct {
        int64_t round_ms;
        uint32_t limit;
    } cases[] = {{0, 256}, {2, 256}, {9, 450}, {15, 750}, {30, 1024}, {5000, 1024}};

    (void)state;
    fake.queues[0].next_due_ms = fake.now_ms;
    fake.queues[0].touched = true;
    leader_applied(leader);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        fake.now_ms += cases[i].round_ms;
        fake_finish(HF_OK);
        leader_applied(leader); /* it is still due */
        assert_int_equal(fake.count, 1);
        assert_int_equal(fake.commands[0].records, cases[i].limit);
    }
    fake_finish(HF_OK);
    assert_int_equal(fake.fire_limit, LIMIT_FIRE);
}

/* The timer of the loop fires without anything else happening. */
static void timer_fires_what_is_due(void **state)
{
    (void)state;
    fake.queues[0].next_due_ms = fake.now_ms + 2;
    fake.queues[0].touched = true;
    leader_applied(leader);
    fake.now_ms += 2;
    while (fake.count == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    assert_int_equal(fake.commands[0].type, COMMAND_FIRE);
}

/* The timer is set for a moment of cluster time. That steps forward, and the moment comes
 * sooner. */
static void a_step_of_time_wakes_sooner(void **state)
{
    (void)state;
    fake.queues[0].next_due_ms = fake.now_ms + 3600000;
    fake.queues[0].touched = true;
    leader_applied(leader);
    (void)uv_run(&loop, UV_RUN_NOWAIT); /* what others have closed is gone */
    assert_true(uv_backend_timeout(&loop) > 3000000);
    fake.now_ms += 3600000 - 100;
    leader_applied(leader);
    assert_int_equal(fake.count, 0);
    assert_in_range(uv_backend_timeout(&loop), 0, 100);
}

/* What is being fired has left the wheel, and is as late as before. */
static void overdue_is_told_while_it_is_fired(void **state)
{
    (void)state;
    assert_int_equal(leader_overdue_ms(leader), 0);
    fake.queues[0].next_due_ms = fake.now_ms - 700;
    fake.queues[0].touched = true;
    leader_applied(leader);
    assert_int_equal(fake.count, 1);
    assert_int_equal(leader_overdue_ms(leader), 700);
    fake.queues[0].next_due_ms = INT64_MAX;
    fake.queues[0].touched = true;
    fake_finish(HF_OK);
    leader_applied(leader);
    assert_int_equal(leader_overdue_ms(leader), 0);
}

static void full_queue_does_not_keep_others_from_being_first(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        fake.queues[i].next_due_ms = fake.now_ms - 10;
        fake.queues[i].touched = true;
    }
    leader_applied(leader);
    for (int i = 0; i < 6; i++) {
        assert_int_equal(fake.count, 1);
        fake_finish(HF_OK);
        leader_applied(leader);
    }
    for (uint32_t i = 1; i < fake.fires; i++) {
        assert_int_not_equal(fake.first_fired[i], fake.first_fired[i - 1]);
    }
}

static void refused_fire_is_tried_again(void **state)
{
    (void)state;
    fake.propose_status = HF_E_MEMORY_LOW;
    fake.queues[0].next_due_ms = fake.now_ms;
    fake.queues[0].touched = true;
    leader_applied(leader);
    assert_int_equal(fake.count, 0);
    fake.propose_status = HF_OK;
    fake.now_ms += 10;
    while (fake.count == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    assert_int_equal(fake.commands[0].type, COMMAND_FIRE);
}

/* Cluster time that follows a wall clock runs up to 1 % faster than timers do. */
static void far_deadline_is_met_by_a_fast_clock(void **state)
{
    int64_t left_ms = 3600000;
    int wakes = 0;

    (void)state;
    fake.queues[0].next_due_ms = fake.now_ms + left_ms;
    fake.queues[0].touched = true;
    leader_applied(leader);
    (void)uv_run(&loop, UV_RUN_NOWAIT); /* libuv tells no time before its first turn */
    while (left_ms > 0) {
        int64_t sleep_ms = uv_backend_timeout(&loop);

        assert_in_range(sleep_ms, 1, left_ms);
        assert_true(sleep_ms * 101 / 100 <= left_ms);
        fake.now_ms += sleep_ms * 101 / 100;
        left_ms -= sleep_ms * 101 / 100;
        /* As if the timer had run. */
        leader_end(leader);
        leader_begin(leader, (struct raftlog *)&fake, 0);
        wakes++;
    }
    assert_int_equal(fake.count, 1);
    assert_int_equal(fake.commands[0].type, COMMAND_FIRE);
    assert_in_range(wakes, 1, 10);
}

/* Holders of leases could not renew during the outage: grace, at most 5 s; none after a
 * planned change. */
static void new_leader_grants_grace_for_the_outage(void **state)
{
    static const struct {
        int64_t outage_ms;
        int64_t grace_ms; /* 0 = none */
    } cases[] = {{0, 0}, {20, 0}, {700, 700}, {60000, 5000}, {INT64_MAX, 5000}};

    (void)state;
    fake.queues[0].next_due_ms = fake.now_ms + 100000;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int64_t until = 0;

        leader_end(leader);
        leader_begin(leader, (struct raftlog *)&fake, cases[i].outage_ms);
        assert_int_equal(fake.count, cases[i].grace_ms > 0);
        if (cases[i].grace_ms > 0) {
            assert_int_equal(fake.commands[0].type, COMMAND_GRACE);
            assert_int_equal(
                command_unpack_grace(
                    slice_of(fake.commands[0].body, fake.commands[0].body_len), &until,
                    &(int64_t){0}),
                HF_OK);
            assert_int_equal(until - fake.now_ms, cases[i].grace_ms);
        }
        fake_finish(HF_OK);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(first_request_must_be_a_hello),
        TEST(versions_without_overlap_are_refused),
        TEST(bytes_that_are_no_message_are_answered_and_end_it),
        TEST(unknown_operation_is_answered_with_its_id),
        TEST(only_known_fields_are_logged),
        TEST(schedule_is_read_from_the_state),
        TEST(follower_names_the_leader),
        TEST(who_leads_judges_rights),
        TEST(without_a_leader_the_time_to_retry_is_told),
        TEST(any_node_answers_ping_and_status),
        TEST(reads_wait_for_the_majority),
        TEST(reads_without_a_majority_are_refused),
        TEST(held_reads_may_lose_their_session),
        TEST(held_reads_are_answered_in_portions),
        TEST(reads_that_were_preloaded_are_answered_in_portions),
        TEST(reads_that_wait_for_a_turn_are_refused_after_a_step_down),
        TEST(a_search_for_dependents_takes_a_step_in_each_turn),
        TEST(waiting_receives_are_served_in_portions),
        TEST(waiting_receives_time_out_in_portions),
        TEST(receives_of_a_deleted_queue_end_in_portions),
        TEST(filters_that_match_nothing_starve_nobody_behind_them),
        TEST(a_publish_weighs_as_much_as_its_copies),
        TEST(send_is_answered_when_applied),
        TEST(what_the_machine_refuses_is_not_proposed),
        TEST(full_disk_refuses_sends_but_not_acks),
        TEST(commits_are_rejected_later_than_sends),
        TEST(the_reserve_has_an_end),
        TEST(a_bundle_has_the_reserve),
        TEST(refused_proposal_is_answered_at_once),
        TEST(unknown_outcome_is_told_as_such),
        TEST(membership_conflict_carries_its_reason),
        TEST(empty_receive_does_not_enter_the_log),
        TEST(receive_takes_what_is_ready),
        TEST(unknown_queue_is_named),
        TEST(as_many_wake_as_can_be_served),
        TEST(messages_are_spread_over_those_who_wait),
        TEST(claimed_messages_are_not_offered_twice),
        TEST(who_found_nothing_keeps_the_place_of_its_age),
        TEST(nothing_is_said_only_when_all_claims_are_done),
        TEST(a_wait_does_not_end_in_the_middle_of_claims),
        TEST(an_empty_claim_is_no_empty_queue),
        TEST(a_consumer_is_logged_as_the_actor),
        TEST(a_last_look_ends_with_its_queue_or_its_term),
        TEST(failed_claim_gives_back_what_it_reserved),
        TEST(what_a_failed_claim_reserved_is_offered_soon),
        TEST(waiter_of_two_queues_is_woken_by_either),
        TEST(two_queues_are_emptied_in_order),
        TEST(waiters_per_connection_are_bounded),
        TEST(what_nobody_worked_on_was_not_delivered),
        TEST(wait_ends_with_an_empty_answer),
        TEST(end_of_the_term_answers_those_who_wait),
        TEST(in_a_planned_change_the_next_leader_is_told),
        TEST(who_seeks_the_next_leader_waits_for_it),
        TEST(claim_of_an_earlier_term_reserves_nothing_in_the_next),
        TEST(deleted_queue_answers_its_waiters),
        TEST(the_leader_forgets_a_deleted_queue),
        TEST(known_attempt_is_proposed_on_an_empty_queue),
        TEST(a_known_attempt_may_find_nothing_and_wait),
        TEST(messages_for_a_full_session_are_given_back),
        TEST(many_receives_may_be_in_flight),
        TEST(queue_may_be_used_in_one_breath_with_its_creation),
        TEST(waiter_whose_connection_ended_takes_nothing),
        TEST(messages_of_a_gone_receiver_are_given_back),
        TEST(leases_are_released_on_close_when_asked_for),
        TEST(leases_stay_on_close_otherwise),
        TEST(due_queue_is_fired_once_at_a_time),
        TEST(fires_are_as_large_as_rounds_are_long),
        TEST(timer_fires_what_is_due),
        TEST(a_step_of_time_wakes_sooner),
        TEST(overdue_is_told_while_it_is_fired),
        TEST(full_queue_does_not_keep_others_from_being_first),
        TEST(refused_fire_is_tried_again),
        TEST(far_deadline_is_met_by_a_fast_clock),
        TEST(new_leader_grants_grace_for_the_outage),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
