/* user.c: the commands that change users, tokens and grants. */
#include "raftlog/machine/access/user.h"

#include "proto/bytes.h"
#include "raftlog/machine/access/sign_in.h"
#include "raftlog/machine/access/lineage.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"

#define FLAG_DISABLED 1u
#define FLAG_PASSWORD 2u
#define META_BYTES    12u
#define PARENT_MASK   (UINT64_MAX >> 8) /* the first byte is the version */

static const uint8_t meta_key = 'U';

/* ---- records ---- */

int user_decode(struct slice value, struct user *out)
{
    const uint8_t *at = value.data;

    if (value.len < USER_RECORD_BYTES || value.len > USER_RECORD_BYTES + LIMIT_SALT ||
        at[0] != 1) {
        return HF_E_CORRUPT;
    }
    out->disabled = (at[1] & FLAG_DISABLED) != 0;
    out->connections_max = bytes_get_u16(at + 2);
    out->iterations = bytes_get_u32(at + 4);
    out->number = bytes_get_u64(at + 8);
    out->password = bytes_get_u64(at + 16);
    out->created_ms = bytes_get_i64(at + 24);
    out->tokens = bytes_get_u32(at + 32);
    out->grants = bytes_get_u32(at + 36);
    memcpy(out->stored_key, at + 40, USER_HASH_BYTES);
    memcpy(out->server_key, at + 72, USER_HASH_BYTES);
    out->salt_len = value.len - USER_RECORD_BYTES;
    memcpy(out->salt, at + USER_RECORD_BYTES, out->salt_len);
    return (out->password != 0) == ((at[1] & FLAG_PASSWORD) != 0) ? HF_OK
                                                                   : HF_E_CORRUPT;
}

static void user_store(struct machine *m, struct slice name, const struct user *u)
{
    uint8_t at[USER_RECORD_BYTES + LIMIT_SALT] = {1};

    at[1] = (uint8_t)((u->disabled ? FLAG_DISABLED : 0) |
                      (u->password != 0 ? FLAG_PASSWORD : 0));
    bytes_put_u16(at + 2, u->connections_max);
    bytes_put_u32(at + 4, u->iterations);
    bytes_put_u64(at + 8, u->number);
    bytes_put_u64(at + 16, u->password);
    bytes_put_i64(at + 24, u->created_ms);
    bytes_put_u32(at + 32, u->tokens);
    bytes_put_u32(at + 36, u->grants);
    memcpy(at + 40, u->stored_key, USER_HASH_BYTES);
    memcpy(at + 72, u->server_key, USER_HASH_BYTES);
    memcpy(at + USER_RECORD_BYTES, u->salt, u->salt_len);
    store_put(m->store, TREE_USER, name, slice_of(at, USER_RECORD_BYTES + u->salt_len));
    m->users_changed = machine_position(m);
}

