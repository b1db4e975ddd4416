/* conn_places.c: who gets a connection when there are too many.
 *
 * A client that leaks connections takes every place below max-connections, and the
 * administrator needs one to stop it. Who a client is shows only at its login. So a node with
 * logins accepts connections beyond the limit, and applies the limit at the login.
 *
 * A connection is a newcomer until it has logged in, and is settled from then on. That includes
 * one that this node relays (conn_relay.c). Administrators may settle in half of CONN_RESERVE, of
 * which a part is kept for the root token. The other half and set->spare always belong to
 * newcomers. When all is taken, one of them gives way to the next, so that silent connections cannot
 * keep anybody out.
 *
 * The clients that are turned away retry, perhaps very fast. They must not push out an
 * administrator who is in the middle of a login, so choose_victim takes them first. */
#include "broker/daemon/request/conn_inside.h"

#include "proto/crc32c.h"

#include <string.h>

static uint32_t places_for(const struct conn_set *set, enum dispatch_rank rank)
{
    switch (rank) {
    case RANK_ROOT:
        return set->max + (CONN_RESERVE / 2);
    case RANK_ADMINISTRATOR:
        return set->max + (CONN_RESERVE / 4);
    default:
        return set->max;
    }
}

/* Prefers one that has had its last response. Otherwise it is the oldest from the address that
 * has the most newcomers. */
static struct conn *choose_victim(const struct conn_set *set)
{
    struct conn *victim = TAILQ_FIRST(&set->newcomers);
    uint32_t looks = CONN_RESERVE + CONN_SPARE_MAX;

    for (struct conn *c = victim; c != NULL && looks-- > 0;
         c = TAILQ_NEXT(c, as_newcomer)) {
        if (c->state == CONN_LINGERING) {
            return c;
        }
        if (set->newcomers_from[c->address_slot] >
            set->newcomers_from[victim->address_slot]) {
            victim = c;
        }
    }
    return victim;
}

bool conn_place_enter(struct conn *c)
{
    struct conn_set *set = c->set;

    if (!dispatch_requires_login(set->dispatch)) {
        return set->count <= set->max;
    }
    /* If the limit was lowered, the newcomers still keep their places. */
    if (set->settled + set->newcomer_count >= set->max + CONN_RESERVE + set->spare &&
        set->newcomer_count >= (CONN_RESERVE / 2) + set->spare) {
        set->metrics->connections_refused++;
        conn_close(choose_victim(set),
                   "max-connections reached, and it has not logged in");
    }
    c->place = PLACE_NEWCOMER;
    c->address_slot =
        crc32c(0, c->origin.host, strlen(c->origin.host)) % CONN_ADDRESS_SLOTS;
    TAILQ_INSERT_TAIL(&set->newcomers, c, as_newcomer);
    set->newcomer_count++;
    set->newcomers_from[c->address_slot]++;
    return true;
}

bool conn_place_is_free(void *ctx, enum dispatch_rank rank)
{
    const struct conn *c = ctx;

    return c->place != PLACE_NEWCOMER || c->set->settled < places_for(c->set, rank);
}

void conn_place_settle(struct conn *c)
{
    if (c->place == PLACE_NEWCOMER) {
        conn_place_leave(c);
        c->place = PLACE_SETTLED;
        c->set->settled++;
    }
}

void conn_place_leave(struct conn *c)
{
    if (c->place == PLACE_NEWCOMER) {
        TAILQ_REMOVE(&c->set->newcomers, c, as_newcomer);
        c->set->newcomer_count--;
        c->set->newcomers_from[c->address_slot]--;
    } else if (c->place == PLACE_SETTLED) {
        c->set->settled--;
    }
    c->place = PLACE_NONE;
}
