/* test_tags.c: receives with a tag filter. */
#include "tests/unit/raftlog/queue_rig.h"

static void put(struct rig *r, const char *tag, const char *group, const char *body,
                uint32_t priority)
{
    struct op_send_entry entry = {.body = slice_text(body),
                                  .tag = optional_text(tag),
                                  .group = optional_text(group),
                                  .priority = priority};

    (void)send_one(r, "q", entry);
}

static struct op_reply *ask(struct rig *r, const char *filter, uint32_t max)
{
    struct slice queue = slice_text("q");
    struct op_request request = {.op = OP_RECEIVE};

    request.receive.queues = &queue;
    request.receive.queue_count = 1;
    request.receive.max = max;
    request.receive.filter = slice_text(filter);
    return rig_apply(r, &request);
}

static const char *take(struct rig *r, const char *filter, uint32_t max)
{
    struct op_reply *reply = ask(r, filter, max);

    assert_int_equal(reply->error.status, HF_OK);
    return initials(r, &reply->receive);
}

static void only_what_passes_is_handed_out(void **state)
{
    struct rig *r = *state;

    put(r, "red", NULL, "1", 0);
    put(r, NULL, NULL, "2", 0);
    put(r, "blue", NULL, "3", 0);
    put(r, "reddish", NULL, "4", 0);
    put(r, "red", NULL, "5", 0);
    assert_string_equal(take(r, "red", 1), "1");
    assert_string_equal(take(r, "green", 10), "");
    assert_string_equal(take(r, "blue || red", 10), "35");
    assert_string_equal(take(r, "*", 10), "24");
}

/* Order is that of the line, whatever the order of the tags. */
static void order_is_kept(void **state)
{
    struct rig *r = *state;

    put(r, "b", NULL, "1", 8);
    put(r, "a", NULL, "2", 8);
    put(r, "b", NULL, "3", 1);
    put(r, "a", NULL, "4", 8);
    assert_string_equal(take(r, "a || b", 3), "312");
    assert_string_equal(take(r, "a || b || a", 3), "4");
}

/* A group is not overtaken: only its first message counts. */
static void groups_stay_in_order(void **state)
{
    struct rig *r = *state;

    put(r, "a", "g", "1", 0);
    put(r, "b", "g", "2", 0);
    put(r, "b", "h", "3", 0);
    put(r, "a", "h", "4", 0);
    put(r, "a", NULL, "5", 0);
    assert_string_equal(take(r, "a", 10), "15");
    assert_string_equal(take(r, "b", 10), "3");
}

/* Of a run of one group the messages that pass are taken, up to the first that does
 * not. */
static void a_run_ends_where_the_filter_does(void **state)
{
    struct rig *r = *state;

    put(r, "a", "g", "1", 0);
    put(r, "b", "g", "2", 0);
    put(r, "c", "g", "3", 0);
    put(r, "a", "g", "4", 0);
    put(r, "a", "h", "5", 0);
    put(r, NULL, "h", "6", 0);
    assert_string_equal(take(r, "a || b", 10), "125");
}

/* However many groups stand before it whose first message does not pass. */
static void a_group_behind_many_others_is_found(void **state)
{
    struct rig *r = *state;
    char group[8];

    for (int i = 0; i < 1000; i++) {
        (void)snprintf(group, sizeof group, "g%d", i);
        put(r, "other", group, "x", 1);
        rig_fresh(r);
    }
    put(r, "a", "last", "1", 16);
    assert_string_equal(take(r, "a", 10), "1");
}

/* With fair=group those that pass take turns; the others keep theirs. */
static void turns_are_taken_among_what_passes(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_inflight_per_group", 2), HF_OK);
    put(r, "b", "f", "0", 0);
    put(r, "a", "g", "1", 0);
    put(r, "a", "g", "2", 0);
    put(r, "a", "g", "3", 0);
    put(r, "a", "h", "4", 0);
    put(r, "a", NULL, "5", 0);
    put(r, "a", NULL, "6", 0);
    assert_string_equal(take(r, "a", 4), "1452");
    assert_string_equal(take(r, "b", 10), "0");
    assert_string_equal(take(r, "a", 10), "6");
}

static void waiting_makes_what_passes_rise(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "priority_aging", 1000), HF_OK);
    put(r, "a", NULL, "1", 9);
    put(r, "b", "g", "2", 8);
    r->now_ms += 5000;
    put(r, "a", "h", "3", 5);
    put(r, "b", NULL, "4", 2);
    assert_string_equal(take(r, "b || a", 10), "4213");
}

