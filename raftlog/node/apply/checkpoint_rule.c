/* checkpoint_rule.c: see checkpoint_rule.h. */
#include "raftlog/node/apply/checkpoint_rule.h"

#include "raftlog/store/scale.h"

/* A checkpoint that writes no more than this never waits. */
#define CHEAP_BYTES SCALED(2U << 20)
/* A checkpoint waits for this many bytes of log for each byte that it would write. */
#define LOG_PER_BYTE   10U
#define WAIT_INTERVALS 3

/* In a growing backlog the messages reach the data file anyway, so waiting saves nothing. */
static bool is_backlog(const struct checkpoint_facts *f)
{
    return f->spilled_bytes > f->log_bytes / 4;
}

bool checkpoint_should_wait(const struct checkpoint_facts *f)
{
    return f->buffered_bytes > CHEAP_BYTES && !is_backlog(f) &&
           f->log_bytes < f->buffered_bytes * LOG_PER_BYTE &&
           f->log_bytes < f->checkpoint_bytes * CHECKPOINT_LOG_FACTOR &&
           f->waited_ms < (int64_t)f->checkpoint_ms * WAIT_INTERVALS;
}
