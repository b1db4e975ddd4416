/* user.h: who may do what: users, their tokens and grants.
 *
 * `user`, key name:
 *     0  u8 version = 1    1  u8 flags: 1 disabled, 2 has a password
 *     2  u16 limit of connections (0 = none of its own, and before level 2)
 *     4  u32 iterations    8  u64 number    16  u64 number of the password (0 = none)
 *    24  i64 created      32  u32 tokens    36  u32 grants
 *    40  32 bytes StoredKey    72  32 bytes ServerKey    104  the salt, to the end
 * `token`, key user, 0, name:
 *     0  u8 version = 1    1  u56 number of the parent (0 = none, and before level 4)
 *     8  u64 number    16  i64 created
 *    24  i64 expires (0 = never), pinned to its date (date_offset.h)
 *    32  32 bytes SHA-256 of the token
 * `thash`, key SHA-256 of a token: its key in `token`
 * `grant`, key user, 0, scope: u32 sum of enum right
 * `meta`, key 'U': u32 users, u64 next number.
 *
 * A number is given once, to a user, a password or a token: whoever proved to be
 * somebody is that one only as long as the number stands (a user that was removed and
 * created again is another).
 *
 * A token's parent is the token of the same user with which it was created. A token is
 * removed when its parent is removed or replaced.
 *
 * I21: `token` and `thash` mirror each other; each token and grant is of a user that is
 *      there and counts it. */
#ifndef HF_RAFTLOG_USER_H
#define HF_RAFTLOG_USER_H

#include "raftlog/machine/apply.h"

#define USER_RECORD_BYTES  104u /* and the salt */
#define TOKEN_RECORD_BYTES 64u
#define USER_HASH_BYTES    32u
#define USER_KEY_MAX       (LIMIT_USER + 1 + LIMIT_SCOPE)

struct user {
    bool disabled;
    uint16_t connections_max;
    uint32_t iterations;
    uint64_t number;
    uint64_t password; /* its number; 0 = none */
    int64_t created_ms;
    uint32_t tokens;
    uint32_t grants;
    uint8_t stored_key[USER_HASH_BYTES];
    uint8_t server_key[USER_HASH_BYTES];
    uint8_t salt[LIMIT_SALT];
    uint32_t salt_len;
};

struct user_token {
    uint64_t number;
    uint64_t parent;
    int64_t created_ms;
    int64_t pinned_expiry_ms;
    uint8_t hash[USER_HASH_BYTES];
};

int user_decode(struct slice value, struct user *out);
int user_token_decode(struct slice value, struct user_token *out);
bool user_find(struct machine *m, struct slice name, struct user *out);
/* By its key in `token`. */
bool user_token_find(struct machine *m, struct slice key, struct user_token *out);
/* How many there are. */
uint32_t user_count(struct machine *m);

/* A key of `token` and `grant`; `rest` may be empty: where those of the user begin. */
struct slice user_key(uint8_t key[USER_KEY_MAX], struct slice user, struct slice rest);
/* Is it one of the user's? Then `rest` is what follows. */
bool user_key_of(struct slice key, struct slice user, struct slice *rest);

/* Is `name` within the scope? `beginning`: are all names that begin with it? */
bool user_scope_covers(struct slice scope, struct slice name, bool beginning);

/* The sum of enum right that the user has for a name through all grants but the one on `scope`. */
uint32_t user_rights_without(struct machine *m, struct slice user, struct slice name,
                             struct slice scope);

/* ---- lists for a viewer: a user's name, or absent for one who sees everything ---- */

bool user_sees(struct machine *m, struct slice viewer, struct slice name);
/* The viewer does not see `name`. Set *after, in `room`, to a key that is just before the
 * next name that it can see. False: it sees no later name. */
bool user_skip_unseen(struct machine *m, struct slice viewer, struct slice name,
                      uint8_t room[LIMIT_SCOPE + 1], struct slice *after);

#endif
