/* test_bundle.c: bundles at their edges. The model mixes them with all other operations. */
#include "raftlog/machine/bundle/part.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define DAY_MS 86400000LL

/* The parts go to the queue "parts", and the final jobs to "last". */
static int setup(void **state)
{
    (void)rig_setup(state);
    assert_int_equal(rig_create(*state, "parts"), HF_OK);
    assert_int_equal(rig_create(*state, "last"), HF_OK);
    return 0;
}

static const struct op_reply *read_state(struct rig *r,
                                         const struct op_request *request)
{
    static struct op_reply reply;

    reply = (struct op_reply){.op = request->op};
    machine_read(r->machine, request, r->now_ms, &r->arena, &reply);
    (void)rig_answer(&reply);
    return &reply;
}

static const struct op_reply *show(struct rig *r)
{
    const struct op_request request = {.op = OP_BUNDLE_SHOW,
                                       .bundle_show = {.queue = slice_text("last"),
                                                       .bundle = slice_text("b"),
                                                       .limit = 10}};

    return read_state(r, &request);
}

static const struct op_bundle_info *info(struct rig *r)
{
    assert_int_equal(show(r)->error.status, HF_OK);
    return show(r)->bundle.bundle_info;
}

static const struct op_job *final_job(struct rig *r)
{
    const struct op_request request = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = slice_text("last"), .key = slice_text("b")}};

    return read_state(r, &request)->job.job;
}

static void open_bundle(struct rig *r, const char *name)
{
    const struct op_request request = {.op = OP_BUNDLE_OPEN,
                                       .bundle_open = {.queue = slice_text("last"),
                                                       .bundle = slice_text(name),
                                                       .on_dead = ON_DEAD_WAIT,
                                                       .close_within_ms = DAY_MS}};

    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static int close_bundle(struct rig *r, const char *name, struct slice body)
{
    struct op_send_entry job = {.body = body};
    const struct op_request request = {.op = OP_BUNDLE_CLOSE,
                                       .bundle_close = {.queue = slice_text("last"),
                                                        .bundle = slice_text(name),
                                                        .final_job = &job}};

    return rig_apply(r, &request)->error.status;
}

static struct op_send_entry part_of(const char *name)
{
    return (struct op_send_entry){.body = slice_text("part"),
                                  .bundle = slice_text(name),
                                  .bundle_queue = slice_text("last")};
}

static int add_part(struct rig *r, const char *name)
{
    struct op_send_entry entry = part_of(name);
    const struct op_request request = {
        .op = OP_SEND,
        .send = {.queue = slice_text("parts"), .entries = &entry, .count = 1}};

    return rig_apply(r, &request)->send.results[0].error.status;
}

static void closed_with_parts(struct rig *r, int count)
{
    open_bundle(r, "b");
    for (int i = 0; i < count; i++) {
        assert_int_equal(add_part(r, "b"), HF_OK);
    }
    assert_int_equal(close_bundle(r, "b", slice_text("final")), HF_OK);
}

static void settle_next(struct rig *r, const char *queue, enum settle_kind kind)
{
    const struct op_receive_reply *got = rig_receive(r, queue, 1);

    assert_int_equal(got->count, 1);
    assert_int_equal(
        rig_settle(r, queue, kind, got->messages->receipt, -1)->error.status, HF_OK);
}

static uint64_t sent_finals(struct rig *r)
{
    return rig_stats(r, "last")->sent;
}

static void a_part_that_a_gap_parks_counts_as_removed(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = part_of("b");
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("parts"), .entries = &entry, .count = 1}};

    entry.ttl = (struct optional_ms){true, 1000};
    open_bundle(r, "b");
    assert_int_equal(rig_apply(r, &send)->send.results[0].error.status, HF_OK);
    assert_int_equal(close_bundle(r, "b", slice_text("final")), HF_OK);
    rig_gap(r, 60000);
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "parts")->parked, 1);
    assert_int_equal(info(r)->removed, 1);
    assert_int_equal(sent_finals(r), 1);
    rig_verify(r);

    r->now_ms += 1000;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "parts")->parked, 0);
    assert_int_equal(info(r)->removed, 1);
}

