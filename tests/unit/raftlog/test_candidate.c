/* test_candidate.c: priorities and filters within groups that have no order. */
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/history/explain.h"
#include "raftlog/machine/lease/candidate.h"
#include "tests/unit/raftlog/queue_rig.h"

#include <stdio.h>

#define HOUR_MS 3600000
/* An ordinary receive of one message reads and writes fewer records than this. */
#define FEW_RECORDS 150

static int setup(void **state)
{
    return setup_q(state) == 0 &&
                   rig_set_text(*state, "q", "group_order", "none") == HF_OK
               ? 0
               : -1;
}

static uint64_t put(struct rig *r, const char *group, const char *tag,
                    uint32_t priority, const char *body)
{
    return send_one(r, "q",
                    (struct op_send_entry){.body = slice_text(body),
                                           .group = optional_text(group),
                                           .tag = optional_text(tag),
                                           .priority = priority});
}

static const char *numbered(char text[16], uint32_t number)
{
    (void)snprintf(text, 16, "n%u", number);
    return text;
}

static struct op_receive_reply *receive(struct rig *r, const char *filter, uint32_t max)
{
    struct slice queue = slice_text("q");
    const struct op_request request = {.op = OP_RECEIVE,
                                       .receive = {.queues = &queue,
                                                   .queue_count = 1,
                                                   .max = max,
                                                   .filter = slice_text(filter)}};
    struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    return &reply->receive;
}

static const char *take(struct rig *r, const char *filter, uint32_t max)
{
    return initials(r, receive(r, filter, max));
}

static void ack(struct rig *r, const struct op_message *message)
{
    assert_int_equal(rig_settle(r, "q", SETTLE_ACK, message->receipt, -1)->error.status,
                     HF_OK);
}

/* Receive and ack up to `count` messages, one at a time. Returns the first letters of their bodies. */
static const char *work(struct rig *r, const char *filter, uint32_t count)
{
    static char seen[32];
    uint32_t done = 0;

    for (; done < count; done++) {
        const struct op_receive_reply *got = receive(r, filter, 1);

        if (got->count == 0) {
            break;
        }
        seen[done] = (char)got->messages[0].body.data[0];
        ack(r, got->messages);
    }
    seen[done] = '\0';
    rig_verify(r);
    return seen;
}

static bool may_receive(struct rig *r, const char *filter)
{
    return machine_may_receive(r->machine,
                               queue_find(&r->machine->queues, slice_text("q"))->number,
                               slice_text(filter), false);
}

static uint64_t records_so_far(const struct rig *r)
{
    return r->machine->cost_total.reads + r->machine->cost_total.writes;
}

static bool is_old(const struct rig *r)
{
    return r->machine->level < LEVEL_CANDIDATES;
}

/* ---- priorities ---- */

static void an_urgent_job_passes_its_own_group_and_the_others(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    put(r, "g", NULL, 16, "s");
    put(r, "g", NULL, 1, "u");
    put(r, "h", NULL, 0, "a");
    put(r, NULL, NULL, 0, "b");
    assert_string_equal(work(r, "", 9), is_old(r) ? "absu" : "uabs");
}

static void waiting_makes_a_job_rise_within_its_group(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "priority_aging", 1000), HF_OK);
    put(r, "g", NULL, 16, "z");
    put(r, "g", NULL, 4, "o");
    r->now_ms += 5000;
    put(r, "g", NULL, 1, "u");
    assert_string_equal(work(r, "", 9), "ouz");
}

static void explain_does_not_put_an_urgent_job_behind_its_group(void **state)
{
    struct rig *r = *state;
    struct op_explain op = {.queue = slice_text("q"), .has_id = true};
    struct op_error error = {0};
    struct explanation e;

    put(r, "g", NULL, 16, "s");
    op.id.low = put(r, "g", NULL, 1, "u");
    assert_int_equal(machine_explain(r->machine, &op, r->now_ms, &r->arena, &e, &error),
                     HF_OK);
    assert_int_equal(e.reason, is_old(r) ? EXPLAIN_BEHIND_GROUP : EXPLAIN_READY);
    assert_int_equal(e.ahead, 0);
}

