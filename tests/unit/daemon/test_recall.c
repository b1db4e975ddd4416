/* test_recall.c: when a recall marks its message in the topic's history. */
#include "tests/unit/daemon/fake_client.h"

#define RECALL_ID 77

static void ask_for_recall(void)
{
    struct op_request request = {
        .op = OP_TOPIC_RECALL,
        .topic_recall = {.topic = slice_text("t"), .key = slice_text("k")}};

    fake.has_recallable = true;
    assert_int_equal(ask(&clients[0], &request, RECALL_ID), HF_OK);
    assert_int_equal(fake.commands[0].type, OP_TX);
}

static void expect_marks(const struct fake_command *c, bool force)
{
    struct op_error error = {0};
    struct op_request request;
    struct arena arena;

    arena_init(&arena, SIZE_MAX);
    assert_int_equal(c->type, OP_TOPIC_HISTORY);
    assert_int_equal(op_decode_fields(slice_of(c->body, c->body_len), OP_TOPIC_HISTORY,
                                      &arena, &request, &error),
                     HF_OK);
    assert_true(slice_equal(request.topic_history.topic, slice_text("t")));
    assert_true(slice_equal(request.topic_history.recalled, slice_text("eight by")));
    assert_int_equal(request.topic_history.force, force);
    arena_done(&arena);
}

static void the_mark_follows_the_cancels_with_force(void **state)
{
    (void)state;
    ask_for_recall();
    assert_int_equal(fake.count, 1);
    fake_finish(HF_OK);
    assert_int_not_equal(clients[0].id, RECALL_ID);
    assert_int_equal(fake.count, 1);
    expect_marks(&fake.commands[0], true);
    fake_finish(HF_OK);
    assert_int_equal(clients[0].id, RECALL_ID);
    assert_int_equal(clients[0].status, HF_OK);
    assert_int_equal(clients[0].count, 1);
    assert_true(clients[0].more);
}

static void a_lost_mark_gives_an_unknown_outcome(void **state)
{
    (void)state;
    ask_for_recall();
    fake_finish(HF_OK);
    fake_finish(HF_E_NOT_LEADER);
    assert_int_equal(clients[0].status, HF_E_UNKNOWN_OUTCOME);
}

static void a_rejected_mark_gives_an_unknown_outcome(void **state)
{
    (void)state;
    ask_for_recall();
    fake.propose_status = HF_E_RATE_LIMITED;
    fake_finish(HF_OK);
    assert_int_equal(clients[0].status, HF_E_UNKNOWN_OUTCOME);
}

static void a_recall_that_comes_too_late_marks_nothing(void **state)
{
    (void)state;
    fake.tx_status = HF_E_IN_FLIGHT;
    ask_for_recall();
    fake_finish(HF_OK);
    assert_int_equal(clients[0].status, HF_E_IN_FLIGHT);
    assert_int_equal(fake.total, 1);
}

static void the_mark_goes_beside_the_cancels_at_level_10(void **state)
{
    (void)state;
    fake.level = 10;
    ask_for_recall();
    assert_int_equal(fake.count, 2);
    expect_marks(&fake.commands[1], false);
    fake_finish(HF_OK);
    assert_int_equal(fake.total, 2);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_mark_follows_the_cancels_with_force),
        TEST(a_lost_mark_gives_an_unknown_outcome),
        TEST(a_rejected_mark_gives_an_unknown_outcome),
        TEST(a_recall_that_comes_too_late_marks_nothing),
        TEST(the_mark_goes_beside_the_cancels_at_level_10),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
