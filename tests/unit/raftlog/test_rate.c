/* test_rate.c: `rate`, `group_rate` and `lease_backoff` in the state machine. */
#include "tests/unit/raftlog/group_rig.h"

#define DAY_MS 86400000ll

static int setup(void **state)
{
    (void)setup_q(state);
    assert_int_equal(rig_set(*state, "q", "lease", DAY_MS / 2), HF_OK);
    assert_int_equal(rig_set(*state, "q", "retention", 0), HF_OK);
    return 0;
}

static void set(struct rig *r, const char *name, long long value)
{
    assert_int_equal(rig_set(r, "q", name, value), HF_OK);
    rig_verify(r);
}

static int set_backoff(struct rig *r)
{
    struct op_request request = {.op = OP_QUEUE_SET};

    request.queue_set.queue = slice_text("q");
    request.queue_set.attributes = rig_attribute_bool(r, "lease_backoff", true);
    return rig_apply(r, &request)->error.status;
}

static void fill(struct rig *r, const char *group, int count)
{
    while (count-- > 0) {
        put(r, group, group != NULL ? group : "m");
    }
}

/* How many messages a receive gets after this time; they are acked. */
static uint32_t after(struct rig *r, int64_t ms)
{
    struct op_receive_reply *got;

    r->now_ms += ms;
    (void)rig_fire_due(r);
    (void)take(r, LIMIT_BATCH, &got);
    for (uint32_t i = 0; i < got->count; i++) {
        settle(r, SETTLE_ACK, &got->messages[i], -1);
    }
    return got->count;
}

