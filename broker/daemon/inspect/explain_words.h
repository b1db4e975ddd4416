/* explain_words.h: the sentences of EXPLAIN. The CLI, the HTTP API and the console all show
 * these. */
#ifndef HF_BROKER_DAEMON_INSPECT_EXPLAIN_WORDS_H
#define HF_BROKER_DAEMON_INSPECT_EXPLAIN_WORDS_H

#include "raftlog/machine/explain.h"

/* What the leader knows of the consumers of a queue. */
struct explain_consumers {
    uint32_t count;
    uint32_t matching;   /* of those, whose filter passes the message */
    uint32_t waiting;    /* of those, that would take a message now */
    struct slice filter; /* of one that does not match */
    int64_t idle_ms; /* since the last receive through a gateway; -1 = there was none */
    /* Of the consumer that holds the message, or the one that it waits for. May be absent. */
    struct slice user;
    struct slice address;
    const struct op_push_target *push; /* NULL: the queue has none */
};

/* One line of UTF-8 in the arena, without control characters. Absent: out of memory. */
struct slice explain_words(const struct op_explain *op, const struct explanation *e,
                           const struct explain_consumers *consumers, int64_t now_ms,
                           struct arena *arena);

#endif
