/* test_push_target.c: push targets and their circuit breaker. The model draws more cases. */
#include "raftlog/machine/push/target.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#define DAY_MS 86400000

static struct op_reply *set(struct rig *r, const char *queue, struct slice attributes,
                            bool rotate)
{
    return rig_apply(r, &(struct op_request){.op = OP_PUSH_SET,
                                             .push_set = {.queue = slice_text(queue),
                                                          .attributes = attributes,
                                                          .rotate = rotate}});
}

static struct op_reply *set_url(struct rig *r, const char *queue, const char *url)
{
    return set(r, queue, rig_attribute_text(r, "url", url), false);
}

static struct op_push_list_reply list(struct rig *r, struct op_push_list op)
{
    struct op_reply reply = {.op = OP_PUSH_LIST};

    machine_push_list(r->machine, &op, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return reply.push_list;
}

static struct op_push_target show(struct rig *r)
{
    struct op_push_list_reply page =
        list(r, (struct op_push_list){.queue = slice_text("q")});

    assert_int_equal(page.count, 1);
    return page.targets[0];
}

static struct op_reply *receive_for(struct rig *r, uint64_t version)
{
    struct slice queue = slice_text("q");

    return rig_apply(r, &(struct op_request){.op = OP_RECEIVE,
                                             .receive = {.queues = &queue,
                                                         .queue_count = 1,
                                                         .max = 100,
                                                         .push_version = version}});
}

static struct op_receive_reply *receive(struct rig *r)
{
    return &receive_for(r, show(r).version)->receive;
}

/* `probe` may be NULL. */
static struct op_push_control_reply control(struct rig *r, enum push_control kind,
                                            const struct op_message *probe,
                                            uint32_t status)
{
    struct op_request q = {.op = OP_PUSH_CONTROL,
                           .push_control = {.queue = slice_text("q"),
                                            .kind = kind,
                                            .has_id = probe != NULL,
                                            .http_status = status,
                                            .count = 1}};
    struct op_reply *reply;

    if (probe != NULL) {
        q.push_control.id = probe->id;
    }
    reply = rig_apply(r, &q);
    assert_int_equal(reply->error.status, HF_OK);
    return reply->push_control;
}

/* The queue "q" with a target, and messages with the ids 1 to `count`. */
static void prepare(struct rig *r, int count)
{
    rig_create(r, "q");
    assert_int_equal(set_url(r, "q", "http://a/")->error.status, HF_OK);
    while (count-- > 0) {
        rig_send(r, "q", "work");
    }
}

static void a_target_needs_level_4(void **state)
{
    struct rig *r = *state;
    struct op_request q = {.op = OP_PUSH_SET, .level = 4};
    struct op_error error;

    q.push_set.queue = slice_text("q");
    q.push_set.attributes = rig_attribute_text(r, "url", "http://a/");
    rig_create(r, "q");
    assert_int_equal(machine_check(r->machine, &q, &error), HF_E_UNSUPPORTED);
    assert_int_equal(list(r, (struct op_push_list){0}).count, 0);
    rig_cross(r, 4);
    assert_true(rig_apply(r, &q)->push_set.changed);
    assert_int_equal(show(r).max_inflight, 16);
}

static void no_message_is_leased_for_an_old_version(void **state)
{
    struct rig *r = *state;
    const struct op_request delete = {.op = OP_QUEUE_DELETE,
                                      .queue_delete = {slice_text("q"), true, 0}};
    uint64_t first;

    prepare(r, 1);
    first = show(r).version;
    assert_false(set_url(r, "q", "http://a/")->push_set.changed);
    assert_int_equal(show(r).version, first);
    set_url(r, "q", "http://b/");
    assert_int_equal(receive_for(r, first)->error.status, HF_E_PUSH_TARGET_CHANGED);
    assert_int_equal(receive(r)->count, 1);
    rig_apply(r, &delete);
    rig_create(r, "q");
    assert_int_equal(list(r, (struct op_push_list){0}).count, 0);
    set_url(r, "q", "http://c/");
    assert_int_equal(receive_for(r, first)->error.status, HF_E_PUSH_TARGET_CHANGED);
}

static void a_rotation_keeps_the_previous_salt_for_a_day(void **state)
{
    struct rig *r = *state;
    struct slice first;

    prepare(r, 0);
    first = show(r).salt;
    set_url(r, "q", "http://b/");
    assert_true(slice_equal(show(r).salt, first));
    assert_null(show(r).previous_salt.data);
    set(r, "q", (struct slice){0}, true);
    assert_false(slice_equal(show(r).salt, first));
    r->now_ms += DAY_MS - 1;
    assert_true(slice_equal(show(r).previous_salt, first));
    r->now_ms++;
    assert_null(show(r).previous_salt.data);
}

static void holds_double_and_probes_go_backwards_in_a_ring(void **state)
{
    static const int64_t holds_ms[] = {1000,  2000,  4000,  8000,
                                       16000, 32000, 60000, 60000};
    struct rig *r = *state;
    int64_t until_ms;

    prepare(r, 3);
    until_ms = control(r, PUSH_CONTROL_HOLD, NULL, 503).until;
    for (uint64_t i = 0; i < 8; i++) {
        const struct op_receive_reply *got;

        assert_int_equal(until_ms - r->now_ms, holds_ms[i]);
        assert_int_equal(control(r, PUSH_CONTROL_HOLD, NULL, 503).until, until_ms);
        r->now_ms = until_ms - 1;
        assert_int_equal(receive(r)->count, 0);
        r->now_ms++;
        got = receive(r);
        assert_true(got->probe && got->count == 1);
        assert_int_equal(got->messages[0].id.low, 3 - i % 3);
        assert_int_equal(receive(r)->count, 0);
        until_ms = control(r, PUSH_CONTROL_HOLD, got->messages, 503).until;
        rig_settle(r, "q", SETTLE_RELEASE, got->messages[0].receipt, -1);
    }
    assert_int_equal(rig_receive(r, "q", 10)->count, 3); /* other consumers go on */
}

static void after_a_good_probe_the_window_grows_with_each_ack(void **state)
{
    struct rig *r = *state;
    const struct op_receive_reply *got;

    prepare(r, 100);
    r->now_ms = control(r, PUSH_CONTROL_HOLD, NULL, 503).until;
    got = receive(r);
    assert_int_equal(control(r, PUSH_CONTROL_RECOVER, got->messages, 0).state,
                     PUSH_ACTIVE);
    for (uint32_t expected = 2; expected <= 32; expected *= 2) {
        for (uint32_t i = 0; i < got->count; i++) {
            rig_settle(r, "q", SETTLE_ACK, got->messages[i].receipt, -1);
        }
        got = receive(r);
        assert_false(got->probe);
        assert_int_equal(got->count, expected < 16 ? expected : 16);
    }
}

static void five_times_410_stop_a_target_until_it_is_resumed(void **state)
{
    struct rig *r = *state;
    struct op_push_control_reply now;

    prepare(r, 1);
    now = control(r, PUSH_CONTROL_HOLD, NULL, 410);
    for (int i = 1; i < 5; i++) {
        const struct op_message *probe;

        assert_int_equal(now.state, PUSH_HELD);
        r->now_ms = now.until;
        probe = receive(r)->messages;
        now = control(r, PUSH_CONTROL_HOLD, probe, 410);
        rig_settle(r, "q", SETTLE_RELEASE, probe->receipt, -1);
    }
    r->now_ms += DAY_MS;
    assert_int_equal(show(r).state, PUSH_STOPPED);
    assert_int_equal(receive(r)->count, 0);
    control(r, PUSH_CONTROL_RESUME, NULL, 0);
    assert_int_equal(receive(r)->count, 1);
}

static void the_end_of_a_hold_is_a_deadline_also_after_a_restart(void **state)
{
    struct rig *r = *state;
    struct machine_queue q;
    int64_t until_ms;

    prepare(r, 1);
    until_ms = control(r, PUSH_CONTROL_HOLD, NULL, 503).until;
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    assert_int_equal(q.next_due_ms, until_ms);
    assert_false(machine_may_push(r->machine, q.number, show(r).version));
    r->now_ms = until_ms;
    rig_fire(r, q.number);
    assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
    assert_true(q.next_due_ms > until_ms);
    assert_true(machine_may_push(r->machine, q.number, show(r).version));
}

/* Wait as the leader would, and return the next probe. */
static const struct op_message *next_probe(struct rig *r)
{
    const struct op_receive_reply *got;
    struct machine_queue q;

    while ((got = receive(r))->count == 0) {
        assert_int_equal(machine_find_queue(r->machine, slice_text("q"), &q), HF_OK);
        r->now_ms = q.next_due_ms;
        rig_fire(r, q.number);
    }
    assert_true(got->probe);
    return got->messages;
}

/* Returns its id. */
static uint64_t fail_next_probe(struct rig *r)
{
    const struct op_message *probe = next_probe(r);

    control(r, PUSH_CONTROL_HOLD, probe, 404);
    rig_settle(r, "q", SETTLE_RELEASE, probe->receipt, -1);
    return probe->id.low;
}

static void at_level_4_only_the_last_probe_counts_and_no_hold_ends_early(void **state)
{
    struct rig *r = *state;
    struct op_message other;
    int64_t until_ms;

    prepare(r, 100);
    control(r, PUSH_CONTROL_HOLD, NULL, 404);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(fail_next_probe(r), 100 - i); /* from the end of the line */
    }
    until_ms = show(r).until;
    other = *next_probe(r);
    assert_int_equal(r->now_ms, until_ms);
    other.id.low++;
    assert_int_equal(control(r, PUSH_CONTROL_RECOVER, &other, 0).state, PUSH_TRYING);
}

