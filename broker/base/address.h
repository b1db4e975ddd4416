/* address.h: from HOST:PORT to a bound socket, and who can reach it. */
#ifndef HF_BROKER_BASE_ADDRESS_H
#define HF_BROKER_BASE_ADDRESS_H

#include "proto/names.h"

#include <stdbool.h>
#include <stddef.h>

struct sockets {
    unsigned count;
    int fd[NAMES_ADDRESSES_MAX];
};

void sockets_close(struct sockets *s);

/* Wait until this machine has the address, which a VPN or DHCP may add late. False, with the cause
 * printed: not within a minute, or the process was told to stop. The limit turns a typing error into
 * a failure, and is long enough that systemd keeps restarting the service. */
bool address_wait(const char *option, const char *address);

/* Bind a non-blocking TCP socket to each local address of HOST:PORT, which must be valid. Resolves
 * names, so it may wait: before the loop turns only. An address of another socket that
 * listens is refused; one that lingers from an earlier process is not.
 * HF_E_IO: `why` says what the system said. */
int address_bind(const char *address, struct sockets *out, char *why, size_t size);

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
