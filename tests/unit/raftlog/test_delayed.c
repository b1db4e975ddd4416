/* test_delayed.c: which commands overtake those that wait for the disk. A command's body is its name, and
 * one with a capital letter needs the first preload. */
#include "raftlog/node/apply/delayed.h"
#include "tests/lib/test.h"

#include <ctype.h>

static struct {
    struct delayed list;
    uint64_t loaded;
    uint32_t reads;
    uint32_t failures;
    int log_status;
    char log[DELAYED_MAX];
} f;

static uint64_t examine(void *ctx, const struct command *c)
{
    const bool is_missing = isupper(c->body.data[0]) && f.loaded == 0;

    (void)ctx;
    f.reads += is_missing;
    return is_missing ? 1 : 0;
}

static int append_to_log(void *ctx, const struct proposal *p)
{
    (void)ctx;
    if (f.log_status == HF_OK) {
        f.log[strlen(f.log)] = (char)p->command.body.data[0];
    }
    return f.log_status;
}

static void on_done(void *ctx, int status, const struct op_reply *reply)
{
    (void)ctx;
    (void)reply;
    assert_int_equal(status, HF_E_NOT_LEADER);
    f.failures++;
}

static const struct delayed_owner owner = {examine, append_to_log, NULL};

static int propose_to(const char *queue, char name, uint8_t type, uint64_t connection)
{
    const struct proposal proposal = {.command = {.type = type,
                                                  .body = slice_of(&name, 1),
                                                  .connection = connection,
                                                  .target = slice_text(queue)},
                                      .done = on_done};

    return delayed_propose(&f.list, &owner, &proposal);
}

static void propose(char name, uint8_t type, uint64_t connection)
{
    assert_int_equal(propose_to("q", name, type, connection), HF_OK);
}

static void finish_reads(void)
{
    delayed_release(&f.list, &owner, ++f.loaded);
    assert_null(f.list.first);
}

static int setup(void **state)
{
    (void)state;
    memset(&f, 0, sizeof f);
    return 0;
}

static void a_cancel_holds_up_only_its_own_connection(void **state)
{
    (void)state;
    propose('A', OP_MODIFY, 1);
    propose('b', OP_SEND, 1);
    propose('c', OP_RECEIVE, 1);
    propose('d', OP_SESSION_OPEN, 2);
    propose('e', OP_SEND, 2);
    propose('f', COMMAND_FIRE, 0);
    delayed_release(&f.list, &owner, 0);
    assert_string_equal(f.log, "def");
    finish_reads();
    assert_string_equal(f.log, "defAbc");
}

static void a_send_overtakes_its_connections_receive_but_a_purge_does_not(void **state)
{
    (void)state;
    propose('A', OP_RECEIVE, 1);
    propose('b', OP_SEND, 1);
    propose('c', OP_QUEUE_PURGE, 1);
    propose('d', OP_SEND, 1);
    finish_reads();
    assert_string_equal(f.log, "bAcd");
}

static void the_release_for_a_closed_connection_follows_its_transaction(void **state)
{
    (void)state;
    propose('A', OP_TX, 1);
    propose('b', OP_SETTLE, 0);
    finish_reads();
    assert_string_equal(f.log, "Ab");
}

static void the_leaders_note_on_a_queue_lets_cancels_wait(void **state)
{
    (void)state;
    propose('A', OP_MODIFY, 1);
    propose('b', OP_QUEUE_SET, 0);
    propose('c', OP_SEND, 2);
    finish_reads();
    assert_string_equal(f.log, "cAb");
}

static void the_deletion_of_a_queue_overtakes_nothing(void **state)
{
    (void)state;
    propose('A', OP_MODIFY, 1);
    propose('B', OP_RECEIVE, 2);
    propose('c', OP_QUEUE_DELETE, 3);
    propose('d', OP_SEND, 1);
    assert_string_equal(f.log, "ABcd");
}

static void a_flood_of_cancels_leaves_room_for_other_queues(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < DELAYED_FLOW_MAX; i++) {
        propose('A', OP_MODIFY, 10 + i);
    }
    delayed_release(&f.list, &owner, 0);
    assert_int_equal(f.reads, DELAYED_FLOW_READERS);
    assert_int_equal(propose_to("q", 'B', OP_MODIFY, 1), HF_E_RATE_LIMITED);
    assert_int_equal(propose_to("other", 'c', OP_MODIFY, 1), HF_OK);
    assert_int_equal(propose_to("other", 'D', OP_MODIFY, 1), HF_OK);
    assert_int_equal(f.reads, DELAYED_FLOW_READERS + 1);
    assert_string_equal(f.log, "c");
    finish_reads();
    assert_int_equal(strlen(f.log), DELAYED_FLOW_MAX + 2);
}

static void a_command_that_the_log_has_rejected_fails_once(void **state)
{
    (void)state;
    propose('A', OP_MODIFY, 1);
    f.log_status = HF_E_NOT_LEADER;
    assert_int_equal(propose_to("q", 'b', OP_QUEUE_DELETE, 1), HF_E_NOT_LEADER);
    f.log_status = HF_OK;
    propose('c', COMMAND_GRACE, 0);
    finish_reads();
    assert_string_equal(f.log, "c");
    assert_int_equal(f.failures, 1);
}

#define CASE(name) cmocka_unit_test_setup(name, setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_cancel_holds_up_only_its_own_connection),
        CASE(a_send_overtakes_its_connections_receive_but_a_purge_does_not),
        CASE(the_release_for_a_closed_connection_follows_its_transaction),
        CASE(the_leaders_note_on_a_queue_lets_cancels_wait),
        CASE(the_deletion_of_a_queue_overtakes_nothing),
        CASE(a_flood_of_cancels_leaves_room_for_other_queues),
        CASE(a_command_that_the_log_has_rejected_fails_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
