/* standing.h: the state of a live job, and what follows from it.
 *
 * The place of a message (place.h) says which index holds it. Its *standing* also says why it is
 * there: a scheduled message may be new, or wait for a retry. standing_of computes the standing
 * from the place and the slot, and one table has the rules for each. docs/semantics.md prints the
 * same table.
 *
 * Only this module reads or changes SLOT_RETRY, SLOT_LAPSED and the cause of a slot. */
#ifndef HF_RAFTLOG_STANDING_H
#define HF_RAFTLOG_STANDING_H

#include "raftlog/machine/message.h"

/* From this level on, a slot records its cause. standing.c has the older rules too. */
#define LEVEL_STANDINGS 11U

enum standing {
    STANDING_WAITING,   /* It is ready, or its sender has delayed it. */
    STANDING_RUNNING,   /* It is leased. */
    STANDING_POSTPONED, /* A consumer has released it with a delay. */
    STANDING_RETRYING,  /* Its last attempt has failed, and it is scheduled. */
    STANDING_RETRY_DUE, /* Its last attempt has failed, and it is ready again. */
    STANDING_SET_ASIDE, /* An operator has parked it while it waited for a retry. */
    STANDING_DEAD,      /* It is parked for any other reason. */
    STANDINGS
};

/* Which of the `failed` commands select a job. */
enum selected_as {
    SELECTED_NEVER,
    SELECTED_AS_RETRY,
    SELECTED_AS_DUE_RETRY,
    SELECTED_AS_DEAD
};

struct standing_rules {
    /* Its ordered group waits for it, although it is neither ready nor leased. */
    bool blocks_group;
    bool
        holds_dedup_id; /* With dedup_mode=until_done, a send with its id is dropped. */
    bool is_replaceable;     /* With dedup_mode=replace, such a send replaces it. */
    bool counts_as_retrying; /* See lease/retrying.h. */
    enum selected_as selected;
    enum job_state shown;
    enum part_state part; /* How its bundle counts it. */
};

enum standing standing_of(uint32_t level, enum message_state state,
                          const struct slot *slot);
/* The row of the table for standing_of. */
struct standing_rules standing_rules(uint32_t level, enum message_state state,
                                     const struct slot *slot);

/* When it last failed or was given up; 0 if it has not, or if the time is unknown. A failure below
 * level 11 counts from the start of its attempt, if that is certainly the last attempt. */
int64_t standing_failed_ms(enum message_state state, const struct slot *slot);

/* Whether it was scheduled at the end of an attempt, and not by its sender. */
static inline bool standing_is_between_attempts(const struct slot *slot)
{
    return (slot->flags & SLOT_RETRY) != 0;
}

/* Whether a scheduled message counts in `postponed` of its queue. One that was postponed below
 * level 11 counts in `retrying` instead. */
static inline bool standing_counts_as_postponed(const struct slot *slot)
{
    return standing_is_between_attempts(slot) && slot->cause == CAUSE_NO_FAILURE;
}

/* Whether its last lease has expired, so that the holder may still extend it. */
static inline bool standing_has_lapsed(const struct slot *slot)
{
    return (slot->flags & SLOT_LAPSED) != 0;
}

/* The events that change a standing. Call them while the message is in no place. */

static inline void standing_set_cause(uint32_t level, struct slot *slot,
                                      enum slot_cause cause)
{
    slot->cause = (uint8_t)(level >= LEVEL_STANDINGS ? cause : CAUSE_UNRECORDED);
}

static inline void standing_set_failed_ms(uint32_t level, struct slot *slot,
                                          int64_t failed_ms)
{
    slot->failed_ms = level >= LEVEL_STANDINGS ? failed_ms : 0;
}

/* It has left `parked`, or has expired there. Only a job that has failed can have been set aside. */
static inline void standing_end_set_aside(struct slot *slot)
{
    if (slot->cause == CAUSE_OPERATOR) {
        slot->cause = CAUSE_FAILURE;
    }
}

/* Call this when its failures are reset. */
static inline void standing_start_anew(struct slot *slot)
{
    slot->first_position_ms = 0;
    slot->failed_ms = 0;
    slot->cause = CAUSE_UNRECORDED;
}

static inline void standing_begin_wait(struct slot *slot)
{
    slot->flags |= SLOT_RETRY;
}

/* It is about to be scheduled. A postponed job has no cause yet if it was released as undelivered, or
 * below level 11. */
static inline void standing_record_postponement(uint32_t level, struct slot *slot)
{
    if (standing_of(level, MESSAGE_SCHEDULED, slot) == STANDING_POSTPONED) {
        standing_set_cause(level, slot, CAUSE_NO_FAILURE);
    }
}

static inline void standing_end_wait(struct slot *slot)
{
    slot->flags &= (uint16_t)~SLOT_RETRY;
}

static inline void standing_note_lapse(struct slot *slot)
{
    slot->flags |= SLOT_LAPSED;
}

static inline void standing_forget_lapse(struct slot *slot)
{
    slot->flags &= (uint16_t)~SLOT_LAPSED;
}

/* Its last delivery is over for good, because it is delivered again or starts anew. */
static inline void standing_forget_delivery(struct slot *slot)
{
    slot->flags &= (uint16_t) ~(SLOT_RETRY | SLOT_LAPSED | SLOT_REPEATED);
}

#endif
