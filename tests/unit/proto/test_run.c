/* test_run.c: what may begin now of messages that were received together. */
#include "proto/client/run.h"
#include "tests/lib/test.h"

static enum run_turn turn(int status, int state, int late)
{
    const struct hf_settle_result result = {
        .error.status = status, .state = state, .late = late};

    return run_turn(&result);
}

/* Acked or given up, it is gone: the next may begin. */
static void what_is_gone_lets_the_next_begin(void **state)
{
    (void)state;
    assert_int_equal(turn(HF_OK, HF_MESSAGE_DELETED, 0), RUN_NEXT);
}

/* Failed, released, or lost to somebody else: the later ones went back with it. */
static void what_comes_back_takes_the_later_ones_along(void **state)
{
    (void)state;
    assert_int_equal(turn(HF_OK, HF_MESSAGE_READY, 0), RUN_WENT_BACK);
    assert_int_equal(turn(HF_OK, HF_MESSAGE_SCHEDULED, 0), RUN_WENT_BACK);
    assert_int_equal(turn(HF_E_STALE_RECEIPT, 0, 0), RUN_WENT_BACK);
}

/* Parked, removed by somebody, or acked when its lease had ended: whether the later
 * ones are still held only the cluster knows. */
static void in_doubt_the_next_is_given_back(void **state)
{
    (void)state;
    assert_int_equal(turn(HF_OK, HF_MESSAGE_PARKED, 0), RUN_GIVE_BACK);
    assert_int_equal(turn(HF_E_MESSAGE_NOT_FOUND, 0, 0), RUN_GIVE_BACK);
    assert_int_equal(turn(HF_E_UNKNOWN_OUTCOME, 0, 0), RUN_GIVE_BACK);
    assert_int_equal(turn(HF_OK, HF_MESSAGE_DELETED, 1), RUN_GIVE_BACK);
}

static void a_run_is_cut_and_left(void **state)
{
    struct run_link l[4] = {{0}};

    (void)state;
    for (int i = 1; i < 4; i++) {
        run_follow(&l[i], &l[i - 1]);
    }
    run_leave(&l[1]);
    assert_ptr_equal(l[0].after, &l[2]);
    assert_ptr_equal(l[2].before, &l[0]);
    assert_null(l[1].before);
    assert_null(l[1].after);
    run_cut(&l[2]);
    assert_null(l[0].after);
    assert_null(l[2].before);
    assert_ptr_equal(l[2].after, &l[3]); /* it takes along what follows it */
    run_cut(&l[2]);
    run_leave(&l[3]);
    assert_null(l[2].after);
}

/* However runs come, all places get work, and the messages that wait in them are
 * bounded. */
static void every_place_gets_work(void **state)
{
    (void)state;
    for (size_t concurrency = 1; concurrency <= 256; concurrency++) {
        size_t begun = 0;
        size_t following = 0;
        uint32_t room;

        while ((room = run_room(concurrency, begun, following)) > 0) {
            begun++; /* the longest run there can be */
            following += (room < RUN_LENGTH ? room : RUN_LENGTH) - 1;
        }
        assert_int_equal(begun, concurrency);
    }
    assert_int_equal(run_room(4, 5, 0), 0);
    assert_int_equal(run_room(8, 1, 7), 7);
    assert_int_equal(run_room(100, 1, 1689), 10);
    assert_int_equal(run_room(100, 1, 1800), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_gone_lets_the_next_begin),
        cmocka_unit_test(what_comes_back_takes_the_later_ones_along),
        cmocka_unit_test(in_doubt_the_next_is_given_back),
        cmocka_unit_test(a_run_is_cut_and_left),
        cmocka_unit_test(every_place_gets_work),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
