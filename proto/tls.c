/* tls.c: TLS over one stream of bytes; see tls.h.
 *
 * OpenSSL reads and writes through a BIO of ours, whose ends are the slice that was fed
 * and the buffer of tls_out: there is no copy, and no buffer that could grow unseen.
 * OpenSSL keeps a record that is not whole, and gives that memory back when it is
 * (SSL_MODE_RELEASE_BUFFERS).
 *
 * A verification that fails is told by the callback that sees the certificate; what
 * else goes wrong is told from OpenSSL's queue of errors. */
#include "proto/tls_inside.h"

#include "proto/byte_order_mark.h"
#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/frame.h"

#include <arpa/inet.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define CIPHERS_12       "ECDHE+AESGCM:ECDHE+CHACHA20"
#define CERTS_BYTES      (32u << 10) /* of the other end's chain */
#define CHAIN_DEPTH      8
#define OWN_DAY_S        86400l
#define OWN_DAYS         3650
#define RECORD_ALERT     21
#define RECORD_HANDSHAKE 22
#define RECORD_OVERHEAD  29u /* at most: header, nonce and tag */
/* OpenSSL has no names for these reasons: an alert that came is this plus its number.
 */
#define REASON_ALERT SSL_AD_REASON_OFFSET

/* ---- our BIO ---- */

static int ends_read(BIO *bio, char *room, size_t capacity, size_t *n)
{
    struct tls *t = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    *n = capacity < t->in.len ? capacity : t->in.len;
    if (*n == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(room, t->in.data, *n);
    t->in = slice_of(t->in.data + *n, t->in.len - *n);
    return 1;
}

static int ends_write(BIO *bio, const char *data, size_t len, size_t *n)
{
    struct tls *t = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    op_buffer_append(&t->out, data, len);
    *n = t->out.failed ? 0 : len;
    return t->out.failed ? 0 : 1;
}

static long ends_ctrl(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *ends_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "ends");

    if (m != NULL && (BIO_meth_set_read_ex(m, ends_read) != 1 ||
                      BIO_meth_set_write_ex(m, ends_write) != 1 ||
                      BIO_meth_set_ctrl(m, ends_ctrl) != 1)) {
        BIO_meth_free(m);
        return NULL;
    }
    return m;
}

/* ---- words about certificates ---- */

/* "CN=node1,O=example"; nothing unprintable gets through. */
static void name_text(const X509_NAME *name, char *out, size_t size)
{
    BIO *bio = BIO_new(BIO_s_mem());
    int len = 0;

    if (bio != NULL &&
        X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253 & ~XN_FLAG_DN_REV) >= 0) {
        len = BIO_read(bio, out, (int)size - 1);
    }
    out[len > 0 ? len : 0] = '\0';
    BIO_free(bio);
}

static void date_text(const ASN1_TIME *time, char *out, size_t size)
{
    struct tm tm;

    if (ASN1_TIME_to_tm(time, &tm) != 1 ||
        strftime(out, size, "%Y-%m-%d %H:%M UTC", &tm) == 0) {
        (void)snprintf(out, size, "an unknown time");
    }
}

/* "a.example, 10.0.0.1": what the certificate is for. */
static void names_text(const X509 *cert, char *out, size_t size)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    size_t len = 0;

    out[0] = '\0';
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && len < size; i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        const ASN1_STRING *s = name->type == GEN_DNS     ? name->d.dNSName
                               : name->type == GEN_IPADD ? name->d.iPAddress
                                                         : NULL;
        char text[INET6_ADDRSTRLEN + 256] = "";

        if (s == NULL) {
            continue;
        }
        if (name->type == GEN_DNS) {
            int bytes = ASN1_STRING_length(s);

            for (int k = 0; k < bytes && k < 255; k++) {
                unsigned char c = ASN1_STRING_get0_data(s)[k];

                text[k] = c > ' ' && c < 127 ? (char)c : '?';
            }
        } else {
            (void)inet_ntop(ASN1_STRING_length(s) == 4 ? AF_INET : AF_INET6,
                            ASN1_STRING_get0_data(s), text, INET6_ADDRSTRLEN);
        }
        len +=
            (size_t)snprintf(out + len, size - len, "%s%s", len > 0 ? ", " : "", text);
    }
    GENERAL_NAMES_free(names);
    if (out[0] == '\0') {
        (void)snprintf(out, size, "no host");
    }
}

