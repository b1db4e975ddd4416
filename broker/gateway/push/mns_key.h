/* mns_key.h: the RSA key that signs requests in the formats of MNS, and its certificate.
 *
 * Receivers fetch the certificate from the URL in a request and cache it by that URL, so the URL
 * contains the certificate's SHA-256 fingerprint. */
#ifndef HF_BROKER_GATEWAY_PUSH_MNS_KEY_H
#define HF_BROKER_GATEWAY_PUSH_MNS_KEY_H

#include "broker/base/config_error.h"
#include "proto/encoding.h"

#define MNS_KEY_PATH            "/mns-certificates/"
#define MNS_KEY_BITS_MAX        8192
#define MNS_KEY_SIGNATURE_BYTES BASE64_BYTES(MNS_KEY_BITS_MAX / 8)

/* The strings are borrowed until mns_key_close. */
struct mns_key_config {
    const char *cert_path;
    const char *key_path;
    /* Create missing files. That takes up to a second, so it waits until the key is needed, and
     * then blocks the loop once. This is why the option is only for development. */
    bool create;
};

struct mns_key;
struct mns_signing;
struct uv_loop_s;

/* `base_url` is how receivers reach the gateway, without a slash at its end. NULL: `error` says
 * why. */
struct mns_key *mns_key_open(const struct mns_key_config *config, const char *base_url,
                             struct config_error *error);
/* Accepts NULL. */
void mns_key_close(struct mns_key *k);

/* Can it sign? Creates the files if that is due, and logs a failure. Accepts NULL. */
bool mns_key_prepare(struct mns_key *k);

/* The signature is PKCS #1 v1.5 with SHA-1, in base64, and borrowed. NULL: out of memory. */
typedef void (*mns_signed_fn)(void *ctx, const char *signature);
/* Only after mns_key_prepare. Copies the text, and signs it on libuv's threads, because that can
 * take many milliseconds. `done` runs later on the loop. NULL: out of memory, and it never runs. */
struct mns_signing *mns_key_sign(const struct mns_key *k, struct uv_loop_s *loop,
                                 struct slice text, mns_signed_fn done, void *ctx);
/* Before `done` has run, which then never does. The loop must run once more. */
void mns_key_cancel(struct mns_signing *s);

/* The certificate's URL in base64. */
const char *mns_key_url(const struct mns_key *k);

/* The certificate in PEM, if `path` is that of its URL; else absent. Accepts NULL. */
struct slice mns_key_certificate(const struct mns_key *k, const char *path);

#endif
