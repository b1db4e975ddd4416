/* test_history.c: the status of a job in each state, its attempts, progress and result. */
#include "tests/lib/rig.h"
#include "raftlog/machine/admission/room.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define DAY_MS 86400000LL

static int setup_q(void **state)
{
    (void)rig_setup(state);
    assert_int_equal(rig_create(*state, "q"), HF_OK);
    return 0;
}

static int setup_history(void **state)
{
    (void)setup_q(state);
    assert_int_equal(rig_set(*state, "q", "keep_finished", DAY_MS), HF_OK);
    return 0;
}

static struct op_reply *read_state(struct rig *r, const struct op_request *request)
{
    static struct op_reply reply;

    reply = (struct op_reply){.op = request->op};
    machine_read(r->machine, request, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    (void)rig_answer(&reply);
    return &reply;
}

static const struct op_job *by_id(struct rig *r, uint64_t id)
{
    const struct op_request request = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = slice_text("q"), .has_id = true, .id.low = id}};

    return read_state(r, &request)->job.job;
}

/* All keyed jobs of these tests have the key "k". */
static const struct op_job *by_key(struct rig *r)
{
    const struct op_request request = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = slice_text("q"), .key = slice_text("k")}};

    return read_state(r, &request)->job.job;
}

static uint64_t send_keyed(struct rig *r)
{
    struct op_send_entry entry = {.body = slice_text("x"),
                                  .keys = slice_text("\x91\xa1k")};
    const struct op_request request = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = &entry, .count = 1}};

    return rig_apply(r, &request)->send.results[0].id.low;
}

static struct op_message *receive_one(struct rig *r)
{
    struct op_receive_reply *got;

    r->now_ms += 10;
    got = rig_receive(r, "q", 1);
    assert_int_equal(got->count, 1);
    return got->messages;
}

/* The text is the result, the progress or the reason, as the kind allows. */
static struct op_settle_result *report(struct rig *r, enum settle_kind kind,
                                       const struct op_message *message,
                                       const char *text)
{
    struct op_settle_entry entry = {.receipt = message->receipt};
    const struct op_request request = {
        .op = OP_SETTLE,
        .settle = {
            .queue = slice_text("q"), .kind = kind, .entries = &entry, .count = 1}};

    if (kind == SETTLE_ACK) {
        entry.result = slice_text(text);
    } else if (kind == SETTLE_EXTEND) {
        entry.progress = slice_text(text);
        entry.delay = (struct optional_ms){true, 30000};
    } else {
        entry.reason = slice_text(text);
        entry.delay.set = kind == SETTLE_FAIL;
    }
    r->now_ms += 10;
    return rig_apply(r, &request)->settle.results;
}

static void expect_text(struct slice got, const char *expected)
{
    assert_int_equal(got.len, strlen(expected));
    assert_memory_equal(got.data, expected, got.len);
}

static void test_the_life_of_a_job(void **state)
{
    struct rig *r = *state;
    const struct op_message *message;
    const struct op_job *job;

    assert_int_equal(by_key(r)->state, JOB_UNKNOWN);
    (void)send_keyed(r);
    assert_int_equal(by_key(r)->state, JOB_WAITING);
    message = receive_one(r);
    (void)report(r, SETTLE_EXTEND, message, "40%");
    assert_int_equal(by_key(r)->state, JOB_RUNNING);
    expect_text(by_key(r)->progress, "40%");
    (void)report(r, SETTLE_FAIL, message, "no route");
    assert_int_equal(by_key(r)->state, JOB_RETRYING);
    message = receive_one(r);
    assert_null(by_key(r)->progress.data);
    assert_false(report(r, SETTLE_ACK, message, "42")->result_dropped);

    rig_checkpoint(r);
    rig_reopen(r);
    job = by_key(r);
    assert_int_equal(job->state, JOB_DONE);
    expect_text(job->result, "42");
    assert_int_equal(job->ended_at - job->started_at, 10);
    assert_int_equal(job->attempt_count, 2);
    assert_int_equal(job->attempts[0].outcome, JOB_ATTEMPT_FAILED);
    expect_text(job->attempts[0].last_error, "no route");
    assert_int_equal(job->attempts[1].outcome, JOB_ATTEMPT_DONE);

    r->now_ms = job->kept_until - 1;
    (void)rig_fire_due(r);
    assert_int_equal(by_key(r)->state, JOB_DONE);
    r->now_ms++;
    (void)rig_fire_due(r);
    assert_int_equal(by_key(r)->state, JOB_UNKNOWN);
    assert_int_equal(rig_stats(r, "q")->history_bytes, 0);
}

