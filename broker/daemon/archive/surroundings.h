/* surroundings.h: what belongs to a queue besides its messages, read from a state for a plan
 * (archive/plan.h). `into` is the name that the queue has there. A queue that does not exist gives nothing. */
#ifndef HF_BROKER_DAEMON_ARCHIVE_SURROUNDINGS_H
#define HF_BROKER_DAEMON_ARCHIVE_SURROUNDINGS_H

#include "raftlog/raftlog.h"

#include <jansson.h>
#include <stdio.h>

/* Write the QUEUE_CREATE, and the RECUR_SETs of the rules that have not ended. False with errno set. */
bool surroundings_write_queue(struct machine *m, struct slice queue, struct slice into,
                              FILE *out);
bool surroundings_write_rules(struct machine *m, struct slice queue, struct slice into,
                              FILE *out, uint64_t *count);
/* Add `definitions` to the summary if the queue has subscriptions or a push target, or
 * `definitions_problem` if they cannot be exported. */
void surroundings_add_definitions(struct machine *m, const char *queue,
                                  const char *into, json_t *summary);

#endif
