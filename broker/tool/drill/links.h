/* links.h: relays between the nodes of `drill --local`, so that a node can be isolated
 * without root. The nodes know each other only by the addresses of these relays.
 *
 * A cut holds bytes back, as a dead network does: nothing is closed, and nothing is lost
 * from a stream. One thread serves all relays. Nodes are numbered from 1. */
#ifndef HF_BROKER_TOOL_DRILL_LINKS_H
#define HF_BROKER_TOOL_DRILL_LINKS_H

#include <stdbool.h>

#define LINKS_NODES 3u

struct links;

/* NULL: there is no memory or no thread. */
struct links *links_start(void);
/* Accepts NULL. */
void links_stop(struct links *l);

/* Accept connections for a node at `address`, and pass them on to `target`. Both are
 * 127.0.0.1:PORT. False: errno has the cause. */
bool links_open(struct links *l, unsigned node, const char *address,
                const char *target);
/* Refuse connections for it, as the port of a dead process does. Followers notice that,
 * and replace a dead leader sooner than a silent one. */
void links_close(struct links *l, unsigned node);

/* Cut all links of this node. 0 heals them. */
void links_isolate(struct links *l, unsigned node);

#endif
