/* auth.c: see auth.h. */
#include "broker/daemon/request/auth.h"

#include "broker/base/proxy_key.h"
#include "proto/check.h"
#include "proto/fnv.h"
#include "proto/slice_ops.h"

#include <stdio.h>
#include <stdlib.h>

/* What a user may do with one name, as long as nobody's rights change. */
struct auth_rights {
    uint32_t rights;
    uint32_t len;
    bool beginning;
    bool used;
    uint8_t name[LIMIT_QUEUE_NAME];
};

int auth_rules_init(struct auth_rules *rules, const struct auth_config *config)
{
    rules->config = *config;
    return secret_random(rules->decoy, sizeof rules->decoy) ? HF_OK : HF_E_IO;
}

static void forget_exchange(struct auth *a)
{
    if (a->exchange != NULL) {
        secret_wipe(a->exchange, sizeof *a->exchange);
        free(a->exchange);
        a->exchange = NULL;
    }
}

static void forget_rights(struct auth *a)
{
    free(a->rights);
    a->rights = NULL;
}

void auth_done(struct auth *a)
{
    forget_exchange(a);
    forget_rights(a);
    memset(a, 0, sizeof *a);
}

static int fail(struct auth *a, struct op_reply *reply, const char *cause, const char *why)
{
    forget_exchange(a);
    a->cause = cause;
    a->failures++;
    reply->error.status = HF_E_AUTH_FAILED;
    reply->error.message = slice_text(why);
    return HF_E_AUTH_FAILED;
}

static int fail_memory(struct auth *a, struct op_reply *reply)
{
    forget_exchange(a);
    reply->error.status = HF_E_MEMORY_LOW;
    return HF_E_MEMORY_LOW;
}

static void note_login(struct auth *a, struct slice user, const char *kind,
                       struct slice name)
{
    (void)snprintf(a->user, sizeof a->user, "%.*s", (int)user.len,
                   (const char *)user.data);
    (void)snprintf(a->credential, sizeof a->credential, "%s%.*s", kind, (int)name.len,
                   (const char *)name.data);
}

/* The login that note_login has noted is valid. */
static void become(struct auth *a, struct op_reply *reply)
{
    forget_exchange(a);
    forget_rights(a);
    a->known = true;
    a->failures = 0;
    reply->auth.done = true;
    reply->auth.user = slice_text(a->user);
}

/* ---- password ---- */

/* The verifier of a user that has no password here: always the same salt for a name. */
static void decoy_verifier(const struct auth_rules *rules, const char *user,
                           struct scram_verifier *v)
{
    uint8_t hash[SECRET_HASH_BYTES];

    memset(v, 0, sizeof *v);
    secret_hmac(slice_of(rules->decoy, sizeof rules->decoy), slice_text(user), hash);
    v->iterations = SCRAM_ITERATIONS;
    v->salt_len = SCRAM_SALT_BYTES;
    memcpy(v->salt, hash, SCRAM_SALT_BYTES);
}

static bool find_verifier(struct machine *m, const char *user, struct scram_verifier *v,
                          struct machine_user *found)
{
    if (!machine_find_user(m, slice_text(user), found) || found->password == 0 ||
        found->disabled) {
        return false;
    }
    v->iterations = found->iterations;
    v->salt_len = found->salt_len;
    memcpy(v->salt, found->salt, found->salt_len);
    memcpy(v->stored_key, found->stored_key, sizeof v->stored_key);
    memcpy(v->server_key, found->server_key, sizeof v->server_key);
    return true;
}

static void become_by_password(struct auth *a, struct machine *m,
                               const struct machine_user *found, struct op_reply *reply)
{
    a->root = false;
    a->by_token = false;
    a->user_number = found->number;
    a->proof = found->password;
    a->expires_ms = 0;
    a->checked = machine_users_changed(m);
    become(a, reply);
}

int auth_start(const struct auth_rules *rules, struct auth *a, struct machine *m,
               const struct op_auth_start *op, struct arena *arena,
               struct op_reply *reply)
{
    struct scram_verifier verifier;
    struct machine_user found;
    uint8_t nonce[SCRAM_NONCE_BYTES];
    uint8_t *out = arena_get(arena, LIMIT_AUTH_PAYLOAD);

