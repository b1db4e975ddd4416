/* checkpoint_rule.h: whether a checkpoint that is due should wait.
 *
 * A checkpoint writes every message in the write buffer to the data file, although most would be
 * acked a moment later. So it waits until that cost is small beside the log that it lets the node
 * drop. The wait is bounded, because a restart must replay this log. */
#ifndef HF_RAFTLOG_NODE_CHECKPOINT_RULE_H
#define HF_RAFTLOG_NODE_CHECKPOINT_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* A checkpoint waits for at most this many times checkpoint_bytes of log. */
#define CHECKPOINT_LOG_FACTOR 4U

struct checkpoint_facts {
    uint64_t buffered_bytes; /* what it would write now */
    uint64_t spilled_bytes;  /* that overflowed the write buffer since the last one */
    uint64_t log_bytes;      /* since the last one */
    int64_t waited_ms;       /* since it became due */
    uint64_t checkpoint_bytes;
    uint32_t checkpoint_ms;
};

bool checkpoint_should_wait(const struct checkpoint_facts *f);

#endif
