/* dev_gateway.h: the holdfast-gateway process that `holdfastd --dev` starts beside its node.
 *
 * A developer should get every protocol with one command, so the node starts the gateway as a
 * child process. The kernel signals the child when the node ends, even by a crash. The gateway
 * may push to loopback addresses, and its allow-list and signing secret are in the data
 * directory. If the gateway cannot start, the node runs without it. */
#ifndef HF_BROKER_DAEMON_DEV_GATEWAY_H
#define HF_BROKER_DAEMON_DEV_GATEWAY_H

#include "broker/daemon/config.h"

#include <sys/types.h>

/* Returns the gateway's pid, or 0 if none is wanted or it cannot be started, which is logged. A
 * gateway that cannot listen reports that itself. */
pid_t dev_gateway_start(struct config *config);
/* Signal the gateway to exit. */
void dev_gateway_stop(pid_t gateway);
/* Wait up to two seconds for the gateway to exit, and then kill it. It stores nothing, so nothing
 * is lost. */
void dev_gateway_wait(pid_t gateway);

#endif
