/* test_heap.c: free memory stays with a busy program, and leaves a quiet one. */
#include "broker/base/heap.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <sys/resource.h>
#include <unistd.h>

#define MIB    (1u << 20)
#define BLOCKS 16u

/* The page faults that it takes to fill and free the buffers of a pipeline of batches. */
static long faults_of_a_burst(void)
{
    void *volatile blocks[BLOCKS];
    struct rusage before;
    struct rusage after;

    assert_int_equal(getrusage(RUSAGE_SELF, &before), 0);
    for (unsigned i = 0; i < BLOCKS; i++) {
        blocks[i] = malloc(MIB);
        assert_non_null(blocks[i]);
        memset(blocks[i], 1, MIB);
    }
    for (unsigned i = 0; i < BLOCKS; i++) {
        free(blocks[i]);
    }
    assert_int_equal(getrusage(RUSAGE_SELF, &after), 0);
    return after.ru_minflt - before.ru_minflt;
}

static void memory_stays_until_the_program_is_quiet(void **state)
{
    struct heap h = {0};
    uint64_t busy_bytes;

    (void)state;
#if !defined(__GLIBC__)
    skip(); /* another allocator */
#endif
    heap_configure();
    (void)faults_of_a_burst();
    for (int burst = 0; burst < 4; burst++) {
        h.cpu_ms = -1000; /* as after a second of work */
        heap_sweep(&h);
        assert_in_range((uint64_t)faults_of_a_burst(), 0, BLOCKS * 16);
    }
    busy_bytes = probe_memory(getpid()).anonymous_bytes;
    for (int sweep = 0; sweep < 4; sweep++) {
        heap_sweep(&h);
    }
    assert_true(probe_memory(getpid()).anonymous_bytes + (BLOCKS - 2) * MIB <
                busy_bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(memory_stays_until_the_program_is_quiet),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
