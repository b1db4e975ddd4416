/* jobs.c: put jobs, and end them one way or the other. */
#include "broker/gateway/doors/beanstalk/commands.h"
#include "broker/gateway/doors/beanstalk/job.h"
#include "broker/gateway/doors/beanstalk/tube.h"
#include "broker/gateway/codec/pairs.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <string.h>

#define KICK_MAX 1000u

/* ---- put ---- */

static void on_put(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    struct connection *c = ctx;

    if (error == NULL && reply->send.results[0].error.status != HF_OK) {
        error = &reply->send.results[0].error;
    }
    if (error == NULL) {
        beanstalk_statistics_of(c)->jobs++;
        beanstalk_answer(c, "INSERTED %" PRIu64, reply->send.results[0].id.low);
    } else if (error->status == HF_E_TOO_LARGE) {
        beanstalk_answer(c, "JOB_TOO_BIG");
    } else {
        call_refuse(&c->call, error);
    }
}

void beanstalk_put(struct connection *c)
{
    const uint64_t *n = c->words.numbers;
    struct op_send_entry *entry;
    struct op_request *request;
    struct pairs attributes = {0};

    c->producer = true;
    if (beanstalk_is_draining(c)) {
        beanstalk_answer(c, "DRAINING");
        return;
    }
    request = call_alloc(&c->call, sizeof *request);
    if (request == NULL || (entry = call_alloc(&c->call, sizeof *entry)) == NULL) {
        return;
    }
    entry->body = c->words.body; /* the input buffer moves before the cluster answers */
    if (!call_keep(&c->call, &entry->body) ||
        !beanstalk_tube_queue(c, c->used, &request->send.queue)) {
        return;
    }
    pairs_number(&attributes, JOB_TTR, n[2] == 0 ? 1 : (int64_t)n[2]);
    if (!call_keep_pairs(&c->call, &attributes, &entry->attributes)) {
        return;
    }
    entry->delay = (struct optional_ms){true, (int64_t)n[1] * 1000};
    entry->has_rank = true;
    entry->rank = (int64_t)n[0];
    request->op = OP_SEND;
    request->send.entries = entry;
    request->send.count = 1;
    beanstalk_tube_try(c, request, request->send.queue, on_put);
}

/* ---- settle: jobs that this connection has reserved ---- */

struct settling {
    struct held held;
    struct op_settle_entry entry;
    struct op_request request;
    const char *words; /* of the answer */
};

/* A release has reached its aim whenever the job is no longer reserved by this client. */
static bool is_done(enum settle_kind kind, const struct op_settle_result *result)
{
    const struct op_error *error = &result->error;
    bool stale =
        error->status == HF_E_STALE_RECEIPT || error->status == HF_E_UNKNOWN_OUTCOME;

    return error->status == HF_OK ||
           (kind == SETTLE_EXTEND && beanstalk_job_is_kept(result)) ||
           (kind == SETTLE_RELEASE && (stale || error->gone == GONE_ACKED)) ||
           (kind == SETTLE_PARK && stale && error->state == MESSAGE_PARKED);
}

/* The request has failed, as for a delay that is too long; the job has not gone away. */
static bool is_failure(int status)
{
    return status == HF_E_INVALID_ARGUMENT ||
           (status != HF_OK && !error_is_client(error_kind_of(status)));
}

static void on_settled(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct settling *s = c->state;
    struct held *held = beanstalk_held_find(c, s->held.id);
    enum settle_kind kind = s->request.settle.kind;

    if (error == NULL && !is_done(kind, &reply->settle.results[0]) &&
        is_failure(reply->settle.results[0].error.status)) {
        error = &reply->settle.results[0].error; /* the job stays reserved */
    }
    if (error != NULL) {
        call_refuse(&c->call, error);
        return;
    }
    if (kind != SETTLE_EXTEND && held != NULL) {
        beanstalk_held_drop(c, held);
    }
    beanstalk_answer(c, "%s",
                     is_done(kind, &reply->settle.results[0]) ? s->words : "NOT_FOUND");
}

static void settle(struct connection *c, const struct held *held, enum settle_kind kind,
                   struct op_settle_entry how, const char *words)
{
    struct settling *s = call_alloc(&c->call, sizeof *s);

    if (s == NULL) {
        return;
    }
    *s = (struct settling){
        .held = *held, .entry = how, .request.op = OP_SETTLE, .words = words};
    s->entry.receipt = slice_of(s->held.receipt, s->held.receipt_len);
    s->request.settle = (struct op_settle){.queue = slice_text(s->held.queue),
                                           .kind = kind,
                                           .entries = &s->entry,
                                           .count = 1};
    c->state = s;
    call_try(&c->call, &s->request, on_settled, c);
}

