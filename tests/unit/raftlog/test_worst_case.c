/* test_worst_case.c: stored data does not multiply the cost of a command. tests/bench/bench_cost.c
 * does the same at the full limits. */
#include "proto/pack.h"
#include "tests/unit/raftlog/cost_rig.h"

#define SESSION slice_text("0123456789abcdef")

static int setup(void **state)
{
    const int rc = setup_q(state);

    return rc;
}

static struct slice numbered(struct rig *r, const char *prefix, uint32_t number)
{
    return slice_text(arena_print(&r->arena, "%s%u", prefix, number));
}

static struct op_reply *succeed(struct rig *r, const struct op_request *request)
{
    struct op_reply *reply = rig_apply(r, request);

    assert_int_equal(reply->error.status, HF_OK);
    return reply;
}

static struct cost cost_of(struct rig *r, const struct op_request *request)
{
    const struct cost before = cost_total(r->machine);

    (void)succeed(r, request);
    return cost_since(r, before);
}

/* ---- policies ---- */

static void set_policies(struct rig *r, uint32_t count, uint32_t queues_max)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)succeed(r,
                      &(struct op_request){
                          .op = OP_POLICY_SET,
                          .policy_set = {.pattern = numbered(r, "*,x", i),
                                         .attributes = rig_attribute(r, "lease", 2000),
                                         .queues_max = queues_max}});
    }
}

static void create_queues(struct rig *r, const char *prefix, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(rig_create(r, (const char *)numbered(r, prefix, i).data),
                         HF_OK);
    }
}

static void a_new_queue_counts_no_others(void **state)
{
    const struct op_request create = {.op = OP_QUEUE_CREATE,
                                      .queue_create.queue = slice_text("last")};
    struct rig *r = *state;
    struct cost before;

    create_queues(r, "q", 100);
    set_policies(r, 20, 101);
    before = cost_total(r->machine);
    assert_int_equal(rig_apply(r, &create)->error.status, HF_E_INVALID_ARGUMENT);
    assert_int_equal(cost_since(r, before).reads, 0);
}

static void a_step_of_a_policy_is_shorter_among_many_policies(void **state)
{
    struct rig *r = *state;
    struct op_request set = {.op = OP_POLICY_SET,
                             .policy_set = {.pattern = slice_text("q*"),
                                            .attributes = rig_attribute(r, "delay", 5),
                                            .existing = true}};
    uint32_t changed = 0;

    create_queues(r, "q", 100);
    set_policies(r, 100, 0);
    do {
        const struct op_policy_set_reply *reply = &succeed(r, &set)->policy_set;

        assert_in_range(reply->changed, 0, 10);
        changed += reply->changed;
        set.policy_set.after = reply->after;
    } while (set.policy_set.after.len > 0);
    assert_int_equal(changed, 101);
}

static void
the_records_of_many_changed_queues_are_written_in_several_steps(void **state)
{
    struct rig *r = *state;
    uint64_t writes;

    for (uint32_t i = 0; i < DIRTY_QUEUES + 4 * FLUSH_QUEUES; i++) {
        const struct slice name = numbered(r, "source", i);

        (void)succeed(
            r, &(struct op_request){.op = OP_QUEUE_CREATE,
                                    .queue_create = {.queue = name,
                                                     .attributes = rig_attribute_text(
                                                         r, "dead_letter", "q")}});
        (void)succeed(r, &(struct op_request){
                             .op = OP_SEND,
                             .send = {.queue = name,
                                      .entries = &(struct op_send_entry){.body = name},
                                      .count = 1,
                                      .park = true}});
        rig_fresh(r);
    }
    (void)succeed(r, &(struct op_request){.op = OP_QUEUE_DELETE,
                                          .queue_delete = {slice_text("q"), true}});
    assert_int_equal(machine_commit(r->machine), HF_OK);
    writes = machine_store_writes(r->machine);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_in_range(machine_store_writes(r->machine) - writes, 1, FLUSH_QUEUES + 8);
}

