/* conn_places.c: who gets a connection when there are too many.
 *
 * A client that leaks connections takes every place below max-connections, and the
 * administrator needs one to stop it. Who a client is shows only at its login. So a node with
 * logins accepts CONN_RESERVE connections beyond the limit, and applies the limit at the login.
 *
 * A connection is a newcomer until it has logged in or is relayed, and is settled from then on.
 * Administrators may settle in half of the reserve, of which a part is kept for the root token.
 * The other half always belongs to newcomers: when all is taken, the oldest gives way to the
 * next, so that silent connections cannot keep anybody out. */
#include "broker/daemon/request/conn_inside.h"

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

bool conn_place_enter(struct conn *c)
{
    struct conn_set *set = c->set;

    if (!dispatch_requires_login(set->dispatch)) {
        return set->count <= set->max;
    }
    if (set->settled + set->newcomer_count >= set->max + CONN_RESERVE) {
        struct conn *oldest = TAILQ_FIRST(&set->newcomers);

        if (oldest != NULL && set->newcomer_count >= CONN_RESERVE / 2) {
            set->metrics->connections_refused++;
            conn_close(oldest, "max-connections reached, and it has not logged in");
        } /* Otherwise the limit was lowered, and the newcomers keep their half. */
    }
    c->place = PLACE_NEWCOMER;
    TAILQ_INSERT_TAIL(&set->newcomers, c, as_newcomer);
    set->newcomer_count++;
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
    } else if (c->place == PLACE_SETTLED) {
        c->set->settled--;
    }
    c->place = PLACE_NONE;
}
