/* keys.c: see keys.h. */
#include "broker/gateway/doors/console/keys.h"

#include "broker/base/units.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/console/answer.h"
#include "proto/access_key.h"
#include "proto/secret.h"

#include <stdio.h>
#include <string.h>

struct new_key {
    struct call *call;
    char user[LIMIT_USER + 1];
    char name[LIMIT_USER + 1];
    struct access_key created;
    uint8_t hash[SECRET_HASH_BYTES];
};

static void on_stored(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct new_key *key = ctx;

    if (reply == NULL) {
        call_refuse(key->call, error);
    } else {
        console_answer(key->call, 200,
                       json_pack("{s:s, s:s}", "id", key->created.id, "secret",
                                 key->created.secret));
    }
    secret_wipe(key->created.secret, sizeof key->created.secret);
}

static bool is_name(const char *text)
{
    return strlen(text) <= LIMIT_USER && op_queue_name_valid(slice_text(text));
}

/* The token's slices point into the key. */
static bool read_key(struct slice body, struct new_key *key,
                     struct op_token_create *token)
{
    json_t *given = json_read(body, 0, NULL);
    const char *user = "";
    const char *name = "";
    json_int_t expires_at = 0;
    bool valid = json_unpack(given, "{s:s, s:s, s?I}", "user", &user, "name", &name,
                             "expires_at", &expires_at) == 0 &&
                 is_name(user) && is_name(name);

    if (valid) {
        (void)snprintf(key->user, sizeof key->user, "%s", user);
        (void)snprintf(key->name, sizeof key->name, "%s", name);
        token->user = slice_text(key->user);
        token->name = slice_text(key->name);
        token->hash = slice_of(key->hash, sizeof key->hash);
        token->expires_at =
            (struct optional_ms){.set = expires_at != 0, .value = expires_at};
    }
    json_decref(given);
    return valid;
}

static void refuse_seconds(struct call *call, int64_t seconds)
{
    char text[160];

    (void)snprintf(text, sizeof text, "expires_at " UNIT_SECONDS_FORMAT, seconds,
                   seconds);
    console_refuse(call, HF_E_INVALID_ARGUMENT, slice_text(text));
}

void console_key_make(struct call *call, const char *key_secret)
{
    struct op_request request = {.op = OP_TOKEN_CREATE};
    struct op_token_create *token = &request.token_create;
    struct new_key *key = call_alloc(call, sizeof *key);

    if (key == NULL) {
        return;
    }
    if (key_secret[0] == '\0') {
        console_refuse(call, HF_E_UNSUPPORTED,
                       slice_text("this gateway cannot create keys: start it with "
                                  "--key-secret-file"));
    } else if (!read_key(call->http->body, key, token)) {
        console_refuse(
            call, HF_E_INVALID_ARGUMENT,
            slice_text("specify a user and a name: each 1 to 64 letters, digits and "
                       "_ . - : /"));
    } else if (unit_is_seconds(token->expires_at.value)) {
        refuse_seconds(call, token->expires_at.value);
    } else if (!access_key_create(key_secret, token->user, token->name,
                                  &key->created)) {
        console_refuse(call, HF_E_IO,
                       slice_text("cannot get random bytes from the "
                                  "system"));
    } else {
        key->call = call;
        secret_hash(slice_text(key->created.secret), key->hash);
        call_try(call, &request, on_stored, key);
    }
}
