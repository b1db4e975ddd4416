/* moves.c: message move tasks: redrives of the cluster.
 *
 * A task begins after four questions: is the source there, the destination, does any queue
 * send its dead letters there, and is another task under way? */
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/settings.h"
#include "proto/limits.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RATE_MAX    500
#define RESULTS_MAX 10

#define NO_RESOURCE(name)                                                              \
    "The resource that you specified for the " name " parameter doesn't exist."
#define NO_SOURCE NO_RESOURCE("SourceArn")
#define NO_TASK   "Task does not exist."

struct move {
    struct slice source, target;
    struct slice after; /* the last queue that was asked for its dead letters */
    int64_t rate;
    int64_t max;
    uint64_t redrive; /* to cancel; 0: the handle names none of ours */
    uint64_t ready;   /* messages in the source */
};

/* ---- handles ----
 *
 * Base64 of {"taskId":"00000000-0000-0000-0000-00000000002a","sourceArn":"arn:..."} */

static json_t *handle_of(const struct sqs_call *c, const struct op_redrive_info *r)
{
    char id[UUID_BYTES];
    json_t *inner, *handle = NULL;
    char *text, *base64;

    sqs_uuid(0, r->redrive, id);
    inner = json_pack("{s:s, s:o}", "taskId", id, "sourceArn", sqs_arn(c, r->source));
    text = json_dumps(inner, JSON_COMPACT);
    base64 = text != NULL ? malloc(BASE64_BYTES(strlen(text))) : NULL;
    if (base64 != NULL) {
        (void)encoding_to_base64(slice_text(text), base64);
        handle = json_string(base64);
    }
    free(base64);
    free(text);
    json_decref(inner);
    return handle;
}

/* On error: refuses the call and returns false. */
static bool read_handle(struct sqs_call *c, struct slice handle, struct move *m)
{
    char ours[UUID_BYTES];
    struct slice text, id;
    json_t *inner =
        base64_read(handle, c->call.arena, &text) ? json_read(text, 0, NULL) : NULL;
    bool kept;

    id = sqs_text(inner, "taskId");
    if (id.len == 0) {
        json_decref(inner);
        sqs_refuse_with(c, FAULT_VALUE, "Value for parameter TaskHandle is invalid.");
        return false;
    }
    if (id.len == UUID_BYTES - 1) {
        uint64_t number = strtoull((const char *)id.data + id.len - 12, NULL, 16);

        sqs_uuid(0, number, ours);
        m->redrive = slice_equal(id, slice_text(ours)) ? number : 0;
    }
    m->source = sqs_queue_of_arn(sqs_text(inner, "sourceArn"));
    kept = call_keep(&c->call, &m->source);
    json_decref(inner);
    return kept;
}

/* ---- start ---- */

/* A queue that is missing is a resource here. */
static bool is_missing(struct sqs_call *c, const struct op_error *error,
                       const char *message)
{
    if (error == NULL) {
        return false;
    }
    if (error->status == HF_E_QUEUE_NOT_FOUND || error->status == HF_E_NOT_FOUND) {
        sqs_refuse_with(c, FAULT_RESOURCE_MISSING, "%s", message);
    } else {
        call_refuse(&c->call, error);
    }
    return true;
}

static void on_started(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct sqs_call *c = ctx;

    if (!is_missing(c, error, NO_SOURCE)) {
        sqs_answer(c, json_pack("{s:o}", "TaskHandle",
                                handle_of(c, &reply->redrive_list.redrives[0])));
    }
}

static bool is_running(const struct op_redrive_info *r)
{
    return r->state == REDRIVE_RUNNING || r->state == REDRIVE_PAUSED;
}

static void on_tasks(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct move *m = c->state;
    struct op_request start = {.op = OP_REDRIVE_START,
                               .redrive_start = {.queue = m->source,
                                                 .target = m->target,
                                                 .rate = (uint32_t)m->rate}};

    for (uint32_t i = 0; i < reply->redrive_list.count; i++) {
        if (is_running(&reply->redrive_list.redrives[i])) {
            sqs_refuse_with(
                c, FAULT_VALUE,
                "There is already a task running. Only one active task is allowed "
                "for a source queue arn at a given time.");
            return;
        }
    }
    call_try(&c->call, &start, on_started, c);
}

