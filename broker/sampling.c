/* sampling.c: fills the history from the applied state, and answers from it.
 *
 * Every node samples, so that the next leader has the last hour too. A round goes a few
 * queues at a time, with turns of the loop between: 100,000 queues hold up no request. */
#include "broker/dispatch_inside.h"

#include <string.h>

#define STEP_QUEUES 64u
#define BEHIND_MAX  10000u /* entries */

/* A node that is cut off or catches up would note old figures under the present time. */
static bool is_current(struct dispatch *d)
{
    struct raftlog_status status;
    uint64_t leader = 0;

    (void)raftlog_leader_address(d->log, &leader); /* its number is enough */
    raftlog_status(d->log, &status);
    return leader != 0 && status.applied + BEHIND_MAX >= status.commit;
}

uint64_t dispatch_sample(struct dispatch *d)
{
    struct op_request page = {.op = OP_QUEUE_LIST, .queue_list.limit = STEP_QUEUES};
    struct op_reply reply = {.op = OP_QUEUE_LIST};
    int64_t now_ms;

    if (d->stopping || !raftlog_may_show(d->log) ||
        (d->sampled_len == 0 && !is_current(d))) {
        return DISPATCH_SAMPLE_RETRY_MS;
    }
    now_ms = raftlog_now_ms(d->log);
    page.queue_list.after = slice_of(d->sampled, d->sampled_len);
    arena_reset(&d->arena);
    machine_read(raftlog_machine(d->log), &page, now_ms, &d->arena, &reply);
    if (reply.error.status != HF_OK) {
        return DISPATCH_SAMPLE_RETRY_MS;
    }
    if (d->sampled_len == 0) {
        queue_history_begin(d->history, now_ms);
    }
    for (uint32_t i = 0; i < reply.queue_list.count; i++) {
        const struct op_queue_info *queue = &reply.queue_list.queues[i];

        queue_history_note(d->history, queue, now_ms);
        memcpy(d->sampled, queue->name.data, queue->name.len);
        d->sampled_len = queue->name.len;
    }
    if (reply.queue_list.more) {
        return 1;
    }
    queue_history_end(d->history);
    d->sampled_len = 0;
    return HISTORY_STEP_MS;
}

/* The queue as it is now, in the arena. NULL: `error` says why not. */
static const struct op_queue_info *show(struct dispatch *d, struct slice name,
                                        struct op_error *error)
{
    const struct op_request request = {.op = OP_QUEUE_SHOW, .queue_show.queue = name};
    struct op_reply reply = {.op = OP_QUEUE_SHOW};

    machine_read(raftlog_machine(d->log), &request, raftlog_now_ms(d->log), &d->arena,
                 &reply);
    *error = reply.error;
    return error->status == HF_OK ? reply.queue_list.queues : NULL;
}

static int read_samples(struct dispatch *d, struct slice name, struct op_reply *reply)
{
    const struct op_queue_info *queue =
        name.data != NULL ? show(d, name, &reply->error) : NULL;

    return reply->error.status != HF_OK
               ? reply->error.status
               : queue_history_read(d->history, queue, &d->arena,
                                    &reply->queue_history);
}

static int search(struct dispatch *d, const struct op_queue_search *op,
                  struct op_queue_list_reply *list)
{
    struct queue_history_hit hits[LIMIT_SEARCH + 1];
    uint32_t count = queue_history_search(d->history, op, hits, op->limit + 1);

    list->more = count > op->limit;
    list->queues = arena_get(&d->arena, op->limit * sizeof *list->queues);
    if (list->queues == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < count && i < op->limit; i++) {
        struct op_error error;
        const struct op_queue_info *queue = show(d, hits[i].name, &error);

        if (queue != NULL) {
            list->queues[list->count++] = *queue;
        } else if (error.status != HF_E_QUEUE_NOT_FOUND) {
            return error.status;
        }
    }
    return HF_OK;
}

void sampling_answer(struct dispatch *d, struct dispatch_session *s,
                     const struct op_request *request, uint64_t start_ns)
{
    struct op_reply reply = reply_begin(d, request->id, request->op);
    int rc;

    if (session_is_full(s)) {
        rc = HF_E_MEMORY_LOW;
    } else if (request->op == OP_QUEUE_SEARCH) {
        rc = search(d, &request->queue_search, &reply.queue_list);
    } else {
        rc = read_samples(d, request->queue_history.queue, &reply);
    }
    if (rc != HF_OK) {
        reply_refuse(d, &reply, rc);
    }
    (void)session_send(d, s, &reply, start_ns); /* its duration is of no use here */
}