/* A count needs a record format that release 0.3.0 cannot read. */
static void at_level_4_probes_are_not_counted(void **state)
{
    struct rig *r = *state;
    struct target t;

    prepare(r, 1);
    control(r, PUSH_CONTROL_HOLD, NULL, 404);
    (void)fail_next_probe(r);
    assert_true(
        target_get(r->machine, queue_find(&r->machine->queues, slice_text("q")), &t));
    assert_int_equal(t.probes, 0);
}

static void prepare_held(struct rig *r, int count)
{
    prepare(r, count);
    control(r, PUSH_CONTROL_HOLD, NULL, 404);
}

static void probes_are_spread_and_try_each_message_once(void **state)
{
    struct rig *r = *state;
    bool tried[100] = {false};
    unsigned fifths = 0;

    prepare_held(r, 100);
    for (int i = 0; i < 100; i++) {
        const int64_t before_ms = r->now_ms;
        const uint64_t place = fail_next_probe(r) - 1;

        assert_in_range(r->now_ms - before_ms, 1000, 3000);
        assert_false(tried[place]);
        tried[place] = true;
        fifths |= 1u << place / 20;
        assert_true(i < 7 || fifths == 0x1f);
    }
}

static void a_new_message_ends_a_long_hold_also_after_a_restart(void **state)
{
    struct rig *r = *state;
    int64_t sent_ms;
    uint64_t id;

    prepare_held(r, 5);
    for (int i = 0; i < 10; i++) {
        (void)fail_next_probe(r);
    }
    assert_int_equal(show(r).until - r->now_ms, 60000);
    rig_checkpoint(r);
    rig_reopen(r);
    sent_ms = r->now_ms;
    id = rig_send(r, "q", "new");
    assert_int_equal(next_probe(r)->id.low, id);
    assert_int_equal(r->now_ms - sent_ms, 3000);
}

