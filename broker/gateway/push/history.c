/* history.c: see history.h. Tries and minutes are rings. */
#include "broker/gateway/push/history.h"

#include <stdlib.h>

#define MINUTE_MS 60000

struct push_recent {
    uint64_t count; /* of all tries that were added */
    struct push_try tries[PUSH_TRIES_KEPT];
    struct push_minute minutes[PUSH_MINUTES_KEPT];
};

static struct push_minute *slot_of(struct push_recent *r, int64_t at_ms)
{
    return &r->minutes[(uint64_t)(at_ms / MINUTE_MS) % PUSH_MINUTES_KEPT];
}

void push_history_add(struct push_history *h, const struct push_try *attempt,
                      const char *reason)
{
    const unsigned hundreds = attempt->status / 100u;
    const unsigned class = hundreds >= 2 && hundreds <= 5 ? hundreds - 1 : 0;
    const int64_t start_ms = attempt->ended_ms - attempt->ended_ms % MINUTE_MS;
    struct push_minute *minute;
    struct push_try *kept;

    h->outcomes[attempt->outcome]++;
    h->classes[class]++;
    histogram_add(&h->latency, attempt->us);
    h->recent = h->recent != NULL ? h->recent : calloc(1, sizeof *h->recent);
    if (h->recent == NULL) {
        return;
    }
    kept = &h->recent->tries[h->recent->count++ % PUSH_TRIES_KEPT];
    free(kept->reason);
    *kept = *attempt;
    kept->reason = attempt->outcome != PUSH_OUTCOME_ACK ? strdup(reason) : NULL;

    minute = slot_of(h->recent, start_ms);
    if (minute->start_ms != start_ms) {
        *minute = (struct push_minute){.start_ms = start_ms};
    }
    minute->classes[class]++;
    minute->sum_us += attempt->us;
    minute->max_us = attempt->us > minute->max_us ? attempt->us : minute->max_us;
}

void push_history_done(struct push_history *h)
{
    for (size_t i = 0; h->recent != NULL && i < PUSH_TRIES_KEPT; i++) {
        free(h->recent->tries[i].reason);
    }
    free(h->recent);
    h->recent = NULL;
}

const struct push_try *push_history_try(const struct push_history *h, size_t number)
{
    if (h->recent == NULL || number >= PUSH_TRIES_KEPT || number >= h->recent->count) {
        return NULL;
    }
    return &h->recent->tries[(h->recent->count - 1 - number) % PUSH_TRIES_KEPT];
}

const struct push_minute *push_history_minute(const struct push_history *h,
                                              int64_t at_ms)
{
    const struct push_minute *minute =
        h->recent != NULL ? slot_of(h->recent, at_ms) : NULL;

    return minute != NULL && minute->start_ms == at_ms - at_ms % MINUTE_MS ? minute
                                                                           : NULL;
}
