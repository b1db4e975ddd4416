/* mns_key.c: see mns_key.h. */
#include "broker/gateway/push/mns_key.h"

#include "broker/base/log.h"
#include "broker/gateway/call/threads.h"
#include "proto/secret.h"

#include <errno.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BITS_MIN   2048
#define URL_BYTES  1024u
#define DAY_S      86400l
#define VALID_DAYS 3650

#define KEY_OPTION  "mns-signing-key"
#define CERT_OPTION "mns-signing-cert"
#define REMEDY                                                                         \
    "create both files with: openssl req -x509 -newkey rsa:2048 -nodes -days 3650 "    \
    "-subj /CN=holdfast -keyout KEY -out CERT"

struct mns_key {
    struct mns_key_config config;
    EVP_PKEY *key; /* NULL until the files are read */
    BIO *pem;      /* written anew, because the file may also hold the key */
    char base_url[URL_BYTES];
    char path[sizeof MNS_KEY_PATH ".pem" + 2 * SECRET_HASH_BYTES];
    char url[BASE64_BYTES(2 * URL_BYTES)];
};

/* It holds a reference to the key, because it may outlive struct mns_key. */
struct mns_signing {
    uv_work_t work;
    EVP_PKEY *key;
    mns_signed_fn done; /* NULL: cancelled */
    void *ctx;
    bool made;
    char signature[MNS_KEY_SIGNATURE_BYTES];
    size_t len;
    uint8_t text[];
};

static bool refuse(struct config_error *error, const char *option, const char *path,
                   const char *why, const char *remedy)
{
    (void)snprintf(error->what, sizeof error->what, "option %s, %.400s", option, path);
    (void)snprintf(error->why, sizeof error->why, "%s", why);
    (void)snprintf(error->remedy, sizeof error->remedy, "%s", remedy);
    ERR_clear_error(); /* TLS connections of this thread read the same queue */
    return false;
}

static bool sign(EVP_PKEY *key, struct slice text, char out[MNS_KEY_SIGNATURE_BYTES])
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    uint8_t signature[MNS_KEY_BITS_MAX / 8];
    size_t len = sizeof signature;
    bool made = context != NULL &&
                EVP_DigestSignInit(context, NULL, EVP_sha1(), NULL, key) == 1 &&
                EVP_DigestSign(context, signature, &len, text.data, text.len) == 1;

    EVP_MD_CTX_free(context);
    if (made) {
        (void)encoding_to_base64(slice_of(signature, len), out);
    } else {
        ERR_clear_error();
    }
    return made;
}

/* ---- read ---- */

static bool read_key(const char *path, EVP_PKEY **out, struct config_error *error)
{
    char no_passphrase[] = "";
    FILE *file = fopen(path, "re");
    struct stat st;

    if (file == NULL) {
        return refuse(error, KEY_OPTION, path, strerror(errno), REMEDY);
    }
    *out = PEM_read_PrivateKey(file, NULL, NULL, no_passphrase);
    (void)fclose(file); /* read only */
    if (*out == NULL || !EVP_PKEY_is_a(*out, "RSA") ||
        EVP_PKEY_get_bits(*out) < BITS_MIN ||
        EVP_PKEY_get_bits(*out) > MNS_KEY_BITS_MAX) {
        return refuse(error, KEY_OPTION, path,
                      "it is not an unencrypted RSA key of 2048 to 8192 bits in PEM",
                      REMEDY);
    }
    if (stat(path, &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & S_IROTH) != 0) {
        return refuse(error, KEY_OPTION, path, "the file is readable by all users",
                      "change its mode to 600");
    }
    return true;
}

static bool read_certificate(const char *path, EVP_PKEY *key, X509 **out,
                             struct config_error *error)
{
    char no_passphrase[] = "";
    FILE *file = fopen(path, "re");

