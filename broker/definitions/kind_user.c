/* kind_user.c: users and their grants in a file of definitions. Passwords and tokens
 * are never in it, and applying it leaves them as they are. */
#include "broker/definitions/definitions.h"

#include "broker/base/dependent.h"
#include "proto/limits.h"

#include <string.h>

static json_int_t number_of(const json_t *object, const char *key)
{
    return (json_int_t)json_number_value(json_object_get(object, key));
}

static bool is_disabled(const json_t *user)
{
    return json_is_true(json_object_get(user, "disabled"));
}

static json_t *canonical_user(const json_t *given)
{
    json_int_t limit = number_of(given, "limit");

    return json_pack("{s:s, s:o*, s:o*}", "user", definitions_text(given, "user"),
                     "disabled", is_disabled(given) ? json_true() : NULL, "limit",
                     limit != 0 ? json_integer(limit) : NULL);
}

static json_t *canonical_grant(const char *scope, uint32_t rights)
{
    static const char *const names[] = {"send",     "receive", "manage", "cluster",
                                        "schedule", "backup",  "view"};
    json_t *list = json_array();

    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if ((rights & 1u << i) != 0) {
            json_array_append_new(list, json_string(names[i]));
        }
    }
    return json_pack("{s:s, s:o}", "scope", scope, "rights", list);
}

static bool add_grant(struct definitions *d, json_t *item, void *user)
{
    definitions_have(d, KIND_GRANT, definitions_text(user, "user"),
                     canonical_grant(definitions_text(item, "scope"),
                                     (uint32_t)number_of(item, "rights")));
    return true;
}

static bool add_user(struct definitions *d, json_t *item, void *ctx)
{
    (void)ctx;
    definitions_have(d, KIND_USER, NULL, canonical_user(item));
    return remote_each(d, OP_GRANT_LIST,
                       json_pack("{s:s}", "user", definitions_text(item, "user")),
                       "grants", "scope", add_grant, item);
}

static bool fetch_users(struct definitions *d)
{
    return !remote_may(d, RIGHT_CLUSTER, "*") ||
           remote_each(d, OP_USER_LIST, json_object(), "users", "user", add_user, NULL);
}

static bool is_caller(const struct definitions *d, const char *user)
{
    return d->user != NULL && strcmp(d->user, user) == 0;
}

static void reject_lockout(struct definitions *d, const struct change *c)
{
    object_problem(
        d, &c->object, NULL,
        "this would lock out user %s, who applies the file: apply it as another user",
        d->user);
}

/* ---- dependents ---- */

/* The reply is in the arena. False: d->error says why. */
static bool list_dependents(struct definitions *d, const struct op_request *change,
                            struct op_reply *reply)
{
    const struct op_grant_dependents query = dependent_query(change);
    json_t *fields =
        json_pack("{s:s%}", "user", query.user.data, (size_t)query.user.len);

    if (query.has_rights) {
        json_object_set_new(
            fields, "scope",
            json_stringn((const char *)query.scope.data, query.scope.len));
        json_object_set_new(fields, "rights", json_integer(query.rights));
    }
    if (!remote_ask(d, OP_GRANT_DEPENDENTS, fields, &d->arena, reply)) {
        return false;
    }
    dependent_narrow(change, &reply->grant_dependents);
    return true;
}

void user_report_dependents(struct definitions *d, const struct object *o,
                            enum op_code op, json_t *fields)
{
    const struct hf_error rejection = d->error;
    char text[DEPENDENT_TEXT_BYTES];
    struct op_request change;
    struct op_reply reply;

    object_problem(d, o, NULL, "%s", rejection.sentence);
    if (object_check(d, o, op, json_incref(fields), &change) &&
        list_dependents(d, &change, &reply)) {
        for (uint32_t i = 0; i < reply.grant_dependents.count; i++) {
            object_problem(
                d, o, NULL, "still active: %s",
                dependent_describe(&reply.grant_dependents.dependents[i], text));
        }
    }
    d->error = rejection;
}

