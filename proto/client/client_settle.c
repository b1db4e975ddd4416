/* client_settle.c: ack, extend and giving back; kick; noop. */
#include "proto/client/client.h"

#include <stdlib.h>
#include <string.h>

/* Of any version of the protocol: receipts are opaque to clients. */
#define RECEIPT_MAX 96u

_Static_assert(HF_RESULT_MAX == LIMIT_RESULT, "holdfast.h has the limit of the protocol");
_Static_assert(HF_CHECKPOINT_MAX == LIMIT_CHECKPOINT, "holdfast.h has the limit of the protocol");

static struct client_call *prepare_settle(const char *queue, enum hf_settle_kind kind,
                                          const struct hf_settle_entry *entries,
                                          size_t count, struct client_settle_flags flags,
                                          bool copy)
{
    struct client_call *call;
    struct op_settle_entry *list;
    size_t size = strlen(queue) + count * flags.checkpoint.len;

    for (size_t i = 0; i < count; i++) {
        size += entries[i].receipt.len + entries[i].reason.len;
        size += flags.outputs != NULL ? flags.outputs[i].len : 0;
    }
    call = client_call_with_room(OP_SETTLE, count * sizeof *list, copy ? size : 0);
    if (call == NULL) {
        return NULL;
    }
    list = call->array;
    call->request.settle.queue = client_keep(call, slice_text(queue), copy);
    call->request.settle.kind = (enum settle_kind)kind;
    for (size_t i = 0; i < count; i++) {
        list[i].receipt = client_keep_bytes(call, entries[i].receipt, copy);
        list[i].delay = client_optional(entries[i].has_delay, entries[i].delay_ms);
        list[i].reason = client_keep_bytes(call, entries[i].reason, copy);
        list[i].checkpoint = client_keep_bytes(call, flags.checkpoint, copy);
        list[i].pause_group = flags.pause_group;
        if (flags.outputs != NULL) {
            *(kind == HF_ACK ? &list[i].result : &list[i].progress) =
                client_keep_bytes(call, flags.outputs[i], copy);
        }
    }
    call->request.settle.untouched = flags.untouched;
    call->request.settle.backoff = flags.backoff;
    call->request.settle.isolation = flags.isolation;
    call->request.settle.entries = list;
    call->request.settle.count = (uint32_t)count;
    return call;
}

static void end_settle(struct client_call *call, const struct hf_error *error,
                       const struct hf_settle_result *results, size_t count)
{
    hf_settle_fn done = (hf_settle_fn)call->callback;

    if (done != NULL) {
        done(call->ctx, error, results, count);
    } else {
        client_give_results(call, error, results, count * sizeof *results);
    }
}

static void note_dropped(struct hf_settle_result *result, struct slice queue)
{
    (void)client_error(&result->error, HF_OK,
                       "the results of jobs in %.*s are not stored, because the queue keeps no "
                       "history: set its keep_finished",
                       (int)queue.len, (const char *)queue.data);
    strcpy(result->error.element, "result");
}

bool client_result_was_dropped(const struct hf_settle_result *result)
{
    return result->error.status == HF_OK && result->error.element[0] != '\0';
}

static void on_settled(struct client_call *call, const struct hf_error *error,
                       const struct op_reply *reply, struct client_answer *kept)
{
    struct hf_settle_result *results;
    struct hf_error failed;
    uint32_t count;

    (void)kept; /* not asked for */
    if (reply == NULL) {
        end_settle(call, error, NULL, 0);
        return;
    }
    count = reply->settle.count;
    if (count != call->request.settle.count) {
        (void)client_error(&failed, HF_E_UNKNOWN_OUTCOME,
                           "the response has %u results for %u receipts", count,
                           call->request.settle.count);
        end_settle(call, &failed, NULL, 0);
        return;
    }
    results = calloc(count, sizeof *results);
    if (results == NULL) {
        (void)client_error(&failed, HF_E_UNKNOWN_OUTCOME,
                           "out of memory while reading the response");
        end_settle(call, &failed, NULL, 0);
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct op_settle_result *from = &reply->settle.results[i];

        client_error_from_op(&results[i].error, &from->error);
        results[i].late = from->late;
        results[i].already = from->already;
        results[i].capped = from->capped;
        results[i].state = (int)from->state;
        results[i].next_visible_at = from->next_visible_at;
        if (from->result_dropped) {
            note_dropped(&results[i], call->request.settle.queue);
        }
    }
    end_settle(call, error, results, count);
    free(results);
}

static int make_settle(const char *queue, enum hf_settle_kind kind,
                       const struct hf_settle_entry *entries, size_t count,
                       struct client_settle_flags flags, bool copy, struct client_call **out,
                       struct hf_error *error)
{
    struct client_call *call;
    int rc = client_check_batch(queue, count, error);