bool user_find(struct machine *m, struct slice name, struct user *out)
{
    struct slice value;

    if (name.len == 0 || name.len > LIMIT_USER ||
        !store_get(m->store, TREE_USER, name, &value)) {
        return false;
    }
    if (user_decode(value, out) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

int user_token_decode(struct slice value, struct user_token *out)
{
    if (value.len != TOKEN_RECORD_BYTES || value.data[0] != 1) {
        return HF_E_CORRUPT;
    }
    out->parent = bytes_get_u64(value.data) & PARENT_MASK;
    out->number = bytes_get_u64(value.data + 8);
    out->created_ms = bytes_get_i64(value.data + 16);
    out->pinned_expiry_ms = bytes_get_i64(value.data + 24);
    memcpy(out->hash, value.data + 32, USER_HASH_BYTES);
    return HF_OK;
}

bool user_token_find(struct machine *m, struct slice key, struct user_token *out)
{
    struct slice value;

    if (!store_get(m->store, TREE_TOKEN, key, &value)) {
        return false;
    }
    if (user_token_decode(value, out) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

static void meta_get(struct machine *m, uint32_t *users, uint64_t *next)
{
    struct slice value;

    *users = 0;
    *next = 1;
    if (store_get(m->store, TREE_META, slice_of(&meta_key, 1), &value) &&
        value.len == META_BYTES) {
        *users = bytes_get_u32(value.data);
        *next = bytes_get_u64(value.data + 4);
    }
}

static void meta_put(struct machine *m, uint32_t users, uint64_t next)
{
    uint8_t value[META_BYTES];

    bytes_put_u32(value, users);
    bytes_put_u64(value + 4, next);
    store_put(m->store, TREE_META, slice_of(&meta_key, 1), slice_of(value, META_BYTES));
}

static uint64_t number_take(struct machine *m)
{
    uint32_t users;
    uint64_t next;

    meta_get(m, &users, &next);
    meta_put(m, users, next + 1);
    return next;
}

uint32_t user_count(struct machine *m)
{
    uint32_t users;
    uint64_t next;

    meta_get(m, &users, &next);
    return users;
}

static void user_count_add(struct machine *m, int by)
{
    uint32_t users;
    uint64_t next;

    meta_get(m, &users, &next);
    meta_put(m, (uint32_t)((int)users + by), next);
}

struct slice user_key(uint8_t key[USER_KEY_MAX], struct slice user, struct slice rest)
{
    memcpy(key, user.data, user.len);
    key[user.len] = 0;
    if (rest.len > 0) {
        memcpy(key + user.len + 1, rest.data, rest.len);
    }
    return slice_of(key, user.len + 1 + rest.len);
}

bool user_key_of(struct slice key, struct slice user, struct slice *rest)
{
    if (key.len <= user.len + 1 || memcmp(key.data, user.data, user.len) != 0 ||
        key.data[user.len] != 0) {
        return false;
    }
    *rest = slice_of(key.data + user.len + 1, key.len - user.len - 1);
    return true;
}

/* ---- checks ---- */

static int user_refuse(struct machine *m, struct slice name, struct op_error *error)
{
    char shown[65];

    refuse_printable(name, shown);
    return refuse(&m->arena, error, HF_E_NOT_FOUND, "user",
                  "there is no user %s: create it first", shown);
}

int check_user_set(struct machine *m, const struct op_user_set *op,
                   struct op_error *error)
{
    struct user user;

    if (STEP_REACHED(MOST_USERS, user_count(m)) && !user_find(m, op->user, &user)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "user",
                      "the limit of %u users is reached: remove some", STEP(MOST_USERS));
    }
    return HF_OK;
}

int check_user_limit(struct machine *m, const struct op_user_limit *op,
                     struct op_error *error)
{
    struct user user;

    return user_find(m, op->user, &user) ? HF_OK : user_refuse(m, op->user, error);
}

int check_user_remove(struct machine *m, const struct op_user_remove *op,
                      struct op_error *error)
{
    struct user user;

    return user_find(m, op->user, &user) ? HF_OK : user_refuse(m, op->user, error);
}

/* The number of the token that asks; 0: none is named, or the user does not have it. */
static uint64_t parent_of(struct machine *m, const struct op_token_create *op)
{
    struct machine_token parent;

    return op->parent.len == USER_HASH_BYTES &&
                   !bytes_are_zero(op->parent.data, op->parent.len) &&
                   machine_find_token(m, op->parent.data, &parent) &&
                   slice_equal(slice_of(parent.user, parent.user_len), op->user)
               ? parent.number
               : 0;
}

int check_token_create(struct machine *m, const struct op_token_create *op,
                       struct op_error *error)
{
    uint8_t key[USER_KEY_MAX];
    struct slice own = user_key(key, op->user, op->name);
    struct user user;
    struct slice value;

    if (!user_find(m, op->user, &user)) {
        return user_refuse(m, op->user, error);
    }
    if (op->parent.data != NULL && parent_of(m, op) == 0) {
        return refuse(&m->arena, error, HF_E_NOT_FOUND, "parent",
                      "the token that you logged in with has been revoked");
    }
    if (bytes_are_zero(op->hash.data, op->hash.len)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "hash",
                      "the token hash must not be all zeros");
    }
    if (store_get(m->store, TREE_THASH, op->hash, &value)) {
        return slice_equal(value, own)
                   ? HF_OK
                   : refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "hash",
                            "another token has this hash: generate a new token");
    }
    if (STEP_REACHED(MOST_TOKENS, user.tokens) &&
        !store_get(m->store, TREE_TOKEN, own, &value)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "user",
                      "the user has reached the limit of %u tokens: revoke some",
                      user.tokens);
    }
    return HF_OK;
}

