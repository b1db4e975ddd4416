/* breaker.c: see breaker.h. */
#include "broker/gateway/push/breaker.h"

#define STEP_FIRST_MS 1000
#define STEP_MAX_MS   60000
#define DOUBLINGS_MAX 6u

/* Requests that were open together fail together, and make one step. */
static enum breaker_action step_back(struct breaker *b, const struct breaker_event *e,
                                     int64_t now_ms)
{
    if (e->steps_back != b->steps_back) {
        return BREAKER_NOTHING;
    }
    b->until_ms =
        now_ms +
        (b->steps_back < DOUBLINGS_MAX ? STEP_FIRST_MS << b->steps_back : STEP_MAX_MS);
    b->steps_back++;
    return BREAKER_STEP_BACK;
}

enum breaker_action breaker_note(struct breaker *b, const struct breaker_event *e,
                                 int64_t now_ms)
{
    if (e->ruling->outcome == PUSH_OUTCOME_UNSENT) {
        return step_back(b, e, now_ms);
    }
    if (!e->ruling->counts) {
        b->run = 0;
        b->same = 0;
        return e->probe ? BREAKER_RECOVER : BREAKER_NOTHING;
    }
    if (!e->probe && !e->first_delivery) {
        return BREAKER_NOTHING; /* the message may be at fault */
    }
    b->same = !e->probe && b->run > 0 && e->status == b->status ? b->same + 1 : 1;
    b->status = e->status;
    if (!e->probe && ++b->run < BREAKER_RUN) {
        return BREAKER_NOTHING;
    }
    b->run = 0;
    return BREAKER_HOLD;
}

void breaker_connected(struct breaker *b)
{
    b->steps_back = 0;
    b->until_ms = 0;
}
