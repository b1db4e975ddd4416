/* test_undecided.c: a delayed message of a transaction queue expires unless its sender confirms it. */
#include "raftlog/rules/undecided.h"
#include "tests/unit/raftlog/queue_rig.h"

#define RETENTION_MS 60000

static void create(struct rig *r, const char *label)
{
    struct op_request request = {.op = OP_QUEUE_CREATE};

    request.queue_create.queue = slice_text("q");
    request.queue_create.attributes = rig_attribute(r, "retention", RETENTION_MS);
    request.queue_create.labels = rig_attribute_text(r, label, "yes");
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static struct message_id send_delayed(struct rig *r, const char *body, int64_t delay_ms)
{
    const struct op_send_entry entry = {.body = slice_text(body),
                                        .delay = {true, delay_ms}};

    return offer(r, "q", entry)->id;
}

/* Sends a committed, a plain and an undecided message. Returns the initials of those that arrive. */
static const char *delivered(struct rig *r)
{
    const struct op_request commit = {
        .op = OP_MODIFY,
        .modify = {.queue = slice_text("q"),
                   .kind = MODIFY_RESCHEDULE,
                   .has_id = true,
                   .id = send_delayed(r, "committed", RETENTION_MS + 1),
                   .delay = {true, 1000}}};

    (void)send_delayed(r, "plain", RETENTION_MS);
    (void)send_delayed(r, "undecided", RETENTION_MS + 1);
    assert_int_equal(rig_apply(r, &commit)->error.status, HF_OK);
    rig_verify(r);
    r->now_ms += RETENTION_MS + 1;
    (void)rig_fire_due(r);
    return initials(r, rig_receive(r, "q", 3));
}

static void only_the_undecided_message_expires(void **state)
{
    create(*state, UNDECIDED_LABEL);
    assert_string_equal(delivered(*state), "cp");
    expect_state(*state, "q", 0, 2, 0, 0);
}

static void a_gap_parks_it_for_the_rest_of_its_time(void **state)
{
    struct rig *r = *state;

    create(r, UNDECIDED_LABEL);
    (void)send_delayed(r, "undecided", RETENTION_MS + 1);
    r->now_ms += 1000;
    rig_gap(r, 10 * RETENTION_MS);
    (void)rig_fire_due(r);
    r->now_ms += RETENTION_MS - 1000;
    (void)rig_fire_due(r);
    expect_state(r, "q", 0, 0, 0, 1);
    r->now_ms += 1;
    (void)rig_fire_due(r);
    expect_state(r, "q", 0, 0, 0, 0);
}

static void it_is_delivered_below_the_level(void **state)
{
    create(*state, UNDECIDED_LABEL);
    assert_string_equal(delivered(*state), "cpu");
}

static void it_is_delivered_in_an_ordinary_queue(void **state)
{
    create(*state, "other");
    assert_string_equal(delivered(*state), "cpu");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_the_undecided_message_expires, rig_setup,
                                        rig_teardown),
        cmocka_unit_test_setup_teardown(a_gap_parks_it_for_the_rest_of_its_time,
                                        rig_setup, rig_teardown),
        rig_test_at(LEVEL_UNDECIDED_EXPIRES - 1, it_is_delivered_below_the_level,
                    rig_setup, rig_teardown),
        cmocka_unit_test_setup_teardown(it_is_delivered_in_an_ordinary_queue, rig_setup,
                                        rig_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
