/* heap.c: see heap.h. */
#include "broker/base/heap.h"

#include "proto/limits.h"

#include <malloc.h>
#include <time.h>

#ifdef __GLIBC__

#define HEAP_BLOCK_BYTES                                                               \
    (LIMIT_FRAME_BYTES + (1 << 20)) /* larger blocks are mapped singly */
#define HEAP_KEEP_BYTES (64 << 20)  /* free at the end of the heap */
#define HEAP_QUIET_MS   50          /* of CPU time in a second */

void heap_configure(void)
{
    /* If a value is refused, the program is slower, but correct. */
    (void)mallopt(M_MMAP_THRESHOLD, HEAP_BLOCK_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, HEAP_KEEP_BYTES);
}

void heap_share_among_threads(void)
{
    (void)mallopt(M_ARENA_MAX, 1);
}

void heap_sweep(struct heap *h)
{
    struct timespec cpu;
    int64_t cpu_ms;

    if (clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu) != 0) {
        return;
    }
    cpu_ms = (int64_t)cpu.tv_sec * 1000 + cpu.tv_nsec / 1000000;
    h->quiet_s = cpu_ms - h->cpu_ms < HEAP_QUIET_MS ? h->quiet_s + 1 : 0;
    h->cpu_ms = cpu_ms;

    /* After 2, 4, 8 ... quiet seconds: checkpoints and idle connections free memory later,
     * but each call visits all free blocks. */
    if (h->quiet_s >= 2 && (h->quiet_s & (h->quiet_s - 1)) == 0) {
        (void)malloc_trim(0); /* the result only tells whether there was any */
    }
}

#else

void heap_configure(void)
{
}

void heap_share_among_threads(void)
{
}

void heap_sweep(struct heap *h)
{
    (void)h;
}

#endif
