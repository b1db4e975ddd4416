/* remote.c: calls to the cluster in the JSON form of the HTTP API, and what the caller
 * may do there. */
#include "broker/definitions/definitions.h"
#include "broker/json/json_fields.h"
#include "proto/client/client.h"

#include <string.h>

#define PAGE LIMIT_BATCH /* the least that a list allows */

bool remote_ask(struct definitions *d, enum op_code op, json_t *fields,
                struct arena *arena, struct op_reply *reply)
{
    struct op_buffer bytes = {0};
    struct op_request request;
    struct op_error error;
    bool ok = false;

    error.status = api_read_request(fields, op, arena, &request, &error);
    if (error.status != HF_OK) {
        client_error_from_op(&d->error, &error);
    } else if (d->ask(d, &request, &bytes)) {
        const void *copy = arena_copy(arena, bytes.data, bytes.len);

        ok = copy != NULL &&
             op_decode_reply(slice_of(copy, bytes.len), op, arena, reply) == HF_OK;
        if (!ok) {
            (void)client_out_of_memory(&d->error); /* the bytes were decoded before */
        }
    }
    op_buffer_done(&bytes);
    json_decref(fields);
    return ok;
}

json_t *remote_call(struct definitions *d, enum op_code op, json_t *fields)
{
    struct op_reply reply;
    struct arena arena;
    json_t *json = NULL;

    arena_init(&arena, REMOTE_ARENA_BYTES);
    if (remote_ask(d, op, fields, &arena, &reply)) {
        json = api_json_of_reply(&reply);
        if (json == NULL) {
            (void)client_out_of_memory(&d->error);
        }
    }
    arena_done(&arena);
    return json;
}

static bool visit_all(struct definitions *d, json_t *items, remote_item_fn visit,
                      void *ctx)
{
    json_t *item;
    size_t i;

    json_array_foreach(items, i, item)
    {
        if (!visit(d, item, ctx)) {
            return false;
        }
    }
    return true;
}

bool remote_each(struct definitions *d, enum op_code op, json_t *fields,
                 const char *list, const char *key, remote_item_fn visit, void *ctx)
{
    bool more = true;
    bool ok = true;

    json_object_set_new(fields, "limit", json_integer(PAGE));
    while (ok && more) {
        json_t *page = remote_call(d, op, json_incref(fields));
        json_t *items = json_object_get(page, list);
        json_t *last = json_array_get(items, json_array_size(items) - 1);

        ok = page != NULL && visit_all(d, items, visit, ctx);
        more = last != NULL && json_is_true(json_object_get(page, "more"));
        json_object_set(fields, "after", json_object_get(last, key));
        json_decref(page);
    }
    json_decref(fields);
    return ok;
}

static uint32_t rights_of(const json_t *grant)
{
    return (uint32_t)json_integer_value(json_object_get(grant, "rights"));
}

static bool each_in_scope(struct definitions *d, bool topics, const char *scope,
                          remote_item_fn visit)
{
    const char *list = topics ? "topics" : "queue_infos";
    size_t len = strcspn(scope, "*");
    json_t *shown;
    bool ok;

    if (scope[len] == '*') {
        return remote_each(d, topics ? OP_TOPIC_LIST : OP_QUEUE_LIST,
                           json_pack("{s:s%}", "prefix", scope, len), list, "name",
                           visit, NULL);
    }
    shown = remote_call(d, topics ? OP_TOPIC_SHOW : OP_QUEUE_SHOW,
                        json_pack("{s:s}", topics ? "topic" : "queue", scope));
    if (shown == NULL) {
        return d->error.status == (topics ? HF_E_NOT_FOUND : HF_E_QUEUE_NOT_FOUND);
    }
    ok = visit_all(d, json_object_get(shown, list), visit, NULL);
    json_decref(shown);
    return ok;
}

bool remote_each_managed(struct definitions *d, bool topics, remote_item_fn visit)
{
    json_t *grant;
    size_t i;

    if (d->user == NULL) {
        return each_in_scope(d, topics, "*", visit);
    }
    json_array_foreach(d->grants, i, grant)
    {
        if ((rights_of(grant) & RIGHT_MANAGE) != 0 &&
            !each_in_scope(d, topics, definitions_text(grant, "scope"), visit)) {
            return false;
        }
    }
    return true;
}

/* ---- the caller ---- */

bool remote_may(const struct definitions *d, uint32_t right, const char *name)
{
    json_t *grant;
    size_t i;

    json_array_foreach(d->grants, i, grant)
    {
        const char *scope = definitions_text(grant, "scope");
        size_t len = strcspn(scope, "*");

        if ((rights_of(grant) & right) != 0 && strncmp(scope, name, len) == 0 &&
            (scope[len] == '*' || name[len] == '\0')) {
            return true;
        }
    }
    return d->user == NULL;
}

static bool add_own_grant(struct definitions *d, json_t *grant, void *ctx)
{
    uint32_t *rights = ctx;

    *rights |= rights_of(grant);
    json_array_append(d->grants, grant);
    return true;
}

bool remote_learn_caller(struct definitions *d)
{
    bool lists_users = definitions_keep(
        d, remote_call(d, OP_USER_LIST, json_pack("{s:i}", "limit", 1)));
    const char *user = arena_print(&d->arena, "%s", d->login);
    uint32_t rights = 0;

    if (!lists_users && d->error.status != HF_E_ACCESS_DENIED) {
        return false;
    }
    d->grants = definitions_keep(d, json_array());
    /* The name of the root token is not a user name. */
    if (op_queue_name_valid(slice_text(user)) &&
        !remote_each(d, OP_GRANT_LIST, json_pack("{s:s}", "user", user), "grants",
                     "scope", add_own_grant, &rights) &&
        d->error.status != HF_E_NOT_FOUND) {
        return false;
    }
    if (lists_users && (rights & RIGHT_CLUSTER) == 0) {
        return true; /* the root token, or a cluster without authentication */
    }
    d->user = user;
    if ((rights & (RIGHT_MANAGE | RIGHT_CLUSTER)) == 0) {
        (void)client_error(&d->error, HF_E_ACCESS_DENIED,
                           "user %s cannot manage any queue or topic: ask for the "
                           "manage permission",
                           user);
        return false;
    }
    return true;
}

bool remote_fetch(struct definitions *d)
{
    json_t *status;

    if (d->grants == NULL && !remote_learn_caller(d)) {
        return false;
    }
    status = definitions_keep(d, remote_call(d, OP_NODE_STATUS, json_object()));
    if (status == NULL) {
        return false;
    }
    d->level = (uint32_t)json_integer_value(json_object_get(status, "level"));
    for (unsigned k = 0; k < KINDS; k++) {
        if (kinds[k]->fetch != NULL && !kinds[k]->fetch(d)) {
            return false;
        }
    }
    return true;
}
