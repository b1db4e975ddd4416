/* logins.h: the gateway's connections to the cluster: clients for each login.
 *
 * A request with a token of its own acts with that token's rights, so it has a client of
 * its own; the others share the gateway's. What waits for messages is many, and a node
 * takes 256 of it on one connection: so receives that wait and subscriptions have further
 * clients of the same login, each for LOGINS_LANE of them, and nothing else stands behind
 * them. client_forward finds the way by itself.
 *
 * A lane whose receives only wait dozes: its sockets are behind one epoll descriptor, so
 * that the turns of other calls do not pay for them.
 *
 * A client that nobody used for a while is closed; so is the one that was idle longest
 * when there are too many. */
#ifndef HF_BROKER_GATEWAY_CALL_LOGINS_H
#define HF_BROKER_GATEWAY_CALL_LOGINS_H

#include "proto/status.h" /* before holdfast.h, which then leaves its copy out */
#include "proto/holdfast.h"

#include <poll.h>
#include <stdbool.h>

#define LOGINS_MAX  256u /* clients */
#define LOGINS_LANE 200u
/* Descriptors of them all. */
#define LOGINS_POLL_MAX (1u + LOGINS_MAX * 32u)

struct logins;

/* `options` is the gateway's own login, borrowed until logins_close; so is `cluster`.
 * auth: only who has a token is served, and only while the nodes check it. */
int logins_open(const char *cluster, const struct hf_options *options, bool auth,
                struct logins **out, struct hf_error *error);
/* Ends every call that is under way. Accepts NULL. */
void logins_close(struct logins *l);

/* The gateway's own login. */
struct hf_client *logins_own(const struct logins *l);
size_t logins_count(const struct logins *l);
/* The client of a token, or of "USER\nPASSWORD"; NULL: the gateway's own. Gives NULL when there is no room, or the
 * token is none, or one is needed: then *error says so. */
struct hf_client *logins_find(struct logins *l, const char *token,
                              struct hf_error *error);

/* The gateway stops: end what waits, as soon as no subscription is on the same connection.
 * The nodes take back what was on its way to it. */
void logins_stop_waiting(struct logins *l);

/* A turn, after logins_watch and poll(2): end the calls whose answers came; then, when the
 * ports have begun their calls, write these. Neither waits. The writing may be left to a later
 * turn. */
void logins_read(struct logins *l);
void logins_write(struct logins *l);
/* What to wait for until the next turn, which looks at the answers of poll(2) in `fds`.
 * Returns how many descriptors were written; *timeout_ms falls to what the clients want,
 * -1 = for ever. */
size_t logins_watch(struct logins *l, struct pollfd fds[LOGINS_POLL_MAX],
                    int *timeout_ms);

#endif
