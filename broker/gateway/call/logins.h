/* logins.h: the gateway's clients of the cluster, by login.
 *
 * A request with a token acts with that token's permissions, so each token has its own
 * client. Requests without one share the gateway's client. A node allows 256 waiting
 * receives on a connection, so long polls and subscriptions go to additional long-poll
 * clients of the same login, where they delay no other call. client_forward picks them.
 *
 * When a new client is needed, those that were idle for a minute are closed, and at
 * LOGINS_MAX also the one that was idle longest. */
#ifndef HF_BROKER_GATEWAY_CALL_LOGINS_H
#define HF_BROKER_GATEWAY_CALL_LOGINS_H

#include "proto/status.h" /* before holdfast.h, which then leaves its copy out */
#include "proto/holdfast.h"

#include <stdbool.h>

#define LOGINS_MAX 256u /* clients */

struct logins;
struct uv_loop_s;

/* `options` is the gateway's own login, borrowed until logins_close; so is `cluster`.
 * auth: serve only requests with a token, and only while the nodes check tokens. */
int logins_open(struct uv_loop_s *loop, const char *cluster,
                const struct hf_options *options, bool auth, struct logins **out,
                struct hf_error *error);
/* Ends every call in progress. Accepts NULL. */
void logins_close(struct logins *l);

/* The client of the gateway's own login. */
struct hf_client *logins_own(const struct logins *l);
size_t logins_count(const struct logins *l);
/* The client for a token or for "USER\nPASSWORD"; with NULL, the gateway's own. Returns NULL
 * and sets *error if the token is malformed or missing, or all clients are in use. */
struct hf_client *logins_find(struct logins *l, const char *token,
                              struct hf_error *error);

/* The gateway is stopping: end the long polls. One whose messages are already on their way
 * still gets them; the others end with HF_E_CLOSED and have leased nothing. */
void logins_stop(struct logins *l);
/* Is any call or subscription in progress? */
bool logins_are_busy(const struct logins *l);

/* The steps of a turn, as in poller.h. Writing may be left to a later turn. logins_watch
 * returns the monotonic time by which logins_write is due; INT64_MAX: never. */
void logins_read(struct logins *l);
void logins_write(struct logins *l);
int64_t logins_watch(struct logins *l);

#endif
