/* access.c: see access.h. An operation that has no row here is refused to everybody: a
 * new one is closed until somebody has thought about it. */
#include "broker/daemon/request/access.h"

#include "proto/pack.h"

#include <stdarg.h>
#include <stdio.h>

/* What an operation needs: a sum of enum right, of which one is enough, and of these. */
enum {
    ANYBODY = RIGHTS_ALL + 1, /* nothing; content_needs may say more */
    SELF = ANYBODY << 1,      /* nothing when the name is the user's own */
    PREFIX = ANYBODY << 2,    /* any right, but for all names that begin so */
    OR_ALL = ANYBODY << 3,    /* without a name, any right for all names */
    ADMIN = ANYBODY << 4,     /* see access_is_admin */
    SEE = RIGHT_RECEIVE | RIGHT_SEND | RIGHT_MANAGE,
};

#define OF(member) offsetof(struct op_request, member)

static const struct {
    uint32_t needs;
    size_t name; /* where the request has what it is about; 0 = nowhere */
    size_t number; /* the same, of what has a number and no name */
} rows[OP_NUMBERS] = {
    [OP_HELLO] = {ANYBODY, 0},
    [OP_PING] = {ANYBODY, 0},
    [OP_NODE_STATUS] = {ANYBODY, 0},
    [OP_AUTH_START] = {ANYBODY, 0},
    [OP_AUTH_CONTINUE] = {ANYBODY, 0},
    [OP_AUTH_TOKEN] = {ANYBODY, 0},
    [OP_CONNECTION_LIST] = {RIGHT_CLUSTER, 0},
    [OP_CONNECTION_CLOSE] = {RIGHT_CLUSTER | ADMIN, 0, OF(connection_close.connection)},
    [OP_QUEUE_CREATE] = {RIGHT_MANAGE | ADMIN, OF(queue_create.queue)},
    [OP_QUEUE_SET] = {RIGHT_MANAGE | ADMIN, OF(queue_set.queue)},
    [OP_QUEUE_SHOW] = {SEE, OF(queue_show.queue)},
    [OP_QUEUE_LIST] = {PREFIX, OF(queue_list.prefix)},
    [OP_QUEUE_HISTORY] = {SEE | OR_ALL, OF(queue_history.queue)},
    [OP_QUEUE_SEARCH] = {PREFIX, OF(queue_search.prefix)},
    [OP_QUEUE_CONTENTS] = {SEE, OF(queue_contents.queue)},
    [OP_QUEUE_DELETE] = {RIGHT_MANAGE | ADMIN, OF(queue_delete.queue)},
    [OP_QUEUE_PURGE] = {RIGHT_MANAGE | ADMIN, OF(queue_purge.queue)},
    [OP_PAUSE] = {RIGHT_MANAGE | ADMIN, OF(pause.queue)},
    [OP_SESSION_OPEN] = {ANYBODY, 0},
    [OP_SEND] = {RIGHT_SEND, OF(send.queue)},
    [OP_RECEIVE] = {ANYBODY, 0},
    [OP_SETTLE] = {RIGHT_RECEIVE, OF(settle.queue)},
    [OP_KICK] = {RIGHT_MANAGE, OF(kick.queue)},
    [OP_PEEK] = {RIGHT_RECEIVE, OF(peek.queue)},
    [OP_STATS] = {SEE | OR_ALL, OF(stats.queue)},
    [OP_MODIFY] = {RIGHT_MANAGE, OF(modify.queue)},
    [OP_GET] = {RIGHT_RECEIVE, OF(get.queue)},
    [OP_SCHEDULE_COUNT] = {SEE, OF(schedule_count.queue)},
    [OP_TX] = {ANYBODY, 0},
    [OP_HEARTBEAT] = {ANYBODY, 0},
    [OP_REPLAY] = {RIGHT_MANAGE | ADMIN, OF(replay.queue)},
    [OP_PUBLISH] = {RIGHT_SEND, OF(publish.topic)},
    [OP_SUBSCRIBE] = {RIGHT_RECEIVE, OF(subscribe.queue)},
    [OP_CREDIT] = {ANYBODY, 0},
    [OP_UNSUBSCRIBE] = {ANYBODY, 0},
    [OP_RECLAIM] = {RIGHT_MANAGE | ADMIN, OF(reclaim.queue)},
    [OP_MEMBER_ADD] = {RIGHT_CLUSTER | ADMIN, 0, OF(member_add.node)},
    [OP_MEMBER_REMOVE] = {RIGHT_CLUSTER | ADMIN, 0, OF(member_remove.node)},
    [OP_MEMBER_PROMOTE] = {RIGHT_CLUSTER | ADMIN, 0, OF(member_promote.node)},
    [OP_TRANSFER] = {RIGHT_CLUSTER | ADMIN, 0, OF(transfer.node)},
    [OP_CLUSTER_UPGRADE] = {RIGHT_CLUSTER | ADMIN, 0},
    [OP_NOOP] = {RIGHT_CLUSTER, 0},
    [OP_BACKUP] = {RIGHT_CLUSTER | ADMIN, 0},
    [OP_BACKUP_READ] = {RIGHT_CLUSTER, 0},
    [OP_TOPIC_CREATE] = {RIGHT_MANAGE | ADMIN, OF(topic_create.topic)},
    [OP_TOPIC_DELETE] = {RIGHT_MANAGE | ADMIN, OF(topic_delete.topic)},
    [OP_TOPIC_SHOW] = {SEE, OF(topic_show.topic)},
    [OP_TOPIC_LIST] = {PREFIX, OF(topic_list.prefix)},
    [OP_TOPIC_SUBSCRIBE] = {RIGHT_MANAGE | ADMIN, OF(topic_subscribe.topic)},
    [OP_TOPIC_UNSUBSCRIBE] = {RIGHT_MANAGE | ADMIN, OF(topic_unsubscribe.topic)},
    [OP_TOPIC_LABEL] = {RIGHT_MANAGE | ADMIN, OF(topic_label.topic)},
    [OP_REDRIVE_START] = {RIGHT_MANAGE | ADMIN, OF(redrive_start.queue)},
    [OP_REDRIVE_CONTROL] = {ANYBODY | ADMIN, 0, OF(redrive_control.redrive)},
    [OP_REDRIVE_LIST] = {RIGHT_RECEIVE | RIGHT_MANAGE | OR_ALL, OF(redrive_list.queue)},
    [OP_RECUR_SET] = {RIGHT_MANAGE | ADMIN, OF(recur_set.queue)},
    [OP_RECUR_REMOVE] = {RIGHT_MANAGE | ADMIN, OF(recur_remove.queue)},
    [OP_RECUR_LIST] = {RIGHT_RECEIVE | RIGHT_MANAGE, OF(recur_list.queue)},
    [OP_USER_SET] = {RIGHT_CLUSTER | SELF | ADMIN, OF(user_set.user)},
    [OP_USER_REMOVE] = {RIGHT_CLUSTER | ADMIN, OF(user_remove.user)},
    [OP_USER_LIST] = {RIGHT_CLUSTER, 0},
    [OP_TOKEN_CREATE] = {RIGHT_CLUSTER | SELF | ADMIN, OF(token_create.user)},
    [OP_TOKEN_REVOKE] = {RIGHT_CLUSTER | SELF | ADMIN, OF(token_revoke.user)},
    [OP_TOKEN_LIST] = {RIGHT_CLUSTER | SELF, OF(token_list.user)},
    [OP_GRANT_SET] = {RIGHT_CLUSTER | ADMIN, OF(grant_set.user)},
    [OP_GRANT_LIST] = {RIGHT_CLUSTER | SELF, OF(grant_list.user)},
    [OP_USER_LIMIT] = {RIGHT_CLUSTER | ADMIN, OF(user_limit.user)},
    [OP_POLICY_SET] = {RIGHT_CLUSTER | ADMIN, OF(policy_set.pattern)},
    [OP_POLICY_LIST] = {RIGHT_CLUSTER, 0},
};

