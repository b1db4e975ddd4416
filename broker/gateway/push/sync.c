/* sync.c: what a gateway asks the leader, and what it reports.
 *
 *     NODE_STATUS   every 30 s   the nodes' addresses; no target is listed before the first
 *     PUSH_LIST     every second the targets, if their set has changed
 *     PUSH_REPORT   every 4 s    and at once after a change: which targets it delivers
 *
 * A gateway without an allow-list only reports that. */
#include "broker/gateway/push/inside.h"

#include "broker/base/log.h"
#include "broker/gateway/call/logins.h"
#include "proto/push_secret.h"

#include <stdlib.h>

#define NODES_MS   30000
#define LIST_MS    1000
#define REPORT_MS  4000
#define REFUSED_MS 10000 /* the pause after an error that is not a failover */
#define IDLE_MS    60000 /* the same without an allow-list */
#define NO_LIST    "it runs without --push-allow FILE"

static struct hf_client *client_of(const struct pusher *p)
{
    return logins_own(p->config.logins);
}

/* Takes `call`. */
static void ask(struct pusher *p, struct client_call *call, client_done_fn done)
{
    call->read = true;
    call->done = done;
    call->ctx = p;
    p->sync.call = call;
    client_begin(client_of(p), call);
}

static bool is_passing(int status)
{
    return status == HF_E_NO_LEADER || status == HF_E_NOT_LEADER ||
           status == HF_E_UNAVAILABLE || status == HF_E_TIMEOUT ||
           status == HF_E_UNKNOWN_OUTCOME || status == HF_E_MEMORY_LOW;
}

/* No request is sent for a while. */
static void fail(struct pusher *p, const struct hf_error *error)
{
    struct push_sync *s = &p->sync;
    const int64_t refused_ms = p->permit.list != NULL ? REFUSED_MS : IDLE_MS;

    if (p->permit.list != NULL && p->abort_ms == 0 && error->status != s->failure) {
        log_line(LOG_WARN, "push", "push delivery is not available: %s",
                 error->sentence);
    }
    s->failure = error->status;
    s->paused_ms = client_now_ms() + (is_passing(error->status) ? LIST_MS : refused_ms);
}

static void fail_for_memory(struct pusher *p)
{
    struct hf_error error;

    (void)client_out_of_memory(&error);
    fail(p, &error);
}

/* ---- the nodes ---- */

static bool learn_ports(struct pusher *p, const struct op_node_status_reply *status)
{
    bool ok = true;

    for (size_t i = 0; i < sizeof p->config.listen / sizeof p->config.listen[0]; i++) {
        ok &= own_ports_add(&p->own, slice_text(p->config.listen[i]));
    }
    for (unsigned i = 0; i < CLIENT_NODES_MAX; i++) {
        const char *address = client_node_address(client_of(p), i);

        if (address != NULL) {
            ok &= own_ports_add(&p->own, slice_text(address));
        }
    }
    for (uint32_t i = 0; i < status->member_count; i++) {
        ok &= own_ports_add(&p->own, status->members[i].client_address);
        ok &= own_ports_add(&p->own, status->members[i].peer_address);
    }
    own_ports_commit(&p->own);
    return ok;
}

static void on_nodes(struct client_call *call, const struct hf_error *error,
                     const struct op_reply *reply, struct client_answer *kept)
{
    struct pusher *p = call->ctx;

    (void)kept;
    p->sync.call = NULL;
    if (reply == NULL) {
        fail(p, error);
    } else if (!learn_ports(p, &reply->node_status)) {
        fail_for_memory(p);
    } else {
        p->sync.nodes_ms = client_now_ms() + NODES_MS;
        push_targets_recheck(p);
        resolver_sweep(&p->resolver);
    }
}

/* ---- the targets ---- */

static void on_page(struct client_call *call, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    struct pusher *p = call->ctx;
    struct push_sync *s = &p->sync;
    const struct op_push_list_reply *page;
    struct hf_stamp stamp;

    (void)kept;
    s->call = NULL;
    if (reply == NULL) {
        fail(p, error);
        return;
    }
    page = &reply->push_list;
    s->failure = HF_OK;
    if (page->unchanged) {
        return;
    }
    if (s->after[0] == '\0') {
        s->listing++;
        s->first_version = page->version;
    }
    hf_last_stamp(client_of(p), &stamp);
    for (uint32_t i = 0; i < page->count; i++) {
        if (!push_target_listed(p, &page->targets[i], stamp.cluster_ms)) {
            fail_for_memory(p);
            return;
        }
    }
    if (page->more && page->count > 0) {
        const struct slice last = page->targets[page->count - 1].queue;

        (void)snprintf(s->after, sizeof s->after, "%.*s", (int)last.len,
                       (const char *)last.data);
        s->list_ms = 0;
    } else {
        push_targets_sweep(p, s->listing);
        s->after[0] = '\0';
        s->version = s->first_version;
    }
}

static void ask_page(struct pusher *p, struct client_call *call, int64_t now_ms)
{
    struct push_sync *s = &p->sync;

    call->request.push_list.limit = LIMIT_BATCH;
    if (s->after[0] != '\0') {
        call->request.push_list.after = slice_text(s->after);
    } else {
        call->request.push_list.if_version = s->version;
    }
    s->list_ms = now_ms + LIST_MS;
    ask(p, call, on_page);
}

