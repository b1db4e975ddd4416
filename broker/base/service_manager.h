/* service_manager.h: tell whoever started this process how it is, if it asked for that:
 * systemd does, for a unit of Type=notify. */
#ifndef HF_BROKER_BASE_SERVICE_MANAGER_H
#define HF_BROKER_BASE_SERVICE_MANAGER_H

#include <stdbool.h>

/* Lines of NAME=VALUE as in sd_notify(3). Without NOTIFY_SOCKET, or when nobody listens
 * there, nothing happens. */
void service_manager_tell(const char *lines);

/* Did systemd itself run this process, as a command of a unit? */
bool service_manager_is_parent(void);

#endif