struct asking {
    struct auth *auth;
    struct machine *machine;
    struct arena *arena;
    struct op_error *error;
};

static const char *right_name(uint32_t right)
{
    switch (right) {
    case RIGHT_SEND:
        return "send";
    case RIGHT_RECEIVE:
        return "receive";
    case RIGHT_MANAGE:
        return "manage";
    default:
        return "cluster";
    }
}

static struct slice sentence(struct arena *arena, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static struct slice sentence(struct arena *arena, const char *format, ...)
{
    char text[512];
    va_list args;
    int n;
    const void *own;

    va_start(args, format);
    n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    n = n < (int)sizeof text ? n : (int)sizeof text - 1;
    own = arena_copy(arena, text, (size_t)n);
    return slice_of(own, own != NULL ? (uint32_t)n : 0);
}

static int deny(const struct asking *q, uint32_t right, struct slice name,
                bool beginning)
{
    const char *star = beginning ? "*" : "";

    q->error->status = HF_E_ACCESS_DENIED;
    q->error->message = sentence(
        q->arena,
        "user %s has no right to %s on %.*s%s: ask for it (holdfast user grant %s '%.*s%s' "
        "%s)",
        q->auth->user, right_name(right), (int)name.len, (const char *)name.data, star,
        q->auth->user, (int)name.len, (const char *)name.data, star, right_name(right));
    return HF_E_ACCESS_DENIED;
}

/* One of `rights` is enough. */
static int needs(const struct asking *q, uint32_t rights, struct slice name)
{
    if ((auth_rights(q->auth, q->machine, name, false) & rights) != 0) {
        return HF_OK;
    }
    return deny(q, rights & (~rights + 1), name, false);
}

/* A list of what begins so. */
static int needs_all_of(const struct asking *q, struct slice prefix)
{
    const uint32_t any = RIGHT_SEND | RIGHT_RECEIVE | RIGHT_MANAGE | RIGHT_CLUSTER;

    if (prefix.data == NULL) {
        prefix = slice_text("");
    }
    if ((auth_rights(q->auth, q->machine, prefix, true) & any) != 0) {
        return HF_OK;
    }
    return deny(q, RIGHT_RECEIVE, prefix, true);
}

static int needs_cluster(const struct asking *q)
{
    const struct slice all = slice_text("");

    if ((auth_rights(q->auth, q->machine, all, true) & RIGHT_CLUSTER) != 0) {
        return HF_OK;
    }
    return deny(q, RIGHT_CLUSTER, all, true);
}

static int tx_needs(const struct asking *q, const struct op_tx *tx)
{
    for (uint32_t i = 0; i < tx->count; i++) {
        const struct op_tx_item *item = &tx->items[i];
        uint32_t right = item->send != NULL     ? RIGHT_SEND
                         : item->cancel != NULL ? RIGHT_MANAGE
                                                : RIGHT_RECEIVE;
        int rc = needs(q, right, item->queue);

        if (rc != HF_OK) {
            q->error->has_item = true;
            q->error->item = i;
            return rc;
        }
    }
    return HF_OK;
}

static int queues_need(const struct asking *q, const struct slice *queues,
                       uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        int rc = needs(q, RIGHT_RECEIVE, queues[i]);

        if (rc != HF_OK) {
            return rc;
        }
    }
    return HF_OK;
}

