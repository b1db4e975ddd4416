/* throttle.c: see throttle.h. */
#include "broker/base/throttle.h"

#include "proto/bytes.h"
#include "proto/secret.h"

#include <arpa/inet.h>

#define NETWORK_BYTES 8u
#define LENIENCE      4

/* `burst` failures are free. After that, one is forgotten every `every_ms`. */
struct rate {
    int64_t burst;
    int64_t every_ms;
};

static const struct rate user_rate = {5, 10000};
static const struct rate address_rate = {30, 2000};

static struct rate rate_of(const struct throttle *t, struct rate strict)
{
    return t->is_lenient
               ? (struct rate){strict.burst * LENIENCE, strict.every_ms / LENIENCE}
               : strict;
}

struct throttle_key throttle_key(const char *host, const char *user)
{
    struct slice address = slice_text(host);
    uint8_t hash[SECRET_HASH_BYTES];
    struct throttle_key key;
    struct in6_addr v6;

    if (inet_pton(AF_INET6, host, &v6) == 1 && !IN6_IS_ADDR_V4MAPPED(&v6)) {
        address = slice_of(v6.s6_addr, NETWORK_BYTES);
    }
    secret_hash(address, hash);
    key.of_address = bytes_get_u64(hash);
    secret_hmac(address, slice_text(user), hash);
    key.of_user = bytes_get_u64(hash);
    return key;
}

/* The slot of a key, or else the one whose failures are forgotten first. */
static unsigned slot_of(const struct throttle *t, uint64_t key)
{
    unsigned spare = 0;

    for (unsigned i = 0; i < THROTTLE_SLOTS; i++) {
        if (t->slots[i].key == key) {
            return i;
        }
        spare = t->slots[i].clear_ms < t->slots[spare].clear_ms ? i : spare;
    }
    return spare;
}

static int64_t debt_ms(const struct throttle_slot *slot, uint64_t key, int64_t now_ms)
{
    return slot->key == key && slot->clear_ms > now_ms ? slot->clear_ms - now_ms : 0;
}

static int64_t wait_ms(const struct throttle *t, uint64_t key, struct rate rate,
                       int64_t now_ms)
{
    int64_t over_ms = debt_ms(&t->slots[slot_of(t, key)], key, now_ms) -
                      (rate.burst - 1) * rate.every_ms;

    return over_ms > 0 ? over_ms : 0;
}

int64_t throttle_wait_ms(const struct throttle *t, struct throttle_key key,
                         int64_t now_ms)
{
    int64_t user_ms = wait_ms(t, key.of_user, rate_of(t, user_rate), now_ms);
    int64_t address_ms = wait_ms(t, key.of_address, rate_of(t, address_rate), now_ms);

    return user_ms > address_ms ? user_ms : address_ms;
}

static void add(struct throttle *t, uint64_t key, int64_t ms, int64_t now_ms)
{
    struct throttle_slot *slot = &t->slots[slot_of(t, key)];

    *slot = (struct throttle_slot){key, now_ms + debt_ms(slot, key, now_ms) + ms};
}

void throttle_add(struct throttle *t, struct throttle_key key, int failures,
                  int64_t now_ms)
{
    add(t, key.of_user, failures * rate_of(t, user_rate).every_ms, now_ms);
    add(t, key.of_address, failures * rate_of(t, address_rate).every_ms, now_ms);
}
