/* access_key.c: see access_key.h. */
#include "proto/access_key.h"

#include "proto/encoding.h"
#include "proto/secret.h"

#include <inttypes.h>
#include <stdio.h>

void access_key_secret(const char *key_secret, struct slice id,
                       char out[ACCESS_KEY_SECRET_BYTES])
{
    uint8_t hash[SECRET_HASH_BYTES];

    secret_hmac(slice_text(key_secret), id, hash);
    (void)encoding_to_hex(slice_of(hash, sizeof hash), out);
    secret_wipe(hash, sizeof hash);
}

bool access_key_create(const char *key_secret, struct slice user, struct slice name,
                       struct access_key *out)
{
    uint64_t random;

    _Static_assert(sizeof random == ACCESS_KEY_RANDOM_BYTES, "the id has room for it");
    if (!secret_random((uint8_t *)&random, sizeof random)) {
        return false;
    }
    /* The cluster rejects longer names. Cutting them here keeps the random part whole. */
    (void)snprintf(out->id, sizeof out->id, "%.*s@%.*s@%016" PRIx64,
                   (int)(user.len < LIMIT_USER ? user.len : LIMIT_USER),
                   (const char *)user.data,
                   (int)(name.len < LIMIT_USER ? name.len : LIMIT_USER),
                   (const char *)name.data, random);
    access_key_secret(key_secret, slice_text(out->id), out->secret);
    return true;
}