    if (file == NULL) {
        return refuse(error, CERT_OPTION, path, strerror(errno), REMEDY);
    }
    *out = PEM_read_X509(file, NULL, NULL, no_passphrase);
    (void)fclose(file); /* read only */
    if (*out == NULL) {
        return refuse(error, CERT_OPTION, path, "it is not a certificate in PEM",
                      REMEDY);
    }
    return X509_check_private_key(*out, key) == 1 ||
           refuse(error, CERT_OPTION, path, "it does not match " KEY_OPTION, REMEDY);
}

static bool publish(struct mns_key *k, X509 *cert)
{
    uint8_t fingerprint[EVP_MAX_MD_SIZE];
    char digits[HEX_BYTES(SECRET_HASH_BYTES)];
    char url[2 * URL_BYTES];

    k->pem = BIO_new(BIO_s_mem());
    if (k->pem == NULL || PEM_write_bio_X509(k->pem, cert) != 1 ||
        X509_digest(cert, EVP_sha256(), fingerprint, NULL) != 1) {
        return false;
    }
    (void)encoding_to_hex(slice_of(fingerprint, SECRET_HASH_BYTES), digits);
    (void)snprintf(k->path, sizeof k->path, MNS_KEY_PATH "%s.pem", digits);
    (void)snprintf(url, sizeof url, "%s%s", k->base_url, k->path);
    (void)encoding_to_base64(slice_text(url), k->url);
    return true;
}

static void unload(struct mns_key *k)
{
    EVP_PKEY_free(k->key);
    BIO_free(k->pem);
    k->key = NULL;
    k->pem = NULL;
}

static bool load(struct mns_key *k, struct config_error *error)
{
    char signature[MNS_KEY_SIGNATURE_BYTES];
    X509 *cert = NULL;
    bool loaded = read_key(k->config.key_path, &k->key, error) &&
                  read_certificate(k->config.cert_path, k->key, &cert, error);

    if (loaded && !(publish(k, cert) && sign(k->key, slice_text("?"), signature))) {
        loaded = refuse(error, KEY_OPTION, k->config.key_path, "OpenSSL cannot sign",
                        "allow RSA signatures with SHA-1 in its configuration");
    }
    X509_free(cert);
    if (!loaded) {
        unload(k);
    }
    return loaded;
}

/* ---- create ---- */

/* Writes `cert`, or else `key`. The file appears complete, and replaces none. */
static bool write_file(const char *path, EVP_PKEY *key, X509 *cert)
{
    char temporary[PATH_MAX + 8];
    FILE *file;
    bool written;
    int fd;

    (void)snprintf(temporary, sizeof temporary, "%s.XXXXXX", path);
    fd = mkstemp(temporary);
    if (fd < 0) {
        return false;
    }
    file = fdopen(fd, "w");
    written = file != NULL &&
              (cert != NULL
                   ? PEM_write_X509(file, cert)
                   : PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL)) == 1 &&
              fflush(file) == 0 && fsync(fd) == 0 &&
              (link(temporary, path) == 0 || errno == EEXIST);
    (void)(file != NULL ? fclose(file) : close(fd)); /* it was synced */
    (void)unlink(temporary);                         /* a leftover does no harm */
    return written;
}

static bool self_sign(X509 *cert, EVP_PKEY *key)
{
    X509_NAME *name = X509_get_subject_name(cert);

    return X509_set_version(cert, X509_VERSION_3) == 1 &&
           ASN1_INTEGER_set(X509_get_serialNumber(cert), 1) == 1 &&
           X509_gmtime_adj(X509_getm_notBefore(cert), -DAY_S) != NULL &&
           X509_gmtime_adj(X509_getm_notAfter(cert), VALID_DAYS * DAY_S) != NULL &&
           X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
                                      (const unsigned char *)"holdfast", -1, -1,
                                      0) == 1 &&
           X509_set_issuer_name(cert, name) == 1 && X509_set_pubkey(cert, key) == 1 &&
           X509_sign(cert, key, EVP_sha256()) > 0;
}

