/* delivery.c: one message, from its lease through its request to its settlement. */
#include "broker/gateway/push/inside.h"

#include "broker/base/log.h"
#include "broker/gateway/push/headers.h"
#include "broker/gateway/push/mns_key.h"
#include "proto/check.h"
#include "proto/clock.h"

#include <stdlib.h>
#include <utlist.h>

#define NOTE_EVERY_MS 30000

struct push_delivery {
    struct push_delivery *prev, *next;
    struct push_feed *feed;
    struct push_route *route;
    struct push_request request;
    struct mns_signing *signing; /* Not NULL while the transfer waits for it. */
    struct transfer *transfer;
    struct message_id id;
    uint32_t number; /* of this delivery of the message */
    bool probe;
    unsigned steps_back;
    uint64_t good; /* see struct breaker_event */
    int64_t begun_us;
    uint8_t receipt[LIMIT_RECEIPT];
    size_t receipt_len;
};

static void settle(const struct push_feed *f, struct hf_bytes receipt,
                   struct client_settlement how)
{
    how.entry.receipt = receipt;
    CHECK(client_consumer_settle(f->consumer, &how) == HF_OK); /* held until now */
}

static const struct client_settlement untouched = {.outcome = HF_OUTCOME_RELEASE,
                                                   .untouched = true};

void push_delivery_decline(struct push_feed *f, const struct hf_message *m)
{
    settle(f, m->receipt, untouched);
}

/* ---- the breaker ---- */

/* A lost request is made up for by later responses, or by the probe's lease. */
static void on_controlled(struct client_call *call, const struct hf_error *error,
                          const struct op_reply *reply, struct client_answer *kept)
{
    (void)call;
    (void)error;
    (void)reply;
    (void)kept;
}

/* It goes by the consumer's client, so the cluster sees it before the settlement. */
static void send_control(const struct push_delivery *d, struct op_push_control control)
{
    const struct push_target *t = d->feed->target;
    struct client_call *call = client_call_new(OP_PUSH_CONTROL);

    if (call == NULL) {
        return;
    }
    if (op_buffer_reserve(&call->bytes, sizeof t->queue + control.reason.len) == NULL) {
        client_call_free(call);
        return;
    }
    control.queue = client_keep(call, slice_text(t->queue), true);
    control.reason = client_keep(call, control.reason, true);
    control.gateway = slice_text(t->pusher->name);
    control.version = d->route->version;
    control.count = control.count > 0 ? control.count : 1;
    if (d->probe && control.kind != PUSH_CONTROL_NOTE) {
        control.has_id = true;
        control.id = d->id;
    }
    call->request.push_control = control;
    call->done = on_controlled;
    client_begin(d->feed->client, call);
}

static void hold(const struct push_delivery *d, const struct push_ruling *ruling)
{
    const struct push_target *t = d->feed->target;
    char reason[LIMIT_REASON];
    int len = 0;

    if (t->breaker.same > 1) {
        len = snprintf(reason, sizeof reason, "%u times ", t->breaker.same);
    }
    (void)snprintf(reason + len, sizeof reason - (size_t)len, "%s", ruling->reason);
    log_line(d->probe ? LOG_DEBUG : LOG_WARN, "push",
             "the endpoint is failing queue=%s: %s", t->queue, reason);
    send_control(d, (struct op_push_control){.kind = PUSH_CONTROL_HOLD,
                                             .http_status = t->breaker.status,
                                             .count = t->breaker.same,
                                             .retry_after_ms = ruling->retry_after_ms,
                                             .reason = slice_text(reason)});
}

static void note_error(const struct push_delivery *d, const struct push_ruling *ruling)
{
    send_control(d, (struct op_push_control){.kind = PUSH_CONTROL_NOTE,
                                             .reason = slice_text(ruling->reason)});
}

/* A message that is put off again and again neither fails nor moves the breaker. */
static void note_if_put_off(const struct push_delivery *d,
                            const struct push_ruling *ruling)
{
    struct push_target *t = d->feed->target;

    if (ruling->outcome == PUSH_OUTCOME_RELEASE && d->number >= BREAKER_RUN &&
        (t->noted_ms == 0 || client_now_ms() - t->noted_ms >= NOTE_EVERY_MS)) {
        t->noted_ms = client_now_ms();
        note_error(d, ruling);
    }
}

