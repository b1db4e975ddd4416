/* test_group_options.c: what requests can ask of groups from level 4 on: independent leases
 * and turns, order under a shortened delay, and taking or cancelling a message by its id. */
#include "tests/unit/raftlog/group_rig.h"

static const char *take_independent(struct rig *r, uint32_t max,
                                    struct op_receive_reply **got)
{
    struct slice queue = slice_text("q");
    struct op_request request = {
        .op = OP_RECEIVE,
        .receive = {
            .queues = &queue, .queue_count = 1, .max = max, .independent = true}};
    struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    if (got != NULL) {
        *got = &reply->receive;
    }
    return initials(r, &reply->receive);
}

static void fill(struct rig *r, const char *group, const char *bodies)
{
    for (; *bodies != '\0'; bodies++) {
        put(r, group, (const char[]){*bodies, '\0'});
    }
}

static void pass(struct rig *r, int64_t ms)
{
    r->now_ms += ms;
    (void)rig_fire_due(r);
}

/* ---- independent ---- */

static void followers_keep_their_leases(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *first;
    struct op_receive_reply *second;

    fill(r, "g", "1234");
    assert_string_equal(take_independent(r, 3, &first), "123");
    settle(r, SETTLE_EXTEND, &first->messages[0], 0);
    assert_string_equal(take_independent(r, 10, &second), "1");
    settle(r, SETTLE_ACK, &first->messages[1], -1);
    settle(r, SETTLE_ACK, &second->messages[0], -1);
    assert_string_equal(take_independent(r, 10, NULL), "");
    settle(r, SETTLE_ACK, &first->messages[2], -1);
    assert_string_equal(take_independent(r, 10, NULL), "4");
}

static void an_extended_follower_hides_those_behind_it(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *first;
    struct op_receive_reply *second;

    fill(r, "g", "1234");
    assert_string_equal(take_independent(r, 4, &first), "1234");
    settle(r, SETTLE_EXTEND, &first->messages[2], 100000);
    pass(r, 30000);
    assert_string_equal(take_independent(r, 10, &second), "12");
    settle(r, SETTLE_ACK, &second->messages[0], -1);
    settle(r, SETTLE_ACK, &second->messages[1], -1);
    assert_string_equal(take_independent(r, 10, NULL), "");
    settle(r, SETTLE_ACK, &first->messages[2], -1);
    assert_string_equal(take_independent(r, 10, NULL), "4");
}

static void every_delivery_of_a_follower_counts(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    fill(r, "g", "123");
    assert_string_equal(take_independent(r, 3, &got), "123");
    for (int i = 0; i < 3; i++) {
        settle(r, SETTLE_EXTEND, &got->messages[i], 0);
    }
    assert_string_equal(take_independent(r, 3, NULL), "123");
    pass(r, 30000);
    assert_string_equal(take_independent(r, 3, &got), "123");
    for (int i = 0; i < 3; i++) {
        assert_int_equal(got->messages[i].deliveries, 3);
    }
}

/* It gets no run while the other receiver holds something, and its own run returns whole. */
static void an_ordinary_receiver_keeps_its_rules(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *first;
    struct op_receive_reply *got;

    fill(r, "g", "12345");
    assert_string_equal(take_independent(r, 3, &first), "123");
    settle(r, SETTLE_RELEASE, &first->messages[0], -1);
    settle(r, SETTLE_RELEASE, &first->messages[1], -1);
    assert_string_equal(take(r, 10, &got), "1");
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    settle(r, SETTLE_ACK, &first->messages[2], -1);
    assert_string_equal(take(r, 10, &got), "1245");
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    assert_int_equal(rig_stats(r, "q")->leased, 0);
}

static void groups_take_turns_with_a_run_each(void **state)
{
    static const char *const runs[] = {"12", "ab", "x", "34", "c", "5"};
    struct rig *r = *state;
    struct op_receive_reply *got;

    fill(r, "g", "12345");
    fill(r, "h", "abc");
    fill(r, "i", "x");
    for (size_t i = 0; i < sizeof runs / sizeof runs[0]; i++) {
        assert_string_equal(take_independent(r, (uint32_t)strlen(runs[i]), &got),
                            runs[i]);
        for (uint32_t k = 0; k < got->count; k++) {
            settle(r, SETTLE_ACK, &got->messages[k], -1);
        }
        pass(r, 1);
    }
}

