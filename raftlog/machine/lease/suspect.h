/* suspect.h: messages whose last lease expired, and which may therefore have killed their worker.
 *
 * When a process dies, all of its leases expire together, and nothing shows which message was
 * the cause. So a worker runs each such suspect alone. While a suspect waits for its turn, or
 * runs beside others after all, it is *excused*: the expiry of its lease counts no failure. The
 * excuse begins with the lease itself, because a worker could die before a later request arrives.
 *
 * A lease that expires after its worker has begun to run the message alone is a *crash*. Only
 * workers that isolate suspects say so, so the expired leases of other consumers are never crashes.
 * A job that crashes at every start would keep its worker from doing anything else, if it is
 * first in line after each restart. So it waits from its third crash on, and `max_crashes` gives it
 * up.
 *
 * The slot holds this state. `suspicion` and `excused` stay zero below level 5, and `alone` and
 * `crashes` below LEVEL_CRASHES. */
#ifndef HF_RAFTLOG_SUSPECT_H
#define HF_RAFTLOG_SUSPECT_H

#include "raftlog/machine/message.h"

#define LEVEL_CRASHES 10U

#define CRASHES_BEFORE_WAIT 3U
/* Kubernetes delays a restart by up to 5 minutes, and forgets the crashes after a run of 10. */
#define CRASH_WAIT_FIRST_MS   (15 * 60000LL)
#define CRASH_WAIT_LONGEST_MS (24 * 3600000LL)

/* The message is about to be leased, to a worker that isolates suspects or to another consumer. */
static inline void suspect_on_lease(struct slot *slot, bool isolate)
{
    slot->excused = isolate && slot->suspicion != SUSPECT_NONE;
    slot->alone = false;
}

/* Whether the expiry of this lease is a crash. A worker ends the isolation of a long job after a
 * while, and then the cause is in doubt. That is forgiven once, but not again, or a job that kills
 * its worker late would kill many. */
static inline bool suspect_crashes(const struct slot *slot)
{
    return slot->alone && (!slot->excused || slot->suspicion == SUSPECT_REPEATED);
}

/* How long a job waits after its latest crash. The wait doubles with each further one. */
static inline int64_t suspect_wait_ms(const struct slot *slot)
{
    int64_t wait_ms = slot->crashes >= CRASHES_BEFORE_WAIT ? CRASH_WAIT_FIRST_MS : 0;

    for (unsigned n = CRASHES_BEFORE_WAIT; n < slot->crashes; n++) {
        wait_ms =
            2 * wait_ms < CRASH_WAIT_LONGEST_MS ? 2 * wait_ms : CRASH_WAIT_LONGEST_MS;
    }
    return wait_ms;
}

/* The excuse outlasts the expiry, because a late extend continues the same lease. `alone` does not,
 * so that one delivery counts one crash at most. */
static inline void suspect_on_expiry(struct slot *slot)
{
    if (suspect_crashes(slot) && slot->crashes < UINT8_MAX) {
        slot->crashes++;
    }
    slot->alone = false;
    slot->suspicion =
        slot->suspicion == SUSPECT_NONE ? SUSPECT_FIRST : SUSPECT_REPEATED;
}

/* Whether an extend with this `isolation` concerns the message. */
static inline bool suspect_heeds(const struct slot *slot, enum isolation isolation)
{
    return isolation != 0 && slot->suspicion != SUSPECT_NONE;
}

static inline void suspect_on_extend(struct slot *slot, enum isolation isolation,
                                     uint32_t level)
{
    if (suspect_heeds(slot, isolation)) {
        slot->excused = isolation == ISOLATION_END;
        slot->alone |= isolation == ISOLATION_BEGIN && level >= LEVEL_CRASHES;
    }
}

/* Call this when a consumer has survived the message, or when the message's counts are reset. */
static inline void suspect_clear(struct slot *slot)
{
    slot->suspicion = SUSPECT_NONE;
    slot->excused = false;
    slot->alone = false;
    slot->crashes = 0;
}

/* The holder has saved a new checkpoint. A job that advances will finish however often its worker
 * dies, so it is no suspect, and the expiry of this lease counts no failure. */
static inline void suspect_on_advance(struct slot *slot)
{
    suspect_clear(slot);
    slot->excused = true;
}

#endif