/* ---- the report ---- */

static void report_all(struct pusher *p)
{
    for (struct push_target *t = p->targets; t != NULL; t = t->hh.next) {
        t->reported = false;
    }
    p->sync.has_news = p->targets != NULL;
}

static void on_reported(struct client_call *call, const struct hf_error *error,
                        const struct op_reply *reply, struct client_answer *kept)
{
    struct pusher *p = call->ctx;

    (void)kept;
    p->sync.call = NULL;
    if (reply == NULL) {
        fail(p, error);
    }
    if (reply == NULL || !reply->existed.existed) {
        report_all(p);
    }
}

/* The texts are copied into the call, whose buffer has room for them. */
static struct op_push_report_entry entry_of(const struct push_target *t,
                                            struct client_call *call)
{
    const struct push_route *r = t->route;
    const char *reason = r->refusal != NULL ? r->refusal
                         : t->doubt != NULL ? t->doubt
                                            : t->outage;
    struct op_push_report_entry entry = {
        .queue = client_keep(call, slice_text(t->queue), true), .version = r->version};
    char secret[PUSH_SECRET_TEXT_BYTES];

    if (reason != NULL) {
        entry.reason = client_keep(call, slice_text(reason), true);
        entry.unreachable =
            reason == t->outage || (reason == t->doubt && t->unresolved);
    }
    if (t->pusher->config.shows_secrets && r->keys.sign) {
        (void)encoding_to_base64(slice_of(r->keys.current, sizeof r->keys.current),
                                 stpcpy(secret, "whsec_"));
        entry.secret = client_keep(call, slice_text(secret), true);
    }
    return entry;
}

/* A target whose host is being looked up is reported after the lookup, or after a request has
 * failed to wait for it. */
static bool add_news(struct pusher *p, struct client_call *call)
{
    const size_t entry_bytes =
        LIMIT_QUEUE_NAME + LIMIT_PUSH_REASON + PUSH_SECRET_TEXT_BYTES;
    struct op_push_report *report = &call->request.push_report;
    struct push_target *t = p->targets;

    call->array = report->reports = calloc(LIMIT_BATCH, sizeof *report->reports);
    if (call->array == NULL ||
        op_buffer_reserve(&call->bytes, LIMIT_BATCH * entry_bytes) == NULL) {
        return false;
    }
    for (; t != NULL && report->count < LIMIT_BATCH; t = t->hh.next) {
        if (!t->reported && (t->lookup.name == NULL || t->outage != NULL)) {
            t->reported = true;
            report->reports[report->count++] = entry_of(t, call);
        }
    }
    p->sync.has_news = t != NULL;
    return true;
}

static void send_report(struct pusher *p, struct client_call *call, int64_t now_ms)
{
    call->request.push_report.gateway = slice_text(p->name);
    if (p->permit.list == NULL) {
        call->request.push_report.reason = slice_text(NO_LIST);
    }
    if (p->sync.has_news && !add_news(p, call)) {
        client_call_free(call);
        fail_for_memory(p);
        return;
    }
    p->sync.report_ms = now_ms + REPORT_MS;
    ask(p, call, on_reported);
}

/* ---- turns ---- */

/* The request that is due first. A lookup's result causes a turn by itself. */
static enum op_code next_request(struct pusher *p, int64_t *due_ms)
{
    struct push_sync *s = &p->sync;
    enum op_code op = OP_PUSH_REPORT;

    *due_ms = s->has_news ? 0 : s->report_ms;
    if (p->permit.list == NULL) {
        return op;
    }
    s->knows_nodes =
        s->knows_nodes || (s->nodes_ms != 0 && !own_ports_are_pending(&p->own));
    if (s->knows_nodes && s->list_ms < *due_ms) {
        op = OP_PUSH_LIST;
        *due_ms = s->list_ms;
    }
    if (s->nodes_ms < *due_ms) {
        op = OP_NODE_STATUS;
        *due_ms = s->nodes_ms;
    }
    return op;
}

int64_t push_sync_turn(struct pusher *p, int64_t now_ms)
{
    struct client_call *call;
    enum op_code op;
    int64_t due_ms;

    if (p->sync.call != NULL || (p->permit.list == NULL && p->config.has_no_login)) {
        return INT64_MAX;
    }
    op = next_request(p, &due_ms);
    due_ms = due_ms > p->sync.paused_ms ? due_ms : p->sync.paused_ms;
    if (now_ms < due_ms) {
        return due_ms;
    }
    call = client_call_new(op);
    if (call == NULL) {
        fail_for_memory(p);
    } else if (op == OP_NODE_STATUS) {
        ask(p, call, on_nodes);
    } else if (op == OP_PUSH_LIST) {
        ask_page(p, call, now_ms);
    } else {
        send_report(p, call, now_ms);
    }
    return p->sync.call != NULL ? INT64_MAX : p->sync.paused_ms;
}

void push_sync_cancel(struct pusher *p)
{
    struct hf_error error;

    if (p->sync.call != NULL) {
        (void)client_error(&error, HF_E_CLOSED, "the gateway is stopping");
        client_end_failed(client_of(p), p->sync.call, &error);
    }
}
