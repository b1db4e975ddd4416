/* job.c: see job.h. */
#include "broker/gateway/doors/beanstalk/job.h"

#include "broker/gateway/doors/beanstalk/tube.h"
#include "broker/gateway/codec/pairs.h"

#include <string.h>

#define PAGE 1000

/* ---- what it is ---- */

uint32_t beanstalk_job_priority(uint64_t given)
{
    static const uint64_t ends[] = {1,     2,     3,        4,        32,
                                    256,   1024,  1025,     4096,     16384,
                                    65536, 65537, 1u << 20, 1u << 26, 1ull << 31};
    uint32_t priority = 1;

    while (priority <= sizeof ends / sizeof ends[0] && given >= ends[priority - 1]) {
        priority++;
    }
    return priority;
}

uint32_t beanstalk_job_rank(const struct op_message *m)
{
    return m->has_rank ? (uint32_t)m->rank : m->priority;
}

int64_t beanstalk_job_ttr(const struct op_message *m)
{
    int64_t seconds = pairs_find_number(m->attributes, JOB_TTR);

    return seconds <= 0 ? JOB_TTR_USUAL : seconds > JOB_TTR_MAX ? JOB_TTR_MAX : seconds;
}

/* ---- find ---- */

struct finding {
    struct message_id id;
    job_found_fn found;
    unsigned tube;        /* of those that the connection knows */
    struct slice *queues; /* then a page of all */
    uint32_t queue_count, next;
    bool more;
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

static void on_got(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    struct connection *c = ctx;
    const struct op_message *m;

    if (error != NULL && !error_is_client(error_kind_of(error->status))) {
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

    call_try(&c->call, &request, on_got, c);
}

static void on_listed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct finding *f = c->state;

    if (error != NULL && !error_is_client(error_kind_of(error->status))) {
        call_refuse(&c->call, error);
        return;
    }
    f->queue_count = 0;
    f->next = 0;
    f->more = false;
    if (reply != NULL && reply->queue_list.count > 0) {
        struct slice *queues =
            call_alloc(&c->call, reply->queue_list.count * sizeof *queues);

        if (queues == NULL) {
            return;
        }
        for (f->queues = queues; f->queue_count < reply->queue_list.count;
             f->queue_count++) {
            queues[f->queue_count] = reply->queue_list.queues[f->queue_count].name;
            if (!call_keep(&c->call, &queues[f->queue_count])) {
                return;
            }
        }
        f->more = reply->queue_list.more;
    }
    if (f->queue_count == 0) {
        finish(c, NULL);
    } else {
        look_on(c);
    }
}

static void list(struct connection *c, struct slice after)
{
    struct op_request request = {.op = OP_QUEUE_LIST,
                                 .queue_list = {.after = after, .limit = PAGE}};

    call_try(&c->call, &request, on_listed, c);
}

static void look_on(struct connection *c)
{
    struct finding *f = c->state;
    unsigned tube = f->tube++;

    if (tube > 0 && tube <= c->watched_count &&
        strcmp(c->watched[tube - 1], c->used) == 0) {
        tube = f->tube++; /* it was asked first */
    }
    if (tube == 0) {
        get(c, beanstalk_tube_queue(c, c->used));
    } else if (tube <= c->watched_count) {
        get(c, beanstalk_tube_queue(c, c->watched[tube - 1]));
    } else if (f->next < f->queue_count) {
        get(c, f->queues[f->next++]);
    } else if (f->queues == NULL) {
        list(c, (struct slice){0});
    } else if (f->more) {
        list(c, f->queues[f->queue_count - 1]);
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
    job_found_fn taken;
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
    } else {
        call_refuse(&c->call, error);
    }
}

/* With a version the request is not repeated when its answer is lost. A repeat would find
 * its own lease, and the program would hear that the job is somebody else's. */
void beanstalk_job_take(struct connection *c, const struct op_message *m,
                        job_found_fn taken)
{
    struct taking *t = call_alloc(&c->call, sizeof *t);
    const struct op_request request = {
        .op = OP_MODIFY,
        .modify = {.queue = m->queue,
                   .kind = MODIFY_TAKE,
                   .has_id = true,
                   .id = m->id,
                   .if_version = m->version,
                   .lease = {true, beanstalk_job_ttr(m) * 1000}}};

    if (t == NULL) {
        return;
    }
    *t = (struct taking){*m, taken};
    c->state = t;
    call_try(&c->call, &request, on_taken, c);
}