static bool is_in_file(struct definitions *d, const struct op_dependent *one)
{
    const char *source =
        arena_print(&d->arena, "%.*s", (int)one->source.len, one->source.data);
    const char *id = arena_print(&d->arena, "%s %.*s", source, (int)one->target.len,
                                 one->target.data);
    json_t *queue = json_object_get(d->entries[KIND_QUEUE], source);
    const char *dead_letter =
        definitions_text(json_object_get(queue, "attributes"), "dead_letter");

    switch (one->kind) {
    case DEPENDENT_SUBSCRIPTION:
        return json_object_get(d->entries[KIND_SUBSCRIPTION], id) != NULL;
    case DEPENDENT_DEAD_LETTER:
        return slice_equal(slice_text(dead_letter), one->target);
    case DEPENDENT_PUSH_TARGET:
        return json_object_get(d->entries[KIND_PUSH], source) != NULL;
    default:
        return false;
    }
}

bool user_check_removal(struct definitions *d, const struct object *o, enum op_code op,
                        json_t *fields)
{
    char text[DEPENDENT_TEXT_BYTES];
    struct op_request change;
    struct op_reply reply;

    if (json_integer_value(json_object_get(fields, "on_dependents")) !=
            ON_DEPENDENTS_REMOVE ||
        !object_check(d, o, op, json_incref(fields), &change) ||
        (op == OP_USER_SET && !change.user_set.disabled)) {
        return true;
    }
    if (!list_dependents(d, &change, &reply)) {
        return false;
    }
    for (uint32_t i = 0; i < reply.grant_dependents.count; i++) {
        const struct op_dependent *one = &reply.grant_dependents.dependents[i];

        if (is_in_file(d, one)) {
            object_problem(d, o, NULL,
                           "take this out of the file, or its next run would set it up "
                           "again: %s",
                           dependent_describe(one, text));
            json_object_del(fields, "on_dependents");
        }
    }
    return true;
}

/* Add a request that may end a user's access; takes the fields. */
static void add_with_choice(struct definitions *d, struct change *c, enum op_code op,
                            json_t *fields)
{
    if (d->on_dependents != 0) {
        json_object_set_new(fields, "on_dependents", json_integer(d->on_dependents));
    }
    change_add(d, c, op, fields);
}

/* A disable that has failed for its push targets has still disabled the user. So these count as a
 * difference, or the next run would succeed without a choice. */
static void note_push_targets(struct definitions *d, const struct object *o,
                              json_t *have)
{
    const struct op_request disable = {.op = OP_USER_SET,
                                       .user_set.user = slice_text(o->id)};
    struct op_reply reply;

    if (d->level < LEVEL_DEPENDENTS || d->keep_existing ||
        d->on_dependents == ON_DEPENDENTS_KEEP) {
        return;
    }
    if (!list_dependents(d, &disable, &reply)) {
        object_problem(d, o, NULL, "%s", d->error.sentence);
    } else if (reply.grant_dependents.count > 0) {
        json_object_set_new(have, "push_targets",
                            json_integer(reply.grant_dependents.count));
    }
}

/* ---- users ---- */

/* A file that does not mention `disabled` must not let a user in again. */
static json_t *wanted_user(struct definitions *d, const struct object *o)
{
    json_t *have = json_object_get(d->have[KIND_USER], o->id);
    json_t *want = definitions_keep(d, canonical_user(o->entry));

    if (is_disabled(have) && is_disabled(o->entry)) {
        note_push_targets(d, o, have);
    } else if (is_disabled(have) &&
               !json_is_false(json_object_get(o->entry, "disabled"))) {
        json_object_set_new(want, "disabled", json_true());
    }
    return want;
}

static json_t *read_user(struct definitions *d, const struct object *o)
{
    json_t *limit = json_object_get(o->entry, "limit");
    struct op_request request;

    if (!object_check(d, o, OP_USER_SET,
                      json_pack("{s:s, s:O*}", "user", o->id, "disabled",
                                json_object_get(o->entry, "disabled")),
                      &request) ||
        (limit != NULL && !json_is_null(limit) &&
         !object_check(d, o, OP_USER_LIMIT,
                       json_pack("{s:s, s:O}", "user", o->id, "limit", limit),
                       &request))) {
        return NULL;
    }
    if (!remote_may(d, RIGHT_CLUSTER, "*")) {
        object_needs(d, o, RIGHT_CLUSTER, "*");
        return NULL;
    }
    if (json_array_size(json_object_get(o->entry, "grants")) > LIMIT_GRANTS_PER_USER) {
        return object_problem(d, o, "grants", "a user can have at most %u grants",
                              LIMIT_GRANTS_PER_USER);
    }
    return wanted_user(d, o);
}

