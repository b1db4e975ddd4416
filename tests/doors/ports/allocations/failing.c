/* failing.c: turns the gateway into failing_gateway, in which a chosen allocation fails.
 *
 * The file that FAILING_COUNTDOWN names holds one 64-bit number, which the test shares. Each
 * allocation lowers it until it is 0, and the one that makes it 0 fails. Allocations in an
 * arena count individually, because any of them may be the one that needs a new block.
 *
 * The linker redirects only the gateway's own calls. Of its shared libraries, this covers
 * jansson, which uses the gateway's allocator, and the responses of libmicrohttpd. */
#include "proto/arena.h"
#include "proto/check.h"

#include <errno.h>
#include <fcntl.h>
#include <microhttpd.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* Declared here, because clang-tidy may lack the headers of the sanitizers. */
void print_stack(void) __asm__("__sanitizer_print_stack_trace");

static _Atomic uint64_t *countdown;

__attribute__((constructor)) static void map_countdown(void)
{
    const char *path = getenv("FAILING_COUNTDOWN");
    const int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;

    CHECK(fd >= 0);
    countdown =
        mmap(NULL, sizeof *countdown, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    CHECK(countdown != MAP_FAILED && close(fd) == 0);
}

static bool fails(struct arena *arena)
{
    uint64_t left = *countdown;

    while (left > 0 && !atomic_compare_exchange_weak(countdown, &left, left - 1)) {
    }
    if (left != 1) {
        return false;
    }
    if (getenv("FAILING_TRACE") != NULL) {
        print_stack();
    }
    if (arena != NULL) {
        arena->failed = true;
    }
    errno = ENOMEM;
    return true;
}

#define WRAP(name, arena, arguments, ...)                                              \
    void *real_##name(__VA_ARGS__) __asm__("__real_" #name);                           \
    void *failing_##name(__VA_ARGS__) __asm__("__wrap_" #name);                        \
    void *failing_##name(__VA_ARGS__)                                                  \
    {                                                                                  \
        return fails(arena) ? NULL : real_##name arguments;                            \
    }

WRAP(malloc, NULL, (bytes), size_t bytes)
WRAP(calloc, NULL, (count, bytes), size_t count, size_t bytes)
WRAP(realloc, NULL, (old, bytes), void *old, size_t bytes)
WRAP(strdup, NULL, (text), const char *text)
WRAP(arena_get, a, (a, bytes), struct arena *a, size_t bytes)
WRAP(arena_reserve, a, (a, bytes), struct arena *a, size_t bytes)
WRAP(arena_copy, a, (a, data, bytes), struct arena *a, const void *data, size_t bytes)
WRAP(MHD_create_response_from_buffer, NULL, (bytes, data, mode), size_t bytes,
     void *data, enum MHD_ResponseMemoryMode mode)
WRAP(MHD_create_response_from_callback, NULL, (bytes, block, reader, ctx, done),
     uint64_t bytes, size_t block, MHD_ContentReaderCallback reader, void *ctx,
     MHD_ContentReaderFreeCallback done)

__attribute__((format(printf, 2, 3))) const char *
failing_arena_print(struct arena *a, const char *format,
                    ...) __asm__("__wrap_arena_print");
const char *failing_arena_print(struct arena *a, const char *format, ...)
{
    const char *copy;
    char *text;
    va_list args;

    va_start(args, format);
    CHECK(vasprintf(&text, format, args) >= 0);
    va_end(args);
    copy = failing_arena_copy(a, text, strlen(text) + 1);
    free(text);
    return copy != NULL ? copy : "";
}
