/* linger.c: see linger.h. */
#include "raftlog/node/propose/linger.h"

#define WINDOW_US      ((int64_t)40000)
#define LINGER_WINDOWS 200 /* then the rate without lingering is measured again */
#define PAUSE_MAX_US   (256 * WINDOW_US)
#define RATE_KEPT      0.9 /* of the commands, since it began */
#define RATE_KEPT_NOW  0.5 /* the same in one window, which is more a matter of chance */

static double rate_between(struct linger_count from, struct linger_count to)
{
    return (double)(to.commands - from.commands) / (double)(to.at_us - from.at_us);
}

/* Entries come faster than they would with lingering, and not from one client in turn. */
static bool could_save(struct linger_count from, struct linger_count to)
{
    uint64_t entries = to.entries - from.entries;

    return (int64_t)entries * LINGER_US > to.at_us - from.at_us &&
           to.commands - from.commands > entries + entries / 16;
}

static void end_window(struct linger_choice *l, struct linger_count now)
{
    if (!l->on) {
        l->on = now.at_us >= l->next_try_us && could_save(l->window, now);
        l->free_rate = rate_between(l->window, now);
        l->began = now;
    } else if (rate_between(l->began, now) < l->free_rate * RATE_KEPT ||
               rate_between(l->window, now) < l->free_rate * RATE_KEPT_NOW) {
        l->on = false;
        l->next_try_us = now.at_us + l->pause_us;
        l->pause_us =
            l->pause_us < PAUSE_MAX_US / 2 ? 2 * l->pause_us + WINDOW_US : PAUSE_MAX_US;
    } else {
        l->on = now.at_us - l->began.at_us < LINGER_WINDOWS * WINDOW_US;
        l->pause_us /= 2;
    }
    l->window = now;
}

bool linger_holds(struct linger_choice *l, struct linger_count now)
{
    if (now.at_us - l->window.at_us >= WINDOW_US) {
        if (now.at_us - l->window.at_us >= 8 * WINDOW_US) {
            *l = (struct linger_choice){.window = now}; /* another load begins */
        } else {
            end_window(l, now);
        }
    }
    if (l->open_entries != now.entries + 1) {
        l->open_entries = now.entries + 1;
        l->open_us = now.at_us;
    }
    return l->on && now.at_us - l->open_us < LINGER_US;
}
