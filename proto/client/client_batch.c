/* client_batch.c: the results of a batch of messages, sent or published, one for each.
 *
 * Mostly one answer has them all. When it refuses some for now (the queue is full) and the
 * others are settled, these keep their results, and the rest goes out again as a batch of
 * its own, with a number of its own. */
#include "proto/client/client.h"

#include "proto/check.h"
#include "proto/planted.h"

#include <stdlib.h>

static uint32_t *count_of(struct client_call *call)
{
    return call->request.op == OP_PUBLISH ? &call->request.publish.count
                                          : &call->request.send.count;
}

static uint32_t place_of(const struct client_call *call, uint32_t n)
{
    return call->places != NULL ? call->places[n] : n;
}

static struct hf_error *error_at(struct client_call *call, uint32_t place)
{
    return call->request.op == OP_PUBLISH
               ? &((struct hf_publish_result *)call->results)[place].error
               : &((struct hf_send_result *)call->results)[place].error;
}

static void take_sent(const struct op_send_result *from, struct hf_send_result *to)
{
    client_error_from_op(&to->error, &from->error);
    to->id.high = from->id.high;
    to->id.low = from->id.low;
    to->state = (int)from->state;
    to->duplicate = from->duplicate;
    to->replaced = from->replaced;
    to->due_ms = from->due_ms;
}

static void take_published(const struct op_publish_result *from,
                           struct hf_publish_result *to)
{
    client_error_from_op(&to->error, &from->error);
    to->topic_id.high = from->topic_message_id.high;
    to->topic_id.low = from->topic_message_id.low;
    to->queues = from->queues;
    to->duplicate = from->duplicate;
}

/* Put the results of an answer where they belong. HF_E_PROTOCOL, HF_E_MEMORY_LOW. */
static int take(struct client_call *call, const struct op_reply *reply)
{
    bool published = call->request.op == OP_PUBLISH;
    uint32_t count = *count_of(call);

    if ((published ? reply->publish.count : reply->send.count) != count) {
        return HF_E_PROTOCOL;
    }
    if (call->results == NULL) {
        call->results = calloc(count, published ? sizeof(struct hf_publish_result)
                                                : sizeof(struct hf_send_result));
        call->total = count;
    }
    if (call->results == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t n = 0; n < count; n++) {
        uint32_t place = place_of(call, n);

        if (published) {
            take_published(&reply->publish.results[n],
                           &((struct hf_publish_result *)call->results)[place]);
        } else {
            take_sent(&reply->send.results[n],
                      &((struct hf_send_result *)call->results)[place]);
        }
    }
    return HF_OK;
}

/* From now on the call is about the messages that were refused for now. */
static void keep_refused(struct client_call *call)
{
    struct op_send_entry *entries = call->array;
    uint32_t *count = count_of(call);
    uint32_t kept = 0;

    for (uint32_t n = 0; n < *count; n++) {
        uint32_t place = place_of(call, n);

        if (status_class(error_at(call, place)->status) == STATUS_CLASS_RETRIABLE) {
            entries[kept] = entries[n];
            call->places[kept++] = place;
        }
    }
    CHECK(kept > 0);
    *count = kept;
    call->generation = PLANTED(client_reuses_number) ? call->generation : 0;
    call->doubt = false;
}

bool client_batch_split(struct client_call *call, const struct op_reply *reply)
{
    if (take(call, reply) != HF_OK) {
        return false;
    }
    if (call->places == NULL) {
        call->places = calloc(call->total, sizeof *call->places);
        for (uint32_t n = 0; call->places != NULL && n < call->total; n++) {
            call->places[n] = n;
        }
    }
    if (call->places == NULL) {
        return false;
    }
    keep_refused(call);
    return true;
}

void client_batch_end(struct client_call *call, const struct op_reply *reply,
                      struct hf_error *error)
{
    if (reply != NULL && take(call, reply) != HF_OK) {
        (void)client_error(error, HF_E_UNKNOWN_OUTCOME,
                           "the response does not have one result for each of the %u "
                           "messages, or memory ran out",
                           *count_of(call));
    }
    if (call->results == NULL) {
        return;
    }
    for (uint32_t n = 0; error->status != HF_OK && n < *count_of(call); n++) {
        *error_at(call, place_of(call, n)) = *error;
    }
    for (uint32_t place = 0; place < call->total; place++) {
        if (error_at(call, place)->status != HF_OK) {
            *error = *error_at(call, place);
            return;
        }
    }
}
