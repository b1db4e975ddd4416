/* host_header.h: which values of the Host header a port without logins accepts.
 *
 * The owner of a web page can let its name resolve to 127.0.0.1 or to a private address (DNS
 * rebinding). A browser then lets the page read this port's responses. Such a request has the page's
 * name as its Host, and that is always a public name with a dot. */
#ifndef HF_BROKER_BASE_HOST_HEADER_H
#define HF_BROKER_BASE_HOST_HEADER_H

#include <stdbool.h>

#define HOST_HEADER_UNKNOWN                                                            \
    "the name in the Host header is not known here: use an IP address, or add the "    \
    "name to the option allow-host"
#define HOST_HEADER_LIST_REMEDY                                                        \
    "list whole names without a scheme, such as mq.example.org,host.docker.internal"

/* Is it an IP address, a name without a dot, or one of the names in `lists`? That array ends with
 * NULL, and each of its texts has entries HOST or HOST:PORT between commas or blanks. Ports are not
 * compared. A request without the header, for which `header` is NULL, comes from no browser. */
bool host_header_is_known(const char *header, const char *const lists[]);

/* Can this be the value of the option allow-host? */
bool host_header_list_is_valid(const char *list);

#endif
