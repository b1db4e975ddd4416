/* explain_words.h: the sentences of EXPLAIN. The CLI, the HTTP API and the console all show
 * these. */
#ifndef HF_BROKER_DAEMON_INSPECT_EXPLAIN_WORDS_H
#define HF_BROKER_DAEMON_INSPECT_EXPLAIN_WORDS_H

#include "broker/daemon/inspect/explain_room.h"
#include "broker/daemon/inspect/run_pace.h"
#include "raftlog/machine/history/explain.h"

/* What the leader knows of the consumers of a queue. */
struct explain_consumers {
    uint32_t count;
    uint32_t matching;   /* Consumers whose filter matches the message. */
    uint32_t waiting;    /* Matching consumers that would take a message now. */
    struct slice filter; /* The filter of one consumer that does not match. */
    /* For a whole queue: tags of ready messages that no consumer's filter matches. */
    struct op_unserved_kind *unserved;
    uint32_t unserved_count;
    /* The time since the last receive through a gateway, or -1 if there was none. */
    int64_t idle_ms;
    /* The user and address of the consumer that holds this message, or the message that blocks
     * it. Both may be absent. */
    struct slice user;
    struct slice address;
    const struct op_push_target *push; /* The queue's push target, or NULL. */
    /* Both are set only if the consumers' speed is what the message waits for. */
    struct run_pace pace;
    int64_t backlog_ms;
    struct explain_room room; /* What is full, and may hold up the consumers' sends. */
};

/* One line of UTF-8 in the arena, without control characters. Absent: out of memory. */
struct slice explain_words(const struct op_explain *op, const struct explanation *e,
                           const struct explain_consumers *consumers, int64_t now_ms,
                           int64_t date_offset_ms, struct arena *arena);

#endif
