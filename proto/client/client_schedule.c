/* client_schedule.c: schedule control of holdfast.h: count and change. */
#include "proto/client/client.h"

#include "proto/slice_ops.h"

void hf_schedule_free(struct hf_schedule *schedule)
{
    client_answer_free((struct client_answer *)schedule);
}

static int convert(struct client_answer *kept)
{
    const struct op_schedule_count_reply *reply = &kept->reply.schedule_count;
    struct hf_bucket *buckets =
        arena_get(&kept->arena, (reply->bucket_count + 1) * sizeof *buckets);

    if (buckets == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < reply->bucket_count; i++) {
        buckets[i].start_ms = reply->buckets[i].start_ms;
        buckets[i].count = reply->buckets[i].count;
    }
    kept->schedule.total = reply->total;
    kept->schedule.bucket_ms = reply->bucket_ms;
    kept->schedule.buckets = buckets;
    kept->schedule.bucket_count = reply->bucket_count;
    kept->schedule.more = reply->more;
    return HF_OK;
}

int hf_schedule_count(struct hf_client *c, const char *queue, const struct hf_due *due,
                      int64_t bucket_ms, struct hf_schedule **out,
                      struct hf_error *error)
{
    struct client_answer *answer;
    struct client_call *call;
    int rc = client_call_about(OP_SCHEDULE_COUNT, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.schedule_count.queue = slice_text(queue);
    call->request.schedule_count.bucket_ms = bucket_ms;
    if (due != NULL) {
        call->request.schedule_count.from =
            client_optional(due->has_from, due->from_ms);
        call->request.schedule_count.to = client_optional(due->has_to, due->to_ms);
    }
    call->read = true;
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->schedule;
    }
    return rc;
}

/* ---- changes ---- */

static struct hf_changed changed(const struct op_modify_reply *reply)
{
    return (struct hf_changed){.id = {reply->id.high, reply->id.low},
                               .state_before = (int)reply->state_before,
                               .state = (int)reply->state,
                               .due_ms = reply->due_ms,
                               .version = reply->version,
                               .count = reply->count};
}

/* *last: the answer to the page before, NULL for the first; takes it, and gives the next. */
static int change_page(struct hf_client *c, enum op_code code, const char *queue,
                       const struct hf_change *change, struct client_answer **last,
                       struct hf_error *error)
{
    struct client_call *call = client_call_new(code);
    struct client_answer *next = NULL;
    struct op_modify *op;
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    op = &call->request.modify;
    op->queue = slice_text(queue);
    op->kind = (enum modify_kind)change->kind;
    op->has_id = change->key == NULL;
    if (op->has_id) {
        op->id.high = change->id.high;
        op->id.low = change->id.low;
    } else {
        op->key = slice_text(change->key);
        if (*last != NULL) {
            op->cursor = (*last)->reply.modify.cursor;
        }
    }
    op->deliver_at = client_optional(change->has_deliver_at, change->deliver_at_ms);
    op->delay = client_optional(change->has_delay, change->delay_ms);
    op->priority = change->priority;
    op->include_ready = change->include_ready != 0;
    op->revoke = change->revoke != 0;
    op->if_version = change->if_version;
    if (code == OP_TOPIC_MODIFY) {
        const struct op_modify same = *op;

        call->request.topic_modify = (struct op_topic_modify){.topic = same.queue,
                                                              .kind = same.kind,
                                                              .has_id = same.has_id,
                                                              .id = same.id,
                                                              .key = same.key,
                                                              .deliver_at = same.deliver_at,
                                                              .delay = same.delay,
                                                              .if_version = same.if_version,
                                                              .cursor = same.cursor};
    }
    rc = client_ask(c, call, NULL, &next, error);
    client_answer_free(*last);
    *last = next;
    return rc;
}

static void add_left(struct hf_change_report *report, const struct op_modify_reply *reply)
{
    report->left += reply->skipped;
    if (reply->explanation.len > 0) {
        slice_copy_text(report->explanation, sizeof report->explanation, reply->explanation);
    }
}

int client_change(struct hf_client *c, enum op_code code, const char *queue,
                  const struct hf_change *change, struct hf_changed *out,
                  struct hf_change_report *report, struct hf_error *error)
{
    struct hf_change_report left = {0};
    struct client_answer *page = NULL;
    struct hf_changed first = {.count = 0};
    int rc = client_check_name(queue, error);

    if (rc == HF_OK &&
        (change->kind < HF_CHANGE_CANCEL || change->kind > HF_CHANGE_PRIORITY)) {
        rc = client_error(error, HF_E_INVALID_ARGUMENT,
                          "unknown kind of change");
    }
    if (rc != HF_OK) {
        return rc;
    }
    do {
        rc = change_page(c, code, queue, change, &page, error);
        if (rc == HF_OK && first.count > 0) {
            first.count += page->reply.modify.count;
        } else if (rc == HF_OK) {
            first = changed(&page->reply.modify);
        }
        if (rc == HF_OK) {
            add_left(&left, &page->reply.modify);
        }
    } while (rc == HF_OK && page->reply.modify.more);
    client_answer_free(page);
    if (first.count > 0 && (rc == HF_E_MESSAGE_NOT_FOUND || rc == HF_E_IN_FLIGHT ||
                            rc == HF_E_INVALID_ARGUMENT || rc == HF_E_VERSION_MISMATCH)) {
        /* None of the last ones could be changed; others were. A rejection does not say how
         * many it has left. */
        if (rc != HF_E_MESSAGE_NOT_FOUND) {
            left.left++;
            left.is_lower_bound = 1;
        }
        rc = HF_OK;
        if (error != NULL) {
            memset(error, 0, sizeof *error);
        }
    } else if (first.count > 0 && rc != HF_OK && rc != HF_E_UNKNOWN_OUTCOME) {
        rc = client_error(error, HF_E_UNKNOWN_OUTCOME, "only some of the messages were changed: %s",
                          status_text(rc));
    }
    if (rc == HF_OK && out != NULL) {
        *out = first;
    }
    if (rc == HF_OK && report != NULL) {
        *report = left;
    }
    return rc;
}

int hf_change(struct hf_client *c, const char *queue, const struct hf_change *change,
              struct hf_changed *out, struct hf_error *error)
{
    return client_change(c, OP_MODIFY, queue, change, out, NULL, error);
}

int hf_change_with_report(struct hf_client *c, const char *queue, const struct hf_change *change,
                          struct hf_changed *out, struct hf_change_report *report,
                          struct hf_error *error)
{
    return client_change(c, OP_MODIFY, queue, change, out, report, error);
}

int hf_topic_change(struct hf_client *c, const char *topic, const struct hf_change *change,
                    struct hf_changed *out, struct hf_error *error)
{
    return client_change(c, OP_TOPIC_MODIFY, topic, change, out, NULL, error);
}

int hf_cancel(struct hf_client *c, const char *queue, struct hf_id id,
              const struct hf_cancel *options, int *state_before,
              struct hf_error *error)
{
    struct hf_change change = {.kind = HF_CHANGE_CANCEL, .id = id};
    struct hf_changed changed;
    int rc;

    if (options != NULL) {
        change.include_ready = options->include_ready;
        change.revoke = options->revoke;
        change.if_version = options->if_version;
    }
    rc = hf_change(c, queue, &change, &changed, error);
    if (rc == HF_OK && state_before != NULL) {
        *state_before = changed.state_before;
    }
    return rc;
}