static void purge(struct rig *r)
{
    struct op_request request = {.op = OP_QUEUE_PURGE,
                                 .queue_purge.queue = slice_text("q")};

    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static int64_t next_due_ms(struct rig *r)
{
    struct machine_queue q;

    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    return q.next_due_ms;
}

/* ---- both limits: with one group they behave alike ---- */

static const char *const limits[] = {"rate", "group_rate"};

static void each_limit(void **state, void (*check)(struct rig *r, const char *limit))
{
    struct rig_levels levels = ((struct rig *)*state)->levels;

    check(*state, limits[0]);
    (void)rig_teardown_sound(state);
    *state = &levels;
    (void)setup(state);
    check(*state, limits[1]);
}

#define LIMIT_TEST(name)                                                               \
    static void check_##name(struct rig *r, const char *limit);                        \
    static void name(void **state)                                                     \
    {                                                                                  \
        each_limit(state, check_##name);                                               \
    }                                                                                  \
    static void check_##name(struct rig *r, const char *limit)

LIMIT_TEST(a_burst_then_one_each_step)
{
    set(r, limit, 10);
    set(r, "rate_burst", 3);
    fill(r, "g", 12);
    assert_int_equal(after(r, 0), 3);
    assert_int_equal(after(r, 79), 0);
    assert_int_equal(after(r, 1), 1);
    assert_int_equal(after(r, 99), 0);
    assert_int_equal(after(r, 101), 2);
    assert_int_equal(after(r, DAY_MS), 3);
}

LIMIT_TEST(one_a_day_outlasts_a_restart_and_a_purge)
{
    set(r, limit, 1);
    set(r, "rate_period", DAY_MS);
    fill(r, "g", 2);
    assert_int_equal(after(r, 0), 1);
    purge(r);
    rig_checkpoint(r);
    rig_reopen(r);
    fill(r, "g", 2);
    assert_int_equal(after(r, DAY_MS - 21), 0);
    assert_int_equal(after(r, 1), 1);
}

LIMIT_TEST(extreme_values_do_not_overflow)
{
    static const int64_t values[][3] = {{1000000000, 1, 1},
                                        {1000000000, 1, 1000000000},
                                        {1000000000, DAY_MS, 1000000000},
                                        {1, DAY_MS, 1000000000}};

    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        set(r, limit, 0);
        (void)after(r, 0);
        set(r, limit, values[i][0]);
        set(r, "rate_period", values[i][1]);
        set(r, "rate_burst", values[i][2]);
        fill(r, "g", 5);
        assert_int_equal(after(r, 0), 5);
        fill(r, "g", 5);
        assert_int_equal(after(r, 400 * 365 * DAY_MS), 5); /* past 2^63 ns */
    }
}

LIMIT_TEST(a_stamp_from_the_past_earns_nothing)
{
    set(r, limit, 1);
    fill(r, "g", 3);
    assert_int_equal(after(r, 0), 1);
    assert_int_equal(after(r, -DAY_MS), 0);
    assert_int_equal(after(r, DAY_MS + 979), 0);
    assert_int_equal(after(r, 1), 1);
}

LIMIT_TEST(a_changed_limit_applies_at_once)
{
    set(r, limit, 1);
    set(r, "rate_period", DAY_MS);
    fill(r, "g", 5);
    assert_int_equal(after(r, 0), 1);
    set(r, "rate_period", 1000);
    assert_int_equal(after(r, 999), 0);
    assert_int_equal(after(r, 1), 1);
    set(r, "max_failures", 3); /* no change of the limit */
    assert_int_equal(after(r, 999), 0);
    set(r, limit, 0);
    assert_int_equal(after(r, 0), 3);
}

LIMIT_TEST(retries_count_and_a_repeated_receive_does_not)
{
    static const uint8_t attempt[16] = {1};
    struct slice queue = slice_text("q");
    struct op_request request = {
        .op = OP_RECEIVE,
        .receive = {
            .queues = &queue, .queue_count = 1, .max = 1, .attempt = {attempt, 16}}};
    struct op_receive_reply *got;

    set(r, limit, 1);
    set(r, "rate_burst", 2);
    fill(r, "g", 1);
    assert_int_equal(rig_apply(r, &request)->receive.count, 1);
    got = &rig_apply(r, &request)->receive;
    assert_int_equal(got->count, 1);
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    assert_string_equal(take(r, 1, &got), "g");
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    assert_string_equal(take(r, 1, NULL), "");
}

static struct op_reply *take_by_id(struct rig *r, uint64_t id)
{
    struct op_request request = {.op = OP_MODIFY,
                                 .modify = {.queue = slice_text("q"),
                                            .kind = MODIFY_TAKE,
                                            .has_id = true,
                                            .id = {.low = id},
                                            .lease = {true, 60000}}};

    return rig_apply(r, &request);
}

static void take_back(struct rig *r, const struct op_message *m)
{
    struct op_settle_entry entry = {.receipt = m->receipt};
    const struct op_request request = {.op = OP_SETTLE,
                                       .settle = {.queue = slice_text("q"),
                                                  .kind = SETTLE_RELEASE,
                                                  .undelivered = true,
                                                  .entries = &entry,
                                                  .count = 1}};

    assert_int_equal(rig_apply(r, &request)->settle.results[0].error.status, HF_OK);
    rig_verify(r);
}

LIMIT_TEST(a_delivery_that_is_taken_back_is_refunded_from_level_5_on)
{
    struct op_receive_reply *got;

    set(r, "rate_period", 60000);
    set(r, limit, 1);
    fill(r, "g", 3);
    for (uint32_t level = 4; level <= 5; level++) {
        r->now_ms += 60000;
        (void)rig_fire_due(r);
        if (level == 5) {
            rig_cross(r, level);
        }
        (void)take(r, 1, &got);
        r->now_ms += 5000;
        take_back(r, got->messages);
        assert_int_equal(after(r, 0), level == 5);
        assert_int_equal(after(r, 1000), 0);
    }
}

LIMIT_TEST(the_refund_of_an_expired_message_lets_the_next_one_go)
{
    struct op_receive_reply *got;

    set(r, "rate_period", DAY_MS);
    set(r, "retention", 60000);
    set(r, limit, 1);
    fill(r, "g", 1);
    (void)take(r, 1, &got);
    r->now_ms += 60000;
    fill(r, "g", 1);
    take_back(r, got->messages);
    assert_int_equal(rig_stats(r, "q")->expired, 1);
    assert_int_equal(after(r, 0), 1);
}

static void a_late_refund_allows_no_burst(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    set(r, "rate", 1);
    fill(r, NULL, 3);
    (void)take(r, 1, &got);
    assert_int_equal(after(r, 5000), 1);
    take_back(r, got->messages);
    assert_int_equal(after(r, 0), 0);
}

LIMIT_TEST(a_take_is_a_delivery)
{
    uint64_t first = put(r, "g", "g");
    uint64_t second = put(r, "g", "g");
    struct slice why;

    set(r, limit, 1);
    set(r, "max_inflight_per_group", 2);
    assert_int_equal(take_by_id(r, first)->error.status, HF_OK);
    assert_string_equal(take(r, 1, NULL), "");
    why = take_by_id(r, second)->error.message;
    assert_non_null(memmem(why.data, why.len, limit, strlen(limit)));
    r->now_ms += 980; /* no FIRE has ended the group's wait */
    assert_int_equal(take_by_id(r, second)->error.status, HF_OK);
}

LIMIT_TEST(a_late_extend_is_no_delivery)
{
    struct op_message *m;

    set(r, limit, 1);
    fill(r, "g", 1);
    m = &rig_receive_for(r, "q", 1, 100)->messages[0];
    assert_int_equal(after(r, 100), 0);
    settle(r, SETTLE_EXTEND, m, 1000);
}

LIMIT_TEST(a_policy_sets_the_limit)
{
    struct op_request request = {
        .op = OP_POLICY_SET,
        .policy_set = {.pattern = slice_text("q*"), .override = true}};

    fill(r, "g", 3);
    request.policy_set.attributes = rig_attribute(r, limit, 1);
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    assert_int_equal(after(r, 0), 1);
    request.policy_set.attributes = rig_attribute(r, limit, 1000);
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    assert_int_equal(after(r, 2), 2);
}

/* ---- rate ---- */

static void statistics_tell_until_when_and_for_how_long(void **state)
{
    struct rig *r = *state;
    int64_t start_ms = r->now_ms;

    set(r, "rate", 1);
    fill(r, NULL, 2);
    assert_int_equal(rig_stats(r, "q")->rate_limited_until, 0);
    assert_int_equal(after(r, 0), 1);
    r->now_ms += 300;
    assert_int_equal(rig_stats(r, "q")->rate_limited_until, start_ms + 980);
    assert_int_equal(rig_stats(r, "q")->rate_limited_ms, 300);
    assert_int_equal(after(r, 690), 1);
    r->now_ms += 5000;
    assert_int_equal(rig_stats(r, "q")->rate_limited_until, 0);
    assert_int_equal(rig_stats(r, "q")->rate_limited_ms, 1980);
    set(r, "rate", 0);
    assert_int_equal(rig_stats(r, "q")->rate_limited_ms, 1980);
}

static void limits_need_level_4(void **state)
{
    struct rig *r = *state;

    fill(r, "g", 2);
    assert_int_equal(rig_set(r, "q", "rate", 1), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_set(r, "q", "group_rate", 1), HF_E_INVALID_ARGUMENT);
    assert_int_equal(set_backoff(r), HF_E_INVALID_ARGUMENT);
    rig_cross(r, 4);
    set(r, "group_rate", 1);
    assert_int_equal(after(r, 0), 1);
}

/* ---- group_rate ---- */

static void a_waiting_group_holds_up_no_other(void **state)
{
    struct rig *r = *state;

    set(r, "group_rate", 1);
    fill(r, "g", 2);
    assert_int_equal(after(r, 0), 1);
    fill(r, "h", 2);
    fill(r, NULL, 2);
    assert_string_equal(take(r, 10, NULL), "hmm");
    assert_int_equal(rig_stats(r, "q")->rate_limited_groups, 2);
}

/* A sender of single messages is limited too. */
static void a_bucket_outlives_its_messages_until_it_is_full(void **state)
{
    struct rig *r = *state;

    set(r, "group_rate", 1);
    for (int i = 0; i < 3; i++) {
        fill(r, "g", 1);
        assert_int_equal(after(r, i == 0 ? 0 : i == 1 ? 979 : 999), i == 0);
        assert_int_equal(after(r, i > 0), i > 0);
    }
    assert_int_equal(next_due_ms(r), r->now_ms + 1000);
    assert_int_equal(after(r, DAY_MS), 0);
    assert_int_equal(next_due_ms(r), INT64_MAX);
}

/* More groups than one FIRE handles wait for a day. */
static void exhaust_many_groups(struct rig *r)
{
    set(r, "group_rate", 1);
    set(r, "rate_period", DAY_MS);
    for (uint32_t i = 0; i < LIMIT_FIRE + 10; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "%u", i);
        put(r, name, "m");
        (void)rig_settle(r, "q", SETTLE_ACK,
                         rig_receive(r, "q", 1)->messages[0].receipt, -1);
        rig_fresh(r);
    }
    assert_int_equal(rig_stats(r, "q")->rate_limited_groups, LIMIT_FIRE + 10);
}