/* Messages that are given up go to another queue: that is sending to it. */
static int attributes_need(const struct asking *q, struct slice attributes)
{
    struct pack_reader r;
    struct slice name;
    struct slice value;
    uint32_t count;

    pack_reader_init(&r, attributes);
    if (attributes.data == NULL || pack_read_map(&r, &count) != HF_OK) {
        return HF_OK; /* what is malformed is refused later */
    }
    for (uint32_t i = 0; i < count && pack_read_bytes(&r, &name) == HF_OK; i++) {
        if (slice_equal(name, slice_text("dead_letter")) &&
            pack_read_bytes(&r, &value) == HF_OK) {
            if (value.len > 0 && needs(q, RIGHT_SEND, value) != HF_OK) {
                return HF_E_ACCESS_DENIED;
            }
        } else if (pack_skip(&r) != HF_OK) {
            return HF_OK;
        }
    }
    return HF_OK;
}

static int redrive_control_needs(const struct asking *q, uint64_t redrive)
{
    const struct op_redrive_list op = {.redrive = redrive};
    struct op_reply reply = {.op = OP_REDRIVE_LIST};

    machine_redrive_list(q->machine, &op, q->arena, &reply);
    return reply.redrive_list.count == 0
               ? HF_OK /* there is none: the answer says so */
               : needs(q, RIGHT_MANAGE, reply.redrive_list.redrives[0].source);
}

