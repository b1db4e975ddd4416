/* explain_room.h: the sentences of EXPLAIN that name a limit which is reached, and what uses it. */
#ifndef HF_BROKER_DAEMON_INSPECT_EXPLAIN_ROOM_H
#define HF_BROKER_DAEMON_INSPECT_EXPLAIN_ROOM_H

#include "raftlog/machine/admission/room.h"

#include <stdio.h>

struct explain_room {
    struct room_report report;
    const char *cluster_why; /* Why the cluster rejects sends, or NULL. */
};

/* Append the sentences, each after a space. There are none while nothing is full. */
void explain_room_say(FILE *out, const struct explain_room *room);

#endif
