/* encode.h: bytes as text: hexadecimal and base64, for all doors. */
#ifndef HF_BROKER_GATEWAY_CODEC_ENCODE_H
#define HF_BROKER_GATEWAY_CODEC_ENCODE_H

#include "proto/arena.h"
#include "proto/slice.h"

#include <stdbool.h>

/* False: the text is none, or there is no memory. The bytes live in the arena. */
bool hex_read(struct slice text, struct arena *arena, struct slice *out);
/* With its padding. */
bool base64_read(struct slice text, struct arena *arena, struct slice *out);

/* Written to `out`, which has room for this many bytes; a zero byte ends it. Gives the
 * length. */
#define HEX_BYTES(len)    (2 * (size_t)(len) + 1)
#define BASE64_BYTES(len) (4 * (((size_t)(len) + 2) / 3) + 1)
size_t hex_write(struct slice bytes, char *out);
size_t base64_write(struct slice bytes, char *out);

/* The MD5 of some bytes in hexadecimal, for protocols that check answers by it. An empty
 * text: this machine's OpenSSL refuses it. */
#define MD5_TEXT_BYTES 33u
void md5_write(struct slice bytes, char out[MD5_TEXT_BYTES]);

/* The HMAC-SHA1 of a text in base64, for protocols that sign with it. Empty: as above. */
#define HMAC_SHA1_BYTES BASE64_BYTES(20)
void hmac_sha1_write(struct slice key, struct slice text, char out[HMAC_SHA1_BYTES]);

/* 128 bits that name a request: no two are equal, but they can be guessed. */
void unique_number(uint64_t out[2]);

/* Parse decimal digits, with a leading minus for signed_read. Nothing else may be in the
 * text. False: it is no such number, or does not fit; *out is then unchanged. */
bool unsigned_read(struct slice text, uint64_t *out);
bool signed_read(struct slice text, int64_t *out);

/* Has the text only letters and digits of ASCII, - and _? */
bool is_word(const char *text);

#endif
