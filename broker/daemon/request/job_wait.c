/* job_wait.c: JOB_WAIT requests whose job has not ended yet. See job_watch.h.
 *
 * read.c has answered the request once, while a majority confirmed this leader. A later end of the
 * job is a committed fact, so the response needs no second confirmation. */
#include "broker/daemon/request/access.h"
#include "broker/daemon/request/dispatch_inside.h"

#include <stdlib.h>
#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

struct awaited_job {
    uint64_t message;
    struct job_wait *waits;
    UT_hash_handle hh;
};

struct job_wait {
    struct request request;
    struct awaited_job *job;
    struct job_wait *prev, *next; /* The waits for the same job. */
    struct wheel_item timeout;    /* It is armed until the time is up. */
    struct message_id id;
    uint32_t queue_number;
    uint32_t queue_len;
    uint8_t queue[];
};

static struct awaited_job *find_job(const struct job_watches *all, uint64_t message)
{
    struct awaited_job *job;

    HASH_FIND(hh, all->jobs, &message, sizeof message, job);
    return job;
}

/* Returns NULL if there is no memory. */
static struct awaited_job *add_job(struct job_watches *all, uint64_t message)
{
    struct awaited_job *job = find_job(all, message);

    if (job != NULL) {
        return job;
    }
    job = calloc(1, sizeof *job);
    if (job == NULL) {
        return NULL;
    }
    job->message = message;
    HASH_ADD(hh, all->jobs, message, sizeof job->message, job);
    if (job->hh.tbl == NULL) {
        free(job);
        return NULL;
    }
    return job;
}

static void leave_job(struct job_watches *all, struct job_wait *w)
{
    DL_DELETE(w->job->waits, w);
    if (w->job->waits == NULL) {
        HASH_DEL(all->jobs, w->job);
        free(w->job);
    }
}

/* The final job of a bundle gets its real id when it is sent, and a job that was continued has
 * that of its successor. Returns false without memory. */
static bool follow_id(struct job_watches *all, struct job_wait *w, struct message_id id)
{
    struct awaited_job *job = add_job(all, id.low);

    if (job != NULL && job != w->job) {
        leave_job(all, w);
        w->job = job;
        w->id = id;
        DL_APPEND(job->waits, w);
    }
    return job != NULL;
}

/* Take the wait out of the tables. Its request remains. */
static void leave(struct job_wait *w)
{
    struct dispatch *d = w->request.dispatch;
    struct job_watches *all = &d->job_watches;

    wheel_disarm(&all->timeouts, &w->timeout);
    turn_cancel(&d->turn, &w->request.turn);
    leave_job(all, w);
    w->request.session->job_waits--;
}

/* ---- responding ---- */

/* The user may have lost the permission during the wait, and the response may hold a result. */
static void read_status(struct job_wait *w, struct op_reply *reply)
{
    struct dispatch *d = w->request.dispatch;
    struct dispatch_session *s = w->request.session;
    struct machine *m = raftlog_machine(d->log);
    const struct op_request request = {
        .op = OP_JOB_WAIT,
        .job_wait = {
            .queue = slice_of(w->queue, w->queue_len), .has_id = true, .id = w->id}};

    arena_reset(&d->arena);
    if (dispatch_requires_login(d) && !s->auth.known) {
        reply->error.status =
            HF_E_AUTH_FAILED; /* Another login has begun or failed meanwhile. */
    } else if (dispatch_requires_login(d)) {
        reply->error.status =
            access_check(&s->auth, m, &request, &d->arena, &reply->error);
    }
    if (reply->error.status == HF_OK) {
        read_state(d, s, &request, reply);
    } else {
        reply_refuse(d, reply, reply->error.status);
    }
    reply->id = w->request.id;
}

static void on_turn(struct turn_waiter *turn)
{
    struct job_wait *w = TURN_OWNER(turn, struct job_wait, request.turn);
    struct dispatch *d = w->request.dispatch;
    struct op_reply reply = reply_begin(d, w->request.id, OP_JOB_WAIT);

    if (!dispatch_leads(d)) {
        leave(w);
        request_refuse(&w->request, HF_E_NOT_LEADER);
        return;
    }
    read_status(w, &reply);
    if (reply.error.status != HF_OK || reply.job.job->state == JOB_UNKNOWN ||
        reply.job.job->state >= JOB_DEAD || !wheel_armed(&w->timeout) ||
        !follow_id(&d->job_watches, w, reply.job.job->id)) {
        leave(w);
        (void)request_answer(&w->request, &reply);
    }
}

