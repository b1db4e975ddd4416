/* dependents.c: GRANT_DEPENDENTS: list the routes that still move messages for a user who has
 * lost a permission, or is about to. A route is a subscription, a dead-letter setting, a redrive or
 * a push target.
 *
 * Nothing records who set up a route, so the answer follows from the grants that are left. It
 * is the same for routes of every release, and when it is asked again later. A route is listed
 * only if the user may do more at one end than at the other, which is in the scope.
 *
 * A push target is the exception: its other end is outside, so it records who set its URL. It is also
 * the only route that serves a user who is disabled or removed.
 *
 * The search goes through the subscriptions and then the queues, in the order of their keys, so
 * that it can continue after the state has changed. A route that exists throughout is found. */
#include "proto/bytes.h"
#include "proto/push_url.h"
#include "proto/sign_in_secret.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/push/target.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/routing/backfill.h"

/* One step visits at most this many subscriptions or queues. */
#define STEP_ITEMS 1024U

enum phase { BEGIN, SUBSCRIPTIONS, QUEUES, USERS, END };

struct search {
    struct machine *m;
    const struct op_grant_dependents *op;
    struct arena *arena;
    struct op_reply *reply;
};

/* Without a scope, the user loses everything. */
static bool in_scope(const struct search *s, struct slice name)
{
    return s->op->scope.data == NULL || user_scope_covers(s->op->scope, name, false);
}

static uint32_t rights_left(const struct search *s, struct slice name)
{
    const struct op_grant_dependents *op = s->op;

    if (op->scope.data == NULL) {
        return 0;
    }
    return machine_rights_implied(
        op->has_rights && in_scope(s, name)
            ? user_rights_without(s->m, op->user, name, op->scope) | op->rights
            : machine_rights(s->m, op->user, name, false));
}

static bool has_own_push_target(const struct search *s, struct slice queue,
                                struct target *t)
{
    const struct queue *q = queue_find(&s->m->queues, queue);

    return q != NULL && target_get(s->m, q, t) &&
           slice_equal(slice_of(t->user, t->user_len), s->op->user);
}

/* A push target in the scope is listed itself, so the routes that lead to it are not. */
static bool reads_from_scope(const struct search *s, const struct op_dependent *d)
{
    const uint32_t reading = RIGHT_VIEW | RIGHT_RECEIVE;
    const uint32_t lost = reading & ~rights_left(s, d->source);
    struct target t;

    return (rights_left(s, d->target) & lost) != 0 ||
           (lost != 0 && !in_scope(s, d->target) &&
            has_own_push_target(s, d->target, &t));
}

/* Publishers need no permission on a topic's subscribers, so `send` on the source does not count. */
static bool sends_into_scope(const struct search *s, const struct op_dependent *d)
{
    return (rights_left(s, d->target) & RIGHT_SEND) == 0 &&
           (rights_left(s, d->source) & RIGHT_MANAGE) != 0;
}

static bool depends(const struct search *s, const struct op_dependent *d)
{
    if (d->kind == DEPENDENT_DEFAULT_USER) {
        return true;
    }
    if (d->kind == DEPENDENT_PUSH_TARGET) {
        return in_scope(s, d->source) &&
               (rights_left(s, d->source) & RIGHT_MANAGE) == 0;
    }
    return d->target.len > 0 && ((in_scope(s, d->source) && reads_from_scope(s, d)) ||
                                 (in_scope(s, d->target) && sends_into_scope(s, d)));
}