static void ask_sources(struct sqs_call *c);

static void on_sources(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct move *m = c->state;
    struct op_request list = {.op = OP_REDRIVE_LIST, .redrive_list.queue = m->source};

    for (uint32_t i = 0; i < reply->queue_list.count; i++) {
        const struct op_queue_info *queue = &reply->queue_list.queues[i];
        struct pack_scalar target;

        if (pairs_find(queue->attributes, "dead_letter", &target) &&
            slice_equal(target.bytes, m->source)) {
            call_send(&c->call, &list, on_tasks);
            return;
        }
        m->after = queue->name;
    }
    if (!reply->queue_list.more) {
        sqs_refuse_with(c, FAULT_VALUE,
                        "Source queue must be configured as a Dead Letter Queue.");
    } else if (call_keep(&c->call, &m->after)) {
        ask_sources(c);
    }
}

static void ask_sources(struct sqs_call *c)
{
    const struct move *m = c->state;
    struct op_request list = {.op = OP_QUEUE_LIST,
                              .queue_list = {.after = m->after, .limit = LIMIT_LIST}};

    call_send(&c->call, &list, on_sources);
}

static void on_target(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct move *m = c->state;

    (void)reply;
    if (is_missing(c, error, NO_RESOURCE("DestinationArn"))) {
        return;
    }
    if (sqs_is_fifo(m->source) != sqs_is_fifo(m->target)) {
        sqs_refuse_with(c, FAULT_VALUE,
                        "The source and destination queues must be of the same type: "
                        "both standard or both FIFO.");
    } else {
        ask_sources(c);
    }
}

static void on_source(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct move *m = c->state;
    struct op_request show = {.op = OP_QUEUE_SHOW, .queue_show.queue = m->target};

    (void)reply;
    if (is_missing(c, error, NO_SOURCE)) {
        return;
    }
    if (m->target.data != NULL) {
        call_try(&c->call, &show, on_target, c);
    } else {
        ask_sources(c);
    }
}

/* Read SourceArn, and ask for the queue. */
static void begin(struct sqs_call *c, struct move *m, call_done_fn done)
{
    struct slice arn = sqs_text(c->input, "SourceArn");
    struct op_request show = {.op = OP_QUEUE_SHOW};

    m->source = sqs_queue_of_arn(arn);
    c->state = m;
    show.queue_show.queue = m->source;
    if (arn.len == 0) {
        sqs_refuse_missing(c, "SourceArn");
    } else if (!op_queue_name_valid(m->source)) {
        sqs_refuse_with(c, FAULT_VALUE, "SourceArn must be the ARN of a queue");
    } else {
        c->arn_prefix = slice_of(arn.data, arn.len - m->source.len);
        call_try(&c->call, &show, done, c);
    }
}

void sqs_start_message_move_task(struct sqs_call *c)
{
    struct slice target = sqs_text(c->input, "DestinationArn");
    struct move *m = call_alloc(&c->call, sizeof *m);
    struct sqs_refusal refusal;

    if (m == NULL) {
        return;
    }
    if (!sqs_number(c->input, "MaxNumberOfMessagesPerSecond", 1, RATE_MAX, &m->rate,
                    &refusal)) {
        sqs_refuse(c, &refusal);
        return;
    }
    if (target.len > 0) {
        m->target = sqs_queue_of_arn(target);
        if (!op_queue_name_valid(m->target)) {
            sqs_refuse_with(c, FAULT_VALUE,
                            "DestinationArn must be the ARN of a queue");
            return;
        }
    }
    begin(c, m, on_source);
}

/* ---- list ---- */

static const char *status_of(enum redrive_state state)
{
    switch (state) {
    case REDRIVE_RUNNING:
    case REDRIVE_PAUSED:
        return "RUNNING";
    case REDRIVE_DONE:
        return "COMPLETED";
    case REDRIVE_CANCELLED:
        return "CANCELLED";
    case REDRIVE_FAILED:
        break;
    }
    return "FAILED";
}

