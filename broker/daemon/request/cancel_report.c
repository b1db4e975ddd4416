/* cancel_report.c: tell a worker that a job which it runs was cancelled. See job_watch.h.
 *
 * A lease records the name of its consumer, but not its subscription. So the report goes to the
 * subscriptions of that queue and name, which also finds a worker that has subscribed again since.
 * A report is only a shortcut. A worker that gets none learns of the cancel from its next renewal. */
#include "broker/daemon/request/dispatch_inside.h"

#include <stdlib.h>
#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

/* If many workers share a name, only this many of their latest subscriptions are told. */
#define LISTENERS_TOLD 64U
/* The most cancels that wait to be reported to one audience. */
#define PENDING_MAX LIMIT_CREDIT

struct audience_key {
    uint32_t queue;
    uint32_t consumer_len;
    uint8_t consumer[LIMIT_ACTOR];
};

/* The subscriptions of one queue that have one consumer name. */
struct cancel_audience {
    struct audience_key key;
    struct dispatch *dispatch;
    struct cancel_listener *listeners; /* The latest comes first. */
    struct op_buffer pending;          /* It holds a struct message_id for each. */
    struct turn_waiter turn;
    UT_hash_handle hh;
};

static struct audience_key key_of(uint32_t queue, struct slice consumer)
{
    struct audience_key key = {.queue = queue};

    key.consumer_len = consumer.len < LIMIT_ACTOR ? consumer.len : LIMIT_ACTOR;
    if (key.consumer_len > 0) {
        memcpy(key.consumer, consumer.data, key.consumer_len);
    }
    return key;
}

static struct cancel_audience *find(const struct dispatch *d,
                                    const struct audience_key *key)
{
    struct cancel_audience *a;

    HASH_FIND(hh, d->job_watches.audiences, key, sizeof *key, a);
    return a;
}

/* ---- reporting ---- */

static void tell(const struct cancel_audience *a, struct op_cancelled_job *jobs,
                 uint32_t count)
{
    const struct cancel_listener *l = a->listeners;

    for (uint32_t n = 0; l != NULL && n < LISTENERS_TOLD; l = l->next, n++) {
        struct op_reply reply = reply_begin(a->dispatch, l->request->id, OP_SUBSCRIBE);

        reply.subscribe.more = true;
        reply.subscribe.cancelled = jobs;
        reply.subscribe.cancelled_count = count;
        if (!session_is_full(l->request->session)) {
            (void)session_send(a->dispatch, l->request->session, &reply, uv_hrtime());
        }
    }
}

/* Report up to a batch of the pending cancels, without those that a transaction took back. */
static void on_turn(struct turn_waiter *turn)
{
    struct cancel_audience *a = TURN_OWNER(turn, struct cancel_audience, turn);
    struct op_cancelled_job jobs[LIMIT_BATCH];
    uint32_t count = 0;

    if (!dispatch_leads(a->dispatch)) {
        op_buffer_done(&a->pending);
        return;
    }
    for (uint32_t n = 0; n < LIMIT_BATCH && a->pending.len > 0; n++) {
        a->pending.len -= sizeof jobs->id;
        memcpy(&jobs[count].id, a->pending.data + a->pending.len, sizeof jobs->id);
        if (machine_was_cancelled(raftlog_machine(a->dispatch->log),
                                  jobs[count].id.low)) {
            count++;
        }
    }
    if (a->pending.len > 0) {
        turn_wait(&a->dispatch->turn, TURN_WAKEUPS, &a->turn);
    } else {
        op_buffer_done(&a->pending);
    }
    if (count > 0) {
        tell(a, jobs, count);
    }
}

void cancel_report_note(struct dispatch *d, uint32_t queue, struct message_id id,
                        struct slice consumer)
{
    const struct audience_key key = key_of(queue, consumer);
    struct cancel_audience *a = find(d, &key);

    if (a == NULL || a->pending.len >= PENDING_MAX * sizeof id) {
        return;
    }
    op_buffer_append(&a->pending, &id, sizeof id);
    if (!turn_waits(&a->turn)) {
        turn_wait(&d->turn, TURN_WAKEUPS, &a->turn);
    }
}

/* ---- listening ---- */

/* Returns NULL if there is no memory. */
static struct cancel_audience *add(struct dispatch *d, const struct audience_key *key)
{
    struct cancel_audience *a = calloc(1, sizeof *a);

    if (a == NULL) {
        return NULL;
    }
    a->key = *key;
    a->dispatch = d;
    a->turn.go_on = on_turn;
    HASH_ADD(hh, d->job_watches.audiences, key, sizeof a->key, a);
    if (a->hh.tbl == NULL) {
        free(a);
        return NULL;
    }
    return a;
}

int cancel_report_listen(struct cancel_listener *l, struct request *subscription,
                         uint32_t queue, struct slice consumer)
{
    const struct audience_key key = key_of(queue, consumer);
    struct dispatch *d = subscription->dispatch;

    l->audience = find(d, &key);
    if (l->audience == NULL) {
        l->audience = add(d, &key);
    }
    if (l->audience == NULL) {
        return HF_E_MEMORY_LOW;
    }
    l->request = subscription;
    DL_PREPEND(l->audience->listeners, l);
    job_watch_observe(d);
    return HF_OK;
}

void cancel_report_close(struct cancel_listener *l)
{
    struct cancel_audience *a = l->audience;

    if (a == NULL) {
        return;
    }
    DL_DELETE(a->listeners, l);
    l->audience = NULL;
    if (a->listeners == NULL) {
        turn_cancel(&a->dispatch->turn, &a->turn);
        HASH_DEL(a->dispatch->job_watches.audiences, a);
        op_buffer_done(&a->pending);
        free(a);
    }
}
