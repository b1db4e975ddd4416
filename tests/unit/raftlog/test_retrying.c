/* test_retrying.c: jobs that failed: the count and list of those that wait for a retry, the order
 * in which a group's dead letters return, and recurring rules whose last job was parked. */
#include "proto/run_buckets.h"
#include "tests/unit/raftlog/group_rig.h"

#define HOUR_MS 3600000LL

static int setup(void **state)
{
    (void)setup_q(state);
    assert_int_equal(rig_set(*state, "q", "retention", 0), HF_OK);
    return 0;
}

static void settle_next(struct rig *r, enum settle_kind kind, int64_t delay_ms)
{
    struct op_receive_reply *got;

    r->now_ms += 10;
    assert_int_equal(strlen(take(r, 1, &got)), 1);
    settle(r, kind, got->messages, delay_ms);
}

static void fail_new(struct rig *r, const char *body, int64_t delay_ms)
{
    put(r, NULL, body);
    settle_next(r, SETTLE_FAIL, delay_ms);
}

static struct op_reply *read_state(struct rig *r, const struct op_request *request)
{
    static struct op_reply reply;

    reply = (struct op_reply){0};
    machine_read(r->machine, request, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return &reply;
}

/* The list is read one message at a time, so that its cursor is used too. */
static void expect_retries(struct rig *r, const char *bodies)
{
    const struct op_request show = {.op = OP_QUEUE_SHOW,
                                    .queue_show.queue = slice_text("q")};
    struct op_request peek = {.op = OP_PEEK,
                              .peek = {.queue = slice_text("q"),
                                       .state = MESSAGE_SCHEDULED,
                                       .retry = true,
                                       .limit = 1}};
    char listed[8] = "";
    size_t count = 0;

    do {
        const struct op_receive_reply *page = &read_state(r, &peek)->receive;

        assert_true(count < sizeof listed - 1);
        if (page->count > 0) {
            listed[count++] = (char)page->messages[0].body.data[0];
        }
        peek.peek.cursor = page->cursor;
    } while (peek.peek.cursor.data != NULL);
    assert_string_equal(listed, bodies);
    assert_int_equal(read_state(r, &show)->queue_list.queues[0].retrying, count);
    rig_verify(r);
}

static void retries_are_listed_apart_from_delayed_messages(void **state)
{
    struct rig *r = *state;

    for (int64_t hours = 1; hours <= 5; hours += 2) {
        (void)send_with(r, NULL, "d", 0, hours * HOUR_MS);
    }
    fail_new(r, "b", 4 * HOUR_MS);
    fail_new(r, "a", 2 * HOUR_MS);
    expect_retries(r, "ab");
    rig_checkpoint(r);
    rig_reopen(r);
    expect_retries(r, "ab");
    r->now_ms += 2 * HOUR_MS + 1;
    (void)rig_fire_due(r);
    expect_retries(r, "b");
}

static void a_purge_forgets_them(void **state)
{
    struct rig *r = *state;
    struct op_request purge = {.op = OP_QUEUE_PURGE,
                               .queue_purge.queue = slice_text("q")};

    fail_new(r, "a", HOUR_MS);
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    fail_new(r, "b", 2 * HOUR_MS);
    expect_retries(r, "b");
    (void)rig_fire_due(r);
    expect_retries(r, "b");
}

static void a_retry_from_level_4_is_not_counted(void **state)
{
    struct rig *r = *state;

    fail_new(r, "a", HOUR_MS);
    rig_cross(r, 5);
    fail_new(r, "b", 2 * HOUR_MS);
    expect_retries(r, "b");
    r->now_ms += HOUR_MS + 1;
    (void)rig_fire_due(r);
    expect_retries(r, "b");
}

static void level_4_rejects_a_list_of_retries(void **state)
{
    struct rig *r = *state;
    const struct op_request peek = {.op = OP_PEEK,
                                    .peek = {.queue = slice_text("q"),
                                             .state = MESSAGE_SCHEDULED,
                                             .retry = true,
                                             .limit = 1}};
    struct op_reply reply = {0};

    machine_read(r->machine, &peek, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_E_UNSUPPORTED);
}

/* Messages 1 and 3 of a group go to the dead-letter queue, 2 is parked, and 4 stays ready. */
static const char *order_after_retry(struct rig *r)
{
    struct op_request retry = {.op = OP_FAILED_RETRY,
                               .failed_retry = {.queue = slice_text("q"), .all = true}};
    const char *const bodies[] = {"1", "2", "3", "4"};

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    for (size_t i = 0; i < 4; i++) {
        r->now_ms++;
        put(r, "g", bodies[i]);
    }
    settle_next(r, SETTLE_REJECT, -1);
    settle_next(r, SETTLE_PARK, -1);
    settle_next(r, SETTLE_REJECT, -1);
    assert_int_equal(rig_apply(r, &retry)->failed.count, 3);
    return take(r, 9, NULL);
}

static void dead_letters_of_a_group_return_in_order(void **state)
{
    assert_string_equal(order_after_retry(*state), "1234");
}

static void with_retention_they_return_in_order_at_the_back(void **state)
{
    assert_int_equal(rig_set(*state, "q", "retention", HOUR_MS), HF_OK);
    assert_string_equal(order_after_retry(*state), "4123");
}

static void at_level_4_parked_ones_return_first(void **state)
{
    assert_string_equal(order_after_retry(*state), "2413");
}

static const char *firing_after_a_parked_one(struct rig *r)
{
    struct op_send_entry job = {.body = slice_text("j")};
    struct op_request set = {.op = OP_RECUR_SET,
                             .recur_set = {.queue = slice_text("q"),
                                           .key = slice_text("report"),
                                           .template = &job,
                                           .every_ms = HOUR_MS,
                                           .catch_up = CATCH_UP_ONE,
                                           .overlap = OVERLAP_SKIP}};

    assert_int_equal(rig_apply(r, &set)->error.status, HF_OK);
    r->now_ms += HOUR_MS + 1;
    (void)rig_fire_due(r);
    settle_next(r, SETTLE_REJECT, -1);
    r->now_ms += HOUR_MS;
    (void)rig_fire_due(r);
    return take(r, 9, NULL);
}

static void a_parked_job_does_not_hold_its_rule_back(void **state)
{
    assert_string_equal(firing_after_a_parked_one(*state), "j");
}

static void at_level_4_it_does(void **state)
{
    assert_string_equal(firing_after_a_parked_one(*state), "");
}

/* The retried messages fail again at once, and so come to lie ahead of the walk. */
static void a_walk_retries_each_message_once(void **state)
{
    struct rig *r = *state;
    struct op_request retry = {.op = OP_RETRYING_CHANGE,
                               .retrying_change = {.queue = slice_text("q"),
                                                   .kind = RETRYING_RETRY,
                                                   .all = true}};
    const struct op_failed_reply *got;

    (void)send_with(r, NULL, "d", 0, HOUR_MS);
    for (uint32_t i = 0; i < LIMIT_FIRE + 2; i++) {
        put(r, NULL, "a");
        (void)rig_settle(r, "q", SETTLE_FAIL,
                         rig_receive(r, "q", 1)->messages[0].receipt, HOUR_MS);
    }
    got = &rig_apply(r, &retry)->failed;
    assert_int_equal(got->count, LIMIT_FIRE);
    settle_next(r, SETTLE_FAIL, 2 * HOUR_MS);
    retry.retrying_change.cursor = got->cursor;
    got = &rig_apply(r, &retry)->failed;
    assert_int_equal(got->count, 2);
    assert_null(got->cursor.data);
    expect_retries(r, "a");
    assert_int_equal(rig_stats(r, "q")->scheduled, 2);
}

static void a_walk_parks_the_retries_that_become_due_meanwhile(void **state)
{
    struct rig *r = *state;
    struct op_request park = {.op = OP_RETRYING_CHANGE,
                              .retrying_change = {.queue = slice_text("q"),
                                                  .kind = RETRYING_PARK,
                                                  .all = true,
                                                  .include_ready = true}};
    const struct op_failed_reply *got;
    uint64_t parked;

    for (uint32_t i = 0; i < 3 * LIMIT_FIRE; i++) {
        char group[16];

        (void)snprintf(group, sizeof group, "g%u", i);
        put(r, i % 2 == 0 ? group : NULL, "a");
        (void)rig_settle(r, "q", SETTLE_FAIL,
                         rig_receive(r, "q", 1)->messages[0].receipt, HOUR_MS);
    }
    put(r, NULL, "n");
    put(r, "new", "n");
    got = &rig_apply(r, &park)->failed;
    assert_int_equal(got->count, LIMIT_FIRE);
    r->now_ms += HOUR_MS + 1;
    for (parked = got->count; got->cursor.data != NULL; parked += got->count) {
        uint8_t cursor[LIMIT_CURSOR];

        park.retrying_change.cursor = slice_of(
            memcpy(cursor, got->cursor.data, got->cursor.len), got->cursor.len);
        (void)rig_fire_due(r);
        got = &rig_apply(r, &park)->failed;
    }
    assert_int_equal(parked, 3 * LIMIT_FIRE);
    assert_int_equal(rig_stats(r, "q")->parked, 3 * LIMIT_FIRE);
    assert_string_equal(take(r, 10, NULL), "nn");
}

static void acks_and_failures_are_runs_and_releases_are_not(void **state)
{
    static const enum settle_kind kinds[] = {SETTLE_RELEASE, SETTLE_FAIL, SETTLE_ACK};
    struct rig *r = *state;
    const struct op_request show = {.op = OP_QUEUE_SHOW,
                                    .queue_show.queue = slice_text("q")};
    const struct op_queue_info *info;

    put(r, NULL, "a");
    for (int i = 0; i < 3; i++) {
        const struct op_receive_reply *got = rig_receive(r, "q", 1);

        r->now_ms += i == 2 ? 4000 : 20;
        settle(r, kinds[i], got->messages, kinds[i] == SETTLE_ACK ? -1 : 0);
    }
    info = read_state(r, &show)->queue_list.queues;
    assert_int_equal(info->runs, 2);
    assert_int_equal(info->run_ms, 4020);
    assert_int_equal(info->run_buckets[run_bucket_of(4000)], 1);
}

int main(void)
{
#define TEST(name)           cmocka_unit_test_setup_teardown(name, setup, rig_teardown_sound)
#define AT_LEVEL(level, f)   rig_test_at(level, f, setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(retries_are_listed_apart_from_delayed_messages),
        TEST(a_purge_forgets_them),
        FROM_LEVEL(4, a_retry_from_level_4_is_not_counted),
        AT_LEVEL(4, level_4_rejects_a_list_of_retries),
        TEST(dead_letters_of_a_group_return_in_order),
        TEST(with_retention_they_return_in_order_at_the_back),
        AT_LEVEL(4, at_level_4_parked_ones_return_first),
        TEST(a_parked_job_does_not_hold_its_rule_back),
        AT_LEVEL(4, at_level_4_it_does),
        TEST(a_walk_retries_each_message_once),
        TEST(a_walk_parks_the_retries_that_become_due_meanwhile),
        TEST(acks_and_failures_are_runs_and_releases_are_not),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
