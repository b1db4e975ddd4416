/* tool_queue_set.h: create and delete the many queues of `bench --queues`.
 *
 * Several connections work at once, so that their requests share the syncs of the log. */
#ifndef HF_BROKER_TOOL_QUEUE_SET_H
#define HF_BROKER_TOOL_QUEUE_SET_H

#include "broker/tool/tool_command.h"

#define QUEUE_SET_NAME_BYTES 80u

/* Writes the name of queue `number` to name[QUEUE_SET_NAME_BYTES]. Names have one length,
 * so a request has the same size whatever the number of queues. */
void queue_set_name(const char *prefix, unsigned number, char *name);

/* Create one queue that accepts bodies of this size. Returns a status. */
int queue_set_create_one(struct hf_client *client, const char *name, size_t body_bytes,
                         struct hf_error *error);

/* Both stop at the first error, print it and return its exit code. *tried is the number of
 * queues that may exist afterwards, and is set after an error too. */
int queue_set_create(struct tool *t, const char *prefix, unsigned count,
                     size_t body_bytes, unsigned *tried);
int queue_set_delete(struct tool *t, const char *prefix, unsigned count);

#endif
