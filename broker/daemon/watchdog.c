/* watchdog.c: see watchdog.h. */
#include "broker/daemon/watchdog.h"

#include "broker/daemon/crash.h"
#include "raftlog/machine/frozen/activity.h"

#include <signal.h>
#include <time.h>
#include <unistd.h>

/* Older C libraries lack this name. */
#ifndef sigev_notify_thread_id
#define sigev_notify_thread_id _sigev_un._tid
#endif

static volatile sig_atomic_t ticks;

static void on_tick(int number)
{
    static uint64_t last_progress;
    const uint64_t progress = activity_progress();

    (void)number;
    if ((progress == 0 || progress == last_progress) && ++ticks >= WATCHDOG_TICKS) {
        crash_end_loop();
    }
    last_progress = progress;
}

bool watchdog_start(void)
{
    const struct sigaction action = {.sa_handler = on_tick, .sa_flags = SA_RESTART};
    const struct itimerspec each_second = {.it_value.tv_sec = 1,
                                           .it_interval.tv_sec = 1};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
    timer_t timer;

    event.sigev_notify_thread_id = gettid();
    return sigaction(SIGVTALRM, &action, NULL) == 0 &&
           timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) == 0 &&
           timer_settime(timer, 0, &each_second, NULL) == 0;
}

void watchdog_feed(void)
{
    ticks = 0;
}
