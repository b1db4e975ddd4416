/* access_key.h: keys for programs that sign their requests instead of sending a secret.
 *
 * Checking a signature takes the secret itself, but the cluster stores only hashes. So the
 * secret of a key is derived from its id and the key secret, a file that the gateways and
 * the administrators have. In the cluster a key is the ordinary token NAME of USER, with
 * that token's permissions, expiry and revocation.
 *
 *     id       USER@NAME@RANDOM, where RANDOM is 16 hexadecimal digits
 *     secret   HMAC-SHA-256(key secret, id), in hexadecimal: the token
 *
 * RANDOM gives every key a new secret, so reusing a name does not revive an earlier key.
 * Release 0.2.0 created the id USER@NAME. Such keys still work, because the id is never
 * parsed, and no new id equals one of them, because a name cannot contain '@'. */
#ifndef HF_PROTO_ACCESS_KEY_H
#define HF_PROTO_ACCESS_KEY_H

#include "proto/limits.h"
#include "proto/slice.h"

#define ACCESS_KEY_RANDOM_BYTES 8u
#define ACCESS_KEY_ID_BYTES     (2u * (LIMIT_USER + ACCESS_KEY_RANDOM_BYTES) + 3u)
#define ACCESS_KEY_SECRET_BYTES 65u

struct access_key {
    char id[ACCESS_KEY_ID_BYTES];
    char secret[ACCESS_KEY_SECRET_BYTES];
};

/* Create a key with a new id and secret; the caller stores the secret as a token.
 * False: the system has no random bytes. */
bool access_key_create(const char *key_secret, struct slice user, struct slice name,
                       struct access_key *out);

/* Derive the secret that belongs to an id. */
void access_key_secret(const char *key_secret, struct slice id,
                       char out[ACCESS_KEY_SECRET_BYTES]);

#endif