/* What the row of the operation says. Everybody may change the own password and look
 * after the own tokens. */
static int row_needs(const struct asking *q, uint32_t row, struct slice name)
{
    bool own = !q->auth->root && slice_equal(name, slice_text(q->auth->user));

    if ((row & ANYBODY) != 0 || ((row & SELF) != 0 && own)) {
        return HF_OK;
    }
    if ((row & PREFIX) != 0 || ((row & OR_ALL) != 0 && name.data == NULL)) {
        return needs_all_of(q, name);
    }
    return (row & RIGHT_CLUSTER) != 0 ? needs_cluster(q)
                                      : needs(q, row & RIGHTS_ALL, name);
}

/* What no row can say. */
static int content_needs(const struct asking *q, const struct op_request *r)
{
    switch (r->op) {
    case OP_NODE_STATUS:
        return r->node_status.digest || r->node_status.range != HISTORY_NONE
                   ? needs_cluster(q)
                   : HF_OK;
    case OP_RECEIVE:
        return queues_need(q, r->receive.queues, r->receive.queue_count);
    case OP_HEARTBEAT:
        return queues_need(q, r->heartbeat.queues, r->heartbeat.queue_count);
    case OP_TX:
        return tx_needs(q, &r->tx);
    case OP_QUEUE_CREATE:
        return attributes_need(q, r->queue_create.attributes);
    case OP_QUEUE_SET:
        return attributes_need(q, r->queue_set.attributes);
    case OP_TOPIC_SUBSCRIBE:
        return needs(q, RIGHT_MANAGE, r->topic_subscribe.queue);
    case OP_TOPIC_UNSUBSCRIBE:
        return needs(q, RIGHT_MANAGE, r->topic_unsubscribe.queue);
    case OP_REDRIVE_START:
        return r->redrive_start.target.data != NULL
                   ? needs(q, RIGHT_SEND, r->redrive_start.target)
                   : HF_OK;
    case OP_REDRIVE_CONTROL:
        return redrive_control_needs(q, r->redrive_control.redrive);
    case OP_USER_SET:
        return r->user_set.disabled ? needs_cluster(q) : HF_OK;
    default:
        return HF_OK;
    }
}

int access_check(struct auth *a, struct machine *m, const struct op_request *r,
                 struct arena *arena, struct op_error *error)
{
    const struct asking q = {a, m, arena, error};
    int rc = row_needs(&q, rows[r->op].needs, access_target(r));

    return rc != HF_OK ? rc : content_needs(&q, r);
}

bool access_is_admin(enum op_code op)
{
    return (rows[op].needs & ADMIN) != 0;
}

struct slice access_target(const struct op_request *r)
{
    size_t name = rows[r->op].name;

    return name != 0 ? *(const struct slice *)(const void *)((const char *)r + name)
                     : (struct slice){NULL, 0};
}

uint64_t access_number(const struct op_request *r)
{
    size_t number = rows[r->op].number;

    return number != 0 ? *(const uint64_t *)(const void *)((const char *)r + number) : 0;
}
