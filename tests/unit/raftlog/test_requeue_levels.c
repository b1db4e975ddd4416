/* test_requeue_levels.c: the index of requeued retries is not read below level 11. */
#include "raftlog/machine/lease/group.h"
#include "tests/unit/raftlog/frozen_rig.h"

#define HOUR_MS 3600000LL

/* Below level 7, the number of a queue could reach the bit that marks the keys of that index. The
 * index by age of such a queue then has the keys that requeued retries of "q" would have. */
static void the_age_of_another_queue_does_not_count_below_level_11(void **state)
{
    struct rig *r = *state;

    assert_int_equal(rig_set(r, "q", "retention", HOUR_MS), HF_OK);
    r->machine->next_queue = queue_of(r, "q").number | GROUPED_BIT;
    assert_int_equal(rig_create(r, "p"), HF_OK);
    (void)send_one(r, "p",
                   (struct op_send_entry){
                       .body = slice_text("older"), .has_rank = true, .rank = 1000});
    r->now_ms += 1000;
    (void)rig_send(r, "q", "younger");
    assert_int_equal(rig_stats(r, "q")->first_deletion_ms, r->now_ms + HOUR_MS);
}

int main(void)
{
    /* The state is not sound with such a number. */
    const struct CMUnitTest tests[] = {
        rig_test_at(6, the_age_of_another_queue_does_not_count_below_level_11, setup_q,
                    rig_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
