/* read.c: what is answered from the applied state: by the leader while a majority
 * follows it, by any node for who asked for stale data. */
#include "broker/daemon/request/access.h"
#include "broker/daemon/request/dispatch_inside.h"
#include "broker/daemon/request/hidden_urls.h"
#include "raftlog/machine/frozen/activity.h"

#include <stdlib.h>
#include <string.h>

/* A GRANT_DEPENDENTS between two of its steps. */
struct search {
    struct machine_dependents_search at;
    struct arena arena;
    struct op_reply reply;
};

/* What the applied state says. `search` is NULL, or has the answer already. */
static void read_or_take(struct dispatch *d, struct dispatch_session *s,
                         const struct op_request *request, const struct search *search,
                         struct op_reply *reply)
{
    struct op_request narrowed = *request;

    if (session_is_full(s)) {
        reply->error.message =
            slice_text("too many unread responses on this or other connections "
                       "(max-unsent-bytes)");
        reply_refuse(d, reply, HF_E_MEMORY_LOW);
        return;
    }
    access_narrow(gate_viewer(d, s), &narrowed);
    if (search != NULL) {
        reply->error = search->reply.error;
        reply->grant_dependents = search->reply.grant_dependents;
    } else if (request->op == OP_EXPLAIN) {
        const struct activity_scope scope = activity_begin(raftlog_machine(d->log), request);

        explain_answer(d, s, &request->explain, reply);
        activity_end(raftlog_machine(d->log), &scope);
    } else {
        machine_read(raftlog_machine(d->log), &narrowed, reply->stamp.cluster_ms, &d->arena,
                     reply);
    }
    if (request->op == OP_PUSH_LIST && reply->error.status == HF_OK) {
        reply->error.status = push_reports_add(d, &request->push_list, &reply->push_list);
    }
    if (reply->error.status == HF_OK && gate_viewer(d, s).data != NULL) {
        reply->error.status = hidden_urls_shorten(&s->auth, raftlog_machine(d->log),
                                                  request->op, &d->arena, reply);
    }
    reply->id = request->id;
    reply->op = request->op;
    if (reply->error.status != HF_OK) {
        reply_refuse(d, reply, reply->error.status);
    }
}

void read_state(struct dispatch *d, struct dispatch_session *s,
                const struct op_request *request, struct op_reply *reply)
{
    read_or_take(d, s, request, NULL, reply);
}

/* ---- until it is sure who leads ---- */

/* A read that waits, with its fields. */
struct held_read {
    struct request request;
    struct raftlog_read_wait wait;
    struct search *search; /* NULL unless it has begun one */
    uint32_t fields_len;
    uint8_t fields[];
};

static void wait_for_turn(struct dispatch *d, struct request *r);

static bool may_answer_now(const struct dispatch *d, const struct dispatch_session *s,
                           const struct op_request *request)
{
    return (s->stale_reads && !selection_may_be_idle(request)) || raftlog_surely_leads(d->log);
}

void read_hold(struct request *r)
{
    struct dispatch *d = r->dispatch;

    r->in_doubt = true;
    r->doubt_ms = raftlog_clock_ms(d->log);
    r->next_in_doubt = NULL;
    *d->in_doubt_end = r;
    d->in_doubt_end = &r->next_in_doubt;
}

static void add_cold_read(struct dispatch *d, struct request *r)
{
    r->next_in_doubt = NULL;
    *d->cold_reads_end = r;
    d->cold_reads_end = &r->next_in_doubt;
    d->cold_read_count++;
}

/* Encoded anew: what else the client sent along need not be kept. `wait` is NULL unless
 * the read waits for the disk. */
static void hold_read(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, const struct raftlog_read_wait *wait,
                      uint64_t start_ns)
{
    struct held_read *held = NULL;
    struct slice fields;

    if (dispatch_encode(d, request, &fields) == HF_OK) {
        held = malloc(sizeof *held + fields.len);
    }
    if (held == NULL) {
        session_refuse(d, s, request, HF_E_MEMORY_LOW, NULL, start_ns);
        return;
    }
    memset(held, 0, sizeof *held);
    held->fields_len = fields.len;
    memcpy(held->fields, fields.data, fields.len);
    request_begin(d, s, &held->request, request->id, request->op, start_ns);
    s->in_doubt++;
    held->request.in_doubt = true;
    if (wait != NULL) {
        held->wait = *wait;
        add_cold_read(d, &held->request);
    } else if (may_answer_now(d, s, request)) {
        wait_for_turn(d, &held->request);
    } else {
        read_hold(&held->request);
    }
}