void tls_say_refusal(struct tls *t, int error, const X509 *cert, int depth)
{
    char whose[TLS_NAME_BYTES + 32], subject[TLS_NAME_BYTES] = "", text[TLS_NAME_BYTES] = "";

    if (cert == NULL) {
        (void)snprintf(t->why, sizeof t->why, "the peer's certificate was rejected: "
                                              "%s",
                       X509_verify_cert_error_string(error));
        return;
    }
    name_text(X509_get_subject_name(cert), subject, sizeof subject);
    (void)snprintf(whose, sizeof whose, "the %s%scertificate (%s)",
                   t->trial == NULL ? "peer's " : "", depth > 0 ? "CA " : "", subject);
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        date_text(X509_get0_notAfter(cert), text, sizeof text);
        (void)snprintf(t->why, sizeof t->why, "%s expired on %s", whose, text);
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        date_text(X509_get0_notBefore(cert), text, sizeof text);
        (void)snprintf(t->why, sizeof t->why, "%s is not valid until %s", whose,
                       text);
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        name_text(X509_get_issuer_name(cert), text, sizeof text);
        (void)snprintf(t->why, sizeof t->why,
                       "%s was issued by an untrusted CA (%s)", whose,
                       text);
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        names_text(cert, text, sizeof text);
        (void)snprintf(t->why, sizeof t->why, "%s is not valid for %s, only for %s", whose,
                       t->name, text);
        break;
    case X509_V_ERR_INVALID_PURPOSE:
        (void)snprintf(t->why, sizeof t->why,
                       "%s cannot be used by a %s (see its extendedKeyUsage)", whose,
                       t->end == TLS_ACCEPT ? "client" : "server");
        break;
    default:
        (void)snprintf(t->why, sizeof t->why, "%s was rejected: %s", whose,
                       X509_verify_cert_error_string(error));
        break;
    }
}

static int on_verified(int ok, X509_STORE_CTX *store)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());

    if (ok == 0) {
        tls_say_refusal(SSL_get_app_data(ssl), X509_STORE_CTX_get_error(store),
                        X509_STORE_CTX_get_current_cert(store),
                        X509_STORE_CTX_get_error_depth(store));
    }
    return ok;
}

/* ---- words about what else goes wrong ---- */

static const char *alert_text(int alert)
{
    switch (alert) {
    case SSL_AD_HANDSHAKE_FAILURE:
        return "the peer found no common cipher, or requires a certificate";
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_CERTIFICATE_UNKNOWN:
        return "the peer rejected our certificate";
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
        return "the peer does not accept our certificate for this purpose";
    case SSL_AD_CERTIFICATE_REVOKED:
        return "the peer reports that our certificate is revoked";
    case SSL_AD_CERTIFICATE_EXPIRED:
        return "the peer reports that our certificate has expired";
    case SSL_AD_UNKNOWN_CA:
        return "the peer does not trust the CA of our certificate";
    case SSL_AD_ACCESS_DENIED:
        return "the peer denies access to our certificate";
    case TLS13_AD_CERTIFICATE_REQUIRED:
        return "the peer requires a certificate";
    default:
        return NULL;
    }
}

static bool alert_is_about_certificates(int alert)
{
    return (alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN) ||
           alert == SSL_AD_UNKNOWN_CA || alert == SSL_AD_ACCESS_DENIED ||
           alert == TLS13_AD_CERTIFICATE_REQUIRED;
}

/* The connection is over. The first thing that went wrong is told. */
static int fail(struct tls *t, int status, const char *why)
{
    t->status = status;
    if (t->why[0] == '\0') {
        (void)snprintf(t->why, sizeof t->why, "%s", why);
    }
    return status;
}

