/* session.c: the start and end of a session, and the release of its leases. */
#include "broker/daemon/request/dispatch_inside.h"

#include <stdlib.h>

void release_on_done(void *ctx, int status, const struct op_reply *outcome)
{
    (void)ctx;
    (void)status; /* If the release failed, the leases expire by themselves. */
    (void)outcome;
}

/* Propose the release of leases of one queue whose consumer is gone. `closed` is its session, or
 * NULL if the messages were never delivered. If this returns HF_OK, `done` will be called. */
static int release_leases(struct dispatch *d, struct slice queue,
                          struct op_settle_entry *entries, uint32_t count,
                          const struct dispatch_session *closed, raftlog_done_fn done,
                          void *ctx)
{
    const bool undelivered = closed == NULL;
    struct op_request request;
    struct command command;
    struct slice fields;

    memset(&request, 0, sizeof request);
    request.op = OP_SETTLE;
    request.settle = (struct op_settle){.queue = queue,
                                        .kind = SETTLE_RELEASE,
                                        .entries = entries,
                                        .count = count,
                                        .undelivered = undelivered,
                                        .closed = !undelivered};
    if (dispatch_encode(d, &request, &fields) != HF_OK) {
        return HF_E_MEMORY_LOW;
    }
    command = command_of(d, NULL, OP_SETTLE, fields);
    command.records = count;
    command.connection =
        undelivered ? 0 : closed->number; /* It follows only its own writes. */
    return merge_propose_alone(d, &command, done, ctx);
}

void release_undelivered(struct dispatch *d, const struct op_receive_reply *receive)
{
    (void)release_pushed(d, receive, release_on_done, d);
}

int release_pushed(struct dispatch *d, const struct op_receive_reply *receive,
                   raftlog_done_fn done, void *ctx)
{
    struct op_settle_entry entries[LIMIT_BATCH];
    uint32_t count = 0;
    int rc = HF_OK;

    memset(entries, 0, sizeof entries);
    d->metrics->undelivered += receive->count;
    for (uint32_t i = 0; i < receive->count; i++) {
        const struct op_message *m = &receive->messages[i];
        bool last = i + 1 == receive->count;

        entries[count++].receipt = m->receipt;
        if (last || count == LIMIT_BATCH ||
            !slice_equal(m->queue, receive->messages[i + 1].queue)) {
            rc = release_leases(d, m->queue, entries, count, NULL, done, ctx);
            count = 0;
        }
    }
    return rc;
}

void session_hold(struct dispatch_session *s, uint64_t consumer,
                  const struct op_receive_reply *receive)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < receive->count; i++) {
        bytes += receive->messages[i].body.len;
    }
    s->account.message_bytes =
        receive->count > 0 ? (uint32_t)(bytes / receive->count) : 0;
    usage_receive(&s->usage, consumer, receive);
    for (uint32_t i = 0; s->release_on_close && i < receive->count; i++) {
        held_add(&s->held, receive->messages[i].queue, receive->messages[i].receipt);
    }
}

bool dispatch_session_pauses(const struct dispatch *d, struct dispatch_session *s)
{
    if (s->paused_ms != 0 &&
        (!leader_active(d->leader) || raftlog_now_ms(d->log) != s->paused_ms)) {
        s->paused_ms = 0;
    }
    return s->paused_ms != 0;
}

bool session_is_full(const struct dispatch_session *s)
{
    return s->full != NULL && s->full(s->ctx);
}

void dispatch_session_open(struct dispatch_session *s,
                           void (*reply)(void *ctx, const struct op_reply *reply),
                           bool (*full)(void *ctx), void *ctx)
{
    memset(s, 0, sizeof *s);
    s->reply = reply;
    s->full = full;
    s->ctx = ctx;
}

static void session_release(struct dispatch *d, struct dispatch_session *s)
{
    struct held_lease leases[LIMIT_BATCH];
    struct op_settle_entry entries[LIMIT_BATCH];
    uint32_t count;

    memset(entries, 0, sizeof entries);
    while ((count = held_take(&s->held, leases, LIMIT_BATCH)) > 0) {
        for (uint32_t i = 0; i < count; i++) {
            entries[i].receipt = slice_of(leases[i].receipt, RECEIPT_BYTES);
        }
        /* If the release fails, the leases expire by themselves. */
        (void)release_leases(d, slice_of(leases[0].queue, leases[0].queue_len), entries,
                             count, s, release_on_done, d);
    }
    held_done(&s->held);
}

void dispatch_session_close(struct dispatch *d, struct dispatch_session *s)
{
    struct request *r;

    backup_close(s);
    connections_leave(d, s);
    push_reports_forget(d, s);
    usage_done(&s->usage);
    r = s->requests;
    while (r != NULL) {
        struct request *next = r->next;
        struct receive *receive = (struct receive *)(void *)r;

        if (r->op == OP_SUBSCRIBE && !r->in_doubt) {
            subscription_close(d, r);
        } else if (r->op == OP_JOB_WAIT && !r->in_doubt) {
            job_wait_close(r);
        } else if (op_polls(r->op) && !receive->claiming && !r->in_doubt) {
            leader_forget(d->leader, &receive->waiter);
            attempts_remove(&receive->attempt);
            request_unlink(r);
            free(r);
        } else {
            /* The request lives until its outcome arrives, and its response is then dropped. */
            r->session = NULL;
            r->prev = NULL;
            r->next = NULL;
            if (next != NULL) {
                next->prev =
                    NULL; /* Otherwise unlinking it would link this request again. */
            }
        }
        r = next;
    }
    s->requests = NULL;
    s->in_flight = 0;
    s->waiting = 0;
    share_leave(&d->share, &s->account);
    auth_done(&s->auth);
    quota_leave(&d->users, s->of_user);
    quota_leave(&d->addresses, s->of_address);
    s->of_user = NULL;
    s->of_address = NULL;
    session_release(d, s);
}