static void a_new_message_is_probed_soon_behind_a_long_line(void **state)
{
    struct rig *r = *state;
    uint64_t id;

    prepare_held(r, 3000);
    (void)fail_next_probe(r);
    id = rig_send(r, "q", "new");
    assert_true(fail_next_probe(r) == id || fail_next_probe(r) == id);
}

/* Otherwise one FIRE could search the backlogs of a thousand failing targets. */
static void a_review_counts_towards_the_limit_of_its_fire(void **state)
{
    struct rig *r = *state;

    prepare_held(r, 1100);
    for (int i = 0; i < 3; i++) {
        (void)fail_next_probe(r);
    }
    r->now_ms += 3000;
    assert_in_range(rig_fire_due(r), LIMIT_FIRE / 4, LIMIT_FIRE);
    assert_int_equal(show(r).state, PUSH_TRYING);
}

static void a_hold_that_the_endpoint_asked_for_is_kept(void **state)
{
    struct rig *r = *state;
    const struct op_request hold = {.op = OP_PUSH_CONTROL,
                                    .push_control = {.queue = slice_text("q"),
                                                     .kind = PUSH_CONTROL_HOLD,
                                                     .count = 1,
                                                     .retry_after_ms = 90000}};
    int64_t until_ms;

    prepare(r, 5);
    until_ms = rig_apply(r, &hold)->push_control.until;
    (void)next_probe(r);
    assert_int_equal(r->now_ms, until_ms);
}

static void a_slow_probe_keeps_no_other_back_and_still_counts(void **state)
{
    struct rig *r = *state;
    const struct op_message *slow;
    int64_t begun_ms;

    prepare_held(r, 100);
    slow = next_probe(r);
    begun_ms = r->now_ms;
    (void)fail_next_probe(r);
    assert_int_equal(r->now_ms - begun_ms, 3000);
    assert_int_equal(control(r, PUSH_CONTROL_RECOVER, slow, 0).state, PUSH_ACTIVE);
    for (uint64_t window = 1; window < 16;
         window *= 2) { /* although nothing is settled */
        assert_int_equal(show(r).window, window);
        r->now_ms += 3000;
        rig_fire_due(r);
    }
    assert_int_equal(show(r).window, 0);
}