static void a_change_reaches_all_groups_in_steps(void **state)
{
    struct rig *r = *state;
    struct machine_queue q;

    exhaust_many_groups(r);
    set(r, "group_rate", 0);
    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    assert_int_equal(rig_fire(r, q.number), LIMIT_FIRE);
    rig_verify(r);
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->rate_limited_groups, 0);
}

static void buckets_go_with_their_queue(void **state)
{
    struct op_request request = {.op = OP_QUEUE_DELETE,
                                 .queue_delete.queue = slice_text("q")};
    struct rig *r = *state;
    uint64_t made;
    uint64_t deleted;

    exhaust_many_groups(r);
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    rig_verify(r);
    (void)rig_fire_due(r);
    machine_queue_churn(r->machine, &made, &deleted);
    assert_int_equal(deleted, 1);
}

/* ---- lease_backoff ---- */

static void use_backoff(struct rig *r)
{
    assert_int_equal(set_backoff(r), HF_OK);
    set(r, "lease", 1000);
    set(r, "retry_initial", 2000);
    set(r, "retry_jitter", 0);
}

/* The wait counts from the deadline, however late the FIRE is. */
static void an_expired_lease_waits_2_4_8_seconds(void **state)
{
    struct rig *r = *state;

    use_backoff(r);
    fill(r, "g", 2);
    for (int64_t wait_ms = 2000; wait_ms <= 8000; wait_ms *= 2) {
        assert_string_equal(take(r, 2, NULL), "gg");
        assert_int_equal(after(r, 1000 + 500), 0);
        assert_int_equal(after(r, wait_ms - 501), 0);
        r->now_ms++;
        (void)rig_fire_due(r);
    }
    assert_string_equal(take(r, 1, NULL), "g");
    assert_int_equal(after(r, 1000 + 16000), 2);
}