/* ---- filters ---- */

static void a_tag_that_no_worker_accepts_holds_back_no_other(void **state)
{
    struct rig *r = *state;

    put(r, "g", "new", 0, "n");
    put(r, "g", "b", 0, "1");
    put(r, "g", NULL, 0, "-");
    put(r, "g", "a", 0, "2");
    put(r, "g", "b", 1, "u");
    assert_int_equal(may_receive(r, "a || b"), !is_old(r));
    assert_string_equal(work(r, "a || b", 9), is_old(r) ? "" : "u12");
    assert_false(may_receive(r, "a || b"));
    assert_string_equal(work(r, "", 9), is_old(r) ? "n1-2u" : "n-");
}

static void a_customer_with_many_tags_gets_one_turn(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_inflight_per_group", 9), HF_OK);
    put(r, "g", "c", 0, "1");
    put(r, "g", "b", 0, "2");
    put(r, "g", "a", 0, "3");
    put(r, "h", "a", 0, "x");
    put(r, "h", "a", 0, "y");
    assert_string_equal(take(r, "a || b || c", 9), "1x2y3");
}

static void the_limits_hold_across_tags_and_priorities(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *first;

    assert_int_equal(rig_set(r, "q", "group_rate", 1), HF_OK);
    put(r, "g", "a", 0, "1");
    first = receive(r, "a", 9);
    put(r, "g", "b", 1, "2");
    put(r, "g", "c", 2, "3");
    r->now_ms += 1000;
    rig_fire_due(r);
    assert_string_equal(take(r, "b || c", 9), ""); /* max_inflight_per_group */
    ack(r, only_message(first));
    assert_string_equal(work(r, "b || c", 9), "2"); /* group_rate */
    assert_string_equal(take(r, "c", 9), "");
    r->now_ms += 1000;
    rig_fire_due(r);
    assert_string_equal(work(r, "b || c", 9), "3");
}

static void a_receive_is_cheap_beside_many_other_tags_and_groups(void **state)
{
    struct rig *r = *state;
    char text[16];

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    for (uint32_t i = 0; i < 500; i++) {
        put(r, "g", numbered(text, i), 0, "-");
        put(r, numbered(text, i), "new", 0, "-");
    }
    put(r, "g", "a", 0, "1");
    put(r, "g", "a", 0, "2");
    for (int round = 0; round < 2; round++) {
        const uint64_t before = records_so_far(r);

        ack(r, only_message(receive(r, "a || b", 9)));
        assert_in_range(records_so_far(r) - before, 1, 2 * FEW_RECORDS);
    }
}

static void a_group_that_opens_offers_all_its_tags_again(void **state)
{
    struct rig *r = *state;
    struct op_message *running;
    uint64_t before;
    char text[16];

    put(r, "g", NULL, 0, "r");
    running = only_message(receive(r, "", 1));
    for (uint32_t i = 0; i < 500; i++) {
        put(r, "g", numbered(text, i), 0, "-");
    }
    put(r, "g", "the last of all", 0, "z");
    before = records_so_far(r);
    ack(r, running);
    assert_in_range(records_so_far(r) - before, 1, FEW_RECORDS);
    rig_verify(r);
    assert_true(may_receive(r, "the last of all"));
    assert_string_equal(work(r, "the last of all", 9), "z");
}

static void
more_outdated_candidates_than_an_entry_may_move_take_two_receives(void **state)
{
    struct rig *r = *state;
    const uint32_t batches = 4 * ALLOWANCE_UNITS / LIMIT_BATCH + 1;
    char text[16];

    for (uint32_t i = 0; i < batches * LIMIT_BATCH; i++) {
        rig_fresh(r);
        put(r, numbered(text, i), NULL, 1, "r");
        put(r, text, "a", 0, "-");
    }
    for (uint32_t i = 0; i < batches; i++) {
        rig_fresh(r);
        assert_int_equal(receive(r, "", LIMIT_BATCH)->count, LIMIT_BATCH);
    }
    put(r, "open", "a", 0, "1");
    assert_string_equal(take(r, "a", 1), "");
    assert_string_equal(take(r, "a", 1), "1");
}

