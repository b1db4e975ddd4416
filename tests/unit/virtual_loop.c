/* virtual_loop.c: runs a unit test on the simulated libuv, network and clock of tests/whole.
 *
 * The test calls uv_run as usual. Its own code counts as part of the loop's turn, and virtual time
 * passes only while it waits. Files are real. One loop can exist at a time. */
#include "proto/check.h"
#include "tests/whole/posix.h"
#include "tests/whole/uv_inside.h"

#define SEED      1
#define HOST      1
#define TRAVEL_US 200
#define WORK_US   2000

static uv_loop_t *current;

int uv_loop_init(uv_loop_t *loop)
{
    if (clockwork_us() == 0) {
        clockwork_init();
    }
    posix_init(SEED, 0);
    net_init(SEED);
    net_weather(&(struct net_weather){.travel_us = TRAVEL_US});
    current = loop_new(HOST, SEED, WORK_US);
    *loop = *current;
    loop_enter(loop);
    return 0;
}

int uv_loop_close(uv_loop_t *loop)
{
    if (loop_pending(loop)) {
        return UV_EBUSY;
    }
    loop_kill(loop);
    loop_leave(loop);
    return 0;
}

static void do_nothing(void *ctx)
{
    (void)ctx;
}

int uv_run(uv_loop_t *loop, uv_run_mode mode)
{
    uint64_t turns = loop_turns(loop);

    if (mode == UV_RUN_NOWAIT) {
        loop_post(loop, do_nothing, NULL);
    }
    loop_leave(loop);
    while (loop_pending(loop) &&
           (mode == UV_RUN_DEFAULT || loop_turns(loop) == turns)) {
        CHECK(clockwork_step());
    }
    loop_enter(loop);
    return loop_pending(loop);
}

int virtual_usleep(unsigned us) __asm__("__wrap_usleep");
uint16_t virtual_port(void) __asm__("__wrap_probe_port");
int virtual_sync_file_range(int fd, off_t at, off_t bytes,
                            unsigned flags) __asm__("__wrap_sync_file_range");

/* The loop's thread sleeps, while the network and the other threads go on. */
int virtual_usleep(unsigned us)
{
    int64_t until_us = clockwork_us() + us;

    loop_freeze(current, us / 1000 + 1);
    clockwork_after_us(us, do_nothing, NULL);
    while (clockwork_us() < until_us) {
        CHECK(clockwork_step());
    }
    return 0;
}

/* The last two digits of a port name the simulated machine. */
uint16_t virtual_port(void)
{
    static unsigned count;

    return (uint16_t)(10000 + count++ % 500 * 100 + HOST);
}

int virtual_sync_file_range(int fd, off_t at, off_t bytes, unsigned flags)
{
    (void)fd, (void)at, (void)bytes, (void)flags;
    return 0;
}
