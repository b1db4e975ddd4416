/* test_seen_time.c: the table of gaps, and what a gap does to stored data. The model has all rules. */
#include "raftlog/machine/seen_time.h"
#include "tests/unit/raftlog/queue_rig.h"

#define HOUR_MS 3600000LL
#define DAY_MS  (24 * HOUR_MS)

static void a_period_ends_later_by_its_gaps(void **state)
{
    struct time_gaps gaps = {0};

    (void)state;
    seen_time_add_gap(&gaps, 1500, 500);
    seen_time_add_gap(&gaps, 2100, 100);
    assert_int_equal(seen_time_end_of(&gaps, 900, 100), 1000);
    assert_int_equal(seen_time_end_of(&gaps, 900, 101), 1501);
    assert_int_equal(seen_time_end_of(&gaps, 900, 700), 2200);
    assert_int_equal(seen_time_end_of(&gaps, 1200, 1), 1501);
    assert_int_equal(seen_time_end_of(&gaps, 1200, 0), 1200);
    assert_int_equal(seen_time_end_of(&gaps, 2100, 50), 2150);
    for (int64_t now_ms = 800; now_ms < 2300; now_ms += 25) {
        const int64_t start_ms = seen_time_latest_start(&gaps, now_ms, 100);

        assert_true(seen_time_end_of(&gaps, start_ms, 100) <= now_ms);
        assert_true(seen_time_end_of(&gaps, start_ms + 1, 100) > now_ms);
    }
}

static void gaps_do_not_overlap(void **state)
{
    struct time_gaps gaps = {0};

    (void)state;
    seen_time_add_gap(&gaps, 1500, 500);
    seen_time_add_gap(&gaps, 1500, 500);
    seen_time_add_gap(&gaps, 1600, INT64_MAX);
    seen_time_add_gap(&gaps, 1700, INT64_MIN);
    assert_int_equal(gaps.count, 1);
    assert_int_equal(seen_time_at(&gaps, 1700), 1100);
}

/* It runs for eight hours a day, for ten years. No data is ever too old, or much too young. */
static void a_machine_that_sleeps_each_night_ages_its_data(void **state)
{
    struct time_gaps gaps = {0};

    (void)state;
    for (int64_t day = 1; day <= 3650; day++) {
        const int64_t morning_ms = RIG_START_MS + day * DAY_MS;

        seen_time_add_gap(&gaps, morning_ms, 16 * HOUR_MS);
        for (int64_t days = 1; days <= day; days += 1 + days / 4) {
            const int64_t true_ms = days * 8 * HOUR_MS - HOUR_MS;
            const int64_t age_ms =
                seen_time_at(&gaps, morning_ms) -
                seen_time_at(&gaps, morning_ms - days * DAY_MS + HOUR_MS);

            assert_in_range(age_ms, true_ms * 3 / 4, true_ms);
        }
    }
    assert_int_equal(gaps.count, SEEN_TIME_GAPS);
}

static void pass(struct rig *r, int64_t ms)
{
    r->now_ms += ms;
    (void)rig_fire_due(r);
}

static void a_gap_deletes_nothing_from_level_11_on(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_create_with(r, "q", "retention", 4 * DAY_MS, NULL), HF_OK);
    (void)rig_send(r, "q", "old");
    rig_gap(r, 10 * DAY_MS);
    pass(r, 0);
    assert_int_equal(rig_stats(r, "q")->expired, 1);

    rig_cross(r, LEVEL_SEEN_TIME);
    (void)rig_send(r, "q", "new");
    pass(r, DAY_MS);
    rig_gap(r, 10 * DAY_MS);
    rig_checkpoint(r);
    rig_reopen(r);
    pass(r, 3 * DAY_MS - 1);
    assert_int_equal(rig_stats(r, "q")->ready, 1);
    pass(r, 1);
    assert_int_equal(rig_stats(r, "q")->expired, 2);
}

static void a_ttl_that_a_gap_ends_parks_its_message(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x"), .ttl = {true, 3 * HOUR_MS}};
    const struct op_request send = {
        .op = OP_SEND,
        .send = {.queue = slice_text("q"), .entries = &entry, .count = 1}};
    const struct op_request kick = {.op = OP_KICK,
                                    .kick = {.queue = slice_text("q"), .count = 1}};
    const struct op_request dry_retry = {
        .op = OP_FAILED_RETRY,
        .failed_retry = {.queue = slice_text("q"), .all = true, .dry_run = true}};

    assert_int_equal(rig_create(r, "q"), HF_OK);
    assert_int_equal(rig_apply(r, &send)->error.status, HF_OK);
    for (int hour = 0; hour < 2; hour++) {
        struct op_reply predicted = {0};

        pass(r, HOUR_MS);
        rig_gap(r, DAY_MS);
        assert_int_equal(rig_receive(r, "q", 1)->count, 0);
        assert_int_equal(rig_apply(r, &kick)->count.skipped, 1);
        machine_read(r->machine, &dry_retry, r->now_ms, &r->arena, &predicted);
        assert_int_equal(predicted.failed.count, 0);
        assert_int_equal(predicted.failed.skipped, 1);
        rig_verify(r);
    }
    pass(r, HOUR_MS - 1);
    assert_int_equal(rig_stats(r, "q")->parked, 1);
    assert_int_equal(rig_stats(r, "q")->expired, 0);
    pass(r, 1);
    assert_int_equal(rig_stats(r, "q")->parked, 0);
    assert_int_equal(rig_stats(r, "q")->expired, 1);
}

