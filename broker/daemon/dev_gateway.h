/* dev_gateway.h: the process holdfast-gateway that `holdfastd --dev` starts beside its
 * node, so that one command opens every door. It ends with the node, in whatever way that
 * ends. It may push to loopback; its allow-list and signing secret are in the data directory. */
#ifndef HF_BROKER_DAEMON_DEV_GATEWAY_H
#define HF_BROKER_DAEMON_DEV_GATEWAY_H

#include "broker/daemon/config.h"

#include <sys/types.h>

/* Returns its pid; 0: there is none, because nobody wants one or it cannot be started (the
 * log says why). One that cannot listen says so itself, and the node goes on. */
pid_t dev_gateway_start(struct config *config);
/* Tell it to end. */
void dev_gateway_stop(pid_t gateway);
/* Wait for its end, for a moment; then it is killed, which loses nothing. */
void dev_gateway_wait(pid_t gateway);

#endif
