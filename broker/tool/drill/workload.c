/* workload.c: see workload.h. `lock` guards the checker, the pauses and all of struct
 * workload. The thread releases it only while it waits in hf_poll, whose callbacks take
 * it again. */
#include "broker/tool/drill/workload.h"

#include "proto/client/backoff.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define INTERVAL_MS  (1000 / WORKLOAD_RATE)
#define DELAY_MAX_MS 1000
#define HOLD_MAX_MS  1500 /* Well below QUEUES_LEASE_MS. */
#define WAIT_MS      1000
#define RETRY_MS     100
#define BODY_BYTES   128
/* Sends are skipped beyond these bounds, which keeps memory bounded in an outage. */
#define OPEN_SENDS_MAX 200u
#define UNFINISHED_MAX 20000u

struct send {
    struct workload *workload;
    uint64_t number;
    int64_t planned_ms;
    bool *group_busy; /* NULL without a group. */
};

struct lease {
    struct lease *prev, *next;
    struct workload *workload;
    uint64_t number;
    struct hf_id id;
    int queue;
    int64_t settle_ms;
    unsigned char receipt[HF_RECEIPT_BYTES];
};

struct workload {
    struct workload_setup s;
    pthread_t thread;
    pthread_mutex_t lock;
    struct backoff send_random;
    struct backoff hold_random;
    int64_t send_ms;    /* The planned time of the next send. */
    int64_t receive_ms; /* No receive begins before this. */
    bool receiving;
    bool draining;
    bool stopping;
    bool group_busy[CHECKER_GROUPS];
    unsigned open_sends;
    unsigned open_leases; /* Held, or being settled. */
    struct lease *held;
    uint64_t deliveries;
    struct hf_error trouble;
    struct hf_error rejected;
};

static void record(struct workload *w, struct checker_event event)
{
    event.at_ms = journal_at_ms(w->s.journal);
    checker_add(w->s.checker, &event);
    if (w->s.journal->history != NULL) {
        journal_record(w->s.journal, checker_event_json(&event));
    }
}

static void note_error(struct workload *w, const struct hf_error *error)
{
    if (w->trouble.status == HF_OK &&
        (error->status == HF_E_QUEUE_NOT_FOUND || error->status == HF_E_ACCESS_DENIED ||
         error->status == HF_E_AUTH_FAILED)) {
        w->trouble = *error;
    }
}

/* The body names its sender and number, and the rest follows from these two. */
static void write_body(const struct workload *w, uint64_t number, char body[BODY_BYTES])
{
    struct backoff random;
    int len =
        snprintf(body, BODY_BYTES, "drill %s %" PRIu64 " ", w->s.queues->run, number);

    backoff_init(&random, number);
    while (len < BODY_BYTES) {
        body[len++] = (char)('a' + backoff_draw(&random, 25));
    }
}

/* 0: the body has no number. */
static uint64_t read_number(const struct workload *w, struct hf_bytes body)
{
    char text[BODY_BYTES] = "";
    char prefix[QUEUES_RUN_TEXT + 8];
    size_t len = (size_t)snprintf(prefix, sizeof prefix, "drill %s ", w->s.queues->run);

    if (body.len > 0) {
        memcpy(text, body.data, body.len < sizeof text ? body.len : sizeof text - 1);
    }
    return strncmp(text, prefix, len) == 0 ? strtoull(text + len, NULL, 10) : 0;
}

/* ---- sending ---- */

