/* queues.h: the drill's own queues, drill/RANDOM/NAME. It touches no others. */
#ifndef HF_BROKER_TOOL_DRILL_QUEUES_H
#define HF_BROKER_TOOL_DRILL_QUEUES_H

#include "proto/holdfast.h"

#include <stdbool.h>

#define QUEUES_LEASE_MS 4000
#define QUEUES_RUN_TEXT 13

/* A message only ever moves to a later queue of this list. */
enum queues_role { QUEUES_MAIN, QUEUES_GROUPS, QUEUES_FAILING, QUEUES_DEAD, QUEUES };

struct queues {
    char run[QUEUES_RUN_TEXT]; /* The random part of the names. */
    char names[QUEUES][40];
    unsigned level;    /* Of the cluster when the queues were created. */
    int64_t unused_ms; /* Their delete_unused_after. */
    bool created;      /* Some of them may exist. */
};

struct queues_state {
    uint64_t messages;
    uint64_t purged;
    bool missing; /* A queue does not exist. */
    /* Why the queues do not behave as the drill assumes, or "". */
    char altered[HF_SENTENCE_BYTES];
};

/* False: the system has no random numbers. */
bool queues_name(struct queues *q);

/* These return a status. */
int queues_create(struct queues *q, struct hf_client *client, struct hf_error *error);
int queues_inspect(const struct queues *q, struct hf_client *client,
                   struct queues_state *out, struct hf_error *error);
int queues_delete(struct queues *q, struct hf_client *client, struct hf_error *error);

#endif
