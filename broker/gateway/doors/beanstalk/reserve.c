/* reserve.c: reserve the next job, or a certain one.
 *
 * A job's time to run is known when it has come, so it is received with the time of the one
 * before it; if that is not its own, the lease is set right before the program has the job.
 *
 * Several tubes are surveyed first: a peek at each tells which has the most urgent job, and
 * which has no queue yet. A tube that the cluster refuses is left out until the next survey.
 *
 *     survey --> make what is missing --> receive --nothing--> receive and wait
 *
 * Up to LIMIT_RECEIVE_QUEUES tubes are asked at once; of more, so many in turn. */
#include "broker/gateway/doors/beanstalk/commands.h"
#include "broker/gateway/doors/beanstalk/job.h"
#include "broker/gateway/doors/beanstalk/tube.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <stdlib.h>

#define MARGIN_MS   1000 /* before a reserved job ends its program hears DEADLINE_SOON */
#define WAIT_MAX_MS 60000
#define TURN_MS     250
#define SURVEY_MS   1000 /* between two surveys, while a tube is left out */

/* What a survey found of a watched tube. */
struct peek_result {
    struct connection *connection;
    struct slice queue;
    int status;
    uint64_t rank, id; /* of its first job; the rank is UINT64_MAX without one */
};

struct reserving {
    struct slice queues[WATCHED_MAX];
    unsigned count;
    unsigned at; /* the first that is asked next */
    int64_t until_ms;
    int64_t lease_ms;
    unsigned unseen;         /* peeks under way */
    unsigned making;         /* the tube whose queue is being created */
    struct op_error refusal; /* of a tube that is left out */
    bool failed; /* `refusal` is a failure of the cluster: it ends the command */
    const struct op_message *message;
    struct op_settle_entry extension;
    struct peek_result peeks[]; /* one for each watched tube */
};

/* Of the last job of any connection: the guess for the first job of a new one. */
static int64_t usual_lease_ms = JOB_TTR_USUAL * 1000;

static void reserve(struct connection *c, int64_t until_ms);
static void try_again(struct connection *c);

/* ---- the answer ---- */

static void give(struct connection *c, const struct op_message *m, int64_t ttr_ms)
{
    if (beanstalk_held_add(c, m, ttr_ms)) {
        beanstalk_answer_data(c, m->body, "RESERVED %" PRIu64 " %u", m->id.low,
                              m->body.len);
    }
}

static void on_extended(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct connection *c = ctx;
    const struct op_message *m = ((struct reserving *)c->state)->message;

    if (error == NULL && !beanstalk_job_is_kept(&reply->settle.results[0])) {
        error = &reply->settle.results[0].error;
    }
    if (error != NULL) {
        beanstalk_held_refuse(c, m, error);
    } else {
        give(c, m, c->last_ttr_ms);
    }
}

static void on_timed(struct connection *c, const struct op_error *error,
                     const struct op_message *m, int64_t ttr_ms)
{
    struct reserving *r = c->state;
    const struct op_request request = {.op = OP_SETTLE,
                                       .settle = {.queue = m->queue,
                                                  .kind = SETTLE_EXTEND,
                                                  .entries = &r->extension,
                                                  .count = 1}};

    if (error != NULL) {
        beanstalk_held_refuse(c, m, error);
        return;
    }
    c->last_ttr_ms = ttr_ms;
    if (ttr_ms == r->lease_ms) {
        give(c, m, ttr_ms);
        return;
    }
    usual_lease_ms = ttr_ms;
    r->message = m;
    r->extension =
        (struct op_settle_entry){.receipt = m->receipt, .delay = {true, ttr_ms}};
    call_try(&c->call, &request, on_extended, c);
}

static void on_reserved(struct connection *c, const struct op_message *m)
{
    const struct reserving *r = c->state;

    if (beanstalk_job_own_ttr_ms(m) != r->lease_ms) {
        m = beanstalk_job_keep(c, m); /* it must outlive another request */
    }
    if (m != NULL) {
        beanstalk_job_time(c, m, on_timed);
    }
}

