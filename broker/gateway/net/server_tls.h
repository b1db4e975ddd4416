/* server_tls.h: the gateway's certificate, loaded at the start and again when it changes.
 *
 * The files are checked like those of holdfastd (broker/base/certificates.h). Streams use
 * them through proto/tls.h. libmicrohttpd can only use GnuTLS, which reads them once more.
 * The state is global because libmicrohttpd's certificate callback has no context. */
#ifndef HF_BROKER_GATEWAY_NET_SERVER_TLS_H
#define HF_BROKER_GATEWAY_NET_SERVER_TLS_H

#include "broker/base/config_error.h"

#include <microhttpd.h>
#include <stdbool.h>

/* Load or reload the certificate. Open connections keep the one they began with. Without
 * `cert`, create a self-signed one for streams only: RocketMQ clients use TLS by default
 * and accept any certificate.
 * HF_E_INVALID_ARGUMENT, HF_E_MEMORY_LOW: `error` says why, and the old one stays in use. */
int server_tls_load(const char *cert, const char *key, struct config_error *error);
void server_tls_unload(void);
/* Did the last reload fail? */
bool server_tls_rejected(void);
/* See certificates_changed. */
bool server_tls_changed(void);

/* Unix seconds when the loaded certificate file expires; 0: there is none. */
int64_t server_tls_expires(void);

/* For streams. Borrowed until the next load. */
struct tls_context *server_tls_context(void);

#define SERVER_TLS_HTTP_OPTIONS 3
/* The options that enable TLS in libmicrohttpd; the last one ends the list. */
void server_tls_http_options(struct MHD_OptionItem options[SERVER_TLS_HTTP_OPTIONS]);
/* Version and cipher of an HTTP connection after its handshake. Both are constants. */
void server_tls_http_agreed(struct MHD_Connection *connection, const char **version,
                            const char **cipher);

#endif
