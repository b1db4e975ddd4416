/* test_topic_levels.c: subscribing to a topic and deleting it at older levels. */
#include "tests/unit/raftlog/queue_rig.h"

#include <stdio.h>

#define APPLY(r, NAME, member, ...)                                                    \
    rig_apply(r, &(struct op_request){.op = OP_##NAME, .member = {__VA_ARGS__}})
#define TOPIC slice_text("t")

/* Create a topic whose only subscriber has received a message and left. */
static void leave_a_history(struct rig *r)
{
    struct op_send_entry entry = {.body = slice_text("x")};

    assert_int_equal(APPLY(r, TOPIC_CREATE, topic_create, .topic = TOPIC)->error.status,
                     HF_OK);
    assert_int_equal(APPLY(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
                           .queue = slice_text("q"))
                         ->error.status,
                     HF_OK);
    assert_int_equal(APPLY(r, PUBLISH, publish, .topic = TOPIC, .entries = &entry,
                           .count = 1, .history = true)
                         ->error.status,
                     HF_OK);
    assert_int_equal(APPLY(r, TOPIC_UNSUBSCRIBE, topic_unsubscribe, .topic = TOPIC,
                           .queue = slice_text("q"))
                         ->error.status,
                     HF_OK);
}

static void a_topic_with_a_history_is_deleted_without_force_below_level_11(void **state)
{
    struct rig *r = *state;

    leave_a_history(r);
    assert_int_equal(APPLY(r, TOPIC_DELETE, topic_delete, .topic = TOPIC)->error.status,
                     HF_OK);
    leave_a_history(r);
    rig_cross(r, 11);
    assert_int_equal(APPLY(r, TOPIC_DELETE, topic_delete, .topic = TOPIC)->error.status,
                     HF_E_IN_USE);
}

static const struct op_error *subscribe_with_filter(struct rig *r, const char *queue)
{
    return &APPLY(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
                  .queue = slice_text(queue), .filter = slice_text("a"))
                ->error;
}

static void expect_limit(const struct op_error *error, const char *message)
{
    assert_int_equal(error->status, HF_E_INVALID_ARGUMENT);
    assert_true(slice_equal(error->message, slice_text(message)));
}

static void filters_have_no_limit_of_their_own_below_level_7(void **state)
{
    struct rig *r = *state;
    char name[16];

    assert_int_equal(APPLY(r, TOPIC_CREATE, topic_create, .topic = TOPIC)->error.status,
                     HF_OK);
    for (uint32_t i = 0; i < LIMIT_SUBSCRIPTIONS; i++) {
        (void)snprintf(name, sizeof name, "q%u", i);
        assert_int_equal(rig_create(r, name), HF_OK);
        assert_int_equal(subscribe_with_filter(r, name)->status, HF_OK);
    }
    expect_limit(subscribe_with_filter(r, "q"),
                 "the topic has reached the limit of 256 subscriptions");
    rig_cross(r, 7);
    expect_limit(subscribe_with_filter(r, "q"),
                 "the topic has reached the limit of 256 subscriptions with a filter");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(10,
                      a_topic_with_a_history_is_deleted_without_force_below_level_11,
                      setup_q, rig_teardown_sound),
        rig_test_from(6, filters_have_no_limit_of_their_own_below_level_7, setup_q,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
