/* certificates.h: the TLS of a node as its options say: files read, and read again
 * while it runs. */
#ifndef HF_BROKER_BASE_CERTIFICATES_H
#define HF_BROKER_BASE_CERTIFICATES_H

#include "broker/base/config_error.h"
#include "proto/tls.h"

/* The values of the TLS options. NULL and "" both mean "not set". */
struct certificate_paths {
    const char *cert;
    const char *key;
    const char *ca;
    const char *client_auth; /* "request" or "require" */
    const char *peer_cert;
    const char *peer_key;
    const char *peer_ca;
};

/* NULL: plain text. */
struct certificates {
    struct tls_context *client; /* of the client port */
    struct tls_context *peer;   /* between nodes */
    uint64_t changes;           /* that certificates_changed saw last */
    unsigned looks;             /* that saw the same since */
};

/* Read the files that the options name. HF_E_INVALID_ARGUMENT, HF_E_MEMORY_LOW: *out is
 * as it was, and error says why. */
int certificates_load(struct certificate_paths paths, struct certificates *out,
                      struct config_error *error);
/* The same for a node that runs: the old ones are exchanged for what can be used, which
 * an expired certificate cannot; connections that are open keep them. */
int certificates_reload(struct certificate_paths paths, struct certificates *c,
                        struct config_error *error);
/* Call it every second. True: reload, because the files changed and then rested for a second. While
 * the reload fails, it is true once a minute. */
bool certificates_changed(struct certificates *c);
void certificates_done(struct certificates *c);

/* Unix seconds when the first of the node's own certificates expires; 0: it has none.
 */
int64_t certificates_expire(const struct certificates *c);

#endif
