/* group_select.h: the messages that a user means by the name of a group.
 *
 * These are the messages of that group, and those of the SQS tenant with that id, which wait in a
 * group with another name (tenant.h). An index leads to the ready ones. For the other states, the
 * caller scans the queue in bounded steps and asks about each message.
 *
 * A receive with `unordered` takes a message out of its group. If it becomes ready again, only the
 * index of returned.h leads to it. Whether it had a group is in its record, which most changes of
 * state do not read. So its slot says if it has certainly left none (`keeps_group`), and the index
 * has the others, which include those that were first delivered or moved below level 11. */
#ifndef HF_RAFTLOG_GROUP_SELECT_H
#define HF_RAFTLOG_GROUP_SELECT_H

#include "raftlog/machine/lease/group.h"

/* From this level on, every command that selects by group asks group_select_covers. */
#define LEVEL_ONE_CUSTOMER 11U

struct group_selection {
    uint32_t count;
    /* Those of the two groups that have a record, in the order of their numbers. */
    struct group groups[2];
};

void group_select(struct machine *m, const struct queue *q, struct slice name,
                  struct group_selection *out);

/* Call this before a delivery or a move gives the message an epoch. */
static inline void group_select_note_first_epoch(const struct machine *m,
                                                 struct slot *slot)
{
    slot->keeps_group |= m->level >= LEVEL_ONE_CUSTOMER && slot->epoch == 0;
}

static inline void group_select_take_out(struct slot *slot)
{
    slot->keeps_group &= (slot->flags & SLOT_GROUPED) == 0;
    slot->flags &= (uint16_t)~SLOT_GROUPED;
}

static inline bool group_select_may_have_left(const struct slot *slot)
{
    return slot->epoch != 0 && !slot->keeps_group &&
           !slot_is_in_group(slot->flags, MESSAGE_READY);
}

/* Does the name cover this message? This moves no cursor of an index. */
bool group_select_covers(struct machine *m, struct slice name, uint64_t id,
                         const struct slot *slot);

/* Read the slot of the group's first ready message. False: it has none. */
bool group_select_first_ready(struct machine *m, const struct queue *q,
                              const struct group *g, struct slot *slot);

/* Is this the group of a tenant? */
bool group_select_is_tenant(struct machine *m, const struct queue *q,
                            const struct group *g);

#endif
