/* arena.c: a chain of blocks, each handed out from its start to its end.
 *
 * A reset rewinds to the first block and keeps the chain. A request that does not fit
 * the rest of the current block goes to the next one that is large enough, or to a new
 * block at least twice as large as the last, so that a busy arena soon consists of a
 * few blocks. Under the address sanitizer, bytes that are not handed out are poisoned:
 * a slice kept over a reset is found. */
#include "proto/arena.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#if defined(__SANITIZE_ADDRESS__)
#define ARENA_POISON 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define ARENA_POISON 1
#endif
#endif

#ifdef ARENA_POISON
#include <sanitizer/asan_interface.h>
#define POISON(p, n)   ASAN_POISON_MEMORY_REGION(p, n)
#define UNPOISON(p, n) ASAN_UNPOISON_MEMORY_REGION(p, n)
#else
#define POISON(p, n)   ((void)(p), (void)(n))
#define UNPOISON(p, n) ((void)(p), (void)(n))
#endif

#define ARENA_ALIGN       16u
#define ARENA_FIRST_BYTES 992u /* with its header 1 KiB: allocators round up from there */

struct arena_block {
    struct arena_block *next;
    size_t capacity;
    size_t used; /* of the blocks before the current one */
    size_t unused_word; /* keeps data aligned to ARENA_ALIGN */
    uint8_t data[];
};

_Static_assert(sizeof(struct arena_block) % ARENA_ALIGN == 0, "data must be aligned");

void arena_init(struct arena *a, size_t max_bytes)
{
    *a = (struct arena){.max_bytes = max_bytes};
}

void arena_done(struct arena *a)
{
    struct arena_block *block = a->first;

    while (block != NULL) {
        struct arena_block *next = block->next;

        UNPOISON(block->data, block->capacity);
        free(block);
        block = next;
    }
    arena_init(a, a->max_bytes);
}

void arena_reset(struct arena *a)
{
#ifdef ARENA_POISON
    for (struct arena_block *block = a->first; block != NULL; block = block->next) {
        POISON(block->data, block->capacity);
    }
#endif
    *a = (struct arena){.first = a->first, .max_bytes = a->max_bytes};
}

/* A block with room for `bytes`, to be put behind `last`, which may be NULL. */
static struct arena_block *arena_grow(const struct arena *a,
                                      const struct arena_block *last, size_t bytes)
{
    struct arena_block *block;
    size_t capacity = ARENA_FIRST_BYTES;

    if (last != NULL && last->capacity <= a->max_bytes / 2) {
        capacity = last->capacity * 2;
    }
    if (capacity < bytes) {
        capacity = bytes;
    }
    block = malloc(sizeof *block + capacity);
    if (block != NULL) {
        *block = (struct arena_block){.capacity = capacity};
        POISON(block->data, capacity);
    }
    return block;
}

/* Go on to a block with room for `bytes`. False: no memory. It is rarely needed, and inlined it
 * would slow down every allocation. */
__attribute__((noinline)) static bool arena_room(struct arena *a, size_t bytes)
{
    while (bytes > a->free_bytes) {
        struct arena_block **next = a->current != NULL ? &a->current->next : &a->first;

        if (*next == NULL && (*next = arena_grow(a, a->current, bytes)) == NULL) {
            return false;
        }
        if (a->current != NULL) {
            a->current->used = a->current->capacity - a->free_bytes;
        }
        a->current = *next;
        a->free = a->current->data;
        a->free_bytes = a->current->capacity;
    }
    return true;
}

static size_t rounded(size_t bytes)
{
    return bytes == 0 ? ARENA_ALIGN : (bytes + ARENA_ALIGN - 1) & ~(size_t)(ARENA_ALIGN - 1);
}

void *arena_reserve(struct arena *a, size_t bytes)
{
    void *p;

    if (bytes > SIZE_MAX / 2) {
        a->failed = true;
        return NULL; /* no machine has it, and the rounding below must not wrap */
    }
    bytes = rounded(bytes);
    if (bytes > a->max_bytes - a->used_bytes ||
        (bytes > a->free_bytes && !arena_room(a, bytes))) {
        a->failed = true;
        return NULL;
    }
    p = a->free;
    a->free += bytes;
    a->free_bytes -= bytes;
    a->used_bytes += bytes;
    UNPOISON(p, bytes);
    return p;
}

void *arena_get(struct arena *a, size_t bytes)
{
    void *p = arena_reserve(a, bytes);

    return p != NULL ? memset(p, 0, rounded(bytes)) : NULL;
}

void *arena_copy(struct arena *a, const void *data, size_t bytes)
{
    uint8_t *p = arena_reserve(a, bytes);

    if (p == NULL) {
        return NULL;
    }
    if (bytes > 0) {
        memcpy(p, data, bytes);
    }
    memset(p + bytes, 0, rounded(bytes) - bytes);
    return p;
}

bool arena_holds(const struct arena *a, const void *data)
{
    uintptr_t at = (uintptr_t)data;

    if (a->current == NULL) {
        return false;
    }
    for (const struct arena_block *b = a->first; b != a->current; b = b->next) {
        if (at >= (uintptr_t)b->data && at - (uintptr_t)b->data < b->used) {
            return true;
        }
    }
    return at >= (uintptr_t)a->current->data && at < (uintptr_t)a->free;
}

const char *arena_print(struct arena *a, const char *format, ...)
{
    va_list args;
    va_list again;
    char *text;
    int len;

    va_start(args, format);
    va_copy(again, args);
    len = vsnprintf(NULL, 0, format, args);
    text = len >= 0 ? arena_get(a, (size_t)len + 1) : NULL;
    if (text != NULL) {
        (void)vsnprintf(text, (size_t)len + 1, format, again);
    }
    va_end(again);
    va_end(args);
    return text != NULL ? text : "";
}
