/* access.c: see access.h. The rows of the table come from proto/spec, where every
 * operation must state its permission. */
#include "broker/daemon/request/access.h"

#include "broker/daemon/request/access.gen.h"
#include "broker/daemon/request/broadcast.h"
#include "proto/pack.h"
#include "raftlog/machine/lease/consumer_access.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

/* What an operation needs: a sum of enum right, of which one is enough, and of these. */
enum {
    ANYBODY = RIGHTS_ALL + 1, /* nothing; content_needs may say more */
    SELF = ANYBODY << 1,      /* nothing when the name is the user's own */
    PREFIX = ANYBODY << 2,    /* any right, on some name that begins so */
    OR_ALL = ANYBODY << 3,    /* without a name, any right on some name */
};

#define OF(member) offsetof(struct op_request, member)

static const struct {
    uint32_t needs;
    size_t name; /* where the request has what it is about; 0 = nowhere */
    size_t number; /* the same, of what has a number and no name */
} rows[OP_NUMBERS] = {ACCESS_ROWS};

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
    case RIGHT_SCHEDULE:
        return "schedule";
    case RIGHT_BACKUP:
        return "backup";
    case RIGHT_VIEW:
        return "view";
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

/* A grant replaces the one on the same scope, so the hint repeats what the user has there. */
static int deny(const struct asking *q, uint32_t right, struct slice name,
                bool beginning)
{
    char scope[LIMIT_SCOPE + 2];
    char words[sizeof " send receive manage cluster schedule backup view"] = "";
    size_t len = 0;
    uint32_t rights;

    (void)snprintf(scope, sizeof scope, "%.*s%s", (int)name.len, (const char *)name.data,
                   beginning ? "*" : "");
    rights =
        right | machine_grant(q->machine, slice_text(q->auth->user), slice_text(scope));
    for (uint32_t one = RIGHT_SEND; one <= RIGHT_VIEW; one <<= 1) {
        if ((rights & one) != 0) {
            len += (size_t)snprintf(words + len, sizeof words - len, " %s",
                                    right_name(one));
        }
    }
    q->error->status = HF_E_ACCESS_DENIED;
    q->error->message = sentence(
        q->arena,
        "user %s has no permission to %s on %s: ask for it (holdfast user grant %s "
        "'%s'%s)",
        q->auth->user, right_name(right), scope, q->auth->user, scope, words);
    return HF_E_ACCESS_DENIED;
}

/* A denial that no grant on a name would lift. */
static int forbid(const struct asking *q, const char *element, struct slice why)
{
    q->error->status = HF_E_ACCESS_DENIED;
    q->error->element = slice_text(element);
    q->error->message = why;
    return HF_E_ACCESS_DENIED;
}

static bool has(const struct asking *q, uint32_t rights, struct slice name)
{
    return (auth_rights(q->auth, q->machine, name, false) & rights) != 0 ||
           ((rights & (RIGHT_RECEIVE | RIGHT_VIEW)) != 0 &&
            broadcast_may_receive(q->auth, q->machine, name));
}

static bool has_on_all(const struct asking *q, uint32_t rights)
{
    return (auth_rights(q->auth, q->machine, slice_text(""), true) & rights) != 0;
}

/* One of `rights` is enough. A denial names the one that allows least. */
static int needs(const struct asking *q, uint32_t rights, struct slice name)
{
    const uint32_t least = (rights & RIGHT_VIEW) != 0 ? RIGHT_VIEW : rights & (~rights + 1);

    return has(q, rights, name) ? HF_OK : deny(q, least, name, false);
}

/* A list leaves out what the user may not see: see access_narrow. */
static int needs_some_of(const struct asking *q, struct slice prefix)
{
    if (prefix.data == NULL) {
        prefix = slice_text("");
    }
    if (q->auth->root || machine_grants_reach(q->machine, slice_text(q->auth->user), prefix)) {
        return HF_OK;
    }
    return prefix.len > 0
               ? deny(q, RIGHT_VIEW, prefix, true)
               : forbid(q, "user",
                        sentence(q->arena,
                                 "user %s has no permission on any queue or topic: "
                                 "ask for one (holdfast user grant %s NAME receive)",
                                 q->auth->user, q->auth->user));
}

