/* certificates.h: the TLS files of a node or gateway, which are read again when they change.
 *
 * Every load checks the certificates as the other end will (proto/tls_check.h). What a fault
 * means depends on the moment. A start only warns, because clients may be set up to tolerate
 * the fault. A reload keeps the old certificates, unless those have the same fault. */
#ifndef HF_BROKER_BASE_CERTIFICATES_H
#define HF_BROKER_BASE_CERTIFICATES_H

#include "broker/base/config_error.h"
#include "proto/tls_check.h"

/* The values of the TLS options. NULL and "" both mean "not set". */
struct certificate_paths {
    const char *cert;
    const char *key;
    const char *ca;
    const char *client_auth; /* "request" or "require" */
    const char *peer_cert;
    const char *peer_key;
    const char *peer_ca;
    const char *advertise; /* HOST:PORT that clients are sent to */
};

/* NULL: plain text. */
struct certificates {
    struct tls_context *client; /* of the client port */
    struct tls_context *peer;   /* between nodes */
    struct tls_findings of_client, of_peer;
    bool rejected;              /* the files differ from these, and cannot be used */
    uint64_t changes;           /* that certificates_changed saw last */
    unsigned looks;             /* that saw the same since */
};

/* Read the files that the options name. If `old` is not NULL, they must be fit to replace it.
 * HF_E_INVALID_ARGUMENT, HF_E_MEMORY_LOW: *out is as it was, and error says why. */
int certificates_load(struct certificate_paths paths, const struct certificates *old,
                      struct certificates *out, struct config_error *error);
/* Replace `c`, or mark it as `rejected`. Open connections keep the old certificates. */
int certificates_reload(struct certificate_paths paths, struct certificates *c,
                        struct config_error *error);
/* HF_E_INVALID_ARGUMENT: the other end would reject one of them, and error says why. */
int certificates_verify(const struct certificates *c, struct config_error *error);
/* Log every fault, and any revocation list, because it has no effect. */
void certificates_warn(const struct certificates *c);
/* How many faults the certificates had when they were loaded. */
unsigned certificates_faults(const struct certificates *c);
/* Call it every second. True: reload, because the files changed and then rested for a second. While
 * the reload fails, it is true once a minute. */
bool certificates_changed(struct certificates *c);
void certificates_done(struct certificates *c);

/* Unix seconds when the first certificate of either chain expires; 0: there is none. */
int64_t certificates_expire(const struct certificates *c);

#endif
