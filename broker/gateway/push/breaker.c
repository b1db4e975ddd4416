/* breaker.c: see breaker.h. */
#include "broker/gateway/push/breaker.h"

#define STEP_FIRST_MS 1000
#define STEP_MAX_MS   60000
#define DOUBLINGS_MAX 6u
#define CALM_MS       60000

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

static unsigned recent_recoveries(const struct breaker *b, int64_t now_ms)
{
    return now_ms - b->recovered_ms < CALM_MS ? b->recoveries : 0;
}

static enum breaker_action recover(struct breaker *b, int64_t now_ms)
{
    const unsigned recent = recent_recoveries(b, now_ms);

    b->recoveries = recent < DOUBLINGS_MAX ? recent + 1 : recent;
    b->recovered_ms = now_ms;
    return BREAKER_RECOVER;
}

/* An endpoint that says that it is busy is always believed. */
static unsigned run_to_hold(const struct breaker *b, const struct breaker_event *e,
                            int64_t now_ms)
{
    return e->ruling->outcome == PUSH_OUTCOME_RELEASE
               ? BREAKER_RUN
               : BREAKER_RUN << recent_recoveries(b, now_ms);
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
        b->good++;
        return e->probe ? recover(b, now_ms) : BREAKER_NOTHING;
    }
    if (!e->probe && !e->first_delivery) {
        return BREAKER_NOTHING; /* the message may be at fault */
    }
    if (!e->probe && e->ruling->outcome == PUSH_OUTCOME_FAIL && e->good != b->good) {
        return BREAKER_NOTHING; /* the endpoint answered others while this one was open */
    }
    b->same = !e->probe && b->run > 0 && e->status == b->status ? b->same + 1 : 1;
    b->status = e->status;
    if (!e->probe && ++b->run < run_to_hold(b, e, now_ms)) {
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
