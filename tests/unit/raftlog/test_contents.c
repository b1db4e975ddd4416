/* test_contents.c: what a queue holds, by state and priority. */
#include "proto/limits.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct slice start;

static struct op_reply step(struct rig *r, const char *queue, enum message_state state,
                            struct slice cursor)
{
    const struct op_request request = {
        .op = OP_QUEUE_CONTENTS, .queue_contents = {slice_text(queue), state, cursor}};
    struct op_reply reply = {0};

    machine_read(r->machine, &request, r->now_ms, &r->arena, &reply);
    return reply;
}

static void holds(struct rig *r, enum message_state state, const char *expected)
{
    struct op_reply reply = step(r, "q", state, start);
    const char *text = "";

    assert_int_equal(reply.error.status, HF_OK);
    assert_null(reply.queue_contents.cursor.data);
    for (uint32_t i = 0; i < reply.queue_contents.count; i++) {
        const struct op_priority_count *p = &reply.queue_contents.priorities[i];

        text = arena_print(&r->arena, "%s(%u: %d, %d B, %d)", text, p->priority,
                           (int)p->count, (int)p->bytes, (int)p->received);
    }
    assert_string_equal(text, expected);
}

static void each_state_is_counted_without_purged_messages(void **state)
{
    struct rig *r = *state;

    rig_create(r, "q");
    rig_send(r, "q", "purged");
    rig_apply(r, &(struct op_request){.op = OP_QUEUE_PURGE,
                                      .queue_purge.queue = slice_text("q")});
    holds(r, MESSAGE_READY, "");
    rig_send_priority(r, "q", "a", 1);
    rig_send_priority(r, "q", "bb", 2);
    rig_send_priority(r, "q", "ccc", 2);
    rig_send_priority(r, "q", "dddd", 16);
    rig_send_priority(r, "q", "dddd", 16);
    rig_send_delayed(r, "q", "eeeee", 1000);
    rig_settle(r, "q", SETTLE_PARK, rig_receive(r, "q", 2)->messages[0].receipt, -1);
    holds(r, MESSAGE_PARKED, "(1: 1, 1 B, 1)");
    holds(r, MESSAGE_LEASED, "(2: 1, 2 B, 1)");
    holds(r, MESSAGE_READY, "(2: 1, 3 B, 0)(16: 2, 8 B, 0)");
    holds(r, MESSAGE_SCHEDULED, "(8: 1, 5 B, 0)");
}

static void a_cursor_goes_on_into_the_groups_of_its_own_queue(void **state)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = entries, .count = LIMIT_BATCH}};
    struct rig *r = *state;
    struct op_queue_contents_reply got;

    rig_create(r, "q");
    rig_create(r, "other");
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i].body = slice_text("x");
        entries[i].group = i < 8 ? slice_text("g") : start;
    }
    for (uint32_t i = 0; i <= LIMIT_CONTENTS / LIMIT_BATCH; i++) {
        rig_apply(r, &send);
        rig_fresh(r);
    }
    got = step(r, "q", MESSAGE_READY, start).queue_contents;
    assert_int_equal(got.priorities[0].count, LIMIT_CONTENTS);
    assert_int_equal(step(r, "other", MESSAGE_READY, got.cursor).error.status,
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(step(r, "q", MESSAGE_LEASED, got.cursor).error.status,
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(step(r, "none", MESSAGE_READY, start).error.status,
                     HF_E_QUEUE_NOT_FOUND);
    got = step(r, "q", MESSAGE_READY, got.cursor).queue_contents;
    assert_int_equal(got.priorities[0].count, LIMIT_BATCH);
    assert_null(got.cursor.data);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_state_is_counted_without_purged_messages),
        TEST(a_cursor_goes_on_into_the_groups_of_its_own_queue),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