/* ---- jobs that are all alike ---- */

static uint64_t writes_for_jobs(struct rig *r, const char *tag)
{
    const uint64_t before = r->machine->cost_total.writes;

    for (uint32_t i = 0; i < 20; i++) {
        put(r, i % 2 == 0 ? "g" : "h", tag, 0, "-");
    }
    assert_int_equal(strlen(work(r, tag != NULL ? tag : "", 20)), 20);
    return r->machine->cost_total.writes - before;
}

static void jobs_alike_take_no_more_writes_than_in_ordered_groups(void **state)
{
    struct rig *r = *state;
    uint64_t ordered;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    ordered = writes_for_jobs(r, NULL) + writes_for_jobs(r, "a");
    assert_int_equal(rig_set_text(r, "q", "group_order", "none"), HF_OK);
    assert_in_range(writes_for_jobs(r, NULL) + writes_for_jobs(r, "a"), 1, ordered);
}

static void jobs_alike_pass_another_tag_that_comes_between_them(void **state)
{
    struct rig *r = *state;
    struct op_message *other;

    put(r, "g", "new", 0, "n");
    other = only_message(receive(r, "", 1));
    put(r, "g", "a", 0, "1");
    put(r, "g", "a", 0, "2");
    put(r, "g", "a", 0, "3");
    assert_int_equal(
        rig_settle(r, "q", SETTLE_RELEASE, other->receipt, 0)->error.status, HF_OK);
    assert_string_equal(work(r, "a", 9), "123");
    assert_string_equal(work(r, "", 9), "n");
}

static void an_independent_receive_keeps_the_order_of_jobs_alike(void **state)
{
    struct rig *r = *state;
    struct slice queue = slice_text("q");
    const struct op_request request = {
        .op = OP_RECEIVE,
        .receive = {.queues = &queue, .queue_count = 1, .max = 4, .independent = true}};

    assert_int_equal(rig_set(r, "q", "max_inflight_per_group", 4), HF_OK);
    put(r, "g", NULL, 0, "1");
    put(r, "g", NULL, 0, "2");
    put(r, "g", NULL, LIMIT_PRIORITY, "3");
    put(r, NULL, NULL, 0, "p");
    assert_string_equal(initials(r, &rig_apply(r, &request)->receive), "12p3");
}

/* ---- a backlog ---- */

static void put_backlog(struct rig *r, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        rig_fresh(r);
        put(r, "g", "new", 16, "-");
    }
    put(r, "g", "a", 0, "a");
    put(r, "g", "new", 1, "u");
}

static void a_backlog_from_level_10_follows_the_new_rules(void **state)
{
    struct rig *r = *state;

    put_backlog(r, 3);
    assert_false(may_receive(r, "a"));
    rig_cross(r, LEVEL_CANDIDATES);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_true(may_receive(r, "a"));
    assert_string_equal(work(r, "a", 9), "a");
    assert_string_equal(work(r, "", 9), "u---");
}

static void a_long_one_is_indexed_in_steps_and_delivered_meanwhile(void **state)
{
    struct rig *r = *state;

    put_backlog(r, ALLOWANCE_UNITS + 2 * LIMIT_FIRE);
    rig_cross(r, LEVEL_CANDIDATES);
    assert_string_equal(work(r, "", 2), "--");
    rig_fire(r, queue_find(&r->machine->queues, slice_text("q"))->number);
    rig_checkpoint(r);
    rig_reopen(r);
    put(r, "g", "a", 0, "b");
    rig_fire_due(r);
    assert_string_equal(work(r, "a", 9), "ab");
    assert_string_equal(work(r, "", 2), "u-");
}

