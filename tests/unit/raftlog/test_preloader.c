/* test_preloader.c: when a node takes its state to be on disk, and so preloads everything. */
#include "raftlog/node/node.h"
#include "tests/lib/test.h"

#include <sys/resource.h>

static struct raftlog node;
static struct rusage loop_usage;

int __wrap_getrusage(int who, struct rusage *usage);

int __wrap_getrusage(int who, struct rusage *usage)
{
    assert_int_equal(who, RUSAGE_THREAD);
    *usage = loop_usage;
    return 0;
}

static bool preloads_at(int64_t now_ms)
{
    preloader_tick(&node, now_ms);
    return node.preloader.plan.reads_disk;
}

static void only_repeated_page_faults_start_preloads_for_long(void **state)
{
    (void)state;
    loop_usage.ru_inblock += 1000;
    assert_false(preloads_at(100000));

    loop_usage.ru_majflt++;
    assert_true(preloads_at(100100));
    loop_usage.ru_majflt++;
    assert_true(preloads_at(100200));
    assert_false(preloads_at(101200));

    loop_usage.ru_majflt++;
    assert_true(preloads_at(105000));
    loop_usage.ru_majflt++;
    assert_true(preloads_at(106000));
    assert_true(preloads_at(114999));
    assert_false(preloads_at(115000));

    loop_usage.ru_majflt++;
    assert_true(preloads_at(125000));
    assert_false(preloads_at(126000));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_repeated_page_faults_start_preloads_for_long),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
