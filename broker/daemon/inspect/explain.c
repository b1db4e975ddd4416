/* explain.c: EXPLAIN: add the leader's connections to what the state says, and leave out what
 * the caller may not see.
 *
 * A consumer is a receive that waits, a subscription, or a connection that has received from
 * the queue before. A gateway's connection outlives its clients, so its earlier receives count
 * only while it has work in hand, or for a moment after one that the next may follow. */
#include "broker/daemon/request/dispatch_inside.h"
#include "broker/daemon/inspect/explain_words.h"
#include "broker/daemon/request/hidden_urls.h"
#include "proto/push_settings.h"
#include "proto/tag_filter.h"

#include <sys/param.h>

#define GATEWAY_POLL_MS 2000
/* The most bytes of filters that one request compares with the tags of the ready messages. */
#define COMPARED_BYTES_MAX (4u << 20)

struct survey {
    struct machine *machine;
    const struct op_explain *op;
    const struct explanation *e;
    const struct explain_message *next; /* the ready message that a filter must pass */
    /* The leased message whose connection is searched for, or NULL. */
    const struct explain_message *held;
    const struct dispatch_session *holder;
    bool holders_differ; /* More than one connection could be the holder. */
    bool users_differ;
    int64_t now_ms;
    /* From machine_read_mark, to limit the records that this request reads. */
    uint64_t mark;
    struct slice last_filter; /* The workers of one program all have the same. */
    uint64_t compared_bytes;
    struct explain_consumers found;
};

static bool is_gateway(const struct dispatch_session *s)
{
    return slice_equal(slice_of(s->actor, s->actor_len), slice_text(USAGE_GATEWAY));
}

/* Remove the tags that this consumer takes from the unserved ones. In doubt, all count as served. */
static void serve_tags(struct survey *v, struct slice filter, bool whole)
{
    struct explain_consumers *found = &v->found;
    uint32_t kept = 0;

    if (!whole && v->last_filter.len > 0 && slice_equal(filter, v->last_filter)) {
        return;
    }
    v->last_filter = filter;
    v->compared_bytes += (uint64_t)filter.len * found->unserved_count;
    for (uint32_t i = 0;
         !whole && v->compared_bytes <= COMPARED_BYTES_MAX && i < found->unserved_count;
         i++) {
        if (!filter_takes(filter, found->unserved[i].tag)) {
            found->unserved[kept++] = found->unserved[i];
        }
    }
    found->unserved_count = kept;
}

/* Count a consumer, and whether its filter matches. For a whole queue, the filter is tried on all
 * ready messages until the request has read too many records, and after that only on the next
 * message. */
static void add_consumer(struct survey *v, struct slice filter, bool whole,
                         bool waiting)
{
    bool of_queue = !v->op->has_id && v->op->key.data == NULL &&
                    !machine_read_is_spent(v->machine, v->mark);
    bool matches =
        of_queue ? machine_may_receive(v->machine, v->e->queue, filter, whole)
                 : (whole && v->e->group.len > 0) || filter_takes(filter, v->next->tag);

    serve_tags(v, filter, whole);
    v->found.count++;
    v->found.matching += matches;
    v->found.waiting += matches && waiting;
    if (!matches) {
        v->found.filter = filter;
    }
}

static void add_request(struct survey *v, const struct request *r)
{
    const struct receive *receive = (const struct receive *)(const void *)r;

    if (r->op == OP_SUBSCRIBE && slice_equal(subscription_queue(r), v->op->queue)) {
        add_consumer(v, subscription_filter(r), false, subscription_credit_left(r) > 0);
    }
    for (uint32_t i = 0; r->op == OP_RECEIVE && i < receive->waiter.want_count; i++) {
        if (receive->waiter.wants[i].queue == v->e->queue) {
            add_consumer(v, receive->filter, receive->whole, true);
        }
    }
}

/* A lease stores the consumer's name and not its connection. So a session may be the holder if it
 * used that name and was receiving when the lease began. */
static void match_holder(struct survey *v, const struct dispatch_session *s,
                         const struct usage_receiver *use)
{
    if (v->held == NULL || use->first_ms == 0 || use->first_ms > v->held->since_ms ||
        use->last_ms < v->held->since_ms ||
        !(use->has_many_names || slice_equal(use->consumer, v->held->consumer))) {
        return;
    }
    if (v->holder != NULL) {
        v->holders_differ = true;
        v->users_differ |= strcmp(v->holder->auth.user, s->auth.user) != 0;
    }
    v->holder = s;
}

