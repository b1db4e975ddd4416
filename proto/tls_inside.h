/* tls_inside.h: what tls.c and tls_check.c share. */
#ifndef HF_PROTO_TLS_INSIDE_H
#define HF_PROTO_TLS_INSIDE_H

#include "proto/tls.h"

#include <openssl/ssl.h>
#include <stdatomic.h>
#include <sys/types.h>

#define TLS_NAME_BYTES 96U

struct tls_context {
    SSL_CTX *ssl;
    BIO_METHOD *ends;
    int64_t expires;
    struct tls_options options; /* with `paths` */
    char *paths[3];
    uid_t ca_owner;
    uint32_t stamp;   /* 0: the files cannot be read again */
    atomic_uint refs; /* the owner's and one per connection */
};

struct tls {
    SSL *ssl;
    struct tls_context *context;
    struct tls_trial *trial; /* NULL unless tls_check runs this connection */
    enum tls_end end;
    bool established;
    bool heard; /* the first byte was looked at */
    bool plain;
    int status; /* how it ended */
    unsigned key_updates;
    struct slice in;
    struct op_buffer out;
    size_t before_bytes; /* fed before it was established */
    char name[TLS_NAME_BYTES];
    char why[TLS_WHY];
};

/* Writes into t->why what is wrong with `cert`, which is at `depth` in the other end's chain. */
void tls_say_refusal(struct tls *t, int error, const X509 *cert, int depth);

#endif
