/* test_appender.c: whole blocks are written, and the file holds the bytes that were appended. */
#include "raftlog/log/appender.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BLOCK      APPENDER_BLOCK_BYTES
#define GROWTH     APPENDER_GROWTH_BYTES
#define HUGE_PAGE  (2u << 20)
#define BUFFER     (HUGE_PAGE - GROWTH)
#define FILE_BYTES (7u << 20)

static enum { WELL, NEVER_DIRECT, SHORT, FULL } disk;
static char path[512];
static const void *written_from;
static void *huge_page;
static unsigned huge_requests;

__attribute__((no_sanitize("address", "thread"))) int madvise(void *at, size_t len,
                                                              int advice)
{
    if (advice == MADV_HUGEPAGE && len == HUGE_PAGE) {
        huge_page = at;
        huge_requests++;
    }
    return (int)syscall(SYS_madvise, at, len, advice);
}

ssize_t pwrite(int fd, const void *data, size_t len, off_t offset)
{
    if (disk == FULL ||
        (disk == NEVER_DIRECT && (fcntl(fd, F_GETFL) & O_DIRECT) != 0)) {
        errno = disk == FULL ? ENOSPC : EINVAL;
        return -1;
    }
    written_from = data;
    return syscall(SYS_pwrite64, fd, data, disk == SHORT ? len / 3 + 1 : len, offset);
}

static int setup(void **state)
{
    *state = probe_dir("appender");
    (void)snprintf(path, sizeof path, "%s/file", (char *)*state);
    disk = WELL;
    return 0;
}

static int teardown(void **state)
{
    probe_dir_remove(*state);
    free(*state);
    return 0;
}

static int open_file(void)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

    assert_true(fd >= 0);
    return fd;
}

/* Writes end before, at and behind the edges of a block and of the buffer. After each, a
 * reader with a cache sees all of them and zeros behind; also over a close in between. */
static void appended_bytes_are_read_back(void **state)
{
    static const size_t lengths[] = {1, BLOCK - 2,  1,   BLOCK, BLOCK + 1, 40, BUFFER,
                                     8, 2 * BUFFER, 100, 100};
    static const uint8_t zeros[GROWTH];
    static uint8_t written[FILE_BYTES];
    static uint8_t seen[FILE_BYTES];
    uint64_t random = 1;
    int reader = open_file();
    struct appender a;
    size_t end = 0;

    (void)state;
    appender_open(&a, open_file());
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        size_t whole = (end + lengths[i] + GROWTH - 1) / GROWTH * GROWTH;

        for (size_t at = end; at < end + lengths[i]; at++) {
            written[at] = (uint8_t)probe_random(&random);
        }
        assert_true(appender_write(&a, written + end, lengths[i], end));
        end += lengths[i];
        assert_int_equal(pread(reader, seen, sizeof seen, 0), whole);
        assert_int_equal(memcmp(seen, written, end), 0);
        assert_int_equal(memcmp(seen + end, zeros, whole - end), 0);
        if (i % 4 == 1) {
            assert_true(appender_close(&a));
            assert_int_equal(ftruncate(reader, (off_t)end), 0); /* as a start does */
            appender_open(&a, open_file());
        }
    }
    assert_true(appender_close(&a));
    assert_int_equal(close(reader), 0);
}

static void a_disk_may_refuse_direct_writes(void **state)
{
    disk = NEVER_DIRECT;
    appended_bytes_are_read_back(state);
}

static void a_short_write_is_completed(void **state)
{
    disk = SHORT;
    appended_bytes_are_read_back(state);
}

/* Neither a full disk nor a file that lacks the bytes before the write is passed over. */
static void failures_are_told(void **state)
{
    struct appender a;

    (void)state;
    appender_open(&a, open_file());
    assert_false(appender_write(&a, NULL, 8, 100));
    assert_int_equal(errno, EIO);
    assert_true(appender_close(&a));
    appender_open(&a, open_file());
    disk = FULL;
    assert_false(appender_write(&a, NULL, 8, 0));
    assert_int_equal(errno, ENOSPC);
    assert_true(appender_close(&a));
}

/* The page is requested by the first large write, and serves all later files. */
static void large_writes_come_from_one_huge_page(void **state)
{
    static const uint8_t large[APPENDER_LARGE_BYTES];
    struct appender a;

    (void)state;
    huge_requests = 0;
    appender_open(&a, open_file());
    assert_true(appender_write(&a, large, 100, 0));
    assert_int_equal(huge_requests, 0);
    for (int file = 0; file < 3; file++) {
        assert_true(appender_write(&a, large, sizeof large, 100));
        assert_int_equal(huge_requests, 1);
        assert_ptr_equal(written_from, huge_page);
        assert_int_equal((uintptr_t)huge_page % HUGE_PAGE, 0);
        assert_true(appender_close_file(&a));
        appender_reopen(&a, open_file());
    }
    assert_true(appender_close(&a));
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(appended_bytes_are_read_back),         T(a_disk_may_refuse_direct_writes),
        T(a_short_write_is_completed),           T(failures_are_told),
        T(large_writes_come_from_one_huge_page),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