static void add_session(struct survey *v, const struct dispatch_session *s)
{
    uint32_t before = v->found.count;
    struct usage_receiver use;
    int64_t idle_ms;

    for (const struct request *r = s->requests; r != NULL; r = r->next) {
        if (!r->in_doubt) {
            add_request(v, r);
        }
    }
    if (!usage_receiver(&s->usage, v->op->queue, &use)) {
        return;
    }
    match_holder(v, s, &use);
    idle_ms = v->now_ms > use.asked_ms ? v->now_ms - use.asked_ms : 0;
    if (is_gateway(s) && (v->found.idle_ms < 0 || idle_ms < v->found.idle_ms)) {
        v->found.idle_ms = idle_ms;
    }
    if (v->found.count == before &&
        (!is_gateway(s) || (use.holds && v->e->leased > 0) ||
         (idle_ms < GATEWAY_POLL_MS &&
          (use.was_served || !filter_is_open(use.filter))))) {
        add_consumer(v, use.filter, use.whole, false);
    }
}

static bool may(struct machine *m, struct slice viewer, uint32_t right,
                struct slice name)
{
    return viewer.data == NULL || (machine_rights_implied(machine_rights(
                                       m, viewer, name, right == RIGHT_CLUSTER)) &
                                   right) != 0;
}

/* Name the holder's user and address only to a caller that may list connections, or that is the
 * same user. */
static void name_holder(struct survey *v, struct slice viewer)
{
    const struct dispatch_session *s = v->holder;

    if (s == NULL || v->users_differ ||
        !(may(v->machine, viewer, RIGHT_CLUSTER, slice_text("")) ||
          (s->auth.known && slice_equal(viewer, slice_text(s->auth.user))))) {
        return;
    }
    if (s->auth.known) {
        v->found.user = slice_text(s->auth.user);
    }
    if (!v->holders_differ && !is_gateway(s)) {
        v->found.address = slice_text(s->peer);
    }
}

/* Hide details of another queue from a caller that may not view it. The name of the
 * dead-letter queue stays, because it is an attribute of this queue. */
static void hide_other_queue(struct machine *m, struct slice viewer,
                             struct explanation *e)
{
    if (e->moved_to.len > 0 && !may(m, viewer, RIGHT_VIEW, e->moved_to)) {
        e->message.error = (struct slice){0};
        e->moved_to = e->is_retriable ? e->moved_to : (struct slice){0};
        e->is_retriable = false;
    }
}

static int find_push_target(struct dispatch *d, const struct dispatch_session *s,
                            struct survey *v)
{
    const struct op_push_list op = {.queue = v->op->queue, .limit = 1};
    struct op_reply reply = {.op = OP_PUSH_LIST};
    int rc;

    machine_push_list(v->machine, &op, v->now_ms, &d->arena, &reply);
    if (reply.error.status != HF_OK || reply.push_list.count == 0) {
        return reply.error.status == HF_E_MEMORY_LOW ? HF_E_MEMORY_LOW : HF_OK;
    }
    v->found.push = reply.push_list.targets;
    rc = push_reports_add(d, &op, &reply.push_list);
    return rc == HF_OK && gate_viewer(d, s).data != NULL
               ? hidden_urls_shorten(&s->auth, v->machine, OP_PUSH_LIST, &d->arena,
                                     &reply)
               : rc;
}

/* Nothing in the state blocks the message or the first message of its group, so look for the
 * reason in the consumers or the push target. */
static void blame_consumers(struct explanation *e,
                            const struct explain_consumers *found)
{
    const struct op_push_target *push = found->push;

    if (push == NULL) {
        if (e->reason == EXPLAIN_READY && found->matching == 0) {
            e->reason =
                found->count == 0 ? EXPLAIN_NO_CONSUMER : EXPLAIN_FILTER_MISMATCH;
        }
    } else if (push->state == PUSH_STOPPED) {
        e->reason = EXPLAIN_PUSH_STOPPED;
    } else if (push->served_by == 0 && push->state != PUSH_HELD) {
        e->reason = EXPLAIN_PUSH_NO_GATEWAY;
    } else if (push->state != PUSH_ACTIVE) {
        e->reason = EXPLAIN_PUSH_HELD;
        e->until_ms = push->until;
    }
}

/* A lease counts as a running job. Messages that wait in a worker's buffer raise both the number
 * of leases and the run time, so the estimate holds for them too. */
static int add_pace(struct dispatch *d, struct survey *v)
{
    const struct explanation *e = v->e;
    const bool of_queue = !v->op->has_id && v->op->key.data == NULL;
    const bool is_backlog = e->reason == EXPLAIN_INFLIGHT_LIMIT ||
                            (e->reason == EXPLAIN_READY && v->found.waiting == 0);
    int rc = HF_OK;

    if (is_backlog || e->reason == EXPLAIN_READY || e->reason == EXPLAIN_LEASED) {
        rc = sampling_run_pace(d, v->op->queue, v->now_ms, &v->found.pace);
    }
    if (is_backlog) {
        v->found.backlog_ms = run_pace_backlog_ms(
            &v->found.pace, of_queue ? e->peers : e->ahead, e->leased);
    }
    return rc;
}

