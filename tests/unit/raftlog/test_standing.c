/* test_standing.c: the rules for each state of a job. Most cases also run at level 10, and show
 * what that level decides instead. */
#include "raftlog/rules/attribute.h"
#include "raftlog/rules/labels.h"
#include "tests/unit/raftlog/group_rig.h"

#define HOUR_MS 3600000LL

static bool is_old(const struct rig *r)
{
    return r->levels.first == 10;
}

static void settle_next(struct rig *r, enum settle_kind kind, int64_t delay_ms)
{
    struct op_receive_reply *got;

    r->now_ms += 10;
    assert_int_equal(strlen(take(r, 1, &got)), 1);
    settle(r, kind, got->messages, delay_ms);
    r->now_ms += 10;
}

static void pass(struct rig *r, int64_t span_ms)
{
    r->now_ms += span_ms;
    (void)rig_fire_due(r);
    rig_verify(r);
}

static uint64_t change_retries(struct rig *r, enum retrying_action kind)
{
    const struct op_request request = {
        .op = OP_RETRYING_CHANGE,
        .retrying_change = {.queue = slice_text("q"), .kind = kind, .all = true}};
    const struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    rig_verify(r);
    return reply->failed.count;
}

static void a_postponed_job_is_not_retrying(void **state)
{
    struct rig *r = *state;

    put(r, NULL, "p");
    settle_next(r, SETTLE_FAIL, 0);
    settle_next(r, SETTLE_RELEASE, HOUR_MS);
    put(r, NULL, "f");
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    assert_int_equal(rig_stats(r, "q")->retrying, is_old(r) ? 2 : 1);
    assert_int_equal(change_retries(r, RETRYING_DELETE), is_old(r) ? 2 : 1);
    pass(r, HOUR_MS);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "" : "p");
}

static void a_job_from_level_10_is_retrying_only_if_that_is_certain(void **state)
{
    struct rig *r = *state;

    put(r, NULL, "p");
    settle_next(r, SETTLE_FAIL, 0);
    settle_next(r, SETTLE_RELEASE, HOUR_MS);
    put(r, NULL, "f");
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    rig_cross(r, 11);
    assert_int_equal(change_retries(r, RETRYING_DELETE), 1);
    pass(r, HOUR_MS);
    assert_string_equal(take(r, 9, NULL), "p");
    assert_int_equal(rig_stats(r, "q")->retrying, 0);
}

static void retries_that_are_due_are_deleted_too(void **state)
{
    struct rig *r = *state;

    put(r, NULL, "a");
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    put(r, "g", "b");
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    put(r, NULL, "c");
    settle_next(r, SETTLE_FAIL, 2 * HOUR_MS);
    put(r, NULL, "n");
    settle_next(r, SETTLE_RELEASE, 0);
    pass(r, HOUR_MS);
    assert_int_equal(change_retries(r, RETRYING_DELETE), is_old(r) ? 1 : 3);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "abn" : "n");
}

/* The untouched release takes back the job's only delivery. */
static void so_is_one_that_counts_no_delivery(void **state)
{
    struct rig *r = *state;
    struct op_settle_entry entry = {0};
    const struct op_request release = {.op = OP_SETTLE,
                                       .settle = {.queue = slice_text("q"),
                                                  .kind = SETTLE_RELEASE,
                                                  .undelivered = true,
                                                  .entries = &entry,
                                                  .count = 1}};
    struct op_receive_reply *got;

    put(r, NULL, "a");
    assert_string_equal(take(r, 1, &got), "a");
    pass(r, HOUR_MS);
    settle(r, SETTLE_EXTEND, got->messages, 1000);
    entry.receipt = got->messages->receipt;
    assert_int_equal(rig_apply(r, &release)->error.status, HF_OK);
    assert_int_equal(change_retries(r, RETRYING_DELETE), 1);
    assert_string_equal(take(r, 9, NULL), "");
}