    if (rc != HF_OK) {
        return rc;
    }
    for (size_t i = 0; i < count; i++) {
        if (entries[i].receipt.data == NULL || entries[i].receipt.len < 1 ||
            entries[i].receipt.len > RECEIPT_MAX) {
            return client_error(error, HF_E_RECEIPT_MALFORMED,
                                "a receipt must be 1 to %u bytes long", RECEIPT_MAX);
        }
    }
    call = prepare_settle(queue, kind, entries, count, flags, copy);
    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->done = on_settled;
    *out = call;
    return HF_OK;
}

int client_settle_begin(struct hf_client *c, const char *queue, enum hf_settle_kind kind,
                        const struct hf_settle_entry *entries, size_t count,
                        struct client_settle_flags flags, hf_settle_fn done, void *ctx,
                        struct hf_error *error)
{
    struct client_call *call;
    int rc = make_settle(queue, kind, entries, count, flags, true, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    rc = client_begin_for(c, call, (void (*)(void))done, ctx, error);
    if (rc == HF_OK && flags.offer_to != NULL) {
        client_subscription_offer(flags.offer_to, call);
        /* An ack with a delay or a reason is invalid, and must fail alone. */
        call->gathers = kind == HF_ACK && count == 1 && !entries->has_delay &&
                        entries->reason.data == NULL;
    }
    return rc;
}

int hf_settle_begin(struct hf_client *c, const char *queue, enum hf_settle_kind kind,
                    const struct hf_settle_entry *entries, size_t count,
                    hf_settle_fn done, void *ctx, struct hf_error *error)
{
    return client_settle_begin(c, queue, kind, entries, count, (struct client_settle_flags){0},
                               done, ctx, error);
}

static int settle(struct hf_client *c, const char *queue, enum hf_settle_kind kind,
                  const struct hf_settle_entry *entries, size_t count,
                  struct client_settle_flags flags, struct hf_settle_result *results,
                  struct hf_error *error)
{
    struct client_call *call;
    int rc = make_settle(queue, kind, entries, count, flags, false, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    return client_ask_results(c, call, results, error);
}

int hf_settle(struct hf_client *c, const char *queue, enum hf_settle_kind kind,
              const struct hf_settle_entry *entries, size_t count,
              struct hf_settle_result *results, struct hf_error *error)
{
    return settle(c, queue, kind, entries, count, (struct client_settle_flags){0}, results, error);
}

static int settle_one(struct hf_client *c, const char *queue, enum hf_settle_kind kind,
                      const struct hf_settle_entry *entry, const struct client_settle_flags *flags,
                      struct hf_settle_result *result, struct hf_error *error)
{
    struct hf_settle_result settled;
    int rc = settle(c, queue, kind, entry, 1, flags != NULL ? *flags : (struct client_settle_flags){0},
                    &settled, error);

    if (rc != HF_OK) {
        return rc;
    }
    if (settled.error.status != HF_OK && error != NULL) {
        *error = settled.error;
    }
    if (settled.error.status == HF_OK && result != NULL) {
        *result = settled;
    }
    return settled.error.status;
}

int hf_ack(struct hf_client *c, const char *queue, struct hf_bytes receipt,
           struct hf_settle_result *result, struct hf_error *error)
{
    struct hf_settle_entry entry = {.receipt = receipt};

    return settle_one(c, queue, HF_ACK, &entry, NULL, result, error);
}

int hf_ack_with_result(struct hf_client *c, const char *queue, struct hf_bytes receipt,
                       struct hf_bytes job_result, struct hf_settle_result *result,
                       int *dropped, struct hf_error *error)
{
    const struct hf_settle_entry entry = {.receipt = receipt};
    struct hf_settle_result settled;
    int rc;

    if (job_result.len > LIMIT_RESULT) {
        return client_error(error, HF_E_TOO_LARGE, "the result has %zu bytes, but the limit is %u",
                            job_result.len, LIMIT_RESULT);
    }
    rc = settle_one(c, queue, HF_ACK, &entry, &(struct client_settle_flags){.outputs = &job_result},
                    &settled, error);
    if (rc == HF_OK && result != NULL) {
        *result = settled;
    }
    if (rc == HF_OK && dropped != NULL) {
        *dropped = client_result_was_dropped(&settled);
    }
    return rc;
}

int hf_extend(struct hf_client *c, const char *queue, struct hf_bytes receipt,
              int64_t lease_ms, struct hf_settle_result *result, struct hf_error *error)
{
    return hf_extend_with_progress(c, queue, receipt, lease_ms, NULL, result, error);
}

int hf_extend_with_progress(struct hf_client *c, const char *queue, struct hf_bytes receipt,
                            int64_t lease_ms, const char *progress,
                            struct hf_settle_result *result, struct hf_error *error)
{
    const struct hf_bytes text = hf_text(progress);
    struct hf_settle_entry entry = {
        .receipt = receipt, .has_delay = 1, .delay_ms = lease_ms};

