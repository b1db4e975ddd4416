/* test_heap.c: free memory stays with a busy program, and leaves a quiet one. */
#include "broker/base/heap.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <pthread.h>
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

static pthread_barrier_t has_worked;
static pthread_barrier_t may_end;

static void *work_once(void *unused)
{
    (void)faults_of_a_burst();
    (void)pthread_barrier_wait(&has_worked);
    (void)pthread_barrier_wait(&may_end);
    return unused;
}

/* The threads work one after the other, and stay, as those of a node do. */
static void threads_reuse_what_others_have_freed(void **state)
{
    pthread_t threads[8];
    uint64_t bytes_before;
    uint64_t bytes_after;

    (void)state;
#if !defined(__GLIBC__)
    skip(); /* another allocator */
#endif
    heap_configure();
    heap_share_among_threads();
    assert_int_equal(pthread_barrier_init(&has_worked, NULL, 2), 0);
    assert_int_equal(pthread_barrier_init(&may_end, NULL, 8 + 1), 0);
    bytes_before = probe_memory(getpid()).anonymous_bytes;
    for (int i = 0; i < 8; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, work_once, NULL), 0);
        (void)pthread_barrier_wait(&has_worked);
    }
    bytes_after = probe_memory(getpid()).anonymous_bytes;
    (void)pthread_barrier_wait(&may_end);
    for (int i = 0; i < 8; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    assert_in_range(bytes_after, 0, bytes_before + 2 * BLOCKS * MIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(memory_stays_until_the_program_is_quiet),
        cmocka_unit_test(threads_reuse_what_others_have_freed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