void beanstalk_release(struct connection *c)
{
    const uint64_t *n = c->words.numbers;
    const struct held *held = beanstalk_held_find(c, n[0]);

    if (held == NULL) {
        beanstalk_answer(c, "NOT_FOUND");
    } else {
        settle(c, held, SETTLE_RELEASE,
               (struct op_settle_entry){.delay = {n[2] > 0, (int64_t)n[2] * 1000},
                                        .has_rank = true,
                                        .rank = (int64_t)n[1]},
               "RELEASED");
    }
}

void beanstalk_bury(struct connection *c)
{
    const uint64_t *n = c->words.numbers;
    const struct held *held = beanstalk_held_find(c, n[0]);

    if (held == NULL) {
        beanstalk_answer(c, "NOT_FOUND");
    } else {
        settle(c, held, SETTLE_PARK,
               (struct op_settle_entry){.has_rank = true, .rank = (int64_t)n[1]},
               "BURIED");
    }
}

void beanstalk_touch(struct connection *c)
{
    struct held *held = beanstalk_held_find(c, c->words.numbers[0]);

    if (held == NULL) {
        beanstalk_answer(c, "NOT_FOUND");
        return;
    }
    held->until_ms = clock_mono_ms() + held->ttr_ms;
    settle(c, held, SETTLE_EXTEND,
           (struct op_settle_entry){.delay = {true, held->ttr_ms}}, "TOUCHED");
}

/* ---- delete: also jobs that wait ---- */

/* The client may be a worker that has overrun its time, or somebody who discards the job. */
static void on_taken(struct connection *c, const struct op_message *m)
{
    if (m == NULL) {
        beanstalk_answer(c, "NOT_FOUND");
    } else if (beanstalk_held_add(c, m, JOB_TTR_USUAL * 1000)) {
        settle(c, &c->held[c->held_count - 1], SETTLE_ACK,
               (struct op_settle_entry){.means = ACK_MEANS_UNREPORTED}, "DELETED");
    }
}

static void cancel_returned(struct connection *c, const struct op_message *m);

/* The job is ready again: remove it with an ack, which the statistics count. But taking it for
 * that would use up a delivery of a rate limit. */
static void on_queue_of_returned(void *ctx, const struct op_error *error,
                                 const struct op_reply *reply)
{
    struct connection *c = ctx;

    if (error == NULL &&
        (pairs_find_number(reply->queue_list.queues[0].attributes, "rate") > 0 ||
         pairs_find_number(reply->queue_list.queues[0].attributes, "group_rate") > 0)) {
        cancel_returned(c, c->state);
    } else {
        beanstalk_job_take(c, c->state, JOB_TTR_USUAL * 1000, on_taken,
                           cancel_returned);
    }
}

static void delete_returned(struct connection *c, const struct op_message *m)
{
    const struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = m->queue};

    c->state = (void *)(uintptr_t)m;
    call_try(&c->call, &show, on_queue_of_returned, c);
}

/* The connection's state is the job, until it has been tried as one that has returned. */
static void on_cancelled(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct connection *c = ctx;

    (void)reply;
    if (error == NULL) {
        beanstalk_answer(c, "DELETED");
    } else if (error->status == HF_E_INVALID_ARGUMENT && c->state != NULL) {
        delete_returned(c, c->state);
    } else if (error->status == HF_E_IN_FLIGHT ||
               error->status == HF_E_MESSAGE_NOT_FOUND) {
        beanstalk_answer(c, "NOT_FOUND");
    } else {
        call_refuse(&c->call, error);
    }
}

static void cancel(struct connection *c, const struct op_message *m, bool returned)
{
    const struct op_request request = {.op = OP_MODIFY,
                                       .modify = {.queue = m->queue,
                                                  .kind = MODIFY_CANCEL,
                                                  .has_id = true,
                                                  .id = m->id,
                                                  .include_ready = true,
                                                  .include_returned = returned}};

    c->state = returned ? NULL : (void *)(uintptr_t)m;
    call_try(&c->call, &request, on_cancelled, c);
}

static void cancel_returned(struct connection *c, const struct op_message *m)
{
    cancel(c, m, true);
}

static void on_found(struct connection *c, const struct op_message *m)
{
    if (m == NULL || m->state == MESSAGE_LEASED) {
        beanstalk_answer(c, "NOT_FOUND");
    } else if (m->state == MESSAGE_READY && m->first_received_at != 0) {
        delete_returned(c, m);
    } else {
        cancel(c, m, false);
    }
}

void beanstalk_delete(struct connection *c)
{
    const struct held *held = beanstalk_held_find(c, c->words.numbers[0]);

    if (held != NULL) {
        settle(c, held, SETTLE_ACK, (struct op_settle_entry){0}, "DELETED");
    } else {
        beanstalk_job_find(c, c->words.numbers[0], on_found);
    }
}

