/* power_cut.c: power.h as a program, for tests that are not written in C. The process that used the
 * shim must be dead.
 *
 *     power_cut UNDO             The machine went on, and another process may start.
 *     power_cut UNDO DATA SEED   The power failed, so DATA loses some of what was not synced. */
#include "tests/power/power.h"

#include "proto/check.h"

#include <stdlib.h>

int main(int argc, char **argv)
{
    struct power_figures figures = {0};
    uint64_t random;

    CHECK(argc == 2 || argc == 4);
    if (argc == 2) {
        power_stays(argv[1]);
        return 0;
    }
    random = strtoull(argv[3], NULL, 10);
    power_fail(argv[2], argv[1], &random, &figures);
    return 0;
}