    return settle_one(c, queue, HF_EXTEND, &entry, &(struct client_settle_flags){.outputs = &text},
                      result, error);
}

int hf_extend_with_checkpoint(struct hf_client *c, const char *queue, struct hf_bytes receipt,
                              int64_t lease_ms, struct hf_bytes checkpoint,
                              struct hf_settle_result *result, struct hf_error *error)
{
    const struct hf_settle_entry entry = {.receipt = receipt, .has_delay = 1, .delay_ms = lease_ms};
    const struct client_settle_flags flags = {
        .checkpoint = checkpoint.len > 0 ? checkpoint : hf_text("")};

    if (checkpoint.len > LIMIT_CHECKPOINT) {
        return client_error(error, HF_E_TOO_LARGE,
                            "the checkpoint has %zu bytes, but the limit is %u", checkpoint.len,
                            LIMIT_CHECKPOINT);
    }
    return settle_one(c, queue, HF_EXTEND, &entry, &flags, result, error);
}

int hf_release_and_pause_group(struct hf_client *c, const char *queue, struct hf_bytes receipt,
                               int64_t delay_ms, struct hf_settle_result *result,
                               struct hf_error *error)
{
    const struct hf_settle_entry entry = {.receipt = receipt, .has_delay = 1, .delay_ms = delay_ms};
    const struct client_settle_flags flags = {.pause_group = true};

    return settle_one(c, queue, HF_RELEASE, &entry, &flags, result, error);
}

int hf_release(struct hf_client *c, const char *queue, struct hf_bytes receipt,
               int64_t delay_ms, struct hf_settle_result *result,
               struct hf_error *error)
{
    struct hf_settle_entry entry = {
        .receipt = receipt, .has_delay = 1, .delay_ms = delay_ms};

    return settle_one(c, queue, HF_RELEASE, &entry, NULL, result, error);
}

int hf_fail(struct hf_client *c, const char *queue, struct hf_bytes receipt,
            const char *reason, struct hf_settle_result *result, struct hf_error *error)
{
    struct hf_settle_entry entry = {.receipt = receipt, .reason = hf_text(reason)};

    return settle_one(c, queue, HF_FAIL, &entry, NULL, result, error);
}

int hf_reject(struct hf_client *c, const char *queue, struct hf_bytes receipt,
              const char *reason, struct hf_settle_result *result,
              struct hf_error *error)
{
    struct hf_settle_entry entry = {.receipt = receipt, .reason = hf_text(reason)};

    return settle_one(c, queue, HF_REJECT, &entry, NULL, result, error);
}

int hf_park(struct hf_client *c, const char *queue, struct hf_bytes receipt,
            const char *reason, struct hf_settle_result *result, struct hf_error *error)
{
    struct hf_settle_entry entry = {.receipt = receipt, .reason = hf_text(reason)};

    return settle_one(c, queue, HF_PARK, &entry, NULL, result, error);
}

/* ---- kick and noop ---- */

int hf_kick(struct hf_client *c, const char *queue, const struct hf_id *id,
            unsigned limit, uint64_t *count, struct hf_error *error)
{
    struct op_reply reply;
    struct client_call *call;
    int rc = client_call_about(OP_KICK, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.kick.queue = slice_text(queue);
    call->request.kick.has_id = id != NULL;
    if (id != NULL) {
        call->request.kick.id.high = id->high;
        call->request.kick.id.low = id->low;
    } else {
        call->request.kick.count = limit;
    }
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK && count != NULL) {
        *count = reply.count.count;
    }
    return rc;
}

static void on_noop(struct client_call *call, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    hf_noop_fn done = (hf_noop_fn)call->callback;

    (void)reply; /* it holds nothing */
    (void)kept;
    done(call->ctx, error);
}

static int make_noop(const void *body, size_t len, struct client_call **out,
                     struct hf_error *error)
{
    static const uint8_t empty[1] = {0};
    struct client_call *call;

    if (len > LIMIT_MESSAGE_BYTES) {
        return client_error(error, HF_E_TOO_LARGE, "the body is larger than %u bytes",
                            LIMIT_MESSAGE_BYTES);
    }
    call = client_call_new(OP_NOOP);
    if (call == NULL || (len > 0 && op_buffer_reserve(&call->bytes, len) == NULL)) {
        if (call != NULL) {
            client_call_free(call);
        }
        return client_out_of_memory(error);
    }
    call->request.noop.body =
        len > 0 ? client_keep(call, slice_of(body, len), true) : slice_of(empty, 0);
    call->read = true; /* done twice or not at all is all the same */
    *out = call;
    return HF_OK;
}

int hf_noop_begin(struct hf_client *c, const void *body, size_t len, hf_noop_fn done,
                  void *ctx, struct hf_error *error)
{
    struct client_call *call;
    int rc = make_noop(body, len, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->done = on_noop;
    return client_begin_for(c, call, (void (*)(void))done, ctx, error);
}

int hf_noop(struct hf_client *c, const void *body, size_t len, struct hf_error *error)
{
    struct client_call *call;
    int rc = make_noop(body, len, &call, error);

    return rc == HF_OK ? client_ask_numbers(c, call, NULL, error) : rc;
}
