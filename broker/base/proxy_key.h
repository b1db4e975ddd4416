/* proxy_key.h: the token with which a gateway acts for a person whom a proxy has signed in.
 *
 * Like the secret of an access key (proto/access_key.h), it is derived from the key secret, and the
 * cluster stores it as an ordinary token of its user. So the gateway needs no permission of its own,
 * and can act only as the users for whom an administrator has stored that token. */
#ifndef HF_BROKER_BASE_PROXY_KEY_H
#define HF_BROKER_BASE_PROXY_KEY_H

#include "proto/access_key.h"
#include "proto/arena.h"
#include "proto/sign_in_secret.h"

#define PROXY_KEY_NAME   PROXY_LOGIN_TOKEN
#define PROXY_KEY_PREFIX "proxy." /* of its secret */
#define PROXY_KEY_BYTES  (sizeof PROXY_KEY_PREFIX - 1 + ACCESS_KEY_SECRET_BYTES)

void proxy_key_derive(const char *key_secret, const char *user,
                      char out[PROXY_KEY_BYTES]);

/* The name of a person's own user, in the person's spelling. A user whose name differs only in
 * ASCII case is that person's too. False: no user can belong to that person. */
bool proxy_key_own_user(struct slice person, char user[LIMIT_USER + 1]);

/* A request's `origin` has the client's address, and then the person after a space. */
struct slice proxy_key_origin(struct arena *arena, struct slice address,
                              const char *person);
/* The person in an `origin`, which is empty if there is none. `address` gets the rest. */
struct slice proxy_key_person(struct slice origin, struct slice *address);

#endif
