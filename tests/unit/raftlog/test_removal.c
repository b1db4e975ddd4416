/* test_removal.c: the cost of removing or routing a message does not grow with its body. */
#include "raftlog/machine/message.h"
#include "raftlog/machine/removal.h"
#include "tests/unit/raftlog/cost_rig.h"

#define FOUR_MIB_PARTS 1031U
/* This many messages of 4 MiB can be removed within one entry's allowance, and one more cannot. */
#define WITHIN_ALLOWANCE (ALLOWANCE_UNITS * REMOVAL_PARTS_PER_UNIT / FOUR_MIB_PARTS + 1)

static int setup(void **state)
{
    int rc = rig_setup(state);

    create_for_large(*state, "q");
    return rc;
}

static uint64_t records_of(struct rig *r, enum store_tree tree)
{
    struct store_view *view;
    uint64_t count;

    assert_int_equal(machine_commit(r->machine), HF_OK);
    assert_int_equal(store_view_open(machine_store(r->machine), &view), HF_OK);
    assert_int_equal(store_view_count(view, tree, &count), HF_OK);
    store_view_close(view);
    return count;
}

static void schedule(struct rig *r, uint32_t count, uint32_t bytes)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)send_one(r, "q",
                       (struct op_send_entry){.body = large_body(bytes, 'a'),
                                              .keys = KEY_K,
                                              .delay = {true, 60000}});
        rig_fresh(r);
    }
    rig_checkpoint(r);
}

static struct op_reply *transact(struct rig *r, struct op_tx_item *items,
                                 uint32_t count)
{
    return rig_apply(
        r, &(struct op_request){.op = OP_TX, .tx = {.items = items, .count = count}});
}

static struct op_tx_item cancel_by_key(void)
{
    static struct op_cancel cancel;

    cancel = (struct op_cancel){.key = slice_text("k")};
    return (struct op_tx_item){
        .queue = slice_text("q"), .kind = TX_CANCEL, .cancel = &cancel};
}

/* ---- transactions ---- */

static void a_transaction_that_is_too_large_copies_no_body(void **state)
{
    struct rig *r = *state;
    struct op_tx_item item = cancel_by_key();
    struct cost cost;

    schedule(r, 17, 2 * MIB);
    cost = cost_total(r->machine);
    assert_int_equal(transact(r, &item, 1)->error.status, HF_E_TOO_LARGE);
    cost = cost_since(r, cost);
    assert_in_range(cost.written_bytes, 1, MIB / 16);
    assert_in_range(cost.memory_bytes, 1, MIB / 2);
    expect_state(r, "q", 0, 0, 17, 0);
    assert_int_equal(records_of(r, TREE_DEFERRED), 0);
}

static void a_transaction_within_the_limit_deletes_its_bodies(void **state)
{
    struct rig *r = *state;
    struct op_tx_item item = cancel_by_key();

    schedule(r, 15, 2 * MIB);
    schedule(r, 3, 60000);
    assert_int_equal(transact(r, &item, 1)->error.status, HF_OK);
    assert_int_equal(records_of(r, TREE_MSG), 0);
    assert_int_equal(records_of(r, TREE_BLOB), 0);
    assert_int_equal(records_of(r, TREE_DEFERRED), 0);
}

