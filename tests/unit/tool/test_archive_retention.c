/* test_archive_retention.c: random archives are pruned, and every moment that is to be kept can
 * still be restored. The files are empty, because pruning reads only the catalog. */
#include "broker/archive/retention.h"
#include "proto/status.h"
#include "tests/lib/folder.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <unistd.h>

#define FILES_MAX 8U
#define ARCHIVES  400

static uint64_t random_state;
static struct archive_file bases[FILES_MAX];
static struct archive_file logs[FILES_MAX];
static struct archive_catalog catalog = {.bases = bases, .logs = logs};

static uint64_t below(uint64_t bound)
{
    return probe_random(&random_state) % bound;
}

static bool exists(const struct archive_file *f)
{
    return faccessat(catalog.folder_fd, f->name, F_OK, 0) == 0;
}

static void create(struct archive_file *f, const char *kind, size_t number)
{
    (void)snprintf(f->name, sizeof f->name, "%zu.%s", number, kind);
    assert_int_equal(
        close(openat(catalog.folder_fd, f->name, O_WRONLY | O_CREAT, 0600)), 0);
}

/* The date and the seen time of an entry are its index. Returns the last one. */
static uint64_t draw_archive(void)
{
    uint64_t last = 0;
    uint64_t index = 0;

    catalog.log_count = 1 + below(FILES_MAX);
    for (size_t i = 0; i < catalog.log_count; i++) {
        logs[i] = (struct archive_file){.kind = ARCHIVE_FILE_CLOSED, .first = last + 1};
        last += 1 + below(6);
        logs[i].end.index = last;
        create(&logs[i], "log", i);
    }
    for (catalog.base_count = 0; catalog.base_count < FILES_MAX && index <= last;
         index += 1 + below(8)) {
        struct archive_file *f = &bases[catalog.base_count];

        *f = (struct archive_file){.kind = ARCHIVE_FILE_BASE,
                                   .fault =
                                       below(4) == 0 ? ARCHIVE_DAMAGED : ARCHIVE_SOUND,
                                   .first = index,
                                   .time_ms = (int64_t)index,
                                   .seen_ms = (int64_t)index};
        create(f, "base", catalog.base_count++);
    }
    return last;
}

static bool has_entries(uint64_t after, uint64_t last)
{
    for (size_t i = 0; i < catalog.log_count; i++) {
        if (logs[i].end.index > after && logs[i].first <= last && after < last &&
            !exists(&logs[i])) {
            return false;
        }
    }
    return true;
}

/* The number of sound bases from which this entry can be reached. */
static unsigned ways_to_restore(uint64_t index)
{
    unsigned ways = 0;

    for (size_t i = 0; i < catalog.base_count; i++) {
        ways += bases[i].fault == ARCHIVE_SOUND && bases[i].first <= index &&
                exists(&bases[i]) && has_entries(bases[i].first, index);
    }
    return ways;
}

static void expect_uncopied_files(const struct archive_file *files, size_t count,
                                  const uint64_t *copied)
{
    for (size_t i = 0; copied != NULL && i < count; i++) {
        assert_true(exists(&files[i]) || archive_is_copied(&files[i], copied));
    }
}

/* Returns whether the first log file was removed. */
static bool prune_one_archive(void)
{
    const uint64_t last = draw_archive();
    const uint64_t horizon = below(last + 1);
    /* Either measure may be ahead: the date after a jump, and seen time if bases of an old level have an offset. */
    const uint64_t wrong = below(3);
    const struct archive_horizon given = {
        .date_ms = (int64_t)(wrong == 0 ? last : horizon),
        .seen_ms = (int64_t)(wrong == 1 ? last : horizon)};
    const uint64_t verified[VERIFIED_NUMBERS] = {[VERIFIED_FAILED] = below(4) == 0};
    const uint64_t note[COPIED_NUMBERS] = {
        [COPIED_LOG_FIRST] = below(last + 2), [COPIED_BASE_INDEX] = below(last + 2)};
    const uint64_t *copied = below(2) == 0 ? note : NULL;
    /* After a failed verification, any one base may be damaged unnoticed. */
    const unsigned needed = verified[VERIFIED_FAILED] != 0 ? 2 : 1;
    unsigned before[6 * FILES_MAX + 1] = {0};
    struct archive_error error;

    for (uint64_t index = horizon; index <= last; index++) {
        before[index] = ways_to_restore(index);
    }
    assert_true(archive_note_write(catalog.folder_fd, ARCHIVE_VERIFIED, verified,
                                   VERIFIED_NUMBERS));
    assert_int_equal(archive_retire(&catalog, given, copied, &error), HF_OK);
    for (uint64_t index = horizon; index <= last; index++) {
        assert_true(ways_to_restore(index) >=
                    (before[index] < needed ? before[index] : needed));
    }
    expect_uncopied_files(bases, catalog.base_count, copied);
    expect_uncopied_files(logs, catalog.log_count, copied);
    assert_true(exists(&logs[catalog.log_count - 1]));
    return !exists(&logs[0]);
}

static void pruning_keeps_every_moment_from_the_horizon_on(void **state)
{
    unsigned pruned = 0;

    (void)state;
    random_state = probe_seed();
    folder_make(catalog.path);
    catalog.folder_fd = open(catalog.path, O_RDONLY | O_DIRECTORY);
    for (int i = 0; i < ARCHIVES; i++) {
        pruned += prune_one_archive();
    }
    assert_true(pruned > ARCHIVES / 10);
    assert_int_equal(close(catalog.folder_fd), 0);
    folder_remove(catalog.path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pruning_keeps_every_moment_from_the_horizon_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
