/* admission.c: see admission.h. */
#include "proto/client/admission.h"

#include <sys/param.h>

#define DAMPING    16.0
#define RESERVE_MS 250

int64_t admission_check(struct admission *a, int64_t now_ms, int64_t began_ms,
                        int64_t deadline_ms)
{
    const int64_t waited_ms = now_ms - began_ms;
    const int64_t busy_ms = a->open > 0 ? now_ms - a->busy_since_ms : 0;
    const int64_t response_ms = MIN(a->response_ms, MAX(waited_ms, busy_ms));
    const double growth = (a->open + 1 + DAMPING) / (a->response_open + DAMPING);
    const int64_t needed_ms =
        (int64_t)(1.5 * (double)response_ms * MIN(MAX(growth, 0.5), 2)) +
        MIN(waited_ms / 20, RESERVE_MS);

    if (a->response_ms == 0 || now_ms + needed_ms <= deadline_ms) {
        return 0;
    }
    if (now_ms > a->overloaded_until_ms) {
        a->reject_from_ms = now_ms + (deadline_ms - began_ms) / 20;
    }
    a->overloaded_until_ms = now_ms + deadline_ms - began_ms;
    return now_ms >= a->reject_from_ms ? needed_ms : 0;
}

uint32_t admission_enter(struct admission *a, int64_t now_ms)
{
    if (a->open == 0) {
        a->busy_since_ms = now_ms;
    }
    return ++a->open;
}

void admission_measure(struct admission *a, uint32_t open, int64_t took_ms,
                       bool confirmed)
{
    if (confirmed || took_ms > a->response_ms) {
        a->response_ms = MAX(took_ms, 1);
        a->response_open = open;
    }
}
