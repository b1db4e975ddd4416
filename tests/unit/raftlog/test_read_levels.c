/* test_read_levels.c: the peek of a group at older levels. */
#include "tests/unit/raftlog/queue_rig.h"

static void a_peek_visits_no_ready_message_without_a_group_below_level_11(void **state)
{
    struct rig *r = *state;
    const struct op_request peek = {.op = OP_PEEK,
                                    .peek = {.queue = slice_text("q"),
                                             .state = MESSAGE_READY,
                                             .group = slice_text("g"),
                                             .limit = 1}};
    struct op_reply reply = {.op = peek.op};

    (void)rig_send(r, "q", "plain");
    (void)send_one(r, "q",
                   (struct op_send_entry){.body = slice_text("grouped"),
                                          .group = slice_text("g")});
    machine_read(r->machine, &peek, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    assert_string_equal(initials(r, &reply.receive), "g");
    /* The page is full, so any further message to visit would give it a cursor. */
    assert_null(reply.receive.cursor.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_at(10, a_peek_visits_no_ready_message_without_a_group_below_level_11,
                    setup_q, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