static int64_t token_date_ms(struct rig *r, const char *name)
{
    const uint8_t hash[32] = {(uint8_t)name[0]};
    struct machine_token token;

    (void)rig_fire(r, 0); /* This entry carries the offset. */
    assert_true(machine_find_token(r->machine, hash, &token));
    return token.expires_ms - date_offset_ms(r->machine);
}

static struct op_send_entry with_ttl(const char *group)
{
    return (struct op_send_entry){.body = slice_text("1234"),
                                  .group = optional_text(group),
                                  .ttl = {true, HOUR_MS}};
}

static void outage(struct rig *r)
{
    rig_gap(r, DAY_MS);
    pass(r, 0);
    rig_checkpoint(r);
    rig_reopen(r);
}

static void a_message_that_a_gap_parks_fills_no_queue(void **state)
{
    static const struct {
        const char *name;
        long long value;
    } limits[] = {{"max_messages", 1}, {"max_bytes", 4}};
    struct rig *r = *state;

    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        const char *queue = limits[i].name;

        assert_int_equal(rig_create_with(r, queue, queue, limits[i].value, NULL),
                         HF_OK);
        (void)send_one(r, queue, with_ttl(NULL));
        outage(r);
        assert_int_equal(rig_stats(r, queue)->parked, 1);
        (void)rig_send(r, queue, "next");
        assert_int_equal(offer(r, queue, with_ttl(NULL))->error.status,
                         HF_E_QUEUE_FULL);
        rig_verify(r);

        pass(r, HOUR_MS);
        assert_int_equal(rig_stats(r, queue)->parked, 0);
        assert_int_equal(offer(r, queue, with_ttl(NULL))->error.status,
                         HF_E_QUEUE_FULL);
    }
}

static void a_message_that_a_gap_parks_blocks_no_group(void **state)
{
    struct rig *r = *state;
    const struct op_send_entry next = {.body = slice_text("next"),
                                       .group = slice_text("g")};

    assert_int_equal(rig_set_text(r, "q", "on_group_dead", "block"), HF_OK);
    (void)send_one(r, "q", with_ttl("g"));
    const uint64_t id = send_one(r, "q", next);

    outage(r);
    assert_int_equal(rig_stats(r, "q")->parked, 1);
    assert_int_equal(only_message(rig_receive(r, "q", 10))->id.low, id);
}

static void a_gap_does_not_delay_the_move_to_a_dead_letter_queue(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set_text(r, "q", "dead_letter", "p"), HF_OK);
    assert_int_equal(rig_set_text(r, "q", "on_expire", "dead_letter"), HF_OK);
    const uint64_t id = send_one(r, "q", with_ttl(NULL));

    outage(r);
    assert_int_equal(only_message(rig_receive(r, "p", 10))->id.low, id);
}

static void create_token(struct rig *r, const char *name, int64_t date_ms)
{
    const uint8_t hash[32] = {(uint8_t)name[0]};
    const struct op_request create = {
        .op = OP_TOKEN_CREATE,
        .token_create = {.user = slice_text("ann"),
                         .name = slice_text(name),
                         .hash = slice_of(hash, sizeof hash),
                         .expires_at = {true, date_ms + r->entry.date_offset_ms}}};

    assert_int_equal(rig_apply(r, &create)->error.status, HF_OK);
}

static void a_token_follows_the_date_from_level_11_on(void **state)
{
    struct rig *r = *state;
    const struct op_request add = {.op = OP_USER_SET,
                                   .user_set = {.user = slice_text("ann")}};
    const int64_t date_ms = RIG_START_MS + 30 * DAY_MS;

    assert_int_equal(rig_apply(r, &add)->error.status, HF_OK);
    create_token(r, "a", date_ms);
    r->entry.date_offset_ms = DAY_MS;
    assert_int_equal(token_date_ms(r, "a"), date_ms - DAY_MS);

    rig_cross(r, LEVEL_DATE_PINNED);
    r->entry.date_offset_ms = 3 * DAY_MS;
    create_token(r, "b", date_ms);
    rig_checkpoint(r);
    rig_reopen(r);
    r->entry.date_offset_ms = 10 * DAY_MS;
    assert_int_equal(token_date_ms(r, "a"), date_ms - DAY_MS);
    assert_int_equal(token_date_ms(r, "b"), date_ms);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_period_ends_later_by_its_gaps),
        cmocka_unit_test(gaps_do_not_overlap),
        cmocka_unit_test(a_machine_that_sleeps_each_night_ages_its_data),
        rig_test_from(10, a_gap_deletes_nothing_from_level_11_on, rig_setup,
                      rig_teardown_sound),
        cmocka_unit_test_setup_teardown(a_ttl_that_a_gap_ends_parks_its_message,
                                        rig_setup, rig_teardown_sound),
        cmocka_unit_test_setup_teardown(a_message_that_a_gap_parks_fills_no_queue,
                                        rig_setup, rig_teardown_sound),
        cmocka_unit_test_setup_teardown(a_message_that_a_gap_parks_blocks_no_group,
                                        setup_q, rig_teardown_sound),
        cmocka_unit_test_setup_teardown(
            a_gap_does_not_delay_the_move_to_a_dead_letter_queue, setup_q_and_p,
            rig_teardown_sound),
        rig_test_from(10, a_token_follows_the_date_from_level_11_on, rig_setup,
                      rig_teardown_sound),
    };

    return cmocka_run_group_tests_name("seen_time", tests, NULL, NULL);
}
