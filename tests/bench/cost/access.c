/* access.c: scenarios for the commands that change users, tokens, grants and sign-ins. */
#include "tests/bench/cost/scene.h"

#define HASH_BYTES 32U

static struct slice new_hash(void)
{
    return scene_long_name(scene.serial++ * 2654435761U, HASH_BYTES);
}

static struct op_request sign_in(struct slice user)
{
    return *REQUEST(SIGN_IN_SET, sign_in_set, .user = user, .hash = new_hash(),
                    .credential = new_hash(), .ttl_ms = LIMIT_SIGN_IN_MS);
}

/* A user with as many sign-ins and tokens as allowed. Each token was created with the one
 * before it, so all of them end with the first. */
static struct slice full_user(uint32_t number, uint32_t grants)
{
    const struct slice user = scene_long_name(number, LIMIT_USER);
    struct slice parent = {0};

    (void)scene_apply(REQUEST(USER_SET, user_set, .user = user));
    for (uint32_t i = 0; i < LIMIT_SIGN_INS_PER_USER; i++) {
        const struct op_request request = sign_in(user);

        (void)scene_apply(&request);
    }
    for (uint32_t i = 0; i < LIMIT_TOKENS_PER_USER; i++) {
        const struct slice hash = new_hash();

        (void)scene_apply(REQUEST(TOKEN_CREATE, token_create, .user = user,
                                  .hash = hash, .name = scene_long_name(i, LIMIT_USER),
                                  .parent = parent));
        parent = hash;
    }
    for (uint32_t i = 0; i < grants; i++) {
        (void)scene_apply(REQUEST(GRANT_SET, grant_set, .user = user,
                                  .rights = RIGHT_SEND,
                                  .scope = scene_long_name(i, LIMIT_SCOPE)));
    }
    return user;
}

static void disable_users(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(
            REQUEST(USER_SET, user_set, .user = full_user(i, 0), .disabled = true));
    }
}

static void remove_users(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(USER_REMOVE, user_remove,
                          .user = full_user(i, LIMIT_GRANTS_PER_USER)));
    }
}

static void limit_users(void)
{
    const struct slice user = full_user(0, 0);

    while (scene_has_room()) {
        scene_add(REQUEST(USER_LIMIT, user_limit, .user = user, .connections = 1));
    }
}

static void replace_first_tokens(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOKEN_CREATE, token_create, .user = full_user(i, 0),
                          .name = scene_long_name(0, LIMIT_USER), .hash = new_hash()));
    }
}

static void revoke_first_tokens(void)
{
    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(TOKEN_REVOKE, token_revoke, .user = full_user(i, 0),
                          .name = scene_long_name(0, LIMIT_USER)));
    }
}

static void change_grants(void)
{
    const struct slice user = full_user(0, LIMIT_GRANTS_PER_USER);

    for (uint32_t i = 0; scene_has_room(); i++) {
        scene_add(REQUEST(GRANT_SET, grant_set, .user = user, .rights = RIGHT_RECEIVE,
                          .scope = scene_long_name(i, LIMIT_SCOPE)));
    }
}

static void sign_in_again(void)
{
    const struct slice user = full_user(0, 0);

    while (scene_has_room()) {
        const struct op_request request = sign_in(user);

        scene_add(&request);
    }
}

const struct scenario access_scenarios[] = {
    {OP_USER_SET, "64 sign-ins", disable_users},
    {OP_USER_REMOVE, "1,000 grants, 100 tokens", remove_users},
    {OP_USER_LIMIT, "one user", limit_users},
    {OP_TOKEN_CREATE, "replaces a chain of 100 tokens", replace_first_tokens},
    {OP_TOKEN_REVOKE, "a chain of 100 tokens", revoke_first_tokens},
    {OP_GRANT_SET, "1,000 grants", change_grants},
    {OP_SIGN_IN_SET, "64 sign-ins", sign_in_again},
    {0},
};
