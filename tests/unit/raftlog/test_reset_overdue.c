/* test_reset_overdue.c: a reset of a consumer group meets a message that is due, but still scheduled. */
#include "tests/unit/raftlog/frozen_rig.h"

#define TOPIC    slice_text("t")
#define GROUP    "t:g"
#define DELAY_MS 1000

/* Reset the group while its one message is scheduled. A purge that spares this message then makes
 * the reset's copy, after the due time but before any FIRE. Returns the group's number of messages. */
static uint64_t count_after_reset(struct rig *r)
{
    const int64_t sent_ms = r->now_ms;
    struct op_send_entry entry = {.body = slice_text("x"), .delay = {true, DELAY_MS}};

    MUST(r, TOPIC_CREATE, topic_create, .topic = TOPIC);
    assert_int_equal(rig_create(r, GROUP), HF_OK);
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
         .queue = slice_text(GROUP));
    MUST(r, PUBLISH, publish, .topic = TOPIC, .entries = &entry, .count = 1,
         .history = true);
    r->now_ms += 1;
    MUST(r, REPLAY, replay, .queue = slice_text(GROUP), .from = {true, sent_ms},
         .due_from = {true, sent_ms});
    r->now_ms += DELAY_MS;
    MUST(r, QUEUE_PURGE, queue_purge, .queue = slice_text(GROUP),
         .before = {true, sent_ms + DELAY_MS});
    (void)rig_fire_due(r);
    return rig_stats(r, GROUP)->ready;
}

static void the_new_copy_replaces_it(void **state)
{
    assert_int_equal(count_after_reset(*state), 1);
}

static void both_copies_stay_below_level_11(void **state)
{
    assert_int_equal(count_after_reset(*state), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_at(11, the_new_copy_replaces_it, rig_setup, rig_teardown_sound),
        rig_test_at(10, both_copies_stay_below_level_11, rig_setup, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