static void the_attributes_can_change_under_a_backlog(void **state)
{
    struct rig *r = *state;

    put_backlog(r, 2);
    assert_int_equal(rig_set_text(r, "q", "group_order", "none"), HF_OK);
    assert_string_equal(work(r, "", 1), "u");
    assert_int_equal(rig_set_text(r, "q", "group_order", "fifo"), HF_OK);
    put(r, "g", "a", 1, "b");
    assert_string_equal(work(r, "a", 9), "");
    assert_string_equal(work(r, "", 1), "-");
    assert_int_equal(rig_set_text(r, "q", "group_order", "none"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    put(r, "h", "a", 0, "h");
    assert_string_equal(work(r, "a", 9), "bha");
}

static void a_purge_leaves_no_candidate(void **state)
{
    struct rig *r = *state;
    const struct op_request purge = {.op = OP_QUEUE_PURGE,
                                     .queue_purge.queue = slice_text("q")};
    struct slice key;
    struct slice value;

    put_backlog(r, 2);
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    put(r, "g", "a", 0, "b");
    assert_string_equal(work(r, "a", 9), "b");
    rig_fire_due(r);
    assert_false(
        store_seek(r->machine->store, TREE_HEAD, slice_text("\x80"), &key, &value));
}

static void a_job_that_keeps_failing_expires_on_time(void **state)
{
    struct rig *r = *state;
    const int64_t end_ms = r->now_ms + HOUR_MS;

    assert_int_equal(rig_set(r, "q", "retention", HOUR_MS), HF_OK);
    put(r, "g", "a", 0, "f");
    while (r->now_ms + 600000 < end_ms) {
        r->now_ms += 600000;
        assert_int_equal(
            rig_settle(r, "q", SETTLE_FAIL, take_next(r, "q"), 0)->error.status, HF_OK);
    }
    r->now_ms = end_ms - 100;
    rig_fire_due(r);
    expect_state(r, "q", 1, 0, 0, 0);
    r->now_ms = end_ms + 100;
    rig_fire_due(r);
    expect_state(r, "q", 0, 0, 0, 0);
}

int main(void)
{
#define TEST(f)     cmocka_unit_test_setup_teardown(f, setup, rig_teardown_sound)
#define BEFORE(f)   rig_test_at(LEVEL_CANDIDATES - 1, f, setup, rig_teardown_sound)
#define CROSSING(f) rig_test_from(LEVEL_CANDIDATES - 1, f, setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(an_urgent_job_passes_its_own_group_and_the_others),
        BEFORE(an_urgent_job_passes_its_own_group_and_the_others),
        TEST(waiting_makes_a_job_rise_within_its_group),
        TEST(explain_does_not_put_an_urgent_job_behind_its_group),
        BEFORE(explain_does_not_put_an_urgent_job_behind_its_group),
        TEST(a_tag_that_no_worker_accepts_holds_back_no_other),
        BEFORE(a_tag_that_no_worker_accepts_holds_back_no_other),
        TEST(a_customer_with_many_tags_gets_one_turn),
        TEST(the_limits_hold_across_tags_and_priorities),
        TEST(a_receive_is_cheap_beside_many_other_tags_and_groups),
        TEST(a_group_that_opens_offers_all_its_tags_again),
        TEST(more_outdated_candidates_than_an_entry_may_move_take_two_receives),
        cmocka_unit_test_setup_teardown(
            jobs_alike_take_no_more_writes_than_in_ordered_groups, setup_q,
            rig_teardown_sound),
        TEST(jobs_alike_pass_another_tag_that_comes_between_them),
        TEST(an_independent_receive_keeps_the_order_of_jobs_alike),
        CROSSING(a_backlog_from_level_10_follows_the_new_rules),
        CROSSING(a_long_one_is_indexed_in_steps_and_delivered_meanwhile),
        cmocka_unit_test_setup_teardown(the_attributes_can_change_under_a_backlog,
                                        setup_q, rig_teardown_sound),
        TEST(a_purge_leaves_no_candidate),
        TEST(a_job_that_keeps_failing_expires_on_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
