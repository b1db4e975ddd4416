/* client_held.c: the calls of holdfast.h about prepared messages, and lists of what a topic holds. */
#include "proto/client/client.h"

#include <stdlib.h>

int hf_topic_prepare(struct hf_client *c, const char *topic,
                     const struct hf_send_entry *entry, int64_t check_after_ms,
                     struct hf_id *id, int *duplicate, struct hf_error *error)
{
    struct client_call *call = NULL;
    struct op_reply reply;
    size_t size;
    int rc = client_check_entries(entry, 1, error);

    if (rc == HF_OK) {
        rc = client_call_about(OP_TOPIC_PREPARE, topic, &call, error);
    }
    if (rc != HF_OK) {
        return rc;
    }
    size = client_entry_size(entry, false);
    call->array = calloc(1, sizeof(struct op_send_entry));
    if (call->array == NULL ||
        (size > 0 && op_buffer_reserve(&call->bytes, size) == NULL)) {
        client_call_free(call);
        return client_out_of_memory(error);
    }
    client_fill_entry(call, entry, false, call->array);
    call->request.topic_prepare = (struct op_topic_prepare){
        .topic = slice_text(topic),
        .send = call->array,
        .check_after = client_optional(check_after_ms >= 0, check_after_ms)};
    client_reserve_for_job(c, &call->request);
    call->numbered = !c->unnumbered;
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK) {
        *id = (struct hf_id){reply.topic_prepare.id.high, reply.topic_prepare.id.low};
    }
    if (rc == HF_OK && duplicate != NULL) {
        *duplicate = reply.topic_prepare.duplicate;
    }
    return rc;
}

static int decide(struct hf_client *c, const char *topic, struct hf_id id,
                  enum decision kind, unsigned *queues, int *already,
                  struct hf_error *error)
{
    struct client_call *call;
    struct op_reply reply;
    int rc = client_call_about(OP_TOPIC_DECIDE, topic, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.topic_decide = (struct op_topic_decide){.topic = slice_text(topic),
                                                          .has_id = true,
                                                          .id = {id.high, id.low},
                                                          .kind = kind};
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK && queues != NULL) {
        *queues = reply.topic_decide.queues;
    }
    if (rc == HF_OK && already != NULL) {
        *already = reply.topic_decide.already;
    }
    return rc;
}

int hf_topic_commit(struct hf_client *c, const char *topic, struct hf_id id,
                    unsigned *queues, int *already, struct hf_error *error)
{
    return decide(c, topic, id, DECISION_COMMIT, queues, already, error);
}

int hf_topic_rollback(struct hf_client *c, const char *topic, struct hf_id id,
                      int *already, struct hf_error *error)
{
    return decide(c, topic, id, DECISION_ROLLBACK, NULL, already, error);
}

int hf_topic_check(struct hf_client *c, const char *topic, unsigned max,
                   int64_t wait_ms, struct hf_messages **out, struct hf_error *error)
{
    return hf_topic_check_filter(c, topic, NULL, max, wait_ms, out, error);
}

int hf_topic_check_filter(struct hf_client *c, const char *topic, const char *filter,
                          unsigned max, int64_t wait_ms, struct hf_messages **out,
                          struct hf_error *error)
{
    bool filters = filter != NULL && filter[0] != '\0';
    struct client_call *call;
    int rc;

    if (wait_ms < 0 || max > LIMIT_BATCH) {
        return client_error(error, HF_E_INVALID_ARGUMENT,
                            "max must be 1..%u and the wait not negative", LIMIT_BATCH);
    }
    rc = client_call_about(OP_TOPIC_CHECK, topic, &call, error);
    if (rc != HF_OK) {
        return rc;
    }
    call->request.topic_check = (struct op_topic_check){
        .topic = slice_text(topic), .max = max != 0 ? max : 1, .wait_ms = wait_ms};
    if (filters) {
        call->request.topic_check.filter = slice_text(filter);
    }
    return client_ask_messages(c, call, out, error);
}

