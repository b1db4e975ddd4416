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

/* Is it HOST:0, which asks for a free port? */
bool address_has_port_0(const char *address);

/* Replace the 0 of such an address, in a buffer of LIMIT_ADDRESS + 1 bytes, with a free port.
 * Until this process ends, the kernel picks that port for nobody else, but any process can
 * listen on it with SO_REUSEADDR, as address_bind does. HF_E_IO: as above. */
int address_reserve(char *address, char *why, size_t size);

/* Does a server listen there? Unlike a connection, the test leaves no trace in its metrics. */
bool address_is_listening(const char *address);

/* Can only this machine reach it? An address that is none, as `off`, nobody can. */
bool address_is_loopback(const char *address);

#endif