static uint64_t retry_dead_letters(struct rig *r)
{
    const struct op_request retry = {
        .op = OP_FAILED_RETRY, .failed_retry = {.queue = slice_text("q"), .all = true}};

    return rig_apply(r, &retry)->failed.count;
}

/* With these attributes, a dead letter would return to the back of its group. */
static void a_job_that_is_set_aside_keeps_its_group_waiting(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    assert_int_equal(rig_set(r, "q", "retention", 9 * HOUR_MS), HF_OK);
    put(r, "g", "1");
    put(r, "g", "2");
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    assert_int_equal(change_retries(r, RETRYING_PARK), 1);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "2" : "");
    assert_int_equal(retry_dead_letters(r), 1);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "" : "12");
}

static void its_group_continues_when_it_is_deleted(void **state)
{
    struct rig *r = *state;
    const struct op_request delete = {
        .op = OP_FAILED_DELETE,
        .failed_delete = {.queue = slice_text("q"), .all = true}};

    put(r, "g", "1");
    put(r, "g", "2");
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    assert_int_equal(change_retries(r, RETRYING_PARK), 1);
    assert_int_equal(rig_apply(r, &delete)->failed.count, 1);
    assert_string_equal(take(r, 9, NULL), "2");
}

static bool is_duplicate(struct rig *r, const char *body)
{
    return offer(r, "q",
                 (struct op_send_entry){.body = slice_text(body),
                                        .dedup_id = slice_text("id")})
        ->duplicate;
}

static void a_newer_revision_replaces_one_that_is_set_aside(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "replace"), HF_OK);
    assert_false(is_duplicate(r, "1"));
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    assert_int_equal(change_retries(r, RETRYING_PARK), 1);
    (void)is_duplicate(r, "2");
    assert_string_equal(take(r, 9, NULL), "2");
    assert_int_equal(retry_dead_letters(r), is_old(r) ? 1 : 0);
}

static void a_dead_job_frees_its_dedup_id(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "until_done"), HF_OK);
    assert_false(is_duplicate(r, "1"));
    settle_next(r, SETTLE_REJECT, -1);
    assert_int_equal(is_duplicate(r, "2"), is_old(r));
    assert_int_equal(retry_dead_letters(r), is_old(r) ? 1 : 0);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "1" : "2");
}

static void a_stranded_job_becomes_ready_only_if_its_dedup_id_is_free(void **state)
{
    struct rig *r = *state;
    const struct op_request delete = {
        .op = OP_QUEUE_DELETE,
        .queue_delete = {.queue = slice_text("dead"), .force = true}};

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "until_done"), HF_OK);
    assert_int_equal(rig_apply(r, &delete)->error.status, HF_OK);
    assert_false(is_duplicate(r, "1"));
    settle_next(r, SETTLE_REJECT, -1);
    assert_false(is_duplicate(r, "2"));
    settle_next(r, SETTLE_REJECT, -1);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", ""), HF_OK);
    pass(r, 10);
    assert_true(is_duplicate(r, "3"));
    assert_string_equal(take(r, 9, NULL), "1");
    assert_int_equal(rig_stats(r, "q")->parked, 1);
}

static void a_job_that_is_set_aside_keeps_it(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "until_done"), HF_OK);
    assert_false(is_duplicate(r, "1"));
    settle_next(r, SETTLE_FAIL, HOUR_MS);
    assert_int_equal(change_retries(r, RETRYING_PARK), 1);
    assert_true(is_duplicate(r, "2"));
}

static void include_ready_cancels_a_job_that_was_released(void **state)
{
    struct rig *r = *state;
    const struct op_request cancel = {.op = OP_MODIFY,
                                      .modify = {.queue = slice_text("q"),
                                                 .kind = MODIFY_CANCEL,
                                                 .has_id = true,
                                                 .id = {0, put(r, NULL, "a")},
                                                 .include_ready = true}};

    settle_next(r, SETTLE_RELEASE, 0);
    assert_int_equal(rig_apply(r, &cancel)->error.status,
                     is_old(r) ? HF_E_INVALID_ARGUMENT : HF_OK);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "a" : "");
}

