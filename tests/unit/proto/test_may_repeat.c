/* test_may_repeat.c: the requests that are repeated only under a condition. */
#include "proto/client/client.h"
#include "tests/lib/test.h"

#define REPEATS(...) client_may_repeat(&(struct op_request){__VA_ARGS__})

static const struct slice sixteen = {(const uint8_t *)"0123456789abcdef", 16};

static void a_request_with_a_session_or_attempt_repeats(void **state)
{
    (void)state;
    assert_true(REPEATS(.op = OP_SEND, .send.session = sixteen));
    assert_true(REPEATS(.op = OP_PUBLISH, .publish.session = sixteen));
    assert_true(REPEATS(.op = OP_TX, .tx.session = sixteen));
    assert_true(REPEATS(.op = OP_RECEIVE, .receive.attempt = sixteen));
    assert_false(REPEATS(.op = OP_SEND));
    assert_false(REPEATS(.op = OP_PUBLISH));
    assert_false(REPEATS(.op = OP_TX));
    assert_false(REPEATS(.op = OP_RECEIVE, .receive.session = sixteen));
}

/* An empty cursor starts a new purge, so it must not count as a cursor. */
static void a_purge_repeats_only_if_it_spares_later_messages(void **state)
{
    (void)state;
    assert_true(REPEATS(.op = OP_QUEUE_PURGE, .queue_purge.before.set = true));
    assert_true(REPEATS(.op = OP_QUEUE_PURGE, .queue_purge.cursor = sixteen));
    assert_false(REPEATS(.op = OP_QUEUE_PURGE, .queue_purge.cursor = slice_text("")));
    assert_false(REPEATS(.op = OP_QUEUE_PURGE));
}

static void a_change_repeats_only_if_it_has_the_same_effect(void **state)
{
    (void)state;
    for (enum modify_kind kind = MODIFY_CANCEL; kind <= MODIFY_TAKE; kind++) {
        struct op_request request = {.op = OP_MODIFY, .modify.kind = kind};

        assert_int_equal(client_may_repeat(&request), kind != MODIFY_FIRE_NOW);
        request.modify.if_version = 1;
        assert_int_equal(client_may_repeat(&request), kind == MODIFY_CANCEL);
    }
    assert_true(REPEATS(.op = OP_RECLAIM, .reclaim.consumer = sixteen));
    assert_false(REPEATS(.op = OP_RECLAIM, .reclaim.has_id = true));
    assert_true(REPEATS(.op = OP_TRANSFER, .transfer.node = 2));
    assert_false(REPEATS(.op = OP_TRANSFER));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_with_a_session_or_attempt_repeats),
        cmocka_unit_test(a_purge_repeats_only_if_it_spares_later_messages),
        cmocka_unit_test(a_change_repeats_only_if_it_has_the_same_effect),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
