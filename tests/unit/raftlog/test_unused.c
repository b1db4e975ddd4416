/* test_unused.c: which unused queues may go. The model draws more cases. */
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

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
    rig_cross(r, 2);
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

static bool is_watched(struct rig *r, const char *queue)
{
    struct machine_queue q;

    assert_int_equal(machine_find_queue(r->machine, slice_text(queue), &q), HF_OK);
    return q.ends_unused;
}

static int make_temporary(struct rig *r)
{
    const struct op_request request = {
        .op = OP_QUEUE_CREATE,
        .queue_create = {.queue = slice_text("q"),
                         .attributes = slice_text("\x81\xa9temporary\xc3")}};

    return rig_apply(r, &request)->error.status;
}

static void a_temporary_queue_goes_only_while_empty_and_unchanged(void **state)
{
    struct rig *r = *state;
    uint64_t seen;

    assert_int_equal(make_temporary(r), HF_E_INVALID_ARGUMENT);
    rig_cross(r, 4);
    assert_int_equal(make_temporary(r), HF_OK);
    seen = mark(r);
    rig_send(r, "q", "work");
    assert_int_equal(delete_at(r, seen), HF_E_IN_USE);
    rig_settle(r, "q", SETTLE_ACK, rig_receive(r, "q", 1)->messages[0].receipt, -1);
    assert_int_not_equal(mark(r), 0);
    assert_int_equal(delete_at(r, mark(r)), HF_OK);
    make_temporary(r);
    seen = mark(r);
    rig_set(r, "q", "max_failures", 3);
    assert_int_equal(delete_at(r, seen), HF_E_IN_USE);
    assert_false(is_watched(r, "q"));
}

static void a_tube_from_below_level_4_is_temporary_from_then_on(void **state)
{
    static const char *const names[] = {"q", "default", "changed", "kept"};
    const int64_t tube_bytes = (1 << 20) + 4096;
    struct rig *r = *state;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        rig_create_with(r, names[i], "max_message_bytes", tube_bytes, NULL);
    }
    rig_set(r, "changed", "max_failures", 1);
    rig_set(r, "changed", "max_failures", 0);
    assert_int_equal(mark(r), 0);
    rig_cross(r, 4);
    rig_create_with(r, "native", "max_message_bytes", tube_bytes, NULL);
    rig_set(r, "kept", "max_failures", 0);
    assert_false(is_watched(r, "kept"));
    assert_false(is_watched(r, "default"));
    assert_false(is_watched(r, "changed"));
    assert_false(is_watched(r, "native"));
    assert_int_not_equal(mark(r), 0);
    assert_int_equal(delete_at(r, mark(r)), HF_OK);
}

static uint32_t holders(struct rig *r, uint64_t id, const char *prefix)
{
    const struct op_request request = {
        .op = OP_QUEUE_LIST,
        .queue_list = {
            .prefix = slice_text(prefix), .limit = 10, .has_id = true, .id.low = id}};
    struct op_reply reply = {.op = OP_QUEUE_LIST};

    machine_read(r->machine, &request, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return reply.queue_list.count;
}

static void a_list_by_id_has_only_the_queue_that_holds_the_message(void **state)
{
    struct rig *r = *state;
    struct op_message m;

    rig_create(r, "dead");
    rig_create_with(r, "q", "max_failures", 1, NULL);
    rig_set_text(r, "q", "dead_letter", "dead");
    rig_send(r, "q", "work");
    m = rig_receive(r, "q", 1)->messages[0];
    assert_int_equal(holders(r, m.id.low, ""), 1);
    assert_int_equal(holders(r, m.id.low, "q"), 1);
    assert_int_equal(holders(r, m.id.low, "d"), 0);
    assert_int_equal(holders(r, m.id.low + 1, ""), 0);
    rig_settle(r, "q", SETTLE_FAIL, m.receipt, -1);
    assert_int_equal(holders(r, m.id.low, "q"), 0);
    assert_int_equal(holders(r, m.id.low, "d"), 1);
}

#define TEST(name)           cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        FROM_LEVEL(1, a_use_that_overtakes_the_deletion_keeps_the_queue),
        TEST(messages_go_only_when_asked_and_never_from_a_consumer),
        FROM_LEVEL(3, a_temporary_queue_goes_only_while_empty_and_unchanged),
        FROM_LEVEL(3, a_tube_from_below_level_4_is_temporary_from_then_on),
        TEST(a_list_by_id_has_only_the_queue_that_holds_the_message),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
