/* test_loss.c: changes that need `force`, and settings that stay when a request omits them. */
#include "raftlog/machine/cost/steps.h"
#include "tests/unit/raftlog/queue_rig.h"

#include <stdio.h>

#define MINUTE_MS 60000LL
#define HOUR_MS   3600000LL
#define APPLY(r, NAME, member, ...)                                                    \
    rig_apply(r, &(struct op_request){.op = OP_##NAME, .member = {__VA_ARGS__}})
#define Q     slice_text("q")
#define TOPIC slice_text("t")

static void expect_error(const struct op_reply *reply, int status, const char *part)
{
    const struct slice message = reply->error.message;

    assert_int_equal(reply->error.status, status);
    if (memmem(message.data, message.len, part, strlen(part)) == NULL) {
        fail_msg("'%.*s' lacks '%s'", (int)message.len, (const char *)message.data,
                 part);
    }
}

static struct op_reply *set(struct rig *r, const char *name, long long value)
{
    return APPLY(r, QUEUE_SET, queue_set, .queue = Q,
                 .attributes = rig_attribute(r, name, value));
}

static void a_shorter_retention_counts_only_the_messages_that_it_takes(void **state)
{
    struct rig *r = *state;

    rig_send(r, "q", "waits for a retry");
    rig_settle(r, "q", SETTLE_FAIL, take_next(r, "q"), 9 * HOUR_MS);
    rig_send(r, "q", "is due again");
    rig_settle(r, "q", SETTLE_FAIL, take_next(r, "q"), 2 * HOUR_MS);
    rig_send(r, "q", "parked");
    rig_settle(r, "q", SETTLE_PARK, take_next(r, "q"), -1);
    rig_send_priority(r, "q", "urgent", 1);
    send_one(r, "q", (struct op_send_entry){.body = Q, .has_rank = true, .rank = 1000});
    send_one(r, "q", (struct op_send_entry){.body = Q, .group = Q});
    rig_send_delayed(r, "q", "timer", 9 * HOUR_MS);
    r->now_ms += 2 * HOUR_MS + 5 * MINUTE_MS;
    rig_fire_due(r);
    rig_send(r, "q", "young");
    expect_error(set(r, "retention", 2 * HOUR_MS), HF_E_FORCE_REQUIRED,
                 "retention=2h would delete 6 messages of queue q");
    assert_int_equal(set(r, "retention", 3 * HOUR_MS)->error.status, HF_OK);
    rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->expired, 0);
    assert_int_equal(rig_set(r, "q", "retention", 2 * HOUR_MS), HF_OK);
    rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->expired,
                     5); /* The retry expires when it is due. */
}

static void a_large_backlog_is_counted_in_part(void **state)
{
    struct rig *r = *state;
    char said[64];

    for (uint32_t i = 0; i <= LOSS_COUNTED; i++) {
        rig_send(r, "q", "x");
        rig_fresh(r);
    }
    (void)snprintf(said, sizeof said, "would delete at least %u messages",
                   LOSS_COUNTED);
    expect_error(set(r, "retention", MINUTE_MS), HF_E_FORCE_REQUIRED, said);
    assert_int_equal(set(r, "retention", HOUR_MS)->error.status, HF_OK);
}

static void a_retry_behind_many_timers_is_not_overlooked(void **state)
{
    struct rig *r = *state;

    for (uint32_t i = 0; i <= LOSS_COUNTED; i++) {
        rig_send_delayed(r, "q", "x", 5 * HOUR_MS);
        rig_fresh(r);
    }
    assert_int_equal(set(r, "retention", 9 * HOUR_MS)->error.status, HF_OK);
    rig_send(r, "q", "x");
    rig_settle(r, "q", SETTLE_FAIL, take_next(r, "q"), 6 * HOUR_MS);
    r->now_ms += 2 * HOUR_MS;
    expect_error(set(r, "retention", HOUR_MS), HF_E_FORCE_REQUIRED,
                 "could delete up to");
}

static void a_policy_that_is_rejected_changes_nothing(void **state)
{
    struct rig *r = *state;
    struct op_request policy = {
        .op = OP_POLICY_SET,
        .policy_set = {.pattern = slice_text("*"), .override = true}};

    assert_int_equal(rig_create(r, "a"), HF_OK);
    assert_int_equal(rig_create(r, "z"), HF_OK);
    rig_send(r, "q", "x");
    rig_send(r, "z", "x");
    policy.policy_set.attributes = rig_attribute(r, "retention", MINUTE_MS);
    expect_error(
        rig_apply(r, &policy), HF_E_FORCE_REQUIRED,
        "2 queues would lose data; for example, retention=1m would delete 1 message");
    assert_int_equal(rig_set(r, "a", "retention", HOUR_MS),
                     HF_OK); /* Nothing overrides it. */
    policy.policy_set.force = true;
    assert_int_equal(rig_apply(r, &policy)->policy_set.changed, 3);
}