static void the_last_ack_sends_the_final_job(void **state)
{
    struct rig *r = *state;

    closed_with_parts(r, 2);
    settle_next(r, "parts", SETTLE_ACK);
    assert_int_equal(rig_fire_due(r), 0);
    assert_int_equal(sent_finals(r), 0);
    assert_int_equal(final_job(r)->state, JOB_WAITING);
    assert_int_equal(show(r)->bundle.count, 1);
    settle_next(r, "parts", SETTLE_ACK);
    assert_int_equal(sent_finals(r), 1);
    assert_int_equal(final_job(r)->id.low, info(r)->final_id.low);
    assert_int_equal(close_bundle(r, "b", slice_text("again")), HF_OK);
    assert_int_equal(add_part(r, "b"), HF_E_BUNDLE_ENDED);
    r->now_ms += DAY_MS;
    (void)rig_fire_due(r);
    assert_int_equal(sent_finals(r), 1);
    assert_int_equal(show(r)->error.status, HF_E_NOT_FOUND);
}

static void one_that_has_ended_hides_no_later_job_with_its_key(void **state)
{
    struct rig *r = *state;
    struct op_send_entry again = {.body = slice_text("again"),
                                  .keys = slice_text("\x91\xa1"
                                                     "b")};
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("last"), .entries = &again, .count = 1}};

    assert_int_equal(rig_set(r, "last", "keep_finished", DAY_MS), HF_OK);
    closed_with_parts(r, 0);
    settle_next(r, "last", SETTLE_ACK);
    assert_int_equal(final_job(r)->state, JOB_DONE);
    r->now_ms += 10;
    (void)rig_apply(r, &send);
    assert_int_equal(final_job(r)->state, JOB_WAITING);
    settle_next(r, "last", SETTLE_REJECT);
    assert_int_equal(final_job(r)->state, JOB_DEAD);
}

static void a_part_adds_another_with_its_ack(void **state)
{
    struct rig *r = *state;
    struct op_send_entry next = part_of("b");
    struct op_settle_entry ack = {0};
    struct op_tx_item items[] = {
        {.kind = TX_ACK, .queue = slice_text("parts"), .settle = &ack},
        {.kind = TX_SEND, .queue = slice_text("parts"), .send = &next}};
    const struct op_request tx = {.op = OP_TX, .tx = {.items = items, .count = 2}};
    const struct op_message *part;

    closed_with_parts(r, 1);
    part = rig_receive(r, "parts", 1)->messages;
    assert_true(slice_equal(part->bundle, next.bundle));
    assert_true(slice_equal(part->bundle_queue, next.bundle_queue));
    ack.receipt = part->receipt;
    next.bundle = slice_text("unknown");
    assert_int_equal(rig_apply(r, &tx)->error.status, HF_E_NOT_FOUND);
    assert_int_equal(info(r)->pending, 1);
    next.bundle = part->bundle;
    assert_int_equal(rig_apply(r, &tx)->error.status, HF_OK);
    assert_int_equal(sent_finals(r), 0);
    settle_next(r, "parts", SETTLE_ACK);
    assert_int_equal(info(r)->succeeded, 2);
    assert_int_equal(sent_finals(r), 1);
}