static int fail_from_queue(struct tls *t)
{
    unsigned long error = ERR_peek_error();
    int reason = ERR_GET_REASON(error);
    char text[TLS_WHY];

    if (t->out.failed || reason == ERR_R_MALLOC_FAILURE) {
        return fail(t, HF_E_MEMORY_LOW, "out of memory");
    }
    if (ERR_GET_LIB(error) != ERR_LIB_SSL) {
        const char *what = ERR_reason_error_string(error);

        (void)snprintf(text, sizeof text, "TLS error: %s",
                       what != NULL ? what : "unknown reason");
        return fail(t, HF_E_PROTOCOL, text);
    }
    if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        return fail(t, HF_E_AUTH_FAILED, "the peer's certificate was rejected");
    }
    if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
        return fail(t, HF_E_AUTH_FAILED,
                    "the peer did not present the required certificate");
    }
    if (reason >= REASON_ALERT) {
        int alert = reason - REASON_ALERT;
        const char *known = alert_text(alert);

        if (known == NULL) {
            (void)snprintf(text, sizeof text, "the peer sent a TLS alert: %s",
                           SSL_alert_desc_string_long(alert));
        }
        return fail(
            t, alert_is_about_certificates(alert) ? HF_E_AUTH_FAILED : HF_E_PROTOCOL,
            known != NULL ? known : text);
    }
    (void)snprintf(text, sizeof text, "the peer's TLS is incompatible: %s",
                   ERR_reason_error_string(error));
    return fail(t, HF_E_PROTOCOL, text);
}

/* After a call that returned rc: HF_OK when it only wants to be fed. */
static int outcome(struct tls *t, int rc)
{
    switch (SSL_get_error(t->ssl, rc)) {
    case SSL_ERROR_WANT_READ:
        return HF_OK;
    case SSL_ERROR_ZERO_RETURN:
        return fail(t, HF_E_CLOSED, "the peer closed the connection");
    default:
        return fail_from_queue(t);
    }
}

/* Sees every message of TLS that comes or goes. */
static void on_message(int sent, int version, int type, const void *data, size_t len,
                       SSL *ssl, void *ctx)
{
    struct tls *t = SSL_get_app_data(ssl);

    (void)version;
    (void)ctx;
    if (!sent && type == SSL3_RT_HANDSHAKE && len > 0 &&
        *(const uint8_t *)data == SSL3_MT_KEY_UPDATE) {
        t->key_updates++;
    }
}

/* ---- contexts ---- */

static int no_passphrase(char *buf, int size, int writing, void *ctx)
{
    (void)buf;
    (void)size;
    (void)writing;
    (void)ctx;
    return -1; /* and never ask at the terminal */
}

/* What some editors put in front of a text: there PEM does not begin, and nobody sees why. */
static bool has_mark(FILE *file)
{
    unsigned char at[3] = {0};

    return fread(at, 1, sizeof at, file) == sizeof at &&
           (byte_order_mark_utf8_len(at, sizeof at) > 0 ||
            byte_order_mark_is_utf16(at, sizeof at));
}

static int refuse_file(char *why, size_t size, const char *what, const char *path,
                       const char *reason)
{
    unsigned long error = ERR_peek_last_error();
    FILE *file = fopen(path, "re");

    if (file == NULL) {
        (void)snprintf(why, size, "%s %s: %s: check the path and its permissions",
                       what, path, strerror(errno));
        return HF_E_INVALID_ARGUMENT;
    }
    if (has_mark(file)) {
        reason = "it begins with a byte order mark: save it as plain ASCII";
    }
    fclose(file);
    if (ERR_GET_LIB(error) == ERR_LIB_SSL &&
        (ERR_GET_RFLAGS(error) & ERR_RFLAG_COMMON) == 0) {
        reason = ERR_reason_error_string(error); /* such as a key that is too weak */
    }
    (void)snprintf(why, size, "%s %s: %s", what, path, reason);
    return HF_E_INVALID_ARGUMENT;
}