static void a_group_that_is_given_back_goes_behind(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    fill(r, "g", "1");
    assert_string_equal(take_independent(r, 1, &got), "1");
    fill(r, "h", "a");
    settle(r, SETTLE_EXTEND, &got->messages[0], 0);
    assert_string_equal(take_independent(r, 2, NULL), "a1");
}

/* The first message has returned and expired, and the second is still leased. */
static const char *take_fairly_behind_an_expired_head(struct rig *r)
{
    const struct op_send_entry head = {
        .body = slice_text("1"), .group = slice_text("g"), .ttl = {true, 2000}};
    struct op_receive_reply *got;

    (void)send_one(r, "q", head);
    fill(r, "g", "23");
    assert_string_equal(take_independent(r, 2, &got), "12");
    assert_int_equal(rig_set_text(r, "q", "fair", "group"), HF_OK);
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    r->now_ms += 2001;
    return take_independent(r, 10, NULL);
}

static void an_expired_head_lets_nothing_overtake_a_lease(void **state)
{
    assert_string_equal(take_fairly_behind_an_expired_head(*state), "");
}

static void at_level_5_an_expired_head_lets_one_overtake(void **state)
{
    assert_string_equal(take_fairly_behind_an_expired_head(*state), "3");
}

/* ---- in_order ---- */

static int64_t send_in_order(struct rig *r, const char *group, const char *body)
{
    struct op_send_entry entry = {.body = slice_text(body), .group = slice_text(group)};
    struct op_request request = {
        .op = OP_SEND,
        .send = {
            .queue = slice_text("q"), .entries = &entry, .count = 1, .in_order = true}};
    struct op_reply *reply = rig_apply(r, &request);

    assert_int_equal(reply->error.status, HF_OK);
    assert_int_equal(reply->send.results[0].error.status, HF_OK);
    return reply->send.results[0].due_ms - r->now_ms;
}

static void a_shortened_delay_keeps_the_order(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "delay", 60000), HF_OK);
    put(r, "g", "1");
    pass(r, 10000);
    assert_int_equal(rig_set(r, "q", "delay", 5000), HF_OK);
    assert_int_equal(send_in_order(r, "g", "2"), 50000);
    assert_int_equal(rig_set(r, "q", "delay", 0), HF_OK);
    assert_int_equal(send_in_order(r, "g", "3"), 50000);
    assert_int_equal(send_in_order(r, "h", "a"), 0);
    assert_int_equal(rig_receive_for(r, "q", 10, 600000)->count, 1);
    r->now_ms += 50000; /* due, but not fired */
    assert_int_equal(send_in_order(r, "g", "4"), 1);
    assert_string_equal(take(r, 10, NULL), "");
    pass(r, 1);
    assert_int_equal(send_in_order(r, "g", "5"), 0);
    assert_string_equal(take(r, 10, NULL), "12345");
}

static void the_order_holds_behind_a_long_schedule(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "delay", 60000), HF_OK);
    for (uint32_t i = 0; i < LIMIT_ORDER_SEARCHED; i++) {
        put(r, "h", "x");
    }
    put(r, "g", "1");
    assert_int_equal(rig_set(r, "q", "delay", 0), HF_OK);
    assert_int_equal(send_in_order(r, "g", "2"), 60000);
}

static void a_delay_of_its_own_holds_nobody_back(void **state)
{
    struct rig *r = *state;

    send_with(r, "g", "1", 0, 60000);
    assert_int_equal(send_in_order(r, "g", "2"), 0);
}

/* ---- by id ---- */

static struct op_reply *modify(struct rig *r, enum modify_kind kind, uint64_t id)
{
    struct op_request request = {.op = OP_MODIFY,
                                 .modify = {.queue = slice_text("q"),
                                            .kind = kind,
                                            .has_id = true,
                                            .id.low = id,
                                            .include_returned = kind == MODIFY_CANCEL,
                                            .lease = {kind == MODIFY_TAKE, 5000}}};

    return rig_apply(r, &request);
}

