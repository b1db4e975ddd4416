/* client_recur.c: recurring messages of holdfast.h. */
#include "proto/client/client.h"

#include <string.h>

static struct slice text_or_none(const char *text)
{
    return text != NULL ? slice_text(text) : (struct slice){NULL, 0};
}

/* ---- set and remove ---- */

int hf_recur_set(struct hf_client *c, const char *queue, const struct hf_recur *recur,
                 int *existed, int64_t *next_ms, struct hf_error *error)
{
    struct op_reply reply;
    struct op_send_entry template = {.priority = 0};
    struct client_call *call;
    struct op_recur_set *op;
    size_t size = client_entry_size(&recur->message, false);
    int rc = client_check_name(queue, error);

    if (rc == HF_OK) {
        rc = client_check_entries(&recur->message, 1, error);
    }
    if (rc == HF_OK && recur->key == NULL) {
        rc = client_error(error, HF_E_INVALID_ARGUMENT, "a rule requires a key");
    }
    if (rc != HF_OK) {
        return rc;
    }
    call = client_call_new(OP_RECUR_SET);
    if (call == NULL) {
        return client_out_of_memory(error);
    }
    if (size > 0 && op_buffer_reserve(&call->bytes, size) == NULL) {
        client_call_free(call);
        return client_out_of_memory(error);
    }
    client_fill_entry(call, &recur->message, false, &template);
    op = &call->request.recur_set;
    op->queue = slice_text(queue);
    op->key = slice_text(recur->key);
    op->template = &template;
    op->every_ms = recur->every_ms;
    op->cron = text_or_none(recur->cron);
    op->zone = text_or_none(recur->zone);
    op->catch_up = (enum recur_catch_up)recur->catch_up;
    op->overlap =
        recur->overlap != 0 ? (enum recur_overlap)recur->overlap : OVERLAP_ALLOW;
    op->until = client_optional(recur->has_until, recur->until_ms);
    op->count = recur->count;
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK && existed != NULL) {
        *existed = reply.recur_set.existed;
    }
    if (rc == HF_OK && next_ms != NULL) {
        *next_ms = reply.recur_set.due_ms;
    }
    return rc;
}

int hf_recur_run(struct hf_client *c, const char *queue, const char *key, struct hf_id *id,
                 struct hf_error *error)
{
    struct client_call *call;
    struct op_reply reply;
    int rc = client_call_about(OP_RECUR_RUN, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.recur_run.queue = slice_text(queue);
    call->request.recur_run.key = text_or_none(key);
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK && id != NULL) {
        *id = (struct hf_id){reply.recur_run.id.high, reply.recur_run.id.low};
    }
    return rc;
}

/* ---- list ---- */

void hf_recurs_free(struct hf_recurs *recurs)
{
    client_answer_free((struct client_answer *)recurs);
}

int client_convert_recurs(struct client_answer *kept)
{
    const struct op_recur_list_reply *reply = &kept->reply.recur_list;
    struct hf_recur_info *items =
        arena_get(&kept->arena, (reply->count + 1) * sizeof *items);

    if (items == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < reply->count; i++) {
        const struct op_recur_info *from = &reply->recurs[i];
        struct hf_recur_info *to = &items[i];

        memset(to, 0, sizeof *to);
        to->key = client_bytes(from->key);
        if (from->template != NULL) {
            to->body = client_bytes(from->template->body);
            to->tag = client_bytes(from->template->tag);
            to->group = client_bytes(from->template->group);
            to->priority = from->template->priority;
        }
        to->every_ms = from->every_ms;
        to->cron = client_bytes(from->cron);
        to->zone = client_bytes(from->zone);
        to->catch_up = (int)from->catch_up;
        to->overlap = (int)from->overlap;
        to->until_ms = from->until_ms;
        to->count = from->count;
        to->fired = from->fired;
        to->skipped = from->skipped;
        to->last_fired_at = from->last_fired_at;
        to->next_ms = from->due_ms;
    }
    kept->recurs.items = items;
    kept->recurs.count = reply->count;
    kept->recurs.more = reply->more;
    return HF_OK;
}

int hf_recur_list(struct hf_client *c, const char *queue, const char *after,
                  unsigned limit, struct hf_recurs **out, struct hf_error *error)
{
    struct client_answer *answer;
    struct client_call *call;
    int rc = client_call_about(OP_RECUR_LIST, queue, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.recur_list.queue = slice_text(queue);
    call->request.recur_list.after = text_or_none(after);
    call->request.recur_list.limit = limit;
    call->read = true;
    rc = client_ask(c, call, client_convert_recurs, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->recurs;
    }
    return rc;
}
