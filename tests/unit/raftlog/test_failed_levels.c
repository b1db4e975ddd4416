/* test_failed_levels.c: how older levels group, select and visit failed messages. */
#include "proto/bytes.h"
#include "proto/error_text.h"
#include "tests/unit/raftlog/frozen_rig.h"

/* Send a job to "q", and reject it with this error. */
static void fail_with(struct rig *r, const char *error)
{
    (void)rig_send(r, "q", "job");
    struct op_settle_entry entry = {.receipt = take_next(r, "q"),
                                    .reason = slice_text(error)};
    const struct op_reply *reply =
        rig_apply(r, REQUEST(SETTLE, settle, .queue = slice_text("q"),
                             .kind = SETTLE_REJECT, .entries = &entry, .count = 1));

    assert_int_equal(reply->error.status, HF_OK);
    assert_int_equal(reply->settle.results->error.status, HF_OK);
}

static const struct op_failed_list_reply *list(struct rig *r, struct op_failed_list op)
{
    op.queue = slice_text("q");
    op.limit = 10;
    const struct op_reply *reply =
        read_reply(r, &(struct op_request){.op = OP_FAILED_LIST, .failed_list = op});

    assert_int_equal(reply->error.status, HF_OK);
    return &reply->failed_list;
}

static uint32_t count_errors(struct rig *r)
{
    return list(r, (struct op_failed_list){.by_error = true})->error_count;
}

/* Send `batches` times LIMIT_BATCH copies of a message to "q". */
static void send_many(struct rig *r, struct op_send_entry entry, uint32_t batches,
                      bool park)
{
    struct op_send_entry entries[LIMIT_BATCH];

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i] = entry;
    }
    for (uint32_t i = 0; i < batches; i++) {
        MUST(r, SEND, send, .queue = slice_text("q"), .entries = entries,
             .count = LIMIT_BATCH, .park = park);
    }
}

/* ---- errors ---- */

static void numbers_tell_errors_apart_below_level_7(void **state)
{
    struct rig *r = *state;

    fail_with(r, "no order 17");
    fail_with(r, "no order 18");
    assert_int_equal(count_errors(r), 2);
    rig_level(r, 7);
    assert_int_equal(count_errors(r), 1);
}

static void a_part_of_an_error_selects_nothing_below_level_7(void **state)
{
    struct rig *r = *state;
    const struct op_failed_list by_part = {.last_error = slice_text("disk"),
                                           .partial = true};

    fail_with(r, "the disk is full");
    assert_int_equal(list(r, by_part)->count, 0);
    rig_level(r, 7);
    assert_int_equal(list(r, by_part)->count, 1);
}

static void errors_are_grouped_by_one_line_below_level_10(void **state)
{
    struct rig *r = *state;

    fail_with(r, "MailError: not sent\ncaused by OSError: timeout");
    fail_with(r, "StoreError: not saved\ncaused by OSError: timeout");
    assert_int_equal(count_errors(r), 1);
    rig_level(r, 10);
    assert_int_equal(count_errors(r), 2);
}

static uint64_t delete_by_hash(struct rig *r, const char *error)
{
    uint8_t id[ERROR_TEXT_ID_BYTES];

    bytes_put_u64(id, error_text_hash(slice_text(error)));
    const struct op_reply *reply =
        rig_apply(r, REQUEST(FAILED_DELETE, failed_delete, .queue = slice_text("q"),
                             .error_id = slice_of(id, sizeof id)));

    assert_int_equal(reply->error.status, HF_OK);
    return reply->failed.count;
}

static void the_id_of_an_unmasked_error_selects_it_below_level_10(void **state)
{
    struct rig *r = *state;

    fail_with(r, "no order 17");
    fail_with(r, "no order 18");
    assert_int_equal(delete_by_hash(r, "no order 17"), 1);
    rig_level(r, 10);
    assert_int_equal(delete_by_hash(r, "no order 18"), 0);
    assert_int_equal(delete_by_hash(r, "no order *"), 1);
}

/* ---- walks ---- */

/* The first letter of each dead letter with the key "k", in the order of the list. */
static const char *list_by_key(struct rig *r)
{
    const struct op_failed_list_reply *page =
        list(r, (struct op_failed_list){.key = slice_text("k")});

    return initials(r, &(struct op_receive_reply){.messages = page->messages,
                                                  .count = page->count});
}

static void a_walk_for_a_key_follows_the_queue_below_level_11(void **state)
{
    struct rig *r = *state;
    const struct slice keys = slice_text("\x91\xa1k");

    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "dead_letter", "dead"), HF_OK);
    (void)send_one(r, "q",
                   (struct op_send_entry){.body = slice_text("a"), .keys = keys});
    (void)send_one(
        r, "q",
        (struct op_send_entry){.body = slice_text("b"), .keys = keys, .priority = 1});
    for (int i = 0; i < 2; i++) {
        r->now_ms += 1000;
        assert_int_equal(
            rig_settle(r, "q", SETTLE_REJECT, take_next(r, "q"), -1)->error.status,
            HF_OK);
    }
    assert_string_equal(list_by_key(r), "ba");
    rig_level(r, 11);
    assert_string_equal(list_by_key(r), "ab");
}

/* Park two batches of messages with eight keys each. Returns how many one step deletes. */
static uint64_t delete_keyed(struct rig *r)
{
    const struct op_send_entry entry = {
        .body = slice_text("job"),
        .keys = slice_text("\x98\xa1s\xa1t\xa1u\xa1v\xa1w\xa1x\xa1y\xa1z")};

    send_many(r, entry, 2, true);
    return rig_apply(r, REQUEST(FAILED_DELETE, failed_delete, .queue = slice_text("q"),
                                .all = true))
        ->failed.count;
}

static void keys_do_not_shorten_a_step_below_level_7(void **state)
{
    struct rig *r = *state;

    assert_int_equal(delete_keyed(r), 2 * LIMIT_BATCH);
    rig_level(r, 7);
    assert_in_range(delete_keyed(r), 1, 2 * LIMIT_BATCH - 1);
}

static bool parking_needs_another_step(struct rig *r)
{
    const struct op_reply *reply = rig_apply(
        r, REQUEST(RETRYING_CHANGE, retrying_change, .queue = slice_text("q"),
                   .kind = RETRYING_PARK, .all = true, .include_ready = true));

    assert_int_equal(reply->error.status, HF_OK);
    return reply->failed.cursor.len > 0;
}

/* The purged messages wait for their sweep, and are more than one step visits. */
static void a_walk_for_due_retries_visits_purged_messages_below_level_11(void **state)
{
    struct rig *r = *state;

    send_many(r, (struct op_send_entry){.body = slice_text("job")},
              LIMIT_FIRE / LIMIT_BATCH + 1, false);
    MUST(r, QUEUE_PURGE, queue_purge, .queue = slice_text("q"));
    assert_true(parking_needs_another_step(r));
    rig_level(r, 11);
    assert_false(parking_needs_another_step(r));
}

#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(6, numbers_tell_errors_apart_below_level_7),
        AT_LEVEL(6, a_part_of_an_error_selects_nothing_below_level_7),
        AT_LEVEL(9, errors_are_grouped_by_one_line_below_level_10),
        AT_LEVEL(9, the_id_of_an_unmasked_error_selects_it_below_level_10),
        AT_LEVEL(10, a_walk_for_a_key_follows_the_queue_below_level_11),
        AT_LEVEL(6, keys_do_not_shorten_a_step_below_level_7),
        AT_LEVEL(10, a_walk_for_due_retries_visits_purged_messages_below_level_11),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
