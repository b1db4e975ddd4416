/* networks.h: a list of IP addresses and networks, as an option gives it:
 * `127.0.0.1, 10.0.0.0/8, fd00::/8`. Commas or blanks separate the entries. */
#ifndef HF_BROKER_BASE_NETWORKS_H
#define HF_BROKER_BASE_NETWORKS_H

#include "proto/slice.h"

/* Return the first entry that is not an address or network; empty if all are valid. */
struct slice networks_first_invalid(const char *list);

/* Is `host`, a numeric address without port or brackets, in the list? An IPv4 address also
 * matches in its IPv6 form, ::ffff:10.0.0.1. */
bool networks_contain(const char *list, const char *host);
/* The same, but only entries for a single address count. */
bool networks_name(const char *list, const char *host);

#endif