int check_token_revoke(struct machine *m, const struct op_token_revoke *op,
                       struct op_error *error)
{
    uint8_t key[USER_KEY_MAX];
    struct user user;
    struct slice value;
    char shown[65];

    if (!user_find(m, op->user, &user)) {
        return user_refuse(m, op->user, error);
    }
    if (!store_get(m->store, TREE_TOKEN, user_key(key, op->user, op->name), &value)) {
        refuse_printable(op->name, shown);
        return refuse(&m->arena, error, HF_E_NOT_FOUND, "name",
                      "the user has no token %s", shown);
    }
    return HF_OK;
}

int check_grant_set(struct machine *m, const struct op_grant_set *op,
                    struct op_error *error)
{
    uint8_t key[USER_KEY_MAX];
    struct user user;
    struct slice value;

    if (!user_find(m, op->user, &user)) {
        return user_refuse(m, op->user, error);
    }
    if ((op->rights & (RIGHT_SCHEDULE | RIGHT_BACKUP)) != 0 && m->level < 5) {
        return refuse(&m->arena, error, HF_E_UNSUPPORTED, "rights",
                      "the permission %s needs cluster level 5: upgrade all nodes, then "
                      "run 'holdfast cluster upgrade'",
                      (op->rights & RIGHT_SCHEDULE) != 0 ? "schedule" : "backup");
    }
    if ((op->rights & RIGHT_VIEW) != 0 && m->level < 9) {
        return refuse(&m->arena, error, HF_E_UNSUPPORTED, "rights",
                      "the permission view needs cluster level 9: upgrade all nodes, then "
                      "run 'holdfast cluster upgrade'");
    }
    if (op->rights != 0 && STEP_REACHED(MOST_GRANTS, user.grants) &&
        !store_get(m->store, TREE_GRANT, user_key(key, op->user, op->scope), &value)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "user",
                      "the user has reached the limit of %u grants: revoke some",
                      user.grants);
    }
    return HF_OK;
}

/* ---- commands ---- */

