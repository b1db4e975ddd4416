/* test_displace.c: full queues that make room. The model draws more cases. */
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

static void make(struct rig *r, const char *queue, const char *limit, int value,
                 const char *on_full)
{
    assert_int_equal(rig_create_with(r, queue, limit, value, NULL), HF_OK);
    assert_int_equal(rig_set_text(r, queue, "on_full", on_full), HF_OK);
}

static int send_bytes(struct rig *r, uint32_t bytes)
{
    struct op_send_entry entry = {.body = slice_of(arena_get(&r->arena, bytes), bytes)};
    const struct op_request request = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = &entry, .count = 1}};
    struct op_error error;

    assert_int_equal(machine_check(r->machine, &request, &error), HF_OK);
    return rig_apply(r, &request)->send.results[0].error.status;
}

static void the_oldest_ready_one_goes_whatever_its_priority(void **state)
{
    struct rig *r = *state;
    uint64_t oldest;

    make(r, "q", "max_messages", 4, "dead_letter_oldest");
    rig_send(r, "q", "leased");
    rig_receive(r, "q", 1);
    rig_send_delayed(r, "q", "scheduled", 5000);
    oldest = rig_send_priority(r, "q", "old", 16);
    rig_send_priority(r, "q", "young", 1);
    assert_int_equal(send_bytes(r, 1), HF_E_QUEUE_FULL); /* it has nowhere to go */
    rig_create_with(r, "dead", "max_messages", 1, NULL);
    rig_set_text(r, "q", "dead_letter", "dead");
    assert_int_equal(send_bytes(r, 1), HF_OK);
    assert_int_equal(rig_peek(r, "dead", MESSAGE_READY, 1)->messages[0].id.low, oldest);
    assert_int_equal(send_bytes(r, 1), HF_E_QUEUE_FULL);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(rig_stats(r, "q")->displaced, 1);
}

static void a_send_displaces_what_it_needs_or_nothing(void **state)
{
    struct rig *r = *state;

    make(r, "q", "max_bytes", 2000, "delete_oldest");
    for (int i = 0; i < 2000; i++) {
        rig_send(r, "q", "x");
    }
    assert_int_equal(send_bytes(r, LIMIT_DISPLACED + 1), HF_E_QUEUE_FULL);
    assert_int_equal(rig_stats(r, "q")->ready, 2000);
    assert_int_equal(send_bytes(r, LIMIT_DISPLACED), HF_OK);
    rig_set(r, "q", "max_bytes", 10);
    assert_int_equal(send_bytes(r, 3), HF_OK);
    assert_int_equal(rig_stats(r, "q")->displaced, LIMIT_DISPLACED + 3);
}

static void from_level_6_on_a_send_can_empty_a_short_queue(void **state)
{
    struct rig *r = *state;

    make(r, "q", "max_bytes", 2000, "delete_oldest");
    for (int i = 0; i < 2000; i++) {
        rig_send(r, "q", "x");
    }
    rig_set(r, "q", "max_messages", 16384);
    assert_int_equal(send_bytes(r, 2000), HF_E_QUEUE_FULL);
    rig_cross(r, 6);
    rig_set(r, "q", "max_messages", 16385);
    assert_int_equal(send_bytes(r, 2000), HF_E_QUEUE_FULL);
    rig_set(r, "q", "max_messages", 16384);
    assert_int_equal(send_bytes(r, 2000), HF_OK);
    (void)rig_fire_due(r); /* From level 7 on, FIREs displace most of them. */
    assert_int_equal(rig_stats(r, "q")->displaced, 2000);
}

static void a_publish_loses_nothing_when_queues_share_their_last_room(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x")};
    struct slice topic = slice_text("t");
    const struct op_request publish = {
        .op = OP_PUBLISH, .publish = {.topic = topic, .entries = &entry, .count = 1}};

    rig_create_with(r, "dead", "max_messages", 1, NULL);
    rig_apply(r,
              &(struct op_request){.op = OP_TOPIC_CREATE, .topic_create.topic = topic});
    for (int i = 0; i < 2; i++) {
        const char *name = i == 0 ? "a" : "b";

        make(r, name, "max_messages", 1, "dead_letter_oldest");
        rig_set_text(r, name, "dead_letter", "dead");
        rig_send(r, name, "old");
        rig_apply(r,
                  &(struct op_request){
                      .op = OP_TOPIC_SUBSCRIBE,
                      .topic_subscribe = {.topic = topic, .queue = slice_text(name)}});
    }
    assert_int_equal(rig_apply(r, &publish)->publish.results[0].queues, 2);
    assert_int_equal(rig_apply(r, &publish)->publish.results[0].error.status,
                     HF_E_QUEUE_FULL);
    assert_int_equal(rig_stats(r, "dead")->ready, 2);
}

#define TEST(name)           cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_oldest_ready_one_goes_whatever_its_priority),
        TEST(a_send_displaces_what_it_needs_or_nothing),
        FROM_LEVEL(5, from_level_6_on_a_send_can_empty_a_short_queue),
        TEST(a_publish_loses_nothing_when_queues_share_their_last_room),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