/* One whose first message is over its time is looked at anew. */
static void what_is_over_its_time_lets_the_next_one_be_asked(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "retention", 60000), HF_OK);
    put(r, "a", "g", "1", 0);
    r->now_ms += 30000;
    put(r, "b", "g", "2", 0);
    put(r, "a", "g", "3", 0);
    r->now_ms += 30000;
    assert_string_equal(take(r, "a", 10), "");
    assert_string_equal(take(r, "b", 10), "2");
}

static void a_returned_message_passes_again(void **state)
{
    struct rig *r = *state;
    struct op_reply *reply;

    put(r, "a", NULL, "1", 0);
    put(r, "a", NULL, "2", 0);
    reply = ask(r, "a", 1);
    (void)rig_settle(r, "q", SETTLE_FAIL, reply->receive.messages[0].receipt, 0);
    assert_string_equal(take(r, "a", 10), "12");
}

static void what_leaves_is_found_no_more(void **state)
{
    struct rig *r = *state;
    struct op_request purge = {.op = OP_QUEUE_PURGE};

    assert_int_equal(rig_set(r, "q", "retention", 60000), HF_OK);
    put(r, "a", NULL, "1", 0);
    r->now_ms += 60000;
    assert_string_equal(take(r, "a", 10), "");
    put(r, "a", NULL, "2", 0);
    put(r, "a", NULL, "3", 0);
    put(r, "a", "g", "3", 0);
    purge.queue_purge.queue = slice_text("q");
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    put(r, "a", "h", "5", 9);
    put(r, "a", NULL, "4", 0);
    assert_string_equal(take(r, "a", 10), "45");
    (void)rig_fire_due(r);
    rig_verify(r);
}

/* A long line of others costs nothing. */
static void others_are_not_looked_at(void **state)
{
    struct rig *r = *state;

    for (int i = 0; i < 3000; i++) {
        put(r, "other", NULL, "x", 0);
        rig_fresh(r);
    }
    put(r, "a", NULL, "1", 0);
    assert_string_equal(take(r, "a", 1), "1");
}

static void bad_filters_are_refused(void **state)
{
    struct rig *r = *state;

    assert_int_equal(ask(r, "a ||", 1)->error.status, HF_E_INVALID_ARGUMENT);
    assert_int_equal(ask(r, "|| a", 1)->error.status, HF_E_INVALID_ARGUMENT);
}

static void it_is_known_beforehand_whether_anything_passes(void **state)
{
    struct rig *r = *state;
    struct machine_queue q;

    put(r, "a", NULL, "1", 0);
    put(r, "b", "g", "2", 0);
    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    assert_true(machine_may_receive(r->machine, q.number, slice_text("a"), false));
    assert_true(machine_may_receive(r->machine, q.number, slice_text("c || b"), false));
    assert_false(machine_may_receive(r->machine, q.number, slice_text("c"), false));
}

/* With `whole` a group does not wait for a head that no filter takes. From level 3 on. */
static void groups_may_come_whole(void **state)
{
    struct rig *r = *state;
    struct slice queue = slice_text("q");
    struct op_request request = {.op = OP_RECEIVE};
    struct op_receive_reply *got;
    struct machine_queue q;

    request.receive = (struct op_receive){
        .queues = &queue, .queue_count = 1, .max = 9, .filter = slice_text("a"), .whole = true};
    put(r, "b", NULL, "1", 0);
    assert_int_equal(machine_find_queue(r->machine, queue, &q), HF_OK);
    assert_false(machine_may_receive(r->machine, q.number, slice_text("a"), true));
    put(r, "b", "g", "2", 0);
    put(r, "a", "g", "3", 0);
    put(r, NULL, "g", "4", 0);
    assert_false(machine_may_receive(r->machine, q.number, slice_text("a"), false));
    assert_true(machine_may_receive(r->machine, q.number, slice_text("a"), true));
    assert_int_equal(rig_apply(r, &request)->receive.count, 0);
    rig_cross(r, 3);
    put(r, "a", NULL, "5", 0);
    got = &rig_apply(r, &request)->receive;
    assert_int_equal(got->count, 4);
    for (uint32_t i = 0; i < got->count; i++) {
        assert_int_equal(got->messages[i].body.data[0], '2' + i);
    }
    assert_string_equal(take(r, "*", 9), "1");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup_q, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, setup_q, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        T(only_what_passes_is_handed_out),
        T(order_is_kept),
        T(groups_stay_in_order),
        T(a_run_ends_where_the_filter_does),
        T(a_group_behind_many_others_is_found),
        T(turns_are_taken_among_what_passes),
        T(waiting_makes_what_passes_rise),
        T(what_is_over_its_time_lets_the_next_one_be_asked),
        T(a_returned_message_passes_again),
        T(what_leaves_is_found_no_more),
        T(others_are_not_looked_at),
        FROM_LEVEL(2, groups_may_come_whole),
        T(bad_filters_are_refused),
        T(it_is_known_beforehand_whether_anything_passes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
