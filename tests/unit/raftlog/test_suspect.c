/* test_suspect.c: what the state machine does for workers: suspects, and short runs. */
#include "raftlog/machine/frozen/excuse.h"
#include "raftlog/machine/history/explain.h"
#include "raftlog/machine/lease/suspect.h"
#include "tests/unit/raftlog/group_rig.h"

#define LEASE_MS 1000

static int setup(void **state)
{
    (void)setup_q(state);
    assert_int_equal(rig_set(*state, "q", "lease", LEASE_MS), HF_OK);
    return 0;
}

static struct op_receive_reply *receive(struct rig *r, struct op_receive options)
{
    struct slice queue = slice_text("q");
    struct op_request request = {.op = OP_RECEIVE, .receive = options};
    struct op_reply *reply;

    request.receive.queues = &queue;
    request.receive.queue_count = 1;
    reply = rig_apply(r, &request);
    assert_int_equal(reply->error.status, HF_OK);
    return &reply->receive;
}

static struct op_message *take_isolating(struct rig *r)
{
    struct op_receive_reply *got =
        receive(r, (struct op_receive){.max = 1, .isolate = true});

    assert_int_equal(got->count, 1);
    return got->messages;
}

static void crash(struct rig *r)
{
    r->now_ms += LEASE_MS + 1;
    (void)rig_fire_due(r);
    rig_verify(r);
}

static void settle_with(struct rig *r, const struct op_message *m,
                        struct op_settle settle_op)
{
    struct op_settle_entry entry = {
        .receipt = m->receipt, .delay = {settle_op.kind == SETTLE_EXTEND, LEASE_MS}};
    struct op_request request = {.op = OP_SETTLE, .settle = settle_op};

    request.settle.queue = slice_text("q");
    request.settle.entries = &entry;
    request.settle.count = 1;
    assert_int_equal(rig_apply(r, &request)->settle.results[0].error.status, HF_OK);
}

static void extend(struct rig *r, const struct op_message *m, enum isolation isolation)
{
    settle_with(r, m,
                (struct op_settle){.kind = SETTLE_EXTEND, .isolation = isolation});
}

/* Returns the second delivery of a message whose first lease expired. */
static struct op_message *make_suspect(struct rig *r)
{
    put(r, NULL, "a");
    assert_int_equal(take_isolating(r)->suspect, SUSPECT_NONE);
    crash(r);
    return take_isolating(r);
}

static void expect_next(struct rig *r, enum suspicion suspicion, uint32_t failures)
{
    struct op_message *m = take_isolating(r);

    assert_int_equal(m->suspect, suspicion);
    assert_int_equal(m->failures, failures);
}

static void a_waiting_suspect_collects_no_failure(void **state)
{
    struct rig *r = *state;
    struct op_message *m;

    assert_int_equal(rig_set(r, "q", "max_failures", 2), HF_OK);
    m = make_suspect(r);
    assert_int_equal(m->suspect, SUSPECT_FIRST);
    extend(r, m, 0);
    crash(r);
    expect_next(r, SUSPECT_REPEATED, 1);
}

static void a_suspect_that_ran_alone_collects_one(void **state)
{
    struct op_message *m = make_suspect(*state);

    extend(*state, m, ISOLATION_BEGIN);
    extend(*state, m, 0);
    crash(*state);
    expect_next(*state, SUSPECT_REPEATED, 2);
}

static void the_end_of_isolation_excuses_it_again(void **state)
{
    struct op_message *m = make_suspect(*state);

    extend(*state, m, ISOLATION_BEGIN);
    extend(*state, m, ISOLATION_END);
    crash(*state);
    expect_next(*state, SUSPECT_REPEATED, 1);
}

static void isolation_begins_at_the_lease_cap_too(void **state)
{
    assert_int_equal(rig_set(*state, "q", "max_lease_total", LEASE_MS), HF_OK);
    extend(*state, make_suspect(*state), ISOLATION_BEGIN);
    crash(*state);
    expect_next(*state, SUSPECT_REPEATED, 2);
}

static void other_consumers_get_no_excuse(void **state)
{
    struct op_receive_reply *got;

    (void)make_suspect(*state);
    crash(*state);
    (void)take(*state, 1, &got);
    assert_int_equal(got->messages[0].suspect, SUSPECT_NONE);
    crash(*state);
    expect_next(*state, SUSPECT_REPEATED, 2);
}

static void only_a_consumer_that_ran_it_clears_a_suspect(void **state)
{
    struct op_message *m = make_suspect(*state);

    settle_with(*state, m,
                (struct op_settle){.kind = SETTLE_RELEASE, .undelivered = true});
    m = take_isolating(*state);
    assert_int_equal(m->suspect, SUSPECT_FIRST);
    settle(*state, SETTLE_FAIL, m, 0);
    expect_next(*state, SUSPECT_NONE, 2);
}