static bool create_key(const char *path, struct config_error *error)
{
    EVP_PKEY *key = EVP_RSA_gen(BITS_MIN);
    bool created = (key != NULL && write_file(path, key, NULL)) ||
                   refuse(error, KEY_OPTION, path, "it cannot be created", REMEDY);

    EVP_PKEY_free(key);
    return created;
}

static bool create_certificate(const struct mns_key_config *config,
                               struct config_error *error)
{
    X509 *cert = X509_new();
    EVP_PKEY *key = NULL;
    bool created =
        read_key(config->key_path, &key, error) &&
        ((cert != NULL && self_sign(cert, key) &&
          write_file(config->cert_path, NULL, cert)) ||
         refuse(error, CERT_OPTION, config->cert_path, "it cannot be created", REMEDY));

    EVP_PKEY_free(key);
    X509_free(cert);
    return created;
}

static bool exists(const char *path)
{
    return access(path, F_OK) == 0;
}

/* ---- the interface ---- */

struct mns_key *mns_key_open(const struct mns_key_config *config, const char *base_url,
                             struct config_error *error)
{
    struct mns_key *k = calloc(1, sizeof *k);

    if (k == NULL) {
        (void)refuse(error, KEY_OPTION, config->key_path, "out of memory", "free some");
        return NULL;
    }
    k->config = *config;
    (void)snprintf(k->base_url, sizeof k->base_url, "%s", base_url);
    if ((config->create && !exists(config->cert_path)) || load(k, error)) {
        return k;
    }
    free(k);
    return NULL;
}

void mns_key_close(struct mns_key *k)
{
    if (k != NULL) {
        unload(k);
        free(k);
    }
}

bool mns_key_prepare(struct mns_key *k)
{
    struct config_error error;

    if (k == NULL || k->key != NULL) {
        return k != NULL;
    }
    if ((exists(k->config.key_path) || create_key(k->config.key_path, &error)) &&
        (exists(k->config.cert_path) || create_certificate(&k->config, &error)) &&
        load(k, &error)) {
        return true;
    }
    log_line(LOG_ERROR, "push", "%s: %s: %s", error.what, error.why, error.remedy);
    return false;
}

static void run_signing(uv_work_t *work)
{
    struct mns_signing *s = work->data;

    s->made = sign(s->key, slice_of(s->text, s->len), s->signature);
}

static void on_signed(uv_work_t *work, int status)
{
    struct mns_signing *s = work->data;

    (void)status; /* it fails only if it was cancelled */
    if (s->done != NULL) {
        s->done(s->ctx, s->made ? s->signature : NULL);
    }
    EVP_PKEY_free(s->key);
    free(s);
}

struct mns_signing *mns_key_sign(const struct mns_key *k, struct uv_loop_s *loop,
                                 struct slice text, mns_signed_fn done, void *ctx)
{
    struct mns_signing *s = malloc(sizeof *s + text.len);

    if (s == NULL || EVP_PKEY_up_ref(k->key) != 1) {
        free(s);
        return NULL;
    }
    *s = (struct mns_signing){
        .work.data = s, .key = k->key, .done = done, .ctx = ctx, .len = text.len};
    memcpy(s->text, text.data, text.len);
    threads_queue_work(loop, &s->work, run_signing, on_signed);
    return s;
}

void mns_key_cancel(struct mns_signing *s)
{
    s->done = NULL;
    (void)uv_cancel((uv_req_t *)&s->work); /* on_signed runs in any case */
}

const char *mns_key_url(const struct mns_key *k)
{
    return k->url;
}

struct slice mns_key_certificate(const struct mns_key *k, const char *path)
{
    char *pem;
    long len;

    if (k == NULL || k->key == NULL || strcmp(path, k->path) != 0) {
        return (struct slice){0};
    }
    len = BIO_get_mem_data(k->pem, &pem);
    return slice_of(pem, (size_t)len);
}
