/* test_failed_selection.c: selecting failed jobs by time, dry runs, and what a selection costs beside
 * a backlog of healthy jobs. */
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/state.h"
#include "tests/unit/raftlog/group_rig.h"

#define HOUR_MS 3600000LL
/* More than one step of any command visits. */
#define BACKLOG (80U * LIMIT_BATCH)

static struct op_reply *ask(struct rig *r, const struct op_request *request)
{
    struct op_reply *reply = arena_get(&r->arena, sizeof *reply);

    if (op_is_logged(request->op) && !op_is_dry_run(request)) {
        reply = rig_apply(r, request);
    } else {
        *reply = (struct op_reply){0};
        machine_read(r->machine, request, r->now_ms, &r->arena, reply);
    }
    assert_int_equal(reply->error.status, HF_OK);
    return reply;
}

static void pass(struct rig *r, int64_t span_ms)
{
    r->now_ms += span_ms;
    (void)rig_fire_due(r);
}

/* Send a job, and end its first attempt a second after it began. */
static void run_job(struct rig *r, const char *body, enum settle_kind kind,
                    int64_t delay_ms)
{
    struct op_receive_reply *got;

    put(r, NULL, body);
    assert_string_equal(take(r, 1, &got), body);
    r->now_ms += 1000;
    settle(r, kind, got->messages, delay_ms);
}

static const char *dead_since(struct rig *r, int64_t since_ms)
{
    const struct op_request list = {.op = OP_FAILED_LIST,
                                    .failed_list = {.queue = slice_text("q"),
                                                    .limit = 9,
                                                    .since = {true, since_ms}}};
    const struct op_failed_list_reply *page = &ask(r, &list)->failed_list;

    return initials(r, &(struct op_receive_reply){.messages = page->messages,
                                                  .count = page->count});
}

static void park_all(struct rig *r)
{
    const struct op_request park = {.op = OP_RETRYING_CHANGE,
                                    .retrying_change = {.queue = slice_text("q"),
                                                        .kind = RETRYING_PARK,
                                                        .all = true}};

    assert_int_equal(ask(r, &park)->failed.count, 1);
}

static void since_selects_by_the_end_of_the_attempt(void **state)
{
    struct rig *r = *state;

    run_job(r, "a", SETTLE_REJECT, -1);
    run_job(r, "b", SETTLE_REJECT, -1);
    assert_string_equal(dead_since(r, r->now_ms - 1000), "ab");
    assert_string_equal(dead_since(r, r->now_ms), "b");
    assert_string_equal(dead_since(r, r->now_ms + 1), "");
}

static void a_park_an_expiry_and_a_move_keep_that_time(void **state)
{
    struct rig *r = *state;

    run_job(r, "a", SETTLE_FAIL, 9 * HOUR_MS);
    const int64_t failed_ms = r->now_ms;

    pass(r, HOUR_MS);
    park_all(r);
    assert_string_equal(dead_since(r, failed_ms + 1), "");
    assert_int_equal(rig_set_text(r, "q", "on_expire", "dead_letter"), HF_OK);
    assert_int_equal(rig_set(r, "q", "retention", 2 * HOUR_MS), HF_OK);
    pass(r, HOUR_MS);
    assert_int_equal(rig_stats(r, "q")->expired, 1);
    assert_string_equal(dead_since(r, failed_ms + 1), "");
    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    pass(r, 2 * HOUR_MS);
    assert_int_equal(rig_stats(r, "dead")->ready, 1);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_string_equal(dead_since(r, failed_ms + 1), "");
    assert_string_equal(dead_since(r, failed_ms), "a");
}

static void a_job_that_has_never_failed_is_not_selected(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "on_expire", "dead_letter"), HF_OK);
    assert_int_equal(rig_set(r, "q", "retention", HOUR_MS), HF_OK);
    run_job(r, "a", SETTLE_RELEASE, 0);
    put(r, NULL, "b");
    pass(r, HOUR_MS);
    assert_int_equal(rig_stats(r, "q")->parked, 2);
    assert_string_equal(dead_since(r, 0), "");
}

