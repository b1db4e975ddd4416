/* pauses.c: see pauses.h. */
#include "broker/tool/drill/pauses.h"

#include <stddef.h>
#include <sys/param.h>

#define FIRST_INTERVAL_MS 50
#define RECENT_MS         3000

int64_t pauses_interval_ms(const struct pauses *p)
{
    return (int64_t)FIRST_INTERVAL_MS << p->doublings;
}

static void add(struct pauses *p, int64_t waited_ms, int64_t now_ms, int64_t at_ms)
{
    int64_t *point;

    while (at_ms / pauses_interval_ms(p) >= PAUSES_POINTS) {
        for (size_t i = 0; i < PAUSES_POINTS; i++) {
            p->points[i] =
                i < PAUSES_POINTS / 2 ? MAX(p->points[2 * i], p->points[2 * i + 1]) : 0;
        }
        p->doublings++;
    }
    point = &p->points[at_ms / pauses_interval_ms(p)];
    *point = MAX(*point, waited_ms + 1);
    p->longest_ms = MAX(p->longest_ms, waited_ms);
    p->window_ms = MAX(p->window_ms, waited_ms);
    if (waited_ms >= p->recent_ms || now_ms - p->recent_at_ms > RECENT_MS) {
        p->recent_ms = waited_ms;
        p->recent_at_ms = now_ms;
    }
    p->unserved = false;
}

void pauses_missed(struct pauses *p, int64_t planned_ms)
{
    /* A send can fail late, when newer ones have already been confirmed. */
    if (planned_ms > p->served_ms) {
        p->unserved_ms = p->unserved ? MIN(p->unserved_ms, planned_ms) : planned_ms;
        p->unserved = true;
    }
}

void pauses_confirmed(struct pauses *p, int64_t planned_ms, int64_t now_ms,
                      int64_t at_ms)
{
    int64_t from_ms = p->unserved ? MIN(p->unserved_ms, planned_ms) : planned_ms;

    p->served_ms = MAX(p->served_ms, planned_ms);
    add(p, MAX(now_ms - from_ms, 0), now_ms, at_ms);
}

void pauses_end(struct pauses *p, int64_t now_ms, int64_t at_ms)
{
    if (p->unserved) {
        add(p, MAX(now_ms - p->unserved_ms, 0), now_ms, at_ms);
    }
}
