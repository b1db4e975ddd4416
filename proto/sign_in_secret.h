/* sign_in_secret.h: the secret of a sign-in (SIGN_IN_SET), which gateways create and nodes read.
 *
 *     session.RANDOM.USER      RANDOM is 32 hexadecimal digits */
#ifndef HF_PROTO_SIGN_IN_SECRET_H
#define HF_PROTO_SIGN_IN_SECRET_H

#include "proto/limits.h"
#include "proto/slice.h"

#include <string.h>

#define SIGN_IN_PREFIX        "session."
#define SIGN_IN_RANDOM_DIGITS 32u
#define SIGN_IN_USER_AT       (sizeof SIGN_IN_PREFIX + SIGN_IN_RANDOM_DIGITS)
#define SIGN_IN_SECRET_BYTES  (SIGN_IN_USER_AT + LIMIT_USER + 1)
#define SIGN_IN_ROOT          "@root" /* the user of the root token */

/* The name of the token with which gateways act for a person whom a proxy has signed in. */
#define PROXY_LOGIN_TOKEN "proxy-login"

/* The user that a secret names; absent if the text has another form. */
static inline struct slice sign_in_secret_user(struct slice secret)
{
    if (secret.len <= SIGN_IN_USER_AT || secret.len >= SIGN_IN_SECRET_BYTES ||
        memcmp(secret.data, SIGN_IN_PREFIX, strlen(SIGN_IN_PREFIX)) != 0) {
        return (struct slice){0};
    }
    return slice_of(secret.data + SIGN_IN_USER_AT, secret.len - SIGN_IN_USER_AT);
}

#endif
