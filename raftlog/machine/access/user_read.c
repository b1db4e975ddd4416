/* user_read.c: who somebody is, what it may do, and the lists of users, tokens and
 * grants. */
#include "proto/bytes.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/access/user.h"

uint64_t machine_users_changed(const struct machine *m)
{
    return m->users_changed;
}

bool machine_find_user(struct machine *m, struct slice name, struct machine_user *out)
{
    struct user user;

    if (!user_find(m, name, &user)) {
        return false;
    }
    *out = (struct machine_user){
        .number = user.number,
        .password = user.password,
        .disabled = user.disabled,
        .connections_max = user.connections_max,
        .iterations = user.iterations,
        .salt_len = user.salt_len,
    };
    memcpy(out->stored_key, user.stored_key, USER_HASH_BYTES);
    memcpy(out->server_key, user.server_key, USER_HASH_BYTES);
    memcpy(out->salt, user.salt, user.salt_len);
    return true;
}

bool machine_find_token(struct machine *m, const uint8_t hash[32],
                        struct machine_token *out)
{
    struct user_token token;
    struct user user;
    struct slice key;
    struct slice value;
    const uint8_t *end;

    if (!store_get(m->store, TREE_THASH, slice_of(hash, USER_HASH_BYTES), &key)) {
        return false;
    }
    end = memchr(key.data, 0, key.len);
    if (end == NULL || end - key.data > LIMIT_USER ||
        key.data + key.len - end - 1 > LIMIT_USER) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    out->user_len = (uint32_t)(end - key.data);
    memcpy(out->user, key.data, out->user_len);
    out->name_len = key.len - out->user_len - 1;
    memcpy(out->name, end + 1, out->name_len);
    if (!store_get(m->store, TREE_TOKEN, key, &value) ||
        user_token_decode(value, &token) != HF_OK ||
        !user_find(m, slice_of(out->user, out->user_len), &user)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    out->number = token.number;
    out->expires_ms = date_offset_unpin(m, token.pinned_expiry_ms);
    out->user_number = user.number;
    out->disabled = user.disabled;
    return true;
}

bool user_scope_covers(struct slice scope, struct slice name, bool beginning)
{
    if (scope.len > 0 && scope.data[scope.len - 1] == '*') {
        return name.len >= scope.len - 1 &&
               (scope.len == 1 || memcmp(name.data, scope.data, scope.len - 1) == 0);
    }
    return !beginning && slice_equal(scope, name);
}

/* The rights from the scopes that end with a star and cover the name. `*shortest` becomes the
 * length of the shortest one without its star. Each lookup skips to the next place at which a
 * scope branches off the name, so the number of grants hardly matters. The scope `ignored` does not
 * count. */
static uint32_t rights_by_prefix(struct machine *m, struct slice user, struct slice name,
                                 struct slice ignored, uint32_t *shortest)
{
    uint8_t pattern[LIMIT_SCOPE];
    uint8_t from[USER_KEY_MAX];
    uint32_t rights = 0;

    for (uint32_t len = 0; len <= name.len && len < LIMIT_SCOPE;) {
        uint32_t common = 0;
        struct slice scope;
        struct slice key;
        struct slice value;

        if (len > 0) {
            memcpy(pattern, name.data, len);
        }
        pattern[len] = '*';
        if (!store_seek(m->store, TREE_GRANT, user_key(from, user, slice_of(pattern, len + 1)),
                        &key, &value) ||
            !user_key_of(key, user, &scope)) {
            break;
        }
        while (common < name.len && common < scope.len && scope.data[common] != '*' &&
               scope.data[common] == name.data[common]) {
            common++;
        }
        if (common < len) {
            break;
        }
        if (common + 1 == scope.len && scope.data[common] == '*' &&
            !slice_equal(scope, ignored)) {
            *shortest = rights == 0 ? common : *shortest;
            rights |= bytes_get_u32(value.data);
        }
        /* A scope without a star sorts just before the same one with it. */
        len = common < scope.len ? common + 1 : common;
    }
    return rights;
}

uint32_t machine_rights(struct machine *m, struct slice user, struct slice name,
                        bool beginning)
{
    uint32_t shortest = 0;
    const uint32_t rights = rights_by_prefix(m, user, name, (struct slice){0}, &shortest);

    return beginning || name.len == 0 ? rights : rights | machine_grant(m, user, name);
}

uint32_t user_rights_without(struct machine *m, struct slice user, struct slice name,
                             struct slice scope)
{
    uint32_t shortest = 0;
    const uint32_t rights = rights_by_prefix(m, user, name, scope, &shortest);

