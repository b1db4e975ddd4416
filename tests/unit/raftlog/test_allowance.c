/* test_allowance.c: work that exceeds an entry's allowance is done later, with the same result. */
#include "tests/unit/raftlog/cost_rig.h"

#define RUN_LENGTH (ALLOWANCE_UNITS + 2 * LIMIT_BATCH)

/* ---- runs ---- */

struct run {
    struct slice first, last; /* Receipts. */
};

static struct op_receive_reply *receive(struct rig *r, struct op_receive options)
{
    struct slice queue = slice_text("q");
    struct op_reply *reply;

    options.queues = &queue;
    options.queue_count = 1;
    options.max = options.max != 0 ? options.max : LIMIT_BATCH;
    reply = rig_apply(r, &(struct op_request){.op = OP_RECEIVE, .receive = options});
    assert_int_equal(reply->error.status, HF_OK);
    return &reply->receive;
}

static const struct op_receive last_receive = {
    .partitioned = true, .attempt = {(const uint8_t *)"0123456789abcdef", 16}};

/* Lease RUN_LENGTH messages of one partition. The last receive has an attempt id. */
static struct run lease_run(struct rig *r)
{
    struct run run = {0};

    send_many(r, "q", (struct op_send_entry){.body = slice_text("x"), .partition = 1},
              RUN_LENGTH);
    for (uint32_t left = RUN_LENGTH; left > 0; left -= LIMIT_BATCH) {
        struct op_receive options = {.partitioned = true};
        const struct op_receive_reply *got;

        options = left == LIMIT_BATCH ? last_receive : options;
        options.receipt = run.last;
        got = receive(r, options);
        assert_int_equal(got->count, LIMIT_BATCH);
        run.first = left == RUN_LENGTH ? got->messages[0].receipt : run.first;
        run.last = got->messages[LIMIT_BATCH - 1].receipt;
    }
    return run;
}

static struct run release_first_of_run(struct rig *r)
{
    const struct run run = lease_run(r);

    assert_int_equal(rig_settle(r, "q", SETTLE_RELEASE, run.first, -1)->error.status,
                     HF_OK);
    rig_verify(r);
    return run;
}

static void expect_whole_run_ready(struct rig *r, uint64_t failed)
{
    const struct op_receive_reply *got;

    (void)rig_fire_due(r);
    expect_state(r, "q", RUN_LENGTH, 0, 0, 0);
    assert_int_equal(rig_stats(r, "q")->failed, failed);
    got = receive(r, (struct op_receive){.partitioned = true, .max = 2});
    assert_int_equal(got->count, 2);
    assert_int_equal(got->messages[0].id.low, 1);
    assert_int_equal(got->messages[1].deliveries, 1);
}

static void a_long_run_returns_at_once_below_level_7(void **state)
{
    (void)release_first_of_run(*state);
    expect_state(*state, "q", RUN_LENGTH, 0, 0, 0);
}

static void a_long_run_returns_in_steps_and_after_a_start(void **state)
{
    struct rig *r = *state;

    (void)release_first_of_run(r);
    expect_state(r, "q", ALLOWANCE_UNITS + 1, RUN_LENGTH - ALLOWANCE_UNITS - 1, 0, 0);
    rig_checkpoint(r);
    rig_reopen(r);
    expect_whole_run_ready(r, 0);
}

static void nothing_of_a_returning_group_is_delivered(void **state)
{
    struct rig *r = *state;
    const struct run run = release_first_of_run(r);

    assert_int_equal(
        receive(r, (struct op_receive){.partitioned = true, .receipt = run.last})
            ->count,
        0);
    assert_int_equal(receive(r, last_receive)->count, 0);
    assert_int_equal(rig_set(r, "q", "max_inflight_per_group", LIMIT_BATCH), HF_OK);
    assert_int_equal(rig_receive(r, "q", 1)->count, 0);
    (void)rig_fire_due(r);
    expect_state(r, "q", RUN_LENGTH, 0, 0, 0);
}

static void a_receipt_of_a_returning_run_is_stale(void **state)
{
    struct rig *r = *state;
    const struct run run = release_first_of_run(r);

    assert_int_equal(rig_settle(r, "q", SETTLE_FAIL, run.last, -1)->error.status,
                     HF_E_STALE_RECEIPT);
    expect_whole_run_ready(r, 0);
}

