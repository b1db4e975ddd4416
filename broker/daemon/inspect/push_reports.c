/* push_reports.c: what gateways tell the leader about push targets (PUSH_REPORT).
 *
 * Reports are kept in memory with their connection, so a gateway that dies disappears at once,
 * and nothing is written to the log. A new leader learns them again from the gateways. They are
 * only shown to operators: no delivery depends on them. */
#include "broker/daemon/request/dispatch_inside.h"
#include "proto/slice_ops.h"

#include <stdlib.h>
#include <string.h>

#define SILENCE_NS    15000000000ull
#define ALL_BYTES_MAX (64u << 20)

struct verdict {
    uint32_t queue;
    bool delivers;
    /* The gateway would deliver, but cannot connect to the endpoint. */
    bool unreachable;
    uint64_t version;
    /* The signing secret if the gateway delivers, and otherwise the reason why it does not. May
     * be NULL. */
    char *text;
};

struct push_reporter {
    struct push_reporter *next;
    struct dispatch_session *session;
    uint64_t reported_ns;
    uint64_t term;
    struct verdict *verdicts; /* sorted by queue */
    size_t count, capacity;
    char name[LIMIT_ADDRESS + 1];
    char reason[LIMIT_PUSH_REASON + 1];
};

static void free_text(struct dispatch *d, struct verdict *v)
{
    if (v->text != NULL) {
        d->inspect.push_report_bytes -= strlen(v->text) + 1;
        free(v->text);
        v->text = NULL;
    }
}

void push_reports_forget(struct dispatch *d, struct dispatch_session *s)
{
    struct push_reporter **at = &d->inspect.push_reporters;
    struct push_reporter *r = s->push_reporter;

    if (r == NULL) {
        return;
    }
    while (*at != r) {
        at = &(*at)->next;
    }
    *at = r->next;
    for (size_t i = 0; i < r->count; i++) {
        free_text(d, &r->verdicts[i]);
    }
    d->inspect.push_report_bytes -= r->capacity * sizeof *r->verdicts;
    free(r->verdicts);
    free(r);
    s->push_reporter = NULL;
}

static bool is_silent(const struct push_reporter *r, uint64_t now_ns)
{
    return now_ns > r->reported_ns + SILENCE_NS;
}

/* The index of the queue's verdict, or where it belongs. */
static size_t position(const struct push_reporter *r, uint32_t queue)
{
    size_t low = 0;
    size_t high = r->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (r->verdicts[middle].queue < queue) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static const struct verdict *find_verdict(const struct push_reporter *r,
                                          const struct machine_push_target *target)
{
    size_t i = position(r, target->queue);

    return i < r->count && r->verdicts[i].version == target->version ? &r->verdicts[i]
                                                                     : NULL;
}

/* ---- taking reports ---- */

static void drop_stale(struct dispatch *d, struct push_reporter *r)
{
    size_t kept = 0;

    for (size_t i = 0; i < r->count; i++) {
        struct verdict *v = &r->verdicts[i];

        if (machine_push_version(raftlog_machine(d->log), v->queue) == v->version) {
            r->verdicts[kept++] = *v;
        } else {
            free_text(d, v);
        }
    }
    r->count = kept;
}

static bool make_room(struct dispatch *d, struct push_reporter *r, size_t more)
{
    struct verdict *grown;
    size_t capacity;

    if (r->count + more > r->capacity) {
        drop_stale(d, r);
    }
    if (r->count + more <= r->capacity) {
        return true;
    }
    capacity = 2 * (r->count + more);
    grown = realloc(r->verdicts, capacity * sizeof *grown);
    if (grown == NULL) {
        return false;
    }
    d->inspect.push_report_bytes += (capacity - r->capacity) * sizeof *grown;
    r->verdicts = grown;
    r->capacity = capacity;
    return true;
}

static bool may_receive(struct dispatch *d, struct dispatch_session *s,
                        struct slice queue)
{
    struct machine *m = raftlog_machine(d->log);
    struct slice user = gate_viewer(d, s);

    return user.data == NULL ||
           (machine_rights_implied(machine_rights(m, user, queue, false)) &
            RIGHT_RECEIVE) != 0;
}

/* Store a gateway's report on one target. The caller has made room for one more verdict. */
static void take_entry(struct dispatch *d, struct push_reporter *r,
                       const struct op_push_report_entry *entry)
{
    /* With authentication, a secret from another user could be one that this user chose. */
    const struct slice text = entry->reason.len > 0       ? entry->reason
                              : !d->rules.config.required ? entry->secret
                                                          : (struct slice){0};
    struct machine_push_target target;
    struct verdict *v;
    size_t i;

    if (!machine_find_push_target(raftlog_machine(d->log), entry->queue, &target) ||
        target.version != entry->version || !may_receive(d, r->session, entry->queue)) {
        return;
    }
    i = position(r, target.queue);
    v = &r->verdicts[i];
    if (i < r->count && v->queue == target.queue) {
        free_text(d, v);
    } else {
        memmove(v + 1, v, (r->count++ - i) * sizeof *v);
    }
    *v = (struct verdict){target.queue, entry->reason.len == 0, entry->unreachable,
                          target.version, text.len > 0 ? malloc(text.len + 1) : NULL};
    if (v->text != NULL) {
        slice_copy_text(v->text, text.len + 1, text);
        d->inspect.push_report_bytes += strlen(v->text) + 1;
    }
}

static int take_report(struct dispatch *d, struct dispatch_session *s,
                       const struct op_push_report *op, uint64_t term, uint64_t now_ns)
{
    struct push_reporter *r = s->push_reporter;

    if (r == NULL) {
        r = calloc(1, sizeof *r);
        if (r == NULL) {
            return HF_E_MEMORY_LOW;
        }
        r->session = s;
        r->next = d->inspect.push_reporters;
        d->inspect.push_reporters = s->push_reporter = r;
    }
    r->reported_ns = now_ns;
    r->term = term;
    slice_copy_text(r->name, sizeof r->name, op->gateway);
    slice_copy_text(r->reason, sizeof r->reason, op->reason);
    if (op->count > 0 &&
        (d->inspect.push_report_bytes > ALL_BYTES_MAX || !make_room(d, r, op->count))) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < op->count; i++) {
        take_entry(d, r, &op->reports[i]);
    }
    return HF_OK;
}

