/* surroundings.h: restore what a deleted queue or topic had besides its messages.
 *
 * Messages alone do not undo a delete: the queue also had attributes, a pause, recurring rules,
 * subscriptions and a push target. These functions read them from the state before the delete,
 * and add them to the plan of the undo (archive/plan.h), as requests or as definitions in its
 * summary. A queue or topic that did not exist in that state is not an error. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_SURROUNDINGS_H
#define HF_BROKER_DAEMON_ARCHIVE_SURROUNDINGS_H

#include "raftlog/raftlog.h"

#include <jansson.h>
#include <stdio.h>

struct surroundings {
    struct machine *machine;
    const char *name;
    /* The queue that gets the messages. For a topic it may be NULL. */
    const char *into;
    /* The queue or topic itself was deleted, and not only purged. */
    bool deleted;
    FILE *before; /* For the requests that precede the messages. */
    FILE *after;
    json_t *summary;
};

/* These return false with errno set. If `into` is another queue, it only serves to inspect the
 * messages, so it gets no recurring rule and no pause. */
bool surroundings_write_queue(const struct surroundings *s);
bool surroundings_write_topic(const struct surroundings *s);
/* How many acked messages the queue retains. */
uint64_t surroundings_acked(const struct surroundings *s);

#endif