void read_answer(struct dispatch *d, struct dispatch_session *s,
                 const struct op_request *request, struct slice fields, uint64_t start_ns)
{
    struct op_reply reply = reply_begin(d, request->id, request->op);
    struct raftlog_read_wait wait = {0};

    if (raftlog_read_waits(d->log, request->op, fields, &wait)) {
        hold_read(d, s, request, &wait, start_ns);
        return;
    }
    if (!may_answer_now(d, s, request) || request->op == OP_GRANT_DEPENDENTS) {
        hold_read(d, s, request, NULL, start_ns);
        return;
    }
    if (selection_may_be_idle(request)) {
        selection_step(d, s, request, fields, start_ns);
        return;
    }
    read_state(d, s, request, &reply);
    if (request->op != OP_JOB_WAIT || !job_wait_begin(d, s, request, &reply, start_ns)) {
        session_send(d, s, &reply, start_ns);
    }
}

static struct request *take_held(struct dispatch *d)
{
    struct request *r = d->in_doubt;

    d->in_doubt = r->next_in_doubt;
    if (d->in_doubt == NULL) {
        d->in_doubt_end = &d->in_doubt;
    }
    return r;
}

static struct request *take_cold_read(struct dispatch *d)
{
    struct request *r = d->cold_reads;

    d->cold_reads = r->next_in_doubt;
    if (--d->cold_read_count == 0) {
        d->cold_reads_end = &d->cold_reads;
    }
    return r;
}

static void end_doubt(struct request *r)
{
    r->in_doubt = false;
    if (r->session != NULL && !op_polls(r->op)) {
        r->session->in_doubt--;
    }
}

static void search_free(struct search *search)
{
    if (search != NULL) {
        arena_done(&search->arena);
        free(search);
    }
}

/* NULL: the request has begun none. It is the caller's to free. */
static struct search *search_of(const struct request *r)
{
    return op_polls(r->op) ? NULL : ((const struct held_read *)(const void *)r)->search;
}

/* Take a step. HF_E_MEMORY_LOW. */
static int search_on(struct dispatch *d, struct held_read *held,
                     const struct op_request *request, bool *done)
{
    struct activity_scope scope;

    if (held->search == NULL) {
        held->search = calloc(1, sizeof *held->search);
        if (held->search == NULL) {
            return HF_E_MEMORY_LOW;
        }
        arena_init(&held->search->arena, DISPATCH_ARENA_BYTES);
    }
    scope = activity_begin(raftlog_machine(d->log), request);
    *done = machine_grant_dependents_step(raftlog_machine(d->log), &request->grant_dependents,
                                          &held->search->at, &held->search->arena,
                                          &held->search->reply);
    activity_end(raftlog_machine(d->log), &scope);
    return HF_OK;
}

/* The step gets a new request if it is logged, so the held one ends here. */
static void take_held_step(struct dispatch *d, struct held_read *held,
                           const struct op_request *request)
{
    struct request *r = &held->request;

    end_doubt(r);
    request_unlink(r);
    d->audit = r->audit;
    selection_step(d, r->session, request, slice_of(held->fields, held->fields_len), r->start_ns);
    free(held);
}

