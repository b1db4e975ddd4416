/* http_tls.c: see http_tls.h. */
#include "broker/gateway/net/http_tls.h"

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
    int64_t expires_s;
};

/* The one in use is first. Those before it stay, some KiB each: a handshake that began
 * with one may not be over. */
static struct credential *credentials;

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

/* A negative code of GnuTLS. */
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

/* As holdfastd judges them: they belong together, nobody else can read the key, and what
 * replaces a certificate has not expired. */
static int check_files(const char *cert, const char *key, int64_t *expires_s,
                       struct config_error *error)
{
    const struct certificate_paths paths = {.cert = cert, .key = key};
    struct certificates checked = {0};
    int rc = (credentials == NULL ? certificates_load
                                  : certificates_reload)(paths, &checked, error);

    if (rc == HF_OK) {
        *expires_s = certificates_expire(&checked);
        certificates_done(&checked);
    }
    return rc;
}

int http_tls_load(const char *cert, const char *key, struct config_error *error)
{
    struct credential *c = calloc(1, sizeof *c);
    int rc;

    *error = (struct config_error){
        .what = "TLS", .why = "out of memory", .remedy = "free memory, then try again"};
    if (c == NULL) {
        return HF_E_MEMORY_LOW;
    }
    rc = check_files(cert, key, &c->expires_s, error);
    if (rc != HF_OK) {
        credential_free(c);
        return rc;
    }
    rc = read_files(cert, key, c);
    if (rc < 0) {
        credential_free(c);
        (void)snprintf(error->what, sizeof error->what, "TLS for clients, %.200s",
                       cert);
        (void)snprintf(error->why, sizeof error->why, "%s", gnutls_strerror(rc));
        (void)snprintf(error->remedy, sizeof error->remedy,
                       "give a certificate and its key in PEM");
        return HF_E_INVALID_ARGUMENT;
    }
    c->older = credentials;
    credentials = c;
    return HF_OK;
}

void http_tls_unload(void)
{
    while (credentials != NULL) {
        struct credential *older = credentials->older;

        credential_free(credentials);
        credentials = older;
    }
}

int64_t http_tls_expires(void)
{
    return credentials != NULL ? credentials->expires_s : 0;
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

void http_tls_options(struct MHD_OptionItem options[HTTP_TLS_OPTIONS])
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

void http_tls_agreed(struct MHD_Connection *connection, const char **version,
                     const char **cipher)
{
    gnutls_session_t session =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)
            ->tls_session;

    *version = gnutls_protocol_get_name(gnutls_protocol_get_version(session));
    *cipher = gnutls_cipher_get_name(gnutls_cipher_get(session));
}