static void test_a_stale_attempt_changes_no_result(void **state)
{
    struct rig *r = *state;
    const uint64_t id = rig_send(r, "q", "x");
    const struct op_message *stale = receive_one(r);
    const struct op_message *current;

    r->now_ms += 60000;
    (void)rig_fire_due(r);
    current = receive_one(r);
    assert_int_equal(report(r, SETTLE_EXTEND, stale, "1%")->error.status,
                     HF_E_STALE_RECEIPT);
    assert_null(by_id(r, id)->progress.data);
    assert_int_equal(report(r, SETTLE_ACK, stale, "old")->error.status,
                     HF_E_STALE_RECEIPT);
    assert_int_equal(report(r, SETTLE_ACK, current, "new")->error.status, HF_OK);
    assert_int_equal(report(r, SETTLE_ACK, stale, "old")->error.status,
                     HF_E_MESSAGE_NOT_FOUND);
    assert_true(report(r, SETTLE_ACK, current, "again")->already);
    expect_text(by_id(r, id)->result, "new");
    assert_int_equal(by_id(r, id)->attempts[0].outcome, JOB_ATTEMPT_TIMED_OUT);
}

static void test_only_the_last_attempts_are_kept(void **state)
{
    struct rig *r = *state;
    const uint64_t id = rig_send(r, "q", "x");
    char error[LIMIT_ERROR];
    const struct op_job *job;

    memset(error, 'e', sizeof error);
    error[sizeof error - 1] = '\0';
    for (int i = 0; i < 8; i++) {
        error[0] = (char)('0' + i);
        (void)report(r, SETTLE_FAIL, receive_one(r), error);
    }
    job = by_id(r, id);
    assert_int_equal(job->attempt_count, LIMIT_JOB_ATTEMPTS);
    assert_int_equal(job->attempts[0].last_error.data[0], '3');
    assert_in_range(job->attempts[4].last_error.len, 500, 512);
    expect_text(job->last_error, error);
}

static void test_a_dead_letter_comes_back_with_its_attempts(void **state)
{
    struct rig *r = *state;
    const struct op_request retry = {
        .op = OP_FAILED_RETRY, .failed_retry = {.queue = slice_text("q"), .all = true}};

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    (void)send_keyed(r);
    (void)report(r, SETTLE_REJECT, receive_one(r), "bad input");
    assert_int_equal(by_key(r)->state, JOB_DEAD);
    expect_text(by_key(r)->reason, "rejected");
    expect_text(by_key(r)->moved_to, "dead");
    assert_int_equal(rig_apply(r, &retry)->error.status, HF_OK);
    assert_int_equal(by_key(r)->state, JOB_WAITING);
    (void)report(r, SETTLE_ACK, receive_one(r), "");
    assert_int_equal(by_key(r)->attempt_count, 2);
    expect_text(by_key(r)->attempts[0].last_error, "bad input");
    assert_non_null(by_key(r)->result.data);
}

static void test_a_purge_removes_jobs_and_keeps_the_history(void **state)
{
    struct rig *r = *state;
    struct op_request purge = {.op = OP_QUEUE_PURGE,
                               .queue_purge.queue = slice_text("q")};
    const uint64_t done = send_keyed(r);
    const uint64_t purged = send_keyed(r);

    (void)report(r, SETTLE_ACK, receive_one(r), "1");
    assert_int_equal(rig_apply(r, &purge)->count.count, 1);
    for (int swept = 0; swept < 2; swept++) {
        assert_int_equal(by_id(r, done)->state, JOB_DONE);
        assert_int_equal(by_key(r)->id.low, purged);
        assert_int_equal(by_key(r)->state, JOB_REMOVED);
        expect_text(by_key(r)->reason, "purged");
        (void)rig_fire_due(r);
    }
    (void)rig_send(r, "q", "stays");
    purge.queue_purge.history = true;
    assert_int_equal(rig_apply(r, &purge)->count.count, 2);
    assert_int_equal(by_key(r)->state, JOB_UNKNOWN);
    assert_int_equal(rig_stats(r, "q")->ready, 1);
}