static void a_dead_part_holds_it_back_until_it_is_retried(void **state)
{
    struct rig *r = *state;
    const struct op_request retry = {
        .op = OP_FAILED_RETRY,
        .failed_retry = {.queue = slice_text("parts"), .all = true}};

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "parts", "dead_letter", "dead"), HF_OK);
    closed_with_parts(r, 2);
    settle_next(r, "parts", SETTLE_REJECT);
    settle_next(r, "parts", SETTLE_REJECT);
    assert_true(show(r)->bundle.parts[0].is_dead);
    assert_true(slice_equal(show(r)->bundle.parts[0].queue, slice_text("dead")));
    settle_next(r, "dead", SETTLE_ACK);
    assert_int_equal(info(r)->removed, 1);
    assert_int_equal(sent_finals(r), 0);
    assert_int_equal(rig_apply(r, &retry)->error.status, HF_OK);
    settle_next(r, "parts", SETTLE_ACK);
    assert_int_equal(info(r)->succeeded, 1);
    assert_int_equal(sent_finals(r), 1);
}

static void a_full_queue_takes_the_final_job(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "last", "max_messages", 1), HF_OK);
    (void)rig_send(r, "last", "other");
    closed_with_parts(r, 0);
    assert_int_equal(rig_stats(r, "last")->ready, 2);
}

static void a_cancel_removes_waiting_and_running_parts(void **state)
{
    struct rig *r = *state;
    const struct op_request cancel = {
        .op = OP_BUNDLE_CANCEL,
        .bundle_cancel = {.queue = slice_text("last"), .bundle = slice_text("b")}};

    closed_with_parts(r, 600);
    (void)rig_send(r, "parts", "stays");
    assert_int_equal(rig_receive(r, "parts", 5)->count, 5);
    assert_int_equal(rig_apply(r, &cancel)->error.status, HF_OK);
    (void)rig_fire_due(r);
    assert_int_equal(info(r)->removed, 600);
    assert_int_equal(rig_stats(r, "parts")->ready + rig_stats(r, "parts")->leased, 1);
    assert_int_equal(sent_finals(r), 0);
    assert_int_equal(final_job(r)->state, JOB_CANCELLED);
}

static void one_that_is_never_closed_is_abandoned(void **state)
{
    struct rig *r = *state;

    open_bundle(r, "b");
    assert_int_equal(add_part(r, "b"), HF_OK);
    r->now_ms = info(r)->expires_at;
    (void)rig_fire_due(r);
    assert_int_equal(info(r)->state, BUNDLE_ABANDONED);
    assert_int_equal(final_job(r)->state, JOB_EXPIRED);
    assert_int_equal(close_bundle(r, "b", slice_text("late")), HF_E_BUNDLE_ENDED);
    r->now_ms += DAY_MS;
    (void)rig_fire_due(r);
    settle_next(r, "parts", SETTLE_ACK);
    assert_int_equal(sent_finals(r), 0);
}

static void the_parts_of_a_discarded_queue_are_removed(void **state)
{
    struct rig *r = *state;
    const struct op_request freeze = {.op = OP_FREEZE,
                                      .freeze.queue = slice_text("parts")};
    const struct op_request delete = {
        .op = OP_QUEUE_DELETE,
        .queue_delete = {.queue = slice_text("parts"), .force = true}};

    closed_with_parts(r, 3);
    assert_int_equal(rig_apply(r, &freeze)->error.status, HF_OK);
    assert_int_equal(rig_apply(r, &delete)->error.status, HF_OK);
    (void)rig_fire_due(r);
    assert_int_equal(info(r)->removed, 3);
    assert_int_equal(sent_finals(r), 1);
}