/* ---- sessions and transactions ---- */

static struct op_request numbered_send(uint32_t epoch, uint64_t sequence,
                                       struct slice session)
{
    static struct op_send_entry entry = {.body = {(const uint8_t *)"a", 1}};

    return (struct op_request){.op = OP_SEND,
                               .send = {.queue = slice_text("q"),
                                        .session = session,
                                        .epoch = epoch,
                                        .sequence = sequence,
                                        .entries = &entry,
                                        .count = 1}};
}

static void senders_that_skip_numbers_share_the_allowance(void **state)
{
    enum { SESSIONS = 2 * ALLOWANCE_UNITS / SESSION_WINDOW + 1 };
    struct rig *r = *state;
    struct entry_builder entry = {0};
    struct op_request send;
    struct cost before;

    for (uint32_t i = 0; i < SESSIONS; i++) {
        const struct slice session = numbered(r, "123456789abcdef", i);
        const uint32_t epoch =
            succeed(r, &(struct op_request){.op = OP_SESSION_OPEN,
                                            .session_open = {session}})
                ->session_open.epoch;

        for (uint64_t sequence = 1; sequence <= SESSION_WINDOW; sequence++) {
            send = numbered_send(epoch, sequence, session);
            (void)succeed(r, &send);
        }
        send.send.sequence += SESSION_WINDOW;
        add_request(&entry, &send);
    }
    before = cost_total(r->machine);
    assert_int_equal(rig_apply_entry(r, sealed(r, &entry)), HF_OK);
    assert_in_range(cost_since(r, before).writes, ALLOWANCE_UNITS,
                    ALLOWANCE_UNITS + SESSIONS * 40);
    /* The result is still stored, but it has left the window. */
    send.send.sequence = SESSION_WINDOW;
    assert_int_equal(rig_apply(r, &send)->error.status, HF_E_SEQUENCE_TOO_OLD);
    op_buffer_done(&entry.buffer);
}

static void a_transaction_searches_the_leases_once(void **state)
{
    enum { LEASES = 2048, REVOKES = 100 };
    struct rig *r = *state;
    struct op_cancel cancels[REVOKES];
    struct op_tx_item items[REVOKES];
    const struct op_request tx = {.op = OP_TX,
                                  .tx = {.items = items, .count = REVOKES}};
    const struct op_receive_reply *last = NULL;

    send_many(r, "q", (struct op_send_entry){.body = slice_text("a")}, LEASES);
    for (uint32_t leased = 0; leased < LEASES; leased += LIMIT_BATCH) {
        last = rig_receive(r, "q", LIMIT_BATCH);
    }
    for (uint32_t i = 0; i < REVOKES; i++) {
        cancels[i] = (struct op_cancel){.has_id = true,
                                        .id = last->messages[(i * 37) % LIMIT_BATCH].id,
                                        .revoke = true};
        items[i] = (struct op_tx_item){
            .queue = slice_text("q"), .kind = TX_CANCEL, .cancel = &cancels[i]};
    }
    assert_in_range(cost_of(r, &tx).reads, 1, 2 * LEASES);
    expect_state(r, "q", 0, LEASES - REVOKES, 0, 0);
}

/* ---- keys ---- */

static void a_step_moves_fewer_messages_if_they_have_many_keys(void **state)
{
    const struct slice eight =
        slice_text("\x98\xa1s\xa1t\xa1u\xa1v\xa1w\xa1x\xa1y\xa1z");
    struct rig *r = *state;
    struct op_request purge = {
        .op = OP_QUEUE_PURGE,
        .queue_purge = {.queue = slice_text("q"), .states = 1U << MESSAGE_READY}};

    send_many(r, "q", (struct op_send_entry){.body = slice_text("a"), .keys = KEY_K},
              PURGE_RECORDS);
    assert_int_equal(succeed(r, &purge)->count.count, PURGE_RECORDS);
    send_many(r, "q", (struct op_send_entry){.body = slice_text("a"), .keys = eight},
              PURGE_RECORDS);
    assert_int_equal(succeed(r, &purge)->count.count, PURGE_RECORDS / 3 + 1);
}

