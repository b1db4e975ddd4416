/* client_send.c: send of holdfast.h.
 *
 * One preparation (build the request, copying when the call outlives its caller), a
 * `done` that turns the reply into the values of holdfast.h, and two doors: begin with a
 * callback, and blocking (client_ending.c). Settle and tx are made alike. */
#include "proto/client/client.h"

#include "proto/check.h"

#include <stdlib.h>
#include <string.h>

size_t client_entry_size(const struct hf_send_entry *e, bool copy)
{
    size_t size = 0;

    if (e->attribute_count > 0) {
        size += client_attributes_size(e->attributes, e->attribute_count);
    }
    if (e->retry_count > 0) {
        size += client_attributes_size(e->retry, e->retry_count);
    }
    if (e->key_count > 0) {
        size += client_texts_size(e->keys, e->key_count);
    }
    if (copy) {
        size += e->body.len + e->tag.len + e->group.len + e->dedup_id.len;
    }
    return size;
}

void client_fill_entry(struct client_call *call, const struct hf_send_entry *from,
                       bool copy, struct op_send_entry *to)
{
    static const uint8_t empty[1] = {0};

    to->body = from->body.data != NULL ? client_keep_bytes(call, from->body, copy)
                                       : slice_of(empty, 0);
    to->tag = client_keep_bytes(call, from->tag, copy);
    to->group = client_keep_bytes(call, from->group, copy);
    to->dedup_id = client_keep_bytes(call, from->dedup_id, copy);
    if (from->attribute_count > 0) {
        to->attributes = client_pack_attributes(&call->bytes, from->attributes,
                                                from->attribute_count);
    }
    if (from->retry_count > 0) {
        to->retry =
            client_pack_attributes(&call->bytes, from->retry, from->retry_count);
    }
    if (from->key_count > 0) {
        to->keys = client_pack_texts(&call->bytes, from->keys, from->key_count);
    }
    to->priority = from->priority;
    to->delay = client_optional(from->has_delay, from->delay_ms);
    to->deliver_at = client_optional(from->has_deliver_at, from->deliver_at_ms);
    to->ttl = client_optional(from->has_ttl, from->ttl_ms);
}

size_t client_part_of_size(const struct hf_part_of *from, bool copy)
{
    return from != NULL && copy ? from->bundle.len + from->bundle_queue.len : 0;
}

void client_fill_part_of(struct client_call *call, const struct hf_part_of *from, bool copy,
                         struct op_send_entry *to, size_t count)
{
    if (from == NULL) {
        return;
    }
    to->bundle = client_keep_bytes(call, from->bundle, copy);
    to->bundle_queue = client_keep_bytes(call, from->bundle_queue, copy);
    for (size_t i = 1; i < count; i++) {
        to[i].bundle = to->bundle;
        to[i].bundle_queue = to->bundle_queue;
    }
}

int client_check_entries(const struct hf_send_entry *entries, size_t count,
                         struct hf_error *error)
{
    size_t total = 0;

    for (size_t i = 0; i < count; i++) {
        if (entries[i].attribute_count > LIMIT_ATTRIBUTES ||
            entries[i].key_count > LIMIT_KEYS ||
            entries[i].retry_count > LIMIT_ATTRIBUTES) {
            return client_error(error, HF_E_INVALID_ARGUMENT,
                                "a message can have at most %u attributes and %u keys",
                                LIMIT_ATTRIBUTES, LIMIT_KEYS);
        }
        total += client_entry_size(&entries[i], true);
        if (entries[i].body.len > LIMIT_FRAME_BYTES || total > LIMIT_FRAME_BYTES) {
            return client_error(error, HF_E_TOO_LARGE,
                                "the message or batch is larger than %u bytes",
                                LIMIT_FRAME_BYTES);
        }
    }
    return HF_OK;
}