static void a_release_keeps_its_reason_from_level_5_on(void **state)
{
    struct rig *r = *state;
    struct op_settle_entry entry = {.reason = slice_text("503 locked")};
    const struct op_request release = {.op = OP_SETTLE,
                                       .settle = {.queue = slice_text("q"),
                                                  .kind = SETTLE_RELEASE,
                                                  .entries = &entry,
                                                  .count = 1}};
    struct op_buffer fields = {0};
    struct op_request decoded;
    struct op_error error = {0};

    prepare(r, 1);
    entry.receipt = receive(r)->messages[0].receipt;
    assert_int_equal(op_encode_fields(&release, &fields), HF_OK);
    assert_int_equal(op_decode_fields(slice_of(fields.data, fields.len), OP_SETTLE,
                                      &r->arena, &decoded, &error),
                     HF_OK);
    assert_int_equal(machine_check(r->machine, &decoded, &error), HF_E_UNSUPPORTED);
    op_buffer_done(&fields);
    assert_int_not_equal(rig_apply(r, &release)->error.status, HF_OK);
    rig_cross(r, 5);
    rig_apply(r, &release);
    assert_true(slice_equal(receive(r)->messages[0].last_error, entry.reason));
}

static void a_timeout_must_fit_into_the_lease(void **state)
{
    struct rig *r = *state;

    prepare(r, 0);
    rig_set(r, "q", "max_lease_total", 60000);
    assert_int_equal(
        set(r, "q", rig_attribute(r, "timeout", 60001), false)->error.status,
        HF_E_INVALID_ARGUMENT);
    assert_true(
        set(r, "q", rig_attribute(r, "timeout", 60000), false)->push_set.changed);
}

static void targets_are_listed_in_pages_and_limited_in_number(void **state)
{
    struct rig *r = *state;
    struct op_push_list op = {.prefix = slice_text("q12"), .limit = 100};
    struct op_push_list_reply page;
    char name[16];

    for (unsigned i = 0; i <= LIMIT_PUSH_TARGETS; i++) {
        (void)snprintf(name, sizeof name, "q%u", i);
        rig_fresh(r);
        rig_create(r, name);
        assert_int_equal(set_url(r, name, "http://a/")->error.status,
                         i < LIMIT_PUSH_TARGETS ? HF_OK : HF_E_INVALID_ARGUMENT);
    }
    assert_true(set_url(r, "q0", "http://b/")->push_set.changed);
    page = list(r, op);
    assert_true(page.more && slice_equal(page.targets[0].queue, op.prefix));
    op.after = page.targets[99].queue;
    page = list(r, op);
    assert_true(!page.more && page.count == 11);
    op.if_version = page.version;
    assert_true(list(r, op).unchanged);
    rig_set(r, "q7", "max_inflight", 3);
    assert_false(list(r, op).unchanged);
}

#define TEST(name)           cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)
#define AT_LEVEL(level, f)   rig_test_at(level, f, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        FROM_LEVEL(3, a_target_needs_level_4),
        TEST(no_message_is_leased_for_an_old_version),
        TEST(a_rotation_keeps_the_previous_salt_for_a_day),
        TEST(holds_double_and_probes_go_backwards_in_a_ring),
        TEST(after_a_good_probe_the_window_grows_with_each_ack),
        TEST(five_times_410_stop_a_target_until_it_is_resumed),
        TEST(the_end_of_a_hold_is_a_deadline_also_after_a_restart),
        TEST(probes_are_spread_and_try_each_message_once),
        TEST(a_new_message_ends_a_long_hold_also_after_a_restart),
        TEST(a_new_message_is_probed_soon_behind_a_long_line),
        TEST(a_review_counts_towards_the_limit_of_its_fire),
        TEST(a_hold_that_the_endpoint_asked_for_is_kept),
        TEST(a_slow_probe_keeps_no_other_back_and_still_counts),
        AT_LEVEL(4, at_level_4_only_the_last_probe_counts_and_no_hold_ends_early),
        AT_LEVEL(4, at_level_4_probes_are_not_counted),
        FROM_LEVEL(4, a_release_keeps_its_reason_from_level_5_on),
        TEST(a_timeout_must_fit_into_the_lease),
        TEST(targets_are_listed_in_pages_and_limited_in_number),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
