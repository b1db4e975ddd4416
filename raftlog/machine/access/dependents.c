/* dependents.c: GRANT_DEPENDENTS: the routes for messages that outlast a grant.
 *
 * Nothing records who set up a route, so the answer follows from the grants that are left. It
 * is the same for routes of every release, and when it is asked again later. A route with
 * both ends in the lost scope gives the user no access, and is not listed.
 *
 * A push target is the exception: its other end is outside, so it records who set its URL. */
#include "proto/bytes.h"
#include "proto/push_url.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/push/target.h"
#include "raftlog/rules/refuse.h"

struct search {
    struct machine *m;
    const struct op_grant_dependents *op;
    struct arena *arena;
    struct op_reply *reply;
};

static bool has(const struct search *s, uint32_t right, struct slice name)
{
    return (machine_rights_implied(machine_rights(s->m, s->op->user, name, false)) &
            right) != 0;
}

static bool has_lost(const struct search *s, uint32_t right, struct slice name)
{
    return user_scope_covers(s->op->scope, name, false) && !has(s, right, name);
}

/* Through this route, does the user still send into the scope, or read from it? */
static bool depends(const struct search *s, const struct op_dependent *d)
{
    bool subscribes = d->kind == DEPENDENT_SUBSCRIPTION;

    if (d->kind == DEPENDENT_PUSH_TARGET) {
        return has_lost(s, RIGHT_MANAGE, d->source);
    }
    return (has_lost(s, subscribes ? RIGHT_MANAGE : RIGHT_SEND, d->target) &&
            has(s, RIGHT_MANAGE, d->source)) ||
           (has_lost(s, RIGHT_MANAGE, d->source) &&
            has(s, subscribes ? RIGHT_MANAGE : RIGHT_RECEIVE, d->target));
}

static void consider(const struct search *s, struct op_dependent d)
{
    struct op_grant_dependents_reply *list = &s->reply->grant_dependents;

    if (d.target.len == 0 || list->more || !depends(s, &d)) {
        return;
    }
    if (list->count == LIMIT_LIST) {
        list->more = true;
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
static void consider_subscriptions(const struct search *s)
{
    static const uint8_t first[] = {0, 0, 0, 1};
    struct slice key;
    struct slice value;
    bool more = store_seek(s->m->store, TREE_QUEUESUB, slice_of(first, sizeof first),
                           &key, &value);

    for (; more; more = store_next(s->m->store, TREE_QUEUESUB, &key, &value)) {
        const struct queue *q =
            queue_find_number(&s->m->queues, bytes_get_u32(key.data));

        if (q != NULL) {
            consider(
                s, (struct op_dependent){.kind = DEPENDENT_SUBSCRIPTION,
                                         .source = slice_of(key.data + 4, key.len - 4),
                                         .target = slice_of(q->name, q->name_len)});
        }
    }
}

static void consider_dead_letters(const struct search *s)
{
    for (uint32_t i = 0; i < s->m->queues.count; i++) {
        const struct queue *q = s->m->queues.all[i];

        if ((q->flags & QUEUE_DELETED) == 0) {
            consider(s, (struct op_dependent){.kind = DEPENDENT_DEAD_LETTER,
                                              .source = slice_of(q->name, q->name_len),
                                              .target = queue_config_text(
                                                  &q->config, QUEUE_dead_letter)});
        }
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

static void consider_push_targets(const struct search *s)
{
    for (uint32_t i = 0; i < s->m->queues.count; i++) {
        const struct queue *q = s->m->queues.all[i];
        struct push_settings settings;
        struct target t;
        size_t len;

        if (!target_get(s->m, q, &t) ||
            !slice_equal(slice_of(t.user, t.user_len), s->op->user)) {
            continue;
        }
        target_settings(&t, &settings);
        len = push_url_public_len(slice_text(settings.url));
        len = len < LIMIT_QUEUE_NAME ? len : LIMIT_QUEUE_NAME;
        consider(s, (struct op_dependent){.kind = DEPENDENT_PUSH_TARGET,
                                          .source = slice_of(q->name, q->name_len),
                                          .target = slice_of(settings.url, len)});
    }
}

void machine_grant_dependents(struct machine *m, const struct op_grant_dependents *op,
                              struct arena *arena, struct op_reply *reply)
{
    struct op_grant_dependents_reply *list = &reply->grant_dependents;
    const struct search s = {m, op, arena, reply};
    struct user user;

    if (!op_scope_valid(op->scope)) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "scope",
                     "a scope must be a name, a prefix followed by *, or * alone");
        return;
    }
    if (!user_find(m, op->user, &user)) {
        (void)refuse(arena, &reply->error, HF_E_NOT_FOUND, "user",
                     "there is no such user");
        return;
    }
    list->dependents = arena_get(arena, LIMIT_LIST * sizeof *list->dependents);
    if (list->dependents == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    consider_subscriptions(&s);
    consider_dead_letters(&s);
    consider_redrives(&s);
    consider_push_targets(&s);
}