/* Takes the send. `result` is NULL unless the request was answered. */
static void end_send(struct send *send, const struct hf_error *error,
                     const struct hf_send_result *result)
{
    struct workload *w = send->workload;
    struct checker_event event = {.number = send->number};

    error = result != NULL ? &result->error : error;
    if (result != NULL && error->status == HF_OK) {
        event.what = EVENT_CONFIRMED;
        event.id = result->id;
        pauses_confirmed(w->s.pauses, send->planned_ms,
                         stopwatch_now_ms(w->s.stopwatch), journal_at_ms(w->s.journal));
    } else {
        event.what =
            error->status == HF_E_UNKNOWN_OUTCOME ? EVENT_UNKNOWN : EVENT_REJECTED;
        event.status = event.what == EVENT_REJECTED ? error->status : HF_OK;
        pauses_missed(w->s.pauses, send->planned_ms);
        note_error(w, error);
    }
    if (event.what == EVENT_REJECTED && !error->unreachable &&
        w->rejected.status == HF_OK) {
        w->rejected = *error;
    }
    record(w, event);
    if (send->group_busy != NULL) {
        *send->group_busy = false;
    }
    w->open_sends--;
    free(send);
}

static void on_sent(void *ctx, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    struct workload *w = ((struct send *)ctx)->workload;

    (void)count;
    pthread_mutex_lock(&w->lock);
    end_send(ctx, error, results);
    pthread_mutex_unlock(&w->lock);
}

static struct checker_event draw_send(struct workload *w)
{
    struct checker_event event = {.what = EVENT_SEND, .number = w->s.checker->sent + 1};
    int64_t percent = backoff_draw(&w->send_random, 99);
    int64_t delay_ms = 1 + backoff_draw(&w->send_random, DELAY_MAX_MS - 1);
    unsigned group = (unsigned)backoff_draw(&w->send_random, CHECKER_GROUPS - 1);

    if (percent < 30) {
        event.kind = KIND_DELAYED;
        event.delay_ms = delay_ms;
    } else if (percent < 55 && !w->group_busy[group]) {
        event.kind = KIND_GROUPED;
        event.group = group;
    } else if (percent >= 96) {
        event.kind = KIND_FAILING;
    }
    return event;
}

static void begin_send(struct workload *w, int64_t planned_ms)
{
    struct checker_event event = draw_send(w);
    int queue = event.kind == KIND_GROUPED   ? QUEUES_GROUPS
                : event.kind == KIND_FAILING ? QUEUES_FAILING
                                             : QUEUES_MAIN;
    char body[BODY_BYTES];
    char group = (char)('0' + event.group);
    struct hf_send_entry entry = {.body = hf_data(body, sizeof body),
                                  .has_delay = event.kind == KIND_DELAYED,
                                  .delay_ms = event.delay_ms};
    struct hf_error error;
    struct send *send = NULL;

    if (w->open_sends < OPEN_SENDS_MAX && w->s.checker->unfinished < UNFINISHED_MAX) {
        send = malloc(sizeof *send);
    }
    if (send == NULL) {
        pauses_missed(w->s.pauses, planned_ms);
        return;
    }
    *send =
        (struct send){.workload = w, .number = event.number, .planned_ms = planned_ms};
    if (event.kind == KIND_GROUPED) {
        entry.group = hf_data(&group, 1);
        send->group_busy = &w->group_busy[event.group];
        *send->group_busy = true;
    }
    write_body(w, event.number, body);
    record(w, event);
    w->open_sends++;
    if (hf_send_begin(w->s.client, w->s.queues->names[queue], &entry, 1, on_sent, send,
                      &error) != HF_OK) {
        end_send(send, &error, NULL);
    }
}

/* ---- settling ---- */

/* Takes the lease. If it was not settled, its message returns when it expires. */
static void end_settle(struct lease *lease, const struct hf_error *error)
{
    struct workload *w = lease->workload;
    struct checker_event event = {
        .number = lease->number, .id = lease->id, .status = error->status};

    if (lease->queue == QUEUES_FAILING) {
        event.what = error->status == HF_OK ? EVENT_FAILED : EVENT_FAIL_UNCONFIRMED;
    } else if (error->status == HF_E_UNKNOWN_OUTCOME) {
        event.what = EVENT_ACK_UNKNOWN;
        event.status = HF_OK;
    } else {
        event.what = error->status == HF_OK ? EVENT_ACKED : EVENT_ACK_REJECTED;
    }
    note_error(w, error);
    record(w, event);
    w->open_leases--;
    free(lease);
}