static void tell_breaker(const struct push_delivery *d, unsigned status,
                         const struct push_ruling *ruling)
{
    struct push_target *t = d->feed->target;
    const struct breaker_event event = {.ruling = ruling,
                                        .status = status,
                                        .first_delivery = d->number == 1,
                                        .probe = d->probe,
                                        .steps_back = d->steps_back,
                                        .good = d->good};

    if (d->route->version != t->route->version) {
        return;
    }
    switch (breaker_note(&t->breaker, &event, client_now_ms())) {
    case BREAKER_STEP_BACK:
        log_line(LOG_WARN, "push", "cannot reach the endpoint queue=%s: %s", t->queue,
                 ruling->reason);
        note_error(d, ruling);
        push_target_unreachable(t, ruling->reason);
        push_target_touch(t);
        break;
    case BREAKER_HOLD:
        if (d->route->settings.breaker) {
            hold(d, ruling);
        }
        break;
    case BREAKER_RECOVER:
        send_control(d, (struct op_push_control){.kind = PUSH_CONTROL_RECOVER});
        break;
    case BREAKER_NOTHING:
        note_if_put_off(d, ruling);
        break;
    }
}

/* ---- the end ---- */

static struct client_settlement settlement_of(const struct push_delivery *d,
                                              const struct push_ruling *ruling)
{
    const struct hf_settle_entry wait = {.has_delay = ruling->retry_after_ms > 0,
                                         .delay_ms = ruling->retry_after_ms};
    struct client_settlement how = {.outcome = HF_OUTCOME_RELEASE};

    if (ruling->outcome == PUSH_OUTCOME_UNSENT) {
        return untouched;
    }
    if (d->probe && ruling->counts) {
        /* The hold does the waiting. */
    } else if (ruling->outcome == PUSH_OUTCOME_ACK) {
        how.outcome = HF_OUTCOME_ACK;
    } else if (ruling->outcome == PUSH_OUTCOME_RELEASE) {
        how.entry = wait;
        how.backoff = true;
    } else if (ruling->outcome == PUSH_OUTCOME_FAIL) {
        how = (struct client_settlement){
            .outcome = HF_OUTCOME_FAIL, .entry = wait, .backoff = true};
    } else {
        how.outcome = HF_OUTCOME_REJECT;
    }
    if (how.outcome != HF_OUTCOME_ACK) {
        how.entry.reason = hf_text(ruling->reason);
    }
    return how;
}

/* Frees `d`. */
static void end(struct push_delivery *d, struct push_try result, const char *reason,
                struct client_settlement how)
{
    struct push_feed *f = d->feed;
    struct push_target *t = f->target;

    result.id = d->id;
    result.delivery = d->number;
    result.ended_ms = client_cluster_ms(f->client);
    result.us = (uint64_t)(clock_mono_us() - d->begun_us);
    push_history_add(&t->history, &result, reason);
    histogram_add(&t->pusher->latency, result.us);
    t->history.open--;
    t->pusher->open_requests--;
    t->pusher->open_bytes -= d->request.body.len;
    DL_DELETE(f->deliveries, d);
    settle(f, hf_data(d->receipt, d->receipt_len), how);
    push_request_done(&d->request);
    push_route_release(d->route);
    free(d);
}

static void on_sent(void *ctx)
{
    const struct push_delivery *d = ctx;

    if (d->route == d->feed->target->route) {
        push_target_connected(d->feed->target);
    }
}

static void on_done(void *ctx, const struct push_answer *answer)
{
    struct push_delivery *d = ctx;
    struct push_try result = {.status = (uint16_t)answer->status};
    struct push_ruling ruling;

    if (answer->status != 0) {
        d->feed->target->keep_alive_s = answer->keep_alive_s;
    }
    if (answer->left) {
        on_sent(d);
    }
    push_answer_judge(answer, &d->route->settings, client_cluster_ms(d->feed->client),
                      &ruling);
    tell_breaker(d, answer->status, &ruling);
    result.outcome = d->probe && ruling.counts ? PUSH_OUTCOME_RELEASE : ruling.outcome;
    end(d, result, ruling.reason, settlement_of(d, &ruling));
}

static void abort_one(struct push_delivery *d, enum hf_outcome outcome,
                      const char *reason)
{
    struct client_settlement how = {.outcome = outcome};

    if (outcome == HF_OUTCOME_FAIL) {
        how.entry.reason = hf_text(reason);
    }
    if (d->signing != NULL) {
        mns_key_cancel(d->signing);
        how = untouched;
    } else if (!transfer_abort(d->transfer)) {
        how = untouched;
    }
    end(d, (struct push_try){.outcome = PUSH_OUTCOME_ABORTED}, reason, how);
}

