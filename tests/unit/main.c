/* main.c: the entry point of every unit program. `test_lease NAME` runs only that case, and NAME
 * may contain * and ?. The linker's --wrap puts it in front of the program's own main. */
#include <fcntl.h>
#include <fnmatch.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

typedef int run_group_fn(const char *name, const struct CMUnitTest *tests, size_t count,
                         CMFixtureFunction setup, CMFixtureFunction teardown);

int program_main(void) __asm__("__real_main");
int shared_main(int argc, char **argv) __asm__("__wrap_main");
run_group_fn run_group __asm__("__real__cmocka_run_group_tests");
run_group_fn count_and_run_group __asm__("__wrap__cmocka_run_group_tests");

/* No unit test loses power, so a sync would only make it wait for the disk. A program that counts
 * syncs or lets them fail defines its own. */
__attribute__((weak)) int fsync(int fd)
{
    return fcntl(fd, F_GETFD) < 0 ? -1 : 0;
}

__attribute__((weak)) int fdatasync(int fildes)
{
    return fcntl(fildes, F_GETFD) < 0 ? -1 : 0;
}

static const char *pattern = "*";
static size_t matches;

int count_and_run_group(const char *name, const struct CMUnitTest *tests, size_t count,
                        CMFixtureFunction setup, CMFixtureFunction teardown)
{
    for (size_t i = 0; i < count; i++) {
        matches += fnmatch(pattern, tests[i].name, 0) == 0;
    }
    return run_group(name, tests, count, setup, teardown);
}

int shared_main(int argc, char **argv)
{
    int failed;

    if (argc > 1) {
        pattern = argv[1];
        cmocka_set_test_filter(pattern);
    }
    failed = program_main();
    if (argc > 1 && matches == 0) {
        (void)fprintf(stderr, "%s has no case '%s'\n", argv[0], pattern);
        return 2;
    }
    return failed;
}
