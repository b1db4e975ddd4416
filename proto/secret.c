/* secret.c: see secret.h. */
#include "proto/secret.h"

#include "proto/check.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

bool secret_random(uint8_t *out, size_t len)
{
    return RAND_bytes(out, (int)len) == 1;
}

void secret_hash(struct slice text, uint8_t out[SECRET_HASH_BYTES])
{
    unsigned len = SECRET_HASH_BYTES;

    CHECK(EVP_Digest(text.data, text.len, out, &len, EVP_sha256(), NULL) == 1);
}

void secret_hmac(struct slice key, struct slice text, uint8_t out[SECRET_HASH_BYTES])
{
    unsigned len = SECRET_HASH_BYTES;

    CHECK(HMAC(EVP_sha256(), key.data, (int)key.len, text.data, text.len, out, &len) !=
          NULL);
}

void secret_hmac_sha1(struct slice key, struct slice text,
                      uint8_t out[SECRET_SHA1_BYTES])
{
    unsigned len = SECRET_SHA1_BYTES;

    CHECK(HMAC(EVP_sha1(), key.data, (int)key.len, text.data, text.len, out, &len) !=
          NULL);
}

bool secret_stretch(struct slice password, struct slice salt, uint32_t iterations,
                    uint8_t out[SECRET_HASH_BYTES])
{
    return PKCS5_PBKDF2_HMAC((const char *)password.data, (int)password.len, salt.data,
                             (int)salt.len, (int)iterations, EVP_sha256(),
                             SECRET_HASH_BYTES, out) == 1;
}

bool secret_equal(const uint8_t *a, const uint8_t *b, size_t len)
{
    return CRYPTO_memcmp(a, b, len) == 0;
}

void secret_wipe(void *at, size_t len)
{
    OPENSSL_cleanse(at, len);
}

bool secret_from_base64(struct slice text, uint8_t *out, size_t size, uint32_t *len)
{
    uint8_t room[768];
    char again[BASE64_BYTES(sizeof room)];
    uint32_t n;

    /* Encoding it again must give the same text: one text for each value. */
    if (text.len == 0 || text.len / 4 * 3 > sizeof room ||
        !encoding_from_base64(text, room, &n) || n > size ||
        !slice_equal(text, slice_of(again, encoding_to_base64(slice_of(room, n), again)))) {
        return false;
    }
    memcpy(out, room, n);
    *len = n;
    return true;
}
