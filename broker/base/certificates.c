/* certificates.c: which files belong together, and who may read them. */
#include "broker/base/certificates.h"

#include "broker/base/log.h"
#include "proto/host_port.h"
#include "proto/limits.h"
#include "proto/status.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define RETRY_LOOKS 60

/* The options of one port. */
struct files {
    const char *port;
    const char *prefix; /* of the options' names */
    const char *cert;
    const char *key;
    const char *ca;
    enum tls_demand demand;
};

#define SAY(field, ...) (void)snprintf((field), sizeof(field), __VA_ARGS__)

static int refuse(struct config_error *error, const struct files *f, const char *why,
                  const char *remedy)
{
    SAY(error->what, "TLS %s", f->port);
    SAY(error->why, "%s", why);
    SAY(error->remedy, "%s", remedy);
    return HF_E_INVALID_ARGUMENT;
}

static int check_together(const struct files *f, bool all, struct config_error *error)
{
    char why[128];
    bool cert = f->cert[0] != '\0', key = f->key[0] != '\0', ca = f->ca[0] != '\0';

    if (cert != key || (ca && !cert)) {
        SAY(why, "%stls-cert, %stls-key and %stls-ca are only partly set", f->prefix,
            f->prefix, f->prefix);
        return refuse(error, f, why, "set the certificate and its key together");
    }
    if (cert && !ca && (all || f->demand != TLS_DEMAND_NONE)) {
        SAY(why, "%stls-ca is not set, so no certificate can be verified", f->prefix);
        return refuse(error, f, why, "set it to a file with the trusted CA "
                                     "certificates");
    }
    if (!cert && f->demand != TLS_DEMAND_NONE) {
        return refuse(error, f, "tls-client-auth requires tls-cert",
                      "set tls-cert, tls-key and tls-ca, or remove tls-client-auth");
    }
    return HF_OK;
}

static int check_key(const struct files *f, struct config_error *error)
{
    struct stat st;

    if (stat(f->key, &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & S_IROTH) != 0) {
        SAY(error->what, "TLS %s, key %s", f->port, f->key);
        SAY(error->why, "the file is readable by all users");
        SAY(error->remedy, "chmod 600 %s", f->key);
        return HF_E_INVALID_ARGUMENT;
    }
    return HF_OK;
}

static int load(const struct files *f, bool all, struct tls_context **out,
                struct config_error *error)
{
    struct tls_options options = {.cert = f->cert,
                                  .key = f->key,
                                  .ca = f->ca[0] != '\0' ? f->ca : NULL,
                                  .demand = f->demand};
    char why[TLS_WHY + 2 * PATH_MAX];
    int rc = check_together(f, all, error);

    if (rc != HF_OK || f->cert[0] == '\0') {
        return rc;
    }
    rc = check_key(f, error);
    if (rc != HF_OK) {
        return rc;
    }
    rc = tls_context_open(&options, out, why, sizeof why);
    if (rc != HF_OK) {
        SAY(error->what, "TLS %s", f->port);
        SAY(error->why, "%.500s", why);
        SAY(error->remedy, "see docs/options/%stls-cert.md", f->prefix);
    }
    return rc;
}

static enum tls_demand demand_of(const char *word)
{
    return strcmp(word, "require") == 0   ? TLS_DEMAND_ALWAYS
           : strcmp(word, "request") == 0 ? TLS_DEMAND_OFFERED
                                          : TLS_DEMAND_NONE;
}

static const char *or_empty(const char *value)
{
    return value != NULL ? value : "";
}

static void check(struct certificates *c, const char *advertise,
                  const struct certificates *old)
{
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;
    const bool named = host_port_split(or_empty(advertise), 0, host, sizeof host, &port);

    if (c->client != NULL) {
        tls_check(c->client,
                  (struct tls_use){.name = named ? host : NULL,
                                   .more_cas = c->peer,
                                   .replaces = old != NULL ? &old->of_client : NULL},
                  &c->of_client);
    }
    if (c->peer != NULL) {
        tls_check(c->peer, (struct tls_use){.mutual = true}, &c->of_peer);
    }
}

/* Returns false if that certificate has no such fault. */
static bool describe(const struct certificates *c, bool peer, enum tls_fault fault,
                     struct config_error *error)
{
    static const char *const remedies[TLS_FAULTS] = {
        [TLS_FAULT_DATES] = "install a valid certificate, or correct the clock",
        [TLS_FAULT_CA_DATES] = "renew the CA's certificate",
        [TLS_FAULT_ISSUER] = "append the intermediate certificates to the file",
        [TLS_FAULT_USAGE] = "issue a certificate that allows this use",
        [TLS_FAULT_NAME] = "issue a certificate that includes the host of advertise",
        [TLS_FAULT_OTHER] = "issue a new certificate, as in docs/operations/tls.md"};
    const char *why = (peer ? &c->of_peer : &c->of_client)->faults[fault];

