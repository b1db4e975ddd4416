/* job.c: see job.h. */
#include "broker/gateway/doors/beanstalk/job.h"

#include "broker/gateway/doors/beanstalk/tube.h"
#include "broker/gateway/codec/pairs.h"

#include <string.h>

/* ---- what it is ---- */

uint32_t beanstalk_job_rank(const struct op_message *m)
{
    return m->has_rank ? (uint32_t)m->rank : m->priority;
}

int64_t beanstalk_job_own_ttr_ms(const struct op_message *m)
{
    int64_t seconds = pairs_find_number(m->attributes, JOB_TTR);

    return seconds <= 0 ? 0 : (seconds > JOB_TTR_MAX ? JOB_TTR_MAX : seconds) * 1000;
}

struct timing {
    struct connection *connection;
    const struct op_message *message;
    job_timed_fn timed;
};

static void on_queue(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    const struct timing *t = ctx;

    t->timed(t->connection, error, t->message,
             error == NULL
                 ? pairs_find_number(reply->queue_list.queues[0].attributes, "lease")
                 : 0);
}

void beanstalk_job_time(struct connection *c, const struct op_message *m,
                        job_timed_fn timed)
{
    const struct op_request request = {.op = OP_QUEUE_SHOW,
                                       .queue_show.queue = m->queue};
    int64_t ttr_ms = beanstalk_job_own_ttr_ms(m);
    struct timing *t;

    if (ttr_ms > 0) {
        timed(c, NULL, m, ttr_ms);
    } else if ((t = call_alloc(&c->call, sizeof *t)) != NULL) {
        *t = (struct timing){c, m, timed};
        call_try(&c->call, &request, on_queue, t);
    }
}

/* ---- find ---- */

struct finding {
    struct message_id id;
    job_found_fn found;
    unsigned tube; /* of those that the connection knows */
    bool listed;   /* The cluster was asked which queue holds it. */
    void *state;
};

static void look_on(struct connection *c);

bool beanstalk_job_is_kept(const struct op_settle_result *extended)
{
    return extended->error.status == HF_OK ||
           (extended->error.status == HF_E_LEASE_CAP_REACHED &&
            extended->state == MESSAGE_LEASED);
}

const struct op_message *beanstalk_job_keep(struct connection *c,
                                            const struct op_message *m)
{
    struct op_message *kept = call_alloc(&c->call, sizeof *kept);

    if (kept == NULL) {
        return NULL;
    }
    *kept = *m;
    return call_keep_message(&c->call, kept) ? kept : NULL;
}

static void finish(struct connection *c, const struct op_message *m)
{
    const struct finding *f = c->state;

    c->state = f->state;
    f->found(c, m);
}

/* A queue that the gateway's user may not read has no jobs for its clients. */
static bool is_absent(const struct op_error *error)
{
    return error->status == HF_E_MESSAGE_NOT_FOUND ||
           error->status == HF_E_QUEUE_NOT_FOUND || error->status == HF_E_ACCESS_DENIED;
}

static void on_got(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    struct connection *c = ctx;
    const struct op_message *m;

    if (error != NULL && !is_absent(error)) {
        call_refuse(&c->call, error);
        return;
    }
    if (reply == NULL || reply->receive.count == 0 ||
        reply->receive.messages[0].state == MESSAGE_ACKED) {
        look_on(c);
        return;
    }
    m = beanstalk_job_keep(c, &reply->receive.messages[0]);
    if (m != NULL) {
        finish(c, m);
    }
}

static void get(struct connection *c, struct slice queue)
{
    const struct finding *f = c->state;
    struct op_request request = {
        .op = OP_GET, .get = {.queue = queue, .has_id = true, .id = f->id, .limit = 1}};

    if (queue.len > LIMIT_QUEUE_NAME) {
        look_on(c);
    } else {
        call_try(&c->call, &request, on_got, c);
    }
}

static void on_listed(void *ctx, const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct slice queue;

    if (reply == NULL || reply->queue_list.count == 0) {
        finish(c, NULL);
        return;
    }
    queue = reply->queue_list.queues[0].name;
    if (call_keep(&c->call, &queue)) {
        get(c, queue);
    }
}

/* The cluster lists only the queue that holds the job. */
static void list(struct connection *c)
{
    struct finding *f = c->state;
    const struct op_request request = {
        .op = OP_QUEUE_LIST, .queue_list = {.limit = 1, .has_id = true, .id = f->id}};

    f->listed = true;
    call_expect(&c->call, &request, HF_E_ACCESS_DENIED, on_listed);
}

static void look_on(struct connection *c)
{
    struct finding *f = c->state;
    unsigned tube = f->tube++;
    struct slice queue;

    if (tube > 0 && tube <= c->watched_count &&
        strcmp(c->watched[tube - 1], c->used) == 0) {
        tube = f->tube++; /* it was asked first */
    }
    if (tube <= c->watched_count) {
        if (beanstalk_tube_queue(c, tube == 0 ? c->used : c->watched[tube - 1],
                                 &queue)) {
            get(c, queue);
        }
    } else if (!f->listed) {
        list(c);
    } else {
        finish(c, NULL);
    }
}

void beanstalk_job_find(struct connection *c, uint64_t id, job_found_fn found)
{
    struct finding *f = call_alloc(&c->call, sizeof *f);

    if (f == NULL) {
        return;
    }
    if (id == 0) {
        found(c, NULL);
        return;
    }
    *f = (struct finding){.id = {.low = id}, .found = found, .state = c->state};
    c->state = f;
    look_on(c);
}

/* ---- take ---- */

struct taking {
    struct op_message message;
    job_found_fn taken, out_of_turn;
};

static void on_taken(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct taking *t = c->state;

    if (error == NULL) {
        t->message.receipt = reply->modify.receipt;
        t->taken(c, &t->message);
    } else if (error->status == HF_E_IN_FLIGHT ||
               error->status == HF_E_MESSAGE_NOT_FOUND ||
               error->status == HF_E_VERSION_MISMATCH) {
        t->taken(c, NULL);
    } else if (error->status == HF_E_INVALID_ARGUMENT) {
        t->out_of_turn(c, &t->message);
    } else {
        call_refuse(&c->call, error);
    }
}

/* With a version the request is not repeated when its answer is lost. A repeat would find
 * its own lease, and the program would hear that the job is somebody else's. */
void beanstalk_job_take(struct connection *c, const struct op_message *m,
                        int64_t lease_ms, job_found_fn taken, job_found_fn out_of_turn)
{
    struct taking *t = call_alloc(&c->call, sizeof *t);
    const struct op_request request = {.op = OP_MODIFY,
                                       .modify = {.queue = m->queue,
                                                  .kind = MODIFY_TAKE,
                                                  .has_id = true,
                                                  .id = m->id,
                                                  .if_version = m->version,
                                                  .lease = {true, lease_ms}}};

    if (t == NULL) {
        return;
    }
    *t = (struct taking){*m, taken, out_of_turn};
    c->state = t;
    call_try(&c->call, &request, on_taken, c);
}
