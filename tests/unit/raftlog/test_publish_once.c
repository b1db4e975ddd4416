/* test_publish_once.c: a publish that is repeated with its dedup id gives each subscriber one copy. */
#include "raftlog/machine/admission/charge.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#define T(text) slice_text(text)
#define APPLY(r, NAME, member, ...)                                                    \
    rig_apply(r, &(struct op_request){.op = OP_##NAME, .member = {__VA_ARGS__}})
#define STATUS(r, NAME, member, ...) (APPLY(r, NAME, member, __VA_ARGS__)->error.status)
#define MUST(r, NAME, member, ...)                                                     \
    assert_int_equal(STATUS(r, NAME, member, __VA_ARGS__), HF_OK)

#define MINUTE_MS INT64_C(60000)

static void subscribe(struct rig *r, const char *topic, const char *queue)
{
    assert_int_equal(rig_create(r, queue), HF_OK);
    MUST(r, TOPIC_CREATE, topic_create, .topic = T(topic));
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = T(topic), .queue = T(queue));
}

/* The topic t has the subscribers a and b. */
static struct rig *begin(void **state)
{
    struct rig *r = *state;

    subscribe(r, "t", "a");
    subscribe(r, "t", "b");
    return r;
}

static struct op_publish_result publish_with(struct rig *r, struct op_publish op,
                                             const char *id)
{
    struct op_send_entry e = {.body = T("x"), .dedup_id = T(id)};
    const struct op_reply *reply;

    op.entries = &e;
    op.count = 1;
    reply = rig_apply(r, &(struct op_request){.op = OP_PUBLISH, .publish = op});
    return reply->error.status != HF_OK
               ? (struct op_publish_result){.error = reply->error}
               : reply->publish.results[0];
}

static struct op_publish_result publish(struct rig *r, const char *topic,
                                        const char *id)
{
    return publish_with(r, (struct op_publish){.topic = T(topic)}, id);
}

static void assert_repeats(struct op_publish_result again,
                           struct op_publish_result first)
{
    assert_int_equal(first.error.status, HF_OK);
    assert_int_equal(again.error.status, HF_OK);
    assert_true(again.duplicate && !first.duplicate);
    assert_memory_equal(&again.topic_message_id, &first.topic_message_id,
                        sizeof(struct message_id));
    assert_int_equal(again.queues, first.queues);
    assert_int_equal(again.due_ms, first.due_ms);
}

static struct op_topic_info *show(struct rig *r, const char *topic)
{
    struct op_reply shown = {0};

    machine_topic_show(r->machine, &(struct op_topic_show){.topic = T(topic)},
                       &r->arena, &shown);
    return shown.topic_list.topics;
}

static void pass(struct rig *r, int64_t ms)
{
    r->now_ms += ms;
    (void)rig_fire_due(r);
}

static void the_id_needs_level_9(void **state)
{
    struct rig *r = begin(state);
    const struct op_error error = publish(r, "t", "d").error;

    assert_int_equal(error.status, HF_E_INVALID_ARGUMENT);
    assert_non_null(memmem(error.message.data, error.message.len, "level 9", 7));
    assert_int_equal(rig_stats(r, "a")->sent, 0);
    rig_cross(r, 9);
    assert_int_equal(publish(r, "t", "d").queues, 2);
}

static void a_repeat_stores_nothing_whatever_the_subscribers_do(void **state)
{
    struct rig *r = begin(state);
    struct op_publish_result first;

    assert_int_equal(rig_set_text(r, "a", "dedup_mode", "until_done"), HF_OK);
    assert_int_equal(rig_set(r, "b", "dedup_window", 0), HF_OK);
    assert_int_equal(rig_set(r, "b", "max_messages", 1), HF_OK);
    first = publish(r, "t", "d");
    rig_settle(r, "a", SETTLE_ACK, rig_receive(r, "a", 1)->messages[0].receipt, -1);
    MUST(r, PAUSE, pause, .queue = T("a"), .mode = PAUSE_SEND);
    subscribe(r, "t", "late");
    rig_checkpoint(r);
    rig_reopen(r);
    assert_repeats(publish(r, "t", "d"), first);
    assert_int_equal(rig_stats(r, "a")->sent, 1);
    assert_int_equal(rig_stats(r, "b")->sent, 1);
    assert_int_equal(rig_stats(r, "late")->sent, 0);
    assert_int_equal(show(r, "t")->published, 1);
}

static void a_rejected_or_unrouted_publish_leaves_its_id_free(void **state)
{
    struct rig *r = begin(state);

    MUST(r, PAUSE, pause, .queue = T("b"), .mode = PAUSE_SEND);
    assert_int_equal(publish(r, "t", "d").error.status, HF_E_PAUSED);
    MUST(r, PAUSE, pause, .queue = T("b"), .mode = PAUSE_NONE);
    assert_false(publish(r, "t", "d").duplicate);
    assert_int_equal(rig_stats(r, "a")->sent, 1);

    MUST(r, TOPIC_CREATE, topic_create, .topic = T("empty"));
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = T("empty"), .queue = T("b"),
         .filter = T("other"));
    assert_int_equal(publish(r, "empty", "d").error.status, HF_OK);
    assert_int_equal(show(r, "empty")->unrouted, 1);
    subscribe(r, "empty", "a");
    assert_false(publish(r, "empty", "d").duplicate);
    assert_int_equal(rig_stats(r, "a")->sent, 2); /* Each topic has its own ids. */
}