static struct client_call *prepare_send(enum op_code op, const char *name,
                                        const struct hf_part_of *part_of,
                                        const struct hf_send_entry *entries,
                                        size_t count, bool copy)
{
    struct client_call *call;
    struct op_send_entry *list;
    size_t size = (copy ? strlen(name) : 0) + client_part_of_size(part_of, copy);

    for (size_t i = 0; i < count; i++) {
        size += client_entry_size(&entries[i], copy);
    }
    call = client_call_with_room(op, count * sizeof *list, size);
    if (call == NULL) {
        return NULL;
    }
    list = call->array;
    if (op == OP_PUBLISH) {
        call->request.publish.topic = client_keep(call, slice_text(name), copy);
        call->request.publish.entries = list;
        call->request.publish.count = (uint32_t)count;
    } else {
        call->request.send.queue = client_keep(call, slice_text(name), copy);
        call->request.send.entries = list;
        call->request.send.count = (uint32_t)count;
    }
    for (size_t i = 0; i < count; i++) {
        client_fill_entry(call, &entries[i], copy, &list[i]);
    }
    client_fill_part_of(call, part_of, copy, list, count);
    CHECK(call->bytes.len <= size);
    return call;
}

static void on_sent(struct client_call *call, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    hf_send_fn done = (hf_send_fn)call->callback;
    const struct hf_send_result *results;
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

int client_make_send(struct hf_client *c, enum op_code op, const char *queue,
                     const struct hf_part_of *part_of,
                     const struct hf_send_entry *entries, size_t count, bool copy,
                     struct client_call **out, struct hf_error *error)
{
    struct client_call *call;
    int rc = client_check_batch(queue, count, error);

    if (rc == HF_OK) {
        rc = client_check_entries(entries, count, error);
    }
    if (rc != HF_OK) {
        return rc;
    }
    call = prepare_send(op, queue, part_of, entries, count, copy);
    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->numbered = !c->unnumbered;
    *out = call;
    return HF_OK;
}

int hf_send_begin(struct hf_client *c, const char *queue,
                  const struct hf_send_entry *entries, size_t count, hf_send_fn done,
                  void *ctx, struct hf_error *error)
{
    return hf_send_parts_begin(c, queue, NULL, entries, count, done, ctx, error);
}

int hf_send_parts_begin(struct hf_client *c, const char *queue,
                        const struct hf_part_of *part_of,
                        const struct hf_send_entry *entries, size_t count,
                        hf_send_fn done, void *ctx, struct hf_error *error)
{
    struct client_call *call = NULL;
    int rc =
        client_make_send(c, OP_SEND, queue, part_of, entries, count, true, &call, error);

    if (rc != HF_OK) {
        return rc;
    }
    call->done = on_sent;
    /* A part goes alone: a missing permission on its bundle would reject a shared request. */
    call->gathers = c->gathers && call->numbered && count == 1 &&
                    call->request.send.entries->bundle.data == NULL;
    return client_begin_for(c, call, (void (*)(void))done, ctx, error);
}

int hf_send_batch(struct hf_client *c, const char *queue,
                  const struct hf_send_entry *entries, size_t count,
                  struct hf_send_result *results, struct hf_error *error)
{
    return hf_send_parts(c, queue, NULL, entries, count, results, error);
}

int hf_send_parts(struct hf_client *c, const char *queue,
                  const struct hf_part_of *part_of, const struct hf_send_entry *entries,
                  size_t count, struct hf_send_result *results, struct hf_error *error)
{
    struct client_call *call = NULL;
    struct hf_error ended;
    int rc =
        client_make_send(c, OP_SEND, queue, part_of, entries, count, false, &call, &ended);
    bool has_results = false;

    if (rc == HF_OK) {
        call->done = on_sent;
        rc = client_ask_batch(c, call, results, &has_results, &ended);
    }
    for (size_t i = 0; !has_results && count <= HF_BATCH_MAX && i < count; i++) {
        results[i] = (struct hf_send_result){.error = ended};
    }
    if (error != NULL) {
        *error = ended;
    }
    return rc;
}

int hf_send(struct hf_client *c, const char *queue, const void *body, size_t len,
            struct hf_send_result *result, struct hf_error *error)
{
    struct hf_send_entry entry;
    struct hf_send_result sent;
    int rc;

    memset(&entry, 0, sizeof entry);
    entry.body = hf_data(body, len);
    rc = hf_send_batch(c, queue, &entry, 1, &sent, error);
    if (rc == HF_OK && result != NULL) {
        *result = sent;
    }
    return rc;
}