static void answer_held(struct dispatch *d, struct held_read *held)
{
    struct request *r = &held->request;
    struct op_reply reply = reply_begin(d, r->id, r->op);
    struct op_error error = {0};
    struct op_request request;
    struct search *search;
    bool done = true;
    int rc;

    arena_reset(&d->arena);
    rc = op_decode_fields(slice_of(held->fields, held->fields_len), r->op, &d->arena,
                          &request, &error);
    request.id = r->id;
    request.op = r->op;
    if (rc == HF_OK && selection_may_be_idle(&request)) {
        take_held_step(d, held, &request);
        return;
    }
    if (rc == HF_OK && r->op == OP_GRANT_DEPENDENTS) {
        rc = search_on(d, held, &request, &done);
    }
    if (!done) {
        wait_for_turn(d, r);
        return;
    }
    search = held->search;
    if (rc == HF_OK) {
        read_or_take(d, r->session, &request, search, &reply);
    } else {
        reply_refuse(d, &reply, rc); /* out of memory */
    }
    end_doubt(r);
    if (r->op == OP_JOB_WAIT && job_wait_begin(d, r->session, &request, &reply, r->start_ns)) {
        request_unlink(r); /* The wait has its own request. */
        free(r);
        return;
    }
    request_answer(r, &reply);
    search_free(search);
}

/* The read may be stale, or a majority has confirmed this leader since it came. So any later
 * state will do. */
static void on_turn(struct turn_waiter *w)
{
    struct request *r = TURN_OWNER(w, struct request, turn);
    struct dispatch *d = r->dispatch;

    if (r->session == NULL ||
        (!dispatch_leads(d) && dispatch_is_for_leader(d, r->session, r->op))) {
        search_free(search_of(r));
        end_doubt(r);
        request_refuse(r, HF_E_NOT_LEADER);
    } else if (op_polls(r->op)) {
        end_doubt(r);
        receive_answer_empty(r);
    } else {
        answer_held(d, (struct held_read *)(void *)r);
    }
}

static void wait_for_turn(struct dispatch *d, struct request *r)
{
    r->turn = (struct turn_waiter){.go_on = on_turn};
    turn_wait(&d->turn, op_polls(r->op) ? TURN_WAKEUPS : TURN_READS, &r->turn);
}

/* A read whose records are in memory goes on like a new one. Finding that out may cost as much
 * as the read. Returns how many were not looked at; they come first in the next turn. */
static uint32_t release_cold_reads(struct dispatch *d)
{
    const enum turn_lane previous = turn_switch(&d->turn, TURN_READS);
    uint32_t left = d->cold_read_count;

    for (; left > 0 && turn_has_time(&d->turn, TURN_READS); left--) {
        struct request *r = take_cold_read(d);
        struct held_read *held = (struct held_read *)(void *)r;
        const bool wanted = !d->stopping && r->session != NULL;

        if (wanted && raftlog_read_waits(d->log, r->op, slice_of(held->fields, held->fields_len),
                                         &held->wait)) {
            add_cold_read(d, r);
        } else if (wanted && !dispatch_is_for_leader(d, r->session, r->op)) {
            wait_for_turn(d, r);
        } else {
            read_hold(r);
        }
        turn_count(&d->turn, TURN_COSTLY);
    }
    (void)turn_switch(&d->turn, previous);
    return left;
}

bool read_go_on(struct dispatch *d)
{
    const bool again = d->cold_reads != NULL && release_cold_reads(d) > 0;

    while (d->in_doubt != NULL) {
        if (!dispatch_leads(d)) {
            struct request *r = take_held(d);

            end_doubt(r);
            request_refuse(r, HF_E_NOT_LEADER);
        } else if (raftlog_may_read(d->log, d->in_doubt->doubt_ms)) {
            wait_for_turn(d, take_held(d));
        } else {
            break;
        }
    }
    return again;
}

static void forget(struct request *r)
{
    search_free(search_of(r));
    request_unlink(r);
    audit_end(r->audit, HF_E_CLOSED);
    free(r);
}

static void forget_lane(struct dispatch *d, enum turn_lane lane)
{
    struct turn_waiter *w;

    while ((w = TAILQ_FIRST(&d->turn.lanes[lane].line)) != NULL) {
        turn_cancel(&d->turn, w);
        if (w->go_on == on_turn) {
            forget(TURN_OWNER(w, struct request, turn));
        }
    }
}

void read_forget(struct dispatch *d)
{
    while (d->cold_reads != NULL) {
        forget(take_cold_read(d));
    }
    while (d->in_doubt != NULL) {
        forget(take_held(d));
    }
    forget_lane(d, TURN_READS);
    forget_lane(d, TURN_WAKEUPS);
}