void push_reports_answer(struct dispatch *d, struct dispatch_session *s,
                         const struct op_request *request, uint64_t start_ns)
{
    struct op_reply reply = reply_begin(d, request->id, OP_PUSH_REPORT);
    int rc;

    /* Forget reports that are old or from another term, because the gateway may have sent updates
     * to another leader meanwhile. */
    if (s->push_reporter != NULL && (is_silent(s->push_reporter, start_ns) ||
                                     s->push_reporter->term != reply.stamp.term)) {
        push_reports_forget(d, s);
    }
    reply.existed.existed = s->push_reporter != NULL;
    rc = take_report(d, s, &request->push_report, reply.stamp.term, start_ns);
    if (rc != HF_OK) {
        reply_refuse(d, &reply, rc);
    }
    (void)session_send(d, s, &reply, start_ns);
}

/* ---- showing them ---- */

struct service {
    uint32_t gateways; /* How many gateways deliver to the target. */
    enum push_state state;
};

/* A target that should get messages is unreachable if no gateway delivers it, and one has
 * failed to connect. */
static struct service service_of(const struct dispatch *d,
                                 const struct machine_push_target *target,
                                 enum push_state state)
{
    const uint64_t now_ns = uv_hrtime();
    uint32_t count = 0;
    bool unreachable = false;

    for (const struct push_reporter *r = d->inspect.push_reporters; r != NULL;
         r = r->next) {
        const struct verdict *v = find_verdict(r, target);

        if (v != NULL && !is_silent(r, now_ns)) {
            count += v->delivers;
            unreachable |= v->unreachable;
        }
    }
    if (count == 0 && unreachable && (state == PUSH_ACTIVE || state == PUSH_TRYING)) {
        state = PUSH_UNREACHABLE;
    }
    return (struct service){count, state};
}

static struct slice text_or_absent(const char *text)
{
    return text != NULL && text[0] != '\0' ? slice_text(text) : (struct slice){0};
}

static struct op_push_gateway describe(struct dispatch *d,
                                       const struct push_reporter *r,
                                       struct slice queue, const struct verdict *v)
{
    struct op_push_gateway out = {.name = slice_text(r->name)};

    if (!may_receive(d, r->session, queue)) {
        out.reason =
            slice_text("its login has no permission to receive from this queue");
    } else if (v != NULL && v->delivers) {
        out.active = true;
        out.secret = text_or_absent(v->text);
    } else {
        out.reason = text_or_absent(v != NULL ? v->text : r->reason);
    }
    return out;
}

static int add_gateways(struct dispatch *d, const struct machine_push_target *target,
                        struct op_push_target *out)
{
    const uint64_t now_ns = uv_hrtime();

    out->gateways = arena_get(&d->arena, LIMIT_PUSH_GATEWAYS * sizeof *out->gateways);
    if (out->gateways == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (const struct push_reporter *r = d->inspect.push_reporters;
         r != NULL && out->gateway_count < LIMIT_PUSH_GATEWAYS; r = r->next) {
        if (!is_silent(r, now_ns)) {
            out->gateways[out->gateway_count++] =
                describe(d, r, out->queue, find_verdict(r, target));
        }
    }
    return HF_OK;
}

int push_reports_add(struct dispatch *d, const struct op_push_list *op,
                     struct op_push_list_reply *list)
{
    int rc = HF_OK;

    for (uint32_t i = 0; i < list->count && rc == HF_OK && dispatch_leads(d); i++) {
        struct op_push_target *out = &list->targets[i];
        struct machine_push_target target;

        if (machine_find_push_target(raftlog_machine(d->log), out->queue, &target)) {
            const struct service service = service_of(d, &target, out->state);

            out->served_by = service.gateways;
            out->state = service.state;
            rc = op->queue.len > 0 ? add_gateways(d, &target, out) : HF_OK;
        }
    }
    return rc;
}

struct scrape {
    struct dispatch *dispatch;
    enum metrics_leader figure;
    struct op_buffer *out;
};

static void add_metric(void *ctx, struct slice queue,
                       const struct machine_push_target *target)
{
    const struct scrape *s = ctx;
    const struct service service = service_of(s->dispatch, target, target->state);

    metrics_leader_value(s->out, s->figure, queue,
                         s->figure == METRICS_PUSH_STATE ? (uint32_t)service.state
                                                         : service.gateways);
}

void dispatch_push_metrics(struct dispatch *d, struct op_buffer *out)
{
    for (enum metrics_leader figure = METRICS_PUSH_STATE;
         figure <= METRICS_PUSH_GATEWAYS; figure++) {
        metrics_leader_head(out, figure);
        if (dispatch_leads(d)) {
            machine_each_push_target(raftlog_machine(d->log), add_metric,
                                     &(struct scrape){d, figure, out});
        }
    }
}