/* If the cluster has not yet seen the lease expire, the failure counts as the expiry would. */
void push_delivery_lost(struct push_feed *f, struct hf_bytes receipt)
{
    for (struct push_delivery *d = f->deliveries; d != NULL; d = d->next) {
        if (slice_equal(slice_of(d->receipt, d->receipt_len), client_slice(receipt))) {
            abort_one(d, HF_OUTCOME_FAIL, "the lease ended before the response");
            return;
        }
    }
}

void push_deliveries_abort(struct push_feed *f)
{
    while (f->deliveries != NULL) {
        abort_one(f->deliveries, HF_OUTCOME_RELEASE, "the gateway stopped");
    }
}

/* ---- the beginning ---- */

static void fail_for_memory(struct push_delivery *d)
{
    on_done(d, &(struct push_answer){.text = "the gateway is out of memory"});
}

/* False: out of memory. */
static bool begin_transfer(struct push_delivery *d)
{
    const struct transfer_plan plan = {.url = &d->route->url,
                                       .line = d->route->line,
                                       .request = &d->request,
                                       .timeout_ms = d->route->settings.timeout_ms,
                                       .keep_alive_s = d->feed->target->keep_alive_s,
                                       .sent = on_sent,
                                       .done = on_done,
                                       .ctx = d};

    d->transfer = transfer_begin(d->feed->target->pusher->transfers, &plan);
    return d->transfer != NULL;
}

static void on_signed(void *ctx, const char *signature)
{
    struct push_delivery *d = ctx;

    d->signing = NULL;
    if (signature != NULL) {
        push_header_add_plain(&d->request.headers, "Authorization",
                              slice_text(signature));
    }
    if (signature == NULL || d->request.headers.failed || !begin_transfer(d)) {
        fail_for_memory(d);
    }
}

static int send_request(struct push_delivery *d, const struct hf_message *m)
{
    const struct push_route *route = d->route;
    struct pusher *p = d->feed->target->pusher;
    const struct push_source source = {
        .message = m,
        .received = client_consumer_received(d->feed->consumer),
        .settings = &route->settings,
        .url = &route->url,
        .keys = &route->keys,
        .mns_key = route->mns_key,
        .more_headers = route->line->headers,
        .part_of = hf_consumer_part_of(d->feed->consumer),
        .last_try = hf_consumer_is_last_try(d->feed->consumer) != 0,
        .now_ms = client_cluster_ms(d->feed->client)};
    int rc = push_request_init(&d->request, &source);

    p->open_bytes += d->request.body.len;
    if (rc != HF_OK) {
        return rc;
    }
    if (d->request.to_sign.len == 0) {
        return begin_transfer(d) ? HF_OK : HF_E_MEMORY_LOW;
    }
    d->signing = mns_key_sign(route->mns_key, p->config.loop,
                              slice_of(d->request.to_sign.data, d->request.to_sign.len),
                              on_signed, d);
    return d->signing != NULL ? HF_OK : HF_E_MEMORY_LOW;
}

void push_delivery_begin(struct push_feed *f, const struct hf_message *m)
{
    static const struct push_ruling too_large = {
        .outcome = PUSH_OUTCOME_REJECT,
        .reason = "the request's headers would exceed 8 KiB; send smaller attributes"};
    struct push_target *t = f->target;
    struct push_delivery *d = calloc(1, sizeof *d);
    int rc;

    if (d == NULL) {
        push_delivery_decline(f, m);
        return;
    }
    *d = (struct push_delivery){.feed = f,
                                .route = t->route,
                                .id = {m->id.high, m->id.low},
                                .number = m->deliveries,
                                .probe = client_consumer_is_probe(f->consumer),
                                .steps_back = t->breaker.steps_back,
                                .good = t->breaker.good,
                                .begun_us = clock_mono_us(),
                                .receipt_len = m->receipt.len};
    CHECK(m->receipt.len <= sizeof d->receipt); /* the consumer takes no longer one */
    memcpy(d->receipt, m->receipt.data, m->receipt.len);
    d->route->references++;
    DL_APPEND(f->deliveries, d);
    t->history.open++;
    t->pusher->open_requests++;

    rc = send_request(d, m);
    if (rc == HF_E_TOO_LARGE) {
        end(d, (struct push_try){.outcome = PUSH_OUTCOME_REJECT}, too_large.reason,
            settlement_of(d, &too_large));
    } else if (rc != HF_OK) {
        fail_for_memory(d);
    }
}
