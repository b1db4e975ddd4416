/* test_partition.c: order that the receiver chooses. */
#include "raftlog/machine/lease/partition.h"
#include "tests/unit/raftlog/group_rig.h"

static void put_in(struct rig *r, uint32_t partition, const char *body)
{
    (void)send_one(
        r, "q",
        (struct op_send_entry){.body = slice_text(body), .partition = partition});
}

static struct op_message *expect(struct rig *r, struct op_receive options,
                                 const char *bodies)
{
    struct slice queue = slice_text("q");
    struct op_request request = {.op = OP_RECEIVE, .receive = options};
    struct op_reply *reply;

    request.receive.queues = &queue;
    request.receive.queue_count = 1;
    request.receive.max = 2;
    reply = rig_apply(r, &request);
    assert_int_equal(reply->error.status, HF_OK);
    assert_string_equal(initials(r, &reply->receive), bodies);
    return reply->receive.messages;
}

/* `last` may be NULL. */
static struct op_message *expect_run(struct rig *r, const struct op_message *last,
                                     const char *bodies)
{
    return expect(r,
                  (struct op_receive){.partitioned = true,
                                      .receipt = last != NULL ? last->receipt
                                                              : (struct slice){0}},
                  bodies);
}

static void other_receives_ignore_partitions(void **state)
{
    put_in(*state, 1, "a");
    put_in(*state, 1, "b");
    assert_string_equal(take(*state, 1, NULL), "a");
    assert_string_equal(take(*state, 1, NULL), "b");
}

static void only_the_last_delivery_continues_a_run(void **state)
{
    const struct op_message *run;

    put_in(*state, 1, "a");
    put_in(*state, 2, "x");
    put_in(*state, 1, "b");
    put_in(*state, 1, "c");
    run = expect_run(*state, NULL, "ab");
    (void)expect_run(*state, NULL, "x");
    (void)expect_run(*state, NULL, "");
    (void)expect_run(*state, &run[0], "");
    (void)expect_run(*state, &run[1], "c");
    settle(*state, SETTLE_RELEASE, &run[1], 0);
    (void)expect_run(*state, &run[1], "");
    (void)expect_run(*state, &run[0], "bc");
}

static void a_group_waits_for_older_messages_of_its_partition(void **state)
{
    put_in(*state, 1, "a");
    for (uint32_t i = 0; i < PARTITION_STEP; i++) {
        put_in(*state, 2, "x");
    }
    put_in(*state, 1, "b");
    put(*state, "queue-1", "c");
    (void)expect_run(*state, expect_run(*state, NULL, "a"), "bc");
}

static void nothing_waits_for_a_message_of_an_unordered_receive(void **state)
{
    const struct op_message *got;

    put(*state, "g", "a");
    put(*state, "g", "b");
    put(*state, "g", "c");
    got = expect(*state, (struct op_receive){.unordered = true}, "ab");
    assert_false(got[1].follows);
    settle(*state, SETTLE_FAIL, &got[0], 1000);
    assert_string_equal(take(*state, 9, NULL), "c");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_q, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(other_receives_ignore_partitions),
        TEST(only_the_last_delivery_continues_a_run),
        TEST(a_group_waits_for_older_messages_of_its_partition),
        TEST(nothing_waits_for_a_message_of_an_unordered_receive),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
