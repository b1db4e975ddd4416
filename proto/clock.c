/* clock.c: the clocks of this machine. */
#include "proto/clock.h"
#include "proto/check.h"

#include <time.h>

static int64_t read_us(clockid_t id)
{
    struct timespec now;
    int rc;

    rc = clock_gettime(id, &now);
    CHECK(rc == 0); /* both clocks exist on every Linux */
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static int64_t system_wall_ms(void *ctx)
{
    (void)ctx;
    return read_us(CLOCK_REALTIME) / 1000;
}

static int64_t system_mono_ms(void *ctx)
{
    (void)ctx;
    return read_us(CLOCK_MONOTONIC) / 1000;
}

static const struct clock_source system_clock = {
    .wall_ms = system_wall_ms,
    .mono_ms = system_mono_ms,
    .ctx = NULL,
};

const struct clock_source *clock_system(void)
{
    return &system_clock;
}

int64_t clock_mono_ms(void)
{
    return system_clock.mono_ms(NULL);
}

int64_t clock_wall_ms(void)
{
    return clock_system()->wall_ms(clock_system()->ctx);
}

int64_t clock_mono_us(void)
{
    return read_us(CLOCK_MONOTONIC);
}