static void a_purge_finds_a_job_that_has_left_its_group(void **state)
{
    struct rig *r = *state;
    struct slice q = slice_text("q");
    const struct op_request receive = {
        .op = OP_RECEIVE,
        .receive = {.queues = &q, .queue_count = 1, .max = 2, .unordered = true}};
    const struct op_request purge = {
        .op = OP_QUEUE_PURGE_GROUP,
        .queue_purge_group = {.queue = q, .group = slice_text("g")}};
    const struct op_request peek = {
        .op = OP_PEEK,
        .peek = {
            .queue = q, .state = MESSAGE_READY, .group = slice_text("g"), .limit = 9}};
    struct op_reply *got;
    struct op_reply listed = {0};

    put(r, "g", "1");
    put(r, "g", "2");
    got = rig_apply(r, &receive);
    assert_int_equal(got->receive.count, 2);
    settle(r, SETTLE_FAIL, &got->receive.messages[0], HOUR_MS);
    settle(r, SETTLE_FAIL, &got->receive.messages[1], 0);
    put(r, NULL, "n");
    machine_read(r->machine, &peek, r->now_ms, &r->arena, &listed);
    assert_string_equal(initials(r, &listed.receive), is_old(r) ? "" : "2");
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    pass(r, HOUR_MS);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "12n" : "n");
}

static void failed_commands_find_the_jobs_of_a_tenant(void **state)
{
    struct rig *r = *state;
    const struct op_request delete = {.op = OP_FAILED_DELETE,
                                      .failed_delete = {.queue = slice_text("q"),
                                                        .all = true,
                                                        .group = slice_text("acme")}};

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    (void)send_one(r, "q",
                   (struct op_send_entry){
                       .body = slice_text("a"),
                       .attributes = rig_attribute_text(r, "AWS.GroupId", "acme")});
    settle_next(r, SETTLE_REJECT, -1);
    assert_int_equal(rig_apply(r, &delete)->failed.count, is_old(r) ? 0 : 1);
}

/* "a" fails at once, the lease of "b" expires, "c" waits for its retry, and "r" is released. */
static const char *order_after_failures(struct rig *r, const char *group)
{
    struct op_receive_reply *got;

    put(r, group, "a");
    put(r, group, "b");
    put(r, group, "c");
    put(r, group, "r");
    got = rig_receive_for(r, "q", 4, 1000);
    assert_int_equal(got->count, 4);
    r->now_ms++;
    put(r, group, "1");
    r->now_ms++;
    settle(r, SETTLE_FAIL, &got->messages[0], 0);
    settle(r, SETTLE_FAIL, &got->messages[2], 5000);
    settle(r, SETTLE_RELEASE, &got->messages[3], 5000);
    pass(r, 2000);
    put(r, group, "2");
    pass(r, 4000);
    put(r, group, "3");
    rig_checkpoint(r);
    rig_reopen(r);
    return take(r, 9, NULL);
}

static void retries_wait_their_turn(void **state)
{
    assert_string_equal(order_after_failures(*state, NULL),
                        is_old(*state) ? "abcr123" : "r1ab2c3");
}

static void so_they_do_in_a_group_without_an_order(void **state)
{
    assert_int_equal(rig_set_text(*state, "q", "group_order", "none"), HF_OK);
    assert_int_equal(rig_set(*state, "q", "max_inflight_per_group", 9), HF_OK);
    assert_string_equal(order_after_failures(*state, "g"),
                        is_old(*state) ? "abcr123" : "r1ab2c3");
}

static void a_tube_keeps_its_order(void **state)
{
    const struct op_request label = {
        .op = OP_QUEUE_SET,
        .queue_set = {
            .queue = slice_text("q"),
            .attributes = slice_text("\x80"),
            .labels = rig_attribute_text(*state, CREATOR_LABEL, CREATOR_BEANSTALK)}};

    assert_int_equal(rig_apply(*state, &label)->error.status, HF_OK);
    assert_string_equal(order_after_failures(*state, NULL), "abcr123");
}