static void an_excused_first_lease_backs_off_like_a_failed_one(void **state)
{
    struct rig *r = *state;
    const struct op_request set = {
        .op = OP_QUEUE_SET,
        .queue_set = {.queue = slice_text("q"),
                      .attributes = rig_attribute_bool(r, "lease_backoff", true)}};

    assert_int_equal(rig_apply(r, &set)->error.status, HF_OK);
    assert_int_equal(rig_set(r, "q", "retry_initial", 5000), HF_OK);
    assert_int_equal(rig_set(r, "q", "retry_jitter", 0), HF_OK);
    put(r, NULL, "a");
    const int64_t deadline_ms = take_isolating(r)->next_visible_at;

    rig_excuse(r, r->now_ms);
    crash(r);
    const struct op_message *m = rig_peek(r, "q", MESSAGE_SCHEDULED, 1)->messages;

    assert_int_equal(m->failures, 0);
    assert_int_equal(m->next_visible_at, deadline_ms + 5000);
}

static void only_the_leases_around_a_failed_response_are_excused(void **state)
{
    struct rig *r = *state;
    const int64_t failed_ms = r->now_ms + 1500;

    assert_false(excuse_is_needed(r->machine, failed_ms));
    rig_cross(r, LEVEL_EXCUSES);
    assert_int_equal(rig_set(r, "q", "max_failures", 1), HF_OK);
    for (int i = 0; i < 4; i++) {
        put(r, NULL, "a");
        (void)receive(r, (struct op_receive){.max = 1, .lease = {true, 5000}});
        r->now_ms += 1000;
    }
    rig_excuse(r, failed_ms);
    for (uint32_t older_ms = 1; older_ms <= EXCUSE_TIMES; older_ms++) {
        rig_excuse(r, older_ms);
    }
    rig_checkpoint(r);
    rig_reopen(r);
    assert_false(excuse_is_needed(r->machine, failed_ms));
    assert_false(excuse_is_needed(r->machine, 1));
    r->now_ms += 5000;
    crash(r);
    assert_int_equal(rig_stats(r, "q")->parked, 2);
    assert_int_equal(receive(r, (struct op_receive){.max = 2})->messages[1].failures,
                     0);
    crash(r);
    assert_int_equal(rig_stats(r, "q")->parked, 4);
}

static void an_expiry_below_level_5_makes_no_suspect(void **state)
{
    put(*state, NULL, "a");
    (void)take(*state, 1, NULL);
    crash(*state);
    rig_cross(*state, 5);
    expect_next(*state, SUSPECT_NONE, 1);
}

static uint32_t longest_run(struct rig *r)
{
    struct op_receive_reply *got =
        receive(r, (struct op_receive){.max = 8, .max_run = 3});
    uint32_t run = 1;

    while (run < got->count && got->messages[run].follows) {
        run++;
    }
    crash(r);
    return run;
}

static void max_run_leaves_room_for_other_groups(void **state)
{
    for (int i = 0; i < 16; i++) {
        put(*state, i < 8 ? "a" : "b", "m");
    }
    assert_int_equal(longest_run(*state), 3);
    assert_int_equal(rig_set(*state, "q", "max_inflight", 8), HF_OK);
    assert_int_equal(longest_run(*state), 1);
}

/* ---- crashes ---- */

#define MINUTE_MS 60000LL

static void lose_first_lease(struct rig *r)
{
    put(r, NULL, "fatal");
    (void)take_isolating(r);
    crash(r);
}

/* With `late`, the worker has ended the isolation before it dies. */
static void crash_alone(struct rig *r, bool late)
{
    struct op_message *m = take_isolating(r);

    extend(r, m, ISOLATION_BEGIN);
    if (late) {
        extend(r, m, ISOLATION_END);
    }
    crash(r);
}

static struct op_message *peek_one(struct rig *r, const char *queue,
                                   enum message_state state)
{
    struct op_receive_reply *page = rig_peek(r, queue, state, 10);

    assert_int_equal(page->count, 1);
    return page->messages;
}

static void from_the_third_crash_on_a_job_waits_longer_each_time(void **state)
{
    static const int64_t minutes[] = {15, 30, 60, 120, 240, 480, 960, 1440, 1440};
    struct rig *r = *state;

    lose_first_lease(r);
    crash_alone(r, false);
    crash_alone(r, false);
    for (uint32_t i = 0; i < sizeof minutes / sizeof minutes[0]; i++) {
        struct op_message *m;

        crash_alone(r, false);
        m = peek_one(r, "q", MESSAGE_SCHEDULED);
        assert_int_equal(m->crashes, 3 + i);
        assert_int_equal(m->next_visible_at - r->now_ms, minutes[i] * MINUTE_MS);
        r->now_ms = m->next_visible_at;
        rig_checkpoint(r);
        rig_reopen(r);
        crash(r);
    }
}