    if (why[0] == '\0') {
        return false;
    }
    SAY(error->what, "%s", peer ? "TLS between nodes" : "TLS for clients");
    SAY(error->why, "%s: %s",
        peer ? "other nodes would reject peer-tls-cert" : "clients would reject tls-cert",
        why);
    SAY(error->remedy, "%s%s", remedies[fault],
        peer && fault == TLS_FAULT_ISSUER ? ", or add its CA to peer-tls-ca" : "");
    return true;
}

/* A fault that the old certificate has too is evidently tolerated, so it must not prevent a
 * renewal. That does not hold for the dates, which a renewal is meant to repair. */
static int judge(const struct certificates *c, const struct certificates *old,
                 struct config_error *error)
{
    for (int peer = 1; peer >= 0; peer--) {
        for (enum tls_fault fault = 0; fault < TLS_FAULTS; fault++) {
            const bool tolerated =
                old != NULL && fault != TLS_FAULT_DATES &&
                (peer ? &old->of_peer : &old->of_client)->faults[fault][0] != '\0';

            if (!tolerated && describe(c, peer, fault, error)) {
                return HF_E_INVALID_ARGUMENT;
            }
        }
    }
    return HF_OK;
}

/* A fault of the dates comes and goes with time, so the old certificates are checked again. */
static int judge_renewal(const struct certificates *fresh, const struct certificates *old,
                         const char *advertise, struct config_error *error)
{
    struct certificates old_now = {.client = old->client, .peer = old->peer};

    check(&old_now, advertise, NULL);
    return judge(fresh, &old_now, error);
}

int certificates_verify(const struct certificates *c, struct config_error *error)
{
    return judge(c, NULL, error);
}

void certificates_warn(const struct certificates *c)
{
    struct config_error error;

    for (int peer = 1; peer >= 0; peer--) {
        for (enum tls_fault fault = 0; fault < TLS_FAULTS; fault++) {
            if (describe(c, peer, fault, &error)) {
                log_line(LOG_WARN, "tls", "%s: %s", error.why, error.remedy);
            }
        }
        if ((peer ? &c->of_peer : &c->of_client)->has_crl) {
            log_line(LOG_WARN, "tls",
                     "the revocation list in %stls-ca has no effect, so revoked "
                     "certificates are accepted: replace the CA to withdraw one",
                     peer ? "peer-" : "");
        }
    }
}

unsigned certificates_faults(const struct certificates *c)
{
    unsigned count = 0;

    for (enum tls_fault fault = 0; fault < TLS_FAULTS; fault++) {
        count += c->of_client.faults[fault][0] != '\0';
        count += c->of_peer.faults[fault][0] != '\0';
    }
    return count;
}

int certificates_load(struct certificate_paths paths, const struct certificates *old,
                      struct certificates *out, struct config_error *error)
{
    const struct files client = {.port = "for clients",
                                 .prefix = "",
                                 .cert = or_empty(paths.cert),
                                 .key = or_empty(paths.key),
                                 .ca = or_empty(paths.ca),
                                 .demand = demand_of(or_empty(paths.client_auth))};
    const struct files peer = {.port = "between nodes",
                               .prefix = "peer-",
                               .cert = or_empty(paths.peer_cert),
                               .key = or_empty(paths.peer_key),
                               .ca = or_empty(paths.peer_ca),
                               .demand = or_empty(paths.peer_cert)[0] != '\0'
                                             ? TLS_DEMAND_ALWAYS
                                             : TLS_DEMAND_NONE};
    struct certificates fresh = {0};
    int rc = load(&client, false, &fresh.client, error);

    if (rc == HF_OK) {
        rc = load(&peer, true, &fresh.peer, error);
    }
    if (rc == HF_OK) {
        check(&fresh, paths.advertise, old);
        rc = old != NULL ? judge_renewal(&fresh, old, paths.advertise, error) : HF_OK;
    }
    if (rc != HF_OK) {
        certificates_done(&fresh);
        return rc;
    }
    *out = fresh;
    return HF_OK;
}

int certificates_reload(struct certificate_paths paths, struct certificates *c,
                        struct config_error *error)
{
    struct certificates fresh;
    int rc = certificates_load(paths, c, &fresh, error);

    if (rc != HF_OK) {
        c->rejected = true;
        return rc;
    }
    certificates_done(c);
    *c = fresh;
    return HF_OK;
}

bool certificates_changed(struct certificates *c)
{
    uint64_t changes = (uint64_t)tls_context_changes(c->client) << 32 | tls_context_changes(c->peer);

    if (changes == 0 && c->changes != 0) {
        c->rejected = false; /* The files in use are back in place. */
    }
    c->looks = changes == c->changes ? c->looks + 1 : 0;
    c->changes = changes;
    return changes != 0 && c->looks % RETRY_LOOKS == 1;
}

void certificates_done(struct certificates *c)
{
    tls_context_close(c->client);
    tls_context_close(c->peer);
    *c = (struct certificates){0};
}

int64_t certificates_expire(const struct certificates *c)
{
    int64_t client = c->of_client.expires;
    int64_t peer = c->of_peer.expires;

    if (client == 0 || peer == 0) {
        return client != 0 ? client : peer;
    }
    return client < peer ? client : peer;
}