static void so_does_a_temporary_one_without_a_label(void **state)
{
    const struct op_request temporary = {
        .op = OP_QUEUE_SET,
        .queue_set = {.queue = slice_text("q"),
                      .attributes = rig_attribute_bool(*state, "temporary", true)}};

    assert_int_equal(rig_set(*state, "q", "max_message_bytes", TUBE_MESSAGE_BYTES),
                     HF_OK);
    assert_int_equal(rig_apply(*state, &temporary)->error.status, HF_OK);
    assert_string_equal(order_after_failures(*state, NULL), "abcr123");
}

static void the_size_limit_of_sqs_makes_no_queue_a_tube(void **state)
{
    assert_int_equal(rig_set(*state, "q", "max_message_bytes", TUBE_MESSAGE_BYTES),
                     HF_OK);
    assert_string_equal(order_after_failures(*state, NULL), "r1ab2c3");
}

static void a_retry_behind_younger_messages_expires_on_time(void **state)
{
    struct rig *r = *state;

    put(r, NULL, "a");
    r->now_ms += HOUR_MS;
    put(r, NULL, "n");
    settle_next(r, SETTLE_FAIL, 0);
    assert_int_equal(rig_set(r, "q", "retention", 2 * HOUR_MS), HF_OK);
    pass(r, HOUR_MS - 100);
    expect_state(r, "q", 2, 0, 0, 0);
    pass(r, 100);
    expect_state(r, "q", 1, 0, 0, 0);
    assert_string_equal(take(r, 9, NULL), "n");
}

static int64_t wait_after_many_failures(struct rig *r, const char *queue)
{
    int64_t wait_ms = 0;

    assert_int_equal(rig_set(r, queue, "retry_jitter", 0), HF_OK);
    (void)rig_send(r, queue, "a");
    for (int i = 0; i < 20; i++) {
        pass(r, wait_ms + 1);
        wait_ms = rig_settle(r, queue, SETTLE_FAIL, take_next(r, queue), -1)
                      ->next_visible_at -
                  r->now_ms;
    }
    return wait_ms;
}

static void the_default_wait_of_a_new_queue_grows_to_an_hour(void **state)
{
    struct rig *r = *state;

    rig_cross(r, 11);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_create(r, "new"), HF_OK);
    assert_int_equal(wait_after_many_failures(r, "q"), 60000);
    assert_int_equal(wait_after_many_failures(r, "new"), HOUR_MS);
}

static const struct op_recur_info *set_rule(struct rig *r, enum recur_catch_up catch_up)
{
    static struct op_reply reply;
    struct op_send_entry job = {.body = slice_text("j")};
    const struct op_request set = {.op = OP_RECUR_SET,
                                   .recur_set = {.queue = slice_text("q"),
                                                 .key = slice_text("report"),
                                                 .template = &job,
                                                 .every_ms = 24 * HOUR_MS,
                                                 .catch_up = catch_up,
                                                 .overlap = OVERLAP_ALLOW}};
    const struct op_request list = {
        .op = OP_RECUR_LIST, .recur_list = {.queue = slice_text("q"), .limit = 1}};

    assert_int_equal(rig_apply(r, &set)->error.status, HF_OK);
    reply = (struct op_reply){0};
    machine_read(r->machine, &list, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.recur_list.count, 1);
    return reply.recur_list.recurs;
}

static void a_firing_waits_for_room_and_shows_its_planned_time(void **state)
{
    struct rig *r = *state;
    const int64_t planned_ms = set_rule(r, CATCH_UP_ONE)->due_ms;
    struct op_receive_reply *got;

    assert_int_equal(rig_set(r, "q", "max_messages", 1), HF_OK);
    put(r, NULL, "a");
    pass(r, 24 * HOUR_MS + 1);
    pass(r, HOUR_MS);
    settle_next(r, SETTLE_ACK, -1);
    pass(r, 30000);
    assert_string_equal(take(r, 9, &got), is_old(r) ? "" : "j");
    assert_true(is_old(r) || got->messages[0].sent_at == planned_ms);
    assert_int_equal(machine_firings_skipped(r->machine), is_old(r) ? 1 : 0);
}

