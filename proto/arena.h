/* arena.h: a bump allocator for what lives as long as one request: decoded arrays,
 * composed answers.
 *
 * arena_reset forgets everything at once and keeps the memory. Not thread-safe. */
#ifndef HF_PROTO_ARENA_H
#define HF_PROTO_ARENA_H

#include <stdbool.h>
#include <stddef.h>

struct arena_block;

struct arena {
    struct arena_block *first;
    struct arena_block *current; /* NULL: nothing was handed out since the last reset */
    /* Its free part. Kept here, so that a block that has left the cache is not read. */
    unsigned char *free;
    size_t free_bytes;
    size_t used_bytes; /* since the last reset */
    size_t max_bytes;
    /* An allocation has failed since the last reset, so a copy may be missing or empty. */
    bool failed;
};

/* An empty arena that will hand out at most max_bytes between two resets. Allocates
 * nothing yet. */
void arena_init(struct arena *a, size_t max_bytes);
void arena_done(struct arena *a);
void arena_reset(struct arena *a);

/* Zeroed memory aligned for any type; NULL when max_bytes or the machine's memory is
 * exhausted. Borrowed until the next reset. */
void *arena_get(struct arena *a, size_t bytes);
/* The same, but not zeroed: for a large array of which little may be used. */
void *arena_reserve(struct arena *a, size_t bytes);

/* A copy of `bytes` bytes. */
void *arena_copy(struct arena *a, const void *data, size_t bytes);

/* A printed text. Without memory it is empty. */
const char *arena_print(struct arena *a, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Was this handed out since the last reset? Needs no second copy then. */
bool arena_holds(const struct arena *a, const void *data);

#endif
