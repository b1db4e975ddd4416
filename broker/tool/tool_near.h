/* tool_near.h: the queue, command or flag that the user may have meant. */
#ifndef HF_BROKER_TOOL_NEAR_H
#define HF_BROKER_TOOL_NEAR_H

#include "broker/tool/tool_command.h"

#define NEAR_NAME 129u
#define NEAR_HINT 200u

/* How many letters must be put in, taken out or replaced, or neighbours exchanged, to make b
 * of a; at most `most` + 1. */
unsigned near_distance(const char *a, const char *b, unsigned most);

/* "there is no queue NAME: ..." gives the name of a queue that is spelled nearly like it.
 * False: the sentence is another one, or there is none. Asks the cluster, over a
 * connection of its own. */
bool tool_near_queue(const struct tool *t, const char *sentence, char out[NEAR_NAME]);

/* These write " (did you mean ...?)", or "" if nothing is similar. `second` may be NULL. */
void tool_near_command(const char *first, const char *second, char out[NEAR_HINT]);
/* `name` has no dashes in front, and ends at a '='. `command` may be NULL. */
void tool_near_flag(const struct tool_command *command, const char *name,
                    char out[NEAR_HINT]);

#endif
