/* test_ensure.c: what an `ensure` with `update` does to a queue that exists. */
#include "tests/unit/raftlog/queue_rig.h"

static struct op_error *apply_create(struct rig *r, struct op_queue_create op)
{
    op.queue = slice_text("q");
    op.ensure = true;
    return &rig_apply(r,
                      &(struct op_request){.op = OP_QUEUE_CREATE, .queue_create = op})
                ->error;
}

static struct op_error *ensure(struct rig *r, struct slice attributes)
{
    return apply_create(
        r, (struct op_queue_create){.attributes = attributes, .update = true});
}

/* `pair` is a map of one attribute. */
static bool has(struct rig *r, struct slice pair)
{
    const struct slice all = rig_stats(r, "q")->attributes;

    return memmem(all.data, all.len, pair.data + 1, pair.len - 1) != NULL;
}

static void expect_set(struct rig *r, struct slice pair)
{
    assert_int_equal(ensure(r, pair)->status, HF_OK);
    assert_true(has(r, pair));
}

static void expect_refused(struct rig *r, struct slice pair, const char *name)
{
    const struct op_error *error = ensure(r, pair);

    assert_int_equal(error->status, HF_E_FORCE_REQUIRED);
    assert_true(slice_equal(error->element, slice_text(name)));
    assert_false(has(r, pair));
}

static void it_sets_only_what_it_names(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "lease", 5000), HF_OK);
    rig_send(r, "q", "x");
    expect_set(r, rig_attribute(r, "max_failures", 3));
    assert_true(has(r, rig_attribute(r, "lease", 5000)));
    assert_int_equal(ensure(r, rig_attribute(r, "max_failure", 3))->status,
                     HF_E_INVALID_ARGUMENT);
}

/* Programs of release 0.9.0, and the adapters, send their own defaults in this way. */
static void without_update_it_changes_nothing(void **state)
{
    struct rig *r = *state;
    const struct slice pair = rig_attribute(r, "max_failures", 20);

    assert_int_equal(
        apply_create(r, (struct op_queue_create){.attributes = pair})->status, HF_OK);
    assert_false(has(r, pair));
}

static void one_that_was_admitted_as_no_change_makes_none(void **state)
{
    struct rig *r = *state;
    const struct op_queue_create op = {.attributes =
                                           rig_attribute(r, "max_failures", 3),
                                       .update = true,
                                       .existed = true};

    assert_int_equal(apply_create(r, op)->status, HF_E_CONFLICT);
    assert_false(has(r, op.attributes));
}

static void an_overriding_policy_prevails(void **state)
{
    struct rig *r = *state;
    const struct op_request policy = {
        .op = OP_POLICY_SET,
        .policy_set = {.pattern = slice_text("q*"),
                       .attributes = rig_attribute(r, "max_failures", 7),
                       .override = true}};

    assert_int_equal(rig_apply(r, &policy)->error.status, HF_OK);
    assert_int_equal(ensure(r, rig_attribute(r, "max_failures", 3))->status, HF_OK);
    assert_true(has(r, rig_attribute(r, "max_failures", 7)));
}

static void it_lets_no_waiting_message_be_deleted(void **state)
{
    struct rig *r = *state;

    expect_set(r, rig_attribute(r, "retention", 3600000));
    expect_set(r, rig_attribute_text(r, "on_expire", "dead_letter"));
    rig_send(r, "q", "x");
    rig_send(r, "q", "x");
    expect_refused(r, rig_attribute_text(r, "on_expire", "delete"), "on_expire");
    expect_set(r, rig_attribute(r, "retention", 0));
    expect_set(r, rig_attribute_text(r, "on_expire", "delete"));
    expect_refused(r, rig_attribute(r, "retention", 60000), "retention");
    expect_set(r, rig_attribute(r, "max_messages", 2));
    expect_refused(r, rig_attribute_text(r, "on_full", "delete_oldest"), "on_full");
    assert_int_equal(rig_set_text(r, "q", "on_full", "delete_oldest"), HF_OK);
    expect_refused(r, rig_attribute(r, "max_messages", 1), "max_messages");
    expect_refused(r, rig_attribute(r, "max_bytes", 1), "max_bytes");
    expect_set(r, rig_attribute(r, "delete_unused_after", 2000));
    expect_refused(r, rig_attribute_text(r, "delete_unused", "with_messages"),
                   "delete_unused");
    assert_int_equal(rig_set_text(r, "q", "delete_unused", "with_messages"), HF_OK);
    expect_refused(r, rig_attribute(r, "delete_unused_after", 1000),
                   "delete_unused_after");
}

static void it_lets_no_finished_job_be_deleted(void **state)
{
    struct rig *r = *state;

    expect_set(r, rig_attribute(r, "keep_finished", 7200000));
    expect_set(r, rig_attribute(r, "keep_finished", 3600000));
    expect_set(r, rig_attribute(r, "retain_acked", 3600000));
    rig_send(r, "q", "xx");
    assert_int_equal(
        rig_settle(r, "q", SETTLE_ACK, take_next(r, "q"), -1)->error.status, HF_OK);
    expect_refused(r, rig_attribute(r, "retain_acked", 1), "retain_acked");
    expect_refused(r, rig_attribute(r, "retain_acked_bytes", 1), "retain_acked_bytes");
    expect_refused(r, rig_attribute_text(r, "retain_acked_low_disk", "delete"),
                   "retain_acked_low_disk");
    assert_int_equal(rig_set(r, "q", "retain_acked", 0), HF_OK);
    expect_refused(r, rig_attribute(r, "keep_finished", 0), "keep_finished");
    expect_set(r, rig_attribute(r, "keep_finished", 7200000));
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup_q, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(it_sets_only_what_it_names),
        T(without_update_it_changes_nothing),
        T(one_that_was_admitted_as_no_change_makes_none),
        T(an_overriding_policy_prevails),
        T(it_lets_no_waiting_message_be_deleted),
        T(it_lets_no_finished_job_be_deleted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