/* The last part is retried and acked while its death is still to be counted. */
static void parts_are_counted_after_the_thaw_of_their_bundle(void **state)
{
    enum { ACKED = 2 * PART_COUNTED_AT_THAW };
    struct rig *r = *state;
    const struct op_request freeze = {.op = OP_FREEZE,
                                      .freeze.queue = slice_text("last")};
    const struct op_request thaw = {.op = OP_THAW, .thaw.queue = slice_text("last")};
    const struct op_request kick = {.op = OP_KICK,
                                    .kick = {.queue = slice_text("parts"), .count = 1}};

    closed_with_parts(r, ACKED + 1);
    assert_int_equal(rig_apply(r, &freeze)->error.status, HF_OK);
    assert_int_equal(add_part(r, "b"), HF_E_FROZEN);
    for (int i = 0; i < ACKED; i++) {
        settle_next(r, "parts", SETTLE_ACK);
    }
    settle_next(r, "parts", SETTLE_PARK);
    assert_int_equal(rig_apply(r, &thaw)->error.status, HF_OK);
    assert_int_equal(info(r)->succeeded, PART_COUNTED_AT_THAW);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(rig_apply(r, &kick)->error.status, HF_OK);
    settle_next(r, "parts", SETTLE_ACK);
    assert_int_equal(sent_finals(r), 0);
    (void)rig_fire_due(r);
    assert_int_equal(info(r)->succeeded, ACKED + 1);
    assert_int_equal(info(r)->dead, 0);
    assert_int_equal(sent_finals(r), 1);
}

/* One ack of a batch completes more bundles, with larger final jobs, than an entry may send. */
static void a_fire_sends_what_the_allowance_leaves(void **state)
{
    static uint8_t body[LIMIT_TEMPLATE_BYTES];
    struct rig *r = *state;
    struct op_settle_entry acks[LIMIT_BATCH] = {0};
    const struct op_request settle = {.op = OP_SETTLE,
                                      .settle = {.queue = slice_text("parts"),
                                                 .kind = SETTLE_ACK,
                                                 .entries = acks,
                                                 .count = LIMIT_BATCH}};
    const struct op_receive_reply *got;
    char name[16];

    for (unsigned i = 0; i < LIMIT_BATCH; i++) {
        (void)snprintf(name, sizeof name, "b%u", i);
        open_bundle(r, name);
        assert_int_equal(add_part(r, name), HF_OK);
        assert_int_equal(close_bundle(r, name, slice_of(body, sizeof body)), HF_OK);
        rig_fresh(r);
    }
    got = rig_receive(r, "parts", LIMIT_BATCH);
    for (unsigned i = 0; i < LIMIT_BATCH; i++) {
        acks[i].receipt = got->messages[i].receipt;
    }
    (void)rig_apply(r, &settle);
    assert_in_range(sent_finals(r), 1, LIMIT_BATCH - 1);
    rig_checkpoint(r);
    rig_reopen(r);
    (void)rig_fire_due(r);
    assert_int_equal(sent_finals(r), LIMIT_BATCH);
}

static const struct op_send_result *send_with_id(struct rig *r, const char *bundle,
                                                 const char *id)
{
    struct op_send_entry entry = part_of(bundle);
    const struct op_request request = {
        .op = OP_SEND,
        .send = {.queue = slice_text("parts"), .entries = &entry, .count = 1}};

    entry.dedup_id = slice_text(id);
    return rig_apply(r, &request)->send.results;
}

static void a_repeated_part_is_a_duplicate_while_the_bundle_is_known(void **state)
{
    struct rig *r = *state;
    uint64_t first;

    open_bundle(r, "b");
    first = send_with_id(r, "b", "1")->id.low;
    r->now_ms += DAY_MS / 2;
    (void)rig_fire_due(r);
    assert_int_equal(send_with_id(r, "b", "1")->id.low, first);
    assert_int_equal(close_bundle(r, "b", slice_text("final")), HF_OK);
    settle_next(r, "parts", SETTLE_ACK);
    assert_true(send_with_id(r, "b", "1")->duplicate);
    assert_int_equal(send_with_id(r, "b", "2")->error.status, HF_E_BUNDLE_ENDED);
    assert_int_equal(info(r)->total, 1);
    r->now_ms += DAY_MS;
    (void)rig_fire_due(r);
    assert_int_equal(send_with_id(r, "b", "1")->error.status, HF_E_NOT_FOUND);
}