/* ---- kick: buried jobs; if there are none, delayed ones ---- */

struct kicking {
    struct slice queue;
    uint64_t left;
    uint64_t kicked;
    struct message_id *ids; /* of delayed jobs */
    uint32_t count, next;
};

static void fire_next(struct connection *c);

/* The job is no longer where it was seen. */
static bool has_moved_on(const struct op_error *error)
{
    return error->status == HF_E_MESSAGE_NOT_FOUND || error->status == HF_E_IN_FLIGHT ||
           error->status == HF_E_INVALID_ARGUMENT;
}

static void on_fired(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct kicking *k = c->state;

    (void)reply;
    if (error != NULL && !has_moved_on(error)) {
        call_refuse(&c->call, error);
        return;
    }
    k->kicked += error == NULL;
    fire_next(c);
}

static void fire_next(struct connection *c)
{
    struct kicking *k = c->state;
    struct op_request request = {.op = OP_MODIFY};

    if (k->next == k->count) {
        beanstalk_answer(c, "KICKED %" PRIu64, k->kicked);
        return;
    }
    request.modify = (struct op_modify){.queue = k->queue,
                                        .kind = MODIFY_FIRE_NOW,
                                        .has_id = true,
                                        .id = k->ids[k->next++]};
    call_try(&c->call, &request, on_fired, c);
}

static void on_delayed(void *ctx, const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct kicking *k = c->state;
    uint32_t count = reply != NULL ? reply->receive.count : 0;
    struct message_id *ids = call_alloc(&c->call, (count + 1) * sizeof *ids);

    if (ids == NULL) {
        return;
    }
    for (k->ids = ids; k->count < count; k->count++) {
        ids[k->count] = reply->receive.messages[k->count].id;
    }
    fire_next(c);
}

static void kick_on(struct connection *c);

static void on_kicked(void *ctx, const struct op_reply *reply)
{
    struct connection *c = ctx;
    struct kicking *k = c->state;
    struct op_request request = {.op = OP_PEEK};

    if (reply != NULL && reply->count.count > 0) {
        k->kicked += reply->count.count;
        k->left -= reply->count.count < k->left ? reply->count.count : k->left;
        kick_on(c);
    } else if (k->kicked > 0 || reply == NULL) {
        beanstalk_answer(c, "KICKED %" PRIu64, k->kicked);
    } else {
        request.peek = (struct op_peek){.queue = k->queue,
                                        .state = MESSAGE_SCHEDULED,
                                        .limit = k->left < KICK_MAX ? (uint32_t)k->left
                                                                    : KICK_MAX};
        beanstalk_tube_ask(c, &request, k->queue, on_delayed);
    }
}

static void kick_on(struct connection *c)
{
    const struct kicking *k = c->state;
    struct op_request request = {.op = OP_KICK};

    if (k->left == 0) {
        beanstalk_answer(c, "KICKED %" PRIu64, k->kicked);
        return;
    }
    request.kick = (struct op_kick){
        .queue = k->queue, .count = k->left < KICK_MAX ? (uint32_t)k->left : KICK_MAX};
    beanstalk_tube_ask(c, &request, k->queue, on_kicked);
}

void beanstalk_kick(struct connection *c)
{
    struct kicking *k = call_alloc(&c->call, sizeof *k);

    if (k == NULL || !beanstalk_tube_queue(c, c->used, &k->queue)) {
        return;
    }
    k->left = c->words.numbers[0];
    c->state = k;
    kick_on(c);
}

static void on_job_kicked(void *ctx, const struct op_error *error,
                          const struct op_reply *reply)
{
    struct connection *c = ctx;

    (void)reply;
    if (error != NULL && !has_moved_on(error)) {
        call_refuse(&c->call, error);
    } else {
        beanstalk_answer(c, error == NULL ? "KICKED" : "NOT_FOUND");
    }
}

static void kick_found(struct connection *c, const struct op_message *m)
{
    struct op_request request = {.op = OP_KICK};

    if (m != NULL && m->state == MESSAGE_PARKED) {
        request.kick = (struct op_kick){.queue = m->queue, .has_id = true, .id = m->id};
    } else if (m != NULL && m->state == MESSAGE_SCHEDULED) {
        request.op = OP_MODIFY;
        request.modify = (struct op_modify){
            .queue = m->queue, .kind = MODIFY_FIRE_NOW, .has_id = true, .id = m->id};
    } else {
        beanstalk_answer(c, "NOT_FOUND");
        return;
    }
    call_try(&c->call, &request, on_job_kicked, c);
}

void beanstalk_kick_job(struct connection *c)
{
    beanstalk_job_find(c, c->words.numbers[0], kick_found);
}