static void on_settled(void *ctx, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    struct workload *w = ((struct lease *)ctx)->workload;

    (void)count;
    pthread_mutex_lock(&w->lock);
    end_settle(ctx, results != NULL ? &results->error : error);
    pthread_mutex_unlock(&w->lock);
}

static void begin_settle(struct workload *w, struct lease *lease)
{
    bool fails = lease->queue == QUEUES_FAILING;
    struct hf_settle_entry entry = {.receipt =
                                        hf_data(lease->receipt, sizeof lease->receipt)};
    struct hf_error error;

    record(w, (struct checker_event){.what = fails ? EVENT_FAIL : EVENT_ACK,
                                     .number = lease->number,
                                     .id = lease->id});
    if (hf_settle_begin(w->s.client, w->s.queues->names[lease->queue],
                        fails ? HF_FAIL : HF_ACK, &entry, 1, on_settled, lease,
                        &error) != HF_OK) {
        end_settle(lease, &error);
    }
}

/* ---- receiving ---- */

static int queue_of(const struct workload *w, struct hf_bytes name)
{
    int queue = QUEUES - 1;

    while (queue > 0 && (name.len != strlen(w->s.queues->names[queue]) ||
                         memcmp(name.data, w->s.queues->names[queue], name.len) != 0)) {
        queue--;
    }
    return queue;
}

static void take_message(struct workload *w, const struct hf_message *m,
                         int64_t settle_ms)
{
    uint64_t number = read_number(w, m->body);
    int queue = queue_of(w, m->queue);
    size_t moves = m->dead_letter_count;
    struct lease *lease = calloc(1, sizeof *lease);
    char body[BODY_BYTES];

    w->deliveries++;
    write_body(w, number, body);
    record(w, (struct checker_event){
                  .what = EVENT_DELIVERED,
                  .number = number,
                  .id = m->id,
                  .changed = m->body.len != sizeof body ||
                             memcmp(m->body.data, body, sizeof body) != 0,
                  .follows = m->follows != 0,
                  .dead = queue == QUEUES_DEAD,
                  .moves = moves,
                  .moved_at = moves > 0 ? m->dead_letters[moves - 1].at_ms : 0,
                  .sent_at = m->sent_at,
                  .leased_at = m->leased_since,
                  .lease_until = m->next_visible_at});
    if (lease == NULL || m->receipt.len != sizeof lease->receipt) {
        free(lease); /* The message returns when its lease expires. */
        return;
    }
    lease->workload = w;
    lease->number = number;
    lease->id = m->id;
    lease->queue = queue;
    lease->settle_ms = settle_ms;
    memcpy(lease->receipt, m->receipt.data, sizeof lease->receipt);
    DL_APPEND(w->held, lease);
    w->open_leases++;
}

static void on_received(void *ctx, const struct hf_error *error,
                        struct hf_messages *messages)
{
    struct workload *w = ctx;
    int64_t now_ms = stopwatch_now_ms(w->s.stopwatch);
    int64_t hold_ms = 0;

    pthread_mutex_lock(&w->lock);
    w->receiving = false;
    w->receive_ms = now_ms + (messages == NULL ? RETRY_MS : 0);
    note_error(w, error);
    for (size_t i = 0; messages != NULL && i < messages->count; i++) {
        /* Every fourth is held, so that each fault meets open leases and late acks. The
         * messages of a run share their time, and are therefore acked in order. */
        if (!messages->items[i].follows) {
            hold_ms = backoff_draw(&w->hold_random, 3) == 0
                          ? backoff_draw(&w->hold_random, HOLD_MAX_MS)
                          : 0;
        }
        take_message(w, &messages->items[i], now_ms + hold_ms);
    }
    pthread_mutex_unlock(&w->lock);
    hf_messages_free(messages);
}