/* For a change that belongs to no name. */
static int needs_more_than_view(const struct asking *q)
{
    if (q->auth->root || !machine_only_views(q->machine, slice_text(q->auth->user))) {
        return HF_OK;
    }
    return forbid(q, "user",
                  sentence(q->arena,
                           "user %s has only the permission view, which changes nothing: ask "
                           "for another (holdfast user grant %s NAME view send)",
                           q->auth->user, q->auth->user));
}

static int needs_cluster(const struct asking *q)
{
    return has_on_all(q, RIGHT_CLUSTER) ? HF_OK
                                        : deny(q, RIGHT_CLUSTER, slice_text(""), true);
}

/* A part can hold a bundle back, so joining one needs the same permission as closing it. The
 * element tells a client that the other messages of a shared request may be allowed. */
static int part_needs(const struct asking *q, const struct op_send_entry *entry)
{
    int rc = entry != NULL && entry->bundle_queue.data != NULL
                 ? needs(q, RIGHT_SEND, entry->bundle_queue)
                 : HF_OK;

    if (rc != HF_OK) {
        q->error->element = slice_text("bundle_queue");
    }
    return rc;
}

static int send_needs(const struct asking *q, const struct op_send *send)
{
    int rc = send->park ? needs(q, RIGHT_MANAGE, send->queue) : HF_OK;

    if (rc == HF_OK && send->overfill) {
        rc = needs(q, RIGHT_RECEIVE, send->queue);
    }
    for (uint32_t i = 0; rc == HF_OK && i < send->count; i++) {
        /* The parts of one request usually join the same bundle. */
        if (i == 0 || !slice_equal(send->entries[i].bundle_queue,
                                   send->entries[i - 1].bundle_queue)) {
            rc = part_needs(q, &send->entries[i]);
        }
    }
    return rc;
}

