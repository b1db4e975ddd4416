/* own_ports.c: see own_ports.h. */
#include "broker/gateway/push/own_ports.h"

#include "proto/host_port.h"
#include "proto/limits.h"

#include <ifaddrs.h>
#include <stdlib.h>
#include <utlist.h>

struct own_name {
    struct own_name *next;
    struct own_ports *set;
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;
    bool added;    /* since the last commit */
    bool answered; /* the resolver has given a result or an error */
    struct resolver_wait lookup;
    struct resolved found;
};

static void collect(struct own_ports *o)
{
    size_t count = 0;

    for (const struct own_name *n = o->names; n != NULL; n = n->next) {
        for (size_t i = 0; i < n->found.count && count < OWN_ADDRESSES_MAX; i++) {
            o->addresses[count++] =
                (struct push_address){.ip = n->found.addresses[i].ip, .port = n->port};
        }
    }
    o->known.ports = o->addresses;
    o->known.count = count;
}

/* After an error, the last result stays. */
static void on_resolved(void *ctx, const struct resolved *result)
{
    struct own_name *n = ctx;

    n->answered = true;
    if (result->error == NULL) {
        n->found = *result;
        collect(n->set);
    }
}

bool own_ports_add(struct own_ports *o, struct slice address)
{
    struct own_name wanted = {.set = o};
    struct own_name *n = o->names;
    char text[LIMIT_ADDRESS + 1];
    struct resolved result;

    (void)snprintf(text, sizeof text, "%.*s", (int)address.len,
                   address.len > 0 ? (const char *)address.data : "");
    if (!host_port_split(text, 0, wanted.host, sizeof wanted.host, &wanted.port)) {
        return true;
    }
    while (n != NULL && (n->port != wanted.port || strcmp(n->host, wanted.host) != 0)) {
        n = n->next;
    }
    if (n == NULL) {
        n = malloc(sizeof *n);
        if (n == NULL) {
            return false;
        }
        *n = wanted;
        n->lookup = (struct resolver_wait){.done = on_resolved, .ctx = n};
        LL_APPEND(o->names, n);
    }
    n->added = true;
    if (n->lookup.name == NULL &&
        resolver_find(o->resolver, n->host, &n->lookup, &result)) {
        on_resolved(n, &result);
    }
    return true;
}

/* This needs a netlink socket. Without one, loopback and the named addresses are still known. */
static void read_interfaces(struct own_ports *o)
{
    struct ifaddrs *list;
    size_t count = 0;

    if (getifaddrs(&list) != 0) {
        return;
    }
    for (const struct ifaddrs *a = list; a != NULL && count < OWN_INTERFACES_MAX;
         a = a->ifa_next) {
        count += a->ifa_addr != NULL &&
                 push_address_from_socket(a->ifa_addr, &o->interfaces[count]);
    }
    freeifaddrs(list);
    o->known.interfaces = o->interfaces;
    o->known.interface_count = count;
}

static void forget_unadded(struct own_ports *o)
{
    for (struct own_name **at = &o->names; *at != NULL;) {
        struct own_name *n = *at;

        if (n->added) {
            n->added = false;
            at = &n->next;
        } else {
            *at = n->next;
            resolver_cancel(&n->lookup);
            free(n);
        }
    }
}

void own_ports_commit(struct own_ports *o)
{
    forget_unadded(o);
    collect(o);
    read_interfaces(o);
}

bool own_ports_are_pending(const struct own_ports *o)
{
    const struct own_name *n = o->names;

    while (n != NULL && n->answered) {
        n = n->next;
    }
    return n != NULL;
}

void own_ports_done(struct own_ports *o)
{
    while (o->names != NULL) {
        forget_unadded(o);
    }
}
