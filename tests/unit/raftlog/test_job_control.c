/* test_job_control.c: what a handler can ask of a settle: a checkpoint, a pause of its group, and a
 * limit on failures. Also the counts for each kind, and the long filters of workers with many kinds. */
#include "raftlog/machine/lease/suspect.h"
#include "tests/unit/raftlog/group_rig.h"

#include <stdio.h>

#define LEASE_MS 5000
#define HOUR_MS  3600000

static const struct op_reply *log_settle(struct rig *r, enum settle_kind kind,
                                         enum isolation isolation,
                                         struct op_settle_entry entry)
{
    const struct op_request request = {.op = OP_SETTLE,
                                       .settle = {.queue = slice_text("q"),
                                                  .kind = kind,
                                                  .isolation = isolation,
                                                  .entries = &entry,
                                                  .count = 1}};
    const struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    rig_verify(r);
    return reply;
}

static struct op_settle_result settle_with(struct rig *r, enum settle_kind kind,
                                           struct op_settle_entry entry)
{
    return log_settle(r, kind, 0, entry)->settle.results[0];
}

static int save(struct rig *r, struct slice receipt, const char *checkpoint)
{
    const struct op_settle_entry entry = {.receipt = receipt,
                                          .delay = {true, LEASE_MS},
                                          .checkpoint = slice_text(checkpoint)};

    return settle_with(r, SETTLE_EXTEND, entry).error.status;
}

static const struct op_reply *receive_as_worker(struct rig *r, const char *filter)
{
    struct slice queue = slice_text("q");
    const struct op_request request = {.op = OP_RECEIVE,
                                       .receive = {.queues = &queue,
                                                   .queue_count = 1,
                                                   .max = 1,
                                                   .lease = {true, LEASE_MS},
                                                   .filter = optional_text(filter),
                                                   .isolate = true}};

    return rig_apply(r, &request);
}

/* Receive the job, which must have this checkpoint, and run it alone if it is a suspect. */
static struct op_message resume(struct rig *r, const char *checkpoint)
{
    const struct op_reply *reply = receive_as_worker(r, NULL);

    assert_int_equal(reply->receive.count, 1);
    const struct op_message job = reply->receive.messages[0];

    assert_true(slice_equal(job.checkpoint, slice_text(checkpoint)));
    (void)log_settle(
        r, SETTLE_EXTEND, ISOLATION_BEGIN,
        (struct op_settle_entry){.receipt = job.receipt, .delay = {true, LEASE_MS}});
    return job;
}

static void pass(struct rig *r, int64_t ms)
{
    r->now_ms += ms;
    rig_fire_due(r);
}

/* ---- checkpoints ---- */

static void a_checkpoint_follows_its_job_to_the_dead_letters_and_back(void **state)
{
    struct rig *r = *state;
    const struct op_request retry = {
        .op = OP_FAILED_RETRY, .failed_retry = {.queue = slice_text("q"), .all = true}};
    struct op_message job;

    assert_int_equal(rig_set_text(r, "q", "dead_letter", "p"), HF_OK);
    put(r, NULL, "import");
    job = resume(r, "");
    assert_int_equal(save(r, job.receipt, "row 7"), HF_OK);
    settle(r, SETTLE_REJECT, &job, -1);
    expect_state(r, "p", 1, 0, 0, 0);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(rig_apply(r, &retry)->failed.count, 1);
    job = resume(r, "row 7");
    assert_int_equal(save(r, job.receipt, ""), HF_OK);
    settle(r, SETTLE_RELEASE, &job, -1);
    (void)resume(r, "");
}

static void a_worker_that_lost_its_lease_cannot_overwrite_a_checkpoint(void **state)
{
    struct rig *r = *state;
    struct op_message first;
    struct op_message second;

    put(r, NULL, "import");
    first = resume(r, "");
    pass(r, LEASE_MS + 1);
    second = resume(r, "");
    assert_int_equal(save(r, second.receipt, "row 9"), HF_OK);
    assert_int_equal(save(r, first.receipt, "row 1"), HF_E_STALE_RECEIPT);
    settle(r, SETTLE_RELEASE, &second, -1);
    assert_int_equal(save(r, first.receipt, "row 1"), HF_E_STALE_RECEIPT);
    assert_int_equal(save(r, second.receipt, "row 2"), HF_E_STALE_RECEIPT);
    (void)resume(r, "row 9");
}

