/* dev_ports.c: see dev_ports.h. */
#include "broker/daemon/dev_ports.h"

#include "broker/base/address.h"
#include "proto/status.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#define LOOPBACK_0 "127.0.0.1:0"

static const struct port {
    const char *name;
    size_t offset; /* Where struct config has this port's address. */
    bool of_gateway;
} ports[] = {
    {"listen", offsetof(struct config, listen), false},
    {"peer_listen", offsetof(struct config, peer_listen), false},
    {"http_listen", offsetof(struct config, http_listen), false},
    {"gateway_listen", offsetof(struct config, gateway_listen), true},
    {"grpc_listen", offsetof(struct config, grpc_listen), true},
    {"beanstalk_listen", offsetof(struct config, beanstalk_listen), true},
    {"remoting_listen", offsetof(struct config, remoting_listen), true},
};

#define PORTS (sizeof ports / sizeof ports[0])

static const char *address_of(const struct config *c, const struct port *port)
{
    return (const char *)c + port->offset;
}

int dev_ports_choose(struct config *c, struct config_error *error)
{
    if (!c->dev) {
        return HF_OK;
    }
    if (address_has_port_0(c->gateway_listen)) {
        memcpy(c->grpc_listen, LOOPBACK_0, sizeof LOOPBACK_0);
        memcpy(c->beanstalk_listen, LOOPBACK_0, sizeof LOOPBACK_0);
        memcpy(c->remoting_listen, LOOPBACK_0, sizeof LOOPBACK_0);
    }
    for (const struct port *port = ports; port < ports + PORTS; port++) {
        char *address = (char *)c + port->offset;

        if (!address_has_port_0(address)) {
            continue;
        }
        if (address_reserve(address, error->why, sizeof error->why) != HF_OK) {
            (void)snprintf(error->what, sizeof error->what,
                           "choosing a port for %.200s", address);
            (void)snprintf(error->remedy, sizeof error->remedy,
                           "specify an address of this machine, such as 127.0.0.1:0");
            return HF_E_IO;
        }
        c->ports_chosen = true;
    }
    return HF_OK;
}

void dev_ports_keep(struct config *fresh, const struct config *running)
{
    for (const struct port *port = ports; port < ports + PORTS; port++) {
        if (fresh->dev && address_has_port_0(address_of(fresh, port))) {
            memcpy((char *)fresh + port->offset, address_of(running, port),
                   LIMIT_ADDRESS + 1);
        }
    }
}

static bool is_set(const char *address)
{
    return address[0] != '\0' && strcmp(address, "off") != 0;
}

static bool is_running(pid_t child)
{
    siginfo_t info = {0};

    return child > 0 &&
           waitid(P_PID, (id_t)child, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           info.si_pid == 0;
}

bool dev_ports_report(const struct config *c, pid_t gateway)
{
    bool has_gateway = is_running(gateway);

    for (const struct port *port = ports; port < ports + PORTS; port++) {
        const char *address = address_of(c, port);

        if (port->of_gateway && has_gateway && is_set(address) &&
            !address_is_listening(address)) {
            return false;
        }
    }
    /* Each address was bound, so it has no character that JSON would escape. */
    for (const struct port *port = ports; port < ports + PORTS; port++) {
        const char *address = address_of(c, port);

        if (is_set(address) && (has_gateway || !port->of_gateway)) {
            printf("%c\"%s\":\"%s\"", port == ports ? '{' : ',', port->name, address);
        }
    }
    printf("}\n");
    (void)fflush(stdout);
    return true;
}
