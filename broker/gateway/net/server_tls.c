/* server_tls.c: see server_tls.h. */
#include "broker/gateway/net/server_tls.h"

#include "broker/base/certificates.h"
#include "proto/status.h"

#include <gnutls/abstract.h>
#include <stdio.h>
#include <stdlib.h>

#define CHAIN_MAX 10u

struct credential {
    struct credential *older;
    gnutls_pcert_st chain[CHAIN_MAX];
    unsigned count;
    gnutls_privkey_t key;
};

/* For GnuTLS, the one in use first. Older ones are kept, a few KiB each, because a handshake
 * that began with one may not be over. */
static struct credential *credentials;
/* For streams. */
static struct certificates certificates;

static void credential_free(struct credential *c)
{
    for (unsigned i = 0; i < c->count; i++) {
        gnutls_pcert_deinit(&c->chain[i]);
    }
    if (c->key != NULL) {
        gnutls_privkey_deinit(c->key);
    }
    free(c);
}

/* Returns a negative GnuTLS code on error. */
static int read_files(const char *cert, const char *key, struct credential *c)
{
    gnutls_datum_t text = {0};
    unsigned count = CHAIN_MAX;
    int rc = gnutls_pcert_list_import_x509_file(c->chain, &count, cert,
                                                GNUTLS_X509_FMT_PEM, NULL, NULL, 0);

    if (rc < 0) {
        return rc;
    }
    c->count = count;
    rc = gnutls_privkey_init(&c->key);
    if (rc >= 0) {
        rc = gnutls_load_file(key, &text);
    }
    if (rc >= 0) {
        rc =
            gnutls_privkey_import_x509_raw(c->key, &text, GNUTLS_X509_FMT_PEM, NULL, 0);
        gnutls_memset(text.data, 0, text.size);
        gnutls_free(text.data);
    }
    return rc;
}

static int load_credential(const char *cert, const char *key,
                           struct config_error *error)
{
    struct credential *c = calloc(1, sizeof *c);
    int rc = c != NULL ? read_files(cert, key, c) : GNUTLS_E_MEMORY_ERROR;

    if (rc < 0) {
        if (c != NULL) {
            credential_free(c);
        }
        *error = (struct config_error){.remedy = "specify a certificate and its key in "
                                                 "PEM format"};
        (void)snprintf(error->what, sizeof error->what, "TLS for clients, %.200s",
                       cert);
        (void)snprintf(error->why, sizeof error->why, "%s", gnutls_strerror(rc));
        return HF_E_INVALID_ARGUMENT;
    }
    c->older = credentials;
    credentials = c;
    return HF_OK;
}

int server_tls_load(const char *cert, const char *key, struct config_error *error)
{
    const struct certificate_paths paths = {.cert = cert, .key = key};
    const struct tls_options self_signed = {.own = true};
    struct certificates fresh = {0};
    int rc;

    *error = (struct config_error){.what = "TLS of the RocketMQ port",
                                   .remedy = "specify --tls-cert and --tls-key"};
    if (cert == NULL) {
        rc = tls_context_open(&self_signed, &fresh.client, error->why,
                              sizeof error->why);
    } else {
        rc = certificates_load(paths, credentials != NULL ? &certificates : NULL,
                               &fresh, error);
    }
    if (rc == HF_OK && cert != NULL) {
        rc = load_credential(cert, key, error);
    }
    if (rc != HF_OK) {
        certificates_done(&fresh);
        certificates.rejected = true;
        return rc;
    }
    certificates_warn(&fresh);
    tls_context_speak(fresh.client, "h2"); /* only gRPC has streams with TLS */
    certificates_done(&certificates);
    certificates = fresh;
    return HF_OK;
}

bool server_tls_changed(void)
{
    return certificates_changed(&certificates);
}

bool server_tls_rejected(void)
{
    return certificates.rejected;
}

struct tls_context *server_tls_context(void)
{
    return certificates.client;
}

void server_tls_unload(void)
{
    certificates_done(&certificates);
    while (credentials != NULL) {
        struct credential *older = credentials->older;

        credential_free(credentials);
        credentials = older;
    }
}

int64_t server_tls_expires(void)
{
    return credentials != NULL ? certificates_expire(&certificates) : 0;
}

static int on_handshake(gnutls_session_t session, const gnutls_datum_t *authorities,
                        int authority_count, const gnutls_pk_algorithm_t *algorithms,
                        int algorithm_count, gnutls_pcert_st **chain, unsigned *count,
                        gnutls_privkey_t *key)
{
    (void)session;
    (void)authorities;
    (void)authority_count;
    (void)algorithms;
    (void)algorithm_count;
    *chain = credentials->chain;
    *count = credentials->count;
    *key = credentials->key;
    return 0;
}

void server_tls_http_options(struct MHD_OptionItem options[SERVER_TLS_HTTP_OPTIONS])
{
    /* As proto/tls.h: TLS 1.2 and 1.3, forward secrecy, authenticated encryption. */
    static const char priorities[] =
        "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-RSA:-CIPHER-ALL:+AES-256-GCM:"
        "+CHACHA20-POLY1305:+AES-128-GCM";

    options[0] = (struct MHD_OptionItem){MHD_OPTION_HTTPS_CERT_CALLBACK, 0,
                                         (void *)(uintptr_t)on_handshake};
    options[1] = (struct MHD_OptionItem){MHD_OPTION_HTTPS_PRIORITIES, 0,
                                         (void *)(uintptr_t)priorities};
    options[2] = (struct MHD_OptionItem){MHD_OPTION_END, 0, NULL};
}

void server_tls_http_agreed(struct MHD_Connection *connection, const char **version,
                            const char **cipher)
{
    gnutls_session_t session =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)
            ->tls_session;

    *version = gnutls_protocol_get_name(gnutls_protocol_get_version(session));
    *cipher = gnutls_cipher_get_name(gnutls_cipher_get(session));
}