/* ---- recurring rules ---- */

static void missed_firings_are_counted_by_their_bytes(void **state)
{
    struct rig *r = *state;
    struct op_send_entry template = {.body = large_body(LIMIT_TEMPLATE_BYTES, 'a')};
    struct cost before;

    (void)succeed(r, &(struct op_request){.op = OP_RECUR_SET,
                                          .recur_set = {.queue = slice_text("q"),
                                                        .key = slice_text("k"),
                                                        .template = &template,
                                                        .every_ms = 1000,
                                                        .catch_up = CATCH_UP_ALL,
                                                        .overlap = OVERLAP_ALLOW}});
    r->now_ms += 300000;
    before = cost_total(r->machine);
    (void)rig_fire(r, 0);
    assert_in_range(cost_since(r, before).written_bytes, MIB, 5 * MIB);
    (void)rig_fire_due(r);
    expect_state(r, "q", 300, 0, 0, 0);
}

/* ---- filters ---- */

#define SUBSCRIBERS 70U /* More than one word of results has. */
#define MESSAGES    32U

/* Subscriber i wants a message whose `n` is i, and searches its attribute `a` first. Only the
 * first one is too small for a message with the attribute that names the topic. */
static void subscribe_searchers(struct rig *r, uint32_t first_max_bytes)
{
    (void)succeed(r, &(struct op_request){.op = OP_TOPIC_CREATE,
                                          .topic_create = {slice_text("t")}});
    create_queues(r, "s", SUBSCRIBERS);
    assert_int_equal(rig_set(r, "s0", "max_message_bytes", first_max_bytes), HF_OK);
    for (uint32_t i = 0; i < SUBSCRIBERS; i++) {
        const char *where = arena_print(&r->arena, "a CONTAINS 'z' OR n = %u%s", i,
                                        i == 1 ? " OR [MNS.Topic] IS NULL" : "");

        (void)succeed(
            r, &(struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                    .topic_subscribe = {.topic = slice_text("t"),
                                                        .queue = numbered(r, "s", i),
                                                        .where = slice_text(where)}});
    }
}

static struct slice searched_attributes(struct rig *r, uint32_t n)
{
    static const uint8_t text[32000];
    struct op_buffer map = {0};
    struct slice kept;

    pack_map(&map, 3);
    pack_text(&map, slice_text("a"));
    pack_bytes(&map, slice_of(text, sizeof text));
    pack_text(&map, slice_text("n"));
    pack_uint(&map, n);
    pack_text(&map, slice_text("MNS.Topic"));
    pack_text(&map, slice_text("t"));
    kept = slice_of(arena_copy(&r->arena, map.data, map.len), map.len);
    op_buffer_done(&map);
    return kept;
}

/* Message i is for subscriber 2i, and for the last ones further on. */
static struct op_request searched_publish(struct rig *r)
{
    struct op_send_entry *entries = arena_get(&r->arena, MESSAGES * sizeof *entries);

    for (uint32_t i = 0; i < MESSAGES; i++) {
        entries[i] =
            (struct op_send_entry){.body = slice_text(""),
                                   .attributes = searched_attributes(
                                       r, i < MESSAGES - 1 ? 2 * i : SUBSCRIBERS - 1)};
    }
    return (struct op_request){
        .op = OP_PUBLISH,
        .publish = {.topic = slice_text("t"), .entries = entries, .count = MESSAGES}};
}

