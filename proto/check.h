/* check.h: assertions that stay on in release builds.
 *
 * CHECK is for our own mistakes: one node stops, two carry on. Bytes from a socket, a
 * file or the log are never CHECKed; they are decoded with bounds and refused with a
 * status. */
#ifndef HF_PROTO_CHECK_H
#define HF_PROTO_CHECK_H

#include <stdio.h>
#include <stdlib.h>

/* A program may set this to learn where a CHECK has failed, just before the process aborts. The
 * definition is weak, so that this header needs no library. */
__attribute__((weak, visibility("hidden"))) void (*check_observer)(const char *file, int line);

__attribute__((cold, noreturn)) static inline void check_failed(const char *condition,
                                                                const char *file, int line)
{
    fprintf(stderr, "holdfast: check failed: %s at %s:%d\n", condition, file, line);
    if (check_observer != NULL) {
        check_observer(file, line);
    }
    abort();
}

#define CHECK(condition)                                                               \
    do {                                                                               \
        if (__builtin_expect(!(condition), 0)) {                                       \
            check_failed(#condition, __FILE__, __LINE__);                              \
        }                                                                              \
    } while (0)

#endif