static void a_failure_at_level_10_counts_only_if_it_is_certain(void **state)
{
    struct rig *r = *state;

    run_job(r, "p", SETTLE_RELEASE, HOUR_MS);
    park_all(r);
    const int64_t began_ms = r->now_ms;

    run_job(r, "a", SETTLE_REJECT, -1);
    rig_cross(r, 11);
    assert_string_equal(dead_since(r, 0), "a");
    assert_string_equal(dead_since(r, began_ms), "a");
    assert_string_equal(dead_since(r, began_ms + 1), "");
}

static void a_dry_run_is_a_read(void **state)
{
    struct rig *r = *state;
    const struct slice q = slice_text("q");
    const struct op_request requests[] = {
        {.op = OP_FAILED_RETRY,
         .failed_retry = {.queue = q, .all = true, .dry_run = true}},
        {.op = OP_FAILED_DELETE,
         .failed_delete = {.queue = q, .all = true, .dry_run = true}},
        {.op = OP_RETRYING_CHANGE,
         .retrying_change = {
             .queue = q, .kind = RETRYING_DELETE, .all = true, .dry_run = true}}};

    run_job(r, "a", SETTLE_REJECT, -1);
    run_job(r, "b", SETTLE_FAIL, 0);
    const uint64_t digest = rig_digest(r);

    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        assert_int_equal(ask(r, &requests[i])->failed.count, 1);
    }
    assert_int_equal(rig_digest(r), digest);
    expect_state(r, "q", 1, 0, 0, 1);
}

/* ---- beside a backlog ---- */

/* Half of the healthy jobs are in other groups. */
static void send_backlog(struct rig *r)
{
    struct op_send_entry entries[LIMIT_BATCH];
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = entries, .count = LIMIT_BATCH}};

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] =
            (struct op_send_entry){.body = slice_text("h"),
                                   .group = optional_text(i % 2 == 0 ? "other" : NULL)};
    }
    for (uint32_t sent = 0; sent < BACKLOG; sent += LIMIT_BATCH) {
        (void)ask(r, &send);
        rig_fresh(r);
    }
}

/* The group "g" gets a job that has left it, a due retry, and a new job. One more retry has no
 * group. All of them are behind the backlog. */
static void fail_beside_backlog(struct rig *r)
{
    struct slice q = slice_text("q");
    const struct op_request unordered = {
        .op = OP_RECEIVE,
        .receive = {.queues = &q, .queue_count = 1, .max = 1, .unordered = true}};
    struct op_receive_reply *got;

    send_with(r, "g", "1", LIMIT_PRIORITY, 0);
    settle(r, SETTLE_RELEASE, ask(r, &unordered)->receive.messages, HOUR_MS);
    put(r, "g", "2");
    assert_string_equal(take(r, 1, &got), "2");
    settle(r, SETTLE_FAIL, got->messages, HOUR_MS);
    run_job(r, "3", SETTLE_FAIL, HOUR_MS);
    send_backlog(r);
    put(r, "g", "4");
    pass(r, HOUR_MS);
}

/* Each of these follows the cursor to its end, and returns the number of requests. */

static uint32_t list_retries(struct rig *r, uint64_t expected)
{
    struct op_request list = {.op = OP_RETRYING_LIST,
                              .retrying_list = {.queue = slice_text("q"), .limit = 9}};
    uint32_t requests = 0;

    do {
        const struct op_failed_list_reply *page = &ask(r, &list)->failed_list;

        expected -= page->count;
        list.retrying_list.cursor = page->cursor;
        requests++;
    } while (list.retrying_list.cursor.len > 0);
    assert_int_equal(expected, 0);
    return requests;
}

static uint32_t delete_retries(struct rig *r, uint64_t expected)
{
    struct op_request change = {.op = OP_RETRYING_CHANGE,
                                .retrying_change = {.queue = slice_text("q"),
                                                    .kind = RETRYING_DELETE,
                                                    .all = true}};
    uint32_t requests = 0;

    do {
        const struct op_failed_reply *step = &ask(r, &change)->failed;

        expected -= step->count;
        change.retrying_change.cursor = step->cursor;
        requests++;
    } while (change.retrying_change.cursor.len > 0);
    assert_int_equal(expected, 0);
    return requests;
}