static void a_new_rule_fires_once_for_what_it_has_missed(void **state)
{
    struct rig *r = *state;

    (void)set_rule(r, 0);
    pass(r, 73 * HOUR_MS);
    assert_string_equal(take(r, 9, NULL), is_old(r) ? "" : "j");
    assert_int_equal(machine_firings_skipped(r->machine), is_old(r) ? 3 : 2);
}

static void a_stored_rule_keeps_skipping(void **state)
{
    struct rig *r = *state;

    (void)set_rule(r, 0);
    rig_cross(r, 11);
    pass(r, 73 * HOUR_MS);
    assert_string_equal(take(r, 9, NULL), "");
    assert_int_equal(set_rule(r, CATCH_UP_SKIP)->skipped, 3); /* It is the same rule. */
    assert_int_equal(set_rule(r, 0)->catch_up, CATCH_UP_ONE);
}

int main(void)
{
#define TEST(f)            cmocka_unit_test_setup_teardown(f, setup_q, rig_teardown_sound)
#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(a_postponed_job_is_not_retrying),
        AT_LEVEL(10, a_postponed_job_is_not_retrying),
        AT_LEVEL(10, a_job_from_level_10_is_retrying_only_if_that_is_certain),
        TEST(retries_that_are_due_are_deleted_too),
        AT_LEVEL(10, retries_that_are_due_are_deleted_too),
        TEST(so_is_one_that_counts_no_delivery),
        TEST(a_job_that_is_set_aside_keeps_its_group_waiting),
        AT_LEVEL(10, a_job_that_is_set_aside_keeps_its_group_waiting),
        TEST(its_group_continues_when_it_is_deleted),
        TEST(a_newer_revision_replaces_one_that_is_set_aside),
        AT_LEVEL(10, a_newer_revision_replaces_one_that_is_set_aside),
        TEST(a_dead_job_frees_its_dedup_id),
        AT_LEVEL(10, a_dead_job_frees_its_dedup_id),
        TEST(a_stranded_job_becomes_ready_only_if_its_dedup_id_is_free),
        TEST(a_job_that_is_set_aside_keeps_it),
        TEST(include_ready_cancels_a_job_that_was_released),
        AT_LEVEL(10, include_ready_cancels_a_job_that_was_released),
        TEST(a_purge_finds_a_job_that_has_left_its_group),
        AT_LEVEL(10, a_purge_finds_a_job_that_has_left_its_group),
        TEST(failed_commands_find_the_jobs_of_a_tenant),
        AT_LEVEL(10, failed_commands_find_the_jobs_of_a_tenant),
        TEST(retries_wait_their_turn),
        AT_LEVEL(10, retries_wait_their_turn),
        TEST(so_they_do_in_a_group_without_an_order),
        AT_LEVEL(10, so_they_do_in_a_group_without_an_order),
        TEST(a_tube_keeps_its_order),
        TEST(so_does_a_temporary_one_without_a_label),
        TEST(the_size_limit_of_sqs_makes_no_queue_a_tube),
        TEST(a_retry_behind_younger_messages_expires_on_time),
        AT_LEVEL(10, the_default_wait_of_a_new_queue_grows_to_an_hour),
        TEST(a_firing_waits_for_room_and_shows_its_planned_time),
        AT_LEVEL(10, a_firing_waits_for_room_and_shows_its_planned_time),
        TEST(a_new_rule_fires_once_for_what_it_has_missed),
        AT_LEVEL(10, a_new_rule_fires_once_for_what_it_has_missed),
        AT_LEVEL(10, a_stored_rule_keeps_skipping),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