static int tx_needs(const struct asking *q, const struct op_tx *tx)
{
    for (uint32_t i = 0; i < tx->count; i++) {
        const struct op_tx_item *item = &tx->items[i];
        uint32_t right = item->send != NULL     ? RIGHT_SEND
                         : item->cancel != NULL ? RIGHT_SCHEDULE
                                                : RIGHT_RECEIVE;
        int rc = needs(q, right, item->queue);

        if (rc == HF_OK) {
            rc = part_needs(q, item->send);
        }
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

static bool may_receive(const void *ctx, struct slice queue)
{
    return needs(ctx, RIGHT_RECEIVE, queue) == HF_OK;
}

/* Without `queues`, a heartbeat concerns every lease of its session, and can end them. */
static int heartbeat_needs(const struct asking *q, const struct op_heartbeat *op)
{
    if (op->queue_count > 0 || has_on_all(q, RIGHT_RECEIVE)) {
        return queues_need(q, op->queues, op->queue_count);
    }
    return consumer_is_open_to(q->machine, op->session, slice_text(q->auth->user),
                               may_receive, q)
               ? HF_OK
               : HF_E_ACCESS_DENIED;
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

/* Most dead letters of a queue are in another one. */
static int dead_letters_need(const struct asking *q, uint32_t right, struct slice queue)
{
    struct slice holder = machine_dead_letter_queue(q->machine, queue);

    return holder.data != NULL ? needs(q, right, holder) : HF_OK;
}

/* A topic's history has what each of its groups gets, so whoever may look into them may read it. So may
 * a reader of the topic, whose broadcasting consumer could get it all. */
static int history_needs(const struct asking *q, const struct op_topic_search *op)
{
    const struct slice groups =
        sentence(q->arena, "%.*s:", (int)op->topic.len, (const char *)op->topic.data);

    if (op->queue.data != NULL) {
        return needs(q, RIGHT_VIEW, op->queue);
    }
    return has(q, RIGHT_RECEIVE, op->topic) ||
                   (groups.len > 0 &&
                    (auth_rights(q->auth, q->machine, groups, true) & RIGHT_VIEW) != 0)
               ? HF_OK
               : deny(q, RIGHT_VIEW, groups, true);
}

/* ---- redrives ---- */

static bool may_send(const void *ctx, struct slice queue)
{
    return needs(ctx, RIGHT_SEND, queue) == HF_OK;
}

static int redrive_needs(const struct asking *q, const struct op_redrive_start *op)
{
    if (op->target.data != NULL) {
        return needs(q, RIGHT_SEND, op->target);
    }
    if (op->dry_run || has_on_all(q, RIGHT_SEND)) {
        return HF_OK;
    }
    if (machine_count_dead_letters(q->machine, LIMIT_FIRE)) {
        q->error->status = HF_E_UNAVAILABLE;
        q->error->message = slice_text("the node is still finding out where the dead letters came "
                                       "from: try again");
        return HF_E_UNAVAILABLE;
    }
    return machine_redrive_origins(q->machine, op->queue, op->filter, may_send, q)
               ? HF_OK
               : HF_E_ACCESS_DENIED;
}

/* NULL: there is none, which the answer says; or no memory, and then q->error is set. */
static const struct op_redrive_info *find_redrive(const struct asking *q, uint64_t number)
{
    const struct op_redrive_list op = {.redrive = number};
    struct op_reply reply = {.op = OP_REDRIVE_LIST};

    machine_redrive_list(q->machine, &op, q->arena, &reply);
    if (reply.error.status == HF_E_MEMORY_LOW) {
        (void)forbid(q, "redrive", slice_text("out of memory while checking "
                                              "permissions: try again"));
    }
    return reply.error.status == HF_OK && reply.redrive_list.count > 0
               ? reply.redrive_list.redrives
               : NULL;
}

static int sign_in_needs(const struct asking *q, const struct op_sign_in_set *op)
{
    if (auth_may_set_sign_in(q->auth, q->machine, op)) {
        return HF_OK;
    }
    q->error->status = HF_E_ACCESS_DENIED;
    q->error->element = slice_text("credential");
    q->error->message = slice_text("a sign-in can be created only with the "
                                   "credential that it represents, and extended or "
                                   "ended only by itself");
    return HF_E_ACCESS_DENIED;
}

static int redrive_control_needs(const struct asking *q,
                                 const struct op_redrive_control *op)
{
    const struct op_redrive_info *r = find_redrive(q, op->redrive);
    int rc = r != NULL ? needs(q, RIGHT_MANAGE, r->source) : q->error->status;

    if (rc != HF_OK || r == NULL || op->kind != REDRIVE_RESUME) {
        return rc;
    }
    return redrive_needs(q, &(struct op_redrive_start){.queue = r->source,
                                                       .target = r->target,
                                                       .filter = r->filter,
                                                       .dry_run = r->dry_run});
}

static int redrive_list_needs(const struct asking *q, uint64_t number)
{
    const struct op_redrive_info *r = number != 0 ? find_redrive(q, number) : NULL;

    return r != NULL ? needs(q, RIGHT_VIEW | RIGHT_CLUSTER, r->source)
                     : q->error->status;
}

/* ---- what a token may do with credentials ---- */

static bool is_own(const struct asking *q, struct slice user)
{
    return !q->auth->root && slice_equal(user, slice_text(q->auth->user));
}

static bool by_token(const struct asking *q)
{
    return q->auth->by_token && !q->auth->root;
}

static int user_set_needs(const struct asking *q, const struct op_user_set *op)
{
    if (by_token(q) && op->salt.data != NULL) {
        return forbid(q, "user",
                      slice_text("a token cannot set a password, which would outlive it: "
                                 "log in with a password or the root token"));
    }
    return op->disabled ? needs_cluster(q) : HF_OK;
}

/* To revoke or replace a token. */
static int token_end_needs(const struct asking *q, struct slice user, struct slice name)
{
    if (by_token(q) && !has_on_all(q, RIGHT_CLUSTER) &&
        machine_token_is_foreign(q->machine, user, name, q->auth->proof)) {
        return forbid(q, "name",
                      slice_text("a token can revoke or replace only itself and the tokens "
                                 "created with it: log in with a password, or ask an "
                                 "administrator"));
    }
    return HF_OK;
}

static int token_create_needs(const struct asking *q, const struct op_token_create *op)
{
    const int64_t latest_ms = q->auth->expires_ms;
    const int64_t wanted_ms = op->expires_at.set ? op->expires_at.value : 0;

    if (by_token(q) && latest_ms != 0 && (wanted_ms == 0 || wanted_ms > latest_ms)) {
        return forbid(q, "expires_at",
                      sentence(q->arena,
                               "a token cannot create a token or key that outlives it: give "
                               "an expiry no later than %" PRId64
                               " (Unix ms), or log in with a password",
                               latest_ms));
    }
    return token_end_needs(q, op->user, op->name);
}

/* ---- the check ---- */

/* What the row of the operation says. Everybody may change the own password and look
 * after the own tokens. */
static int row_needs(const struct asking *q, uint32_t row, struct slice name)
{
    if ((row & ANYBODY) != 0 || ((row & SELF) != 0 && is_own(q, name))) {
        return HF_OK;
    }
    if ((row & PREFIX) != 0 || ((row & OR_ALL) != 0 && name.data == NULL)) {
        return needs_some_of(q, name);
    }
    if ((row & RIGHT_BACKUP) != 0) {
        return has_on_all(q, row & RIGHTS_ALL) ? HF_OK : deny(q, RIGHT_BACKUP, slice_text(""), true);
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
    case OP_SEND:
        return send_needs(q, &r->send);
    case OP_RECEIVE:
        return queues_need(q, r->receive.queues, r->receive.queue_count);
    case OP_HEARTBEAT:
        return heartbeat_needs(q, &r->heartbeat);
    case OP_TX:
        return tx_needs(q, &r->tx);
    case OP_QUEUE_CREATE:
        return attributes_need(q, r->queue_create.attributes);
    case OP_QUEUE_SET:
        return attributes_need(q, r->queue_set.attributes);
    case OP_TOPIC_SUBSCRIBE:
        if (r->topic_subscribe.copy_from.data != NULL &&
            !has(q, RIGHT_RECEIVE, r->topic_subscribe.copy_from)) {
            return needs(q, RIGHT_RECEIVE, r->topic_subscribe.copy_from);
        }
        return needs(q, RIGHT_MANAGE, r->topic_subscribe.queue);
    case OP_TOPIC_UNSUBSCRIBE:
        return has(q, RIGHT_MANAGE, r->topic_unsubscribe.queue)
                   ? HF_OK
                   : needs(q, RIGHT_MANAGE, r->topic_unsubscribe.topic);
    case OP_TOPIC_SEARCH:
        return history_needs(q, &r->topic_search);
    case OP_TOPIC_MODIFY:
        return r->topic_modify.kind == MODIFY_CANCEL
                   ? HF_OK
                   : needs(q, RIGHT_SCHEDULE, r->topic_modify.topic);
    case OP_MODIFY:
        return r->modify.kind == MODIFY_SET_PRIORITY || r->modify.kind == MODIFY_TAKE
                   ? needs(q, RIGHT_MANAGE, r->modify.queue)
                   : HF_OK;
    case OP_POLICY_SET:
        return attributes_need(q, r->policy_set.attributes);
    case OP_QUEUE_HISTORY:
        return r->queue_history.queue.data != NULL || has_on_all(q, RIGHTS_ALL)
                   ? HF_OK
                   : forbid(q, "queue",
                            slice_text("the total of all queues includes queues that "
                                       "you may not see: specify a queue"));
    case OP_FAILED_LIST:
        return dead_letters_need(q, RIGHT_VIEW, r->failed_list.queue);
    case OP_FAILED_RETRY:
    case OP_FAILED_DELETE:
        return dead_letters_need(q, RIGHT_MANAGE, access_target(r));
    case OP_REDRIVE_START:
        return redrive_needs(q, &r->redrive_start);
    case OP_REDRIVE_CONTROL:
        return redrive_control_needs(q, &r->redrive_control);
    case OP_PUSH_REPORT:
        return needs_some_of(q, slice_text("")) == HF_OK ? needs_more_than_view(q)
                                                         : HF_E_ACCESS_DENIED;
    case OP_SESSION_OPEN:
    case OP_SESSION_CLOSE:
        return needs_more_than_view(q);
    case OP_PUSH_CONTROL:
        return r->push_control.kind >= PUSH_CONTROL_STOP
                   ? needs(q, RIGHT_MANAGE, r->push_control.queue)
                   : HF_OK;
    case OP_SIGN_IN_SET:
        return sign_in_needs(q, &r->sign_in_set);
    case OP_REDRIVE_LIST:
        return redrive_list_needs(q, r->redrive_list.redrive);
    case OP_USER_SET:
        return user_set_needs(q, &r->user_set);
    case OP_TOKEN_CREATE:
        return token_create_needs(q, &r->token_create);
    case OP_TOKEN_REVOKE:
        return token_end_needs(q, r->token_revoke.user, r->token_revoke.name);
    default:
        return HF_OK;
    }
}

bool access_only_ensures(struct machine *m, const struct op_request *r)
{
    struct machine_queue q;

    return r->op == OP_QUEUE_CREATE && r->queue_create.ensure &&
           machine_find_queue(m, r->queue_create.queue, &q) == HF_OK &&
           machine_ensure_changes(m, &r->queue_create) == NULL;
}

/* A caller without any of the first permissions must not learn whether the queue exists. */
static int ensure_needs(const struct asking *q, const struct op_request *r)
{
    const struct op_queue_create *op = &r->queue_create;
    const char *attribute;
    int rc = needs(q, (op->from_first ? 0 : RIGHT_SEND) | RIGHT_RECEIVE | RIGHT_MANAGE, op->queue);

    if (rc != HF_OK || access_only_ensures(q->machine, r)) {
        return rc;
    }
    rc = row_needs(q, rows[r->op].needs, op->queue);
    rc = rc != HF_OK ? rc : content_needs(q, r);
    attribute = machine_ensure_changes(q->machine, op);
    if (rc != HF_E_ACCESS_DENIED || attribute == NULL) {
        return rc;
    }
    return forbid(q, attribute,
                  sentence(q->arena, "the queue exists with another %s, and %.*s", attribute,
                           (int)q->error->message.len, (const char *)q->error->message.data));
}

int access_check(struct auth *a, struct machine *m, const struct op_request *r,
                 struct arena *arena, struct op_error *error)
{
    const struct asking q = {a, m, arena, error};
    int rc;

    /* The manager of a queue must be able to tell which attributes its policies give it. */
    if (r->op == OP_POLICY_LIST && r->policy_list.queue.data != NULL &&
        (auth_rights(a, m, r->policy_list.queue, false) & RIGHT_MANAGE) != 0) {
        return HF_OK;
    }
    if (broadcast_allows(a, m, r, arena)) {
        return HF_OK;
    }
    if (r->op == OP_QUEUE_CREATE && r->queue_create.ensure) {
        return ensure_needs(&q, r);
    }
    rc = row_needs(&q, rows[r->op].needs, access_target(r));
    /* The usual advice, to ask for the cluster permission, would end a team's isolation. */
    if (rc == HF_E_ACCESS_DENIED && r->op == OP_POLICY_LIST) {
        q.error->message = sentence(
            arena,
            "user %s has no permission to cluster on *: name a queue that you manage to "
            "see its policies (holdfast policy list QUEUE)",
            a->user);
    }
    return rc != HF_OK ? rc : content_needs(&q, r);
}

void access_narrow(struct slice viewer, struct op_request *r)
{
    switch (r->op) {
    case OP_QUEUE_LIST:
        r->queue_list.viewer = viewer;
        break;
    case OP_STATS:
        r->stats.viewer = viewer;
        break;
    case OP_PUSH_LIST:
        r->push_list.viewer = viewer;
        break;
    case OP_TOPIC_LIST:
        r->topic_list.viewer = viewer;
        break;
    case OP_REDRIVE_LIST:
        r->redrive_list.viewer = viewer;
        break;
    default:
        break;
    }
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

bool access_has_target(enum op_code op)
{
    return rows[op].name != 0 || rows[op].number != 0;
}
