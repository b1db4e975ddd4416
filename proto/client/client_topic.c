/* client_topic.c: the calls of holdfast.h about topics. */
#include "proto/client/client.h"

#include <stdlib.h>
#include <string.h>

static int convert(struct client_answer *kept)
{
    const struct op_topic_list_reply *reply = &kept->reply.topic_list;
    struct hf_topic *items =
        arena_get(&kept->arena, (reply->count + 1) * sizeof *items);

    if (items == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < reply->count; i++) {
        const struct op_topic_info *from = &reply->topics[i];
        struct hf_subscription *subs = arena_get(
            &kept->arena, (from->subscription_count + 1) * sizeof *subs);

        if (subs == NULL) {
            return HF_E_MEMORY_LOW;
        }
        for (uint32_t k = 0; k < from->subscription_count; k++) {
            subs[k].queue = client_bytes(from->subscriptions[k].queue);
            subs[k].filter = client_bytes(from->subscriptions[k].filter);
        }
        items[i] = (struct hf_topic){.name = client_bytes(from->name),
                                     .created_ms = from->created_at,
                                     .published = from->published,
                                     .subscribers = from->subscribers,
                                     .subscriptions = subs,
                                     .subscription_count = from->subscription_count};
    }
    kept->topics.items = items;
    kept->topics.count = reply->count;
    kept->topics.more = reply->more;
    return HF_OK;
}

/* Every one of these calls can be repeated: the second time finds done what it asks.
 * existed: may be NULL. */
static int run(struct hf_client *c, struct client_call *call, int *existed,
               struct hf_error *error)
{
    struct op_reply reply;
    int rc;

    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK && existed != NULL) {
        *existed = reply.existed.existed;
    }
    return rc;
}

int hf_topic_subscribe_with(struct hf_client *c, const char *topic, const char *queue,
                            const char *filter, const char *where, int fallback,
                            unsigned flags, int *existed, struct hf_error *error)
{
    struct client_call *call;
    int rc = client_check_name(queue, error);

    if (rc == HF_OK) {
        rc = client_call_about(OP_TOPIC_SUBSCRIBE, topic, &call, error);
    }
    if (rc != HF_OK) {
        return rc;
    }
    call->request.topic_subscribe.topic = slice_text(topic);
    call->request.topic_subscribe.queue = slice_text(queue);
    call->request.topic_subscribe.fallback = fallback != 0;
    call->request.topic_subscribe.force = (flags & HF_FORCE) != 0;
    if (filter != NULL) {
        call->request.topic_subscribe.filter = slice_text(filter);
    }
    if (where != NULL) {
        call->request.topic_subscribe.where = slice_text(where);
    }
    return run(c, call, existed, error);
}

int hf_topic_create(struct hf_client *c, const char *topic, int *existed, struct hf_error *error)
{
    return hf_topic_create_with(c, topic, 0, existed, error);
}

int hf_topic_subscribe(struct hf_client *c, const char *topic, const char *queue,
                       const char *filter, int *existed, struct hf_error *error)
{
    return hf_topic_subscribe_with(c, topic, queue, filter, NULL, 0, 0, existed, error);
}

int hf_topic_subscribe_fallback(struct hf_client *c, const char *topic, const char *queue,
                                const char *filter, int *existed, struct hf_error *error)
{
    return hf_topic_subscribe_with(c, topic, queue, filter, NULL, 1, 0, existed, error);
}

int hf_topic_subscribe_where(struct hf_client *c, const char *topic, const char *queue,
                             const char *filter, const char *where, int fallback,
                             int *existed, struct hf_error *error)
{
    return hf_topic_subscribe_with(c, topic, queue, filter, where, fallback, 0, existed, error);
}

int hf_topic_label(struct hf_client *c, const char *topic, const char *queue,
                   const struct hf_attribute *labels, size_t count,
                   struct hf_error *error)
{
    struct client_call *call;
    int rc = queue != NULL ? client_check_name(queue, error) : HF_OK;

    if (rc == HF_OK) {
        rc = client_call_about(OP_TOPIC_LABEL, topic, &call, error);
    }
    if (rc != HF_OK) {
        return rc;
    }
    call->request.topic_label.topic = slice_text(topic);
    if (queue != NULL) {
        call->request.topic_label.queue = slice_text(queue);
    }
    call->request.topic_label.labels =
        client_pack_attributes(&call->bytes, labels, count);
    if (call->bytes.failed) {
        client_call_free(call);
        return client_out_of_memory(error);
    }
    return run(c, call, NULL, error);
}

int hf_topic_is_fallback(const struct hf_topics *shown, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)shown;

    return shown->count == 1 && which < shown->items->subscription_count &&
           kept->reply.topic_list.topics->subscriptions[which].fallback;
}

int hf_topic_is_skippable(const struct hf_topics *shown, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)shown;

    return shown->count == 1 && which < shown->items->subscription_count &&
           kept->reply.topic_list.topics->subscriptions[which].skippable;
}

uint64_t hf_topic_skipped(const struct hf_topics *shown, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)shown;

    return hf_topic_is_skippable(shown, which)
               ? kept->reply.topic_list.topics->subscriptions[which].skipped
               : 0;
}

struct hf_bytes hf_topic_where(const struct hf_topics *shown, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)shown;

    return client_bytes(shown->count == 1 && which < shown->items->subscription_count
                            ? kept->reply.topic_list.topics->subscriptions[which].where
                            : (struct slice){0});
}