static void wake(struct job_wait *w)
{
    if (!turn_waits(&w->request.turn)) {
        turn_wait(&w->request.dispatch->turn, TURN_READS, &w->request.turn);
    }
}

/* Wake the waits for this job, or only those in one queue if `queue` is not 0. */
static void wake_job(const struct awaited_job *job, uint32_t queue)
{
    for (struct job_wait *w = job->waits; w != NULL; w = w->next) {
        if (queue == 0 || w->queue_number == queue) {
            wake(w);
        }
    }
}

static void wake_all(const struct job_watches *all, uint32_t queue)
{
    for (const struct awaited_job *job = all->jobs; job != NULL; job = job->hh.next) {
        wake_job(job, queue);
    }
}

static void on_ending(void *ctx, uint32_t queue, struct message_id id,
                      struct slice interrupted)
{
    struct dispatch *d = ctx;
    const struct awaited_job *job = find_job(&d->job_watches, id.low);

    if (id.low == 0) {
        wake_all(&d->job_watches, queue);
    } else if (job != NULL) {
        wake_job(job, queue);
    }
    if (interrupted.data != NULL) {
        cancel_report_note(d, queue, id, interrupted);
    }
}

void job_watch_observe(struct dispatch *d)
{
    /* Register every time, because a refill may have replaced the machine. */
    machine_observe_endings(raftlog_machine(d->log), on_ending, d);
}

void job_wait_go_on(struct dispatch *d)
{
    struct job_watches *all = &d->job_watches;
    struct wheel_item *item;

    if (all->jobs == NULL) {
        return;
    }
    if (!dispatch_leads(d)) {
        wake_all(all, 0);
    }
    while ((item = wheel_pop(&all->timeouts, raftlog_clock_ms(d->log))) != NULL) {
        wake(TURN_OWNER(item, struct job_wait, timeout));
    }
}

/* ---- beginning and closing ---- */

static int add_wait(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, struct message_id id,
                    uint64_t start_ns)
{
    const struct op_job_wait *op = &request->job_wait;
    struct job_watches *all = &d->job_watches;
    const int64_t clock_ms = raftlog_clock_ms(d->log);
    struct machine_queue q;
    struct job_wait *w;
    const int rc = machine_find_queue(raftlog_machine(d->log), op->queue, &q);

    if (rc != HF_OK) {
        return rc;
    }
    if (all->jobs == NULL) {
        wheel_init(&all->timeouts, clock_ms);
    }
    w = calloc(1, sizeof *w + op->queue.len);
    if (w == NULL) {
        return HF_E_MEMORY_LOW;
    }
    w->job = add_job(all, id.low);
    if (w->job == NULL) {
        free(w);
        return HF_E_MEMORY_LOW;
    }
    w->id = id;
    w->queue_number = q.number;
    w->queue_len = op->queue.len;
    memcpy(w->queue, op->queue.data, op->queue.len);
    request_begin(d, s, &w->request, request->id, OP_JOB_WAIT, start_ns);
    w->request.turn = (struct turn_waiter){.go_on = on_turn};
    DL_APPEND(w->job->waits, w);
    wheel_arm(&all->timeouts, &w->timeout, clock_ms + op->wait_ms);
    s->job_waits++;
    job_watch_observe(d);
    return HF_OK;
}

bool job_wait_begin(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, struct op_reply *reply,
                    uint64_t start_ns)
{
    int rc = HF_E_TOO_MANY_WAITERS;

    if (reply->error.status != HF_OK || request->job_wait.wait_ms == 0 ||
        reply->job.job->state == JOB_UNKNOWN || reply->job.job->state >= JOB_DEAD) {
        return false;
    }
    if (s->job_waits < LIMIT_JOB_WAITS) {
        rc = add_wait(d, s, request, reply->job.job->id, start_ns);
    } else {
        reply->error.message =
            slice_text("this connection waits for too many jobs: wait "
                       "for fewer at a time, or use another connection");
    }
    if (rc != HF_OK) {
        reply_refuse(d, reply, rc);
    }
    return rc == HF_OK;
}

void job_wait_close(struct request *r)
{
    leave((struct job_wait *)(void *)r);
    request_unlink(r);
    free(r);
}