static void the_duplicate_of_another_message_counts_once_as_removed(void **state)
{
    struct rig *r = *state;

    open_bundle(r, "a");
    open_bundle(r, "b");
    assert_false(send_with_id(r, "a", "1")->duplicate);
    assert_true(send_with_id(r, "b", "1")->duplicate);
    assert_true(send_with_id(r, "b", "1")->duplicate);
    assert_int_equal(info(r)->removed, 1);
    assert_int_equal(info(r)->duplicates, 1);
}

static void the_longest_ids_are_told_apart_by_the_longest_groups(void **state)
{
    struct rig *r = *state;
    uint8_t id[LIMIT_DEDUP_ID];
    uint8_t group[LIMIT_GROUP];
    struct op_send_entry entry = part_of("b");
    const struct op_request request = {
        .op = OP_SEND,
        .send = {.queue = slice_text("parts"), .entries = &entry, .count = 1}};

    assert_int_equal(rig_set_text(r, "parts", "dedup_scope", "group"), HF_OK);
    assert_int_equal(rig_set(r, "parts", "dedup_window", 0), HF_OK);
    open_bundle(r, "b");
    entry.dedup_id = slice_of(memset(id, 'i', sizeof id), sizeof id);
    entry.group = slice_of(memset(group, 'g', sizeof group), sizeof group);
    for (unsigned i = 0; i < 4; i++) {
        group[sizeof group - 1] = (uint8_t)('0' + i % 2);
        assert_int_equal(rig_apply(r, &request)->send.results->duplicate, i >= 2);
    }
    assert_int_equal(info(r)->total, 2);
}

static void a_repeat_across_the_upgrade_is_not_taken_for_a_loss(void **state)
{
    struct rig *r = *state;

    open_bundle(r, "b");
    assert_false(send_with_id(r, "b", "1")->duplicate);
    rig_cross(r, 8);
    assert_true(send_with_id(r, "b", "1")->duplicate);
    assert_int_equal(info(r)->total, 1);
}

static void a_cancel_by_its_name_ends_it_with_its_dead_parts(void **state)
{
    struct rig *r = *state;
    struct op_request cancel = {.op = OP_MODIFY,
                                .modify = {.queue = slice_text("last"),
                                           .kind = MODIFY_CANCEL,
                                           .key = slice_text("b"),
                                           .include_ready = true}};

    closed_with_parts(r, 3);
    settle_next(r, "parts", SETTLE_REJECT);
    assert_int_equal(rig_apply(r, &cancel)->error.status, HF_E_MESSAGE_NOT_FOUND);
    rig_cross(r, 8);
    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "parts", "dead_letter", "dead"), HF_OK);
    settle_next(r, "parts", SETTLE_REJECT);
    assert_int_equal(rig_stats(r, "last")->stuck_bundles, 1);
    cancel.modify.include_ready = false;
    assert_int_equal(rig_apply(r, &cancel)->error.status, HF_E_MESSAGE_NOT_FOUND);
    cancel.modify.include_ready = true;
    assert_int_equal(rig_apply(r, &cancel)->modify.count, 1);
    (void)rig_fire_due(r);
    assert_int_equal(info(r)->removed, 3);
    assert_int_equal(rig_stats(r, "last")->stuck_bundles, 0);
    assert_int_equal(sent_finals(r), 0);
}

