/* crash_site.c: see crash_site.h. */
#include "broker/daemon/crash_site.h"

#include <execinfo.h>
#include <inttypes.h>
#include <link.h>
#include <stdio.h>

#if defined(HAVE_LIBBACKTRACE) && __has_include(<backtrace.h>)
#include <backtrace.h>
#define READS_DEBUG_INFORMATION 1
#else
#define READS_DEBUG_INFORMATION 0
#endif

#define FRAMES_MAX 32

static struct {
    uintptr_t base; /* The address at which the program was loaded. */
    uintptr_t code_begin;
    uintptr_t code_end;
    uintptr_t site; /* The result of crash_site_find_address, or 0. */
} program;

static int find_own_code(struct dl_phdr_info *object, size_t size, void *ctx)
{
    const uintptr_t here = (uintptr_t)find_own_code;

    (void)size;
    (void)ctx;
    for (int i = 0; i < object->dlpi_phnum; i++) {
        const uintptr_t begin = object->dlpi_addr + object->dlpi_phdr[i].p_vaddr;
        const uintptr_t end = begin + object->dlpi_phdr[i].p_memsz;

        if (object->dlpi_phdr[i].p_type == PT_LOAD && begin <= here && here < end) {
            program.base = object->dlpi_addr;
            program.code_begin = begin;
            program.code_end = end;
            return 1;
        }
    }
    return 0;
}

void crash_site_prepare(void)
{
    void *frame;

    (void)dl_iterate_phdr(find_own_code, NULL);
    /* The first call loads the unwinder. */
    (void)backtrace(&frame, 1);
}

static bool is_own(const void *address)
{
    return (uintptr_t)address >= program.code_begin &&
           (uintptr_t)address < program.code_end;
}

/* The stack holds the frames of the handler, then the one through which it returns, which is not in
 * this program, and then those that the signal interrupted. */
void crash_site_find_address(struct failure *f)
{
    void *frames[FRAMES_MAX];
    const int count = backtrace(frames, FRAMES_MAX);
    int interrupted = 0;

    while (interrupted < count && is_own(frames[interrupted])) {
        interrupted++;
    }
    interrupted++;
    for (int i = interrupted; i < count; i++) {
        if (is_own(frames[i])) {
            /* A caller's frame holds the address after the call, which may be on another line. */
            program.site = (uintptr_t)frames[i] - (i == interrupted ? 0 : 1);
            (void)snprintf(f->source, sizeof f->source, "holdfastd+0x%" PRIxPTR,
                           program.site - program.base);
            return;
        }
    }
}

#if READS_DEBUG_INFORMATION

static void ignore_error(void *ctx, const char *message, int error)
{
    (void)ctx;
    (void)message;
    (void)error;
}

/* It is called for each inlined function, from the innermost one on, until it returns 1. */
static int take_line(void *failure, uintptr_t address, const char *file, int line,
                     const char *function)
{
    (void)address;
    (void)function;
    return file != NULL && failure_set_source(failure, file, line);
}

bool crash_site_find_line(struct failure *f)
{
    /* This library takes its memory from mmap, so a damaged heap does not matter. */
    struct backtrace_state *state = backtrace_create_state(NULL, 0, ignore_error, NULL);

    return state != NULL && program.site != 0 &&
           backtrace_pcinfo(state, program.site, take_line, ignore_error, f) == 1;
}

#else

bool crash_site_find_line(struct failure *f)
{
    (void)f;
    return false;
}

#endif
