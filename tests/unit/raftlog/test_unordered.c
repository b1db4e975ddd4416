/* test_unordered.c: group_order=none, and the requests that look at one group or purge it. */
#include "raftlog/machine/history/explain.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/suspect.h"
#include "tests/unit/raftlog/group_rig.h"

#include <stdio.h>

#define MINUTE_MS 60000

static const char tenant_g[] = "\x81\xab"
                               "AWS.GroupId\xa1"
                               "g";

static int setup(void **state)
{
    if (setup_q(state) != 0) {
        return -1;
    }
    return 0;
}

static void make_unordered(struct rig *r, int64_t at_once)
{
    assert_int_equal(rig_set_text(r, "q", "group_order", "none"), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_inflight_per_group", at_once), HF_OK);
}

static void put_each(struct rig *r, const char *group, const char *bodies)
{
    for (const char *at = bodies; *at != '\0'; at++) {
        put(r, group, (const char[]){*at, '\0'});
    }
}

static void put_many(struct rig *r, const char *group, uint32_t count, int64_t delay_ms)
{
    for (uint32_t i = 0; i < count; i++) {
        send_with(r, group, "m", 0, delay_ms);
    }
}

static struct op_queue_groups_reply list(struct rig *r, struct op_queue_groups op)
{
    struct op_reply reply = {0};

    op.queue = slice_text("q");
    machine_queue_groups(r->machine, &op, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return reply.queue_groups;
}

static struct op_reply *purge_step(struct rig *r, const char *group,
                                   struct slice cursor)
{
    const struct op_request request = {.op = OP_QUEUE_PURGE_GROUP,
                                       .queue_purge_group = {.queue = slice_text("q"),
                                                             .group = slice_text(group),
                                                             .cursor = cursor}};

    return rig_apply(r, &request);
}

static uint64_t finish_purge(struct rig *r, const char *group,
                             const struct op_reply *step)
{
    uint64_t count = step->count.count;

    while (step->count.more) {
        step = purge_step(r, group, step->count.cursor);
        count += step->count.count;
    }
    assert_int_equal(step->error.status, HF_OK);
    return count;
}

static enum explain_reason reason_for(struct rig *r, uint64_t id)
{
    const struct op_explain op = {
        .queue = slice_text("q"), .has_id = true, .id.low = id};
    struct op_error error = {0};
    struct explanation e;

    assert_int_equal(machine_explain(r->machine, &op, r->now_ms, &r->arena, &e, &error),
                     HF_OK);
    return e.reason;
}

/* ---- delivery ---- */

static void the_others_are_done_four_at_a_time_while_one_job_always_fails(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    make_unordered(r, 4);
    put(r, "g", "!");
    put_many(r, "g", 51, 0);
    for (int round = 0; round < 13; round++) {
        assert_string_equal(take(r, 10, &got), round == 0 ? "!mmm" : "mmmm");
        assert_string_equal(take(r, 10, NULL), "");
        for (uint32_t i = 0; i < got->count; i++) {
            settle(r, round == 0 && i == 0 ? SETTLE_FAIL : SETTLE_ACK,
                   &got->messages[i], -1);
        }
    }
    expect_state(r, "q", 0, 0, 1, 0);
}

/* As the workers of the client libraries do. */
static struct op_message receive_independently(struct rig *r, int64_t lease_ms)
{
    struct slice queue = slice_text("q");
    const struct op_request request = {.op = OP_RECEIVE,
                                       .receive = {.queues = &queue,
                                                   .queue_count = 1,
                                                   .max = 1,
                                                   .lease = {true, lease_ms},
                                                   .independent = true}};
    const struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->receive.count, 1);
    return reply->receive.messages[0];
}

static void a_late_extend_leaves_the_earlier_messages_of_its_group_alone(void **state)
{
    struct rig *r = *state;
    struct op_message late;

    make_unordered(r, 4);
    put_each(r, "g", "123");
    (void)receive_independently(r, 1000);
    late = receive_independently(r, 1000);
    (void)receive_independently(r, MINUTE_MS);
    r->now_ms += 2000;
    (void)rig_fire_due(r);
    settle(r, SETTLE_EXTEND, &late, MINUTE_MS);
    assert_string_equal(take(r, 10, NULL), "1");
}

static void a_take_leaves_the_earlier_messages_of_its_group_alone(void **state)
{
    struct rig *r = *state;
    struct op_request request = {.op = OP_MODIFY,
                                 .modify = {.queue = slice_text("q"),
                                            .kind = MODIFY_TAKE,
                                            .has_id = true,
                                            .lease = {true, MINUTE_MS}}};

    make_unordered(r, 4);
    put_each(r, "g", "12");
    request.modify.id.low = put(r, "g", "3");
    (void)receive_independently(r, MINUTE_MS);
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    rig_verify(r);
    assert_string_equal(take(r, 10, NULL), "2");
}

static void a_limit_of_one_gives_no_runs(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    make_unordered(r, 1);
    put_each(r, "g", "abc");
    assert_string_equal(take(r, 10, &got), "a");
    settle(r, SETTLE_PARK, &got->messages[0], -1);
    assert_string_equal(take(r, 10, &got), "b");
    settle(r, SETTLE_FAIL, &got->messages[0], MINUTE_MS);
    assert_string_equal(take(r, 10, NULL), "c");
}

/* Its worker dies three times while the job runs alone, so that the job has to wait. */
static void a_job_that_crashes_holds_back_no_other(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    make_unordered(r, 1);
    put_each(r, "g", "!");
    for (unsigned expiries = 0; expiries <= CRASHES_BEFORE_WAIT; expiries++) {
        struct op_settle_entry entry = {.delay = {true, 1000}};
        const struct op_request run_alone = {.op = OP_SETTLE,
                                             .settle = {.queue = slice_text("q"),
                                                        .kind = SETTLE_EXTEND,
                                                        .isolation = ISOLATION_BEGIN,
                                                        .entries = &entry,
                                                        .count = 1}};

        assert_string_equal(take(r, 10, &got), "!");
        entry.receipt = got->messages[0].receipt;
        assert_int_equal(rig_apply(r, &run_alone)->settle.results[0].error.status,
                         HF_OK);
        r->now_ms += MINUTE_MS;
        rig_fire_due(r);
    }
    r->now_ms++; /* Later jobs would stand behind it if it did not wait. */
    put_each(r, "g", "ab");
    assert_string_equal(take(r, 10, &got), "a");
    settle(r, SETTLE_ACK, &got->messages[0], -1);
    assert_string_equal(take(r, 10, NULL), "b");
    expect_state(r, "q", 0, 1, 1, 0);
}

static void a_change_applies_to_the_backlog_in_both_directions(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    put_each(r, "g", "abc");
    take(r, 1, &got);
    settle(r, SETTLE_FAIL, &got->messages[0], MINUTE_MS);
    assert_string_equal(take(r, 1, NULL), "");
    make_unordered(r, 1);
    assert_string_equal(take(r, 1, &got), "b");
    settle(r, SETTLE_ACK, &got->messages[0], -1);
    assert_int_equal(rig_set_text(r, "q", "group_order", "fifo"), HF_OK);
    assert_string_equal(take(r, 1, NULL), "");
}

/* Its consumer forgets the rest of the run, whose leases would otherwise use up the limit. */
static void a_run_from_before_the_change_still_returns_whole(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *run;

    put_each(r, "g", "abcde");
    assert_string_equal(take(r, 3, &run), "abc");
    make_unordered(r, 4);
    assert_string_equal(take(r, 10, NULL), "");
    settle(r, SETTLE_FAIL, &run->messages[0], MINUTE_MS);
    assert_string_equal(take(r, 10, &run), "bcde");
    assert_false(run->messages[1].follows);
    settle(r, SETTLE_FAIL, &run->messages[0], MINUTE_MS);
    expect_state(r, "q", 0, 3, 2, 0);
}

static void explain_names_the_limit_and_not_the_retry(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;
    uint64_t last;

    make_unordered(r, 1);
    put_each(r, "g", "ab");
    last = put(r, "g", "c");
    take(r, 1, &got);
    settle(r, SETTLE_FAIL, &got->messages[0], MINUTE_MS);
    assert_int_equal(rig_set(r, "q", "group_rate", 1), HF_OK);
    assert_string_equal(take(r, 1, &got), "b");
    assert_int_equal(reason_for(r, last), EXPLAIN_GROUP_INFLIGHT_LIMIT);
    settle(r, SETTLE_ACK, &got->messages[0], -1);
    assert_int_equal(reason_for(r, last), EXPLAIN_GROUP_RATE_LIMIT);
}

static void the_id_of_an_sqs_tenant_is_its_group_and_has_the_limits(void **state)
{
    const struct op_send_entry entry = {.body = slice_text("t"),
                                        .attributes = slice_text(tenant_g)};
    struct rig *r = *state;
    struct op_receive_reply *got;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    make_unordered(r, 2);
    for (int i = 0; i < 3; i++) {
        send_one(r, "q", entry);
    }
    assert_string_equal(take(r, 10, &got), "tt");
    assert_true(slice_equal(got->messages[0].group, slice_text("g")));
}

static void what_promises_an_order_is_rejected(void **state)
{
    struct rig *r = *state;
    struct slice name = slice_text("q");
    const struct op_request in_order = {
        .op = OP_RECEIVE,
        .receive = {.queues = &name, .queue_count = 1, .max = 1, .partitioned = true}};
    const struct op_request policy = {
        .op = OP_POLICY_SET,
        .policy_set = {.pattern = slice_text("*"),
                       .attributes = rig_attribute_text(r, "group_order", "none"),
                       .existing = true}};

    assert_int_equal(rig_create(r, "a.fifo"), HF_OK);
    assert_int_equal(rig_set_text(r, "a.fifo", "group_order", "none"),
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_create(r, "blocks"), HF_OK);
    assert_int_equal(rig_set_text(r, "blocks", "on_group_dead", "block"), HF_OK);
    assert_int_equal(rig_set_text(r, "blocks", "group_order", "none"),
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_apply(r, &policy)->policy_set.skipped, 2);
    assert_int_equal(rig_create(r, "b.fifo"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_set_text(r, "q", "on_group_dead", "block"),
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_apply(r, &in_order)->error.status, HF_E_INVALID_ARGUMENT);
}

static bool has_run(struct rig *r, const char *name)
{
    struct group g;

    group_load(r->machine, queue_find(&r->machine->queues, slice_text("q")),
               slice_text(name), &g);
    return g.has_run;
}

static void the_level_before_has_none_of_it(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "group_order", "none"),
                     HF_E_INVALID_ARGUMENT);
    put_each(r, "g", "ab");
    assert_string_equal(take(r, 2, NULL), "ab");
    assert_false(has_run(r, "g"));
    rig_cross(r, LEVEL_UNORDERED_GROUPS);
    put_each(r, "h", "cd");
    assert_string_equal(take(r, 2, NULL), "cd");
    assert_true(has_run(r, "h"));
}