    return slice_equal(name, scope) ? rights : rights | machine_grant(m, user, name);
}

uint32_t machine_grant(struct machine *m, struct slice user, struct slice scope)
{
    uint8_t key[USER_KEY_MAX];
    struct slice value;

    return scope.len <= LIMIT_SCOPE &&
                   store_get(m->store, TREE_GRANT, user_key(key, user, scope), &value)
               ? bytes_get_u32(value.data)
               : 0;
}

bool machine_only_views(struct machine *m, struct slice user)
{
    uint8_t from[USER_KEY_MAX];
    struct slice scope;
    struct slice key;
    struct slice value;
    bool views = false;
    bool more = store_seek(m->store, TREE_GRANT, user_key(from, user, slice_of("", 0)), &key, &value);

    while (more && user_key_of(key, user, &scope)) {
        if (bytes_get_u32(value.data) != RIGHT_VIEW) {
            return false;
        }
        views = true;
        more = store_next(m->store, TREE_GRANT, &key, &value);
    }
    return views;
}

/* The first of the user's scopes that is not before `name`, without its star. A star sorts
 * before every character of a name, so scopes are in the order of the names they cover. */
static bool scope_from(struct machine *m, struct slice user, struct slice name,
                       struct slice *out)
{
    uint8_t from[USER_KEY_MAX];
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_GRANT, user_key(from, user, name), &key, &value) ||
        !user_key_of(key, user, out)) {
        return false;
    }
    out->len -= out->data[out->len - 1] == '*';
    return out->len <= LIMIT_SCOPE;
}

bool machine_grants_reach(struct machine *m, struct slice user, struct slice prefix)
{
    struct slice scope;

    return machine_rights(m, user, prefix, true) != 0 ||
           (scope_from(m, user, prefix, &scope) && scope.len >= prefix.len &&
            (prefix.len == 0 || memcmp(scope.data, prefix.data, prefix.len) == 0));
}

bool machine_view_sees(struct machine *m, struct machine_view *view, struct slice name)
{
    struct slice until = {0};
    uint32_t shortest = 0;

    if (slice_compare(name, slice_of(view->until, view->until_len)) < 0) {
        return view->sees;
    }
    view->sees = rights_by_prefix(m, view->user, name, (struct slice){0}, &shortest) != 0;
    if (view->sees) {
        until = slice_of(name.data, shortest);
    } else if (machine_grant(m, view->user, name) != 0) {
        return true;
    } else if (scope_from(m, view->user, name, &until)) {
        memcpy(view->until, until.data, until.len);
        view->until_len = until.len;
        return false;
    } else {
        until.len = 0;
    }
    if (until.len > 0) {
        memcpy(view->until, until.data, until.len);
    }
    view->until[until.len] = 0xff; /* greater than every character of a name */
    view->until_len = until.len + 1;
    return view->sees;
}

bool user_sees(struct machine *m, struct slice viewer, struct slice name)
{
    return viewer.data == NULL || machine_rights(m, viewer, name, false) != 0;
}

bool user_skip_unseen(struct machine *m, struct slice viewer, struct slice name,
                      uint8_t room[LIMIT_SCOPE + 1], struct slice *after)
{
    struct slice scope;

    if (!scope_from(m, viewer, name, &scope) || scope.len == 0) {
        return false;
    }
    memcpy(room, scope.data, scope.len);
    room[scope.len - 1]--;
    room[scope.len] = 0xff; /* greater than every character of a name */
    *after = slice_of(room, scope.len + 1);
    return true;
}

/* ---- tokens that expire ---- */

/* Fill in the name and expiry of the user's token that expires next. False: none will. */
static bool find_expiring_token(struct machine *m, struct slice user, int64_t now_ms,
                                struct machine_token *out)
{
    uint8_t from[USER_KEY_MAX];
    struct user_token token;
    struct slice name;
    struct slice key;
    struct slice value;
    bool more = store_seek(m->store, TREE_TOKEN, user_key(from, user, slice_of("", 0)), &key, &value);

    out->expires_ms = 0;
    while (more && user_key_of(key, user, &name)) {
        const int64_t expires_ms = user_token_decode(value, &token) == HF_OK
                                       ? date_offset_unpin(m, token.pinned_expiry_ms)
                                       : 0;

        if (name.len <= LIMIT_USER && expires_ms > now_ms &&
            (out->expires_ms == 0 || expires_ms < out->expires_ms)) {
            out->expires_ms = expires_ms;
            out->name_len = name.len;
            memcpy(out->name, name.data, name.len);
        }
        more = store_next(m->store, TREE_TOKEN, &key, &value);
    }
    return out->expires_ms != 0;
}

void machine_each_expiring_token(struct machine *m, int64_t now_ms, machine_expiry_fn report,
                                 void *ctx)
{
    const uint8_t first[1] = {1}; /* behind the sentinel */
    struct machine_token token = {0};
    struct user user;
    struct slice name;
    struct slice value;

    for (bool more = store_seek(m->store, TREE_USER, slice_of(first, 1), &name, &value); more;
         more = store_next(m->store, TREE_USER, &name, &value)) {
        if (user_decode(value, &user) != HF_OK || user.disabled || name.len > LIMIT_USER) {
            continue;
        }
        token.user_len = name.len;
        memcpy(token.user, name.data, name.len);
        if (find_expiring_token(m, slice_of(token.user, token.user_len), now_ms, &token)) {
            report(ctx, &token);
        }
    }
}

