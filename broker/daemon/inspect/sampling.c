/* sampling.c: fills the history from the applied state, and answers from it.
 *
 * Every node samples, so that the next leader has the history too. A round goes a few
 * queues at a time, with turns of the loop between: 100,000 queues hold up no request. */
#include "broker/daemon/request/dispatch_inside.h"

#include <string.h>

#define STEP_QUEUES 64u
/* A node that has more committed entries than this left to apply takes no samples. */
#define BEHIND_MAX 10000u

int inspect_open(struct inspect *inspect)
{
    inspect->opened_ns = uv_hrtime();
    inspect->history = queue_history_open(HISTORY_BYTES);
    inspect->day_history = queue_history_open(HISTORY_DAY_BYTES);
    if (inspect->history == NULL || inspect->day_history == NULL) {
        inspect_close(inspect);
        return HF_E_MEMORY_LOW;
    }
    return HF_OK;
}

void inspect_close(struct inspect *inspect)
{
    queue_history_close(inspect->history);
    queue_history_close(inspect->day_history);
}

/* A node that is cut off or catches up would note old figures under the present time. */
static bool is_current(struct dispatch *d)
{
    struct raftlog_status status;
    uint64_t leader = 0;

    /* Only the leader's number is needed. */
    (void)raftlog_leader_address(d->log, &leader);
    raftlog_status(d->log, &status);
    return leader != 0 && status.applied + BEHIND_MAX >= status.commit;
}

static void note_page(struct queue_history *h, const struct op_queue_list_reply *page,
                      bool first, int64_t now_ms)
{
    if (first) {
        queue_history_begin(h, now_ms);
    }
    for (uint32_t i = 0; i < page->count; i++) {
        queue_history_note(h, &page->queues[i], now_ms);
    }
    if (!page->more) {
        queue_history_end(h);
    }
}

uint64_t dispatch_sample(struct dispatch *d)
{
    struct op_request page = {.op = OP_QUEUE_LIST, .queue_list.limit = STEP_QUEUES};
    struct op_reply reply = {.op = OP_QUEUE_LIST};
    struct queue_history *histories[] = {d->inspect.history, d->inspect.day_history};
    unsigned noting = d->inspect.rounds % HISTORY_DAY_STEPS == 0 ? 2 : 1;
    int64_t now_ms;

    if (!d->stopping) {
        process_status_sample(d);
    }
    if (d->stopping || !raftlog_may_show(d->log) ||
        (d->inspect.sampled_len == 0 && !is_current(d))) {
        return DISPATCH_SAMPLE_RETRY_MS;
    }
    now_ms = raftlog_now_ms(d->log);
    page.queue_list.after = slice_of(d->inspect.sampled, d->inspect.sampled_len);
    arena_reset(&d->arena);
    machine_read(raftlog_machine(d->log), &page, now_ms, &d->arena, &reply);
    if (reply.error.status != HF_OK) {
        return DISPATCH_SAMPLE_RETRY_MS;
    }
    for (unsigned i = 0; i < noting; i++) {
        note_page(histories[i], &reply.queue_list, d->inspect.sampled_len == 0, now_ms);
    }
    if (reply.queue_list.more) {
        struct slice last = reply.queue_list.queues[reply.queue_list.count - 1].name;

        memcpy(d->inspect.sampled, last.data, last.len);
        d->inspect.sampled_len = last.len;
        return 1;
    }
    d->inspect.rounds++;
    d->inspect.sampled_len = 0;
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

static int read_samples(struct dispatch *d, const struct op_queue_history *op,
                        struct op_reply *reply)
{
    const struct queue_history *h =
        op->range == HISTORY_DAY ? d->inspect.day_history : d->inspect.history;
    const struct op_queue_info *queue =
        op->queue.data != NULL ? show(d, op->queue, &reply->error) : NULL;

    return reply->error.status != HF_OK
               ? reply->error.status
               : queue_history_read(h, queue, &d->arena, &reply->queue_history);
}

int sampling_run_pace(struct dispatch *d, struct slice name, int64_t now_ms,
                      struct run_pace *out)
{
    struct op_queue_history_reply history;
    struct op_error error;
    const struct op_queue_info *queue = show(d, name, &error);
    int rc = error.status;

    *out = (struct run_pace){.known = false};
    if (queue != NULL && queue->runs > 0) {
        rc = queue_history_read(d->inspect.history, queue, &d->arena, &history);
        if (rc == HF_OK) {
            *out = run_pace_of(queue, &history, history.count < HISTORY_ROUNDS, now_ms);
        }
    }
    return rc;
}

struct viewing {
    struct machine *machine;
    struct machine_view view;
};

static bool is_visible(void *ctx, struct slice name)
{
    struct viewing *v = ctx;

    return machine_view_sees(v->machine, &v->view, name);
}

static int search(struct dispatch *d, struct slice viewer,
                  const struct op_queue_search *op, struct op_queue_list_reply *list)
{
    struct viewing viewing = {raftlog_machine(d->log), {.user = viewer}};
    const struct queue_history_filter filter = {is_visible, &viewing};
    bool sees_all = viewer.data == NULL ||
                    machine_rights(viewing.machine, viewer, op->prefix, true) != 0;
    uint32_t wanted = op->limit + 1;
    struct queue_history_hit *hits = arena_get(&d->arena, sizeof *hits * 2 * wanted);
    uint64_t mark;
    uint32_t count;

    list->queues = arena_get(&d->arena, op->limit * sizeof *list->queues);
    if (hits == NULL || list->queues == NULL) {
        return HF_E_MEMORY_LOW;
    }
    count = queue_history_search(d->inspect.history, op, sees_all ? NULL : &filter,
                                 hits, wanted);
    list->more = count > op->limit;
    mark = machine_read_mark(viewing.machine);
    for (uint32_t i = 0; i < count && i < op->limit; i++) {
        const struct op_queue_info named = {.name = hits[i].name};
        struct op_error error;
        const struct op_queue_info *queue =
            op->names_only ? &named : show(d, named.name, &error);

        if (queue != NULL) {
            list->queues[list->count] = *queue;
            list->queues[list->count++].score = hits[i].score;
        } else if (error.status != HF_E_QUEUE_NOT_FOUND) {
            return error.status;
        }
        if (list->count > 0 && i + 1 < count &&
            (machine_read_is_spent(viewing.machine, mark) ||
             d->arena.used_bytes > MACHINE_PAGE_BYTES)) {
            list->more = true;
            break;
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
        rc = search(d, gate_viewer(d, s), &request->queue_search, &reply.queue_list);
    } else {
        rc = read_samples(d, &request->queue_history, &reply);
    }
    if (rc != HF_OK) {
        reply_refuse(d, &reply, rc);
    }
    /* The request's duration, which this returns, is not needed. */
    (void)session_send(d, s, &reply, start_ns);
}
