/* test_progress.c: what the progress line writes to a pseudo-terminal, at given times. */
#include "broker/base/progress.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <unistd.h>

static int screen;
static FILE *terminal;
static struct progress progress;

static int open_terminal(void **state)
{
    (void)state;
    screen = posix_openpt(O_RDWR | O_NOCTTY);
    assert_int_equal(grantpt(screen), 0);
    assert_int_equal(unlockpt(screen), 0);
    terminal = fdopen(open(ptsname(screen), O_WRONLY | O_NOCTTY), "w");
    assert_non_null(terminal);
    unsetenv("HOLDFAST_PROGRESS_DELAY");
    progress_start(&progress, terminal, "move", PROGRESS_MESSAGES);
    return 0;
}

static int close_terminal(void **state)
{
    (void)state;
    return fclose(terminal) + close(screen);
}

static void update(int64_t after_ms, uint64_t done, uint64_t total)
{
    progress_update_at(&progress,
                       (struct progress_amount){.done = done, .total = total},
                       progress.began_ms + after_ms);
}

/* Everything that was written since the last call. A marker shows where it ends. */
static void expect(const char *text)
{
    char got[256] = "";
    size_t len = 0;

    assert_int_equal(write(fileno(terminal), "$", 1), 1);
    while (read(screen, got + len, 1) == 1 && got[len] != '$') {
        assert_true(++len < sizeof got);
    }
    got[len] = '\0';
    assert_string_equal(got, text);
}

static void short_work_shows_nothing(void **state)
{
    (void)state;
    update(0, 1, 10);
    update(499, 10, 10);
    progress_clear(&progress);
    expect("");
}

static void redraws_are_limited_except_for_the_last(void **state)
{
    (void)state;
    update(500, 100, 400);
    expect("\rmove: 100 of 400 messages (25%), 200/s, 0:00");
    update(749, 200, 400);
    expect("");
    update(750, 300, 400);
    expect("\rmove: 300 of 400 messages (75%), 400/s, 0:00");
    update(800, 400, 400);
    update(801, 400, 400);
    expect("\rmove: 400 of 400 messages (100%), 500/s, 0:00");
}

static void a_total_that_was_too_low_is_dropped_and_overwritten(void **state)
{
    (void)state;
    update(1000, 5, 10);
    expect("\rmove: 5 of 10 messages (50%), 5/s, 0:01");
    update(61000, 122, 10);
    expect("\rmove: 122 messages, 2/s, 1:01          ");
}

static void bytes_have_units(void **state)
{
    (void)state;
    progress_start(&progress, terminal, "backup", PROGRESS_BYTES);
    update(1000, 0, 0);
    expect("\rbackup: 0 B, 0 B/s, 0:01");
    update(2000, 1 << 20, 3ULL << 29);
    expect("\rbackup: 1.0 MiB of 1.5 GiB (0%), 512.0 KiB/s, 0:02");
}

static void the_line_fits_the_window_and_is_erased_once(void **state)
{
    (void)state;
    update(1000, 5, 0);
    expect("\rmove: 5 messages, 5/s, 0:01");
    assert_int_equal(ioctl(screen, TIOCSWINSZ, &(struct winsize){.ws_col = 10}), 0);
    update(2000, 6, 0);
    expect("\rmove: 6 m");
    progress_clear(&progress);
    progress_clear(&progress);
    expect("\r         \r");
}

static void a_file_gets_nothing(void **state)
{
    FILE *file = tmpfile();

    (void)state;
    progress_start(&progress, file, "move", PROGRESS_MESSAGES);
    update(1000, 5, 10);
    progress_clear(&progress);
    assert_int_equal(ftell(file), 0);
    assert_int_equal(fclose(file), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_terminal, close_terminal)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(short_work_shows_nothing),
        TEST(redraws_are_limited_except_for_the_last),
        TEST(a_total_that_was_too_low_is_dropped_and_overwritten),
        TEST(bytes_have_units),
        TEST(the_line_fits_the_window_and_is_erased_once),
        TEST(a_file_gets_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
