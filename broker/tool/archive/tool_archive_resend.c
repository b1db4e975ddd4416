/* tool_archive_resend.c: see tool_archive_resend.h. */
#include "broker/tool/archive/tool_archive_resend.h"

#include <inttypes.h>

#define BATCH_BYTES (512u << 10)
#define BATCH_ARENA (64u << 20)

int resend_ask(struct tool *t, const struct op_request *request,
               struct client_answer **answer, struct hf_error *error)
{
    struct client_call *call = client_call_new(request->op);

    if (call == NULL) {
        (void)client_out_of_memory(error);
        return HF_E_MEMORY_LOW;
    }
    call->request = *request;
    call->read = !op_is_logged(request->op);
    call->whole = true;
    return answer != NULL ? client_ask(t->client, call, NULL, answer, error)
                          : client_ask_numbers(t->client, call, NULL, error);
}

int resend_show(struct tool *t, bool topic, const char *name,
                struct client_answer **answer, struct hf_error *error)
{
    const struct op_request of_topic = {.op = OP_TOPIC_SHOW,
                                        .topic_show.topic = slice_text(name)};
    const struct op_request of_queue = {.op = OP_QUEUE_SHOW,
                                        .queue_show = {slice_text(name)}};

    return resend_ask(t, topic ? &of_topic : &of_queue, answer, error);
}

/* ---- the progress in the cluster ---- */

static int stop_at(struct resend *r, const struct hf_error *error)
{
    int code = tool_refused(r->tool, r->queue, error);

    fprintf(stderr,
            "holdfast: archive recover: stopped after %" PRIu64 " of %" PRIu64
            " messages: run the same command again to continue\n",
            r->next, r->total);
    return code;
}

static int ask_recover(struct resend *r, struct op_recover op,
                       struct op_recover_reply *recorded, struct hf_error *error)
{
    struct client_answer *answer;
    int rc;

    op.queue = slice_text(r->queue);
    op.hash = slice_of(r->hash, sizeof r->hash);
    op.route_when_due = r->to_topic;
    rc = resend_ask(r->tool, &(struct op_request){.op = OP_RECOVER, .recover = op},
                    &answer, error);
    if (rc == HF_OK) {
        *recorded = answer->reply.recover;
        r->next = recorded->offset;
        r->finished = recorded->done;
        if (recorded->count > 0 &&
            (rc = recorded->results[recorded->count - 1].error.status) != HF_OK) {
            client_error_from_op(error, &recorded->results[recorded->count - 1].error);
        }
        client_answer_free(answer);
    }
    return rc;
}

/* Send the progress with the last `count` messages of the batch. Another run may be further.
 * Each timer passes all filters of its topic, so only as many are sent as any publish may have. */
static int advance(struct resend *r, uint32_t count)
{
    const uint32_t most = r->to_topic ? LIMIT_SMALL_PUBLISH : LIMIT_BATCH;
    const struct op_recover op = {
        .epoch = r->epoch,
        .total = r->total,
        .offset = r->finished ? r->total : r->next,
        .entries = count > 0 ? r->entries + (r->batch.count - count) : NULL,
        .count = count < most ? count : most,
        .park = r->batch.park,
        .done = r->finished};
    struct op_recover_reply recorded;
    struct hf_error error;

    if (ask_recover(r, op, &recorded, &error) != HF_OK) {
        return stop_at(r, &error);
    }
    progress_report(r->tool->progress, r->next, r->total);
    return recorded.epoch == op.epoch && recorded.total == op.total &&
                   recorded.offset >= op.offset
               ? TOOL_DONE
               : tool_failed(r->tool, "another run has started this recovery over",
                             "let that one finish");
}

/* A queue that has had fewer messages than the undo has stored is a new one. */
static bool was_deleted(struct resend *r)
{
    struct client_answer *answer;
    struct hf_error error;
    int rc = resend_show(r->tool, r->to_topic, r->queue, &answer, &error);
    bool is_new;

    if (rc != HF_OK) {
        return rc == HF_E_QUEUE_NOT_FOUND || rc == HF_E_NOT_FOUND;
    }
    is_new = !r->to_topic && answer->reply.queue_list.count == 1 &&
             answer->reply.queue_list.queues->sent < r->next;
    client_answer_free(answer);
    return is_new;
}

