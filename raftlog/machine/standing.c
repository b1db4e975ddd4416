/* standing.c: see standing.h. */
#include "raftlog/machine/standing.h"

static const struct standing_rules table[STANDINGS] = {
    [STANDING_WAITING] = {.holds_dedup_id = true,
                          .is_replaceable = true,
                          .shown = JOB_WAITING,
                          .part = PART_PENDING},
    [STANDING_RUNNING] = {.holds_dedup_id = true,
                          .shown = JOB_RUNNING,
                          .part = PART_PENDING},
    [STANDING_POSTPONED] = {.blocks_group = true,
                            .holds_dedup_id = true,
                            .is_replaceable = true,
                            .shown = JOB_WAITING,
                            .part = PART_PENDING},
    [STANDING_RETRYING] = {.blocks_group = true,
                           .holds_dedup_id = true,
                           .is_replaceable = true,
                           .counts_as_retrying = true,
                           .selected = SELECTED_AS_RETRY,
                           .shown = JOB_RETRYING,
                           .part = PART_PENDING},
    [STANDING_RETRY_DUE] = {.holds_dedup_id = true,
                            .is_replaceable = true,
                            .selected = SELECTED_AS_DUE_RETRY,
                            .shown = JOB_RETRYING,
                            .part = PART_PENDING},
    [STANDING_SET_ASIDE] = {.blocks_group = true,
                            .holds_dedup_id = true,
                            .is_replaceable = true,
                            .selected = SELECTED_AS_DEAD,
                            .shown = JOB_DEAD,
                            .part = PART_PARKED},
    [STANDING_DEAD] = {.selected = SELECTED_AS_DEAD,
                       .shown = JOB_DEAD,
                       .part = PART_PARKED},
};

/* For an attempt that ended below level 11. */
static bool has_certainly_failed(const struct slot *slot)
{
    return standing_has_lapsed(slot) ||
           (slot->failures > 0 && slot->failures >= slot->deliveries);
}

int64_t standing_failed_ms(enum message_state state, const struct slot *slot)
{
    /* An operator's park and an expiry change the version. */
    const bool was_parked_by_attempt = state == MESSAGE_PARKED && slot->version == 0;

    if (slot->failed_ms != 0 || slot->cause == CAUSE_NO_FAILURE) {
        return slot->failed_ms;
    }
    return was_parked_by_attempt || has_certainly_failed(slot) ? slot->since_ms : 0;
}

static bool has_just_failed(uint32_t level, enum message_state state,
                            const struct slot *slot)
{
    if (level < LEVEL_STANDINGS) {
        return state == MESSAGE_SCHEDULED || slot->failures > 0;
    }
    if (slot->cause != CAUSE_UNRECORDED) {
        return slot->cause == CAUSE_FAILURE;
    }
    /* The attempt ended below that level. In doubt the job is healthy, so that no command for
     * failed jobs deletes it. */
    return has_certainly_failed(slot);
}

enum standing standing_of(uint32_t level, enum message_state state,
                          const struct slot *slot)
{
    switch (state) {
    case MESSAGE_LEASED:
        return STANDING_RUNNING;
    case MESSAGE_PARKED:
        return slot->cause == CAUSE_OPERATOR ? STANDING_SET_ASIDE : STANDING_DEAD;
    case MESSAGE_SCHEDULED:
        if (!standing_is_between_attempts(slot)) {
            return STANDING_WAITING;
        }
        return has_just_failed(level, state, slot) ? STANDING_RETRYING
                                                   : STANDING_POSTPONED;
    default:
        return has_just_failed(level, state, slot) ? STANDING_RETRY_DUE
                                                   : STANDING_WAITING;
    }
}

struct standing_rules standing_rules(uint32_t level, enum message_state state,
                                     const struct slot *slot)
{
    const enum standing standing = standing_of(level, state, slot);
    struct standing_rules rules = table[standing];

    if (level < 5) {
        rules.counts_as_retrying = false;
    }
    if (level < LEVEL_STANDINGS) {
        rules.holds_dedup_id = true;
    }
    /* A delayed replacement has the failures of the message that it replaced. */
    if (level < LEVEL_STANDINGS && standing == STANDING_WAITING && slot->failures > 0) {
        rules.shown = JOB_RETRYING;
    }
    return rules;
}