static void begin_receive(struct workload *w)
{
    const char *names[QUEUES];
    struct hf_receive receive = {.queues = names,
                                 .queue_count = QUEUES,
                                 .max = HF_BATCH_MAX,
                                 .wait_ms = WAIT_MS};

    for (int i = 0; i < QUEUES; i++) {
        names[i] = w->s.queues->names[QUEUES - 1 - i]; /* The busiest one goes last. */
    }
    w->receiving =
        hf_receive_begin(w->s.client, &receive, on_received, w, NULL) == HF_OK;
}

/* ---- the thread ---- */

static void begin_requests(struct workload *w, int64_t now_ms)
{
    struct lease *lease;
    struct lease *next;

    for (; w->send_ms <= now_ms; w->send_ms += INTERVAL_MS) {
        if (!w->draining) {
            begin_send(w, w->send_ms);
        }
    }
    for (lease = w->held; lease != NULL; lease = next) {
        next = lease->next;
        if (lease->settle_ms <= now_ms || w->draining) {
            DL_DELETE(w->held, lease);
            begin_settle(w, lease);
        }
    }
    if (!w->receiving && now_ms >= w->receive_ms) {
        begin_receive(w);
    }
}

static void *run(void *ctx)
{
    struct workload *w = ctx;

    pthread_mutex_lock(&w->lock);
    w->send_ms = stopwatch_now_ms(w->s.stopwatch);
    while (!w->stopping) {
        int64_t now_ms;
        int64_t wait_ms;

        stopwatch_beat(w->s.stopwatch, clock_mono_ms(), true);
        now_ms = stopwatch_now_ms(w->s.stopwatch);
        begin_requests(w, now_ms);
        wait_ms = w->send_ms - now_ms;
        pthread_mutex_unlock(&w->lock);
        (void)hf_poll(w->s.client, NULL, 0, wait_ms); /* Errors reach the callbacks. */
        pthread_mutex_lock(&w->lock);
    }
    stopwatch_beat(w->s.stopwatch, clock_mono_ms(), false);
    pthread_mutex_unlock(&w->lock);
    return NULL;
}

struct workload *workload_start(const struct workload_setup *setup)
{
    struct workload *w = calloc(1, sizeof *w);

    if (w == NULL) {
        return NULL;
    }
    w->s = *setup;
    backoff_init(&w->send_random, setup->seed);
    backoff_init(&w->hold_random, ~setup->seed);
    pthread_mutex_init(&w->lock, NULL);
    if (pthread_create(&w->thread, NULL, run, w) != 0) {
        free(w);
        return NULL;
    }
    return w;
}

void workload_look(struct workload *w, struct workload_view *out)
{
    pthread_mutex_lock(&w->lock);
    *out = (struct workload_view){.served_ms = w->s.pauses->served_ms,
                                  .window_ms = w->s.pauses->window_ms,
                                  .recent_ms = w->s.pauses->recent_ms,
                                  .deliveries = w->deliveries,
                                  .violated = w->s.checker->first != NULL,
                                  .idle = w->open_sends == 0 && w->open_leases == 0,
                                  .trouble = w->trouble,
                                  .rejected = w->rejected};
    pthread_mutex_unlock(&w->lock);
}

void workload_new_window(struct workload *w)
{
    pthread_mutex_lock(&w->lock);
    w->s.pauses->window_ms = 0;
    w->s.pauses->recent_ms = 0;
    pthread_mutex_unlock(&w->lock);
}

void workload_drain(struct workload *w)
{
    pthread_mutex_lock(&w->lock);
    if (!w->draining) {
        /* No later send will end an outage that is under way. */
        pauses_end(w->s.pauses, stopwatch_now_ms(w->s.stopwatch),
                   journal_at_ms(w->s.journal));
    }
    w->draining = true;
    pthread_mutex_unlock(&w->lock);
}

void workload_stop(struct workload *w)
{
    pthread_mutex_lock(&w->lock);
    w->stopping = true;
    pthread_mutex_unlock(&w->lock);
    pthread_join(w->thread, NULL);
    hf_client_close(w->s.client);
    while (w->held != NULL) {
        struct lease *lease = w->held;

        w->held = lease->next;
        free(lease);
    }
    pthread_mutex_destroy(&w->lock);
    free(w);
}
