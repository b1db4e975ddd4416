/* reserve.c: reserve the next job, or a certain one.
 *
 * A job's time to run is known when it has come, so it is received with the time of the one
 * before it; if that is not its own, the lease is set right before the program has the job.
 *
 * Up to LIMIT_RECEIVE_QUEUES tubes are asked at once; of more, so many in turn. */
#include "broker/gateway/beanstalk/commands.h"
#include "broker/gateway/beanstalk/job.h"
#include "broker/gateway/beanstalk/tube.h"
#include "proto/clock.h"

#include <inttypes.h>

#define MARGIN_MS   1000 /* before a reserved job ends its program hears DEADLINE_SOON */
#define WAIT_MAX_MS 60000
#define TURN_MS     250

struct reserving {
    struct slice queues[WATCHED_MAX];
    unsigned count;
    unsigned at; /* the first that is asked next */
    int64_t until_ms;
    int64_t lease_ms;
    unsigned made; /* queues that were not there */
    const struct op_message *message;
};

/* Of the last job of any connection: the guess for the first job of a new one. */
static int64_t usual_lease_ms = JOB_TTR_USUAL * 1000;

static void try_again(struct connection *c);

/* ---- the answer ---- */

static void give(struct connection *c, const struct op_message *m, int64_t ttr_ms)
{
    const struct op_error no_memory = {.status = HF_E_MEMORY_LOW};

    if (!held_add(c, m, ttr_ms)) {
        answer_error(c, &no_memory);
        return;
    }
    answer_data(c, m->body, "RESERVED %" PRIu64 " %u", m->id.low, m->body.len);
}

static void on_extended(struct connection *c, const struct op_error *error,
                        const struct op_reply *reply)
{
    const struct op_message *m = ((struct reserving *)c->state)->message;

    if (error != NULL) {
        answer_error(c, error);
    } else if (reply->settle.results[0].error.status != HF_OK) {
        answer_error(c, &reply->settle.results[0].error);
    } else {
        give(c, m, job_ttr(m) * 1000);
    }
}

static void on_reserved(struct connection *c, const struct op_message *m)
{
    struct reserving *r = c->state;
    int64_t ttr_ms = job_ttr(m) * 1000;
    struct op_request request = {.op = OP_SETTLE};
    struct op_settle_entry *entry;

    c->last_ttr_ms = ttr_ms;
    if (ttr_ms == r->lease_ms) {
        give(c, m, ttr_ms);
        return;
    }
    usual_lease_ms = ttr_ms;
    entry = arena_get(&c->arena, sizeof *entry);
    r->message = job_keep(c, m);
    if (entry == NULL || r->message == NULL) {
        give(c, m, ttr_ms < r->lease_ms ? ttr_ms : r->lease_ms);
        return;
    }
    entry->receipt = r->message->receipt;
    entry->delay = (struct optional_ms){true, ttr_ms};
    request.settle = (struct op_settle){.queue = r->message->queue,
                                        .kind = SETTLE_EXTEND,
                                        .entries = entry,
                                        .count = 1};
    ask(c, &request, on_extended);
}

/* ---- the next one ---- */

static void on_made(struct connection *c, const struct op_error *error,
                    const struct op_reply *reply)
{
    struct reserving *r = c->state;

    (void)reply;
    if (error != NULL && error->status != HF_E_QUEUE_EXISTS) {
        answer_error(c, error);
    } else if (++r->made < r->count) {
        tube_make(c, r->queues[r->made], on_made);
    } else {
        r->at = 0;
        try_again(c);
    }
}

static void on_received(struct connection *c, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct reserving *r = c->state;
    int64_t now_ms = clock_mono_ms();

    if (error != NULL && error->status == HF_E_QUEUE_NOT_FOUND && r->made < r->count) {
        tube_make(c, r->queues[r->made], on_made);
    } else if (error != NULL) {
        answer_error(c, error);
    } else if (reply->receive.count > 0) {
        on_reserved(c, &reply->receive.messages[0]);
    } else if (!c->waiting && r->at != 0) {
        try_again(c); /* each tube is asked once before any wait or time-out */
    } else if (held_until(c) - MARGIN_MS <= now_ms) {
        answer(c, "DEADLINE_SOON");
    } else if (now_ms >= r->until_ms || c->ended || c->gone || is_draining(c)) {
        answer(c, "TIMED_OUT");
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
    int64_t margin_ms = held_until(c) - MARGIN_MS - clock_mono_ms();
    unsigned count = r->count - r->at;
    struct op_request request = {.op = OP_RECEIVE};

    left_ms = margin_ms < left_ms ? margin_ms : left_ms;
    left_ms = left_ms > WAIT_MAX_MS ? WAIT_MAX_MS : left_ms;
    if (r->count > LIMIT_RECEIVE_QUEUES && left_ms > TURN_MS) {
        left_ms = TURN_MS;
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
    ask(c, &request, on_received);
}

/* Without waiting first: then it is known whether there is a job at all. */
static void reserve(struct connection *c, int64_t until_ms)
{
    struct reserving *r = arena_get(&c->arena, sizeof *r);
    const struct op_error no_memory = {.status = HF_E_MEMORY_LOW};

    c->worker = true;
    if (r == NULL) {
        answer_error(c, &no_memory);
        return;
    }
    r->until_ms = until_ms;
    for (unsigned i = 0; i < c->watched_count; i++) {
        r->queues[r->count++] = tube_queue(c, c->watched[i]);
    }
    c->state = r;
    try_again(c);
}

void command_reserve(struct connection *c)
{
    reserve(c, INT64_MAX / 2);
}

void command_reserve_with_timeout(struct connection *c)
{
    uint64_t seconds = c->words.numbers[0];

    if (seconds > UINT32_MAX) {
        answer(c, "BAD_FORMAT");
    } else {
        reserve(c, clock_mono_ms() + (int64_t)seconds * 1000);
    }
}

/* ---- a certain one ---- */

static void on_taken(struct connection *c, const struct op_message *m)
{
    if (m == NULL) {
        answer(c, "NOT_FOUND");
    } else {
        give(c, m, job_ttr(m) * 1000);
    }
}

static void on_found(struct connection *c, const struct op_message *m)
{
    if (m == NULL) {
        answer(c, "NOT_FOUND");
    } else {
        job_take(c, m, on_taken);
    }
}

void command_reserve_job(struct connection *c)
{
    c->worker = true;
    job_find(c, c->words.numbers[0], on_found);
}
