/* suspect.h: messages whose last lease expired, and which may therefore have killed their worker.
 *
 * When a process dies, all of its leases expire together, and nothing shows which message was
 * the cause. So a worker runs each such suspect alone. While a suspect waits for its turn, or
 * runs beside others after all, it is *excused*: the expiry of its lease counts no failure. The
 * excuse begins with the lease itself, because a worker could die before a later request arrives.
 *
 * Two members of the slot hold this state. Both stay zero below level 5. */
#ifndef HF_RAFTLOG_SUSPECT_H
#define HF_RAFTLOG_SUSPECT_H

#include "raftlog/machine/message.h"

/* The message is about to be leased, to a worker that isolates suspects or to another consumer. */
static inline void suspect_on_lease(struct slot *slot, bool isolate)
{
    slot->excused = isolate && slot->suspicion != SUSPECT_NONE;
}

/* The excuse outlasts the expiry, because a late extend continues the same lease. */
static inline void suspect_on_expiry(struct slot *slot)
{
    slot->suspicion =
        slot->suspicion == SUSPECT_NONE ? SUSPECT_FIRST : SUSPECT_REPEATED;
}

/* Whether an extend with this `isolation` concerns the message. */
static inline bool suspect_heeds(const struct slot *slot, enum isolation isolation)
{
    return isolation != 0 && slot->suspicion != SUSPECT_NONE;
}

static inline void suspect_on_extend(struct slot *slot, enum isolation isolation)
{
    if (suspect_heeds(slot, isolation)) {
        slot->excused = isolation == ISOLATION_END;
    }
}

/* Call this when a consumer has survived the message, or when the message's counts are reset. */
static inline void suspect_clear(struct slot *slot)
{
    slot->suspicion = SUSPECT_NONE;
    slot->excused = false;
}

#endif