static uint32_t peek_group(struct rig *r, uint64_t expected)
{
    struct op_request peek = {.op = OP_PEEK,
                              .peek = {.queue = slice_text("q"),
                                       .state = MESSAGE_READY,
                                       .group = slice_text("g"),
                                       .limit = 9}};
    uint32_t requests = 0;

    do {
        const struct op_receive_reply *page = &ask(r, &peek)->receive;

        expected -= page->count;
        peek.peek.cursor = page->cursor;
        requests++;
    } while (peek.peek.cursor.len > 0);
    assert_int_equal(expected, 0);
    return requests;
}

static uint32_t purge_group(struct rig *r, uint64_t expected)
{
    struct op_request purge = {
        .op = OP_QUEUE_PURGE_GROUP,
        .queue_purge_group = {.queue = slice_text("q"), .group = slice_text("g")}};
    uint32_t requests = 0;

    do {
        const struct op_count_reply *step = &ask(r, &purge)->count;

        expected -= step->count;
        purge.queue_purge_group.cursor = step->cursor;
        requests++;
    } while (purge.queue_purge_group.cursor.len > 0);
    assert_int_equal(expected, 0);
    return requests;
}

static void expect_one_request_each(struct rig *r)
{
    rig_verify(r);
    assert_int_equal(list_retries(r, 2), 1);
    assert_int_equal(peek_group(r, 3), 1);
    assert_int_equal(delete_retries(r, 2), 1);
    assert_int_equal(purge_group(r, 2), 1);
    expect_state(r, "q", BACKLOG, 0, 0, 0);
}

static void a_backlog_costs_no_further_requests(void **state)
{
    fail_beside_backlog(*state);
    expect_one_request_each(*state);
}

static void nor_does_one_from_level_10_once_it_is_indexed(void **state)
{
    struct rig *r = *state;

    fail_beside_backlog(r);
    rig_cross(r, 11);
    assert_true(list_retries(r, 2) > 1);
    assert_true(peek_group(r, 3) > 1);
    (void)rig_fire(r, queue_find(&r->machine->queues, slice_text("q"))->number);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_true(list_retries(r, 2) > 1);
    pass(r, 1);
    expect_one_request_each(r);
}

/* These have been delivered, but have neither failed nor left a group. */
static void nor_do_jobs_that_were_released(void **state)
{
    struct rig *r = *state;
    struct op_settle_entry entries[LIMIT_BATCH];
    struct op_request release = {.op = OP_SETTLE,
                                 .settle = {.queue = slice_text("q"),
                                            .kind = SETTLE_RELEASE,
                                            .entries = entries}};

    for (uint32_t batch = 0; batch < 8; batch++) {
        for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
            put(r, NULL, "h");
        }
        const struct op_receive_reply *got = rig_receive(r, "q", LIMIT_BATCH);

        for (uint32_t i = 0; i < got->count; i++) {
            entries[i] = (struct op_settle_entry){.receipt = got->messages[i].receipt,
                                                  .delay = {true, HOUR_MS}};
        }
        release.settle.count = got->count;
        (void)ask(r, &release);
    }
    pass(r, HOUR_MS);
    assert_int_equal(delete_retries(r, 0), 1);
    assert_int_equal(purge_group(r, 0), 1);
    expect_state(r, "q", 8ULL * LIMIT_BATCH, 0, 0, 0);
}

static void a_new_queue_with_groups_needs_no_sweep(void **state)
{
    struct rig *r = *state;

    put(r, "ann", "a");
    assert_false(returned_needs_sweep(
        r->machine, queue_find(&r->machine->queues, slice_text("q"))));
}

int main(void)
{
#define TEST(f)          cmocka_unit_test_setup_teardown(f, setup_q, rig_teardown_sound)
#define FROM_LEVEL_10(f) rig_test_at(10, f, setup_q, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(since_selects_by_the_end_of_the_attempt),
        TEST(a_park_an_expiry_and_a_move_keep_that_time),
        TEST(a_job_that_has_never_failed_is_not_selected),
        FROM_LEVEL_10(a_failure_at_level_10_counts_only_if_it_is_certain),
        TEST(a_dry_run_is_a_read),
        TEST(a_backlog_costs_no_further_requests),
        FROM_LEVEL_10(nor_does_one_from_level_10_once_it_is_indexed),
        TEST(nor_do_jobs_that_were_released),
        TEST(a_new_queue_with_groups_needs_no_sweep),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
