/* history.h: what this gateway has pushed to one target, for the metrics and the console. It is
 * kept in memory only. */
#ifndef HF_BROKER_GATEWAY_PUSH_HISTORY_H
#define HF_BROKER_GATEWAY_PUSH_HISTORY_H

#include "broker/base/metrics.h"
#include "broker/gateway/push/answer.h"

#define PUSH_TRIES_KEPT   100u
#define PUSH_MINUTES_KEPT 60u

/* 0 is "none": no response, or a status above 599. */
#define PUSH_CLASS_NAMES "none", "2xx", "3xx", "4xx", "5xx"
#define PUSH_CLASSES     5u

struct push_try {
    struct message_id id;
    int64_t ended_ms; /* cluster time */
    uint64_t us;
    uint32_t delivery;
    uint16_t status; /* 0: no response */
    enum push_outcome outcome;
    char *reason; /* NULL for an ack */
};

struct push_minute {
    int64_t start_ms; /* 0: unused */
    uint32_t classes[PUSH_CLASSES];
    uint64_t sum_us, max_us;
};

/* Zero-initialise. */
struct push_history {
    size_t open; /* requests */
    uint64_t outcomes[PUSH_OUTCOME_COUNT];
    uint64_t classes[PUSH_CLASSES];
    struct histogram latency;
    struct push_recent *recent; /* NULL before the first try */
};

/* Copies `reason`. When memory is short, the try is only counted. */
void push_history_add(struct push_history *h, const struct push_try *attempt,
                      const char *reason);
void push_history_done(struct push_history *h);

/* The latest try is number 0. NULL: there are no more. */
const struct push_try *push_history_try(const struct push_history *h, size_t number);
/* The minute that contains this cluster time. NULL: it had no try, or is forgotten. */
const struct push_minute *push_history_minute(const struct push_history *h,
                                              int64_t at_ms);

#endif