    forget_exchange(a);
    note_login(a, slice_text(""), "password", slice_text(""));
    if (op->mechanism.data != NULL &&
        !slice_equal(op->mechanism, slice_text(SCRAM_MECHANISM))) {
        reply->error.status = HF_E_UNSUPPORTED;
        reply->error.element = slice_text("mechanism");
        reply->error.message =
            slice_text("unsupported mechanism: use " SCRAM_MECHANISM ", or a token "
                       "with AUTH_TOKEN");
        return HF_E_UNSUPPORTED;
    }
    a->exchange = calloc(1, sizeof *a->exchange);
    if (a->exchange == NULL || out == NULL || !secret_random(nonce, sizeof nonce)) {
        return fail_memory(a, reply);
    }
    if (!scram_server_first(a->exchange, op->payload)) {
        return fail(a, reply, "malformed",
                    "the message is not a valid client-first message of RFC 5802 "
                    "without channel binding");
    }
    if (!find_verifier(m, a->exchange->user, &verifier, &found)) {
        decoy_verifier(rules, a->exchange->user, &verifier);
    }
    reply->auth.payload = slice_of(
        out, scram_server_challenge(a->exchange, &verifier, nonce, out));
    return HF_OK;
}

int auth_continue(struct auth *a, struct machine *m, const struct op_auth_continue *op,
                  struct arena *arena, struct op_reply *reply)
{
    uint8_t *out = arena_get(arena, LIMIT_AUTH_PAYLOAD);
    struct scram_verifier verifier;
    struct machine_user found;
    uint32_t len;

    note_login(a, slice_text(a->exchange != NULL ? a->exchange->user : ""), "password",
               slice_text(""));
    if (a->exchange == NULL) {
        return fail(a, reply, "malformed",
                    "no authentication is in progress: begin with AUTH_START");
    }
    if (out == NULL) {
        return fail_memory(a, reply);
    }
    len = scram_server_final(a->exchange, op->payload, out);
    /* The password may have been changed since the challenge. */
    if (len == 0 || !find_verifier(m, a->exchange->user, &verifier, &found) ||
        memcmp(&verifier.stored_key, a->exchange->verifier.stored_key,
               sizeof verifier.stored_key) != 0) {
        return fail(a, reply, "wrong_password",
                    "wrong password, or the user is unknown or disabled");
    }
    a->by_sign_in = false;
    become_by_password(a, m, &found, reply);
    reply->auth.payload = slice_of(out, len);
    return HF_OK;
}

/* ---- sign-in ---- */

static bool find_sign_in(struct machine *m, struct slice user, const uint8_t *hash,
                         int64_t now_ms, struct machine_sign_in *out)
{
    return machine_find_sign_in(m, user, hash, out) && out->expires_ms > now_ms;
}

static bool has_password(struct machine *m, struct slice user, const uint8_t *stored_key,
                         struct machine_user *found)
{
    return machine_find_user(m, user, found) && found->password != 0 && !found->disabled &&
           secret_equal(found->stored_key, stored_key, SECRET_HASH_BYTES);
}

bool auth_may_set_sign_in(const struct auth *a, struct machine *m,
                          const struct op_sign_in_set *op)
{
    struct machine_user found;

    if (!slice_equal(op->user, slice_text(a->user))) {
        return false;
    }
    if (a->by_sign_in) { /* it must not create one that survives its sign-out */
        return op->credential.data == NULL &&
               secret_equal(op->hash.data, a->sign_in_hash, SECRET_HASH_BYTES);
    }
    if (op->credential.data == NULL) {
        return false;
    }
    return a->by_token ? secret_equal(op->credential.data, a->token_hash, SECRET_HASH_BYTES)
                       : has_password(m, op->user, op->credential.data, &found);
}

/* ---- token ---- */

/* An editor may leave white space around a token in its file. The node removes it, and not the
 * client, because a token that was registered with such spaces must go on working. */
static void hash_token(const struct auth_rules *rules, struct machine *m, struct slice token,
                       uint8_t hash[SECRET_HASH_BYTES])
{
    struct slice bare = token;
    struct machine_token found;

    while (bare.len > 0 && bare.data[bare.len - 1] <= ' ') {
        bare.len--;
    }
    while (bare.len > 0 && bare.data[0] <= ' ') {
        bare = slice_of(bare.data + 1, bare.len - 1);
    }
    secret_hash(token, hash);
    if (bare.len != token.len && !machine_find_token(m, hash, &found) &&
        !(rules->config.has_root &&
          secret_equal(hash, rules->config.root_hash, SECRET_HASH_BYTES))) {
        secret_hash(bare, hash);
    }
}

/* Why a token fails. It is normal that a console session has ended, or that a person whom a proxy has
 * signed in has no user. So those have no cause, and raise no alert. */
static const char *cause_of(struct slice secret, const struct machine_token *found)
{
    if (found != NULL) {
        return found->disabled ? "disabled" : "expired";
    }
    return sign_in_secret_user(secret).data != NULL ||
                   slice_starts_with(secret, slice_text(PROXY_KEY_PREFIX))
               ? NULL
               : "unknown";
}

