/* test_run_levels.c: which lease of a very long run counts as failed when several have expired. */
#include "raftlog/machine/cost/steps.h"
#include "tests/unit/raftlog/frozen_rig.h"

#define HOUR_MS 3600000LL

/* Send messages of one group, and add them to the run that ends with `*last`, or begin one. */
static void extend_run(struct rig *r, struct slice *last, uint32_t count,
                       int64_t lease_ms)
{
    struct op_send_entry entries[LIMIT_BATCH];
    struct slice queue = slice_text("q");

    for (uint32_t i = 0; i < count; i++) {
        entries[i] =
            (struct op_send_entry){.body = slice_text("job"), .group = slice_text("g")};
    }
    MUST(r, SEND, send, .queue = queue, .entries = entries, .count = count);
    const struct op_reply *reply = rig_apply(
        r, REQUEST(RECEIVE, receive, .queues = &queue, .queue_count = 1, .max = count,
                   .lease = {true, lease_ms}, .partitioned = true, .receipt = *last));

    assert_int_equal(reply->error.status, HF_OK);
    assert_int_equal(reply->receive.count, count);
    *last = reply->receive.messages[count - 1].receipt;
}

/* Two leases follow the first RUN_SEARCHED of a run. Both expire, but the second has the earlier
 * deadline. Returns how many failures that counts. */
static uint64_t expire_end_of_run(struct rig *r)
{
    struct slice last = {0};

    for (uint32_t i = 0; i < RUN_SEARCHED / LIMIT_BATCH; i++) {
        extend_run(r, &last, LIMIT_BATCH, HOUR_MS);
    }
    extend_run(r, &last, 1, 2000);
    extend_run(r, &last, 1, 1000);
    r->now_ms += 2000;
    (void)rig_fire_due(r);
    assert_int_equal(rig_stats(r, "q")->leased, RUN_SEARCHED);
    return rig_stats(r, "q")->failed;
}

static void the_whole_run_is_searched_for_its_first_expiry_below_level_7(void **state)
{
    assert_int_equal(expire_end_of_run(*state), 1);
}

static void expiries_beyond_the_search_count_separately_at_level_7(void **state)
{
    assert_int_equal(expire_end_of_run(*state), 2);
}

#define AT_LEVEL(level, f) rig_test_at(level, f, setup_q, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(6, the_whole_run_is_searched_for_its_first_expiry_below_level_7),
        AT_LEVEL(7, expiries_beyond_the_search_count_separately_at_level_7),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
