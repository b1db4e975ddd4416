/* compare.h: digests, which tell whether this node's state is that of the others. */
#ifndef HF_RAFTLOG_COMPARE_H
#define HF_RAFTLOG_COMPARE_H

#include "raftlog/node/life.h"
#include "raftlog/node/space/space.h"

#include <stdatomic.h>

struct compare {
    uint64_t index, value; /* of the newest digest; index 0 = none yet */

    /* The digest that is being computed. */
    bool waits; /* for applier_prepare_view */
    struct digest *digest;
    uv_work_t work;
    int status;
    atomic_bool stop;
    uint64_t run_index, run_value;
    void (*done)(void *ctx, int status, uint64_t index, uint64_t digest);
    void *ctx;
};

/* Identifies the digest algorithm: digests of another one cannot be compared. */
uint32_t compare_program(void);
/* Compare the newest digest with those that other nodes reported. */
void compare_judge(struct raftlog *r);
void compare_tick(struct raftlog *r);
bool compare_busy(const struct raftlog *r);
void compare_yield(struct raftlog *r, enum yield_reason why);
/* An entry was applied; cluster time was before_ms until then. */
void compare_applied(struct raftlog *r, int64_t before_ms);

#endif