static json_t *show_task(const struct sqs_call *c, const struct op_redrive_info *r,
                         uint64_t ready)
{
    /* The count at the start is not kept: it is what was taken, and what is left. */
    uint64_t all = r->state == REDRIVE_DONE ? r->matched : r->moved + ready;
    json_t *task = json_pack("{s:s, s:o, s:I, s:I, s:I}", "Status", status_of(r->state),
                             "SourceArn", sqs_arn(c, r->source),
                             "ApproximateNumberOfMessagesToMove", (json_int_t)all,
                             "ApproximateNumberOfMessagesMoved", (json_int_t)r->moved,
                             "StartedTimestamp", (json_int_t)r->started_at);

    if (r->target.len > 0) {
        (void)json_object_set_new(task, "DestinationArn", sqs_arn(c, r->target));
    }
    if (r->rate > 0) {
        (void)json_object_set_new(task, "MaxNumberOfMessagesPerSecond",
                                  json_integer(r->rate));
    }
    if (is_running(r)) {
        (void)json_object_set_new(task, "TaskHandle", handle_of(c, r));
    }
    if (r->state == REDRIVE_FAILED) {
        (void)json_object_set_new(task, "FailureReason",
                                  json_string(sqs_fault_code(FAULT_QUEUE_MISSING)));
    }
    return task;
}

static void on_listed(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct move *m = c->state;
    json_t *results = json_array();

    for (uint32_t i = reply->redrive_list.count;
         i > 0 && json_array_size(results) < (size_t)m->max; i--) {
        (void)json_array_append_new(
            results, show_task(c, &reply->redrive_list.redrives[i - 1], m->ready));
    }
    sqs_answer(c, json_pack("{s:o}", "Results", results));
}

static void on_list_source(void *ctx, const struct op_error *error,
                           const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct move *m = c->state;
    struct op_request list = {.op = OP_REDRIVE_LIST, .redrive_list.queue = m->source};

    if (!is_missing(c, error, NO_SOURCE)) {
        m->ready = reply->queue_list.queues[0].ready;
        call_send(&c->call, &list, on_listed);
    }
}

void sqs_list_message_move_tasks(struct sqs_call *c)
{
    struct move *m = call_alloc(&c->call, sizeof *m);
    struct sqs_refusal refusal;

    if (m == NULL) {
        return;
    }
    m->max = 1;
    if (!sqs_number(c->input, "MaxResults", 1, RESULTS_MAX, &m->max, &refusal)) {
        sqs_refuse(c, &refusal);
    } else {
        begin(c, m, on_list_source);
    }
}

/* ---- cancel ---- */

static void on_cancelled(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct sqs_call *c = ctx;

    if (!is_missing(c, error, NO_TASK)) {
        sqs_answer(c, json_pack("{s:I}", "ApproximateNumberOfMessagesMoved",
                                (json_int_t)reply->redrive_list.redrives[0].moved));
    }
}

static void on_cancel_source(void *ctx, const struct op_error *error,
                             const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    const struct move *m = c->state;
    struct op_request cancel = {
        .op = OP_REDRIVE_CONTROL,
        .redrive_control = {.redrive = m->redrive, .kind = REDRIVE_CANCEL}};

    (void)reply;
    if (is_missing(c, error, NO_SOURCE)) {
        return;
    }
    if (m->redrive == 0) {
        sqs_refuse_with(c, FAULT_RESOURCE_MISSING, NO_TASK);
    } else {
        call_try(&c->call, &cancel, on_cancelled, c);
    }
}

void sqs_cancel_message_move_task(struct sqs_call *c)
{
    struct slice handle = sqs_text(c->input, "TaskHandle");
    struct op_request show = {.op = OP_QUEUE_SHOW};
    struct move *m = call_alloc(&c->call, sizeof *m);

    if (m == NULL) {
        return;
    }
    c->state = m;
    if (handle.len == 0) {
        sqs_refuse_missing(c, "TaskHandle");
    } else if (!read_handle(c, handle, m)) {
        return;
    } else if (!op_queue_name_valid(m->source)) {
        sqs_refuse_with(c, FAULT_RESOURCE_MISSING, NO_SOURCE);
    } else {
        show.queue_show.queue = m->source;
        call_try(&c->call, &show, on_cancel_source, c);
    }
}
