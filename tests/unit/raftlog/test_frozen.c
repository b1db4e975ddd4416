/* test_frozen.c: FREEZE and THAW, and what a frozen queue, topic or feature rejects. */
#include "tests/unit/raftlog/frozen_rig.h"

static struct op_reply *send_to(struct rig *r, const char *queue)
{
    struct op_send_entry entry = {.body = slice_text("x")};

    return rig_apply(r, REQUEST(SEND, send, .queue = slice_text(queue),
                                .entries = &entry, .count = 1));
}

static void the_error_says_what_is_frozen_since_when_and_why(void **state)
{
    struct rig *r = *state;
    struct op_reply *reply;

    FREEZE(r, queue, "q");
    r->now_ms += 60000;
    reply = rig_apply(r, REQUEST(FREEZE, freeze, .queue = slice_text("q")));
    assert_true(reply->existed.existed);
    rig_checkpoint(r);
    rig_reopen(r);
    reply = send_to(r, "q");
    assert_int_equal(reply->error.status, HF_E_FROZEN);
    assert_true(slice_equal(
        reply->error.message,
        slice_text("queue q has been frozen since 2023-11-14 22:13:20 UTC (a bug): its "
                   "messages are kept, and an administrator can thaw it with 'holdfast "
                   "queue thaw q', export its messages, or delete it with force")));
    assert_int_equal(send_to(r, "p")->error.status, HF_OK);
    THAW(r, queue, "q");
    assert_int_equal(send_to(r, "q")->error.status, HF_OK);
}

static void timers_wait_for_the_thaw_and_leases_get_a_grace(void **state)
{
    struct rig *r = *state;

    rig_send(r, "q", "leased");
    take_for(r, "q", 1000);
    rig_send_delayed(r, "q", "delayed", 1000);
    FREEZE(r, queue, "q");
    r->now_ms += 60000;
    assert_int_equal(queue_of(r, "q").next_due_ms, INT64_MAX);
    assert_int_equal(rig_fire(r, queue_of(r, "q").number), 0);
    expect_state(r, "q", 0, 1, 1, 0);
    THAW(r, queue, "q");
    rig_fire_due(r);
    expect_state(r, "q", 1, 1, 0, 0);
    r->now_ms += LIMIT_GRACE_MS;
    rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->leased, 0);
}

static void a_frozen_operation_is_rejected_for_every_queue(void **state)
{
    struct rig *r = *state;

    FREEZE(r, feature, "SEND");
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(send_to(r, "p")->error.status, HF_E_FROZEN);
    assert_int_equal(rig_receive(r, "p", 1)->count, 0);
    THAW(r, feature, "SEND");
    assert_int_equal(send_to(r, "p")->error.status, HF_OK);
}

static void the_way_to_thaw_cannot_be_frozen(void **state)
{
    static const char *const names[] = {"THAW", "FREEZE", "SIGN_IN_SET", "PEEK",
                                        "none"};
    struct rig *r = *state;
    struct op_error error;

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(
            machine_check(r->machine,
                          REQUEST(FREEZE, freeze, .feature = slice_text(names[i])),
                          &error),
            HF_E_INVALID_ARGUMENT);
    }
    FREEZE(r, feature, "THAW"); /* Only a recovery can apply this. */
    THAW(r, feature, "THAW");
}

static void frozen_timers_do_not_fire_and_are_not_due(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x")};

    MUST(r, RECUR_SET, recur_set, .queue = slice_text("p"), .key = slice_text("k"),
         .template = &entry, .every_ms = 10000, .catch_up = CATCH_UP_SKIP,
         .overlap = OVERLAP_ALLOW);
    rig_send_delayed(r, "q", "delayed", 1000);
    FREEZE(r, feature, "timers");
    FREEZE(r, feature, "recurring");
    r->now_ms += 10000;
    assert_int_equal(rig_fire_due(r) + rig_fire(r, 0) + rig_fire(r, 1), 0);
    THAW(r, feature, "timers");
    rig_fire_due(r);
    rig_fire(r, 0);
    expect_state(r, "q", 1, 0, 0, 0);
    expect_state(r, "p", 0, 0, 0, 0);
    THAW(r, feature, "recurring");
    rig_fire_due(r);
    assert_true(rig_stats(r, "p")->ready > 0);
}

