/* tls_watch.c: see tls_watch.h. */
#include "broker/gateway/push/tls_watch.h"

#include <openssl/ssl.h>
#include <utlist.h>

/* The index of the extra data in which a connection keeps the list of watches. */
static int list_index(void)
{
    static int index = -1;

    if (index < 0) {
        index = SSL_get_ex_new_index(0, NULL, NULL, NULL, NULL);
    }
    return index;
}

/* The name of an alert that can be a verdict on the certificate, or NULL. */
static const char *rejection_of(int alert)
{
    switch (alert & 0xff) {
    case SSL_AD_CERTIFICATE_REQUIRED:
        return "certificate required";
    case SSL_AD_HANDSHAKE_FAILURE:
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
    case SSL_AD_CERTIFICATE_REVOKED:
    case SSL_AD_CERTIFICATE_EXPIRED:
    case SSL_AD_CERTIFICATE_UNKNOWN:
    case SSL_AD_UNKNOWN_CA:
    case SSL_AD_ACCESS_DENIED:
    case SSL_AD_DECRYPT_ERROR:
        return SSL_alert_desc_string_long(alert);
    default:
        return NULL;
    }
}

static void on_event(const SSL *ssl, int event, int alert)
{
    struct tls_watch **list = SSL_get_ex_data(ssl, list_index());
    struct tls_watch *w;

    if (event != SSL_CB_READ_ALERT || rejection_of(alert) == NULL) {
        return;
    }
    DL_SEARCH_SCALAR(*list, w, connection,
                     ssl); /* the newest, if an address was reused */
    if (w != NULL) {
        w->alert = rejection_of(alert);
    }
}

/* A client learns the server's signature algorithms only from a certificate request. */
static bool awaits_verdict(SSL *ssl)
{
    return SSL_version(ssl) >= TLS1_3_VERSION &&
           SSL_get_sigalgs(ssl, -1, NULL, NULL, NULL, NULL, NULL) > 0;
}

void tls_watch_begin(struct tls_watch *w, struct tls_watch **list, struct ssl_st *ssl)
{
    if (!awaits_verdict(ssl) || list_index() < 0 ||
        SSL_set_ex_data(ssl, list_index(), list) != 1) {
        return;
    }
    SSL_set_info_callback(ssl, on_event);
    *w = (struct tls_watch){.list = list, .connection = ssl};
    DL_PREPEND(*list, w);
}

void tls_watch_end(struct tls_watch *w)
{
    if (w->list != NULL) {
        DL_DELETE(*w->list, w);
        w->list = NULL;
    }
}
