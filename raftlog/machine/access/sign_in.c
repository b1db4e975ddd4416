/* sign_in.c: see sign_in.h. */
#include "raftlog/machine/access/sign_in.h"

#include "proto/bytes.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"

bool machine_find_sign_in(struct machine *m, struct slice user, const uint8_t hash[32],
                          struct machine_sign_in *out)
{
    uint8_t key[USER_KEY_MAX];
    struct slice value;

    if (user.len == 0 || user.len > LIMIT_USER ||
        !store_get(m->store, TREE_SIGN_IN,
                   user_key(key, user, slice_of(hash, USER_HASH_BYTES)), &value)) {
        return false;
    }
    if (value.len != SIGN_IN_RECORD_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    out->expires_ms = bytes_get_i64(value.data);
    memcpy(out->credential, value.data + 8, sizeof out->credential);
    return true;
}

static bool seek_first(struct machine *m, struct slice user, struct slice *key,
                       struct slice *value)
{
    uint8_t from[USER_KEY_MAX];

    return store_seek(m->store, TREE_SIGN_IN, user_key(from, user, slice_text("")), key,
                      value);
}

void sign_in_remove_all(struct machine *m, struct slice user)
{
    struct slice key, value, hash;

    for (bool more = seek_first(m, user, &key, &value);
         more && user_key_of(key, user, &hash);
         more = store_next(m->store, TREE_SIGN_IN, &key, &value)) {
        store_drop(m->store, TREE_SIGN_IN);
    }
}

static void remove_one(struct machine *m, struct slice user, const uint8_t *hash)
{
    uint8_t key[USER_KEY_MAX];

    /* The record may be gone already, if the request is a repeat. */
    (void)store_delete(m->store, TREE_SIGN_IN,
                       user_key(key, user, slice_of(hash, USER_HASH_BYTES)));
    m->users_changed = machine_position(m);
}

/* Remove the sign-in that expires first, if it has expired or the user is at the limit. */
static void make_room(struct machine *m, struct slice user)
{
    uint8_t first[USER_HASH_BYTES];
    int64_t first_ms = INT64_MAX;
    uint32_t count = 0;
    struct slice key, value, hash;

    for (bool more = seek_first(m, user, &key, &value);
         more && user_key_of(key, user, &hash);
         more = store_next(m->store, TREE_SIGN_IN, &key, &value)) {
        if (hash.len != sizeof first || value.len != SIGN_IN_RECORD_BYTES) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        if (count++ == 0 || bytes_get_i64(value.data) < first_ms) {
            first_ms = bytes_get_i64(value.data);
            memcpy(first, hash.data, sizeof first);
        }
    }
    if (STEP_REACHED(MOST_SIGN_INS, count) || (count > 0 && first_ms <= m->now_ms)) {
        remove_one(m, user, first);
    }
}

int check_sign_in_set(struct machine *m, const struct op_sign_in_set *op,
                      struct op_error *error)
{
    struct machine_sign_in old;
    struct user user;

    if (!slice_equal(op->user, slice_text(SIGN_IN_ROOT)) &&
        (!user_find(m, op->user, &user) || user.disabled)) {
        return refuse(&m->arena, error, HF_E_NOT_FOUND, "user",
                      "the user does not exist or is disabled");
    }
    if (op->ttl_ms != 0 && op->credential.data == NULL &&
        (!machine_find_sign_in(m, op->user, op->hash.data, &old) ||
         old.expires_ms <= m->now_ms)) {
        return refuse(&m->arena, error, HF_E_NOT_FOUND, "hash",
                      "the session has ended: sign in again");
    }
    return HF_OK;
}

void apply_sign_in_set(struct machine *m, const struct apply *a)
{
    const struct op_sign_in_set *op = &a->request->sign_in_set;
    uint8_t value[SIGN_IN_RECORD_BYTES];
    uint8_t key[USER_KEY_MAX];
    struct machine_sign_in record;

    if (check_sign_in_set(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    if (op->ttl_ms == 0) {
        remove_one(m, op->user, op->hash.data);
        return;
    }
    /* An existing sign-in keeps its credential, so a token cannot give it another one. */
    if (!machine_find_sign_in(m, op->user, op->hash.data, &record)) {
        if (op->credential.data == NULL) {
            return; /* the store has failed since the check */
        }
        make_room(m, op->user);
        memcpy(record.credential, op->credential.data, sizeof record.credential);
    }
    bytes_put_i64(value, m->now_ms + op->ttl_ms);
    memcpy(value + 8, record.credential, sizeof record.credential);
    store_put(m->store, TREE_SIGN_IN, user_key(key, op->user, op->hash),
              slice_of(value, sizeof value));
}
