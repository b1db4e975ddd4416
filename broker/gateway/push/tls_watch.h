/* tls_watch.h: notice that an endpoint rejects the client certificate after the handshake.
 *
 * In TLS 1.3 the client's handshake ends before the server has judged the certificate, so the
 * request is already on its way when the alert arrives. libcurl does not report the alert if
 * it fails to write first, so OpenSSL is asked directly. */
#ifndef HF_BROKER_GATEWAY_PUSH_TLS_WATCH_H
#define HF_BROKER_GATEWAY_PUSH_TLS_WATCH_H

#include <stdbool.h>
#include <stddef.h>

struct ssl_st;

/* Zero-initialise. */
struct tls_watch {
    struct tls_watch **list; /* NULL: it does not watch */
    struct tls_watch *prev, *next;
    const void *connection; /* only compared, as libcurl may have freed it */
    const char
        *alert; /* the name of the alert that rejected the certificate, or NULL */
};

/* Call before the first request of a connection. It watches only if the endpoint has asked for a
 * certificate in TLS 1.3. `list` must outlive the connection. */
void tls_watch_begin(struct tls_watch *w, struct tls_watch **list, struct ssl_st *ssl);
/* Accepts one that does not watch. */
void tls_watch_end(struct tls_watch *w);

static inline bool tls_watch_is_on(const struct tls_watch *w)
{
    return w->list != NULL;
}

#endif