/* ---- the survey ---- */

static int by_urgency(const void *one, const void *other)
{
    const struct peek_result *a = one, *b = other;

    if (a->rank != b->rank) {
        return a->rank < b->rank ? -1 : 1;
    }
    return (a->id > b->id) - (a->id < b->id);
}

static void end_survey(struct connection *c)
{
    struct reserving *r = c->state;

    qsort(r->peeks, c->watched_count, sizeof *r->peeks, by_urgency);
    r->count = 0;
    r->at = 0;
    for (unsigned i = 0; i < c->watched_count; i++) {
        if (r->peeks[i].status == HF_OK) {
            r->queues[r->count++] = r->peeks[i].queue;
        }
    }
    if (r->count == 0 || r->failed) {
        call_refuse(&c->call, &r->refusal);
    } else {
        try_again(c);
    }
}

static void note_refusal(struct peek_result *s, const struct op_error *error)
{
    struct reserving *r = s->connection->state;
    void *text =
        arena_copy(&s->connection->arena, error->message.data, error->message.len);

    s->status = error->status;
    if (!r->failed) {
        /* A frozen tube is left out, so that workers go on with the others. */
        r->failed = !error_is_client(error_kind_of(error->status)) &&
                    error->status != HF_E_FROZEN;
        r->refusal.status = error->status;
        r->refusal.message = slice_of(text, text != NULL ? error->message.len : 0);
    }
}

static void make_missing(struct connection *c);

static void on_made(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct reserving *r = c->state;
    struct peek_result *s = &r->peeks[r->making++];

    (void)reply;
    s->status = HF_OK;
    if (error != NULL) {
        note_refusal(s, error);
        /* A full disk stops the creation, but workers must go on emptying other tubes. */
        r->failed = r->failed && error_kind_of(error->status) != ERROR_OVERLOADED;
    }
    make_missing(c);
}

static void make_missing(struct connection *c)
{
    struct reserving *r = c->state;

    for (; r->making < c->watched_count && !r->failed; r->making++) {
        if (r->peeks[r->making].status == HF_E_QUEUE_NOT_FOUND) {
            beanstalk_tube_make(c, r->peeks[r->making].queue, on_made, c);
            return;
        }
    }
    end_survey(c);
}

static void on_seen(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    struct peek_result *s = ctx;
    struct reserving *r = s->connection->state;

    if (error != NULL) {
        note_refusal(s, error);
    } else if (reply->receive.count > 0) {
        s->rank = beanstalk_job_rank(&reply->receive.messages[0]);
        s->id = reply->receive.messages[0].id.low;
    }
    if (--r->unseen == 0) {
        make_missing(s->connection);
    }
}

static void survey(struct connection *c)
{
    struct reserving *r = c->state;
    unsigned count = c->watched_count;

    r->unseen = count;
    r->making = 0;
    for (unsigned i = 0; i < count; i++) {
        r->peeks[i] = (struct peek_result){.connection = c, .rank = UINT64_MAX};
        if (!beanstalk_tube_queue(c, c->watched[i], &r->peeks[i].queue)) {
            return;
        }
    }
    for (unsigned i = 0; i < count; i++) {
        const struct op_request request = {
            .op = OP_PEEK,
            .peek = {.queue = r->peeks[i].queue, .state = MESSAGE_READY, .limit = 1}};

        call_try(&c->call, &request, on_seen, &r->peeks[i]);
    }
}

/* ---- the next one ---- */

static void on_received(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct reserving *r = c->state;
    int64_t now_ms = clock_mono_ms();

    if (error != NULL && error->status == HF_E_QUEUE_NOT_FOUND) {
        survey(c);
    } else if (error != NULL) {
        call_refuse(&c->call, error);
    } else if (reply->receive.count > 0) {
        on_reserved(c, &reply->receive.messages[0]);
    } else if (!c->waiting && r->at != 0) {
        try_again(c); /* each tube is asked once before any wait or time-out */
    } else if (beanstalk_held_until(c) - MARGIN_MS <= now_ms) {
        beanstalk_answer(c, "DEADLINE_SOON");
    } else if (now_ms >= r->until_ms || c->ended || c->gone ||
               beanstalk_is_stopping(c)) {
        beanstalk_answer(c, "TIMED_OUT");
    } else if (c->waiting && r->at == 0) {
        reserve(c, r->until_ms);
    } else {
        c->waiting = true;
        c->waited = true;
        try_again(c);
    }
}