uint64_t hf_topic_unrouted(const struct hf_topics *topics, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)topics;

    return which < topics->count ? kept->reply.topic_list.topics[which].unrouted : 0;
}

int64_t hf_topic_frozen_at(const struct hf_topics *topics, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)topics;

    return which < topics->count ? kept->reply.topic_list.topics[which].frozen_at : 0;
}

struct hf_bytes hf_topic_frozen_reason(const struct hf_topics *topics, size_t which)
{
    const struct client_answer *kept = (const struct client_answer *)topics;

    return client_bytes(which < topics->count ? kept->reply.topic_list.topics[which].frozen_reason
                                              : (struct slice){0});
}

const struct hf_attribute *hf_topic_labels(struct hf_topics *shown, size_t which,
                                           size_t *count)
{
    struct client_answer *kept = (struct client_answer *)shown;
    const struct op_topic_info *topic = kept->reply.topic_list.topics;
    const struct hf_attribute *labels = NULL;

    *count = 0;
    if (kept->reply.topic_list.count != 1 || which > topic->subscription_count ||
        client_read_attributes(which == 0 ? topic->labels
                                          : topic->subscriptions[which - 1].labels,
                               &kept->arena, &labels, count) != HF_OK) {
        return NULL;
    }
    return labels;
}

void hf_topics_free(struct hf_topics *topics)
{
    client_answer_free((struct client_answer *)topics);
}

static int listing(struct hf_client *c, struct client_call *call,
                   struct hf_topics **out, struct hf_error *error)
{
    struct client_answer *answer;
    int rc;

    call->read = true;
    rc = client_ask(c, call, convert, &answer, error);
    if (rc == HF_OK) {
        *out = &answer->topics;
    }
    return rc;
}

int hf_topic_show(struct hf_client *c, const char *topic, struct hf_topics **out,
                  struct hf_error *error)
{
    struct client_call *call;
    int rc = client_call_about(OP_TOPIC_SHOW, topic, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.topic_show.topic = slice_text(topic);
    return listing(c, call, out, error);
}

int hf_topic_list(struct hf_client *c, const char *prefix, const char *after,
                  unsigned limit, struct hf_topics **out, struct hf_error *error)
{
    struct client_call *call = client_call_new(OP_TOPIC_LIST);

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    if (prefix != NULL && prefix[0] != '\0') {
        call->request.topic_list.prefix = slice_text(prefix);
    }
    if (after != NULL && after[0] != '\0') {
        call->request.topic_list.after = slice_text(after);
    }
    call->request.topic_list.limit = limit;
    return listing(c, call, out, error);
}

/* ---- publish ---- */

static void on_published(struct client_call *call, const struct hf_error *error,
                         const struct op_reply *reply, struct client_answer *kept)
{
    hf_publish_fn done = (hf_publish_fn)call->callback;
    const struct hf_publish_result *results;
    struct hf_error ended = *error;
    size_t count;

    (void)kept; /* not asked for */
    client_batch_end(call, reply, &ended);
    results = call->results;
    count = results != NULL ? call->total : 0;
    if (done != NULL) {
        done(call->ctx, &ended, results, count);
    } else {
        client_give_results(call, &ended, results, count * sizeof *results);
    }
}

static int publish_begin(struct hf_client *c, const char *topic, bool when_due,
                         const struct hf_send_entry *entries, size_t count,
                         hf_publish_fn done, void *ctx, struct hf_error *error)
{
    struct client_call *call;
    int rc = client_make_send(c, OP_PUBLISH, topic, NULL, entries, count, true, &call,
                              error);

    if (rc != HF_OK) {
        return rc;
    }
    call->request.publish.route_when_due = when_due;
    call->done = on_published;
    return client_begin_for(c, call, (void (*)(void))done, ctx, error);
}

static int publish(struct hf_client *c, const char *topic, bool when_due,
                   const struct hf_send_entry *entries, size_t count,
                   struct hf_publish_result *results, struct hf_error *error)
{
    struct client_call *call;
    struct hf_error ended;
    int rc = client_make_send(c, OP_PUBLISH, topic, NULL, entries, count, false, &call,
                              &ended);
    bool has_results = false;

    if (rc == HF_OK) {
        call->request.publish.route_when_due = when_due;
        call->done = on_published;
        rc = client_ask_batch(c, call, results, &has_results, &ended);
    }
    for (size_t i = 0; !has_results && count <= HF_BATCH_MAX && i < count; i++) {
        results[i] = (struct hf_publish_result){.error = ended};
    }
    if (error != NULL) {
        *error = ended;
    }
    return rc;
}

int hf_publish_begin(struct hf_client *c, const char *topic,
                     const struct hf_send_entry *entries, size_t count,
                     hf_publish_fn done, void *ctx, struct hf_error *error)
{
    return publish_begin(c, topic, false, entries, count, done, ctx, error);
}

int hf_publish_when_due_begin(struct hf_client *c, const char *topic,
                              const struct hf_send_entry *entries, size_t count,
                              hf_publish_fn done, void *ctx, struct hf_error *error)
{
    return publish_begin(c, topic, true, entries, count, done, ctx, error);
}

int hf_publish_batch(struct hf_client *c, const char *topic,
                     const struct hf_send_entry *entries, size_t count,
                     struct hf_publish_result *results, struct hf_error *error)
{
    return publish(c, topic, false, entries, count, results, error);
}

int hf_publish_when_due(struct hf_client *c, const char *topic,
                        const struct hf_send_entry *entries, size_t count,
                        struct hf_publish_result *results, struct hf_error *error)
{
    return publish(c, topic, true, entries, count, results, error);
}