static void max_crashes_gives_a_job_up_after_four_workers(void **state)
{
    struct rig *r = *state;
    struct op_message *m;

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_crashes", 3), HF_OK);
    lose_first_lease(r);
    for (int i = 0; i < 3; i++) {
        crash_alone(r, false);
    }
    m = peek_one(r, "dead", MESSAGE_READY);
    assert_int_equal(m->crashes, 0);
    assert_int_equal(m->dead_letters[0].crashes, 3);
    assert_true(slice_equal(m->dead_letters[0].reason, slice_text("max_crashes")));
}

static void a_job_that_kills_its_worker_late_is_given_up_after_five(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "max_crashes", 3), HF_OK);
    lose_first_lease(r);
    for (int i = 0; i < 4; i++) {
        crash_alone(r, true);
    }
    assert_int_equal(peek_one(r, "q", MESSAGE_PARKED)->crashes, 3);
}

static void a_lease_that_did_not_run_alone_is_no_crash(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "max_crashes", 1), HF_OK);
    lose_first_lease(r);
    for (int i = 0; i < 10; i++) {
        (void)receive(r, (struct op_receive){.max = 1, .isolate = i % 2 == 0});
        crash(r);
        assert_int_equal(peek_one(r, "q", MESSAGE_READY)->crashes, 0);
    }
}

static void other_consumers_never_make_a_crashing_job_wait(void **state)
{
    struct rig *r = *state;

    lose_first_lease(r);
    for (int i = 0; i < 3; i++) {
        crash_alone(r, false);
    }
    r->now_ms += 15 * MINUTE_MS;
    crash(r);
    (void)receive(r, (struct op_receive){.max = 1});
    crash(r);
    assert_int_equal(peek_one(r, "q", MESSAGE_READY)->crashes, 3);
}

static void one_delivery_counts_one_crash_and_a_survivor_clears_them(void **state)
{
    struct rig *r = *state;
    struct op_message *m;

    lose_first_lease(r);
    m = take_isolating(r);
    extend(r, m, ISOLATION_BEGIN);
    for (int i = 0; i < 3; i++) {
        crash(r);
        extend(r, m, 0);
    }
    assert_int_equal(peek_one(r, "q", MESSAGE_LEASED)->crashes, 1);
    settle(r, SETTLE_RELEASE, m, 0);
    assert_int_equal(peek_one(r, "q", MESSAGE_READY)->crashes, 0);
}

static void crashes_count_only_from_their_level_on(void **state)
{
    struct rig *r = *state;

    lose_first_lease(r);
    for (int i = 0; i < 4; i++) {
        crash_alone(r, false);
    }
    assert_int_equal(peek_one(r, "q", MESSAGE_READY)->crashes, 0);
    rig_cross(r, LEVEL_CRASHES);
    crash_alone(r, false);
    assert_int_equal(peek_one(r, "q", MESSAGE_READY)->crashes, 1);
}

static void explain_names_a_job_that_waits_after_its_crashes(void **state)
{
    struct rig *r = *state;
    struct op_error error = {0};
    struct explanation found;

    lose_first_lease(r);
    for (int i = 0; i < 3; i++) {
        crash_alone(r, false);
    }
    put(r, NULL, "healthy");
    assert_int_equal(machine_explain(r->machine,
                                     &(struct op_explain){.queue = slice_text("q")},
                                     r->now_ms, &r->arena, &found, &error),
                     HF_OK);
    assert_int_equal(found.crashes, 3);
    assert_int_equal(found.crasher.low, peek_one(r, "q", MESSAGE_SCHEDULED)->id.low);
}

int main(void)
{
#define TEST(name)           cmocka_unit_test_setup_teardown(name, setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(a_waiting_suspect_collects_no_failure),
        TEST(a_suspect_that_ran_alone_collects_one),
        TEST(the_end_of_isolation_excuses_it_again),
        TEST(isolation_begins_at_the_lease_cap_too),
        TEST(other_consumers_get_no_excuse),
        TEST(only_a_consumer_that_ran_it_clears_a_suspect),
        FROM_LEVEL(LEVEL_EXCUSES - 1,
                   only_the_leases_around_a_failed_response_are_excused),
        TEST(an_excused_first_lease_backs_off_like_a_failed_one),
        TEST(max_run_leaves_room_for_other_groups),
        TEST(from_the_third_crash_on_a_job_waits_longer_each_time),
        TEST(max_crashes_gives_a_job_up_after_four_workers),
        TEST(a_job_that_kills_its_worker_late_is_given_up_after_five),
        TEST(a_lease_that_did_not_run_alone_is_no_crash),
        TEST(other_consumers_never_make_a_crashing_job_wait),
        TEST(one_delivery_counts_one_crash_and_a_survivor_clears_them),
        FROM_LEVEL(LEVEL_CRASHES - 1, crashes_count_only_from_their_level_on),
        TEST(explain_names_a_job_that_waits_after_its_crashes),
        FROM_LEVEL(4, an_expiry_below_level_5_makes_no_suspect),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