static void an_expired_run_counts_one_failure(void **state)
{
    struct rig *r = *state;

    (void)lease_run(r);
    r->now_ms += 3600000;
    while (rig_fire(r, 1) > 0) {
    }
    expect_whole_run_ready(r, 1);
}

static void a_purge_ends_the_return_of_a_run(void **state)
{
    struct rig *r = *state;
    const struct op_request purge = {.op = OP_QUEUE_PURGE,
                                     .queue_purge.queue = slice_text("q")};

    (void)release_first_of_run(r);
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    send_many(r, "q", (struct op_send_entry){.body = slice_text("y"), .partition = 1},
              2);
    while (rig_fire(r, 1) > 0) {
    }
    assert_int_equal(receive(r, (struct op_receive){.partitioned = true})->count, 2);
    (void)rig_fire_due(r);
    expect_state(r, "q", 0, 2, 0, 0);
}

/* ---- displacement ---- */

#define FULL_BYTES 8000

/* The queue is at max_bytes, and `ready` of its messages of one byte are ready. */
static void fill(struct rig *r, uint32_t ready)
{
    struct op_send_entry message = {.body = slice_text("x")};

    assert_int_equal(rig_set(r, "q", "max_bytes", FULL_BYTES), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "on_full", "delete_oldest"), HF_OK);
    send_many(r, "q", message, ready);
    message.delay = (struct optional_ms){true, 60000};
    send_many(r, "q", message, FULL_BYTES - ready);
}

/* Six scheduled messages, each of which needs the room of a thousand. */
static const struct op_send_result *send_six(struct rig *r)
{
    struct op_send_entry entries[6];

    for (size_t i = 0; i < 6; i++) {
        entries[i] = (struct op_send_entry){.body = large_body(1000, 'a'),
                                            .delay = {true, 60000}};
    }
    return rig_apply(r, &(struct op_request){.op = OP_SEND,
                                             .send = {.queue = slice_text("q"),
                                                      .entries = entries,
                                                      .count = 6}})
        ->send.results;
}

static void a_send_displaces_at_once_below_level_7(void **state)
{
    fill(*state, FULL_BYTES);
    assert_int_equal(send_six(*state)[5].error.status, HF_OK);
    expect_state(*state, "q", FULL_BYTES - 6000, 0, 6, 0);
}

static void fires_displace_what_a_send_has_left(void **state)
{
    struct rig *r = *state;

    fill(r, FULL_BYTES);
    assert_int_equal(send_six(r)[5].error.status, HF_OK);
    assert_true(rig_stats(r, "q")->ready >= FULL_BYTES - ALLOWANCE_UNITS);
    rig_verify(r);
    (void)rig_fire_due(r);
    expect_state(r, "q", FULL_BYTES - 6000, 0, 6, 0);
    assert_int_equal(only_message(rig_peek(r, "q", MESSAGE_READY, 1))->id.low, 6001);
}

static void room_that_appears_meanwhile_saves_the_messages(void **state)
{
    struct rig *r = *state;
    uint64_t ready;

    fill(r, FULL_BYTES);
    (void)send_six(r);
    ready = rig_stats(r, "q")->ready;
    assert_int_equal(rig_set(r, "q", "max_bytes", 2 * FULL_BYTES), HF_OK);
    (void)rig_fire_due(r);
    expect_state(r, "q", ready, 0, 6, 0);
}

static void a_queue_that_could_not_make_room_accepts_no_more_on_trust(void **state)
{
    struct rig *r = *state;
    const struct op_send_result *results;

    fill(r, 2500);
    (void)send_six(r);
    (void)rig_fire_due(r);
    expect_state(r, "q", 0, 0, FULL_BYTES - 2500 + 6, 0);
    assert_true(rig_stats(r, "q")->bytes > FULL_BYTES);
    r->now_ms += 60000;
    (void)rig_fire_due(r);
    results = send_six(r);
    assert_int_equal(results[0].error.status, HF_OK);
    assert_int_equal(results[5].error.status, HF_E_QUEUE_FULL);
}

/* ---- receives ---- */