static void a_publish_evaluates_slow_filters_in_steps_and_after_a_start(void **state)
{
    struct rig *r = *state;
    const struct op_request publish = searched_publish(r);
    struct entry_builder entry = {0};
    uint32_t steps = 0;

    subscribe_searchers(r, publish.publish.entries[0].attributes.len - 1);
    add_request(&entry, &publish);
    do {
        assert_int_equal(rig_stats(r, "s0")->ready, 0);
        assert_int_equal(machine_apply_step(r->machine, r->index + 1, r->term,
                                            sealed(r, &entry), NULL, NULL),
                         HF_OK);
        if (++steps == 3) {
            rig_checkpoint(r);
            rig_reopen(r);
        }
    } while (machine_is_in_entry(r->machine));
    r->index++;
    assert_in_range(steps, MESSAGES, MESSAGES + 4);
    for (uint32_t i = 0; i < SUBSCRIBERS; i++) {
        /* Subscriber 1 gets the first message, which has lost the attribute. */
        const bool is_named =
            (i % 2 == 0 && i < 2 * (MESSAGES - 1)) || i == SUBSCRIBERS - 1;

        assert_int_equal(rig_stats(r, (const char *)numbered(r, "s", i).data)->ready,
                         is_named || i == 1);
    }
    op_buffer_done(&entry.buffer);
}

static void a_fire_counts_the_filters_of_timers(void **state)
{
    struct rig *r = *state;
    struct op_request publish = searched_publish(r);
    struct machine_queue last;

    subscribe_searchers(r, MIB);
    publish.publish.route_when_due = true;
    (void)succeed(r, &publish);
    assert_int_equal(
        machine_find_queue(r->machine, numbered(r, "s", SUBSCRIBERS - 1), &last),
        HF_OK);
    (void)rig_fire(r, last.number + 1); /* The queue of the timers was created next. */
    assert_int_equal(rig_stats(r, "s0")->ready, 1);
    assert_int_equal(rig_stats(r, "s20")->ready, 0);
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "s69")->ready, 1);
}

/* ---- weights ---- */

static void only_a_costly_request_weighs_more_than_its_messages(void **state)
{
    struct rig *r = *state;
    struct op_cancel cancel = {.has_id = true, .id.low = 1};
    struct op_tx_item item = {
        .queue = slice_text("q"), .kind = TX_CANCEL, .cancel = &cancel};
    const struct op_request tx = {.op = OP_TX, .tx = {.items = &item, .count = 1}};
    const struct op_request send = numbered_send(1, 1, SESSION);
    const struct op_request create = {.op = OP_QUEUE_CREATE,
                                      .queue_create.queue = slice_text("new")};
    const struct op_request publish = searched_publish(r);

    assert_int_equal(machine_records(r->machine, &send), 1);
    assert_int_equal(machine_records(r->machine, &tx), 1);
    cancel = (struct op_cancel){.key = slice_text("k")};
    assert_int_equal(machine_records(r->machine, &tx), MODIFY_KEYED);
    assert_int_equal(machine_records(r->machine, &create), 1);
    set_policies(r, 10, 0);
    assert_int_equal(machine_records(r->machine, &create), 11);
    subscribe_searchers(r, MIB);
    assert_int_equal(machine_records(r->machine, &publish),
                     MESSAGES * (1 + 2 * SUBSCRIBERS));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_new_queue_counts_no_others),
        TEST(a_step_of_a_policy_is_shorter_among_many_policies),
        TEST(the_records_of_many_changed_queues_are_written_in_several_steps),
        TEST(senders_that_skip_numbers_share_the_allowance),
        TEST(a_transaction_searches_the_leases_once),
        TEST(a_step_moves_fewer_messages_if_they_have_many_keys),
        TEST(missed_firings_are_counted_by_their_bytes),
        TEST(a_publish_evaluates_slow_filters_in_steps_and_after_a_start),
        TEST(a_fire_counts_the_filters_of_timers),
        TEST(only_a_costly_request_weighs_more_than_its_messages),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