/* ---- lists ---- */

/* A page of what is under `from`: `each` takes one, or says where the list ends. */
struct page {
    struct machine *m;
    enum store_tree tree;
    struct slice user; /* absent: a list of users */
    struct arena *arena;
    struct op_reply *reply;
    uint32_t limit;
    uint32_t count;
    bool more;
};

static bool page_one(struct page *p, struct slice name, struct slice value)
{
    struct slice own =
        slice_of(arena_copy(p->arena, name.data, name.len), name.len);
    struct user user;
    struct user_token token;

    if (own.data == NULL) {
        p->reply->error.status = HF_E_MEMORY_LOW;
        return false;
    }
    switch (p->tree) {
    case TREE_USER:
        if (user_decode(value, &user) != HF_OK) {
            break;
        }
        p->reply->user_list.users[p->count] =
            (struct op_user_info){.user = own,
                                  .password = user.password != 0,
                                  .connections_max = user.connections_max,
                                  .disabled = user.disabled,
                                  .created_at = user.created_ms};
        return true;
    case TREE_TOKEN:
        if (user_token_decode(value, &token) != HF_OK) {
            break;
        }
        p->reply->token_list.tokens[p->count] =
            (struct op_token_info){.name = own,
                                   .created_at = token.created_ms,
                                   .expires_at = date_offset_unpin(p->m, token.pinned_expiry_ms)};
        return true;
    default:
        p->reply->grant_list.grants[p->count] =
            (struct op_grant_info){.scope = own, .rights = bytes_get_u32(value.data)};
        return true;
    }
    store_fail(p->m->store, HF_E_CORRUPT);
    return false;
}

static void page_read(struct page *p, struct slice after)
{
    uint8_t room[USER_KEY_MAX];
    uint8_t first[1] = {1}; /* behind the sentinel */
    struct slice from = after;
    struct slice name;
    struct slice key;
    struct slice value;
    bool more;

    if (p->user.data != NULL) {
        from = user_key(room, p->user, after);
    } else if (after.len == 0) {
        from = slice_of(first, 1);
    }
    more = store_seek(p->m->store, p->tree, from, &key, &value);
    if (more && after.len > 0 && slice_equal(key, from)) {
        more = store_next(p->m->store, p->tree, &key, &value);
    }
    while (more) {
        name = key;
        if (p->user.data != NULL && !user_key_of(key, p->user, &name)) {
            return;
        }
        if (p->count == p->limit) {
            p->more = true;
            return;
        }
        if (!page_one(p, name, value)) {
            return;
        }
        p->count++;
        more = store_next(p->m->store, p->tree, &key, &value);
    }
}

static bool page_of_user(struct page *p)
{
    struct user user;

    if (user_find(p->m, p->user, &user)) {
        return true;
    }
    p->reply->error.status = HF_E_NOT_FOUND;
    p->reply->error.element = slice_text("user");
    return false;
}

void machine_user_list(struct machine *m, const struct op_user_list *op, int64_t now_ms,
                       struct arena *arena, struct op_reply *reply)
{
    struct op_user_list_reply *list = &reply->user_list;
    struct page page = {
        .m = m, .tree = TREE_USER, .arena = arena, .reply = reply, .limit = op->limit};

    list->users = arena_get(arena, op->limit * sizeof *list->users);
    if (list->users == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    page_read(&page, op->after);
    list->count = page.count;
    list->more = page.more;
    for (uint32_t i = 0; i < list->count; i++) {
        struct machine_token token;

        if (find_expiring_token(m, list->users[i].user, now_ms, &token)) {
            list->users[i].token_expires_at = token.expires_ms;
        }
    }
}

void machine_token_list(struct machine *m, const struct op_token_list *op,
                        struct arena *arena, struct op_reply *reply)
{
    struct op_token_list_reply *list = &reply->token_list;
    struct page page = {.m = m,
                        .tree = TREE_TOKEN,
                        .user = op->user,
                        .arena = arena,
                        .reply = reply,
                        .limit = op->limit};

    list->tokens = arena_get(arena, op->limit * sizeof *list->tokens);
    if (list->tokens == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
    } else if (page_of_user(&page)) {
        page_read(&page, op->after);
        list->count = page.count;
        list->more = page.more;
    }
}

void machine_grant_list(struct machine *m, const struct op_grant_list *op,
                        struct arena *arena, struct op_reply *reply)
{
    struct op_grant_list_reply *list = &reply->grant_list;
    struct page page = {.m = m,
                        .tree = TREE_GRANT,
                        .user = op->user,
                        .arena = arena,
                        .reply = reply,
                        .limit = op->limit};

    list->grants = arena_get(arena, op->limit * sizeof *list->grants);
    if (list->grants == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
    } else if (page_of_user(&page)) {
        page_read(&page, op->after);
        list->count = page.count;
        list->more = page.more;
    }
}
