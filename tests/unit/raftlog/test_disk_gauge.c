/* test_disk_gauge.c: for how much of the time a node examines every command for preloads. */
#include "raftlog/node/apply/disk_gauge.h"
#include "tests/lib/test.h"

#define TICK_MS          10
#define TICKS_PER_SECOND (1000 / TICK_MS)
#define BUSY             1000 /* ids in a tick */
#define QUIET            50

struct node {
    struct disk_gauge gauge;
    struct disk_totals totals;
    int64_t now_ms;
    int64_t preloads_per_tick; /* while the gauge is on */
};

/* Returns the percentage of the ticks in which the gauge was on. While it is off, the event loop
 * itself reads the missing pages. */
static int64_t run(struct node *n, int64_t seconds, int64_t ids_per_tick,
                   int64_t pages_per_second)
{
    int64_t on = 0;

    for (int64_t tick = 0; tick < seconds * TICKS_PER_SECOND; tick++) {
        const int64_t pages = (tick + 1) * pages_per_second / TICKS_PER_SECOND -
                              tick * pages_per_second / TICKS_PER_SECOND;

        if (n->gauge.reads_disk) {
            n->totals.pages_preloaded += pages;
            n->totals.preloads += n->preloads_per_tick;
            n->totals.ids_examined += ids_per_tick;
        } else {
            n->totals.loop_faults += pages;
        }
        n->now_ms += TICK_MS;
        on += disk_gauge_update(&n->gauge, &n->totals, n->now_ms);
    }
    return 100 * on / (seconds * TICKS_PER_SECOND);
}

static struct node started(void)
{
    return (struct node){.now_ms = 1000000};
}

static void a_state_in_memory_is_not_examined(void **state)
{
    struct node n = started();

    (void)state;
    assert_int_equal(run(&n, 60, BUSY, 0), 0);
}

static void one_fault_switches_it_on_for_a_moment(void **state)
{
    struct node n = started();

    (void)state;
    n.totals.loop_faults++;
    assert_int_equal(run(&n, 10, QUIET, 0), 10);
    n.totals.loop_faults++;
    assert_int_equal(run(&n, 20, QUIET, 0), 50);
}

static void a_busy_node_that_reads_much_stays_on(void **state)
{
    struct node n = started();

    (void)state;
    assert_int_equal(run(&n, 60, BUSY, 1000), 100);
    assert_in_range(run(&n, 60, BUSY, 0), 1, 17);
    assert_int_equal(run(&n, 60, BUSY, 0), 0);
}

static void a_quiet_node_that_reads_little_stays_on(void **state)
{
    struct node n = started();

    (void)state;
    (void)run(&n, 5, QUIET, 1);
    assert_int_equal(run(&n, 60, QUIET, 1), 100);
}

static void a_busy_node_that_reads_little_is_mostly_off(void **state)
{
    struct node n = started();

    (void)state;
    (void)run(&n, 60, BUSY, 3000);
    (void)run(&n, 10, BUSY, 20);
    assert_in_range(run(&n, 60, BUSY, 20), 5, 15);
    assert_in_range(run(&n, 1, BUSY, 3000), 97, 100);
}

static void preloads_that_read_nothing_switch_it_off(void **state)
{
    struct node n = started();

    (void)state;
    n.preloads_per_tick = 20;
    for (int stray = 0; stray < 5; stray++) {
        n.totals.loop_faults++;
        assert_in_range(run(&n, 1, 0, 0), 1, 10);
        n.totals.pages_preloaded++;
        assert_in_range(run(&n, 1, 0, 0), 1, 10);
    }
    assert_in_range(run(&n, 10, 0, 50), 99, 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_state_in_memory_is_not_examined),
        cmocka_unit_test(one_fault_switches_it_on_for_a_moment),
        cmocka_unit_test(a_busy_node_that_reads_much_stays_on),
        cmocka_unit_test(a_quiet_node_that_reads_little_stays_on),
        cmocka_unit_test(a_busy_node_that_reads_little_is_mostly_off),
        cmocka_unit_test(preloads_that_read_nothing_switch_it_off),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
