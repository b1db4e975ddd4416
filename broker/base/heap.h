/* heap.h: when the allocator returns free memory to the system.
 *
 * By default, glibc returns large blocks as soon as they are freed. A busy program allocates them
 * again a millisecond later, and the kernel must then find, clear and map each page: with large
 * bodies, that takes more time than all copies together. So a program keeps free memory while it
 * is busy, and returns it when it is quiet. With another allocator, these functions do nothing. */
#ifndef HF_BROKER_BASE_HEAP_H
#define HF_BROKER_BASE_HEAP_H

#include <stdint.h>

/* Zero-initialise. */
struct heap {
    int64_t cpu_ms;   /* of the process, at the last sweep */
    uint64_t quiet_s; /* sweeps in a row that found it quiet */
};

/* Call once, before any thread starts. */
void heap_configure(void);

/* The same, in a program whose threads allocate rarely. Otherwise each thread gets a heap of its own,
 * which keeps what the thread's largest task has needed. */
void heap_share_among_threads(void);

/* Call each second, in a program that outlives its load. */
void heap_sweep(struct heap *h);

#endif