static void succeed(struct rig *r, struct op_request request)
{
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static void cancel_while_the_parts_are_frozen(struct rig *r)
{
    succeed(r,
            (struct op_request){.op = OP_FREEZE, .freeze.queue = slice_text("parts")});
    succeed(r, (struct op_request){.op = OP_BUNDLE_CANCEL,
                                   .bundle_cancel = {.queue = slice_text("last"),
                                                     .bundle = slice_text("b")}});
    (void)rig_fire_due(r);
}

static void thaw_the_parts(struct rig *r)
{
    succeed(r, (struct op_request){.op = OP_THAW, .thaw.queue = slice_text("parts")});
}

static void frozen_parts_never_run_after_a_cancel_even_if_it_is_forgotten(void **state)
{
    struct rig *r = *state;
    const struct op_request export = {
        .op = OP_FROZEN_EXPORT,
        .frozen_export = {.queue = slice_text("parts"), .limit = 10}};

    closed_with_parts(r, 600);
    (void)rig_send(r, "parts", "stays");
    settle_next(r, "parts", SETTLE_PARK);
    assert_int_equal(rig_receive(r, "parts", 5)->count, 5);
    cancel_while_the_parts_are_frozen(r);
    assert_int_equal(read_state(r, &export)->frozen_export.count, 1);
    r->now_ms += DAY_MS;
    (void)rig_fire_due(r);
    assert_int_equal(show(r)->error.status, HF_E_NOT_FOUND);
    thaw_the_parts(r);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(rig_receive(r, "parts", 5)->count, 0);
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "parts")->parked + rig_stats(r, "parts")->leased, 0);
    assert_int_equal(rig_receive(r, "parts", 5)->count, 1);
}

static void a_late_cancel_spares_the_job_that_has_replaced_its_part(void **state)
{
    struct rig *r = *state;
    struct op_send_entry other = {.body = slice_text("other"),
                                  .dedup_id = slice_text("1")};
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("parts"), .entries = &other, .count = 1}};

    assert_int_equal(rig_set_text(r, "parts", "dedup_mode", "replace"), HF_OK);
    open_bundle(r, "b");
    (void)send_with_id(r, "b", "1");
    (void)send_with_id(r, "b", "2");
    cancel_while_the_parts_are_frozen(r);
    thaw_the_parts(r);
    assert_true(rig_apply(r, &send)->send.results->replaced);
    (void)rig_fire_due(r);
    assert_int_equal(info(r)->removed, 2);
    assert_int_equal(rig_stats(r, "parts")->ready, 1);
}

/* The teardown would find a record that is left. */
static void late_cancels_go_with_their_queue(void **state)
{
    struct rig *r = *state;

    closed_with_parts(r, 3);
    cancel_while_the_parts_are_frozen(r);
    succeed(r, (struct op_request){
                   .op = OP_QUEUE_DELETE,
                   .queue_delete = {.queue = slice_text("parts"), .force = true}});
    (void)rig_fire_due(r);
    assert_int_equal(info(r)->removed, 3);
}

int main(void)
{
#define TEST(name)           cmocka_unit_test_setup_teardown(name, setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(a_part_that_a_gap_parks_counts_as_removed),
        TEST(the_last_ack_sends_the_final_job),
        TEST(one_that_has_ended_hides_no_later_job_with_its_key),
        TEST(a_part_adds_another_with_its_ack),
        TEST(a_dead_part_holds_it_back_until_it_is_retried),
        TEST(a_full_queue_takes_the_final_job),
        TEST(a_cancel_removes_waiting_and_running_parts),
        TEST(one_that_is_never_closed_is_abandoned),
        TEST(the_parts_of_a_discarded_queue_are_removed),
        TEST(parts_are_counted_after_the_thaw_of_their_bundle),
        TEST(a_fire_sends_what_the_allowance_leaves),
        TEST(a_repeated_part_is_a_duplicate_while_the_bundle_is_known),
        TEST(the_duplicate_of_another_message_counts_once_as_removed),
        TEST(the_longest_ids_are_told_apart_by_the_longest_groups),
        FROM_LEVEL(7, a_repeat_across_the_upgrade_is_not_taken_for_a_loss),
        FROM_LEVEL(7, a_cancel_by_its_name_ends_it_with_its_dead_parts),
        TEST(frozen_parts_never_run_after_a_cancel_even_if_it_is_forgotten),
        TEST(a_late_cancel_spares_the_job_that_has_replaced_its_part),
        TEST(late_cancels_go_with_their_queue),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