static void add_room(struct dispatch *d, struct survey *v, struct slice viewer)
{
    struct explain_room *room = &v->found.room;
    struct raftlog_status status;

    if (raftlog_lacks_space(d->log, SPACE_FOR_SEND)) {
        raftlog_status(d->log, &status);
        room->cluster_why = status.disk_why;
    }
    room_report(v->machine, v->e->queue, room->cluster_why != NULL, &room->report);
    if (room->report.largest.len > 0 &&
        !may(v->machine, viewer, RIGHT_VIEW, room->report.largest)) {
        room->report.largest = (struct slice){0};
    }
}

static void fill_reply(const struct explanation *e, const struct survey *v,
                       struct op_explain_reply *out)
{
    static const char *const reasons[] = {
#define X(name, word) #word,
        EXPLAIN_REASON_MAP(X)
#undef X
    };
    const struct explain_message *cause =
        e->reason == EXPLAIN_BEHIND_GROUP ? &e->other : &e->message;

    out->reason = slice_text(reasons[e->reason]);
    out->id = e->message.id;
    out->until = e->until_ms != 0 ? e->until_ms : cause->due_ms;
    out->job_state = e->job_state;
    out->ahead = e->ahead;
    out->cursor = e->search.cursor;
    out->searched = e->search.visited;
    out->moved_to = e->moved_to;
    out->user = v->found.user;
    out->run_time = (int64_t)v->found.pace.run_ms;
    out->earlier_run_time = (int64_t)v->found.pace.earlier_run_ms;
    out->backlog_time = v->found.backlog_ms;
    out->unserved = v->found.unserved;
    out->unserved_count = v->found.unserved_count;
    if (e->reason == EXPLAIN_BEHIND_GROUP) {
        out->behind = e->other.id;
    }
    if (v->held != NULL) {
        out->consumer = v->held->consumer;
    }
    if (cause->retry || cause->state == MESSAGE_PARKED ||
        e->reason == EXPLAIN_DEAD_LETTERED || e->reason == EXPLAIN_FAILED) {
        out->last_error = cause->error;
    } else if (v->found.push != NULL &&
               (v->found.push->state != PUSH_ACTIVE ||
                push_error_is_recent(v->found.push->last_error_at,
                                     v->found.push->changed_at, v->now_ms))) {
        out->last_error = v->found.push->last_error;
    }
}

void explain_answer(struct dispatch *d, const struct dispatch_session *s,
                    const struct op_explain *op, struct op_reply *reply)
{
    struct slice viewer = gate_viewer(d, s);
    struct explanation e;
    struct survey v = {.machine = raftlog_machine(d->log),
                       .op = op,
                       .e = &e,
                       .now_ms = reply->stamp.cluster_ms,
                       .mark = machine_read_mark(raftlog_machine(d->log)),
                       .found.idle_ms = -1};

    if (machine_explain(v.machine, op, v.now_ms, &d->arena, &e, &reply->error) !=
        HF_OK) {
        return;
    }
    hide_other_queue(v.machine, viewer, &e);
    v.next = e.other.state == MESSAGE_READY ? &e.other : &e.message;
    v.held = e.message.state == MESSAGE_LEASED ? &e.message
             : e.other.state == MESSAGE_LEASED ? &e.other
                                               : NULL;
    v.found.unserved =
        arena_get(&d->arena, e.ready_tag_count * sizeof *v.found.unserved);
    for (uint32_t i = 0; v.found.unserved != NULL && i < e.ready_tag_count; i++) {
        v.found.unserved[v.found.unserved_count++].tag = e.ready_tags[i];
    }
    for (const struct dispatch_session *one = d->inspect.listed; one != NULL;
         one = one->listed_next) {
        add_session(&v, one);
    }
    v.found.unserved_count =
        v.found.count > 0 ? MIN(v.found.unserved_count, LIMIT_UNSERVED_TAGS) : 0;
    name_holder(&v, viewer);
    if (e.reason == EXPLAIN_READY || e.other.state == MESSAGE_READY) {
        reply->error.status = find_push_target(d, s, &v);
        blame_consumers(&e, &v.found);
    }
    if (reply->error.status == HF_OK) {
        reply->error.status = add_pace(d, &v);
    }
    add_room(d, &v, viewer);
    fill_reply(&e, &v, &reply->explain);
    reply->explain.explanation = explain_words(op, &e, &v.found, v.now_ms,
                                               dispatch_date_offset_ms(d), &d->arena);
    if (reply->explain.explanation.data == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
}