static void the_receives_of_an_entry_share_the_removal_of_expired_messages(void **state)
{
    struct rig *r = *state;
    struct slice queue = slice_text("q");
    struct entry_builder entry = {0};

    send_many(r, "q", (struct op_send_entry){.body = slice_text("x"), .ttl = {true, 1}},
              3 * ALLOWANCE_UNITS);
    r->now_ms += 10;
    for (int i = 0; i < 8; i++) {
        add_request(&entry,
                    &(struct op_request){
                        .op = OP_RECEIVE,
                        .receive = {.queues = &queue, .queue_count = 1, .max = 1}});
    }
    assert_int_equal(rig_apply_entry(r, sealed(r, &entry)), HF_OK);
    op_buffer_done(&entry.buffer);
    assert_in_range(rig_stats(r, "q")->expired, ALLOWANCE_UNITS, ALLOWANCE_UNITS + 8);
}

static void a_send_never_displaces_itself(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = large_body(5000, 'a')};
    int status;

    assert_int_equal(rig_set(r, "q", "max_messages", 10000), HF_OK);
    fill(r, 2500);
    status = rig_apply(r, &(struct op_request){.op = OP_SEND,
                                               .send = {.queue = slice_text("q"),
                                                        .entries = &entry,
                                                        .count = 1}})
                 ->send.results[0]
                 .error.status;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->ready, status == HF_OK ? 1 : 2500);
}

static void a_message_of_a_returned_run_can_be_cancelled(void **state)
{
    struct rig *r = *state;
    struct op_request cancel = {
        .op = OP_MODIFY,
        .modify = {.queue = slice_text("q"),
                   .kind = MODIFY_CANCEL,
                   .has_id = true,
                   .id = {(uint64_t)r->now_ms << 16, RUN_LENGTH},
                   .include_returned = true}};

    (void)release_first_of_run(r);
    assert_int_equal(rig_apply(r, &cancel)->error.status, HF_OK);
}

static void a_reclaim_counts_no_delivery_of_a_returned_run(void **state)
{
    struct rig *r = *state;
    const struct op_request reclaim = {
        .op = OP_RECLAIM,
        .reclaim = {.queue = slice_text("q"), .has_id = true, .id = {0, RUN_LENGTH}}};

    (void)release_first_of_run(r);
    assert_int_equal(rig_apply(r, &reclaim)->error.status, HF_E_INVALID_ARGUMENT);
    expect_whole_run_ready(r, 0);
}

static void a_message_of_a_returned_run_is_replaced(void **state)
{
    struct rig *r = *state;
    struct op_send_entry last = {
        .body = slice_text("x"), .partition = 1, .dedup_id = slice_text("last")};
    struct op_receive options = {.partitioned = true};
    struct run run;

    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "replace"), HF_OK);
    run = lease_run(r);
    send_many(r, "q", last, 1);
    options.receipt = run.last;
    assert_int_equal(receive(r, options)->count, 1);
    assert_int_equal(rig_settle(r, "q", SETTLE_RELEASE, run.first, -1)->error.status,
                     HF_OK);
    send_many(r, "q", last, 1);
    (void)rig_fire_due(r);
    expect_state(r, "q", RUN_LENGTH + 1, 0, 0, 0);
}

int main(void)
{
#define TEST(f)            cmocka_unit_test_setup_teardown(f, setup_q, rig_teardown_sound)
#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        AT_LEVEL(6, a_send_never_displaces_itself),
        TEST(a_send_never_displaces_itself),
        AT_LEVEL(6, a_message_of_a_returned_run_can_be_cancelled),
        TEST(a_message_of_a_returned_run_can_be_cancelled),
        AT_LEVEL(6, a_reclaim_counts_no_delivery_of_a_returned_run),
        TEST(a_reclaim_counts_no_delivery_of_a_returned_run),
        AT_LEVEL(6, a_message_of_a_returned_run_is_replaced),
        TEST(a_message_of_a_returned_run_is_replaced),
        AT_LEVEL(6, a_long_run_returns_at_once_below_level_7),
        TEST(a_long_run_returns_in_steps_and_after_a_start),
        TEST(nothing_of_a_returning_group_is_delivered),
        TEST(a_receipt_of_a_returning_run_is_stale),
        TEST(an_expired_run_counts_one_failure),
        TEST(a_purge_ends_the_return_of_a_run),
        AT_LEVEL(6, a_send_displaces_at_once_below_level_7),
        TEST(fires_displace_what_a_send_has_left),
        TEST(room_that_appears_meanwhile_saves_the_messages),
        TEST(a_queue_that_could_not_make_room_accepts_no_more_on_trust),
        TEST(the_receives_of_an_entry_share_the_removal_of_expired_messages),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
