/* test_numbering_levels.c: which numbers queues get at older levels. */
#include "raftlog/machine/counter.h"
#include "raftlog/machine/numbering.h"
#include "tests/unit/raftlog/queue_rig.h"

static uint32_t create_as(struct rig *r, const char *queue, uint32_t count)
{
    struct machine_queue q;

    r->machine->next_queue = count;
    assert_int_equal(rig_create(r, queue), HF_OK);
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

/* The number that the first queue with a reused number tries first at the present time. */
static uint32_t first_try(const struct rig *r)
{
    const uint64_t hash =
        machine_mix((uint64_t)r->now_ms, (uint64_t)COUNTER_UPPER_HALF << 32);

    return 1 + (uint32_t)(machine_mix(hash, 1) % INT32_MAX);
}

/* A queue with such a number would not work, so this case only takes the numbers. */
static void numbers_count_on_and_wrap_below_level_7(void **state)
{
    static const uint32_t counts[] = {COUNTER_UPPER_HALF, UINT32_MAX, 0};
    struct machine *m = ((struct rig *)*state)->machine;
    struct op_error error = {0};

    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        m->next_queue = counts[i];
        assert_int_equal(numbering_check(m, &error), HF_OK);
        assert_int_equal(numbering_take(m), counts[i]);
        assert_int_equal(m->next_queue, counts[i] + 1);
    }
}

static void a_queue_that_is_deleted_below_level_7_leaves_no_tombstone(void **state)
{
    struct rig *r = *state;
    const uint32_t number = create_as(r, "q", first_try(r));

    r->machine->next_queue = COUNTER_UPPER_HALF;
    delete_queue(r, "q");
    rig_cross(r, 7);
    assert_int_equal(create_as(r, "q", COUNTER_UPPER_HALF), number);
    delete_queue(r, "q");
    assert_int_not_equal(create_as(r, "q", COUNTER_UPPER_HALF), number);
}

/* This is the fault that level 8 corrects. The new queue inherits a rule for which it was not
 * charged, so the state is not verified afterwards. */
static void level_7_reuses_a_number_that_still_has_a_rule(void **state)
{
    struct rig *r = *state;
    const uint32_t number = create_as(r, "q", first_try(r));
    struct op_send_entry job = {.body = slice_text("x")};
    const struct op_request rule = {.op = OP_RECUR_SET,
                                    .recur_set = {.queue = slice_text("q"),
                                                  .key = slice_text("hourly"),
                                                  .template = &job,
                                                  .every_ms = 3600000,
                                                  .catch_up = CATCH_UP_ONE,
                                                  .overlap = OVERLAP_ALLOW}};

    assert_int_equal(rig_apply(r, &rule)->error.status, HF_OK);
    delete_queue(r, "q");
    rig_level(r, 7);
    assert_int_equal(create_as(r, "stranger", COUNTER_UPPER_HALF), number);
}

static struct op_job status_of(struct rig *r, const char *queue, uint64_t id)
{
    const struct op_request request = {
        .op = OP_JOB_STATUS,
        .job_status = {.queue = slice_text(queue), .has_id = true, .id.low = id}};
    struct op_reply reply = {.op = request.op};

    machine_read(r->machine, &request, r->now_ms, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return *reply.job.job;
}

static void
level_7_attributes_a_moved_message_to_the_new_owner_of_a_number(void **state)
{
    struct rig *r = *state;
    const uint32_t number = create_as(r, "q", 1);
    const uint64_t id = rig_send(r, "q", "x");

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    assert_int_equal(
        rig_settle(r, "q", SETTLE_REJECT, take_next(r, "q"), -1)->error.status, HF_OK);
    delete_queue(r, "q");
    r->now_ms += 2LL * LIMIT_ACK_MEMORY_MS;
    assert_int_equal(create_as(r, "stranger", number), number);
    r->machine->next_queue = COUNTER_UPPER_HALF;
    assert_true(slice_equal(status_of(r, "stranger", id).moved_to, slice_text("dead")));
    rig_cross(r, 8);
    assert_int_equal(status_of(r, "stranger", id).state, JOB_UNKNOWN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        rig_test_at(6, numbers_count_on_and_wrap_below_level_7, rig_setup,
                    rig_teardown_sound),
        rig_test_from(6, a_queue_that_is_deleted_below_level_7_leaves_no_tombstone,
                      rig_setup, rig_teardown_sound),
        rig_test_at(6, level_7_reuses_a_number_that_still_has_a_rule, rig_setup,
                    rig_teardown),
        rig_test_from(7,
                      level_7_attributes_a_moved_message_to_the_new_owner_of_a_number,
                      rig_setup, rig_teardown_sound),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
