/* own_ports.h: learns the addresses of the nodes and of this gateway, which no push may reach.
 * Otherwise a message's body could become a request to the cluster. */
#ifndef HF_BROKER_GATEWAY_PUSH_OWN_PORTS_H
#define HF_BROKER_GATEWAY_PUSH_OWN_PORTS_H

#include "broker/gateway/push/resolver.h"
#include "proto/slice.h"

#define OWN_ADDRESSES_MAX  256u
#define OWN_INTERFACES_MAX 256u

/* Zero-initialise, and set `resolver`. */
struct own_ports {
    struct resolver *resolver;
    struct own_name *names;
    struct push_own_ports known;
    struct push_address addresses[OWN_ADDRESSES_MAX];
    struct push_address interfaces[OWN_INTERFACES_MAX];
};

/* Add HOST:PORT, or resolve it again. Anything else is ignored. False: out of memory. */
bool own_ports_add(struct own_ports *o, struct slice address);
/* Forget the addresses that were not added since the last call, and read this machine's. */
void own_ports_commit(struct own_ports *o);
/* Is a name being resolved for the first time? */
bool own_ports_are_pending(const struct own_ports *o);
void own_ports_done(struct own_ports *o);

#endif
