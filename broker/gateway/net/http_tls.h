/* http_tls.h: the certificate of the HTTP port, read from files, and read again while
 * the gateway runs.
 *
 * The files are judged as those of holdfastd are (broker/base/certificates.h), with the same
 * sentences. libmicrohttpd speaks TLS by GnuTLS, which reads them once more. */
#ifndef HF_BROKER_GATEWAY_NET_HTTP_TLS_H
#define HF_BROKER_GATEWAY_NET_HTTP_TLS_H

#include "broker/base/config_error.h"

#include <microhttpd.h>

/* Of the process: the library tells its callback nothing of whose connection it is.
 * HF_E_INVALID_ARGUMENT, HF_E_MEMORY_LOW: `error` says why, and the certificate in use
 * stays. Connections that are open keep the one they began with. */
int http_tls_load(const char *cert, const char *key, struct config_error *error);
void http_tls_unload(void);

/* Unix seconds when the certificate expires; 0: there is none. */
int64_t http_tls_expires(void);

/* Of a connection with TLS that has brought a request. Both are constants. */
void http_tls_agreed(struct MHD_Connection *connection, const char **version,
                     const char **cipher);

#define HTTP_TLS_OPTIONS 3
/* What makes a port of the library speak TLS; the last option ends the list. */
void http_tls_options(struct MHD_OptionItem options[HTTP_TLS_OPTIONS]);

#endif
