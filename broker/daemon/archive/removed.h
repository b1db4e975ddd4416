/* removed.h: the messages that a delete or purge removed, as the SENDs of a plan. Their bytes wait in a
 * file, and memory holds 32 bytes for each. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_REMOVED_H
#define HF_BROKER_DAEMON_ARCHIVE_REMOVED_H

#include "raftlog/machine/removable.h"

#include <stdio.h>

struct removed {
    FILE *file;
    struct slice queue; /* Where they are sent. */
    struct op_buffer places;
    uint64_t messages;
    uint64_t scheduled;
    uint64_t parked;
    int error_number; /* Of the first failure; 0 = none. */
};

/* These return false with errno set. Call removed_close in either case. */
bool removed_open(struct removed *s, const char *dir);
/* A machine_purged_fn. */
void removed_add(void *removed, const struct machine_purged *message);
/* Of those from number `from` on, forget all that the state still has; without a state, all. */
void removed_confirm(struct removed *s, uint64_t from, struct machine *m);
/* Parked messages come first, since they may block their groups. The others have the order of delivery. */
bool removed_write_plan(struct removed *s, FILE *out);
void removed_close(struct removed *s);

#endif