static void later_items_do_not_see_a_body_that_is_only_marked(void **state)
{
    struct rig *r = *state;
    struct op_cancel by_id = {.has_id = true, .id.low = 1};
    struct op_tx_item items[] = {
        cancel_by_key(),
        {.queue = slice_text("q"), .kind = TX_CANCEL, .cancel = &by_id},
    };
    const struct op_reply *reply;
    struct cost cost;

    schedule(r, 100, 60000);
    cost = cost_total(r->machine);
    reply = transact(r, items, 2);
    assert_int_equal(reply->error.status, HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(reply->error.item, 1);
    assert_in_range(cost_since(r, cost).written_bytes, 1, 60000);
    expect_state(r, "q", 0, 0, 100, 0);
}

static void expect_body(struct rig *r, uint32_t bytes, char first)
{
    const struct op_message *got = only_message(rig_peek(r, "q", MESSAGE_READY, 1));

    assert_true(slice_equal(got->body, large_body(bytes, first)));
    rig_verify(r);
}

static void a_replacement_in_a_transaction_keeps_exactly_one_body(void **state)
{
    static const uint32_t sizes[] = {300000, 100000, 200000, 60000, 50000, 100000, 9};
    struct rig *r = *state;
    struct op_send_entry message = {.dedup_id = slice_text("d")};
    struct op_tx_item items[] = {
        {.queue = slice_text("q"), .kind = TX_SEND, .send = &message},
        cancel_by_key(), /* No message has that key, so this item is refused. */
    };

    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "replace"), HF_OK);
    for (uint32_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        message.body = large_body(sizes[i], (char)('a' + i));
        assert_int_equal(transact(r, items, 2)->error.status, HF_E_MESSAGE_NOT_FOUND);
        if (i > 0) {
            expect_body(r, sizes[i - 1], (char)('a' + i - 1));
        }
        message.body = large_body(sizes[i], (char)('a' + i));
        assert_int_equal(transact(r, items, 1)->error.status, HF_OK);
        expect_body(r, sizes[i], (char)('a' + i));
        assert_int_equal(records_of(r, TREE_BLOB),
                         sizes[i] > 65536 ? sizes[i] / 4072 + 1 : 0);
        assert_int_equal(records_of(r, TREE_DEFERRED), 0);
    }
}

/* ---- beyond the allowance ---- */