static void a_slow_worker_can_still_extend_or_ack(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    use_backoff(r);
    put(r, "g", "g");
    put(r, NULL, "m");
    assert_string_equal(take(r, 2, &got), "gm");
    assert_int_equal(after(r, 1000), 0);
    assert_int_equal(rig_stats(r, "q")->scheduled, 2);
    settle(r, SETTLE_EXTEND, &got->messages[0], 60000);
    settle(r, SETTLE_ACK, &got->messages[1], -1);
    assert_int_equal(after(r, 10000), 0);
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    assert_int_equal(after(r, 0), 1);
}

#define TEST(f)              cmocka_unit_test_setup_teardown(f, setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_burst_then_one_each_step),
        TEST(one_a_day_outlasts_a_restart_and_a_purge),
        TEST(extreme_values_do_not_overflow),
        TEST(a_stamp_from_the_past_earns_nothing),
        TEST(a_changed_limit_applies_at_once),
        TEST(retries_count_and_a_repeated_receive_does_not),
        FROM_LEVEL(4, a_delivery_that_is_taken_back_is_refunded_from_level_5_on),
        TEST(the_refund_of_an_expired_message_lets_the_next_one_go),
        TEST(a_late_refund_allows_no_burst),
        TEST(a_take_is_a_delivery),
        TEST(a_late_extend_is_no_delivery),
        TEST(a_policy_sets_the_limit),
        TEST(statistics_tell_until_when_and_for_how_long),
        rig_test_from(3, limits_need_level_4, setup_q, rig_teardown_sound),
        TEST(a_waiting_group_holds_up_no_other),
        TEST(a_bucket_outlives_its_messages_until_it_is_full),
        TEST(a_change_reaches_all_groups_in_steps),
        TEST(buckets_go_with_their_queue),
        TEST(an_expired_lease_waits_2_4_8_seconds),
        TEST(a_slow_worker_can_still_extend_or_ack),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
