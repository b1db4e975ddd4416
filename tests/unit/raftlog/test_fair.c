/* test_fair.c: who goes first among groups, and messages without one: fair = group, and
 * priority_aging. */
#include "tests/unit/raftlog/group_rig.h"

/* So many receives of one message each, which is acked. */
static const char *serve(struct rig *r, int count)
{
    static char seen[65];
    struct op_receive_reply *got;

    for (int i = 0; i < count; i++) {
        seen[i] = take(r, 1, &got)[0];
        settle(r, SETTLE_ACK, &got->messages[0], -1);
    }
    seen[count] = '\0';
    return seen;
}

static void fair_takes_turns(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    for (int i = 0; i < 4; i++) {
        put(r, "g", "g");
    }
    put(r, "h", "h");
    put(r, "i", "i");
    assert_string_equal(take(r, 10, NULL), "ghi");
}

/* A group that was served goes to the end of the line. */
static void fair_is_fair_over_many_receives(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;
    char seen[13];

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    for (int i = 0; i < 8; i++) {
        put(r, "g", "g");
    }
    for (int i = 0; i < 4; i++) {
        put(r, "h", "h");
    }
    for (int i = 0; i < 12; i++) {
        seen[i] = take(r, 1, &got)[0];
        settle(r, SETTLE_ACK, &got->messages[0], -1);
    }
    seen[12] = '\0';
    assert_string_equal(seen, "ghghghghgggg");
}

/* Also when more of a group may be out at once. */
static void a_served_group_goes_to_the_end(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_inflight_per_group", 3), HF_OK);
    for (int i = 0; i < 4; i++) {
        put(r, "g", "g");
    }
    put(r, "h", "h");
    put(r, "h", "h");
    assert_string_equal(take(r, 10, NULL), "ghghg");
}

/* Those without a group take their turn like one. */
static void messages_without_a_group_have_a_turn(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    for (int i = 0; i < 3; i++) {
        put(r, "g", "g");
        put(r, "h", "h");
        put(r, NULL, "x");
    }
    assert_string_equal(serve(r, 9), "ghxghxghx");
}

/* Turns begin for groups that are there when the attribute is set. */
static void turns_begin_when_they_are_asked_for(void **state)
{
    struct rig *r = *state;

    for (int i = 0; i < 3; i++) {
        put(r, "g", "g");
    }
    for (int i = 0; i < 3; i++) {
        put(r, "h", "h");
    }
    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    rig_verify(r);
    assert_string_equal(serve(r, 6), "ghghgh");
}

static void o12_waiting_makes_a_message_rise(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "priority_aging", 1000), HF_OK);
    send_with(r, NULL, "l", 9, 0);
    for (int i = 0; i < 20; i++) {
        struct op_receive_reply *got;

        r->now_ms += 500;
        send_with(r, NULL, "h", 1, 0);
        if (take(r, 1, &got)[0] == 'l') {
            assert_true(i >= 15);
            return;
        }
        settle(r, SETTLE_ACK, &got->messages[0], -1);
    }
    fail_msg("the low one never had its turn");
}

/* Turns are taken within a priority, and waiting makes up for a lower one there, too. */
static void waiting_makes_a_group_rise(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    assert_int_equal(rig_set(r, "q", "priority_aging", 1000), HF_OK);
    send_with(r, "l", "l", 9, 0);
    for (int i = 0; i < 20; i++) {
        r->now_ms += 500;
        send_with(r, i % 2 == 0 ? "g" : "h", "h", 1, 0);
        if (serve(r, 1)[0] == 'l') {
            assert_true(i >= 15);
            return;
        }
    }
    fail_msg("the low one never had its turn");
}

/* The purged group still has its place in the line when a new group takes its name. */
static const char *first_after_a_purge(struct rig *r)
{
    struct op_request purge = {.op = OP_QUEUE_PURGE, .queue_purge.queue = slice_text("q")};

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    assert_int_equal(rig_set(r, "q", "priority_aging", 1000), HF_OK);
    send_with(r, "g", "p", 8, 0);
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    send_with(r, "high", "h", 8, 0);
    send_with(r, "low", "l", 16, 0);
    r->now_ms += 20000;
    send_with(r, "g", "n", 8, 0);
    return take(r, 1, NULL);
}

static void a_purged_group_does_not_hide_the_age_of_others(void **state)
{
    assert_string_equal(first_after_a_purge(*state), "h");
}

static void below_level_7_a_purged_group_hides_the_age_of_others(void **state)
{
    assert_string_equal(first_after_a_purge(*state), "l");
}

static void put_for_tenant(struct rig *r, const char *tenant, const char *body)
{
    (void)send_one(r, "q",
                   (struct op_send_entry){
                       .body = slice_text(body),
                       .attributes = rig_attribute_text(r, "AWS.GroupId", tenant)});
}

static void a_quiet_tenant_passes_a_backlog(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    for (int i = 0; i < 6; i++) {
        put_for_tenant(r, "noisy", "n");
    }
    put_for_tenant(r, "quiet", "q");
    assert_string_equal(take(r, 10, NULL), "nqnnnnn");
}

/* Otherwise all waiting receivers together would get one message for each log entry. */
static void the_leader_may_offer_the_whole_backlog_of_a_tenant(void **state)
{
    struct rig *r = *state;
    struct machine_queue seen;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    for (int i = 0; i < 6; i++) {
        put_for_tenant(r, "noisy", "n");
    }
    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &seen), HF_OK);
    assert_int_equal(seen.ready, 6);
}

static void below_level_7_there_are_no_tenants(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    put_for_tenant(r, "noisy", "n");
    put_for_tenant(r, "noisy", "n");
    put_for_tenant(r, "quiet", "q");
    assert_string_equal(take(r, 10, NULL), "nnq");
}

static void a_tenant_has_no_order(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    put(r, "t", "g");
    put(r, "t", "h");
    put_for_tenant(r, "t", "1");
    put_for_tenant(r, "t", "2");
    put_for_tenant(r, "t", "3");
    assert_string_equal(take(r, 3, &got), "g12");
    assert_null(got->messages[2].group.data);
    assert_false(got->messages[2].follows);
    settle(r, SETTLE_FAIL, &got->messages[1], 60000);
    assert_string_equal(take(r, 10, NULL), "3");
}

static void a_returned_message_keeps_its_tenant(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    for (int i = 0; i < 4; i++) {
        put_for_tenant(r, "noisy", "n");
    }
    r->now_ms++;
    put_for_tenant(r, "quiet", "q");
    assert_string_equal(take(r, 10, &got), "nqnnn");
    for (uint32_t i = 0; i < got->count; i++) {
        settle(r, SETTLE_RELEASE, &got->messages[i], 0);
    }
    assert_string_equal(take(r, 2, NULL), "nq");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup_q, rig_teardown_sound)
#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        T(fair_takes_turns),
        T(fair_is_fair_over_many_receives),
        T(a_served_group_goes_to_the_end),
        T(messages_without_a_group_have_a_turn),
        T(turns_begin_when_they_are_asked_for),
        T(o12_waiting_makes_a_message_rise),
        T(waiting_makes_a_group_rise),
        T(a_purged_group_does_not_hide_the_age_of_others),
        AT_LEVEL(6, below_level_7_a_purged_group_hides_the_age_of_others),
        T(a_quiet_tenant_passes_a_backlog),
        T(the_leader_may_offer_the_whole_backlog_of_a_tenant),
        AT_LEVEL(6, below_level_7_there_are_no_tenants),
        T(a_tenant_has_no_order),
        T(a_returned_message_keeps_its_tenant),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
