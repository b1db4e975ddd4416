/* test_failed.c: dead letters across a raise of the level and a restart. What the commands do
 * is checked against the model, and in tests/doors/troubleshooting. */
#include "proto/bytes.h"
#include "proto/error_text.h"
#include "proto/limits.h"
#include "tests/unit/raftlog/queue_rig.h"

static void create_queues(struct rig *r)
{
    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
}

static void reject(struct rig *r, struct slice reason)
{
    struct op_settle_entry entry = {.reason = reason};
    struct op_request request = {.op = OP_SETTLE,
                                 .settle = {.queue = slice_text("q"),
                                            .kind = SETTLE_REJECT,
                                            .entries = &entry,
                                            .count = 1}};

    rig_fresh(r);
    (void)rig_send(r, "q", "x");
    entry.receipt = rig_receive(r, "q", 1)->messages[0].receipt;
    assert_int_equal(rig_apply(r, &request)->settle.results[0].error.status, HF_OK);
}

static void errors_are_long_from_level_4_on(void **state)
{
    struct rig *r = *state;
    char text[2 * LIMIT_ERROR];
    const struct op_message *dead;

    memset(text, 'a', sizeof text);
    text[LIMIT_REASON - 1] = '\xc3';
    text[LIMIT_REASON] = '\xa9';
    text[sizeof text - 1] = 'z';
    create_queues(r);
    reject(r, slice_of(text, sizeof text));
    rig_cross(r, 4);
    reject(r, slice_of(text, sizeof text));
    dead = rig_peek(r, "dead", MESSAGE_READY, 2)->messages;
    assert_true(slice_equal(dead[0].last_error, slice_of(text, LIMIT_REASON - 1)));
    assert_in_range(dead[1].last_error.len, LIMIT_ERROR - 1, LIMIT_ERROR);
    assert_int_equal(dead[1].last_error.data[dead[1].last_error.len - 1], 'z');
}

/* Messages leave on both sides of the walk's cursor. */
static void old_dead_letters_are_counted_after_a_restart(void **state)
{
    const struct op_request retry = {
        .op = OP_FAILED_RETRY,
        .failed_retry = {.queue = slice_text("q"), .last_error = slice_text("odd")}};
    struct rig *r = *state;

    create_queues(r);
    for (int i = 0; i < 20; i++) {
        reject(r, slice_text(i % 2 != 0 ? "odd" : "even"));
    }
    rig_cross(r, 4);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_true(machine_count_dead_letters(r->machine, 7));
    assert_int_equal(rig_apply(r, &retry)->failed.count, 10);
    assert_false(machine_count_dead_letters(r->machine, 20));
    assert_int_equal(rig_stats(r, "q")->dead, 10);
    assert_int_equal(rig_stats(r, "dead")->dead_held, 10);
}

#define TRACE   "Traceback (most recent call last):\n  File \"a.py\"\n    f(429)\n"
#define INVALID "p.ValidationError: invalid"

/* Rejects one job for its `email` and one for its `amount`, and returns how many `op` deletes. */
static uint64_t delete_among_two_errors(struct rig *r, struct op_failed_delete op)
{
    struct op_request request = {.op = OP_FAILED_DELETE, .failed_delete = op};

    request.failed_delete.queue = slice_text("q");
    reject(r, slice_text(TRACE INVALID "\nemail"));
    reject(r, slice_text(TRACE INVALID "\namount"));
    return rig_apply(r, &request)->failed.count;
}

static void errors_with_one_first_line_are_apart_from_level_11_on(void **state)
{
    const struct op_failed_delete by_source = {.last_error = slice_text("429"),
                                               .partial = true};
    uint8_t id[ERROR_TEXT_ID_BYTES];
    const struct op_failed_delete by_id = {.error_id = slice_of(id, sizeof id)};
    struct rig *r = *state;

    create_queues(r);
    bytes_put_u64(id, error_text_hash(slice_text(INVALID)));
    assert_int_equal(delete_among_two_errors(r, by_id), 2);
    assert_int_equal(delete_among_two_errors(r, by_source), 2);
    rig_cross(r, 11);
    assert_int_equal(delete_among_two_errors(r, by_id), 0);
    assert_int_equal(delete_among_two_errors(r, by_source), 0);
    bytes_put_u64(id, error_text_hash(slice_text(INVALID " ... email")));
    assert_int_equal(delete_among_two_errors(r, by_id), 3);
}

/* Such a message is larger than any max_message_bytes. */
static void the_largest_message_can_be_retried(void **state)
{
    static char body[LIMIT_MESSAGE_BYTES];
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_of(body, sizeof body),
                                  .counted_bytes = sizeof body};
    const struct op_request retry = {
        .op = OP_FAILED_RETRY, .failed_retry = {.queue = slice_text("q"), .all = true}};

    create_queues(r);
    entry.attributes = rig_attribute_text(r, "a", "uncounted");
    assert_int_equal(rig_set(r, "q", "max_message_bytes", LIMIT_MESSAGE_BYTES), HF_OK);
    (void)send_one(r, "q", entry);
    reject(r, slice_text("too large to handle"));
    assert_int_equal(rig_peek(r, "dead", MESSAGE_READY, 1)->messages[0].body.len,
                     sizeof body);
    assert_int_equal(rig_apply(r, &retry)->failed.count, 1);
}

static void a_message_that_fitted_by_its_counted_size_can_be_retried(void **state)
{
    static char body[1024];
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_of(body, sizeof body),
                                  .counted_bytes = sizeof body};
    const struct op_request retry = {
        .op = OP_FAILED_RETRY, .failed_retry = {.queue = slice_text("q"), .all = true}};

    create_queues(r);
    assert_int_equal(rig_set(r, "q", "max_message_bytes", sizeof body), HF_OK);
    entry.attributes = rig_attribute_text(r, "a", "uncounted");
    (void)send_one(r, "q", entry);
    reject(r, slice_text("it failed"));
    assert_int_equal(rig_apply(r, &retry)->failed.count, 0);
    rig_cross(r, 8);
    assert_int_equal(rig_apply(r, &retry)->failed.count, 1);
    reject(r, slice_text("it failed again"));
    assert_int_equal(rig_set(r, "q", "max_message_bytes", sizeof body - 1), HF_OK);
    assert_int_equal(rig_apply(r, &retry)->failed.count, 0);
}

#define T(f)                 cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        FROM_LEVEL(3, errors_are_long_from_level_4_on),
        FROM_LEVEL(3, old_dead_letters_are_counted_after_a_restart),
        T(the_largest_message_can_be_retried),
        FROM_LEVEL(10, errors_with_one_first_line_are_apart_from_level_11_on),
        FROM_LEVEL(7, a_message_that_fitted_by_its_counted_size_can_be_retried),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
