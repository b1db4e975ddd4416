/* dev_ports.h: port 0 in the options of `holdfastd --dev`: choosing free ports, and reporting
 * them to the program that started the node. */
#ifndef HF_BROKER_DAEMON_DEV_PORTS_H
#define HF_BROKER_DAEMON_DEV_PORTS_H

#include "broker/daemon/config.h"

#include <sys/types.h>

/* Before config_finish: replace each port 0 with a port that is reserved for as long as the
 * process lives. Does nothing without --dev. HF_E_IO: `error` is filled. */
int dev_ports_choose(struct config *c, struct config_error *error);

/* For a reloaded configuration: replace each port 0 with the port that is already in use. */
void dev_ports_keep(struct config *fresh, const struct config *running);

/* Print the addresses as one line of JSON on stdout. `gateway` is the result of
 * dev_gateway_start. False: the gateway is still starting, and nothing was printed. */
bool dev_ports_report(const struct config *c, pid_t gateway);

#endif