static void a_repeat_reaches_no_skipped_queue_fallback_or_history(void **state)
{
    struct rig *r = begin(state);
    struct op_publish_result first;

    assert_int_equal(rig_create(r, "rest"), HF_OK);
    MUST(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = T("t"), .queue = T("rest"),
         .fallback = true);
    MUST(r, TOPIC_SKIP, topic_skip, .topic = T("t"), .queue = T("b"));
    MUST(r, PAUSE, pause, .queue = T("b"), .mode = PAUSE_SEND);
    first = publish_with(r, (struct op_publish){.topic = T("t"), .history = true}, "d");
    assert_repeats(publish(r, "t", "d"), first);
    assert_int_equal(show(r, "t")->subscriptions[1].skipped, 1);
    MUST(r, TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = T("t"), .queue = T("a"));
    MUST(r, TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = T("t"), .queue = T("b"));
    assert_repeats(publish(r, "t", "d"), first);
    first = publish(r, "t", "e");
    assert_repeats(publish(r, "t", "e"), first);
    assert_int_equal(rig_stats(r, "rest")->sent, 1);
    assert_int_equal(show(r, "t")->history_messages, 2);
}

static void timers_share_the_ids_and_the_window(void **state)
{
    struct rig *r = begin(state);
    const struct op_publish timer = {.topic = T("t"), .route_when_due = true};
    struct op_publish_result first = publish(r, "t", "d");

    assert_repeats(publish_with(r, timer, "d"), first);
    pass(r, 5 * MINUTE_MS);
    MUST(r, TOPIC_SET, topic_set, .topic = T("t"), .dedup_window_ms = 60 * MINUTE_MS);
    first = publish_with(r, timer, "e");
    pass(r, 60 * MINUTE_MS - 1);
    assert_repeats(publish(r, "t", "e"), first);
    pass(r, 1);
    assert_false(publish(r, "t", "e").duplicate);
    assert_int_equal(rig_stats(r, "a")->sent, 3);
}

static void the_ids_count_towards_the_budget_of_the_topic(void **state)
{
    struct rig *r = begin(state);
    const struct op_publish_result first = publish(r, "t", "d");
    struct op_reply listed = {0};

    MUST(r, POLICY_SET, policy_set, .pattern = T("t"), .attributes = T("\x80"),
         .max_total_bytes = 1U << 20);
    machine_policy_list(r->machine, &(struct op_policy_list){0}, &r->arena, &listed);
    MUST(r, POLICY_SET, policy_set, .pattern = T("t"), .attributes = T("\x80"),
         .max_total_bytes =
             listed.policy_list.policies[0].total_bytes + CHARGE_RECORD_BYTES + 1);
    assert_int_equal(publish(r, "t", "e").error.status, HF_OK);
    assert_int_equal(publish(r, "t", "f").error.status, HF_E_QUEUE_FULL);
    assert_repeats(publish(r, "t", "d"), first);
    pass(r, 6 * MINUTE_MS);
    assert_int_equal(publish(r, "t", "f").queues, 2);
}

#define TEST(name)           cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        FROM_LEVEL(8, the_id_needs_level_9),
        TEST(a_repeat_stores_nothing_whatever_the_subscribers_do),
        TEST(a_rejected_or_unrouted_publish_leaves_its_id_free),
        TEST(a_repeat_reaches_no_skipped_queue_fallback_or_history),
        TEST(timers_share_the_ids_and_the_window),
        TEST(the_ids_count_towards_the_budget_of_the_topic),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
