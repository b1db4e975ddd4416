/* test_idle_step.c: a step that is answered as a read writes nothing, and gives what the log would. */
#include "raftlog/machine/state.h"
#include "tests/unit/raftlog/queue_rig.h"

#define HOUR_MS 3600000LL
#define BATCHES 20U

/* Delayed messages and ready ones, of which two each have the tag and the group `rare`. */
static void fill(struct rig *r)
{
    for (uint32_t batch = 0; batch < 2 * BATCHES; batch++) {
        struct op_send_entry entries[LIMIT_BATCH];
        const struct op_request send = {.op = OP_SEND,
                                        .send = {.queue = slice_text("q"),
                                                 .entries = entries,
                                                 .count = LIMIT_BATCH}};

        for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
            const struct slice name =
                slice_text(i == 7 && batch % 10 == 9 ? "rare" : "usual");

            entries[i] = (struct op_send_entry){.body = slice_text("x"),
                                                .tag = name,
                                                .group = name,
                                                .delay = {batch < BATCHES, HOUR_MS}};
        }
        assert_int_equal(rig_apply(r, &send)->error.status, HF_OK);
    }
}

static bool answer(struct rig *r, const struct op_request *request,
                   struct op_reply *reply)
{
    const uint64_t writes = store_writes_total(machine_store(r->machine));

    *reply = (struct op_reply){0};
    const int64_t applied_ms = machine_cluster_ms(r->machine);
    const bool is_answered =
        machine_answer_step(r->machine, request, r->now_ms, &r->arena, reply);

    assert_int_equal(machine_cluster_ms(r->machine), applied_ms);
    assert_int_equal(store_writes_total(machine_store(r->machine)), writes);
    return is_answered;
}

/* Take each further step both ways. `cursor` is in the request. */
static void purge_rare(struct rig *r, const struct op_request *request,
                       struct slice *cursor)
{
    struct op_count_reply logged = rig_apply(r, request)->count;
    uint64_t removed = logged.count;
    uint32_t idle_steps = 0;
    uint8_t copy[LIMIT_CURSOR];

    while (logged.more) {
        struct op_reply read;

        *cursor = slice_of(memcpy(copy, logged.cursor.data, logged.cursor.len),
                           logged.cursor.len);
        const bool is_idle = answer(r, request, &read);

        logged = rig_apply(r, request)->count;
        assert_int_equal(is_idle, logged.count == 0);
        if (is_idle) {
            assert_int_equal(read.count.more, logged.more);
            assert_true(slice_equal(read.count.cursor, logged.cursor));
        }
        idle_steps += is_idle;
        removed += logged.count;
    }
    assert_true(idle_steps > 0);
    assert_int_equal(removed, 4);
}

static void a_purge_by_group_is_idle_exactly_if_it_removes_nothing(void **state)
{
    struct op_request purge = {
        .op = OP_QUEUE_PURGE_GROUP,
        .queue_purge_group = {.queue = slice_text("q"), .group = slice_text("rare")}};

    fill(*state);
    purge_rare(*state, &purge, &purge.queue_purge_group.cursor);
}

static void so_is_a_purge_by_tag(void **state)
{
    struct op_request purge = {
        .op = OP_QUEUE_PURGE,
        .queue_purge = {.queue = slice_text("q"), .tag = slice_text("rare")}};

    fill(*state);
    purge_rare(*state, &purge, &purge.queue_purge.cursor);
}

static struct op_redrive_info count_move(struct rig *r)
{
    struct op_request move = {.op = OP_REDRIVE_START,
                              .redrive_start = {.queue = slice_text("q"),
                                                .target = slice_text("p"),
                                                .whole = true,
                                                .dry_run = true,
                                                .in_steps = true}};
    struct op_reply reply;

    do {
        assert_true(answer(r, &move, &reply));
        assert_int_equal(reply.error.status, HF_OK);
        move.redrive_start.cursor = reply.redrive_list.cursor;
    } while (reply.redrive_list.cursor.len > 0);
    assert_int_equal(reply.redrive_list.redrives[0].state, REDRIVE_DONE);
    return reply.redrive_list.redrives[0];
}

static void a_dry_run_neither_counts_nor_sweeps_what_was_purged(void **state)
{
    const struct op_request purge = {.op = OP_QUEUE_PURGE,
                                     .queue_purge.queue = slice_text("q")};
    struct rig *r = *state;

    fill(r);
    assert_int_equal(count_move(r).matched, 2 * BATCHES * LIMIT_BATCH);
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    (void)send_one(r, "q", (struct op_send_entry){.body = slice_text("new")});
    assert_int_equal(count_move(r).matched, 1);
}

/* Each message takes a seek for every tag of the filter, whether it is counted or not. */
static void a_dry_run_with_many_tags_passes_few_purged_messages_in_a_step(void **state)
{
    const struct op_request purge = {.op = OP_QUEUE_PURGE,
                                     .queue_purge.queue = slice_text("q")};
    struct op_request redrive = {
        .op = OP_REDRIVE_START,
        .redrive_start = {.queue = slice_text("q"), .dry_run = true, .in_steps = true}};
    char filter[LIMIT_FILTER];
    struct rig *r = *state;
    struct op_reply reply;

    for (size_t i = 0; i < sizeof filter; i++) {
        filter[i] = "a||"[i % 3];
    }
    redrive.redrive_start.filter = slice_of(filter, sizeof filter);
    for (uint32_t i = 0; i < 100; i++) {
        (void)send_one(
            r, "q",
            (struct op_send_entry){.body = slice_text("x"), .tag = slice_text("a")});
    }
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    assert_true(answer(r, &redrive, &reply));
    assert_int_equal(reply.error.status, HF_OK);
    assert_int_not_equal(reply.redrive_list.cursor.len, 0);
}

static void a_dry_run_sees_the_time_that_has_passed_since_the_last_entry(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "p", "retention", HOUR_MS), HF_OK);
    (void)send_one(r, "q", (struct op_send_entry){.body = slice_text("x")});
    assert_int_equal(count_move(r).failed, 0);
    r->now_ms += HOUR_MS + 1;
    assert_int_equal(count_move(r).failed, 1);
}

static void a_dry_run_rejects_a_foreign_cursor(void **state)
{
    uint8_t rules_of_a_move[49] = {2};
    struct op_request redrive = {
        .op = OP_REDRIVE_START,
        .redrive_start = {.queue = slice_text("q"), .dry_run = true, .in_steps = true}};
    const struct slice cursors[] = {slice_text("short"),
                                    slice_of(rules_of_a_move, sizeof rules_of_a_move)};
    struct op_reply reply;

    for (size_t i = 0; i < sizeof cursors / sizeof cursors[0]; i++) {
        redrive.redrive_start.cursor = cursors[i];
        assert_true(answer(*state, &redrive, &reply));
        assert_int_equal(reply.error.status, HF_E_INVALID_ARGUMENT);
    }
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup_q_and_p, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(a_purge_by_group_is_idle_exactly_if_it_removes_nothing),
        TEST(so_is_a_purge_by_tag),
        TEST(a_dry_run_neither_counts_nor_sweeps_what_was_purged),
        TEST(a_dry_run_with_many_tags_passes_few_purged_messages_in_a_step),
        TEST(a_dry_run_sees_the_time_that_has_passed_since_the_last_entry),
        TEST(a_dry_run_rejects_a_foreign_cursor),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
