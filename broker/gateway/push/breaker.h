/* breaker.h: this gateway's half of a target's circuit breaker. Nothing here does I/O.
 *
 * A gateway that cannot connect steps back by itself, because the fault may be its own:
 *
 *     open --request not sent--> waiting --1 s, 2 s, ... 60 s--> one message at a time
 *      ^                            ^--------request not sent-------'  |
 *      `---------------------------------------request sent------------'
 *
 * An endpoint that answers badly is the business of all gateways, so the breaker asks the
 * cluster to hold the target. The cluster decides for how long, and chooses the probes.
 *
 * If a probe then gets through, the messages may have been at fault. So for a minute it takes
 * twice as many failures to ask again, and a long run of bad messages causes only a few holds. */
#ifndef HF_BROKER_GATEWAY_PUSH_BREAKER_H
#define HF_BROKER_GATEWAY_PUSH_BREAKER_H

#include "broker/gateway/push/answer.h"

#define BREAKER_RUN 5u

/* Zeroed: open. */
struct breaker {
    unsigned steps_back; /* in a row; while it is not 0, one message at a time */
    int64_t until_ms;    /* no message before this monotonic time */
    unsigned run;        /* first deliveries in a row whose answers count */
    unsigned status;     /* of the last answer that counted */
    unsigned same;       /* answers in a row with that status */
    uint64_t good;       /* answers that did not count */
    unsigned recoveries; /* each within a minute of the one before */
    int64_t recovered_ms;
};

enum breaker_action {
    BREAKER_NOTHING,
    BREAKER_STEP_BACK, /* take no message before until_ms, and note the error */
    BREAKER_HOLD,
    BREAKER_RECOVER /* a probe got through */
};

/* What the breaker needs to know about a request that has ended. */
struct breaker_event {
    const struct push_ruling *ruling;
    unsigned status;
    bool first_delivery;
    bool probe;
    unsigned steps_back; /* the breaker's, when the request began */
    uint64_t good;       /* likewise */
};

enum breaker_action breaker_note(struct breaker *b, const struct breaker_event *e,
                                 int64_t now_ms);
/* A request has reached the endpoint. */
void breaker_connected(struct breaker *b);

#endif
