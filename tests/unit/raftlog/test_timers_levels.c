/* test_timers_levels.c: what the timers of a topic cost at older levels.
 *
 * The cost decides how many timers one FIRE routes, so all nodes must agree on it. */
#include "raftlog/machine/state.h"
#include "tests/unit/raftlog/queue_rig.h"

#include <stdio.h>

#define APPLY(r, NAME, member, ...)                                                    \
    rig_apply(r, &(struct op_request){.op = OP_##NAME, .member = {__VA_ARGS__}})
#define TOPIC slice_text("t")
/* With long tag filters, this many subscribers take more than MATCH_WORK_PER_RECORD. */
#define SUBSCRIBERS 16

static void subscribe_all(struct rig *r, struct slice filter, struct slice where)
{
    char name[16];

    (void)APPLY(r, TOPIC_CREATE, topic_create, .topic = TOPIC);
    for (int i = 0; i < SUBSCRIBERS; i++) {
        (void)snprintf(name, sizeof name, "q%d", i);
        (void)rig_create(r, name);
        assert_int_equal(APPLY(r, TOPIC_SUBSCRIBE, topic_subscribe, .topic = TOPIC,
                               .queue = slice_text(name), .filter = filter,
                               .where = where)
                             ->error.status,
                         HF_OK);
    }
}

/* Route one timer that no subscriber takes, and return what that has spent of the budget. */
static uint64_t cost_of_timer(struct rig *r)
{
    struct op_send_entry timer = {.body = slice_text("x"), .delay = {true, 1000}};
    const struct op_reply *reply =
        APPLY(r, PUBLISH, publish, .topic = TOPIC, .entries = &timer, .count = 1,
              .route_when_due = true);

    assert_int_equal(reply->error.status, HF_OK);
    r->now_ms += 1000;
    return rig_fire(
        r, queue_find_holding(&r->machine->queues, TOPIC, QUEUE_TIMERS)->number);
}

static void expect_cost_from_level_7(struct rig *r, struct slice filter,
                                     struct slice where)
{
    subscribe_all(r, slice_text("a"), (struct slice){0});
    const uint64_t usual = cost_of_timer(r);

    assert_true(usual > 0);
    subscribe_all(r, filter, where);
    assert_int_equal(cost_of_timer(r), usual);
    rig_cross(r, 7);
    assert_true(cost_of_timer(r) > usual);
}

static void compiling_long_expressions_costs_nothing_below_level_7(void **state)
{
    char where[512];

    (void)snprintf(where, sizeof where, "region = '%0300d'", 0);
    expect_cost_from_level_7(*state, slice_text("a"), slice_text(where));
}

static void matching_long_filters_costs_nothing_below_level_7(void **state)
{
    char filter[LIMIT_FILTER];
    int len = snprintf(filter, sizeof filter, "a");

    while ((size_t)len + 2 + LIMIT_TAG < sizeof filter) {
        len += snprintf(filter + len, sizeof filter - (size_t)len, "||%0*d",
                        (int)LIMIT_TAG, len);
    }
    expect_cost_from_level_7(*state, slice_text(filter), (struct slice){0});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_from(6, compiling_long_expressions_costs_nothing_below_level_7,
                      rig_setup, rig_teardown_sound),
        rig_test_from(6, matching_long_filters_costs_nothing_below_level_7, rig_setup,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
