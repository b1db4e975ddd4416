/* group_select.h: the messages that a user means by the name of a group.
 *
 * These are the messages of that group, and those of the SQS tenant with that id, which wait in a
 * group with another name (tenant.h). An index leads to the ready ones. For the other states, the
 * caller scans the queue in bounded steps and asks about each message. So it does for the ready
 * messages without a group, because a receive with `unordered` takes a message out of its group. */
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