static const char *find_obstacle(struct resend *r,
                                 const struct op_recover_reply *recorded)
{
    if (recorded->epoch == 0) {
        return r->has_progress_file ? "an earlier run has left a progress file, which "
                                      "this release does not read, "
                                      "and may have sent some or all of the messages"
                                    : NULL;
    }
    if (recorded->total != r->total) {
        return "an earlier run used a copy of the archive that has more or less of "
               "this purge";
    }
    if (r->finished) {
        return "these messages were already recovered into that queue";
    }
    return r->next > 0 && was_deleted(r) ? "the queue was deleted after an earlier run "
                                           "had sent some of the messages"
                                         : NULL;
}

int resend_open(struct resend *r, bool again)
{
    struct op_recover_reply recorded = {0};
    struct hf_error error;

    arena_init(&r->arena, BATCH_ARENA);
    if (ask_recover(r, (struct op_recover){0}, &recorded, &error) != HF_OK) {
        return tool_refused(r->tool, r->queue, &error);
    }
    r->epoch = recorded.epoch;
    r->obstacle = find_obstacle(r, &recorded);
    if (r->obstacle != NULL && !again) {
        return r->dry_run ? TOOL_DONE
                          : tool_failed(r->tool, r->obstacle, RESEND_AGAIN_ADVICE);
    }
    if (r->obstacle != NULL || r->epoch == 0) {
        r->obstacle = NULL;
        r->next = 0;
        r->finished = false;
        r->epoch++;
        return r->dry_run ? TOOL_DONE : advance(r, 0);
    }
    if (!r->dry_run && r->next > 0) {
        fprintf(stderr,
                "holdfast: archive recover: continuing after message %" PRIu64
                ". If a purge or delete has removed the earlier ones, undo that too\n",
                r->next);
    }
    return TOOL_DONE;
}

void resend_close(struct resend *r)
{
    arena_done(&r->arena);
}

uint64_t resend_remaining(const struct resend *r)
{
    return r->obstacle == NULL && r->next < r->total ? r->total - r->next : 0;
}

/* ---- batches ---- */

int resend_flush(struct resend *r)
{
    const uint64_t end = r->batch_first + r->batch.count;
    int code = TOOL_DONE;

    while (code == TOOL_DONE && r->batch.count > 0 && r->next < end) {
        code = advance(r, (uint32_t)(end - r->next));
    }
    r->batch.count = 0;
    r->batch_bytes = 0;
    arena_reset(&r->arena);
    return code;
}

static bool decode(struct resend *r, struct slice fields, struct op_request *request)
{
    const void *copy = arena_copy(&r->arena, fields.data, fields.len);
    struct op_error ignored;

    return copy != NULL &&
           op_decode_fields(slice_of(copy, fields.len), OP_SEND, &r->arena, request,
                            &ignored) == HF_OK &&
           request->send.count == 1;
}

int resend_add(struct resend *r, struct slice fields)
{
    struct op_request request;
    bool ok;

    if (r->seen++ < r->next) {
        return TOOL_DONE;
    }
    ok = decode(r, fields, &request);
    if (ok && r->batch.count > 0 &&
        (r->batch.count == LIMIT_BATCH || r->batch_bytes + fields.len > BATCH_BYTES ||
         r->batch.park != request.send.park)) {
        int code = resend_flush(r);

        if (code != TOOL_DONE) {
            return code;
        }
        ok = decode(r, fields, &request); /* The flush has emptied the arena. */
    }
    if (!ok) {
        return tool_failed(r->tool, "a message of the plan cannot be read",
                           "use holdfast and holdfastd of the same version");
    }
    r->batch_first = r->seen - 1 - r->batch.count;
    r->batch.park = request.send.park;
    r->entries[r->batch.count++] = request.send.entries[0];
    r->batch_bytes += fields.len;
    return TOOL_DONE;
}

int resend_finish(struct resend *r)
{
    r->finished = true;
    return advance(r, 0);
}
