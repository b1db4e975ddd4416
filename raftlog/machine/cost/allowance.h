/* allowance.h: the work that one entry may do on behalf of stored data.
 *
 * Some commands cause work that their request does not show: an ack removes a body of a thousand
 * pages, a send displaces a thousand messages, and a failure returns the rest of its group's run.
 * From level 7 on, all commands of an entry share one allowance for such work. Its unit is the
 * work of moving or removing one message.
 *
 * Ordinary entries never spend it. A command that finds it spent still succeeds, and leaves the
 * rest of that work to a sweep or to a later FIRE.
 *
 * The allowance decides results, so take units only for work that is the same on every node. */
#ifndef HF_RAFTLOG_ALLOWANCE_H
#define HF_RAFTLOG_ALLOWANCE_H

#include "raftlog/machine/state.h"
#include "raftlog/machine/cost/steps.h"

/* Returns true if the caller may do this work now. That is so as long as any unit is left, so the
 * last caller can overdraw the allowance; ask for a few hundred units at most. */
static inline bool allowance_take(struct machine *m, uint32_t units)
{
    if (m->level < 7) {
        return true;
    }
    if (STEP_REACHED(ALLOWANCE_UNITS, m->allowance_used)) {
        return false;
    }
    m->allowance_used += units;
    return true;
}

/* For work that cannot be left for later. It leaves less for the entry's other commands. */
static inline void allowance_charge(struct machine *m, uint32_t units)
{
    m->allowance_used += m->level >= 7 ? units : 0;
}

#endif
