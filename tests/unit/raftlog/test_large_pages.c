/* test_large_pages.c: lists of large items end their pages within the memory of a request. */
#include "broker/daemon/request/dispatch_inside.h"
#include "proto/pack.h"
#include "tests/unit/raftlog/queue_rig.h"

#include <stdio.h>

static const uint8_t zeros[LIMIT_MESSAGE_BYTES];

/* The arena is gone afterwards, so only the counts of the result are usable. */
static struct op_reply first_page(struct rig *r, struct op_request request)
{
    struct op_reply reply = {0};
    struct arena arena;

    arena_init(&arena, DISPATCH_ARENA_BYTES);
    machine_read(r->machine, &request, r->now_ms, &arena, &reply);
    arena_done(&arena);
    assert_int_equal(reply.error.status, HF_OK);
    return reply;
}

static void the_largest_messages_are_listed_one_at_a_time(void **state)
{
    struct rig *r = *state;
    const struct slice q = slice_text("q");
    const struct op_request lists[] = {
        {.op = OP_PEEK, .peek = {.queue = q, .state = MESSAGE_PARKED, .limit = 10}},
        {.op = OP_GET, .get = {.queue = q, .key = slice_text("k"), .limit = 10}}};
    const struct op_request failed = {.op = OP_FAILED_LIST,
                                      .failed_list = {.queue = q, .limit = 10}};
    const struct op_send_entry e = {.body = slice_of(zeros, sizeof zeros - 64),
                                    .keys = slice_text("\x91\xa1k")};

    assert_int_equal(rig_set(r, "q", "max_message_bytes", sizeof zeros), HF_OK);
    for (int i = 0; i < 2; i++) {
        (void)send_one(r, "q", e);
        (void)rig_settle(r, "q", SETTLE_REJECT,
                         rig_receive(r, "q", 1)->messages[0].receipt, -1);
    }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const struct op_receive_reply page = first_page(r, lists[i]).receive;

        assert_int_equal(page.count, 1);
        assert_true(page.cursor.len > 0);
    }
    assert_int_equal(first_page(r, failed).failed_list.count, 1);
    assert_true(first_page(r, failed).failed_list.cursor.len > 0);
}

static void grouped_and_other_ready_messages_share_a_page(void **state)
{
    struct rig *r = *state;
    struct op_request peek = {
        .op = OP_PEEK,
        .peek = {.queue = slice_text("q"), .state = MESSAGE_READY, .limit = 10}};
    struct op_send_entry e = {.body = slice_of(zeros, sizeof zeros - 64)};
    struct op_reply first = {0};

    assert_int_equal(rig_set(r, "q", "max_message_bytes", sizeof zeros), HF_OK);
    (void)send_one(r, "q", e);
    e.group = slice_text("g");
    (void)send_one(r, "q", e);
    machine_read(r->machine, &peek, r->now_ms, &r->arena, &first);
    assert_int_equal(first.receive.count, 1);
    peek.peek.cursor = first.receive.cursor;
    assert_int_equal(first_page(r, peek).receive.count, 1);
    assert_int_equal(first_page(r, peek).receive.cursor.len, 0);
}

static void the_attributes_of_recurring_rules_count(void **state)
{
    enum { RULES = 300, VALUE_BYTES = 30000 };
    struct rig *r = *state;
    struct op_send_entry job = {.body = slice_text("j")};
    struct op_request set = {.op = OP_RECUR_SET,
                             .recur_set = {.queue = slice_text("q"),
                                           .template = &job,
                                           .every_ms = 3600000,
                                           .catch_up = CATCH_UP_ONE,
                                           .overlap = OVERLAP_SKIP}};
    const struct op_request list = {
        .op = OP_RECUR_LIST, .recur_list = {.queue = slice_text("q"), .limit = RULES}};
    struct op_buffer b = {0};
    char key[16];

    pack_map(&b, 1);
    pack_text(&b, slice_text("a"));
    pack_bytes(&b, slice_of(zeros, VALUE_BYTES));
    job.attributes = slice_of(b.data, b.len);
    for (int i = 0; i < RULES; i++) {
        (void)snprintf(key, sizeof key, "%d", i);
        set.recur_set.key = slice_text(key);
        assert_int_equal(rig_apply(r, &set)->error.status, HF_OK);
    }
    op_buffer_done(&b);
    assert_in_range(first_page(r, list).recur_list.count, 1,
                    LIMIT_BATCH_BYTES / VALUE_BYTES + 1);
    assert_true(first_page(r, list).recur_list.more);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_q, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_largest_messages_are_listed_one_at_a_time),
        TEST(grouped_and_other_ready_messages_share_a_page),
        TEST(the_attributes_of_recurring_rules_count),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
