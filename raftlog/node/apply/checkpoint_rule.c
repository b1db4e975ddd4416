/* checkpoint_rule.c: see checkpoint_rule.h. */
#include "raftlog/node/apply/checkpoint_rule.h"

#include "raftlog/store/scale.h"

/* A checkpoint that writes no more than this never waits. */
#define CHEAP_BYTES SCALED(2U << 20)
/* A checkpoint waits for this many bytes of log for each byte that it would write. */
#define LOG_PER_BYTE   10U
#define WAIT_INTERVALS 3
/* With less log than this, a checkpoint is too short to hold up the senders. */
#define BUSY_LOG_BYTES SCALED(16U << 20)

/* A backlog begins when the buffer overflows, and lasts while most of the log stays in the state. If
 * each checkpoint waited for another overflow, senders would have the whole disk while the buffer
 * fills, and little of it afterwards. */
bool checkpoint_sees_backlog(const struct checkpoint_facts *f)
{
    return f->spilled_bytes > f->log_bytes / 4 ||
           (f->was_backlog && f->grown_bytes > f->log_bytes / 4 * 3);
}

/* The log must be busy, and the state must grow by about as much. Small messages add far more. */
bool checkpoint_may_follow_log(const struct checkpoint_facts *f)
{
    return checkpoint_sees_backlog(f) && f->log_bytes >= BUSY_LOG_BYTES &&
           f->grown_bytes > f->log_bytes / 4 * 3 &&
           f->grown_bytes < f->log_bytes / 4 * 5;
}

bool checkpoint_should_wait(const struct checkpoint_facts *f)
{
    return f->buffered_bytes > CHEAP_BYTES && !checkpoint_sees_backlog(f) &&
           f->log_bytes < f->buffered_bytes * LOG_PER_BYTE &&
           f->log_bytes < f->checkpoint_bytes * CHECKPOINT_LOG_FACTOR &&
           f->waited_ms < (int64_t)f->checkpoint_ms * WAIT_INTERVALS;
}
