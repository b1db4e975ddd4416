/* tls_check.c: see tls_check.h. */
#include "proto/tls_check.h"

#include "proto/tls_inside.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <time.h>

#define ROUND_TRIPS 3 /* No handshake needs more. */

struct tls_trial {
    struct tls_use use;
    struct tls_findings *findings;
    int chain_length; /* As far as the verification could follow it. */
};

static void note(struct tls_findings *findings, enum tls_fault fault, const char *why)
{
    if (findings->faults[fault][0] == '\0') {
        (void)snprintf(findings->faults[fault], TLS_WHY, "%s", why);
    }
}

static enum tls_fault fault_of(int error, int depth)
{
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return depth == 0 ? TLS_FAULT_DATES : TLS_FAULT_CA_DATES;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        return TLS_FAULT_ISSUER;
    case X509_V_ERR_INVALID_PURPOSE:
        return TLS_FAULT_USAGE;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        return TLS_FAULT_NAME;
    default:
        return TLS_FAULT_OTHER;
    }
}

static void note_chain(struct tls_trial *trial, STACK_OF(X509) * chain)
{
    trial->chain_length = sk_X509_num(chain);
    for (int i = 0; i < trial->chain_length; i++) {
        struct tm end;

        if (ASN1_TIME_to_tm(X509_get0_notAfter(sk_X509_value(chain, i)), &end) == 1 &&
            timegm(&end) < trial->findings->expires) {
            trial->findings->expires = timegm(&end);
        }
    }
}

/* Lets the verification continue after a fault, so that one cannot hide another. */
static int on_verified(int ok, X509_STORE_CTX *store)
{
    const SSL *ssl =
        X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls *t = SSL_get_app_data(ssl);
    const int error = X509_STORE_CTX_get_error(store);
    const int depth = X509_STORE_CTX_get_error_depth(store);
    const enum tls_fault fault = fault_of(error, depth);

    note_chain(t->trial, X509_STORE_CTX_get0_chain(store));
    if (ok == 0 && (t->trial->use.mutual || fault != TLS_FAULT_ISSUER)) {
        tls_say_refusal(t, error, X509_STORE_CTX_get_current_cert(store), depth);
        note(t->trial->findings, fault, t->why);
        t->why[0] = '\0';
    }
    return 1;
}

static STACK_OF(X509_OBJECT) * objects_of(const struct tls_context *c)
{
    return c != NULL ? X509_STORE_get0_objects(SSL_CTX_get_cert_store(c->ssl)) : NULL;
}

static bool copy_cas(X509_STORE *to, const struct tls_context *from)
{
    STACK_OF(X509_OBJECT) *objects = objects_of(from);

    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

        if (ca != NULL && X509_STORE_add_cert(to, ca) != 1) {
            return false;
        }
    }
    return true;
}

static bool has_crl(const struct tls_context *c)
{
    STACK_OF(X509_OBJECT) *objects = objects_of(c);

    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        if (X509_OBJECT_get_type(sk_X509_OBJECT_value(objects, i)) == X509_LU_CRL) {
            return true;
        }
    }
    return false;
}

/* Gives the client every CA that this machine knows, in a store of its own. The system's
 * are read on demand; with them, an expired cross-signature is passed over as clients do.
 * Without PARTIAL_CHAIN, OpenSSL would not check the dates of the last certificate. */
static bool trust_known_cas(struct tls *client)
{
    X509_STORE *store = X509_STORE_new();
    X509_LOOKUP *system =
        store != NULL ? X509_STORE_add_lookup(store, X509_LOOKUP_hash_dir()) : NULL;
    const bool ok = system != NULL &&
                    X509_LOOKUP_add_dir(system, NULL, X509_FILETYPE_DEFAULT) == 1 &&
                    copy_cas(store, client->context) &&
                    copy_cas(store, client->trial->use.more_cas) &&
                    X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) == 1 &&
                    SSL_set1_verify_cert_store(client->ssl, store) == 1;

    X509_STORE_free(store);
    return ok;
}

static void deliver(struct tls *from, struct tls *to)
{
    uint8_t plain;
    size_t len = 0;

    tls_feed(to, from->out.data, from->out.len);
    (void)tls_read(to, &plain, sizeof plain, &len); /* A failure stays in to->status. */
    to->in = slice_text("");
    from->out.len = 0;
}

static void shake_hands(struct tls *client, struct tls *server)
{
    char why[TLS_WHY];

    for (int i = 0; i < ROUND_TRIPS; i++) {
        deliver(client, server);
        deliver(server, client);
    }
    if (!client->established || !server->established) {
        (void)snprintf(why, sizeof why,
                       "no handshake succeeds with its key or signature (%.150s)",
                       server->why[0] != '\0' ? server->why : client->why);
        note(client->trial->findings, TLS_FAULT_OTHER, why);
    }
}

/* Without the clients' CAs, a missing intermediate certificate shows in only two ways. */
static void check_intermediate(const struct tls *client)
{
    STACK_OF(X509) *sent = SSL_get_peer_cert_chain(client->ssl);
    X509 *own = SSL_CTX_get0_certificate(client->context->ssl);
    const struct tls_findings *old = client->trial->use.replaces;
    struct tls_findings *findings = client->trial->findings;

    findings->issuer = X509_issuer_name_hash(own);
    for (int i = 1; i < sk_X509_num(sent); i++) {
        X509 *ca = sk_X509_value(sent, i);

        if (X509_check_issued(ca, own) == X509_V_OK && X509_self_signed(ca, 0) != 1) {
            findings->sends_intermediate = true;
        }
    }
    if (sk_X509_num(sent) > 1 && client->trial->chain_length == 1 &&
        X509_self_signed(own, 0) != 1) {
        note(findings, TLS_FAULT_ISSUER,
             "none of the other certificates in the file has issued the first one");
    }
    if (old != NULL && old->sends_intermediate && old->issuer == findings->issuer &&
        !findings->sends_intermediate) {
        note(findings, TLS_FAULT_ISSUER,
             "the file lacks the intermediate certificate that the previous one had");
    }
}

void tls_check(struct tls_context *c, struct tls_use use, struct tls_findings *out)
{
    struct tls_trial trial = {.use = use, .findings = out};
    struct tls *client = tls_open(c, TLS_CONNECT, use.name);
    struct tls *server = tls_open(c, TLS_ACCEPT, NULL);

    *out = (struct tls_findings){.expires = c->expires, .has_crl = has_crl(c)};
    if (client != NULL && server != NULL) {
        client->trial = &trial;
        server->trial = &trial;
        SSL_set_verify(client->ssl, SSL_VERIFY_PEER, on_verified);
        SSL_set_verify(server->ssl,
                       use.mutual ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
                                  : SSL_VERIFY_NONE,
                       on_verified);
    }
    if (client == NULL || server == NULL || !(use.mutual || trust_known_cas(client))) {
        note(out, TLS_FAULT_OTHER, "there was not enough memory to check it");
    } else {
        shake_hands(client, server);
        if (!use.mutual) {
            check_intermediate(client);
        }
    }
    tls_close(client);
    tls_close(server);
    ERR_clear_error();
}
