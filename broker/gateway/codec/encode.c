/* encode.c: see encode.h. */
#include "broker/gateway/codec/encode.h"

#include "proto/secret.h"

#include <ctype.h>
#include <limits.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

static int hex_digit(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

bool hex_read(struct slice text, struct arena *arena, struct slice *out)
{
    uint8_t *bytes = text.len % 2 == 0 ? arena_get(arena, text.len / 2 + 1) : NULL;

    if (bytes == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < text.len; i += 2) {
        int high = hex_digit(text.data[i]);
        int low = hex_digit(text.data[i + 1]);

        if (high < 0 || low < 0) {
            return false;
        }
        bytes[i / 2] = (uint8_t)(high << 4 | low);
    }
    *out = slice_of(bytes, text.len / 2);
    return true;
}

bool base64_read(struct slice text, struct arena *arena, struct slice *out)
{
    bool sound = text.len % 4 == 0 && text.len < INT_MAX;
    uint8_t *bytes = sound ? arena_get(arena, text.len + 1) : NULL;
    int len;

    if (bytes == NULL) {
        return false;
    }
    len = EVP_DecodeBlock(bytes, text.data, (int)text.len);
    if (len < 0) {
        return false;
    }
    for (uint32_t i = 1; i <= 2 && i <= text.len && text.data[text.len - i] == '=';
         i++) {
        len--;
    }
    *out = slice_of(bytes, (size_t)len);
    return true;
}

size_t hex_write(struct slice bytes, char *out)
{
    static const char digits[] = "0123456789abcdef";

    for (uint32_t i = 0; i < bytes.len; i++) {
        out[2 * i] = digits[bytes.data[i] >> 4];
        out[2 * i + 1] = digits[bytes.data[i] & 15];
    }
    out[2 * (size_t)bytes.len] = '\0';
    return 2 * (size_t)bytes.len;
}

size_t base64_write(struct slice bytes, char *out)
{
    return (size_t)EVP_EncodeBlock((unsigned char *)out, bytes.data, (int)bytes.len);
}

void md5_write(struct slice bytes, char out[MD5_TEXT_BYTES])
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    static EVP_MD *md5; /* finding it takes longer than using it */
    static EVP_MD_CTX *state;

    if (state == NULL) {
        state = EVP_MD_CTX_new();
    }
    if (md5 == NULL) {
        md5 = EVP_MD_fetch(NULL, "MD5", NULL);
    }
    out[0] = '\0';
    if (md5 != NULL && state != NULL && EVP_DigestInit_ex(state, md5, NULL) == 1 &&
        EVP_DigestUpdate(state, bytes.data, bytes.len) == 1 &&
        EVP_DigestFinal_ex(state, digest, NULL) == 1) {
        (void)hex_write(slice_of(digest, 16), out);
    }
}

bool unsigned_read(struct slice text, uint64_t *out)
{
    uint64_t number = 0;

    for (uint32_t i = 0; i < text.len; i++) {
        unsigned digit = text.data[i] - (unsigned)'0';

        if (digit > 9 || number > (UINT64_MAX - digit) / 10) {
            return false;
        }
        number = number * 10 + digit;
    }
    if (text.len > 0) {
        *out = number;
    }
    return text.len > 0;
}

bool signed_read(struct slice text, int64_t *out)
{
    bool negative = text.len > 0 && text.data[0] == '-';
    uint64_t number;

    if (!unsigned_read(negative ? slice_of(text.data + 1, text.len - 1) : text,
                       &number) ||
        number > (uint64_t)INT64_MAX + negative) {
        return false;
    }
    *out = (int64_t)(negative ? 0 - number : number);
    return true;
}

bool is_word(const char *text)
{
    while (isalnum((unsigned char)*text) || *text == '-' || *text == '_') {
        text++;
    }
    return *text == '\0';
}

void unique_number(uint64_t out[2])
{
    static uint64_t last[2];

    if (last[0] == 0) {
        /* Without a random start they still differ within this process. */
        (void)secret_random((uint8_t *)last, sizeof last);
    }
    out[0] = last[0];
    out[1] = ++last[1];
}

void hmac_sha1_write(struct slice key, struct slice text, char out[HMAC_SHA1_BYTES])
{
    unsigned char hash[EVP_MAX_MD_SIZE];
    unsigned len = 0;

    out[0] = '\0';
    if (HMAC(EVP_sha1(), key.data, (int)key.len, text.data, text.len, hash, &len) !=
        NULL) {
        (void)base64_write(slice_of(hash, len), out);
    }
}
