/* test_numbering.c: queues after the first 2^31, and what still names the old owner of a number.
 * test_steps checks that the state stays sound; these check the answers. */
#include "raftlog/machine/numbering.h"
#include "tests/unit/raftlog/queue_rig.h"

#define FIRST_REUSING 0x80000000U

static uint32_t number_of(struct rig *r, const char *queue)
{
    struct machine_queue q;

    assert_int_equal(machine_find_queue(r->machine, slice_text(queue), &q), HF_OK);
    return q.number;
}

static void delete_queue(struct rig *r, const char *queue)
{
    const struct op_request request = {
        .op = OP_QUEUE_DELETE,
        .queue_delete = {.queue = slice_text(queue), .force = true}};

    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    (void)rig_fire_due(r);
}

static void queues_work_beyond_the_last_number(void **state)
{
    static const uint32_t starts[] = {FIRST_REUSING - 2, UINT32_MAX - 3};
    struct rig *r = *state;

    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        r->machine->next_queue = starts[i];
        for (int n = 0; n < 6; n++) {
            assert_int_equal(rig_create(r, "q"), HF_OK);
            assert_in_range(number_of(r, "q"), 1, FIRST_REUSING - 1);
            (void)rig_send_delayed(r, "q", "later", 1000);
            r->now_ms += 1000;
            (void)rig_fire_due(r);
            assert_int_equal(rig_receive(r, "q", 1)->count, 1);
            delete_queue(r, "q");
        }
        assert_true(r->machine->next_queue >= FIRST_REUSING);
    }
}

/* With the same count and time, the same number is tried first. */
static void a_number_that_was_just_freed_is_not_taken(void **state)
{
    struct rig *r = *state;
    uint32_t first;

    r->machine->next_queue = FIRST_REUSING;
    assert_int_equal(rig_create(r, "q"), HF_OK);
    first = number_of(r, "q");
    r->machine->next_queue = FIRST_REUSING;
    assert_int_equal(rig_create(r, "p"), HF_OK);
    assert_int_not_equal(number_of(r, "p"), first);
    delete_queue(r, "q");
    r->machine->next_queue = FIRST_REUSING;
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_not_equal(number_of(r, "q"), first);
}

/* Delete a queue, and later create "stranger" with its number. */
static void pass_number_on(struct rig *r, const char *queue)
{
    const uint32_t number = number_of(r, queue);
    const uint32_t next = r->machine->next_queue;

    delete_queue(r, queue);
    r->now_ms += 2LL * LIMIT_ACK_MEMORY_MS;
    r->machine->next_queue = number;
    assert_int_equal(rig_create(r, "stranger"), HF_OK);
    r->machine->next_queue = next;
}

static void redrive(struct rig *r, const char *target)
{
    const struct op_request request = {
        .op = OP_REDRIVE_START,
        .redrive_start = {.queue = slice_text("dead"),
                          .target = optional_text(target)}};

    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static void control(struct rig *r, enum redrive_control kind)
{
    const struct op_request request = {.op = OP_REDRIVE_CONTROL,
                                       .redrive_control = {.redrive = 1, .kind = kind}};

    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
}

static void make_dead_letter(struct rig *r)
{
    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    (void)rig_send(r, "q", "private");
    assert_int_equal(
        rig_settle(r, "q", SETTLE_REJECT, take_next(r, "q"), -1)->error.status, HF_OK);
}

static void expect_letter_stays(struct rig *r)
{
    r->now_ms += 1000;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "stranger")->ready, 0);
    assert_int_equal(rig_stats(r, "dead")->ready, 1);
}

static void a_dead_letter_does_not_return_to_the_new_owner(void **state)
{
    struct rig *r = *state;

    make_dead_letter(r);
    pass_number_on(r, "q");
    redrive(r, NULL);
    expect_letter_stays(r);
}

static void a_paused_redrive_does_not_go_on_to_the_new_owner(void **state)
{
    struct rig *r = *state;

    make_dead_letter(r);
    redrive(r, "q");
    control(r, REDRIVE_PAUSE);
    pass_number_on(r, "q");
    control(r, REDRIVE_RESUME);
    expect_letter_stays(r);
}

static void the_new_owner_knows_nothing_of_an_older_dead_letter(void **state)
{
    struct rig *r = *state;
    struct op_request status = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = slice_text("stranger"), .has_id = true}};
    struct op_request get = {.op = OP_GET,
                             .get = {.queue = slice_text("stranger"), .has_id = true}};
    struct op_reply reply;

    make_dead_letter(r);
    status.job_status.id = rig_receive(r, "dead", 1)->messages[0].id;
    get.get.id = status.job_status.id;
    rig_cross(r, 8);
    r->machine->next_queue = FIRST_REUSING + 1;
    pass_number_on(r, "q");
    reply = (struct op_reply){.op = status.op};
    machine_read(r->machine, &status, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.job.job->state, JOB_UNKNOWN);
    reply = (struct op_reply){.op = get.op};
    machine_read(r->machine, &get, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_E_MESSAGE_NOT_FOUND);
    assert_int_equal(reply.error.moved_to.len, 0);
}

static void a_new_queue_does_not_inherit_a_rule_from_below_level_7(void **state)
{
    struct rig *r = *state;
    /* The number that numbering.c tries first at the present time. */
    const uint64_t hash =
        machine_mix((uint64_t)r->now_ms, (uint64_t)FIRST_REUSING << 32);
    const uint32_t first_try = 1 + (uint32_t)(machine_mix(hash, 1) % INT32_MAX);
    struct op_send_entry job = {.body = slice_text("private")};
    const struct op_request rule = {.op = OP_RECUR_SET,
                                    .recur_set = {.queue = slice_text("q"),
                                                  .key = slice_text("hourly"),
                                                  .template = &job,
                                                  .every_ms = 3600000,
                                                  .catch_up = CATCH_UP_ONE,
                                                  .overlap = OVERLAP_ALLOW}};

    r->machine->next_queue = first_try;
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_apply(r, &rule)->error.status, HF_OK);
    delete_queue(r, "q");
    assert_null(queue_find_number(&r->machine->queues, first_try));

    rig_cross(r, 8);
    r->machine->next_queue = FIRST_REUSING;
    assert_int_equal(rig_create(r, "stranger"), HF_OK);
    r->now_ms += rule.recur_set.every_ms;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "stranger")->ready, 0);
}

int main(void)
{
#define TEST(name)           cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        TEST(queues_work_beyond_the_last_number),
        TEST(a_number_that_was_just_freed_is_not_taken),
        TEST(a_dead_letter_does_not_return_to_the_new_owner),
        TEST(a_paused_redrive_does_not_go_on_to_the_new_owner),
        FROM_LEVEL(7, the_new_owner_knows_nothing_of_an_older_dead_letter),
        FROM_LEVEL(6, a_new_queue_does_not_inherit_a_rule_from_below_level_7),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
