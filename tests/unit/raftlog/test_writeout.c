/* test_writeout.c: how a writeout shares a disk with the log. The disk and the clock are simulated:
 * the log makes one write during each piece that has changes, and during each pause. */
#include "raftlog/store/writeout.h"
#include "tests/lib/folder.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define KIB           1024L
#define MIB           (1024 * KIB)
#define BYTES_PER_US  125
#define CLEAN_BYTES   (1024 * MIB) /* The start of the file has no changes. */
#define CHANGED_BYTES (32 * MIB)
/* After this much log, a node with default options gives up and syncs the rest at once. */
#define HURRY_BYTES (128 * MIB)

static struct simulated_disk {
    struct writeout_pace pace;
    int64_t now_us;
    long waits;
    off_t file_bytes;
    off_t log_write_bytes;
    off_t largest_piece_bytes;
} disk;

int simulated_clock(clockid_t id, struct timespec *out) __asm__("__wrap_clock_gettime");
int simulated_sleep(const struct timespec *pause,
                    struct timespec *left) __asm__("__wrap_nanosleep");
int simulated_write(int fd, off_t at, off_t bytes,
                    unsigned flags) __asm__("__wrap_sync_file_range");
int simulated_usage(int who, struct rusage *out) __asm__("__wrap_getrusage");

int simulated_usage(int who, struct rusage *out)
{
    (void)who;
    *out = (struct rusage){.ru_nvcsw = disk.waits};
    return 0;
}

int simulated_clock(clockid_t id, struct timespec *out)
{
    (void)id;
    *out = (struct timespec){disk.now_us / 1000000, disk.now_us % 1000000 * 1000};
    return 0;
}

int simulated_sleep(const struct timespec *pause, struct timespec *left)
{
    (void)left;
    disk.waits++;
    disk.now_us += pause->tv_nsec / 1000;
    disk.pace.log_bytes += (uint64_t)disk.log_write_bytes;
    return 0;
}

/* As in a backlog, what the log takes meanwhile is appended to the file too. */
int simulated_write(int fd, off_t at, off_t bytes, unsigned flags)
{
    (void)flags;
    if (at + bytes <= CLEAN_BYTES) {
        return 0;
    }
    disk.waits++;
    disk.now_us += (bytes + disk.log_write_bytes) / BYTES_PER_US;
    disk.largest_piece_bytes = MAX(disk.largest_piece_bytes, bytes);
    disk.pace.log_bytes += (uint64_t)disk.log_write_bytes;
    disk.pace.hurry = disk.pace.log_bytes > HURRY_BYTES;
    disk.file_bytes += disk.log_write_bytes;
    return ftruncate(fd, disk.file_bytes);
}

static void write_out_beside(off_t log_write_bytes, bool follows_log)
{
    char dir[FOLDER_BYTES];
    char path[FOLDER_BYTES + 8];
    int fd;

    disk = (struct simulated_disk){.file_bytes = CLEAN_BYTES + CHANGED_BYTES,
                                   .log_write_bytes = log_write_bytes};
    disk.pace.follows_log = follows_log;
    folder_make(dir);
    (void)snprintf(path, sizeof path, "%s/data", dir);
    fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    assert_int_equal(ftruncate(fd, disk.file_bytes), 0);
    assert_int_equal(close(fd), 0);
    assert_int_equal(writeout(path, &disk.pace), 0);
    folder_remove(dir);
}

static void a_writeout_overtakes_a_growing_backlog_in_even_pieces(void **state)
{
    (void)state;
    for (off_t bytes = 256 * KIB; bytes <= 8 * MIB; bytes *= 2) {
        write_out_beside(bytes, true);
        assert_false(disk.pace.hurry);
        assert_in_range(disk.largest_piece_bytes, bytes, 2 * bytes);
    }
}

static void pieces_stay_small_beside_small_writes_of_the_log(void **state)
{
    (void)state;
    write_out_beside(16 * KIB, false);
    assert_false(disk.pace.hurry);
    assert_in_range(disk.largest_piece_bytes, 1, 256 * KIB);
}

static void a_writeout_leaves_the_log_its_share_of_the_disk(void **state)
{
    (void)state;
    write_out_beside(32 * KIB, true);
    assert_in_range(
        disk.pace.log_bytes * 100 / (uint64_t)(disk.file_bytes - CLEAN_BYTES), 60, 70);
}

static void a_writeout_ends_although_the_senders_have_stopped(void **state)
{
    (void)state;
    write_out_beside(0, true);
    assert_in_range(disk.now_us, CHANGED_BYTES / BYTES_PER_US, 4000000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_writeout_overtakes_a_growing_backlog_in_even_pieces),
        cmocka_unit_test(pieces_stay_small_beside_small_writes_of_the_log),
        cmocka_unit_test(a_writeout_leaves_the_log_its_share_of_the_disk),
        cmocka_unit_test(a_writeout_ends_although_the_senders_have_stopped),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
