/* client_gather.c: sends of one message that wait side by side go out as one batch.
 *
 * The batch is a call of its own, with one number of the session. It takes the place of its
 * members, which are in no list until it ends. Then each member ends with its part of the
 * answer. A member that was refused for now, while others were not, begins again alone.
 *
 * The acks that offer credit to one subscription are gathered in the same way, so that the node
 * leases their successors with one receive. */
#include "proto/client/client.h"

#include <stdlib.h>

#define GATHER_CALLS 64u
#define GATHER_BYTES (64u << 10)
/* A batch has the deadline of its first ack, so the others lose up to this much time. */
#define GATHER_ACKS_MS 10

void hf_client_gather_sends(struct hf_client *c, int on)
{
    c->gathers = on != 0;
}

/* A whole batch is refused for one entry that is invalid, or above the cluster's level. */
static bool is_readable(struct hf_client *c, const struct op_request *request)
{
    struct op_buffer bytes = {0};
    struct op_request decoded;
    struct op_error error;
    int rc = op_encode_request(request, &bytes);

    if (rc == HF_OK &&
        level_find_excess(slice_of(bytes.data, bytes.len),
                          finder_leader_link(&c->finder)->level) != NULL) {
        rc = HF_E_UNSUPPORTED;
    }
    if (rc == HF_OK) {
        arena_reset(&c->arena);
        rc = op_decode_request(slice_of(bytes.data, bytes.len), &c->arena, &decoded,
                               NULL, &error);
    }
    op_buffer_done(&bytes);
    return rc == HF_OK;
}

static bool belongs_to(const struct client_call *first, const struct client_call *call)
{
    if (call == NULL || !call->gathers || call->request.op != first->request.op) {
        return false;
    }
    if (call->request.op == OP_SETTLE) {
        return call->offered_to == first->offered_to &&
               call->deadline_ms - first->deadline_ms <= GATHER_ACKS_MS;
    }
    return call->deadline_ms == first->deadline_ms &&
           slice_equal(call->request.send.queue, first->request.send.queue);
}

/* Count the calls from `first` on that fit into a batch. Each has this chance once: a call
 * that was written keeps its number. */
static uint32_t choose_members(struct client_call *first)
{
    uint32_t count = 0;
    size_t bytes = 0;

    for (struct client_call *call = first;
         count < GATHER_CALLS && belongs_to(first, call); call = call->next) {
        bytes += call->bytes.len;
        if (count > 0 && bytes > GATHER_BYTES) {
            break;
        }
        call->gathers = false;
        count++;
    }
    return count;
}

static bool is_for_now(const struct op_send_result *result)
{
    return status_class(result->error.status) == STATUS_CLASS_RETRIABLE;
}

/* A batch of which all is refused for now is repeated as it is, and ends when time is up. */
static bool has_time_left(const struct op_send_reply *sent)
{
    for (uint32_t i = 0; i < sent->count; i++) {
        if (!is_for_now(&sent->results[i])) {
            return true;
        }
    }
    return false;
}

static void on_batch(struct client_call *batch, const struct hf_error *error,
                     const struct op_reply *reply, struct client_answer *kept)
{
    struct hf_client *c = batch->ctx;
    struct client_call *next = batch->members;
    bool matches = reply != NULL && reply->send.count == batch->request.send.count;
    bool again = matches && has_time_left(&reply->send);
    /* Without a result a member ends with an unknown outcome. */
    struct op_reply part = {.op = OP_SEND, .send.count = matches ? 1 : 0};

    (void)kept; /* not asked for */
    for (uint32_t i = 0; next != NULL; i++) {
        struct client_call *member = next;

        next = member->next;
        c->gathered -= i > 0;
        part.send.results = matches ? &reply->send.results[i] : NULL;
        if (again && is_for_now(part.send.results)) {
            client_error_from_op(&member->refusal, &part.send.results->error);
            client_begin(c, member);
        } else {
            member->done(member, error, reply != NULL ? &part : NULL, NULL);
            client_call_free(member);
        }
    }
}

/* Create a batch with the request and the deadline of `first`, and room for its entries. The entries
 * will borrow the bytes of the members. Returns NULL if memory is short. */
static struct client_call *batch_new(const struct client_call *first, uint32_t count,
                                     size_t entry_bytes)
{
    struct client_call *batch = client_call_new(first->request.op);
    void *entries = calloc(count, entry_bytes);

    if (batch == NULL || entries == NULL) {
        free(entries);
        free(batch);
        return NULL;
    }
    batch->array = entries;
    batch->request = first->request;
    batch->began_ms = first->began_ms;
    batch->deadline_ms = first->deadline_ms;
    return batch;
}

static struct client_call *sends_new(const struct client_call *first, uint32_t count)
{
    struct op_send_entry *entries;
    struct client_call *batch = batch_new(first, count, sizeof *entries);
    const struct client_call *call = first;

    if (batch == NULL) {
        return NULL;
    }
    entries = batch->array;
    for (uint32_t i = 0; i < count; i++, call = call->next) {
        entries[i] = call->request.send.entries[0];
    }
    batch->request.send.entries = entries;
    batch->request.send.count = count;
    batch->numbered = batch->whole = true;
    batch->done = on_batch;
    return batch;
}

static void on_acks(struct client_call *batch, const struct hf_error *error,
                    const struct op_reply *reply, struct client_answer *kept)
{
    struct hf_client *c = batch->ctx;
    struct client_call *next = batch->members;
    bool matches = reply != NULL && reply->settle.count == batch->request.settle.count;
    /* Without a result a member ends with an unknown outcome. */
    struct op_reply part = {.op = OP_SETTLE, .settle.count = matches ? 1 : 0};

    (void)kept; /* not asked for */
    c->gathered -= batch->request.settle.count - 1;
    for (uint32_t i = 0; next != NULL; i++) {
        struct client_call *member = next;

        next = member->next;
        part.settle.results = matches ? &reply->settle.results[i] : NULL;
        member->done(member, error, reply != NULL ? &part : NULL, NULL);
        client_call_free(member);
    }
}

/* The batch takes over the credit that its members offer to their subscription. */
static struct client_call *acks_new(const struct client_call *first, uint32_t count)
{
    struct op_settle_entry *entries;
    struct client_call *batch = batch_new(first, count, sizeof *entries);
    const struct client_call *call = first;

    if (batch == NULL) {
        return NULL;
    }
    entries = batch->array;
    for (uint32_t i = 0; i < count; i++, call = call->next) {
        entries[i] = call->request.settle.entries[0];
    }
    batch->request.settle.entries = entries;
    batch->request.settle.count = count;
    batch->request.settle.credit = count;
    batch->offered_to = first->offered_to;
    batch->done = on_acks;
    return batch;
}

struct client_call *client_gather(struct hf_client *c, struct client_call *first)
{
    uint32_t count = choose_members(first);
    struct client_call *batch;

    if (count <= 1) {
        return first;
    }
    batch = first->request.op == OP_SETTLE ? acks_new(first, count)
                                           : sends_new(first, count);
    if (batch == NULL) {
        return first;
    }
    if (!is_readable(c, &batch->request)) {
        client_call_free(batch);
        return first;
    }
    batch->ctx = c;
    batch->members = first;
    client_replace(c, first, count, batch);
    c->gathered += count - 1;
    return batch;
}
