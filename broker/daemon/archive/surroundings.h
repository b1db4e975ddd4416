/* surroundings.h: what belongs to a queue or topic besides its messages, read from a state for a plan
 * (archive/plan.h). One that does not exist gives nothing. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_SURROUNDINGS_H
#define HF_BROKER_DAEMON_ARCHIVE_SURROUNDINGS_H

#include "raftlog/raftlog.h"

#include <jansson.h>
#include <stdio.h>

struct surroundings {
    struct machine *machine;
    const char *name;
    const char
        *into;    /* The queue that gets the messages. For a topic it may be NULL. */
    bool deleted; /* Not only its messages are gone. */
    FILE *before; /* For the requests that precede the messages. */
    FILE *after;
    json_t *summary;
};

/* These return false with errno set. A queue of another name is only for looking at the messages, so it
 * gets no rule and no pause. */
bool surroundings_write_queue(const struct surroundings *s);
bool surroundings_write_topic(const struct surroundings *s);
/* How many acked messages the queue retains. */
uint64_t surroundings_acked(const struct surroundings *s);

#endif
