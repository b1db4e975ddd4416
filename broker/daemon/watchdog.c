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

static _Thread_local volatile sig_atomic_t ticks;

static void on_tick(int number)
{
    static _Thread_local uint64_t last_progress;
    const uint64_t progress = activity_progress();

    (void)number;
    if ((progress == 0 || progress == last_progress) && ++ticks >= WATCHDOG_TICKS) {
        crash_end_loop();
    }
    last_progress = progress;
}

/* For the calling thread. */
static bool start_timer(timer_t *timer)
{
    const struct itimerspec each_second = {.it_value.tv_sec = 1,
                                           .it_interval.tv_sec = 1};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};

    ticks = 0;
    event.sigev_notify_thread_id = gettid();
    return timer_create(CLOCK_THREAD_CPUTIME_ID, &event, timer) == 0 &&
           timer_settime(*timer, 0, &each_second, NULL) == 0;
}

/* The same workers write checkpoints and digests, which may take any time. */
static void on_preload(bool begins)
{
    static _Thread_local timer_t timer;
    static _Thread_local bool is_running;

    if (is_running) {
        (void)timer_delete(timer);
    }
    is_running = begins && start_timer(&timer);
}

bool watchdog_start(void)
{
    const struct sigaction action = {.sa_handler = on_tick, .sa_flags = SA_RESTART};
    timer_t timer;

    if (sigaction(SIGVTALRM, &action, NULL) != 0 || !start_timer(&timer)) {
        return false;
    }
    activity_preload_observer = on_preload;
    return true;
}

void watchdog_feed(void)
{
    ticks = 0;
}