static void cancel_all(struct rig *r)
{
    const struct op_request request = {.op = OP_MODIFY,
                                       .modify = {.queue = slice_text("q"),
                                                  .kind = MODIFY_CANCEL,
                                                  .key = slice_text("k")}};

    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static void fires_delete_the_parts_beyond_the_allowance(void **state)
{
    struct rig *r = *state;

    schedule(r, WITHIN_ALLOWANCE + 2, LIMIT_MESSAGE_BYTES);
    cancel_all(r);
    expect_state(r, "q", 0, 0, 0, 0);
    assert_int_equal(records_of(r, TREE_MSG), 0);
    assert_int_equal(records_of(r, TREE_BLOB), 2 * FOUR_MIB_PARTS);
    rig_verify(r);
    rig_checkpoint(r);
    rig_reopen(r);
    (void)rig_fire_due(r);
    assert_int_equal(records_of(r, TREE_BLOB), 0);
    assert_int_equal(records_of(r, TREE_DEFERRED), 0);
}

static void no_parts_are_left_for_later_below_level_7(void **state)
{
    struct rig *r = *state;

    schedule(r, WITHIN_ALLOWANCE + 1, LIMIT_MESSAGE_BYTES);
    cancel_all(r);
    assert_int_equal(records_of(r, TREE_BLOB), 0);
}

static void a_body_that_replaces_deferred_parts_stays(void **state)
{
    struct rig *r = *state;
    struct op_send_entry message = {.body = large_body(400000, 'a'),
                                    .dedup_id = slice_text("d")};
    struct entry_builder entry = {0};

    assert_int_equal(rig_set_text(r, "q", "dedup_mode", "replace"), HF_OK);
    (void)send_one(r, "q", message);
    schedule(r, WITHIN_ALLOWANCE, LIMIT_MESSAGE_BYTES);
    add_request(&entry, &(struct op_request){.op = OP_MODIFY,
                                             .modify = {.queue = slice_text("q"),
                                                        .kind = MODIFY_CANCEL,
                                                        .key = slice_text("k")}});
    message.body = large_body(100000, 'b');
    add_request(&entry, &(struct op_request){.op = OP_SEND,
                                             .send = {.queue = slice_text("q"),
                                                      .entries = &message,
                                                      .count = 1}});
    assert_int_equal(rig_apply_entry(r, sealed(r, &entry)), HF_OK);
    op_buffer_done(&entry.buffer);
    assert_int_equal(records_of(r, TREE_DEFERRED), 1);
    message.body = large_body(200000, 'c');
    (void)send_one(r, "q", message);
    (void)rig_fire_due(r);
    expect_body(r, 200000, 'c');
    assert_int_equal(records_of(r, TREE_BLOB), 200000 / 4072 + 1);
}

/* ---- other commands that meet a large body ---- */

static struct cost commit(struct rig *r, struct op_send_entry message)
{
    const struct slice topic = slice_text("t");
    struct op_request request = {.op = OP_TOPIC_CREATE, .topic_create.topic = topic};
    struct cost before;

    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    request = (struct op_request){
        .op = OP_TOPIC_SUBSCRIBE,
        .topic_subscribe = {.topic = topic, .queue = slice_text("q")}};
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    request = (struct op_request){.op = OP_TOPIC_PREPARE,
                                  .topic_prepare = {.topic = topic, .send = &message}};
    request = (struct op_request){
        .op = OP_TOPIC_DECIDE,
        .topic_decide = {.topic = topic,
                         .has_id = true,
                         .id = rig_apply(r, &request)->topic_prepare.id,
                         .kind = DECISION_COMMIT}};
    rig_checkpoint(r);
    before = cost_total(r->machine);
    assert_int_equal(rig_apply(r, &request)->topic_decide.queues, 1);
    return cost_since(r, before);
}

static void a_commit_leaves_the_body_where_it_is(void **state)
{
    const struct cost cost = commit(
        *state, (struct op_send_entry){.body = large_body(MIB, 'a'), .keys = KEY_K});

    assert_in_range(cost.written_bytes, 1, STORE_PAGE);
    expect_body(*state, MIB, 'a');
}

static void a_commit_that_drops_a_field_writes_the_body_again(void **state)
{
    (void)commit(*state, (struct op_send_entry){.body = large_body(MIB, 'a'),
                                                .dedup_id = slice_text("d")});
    expect_body(*state, MIB, 'a');
}

static void a_failure_reads_the_retry_policy_without_the_body(void **state)
{
    struct rig *r = *state;
    const struct op_settle_result *result;
    struct slice receipt;
    struct cost before;

    (void)send_one(r, "q",
                   (struct op_send_entry){
                       .body = large_body(MIB, 'a'),
                       .retry = slice_of("\x82\xa7initial\x64\xa6jitter\x00", 18)});
    receipt = take_next(r, "q");
    before = cost_total(r->machine);
    result = rig_settle(r, "q", SETTLE_FAIL, receipt, -1);
    assert_int_equal(result->next_visible_at, r->now_ms + 100);
    assert_int_equal(cost_since(r, before).read_bytes, 0);
}

int main(void)
{
#define TEST(f)            cmocka_unit_test_setup_teardown(f, setup, rig_teardown_sound)
#define AT_LEVEL(level, f) rig_test_at(level, f, setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        AT_LEVEL(6, a_transaction_that_is_too_large_copies_no_body),
        TEST(a_transaction_that_is_too_large_copies_no_body),
        AT_LEVEL(6, a_transaction_within_the_limit_deletes_its_bodies),
        TEST(a_transaction_within_the_limit_deletes_its_bodies),
        AT_LEVEL(6, later_items_do_not_see_a_body_that_is_only_marked),
        TEST(later_items_do_not_see_a_body_that_is_only_marked),
        AT_LEVEL(6, a_replacement_in_a_transaction_keeps_exactly_one_body),
        TEST(a_replacement_in_a_transaction_keeps_exactly_one_body),
        TEST(fires_delete_the_parts_beyond_the_allowance),
        AT_LEVEL(6, no_parts_are_left_for_later_below_level_7),
        TEST(a_body_that_replaces_deferred_parts_stays),
        AT_LEVEL(6, a_commit_leaves_the_body_where_it_is),
        TEST(a_commit_leaves_the_body_where_it_is),
        TEST(a_commit_that_drops_a_field_writes_the_body_again),
        AT_LEVEL(6, a_failure_reads_the_retry_policy_without_the_body),
        TEST(a_failure_reads_the_retry_policy_without_the_body),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
