/* audit.c: see audit.h. */
#include "broker/daemon/request/audit.h"

#include "broker/daemon/request/access.h"
#include "proto/pack.h"
#include "proto/push_settings.h"
#include "proto/push_url.h"
#include "proto/receipt.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct words {
    char *out;
    size_t len;
};

static void put_bytes(struct words *w, struct slice bytes)
{
    for (uint32_t i = 0; i < bytes.len && w->len + 1 < AUDIT_CHANGE; i++) {
        uint8_t c = bytes.data[i];

        w->out[w->len++] = c > ' ' && c < 0x7f && c != '=' && c != ',' ? (char)c : '?';
    }
    w->out[w->len] = '\0';
}

static void put(struct words *w, const char *text)
{
    for (; *text != '\0' && w->len + 1 < AUDIT_CHANGE; text++) {
        w->out[w->len++] = *text;
    }
    w->out[w->len] = '\0';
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
    static const char *const names[] = {"send", "receive", "manage", "cluster",
                                        "schedule"};

    put_bytes(w, grant->scope);
    put(w, ":");
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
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

static void put_number(struct words *w, const char *name, uint64_t number)
{
    next(w, name);
    put_scalar(w, &(struct pack_scalar){.type = PACK_INT, .number.value = number});
}

static void put_text(struct words *w, const char *name, struct slice text)
{
    if (text.len > 0) {
        next(w, name);
        put_bytes(w, text);
    }
}

static void put_flag(struct words *w, const char *name, bool is_set)
{
    if (is_set) {
        next(w, name);
    }
}

static void put_id(struct words *w, bool has_id, struct message_id id)
{
    char text[MESSAGE_ID_TEXT];

    if (has_id) {
        message_id_format(id, text);
        put_text(w, "id=", slice_text(text));
    }
}

static void put_modify(struct words *w, const struct op_modify *op)
{
    static const char *const kinds[] = {"",     "cancel",   "reschedule",
                                        "fire", "priority", "take"};

    put(w, op->kind <= MODIFY_TAKE ? kinds[op->kind] : "");
    put_id(w, op->has_id, op->id);
    put_text(w, "key=", op->key);
}

static void put_cancel(struct words *w, const struct op_cancel *cancel)
{
    put(w, "cancel");
    put_id(w, cancel->has_id, cancel->id);
    put_text(w, "key=", cancel->key);
}

/* A URL may hold a secret in its query, and a rejected request anywhere. So only the names of
 * settings are written, the values that are not text, and a valid URL without its query. */
static void put_push_set(struct words *w, const struct op_push_set *op)
{
    struct pack_reader r;
    struct slice name;
    struct pack_scalar value;
    uint32_t count;

    put_flag(w, "rotate", op->rotate);
    pack_reader_init(&r, op->attributes);
    if (op->attributes.len == 0 || pack_read_map(&r, &count) != HF_OK) {
        return;
    }
    for (uint32_t i = 0; i < count && pack_read_bytes(&r, &name) == HF_OK &&
                         pack_read_scalar(&r, &value) == HF_OK;
         i++) {
        const enum push_setting setting = push_setting_find(name);

        next(w, setting < PUSH_SETTINGS ? push_setting_info(setting)->name : "unknown");
        if (value.type != PACK_TEXT) {
            put(w, "=");
            put_scalar(w, &value);
        } else if (setting == PUSH_SETTING_url &&
                   push_url_problem(value.bytes) == NULL) {
            put(w, "=");
            put_bytes(w, slice_of(value.bytes.data, push_url_public_len(value.bytes)));
        }
    }
}

static void put_selection(struct words *w, const struct op_failed_entry *entries,
                          uint32_t count, bool all, struct slice cursor)
{
    if (count == 1) {
        put_id(w, true, entries[0].id);
    } else if (count > 1) {
        put_number(w, "messages", count);
    } else {
        next(w, all ? "all" : "by_error");
    }
    put_flag(w, "continued", cursor.len > 0);
}

#define PUT_SELECTION(w, op)                                                           \
    put_selection((w), (op)->entries, (op)->count, (op)->all, (op)->cursor)

void audit_change(const struct op_request *r, char out[AUDIT_CHANGE])
{
    static const char *const pauses[] = {"resume", "receive", "send", "both"};
    static const char *const controls[] = {"", "pause", "resume", "cancel"};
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
        put_number(&w, "limit=", r->policy_set.queues_max);
        if (r->policy_set.override || r->policy_set.existing) {
            next(&w, r->policy_set.override ? "override" : "existing");
        }
        break;
    case OP_PUSH_SET:
        put_push_set(&w, &r->push_set);
        break;
    case OP_PUSH_CONTROL:
        put(&w, r->push_control.kind == PUSH_CONTROL_STOP ? "stop" : "resume");
        break;
    case OP_USER_LIMIT:
        put_number(&w, "limit=", r->user_limit.connections);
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
        put_flag(&w, "dry_run", r->redrive_start.dry_run);
        break;
    case OP_RECLAIM:
        put_bytes(&w, r->reclaim.consumer);
        put_id(&w, r->reclaim.has_id, r->reclaim.id);
        put_flag(&w, "continued", r->reclaim.cursor.len > 0);
        break;
    case OP_FAILED_RETRY:
        PUT_SELECTION(&w, &r->failed_retry);
        break;
    case OP_FAILED_DELETE:
        PUT_SELECTION(&w, &r->failed_delete);
        break;
    case OP_QUEUE_PURGE:
        put_flag(&w, "continued", r->queue_purge.cursor.len > 0);
        break;
    case OP_REDRIVE_CONTROL:
        put(&w, controls[r->redrive_control.kind & 3u]);
        break;
    case OP_TOPIC_RECALL:
        put_text(&w, "key=", r->topic_recall.key);
        break;
    case OP_KICK:
        put_id(&w, r->kick.has_id, r->kick.id);
        if (r->kick.count > 0) {
            put_number(&w, "count=", r->kick.count);
        }
        break;
    case OP_TOPIC_MODIFY: {
        const struct op_modify modify = op_as_modify(&r->topic_modify);

        put_modify(&w, &modify);
        break;
    }
    case OP_MODIFY:
        put_modify(&w, &r->modify);
        break;
    default:
        break;
    }
}