void apply_user_set(struct machine *m, const struct apply *a)
{
    const struct op_user_set *op = &a->request->user_set;
    struct user user = {.created_ms = m->now_ms};

    if (check_user_set(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    a->reply->existed.existed = user_find(m, op->user, &user);
    if (!a->reply->existed.existed) {
        user.number = number_take(m);
        user_count_add(m, 1);
    }
    if (op->salt.data != NULL) {
        user.password = number_take(m);
        user.iterations = op->iterations;
        user.salt_len = op->salt.len;
        memcpy(user.salt, op->salt.data, op->salt.len);
        memcpy(user.stored_key, op->stored_key.data, USER_HASH_BYTES);
        memcpy(user.server_key, op->server_key.data, USER_HASH_BYTES);
    }
    if (m->level >= 4 && (op->disabled || op->salt.data != NULL)) { /* alike at level 3 */
        sign_in_remove_all(m, op->user);
    }
    user.disabled = op->disabled;
    user_store(m, op->user, &user);
}

void apply_user_limit(struct machine *m, const struct apply *a)
{
    const struct op_user_limit *op = &a->request->user_limit;
    struct user user;

    if (check_user_limit(m, op, &a->reply->error) == HF_OK &&
        user_find(m, op->user, &user)) {
        user.connections_max = (uint16_t)op->connections;
        user_store(m, op->user, &user);
    }
}

void apply_user_remove(struct machine *m, const struct apply *a)
{
    struct slice name = a->request->user_remove.user;
    uint8_t from[USER_KEY_MAX];
    struct slice rest;
    struct slice key;
    struct slice value;
    bool more;

    if (check_user_remove(m, &a->request->user_remove, &a->reply->error) != HF_OK) {
        return;
    }
    more = store_seek(m->store, TREE_TOKEN, user_key(from, name, slice_of("", 0)), &key,
                      &value);
    while (more && user_key_of(key, name, &rest)) {
        struct user_token token;

        if (user_token_decode(value, &token) != HF_OK) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        store_drop(m->store, TREE_TOKEN);
        store_delete(m->store, TREE_THASH, slice_of(token.hash, USER_HASH_BYTES));
        more = store_next(m->store, TREE_TOKEN, &key, &value);
    }
    more = store_seek(m->store, TREE_GRANT, user_key(from, name, slice_of("", 0)), &key,
                      &value);
    while (more && user_key_of(key, name, &rest)) {
        store_drop(m->store, TREE_GRANT);
        more = store_next(m->store, TREE_GRANT, &key, &value);
    }
    if (m->level >= 4) { /* alike at level 3, which has no sign-ins */
        sign_in_remove_all(m, name);
    }
    store_delete(m->store, TREE_USER, name);
    user_count_add(m, -1);
    m->users_changed = machine_position(m);
}

void apply_token_create(struct machine *m, const struct apply *a)
{
    const struct op_token_create *op = &a->request->token_create;
    const int64_t expires_ms = date_offset_pin(m, op->expires_at.set ? op->expires_at.value : 0);
    uint8_t at[TOKEN_RECORD_BYTES];
    uint8_t room[USER_KEY_MAX];
    struct slice key = user_key(room, op->user, op->name);
    struct user_token old;
    struct user user;
    uint64_t kept_number = 0;
    uint64_t parent;

    if (check_token_create(m, op, &a->reply->error) != HF_OK ||
        !user_find(m, op->user, &user)) {
        return;
    }
    parent = parent_of(m, op);
    if (user_token_find(m, key, &old)) {
        if (lineage_includes(m, op->user, old.number, parent)) {
            parent = old.parent; /* a token that replaces itself takes its place */
        }
        /* A new number ends the token's logins, so an unchanged token keeps its number. */
        if (m->level >= 8 && parent == old.parent && expires_ms == old.pinned_expiry_ms &&
            slice_equal(op->hash, slice_of(old.hash, USER_HASH_BYTES))) {
            kept_number = old.number;
        }
        user.tokens -= lineage_remove(m, op->user, old.number);
        store_delete(m->store, TREE_THASH, slice_of(old.hash, USER_HASH_BYTES));
    } else {
        user.tokens++;
    }
    bytes_put_u64(at, parent);
    at[0] = 1;
    bytes_put_u64(at + 8, kept_number != 0 ? kept_number : number_take(m));
    bytes_put_i64(at + 16, m->now_ms);
    bytes_put_i64(at + 24, expires_ms);
    memcpy(at + 32, op->hash.data, USER_HASH_BYTES);
    store_put(m->store, TREE_TOKEN, key, slice_of(at, sizeof at));
    store_put(m->store, TREE_THASH, op->hash, key);
    user_store(m, op->user, &user);
}

void apply_token_revoke(struct machine *m, const struct apply *a)
{
    const struct op_token_revoke *op = &a->request->token_revoke;
    uint8_t room[USER_KEY_MAX];
    struct slice key = user_key(room, op->user, op->name);
    struct user_token token;
    struct user user;

    if (check_token_revoke(m, op, &a->reply->error) != HF_OK ||
        !user_find(m, op->user, &user) || !user_token_find(m, key, &token)) {
        return;
    }
    user.tokens -= lineage_remove(m, op->user, token.number);
    store_delete(m->store, TREE_TOKEN, key);
    store_delete(m->store, TREE_THASH, slice_of(token.hash, USER_HASH_BYTES));
    user.tokens--;
    user_store(m, op->user, &user);
}

void apply_grant_set(struct machine *m, const struct apply *a)
{
    const struct op_grant_set *op = &a->request->grant_set;
    uint8_t room[USER_KEY_MAX];
    struct slice key = user_key(room, op->user, op->scope);
    uint8_t rights[4];
    struct user user;
    struct slice value;
    bool there;

    if (check_grant_set(m, op, &a->reply->error) != HF_OK ||
        !user_find(m, op->user, &user)) {
        return;
    }
    there = store_get(m->store, TREE_GRANT, key, &value);
    if (op->rights != 0) {
        bytes_put_u32(rights, op->rights);
        store_put(m->store, TREE_GRANT, key, slice_of(rights, 4));
        user.grants += !there;
    } else if (there) {
        store_delete(m->store, TREE_GRANT, key);
        user.grants--;
    }
    user_store(m, op->user, &user);
}
