/* address.h: from HOST:PORT to a bound socket, and who can reach it. */
#ifndef HF_BROKER_BASE_ADDRESS_H
#define HF_BROKER_BASE_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>

/* Bind a TCP socket, non-blocking, to an address that host_port_split accepts. Resolves
 * names, so it may wait: before the loop turns only. An address of another socket that
 * listens is refused; one that lingers from an earlier process is not.
 * HF_E_IO: `why` says what the system said. */
int address_bind(const char *address, int *fd, char *why, size_t size);

/* Can only this machine reach it? An address that is none, as `off`, nobody can. */
bool address_is_loopback(const char *address);

#endif