static bool describe(X509 *cert, EVP_PKEY *key)
{
    X509_NAME *name = X509_get_subject_name(cert);

    return X509_set_version(cert, X509_VERSION_3) == 1 &&
           ASN1_INTEGER_set(X509_get_serialNumber(cert), time(NULL)) == 1 &&
           X509_gmtime_adj(X509_getm_notBefore(cert), -OWN_DAY_S) != NULL &&
           X509_gmtime_adj(X509_getm_notAfter(cert), OWN_DAYS * OWN_DAY_S) != NULL &&
           X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
                                      (const unsigned char *)"holdfast", -1, -1,
                                      0) == 1 &&
           X509_set_issuer_name(cert, name) == 1 && X509_set_pubkey(cert, key) == 1 &&
           X509_sign(cert, key, EVP_sha256()) > 0;
}

static int make_own(struct tls_context *c, char *why, size_t size)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();
    bool made = key != NULL && cert != NULL && describe(cert, key) &&
                SSL_CTX_use_certificate(c->ssl, cert) == 1 &&
                SSL_CTX_use_PrivateKey(c->ssl, key) == 1;

    X509_free(cert);
    EVP_PKEY_free(key);
    if (!made) {
        (void)snprintf(why, size, "OpenSSL cannot create a certificate: %s",
                       ERR_reason_error_string(ERR_peek_last_error()));
        return HF_E_INVALID_ARGUMENT;
    }
    return HF_OK;
}

static int load_own(struct tls_context *c, const struct tls_options *o, char *why,
                    size_t size)
{
    const char *cert = o->cert;
    struct tm tm;

    if (o->cert == NULL && o->key == NULL) {
        return o->own ? make_own(c, why, size) : HF_OK;
    }
    if (o->cert == NULL || o->key == NULL) {
        (void)snprintf(why, size,
                       "the certificate or its private key is missing: specify both");
        return HF_E_INVALID_ARGUMENT;
    }
    if (SSL_CTX_use_certificate_chain_file(c->ssl, cert) != 1) {
        return refuse_file(why, size, "certificate", cert,
                           "not in PEM format: the file must contain BEGIN "
                           "CERTIFICATE");
    }
    if (SSL_CTX_use_PrivateKey_file(c->ssl, o->key, SSL_FILETYPE_PEM) != 1) {
        unsigned long error = ERR_peek_last_error();

        if (ERR_GET_LIB(error) == ERR_LIB_X509) {
            (void)snprintf(why, size,
                           "key %s: does not match the certificate %s: use the key "
                           "that the certificate was issued for",
                           o->key, cert);
            return HF_E_INVALID_ARGUMENT;
        }
        return refuse_file(why, size, "key", o->key,
                           "not an unencrypted private key in PEM format: convert it "
                           "with 'openssl pkey'");
    }
    if (SSL_CTX_check_private_key(c->ssl) != 1 ||
        ASN1_TIME_to_tm(X509_get0_notAfter(SSL_CTX_get0_certificate(c->ssl)), &tm) !=
            1) {
        (void)snprintf(why, size, "key %s: does not match the certificate %s",
                       o->key, cert);
        return HF_E_INVALID_ARGUMENT;
    }
    c->expires = timegm(&tm);
    return HF_OK;
}

static int load_authorities(struct tls_context *c, const struct tls_options *o,
                            char *why, size_t size)
{
    if (o->ca != NULL && SSL_CTX_load_verify_file(c->ssl, o->ca) != 1) {
        return refuse_file(why, size, "authorities", o->ca,
                           "the file contains no PEM certificate");
    }
    if (o->ca == NULL && o->system_ca &&
        SSL_CTX_set_default_verify_paths(c->ssl) != 1) {
        (void)snprintf(why, size,
                       "cannot read the system's CA certificates: specify a CA file");
        return HF_E_INVALID_ARGUMENT;
    }
    return HF_OK;
}