/* ---- one group ---- */

static void
the_largest_backlogs_are_found_among_more_groups_than_one_request_visits(void **state)
{
    struct rig *r = *state;
    struct op_queue_groups_reply page;

    for (uint32_t i = 0; i < LIMIT_CONTENTS + 10; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "c%05u", i);
        put(r, name, "m");
        rig_fresh(r);
    }
    put_many(r, "c00700", 2, 0);
    put_many(r, "c09000", 3, 0);
    put_many(r, "c16390", 1, 0);
    page = list(r, (struct op_queue_groups){.limit = 2});
    assert_int_equal(page.total, LIMIT_CONTENTS + 10);
    assert_int_equal(page.count, 2);
    assert_true(slice_equal(page.groups[0].group, slice_text("c09000")));
    assert_true(slice_equal(page.groups[1].group, slice_text("c00700")));
    page = list(r, (struct op_queue_groups){.limit = 2, .cursor = page.cursor});
    assert_true(slice_equal(page.groups[0].group, slice_text("c16390")));
    assert_null(page.cursor.data);
}

static void a_purge_takes_every_state_of_its_group_and_nothing_else(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    make_unordered(r, 3);
    for (const char *const *name = (const char *const[]){"g", "gg", NULL};
         *name != NULL; name++) {
        put_many(r, *name, 4, 0);
        put_many(r, *name, 1, MINUTE_MS);
        take(r, 3, &got);
        settle(r, SETTLE_FAIL, &got->messages[0], MINUTE_MS);
        settle(r, SETTLE_PARK, &got->messages[1], -1);
        take(r, 1, NULL);
    }
    put_many(r, "g", 1, 0);
    put(r, NULL, "x");
    assert_int_equal(finish_purge(r, "g", purge_step(r, "g", (struct slice){0})), 6);
    expect_state(r, "q", 1, 2, 2, 1);
    assert_int_equal(list(r, (struct op_queue_groups){.limit = 9}).total, 1);
}