static void crashes_count_only_while_the_job_does_not_advance(void **state)
{
    struct rig *r = *state;
    char row[16] = "";

    assert_int_equal(rig_set(r, "q", "max_crashes", CRASHES_BEFORE_WAIT), HF_OK);
    put(r, NULL, "import");
    for (int i = 0; i < 10; i++) {
        const struct op_message job = resume(r, row);

        assert_int_equal(job.failures + job.crashes, 0);
        (void)snprintf(row, sizeof row, "row %d", i);
        assert_int_equal(save(r, job.receipt, row), HF_OK);
        pass(r, LEASE_MS + 1);
    }
    for (unsigned i = 0; i < CRASHES_BEFORE_WAIT; i++) {
        assert_int_equal(save(r, resume(r, row).receipt, row), HF_OK);
        pass(r, LEASE_MS + 1);
    }
    expect_state(r, "q", 0, 0, 0, 1);
}

static void an_overdrawn_budget_rejects_only_a_checkpoint_that_grows(void **state)
{
    struct rig *r = *state;
    const struct op_request budget = {.op = OP_POLICY_SET,
                                      .policy_set = {.pattern = slice_text("q"),
                                                     .attributes = slice_text("\x80"),
                                                     .has_max_total_bytes = true,
                                                     .max_total_bytes = 1024}};
    struct op_message job;

    put(r, NULL, "import");
    job = resume(r, "");
    assert_int_equal(save(r, job.receipt, "row 10"), HF_OK);
    assert_int_equal(rig_apply(r, &budget)->error.status, HF_OK);
    assert_int_equal(save(r, job.receipt, "row 11"), HF_OK);
    assert_int_equal(save(r, job.receipt, "row 100"), HF_E_QUEUE_FULL);
    settle(r, SETTLE_RELEASE, &job, -1);
    (void)resume(r, "row 11");
}

/* ---- pauses ---- */

static struct op_settle_result pause_for(struct rig *r, const struct op_message *job,
                                         int64_t ms)
{
    const struct op_settle_entry entry = {
        .receipt = job->receipt, .delay = {true, ms}, .pause_group = true};

    return settle_with(r, SETTLE_RELEASE, entry);
}