static void only_the_next_of_a_group_can_be_taken(void **state)
{
    static const enum settle_kind ends[] = {SETTLE_RELEASE, SETTLE_FAIL, SETTLE_PARK,
                                            SETTLE_ACK};
    struct rig *r = *state;
    uint64_t first = put(r, "g", "1");
    uint64_t second = put(r, "g", "2");

    assert_int_equal(modify(r, MODIFY_TAKE, second)->error.status,
                     HF_E_INVALID_ARGUMENT);
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        struct op_reply *taken = modify(r, MODIFY_TAKE, first);

        assert_int_equal(taken->error.status, HF_OK);
        assert_int_equal(modify(r, MODIFY_TAKE, second)->error.status,
                         HF_E_INVALID_ARGUMENT);
        settle(r, ends[i], &(struct op_message){.receipt = taken->modify.receipt}, -1);
    }
    assert_int_equal(modify(r, MODIFY_TAKE, second)->error.status, HF_OK);
}

static void a_returned_message_can_be_cancelled(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;
    uint64_t id;

    fill(r, "g", "123");
    assert_string_equal(take(r, 3, &got), "123");
    id = got->messages[1].id.low;
    assert_int_equal(modify(r, MODIFY_CANCEL, id)->error.status, HF_E_IN_FLIGHT);
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    assert_int_equal(modify(r, MODIFY_CANCEL, id)->error.status, HF_OK);
    assert_string_equal(take(r, 3, NULL), "13");
}

/* ---- full queues ---- */

static void a_full_queue_leaves_a_gap_in_a_group(void **state)
{
    struct rig *r = *state;
    struct op_receive_reply *got;

    assert_int_equal(rig_set(r, "q", "max_messages", 2), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "on_full", "delete_oldest"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "on_group_dead", "block"), HF_OK);
    fill(r, "g", "12");
    assert_string_equal(take(r, 1, &got), "1");
    fill(r, "g", "3");
    settle(r, SETTLE_ACK, &got->messages[0], -1);
    assert_string_equal(take(r, 10, NULL), "3");
}

/* ---- across the level ---- */

static void the_options_begin_at_level_4(void **state)
{
    struct rig *r = *state;
    struct op_buffer log = {0};
    struct op_receive_reply *got;
    struct rig follower;
    uint64_t id;

    r->log = &log;
    assert_int_equal(rig_create(r, "q"), HF_OK);
    id = put(r, "g", "1");
    fill(r, "g", "2");
    assert_int_equal(modify(r, MODIFY_TAKE, id)->error.status, HF_E_INVALID_ARGUMENT);
    assert_string_equal(take(r, 2, &got), "12");
    assert_int_equal(rig_set(r, "q", "delay", 60000), HF_OK);
    fill(r, "h", "a");

    rig_cross(r, 4);
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    assert_string_equal(take_independent(r, 2, &got), "12");
    settle(r, SETTLE_RELEASE, &got->messages[0], -1);
    assert_int_equal(modify(r, MODIFY_TAKE, id)->error.status, HF_OK);
    assert_int_equal(rig_set(r, "q", "delay", 0), HF_OK);
    assert_int_equal(send_in_order(r, "h", "b"), 60000);

    rig_open_at(&follower, 3);
    rig_replay(&follower, &log);
    assert_int_equal(rig_digest(&follower), rig_digest(r));
    rig_done(&follower);
    r->log = NULL;
    op_buffer_done(&log);
}

#define CASE(name)         cmocka_unit_test_setup_teardown(name, setup_q, rig_teardown_sound)
#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(followers_keep_their_leases),
        CASE(an_extended_follower_hides_those_behind_it),
        CASE(every_delivery_of_a_follower_counts),
        CASE(an_ordinary_receiver_keeps_its_rules),
        CASE(groups_take_turns_with_a_run_each),
        CASE(a_group_that_is_given_back_goes_behind),
        CASE(an_expired_head_lets_nothing_overtake_a_lease),
        AT_LEVEL(5, at_level_5_an_expired_head_lets_one_overtake),
        CASE(a_shortened_delay_keeps_the_order),
        CASE(the_order_holds_behind_a_long_schedule),
        CASE(a_delay_of_its_own_holds_nobody_back),
        CASE(only_the_next_of_a_group_can_be_taken),
        CASE(a_returned_message_can_be_cancelled),
        CASE(a_full_queue_leaves_a_gap_in_a_group),
        rig_test_from(3, the_options_begin_at_level_4, rig_setup, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