static void the_list_pages_through_all_that_is_frozen(void **state)
{
    struct rig *r = *state;
    struct op_frozen_list_reply *page;

    MUST(r, TOPIC_CREATE, topic_create, .topic = slice_text("t"));
    FREEZE(r, feature, "sweep");
    FREEZE(r, topic, "t");
    FREEZE(r, queue, "q");
    page = &read_reply(r, REQUEST(FROZEN_LIST, frozen_list, .limit = 2))->frozen_list;
    assert_int_equal(page->count, 2);
    assert_true(slice_equal(page->frozen[0].queue, slice_text("q")));
    assert_true(slice_equal(page->frozen[1].topic, slice_text("t")));
    page = &read_reply(r, REQUEST(FROZEN_LIST, frozen_list, .cursor = page->cursor,
                                  .limit = 2))
                ->frozen_list;
    assert_int_equal(page->count, 1);
    assert_null(page->cursor.data);
    assert_true(slice_equal(page->frozen[0].explanation,
                            slice_text("Deleted queues do not free their space.")));
}

static void the_timers_of_a_topic_wait_for_a_frozen_subscriber(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x"), .delay = {true, 1000}};
    const struct slice topic = slice_text("t");
    struct op_reply *reply;

    MUST(r, TOPIC_CREATE, topic_create, .topic = topic);
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = topic, .queue = slice_text("q"));
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = topic, .queue = slice_text("p"));
    MUST(r, PUBLISH, publish, .topic = topic, .entries = &entry, .count = 1,
         .route_when_due = true);
    FREEZE(r, queue, "q");
    reply = rig_apply(
        r, REQUEST(PUBLISH, publish, .topic = topic, .entries = &entry, .count = 1));
    assert_int_equal(reply->publish.results[0].error.status, HF_E_FROZEN);
    r->now_ms += 1000;
    rig_fire_due(r); /* It ends, so the leader is not told to fire them again. */
    expect_state(r, "p", 0, 0, 0, 0);
    MUST(r, TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = topic,
         .queue = slice_text("q"));
    rig_fire_due(r);
    expect_state(r, "p", 1, 0, 0, 0);
}

static void dead_letters_for_a_frozen_queue_move_on_after_the_thaw(void **state)
{
    struct rig *r = *state;

    rig_set_text(r, "p", "dead_letter", "q");
    rig_send(r, "p", "dead");
    FREEZE(r, queue, "q");
    rig_settle(r, "p", SETTLE_REJECT, take_next(r, "p"), -1);
    expect_state(r, "p", 0, 0, 0, 1);
    THAW(r, queue, "q");
    rig_fire_due(r);
    expect_state(r, "p", 0, 0, 0, 0);
    expect_state(r, "q", 1, 0, 0, 0);
}

#define CASE(name)                                                                     \
    cmocka_unit_test_setup_teardown(name, setup_q_and_p, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(the_error_says_what_is_frozen_since_when_and_why),
        CASE(timers_wait_for_the_thaw_and_leases_get_a_grace),
        CASE(a_frozen_operation_is_rejected_for_every_queue),
        CASE(the_way_to_thaw_cannot_be_frozen),
        CASE(frozen_timers_do_not_fire_and_are_not_due),
        CASE(the_timers_of_a_topic_wait_for_a_frozen_subscriber),
        CASE(dead_letters_for_a_frozen_queue_move_on_after_the_thaw),
        CASE(the_list_pages_through_all_that_is_frozen),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
