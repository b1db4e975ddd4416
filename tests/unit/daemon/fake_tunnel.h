/* fake_tunnel.h: raftlog/tunnel.h for the tests that use fake_raftlog.h. There is one tunnel, to
 * another host and without TLS. */
#ifndef HF_TESTS_UNIT_DAEMON_FAKE_TUNNEL_H
#define HF_TESTS_UNIT_DAEMON_FAKE_TUNNEL_H

#include "raftlog/tunnel.h"

static struct tunnel {
    const struct tunnel_events *events;
    void *owner;
    size_t credit, written, reserved;
} fake_tunnel;

void tunnel_listen(struct raftlog *r, const struct tunnel_events *events, void *ctx)
{
    (void)r;
    (void)ctx;
    fake_tunnel = (struct tunnel){.events = events, .credit = TUNNEL_WINDOW_BYTES};
}

struct tunnel *tunnel_open(struct raftlog *r, struct slice greeting, void *owner)
{
    (void)r;
    (void)greeting;
    fake_tunnel.owner = owner;
    return &fake_tunnel;
}

void tunnel_set_owner(struct tunnel *t, void *owner)
{
    t->owner = owner;
}

void tunnel_close(struct tunnel *t)
{
    if (t != NULL) {
        t->owner = NULL;
    }
}

size_t tunnel_write(struct tunnel *t, const uint8_t *data, size_t len)
{
    (void)data;
    len = len < t->credit ? len : t->credit;
    t->credit -= len;
    t->written += len;
    return len;
}

void tunnel_shutdown(struct tunnel *t)
{
    (void)t;
}

void tunnel_consumed(struct tunnel *t, size_t reserved)
{
    t->reserved = reserved;
}

bool tunnel_describe(const struct tunnel *t, struct sockaddr_storage *peer)
{
    (void)t;
    *peer = (struct sockaddr_storage){.ss_family = AF_INET};
    return false;
}

#endif
