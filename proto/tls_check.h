/* tls_check.h: would the other end accept this server's certificate?
 *
 * OpenSSL loads many certificates that no handshake accepts. Open connections hide such a
 * fault until the next restart, when it is too late. So tls_check runs a real handshake in
 * memory, between two ends of the same context, and notes all that the verification finds.
 *
 * Between nodes, both ends are known, and the check is complete. A server does not know
 * which CAs its clients trust. It follows the chain as far as it has the certificates, and
 * assumes that clients trust the last one. */
#ifndef HF_PROTO_TLS_CHECK_H
#define HF_PROTO_TLS_CHECK_H

#include "proto/tls.h"

enum tls_fault {
    TLS_FAULT_DATES,    /* The certificate has expired, or is not valid yet. */
    TLS_FAULT_CA_DATES, /* The same for another certificate of its chain. */
    TLS_FAULT_ISSUER,
    TLS_FAULT_USAGE,
    TLS_FAULT_NAME,
    TLS_FAULT_OTHER,
    TLS_FAULTS
};

struct tls_findings {
    char faults[TLS_FAULTS][TLS_WHY]; /* A clause for each kind; "" if there is none. */
    int64_t expires; /* Unix seconds when the first certificate of the chain ends. */
    unsigned long issuer;    /* A hash of the name of the certificate's issuer. */
    bool sends_intermediate; /* That issuer is an intermediate CA, and is sent along. */
    bool has_crl; /* The CA file has a revocation list, which nothing reads. */
};

struct tls_use {
    /* Both ends show this certificate and trust this context's CAs, as nodes do. */
    bool mutual;
    /* The rest is for a server with clients. Each may be NULL. */
    const char *name;                   /* The host name or address that they expect. */
    const struct tls_context *more_cas; /* Its CAs may complete the chain. */
    const struct tls_findings *replaces; /* Those of the certificate now in use. */
};

/* `c` must have a certificate. A lack of memory is reported as TLS_FAULT_OTHER. */
void tls_check(struct tls_context *c, struct tls_use use, struct tls_findings *out);

#endif
