/* sandbox.h: the three temporary nodes of `drill --local`, and a gateway for workers
 * that use SQS. All listen on free ports of loopback. Nodes are numbered from 1. A
 * function that returns false has told the journal why. */
#ifndef HF_BROKER_TOOL_DRILL_SANDBOX_H
#define HF_BROKER_TOOL_DRILL_SANDBOX_H

#include "broker/tool/drill/journal.h"
#include "broker/tool/drill/links.h"
#include "broker/tool/drill/process.h"
#include "proto/limits.h"

#define SANDBOX_NODES   LINKS_NODES
#define SANDBOX_ADDRESS (LIMIT_ADDRESS + 1)

struct sandbox_node {
    char listen[SANDBOX_ADDRESS];
    char peer_listen[SANDBOX_ADDRESS];
    char relay[SANDBOX_ADDRESS];
    struct process process;
};

/* Zero-initialize. */
struct sandbox {
    struct journal *journal;
    struct janitor janitor;
    struct links *links;
    char *program;
    struct sandbox_node nodes[SANDBOX_NODES];
    char cluster[SANDBOX_NODES * SANDBOX_ADDRESS];
    char gateway_listen[SANDBOX_ADDRESS];
    struct process gateway;
};

/* The variables with which a program would use another cluster, or its login. */
extern const char *const sandbox_foreign_variables[];

/* Call it before any thread is started, and sandbox_close in any case. */
bool sandbox_open(struct sandbox *s, struct journal *journal);
void sandbox_close(struct sandbox *s);

/* Without holdfast-gateway it warns, and `gateway_listen` refuses connections. */
bool sandbox_start_gateway(struct sandbox *s);
bool sandbox_gateway_is_starting(struct sandbox *s);

bool sandbox_start(struct sandbox *s, unsigned node);
/* SIGKILL the nodes from `first` to `last` at the same moment. */
void sandbox_kill(struct sandbox *s, unsigned first, unsigned last);
void sandbox_freeze(struct sandbox *s, unsigned node, bool frozen);
/* Remove the data of a node that was killed. */
bool sandbox_wipe(struct sandbox *s, unsigned node);

/* Report a process that has ended by itself: as a failure if it is a node of a cluster
 * that `has_served`, and otherwise as a doubt. */
void sandbox_check(struct sandbox *s, bool has_served);

#endif