static void plan_user(struct definitions *d, struct change *c)
{
    const char *name = c->object.id;

    if (is_caller(d, name) && (c->after == NULL || is_disabled(c->after))) {
        reject_lockout(d, c);
    }
    if (c->after == NULL) {
        c->step = STEP_USER_DELETE;
        add_with_choice(d, c, OP_USER_REMOVE, json_pack("{s:s}", "user", name));
        return;
    }
    c->step = STEP_USER;
    if (c->before == NULL || is_disabled(c->before) != is_disabled(c->after) ||
        json_object_get(c->before, "push_targets") != NULL) {
        add_with_choice(
            d, c, OP_USER_SET,
            json_pack("{s:s, s:b}", "user", name, "disabled", is_disabled(c->after)));
    }
    if (number_of(c->before, "limit") != number_of(c->after, "limit")) {
        change_add(d, c, OP_USER_LIMIT,
                   json_pack("{s:s, s:I}", "user", name, "limit",
                             number_of(c->after, "limit")));
    }
}

static json_t *write_user(struct definitions *d, const char *id, json_t *value)
{
    (void)id;
    return d->with_users ? value : NULL;
}

/* Users have no prefix, and an export without users has an empty array. */
static bool covers_user(struct definitions *d, const char *id, json_t *value)
{
    (void)id;
    (void)value;
    return d->prefix[0] == '\0' && json_object_size(d->entries[KIND_USER]) > 0;
}

const struct kind kind_user = {
    .name = "user",
    .section = "users",
    .keys = {"user"},
    .fields = "user, grants, disabled, limit",
    .fetch = fetch_users,
    .read = read_user,
    .plan = plan_user,
    .write = write_user,
    .covers = covers_user,
};

/* ---- grants ---- */

/* Gives the fields of GRANT_SET. */
static json_t *grant_fields(const char *user, json_t *grant)
{
    json_t *fields = json_copy(grant);

    json_object_set_new(fields, "user", json_string(user));
    return fields;
}

static json_t *read_grant(struct definitions *d, const struct object *o)
{
    struct op_request request;

    if (!object_check(d, o, OP_GRANT_SET, grant_fields(o->parent, o->entry),
                      &request)) {
        return NULL;
    }
    if (request.grant_set.rights == 0) {
        return object_problem(
            d, o, "rights",
            "rights is empty: to revoke a grant, remove it and use --prune");
    }
    return definitions_keep(d, canonical_grant(definitions_text(o->entry, "scope"),
                                               request.grant_set.rights));
}

static bool has_right(const json_t *grant, const char *name)
{
    json_t *right;
    size_t i;

    json_array_foreach(json_object_get(grant, "rights"), i, right)
    {
        if (slice_equal(slice_text(json_string_value(right)), slice_text(name))) {
            return true;
        }
    }
    return false;
}

/* Only such a grant passes on the choice, which would otherwise remove the routes of any other. */
static bool loses_a_right(const struct change *c)
{
    json_t *right;
    size_t i;

    json_array_foreach(json_object_get(c->before, "rights"), i, right)
    {
        if (!has_right(c->after, json_string_value(right))) {
            return true;
        }
    }
    return false;
}

static void plan_grant(struct definitions *d, struct change *c)
{
    const char *user = c->object.parent;

    if (is_caller(d, user) && has_right(c->before, "cluster") &&
        !has_right(c->after, "cluster")) {
        reject_lockout(d, c);
    }
    /* Removing the user takes all its grants at once, and asks about the dependents of that. */
    if (!definitions_will_have(d, KIND_USER, user)) {
        c->step = STEP_USER_DELETE;
        c->rank = 1;
        return;
    }
    c->step = STEP_GRANT;
    /* New grants come first, so that one that replaces another leaves no gap. */
    c->rank = c->before == NULL ? 0 : c->after != NULL ? 1 : 2;
    (loses_a_right(c) ? add_with_choice : change_add)(
        d, c, OP_GRANT_SET,
        c->after != NULL
            ? grant_fields(user, c->after)
            : json_pack("{s:s, s:s, s:i}", "user", user, "scope",
                        definitions_text(c->before, "scope"), "rights", 0));
}

const struct kind kind_grant = {
    .name = "grant",
    .section = "grants",
    .parent = &kind_user,
    .keys = {"scope"},
    .fields = "scope, rights",
    .read = read_grant,
    .plan = plan_grant,
};
