/* connections.c: who is connected to this node, and the end of a connection that somebody
 * asks for. Each node answers for its own. */
#include "broker/daemon/request/dispatch_inside.h"

#include <inttypes.h>

void connections_join(struct dispatch *d, struct dispatch_session *s)
{
    s->number = ++d->inspect.connections;
    s->since_ns = uv_hrtime();
    s->used_ns = s->since_ns;
    s->listed_next = d->inspect.listed;
    if (d->inspect.listed != NULL) {
        d->inspect.listed->listed_prev = s;
    }
    d->inspect.listed = s;
    d->inspect.listed_count++;
}

void connections_leave(struct dispatch *d, struct dispatch_session *s)
{
    if (s->number == 0) {
        return;
    }
    if (s->listed_prev != NULL) {
        s->listed_prev->listed_next = s->listed_next;
    } else {
        d->inspect.listed = s->listed_next;
    }
    if (s->listed_next != NULL) {
        s->listed_next->listed_prev = s->listed_prev;
    }
    s->listed_prev = NULL;
    s->listed_next = NULL;
    s->number = 0;
    d->inspect.listed_count--;
}

/* Returns the session with the lowest number above `after`. The list begins with the newest
 * session. */
static struct dispatch_session *first_after(struct dispatch *d, uint64_t after)
{
    struct dispatch_session *found = NULL;

    for (struct dispatch_session *s = d->inspect.listed; s != NULL && s->number > after;
         s = s->listed_next) {
        found = s;
    }
    return found;
}

/* How many messages of the queue this request would take now. */
static uint32_t room_of(const struct request *r, struct slice name, uint32_t number)
{
    const struct receive *receive = (const struct receive *)(const void *)r;

    if (r->op == OP_SUBSCRIBE && !r->in_doubt) {
        return slice_equal(name, subscription_queue(r)) ? subscription_credit_left(r)
                                                        : 0;
    }
    if (r->op != OP_RECEIVE || r->in_doubt || !receive->parked) {
        return 0;
    }
    for (uint32_t i = 0; i < receive->waiter.want_count; i++) {
        if (receive->waiter.wants[i].queue == number) {
            return receive->waiter.max;
        }
    }
    return 0;
}

static void describe_consumer(struct dispatch *d, const struct dispatch_session *s,
                              uint64_t consumer, struct op_connection_use *use)
{
    struct machine_queue q;

    if (use->queue.data == NULL || !dispatch_leads(d) ||
        machine_find_queue(raftlog_machine(d->log), use->queue, &q) != HF_OK) {
        return;
    }
    /* The connection does not learn of leases that expire, but it cannot hold more than the
     * queue has, nor any while another consumer is active. */
    if (q.single && q.active != 0 && consumer != q.active) {
        use->held = 0;
    }
    use->held = use->held < q.leased ? use->held : q.leased;
    /* A consumer that has no identity (number 0) is the active one only while it holds leases. */
    use->active = q.single && consumer == q.active &&
                  (consumer != 0 || (q.held && use->held > 0));
    for (const struct request *r = s->requests; r != NULL; r = r->next) {
        use->credit += room_of(r, use->queue, q.number);
    }
}

/* False: the arena is full. */
static bool describe(struct dispatch *d, const struct dispatch_session *s,
                     int64_t now_ms, struct op_connection_info *out)
{
    uint64_t now_ns = uv_hrtime();

    *out = (struct op_connection_info){
        .connection = s->number,
        .address = slice_text(s->peer),
        .bytes_in = s->bytes_in,
        .bytes_out = s->bytes_out,
        .created_at = now_ms - (int64_t)((now_ns - s->since_ns) / 1000000),
        .used_at = now_ms - (int64_t)((now_ns - s->used_ns) / 1000000),
        .uses = arena_get(&d->arena, USAGE_PLACES * sizeof *out->uses)};
    if (s->actor_len > 0) {
        out->actor = slice_of(s->actor, s->actor_len);
    }
    if (s->auth.known) {
        out->user = slice_text(s->auth.user);
        out->mechanism =
            slice_text(s->auth.by_token || s->auth.root ? "TOKEN" : SCRAM_MECHANISM);
    }
    if (s->tls_version != NULL) {
        out->tls =
            slice_text(arena_print(&d->arena, "%s %s", s->tls_version, s->tls_cipher));
    }
    if (out->uses == NULL) {
        return false;
    }
    out->use_count = usage_list(&s->usage, out->uses);
    for (uint32_t i = 0; i < out->use_count; i++) {
        describe_consumer(d, s, usage_consumer(&s->usage, i), &out->uses[i]);
        /* A gateway's clients may settle through any connection, so this count would be wrong.
         * The gateway counts their leases itself. */
        if (slice_equal(out->actor, slice_text(USAGE_GATEWAY))) {
            out->uses[i].held = 0;
        }
    }
    return true;
}

void connections_list(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns)
{
    const struct op_connection_list *op = &request->connection_list;
    struct op_reply reply = reply_begin(d, request->id, request->op);
    struct op_connection_list_reply *list = &reply.connection_list;
    int64_t now_ms = raftlog_now_ms(d->log);

    list->connections = arena_get(&d->arena, op->limit * sizeof *list->connections);
    for (const struct dispatch_session *next = first_after(d, op->after);
         next != NULL && reply.error.status == HF_OK; next = next->listed_prev) {
        if (list->count == op->limit) {
            list->more = true;
            break;
        }
        if (list->connections == NULL ||
            !describe(d, next, now_ms, &list->connections[list->count++])) {
            reply_refuse(d, &reply, HF_E_MEMORY_LOW);
        }
    }
    (void)session_send(d, s, &reply, start_ns);
}

void connections_close(struct dispatch *d, struct dispatch_session *s,
                       const struct op_request *request, uint64_t start_ns)
{
    uint64_t number = request->connection_close.connection;
    struct dispatch_session *found = first_after(d, number - 1);
    struct op_reply reply = reply_begin(d, request->id, request->op);

    if (found == NULL || found->number != number || found->end == NULL) {
        reply.error.element = slice_text("connection");
        reply.error.message =
            slice_text("this node has no such connection: it was closed, or belongs "
                       "to another node");
        reply_refuse(d, &reply, HF_E_NOT_FOUND);
        found = NULL;
    }
    (void)session_send(d, s, &reply, start_ns);
    if (found != NULL) {
        found->end(found->ctx);
    }
}
