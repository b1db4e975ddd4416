/* throttle.h: slow down failed logins.
 *
 * Failures count for the client's address, and for that address together with the user name.
 * They never count for a name alone, so nobody can lock out a user who is somewhere else.
 *
 * A node applies it to every password. It sees all clients of a gateway under one address, so the
 * gateway applies it to each of them first, and more strictly. One such client then cannot use up
 * what the node allows for all. */
#ifndef HF_BROKER_BASE_THROTTLE_H
#define HF_BROKER_BASE_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

#define THROTTLE_SLOTS 4096u

/* Zero-initialise. */
struct throttle {
    bool is_lenient; /* Allow four times as many failures, as a node does. */
    struct throttle_slot {
        uint64_t key;
        int64_t clear_ms; /* when all its failures are forgotten */
    } slots[THROTTLE_SLOTS];
};

struct throttle_key {
    uint64_t of_address;
    uint64_t of_user;
};

/* All addresses of an IPv6 /64 network count as one. `user` is "" for a token. */
struct throttle_key throttle_key(const char *host, const char *user);
/* How long until the next attempt is allowed; 0: now. */
int64_t throttle_wait_ms(const struct throttle *t, struct throttle_key key,
                         int64_t now_ms);
/* Count a failure; -1 takes one back. */
void throttle_add(struct throttle *t, struct throttle_key key, int failures,
                  int64_t now_ms);

#endif