int auth_token(const struct auth_rules *rules, struct auth *a, struct machine *m,
               const struct op_auth_token *op, bool safe, int64_t now_ms,
               struct op_reply *reply)
{
    uint8_t hash[SECRET_HASH_BYTES];
    struct slice signed_in = sign_in_secret_user(op->token);
    struct machine_sign_in sign_in;
    struct machine_token token;
    struct machine_user user;
    bool found;

    note_login(a, slice_text(""), "token", slice_text(""));
    if (!safe) {
        return fail(a, reply, "unencrypted",
                    "tokens are not accepted over an unencrypted remote connection: "
                    "use TLS or a password");
    }
    hash_token(rules, m, op->token, hash);
    a->by_sign_in = find_sign_in(m, signed_in, hash, now_ms, &sign_in);
    if (a->by_sign_in) {
        memcpy(a->sign_in_hash, hash, sizeof hash);
        if (has_password(m, signed_in, sign_in.credential, &user)) {
            note_login(a, signed_in, "password", slice_text(""));
            become_by_password(a, m, &user, reply);
            return HF_OK;
        }
        memcpy(hash, sign_in.credential, sizeof hash); /* go on as its token */
    }
    if (rules->config.has_root &&
        secret_equal(hash, rules->config.root_hash, sizeof hash)) {
        a->root = true;
        a->by_token = true;
        a->expires_ms = 0;
        memcpy(a->token_hash, hash, sizeof hash);
        note_login(a, slice_text(AUTH_ROOT), "root-token", slice_text(""));
        become(a, reply);
        return HF_OK;
    }
    found = machine_find_token(m, hash, &token);
    if (found) {
        note_login(a, slice_of(token.user, token.user_len), "token:",
                   slice_of(token.name, token.name_len));
    }
    if (!found || token.disabled || (token.expires_ms != 0 && token.expires_ms <= now_ms)) {
        return fail(a, reply, cause_of(op->token, found ? &token : NULL),
                    signed_in.data != NULL ? "the session has ended: sign in again"
                                           : "the token is unknown, expired or revoked");
    }
    a->root = false;
    a->by_token = true;
    a->user_number = token.user_number;
    a->proof = token.number;
    a->expires_ms = token.expires_ms;
    memcpy(a->token_hash, hash, sizeof hash);
    a->checked = machine_users_changed(m);
    become(a, reply);
    return HF_OK;
}

/* ---- later ---- */

bool auth_holds(struct auth *a, struct machine *m, int64_t now_ms)
{
    uint64_t changed = machine_users_changed(m);
    struct machine_token token;
    struct machine_user user;
    struct machine_sign_in sign_in;
    bool holds;

    CHECK(a->known);
    if (a->by_sign_in &&
        !find_sign_in(m, slice_text(a->user), a->sign_in_hash, now_ms, &sign_in)) {
        return false;
    }
    if (a->expires_ms != 0 && a->expires_ms <= now_ms) {
        return false;
    }
    if (a->root || a->checked == changed) {
        return true;
    }
    forget_rights(a);
    if (a->by_token) {
        holds = machine_find_token(m, a->token_hash, &token) && !token.disabled &&
                token.number == a->proof && token.user_number == a->user_number;
    } else {
        holds = machine_find_user(m, slice_text(a->user), &user) && !user.disabled &&
                user.number == a->user_number && user.password == a->proof;
    }
    if (holds) { /* Otherwise the next call would take the login for valid. */
        a->checked = changed;
    }
    return holds;
}

static struct auth_rights *cached(struct auth *a, struct slice name, bool beginning)
{
    if (a->rights == NULL) {
        a->rights = calloc(AUTH_CACHE, sizeof *a->rights);
    }
    if (a->rights == NULL || name.len > LIMIT_QUEUE_NAME) {
        return NULL;
    }
    return &a->rights[(fnv_add(FNV_START, name.data, name.len) ^ beginning) % AUTH_CACHE];
}

uint32_t auth_rights(struct auth *a, struct machine *m, struct slice name,
                     bool beginning)
{
    struct auth_rights *r;
    uint32_t rights;

    if (a->root) {
        return RIGHTS_ALL;
    }
    r = cached(a, name, beginning);
    if (r != NULL && r->used && r->beginning == beginning && r->len == name.len &&
        (name.len == 0 || memcmp(r->name, name.data, name.len) == 0)) {
        return r->rights;
    }
    rights = machine_rights(m, slice_text(a->user), name, beginning);
    rights = machine_rights_implied(rights);
    if (r != NULL) {
        r->used = true;
        r->beginning = beginning;
        r->rights = rights;
        r->len = name.len;
        if (name.len > 0) {
            memcpy(r->name, name.data, name.len);
        }
    }
    return rights;
}