static void try_again(struct connection *c)
{
    struct reserving *r = c->state;
    int64_t left_ms = r->until_ms - clock_mono_ms();
    int64_t margin_ms = beanstalk_held_until(c) - MARGIN_MS - clock_mono_ms();
    unsigned count = r->count - r->at;
    struct op_request request = {.op = OP_RECEIVE};

    left_ms = margin_ms < left_ms ? margin_ms : left_ms;
    left_ms = left_ms > WAIT_MAX_MS ? WAIT_MAX_MS : left_ms;
    if (r->count > LIMIT_RECEIVE_QUEUES && left_ms > TURN_MS) {
        left_ms = TURN_MS;
    }
    if (r->count < c->watched_count && left_ms > SURVEY_MS) {
        left_ms = SURVEY_MS;
    }
    count = count > LIMIT_RECEIVE_QUEUES ? LIMIT_RECEIVE_QUEUES : count;
    r->lease_ms = c->last_ttr_ms != 0 ? c->last_ttr_ms : usual_lease_ms;
    request.receive =
        (struct op_receive){.queues = &r->queues[r->at],
                            .queue_count = count,
                            .max = 1,
                            .wait_ms = c->waiting && left_ms > 0 ? left_ms : 0,
                            .lease = {true, r->lease_ms}};
    r->at = r->at + count < r->count ? r->at + count : 0;
    call_try(&c->call, &request, on_received, c);
}

/* Without waiting first: then it is known whether there is a job at all. Each further
 * round begins here with an empty arena, so a reserve may wait for any length of time. */
static void reserve(struct connection *c, int64_t until_ms)
{
    struct reserving *r;

    arena_reset(&c->arena);
    c->worker = true;
    r = call_alloc(&c->call, sizeof *r + c->watched_count * sizeof *r->peeks);
    if (r == NULL) {
        return;
    }
    r->until_ms = until_ms;
    c->state = r;
    if (c->watched_count > 1) {
        survey(c);
    } else if (beanstalk_tube_queue(c, c->watched[0], &r->queues[0])) {
        r->count = 1;
        try_again(c);
    }
}

void beanstalk_reserve(struct connection *c)
{
    reserve(c, INT64_MAX / 2);
}

void beanstalk_reserve_with_timeout(struct connection *c)
{
    reserve(c, clock_mono_ms() + (int64_t)c->words.numbers[0] * 1000);
}

/* ---- a certain one ---- */

static void on_taken(struct connection *c, const struct op_message *m)
{
    if (m == NULL) {
        beanstalk_answer(c, "NOT_FOUND");
    } else {
        give(c, m, c->last_ttr_ms);
    }
}

/* To the worker it is like a job that somebody else has reserved. */
static void on_out_of_turn(struct connection *c, const struct op_message *m)
{
    (void)m;
    beanstalk_answer(c, "NOT_FOUND");
}

static void take(struct connection *c, const struct op_error *error,
                 const struct op_message *m, int64_t ttr_ms)
{
    if (error != NULL) {
        call_refuse(&c->call, error);
    } else {
        c->last_ttr_ms = ttr_ms;
        beanstalk_job_take(c, m, ttr_ms, on_taken, on_out_of_turn);
    }
}

static void on_found(struct connection *c, const struct op_message *m)
{
    if (m == NULL) {
        beanstalk_answer(c, "NOT_FOUND");
    } else {
        beanstalk_job_time(c, m, take);
    }
}

void beanstalk_reserve_job(struct connection *c)
{
    c->worker = true;
    beanstalk_job_find(c, c->words.numbers[0], on_found);
}
