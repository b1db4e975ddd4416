/* test_entry.c: an entry is applied in steps, and a checkpoint can fall between two of them. */
#include "tests/unit/raftlog/cost_rig.h"

#define COMMANDS 5U

static struct entry_builder builder;
static uint32_t outcomes;

static void count_outcome(void *ctx, uint32_t command, const struct op_reply *reply)
{
    (void)ctx;
    assert_int_equal(command, outcomes++);
    assert_int_equal(reply->error.status, HF_OK);
}

/* A machine whose steps end after each command. */
static int setup(void **state)
{
    struct rig *r;

    if (setup_q(state) != 0) {
        return -1;
    }
    r = *state;
    rig_checkpoint(r);
    r->config.step_size = 1;
    rig_reopen(r);
    outcomes = 0;
    return 0;
}

static int teardown(void **state)
{
    op_buffer_done(&builder.buffer);
    builder = (struct entry_builder){0};
    return rig_teardown(state);
}

static struct slice entry_of_sends(const struct rig *r, struct slice body)
{
    struct op_send_entry message = {.body = body};

    entry_reset(&builder);
    for (uint32_t i = 0; i < COMMANDS; i++) {
        add_request(&builder, &(struct op_request){.op = OP_SEND,
                                                   .send = {.queue = slice_text("q"),
                                                            .entries = &message,
                                                            .count = 1}});
    }
    return sealed(r, &builder);
}

static void step(struct rig *r, uint64_t index, struct slice entry)
{
    assert_int_equal(
        machine_apply_step(r->machine, index, 2, entry, count_outcome, NULL), HF_OK);
}

static uint64_t digest_in_one_step(struct slice entry)
{
    struct rig whole;
    uint64_t digest;

    rig_open(&whole);
    assert_int_equal(rig_create(&whole, "q"), HF_OK);
    outcomes = 0;
    step(&whole, whole.index + 1, entry);
    assert_int_equal(outcomes, COMMANDS);
    whole.index++;
    digest = rig_digest(&whole);
    rig_done(&whole);
    return digest;
}

static void an_entry_counts_as_applied_after_its_last_step(void **state)
{
    struct rig *r = *state;
    const struct slice entry = entry_of_sends(r, slice_text("x"));
    const uint64_t index = r->index + 1;

    for (uint32_t done = 1; done < COMMANDS; done++) {
        step(r, index, entry);
        assert_int_equal(outcomes, done);
        assert_true(machine_is_in_entry(r->machine));
        assert_int_equal(machine_applied(r->machine), index - 1);
        assert_int_equal(machine_applied_term(r->machine), 1);
        assert_int_equal(machine_stamp(r->machine).index, index);
        expect_state(r, "q", done, 0, 0, 0);
    }
    step(r, index, entry);
    assert_false(machine_is_in_entry(r->machine));
    assert_int_equal(machine_applied(r->machine), index);
    r->index = index;
    assert_int_equal(rig_digest(r), digest_in_one_step(entry));
}

static void a_start_continues_after_the_commands_of_the_checkpoint(void **state)
{
    struct rig *r = *state;
    const struct slice entry = entry_of_sends(r, slice_text("x"));
    const uint64_t index = r->index + 1;

    step(r, index, entry);
    step(r, index, entry);
    rig_checkpoint(r);
    step(r, index, entry);
    rig_reopen(r);
    assert_true(machine_is_in_entry(r->machine));
    assert_int_equal(machine_durable(r->machine), index - 1);
    expect_state(r, "q", 2, 0, 0, 0);
    outcomes = 2;
    assert_int_equal(machine_apply(r->machine, index, 2, entry, count_outcome, NULL),
                     HF_OK);
    assert_int_equal(outcomes, COMMANDS);
    r->index = index;
    assert_int_equal(rig_digest(r), digest_in_one_step(entry));
}

static void an_unfinished_entry_cannot_become_another_one(void **state)
{
    struct rig *r = *state;
    const struct slice entry = entry_of_sends(r, slice_text("x"));

    step(r, r->index + 1, entry);
    assert_int_equal(machine_apply(r->machine, r->index + 1, 3, entry, NULL, NULL),
                     HF_E_CORRUPT);
}

static void half_an_entry_is_neither_exported_nor_compared(void **state)
{
    struct rig *r = *state;
    struct export *export;
    struct digest *digest;

    step(r, r->index + 1, entry_of_sends(r, slice_text("x")));
    assert_int_equal(machine_export_begin(r->machine, &export), HF_E_CONFLICT);
    assert_int_equal(machine_digest_begin(r->machine, &digest), HF_E_CONFLICT);
}

static void an_abandoned_entry_keeps_what_was_applied(void **state)
{
    struct rig *r = *state;

    step(r, r->index + 1, entry_of_sends(r, slice_text("x")));
    machine_abandon_entry(r->machine);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_false(machine_is_in_entry(r->machine));
    (void)rig_send(r, "q", "next");
    expect_state(r, "q", 2, 0, 0, 0);
    rig_verify(r);
}

/* A session may be checked between two steps, and must still notice the second change. */
static void each_change_of_users_in_an_entry_is_noticed(void **state)
{
    struct rig *r = *state;
    const struct op_request request = {.op = OP_USER_SET,
                                       .user_set.user = slice_text("u")};
    const struct op_request removal = {.op = OP_USER_REMOVE,
                                       .user_remove.user = slice_text("u")};
    struct slice entry;
    uint64_t changed;

    add_request(&builder, &request);
    add_request(&builder, &removal);
    entry = sealed(r, &builder);
    step(r, r->index + 1, entry);
    changed = machine_users_changed(r->machine);
    step(r, r->index + 1, entry);
    assert_int_not_equal(machine_users_changed(r->machine), changed);
}

static void large_messages_end_a_step_of_the_usual_size(void **state)
{
    struct rig *r = *state;

    r->config.step_size = 0;
    rig_reopen(r);
    assert_int_equal(rig_set(r, "q", "max_message_bytes", LIMIT_MESSAGE_BYTES), HF_OK);
    step(r, r->index + 1, entry_of_sends(r, large_body(LIMIT_MESSAGE_BYTES, 'a')));
    assert_in_range(outcomes, 1, 2);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(an_entry_counts_as_applied_after_its_last_step),
        TEST(a_start_continues_after_the_commands_of_the_checkpoint),
        TEST(an_unfinished_entry_cannot_become_another_one),
        TEST(half_an_entry_is_neither_exported_nor_compared),
        TEST(an_abandoned_entry_keeps_what_was_applied),
        TEST(each_change_of_users_in_an_entry_is_noticed),
        TEST(large_messages_end_a_step_of_the_usual_size),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
