/* handover.c: refusals, and questions, that wait for the next leader.
 *
 * In a planned change of the leader every client that waits here is to be told where to go
 * on. This node knows it when the next leader serves, mostly within 100 ms. Until then it
 * holds these refusals back: a client that is told "no leader" pauses for longer. It holds
 * them for a second at most (raftlog_hands_over), also when its process stops.
 *
 * Who has lost the leader asks the other nodes (NODE_STATUS with `after_term`), and is told as
 * soon as they know: nobody asks again and again while an election is under way.
 *
 * A request that is held is marked `in_doubt`. When its session closes it loses it, as a
 * request does that waits for the log, and is answered to nobody. */
#include "broker/daemon/request/dispatch_inside.h"

#include <stdlib.h>

#define SEEK_MS 1000

bool handover_hold(struct request *r)
{
    struct dispatch *d = r->dispatch;

    if (r->session == NULL || !raftlog_hands_over(d->log)) {
        return false;
    }
    r->in_doubt = true;
    r->next_in_doubt = d->moving;
    d->moving = r;
    return true;
}

void handover_seek(struct request *r, uint64_t after_term)
{
    struct dispatch *d = r->dispatch;

    r->in_doubt = true;
    r->after_term = after_term;
    r->doubt_ms = raftlog_clock_ms(d->log);
    r->next_in_doubt = d->seeking;
    d->seeking = r;
    handover_go_on(d);
}

/* This node serves, or it follows one that was elected since. */
static bool knows_leader(const struct dispatch *d, uint64_t term, uint64_t after_term)
{
    uint64_t leader;

    (void)raftlog_leader_address(d->log, &leader);
    return raftlog_serving(d->log) ||
           (leader != 0 && leader != d->config.node && term > after_term);
}

static void answer_seekers(struct dispatch *d)
{
    struct request **at = &d->seeking;
    struct raftlog_status status;

    if (d->seeking == NULL) {
        return;
    }
    raftlog_status(d->log, &status);
    while (*at != NULL) {
        struct request *r = *at;
        struct op_reply reply;

        if (r->session != NULL && !d->stopping &&
            raftlog_clock_ms(d->log) - r->doubt_ms < SEEK_MS &&
            !knows_leader(d, status.term, r->after_term)) {
            at = &r->next_in_doubt;
            continue;
        }
        *at = r->next_in_doubt;
        reply = reply_begin(d, r->id, r->op);
        dispatch_node_status(d, &status, &reply.node_status);
        request_answer(r, &reply);
    }
}

void handover_go_on(struct dispatch *d)
{
    struct request *r = d->moving;

    answer_seekers(d);
    if (r == NULL || raftlog_hands_over(d->log)) {
        return;
    }
    d->moving = NULL;
    while (r != NULL) {
        struct request *next = r->next_in_doubt;

        r->in_doubt = false;
        request_refuse(r, HF_E_NOT_LEADER);
        r = next;
    }
}

static void forget_list(struct request *r)
{
    while (r != NULL) {
        struct request *next = r->next_in_doubt;

        request_unlink(r);
        audit_end(r->audit, HF_E_CLOSED);
        free(r->settled);
        free(r);
        r = next;
    }
}

void handover_forget(struct dispatch *d)
{
    forget_list(d->moving);
    forget_list(d->seeking);
    d->moving = NULL;
    d->seeking = NULL;
}