static void a_purge_in_steps_finds_what_became_due_and_keeps_what_is_new(void **state)
{
    struct rig *r = *state;
    const struct op_reply *step;
    uint64_t newer;

    put_many(r, "other", 2 * LIMIT_FIRE, 1000);
    put_many(r, "g", 1, 2000);
    step = purge_step(r, "g", (struct slice){0});
    assert_true(step->count.more);
    newer = put(r, "g", "n");
    r->now_ms += 3000;
    rig_fire_due(r);
    assert_int_equal(finish_purge(r, "g", step), 1);
    expect_state(r, "q", 2 * LIMIT_FIRE + 1, 0, 0, 0);
    assert_int_equal(reason_for(r, newer), EXPLAIN_READY);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        T(the_others_are_done_four_at_a_time_while_one_job_always_fails),
        T(a_late_extend_leaves_the_earlier_messages_of_its_group_alone),
        T(a_take_leaves_the_earlier_messages_of_its_group_alone),
        T(a_limit_of_one_gives_no_runs),
        T(a_job_that_crashes_holds_back_no_other),
        T(a_change_applies_to_the_backlog_in_both_directions),
        T(a_run_from_before_the_change_still_returns_whole),
        T(explain_names_the_limit_and_not_the_retry),
        T(the_id_of_an_sqs_tenant_is_its_group_and_has_the_limits),
        T(what_promises_an_order_is_rejected),
        rig_test_from(LEVEL_UNORDERED_GROUPS - 1, the_level_before_has_none_of_it,
                      setup_q, rig_teardown_sound),
        T(the_largest_backlogs_are_found_among_more_groups_than_one_request_visits),
        T(a_purge_takes_every_state_of_its_group_and_nothing_else),
        T(a_purge_in_steps_finds_what_became_due_and_keeps_what_is_new),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
