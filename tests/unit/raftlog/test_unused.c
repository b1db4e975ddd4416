/* test_unused.c: which unused queues may go. The model draws more cases. */
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static uint64_t mark(struct rig *r)
{
    struct machine_queue q;
    struct machine_use use;

    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    assert_true(machine_queue_use(r->machine, q.number, &use));
    return use.mark;
}

static int delete_at(struct rig *r, uint64_t seen)
{
    const struct op_request request = {.op = OP_QUEUE_DELETE,
                                       .queue_delete = {slice_text("q"), true, seen}};

    return rig_apply(r, &request)->error.status;
}

static int make(struct rig *r)
{
    return rig_create_with(r, "q", "delete_unused_after", 1000, NULL);
}

static void a_use_that_overtakes_the_deletion_keeps_the_queue(void **state)
{
    struct rig *r = *state;
    uint64_t first;
    uint64_t seen;

    assert_int_equal(make(r), HF_E_INVALID_ARGUMENT);
    rig_level(r, 2);
    make(r);
    first = mark(r);
    make(r);
    assert_int_equal(delete_at(r, first), HF_E_IN_USE);
    seen = mark(r);
    rig_send(r, "q", "work");
    assert_int_equal(delete_at(r, seen), HF_E_IN_USE);
    rig_settle(r, "q", SETTLE_ACK, rig_receive(r, "q", 1)->messages[0].receipt, -1);
    assert_int_equal(delete_at(r, seen), HF_E_IN_USE);
    assert_int_not_equal(mark(r), 0);
    assert_int_equal(delete_at(r, mark(r)), HF_OK);
    make(r);
    assert_int_equal(delete_at(r, first), HF_E_IN_USE);
}

static void messages_go_only_when_asked_and_never_from_a_consumer(void **state)
{
    struct rig *r = *state;

    rig_level(r, 2);
    make(r);
    assert_int_equal(rig_set(r, "q", "delete_unused_after", 999),
                     HF_E_INVALID_ARGUMENT);
    rig_send(r, "q", "work");
    assert_int_equal(mark(r), 0);
    rig_set_text(r, "q", "delete_unused", "with_messages");
    rig_create(r, "source");
    rig_set_text(r, "source", "dead_letter", "q");
    assert_int_equal(mark(r), 0);
    rig_set_text(r, "source", "dead_letter", "");
    assert_int_not_equal(mark(r), 0);
    rig_receive(r, "q", 1);
    assert_int_equal(mark(r), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_use_that_overtakes_the_deletion_keeps_the_queue),
        TEST(messages_go_only_when_asked_and_never_from_a_consumer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