/* Of those that the client names, each behind its length. */
static int choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_len,
                           const unsigned char *in, unsigned len, void *protocol)
{
    unsigned wanted = (unsigned)strlen(protocol);

    (void)ssl;
    for (unsigned at = 0; at < len && at + 1 + in[at] <= len; at += 1u + in[at]) {
        if (in[at] == wanted && memcmp(in + at + 1, protocol, wanted) == 0) {
            *out = in + at + 1;
            *out_len = in[at];
            return SSL_TLSEXT_ERR_OK;
        }
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

static bool set_rules(SSL_CTX *ssl)
{
    SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                 SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(ssl, 0); /* see has_input */
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_max_cert_list(ssl, CERTS_BYTES);
    SSL_CTX_set_verify_depth(ssl, CHAIN_DEPTH);
    SSL_CTX_set_msg_callback(ssl, on_message);
    SSL_CTX_set_default_passwd_cb(ssl, no_passphrase);
    return SSL_CTX_set_num_tickets(ssl, 0) == 1 &&
           SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION) == 1 &&
           SSL_CTX_set_cipher_list(ssl, CIPHERS_12) == 1;
}

/* Absolute, because the program may change its directory. Links stay: Kubernetes replaces them. */
static bool keep_paths(struct tls_context *c)
{
    const char **given[] = {&c->options.cert, &c->options.key, &c->options.ca};
    char here[PATH_MAX];
    bool known = getcwd(here, sizeof here) != NULL;

    for (size_t i = 0; i < sizeof given / sizeof given[0]; i++) {
        const char *path = *given[i];
        bool extend = path != NULL && path[0] != '/' && known;

        if (path != NULL && asprintf(&c->paths[i], "%s%s%s", extend ? here : "", extend ? "/" : "", path) < 0) {
            c->paths[i] = NULL;
            return false;
        }
        *given[i] = c->paths[i];
    }
    return true;
}

static uid_t owner_of(const char *path)
{
    struct stat st;

    return path != NULL && stat(path, &st) == 0 ? st.st_uid : 0;
}

/* Identifies the present versions of the files, of which some may be missing. */
static uint32_t stamp_of(const struct tls_context *c)
{
    uint32_t stamp = 0;

    for (size_t i = 0; i < sizeof c->paths / sizeof c->paths[0]; i++) {
        struct stat st = {0};

        if (c->paths[i] != NULL && stat(c->paths[i], &st) == 0 && !S_ISREG(st.st_mode)) {
            return 0; /* A pipe cannot be read twice. */
        }
        stamp = crc32c(stamp, (int64_t[]){(int64_t)st.st_ino, st.st_size, st.st_ctim.tv_sec, st.st_ctim.tv_nsec},
                       4 * sizeof(int64_t));
    }
    return stamp;
}

uint32_t tls_context_changes(const struct tls_context *c)
{
    const uint32_t stamp = c != NULL && c->stamp != 0 ? stamp_of(c) : 0;

    return stamp != 0 && stamp != c->stamp ? stamp : 0;
}

int tls_context_open(const struct tls_options *options, struct tls_context **out,
                     char *why, size_t size)
{
    struct tls_context *c = calloc(1, sizeof *c);
    int rc = HF_E_MEMORY_LOW;

    (void)snprintf(why, size, "out of memory");
    if (c == NULL) {
        return rc;
    }
    ERR_clear_error();
    atomic_init(&c->refs, 1);
    c->options = *options;
    c->ends = ends_method();
    c->ssl = SSL_CTX_new(TLS_method());
    if (c->ends == NULL || c->ssl == NULL || !set_rules(c->ssl) || !keep_paths(c)) {
        goto fail;
    }
    c->stamp = stamp_of(c); /* before the reads, so that no change is missed */
    c->ca_owner = owner_of(options->ca);
    rc = load_own(c, options, why, size);
    if (rc == HF_OK) {
        rc = load_authorities(c, options, why, size);
    }
    if (rc != HF_OK) {
        goto fail;
    }
    ERR_clear_error();
    *out = c;
    return HF_OK;

fail:
    ERR_clear_error();
    tls_context_close(c);
    return rc;
}

struct tls_context *tls_context_share(struct tls_context *c)
{
    if (c != NULL) {
        atomic_fetch_add(&c->refs, 1);
    }
    return c;
}

void tls_context_close(struct tls_context *c)
{
    if (c == NULL || atomic_fetch_sub(&c->refs, 1) > 1) {
        return;
    }
    SSL_CTX_free(c->ssl);
    BIO_meth_free(c->ends);
    for (size_t i = 0; i < sizeof c->paths / sizeof c->paths[0]; i++) {
        free(c->paths[i]);
    }
    free(c);
}

void tls_context_speak(struct tls_context *c, const char *protocol)
{
    SSL_CTX_set_alpn_select_cb(c->ssl, choose_protocol, (void *)(uintptr_t)protocol);
}

int64_t tls_context_expires(const struct tls_context *c)
{
    return c->expires;
}

static bool is_valid_now(const struct tls_context *c)
{
    const X509 *cert = SSL_CTX_get0_certificate(c->ssl);

    return cert == NULL || (c->expires > time(NULL) &&
                            X509_cmp_current_time(X509_get0_notBefore(cert)) <= 0);
}

void tls_context_refresh(struct tls_context *c)
{
    struct tls_context *fresh;
    char why[TLS_WHY];

    if (tls_context_changes(c) == 0 || tls_context_open(&c->options, &fresh, why, sizeof why) != HF_OK) {
        return;
    }
    /* If the CA was in a temporary file, another user could have taken its name. */
    if (is_valid_now(fresh) &&
        (fresh->ca_owner == c->ca_owner || fresh->ca_owner == 0 || fresh->ca_owner == geteuid())) {
        SSL_CTX *old = c->ssl; /* Open connections hold references to it. */

        c->ssl = fresh->ssl;
        c->stamp = fresh->stamp;
        c->expires = fresh->expires;
        fresh->ssl = old;
    }
    tls_context_close(fresh);
}

/* ---- connections ---- */

static bool is_address(const char *name)
{
    struct in6_addr address;

    return inet_pton(AF_INET, name, &address) == 1 ||
           inet_pton(AF_INET6, name, &address) == 1;
}

/* Whom we connect to must have a certificate for this name. */
static bool expect_name(struct tls *t, const char *name)
{
    (void)snprintf(t->name, sizeof t->name, "%s", name);
    if (is_address(name)) {
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(t->ssl), name) == 1;
    }
    SSL_set_hostflags(t->ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return SSL_set1_host(t->ssl, name) == 1 &&
           SSL_set_tlsext_host_name(t->ssl, name) == 1;
}

static int verify_mode(const struct tls *t)
{
    if (t->end == TLS_CONNECT) {
        return t->context->options.insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER;
    }
    switch (t->context->options.demand) {
    case TLS_DEMAND_OFFERED:
        return SSL_VERIFY_PEER;
    case TLS_DEMAND_ALWAYS:
        return SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    default:
        return SSL_VERIFY_NONE;
    }
}

static void handshake(struct tls *t)
{
    int rc;

    ERR_clear_error();
    rc = SSL_do_handshake(t->ssl);
    if (rc == 1) {
        t->established = true;
    } else {
        (void)outcome(t, rc); /* stands in t->status */
    }
}

struct tls *tls_open(struct tls_context *c, enum tls_end end, const char *name)
{
    struct tls *t = calloc(1, sizeof *t);
    BIO *bio;

    if (t == NULL) {
        return NULL;
    }
    t->context = c;
    atomic_fetch_add(&c->refs, 1);
    t->end = end;
    t->ssl = SSL_new(c->ssl);
    bio = t->ssl != NULL ? BIO_new(c->ends) : NULL;
    if (bio == NULL) {
        goto fail;
    }
    BIO_set_data(bio, t);
    BIO_set_init(bio, 1);
    SSL_set_bio(t->ssl, bio, bio);
    SSL_set_app_data(t->ssl, t);
    SSL_set_verify(t->ssl, verify_mode(t),
                   verify_mode(t) == SSL_VERIFY_NONE ? NULL : on_verified);
    if (end == TLS_ACCEPT) {
        SSL_set_accept_state(t->ssl);
        return t;
    }
    SSL_set_connect_state(t->ssl);
    if (name != NULL && !c->options.insecure && !expect_name(t, name)) {
        goto fail;
    }
    handshake(t);
    if (t->status == HF_OK) {
        return t;
    }

fail:
    ERR_clear_error();
    tls_close(t);
    return NULL;
}

void tls_close(struct tls *t)
{
    if (t == NULL) {
        return;
    }
    SSL_free(t->ssl);
    op_buffer_done(&t->out);
    tls_context_close(t->context);
    free(t);
}

void tls_feed(struct tls *t, const uint8_t *data, size_t len)
{
    CHECK(t->in.len == 0 || t->status != HF_OK);

    if (!t->heard && len > 0) {
        t->heard = true;
        t->plain = data[0] != RECORD_HANDSHAKE &&
                   (t->end == TLS_ACCEPT || data[0] != RECORD_ALERT);
    }
    if (!t->established && t->status == HF_OK) {
        if (t->plain) {
            (void)fail(t, HF_E_PROTOCOL,
                       t->end == TLS_ACCEPT ? "the peer does not use TLS, which this "
                                              "port requires"
                                            : "the peer does not use TLS on this port");
        } else if (t->before_bytes > TLS_HANDSHAKE_BYTES) {
            (void)fail(t, HF_E_PROTOCOL, "the TLS handshake did not complete");
        }
        t->before_bytes += len;
    }
    t->in = slice_of(data, len);
}

/* SSL_get_error needs an empty error queue. Looking is much cheaper than clearing. */
static void forget_errors(void)
{
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

/* OpenSSL does not read ahead, so it holds at most one record. Asking it when there is no
 * input would cost the allocation of a record buffer. */
static bool has_input(const struct tls *t)
{
    return t->in.len > 0 || SSL_pending(t->ssl) > 0;
}

/* Decrypts from one record. Returns 0 if it is incomplete, or with t->status set. */
static size_t read_record(struct tls *t, uint8_t *room, size_t capacity)
{
    size_t n = 0;
    int rc = SSL_read_ex(t->ssl, room, capacity, &n);

    if (t->key_updates > TLS_KEY_UPDATES) {
        (void)fail(t, HF_E_PROTOCOL, "the peer updates its keys too often");
        return 0;
    }
    if (rc != 1) {
        (void)outcome(t, rc); /* stands in t->status */
        return 0;
    }
    return n;
}

int tls_read(struct tls *t, uint8_t *room, size_t capacity, size_t *n)
{
    size_t got;

    CHECK(capacity > 0);

    *n = 0;
    if (t->status != HF_OK || (t->established && !has_input(t))) {
        return t->status;
    }
    if (!t->established) {
        handshake(t);
    }
    if (t->status != HF_OK || !t->established) {
        return t->status;
    }
    forget_errors();
    do {
        got = read_record(t, room + *n, capacity - *n);
        *n += got;
    } while (got > 0 && *n < capacity && has_input(t));
    return *n > 0 ? HF_OK : t->status; /* the next call reports a failure behind the data */
}

int tls_read_frames(struct tls *t, struct frame_reader *reader)
{
    size_t n = 1;

    while (n > 0 && t->status == HF_OK && has_input(t)) {
        uint8_t *room;
        size_t capacity;

        if (frame_reader_reserve(reader, &room, &capacity) != HF_OK) {
            return fail(t, HF_E_MEMORY_LOW, "out of memory");
        }
        (void)tls_read(t, room, capacity, &n); /* stands in t->status */
        frame_reader_commit(reader, n);
    }
    return t->status;
}

int tls_write(struct tls *t, const void *data, size_t len)
{
    size_t n;
    int rc;

    CHECK(t->established);

    if (t->status != HF_OK && t->status != HF_E_CLOSED) {
        return t->status;
    }
    if (len == 0) {
        return HF_OK;
    }
    /* Grow once, not with every record. A failure shows in the write. */
    (void)op_buffer_reserve(&t->out, len + (len / TLS_RECORD_BYTES + 1) * RECORD_OVERHEAD);
    forget_errors();
    rc = SSL_write_ex(t->ssl, data, len, &n);
    if (rc == 1) {
        CHECK(n == len);
        return HF_OK;
    }
    /* Our BIO takes everything, so this is for want of memory, or after tls_end. */
    return fail(t, t->out.failed ? HF_E_MEMORY_LOW : HF_E_CLOSED, "the TLS session is closed");
}

void tls_end(struct tls *t)
{
    if (t->established && (t->status == HF_OK || t->status == HF_E_CLOSED)) {
        ERR_clear_error();
        (void)SSL_shutdown(t->ssl); /* a courtesy: the stream ends in any case */
        ERR_clear_error();
    }
}

struct op_buffer *tls_out(struct tls *t)
{
    return &t->out;
}

bool tls_established(const struct tls *t)
{
    return t->established;
}

bool tls_knows_peer(const struct tls *t)
{
    return t->established && SSL_get_verify_mode(t->ssl) != SSL_VERIFY_NONE &&
           SSL_get0_peer_certificate(t->ssl) != NULL &&
           SSL_get_verify_result(t->ssl) == X509_V_OK;
}

void tls_peer_chain(const struct tls *t, struct op_buffer *out)
{
    STACK_OF(X509) *rest = SSL_get_peer_cert_chain(t->ssl);
    X509 *cert = SSL_get0_peer_certificate(t->ssl);

    for (int i = 0; cert != NULL; cert = sk_X509_value(rest, i++)) {
        uint8_t *der = NULL;
        int len = i2d_X509(cert, &der);

        out->failed = out->failed || len <= 0;
        op_buffer_append(out, der, len > 0 ? (size_t)len : 0);
        OPENSSL_free(der);
    }
}

bool tls_context_admits(struct tls_context *c, struct slice chain)
{
    const uint8_t *at = chain.data;
    STACK_OF(X509) *certs;
    X509_STORE_CTX *check;
    bool ok;

    if (c->options.demand == TLS_DEMAND_NONE || chain.len == 0) {
        return c->options.demand != TLS_DEMAND_ALWAYS;
    }
    certs = sk_X509_new_null();
    check = X509_STORE_CTX_new();
    ok = certs != NULL && check != NULL;
    while (ok && at < chain.data + chain.len) {
        X509 *cert = d2i_X509(NULL, &at, chain.data + chain.len - at);

        ok = cert != NULL && X509_add_cert(certs, cert, X509_ADD_FLAG_UP_REF) == 1;
        X509_free(cert);
    }
    ok = ok &&
         X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(c->ssl), sk_X509_value(certs, 0),
                             certs) == 1 &&
         X509_STORE_CTX_set_default(check, "ssl_client") == 1 &&
         X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(check),
                                SSL_CTX_get0_param(c->ssl)) == 1 &&
         X509_verify_cert(check) == 1;
    X509_STORE_CTX_free(check);
    sk_X509_pop_free(certs, X509_free);
    ERR_clear_error();
    return ok;
}

void tls_agreed(const struct tls *t, const char **version, const char **cipher)
{
    *version = SSL_get_version(t->ssl);
    *cipher = SSL_get_cipher_name(t->ssl);
}

bool tls_is_plain(const struct tls *t)
{
    return t->plain;
}

const char *tls_why(const struct tls *t)
{
    return t->why;
}

/* What OpenSSL takes for one connection, handshake over, nothing on the way: measured,
 * for accounts of memory. OpenSSL 3.5 takes much more than 3.0. */
#define TLS_OBJECT_BYTES ((OPENSSL_VERSION_PREREQ(3, 2) ? 29u : 16u) << 10)

size_t tls_bytes(const struct tls *t)
{
    return TLS_OBJECT_BYTES + t->out.capacity;
}
