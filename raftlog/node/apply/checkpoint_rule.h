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
    uint64_t buffered_bytes; /* What a checkpoint would have to write now. */
    /* What has overflowed the write buffer since the last checkpoint. */
    uint64_t spilled_bytes;
    uint64_t log_bytes; /* The length of the log since the last checkpoint. */
    uint64_t
        grown_bytes;   /* How much larger the state is than at the last checkpoint. */
    bool was_backlog;  /* checkpoint_sees_backlog was true at the last checkpoint. */
    int64_t waited_ms; /* The time since the checkpoint became due. */
    uint64_t checkpoint_bytes;
    uint32_t checkpoint_ms;
};

/* In a growing backlog the messages reach the data file anyway, so waiting saves nothing. */
bool checkpoint_sees_backlog(const struct checkpoint_facts *f);
/* Whether the checkpoint can be written at the pace of the log (writeout.h). */
bool checkpoint_may_follow_log(const struct checkpoint_facts *f);
bool checkpoint_should_wait(const struct checkpoint_facts *f);

#endif
