/* cold.c: see cold.h. */
#include "tests/lib/cold.h"

#include "raftlog/machine/preload/plan.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

static long preload_faults;

long cold_faults(void)
{
    struct rusage usage;

    assert_int_equal(getrusage(RUSAGE_THREAD, &usage), 0);
    return usage.ru_majflt - preload_faults;
}

long cold_pages_read(void)
{
    struct rusage usage;

    assert_int_equal(getrusage(RUSAGE_THREAD, &usage), 0);
    return usage.ru_inblock / (STORE_PAGE / 512);
}

void cold_run_preload(struct preload *p)
{
    const long before = cold_faults();

    preload_run(p);
    preload_faults += cold_faults() - before;
}

int cold_open_file(const struct rig *r)
{
    char path[320];

    (void)snprintf(path, sizeof path, "%s/data.mdb", r->state);
    return open(path, O_RDONLY | O_CLOEXEC);
}

size_t cold_cached_pages(const struct rig *r)
{
    int fd = cold_open_file(r);
    size_t bytes = (size_t)lseek(fd, 0, SEEK_END);
    void *map = mmap(NULL, bytes, PROT_READ, MAP_SHARED, fd, 0);
    unsigned char *cached = malloc(bytes / STORE_PAGE);
    size_t count = 0;

    assert_int_equal(mincore(map, bytes, cached), 0);
    for (size_t i = 0; i < bytes / STORE_PAGE; i++) {
        count += cached[i] & 1U;
    }
    free(cached);
    assert_int_equal(munmap(map, bytes), 0);
    assert_int_equal(close(fd), 0);
    return count;
}

void cold_reopen(struct rig *r)
{
    rig_checkpoint(r);
    cold_go_back(r);
}

void cold_go_back(struct rig *r)
{
    int fd = cold_open_file(r);

    rig_close(r);
    assert_int_equal(syscall(SYS_fdatasync, fd),
                     0); /* unit/main.c replaces fdatasync */
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(close(fd), 0);
    if (cold_cached_pages(r) > 0) {
        rig_reopen(r);
        skip(); /* the file system is in memory */
    }
    rig_reopen(r);
}

struct op_reply cold_read(struct rig *r, struct preload_plan *plan,
                          const struct op_request *request)
{
    struct op_buffer fields = {0};
    struct op_reply reply = {0};

    assert_int_equal(op_encode_fields(request, &fields), HF_OK);
    for (unsigned round = 0; round < PLAN_ROUNDS_MAX; round++) {
        const struct command read = {.type = (uint8_t)request->op,
                                     .body = slice_of(fields.data, fields.len)};
        struct preload *p;

        if (preload_plan_command(plan, r->machine, &read, 0) == 0) {
            break;
        }
        p = requests_take(&plan->requests);
        cold_run_preload(p);
        preload_free(p);
        plan->requests.loaded = plan->requests.taken;
    }
    op_buffer_done(&fields);
    machine_read(r->machine, request, r->now_ms, &r->arena, &reply);
    return reply;
}