/* Append a line to `lines`, which may be NULL. */
static char *add_line(char *lines, const struct audit_event *event)
{
    char fields[AUDIT_FIELDS_BYTES];
    size_t len = lines != NULL ? strlen(lines) : 0;
    char *longer;

    audit_line_fields(event, fields);
    longer = realloc(lines, len + strlen(fields) + 2);
    if (longer == NULL) {
        audit_line_write(fields, status_name(HF_E_UNKNOWN_OUTCOME));
        return lines;
    }
    (void)stpcpy(stpcpy(longer + len, fields), "\n");
    return longer;
}

static char *add_cancels(struct audit_event event, const struct op_tx *tx)
{
    char change[AUDIT_CHANGE];
    char *lines = NULL;

    for (uint32_t i = 0; i < tx->count; i++) {
        if (tx->items[i].cancel != NULL) {
            put_cancel(&(struct words){.out = change}, tx->items[i].cancel);
            event.target = tx->items[i].queue;
            event.change = slice_text(change);
            lines = add_line(lines, &event);
        }
    }
    return lines;
}

/* FREEZE and THAW have their target in one of three fields, and `change` says in which. */
static void name_subject(struct audit_event *event, char change[AUDIT_CHANGE],
                         struct slice queue, struct slice topic, struct slice feature)
{
    event->target = queue.data != NULL ? queue : topic.data != NULL ? topic : feature;
    put(&(struct words){.out = change}, queue.data != NULL   ? "queue"
                                        : topic.data != NULL ? "topic"
                                                             : "feature");
}

char *audit_begin(const struct audit_event *who, const struct op_request *request)
{
    struct audit_event event = *who;
    char change[AUDIT_CHANGE] = "";
    char number[24];

    event.op = slice_text(op_name(request->op));
    if (request->op == OP_TX) {
        return add_cancels(event, &request->tx);
    }
    event.target = access_target(request);
    if (access_number(request) != 0) {
        (void)snprintf(number, sizeof number, "%" PRIu64, access_number(request));
        event.target = slice_text(number);
    }
    if (event.target.len > 0) {
        audit_change(request, change);
    }
    if (request->op == OP_FREEZE) {
        name_subject(&event, change, request->freeze.queue, request->freeze.topic,
                     request->freeze.feature);
    } else if (request->op == OP_THAW) {
        name_subject(&event, change, request->thaw.queue, request->thaw.topic,
                     request->thaw.feature);
    }
    event.change = slice_text(change);
    return add_line(NULL, &event);
}

void audit_end(char *lines, int status)
{
    for (char *line = lines, *end; line != NULL && *line != '\0'; line = end + 1) {
        end = strchr(line, '\n');
        *end = '\0';
        audit_line_write(line, status_name(status));
    }
    free(lines);
}