static void consider(const struct search *s, struct op_dependent d)
{
    struct op_grant_dependents_reply *list = &s->reply->grant_dependents;

    if (list->more || !depends(s, &d)) {
        return;
    }
    if (list->count == LIMIT_LIST) {
        list->more = true;
        return;
    }
    if (d.kind == DEPENDENT_DEFAULT_USER) {
        list->dependents[list->count++] = d;
        return;
    }
    d.source.data = arena_copy(s->arena, d.source.data, d.source.len);
    d.target.data = arena_copy(s->arena, d.target.data, d.target.len);
    if (d.source.data == NULL || d.target.data == NULL) {
        s->reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    list->dependents[list->count++] = d;
}

/* A key of `queuesub` is the number of a queue and the name of a topic: see topic.h. */
static void consider_subscription(const struct search *s, struct slice key)
{
    const struct queue *q = queue_find_number(&s->m->queues, bytes_get_u32(key.data));

    if (q != NULL) {
        consider(s, (struct op_dependent){.kind = DEPENDENT_SUBSCRIPTION,
                                          .source = slice_of(key.data + 4, key.len - 4),
                                          .target = slice_of(q->name, q->name_len)});
    }
}

static void consider_redrives(const struct search *s)
{
    struct op_reply all = {.op = OP_REDRIVE_LIST};

    machine_redrive_list(s->m, &(struct op_redrive_list){0}, s->arena, &all);
    if (all.error.status != HF_OK) {
        s->reply->error = all.error;
        return;
    }
    for (uint32_t i = 0; i < all.redrive_list.count; i++) {
        const struct op_redrive_info *r = &all.redrive_list.redrives[i];

        if (r->ended_at == 0 && !r->dry_run) {
            consider(s, (struct op_dependent){.kind = DEPENDENT_REDRIVE,
                                              .source = r->source,
                                              .target = r->target,
                                              .redrive = r->redrive});
        }
    }
}

static void consider_queue(const struct search *s, struct slice name)
{
    const struct queue *q = queue_find(&s->m->queues, name);
    struct push_settings settings;
    struct target t;
    size_t len;

    if (q == NULL) {
        return;
    }
    consider(s, (struct op_dependent){
                    .kind = DEPENDENT_DEAD_LETTER,
                    .source = name,
                    .target = queue_config_text(&q->config, QUEUE_dead_letter)});
    /* A detached group gets the topic's messages all the same. */
    if (group_state_lacks_subscription(q)) {
        const struct queue *history =
            queue_find_number(&s->m->queues, q->backfill.history);

        consider(s, (struct op_dependent){
                        .kind = DEPENDENT_SUBSCRIPTION,
                        .source = slice_of(history->name, history->name_len),
                        .target = name});
    }
    if (!has_own_push_target(s, name, &t)) {
        return;
    }
    target_settings(&t, &settings);
    len = push_url_public_len(slice_text(settings.url));
    len = len < LIMIT_QUEUE_NAME ? len : LIMIT_QUEUE_NAME;
    consider(s, (struct op_dependent){.kind = DEPENDENT_PUSH_TARGET,
                                      .source = name,
                                      .target = slice_of(settings.url, len)});
}

static bool has_proxy_login(const struct search *s, struct slice user)
{
    uint8_t key[USER_KEY_MAX];
    struct user_token token;

    return user_token_find(s->m, user_key(key, user, slice_text(PROXY_LOGIN_TOKEN)),
                           &token);
}

static bool is_address(struct slice user)
{
    return memchr(user.data, ':', user.len) != NULL;
}

/* A person without a user gets the default user of the proxy login, so removing a user can give
 * access. A disabled user may exist only to prevent that. */
static bool may_be_a_persons(const struct search *s)
{
    struct user user;

    return is_address(s->op->user) || has_proxy_login(s, s->op->user) ||
           (user_find(s->m, s->op->user, &user) && user.disabled);
}

/* Only the gateways know their default user. It can be any whose name is not an address. */
static void consider_user(const struct search *s, struct slice name)
{
    const struct op_grant_dependents_reply *list = &s->reply->grant_dependents;
    struct user user;

    if ((list->count == 0 ||
         list->dependents[list->count - 1].kind != DEPENDENT_DEFAULT_USER) &&
        !is_address(name) && !slice_equal(name, s->op->user) &&
        user_find(s->m, name, &user) && has_proxy_login(s, name)) {
        consider(s, (struct op_dependent){.kind = DEPENDENT_DEFAULT_USER});
    }
}

/* Visits the keys of a tree after the last one. Returns whether it has reached the end. */
static bool walk(const struct search *s, struct machine_dependents_search *at,
                 enum store_tree tree,
                 void (*visit)(const struct search *, struct slice))
{
    /* The lowest key after the tree's all-zero sentinel. */
    static const uint8_t first[] = {0, 0, 0, 1};
    const struct slice last = slice_of(at->last, at->last_len);
    struct slice key;
    struct slice value;
    bool more =
        store_seek(s->m->store, tree,
                   last.len > 0 ? last : slice_of(first, sizeof first), &key, &value);

    if (more && slice_equal(key, last)) {
        more = store_next(s->m->store, tree, &key, &value);
    }
    for (uint32_t items = 0; more && items < STEP_ITEMS; items++) {
        if (key.len > sizeof at->last) {
            store_fail(s->m->store, HF_E_CORRUPT);
            return true;
        }
        memcpy(at->last, key.data, key.len);
        at->last_len = key.len;
        visit(s, slice_of(at->last, at->last_len));
        more = store_next(s->m->store, tree, &key, &value);
    }
    return !more;
}

static void begin(const struct search *s)
{
    struct op_grant_dependents_reply *list = &s->reply->grant_dependents;
    struct user user;

    if (s->op->scope.data != NULL ? !op_scope_valid(s->op->scope) : s->op->has_rights) {
        (void)refuse(s->arena, &s->reply->error, HF_E_INVALID_ARGUMENT, "scope",
                     "a scope must be a name, a prefix followed by *, or * alone");
        return;
    }
    if (!user_find(s->m, s->op->user, &user)) {
        (void)refuse(s->arena, &s->reply->error, HF_E_NOT_FOUND, "user",
                     "there is no such user");
        return;
    }
    list->dependents = arena_get(s->arena, LIMIT_LIST * sizeof *list->dependents);
    if (list->dependents == NULL) {
        s->reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    consider_redrives(s);
}

/* Returns whether the phase is complete. */
static bool step(const struct search *s, struct machine_dependents_search *search)
{
    const bool has_scope = s->op->scope.data != NULL;

    switch (search->phase) {
    case BEGIN:
        begin(s);
        return true;
    case SUBSCRIPTIONS:
        return !has_scope || walk(s, search, TREE_QUEUESUB, consider_subscription);
    case QUEUES:
        return walk(s, search, TREE_QNAME, consider_queue);
    default:
        return has_scope || !may_be_a_persons(s) ||
               walk(s, search, TREE_USER, consider_user);
    }
}

bool machine_grant_dependents_step(struct machine *m,
                                   const struct op_grant_dependents *op,
                                   struct machine_dependents_search *search,
                                   struct arena *arena, struct op_reply *reply)
{
    const struct search s = {m, op, arena, reply};

    if (step(&s, search)) {
        search->phase++;
        search->last_len = 0;
    }
    return search->phase == END || reply->error.status != HF_OK ||
           reply->grant_dependents.more;
}

void machine_grant_dependents(struct machine *m, const struct op_grant_dependents *op,
                              struct arena *arena, struct op_reply *reply)
{
    struct machine_dependents_search search = {0};

    while (!machine_grant_dependents_step(m, op, &search, arena, reply)) {
    }
}