int hf_topic_peek(struct hf_client *c, const char *topic,
                  const struct hf_topic_peek *peek, struct hf_messages **out,
                  struct hf_error *error)
{
    struct client_call *call;
    struct op_topic_peek *op;
    int rc = client_call_about(OP_TOPIC_PEEK, topic, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    op = &call->request.topic_peek;
    op->topic = slice_text(topic);
    op->prepared = peek->prepared != 0;
    if (peek->id != NULL) {
        op->has_id = true;
        op->id = (struct message_id){peek->id->high, peek->id->low};
    }
    if (peek->key != NULL) {
        op->key = slice_text(peek->key);
    }
    op->cursor = client_slice(peek->cursor);
    op->limit = peek->limit != 0 ? peek->limit : LIMIT_LIST_DEFAULT;
    op->from = client_optional(peek->due.has_from, peek->due.from_ms);
    op->to = client_optional(peek->due.has_to, peek->due.to_ms);
    call->read = true;
    return client_ask_messages(c, call, out, error);
}

void hf_topic_held(const struct hf_topics *topics, size_t which,
                   struct hf_topic_held *out)
{
    const struct client_answer *kept = (const struct client_answer *)topics;
    const struct op_topic_info *info;

    if (which >= topics->count) {
        *out = (struct hf_topic_held){0};
        return;
    }
    info = &kept->reply.topic_list.topics[which];
    *out = (struct hf_topic_held){.scheduled = info->scheduled,
                                  .undecided = info->undecided,
                                  .parked = info->parked,
                                  .bytes = info->bytes,
                                  .check_after_ms = info->check_after_ms,
                                  .check_interval_ms = info->check_interval_ms,
                                  .check_max = info->check_max,
                                  .max_held = (uint64_t)info->max_held};
}

int hf_topic_is_restricted(const struct hf_topics *topics, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)topics;

    return which < topics->count &&
           kept->reply.topic_list.topics[which].access == TOPIC_ACCESS_PUBLISHER;
}

void hf_topic_history(const struct hf_topics *topics, size_t which,
                      struct hf_topic_history *out)
{
    const struct client_answer *kept = (const struct client_answer *)topics;

    *out = (struct hf_topic_history){0};
    if (which < topics->count) {
        const struct op_topic_info *info = &kept->reply.topic_list.topics[which];

        *out = (struct hf_topic_history){.messages = info->history_messages,
                                         .bytes = info->history_bytes,
                                         .keep_ms = info->keep_ms,
                                         .absent_after_ms = info->absent_after_ms};
    }
}

int64_t hf_topic_dedup_window(const struct hf_topics *topics, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)topics;
    const int64_t window_ms = which < topics->count
                                  ? kept->reply.topic_list.topics[which].dedup_window_ms
                                  : 0;

    return window_ms != 0 ? window_ms : LIMIT_DEDUP_WINDOW_DEFAULT_MS;
}

int hf_topic_keep_history(struct hf_client *client, const char *topic, int64_t keep_ms,
                          const int64_t *absent_after, struct hf_error *error)
{
    return hf_topic_keep_history_with(client, topic, keep_ms, absent_after, 0, 0,
                                      error);
}

int hf_topic_configure_with(struct hf_client *client, const char *topic,
                            const int64_t *check_after, int64_t check_interval_ms,
                            unsigned check_max, const int64_t *max_held,
                            unsigned access, int64_t dedup_window_ms,
                            struct hf_error *error)
{
    return hf_topic_set_with(client, topic, check_after, check_interval_ms, check_max,
                             max_held, access, dedup_window_ms, 0, 0, error);
}

int hf_topic_configure(struct hf_client *client, const char *topic,
                       const int64_t *check_after, int64_t check_interval_ms,
                       unsigned check_max, const int64_t *max_held, unsigned access,
                       struct hf_error *error)
{
    return hf_topic_configure_with(client, topic, check_after, check_interval_ms,
                                   check_max, max_held, access, 0, error);
}

int hf_topic_set(struct hf_client *client, const char *topic,
                 const int64_t *check_after, int64_t check_interval_ms,
                 unsigned check_max, const int64_t *max_held, struct hf_error *error)
{
    return hf_topic_configure(client, topic, check_after, check_interval_ms, check_max,
                              max_held, 0, error);
}
