/* answer.h: what the end of a push request means for its message and for the breaker. Nothing
 * here does I/O. docs/push.md has the table. */
#ifndef HF_BROKER_GATEWAY_PUSH_ANSWER_H
#define HF_BROKER_GATEWAY_PUSH_ANSWER_H

#include "proto/push_settings.h"

#define PUSH_REASON_BYTES 205u /* a status, and 200 bytes of text */
#define PUSH_TEXT_BYTES   4096u

/* How a request ended. */
struct push_answer {
    bool left;       /* the endpoint may have seen the request */
    bool timed_out;  /* without a status */
    unsigned status; /* 0: no complete response head arrived */
    bool rejects;    /* Holdfast-Outcome: reject */
    char retry_after[48];
    char location[PUSH_REASON_BYTES];
    int keep_alive_s; /* the timeout of Keep-Alive; 0: there is none */
    /* The start of the response's body; without a status, what went wrong. */
    char text[PUSH_TEXT_BYTES];
};

/* X(name, label): what becomes of the message, and its label in metrics and JSON. */
#define PUSH_OUTCOMES(X)                                                               \
    X(ACK, "ack")                                                                      \
    X(FAIL, "fail")                                                                    \
    X(RELEASE, "release") /* with a delay, and without a failure */                    \
    X(REJECT, "reject")                                                                \
    X(UNSENT, "unsent")   /* released, and the delivery is not counted */              \
    X(ABORTED, "aborted") /* its lease was lost, or the gateway stops */

enum push_outcome {
#define X(name, label) PUSH_OUTCOME_##name,
    PUSH_OUTCOMES(X)
#undef X
        PUSH_OUTCOME_COUNT
};

struct push_ruling {
    enum push_outcome outcome;
    bool counts;                    /* as a sign that the endpoint is down */
    int64_t retry_after_ms;         /* 0: the response named no time */
    char reason[PUSH_REASON_BYTES]; /* valid UTF-8, without control characters */
};

/* Take what matters from one line of a response's head. */
void push_answer_read_header(struct push_answer *answer, const char *line, size_t len);

/* `now_ms` is Unix time, for a Retry-After that is a date. */
void push_answer_judge(const struct push_answer *answer,
                       const struct push_settings *settings, int64_t now_ms,
                       struct push_ruling *out);

const char *push_outcome_label(enum push_outcome outcome);

#endif