static void a_paused_group_delivers_nothing_until_its_latest_time(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    assert_int_equal(rig_set_text(r, "q", "group_order", "none"), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_inflight_per_group", 4), HF_OK);
    put(r, "g", "a");
    put(r, "g", "b");
    assert_string_equal(take(r, 10, &got), "ab");
    assert_int_equal(pause_for(r, &got->messages[0], HOUR_MS).next_visible_at,
                     r->now_ms + HOUR_MS);
    assert_int_equal(pause_for(r, &got->messages[1], 1000).next_visible_at,
                     r->now_ms + HOUR_MS);
    put(r, "g", "c");
    put(r, "other", "x");
    assert_string_equal(take(r, 10, &got), "x");
    settle(r, SETTLE_ACK, got->messages, -1);
    rig_checkpoint(r);
    rig_reopen(r);
    pass(r, HOUR_MS - 1);
    assert_string_equal(take(r, 10, NULL), "");
    pass(r, 1);
    assert_string_equal(take(r, 10, NULL), "abc");
}

static void a_resume_frees_the_whole_group_in_its_order(void **state)
{
    struct rig *r = *state;
    const struct op_request resume_group = {
        .op = OP_QUEUE_RESUME_GROUP,
        .queue_resume_group = {.queue = slice_text("q"), .group = slice_text("g")}};
    struct op_receive_reply *got;

    put(r, "g", "a");
    put(r, "g", "b");
    put(r, NULL, "x");
    assert_string_equal(take(r, 10, &got), "abx");
    assert_int_equal(pause_for(r, &got->messages[0], HOUR_MS).state, MESSAGE_READY);
    assert_int_equal(pause_for(r, &got->messages[2], HOUR_MS).state, MESSAGE_SCHEDULED);
    assert_string_equal(take(r, 10, NULL), "");
    assert_int_equal(rig_apply(r, &resume_group)->error.status, HF_OK);
    assert_string_equal(take(r, 10, NULL), "ab");
}

/* ---- kinds ---- */

static void a_fail_gives_the_job_up_at_its_own_limit(void **state)
{
    struct rig *r = *state;

    put(r, NULL, "mail");
    for (int attempt = 1; attempt <= 3; attempt++) {
        const struct op_settle_entry entry = {
            .receipt = take_next(r, "q"), .delay = {true, 0}, .max_failures = 3};

        assert_int_equal(settle_with(r, SETTLE_FAIL, entry).state,
                         attempt < 3 ? MESSAGE_READY : MESSAGE_PARKED);
    }
}

static void send_kind(struct rig *r, const char *queue, const char *tag)
{
    send_one(r, queue,
             (struct op_send_entry){.body = slice_text("{}"), .tag = slice_text(tag)});
}

static void a_filter_names_up_to_256_long_tags(void **state)
{
    struct rig *r = *state;
    static char filter[LIMIT_RECEIVE_FILTER + 1];
    const int width = LIMIT_RECEIVE_FILTER / (LIMIT_RECEIVE_TAGS + 1) - 2;
    char *end = filter;

    for (unsigned i = 0; i < LIMIT_RECEIVE_TAGS; i++) {
        end += snprintf(end, LIMIT_TAG, "%s%0*u", i > 0 ? "||" : "", width, i);
    }
    send_kind(r, "q", "unknown");
    send_kind(r, "q", end - width);
    assert_int_equal(receive_as_worker(r, filter)->receive.count, 1);
    assert_int_equal(receive_as_worker(r, filter)->receive.count, 0);
    (void)snprintf(end, LIMIT_TAG, "||one more");
    assert_int_equal(receive_as_worker(r, filter)->error.status, HF_E_INVALID_ARGUMENT);
}

static struct op_queue_kinds_reply kinds_of(struct rig *r, const char *queue)
{
    struct op_reply reply = {0};

    machine_queue_kinds(r->machine,
                        &(struct op_queue_kinds){.queue = slice_text(queue)}, &r->arena,
                        &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return reply.queue_kinds;
}

static void each_kind_counts_its_outcomes_but_no_rejected_transaction(void **state)
{
    struct rig *r = *state;
    struct op_settle_entry entries[2] = {[1].receipt = slice_text("malformed")};
    struct op_tx_item items[2] = {
        {.queue = slice_text("q"), .kind = TX_ACK, .settle = &entries[0]},
        {.queue = slice_text("q"), .kind = TX_ACK, .settle = &entries[1]}};
    struct op_request tx = {.op = OP_TX, .tx = {.items = items, .count = 2}};
    struct op_queue_kinds_reply got;
    struct slice receipt;

    send_kind(r, "q", "mail");
    receipt = take_next(r, "q");
    r->now_ms += 300;
    assert_int_equal(rig_settle(r, "q", SETTLE_FAIL, receipt, 0)->error.status, HF_OK);
    (void)take_for(r, "q", LEASE_MS);
    pass(r, LEASE_MS + 1);
    entries[0].receipt = take_next(r, "q");
    r->now_ms += 100;
    assert_int_equal(rig_apply(r, &tx)->error.status, HF_E_RECEIPT_MALFORMED);
    tx.tx.count = 1;
    assert_int_equal(rig_apply(r, &tx)->error.status, HF_OK);
    got = kinds_of(r, "q");
    assert_int_equal(got.count, 1);
    assert_true(slice_equal(got.kinds->tag, slice_text("mail")));
    assert_int_equal(got.kinds->succeeded, 1);
    assert_int_equal(got.kinds->failed, 2);
    assert_int_equal(got.kinds->runs, 2);
    assert_int_equal(got.kinds->run_ms, 400);
    assert_int_equal(kinds_of(r, "p").count, 0);
}

static void run_kinds(struct rig *r, const char *queue, unsigned first, unsigned count)
{
    for (unsigned i = first; i < first + count; i++) {
        char tag[16];

        rig_fresh(r);
        (void)snprintf(tag, sizeof tag, "t%u", i);
        send_kind(r, queue, tag);
        assert_int_equal(
            rig_settle(r, queue, SETTLE_ACK, take_next(r, queue), -1)->error.status,
            HF_OK);
    }
}

static void ten_thousand_tags_fill_only_the_table_until_they_are_idle(void **state)
{
    struct rig *r = *state;
    const char *const queues[] = {"q", "p", "r", "s", "t"};

    for (unsigned i = 0; i < 5; i++) {
        assert_int_equal(rig_create(r, queues[i]), HF_OK);
        run_kinds(r, queues[i], 2000 * i, 2000);
        assert_int_equal(kinds_of(r, queues[i]).count, i < 4 ? LIMIT_QUEUE_KINDS : 0);
    }
    assert_int_equal(machine_kinds_uncounted(r->machine), 10000 - LIMIT_KINDS);
    pass(r, 23LL * HOUR_MS);
    run_kinds(r, "q", 0, 1);
    pass(r, HOUR_MS);
    run_kinds(r, "t", 0, 1);
    assert_int_equal(kinds_of(r, "t").count, 1);
    assert_int_equal(kinds_of(r, "q").count, 1);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup_q_and_p, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        T(a_checkpoint_follows_its_job_to_the_dead_letters_and_back),
        T(a_worker_that_lost_its_lease_cannot_overwrite_a_checkpoint),
        T(crashes_count_only_while_the_job_does_not_advance),
        T(an_overdrawn_budget_rejects_only_a_checkpoint_that_grows),
        T(a_paused_group_delivers_nothing_until_its_latest_time),
        T(a_resume_frees_the_whole_group_in_its_order),
        T(a_fail_gives_the_job_up_at_its_own_limit),
        T(a_filter_names_up_to_256_long_tags),
        T(each_kind_counts_its_outcomes_but_no_rejected_transaction),
        T(ten_thousand_tags_fill_only_the_table_until_they_are_idle),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
