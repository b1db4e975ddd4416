/* test_reclaim.c: messages are taken from a consumer that hangs. */
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

static const uint8_t session_id[16] = {7};

static void open_queue(struct rig *r)
{
    assert_int_equal(rig_create(r, "q"), HF_OK);
}

static struct op_reply *reclaim_id(struct rig *r, uint64_t id)
{
    const struct op_request request = {
        .op = OP_RECLAIM,
        .reclaim = {.queue = slice_text("q"), .has_id = true, .id = {0, id}}};

    return rig_apply(r, &request);
}

/* Step by step, as a client does it. */
static uint64_t reclaim_all(struct rig *r, const char *consumer, uint32_t *steps)
{
    struct op_request request = {
        .op = OP_RECLAIM,
        .reclaim = {.queue = slice_text("q"), .consumer = slice_text(consumer)}};
    uint64_t count = 0;
    const struct op_reply *reply;

    *steps = 0;
    do {
        reply = rig_apply(r, &request);
        assert_int_equal(reply->error.status, HF_OK);
        request.reclaim.cursor = reply->count.cursor;
        count += reply->count.count;
        ++*steps;
    } while (reply->count.more);
    return count;
}

static const struct op_message *take_as(struct rig *r, const char *consumer)
{
    const struct op_receive_reply *got;

    r->actor = consumer;
    got = rig_receive(r, "q", 1);
    assert_int_equal(got->count, 1);
    return &got->messages[0];
}

/* Nobody has it yet, and the receipt is worthless all the same: else the hung consumer
 * could still ack or extend it. */
static void a_message_is_taken_by_its_id(void **state)
{
    struct rig *r = *state;
    const struct op_message *held;
    const struct op_message *again;
    uint64_t id;

    open_queue(r);
    id = rig_send(r, "q", "first");
    (void)rig_send(r, "q", "second");
    held = take_as(r, "hung");
    (void)rig_settle(r, "q", SETTLE_EXTEND, held->receipt, 40000000);
    assert_int_equal(reclaim_id(r, id)->count.count, 1);
    assert_int_equal(rig_stats(r, "q")->ready, 2);
    assert_int_equal(rig_stats(r, "q")->failed, 0);
    assert_int_equal(
        rig_settle(r, "q", SETTLE_EXTEND, held->receipt, 5000)->error.status,
        HF_E_STALE_RECEIPT);
    assert_int_equal(rig_settle(r, "q", SETTLE_ACK, held->receipt, -1)->error.status,
                     HF_E_STALE_RECEIPT);
    again = take_as(r, "other");
    assert_int_equal(again->id.low, id);
    assert_int_equal(again->deliveries, 2);
    assert_int_equal(again->failures, 0);
    assert_int_equal(rig_settle(r, "q", SETTLE_ACK, again->receipt, -1)->error.status,
                     HF_OK);
}

/* In steps, and nothing of anybody else's. */
static void all_of_a_consumer_are_taken(void **state)
{
    enum { MANY = 2600 };
    struct rig *r = *state;
    uint32_t steps;

    open_queue(r);
    for (int i = 0; i < MANY; i++) {
        (void)rig_send(r, "q", "x");
        (void)take_as(r, i % 2 == 0 ? "hung" : "busy");
        rig_fresh(r);
    }
    assert_int_equal(reclaim_all(r, "hun", &steps), 0);
    assert_int_equal(reclaim_all(r, "hung", &steps), MANY / 2);
    assert_int_equal(steps, MANY / LIMIT_FIRE + 1);
    assert_int_equal(rig_stats(r, "q")->leased, MANY / 2);
    assert_int_equal(rig_stats(r, "q")->ready, MANY / 2);
    assert_int_equal(reclaim_all(r, "hung", &steps), 0);
}

/* What was received together comes back together, and the group goes on in its order. */
static void a_run_comes_back_in_order(void **state)
{
    struct op_send_entry entries[3] = {
        {.body = slice_text("1"), .group = slice_text("g")},
        {.body = slice_text("2"), .group = slice_text("g")},
        {.body = slice_text("3"), .group = slice_text("g")}};
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = entries, .count = 3}};
    struct rig *r = *state;
    const struct op_receive_reply *again;
    uint64_t first;

    open_queue(r);
    first = rig_apply(r, &send)->send.results[0].id.low;
    assert_int_equal(rig_receive(r, "q", 3)->count, 3);
    assert_int_equal(reclaim_id(r, first)->count.count, 3);
    again = rig_receive(r, "q", 3);
    assert_int_equal(again->count, 3);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(again->messages[i].id.low, first + i);
    }
}

/* A consumer that wakes up again stops its work at its next heartbeat. */
static void the_holder_hears_of_its_loss(void **state)
{
    const struct slice session = slice_of(session_id, sizeof session_id);
    struct slice queue = slice_text("q");
    const struct op_request receive = {
        .op = OP_RECEIVE,
        .receive = {.queues = &queue, .queue_count = 1, .max = 2, .session = session}};
    const struct op_request beat = {.op = OP_HEARTBEAT,
                                    .heartbeat = {.session = session}};
    struct rig *r = *state;
    const struct op_reply *told;
    uint64_t id;

    open_queue(r);
    id = rig_send(r, "q", "x");
    (void)rig_send(r, "q", "y");
    assert_int_equal(rig_apply(r, &receive)->receive.count, 2);
    assert_int_equal(reclaim_id(r, id)->count.count, 1);
    told = rig_apply(r, &beat);
    assert_int_equal(told->heartbeat.extended, 1);
    assert_int_equal(told->heartbeat.lost_count, 1);
    assert_int_equal(told->heartbeat.lost[0].id.low, id);
}

static void only_what_is_held_is_taken(void **state)
{
    struct rig *r = *state;
    const struct op_reply *reply;
    uint64_t id;

    open_queue(r);
    id = rig_send_delayed(r, "q", "x", 5000);
    reply = reclaim_id(r, id);
    assert_int_equal(reply->error.status, HF_E_INVALID_ARGUMENT);
    assert_int_equal(reply->error.state, MESSAGE_SCHEDULED);
    assert_int_equal(reclaim_id(r, id + 1)->error.status, HF_E_MESSAGE_NOT_FOUND);
}

static void a_cursor_with_a_negative_time_is_refused(void **state)
{
    static const uint8_t cursor[16] = {0x80};
    const struct op_request request = {
        .op = OP_RECLAIM,
        .reclaim = {.queue = slice_text("q"),
                    .consumer = slice_text("c"),
                    .cursor = slice_of(cursor, sizeof cursor)}};
    struct rig *r = *state;

    rig_create(r, "q");
    assert_int_equal(rig_apply(r, &request)->error.status, HF_E_INVALID_ARGUMENT);
}

#define T(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_message_is_taken_by_its_id), T(all_of_a_consumer_are_taken),
        T(a_run_comes_back_in_order),    T(the_holder_hears_of_its_loss),
        T(only_what_is_held_is_taken),   T(a_cursor_with_a_negative_time_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
