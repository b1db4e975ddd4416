/* linger.c: see linger.h. */
#include "raftlog/node/propose/linger.h"

#define WINDOW_US ((int64_t)40000)
/* After this many windows, the rate without lingering is measured again. */
#define LINGER_WINDOWS 200
#define PAUSE_MAX_US   (256 * WINDOW_US)
/* Lingering ends if the rate of commands since it began falls below this share of the earlier
 * rate. */
#define RATE_KEPT 0.9
/* The same share for a single window. It is lower, because one window varies more. */
#define RATE_KEPT_NOW 0.5

static double rate_between(struct linger_count from, struct linger_count to)
{
    return (double)(to.commands - from.commands) / (double)(to.at_us - from.at_us);
}

/* Whether lingering could save syncs: there is more than one entry per LINGER_US, and some hold
 * several commands, so they are not from one client that waits for each response. */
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
            /* After a long pause the load may be different, so start again. */
            *l = (struct linger_choice){.window = now};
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
