/* audit.c: what is longer than AUDIT_CHANGE is cut: the line is for people. */
#include "broker/daemon/request/audit.h"

#include "proto/pack.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct words {
    char *out;
    size_t len;
};

static void put_bytes(struct words *w, struct slice bytes)
{
    for (uint32_t i = 0; i < bytes.len && w->len + 1 < AUDIT_CHANGE; i++) {
        uint8_t c = bytes.data[i];

        w->out[w->len++] = c > ' ' && c < 0x7f ? (char)c : '?';
    }
    w->out[w->len] = '\0';
}

static void put(struct words *w, const char *text)
{
    put_bytes(w, slice_text(text));
}

/* One of several. */
static void next(struct words *w, const char *text)
{
    if (w->len > 0 && w->out[w->len - 1] != ':') {
        put(w, ",");
    }
    put(w, text);
}

static void put_scalar(struct words *w, const struct pack_scalar *s)
{
    char number[32];

    switch (s->type) {
    case PACK_BOOL:
        put(w, s->boolean ? "true" : "false");
        break;
    case PACK_INT:
        (void)snprintf(number, sizeof number, "%" PRId64, (int64_t)s->number.value);
        put(w, number);
        break;
    case PACK_TEXT:
        put_bytes(w, s->bytes);
        break;
    default:
        break; /* nil: the default */
    }
}

static void put_attributes(struct words *w, struct slice attributes)
{
    struct pack_reader r;
    struct slice name;
    struct pack_scalar value;
    uint32_t count;

    pack_reader_init(&r, attributes);
    if (attributes.data == NULL || pack_read_map(&r, &count) != HF_OK) {
        return; /* what is malformed is refused */
    }
    for (uint32_t i = 0; i < count && pack_read_bytes(&r, &name) == HF_OK &&
                         pack_read_scalar(&r, &value) == HF_OK;
         i++) {
        next(w, "");
        put_bytes(w, name);
        put(w, "=");
        put_scalar(w, &value);
    }
}

static void put_grant(struct words *w, const struct op_grant_set *grant)
{
    static const char *const names[] = {"send", "receive", "manage", "cluster"};

    put_bytes(w, grant->scope);
    put(w, ":");
    for (unsigned i = 0; i < 4; i++) {
        if ((grant->rights >> i & 1u) != 0) {
            next(w, names[i]);
        }
    }
    if (grant->rights == 0) {
        put(w, "none");
    }
}

static void put_user(struct words *w, const struct op_user_set *user)
{
    next(w, user->disabled ? "disabled" : "enabled");
    if (user->stored_key.data != NULL) {
        next(w, "password");
    }
}

static void put_limit(struct words *w, uint32_t limit)
{
    next(w, "limit=");
    put_scalar(w, &(struct pack_scalar){.type = PACK_INT, .number.value = limit});
}

void audit_change(const struct op_request *r, char out[AUDIT_CHANGE])
{
    static const char *const pauses[] = {"resume", "receive", "send", "both"};
    struct words w = {.out = out};

    out[0] = '\0';
    switch (r->op) {
    case OP_QUEUE_CREATE:
        put_attributes(&w, r->queue_create.attributes);
        break;
    case OP_QUEUE_SET:
        put_attributes(&w, r->queue_set.attributes);
        break;
    case OP_POLICY_SET:
        put_attributes(&w, r->policy_set.attributes);
        put_limit(&w, r->policy_set.queues_max);
        if (r->policy_set.override || r->policy_set.existing) {
            next(&w, r->policy_set.override ? "override" : "existing");
        }
        break;
    case OP_USER_LIMIT:
        put_limit(&w, r->user_limit.connections);
        break;
    case OP_PAUSE:
        put(&w, pauses[r->pause.mode & 3u]);
        break;
    case OP_USER_SET:
        put_user(&w, &r->user_set);
        break;
    case OP_GRANT_SET:
        put_grant(&w, &r->grant_set);
        break;
    case OP_TOKEN_CREATE:
        put_bytes(&w, r->token_create.name);
        break;
    case OP_TOKEN_REVOKE:
        put_bytes(&w, r->token_revoke.name);
        break;
    case OP_TOPIC_SUBSCRIBE:
        put_bytes(&w, r->topic_subscribe.queue);
        break;
    case OP_TOPIC_UNSUBSCRIBE:
        put_bytes(&w, r->topic_unsubscribe.queue);
        break;
    case OP_RECUR_SET:
        put_bytes(&w, r->recur_set.key);
        break;
    case OP_RECUR_REMOVE:
        put_bytes(&w, r->recur_remove.key);
        break;
    case OP_REDRIVE_START:
        put_bytes(&w, r->redrive_start.target);
        break;
    case OP_RECLAIM:
        put_bytes(&w, r->reclaim.consumer);
        break;
    default:
        break;
    }
}

bool audit_goes_on(const struct op_request *r)
{
    return (r->op == OP_QUEUE_PURGE && r->queue_purge.cursor.len > 0) ||
           (r->op == OP_RECLAIM && r->reclaim.cursor.len > 0);
}