static void test_the_list_begins_with_the_newest(void **state)
{
    struct rig *r = *state;
    struct op_request list = {.op = OP_JOB_LIST,
                              .job_list = {.queue = slice_text("q"), .limit = 2}};
    const struct op_job_list_reply *page;
    uint64_t ids[5];

    for (int i = 0; i < 5; i++) {
        ids[i] = rig_send(r, "q", "x");
        (void)report(r, SETTLE_ACK, receive_one(r), "");
    }
    for (int i = 4; i >= 0; i -= 2) {
        page = &read_state(r, &list)->job_list;
        assert_int_equal(page->jobs[0].id.low, ids[i]);
        assert_int_equal(page->cursor.data != NULL, i > 0);
        list.job_list.cursor = page->cursor;
    }
    list.job_list.before = (struct optional_ms){true, by_id(r, ids[2])->ended_at};
    assert_int_equal(read_state(r, &list)->job_list.jobs[0].id.low, ids[1]);
    list.job_list.state = JOB_CANCELLED;
    assert_int_equal(read_state(r, &list)->job_list.count, 0);
}

static void test_a_queue_without_a_history(void **state)
{
    struct rig *r = *state;
    const uint64_t id = send_keyed(r);

    assert_int_equal(rig_set(r, "q", "keep_finished", 0), HF_OK);
    assert_true(report(r, SETTLE_ACK, receive_one(r), "42")->result_dropped);
    assert_int_equal(by_id(r, id)->state, JOB_DONE);
    assert_null(by_id(r, id)->result.data);
    assert_int_equal(by_key(r)->state, JOB_UNKNOWN);
}

static void test_a_job_of_another_queue_is_unknown(void **state)
{
    struct rig *r = *state;
    uint64_t id;

    assert_int_equal(rig_create(r, "other"), HF_OK);
    id = rig_send(r, "other", "x");
    (void)rig_settle(r, "other", SETTLE_ACK,
                     rig_receive(r, "other", 1)->messages[0].receipt, -1);
    assert_int_equal(by_id(r, id)->state, JOB_UNKNOWN);
}

static void test_retain_acked_implies_a_history_from_level_7_on(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "retain_acked", DAY_MS), HF_OK);
    for (uint64_t expected = 0; expected < 2; expected++) {
        const uint64_t id = send_keyed(r);

        (void)rig_settle(r, "q", SETTLE_ACK, receive_one(r)->receipt, -1);
        assert_int_equal(rig_stats(r, "q")->finished, expected);
        assert_int_equal(by_id(r, id)->state, JOB_DONE);
        if (expected == 0) {
            rig_cross(r, 7);
        }
    }
    assert_int_equal(by_key(r)->state, JOB_DONE);
}

static void test_the_history_gives_way_first(void **state)
{
    struct rig *r = *state;
    struct expendable found;

    assert_false(room_find_expendable(r->machine, &(struct shortage){.bytes = 1},
                                      r->now_ms, &found));
    for (int i = 0; i < 2; i++) {
        (void)rig_send(r, "q", "x");
        (void)report(r, SETTLE_ACK, receive_one(r), "");
    }
    assert_true(room_find_expendable(r->machine, &(struct shortage){.bytes = 1},
                                     r->now_ms, &found));
    assert_true(found.purge.history);
    assert_int_equal(found.purge.before.value, r->now_ms - 20 + 1);
}

int main(void)
{
#define TEST(name)                                                                     \
    cmocka_unit_test_setup_teardown(name, setup_history, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(test_the_life_of_a_job),
        TEST(test_a_stale_attempt_changes_no_result),
        TEST(test_only_the_last_attempts_are_kept),
        TEST(test_a_dead_letter_comes_back_with_its_attempts),
        TEST(test_a_purge_removes_jobs_and_keeps_the_history),
        TEST(test_the_list_begins_with_the_newest),
        TEST(test_a_queue_without_a_history),
        TEST(test_a_job_of_another_queue_is_unknown),
        TEST(test_the_history_gives_way_first),
        rig_test_from(6, test_retain_acked_implies_a_history_from_level_7_on, setup_q,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