static void a_budget_without_room_for_the_results_needs_force(void **state)
{
    struct rig *r = *state;
    struct op_request policy = {.op = OP_POLICY_SET,
                                .policy_set = {.pattern = Q,
                                               .attributes = slice_text("\x80"),
                                               .max_total_bytes = 1}};

    assert_int_equal(rig_apply(r, &policy)->error.status, HF_OK);
    policy.policy_set.max_total_bytes = 1 << 20;
    assert_int_equal(rig_apply(r, &policy)->error.status, HF_OK);
    assert_int_equal(set(r, "keep_finished", HOUR_MS)->error.status, HF_OK);
    rig_send(r, "q", "x");
    rig_settle(r, "q", SETTLE_ACK, take_next(r, "q"), -1);
    policy.policy_set.max_total_bytes = 1;
    expect_error(rig_apply(r, &policy), HF_E_FORCE_REQUIRED,
                 "this budget would delete");
}

static void level_10_asks_for_nothing_and_accepts_force(void **state)
{
    struct rig *r = *state;

    rig_send(r, "q", "x");
    assert_int_equal(set(r, "retention", MINUTE_MS)->error.status, HF_OK);
    assert_int_equal(rig_set(r, "q", "retention", 0), HF_OK);
    APPLY(r, QUEUE_PURGE, queue_purge, .queue = Q);
    assert_int_equal(APPLY(r, RECUR_SET, recur_set, .queue = Q, .key = Q,
                           .every_ms = HOUR_MS, .overlap = OVERLAP_ALLOW,
                           .template = &(struct op_send_entry){.body = Q})
                         ->error.status,
                     HF_OK);
    rig_cross(r, 11);
    expect_error(APPLY(r, QUEUE_DELETE, queue_delete, .queue = Q), HF_E_QUEUE_NOT_EMPTY,
                 "1 recurring rule:");
    rig_send(r, "q", "x");
    assert_int_equal(set(r, "retention", MINUTE_MS)->error.status, HF_E_FORCE_REQUIRED);
}

static struct op_reply *subscribe(struct rig *r, const char *where)
{
    return APPLY(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC, .queue = Q,
                 .filter = slice_text("paid"), .where = optional_text(where));
}

static void a_stored_comparison_with_a_bare_word_stays(void **state)
{
    struct rig *r = *state;

    APPLY(r, TOPIC_CREATE, topic_create, .topic = TOPIC);
    assert_int_equal(subscribe(r, "buyer = seller")->error.status, HF_OK);
    rig_cross(r, 11);
    assert_int_equal(subscribe(r, NULL)->error.status, HF_OK);
    expect_error(subscribe(r, "region = eu"), HF_E_INVALID_ARGUMENT,
                 "write 'eu' for a string");
    assert_int_equal(subscribe(r, "buyer = [seller]")->error.status, HF_OK);
}

static void a_stored_filter_can_be_named_again_and_a_new_one_forced(void **state)
{
    struct rig *r = *state;

    APPLY(r, TOPIC_CREATE, topic_create, .topic = TOPIC);
    assert_int_equal(subscribe(r, "buyer = seller")->error.status, HF_OK);
    rig_cross(r, 11);
    assert_int_equal(subscribe(r, "buyer = seller")->error.status, HF_OK);
    assert_int_equal(APPLY(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
                           .queue = Q, .where = slice_text("sender = recipient"),
                           .force = true)
                         ->error.status,
                     HF_OK);
}

static void only_an_auto_delete_queue_takes_its_messages_without_force(void **state)
{
    struct rig *r = *state;
    const struct slice with_messages =
        rig_attribute_text(r, "delete_unused", "with_messages");

    rig_send(r, "q", "x");
    assert_int_equal(rig_set(r, "q", "delete_unused_after", HOUR_MS), HF_OK);
    expect_error(
        APPLY(r, QUEUE_SET, queue_set, .queue = Q, .attributes = with_messages),
        HF_E_FORCE_REQUIRED, "1 message");
    assert_int_equal(rig_set(r, "q", "delete_unused_after", MINUTE_MS), HF_OK);
    assert_int_equal(
        APPLY(r, QUEUE_SET, queue_set, .queue = Q, .attributes = with_messages)
            ->error.status,
        HF_OK);
    expect_error(set(r, "delete_unused_after", 1000), HF_E_FORCE_REQUIRED, "1 message");
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup_q, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_shorter_retention_counts_only_the_messages_that_it_takes),
        T(a_large_backlog_is_counted_in_part),
        T(only_an_auto_delete_queue_takes_its_messages_without_force),
        rig_test_from(10, a_stored_filter_can_be_named_again_and_a_new_one_forced,
                      setup_q, rig_teardown_sound),
        T(a_retry_behind_many_timers_is_not_overlooked),
        T(a_policy_that_is_rejected_changes_nothing),
        T(a_budget_without_room_for_the_results_needs_force),
        rig_test_from(10, level_10_asks_for_nothing_and_accepts_force, setup_q,
                      rig_teardown_sound),
        rig_test_from(10, a_stored_comparison_with_a_bare_word_stays, setup_q,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
